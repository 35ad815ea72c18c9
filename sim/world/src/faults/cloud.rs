//! The cloud of a simulation: whether the cluster buys machines, how the cloud behaves without faults, and which policy
//! the operator wants. These choices come from a separate stream of random numbers. The cloud's faults are not chosen
//! here: like all other faults, they are listed in [`FaultKind`](super::FaultKind).

use std::fmt;

use rebound_core::policy::cost;
use rebound_core::types::{MILLISECOND, MicroUsd, SECOND};
use rebound_sim::cloud::Behaviour;
use rebound_sim::rng::Rng;

use super::seconds;

/// Share of the simulations whose cluster buys machines in a cloud although no fault needs one, in ppm.
const WITH_CLOUD: u64 = 400_000;
/// Number of machines in each pool, and of vCPUs that the account may have, for clouds that never run out of machines.
const PLENTY: (u32, u32) = (1_000, 10_000);

/// Hourly price of the most expensive machine, in millionths of USD.
const PRICE_MAX: MicroUsd = MicroUsd(170_000);

/// Spending caps, and how much of them each machine reserves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpendCaps {
    /// Cap on money for one hour, in millionths of USD.
    pub hour: u64,
    /// Cap on money for one day, in millionths of USD.
    pub day: u64,
    /// A duration in µs. Each running or requested machine reserves its cost for this duration under the spending caps.
    /// See [`Caps`](rebound_core::policy::Caps).
    pub committed: u64,
}

impl SpendCaps {
    /// Draws spending caps that pay for at least one machine, but that several machines soon use up.
    fn draw(rng: &mut Rng) -> SpendCaps {
        let committed = rng.within(100, 300) * SECOND;
        let hour = cost(PRICE_MAX, committed) * rng.scaled(2, 24);
        SpendCaps {
            hour,
            day: hour * rng.within(1, 3),
            committed,
        }
    }
}

/// The cloud of a simulation, as drawn from the seed. Times in µs; an interval of 0 means never.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cloud {
    /// How long new machines are missing from the cloud's lists, how many machines each pool has, and how many vCPUs
    /// the account may have.
    pub behaviour: Behaviour,
    /// Shortest and longest time from a machine's state `running` until its agent starts.
    pub boot: (u64, u64),
    /// Time between two updates of the prices.
    pub prices_every: u64,
    /// Factor by which photos take longer than in a simulation without a cloud. It creates work for many machines.
    pub photo_times: u64,
    /// The policy's caps on machines and on vCPUs.
    pub caps: (u32, u32),
    /// The time within which the buying policy tries to finish photos that have no deadline or are late already.
    pub hurry: u64,
    /// Whether spot machines may be bought.
    pub spot: bool,
    /// Whether the buying policy has a price threshold above which a spot pool counts as dear.
    pub threshold: bool,
    /// During every other minute, the buying policy's schedule keeps at least this many machines; 0: no schedule.
    pub floor: u32,
    /// The operator switches the buying policy's caps between their full values and half of them at this interval.
    pub recap: u64,
    /// The burst of photos for which the policy keeps spare machines: number of photos, and time to finish them.
    pub spares: Option<(u32, u64)>,
    /// Low spending caps for the buying policy; `None` if the simulation has none.
    pub money: Option<SpendCaps>,
    /// The cluster gives up a machine that has not joined within this time.
    pub join_within: u64,
    /// Prices older than this are ignored.
    pub stale_after: u64,
    /// The vCPUs that other machines of the account leave of each quota; `None` if the servers cannot read quotas.
    pub quota_left: Option<u32>,
    /// Whether machines get no public address.
    pub is_private: bool,
}

