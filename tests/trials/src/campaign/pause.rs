//! `rebound campaign pause`: servers and agents are paused (SIGSTOP), as on a machine that swaps or is migrated. A
//! server is paused for up to half a minute by default. An agent is paused for longer than its lease.

mod agents;

use std::path::Path;
use std::time::Duration;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_core::limits::{ELECTION_TICKS_MAX, TICK};
use rebound_dev::local::Layout;
use serde::Serialize;
use tokio::time::Instant;

use self::agents::AgentPause;
use super::recogniser::shell;
use super::{Common, REST, SERVERS, Stage, WITHIN, campaign, check_count, in_ms};
use crate::bench::load::Photos;

/// The shortest pause of a server, in milliseconds.
const SHORTEST_MS: u64 = 100;
/// The longest pause of a server that can be asked for, in seconds.
const LONGEST_S_MAX: u64 = 600;

/// Options of `rebound campaign pause`.
#[derive(Clone, Debug, Args)]
pub struct PauseArgs {
    /// How often to pause a server: every other time the leader, else any server
    #[arg(long, value_name = "N", default_value_t = 40)]
    pub pauses: u64,
    /// Longest pause in seconds. Pauses are random, with as many short ones as long ones
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    pub longest: u64,
    /// After the servers, how often to pause an agent. The agent holds photos, and is paused until its lease has run
    /// out and other agents have done them
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub agent_pauses: u64,
    #[command(flatten)]
    pub common: Common,
}

/// One pause of a server or of an agent.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Case {
    Server(Pause),
    Agent(AgentPause),
}

/// One pause of a server.
#[derive(Debug, Serialize)]
struct Pause {
    server: u64,
    led: bool,
    paused_ms: f64,
    /// Time from the end of the pause until the server had caught up, in milliseconds.
    back_ms: f64,
}

/// Runs `rebound campaign pause`.
pub async fn run(ctx: &mut Context, args: PauseArgs) -> Result<Exit, Failure> {
    args.common.check()?;
    check_count(args.pauses, 0, "--pauses")?;
    if args.longest == 0 || args.longest > LONGEST_S_MAX {
        return Err(Failure::usage(format!("must be 1 to {LONGEST_S_MAX}")).at("--longest"));
    }
    check_count(args.agent_pauses, 0, "--agent-pauses")?;
    if args.agent_pauses > 0 && args.common.workers < 2 {
        return Err(
            Failure::usage("must be at least 2, so that the others can go on without one").at("--workers"),
        );
    }
    let place = |dir: &Path, layout: &mut Layout| shell(layout, dir, agents::SLOW, agents::LINE);
    let work = async |mut stage: Stage<'_, '_, Case, Photos>| {
        servers(&mut stage, &args).await?;
        agents::pauses(&mut stage, &args).await
    };
    campaign(ctx, "pause", &args.common, place, work).await
}

async fn servers(stage: &mut Stage<'_, '_, Case, Photos>, args: &PauseArgs) -> Result<(), Failure> {
    for number in 1..=args.pauses {
        tokio::time::sleep(REST).await;
        let cluster = &mut *stage.drill.cluster;
        let (leader, _) = cluster.leader(WITHIN).await?;
        let victim = match number % 2 {
            1 => leader,
            _ => stage.rng.within(0, SERVERS - 1) as usize,
        };
        let length = Duration::from_millis(stage.rng.scaled(SHORTEST_MS, args.longest * 1_000));
        let begun = Instant::now();
        cluster.pause(victim).await?;
        tokio::time::sleep(length.saturating_sub(begun.elapsed())).await;
        let paused = begun.elapsed();
        if paused > election_timeouts(4) {
            // The pause was longer than four election timeouts, so another server must lead.
            let led = cluster.leader(WITHIN).await?.0;
            stage
                .record
                .require(led != victim, || format!("pause {number}: nobody else leads"));
        }
        let cluster = &mut *stage.drill.cluster;
        cluster.resume(victim);
        let woken = Instant::now();
        cluster.await_caught_up(victim, WITHIN).await?;
        let pause = Pause {
            server: victim as u64 + 1,
            led: victim == leader,
            paused_ms: in_ms(paused),
            back_ms: in_ms(woken.elapsed()),
        };
        stage.ctx.out.note(&format!(
            "pause {number} of {}: server {} for {:.1} s; it has caught up after {:.2} s",
            args.pauses,
            pause.server,
            pause.paused_ms / 1e3,
            pause.back_ms / 1e3
        ));
        stage.record.cases.push(Case::Server(pause));
    }
    Ok(())
}

/// A time of this many election timeouts, each at its upper bound.
pub fn election_timeouts(count: u32) -> Duration {
    Duration::from_micros(TICK * ELECTION_TICKS_MAX as u64) * count
}
