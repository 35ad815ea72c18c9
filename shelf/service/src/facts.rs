//! Where facts are. Their rows are in the file store. The document `facts/2026-12` lists the files of a month's days,
//! and `facts/progress` says up to which entry the reports are in them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use jiff::civil::Date;
use rebound_core::command::Finish;
use rebound_core::query::{FactEnvironments, NewReports};
use rebound_core::reply::RequestError;
use rebound_core::state::visits::{DELETED, parse_date};
use rebound_core::types::{EntryId, Time};
use rebound_insight::{DayFiles, Days, File, InsightError, Stored};
use rebound_service::backend::{Digest, FileError, FileStore, Host, Name, NodeError, Receivers, Users};
use rebound_service::documents::DocumentStore;
use rebound_service::{ApiError, DEFAULT_ENVIRONMENT, ErrorCode, Service};
use rebound_turns::{Locks, Turns};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;

use crate::catalogues::Catalogues;
use crate::revisions::Revisions;
use crate::threads::Threads;

mod crops;
mod forgetting;
mod keeper;
mod samples;
mod scans;
mod sums;

pub(crate) use crops::CUT_AT_ONCE;
pub(crate) use samples::{BATCHES_MAX, first_reviewable};

const PREFIX: &str = "facts/";
const PROGRESS: &str = "facts/progress";
/// Most views that are computed at once. With few processors it is half of them, so that scheduling keeps the rest.
const VIEWS_MAX: usize = 4;

/// The facts of all environments.
pub struct Facts {
    host: Arc<dyn Host>,
    users: Users,
    files: Arc<dyn FileStore>,
    receivers: Arc<dyn Receivers>,
    documents: DocumentStore,
    threads: Threads,
    catalogues: Catalogues,
    revisions: Revisions,
    pub(crate) turns: Turns,
    /// Lets one photo be decoded at a time.
    cutting: Turns,
    /// Held from reading a day's list until its new one is written.
    pub(crate) writing: Locks,
    /// The environments that may need new sums, each with the digests of sums that could not be read.
    unsummed: Mutex<BTreeMap<String, Vec<String>>>,
}

/// The reports that are not among the facts yet.
pub(crate) struct Backlog {
    /// The id of each one's document and of its visit, the oldest first.
    pub reports: Vec<(EntryId, String)>,
    /// The ids of the visits that were deleted since, by their dates.
    pub deleted: BTreeMap<Date, Vec<String>>,
    /// The last entry with one of these reports or deletions; 0: there is none.
    pub last: EntryId,
    /// No report up to this entry is lacking in the list.
    pub covers: EntryId,
}

impl Facts {
    pub fn new(
        scheduler: &Service,
        threads: &Threads,
        catalogues: &Catalogues,
        revisions: &Revisions,
    ) -> Facts {
        let processors = scheduler.host.processors();
        Facts {
            host: scheduler.host.clone(),
            users: scheduler.users.clone(),
            cutting: Turns::new(1),
            files: scheduler.files.clone(),
            receivers: scheduler.receivers.clone(),
            documents: scheduler.documents.clone(),
            threads: threads.clone(),
            catalogues: catalogues.clone(),
            revisions: revisions.clone(),
            turns: Turns::new((processors / 2).clamp(1, VIEWS_MAX)),
            writing: Locks::default(),
            unsummed: Mutex::default(),
        }
    }

