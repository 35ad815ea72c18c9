//! Stored sums against the plain scan, over random histories.

use std::collections::{BTreeMap, BTreeSet};

use jiff::ToSpan as _;
use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::counted::Pass;
use crate::tables::{Cell, FIRST_WORDS, Kind};

const FIRST: Date = date(2026, 10, 24);
const TODAY: Date = date(2026, 12, 1);
const VIEWS: [View; 5] = [
    View::Distribution,
    View::Availability,
    View::Share,
    View::Prices,
    View::Execution,
];

/// What a server stores, and dice.
#[derive(Default)]
struct History {
    dice: u64,
    days: Days,
    files: BTreeMap<String, Vec<u8>>,
}

impl History {
    fn new(seed: u64) -> History {
        let mut history = History {
            dice: seed,
            ..History::default()
        };
        (0..20).for_each(|_| history.add_visits());
        history.sum_up(&[]);
        history
    }

    fn draw(&mut self, below: u64) -> u64 {
        self.dice = xxh3_64(&self.dice.to_le_bytes());
        self.dice % below
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.draw(all.len() as u64) as usize]
    }

    fn date(&mut self) -> Date {
        FIRST + (self.draw(14) as i64).days()
    }

    fn put(&mut self, content: Vec<u8>) -> String {
        let digest = xxh3_64(&content).to_string();
        self.files.insert(digest.clone(), content);
        digest
    }

    /// The list claims enough visits for the period to get sums.
    fn append(&mut self, date: Date, file: File) {
        let stored = Stored {
            digest: self.put(file.bytes),
            visits: FILE_VISITS_MAX,
            bytes: 0,
        };
        self.days.entry(date).or_default().files.push(stored);
    }

    /// Each column has few values. So ids repeat, and revisions change a visit's day, store and all else.
    fn add_visits(&mut self) {
        let mut builder = Builder::default();
        for table in Table::ALL.repeat(3) {
            for _ in 0..if table == Table::Visits { 1 } else { self.draw(6) } {
                let cells = table.columns().iter().map(|column| match column {
                    ("status", _) => Cell::Text(self.pick(&FIRST_WORDS[1..5])),
                    ("answer", _) => Cell::Text(self.pick(&FIRST_WORDS[4..])),
                    ("scene", _) => Cell::Text(self.pick(&["", "main", "display", "cooler", "other"])),
                    ("visit" | "store", _) => Cell::Text(self.pick(&["", "a", "b", "c", "d", "e"])),
                    (_, Kind::Text) => Cell::Text(self.pick(&["", "a", "b"])),
                    (_, Kind::Flag) => Cell::of(self.draw(2)),
                    (_, Kind::Count | Kind::MaybeCount) => Cell::of(self.draw(5)),
                    (_, Kind::Scaled(_)) => Cell::Number(self.pick(&[0, 1, 100, 129, 5_000, 20_000])),
                });
                builder.row(table, &Vec::from_iter(cells));
            }
        }
        let date = self.date();
        self.append(date, builder.finish().unwrap());
    }

    fn content(&self, day: &DayFiles) -> Vec<Vec<u8>> {
        day.all()
            .iter()
            .map(|file| self.files[&file.digest].clone())
            .collect()
    }

    fn change(&mut self) {
        let date = self.date();
        match self.draw(8) {
            0 => drop(self.days.pop_first()),
            1 => drop(self.days.get_mut(&date).and_then(|day| day.files.pop())),
            2 if self.days.contains_key(&date) => {
                let merged = Day::open(&self.content(&self.days[&date]))
                    .unwrap()
                    .merge()
                    .unwrap();
                self.days.get_mut(&date).unwrap().files.clear();
                merged.into_iter().for_each(|file| self.append(date, file));
            }
            3 | 4 => self.sum_up(&[]),
            // Some sums were too large to store, so queries try the next cut.
            5 => {
                let first = self.draw(3) as usize;
                for sums in self.days.values_mut().flat_map(|day| day.sums.values_mut()) {
                    sums.files[first..]
                        .iter_mut()
                        .step_by(3)
                        .for_each(|file| *file = None);
                }
            }
            _ => self.add_visits(),
        }
    }

    fn add_days(&self, scan: &mut Scan, span: &Span) {
        for (step, day) in span.steps() {
            scan.add(step, &Day::open(&self.content(&day)).unwrap()).unwrap();
        }
    }

    fn sum_up(&mut self, bad: &[String]) {
        for span in Span::due(&self.days, TODAY, bad) {
            let mut files = Vec::new();
            for mut scan in span.scans() {
                self.add_days(&mut scan, &span);
                files.push(scan.into_sums(&span).unwrap().map(|file| self.put(file)));
            }
            span.list(self.days.get_mut(&span.listed_on()).unwrap(), files);
        }
        self.days = serde_json::from_value(json!(self.days)).unwrap();
        assert!(Span::due(&self.days, TODAY, &[]).is_empty());
    }

    /// Compares the two answers, and returns the digests of the sums that were used.
    fn check(&self, view: View, query: &Value) -> Vec<String> {
        let new = || Scan::new(view, serde_json::from_value(query.clone()).unwrap(), TODAY).unwrap();
        let (mut plain, mut quick, mut used) = (new(), new(), Vec::new());
        let mut without_sums = self.days.clone();
        without_sums.values_mut().for_each(|day| day.sums.clear());
        for span in plain.spans(&without_sums) {
            self.add_days(&mut plain, &span);
        }
        for span in quick.spans(&self.days) {
            match span.sums_for(&quick) {
                Some(digest) if quick.add_sums(&span, &self.files[&digest]).unwrap() => used.push(digest),
                _ => self.add_days(&mut quick, &span),
            }
        }
        assert_eq!(quick.finish(false), plain.finish(false), "{view:?} {query}");
        used
    }

    fn query(&mut self, view: View) -> Value {
        let mut names = vec![
            "region", "chain", "channel", "category", "brand", "product", "store",
        ];
        names.extend((view == View::Prices).then_some("currency"));
        names.extend((view == View::Execution).then_some("task"));
        names.extend((view == View::Share).then_some("scene"));
        let by = BTreeSet::from_iter((0..self.draw(4)).map(|_| self.pick(&names)));
        let from = self.date();
        let mut query = json!({"by": Vec::from_iter(by).join(","), "from": from, "to": self.date().max(from),
            "period": self.pick(&["week", "month", "week", "month", "all"]),
            "own": self.pick(&[None, None, Some(true), Some(false)])});
        for _ in 0..self.draw(3) {
            query[self.pick(&names)] = json!(self.pick(&["", "a", "b", "main"]));
        }
        query
    }
}

