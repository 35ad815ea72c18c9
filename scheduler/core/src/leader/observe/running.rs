//! Finds out that the photos of a spec take far longer than the market says, even before one of them has ended.

use crate::leader::pace::Pace;
use crate::limits::PHOTO_TIMEOUT_MAX;
use crate::plan::fleet::Need;
use crate::plan::market::MarketView;
use crate::state::State;
use crate::types::{SECOND, WorkerId};

/// A running photo counts after this many µs. Before that, its result or its time limit will soon tell a slow photo from a
/// frozen machine.
const TELLS_AFTER: u64 = 75 * SECOND;

/// Computes [`Need::slower`]. `ready`: the µs that a new machine takes.
pub(super) fn slower<'a>(
    state: &State,
    market: &MarketView,
    need: &Need,
    ready: u64,
    clock_rate: u64,
    pace: &impl Fn(WorkerId) -> Option<&'a Pace>,
) -> u64 {
    // Each is a time, and the time that the market says for the same machines.
    let (mut ended, mut oldest) = ((0u64, 0u64), (0, 0));
    let is_guess = market
        .learning
        .get(&need.recogniser)
        .is_some_and(|learning| learning.is_guess);
    let (mut has_ended, mut overdue) = (false, 0);
    for (id, worker) in state.workers.iter_live() {
        let Some((pace, (_, machine))) = pace(id).zip(state.machines.of_worker(id)) else {
            continue;
        };
        let (Some(us), Some(speed)) = (pace.at_least(need.spec), need.speed_in(market, &machine.pool)) else {
            continue;
        };
        let unscaled = |us| pace.unscaled(need.spec, us, worker.join.slots);
        let assumed = unscaled(speed.us_per_photo.saturating_mul(worker.join.slots.into()));
        match pace.service(need.spec).map(unscaled) {
            // The last photos of a worker are its slowest, and would make all look slow.
            Some(_) if !is_guess && state.runs.held_by(id) < worker.join.slots.into() => has_ended = true,
            Some(us) => ended = (ended.0 + us * clock_rate, ended.1.saturating_add(assumed)),
            None => {
                let us = unscaled(us) * clock_rate;
                oldest = oldest.max((us, assumed));
                overdue += u32::from(us > assumed.saturating_mul(2));
            }
        }
    }
    let (took, assumed) = if ended.0 > 0 || has_ended { ended } else { oldest };
    // A single photo may well take twice the mean.
    if took <= assumed.saturating_mul(2) || assumed == 0 || ended.0 == 0 && took < TELLS_AFTER {
        return 0;
    }
    let limit = state
        .specs
        .get(need.spec)
        .map(|spec| spec.photo_timeout * clock_rate);
    let takes = match limit.filter(|limit| *limit > 0) {
        _ if ended.0 > 0 => took,
        // If the recogniser has been quick before, a single machine may well be frozen. That must not buy a fleet.
        _ if !is_guess && overdue < 2 => 1 << (took / 2).ilog2(),
        limit => estimate(took, ready).min(limit.unwrap_or(u64::MAX)),
    };
    takes.saturating_sub(assumed).saturating_mul(1_000) / assumed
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
