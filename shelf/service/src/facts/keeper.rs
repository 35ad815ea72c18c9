//! The leader's care of facts. Start with [`Facts::lead`].
//!
//! It stores a file, then names it in its day's list, and then notes its progress. A leader that dies between two steps
//! leaves a file that the sweep deletes, or reports that the next leader takes in again. Their rows then replace
//! themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::civil::Date;
use rebound_insight::{Builder, Day, DayFiles, Days, Span, Stored, Table, export, files_to_merge};
use rebound_service::backend::NodeError;
use rebound_service::backend::incidents::{self, Failure};
use rebound_service::documents::unless_damaged;
use rebound_service::{ApiError, ErrorCode};
use rebound_shelf::read::Index;
use rebound_shelf::report::Report;
use tokio::time::Instant;

use super::{Facts, unless_lost};
use crate::reports::Reports;

/// Shortest pause between two rounds.
pub(super) const PAUSE: Duration = Duration::from_secs(2);
/// The pause is this many times as long as the round took, so facts get a small part of the leader's time.
pub(super) const PAUSE_PER_WORK: u32 = 10;
/// Longest pause. After a failed round the pause doubles up to this.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(60);
/// How often all environments are looked at, also those without a new report.
pub(super) const ALL_EVERY: Duration = Duration::from_secs(600);
/// How many reports are taken in before the progress is noted.
const BATCH: usize = 200;

/// The catalogue with which the last report of an older version was completed.
pub(super) struct Known {
    revision: u64,
    /// False if that revision is deleted or damaged, and this is the newest.
    is_own: bool,
    catalogue: Arc<Index>,
}

impl Facts {
    /// Keeps the facts of the last `days` days up to date. This server must lead.
    pub(crate) async fn lead(&self, reports: &Reports, days: u32) {
        futures_util::future::join4(
            self.keep_days(reports, days),
            self.keep_sums(),
            self.keep_samples(reports),
            self.keep_forgetting(),
        )
        .await;
    }

    async fn keep_days(&self, reports: &Reports, days: u32) {
        // The environments that have new reports, and those whose days are to be closed.
        let (mut new, mut to_close) = (BTreeSet::new(), BTreeSet::new());
        let (mut all_at, mut pause) = (Instant::now(), PAUSE);
        loop {
            tokio::time::sleep(pause).await;
            let began = Instant::now();
            new.append(&mut self.revisions.take_stored());
            if new.is_empty() && to_close.is_empty() && began < all_at {
                pause = PAUSE;
                continue;
            }
            match self.environments().await {
                Ok(Some((today, all))) => {
                    if began >= all_at {
                        new.extend(all.iter().cloned());
                        to_close.extend(all);
                        all_at = began + ALL_EVERY;
                    }
                    let oldest = today.saturating_sub(Duration::from_secs(u64::from(days) * 86_400));
                    for environment in std::mem::take(&mut new) {
                        if let Err(why) = self.take_in(reports, &environment, oldest).await {
                            failed(
                                &environment,
                                &why.message,
                                "new reports are not among the facts; it is tried again",
                            );
                            new.insert(environment);
                        }
                    }
                    for environment in std::mem::take(&mut to_close) {
                        if let Err(why) = self.close_days(&environment, oldest, today).await {
                            failed(
                                &environment,
                                &why.message,
                                "a day's facts are not merged or copied; it is tried again",
                            );
                            to_close.insert(environment);
                        }
                    }
                }
                // The first round after the upgrade looks at all environments.
                Ok(None) => new.clear(),
                Err(why) => tracing::debug!(%why, "facts wait until this server can read"),
            }
            let least = if new.is_empty() && to_close.is_empty() {
                PAUSE
            } else {
                pause * 2
            };
            pause = least.max(began.elapsed() * PAUSE_PER_WORK).min(PAUSE_MAX);
        }
    }

