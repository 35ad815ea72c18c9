//! The result of a simulated scenario.

use std::collections::BTreeMap;

use rebound_core::event::Fact;
use rebound_core::types::{Pool, Time};
use serde::Serialize;

use super::split::{Bought, Split};

/// Percentiles of how long photos took, in µs: from their arrival, even if their notice was late or they were rejected,
/// until their results were recorded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AgePercentiles {
    /// Median time, in µs.
    pub p50_us: u64,
    /// 95th percentile of the time, in µs.
    pub p95_us: u64,
    /// 99th percentile of the time, in µs.
    pub p99_us: u64,
    /// Longest time, in µs.
    pub max_us: u64,
}

impl AgePercentiles {
    /// Calculates the percentiles from pairs of age and number of photos.
    pub fn of(mut ages: Vec<(u64, u64)>) -> AgePercentiles {
        ages.sort_unstable();
        let all: u64 = ages.iter().map(|(_, count)| count).sum();
        let at = |part: u64| {
            let mut left = (all * part).div_ceil(1_000);
            let behind = ages.iter().find(|(_, count)| {
                let reached = left <= *count;
                left = left.saturating_sub(*count);
                reached
            });
            behind.map_or(0, |(age, _)| *age)
        };
        AgePercentiles {
            p50_us: at(500),
            p95_us: at(950),
            p99_us: at(990),
            max_us: ages.last().map_or(0, |(age, _)| *age),
        }
    }
}

/// The state of the simulation at some time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Time of the sample.
    pub at: Time,
    /// Number of unfinished photos in accepted jobs.
    pub photos: u64,
    /// Age of the oldest of these photos, in µs.
    pub oldest_us: u64,
    /// Number of machines in each pool, including stopped ones.
    pub machines: BTreeMap<Pool, u32>,
}

/// One day of a simulation. Days are counted from the start of the simulation, not from midnight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Day {
    /// Cost of machine time on this day, in millionths of USD.
    pub micro_usd: u64,
    /// Number of late photos in the waves (bursts of photos) that arrived on this day.
    pub late_photos: u64,
}

/// What became of one kind of photos. The fields are as in [`Outcome`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct WorkOutcome {
    /// The photos' recogniser.
    pub recogniser: String,
    /// The tenant that sent them.
    pub environment: String,
    /// Number of photos.
    pub photos: u64,
    /// Number of late photos.
    pub late_photos: u64,
    /// Time from a wave's last photo to its last result.
    pub wait_after_wave: AgePercentiles,
}

/// The result of a simulation. Amounts are in millionths of USD.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Outcome {
    /// Number of simulated events, such as arriving photos, reports of workers, calls and prices.
    pub events: u64,
    /// Number of submitted photos.
    pub photos: u64,
    /// True if a cap reduced a purchase, or blocked a purchase that was needed to meet deadlines or the policy's
    /// baseline.
    pub capped: bool,
    /// Number of submitted jobs.
    pub jobs: u64,
    /// How many times a submission was rejected. Each one is repeated until it is accepted.
    pub submits_refused: u64,
    /// Number of photos in accepted jobs whose result was recorded after the deadline or not at all.
    pub late_photos: u64,
    /// Number of jobs with at least one late photo.
    pub late_jobs: u64,
    /// Number of photos in accepted jobs that had no result at the end of the simulation.
    pub unended: u64,
    /// Total cost of all machines, in millionths of USD.
    pub micro_usd: u64,
    /// The cost, split into boots, finished photos, interrupted photos and idle slots.
    pub split: Split,
    /// Number and cost of the bought machines, by pool name.
    pub bought: BTreeMap<String, Bought>,
    /// Cost of the same machines if they are billed by the second and without refunds, whatever the policy's terms say.
    /// The lower bound [`least`] uses the same terms, so the two can be compared.
    ///
    /// [`least`]: super::least()
    pub plain_micro_usd: u64,
    /// What the same machines would have cost on demand in the same time, in millionths of USD.
    pub on_demand_micro_usd: u64,
    /// Total cost in millionths of USD, as the simulated cluster itself counted it.
    pub ledger_micro_usd: u64,
    /// What photos and workers' downloads cost on their way to other regions. No other cost here includes it.
    pub transfer_micro_usd: u64,
    /// The billed requests, if photos come through a queue. No cost here includes them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests: Option<super::Requests>,
    /// Number of machines that ran during the simulation.
    pub machines: u64,
    /// Highest number of machines that ran or were starting at the same time.
    pub machines_most: u64,
    /// Time from the first submit until there were that many, in µs.
    pub machines_most_after_us: u64,
    /// Highest total number of vCPUs of the machines that ran or were starting at the same time.
    pub vcpus_most: u64,
    /// Number of launches committed to the log.
    pub launches: u64,
    /// Number of launch calls to the cloud, including repeated and lost ones.
    pub launch_calls: u64,
    /// Number of machines that EC2 took back or announced to take back.
    pub interruptions: u64,
    /// Longest time from an interruption notice until the machine had no assigned photos any more, in µs.
    pub notice_us: u64,
    /// Number of machines that still had assigned photos when they were taken back two minutes after their interruption
    /// notice.
    pub notices_unmet: u64,
    /// Number of times that machines were stopped.
    pub stops: u64,
    /// Number of times that stopped machines were started again.
    pub starts: u64,
    /// Number of times that the policy left a spot pool because of its price, or returned to it.
    pub rebounds: u64,
    /// Number of times that a brake stopped launches.
    pub brakes: u64,
    /// Age of photos when their results were recorded.
    pub age: AgePercentiles,
    /// Time from a wave's last photo to its last result. For a visit this is the wait after *Done*.
    pub wait_after_wave: AgePercentiles,
    /// The results of each kind of photos, in the order of the scenario's works.
    pub works: Vec<WorkOutcome>,
    /// Time from launch until a machine works: the 90th percentile in the pool with the most machines, in µs. `None` if
    /// no machine worked.
    pub ready_us: Option<u64>,
    /// Time from the first submission to the next launch call, in µs; `None` if there was none. Earlier calls, such as
    /// those for a schedule, do not count.
    pub first_call_us: Option<u64>,
    /// Number of late photos in each wave.
    #[serde(skip)]
    pub late_by_wave: Vec<u64>,
    /// Cost and late photos of each day. The last day ends with the simulation, so it may be shorter or longer than 24
    /// hours.
    #[serde(skip)]
    pub days: Vec<Day>,
    /// Samples of the simulation's state over time.
    #[serde(skip)]
    pub moments: Vec<Sample>,
    /// Events that concern machines, in order.
    #[serde(skip)]
    pub machine_events: Vec<(Time, Fact)>,
    /// The bill of each machine.
    #[serde(skip)]
    pub bill: super::bill::Cost,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_count_photos() {
        let percentiles = AgePercentiles::of(vec![(30, 1), (10, 98), (20, 1)]);
        assert_eq!(
            (
                percentiles.p50_us,
                percentiles.p95_us,
                percentiles.p99_us,
                percentiles.max_us
            ),
            (10, 10, 20, 30)
        );
        assert_eq!(AgePercentiles::of(Vec::new()), AgePercentiles::default());
    }
}
