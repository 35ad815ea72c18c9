//! `rebound operator`: commands for the cluster itself: its servers, settings, environments and backups.

mod backup;
mod bundle;
mod environment;
mod roll;
mod settings;
mod snapshot;
mod upgrade;

use std::collections::BTreeMap;

use clap::Subcommand;
use futures_util::future::join_all;
use rebound_api::cluster::{ClusterView, ServerView, StatusView};
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, counted, duration, time, to_the_second};
use tokio::time::Instant;

use super::members::{self, AddArgs, MoveArgs, RemoveArgs};

/// The subcommands of `rebound operator`.
#[derive(Debug, Subcommand)]
pub enum OperatorCommand {
    /// Ask every server for its status
    Status,
    /// Commit a counter, to prove that the cluster accepts writes
    Ping {
        /// Ask only this server, once; fails unless it leads
        #[arg(long, value_name = "ADDRESS")]
        at: Option<String>,
    },
    /// Write one file for asking for help: state, settings, recent decisions and all servers' last log lines
    Bundle {
        /// The file to write; it must not exist
        #[arg(default_value = "rebound-bundle.tar.gz")]
        file: std::path::PathBuf,
    },
    /// Set the cluster's clock forward to the leader's wall clock at once
    AcceptClock,
    /// Settings of the whole cluster, such as attempts, leases and limits: show, set
    #[command(subcommand)]
    Settings(settings::SettingsCommand),
    /// Environments, their shares of the workers, their limits and their photos: list, set
    #[command(subcommand)]
    Environment(environment::EnvironmentCommand),
    /// Show the servers of the cluster, as the leader sees them
    Members,
    /// Add a server and wait until it votes; start it with `rebound server --join`
    Add(AddArgs),
    /// Change a server's addresses; afterwards, restart the server at the new ones
    Move(MoveArgs),
    /// Remove a server and wait until it has left the cluster
    Remove(RemoveArgs),
    /// The backups that the cluster saves by itself: list, verify, restore
    #[command(subcommand)]
    Backup(Box<backup::BackupCommand>),
    /// Backups in single files: save, restore, inspect, verify
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotCommand),
    /// The cluster's version: show it, or finalize an upgrade
    #[command(subcommand)]
    Upgrade(upgrade::UpgradeCommand),
    /// Give servers and workers on AWS the release and settings of the last apply, one by one; goes back by itself if a
    /// server does not catch up
    Roll(roll::RollArgs),
    /// Make another server the leader
    TransferLeader {
        /// The new leader; by default the live voter with the most complete log
        #[arg(long, value_name = "SERVER")]
        to: Option<u64>,
    },
}

/// Runs a `rebound operator` command.
pub async fn run(ctx: &mut Context, command: OperatorCommand) -> Result<Exit, Failure> {
    match command {
        OperatorCommand::Status => status(ctx).await,
        OperatorCommand::Ping { at } => ping(ctx, at).await,
        OperatorCommand::Bundle { file } => bundle::run(ctx, &file).await,
        OperatorCommand::AcceptClock => accept_clock(ctx).await,
        OperatorCommand::Settings(command) => settings::run(ctx, command).await,
        OperatorCommand::Environment(command) => environment::run(ctx, command).await,
        OperatorCommand::Members => members::list(ctx).await,
        OperatorCommand::Add(args) => members::add(ctx, args).await,
        OperatorCommand::Move(args) => members::relocate(ctx, &args).await,
        OperatorCommand::Remove(args) => members::remove(ctx, args).await,
        OperatorCommand::Backup(command) => backup::run(ctx, *command).await,
        OperatorCommand::Snapshot(command) => snapshot::run(ctx, command).await,
        OperatorCommand::Upgrade(command) => upgrade::run(ctx, command).await,
        OperatorCommand::Roll(args) => roll::run(ctx, &args).await,
        OperatorCommand::TransferLeader { to } => members::transfer(ctx, to).await,
    }
}

/// `rebound operator status` warns if the leader's wall clock and the cluster's clock differ by at least this much, in
/// ms. The cluster corrects a difference of up to ten minutes by itself, but slowly.
const CLOCK_OFF_MS: u64 = 60_000;