    /// Forgets the days before `oldest`, and closes those that have ended and changed. That writes whole days, so it
    /// is done only every [`ALL_EVERY`].
    async fn close_days(&self, environment: &str, oldest: Date, today: Date) -> Result<(), ApiError> {
        let _writing = self.writing.lock(environment).await;
        let mut days = self.days(environment).await?;
        for (date, day) in days.iter_mut().filter(|(_, day)| !day.to_remove.is_empty()) {
            self.remove(environment, *date, &[]).await?;
            *day = self.day(environment, *date).await?;
        }
        let kept = days.split_off(&oldest);
        self.set_days(
            environment,
            days.into_keys().map(|date| (date, DayFiles::default())).collect(),
        )
        .await?;
        if !Span::due(&kept, today, &[]).is_empty() {
            self.want_sums(environment, None).await;
        }
        let mut outcome = Ok(());
        for (date, mut day) in kept {
            if date >= today || day.files.is_empty() {
                continue;
            }
            let closed = async {
                // Yesterday still gets visits where the sun sets later.
                if !day.merged && today.yesterday().is_ok_and(|yesterday| date < yesterday) {
                    if day.files.len() > 1 {
                        let files = self.fetch(environment, date, &day.files).await?;
                        day.files = self.merge(environment, files).await?;
                    }
                    day.merged = true;
                    self.set_days(environment, [(date, day.clone())].into()).await?;
                }
                let is_copied = day.copied && day.sample.as_ref().is_none_or(|listed| listed.copied);
                if !is_copied && self.receivers.has_bucket() {
                    self.copy(environment, date, &day).await?;
                    day.copied = true;
                    if let Some(listed) = &mut day.sample {
                        listed.copied = true;
                    }
                    self.set_days(environment, [(date, day)].into()).await?;
                }
                Ok::<_, ApiError>(())
            };
            match closed.await {
                Err(lost) if lost.code == ErrorCode::NotFound => outcome = Err(lost),
                other => other?,
            }
        }
        outcome
    }

    async fn take_in(&self, reports: &Reports, environment: &str, oldest: Date) -> Result<(), ApiError> {
        let _writing = self.writing.lock(environment).await;
        let (backlog, mut known) = (self.backlog(environment).await?, None);
        for (date, visits) in &backlog.deleted {
            self.remove(environment, *date, visits).await?;
            let edit = self.edit_sample(environment, *date, |sample, _| {
                sample.draws.retain(|draw| !visits.contains(&draw.visit))
            });
            unless_lost(edit.await)?;
        }
        for batch in backlog.reports.chunks(BATCH) {
            let (mut builders, mut done) = (BTreeMap::<Date, Builder>::new(), 0);
            let mut revised = BTreeMap::<Date, Vec<String>>::new();
            for (id, visit) in batch {
                let report = self.report(environment, visit, &mut known).await?;
                if let Some(mut report) =
                    report.filter(|report| report.day >= oldest && !report.is_abandoned())
                {
                    let people = self.users.people(environment);
                    if people.is_forgotten(&report.rep) {
                        people.show(&mut report.rep);
                    }
                    builders.entry(report.day).or_default().add_report(&report);
                    if report.revision > 1 {
                        revised.entry(report.day).or_default().push(report.visit);
                    }
                }
                done = backlog.covers.min(*id);
            }
            let (mut days, mut visits) = (Days::new(), 0);
            for (date, builder) in builders {
                visits += builder.visits() as u64;
                days.insert(date, self.append(environment, date, builder).await?);
            }
            revised.retain(|date, _| days[date].sample.is_some());
            self.set_days(environment, days).await?;
            for (date, visits) in revised {
                unless_lost(self.follow(reports, environment, date, visits).await)?;
            }
            self.set_progress(environment, done).await?;
            metrics::counter!("rebound_insight_visits_total").increment(visits);
        }
        if !backlog.deleted.is_empty() {
            self.set_progress(environment, backlog.covers.min(backlog.last))
                .await?;
        }
        Ok(())
    }

    /// Writes the day's files that have one of these visits or of [`DayFiles::to_remove`] again, without it.
    async fn remove(&self, environment: &str, date: Date, visits: &[String]) -> Result<(), ApiError> {
        let (day, mut files) = (self.day(environment, date).await?, Vec::new());
        let visits = Vec::from_iter(BTreeSet::from_iter(visits.iter().chain(&day.to_remove).cloned()));
        let mut to_remove = Vec::new();
        for stored in &day.files {
            let content = match self.fetch(environment, date, std::slice::from_ref(stored)).await {
                Err(lost) if lost.code == ErrorCode::NotFound => {
                    to_remove.clone_from(&visits);
                    Vec::new()
                }
                content => content?,
            };
            let visits = visits.clone();
            let rest = self.compute(move || {
                let mut file = Day::open(&content)?;
                file.remove(&visits)?.then(|| file.merge()).transpose()
            });
            let Some(rest) = rest.await? else {
                files.push(stored.clone());
                continue;
            };
            for file in rest {
                files.push(self.put(environment, file).await?);
            }
        }
        if files == day.files && to_remove == day.to_remove {
            return Ok(());
        }
        if files.is_empty() {
            // The day stays listed, so that empty tables replace its copy in the bucket and in exports.
            let empty = self.compute(|| Builder::default().finish()).await?;
            files.push(self.put(environment, empty).await?);
        }
        let day = DayFiles {
            files,
            to_remove,
            copied: false,
            ..day
        };
        Ok(self.set_days(environment, [(date, day)].into()).await?)
    }

