//! A server's store reads past visits: late, in any order, and sometimes not at all.

use rebound_core::replica::Input;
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
            let longest = if self.has_trouble() { SECOND } else { MILLISECOND };
            let took = self.sync_rng.within(0, longest);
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
