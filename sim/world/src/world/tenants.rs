//! Environments: the operator sets and changes their quotas, and callers ask about jobs of environments other than
//! their own. Checks that these callers learn nothing, and that a job's place in the queue counts only photos of its
//! own environment.

use rebound_core::plan::Observation;
use rebound_core::query::{GetJob, GetResults, JobView};
use rebound_core::replica::{Answer, Request};
use rebound_core::reply::{CommandError, Reply, RequestError};
use rebound_core::state::Environment;
use rebound_core::types::*;

use super::{Requester, World};

/// Each time the operator acts: the chance that it changes an environment's quotas, in ppm.
const CHANGES_PPM: u64 = 40_000;
/// Each time a job is read: the chance that a caller from another environment also asks about that job, in ppm.
pub(super) const STRANGERS_PPM: u64 = 80_000;

impl World {
    /// The name of a client's environment.
    pub(super) fn tenant_of(&self, client: usize) -> &'static str {
        let tenants = &self.faults.load.tenants;
        tenants[self.clients[client].tenant(tenants.len())].name
    }

    /// The name of another environment than the client's, or of one that does not exist.
    fn another_than(&self, client: usize) -> &'static str {
        let own = self.tenant_of(client);
        let others = self.faults.load.tenants.iter().map(|tenant| tenant.name);
        others.into_iter().find(|name| *name != own).unwrap_or("nobody")
    }

    /// The name of the environment in which somebody asks.
    pub(super) fn environment_of(&self, requester: Requester) -> &'static str {
        match requester {
            Requester::Client { client, .. }
            | Requester::Call { client, .. }
            | Requester::ExtraRead { client, .. } => self.tenant_of(client),
            Requester::OtherTenant { client } => self.another_than(client),
            Requester::Rep(environment) => environment,
            _ => "default",
        }
    }

    /// True if the caller sees only its own environment. Every third client is an admin, who sees all environments.
    pub(super) fn is_tenant(requester: Requester) -> bool {
        match requester {
            Requester::Client { client, .. }
            | Requester::Call { client, .. }
            | Requester::ExtraRead { client, .. } => client % 3 != 0,
            Requester::OtherTenant { .. } => true,
            _ => false,
        }
    }

    /// The operator puts the wanted quotas of environments in force, and sometimes changes them.
    pub(super) fn set_quotas(&mut self) {
        if !self.calm && self.client_rng.chance(CHANGES_PPM) {
            let which = self
                .client_rng
                .within(0, self.faults.load.tenants.len() as u64 - 1);
            self.faults.load.tenants[which as usize].changes(&mut self.client_rng);
        }
        let Some(state) = self.newest_state() else { return };
        let has = |name: &str| Some(state.environments.get(state.environments.find(name)?)?.own);
        let wanting = self.faults.load.tenants.iter();
        let wanting: Vec<_> = wanting
            .filter(|tenant| has(tenant.name) != Some(tenant.quota))
            .copied()
            .collect();
        for tenant in wanting {
            self.checks.allow_quota(tenant.name, tenant.quota);
            self.operator_request(Request::Environment(Box::new(tenant.set_quota())));
        }
    }

    /// Somebody from another environment reads a job or tries to change it.
    pub(super) fn other_tenant_request(&mut self, client: usize, job: JobId) {
        let request = match self.client_rng.within(0, 4) {
            0 => Request::Cancel { job },
            1 => Request::Close { job, total: 1 },
            2 => Request::read(GetResults {
                job,
                first: 0,
                limit: 0,
            }),
            3 => Request::stale(GetJob { job, seen: 0 }),
            _ => Request::read(GetJob { job, seen: 0 }),
        };
        let present = self.present();
        let server = self.client_rng.pick(&present).copied().unwrap_or(1);
        self.send_request(server, Requester::OtherTenant { client }, client, SECOND, request);
    }

    /// Checks invariant T1: to a caller from another environment, a job looks as if it did not exist.
    pub(super) fn check_other_tenant_reply(&mut self, client: usize, answer: &Result<Answer, RequestError>) {
        match answer {
            Err(RequestError::Rejected(CommandError::NotFound { .. })) => self.count("strangers turned away"),
            Ok(_) | Err(RequestError::Rejected(_)) => {
                let name = self.another_than(client);
                let violation = format!("T1: {name} was told of client {client}'s job: {answer:?}");
                self.checks.violated(violation);
            }
            Err(_) => {}
        }
    }

    /// Checks invariant O4: when a server says how many photos are queued ahead of a job, it counts only photos of the
    /// job's own environment. So that number never exceeds the total that this environment has submitted.
    pub(super) fn check_outlook(&mut self, server: u64, answer: &Result<Answer, RequestError>) {
        let (job, outlook) = match answer {
            Ok(Answer::Applied {
                reply: Reply::Opened { job, .. },
                outlook,
                ..
            }) => (*job, *outlook),
            Ok(answer) if answer.freshness().is_none() => match answer.output::<JobView>() {
                Some(view) => (view.id, view.outlook),
                None => return,
            },
            _ => return,
        };
        let (Some(outlook), Some(replica)) = (outlook, &self.host(server).replica) else {
            return;
        };
        let state = replica.state();
        let Some((env, _)) = state.jobs.get(job) else {
            return;
        };
        let busy = |(_, one): &(EnvId, &Environment)| one.counts.waiting + one.counts.assigned > 0;
        let several = state.environments.iter().filter(busy).count() > 1;
        let own = state.environments.get(env).map_or(0, |one| one.counts.submitted);
        if outlook.ahead > own {
            let violation = format!(
                "O4: {} photos go before job {job}, and its environment had {own} in all",
                outlook.ahead
            );
            self.checks.violated(violation);
        }
        if several {
            self.count("outlooks beside other environments");
        }
    }

    /// Counts how often the policy saw several environments share the workers, and how often an environment held the
    /// maximum number of photos that it may hold.
    pub(super) fn count_shares(&mut self, seen: &Observation) {
        if seen.shares.len() > 1 {
            self.count("environments that shared the workers");
        }
        if seen.shares.values().any(|share| share.held >= share.max) {
            self.count("environments that held as many as they may");
        }
    }
}
