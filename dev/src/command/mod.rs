//! `rebound dev`: starts a whole cluster on this machine, sends a burst of photos through it, kills processes on
//! request, and prints figures measured from outside the servers. Start with [`run`].

pub mod audit;
pub mod burst;
pub mod demo;
pub mod fetch;
mod figures;
mod kills;
mod labels;
pub mod market;
mod policy;
pub mod probe;
mod progress;
mod visit;
mod web;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::ignored;
use rebound_console::output::counted;
use rebound_console::photo::{ENDINGS, is_photo};
use rebound_console::plant::PlantArgs;
use rebound_console::sibling;
use rebound_scheduler::config::{LogConfig, TlsMode};

use self::labels::Labels;
use crate::local::network::{AGENTS_MAX, Network, TOOLS};
use crate::local::{DataDir, Layout, LocalCluster, call_failed, root};
use crate::photos::DEFAULT_QUALITY;
use crate::photos::render::{RenderOptions, render};

/// Photos per job. A job stands for one store visit.
pub const PHOTOS_PER_JOB: usize = 12;
/// Largest value of `--burst`, the number of photos to submit.
const BURST_MAX: u64 = 1_000_000;
/// Maximum number of photos that are rendered if the user names no folder.
const RENDERED_MAX: u64 = 24;
/// Width and height of rendered photos, in pixels. At this size, the capital letters of brand names are at least 16
/// pixels high.
const RENDERED_SIZE: (u32, u32) = (1024, 768);
/// The recognisers that ship and whose results are the input for shelf reports.
const FOR_REPORTS: [&str; 3] = ["shelf", fetch::LARGE, "shelf-text"];
/// Time limit of a photo with those recognisers, in µs. Their own limit of a minute is too short on a busy machine.
const PHOTO_TIMEOUT_US: u64 = 300_000_000;
/// Timeout of two waits: for the cluster to become idle, and for it to elect its first leader.
const QUIET_WITHIN: Duration = Duration::from_secs(120);

/// The options that only a cluster without a market uses. A market brings its own photos and machines.
const NOT_FOR_MARKET: [&str; 9] = [
    "workers",
    "slots",
    "photos",
    "recogniser",
    "burst",
    "kill-leader",
    "kill-worker",
    "kill-follower",
    "compact-every",
];

/// Options of `rebound dev`.
#[derive(Clone, Debug, Args)]
pub struct DevArgs {
    /// Number of servers: 1, 3 or 5
    #[arg(long, value_name = "N", default_value_t = 3)]
    pub servers: u64,
    /// Number of agents
    #[arg(long, value_name = "N", default_value_t = 2)]
    pub workers: u64,
    /// Photos that one agent works on at the same time
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub slots: u32,
    /// Folder of photos, used in order and repeated if the burst needs more; rendered photos by default
    #[arg(long, value_name = "DIR")]
    pub photos: Option<PathBuf>,
    /// The recogniser: the name of a folder in the recognisers' folder, or noop
    #[arg(long, value_name = "NAME", default_value = "noop")]
    pub recogniser: String,
    /// The recognisers' folder; by default looked for beside the program and in the working tree
    #[arg(long, value_name = "DIR", env = "REBOUND_RECOGNISERS")]
    pub recognisers: Option<PathBuf>,
    /// Number of photos, submitted in jobs of 12; 0 submits nothing and keeps the cluster running until interrupted
    #[arg(long, value_name = "N", default_value_t = 240)]
    pub burst: u64,
    /// Kill the leader once this percentage of the results is recorded
    #[arg(long, value_name = "PERCENT")]
    pub kill_leader: Option<u8>,
    /// Kill a worker once this percentage of the results is recorded
    #[arg(long, value_name = "PERCENT")]
    pub kill_worker: Option<u8>,
    /// Kill a follower once this percentage of the results is recorded, and restart it once the leader has removed log
    /// entries that the follower lacks, so that it needs a snapshot. Needs --compact-every
    #[arg(long, value_name = "PERCENT", requires = "compact_every")]
    pub kill_follower: Option<u8>,
    /// Cut off about half of the log each time it has this many entries; the cut entries are kept aside for the audit
    #[arg(long, value_name = "ENTRIES")]
    pub compact_every: Option<u64>,
    /// Invent this many months of weekly visits, for head office's views
    #[arg(long, value_name = "N", conflicts_with = "market")]
    pub invent_months: Option<u32>,
    /// To how many stores
    #[arg(long, value_name = "N", default_value_t = 200, requires = "invent_months")]
    pub invent_stores: u32,
    /// Keep the cluster running after the burst, until interrupted
    #[arg(long)]
    pub keep: bool,
    /// Do not encrypt connections. Otherwise servers, workers and this program use TLS, with a certificate authority
    /// made for this run; other programs on this machine may still connect without TLS
    #[arg(long)]
    pub no_tls: bool,
    /// Give each server, each worker and this program a network namespace with an IP address of its own, like separate
    /// hosts. Needs root on Linux
    #[arg(long, conflicts_with_all = ["no_tls", "market", "web_port", "web_host"])]
    pub hosts: bool,
    /// Folder for the data of all processes; a temporary one by default
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    #[command(flatten)]
    web: web::WebArgs,
    #[command(flatten)]
    plant: PlantArgs,
    #[command(
        flatten,
        next_help_heading = "With --market: machines that the cluster buys on a local cloud"
    )]
    pub market: market::MarketArgs,
    #[command(flatten, next_help_heading = "How that market is played")]
    pub live: market::LiveArgs,
}

