//! Counts photos in each of the last [`LATELY_MINUTES`] minutes, by recogniser. A leader counts ended photos and
//! arrived photos separately. The counts show how much capacity was needed. Not replicated.

use std::collections::{BTreeMap, VecDeque};

use crate::limits::{LATELY_MINUTES, PROFILED_MAX, STEADY_MINUTES};
use crate::plan::fleet::{Done, MINUTE};
use crate::types::Time;

/// Photos in each of the last [`LATELY_MINUTES`] minutes; see the module.
#[derive(Clone, Debug, Default)]
pub struct Lately {
    /// The current minute, counted from 1970; `None` before this leader began to count.
    minute: Option<u64>,
    /// Photos counted in the current minute.
    now: Done,
    /// Photos counted in each complete minute before the current one, newest first; at most [`LATELY_MINUTES`].
    over: VecDeque<Done>,
    /// True if the current minute had begun when this leader began to count, so that its count is incomplete.
    partial: bool,
}

impl Lately {
    /// Counts photos that ended or arrived at time `at`.
    pub fn note(&mut self, recogniser: &str, at: Time, photos: u64) {
        self.turn(at);
        if !self.now.contains_key(recogniser) {
            if self.now.len() >= PROFILED_MAX {
                return;
            }
            self.now.insert(recogniser.to_owned(), 0);
        }
        if let Some(done) = self.now.get_mut(recogniser) {
            *done = done.saturating_add(photos);
        }
    }

    /// Photos counted in each past minute, newest first. Only minutes that this leader counted from start to end are
    /// included.
    pub fn over(&mut self, now: Time) -> Vec<Done> {
        self.turn(now);
        self.over.iter().cloned().collect()
    }

    /// The steady load of each recogniser, in photos a minute: the median of the last [`STEADY_MINUTES`] minutes. So a
    /// burst of a few minutes has no effect. Empty until this leader has seen that many whole minutes.
    pub fn steady(&mut self, now: Time) -> Done {
        self.turn(now);
        let mut minutes: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        if self.over.len() >= STEADY_MINUTES {
            for (name, photos) in self.over.iter().take(STEADY_MINUTES).flatten() {
                minutes.entry(name).or_default().push(*photos);
            }
        }
        let median = |(name, mut photos): (&str, Vec<u64>)| {
            photos.sort_unstable_by(|a, b| b.cmp(a));
            Some((name.to_owned(), *photos.get(STEADY_MINUTES / 2)?))
        };
        minutes.into_iter().filter_map(median).collect()
    }

    /// Ends the current minute if `at` is in a later one.
    fn turn(&mut self, at: Time) {
        let minute = at.0 / MINUTE;
        let Some(before) = self.minute else {
            (self.minute, self.partial) = (Some(minute), true);
            return;
        };
        let passed = minute.saturating_sub(before);
        if passed == 0 {
            return;
        }
        let ended = std::mem::take(&mut self.now);
        if !std::mem::take(&mut self.partial) {
            self.over.push_front(ended);
        }
        // Add an empty record for each minute that was skipped: no photo was counted in it.
        for _ in 1..passed.min(LATELY_MINUTES as u64 + 1) {
            self.over.push_front(Done::new());
        }
        self.over.truncate(LATELY_MINUTES);
        self.minute = Some(minute);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::SECOND;

    fn counts(lately: &mut Lately, second: u64) -> Vec<u64> {
        let over = lately.over(Time(second * SECOND));
        over.iter().map(|done| done.values().sum()).collect()
    }

    #[test]
    fn what_comes_in_most_minutes_is_steady_and_a_burst_is_not() {
        let mut came = Lately::default();
        for minute in 0..STEADY_MINUTES as u64 {
            came.note("stream", Time(minute * MINUTE), 100 + minute);
        }
        let now = |minutes: usize| Time(minutes as u64 * MINUTE);
        assert_eq!(
            came.steady(now(STEADY_MINUTES)),
            Done::new(),
            "the first minute was not whole"
        );
        came.note("stream", now(STEADY_MINUTES), 50);
        came.note("burst", now(STEADY_MINUTES), 9_000);
        let median = 100 + STEADY_MINUTES as u64 / 2;
        assert_eq!(
            came.steady(now(STEADY_MINUTES + 1)),
            Done::from([("stream".to_owned(), median)])
        );
        assert_eq!(came.steady(now(2 * STEADY_MINUTES)), Done::new(), "it is over");
    }

    #[test]
    fn whole_minutes_are_told_the_newest_first_with_those_in_which_nothing_ended() {
        let mut lately = Lately::default();
        lately.note("shelf", Time(30 * SECOND), 9);
        assert_eq!(counts(&mut lately, 59), [] as [u64; 0]);
        assert_eq!(
            counts(&mut lately, 60),
            [] as [u64; 0],
            "its beginning was not seen"
        );
        lately.note("shelf", Time(61 * SECOND), 2);
        lately.note("shelf", Time(119 * SECOND), 3);
        lately.note("grocery", Time(119 * SECOND), 1);
        assert_eq!(counts(&mut lately, 120), [6]);
        lately.note("shelf", Time(300 * SECOND), 4);
        assert_eq!(counts(&mut lately, 360), [4, 0, 0, 0, 6]);
        assert_eq!(
            counts(&mut lately, 10),
            [4, 0, 0, 0, 6],
            "a clock that went back changes nothing"
        );
        assert_eq!(counts(&mut lately, 1_000_000).len(), LATELY_MINUTES);
    }
}
