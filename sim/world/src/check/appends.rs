//! Checks a part of invariant J7: a follower that gets the leader's entries accepts new ones in the end.
//!
//! A leader answers each rejection with a new append at once. If the logs never match, that goes on as fast as the
//! network allows, and the run is very slow to reach its time limit.

use std::collections::BTreeMap;

use rebound_core::types::{Index, ReplicaId};

/// The check fails if a server receives more than 20 000 appends and acknowledges no new entry. A healthy follower needs
/// far fewer appends to catch up.
const IN_VAIN_MAX: u32 = 20_000;

/// For each server: the entry that it last acknowledged, and how many appends it has received since it first did.
#[derive(Default)]
pub struct Appends(BTreeMap<ReplicaId, (Index, u32)>);

impl Appends {
    /// Counts an append that a server has received. Returns the violation, if that was one too many.
    pub fn received(&mut self, server: ReplicaId) -> Option<String> {
        let (index, count) = self.0.entry(server).or_default();
        *count += 1;
        (*count > IN_VAIN_MAX)
            .then(|| format!("J7: server {server} stays at entry {index} after {count} appends"))
    }

    /// Notes that a server has acknowledged the entries up to `index`.
    pub fn acknowledged(&mut self, server: ReplicaId, index: Index) {
        let last = self.0.entry(server).or_default();
        if last.0 != index {
            *last = (index, 0);
        }
    }
}