impl Cloud {
    /// Draws whether the simulation has a cloud and, if so, how that cloud behaves. If `needed` is true, there is
    /// always a cloud.
    pub fn draw(rng: &mut Rng, needed: bool) -> Option<Cloud> {
        if !rng.chance(WITH_CLOUD) && !needed {
            return None;
        }
        let mut some = |from, to| {
            if rng.chance(600_000) {
                rng.scaled(from, to)
            } else {
                0
            }
        };
        let behaviour = Behaviour {
            lag: some(MILLISECOND, SECOND),
            capacity: some(1, 4) as u32 + 1,
            quota: 2 * some(4, 40) as u32 + 8,
            fills_in_order: false,
        };
        let boot = rng.scaled(3 * SECOND, 90 * SECOND);
        let mut own = rng.branch("more");
        let mut drawn = Cloud {
            behaviour,
            boot: (2 * SECOND, boot),
            prices_every: rng.scaled(SECOND, 60 * SECOND),
            photo_times: rng.scaled(16, 64),
            caps: (rng.within(1, 16) as u32, rng.within(8, 64) as u32),
            hurry: rng.scaled(SECOND, 60 * SECOND),
            threshold: rng.chance(500_000),
            spot: rng.chance(750_000),
            floor: if rng.chance(600_000) {
                rng.within(2, 6) as u32
            } else {
                0
            },
            recap: if rng.chance(500_000) {
                rng.scaled(5 * SECOND, 60 * SECOND)
            } else {
                0
            },
            spares: if rng.chance(500_000) {
                Some((rng.within(1, 200) as u32, rng.scaled(12 * SECOND, 30 * SECOND)))
            } else {
                None
            },
            money: own.chance(400_000).then(|| SpendCaps::draw(&mut own)),
            join_within: if own.chance(600_000) {
                boot + own.within(30, 300) * SECOND
            } else {
                900 * SECOND
            },
            stale_after: if own.chance(300_000) {
                own.scaled(10 * SECOND, 120 * SECOND)
            } else {
                900 * SECOND
            },
            quota_left: own.chance(400_000).then(|| own.within(4, 24) as u32),
            is_private: own.chance(300_000),
        };
        if drawn.spares.is_some() {
            // Allow photos little time. Otherwise the policy never needs to start its stopped spare machines.
            drawn.hurry = drawn.hurry.min(4 * SECOND);
            drawn.boot.1 = drawn.boot.1.min(30 * SECOND);
            // Spares stop only if stopped ones are in time for the burst, and no schedule keeps them running.
            if own.chance(700_000) {
                drawn.spares = Some((own.within(1, 20) as u32, own.within(25, 30) * SECOND));
                (drawn.floor, drawn.money) = (0, None);
                drawn.caps.0 = drawn.caps.0.max(4);
            }
        }
        Some(drawn)
    }

    /// Makes the pools and the account's quota large enough for all launches.
    pub fn has_plenty(&mut self) {
        (self.behaviour.capacity, self.behaviour.quota) = PLENTY;
    }
}

impl fmt::Display for Cloud {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Behaviour {
            lag, capacity, quota, ..
        } = self.behaviour;
        write!(
            f,
            "photos take {} times as long; buys at most {} machines and {} vCPUs{} to be done within {}{}, {} at least by a schedule, caps halved each {}{}; \
             pools have {capacity}, the account {quota} vCPUs; lists lag {}; boot to {}, given up after {}; prices each {}, old after {}",
            self.photo_times,
            self.caps.0,
            self.caps.1,
            match self.money {
                Some(SpendCaps { hour, day, committed }) => format!(
                    " for {hour} millionths of USD an hour and {day} a day, {} ahead,",
                    seconds(committed)
                ),
                None => String::new(),
            },
            seconds(self.hurry),
            match (self.spot, self.threshold) {
                (false, _) => ", none of spot",
                (true, true) => ", of spot below a threshold",
                (true, false) => "",
            },
            self.floor,
            seconds(self.recap),
            match self.spares {
                Some((photos, within)) => format!(", kept for {photos} photos within {}", seconds(within)),
                None => String::new(),
            },
            seconds(lag),
            seconds(self.boot.1),
            seconds(self.join_within),
            seconds(self.prices_every),
            seconds(self.stale_after),
        )?;
        if let Some(left) = self.quota_left {
            write!(f, "; quotas are known, and leave {} vCPUs", left.min(quota))?;
        }
        f.write_str(if self.is_private {
            "; the region is private"
        } else {
            ""
        })
    }
}
