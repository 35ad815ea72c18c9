//! `rebound submit --dry-run`: says what would be submitted, what it would cost, and when it would end.

use rebound_api::quotes::{PlanView, QuoteView};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{clean, counted, time, to_the_second};
use rebound_core::types::MicroUsd;
use rebound_proto::v1::job_spec::Deadline;
use rebound_proto::v1::{Bulk, JobSpec};
use serde::Serialize;

use super::accepted::noun;
use crate::spec::Tasks;

#[derive(Serialize)]
struct DryRunView<'a> {
    dry_run: bool,
    name: &'a str,
    recogniser: &'a str,
    priority: u32,
    /// True if the user chose no priority. A visit then gets its environment's, which a dry run does not look up.
    priority_is_default: bool,
    deadline_in_ms: Option<u64>,
    deadline_at: Option<String>,
    jobs: u64,
    photos: u64,
    first_photo: Option<&'a str>,
    last_photo: Option<&'a str>,
    /// Absent for a visit, and without an answer from the cluster.
    quote: Option<QuoteView>,
}

/// Prints the dry run of so many jobs. With `quotes`, asks the cluster for their price.
pub async fn run(
    ctx: &mut Context,
    spec: &JobSpec,
    tasks: &Tasks,
    jobs: u64,
    quotes: bool,
) -> Result<Exit, Failure> {
    // The destination is tested already, unless it is a folder that only a real submission makes.
    let asked = JobSpec {
        bulk: spec.bulk.clone().map(|bulk| Bulk {
            destination: String::new(),
            ..bulk
        }),
        ..spec.clone()
    };
    let reply = if quotes {
        Some(ctx.client().quote(&asked, tasks.count).await?)
    } else {
        None
    };
    let (deadline_in_ms, deadline_at) = match spec.deadline {
        Some(Deadline::DeadlineInUs(us)) => (Some(us / 1_000), None),
        Some(Deadline::DeadlineAtUs(us)) => (None, Some(time(us))),
        None => (None, None),
    };
    let view = DryRunView {
        dry_run: true,
        name: &spec.name,
        recogniser: &spec.recogniser,
        priority: spec.priority,
        priority_is_default: spec.priority_is_default(),
        deadline_in_ms,
        deadline_at,
        jobs,
        photos: tasks.count,
        first_photo: Some(&*tasks.first).filter(|uri| !uri.is_empty()),
        last_photo: Some(&*tasks.last).filter(|uri| !uri.is_empty()),
        quote: reply.filter(|reply| reply.tasks_max > 0).map(QuoteView::from),
    };
    ctx.out.one(&view, |out, view| {
        let (tasks, jobs) = (counted(view.photos, noun(spec)), counted(view.jobs, "job"));
        out.line(&format!(
            "Would submit {tasks} in {jobs} for {}, named \"{}\".",
            clean(view.recogniser),
            clean(view.name)
        ))?;
        view.quote
            .iter()
            .flat_map(|quote| lines(quote, spec))
            .try_for_each(|line| out.line(&clean(&line)))
    })?;
    Ok(Exit::Ok)
}

fn lines(quote: &QuoteView, spec: &JobSpec) -> Vec<String> {
    let mut lines = match (&quote.as_asked, &quote.cheap, &quote.soon) {
        (Some(asked), Some(cheap), Some(soon)) if asked == cheap && asked == soon => {
            vec![line("Soon or cheap", asked)]
        }
        (Some(asked), Some(cheap), Some(soon)) => vec![
            line("As asked", asked),
            line("--cheap", cheap),
            line("--soon", soon),
        ],
        _ => Vec::new(),
    };
    let limit = MicroUsd(spec.bulk.as_ref().map_or(0, |bulk| bulk.max_micro_usd)).dollars();
    if limit > 0.0 && quote.as_asked.as_ref().is_some_and(|plan| plan.usd > limit) {
        lines.push(format!(
            "That is more than --max-usd {limit}, so the job may stop before its end."
        ));
    }
    lines.push(quote.note.clone());
    lines
}

fn line(name: &str, plan: &PlanView) -> String {
    let cost = match plan.machines {
        0 => "no machine is bought".to_owned(),
        _ if plan.usd < 0.005 => format!("under 0.01 USD on {}", counted(plan.machines.into(), "machine")),
        machines => format!(
            "about {:.2} USD on {}",
            plan.usd,
            counted(machines.into(), "machine")
        ),
    };
    let done = plan
        .done_at
        .as_deref()
        .map_or(String::new(), |at| format!(", done by {}", to_the_second(at)));
    format!(
        "{name}: {cost}{done}{}.",
        if plan.too_late { ", after the deadline" } else { "" }
    )
}
