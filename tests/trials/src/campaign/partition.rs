//! `rebound campaign network`: the network between servers and agents breaks in many ways, one after another. The
//! client can reach all servers throughout. When the network heals, a job submitted then must be done within ten
//! seconds.

use std::path::Path;
use std::time::Duration;

use clap::{Args, ValueEnum};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_dev::local::network::{AGENTS, Network, Rule, TOOLS_TO_CUT};
use rebound_dev::local::{Layout, root, round};
use rebound_scheduler::config::TlsMode;
use serde::Serialize;
use tokio::time::Instant;

use super::{Common, REST, Record, SERVERS, Stage, WITHIN, campaign, in_ms, lead, normal, skipped};

/// The cluster must work normally again within this time after the network heals.
const NORMAL_WITHIN: Duration = Duration::from_secs(10);
/// How long [`Break::Flap`] isolates the leader, and how long it then reconnects it.
const FLAP: Duration = Duration::from_millis(500);
/// Packets that [`Break::Loss`] drops, in percent.
const LOSS_PERCENT: u8 = 30;
/// Greatest allowed difference between the measured packet loss and [`LOSS_PERCENT`], in percentage points. With a few
/// hundred packets, random variation rarely exceeds it.
const LOSS_WITHIN: f64 = 10.0;

/// How the network breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Break {
    /// The leader and the other servers cannot reach each other
    Isolated,
    /// The leader receives nothing from the other servers
    Deaf,
    /// The other servers receive nothing from the leader
    Mute,
    /// The leader and one other server cannot reach each other: each still sees a majority
    Ring,
    /// The leader is isolated and reconnected, every second
    Flap,
    /// 30 % of the packets among servers and agents are lost
    Loss,
    /// The agents and the leader cannot reach each other
    Agents,
}

/// Options of `rebound campaign network`.
#[derive(Clone, Debug, Args)]
pub struct NetworkArgs {
    /// How long each break lasts
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    pub seconds: u64,
    /// Only these breaks, separated by commas; all if none is named
    #[arg(long, value_name = "BREAKS", value_delimiter = ',')]
    pub breaks: Vec<Break>,
    #[command(flatten)]
    pub common: Common,
}

/// One network fault, and what was measured during it.
#[derive(Debug, Serialize)]
struct Broken {
    kind: Break,
    /// The server that led when the network fault began.
    leader: u64,
    /// True if the leader at the end of the network fault differs from the leader at its start.
    lead_lost: bool,
    /// Number of jobs acknowledged during the network fault.
    acknowledged: u64,
    /// The packet counts of each firewall rule during the network fault.
    rules: Vec<Rule>,
    /// Dropped packets, in percent of those that reached a rule.
    dropped_percent: f64,
    /// Recovery time in milliseconds: from healing the network until a new job is done and all servers have caught up.
    back_ms: f64,
}

/// Runs `rebound campaign network`.
pub async fn run(ctx: &mut Context, args: NetworkArgs) -> Result<Exit, Failure> {
    const NAME: &str = "network";
    args.common.check()?;
    if args.seconds == 0 || args.seconds > 86_400 {
        return Err(Failure::usage("must be 1 to 86400").at("--seconds"));
    }
    if let Err(why) = root::enter(&["--net"], &TOOLS_TO_CUT) {
        return skipped(ctx, NAME, &why);
    }
    let place = |_: &Path, layout: &mut Layout| {
        let network = Network::make(SERVERS as u8, layout.workers as u8)?;
        // Servers accept connections from other hosts only with TLS.
        layout.tls = TlsMode::Required;
        layout.server_hosts = network.servers_at();
        layout.agent_hosts = network.agents_at();
        Ok(network)
    };
    let breaks = if args.breaks.is_empty() {
        Break::value_variants().to_vec()
    } else {
        args.breaks
    };
    let lasts = Duration::from_secs(args.seconds);
    let work = async |stage: Stage<'_, '_, Broken, Network>| all(stage, &breaks, lasts).await;
    campaign(ctx, NAME, &args.common, place, work).await
}

