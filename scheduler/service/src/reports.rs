//! Makes shelf reports on a server. The core asks for a report ([`DocumentTask`]) when a visit has finished. This
//! module gathers the report's input, computes the report on a separate thread, and writes it as the next revision of
//! the visit's document. After that, [`delivery`] sends the report to its receivers.
//!
//! Start with [`Reports::current`]. Each step is safe to repeat: if a leader dies before it has finished, the next
//! leader's core asks for the same work again.

use std::sync::Arc;

use bytes::Bytes;
use rebound_core::command::{Finish, Part, Sent};
use rebound_core::limits::RESULTS_PAGE_MAX;
use rebound_core::query::{GetDocument, GetPhotos, GetResults, GetVisit, JobView, Query, VisitView};
use rebound_core::records::ResultRecord;
use rebound_core::replica::DocumentTask;
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::visits::{CATALOGUE, REPLACES_LABEL, VisitRef, VisitState, label};
use rebound_core::types::{Caller, JobId};
use rebound_core::write::DocumentSent;
use rebound_shelf::read::Index;
use rebound_shelf::report::{Basis, Report, is_unknown_store};
use rebound_shelf::seen::Recognised;
use rebound_shelf::visit::{Answer, Outcome, Photo, Visit};
use rebound_text::hide_signature;
use tokio::sync::{Mutex, Semaphore, mpsc};
use tokio::task::JoinSet;

use crate::backend::{
    Consistency, Host, Load, Node, Origin, PhotoList, Receivers, ReportWork, ResultsPage, Revision,
};

pub mod answers;
pub mod daily;
mod delivery;
mod history;
mod indexes;
pub mod lanes;
pub mod learnt;
mod photos;
mod revisions;
mod shared;
pub mod unknown_packs;
pub mod variety;
pub mod webhook;

use indexes::Indexes;
use lanes::Lanes;
pub use revisions::FULL_SCORE;
use shared::SharedReports;

/// zstd's level for reports: they are small, and speed counts.
const LEVEL: i32 = 3;
/// The names of daily reports' documents begin with this. They are in the cluster's own environment, which no tenant
/// reads.
const DAILY: &str = "daily/";

/// Makes, stores and sends reports. Clones share all state.
#[derive(Clone)]
pub struct Reports {
    node: Arc<dyn Node>,
    host: Arc<dyn Host>,
    /// The name under which this server writes reports.
    actor: String,
    /// How many reports are computed at once: one for each processor.
    room: Arc<Semaphore>,
    indexes: Indexes,
    shared: SharedReports,
    taught: history::Taught,
    /// Held while an answer and what it teaches are written, so that both follow the same answer.
    answering: Arc<Mutex<()>>,
    receivers: Arc<dyn Receivers>,
    lanes: Lanes,
    /// The environments that may have reports whose facts are not written yet.
    stored: Arc<std::sync::Mutex<std::collections::BTreeSet<String>>>,
}

/// A report and its revision number, which is 0 for a preliminary report.
#[derive(Clone)]
pub struct Made {
    pub revision: u64,
    pub json: Vec<u8>,
}

impl Reports {
    /// Prepares the making of reports on this server.
    pub fn new(node: Arc<dyn Node>, host: Arc<dyn Host>, receivers: Arc<dyn Receivers>) -> Reports {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Reports {
            node,
            actor: format!("server {}", host.id().0),
            host,
            room: Arc::new(Semaphore::new(processors)),
            indexes: Indexes::default(),
            shared: SharedReports::default(),
            taught: history::Taught::default(),
            answering: Arc::default(),
            receivers,
            lanes: Lanes::default(),
            stored: Arc::default(),
        }
    }

    /// Makes and sends the reports that the core asks for. Runs until the node has ended.
    pub async fn run(self, mut told: mpsc::UnboundedReceiver<ReportWork>) {
        let mut work = JoinSet::new();
        while let Some(one) = told.recv().await {
            while work.try_join_next().is_some() {}
            match one {
                ReportWork::StopAll => {
                    work.abort_all();
                    self.lanes.clear();
                }
                ReportWork::Do(DocumentTask::Report { environment, visit }) => {
                    let reports = self.clone();
                    work.spawn(async move {
                        // No retry is needed here: if the report is not written, the core asks for it again.
                        if let Err(why) = reports.make(&environment, &visit).await {
                            tracing::warn!(environment, visit, %why, "a report could not be made; it is tried again");
                        }
                    });
                }
                ReportWork::Do(DocumentTask::Send {
                    environment,
                    name,
                    revision,
                }) => {
                    let reports = self.clone();
                    work.spawn(async move { reports.deliver(environment, name, revision).await });
                }
            }
        }
    }

