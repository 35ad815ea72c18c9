//! Buying policies: operators change policies, try them out, and stop all launches. `rebound dev` runs a cluster with
//! such policies on a replayed market.

use std::fmt::Write as _;

use rebound_tests::cluster::{command, spawn_logged};
use rebound_tests::{Cluster, Deadline, run, wait_for};
use serde_json::Value;

/// When the replayed market's first price begins, in seconds since 1970: a day in 2016.
pub const BEGINS: u64 = 1_456_400_000;
/// When the spot price becomes high, in seconds after [`BEGINS`].
const OVERPRICED: u64 = 3_600 + 300;
/// When the spot price becomes low again, in seconds after [`BEGINS`].
const CHEAP: u64 = 3_600 + 1_200;

/// A price history, as CSV, of a market with one pool. The pool is cheap, then expensive for a quarter of an hour, then
/// cheap again.
pub fn market() -> String {
    let mut csv = "instance_type,zone,epoch_s,usd_per_hour\n".to_owned();
    for (after, price) in [(0, 0.5), (OVERPRICED, 3.0), (CHEAP, 0.4), (30_000, 0.5)] {
        writeln!(csv, "m4.10xlarge,us-east-1a,{},{price}", BEGINS + after).expect("a string takes it");
    }
    csv
}

#[test]
fn a_policy_and_a_freeze_are_in_the_log_and_survive_a_failover() {
    let mut cluster = Cluster::start();
    let before = cluster.json(0, &["policy", "show"]);
    assert_eq!((&before["mode"], &before["since"]), (&"off".into(), &0.into()));
    let applied = cluster.json(0, &["policy", "apply", "threshold", "--check-index", "0"]);
    assert_eq!(applied["mode"], "act");
    assert_eq!(applied["threshold.high"], 800);
    let since = applied["since"].as_u64().expect("an index");
    // `--check-index` makes the change conditional: the cluster must refuse it, because the policy in force has changed
    // since that index.
    let stale = cluster.rebound(&["policy", "apply", "default", "--check-index", "0"]);
    assert_eq!(stale.code, Some(6), "{stale:?}");
    let plan = cluster.json(0, &["policy", "plan", "default"]);
    let changed: Vec<&str> = plan
        .as_array()
        .expect("changes")
        .iter()
        .filter_map(|change| change["field"].as_str())
        .collect();
    assert!(
        changed.contains(&"threshold.high") && !changed.contains(&"mode"),
        "{changed:?}"
    );

    assert_eq!(cluster.rebound(&["scale", "freeze", "--why", ""]).code, Some(2));
    assert_eq!(
        cluster
            .rebound(&["scale", "freeze", "--why", "prices look odd"])
            .code,
        Some(0)
    );
    let leader = cluster.leader();
    cluster.kill_server(leader);
    let frozen = cluster.json(0, &["scale", "status"]);
    assert_eq!(frozen["frozen"]["why"], "prices look odd");
    assert_eq!(
        (&frozen["mode"], &frozen["policy_since"]),
        (&"act".into(), &since.into())
    );
    cluster.restart_server(leader);
    assert_eq!(cluster.rebound(&["scale", "thaw"]).code, Some(0));
    assert_eq!(cluster.json(0, &["scale", "status"])["frozen"], Value::Null);
    cluster.start_agent("a", 1, None, &[]);
    cluster.finish();
}