    /// A visit's newest report, with its assortment; `None` if it was deleted meanwhile, or cannot be read.
    pub(super) async fn report(
        &self,
        environment: &str,
        visit: &str,
        known: &mut Option<Known>,
    ) -> Result<Option<Report>, ApiError> {
        let mut report = match self.revisions.report(environment, visit, 0).await {
            Err(why) if why.rejection().is_some() => return Ok(None),
            Err(NodeError::Unreadable(why)) => {
                failed(environment, &why, "a report cannot be read, and gives no facts");
                return Ok(None);
            }
            report => report?,
        };
        if !report.assortment.is_empty() || report.catalogue == 0 {
            return Ok(Some(report));
        }
        let known = match known {
            Some(known) if known.revision == report.catalogue => known,
            _ => known.insert(self.catalogue(environment, report.catalogue).await?),
        };
        let (catalogue, is_own) = (known.catalogue.clone(), known.is_own);
        self.compute(move || {
            report.add_assortment(&catalogue, is_own);
            Ok(Some(report))
        })
        .await
    }

    async fn catalogue(&self, environment: &str, revision: u64) -> Result<Known, ApiError> {
        let mut found = unless_damaged(self.catalogues.open(environment, revision).await)?;
        let is_own = found.is_some();
        if !is_own {
            found = self.catalogues.open(environment, 0).await?;
        }
        Ok(Known {
            revision,
            is_own,
            catalogue: self
                .compute(|| Ok(Index::new(found.unwrap_or_default()).into()))
                .await?,
        })
    }

    /// Stores new visits, and returns the day's next list.
    async fn append(&self, environment: &str, date: Date, builder: Builder) -> Result<DayFiles, ApiError> {
        let mut day = self.day(environment, date).await?;
        let new = self.compute(move || builder.finish()).await?;
        let sizes: Vec<_> = day
            .files
            .iter()
            .map(|file| file.visits)
            .chain([new.visits])
            .collect();
        let first = sizes.len() - files_to_merge(&sizes);
        let mut files = match self.fetch(environment, date, &day.files[first..]).await {
            Ok(files) => files,
            // New visits must not wait until somebody has seen to a lost file.
            Err(lost) if lost.code == ErrorCode::NotFound => Vec::new(),
            Err(other) => return Err(other),
        };
        day.files.truncate(day.files.len() - files.len());
        files.push(new.bytes);
        day.files.extend(self.merge(environment, files).await?);
        Ok(DayFiles {
            merged: false,
            copied: false,
            ..day
        })
    }

    async fn merge(&self, environment: &str, files: Vec<Vec<u8>>) -> Result<Vec<Stored>, ApiError> {
        let mut stored = Vec::new();
        for file in self.compute(move || Day::open(&files)?.merge()).await? {
            stored.push(self.put(environment, file).await?);
        }
        Ok(stored)
    }

    /// Writes a day's sample into the bucket, and its other tables if they have changed.
    async fn copy(&self, environment: &str, date: Date, day: &DayFiles) -> Result<(), ApiError> {
        let sample = match self.sample(environment, date, day).await {
            sample if day.has_answers() => sample?,
            sample => unless_lost(sample)?,
        };
        let files = self
            .fetch(environment, date, if day.copied { &[] } else { &day.files })
            .await?;
        let (names, owner) = (self.users.people(environment).renamed(), environment.to_owned());
        let tables =
            self.compute(move || export::Exported::new(date, &files, sample, &names)?.parquet(&owner));
        for (path, content) in tables
            .await?
            .into_iter()
            .skip(if day.copied { Table::ALL.len() } else { 0 })
        {
            let path = format!("insight/{path}");
            let copied = self.receivers.replace(&path, &content).await;
            copied.map_err(|error| ApiError::unavailable(&format!("{}: {}", error.why, error.detail)))?;
        }
        Ok(())
    }
}

pub(super) fn failed(environment: &str, why: &str, what: &str) {
    metrics::counter!("rebound_insight_failures_total").increment(1);
    incidents::failed(Failure::Facts);
    tracing::warn!(environment, why, "{what}");
}