async fn all(
    mut stage: Stage<'_, '_, Broken, Network>,
    breaks: &[Break],
    lasts: Duration,
) -> Result<(), Failure> {
    for kind in breaks {
        tokio::time::sleep(REST).await;
        let broken = one(&mut stage, *kind, lasts).await?;
        judge(stage.record, &broken);
        let dropped: u64 = broken.rules.iter().map(|rule| rule.dropped).sum();
        stage.ctx.out.note(&format!(
            "{kind:?} for {} s: {dropped} packets dropped, {:.1} of a hundred; {} jobs acknowledged meanwhile; normal {:.2} s after \
             healing",
            lasts.as_secs(),
            broken.dropped_percent,
            broken.acknowledged,
            broken.back_ms / 1e3
        ));
        stage.record.cases.push(broken);
    }
    tokio::time::sleep(REST).await;
    Ok(())
}

/// Checks that the network was really broken, and that everything was normal soon after it healed.
fn judge(record: &mut Record<Broken>, broken: &Broken) {
    let (kind, back_s) = (broken.kind, broken.back_ms / 1e3);
    record.require(broken.back_ms <= in_ms(NORMAL_WITHIN), || {
        format!("{kind:?}: normal only {back_s:.1} s after healing")
    });
    record.require(!broken.rules.is_empty(), || {
        format!("{kind:?}: there were no rules")
    });
    // With `Break::Flap`, the leader may be reconnected before every server has sent a packet, so some rules may drop
    // nothing. In that case, only require drops in both directions: to the leader and from it.
    let is_one = |one: &Rule, of: &Rule| {
        let (to, leader) = (of.to, broken.leader);
        one == of || kind == Break::Flap && (u64::from(one.to) == leader) == (u64::from(to) == leader)
    };
    for rule in &broken.rules {
        let same = broken.rules.iter().filter(|one| is_one(one, rule));
        let dropped: u64 = same.map(|one| one.dropped).sum();
        record.require(dropped > 0, || {
            format!("{kind:?}: a rule dropped nothing: {rule:?}")
        });
    }
    let percent = broken.dropped_percent;
    let off = (percent - f64::from(LOSS_PERCENT)).abs();
    record.require(kind != Break::Loss || off <= LOSS_WITHIN, || {
        format!("{kind:?}: {percent} of a hundred packets were lost, not {LOSS_PERCENT}")
    });
}

/// Adds the counts of packet rules to the earlier counts of the same rules.
fn add(all: &mut Vec<Rule>, seen: Vec<Rule>) {
    for rule in seen {
        match all
            .iter_mut()
            .find(|one| (one.from, one.to) == (rule.from, rule.to))
        {
            Some(one) => {
                one.came += rule.came;
                one.dropped += rule.dropped;
            }
            None => all.push(rule),
        }
    }
}

async fn one(
    stage: &mut Stage<'_, '_, Broken, Network>,
    kind: Break,
    lasts: Duration,
) -> Result<Broken, Failure> {
    let (mut leader, _) = stage.drill.cluster.leader(WITHIN).await?;
    if kind == Break::Agents {
        // After an earlier break, the agents may reach this leader through a relay, and a cut would hit nothing. They
        // connect directly to a new leader.
        leader = lead(stage.drill.cluster, leader, false).await?;
        normal(stage.drill.cluster).await?;
    }
    let (before, _) = stage.drill.acknowledged();
    let begun = Instant::now();
    let network = &*stage.with;
    let number = leader as u8 + 1;
    let mut rules = Vec::new();
    match kind {
        Break::Flap => {
            while begun.elapsed() < lasts {
                begin(network, Break::Isolated, number)?;
                tokio::time::sleep(FLAP).await;
                add(&mut rules, network.heal()?);
                tokio::time::sleep(FLAP).await;
            }
        }
        _ => {
            begin(network, kind, number)?;
            tokio::time::sleep(lasts).await;
        }
    }
    let (after, _) = stage.drill.acknowledged();
    let now = stage.drill.cluster.leader(WITHIN).await.map(|(now, _)| now);
    add(&mut rules, network.heal()?);
    let back = normal(stage.drill.cluster).await?;
    let count = |of: fn(&Rule) -> u64| rules.iter().map(of).sum::<u64>() as f64;
    let (came, dropped) = (count(|rule| rule.came), count(|rule| rule.dropped));
    Ok(Broken {
        kind,
        leader: leader as u64 + 1,
        lead_lost: now? != leader,
        acknowledged: after - before,
        rules,
        dropped_percent: round(dropped * 100.0 / came.max(1.0), 1),
        back_ms: in_ms(back),
    })
}

