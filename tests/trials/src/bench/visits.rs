//! `rebound bench visits`: measures what months of visits cost a server: memory, its start, and lists.

use clap::{Args, value_parser};
use rebound_agent_protocol::usage::Usage;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table};
use rebound_core::version::{Versions, WEB};
use rebound_dev::local::{DataDir, Layout, LocalCluster, Quantiles, call_failed, round};
use rebound_proto::v1;
use serde::Serialize;
use tokio::time::Instant;

use super::baseline::WithSyncs;
use super::customer::{self, Customer};
use super::queue::WITHIN;
use super::resources::{Machine, mib};
use super::with_syncs;

const CLUSTER: &str = "bench";
/// How many reps' and stores' lists are read, each once.
const LISTS: u64 = 50;
/// The visits on a list's first page.
const PAGE: u32 = 100;

/// Options of `rebound bench visits`.
#[derive(Clone, Debug, Args)]
pub struct VisitsArgs {
    /// Visits a day
    #[arg(long, value_name = "N", default_value_t = 6_000, value_parser = value_parser!(u64).range(1..=40_000))]
    visits: u64,
    /// Days of history
    #[arg(long, value_name = "N", default_value_t = 90, value_parser = value_parser!(u64).range(1..=400))]
    days: u64,
    /// Photos of each visit
    #[arg(long, value_name = "N", default_value_t = 12, value_parser = value_parser!(u64).range(1..=500))]
    photos: u64,
    /// The cluster's version; below 12, all visits stay in memory [default: the newest]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(i64::from(WEB)..=i64::from(Versions::OURS.newest)))]
    cluster_version: Option<u16>,
    /// Folder for the server's data; a temporary one if not given
    #[arg(long, value_name = "DIR")]
    data_dir: Option<std::path::PathBuf>,
}

/// The results of `rebound bench visits`.
#[derive(Debug, Serialize)]
struct Figures {
    bench: &'static str,
    machine: Machine,
    visits: u64,
    /// Time to write the history.
    build_s: f64,
    /// From the start of the killed server until it leads.
    start_s: f64,
    start_cpu_s: f64,
    rep_list_ms: Quantiles,
    store_list_ms: Quantiles,
    /// Resident memory after the lists.
    rss_mib: f64,
}

/// Runs `rebound bench visits`.
pub async fn run(ctx: &mut Context, args: VisitsArgs) -> Result<Exit, Failure> {
    let cluster_version = args.cluster_version.unwrap_or(Versions::OURS.newest);
    let customer = Customer {
        visits_a_day: args.visits,
        days: args.days,
        photos: args.photos,
        cluster_version,
    };
    let dir = DataDir::open(args.data_dir.as_ref(), "rebound-bench-")?;
    let machine = Machine::here(dir.path());
    let layout = Layout {
        cluster: CLUSTER.into(),
        servers: 1,
        workers: 0,
        ..Layout::default()
    };
    let measure =
        async |_: &mut Context, cluster: &mut LocalCluster| measured(cluster, customer, machine).await;
    let figures = with_syncs(ctx, &layout, dir, measure).await?;
    ctx.out.one(&figures, |out, WithSyncs { figures, .. }| {
        let mut table = Table::new(&[("", Align::Left), ("MEASURED", Align::Right)]);
        for (name, figure) in [
            ("visits", figures.visits as f64),
            ("memory of the server, MiB", figures.rss_mib),
            ("leads again after a kill, s", figures.start_s),
            ("a rep's newest visits, ms", figures.rep_list_ms.p50),
            ("a store's newest visits, ms", figures.store_list_ms.p50),
        ] {
            table.row([name.to_owned(), figure.to_string()]);
        }
        out.table(&mut table)
    })?;
    Ok(Exit::Ok)
}

async fn measured(
    cluster: &mut LocalCluster,
    customer: Customer,
    machine: Machine,
) -> Result<Figures, Failure> {
    cluster.leader(WITHIN).await?;
    cluster.kill_server(0);
    let (dir, begun) = (cluster.data_dirs().remove(0), Instant::now());
    let written = tokio::task::spawn_blocking(move || customer::write(&dir, CLUSTER, customer)).await;
    written
        .unwrap_or_else(|panic| Err(panic.into()))
        .map_err(|why| Failure::failed(format!("the history cannot be written: {why}")))?;
    // As after a kill, the last writes are only in the write-ahead log.
    let started = Instant::now();
    cluster.start_server(0, false)?;
    cluster.leader(WITHIN).await?;
    let usage = || {
        cluster
            .pids()
            .first()
            .and_then(|(_, id)| Usage::of(*id))
            .ok_or_else(|| Failure::failed("the server is gone"))
    };
    let visits = customer.days * customer.visits_a_day;
    Ok(Figures {
        bench: "visits",
        machine,
        visits,
        build_s: round((started - begun).as_secs_f64(), 1),
        start_s: round(started.elapsed().as_secs_f64(), 2),
        start_cpu_s: round(usage()?.cpu().as_secs_f64(), 2),
        rep_list_ms: lists(cluster, visits, |list, visit| list.rep = customer.rep(visit)).await?,
        store_list_ms: lists(cluster, visits, |list, visit| list.store = customer.store(visit)).await?,
        rss_mib: mib(usage()?.rss),
    })
}

/// Times the first page of some lists. `filter` chooses the list that has the visit with this number.
async fn lists(
    cluster: &LocalCluster,
    visits: u64,
    filter: impl Fn(&mut v1::VisitsRequest, u64),
) -> Result<Quantiles, Failure> {
    let (client, mut times) = (cluster.client(), Vec::new());
    for visit in visits.saturating_sub(LISTS)..visits {
        let mut request = v1::VisitsRequest {
            newest_first: true,
            limit: PAGE,
            ..Default::default()
        };
        filter(&mut request, visit);
        let begun = Instant::now();
        let page = client
            .visits_with(request.clone())
            .await
            .map_err(call_failed("visits"))?
            .visits;
        times.push(begun.elapsed().as_secs_f64() * 1e3);
        let is_whole = |one: &v1::Visit| one.state() == v1::VisitState::Complete;
        if page.is_empty() || !page.is_sorted_by(|a, b| a.id > b.id) || !page.iter().all(is_whole) {
            return Err(Failure::failed(format!("the answer to {request:?} is wrong")));
        }
    }
    Ok(Quantiles::of(times, 2))
}
