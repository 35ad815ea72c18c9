//! Derives the lower bound on costs from photo values and rents, which `bound.rs` explains. The bound is valid only if
//! no machine *gains* with these numbers, that is, earns more than it costs. This module checks that.

use std::collections::VecDeque;
use std::ops::Range;

use rebound_core::policy::HOUR;

use super::series::Series;
use super::steps::{Pool, Steps};

/// Highest value of a photo, so that sums fit into an `i128`.
pub const WORTH_MAX: u64 = 1 << 62;
/// Highest rent of a place (a pool's capacity for one machine), in millionths of USD an hour. A pool without capacity
/// also has this rent.
pub const RENT_MAX: u64 = 1_000_000_000_000;
/// Margin for lowering photo values where a machine earns more than it costs: they fall by this share more than
/// necessary. The margin doubles in each round and reaches 100 % after thirty rounds, so the loop ends.
const LOST: f64 = 1e-9;

/// Candidate photo values and rents. They may be any numbers, but give a lower bound on costs only once they are
/// [proven](Worth::proven). Photo values are in millionths of USD an hour × µs, so that even the shortest photo has an
/// integer value.
#[derive(Clone, Debug)]
pub struct Worth {
    /// For each time step, the value of a photo that is processed in that step. At most [`WORTH_MAX`].
    pub photo: Vec<u64>,
    /// How much less a late photo may be worth than one in time, at most [`WORTH_MAX`].
    pub late: u64,
    /// For each limit on capacity (a pool's size, or the cap on machines or vCPUs), the rent for one unit of that
    /// capacity. In millionths of USD an hour, at most [`RENT_MAX`].
    pub rents: Vec<Series>,
}

/// A machine whose photos are worth more than the machine costs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gain {
    /// The steps from when the machine is ready until it ends.
    pub steps: Range<usize>,
    /// Cost of the machine, in the same unit as `worth`.
    pub cost: i128,
    /// Value of the machine's photos, in the same unit as `cost`.
    pub worth: i128,
}

/// Photo values and rents with which no machine earns more than it costs, so that they give a valid lower bound.
#[derive(Clone, Debug)]
pub struct Proven<'a> {
    steps: &'a Steps,
    worth: Worth,
}

impl Worth {
    /// Creates photo values without rents.
    pub fn of(photo: Vec<u64>, late: u64, steps: &Steps) -> Worth {
        Worth {
            photo,
            late,
            rents: vec![Series::always(0); steps.limits.len()],
        }
    }

    /// Lowers photo values wherever a machine would earn more than it costs, until no machine does.
    pub fn proven(mut self, steps: &Steps) -> Proven<'_> {
        let mut lost = LOST;
        loop {
            let gains = self.gains(steps);
            if gains.is_empty() {
                return Proven { steps, worth: self };
            }
            for gain in gains {
                let share = gain.cost as f64 / gain.worth as f64 * (1.0 - lost);
                for one in &mut self.photo[gain.steps] {
                    *one = (*one as f64 * share) as u64;
                }
            }
            lost = (2.0 * lost).min(1.0);
        }
    }

    /// Finds machines that *gain*: earn more than they cost. Of several that overlap in time, returns only the one that
    /// gains most. An empty result means that no machine of any pool gains, whenever it starts and ends.
    pub fn gains(&self, steps: &Steps) -> Vec<Gain> {
        let photos = sums(&self.photo);
        let pools = 0..steps.pools.len();
        pools
            .flat_map(|pool| self.gains_in(steps, pool, &photos))
            .collect()
    }

    /// Finds machines of the pool `at` that earn more than they cost, in a single pass. A machine's gain is a
    /// difference of prefix sums, so for each end it suffices to know the best earlier start. A machine that ends
    /// within its minimum billed time pays the price for all of that time, but rent only until it ends. For such
    /// machines, a sliding-window maximum finds the best end for each start.
    fn gains_in(&self, steps: &Steps, at: usize, photos: &[i128]) -> Vec<Gain> {
        let pool = &steps.pools[at];
        let (mut paid, rent) = self.costs(steps, at);
        paid.iter_mut().for_each(|one| *one += pool.extra);
        let (paid, rent) = (sums(&paid), sums(&rent));
        let earned = |step: usize| i128::from(pool.slots) * photos[step.min(steps.count)];
        let money = |money: i128| i128::from(pool.photo) * money;
        let mut start = (i128::MIN / 2, 0);
        let mut ends: VecDeque<(i128, usize)> = VecDeque::new();
        let mut all = Vec::new();
        let mut max: Option<(i128, Range<usize>)> = None;
        for until in pool.boot..=steps.count + pool.least {
            let end = earned(until) - money(rent[until]);
            while ends.back().is_some_and(|(other, _)| *other <= end) {
                ends.pop_back();
            }
            ends.push_back((end, until));
            let Some(from) = until.checked_sub(pool.least) else {
                continue;
            };
            let ready = from + pool.boot;
            while ends.front().is_some_and(|(_, step)| *step < ready) {
                ends.pop_front();
            }
            let mut best = (i128::MIN / 2, 0..0);
            if ready < steps.count {
                let begun = money(paid[from] + rent[from]) - earned(ready);
                start = start.max((begun, from));
                if let Some((end, step)) = ends.front() {
                    best = (begun + end - money(paid[until]), ready..*step);
                }
            }
            let longer = start.0 + end - money(paid[until]);
            if longer >= best.0 {
                best = (longer, start.1 + pool.boot..until);
            }
            if best.0 <= 0 {
                all.extend(max.take());
            } else if max.as_ref().is_none_or(|(before, _)| best.0 > *before) {
                max = Some(best);
            }
        }
        let gain = |(gain, works): (i128, Range<usize>)| {
            let worth = earned(works.end) - earned(works.start);
            let works = works.start..works.end.min(steps.count);
            Gain {
                steps: works,
                cost: worth - gain,
                worth,
            }
        };
        all.into_iter().chain(max).map(gain).collect()
    }

    /// Two lists with a value for each step: the price of a pool's machine, and the rent that it pays for scarce
    /// capacity. Both are in millionths of USD an hour.
    fn costs(&self, steps: &Steps, pool: usize) -> (Vec<u64>, Vec<u64>) {
        let all = steps.count + steps.pools[pool].least;
        let (mut price, mut rent) = (vec![0; all], vec![0; all]);
        steps.pools[pool].price.add_to(&mut price, 1);
        for (limit, each) in steps.limits.iter().zip(&self.rents) {
            each.add_to(&mut rent, limit.takes[pool]);
        }
        rent.iter_mut().for_each(|one| *one = (*one).min(RENT_MAX));
        steps.closed(pool).for_each(|closed| rent[closed].fill(RENT_MAX));
        (price, rent)
    }
}