/// Runs `rebound dev`.
pub async fn run(ctx: &mut Context, args: DevArgs) -> Result<Exit, Failure> {
    if let Some(path) = args.market.market.clone() {
        check_servers(&args)?;
        ignored::note_typed(&mut ctx.out, &NOT_FOR_MARKET, "with --market");
        return market::run(ctx, &args, &path).await;
    }
    check(&args)?;
    if args.hosts {
        let entered = root::enter(&["--net"], &TOOLS);
        entered.map_err(|why| Failure::usage(why).at("--hosts"))?;
    }
    // With --hosts, nothing outside this program's network namespace could reach the port.
    let port = if args.hosts {
        None
    } else {
        Some(args.web.bind().await?)
    };
    let kept = DataDir::open(args.data_dir.as_ref(), "rebound-dev-")?;
    let mut layout = layout(ctx, &args)?;
    let _network = args.hosts.then(|| separate(&mut layout)).transpose()?;
    let photos = photos(ctx, args.photos.as_deref(), args.burst, kept.path())?;
    let labels = labels(ctx, &args, &photos)?;
    ctx.out.note(&format!(
        "Starting {} and {} with {}; data in {}",
        counted(args.servers, "server"),
        counted(args.workers, "worker"),
        counted(u64::from(args.slots), "slot"),
        kept.path().display()
    ));
    let mut cluster = LocalCluster::start(&layout, kept.path()).await?;
    cluster.leader(QUIET_WITHIN).await?;
    cluster.start_workers().await?;
    visit::use_recogniser(ctx, &cluster.client(), &args.recogniser).await;

    if let Some(months) = args.invent_months {
        let visits = cluster.client().invent_visits(args.invent_stores, months).await?;
        ctx.out.note(&format!(
            "Invented {}; try `rebound insight share --by brand`",
            counted(visits, "visit")
        ));
    }
    ctx.out
        .note(&format!("The cluster is up: {}", cluster.addresses().join(",")));
    if let Some(port) = port {
        let access = web::open(ctx, port, &cluster).await?;
        // After a burst, the one document of the output is its figures.
        if args.burst == 0 {
            ctx.out.one(&access, |_, _| Ok(()))?;
            ctx.out.flush()?;
        }
    }
    if args.burst == 0 {
        keep_running(ctx, &cluster).await;
        cluster.stop().await;
        return Ok(Exit::Ok);
    }
    let seen = burst::run(ctx, &mut cluster, &args, &photos).await;
    let reports = FOR_REPORTS.contains(&args.recogniser.as_str()) && args.photos.is_none();
    let outcome = async {
        let seen = seen?;
        let page = if reports {
            let client = cluster.client();
            let visit = visit::Visit::render(kept.path()).await?;
            let job = visit.submit(ctx, &client, &args.recogniser).await?;
            client.wait_for(job).await.map_err(call_failed("watch"))?;
            Some(visit.show_report(ctx, &client).await?)
        } else {
            None
        };
        let exit = finish(ctx, &mut cluster, &args, seen, labels.as_ref()).await?;
        if let Some(page) = page {
            let page = page.display();
            ctx.out
                .note(&format!("The visit's report, as a page for phones: {page}"));
        }
        Ok(exit)
    };
    let outcome = outcome.await;
    if !matches!(outcome, Ok(Exit::Ok)) {
        ctx.out
            .note(&format!("The processes' logs are in {}", kept.keep().display()));
    }
    cluster.stop().await;
    outcome
}

