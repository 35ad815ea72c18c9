//! The commands of scripts that act as workers.

use rebound_core::command::{Join, TaskResults};
use rebound_core::event::Cause;
use rebound_core::replica::WorkerMessage;
use rebound_core::types::*;

use super::super::Command;
use super::super::values::Span;
use super::{Played, server};
use crate::stage::Stage;
use crate::stage::workers::{SimWorker, longer, report};

pub(super) fn worker(stage: &mut Stage, command: &Command) -> Played {
    let (name, said) = match command {
        Command::Hello { .. } => return hello(stage, command),
        Command::Silent(name) | Command::Speak(name) => {
            let seat = stage.workers.get_mut(name).ok_or("no such worker")?;
            seat.silent = matches!(command, Command::Silent(_));
            return Ok(());
        }
        Command::Heartbeat {
            worker,
            full,
            answer,
            fetch,
            service,
            started,
        } => {
            let started = started.as_ref().map(|tasks| {
                let job = stage.names.find_job(&tasks.job).ok_or("no such job");
                job.map(|job| (job, tasks.last))
            });
            let started = started.transpose()?;
            let seat = stage.workers.get_mut(worker).ok_or("no such worker")?;
            let (was, now) = (&mut seat.measured, |one: &Option<Span>, was| {
                one.map_or(was, |one| one.0)
            });
            *was = (now(answer, was.0), now(fetch, was.1), now(service, was.2));
            if let Some((job, task)) = started {
                let fence = seat
                    .fence(job, task)
                    .ok_or("the worker was never given this task")?;
                seat.started.insert((job, fence), task + 1);
            }
            let said = WorkerMessage::Heartbeat {
                running: 0,
                spooled: 0,
                spool_full: *full,
                pace: seat.pace(),
                cursors: seat.cursors(),
                at_risk: false,
            };
            (worker, said)
        }
        Command::Leave { worker, empty } => (
            worker,
            WorkerMessage::Leaving {
                empty: *empty,
                drained: false,
            },
        ),
        Command::Result {
            worker,
            tasks,
            given,
            cause,
            size,
        } => {
            let job = stage.names.find_job(&tasks.job).ok_or("no such job")?;
            let seat = stage.workers.get(worker).ok_or("no such worker")?;
            let cause = cause.as_deref().map(cause_named).transpose()?;
            let mut results: Vec<TaskResults> = Vec::new();
            for task in tasks.first..=tasks.last {
                let fence = match given {
                    Some(name) => stage.names.find_fence(name),
                    None => seat.fence(job, task),
                };
                let fence = fence.ok_or("the worker was never given this task")?;
                match results.last_mut() {
                    // Group tasks with the same outcome and fence into one report, as agents do.
                    Some(last) if last.fence == fence => *last = longer(last, size.0),
                    _ => results.push(report(job, task, fence, cause, size.0)),
                }
            }
            let said = WorkerMessage::Results {
                results,
                running: 0,
                spooled: 0,
            };
            (worker, said)
        }
        _ => return Err("not a worker's word".into()),
    };
    if stage.speak(name, said) {
        Ok(())
    } else {
        Err(format!("{name} has no stream").into())
    }
}

fn hello(stage: &mut Stage, command: &Command) -> Played {
    let Command::Hello {
        worker,
        slots,
        recognisers,
        memory,
        process,
        at,
    } = command
    else {
        unreachable!("only for hello")
    };
    let names = recognisers.as_deref().unwrap_or("noop").split(',');
    let join = Join {
        name: worker.clone(),
        nonce: process.unwrap_or(1),
        slots: slots.unwrap_or(1),
        resources: Resources {
            memory_mib: memory.unwrap_or(1_024),
            ..Resources::default()
        },
        pool: Pool::default(),
        recognisers: names
            .map(|name| Recogniser {
                name: name.into(),
                digest: Vec::new(),
                concurrency: 0,
                resources: Default::default(),
                inputs: None,
            })
            .collect(),
        version: "test".into(),
        up: 0,
        platform: None,
    };
    match stage.workers.get_mut(worker) {
        // The same agent process connects again, so it keeps its earlier join request.
        Some(seat) if process.is_none_or(|process| process == seat.join.nonce) => {}
        Some(seat) => seat.begin_again(join),
        None => {
            stage.workers.insert(worker.clone(), SimWorker::new(join));
        }
    }
    let id = server(stage, *at)?;
    stage.hello(worker, id);
    Ok(())
}

fn cause_named(name: &str) -> Played<Cause> {
    Ok(match name {
        "input" => Cause::Input,
        "fetch" => Cause::Fetch,
        "crashed" => Cause::Crashed,
        "timeout" => Cause::Timeout,
        "recogniser" => Cause::Recogniser,
        "released" => Cause::Released,
        "source" => Cause::Source,
        "denied" => Cause::Denied,
        "memory" => Cause::Memory,
        other => return Err(format!("unknown cause {other}").into()),
    })
}
