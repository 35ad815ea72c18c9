//! Converts the status of bought machines to the wire, and describes decisions about machines in words.

use rebound_proto::v1;

use super::ledger::{lack_words, pool_words, would};
use super::policy::{foresight_out, policy_out};
use super::pool_out;
use crate::cloud::Met;
use crate::command::{Ahead, Capped, Grounds, Lacking, NotChosen, Sizing};
use crate::policy::Escape;
use crate::policy::bill::HOUR;
use crate::query::{FleetView, ForecastView, Hindrance};
use crate::state::fleet::control::Brake;
use crate::state::fleet::launches::{Launch, Outcome};
use crate::state::fleet::machines::{EndWhy, Machine, Spare};
use crate::state::fleet::profile::QuarterRecord;
use crate::types::{InstanceId, LaunchId, MicroUsd, Pool, SECOND};

/// The protobuf message with the load of each quarter hour of the week, in photos per hour: what past weeks needed, and
/// the forecast from them.
pub fn forecast(view: &ForecastView) -> v1::ForecastReply {
    let quarter = |(quarter, name, record): &(u16, String, QuarterRecord)| v1::Quarter {
        recogniser: name.clone(),
        quarter: u32::from(*quarter),
        took: record.took.iter().map(|rate| an_hour(*rate)).collect(),
        forecast: record.forecast().map_or(0, an_hour),
        hits: record.hits,
        misses: record.misses,
        wasted: an_hour(record.wasted),
    };
    v1::ForecastReply {
        quarters: view.quarters.iter().map(quarter).collect(),
        foresight: foresight_out(view.foresight).into(),
        week_zone: view.week_zone.clone(),
    }
}

/// Converts photos per 10^12 µs to photos per hour, approximately. Only a rate of 0 gives 0.
fn an_hour(rate: u64) -> u64 {
    let hours = 10u128.pow(12).div_ceil(u128::from(HOUR));
    u64::try_from(u128::from(rate).div_ceil(hours)).unwrap_or(u64::MAX)
}