    /// Computes a preliminary report from the visit's results, with this revision of the catalogue.
    async fn compute(
        &self,
        environment: &str,
        view: &VisitView,
        catalogue: u64,
        answers: Vec<Answer>,
    ) -> Result<Report, RequestError> {
        let mut photos = Vec::new();
        for job in &view.jobs {
            self.add_photos(environment, job, &mut photos).await?;
        }
        let index = self.index(environment, catalogue).await?;
        let replacement =
            |job: &JobView| Some((job.id.0, label(&job.job.labels, REPLACES_LABEL)?.to_owned()));
        let (record, state) = (&view.row.record, view.row.state);
        let (taught, last) = tokio::join!(
            self.taught.before(self, environment, view),
            history::last_range(self, environment, view)
        );
        let mut visit = Visit {
            id: view.row.id.clone(),
            name: record.name.clone(),
            rep: record.rep.clone(),
            store: record.store.clone(),
            day: record.date,
            photos: Vec::new(),
            closed: state.is_finished(),
            partial: state == VisitState::Partial || record.archived,
            replacements: view.jobs.iter().filter_map(replacement).collect(),
            reported: view.reported.clone(),
            taught,
            last,
            answers,
        };
        let ids = photos::PhotoIds::of(&view.jobs);
        self.on_thread(move || {
            visit.photos = photos.into_iter().map(with_outcome).collect();
            let basis = Basis {
                index: &index,
                version: catalogue,
                language: index.catalogue().language,
                revision: 0,
            };
            ids.report(visit, |visit| Report::of(visit, basis))
        })
        .await
    }

