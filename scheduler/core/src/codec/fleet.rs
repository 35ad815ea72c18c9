//! Converts the status of bought machines to the wire, and describes decisions about machines in words.

use rebound_proto::v1;

use super::health::{avoided, explain_shortage};
use super::ledger::{describe_closure, describe_pool, dry_run};
use super::policy::{foresight_out, policy_out};
use super::pool_out;
use crate::cloud::CallFailure;
use crate::command::{AheadReason, Capped, NotChosen, ReleaseGrounds, ShortageCause, Sizing};
use crate::policy::Escape;
use crate::policy::bill::HOUR;
use crate::query::{FleetView, ForecastView, Hindrance};
use crate::state::fleet::control::Brake;
use crate::state::fleet::launches::{Launch, Outcome};
use crate::state::fleet::machines::{EndReason, Machine};
use crate::state::fleet::profile::QuarterRecord;
use crate::types::counted;
use crate::types::{InstanceId, LaunchId, MicroUsd, Pool, SECOND};

/// The protobuf message with the load of each quarter hour of the week, in photos per hour: what past weeks needed, and
/// the forecast from them.
pub fn forecast(view: &ForecastView) -> v1::ForecastReply {
    let quarter = |(quarter, name, record): &(u16, String, QuarterRecord)| v1::Quarter {
        recogniser: name.clone(),
        quarter: u32::from(*quarter),
        took: record.took.iter().map(|rate| per_hour(*rate)).collect(),
        forecast: record.forecast().map_or(0, per_hour),
        hits: record.hits,
        misses: record.misses,
        wasted: per_hour(record.wasted),
    };
    v1::ForecastReply {
        quarters: view.quarters.iter().map(quarter).collect(),
        foresight: foresight_out(view.foresight).into(),
        week_zone: view.week_zone.clone(),
    }
}

/// Converts photos per 10^12 µs to photos per hour, approximately. Only a rate of 0 gives 0.
fn per_hour(rate: u64) -> u64 {
    let hours = 10u128.pow(12).div_ceil(u128::from(HOUR));
    u64::try_from(u128::from(rate).div_ceil(hours)).unwrap_or(u64::MAX)
}

/// Describes in words why machines are bought that the present photos do not need.
pub fn describe_ahead(ahead: &AheadReason) -> String {
    match ahead {
        AheadReason::Schedule { name } => format!("the schedule {name:?}"),
        AheadReason::Canary => "a new generation of workers is tried with one machine".to_owned(),
        AheadReason::Probe(part) => format!(
            "a probe tests whether {} works again",
            super::health::describe_part(part)
        ),
        AheadReason::Try => "its family was never measured, and may be cheaper".to_owned(),
        AheadReason::Visit => "a visit is open, and its photos will come soon".to_owned(),
        AheadReason::Week { quarter, rate } => {
            let days = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
            let day = days.get(usize::from(quarter / 96)).copied().unwrap_or("");
            let (hour, minute) = (quarter % 96 / 4, quarter % 4 * 15);
            let rate = per_hour(*rate);
            format!("{day} {hour:02}:{minute:02} took up to {rate} photos an hour in past weeks")
        }
        AheadReason::Burst { hot, stopped } => {
            format!("{hot} machines that run and {stopped} that are stopped are kept for a burst")
        }
        AheadReason::Cheaper { machine, extra } => {
            let extra = MicroUsd(*extra).text();
            format!("{machine} has cost {extra} USD more than one here would have, and is replaced")
        }
        AheadReason::Smaller {
            machine,
            photos,
            extra,
        } => {
            let extra = MicroUsd(*extra).text();
            format!(
                "{machine} is too large for {photos} photos a minute: it has cost {extra} USD more than this would have, and is replaced"
            )
        }
    }
}

