//! Makes shelf reports on a server. The core asks for a report ([`Order`]) when all jobs of a visit have ended. This
//! module gathers the report's input, computes the report on a separate thread, and writes it as the next revision of
//! the visit's document. After that, [`delivery`] sends the report to its receivers.
//!
//! Start with [`Reports::write`]. Each step is safe to repeat: if a leader dies before it has finished, the next
//! leader's core asks for the same work again.

use std::sync::Arc;

use bytes::Bytes;
use rebound_core::command::{Finish, Part, Sent};
use rebound_core::limits::RESULTS_PAGE_MAX;
use rebound_core::query::{GetDocument, GetPhotos, GetResults, GetVisit, JobView, Query, VisitView};
use rebound_core::replica::Order;
use rebound_core::reply::{Refused, Rejected};
use rebound_core::state::documents::Document;
use rebound_core::state::visits::{CATALOGUE, REPORT, STORE_LABEL};
use rebound_core::types::{JobId, SECOND};
use rebound_core::write::DocumentSent;
use rebound_shelf::read::Index;
use rebound_shelf::report::{Basis, Report};
use rebound_shelf::seen::Seen;
use rebound_shelf::visit::{self, Outcome, Photo, Visit};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, Semaphore, mpsc};
use tokio::task::JoinSet;

use crate::backend::{
    Consistency, Load, Node, Origin, PhotoList, Receivers, ReportWork, ResultsPage, Revision,
};

pub mod answers;
pub mod delivery;
mod indexes;
pub mod learnt;

use indexes::Indexes;

/// How long reports and reps' answers are kept, in µs: 90 days.
const REPORT_LASTS: u64 = 90 * 24 * 3600 * SECOND;
/// zstd's level for reports: they are small, and speed counts.
const LEVEL: i32 = 3;

/// The revisions of the catalogue and of the rep's answers from which a report was made. They are stored in the `note`
/// of the report's document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct MadeFrom {
    /// The revision of the catalogue.
    catalogue: u64,
    /// The sum of the revisions of the rep's answers to actions and to questions.
    answers: u64,
}

/// Makes, stores and sends reports. Clones share all state.
#[derive(Clone)]
pub struct Reports {
    node: Arc<dyn Node>,
    /// The name under which this server writes reports.
    actor: String,
    /// How many reports are computed at once: one for each processor.
    room: Arc<Semaphore>,
    indexes: Indexes,
    /// Held while an answer and what it teaches are written, so that both follow the same answer.
    answering: Arc<Mutex<()>>,
    receivers: Arc<dyn Receivers>,
}

/// A report and its revision number, which is 0 for a preliminary report.
pub struct Made {
    pub revision: u64,
    pub json: Vec<u8>,
}

impl Reports {
    /// Prepares the making of reports on the server with this id.
    pub fn new(node: Arc<dyn Node>, server: u64, receivers: Arc<dyn Receivers>) -> Reports {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Reports {
            node,
            actor: format!("server {server}"),
            room: Arc::new(Semaphore::new(processors)),
            indexes: Indexes::default(),
            answering: Arc::default(),
            receivers,
        }
    }

