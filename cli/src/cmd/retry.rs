//! `rebound job retry`: runs the failed photos of jobs again, each in a new job with the same specification.
//!
//! The label `retry-of` links the new job to the old one. The idempotency key follows from the old job's id. So while
//! the cluster remembers the key (24 hours by default), another `retry` of the same job returns the same new job.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use clap::Args;
use rebound_api::jobs::{cause, is_ended, retry_key, retry_label, retry_spec};
use rebound_client::{Client, Submission, random_trace_id, submit};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{counted, parse_duration};
use rebound_proto::v1::{Cause, Job, Outcome};

use super::select::Selection;
use super::submit::print_submitted;

/// `rebound job show` names at most this many retries of a job.
const SHOWN_MAX: usize = 16;

/// The arguments of `rebound job retry`.
#[derive(Debug, Args)]
pub struct RetryArgs {
    /// The job's id
    #[arg(required_unless_present_any = ["since", "causes", "selection"], conflicts_with_all = ["since", "selection"])]
    pub job: Option<u64>,
    /// Only jobs that have ended within this time, such as 2h
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    since: Option<Duration>,
    /// Only photos that have failed for this cause, as `job results` names it. May be repeated: for any of them
    #[arg(long = "cause", value_name = "CAUSE", value_parser = parse_cause)]
    causes: Vec<Cause>,
    #[command(flatten)]
    which: Selection,
    /// Run the failed photos only (the default)
    #[arg(long, hide = true)]
    failed: bool,
}

fn parse_cause(text: &str) -> Result<Cause, String> {
    let all = || (1..).map_while(|number| Cause::try_from(number).ok());
    let names = || Vec::from_iter(all().filter_map(cause)).join(", ");
    all()
        .find(|known| cause(*known) == Some(text))
        .ok_or_else(|| format!("no such cause; there are {}", names()))
}

/// Runs `rebound job retry`.
pub async fn run(ctx: &mut Context, args: &RetryArgs) -> Result<Exit, Failure> {
    let client = ctx.client();
    let jobs = match args.job {
        Some(job) => vec![named(&client, job).await?],
        None => chosen(&client, args).await?,
    };
    let (mut orders, mut submitted) = (Vec::new(), Vec::new());
    for old in &jobs {
        let Some(order) = order_for(&client, old, &args.causes).await? else {
            continue;
        };
        let new = submit(&client, &order).await?;
        let photos = counted(new.photos, "failed photo");
        ctx.out.note(&format!(
            "Job {} runs the {photos} of job {} again.",
            new.job, old.id
        ));
        orders.push(order);
        submitted.push(new);
    }
    if orders.is_empty() {
        ctx.out
            .note("No failed photo matches that has not been retried yet.");
    }
    print_submitted(ctx, &orders, &submitted).await
}

async fn named(client: &Client, job: u64) -> Result<Job, Failure> {
    let old = client.get(job).await?;
    if !is_ended(old.state()) {
        let why = format!("job {job} has not ended; retry it when `rebound job wait {job}` has returned");
        return Err(Failure::failed(why));
    }
    if old.failed == 0 {
        return Err(Failure::failed(format!(
            "job {job} has no failed photos: there is nothing to run again"
        )));
    }
    Ok(old)
}

/// The matching jobs with failed photos, the oldest first. Leaves out those that have a retry.
async fn chosen(client: &Client, args: &RetryArgs) -> Result<Vec<Job>, Failure> {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let from_us = args
        .since
        .map_or(0, |since| now.saturating_sub(since).as_micros() as u64);
    let mut jobs = args.which.find(client, 0, usize::MAX).await?.jobs;
    let labels = jobs
        .iter()
        .flat_map(|job| &job.spec)
        .flat_map(|spec| &spec.labels);
    let link = retry_label(0).key;
    let retried: BTreeSet<u64> = labels
        .filter(|label| label.key == link)
        .filter_map(|label| label.value.parse().ok())
        .collect();
    jobs.retain(|job| {
        job.failed > 0 && is_ended(job.state()) && job.ended_us >= from_us && !retried.contains(&job.id)
    });
    jobs.reverse();
    Ok(jobs)
}

/// The job that runs the photos again which have failed for one of these causes, or for any. `None` if there are none.
async fn order_for(client: &Client, old: &Job, causes: &[Cause]) -> Result<Option<Submission>, Failure> {
    let (mut photos, mut pages) = (Vec::new(), client.all_results(old.id, 0));
    while let Some(page) = pages.next().await? {
        let failed = page.into_iter().filter(|result| {
            result.outcome() == Outcome::Failed
                && (causes.is_empty() || causes.contains(&result.cause()))
                && !result.uri.starts_with("sample:")
        });
        photos.extend(failed.map(|result| result.uri));
    }
    let mut key = retry_key(old.id);
    if (photos.len() as u64) < old.failed {
        causes
            .iter()
            .for_each(|cause| key += &format!(" {}", *cause as i32));
    }
    Ok((!photos.is_empty()).then(|| Submission {
        spec: retry_spec(old),
        photos,
        key: Bytes::from(key),
        trace_id: random_trace_id(),
    }))
}

/// The ids of the newest jobs that run this job's failed photos again, at most [`SHOWN_MAX`].
pub async fn retries(client: &Client, job: &Job) -> Result<Vec<u64>, Failure> {
    if job.failed == 0 || !is_ended(job.state()) {
        return Ok(Vec::new());
    }
    let linked = Selection::of_label(retry_label(job.id));
    let found = linked.find(client, job.id, SHOWN_MAX).await?;
    Ok(found.jobs.iter().map(|job| job.id).collect())
}
