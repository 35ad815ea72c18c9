//! Divides a case into time steps. All rounding can only lower the bound on costs. Each step gets the lowest price and
//! the highest capacity that occur in it. Boot times and arrivals are rounded down, and deadlines up.

use std::ops::Range;

use rebound_core::limits::BILLED_MIN;

use super::case::{Case, PoolCase};
use super::series::Series;
use crate::play::Wave;

/// Photos are merged into one load if they arrive in the same period. Such a period is as long as the deadline divided
/// by this number.
const TOGETHER: u64 = 8;
/// Maximum number of loads in a case. If there are too many photos for that, they are merged over longer times.
const LOADS_MAX: usize = 8_192;

/// Photos that arrive at about the same time, so that they can be processed in the same steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Load {
    /// The steps in which the photos can be processed in time. The range begins at the earliest time at which the first
    /// photo may be submitted, and ends at the last photo's deadline.
    pub within: Range<usize>,
    /// Number of photos in the load.
    pub photos: u64,
}

/// A pool in which plans may run machines. Times are counted in steps.
#[derive(Clone, Debug)]
pub struct Pool {
    /// Price of a machine, in millionths of USD an hour.
    pub price: Series,
    /// Price of a machine's volume and address, in millionths of USD an hour. No commitment covers it.
    pub extra: u64,
    /// Number of photos that a machine processes at once.
    pub slots: u64,
    /// Time that a photo occupies a slot, in µs.
    pub photo: u64,
    /// Time from a machine's state `running` until it is ready, in steps.
    pub boot: usize,
    /// Minimum time for which a started machine is billed, in steps; never less than the boot time.
    pub least: usize,
    /// Number of machines that are already paid for; see [`PoolCase`].
    pub paid: u64,
    /// Number of machines that run at the beginning; see [`PoolCase`].
    pub there: u64,
}

/// A resource that limits how many machines can run.
#[derive(Clone, Debug)]
pub struct Limit {
    /// How much of the resource one machine of each pool uses.
    pub takes: Vec<u64>,
    /// How much of the resource exists in each step.
    pub max: Series,
}

/// A case whose time is divided into steps.
#[derive(Clone, Debug)]
pub struct Steps {
    /// Length of a time step, in µs.
    pub us: u64,
    /// Number of time steps in the case.
    pub count: usize,
    /// The pools, with times in steps.
    pub pools: Vec<Pool>,
    /// All photos, merged into loads.
    pub loads: Vec<Load>,
    /// Number of photos that may be late.
    pub late: u64,
    /// The limits: the capacity of each pool, the number of machines, and the number of vCPUs.
    pub limits: Vec<Limit>,
}

impl Steps {
    /// Converts a case that [was checked](Case::check).
    pub fn new(case: &Case) -> Steps {
        let count = (case.end.0 - case.begin.0).div_ceil(case.step_us) as usize;
        let pools: Vec<Pool> = case
            .pools
            .iter()
            .map(|pool| Pool::new(case, pool, count))
            .collect();
        let rooms = case.pools.iter().enumerate().map(|(at, pool)| Limit {
            takes: (0..pools.len()).map(|other| u64::from(other == at)).collect(),
            max: room(case, pool, count + pools[at].least),
        });
        let machines = Limit {
            takes: vec![1; pools.len()],
            max: Series::always(u64::from(case.machines)),
        };
        let vcpus = Limit {
            takes: case.pools.iter().map(|pool| u64::from(pool.vcpus)).collect(),
            max: Series::always(u64::from(case.vcpus)),
        };
        let mut grain = (case.deadline_us / TOGETHER / case.step_us).max(1);
        let mut all = loads(case, grain, count);
        while all.len() > LOADS_MAX {
            grain *= 2;
            all = loads(case, grain, count);
        }
        Steps {
            us: case.step_us,
            count,
            limits: rooms.chain([machines, vcpus]).collect(),
            pools,
            loads: all,
            late: case.late,
        }
    }

    /// The steps in which no machine of a pool can run, because a limit that it needs is 0.
    pub fn closed(&self, pool: usize) -> impl Iterator<Item = Range<usize>> {
        let limits = self.limits.iter().filter(move |limit| limit.takes[pool] > 0);
        let all = self.count + self.pools[pool].least;
        let none = limits.flat_map(move |limit| limit.max.within(0..all).filter(|(_, max)| *max == 0));
        none.map(|(steps, _)| steps)
    }
}

