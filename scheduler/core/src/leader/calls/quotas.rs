//! Learns the account's quotas from refused launches, for when they cannot be read or others have taken them since.
//!
//! If a machine of N vCPUs is refused beside R that run, the cluster may have less than R + N. The plan then asks for
//! smaller machines, so each refusal lowers the bound. The bound lapses like a pool's closure, because quotas rise. It is
//! not replicated: a new leader starts without it.

use std::collections::BTreeMap;

use crate::plan::quota::{QuotaId, VcpuQuota};
use crate::policy::BuyingPolicy;
use crate::state::State;
use crate::state::fleet::buying::Started;
use crate::state::fleet::launches::{ClosureReason, LaunchSpec};
use crate::types::Time;

/// What refusals say about one quota.
#[derive(Debug, Default)]
struct Bound {
    /// The most vCPUs that have run since the last refusal. Answers to other launches may come after it.
    running: u32,
    /// vCPUs of the smallest machine that was refused.
    size: u32,
    closure: Closure,
}

impl Bound {
    fn allowed(&self) -> u32 {
        self.running.saturating_add(self.size.saturating_sub(1))
    }
}

/// The quotas that launches have met.
#[derive(Debug, Default)]
pub(crate) struct LearntQuotas(BTreeMap<QuotaId, Bound>);

impl LearntQuotas {
    /// Notes the cloud's answer to a launch, before the state has it.
    pub fn record(
        &mut self,
        now: Time,
        state: &State,
        wanted: &LaunchSpec,
        started: &[Started],
        lacked: &[(String, String, ClosureReason)],
    ) {
        let new = started
            .iter()
            .filter(|one| state.machines.get(&one.id).is_none())
            .count() as u32;
        let met = lacked.iter().filter(|(.., why)| *why == ClosureReason::Quota);
        for choice in met.filter_map(|(zone, kind, _)| wanted.choice(zone, kind)) {
            let Some(id) = QuotaId::of(&wanted.region, wanted.market, &choice.instance_type) else {
                continue;
            };
            let running = running(state, &id).saturating_add(id.taken_by(wanted, new));
            let bound = self.0.entry(id).or_default();
            if now >= bound.closure.until || choice.vcpus < bound.size {
                bound.size = choice.vcpus;
            }
            bound.running = running;
            bound.closure.renew(now, &state.control.get().policy);
        }
    }

    /// Raises the bounds by machines that have started since, and forgets lapsed ones that these have passed.
    pub fn refresh(&mut self, now: Time, state: &State) {
        self.0.retain(|id, bound| {
            let running = running(state, id);
            if now < bound.closure.until {
                bound.running = bound.running.max(running);
            }
            running <= bound.allowed()
        });
    }

    /// The quotas for the policy: those that the cloud has `told`, lowered by refusals, with the cluster's use.
    pub fn view(&self, now: Time, state: &State, told: &[VcpuQuota]) -> Vec<VcpuQuota> {
        let mut all: BTreeMap<_, _> = told.iter().map(|one| (&one.id, one.clone())).collect();
        for (id, bound) in self.0.iter().filter(|(_, bound)| now < bound.closure.until) {
            let quota = all
                .entry(id)
                .or_insert_with(|| VcpuQuota::new(id.clone(), u32::MAX, 0));
            if bound.allowed() < quota.allowed {
                (quota.allowed, quota.refused) = (bound.allowed(), true);
            }
        }
        for (id, quota) in &mut all {
            let coming = state
                .launches
                .live()
                .map(|(_, one)| id.taken_by(&one.wanted, one.machines_expected()));
            quota.used = coming.fold(running(state, id), u32::saturating_add);
        }
        all.into_values().collect()
    }
}

/// The vCPUs of the cluster's machines that count against a quota.
fn running(state: &State, id: &QuotaId) -> u32 {
    let counted = state
        .machines
        .live()
        .filter(|(_, one)| !one.is_stopped() && id.covers(&one.pool));
    counted.fold(0, |sum, (_, one)| sum.saturating_add(one.vcpus))
}

/// How long a refusal counts.
#[derive(Clone, Copy, Debug, Default)]
struct Closure {
    until: Time,
    /// Number of closures in a row. Each is twice as long as the one before, up to the policy's `probe_max`.
    times: u32,
}

impl Closure {
    /// Begins the next closure, unless this one still lasts.
    fn renew(&mut self, now: Time, policy: &BuyingPolicy) {
        if now >= self.until {
            let doubled = policy.probe_first.saturating_mul(1 << self.times.min(20));
            self.until = Time(now.0.saturating_add(doubled.min(policy.probe_max)));
            self.times += 1;
        }
    }
}
