//! `rebound bench history`: measures what ended jobs cost a server: memory, and time to come back after a crash.

use std::os::fd::AsRawFd as _;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use rebound_agent_protocol::usage::Usage;
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table};
use rebound_dev::local::{LocalCluster, Quantiles, round};
use serde::Serialize;
use tokio::time::Instant;

use super::baseline::WithSyncs;
use super::cluster::ClusterArgs;
use super::load::{JobPart, Load, Photos};
use super::queue::{WITHIN, a_follower, submit_load};
use super::resources::{Machine, mib};
use super::{QUIET_WITHIN, with_syncs};

/// Fewest and most jobs in one run of the benchmark.
const JOBS: std::ops::RangeInclusive<u64> = 100..=3_500_000;
/// The jobs belong to this many environments in turn. Each may have only a million idempotency keys.
const ENVIRONMENTS: usize = 4;
/// Number of restarts of each kind for each length of the history. The median counts.
const RESTARTS: usize = 3;
/// Most jobs that a server misses while it is without power.
const MISSED_MAX: u64 = 1_000;
/// Pause between two questions to a starting server.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Options of `rebound bench history`.
#[derive(Clone, Debug, Args)]
pub struct HistoryArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Ended jobs in the long history, of one photo each; the short history has a tenth of them
    #[arg(long, value_name = "N", default_value_t = 1_500_000)]
    pub jobs: u64,
}

/// The results of `rebound bench history`.
#[derive(Debug, Serialize)]
struct Figures {
    bench: &'static str,
    machine: Machine,
    servers: u64,
    /// Jobs that ended while the server was without power.
    missed_jobs: u64,
    short: Costs,
    long: Costs,
    /// Each figure of the long history, divided by that of the short one.
    ratio: Costs,
}

/// What a history of one length costs.
#[derive(Debug, Serialize)]
struct Costs {
    jobs: f64,
    /// Resident memory of the largest server, right after the jobs have ended.
    rss_mib: f64,
    /// Processor time of a killed follower from its start until it answers, in seconds.
    start_cpu_s: f64,
    /// Time from the start of a follower that lost power until it has caught up, in seconds.
    catch_up_s: f64,
}

/// Runs `rebound bench history`.
pub async fn run(ctx: &mut Context, args: HistoryArgs) -> Result<Exit, Failure> {
    args.cluster.check()?;
    if args.cluster.servers.count == 1 {
        return Err(Failure::usage("must be 3 or 5: a follower is restarted").at("--servers"));
    }
    if !JOBS.contains(&args.jobs) {
        return Err(Failure::usage(format!("must be {} to {}", JOBS.start(), JOBS.end())).at("--jobs"));
    }
    let dir = args.cluster.servers.open_dir()?;
    let machine = Machine::here(dir.path());
    let measure =
        async |ctx: &mut Context, cluster: &mut LocalCluster| measured(ctx, cluster, &args, machine).await;
    let figures = with_syncs(ctx, &args.cluster.layout(), dir, measure).await?;
    show(ctx, &figures)?;
    Ok(Exit::Ok)
}

async fn measured(
    ctx: &mut Context,
    cluster: &mut LocalCluster,
    args: &HistoryArgs,
    machine: Machine,
) -> Result<Figures, Failure> {
    cluster.leader(QUIET_WITHIN).await?;
    cluster.start_workers().await?;
    let client = cluster.client();
    let clients = (1..=ENVIRONMENTS).map(|number| client.in_environment(&format!("bench-{number}")));
    let mut history = History {
        clients: clients.collect::<Result<_, _>>()?,
        cluster,
        jobs: 0,
    };
    let missed_jobs = MISSED_MAX.min(args.jobs / 100);
    let short = history.costs_at(args.jobs / 10, missed_jobs).await?;
    ctx.out.note(&format!("measured with {} ended jobs", short.jobs));
    let long = history.costs_at(args.jobs, missed_jobs).await?;
    let ratio = |of: fn(&Costs) -> f64| round(of(&long) / of(&short).max(1e-3), 2);
    Ok(Figures {
        bench: "history",
        machine,
        servers: args.cluster.servers.count,
        missed_jobs,
        ratio: Costs {
            jobs: ratio(|costs| costs.jobs),
            rss_mib: ratio(|costs| costs.rss_mib),
            start_cpu_s: ratio(|costs| costs.start_cpu_s),
            catch_up_s: ratio(|costs| costs.catch_up_s),
        },
        short,
        long,
    })
}

/// A cluster whose history grows.
struct History<'a> {
    cluster: &'a mut LocalCluster,
    clients: Vec<Client>,
    /// How many jobs were submitted so far.
    jobs: u64,
}

