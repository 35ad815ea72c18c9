//! Closes an instance family (`c`, `m`, `g`, …) in one region and market for a while after a launch there was refused.
//! If only the pools of that launch were closed, the next plans would try the family's other pools one after another,
//! until the brake on launches stops all buying. The closures are not replicated: a new leader starts without them.

use std::collections::BTreeMap;

use crate::plan::fleet::Fleet;
use crate::policy::BuyingPolicy;
use crate::state::fleet::buying::Started;
use crate::state::fleet::launches::{ClosureReason, LaunchSpec};
use crate::types::{Market, Pool, Time};

/// A region, a market and the first letters of instance types, such as `c` for `c7g.large`.
type Group = (String, Market, String);

/// How long a refusal counts.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Closure {
    pub until: Time,
    /// Number of closures in a row. Each is twice as long as the one before, up to the policy's `probe_max`.
    times: u32,
}

impl Closure {
    /// Begins the next closure, unless this one still lasts.
    pub fn renew(&mut self, now: Time, policy: &BuyingPolicy) {
        if now >= self.until {
            let doubled = policy.probe_first.saturating_mul(1 << self.times.min(20));
            self.until = Time(now.0.saturating_add(doubled.min(policy.probe_max)));
            self.times += 1;
        }
    }
}

/// The groups of pools that were closed because of a refused launch.
#[derive(Debug, Default)]
pub(crate) struct RefusedFamilies(BTreeMap<Group, Closure>);

fn group(region: &str, market: Market, instance_type: &str) -> Group {
    let letters = instance_type.split(|c: char| !c.is_ascii_alphabetic()).next();
    (region.to_owned(), market, letters.unwrap_or_default().to_owned())
}

impl RefusedFamilies {
    /// Notes the cloud's answer to a launch. A machine that started reopens its group of pools; a
    /// refusal closes the group.
    pub fn record(
        &mut self,
        now: Time,
        policy: &BuyingPolicy,
        wanted: &LaunchSpec,
        started: &[Started],
        lacked: &[(String, String, ClosureReason)],
    ) {
        let of = |instance_type: &str| group(&wanted.region, wanted.market, instance_type);
        for one in started {
            self.0.remove(&of(&one.instance_type));
        }
        let met = lacked
            .iter()
            .filter(|(_, _, lack)| *lack == ClosureReason::Refused);
        for (_, instance_type, _) in met {
            self.0.entry(of(instance_type)).or_default().renew(now, policy);
        }
    }

    /// Marks the pools of closed groups as closed in what the buying policy sees.
    pub fn close(&self, now: Time, fleet: &mut Fleet) {
        if self.0.values().all(|bar| bar.until <= now) {
            return;
        }
        for pool in fleet.market.pools.keys() {
            let Some(until) = self.until(now, pool) else {
                continue;
            };
            let record = fleet.pools.entry(pool.clone()).or_default();
            record.closed_until = record.closed_until.max(Some(until));
        }
    }

    fn until(&self, now: Time, pool: &Pool) -> Option<Time> {
        let bar = self
            .0
            .get(&group(&pool.region, pool.market, &pool.instance_type))?;
        Some(bar.until).filter(|until| now < *until)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::plan::market::{MarketView, Quote};
    use crate::types::SECOND;

    fn pool(instance_type: &str, market: Market) -> Pool {
        Pool {
            region: "eu-west-1".to_owned(),
            zone_id: "euw1-az1".to_owned(),
            instance_type: instance_type.to_owned(),
            market,
        }
    }

    /// The instance types of the pools that the policy sees as closed at this time.
    fn closed(families: &RefusedFamilies, at: u64) -> Vec<String> {
        let pools = [
            pool("c5.large", Market::Spot),
            pool("c7g.xlarge", Market::Spot),
            pool("c5.large", Market::OnDemand),
            pool("g5.xlarge", Market::Spot),
        ];
        let market = MarketView {
            pools: pools.map(|pool| (pool, Quote::default())).into(),
            ..MarketView::default()
        };
        let mut fleet = Fleet {
            market: Arc::new(market),
            ..Fleet::default()
        };
        families.close(Time(at), &mut fleet);
        let closed = fleet
            .pools
            .iter()
            .filter(|(_, record)| record.is_closed(Time(at)));
        closed.map(|(pool, _)| pool.instance_type.clone()).collect()
    }

    #[test]
    fn a_refusal_closes_the_whole_family_for_longer_and_longer_until_a_machine_starts() {
        let policy = BuyingPolicy::default();
        let wanted = LaunchSpec {
            region: "eu-west-1".to_owned(),
            market: Market::Spot,
            choices: Vec::new(),
            count: 1,
            template: 1,
            is_private: false,
        };
        let met = [(
            "euw1-az1".to_owned(),
            "c5.large".to_owned(),
            ClosureReason::Refused,
        )];
        let mut families = RefusedFamilies::default();
        let first = 100 * SECOND;
        families.record(Time(first), &policy, &wanted, &[], &met);
        assert_eq!(closed(&families, first), ["c5.large", "c7g.xlarge"]);
        let second = first + policy.probe_first;
        assert_eq!(closed(&families, second), [""; 0]);
        families.record(Time(second), &policy, &wanted, &[], &met);
        assert_eq!(closed(&families, second + 2 * policy.probe_first - 1).len(), 2);
        assert_eq!(closed(&families, second + 2 * policy.probe_first).len(), 0);
        let started = [Started {
            id: crate::types::InstanceId("i-1".to_owned()),
            zone_id: "euw1-az1".to_owned(),
            instance_type: "c7g.xlarge".to_owned(),
        }];
        families.record(Time(second), &policy, &wanted, &started, &[]);
        assert_eq!(closed(&families, second), [""; 0]);
        let scarce = [(
            "euw1-az1".to_owned(),
            "c5.large".to_owned(),
            ClosureReason::Capacity,
        )];
        families.record(Time(second), &policy, &wanted, &[], &scarce);
        assert_eq!(
            closed(&families, second),
            [""; 0],
            "other pools may have machines"
        );
    }
}
