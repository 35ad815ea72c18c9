//! `rebound demo` tells its whole story, with real processes and the real recogniser.

use rebound_needs::Need;
use rebound_tests::cluster::command;
use rebound_tests::{Deadline, recogniser, run};
use serde_json::Value;

use crate::campaigns::number;

#[test]
fn work_rebounds_from_spot_to_on_demand_and_the_fleet_returns_to_none() {
    let shipped = recogniser::shipped();
    if !recogniser::runtime_is_here() || !Need::MODELS.met(shipped.join("shelf/rec.onnx").exists()) {
        return;
    }
    let dir = tempfile::tempdir().expect("a temporary directory can be made");
    let mut demo = command("rebound", dir.path());
    demo.args(["demo", "-o", "json", "--recognisers"]).arg(shipped);
    let done = run(demo.env("TMPDIR", dir.path()), Deadline::seconds(840));
    assert_eq!(done.code, Some(0), "{done:?}");

    let summary: Value = serde_json::from_str(&done.stdout).expect("JSON was asked for");
    let (bill, audit) = (&summary["bill"], &summary["audit"]);
    let machines = bill["lines"].as_array().expect("a list");
    let is_spot = |machine: &Value| machine["pool"].as_str().expect("a name").ends_with("spot");
    assert!(
        machines.iter().any(is_spot) && !machines.iter().all(is_spot),
        "{bill}"
    );
    assert!(number(&bill["taken"]) >= 1.0, "{bill}");
    assert!(
        number(&bill["micro_usd"]) < number(&bill["on_demand_micro_usd"]),
        "{bill}"
    );
    assert!(number(&audit["leader_changes"]) >= 1.0, "{audit}");
    assert_eq!(
        number(&audit["acknowledged_compared"]),
        3.0 * number(&summary["photos"])
    );
    assert_eq!(summary["machines_left"], 0);
}
