//! `rebound report --watch`, started before its visit.

use rebound_tests::Cluster;
use rebound_tests::cluster::{command, spawn_logged};

#[test]
fn a_watched_report_waits_for_its_visit() {
    let cluster = Cluster::start();
    assert_eq!(cluster.rebound(&["report", "monday"]).code, Some(4));
    let (mut watch, log) = (command("rebound", cluster.dir()), cluster.dir().join("watch.txt"));
    watch.env("REBOUND_SERVERS", cluster.addresses());
    watch.args(["report", "monday", "--watch", "-o", "jsonl"]);
    let watching = spawn_logged("watch", &mut watch, &log);
    let says = |words: &str| std::fs::read_to_string(&log).is_ok_and(|said| said.contains(words));
    cluster.wait_until(|| says("There is no visit monday yet"), "the note");
    cluster.json(0, &["visit", "open", "monday"]);
    cluster.wait_until(|| says("\"photos\""), "the report");
    drop(watching);
    cluster.close();
}
