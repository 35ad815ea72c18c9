//! Generates the manual's lists of commands, settings and metrics, and checks that the pages in git are up to date.

mod commands;
mod settings;

use std::fs;

use rebound_scheduler::telemetry::list::GROUPS;
use rebound_tests::tree;

/// The environment variable that makes the tests write the pages instead of comparing them.
const WRITE: &str = "WRITE_REFERENCE";

/// Compares or writes the page with this title. `source` tells its readers where the text comes from.
fn keep(title: &str, source: &str, body: &str) {
    let made =
        format!("# {title}\n\n`make reference` generates this page from {source}. Do not edit it.\n\n{body}");
    let page = format!("docs/reference/{}.md", title.to_uppercase());
    let path = tree::root().join(&page);
    if std::env::var_os(WRITE).is_some() {
        fs::write(&path, &made).expect("it can be written");
    }
    let kept = fs::read_to_string(path).unwrap_or_default();
    assert!(made == kept, "{page} is out of date: run `make reference`");
}

/// Escapes what Markdown would take for markup, outside of code spans.
fn escaped(text: &str) -> String {
    let mut parts: Vec<String> = text.split('`').map(str::to_owned).collect();
    for prose in parts.iter_mut().step_by(2) {
        *prose = prose.replace('*', "\\*").replace('<', "\\<").replace('$', "\\$");
        // Bold text in comments stays bold.
        *prose = prose.replace("\\*\\*", "**");
    }
    parts.join("`")
}

/// A Markdown table after an empty line; nothing if there are no rows.
fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let cell = |text: String| escaped(&text).replace('|', "\\|");
    let line = |row: [String; N]| format!("| {} |\n", row.map(cell).join(" | "));
    let rows: String = rows.into_iter().map(line).collect();
    if rows.is_empty() {
        return rows;
    }
    format!("\n| {} |\n{}|\n{rows}", head.join(" | "), "|---".repeat(N))
}

#[test]
fn the_page_of_commands_is_up_to_date() {
    keep("Commands", "the `--help` of each command", &commands::page());
}

#[test]
fn the_page_of_settings_is_up_to_date() {
    keep(
        "Settings",
        "the comments and defaults in the code",
        &settings::page(),
    );
}

#[test]
fn the_page_of_metrics_is_up_to_date() {
    let mut page = "Only servers have metrics; [Monitoring](../MONITORING.md) says how to scrape them. What agents \
        tell servers is in `rebound worker list`.\nA series of a counter may be missing until its first event. Ages \
        and latencies are by the cluster's clock.\n"
        .to_owned();
    for group in GROUPS {
        let rows = group.metrics.iter().map(|metric| {
            let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
            let kind = format!("{:?}", metric.kind).to_lowercase();
            [
                format!("`{}`", metric.name),
                kind,
                labels.join(", "),
                metric.help.to_owned(),
            ]
        });
        page += &format!("\n## {}\n\n{}\n", group.title, group.advice);
        page += &table(["metric", "type", "labels", "meaning"], rows);
    }
    keep(
        "Metrics",
        "[the server's list](../../scheduler/src/telemetry/list.rs)",
        &page,
    );
}
