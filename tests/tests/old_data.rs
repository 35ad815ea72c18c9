//! Today's programs open what earlier builds stored, and answer as those builds did. The data is in `tests/old-data`.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use rebound_core::version::Versions;
use rebound_needs::Need;
use rebound_tests::cluster::TIMEOUT_S;
use rebound_tests::old_data::{OldCluster, folders};
use rebound_tests::{Deadline, wait_until};
use serde_json::{Value, json};

/// Fields that may differ, because they hold no stored data: a setting's description and its bounds.
const NOT_STORED: [&str; 4] = ["what", "meaning", "min", "max"];

/// `monday` has answers that no revision stores yet, so its report is computed anew. Its unread price now lowers the score.
const CORRECTED: [&str; 2] = [
    "`report monday --in-environment north`.figures.perfect_store_at_least: was 0.6667, is 0.3334",
    "`visit list --same-photos --in-environment north`[2].findings.score_at_least: was 0.6667, is 0.3334",
];

/// The content of a folder's `answers.json`.
fn kept(folder: &Path) -> Value {
    let text = fs::read_to_string(folder.join("answers.json")).expect("it can be read");
    serde_json::from_str(&text).expect("it is JSON")
}

/// Where `new` lacks or contradicts `old`. New fields are allowed, and so is a value in place of null.
fn differences(old: &Value, new: &Value, path: &str) -> Vec<String> {
    match (old, new) {
        (Value::Object(fields), Value::Object(_)) => {
            let is_setting = fields.contains_key("meaning");
            let stored = fields
                .iter()
                .filter(|(name, _)| !(is_setting && NOT_STORED.contains(&name.as_str())));
            stored
                .flat_map(|(name, old)| differences(old, &new[name], &format!("{path}.{name}")))
                .collect()
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => (0..old.len())
            .flat_map(|at| differences(&old[at], &new[at], &format!("{path}[{at}]")))
            .collect(),
        // A view lists the names of its figures, and new ones come last.
        (Value::Array(old), Value::Array(new)) if path.ends_with(".figures") && new.starts_with(old) => {
            Vec::new()
        }
        _ if old == new || old.is_null() => Vec::new(),
        // Tokens expire by the wall clock.
        _ if old == "valid" && new == "expired" => Vec::new(),
        _ => vec![format!("{path}: was {old}, is {new}")],
    }
}

/// Like [`differences`], but a list may have more rows, and another order: the audit log grows, for example.
fn answer_differences(old: &Value, new: &Value, path: &str) -> Vec<String> {
    let (Value::Array(old), Value::Array(new)) = (old, new) else {
        return differences(old, new, path);
    };
    let nearest = |(at, row)| {
        let path = format!("{path}[{at}]");
        let each = new.iter().map(|other| differences(row, other, &path));
        each.min_by_key(Vec::len)
            .unwrap_or_else(|| vec![format!("{path}: is gone")])
    };
    old.iter().enumerate().flat_map(nearest).collect()
}

#[track_caller]
fn assert_answers_as_before(cluster: &OldCluster, folder: &Path) {
    let kept = kept(folder);
    let answers = kept["answers"].as_object().expect("answers by command");
    let found: Vec<String> = answers
        .iter()
        .flat_map(|(line, old)| answer_differences(old, &cluster.json(line), &format!("`{line}`")))
        .filter(|difference| !CORRECTED.contains(&difference.as_str()))
        .collect();
    assert!(found.is_empty(), "{}:\n{}", folder.display(), found.join("\n"));
    cluster.json("audit verify");
}

#[test]
fn a_data_directory_answers_as_before_and_after_its_upgrade() {
    for folder in folders() {
        let mut cluster = OldCluster::unpack(&folder);
        cluster.start();
        assert_answers_as_before(&cluster, &folder);

        let finalized = cluster.rebound("operator upgrade finalize");
        let newest = format!("runs at version {}", Versions::OURS.newest);
        assert!(finalized.stdout.contains(&newest), "{finalized:?}");
        assert_answers_as_before(&cluster, &folder);
        cluster.start();
        assert_answers_as_before(&cluster, &folder);
    }
}

#[test]
fn a_backup_is_restored_and_answers_as_before() {
    for folder in folders() {
        let mut cluster = OldCluster::unpack(&folder);
        let (data, lost) = (cluster.dir().join("data"), cluster.dir().join("lost"));
        fs::rename(&data, &lost).expect("a folder can be moved");
        cluster.json("operator snapshot restore backup --config server.toml");
        // Backups hold no pictures.
        fs::rename(lost.join("files"), data.join("files")).expect("a folder can be moved");
        cluster.start();
        assert_answers_as_before(&cluster, &folder);
    }
}

#[test]
fn a_login_still_works() {
    let library = format!(
        "/usr/lib/{}-linux-gnu/faketime/libfaketime.so.1",
        std::env::consts::ARCH
    );
    if !Need::FAKETIME.met(Path::new(&library).exists()) {
        return;
    }
    for folder in folders() {
        let kept = kept(&folder);
        let mut cluster = OldCluster::unpack(&folder);
        // Certificates expire by the wall clock, so the programs go back to the time of writing.
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .expect("it is after 1970");
        let age = now.as_secs() - kept["written_at"].as_u64().expect("seconds since 1970");
        cluster.set_variable("LD_PRELOAD", &library);
        cluster.set_variable("FAKETIME", &format!("-{age}"));
        cluster.set_variable("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        cluster.set_variable("XDG_CONFIG_HOME", &cluster.dir().join("config").to_string_lossy());
        let config = cluster.dir().join("server.toml");
        let text = fs::read_to_string(&config).expect("it was written");
        fs::write(config, text + "[tls]\nmode = \"required\"\n").expect("it can be written");
        cluster.start();

        // Only the login says that the environment is `north`.
        let old = &kept["answers"]["job list --in-environment north"];
        assert!(old[0].is_object(), "{old}");
        assert_eq!(differences(old, &cluster.json("job list"), "jobs"), [""; 0]);
    }
}

/// The server's metric `rebound_clock_offset_seconds`, once it has one.
fn clock_offset_s(cluster: &OldCluster) -> Option<f64> {
    let config = fs::read_to_string(cluster.dir().join("server.toml")).expect("it was written");
    let address = config.lines().find_map(|line| line.strip_prefix("http = "));
    let mut stream =
        TcpStream::connect(address.expect("it has the port").trim_matches('"')).expect("it listens");
    stream
        .write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .expect("it reads");
    let mut metrics = String::new();
    stream.read_to_string(&mut metrics).expect("it answers");
    metrics
        .lines()
        .find_map(|line| line.strip_prefix("rebound_clock_offset_seconds ")?.parse().ok())
}

#[test]
fn a_metric_shows_how_far_the_clock_lags_until_it_is_accepted() {
    let mut cluster = OldCluster::unpack(&folders()[0]);
    cluster.start();
    let shows = |seconds: std::ops::Range<f64>| {
        let fits = || clock_offset_s(&cluster).is_some_and(|offset| seconds.contains(&offset));
        wait_until(
            fits,
            Deadline::seconds(TIMEOUT_S),
            &format!("an offset in {seconds:?}"),
        );
    };
    // The data was written with a clock 400 days behind.
    shows(399.0 * 86_400.0..100.0 * 365.0 * 86_400.0);
    assert_eq!(cluster.rebound("operator upgrade finalize").code, Some(0));
    cluster.json("operator accept-clock");
    shows(-5.0..5.0);
}

#[test]
fn the_audit_log_says_from_where_a_document_was_written() {
    let mut cluster = OldCluster::unpack(&folders()[0]);
    cluster.start();
    fs::write(cluster.dir().join("products.csv"), "sku,name\n1,Oat milk\n").expect("it can be written");
    cluster.json("catalogue import products.csv");
    // The old documents belong to `north`.
    let audit = cluster.json("audit list --environment default --limit 1000");
    let records = audit.as_array().expect("a list").iter();
    let written = records.filter(|one| one["action"] == "document.write");
    let addresses: Vec<&Value> = written.map(|one| &one["from"]).collect();
    assert_eq!(addresses, ["127.0.0.1"], "{audit}");
}

#[test]
fn lost_and_changed_values_are_noticed() {
    let old = json!([{"job": 1, "ended": null, "photos": ["a", "b"], "what": "x"}]);
    let count = |new: Value| answer_differences(&old, &new, "").len();
    let row = json!({"job": 1, "ended": 5, "photos": ["a", "b"], "what": "x", "new": true});
    assert_eq!(count(json!([{"job": 2}, row])), 0);
    assert_eq!(count(json!([])), 1);
    assert_eq!(count(json!([{"job": 1, "photos": ["a"], "what": "y"}])), 2);
    assert_eq!(count(json!([{"photos": ["b", "a"], "what": "x"}])), 3);
}
