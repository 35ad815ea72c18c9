//! Rolls, which replace the servers' machines one by one, and the load by which the servers' size is advised. Start
//! with [`Roll`].
//!
//! The leader decides each step and commits it before it acts. `apply` only checks that a step follows the one that the
//! leader saw. So a new leader carries on from the record, and an old one can add nothing to it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::limits::{LOAD_HOURS_KEPT, ROLL_STEPS_MAX, ROLLS_KEPT};
use crate::records::table::Table;
use crate::reply::{CommandError, Reply};
use crate::state::fleet::generations::GenerationCommand;
use crate::state::{Context, State, hour_of};
use crate::types::{EntryId, InstanceId, ReplicaId, Time};

/// The content of [`Command::Roll`](crate::command::Command::Roll). `why` is a reason for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RollCommand {
    /// Begins a roll, if `after` is the id of the last one (0: there was none) and that one has ended.
    Begin {
        after: EntryId,
        plan: RollPlan,
        why: String,
    },
    /// Adds a step to a roll, if the roll is under way and has `after` steps.
    Step {
        roll: EntryId,
        after: usize,
        step: Step,
        why: String,
    },
    /// Changes the generations of workers.
    Generation { change: GenerationCommand, why: String },
    /// Adds the leader's load of about a minute to that of the present hour.
    Load(Load),
}

/// What a roll is for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Goal {
    /// The newest versions of the servers' launch templates.
    Release,
    /// The versions from before the last release.
    Back,
    /// The launch templates of this size.
    Size(String),
}

/// What a server's Auto Scaling group makes its machine from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The id of the launch template that the group follows.
    pub template: String,
    /// The default version of each of the server's launch templates, by their ids. There is one for each size.
    pub versions: BTreeMap<String, u32>,
}

/// What a roll does to one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerChange {
    /// The name of the server's Auto Scaling group.
    pub group: String,
    /// The server's fixed IP address. Unlike its id, it survives the loss of its disk.
    pub address: String,
    /// What the roll goes back to if it fails.
    pub from: Selection,
    pub to: Selection,
    /// True if the group must be told its template too.
    pub switches_template: bool,
}

/// All that is fixed when a roll begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollPlan {
    pub goal: Goal,
    /// True if the roll may stop a cluster of one or two servers, which has no majority while one is away.
    pub allows_downtime: bool,
    pub changes: Vec<ServerChange>,
}

/// One step of a roll. `change` is a position in [`RollPlan::changes`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    Begin,
    /// The leader is next, so it hands the lead to this server.
    HandOver {
        to: ReplicaId,
    },
    /// The server's group is to make its next machine from the new selection, or from the old one after `GoBack`.
    Select {
        change: usize,
    },
    /// The server's machine is to end. `process` is the random number of the server's process on it; 0: not known.
    Replace {
        change: usize,
        machine: InstanceId,
        process: u64,
    },
    /// The server runs on the selected machine and has caught up.
    CaughtUp {
        change: usize,
    },
    /// From here on, the roll undoes what it has changed.
    GoBack,
    End(RollOutcome),
}

/// How a roll ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RollOutcome {
    /// All servers run what the roll was for.
    Done,
    /// All servers run what they ran before.
    RolledBack,
    /// The roll could neither go on nor back. A person must look.
    Failed,
}

/// A step with its time and its reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRecord {
    pub at: Time,
    pub step: Step,
    pub why: String,
}

/// A roll: its plan, and the steps so far.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roll {
    /// The id of the entry that began the roll.
    pub id: EntryId,
    /// Who began the roll.
    pub by: String,
    pub plan: RollPlan,
    /// The first one is [`Step::Begin`].
    pub steps: Vec<StepRecord>,
}

impl Roll {
    /// How and when the roll ended; `None` while it is under way.
    pub fn end(&self) -> Option<(RollOutcome, Time)> {
        let last = self.steps.last()?;
        match last.step {
            Step::End(outcome) => Some((outcome, last.at)),
            _ => None,
        }
    }

    /// True while the roll waits for the new machine of the server with this address for peers.
    pub fn replaces(&self, peer: &str) -> bool {
        let Some(Step::Replace { change, .. }) = self.steps.last().map(|record| &record.step) else {
            return false;
        };
        let (host, _) = peer.rsplit_once(':').unwrap_or_default();
        self.plan
            .changes
            .get(*change)
            .is_some_and(|change| change.address == host)
    }

    /// True once the roll has turned back.
    pub fn goes_back(&self) -> bool {
        self.steps.iter().any(|one| one.step == Step::GoBack)
    }
}

/// What the leader's process used in an hour, or in a part of one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// The instance type of the leader's machine, as last seen.
    pub instance_type: String,
    /// Processor time, in ms.
    pub cpu_ms: u64,
    /// Processors that were in use in the busiest minute, in thousandths.
    pub peak_milli_cpu: u64,
    /// The most memory that was in use, in MiB.
    pub memory_mib: u64,
}

/// The last rolls, and the leaders' load.
pub struct Rolls {
    pub(crate) table: Table<EntryId, Roll>,
    /// By the hour since 1970.
    pub(crate) load: Table<u64, Load>,
}