#[test]
fn policies_are_changed_tried_and_gone_back_to_and_all_of_it_is_on_record() {
    let mut cluster = Cluster::start();
    let nothing = cluster.rebound(&["policy", "shadow", "report"]);
    assert_eq!(nothing.code, Some(4), "{nothing:?}");
    let first = cluster.json(0, &["policy", "apply", "default"])["since"].clone();
    assert_eq!(
        cluster.rebound(&["scale", "set"]).code,
        Some(2),
        "nothing is named"
    );
    let too_much = cluster.rebound(&["scale", "set", "--hour-usd", "30", "--day-usd", "20"]);
    assert_eq!(too_much.code, Some(2), "{too_much:?}");
    let set = cluster.json(0, &["scale", "set", "--instances", "7", "--mode", "observe"]);
    assert_eq!(set["before"], first);
    let now = cluster.json(0, &["policy", "show"]);
    assert_eq!(
        (&now["caps.instances"], &now["mode"]),
        (&7.into(), &"observe".into())
    );
    // A policy file without a mode must not switch buying on or off.
    let silent = cluster.dir().join("silent.toml");
    std::fs::write(&silent, "[caps]\ninstances = 8\n").expect("written");
    let silent = silent.display().to_string();
    let plan = cluster.json(0, &["policy", "plan", &silent]);
    assert!(
        plan.as_array()
            .is_some_and(|all| all.iter().all(|one| one["field"] != "mode")),
        "{plan}"
    );
    let kept = cluster.json(0, &["policy", "apply", &silent]);
    assert_eq!(
        (&kept["caps.instances"], &kept["mode"]),
        (&8.into(), &"observe".into())
    );

    assert_eq!(
        cluster.rebound(&["policy", "shadow", "start", "threshold"]).code,
        Some(0)
    );
    let shadow = cluster.json(0, &["policy", "shadow", "report"]);
    assert_eq!(shadow["trial"]["machines"], 0);
    assert_eq!(cluster.rebound(&["policy", "shadow", "stop"]).code, Some(0));

    let back = cluster.json(0, &["policy", "rollback", &first.to_string()]);
    assert_eq!(back["as_of"], first);
    assert_eq!(cluster.json(0, &["policy", "show"])["caps.instances"], 1000);
    let gone = cluster.rebound(&["policy", "rollback", "999999"]);
    assert_eq!(gone.code, Some(4), "{gone:?}");
    let history = cluster.json(0, &["policy", "history"]);
    let indexes: Vec<&Value> = history
        .as_array()
        .expect("a list")
        .iter()
        .map(|one| &one["index"])
        .collect();
    assert_eq!(indexes, [&back["since"], &kept["since"], &set["since"], &first]);

    // The history of policy changes must survive the loss of the leader.
    let leader = cluster.leader();
    cluster.kill_server(leader);
    let events = cluster.json(0, &["scale", "events"]);
    let whats: Vec<&str> = events
        .as_array()
        .expect("a list")
        .iter()
        .filter_map(|one| one["what"].as_str())
        .collect();
    assert_eq!(
        whats,
        ["policy", "shadow", "shadow", "policy", "policy", "policy"],
        "the newest first"
    );
    cluster.restart_server(leader);
    let none = cluster.json(0, &["scale", "events", "--until", "2020-01-01T00:00:00Z"]);
    assert_eq!(none, Value::Array(Vec::new()));
    assert_eq!(
        cluster.rebound(&["scale", "events", "--until", "noon"]).code,
        Some(2)
    );
    let costs = cluster.json(0, &["cost", "report"]);
    assert_eq!((&costs["usd"], &costs["photos"]), (&0.0.into(), &0.into()));
    cluster.start_agent("a", 1, None, &[]);
    let worker = cluster.json(0, &["worker", "explain", "a"]);
    assert!(
        worker["because"][1]
            .as_str()
            .is_some_and(|why| why.contains("no machine")),
        "{worker}"
    );
    let job = cluster.submit(0, &["--recogniser", "noop", "--wait", "file:///visit/1.jpg"]);
    let why = cluster.json(0, &["job", "explain", &job.to_string()]);
    assert!(
        why["because"][0]
            .as_str()
            .is_some_and(|why| why.contains("1 of 1 photo ended")),
        "{why}"
    );
    cluster.finish();
}

#[test]
fn a_bad_policy_is_refused_with_its_line_and_changes_nothing() {
    let mut cluster = Cluster::start();
    let file = cluster.dir().join("policy.toml");
    let bad = [
        (
            "mode = \"act\"\nspeed = 3\n",
            "policy.toml:2: unknown field `speed`",
        ),
        (
            "[threshold]\nhigh_percent = 101\nhigh_for = \"1m\"\nlow_percent = 70\nlow_for = \"1m\"\nhold = \"1m\"\n",
            "policy.toml:2: ",
        ),
        ("[caps]\nhour_usd = 20\nday_usd = 10\n", "policy.toml:2: "),
    ];
    for (text, words) in bad {
        std::fs::write(&file, text).expect("written");
        for verb in ["validate", "apply"] {
            let refused = cluster.rebound(&["policy", verb, &file.display().to_string()]);
            assert_eq!(refused.code, Some(2), "{refused:?}");
            assert!(refused.stderr.contains(words), "{refused:?}");
        }
    }
    assert_eq!(cluster.json(0, &["policy", "show"])["since"], 0);
    cluster.start_agent("a", 1, None, &[]);
    cluster.finish();
}