/// The protobuf message of the fleet's status: machines, launches, and the limits on buying more.
pub fn status(view: &FleetView) -> v1::ScaleStatusReply {
    let control = &view.control;
    let frozen = control.frozen.as_ref();
    let shortage = control.shortage;
    v1::ScaleStatusReply {
        policy: Some(policy_out(&control.policy)),
        since: control.since,
        frozen_by: frozen.map(|one| one.by.clone()).unwrap_or_default(),
        frozen_why: frozen.map(|one| one.why.clone()).unwrap_or_default(),
        frozen_us: frozen.map_or(0, |one| one.at.0),
        brake: control
            .brake
            .map(|(brake, _)| describe_brake(&brake))
            .unwrap_or_default(),
        brake_us: control.brake.map_or(0, |(_, at)| at.0),
        instances: view.committed.instances,
        vcpus: view.committed.vcpus,
        hour_micro_usd: view.spent.0,
        day_micro_usd: view.spent.1,
        machines: view.machines.iter().map(|(id, one)| machine(id, one)).collect(),
        launches: view
            .launches
            .iter()
            .map(|(id, one)| launch(*id, one, view))
            .collect(),
        now_us: view.now.0,
        short: shortage
            .map(|(shortage, _)| explain_shortage(shortage.why, control))
            .unwrap_or_default(),
        short_us: shortage.map_or(0, |(_, at)| at.0),
        short_missing: shortage.map_or(0, |(shortage, _)| shortage.missing),
        short_due_us: shortage.map_or(0, |(shortage, _)| shortage.due.0),
        short_not_before_us: shortage
            .and_then(|(shortage, _)| shortage.not_before)
            .map_or(0, |at| at.0),
        spares: view.spares.as_ref().map(|mix| v1::SpareMix {
            hot: mix.hot,
            stopped: mix.stopped,
            cold: mix.cold,
            an_hour_micro_usd: mix.standing.0,
            late: mix.late,
            instance_type: mix.instance_type.clone(),
        }),
        would: view.dry_run.as_ref().map(dry_run),
        server_size: None,
        avoided: avoided(&control.doubts),
        quotas: view
            .quotas
            .quotas
            .iter()
            .map(|(quota, wanted)| v1::VcpuQuota {
                region: quota.id.region.clone(),
                spot: quota.id.market == crate::types::Market::Spot,
                class: quota.id.class.name().to_owned(),
                code: quota.id.code().to_owned(),
                used: quota.used,
                allowed: quota.allowed,
                refused: quota.refused,
                wanted: wanted.unwrap_or(0),
            })
            .collect(),
        quota_delay: view.quotas.delay.map(|delay| v1::QuotaDelay {
            photos: delay.photos,
            done_in_us: delay.done_in,
            without_us: delay.without,
        }),
        asleep: view
            .asleep
            .iter()
            .map(|(name, sleep)| v1::Asleep {
                environment: name.clone(),
                until_us: sleep.until.0,
                holds: sleep.holds,
            })
            .collect(),
        lifted: view.uncapped.map(|one| v1::Lifted {
            cap: cap_name(one.cap).to_owned(),
            photos: one.photos,
            instances: one.instances,
            vcpus: one.vcpus,
            an_hour_micro_usd: one.per_hour,
        }),
    }
}

/// The reason for a launch, and how many more machines would have been bought without a cap. That number is correct
/// only if `launches` has all launches of the same purchase; otherwise it is too high.
fn launched_because(own: &Launch, launches: &[(LaunchId, Launch)]) -> v1::LaunchReason {
    let of_purchase = |one: &&Launch| one.at == own.at && one.reason.spec == own.reason.spec;
    let launches = launches.iter().map(|(_, one)| one).filter(of_purchase);
    let bought: u32 = launches.map(|one| one.wanted.count).sum();
    let left_out = match own.reason.capped {
        Some(_) => own.reason.machines.saturating_sub(bought),
        None => 0,
    };
    let price = own.wanted.choices.first().map_or(0, |choice| choice.price.0);
    v1::LaunchReason {
        left_out,
        left_out_micro_usd: price.saturating_mul(u64::from(left_out)),
        ..launch_reason(&own.reason)
    }
}

/// Describes in words what prevents a launch of machines.
pub fn describe_shortage(why: ShortageCause) -> String {
    match why {
        ShortageCause::Frozen => "a person froze launches".to_owned(),
        ShortageCause::Braked => "a brake is on".to_owned(),
        ShortageCause::NoPool => "no pool with an on-demand price could do it: see `rebound market prices`, and on EC2 `rebound cloud check`"
            .to_owned(),
        ShortageCause::AllClosed => "every pool is empty, avoided, banned, or above the price threshold".to_owned(),
        ShortageCause::Capped(Capped::Quota) => "the account's quota of vCPUs is used up".to_owned(),
        ShortageCause::Capped(Capped::Rate) => "EC2 starts no more than two machines a second".to_owned(),
        ShortageCause::Capped(cap) => format!("the cap {}", cap_name(cap)),
        ShortageCause::Schedule => "a schedule wants other types than those that are to be had".to_owned(),
    }
}

