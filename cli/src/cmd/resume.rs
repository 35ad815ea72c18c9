//! `rebound job resume`: lets a cancelled job go on.

use clap::Args;
use rebound_api::jobs::JobView;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{clean, counted};
use rebound_proto::v1::{ResumeRequest, job_spec, resume_request};

use super::submit::bulk::max_usd;
use crate::spec::{self, ValueError};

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
    let view = JobView::from(ctx.client().resume_job(request).await?);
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
