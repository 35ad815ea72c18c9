//! What a bulk job has beside its record: the columns of its rows, a limit on its cost, and a destination for its
//! results. Start with [`Bulk`].
//!
//! The leader's server writes the results in numbered parts. The log fixes the tasks of a part before the part is written.
//! So any leader writes the same rows under the same name, however late, and each task is in exactly one part.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::jobs::{Job, Phase};
use crate::event::Fact;
use crate::limits::PART_RANGES_MAX;
use crate::records::table::Table;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, JobId, MicroUsd};

/// What a client has asked of a bulk job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BulkTerms {
    /// How many tasks the job will have; 0: not known.
    pub total: u64,
    /// The columns of its rows. Each has its name, and the number of its kind in the protocol.
    pub columns: Vec<(String, i32)>,
    /// Where its results go; empty: nowhere.
    pub destination: String,
    /// The job stops when its cost reaches this; 0: never.
    pub max_cost: MicroUsd,
}

impl BulkTerms {
    /// Its size in the log, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.destination.len() + self.columns.iter().map(|(name, _)| name.len() + 3).sum::<usize>()
    }
}

/// The record of a bulk job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bulk {
    /// What the client has asked.
    pub terms: BulkTerms,
    /// True if the job is cancelled because of its limit on cost.
    pub is_at_limit: bool,
    /// True if the job has ended, and nothing is left to write.
    pub is_settled: bool,
    /// How many parts are written. This is also the number of the next one.
    pub parts: u32,
    /// How many results these parts have.
    pub rows: u64,
    /// The tasks of the next part, once they are fixed.
    pub writing: Vec<Range<u64>>,
    /// The tasks that are in no part, in order. The last range has no end.
    left: Vec<Range<u64>>,
}

/// A change of a bulk job that the leader proposes. One that no longer fits changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkStep {
    /// Cancels the job if its cost has reached its limit. The attempts that still run have cost `running` so far.
    StopAtLimit { running: MicroUsd },
    /// Fixes the tasks of the next part, in order. All have ended, and none is in another part.
    BeginPart { number: u32, tasks: Vec<Range<u64>> },
    /// The part with this number is at the destination.
    PartWritten { number: u32 },
    /// The destination has all results. `is_marked`: it also has the marker, which only a job that is done gets.
    Settle { is_marked: bool },
}

/// The records of all bulk jobs.
pub struct BulkJobs {
    pub(crate) table: Table<(EnvId, JobId), Bulk>,
    unsettled: BTreeSet<(EnvId, JobId)>,
}

fn count(tasks: &[Range<u64>]) -> u64 {
    tasks.iter().map(|range| range.end - range.start).sum()
}

/// `from` without `tasks`; `None` unless these are in order, and each lies within one range of `from`.
fn without(from: &[Range<u64>], tasks: &[Range<u64>]) -> Option<Vec<Range<u64>>> {
    let (mut tasks, mut rest) = (tasks.iter().peekable(), Vec::new());
    for range in from {
        let mut start = range.start;
        while let Some(taken) =
            tasks.next_if(|next| start <= next.start && next.start < next.end && next.end <= range.end)
        {
            rest.push(start..taken.start);
            start = taken.end;
        }
        rest.push(start..range.end);
    }
    rest.retain(|range| !range.is_empty());
    tasks.peek().is_none().then_some(rest)
}

impl BulkJobs {
    pub(crate) fn new(number: u8) -> BulkJobs {
        BulkJobs {
            table: Table::new(number),
            unsettled: BTreeSet::new(),
        }
    }

    /// The record of a job, if it is a bulk job.
    pub fn get(&self, env: EnvId, id: JobId) -> Option<&Bulk> {
        self.table.get(&(env, id))
    }

    /// The bulk jobs that run, or have results to write.
    pub fn unsettled(&self) -> impl Iterator<Item = (EnvId, JobId, &Bulk)> {
        self.unsettled
            .iter()
            .filter_map(|&(env, id)| Some((env, id, self.get(env, id)?)))
    }

