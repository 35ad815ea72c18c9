//! The plain lower bound on costs. The proof in `bound.rs` assigns each photo an amount of money, its *worth*. It
//! requires that the photos of a machine are never worth more than the machine costs. Here a photo's worth in each time
//! step is the lowest cost of processing it then, without boot times. That meets the requirement.

use super::steps::Steps;
use super::worth::{WORTH_MAX, Worth, later};

/// Computes what a photo is worth in each time step for the plain bound: the lowest cost of processing it then.
pub fn worth(steps: &Steps) -> Worth {
    let mut photo = least(steps);
    if steps.pools.iter().any(|pool| pool.paid > 0) {
        // The proof subtracts from the bound the worth of all photos that prepaid machines could process. It does so
        // even for time steps in which there are no photos. That would lower the bound needlessly, so set the worth to
        // 0 in those steps.
        let mut idle = vec![true; steps.count];
        for load in &steps.loads {
            idle[load.within.clone()].fill(false);
        }
        for (worth, _) in photo.iter_mut().zip(idle).filter(|(_, idle)| *idle) {
            *worth = 0;
        }
    }
    let late = late(steps, &photo);
    Worth::of(photo, late, steps)
}

/// The lowest cost of a photo in each step, in millionths of USD an hour × µs. In steps in which no pool has capacity,
/// it is the highest cost of any pool at any time.
fn least(steps: &Steps) -> Vec<u64> {
    let mut least = vec![u64::MAX; steps.count];
    let mut dearest = 0;
    for (at, pool) in steps.pools.iter().enumerate() {
        let mut each = vec![0; steps.count];
        for (part, price) in pool.price.within(0..steps.count) {
            let photo = u128::from(price + pool.extra) * u128::from(pool.photo) / u128::from(pool.slots);
            let photo = u64::try_from(photo).unwrap_or(u64::MAX).min(WORTH_MAX);
            dearest = dearest.max(photo);
            each[part].fill(photo);
        }
        for closed in steps.closed(at) {
            each[closed.start.min(steps.count)..closed.end.min(steps.count)].fill(u64::MAX);
        }
        least
            .iter_mut()
            .zip(each)
            .for_each(|(least, each)| *least = (*least).min(each));
    }
    least.iter_mut().for_each(|one| *one = (*one).min(dearest));
    least
}

/// Chooses the amount `late` of the proof in `bound.rs` so that the bound is highest. `late` says how much less a late
/// photo may be worth than a punctual one. The choice assumes that a plan delays those photos for which a delay saves
/// the most money.
fn late(steps: &Steps, photo: &[u64]) -> u64 {
    let later = later(photo);
    let saves = steps.loads.iter().map(|load| {
        let in_time = photo[load.within.clone()].iter().min().copied().unwrap_or(0);
        (in_time - later[load.within.start].min(in_time), load.photos)
    });
    let mut saves: Vec<(u64, u64)> = saves.collect();
    saves.sort_unstable_by(|one, other| other.cmp(one));
    let mut left = steps.late;
    let max = saves.into_iter().find(|(_, photos)| {
        let last = left < *photos;
        left = left.saturating_sub(*photos);
        last
    });
    max.map_or(0, |(saves, _)| saves)
}
