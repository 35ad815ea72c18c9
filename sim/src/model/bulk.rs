//! Bulk jobs, and jobs that go on. The model knows no costs, so it learns from the state which jobs stop and go on.

use rebound_core::command::{Command, Entry, Open};
use rebound_core::event::Fact;
use rebound_core::state::bulk::BulkStep;
use rebound_core::state::{Applied, State};
use rebound_core::types::JobId;

use super::{DeadlineRule, Model};

/// How many tasks a job says that it will have; 0: it does not say.
pub(super) fn total(open: &Open) -> u64 {
    open.bulk.as_ref().map_or(0, |bulk| bulk.total)
}

impl Model {
    pub(super) fn lacks_tasks(&self, job: JobId) -> bool {
        self.totals
            .get(&job)
            .is_some_and(|total| self.tasks[&job] < *total)
    }

    /// The tasks of a job that have ended, in order.
    pub fn ended_tasks(&self, job: JobId) -> impl Iterator<Item = u64> {
        self.ended
            .range((job, 0)..(job, u64::MAX))
            .map(|((_, task), _)| *task)
    }

    pub(super) fn follow_bulk(&mut self, entry: &Entry, applied: &Applied, state: &State) {
        let is_resumed = || {
            applied
                .events
                .iter()
                .any(|event| matches!(event.fact, Fact::JobResumed { .. }))
        };
        match &entry.command {
            Command::Bulk {
                job,
                step: BulkStep::StopAtLimit { .. },
            } if applied.reply.is_ok() => self.cancel(*job),
            Command::ResumeJob(resume) if is_resumed() => self.resume(resume.job, state),
            _ => {}
        }
    }

    fn resume(&mut self, job: JobId, state: &State) {
        let Some((_, record)) = state.jobs.get(job) else {
            return;
        };
        self.cancelled.remove(&job);
        self.closed.insert(job);
        self.failures.retain(|(of, _), _| *of != job);
        let was_late_to = self.late_to.insert(job, record.late_to).unwrap_or(0);
        let fresh = self.fresh.entry(job).or_default();
        *fresh = was_late_to.max(*fresh);
        self.lasts.insert(job, DeadlineRule::To(record.deadline));
        for (_, (_, due)) in self.appends.range_mut((job, record.late_to)..(job, u64::MAX)) {
            *due = record.deadline;
        }
    }
}
