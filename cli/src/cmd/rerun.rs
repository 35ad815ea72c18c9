//! `rebound job rerun`: reads the photos of ended jobs with another version, in one new job.

use clap::Args;
use rebound_api::jobs::is_ended;
use rebound_client::{Submission, random_key, random_trace_id, submit};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::counted;
use rebound_console::wait;
use rebound_core::limits::{PRIORITY_DEFAULT, TASKS_PER_JOB_MAX};
use rebound_proto::v1::{Bulk, Job, JobSpec, Label};

use super::compare::{self, Answers};
use super::select::Selection;
use super::submit::print_submitted;
use crate::spec::{self, ValueError};

/// The key of the label that links a rerun to the first of the old jobs.
const LABEL: &str = "rerun-of";

/// Options of `rebound job rerun`.
#[derive(Debug, Args)]
pub struct RerunArgs {
    /// The jobs' ids. Each uploaded photo has a job of its own: choose those with --label visit=ID
    #[arg(required_unless_present = "selection", conflicts_with = "selection")]
    jobs: Vec<u64>,
    #[command(flatten)]
    which: Selection,
    /// The version to try, as NAME@PREFIX, or a name for what it means now
    #[arg(long, value_name = "NAME")]
    recogniser: String,
    /// A JSON object for the recogniser's program [default: that of the first job]
    #[arg(long, value_name = "JSON", value_parser = spec::parameters)]
    parameters: Option<String>,
    /// When the new job should be done, such as 1h
    #[arg(long, value_name = "WHEN")]
    deadline: Option<String>,
    /// Do not wait for the new job, and so compare nothing
    #[arg(long)]
    detach: bool,
    /// Wait, and compare (the default)
    #[arg(long, alias = "wait", hide = true, conflicts_with = "detach")]
    compare: bool,
}

/// Runs `rebound job rerun`.
pub async fn run(ctx: &mut Context, args: RerunArgs) -> Result<Exit, Failure> {
    let bad =
        |option: &'static str| move |ValueError(why)| Failure::usage(format!("{option}: {why}")).at(option);
    let recogniser = spec::recogniser(&args.recogniser).map_err(bad("--recogniser"))?;
    let deadline = args
        .deadline
        .as_deref()
        .map(spec::deadline)
        .transpose()
        .map_err(bad("--deadline"))?;
    let (client, jobs) = (ctx.client(), old_jobs(ctx, &args).await?);
    let old = Answers::of(&client, &jobs).await?;
    let mut photos = Vec::from_iter(old.inputs().map(str::to_owned));
    // A job stays in the region of the uploads only if it begins with them.
    photos.sort_by_key(|uri| !uri.starts_with(rebound_proto::UploadUri::PREFIX));
    let Some(first) = jobs.first().filter(|_| !photos.is_empty()) else {
        return Err(Failure::failed(
            "no job with results matches, so there is nothing to run again",
        ));
    };
    let before = first.spec.clone().unwrap_or_default();
    // The answers are for the comparison, so they go to no destination.
    let mut columns = Vec::new();
    jobs.iter()
        .filter_map(|job| job.spec.as_ref()?.bulk.as_ref())
        .for_each(|bulk| rebound_tables::merge(&mut columns, &bulk.columns));
    let bulk = (!columns.is_empty()).then(|| Bulk {
        columns,
        ..Bulk::default()
    });
    // The old resources may be those of the old version. And a visit's labels would change its report.
    let spec = JobSpec {
        name: format!("rerun of {}", first.id),
        recogniser,
        deadline,
        parameters: args.parameters.unwrap_or(before.parameters),
        priority: PRIORITY_DEFAULT.into(),
        photo_timeout_us: before.photo_timeout_us,
        region: before.region,
        bulk,
        labels: vec![Label {
            key: LABEL.to_owned(),
            value: first.id.to_string(),
        }],
        ..JobSpec::default()
    };
    let order = Submission {
        spec,
        photos,
        key: random_key().into(),
        trace_id: random_trace_id(),
    };
    let submitted = submit(&client, &order).await?;
    let (new, what) = (submitted.job, counted(submitted.photos, "photo"));
    ctx.out.note(&format!(
        "Job {new} reads {what} again. Later: rebound job compare {} {new}",
        first.id
    ));
    if args.detach {
        return print_submitted(ctx, &[order], &[submitted]).await;
    }
    if !submitted.placeable {
        ctx.out.note(&format!(
            "No worker can run it yet. `rebound job explain {new}` says why."
        ));
    }
    let ended = wait::until_ended(&client, &[new], None, &ctx.out).await?;
    compare::print(ctx, &old, &Answers::of(&client, &ended).await?)?;
    Ok(wait::exit_of(&ended))
}

/// The jobs that the user has named or chosen, the oldest first.
async fn old_jobs(ctx: &Context, args: &RerunArgs) -> Result<Vec<Job>, Failure> {
    let (client, mut jobs) = (ctx.client(), Vec::new());
    if args.jobs.is_empty() {
        jobs = args
            .which
            .find(&client, 0, TASKS_PER_JOB_MAX as usize + 1)
            .await?
            .jobs;
        let is_rerun = |job: &Job| {
            job.spec
                .iter()
                .flat_map(|spec| &spec.labels)
                .any(|label| label.key == LABEL)
        };
        jobs.retain(|job| is_ended(job.state()) && !is_rerun(job));
        jobs.reverse();
    }
    for id in &args.jobs {
        jobs.push(compare::ended(&client, *id).await?);
    }
    match jobs.iter().map(|job| job.succeeded + job.failed).sum::<u64>() {
        photos if photos > TASKS_PER_JOB_MAX => Err(Failure::usage(format!(
            "these jobs have {photos} photos, and a job has at most {TASKS_PER_JOB_MAX}: choose fewer"
        ))),
        _ => Ok(jobs),
    }
}
