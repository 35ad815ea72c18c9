//! Visits to stores. Clients label their jobs with a few names and stores, so that visits get namesakes and late jobs.
//! The operator opens visits under the same names, closes some, and forgets the others. Checks that a visit has only
//! jobs of its store (V4), and that no report is ordered of a visit that is unfinished or has lost results (V5).

use rebound_core::state::State;
use rebound_core::state::visits::{Closing, OpenVisit, STORE_LABEL, VisitCommand, label};
use rebound_core::types::{EnvId, SECOND};
use rebound_core::version::VISITS;
use rebound_core::write::Write;

use super::World;
use crate::clients::visit_of;

/// Each time the operator acts: the chance that it opens a visit, in ppm.
const OPEN_PPM: u64 = 150_000;
/// Each time the operator acts: the chance that it closes an open visit, in ppm.
const CLOSE_PPM: u64 = 150_000;
/// Longest time after which a visit without new jobs closes as partial, in seconds.
const IDLE_MAX: u64 = 20;

impl World {
    /// The operator opens or closes a visit now and then.
    pub(super) fn keeps_visits(&mut self) {
        let Some((version, now)) = self.newest_state().map(|state| (state.version(), state.now())) else {
            return;
        };
        if version < VISITS {
            self.checks.visits_since = None;
            return;
        }
        let since = *self.checks.visits_since.get_or_insert(now);
        let state = self.newest_state().expect("there was one just now");
        let Some(env) = state.environments.find("default") else {
            return;
        };
        let (mut open, mut seen, mut violations) = (Vec::new(), Vec::new(), Vec::new());
        for (id, visit) in state.visits_after(env, "") {
            match visit.closing {
                Closing::Open { .. } => open.push(id.to_owned()),
                Closing::Closed => seen.push("visits seen closed"),
                Closing::TimedOut => seen.push("visits seen timed out"),
                Closing::WithJobs | Closing::JobTimedOut => {}
            }
            seen.extend((id != visit.name).then_some("visits seen with a namesake"));
            // Jobs from before the upgrade stay in the one visit that their name stood for, as in its report.
            let mut stores = state
                .visit_jobs(env, id)
                .filter(|job| job.opened > since)
                .filter_map(|job| label(&job.labels, STORE_LABEL));
            if let Some(other) = stores.find(|store| *store != visit.store) {
                violations.push(format!("V4: visit {id} to {} has a job of {other}", visit.store));
            }
        }
        seen.into_iter().for_each(|what| self.count(what));
        for violation in violations {
            self.checks.violated(violation);
        }
        if !self.calm && self.client_rng.chance(OPEN_PPM) {
            let (name, store) = visit_of(self.client_rng.within(0, 99));
            let open = OpenVisit {
                name,
                store,
                idle: self.client_rng.within(1, IDLE_MAX) * SECOND,
                ..OpenVisit::default()
            };
            self.operator_request(VisitCommand::Open(open).into_request());
        }
        if self.client_rng.chance(CLOSE_PPM)
            && let Some(id) = self.client_rng.pick(&open).cloned()
        {
            self.operator_request(VisitCommand::Close { id }.into_request());
        }
    }

    /// Describes a visit that is still open; `None` if there is none.
    pub(super) fn unclosed(&self) -> Option<String> {
        let state = self.newest_state()?;
        let mut visits = state.visits_after(state.environments.find("default")?, "");
        let (id, _) = visits.find(|(_, visit)| visit.deadline().is_some())?;
        Some(format!("V2: visit {id} is still open"))
    }
}

/// Checks invariant V5 for a visit whose next report was ordered. Returns the violation.
pub(super) fn bad_order(state: &State, env: EnvId, id: &str) -> Option<String> {
    let visit = state.visit(env, id)?;
    if visit.deadline().is_some() || state.visit_jobs(env, id).any(|job| job.phase.is_live()) {
        return Some(format!("V5: a report of the unfinished visit {id} was ordered"));
    }
    let is_history = visit.archived && state.visit_report(env, id).is_some();
    is_history.then(|| format!("V5: visit {id} has lost results, and another report was ordered"))
}
