//! Joins the simulated workers to the cluster, and wakes them when they have work.

use rebound_core::command::Join;
use rebound_core::replica::{Input, Request};
use rebound_core::types::*;

use super::super::{SERVER_TYPE, slots};
use super::{Requester, SimEvent, SimWorker, Simulation};
use crate::baseline::Baseline;

/// The name of the worker on the server.
const SERVER: &str = "server";

impl<'a> Simulation<'a> {
    /// Starts the worker on the server, if there is one.
    pub(super) fn start_server_worker(&mut self) {
        let slots = self.scenario.cluster.server_slots;
        if slots > 0 {
            let name = InstanceId(SERVER.to_owned());
            self.workers.push(SimWorker::new(
                name,
                slots,
                SERVER_TYPE,
                self.scenario,
                &self.catalogue,
            ));
            self.join_worker(self.workers.len() - 1);
        }
    }

    pub(super) fn join_worker(&mut self, at: usize) {
        let worker = &self.workers[at];
        let instance = self.cloud.instances.get(&worker.machine);
        let size = match instance {
            Some(one) if one.is_live() && !worker.over => slots(&self.catalogue, &one.pool.instance_type),
            None if worker.machine.0 == SERVER => self
                .catalogue
                .spec(SERVER_TYPE)
                .zip(Some(self.scenario.cluster.server_slots)),
            _ => None,
        };
        let Some((facts, slots)) = size else { return };
        let names =
            std::collections::BTreeSet::from_iter(self.scenario.works.iter().map(|work| &work.recogniser));
        let join = Join {
            name: worker.machine.0.clone(),
            nonce: at as u64 + 1,
            slots,
            resources: Resources {
                milli_cpu: facts.vcpu.saturating_mul(1_000),
                memory_mib: facts.usable_mib,
                gpus: facts.gpus,
            },
            pool: instance.map(|one| one.pool.clone()).unwrap_or_default(),
            recognisers: Vec::from_iter(names.into_iter().map(|name| Recogniser {
                name: name.clone(),
                digest: Vec::new(),
                concurrency: 0,
                resources: Default::default(),
                inputs: None,
            })),
            version: "play".into(),
            up: instance.map_or(0, |one| self.now.saturating_sub(one.runs)),
            platform: None,
        };
        let join = Box::new(join);
        self.load_ahead(at);
        self.request(Requester::Worker(at), Request::Hello { join, session: None });
    }

    /// Rebound's agent loads the model for which its machine was bought. Other systems' workers wait for a photo.
    fn load_ahead(&mut self, at: usize) {
        let (scenario, worker) = (self.scenario, &mut self.workers[at]);
        if !scenario.baseline.as_ref().is_some_and(Baseline::is_foreign)
            && let Some((_, spec)) = self.replica.state().purpose(&worker.machine.0)
        {
            let works = scenario.works.iter().enumerate();
            for (work, _) in works.filter(|(_, work)| work.recogniser == spec.recogniser) {
                worker.load_ahead(work, self.now);
            }
        }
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
