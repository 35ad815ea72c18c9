//! The command that carries out the leader's plan of which worker gets which tasks. Each assignment in the plan is
//! checked against the current state. One that is no longer valid is dropped, and an event reports that.

use super::runs::{Run, RunKey};
use crate::command::{Assign, Plan};
use crate::event::Fact;
use crate::reply::{CommandError, Reply};
use crate::state::work::workers::SessionState;
use crate::state::{Context, State};
use crate::types::{EnvId, Fence, JobId, Time};

impl State {
    pub(crate) fn apply_plan(&mut self, context: &mut Context, plan: &Plan) -> Result<Reply, CommandError> {
        let mut runs = 0;
        for piece in &plan.reassign {
            runs += usize::from(self.reassign(context, piece));
        }
        for piece in &plan.assign {
            match self.assignment_fits(context.at, piece) {
                Ok(env) => {
                    self.assign(context, env, piece);
                    runs += 1;
                }
                Err(why) => {
                    let Assign {
                        worker,
                        job,
                        first,
                        count,
                        ..
                    } = *piece;
                    let env = self.jobs.get(job).map(|(env, _)| env).unwrap_or_default();
                    context.emit(
                        env,
                        Some(job),
                        Fact::PieceDropped {
                            worker,
                            first,
                            count,
                            why,
                        },
                    );
                }
            }
        }
        Ok(Reply::PlanApplied {
            runs,
            dropped: plan.assign.len() + plan.reassign.len() - runs,
        })
    }

    fn assignment_fits(&self, at: Time, piece: &Assign) -> Result<EnvId, &'static str> {
        let (env, job) = self.jobs.get(piece.job).ok_or("no such job")?;
        if !job.phase.is_live() {
            return Err("the job has ended");
        }
        let end = piece
            .first
            .checked_add(piece.count)
            .filter(|end| *end <= job.tasks)
            .ok_or("no such tasks")?;
        if piece.count == 0 {
            return Err("no tasks");
        }
        let worker = self.workers.get(piece.worker).ok_or("no such worker")?;
        if worker.state != SessionState::Active {
            return Err("the worker takes no work");
        }
        let spec = self.specs.get(job.spec).ok_or("no such spec")?;
        if !worker.join.has_recogniser(spec) {
            return Err("the worker has no such recogniser");
        }
        if !self.recognisers.gets_photos(spec) {
            return Err("its version is on trial or broken");
        }
        if !self.allows(env, &worker.join.pool.region) {
            return Err("the worker is where its environment's photos may not go");
        }
        let again = |task: u64| {
            let retry = self.retries.get(env, piece.job, task);
            // The leader planned with a clock that may be ahead of this entry's time. So check again that the task's
            // retry backoff has ended.
            retry.is_some_and(|retry| retry.waiting.is_some_and(|until| until <= at))
        };
        let waits = |task: u64| job.is_never_assigned(task) || again(task);
        // Tasks are given for the first time in the order of their indexes. Only tasks that are already late may be
        // skipped.
        let in_order = piece.first <= job.fresh.max(job.late_to);
        if !in_order || !(piece.first..end).all(waits) {
            return Err("the tasks do not wait");
        }
        let holds = self.environments.get(env).map_or(0, |one| one.counts.assigned);
        if holds.saturating_add(piece.count) > self.quota(env).assigned {
            return Err("its environment holds as many as it may");
        }
        Ok(env)
    }

    fn assign(&mut self, context: &mut Context, env: EnvId, piece: &Assign) {
        let id = piece.job;
        let fence = Fence(context.index);
        let end = piece.first + piece.count;
        let job = self.jobs.get_mut(env, id).expect("it fits");
        let fresh_before = job.fresh;
        if fresh_before < piece.first {
            job.behind.push((fresh_before, piece.first));
        }
        job.fresh = job.fresh.max(end);
        job.assigned += piece.count;
        job.changed = context.id;
        let spec = job.spec;
        for task in piece.first..end.min(fresh_before) {
            let job = self.jobs.get_mut(env, id).expect("it fits");
            if !job.take_behind(task) {
                self.retries.assign(env, id, task, fence);
            }
        }
        let key = RunKey {
            env,
            job: id,
            last: end - 1,
        };
        self.runs.insert(
            key,
            Run {
                first: piece.first,
                fence,
                worker: piece.worker,
                spec,
            },
        );
        self.workers.get_mut(piece.worker).expect("it fits").last_assigned = context.index;
        let mut counts = self.environments.counts_mut(env);
        counts.waiting -= piece.count;
        counts.assigned += piece.count;
        drop(counts);
        self.requeue(env, id);
        self.record_first_assignment(piece.worker, context.at);
        self.emit_assigned(context, env, id, piece, fence);
    }

    fn emit_assigned(&self, context: &mut Context, env: EnvId, id: JobId, piece: &Assign, fence: Fence) {
        let Assign {
            worker, first, count, ..
        } = *piece;
        context.emit(
            env,
            Some(id),
            Fact::RunAssigned {
                worker,
                first,
                count,
                fence,
            },
        );
    }
}
