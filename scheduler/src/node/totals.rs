//! The sums over a replica's state that the metrics show. Start with [`totals`].

use rebound_core::replica::Replica;
use rebound_core::state::State;
use rebound_core::types::{Market, Mono};

use crate::telemetry::Totals;

/// Computes the [`Totals`] of a replica.
pub(super) fn totals(replica: &Replica, at: Mono) -> Totals {
    let state = replica.state();
    let all = state.environments.iter().map(|(_, one)| one.counts);
    let (submitted, ended) = all.fold((0, 0), |(submitted, ended), one| {
        let unended = one.waiting + one.assigned;
        (submitted + one.submitted, ended + one.submitted - unended)
    });
    let oldest = state.jobs.oldest_queued().and_then(|job| state.jobs.get(job));
    let committed = state.committed();
    Totals {
        at: at.0,
        submitted,
        ended,
        oldest: oldest.map_or(0, |(_, job)| state.now().0.saturating_sub(job.opened.0)),
        machines: committed.instances,
        burn: committed.burn,
        cost: cost(state),
        spent: state.spent(state.now()),
        vcpu: (vcpu(state, Market::Spot), vcpu(state, Market::OnDemand)),
        uncapped: replica.uncapped(),
    }
}

/// What the running machines cost now, with their volumes and addresses, in millionths of USD an hour.
fn cost(state: &State) -> u64 {
    let live = state.machines.live().map(|(_, machine)| machine);
    let running = live.filter(|one| one.running.is_some() && !one.is_parked());
    running.fold(0, |sum: u64, one| {
        let beside = state.terms().of_machine(one.is_private).extras();
        sum.saturating_add(one.price.0).saturating_add(beside)
    })
}

/// Mean hourly price of a vCPU over the running machines of one market, in millionths of USD.
fn vcpu(state: &State, market: Market) -> u64 {
    let live = state.machines.live().map(|(_, machine)| machine);
    let running = live.filter(|one| one.pool.market == market && one.running.is_some() && !one.is_parked());
    let (price, vcpus) = running.fold((0, 0), |(price, vcpus): (u64, u64), one| {
        (price.saturating_add(one.price.0), vcpus + u64::from(one.vcpus))
    });
    price.checked_div(vcpus).unwrap_or(0)
}
