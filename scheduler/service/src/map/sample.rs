//! One sample: the frames of all audiences at one moment, or their peaks over a longer time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rebound_api::fleet::AvoidedView;
use rebound_api::map::{
    Cost, Decision, Delays, Environment, Frame, Hold, Load, Place, PoolRow, Region, Server, Threshold,
    Verdict, pool_id,
};
use rebound_api::text::{clean, time};
use rebound_core::codec::fleet::describe_brake;
use rebound_core::codec::health::{avoided, describe_doubt, describe_part, explain_shortage};
use rebound_core::policy::Mode;
use rebound_core::query::{Moment, Share, Usage};
use rebound_core::state::{Control, Role};
use rebound_core::types::{Market, MicroUsd, Pool, ReplicaId, SECOND, Time};
use rebound_core::verdict::State;
use rebound_proto::v1;
use serde::{Deserialize, Serialize};

use super::Audience;
use super::today::Today;
use crate::context::PROBE_ENVIRONMENT;

/// Pools in a frame: those with the most machines, then those that are not open, then the cheapest.
const POOLS_SHOWN: usize = 200;
/// Environments in a frame: the busiest.
const ENVIRONMENTS_SHOWN: usize = 100;
/// Avoided parts in a frame: the widest.
const AVOIDED_SHOWN: usize = 20;
/// A longer pause between two samples is a gap, in seconds of real time.
const PAUSE_MAX: u64 = 5;

/// What a server knows besides the replicated state.
pub(super) struct Viewpoint {
    pub own: ReplicaId,
    pub leader: Option<ReplicaId>,
    pub verdict: Option<v1::ClusterVerdict>,
    pub out_of_reach: BTreeMap<ReplicaId, String>,
    /// How far the state may be behind.
    pub age: Option<Duration>,
    /// The time of the last sample.
    pub previous: Option<Time>,
    /// `None` until the history is open.
    pub today: Option<Today>,
}

/// Stands for the time after `since`, up to `at`. Stored as JSON, so that builds read each other's samples.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Sample {
    pub since: Time,
    pub at: Time,
    pub cluster: Frame,
    /// The frames of the environments that have work, machines, costs or a cap, without what all frames have in common.
    pub environments: BTreeMap<String, Frame>,
    pub today: Option<Today>,
}

impl Sample {
    /// The sample of a moment, and the rows of all pools.
    pub fn new(moment: &Moment, viewpoint: &Viewpoint, decisions: Vec<Decision>) -> (Sample, Vec<PoolRow>) {
        let (overview, policy) = (&moment.overview, &moment.control.policy);
        let (mut environments, mut all_delays) = (BTreeMap::new(), Delays::default());
        for (name, share) in &overview.environments {
            let rule = policy.environments.iter().find(|rule| rule.name == *name);
            let cap = rule.map(|rule| rule.day).filter(|cap| *cap > 0);
            let [late_today, failed_today] = viewpoint.today.as_ref().map_or([0, 0], |today| today.of(name));
            let delays = Delays {
                reps_waiting: moment.reps_waiting.get(name).copied().unwrap_or(0),
                late_today,
                failed_today,
            };
            if name != PROBE_ENVIRONMENT {
                all_delays.merge(delays, u64::saturating_add);
            }
            if cap.is_some() || *share != Share::default() || delays != Delays::default() {
                let pools = share.pools.keys().map(|pool| pool_row(moment, share, pool));
                let mut frame = frame_of(share, pools.collect());
                frame.cost.today_usd_max = cap.map(dollars);
                frame.delays = delays;
                environments.insert(name.clone(), frame);
            }
        }
        let known: BTreeSet<&Pool> = moment.pools.keys().chain(overview.total.pools.keys()).collect();
        let row = |pool| with_state(moment, pool, pool_row(moment, &overview.total, pool));
        let pools: Vec<PoolRow> = known.into_iter().map(row).collect();
        let shared = frame_of(&overview.total, pools.clone());
        let cluster = Frame {
            at: time(moment.now.0),
            clock_rate: moment.clock_rate,
            server: viewpoint.own.to_string(),
            stale_seconds: viewpoint.age.map(|age| age.as_secs_f64()),
            has_leader: viewpoint.leader.is_some(),
            delays: all_delays,
            cost: Cost {
                hour_usd: Some(dollars(overview.total.spent_hour)),
                hour_usd_max: Some(dollars(policy.caps.hour)),
                today_usd_max: Some(dollars(policy.caps.day)),
                machines_max: Some(policy.caps.instances),
                ..shared.cost
            },
            mode: Some(mode(policy.mode).to_owned()),
            threshold: policy.threshold.map(|threshold| Threshold {
                high: f64::from(threshold.high) / 1_000.0,
                low: f64::from(threshold.low) / 1_000.0,
            }),
            holds: holds(&moment.control),
            verdict: verdict(viewpoint),
            avoided: avoided(&moment.control.doubts)
                .iter()
                .take(AVOIDED_SHOWN)
                .map(AvoidedView::from)
                .collect(),
            servers: servers(moment, viewpoint),
            environments: busiest(moment, &environments),
            decisions,
            ..shared
        };
        let second = SECOND.saturating_mul(moment.clock_rate);
        let follows = |previous: &Time| moment.now.0.saturating_sub(previous.0) <= PAUSE_MAX * second;
        let since = viewpoint.previous.filter(follows);
        let sample = Sample {
            since: since.unwrap_or(Time(moment.now.0.saturating_sub(second))),
            at: moment.now,
            cluster,
            environments,
            today: viewpoint.today.clone(),
        };
        (sample, pools)
    }

