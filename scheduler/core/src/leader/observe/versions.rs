//! What pushed versions mean for buying: their architecture, and the time to fetch and load them.

use std::collections::BTreeMap;

use crate::plan::fleet::{Need, Unit, VersionNeeds};
use crate::plan::market::MarketView;
use crate::state::State;
use crate::state::recognisers::Version;
use crate::types::Time;

/// For each pushed name, the needs of the version that machines are bought for: that of its newest spec with photos, or
/// else one that the name means. Takes photos that need another architecture out of `needs`, until those are done.
pub(super) fn needs(state: &State, needs: &mut Vec<Need>) -> BTreeMap<String, VersionNeeds> {
    let known = &state.recognisers;
    let of = |version: &Version| {
        let (arch, load, bytes) = (version.platform.arch, version.load_time(), version.bytes);
        (version.name.clone(), VersionNeeds { arch, load, bytes })
    };
    let chosen = known
        .choices
        .iter()
        .filter_map(|(_, choice)| known.get(&choice.current?));
    let mut all = BTreeMap::from_iter(chosen.map(of));
    let version = |need: &Need| known.get(&state.specs.get(need.spec)?.pushed?.version);
    all.extend(needs.iter().filter_map(version).map(of));
    needs.retain(|need| {
        let arch = version(need).and_then(|version| version.platform.arch);
        arch.is_none() || arch == all[&need.recogniser].arch
    });
    all
}

/// Has machines without a first result load a version before they work, and counts on none of a wrong architecture.
pub(super) fn adjust(
    state: &State,
    market: &MarketView,
    versions: &BTreeMap<String, VersionNeeds>,
    needs: &[Need],
    units: &mut [Unit],
) {
    if versions.is_empty() {
        return;
    }
    let of = |need: &Need| versions.get(&need.recogniser).copied().unwrap_or_default();
    // A machine has one time of readiness, and begins with the photos that it can take first.
    let load = needs.iter().map(|need| of(need).load).min().unwrap_or(0);
    for unit in units {
        if unit.worker.is_none() {
            unit.ready = Time(unit.ready.0.saturating_add(load));
            let quote = market.pools.get(&unit.pool);
            for need in needs
                .iter()
                .filter(|need| quote.is_some_and(|quote| !of(need).fit(quote)))
            {
                unit.speeds.remove(&need.spec);
            }
        } else if let Some(machine) = unit.machine.as_ref().and_then(|id| state.machines.get(id))
            && let (Some(assigned), None) = (machine.first_assigned, machine.first_result)
        {
            unit.ready = unit.ready.max(Time(assigned.0.saturating_add(load)));
        }
    }
}
