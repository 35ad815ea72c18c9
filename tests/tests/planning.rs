//! The tools for planning capacity: scenarios, comparisons, reports, and recordings of a cluster that ran.

use std::fs;
use std::path::Path;
use std::process::Command;

use rebound_needs::Need;
use rebound_tests::cluster::command;
use rebound_tests::process::Finished;
use rebound_tests::{Deadline, run, tree};
use serde_json::Value;

/// A scenario for the simulator. It lasts a quarter of an hour, and is simulated in a moment.
const SCENARIO: &str = r#"
about = "A short morning"
market = "generated:modern"
pools = ["m3.large@*"]
hours = 0.25
seeds = 2
deadline = "10m"
policies = ["default", "tracking"]
"#;

fn rebound(folder: &Path, args: &[&str]) -> Finished {
    run(command("rebound", folder).args(args), Deadline::seconds(300))
}

fn json(folder: &Path, args: &[&str]) -> Value {
    let done = rebound(folder, &[args, &["-o", "json"]].concat());
    assert_eq!(done.code, Some(0), "{done:?}");
    serde_json::from_str(&done.stdout).expect("JSON")
}

fn scenario(folder: &Path, text: &str) -> String {
    let path = folder.join("morning.toml");
    fs::write(&path, text).expect("a folder of ours");
    path.display().to_string()
}

#[test]
fn the_same_scenario_and_seed_give_the_same_bytes_on_any_number_of_threads() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = scenario(folder.path(), SCENARIO);
    let once = |threads| {
        rebound(
            folder.path(),
            &[
                "sim",
                "run",
                &path,
                "--seed",
                "3",
                "-o",
                "json",
                "--threads",
                threads,
            ],
        )
    };
    let (first, again) = (once("1"), once("2"));
    assert_eq!((first.code, again.code), (Some(0), Some(0)), "{first:?}");
    assert!(first.stdout.contains("\"cost_usd\"") && first.stdout == again.stdout);
    let compared = json(folder.path(), &["sim", "compare", &path]);
    assert_eq!(compared[0]["policies"].as_array().map(Vec::len), Some(2));
}

#[test]
fn the_scenario_in_the_documentation_can_be_played() {
    let text = fs::read_to_string(tree::root().join("docs/costs/PLANNING.md")).expect("it is there");
    let example = text
        .split("```toml\n")
        .nth(1)
        .and_then(|rest| rest.split("```").next());
    let example = example.expect("it has one").replace("hours = 24", "hours = 1");
    let folder = tempfile::tempdir().expect("a folder");
    let path = scenario(folder.path(), &example);
    let played = json(folder.path(), &["sim", "run", &path, "--as-is"]);
    assert_eq!(played["runs"].as_array().map(Vec::len), Some(3), "{played}");
    let sources = played["sources"].to_string();
    assert!(sources.contains("300 photos"), "{sources}");
}

#[test]
fn where_machines_cannot_be_bought_in_time_that_is_said() {
    let folder = tempfile::tempdir().expect("a folder");
    let said = |deadline: &str| {
        let path = scenario(folder.path(), &SCENARIO.replace("10m", deadline));
        let done = rebound(folder.path(), &["sim", "run", &path, "--as-is"]);
        assert_eq!(done.code, Some(0), "{done:?}");
        done.stdout.contains("rebound sim advise")
    };
    assert!(said("1m") && !said("10m"));
}

/// The first piece of HTML or CSS with which a page may load another file. References to its own parts do not count.
fn loads(page: &str) -> Option<&'static str> {
    let page = page.to_lowercase().replace("href=\"#", "").replace("url(#", "");
    let ways = ["src=", "srcset=", "href=", "<object", "url(", "@import"];
    ways.into_iter().find(|way| page.contains(way))
}

