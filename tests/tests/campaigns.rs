//! Short runs of three fault campaigns on real processes, with all their checks: power-cut, network and disk-full. A
//! campaign that lacks root or a tool skips itself and says why.

use rebound_needs::Need;
use rebound_tests::cluster::{TIMEOUT_S, command};
use rebound_tests::{Deadline, run};
use serde_json::Value;

/// Runs a fault campaign with these arguments. Returns its report; none if it was skipped.
pub fn campaign(args: &[&str]) -> Option<Value> {
    let dir = tempfile::tempdir().expect("a temporary directory can be made");
    let mut campaign = command("rebound", dir.path());
    campaign.arg("campaign").args(args).args(["-o", "json"]);
    let done = run(&mut campaign, Deadline::seconds(6 * TIMEOUT_S));
    assert_eq!(done.code, Some(0), "{done:?}");
    let report: Value = serde_json::from_str(&done.stdout).expect("JSON was asked for");
    if let Some(why) = report["skipped"].as_str() {
        Need::CAMPAIGN_TOOLS.skip(why);
        return None;
    }
    assert_eq!(report["held"], true, "{done:?}");
    Some(report)
}

pub fn number(of: &Value) -> f64 {
    of.as_f64().unwrap_or_else(|| panic!("{of} is not a number"))
}

/// Checks that the campaign ran this many cases, and that its audit found nothing lost or recorded twice.
pub fn is_audited(report: &Value, cases: usize) {
    assert_eq!(report["cases"].as_array().map(Vec::len), Some(cases), "{report}");
    let audit = &report["audit"];
    assert_eq!(
        (&audit["acknowledged_lost"], &audit["recorded_twice"]),
        (&0.into(), &0.into())
    );
    assert!(number(&report["jobs_acknowledged"]) > 0.0, "{report}");
    let compared = number(&report["results_compared"]);
    assert_eq!(
        number(&audit["acknowledged_compared"]),
        compared * 3.0,
        "on each of three disks"
    );
}

#[test]
fn servers_that_lose_power_keep_what_they_promised() {
    let args = ["power-cut", "--images", "2", "--all", "1", "--rate", "20"];
    let Some(report) = campaign(&args) else { return };
    is_audited(&report, 3);
    let last = &report["cases"][2];
    assert_eq!(last["images"].as_array().map(Vec::len), Some(3), "{last}");
    assert!(number(&last["acknowledged"]) > 0.0, "{last}");
}

#[test]
fn a_network_that_breaks_and_heals_loses_nothing() {
    let args = ["network", "--seconds", "4", "--rate", "10"];
    let Some(report) = campaign(&args) else { return };
    is_audited(&report, 7);
    let isolated = &report["cases"][0];
    assert_eq!(
        (&isolated["kind"], &isolated["lead_lost"]),
        (&"isolated".into(), &true.into()),
        "the rules bite: {isolated}"
    );
    for case in report["cases"].as_array().expect("a list") {
        let rules = case["rules"].as_array().expect("a list");
        assert!(!rules.is_empty(), "{case}");
        let dropped = rules.iter().filter(|rule| number(&rule["dropped"]) > 0.0);
        assert!(dropped.count() >= 2, "{case}");
    }
    let share = number(&report["cases"][5]["dropped_percent"]);
    assert!((20.0..=40.0).contains(&share), "{report}");
}

#[test]
fn a_full_disk_ends_its_server_alone() {
    let args = ["disk-full", "--times", "2", "--mib", "128", "--rate", "100"];
    let Some(report) = campaign(&args) else { return };
    is_audited(&report, 2);
}
