//! `rebound bench throughput --command`: runs the program `true` for each task, and compares the rate with the one at
//! which this machine can start that program without a cluster.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rebound_client::file_uri;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table};
use rebound_dev::local::{Layout, LocalCluster, round};
use rebound_proto::v1::JobSpec;
use serde::Serialize;

use super::baseline::{spawns_per_s, true_program};
use super::load::{Answers, Load, Photos};
use super::resources::{Machine, cores, seconds};
use super::throughput::{ThroughputArgs, through};
use super::{QUIET_WITHIN, or_logs, tls_mode};

/// Number of tasks in a round, if the command line gives none.
pub const TASKS: u64 = 4_000;
/// Slots of the agent in the second round.
const MANY_SLOTS: u32 = 64;
/// How long the machine's own rate of program starts is measured, before and after each round.
const SPAWN_FOR: Duration = Duration::from_secs(2);
/// The recogniser's name.
const NAME: &str = "true";

#[derive(Debug, Serialize)]
struct Figures {
    bench: &'static str,
    machine: Machine,
    servers: u64,
    rounds: Vec<Round>,
}

/// The results of one round of the benchmark, which runs a single agent with a fixed number of slots.
#[derive(Debug, Serialize)]
struct Round {
    slots: u32,
    tasks: u64,
    wall_s: f64,
    tasks_per_s: f64,
    /// Programs that this machine starts per second without the cluster, before and after the round.
    spawns_per_s: [f64; 2],
    /// Tasks a second, divided by the mean of both values of `spawns_per_s`.
    ratio: f64,
}

/// Runs `rebound bench throughput --command` in two rounds: first with one slot for each processor, then with
/// [`MANY_SLOTS`] slots.
pub async fn run(ctx: &mut Context, args: &ThroughputArgs) -> Result<Exit, Failure> {
    let dir = args.cluster.servers.open_dir()?;
    let machine = Machine::here(dir.path());
    let rounds = rounds(args, dir.path()).await;
    let rounds = or_logs(ctx, dir, rounds)?;
    let figures = Figures {
        bench: "throughput --command",
        machine,
        servers: args.cluster.servers.count,
        rounds,
    };
    show(ctx, &figures)?;
    Ok(Exit::Ok)
}

async fn rounds(args: &ThroughputArgs, dir: &Path) -> Result<Vec<Round>, Failure> {
    let mut rounds = Vec::new();
    for slots in [cores() as u32, MANY_SLOTS] {
        let place = dir.join(format!("{slots}-slots"));
        rounds.push(round_of(args, &place, slots).await?);
    }
    Ok(rounds)
}

async fn round_of(args: &ThroughputArgs, dir: &Path, slots: u32) -> Result<Round, Failure> {
    let failed = |error: std::io::Error| Failure::failed(format!("{}: {error}", dir.display()));
    let folder = dir.join("recognisers").join(NAME);
    std::fs::create_dir_all(&folder).map_err(failed)?;
    let program = true_program()?;
    let manifest = format!(
        "format = 1\nname = \"{NAME}\"\nkind = \"command\"\n\n[command]\nprogram = [\"{}\"]\nsilent = true\n",
        program.display()
    );
    std::fs::write(folder.join("manifest.toml"), manifest).map_err(failed)?;
    let photo = dir.join("photo.jpg");
    std::fs::write(&photo, b"no program looks at it").map_err(failed)?;
    let mut cluster = LocalCluster::start(&layout(args, dir, slots), dir).await?;
    let round = measured(&mut cluster, args, slots, &program, file_uri(&photo)).await;
    cluster.stop().await;
    round
}

fn layout(args: &ThroughputArgs, dir: &Path, slots: u32) -> Layout {
    Layout {
        cluster: "bench".into(),
        servers: args.cluster.servers.count,
        workers: 1,
        slots,
        recogniser: Some((dir.join("recognisers"), NAME.to_owned())),
        tls: tls_mode(args.tls),
        ..Layout::default()
    }
}

async fn measured(
    cluster: &mut LocalCluster,
    args: &ThroughputArgs,
    slots: u32,
    program: &Path,
    uri: String,
) -> Result<Round, Failure> {
    cluster.leader(QUIET_WITHIN).await?;
    cluster.start_workers().await?;
    let spec = JobSpec {
        recogniser: NAME.into(),
        ..JobSpec::default()
    };
    // Recognisers start on first use, so warm them up before the measurement.
    let all = |tasks| Arc::new(Load::halves(tasks, Photos::Same(uri.clone())));
    let warm_up = all(u64::from(slots) * 4);
    through(cluster, warm_up, spec.clone(), Answers::Null, args.at_once).await?;
    let before = own_rate(program).await?;
    let tasks = args.tasks.unwrap_or(TASKS);
    let times = through(cluster, all(tasks), spec, Answers::Null, args.at_once).await?;
    let after = own_rate(program).await?;
    let tasks_per_s = tasks as f64 / times.wall.as_secs_f64();
    Ok(Round {
        slots,
        tasks,
        wall_s: seconds(times.wall),
        tasks_per_s: round(tasks_per_s, 1),
        spawns_per_s: [before, after],
        ratio: round(tasks_per_s * 2.0 / (before + after), 3),
    })
}

async fn own_rate(program: &Path) -> Result<f64, Failure> {
    let program = program.to_owned();
    tokio::task::spawn_blocking(move || spawns_per_s(&program, SPAWN_FOR))
        .await
        .map_err(|error| Failure::failed(format!("the yardstick ended early: {error}")))?
}

fn show(ctx: &mut Context, figures: &Figures) -> Result<(), Failure> {
    ctx.out.one(figures, |out, figures| {
        let columns = [
            ("SLOTS", Align::Right),
            ("TASKS", Align::Right),
            ("SECONDS", Align::Right),
            ("TASKS/S", Align::Right),
            ("SPAWNS/S BEFORE", Align::Right),
            ("AFTER", Align::Right),
            ("RATIO", Align::Right),
        ];
        let mut table = Table::new(&columns);
        for one in &figures.rounds {
            table.row([
                one.slots.to_string(),
                one.tasks.to_string(),
                format!("{:.2}", one.wall_s),
                format!("{:.0}", one.tasks_per_s),
                format!("{:.0}", one.spawns_per_s[0]),
                format!("{:.0}", one.spawns_per_s[1]),
                format!("{:.2}", one.ratio),
            ]);
        }
        out.table(&mut table)
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use rebound_scheduler::config::TlsMode;

    use super::*;

    #[derive(Parser)]
    struct Bench {
        #[command(flatten)]
        args: ThroughputArgs,
    }

    #[test]
    fn connections_are_encrypted_if_that_is_asked_for() {
        for (line, mode) in [
            ("bench --command", TlsMode::Off),
            ("bench --command --tls", TlsMode::Required),
        ] {
            let bench = Bench::parse_from(line.split(' '));
            assert_eq!(layout(&bench.args, Path::new("/tmp"), 2).tls, mode);
        }
    }
}