async fn status(ctx: &mut Context) -> Result<Exit, Failure> {
    let servers = fetch_statuses(&ctx.client()).await;
    let mut leaders: Vec<(u64, u64)> = servers
        .iter()
        .filter_map(|view| view.status.as_ref())
        .filter(|status| status.role == "leader")
        .map(|status| (status.term, status.server))
        .collect();
    // If two servers say that they lead, believe the one with the newer term: the other has not yet noticed that it was
    // replaced.
    leaders.sort_unstable();
    let leader = leaders.last().map(|(_, server)| *server);
    let reached = servers.iter().any(|view| view.reached);
    let denied = servers
        .iter()
        .filter_map(|view| view.error.as_deref())
        .find(|why| why.starts_with("denied: "));
    if let (false, Some(why)) = (reached, denied) {
        return Err(Failure {
            exit: Exit::Denied,
            kind: "denied",
            ..Failure::failed(why)
        });
    }
    let view = ClusterView { leader, servers };
    ctx.out.one(&view, |out, view| {
        out.table(&mut servers_table(&view.servers))?;
        for status in view.servers.iter().filter_map(|server| server.status.as_ref()) {
            for other in &status.differs_from {
                out.line(&format!(
                    "Server {} and server {other} have different states at the same log entry: one of them is faulty.",
                    status.server
                ))?;
            }
        }
        if let Some(words) = mixed_clusters_warning(&view.servers) {
            out.line(&words)?;
        }
        let leading = view.servers.iter().filter_map(|v| v.status.as_ref()).find(|s| Some(s.server) == view.leader);
        if let Some(status) = leading {
            out.line(&format!(
                "\nCluster {}: {} waiting (at most {}), {} given, {} in recognisers; {}, {} in spools.",
                clean(&status.cluster),
                counted(status.tasks_waiting, "photo"),
                status.tasks_waiting_max,
                status.tasks_given,
                status.photos_running,
                counted(status.workers, "worker"),
                counted(status.results_spooled, "result")
            ))?;
            if let Some(words) = clock_warning(status) {
                out.line(&words)?;
            }
            if !status.environments_without_places.is_empty() {
                out.line(&format!(
                    "Warning: environments without photo places share the cluster: {}. Others may read their photos. Next: \
                     rebound operator environment set NAME --photos PREFIX",
                    clean(&status.environments_without_places.join(", "))
                ))?;
            }
            let certificates = view.servers.iter().filter_map(|v| v.status.as_ref()?.certificate_until.as_deref());
            if let Some(first) = certificates.min() {
                let first = to_the_second(first);
                out.line(&format!("Certificates of servers are valid until {first} at least, and renewed before that."))?;
            }
            if let Some(sheds) = &status.sheds {
                let sheds = clean(sheds);
                out.line(&format!("It is overloaded and refuses {sheds}."))?;
            }
        }
        Ok(())
    })?;
    if leader.is_none() {
        ctx.out.note(if reached {
            "No server leads the cluster now."
        } else {
            "No server could be reached."
        });
        return Ok(Exit::NoLeader);
    }
    Ok(Exit::Ok)
}

/// Fetches the status of every server. Asks the servers in this program's settings first, then all members that their
/// replies list.
async fn fetch_statuses(client: &Client) -> Vec<ServerView> {
    let mut answers = BTreeMap::new();
    let mut wanted: Vec<String> = client.servers().to_vec();
    let mut known_servers = Vec::new();
    let mut is_first_round = true;
    while !wanted.is_empty() {
        wanted.sort();
        wanted.dedup();
        let asked = join_all(wanted.iter().map(|address| fetch_status(client, address))).await;
        for (address, view) in wanted.drain(..).zip(asked) {
            known_servers.extend(view.status.as_ref().map(|status| status.server));
            answers.insert(address, view);
        }
        if std::mem::take(&mut is_first_round) {
            forget_members_behind_balancer(&mut answers);
        }
        let members = answers
            .values()
            .filter_map(|view| view.status.as_ref())
            .flat_map(|status| &status.members);
        // Skip a member that already answered under another address.
        let new = members
            .filter(|m| !known_servers.contains(&m.server) && !answers.contains_key(&m.client_address));
        wanted = new
            .map(|m| m.client_address.clone())
            .filter(|address| !address.is_empty())
            .collect();
    }
    let mut views: Vec<ServerView> = answers.into_values().collect();
    views.sort_by_key(|view| view.status.as_ref().map_or(u64::MAX, |status| status.server));
    views
}

/// If a load balancer has answered, forgets the members that were not reached. The client now knows the balancer, so
/// it can ask them again through that.
fn forget_members_behind_balancer(answers: &mut BTreeMap<String, ServerView>) {
    let behind = answers.iter().find_map(|(address, view)| {
        let members = view.status.as_ref()?.members.iter();
        let members: Vec<String> = members.map(|member| member.client_address.clone()).collect();
        (!members.contains(address)).then_some(members)
    });
    if let Some(behind) = behind {
        answers.retain(|address, view| view.reached || !behind.contains(address));
    }
}

async fn fetch_status(client: &Client, address: &str) -> ServerView {
    let address = address.to_string();
    match client.status_of(&address).await {
        Ok(status) => ServerView {
            address,
            reached: true,
            error: None,
            status: Some(status.into()),
        },
        Err(error) => ServerView {
            address,
            reached: false,
            error: Some(error.to_string()),
            status: None,
        },
    }
}

