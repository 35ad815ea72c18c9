//! Learns how fast reps take photos, so that open visits tell what is coming. Not replicated. Start with [`VisitPace`].

use std::cell::LazyCell;
use std::collections::BTreeMap;

use crate::limits::URGENT_PHOTOS_MAX;
use crate::plan::fleet::{Expected, Fleet, Unit, VisitLoad};
use crate::plan::market::Speed;
use crate::state::State;
use crate::state::work::worker_load::is_urgent;
use crate::types::{EnvId, SECOND, Time, WorkerId};

/// What is assumed at first counts as much as this many visits.
const ASSUMED_VISITS: u64 = 20;
/// Each of them has twelve photos in two and a half minutes.
const ASSUMED: Pace = Pace {
    photos: ASSUMED_VISITS * 12,
    open: ASSUMED_VISITS * 150 * SECOND,
};
/// With more photos than this, the past counts half.
const PHOTOS_MAX: u64 = 10 * ASSUMED.photos;
/// A longer time between two looks counts as this many µs.
const GAP_MAX: u64 = 60 * SECOND;

/// The photos of visits, and the µs for which these visits were open.
#[derive(Clone, Copy, Debug)]
struct Pace {
    photos: u64,
    open: u64,
}

impl Pace {
    /// The pace to begin with, if this many visits are open. A new leader may find a thousand. A wrong guess would then buy
    /// a fleet. So with more than 20 visits the guess starts low, and their photos correct it within seconds.
    fn at_first(visits: u64) -> Pace {
        if visits <= ASSUMED_VISITS {
            return ASSUMED;
        }
        Pace {
            photos: 3,
            open: visits * 2 * SECOND,
        }
    }
}

/// The pace of each environment's visits.
#[derive(Debug, Default)]
pub struct VisitPace {
    paces: BTreeMap<EnvId, Pace>,
    looked: Option<Time>,
    /// The µs between two photos of each recogniser, as last seen on workers that the cluster did not buy.
    own_speeds: BTreeMap<WorkerId, BTreeMap<String, u64>>,
}

impl VisitPace {
    /// Counts photos of visits that have arrived.
    pub fn record(&mut self, env: EnvId, photos: u64) {
        if let Some(pace) = self.paces.get_mut(&env) {
            pace.photos += photos;
            if pace.photos > PHOTOS_MAX {
                (pace.photos, pace.open) = (pace.photos / 2, pace.open / 2);
            }
        }
    }

    /// Counts the time for which visits were open, and computes [`Fleet::visits`].
    pub fn loads(&mut self, state: &State, now: Time, fleet: &Fleet) -> Vec<VisitLoad> {
        let passed = self
            .looked
            .replace(now)
            .map_or(0, |before| now.0.saturating_sub(before.0));
        let active = state.active_visits(now);
        for ((env, _), visits) in &active {
            let pace = self.paces.entry(*env).or_insert(Pace::at_first(*visits));
            pace.open = pace.open.saturating_add(visits * passed.min(GAP_MAX));
        }
        let own = |expected: &Expected| {
            let visits = active.get(&(expected.env, expected.recogniser.as_str()))?;
            let pace = self.paces.get(&expected.env)?;
            let rate = u128::from(visits * pace.photos) * 1_000_000_000_000 / u128::from(pace.open.max(1));
            Some((u64::try_from(rate).ok()?, waiting(state, fleet, expected)))
        };
        let own = Vec::from_iter(
            fleet
                .expected
                .iter()
                .map(|expected| own(expected).unwrap_or_default()),
        );
        self.own_speeds
            .retain(|worker, _| fleet.units.iter().any(|unit| unit.worker == Some(*worker)));
        let shared = |expected: &Expected| {
            let shares = |other: &Expected| {
                (&other.recogniser, &other.locality) == (&expected.recogniser, &expected.locality)
            };
            let all = || fleet.expected.iter().zip(&own).filter(|(other, _)| shares(other));
            VisitLoad {
                rate: all().map(|(_, (rate, _))| *rate).fold(0, u64::saturating_add),
                waiting: all().map(|(_, (_, waiting))| waiting).sum(),
                own: self.own_rate(state, fleet, expected),
            }
        };
        fleet.expected.iter().map(shared).collect()
    }

    /// Computes [`VisitLoad::own`]. A worker that has had no such photos counts like the market's middle machine.
    fn own_rate(&mut self, state: &State, fleet: &Fleet, Expected { env, recogniser, .. }: &Expected) -> u64 {
        let spec = LazyCell::new(|| state.spec_named(*env, recogniser));
        let rate = |unit: &Unit| {
            let (id, spec) = (unit.worker?, spec.as_ref()?);
            let join = &state.workers.get(id)?.join;
            if !join.has_recogniser(spec) || !state.allows(*env, &join.pool.region) {
                return None;
            }
            let known = self.own_speeds.entry(id).or_default();
            let mut needs = fleet.needs.iter().filter(|need| need.recogniser == *recogniser);
            if let Some(us) = needs.find_map(|need| unit.speeds.get(&need.spec)) {
                known.insert(recogniser.clone(), *us);
            }
            let us = known.entry(recogniser.clone()).or_insert_with(|| {
                let speeds = fleet
                    .market
                    .speeds
                    .get(recogniser)
                    .into_iter()
                    .flat_map(|speeds| speeds.values());
                let mut times = Vec::from_iter(speeds.map(Speed::in_slot));
                times.sort_unstable();
                times.get(times.len() / 2).unwrap_or(&SECOND) / u64::from(unit.slots.max(1))
            });
            Some((1_000_000_000_000 / (*us).max(1)).max(1))
        };
        let own = fleet
            .units
            .iter()
            .filter(|unit| unit.works() && !unit.is_bought());
        own.filter_map(rate).fold(0, u64::saturating_add)
    }
}

/// How many photos of visits wait at the front of an environment's queues for a recogniser. More than
/// [`URGENT_PHOTOS_MAX`] are a backfill, and count as that many.
fn waiting(state: &State, fleet: &Fleet, expected: &Expected) -> u64 {
    let env = expected.env;
    let needs = fleet
        .needs
        .iter()
        .filter(|need| need.env == env && need.recogniser == expected.recogniser);
    let jobs = needs.flat_map(|need| {
        state
            .jobs
            .queued(need.spec)
            .take_while(|key| is_urgent(state, env, key.3))
    });
    let photos = jobs
        .take(URGENT_PHOTOS_MAX as usize)
        .filter_map(|key| state.jobs.get_in(env, key.3));
    photos
        .map(|job| job.waiting())
        .sum::<u64>()
        .min(URGENT_PHOTOS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_leader_guesses_no_fleet_for_the_visits_that_it_finds() {
        let photos_a_minute = |visits| {
            let pace = Pace::at_first(visits);
            visits * pace.photos * 60 * SECOND / pace.open
        };
        assert_eq!([5, 20, 1_000].map(photos_a_minute), [24, 96, 90]);
    }
}
