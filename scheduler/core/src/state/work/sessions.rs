//! Commands about workers: they join, drain, take work again, leave, or are lost. The leader decides when a lease ends:
//! see `Leader::expired_workers` in `leader.rs`.

use super::workers::SessionState;
use crate::command::Join;
use crate::event::Fact;
use crate::limits::WORKERS_MAX;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, InstanceId, WorkerId};

impl State {
    pub(crate) fn worker_joined(
        &mut self,
        context: &mut Context,
        join: &Join,
    ) -> Result<Reply, CommandError> {
        self.check_not_revoked(&join.name, None)?;
        if self.version() >= crate::version::PUSH {
            self.recognisers.note_installed(join, context.at);
        }
        if let Some(earlier) = self.workers.named(&join.name) {
            let known = self.workers.get_mut(earlier).expect("a live session");
            // A worker that joined before the cluster knew of pushed versions now says what it offers to them.
            if [
                join.clone(),
                join.clone().before_bulk(),
                join.clone().without_disk(),
                join.clone().before_push(),
            ]
            .contains(&known.join)
            {
                known.join = join.clone();
                // The same agent process asked twice to join: its first session continues.
                return Ok(Reply::Joined { worker: earlier });
            }
            self.lose(context, earlier, "its machine joined again");
        }
        if self.workers.live_count() >= WORKERS_MAX {
            return Err(CommandError::TooMany {
                field: "name",
                limit: WORKERS_MAX as u64,
                what: "workers at once",
            });
        }
        let worker = WorkerId(context.id);
        self.workers.join(worker, join.clone(), context.at);
        context.emit(
            EnvId::default(),
            None,
            Fact::WorkerJoined {
                worker,
                name: join.name.clone(),
            },
        );
        self.machine_joined(context, &InstanceId(join.name.clone()), worker);
        Ok(Reply::Joined { worker })
    }

    pub(crate) fn worker_lost(
        &mut self,
        context: &mut Context,
        worker: WorkerId,
    ) -> Result<Reply, CommandError> {
        if self.workers.live(worker).is_some() {
            self.lose(context, worker, "it fell silent for a whole lease");
        }
        Ok(Reply::Done)
    }

    pub(crate) fn lose(&mut self, context: &mut Context, worker: WorkerId, why: &str) {
        let tasks = self.free_worker(context, worker);
        self.workers.end(worker, SessionState::Lost, why, context.at);
        context.emit(
            EnvId::default(),
            None,
            Fact::WorkerLost {
                worker,
                tasks,
                why: why.to_owned(),
            },
        );
    }

    pub(crate) fn worker_drain(
        &mut self,
        context: &mut Context,
        worker: WorkerId,
    ) -> Result<Reply, CommandError> {
        let live = self.workers.live(worker).ok_or(CommandError::NotFound {
            what: "worker",
            id: worker.0,
        })?;
        if live.state == SessionState::Active {
            self.workers.get_mut(worker).expect("just found").state = SessionState::Draining;
            // Draining is part of the worker's desired set, so the worker must be sent a new one although no run
            // changes.
            self.runs.touch(worker);
            context.emit(EnvId::default(), None, Fact::WorkerDraining { worker });
        }
        Ok(Reply::Done)
    }

    /// Undoes a drain. Rejected for a worker on a machine that the cluster bought, because such a worker drains only as
    /// the first step of releasing its machine.
    pub(crate) fn worker_resume(
        &mut self,
        context: &mut Context,
        worker: WorkerId,
    ) -> Result<Reply, CommandError> {
        let live = self.workers.live(worker).ok_or(CommandError::NotFound {
            what: "worker",
            id: worker.0,
        })?;
        if live.state == SessionState::Active {
            return Ok(Reply::Done);
        }
        if self.machines.of_worker(worker).is_some() {
            let why = "the cluster bought its machine and is releasing it; if there is work, it buys another";
            return Err(CommandError::Invalid {
                field: "worker",
                why: why.to_owned(),
            });
        }
        self.workers.get_mut(worker).expect("just found").state = SessionState::Active;
        // Whether the worker drains is part of its desired set, so the worker must be sent a new one.
        self.runs.touch(worker);
        context.emit(EnvId::default(), None, Fact::WorkerResumed { worker });
        Ok(Reply::Done)
    }

    pub(crate) fn worker_left(
        &mut self,
        context: &mut Context,
        worker: WorkerId,
    ) -> Result<Reply, CommandError> {
        if self.workers.live(worker).is_none() {
            return Ok(Reply::Done);
        }
        // The worker said that it has nothing left. Tasks that the state still assigns to it had not reached it yet,
        // and go back into the queue.
        self.free_worker(context, worker);
        self.workers
            .end(worker, SessionState::Left, "it said good-bye", context.at);
        context.emit(EnvId::default(), None, Fact::WorkerLeft { worker });
        Ok(Reply::Done)
    }
}
