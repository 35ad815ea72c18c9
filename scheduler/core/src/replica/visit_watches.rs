//! Reads that wait for a visit to change. Start with [`VisitWatches::take_changed`].

use std::collections::{BTreeMap, BTreeSet};

use crate::event::{Event, Fact};
use crate::query::WatchVisit;
use crate::reply::{CommandError, Reply};
use crate::state::State;
use crate::state::visits::{ANSWERS, ASKED, CATALOGUE, REPORT};
use crate::types::RequestId;

/// A read that waits.
pub(super) struct VisitWatch {
    pub request_id: RequestId,
    /// The caller's environment.
    pub environment: String,
    pub query: WatchVisit,
}

impl VisitWatch {
    /// A past visit changes only after its recall.
    fn may_be_past(&self, state: &State) -> bool {
        let env = state.environments.find(&self.environment);
        env.is_some_and(|env| state.past.of(env).is_some() && state.visit(env, &self.query.id).is_none())
    }

    pub(super) fn must_wait(&self, state: &State) -> bool {
        let env = state.environments.find(&self.environment);
        env.is_some_and(|env| self.query.must_wait(state, env))
    }
}

/// The waiting reads of all environments, by their visits' ids.
#[derive(Default)]
pub(super) struct VisitWatches(BTreeMap<String, Vec<VisitWatch>>);

impl VisitWatches {
    pub(super) fn push(&mut self, watch: VisitWatch) {
        self.0.entry(watch.query.id.clone()).or_default().push(watch);
    }

    /// Removes the reads for which `is_over` is true.
    pub(super) fn take(&mut self, is_over: impl Fn(&VisitWatch) -> bool) -> Vec<VisitWatch> {
        let mut over = Vec::new();
        self.0.retain(|_, watches| {
            over.extend(watches.extract_if(.., |watch| is_over(watch)));
            !watches.is_empty()
        });
        over
    }

    /// Removes the reads whose visits were changed by the entry with this reply and these events. Looks only at the
    /// visits that the entry names, unless it may have changed any.
    pub(super) fn take_changed(
        &mut self,
        state: &State,
        reply: &Result<Reply, CommandError>,
        events: &[Event],
    ) -> Vec<VisitWatch> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let written = || {
            events.iter().filter_map(|event| match &event.fact {
                Fact::DocumentWritten { name, .. } => Some(name.as_str()),
                _ => None,
            })
        };
        if matches!(reply, Ok(Reply::Expired { .. })) {
            return self.take(|watch| !watch.must_wait(state) && !watch.may_be_past(state));
        }
        if written().any(|name| name == CATALOGUE) {
            return self.take(|watch| !watch.must_wait(state));
        }
        let of_jobs = events
            .iter()
            .filter_map(|event| state.visit_of(event.env, event.job?));
        let mut ids: BTreeSet<String> = of_jobs.map(|(_, id)| id).collect();
        for prefix in [REPORT, ANSWERS, ASKED] {
            ids.extend(
                written()
                    .filter_map(|name| name.strip_prefix(prefix))
                    .map(str::to_owned),
            );
        }
        if let Ok(Reply::Visit { id }) = reply {
            ids.insert(id.clone());
        }
        let watches = ids.iter().filter_map(|id| self.0.remove(id)).flatten();
        let (waiting, over): (Vec<_>, Vec<_>) = watches.partition(|watch| watch.must_wait(state));
        waiting.into_iter().for_each(|watch| self.push(watch));
        over
    }
}