#[test]
fn sums_and_scan_agree_over_random_histories() {
    let mut from_sums = 0;
    for seed in 0..12 {
        let mut history = History::new(seed);
        for _ in 0..12 {
            history.change();
            for view in VIEWS.repeat(4) {
                let query = history.query(view);
                from_sums += usize::from(!history.check(view, &query).is_empty());
            }
        }
    }
    assert!(from_sums > 500, "only {from_sums} answers used sums");
}

#[test]
fn the_main_groupings_read_no_day_of_a_period_that_has_ended() {
    let mut history = History::new(1);
    for view in VIEWS {
        for by in [
            "",
            "region",
            "chain",
            "channel",
            "category,brand",
            "product,region",
        ] {
            // The last file is that of the comparison.
            for (period, periods) in [("month", 3), ("week", 4)] {
                assert_eq!(
                    history.check(view, &json!({"by": by, "period": period})).len(),
                    periods
                );
            }
        }
    }
    history.days.values_mut().for_each(|day| day.sums.clear());
    let due = [25, 26].map(|day| Span::due(&history.days, date(2026, 10, day), &[]).len());
    assert_eq!(due, [0, 1]);
}

#[test]
fn damaged_or_other_sums_are_not_used_and_are_made_again() {
    let (mut history, query) = (History::new(1), json!({"period": "month"}));
    let used = history.check(View::Share, &query);
    let whole = history.files[&used[0]].clone();
    let others = [&used[1], &history.check(View::Prices, &query)[0]];
    let mut wrong = Vec::from(others.map(|digest| history.files[digest].clone()));
    for at in (0..whole.len()).step_by(13) {
        wrong.push(whole[..at].to_vec());
        wrong.push([&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat());
    }
    for content in wrong {
        history.files.insert(used[0].clone(), content);
        assert_eq!(history.check(View::Share, &query), used[1..]);
    }
    history.sum_up(&used[..1]);
    assert_eq!(history.check(View::Share, &query), used);
}

#[test]
fn too_many_prices_are_not_stored_and_still_have_their_median() {
    let span = Span::split(Period::Month, History::new(1).days.iter()).remove(0);
    let most = crate::prices::COUNTS_MAX as u32;
    let [stored, asked] = [(); 2].map(|()| {
        let mut scan = span
            .scans()
            .into_iter()
            .find(|scan| scan.plan.view == View::Prices)
            .unwrap();
        scan.dictionaries
            .0
            .iter_mut()
            .for_each(|words| _ = words.code(""));
        let period = scan.go_to(span.first, Pass::All);
        let at = scan.groups.start(crate::groups::Key {
            period,
            pass: Pass::All,
            codes: Default::default(),
        });
        (0..=most)
            .chain([0; 200])
            .for_each(|price| scan.prices.add(at, price, 1));
        scan.plan.limit = 1;
        scan
    });
    assert_eq!(stored.into_sums(&span).unwrap(), None);
    assert_eq!(
        asked.finish(false).rows[0].figures["median"].value,
        f64::from(most / 200 - 1)
    );
}

#[test]
fn another_way_to_count_needs_another_version() {
    let history = History::new(1);
    let listed = history
        .days
        .values()
        .flat_map(|day| day.sums.values().chain(day.comparisons.values()));
    let digests = listed.flat_map(|sums| sums.files.iter().flatten());
    let content = digests.flat_map(|digest| zstd::decode_all(&history.files[digest][16..]).unwrap());
    assert_eq!(
        xxh3_64(&Vec::from_iter(content)),
        16_768_924_024_280_339_614,
        "raise VERSION in sums.rs, and then put the new number here"
    );
}