/// What the client saw while the cluster worked on the photos of `--burst`.
pub struct BurstOutcome {
    /// The submitted jobs, as the client saw them.
    pub burst: burst::Burst,
    /// The answered writes of the probe, a client that writes every 10 ms to measure how long a failover takes. Empty
    /// without `--kill-leader`.
    pub probe: probe::Answers,
    /// The processes that were killed, and when.
    pub kills: Vec<kills::Killed>,
}

async fn finish(
    ctx: &mut Context,
    cluster: &mut LocalCluster,
    args: &DevArgs,
    outcome: BurstOutcome,
    labels: Option<&Labels>,
) -> Result<Exit, Failure> {
    let last = cluster.await_idle(QUIET_WITHIN).await?;
    let acked = outcome.burst.acknowledged(&cluster.client()).await?;
    if args.keep {
        keep_running(ctx, cluster).await;
        let ended = cluster.restart_dead()?;
        if ended > 0 {
            let what = if ended == 1 { "1 process" } else { "Some processes" };
            ctx.out.note(&format!(
                "{what} had ended meanwhile, and started again for the last checks"
            ));
            cluster.await_idle(QUIET_WITHIN).await?;
        }
    }
    // Stopping an agent adds an entry to the cluster's log. All servers must have these entries before they stop.
    cluster.stop_agents().await;
    cluster.await_idle(QUIET_WITHIN).await?;
    cluster.stop().await;
    let dirs = cluster.data_dirs();
    let (audit, results) = tokio::task::spawn_blocking(move || {
        let audit = audit::audit(&dirs, &acked)?;
        let results: Vec<_> = acked.into_iter().map(|one| one.results).collect();
        Ok::<_, Failure>((audit, results))
    })
    .await
    .map_err(|error| Failure::failed(format!("the audit ended early: {error}")))??;
    let figures = figures::of(labels, &outcome, &results, &last, &audit);
    figures::show(ctx, args, &figures, &results)?;
    Ok(if figures.is_good(args) {
        Exit::Ok
    } else {
        Exit::Failed
    })
}

async fn keep_running(ctx: &mut Context, cluster: &LocalCluster) {
    let servers = cluster.addresses().join(",");
    ctx.out.note("Still up until Ctrl-C. Talk to it:");
    ctx.out.note(&format!("  export REBOUND_SERVERS={servers}"));
    ctx.out
        .note("  rebound operator status; rebound worker list; rebound job list");
    for (name, id) in cluster.pids() {
        ctx.out.note(&format!("  {name}: process {id}"));
    }
    let _ = tokio::signal::ctrl_c().await;
}

/// Gives each process of the cluster its own network namespace, like a separate host. Requires TLS: without it, servers
/// accept no connections from other hosts.
fn separate(layout: &mut Layout) -> Result<Network, Failure> {
    let network = Network::make(layout.servers as u8, layout.workers as u8)?;
    (layout.server_hosts, layout.agent_hosts) = (network.servers_at(), network.agents_at());
    layout.own = Some(Network::OWN);
    layout.tls = TlsMode::Required;
    Ok(network)
}

