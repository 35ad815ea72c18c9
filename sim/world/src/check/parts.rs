//! Invariant J9: a destination that has all results of a job has each task that has ended in exactly one part.

use std::collections::BTreeMap;

use rebound_core::command::{Command, Entry};
use rebound_core::state::Applied;
use rebound_core::state::bulk::BulkStep;
use rebound_core::types::JobId;
use rebound_sim::model::Model;

/// What the destinations have: the tasks of each part, and whether it is written.
#[derive(Default)]
pub struct Parts(BTreeMap<(JobId, u32), (Vec<u64>, bool)>);

impl Parts {
    /// Checks an entry that the model has just applied. The error is a violation.
    pub fn check(
        &mut self,
        model: &Model,
        entry: &Entry,
        applied: &Applied,
        count: &mut impl FnMut(&'static str),
    ) -> Result<(), String> {
        let (Command::Bulk { job, step }, Ok(_)) = (&entry.command, &applied.reply) else {
            return Ok(());
        };
        match step {
            BulkStep::StopAtLimit { .. } => count("jobs stopped at their limit"),
            BulkStep::BeginPart { number, tasks } => {
                let tasks = tasks.iter().cloned().flatten().collect();
                if self.0.insert((*job, *number), (tasks, false)).is_some() {
                    return Err(format!("J9: part {number} of job {job} gets other tasks"));
                }
            }
            BulkStep::PartWritten { number } => self.0.entry((*job, *number)).or_default().1 = true,
            BulkStep::Settle { .. } => {
                let written = self
                    .0
                    .range((*job, 0)..(*job, u32::MAX))
                    .filter(|(_, (_, is_written))| *is_written);
                let mut tasks = Vec::from_iter(written.flat_map(|(_, (tasks, _))| tasks.iter().copied()));
                tasks.sort_unstable();
                if !model.ended_tasks(*job).eq(tasks.iter().copied()) {
                    return Err(format!(
                        "J9: job {job} is settled with the tasks {tasks:?}, and others have ended"
                    ));
                }
                count("jobs delivered");
            }
        }
        Ok(())
    }
}
