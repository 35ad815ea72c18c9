//! Starts and ends faults. `World::fault` begins a fault of any kind. `World::leader_or_any` picks the server that is
//! hit, often the leader. `World::calm_down` ends the storm.

use rebound_core::types::*;
use rebound_sim::rng::Rng;

use super::{Happening, World};
use crate::disk::Loss;
use crate::faults::Kind;
use crate::net::Weather;
use crate::points::Point;

/// How long a planned crash waits for a server to reach the crash point, in µs.
const ARMED_FOR: u64 = 20 * SECOND;
/// How long a planned crash waits for a server to reach a rare crash point (in a snapshot or a launch), in µs.
const ARMED_FOR_RARE: u64 = 120 * SECOND;

/// A planned crash: a server crashes as soon as it reaches this point of its work.
pub(crate) struct Armed {
    point: Point,
    /// The server that crashes; `None`: the first one that reaches the point.
    server: Option<u64>,
    until: u64,
    loss: Loss,
    down: u64,
}

impl World {
    pub(super) fn begin_storm(&mut self) {
        for (kind, ..) in Kind::ALL {
            self.next_fault(kind);
        }
        let clocks = self.faults.of(Kind::Clock).filter(|clock| clock.ppm > 0);
        if clocks.is_some() {
            self.count("servers' clocks drift");
        }
        if self.faults.extremes.is_some() {
            self.count(Kind::Limits.name());
        }
    }

    fn next_fault(&mut self, kind: Kind) {
        let every = self.faults.of(kind).map_or(0, |strength| strength.every);
        if every > 0 {
            let wait = self.dice(kind).within(every / 4, every * 7 / 4);
            self.after(wait, Happening::Fault(kind));
        }
    }

    pub(super) fn dice(&mut self, kind: Kind) -> &mut Rng {
        self.dice.get_mut(&kind).expect("each kind has its own")
    }

    /// Draws how long a fault of this kind lasts, in µs.
    pub(super) fn length(&mut self, kind: Kind) -> u64 {
        let long = self.faults.of(kind).map_or(0, |strength| strength.long);
        let from = (long / 10).max(1);
        self.dice(kind).within(from, long.max(from))
    }

    pub(super) fn fault(&mut self, kind: Kind) {
        if self.calm {
            return;
        }
        match kind {
            Kind::Clog => self.clog(),
            Kind::Partition => self.partition(),
            Kind::OneWay => self.one_way(),
            Kind::AgentsCut => self.cut_agents(),
            Kind::Crash => self.arm(),
            Kind::Power => self.power(),
            Kind::Rot => self.rot(),
            Kind::WriteError => self.break_disk(),
            Kind::Full => self.fill_disk(),
            Kind::SlowDisk => self.slow_disk(),
            Kind::Clock => self.jump_clock(),
            Kind::Pause => self.pause(),
            Kind::Churn => {
                let until = self.now + self.length(kind);
                self.churn(until);
            }
            Kind::Lag => self.leave_behind(),
            Kind::AgentCrash => self.crash_agent(),
            Kind::AgentLeave => self.agent_leaves(),
            Kind::Zombie => self.pause_agent(),
            Kind::StreamBreak => self.break_a_stream(),
            Kind::Herd => self.herd(),
            Kind::Overload => self.overload(),
            Kind::LostDisk => self.lose_disk(),
            Kind::Members => self.change_members(),
            Kind::Versions => self.roll(),
            Kind::Transfer => self.hand_over(),
            Kind::NeverJoin | Kind::Throttle | Kind::LostAnswer | Kind::StaleList => self.befalls_cloud(kind),
            Kind::Dry | Kind::Reclaim | Kind::ZoneLost | Kind::Prices => self.befalls_cloud(kind),
            // These kinds of faults are active all the time, so there is nothing to start. `Limits` (extreme limits)
            // and `Poison` (bad photos) stay active even after `calm_down` has ended the other faults.
            Kind::Loss | Kind::Copies | Kind::Delay | Kind::Torn => {}
            Kind::SlowAgent | Kind::Liar | Kind::Poison | Kind::Limits | Kind::Queue => {}
        }
        self.next_fault(kind);
    }

    /// The leader in half of the cases, otherwise any server.
    pub(super) fn leader_or_any(&mut self, kind: Kind) -> u64 {
        let any = self.any_server(kind);
        match self.dice(kind).chance(500_000) {
            true => self.leader().unwrap_or(any),
            false => any,
        }
    }

    pub(super) fn any_server(&mut self, kind: Kind) -> u64 {
        let present = self.present();
        self.dice(kind).pick(&present).copied().unwrap_or(1)
    }

    pub(super) fn leader(&self) -> Option<u64> {
        let leads = |server: &&crate::hosts::Server| server.leads();
        self.servers.iter().find(leads).map(|server| server.id().0)
    }

    /// Plans a server's crash at the next crash point. The points are used in rotation.
    fn arm(&mut self) {
        let kind = Kind::Crash;
        let (point, _) = Point::ALL[self.next_point % Point::ALL.len()];
        self.next_point += 1;
        let server = self.leader_or_any(kind);
        let down = self.length(kind);
        let loss = match self.dice(kind).chance(500_000) {
            true => Loss::Nothing,
            false => Loss::Batches,
        };
        let wait = match point.is_rare() {
            true => ARMED_FOR_RARE,
            false => ARMED_FOR,
        };
        self.armed.retain(|armed| armed.until >= self.now);
        self.armed.push(Armed {
            point,
            server: (!point.is_rare()).then_some(server),
            until: self.now + wait,
            loss,
            down,
        });
    }

    fn armed_at(&self, id: u64, point: Point) -> Option<usize> {
        let here = |armed: &Armed| {
            armed.point == point && armed.until >= self.now && armed.server.is_none_or(|server| server == id)
        };
        self.armed.iter().position(here)
    }

    pub(super) fn is_armed(&self, id: u64, point: Point) -> bool {
        self.armed_at(id, point).is_some()
    }

    /// Crashes a server if a crash is planned for it at this point. Returns true then.
    pub(super) fn strikes(&mut self, id: u64, point: Point) -> bool {
        let Some(at) = self.armed_at(id, point) else {
            return false;
        };
        let Armed { loss, down, .. } = self.armed.remove(at);
        self.count(point.words());
        self.count(Kind::Crash.name());
        self.end_with(id, loss, Kind::Crash, down);
        true
    }

    /// Ends the storm, the phase in which faults are injected. Repairs disks, network and cloud, and starts all servers
    /// and agents. Some faults may remain: limits set to extreme values, wrong clocks, bad photos and a long outage of
    /// the cloud. From now on, the cluster must converge.
    pub(super) fn calm_down(&mut self) {
        self.calm = true;
        self.net.heal();
        self.net.weather = Weather::CALM;
        self.armed.clear();
        self.heals_cloud();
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
        self.after(SECOND, Happening::Look);
    }
}
