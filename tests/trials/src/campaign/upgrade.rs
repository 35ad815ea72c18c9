//! `rebound campaign upgrade`: under load, upgrades servers and agents one by one to a newer build, rolls them back,
//! and upgrades them again. Then finalizes the upgrade, after which a server of the old build must refuse to run.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::version::VERSION;
use rebound_dev::local::{LocalCluster, call_failed};
use rebound_proto::v1::MembersReply;
use serde::Serialize;
use tokio::time::Instant;

use super::{Common, POLL_INTERVAL, REST, SERVERS, Stage, WITHIN, campaign, in_ms, lead};

/// How long a server whose build is too old may take to report that and end.
const REFUSED_WITHIN: Duration = Duration::from_secs(30);

/// Options of `rebound campaign upgrade`.
#[derive(Clone, Debug, Args)]
pub struct UpgradeArgs {
    /// The program `rebound` of the newer build, with its `rebound-agent` beside it
    #[arg(long, value_name = "FILE")]
    pub next: PathBuf,
    /// How often to upgrade and roll back before the upgrade is finalized
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub rollbacks: u64,
    #[command(flatten)]
    pub common: Common,
}

/// One step of the upgrade.
#[derive(Debug, Serialize)]
struct Step {
    what: &'static str,
    /// The name of the process that this step changed. For a request to finalize the upgrade: `cluster` if it
    /// succeeded, `finalize` if it was refused.
    who: String,
    /// The build that the process runs after the step. For a request to finalize, or a server that refused to run, this
    /// text describes the outcome instead.
    build: String,
    /// Duration of the step, in milliseconds. A step ends when its server has caught up or was refused, its agent has
    /// joined, or its request is answered.
    took_ms: f64,
}

/// Runs `rebound campaign upgrade`.
pub async fn run(ctx: &mut Context, args: UpgradeArgs) -> Result<Exit, Failure> {
    args.common.check()?;
    super::check_count(args.rollbacks, 1, "--rollbacks")?;
    let beside = args.next.with_file_name("rebound-agent");
    for file in [&args.next, &beside] {
        if !file.is_file() {
            return Err(Failure::usage(format!("{} is not a program", file.display())).at("--next"));
        }
    }
    let work = async |stage: Stage<'_, '_, Step, ()>| upgrade(stage, &args).await;
    campaign(ctx, "upgrade", &args.common, |_, _| Ok(()), work).await
}

async fn upgrade(mut stage: Stage<'_, '_, Step, ()>, args: &UpgradeArgs) -> Result<(), Failure> {
    let next = Some(args.next.as_path());
    tokio::time::sleep(REST).await;
    let before = members(stage.drill.cluster).await?.version;
    for _ in 0..args.rollbacks {
        roll(&mut stage, next).await?;
        roll(&mut stage, None).await?;
    }
    roll(&mut stage, next).await?;
    let begun = Instant::now();
    stage
        .drill
        .cluster
        .client()
        .finalize(0)
        .await
        .map_err(call_failed("finalize"))?;
    let after = members(stage.drill.cluster).await?;
    stage.record.require(after.version > before, || {
        format!("the cluster ran at {before} and runs at {}", after.version)
    });
    stage.record_step(
        "finalized",
        "cluster".to_owned(),
        &format!("version {}", after.version),
        begun,
    );
    refused(&mut stage, next).await?;
    let built = recorded(stage.drill.cluster).await?;
    let complete = built.len() as u64 == SERVERS && built.iter().all(|build| build.contains("+next"));
    stage
        .record
        .require(complete, || format!("the members' builds are shown as {built:?}"));
    tokio::time::sleep(REST).await;
    Ok(())
}

impl Stage<'_, '_, Step, ()> {
    fn record_step(&mut self, what: &'static str, who: String, build: &str, begun: Instant) {
        let step = Step {
            what,
            who,
            build: build.to_owned(),
            took_ms: in_ms(begun.elapsed()),
        };
        self.ctx.out.note(&format!(
            "{}: {} is {} after {:.2} s",
            step.what,
            step.who,
            step.build,
            step.took_ms / 1e3
        ));
        self.record.cases.push(step);
    }
}

