//! When caps make photos late, this module estimates which machines the policy would buy without the caps. The estimate
//! is only shown to users; the plan itself never exceeds a cap.

use super::change::with;
use super::pick::pick;
use super::shortage::obstacle;
use super::{Buy, Capped, ShortageCause, shortfall};
use crate::plan::fleet::Fleet;
use crate::types::Time;

/// Photos that will be late because of caps, and what the policy would buy without them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Uncapped {
    /// The first cap that keeps the policy from buying enough machines.
    pub cap: Capped,
    /// Number of photos that will be late.
    pub photos: u64,
    /// Number of machines that the cluster would have without caps, including present and coming ones.
    pub instances: u64,
    /// vCPUs of these machines.
    pub vcpus: u64,
    /// How much more the fleet would cost without caps than with them, in millionths of USD an hour.
    pub per_hour: u64,
}

/// The machines of several launches.
#[derive(Default)]
struct Bought {
    instances: u64,
    vcpus: u64,
    per_hour: u64,
}

impl Bought {
    fn of(buys: &[Buy]) -> Bought {
        let mut all = Bought::default();
        for wanted in buys.iter().map(|buy| &buy.wanted) {
            let count = u64::from(wanted.count);
            let first = wanted.choices.first();
            all.instances += count;
            all.vcpus += count * first.map_or(0, |choice| u64::from(choice.vcpus));
            all.per_hour += count * first.map_or(0, |choice| choice.price.0);
        }
        all
    }
}

/// What the policy would buy without caps; `None` if no cap makes photos late, or if a freeze or a brake stops all
/// launches.
pub fn uncapped(now: Time, fleet: &Fleet) -> Option<Uncapped> {
    if fleet.control.frozen.is_some() || fleet.control.brake.is_some() {
        return None;
    }
    let shortfalls = shortfall::late(now, fleet);
    let bought = pick(now, fleet, &shortfalls, &[]);
    let stops = |shortfall| match obstacle(now, fleet, shortfall) {
        Some((ShortageCause::Capped(cap), _)) => Some(cap),
        _ => None,
    };
    let made_smaller = bought.iter().find_map(|buy| buy.reason.capped);
    let cap = made_smaller.or_else(|| shortfalls.iter().find_map(stops))?;
    let late = shortfall::late(now, &with(now, fleet.clone(), &bought));
    let photos = late.iter().map(|shortfall| shortfall.count()).sum();
    // Do not report the cap on machines of a new image version, nor the rate of launches: they end by themselves.
    if photos == 0 || matches!(cap, Capped::Canary | Capped::Rate) {
        return None;
    }
    let (some, all) = (
        Bought::of(&bought),
        Bought::of(&pick(now, &without_caps(fleet), &shortfalls, &[])),
    );
    Some(Uncapped {
        cap,
        photos,
        instances: fleet.committed.instances + all.instances,
        vcpus: fleet.committed.vcpus + all.vcpus,
        per_hour: all.per_hour.saturating_sub(some.per_hour),
    })
}

/// The same fleet in an account without quotas.
pub(super) fn without_quotas(fleet: &Fleet) -> Fleet {
    let mut free = fleet.clone();
    free.quotas.clear();
    free
}

/// The same fleet under a policy without limits on machines, vCPUs and money.
fn without_caps(fleet: &Fleet) -> Fleet {
    let mut free = without_quotas(fleet);
    let policy = &mut free.control.policy;
    let caps = &mut policy.caps;
    (caps.instances, caps.vcpus) = (u32::MAX, u32::MAX);
    (caps.hour, caps.day) = (u64::MAX, u64::MAX);
    policy.schedules.iter_mut().for_each(|one| one.at_most = None);
    free.left.clear();
    free
}