    /// True for a bulk job that runs, or has results to write.
    pub fn is_unsettled(&self, env: EnvId, id: JobId) -> bool {
        self.unsettled.contains(&(env, id))
    }

    /// How many tasks a job will have, if it has said so.
    pub(super) fn total(&self, env: EnvId, id: JobId) -> Option<u64> {
        Some(self.get(env, id)?.terms.total).filter(|total| *total > 0)
    }

    pub(super) fn insert(&mut self, env: EnvId, id: JobId, terms: BulkTerms) {
        let bulk = Bulk {
            terms,
            is_at_limit: false,
            is_settled: false,
            parts: 0,
            rows: 0,
            writing: Vec::new(),
            left: Vec::from_iter(Some(0..u64::MAX)),
        };
        self.table.insert((env, id), bulk);
        self.unsettled.insert((env, id));
    }

    pub(super) fn remove(&mut self, env: EnvId, id: JobId) {
        self.table.remove(&(env, id));
        self.unsettled.remove(&(env, id));
    }

    pub(super) fn job_ended(&mut self, env: EnvId, id: JobId) {
        if self
            .get(env, id)
            .is_some_and(|bulk| bulk.terms.destination.is_empty())
        {
            self.settle(env, id);
        }
    }

    pub(super) fn job_resumed(&mut self, env: EnvId, id: JobId, max_cost: Option<MicroUsd>) {
        if max_cost.is_some() && self.get(env, id).is_none() {
            self.insert(env, id, BulkTerms::default());
        }
        if let Some(bulk) = self.table.get_mut(&(env, id)) {
            (bulk.is_at_limit, bulk.is_settled) = (false, false);
            bulk.terms.max_cost = max_cost.unwrap_or(bulk.terms.max_cost);
            self.unsettled.insert((env, id));
        }
    }

    fn get_mut(&mut self, env: EnvId, id: JobId) -> &mut Bulk {
        self.table.get_mut(&(env, id)).expect("a bulk job")
    }

    fn settle(&mut self, env: EnvId, id: JobId) {
        self.get_mut(env, id).is_settled = true;
        self.unsettled.remove(&(env, id));
    }

    fn index(&self) -> BTreeSet<(EnvId, JobId)> {
        let unsettled = self.table.iter().filter(|(_, bulk)| !bulk.is_settled);
        unsettled.map(|(key, _)| *key).collect()
    }

    pub(crate) fn reindex(&mut self) {
        self.unsettled = self.index();
    }
}

impl State {
    /// True if all tasks of a job have ended, but its destination lacks some results or the marker. Clients then see the
    /// job as closed, so that they read no results too early.
    pub fn is_delivering(&self, env: EnvId, id: JobId, job: &Job) -> bool {
        job.phase == Phase::Done && self.bulk.is_unsettled(env, id)
    }

    /// The first ended tasks of a bulk job that are in no part: at most `rows`, and no more than one part can name.
    pub fn unwritten(&self, env: EnvId, id: JobId, mut rows: u64) -> Vec<Range<u64>> {
        let Some((bulk, job)) = self.bulk.get(env, id).zip(self.jobs.get_in(env, id)) else {
            return Vec::new();
        };
        let mut found = Vec::new();
        for left in &bulk.left {
            // Look no further than needed, since millions may have ended.
            let (mut from, end) = (left.start, left.end.min(job.fresh));
            while from < end && rows > 0 && found.len() < PART_RANGES_MAX {
                let to = end.min(from.saturating_add(rows));
                let ended = self.jobs.ranges((env, id), from..to, true);
                for range in ended.take(PART_RANGES_MAX - found.len()) {
                    rows -= range.end - range.start;
                    found.push(range);
                }
                from = to;
            }
        }
        found
    }

