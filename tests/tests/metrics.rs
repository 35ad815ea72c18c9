//! Keeps the server's list of metrics true, and the files of `deploy/monitoring` with it.

use std::collections::BTreeSet;

use rebound_scheduler::telemetry::list::GROUPS;
use rebound_tests::tree::{self, Source};

const LIST: &str = "scheduler/src/telemetry/list.rs";
const MANUAL: &str = "docs/MONITORING.md";
const KINDS: [&str; 3] = ["Counter", "Gauge", "Histogram"];

/// The words at the start of `text` that can be a metric's name.
fn name_at(text: &str) -> &str {
    let is_part = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    text.split(|c| !is_part(c)).next().unwrap_or_default()
}

fn text_of<'a>(files: &'a [Source], path: &str) -> &'a str {
    let file = files.iter().find(|file| file.path == path);
    file.and_then(|file| file.text.as_deref()).expect(path)
}

/// The labels of a call such as `gauge!(…)`. `call` begins with its arguments, and `before` is the code above it.
fn labels<'a>(before: &'a str, call: &'a str) -> Vec<&'a str> {
    let mut depth = 1;
    let is_end = |c| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        depth == 0
    };
    let arguments = &call[..call.find(is_end).expect("the call ends")];
    if let Some((_, variable)) = arguments.split_once(", &") {
        let (_, pairs) = before
            .rsplit_once(&format!("let {variable} = ["))
            .expect("an array of labels");
        let (pairs, _) = pairs.split_once("];").expect("the array ends");
        return pairs.split("(\"").skip(1).map(name_at).collect();
    }
    let ends = arguments.match_indices("\" =>");
    ends.filter_map(|(at, _)| arguments[..at].rsplit('"').next())
        .collect()
}

/// The metrics that programs record: name, type and labels.
fn recorded(files: &[Source]) -> BTreeSet<(&str, String, Vec<&str>)> {
    let mut recorded = BTreeSet::new();
    let is_program = |file: &&Source| file.path.ends_with(".rs") && file.path.contains("/src/");
    for text in files
        .iter()
        .filter(is_program)
        .filter_map(|file| file.text.as_deref())
    {
        for kind in KINDS {
            for (at, start) in text.match_indices(&format!("{}!(", kind.to_lowercase())) {
                let call = text[at + start.len()..].trim_start();
                if call.starts_with("\"rebound_") {
                    recorded.insert((name_at(&call[1..]), kind.to_owned(), labels(&text[..at], call)));
                }
            }
        }
    }
    recorded
}

#[test]
fn each_metric_is_listed_with_its_type_and_labels() {
    let Some(files) = tree::files() else { return };
    let mut unlisted = recorded(&files);
    assert!(unlisted.len() > 60, "{unlisted:?}");
    let mut todo = Vec::new();
    for metric in GROUPS.iter().flat_map(|group| group.metrics) {
        let (name, kind) = (metric.name, format!("{:?}", metric.kind));
        if name.ends_with("_total") != (kind == "Counter") {
            todo.push(format!(
                "rename {name}: the names of counters, and no others, end in _total"
            ));
        }
        if !unlisted.remove(&(name, kind, metric.labels.to_vec())) {
            todo.push(format!(
                "{LIST} has {name} twice, or nothing records it with that type and those labels"
            ));
        }
    }
    for (name, kind, labels) in unlisted {
        todo.push(format!(
            "add the {kind} {name} with the labels {labels:?} to {LIST}, and run `make reference`"
        ));
    }
    assert!(todo.is_empty(), "{}", todo.join("\n"));
}

#[test]
fn alerts_and_the_dashboard_use_only_metrics_that_exist() {
    let Some(files) = tree::files() else { return };
    let recorded: BTreeSet<&str> = recorded(&files).into_iter().map(|(name, ..)| name).collect();
    for path in ["deploy/monitoring/alerts.yml", "deploy/monitoring/dashboard.json"] {
        let text = text_of(&files, path);
        for name in text.match_indices("rebound_").map(|(at, _)| name_at(&text[at..])) {
            assert!(
                recorded.contains(name.trim_end_matches("_bucket")),
                "{path}: {name}"
            );
        }
    }
}

#[test]
fn each_alert_has_a_section_in_the_manual_and_a_test() {
    let Some(files) = tree::files() else { return };
    let (manual, rules) = (
        text_of(&files, MANUAL),
        text_of(&files, "deploy/monitoring/alerts.yml"),
    );
    let tests = text_of(&files, "deploy/monitoring/alerts.test.yml");
    let alerts: Vec<&str> = rules.split("- alert: ").skip(1).collect();
    assert!(alerts.len() > 10);
    for alert in alerts {
        let name = alert.lines().next().unwrap_or_default();
        let link = format!("MONITORING.md#{}", name.to_lowercase());
        assert!(
            alert.contains(&link),
            "give {name} a runbook_url that ends in {link}"
        );
        assert!(
            manual.contains(&format!("### {name}\n")),
            "add the section {name} to {MANUAL}"
        );
        let cases = tests.matches(&format!("alertname: {name}\n")).count();
        assert!(cases >= 2, "test that {name} fires, and that it stays quiet");
    }
}