    /// Makes and sends the reports that the core asks for. Runs until the node has ended.
    pub async fn run(self, mut told: mpsc::UnboundedReceiver<ReportWork>) {
        let mut work = JoinSet::new();
        while let Some(one) = told.recv().await {
            while work.try_join_next().is_some() {}
            match one {
                ReportWork::StopAll => work.abort_all(),
                ReportWork::Do(Order::Report { environment, visit }) => {
                    let reports = self.clone();
                    work.spawn(async move {
                        // No retry is needed here: if the report is not written, the core asks for it again.
                        if let Err(why) = reports.make(&environment, &visit).await {
                            tracing::warn!(environment, visit, %why, "a report could not be made; it is tried again");
                        }
                    });
                }
                ReportWork::Do(Order::Send {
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

    /// Makes the report that the core has ordered.
    async fn make(&self, environment: &str, visit: &str) -> Result<(), Refused> {
        let view = self.view(environment, visit).await?;
        self.write(environment, visit, view).await.map(drop)
    }

    /// The newest report of a visit. If the visit, the catalogue or the rep's answers have changed since the last
    /// report, makes a new one. The new report is stored as the next revision if all of the visit's jobs have ended;
    /// otherwise it is preliminary.
    pub async fn newest(&self, environment: &str, visit: &str) -> Result<Made, Refused> {
        let view = self.view(environment, visit).await?;
        let (answers, _) = self.answers(environment, visit).await?;
        let now = MadeFrom {
            catalogue: view.catalogue,
            answers,
        };
        let changed = view.jobs.iter().map(|job| job.job.changed).max().unwrap_or(0);
        let is_current = |report: &Document| {
            let from: MadeFrom = serde_json::from_str(&report.note).unwrap_or_default();
            report.basis >= changed && from == now
        };
        if let Some((revision, report)) = &view.report
            && is_current(report)
        {
            return self.revision(environment, visit, *revision).await;
        }
        match view.jobs.iter().any(|job| job.job.phase.is_live()) {
            true => self
                .compute(environment, visit, view, 0)
                .await
                .map(|(made, _)| made),
            false => self.write(environment, visit, view).await,
        }
    }

    /// A stored revision of a visit's report; revision 0 means the newest.
    pub async fn revision(&self, environment: &str, visit: &str, revision: u64) -> Result<Made, Refused> {
        let name = format!("{REPORT}{visit}");
        let found = self.open(environment, &name, revision).await?;
        let found = found.ok_or_else(|| missing(format!("report {revision} of visit {visit}")))?;
        let json = zstd::decode_all(&found.content[..]).map_err(|why| {
            tracing::error!(environment, visit, revision, %why, "a report cannot be read");
            Refused::Unknown
        })?;
        Ok(Made {
            revision: found.revision,
            json,
        })
    }

    /// Makes the next revision of a visit's report, from the visit as it was in `view`. If another revision was written
    /// meanwhile, returns that one.
    async fn write(&self, environment: &str, visit: &str, view: VisitView) -> Result<Made, Refused> {
        let basis = view.covers;
        let after = view.report.as_ref().map_or(0, |(revision, _)| *revision);
        let (made, from) = self.compute(environment, visit, view, after + 1).await?;
        let content = zstd::encode_all(&made.json[..], LEVEL).map_err(|_| Refused::Unknown)?;
        let finish = Finish {
            basis,
            note: serde_json::to_string(&from).unwrap_or_default(),
            lasts: REPORT_LASTS,
            send: self.receivers.has_bucket() || self.hook(environment).await?.is_some(),
        };
        let name = format!("{REPORT}{visit}");
        let written = self.put(environment, &self.actor, &name, after, content, finish);
        match written.await {
            Ok(_) => Ok(made),
            Err(Refused::Rejected(Rejected::Changed { .. })) => self.revision(environment, visit, 0).await,
            Err(refused) => Err(refused),
        }
    }

    async fn compute(
        &self,
        environment: &str,
        name: &str,
        view: VisitView,
        revision: u64,
    ) -> Result<(Made, MadeFrom), Refused> {
        let mut photos = Vec::new();
        for job in &view.jobs {
            self.add_photos(environment, job, &mut photos).await?;
        }
        let (answers, list) = self.answers(environment, name).await?;
        let index = self.index(environment, view.catalogue).await?;
        let labels = view.jobs.iter().flat_map(|job| &job.job.labels);
        let mut store = labels
            .filter(|(key, _)| key == STORE_LABEL)
            .map(|(_, store)| store.clone());
        let opened = view
            .jobs
            .iter()
            .map(|job| job.job.opened)
            .min()
            .unwrap_or(view.now);
        let visit = Visit {
            name: name.to_owned(),
            store: store.next_back().unwrap_or_default(),
            day: visit::day(opened.0),
            photos,
            closed: view.jobs.iter().all(|job| !job.job.phase.is_live()),
            answers: list,
        };
        let from = MadeFrom {
            catalogue: view.catalogue,
            answers,
        };
        let _room = self.room.acquire().await.map_err(|_| Refused::Unknown)?;
        let json = tokio::task::spawn_blocking(move || {
            let report = Report::of(
                &visit,
                Basis {
                    index: &index,
                    version: from.catalogue,
                    language: index.catalogue().language,
                    revision: u32::try_from(revision).unwrap_or(u32::MAX),
                },
            );
            serde_json::to_vec(&report)
        });
        let json = json.await.ok().and_then(Result::ok).ok_or(Refused::Unknown)?;
        Ok((Made { revision, json }, from))
    }

    /// Adds the photos of a job, each with its result if it has one.
    async fn add_photos(
        &self,
        environment: &str,
        job: &JobView,
        photos: &mut Vec<Photo>,
    ) -> Result<(), Refused> {
        let (id, begin) = (job.id, photos.len());
        let mut next = Some(0);
        while let Some(first) = next {
            let query = GetResults {
                job: id,
                first,
                limit: RESULTS_PAGE_MAX,
            };
            let ResultsPage { results, next: more } = self.load(environment, query).await?;
            photos.extend(results.into_iter().map(|(task, uri, result)| {
                let outcome = match result.cause {
                    None => Seen::parse(&result.output)
                        .map_or_else(|why| Outcome::Failed(why.to_string()), Outcome::Seen),
                    Some(_) => Outcome::Failed(String::from_utf8_lossy(&result.output).into_owned()),
                };
                photo(id, task, &uri, outcome)
            }));
            next = more.filter(|more| *more > first);
        }
        if (photos.len() - begin) as u64 == job.job.tasks {
            return Ok(());
        }
        // Also add the photos without a result: as waiting if the job is still running, else as cancelled.
        let known: std::collections::BTreeSet<u64> = photos[begin..].iter().map(|photo| photo.task).collect();
        let mut task = 0;
        while task < job.job.tasks {
            let PhotoList { first, photos: list } =
                self.load(environment, GetPhotos { job: id, task }).await?;
            let outcome = match job.job.phase.is_live() {
                true => Outcome::Waiting,
                false => Outcome::Failed("cancelled".to_owned()),
            };
            let missing = (first..)
                .zip(list.iter())
                .filter(|(task, _)| !known.contains(task));
            photos.extend(missing.map(|(task, uri)| photo(id, task, uri, outcome.clone())));
            task = (first + list.len()).max(task + 1);
        }
        Ok(())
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
    async fn index(&self, environment: &str, revision: u64) -> Result<Arc<Index>, Refused> {
        if revision == 0 {
            return Ok(Arc::default());
        }
        let (reports, name) = (self.clone(), environment.to_owned());
        let prepare = move || async move { reports.prepare(&name, revision).await };
        self.indexes.get(environment, revision, prepare).await
    }

    async fn prepare(&self, environment: &str, revision: u64) -> Result<Arc<Index>, Refused> {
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

    async fn view(&self, environment: &str, visit: &str) -> Result<VisitView, Refused> {
        let visit = visit.to_owned();
        self.read(environment, GetVisit { visit }).await
    }

    /// Reads one revision of the stored document `name`; revision 0 means the newest. Returns `None` if that revision
    /// does not exist.
    pub async fn open(
        &self,
        environment: &str,
        name: &str,
        revision: u64,
    ) -> Result<Option<Revision>, Refused> {
        let query = GetDocument {
            name: name.to_owned(),
            revision,
            part: None,
        };
        match self.load(environment, query).await {
            // If the content is too short, the revision was deleted while it was read.
            Ok(found) => Ok((found.content.len() as u64 == found.document.bytes).then_some(found)),
            Err(Refused::Rejected(Rejected::Missing { .. })) => Ok(None),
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
    ) -> Result<u64, Refused> {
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
            let written = self
                .node
                .write(Origin::internal(environment, actor), part)
                .await?;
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
    ) -> Result<(), Refused> {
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
    pub(crate) async fn read<Q: Query>(&self, environment: &str, query: Q) -> Result<Q::Output, Refused> {
        let origin = Origin::internal(environment, &self.actor);
        Ok(self.node.read(origin, Consistency::Current, query).await?.0)
    }

    /// Like [`Self::read`], for records that are only on disk.
    async fn load<Q: Query<Output: Load>>(
        &self,
        environment: &str,
        query: Q,
    ) -> Result<<Q::Output as Load>::Loaded, Refused> {
        let origin = Origin::internal(environment, &self.actor);
        Ok(self.node.load(origin, Consistency::Current, query).await?.0)
    }
}

fn missing(what: String) -> Refused {
    Refused::Rejected(Rejected::Missing { what })
}

/// A photo of a visit, for its report. The URI's query string is removed, because it may contain a signature.
fn photo(job: JobId, task: u64, uri: &str, outcome: Outcome) -> Photo {
    Photo {
        job: job.0,
        task,
        uri: uri.split('?').next().unwrap_or_default().to_owned(),
        outcome,
    }
}
