//! `rebound job retry`: runs the failed photos of jobs again, each in a new job with the same specification.
//!
//! The label `retry-of` links the new job to the old one. The idempotency key follows from the old job's id. So while
//! the cluster remembers the key (24 hours by default), another `retry` of the same job returns the same new job.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use clap::Args;
use rebound_api::jobs::{RETRY_CAUSES_LABEL, cause, is_ended, retry_key, retry_label, retry_spec};
use rebound_client::{Client, Submission, Submitted, random_trace_id, submit};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{clean, counted, parse_duration};
use rebound_core::state::recognisers::SAMPLE_URI;
use rebound_proto::input;
use rebound_proto::v1::{Cause, Job, JobSpec, Label, Outcome};

use super::select::Selection;
use super::submit::{noun, print_submitted};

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

fn all_causes() -> impl Iterator<Item = Cause> {
    (0..).map_while(|number| Cause::try_from(number).ok())
}

fn parse_cause(text: &str) -> Result<Cause, String> {
    let names = || Vec::from_iter(all_causes().filter_map(cause)).join(", ");
    all_causes()
        .find(|known| cause(*known) == Some(text))
        .ok_or_else(|| format!("no such cause; there are {}", names()))
}

/// Runs `rebound job retry`.
pub async fn run(ctx: &mut Context, args: &RetryArgs) -> Result<Exit, Failure> {
    let client = ctx.client();
    let is_wanted = |cause: &Cause| args.causes.is_empty() || args.causes.contains(cause);
    let wanted = BTreeSet::from_iter(all_causes().filter(is_wanted));
    let jobs = match args.job {
        Some(job) => vec![(named(&client, job).await?, wanted)],
        None => chosen(&client, args, &wanted).await?,
    };
    let (mut orders, mut submitted, mut refusal) = (Vec::new(), Vec::new(), None);
    for (old, causes) in &jobs {
        match retry(&client, old, causes).await {
            Ok(None) => {}
            Ok(Some((order, new))) => {
                ctx.out.note(&describe(old.id, &order.spec, &new));
                orders.push(order);
                submitted.push(new);
            }
            Err(failure)
                if args.job.is_some()
                    || matches!(failure.exit, Exit::NoLeader | Exit::Timeout | Exit::Overloaded) =>
            {
                return Err(failure);
            }
            // One job, whose visit or version may be gone, must not keep back all later ones.
            Err(failure) => {
                eprintln!("Job {} cannot be retried: {}", old.id, clean(&failure.text()));
                refusal = Some(failure.exit);
            }
        }
    }
    if orders.is_empty() && refusal.is_none() {
        ctx.out
            .note("No failed photo matches that has not been retried yet.");
    }
    let exit = print_submitted(ctx, &orders, &submitted).await?;
    Ok(refusal.unwrap_or(exit))
}

/// What a retry does. A job keeps its pushed version, which surprises whoever has just pushed a mended one.
fn describe(old: u64, spec: &JobSpec, new: &Submitted) -> String {
    let job = new.job;
    if new.repeated {
        return format!(
            "Job {old} has been retried already, as job {job}. If that has failures, retry it instead."
        );
    }
    let tasks = counted(new.photos, &format!("failed {}", noun(spec)));
    let mut note = format!("Job {job} runs the {tasks} of job {old} again.");
    if spec.recogniser.contains('@') {
        note += &format!(" It keeps the version {}.", clean(&spec.recogniser));
        if super::submit::bulk::destination_of(spec).is_some() {
            note += " For another version, submit the tasks again with --skip-done.";
        }
    }
    note
}

async fn named(client: &Client, job: u64) -> Result<Job, Failure> {
    let old = client.get(job).await?;
    if !is_ended(old.state()) {
        let why = format!("job {job} has not ended; retry it when `rebound job wait {job}` has returned");
        return Err(Failure::failed(why));
    }
    if old.failed == 0 {
        let advice = match old.cancelled {
            0 => "there is nothing to run again".to_owned(),
            _ => format!("`rebound job resume {job}` runs its cancelled ones"),
        };
        return Err(Failure::failed(format!(
            "job {job} has no failed photos: {advice}"
        )));
    }
    Ok(old)
}

/// The matching jobs with failed photos, the oldest first. Each comes with the wanted causes that have no retry yet.
async fn chosen(
    client: &Client,
    args: &RetryArgs,
    wanted: &BTreeSet<Cause>,
) -> Result<Vec<(Job, BTreeSet<Cause>)>, Failure> {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let from_us = args
        .since
        .map_or(0, |since| now.saturating_sub(since).as_micros() as u64);
    let jobs = args.which.find(client, 0, usize::MAX).await?.jobs;
    let mut retried: BTreeMap<u64, BTreeSet<Cause>> = BTreeMap::new();
    for (old, causes) in jobs.iter().filter_map(retried_by) {
        retried.entry(old).or_default().extend(causes);
    }
    let failed = jobs
        .into_iter()
        .rev()
        .filter(|job| job.failed > 0 && is_ended(job.state()) && job.ended_us >= from_us);
    let open = failed.filter_map(|job| {
        let causes = wanted - &retried.remove(&job.id).unwrap_or_default();
        (!causes.is_empty()).then_some((job, causes))
    });
    Ok(open.collect())
}

/// If this job is a retry: of which job, and for which causes.
fn retried_by(job: &Job) -> Option<(u64, Vec<Cause>)> {
    let labels = &job.spec.as_ref()?.labels;
    let value = |key: &str| Some(&labels.iter().find(|label| label.key == key)?.value);
    let old = value(&retry_label(0).key)?.parse().ok()?;
    let causes = match value(RETRY_CAUSES_LABEL) {
        Some(numbers) => numbers
            .split(' ')
            .flat_map(str::parse::<i32>)
            .flat_map(Cause::try_from)
            .collect(),
        None => all_causes().collect(),
    };
    Some((old, causes))
}

/// Submits the photos again that have failed for one of these causes. `None` if there are none.
async fn retry(
    client: &Client,
    old: &Job,
    causes: &BTreeSet<Cause>,
) -> Result<Option<(Submission, Submitted)>, Failure> {
    let (mut photos, mut found, mut pages) = (Vec::new(), BTreeSet::new(), client.all_results(old.id, 0));
    while let Some(page) = pages.next().await? {
        for result in page {
            if result.outcome() == Outcome::Failed
                && causes.contains(&result.cause())
                && result.uri != SAMPLE_URI
            {
                found.insert(result.cause());
                photos.push(input::join(&result.uri, &result.row).into_owned());
            }
        }
    }
    if photos.is_empty() {
        return Ok(None);
    }
    let (mut spec, mut key) = (retry_spec(old), retry_key(old.id));
    if (photos.len() as u64) < old.failed {
        let value = Vec::from_iter(found.iter().map(|cause| (*cause as i32).to_string())).join(" ");
        key = format!("{key} {value}");
        spec.labels.push(Label {
            key: RETRY_CAUSES_LABEL.into(),
            value,
        });
    }
    let order = Submission {
        spec,
        photos,
        key: Bytes::from(key),
        trace_id: random_trace_id(),
    };
    let new = submit(client, &order).await?;
    Ok(Some((order, new)))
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