impl History<'_> {
    async fn submit(&mut self, jobs: u64) -> Result<(), Failure> {
        let numbers = self.jobs..self.jobs + jobs;
        let load = Load {
            small: numbers.map(|first| JobPart { first, count: 1 }).collect(),
            large: Vec::new(),
            photos: Photos::Numbered,
        };
        self.jobs += jobs;
        submit_load(&self.clients, load, 0).await
    }

    /// Lets the history grow to this many jobs, and measures it.
    async fn costs_at(&mut self, jobs: u64, missed: u64) -> Result<Costs, Failure> {
        self.submit(jobs - self.jobs).await?;
        self.cluster.await_idle(WITHIN).await?;
        let mut rss = 0;
        for at in 0..self.cluster.addresses().len() {
            rss = self.usage(at)?.rss.max(rss);
        }
        let (mut starts, mut returns) = (Vec::new(), Vec::new());
        for _ in 0..RESTARTS {
            starts.push(self.kill().await?.as_secs_f64());
            returns.push(self.cut_power(missed).await?.as_secs_f64());
        }
        Ok(Costs {
            jobs: jobs as f64,
            rss_mib: mib(rss),
            start_cpu_s: Quantiles::of(starts, 2).p50,
            catch_up_s: Quantiles::of(returns, 2).p50,
        })
    }

    fn usage(&self, at: usize) -> Result<Usage, Failure> {
        let name = format!("server {}", at + 1);
        let process = self.cluster.pids().into_iter().find(|(one, _)| *one == name);
        let usage = process.and_then(|(_, id)| Usage::of(id));
        usage.ok_or_else(|| Failure::failed(format!("{name} is gone")))
    }

    /// Kills a follower and starts it again. Returns its processor time until it answers.
    async fn kill(&mut self) -> Result<Duration, Failure> {
        let at = a_follower(self.cluster).await?;
        self.cluster.kill_server(at);
        self.cluster.start_server(at, false)?;
        let (client, until) = (self.cluster.client(), Instant::now() + WITHIN);
        while client.status_of(&self.cluster.addresses()[at]).await.is_err() {
            self.cluster.check_alive()?;
            if Instant::now() > until {
                return Err(Failure::timeout(format!("server {} did not start", at + 1)));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let used = self.usage(at)?.cpu();
        self.check_same_state().await?;
        Ok(used)
    }

    /// Kills a follower, submits `missed` jobs, and starts it with none of its files in the page cache. Returns the
    /// time until it has caught up.
    async fn cut_power(&mut self, missed: u64) -> Result<Duration, Failure> {
        let at = a_follower(self.cluster).await?;
        self.cluster.kill_server(at);
        self.submit(missed).await?;
        let dir = self.cluster.data_dirs()[at].clone();
        evict(&dir).map_err(|error| Failure::failed(format!("{}: {error}", dir.display())))?;
        let begun = Instant::now();
        self.cluster.start_server(at, false)?;
        self.cluster.await_caught_up(at, WITHIN).await?;
        let took = begun.elapsed();
        self.check_same_state().await?;
        Ok(took)
    }

    /// Waits until the cluster is idle. Fails if two servers have applied the same entries, and their digests differ.
    async fn check_same_state(&mut self) -> Result<(), Failure> {
        let leader = self.cluster.await_idle(WITHIN).await?;
        for (at, status) in self.cluster.statuses().await {
            if status.applied == leader.applied && status.digest != leader.digest {
                let why = format!("server {} has another state than the leader", at + 1);
                return Err(Failure::failed(why));
            }
        }
        Ok(())
    }
}

/// Removes a directory's files from the page cache, as a loss of power does.
fn evict(dir: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let file = std::fs::File::open(entry?.path())?;
        // The kernel keeps pages that are not written yet.
        file.sync_all()?;
        // SAFETY: the descriptor is open, and the call touches no memory of this process.
        match unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) } {
            0 => {}
            code => return Err(std::io::Error::from_raw_os_error(code)),
        }
    }
    Ok(())
}

fn show(ctx: &mut Context, figures: &WithSyncs<Figures>) -> Result<(), Failure> {
    ctx.out.one(figures, |out, WithSyncs { figures, .. }| {
        let mut table = Table::new(&[
            ("", Align::Left),
            ("SHORT HISTORY", Align::Right),
            ("LONG HISTORY", Align::Right),
            ("RATIO", Align::Right),
        ]);
        let mut row = |name: &str, of: fn(&Costs) -> f64| {
            let [short, long, ratio] =
                [&figures.short, &figures.long, &figures.ratio].map(|all| of(all).to_string());
            table.row([name.to_owned(), short, long, ratio]);
        };
        row("ended jobs", |costs| costs.jobs);
        row("memory of the largest server, MiB", |costs| costs.rss_mib);
        row("processor time until it answers after a kill, s", |costs| {
            costs.start_cpu_s
        });
        row("caught up after a power cut, s", |costs| costs.catch_up_s);
        out.table(&mut table)
    })?;
    Ok(())
}
