//! Decides what the current report of a visit is, and when it becomes a revision. Start with [`Reports::current`].
//!
//! A stored report is history. It is computed again only from all the results that it was made of, and with the same
//! catalogue unless somebody asks for the newest. Otherwise it is only amended.

use std::collections::BTreeSet;
use std::sync::PoisonError;

use rebound_core::command::Finish;
use rebound_core::limits::REPORT_LASTS;
use rebound_core::query::VisitView;
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::visits::{REPORT, Summary, VisitCommand, VisitRef, VisitState};
use rebound_shelf::report::{Language, Report};
use serde::{Deserialize, Serialize};

use super::{LEVEL, Made, Reports, missing};
use crate::backend::Origin;

/// A score of 1 in a visit's record.
pub const FULL_SCORE: f64 = 10_000.0;

/// The revisions of the catalogue and of the rep's answers from which a report was made. They are stored in the `note`
/// of the report's document.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct MadeFrom {
    catalogue: u64,
    /// The sum of the revisions of both lists of answers. Only older servers read it.
    answers: u64,
}

impl Reports {
    /// Does what the core has ordered for a visit: the summary of its newest report, its next report, or both.
    pub(super) async fn make(&self, environment: &str, id: &str) -> Result<(), RequestError> {
        let visit = VisitRef::Id(id.to_owned());
        let mut view = self.view(environment, visit.clone()).await?;
        if view.is_recorded && view.row.record.summarised < view.row.report {
            let stored = self.revision(environment, id, view.row.report).await?;
            self.summarise(environment, &view, &stored.parse()?).await?;
            view = self.view(environment, visit).await?;
        }
        if view.is_due {
            self.current(environment, &view, false).await?;
        }
        Ok(())
    }

    /// The report with all photos and answers so far. It is preliminary until the visit is finished. After that, new
    /// photos are stored as the next revision at once, and answers when the core says so.
    ///
    /// `refresh` uses the newest catalogue, and stores answers at once.
    pub async fn current(
        &self,
        environment: &str,
        view: &VisitView,
        refresh: bool,
    ) -> Result<Made, RequestError> {
        let update = self.update(environment, view, refresh);
        if refresh {
            return update.await;
        }
        self.shared
            .get(environment, &view.row.id, view.version, update)
            .await
    }

    /// Does the work of [`Self::current`].
    async fn update(&self, environment: &str, view: &VisitView, refresh: bool) -> Result<Made, RequestError> {
        let (id, is_finished) = (&view.row.id, view.row.state.is_finished());
        let Some(document) = &view.report else {
            let (count, answers) = self.answers(environment, id).await?;
            let report = self.compute(environment, view, view.catalogue(), answers).await?;
            return if is_finished {
                self.store(environment, view, report, count).await
            } else {
                Made::of(&report)
            };
        };
        let stored = self.revision(environment, id, view.row.report).await?;
        let used = serde_json::from_str::<MadeFrom>(&document.note)
            .unwrap_or_default()
            .catalogue;
        // A report that was made without a catalogue says nothing worth keeping.
        let wants_newest = used != view.catalogue() && (refresh || used == 0);
        let (is_outdated, has_answers) = (document.basis < view.changed, document.basis < view.answered);
        if !(refresh || wants_newest || is_outdated || has_answers) {
            return Ok(stored);
        }

        let mut report = stored.parse()?;
        let has_results = has_results(view, &report);
        if refresh && !has_results {
            let why = format!("the results of visit {id} are deleted, so its report stays as it is");
            return Err(CommandError::Invalid {
                field: "refresh",
                why,
            }
            .into());
        }
        let wants_newest = wants_newest && has_results;
        if !(wants_newest || is_outdated || has_answers) {
            return Ok(stored);
        }
        let has_photos = view.jobs.iter().any(|job| job.job.changed > document.basis);
        let was_closed = report.is_partial() && view.row.state == VisitState::Complete;
        let is_used_kept = used == 0 || view.catalogues.contains(&used);
        let (count, answers) = self.answers(environment, id).await?;
        if has_results && (wants_newest || is_used_kept || has_photos || was_closed) {
            let catalogue = if wants_newest || !is_used_kept {
                view.catalogue()
            } else {
                used
            };
            report = self.compute(environment, view, catalogue, answers).await?;
            if !is_finished {
                return Made::of(&report);
            }
        } else {
            report.note_answers(&answers);
            if has_photos {
                report.note_late_photos();
            }
        }
        if is_finished && (is_outdated || wants_newest || refresh || !view.is_recorded) {
            return self.store(environment, view, report, count).await;
        }
        (report.revision, report.newer_answers) = (number(stored.revision), has_answers);
        Made::of(&report)
    }

