//! Checks invariant M7: purchases keep to known vCPU quotas, to bans, and to the region's kind of network.

use rebound_core::plan::{Fleet, Scale};

use super::*;

fn vcpus(instance_type: &str) -> u32 {
    let found = TYPES.iter().find(|(name, ..)| *name == instance_type);
    found.map_or(0, |(_, vcpus, _)| *vcpus)
}

/// The vCPUs of a market's working machines after a plan, if each launch gives its smallest type.
fn vcpus_after(fleet: &Fleet, scale: &Scale, market: Market) -> u32 {
    let mut sum = 0;
    for unit in &fleet.units {
        if unit.machine.is_some() && !unit.leaves && unit.pool.market == market {
            sum += vcpus(&unit.pool.instance_type);
        }
    }
    for buy in scale.buy.iter().filter(|buy| buy.wanted.market == market) {
        let sizes = buy.wanted.choices.iter().map(|one| vcpus(&one.instance_type));
        sum += buy.wanted.count * sizes.min().unwrap_or(0);
    }
    sum
}

impl World {
    /// Checks the purchases of a plan against the fleet as the policy saw it.
    pub(super) fn check_account(&mut self, now: Time, fleet: &Fleet, scale: &Scale) {
        let Some(drawn) = &self.faults.cloud else { return };
        let left = drawn.quota_left.map(|left| left.min(drawn.behaviour.quota));
        let is_private = drawn.is_private && !fleet.is_before_11;
        for wanted in scale.buy.iter().map(|buy| &buy.wanted) {
            if let Some(left) = left {
                self.count("launches under a known quota");
                let used = vcpus_after(fleet, scale, wanted.market);
                if used > left {
                    self.checks.violated(format!(
                        "M7: {wanted:?} makes {used} vCPUs; the quota leaves {left}"
                    ));
                }
            }
            if is_private {
                self.count("launches in a private region");
            }
            if wanted.is_private != is_private {
                self.checks
                    .violated(format!("M7: {wanted:?} is for the wrong kind of network"));
            }
            let mut records = wanted
                .choices
                .iter()
                .filter_map(|one| fleet.pools.get(&wanted.pool(one)));
            if records.any(|record| record.is_banned(now)) {
                self.checks
                    .violated(format!("M7: {wanted:?} names a banned pool"));
            }
        }
    }
}