impl Proven<'_> {
    /// The lower bound: no plan costs less. In millionths of USD.
    pub fn micro_usd(&self) -> u64 {
        let Proven { steps, worth } = self;
        let later = later(&worth.photo);
        let mut sum = 0i128;
        for load in &steps.loads {
            let in_time = worth.photo[load.within.clone()].iter().min();
            let late = later[load.within.start] + worth.late;
            let each = in_time.map_or(late, |in_time| late.min(*in_time));
            sum += i128::from(each) * i128::from(load.photos);
        }
        sum -= i128::from(worth.late) * i128::from(steps.late);
        for (limit, rent) in steps.limits.iter().zip(&worth.rents) {
            for (part, rent) in rent.within(0..steps.count).filter(|(_, rent)| *rent > 0) {
                let units = limit.max.sum(part).saturating_mul(u128::from(steps.us));
                let money = units.saturating_mul(u128::from(rent));
                sum = sum.saturating_sub(i128::try_from(money).unwrap_or(i128::MAX));
            }
        }
        for (at, pool) in steps.pools.iter().enumerate() {
            sum = sum.saturating_sub(self.given(at, pool));
        }
        u64::try_from(sum / i128::from(HOUR)).unwrap_or(0)
    }

    /// The most that a pool's prepaid machines, and those that already run at the beginning, can earn above their cost.
    /// This amount is subtracted from the bound.
    fn given(&self, at: usize, pool: &Pool) -> i128 {
        if pool.there == 0 && pool.paid == 0 {
            return 0;
        }
        let (price, rent) = self.worth.costs(self.steps, at);
        let (mut so_far, mut there, mut paid) = (0i128, 0i128, 0i128);
        for (step, photo) in self.worth.photo.iter().enumerate() {
            let worth = i128::from(pool.slots) * i128::from(*photo);
            let free = worth - i128::from(pool.photo) * i128::from(pool.extra + rent[step]);
            paid += free.max(0);
            so_far += free - i128::from(pool.photo) * i128::from(price[step]);
            there = there.max(so_far);
        }
        let there = there.saturating_mul(i128::from(pool.there));
        let all = paid.saturating_mul(i128::from(pool.paid)).saturating_add(there);
        all.saturating_mul(i128::from(self.steps.us)) / i128::from(pool.photo) + 1
    }
}

/// For each step, the lowest photo value from that step to the end.
pub fn later(photo: &[u64]) -> Vec<u64> {
    let mut least = photo.to_vec();
    for step in (1..least.len()).rev() {
        least[step - 1] = least[step - 1].min(least[step]);
    }
    least
}

/// Prefix sums: the sum of all values before each step, followed by the total.
fn sums(values: &[u64]) -> Vec<i128> {
    let mut sum = 0;
    let mut all = Vec::with_capacity(values.len() + 1);
    all.push(sum);
    all.extend(values.iter().map(|value| {
        sum += i128::from(*value);
        sum
    }));
    all
}
