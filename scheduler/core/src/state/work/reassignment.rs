//! Taking tasks back: a part of a run, usually its end, moves to another worker and gets a new fence. The rest of the
//! run keeps its worker and its fence.

use bytes::Bytes;

use super::retries::Retry;
use super::runs::{Run, RunKey};
use crate::command::Reassign;
use crate::event::{Cause, Fact};
use crate::limits::REASSIGNMENTS_MAX;
use crate::records::kept::AttemptRecord;
use crate::records::key::attempt_key;
use crate::records::table::encode;
use crate::state::work::workers::SessionState;
use crate::state::{Context, State};
use crate::types::{EnvId, Fence};

impl State {
    /// Moves tasks to another worker, as the leader planned, if the move is still valid in the current state. Returns
    /// true if the tasks were moved.
    pub(crate) fn reassign(&mut self, context: &mut Context, piece: &Reassign) -> bool {
        let fits = self.reassignment_fits(piece);
        match &fits {
            Ok((key, run)) => self.take_back(context, piece, *key, *run),
            Err(why) => self.emit_not_reassigned(context, piece, why),
        }
        fits.is_ok()
    }

    fn emit_not_reassigned(&self, context: &mut Context, piece: &Reassign, why: &'static str) {
        let env = self.jobs.get(piece.job).map(|(env, _)| env);
        let fact = Fact::PieceDropped {
            worker: piece.to,
            first: piece.first,
            count: piece.count,
            why,
        };
        context.emit(env.unwrap_or_default(), Some(piece.job), fact);
    }

    fn reassignment_fits(&self, piece: &Reassign) -> Result<(RunKey, Run), &'static str> {
        let (env, job) = self.jobs.get(piece.job).ok_or("no such job")?;
        if !job.phase.is_live() {
            return Err("the job has ended");
        }
        let last = piece.count.checked_sub(1).ok_or("no tasks")?;
        let last = piece.first.checked_add(last).ok_or("no such tasks")?;
        let held = self.runs.of_task(env, piece.job, piece.first);
        let (key, run) = held
            .filter(|(key, run)| (run.worker, run.fence) == (piece.from, piece.fence) && last <= key.last)
            .ok_or("its worker does not hold them any more")?;
        let worker = self.workers.get(piece.to).ok_or("no such worker")?;
        if worker.state != SessionState::Active || piece.to == piece.from {
            return Err("the worker takes no work");
        }
        let spec = self.specs.get(run.spec).ok_or("no such spec")?;
        if !worker.join.has_recogniser(spec) {
            return Err("the worker has no such recogniser");
        }
        if !self.allows(env, &worker.join.pool.region) {
            return Err("the worker is where its environment's photos may not go");
        }
        let fixed = self
            .retries
            .last_with(env, piece.job, piece.first..=last, |retry| self.is_pinned(retry));
        match fixed {
            Some(_) => Err("the tasks stay where they are"),
            None => Ok((key, run)),
        }
    }

    /// True if a task must not be moved to another worker: it is a suspect, which two workers must never run at once,
    /// or it has already been moved the maximum number of times.
    pub(crate) fn is_pinned(&self, retry: &Retry) -> bool {
        retry.deaths > 0 || retry.reassigned >= REASSIGNMENTS_MAX
    }

    fn take_back(&mut self, context: &mut Context, piece: &Reassign, key: RunKey, run: Run) {
        let fence = Fence(context.index);
        self.runs.release(key, piece.first, piece.count);
        let last = piece.first + piece.count - 1;
        let moved = Run {
            first: piece.first,
            fence,
            worker: piece.to,
            ..run
        };
        self.runs.insert(RunKey { last, ..key }, moved);
        for task in piece.first..=last {
            self.retries.reassign(key.env, key.job, task, fence);
            self.keep_taken_back(context, key.env, piece, task);
        }
        let job = self.jobs.get_mut(key.env, key.job).expect("a run's job");
        job.changed = context.id;
        self.workers.get_mut(piece.to).expect("it fits").last_assigned = context.index;
        let fact = Fact::RunReassigned {
            from: piece.from,
            to: piece.to,
            first: piece.first,
            count: piece.count,
            was: piece.fence,
            fence,
        };
        context.emit(key.env, Some(key.job), fact);
    }

    /// Records the attempt that was taken back in the task's history.
    fn keep_taken_back(&mut self, context: &mut Context, env: EnvId, piece: &Reassign, task: u64) {
        let record = AttemptRecord {
            fence: piece.fence,
            worker: piece.from,
            cause: Cause::TakenBack,
            message: Bytes::from_static(b"another worker would end it sooner"),
            at: context.at,
            steps: Default::default(),
        };
        let (key, value) = (attempt_key(env, piece.job, task, context.index), encode(&record));
        let job = self.jobs.get_mut(env, piece.job).expect("a run's job");
        job.keep(&key, &value);
        context.kept.push((key, value));
    }
}
