//! Starts and ends faults. `World::fault` begins a fault of any kind. `World::leader_or_any` picks the server that is
//! hit, often the leader. `World::end_storm` ends the storm.

use rebound_core::types::*;
use rebound_sim::rng::Rng;

use super::{SimEvent, World};
use crate::crash_points::CrashPoint;
use crate::disk::Loss;
use crate::faults::FaultKind;
use crate::net::Conditions;

/// How long a planned crash waits for a server to reach the crash point, in µs.
const ARMED_FOR: u64 = 20 * SECOND;
/// How long a planned crash waits for a server to reach a rare crash point (in a snapshot or a launch), in µs.
const ARMED_FOR_RARE: u64 = 120 * SECOND;

/// A planned crash: a server crashes as soon as it reaches this point of its work.
pub(crate) struct PlannedCrash {
    point: CrashPoint,
    /// The server that crashes; `None`: the first one that reaches the point.
    server: Option<u64>,
    until: u64,
    loss: Loss,
    down: u64,
}

impl World {
    pub(super) fn begin_storm(&mut self) {
        for (kind, ..) in FaultKind::ALL {
            self.next_fault(kind);
        }
        let clocks = self.faults.of(FaultKind::Clock).filter(|clock| clock.ppm > 0);
        if clocks.is_some() {
            self.count("servers' clocks drift");
        }
        if self.faults.extremes.is_some() {
            self.count(FaultKind::Limits.name());
        }
    }

    fn next_fault(&mut self, kind: FaultKind) {
        let every = self.faults.of(kind).map_or(0, |strength| strength.every);
        if every > 0 {
            let wait = self.fault_rng(kind).within(every / 4, every * 7 / 4);
            self.schedule_after(wait, SimEvent::Fault(kind));
        }
    }

    pub(super) fn fault_rng(&mut self, kind: FaultKind) -> &mut Rng {
        self.fault_rng.get_mut(&kind).expect("each kind has its own")
    }

    /// Draws how long a fault of this kind lasts, in µs.
    pub(super) fn length(&mut self, kind: FaultKind) -> u64 {
        let long = self.faults.of(kind).map_or(0, |strength| strength.long);
        let from = (long / 10).max(1);
        self.fault_rng(kind).within(from, long.max(from))
    }

    pub(super) fn fault(&mut self, kind: FaultKind) {
        if self.calm {
            return;
        }
        match kind {
            FaultKind::Clog => self.clog(),
            FaultKind::Partition => self.partition(),
            FaultKind::OneWay => self.one_way(),
            FaultKind::AgentsCut => self.cut_agents(),
            FaultKind::Crash => self.arm(),
            FaultKind::Power => self.cut_power(),
            FaultKind::Rot => self.rot(),
            FaultKind::WriteError => self.break_disk(),
            FaultKind::Full => self.fill_disk(),
            FaultKind::SlowDisk => self.slow_disk(),
            FaultKind::Clock => self.jump_clock(),
            FaultKind::Pause => self.pause(),
            FaultKind::Churn => {
                let until = self.now + self.length(kind);
                self.churn(until);
            }
            FaultKind::Lag => self.leave_behind(),
            FaultKind::AgentCrash => self.crash_agent(),
            FaultKind::AgentLeave => self.stop_agent(),
            FaultKind::Zombie => self.pause_agent(),
            FaultKind::StreamBreak => self.break_a_stream(),
            FaultKind::Herd => self.herd(),
            FaultKind::Overload => self.overload(),
            FaultKind::LostDisk => self.lose_disk(),
            FaultKind::Members => self.change_members(),
            FaultKind::Versions => self.roll(),
            FaultKind::Transfer => self.start_transfer(),
            FaultKind::NeverJoin | FaultKind::Throttle | FaultKind::LostAnswer | FaultKind::StaleList => {
                self.inject_cloud_fault(kind)
            }
            FaultKind::Dry | FaultKind::Reclaim | FaultKind::ZoneLost | FaultKind::Prices => {
                self.inject_cloud_fault(kind)
            }
            // These kinds of faults are active all the time, so there is nothing to start. `Limits` (extreme limits)
            // and `Poison` (bad photos) stay active even after `end_storm` has ended the other faults.
            FaultKind::Loss | FaultKind::Copies | FaultKind::Delay | FaultKind::Torn => {}
            FaultKind::SlowAgent
            | FaultKind::Liar
            | FaultKind::Poison
            | FaultKind::Limits
            | FaultKind::Queue => {}
        }
        self.next_fault(kind);
    }

