//! Records the money spent in each hour. The check of the spending caps adds the costs that are not booked yet to these
//! sums.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::limits::SPEND_HOURS_KEPT;
use crate::policy::bill::HOUR;
use crate::records::table::Table;
use crate::types::Time;

const DAY_HOURS: u64 = 24;

/// The hour of an instant, counted from 1970.
pub fn hour_of(at: Time) -> u64 {
    at.0 / HOUR
}

/// The day of an instant, counted from 1970 (UTC).
pub fn day_of(at: Time) -> u64 {
    at.0 / (DAY_HOURS * HOUR)
}

/// What machines cost in one hour, and how many photos they finished in it. Money in millionths of USD.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hour {
    /// Money spent on machines in this hour, in millionths of USD.
    pub money: u64,
    /// The most that this hour's machines could have cost, in millionths of USD. It counts spot machines at the
    /// on-demand price.
    pub at_most: u64,
    /// Photos that succeeded on bought machines in this hour.
    pub photos: u64,
    /// The cost of this hour according to the cloud's bill, in millionths of USD, if it is known.
    pub billed: Option<u64>,
    /// Photos that were uploaded in this hour.
    #[serde(default, with = "crate::records::Added::<16, 37>")]
    pub uploaded: Uploaded,
}

/// Uploaded photos, for the estimate of the bill.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uploaded {
    /// Their number.
    pub photos: u64,
    /// Their size.
    pub bytes: u64,
    /// The kB of each, times the hours for which it is kept.
    pub kb_hours: u64,
}

impl std::ops::AddAssign for Uploaded {
    fn add_assign(&mut self, more: Uploaded) {
        self.photos += more.photos;
        self.bytes = self.bytes.saturating_add(more.bytes);
        self.kb_hours = self.kb_hours.saturating_add(more.kb_hours);
    }
}

impl Hour {
    /// The cost of a thousand photos, in millionths of USD. Without any successful photo, the hour counts as if it had
    /// one.
    pub fn per_thousand(&self) -> u64 {
        let whole = u128::from(self.money) * 1_000 / u128::from(self.photos.max(1));
        u64::try_from(whole).unwrap_or(u64::MAX)
    }
}

/// The 24 hours of the day (UTC) in which an instant lies, counted from 1970.
pub fn hours_of_day(at: Time) -> RangeInclusive<u64> {
    let midnight = day_of(at) * DAY_HOURS;
    midnight..=midnight + DAY_HOURS - 1
}

/// Spreads money evenly over a period. Returns each hour of the period with its share; the shares add up to `money`.
pub(crate) fn split(from: Time, to: Time, money: u64) -> impl Iterator<Item = (u64, u64)> {
    let whole = to.0.saturating_sub(from.0);
    let (first, last) = (hour_of(from), hour_of(to));
    let mut left = money;
    (first..=last).map(move |hour| {
        let begins = from.0.max(hour * HOUR);
        let ends = to.0.min((hour + 1).saturating_mul(HOUR));
        let part = if hour == last || whole == 0 {
            left
        } else {
            (u128::from(money) * u128::from(ends - begins) / u128::from(whole)) as u64
        };
        left -= part;
        (hour, part)
    })
}

/// The records of the most recent hours that had spending, photos or a bill. The key counts hours since 1970.
pub struct Spend {
    pub(crate) table: Table<u64, Hour>,
}

impl Spend {
    pub(crate) fn new(number: u8) -> Self {
        Spend {
            table: Table::new(number),
        }
    }

    /// Adds money that was spent evenly between two instants. `at_most` is what it could have been at the highest
    /// possible price. Hours that are too old are forgotten.
    pub(crate) fn record(&mut self, from: Time, to: Time, money: u64, at_most: u64) {
        let parts = split(from, to, money).zip(split(from, to, at_most));
        for ((hour, money), (_, at_most)) in parts.filter(|((_, money), (_, max))| (*money, *max) != (0, 0)) {
            if let Some(record) = self.of(hour) {
                record.money = record.money.saturating_add(money);
                record.at_most = record.at_most.saturating_add(at_most);
            }
        }
    }

    /// Subtracts money that was booked for a period but not spent. Also subtracts `at_most` from the period's cost at
    /// the highest possible price. Hours whose records were already deleted are skipped.
    pub(crate) fn refund(&mut self, from: Time, to: Time, money: u64, at_most: u64) {
        let mut elsewhere = 0u64;
        for ((hour, money), (_, at_most)) in split(from, to, money).zip(split(from, to, at_most)) {
            if let Some(record) = self.table.get_mut(&hour) {
                record.at_most = record.at_most.saturating_sub(at_most);
                elsewhere += money.saturating_sub(record.money);
                record.money = record.money.saturating_sub(money);
            }
        }
        // The loop above subtracts evenly. If the price changed during the period, an hour may hold less money than its
        // share. Subtract the remainder from other hours up to `to`, the latest first.
        while elsewhere > 0 {
            let some = self
                .table
                .range(..=hour_of(to))
                .rev()
                .find(|(_, one)| one.money > 0);
            let Some(hour) = some.map(|(hour, _)| *hour) else {
                return;
            };
            if let Some(record) = self.table.get_mut(&hour) {
                let part = elsewhere.min(record.money);
                record.money -= part;
                elsewhere -= part;
            }
        }
    }