    /// Computes on a thread that may block.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, InsightError> + Send + 'static,
    ) -> Result<T, ApiError> {
        self.threads.run(work).await?.map_err(refusal)
    }

    /// The cluster's date in UTC, and all environments; `None` while the cluster's version has no facts.
    pub(crate) async fn environments(&self) -> Result<Option<(Date, Vec<String>)>, NodeError> {
        let found = self.documents.read(DEFAULT_ENVIRONMENT, FactEnvironments).await?;
        Ok(found.map(|(now, names)| (date(now), names)))
    }

    /// The cluster's date in UTC. Fails unless this server leads a cluster that has facts.
    pub(crate) async fn today(&self) -> Result<Date, ApiError> {
        let why = "head office's views need cluster version 9; finish the upgrade with `rebound operator upgrade finalize`";
        let (today, _) = self
            .environments()
            .await?
            .ok_or_else(|| ApiError::invalid("cluster", why))?;
        Ok(today)
    }

    /// Changes a document, and writes it if that made a difference.
    async fn change<T>(
        &self,
        environment: &str,
        name: &str,
        change: impl FnOnce(&mut T),
    ) -> Result<(), NodeError>
    where
        T: Serialize + DeserializeOwned + Default + Clone + PartialEq,
    {
        let (revision, before) = self.documents.json::<T>(environment, name, 0).await?;
        let mut content = before.clone();
        change(&mut content);
        if content != before {
            let json = serde_json::to_vec(&content).map_err(|_| RequestError::Unknown)?;
            self.documents
                .put(environment, name, revision, json, Finish::default())
                .await?;
        }
        Ok(())
    }

    /// All days that have facts.
    pub(crate) async fn days(&self, environment: &str) -> Result<Days, NodeError> {
        let mut days = Days::new();
        for (name, ..) in self.documents.list(environment, PREFIX).await? {
            if name != PROGRESS {
                days.append(&mut self.documents.json::<Days>(environment, &name, 0).await?.1);
            }
        }
        Ok(days)
    }

    pub(crate) async fn day(&self, environment: &str, date: Date) -> Result<DayFiles, NodeError> {
        let (_, mut days) = self.documents.json::<Days>(environment, &month(date), 0).await?;
        Ok(days.remove(&date).unwrap_or_default())
    }

    /// Replaces the lists of these days. The sweep deletes the files that no list names any more.
    pub(crate) async fn set_days(&self, environment: &str, days: Days) -> Result<(), NodeError> {
        let mut months: BTreeMap<String, Days> = BTreeMap::new();
        for (date, day) in days {
            months.entry(month(date)).or_default().insert(date, day);
        }
        for (name, new) in months {
            let replace = |days: &mut Days| {
                days.extend(new);
                days.retain(|_, day| !day.all().is_empty() || day.sample.is_some());
            };
            self.change(environment, &name, replace).await?;
        }
        Ok(())
    }

    pub(crate) async fn set_progress(&self, environment: &str, entry: EntryId) -> Result<(), NodeError> {
        self.change(environment, PROGRESS, |progress: &mut EntryId| *progress = entry)
            .await
    }

    /// Empties the documents that are damaged. Returns the months among them.
    pub(crate) async fn replace_damaged(&self, environment: &str) -> Result<Vec<String>, NodeError> {
        let (documents, mut months) = (&self.documents, Vec::new());
        for (name, revision, _) in documents.list(environment, PREFIX).await? {
            let (read, empty) = if name == PROGRESS {
                (documents.json::<EntryId>(environment, &name, 0).await.err(), "0")
            } else {
                (documents.json::<Days>(environment, &name, 0).await.err(), "{}")
            };
            if let Some(NodeError::Unreadable(_)) = read {
                documents
                    .put(environment, &name, revision, empty.into(), Finish::default())
                    .await?;
                months.extend((name != PROGRESS).then(|| name[PREFIX.len()..].to_owned()));
            }
        }
        Ok(months)
    }

    pub(crate) async fn backlog(&self, environment: &str) -> Result<Backlog, NodeError> {
        let (_, since) = self.documents.json::<EntryId>(environment, PROGRESS, 0).await?;
        let mut backlog = Backlog {
            reports: Vec::new(),
            deleted: BTreeMap::new(),
            last: 0,
            covers: EntryId::MAX,
        };
        // A visit that gets another report meanwhile is on two pages.
        let (mut newest, mut next) = (BTreeMap::new(), Some(Time(0)));
        while let Some(after) = next {
            let page = self
                .documents
                .read(environment, NewReports { since, after })
                .await?;
            newest.extend(page.reports.into_iter().map(|(id, visit)| (visit, id)));
            (backlog.covers, next) = (backlog.covers.min(page.covers), page.next);
        }
        backlog
            .reports
            .extend(newest.into_iter().map(|(visit, id)| (id, visit)));
        backlog.reports.sort_unstable();
        backlog.last = backlog.reports.last().map_or(0, |(id, _)| *id);
        // This read comes second, so that it has each deletion up to `covers`.
        for (name, _, trace) in self.documents.list(environment, DELETED).await? {
            if let Some(date) = parse_date(&trace.note).filter(|_| trace.id > since) {
                backlog
                    .deleted
                    .entry(date)
                    .or_default()
                    .push(name[DELETED.len()..].to_owned());
                backlog.last = backlog.last.max(trace.id);
            }
        }
        Ok(backlog)
    }

    /// The files that the sweep must keep: facts and answers, and then those whose loss needs no alarm.
    pub async fn used(&self, environment: &str) -> Result<[Vec<Digest>; 2], NodeError> {
        let (mut facts, mut others) = (Vec::<String>::new(), Vec::<String>::new());
        for (date, day) in self.days(environment).await? {
            facts.extend(day.all().into_iter().map(|file| file.digest));
            for sums in [&day.sums, &day.comparisons, &day.tallies] {
                others.extend(sums.values().flat_map(|sums| &sums.files).flatten().cloned());
            }
            let Some(listed) = day.sample.clone() else {
                continue;
            };
            if listed.has_crops {
                let sample = unless_lost(self.sample(environment, date, &day).await);
                others.extend(
                    sample
                        .map_err(|why| NodeError::Unreadable(why.message))?
                        .pictures(),
                );
            }
            facts.extend(listed.has_answers.then(|| listed.digest.clone()));
            others.extend(listed.frame.into_iter().chain([listed.digest]));
        }
        Ok([facts, others].map(|all| {
            all.iter()
                .filter_map(|digest| digest.parse::<Digest>().ok())
                .collect()
        }))
    }

    pub(crate) async fn put(&self, environment: &str, file: File) -> Result<Stored, FileError> {
        let name = Name::new(environment, Digest::of(&file.bytes))?;
        let stored = Stored {
            digest: name.digest.to_string(),
            visits: file.visits,
            bytes: file.bytes.len() as u64,
        };
        self.files
            .put(&name, stream::iter([Ok(Bytes::from(file.bytes))]).boxed())
            .await?;
        Ok(stored)
    }

    /// The content of some of a day's files. One that is lost gives [`ErrorCode::NotFound`].
    pub(crate) async fn fetch(
        &self,
        environment: &str,
        date: Date,
        files: &[Stored],
    ) -> Result<Vec<Vec<u8>>, ApiError> {
        let mut all = Vec::new();
        for file in files {
            match self.get(environment, &file.digest).await {
                Err(missing @ FileError::Missing(_)) => {
                    let why = format!(
                        "the facts of {date} are lost: {missing}. Automatic backups put them back by themselves. If none has them, run `rebound insight rebuild`"
                    );
                    return Err(ApiError::new(ErrorCode::NotFound, why));
                }
                content => all.push(content?),
            }
        }
        Ok(all)
    }

    async fn get(&self, environment: &str, digest: &str) -> Result<Vec<u8>, FileError> {
        let name = Name::new(environment, digest.parse()?)?;
        let parts = self.files.get(&name).await?;
        Ok(parts.try_collect::<Vec<Bytes>>().await?.concat())
    }
}

/// A lost file must not hold up other work. Views name it.
pub(crate) fn unless_lost<T: Default>(outcome: Result<T, ApiError>) -> Result<T, ApiError> {
    match outcome {
        Err(lost) if lost.code == ErrorCode::NotFound => Ok(T::default()),
        other => other,
    }
}

fn month(date: Date) -> String {
    format!("{PREFIX}{:04}-{:02}", date.year(), date.month())
}

fn date(at: Time) -> Date {
    let at = jiff::Timestamp::from_microsecond(i64::try_from(at.0).unwrap_or(i64::MAX));
    jiff::tz::Offset::UTC
        .to_datetime(at.unwrap_or(jiff::Timestamp::MAX))
        .date()
}

pub(crate) fn refusal(error: InsightError) -> ApiError {
    match error {
        InsightError::Invalid(field, why) => ApiError::invalid(field, why),
        other => ApiError::unavailable(&other.to_string()),
    }
}
