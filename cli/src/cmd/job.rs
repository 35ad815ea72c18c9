//! `rebound job`: lists, shows, explains, follows, cancels and retries jobs, and prints their results.

use std::time::Duration;

use clap::Subcommand;
use rebound_api::jobs::{DestinationView, JobView};
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Format, Table, clean, counted, parse_duration, time, to_the_second};
use rebound_console::shown::and_cancelled;
use rebound_console::wait;
use rebound_core::policy::{MINUTE_CHEAP, MINUTE_SOON};

use super::select::{MatchedJobs, Selection, environment_of};
use super::{compare, download, report, rerun, results, resume, retry};
use crate::limits::LIST_DEFAULT;

/// The subcommands of `rebound job`.
#[derive(Debug, Subcommand)]
pub enum JobCommand {
    /// List jobs, newest first
    List {
        /// Show at most this many jobs
        #[arg(long, value_name = "N", default_value_t = LIST_DEFAULT, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
        limit: u32,
        /// List the jobs of all environments; for admins
        #[arg(long)]
        all_environments: bool,
        #[command(flatten)]
        which: Selection,
        #[command(flatten)]
        stale: Stale,
    },
    /// Show a job
    Show {
        /// The job's id
        job: u64,
        #[command(flatten)]
        stale: Stale,
    },
    /// Explain a job's state: what runs before it, what is bought for it, what holds it up
    Explain {
        /// The job's id
        job: u64,
        #[command(flatten)]
        stale: Stale,
    },
    /// Follow a job until it ends: print a line whenever it has changed (with -o jsonl: the whole job)
    Watch {
        /// The job's id
        job: u64,
        /// Stop following after this time; exit 124
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        wait_timeout: Option<Duration>,
    },
    /// Wait until jobs have ended; exit 9 if a photo failed, or else 1 if a job was cancelled
    Wait {
        /// The jobs' ids
        #[arg(required = true)]
        jobs: Vec<u64>,
        /// Stop waiting after this time; exit 124
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        wait_timeout: Option<Duration>,
    },
    /// Cancel jobs. Recorded results stay; no more are recorded
    ///
    /// Name the jobs by their ids, or choose them with --name, --label and --state. If you choose them, the command
    /// says how many there are, and asks before it cancels them.
    Cancel {
        /// The jobs' ids
        #[arg(required_unless_present = "selection", conflicts_with = "selection")]
        jobs: Vec<u64>,
        #[command(flatten)]
        which: Selection,
        /// Cancel the chosen jobs without asking
        #[arg(long, requires = "selection")]
        yes: bool,
    },
    /// Let a cancelled job go on with the tasks that have no result, also with another version
    ///
    /// The job keeps its id, its results and its destination. This also helps a job that has stopped at --max-usd.
    Resume(resume::ResumeArgs),
    /// Run the failed photos of ended jobs again, uploads too. The reports of their visits are revised
    ///
    /// Name one job, or choose jobs with --since, --cause, --name and --label. Each gets a new job with the same
    /// specification, and the label `retry-of` with the old job's id. Calling this again returns the same new job. If
    /// photos fail there too, retry the new job. A named job without failed photos is refused.
    Retry(retry::RetryArgs),
    /// Read the photos of ended jobs with another version, and compare the answers and the costs
    ///
    /// Uploaded photos are read too, as long as they are stored. The new job has the label `rerun-of`, and belongs to
    /// no visit, so no report changes.
    Rerun(rerun::RerunArgs),
    /// Say how many answers of two jobs differ, and what each job has cost
    Compare {
        /// The id of the job with the earlier version
        old: u64,
        /// The id of a job with the same photos
        new: u64,
    },
    /// Print the recorded result of each photo
    Results(results::ResultsArgs),
    /// Download the large and binary answers of a job
    Download(download::DownloadArgs),
    /// Count labels or words over the job's photos
    Report(report::ReportArgs),
}

