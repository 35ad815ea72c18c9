//! Tells which launches are for photos that need another machine, because they have failed on those that were there. Such
//! a launch is no flapping. This record is apart from the leader's, so that the two do not share a mistake.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::event::{Cause, Event, Fact};
use rebound_core::plan::Sizing;
use rebound_core::state::{EndReason, State};
use rebound_core::types::{InstanceId, JobId, WorkerId};

/// A task of which an attempt has failed.
#[derive(Default)]
struct FailedTask {
    on: BTreeSet<InstanceId>,
    /// True if, since the last failure, an idle machine was released that could have tried it.
    was_passed_over: bool,
}

#[derive(Default)]
pub(super) struct FailedTasks {
    tasks: BTreeMap<(JobId, u64), FailedTask>,
    /// The workers whose last attempt has failed.
    failing: BTreeSet<WorkerId>,
}

impl FailedTasks {
    /// Notes attempts that end, and idle machines that are released.
    pub fn record(&mut self, state: &State, event: &Event) {
        match (&event.fact, event.job) {
            (
                Fact::Requeued {
                    worker, task, cause, ..
                },
                Some(job),
            ) if !matches!(cause, Cause::WorkerLost | Cause::TakenBack | Cause::Released) => {
                let task = self.tasks.entry((job, *task)).or_default();
                task.on
                    .extend(state.machines.of_worker(*worker).map(|(id, _)| id.clone()));
                task.was_passed_over = false;
                self.failing.insert(*worker);
            }
            (
                Fact::Recorded {
                    worker,
                    cause: Some(_),
                    ..
                },
                _,
            ) => _ = self.failing.insert(*worker),
            (Fact::Recorded { worker, .. }, _) => _ = self.failing.remove(worker),
            (
                Fact::MachineLetGo {
                    machine,
                    why: EndReason::Idle,
                    ..
                },
                _,
            ) => self.pass_over(state, machine),
            _ => {}
        }
    }

    /// Marks the tasks that a released machine could have tried: it has failed neither them nor its last photo.
    fn pass_over(&mut self, state: &State, machine: &InstanceId) {
        let joined = state.machines.get(machine).and_then(|machine| machine.joined);
        let sound = joined.filter(|(worker, _)| !self.failing.contains(worker));
        let Some(worker) = sound.and_then(|(worker, _)| state.workers.get(worker)) else {
            return;
        };
        for ((job, _), task) in &mut self.tasks {
            let may_run = state
                .jobs
                .get(*job)
                .is_some_and(|(_, job)| state.may_run(&worker.join, job.spec));
            task.was_passed_over |= may_run && !task.on.contains(machine);
        }
    }

    /// True if all photos of a launch have failed before, and no released machine could have tried them.
    pub fn explain(&self, state: &State, launch: &Sizing) -> bool {
        let waits = |((job, task), failed): &(&(JobId, u64), &FailedTask)| {
            !failed.was_passed_over
                && state.jobs.get(*job).is_some_and(|(env, record)| {
                    let retry = state.retries.get(env, *job, *task).unwrap_or_default();
                    record.spec == launch.spec && retry.waiting.is_some()
                })
        };
        (1..=self.tasks.iter().filter(waits).count() as u64).contains(&launch.photos)
    }
}
