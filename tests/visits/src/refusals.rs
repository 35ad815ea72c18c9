//! Refuses each single call that follows a visit's end. A spell in a seed refuses many calls, and so hides a caller that
//! ignores just one error.

use std::ops::Range;

use bytes::Bytes;
use rebound_core::limits::REPORT_AGAIN;
use rebound_core::types::SECOND;
use serde_json::json;

use crate::app::App;
use crate::checks::{self, Reports};
use crate::cluster::{Cluster, Setup};
use crate::seeds::lines;
use crate::shop::{self, TENANTS};
use crate::world::{MINUTE, simulate, wait};

/// How often the backups try a call.
const TRIES: usize = 3;

/// One pack, which is product 1 with this probability, and else product 2.
fn photo(score: f64) -> Bytes {
    let candidates = json!([{"sku": "1", "score": score}, {"sku": "2", "score": 1.0 - score}]);
    let pack =
        json!({"class": "product", "confidence": 0.9, "box": [100, 100, 290, 400], "candidates": candidates});
    shop::photo_of(vec![pack], "")
}

/// Visits a store twice, so that the first visit weighs a doubt of the second. Then the node or the place for backups
/// refuses these calls. Returns the reports that the cluster or a restore then has, or `None` if fewer calls came.
async fn reports_despite(calls: Range<usize>, has_backups: bool) -> Option<Reports> {
    let cluster = Cluster::start(Setup {
        has_backups,
        ..Setup::ONE
    })
    .await;
    let app = App::office(&cluster, TENANTS[0]);
    let node = cluster.machines.leader().unwrap().node;
    let device = if has_backups {
        &*cluster.backups
    } else {
        &node.queue
    };
    app.move_in().await;
    for (visit, day, score) in [("monday", "2027-01-11", 0.99), ("friday", "2027-01-15", 0.75)] {
        app.open(visit, 0, day).await;
        app.upload(visit, "1", "", &photo(score)).await.unwrap();
        wait(MINUTE).await;
        if visit == "friday" {
            *device.refuses.lock().unwrap() = calls.clone();
        }
        app.close(visit).await;
    }
    wait(if has_backups { MINUTE } else { 2 * SECOND }).await;
    if !device.refuses.lock().unwrap().is_empty() {
        return None;
    }
    wait(REPORT_AGAIN + MINUTE).await;
    let reports = checks::stored_reports(&cluster).await;
    checks::deliveries(&cluster, &reports).await;
    checks::facts(&cluster, &reports).await;
    if !has_backups {
        return Some(reports);
    }
    let place = cluster.backups.objects().clone();
    let (restored, recovery) = Cluster::restore(place).await.unwrap();
    assert!(recovery.problems.is_empty(), "W4: {:?}", recovery.problems);
    Some(checks::stored_reports(&restored).await)
}

fn refuse_each_call(has_backups: bool) {
    let tries = if has_backups { TRIES } else { 1 };
    let refusals = std::iter::once(0..0).chain((0..).map(|first| first..first + tries));
    let runs = refusals.map_while(|calls| simulate(1, reports_despite(calls, has_backups)).0);
    let runs = Vec::from_iter(
        runs.map(|reports| Vec::from_iter(reports.values().flat_map(|(_, report)| lines(report)))),
    );
    assert!(runs.len() > 3, "hardly a call was refused");
    for (number, run) in runs.iter().enumerate() {
        assert!(
            *run == runs[0],
            "the refusal of call {number} has changed a report"
        );
    }
}

#[test]
fn no_refused_read_or_write_changes_a_report() {
    refuse_each_call(false);
}

#[test]
fn no_refused_call_leaves_a_gap_in_the_backups() {
    refuse_each_call(true);
}
