//! Agents: carries out what their state machines (`rebound_agent::machine::Machine`) ask for, with simulated work and
//! spools.

use rebound_agent::machine::{Action, AttemptNotes, Input as AgentInput};
use rebound_core::limits::WORKER_LEASE;
use rebound_core::types::*;

use super::{SimEvent, World};
use crate::agents::Agent;
use crate::faults::FaultKind;

impl World {
    pub(super) fn start_agent(&mut self, agent: usize) {
        if self.agents[agent].machine.is_none() && !self.agents[agent].gone {
            self.agents[agent].start();
            let epoch = self.agents[agent].epoch;
            self.schedule_at(self.now, SimEvent::Connect { agent, epoch });
            self.schedule_notice_read(agent);
        }
    }

    pub(super) fn agent_wake(&mut self, agent: usize, epoch: u64) {
        if self.agents[agent].epoch == epoch {
            self.agents[agent].wake_at = u64::MAX;
            self.agent_input(agent, AgentInput::Tick);
        }
    }

    pub(super) fn agent_input(&mut self, agent: usize, input: AgentInput) {
        let now = Agent::now(self.now);
        let Some(machine) = &mut self.agents[agent].machine else {
            return;
        };
        let actions = machine.handle(now, input);
        machine.check();
        for action in actions {
            self.run_agent_actions(agent, action);
        }
        self.schedule_agent_wake(agent);
    }

    /// The agent learns that its machine will be taken back: it reports this and shuts down in time.
    pub(super) fn notify_agent(&mut self, agent: usize, within: u64) {
        if self.agents[agent].machine.is_some() {
            self.agent_input(agent, AgentInput::InterruptionNotice { within_us: within });
        }
    }

    fn schedule_agent_wake(&mut self, agent: usize) {
        let now = self.now;
        let host = &mut self.agents[agent];
        let Some(machine) = &host.machine else { return };
        let at = machine.wake_at().max(now + 1);
        if at < host.wake_at {
            host.wake_at = at;
            let epoch = host.epoch;
            self.schedule_at(at, SimEvent::AgentWake { agent, epoch });
        }
    }

    fn run_agent_actions(&mut self, agent: usize, action: Action) {
        let epoch = self.agents[agent].epoch;
        match action {
            Action::Send(message) => self.agent_sends(agent, message),
            Action::Fetch { task, .. } => {
                let inputs = match &mut self.liveness {
                    Some(run) => run.fetch(self.now, &self.agents[agent].name, task),
                    None => vec![(
                        self.agents[agent].fetch(),
                        AgentInput::Fetched {
                            task,
                            outcome: Ok(()),
                        },
                    )],
                };
                for (after, input) in inputs {
                    let input = Box::new(input);
                    self.schedule_after(after, SimEvent::Worked { agent, epoch, input });
                }
            }
            Action::Start {
                task,
                spec,
                uri,
                alone,
                slot,
                ..
            } => {
                assert!(spec.recogniser == self.agents[agent].recogniser || !spec.version.is_empty());
                if alone {
                    self.check_suspect_start(agent, (task.job, task.task));
                }
                let slow = !self.calm;
                let times = if slow {
                    self.agents[agent].slower * self.faults.photo_times()
                } else {
                    1
                };
                let poison = self.faults.ppm(FaultKind::Poison);
                let (took, outcome) = match &mut self.liveness {
                    Some(run) => run.recognise(self.now, &self.agents[agent].name, slot, &spec, &uri),
                    None => self.agents[agent].recognise(&uri, poison, times),
                };
                if outcome.is_err() {
                    self.count(FaultKind::Poison.name());
                }
                if slow && self.agents[agent].slower > 1 {
                    self.count(FaultKind::SlowAgent.name());
                }
                let outcome = self.version_outcome(&spec).unwrap_or(outcome).map(Into::into);
                let notes = AttemptNotes {
                    version: spec.version.first_chunk().copied(),
                    log: outcome.as_ref().err().map_or("", |_| "Traceback").into(),
                    ..AttemptNotes::default()
                };
                self.schedule_after(
                    took,
                    SimEvent::Worked {
                        agent,
                        epoch,
                        input: Box::new(AgentInput::Finished { task, outcome, notes }),
                    },
                );
            }
            Action::Stop { .. } | Action::Forget { .. } => {}
            Action::Spool(spooled) => {
                self.agents[agent].spool.insert(spooled.attempt.task, spooled);
            }
            Action::Unspool(ranges) => ranges
                .iter()
                .flat_map(|range| range.keys())
                .for_each(|key| drop(self.agents[agent].spool.remove(&key))),
            Action::Disconnect { .. } => {
                if let Some(stream) = self.agents[agent].stream {
                    self.schedule_after(1, SimEvent::Broken { agent, stream });
                }
            }
            Action::Exit => self.agent_exits(agent),
        }
    }

    /// The agent has said good-bye and starts again later. Its stream ends after its last messages.
    fn agent_exits(&mut self, agent: usize) {
        let long = self
            .faults
            .of(FaultKind::AgentLeave)
            .map_or(SECOND, |leave| leave.long);
        let host = &mut self.agents[agent];
        host.end();
        if let Some(stream) = host.stream {
            let said = self.stream_time(agent, stream, false);
            self.schedule_at(said + 1, SimEvent::Broken { agent, stream });
        }
        self.schedule_after(long, SimEvent::StartAgent { agent });
    }

    /// Checks invariant J5: a suspect photo never runs on two agents at once. A second agent may begin the photo in two
    /// cases. Either the first agent's process has ended, and its recognisers with it. Or the first agent's lease may
    /// have expired during the work, because that agent was paused or leases are very short.
    fn check_suspect_start(&mut self, agent: usize, task: (u64, u64)) {
        let (epoch, now) = (self.agents[agent].epoch, self.now);
        let before = self.suspects.insert(task, (agent, epoch, now));
        self.count("suspects begun");
        let Some((other, its_life, since)) = before else {
            return;
        };
        let host = &self.agents[other];
        let at_it = host.machine.is_some() && host.epoch == its_life;
        let stood_still = host.paused_until > since;
        if at_it && !stood_still && self.faults.settings().lease >= WORKER_LEASE {
            let (job, task) = task;
            self.checks.violated(format!(
                "J5: suspect {job}/{task} began on agent {agent} while {other} was at it"
            ));
        }
    }

    pub(super) fn worked(&mut self, agent: usize, epoch: u64, input: AgentInput) {
        if let AgentInput::Finished { task, .. } = &input {
            let task = (task.job, task.task);
            let at_it = |(of, its_life, _): &(usize, u64, u64)| (*of, *its_life) == (agent, epoch);
            if self.suspects.get(&task).is_some_and(at_it) {
                self.suspects.remove(&task);
            }
        }
        if self.agents[agent].epoch == epoch {
            self.agent_input(agent, input);
        }
    }
}
