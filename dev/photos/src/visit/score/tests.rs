use rebound_shelf::price::Price;
use serde_json::{Value, json};

use super::super::truth::{Action, Positions as Planned, Share};
use super::*;

fn truth() -> VisitTruth {
    let action = |task, sku: &str| Action {
        task,
        sku: sku.to_owned(),
        name: String::new(),
    };
    let share = |brand: &str, facings| Share {
        category: "Snacks".to_owned(),
        brand: brand.to_owned(),
        facings,
        of: 10,
    };
    let planned = |shelf, right| Planned {
        planogram: "A".to_owned(),
        bay: 1,
        shelf,
        right,
        planned: 10,
    };
    let (seen, agreed) = (Price(199), Price(179));
    VisitTruth {
        format: VISIT_FORMAT,
        visit: "visit-0001".to_owned(),
        store: "S0001".to_owned(),
        actions: vec![
            action(Task::Refill, "1"),
            action(Task::Refill, "2"),
            action(
                Task::CorrectPrice {
                    seen,
                    agreed,
                    cents_unread: false,
                },
                "3",
            ),
        ],
        shares: vec![share("Pulmero", 6), share("Bruneka", 4)],
        positions: vec![planned(1, 8), planned(2, 10)],
        ..VisitTruth::default()
    }
}

/// A report with these actions. It gives the brand Pulmero 7 of 10 facings, and the brand Bruneka 3. It also says that
/// 9 of the first shelf's 10 planned facings are in their place.
fn report(revision: u32, actions: Value) -> Value {
    let ratio = |count| json!({"count": count, "of": 10, "share": f64::from(count) / 10.0});
    let share = |name, count| json!({"category": "Snacks", "kind": "brand", "name": name, "facings": ratio(count), "linear": null});
    json!({
        "format": FORMAT, "language": "en", "visit": "Monday", "day": "2026-03-02", "revision": revision,
        "store": {"store": "S0001", "name": "", "chain": "", "channel": ""}, "catalogue": 1, "complete": true,
        "photos": {"total": 2, "read": 2, "waiting": 0, "failed": 0, "repeated": 0},
        "actions": actions, "retakes": [], "figures": {}, "prices": [], "not_checked": [], "overlaps": [], "shelves": [],
        "shares": [share("Pulmero", 7), share("Bruneka", 3), share("Gostavel", 0)],
        "planograms": [{
            "planogram": "A", "present": ratio(9), "right_shelf": ratio(9), "right_position": ratio(9),
            "shelves": [{"bay": 1, "shelf": 1, "right_position": ratio(9)}],
        }],
    })
}

fn action(task: Value, sku: &str) -> Value {
    let mut action = json!({"id": sku, "priority": 1, "sku": sku, "name": "", "text": ""});
    let parts = task.as_object().cloned().unwrap_or_default();
    action.as_object_mut().expect("an object").extend(parts);
    action
}

fn scored(folder: &Path, reports: &str) -> Result<VisitScore, String> {
    let path = folder.join("reports.json");
    std::fs::write(&path, reports).expect("writes");
    let args = ScoreArgs {
        reports: path,
        truth: folder.to_owned(),
    };
    run(&args).map_err(|error| error.to_string())
}

/// A folder with one rendered visit.
fn rendered() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let visit = folder.path().join("visit-0001");
    std::fs::create_dir(&visit).expect("makes it");
    let json = serde_json::to_vec(&truth()).expect("plain data");
    std::fs::write(visit.join("truth.json"), json).expect("writes");
    folder
}

