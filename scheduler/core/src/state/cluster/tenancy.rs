//! The buying policy's rules for single environments: in which regions their photos may be processed, and what machines
//! bought for them may cost in a day.

use crate::command::{Join, Spec};
use crate::policy::bill::cost;
use crate::policy::environment::EnvRule;
use crate::state::State;
use crate::state::fleet::launches::LaunchSpec;
use crate::types::{EnvId, InstanceId, MicroUsd, SpecId, Time, WorkerId};

impl State {
    /// The policy's rule for an environment, if it has one.
    pub fn rule(&self, env: EnvId) -> Option<&EnvRule> {
        let name = &self.environments.get(env)?.name;
        self.control.stored()?.policy.rule(name)
    }

    /// True if an environment's photos may be processed in a region.
    pub fn allows(&self, env: EnvId, region: &str) -> bool {
        self.rule(env).is_none_or(|rule| rule.allows(region))
    }

    /// True if an environment's uploads are read only in the region of the file store. Regions in its rule replace that
    /// limit.
    pub fn keeps_uploads(&self, env: EnvId) -> bool {
        let may_leave = self
            .control
            .stored()
            .is_some_and(|control| control.policy.uploads_may_leave);
        !may_leave && self.rule(env).is_none_or(|rule| rule.regions.is_empty())
    }

    /// True if a worker with this description is able and allowed to run photos of the spec now.
    pub fn may_run(&self, worker: &Join, spec: SpecId) -> bool {
        let is_held = |record: &Spec| record.held_until.is_some() && self.held_until(spec).is_some();
        self.specs.get(spec).is_some_and(|record| {
            worker.could_run(record) && !is_held(record) && self.recognisers.gets_photos(record)
        }) && self.is_in_region(worker, spec)
    }

    /// True if photos of the spec may go to this worker's region.
    pub(crate) fn is_in_region(&self, worker: &Join, spec: SpecId) -> bool {
        let Some(home) = self.specs.home(spec) else {
            return false;
        };
        // A worker that was not bought stands where its operator wants it.
        let is_bought = || self.machines.get(&InstanceId(worker.name.clone())).is_some();
        !self.specs.get(spec).is_some_and(|record| {
            record.is_upload && worker.pool.region != record.region && self.keeps_uploads(home) && is_bought()
        }) && self.allows(home, &worker.pool.region)
    }

    /// True if the worker's machine was bought for another environment than the spec's. A tenant must not learn about
    /// machines that were bought for other tenants.
    pub fn is_bought_for_others(&self, worker: WorkerId, spec: SpecId) -> bool {
        let bought = self.machines.of_worker(worker).map(|(_, machine)| machine.env);
        bought.is_some_and(|env| env != EnvId::default() && Some(env) != self.specs.home(spec))
    }

    /// What is left of an environment's daily budget on the day of `at`, in millionths of USD; `None` if it has no
    /// budget. Subtracts what the environment has spent on that day, and the most that its machines and pending
    /// launches can cost in the next `caps.committed` µs.
    pub fn budget_left(&self, env: EnvId, at: Time) -> Option<u64> {
        let max = self.rule(env).map(|rule| rule.day).filter(|day| *day > 0)?;
        let spent = self.spent_by(env, at);
        let committed = self.control.stored()?.policy.caps.committed;
        let ahead = cost(MicroUsd(self.burn_rate(env)), committed);
        Some(max.saturating_sub(spent).saturating_sub(ahead))
    }

    /// The highest possible hourly cost of an environment's machines and pending launches, in millionths of USD.
    /// Stopped machines are left out.
    fn burn_rate(&self, env: EnvId) -> u64 {
        let terms = self.terms();
        let there = self
            .machines
            .live()
            .filter(|(_, one)| one.env == env && !one.is_stopped());
        let there = there.fold(0u64, |sum, (_, machine)| {
            sum.saturating_add(machine.bound.0).saturating_add(terms.extras())
        });
        let coming = self
            .launches
            .live()
            .filter(|(_, launch)| launch.reason.env == env);
        coming.fold(there, |sum, (_, launch)| {
            let coming = LaunchSpec {
                count: launch.machines_expected(),
                ..launch.wanted.clone()
            };
            sum.saturating_add(coming.worst_case(&terms).0)
        })
    }
}
