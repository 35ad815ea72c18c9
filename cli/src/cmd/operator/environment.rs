//! `rebound operator environment`: each environment's share of the workers, and its limits.

use clap::{Args, Subcommand};
use rebound_api::settings::EnvironmentView;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table};
use rebound_core::limits::WEIGHT_MAX;
use rebound_proto::v1::SetEnvironmentRequest;

/// The subcommands of `rebound operator environment`.
#[derive(Debug, Subcommand)]
pub enum EnvironmentCommand {
    /// List environments with their usage and limits: all of them for admins, only their own for others
    List,
    /// Change an environment's share or limits, or create it; a limit of 0 restores the default from
    /// `rebound operator settings`
    Set(SetArgs),
}

/// Options of `rebound operator environment set`. What is left out stays as it is.
#[derive(Debug, Args)]
pub struct SetArgs {
    /// The environment's name
    name: String,
    /// The environment's fair-share weight: its share of the workers relative to other environments
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(WEIGHT_MAX)))]
    weight: Option<u32>,
    /// Maximum number of photos waiting in the queue
    #[arg(long, value_name = "N")]
    max_waiting: Option<u64>,
    /// Maximum number of jobs that have not ended
    #[arg(long, value_name = "N")]
    max_jobs: Option<u64>,
    /// Maximum number of photos assigned to workers at the same time
    #[arg(long, value_name = "N")]
    max_given: Option<u64>,
}

/// Runs a `rebound operator environment` command.
pub async fn run(ctx: &mut Context, command: EnvironmentCommand) -> Result<Exit, Failure> {
    let client = ctx.client();
    let environments = match command {
        EnvironmentCommand::List => client.environments().await?,
        EnvironmentCommand::Set(args) => {
            let change = SetEnvironmentRequest {
                timeout_us: 0,
                name: args.name,
                weight: args.weight,
                max_waiting: args.max_waiting,
                max_jobs: args.max_jobs,
                max_given: args.max_given,
            };
            let limits = [change.max_waiting, change.max_jobs, change.max_given];
            if change.weight.is_none() && limits == [None; 3] {
                return Err(Failure::usage(
                    "nothing to change; name --weight, --max-waiting, --max-jobs or --max-given",
                ));
            }
            client.set_environment(change).await?
        }
    };
    let views: Vec<EnvironmentView> = environments.into_iter().map(Into::into).collect();
    ctx.out
        .many(&views, |out, views| out.table(&mut environments_table(views)))?;
    Ok(Exit::Ok)
}

fn environments_table(views: &[EnvironmentView]) -> Table {
    let columns = [
        ("NAME", Align::Left),
        ("WEIGHT", Align::Right),
        ("WAITING", Align::Right),
        ("MOST", Align::Right),
        ("GIVEN", Align::Right),
        ("MOST", Align::Right),
        ("JOBS", Align::Right),
        ("MOST", Align::Right),
        ("KEYS", Align::Right),
        ("SUCCEEDED", Align::Right),
        ("FAILED", Align::Right),
    ];
    let mut table = Table::new(&columns);
    for view in views {
        table.row([
            &view.name,
            &view.weight.to_string(),
            &view.waiting.to_string(),
            &view.max_waiting.to_string(),
            &view.given.to_string(),
            &view.max_given.to_string(),
            &view.jobs.to_string(),
            &view.max_jobs.to_string(),
            &view.keys.to_string(),
            &view.succeeded.to_string(),
            &view.failed.to_string(),
        ]);
    }
    table
}
