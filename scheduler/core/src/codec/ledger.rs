//! Converts costs, decisions about machines, past policies and shadow policies to the wire.

use rebound_proto::v1;

use super::fleet::{
    cap_name, describe_brake, describe_need, describe_release, describe_shortage, launch_reason,
};
use super::policy::policy_out;
use super::pool_out;
use crate::command::{Buy, Sizing};
use crate::event::Fact;
use crate::leader::dry_run::{DryRunAction, DryRunLog};
use crate::leader::shadow::{Difference, ShadowLog, Tally};
use crate::policy::bill::HOUR;
use crate::query::{CostView, DecisionsView, PoliciesView};
use crate::state::fleet::decisions::{Decision, DecisionKind};
use crate::state::fleet::launches::{ClosureReason, Outcome};
use crate::state::fleet::machines::Termination;
use crate::state::fleet::spend::Hour;
use crate::types::counted;
use crate::types::{Index, Market, MicroUsd, Pool, SECOND, Time};

/// The protobuf message of what machines cost.
pub fn costs(view: &CostView) -> v1::CostsReply {
    let ledger = &view.ledger;
    // Uploads alone make no hour of machines.
    let has_machines =
        |hour: &Hour| hour.uploaded.photos == 0 || hour.at_most + hour.photos > 0 || hour.billed.is_some();
    let hours = ledger
        .hours
        .iter()
        .filter(|(_, hour)| has_machines(hour))
        .map(|(hour, one)| v1::CostHour {
            at_us: hour.saturating_mul(HOUR),
            micro_usd: one.money,
            at_most_micro_usd: one.at_most,
            photos: one.photos,
            billed_micro_usd: one.billed,
        });
    let pools = ledger.pools.iter().map(|(pool, record)| v1::CostPool {
        pool: Some(pool_out(pool)),
        ran_us: record.ran,
        micro_usd: record.paid,
        at_most_micro_usd: record.at_most,
        machines: record.started,
        taken: record.reclaimed,
        lacked: record.lacked,
    });
    let environments = ledger
        .environments
        .iter()
        .map(|(name, cost)| v1::CostEnvironment {
            name: name.clone(),
            micro_usd: *cost,
        });
    let jobs = view.jobs.iter().map(|one| v1::CostJob {
        id: one.job.0,
        name: one.name.clone(),
        photos: one.photos,
        micro_usd: one.cost,
    });
    v1::CostsReply {
        cluster: view.cluster.0.clone(),
        hours: hours.collect(),
        pools: pools.collect(),
        environments: environments.collect(),
        shared_micro_usd: ledger.shared,
        now_us: view.now.0,
        jobs: jobs.collect(),
        bill: Vec::new(),
        bill_from_us: view.now.0 - view.period.lasts,
    }
}

/// The protobuf message of the decisions about machines.
pub fn decisions(view: &DecisionsView) -> v1::DecisionsReply {
    let all = view.decisions.iter();
    v1::DecisionsReply {
        decisions: all.map(|(index, one)| decision(*index, one)).collect(),
        now_us: view.now.0,
    }
}

/// The protobuf message of the buying policies: recent ones, the one in force, and the shadow policy.
pub fn policies(view: &PoliciesView) -> v1::PoliciesReply {
    let all = view.policies.iter().map(|(index, record)| v1::PastPolicy {
        index: *index,
        at_us: record.at.0,
        by: record.by.clone(),
        policy: Some(policy_out(&record.policy)),
    });
    let shadow = view.shadow.as_ref().map(|shadow| {
        // The statistics of a shadow policy are not replicated: only the leader has them. After a change of leader,
        // show zeros until the new leader has begun to count.
        let book = if view.log.of == shadow.since {
            view.log.clone()
        } else {
            ShadowLog::default()
        };
        v1::PolicyTrial {
            index: shadow.since,
            at_us: shadow.at.0,
            by: shadow.by.clone(),
            policy: Some(policy_out(&shadow.policy)),
            counted_from_us: book.begun.0,
            looks: book.rounds,
            differed: book.differed,
            live: Some(tally(&book.live)),
            trial: Some(tally(&book.shadow)),
            last: book.last.iter().rev().map(difference).collect(),
        }
    });
    v1::PoliciesReply {
        policies: all.collect(),
        trial: shadow,
    }
}

