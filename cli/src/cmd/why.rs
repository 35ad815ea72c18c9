//! `rebound job explain` and `rebound worker explain`: why a job is in its state, and why a machine was bought.

use rebound_api::jobs::JobView;
use rebound_api::pools::pool_text;
use rebound_api::workers::WorkerView;
use rebound_client::ClientError;
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{clean, counted, duration, time, to_the_second};
use rebound_console::shown::and_cancelled;
use rebound_core::types::MicroUsd;
use rebound_proto::v1::{Decision, Machine, ScaleStatusReply};
use serde::Serialize;

use super::worker::AT_RISK;

#[derive(Serialize)]
struct Explanation {
    /// Sentences that explain the state of the job or worker.
    because: Vec<String>,
}

/// Runs `rebound job explain`: says why a job is in its state.
pub async fn job(ctx: &mut Context, job: u64, stale: Stale) -> Result<Exit, Failure> {
    let client = ctx.reader(stale);
    let view = JobView::from(client.get(job).await?);
    // Only admins may see the status of the cluster's machines. For other users, explain the job without it.
    let scale = match client.scale_status().await {
        Err(ClientError::Denied { .. }) => None,
        answer => Some(answer?),
    };
    print(ctx, of_job(&view, scale.as_ref()))?;
    ctx.print_staleness(&client);
    Ok(Exit::Ok)
}

/// Runs `rebound worker explain`: says why a worker exists, and what will happen to it.
pub async fn worker(ctx: &mut Context, view: &WorkerView) -> Result<Exit, Failure> {
    let client = ctx.client();
    let scale = client.scale_status().await?;
    let decisions = client.decisions(0).await?.decisions;
    let machine = scale.machines.iter().find(|one| one.worker == view.worker);
    let mut because = vec![of_worker(view)];
    match machine {
        None => because.push("It is on no machine that the cluster bought and that still runs.".to_owned()),
        Some(machine) => because.extend(of_machine(machine, &decisions, scale.now_us)),
    }
    print(ctx, because)?;
    Ok(Exit::Ok)
}

fn of_worker(view: &WorkerView) -> String {
    let risk = if view.at_risk {
        format!(" {AT_RISK}.")
    } else {
        String::new()
    };
    let unhealthy = match &view.unhealthy {
        Some(why) => format!(" It gets hardly any work: {}.", clean(why)),
        None => String::new(),
    };
    format!(
        "Worker {}, {}: {}.{risk}{unhealthy}",
        view.worker,
        clean(&view.name),
        clean(&view.state)
    )
}

fn print(ctx: &mut Context, because: Vec<String>) -> Result<(), Failure> {
    let explanation = Explanation { because };
    ctx.out.one(&explanation, |out, explanation| {
        explanation.because.iter().try_for_each(|line| out.line(line))
    })?;
    Ok(())
}

fn of_job(view: &JobView, scale: Option<&ScaleStatusReply>) -> Vec<String> {
    let mut all = vec![format!(
        "Job {} is {}: {} of {} ended, {} with workers, {} waiting{}.",
        view.job,
        view.status,
        view.done(),
        counted(view.tasks, "photo"),
        view.given,
        view.waiting,
        and_cancelled(view)
    )];
    if let Some(why) = &view.waiting_for {
        all.push(format!("None of its photos are with a worker: {}.", clean(why)));
    }
    if let Some(ahead) = view.ahead.filter(|ahead| *ahead > 0) {
        let ahead = counted(ahead, "photo");
        all.push(format!("Ahead of it in the queue: {ahead} of its environment."));
    }
    if let Some(at) = view.expected_done_at.as_deref().map(to_the_second) {
        let late = match (&view.deadline_at, view.too_late) {
            (Some(deadline), true) => format!(", after its deadline {}", to_the_second(deadline)),
            (Some(deadline), false) => format!("; its deadline is {}", to_the_second(deadline)),
            (None, _) => String::new(),
        };
        all.push(format!(
            "At the present speed of the workers, it will be done at {at}{late}."
        ));
    }
    if view.late > 0 {
        all.push(format!(
            "Not ended when their deadline passed: {}.",
            counted(view.late, "photo")
        ));
    }
    if view.usd > 0.0 {
        all.push(format!("Its photos took machine time of ${:.4}.", view.usd));
    }
    if view.waiting + view.given > 0 {
        all.extend(scale.map(of_fleet).unwrap_or_default());
    }
    all
}