    /// Counts photos that succeeded in the hour of `at`.
    pub(crate) fn record_photos(&mut self, at: Time, photos: u64) {
        if let Some(record) = self.of(hour_of(at)) {
            record.photos = record.photos.saturating_add(photos);
        }
    }

    /// Counts an upload in the hour of `at`.
    pub(crate) fn record_upload(&mut self, at: Time, uploaded: Uploaded) {
        if let Some(record) = self.of(hour_of(at)) {
            record.uploaded += uploaded;
        }
    }

    /// Records the cloud's bill for an hour, even if the cluster knows of no machine in that hour.
    pub(crate) fn record_billed(&mut self, hour: u64, money: u64) {
        if let Some(record) = self.of(hour) {
            record.billed = Some(money);
        }
    }

    /// Mutable access to the record of an hour, created if it is new; `None` if the table is full and the hour is older
    /// than all in it.
    fn of(&mut self, hour: u64) -> Option<&mut Hour> {
        if self.table.get(&hour).is_none() {
            if self.table.len() >= SPEND_HOURS_KEPT {
                let oldest = self.table.iter().next().map(|(hour, _)| *hour);
                let oldest = oldest.filter(|oldest| *oldest < hour)?;
                self.table.remove(&oldest);
            }
            self.table.insert(hour, Hour::default());
        }
        self.table.get_mut(&hour)
    }

    /// The sums of money and photos over these hours.
    pub fn sum(&self, hours: RangeInclusive<u64>) -> Hour {
        let mut sum = Hour::default();
        for (_, hour) in self.range(hours) {
            sum.money = sum.money.saturating_add(hour.money);
            sum.at_most = sum.at_most.saturating_add(hour.at_most);
            sum.photos = sum.photos.saturating_add(hour.photos);
        }
        sum
    }

    /// The recorded hours of a range; empty when the range is empty.
    pub fn range(&self, hours: RangeInclusive<u64>) -> impl Iterator<Item = (u64, &Hour)> {
        let some = (!hours.is_empty()).then(|| self.table.range(hours));
        some.into_iter().flatten().map(|(hour, record)| (*hour, record))
    }

    /// Every hour that is kept, the oldest first.
    pub fn hours(&self) -> impl DoubleEndedIterator<Item = (u64, &Hour)> {
        self.table.iter().map(|(hour, record)| (*hour, record))
    }

    pub(crate) fn check(&self) {
        self.table.check();
        assert!(self.table.len() <= SPEND_HOURS_KEPT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::table::Settles;
    use proptest::prelude::*;

    fn money(spend: &Spend) -> Vec<(u64, u64)> {
        spend.hours().map(|(hour, one)| (hour, one.money)).collect()
    }

    #[test]
    fn money_is_of_the_hour_in_which_it_was_spent() {
        let mut spend = Spend::new(1);
        spend.record(Time(HOUR / 2), Time(2 * HOUR + HOUR / 2), 400, 800);
        assert_eq!(money(&spend), [(0, 100), (1, 200), (2, 100)]);
        assert_eq!(spend.sum(1..=2).at_most, 600);
        spend.record(Time(24 * HOUR), Time(24 * HOUR), 7, 7);
        let day = |at| spend.sum(hours_of_day(Time(at))).money;
        assert_eq!((day(25 * HOUR), day(HOUR)), (7, 400));
    }

    #[test]
    fn what_is_taken_back_was_noted_where_it_is_found() {
        let mut spend = Spend::new(1);
        // Book costs for 60 minutes that span two clock hours: most of the money in the first 30 minutes, and little in
        // the last 30.
        spend.record(Time(HOUR / 2), Time(HOUR), 90, 100);
        spend.record(Time(HOUR), Time(HOUR + HOUR / 2), 10, 100);
        spend.refund(Time(HOUR / 2), Time(HOUR + HOUR / 2), 100, 0);
        assert_eq!(money(&spend), [(0, 0), (1, 0)]);
        assert_eq!(spend.sum(0..=1).at_most, 200);
    }

    #[test]
    fn hours_of_long_ago_push_none_out() {
        let mut spend = Spend::new(1);
        let kept = SPEND_HOURS_KEPT as u64;
        spend.record(Time(1_000 * HOUR), Time((1_000 + kept) * HOUR), kept, kept);
        // The cost of a machine that ran for a month is booked all at once when the machine ends.
        spend.record(
            Time(400 * HOUR),
            Time((1_000 + kept) * HOUR),
            600 + kept,
            600 + kept,
        );
        assert_eq!(spend.table.len(), SPEND_HOURS_KEPT);
        assert!(spend.hours().all(|(hour, one)| hour >= 1_000 && one.money == 2));
    }

    proptest! {
        #[test]
        fn nothing_is_lost_between_hours(parts in prop::collection::vec((0..40 * HOUR, 0..9 * HOUR, 0u64..1_000_000), 0..20)) {
            let mut spend = Spend::new(1);
            let mut sum = 0;
            for (from, long, money) in parts {
                spend.record(Time(from), Time(from + long), money, 2 * money);
                sum += money;
            }
            let all = spend.sum(0..=u64::MAX);
            prop_assert_eq!((all.money, all.at_most), (sum, 2 * sum));
            spend.table.settle(&mut Vec::new());
            spend.check();
        }
    }
}