    /// What an audience may see.
    pub fn frame(&self, audience: &Audience) -> Frame {
        let Some(name) = audience else {
            return self.cluster.clone();
        };
        let own = self.environments.get(name).cloned().unwrap_or_default();
        Frame {
            at: self.cluster.at.clone(),
            environment: Some(name.clone()),
            clock_rate: self.cluster.clock_rate,
            server: self.cluster.server.clone(),
            stale_seconds: self.cluster.stale_seconds,
            has_leader: self.cluster.has_leader,
            environments: vec![environment(name, &own)],
            ..own
        }
    }

    /// Makes this sample stand for the time of an earlier one too.
    pub fn extend_back(&mut self, earlier: Sample) {
        self.since = earlier.since;
        keep_peaks(&mut self.cluster, &earlier.cluster);
        for (name, frame) in earlier.environments {
            keep_peaks(self.environments.entry(name).or_default(), &frame);
        }
    }
}

/// Keeps the highest loads, costs and prices of both frames, and each kind of hold. All else stays as in `frame`.
fn keep_peaks(frame: &mut Frame, earlier: &Frame) {
    frame.load.keep_peaks(&earlier.load);
    frame.jobs = frame.jobs.max(earlier.jobs);
    frame.delays.merge(earlier.delays, u64::max);
    frame.cost.today_usd = frame.cost.today_usd.max(earlier.cost.today_usd);
    for old in &earlier.regions {
        match frame.regions.iter_mut().find(|one| one.name == old.name) {
            Some(region) => region.load.keep_peaks(&old.load),
            None => frame.regions.push(old.clone()),
        }
    }
    frame.regions.sort_by(|a, b| a.name.cmp(&b.name));
    for one in &mut frame.environments {
        if let Some(old) = earlier.environments.iter().find(|old| old.name == one.name) {
            one.load.keep_peaks(&old.load);
        }
    }
    for pool in &mut frame.pools {
        if let Some(old) = earlier.pools.iter().find(|old| old.id == pool.id)
            && old.price > pool.price
        {
            (pool.price, pool.on_demand_price) = (old.price, old.on_demand_price);
        }
    }
    for old in &earlier.holds {
        if frame.holds.iter().all(|hold| hold.kind != old.kind) {
            frame.holds.push(old.clone());
        }
    }
}

pub(super) fn dollars(micros: u64) -> f64 {
    MicroUsd(micros).dollars()
}

fn seconds(us: u64) -> f64 {
    (us / 1_000) as f64 / 1_000.0
}

fn load(usage: &Usage) -> Load {
    Load {
        waiting: usage.waiting,
        running: usage.running,
        late: usage.late,
        oldest_seconds: seconds(usage.oldest_age),
        deadline_seconds: usage.oldest_allowed.map(seconds),
        workers: usage.workers,
        machines: usage.machines,
        usd_per_hour: dollars(usage.per_hour),
    }
}

/// The part of a frame that follows from one share and its pools alone.
fn frame_of(share: &Share, mut pools: Vec<PoolRow>) -> Frame {
    let used = share.regions.keys();
    let names: BTreeSet<&String> = used.chain(pools.iter().map(|pool| &pool.region)).collect();
    let region = |name: &String| Region {
        name: clean(name),
        place: Place::of(name),
        load: share.regions.get(name).map(load).unwrap_or_default(),
    };
    let regions = names.into_iter().map(region).collect();
    if pools.len() > POOLS_SHOWN {
        let price = |pool: &PoolRow| pool.price.map_or(MicroUsd(u64::MAX), MicroUsd::from_dollars);
        pools.sort_by_key(|pool| (Reverse(pool.machines), pool.state == "open", price(pool)));
        pools.truncate(POOLS_SHOWN);
        pools.sort_by(|a, b| a.id.cmp(&b.id));
    }
    Frame {
        load: load(&share.usage),
        jobs: share.jobs,
        cost: Cost {
            today_usd: dollars(share.spent_today),
            ..Cost::default()
        },
        regions,
        pools,
        ..Frame::default()
    }
}

pub(super) fn market(pool: &Pool) -> Option<String> {
    match pool.market {
        Market::Spot => Some("spot".to_owned()),
        Market::OnDemand => Some("on-demand".to_owned()),
        Market::None => None,
    }
}