impl JobCommand {
    /// The id of the job, if the command names exactly one.
    fn job(&self) -> Option<u64> {
        match self {
            Self::List { .. } | Self::Rerun(_) | Self::Compare { .. } => None,
            Self::Download(args) => Some(args.job),
            Self::Resume(args) => Some(args.job),
            Self::Retry(args) => args.job,
            Self::Show { job, .. } | Self::Explain { job, .. } | Self::Watch { job, .. } => Some(*job),
            Self::Wait { jobs, .. } | Self::Cancel { jobs, .. } => {
                jobs.first().copied().filter(|_| jobs.len() == 1)
            }
            Self::Results(args) => Some(args.job),
            Self::Report(args) => Some(args.job),
        }
    }
}

/// Runs a `rebound job` command. If an admin names a job of another environment, the error says which.
pub async fn run(ctx: &mut Context, command: JobCommand) -> Result<Exit, Failure> {
    let job = command.job();
    let mut result = dispatch(ctx, command).await;
    if let (Err(failure), Some(job)) = (&mut result, job)
        && failure.exit == Exit::NotFound
        && let Some(name) = environment_of(&ctx.client(), job).await
    {
        failure.message = format!("job {job} is in the environment {name}; add --in-environment {name}");
    }
    result
}

async fn dispatch(ctx: &mut Context, command: JobCommand) -> Result<Exit, Failure> {
    match command {
        JobCommand::List {
            limit,
            all_environments,
            mut which,
            stale,
        } => {
            which.all_environments = all_environments;
            list(ctx, limit, &which, stale).await
        }
        JobCommand::Show { job, stale } => show(ctx, job, stale).await,
        JobCommand::Explain { job, stale } => super::why::job(ctx, job, stale).await,
        JobCommand::Watch { job, wait_timeout } => watch(ctx, job, wait_timeout).await,
        JobCommand::Wait { jobs, wait_timeout } => wait_for(ctx, &jobs, wait_timeout).await,
        JobCommand::Cancel { jobs, which, yes } => {
            if jobs.is_empty() {
                let chosen = which.find_cancellable(ctx, yes).await?;
                cancel(ctx, &chosen).await
            } else {
                cancel(ctx, &jobs).await
            }
        }
        JobCommand::Resume(args) => resume::run(ctx, &args).await,
        JobCommand::Retry(args) => retry::run(ctx, &args).await,
        JobCommand::Rerun(args) => rerun::run(ctx, args).await,
        JobCommand::Compare { old, new } => compare::run(ctx, old, new).await,
        JobCommand::Download(args) => download::run(ctx, &args).await,
        JobCommand::Results(args) => results::run(ctx, &args).await,
        JobCommand::Report(args) => report::run(ctx, &args).await,
    }
}

async fn list(ctx: &mut Context, limit: u32, which: &Selection, stale: Stale) -> Result<Exit, Failure> {
    let client = ctx.reader(stale);
    let MatchedJobs { jobs, more } = which.find(&client, 0, limit as usize).await?;
    let views: Vec<JobView> = jobs.into_iter().map(JobView::from).collect();
    ctx.out.many(&views, |out, views| {
        out.table(&mut table(views, which.all_environments))
    })?;
    ctx.print_staleness(&client);
    if more {
        ctx.out.note(&format!(
            "There are older jobs; --limit {} shows more.",
            u64::from(limit) * 10
        ));
    }
    Ok(Exit::Ok)
}

async fn show(ctx: &mut Context, job: u64, stale: Stale) -> Result<Exit, Failure> {
    let client = ctx.reader(stale);
    let job = client.get(job).await?;
    let retries = retry::retries(&client, &job).await?;
    let view = JobView {
        retries: Some(retries),
        ..JobView::from(job)
    };
    ctx.out.one(&view, |out, view| out.table(&mut facts(view)))?;
    ctx.print_staleness(&client);
    Ok(Exit::Ok)
}

