//! `rebound operator environment`: each environment's share of the workers, its limits, and the places of its photos.

use std::time::Duration;

use clap::{Args, Subcommand};
use rebound_api::settings::EnvironmentView;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, duration, parse_duration};
use rebound_core::limits::{PRIORITY_MAX, WEIGHT_MAX};
use rebound_core::types::micros;
use rebound_proto::v1::SetEnvironmentRequest;

/// The subcommands of `rebound operator environment`.
#[derive(Debug, Subcommand)]
pub enum EnvironmentCommand {
    /// List environments with their usage and limits: all of them for admins, only their own for others
    List,
    /// Change an environment's share, limits or photo places, or create it; a limit of 0 restores the default from
    /// `rebound operator settings`
    Set(Box<SetArgs>),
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
    /// Add a place of photos: a folder, a bucket or a URL. Only this environment may use it, and the environment may
    /// use only its places. Repeatable
    #[arg(long, value_name = "PREFIX")]
    photos: Vec<String>,
    /// Remove a place of photos. Repeatable
    #[arg(long, value_name = "PREFIX")]
    remove_photos: Vec<String>,
    /// Let the environment's jobs write their results below this bucket or folder, as with `submit --to`. Repeatable
    #[arg(long, value_name = "PREFIX")]
    results: Vec<String>,
    /// Remove a place of results. Repeatable
    #[arg(long, value_name = "PREFIX")]
    remove_results: Vec<String>,
    /// The recogniser of visits that name none; at first `shelf`
    #[arg(long, value_name = "NAME")]
    recogniser: Option<String>,
    /// The priority of visits' photos that set none; at first 70. Above 50 they also go before other environments' bulk
    /// work
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=i64::from(PRIORITY_MAX)))]
    visit_priority: Option<u32>,
    /// The deadline of visits' photos that set none; at first 5m. With 0s they get none
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    visit_deadline: Option<Duration>,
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
                add_photos: args.photos,
                remove_photos: args.remove_photos,
                add_results: args.results,
                remove_results: args.remove_results,
                recogniser: args.recogniser,
                visit_priority: args.visit_priority,
                visit_deadline_us: args.visit_deadline.map(micros),
            };
            let limits = [change.max_waiting, change.max_jobs, change.max_given];
            let places = [
                &change.add_photos,
                &change.remove_photos,
                &change.add_results,
                &change.remove_results,
            ];
            let has_places = places.iter().any(|places| !places.is_empty());
            let has_terms = change.visit_priority.is_some() || change.visit_deadline_us.is_some();
            if change.weight.is_none()
                && !has_terms
                && limits == [None; 3]
                && !has_places
                && change.recogniser.is_none()
            {
                return Err(Failure::usage(
                    "nothing to change; name --weight, --max-waiting, --max-jobs, --max-given, --photos, --remove-photos, --results, --remove-results, --recogniser, --visit-priority or --visit-deadline",
                ));
            }
            let (name, adds) = (change.name.clone(), !change.add_photos.is_empty());
            let (names_recogniser, adds_results) =
                (change.recogniser.is_some(), !change.add_results.is_empty());
            let all = client.set_environment(change).await?;
            // A server of an earlier build ignores the fields that it does not know.
            if adds && all.iter().any(|one| one.name == name && one.photos.is_empty()) {
                return Err(Failure::failed(
                    "the leader's build knows no photo places; upgrade the servers",
                ));
            }
            if adds_results && all.iter().all(|environment| environment.results.is_empty()) {
                return Err(Failure::failed(
                    "the leader's build knows no places of results; upgrade the servers",
                ));
            }
            if names_recogniser && all.iter().any(|one| one.recogniser.is_empty()) {
                return Err(Failure::failed(
                    "the leader's build knows no recognisers of environments; upgrade the servers",
                ));
            }
            if has_terms && all.iter().any(|environment| environment.visit_priority.is_none()) {
                return Err(Failure::failed(
                    "the leader's build knows no priority or deadline of visits; upgrade the servers",
                ));
            }
            all
        }
    };
    let views: Vec<EnvironmentView> = environments.into_iter().map(Into::into).collect();
    ctx.out.many(&views, |out, views| {
        out.table(&mut environments_table(views))?;
        for view in views {
            for (what, places) in [("Photos", &view.photos), ("Results", &view.results)] {
                if !places.is_empty() {
                    out.line(&clean(&format!("{what} of {}: {}", view.name, places.join(" "))))?;
                }
            }
        }
        Ok(())
    })?;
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
        ("VISIT PRIORITY", Align::Right),
        ("DEADLINE", Align::Right),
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
            &view
                .visit_priority
                .map_or("-".into(), |priority| priority.to_string()),
            &view
                .visit_deadline_ms
                .map_or("-".into(), |ms| duration(ms * 1_000)),
        ]);
    }
    table
}
