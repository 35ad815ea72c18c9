//! Snapshots on their way from one server to another: they arrive whole, are lost, or are cut midway.

use bytes::Bytes;
use rebound_core::records::table::{Digest, record_hash};
use rebound_core::replica::snapshot::read_meta;
use rebound_core::replica::{Input, SendSnapshot};
use rebound_core::types::*;

use super::{SimEvent, World};
use crate::crash_points::CrashPoint;
use crate::disk::{Image, Location};
use crate::faults::FaultKind;

/// If a server receives two snapshots within this time, in µs, the run counts them as two in a row.
const IN_A_ROW: u64 = 10 * SECOND;

impl World {
    /// Reads a snapshot from a server's disk and sends it. False when the server crashed meanwhile.
    pub(super) fn send_snapshot(&mut self, from: u64, epoch: u64, order: SendSnapshot) -> bool {
        let SendSnapshot { to, message, .. } = order;
        if self.crash_if_armed(from, CrashPoint::SnapshotOrdered) {
            return false;
        }
        let image = self.host(from).disk.image();
        let reads = |place: &Location| matches!(place, Location::State(_) | Location::Kept(_));
        if image.is_damaged() && image.verify(reads).is_err() {
            self.count("rot found by a snapshot");
            self.crash(from, FaultKind::Rot, SECOND);
            self.shelve(from);
            return false;
        }
        let image = Box::new(image.pairs());
        self.count("snapshots sent");
        self.server(from).sending += 1;
        let bad = self.faults.of(FaultKind::Lag).filter(|_| !self.calm);
        let dice = self
            .fault_rng
            .get_mut(&FaultKind::Lag)
            .expect("each kind has its own");
        // Sometimes the snapshot travels so slowly that the sender could compact its log meanwhile.
        let slowness = if bad.is_some() {
            dice.within(1, 3_000) * MILLISECOND
        } else {
            0
        };
        let whole = !bad.is_some_and(|lag| dice.chance(lag.ppm));
        let lost = !whole && dice.chance(500_000);
        let took = self.net.delay() * 20 + slowness;
        self.schedule_after(took / 2, SimEvent::SnapshotHalf { server: from, epoch });
        if lost || self.net.delays().first.is_none() {
            self.count("snapshots lost");
            let done = SimEvent::SnapshotDone {
                server: from,
                epoch,
                to,
                ok: false,
            };
            self.schedule_after(took, done);
        } else {
            let snapshot = SimEvent::Snapshot {
                whole,
                from,
                from_epoch: epoch,
                to: to.0,
                message,
                image,
            };
            self.schedule_after(took, snapshot);
        }
        true
    }

    pub(super) fn snapshot_half_sent(&mut self, server: u64, epoch: u64) {
        if self.server(server).epoch == epoch {
            self.crash_if_armed(server, CrashPoint::SnapshotHalfSent);
        }
    }

    pub(super) fn on_snapshot_arrival(
        &mut self,
        whole: bool,
        (from, from_epoch): (u64, u64),
        to: u64,
        message: Bytes,
        image: Image,
    ) {
        let there = self.net.open(from, to) && self.server(to).replica.is_some();
        let whole = whole && self.server(from).epoch == from_epoch;
        if !whole {
            self.count("snapshots cut midway");
        }
        let ok = there && whole && !self.crash_if_armed(to, CrashPoint::SnapshotReceived);
        if ok {
            self.take_snapshot(to, message, image);
        }
        let done = SimEvent::SnapshotDone {
            server: from,
            epoch: from_epoch,
            to: ReplicaId(to),
            ok,
        };
        self.schedule_after(MILLISECOND, done);
    }

    fn take_snapshot(&mut self, to: u64, message: Bytes, image: Image) {
        self.count("snapshots received");
        let now = self.now;
        let server = self.server(to);
        let before = server.received_at.replace(now);
        let state = Box::new(image.load_state().expect("records of our own are readable"));
        let mut kept = Digest::default();
        image
            .kept
            .iter()
            .for_each(|(key, value)| kept.add(record_hash(key, value)));
        let about = read_meta(&message).expect("a description of our own is readable");
        if let Some(why) = about.differs(&state, kept) {
            panic!("O2: a snapshot came as it was not sent: {why}");
        }
        server.received.insert(state.applied(), image);
        if before.is_some_and(|before| now - before <= IN_A_ROW) {
            self.count("two snapshots in a row");
        }
        self.inputs(to, vec![Input::SnapshotReceived { message, state }]);
    }

    pub(super) fn snapshot_done(&mut self, server: u64, epoch: u64, to: ReplicaId, ok: bool) {
        if self.server(server).epoch == epoch {
            let server = self.server(server);
            server.sending = server.sending.saturating_sub(1);
        }
        self.input(server, epoch, Input::SnapshotSent { to, ok });
    }
}