/// The id and client address of each member of the cluster that did not answer.
fn unreachable_members(servers: &[ServerView]) -> Vec<(u64, &str)> {
    let answered = || servers.iter().filter_map(|view| view.status.as_ref());
    let newest = answered().max_by_key(|status| status.committed);
    let members = newest.into_iter().flat_map(|status| &status.members);
    let is_silent = |id: u64| answered().all(|status| status.server != id);
    members
        .filter(|member| is_silent(member.server))
        .map(|member| (member.server, member.client_address.as_str()))
        .collect()
}

/// A warning, if the leader's clock and the cluster's differ by [`CLOCK_OFF_MS`] or more.
fn clock_warning(status: &StatusView) -> Option<String> {
    let off = u64::try_from(status.clock_off_ms.abs()).unwrap_or(0);
    if off < CLOCK_OFF_MS {
        return None;
    }
    let far = duration(off * 1_000);
    Some(if status.clock_off_ms > 0 {
        format!(
            "The cluster's clock is {far} behind that of server {}, so late photos may count as in time. If the server's \
             clock is right: rebound operator accept-clock",
            status.server
        )
    } else {
        format!(
            "The clock of server {} is {far} behind the cluster's: correct the server's clock",
            status.server
        )
    })
}

/// A warning, if the servers belong to different clusters.
fn mixed_clusters_warning(servers: &[ServerView]) -> Option<String> {
    let mut all = servers.iter().filter_map(|view| view.status.as_ref());
    let first = all.next()?;
    let other = all.find(|other| other.cluster != first.cluster)?;
    Some(format!(
        "Server {} belongs to cluster {} and server {} to cluster {}: they cannot elect a leader together.",
        first.server,
        clean(&first.cluster),
        other.server,
        clean(&other.cluster)
    ))
}

/// One row for each server. Those that did not answer come last.
fn servers_table(servers: &[ServerView]) -> Table {
    let columns = [
        ("SERVER", Align::Right),
        ("ADDRESS", Align::Left),
        ("ROLE", Align::Left),
        ("TERM", Align::Right),
        ("COMMITTED", Align::Right),
        ("APPLIED", Align::Right),
        ("DIGEST", Align::Left),
        ("VERSION", Align::Left),
        ("NOTE", Align::Left),
    ];
    let mut table = Table::new(&columns);
    for (view, status) in servers
        .iter()
        .filter_map(|view| Some((view, view.status.as_ref()?)))
    {
        let note = match (status.role.as_str(), status.leader) {
            ("leader", _) if !status.ready => "not ready",
            ("removed", _) => "stop it for good",
            (_, None) => "knows no leader",
            _ => "",
        };
        let digest = status.digest.as_deref().map_or("-", |d| d.get(..8).unwrap_or(d));
        table.row([
            &status.server.to_string(),
            &view.address,
            &status.role,
            &status.term.to_string(),
            &status.committed.to_string(),
            &status.applied.to_string(),
            digest,
            &status.version,
            note,
        ]);
    }
    let silent = unreachable_members(servers);
    let mut no_answer = |server: &str, address: &str| {
        table.row([server, address, "-", "-", "-", "-", "-", "-", "not reachable"]);
    };
    for (server, address) in &silent {
        no_answer(&server.to_string(), address);
    }
    // An unreachable address from the settings has no known server id. List such addresses only if all members
    // answered. Otherwise one might belong to a member that is already listed above as not answering.
    if silent.is_empty() {
        for view in servers.iter().filter(|view| !view.reached) {
            no_answer("-", &view.address);
        }
    }
    table
}

async fn ping(ctx: &mut Context, at: Option<String>) -> Result<Exit, Failure> {
    let client = ctx.client();
    let asked = Instant::now();
    let reply = match at {
        Some(address) => client.ping_at(&address, ctx.settings.timeout.value).await?,
        None => client.ping().await?,
    };
    let ms = asked.elapsed().as_micros() as f64 / 1000.0;
    let answer = serde_json::json!({ "count": reply.count, "index": reply.index, "ms": ms });
    ctx.out.one(&answer, |out, _| {
        let at = match reply.index {
            0 => String::new(),
            index => format!(" at index {index}"),
        };
        out.line(&format!("Committed count {}{at} in {ms:.1} ms.", reply.count))
    })?;
    Ok(Exit::Ok)
}

async fn accept_clock(ctx: &mut Context) -> Result<Exit, Failure> {
    let reply = ctx.client().accept_clock().await?;
    let now = time(reply.now_us);
    let answer = serde_json::json!({ "now": now });
    ctx.out.one(&answer, |out, _| {
        out.line(&format!("The cluster's clock says {}.", to_the_second(&now)))
    })?;
    Ok(Exit::Ok)
}
