//! Checks invariant J4: a worker that sends messages in time keeps its session, even when the leader changes.

use std::collections::BTreeMap;

use rebound_core::types::{SECOND, WorkerId};

/// After a worker has ended a long silence, it may still lose its session for this many µs, because the entry that ends
/// the session may be committed late.
const OLD: u64 = 300 * SECOND;

/// A leader that hears no majority of the servers steps down within this time, in µs.
const TWO_LEADERS: u64 = 3 * SECOND;

/// Checks that only silent workers lose their session. Stores two times for each worker: when a leader last heard it,
/// and when it last spoke again after a gap of about a lease or longer.
pub struct Leases {
    silence: u64,
    spoke: BTreeMap<WorkerId, (u64, Option<u64>)>,
    /// When the cluster's only server was paused: from and until, in µs.
    still: Vec<(u64, u64)>,
}

impl Leases {
    /// Creates the checker, and computes how long a worker must be silent before it may lose its session, in µs of
    /// simulated time. That is a little less than `lease`, because the leader's clock may run 5 % fast. With a grace
    /// below 3 s it is less still: a worker may keep sending to a deposed leader for 3 s, while lease and grace already
    /// run at the new leader.
    pub fn new(lease: u64, grace: u64) -> Leases {
        let silence = lease.min((lease + grace).saturating_sub(TWO_LEADERS));
        Leases {
            silence: silence * 94 / 100,
            spoke: BTreeMap::new(),
            still: Vec::new(),
        }
    }

    /// Notes that the cluster's only server is paused. This time does not count as a worker's silence, because no
    /// worker can reach the server.
    pub fn on_pause(&mut self, from: u64, until: u64) {
        self.still.push((from, until));
    }

    /// Notes that the cluster's only server has crashed or stopped. If it was paused, the pause ends at `at`.
    pub fn on_stop(&mut self, at: u64) {
        self.still
            .iter_mut()
            .for_each(|(_, until)| *until = at.min(*until));
    }

    /// How long a worker was silent, in µs, not counting pauses of the only server.
    fn silent_for(&self, from: u64, to: u64) -> u64 {
        let (mut silent, mut counted) = (to - from, from);
        for (begin, end) in &self.still {
            let (begin, end) = (counted.max(*begin), to.min(*end));
            silent -= end.saturating_sub(begin);
            counted = counted.max(end);
        }
        silent
    }

    /// Notes that a worker's session begins. The worker's silence counts from now, not from its first message, because
    /// its agent may have crashed already and never send one.
    pub fn joined(&mut self, worker: WorkerId, at: u64) {
        self.spoke.entry(worker).or_insert((at, None));
    }

    /// Notes that a worker's message arrived.
    pub fn heard(&mut self, worker: WorkerId, at: u64) {
        let (spoke, silent) = self.spoke.get(&worker).copied().unwrap_or((at, None));
        let was_silent = self.silent_for(spoke, at) >= self.silence;
        let silent = if was_silent { Some(at) } else { silent };
        self.spoke.insert(worker, (at, silent));
    }

    /// Checks a worker whose lease the cluster declared expired. Returns `None` if the worker was silent long enough
    /// for that. Otherwise returns how long ago its last message arrived, in µs.
    pub fn was_never_silent(&self, worker: WorkerId, at: u64) -> Option<u64> {
        let (spoke, silent) = self.spoke.get(&worker)?;
        let lately = silent.is_some_and(|silent| at - silent <= OLD);
        (self.silent_for(*spoke, at) < self.silence && !lately).then_some(at - spoke)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lease_of_silence_ends_a_session() {
        let worker = WorkerId(1);
        let mut leases = Leases::new(10 * SECOND, 60 * SECOND);
        (0..30).for_each(|second| leases.heard(worker, second * SECOND));
        assert_eq!(leases.was_never_silent(worker, 31 * SECOND), Some(2 * SECOND));
        assert_eq!(
            leases.was_never_silent(worker, 40 * SECOND),
            None,
            "it fell silent"
        );
        leases.heard(worker, 45 * SECOND);
        assert_eq!(
            leases.was_never_silent(worker, 46 * SECOND),
            None,
            "it was, and came back"
        );
    }

    #[test]
    fn a_session_that_nobody_took_is_silent_from_its_beginning() {
        let worker = WorkerId(1);
        let mut leases = Leases::new(10 * SECOND, 60 * SECOND);
        leases.joined(worker, 0);
        leases.heard(worker, 11 * SECOND);
        leases.joined(worker, 11 * SECOND);
        assert_eq!(leases.was_never_silent(worker, 12 * SECOND), None);
        leases.joined(WorkerId(2), 11 * SECOND);
        assert_eq!(leases.was_never_silent(WorkerId(2), 12 * SECOND), Some(SECOND));
    }

    #[test]
    fn a_server_that_stands_still_makes_nobody_silent() {
        let worker = WorkerId(1);
        let mut leases = Leases::new(10 * SECOND, 60 * SECOND);
        leases.heard(worker, 0);
        leases.on_pause(SECOND, 50 * SECOND);
        leases.on_pause(20 * SECOND, 60 * SECOND);
        assert_eq!(leases.was_never_silent(worker, 62 * SECOND), Some(62 * SECOND));
        leases.on_stop(30 * SECOND);
        assert_eq!(leases.was_never_silent(worker, 62 * SECOND), None, "it ran again");
    }
}