#[test]
fn a_page_that_loads_other_files_is_noticed() {
    for page in [
        "<script src=\"https://example.com/a.js\"></script>",
        "<LINK rel=stylesheet HREF=a.css>",
        "<style>p { background: url(//example.com/a.png) }</style>",
    ] {
        assert!(loads(page).is_some(), "{page}");
    }
    assert_eq!(loads("<a href=\"#costs\"><path fill=\"url(#dots)\"/></a>"), None);
}

#[test]
fn reports_are_pages_that_show_something() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = scenario(folder.path(), SCENARIO);
    let page = rebound(folder.path(), &["sim", "run", &path, "--as-is", "-o", "html"]);
    assert_eq!(page.code, Some(0), "{page:?}");
    assert_eq!(loads(&page.stdout), None, "the page must need no other file");
    let Some(browser) = Need::CHROMIUM.found(browser()) else {
        return;
    };
    let (html, png) = (folder.path().join("page.html"), folder.path().join("page.png"));
    fs::write(&html, &page.stdout).expect("a folder of ours");
    let mut look = Command::new(browser);
    look.args([
        "--headless",
        "--no-sandbox",
        "--disable-gpu",
        "--disable-dev-shm-usage",
        "--disable-background-networking",
        "--disable-component-update",
        "--no-first-run",
    ])
    .args(["--hide-scrollbars", "--window-size=1200,2400"])
    .arg(format!(
        "--user-data-dir={}",
        folder.path().join("profile").display()
    ))
    .arg(format!("--screenshot={}", png.display()))
    .arg(format!("file://{}", html.display()));
    let looked = run(&mut look, Deadline::seconds(120));
    assert_eq!(looked.code, Some(0), "{looked:?}");
    let picture = image::open(&png).expect("a picture").to_rgb8();
    let ground = *picture.get_pixel(2, 2);
    let drawn = picture.pixels().filter(|pixel| **pixel != ground).count();
    let all = picture.width() as usize * picture.height() as usize;
    assert!(drawn * 100 > all, "{drawn} of {all} pixels are not the ground's");
    // Expect text and lines below the first 1000 rows of pixels too, not just an error message at the top.
    let lower = picture.rows().skip(1_000).flatten();
    assert!(lower.filter(|pixel| **pixel != ground).count() > 5_000);
}

fn browser() -> Option<&'static str> {
    let names = ["chromium", "chromium-browser"];
    let is_there = |name: &&str| {
        let version = Command::new(name).arg("--version").output();
        version.is_ok_and(|version| version.status.success())
    };
    names.into_iter().find(is_there)
}

#[test]
fn a_run_is_replayed_without_a_difference_and_its_bill_is_right() {
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().join("data").display().to_string();
    let figures = folder.path().join("figures.json");
    let played = json(
        folder.path(),
        &[
            "dev",
            "--market",
            "generated:modern",
            "--pools",
            "m3.large@*",
            "--hours",
            "0.4",
            "--speedup",
            "60",
            "--loose",
            // Use one server: photos that arrive during an election would be missing from the recording.
            "--servers",
            "1",
            "--data-dir",
            &data,
        ],
    );
    fs::write(&figures, played.to_string()).expect("a folder of ours");
    let bill = tree::root().join("tests/bill.py");
    let billed = run(
        Command::new("python3").arg(bill).arg(&figures),
        Deadline::seconds(60),
    );
    assert_eq!(billed.code, Some(0), "{billed:?}");

    let replayed = json(folder.path(), &["sim", "replay", &data, "--policy", "threshold"]);
    assert!(replayed["looks"].as_u64() > Some(10), "{replayed}");
    assert_eq!((&replayed["unlike"], &replayed["missed"]), (&0.into(), &0.into()));
    assert_eq!(replayed["played"][0]["photos"], played["photos"]);
    let same = json(
        folder.path(),
        &["sim", "replay", &data, "--policy", "default", "--no-cost"],
    );
    assert_eq!(same["policy"]["differed"], 0, "{same}");
    let commitments = json(folder.path(), &["cost", "commitments", &data]);
    assert_eq!(commitments["buy_nothing"], true);
}

