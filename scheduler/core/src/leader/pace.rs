//! A worker's speed, as the worker measured it, and how many photos it may hold at that speed ([`credit`]). Not
//! replicated: a leader knows only what its workers reported to it.

use std::collections::BTreeMap;

use rebound_proto::agent::BULK_HOLD_US;

use crate::command::Spec;
use crate::limits::{CREDIT_TASKS_MAX, PACE_US_MAX, TURN_ANSWERS, URI_BYTES_MAX};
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
///
/// A bulk job adds what the worker completes while it keeps their results, and has no limit for a slot. Long rows lower
/// the limit, so that all inputs fit into one message.
pub fn credit(
    policy: &PlacementLimits,
    slots: u32,
    pace: Option<&Pace>,
    id: SpecId,
    spec: Option<&Spec>,
) -> u32 {
    let (is_bulk, row_bytes) = spec.map_or((false, 0), |spec| (spec.is_bulk, spec.row_bytes as usize));
    let hold = if is_bulk { BULK_HOLD_US } else { 0 };
    let measured = pace.and_then(|pace| {
        let service = pace.service(id)?;
        (pace.answer > 0).then(|| u64::from(slots) * (pace.turnaround() + hold) / service)
    });
    let slots = pace.map_or(slots, |pace| pace.fills(id, slots));
    let for_a_slot = if is_bulk {
        u32::MAX
    } else {
        policy.credit_max.max(1)
    };
    let fitting = CREDIT_TASKS_MAX as usize * URI_BYTES_MAX / (URI_BYTES_MAX + row_bytes);
    let in_all = if row_bytes > 0 {
        fitting as u32
    } else {
        CREDIT_TASKS_MAX.max(slots)
    };
    let max = slots.saturating_mul(for_a_slot).min(in_all);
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
        credit(&PlacementLimits::default(), slots, Some(&pace), SpecId(1), None)
    }

    #[test]
    fn two_a_slot_until_measured() {
        let policy = PlacementLimits::default();
        assert_eq!(credit(&policy, 4, None, SpecId(1), None), 8);
        assert_eq!(of(4, 0, 0, 10), 8, "no answer yet");
        assert_eq!(of(4, MILLISECOND, 0, 0), 8, "no photo yet");
        let other = Pace {
            answer: MILLISECOND,
            service: BTreeMap::from([(SpecId(2), 5)]),
            ..Pace::default()
        };
        assert_eq!(
            credit(&policy, 4, Some(&other), SpecId(1), None),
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
    fn a_bulk_job_adds_a_second_of_work_as_far_as_its_rows_fit_into_a_message() {
        let pace = Pace {
            answer: MILLISECOND,
            service: BTreeMap::from([(SpecId(1), 2 * MILLISECOND)]),
            ..Pace::default()
        };
        let of_rows = |row_bytes| {
            let spec = Spec {
                is_bulk: true,
                row_bytes,
                ..Spec::default()
            };
            credit(
                &PlacementLimits::default(),
                2,
                Some(&pace),
                SpecId(1),
                Some(&spec),
            )
        };
        assert_eq!([0, 4_096, 65_536].map(of_rows), [2 + 1_002 + 1, 1_005, 240]);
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
        assert_eq!(credit(&narrow, 4, None, SpecId(1), None), 4);
    }
}
