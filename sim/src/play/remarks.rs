//! Finds irregularities in a price recording that do not prevent its use.

use std::collections::BTreeMap;

use rebound_core::types::{Pool, SECOND};
use rebound_pricer::feed::time_text;
use rebound_pricer::health::ReportedPrice;
use rebound_pricer::pool::text;

/// Longest plausible time between two prices of a pool, in µs. EC2 repeats each price once a day, even if it did not
/// change.
const HOLE: u64 = 2 * 24 * 3_600 * SECOND;

/// If a price changes by this factor from one entry to the next, it is probably in another unit.
const LEAP: i64 = 1_000;

/// One kind of irregularity: the number of cases, and a description of the first one.
#[derive(Default)]
struct Oddity {
    count: u64,
    first: Option<String>,
}

impl Oddity {
    fn record(&mut self, what: impl FnOnce() -> String) {
        self.count += 1;
        self.first.get_or_insert_with(what);
    }

    fn describe(self) -> Option<String> {
        let first = self.first?;
        Some(match self.count {
            1 => first,
            more => format!("{first}; and {} more like it", more - 1),
        })
    }
}

/// Describes the irregularities in a price recording, each with its place in the file. `told` yields the recorded
/// prices. They must be sorted by time, and by line within the same time.
pub(super) fn remarks<'a>(file: &str, told: impl Iterator<Item = &'a ReportedPrice>) -> Vec<String> {
    let mut last: BTreeMap<&Pool, &ReportedPrice> = BTreeMap::new();
    let [mut holes, mut again, mut other, mut unsorted, mut leaps] = [(); 5].map(|()| Oddity::default());
    let mut ordered = 0;
    for one in told {
        let Some(before) = last.insert(&one.pool, one) else {
            continue;
        };
        let (line, since) = (one.line, before.line);
        let place = || match line {
            0 => format!("{file}: {} at {}", text(&one.pool), time_text(one.at)),
            line => format!("{file}:{line}"),
        };
        let earlier = || match since {
            0 => "the one before it".to_owned(),
            since => format!("line {since}"),
        };
        if one.at == before.at {
            if one.micros == before.micros {
                again.record(|| format!("{}: repeats {}: it is counted once", place(), earlier()));
            } else {
                other.record(|| {
                    let (place, earlier) = (place(), earlier());
                    format!("{place}: has another price than {earlier}, of the same pool and time: the later one counts")
                });
            }
            continue;
        }
        ordered += u64::from(line > since);
        if line < since {
            unsorted.record(|| format!("{file}:{since}: is before line {line} in time: lines are sorted"));
        }
        let (low, high) = (one.micros.min(before.micros), one.micros.max(before.micros));
        if high / low.max(1) >= LEAP {
            leaps.record(|| {
                let (place, earlier, times) = (place(), earlier(), high / low.max(1));
                format!("{place}: differs from {earlier} by a factor of {times}: is it in dollars an hour?")
            });
        }
        if one.at.0 - before.at.0 > HOLE {
            let days = (one.at.0 - before.at.0) as f64 / (24 * 3_600 * SECOND) as f64;
            holes.record(|| {
                let (place, earlier) = (place(), earlier());
                format!("{place}: comes {days:.1} days after {earlier}, of the same pool: the earlier price is assumed to hold until then")
            });
        }
    }
    // EC2's output lists the newest price first. So do not report a file that is entirely in reverse order.
    let unsorted = if ordered == 0 { Oddity::default() } else { unsorted };
    [holes, again, other, unsorted, leaps]
        .into_iter()
        .filter_map(Oddity::describe)
        .collect()
}

#[cfg(test)]
mod tests {
    use rebound_core::types::Time;
    use rebound_pricer::pool::{ZoneNames, spot};

    use super::*;

    /// The remarks for a file with these pairs of hour and price, one on each line from line 2 on.
    fn of(lines: &[(u64, i64)]) -> Vec<String> {
        let pool = spot("c5.large", "use1-az1", &ZoneNames::new()).unwrap();
        let one = |(line, (hour, micros)): (u64, &(u64, i64))| ReportedPrice {
            pool: pool.clone(),
            at: Time(hour * 3_600 * SECOND),
            micros: *micros,
            line,
        };
        let mut told: Vec<ReportedPrice> = (2..).zip(lines).map(one).collect();
        told.sort_by_key(|one| one.at);
        remarks("a.csv", told.iter())
    }

    #[test]
    fn what_has_no_lines_is_named_by_its_pool_and_time() {
        let pool = spot("c5.large", "use1-az1", &ZoneNames::new()).unwrap();
        let one = |micros| ReportedPrice {
            pool: pool.clone(),
            at: Time(1_456_790_400 * SECOND),
            micros,
            line: 0,
        };
        assert_eq!(
            remarks("a.json", [one(5), one(5)].iter()),
            [
                "a.json: c5.large@use1-az1/spot at 2016-03-01T00:00:00Z: repeats the one before it: it is counted once"
            ]
        );
    }

    #[test]
    fn what_is_odd_is_said_once_with_its_line() {
        assert_eq!(of(&[(1, 5), (2, 6), (40, 6)]), Vec::<String>::new());
        assert_eq!(
            of(&[(3, 5), (2, 6), (1, 6)]),
            Vec::<String>::new(),
            "the newest first"
        );
        let hole = of(&[(1, 5), (61, 6), (121, 7)]);
        assert!(
            hole[0].starts_with("a.csv:3: comes 2.5 days after line 2, of the same pool"),
            "{hole:?}"
        );
        assert!(hole[0].ends_with("; and 1 more like it"), "{hole:?}");
        assert_eq!(
            of(&[(1, 5), (1, 5)]),
            ["a.csv:3: repeats line 2: it is counted once"]
        );
        assert!(of(&[(1, 5), (1, 6)])[0].starts_with("a.csv:3: has another price than line 2"));
        assert_eq!(
            of(&[(1, 5), (3, 6), (2, 6)]),
            ["a.csv:4: is before line 3 in time: lines are sorted"]
        );
        assert_eq!(
            of(&[(1, 30_000), (2, 3_000_000_000), (3, 3_000_000_000)]),
            ["a.csv:3: differs from line 2 by a factor of 100000: is it in dollars an hour?"]
        );
    }
}
