//! Crashes and pauses servers and agents, damages disks, moves clocks, and causes bursts of load. `storm.rs` decides
//! when each of these faults happens.

use rebound_agent::machine::Input as AgentInput;
use rebound_core::replica::Request;
use rebound_core::types::*;

use super::{Calls, SimEvent, World};
use crate::clients::Client;
use crate::disk::Loss;
use crate::faults::FaultKind;

/// When a record of the leader is damaged, a follower is cut off for at least this long, in µs, so that it needs a
/// snapshot.
const BEHIND: u64 = 12 * SECOND;
/// Largest error of a wall clock after a jump, in µs.
const JUMP_MAX: u64 = 3_600 * SECOND;
/// Share of [`FaultKind::AgentLeave`] faults in which the operator drains the agent instead of asking it to shut down,
/// in ppm.
const DRAINED: u64 = 300_000;

impl World {
    /// Crashes a server. It restarts after `down` µs.
    pub(super) fn crash(&mut self, id: u64, kind: FaultKind, down: u64) {
        self.crash_with(id, Loss::Batches, kind, down);
    }

    pub(super) fn crash_with(&mut self, id: u64, loss: Loss, kind: FaultKind, down: u64) {
        if self.server(id).replica.take().is_none() {
            return;
        }
        let dice = self.fault_rng.get_mut(&kind).expect("each kind has its own");
        let server = &mut self.servers[id as usize - 1];
        server.epoch += 1;
        server.paused_until = 0;
        server.inbox.clear();
        let lost = server.disk.crash(loss, dice);
        self.checks.leases.on_stop(self.now);
        self.checks.fresh.record(id, self.now, 0, false);
        if lost.batches > 0 {
            self.count("ends with unsynced loss");
        }
        if lost.torn {
            self.count(FaultKind::Torn.name());
        }
        self.requests.retain(|(server, _), _| *server != id);
        self.reads.retain(|(server, _), _| *server != id);
        self.break_streams_of(id);
        self.schedule_after(down, SimEvent::Start { server: id });
    }

    /// The power fails for one server or for all servers.
    pub(super) fn cut_power(&mut self) {
        let kind = FaultKind::Power;
        let Some(strength) = self.faults.of(kind) else {
            return;
        };
        let one = self.leader_or_any(kind);
        let all = self.fault_rng(kind).chance(strength.ppm);
        if all {
            self.count("power lost by all");
        }
        for id in self.present().into_iter().filter(|id| all || *id == one) {
            let (down, torn_ppm) = (self.length(kind), self.faults.ppm(FaultKind::Torn));
            let torn = self.fault_rng(kind).chance(torn_ppm);
            self.count(kind.name());
            let loss = if torn { Loss::Bytes } else { Loss::Batches };
            self.crash_with(id, loss, kind, down);
        }
    }

    /// Damages a record on a server's disk, unless half of the servers or more would then have a damaged or a lost
    /// disk. In 30 % of cases the server also crashes. Its restart then finds the damage, unless the damaged record is
    /// a kept record: a restart does not read those.
    pub(super) fn rot(&mut self) {
        let kind = FaultKind::Rot;
        let id = self.leader_or_any(kind);
        let damaged = self
            .servers
            .iter()
            .filter(|server| server.id().0 != id && server.is_present())
            .filter(|server| server.lost.is_some() || server.disk.durable().is_damaged());
        if 2 * (damaged.count() + 1) >= self.present().len() {
            return;
        }
        let dice = self.fault_rng.get_mut(&kind).expect("each kind has its own");
        if self.servers[id as usize - 1].disk.rot(dice).is_none() {
            return;
        }
        self.count(kind.name());
        if self.fault_rng(kind).chance(300_000) {
            self.crash_with(id, Loss::Nothing, kind, SECOND);
        } else if self.leader() == Some(id) {
            // Cut a follower off, so that it will need a snapshot. To send one, the leader reads all its records, and
            // so finds the damaged one.
            self.isolate_follower(kind, BEHIND);
        }
    }

    /// Keeps a server with a damaged disk down until the disk is restored from a good copy.
    pub(super) fn shelve(&mut self, id: u64) {
        let until = self.now + self.length(FaultKind::Rot).max(SECOND);
        let server = self.server(id);
        server.shelved_until = until;
        server.disk.restore();
        self.schedule_at(until, SimEvent::Start { server: id });
    }

    /// For a while, all writes to a server's disk fail, or only its syncs.
    pub(super) fn break_disk(&mut self) {
        let kind = FaultKind::WriteError;
        let (id, until) = (self.leader_or_any(kind), self.now + self.length(kind));
        let of_sync = self.fault_rng(kind).chance(500_000);
        self.count(kind.name());
        let server = self.server(id);
        if of_sync {
            server.unsyncable_until = until;
        } else {
            server.broken_until = until;
        }
    }

