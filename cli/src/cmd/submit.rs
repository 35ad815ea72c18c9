//! `rebound submit`: turns photos and a specification into jobs, and submits them. Start with [`run`].

mod accepted;
pub mod bulk;
mod done;
mod dry_run;
mod sources;
mod unplaceable;
pub mod visit;

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use rebound_client::{Client, Submission, Submitted, random_key, random_trace_id, submit_with};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::limits::JOBS_AT_ONCE;
use rebound_console::output::{clean, parse_duration, time};
use rebound_console::wait;
use rebound_core::limits::{KEY_BYTES_MAX, PRIORITY_DEFAULT, PRIORITY_MAX, TASKS_PER_JOB_MAX};
use rebound_core::policy::{MINUTE_CHEAP, MINUTE_SOON};
use rebound_core::state::visits::VISIT_LABEL;
use rebound_proto::v1::job_spec::Deadline;
use rebound_proto::v1::{JobSpec, Label};

use crate::spec::{self, JobFile, PhotoCollector, Tasks, ValueError};
pub use accepted::{noun, print_submitted};
use bulk::{BulkArgs, Terms};
use sources::Sources;

/// Options of `rebound submit`.
#[derive(Debug, Args)]
pub struct SubmitArgs {
    #[command(flatten)]
    job: JobArgs,
    #[command(flatten)]
    bulk: BulkArgs,
    #[command(flatten)]
    visit: visit::VisitArgs,
}

/// Which photos to submit, and how.
#[derive(Debug, Args)]
pub struct JobArgs {
    /// A job specification in YAML or JSON, or inputs: files, directories, globs, S3 prefixes, lists, tables, or -
    ///
    /// A list has one path or URI per line, or is JSON. A table is CSV, JSON Lines or Parquet, and each row is a task. Its
    /// file, if it has one, is in a column such as `photo`, `path`, `file` or `url`. With -, stdin is a specification, a
    /// list or a table. Tables in S3, and `s3://` URIs that end with `/` or have a `*`, are read with your AWS credentials.
    #[arg(required = true, value_name = "SPEC|DIR|GLOB|LIST|-")]
    sources: Vec<String>,
    /// The recogniser to run on the photos; `name@hex` pins its digest
    #[arg(long, value_name = "NAME")]
    recogniser: Option<String>,
    /// A JSON object that the recogniser's program gets with each photo
    #[arg(long, value_name = "JSON", value_parser = spec::parameters)]
    parameters: Option<String>,
    /// The region of the photos' bucket, for example eu-central-1. Machines are bought there unless another region
    /// saves enough
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// The job's name
    #[arg(long)]
    name: Option<String>,
    /// Give the job this label. May be repeated; `rebound job list --label` finds such jobs
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = super::select::label)]
    labels: Vec<Label>,
    /// When the whole job should be done: a duration from its acceptance such as 3m, or a time such as
    /// 2026-11-22T08:00:00Z
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    deadline: Option<String>,
    /// Drop photos whose deadline has passed: they fail with the cause `dropped`
    #[arg(long)]
    drop_late: bool,
    /// Pay about a quarter more, to have the last photo in about half the time [default: the deadline sets the hurry]
    #[arg(long, conflicts_with_all = ["cheap", "minute_usd"])]
    soon: bool,
    /// Pay about the least. The photos take up to half an hour, unless the deadline is earlier
    #[arg(long, conflicts_with = "minute_usd")]
    cheap: bool,
    /// What it is worth to have a thousand photos one minute sooner, in dollars; 0 buys machines for the deadline only
    /// [default: as the buying policy says]
    #[arg(long, value_name = "USD", allow_hyphen_values = true)]
    minute_usd: Option<String>,
    /// The job's priority: 0 to 100, higher first [default: 50, or the environment's visit priority for a visit]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=PRIORITY_MAX as i64))]
    priority: Option<u32>,
    /// Makes retries safe: submitting the same photos again with the same key returns the same job
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
    /// Split the photos into jobs of N each [default: all in one job]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=TASKS_PER_JOB_MAX))]
    batch: Option<u64>,
    /// Wait until all photos are done; exit 9 if any failed
    #[arg(long)]
    wait: bool,
    /// Do not wait (the default)
    #[arg(long, conflicts_with = "wait")]
    detach: bool,
    /// Stop waiting after this time; exit 124
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "wait")]
    wait_timeout: Option<Duration>,
    /// Check everything, and say what the job would cost and when it would end. Submits nothing
    #[arg(long)]
    dry_run: bool,
    /// Accept local files although servers run on other machines. All workers must see the files under the same paths
    #[arg(long)]
    shared_files: bool,
}

