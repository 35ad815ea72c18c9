//! Open questions, scenes and comparisons.

use super::*;

const SUNDAY: Date = date(2026, 11, 1);

fn asked(visit: &str, store: &str, job: u64) -> Value {
    let mut report = stock(visit, store, job, "not-checked");
    report["questions"] = json!([{"id": "here:tea", "sku": "tea", "name": "", "text": "", "places": []}]);
    report
}

fn scored(visit: &str, store: &str, job: u64, status: &str, score: f64) -> Value {
    let mut report = stock(visit, store, job, status);
    report["figures"]["perfect_store"] = json!(score);
    report
}

#[test]
fn an_open_question_never_beats_an_answer() {
    for (latest, expected, score) in [
        (scored("b", "1", 2, "missing", 0.2), (0, 1), 0.1),
        (asked("b", "1", 2), (0, 2), 0.0),
        // This visit did not look, so the earlier one counts.
        (stock("b", "1", 2, "not-checked"), (1, 1), 0.5),
    ] {
        let visits = [
            scored("a", "1", 1, "present", 1.0),
            latest,
            stock("c", "2", 3, "not-checked"),
        ];
        let days = [(MONDAY, vec![file(&visits)])];
        let figure = |view, name: &str| ask(view, json!({}), &days).rows[0].figures[name];
        for one in [
            figure(View::Availability, "availability_at_least"),
            figure(View::Distribution, "distribution_at_least"),
        ] {
            assert_eq!((one.count.zip(one.open), one.of), (Some(expected), 2));
        }
        assert_eq!(
            figure(View::Availability, "out_of_stock_at_most").count,
            Some(2 - expected.0)
        );
        assert_eq!(figure(View::Execution, "score_at_least").value, score);
    }
}

#[test]
fn only_what_both_periods_have_checked_can_change() {
    let before = ["1", "2", ""].map(|store| stock(store, store, 1, "present"));
    for (now, change) in [
        (stock("a", "1", 2, "present"), None),
        (asked("a", "1", 2), None),
        (stock("a", "1", 2, "missing"), Some(-1.0)),
    ] {
        let after = [
            now,
            stock("b", "2", 3, "not-checked"),
            stock("c", "3", 4, "missing"),
            stock("d", "", 5, "missing"),
        ];
        let answer = ask(
            View::Availability,
            json!({}),
            &[(MONDAY, vec![file(&after)]), (SUNDAY, vec![file(&before)])],
        );
        let compared = |row: &Row| row.figures["availability_at_least"].same_stores.unwrap();
        assert_eq!(compared(&answer.rows[0]).of, 1);
        assert_eq!(answer.changes.first().map(|row| compared(row).change), change);
    }
}

#[test]
fn a_new_rep_or_region_is_no_change() {
    let day = |names: [&str; 2]| {
        let mut visits = [stock("a", "1", 1, "present"), stock("b", "2", 2, "missing")];
        for (visit, name) in visits.iter_mut().zip(names) {
            visit["rep"] = json!(name);
            visit["sales_region"] = json!(name);
        }
        vec![file(&visits)]
    };
    let days = [(MONDAY, day(["x", "y"])), (SUNDAY, day(["y", "x"]))];
    for query in [json!({"by": "rep"}), json!({"rep": "x"}), json!({"by": "region"})] {
        let answer = ask(View::Availability, query, &days);
        let compared = answer.rows[0].figures["availability_at_least"]
            .same_stores
            .unwrap();
        assert_eq!((compared.of, compared.change), (1, 0.0));
    }
}

#[test]
fn doubt_on_a_main_shelf_replaces_earlier_figures_and_doubt_on_a_display_does_not() {
    for (scene, expected) in [("main", 0.0), ("display", 1.0)] {
        for (mut later, view, name) in [
            (asked("b", "1", 2), View::Execution, "score_at_least"),
            (
                stock("b", "1", 2, "not-checked"),
                View::Availability,
                "availability_at_least",
            ),
        ] {
            let section =
                |scene: &str| json!([{"scene": scene, "category": "Tea", "day": MONDAY, "places": 9}]);
            later["sections"] = json!({"photographed": section(scene), "left_out": section("cooler")});
            let days = [(MONDAY, vec![file(&[scored("a", "1", 1, "present", 1.0), later])])];
            assert_eq!(ask(view, json!({}), &days).rows[0].figures[name].value, expected);
        }
    }
}

