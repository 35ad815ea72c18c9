//! A worker's speed, as the worker measured it, and how many photos it may hold at that speed ([`credit`]). Not
//! replicated: a leader knows only what its workers reported to it.

use std::collections::BTreeMap;

use crate::limits::{CREDIT_TASKS_MAX, PACE_US_MAX, TURN_ANSWERS};
use crate::plan::PlacementLimits;
use crate::types::SpecId;

/// A worker's speed, as the worker measured it. Times are in µs and capped at [`PACE_US_MAX`]; 0: not measured yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    /// µs from sending results to receiving their answer: a network round trip and one log entry.
    pub answer: u64,
    /// µs from the start of a photo's fetch until the worker has the photo.
    pub fetch: u64,
    /// µs that one photo takes in its slot, by spec.
    pub service: BTreeMap<SpecId, u64>,
    /// µs that the oldest photo now in a slot has spent there, by spec.
    pub running: BTreeMap<SpecId, u64>,
    /// How many photos the worker works on at a time, for each spec for which that is not its number of slots.
    pub parallel: BTreeMap<SpecId, u32>,
}

impl Pace {
    /// Scales the times to those of a worker that has one photo in each of its slots, and is just as fast. A server may
    /// take several photos in one slot, and the memory may not suffice for all slots.
    pub fn for_slots(mut self, slots: u32) -> Pace {
        self.parallel.retain(|_, parallel| ![0, slots].contains(parallel));
        for (spec, parallel) in &self.parallel {
            for us in [self.service.get_mut(spec), self.running.get_mut(spec)]
                .into_iter()
                .flatten()
            {
                *us = us.saturating_mul(slots.into()).div_ceil((*parallel).into());
            }
        }
        self
    }

    /// Undoes [`Self::for_slots`] for one time of a spec, which is then a time on the clock again.
    pub fn unscaled(&self, spec: SpecId, us: u64, slots: u32) -> u64 {
        let parallel = self.parallel.get(&spec);
        parallel.map_or(us, |parallel| {
            us.saturating_mul((*parallel).into()) / u64::from(slots.max(1))
        })
    }

    /// How many photos of a spec keep a worker with so many slots fully busy.
    pub fn fills(&self, spec: SpecId, slots: u32) -> u32 {
        self.parallel.get(&spec).map_or(slots, |parallel| {
            (*parallel).clamp(slots, CREDIT_TASKS_MAX.max(slots))
        })
    }

    /// µs that one photo of a spec takes in its slot; `None` if not measured.
    pub fn service(&self, spec: SpecId) -> Option<u64> {
        let measured = self.service.get(&spec).copied().filter(|us| *us > 0);
        measured.map(|us| us.min(PACE_US_MAX))
    }

    /// The least time in µs that one photo of a spec takes: the measured time or, if longer, the time that a photo has
    /// already spent in its slot. So a worker counts as slow as soon as a photo hangs there.
    pub fn at_least(&self, spec: SpecId) -> Option<u64> {
        let running = self.running.get(&spec).copied().filter(|us| *us > 0);
        self.service(spec).max(running.map(|us| us.min(PACE_US_MAX)))
    }

    /// µs from sending a result until the worker has fetched its next photo. Two log entries are written meanwhile: one
    /// records the result, and one assigns the next photo. Each takes about as long as the field `answer` says.
    pub fn turnaround(&self) -> u64 {
        let answer = self.answer.min(PACE_US_MAX);
        TURN_ANSWERS * answer + self.fetch.min(PACE_US_MAX)
    }
}