#[test]
fn the_latest_report_is_scored_by_what_it_tells_the_rep() {
    let folder = rendered();
    let actions = json!([
        action(json!({"task": "refill"}), "1"),
        action(json!({"task": "place"}), "2"),
        action(
            json!({"task": "correct-price", "seen": 1.09, "agreed": 1.79}),
            "3"
        ),
        action(json!({"task": "refill"}), "4"),
    ]);
    let reports = format!("{}\n{}", report(2, actions), report(1, json!([])));
    let score = scored(folder.path(), &reports).expect("scores");

    let found = |kind: &str| {
        let found = score.actions[kind];
        (found.expected, found.reported, found.right)
    };
    assert_eq!(found("refill"), (2, 2, 1));
    assert_eq!(found("place"), (0, 1, 0));
    assert_eq!(
        found("correct-price"),
        (1, 1, 1),
        "the rep prints the right price, whatever was read"
    );
    assert_eq!(
        (score.all_actions.precision, score.all_actions.recall),
        (Some(0.5), Some(2.0 / 3.0))
    );
    let mistakes: Vec<_> = score
        .mistakes
        .iter()
        .map(|mistake| (&*mistake.sku, mistake.missing))
        .collect();
    assert_eq!(mistakes, [("2", false), ("4", false), ("2", true)]);

    // Two brands have facings, and each share is off by 10 points. A third brand has no facings, so it is not compared.
    assert_eq!(score.shares.compared, 2);
    assert!((score.shares.mean - 10.0).abs() < 1e-9 && (score.shares.largest - 10.0).abs() < 1e-9);
    // Of 20 planned facings, 11 count as wrong: one on the first shelf, and all 10 on the second shelf, which the
    // report leaves out.
    assert_eq!(score.positions.share, Some(9.0 / 20.0));
}

#[test]
fn a_question_finds_a_missing_product_and_claims_nothing_of_a_present_one() {
    let mut truth = truth();
    let facing = json!({"sku": "3", "planogram": "A", "row": 0, "order": 0, "views": []});
    truth
        .facings
        .push(serde_json::from_value(facing).expect("a facing"));
    let mut report = report(1, json!([]));
    let question = |sku| json!({"id": sku, "sku": sku, "name": "", "text": "", "places": []});
    report["questions"] = json!(["1", "3", "4"].map(question));
    let mut score = VisitScore::default();
    score.add(&truth, &serde_json::from_value(report).expect("a report"));
    let Questions {
        missing,
        present,
        elsewhere,
    } = score.questions;
    assert_eq!((missing, present, elsewhere), (1, 1, 1));
    assert_eq!(
        (score.all_actions.precision, score.all_actions.recall),
        (Some(1.0), Some(1.0 / 3.0))
    );
}

#[test]
fn a_share_that_is_off_by_exactly_two_points_is_close() {
    let share = |brand: &str, facings| Share {
        category: "Tea".to_owned(),
        brand: brand.to_owned(),
        facings,
        of: 150,
    };
    let truth = VisitTruth {
        shares: vec![share("Dorn", 29), share("Velda", 21)],
        ..truth()
    };
    let reported = |brand, count| {
        let facings = json!({"count": count, "of": 150, "share": 0});
        json!({"category": "Tea", "kind": "brand", "name": brand, "linear": null, "facings": facings})
    };
    let mut report = report(1, json!([]));
    report["shares"] = json!([reported("Dorn", 26), reported("Velda", 25)]);
    let mut score = VisitScore::default();
    score.add(&truth, &serde_json::from_value(report.clone()).expect("a report"));
    assert_eq!((score.shares.within_2_points, score.shares.compared), (1, 2));
    assert_eq!(score.shares.called_uncertain, 0);

    // A report may mark a category's brand shares as uncertain. `called_uncertain` counts a marked share only if it is
    // off by more than 2 percentage points.
    for brand in 0..2 {
        report["shares"][brand]["uncertain"] = json!(true);
    }
    score.add(&truth, &serde_json::from_value(report).expect("a report"));
    assert_eq!(score.shares.called_uncertain, 1);
}

#[test]
fn what_cannot_be_scored_is_named() {
    let folder = rendered();
    let refused = |reports: &str, part: &str| {
        let said = scored(folder.path(), reports).expect_err("is refused");
        assert!(said.contains(part), "{said:?} lacks {part:?}");
    };
    let good = report(1, json!([])).to_string();
    refused("", "holds no report");
    refused(&format!("{good}{{}}"), "report 2 is invalid");
    refused(&good.replace("\"format\":1", "\"format\":99"), "has format 99");
    refused(&good.replace("S0001", "S0002"), "no visit to store \"S0002\"");
    let truth = folder.path().join("visit-0001/truth.json");
    std::fs::write(&truth, "{}").expect("writes");
    refused(&good, "is not a ground truth");
}