async fn watch(ctx: &mut Context, job: u64, limit: Option<Duration>) -> Result<Exit, Failure> {
    let client = ctx.client();
    let out = &mut ctx.out;
    let followed = wait::follow(&client, job, |job| {
        let view = JobView::from(job.clone());
        match out.format {
            Format::Table | Format::Html => out.line(&progress_line(&view))?,
            Format::Jsonl => out.json(&view)?,
            Format::Json => {}
        }
        Ok(out.flush()?)
    });
    let ended = match limit {
        None => followed.await?,
        Some(limit) => match tokio::time::timeout(limit, followed).await {
            Ok(ended) => ended?,
            Err(_) => {
                return Err(Failure::timeout(format!(
                    "job {job} has not ended after {limit:?}; its work goes on"
                )));
            }
        },
    };
    if ctx.out.format == Format::Json {
        ctx.out.json(&JobView::from(ended.clone()))?;
    }
    wait::tell_of_limits(&ctx.out, std::slice::from_ref(&ended));
    Ok(wait::exit_of(&[ended]))
}

async fn wait_for(ctx: &mut Context, jobs: &[u64], limit: Option<Duration>) -> Result<Exit, Failure> {
    let ended = wait::until_ended(&ctx.client(), jobs, limit, &ctx.out).await?;
    let exit = wait::exit_of(&ended);
    let views: Vec<JobView> = ended.into_iter().map(Into::into).collect();
    ctx.out
        .many(&views, |out, views| out.table(&mut jobs_table(views)))?;
    Ok(exit)
}

async fn cancel(ctx: &mut Context, jobs: &[u64]) -> Result<Exit, Failure> {
    let client = ctx.client();
    let mut views: Vec<JobView> = Vec::new();
    for job in jobs {
        views.push(client.cancel(*job).await?.into());
    }
    ctx.out.many(&views, |out, views| {
        views.iter().try_for_each(|view| {
            let line = match view.state {
                "cancelled" => format!(
                    "Job {} is cancelled; it keeps {}.",
                    view.job,
                    counted(view.summary.succeeded + view.summary.failed, "result")
                ),
                state => format!("Job {} is {state}: it had ended before.", view.job),
            };
            out.line(&line)
        })
    })?;
    if let [view] = &*views
        && view.summary.cancelled > 0
        && view.summary.destination.is_some()
    {
        ctx.out
            .note(&format!("`rebound job resume {}` lets it go on.", view.job));
    }
    Ok(Exit::Ok)
}

/// A table of jobs, with one row for each.
pub fn jobs_table(views: &[JobView]) -> Table {
    table(views, false)
}

fn table(views: &[JobView], with_environment: bool) -> Table {
    let mut columns = vec![("JOB", Align::Right)];
    columns.extend(with_environment.then_some(("ENVIRONMENT", Align::Left)));
    columns.extend([
        ("NAME", Align::Left),
        ("RECOGNISER", Align::Left),
        ("STATE", Align::Left),
        ("PHOTOS", Align::Right),
        ("DONE", Align::Right),
        ("FAILED", Align::Right),
        ("PRIO", Align::Right),
        ("OPENED", Align::Left),
        ("ENDED", Align::Left),
    ]);
    let mut table = Table::new(&columns);
    for view in views {
        let id = view.job.to_string();
        let first =
            std::iter::once(id.as_str()).chain(with_environment.then_some(view.summary.environment.as_str()));
        table.row(first.chain([
            view.summary.name.as_str(),
            &view.summary.recogniser,
            view.status,
            &view.tasks.to_string(),
            &view.done().to_string(),
            &view.summary.failed.to_string(),
            &view.summary.priority.to_string(),
            view.summary.opened_at.as_deref().unwrap_or("-"),
            view.summary.ended_at.as_deref().unwrap_or("-"),
        ]));
    }
    table
}

fn progress_line(view: &JobView) -> String {
    let now = std::time::UNIX_EPOCH
        .elapsed()
        .map_or(0, |since| since.as_micros() as u64);
    let counts = format!(
        "{} of {} photos, {} failed, {} given, {} waiting{}",
        view.done(),
        view.tasks,
        view.summary.failed,
        view.given,
        view.summary.waiting,
        and_cancelled(view)
    );
    let why = view
        .summary
        .waiting_for
        .as_ref()
        .map(|why| format!(" ({})", clean(why)))
        .unwrap_or_default();
    let written = view
        .summary
        .destination
        .as_ref()
        .map_or(String::new(), |destination| format!(", {}", written(destination)));
    format!(
        "{}  job {} {}: {counts}{written}{why}",
        to_the_second(&time(now)),
        view.job,
        view.status
    )
}