/// Runs `rebound submit`: submits the jobs, and waits for them if the user wants that.
pub async fn run(ctx: &mut Context, args: SubmitArgs) -> Result<Exit, Failure> {
    submit(ctx, args.job, &args.bulk, args.visit.labels()?).await
}

/// Submits photos in jobs that also have the labels of a `visit`.
pub async fn submit(
    ctx: &mut Context,
    args: JobArgs,
    bulk: &BulkArgs,
    visit: Vec<Label>,
) -> Result<Exit, Failure> {
    let (mut spec, key, mut tasks, mut terms) = gather(ctx, &args, bulk, &visit).await?;
    warn_if_late(ctx, &spec);
    if !args.shared_files {
        can_be_read(&ctx.settings.servers.value, tasks.local.as_deref())?;
    }
    match terms.failure.take() {
        Some(failure) if args.dry_run => ctx.out.note(&format!("No quote: {}", clean(&failure.message))),
        Some(failure) => return Err(failure),
        None => {}
    }
    for note in done::skip(&ctx.client(), bulk, &terms.reply.writers, &mut tasks).await? {
        ctx.out.note(&clean(&note));
    }
    if tasks.count == 0 {
        ctx.out
            .many(&[(); 0], |out, _| out.line("Nothing is left to submit."))?;
        return Ok(Exit::Ok);
    }
    spec.bulk = bulk.terms_for(&terms, &tasks, args.batch.unwrap_or(u64::MAX).min(tasks.count))?;
    let is_too_large = spec.bulk.is_none() && tasks.count > TASKS_PER_JOB_MAX;
    let batch = args.batch.or(is_too_large.then_some(TASKS_PER_JOB_MAX));
    let orders = submissions(&spec, tasks.count, key.as_deref(), batch)?;
    if args.dry_run {
        return dry_run::run(ctx, &spec, &tasks, orders.len() as u64, terms.reply.tasks_max > 0).await;
    }
    let mut submitted = Vec::new();
    let sent = send(&ctx.client(), &orders, &mut tasks, batch, &mut submitted).await;
    // Users who passed their own key already know how to retry.
    sent.map_err(|failure| with_advice(failure, orders.first().filter(|_| key.is_none()), &submitted))?;
    if let Some(first) = submitted.first() {
        visit::tell(ctx, &spec.labels, first.job).await;
    }
    if args.wait {
        return accepted::wait_for(ctx, args.wait_timeout, &spec, &submitted).await;
    }
    print_submitted(ctx, &orders, &submitted).await
}

/// Reads the options and the sources. Returns the job, the caller's idempotency key, the tasks, and what the cluster takes.
async fn gather(
    ctx: &mut Context,
    args: &JobArgs,
    bulk: &BulkArgs,
    visit: &[Label],
) -> Result<(JobSpec, Option<String>, Tasks, Terms), Failure> {
    let (mut sources, client) = (Sources::new(&args.sources)?, ctx.client());
    if !args.shared_files && bulk.folder().is_some() && !is_here(&ctx.settings.servers.value) {
        let why = "--to names a folder on this machine, and the servers cannot write there: name a prefix in S3. If all \
                   servers see the same folder, add --shared-files";
        return Err(Failure::usage(why).at("--to"));
    }
    let is_visit = |labels: &[Label]| labels.iter().any(|label| label.key == VISIT_LABEL);
    let here = sources.here.clone();
    let collector = |terms: &Terms| {
        Ok::<_, Failure>(PhotoCollector::new(
            here.clone(),
            terms.reply.inputs.clone(),
            bulk.rows(terms)?,
        ))
    };
    // The recogniser's manifest decides whether a named file is its input or a specification.
    let named = args
        .recogniser
        .as_deref()
        .and_then(|name| spec::recogniser(name).ok());
    let mut terms = match &named {
        Some(name) if !is_visit(visit) && !is_visit(&args.labels) => {
            bulk.ask(&client, name, args.dry_run).await?
        }
        _ => Terms::default(),
    };
    let (spec, key) = merge_options(
        args,
        sources.job(&collector(&terms)?, args.recogniser.is_some())?,
        visit,
    )?;
    if is_visit(&spec.labels) {
        terms = Terms::of_visit();
    } else if named.is_none() {
        terms = bulk.ask(&client, &spec.recogniser, args.dry_run).await?;
    }
    let mut collector = collector(&terms)?;
    sources.add_to(&mut collector)?;
    let (tasks, notes) = collector.finish();
    notes.iter().for_each(|note| ctx.out.note(&clean(note)));
    Ok((spec, key, tasks, terms))
}

