//! Tests that take a minute or more each. `make test-long` runs them. The ordinary tests have shorter counterparts:
//! [`planning`](crate::planning) replays a market, and [`campaigns`](crate::campaigns) runs other fault campaigns.

use rebound_needs::Need;
use rebound_tests::cluster::{TIMEOUT_S, command};
use rebound_tests::{Deadline, run};
use serde_json::Value;

use crate::campaigns::{campaign, is_audited, number};
use crate::market::{BEGINS, market};

const HOURS: &str = "0.5";

#[test]
#[ignore = "takes a minute or more: make test-long"]
fn a_cluster_buys_on_a_market_that_is_played_and_accounts_for_every_machine() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("spot.csv");
    std::fs::write(&file, market()).expect("written");
    let mut dev = command("rebound", dir.path());
    let from = (BEGINS + 3_600).to_string();
    dev.args([
        "dev",
        "--market",
        &file.display().to_string(),
        "--speedup",
        "60",
        "--hours",
        HOURS,
    ]);
    dev.args(["--from", &from, "--policy", "threshold", "--loose", "-o", "json"]);
    let done = run(&mut dev, Deadline::seconds(400));
    assert_eq!(done.code, Some(0), "{done:?}");
    let figures: Value = serde_json::from_str(&done.stdout).expect("JSON was asked for");
    let count = |name: &str| {
        figures[name]
            .as_u64()
            .unwrap_or_else(|| panic!("{name} is a count"))
    };
    assert_eq!(
        (
            count("orphans"),
            count("recorded_twice"),
            count("acknowledged_lost")
        ),
        (0, 0, 0)
    );
    assert_eq!(
        count("not_handed_back"),
        0,
        "who is told goes with nothing in hand"
    );
    assert!(count("machines") > 0 && count("launches") > 0 && count("photos") > 0);
    assert!(
        count("launch_calls") >= count("launches"),
        "no launch without a call"
    );
    // The spot price rises above the policy's threshold, and soon falls below it again. The policy must react to the
    // rise.
    let what = |kind: &str| {
        let all = figures["decisions"].as_array().expect("a list");
        all.iter().filter(|one| one["what"] == kind).count()
    };
    assert_eq!((what("launch") as u64, what("rebound")), (count("launches"), 1));
    let crossings = figures["crossings"].as_array().expect("a list");
    assert_eq!(crossings.len(), 2);
    assert!(crossings[0]["followed"].is_string(), "{crossings:?}");
    // Compare two totals of what the same machines cost. The cloud's total uses the price in force. The cluster's total
    // uses the last price that the cluster had read.
    let usd = |name: &str| {
        figures[name]
            .as_f64()
            .unwrap_or_else(|| panic!("{name} is an amount"))
    };
    let apart = (usd("cost_usd") - usd("ledger_usd")).abs();
    assert!(
        apart <= usd("cost_usd") / 20.0,
        "{} and {}",
        usd("cost_usd"),
        usd("ledger_usd")
    );
    assert!(usd("cost_usd") > 0.0 && usd("cost_usd") <= usd("on_demand_cost_usd"));
}

#[test]
#[ignore = "takes a minute or more: make test-long"]
fn a_cloud_that_answers_as_ec2_does_gives_no_launch_twice_though_leaders_die_on_its_calls() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut dev = command("rebound", dir.path());
    dev.args([
        "dev",
        "--market",
        "generated:modern",
        "--as-ec2",
        "--speedup",
        "30",
    ]);
    dev.args([
        "--hours",
        "0.5",
        "--kill-at-launches",
        "1",
        "--loose",
        "-o",
        "json",
    ]);
    let done = run(&mut dev, Deadline::seconds(400));
    assert_eq!(done.code, Some(0), "{done:?}");
    let figures: Value = serde_json::from_str(&done.stdout).expect("JSON was asked for");
    for none in ["launched_twice", "orphans", "recorded_twice", "acknowledged_lost"] {
        assert_eq!(figures[none], 0, "{none}");
    }
    assert_eq!(
        figures["leaders_killed"]["uncalled"], 1,
        "{}",
        figures["leaders_killed"]
    );
    assert_eq!(figures["leaders_killed"]["unsettled"], 1);
    assert!(figures["machines"].as_u64() > Some(0));
    let usd = |name: &str| figures[name].as_f64().expect("an amount");
    let apart = (usd("cost_usd") - usd("ledger_usd")).abs();
    assert!(apart <= usd("cost_usd") / 20.0, "{apart} of {}", usd("cost_usd"));
}

#[test]
#[ignore = "takes a minute or more: make test-long"]
fn servers_and_agents_that_stand_still_lose_nothing() {
    let args = [
        "pause",
        "--pauses",
        "3",
        "--longest",
        "5",
        "--agent-pauses",
        "2",
        "--rate",
        "20",
    ];
    let report = campaign(&args).expect("nothing is needed");
    is_audited(&report, 5);
    let agents = &report["cases"].as_array().expect("a list")[3..];
    assert!(agents.iter().all(|one| number(&one["running"]) > 0.0), "{report}");
    let late: f64 = agents.iter().map(|one| number(&one["refused"])).sum();
    assert!(late > 0.0, "{report}");
    assert!(number(&report["audit"]["workers_lost"]) >= 2.0, "{report}");
}