#[test]
fn mistakes_name_their_file_and_line() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("prices.csv");
    let wrong = |text: &str, said: &str| {
        let path = scenario(folder.path(), text);
        let done = rebound(folder.path(), &["sim", "run", &path]);
        assert_eq!(done.code, Some(2), "{text}: {done:?}");
        assert!(done.stderr.contains(said), "{text}: {}", done.stderr);
    };
    wrong(
        "market = \"generated:modern\"\npools = [\"x9.huge@*\"]\n",
        "morning.toml:2: pools:",
    );
    wrong(
        "market = \"generated:modern\"\ndeadline = \"2s\"\n",
        "morning.toml:2: deadline:",
    );
    wrong("market = \"nowhere.csv\"\n", "morning.toml:1: market:");
    wrong(
        "market = \"../shared/data/prices.csv\"\n",
        "docs/internals/data.md",
    );
    wrong(
        "market = \"generated:modern\"\narrivals = \"../shared/data/load.csv\"\n",
        "morning.toml:2: arrivals: ../shared/data/load.csv is missing",
    );
    let prices = |text: &str, said: &str| {
        fs::write(&file, text).expect("a folder of ours");
        wrong(
            "market = \"prices.csv\"\non_demand = [\"c5.large=0.085\"]\n",
            said,
        );
    };
    prices("", "prices.csv");
    let head = "instance_type,zone,epoch_s,usd_per_hour\n";
    prices(
        &format!("{head}c5.large,use1-az1,1700000000,-0.03\n"),
        "prices.csv:2:",
    );
    prices(&format!("{head}c5.large,use1-az1,1700000000,\n"), "prices.csv:2:");
    prices(
        &format!("{head}c5.large,use1-az1,1700000000000,0.03\n"),
        "prices.csv:2:",
    );
}

#[test]
fn an_estimate_needs_only_reps_and_a_region_and_names_the_source_of_each_price() {
    let folder = tempfile::tempdir().expect("a folder");
    let args = [
        "cost",
        "estimate",
        "--reps",
        "1",
        "--seeds",
        "1",
        "--region",
        "af-south-1",
        "--beside",
        "batch",
    ];
    let estimate = json(folder.path(), &args);
    let number = |value: &Value| value.as_f64().expect("a number");
    let items = estimate["items"].as_array().expect("a list");
    let sum: f64 = items.iter().map(|item| number(&item["usd"])).sum();
    assert!(
        (sum - number(&estimate["usd"])).abs() < 1e-6 && sum > 50.0,
        "{estimate}"
    );
    assert!(
        items
            .iter()
            .all(|item| item["source"] != "" && item["date"] != ""),
        "{estimate}"
    );
    let choices = estimate["choices"].as_array().expect("a list");
    let names = Vec::from_iter(choices.iter().filter_map(|choice| choice["name"].as_str()));
    assert_eq!(names[0], "visit_wait = 30s");
    assert!(names.ends_with(&["machines for the peak", "Lambda"]), "{names:?}");
    assert!(
        names[3].starts_with("a model of batch:"),
        "it is tuned: {names:?}"
    );
    assert!(
        number(&choices[3]["usd"]) < number(&choices[4]["usd"]),
        "{estimate}"
    );
    assert!(number(&choices[0]["p95_wait_s"]) < 30.0, "{estimate}");
    for (wrong, says) in [
        (["--region", "mars-1", "--wait", "30s"], "write one of af-south-1"),
        (["--region", "eu-west-1", "--wait", "5s"], "which takes 5.7 s"),
        (["--region", "af-south-1", "--beside", "floor"], "keeps machines"),
        (
            ["--region", "af-south-1", "--beside", "tracking:floor=2"],
            "keeps machines",
        ),
    ] {
        let done = rebound(folder.path(), &[&args[..6], &wrong].concat());
        assert!(done.code == Some(2) && done.stderr.contains(says), "{done:?}");
    }
}

