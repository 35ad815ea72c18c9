//! Finds out that the photos of a spec take far longer than the market says, even before one of them has ended.

use crate::leader::pace::Pace;
use crate::limits::PHOTO_TIMEOUT_MAX;
use crate::plan::fleet::Need;
use crate::plan::market::MarketView;
use crate::state::State;
use crate::state::work::worker_load::in_order;
use crate::types::{SECOND, WorkerId};

/// A running photo counts after this many µs. Before that, its result or its time limit will soon tell a slow photo from a
/// frozen machine.
const TELLS_AFTER: u64 = 75 * SECOND;

/// A time that workers have seen, and the time that the market says for the same machines. Both are in µs.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Timing {
    took: u64,
    assumed: u64,
}

impl Timing {
    /// A single photo may well take twice the mean.
    fn is_slow(&self) -> bool {
        self.assumed > 0 && self.took > self.assumed.saturating_mul(2)
    }

    /// By how many thousandths the photos are slower than assumed.
    fn excess(self) -> u64 {
        self.took.saturating_sub(self.assumed).saturating_mul(1_000) / self.assumed
    }
}

/// Computes [`Need::slower`]. `ready`: the µs that a new machine takes.
pub(super) fn slower<'a>(
    state: &State,
    market: &MarketView,
    need: &Need,
    ready: u64,
    clock_rate: u64,
    pace: &impl Fn(WorkerId) -> Option<&'a Pace>,
) -> u64 {
    let is_guess = market
        .learning
        .get(need.market_name())
        .is_some_and(|learning| learning.is_guess);
    // The sum over the workers on which a photo has ended, and the oldest photo of each other worker.
    let (mut ended, mut running) = (None::<Timing>, Vec::new());
    for (id, worker) in state.workers.iter_live() {
        let Some((pace, (_, machine))) = pace(id).zip(state.machines.of_worker(id)) else {
            continue;
        };
        let (Some(us), Some(speed)) = (pace.at_least(need.spec), need.speed_in(market, &machine.pool)) else {
            continue;
        };
        let (slots, service) = (worker.join.slots, pace.service(need.spec));
        let took = pace.unscaled(need.spec, service.unwrap_or(us), slots) * clock_rate;
        let assumed = pace.unscaled(need.spec, speed.us_per_photo.saturating_mul(slots.into()), slots);
        let timing = Timing { took, assumed };
        // A photo that begins again may have been moved because it is unusually slow.
        if !is_guess && timing.is_slow() && holds_lost_photo(state, id) {
            continue;
        }
        if service.is_none() {
            running.push(timing);
            continue;
        }
        let sum = ended.get_or_insert_default();
        // The last photos of a worker are its slowest, and would make all look slow.
        if is_guess || state.runs.held_by(id) >= slots.into() {
            sum.took += took;
            sum.assumed = sum.assumed.saturating_add(assumed);
        }
    }
    let limit = state
        .specs
        .get(need.spec)
        .map(|spec| spec.photo_timeout * clock_rate);
    let slow = match ended {
        Some(_) => ended.filter(Timing::is_slow),
        None => from_running(&running, is_guess, ready, limit.filter(|limit| *limit > 0)),
    };
    slow.map_or(0, Timing::excess)
}

fn holds_lost_photo(state: &State, worker: WorkerId) -> bool {
    in_order(state, worker).into_iter().any(|(key, run)| {
        let tasks = run.first..=key.last;
        state
            .retries
            .last_with(key.env, key.job, tasks, |retry| retry.losses > 0)
            .is_some()
    })
}

/// What photos will probably take, if none has ended and the oldest is slow. `limit`: their time limit in µs.
fn from_running(running: &[Timing], is_guess: bool, ready: u64, limit: Option<u64>) -> Option<Timing> {
    let oldest = *running
        .iter()
        .max()
        .filter(|oldest| oldest.is_slow() && oldest.took >= TELLS_AFTER)?;
    let took = if is_guess || running.iter().filter(|timing| timing.is_slow()).count() >= 2 {
        estimate(oldest.took, ready).min(limit.unwrap_or(u64::MAX))
    } else {
        // The recogniser has been quick before, so a single machine may well be frozen. That must not buy a fleet.
        1 << (oldest.took / 2).ilog2()
    };
    Some(Timing { took, ..oldest })
}

/// The probable time of a photo that has run for `running` µs: `running · (1 + (3 · running ÷ ready)²)`.
///
/// So it is careful where needless boots would cost most. It is bold with slow photos, which have no time for a second
/// guess. It grows by doubling, so that it causes few launches.
fn estimate(running: u64, ready: u64) -> u64 {
    let times = |us: u64| us.saturating_mul(3 * running / 1_000) / (ready / 1_000).max(1);
    let more = times(times(running));
    1 << running.saturating_add(more).clamp(1, PHOTO_TIMEOUT_MAX).ilog2()
}