fn of_fleet(scale: &ScaleStatusReply) -> Vec<String> {
    let mut all = Vec::new();
    let count = |state: &str| scale.machines.iter().filter(|one| one.state == state).count();
    let comes = count("booting") + count("pending");
    let open = scale.launches.iter().filter(|one| one.outcome == "open").count();
    all.push(format!(
        "Bought machines: {} at work, {comes} getting ready; open launches: {open}.",
        count("serving")
    ));
    if scale.frozen_us > 0 {
        let (by, why) = (clean(&scale.frozen_by), clean(&scale.frozen_why));
        all.push(format!("Nothing is bought: {by} froze launches: {why}."));
    }
    if !scale.brake.is_empty() {
        all.push(format!(
            "Nothing is bought: a brake is on: {}.",
            clean(&scale.brake)
        ));
    }
    if scale.short_us > 0 {
        let at = match scale.short_not_before_us {
            0 => "not known".to_owned(),
            at => second(at),
        };
        all.push(format!(
            "Photos will be late, and no machine can be bought for them now: {}. Earliest time at which another machine can be ready: {at}.",
            clean(&scale.short)
        ));
    }
    all
}

/// A time without fractions of a second.
fn second(us: u64) -> String {
    time(us - us % 1_000_000)
}

fn of_machine(machine: &Machine, decisions: &[Decision], now_us: u64) -> Vec<String> {
    let id = clean(&machine.id);
    let pool = machine.pool.as_ref().map_or("-".to_owned(), pool_text);
    let mut all = vec![format!(
        "Its machine is {id} of {pool}, requested {} ago, at ${:.4} an hour; it has cost ${:.4}.",
        duration(now_us.saturating_sub(machine.wanted_us)),
        MicroUsd(machine.price_micro_usd).dollars(),
        MicroUsd(machine.paid_micro_usd).dollars()
    )];
    let launch = decisions
        .iter()
        .find(|one| one.what == "launch" && one.launch == machine.launch);
    all.push(match launch {
        Some(launch) => format!(
            "Launch {}, {}: {}.",
            launch.launch,
            second(launch.at_us),
            clean(&launch.words)
        ),
        None => format!(
            "It came from launch {}, whose record is no longer kept.",
            machine.launch
        ),
    });
    // Add the decisions about this machine, newest first, as the server sent them.
    let of_it = decisions.iter().filter(|one| one.machine == machine.id);
    all.extend(of_it.map(|one| format!("{}: {}.", second(one.at_us), clean(&one.words))));
    if !machine.ending.is_empty() {
        all.push(format!("It is about to be ended: {}.", clean(&machine.ending)));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_stops_a_purchase_is_said_to_whoever_waits() {
        let job = rebound_proto::v1::Job {
            id: 7,
            tasks: 10,
            waiting: 10,
            waiting_for: "no worker has its recogniser".into(),
            ..rebound_proto::v1::Job::default()
        };
        let scale = ScaleStatusReply {
            brake: "3 machines in a row of template 2 never joined".into(),
            ..ScaleStatusReply::default()
        };
        let said = of_job(&JobView::from(job.clone()), Some(&scale)).join("\n");
        assert!(
            said.contains("None of its photos are with a worker: no worker"),
            "{said}"
        );
        assert!(said.contains("a brake is on: 3 machines"), "{said}");
        let done = rebound_proto::v1::Job {
            waiting: 0,
            succeeded: 10,
            ..job
        };
        let said = of_job(&JobView::from(done), Some(&scale)).join("\n");
        assert!(!said.contains("brake"), "nothing of it waits: {said}");
    }

    #[test]
    fn a_recommendation_is_said_as_what_it_is() {
        let said = |at_risk| {
            of_worker(&WorkerView::from(rebound_proto::v1::Worker {
                id: 7,
                name: "i-1".into(),
                state: "active".into(),
                at_risk,
                ..rebound_proto::v1::Worker::default()
            }))
        };
        assert_eq!(said(false), "Worker 7, i-1: active.");
        assert!(said(true).starts_with("Worker 7, i-1: active. EC2 recommends"));
    }

    #[test]
    fn a_machine_says_why_it_was_bought_and_what_becomes_of_it() {
        let decision = |what: &str, launch, machine: &str, words: &str| Decision {
            what: what.into(),
            launch,
            machine: machine.into(),
            words: words.into(),
            ..Decision::default()
        };
        let decisions = [
            decision(
                "let-go",
                0,
                "i-1",
                "i-1: idle for longer than keeping it is worth",
            ),
            decision(
                "launch",
                64,
                "",
                "4 × c5.large@euw1-az1/spot: 300 of 500 photos would be late",
            ),
        ];
        let machine = Machine {
            id: "i-1".into(),
            launch: 64,
            ..Machine::default()
        };
        let said = of_machine(&machine, &decisions, 5).join("\n");
        assert!(
            said.contains("300 of 500 photos") && said.contains("idle for longer"),
            "{said}"
        );
        let said = of_machine(&machine, &[], 5).join("\n");
        assert!(said.contains("no longer kept"), "{said}");
    }
}
