//! `rebound job explain` and `rebound worker explain`: why a job is in its state, and why a machine was bought.

use rebound_api::jobs::JobView;
use rebound_api::sentences::{of_job, of_machine, of_worker};
use rebound_api::workers::WorkerView;
use rebound_client::ClientError;
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_proto::v1::Decision;
use serde::Serialize;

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
    let machine = scale.machines.iter().find(|one| one.worker == view.worker);
    let mut because = vec![of_worker(view)];
    match machine {
        None => because.push("It is on no machine that the cluster bought and that still runs.".to_owned()),
        Some(machine) => {
            let has_launch = |all: &[Decision]| {
                all.iter()
                    .any(|one| one.what == "launch" && one.launch == machine.launch)
            };
            let decisions = super::events::decisions(&client, 0, has_launch).await?;
            because.extend(of_machine(machine, &decisions, scale.now_us));
        }
    }
    print(ctx, because)?;
    Ok(Exit::Ok)
}

fn print(ctx: &mut Context, because: Vec<String>) -> Result<(), Failure> {
    let explanation = Explanation { because };
    ctx.out.one(&explanation, |out, explanation| {
        explanation.because.iter().try_for_each(|line| out.line(line))
    })?;
    Ok(())
}