    pub(super) fn fill_disk(&mut self) {
        let kind = FaultKind::Full;
        let (id, until) = (self.leader_or_any(kind), self.now + self.length(kind));
        self.count(kind.name());
        self.server(id).full_until = until;
    }

    pub(super) fn slow_disk(&mut self) {
        let kind = FaultKind::SlowDisk;
        let (id, until) = (self.leader_or_any(kind), self.now + self.length(kind));
        self.count(kind.name());
        self.server(id).slow_until = until;
    }

    /// A server's wall clock jumps forward or back.
    pub(super) fn jump_clock(&mut self) {
        let kind = FaultKind::Clock;
        let id = self.leader_or_any(kind);
        let far = self.fault_rng(kind).scaled(MILLISECOND, JUMP_MAX) as i64;
        let ahead = if self.fault_rng(kind).chance(500_000) {
            far
        } else {
            -far
        };
        self.count(kind.name());
        self.server(id).clocks.ahead = ahead;
        self.checks.on_wall_jump(ahead);
    }

    pub(super) fn pause(&mut self) {
        let kind = FaultKind::Pause;
        let (id, until) = (self.leader_or_any(kind), self.now + self.length(kind));
        let until = until.min(self.faults.load.storm);
        if self.server(id).replica.is_some() {
            self.count(kind.name());
            let server = self.server(id);
            server.paused_until = server.paused_until.max(until);
            let until = server.paused_until;
            if self.present().len() == 1 {
                self.checks.leases.on_pause(self.now, until);
            }
        }
    }

    fn any_agent(&mut self, kind: FaultKind) -> usize {
        let agents = self.agents.len() as u64;
        self.fault_rng(kind).within(0, agents - 1) as usize
    }

    pub(super) fn crash_agent(&mut self) {
        let kind = FaultKind::AgentCrash;
        let (agent, down) = (self.any_agent(kind), self.length(kind));
        let host = &mut self.agents[agent];
        if host.end() {
            host.stream = None;
            self.count(kind.name());
            self.streams.retain(|_, (of, _)| *of != agent);
            self.schedule_after(down, SimEvent::StartAgent { agent });
        }
    }

    /// An agent is asked to shut down: it hands back photos that it has not started, and ends its session. Sometimes
    /// the operator instead drains the agent and resumes it at once. The agent may then see both the drain and the
    /// resume, or only the final state.
    pub(super) fn stop_agent(&mut self) {
        let agent = self.any_agent(FaultKind::AgentLeave);
        if self.fault_rng(FaultKind::AgentLeave).chance(DRAINED) {
            let (worker, name) = (WorkerId(0), self.agents[agent].name.clone());
            self.operator_request(Request::Drain {
                worker,
                name: name.clone(),
            });
            return self.operator_request(Request::Resume { worker, name });
        }
        if self.agents[agent].machine.is_some() && self.agents[agent].paused_until <= self.now {
            self.count(FaultKind::AgentLeave.name());
            let why = "asked to".into();
            self.agent_input(agent, AgentInput::Leave { why });
        }
    }

    /// Pauses a random agent, usually for longer than its lease, so that its next messages come too late.
    pub(super) fn pause_agent(&mut self) {
        let kind = FaultKind::Zombie;
        let agent = self.any_agent(kind);
        let long = self.length(kind).max(11 * SECOND);
        if self.agents[agent].machine.is_some() {
            self.count(kind.name());
            self.agents[agent].paused_until = (self.now + long).min(self.faults.load.storm);
        }
    }

    /// All agents reconnect at once, and many jobs arrive with them.
    pub(super) fn herd(&mut self) {
        let kind = FaultKind::Herd;
        self.count(kind.name());
        for agent in 0..self.agents.len() {
            if let Some(stream) = self.agents[agent].stream {
                self.broken(agent, stream);
            }
        }
        let jobs = self.fault_rng(kind).within(5, 25);
        self.submit_at_once(kind, jobs, false);
    }

    /// Many jobs arrive at once, most of them with short deadlines: usually more than the cluster can take.
    pub(super) fn overload(&mut self) {
        let kind = FaultKind::Overload;
        self.count(kind.name());
        let jobs = self.fault_rng(kind).within(10, 30);
        self.submit_at_once(kind, jobs, true);
    }

    fn submit_at_once(&mut self, kind: FaultKind, jobs: u64, hurries: bool) {
        let (now, servers) = (self.now, self.count_servers());
        for _ in 0..jobs {
            let number = self.clients.len();
            let mut client = Client::draw(number as u64, now, servers, self.fault_rng(kind));
            client.photos = client.photos.min(10);
            client.hurries = hurries;
            client.shares_key = self.faults.load.tenants.len() > 1;
            let tries = client.tries;
            self.clients.push(client);
            self.calls.push(Calls::new());
            self.schedule_after(
                0,
                SimEvent::ClientSends {
                    client: number,
                    tries,
                },
            );
        }
    }
}
