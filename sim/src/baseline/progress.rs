//! The baseline Uniform Progress: uses spot machines whenever there are any. Without spot it buys on-demand machines,
//! but only while fewer photos are finished than an even pace to the deadline requires.

use rebound_core::plan::Unit;
use rebound_core::types::{Market, Time};

use super::round::{DRY_FOR, ScalingRound, slots_for};
use super::{BaselineKind, Buyer, Setting, Settings};
use crate::play::{Scenario, Wave};

/// The baseline Uniform Progress. The description of this module explains it.
pub const UNIFORM: BaselineKind = BaselineKind {
    name: "uniform-progress",
    about: "spot where there is any; on demand while photos are behind an even pace to their deadline, and back when they are \
            ahead of it again",
    source: "Wu et al., \"Can't Be Late: Optimizing Spot Instance Savings under Deadlines\", NSDI 2024; its single job is here a \
             wave, its one machine as many as an even pace asks for",
    settings: &[
        Setting {
            name: "boot",
            about: "seconds that a machine takes to get ready: what going to another one costs",
            usual: 60.0,
            bounds: (0.0, 3_600.0),
            tried: &[60.0, 90.0, 150.0, 240.0],
        },
        Setting {
            name: DRY_FOR,
            about: "seconds before a pool that had no machine is asked again",
            usual: 30.0,
            bounds: (1.0, 3_600.0),
            tried: &[],
        },
    ],
    ours: None,
    make: |settings, scenario| Box::new(Progress::new(settings, scenario)),
};

struct Progress {
    boot: u64,
    /// The deadline of each work, in µs.
    deadlines: Vec<u64>,
    waves: Vec<Wave>,
    /// The number of waves whose photos are all due by now, and the number of their photos.
    over: (usize, u64),
}

/// The progress that an even pace requires for the waves of photos that have begun. An even pace finishes the same
/// number of photos in each second from a wave's arrival to its deadline.
#[derive(Debug, Default, PartialEq)]
struct Pace {
    /// Number of photos that have arrived.
    came: u64,
    /// Number of photos that an even pace would have finished by now.
    even: u64,
    /// Number of photos to finish per second at an even pace.
    a_second: f64,
    /// Number of slots needed for an even pace.
    slots: f64,
}

impl Progress {
    fn new(settings: &Settings, scenario: &Scenario) -> Progress {
        Progress {
            boot: settings.time("boot"),
            deadlines: (0..scenario.works.len())
                .map(|work| scenario.deadline_of(work))
                .collect(),
            waves: scenario.waves.clone(),
            over: (0, 0),
        }
    }

    fn pace(&mut self, now: Time, slots: impl Fn(usize, u64, u64) -> f64) -> Pace {
        while let Some(wave) = self.waves.get(self.over.0) {
            if wave.at.0 + wave.over + self.deadlines[wave.work] >= now.0 {
                break;
            }
            self.over = (self.over.0 + 1, self.over.1 + wave.photos);
        }
        let mut pace = Pace {
            came: self.over.1,
            even: self.over.1,
            ..Pace::default()
        };
        for wave in self.waves[self.over.0..].iter().take_while(|wave| wave.at <= now) {
            // Use only the part of the wave that has arrived: the baseline must not know its final size or end in
            // advance.
            let passed = now.0 - wave.at.0;
            let over = wave.over.min(passed);
            let came = match wave.over {
                0 => wave.photos,
                whole => (wave.photos as f64 * over as f64 / whole as f64) as u64,
            };
            let lasts = over + self.deadlines[wave.work];
            pace.came += came;
            pace.even += (came as f64 * (passed as f64 / lasts.max(1) as f64).min(1.0)) as u64;
            if passed <= lasts {
                pace.a_second += came as f64 * 1e6 / lasts as f64;
                pace.slots += slots(wave.work, came, lasts.saturating_sub(self.boot));
            }
        }
        pace
    }
}

impl Buyer for Progress {
    fn decide(&mut self, round: &mut ScalingRound) {
        let (spot, on_demand) = (round.group(Market::Spot), round.group(Market::OnDemand));
        let Some(first) = spot.first().or(on_demand.first()) else {
            return;
        };
        let backlog = round.backlog();
        let pace = self.pace(round.now, |work, photos, time| {
            slots_for(photos, round.photo(work, first), time)
        });
        if backlog == 0 {
            round.resize_to(&spot, 0);
            return;
        }
        let ahead = pace.came.saturating_sub(backlog) as f64 - pace.even as f64;
        let change = 2.0 * self.boot as f64 / 1e6 * pace.a_second;
        let there: Vec<&Unit> = round.machines().collect();
        let (wanted, have) = (
            (pace.slots.ceil() as u64).clamp(1, backlog),
            super::round::sum(&there),
        );
        let missing = wanted.saturating_sub(have);
        // In the paper a job's machine ends with the job. So machines go that have nothing left to do.
        let (idle, there): (Vec<&Unit>, Vec<&Unit>) = there.into_iter().partition(|unit| unit.idle.is_some());
        round.release(&idle, have.saturating_sub(wanted));
        // Use spot if it is available. If not, use on-demand, but only while fewer photos are finished than at an even
        // pace.
        if !spot.is_empty() {
            round.add(&spot, missing);
        } else if ahead < 0.0 {
            round.add(&on_demand, missing);
        }
        // Release on-demand machines once spot is available and progress is ahead of an even pace by more than two boot
        // times. This lead is needed because the spot machines have to boot first.
        if ahead > change && !spot.is_empty() {
            let dear: Vec<&Unit> = there
                .into_iter()
                .filter(|unit| unit.pool.market == Market::OnDemand)
                .collect();
            round.release(&dear, u64::MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use rebound_core::types::SECOND;

    use super::*;

    #[test]
    fn an_even_pace_is_done_at_the_deadline() {
        let wave = |at: u64, photos: u64| Wave {
            at: Time(at * SECOND),
            photos,
            over: 0,
            work: 0,
        };
        let mut one = Progress {
            boot: 10 * SECOND,
            deadlines: vec![100 * SECOND],
            waves: vec![wave(0, 100), wave(50, 200), wave(500, 7)],
            over: (0, 0),
        };
        let mut at = |seconds: u64| {
            let pace = one.pace(Time(seconds * SECOND), |_, photos, _| photos as f64);
            (pace.came, pace.even, pace.a_second, pace.slots as u64)
        };
        assert_eq!(at(25), (100, 25, 1.0, 100));
        assert_eq!(at(100), (300, 200, 3.0, 300));
        assert_eq!(at(200), (300, 300, 0.0, 0));
        assert_eq!(at(500), (307, 300, 0.07, 7));
    }

    #[test]
    fn only_photos_that_have_come_are_known() {
        let mut one = Progress {
            boot: 10 * SECOND,
            deadlines: vec![100 * SECOND],
            waves: vec![Wave {
                at: Time(0),
                photos: 600,
                over: 60 * SECOND,
                work: 0,
            }],
            over: (0, 0),
        };
        let mut known = |seconds: u64| {
            let pace = one.pace(Time(seconds * SECOND), |_, photos, _| photos as f64);
            (pace.came, pace.slots as u64)
        };
        assert_eq!(
            [known(6), known(30), known(90)],
            [(60, 60), (300, 300), (600, 600)]
        );
    }
}
