//! Checks on running servers that all have the same state after the same log entry (invariant C2 in
//! `docs/internals/invariants.md`). Each server computes a digest of its state at regular entries, and sends the latest
//! ones to the others on the streams for small raft messages. Each compares what it receives with its own digests.
//!
//! A difference appears in the log, in a metric and in the status. If a majority of the voters agree on a state that a
//! server does not have, that server stops: its answers, and its decisions as a leader, would not follow from what the
//! cluster agreed on.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rebound_core::records::table::Digest;
use rebound_core::types::{Index, ReplicaId};
use rebound_proto::v1;

/// How many digests of its own state a server has in memory. They allow a comparison with servers that are up to this
/// many digests behind.
pub const OWN_KEPT: usize = 64;
/// How many digests from each other server are kept in memory. They may be for log entries that this server has not
/// applied yet.
const PEER_DIGESTS_KEPT: usize = 8;
/// How many digests of its own state a server sends to another server in one message.
const SENT_MAX: usize = 2;
/// Maximum number of other servers whose digests are stored.
const SERVERS_MAX: usize = 2 * rebound_core::limits::MEMBERS_MAX;

/// Digests of this server's state and of those of other servers, to find servers whose state differs.
#[derive(Default)]
pub struct Digests {
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    own: VecDeque<(Index, Digest)>,
    heard: BTreeMap<ReplicaId, VecDeque<(Index, Digest)>>,
    /// For each other server: the log index at which the states were last compared, and whether they were equal.
    compared: BTreeMap<ReplicaId, (Index, bool)>,
}

/// The result of comparing this server's digests with those of others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Compared {
    /// Servers with the same state as this one. A server is reported only once per log entry, however often its digest
    /// for that entry arrives.
    pub same: BTreeSet<ReplicaId>,
    /// Servers with a different state than this one, and the index of the entry where that showed.
    pub different: BTreeMap<ReplicaId, Index>,
    /// Other servers whose state differs from this server's, grouped by state, with the index of the compared entry.
    pub against: Vec<(Index, BTreeSet<ReplicaId>)>,
}

impl Digests {
    /// Adds digests of this server's state, and compares them with those of other servers.
    pub fn record_own(&self, noted: &[(Index, Digest)]) -> Compared {
        let mut inner = self.inner();
        let mut compared = Compared::default();
        for (index, digest) in noted {
            if inner.own.len() >= OWN_KEPT {
                inner.own.pop_front();
            }
            inner.own.push_back((*index, *digest));
            inner.compare(*index, &mut compared);
        }
        compared
    }

    /// Adds digests received from another server, and compares them with this server's.
    pub fn record_peer(&self, from: ReplicaId, said: &[v1::NotedDigest]) -> Compared {
        let mut inner = self.inner();
        let mut compared = Compared::default();
        if inner.heard.len() >= SERVERS_MAX && !inner.heard.contains_key(&from) {
            return compared;
        }
        for one in said {
            let Ok(bytes) = one.digest[..].try_into() else {
                continue;
            };
            let noted = (one.index, Digest(u128::from_be_bytes(bytes)));
            let heard = inner.heard.entry(from).or_default();
            if heard.contains(&noted) {
                continue;
            }
            if heard.len() >= PEER_DIGESTS_KEPT {
                heard.pop_front();
            }
            heard.push_back(noted);
            inner.compare(one.index, &mut compared);
        }
        compared
    }

    /// The latest digests of this server's state, for the other servers.
    pub fn latest(&self) -> Vec<v1::NotedDigest> {
        let inner = self.inner();
        let last = inner.own.iter().rev().take(SENT_MAX);
        last.map(|(index, digest)| v1::NotedDigest {
            index: *index,
            digest: digest.0.to_be_bytes().to_vec().into(),
        })
        .collect()
    }