#[test]
fn a_policy_that_observes_buys_nothing_and_says_what_it_would_have_bought() {
    let dir = tempfile::tempdir().expect("a folder");
    let (file, policy) = (dir.path().join("spot.csv"), dir.path().join("observe.toml"));
    std::fs::write(&file, market()).expect("written");
    std::fs::write(&policy, "mode = \"observe\"\n").expect("written");
    let mut dev = command("rebound", dir.path());
    let market = file.display().to_string();
    dev.args([
        "dev",
        "--market",
        &market,
        "--speedup",
        "60",
        "--hours",
        "0.1",
        "--load",
        "steady",
    ]);
    let policy = policy.display().to_string();
    dev.args(["--policy", &policy, "--loose", "-o", "json"]);
    let done = run(&mut dev, Deadline::seconds(200));
    assert_eq!(done.code, Some(0), "{done:?}");
    let figures: Value = serde_json::from_str(&done.stdout).expect("JSON was asked for");
    for name in ["machines", "launches", "launch_calls", "acknowledged_lost"] {
        assert_eq!(figures[name], 0, "{name}");
    }
    assert!(figures["photos"].as_u64().is_some_and(|photos| photos > 0));
    let not_acted = &figures["not_acted"];
    assert_eq!(not_acted["mode"], "observe");
    assert!(
        not_acted["would"]["machines"]
            .as_u64()
            .is_some_and(|count| count > 0),
        "{not_acted}"
    );
}

#[test]
fn a_played_market_that_is_kept_stays_up_until_it_is_interrupted() {
    let dir = tempfile::tempdir().expect("a folder");
    let (file, log) = (dir.path().join("spot.csv"), dir.path().join("dev.log"));
    std::fs::write(&file, market()).expect("written");
    let mut dev = command("rebound", dir.path());
    dev.args(["dev", "--keep", "--market", &file.display().to_string()]);
    dev.args([
        "--speedup",
        "60",
        "--hours",
        "0.05",
        "--load",
        "steady",
        "--loose",
    ]);
    let mut dev = spawn_logged("rebound dev", &mut dev, &log);
    let servers = || {
        let said = std::fs::read_to_string(&log).ok()?;
        let line = said
            .lines()
            .find(|line| line.contains("export REBOUND_SERVERS="))?;
        Some(line.rsplit('=').next()?.to_owned())
    };
    let servers = wait_for(servers, Deadline::seconds(200), "the addresses of the cluster");
    let mut ping = command("rebound", dir.path());
    let answered = run(
        ping.args(["--server", &servers, "operator", "ping"]),
        Deadline::seconds(60),
    );
    assert_eq!(answered.code, Some(0), "{answered:?}");
    // The market's clock is years behind, and the token that `dev` has made expires by that clock.
    let mut check = command("rebound", dir.path());
    let checked = run(check.args(["--server", &servers, "check"]), Deadline::seconds(60));
    let is_judged = checked.stdout.contains(" token=");
    assert!(
        is_judged && !checked.stdout.contains("a token expires"),
        "{checked:?}"
    );
    assert_eq!(dev.ended(), None, "it is still up");
    dev.signal(libc::SIGINT);
    let status = dev.wait(Deadline::seconds(200));
    let said = std::fs::read_to_string(&log).expect("a log");
    assert_eq!(status.code(), Some(0), "{said}");
}

#[test]
fn a_market_that_cannot_be_played_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("spot.csv");
    std::fs::write(&file, market()).expect("written");
    let refused = |more: &[&str], words: &str| {
        let mut dev = command("rebound", dir.path());
        dev.args(["dev", "--market", &file.display().to_string()])
            .args(more);
        let done = run(&mut dev, Deadline::seconds(60));
        assert_eq!(done.code, Some(2), "{done:?}");
        assert!(done.stderr.contains(words), "{done:?}");
    };
    refused(&["--pools", "c5.large*"], "--pools c5.large*");
    refused(&["--speedup", "0"], "--speedup");
    refused(&["--hours", "0"], "--hours");
    refused(&["--from", "2031-01-01"], "--from");
    refused(&["--deadline", "0s"], "--deadline");
    // It also names an option that a market does not use, even with its default value.
    refused(
        &["--hours", "0", "--burst=240"],
        "--burst has no effect with --market",
    );
    std::fs::write(&file, market().replace("0.5", "-0.5")).expect("written");
    refused(&[], ":2: usd_per_hour");
}
