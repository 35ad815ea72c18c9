//! Writes what an answer or a correction teaches, whole or not at all. Start with [`Teacher::begin`].
//!
//! One answer may change several documents. So its [`Plan`] is stored first, and cleared last. The leader finishes a plan
//! that it finds, and nobody has to repeat a failed call.

use rebound_core::query::{GetVisit, VisitView};
use rebound_core::state::uploads::PHOTO_LABEL;
use rebound_core::state::visits::{ASKED, VisitRef, label};
use rebound_core::types::Caller;
use rebound_proto::UploadUri;
use rebound_service::backend::{Name, NodeError};
use rebound_service::documents::unless_damaged;
use rebound_shelf::correction::{Correction, Place};
use rebound_shelf::teaching::Mark;
use serde::{Deserialize, Serialize};
use tokio::sync::OwnedMutexGuard;

use crate::answers::{Said, change_list, read_list};
use crate::lessons::{self, teach};
use crate::notes;
use crate::pack_groups::marks;
use crate::pictures::Learnt;
use crate::service::ShelfService;

/// The document with the plan that is not finished, or else `null`.
const PLAN: &str = "teaching/plan";

/// All that one call changes. Each part is safe to repeat.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Plan {
    /// Who has called.
    actor: String,
    pub visit: String,
    /// The visit's new list of answers and corrections, and the revision that it follows; `None`: no list is written.
    pub said: Said,
    after: Option<u64>,
    /// The lessons that have given their pictures before, and the ids of the corrections that are taken back.
    pub known: Vec<Correction>,
    pub undone: Vec<String>,
    /// Products, each with the picture that the visit's answers now teach about it.
    pub confirmed: Vec<(String, Option<Learnt>)>,
    /// Packs that head office has named, and those that it has marked. `None` takes a mark back.
    pub named: Vec<Learnt>,
    pub marks: Vec<(Place, Option<Mark>)>,
}

/// The right to teach in an environment. One call has it at a time.
pub struct Teacher<'a> {
    service: &'a ShelfService,
    by: Caller,
    /// What [`Teacher::commit`] will do.
    pub plan: Plan,
    _turn: OwnedMutexGuard<()>,
}

impl<'a> Teacher<'a> {
    /// Waits for its turn, and finishes the plan that an earlier call has left.
    pub async fn begin(service: &'a ShelfService, by: &Caller) -> Result<Teacher<'a>, NodeError> {
        let (environment, _turn) = (&by.environment, service.teaching.lock(&by.environment).await);
        if let Some(plan) = notes::read::<Option<Plan>>(&service.documents, environment, PLAN).await? {
            let author = Caller {
                actor: plan.actor.clone(),
                ..service.documents.origin(environment).by
            };
            match plan.finish(service, &author).await {
                Err(why) if is_final(&why) => {
                    tracing::warn!(environment, %why, "an unfinished lesson is given up")
                }
                finished => finished?,
            }
        }
        let plan = Plan {
            actor: by.actor.clone(),
            ..Plan::default()
        };
        Ok(Teacher {
            service,
            by: by.clone(),
            plan,
            _turn,
        })
    }

    /// Like [`Teacher::begin`], with the visit's list in the plan.
    pub async fn in_visit(
        service: &'a ShelfService,
        by: &Caller,
        visit: &str,
    ) -> Result<Teacher<'a>, NodeError> {
        let mut teacher = Teacher::begin(service, by).await?;
        let (after, said) = read_list(&service.documents, &by.environment, ASKED, visit).await?;
        teacher.plan = Plan {
            visit: visit.to_owned(),
            known: said.lessons(),
            said,
            after: Some(after),
            ..teacher.plan
        };
        Ok(teacher)
    }

