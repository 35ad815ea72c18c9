//! Photo values for the plain lower bound on costs. In each time step, a photo's value is the lowest cost of processing
//! it, without boot times. So no machine can earn more from its photos than it costs, which the proof in `bound.rs`
//! requires.

use super::steps::Steps;
use super::worth::{WORTH_MAX, Worth, later};

/// Computes the photo values for the plain bound; see the module.
pub fn worth(steps: &Steps) -> Worth {
    let mut photo = least(steps);
    if steps.pools.iter().any(|pool| pool.paid > 0) {
        // The bound subtracts the value of all photos that prepaid machines could process, even in steps without
        // photos. Set the value to 0 in those steps, to keep the bound high.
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

/// The best value for `late` in the proof in `bound.rs`: how much less a late photo may be worth than one in time.
/// Assumes that a plan delays those photos for which a delay saves the most.
fn late(steps: &Steps, photo: &[u64]) -> u64 {
    let later = later(photo);
    let saves = steps.loads.iter().map(|load| {
        let in_time = photo[load.within.clone()].iter().min().copied().unwrap_or(0);
        (in_time - later[load.within.start].min(in_time), load.photos)
    });
    let mut saves: Vec<(u64, u64)> = saves.collect();
    saves.sort_unstable_by(|one, other| other.cmp(one));
    let mut left = steps.late;
    let most = saves.into_iter().find(|(_, photos)| {
        let last = left < *photos;
        left = left.saturating_sub(*photos);
        last
    });
    most.map_or(0, |(saves, _)| saves)
}
