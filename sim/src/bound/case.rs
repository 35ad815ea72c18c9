//! The input for the lower bounds on costs: a simulated scenario as plain data.

use rebound_core::limits::BILLED_MIN;
use rebound_core::policy::{Step, Terms};
use rebound_core::types::{MicroUsd, Time};

use crate::play::Wave;

/// Maximum number of time steps in a case: enough for 46 days in steps of one second.
pub const STEPS_MAX: u64 = 4_000_000;
/// Maximum number of pools in a case.
pub const POOLS_MAX: usize = 1_000;
/// Highest machine price, in millionths of USD an hour.
pub const PRICE_MAX: u64 = 1_000_000_000_000;
/// Longest boot time, and longest time for one photo: a day, in µs.
pub const LONGEST: u64 = 86_400_000_000;
/// Maximum number of photos in a case.
pub const PHOTOS_MAX: u64 = 1_000_000_000_000;

/// A pool in which a plan may run machines. Pools that differ only in their zone may be merged into one with their
/// total capacity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolCase {
    /// Name of the pool, for messages.
    pub name: String,
    /// Price changes, oldest first. The first price also holds before its own time.
    pub prices: Vec<Step>,
    /// Highest price that is ever paid for a machine: for spot, the on-demand price.
    pub max: MicroUsd,
    /// Changes of the pool's capacity: the time, and the number of machines from then on. Unlimited before the first
    /// change.
    pub room: Vec<(Time, u32)>,
    /// Number of vCPUs of one machine.
    pub vcpus: u32,
    /// Number of photos that a machine processes at once.
    pub slots: u32,
    /// Shortest time that a photo occupies a slot, in µs. For random times, use their median: they are log-normally
    /// distributed, so the median is below the mean and the bound stays valid.
    pub photo_us: u64,
    /// Shortest time until a machine is ready, in µs. It begins with the machine's state `running`, when billing
    /// starts. If the policy keeps stopped machines and restarts them, use their boot time, which is shorter.
    pub boot_us: u64,
    /// Number of reserved machines, which are paid for whether they run or not. Running one costs only its volume and
    /// public address.
    pub paid: u32,
    /// Number of machines that are ready at the beginning. From then on they are billed like all others.
    pub there: u32,
}

/// A scenario for which a lower bound on the cost is computed. The bound holds for every plan that finishes all photos
/// by `end` and lets at most `late` photos miss their deadline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Case {
    /// No machine starts and no photo arrives before this time.
    pub begin: Time,
    /// All photos are finished by this time.
    pub end: Time,
    /// The pools that a plan may use.
    pub pools: Vec<PoolCase>,
    /// The photos that arrive, grouped into waves: photos of one wave arrive soon after each other.
    pub waves: Vec<Wave>,
    /// Number of photos in a job. All photos of a job arrive at once; the jobs of a wave arrive one after another.
    pub together: u64,
    /// A job may be submitted up to this many µs before its arrival time, but not before its wave begins. This matches
    /// the simulator, which submits all photos of a time step when the first of them arrives.
    pub early_us: u64,
    /// Time from a photo's arrival to its deadline, in µs.
    pub deadline_us: u64,
    /// Number of photos that may be late.
    pub late: u64,
    /// Maximum number of machines that may run at once.
    pub machines: u32,
    /// Maximum number of vCPUs that may run at once.
    pub vcpus: u32,
    /// How long a machine keeps running after its interruption notice, in µs. The notice comes when the pool loses the
    /// capacity for the machine.
    pub notice_us: u64,
    /// How machines are billed. Only billing by the second without refunds is supported.
    pub terms: Terms,
    /// Length of a time step in µs; must divide a minute. Times are rounded to whole steps, in the direction that keeps
    /// the bound valid. With steps of 1 s, most data needs no rounding.
    pub step_us: u64,
}

/// Why a case is invalid or has no bound.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CaseError(pub String);

impl Case {
    /// Number of photos in all waves.
    pub fn photos(&self) -> u64 {
        self.waves
            .iter()
            .map(|wave| wave.photos)
            .fold(0, u64::saturating_add)
    }

    /// Checks whether a lower bound on the cost can be computed for this case.
    ///
    /// # Errors
    ///
    /// What is wrong with the case.
    pub fn check(&self) -> Result<(), CaseError> {
        let no = |why: &str| Err(CaseError(why.to_owned()));
        if self.terms.hourly || self.terms.first_hour_free {
            return no("the bound supports only billing by the second without refunds");
        }
        if self.step_us == 0 || !BILLED_MIN.is_multiple_of(self.step_us) {
            return no("a step must be a part of a minute");
        }
        let span = self.end.0.saturating_sub(self.begin.0);
        if span == 0 || span.div_ceil(self.step_us) > STEPS_MAX {
            return Err(CaseError(format!(
                "there must be 1 to {STEPS_MAX} steps: take longer ones"
            )));
        }
        if self.together == 0 || self.deadline_us == 0 || self.photos() > PHOTOS_MAX {
            return no("too many photos, a job size of 0, or a deadline of 0");
        }
        let inside = |wave: &Wave| self.begin <= wave.at && wave.at.0.saturating_add(wave.over) < self.end.0;
        if !self.waves.iter().all(inside) {
            return no("photos must come between the beginning and the end");
        }
        if !(1..=POOLS_MAX).contains(&self.pools.len()) {
            return Err(CaseError(format!("there must be 1 to {POOLS_MAX} pools")));
        }
        match self.pools.iter().find(|pool| !pool.is_valid()) {
            Some(pool) => Err(CaseError(format!(
                "{}: no price, no slot, or a number that is out of bounds",
                pool.name
            ))),
            None => Ok(()),
        }
    }
}

impl PoolCase {
    fn is_valid(&self) -> bool {
        let sorted =
            self.prices.is_sorted_by_key(|step| step.at) && self.room.is_sorted_by_key(|(at, _)| *at);
        let dear = self.prices.iter().any(|step| step.price.0 > PRICE_MAX);
        sorted
            && !dear
            && !self.prices.is_empty()
            && self.slots > 0
            && (1..=LONGEST).contains(&self.photo_us)
            && self.boot_us <= LONGEST
    }
}