/// How many photos of a spec a worker may hold: one per slot, plus as many as it completes while it waits for new ones
/// ([`Pace::turnaround`]). Until the worker has measured its speed, it may hold `credit_per_slot` photos per slot. It
/// never holds more than `credit_max` per slot, nor more than [`CREDIT_TASKS_MAX`] in all.
pub fn credit(policy: &PlacementLimits, slots: u32, pace: Option<&Pace>, spec: SpecId) -> u32 {
    let measured = pace.and_then(|pace| {
        let service = pace.service(spec)?;
        (pace.answer > 0).then(|| u64::from(slots) * pace.turnaround() / service)
    });
    let slots = pace.map_or(slots, |pace| pace.fills(spec, slots));
    let max = slots
        .saturating_mul(policy.credit_max.max(1))
        .min(CREDIT_TASKS_MAX.max(slots));
    let held = match measured {
        // The number of photos is rounded up, so that a slot that becomes free finds a photo.
        Some(ahead) => slots.saturating_add(u32::try_from(ahead).unwrap_or(u32::MAX).saturating_add(1)),
        None => slots.saturating_mul(policy.credit_per_slot),
    };
    held.clamp(slots.min(max), max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::CREDIT_MAX;
    use crate::types::{MILLISECOND, SECOND};

    fn of(slots: u32, answer: u64, fetch: u64, service: u64) -> u32 {
        let pace = Pace {
            answer,
            fetch,
            service: BTreeMap::from([(SpecId(1), service)]),
            ..Pace::default()
        };
        credit(&PlacementLimits::default(), slots, Some(&pace), SpecId(1))
    }

    #[test]
    fn two_a_slot_until_measured() {
        let policy = PlacementLimits::default();
        assert_eq!(credit(&policy, 4, None, SpecId(1)), 8);
        assert_eq!(of(4, 0, 0, 10), 8, "no answer yet");
        assert_eq!(of(4, MILLISECOND, 0, 0), 8, "no photo yet");
        let other = Pace {
            answer: MILLISECOND,
            service: BTreeMap::from([(SpecId(2), 5)]),
            ..Pace::default()
        };
        assert_eq!(
            credit(&policy, 4, Some(&other), SpecId(1)),
            8,
            "only another spec"
        );
    }

    #[test]
    fn what_hangs_is_slow_though_never_measured() {
        let pace = Pace {
            running: BTreeMap::from([(SpecId(1), SECOND), (SpecId(2), SECOND)]),
            service: BTreeMap::from([(SpecId(2), 3 * SECOND)]),
            ..Pace::default()
        };
        let at_least = |spec| pace.at_least(SpecId(spec));
        assert_eq!(
            (at_least(1), at_least(2), at_least(3)),
            (Some(SECOND), Some(3 * SECOND), None)
        );
        assert_eq!(pace.service(SpecId(1)), None);
    }

    #[test]
    fn a_slow_recogniser_has_one_photo_more_than_slots() {
        assert_eq!(of(4, 3 * MILLISECOND, 10 * MILLISECOND, SECOND), 5);
        assert_eq!(of(1, 3 * MILLISECOND, 500 * MILLISECOND, SECOND), 2);
    }

    #[test]
    fn a_fast_one_has_what_it_ends_in_a_round_trip() {
        // 4 slots at 1 ms a photo do 4 photos a ms; two answers of 3 ms each take 6 ms.
        assert_eq!(of(4, 3 * MILLISECOND, 0, MILLISECOND), 4 + 24 + 1);
        assert_eq!(of(4, 3 * MILLISECOND, 10 * MILLISECOND, MILLISECOND), 4 + 64 + 1);
    }

    #[test]
    fn whatever_was_said_the_bounds_hold() {
        assert_eq!(of(4, u64::MAX, u64::MAX, 1), 4 * CREDIT_MAX);
        assert_eq!(of(1_024, u64::MAX, u64::MAX, 1), CREDIT_TASKS_MAX);
        assert_eq!(of(4, 1, 0, u64::MAX), 5);
        let narrow = PlacementLimits {
            credit_max: 1,
            ..PlacementLimits::default()
        };
        assert_eq!(credit(&narrow, 4, None, SpecId(1)), 4);
    }
}
