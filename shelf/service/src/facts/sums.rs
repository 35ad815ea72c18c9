//! The leader's care of stored sums. Start with [`Facts::keep_sums`].
//!
//! Sums name the facts that gave them. So facts may change while they are made: no view uses such sums.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use rebound_insight::{Day, File, Scan, Span};
use rebound_service::ApiError;
use tokio::time::{Instant, sleep};

use super::Facts;
use super::keeper::{PAUSE, PAUSE_MAX, PAUSE_PER_WORK, failed};

impl Facts {
    /// Has the leader look for periods that need sums. `bad` is the digest of sums that could not be read.
    pub(super) async fn want_sums(&self, environment: &str, bad: Option<String>) {
        let mut unsummed = self.unsummed.lock().await;
        let known = unsummed.entry(environment.to_owned()).or_default();
        let new = bad.filter(|digest| !known.contains(digest));
        known.extend(new);
    }

    /// Makes the sums that are wanted. Environments take turns, with one period each.
    pub(super) async fn keep_sums(&self) {
        let mut queues: BTreeMap<String, VecDeque<Span>> = BTreeMap::new();
        loop {
            sleep(PAUSE).await;
            for environment in self.unsummed.lock().await.keys() {
                queues.entry(environment.clone()).or_default();
            }
            for (environment, queue) in &mut queues {
                if let Err(why) = self.sum_next(environment, queue).await {
                    failed(
                        environment,
                        &why.message,
                        "a period has no sums, which slows its views; it is tried again",
                    );
                }
            }
            queues.retain(|_, queue| !queue.is_empty());
        }
    }

    async fn sum_next(&self, environment: &str, queue: &mut VecDeque<Span>) -> Result<(), ApiError> {
        // Only an empty queue is filled, so a period that keeps changing or failing does not hold up the others.
        if queue.is_empty() {
            let bad = self.unsummed.lock().await.remove(environment).unwrap_or_default();
            let today = self.today().await?;
            // Days that are being merged are about to change.
            let _writing = self.writing.lock(environment).await;
            let days = self.days(environment).await?;
            queue.extend(Span::due(&days, today, &bad));
        }
        let Some(span) = queue.pop_front().map(Arc::new) else {
            return Ok(());
        };
        let mut files = Vec::new();
        for scan in span.scans() {
            let began = Instant::now();
            let stored = self.store_sums(environment, span.clone(), scan).await;
            sleep((began.elapsed() * PAUSE_PER_WORK).min(PAUSE_MAX)).await;
            files.push(stored?);
        }
        let _writing = self.writing.lock(environment).await;
        let date = span.listed_on();
        let mut day = self.day(environment, date).await?;
        span.list(&mut day, files);
        Ok(self.set_days(environment, [(date, day)].into()).await?)
    }

    /// Returns the digest of the sums; `None` if they are too large.
    async fn store_sums(
        &self,
        environment: &str,
        span: Arc<Span>,
        mut scan: Scan,
    ) -> Result<Option<String>, ApiError> {
        for (step, day) in span.steps() {
            let files = self.fetch(environment, step.date, &day.all()).await?;
            let add = move || match scan.add(step, &Day::open(&files)?) {
                _ if scan.is_too_large_to_store() => Ok(None),
                added => added.map(|()| Some(scan)),
            };
            let Some(next) = self.compute(add).await? else {
                return Ok(None);
            };
            scan = next;
        }
        let Some(bytes) = self.compute(move || scan.into_sums(&span)).await? else {
            return Ok(None);
        };
        let stored = self.put(environment, File { visits: 0, bytes }).await?;
        Ok(Some(stored.digest))
    }
}