    /// Takes back all that was learnt from one photo of a visit, or from all. Its report keeps the corrected names.
    ///
    /// It needs no plan: the caller deletes the photo afterwards, so a call that fails here has promised nothing.
    pub async fn unlearn(
        &self,
        visit: &str,
        view: Option<&VisitView>,
        photo: Option<&str>,
    ) -> Result<(), NodeError> {
        let (service, by, environment) = (self.service, &self.by, &self.by.environment);
        let jobs = view
            .iter()
            .flat_map(|view| &view.jobs)
            .filter(|job| label(&job.job.labels, PHOTO_LABEL) == photo);
        let jobs = Vec::from_iter(jobs.map(|job| job.id.0));
        // A photo's job may have expired, and one that was given by its URL is known only by its job.
        let is_meant = |uri: &str, job: u64| {
            photo.is_none_or(|id| {
                jobs.contains(&job) || UploadUri::parse(uri).is_some_and(|uri| uri.photo == id)
            })
        };
        let strip = |correction: &mut Correction| {
            let before = correction.samples.len();
            correction
                .samples
                .retain(|sample| correction.visit != visit || !is_meant(&sample.uri, sample.place.job));
            before > 0 && correction.samples.is_empty()
        };
        if let Some(view) = view.filter(|view| !view.row.record.archived) {
            let strip_all = |said: &mut Said| {
                said.corrections
                    .iter_mut()
                    .for_each(|correction| _ = strip(correction))
            };
            unless_damaged(change_list(&service.documents, by, ASKED, view, strip_all).await)?;
        }
        lessons::remove_where(&service.documents, by, |correction| {
            strip(correction) || (photo.is_none() && correction.visit == visit)
        })
        .await?;
        let mut learnt = service.pictures.all_learnt(environment).await?;
        learnt.retain(|picture| picture.visit == visit && is_meant(&picture.pack.uri, picture.pack.job));
        service
            .pictures
            .remove_learnt(
                by,
                &Vec::from_iter(learnt.iter().map(|picture| picture.id.clone())),
            )
            .await?;
        for name in learnt
            .into_iter()
            .filter_map(|picture| Name::new(environment, picture.crop.digest()?.parse().ok()?).ok())
        {
            service.files.retire(name).await;
        }
        Ok(())
    }

    /// Carries the plan out. If this fails half-way, the leader does the rest.
    pub async fn commit(self) -> Result<(), NodeError> {
        let Teacher {
            service,
            by,
            plan,
            _turn,
        } = self;
        if plan.said.corrections.is_empty()
            && plan.undone.is_empty()
            && plan.confirmed.is_empty()
            && plan.named.is_empty()
        {
            // That is one write.
            return Box::pin(plan.apply(service, &by)).await;
        }
        service.pictures.pauses.note(&by.environment);
        notes::write(&service.documents, &by.environment, PLAN, &plan).await?;
        plan.finish(service, &by).await
    }
}

/// True if another try would fail too. Such a plan must not hold up later ones.
fn is_final(why: &NodeError) -> bool {
    why.rejection().is_some() || matches!(why, NodeError::Unreadable(_))
}

impl Plan {
    async fn finish(self, service: &ShelfService, by: &Caller) -> Result<(), NodeError> {
        let applied = Box::pin(self.apply(service, by)).await;
        if applied.as_ref().err().is_none_or(is_final) {
            notes::write(&service.documents, &by.environment, PLAN, &()).await?;
        }
        applied
    }

    async fn apply(mut self, service: &ShelfService, by: &Caller) -> Result<(), NodeError> {
        let (documents, pictures, environment) = (&service.documents, &service.pictures, &by.environment);
        if let Some(after) = self.after {
            let visit = VisitRef::Id(self.visit.clone());
            let view = documents.read(environment, GetVisit { visit }).await?;
            // A later revision is this plan's own, or that of an earlier build that has led meanwhile.
            self.said = match read_list(documents, environment, ASKED, &self.visit).await? {
                (revision, later) if revision != after => later,
                _ => change_list(documents, by, ASKED, &view, |said| said.clone_from(&self.said)).await?,
            };
            if view.row.record.archived {
                // Its corrections can be undone without its list, so that no longer says what they teach.
                self.said.corrections.clear();
            }
        }
        for (sku, picture) in &self.confirmed {
            pictures.learn(by, &self.visit, sku, picture.as_ref()).await?;
        }
        teach(
            documents,
            pictures,
            by,
            &self.visit,
            &self.said,
            &self.known,
            &self.undone,
        )
        .await?;
        if !self.named.is_empty() {
            pictures.name_packs(by, &self.named).await?;
        }
        marks::add(documents, environment, &self.marks).await
    }
}
