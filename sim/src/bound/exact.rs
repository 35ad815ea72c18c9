//! Finds the cheapest plan with whole machines for one wave: photos that arrive together and share a deadline. The
//! [bound](super::bound), in contrast, may use fractions of machines.

use rebound_core::limits::BILLED_MIN;
use rebound_core::policy::{Step, bill};
use rebound_core::types::Time;

use super::case::{Case, PoolCase};

/// Maximum number of photos in a wave for which the cheapest plan is searched. The search takes time proportional to
/// the square of this number.
pub const PHOTOS_MAX: u64 = 20_000;
/// Maximum number of partial plans to try if the caps on machines or vCPUs rule out the cheapest plan.
const TRIED_MAX: u64 = 2_000_000;

/// Lowest cost of one machine for each number of photos that it processes, from 0 photos on.
type Costs = Vec<u64>;

/// The lowest cost, in millionths of USD, for photos that all arrive at `from` and are due at `due`, using whole new
/// machines. As in the bound, a machine's slots share its photos evenly.
///
/// To keep the search simple, each machine occupies pool capacity and vCPUs from `from` to `due`, and each pool is
/// limited to its lowest capacity in that time. While prices are constant no other plan is cheaper, because one
/// machine costs less than two in succession, which both have to boot.
///
/// `None` if there is no such plan, or if the wave is too large or the search too long.
pub fn exact(case: &Case, photos: u64, from: Time, due: Time) -> Option<u64> {
    if photos > PHOTOS_MAX {
        return None;
    }
    let costs = case.pools.iter().map(|pool| costs(case, pool, photos, from, due));
    let mut search = Search {
        costs: costs.collect(),
        left: case
            .pools
            .iter()
            .map(|pool| room(pool, case.begin, due))
            .collect(),
        vcpus: case.pools.iter().map(|pool| pool.vcpus).collect(),
        free: (case.machines, case.vcpus),
        least: Vec::new(),
        best: None,
        tried: 0,
    };
    let plans = search.within_rooms(photos as usize);
    let (cost, machines, vcpus) = plans.last().copied().flatten()?;
    if machines <= case.machines && vcpus <= case.vcpus {
        return Some(cost);
    }
    search.least = plans
        .iter()
        .map(|plan| plan.map_or(u64::MAX, |(cost, ..)| cost))
        .collect();
    search.try_from(0, usize::MAX, photos as usize, 0);
    search.best.filter(|_| search.tried <= TRIED_MAX)
}

/// A pool's lowest capacity between two times.
fn room(pool: &PoolCase, from: Time, until: Time) -> u32 {
    let first = pool.room.partition_point(|(at, _)| *at <= from);
    let during = pool.room[first.saturating_sub(1)..].iter();
    let during = during.take_while(|(at, _)| *at < until);
    during.map(|(_, room)| *room).min().unwrap_or(u32::MAX)
}

/// Prices of a pool's machines between two times.
fn prices(pool: &PoolCase, from: u64, until: u64) -> Vec<Step> {
    let before = |instant: u64| pool.prices.partition_point(|step| step.at.0 <= instant);
    // If `from` is earlier than the pool's first known price, use that first price.
    let first = before(from).saturating_sub(1);
    let mut during = pool.prices[first..before(until).max(first + 1)].to_vec();
    during
        .iter_mut()
        .for_each(|step| step.price = step.price.min(pool.max));
    during
}

/// The lowest cost of one machine for 0, 1, 2, ... photos, up to the most that it can finish in time. The cost is
/// linear in the start time, except where a price change coincides with the machine's start, its end or the end of its
/// first minute. So only these start times and the earliest and latest possible ones are tried.
fn costs(case: &Case, pool: &PoolCase, photos: u64, from: Time, due: Time) -> Costs {
    let first = from.0.saturating_sub(pool.boot_us).max(case.begin.0);
    let prices = prices(pool, first, due.0.saturating_add(BILLED_MIN));
    let mut all = vec![0];
    for count in 1..=photos {
        let runs = pool.boot_us + (count * pool.photo_us).div_ceil(u64::from(pool.slots));
        let last = due.0.saturating_sub(runs);
        if last < first {
            break;
        }
        let lasts = [0, runs, runs.max(BILLED_MIN)];
        let met = prices
            .iter()
            .flat_map(|step| lasts.map(|lasts| step.at.0.saturating_sub(lasts)));
        let starts = met.filter(|start| (first..=last).contains(start));
        let cost = |start: u64| bill(&case.terms, &prices, Time(start), Time(start + runs), false).total();
        all.extend(starts.chain([first, last]).map(cost).min());
    }
    all
}

/// A plan's cost, number of machines and number of vCPUs.
type Plan = (u64, u32, u32);

struct Search {
    costs: Vec<Costs>,
    /// Number of machines that may still be added in each pool.
    left: Vec<u32>,
    vcpus: Vec<u32>,
    free: (u32, u32),
    /// For each number of photos, the lowest cost of a plan that ignores the caps on machines and vCPUs.
    least: Vec<u64>,
    best: Option<u64>,
    tried: u64,
}

impl Search {
    /// The cheapest plan for zero, one, two photos and so on up to `photos`, limited only by the capacity of pools and
    /// not by the caps.
    fn within_rooms(&self, photos: usize) -> Vec<Option<Plan>> {
        let mut least = vec![None; photos + 1];
        least[0] = Some((0, 0, 0));
        for (pool, costs) in self.costs.iter().enumerate() {
            for _ in 0..self.left[pool] {
                // Either use one more machine of this pool, or not.
                let with = |count: usize| {
                    let one = |own: usize| {
                        let (cost, machines, vcpus): Plan = least[count - own]?;
                        Some((cost + costs[own], machines + 1, vcpus + self.vcpus[pool]))
                    };
                    let all = (1..costs.len().min(count + 1)).filter_map(one);
                    all.chain(least[count]).min()
                };
                let next = (0..=photos).map(with).collect();
                if next == least {
                    break;
                }
                least = next;
            }
        }
        least
    }

    /// Searches for the cheapest machines for `photos` more photos; the machines chosen so far cost `paid`. The next
    /// machine is of pool `first` with at most `max` photos, or of a later pool, so that each combination is tried
    /// only once.
    fn try_from(&mut self, first: usize, max: usize, photos: usize, paid: u64) {
        self.tried += 1;
        if photos == 0 {
            self.best = Some(paid);
            return;
        }
        for pool in first..self.costs.len() {
            let fits = self.left[pool] > 0 && self.free.0 > 0 && self.free.1 >= self.vcpus[pool];
            let max = if pool == first { max } else { usize::MAX };
            let max = max.min(photos).min(self.costs[pool].len() - 1);
            for count in (1..=max).rev().take_while(|_| fits) {
                let cost = paid + self.costs[pool][count];
                let rest = self.least[photos - count];
                let is_worse = self.best.is_some_and(|best| cost.saturating_add(rest) >= best);
                if is_worse || rest == u64::MAX || self.tried > TRIED_MAX {
                    continue;
                }
                self.add(pool, -1);
                self.try_from(pool, count, photos - count, cost);
                self.add(pool, 1);
            }
        }
    }

    fn add(&mut self, pool: usize, machines: i32) {
        self.left[pool] = self.left[pool].saturating_add_signed(machines);
        self.free.0 = self.free.0.saturating_add_signed(machines);
        self.free.1 = self
            .free
            .1
            .saturating_add_signed(machines * self.vcpus[pool] as i32);
    }
}