/// How far the results are at their destination.
fn written(destination: &DestinationView) -> String {
    let rows = counted(destination.rows, "row");
    match &destination.error {
        Some(error) => format!("{rows} written; the last write has failed: {}", clean(error)),
        None if destination.complete => format!("all {rows} written"),
        None => format!("{rows} written"),
    }
}

fn facts(view: &JobView) -> Table {
    let mut table = Table::facts();
    table.row(["job", &view.job.to_string()]);
    table.row(["name", &view.summary.name]);
    table.row(["state", view.status]);
    if let Some(why) = &view.summary.waiting_for {
        table.row(["waits for", why]);
    }
    table.row(["recogniser", &view.summary.recogniser]);
    if let Some(parameters) = &view.summary.parameters {
        table.row(["parameters", &parameters.to_string()]);
    }
    table.row(["photos", &view.tasks.to_string()]);
    table.row(["waiting", &view.summary.waiting.to_string()]);
    table.row(["given", &view.given.to_string()]);
    table.row(["succeeded", &view.summary.succeeded.to_string()]);
    table.row(["failed", &view.summary.failed.to_string()]);
    for retry in view.retries.iter().flatten() {
        table.row(["retried by", &format!("job {retry}")]);
    }
    if view.summary.late > 0 {
        let dropped = match view.dropped {
            0 => String::new(),
            dropped => format!(", {dropped} of them dropped"),
        };
        table.row(["late", &format!("{}{dropped}", view.summary.late)]);
    }
    if let Some(ahead) = view.ahead {
        table.row(["ahead of it", &ahead.to_string()]);
    }
    if let Some(at) = &view.summary.expected_done_at {
        let late = if view.too_late { ", after its deadline" } else { "" };
        table.row(["expected", &format!("{at}{late}")]);
    }
    table.row(["cancelled", &view.summary.cancelled.to_string()]);
    if view.suspects > 0 {
        let suspects = format!(
            "{}, running when a recogniser crashed",
            counted(view.suspects, "photo")
        );
        table.row(["suspects", &suspects]);
    }
    if view.summary.usd > 0.0 {
        table.row(["machine time", &format!("${:.4}", view.summary.usd)]);
    }
    if let Some(usd) = view.summary.max_usd {
        table.row([
            "max usd",
            &format!(
                "${usd}{}",
                if view.summary.stopped_at_limit {
                    ", reached"
                } else {
                    ""
                }
            ),
        ]);
    }
    if let Some(destination) = &view.summary.destination {
        table.row([
            "destination",
            &format!("{}: {}", destination.uri, written(destination)),
        ]);
    }
    table.row(["priority", &view.summary.priority.to_string()]);
    let times = [
        ("opened", &view.summary.opened_at),
        ("deadline", &view.summary.deadline_at),
        ("ended", &view.summary.ended_at),
    ];
    for (name, time) in times {
        table.row([name, time.as_deref().unwrap_or("-")]);
    }
    match view.minute_usd {
        Some(usd) if usd == MINUTE_SOON.dollars() => table.row(["hurry", "soon"]),
        Some(usd) if usd == MINUTE_CHEAP.dollars() => table.row(["hurry", "cheap"]),
        Some(usd) => table.row(["a minute's value", &format!("${usd} for a thousand photos")]),
        None => {}
    }
    if let Some(ms) = view.photo_timeout_ms {
        table.row(["photo timeout", &format!("{ms} ms")]);
    }
    if let Some(attempts) = view.max_attempts {
        table.row(["max attempts", &attempts.to_string()]);
    }
    if let Some(r) = &view.resources {
        let each = format!(
            "{} cores, {} MiB, {} GPUs",
            f64::from(r.milli_cpu) / 1000.0,
            r.memory_mib,
            r.gpus
        );
        table.row(["each photo", &each]);
    }
    for (key, value) in &view.summary.labels {
        table.row(["label", &format!("{key}={value}")]);
    }
    table.row(["environment", &view.summary.environment]);
    table.row(["by", &view.actor]);
    table.row(["trace", view.trace_id.as_deref().unwrap_or("-")]);
    table
}
