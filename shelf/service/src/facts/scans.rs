//! Feeds a scan from the file store. Start with [`Facts::scan`].

use std::sync::Arc;

use futures_util::future::join;
use futures_util::{StreamExt as _, stream};
use jiff::civil::Date;
use rebound_insight::{Day, DayFiles, Days, Scan, Span, Step};
use rebound_service::ApiError;
use tokio::sync::OwnedSemaphorePermit;

use super::Facts;

/// How many days' files, or periods' sums, a view fetches at once.
const AHEAD: usize = 16;

pub(super) type Turn = Arc<OwnedSemaphorePermit>;

impl Facts {
    /// Adds each period from its sums, or else from its days.
    pub(crate) async fn scan(
        &self,
        environment: &str,
        mut scan: Scan,
        days: &Days,
        today: Date,
        turn: &Turn,
    ) -> Result<Scan, ApiError> {
        let spans = Vec::from_iter(
            scan.spans(days)
                .into_iter()
                .map(|span| (span.sums_for(&scan), span)),
        );
        let fetch = |(digest, span): (Option<String>, Span)| async move {
            let file = match &digest {
                Some(digest) => self.get(environment, digest).await.ok(),
                None => None,
            };
            (Arc::new(span), digest, file)
        };
        let mut fetched = stream::iter(spans).map(fetch).buffered(AHEAD).boxed();
        // The days of adjacent periods without sums are fetched together.
        let mut waiting = Vec::new();
        while let Some((span, digest, file)) = fetched.next().await {
            if let Some(file) = file {
                scan = self
                    .add_days(environment, scan, std::mem::take(&mut waiting), turn)
                    .await?;
                let (span, turn) = (span.clone(), turn.clone());
                let add = move || {
                    let _turn = turn;
                    scan.add_sums(&span, &file).map(|is_added| (scan, is_added))
                };
                let (next, is_added) = self.compute(add).await?;
                scan = next;
                if is_added {
                    continue;
                }
            }
            if span.is_due(today, digest.as_slice()) {
                self.want_sums(environment, digest).await;
            }
            waiting.extend(span.steps());
        }
        self.add_days(environment, scan, waiting, turn).await
    }

    async fn add_days(
        &self,
        environment: &str,
        mut scan: Scan,
        days: Vec<(Step, DayFiles)>,
        turn: &Turn,
    ) -> Result<Scan, ApiError> {
        let fetch = |(step, day): (Step, DayFiles)| async move {
            self.fetch(environment, step.date, &day.all())
                .await
                .map(|files| (step, files))
        };
        let mut fetched = stream::iter(days).map(fetch).buffered(AHEAD).boxed();
        let mut next = fetched.next().await;
        while let Some(day) = next {
            let ((step, files), turn) = (day?, turn.clone());
            let add = move || {
                let _turn = turn;
                scan.add(step, &Day::open(&files)?).map(|()| scan)
            };
            let (added, following) = join(self.compute(add), fetched.next()).await;
            (scan, next) = (added?, following);
        }
        Ok(scan)
    }
}