/// Describes in words why a brake has stopped all launches.
pub fn describe_brake(brake: &Brake) -> String {
    match brake {
        Brake::NeverJoined { template, machines } => {
            format!("{machines} machines in a row of template {template} never joined")
        }
        Brake::Launches { count } => format!("{count} launches within an hour"),
        Brake::PhotoCost { lately, before } => format!(
            "a thousand photos cost {} USD in these two hours, and {} in the week before",
            MicroUsd(*lately).text(),
            MicroUsd(*before).text()
        ),
        Brake::Bill { ledger, billed } => format!(
            "the cloud's bill says {} USD and the cluster's own books {}",
            MicroUsd(*billed).text(),
            MicroUsd(*ledger).text()
        ),
    }
}

/// The protobuf message of a bought machine.
pub fn machine(id: &InstanceId, own: &Machine) -> v1::Machine {
    v1::Machine {
        id: id.0.clone(),
        pool: Some(pool_out(&own.pool)),
        state: own.stage().to_owned(),
        wanted_us: own.wanted.0,
        running_us: own.running.map_or(0, |at| at.0),
        joined_us: own.joined.map_or(0, |(_, at)| at.0),
        price_micro_usd: own.price.0,
        paid_micro_usd: own.paid,
        worker: own.joined.map_or(0, |(worker, _)| worker.0),
        ending: own
            .ending
            .map(|(why, _)| describe_end(why).to_owned())
            .unwrap_or_default(),
        launch: own.launch.0,
    }
}

/// Why machines are bought or started, in words and numbers.
pub fn describe_need(because: &Sizing) -> String {
    match &because.ahead {
        Some(ahead) => describe_ahead(ahead),
        None if because.missing == 0 => format!("{} will be done sooner", counted(because.photos, "photo")),
        None => format!(
            "{} of {} would be late",
            because.missing,
            counted(because.photos, "photo")
        ),
    }
}

/// Why a machine is released, in words and numbers.
pub fn describe_release(why: EndReason, grounds: ReleaseGrounds) -> String {
    let words = describe_end(why);
    match grounds {
        ReleaseGrounds::Plain => words.to_owned(),
        ReleaseGrounds::Idle { idle, keep } => {
            let (idle, keep) = (idle / SECOND, keep / SECOND);
            format!("{words}; idle for {idle} s, where keeping it is worth {keep} s")
        }
        ReleaseGrounds::Cap(cap) => format!("{words}: {}", cap_name(cap)),
        ReleaseGrounds::Threshold => "spot is above the threshold there".to_owned(),
        ReleaseGrounds::Stragglers { photos, running } => format!(
            "{words}: only {photos} of its slots work, for {} s by now",
            running / SECOND
        ),
        ReleaseGrounds::Saves(saved) => format!("{words}: it saves {} USD an hour", MicroUsd(saved).text()),
    }
}

/// Why a machine ends, in words.
pub fn describe_end(why: EndReason) -> &'static str {
    match why {
        EndReason::Idle => "idle for longer than keeping it is worth",
        EndReason::Overpriced => "another one takes its place for less",
        EndReason::Cap => "a cap",
        EndReason::NeverJoined => "it never joined",
        EndReason::Drained => "it was drained",
        EndReason::Left => "its agent left",
        EndReason::Silent => "its agent fell silent",
        EndReason::Orphan => "no launch accounts for it",
        EndReason::Asked => "a person asked for it",
        EndReason::Outdated => "another generation of workers is in force",
        EndReason::Unhealthy => "it does not read photos that other machines read",
        EndReason::Spare => "it is kept for a burst no longer",
    }
}

fn hindered(own: &Launch, hindrance: &Hindrance) -> Vec<String> {
    let lacked = hindrance.lacked.iter();
    let lacked = lacked.map(|(pool, lack)| format!("{}: {}", describe_pool(pool), describe_closure(*lack)));
    let tried = hindrance.tried.filter(|_| own.settled.is_none());
    let tried = tried.map(|(times, met)| {
        let met = match met {
            CallFailure::Throttled => "there were too many calls",
            CallFailure::PutOff => "the cloud could not do it then",
            CallFailure::Silence => "no answer said what was done",
        };
        format!("called {} so far: {met}", counted(times.into(), "time"))
    });
    lacked.chain(tried).collect()
}