    /// A stored revision of a visit's report; revision 0 means the newest.
    pub async fn revision(&self, environment: &str, id: &str, revision: u64) -> Result<Made, RequestError> {
        let found = self.open(environment, &format!("{REPORT}{id}"), revision).await?;
        let found = found.ok_or_else(|| missing(format!("report {revision} of visit {id}")))?;
        let json = zstd::decode_all(&found.content[..]).map_err(|why| {
            tracing::error!(environment, visit = id, revision, %why, "a report cannot be read");
            RequestError::Unknown
        })?;
        Ok(Made {
            revision: found.revision,
            json,
        })
    }

    /// Stores a report of the visit as it was in `view`. If another revision was written meanwhile, returns that one.
    async fn store(
        &self,
        environment: &str,
        view: &VisitView,
        mut report: Report,
        answers: u64,
    ) -> Result<Made, RequestError> {
        let (id, after) = (&view.row.id, view.row.report);
        report.revision = number(after + 1);
        let pack = move || {
            let made = Made::of(&report)?;
            let content = zstd::bulk::compress(&made.json, LEVEL).map_err(|_| RequestError::Unknown)?;
            Ok::<_, RequestError>((report, made, content))
        };
        let (mut report, made, content) = self.on_thread(pack).await??;
        let catalogue = report.catalogue;
        let finish = Finish {
            basis: view.covers,
            note: serde_json::to_string(&MadeFrom { catalogue, answers }).unwrap_or_default(),
            lasts: REPORT_LASTS,
            send: self.receivers.has_bucket() || self.hook(environment).await?.is_some(),
        };
        let name = format!("{REPORT}{id}");
        let written = self.put(environment, &self.actor, &name, after, content, finish);
        let written = written.await;
        self.note_stored(environment);
        let made = match written {
            Ok(_) => made,
            Err(RequestError::Rejected(CommandError::Changed { .. })) => {
                let newest = self.revision(environment, id, 0).await?;
                report = newest.parse()?;
                newest
            }
            Err(refused) => return Err(refused),
        };
        if view.is_recorded {
            self.summarise(environment, view, &report).await?;
        }
        Ok(made)
    }

    /// Has the facts of an environment's new reports written soon.
    pub(crate) fn note_stored(&self, environment: &str) {
        let mut stored = self.stored.lock().unwrap_or_else(PoisonError::into_inner);
        stored.insert(environment.to_owned());
    }

    /// The environments that were noted since the last call.
    pub(crate) fn take_stored(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.stored.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Tells the core what a stored report says about its visit.
    async fn summarise(
        &self,
        environment: &str,
        view: &VisitView,
        report: &Report,
    ) -> Result<(), RequestError> {
        // Another writer's revision may have jobs that are newer than the view.
        let is_covered = report.shelves.iter().all(|photo| photo.job <= view.covers);
        let summary = Summary {
            revision: report.revision.into(),
            store: report.store.store.clone(),
            date: report.day,
            score: report
                .figures
                .perfect_store
                .map(|score| (score * FULL_SCORE).round() as u16),
            archived: is_covered && !has_results(view, report),
        };
        // The call that stored the report may have been cancelled before it noted that.
        self.note_stored(environment);
        let id = view.row.id.clone();
        let origin = Origin::internal(environment, &self.actor);
        self.node
            .write(origin, VisitCommand::Summarise { id, summary })
            .await?;
        Ok(())
    }
}

impl Made {
    fn of(report: &Report) -> Result<Made, RequestError> {
        Ok(Made {
            revision: report.revision.into(),
            json: serde_json::to_vec(report).map_err(|_| RequestError::Unknown)?,
        })
    }

    /// The same report with its sentences in `language`.
    pub async fn translated(self, language: Language) -> Result<Made, RequestError> {
        let translate = move || {
            let mut report = self.parse()?;
            if report.language == language {
                return Ok(self);
            }
            report.translate(language);
            Made::of(&report)
        };
        let made = tokio::task::spawn_blocking(translate).await;
        made.map_err(|_| RequestError::Unknown)?
    }

    pub(crate) fn parse(&self) -> Result<Report, RequestError> {
        serde_json::from_slice(&self.json).map_err(|why| {
            tracing::error!(revision = self.revision, %why, "a report cannot be read");
            RequestError::Unknown
        })
    }
}

/// True if all results that a report was made of still exist. The record alone does not know of jobs that were deleted
/// before it was made.
fn has_results(view: &VisitView, report: &Report) -> bool {
    let exists = |id| view.jobs.binary_search_by_key(&id, |job| job.id.0).is_ok();
    !view.row.record.archived && report.shelves.iter().all(|photo| exists(photo.job))
}

fn number(revision: u64) -> u32 {
    u32::try_from(revision).unwrap_or(u32::MAX)
}