fn begin(network: &Network, kind: Break, leader: u8) -> Result<(), Failure> {
    let others: Vec<u8> = (1..=SERVERS as u8).filter(|other| *other != leader).collect();
    let hears_nothing = || others.iter().try_for_each(|other| network.cut(*other, leader));
    let is_not_heard = || others.iter().try_for_each(|other| network.cut(leader, *other));
    let apart = |other: u8| {
        network
            .cut(leader, other)
            .and_then(|()| network.cut(other, leader))
    };
    match kind {
        Break::Deaf => hears_nothing(),
        Break::Mute => is_not_heard(),
        Break::Isolated | Break::Flap => hears_nothing().and_then(|()| is_not_heard()),
        Break::Ring => apart(others[0]),
        Break::Loss => network.lose(LOSS_PERCENT),
        Break::Agents => apart(AGENTS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(kind: Break, rules: &[(u64, u64)]) -> Vec<String> {
        let rule = |(came, dropped): &(u64, u64)| Rule {
            from: None,
            to: 1,
            came: *came,
            dropped: *dropped,
        };
        let rules: Vec<Rule> = rules.iter().map(rule).collect();
        let of = |of: fn(&Rule) -> u64| rules.iter().map(of).sum::<u64>() as f64;
        let dropped_percent = of(|rule| rule.dropped) * 100.0 / of(|rule| rule.came).max(1.0);
        let mut record = Record {
            cases: Vec::new(),
            broken: Vec::new(),
        };
        let broken = Broken {
            kind,
            leader: 1,
            lead_lost: false,
            acknowledged: 1,
            rules,
            dropped_percent,
            back_ms: 10.0,
        };
        judge(&mut record, &broken);
        record.broken
    }

    #[test]
    fn a_break_that_broke_nothing_is_found() {
        assert!(seen(Break::Deaf, &[(5, 5), (1, 1)]).is_empty());
        assert!(seen(Break::Deaf, &[(5, 5), (0, 0)])[0].contains("dropped nothing"));
        assert!(seen(Break::Flap, &[(5, 5), (0, 0)]).is_empty(), "one direction");
        assert!(seen(Break::Flap, &[(0, 0), (0, 0)])[0].contains("dropped nothing"));
        assert!(seen(Break::Mute, &[])[0].contains("no rules"));
        assert!(seen(Break::Loss, &[(1_000, 310), (900, 260)]).is_empty());
        assert!(seen(Break::Loss, &[(1_000, 10)])[0].contains("1 of a hundred packets"));
    }

    #[test]
    fn what_a_rule_saw_is_added_up() {
        let rule = |from, dropped| Rule {
            from: Some(from),
            to: 1,
            came: dropped,
            dropped,
        };
        let mut all = Vec::new();
        add(&mut all, vec![rule(2, 1), rule(3, 0)]);
        add(&mut all, vec![rule(2, 4), rule(3, 5)]);
        assert_eq!(all, [rule(2, 5), rule(3, 5)]);
    }
}