fn shelf(job: u64, scene: &str, count: u32, of: u32) -> Value {
    let mut report = stock(&job.to_string(), "1", job, "present");
    report["assortment"][0]["facings"] = json!(count);
    report["shares"] = json!([{"category": "Tea", "kind": "brand", "name": "Ours", "facings": {"count": count, "of": of, "share": 0}}]);
    report["sections"] = json!({"left_out": [], "photographed": [{"scene": scene, "category": "Tea", "day": MONDAY, "places": of, "facings": {"tea": count}}]});
    report
}

#[test]
fn a_later_visit_replaces_only_its_scenes() {
    let visits = [
        shelf(1, "main", 40, 100),
        shelf(2, "display", 9, 9),
        shelf(3, "display", 1, 20),
        shelf(4, "other", 0, 30),
    ];
    let days = [(MONDAY, vec![file(&visits)])];
    for by in ["", "brand", "product"] {
        let share = |scene| {
            counts(
                &ask(View::Share, json!({"by": by, "scene": scene}), &days).rows[0],
                "share",
            )
        };
        assert_eq!(
            [None, Some("main"), Some("display")].map(share),
            [(40, 100), (40, 100), (1, 20)]
        );
    }
}

#[test]
fn a_part_is_no_change_and_neither_is_the_whole_after_it() {
    let part = json!({"seen": 4, "bays": 6, "missing": []});
    for (field, value, rows, changes) in [
        ("series", json!(0), 2, 1),
        ("series", json!(1), 2, 0),
        ("part", part, 1, 0),
    ] {
        let mut later = shelf(2, "main", 40, 60);
        later["sections"]["photographed"][0][field] = value;
        let days = [
            (MONDAY, vec![file(&[later])]),
            (SUNDAY, vec![file(&[shelf(1, "main", 40, 100)])]),
        ];
        let answer = ask(View::Share, json!({}), &days);
        assert_eq!(
            (answer.rows.len(), answer.changes.len()),
            (rows, changes),
            "{field}"
        );
    }
}

#[test]
fn a_competitors_distribution_counts_the_shelves_without_it() {
    let mut other = shelf(2, "main", 5, 50);
    (other["store"]["store"], other["shares"][0]["name"]) = (json!("2"), json!("Rival"));
    let days = [(MONDAY, vec![file(&[shelf(1, "main", 40, 100), other])])];
    assert_eq!(
        counts(
            &ask(View::Share, json!({"brand": "Rival"}), &days).rows[0],
            "presence"
        ),
        (1, 2)
    );
}

#[test]
fn a_file_from_before_scenes_and_bounds_still_counts() {
    let mut report = shelf(1, "main", 40, 100);
    report["figures"]["perfect_store"] = json!(0.5);
    let whole = file(&[report]);
    let mut blocks: Vec<(&str, &[u8])> = postcard::from_bytes(&whole[8..]).unwrap();
    for (table, columns) in [(Table::Visits, 16), (Table::Products, 12), (Table::Shares, 7)] {
        for (column, _) in &table.columns()[columns..] {
            blocks.retain(|(name, _)| *name != format!("{}.{column}", table.name()));
        }
    }
    let days = [(
        MONDAY,
        vec![[&whole[..8], &postcard::to_vec(&blocks).unwrap()].concat()],
    )];
    assert_eq!(
        counts(
            &ask(View::Share, json!({"scene": "main"}), &days).rows[0],
            "share"
        ),
        (40, 100)
    );
    assert_eq!(
        ask(View::Execution, json!({}), &days).rows[0].figures["score_at_least"].value,
        0.5
    );
    let lines = |table| export::csv_lines(MONDAY, &Day::open(&days[0].1).unwrap(), table).unwrap();
    assert!(lines(Table::Shares).ends_with(b",main,,0\n") && lines(Table::Visits).ends_with(b",,,,,,,\n"));
    assert!(lines(Table::Products).ends_with(b",,,0,0,,\n"));
}
