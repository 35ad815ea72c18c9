//! Commands about workers: they join, drain, take work again, leave, or are lost. The leader decides when a lease ends:
//! see `Leader::silent` in `leader.rs`.

use super::workers::Standing;
use crate::command::Join;
use crate::event::Fact;
use crate::limits::WORKERS_MAX;
use crate::reply::{Rejected, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, InstanceId, WorkerId};

impl State {
    pub(crate) fn worker_joined(&mut self, context: &mut Context, join: &Join) -> Result<Reply, Rejected> {
        if let Some(earlier) = self.workers.named(&join.name) {
            let same = self
                .workers
                .get(earlier)
                .is_some_and(|worker| worker.join == *join);
            if same {
                // The same agent process asked twice to join: its first session continues.
                return Ok(Reply::Joined { worker: earlier });
            }
            self.lose(context, earlier, "its machine joined again");
        }
        if self.workers.live_count() >= WORKERS_MAX {
            return Err(Rejected::TooMany {
                field: "name",
                limit: WORKERS_MAX as u64,
                what: "workers at once",
            });
        }
        let worker = WorkerId(context.id);
        self.workers.join(worker, join.clone(), context.at);
        context.tell(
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

    pub(crate) fn worker_lost(&mut self, context: &mut Context, worker: WorkerId) -> Result<Reply, Rejected> {
        if self.workers.live(worker).is_some() {
            self.lose(context, worker, "it fell silent for a whole lease");
        }
        Ok(Reply::Done)
    }

    fn lose(&mut self, context: &mut Context, worker: WorkerId, why: &str) {
        let tasks = self.free_worker(context, worker);
        self.workers.end(worker, Standing::Lost, why, context.at);
        context.tell(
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
    ) -> Result<Reply, Rejected> {
        let live = self.workers.live(worker).ok_or(Rejected::NotFound {
            what: "worker",
            id: worker.0,
        })?;
        if live.standing == Standing::Active {
            self.workers.get_mut(worker).expect("just found").standing = Standing::Draining;
            // Draining is part of the worker's desired set, so the worker must be sent a new one although no run
            // changes.
            self.runs.touch(worker);
            context.tell(EnvId::default(), None, Fact::WorkerDraining { worker });
        }
        Ok(Reply::Done)
    }

    /// Undoes a drain. Rejected for a worker on a machine that the cluster bought, because such a worker drains only as
    /// the first step of releasing its machine.
    pub(crate) fn worker_resume(
        &mut self,
        context: &mut Context,
        worker: WorkerId,
    ) -> Result<Reply, Rejected> {
        let live = self.workers.live(worker).ok_or(Rejected::NotFound {
            what: "worker",
            id: worker.0,
        })?;
        if live.standing == Standing::Active {
            return Ok(Reply::Done);
        }
        if self.machines.of_worker(worker).is_some() {
            let why = "the cluster bought its machine and is releasing it; if there is work, it buys another";
            return Err(Rejected::Invalid {
                field: "worker",
                why: why.to_owned(),
            });
        }
        self.workers.get_mut(worker).expect("just found").standing = Standing::Active;
        // Whether the worker drains is part of its desired set, so the worker must be sent a new one.
        self.runs.touch(worker);
        context.tell(EnvId::default(), None, Fact::WorkerResumed { worker });
        Ok(Reply::Done)
    }

    pub(crate) fn worker_left(&mut self, context: &mut Context, worker: WorkerId) -> Result<Reply, Rejected> {
        if self.workers.live(worker).is_none() {
            return Ok(Reply::Done);
        }
        // The worker said that it has nothing left. Tasks that the state still assigns to it had not reached it yet,
        // and go back into the queue.
        self.free_worker(context, worker);
        self.workers
            .end(worker, Standing::Left, "it said good-bye", context.at);
        context.tell(EnvId::default(), None, Fact::WorkerLeft { worker });
        Ok(Reply::Done)
    }
}
