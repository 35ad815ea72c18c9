//! Tests against moto, which simulates AWS. Photos arrive in a bucket, and machines are bought for them and released
//! again. `rebound-pricer record` must reject moto's prices as implausible. docs/operate/EC2.md lists what only a real account
//! can show.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use rebound_tests::cluster::{Options, command};
use rebound_tests::moto::{Account, python};
use rebound_tests::{Cluster, Deadline, recogniser, run, wait_until};
use serde_json::{Value, json};

const VISITS: usize = 8;
const PHOTOS: usize = 10;
const POLICY: &str =
    "mode = \"act\"\nspot = false\nready = \"10s\"\nkeep_percent = 0\n[caps]\ninstances = 4\nvcpus = 16\n";

/// The sections of a server's configuration that describe the simulated AWS account and its market.
fn sections(has: &Value, dir: &std::path::Path) -> String {
    let list = dir.join("on-demand-2026-01.csv");
    std::fs::write(
        &list,
        "instance_type,region,usd_per_hour\nc5.large,eu-west-1,0.096\n",
    )
    .expect("written");
    let speeds = dir.join("speeds.csv");
    let speed = "instance_type,recogniser,photos_per_hour\nc5.large,reads,7200\n";
    std::fs::write(&speeds, speed).expect("written");
    let (address, region) = (&has["address"], &has["region"]);
    let table = |field: &str| {
        let pairs = region[field].as_object().expect("a table").iter();
        let pairs: Vec<String> = pairs.map(|(key, value)| format!("\"{key}\" = {value}")).collect();
        pairs.join(", ")
    };
    let mut toml = format!(
        "[cloud]\ndriver = \"ec2\"\naddress = {address}\nprices_every_ms = 3000\nidentity = {:?}\n[[cloud.region]]\nname = {}\ntemplate = {}\n\
         version = 1\nnotices = {}\nimages = {{ {} }}\nsubnets = {{ {} }}\n",
        dir.join("identity.pem"),
        region["name"],
        region["template"],
        has["notices"],
        table("images"),
        table("subnets")
    );
    let _ = write!(
        toml,
        "[market]\nfiles = [{list:?}]\nthroughput = {speeds:?}\npools = [\"c5.large@*\"]\nnat = \"none\"\n[[queue]]\nurl = {}\nregion = {}\n\
         recogniser = \"reads\"\nidle_s = 40\ndeadline_s = 60\naddress = {address}\nfolders = \"visits/{{visit}}\"\n\
         [reports]\ncopy_to = \"s3://results/\"\n",
        has["queue"], region["name"]
    );
    toml
}

