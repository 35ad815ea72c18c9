//! A server's store reads past visits and cut entries: late, in any order, and sometimes not at all.

use rebound_core::replica::{Input, MissedEntries};
use rebound_core::state::past::Lookup;
use rebound_core::types::{LookupId, MILLISECOND, SECOND};

use super::{SimEvent, World};
use crate::disk::Location;
use crate::faults::FaultKind;

/// The chance that a lookup is slow, and that it is refused, in ppm.
const TROUBLE_PPM: u64 = 50_000;

impl World {
    pub(super) fn order_lookups(&mut self, server: u64, epoch: u64, lookups: Vec<(LookupId, Lookup)>) {
        for (id, lookup) in lookups {
            let took = self.read_time();
            self.schedule_after(
                took,
                SimEvent::LookUp {
                    server,
                    epoch,
                    id,
                    lookup,
                },
            );
        }
    }

    pub(super) fn order_missed(&mut self, server: u64, epoch: u64, all: Vec<MissedEntries>) {
        for missed in all {
            let took = self.read_time();
            self.schedule_after(
                took,
                SimEvent::ReadMissed {
                    server,
                    epoch,
                    missed,
                },
            );
        }
    }

    pub(super) fn read_missed(&mut self, server: u64, epoch: u64, missed: MissedEntries) {
        if self.has_trouble() {
            return;
        }
        let count = 1 + self.sync_rng.within(1, 100).min(missed.last - missed.after);
        let found = Vec::from_iter(
            self.host(server)
                .disk
                .image()
                .archived(missed.after)
                .take(count as usize),
        );
        if found.len() > 1 {
            self.count("cut entries sent");
        }
        self.input(server, epoch, Input::Missed(missed, found));
    }

    fn read_time(&mut self) -> u64 {
        let longest = if self.has_trouble() { SECOND } else { MILLISECOND };
        self.sync_rng.within(0, longest)
    }

    fn has_trouble(&mut self) -> bool {
        !self.calm && self.sync_rng.chance(TROUBLE_PPM)
    }

    pub(super) fn look_up(&mut self, server: u64, epoch: u64, id: LookupId, lookup: &Lookup) {
        let (is_refused, host) = (self.has_trouble(), self.host(server));
        if host.epoch != epoch || host.replica.is_none() {
            return;
        }
        let image = host.disk.image();
        if image.is_damaged() && image.verify(|place| matches!(place, Location::State(_))).is_err() {
            self.crash(server, FaultKind::Rot, SECOND);
            return self.shelve(server);
        }
        let found = (!is_refused).then(|| image.look_up(lookup));
        self.input(server, epoch, Input::LookedUp(id, found));
    }
}
