//! Builds of two versions in one cluster: servers may start with another build, newer or older, until an operator
//! finalizes the upgrade. After that, the older build is refused.

use rebound_core::replica::Request;
use rebound_core::types::*;
use rebound_core::version::{Build, FIRST, Versions};
use rebound_sim::rng::Rng;

use super::World;
use crate::faults::FaultKind;
use crate::hosts::Server;

/// The newest cluster version that the newer build knows.
const NEWER: u16 = Versions::OURS.newest;
/// If a server's build is too old for the cluster, a supervisor restarts the server with a newer build after this time,
/// in µs.
const REPLACED_AFTER: u64 = SECOND;
/// Chance that a server's build is drawn again when the server starts, in ppm. The new draw may give the same build.
const SWAPS_PPM: u64 = 400_000;
/// Chance that a server is rolled back to the older build just as the upgrade is finalized, in ppm.
const LATE_PPM: u64 = 500_000;
/// When a server is rolled back to the older build during finalization, it is down for at most this long, in µs.
const LATE_DOWN: u64 = 300 * MILLISECOND;
/// Each time a server is due to get another build: the chance that the operator asks to finalize the upgrade instead,
/// perhaps too early, in ppm.
const TRIES_PPM: u64 = 250_000;

/// The build of a release that knows cluster versions up to `newest`.
pub(super) fn build(newest: u16) -> Build {
    let versions = Versions {
        oldest: FIRST,
        newest,
    };
    Build::new(&format!("0.{newest}.0"), versions)
}

/// Draws the first build of a server. In most clusters, all servers begin with the older build; in the others, each
/// begins with a random one.
pub(super) fn first_build(rng: &mut Rng, all_old: bool) -> Build {
    build(if all_old || rng.chance(500_000) {
        FIRST
    } else {
        NEWER
    })
}

impl World {
    fn newest_of(&self, id: u64) -> u16 {
        self.host(id).config.build.versions.newest
    }

    /// True after the first third of the period in which faults are injected. From then on, servers mostly draw the
    /// newer build, so that the upgrade can be completed.
    fn is_upgrading(&self) -> bool {
        self.now > self.faults.load.storm / 3
    }

    fn is_finalized(&self) -> bool {
        self.newest_state().is_some_and(|state| state.version() >= NEWER)
    }

    /// Draws the build of a server that is added.
    pub(super) fn draw_build(&mut self, server: &mut Server) {
        if self.faults.of(FaultKind::Versions).is_some() {
            let ahead = self.fault_rng(FaultKind::Versions).chance(500_000);
            server.config.build = build(if ahead { NEWER } else { FIRST });
        }
    }

    /// Draws the build that a server starts with next, and returns the newest cluster version that this build knows.
    /// Even after the upgrade it may draw the older build. That simulates an operator's mistake, and the cluster must
    /// refuse the server.
    fn draw_version(&mut self) -> u16 {
        let ahead = match (self.is_finalized(), self.is_upgrading()) {
            (true, _) => 700_000,
            (false, true) => 850_000,
            (false, false) => 500_000,
        };
        if self.fault_rng(FaultKind::Versions).chance(ahead) {
            NEWER
        } else {
            FIRST
        }
    }

    /// Sometimes gives a server another build before it starts.
    pub(super) fn maybe_swap_build(&mut self, id: u64) {
        let kind = FaultKind::Versions;
        if self.faults.of(kind).is_some() && !self.calm && self.fault_rng(kind).chance(SWAPS_PPM) {
            let to = self.draw_version();
            self.swap(id, to);
        }
    }

    fn swap(&mut self, id: u64, to: u16) {
        let before = self.newest_of(id);
        if before == to {
            return;
        }
        self.server(id).config.build = build(to);
        self.count(FaultKind::Versions.name());
        self.count(if to > before {
            "builds swapped for newer ones"
        } else {
            "builds swapped for older ones"
        });
    }