    /// The leader in half of the cases, otherwise any server.
    pub(super) fn leader_or_any(&mut self, kind: FaultKind) -> u64 {
        let any = self.any_server(kind);
        if self.fault_rng(kind).chance(500_000) {
            self.leader().unwrap_or(any)
        } else {
            any
        }
    }

    pub(super) fn any_server(&mut self, kind: FaultKind) -> u64 {
        let present = self.present();
        self.fault_rng(kind).pick(&present).copied().unwrap_or(1)
    }

    pub(super) fn leader(&self) -> Option<u64> {
        let leads = |server: &&crate::hosts::Server| server.leads();
        self.servers.iter().find(leads).map(|server| server.id().0)
    }

    /// Plans a server's crash at the next crash point. The points are used in rotation.
    fn arm(&mut self) {
        let kind = FaultKind::Crash;
        let (point, _) = CrashPoint::ALL[self.next_point % CrashPoint::ALL.len()];
        self.next_point += 1;
        let server = self.leader_or_any(kind);
        let down = self.length(kind);
        let loss = if self.fault_rng(kind).chance(500_000) {
            Loss::Nothing
        } else {
            Loss::Batches
        };
        let wait = if point.is_rare() {
            ARMED_FOR_RARE
        } else {
            ARMED_FOR
        };
        self.armed.retain(|armed| armed.until >= self.now);
        self.armed.push(PlannedCrash {
            point,
            server: (!point.is_rare()).then_some(server),
            until: self.now + wait,
            loss,
            down,
        });
    }

    fn armed_at(&self, id: u64, point: CrashPoint) -> Option<usize> {
        let here = |crash: &PlannedCrash| {
            crash.point == point && crash.until >= self.now && crash.server.is_none_or(|server| server == id)
        };
        self.armed.iter().position(here)
    }

    pub(super) fn is_armed(&self, id: u64, point: CrashPoint) -> bool {
        self.armed_at(id, point).is_some()
    }

    /// Crashes a server if a crash is planned for it at this point. Returns true then.
    pub(super) fn crash_if_armed(&mut self, id: u64, point: CrashPoint) -> bool {
        let Some(at) = self.armed_at(id, point) else {
            return false;
        };
        let PlannedCrash { loss, down, .. } = self.armed.remove(at);
        self.count(point.counter_name());
        self.count(FaultKind::Crash.name());
        self.crash_with(id, loss, FaultKind::Crash, down);
        true
    }

    /// Ends the storm, the phase in which faults are injected. Repairs disks, network and cloud, and starts all servers
    /// and agents. Some faults may remain: limits set to extreme values, wrong clocks, bad photos and a long outage of
    /// the cloud. From now on, the cluster must converge.
    pub(super) fn end_storm(&mut self) {
        self.calm = true;
        self.net.heal();
        self.net.conditions = Conditions::CALM;
        self.armed.clear();
        self.heal_cloud();
        let now = self.now;
        for server in &mut self.servers {
            server.disk.restore();
            for until in [
                &mut server.broken_until,
                &mut server.unsyncable_until,
                &mut server.full_until,
                &mut server.slow_until,
                &mut server.shelved_until,
            ] {
                *until = (*until).min(now);
            }
        }
        for server in self.present() {
            self.start_server(server);
        }
        (0..self.agents.len()).for_each(|agent| self.start_agent(agent));
        self.schedule_after(SECOND, SimEvent::CheckConverged);
    }
}