fn tally(own: &Tally) -> v1::TrialTally {
    v1::TrialTally {
        machines: own.machines,
        on_demand: own.on_demand,
        an_hour_micro_usd: own.per_hour,
        let_go: own.released,
    }
}

/// The protobuf message of what a policy in `observe` mode would have done. Such a policy decides, but nothing is
/// bought.
pub(super) fn dry_run(own: &DryRunLog) -> v1::WouldHave {
    let wish = |one: &DryRunAction| v1::Wish {
        decision: Some(decision(
            0,
            &Decision {
                at: one.at,
                by: String::new(),
                kind: one.what.clone(),
            },
        )),
        until_us: one.until.0,
        an_hour_micro_usd: one.per_hour,
    };
    v1::WouldHave {
        counted_from_us: own.begun.0,
        looks: own.rounds,
        asked: Some(tally(&own.asked)),
        last: own.last.iter().rev().map(wish).collect(),
    }
}

/// The protobuf message of one difference between two policies: what the policy in force requested, and what the shadow
/// policy would have requested at the same time.
pub fn difference(own: &Difference) -> v1::TrialDifference {
    let words = |buys: &[Buy]| match buys {
        [] => "nothing".to_owned(),
        _ => buys.iter().map(describe_buy).collect::<Vec<_>>().join(", "),
    };
    v1::TrialDifference {
        at_us: own.at.0,
        live: words(&own.live),
        trial: words(&own.shadow),
    }
}

fn describe_buy(buy: &Buy) -> String {
    let wanted = &buy.wanted;
    let pools = wanted.choices.iter().map(|one| describe_pool(&wanted.pool(one)));
    format!("{} × {}", wanted.count, pools.collect::<Vec<_>>().join(" or "))
}

/// Why a pool is closed for a while, in words.
pub(super) fn describe_closure(reason: ClosureReason) -> &'static str {
    match reason {
        ClosureReason::Capacity => "no machine there",
        ClosureReason::Quota => "a quota of the account is used up",
        ClosureReason::Addresses => "the zone's network has no address left",
        ClosureReason::TakenBack => "too many of its machines were taken back",
        ClosureReason::Refused => "the cloud refused the launch",
    }
}

/// A pool's name for people, such as `c7i.large@euw1-az1/spot`.
pub fn describe_pool(pool: &Pool) -> String {
    let market = match pool.market {
        Market::Spot => "spot",
        Market::OnDemand => "on-demand",
        Market::None => "none",
    };
    format!("{}@{}/{market}", pool.instance_type, pool.zone_id)
}

/// The protobuf message of a decision of the log entry at `index`.
pub fn decision(index: Index, own: &Decision) -> v1::Decision {
    let (what, words) = describe(&own.kind, own.at);
    let mut wire = v1::Decision {
        index,
        at_us: own.at.0,
        by: own.by.clone(),
        what: what.to_owned(),
        words,
        ..v1::Decision::default()
    };
    match &own.kind {
        DecisionKind::Launched {
            launch,
            pools,
            because: reason,
            ..
        } => {
            wire.launch = launch.0;
            wire.pools = pools.iter().map(pool_out).collect();
            wire.because = Some(launch_reason(reason));
        }
        DecisionKind::Settled { launch, .. } => wire.launch = launch.0,
        DecisionKind::Starting {
            machine,
            because: reason,
        } => {
            wire.machine.clone_from(&machine.0);
            wire.because = Some(launch_reason(reason));
        }
        DecisionKind::Released { machine, .. }
        | DecisionKind::Stopping { machine, .. }
        | DecisionKind::Noticed { machine, .. }
        | DecisionKind::Ended { machine, .. } => {
            wire.machine.clone_from(&machine.0);
        }
        DecisionKind::Overpriced(flip) => wire.pools = vec![pool_out(&flip.pool)],
        DecisionKind::Closed { pool, .. } | DecisionKind::Banned { pool, .. } => {
            wire.pools = vec![pool_out(pool)]
        }
        _ => {}
    }
    wire
}

