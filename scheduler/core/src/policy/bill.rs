//! What machines cost. The cluster's books, its caps and brakes, simulated clouds and reports all use this calculation.
//!
//! EC2 bills Linux machines by the second from `running` to `shutting-down`, with a minimum of 60 s for each start
//! (<https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/concepts.html>, "Per Second Billing"). Spot machines cost the
//! price in force. A spot machine that EC2 takes back within its first hour is free of charge
//! (<https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/billing-for-interrupted-spot-instances.html>). Volumes and
//! public addresses are billed by the second as well.

use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

use crate::limits::BILLED_MIN;
use crate::types::{MicroUsd, SECOND, Time};

/// An hour, in µs.
pub const HOUR: u64 = 3_600 * SECOND;

/// A price of a machine, and when it begins to apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// When the price begins to apply.
    pub at: Time,
    /// Price of the machine, in millionths of USD an hour.
    pub price: MicroUsd,
}

/// How machines are billed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// If EC2 takes a spot machine back within its first hour, only its volume and its address cost money.
    pub first_hour_free: bool,
    /// True: each hour of a machine costs the spot price at the beginning of that hour. False: a new spot price applies
    /// at once.
    pub hourly: bool,
    /// Price of a machine's root volume in millionths of USD an hour, whether the machine runs or is stopped.
    pub volume: MicroUsd,
    /// Price of a machine's public address in millionths of USD an hour, while the machine runs.
    pub address: MicroUsd,
}

/// EC2's terms in us-east-1: a gp3 volume of 20 GiB, as in the launch template of `deploy/aws`, and a public IPv4
/// address.
pub const EC2: Terms = Terms {
    first_hour_free: true,
    hourly: false,
    volume: volume_price(20),
    address: MicroUsd(5_000),
};

/// Price of a gp3 volume of this many GiB in us-east-1, in millionths of USD an hour: 0.08 USD per GiB and month of 730
/// hours.
pub const fn volume_price(gib: u32) -> MicroUsd {
    const GIB_MONTH: u64 = 80_000;
    const MONTH_HOURS: u64 = 730;
    MicroUsd((gib as u64 * GIB_MONTH + MONTH_HOURS / 2) / MONTH_HOURS)
}

impl Terms {
    /// The terms for one machine. A private one has no public address to pay for.
    pub fn of_machine(self, is_private: bool) -> Terms {
        let address = if is_private { MicroUsd(0) } else { self.address };
        Terms { address, ..self }
    }

    /// The cost of a machine that runs for `us` µs at one price.
    pub fn running_cost(&self, price: MicroUsd, us: u64) -> Bill {
        Bill {
            machine: cost(price, us),
            volume: cost(self.volume, us),
            address: cost(self.address, us),
            free: 0,
        }
    }

    /// The cost of a machine that is stopped for `us` µs.
    pub fn stopped_cost(&self, us: u64) -> Bill {
        Bill {
            volume: cost(self.volume, us),
            ..Bill::default()
        }
    }

    /// What a running machine costs in addition to its own price, in millionths of USD an hour.
    pub fn extras(&self) -> u64 {
        self.volume.0.saturating_add(self.address.0)
    }

    /// True if a spot machine that EC2 took back after `ran` µs is free of charge, apart from its volume and address.
    pub fn is_free(&self, ran: u64) -> bool {
        self.first_hour_free && ran < HOUR
    }
}

/// What one machine costs, in millionths of USD.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bill {
    /// Cost of the machine itself.
    pub machine: u64,
    /// Cost of the machine's root volume.
    pub volume: u64,
    /// Cost of the machine's public address.
    pub address: u64,
    /// The charge for the machine itself that EC2 waived, because it took the machine back within its first hour. The
    /// other fields do not include this amount.
    pub free: u64,
}

impl Bill {
    /// The amount to pay for the machine, its volume and its address.
    pub fn total(&self) -> u64 {
        self.machine
            .saturating_add(self.volume)
            .saturating_add(self.address)
    }
}

impl AddAssign for Bill {
    fn add_assign(&mut self, more: Bill) {
        self.machine = self.machine.saturating_add(more.machine);
        self.volume = self.volume.saturating_add(more.volume);
        self.address = self.address.saturating_add(more.address);
        self.free = self.free.saturating_add(more.free);
    }
}

/// The cost of `us` µs at a price per hour, in millionths of USD, rounded up.
pub fn cost(price: MicroUsd, us: u64) -> u64 {
    match price.0.checked_mul(us) {
        Some(whole) => whole.div_ceil(HOUR),
        None => {
            let whole = (u128::from(price.0) * u128::from(us)).div_ceil(u128::from(HOUR));
            u64::try_from(whole).unwrap_or(u64::MAX)
        }
    }
}