    /// The operator finalizes the upgrade once all servers have the newer build.
    pub(super) fn finalize(&mut self) {
        let present = self.present();
        let all = present.iter().all(|id| self.newest_of(*id) == NEWER);
        let wanted = self.faults.of(FaultKind::Versions).is_some() && self.is_upgrading();
        if wanted && all && !self.is_finalized() {
            self.operator_request(Request::FinalizeUpgrade(None));
            self.maybe_roll_back();
        }
    }

    /// Sometimes rolls a follower back to the older build just as the upgrade is finalized. The leader still believes
    /// that this follower runs the newer build. The follower learns of the new version only from the upgrade's log
    /// entry.
    fn maybe_roll_back(&mut self) {
        let kind = FaultKind::Versions;
        let (id, late) = (self.any_server(kind), self.fault_rng(kind).chance(LATE_PPM));
        let down = self.fault_rng(kind).scaled(MILLISECOND, LATE_DOWN);
        let leader = self.leader();
        if late && leader != Some(id) && self.host(id).replica.is_some() {
            self.make_indispensable(id, leader);
            self.crash(id, kind, down);
            self.swap(id, FIRST);
        }
    }

    /// Stops enough other servers to make server `id` necessary for any commit. Otherwise the others would finish the
    /// upgrade while `id` is down, and would then refuse `id` before it receives the upgrade's log entry.
    fn make_indispensable(&mut self, id: u64, leader: Option<u64>) {
        let present = self.present();
        let spare = (present.len() - 1) / 2;
        let others = present
            .into_iter()
            .filter(|other| *other != id && Some(*other) != leader);
        for other in others.take(spare).collect::<Vec<u64>>() {
            if self.host(other).replica.is_some() {
                let long = self.length(FaultKind::Versions);
                self.crash(other, FaultKind::Versions, long);
            }
        }
    }

    /// Stops a server to change its build. Sometimes the operator asks to finalize the upgrade instead, even if some
    /// servers still have the older build.
    pub(super) fn roll(&mut self) {
        let kind = FaultKind::Versions;
        let present = self.present();
        let old = present.iter().find(|id| self.newest_of(**id) < NEWER).copied();
        let finalizes = self.is_upgrading() && !self.is_finalized();
        if self.fault_rng(kind).chance(TRIES_PPM) {
            return self.operator_request(Request::FinalizeUpgrade(None));
        }
        let (any, down) = (self.leader_or_any(kind), self.length(kind));
        let (id, to) = match old.filter(|_| finalizes) {
            Some(old) => (old, NEWER),
            None => (any, self.draw_version()),
        };
        self.crash(id, kind, down);
        self.swap(id, to);
    }

    /// Called when a server's build is too old for the cluster's version: the server stops and restarts with a newer
    /// build.
    pub(super) fn outgrown(&mut self, id: u64, how: &'static str) {
        self.count(how);
        if self.faults.of(FaultKind::Versions).is_none() || self.newest_of(id) == NEWER {
            let build = self.host(id).config.build.clone();
            self.checks
                .violated(format!("O1: server {id} was refused with {build}"));
            return;
        }
        self.server(id).config.build = build(NEWER);
        if self.host(id).replica.is_some() {
            self.crash(id, FaultKind::Versions, REPLACED_AFTER);
        } else {
            self.schedule_after(REPLACED_AFTER, super::SimEvent::Start { server: id });
        }
    }

    /// Checks invariant O1: no server runs at a version that its build does not know.
    pub(super) fn check_version(&mut self, id: u64) {
        let server = self.host(id);
        let (knows, runs) = (
            server.config.build.versions.newest,
            server
                .replica
                .as_ref()
                .map_or(0, |replica| replica.state().version()),
        );
        if runs > knows {
            self.checks.violated(format!(
                "O1: server {id} runs at version {runs}, and knows up to {knows}"
            ));
        }
    }
}