    /// Does work that takes milliseconds on a thread of its own, so that the runtime's threads stay free to schedule.
    pub(crate) async fn on_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        let _room = self.room.acquire().await.map_err(|_| RequestError::Unknown)?;
        let done = tokio::task::spawn_blocking(work).await;
        done.map_err(|_| RequestError::Unknown)
    }

    /// True if the newest catalogue tells stores apart, and lacks the visit's store.
    pub async fn is_store_unknown(&self, environment: &str, view: &VisitView) -> Result<bool, RequestError> {
        let index = self.index(environment, view.catalogue()).await?;
        Ok(is_unknown_store(&view.row.record.store, index.catalogue()))
    }

    /// Adds the photos of a job, each with its result if it has one. The results are not parsed yet.
    async fn add_photos(
        &self,
        environment: &str,
        job: &JobView,
        photos: &mut Vec<(Photo, Option<ResultRecord>)>,
    ) -> Result<(), RequestError> {
        let (id, begin) = (job.id, photos.len());
        let mut next = Some(0);
        while let Some(first) = next {
            let query = GetResults {
                job: id,
                first,
                limit: RESULTS_PAGE_MAX,
            };
            let ResultsPage { results, next: more } = self.load(environment, query).await?;
            let read = |(task, uri, result): (u64, String, ResultRecord)| {
                (photo(id, task, &uri, Outcome::Waiting), Some(result))
            };
            photos.extend(results.into_iter().map(read));
            next = more.filter(|more| *more > first);
        }
        if (photos.len() - begin) as u64 == job.job.tasks {
            return Ok(());
        }
        // Also add the photos without a result: as waiting if the job is still running, else as cancelled.
        let known: std::collections::BTreeSet<u64> =
            photos[begin..].iter().map(|(photo, _)| photo.task).collect();
        let mut task = 0;
        while task < job.job.tasks {
            let PhotoList { first, photos: list } =
                self.load(environment, GetPhotos { job: id, task }).await?;
            let outcome = if job.job.phase.is_live() {
                Outcome::Waiting
            } else {
                Outcome::Failed("cancelled".to_owned())
            };
            let missing = (first..)
                .zip(list.iter())
                .filter(|(task, _)| !known.contains(task));
            photos.extend(missing.map(|(task, uri)| (photo(id, task, uri, outcome.clone()), None)));
            task = (first + list.len()).max(task + 1);
        }
        Ok(())
    }

    /// What the recogniser saw on a photo: nothing, if its result is deleted or unusable.
    pub(crate) async fn seen(
        &self,
        environment: &str,
        job: u64,
        task: u64,
    ) -> Result<Recognised, RequestError> {
        let query = GetResults {
            job: JobId(job),
            first: task,
            limit: 1,
        };
        let found = match self.load(environment, query).await {
            Err(RequestError::Rejected(_)) => None,
            page => page?.results.pop().filter(|(found, ..)| *found == task),
        };
        let seen = found.and_then(|(.., result)| Recognised::parse(&result.output.plain()).ok());
        Ok(seen.unwrap_or_default())
    }

    /// Builds the index of a new catalogue in the background, so that the next report need not wait for it.
    pub fn expect_catalogue(&self, environment: &str, revision: u64) {
        let (reports, environment) = (self.clone(), environment.to_owned());
        tokio::spawn(async move {
            if let Err(why) = reports.index(&environment, revision).await {
                tracing::warn!(environment, revision, %why, "a catalogue could not be prepared; the next report does it");
            }
        });
    }

    /// The index for matching products against the environment's catalogue. Revision 0 means that there is no
    /// catalogue: the index is then empty and matches nothing.
    pub(crate) async fn index(&self, environment: &str, revision: u64) -> Result<Arc<Index>, RequestError> {
        if revision == 0 {
            return Ok(Arc::default());
        }
        let (reports, name) = (self.clone(), environment.to_owned());
        let prepare = move || async move { reports.prepare(&name, revision).await };
        self.indexes.get(environment, revision, prepare).await
    }

    async fn prepare(&self, environment: &str, revision: u64) -> Result<Arc<Index>, RequestError> {
        let found = self.open(environment, CATALOGUE, revision).await?;
        let found = found.ok_or_else(|| missing(format!("catalogue {revision}")))?;
        let index =
            tokio::task::spawn_blocking(move || rebound_shelf::pack::unpack(&found.content).map(Index::new));
        match index.await {
            Ok(Ok(index)) => Ok(Arc::new(index)),
            _ => {
                tracing::error!(
                    environment,
                    revision,
                    "a catalogue cannot be read: reports are made without it"
                );
                Ok(Arc::default())
            }
        }
    }

    /// A visit, with all that its report depends on.
    pub async fn view(&self, environment: &str, visit: VisitRef) -> Result<VisitView, RequestError> {
        self.read(environment, GetVisit { visit }).await
    }

    /// Reads one revision of the stored document `name`; revision 0 means the newest. Returns `None` if that revision
    /// does not exist.
    pub async fn open(
        &self,
        environment: &str,
        name: &str,
        revision: u64,
    ) -> Result<Option<Revision>, RequestError> {
        let query = GetDocument {
            name: name.to_owned(),
            revision,
            part: None,
        };
        match self.load(environment, query).await {
            Ok(found) if found.content.len() as u64 == found.document.bytes => Ok(Some(found)),
            // The revision was deleted while it was read. If it was the newest, another may have taken its place.
            Ok(_) if revision == 0 => Err(RequestError::Unknown),
            Ok(_) => Ok(None),
            Err(RequestError::Rejected(CommandError::Missing { .. })) => Ok(None),
            Err(refused) => Err(refused),
        }
    }

    /// Writes a document, in as many parts as it needs. Returns the number of the new revision.
    pub async fn put(
        &self,
        environment: &str,
        actor: &str,
        name: &str,
        after: u64,
        content: Vec<u8>,
        finish: Finish,
    ) -> Result<u64, RequestError> {
        let by = Origin::internal(environment, actor).by;
        self.put_for(&by, name, after, content, finish).await
    }

    /// Like [`Self::put`], for a caller whose address the audit log must have.
    pub async fn put_for(
        &self,
        by: &Caller,
        name: &str,
        after: u64,
        content: Vec<u8>,
        finish: Finish,
    ) -> Result<u64, RequestError> {
        let mut origin = Origin::internal(&by.environment, &by.actor);
        origin.by.from.clone_from(&by.from);
        let (mut upload, mut revision, mut finish) = (0, 0, Some(finish));
        for (number, content, is_last) in Part::split(&Bytes::from(content)) {
            let part = Part {
                name: name.to_owned(),
                after,
                upload,
                number,
                content,
                finish: if is_last { finish.take() } else { None },
            };
            let written = self.node.write(origin.clone(), part).await?;
            (upload, revision) = (written.upload, written.revision);
        }
        Ok(revision)
    }

    /// Records in the log that a report's revision was delivered, or that its delivery was given up.
    async fn note_sent(
        &self,
        environment: String,
        name: String,
        revision: u64,
        sent: Sent,
    ) -> Result<(), RequestError> {
        let origin = Origin::internal(&environment, &self.actor);
        let write = DocumentSent {
            environment,
            name,
            revision,
            sent,
        };
        Ok(self.node.write(origin, write).await?)
    }

    /// Reads the cluster's state in an environment. This server must lead.
    pub(crate) async fn read<Q: Query>(
        &self,
        environment: &str,
        query: Q,
    ) -> Result<Q::Output, RequestError> {
        let origin = Origin::internal(environment, &self.actor);
        Ok(self.node.read(origin, Consistency::Current, query).await?.0)
    }

    /// Like [`Self::read`], for records that are only on disk.
    async fn load<Q: Query<Output: Load>>(
        &self,
        environment: &str,
        query: Q,
    ) -> Result<<Q::Output as Load>::Loaded, RequestError> {
        let origin = Origin::internal(environment, &self.actor);
        Ok(self.node.load(origin, Consistency::Current, query).await?.0)
    }
}

fn missing(what: String) -> RequestError {
    RequestError::Rejected(CommandError::Missing { what })
}

/// Gives a photo the outcome that its result says, if it has one.
fn with_outcome((photo, result): (Photo, Option<ResultRecord>)) -> Photo {
    let Some(result) = result else { return photo };
    let output = result.output.plain();
    let outcome = match result.cause {
        None => Recognised::parse(&output).map_or_else(|why| Outcome::Failed(why.to_string()), Outcome::Seen),
        Some(_) => Outcome::Failed(String::from_utf8_lossy(&output).into_owned()),
    };
    Photo { outcome, ..photo }
}

/// A photo of a visit, for its report. The URI's query string is removed, because it may contain a signature.
fn photo(job: JobId, task: u64, uri: &str, outcome: Outcome) -> Photo {
    Photo {
        job: job.0,
        task,
        uri: hide_signature(uri)
            .split('?')
            .next()
            .unwrap_or_default()
            .to_owned(),
        outcome,
    }
}
