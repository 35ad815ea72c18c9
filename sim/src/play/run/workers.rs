//! Joins the simulated workers to the cluster, and wakes them when they have work.

use rebound_core::command::Join;
use rebound_core::replica::{Input, Request};
use rebound_core::types::*;

use super::super::{RECOGNISER, slots};
use super::{Requester, SimEvent, Simulation};

impl<'a> Simulation<'a> {
    pub(super) fn join_worker(&mut self, at: usize) {
        let worker = &self.workers[at];
        let Some(instance) = self
            .cloud
            .instances
            .get(&worker.machine)
            .filter(|one| one.is_live() && !worker.over)
        else {
            return;
        };
        let Some((facts, slots)) = slots(&self.catalogue, &instance.pool.instance_type) else {
            return;
        };
        let join = Join {
            name: worker.machine.0.clone(),
            nonce: at as u64 + 1,
            slots,
            resources: Resources {
                milli_cpu: facts.vcpu.saturating_mul(1_000),
                memory_mib: facts.usable_mib,
                gpus: facts.gpus,
            },
            pool: instance.pool.clone(),
            recognisers: vec![Recogniser {
                name: RECOGNISER.into(),
                digest: Vec::new(),
            }],
            version: "play".into(),
            up: self.now.saturating_sub(instance.runs),
        };
        let join = Box::new(join);
        self.request(Requester::Worker(at), Request::Hello { join, session: None });
    }

    pub(super) fn run_worker(&mut self, at: usize) {
        let now = self.now;
        let sim_worker = &mut self.workers[at];
        let says = sim_worker.work(now);
        let (wake, session) = (sim_worker.wake, sim_worker.session);
        if let Some(worker) = session {
            let spoken = says.into_iter().map(|message| Input::Worker { worker, message });
            self.inputs.extend(spoken);
        }
        self.schedule_wake(at, wake);
    }

    /// Queues a worker's next event, unless an earlier one is queued already. Times are rounded up to whole steps, so
    /// that the reports of workers are processed together, as on a real server.
    pub(super) fn schedule_wake(&mut self, at: usize, wake: u64) {
        let wake = match wake {
            u64::MAX => return,
            wake => wake.next_multiple_of(self.scenario.step),
        };
        if wake < self.workers[at].queued {
            self.workers[at].queued = wake;
            self.at(wake, SimEvent::Worker(at));
        }
    }
}
