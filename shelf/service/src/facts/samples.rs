//! The samples of the review. Start with [`Facts::draw`].
//!
//! One write of a day's list names its new sample and its new frame. So a batch is recorded whole or not at all.

use std::sync::Arc;
use std::time::Duration;

use jiff::civil::Date;
use rebound_core::query::GetRolls;
use rebound_core::types::SECOND;
use rebound_core::version::SUPERVISION;
use rebound_insight::review::{Batch, Census, Draw, Frame, Sample, Tally, decode, encode, restore_names};
use rebound_insight::{Day, DayFiles, File, Span, Stored, StoredSample};
use rebound_proto::UploadUri;
use rebound_service::backend::{Name, NodeError};
use rebound_service::{ApiError, DEFAULT_ENVIRONMENT};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::keeper::{ALL_EVERY, failed};
use super::scans::Turn;
use super::{Facts, refusal};
use crate::reports::{Reports, VisitPacks};

/// How long a day can be reviewed. Its crops are then deleted.
const REVIEW_WITHIN: Duration = Duration::from_secs(45 * 86_400);
/// Most batches of a day. Reviewers can ask for half of them.
pub(crate) const BATCHES_MAX: u32 = 32;
/// How long the leader waits before it draws from a day's late visits, in µs.
const BATCH_PAUSE: u64 = 6 * 3_600 * SECOND;

/// The first day that can still be reviewed.
pub(crate) fn first_reviewable(today: Date) -> Date {
    today.saturating_sub(REVIEW_WITHIN)
}

impl Facts {
    /// A visit's stored report, with its packs; `None` if the visit or its results are deleted, or damaged.
    async fn packs(
        &self,
        reports: &Reports,
        environment: &str,
        visit: &str,
    ) -> Result<Option<VisitPacks>, ApiError> {
        let computed = match Box::pin(reports.packs(environment, visit)).await {
            Err(why) if why.rejection().is_some() || matches!(why, NodeError::Unreadable(_)) => None,
            other => other?,
        };
        let stored = self.report(environment, visit, &mut None).await?;
        Ok(computed.zip(stored).map(|(mut one, stored)| {
            restore_names(&mut one.packs, &one.report, &stored);
            one.report = stored;
            one
        }))
    }

    /// False while an earlier build may lead, which would forget the samples.
    pub(crate) async fn has_samples(&self) -> Result<bool, NodeError> {
        Ok(self.documents.read(DEFAULT_ENVIRONMENT, GetRolls).await?.version >= SUPERVISION)
    }