#[test]
fn an_estimate_prices_each_step_and_lets_rivals_pay_for_their_own_parts() {
    let folder = tempfile::tempdir().expect("a folder");
    let words = "cost estimate --reps 1 --seeds 1 --region af-south-1 --step lean --beside keda:poll=5";
    let estimate = json(folder.path(), &Vec::from_iter(words.split(' ')));
    let each = |list: &str, field: &str| {
        let all = estimate[list].as_array().expect("a list").iter();
        Vec::from_iter(all.map(|row| row[field].clone()))
    };
    assert_eq!(
        each("steps", "name"),
        ["lean", "three-servers", "photo-backups", "safest"]
    );
    assert_eq!(each("steps", "chosen"), [true, false, false, false]);
    assert!(
        each("steps", "usd")
            .iter()
            .is_sorted_by(|a, b| a.as_f64() < b.as_f64())
    );
    assert!(!each("items", "name").contains(&"load balancer".into()));
    assert_eq!(estimate["variables"]["domain"]["load_balancer"], false);
    assert_eq!(estimate["variables"]["settings"]["backups"]["uploads"], false);

    let parts = Vec::from_iter(each("choices", "parts").iter().map(Value::to_string));
    let [.., new, existing, _, lambda] = &parts[..] else {
        panic!("{estimate}");
    };
    assert!(new.contains("EKS") && !existing.contains("EKS") && existing.contains("database"));
    assert!(lambda.contains("gateway") && !parts.concat().contains("servers"));
}

#[test]
fn an_estimate_counts_the_weekends_of_a_recording() {
    let folder = tempfile::tempdir().expect("a folder");
    let month = |days: &[u32]| {
        let rows = days.iter().map(|day| format!("2026-03-{day:02} 09:00,70\n"));
        std::fs::write(
            folder.path().join("a.csv"),
            format!("time,photos\n{}", String::from_iter(rows)),
        )
        .expect("a file");
        let words = "cost estimate --arrivals a.csv --seeds 1 --region af-south-1";
        json(folder.path(), &Vec::from_iter(words.split(' ')))["photos_a_month"].clone()
    };
    assert_eq!(month(&[2]), 22 * 70);
    assert_eq!(month(&[2, 3, 4, 5, 6, 9, 10, 11, 12, 13]), 1_521);
}

#[test]
fn a_setting_that_a_scenario_cannot_play_is_refused_with_its_line() {
    let folder = tempfile::tempdir().expect("a folder");
    for (more, says) in [
        ("photos_each = 2", "morning.toml:9"),
        ("region = \"eu-west-1\"", "the market has no pool in eu-west-1"),
        ("gpus = 1", "no type of the market has that much"),
        (
            "[[outage]]\npools = [\"c5.*@*\"]\nafter = \"1m\"\nlasts = \"1m\"",
            "no pool that fits c5.*@*",
        ),
        (
            "[[work]]\nphoto_seconds = 500\ndeadline = \"5m\"",
            "no photo takes less than 300 s",
        ),
    ] {
        let path = scenario(folder.path(), &format!("{SCENARIO}{more}\n"));
        let done = rebound(folder.path(), &["sim", "run", &path]);
        assert!(
            done.code == Some(2) && done.stderr.contains(says),
            "{more}: {done:?}"
        );
    }
}

#[test]
fn stragglers_that_were_moved_do_not_make_the_next_wave_look_slow() {
    let scenarios = tree::root().join("scenarios");
    let compared = json(
        &scenarios,
        &["sim", "compare", "heavy-tail.toml", "--seeds", "1", "--no-bounds"],
    );
    let policy = &compared[0]["policies"][0];
    // A slot for each photo of a wave would take thousands.
    assert!(policy["vcpus_most"].as_u64().expect("a number") < 500, "{policy}");
}