/// Describes in words why machines are bought that the present photos do not need.
pub fn ahead_words(ahead: &Ahead) -> String {
    match ahead {
        Ahead::Schedule { name } => format!("the schedule {name:?}"),
        Ahead::Week { quarter, rate } => {
            let days = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
            let day = days.get(usize::from(quarter / 96)).copied().unwrap_or("");
            let (hour, minute) = (quarter % 96 / 4, quarter % 4 * 15);
            let rate = an_hour(*rate);
            format!("{day} {hour:02}:{minute:02} took up to {rate} photos an hour in past weeks")
        }
        Ahead::Burst { hot, stopped } => {
            format!("{hot} machines that run and {stopped} that are stopped are kept for a burst")
        }
        Ahead::Cheaper { machine, extra } => {
            let extra = MicroUsd(*extra).text();
            format!("{machine} has cost {extra} USD more than one here would have, and is replaced")
        }
        Ahead::Smaller {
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
    let short = control.short;
    v1::ScaleStatusReply {
        policy: Some(policy_out(&control.scaling)),
        since: control.since,
        frozen_by: frozen.map(|one| one.by.clone()).unwrap_or_default(),
        frozen_why: frozen.map(|one| one.why.clone()).unwrap_or_default(),
        frozen_us: frozen.map_or(0, |one| one.at.0),
        brake: control
            .brake
            .map(|(brake, _)| brake_words(&brake))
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
        short: short
            .map(|(short, _)| lacking_words(short.why))
            .unwrap_or_default(),
        short_us: short.map_or(0, |(_, at)| at.0),
        short_missing: short.map_or(0, |(short, _)| short.missing),
        short_due_us: short.map_or(0, |(short, _)| short.due.0),
        short_not_before_us: short.and_then(|(short, _)| short.not_before).map_or(0, |at| at.0),
        spares: view.spares.as_ref().map(|mix| v1::SpareMix {
            hot: mix.hot,
            stopped: mix.stopped,
            cold: mix.cold,
            an_hour_micro_usd: mix.standing.0,
            late: mix.late,
            instance_type: mix.instance_type.clone(),
        }),
        would: view.would.as_ref().map(would),
        lifted: view.lifted.map(|one| v1::Lifted {
            cap: cap_words(one.cap).to_owned(),
            photos: one.photos,
            instances: one.instances,
            vcpus: one.vcpus,
            an_hour_micro_usd: one.an_hour,
        }),
    }
}

/// The reason for a launch, and how many more machines would have been bought without a cap. That number is correct
/// only if `launches` has all launches of the same purchase; otherwise it is too high.
fn launched_because(own: &Launch, launches: &[(LaunchId, Launch)]) -> v1::LaunchReason {
    let of_purchase = |one: &&Launch| one.at == own.at && one.because.spec == own.because.spec;
    let launches = launches.iter().map(|(_, one)| one).filter(of_purchase);
    let bought: u32 = launches.map(|one| one.wanted.count).sum();
    let left_out = match own.because.capped {
        Some(_) => own.because.machines.saturating_sub(bought),
        None => 0,
    };
    let price = own.wanted.choices.first().map_or(0, |choice| choice.price.0);
    v1::LaunchReason {
        left_out,
        left_out_micro_usd: price.saturating_mul(u64::from(left_out)),
        ..because(&own.because)
    }
}

/// Describes in words what prevents a launch of machines.
pub fn lacking_words(why: Lacking) -> String {
    match why {
        Lacking::Frozen => "a person froze launches".to_owned(),
        Lacking::Braked => "a brake is on".to_owned(),
        Lacking::NoPool => "no pool with an on-demand price could do it: see `rebound market prices`, and on EC2 `rebound cloud check`"
            .to_owned(),
        Lacking::AllClosed => "every pool is dry, banned, or too dear".to_owned(),
        Lacking::Capped(cap) => format!("the cap {}", cap_words(cap)),
        Lacking::Schedule => "a schedule wants other types than those that are to be had".to_owned(),
    }
}

/// Describes in words why a brake has stopped all launches.
pub fn brake_words(brake: &Brake) -> String {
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

fn machine(id: &InstanceId, own: &Machine) -> v1::Machine {
    let state = match () {
        () if own.ending.is_some() => "ending",
        () if own.notice.is_some() => "noticed",
        () if matches!(own.spare, Some(Spare::Stopping(_))) => "stopping",
        () if matches!(own.spare, Some(Spare::Stopped(..))) => "stopped",
        () if own.spare.is_some() => "starting",
        () if own.joined.is_some() => "serving",
        () if own.running.is_some() => "booting",
        () => "pending",
    };
    v1::Machine {
        id: id.0.clone(),
        pool: Some(pool_out(&own.pool)),
        state: state.to_owned(),
        wanted_us: own.wanted.0,
        running_us: own.running.map_or(0, |at| at.0),
        joined_us: own.joined.map_or(0, |(_, at)| at.0),
        price_micro_usd: own.price.0,
        paid_micro_usd: own.paid,
        worker: own.joined.map_or(0, |(worker, _)| worker.0),
        ending: own
            .ending
            .map(|(why, _)| end_words(why).to_owned())
            .unwrap_or_default(),
        launch: own.launch.0,
    }
}

/// Why machines are bought or started, in words and numbers.
pub fn need_words(because: &Sizing) -> String {
    match &because.ahead {
        Some(ahead) => ahead_words(ahead),
        None if because.missing == 0 => format!("{} photos are done sooner", because.photos),
        None => format!("{} of {} photos would be late", because.missing, because.photos),
    }
}

/// Why a machine is released, in words and numbers.
pub fn let_go_words(why: EndWhy, grounds: Grounds) -> String {
    let words = end_words(why);
    match grounds {
        Grounds::Plain => words.to_owned(),
        Grounds::Idle { idle, keep } => {
            let (idle, keep) = (idle / SECOND, keep / SECOND);
            format!("{words}; idle for {idle} s, where keeping it is worth {keep} s")
        }
        Grounds::Cap(cap) => format!("{words}: {}", cap_words(cap)),
        Grounds::Threshold => "spot is above the threshold there".to_owned(),
        Grounds::Saves(saved) => format!("{words}: it saves {} USD an hour", MicroUsd(saved).text()),
    }
}

/// Why a machine ends, in words.
pub fn end_words(why: EndWhy) -> &'static str {
    match why {
        EndWhy::Idle => "idle for longer than keeping it is worth",
        EndWhy::TooDear => "another one takes its place for less",
        EndWhy::Cap => "a cap",
        EndWhy::NeverJoined => "it never joined",
        EndWhy::Drained => "it was drained",
        EndWhy::Left => "its agent left",
        EndWhy::Silent => "its agent fell silent",
        EndWhy::Orphan => "no launch accounts for it",
        EndWhy::Asked => "a person asked for it",
        EndWhy::Spare => "it is kept for a burst no longer",
    }
}

fn hindered(own: &Launch, hindrance: &Hindrance) -> Vec<String> {
    let lacked = hindrance.lacked.iter();
    let lacked = lacked.map(|(pool, lack)| format!("{}: {}", pool_words(pool), lack_words(*lack)));
    let tried = hindrance.tried.filter(|_| own.settled.is_none());
    let tried = tried.map(|(times, met)| {
        let met = match met {
            Met::Throttled => "there were too many calls",
            Met::PutOff => "the cloud could not do it then",
            Met::Silence => "no answer said what was done",
        };
        format!("called {times} times so far: {met}")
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

pub fn because(own: &Sizing) -> v1::LaunchReason {
    let instead: Option<&(Pool, _, _)> = own.instead_of.as_ref();
    v1::LaunchReason {
        photos: own.photos,
        missing: own.missing,
        due_us: own.due.0,
        ready_in_us: own.ready_in,
        machines: own.machines,
        have: own.have,
        capped: own
            .capped
            .map(|cap| cap_words(cap).to_owned())
            .unwrap_or_default(),
        chosen_micro_usd: own.chosen.0,
        instead_of: instead.map(|(pool, ..)| pool_out(pool)),
        instead_of_micro_usd: instead.map_or(0, |(_, total, _)| total.0),
        not_chosen: instead
            .map(|(.., why)| not_chosen_words(*why).to_owned())
            .unwrap_or_default(),
        ahead: own.ahead.as_ref().map(ahead_words).unwrap_or_default(),
        escape: own
            .escape
            .map(|one| escape_words(one).to_owned())
            .unwrap_or_default(),
        committed: own.committed,
        left_out: 0,
        left_out_micro_usd: 0,
    }
}

/// One word for how the chosen pool differs from the best pool, if nothing could be bought in the best pool.
pub fn escape_words(escape: Escape) -> &'static str {
    match escape {
        Escape::Market => "market",
        Escape::Zone => "zone",
        Escape::Type => "type",
        Escape::Size => "size",
        Escape::Region => "region",
    }
}

/// The name of the policy's field that limited a purchase of machines.
pub fn cap_words(cap: Capped) -> &'static str {
    match cap {
        Capped::Schedule => "schedule.at_most",
        Capped::Instances => "caps.instances",
        Capped::Vcpus => "caps.vcpus",
        Capped::Hour => "caps.hour",
        Capped::Day => "caps.day",
        Capped::Environment => "environment.day_usd",
        Capped::Canary => "brakes.canary",
    }
}

/// Why a pool was not chosen for a purchase, in words.
pub fn not_chosen_words(why: NotChosen) -> &'static str {
    match why {
        NotChosen::Dearer => "dearer",
        NotChosen::AboveThreshold => "spot is above the threshold",
        NotChosen::Closed => "it had no machine, and is left alone for a while",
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
        NotChosen::TooSmall => "so small that it would take more machines than there may be",
    }
}
