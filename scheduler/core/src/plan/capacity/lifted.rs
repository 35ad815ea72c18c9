//! When caps make photos late, this module estimates which machines the policy would buy without the caps. The estimate
//! is only shown to users; the plan itself never exceeds a cap.

use super::pick::{Obstacle, obstacle, pick};
use super::{Buy, Capped, size};
use crate::plan::fleet::{Fleet, Unit};
use crate::types::Time;

/// Photos that will be late because of caps, and what the policy would buy without them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifted {
    /// The first cap that keeps the policy from buying enough machines.
    pub cap: Capped,
    /// Number of photos that will be late.
    pub photos: u64,
    /// Number of machines that the cluster would have without caps, including present and coming ones.
    pub instances: u64,
    /// vCPUs of these machines.
    pub vcpus: u64,
    /// How much more the fleet would cost without caps than with them, in millionths of USD an hour.
    pub an_hour: u64,
}

/// The machines of several launches.
#[derive(Default)]
struct Bought {
    instances: u64,
    vcpus: u64,
    an_hour: u64,
}

impl Bought {
    fn of(buys: &[Buy]) -> Bought {
        let mut all = Bought::default();
        for wanted in buys.iter().map(|buy| &buy.wanted) {
            let count = u64::from(wanted.count);
            let first = wanted.choices.first();
            all.instances += count;
            all.vcpus += count * first.map_or(0, |choice| u64::from(choice.vcpus));
            all.an_hour += count * first.map_or(0, |choice| choice.price.0);
        }
        all
    }
}

/// What the policy would buy without caps; `None` if no cap makes photos late, or if a freeze or a brake stops all
/// launches.
pub fn lifted(now: Time, fleet: &Fleet) -> Option<Lifted> {
    if fleet.control.frozen.is_some() || fleet.control.brake.is_some() {
        return None;
    }
    let gaps = size::late(now, fleet);
    let bought = pick(now, fleet, &gaps, &[]);
    let stops = |gap| match obstacle(now, fleet, gap) {
        Obstacle::Cap(cap) => Some(cap),
        _ => None,
    };
    let made_smaller = bought.iter().find_map(|buy| buy.because.capped);
    let cap = made_smaller.or_else(|| gaps.iter().find_map(stops))?;
    let late = size::late(now, &with(now, fleet, &bought));
    let photos = late.iter().map(|gap| gap.count()).sum();
    // Do not report the cap on machines of a new image version: it ends by itself when the first of them joins.
    if photos == 0 || cap == Capped::Canary {
        return None;
    }
    let (some, all) = (
        Bought::of(&bought),
        Bought::of(&pick(now, &uncapped(fleet), &gaps, &[])),
    );
    Some(Lifted {
        cap,
        photos,
        instances: fleet.committed.instances + all.instances,
        vcpus: fleet.committed.vcpus + all.vcpus,
        an_hour: all.an_hour.saturating_sub(some.an_hour),
    })
}

/// A copy of the fleet that includes the machines of these launches, as requested but not yet ready.
fn with(now: Time, fleet: &Fleet, buys: &[Buy]) -> Fleet {
    let mut after = fleet.clone();
    for buy in buys {
        let Some(choice) = buy.wanted.choices.first() else {
            continue;
        };
        let ready = Time(now.0.saturating_add(buy.because.ready_in));
        let pool = buy.wanted.pool(choice);
        let unit = Unit::coming(&fleet.market, &fleet.needs, &pool, ready, choice.price);
        after.units.extend((0..buy.wanted.count).map(|_| unit.clone()));
    }
    after
}

/// The same fleet under a policy without limits on machines, vCPUs and money.
fn uncapped(fleet: &Fleet) -> Fleet {
    let mut free = fleet.clone();
    let scaling = &mut free.control.scaling;
    let caps = &mut scaling.caps;
    (caps.instances, caps.vcpus) = (u32::MAX, u32::MAX);
    (caps.hour, caps.day) = (u64::MAX, u64::MAX);
    scaling.schedules.iter_mut().for_each(|one| one.at_most = None);
    free.left.clear();
    free
}
