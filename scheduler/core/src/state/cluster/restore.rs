//! The command that turns the state of a backup into a new cluster. It is the first command that a restored state
//! applies.

use serde::{Deserialize, Serialize};

use crate::event::{Cause, Fact};
use crate::reply::{CommandError, Reply};
use crate::state::cluster::members::Founder;
use crate::state::cluster::rolls::{RollOutcome, Step};
use crate::state::work::outcomes::LostAttempt;
use crate::state::work::workers::SessionState;
use crate::state::{Context, State};
use crate::types::{ClusterId, EnvId, ReplicaId, Time, WorkerId};
use crate::version::ROLLS;

/// The reason recorded for the end of the old cluster's sessions and attempts.
const WHY: &str = "the cluster was restored from a backup";

/// How many ancestors a cluster remembers.
const ANCESTORS_MAX: usize = 16;

/// What a cluster remembers of the restore that made it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoration {
    /// The time of the backup.
    pub at: Time,
    /// The cluster whose backup it was, last, and before it those from which that one was restored.
    pub ancestors: Vec<ClusterId>,
}

impl State {
    /// Gives the state a new cluster id and new servers.
    ///
    /// All sessions end, because each session belongs to one cluster. The tasks that their workers held go back into
    /// the queue, however many attempts they lost before. There is one exception: a late task fails if its job drops
    /// late photos.
    ///
    /// New fences are greater than this entry's index. The old cluster may have given the same fences after the backup,
    /// but those are valid in no session of the new cluster.
    pub(crate) fn restore(
        &mut self,
        context: &mut Context,
        cluster: &ClusterId,
        founders: &[Founder],
    ) -> Result<Reply, CommandError> {
        let before = self.meta().cluster.clone();
        if before == ClusterId::default() || before == *cluster {
            return Err(CommandError::AlreadyBegun);
        }
        self.meta_mut().cluster = cluster.clone();
        if self.version() >= ROLLS {
            let (at, restored) = (context.at, &mut self.meta_mut().restored);
            let mut ancestors = restored.take().map(|last| last.ancestors).unwrap_or_default();
            ancestors.drain(..ancestors.len().saturating_sub(ANCESTORS_MAX - 1));
            ancestors.push(before.clone());
            *restored = Some(Restoration { at, ancestors });
        }
        let live: Vec<WorkerId> = self.workers.iter_live().map(|(id, _)| id).collect();
        for worker in live {
            let tasks = self.requeue_all(context, worker);
            self.workers.end(worker, SessionState::Lost, WHY, context.at);
            let why = WHY.to_owned();
            context.emit(EnvId::default(), None, Fact::WorkerLost { worker, tasks, why });
        }
        let gone: Vec<ReplicaId> = self.members.iter().map(|(id, _)| id).collect();
        gone.iter().for_each(|id| self.members.remove(*id));
        self.found(context, founders);
        self.rolls.record(context, Step::End(RollOutcome::Failed), WHY);
        let cluster = cluster.clone();
        context.emit(EnvId::default(), None, Fact::Restored { cluster, before });
        Ok(Reply::Done)
    }

    /// Returns the tasks of a worker to the queue, however many attempts they have lost before. Late tasks are dropped
    /// instead if their job drops late photos. Returns how many tasks the worker held.
    fn requeue_all(&mut self, context: &mut Context, worker: WorkerId) -> u64 {
        let mut tasks = 0;
        for (key, run) in self.runs.of_worker(worker) {
            for task in run.first..=key.last {
                let (now_key, now) = self.runs.of_task(key.env, key.job, task).expect("still held");
                let lost = LostAttempt {
                    is_excused: false,
                    steps: Default::default(),
                    worker,
                    fence: now.fence,
                    cause: Cause::WorkerLost,
                    message: WHY.as_bytes(),
                };
                tasks += 1;
                let job = self.jobs.get_in(key.env, key.job).expect("a run's job");
                // Drop a late task here if its job drops late photos: its deadline is already marked as passed, so no
                // later command would drop it.
                if self.is_dropped(job, task) {
                    self.drop_held(context, now_key, task, &lost);
                } else {
                    self.requeue_task(context, key.env, now_key, task, &lost);
                }
            }
        }
        tasks
    }
}
