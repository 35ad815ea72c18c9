//! Builds lessons into galleries without making a rep wait. Start with [`Galleries::learn`].
//!
//! A visit's photos are read with the gallery that there is. When teaching pauses, the leader opens a job that reads one
//! photo again. That job buys a machine if none runs, and its worker builds the new gallery.

use std::time::Duration;

use rebound_core::codec::client;
use rebound_core::query::{GetJob, GetPhotos, GetVisit, JobView, ListReports};
use rebound_core::state::visits::{CATALOGUE, VISIT_LABEL, VisitRef, label};
use rebound_core::types::{JobId, SECOND, Time};
use rebound_proto::v1;
use rebound_service::backend::NodeError;
use tokio::time::Instant;

use super::{Galleries, Key};

/// The name of the leader's jobs.
const JOB_NAME: &str = "learn lessons";
/// Their deadline, in µs.
const DUE_IN: u64 = 600 * SECOND;
/// If visits have got an outdated gallery for this long, those jobs do not work. A visit's worker then builds it.
const OUTDATED_MAX: Duration = Duration::from_secs(1800);

/// What the leader has in memory about an environment's lessons.
#[derive(Clone, Copy, Default)]
pub(super) struct Learning {
    /// The last job that it has opened.
    job: Option<JobId>,
    /// A visit's job that has got an outdated gallery since.
    served: Option<JobId>,
}

impl Galleries {
    /// True if the claim is a visit's, and may use the present gallery although it lacks lessons.
    pub(super) async fn serves_meanwhile(&self, key: &Key, claim: &v1::Claim) -> Result<bool, NodeError> {
        let (environment, job) = (&key.0, JobId(claim.job));
        let is_visit = |view: JobView| label(&view.job.labels, VISIT_LABEL).is_some();
        if !self.job(environment, Some(job)).await?.is_some_and(is_visit) {
            return Ok(false);
        }
        self.learning
            .lock()
            .await
            .entry(environment.clone())
            .or_default()
            .served = Some(job);
        self.pictures.pauses.remind(environment);
        Ok(self.with(key, |state| {
            state.outdated_since.get_or_insert_with(Instant::now).elapsed()
        }) < OUTDATED_MAX)
    }

    /// True if the environment has galleries, and none has all its lessons.
    pub async fn lacks_lessons(&self, environment: &str) -> Result<bool, NodeError> {
        let catalogue = self.documents.newest(environment, CATALOGUE).await?;
        let version = self.pictures.version(environment).await?;
        let all = self.bases(environment).await?;
        Ok(!all.is_empty() && all.iter().all(|basis| basis.lacks_lessons(version, catalogue)))
    }

    /// Opens the job that builds the latest lessons into the gallery, unless there is no need. Safe to repeat.
    pub async fn learn(&self, environment: &str) -> Result<(), NodeError> {
        let known = self
            .learning
            .lock()
            .await
            .get(environment)
            .copied()
            .unwrap_or_default();
        if self
            .job(environment, known.job)
            .await?
            .is_some_and(|view| view.job.phase.is_live())
        {
            self.pictures.pauses.remind(environment);
            return Ok(());
        }
        // Visits may use several recognisers, each with a gallery of its own.
        let is_wanted = self
            .memory()
            .iter()
            .any(|(key, state)| key.0 == environment && state.outdated_since.is_some());
        let model = match self.job(environment, known.served.filter(|_| is_wanted)).await? {
            None if self.lacks_lessons(environment).await? => self.latest_job(environment).await?,
            served => served,
        };
        let Some(model) = model else { return Ok(()) };
        let listed = self
            .documents
            .load(
                environment,
                GetPhotos {
                    job: model.id,
                    task: 0,
                },
            )
            .await?;
        let (mut open, _) = client::open(v1::OpenRequest {
            idempotency_key: format!(
                "{JOB_NAME} {} {}",
                model.id.0,
                self.pictures.version(environment).await?
            )
            .into(),
            spec: Some(v1::JobSpec {
                name: JOB_NAME.to_owned(),
                deadline: Some(v1::job_spec::Deadline::DeadlineInUs(DUE_IN)),
                recogniser: model.spec.recogniser,
                ..Default::default()
            }),
            photos: listed
                .photos
                .iter()
                .take(1)
                .map(|uri| v1::Photo {
                    uri: uri.to_owned(),
                    row: String::new(),
                })
                .collect(),
            close: true,
            ..Default::default()
        })?;
        (open.spec.resources, open.spec.region) = (model.spec.resources, model.spec.region);
        let job = Some(self.documents.write(environment, open).await?.job);
        self.learning
            .lock()
            .await
            .insert(environment.to_owned(), Learning { job, served: None });
        Ok(())
    }

    /// `None` also if the job is deleted.
    async fn job(&self, environment: &str, job: Option<JobId>) -> Result<Option<JobView>, NodeError> {
        let Some(job) = job else { return Ok(None) };
        match self
            .documents
            .read(
                environment,
                GetJob {
                    job,
                    seen: Default::default(),
                },
            )
            .await
        {
            Err(why) if why.rejection().is_some() => Ok(None),
            found => found.map(Some),
        }
    }

    /// The last job of the visit with the newest report.
    async fn latest_job(&self, environment: &str) -> Result<Option<JobView>, NodeError> {
        let newest = ListReports::Before {
            at: Time(u64::MAX),
            limit: 1,
        };
        let Some(report) = self.documents.read(environment, newest).await?.reports.pop() else {
            return Ok(None);
        };
        let visit = VisitRef::Id(report.visit);
        let jobs = self.documents.read(environment, GetVisit { visit }).await?.jobs;
        Ok(jobs.into_iter().rfind(|view| view.job.succeeded > 0))
    }
}
