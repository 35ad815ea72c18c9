//! Election timeouts derived from a seed: two runs with the same seed elect the same leaders.

use super::{Election, Replica};
use crate::limits::{ELECTION_TICKS_MAX, ELECTION_TICKS_MIN};
use crate::types::ReplicaId;

impl Replica {
    /// Sets raft's election timeout from the seed, if one is configured.
    pub(super) fn seed_election(&mut self) {
        let Election::Seeded(seed) = self.config.election else {
            return;
        };
        let own = self.config.id;
        let (place, members) = if self.state.members.is_empty() {
            position(self.config.founders.iter().map(|founder| founder.id), own)
        } else {
            position(self.state.members.iter().map(|(id, _)| id), own)
        };
        let window = (ELECTION_TICKS_MAX - ELECTION_TICKS_MIN) as u64;
        let drawn = xxhash_rust::xxh3::xxh3_64(&(seed ^ self.raft.raft.term << 8).to_be_bytes());
        // Split the range of election timeouts into one part for each member, so that no two members time out together.
        // The parts are reassigned in each term.
        let part = (place + drawn) % members;
        let ticks = ELECTION_TICKS_MIN as u64 + (part * window / members + drawn % (window / members).max(1));
        self.raft.raft.set_randomized_election_timeout(ticks as usize);
    }
}

/// Returns the position of `own` among these ids (0 if it is not among them), and the number of ids (at least 1).
fn position(ids: impl Iterator<Item = ReplicaId>, own: ReplicaId) -> (u64, u64) {
    let counted = |(place, count), id| (if id == own { count } else { place }, count + 1);
    let (place, count) = ids.fold((0, 0), counted);
    (place, count.max(1))
}