#[test]
#[ignore = "takes a minute or more: make test-long"]
fn the_clusters_clock_does_not_follow_a_clock_that_jumps() {
    let args = ["clock", "--seconds", "3", "--rate", "20"];
    let Some(report) = campaign(&args) else { return };
    is_audited(&report, 4);
}

/// Runs the overload campaign. Checks only that it reports its figures, and that the cluster refuses the excess load,
/// keeps working and finishes all it accepted. The test passes even if the figures miss the campaign's targets.
#[test]
#[ignore = "takes a minute or more: make test-long"]
fn ten_times_the_peak_is_refused_and_the_rest_is_done() {
    let dir = tempfile::tempdir().expect("a temporary directory can be made");
    let mut campaign = command("rebound", dir.path());
    campaign.args([
        "campaign",
        "overload",
        "--seconds",
        "8",
        "--before",
        "3",
        "--step",
        "2",
    ]);
    campaign.args(["--after", "6", "--deadline", "4", "-o", "json"]);
    let done = run(&mut campaign, Deadline::seconds(6 * TIMEOUT_S));
    let report: Value = serde_json::from_str(&done.stdout).unwrap_or_else(|_| panic!("{done:?}"));
    if let Some(why) = report["skipped"].as_str() {
        Need::CAMPAIGN_TOOLS.skip(why);
        return;
    }
    let overload = &report["overload"];
    let refused = overload["refused"].as_object().expect("by their words");
    let refused: f64 = refused.values().map(number).sum();
    assert!(refused > number(&overload["taken"]), "{report}");
    assert!(number(&report["goodput_per_s"]) > 0.0, "{report}");
    assert_eq!(report["drained"], true, "{report}");
    assert_eq!(report["processes"].as_array().map(Vec::len), Some(5), "{report}");
    assert_eq!(
        done.code,
        Some(if report["held"] == true { 0 } else { 1 }),
        "{done:?}"
    );
}

#[test]
#[ignore = "takes a minute or more: make test-long"]
fn a_soak_looks_at_memory_files_disks_and_digests() {
    let report = campaign(&["soak", "--rounds", "3", "--round", "3", "--rate", "20"]);
    let report = report.expect("nothing is needed");
    let samples = report["samples"].as_array().expect("a list");
    assert_eq!(samples.len(), 3, "{report}");
    for sample in samples {
        assert_eq!(sample["digests_equal"], true);
        assert_eq!(sample["processes"].as_array().map(Vec::len), Some(5), "{sample}");
    }
}

/// It needs processors that nothing else uses: at ten times the speed, each real delay is paid for ten times.
///
/// A purchase in a wave's last second is twice as large as one just after it, and that alone can move the cost of three
/// hours by 4 %. So it compares the sum of three seeds. Their clusters mostly wait, and run side by side.
#[test]
#[ignore = "takes a minute or more: make test-long"]
fn the_simulator_predicts_what_a_cluster_pays() {
    let json = |words: String| -> Value {
        let dir = tempfile::tempdir().expect("a folder");
        let mut rebound = command("rebound", dir.path());
        rebound
            .args(words.split(' '))
            .args("--market generated:auction --hours 3 -o json".split(' '));
        let done = run(&mut rebound, Deadline::seconds(1_800));
        assert_eq!(done.code, Some(0), "{done:?}");
        serde_json::from_str(&done.stdout).expect("JSON was asked for")
    };
    let compared = json("sim compare --seeds 3 --policies default --known-speeds".into());
    let simulated = compared[0]["runs"].as_array().expect("a run for each seed");
    let real = std::thread::scope(|scope| {
        let play = |seed| scope.spawn(move || json(format!("dev --speedup 10 --seed {seed}")));
        let plays = Vec::from_iter(simulated.iter().map(|run| play(&run["seed"])));
        Vec::from_iter(plays.into_iter().map(|play| play.join().expect("a whole run")))
    });
    for (real, simulated) in real.iter().zip(simulated) {
        println!(
            "seed {}: {} USD and {} machines; simulated: {} and {}; by the run itself: {}; {}",
            real["seed"],
            real["cost_usd"],
            real["machines"],
            simulated["cost_usd"],
            simulated["outcome"]["machines"],
            real["simulated_usd"],
            real["error"]
        );
    }
    let sum = |runs: &[Value], field: &str| runs.iter().map(|run| number(&run[field])).sum::<f64>();
    let paid = sum(&real, "cost_usd");
    for predicted in [sum(simulated, "cost_usd"), sum(&real, "simulated_usd")] {
        assert!(
            (paid / predicted - 1.0).abs() <= 0.05,
            "{paid} USD, and not {predicted}"
        );
    }
}
