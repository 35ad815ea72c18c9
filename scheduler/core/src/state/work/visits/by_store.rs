//! Finds the visit to a store that came before another. Start with [`State::visit_before`].

use std::collections::BTreeSet;

use super::{NameKey, Visit, VisitKey, Visits};
use crate::state::State;
use crate::types::EnvId;

/// How many of a store's latest visits are looked at.
const SCANNED_MAX: usize = 64;

/// A visit's key in the index by store: store, date and id, separated by zero bytes. `None` if the store is not known.
pub(super) fn store_key((env, id): &VisitKey, visit: &Visit) -> Option<NameKey> {
    (!visit.store.is_empty()).then(|| (*env, format!("{}\0{}\0{id}", visit.store, visit.date).into()))
}

impl Visits {
    /// The index `by_store`, as it follows from the records.
    pub(super) fn store_index(&self) -> BTreeSet<NameKey> {
        let all = self.table.iter();
        all.filter_map(|(key, visit)| store_key(key, visit)).collect()
    }
}

impl State {
    /// The id of the last visit to the same store that came before this one, and has a stored report. Visits of one date
    /// are in the order of their first jobs.
    pub fn visit_before(&self, env: EnvId, id: &str) -> Option<&str> {
        let order = |id: &str| Some((self.visit(env, id)?.date, self.visits.jobs(env, id).next()));
        let (visit, own) = (self.visit(env, id)?, order(id));
        let first: NameKey = (env, format!("{}\0", visit.store).into());
        let end: NameKey = (env, format!("{}\0{}\x01", visit.store, visit.date).into());
        let latest = self.visits.by_store.range(first..end).rev().take(SCANNED_MAX);
        latest
            .filter_map(|(_, key)| key.rsplit('\0').next())
            .filter(|other| order(other) < own && self.visit_report(env, other).is_some())
            .max_by_key(|other| order(other))
    }
}
