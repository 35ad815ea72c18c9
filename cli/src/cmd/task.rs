//! `rebound task`: shows one photo of a job, or its logs.

use clap::Subcommand;
use rebound_api::jobs::{LogView, TaskView};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, counted};
use rebound_console::shown::photo;

use super::results::summary;

/// The placeholder that servers send instead of the real fence if the caller may see only its own environment.
const HIDDEN: u64 = 1;

/// How often `logs --follow` asks. Agents send new lines once a second.
const FOLLOW_EVERY: std::time::Duration = std::time::Duration::from_secs(1);

/// The subcommands of `rebound task`. A task is one photo of a job.
#[derive(Debug, Subcommand)]
pub enum TaskCommand {
    /// Show a task: its state, its result, and its timeline with each attempt's cause
    Show {
        /// The job's id
        job: u64,
        /// The photo's index in the job, from 0
        task: u64,
    },
    /// Print the end of what the recogniser printed during each attempt
    Logs {
        /// The job's id
        job: u64,
        /// The photo's index in the job, from 0
        #[arg(default_value_t = 0)]
        task: u64,
        /// Go on printing new lines until the task has ended
        #[arg(long, short)]
        follow: bool,
    },
}

/// Runs a `rebound task` command.
pub async fn run(ctx: &mut Context, command: TaskCommand) -> Result<Exit, Failure> {
    match command {
        TaskCommand::Show { job, task } => show(ctx, job, task).await,
        TaskCommand::Logs {
            job,
            task,
            follow: false,
        } => logs(ctx, job, task).await,
        TaskCommand::Logs {
            job,
            task,
            follow: true,
        } => follow(ctx, job, task).await,
    }
}

async fn logs(ctx: &mut Context, job: u64, task: u64) -> Result<Exit, Failure> {
    let reply = ctx.client().task_with_logs(job, task).await?;
    let running = reply
        .running_log
        .filter(|_| reply.given != 0 && reply.result.is_none());
    let views: Vec<LogView> = reply.logs.into_iter().map(Into::into).collect();
    ctx.out.many(&views, |out, views| {
        for view in views {
            let (how, at) = (
                view.cause.unwrap_or("succeeded"),
                view.ended_at.as_deref().unwrap_or("-"),
            );
            out.line(&format!("--- {at}, worker {}: {how}", view.worker))?;
            view.text.lines().try_for_each(|line| out.line(&clean(line)))?;
        }
        if let Some(running) = &running {
            out.line(&format!("--- running on worker {}", reply.worker))?;
            running.text.lines().try_for_each(|line| out.line(&clean(line)))?;
        }
        Ok(())
    })?;
    if views.is_empty() && running.is_none() {
        ctx.out.note("No attempt has printed anything.");
    }
    Ok(Exit::Ok)
}

/// Prints each line once, as it comes. If no line comes while the task runs, prints what [`logs`] does.
async fn follow(ctx: &mut Context, job: u64, task: u64) -> Result<Exit, Failure> {
    let (client, mut looks) = (ctx.client(), tokio::time::interval(FOLLOW_EVERY));
    looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    // The attempt, and how many of its bytes are printed.
    let mut seen = None;
    loop {
        looks.tick().await;
        let reply = client.task_with_logs(job, task).await?;
        if let Some(log) = &reply.running_log {
            let printed = match seen {
                Some((attempt, printed)) if attempt == log.attempt => printed,
                None => log.start,
                Some(_) => {
                    ctx.out.note("--- another attempt, or another leader");
                    log.start
                }
            };
            if printed < log.start {
                ctx.out
                    .note(&format!("--- {} left out", counted(log.start - printed, "byte")));
            }
            for line in log
                .text
                .get(printed.saturating_sub(log.start) as usize..)
                .unwrap_or_default()
                .lines()
            {
                ctx.out.one(&serde_json::json!({ "line": line }), |out, _| {
                    out.line(&clean(line))
                })?;
            }
            ctx.out.flush()?;
            seen = Some((log.attempt, log.start + log.text.len() as u64));
        }
        if reply.result.is_some() || reply.state == "cancelled" {
            return if seen.is_none() {
                logs(ctx, job, task).await
            } else {
                Ok(Exit::Ok)
            };
        }
    }
}

