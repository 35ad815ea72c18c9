//! Messages about health: which parts of the cloud are avoided and why, and which ways out of a server are broken.

use rebound_proto::v1;

use super::fleet::describe_shortage;
use super::ledger::describe_pool;
use crate::command::ShortageCause;
use crate::leader::{Outlet, SelfTest};
use crate::limits::DOUBT_WORDS_MAX;
use crate::state::{Control, Doubt, Doubts, Fault, Part};
use crate::types::Market;

/// A part of the cloud in words, such as `zone euw1-az1`.
pub fn describe_part(part: &Part) -> String {
    match part {
        Part::Region(region) => format!("region {region}"),
        Part::Zone(_, zone) => format!("zone {zone}"),
        Part::Market(region, Market::Spot) => format!("spot in {region}"),
        Part::Market(region, _) => format!("on-demand in {region}"),
        Part::Graviton => "Graviton".to_owned(),
        Part::Family(family) => format!("family {family}"),
        Part::Pool(pool) => format!("pool {}", describe_pool(pool)),
    }
}

/// The last failure of a part, with the cloud's own words or the machine's id.
pub fn describe_doubt(doubt: &Doubt) -> String {
    let fault = match doubt.fault {
        Fault::Refused => "the cloud refused a launch",
        Fault::Unanswered => "a launch got no answer",
        Fault::Dry => "many pools had no machine",
        Fault::NoJoin => "a machine did not join",
        Fault::Lacks => "a machine joined without the recogniser, or without a driver for its GPU",
        Fault::Silent => "a machine fell silent",
        Fault::Fails => "photos kept failing on a machine",
        Fault::Slow => "photos took far too long on a machine",
        Fault::Taken => "machines were taken back before their first photo",
    };
    match doubt.words.as_str() {
        "" => fault.to_owned(),
        words => format!("{fault} ({words})"),
    }
}

/// The protobuf messages of all avoided parts, the widest first. A part is left out if its region or zone fails in the
/// same way.
pub fn avoided(doubts: &Doubts) -> Vec<v1::AvoidedPart> {
    let is_implied = |part: &Part, doubt: &Doubt| {
        let wider = match part.clone() {
            Part::Zone(region, _) | Part::Market(region, _) => vec![Part::Region(region)],
            Part::Pool(pool) => vec![
                Part::Region(pool.region.clone()),
                Part::Zone(pool.region, pool.zone_id),
            ],
            Part::Region(_) | Part::Graviton | Part::Family(_) => Vec::new(),
        };
        // After one try, nobody knows yet which of the parts is to blame.
        wider
            .iter()
            .filter_map(|part| doubts.0.get(part))
            .any(|wider| wider.fault == doubt.fault && wider.tries > 1)
    };
    let named = doubts.0.iter().filter(|(part, doubt)| !is_implied(part, doubt));
    let all = named.map(|(part, doubt)| v1::AvoidedPart {
        part: describe_part(part),
        why: describe_doubt(doubt),
        tries: doubt.tries,
        since_us: doubt.since.0,
        retry_us: doubt.retry.0,
    });
    all.collect()
}

/// Like [`describe_shortage`]. But if no pool is left, it names the failure of the part that has failed most often, and
/// the setting that may keep photos from other regions.
pub fn explain_shortage(why: ShortageCause, control: &Control) -> String {
    let cause = match control.doubts.0.iter().rev().max_by_key(|(_, doubt)| doubt.tries) {
        Some((part, doubt)) if why == ShortageCause::AllClosed => {
            let (name, failure) = (describe_part(part), describe_doubt(doubt));
            let setting = match part {
                Part::Region(_) if !control.policy.uploads_may_leave => {
                    ". Uploads go to no other region while the policy has `uploads_may_leave = false`"
                }
                _ => "",
            };
            format!("no pool is left, and {name} is avoided: {failure}{setting}")
        }
        _ => describe_shortage(why),
    };
    match (why, control.policy.spot, control.policy.on_demand) {
        (ShortageCause::AllClosed, true, false) => cause + ". The policy has `on_demand = false`",
        (ShortageCause::AllClosed, false, true) => cause + ". The policy has `spot = false`",
        _ => cause,
    }
}

/// Reads what a server says of its ways out. Kinds that this build does not know are left out.
pub fn self_test_in(wire: &v1::SelfTest) -> SelfTest {
    let broken = wire.broken.iter().filter_map(|broken| {
        let outlet = match (&*broken.kind, &*broken.name) {
            ("store", "reads") => Outlet::StoreReads,
            ("store", _) => Outlet::StoreWrites,
            ("disk", _) => Outlet::Disk,
            ("cloud", region) => Outlet::Cloud(region.to_owned()),
            ("queue", name) => Outlet::Queue(name.to_owned()),
            _ => return None,
        };
        Some((outlet, broken.error.chars().take(DOUBT_WORDS_MAX).collect()))
    });
    SelfTest {
        rounds: wire.rounds,
        broken: broken.collect(),
    }
}

/// The protobuf message of a server's test of its ways out.
pub fn self_test_out(own: &SelfTest) -> v1::SelfTest {
    let broken = own.broken.iter().map(|(outlet, error)| {
        let (kind, name) = match outlet {
            Outlet::StoreReads => ("store", "reads"),
            Outlet::StoreWrites => ("store", "writes"),
            Outlet::Disk => ("disk", ""),
            Outlet::Cloud(region) => ("cloud", &**region),
            Outlet::Queue(name) => ("queue", &**name),
        };
        v1::BrokenOutlet {
            kind: kind.to_owned(),
            name: name.to_owned(),
            error: error.clone(),
        }
    });
    v1::SelfTest {
        rounds: own.rounds,
        broken: broken.collect(),
    }
}
