//! Measures the processor time of monthly views over invented visits, with and without stored sums. It needs Linux.
//! The facts are in memory, and end on the last day of a month.
//!
//! ```sh
//! cargo run --release -p rebound-insight --example views -- STORES MONTHS
//! ```

use jiff::civil::{Date, date};
use rebound_insight::invent::Market;
use rebound_insight::{Day, Days, Period, Query, Scan, Span, Stored, View};

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

const LAST: Date = date(2026, 12, 31);
const VIEWS: [(View, &str); 7] = [
    (View::Distribution, ""),
    (View::Availability, "region"),
    (View::Share, "brand"),
    (View::Prices, "category"),
    (View::Execution, "chain"),
    (View::Distribution, "product"),
    (View::Prices, "product"),
];

/// Stands for the file store. A file's index is its digest.
struct Files(Vec<Vec<u8>>);

impl Files {
    fn put(&mut self, content: Vec<u8>) -> String {
        self.0.push(content);
        (self.0.len() - 1).to_string()
    }

    fn get(&self, digest: &str) -> Outcome<&[u8]> {
        Ok(&self.0[digest.parse::<usize>()?])
    }

    fn megabytes(&self) -> f64 {
        self.0.iter().map(Vec::len).sum::<usize>() as f64 / 1e6
    }

    fn add_days(&self, scan: &mut Scan, span: &Span) -> Outcome<()> {
        for (step, day) in span.steps() {
            let files: Outcome<Vec<_>> = day.files.iter().map(|file| self.get(&file.digest)).collect();
            scan.add(step, &Day::open(&files?)?)?;
        }
        Ok(())
    }
}

fn processor_seconds() -> Outcome<f64> {
    // This brings the kernel's count up to date.
    std::thread::yield_now();
    let counts = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    Ok(counts.split(' ').next().unwrap_or_default().parse::<f64>()? / 1e9)
}

fn main() -> Outcome<()> {
    let [_, stores, months] = &Vec::from_iter(std::env::args())[..] else {
        return Err("name the numbers of stores and months".into());
    };
    let market = Market::new(0, months.parse()?, LAST)?.with_stores(stores.parse()?);
    let (mut files, mut days, mut visits) = (Files(Vec::new()), Days::new(), 0);
    for date in market.days() {
        for file in market.files(date)? {
            visits += file.visits;
            days.entry(date).or_default().files.push(Stored {
                visits: file.visits,
                bytes: file.bytes.len() as u64,
                digest: files.put(file.bytes),
            });
        }
    }
    let (facts, began) = (files.megabytes(), processor_seconds()?);
    for span in Span::due(&days, LAST.tomorrow()?, &[]) {
        let mut digests = Vec::new();
        for mut scan in span.scans() {
            files.add_days(&mut scan, &span)?;
            digests.push(scan.into_sums(&span)?.map(|file| files.put(file)));
        }
        span.list(days.entry(span.listed_on()).or_default(), digests);
    }
    let (sums, took) = (files.megabytes() - facts, processor_seconds()? - began);
    println!("{visits} visits in {facts:.1} MB; {sums:.1} MB of sums took {took:.1} s");
    println!("seconds with sums for no month, for all but the last, and for all");
    let histories = [Date::MIN, LAST.first_of_month(), Date::MAX].map(|from| {
        let mut days = days.clone();
        for (_, day) in days.range_mut(from..) {
            (day.sums, day.comparisons) = Default::default();
        }
        days
    });
    for (view, by) in VIEWS {
        let mut answers = Vec::new();
        for days in &histories {
            let query = Query {
                by: Some(by.to_owned()),
                period: Some(Period::Month),
                from: market.days().next(),
                ..Query::default()
            };
            let (began, mut scan) = (processor_seconds()?, Scan::new(view, query, LAST)?);
            for span in &scan.spans(days) {
                match span.sums_for(&scan) {
                    Some(digest) => assert!(scan.add_sums(span, files.get(&digest)?)?),
                    None => files.add_days(&mut scan, span)?,
                }
            }
            answers.push(serde_json::to_vec(&scan.finish(true))?);
            print!("{:7.3} ", processor_seconds()? - began);
        }
        println!("{view:?} {by}");
        assert!(
            answers.iter().all(|one| *one == answers[0]),
            "sums give another answer"
        );
    }
    Ok(())
}