async fn show(ctx: &mut Context, job: u64, task: u64) -> Result<Exit, Failure> {
    let view = TaskView::from(ctx.client().task(job, task).await?);
    ctx.out.one(&view, |out, view| {
        out.table(&mut facts(view))?;
        if !view.timeline.is_empty() {
            out.line("")?;
            out.table(&mut timeline(view))?;
        } else if !view.attempts_made.is_empty() {
            // The server is of an earlier build.
            out.line("\nAttempts without a recorded result:")?;
            out.table(&mut attempts(view))?;
        }
        Ok(())
    })?;
    Ok(Exit::Ok)
}

fn facts(view: &TaskView) -> Table {
    let mut table = Table::facts();
    table.row(["task", &format!("{} of job {}", view.task, view.job)]);
    if !view.uri.is_empty() {
        table.row(["photo", &photo(&view.uri)]);
    }
    if let Some(row) = &view.row {
        table.row(["row", &row.to_string()]);
    }
    table.row(["state", &view.state]);
    if let Some(worker) = view.worker {
        let at = view.given.filter(|given| *given > HIDDEN);
        let at = at.map(|given| format!("at index {given} "));
        table.row(["given", &format!("{}to worker {worker}", at.unwrap_or_default())]);
    }
    table.row(["failed attempts", &view.attempts.to_string()]);
    table.row(["lost attempts", &view.losses.to_string()]);
    if view.deaths > 0 {
        let suspect = format!(
            "{} ended with it: it runs alone",
            counted(u64::from(view.deaths), "recogniser")
        );
        table.row(["suspect", &suspect]);
    }
    if let Some(time) = &view.not_before {
        table.row(["not before", time]);
    }
    if let Some(result) = &view.result {
        table.row(["outcome", result.outcome]);
        table.row(["result", &summary(result)]);
        if let Some(version) = &result.version {
            table.row(["version", version]);
        }
        let by = match result.given {
            0..=HIDDEN => format!("worker {}", result.worker),
            given => format!("worker {} as given at {given}", result.worker),
        };
        table.row(["by", &by]);
        table.row(["took", &result.ms.map_or("-".into(), |ms| format!("{ms} ms"))]);
        table.row(["recorded", result.recorded_at.as_deref().unwrap_or("-")]);
    }
    table
}

fn timeline(view: &TaskView) -> Table {
    let columns = [
        ("AT", Align::Left),
        ("STEP", Align::Left),
        ("WORKER", Align::Right),
        ("CAUSE", Align::Left),
        ("DETAIL", Align::Left),
    ];
    let mut table = Table::new(&columns);
    for step in &view.timeline {
        table.row([
            step.at.as_deref().unwrap_or("-"),
            &step.step,
            &step.worker.map_or("-".to_owned(), |worker| worker.to_string()),
            step.cause.unwrap_or("-"),
            &step.detail,
        ]);
    }
    table
}

fn attempts(view: &TaskView) -> Table {
    let columns = [
        ("GIVEN", Align::Right),
        ("WORKER", Align::Right),
        ("CAUSE", Align::Left),
        ("ENDED", Align::Left),
        ("MESSAGE", Align::Left),
    ];
    let mut table = Table::new(&columns);
    for attempt in &view.attempts_made {
        table.row([
            &match attempt.given {
                0..=HIDDEN => "-".to_owned(),
                given => given.to_string(),
            },
            &attempt.worker.to_string(),
            attempt.cause.unwrap_or("-"),
            attempt.ended_at.as_deref().unwrap_or("-"),
            &attempt.message,
        ]);
    }
    table
}