fn launch(id: LaunchId, own: &Launch, view: &FleetView) -> v1::Launch {
    let outcome = match &own.settled {
        None => "open".to_owned(),
        Some((_, Outcome::Answered { .. })) => "answered".to_owned(),
        Some((_, Outcome::Refused { why })) => format!("refused: {why}"),
        Some((_, Outcome::Expired)) => "nothing more came of it".to_owned(),
    };
    let pools = own
        .wanted
        .choices
        .iter()
        .map(|choice| pool_out(&own.wanted.pool(choice)));
    v1::Launch {
        id: id.0,
        at_us: own.at.0,
        pools: pools.collect(),
        count: own.wanted.count,
        got: own.machines,
        outcome,
        because: Some(launched_because(own, &view.launches)),
        hindered: view
            .hindrances
            .get(&id)
            .map(|one| hindered(own, one))
            .unwrap_or_default(),
    }
}

pub fn launch_reason(own: &Sizing) -> v1::LaunchReason {
    let instead: Option<&(Pool, _, _)> = own.instead_of.as_ref();
    v1::LaunchReason {
        photos: own.photos,
        missing: own.missing,
        due_us: own.due.0,
        ready_in_us: own.ready_in,
        machines: own.machines,
        have: own.have,
        capped: own.capped.map(|cap| cap_name(cap).to_owned()).unwrap_or_default(),
        chosen_micro_usd: own.chosen.0,
        instead_of: instead.map(|(pool, ..)| pool_out(pool)),
        instead_of_micro_usd: instead.map_or(0, |(_, total, _)| total.0),
        not_chosen: instead
            .map(|(.., why)| describe_not_chosen(*why).to_owned())
            .unwrap_or_default(),
        ahead: own.ahead.as_ref().map(describe_ahead).unwrap_or_default(),
        escape: own
            .escape
            .map(|one| escape_name(one).to_owned())
            .unwrap_or_default(),
        committed: own.committed,
        left_out: 0,
        left_out_micro_usd: 0,
    }
}

/// One word for how the chosen pool differs from the best pool, if nothing could be bought in the best pool.
pub fn escape_name(escape: Escape) -> &'static str {
    match escape {
        Escape::Market => "market",
        Escape::Zone => "zone",
        Escape::Type => "type",
        Escape::Size => "size",
        Escape::Region => "region",
    }
}

/// The name of the policy's field that limited a purchase of machines, or `quota` for the account's.
pub fn cap_name(cap: Capped) -> &'static str {
    match cap {
        Capped::Schedule => "schedule.at_most",
        Capped::Instances => "caps.instances",
        Capped::Vcpus => "caps.vcpus",
        Capped::Hour => "caps.hour",
        Capped::Day => "caps.day",
        Capped::Environment => "environment.day_usd",
        Capped::Canary => "brakes.canary",
        Capped::Quota => "quota",
        Capped::Rate => "launch rate",
    }
}

/// Why a pool was not chosen for a purchase, in words.
pub fn describe_not_chosen(why: NotChosen) -> &'static str {
    match why {
        NotChosen::Dearer => "dearer",
        NotChosen::AboveThreshold => "spot is above the threshold",
        NotChosen::Closed => {
            "it gave no machine, or its machines were taken back; it is left alone for a while"
        }
        NotChosen::Avoided => "something there has failed; `rebound scale status` says what",
        NotChosen::Banned => "banned",
        NotChosen::NotAllowed => "the policy does not buy this market",
        NotChosen::PriceOld => "its price is too old",
        NotChosen::Region => "the environment's photos may not go there",
        NotChosen::Way => "what photos cost on their way there is not known",
        NotChosen::Share => "it has its share",
        NotChosen::Unmeasured => {
            "its speed is not measured yet, and as many of its type as may be are to find out"
        }
        NotChosen::Schedule => "a schedule wants other types",
        NotChosen::TooLarge => "larger than what is left to do asks for",
        NotChosen::Quota => "the account's quota of vCPUs has no room for it",
        NotChosen::TooSmall => "so small that it would take more machines than there may be",
    }
}