/// Describes an event that is a decision about machines; `None` for other events. `at` is the event's time.
pub fn describe_fact(fact: &Fact, at: Time) -> Option<String> {
    let (name, words) = describe(&DecisionKind::of(fact)?, at);
    Some(format!("{name}: {words}"))
}

/// The name of a decision about machines, and its description for people.
fn describe(kind: &DecisionKind, at: Time) -> (&'static str, String) {
    match kind {
        DecisionKind::Launched {
            count,
            pools,
            because,
            ..
        } => ("launch", launched(*count, pools, because)),
        DecisionKind::Dropped { count, why } => (
            "dropped",
            format!(
                "the cluster does not ask for {}: {why}",
                counted((*count).into(), "machine")
            ),
        ),
        DecisionKind::Settled {
            launch,
            got,
            of,
            outcome,
        } => {
            let how = match outcome {
                Outcome::Answered { .. } => String::new(),
                Outcome::Refused { why } => format!("; the cloud refused: {why}"),
                Outcome::Expired => "; nothing more came of it".to_owned(),
            };
            ("settled", format!("launch {launch} gave {got} of {of}{how}"))
        }
        DecisionKind::Starting { machine, because } => (
            "start",
            format!("{machine} stood still: {}", describe_need(because)),
        ),
        DecisionKind::Stopping { machine, idle } => {
            let idle = idle / SECOND;
            ("stop", format!("{machine}: idle for {idle} s, kept for a burst"))
        }
        DecisionKind::Released {
            machine,
            why,
            grounds,
        } => (
            "let-go",
            format!("{machine}: {}", describe_release(*why, *grounds)),
        ),
        DecisionKind::Noticed { machine, ends } => {
            let left = ends.0.saturating_sub(at.0) / SECOND;
            ("notice", format!("the cloud takes {machine} back in {left} s"))
        }
        DecisionKind::Ended { machine, how, paid } => {
            let how = match how {
                Termination::Ended => "ended by the cluster",
                Termination::Reclaimed => "taken back by the cloud",
                Termination::ByItself => "ended by itself, or by somebody else",
            };
            (
                "ended",
                format!("{machine} {how}; it cost {} USD", MicroUsd(*paid).text()),
            )
        }
        DecisionKind::Overpriced(flip) => {
            let (pool, price, on_demand) = (
                describe_pool(&flip.pool),
                flip.price.text(),
                flip.on_demand.text(),
            );
            match (flip.overpriced, flip.price.0) {
                (true, _) => (
                    "dear",
                    format!("{pool} costs {price} USD an hour, on demand {on_demand}"),
                ),
                (false, 0) => ("not-dear", format!("{pool}: the policy has no threshold")),
                (false, _) => (
                    "not-dear",
                    format!("{pool} costs {price} USD an hour, on demand {on_demand}"),
                ),
            }
        }
        DecisionKind::Closed {
            pool, lack, refusals, ..
        } => {
            let (pool, lack) = (describe_pool(pool), describe_closure(*lack));
            (
                "closed",
                format!("{pool}: {lack}; failed tries in a row: {refusals}; left alone for a while"),
            )
        }
        DecisionKind::Banned { pool, banned } => {
            if *banned {
                ("ban", describe_pool(pool))
            } else {
                ("unban", describe_pool(pool))
            }
        }
        DecisionKind::Policy { since } => ("policy", format!("the policy of entry {since} is in force")),
        DecisionKind::Shadow { on: true } => {
            ("shadow", "a policy is tried beside the one in force".to_owned())
        }
        DecisionKind::Shadow { on: false } => ("shadow", "no policy is tried any longer".to_owned()),
        DecisionKind::Frozen { why: Some(why) } => ("freeze", why.clone()),
        DecisionKind::Frozen { why: None } => ("unfreeze", "launches and scale-in go on".to_owned()),
        DecisionKind::Braked { brake } => ("brake", describe_brake(brake)),
        DecisionKind::Thawed => ("thaw", "a person released the brake".to_owned()),
        DecisionKind::Shortage { short: Some(short) } => {
            let why = describe_shortage(short.why);
            (
                "short",
                format!("{} will be late: {why}", counted(short.missing, "photo")),
            )
        }
        DecisionKind::Shortage { short: None } => ("not-short", "photos will be in time again".to_owned()),
    }
}