    /// Servers whose state differed from this one's at the last comparison.
    pub fn differ(&self) -> Vec<ReplicaId> {
        let inner = self.inner();
        let differ = inner.compared.iter().filter(|(_, (_, same))| !same);
        differ.map(|(id, _)| *id).collect()
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        // No code that holds this lock can leave the data half changed, so a poisoned lock is safe to use.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn compare(&mut self, index: Index, compared: &mut Compared) {
        let at = |noted: &VecDeque<(Index, Digest)>| {
            noted
                .iter()
                .find(|(at, _)| *at == index)
                .map(|(_, digest)| *digest)
        };
        let Some(own) = at(&self.own) else { return };
        let mut others: BTreeMap<u128, BTreeSet<ReplicaId>> = BTreeMap::new();
        for (id, heard) in &self.heard {
            let Some(digest) = at(heard) else { continue };
            let same = digest == own;
            if !same {
                others.entry(digest.0).or_default().insert(*id);
            }
            let last = self.compared.entry(*id).or_default();
            if last.0 == index || (last.0 > index && same) {
                continue;
            }
            *last = (index, same);
            if same {
                compared.same.insert(*id);
            } else {
                compared.different.insert(*id, index);
            }
        }
        let against = others.into_values().map(|others| (index, others));
        compared.against.extend(against);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drivers::peers::roster::Roster;

    fn said(index: Index, digest: u128) -> Vec<v1::NotedDigest> {
        vec![v1::NotedDigest {
            index,
            digest: digest.to_be_bytes().to_vec().into(),
        }]
    }

    #[test]
    fn what_is_the_same_is_compared_once_whoever_comes_to_it_first() {
        let digests = Digests::default();
        assert_eq!(
            digests.record_peer(ReplicaId(2), &said(1_000, 7)),
            Compared::default()
        );
        let compared = digests.record_own(&[(1_000, Digest(7))]);
        assert_eq!(compared.same, [ReplicaId(2)].into());
        let compared = digests.record_peer(ReplicaId(3), &said(1_000, 7));
        assert_eq!(compared.same, [ReplicaId(3)].into());
        assert_eq!(
            digests.record_peer(ReplicaId(3), &said(1_000, 7)),
            Compared::default()
        );
        assert_eq!(digests.latest(), said(1_000, 7));
        assert!(digests.differ().is_empty());
    }

    #[test]
    fn a_difference_is_told_once_and_shown_until_it_is_gone() {
        let digests = Digests::default();
        digests.record_own(&[(1_000, Digest(7))]);
        let compared = digests.record_peer(ReplicaId(2), &said(1_000, 8));
        assert_eq!(compared.different, [(ReplicaId(2), 1_000)].into());
        assert_eq!(compared.against, [(1_000, [ReplicaId(2)].into())]);
        assert_eq!(
            digests.record_peer(ReplicaId(2), &said(1_000, 8)),
            Compared::default()
        );
        assert_eq!(digests.differ(), [ReplicaId(2)]);
        // Later the two states agree again, as they would after a snapshot replaced the wrong one.
        digests.record_own(&[(2_000, Digest(9))]);
        digests.record_peer(ReplicaId(2), &said(2_000, 9));
        assert!(digests.differ().is_empty());
    }

    #[test]
    fn one_against_all_knows_it() {
        let digests = Digests::default();
        digests.record_peer(ReplicaId(2), &said(1_000, 8));
        digests.record_peer(ReplicaId(3), &said(1_000, 8));
        let compared = digests.record_own(&[(1_000, Digest(7))]);
        assert_eq!(compared.against, [(1_000, [ReplicaId(2), ReplicaId(3)].into())]);
        // If the two other servers also disagree with each other, they form no majority against this one.
        let digests = Digests::default();
        digests.record_peer(ReplicaId(2), &said(1_000, 8));
        digests.record_peer(ReplicaId(3), &said(1_000, 9));
        let compared = digests.record_own(&[(1_000, Digest(7))]);
        assert_eq!(
            compared.against,
            [(1_000, [ReplicaId(2)].into()), (1_000, [ReplicaId(3)].into())]
        );
    }

    #[test]
    fn what_is_remembered_is_bounded_and_nonsense_is_passed_over() {
        let digests = Digests::default();
        for index in 1..=1_000 {
            digests.record_own(&[(index, Digest(1))]);
            digests.record_peer(ReplicaId(2), &said(1_000_000 + index, 1));
            digests.record_peer(ReplicaId(100 + index), &said(index, 1));
        }
        let nonsense = v1::NotedDigest {
            index: 1_000,
            digest: vec![1; 15].into(),
        };
        assert_eq!(
            digests.record_peer(ReplicaId(2), &[nonsense]),
            Compared::default()
        );
        let inner = digests.inner();
        assert_eq!(inner.own.len(), OWN_KEPT);
        assert_eq!(inner.heard.len(), SERVERS_MAX);
        assert_eq!(inner.heard[&ReplicaId(2)].len(), PEER_DIGESTS_KEPT);
    }

    #[test]
    fn a_server_stops_when_a_majority_of_the_voters_is_against_it_and_not_before() {
        use rebound_core::state::Founder;
        use rebound_core::state::State;
        let founders = [1, 2, 3].map(|id| Founder::named(ReplicaId(id)));
        let state = State::new();
        let roster = Roster::new("c".into(), founders[0].clone(), &founders, &state);
        let against = |others: &[u64]| Compared {
            against: vec![(1_000, others.iter().map(|id| ReplicaId(*id)).collect())],
            ..Compared::default()
        };
        roster.judge(&against(&[2]));
        // Server 4 has no vote.
        roster.judge(&against(&[2, 4]));
        assert_eq!(*roster.dismissal().borrow(), None);
        roster.judge(&against(&[2, 3]));
        assert!(roster.is_diverged());
        let why = roster.dismissal().borrow().clone().unwrap();
        assert!(why.contains("at entry 1000 is not the one that 2 other"), "{why}");
    }
}