#[test]
fn photos_in_a_bucket_buy_their_machines_and_leave_results_behind() {
    let Some(python) = python() else { return };
    let dir = tempfile::tempdir().expect("a folder");
    let mut account = Account::open(&python, dir.path());
    account.send(&json!({"spot": {"c5.large": "0.035"}}));
    let options = Options {
        server_toml: sections(&account.has, dir.path()),
        ..Options::default()
    };
    let cluster = Cluster::start_with(&options);
    let folder = dir.path().join("recognisers");
    recogniser::script(&folder, "reads", "printf '\"%s\"' \"$(cat \"$0\")\"", "", "");
    let folder = folder.display().to_string();
    let agent = command("rebound-agent", dir.path());
    account.send(&json!({"staff": [
        &agent.get_program().to_string_lossy(),
        "run",
        "--server",
        &cluster.addresses(),
        "--slots",
        "2",
        "--recognisers",
        &folder,
        "--allow-url",
        "s3://shelf/visits/",
        "--results",
        "s3://results/",
    ]}));

    let policy = dir.path().join("policy.toml");
    std::fs::write(&policy, POLICY).expect("written");
    cluster.json(0, &["policy", "apply", &policy.display().to_string()]);
    let checked = cluster.rebound(&["cloud", "check", &cluster.config(0).display().to_string()]);
    assert_eq!(checked.code, Some(0), "{checked:?}");
    // Import a catalogue, because the cluster makes no reports without one.
    let products = dir.path().join("products.csv");
    std::fs::write(&products, "sku,name\n4711,Oat biscuits 200 g\n").expect("written");
    cluster.json(0, &["catalogue", "import", &products.display().to_string()]);
    account.send(&json!({"photos": [PHOTOS, VISITS]}));
    let machines = || cluster.json(0, &["scale", "status"])["machines"].clone();
    let works = |machines: Value| {
        machines
            .as_array()
            .is_some_and(|all| all.iter().any(|one| one["state"] == "serving"))
    };
    cluster.wait_until(|| works(machines()), "a machine to work");
    let taken = account.request(dir.path(), &json!({"take_back": true}))["machine"].clone();
    let noticed = |one: &Value| one["what"] == "notice" && one["machine"] == taken;
    let events = || cluster.json(0, &["scale", "events"]);
    let is_known = || events().as_array().is_some_and(|all| all.iter().any(noticed));
    cluster.wait_until(is_known, "EC2's notice to be heard");

    let jobs = || cluster.json(0, &["job", "list", "--limit", "1000"]);
    let done = |job: &&Value| job["succeeded"] == PHOTOS;
    let all = |jobs: Value| {
        jobs.as_array()
            .is_some_and(|all| all.iter().filter(done).count() == VISITS)
    };
    cluster.wait_until(|| all(jobs()), "all visits");
    let visits = || cluster.json(0, &["visit", "list"]);
    let is_reported = |visit: &Value| visit["report"].as_u64() > Some(0);
    let all_reported = |visits: Value| {
        visits
            .as_array()
            .is_some_and(|all| all.iter().filter(|visit| is_reported(visit)).count() == VISITS)
    };
    cluster.wait_until(|| all_reported(visits()), "the reports of all visits");
    let unsent = || cluster.json(0, &["webhook", "show"])["deliveries"].clone();
    cluster.wait_until(|| unsent() == json!([]), "the copies of all reports");
    // EC2 bills at least one minute for each start, and a machine stays for that minute even if it is idle.
    let none = || machines().as_array().is_some_and(Vec::is_empty);
    wait_until(none, Deadline::seconds(240), "the machines to go");
    let had = account.close(dir.path());

    let in_bucket = had["results"].as_object().expect("a table").iter();
    let (reports, results): (Vec<_>, Vec<_>) =
        in_bucket.partition(|(key, _)| key.contains("/reports/default/"));
    let reported: BTreeSet<String> = reports
        .iter()
        .map(|(key, report)| {
            let report: Value =
                serde_json::from_str(report.as_str().expect("text")).expect("a report is JSON");
            let visit = report["visit"].as_str().expect("a name");
            let end = format!("/{visit}/{}.json", report["revision"]);
            assert!(key.ends_with(&end), "{key} contains {report}");
            visit.to_owned()
        })
        .collect();
    assert_eq!(reported.len(), VISITS, "{reported:?}");
    let mut read: Vec<&str> = results.iter().filter_map(|(_, result)| result.as_str()).collect();
    read.sort_unstable();
    let mut expected: Vec<String> = (0..VISITS)
        .flat_map(|visit| (0..PHOTOS).map(move |photo| format!("\"{visit}.{photo}\"")))
        .collect();
    expected.sort_unstable();
    assert_eq!(read, expected);
    let machines = had["machines"].as_object().expect("a table");
    assert!(!machines.is_empty() && machines.len() <= 4, "{machines:?}");
    for (machine, is) in machines {
        assert_eq!(is["state"], "terminated", "{machine}: {is}");
        assert!(is["tags"]["rebound-launch"].is_string(), "{machine}: {is}");
    }
    cluster.close();
}

#[test]
fn prices_that_nobody_would_believe_are_not_recorded() {
    let Some(python) = python() else { return };
    let dir = tempfile::tempdir().expect("a folder");
    let account = Account::open(&python, dir.path());
    let mut record = command("rebound-pricer", dir.path());
    record.args(["record", "--region", "eu-west-1", "--dir", "prices", "--address"]);
    record.arg(account.has["address"].as_str().expect("an address"));
    let said = run(&mut record, Deadline::seconds(100));
    assert_eq!(said.code, Some(1), "{said:?}");
    assert!(said.stderr.contains("prices are implausible"), "{said:?}");
    account.close(dir.path());
}
