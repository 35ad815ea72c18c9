//! `rebound report`, `visit` and `webhook`: what is on the shelves of a visit, what the rep answered, and where reports
//! are sent.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Format, Table, clean, time};
use rebound_proto::v1;
use rebound_shelf::page;
use rebound_shelf::report::Report;
use serde::Serialize;
use serde_json::Value;

mod answer;
mod correct;
mod images;
mod print;
mod visits;

pub use visits::{VisitCommand, visit};

/// Pause between two polls of a report that is being watched.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Options of `rebound report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// The visit's name or id
    #[arg(value_name = "VISIT")]
    visit: String,
    /// Show this revision instead of the newest one
    #[arg(long, value_name = "N")]
    revision: Option<u64>,
    /// Show the report after each change until the visit is closed and all its photos are read; waits for a visit that
    /// does not exist yet
    #[arg(long, conflicts_with = "revision")]
    watch: bool,
    /// Make the next revision now, with the newest catalogue and answers. The visit's results must still exist
    #[arg(long, conflicts_with = "revision")]
    refresh: bool,
    /// Write the report as a page for browsers and phones into this file; the same as `-o html >FILE`
    #[arg(long, value_name = "FILE")]
    page: Option<PathBuf>,
}

/// The subcommands of `rebound webhook`.
#[derive(Debug, Subcommand)]
pub enum WebhookCommand {
    /// Show where reports are sent, the last errors, and the reports that a receiver has not accepted
    Show,
    /// Send each new revision of the environment's reports to this address, and print the key with which calls are
    /// signed
    Set {
        /// An address that the servers' configuration allows
        url: String,
        /// A key of your own; otherwise the present one stays, or a new one is made
        #[arg(long, default_value = "", hide_default_value = true)]
        key: String,
    },
    /// Stop sending reports
    Remove,
    /// Send a test call, and show what the receiver answers
    Test,
}

