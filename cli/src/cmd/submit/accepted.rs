//! What `rebound submit` says about the jobs that the cluster has accepted.

use std::time::Duration;

use rebound_api::jobs::{JobView, job_state};
use rebound_api::text::hex_opt;
use rebound_client::{Submission, Submitted};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{clean, counted, time_opt, to_the_second};
use rebound_console::shown::photo;
use rebound_console::wait;
use rebound_proto::v1::JobSpec;
use serde::Serialize;

use super::unplaceable;
use crate::cmd::job::jobs_table;

#[derive(Serialize)]
struct SubmittedView {
    job: u64,
    name: String,
    photos: u64,
    state: &'static str,
    placeable: bool,
    /// False if a submitted job cannot start now and no connected worker is known to have any version of its
    /// recogniser.
    recogniser_offered: bool,
    /// The recogniser that the user may have meant, if the one that the job asks for seems to be misspelt.
    nearest_recogniser: Option<String>,
    /// Number of photos of the job's environment that run before this job's photos.
    ahead: Option<u64>,
    /// When the job is expected to end, in RFC 3339.
    expected_done_at: Option<String>,
    /// Whether the job will miss its deadline if it ends at `expected_done_at`.
    too_late: bool,
    repeated: bool,
    idempotency_key: String,
    trace_id: Option<String>,
}

/// Prints the submitted jobs and when they are expected to end. If no worker can run them, also prints why. All
/// `orders` must name the same recogniser.
pub async fn print_submitted(
    ctx: &mut Context,
    orders: &[Submission],
    submitted: &[Submitted],
) -> Result<Exit, Failure> {
    let spec = orders.first().map(|order| order.spec.clone()).unwrap_or_default();
    let lack = unplaceable::diagnose(&ctx.client(), &spec.recogniser, submitted).await;
    let view = |(order, submitted): (&Submission, &Submitted)| SubmittedView {
        job: submitted.job,
        name: order.spec.name.clone(),
        photos: submitted.photos,
        state: job_state(submitted.state),
        placeable: submitted.placeable,
        recogniser_offered: lack.as_ref().is_none_or(|lack| lack.is_offered),
        nearest_recogniser: lack.as_ref().and_then(|lack| lack.nearest.clone()),
        ahead: submitted.outlook.map(|outlook| outlook.ahead),
        expected_done_at: submitted
            .outlook
            .and_then(|outlook| time_opt(outlook.expected_done_us)),
        too_late: submitted.outlook.is_some_and(|outlook| outlook.too_late),
        repeated: submitted.repeated,
        idempotency_key: String::from_utf8_lossy(&order.key).into_owned(),
        trace_id: hex_opt(&submitted.trace_id),
    };
    let views: Vec<SubmittedView> = orders.iter().zip(submitted).map(view).collect();
    let quiet = ctx.out.quiet;
    ctx.out.many(&views, |out, views| {
        views.iter().try_for_each(|view| {
            let verb = if view.repeated {
                "had been submitted before"
            } else {
                "submitted"
            };
            let name = clean(&view.name);
            if quiet {
                out.line(&view.job.to_string())
            } else {
                out.line(&format!(
                    "Job {} \"{name}\" {verb}: {}, {}.",
                    view.job,
                    counted(view.photos, noun(&spec)),
                    if view.state == "closed" {
                        "accepted"
                    } else {
                        view.state
                    }
                ))
            }
        })
    })?;
    // One command may submit thousands of jobs, but prints the expected end of only a few. Prefer jobs that will miss
    // their deadline.
    let mut told: Vec<&SubmittedView> = views.iter().collect();
    told.sort_by_key(|view| !view.too_late);
    for view in told.into_iter().take(OUTLOOKS_PRINTED) {
        print_outlook(ctx, view);
    }
    if let Some(job) = submitted.first().map(|submitted| submitted.job) {
        ctx.out
            .note(&next_steps(job, &spec, &format!("rebound job watch {job}   ")));
    }
    if let Some(lack) = lack {
        ctx.out.note(&lack.note);
        return Ok(Exit::NotPlaceable);
    }
    Ok(Exit::Ok)
}

/// Maximum number of jobs for which `rebound submit` prints the expected end. JSON output has it for all jobs.
const OUTLOOKS_PRINTED: usize = 5;

fn print_outlook(ctx: &mut Context, view: &SubmittedView) {
    let (Some(ahead), Some(at)) = (view.ahead, &view.expected_done_at) else {
        return;
    };
    let ahead = counted(ahead, "photo");
    ctx.out.note(&format!(
        "Job {}: {ahead} ahead of it, expected to be done at {}.",
        view.job,
        to_the_second(at)
    ));
    if view.too_late {
        ctx.out.note(&format!(
            "Job {} cannot make its deadline by this estimate. It is accepted all the same.",
            view.job
        ));
    }
}

/// Waits until the jobs have ended or `limit` has passed, and prints them.
pub async fn wait_for(
    ctx: &mut Context,
    limit: Option<Duration>,
    spec: &JobSpec,
    submitted: &[Submitted],
) -> Result<Exit, Failure> {
    let jobs: Vec<u64> = submitted.iter().map(|submitted| submitted.job).collect();
    let listed = jobs
        .iter()
        .take(5)
        .map(u64::to_string)
        .collect::<Vec<_>>()
        .join(" ");
    let more = if jobs.len() > 5 {
        format!(" and {} more", jobs.len() - 5)
    } else {
        String::new()
    };
    ctx.out.note(&format!(
        "Submitted job {listed}{more}; if this command is interrupted, run: rebound job wait {listed}"
    ));
    if let Some(lack) = unplaceable::diagnose(&ctx.client(), &spec.recogniser, submitted).await {
        ctx.out.note(&lack.note);
    }
    let ended = wait::until_ended(&ctx.client(), &jobs, limit, &ctx.out).await?;
    let exit = wait::exit_of(&ended);
    let views: Vec<JobView> = ended.into_iter().map(Into::into).collect();
    ctx.out
        .many(&views, |out, views| out.table(&mut jobs_table(views)))?;
    if let Some(view) = views.iter().find(|view| view.summary.failed > 0) {
        ctx.out.note(&format!(
            "To see why {}s have failed: rebound job results {} --failed",
            noun(spec),
            view.job
        ));
    }
    if let Some(job) = jobs.first() {
        ctx.out.note(&next_steps(*job, spec, ""));
    }
    Ok(exit)
}

/// What messages call a job's tasks.
pub fn noun(spec: &JobSpec) -> &'static str {
    let has_rows = spec.bulk.as_ref().is_some_and(|bulk| !bulk.columns.is_empty());
    if has_rows { "task" } else { "photo" }
}

/// What a user may want after a submission. `watch` is the command that follows the job, unless it has ended.
fn next_steps(job: u64, spec: &JobSpec, watch: &str) -> String {
    match super::bulk::destination_of(spec) {
        None => format!("Next: {watch}rebound job results {job}   rebound job report {job}"),
        Some(to) => {
            let to = photo(to);
            clean(&format!(
                "Next: {watch}duckdb -c \"from '{to}part-{job}-*.parquet'\""
            ))
        }
    }
}
