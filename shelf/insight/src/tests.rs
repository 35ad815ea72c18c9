use std::assert_matches;

use jiff::civil::{Date, date};
use serde_json::{Value, json};

use super::*;

mod doubt;
mod sums;

const MONDAY: Date = date(2026, 11, 2);

/// A report with these products, each as SKU, status, price and currency.
pub(crate) fn report(visit: &str, store: &str, job: u64, products: &[(&str, &str, f64, &str)]) -> Value {
    let listing = |(sku, status, _, currency): &(&str, &str, f64, &str)| {
        json!({"sku": sku, "name": "=1+1", "brand": "Ours", "category": "Tea", "own": true, "must_stock": true,
            "status": status, "facings": 1, "currency": currency})
    };
    let area = rebound_shelf::geometry::Area {
        left: 0,
        top: 0,
        right: 1,
        bottom: 1,
    };
    let tags = products.iter().filter(|one| one.2 > 0.0);
    let tags = tags.map(|one| json!({"sku": one.0, "name": "", "seen": one.2, "photo": 0, "box": area}));
    json!({"format": 1, "language": rebound_shelf::report::Language::default(), "visit": visit, "day": MONDAY,
        "store": {"store": store, "name": "", "chain": "", "channel": ""}, "revision": 1, "catalogue": 1,
        "complete": true, "photos": rebound_shelf::report::Photos::default(), "actions": [], "retakes": [],
        "figures": {}, "shares": [], "prices": tags.collect::<Vec<_>>(), "planograms": [], "not_checked": [],
        "overlaps": [], "shelves": [{"job": job, "task": 0, "uri": ""}],
        "assortment": products.iter().map(listing).collect::<Vec<_>>()})
}

fn file(reports: &[Value]) -> Vec<u8> {
    let mut builder = Builder::default();
    for report in reports {
        builder.add_report(&serde_json::from_value(report.clone()).unwrap());
    }
    builder.finish().unwrap().bytes
}

/// `days` has the newest first.
fn ask(view: View, query: Value, days: &[(Date, Vec<Vec<u8>>)]) -> Answer {
    let mut scan = Scan::new(view, serde_json::from_value(query).unwrap(), days[0].0).unwrap();
    let listed = Days::from_iter(days.iter().map(|(date, _)| (*date, DayFiles::default())));
    for (step, _) in scan.spans(&listed).iter().flat_map(Span::steps) {
        let (_, files) = days.iter().find(|(date, _)| *date == step.date).unwrap();
        scan.add(step, &Day::open(files).unwrap()).unwrap();
    }
    scan.finish(false)
}

fn counts(row: &Row, figure: &str) -> (u64, u64) {
    (row.figures[figure].count.unwrap(), row.figures[figure].of)
}

fn stock(visit: &str, store: &str, job: u64, status: &str) -> Value {
    report(visit, store, job, &[("tea", status, 0.0, "")])
}

#[test]
fn a_store_counts_once_by_its_latest_visit_that_checked() {
    let visits = [
        stock("c", "1", 3, "not-checked"),
        stock("b", "1", 2, "present"),
        stock("z", "1", 1, "missing"),
        stock("d", "2", 4, "missing"),
        stock("e", "3", 5, "not-checked"),
    ];
    let days = [
        (MONDAY, vec![file(&visits)]),
        (date(2026, 11, 1), vec![file(&[stock("f", "2", 0, "missing")])]),
    ];
    let row = &ask(View::Availability, json!({}), &days).rows[0];
    assert_eq!(
        (counts(row, "availability"), counts(row, "checked")),
        ((1, 2), (3, 5))
    );
    assert_eq!(row.figures["availability"].change, Some(0.5));
    for (view, expected) in [(View::Gaps, (1, 1)), (View::Repeated, (2, 2))] {
        let rows = ask(view, json!({}), &days).rows;
        assert_eq!(
            (
                rows.len(),
                &*rows[0].key["store"],
                counts(&rows[0], "out_of_stock")
            ),
            (1, "2", expected)
        );
    }
    let checks = ask(View::Repeated, json!({"by": "visit", "store": "1"}), &days).rows;
    assert_eq!(
        checks
            .iter()
            .map(|row| counts(row, "out_of_stock"))
            .collect::<Vec<_>>(),
        [(0, 1), (1, 1)]
    );
    let behind = ask(View::Distribution, json!({"by": "visit", "from": MONDAY}), &days).rows;
    assert_eq!(
        behind.iter().map(|row| &row.key["visit"]).collect::<Vec<_>>(),
        ["b", "d", "e"]
    );
    assert_eq!(counts(&behind[2], "distribution_at_least"), (0, 1));
    assert!(!behind[2].figures.contains_key("distribution"));
}

