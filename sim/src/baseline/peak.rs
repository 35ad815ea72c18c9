//! On-demand machines for a peak that is known in advance, without any autoscaling.

use rebound_core::types::{Market, SECOND, Time};

use super::round::{ScalingRound, slots_for};
use super::{BaselineKind, Buyer, Setting, Settings};
use crate::play::{Scenario, Wave};

const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

const SHARE: Setting = Setting {
    name: "share",
    about: "the share of the time in which the machines are enough, in percent",
    usual: 99.9,
    bounds: (0.0, 100.0),
    tried: &[],
};

/// Keeps the same number of on-demand machines day and night: enough for all but the busiest minutes.
pub const ALWAYS: BaselineKind = BaselineKind {
    name: "peak",
    about: "as many machines on demand as 99.9 % of all minutes need, all day and night",
    source: "capacity planning for the peak; the peak is calculated from the photos of this run",
    settings: &[SHARE],
    ours: None,
    make: |settings, scenario| Box::new(Peak::new(settings, scenario, None)),
};

/// Keeps enough on-demand machines for the peak on weekdays, between the hours `open` and `close` (UTC). Keeps none at
/// other times.
pub const HOURS: BaselineKind = BaselineKind {
    name: "peak-hours",
    about: "the same from `open` to `close` o'clock (UTC) on weekdays, and nothing else",
    source: "a scheduled action of an Auto Scaling group",
    settings: &[
        SHARE,
        Setting {
            name: "open",
            about: "the hour of the day at which machines come",
            usual: 7.0,
            bounds: (0.0, 23.0),
            tried: &[],
        },
        Setting {
            name: "close",
            about: "the hour of the day at which they go",
            usual: 19.0,
            bounds: (1.0, 24.0),
            tried: &[],
        },
    ],
    ours: None,
    make: |settings, scenario| {
        let hours = (settings.of("open") as u64, settings.of("close") as u64);
        Box::new(Peak::new(settings, scenario, Some(hours)))
    },
};

struct Peak {
    waves: Vec<Wave>,
    /// The deadline of each work, in µs.
    deadlines: Vec<u64>,
    span: (Time, Time),
    share: f64,
    hours: Option<(u64, u64)>,
    /// Number of slots to keep. It is calculated from the machines' speed, so it is `None` until that speed is known.
    slots: Option<u64>,
}

impl Peak {
    fn new(settings: &Settings, scenario: &Scenario, hours: Option<(u64, u64)>) -> Peak {
        Peak {
            waves: scenario.waves.clone(),
            deadlines: (0..scenario.works.len())
                .map(|work| scenario.deadline_of(work))
                .collect(),
            span: (scenario.from, scenario.until),
            share: settings.of("share") / 100.0,
            hours,
            slots: None,
        }
    }

    fn is_open(&self, now: Time) -> bool {
        let Some((open, close)) = self.hours else {
            return true;
        };
        // 1970 began on a Thursday, so adding 3 days makes Monday day 0 of the week.
        let weekday = (now.0 / DAY + 3) % 7;
        weekday < 5 && (open..close).contains(&(now.0 % DAY / HOUR))
    }
}

/// The smallest number of slots that suffices in a given fraction of all minutes (`share`, 0 to 1). A wave (photos that
/// arrive soon after each other) needs slots from its first photo until the deadline of its last one.
fn needed(
    waves: &[Wave],
    deadlines: &[u64],
    (from, until): (Time, Time),
    share: f64,
    slots: impl Fn(&Wave) -> f64,
) -> u64 {
    let minutes = usize::try_from(until.0.saturating_sub(from.0) / MINUTE + 1).unwrap_or(1);
    let mut each = vec![0.0; minutes];
    for wave in waves {
        let (first, last) = (
            wave.at.0.saturating_sub(from.0),
            wave.at.0 + wave.over + deadlines[wave.work],
        );
        let last = last.saturating_sub(from.0) / MINUTE;
        for minute in first / MINUTE..=last {
            if let Some(count) = each.get_mut(minute as usize) {
                *count += slots(wave);
            }
        }
    }
    each.sort_unstable_by(f64::total_cmp);
    let at = (minutes as f64 * share).ceil() as usize;
    each[at.clamp(1, minutes) - 1].ceil() as u64
}

impl Buyer for Peak {
    fn decide(&mut self, round: &mut ScalingRound) {
        let offers = round.group(Market::OnDemand);
        if let (None, Some(first)) = (self.slots, offers.first()) {
            let within = |wave: &Wave| wave.over + self.deadlines[wave.work];
            let slots = |wave: &Wave| slots_for(wave.photos, round.photo(wave.work, first), within(wave));
            self.slots = Some(needed(&self.waves, &self.deadlines, self.span, self.share, slots));
        }
        let wanted = if self.is_open(round.now) {
            self.slots.unwrap_or(0)
        } else {
            0
        };
        round.resize_to(&offers, wanted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peak_is_of_minutes() {
        let wave = |at: u64, photos| Wave {
            at: Time(at * MINUTE),
            photos,
            over: 0,
            work: 0,
        };
        // The two waves need 3 and 5 slots. Slots are needed in 18 of the 100 minutes. In 2 of those minutes the waves
        // overlap and need 8 slots together.
        let waves = [wave(10, 3), wave(18, 5)];
        let of = |share| {
            let span = (Time(0), Time(99 * MINUTE));
            needed(&waves, &[9 * MINUTE], span, share, |wave| wave.photos as f64)
        };
        assert_eq!((of(1.0), of(0.98), of(0.5)), (8, 5, 0));
    }
}