/// The cost of a machine that ran from `from` to `to`, billed for at least a minute. `prices` are sorted, earliest
/// first; the first one also applies before its own time. `reclaimed`: it is a spot machine, and EC2 took it back.
pub fn bill(terms: &Terms, prices: &[Step], from: Time, to: Time, reclaimed: bool) -> Bill {
    let ran = to.0.saturating_sub(from.0);
    let until = Time(from.0.saturating_add(ran.max(BILLED_MIN)));
    let fixed: Vec<Step>;
    let prices = if terms.hourly {
        fixed = by_hour(prices, from, until);
        &fixed[..]
    } else {
        prices
    };
    let (mut bill, mut at) = (Bill::default(), from);
    for step in prices.iter().filter(|step| from < step.at && step.at < until) {
        bill += terms.running_cost(price_at(prices, at), step.at.0 - at.0);
        at = step.at;
    }
    bill += terms.running_cost(price_at(prices, at), until.0 - at.0);
    if reclaimed && terms.is_free(ran) {
        bill.free = std::mem::take(&mut bill.machine);
    }
    bill
}

/// The prices that hold at the beginning of each of the machine's hours.
fn by_hour(prices: &[Step], from: Time, until: Time) -> Vec<Step> {
    let begins = (from.0..until.0).step_by(HOUR as usize).map(Time);
    let step = |at| Step {
        at,
        price: price_at(prices, at),
    };
    begins.map(step).collect()
}

fn price_at(prices: &[Step], at: Time) -> MicroUsd {
    let behind = prices.partition_point(|step| step.at <= at);
    prices
        .get(behind.saturating_sub(1))
        .map_or(MicroUsd(0), |step| step.price)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEPS: [Step; 3] = [
        Step {
            at: Time(0),
            price: MicroUsd(3_600),
        },
        Step {
            at: Time(100 * SECOND),
            price: MicroUsd(7_200),
        },
        Step {
            at: Time(2 * HOUR),
            price: MicroUsd(36_000),
        },
    ];

    fn of(terms: &Terms, from: u64, to: u64, reclaimed: bool) -> Bill {
        bill(terms, &STEPS, Time(from * SECOND), Time(to * SECOND), reclaimed)
    }

    #[test]
    fn seconds_are_billed_at_the_price_in_force_and_a_minute_at_least() {
        let terms = Terms::default();
        assert_eq!(of(&terms, 0, 100, false).machine, 100);
        assert_eq!(of(&terms, 50, 150, false).machine, 50 + 2 * 50);
        assert_eq!(of(&terms, 0, 0, false).machine, 60);
        assert_eq!(
            of(&terms, 70, 71, false).machine,
            30 + 2 * 30,
            "the minute goes on at the next price"
        );
    }

    #[test]
    fn a_price_may_be_fixed_for_each_hour_of_a_machine() {
        let terms = Terms {
            hourly: true,
            ..Terms::default()
        };
        assert_eq!(
            of(&terms, 50, 150, false).machine,
            100,
            "it began at the old price"
        );
        assert_eq!(
            of(&terms, 50, 3_650 + 100, false).machine,
            3_600 + 2 * 100,
            "the second hour at the new one"
        );
    }

    #[test]
    fn what_is_given_free_has_a_line_of_its_own() {
        let terms = Terms {
            first_hour_free: true,
            ..Terms::default()
        };
        let (taken, kept) = (of(&terms, 0, 100, true), of(&terms, 0, 100, false));
        assert_eq!((taken.total(), taken.free), (0, 100));
        assert_eq!((kept.total(), kept.free), (100, 0));
        assert_eq!(
            of(&terms, 0, 3_600, true).free,
            0,
            "an hour is not within the first hour"
        );
    }

    #[test]
    fn volume_and_address_cost_by_the_second_too() {
        let terms = Terms {
            volume: MicroUsd(7_200),
            address: MicroUsd(3_600),
            ..Terms::default()
        };
        let bill = of(&terms, 0, 10, false);
        assert_eq!((bill.volume, bill.address), (120, 60));
        assert_eq!(bill.total(), 60 + 120 + 60);
    }

    #[test]
    fn a_volume_is_as_dear_as_it_is_large() {
        // 20 GiB cost 1.60 USD a month.
        assert_eq!([0, 8, 20].map(volume_price), [0, 877, 2_192].map(MicroUsd));
        assert_eq!(cost(EC2.volume, 730 * HOUR).abs_diff(1_600_000), 160);
    }

    #[test]
    fn one_that_stands_still_costs_its_volume() {
        let terms = Terms {
            volume: MicroUsd(7_200),
            address: MicroUsd(3_600),
            ..Terms::default()
        };
        assert_eq!(terms.stopped_cost(10 * SECOND).total(), 20);
        assert_eq!(
            terms.running_cost(MicroUsd(3_600), 10 * SECOND).total(),
            10 + 20 + 10
        );
        assert_eq!(terms.extras(), 10_800);
    }
}
