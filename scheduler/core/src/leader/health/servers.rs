//! What each server finds when it tests its ways out. Only the leader's ways matter, so a leader that fails where a
//! follower succeeds hands over. If all fail alike, the lead stays. Start with [`Servers::successors`].

use super::*;
use crate::types::ReplicaId;

/// A follower must end two tests after the leader's failure. The first may have begun before that failure.
const FRESH_AFTER: u64 = 2;
/// A leader tries to hand over at most once in 30 s, and not in the first 30 s after its election.
const HAND_OVER_EVERY: u64 = 30 * SECOND;

/// A way out of a server, which photos need.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outlet {
    /// Reading from the file store.
    StoreReads,
    /// Writing to the file store.
    StoreWrites,
    /// Room on the server's own disk for uploads.
    Disk,
    /// Launching machines in this region.
    Cloud(String),
    /// The queue with this name.
    Queue(String),
}

/// What a server has found when it last tested its ways out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SelfTest {
    /// How many tests have ended since the server started.
    pub rounds: u64,
    /// The ways that have failed twice in a row, each with its last error.
    pub broken: BTreeMap<Outlet, String>,
}

/// The tests of all servers.
#[derive(Default)]
pub(crate) struct Servers {
    own: ReplicaId,
    tests: BTreeMap<ReplicaId, SelfTest>,
    /// How many tests of each server have ended since another of the leader's ways has broken.
    fresh: BTreeMap<ReplicaId, u64>,
    /// When this leader was elected or last tried to hand over.
    tried: Time,
}

impl Servers {
    /// For the server `own`, which leads from `now` on.
    pub fn new(own: ReplicaId, tests: BTreeMap<ReplicaId, SelfTest>, now: Time) -> Servers {
        Servers {
            own,
            tests,
            fresh: BTreeMap::new(),
            tried: now,
        }
    }

    pub fn record(&mut self, server: ReplicaId, test: SelfTest) {
        let before = self.tests.get(&server);
        let is_new = |outlet| before.is_none_or(|before| !before.broken.contains_key(outlet));
        if server == self.own && test.broken.keys().any(is_new) {
            self.fresh.clear();
        } else if before.is_some_and(|before| before.broken.len() > test.broken.len()) {
            // The outage may have ended for all. The leader tests once more before this server's next test.
            self.fresh.insert(server, 1);
        } else if before.is_none_or(|before| before.rounds != test.rounds) {
            *self.fresh.entry(server).or_default() += 1;
        }
        self.tests.insert(server, test);
    }

    /// Forgets the other servers, which are silent or gone.
    pub fn retain(&mut self, servers: &[ReplicaId]) {
        self.tests.retain(|server, _| servers.contains(server));
    }

    /// True if this way out of the leader is broken.
    pub fn lacks(&self, outlet: &Outlet) -> bool {
        self.tests
            .get(&self.own)
            .is_some_and(|test| test.broken.contains_key(outlet))
    }

    /// True if another server cannot launch machines in a region in which the leader can.
    pub fn another_lacks_cloud(&self) -> bool {
        let mut broken = self.tests.values().flat_map(|test| test.broken.keys());
        broken.any(|outlet| matches!(outlet, Outlet::Cloud(_)) && !self.lacks(outlet))
    }

    /// Each broken way with its servers and an error, the leader's if it has one.
    pub fn broken(&self) -> BTreeMap<&Outlet, (Vec<ReplicaId>, &str)> {
        let mut all: BTreeMap<_, (Vec<_>, &str)> = BTreeMap::new();
        for (server, test) in &self.tests {
            for (outlet, error) in &test.broken {
                let (servers, words) = all.entry(outlet).or_default();
                if servers.is_empty() || *server == self.own {
                    *words = error;
                }
                servers.push(*server);
            }
        }
        all
    }

    /// The followers to which the leader should hand over now, the best first. Each has a way that the leader lacks,
    /// and lacks none that it has.
    pub fn successors(&mut self, now: Time) -> Vec<ReplicaId> {
        let is_due = now.0.saturating_sub(self.tried.0) >= HAND_OVER_EVERY;
        let Some(own) = self.tests.get(&self.own).filter(|_| is_due) else {
            return Vec::new();
        };
        let is_better = |server: &ReplicaId| {
            let broken = &self.tests[server].broken;
            self.fresh.get(server) >= Some(&FRESH_AFTER)
                && broken.len() < own.broken.len()
                && broken.keys().all(|outlet| own.broken.contains_key(outlet))
        };
        let mut better = Vec::from_iter(self.tests.keys().copied().filter(is_better));
        better.sort_by_key(|server| self.tests[server].broken.len());
        if !better.is_empty() {
            self.tried = now;
        }
        better
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATER: Time = Time(HAND_OVER_EVERY);

    /// Server 1 leads. Each item is one test: a server, and what it finds broken.
    fn after(tests: &[(u64, &[Outlet])]) -> Servers {
        let mut servers = Servers::new(ReplicaId(1), BTreeMap::new(), Time(0));
        for (rounds, (server, broken)) in (1..).zip(tests) {
            let broken = broken
                .iter()
                .map(|outlet| (outlet.clone(), String::new()))
                .collect();
            servers.record(ReplicaId(*server), SelfTest { rounds, broken });
        }
        servers
    }

    #[test]
    fn a_leader_hands_over_to_who_has_succeeded_after_its_failure() {
        let store = &[Outlet::StoreWrites][..];
        let mut servers = after(&[(2, &[]), (2, &[]), (1, store), (2, &[])]);
        assert_eq!(
            servers.successors(LATER),
            [],
            "that test may have begun before an outage"
        );
        let mut servers = after(&[(1, store), (2, store), (3, &[]), (1, store), (2, store), (3, &[])]);
        assert_eq!(servers.successors(Time(LATER.0 - 1)), []);
        assert_eq!(servers.successors(LATER), [ReplicaId(3)]);
        assert_eq!(servers.successors(LATER), [], "it has just tried");
    }

    #[test]
    fn the_lead_stays_when_a_follower_is_the_first_to_see_a_repair() {
        let disk = &[Outlet::Disk][..];
        let mut servers = after(&[(1, disk), (2, disk), (2, disk), (2, &[])]);
        assert_eq!(servers.successors(LATER), []);
    }

    #[test]
    fn the_lead_stays_unless_a_follower_is_better_in_all() {
        let (own, other) = (
            &[Outlet::StoreReads, Outlet::StoreWrites][..],
            &[Outlet::Disk][..],
        );
        let mut servers = after(&[(1, own), (2, own), (2, own), (3, other), (3, other)]);
        assert_eq!(servers.successors(LATER), []);
        assert_eq!(
            servers.broken()[&Outlet::StoreReads].0,
            [ReplicaId(1), ReplicaId(2)]
        );
    }
}
