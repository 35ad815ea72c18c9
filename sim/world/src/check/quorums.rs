//! Checks a part of invariant C4: when the voters change, every majority before the change shares a server with every
//! majority after it.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::state::Voters;
use rebound_core::types::{Index, ReplicaId};

/// For each log entry that changed the voters: which servers vote from then on, as any server reported it.
#[derive(Default)]
pub struct Quorums {
    seen: BTreeMap<Index, Voters>,
}

impl Quorums {
    /// Notes which servers vote from the log index `changed` on. Ignores an empty list, which means that the cluster is
    /// not initialised yet.
    pub fn record(&mut self, changed: Index, voters: &Voters) {
        if !voters.incoming.is_empty() {
            self.seen.entry(changed).or_insert_with(|| voters.clone());
        }
    }

    /// Finds the first change of voters after which some majority shares no server with a majority from before, and
    /// describes it. Compares consecutive lists of voters that `note` has recorded. Skips a pair of lists if an
    /// unrecorded change may lie between them. `changes(index)` must return true if that log entry may have changed the
    /// voters.
    pub fn broken(&self, changes: impl Fn(Index) -> bool) -> Option<String> {
        let pairs = self.seen.iter().zip(self.seen.iter().skip(1));
        let mut next_to = pairs.filter(|((from, _), (to, _))| !(*from + 1..**to).any(&changes));
        let broken = next_to.find(|((_, before), (_, after))| !share(before, after));
        broken.map(|((_, before), (at, after))| {
            format!("C4: who counts changed at {at} from {before:?} to {after:?}: two majorities may share no server")
        })
    }
}

/// True if every majority before a change shares a server with every majority after it. While voters change, there are
/// two lists, and a decision needs a majority of both. So it suffices that a list from before and a list from after
/// differ by at most one server.
fn share(before: &Voters, after: &Voters) -> bool {
    let lists = |voters: &Voters| -> Vec<BTreeSet<ReplicaId>> {
        let lists = [&voters.incoming, &voters.outgoing].into_iter();
        let lists = lists.filter(|list| !list.is_empty());
        lists.map(|list| list.iter().copied().collect()).collect()
    };
    let after = lists(after);
    let near = |one: &BTreeSet<ReplicaId>| {
        after
            .iter()
            .any(|other| one.symmetric_difference(other).count() <= 1)
    };
    lists(before).iter().any(near)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voters(incoming: &[u64], outgoing: &[u64]) -> Voters {
        let ids = |ids: &[u64]| ids.iter().copied().map(ReplicaId).collect();
        Voters {
            incoming: ids(incoming),
            outgoing: ids(outgoing),
            ..Voters::default()
        }
    }

    #[test]
    fn a_server_in_anothers_place_needs_a_joint_configuration() {
        let (old, new) = (voters(&[1, 2, 3], &[]), voters(&[1, 2, 4], &[]));
        let joint = voters(&[1, 2, 4], &[1, 2, 3]);
        let more = voters(&[1, 2, 3, 4], &[]);
        assert!(share(&old, &joint) && share(&joint, &new) && share(&old, &more) && share(&more, &old));
        assert!(!share(&old, &new));
        let mut quorums = Quorums::default();
        quorums.record(1, &old);
        quorums.record(5, &joint);
        quorums.record(9, &new);
        assert_eq!(quorums.broken(|_| false), None);
        quorums.seen.remove(&5);
        assert_eq!(
            quorums.broken(|at| at == 5),
            None,
            "nobody was seen at the joint one"
        );
        assert!(quorums.broken(|_| false).is_some());
    }
}