/// Sends each order with its `batch` of the tasks, and adds the jobs to `submitted` as they are accepted.
async fn send(
    client: &Client,
    orders: &[Submission],
    tasks: &mut Tasks,
    batch: Option<u64>,
    submitted: &mut Vec<Submitted>,
) -> Result<(), Failure> {
    let count = tasks.count;
    let mut inputs = tasks.inputs()?.map(|input| input.map_err(Failure::from));
    let Some(batch) = batch else {
        submitted.push(submit_with(client, &orders[0], count, inputs).await?);
        return Ok(());
    };
    let sent = orders.iter().map(|order| {
        let inputs = Vec::from_iter(inputs.by_ref().take(batch as usize));
        submit_with(client, order, inputs.len() as u64, inputs.into_iter())
    });
    let all = stream::iter(sent).buffered(JOBS_AT_ONCE).try_for_each(|job| {
        submitted.push(job);
        std::future::ready(Ok(()))
    });
    all.await
}

/// Adds which jobs were accepted, and how to go on with the key of the `first` order.
fn with_advice(failure: Failure, first: Option<&Submission>, submitted: &[Submitted]) -> Failure {
    // A retry does not help a caller who was denied from the start, or whose request is invalid.
    let is_final = failure.exit == Exit::Usage || (failure.exit == Exit::Denied && submitted.is_empty());
    let again = first.filter(|_| !is_final).map_or(String::new(), |order| {
        let key = String::from_utf8_lossy(&order.key);
        let base = key.split('/').next().unwrap_or(&key);
        format!("; to resume, run the same command with --idempotency-key {base}")
    });
    let accepted = match &*Vec::from_iter(submitted.iter().map(|accepted| accepted.job)) {
        [] => String::new(),
        [job] => format!("; job {job} was accepted before"),
        jobs => format!("; jobs {} were accepted before", wait::named(jobs)),
    };
    Failure {
        message: format!("{}{accepted}{again}", failure.message),
        ..failure
    }
}

/// Merges options and specification; options win. Returns the job, and the caller's idempotency key.
fn merge_options(
    args: &JobArgs,
    file: JobFile,
    visit: &[Label],
) -> Result<(JobSpec, Option<String>), Failure> {
    let bad = |option: &str| {
        let option = option.to_string();
        move |ValueError(why)| Failure::usage(format!("{option}: {why}")).at(option)
    };
    let recogniser = match &args.recogniser {
        Some(name) => Some(spec::recogniser(name).map_err(bad("--recogniser"))?),
        None => file.recogniser,
    };
    let name = match &args.name {
        Some(name) => Some(spec::job_name(name).map_err(bad("--name"))?),
        None => file.name,
    };
    let deadline: Option<Deadline> = match &args.deadline {
        Some(text) => Some(spec::deadline(text).map_err(bad("--deadline"))?),
        None => file.deadline,
    };
    let minute = match &args.minute_usd {
        Some(text) => Some(spec::dollars(text).map_err(bad("--minute-usd"))?),
        None if args.soon => Some(MINUTE_SOON.0),
        None if args.cheap => Some(MINUTE_CHEAP.0),
        None => file.minute_micro_usd,
    };
    let key = match &args.idempotency_key {
        Some(key) => Some(spec::key_text(key).map_err(bad("--idempotency-key"))?),
        None => file.idempotency_key,
    };
    let Some(recogniser) = recogniser else {
        let how = "name a recogniser: --recogniser NAME, or `recogniser:` in a specification; \
                   `rebound recogniser list` shows pushed ones, and `rebound worker list` installed ones";
        return Err(Failure::usage(how).at("recogniser"));
    };
    let mut labels: Vec<Label> = file.labels;
    for label in args.labels.iter().chain(visit) {
        labels.retain(|known| known.key != label.key);
        labels.push(label.clone());
    }
    visit::add_local_date(&mut labels);
    let priority = args.priority.or(file.priority);
    let spec = JobSpec {
        name: name.unwrap_or_else(|| "photos".into()),
        recogniser,
        resources: file.resources,
        priority: priority.unwrap_or(PRIORITY_DEFAULT.into()),
        priority_is_default: Some(priority.is_none()),
        deadline,
        photo_timeout_us: file.photo_timeout_us.unwrap_or(0),
        max_attempts: file.max_attempts.unwrap_or(0),
        labels,
        drop_late: args.drop_late || file.drop_late,
        region: args.region.clone().or(file.region).unwrap_or_default(),
        minute_micro_usd: minute,
        parameters: args.parameters.clone().or(file.parameters).unwrap_or_default(),
        bulk: None,
    };
    Ok((spec, key))
}