fn pool_row(moment: &Moment, share: &Share, pool: &Pool) -> PoolRow {
    let usage = share.pools.get(pool).cloned().unwrap_or_default();
    let prices = moment.pools.get(pool).and_then(|offer| offer.prices);
    PoolRow {
        id: pool_id(pool),
        region: pool.region.clone(),
        zone: pool.zone_id.clone(),
        instance_type: pool.instance_type.clone(),
        market: market(pool).unwrap_or_default(),
        machines: usage.machines,
        states: (usage.states.into_iter())
            .map(|(state, count)| (state.to_owned(), count))
            .collect(),
        usd_per_hour: dollars(usage.per_hour),
        price: prices.map(|(price, _)| price.dollars()),
        on_demand_price: prices.map(|(_, price)| price.dollars()),
        state: "open".to_owned(),
        why: None,
    }
}

/// Adds what bars purchases in a pool.
fn with_state(moment: &Moment, pool: &Pool, row: PoolRow) -> PoolRow {
    let offer = moment.pools.get(pool).cloned().unwrap_or_default();
    let second = |at: Time| time(at.0 - at.0 % SECOND);
    let (state, why) = if let Some((until, why)) = offer.banned {
        (
            "banned",
            format!("it is banned until {}: {}", second(until), clean(&why)),
        )
    } else if let Some(until) = offer.closed_until {
        let why = "it gave too few machines or took too many back, and is closed until";
        ("closed", format!("{why} {}", second(until)))
    } else if let Some(since) = offer.overpriced {
        let why = "its price has been above the threshold since";
        ("overpriced", format!("{why} {}", second(since)))
    } else if let Some((part, doubt)) = moment.control.doubts.of(pool).next() {
        (
            "avoided",
            clean(&format!(
                "{} is avoided: {}",
                describe_part(part),
                describe_doubt(doubt)
            )),
        )
    } else {
        return row;
    };
    PoolRow {
        state: state.to_owned(),
        why: Some(why),
        ..row
    }
}

fn mode(mode: Mode) -> &'static str {
    match mode {
        Mode::Off => "off",
        Mode::Observe => "observe",
        Mode::Act => "act",
    }
}

fn verdict(viewpoint: &Viewpoint) -> Option<Verdict> {
    let (state, reasons) = if viewpoint.leader.is_some() {
        let told = viewpoint.verdict.as_ref()?;
        (
            State::of_level(told.level),
            told.reasons.iter().map(|reason| clean(reason)).collect(),
        )
    } else {
        (State::Critical, vec!["this server knows no leader".to_owned()])
    };
    Some(Verdict {
        state: state.name().to_owned(),
        reasons,
    })
}

fn holds(control: &Control) -> Vec<Hold> {
    let hold = |kind: &str, since: Time, words: String| Hold {
        kind: kind.to_owned(),
        since: time(since.0),
        words: clean(&words),
    };
    let freeze = (control.frozen.as_ref()).map(|one| {
        hold(
            "freeze",
            one.at,
            format!("{} froze launches: {}", one.by, one.why),
        )
    });
    let brake = (control.brake)
        .map(|(brake, at)| hold("brake", at, format!("a brake is on: {}", describe_brake(&brake))));
    let shortage = control.shortage.map(|(shortage, at)| {
        let why = explain_shortage(shortage.why, control);
        let words = format!("photos will be late, and no machine can be bought for them: {why}");
        hold("shortage", at, words)
    });
    [freeze, brake, shortage].into_iter().flatten().collect()
}

fn servers(moment: &Moment, viewpoint: &Viewpoint) -> Vec<Server> {
    let all = moment.members.iter().map(|(id, member)| {
        let role = match member.role {
            _ if viewpoint.leader == Some(*id) => "leader",
            Role::Learner => "learner",
            _ => "follower",
        };
        Server {
            id: id.to_string(),
            address: member.client.clone(),
            role: role.to_owned(),
            silent: viewpoint.out_of_reach.get(id).cloned(),
        }
    });
    all.collect()
}

fn environment(name: &str, frame: &Frame) -> Environment {
    Environment {
        name: name.to_owned(),
        load: frame.load,
        jobs: frame.jobs,
        delays: frame.delays,
        today_usd: frame.cost.today_usd,
        today_usd_max: frame.cost.today_usd_max,
    }
}

/// The rows of the busiest environments, by name.
fn busiest(moment: &Moment, frames: &BTreeMap<String, Frame>) -> Vec<Environment> {
    let mut all: Vec<_> = moment.overview.environments.iter().collect();
    all.retain(|(name, _)| *name != PROBE_ENVIRONMENT);
    all.sort_by_key(|(_, share)| Reverse((share.usage.late, share.jobs, share.spent_today)));
    all.truncate(ENVIRONMENTS_SHOWN);
    all.sort_by_key(|(name, _)| *name);
    let idle = Frame::default();
    all.into_iter()
        .map(|(name, _)| environment(name, frames.get(name).unwrap_or(&idle)))
        .collect()
}
