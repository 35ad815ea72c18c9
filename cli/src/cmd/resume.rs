//! `rebound job resume`: lets a cancelled job go on.

use clap::Args;
use rebound_api::jobs::JobView;
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{clean, counted};
use rebound_proto::v1::{Job, ResumeRequest, job_spec, resume_request};

use super::select::Selection;
use super::submit::bulk::{destination_of, max_usd};
use crate::spec::{self, ValueError};

/// How many later jobs are searched for one with the same destination.
const LATER_JOBS_MAX: usize = 5_000;

/// Options of `rebound job resume`.
#[derive(Debug, Args)]
pub struct ResumeArgs {
    /// The job's id
    pub job: u64,
    /// What runs the remaining tasks: NAME@PREFIX, or a name for what it means now [default: the same version]
    #[arg(long, value_name = "NAME")]
    recogniser: Option<String>,
    /// When the job should be done, such as 1h [default: it gets the time that it had left]
    #[arg(long, value_name = "WHEN")]
    deadline: Option<String>,
    /// A new limit for the job's whole cost
    #[arg(long, value_name = "USD", value_parser = max_usd)]
    max_usd: Option<u64>,
}

/// Runs `rebound job resume`.
pub async fn run(ctx: &mut Context, args: &ResumeArgs) -> Result<Exit, Failure> {
    let bad =
        |option: &'static str| move |ValueError(why)| Failure::usage(format!("{option}: {why}")).at(option);
    let recogniser = args
        .recogniser
        .as_deref()
        .map(spec::recogniser)
        .transpose()
        .map_err(bad("--recogniser"))?;
    let deadline = args
        .deadline
        .as_deref()
        .map(spec::deadline)
        .transpose()
        .map_err(bad("--deadline"))?;
    let request = ResumeRequest {
        timeout_us: 0,
        job: args.job,
        recogniser: recogniser.unwrap_or_default(),
        deadline: deadline.map(|deadline| match deadline {
            job_spec::Deadline::DeadlineInUs(us) => resume_request::Deadline::DeadlineInUs(us),
            job_spec::Deadline::DeadlineAtUs(us) => resume_request::Deadline::DeadlineAtUs(us),
        }),
        max_micro_usd: args.max_usd,
    };
    let job = ctx.client().resume_job(request).await?;
    if let Some(other) = later_writer(&ctx.client(), &job).await {
        ctx.out.note(&format!(
            "Warning: the later job {other} has the same destination. Tasks that it has too will appear twice there. \
             To avoid that, cancel job {}, and submit again with --skip-done.",
            job.id
        ));
    }
    let view = JobView::from(job);
    ctx.out.one(&view, |out, view| {
        let (left, recogniser) = (
            counted(view.tasks - view.done(), "task"),
            clean(&view.summary.recogniser),
        );
        out.line(&format!(
            "Job {} goes on with {recogniser}: {left} to go.",
            view.job
        ))
    })?;
    Ok(Exit::Ok)
}

/// A later job with the same destination, among the [`LATER_JOBS_MAX`] newest. `None` also if a call fails.
async fn later_writer(client: &Client, job: &Job) -> Option<u64> {
    let own = job.spec.as_ref().and_then(destination_of)?;
    let later = Selection::default()
        .find(client, job.id, LATER_JOBS_MAX)
        .await
        .ok()?;
    let writer = later
        .jobs
        .iter()
        .find(|other| other.spec.as_ref().and_then(destination_of) == Some(own))?;
    Some(writer.id)
}