fn launched(count: u32, pools: &[Pool], because: &Sizing) -> String {
    let pools: Vec<String> = pools.iter().map(describe_pool).collect();
    let why = describe_need(because);
    let capped = because.capped.map_or(String::new(), |cap| {
        format!("; {} wanted, held back by {}", because.machines, cap_name(cap))
    });
    format!("{count} × {}: {why}{capped}", pools.join(" or "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Capped, ReleaseGrounds};
    use crate::state::fleet::machines::EndReason;
    use crate::types::{InstanceId, LaunchId, MicroUsd};

    #[test]
    fn decisions_say_their_numbers() {
        let pool = Pool {
            region: "eu-west-1".into(),
            zone_id: "euw1-az1".into(),
            instance_type: "c5.large".into(),
            market: Market::Spot,
        };
        let launched = DecisionKind::Launched {
            launch: LaunchId(64),
            pools: vec![pool.clone()],
            count: 4,
            because: Sizing {
                photos: 500,
                missing: 300,
                chosen: MicroUsd(90),
                ..Sizing::default()
            },
        };
        let by = |kind| {
            decision(
                7,
                &Decision {
                    at: Time(9),
                    by: "op".into(),
                    kind,
                },
            )
        };
        let wire = by(launched);
        assert_eq!(
            (wire.what.as_str(), wire.launch, wire.pools.len()),
            ("launch", 64, 1)
        );
        assert_eq!(
            wire.words,
            "4 × c5.large@euw1-az1/spot: 300 of 500 photos would be late"
        );
        assert_eq!(wire.because.unwrap().chosen_micro_usd, 90);
        let started = by(DecisionKind::Starting {
            machine: InstanceId("i-1".into()),
            because: Sizing {
                photos: 500,
                ..Sizing::default()
            },
        });
        assert_eq!(started.words, "i-1 stood still: 500 photos will be done sooner");
        let ended = by(DecisionKind::Ended {
            machine: InstanceId("i-1".into()),
            how: Termination::Reclaimed,
            paid: 1_250_000,
        });
        assert_eq!(
            (ended.machine.as_str(), ended.words.as_str()),
            ("i-1", "i-1 taken back by the cloud; it cost 1.25 USD")
        );
        let let_go = |why, grounds| {
            let machine = InstanceId("i-1".into());
            by(DecisionKind::Released {
                machine,
                why,
                grounds,
            })
            .words
        };
        let idle = ReleaseGrounds::Idle {
            idle: 90 * SECOND,
            keep: 60 * SECOND,
        };
        assert_eq!(
            let_go(EndReason::Idle, idle),
            "i-1: idle for longer than keeping it is worth; idle for 90 s, where keeping it is worth 60 s"
        );
        assert_eq!(
            let_go(EndReason::Cap, ReleaseGrounds::Cap(Capped::Vcpus)),
            "i-1: a cap: caps.vcpus"
        );
        assert_eq!(
            let_go(EndReason::Overpriced, ReleaseGrounds::Saves(140_000)),
            "i-1: another one takes its place for less: it saves 0.14 USD an hour"
        );
        assert_eq!(
            let_go(EndReason::Overpriced, ReleaseGrounds::Threshold),
            "i-1: spot is above the threshold there"
        );
        assert_eq!(
            let_go(EndReason::Drained, ReleaseGrounds::Plain),
            "i-1: it was drained"
        );
    }
}