/// Replaces all servers one by one, the leader last, after it has handed leadership over; then all agents. After
/// replacing the first server, this function also tries to finalize the upgrade, which the cluster must refuse.
async fn roll(stage: &mut Stage<'_, '_, Step, ()>, build: Option<&Path>) -> Result<(), Failure> {
    let what = if build.is_some() {
        "upgraded"
    } else {
        "rolled back"
    };
    let (leader, _) = stage.drill.cluster.leader(WITHIN).await?;
    let mut order: Vec<usize> = (0..SERVERS as usize).filter(|at| *at != leader).collect();
    order.push(leader);
    for (number, at) in order.into_iter().enumerate() {
        if at == leader {
            lead(stage.drill.cluster, at, false).await?;
        }
        let begun = Instant::now();
        let cluster = &mut *stage.drill.cluster;
        cluster.swap_server(at, build).await?;
        cluster.await_caught_up(at, WITHIN).await?;
        let (_, status) = version_of(cluster, at).await?;
        let is_next = status != VERSION;
        let right = is_next == build.is_some();
        stage.record.require(right, || {
            format!("server {} runs {status} after it was {what}", at + 1)
        });
        stage.record_step(what, format!("server {}", at + 1), &status, begun);
        if number == 0 {
            too_early(stage).await?;
        }
    }
    for at in 0..stage.drill.cluster.count_agents() {
        let begun = Instant::now();
        stage.drill.cluster.swap_agent(at, build).await?;
        joined(stage.drill.cluster).await?;
        let name = build.map_or("this build", |_| "the newer build");
        stage.record_step(what, format!("worker {}", at + 1), name, begun);
    }
    tokio::time::sleep(REST).await;
    Ok(())
}

async fn version_of(cluster: &mut LocalCluster, at: usize) -> Result<(usize, String), Failure> {
    let statuses = cluster.statuses().await;
    let own = statuses.into_iter().find(|(one, _)| *one == at);
    own.map(|(at, status)| (at, status.version))
        .ok_or_else(|| Failure::failed(format!("server {} says nothing", at + 1)))
}

/// Tries to finalize the upgrade while servers run different builds. The cluster must refuse, and say why.
async fn too_early(stage: &mut Stage<'_, '_, Step, ()>) -> Result<(), Failure> {
    let begun = Instant::now();
    let answer = stage.drill.cluster.client().finalize(0).await;
    let why = answer.err().map(|error| error.to_string()).unwrap_or_default();
    stage.record.require(
        why.contains("upgrade it first") || why.contains("is silent"),
        || format!("with two builds mixed, finalize was answered with {why:?}"),
    );
    stage.record_step("refused", "finalize".to_owned(), "too early", begun);
    Ok(())
}

/// Waits until all agents have joined the cluster.
async fn joined(cluster: &mut LocalCluster) -> Result<(), Failure> {
    let (agents, until) = (cluster.count_agents(), Instant::now() + WITHIN);
    loop {
        let workers = cluster.client().workers().await.map_err(call_failed("workers"))?;
        if workers.iter().filter(|worker| worker.state == "active").count() == agents {
            return Ok(());
        }
        cluster.check_alive()?;
        if Instant::now() > until {
            return Err(Failure::timeout("an agent that was replaced did not join"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn members(cluster: &LocalCluster) -> Result<MembersReply, Failure> {
    cluster.client().members().await.map_err(call_failed("members"))
}

/// The builds of all servers as the leader shows them.
async fn recorded(cluster: &mut LocalCluster) -> Result<Vec<String>, Failure> {
    let members = members(cluster).await?.members;
    Ok(members.into_iter().map(|member| member.build).collect())
}

/// Restarts a follower with the old build after the upgrade is finalized. The server must report that its build is too
/// old for its data, and exit with `Exit::OtherVersion`.
async fn refused(stage: &mut Stage<'_, '_, Step, ()>, next: Option<&Path>) -> Result<(), Failure> {
    let (leader, _) = stage.drill.cluster.leader(WITHIN).await?;
    let at = (leader + 1) % SERVERS as usize;
    // Once the server has applied the entry that finalizes the upgrade, its own data contains the new version.
    stage.drill.cluster.await_caught_up(at, WITHIN).await?;
    let begun = Instant::now();
    let cluster = &mut *stage.drill.cluster;
    cluster.swap_server(at, None).await?;
    let ended = cluster.await_exit(at, REFUSED_WITHIN).await;
    let (code, words) = ended.map_or((None, String::new()), |(status, words)| (status.code(), words));
    stage.record.require(code == Some(Exit::OtherVersion as i32), || {
        format!(
            "an older build ended with {code:?} and not with {}",
            Exit::OtherVersion as u8
        )
    });
    stage
        .record
        .require(words.contains("it is too old. Start a build that knows"), || {
            format!("an older build did not say why it ended: {words}")
        });
    stage.record_step(
        "refused",
        format!("server {}", at + 1),
        "this build, which ended with code 11",
        begun,
    );
    let cluster = &mut *stage.drill.cluster;
    cluster.swap_server(at, next).await?;
    cluster.await_caught_up(at, WITHIN).await
}
