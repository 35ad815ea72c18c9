//! Checks pushed versions. W1: a version gets no photo before it has read its sample. W2: a job keeps its version, and
//! each of its results names it.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::command::{Command, Entry, Pushed};
use rebound_core::event::Fact;
use rebound_core::state::recognisers::{Status, VersionId};
use rebound_core::state::{Applied, State};
use rebound_core::types::JobId;

/// What the log has shown of versions so far.
#[derive(Default)]
pub(super) struct Recognisers {
    /// The version with which each job was opened.
    jobs: BTreeMap<JobId, Pushed>,
    /// The versions whose sample has succeeded.
    proven: BTreeSet<VersionId>,
}

impl Recognisers {
    /// Checks an entry and the state after it.
    pub fn check(
        &mut self,
        state: &State,
        entry: &Entry,
        applied: &Applied,
        count: &mut impl FnMut(&'static str),
    ) -> Result<(), String> {
        let is_paused = |pushed: &Pushed| {
            let version = state.recognisers.get(&pushed.version);
            version.is_some_and(|version| version.status == Status::Paused)
        };
        for event in &applied.events {
            let Some(job) = event.job else { continue };
            let now = || state.specs.get(state.jobs.get(job)?.1.spec)?.pushed;
            match (&event.fact, self.jobs.get(&job).copied()) {
                (Fact::JobOpened { .. }, _) => {
                    if now().is_some_and(|pushed| pushed.is_trial && is_paused(&pushed)) {
                        count("versions paused");
                    }
                    self.jobs.extend(now().map(|pushed| (job, pushed)));
                }
                (Fact::RunAssigned { .. }, Some(pushed))
                    if !pushed.is_trial && !self.proven.contains(&pushed.version) =>
                {
                    return Err(format!(
                        "W1: job {job} is assigned before its version has read its sample"
                    ));
                }
                (Fact::PieceDropped { .. }, Some(pushed)) if is_paused(&pushed) => {
                    count("plans overtaken by a pause")
                }
                (Fact::Recorded { cause: Some(_), .. }, Some(pushed)) if pushed.is_trial => {
                    count("trials failed")
                }
                (
                    Fact::Recorded {
                        cause: None,
                        first,
                        fence,
                        ..
                    },
                    Some(pushed),
                ) => {
                    let Command::RecordResults { results, .. } = &entry.command else {
                        continue;
                    };
                    let mut runs = results.iter().filter(|run| {
                        (run.job, run.fence) == (job, *fence) && (run.first..run.end()).contains(first)
                    });
                    let named = runs.find(|run| run.cause.is_none()).and_then(|run| run.version);
                    if named.as_ref() != pushed.version.first_chunk() {
                        return Err(format!("W2: a result of job {job} names the version {named:?}"));
                    }
                    if pushed.is_trial {
                        self.proven.insert(pushed.version);
                    } else {
                        count("results of pushed versions");
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
