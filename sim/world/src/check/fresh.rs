//! Checks invariant C5 for stale reads, which a server answers from its own state without asking the other servers.
//! Each answer says how old that state is and which log index it has reached. Both claims must be true.

use std::collections::BTreeMap;

use rebound_core::types::{Index, JobId};
use rebound_sim::model::JobState;

/// What a server knew from the time `at` on: the highest committed log index, and whether it believed that it was the
/// leader.
#[derive(Clone, Copy, Debug)]
struct CommitPoint {
    at: u64,
    committed: Index,
    leads: bool,
}

/// What each server knew to be committed, and when.
#[derive(Default)]
pub struct FreshnessCheck {
    points: BTreeMap<u64, Vec<CommitPoint>>,
    /// What servers answered to stale reads of jobs, by the log index that each answer stated.
    pub answers: BTreeMap<Index, Vec<(JobId, JobState)>>,
}

impl FreshnessCheck {
    /// Notes what a server knows. The simulation calls this after each call of the server's replica.
    pub fn record(&mut self, server: u64, at: u64, committed: Index, leads: bool) {
        let stands = self.points.entry(server).or_default();
        let same = |last: &CommitPoint| (last.committed, last.leads) == (committed, leads);
        if !stands.last().is_some_and(same) {
            stands.push(CommitPoint { at, committed, leads });
        }
    }

    /// The lowest commit index that any server had between `since` and `until` while it believed that it was the
    /// leader. No leader can have announced a lower one in this period. `None` if no server believed that it was the
    /// leader.
    pub fn min_commit(&self, since: u64, until: u64) -> Option<Index> {
        let of_one = |stands: &Vec<CommitPoint>| {
            // What the server knew at `since`, and all that it knew later until `until`.
            let first = stands
                .partition_point(|stand| stand.at <= since)
                .saturating_sub(1);
            let during = stands[first..].iter().take_while(|stand| stand.at <= until);
            during
                .filter(|stand| stand.leads)
                .map(|stand| stand.committed)
                .min()
        };
        self.points.values().filter_map(of_one).min()
    }

    /// Notes an answer about a job, and the log index that the answer stated.
    pub fn record_answer(&mut self, index: Index, job: JobId, state: JobState) {
        self.answers.entry(index).or_default().push((job, state));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_leader_may_have_said_is_the_least_of_the_time() {
        let mut fresh = FreshnessCheck::default();
        for (server, at, committed, leads) in [
            (1, 10, 5, true),
            (2, 12, 3, false),
            (1, 20, 8, true),
            (1, 30, 9, false),
            (2, 40, 12, true),
        ] {
            fresh.record(server, at, committed, leads);
        }
        assert_eq!(fresh.min_commit(0, 5), None, "nobody led");
        assert_eq!(fresh.min_commit(15, 18), Some(5));
        assert_eq!(
            fresh.min_commit(15, 25),
            Some(5),
            "it may have been said before it was more"
        );
        assert_eq!(fresh.min_commit(21, 35), Some(8));
        assert_eq!(fresh.min_commit(31, 35), None);
        assert_eq!(fresh.min_commit(31, 50), Some(12));
    }
}