impl Pool {
    fn new(case: &Case, pool: &PoolCase, count: usize) -> Pool {
        let boot = (pool.boot_us / case.step_us) as usize;
        let least = match pool.paid {
            0 => boot.max((BILLED_MIN / case.step_us) as usize),
            // No minimum charge applies to a pool in which machines are already paid for; see the proof in `bound.rs`.
            _ => boot,
        };
        let mut price = vec![u64::MAX; count + least];
        for (at, step) in pool.prices.iter().enumerate() {
            let from = if at == 0 { 0 } else { step.at.0 };
            let until = pool.prices.get(at + 1).map_or(u64::MAX, |next| next.at.0);
            for one in &mut price[touched(case, from, until, count + least)] {
                *one = (*one).min(step.price.0).min(pool.max.0);
            }
        }
        Pool {
            price: Series::of(&price),
            extra: case.terms.volume.0.saturating_add(case.terms.address.0),
            slots: u64::from(pool.slots),
            photo: pool.photo_us,
            boot,
            least,
            paid: u64::from(pool.paid),
            there: u64::from(pool.there),
        }
    }

    /// Number of photos that a machine processes in `steps` steps of `us` µs.
    pub fn does(&self, steps: f64, us: u64) -> f64 {
        steps * us as f64 * self.slots as f64 / self.photo as f64
    }
}

/// The steps, below `count`, that overlap the time from `from` to `until`.
fn touched(case: &Case, from: u64, until: u64, count: usize) -> Range<usize> {
    let first = from.saturating_sub(case.begin.0) / case.step_us;
    let end = until.saturating_sub(case.begin.0).div_ceil(case.step_us);
    let end = usize::try_from(end).unwrap_or(count).min(count);
    usize::try_from(first).unwrap_or(end).min(end)..end
}

/// Capacity of a pool in each step. After a reduction, the old capacity counts until the notice time is over, because
/// machines that received an interruption notice still run.
fn room(case: &Case, pool: &PoolCase, count: usize) -> Series {
    let mut max = vec![0; count];
    let (mut from, mut now) = (0, u64::from(u32::MAX));
    let next = pool.room.iter().map(|(at, room)| (at.0, u64::from(*room)));
    for (until, then) in next.chain([(u64::MAX, 0)]) {
        // Capacity from before the case begins matters only for machines that already run then: they may keep running
        // for the notice time.
        let matters = from < until && (until > case.begin.0 || pool.there > 0);
        if matters {
            let stays = until.saturating_add(case.notice_us);
            for one in &mut max[touched(case, from, stays, count)] {
                *one = (*one).max(now);
            }
        }
        (from, now) = (until, then);
    }
    Series::of(&max)
}

/// All photos, as loads. Photos that arrive in the same period of `grain` steps are merged into one load.
fn loads(case: &Case, grain: u64, count: usize) -> Vec<Load> {
    let cell = |from: u64| from / case.step_us / grain;
    let mut all: Vec<(u64, u64, u64)> = Vec::new();
    for wave in case.waves.iter().filter(|wave| wave.photos > 0) {
        let jobs = wave.photos.div_ceil(case.together);
        let begins = comes(case, wave, 0);
        let mut job = 0;
        while job < jobs {
            let from = comes(case, wave, job);
            let next = first_after(job, jobs, |job| cell(comes(case, wave, job)) > cell(from));
            let photos = next.saturating_mul(case.together).min(wave.photos) - job * case.together;
            let earliest = from.saturating_sub(case.early_us).max(begins);
            all.push((earliest, comes(case, wave, next - 1), photos));
            job = next;
        }
    }
    all.sort_unstable();
    let mut loads: Vec<(u64, u64, u64)> = Vec::new();
    for (from, last, photos) in all {
        match loads.last_mut().filter(|load| cell(load.0) == cell(from)) {
            Some(load) => *load = (load.0, load.1.max(last), load.2 + photos),
            None => loads.push((from, last, photos)),
        }
    }
    let begin = case.begin.0;
    let within = |from: u64, last: u64| {
        let due = last.saturating_add(case.deadline_us).saturating_add(begin);
        touched(case, from + begin, due, count)
    };
    let load = |(from, last, photos): (u64, u64, u64)| Load {
        within: within(from, last),
        photos,
    };
    loads.into_iter().map(load).collect()
}

/// When a job of a wave arrives, in µs from the beginning.
fn comes(case: &Case, wave: &Wave, job: u64) -> u64 {
    let first = u128::from(job * case.together);
    let after = u128::from(wave.over) * first / u128::from(wave.photos);
    wave.at.0 - case.begin.0 + after as u64
}

/// Binary search for the first number above `from` for which `over` is true, or `end`. `over` must be false for `from`
/// and stay true once it is true.
fn first_after(from: u64, end: u64, over: impl Fn(u64) -> bool) -> u64 {
    let (mut not, mut yes) = (from, end);
    while not + 1 < yes {
        let middle = not + (yes - not) / 2;
        if over(middle) {
            yes = middle;
        } else {
            not = middle;
        }
    }
    yes
}
