//! The price of one pool over time: a step function. It grows with each price change; the price book shortens it with
//! [`Series::truncate`].

use rebound_core::types::{MicroUsd, Time};
use serde::Serialize;

/// One step of a price series: the price is `price` from `at` until the next point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Point {
    /// Start of the period for which the price holds.
    pub at: Time,
    /// Price of a machine, in millionths of USD an hour.
    pub price: MicroUsd,
}

/// The effect of recording a price in a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordOutcome {
    /// The price is the pool's first, or differs from the one in force before.
    Changed,
    /// The price was already in force.
    Same,
    /// The price is older than the pool's last price change and was ignored.
    Late,
}

/// Prices of one pool, oldest first. The newest one is always kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Series {
    points: Vec<Point>,
    last_reported: Time,
}

impl Series {
    /// Records that the price was `price` at `at`, unless a later price change is known. Of two prices for the same
    /// time, the later call wins.
    pub fn record(&mut self, at: Time, price: MicroUsd) -> RecordOutcome {
        let Some(last) = self.points.last_mut() else {
            self.points.push(Point { at, price });
            self.last_reported = at;
            return RecordOutcome::Changed;
        };
        if at < last.at {
            return RecordOutcome::Late;
        }
        self.last_reported = self.last_reported.max(at);
        if last.price == price {
            return RecordOutcome::Same;
        }
        if last.at == at {
            last.price = price;
        } else {
            self.points.push(Point { at, price });
        }
        RecordOutcome::Changed
    }

    /// The price in force at `at`, and since when; `None` before the oldest point kept.
    pub fn at(&self, at: Time) -> Option<Point> {
        let after = self.points.partition_point(|point| point.at <= at);
        self.points.get(after.checked_sub(1)?).copied()
    }

    /// The newest price, and since when it holds.
    pub fn last(&self) -> Option<Point> {
        self.points.last().copied()
    }

    /// The newest time for which any price was reported, even an unchanged one.
    pub fn last_reported(&self) -> Time {
        self.last_reported
    }

    /// The kept price changes, oldest first.
    pub fn points(&self) -> &[Point] {
        &self.points
    }

    /// Keeps the newest `keep` price changes, but at least one, and returns how many were dropped.
    pub fn truncate(&mut self, keep: usize) -> usize {
        let gone = self.points.len().saturating_sub(keep.max(1));
        self.points.drain(..gone);
        gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_price_holds_until_the_next() {
        let mut series = Series::default();
        assert_eq!(series.record(Time(10), MicroUsd(5)), RecordOutcome::Changed);
        assert_eq!(series.record(Time(20), MicroUsd(5)), RecordOutcome::Same);
        assert_eq!(series.record(Time(30), MicroUsd(7)), RecordOutcome::Changed);
        assert_eq!(series.record(Time(15), MicroUsd(9)), RecordOutcome::Late);
        assert_eq!(series.record(Time(30), MicroUsd(8)), RecordOutcome::Changed);
        assert_eq!(series.at(Time(9)), None);
        assert_eq!(series.at(Time(29)).unwrap().price, MicroUsd(5));
        assert_eq!(series.at(Time(31)).unwrap().price, MicroUsd(8));
        assert_eq!(series.last_reported(), Time(30));
        assert_eq!(series.truncate(0), 1);
        assert_eq!(series.points().len(), 1);
    }

    proptest! {
        /// A series returns the same prices as a reference model: a plain list of all accepted prices, searched from
        /// the end.
        #[test]
        fn like_a_list(words in prop::collection::vec((0u64..50, 1u64..4), 1..60), asked in 0u64..60) {
            let mut series = Series::default();
            let mut said: Vec<(u64, u64)> = Vec::new();
            let mut newest_change = 0;
            for (at, price) in words {
                let noted = series.record(Time(at), MicroUsd(price));
                if said.is_empty() || at >= newest_change {
                    if said.last().is_none_or(|(_, last)| *last != price) {
                        newest_change = at;
                        prop_assert_eq!(noted, RecordOutcome::Changed);
                    }
                    said.push((at, price));
                } else {
                    prop_assert_eq!(noted, RecordOutcome::Late);
                }
            }
            let wanted = said.iter().rev().find(|(at, _)| *at <= asked).map(|(_, price)| *price);
            prop_assert_eq!(series.at(Time(asked)).map(|point| point.price.0), wanted);
            prop_assert!(series.points().windows(2).all(|pair| pair[0].at < pair[1].at));
        }
    }
}
