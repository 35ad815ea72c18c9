//! Generates arrivals of photos: random waves, as when shops open, regular bursts, or an even stream.

use rebound_core::types::{SECOND, Time};
use serde::{Deserialize, Serialize};

use crate::rng::Rng;

/// Smallest and largest number of photos in a wave. Sizes are roughly log-uniform: 200 to 400 photos are about as
/// likely as 400 to 800.
const WAVE: (u64, u64) = (200, 20_000);
/// Time within which a wave's photos arrive, in µs: the shortest and the longest.
const WAVE_OVER: (u64, u64) = (5 * SECOND, 60 * SECOND);
/// Time from the start of a wave to the next, in µs: the shortest and the longest.
const WAVE_GAP: (u64, u64) = (8 * 60 * SECOND, 40 * 60 * SECOND);
/// Time until the first wave, in µs: the shortest and the longest.
const FIRST: (u64, u64) = (2 * 60 * SECOND, 10 * 60 * SECOND);
/// Photos per minute in an even stream.
const STEADY_A_MINUTE: u64 = 120;
/// Number of photos in a burst.
const BURST: u64 = 5_000;
/// Time from the start of a burst to the next, in µs.
const BURST_GAP: u64 = 30 * MINUTE;
const MINUTE: u64 = 60 * SECOND;

/// The pattern in which photos arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Load {
    /// 200 to 20 000 photos within 5 to 60 seconds, followed by a pause.
    Waves,
    /// An even stream of 120 photos a minute.
    Steady,
    /// 5 000 photos at once and 5 000 photos over a minute, alternating. A burst begins every 30 minutes.
    Bursts,
}

/// A wave: photos that arrive soon after each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wave {
    /// Arrival of the first photo, by the market's clock.
    pub at: Time,
    /// Number of photos in the wave.
    pub photos: u64,
    /// Time over which the wave's photos arrive evenly, in µs.
    pub over: u64,
    /// The position of the photos' kind in [`Scenario::works`](super::Scenario::works).
    pub work: usize,
}

/// Visits of reps, at random times.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Visits {
    /// Number of visits in the played hours.
    pub count: u16,
    /// Photos of each visit.
    pub photos: std::num::NonZeroU8,
    /// The time over which a visit's photos arrive; 0: together, as from a queue.
    #[serde(default)]
    pub over_seconds: u16,
    /// How long before its first photo a visit is opened; `None`: nothing announces the photos.
    pub opened_seconds: Option<u16>,
}

impl Visits {
    /// One wave for each visit. The same seed gives the same waves.
    pub fn draw(&self, seed: u64, from: Time, until: Time) -> Vec<Wave> {
        let mut rng = Rng::new(seed).branch("load");
        let mut all = Vec::from_iter((0..self.count).map(|_| Wave {
            at: Time(rng.within(from.0, until.0)),
            photos: self.photos.get().into(),
            over: u64::from(self.over_seconds) * SECOND,
            work: 0,
        }));
        all.sort_by_key(|wave| wave.at);
        all
    }
}

/// All waves in a period. The same seed gives the same waves.
pub fn waves(load: Load, seed: u64, from: Time, until: Time) -> Vec<Wave> {
    let mut rng = Rng::new(seed).branch("load");
    let mut all = Vec::new();
    match load {
        Load::Waves => {
            let mut at = from.0 + rng.within(FIRST.0, FIRST.1);
            while at < until.0 {
                all.push(Wave {
                    at: Time(at),
                    photos: rng.scaled(WAVE.0, WAVE.1),
                    over: rng.within(WAVE_OVER.0, WAVE_OVER.1),
                    work: 0,
                });
                at += rng.within(WAVE_GAP.0, WAVE_GAP.1);
            }
        }
        Load::Bursts => {
            let count = until.0.saturating_sub(from.0) / BURST_GAP;
            all.extend((0..count).map(|number| Wave {
                at: Time(from.0 + MINUTE + number * BURST_GAP),
                photos: BURST,
                over: number % 2 * MINUTE,
                work: 0,
            }));
        }
        Load::Steady => {
            let minutes = until.0.saturating_sub(from.0) / MINUTE;
            all.extend((0..minutes).map(|minute| Wave {
                at: Time(from.0 + minute * MINUTE),
                photos: STEADY_A_MINUTE,
                over: MINUTE,
                work: 0,
            }));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waves_come_within_their_time_and_again_the_same() {
        let (from, until) = (Time(1_000 * MINUTE), Time(1_360 * MINUTE));
        let first = waves(Load::Waves, 7, from, until);
        assert_eq!(first, waves(Load::Waves, 7, from, until));
        assert_ne!(first, waves(Load::Waves, 8, from, until));
        assert!((8..=45).contains(&first.len()), "{}", first.len());
        let fits =
            |wave: &Wave| from <= wave.at && wave.at < until && (WAVE.0..=WAVE.1).contains(&wave.photos);
        assert!(first.iter().all(fits));
        let steady: u64 = waves(Load::Steady, 1, from, until)
            .iter()
            .map(|wave| wave.photos)
            .sum();
        assert_eq!(steady, 360 * STEADY_A_MINUTE);
        let bursts = waves(Load::Bursts, 1, from, until);
        assert_eq!((bursts.len(), bursts[0].over, bursts[1].over), (12, 0, MINUTE));
    }
}