/// True if all servers run on this machine.
fn is_here(servers: &[String]) -> bool {
    servers.iter().all(|server| {
        let host = server.rsplit_once(':').map_or(server.as_str(), |(host, _)| host);
        let host = host.trim_matches(['[', ']']);
        host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    })
}

/// Refuses a local file if a server runs on another machine, because workers there could not read it.
fn can_be_read(servers: &[String], local: Option<&str>) -> Result<(), Failure> {
    match local {
        Some(photo) if !is_here(servers) => {
            let why = "is a file on this machine, and workers on other machines cannot read it: put the photos into S3 \
                       or on a web server and submit their URLs. If all workers see the same folder, add --shared-files";
            Err(Failure::usage(format!("{} {why}", clean(photo))).at("photos"))
        }
        _ => Ok(()),
    }
}

fn warn_if_late(ctx: &mut Context, spec: &JobSpec) {
    let now = std::time::UNIX_EPOCH
        .elapsed()
        .map_or(0, |since| since.as_micros());
    if let Some(Deadline::DeadlineAtUs(at)) = spec.deadline
        && u128::from(at) < now
    {
        ctx.out
            .note(&format!("Warning: the deadline {} is past.", time(at)));
    }
}

/// Builds one order for each job, without its tasks. The idempotency key is `key`, or random if `key` is `None`. With a
/// `batch`, each order's index is appended to its key.
fn submissions(
    spec: &JobSpec,
    tasks: u64,
    key: Option<&str>,
    batch: Option<u64>,
) -> Result<Vec<Submission>, Failure> {
    let base = key.map_or_else(random_key, String::from);
    let trace_id = random_trace_id();
    let order = |key: String| Submission {
        spec: spec.clone(),
        photos: Vec::new(),
        key: Bytes::from(key),
        trace_id: trace_id.clone(),
    };
    let Some(batch) = batch else {
        return Ok(vec![order(base)]);
    };
    let orders = Vec::from_iter((0..tasks.div_ceil(batch)).map(|index| order(format!("{base}/{index}"))));
    match orders.iter().map(|order| order.key.len()).max() {
        Some(longest) if longest > KEY_BYTES_MAX => {
            let why =
                format!("with each job's number has {longest} bytes; at most {KEY_BYTES_MAX} are allowed");
            Err(Failure::usage(format!("the idempotency key {why}")).at("idempotency_key"))
        }
        _ => Ok(orders),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_this_machine_are_not_for_workers_elsewhere() {
        let check = |server: &str, photo: &str| can_be_read(&[server.to_owned()], Some(photo));
        for here in ["127.0.0.1:7401", "[::1]:7401", "localhost:7401"] {
            assert!(check(here, "file:///a.jpg").is_ok(), "{here}");
        }
        assert!(can_be_read(&["10.0.0.7:7401".to_owned()], None).is_ok());
        let refused = check("10.0.0.7:7401", "file:///a.jpg").unwrap_err();
        assert!(
            refused.message.contains("put the photos into S3"),
            "{}",
            refused.message
        );
    }
}