fn check_servers(args: &DevArgs) -> Result<(), Failure> {
    match args.servers {
        1 | 3 | 5 => Ok(()),
        _ => Err(
            Failure::usage("must be 1, 3 or 5: an even number of servers survives no more losses than the odd number below it")
                .at("--servers"),
        ),
    }
}

fn check(args: &DevArgs) -> Result<(), Failure> {
    args.plant.check().map_err(Failure::failed)?;
    check_servers(args)?;
    if args.workers == 0 || args.workers > 64 {
        return Err(Failure::usage("must be 1 to 64").at("--workers"));
    }
    if args.hosts && args.workers > AGENTS_MAX {
        return Err(Failure::usage(format!("must be at most {AGENTS_MAX} with --hosts")).at("--workers"));
    }
    if args.slots == 0 || args.slots > rebound_core::limits::SLOTS_MAX {
        return Err(Failure::usage("must be 1 to 1024").at("--slots"));
    }
    if args.burst > BURST_MAX {
        return Err(Failure::usage(format!("must be at most {BURST_MAX}")).at("--burst"));
    }
    let percents = [
        ("--kill-leader", args.kill_leader),
        ("--kill-worker", args.kill_worker),
    ];
    for (flag, percent) in percents
        .into_iter()
        .chain([("--kill-follower", args.kill_follower)])
    {
        if percent.is_some_and(|percent| percent == 0 || percent > 90) {
            return Err(Failure::usage("must be 1 to 90: there must be work before and after").at(flag));
        }
    }
    let kills = args.kill_leader.or(args.kill_worker).or(args.kill_follower);
    if kills.is_some() && args.recogniser == "noop" {
        let why =
            "noop is too fast: no process could be killed while it has photos; name another --recogniser";
        return Err(Failure::usage(why).at("--recogniser"));
    }
    if args.servers == 1 && (args.kill_leader.is_some() || args.kill_follower.is_some()) {
        return Err(
            Failure::usage("must be at least 3, so that the others can go on without one").at("--servers"),
        );
    }
    if args.workers == 1 && args.kill_worker.is_some() {
        return Err(Failure::usage("must be at least 2 for --kill-worker").at("--workers"));
    }
    Ok(())
}

/// Whether the cluster's connections are encrypted. If they are, other programs on this machine may still connect
/// without TLS.
fn tls(args: &DevArgs) -> TlsMode {
    if args.no_tls {
        TlsMode::Off
    } else {
        TlsMode::Optional
    }
}

fn layout(ctx: &mut Context, args: &DevArgs) -> Result<Layout, Failure> {
    let name = &args.recogniser;
    let folder = (name != "noop").then(|| recognisers(ctx, args.recognisers.as_deref(), name));
    Ok(Layout {
        cluster: "dev".into(),
        servers: args.servers,
        workers: args.workers,
        slots: args.slots,
        recogniser: folder.transpose()?.map(|dir| (dir, name.clone())),
        log: LogConfig {
            keep: args.compact_every.unwrap_or(LogConfig::default().keep),
            archive: true,
        },
        tls: tls(args),
        web: !args.hosts,
        proxies: true,
        ..Layout::default()
    })
}

/// The folders to search for the built-in recognisers, in order. The first is beside the program, as in a package. The
/// second is `agent/recognisers` in the clone where the program was built, if that folder exists. The last is
/// `agent/recognisers` in the working directory.
fn shipped(beside: PathBuf) -> Vec<PathBuf> {
    let in_clone = |clone: &Path| clone.join("agent/recognisers");
    let above = beside.ancestors().skip(1).map(in_clone);
    let built = above.filter(|folder| folder.is_dir()).take(1).collect::<Vec<_>>();
    [vec![beside.clone()], built, vec![in_clone(Path::new(""))]].concat()
}

