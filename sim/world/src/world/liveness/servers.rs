//! The servers' ways out in the liveness mode: their tests, and the door through which photos come.

use rebound_core::leader::{Outlet, SelfTest};
use rebound_core::replica::Input;

use super::*;
use crate::liveness::case::REGIONS;

/// The pause between two tests, in µs: while all is well, and while a way is broken.
const TEST_EVERY: [u64; 2] = [MINUTE, 10 * SECOND];

impl Liveness {
    /// What a server's test finds broken.
    fn broken_outlets(&self, now: u64, server: u64) -> BTreeMap<Outlet, String> {
        let way = self
            .broken_at(now)
            .find_map(|breakage| match (breakage.scope, breakage.symptom) {
                (Scope::Leader(way), _) if self.sick_server == Some(server) => Some(way),
                (Scope::Servers(way), _) => Some(way),
                (Scope::Store, Symptom::Refuses | Symptom::Hangs) => Some(Way::Store),
                (Scope::All, Symptom::Refuses | Symptom::Hangs) => Some(Way::Cloud),
                _ => None,
            });
        let regions = REGIONS[..self.case.regions].iter();
        let outlets = match way {
            None => Vec::new(),
            Some(Way::Cloud) => regions
                .map(|(region, _)| Outlet::Cloud((*region).into()))
                .collect(),
            Some(Way::Store) => vec![Outlet::StoreReads, Outlet::StoreWrites],
            Some(Way::Disk) => vec![Outlet::Disk],
            Some(Way::Queue) => vec![Outlet::Queue("photos".into())],
        };
        outlets
            .into_iter()
            .map(|outlet| (outlet, "AccessDenied".into()))
            .collect()
    }

    /// True if photos get in while this server leads. If the file store is down, they were stored just before.
    pub(super) fn takes_photos(&self, now: u64, leader: u64) -> bool {
        let broken = self.broken_outlets(now, leader);
        self.has(Scope::Store) || broken.keys().all(|outlet| matches!(outlet, Outlet::Cloud(_)))
    }
}

impl World {
    /// Tells each server what all running servers find, if their tests are due.
    pub(super) fn test_servers(&mut self) {
        let (now, leader) = (self.now, self.leader());
        let running = self.servers.iter().filter(|server| server.replica.is_some());
        let running = Vec::from_iter(running.map(|server| (server.id().0, server.epoch)));
        let run = self.liveness();
        run.sick_server = run.sick_server.or(leader.filter(|_| now >= run.case.breaks_at));
        run.leaders
            .extend(leader.filter(|leader| run.leaders.last() != Some(leader)));
        if now < run.next_test {
            return;
        }
        let test = |(server, _): &(u64, u64)| {
            let broken = run.broken_outlets(now, *server);
            (ReplicaId(*server), SelfTest { rounds: now, broken })
        };
        let tests = Vec::from_iter(running.iter().map(test));
        run.next_test = now + TEST_EVERY[usize::from(tests.iter().any(|(_, test)| !test.broken.is_empty()))];
        for (hearer, epoch) in running {
            for (server, test) in tests.clone() {
                self.input(hearer, epoch, Input::Tested { server, test });
            }
        }
    }
}