impl Rolls {
    pub(crate) fn new(rolls: u8, load: u8) -> Rolls {
        Rolls {
            table: Table::new(rolls),
            load: Table::new(load),
        }
    }

    /// The rolls that are kept, the oldest first. Only the last one can be under way.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Roll> {
        self.table.iter().map(|(_, roll)| roll)
    }

    /// The roll that is under way.
    pub fn active(&self) -> Option<&Roll> {
        self.iter().next_back().filter(|roll| roll.end().is_none())
    }

    /// The load of the last measured hours, the oldest first.
    pub fn load(&self) -> impl Iterator<Item = &Load> {
        self.load.iter().map(|(_, load)| load)
    }

    fn begin(
        &mut self,
        context: &Context,
        after: EntryId,
        plan: &RollPlan,
        why: &str,
    ) -> Result<(), CommandError> {
        if self.active().is_some() || self.iter().next_back().map_or(0, |last| last.id) != after {
            return Err(CHANGED);
        }
        let roll = Roll {
            id: context.id,
            by: context.by.actor.clone(),
            plan: plan.clone(),
            steps: Vec::new(),
        };
        self.table.insert(context.id, roll);
        self.record(context, Step::Begin, why);
        if self.table.len() > ROLLS_KEPT {
            let oldest = self.iter().next().map(|roll| roll.id);
            self.table.remove(&oldest.expect("there are some"));
        }
        Ok(())
    }

    fn may_add(&self, id: EntryId, after: usize, step: &Step) -> bool {
        self.active().is_some_and(|roll| {
            let fits = match step {
                Step::Begin => false,
                Step::GoBack => !roll.goes_back(),
                Step::Select { change } | Step::Replace { change, .. } | Step::CaughtUp { change } => {
                    *change < roll.plan.changes.len()
                }
                Step::HandOver { .. } | Step::End(_) => true,
            };
            let has_room = after < ROLL_STEPS_MAX || matches!(step, Step::End(_));
            roll.id == id && roll.steps.len() == after && fits && has_room
        })
    }

    /// Adds a step to the roll that is under way, if there is one.
    pub(crate) fn record(&mut self, context: &Context, step: Step, why: &str) {
        let active = self.active().map(|roll| roll.id);
        if let Some(roll) = active.and_then(|id| self.table.get_mut(&id)) {
            let (at, why) = (context.at, why.to_owned());
            roll.steps.push(StepRecord { at, step, why });
        }
    }

    fn add_load(&mut self, at: Time, more: &Load) {
        let before = self.load.get(&hour_of(at)).cloned().unwrap_or_default();
        let sum = Load {
            instance_type: more.instance_type.clone(),
            cpu_ms: before.cpu_ms.saturating_add(more.cpu_ms),
            peak_milli_cpu: before.peak_milli_cpu.max(more.peak_milli_cpu),
            memory_mib: before.memory_mib.max(more.memory_mib),
        };
        self.load.insert(hour_of(at), sum);
        if self.load.len() > LOAD_HOURS_KEPT {
            let oldest = self.load.iter().next().map(|(hour, _)| *hour);
            self.load.remove(&oldest.expect("there are some"));
        }
    }

    pub(crate) fn check(&self) {
        self.table.check();
        assert!(self.table.len() <= ROLLS_KEPT);
        assert!(
            self.iter().rev().skip(1).all(|roll| roll.end().is_some()),
            "only the last roll can be under way"
        );
    }
}

const CHANGED: CommandError = CommandError::Changed {
    field: "roll",
    what: "roll",
};

impl State {
    pub(crate) fn roll_command(
        &mut self,
        context: &mut Context,
        command: &RollCommand,
    ) -> Result<Reply, CommandError> {
        match command {
            RollCommand::Begin { after, plan, why } => self.rolls.begin(context, *after, plan, why)?,
            RollCommand::Step {
                roll,
                after,
                step,
                why,
            } => {
                if !self.rolls.may_add(*roll, *after, step) {
                    return Err(CHANGED);
                }
                self.rolls.record(context, step.clone(), why);
            }
            RollCommand::Generation { change, why } => self.change_generations(context, change, why)?,
            RollCommand::Load(load) => self.rolls.add_load(context.at, load),
        }
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_roll_excuses_only_the_server_that_it_waits_for() {
        let selection = Selection {
            template: String::new(),
            versions: BTreeMap::new(),
        };
        let changes = vec![ServerChange {
            group: String::new(),
            address: "10.0.0.1".into(),
            from: selection.clone(),
            to: selection,
            switches_template: false,
        }];
        let plan = RollPlan {
            goal: Goal::Release,
            allows_downtime: false,
            changes,
        };
        let mut roll = Roll {
            id: 1,
            by: String::new(),
            plan,
            steps: Vec::new(),
        };
        let mut after = |step| {
            roll.steps.push(StepRecord {
                at: Time(0),
                step,
                why: String::new(),
            });
            ["10.0.0.1:7411", "10.0.0.10:7411"].map(|peer| roll.replaces(peer))
        };
        let replace = Step::Replace {
            change: 0,
            machine: InstanceId("i-1".into()),
            process: 0,
        };
        assert_eq!(after(replace), [true, false]);
        assert_eq!(after(Step::GoBack), [false, false]);
    }
}