/// The folder that contains the recogniser `name`: the one that the user has `named`, or one with those that ship.
pub fn recognisers(ctx: &mut Context, named: Option<&Path>, name: &str) -> Result<PathBuf, Failure> {
    let tried: Vec<PathBuf> = match named {
        Some(dir) => vec![dir.to_owned()],
        None => shipped(sibling::program("recognisers")?),
    };
    let found = tried.iter().find(|dir| {
        let recogniser = dir.join(name);
        // If the user named the folder, check only for the recogniser's manifest. The agents report any other missing
        // files.
        match named {
            Some(_) => recogniser.join("manifest.toml").exists(),
            None => fetch::is_whole(&recogniser),
        }
    });
    if let Some(dir) = found {
        return Ok(dir.canonicalize().unwrap_or_else(|_| dir.clone()));
    }
    let fetched = match named {
        Some(_) => None,
        None if name == fetch::LARGE => Some(fetch::large(recognisers(ctx, None, "shelf")?)?),
        None => fetch::fetch(name, &mut |text| ctx.out.note(text))?,
    };
    match fetched {
        Some(dir) => Ok(dir),
        None => {
            let tried = tried
                .iter()
                .map(|dir| dir.display().to_string())
                .collect::<Vec<_>>()
                .join(", ");
            let why = format!(
                "no recogniser {name:?} in {tried}; packages have recognisers in /opt/rebound/recognisers, clones of the \
                 project in agent/recognisers: name such a folder with --recognisers"
            );
            Err(Failure::usage(why).at("--recogniser"))
        }
    }
}

/// Reads the expected labels of the user's photos from `labels.csv` in their folder, if that file exists. The labels
/// serve to measure the recogniser's accuracy.
fn labels(ctx: &mut Context, args: &DevArgs, photos: &[PathBuf]) -> Result<Option<Labels>, Failure> {
    let Some(dir) = &args.photos else { return Ok(None) };
    let labels = Labels::read(dir)?;
    if let Some(labels) = &labels {
        let has_label = |photo: &&PathBuf| labels.is_right(&photo.to_string_lossy(), None).is_some();
        let (known, all) = (photos.iter().filter(has_label).count(), photos.len());
        let table = dir.join("labels.csv");
        match known {
            0 => ctx.out.note(&format!(
                "{} names none of the photos there, so there is no accuracy",
                table.display()
            )),
            _ if known < all => ctx.out.note(&format!(
                "{} names {known} of the {all} photos there; the accuracy is that of these",
                table.display()
            )),
            _ => {}
        }
    }
    Ok(labels)
}

/// The paths of the photos to submit: those in the user's folder, or rendered ones.
fn photos(ctx: &mut Context, named: Option<&Path>, burst: u64, data: &Path) -> Result<Vec<PathBuf>, Failure> {
    let dir = match named {
        Some(dir) => dir.to_owned(),
        None if burst == 0 => return Ok(Vec::new()),
        None => {
            let out = data.join("photos");
            let count = burst.clamp(1, RENDERED_MAX) as u32;
            ctx.out
                .note(&format!("Rendering {count} shelves into {}", out.display()));
            let size = RENDERED_SIZE;
            let options = RenderOptions {
                out: out.clone(),
                count,
                seed: 1,
                width: size.0,
                height: size.1,
                quality: DEFAULT_QUALITY,
            };
            render(&options).map_err(|error| Failure::failed(error.to_string()))?;
            out
        }
    };
    let at = |error: std::io::Error| Failure::usage(format!("{}: {error}", dir.display())).at("--photos");
    let dir = dir.canonicalize().map_err(at)?;
    let mut found = Vec::new();
    for entry in std::fs::read_dir(&dir).map_err(at)? {
        let path = entry.map_err(at)?.path();
        if is_photo(&path) {
            found.push(path);
        }
    }
    found.sort();
    if found.is_empty() {
        Err(Failure::usage(format!(
            "{} has no photos ({})",
            dir.display(),
            ENDINGS.join(", ")
        ))
        .at("--photos"))
    } else {
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognisers_are_found_from_a_program_that_was_built_in_a_clone() {
        let clone = tempfile::tempdir().expect("a folder");
        let own = clone.path().join("agent/recognisers");
        std::fs::create_dir_all(&own).expect("a folder of ours");
        let beside = clone.path().join("target/release/recognisers");
        let all = shipped(beside.clone());
        assert_eq!(all, [beside, own, PathBuf::from("agent/recognisers")]);
    }
}