    pub(crate) fn bulk_step(
        &mut self,
        context: &mut Context,
        id: JobId,
        step: &BulkStep,
    ) -> Result<Reply, CommandError> {
        let outdated = CommandError::Changed {
            field: "job",
            what: "job",
        };
        let found = self
            .jobs
            .get(id)
            .and_then(|(env, job)| Some((env, job, self.bulk.get(env, id)?)));
        let (env, job, bulk) = found
            .filter(|(.., bulk)| !bulk.is_settled)
            .ok_or(outdated.clone())?;
        let has_destination = !bulk.terms.destination.is_empty();
        match step {
            BulkStep::StopAtLimit { running }
                if job.phase.is_live()
                    && (1..=job.cost.saturating_add(running.0)).contains(&bulk.terms.max_cost.0) =>
            {
                // The attempts are lost, but their time was paid for.
                if running.0 > 0 {
                    self.jobs.count_cost(env, id, running.0);
                }
                self.bulk.get_mut(env, id).is_at_limit = true;
                self.cancel_now(context, env, id);
            }
            BulkStep::BeginPart { number, tasks }
                if has_destination && *number == bulk.parts && bulk.writing.is_empty() =>
            {
                let has_ended = |range: &Range<u64>| {
                    range.end <= job.tasks && self.jobs.unended_in(env, id, range.clone()) == 0
                };
                let left =
                    without(&bulk.left, tasks).filter(|_| !tasks.is_empty() && tasks.iter().all(has_ended));
                let (left, bulk) = (left.ok_or(outdated)?, self.bulk.get_mut(env, id));
                (bulk.left, bulk.writing) = (left, tasks.clone());
            }
            BulkStep::PartWritten { number } if *number == bulk.parts && !bulk.writing.is_empty() => {
                let bulk = self.bulk.get_mut(env, id);
                let rows = count(&std::mem::take(&mut bulk.writing));
                (bulk.parts, bulk.rows) = (bulk.parts + 1, bulk.rows + rows);
                self.jobs.get_mut(env, id).expect("just found").changed = context.id;
                context.emit(env, Some(id), Fact::PartWritten { rows });
            }
            BulkStep::Settle { is_marked }
                if !job.phase.is_live()
                    && *is_marked == (job.phase == Phase::Done)
                    && bulk.rows == job.succeeded + job.failed =>
            {
                self.bulk.settle(env, id);
                self.jobs.get_mut(env, id).expect("just found").changed = context.id;
                context.emit(env, Some(id), Fact::JobDelivered);
            }
            _ => return Err(outdated),
        }
        Ok(Reply::Done)
    }

    /// Each record belongs to a job. Its parts have only tasks that have ended, and a settled job has all those in parts.
    pub(crate) fn check_bulk(&self) {
        self.bulk.table.check();
        assert_eq!(self.bulk.unsettled, self.bulk.index(), "unsettled jobs");
        for (&(env, id), bulk) in self.bulk.table.iter() {
            let job = self.jobs.get_in(env, id).expect("a bulk job exists");
            let all = Vec::from_iter(Some(0..u64::MAX));
            let in_parts = without(&all, &bulk.left).expect("what is left is in order");
            assert_eq!(
                count(&in_parts),
                bulk.rows + count(&bulk.writing),
                "rows of job {id}"
            );
            let has_ended = |range: &Range<u64>| self.jobs.unended_in(env, id, range.clone()) == 0;
            assert!(in_parts.iter().all(has_ended), "parts of job {id}");
            let is_whole = bulk.terms.destination.is_empty() || bulk.rows == job.succeeded + job.failed;
            assert!(
                !bulk.is_settled || (is_whole && !job.phase.is_live()),
                "job {id} is settled too early"
            );
            assert!(
                bulk.terms.total == 0 || job.tasks <= bulk.terms.total,
                "tasks of job {id}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_takes_only_tasks_that_are_left_and_each_once() {
        let left = [2..4, 6..20];
        assert_eq!(
            without(&left, &[2..3, 8..9, 9..12]),
            Some(vec![3..4, 6..8, 12..20])
        );
        for wrong in [
            [3..7, 8..9],
            [6..9, 8..10],
            [8..9, 2..3],
            [2..3, 7..7],
            [0..1, 2..3],
        ] {
            assert_eq!(without(&left, &wrong), None, "{wrong:?}");
        }
    }
}