/// Runs `rebound report`.
pub async fn report(ctx: &mut Context, args: ReportArgs) -> Result<Exit, Failure> {
    let client = ctx.client();
    let mut shown = None;
    let mut is_waiting = false;
    let request = v1::ReportRequest {
        visit: args.visit.clone(),
        revision: args.revision.unwrap_or(0),
        refresh: args.refresh,
        ..Default::default()
    };
    loop {
        let reply = match client.report_with(request.clone()).await.map_err(Failure::from) {
            Err(failure)
                if failure.exit == Exit::NotFound && args.watch && !args.refresh && shown.is_none() =>
            {
                if !is_waiting {
                    let note = format!(
                        "There is no visit {} yet. Waiting for it; Ctrl-C stops.",
                        args.visit
                    );
                    ctx.out.note(&clean(&note));
                    is_waiting = true;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            reply => reply?,
        };
        if shown.as_ref() != Some(&reply.report) {
            show(ctx, &args, &reply).await?;
            if reply.revision == 0 {
                note_sleep(ctx, &args.visit).await;
            }
            // Whoever watches must see it now.
            ctx.out.flush()?;
            shown = Some(reply.report);
        }
        if !args.watch || reply.revision > 0 {
            return Ok(Exit::Ok);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Says until when the visit's photos wait for their environment. The report is shown already, so errors are ignored.
async fn note_sleep(ctx: &mut Context, visit: &str) {
    let request = v1::GetVisitRequest {
        visit: visit.to_owned(),
        ..Default::default()
    };
    let visit = ctx
        .client()
        .visit(request)
        .await
        .ok()
        .and_then(|reply| reply.visit);
    if let Some(until) = visit.and_then(|visit| rebound_api::text::time_opt(visit.held_until_us)) {
        ctx.out.note(&format!(
            "The environment sleeps until {until}. The photos wait until then."
        ));
    }
}

fn unreadable(error: serde_json::Error) -> Failure {
    Failure::failed(format!("the report cannot be read: {error}"))
}

/// The report's page, with all photos and pictures that can be read. Notes name the others.
async fn page(ctx: &mut Context, mut report: Report) -> String {
    let (images, problems) = images::load(&ctx.client(), &mut report).await;
    for problem in problems {
        ctx.out.note(&clean(&problem));
    }
    page::render_with(&report, &images)
}

async fn show(ctx: &mut Context, args: &ReportArgs, reply: &v1::ReportReply) -> Result<(), Failure> {
    let report = || serde_json::from_slice::<Report>(&reply.report).map_err(unreadable);
    if let Some(file) = &args.page {
        let page = page(ctx, report()?).await;
        std::fs::write(file, page).map_err(|error| {
            Failure::failed(format!("{} cannot be written: {error}", file.display())).at("--page")
        })?;
        ctx.out.note(&format!("The page is in {}", file.display()));
        return Ok(());
    }
    match ctx.out.format {
        // Print the server's whole report, including fields that this program may not know.
        Format::Json | Format::Jsonl => {
            let all: Value = serde_json::from_slice(&reply.report).map_err(unreadable)?;
            ctx.out.json(&all)?;
        }
        Format::Html => {
            let page = page(ctx, report()?).await;
            std::io::stdout().lock().write_all(page.as_bytes())?;
        }
        Format::Table => {
            let report = report()?;
            print::report(&mut ctx.out, &report)?;
            if reply.revision > 0 && args.revision.is_none() {
                note_newer_catalogue(ctx, &args.visit, report.catalogue).await;
            }
        }
    }
    Ok(())
}

/// Tells whoever has just imported a catalogue why the report is the same. The report is shown already, so errors are
/// ignored.
async fn note_newer_catalogue(ctx: &mut Context, visit: &str, used: u64) {
    let all = ctx.client().catalogues().await.unwrap_or_default();
    if let Some(newest) = all.last().filter(|newest| newest.revision > used) {
        ctx.out.note(&clean(&format!(
            "This report uses catalogue {used}. While the visit's results are kept, `rebound report {visit} --refresh` uses catalogue {}.",
            newest.revision
        )));
    }
}

#[derive(Serialize)]
struct WebhookView {
    /// `None`: reports are not sent.
    url: Option<String>,
    deliveries: Vec<DeliveryView>,
    disabled: bool,
    webhook_error: Option<DeliveryErrorView>,
    copy_error: Option<DeliveryErrorView>,
}

#[derive(Serialize)]
struct DeliveryErrorView {
    message: String,
    at_us: u64,
    recovered: bool,
}

#[derive(Serialize)]
struct DeliveryView {
    visit: String,
    revision: u64,
    at_us: u64,
    state: String,
}

#[derive(Serialize)]
struct KeyView {
    url: String,
    key: String,
}

#[derive(Serialize)]
struct TestView {
    ok: bool,
    answer: String,
}

/// Runs a `rebound webhook` command.
pub async fn webhook(ctx: &mut Context, command: WebhookCommand) -> Result<Exit, Failure> {
    match command {
        WebhookCommand::Show => {
            let reply = ctx.client().webhook().await?;
            let error = |last: v1::DeliveryError| DeliveryErrorView {
                message: last.message,
                at_us: last.at_us,
                recovered: last.recovered,
            };
            let view = WebhookView {
                url: Some(reply.url).filter(|url| !url.is_empty()),
                disabled: reply.disabled,
                webhook_error: reply.webhook_error.map(error),
                copy_error: reply.copy_error.map(error),
                deliveries: reply
                    .deliveries
                    .into_iter()
                    .map(|one| DeliveryView {
                        visit: one.visit,
                        revision: one.revision,
                        at_us: one.at_us,
                        state: one.state,
                    })
                    .collect(),
            };
            ctx.out.one(&view, |out, view| {
                match &view.url {
                    Some(url) if view.disabled => out.line(&format!(
                        "{url} has answered 410 Gone, and gets no reports. `rebound webhook set` enables it again."
                    ))?,
                    Some(url) => out.line(&format!("Reports are sent to {url}"))?,
                    None => out.line("Reports are not sent.")?,
                }
                for (of, last) in [("the webhook", &view.webhook_error), ("the copy to S3", &view.copy_error)] {
                    let Some(last) = last else { continue };
                    let (at, message) = (time(last.at_us), clean(&last.message));
                    let since = if last.recovered { " (it has worked since)" } else { "" };
                    out.line(&format!("Last error of {of}, {at}{since}: {message}"))?;
                }
                if view.deliveries.is_empty() {
                    return Ok(());
                }
                let mut table = Table::new(&[
                    ("VISIT", Align::Left),
                    ("REVISION", Align::Right),
                    ("WRITTEN", Align::Left),
                    ("STATE", Align::Left),
                ]);
                for one in &view.deliveries {
                    table.row(&[
                        one.visit.clone(),
                        one.revision.to_string(),
                        time(one.at_us),
                        one.state.clone(),
                    ]);
                }
                out.line("")?;
                out.table(&mut table)
            })?;
        }
        WebhookCommand::Set { url, key } => {
            let key = ctx.client().set_webhook(&url, &key).await?;
            let view = KeyView { url, key };
            ctx.out.one(&view, |out, view| out.line(&view.key))?;
            ctx.out
                .note("Calls are signed with this key. `rebound webhook test` sends one.");
        }
        WebhookCommand::Remove => {
            ctx.client().set_webhook("", "").await?;
            ctx.out.note("Reports are not sent any more.");
        }
        WebhookCommand::Test => {
            let v1::TestWebhookReply { ok, answer } = ctx.client().test_webhook().await?;
            let view = TestView { ok, answer };
            ctx.out.one(&view, |out, view| out.line(&view.answer))?;
            return Ok(if view.ok { Exit::Ok } else { Exit::Failed });
        }
    }
    Ok(Exit::Ok)
}