#[test]
fn a_later_file_replaces_a_visit_also_after_merging() {
    let files = vec![
        file(&[stock("a", "1", 1, "missing"), stock("b", "2", 2, "missing")]),
        file(&[stock("a", "1", 1, "present")]),
    ];
    let merged = Day::open(&files).unwrap().merge().unwrap().remove(0);
    assert_eq!(merged.visits, 2);
    for files in [files, vec![merged.bytes]] {
        let row = &ask(View::Availability, json!({}), &[(MONDAY, files)]).rows[0];
        assert_eq!(
            (counts(row, "availability"), counts(row, "checked")),
            ((1, 2), (2, 2))
        );
    }
}

#[test]
fn currencies_are_never_mixed() {
    let tags = [("1", 1.0, "EUR"), ("2", 1.25, "EUR"), ("3", 200.0, "JPY")];
    let visits =
        tags.map(|(store, price, currency)| report(store, store, 1, &[("tea", "present", price, currency)]));
    let rows = ask(View::Prices, json!({}), &[(MONDAY, vec![file(&visits)])]).rows;
    let prices = |row: &Row| ["lowest", "median", "highest"].map(|name| row.figures[name].value);
    assert_eq!(
        rows.iter().map(prices).collect::<Vec<_>>(),
        [[1.0, 1.125, 1.25], [200.0; 3]]
    );
}

#[test]
fn a_shelf_without_the_brand_counts_in_its_denominator() {
    let shelf = |store, brand| {
        let mut report = stock(store, store, 1, "present");
        report["shares"] = json!([{"category": "Tea", "kind": "brand", "name": brand, "target": 0.5,
            "facings": {"count": 6, "of": 10, "share": 0.6}}]);
        report
    };
    let days = [(MONDAY, vec![file(&[shelf("1", "Ours"), shelf("2", "Theirs")])])];
    for query in [json!({}), json!({"by": "brand"}), json!({"brand": "Theirs"})] {
        let row = &ask(View::Share, query, &days).rows[0];
        assert_eq!(
            (counts(row, "share"), row.figures["share"].target),
            ((6, 20), Some(0.5))
        );
    }
}

#[test]
fn a_busy_day_is_not_written_again_and_again() {
    let (mut files, mut written) = (Vec::new(), 0);
    for _ in 0..30_000 {
        files.push(1);
        let merged: usize = files.split_off(files.len() - files_to_merge(&files)).iter().sum();
        written += merged;
        files.push(merged);
    }
    assert!(
        written < 30_000 * 8 && files.len() < 45,
        "{written} visits in {} files",
        files.len()
    );
}

#[test]
fn exports_keep_formulas_as_text() {
    let files = vec![file(&[stock("a", "@1", 1, "present")])];
    let day = Day::open(&files).unwrap();
    let lines = String::from_utf8(export::csv_lines(MONDAY, &day, Table::Products).unwrap()).unwrap();
    assert_eq!(
        lines,
        "2026-11-02,a,'@1,tea,'=1+1,Ours,Tea,true,true,present,1,,,,,,false,0,0,false,false\n"
    );
    for table in Table::ALL {
        assert!(export::parquet(&day, table).unwrap().ends_with(b"PAR1"));
    }
    let csv = ask(View::Distribution, json!({"by": "product"}), &[(MONDAY, files)])
        .csv()
        .unwrap();
    assert!(
        String::from_utf8(csv)
            .unwrap()
            .ends_with("2026-11-02,tea,'=1+1,1,1,1,,,1,1,1,,,1,1,1,,,1,1,1,,,,,,,0,,0,,0,0\n")
    );
}

#[test]
fn bad_queries_and_files_are_refused() {
    for (query, field) in [
        (json!({"by": "colour"}), "by"),
        (json!({"by": "store,store"}), "by"),
        (json!({"limit": 0}), "limit"),
        (json!({"task": "move"}), "task"),
        (json!({"from": "2026-02-01", "to": "2026-01-01"}), "from"),
    ] {
        let refused = Scan::new(View::Share, serde_json::from_value(query).unwrap(), MONDAY).err();
        assert_matches!(refused, Some(InsightError::Invalid(named, _)) if named == field);
    }
    let whole = file(&[stock("a", "1", 1, "present")]);
    assert!((0..whole.len()).all(|end| Day::open(&[&whole[..end]]).is_err()));
}

fn invented(stores: u32, months: u32) -> Vec<(Date, Vec<Vec<u8>>)> {
    let market = invent::Market::new(stores, months, date(2026, 11, 30)).unwrap();
    let files = |day| {
        market
            .files(day)
            .unwrap()
            .into_iter()
            .map(|file| file.bytes)
            .collect()
    };
    let mut days: Vec<_> = market.days().map(|day| (day, files(day))).collect();
    days.reverse();
    days
}

#[test]
fn the_largest_change_of_an_invented_market_is_the_competitor_that_gains() {
    let answer = ask(
        View::Share,
        json!({"by": "brand", "category": "Juice", "period": "month"}),
        &invented(100, 3),
    );
    assert_eq!(answer.changes[0].key["brand"], "Frutano");
    assert!(answer.changes[0].figures["share"].change > Some(0.0));
}
