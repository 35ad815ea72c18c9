//! `rebound job results`, and a short summary of a result.

use clap::Args;
use rebound_api::jobs::ResultView;
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Format, Table, counted};
use rebound_console::shown::{photo_name, top_label, words};
use serde_json::Value;

use crate::limits::SUMMARY_CHARS_MAX;

/// Options of `rebound job results`.
#[derive(Debug, Args)]
pub struct ResultsArgs {
    /// The job's id
    pub job: u64,
    /// Show only photos that failed
    #[arg(long)]
    failed: bool,
    /// Start with the photo of this index
    #[arg(long, value_name = "TASK", default_value_t = 0)]
    first: u64,
    #[command(flatten)]
    stale: Stale,
}

/// Prints the results of a job. `jsonl` and `table` print each page as it arrives; `json` is one array and needs all
/// pages first.
pub async fn run(ctx: &mut Context, args: &ResultsArgs) -> Result<Exit, Failure> {
    let client = ctx.reader(args.stale);
    // Fail at once if the job does not exist.
    client.get(args.job).await?;
    let mut pages = client.all_results(args.job, args.first);
    let mut all = Vec::new();
    let mut table = new_table();
    while let Some(page) = pages.next().await? {
        let mut page = ResultView::all(args.job, page);
        page.retain(|result| !args.failed || result.outcome == "failed");
        match ctx.out.format {
            Format::Json => all.append(&mut page),
            Format::Jsonl => page.iter().try_for_each(|result| ctx.out.json(result))?,
            Format::Table | Format::Html => {
                page.iter().for_each(|result| add_row(&mut table, result));
                ctx.out.table(&mut table)?;
            }
        }
    }
    if ctx.out.format == Format::Json {
        ctx.out.json(&all)?;
    }
    ctx.print_staleness(&client);
    Ok(Exit::Ok)
}

fn new_table() -> Table {
    Table::new(&[
        ("TASK", Align::Right),
        ("PHOTO", Align::Left),
        ("OUTCOME", Align::Left),
        ("MS", Align::Right),
        ("RESULT", Align::Left),
    ])
}

fn add_row(table: &mut Table, result: &ResultView) {
    table.row([
        &result.task.to_string(),
        &input_name(&result.uri, result.row.as_ref()),
        result.outcome,
        &result.ms.map_or("-".into(), |ms| ms.to_string()),
        &summary(result),
    ]);
}

/// What a photo's result says, in at most [`SUMMARY_CHARS_MAX`] characters.
pub fn summary(result: &ResultView) -> String {
    let text = match (&result.output, &result.message) {
        (Some(output), _) => told(output),
        (None, message) => {
            format!(
                "{}: {}",
                result.cause.unwrap_or("failed"),
                message.as_deref().unwrap_or_default()
            )
        }
    };
    shortened(text)
}

/// The name of a task's file, or else the beginning of its row.
pub fn input_name(uri: &str, row: Option<&Value>) -> String {
    match row {
        Some(row) if uri.is_empty() => shortened(
            row.get("id")
                .map_or_else(|| row.to_string(), |id| format!("id {id}")),
        ),
        _ => photo_name(uri),
    }
}

fn shortened(text: String) -> String {
    if text.chars().count() <= SUMMARY_CHARS_MAX {
        return text;
    }
    let mut short: String = text.chars().take(SUMMARY_CHARS_MAX - 1).collect();
    short.push('…');
    short
}

fn told(output: &Value) -> String {
    if let Some((label, p)) = top_label(output) {
        return format!("{label} {p:.2}");
    }
    if let Some(words) = words(output) {
        let words: Vec<&str> = words.map(|(text, _)| text).collect();
        return format!("{}: {}", counted(words.len() as u64, "word"), words.join(" "));
    }
    if let (Some(_), Some(kind)) = (output.get("answer_file"), output["content_type"].as_str()) {
        return format!("a file of {} bytes, {kind}", output["bytes"]);
    }
    match output {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1::{Cause, Outcome, TaskResult};

    use super::*;

    fn told_of(outcome: Outcome, cause: Cause, output: &str) -> String {
        let output = output.to_string().into();
        let result = TaskResult {
            outcome: outcome as i32,
            cause: cause as i32,
            output,
            ..Default::default()
        };
        summary(&ResultView::new(1, result))
    }

    #[test]
    fn results_in_a_few_words() {
        let ok = |output: &str| told_of(Outcome::Succeeded, Cause::Unspecified, output);
        assert_eq!(
            ok(r#"{"kind":"labels","top":[{"label":"Oat-Milk","p":0.9341},{"label":"x","p":0.01}]}"#),
            "Oat-Milk 0.93"
        );
        let words = r#"{"kind":"words","words":[{"text":"NORDA","confidence":0.99,"box":[[0,0],[1,0],[1,1],[0,1]]},{"text":"2.49"}]}"#;
        assert_eq!(ok(words), "2 words: NORDA 2.49");
        assert_eq!(
            ok(r#"{"kind":"labels","top":[]}"#),
            r#"{"kind":"labels","top":[]}"#
        );
        assert_eq!(ok(r#"{"any":"thing"}"#), r#"{"any":"thing"}"#);
        assert_eq!(ok(&"ab".repeat(32)), format!("{}…", "ab".repeat(29) + "a"));
        assert_eq!(
            told_of(Outcome::Failed, Cause::Input, "not an image"),
            "input: not an image"
        );
    }
}