    /// Reads a file of the review. Without a digest, it gives the default.
    async fn load<T: DeserializeOwned + Default + Send + 'static>(
        &self,
        environment: &str,
        date: Date,
        digest: Option<String>,
    ) -> Result<T, ApiError> {
        let Some(digest) = digest else {
            return Ok(T::default());
        };
        let files = self
            .fetch(
                environment,
                date,
                &[Stored {
                    digest,
                    visits: 0,
                    bytes: 0,
                }],
            )
            .await?;
        self.compute(move || decode(&files[0])).await
    }

    async fn save(&self, environment: &str, content: &(impl Serialize + Sync)) -> Result<String, ApiError> {
        let bytes = encode(content).map_err(refusal)?;
        Ok(self.put(environment, File { visits: 0, bytes }).await?.digest)
    }

    pub(crate) async fn sample(
        &self,
        environment: &str,
        date: Date,
        day: &DayFiles,
    ) -> Result<Sample, ApiError> {
        let digest = day.sample.as_ref().map(|listed| listed.digest.clone());
        self.load(environment, date, digest).await
    }

    /// Changes a day's sample, and has the crops deleted that it drops. The caller holds [`Facts::writing`].
    pub(crate) async fn edit_sample<T>(
        &self,
        environment: &str,
        date: Date,
        edit: impl FnOnce(&mut Sample, &mut StoredSample) -> T,
    ) -> Result<T, ApiError> {
        let mut day = self.day(environment, date).await?;
        let before = (
            self.sample(environment, date, &day).await?,
            day.sample.take().unwrap_or_default(),
        );
        let (mut sample, mut listed) = before.clone();
        let outcome = edit(&mut sample, &mut listed);
        if sample == before.0 && listed == before.1 {
            return Ok(outcome);
        }
        let kept = sample.pictures();
        listed.digest = self.save(environment, &sample).await?;
        listed.has_answers = sample.draws.iter().any(|draw| draw.is_answered());
        listed.has_uncut = sample.draws.iter().any(|draw| draw.is_uncut());
        listed.has_crops = !kept.is_empty();
        listed.copied &= sample == before.0;
        day.sample = Some(listed);
        self.set_days(environment, [(date, day)].into()).await?;
        for digest in before.0.pictures() {
            if !kept.contains(&digest) {
                let name = Name::new(environment, digest.parse()?)?;
                self.files.retire(name).await;
            }
        }
        Ok(outcome)
    }

    /// Draws from those of a day's visits that have not had their chance, unless it has `batches_max` batches.
    pub(crate) async fn draw(
        &self,
        reports: &Reports,
        environment: &str,
        date: Date,
        batches_max: u32,
    ) -> Result<(), ApiError> {
        // No revision may be taken in between reading a visit and recording its draws.
        let _writing = self.writing.lock(environment).await;
        let day = self.day(environment, date).await?;
        let StoredSample { frame, batches, .. } = day.sample.clone().unwrap_or_default();
        if !day.has_changed_since_draw() || batches >= batches_max {
            return Ok(());
        }
        let mut frame: Frame = self.load(environment, date, frame).await?;
        let files = self.fetch(environment, date, &day.files).await?;
        let seed = u64::from(self.host.random());
        let pick = move || {
            Batch::new(date, &Day::open(&files)?, &mut frame, batches, seed).map(|batch| (batch, frame))
        };
        let ((batch, frame), mut draws) = (self.compute(pick).await?, Vec::<Draw>::new());
        for visit in batch.visits() {
            if let Some(one) = self.packs(reports, environment, &visit).await? {
                draws.extend(batch.draws(&one.report, &one.packs, one.index.catalogue(), UploadUri::PREFIX));
            }
        }
        draws.sort_by_key(|draw| draw.id);
        let frame = self.save(environment, &frame).await?;
        self.edit_sample(environment, date, |sample, listed| {
            // Another server may have led meanwhile.
            if listed.batches == batches {
                (listed.frame, listed.source, listed.drawn_us) =
                    (Some(frame), day.source(), self.host.wall_us());
                listed.batches += u32::from(!draws.is_empty());
                sample.draws.extend(draws);
            }
        })
        .await
    }

    /// Takes the new revisions of these visits into their draws. The caller holds [`Facts::writing`].
    pub(super) async fn follow(
        &self,
        reports: &Reports,
        environment: &str,
        date: Date,
        mut visits: Vec<String>,
    ) -> Result<(), ApiError> {
        let day = self.day(environment, date).await?;
        let drawn = self.sample(environment, date, &day).await?;
        visits.retain(|visit| drawn.draws.iter().any(|draw| draw.visit == *visit));
        for visit in visits {
            if let Some(one) = self.packs(reports, environment, &visit).await? {
                self.edit_sample(environment, date, |sample, _| {
                    sample.follow(&one.report, &one.packs, one.index.catalogue())
                })
                .await?;
            }
        }
        Ok(())
    }

    /// Draws from each day that has ended while it has its photos, and deletes old crops.
    pub(super) async fn keep_samples(&self, reports: &Reports) {
        loop {
            tokio::time::sleep(ALL_EVERY).await;
            let (Ok(true), Ok(Some((today, all)))) = (self.has_samples().await, self.environments().await)
            else {
                continue;
            };
            for environment in all {
                // The care of the days reports a list that cannot be read.
                for (date, day) in self.days(&environment).await.unwrap_or_default() {
                    if let Err(why) = self.keep_sample(reports, &environment, date, day, today).await {
                        failed(
                            &environment,
                            &why.message,
                            "a day's sample is not up to date; it is tried again",
                        );
                    }
                }
            }
        }
    }

    async fn keep_sample(
        &self,
        reports: &Reports,
        environment: &str,
        date: Date,
        day: DayFiles,
        today: Date,
    ) -> Result<(), ApiError> {
        let listed = day.sample.clone().unwrap_or_default();
        if date < first_reviewable(today) {
            if listed.frame.is_some() || listed.has_crops {
                let _writing = self.writing.lock(environment).await;
                self.edit_sample(environment, date, |sample, listed| {
                    (listed.frame, listed.batches) = (None, BATCHES_MAX);
                    sample
                        .draws
                        .iter_mut()
                        .flat_map(|draw| &mut draw.crops)
                        .for_each(|crop| crop.digest = None);
                })
                .await?;
            }
            return Ok(());
        }
        let is_due = day.has_changed_since_draw()
            && listed.batches < BATCHES_MAX
            && date < today
            && listed.drawn_us + BATCH_PAUSE < self.host.wall_us();
        if is_due {
            self.draw(reports, environment, date, BATCHES_MAX).await?;
        }
        if is_due || listed.has_uncut {
            while self.cut(environment, date, None).await? {}
        }
        Ok(())
    }

    /// Reads a period, with the samples of the days that `is_wanted` takes.
    pub(crate) async fn census(
        &self,
        environment: &str,
        span: &Span,
        turn: &Turn,
        is_wanted: fn(&DayFiles) -> bool,
    ) -> Result<Census, ApiError> {
        let mut census = Census::default();
        for (step, day) in span.steps() {
            let (files, turn) = (
                self.fetch(environment, step.date, &day.all()).await?,
                Arc::clone(turn),
            );
            let sample = if is_wanted(&day) {
                self.sample(environment, step.date, &day).await?
            } else {
                Sample::default()
            };
            let add = move || {
                let _turn = turn;
                census.add(&Day::open(&files)?, &sample).map(|()| census)
            };
            census = self.compute(add).await?;
        }
        Ok(census)
    }

    /// The answers that count in a period. If it has stored sums, only the first view after a change reads its days.
    pub(crate) async fn tally(&self, environment: &str, span: &Span, turn: &Turn) -> Result<Tally, ApiError> {
        let date = span.listed_on();
        if let Ok(Some(tally)) = self.load::<Option<Tally>>(environment, date, span.tally()).await {
            return Ok(tally);
        }
        let tally = self
            .census(environment, span, turn, DayFiles::has_answers)
            .await?
            .tally();
        if span.has_sums()
            && let Some(_writing) = self.writing.try_lock(environment)
        {
            let store = async {
                let mut day = self.day(environment, date).await?;
                span.list_tally(&mut day, self.save(environment, &tally).await?);
                self.set_days(environment, [(date, day)].into())
                    .await
                    .map_err(ApiError::from)
            };
            if let Err(why) = store.await {
                failed(
                    environment,
                    &why.message,
                    "a period's answers are not summed up, which slows its views",
                );
            }
        }
        Ok(tally)
    }
}
