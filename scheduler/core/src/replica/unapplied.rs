//! Entries in raft's log that are not applied yet: who waits for each, and how long it takes to apply them.
//!
//! Every entry in the log gets written, even if its client has given up. If writing took longer than clients wait, the
//! cluster would write only entries that clients have abandoned and sent again: a metastable failure (Bronson et al.,
//! HotOS 2021). So while any entries are pending, a client's new entry is proposed only if it is expected to be applied
//! before the client's time limit. The estimate depends on throughput, so a store with slow but large writes counts as
//! fast.

use std::collections::BTreeMap;

use super::Origin;
use crate::limits::PENDING_MEASURED;
use crate::types::{Index, Term};

struct Entry {
    term: Term,
    origin: Origin,
    since: u64,
    ahead: u64,
}

/// Proposed log entries that are not applied yet, and how fast entries are applied.
#[derive(Default)]
pub(super) struct Unapplied {
    entries: BTreeMap<Index, Entry>,
    /// Time between the application of one entry and that of the next, in µs, as last measured; 0 if never measured.
    each: u64,
    /// Entries applied since `measured_from`, when the current measurement began.
    applied: u64,
    measured_from: u64,
}

impl Unapplied {
    /// Adds an entry that was proposed at `now`, in µs since the replica started.
    pub fn insert(&mut self, index: Index, term: Term, origin: Origin, now: u64) {
        if self.entries.is_empty() {
            (self.applied, self.measured_from) = (0, now);
        }
        let entry = Entry {
            term,
            origin,
            since: now,
            ahead: self.entries.len() as u64,
        };
        // If there is an entry at this index already, it is from an earlier term and was cut off from raft's log. So
        // replace it.
        self.entries.insert(index, entry);
    }

    /// Removes an applied entry. Returns the term in which the entry was proposed and where it came from.
    pub fn remove(&mut self, index: Index, now: u64) -> Option<(Term, Origin)> {
        let entry = self.entries.remove(&index)?;
        self.applied += 1;
        // If this entry was applied faster than the estimate, lower the estimate at once. Only the longer measurement
        // in `tick` raises it.
        let took = now.saturating_sub(entry.since) / (entry.ahead + 1);
        self.each = self.each.min(took);
        Some((entry.term, entry.origin))
    }

    /// Removes all entries and returns the origin of each. Also resets the measured speed.
    pub fn end(&mut self) -> impl Iterator<Item = Origin> + use<> {
        std::mem::take(self)
            .entries
            .into_values()
            .map(|entry| entry.origin)
    }

    /// True if one more entry is expected to be applied in time. `within` is the time limit, in µs. Always true if
    /// nothing is pending, since the current speed is then unknown.
    pub fn in_time(&self, within: u64) -> bool {
        let ahead = self.entries.len() as u64;
        ahead == 0 || (ahead + 1).saturating_mul(self.each) <= within
    }

    /// Measures how fast entries are applied. Called once each raft tick; `now` is in µs since the replica started.
    pub fn tick(&mut self, now: u64) {
        if self.entries.is_empty() {
            // Exclude idle time: it would make entries look slow and reject the next burst.
            (self.applied, self.measured_from) = (0, now);
            return;
        }
        let passed = now.saturating_sub(self.measured_from);
        if self.applied > 0 && passed >= PENDING_MEASURED {
            self.each = passed / self.applied;
            (self.applied, self.measured_from) = (0, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{RequestId, SECOND};

    /// Proposes `n` entries at time 0, then applies one every `each` µs for one measuring interval
    /// (`PENDING_MEASURED`). The remaining entries are still pending.
    fn old(n: u64, each: u64) -> Unapplied {
        let mut pending = Unapplied::default();
        (1..=n).for_each(|index| pending.insert(index, 1, Origin::Request(RequestId(index)), 0));
        for index in 1..=PENDING_MEASURED / each {
            let removed = pending.remove(index, index * each);
            assert_eq!(removed, Some((1, Origin::Request(RequestId(index)))));
        }
        pending.tick(PENDING_MEASURED);
        pending
    }

    #[test]
    fn before_anything_is_measured_all_are_taken() {
        let mut pending = Unapplied::default();
        (1..1_000).for_each(|index| pending.insert(index, 1, Origin::Results, 0));
        assert!(pending.in_time(0));
    }

    #[test]
    fn an_idle_log_is_not_a_slow_one() {
        let mut pending = Unapplied::default();
        pending.insert(1, 1, Origin::Results, 0);
        pending.remove(1, 10);
        pending.tick(PENDING_MEASURED);
        (2..1_000).for_each(|index| pending.insert(index, 1, Origin::Results, PENDING_MEASURED));
        assert!(pending.in_time(SECOND), "a burst after a quiet time");
    }

    #[test]
    fn what_it_gets_to_in_time_is_taken() {
        let pending = old(130, PENDING_MEASURED / 10);
        // 120 entries are still pending, so the new entry is the 121st.
        let needed = 121 * (PENDING_MEASURED / 10);
        assert!(pending.in_time(needed));
        assert!(!pending.in_time(needed - 1));
    }

    #[test]
    fn a_slow_store_that_takes_much_at_once_is_fast() {
        let mut pending = Unapplied::default();
        (1..=5_000).for_each(|index| pending.insert(index, 1, Origin::Results, 0));
        pending.tick(SECOND);
        for index in 1..=5_000 {
            pending.remove(index, SECOND);
            pending.insert(5_000 + index, 1, Origin::Results, SECOND);
        }
        pending.tick(SECOND);
        assert!(pending.in_time(2 * SECOND));
        assert!(!pending.in_time(SECOND / 2));
        assert_eq!(pending.end().count(), 5_000);
        assert!(pending.in_time(0));
    }

    #[test]
    fn what_was_slow_and_is_fast_again_is_found_out_by_one() {
        let mut pending = old(2, PENDING_MEASURED);
        assert!(!pending.in_time(PENDING_MEASURED));
        pending.remove(2, 2 * PENDING_MEASURED);
        // With nothing pending one entry is accepted, however slow the last ones were.
        assert!(pending.in_time(0));
        let later = 1_000 * SECOND;
        pending.insert(3, 1, Origin::Duty, later);
        assert!(!pending.in_time(2_000));
        pending.remove(3, later + 1_000);
        pending.insert(4, 1, Origin::Duty, later + 2_000);
        assert!(pending.in_time(2_000));
    }
}
