//! What the live map shows. Start with [`Frame`].
//!
//! Servers keep past frames in this form, so a field that is added later must have a default.

use std::collections::BTreeMap;

use rebound_core::codec::ledger::describe_pool;
use rebound_core::codec::pool_in;
use rebound_core::types::{Market, Pool};
use rebound_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::decisions::ReasonView;
use crate::fleet::AvoidedView;
use crate::sentences::reason_lines;
use crate::text::{clean, text_opt, time};

mod places;

pub use places::Place;

/// The cluster, or one environment, at one moment. Times are those of the cluster's clock.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = MapFrame)]
pub struct Frame {
    pub at: String,
    /// The only environment that the frame shows; none: the whole cluster.
    pub environment: Option<String>,
    /// Speed of the cluster's clock, as a multiple of real time. More than 1 while a market is played.
    pub clock_rate: u64,
    /// The server that made the frame.
    pub server: String,
    /// The frame may lack the changes of this many seconds of real time; none if the server cannot tell.
    pub stale_seconds: Option<f64>,
    pub has_leader: bool,
    pub load: Load,
    /// Jobs that have not ended.
    pub jobs: u64,
    pub delays: Delays,
    pub cost: Cost,
    /// The mode of the buying policy: `off`, `observe` or `act`. None for an environment.
    pub mode: Option<String>,
    pub threshold: Option<Threshold>,
    pub holds: Vec<Hold>,
    /// None for an environment, and until the leader has told one.
    pub verdict: Option<Verdict>,
    /// The 20 widest parts of the cloud that are avoided. Empty for an environment.
    pub avoided: Vec<AvoidedView>,
    pub regions: Vec<Region>,
    pub servers: Vec<Server>,
    pub pools: Vec<PoolRow>,
    pub environments: Vec<Environment>,
    /// The latest decisions, the newest first.
    pub decisions: Vec<Decision>,
}

/// Photos, and what works on them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = MapLoad)]
pub struct Load {
    pub waiting: u64,
    pub running: u64,
    /// Photos that have not ended although their deadline has passed.
    pub late: u64,
    /// The age of the oldest photo in the queue.
    pub oldest_seconds: f64,
    /// The time from that photo's arrival to its deadline.
    pub deadline_seconds: Option<f64>,
    /// Live workers; of an environment, those that hold its photos.
    pub workers: u64,
    /// Bought machines; of an environment, those that were bought for it.
    pub machines: u64,
    pub usd_per_hour: f64,
}

impl Load {
    /// Raises each number to that of `other`, where that is higher.
    pub fn keep_peaks(&mut self, other: &Load) {
        if other.oldest_seconds > self.oldest_seconds {
            (self.oldest_seconds, self.deadline_seconds) = (other.oldest_seconds, other.deadline_seconds);
        }
        self.waiting = self.waiting.max(other.waiting);
        self.running = self.running.max(other.running);
        self.late = self.late.max(other.late);
        self.workers = self.workers.max(other.workers);
        self.machines = self.machines.max(other.machines);
        self.usd_per_hour = self.usd_per_hour.max(other.usd_per_hour);
    }
}

/// Who waits now, and what got no result in time in this day (UTC).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = MapDelays)]
pub struct Delays {
    /// Reps with a visit whose photos are not all read.
    pub reps_waiting: u64,
    /// Photos that got their result after their deadline.
    pub late_today: u64,
    /// Photos that failed for good, or were dropped at their deadline.
    pub failed_today: u64,
}

impl Delays {
    /// Combines each number with that of `other`.
    pub fn merge(&mut self, other: Delays, combine: fn(u64, u64) -> u64) {
        self.reps_waiting = combine(self.reps_waiting, other.reps_waiting);
        self.late_today = combine(self.late_today, other.late_today);
        self.failed_today = combine(self.failed_today, other.failed_today);
    }
}

/// Spending in this clock hour and this day (UTC), and the caps. An environment has only the numbers of the day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = MapCost)]
pub struct Cost {
    pub hour_usd: Option<f64>,
    pub hour_usd_max: Option<f64>,
    pub today_usd: f64,
    pub today_usd_max: Option<f64>,
    pub machines_max: Option<u32>,
}

/// A spot pool is overpriced from `high` on, until it is back at `low`. Both are shares of the on-demand price.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = MapThreshold)]
pub struct Threshold {
    pub high: f64,
    pub low: f64,
}

/// What `rebound check` says with its default thresholds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = MapVerdict)]
pub struct Verdict {
    /// `OK`, `WARNING` or `CRITICAL`.
    pub state: String,
    /// What is wrong, the worst first, and then the causes.
    pub reasons: Vec<String>,
}

/// Something that keeps the cluster from buying machines.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = MapHold)]
pub struct Hold {
    /// `freeze`, `brake` or `shortage`.
    pub kind: String,
    pub since: String,
    pub words: String,
}

/// A region. Waiting and late photos count where they are stored, all else where the machine is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = MapRegion)]
pub struct Region {
    /// Empty for photos and workers that are in no region.
    pub name: String,
    pub place: Option<Place>,
    pub load: Load,
}

/// A server, as the one that made the frame sees it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = MapServer)]
pub struct Server {
    pub id: String,
    pub address: String,
    /// `leader`, `follower` or `learner`.
    pub role: String,
    /// Why the server is out of reach; none if it answers.
    pub silent: Option<String>,
}

/// A pool, with its price and its bought machines.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = MapPool)]
pub struct PoolRow {
    /// Such as `eu-west-1/c5.large@euw1-az1/spot`.
    pub id: String,
    pub region: String,
    pub zone: String,
    pub instance_type: String,
    /// `spot` or `on-demand`.
    pub market: String,
    /// Machines that have not ended.
    pub machines: u64,
    /// Machines by state: `pending`, `booting`, `serving`, `draining`, `noticed`, `stopping`, `stopped`, `starting`,
    /// `ending`, and `reclaimed` for those that EC2 took back in the last two minutes.
    pub states: BTreeMap<String, u64>,
    /// What all these machines cost.
    pub usd_per_hour: f64,
    /// Dollars an hour for one machine.
    pub price: Option<f64>,
    pub on_demand_price: Option<f64>,
    /// `open`, `avoided`, `overpriced`, `closed` or `banned`. An environment sees every pool as open.
    pub state: String,
    /// Why the pool is not open.
    pub why: Option<String>,
}

/// The id of a pool on the map.
pub fn pool_id(pool: &Pool) -> String {
    format!("{}/{}", pool.region, describe_pool(pool))
}

/// The pool with this id; none if `id` has another form.
pub fn parse_pool_id(id: &str) -> Option<Pool> {
    let (region, rest) = id.split_once('/')?;
    let (instance_type, rest) = rest.split_once('@')?;
    let (zone_id, market) = rest.split_once('/')?;
    Some(Pool {
        region: region.to_owned(),
        zone_id: zone_id.to_owned(),
        instance_type: instance_type.to_owned(),
        market: match market {
            "spot" => Market::Spot,
            "on-demand" => Market::OnDemand,
            _ => return None,
        },
    })
}

/// An environment's work and cost.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = MapEnvironment)]
pub struct Environment {
    pub name: String,
    pub load: Load,
    pub jobs: u64,
    #[serde(default)]
    pub delays: Delays,
    pub today_usd: f64,
    pub today_usd_max: Option<f64>,
}

/// A decision about machines, or its outcome.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = MapDecision)]
pub struct Decision {
    /// The same on every server. It also serves as a cursor.
    pub id: String,
    pub at: String,
    pub by: String,
    /// The kind, as in `rebound scale events`: `launch`, `notice`, `ended`, `dear`, `freeze` and others.
    pub what: String,
    pub words: String,
    /// The numbers behind a purchase, as in `rebound scale explain`.
    pub reasons: Vec<String>,
    pub rejected: Option<Rejected>,
    pub pools: Vec<String>,
    pub machine: Option<String>,
}

/// The best pool that a purchase did not use.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = MapRejected)]
pub struct Rejected {
    pub pool: String,
    pub usd_per_thousand: f64,
    pub why: String,
}

impl Decision {
    /// The view of a decision that has this `place` among those of its log entry.
    pub fn new(place: u16, wire: &v1::Decision) -> Decision {
        let reason = wire.because.as_ref().map(ReasonView::from);
        let lines = reason.iter().flat_map(reason_lines);
        Decision {
            id: format!("{}-{place}", wire.index),
            at: time(wire.at_us),
            by: clean(&wire.by),
            what: clean(&wire.what),
            words: clean(&wire.words),
            reasons: lines.map(|line| line.trim_start().to_owned()).collect(),
            rejected: reason.and_then(|reason| {
                Some(Rejected {
                    pool: reason.instead_of?,
                    usd_per_thousand: reason.instead_of_usd_per_thousand?,
                    why: reason.not_chosen,
                })
            }),
            pools: (wire.pools.iter())
                .map(|pool| pool_id(&pool_in(Some(pool))))
                .collect(),
            machine: text_opt(clean(&wire.machine)),
        }
    }
}

/// Decisions, the newest first.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
#[schema(as = MapDecisions)]
pub struct Decisions {
    pub decisions: Vec<Decision>,
    /// True if older ones match too: ask again with the last id as `before`.
    pub more: bool,
}

/// The numbers of the charts. All columns are as long as `at`, and have the peak of each step. A step whose `waiting` is
/// null is a gap: the server has no samples of that time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, ToSchema)]
#[schema(as = MapSeries)]
pub struct Series {
    /// The oldest moment of which this server has a sample.
    pub first: Option<String>,
    /// Seconds since 1970.
    pub at: Vec<f64>,
    pub waiting: Vec<Option<u64>>,
    pub running: Vec<Option<u64>>,
    pub late: Vec<Option<u64>>,
    pub oldest_seconds: Vec<Option<f64>>,
    pub deadline_seconds: Vec<Option<f64>>,
    pub machines: Vec<Option<u64>>,
    pub usd_per_hour: Vec<Option<f64>>,
    pub hour_usd: Vec<Option<f64>>,
    pub hour_usd_max: Vec<Option<f64>>,
    pub today_usd: Vec<Option<f64>>,
    pub today_usd_max: Vec<Option<f64>>,
    /// The share of the on-demand price from which spot is too expensive.
    pub threshold: Vec<Option<f64>>,
    /// For the spot pools that were used most, by id: the price as a share of the on-demand price.
    pub spot: BTreeMap<String, Vec<Option<f64>>>,
}

/// One page of a table.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = MapTable)]
pub struct Table<Row> {
    pub rows: Vec<Row>,
    /// How many rows match, on all pages.
    pub total: usize,
    /// False if there are too many jobs, so that only the newest were searched.
    pub complete: bool,
}

/// A job in a table.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = MapJob)]
pub struct JobRow {
    pub id: String,
    pub name: String,
    pub environment: String,
    pub recogniser: String,
    /// `open`, `running`, `waiting`, `done` or `cancelled`.
    pub state: String,
    pub photos: u64,
    pub waiting: u64,
    pub running: u64,
    pub failed: u64,
    pub late: u64,
    pub usd: f64,
    pub opened_at: String,
    pub deadline_at: Option<String>,
}

/// A bought machine with its worker, or a worker that somebody else started.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
#[schema(as = MapWorker)]
pub struct WorkerRow {
    /// The worker's name, which is the id of a bought machine.
    pub id: String,
    /// As in a pool's `states`, or `ended`, `left` or `lost`.
    pub state: String,
    pub pool: Option<String>,
    pub region: String,
    pub market: Option<String>,
    pub slots: u32,
    /// Photos that the worker holds.
    pub running: u64,
    /// Dollars an hour; none unless the cluster bought the machine.
    pub price: Option<f64>,
    /// What the machine has cost so far.
    pub usd: Option<f64>,
    /// When the machine was asked for, or else when the worker joined.
    pub since: String,
}

/// Why something on the map is as it is.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
#[schema(as = MapStory)]
pub struct Story {
    pub title: String,
    pub sentences: Vec<String>,
    /// The latest decisions about it, the newest first.
    pub decisions: Vec<Decision>,
    /// Related things that have a story too.
    pub links: Vec<Link>,
}

/// Names something that has a story.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = MapLink)]
pub struct Link {
    pub kind: String,
    pub id: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_is_found_again_by_its_id() {
        let id = "eu-west-1/c5.large@euw1-az1/on-demand";
        assert_eq!(parse_pool_id(id).map(|pool| pool_id(&pool)).as_deref(), Some(id));
        assert_eq!(parse_pool_id("c5.large@euw1-az1/spot"), None);
    }

    #[test]
    fn frames_of_other_builds_are_read() {
        let frame: Frame = serde_json::from_str(r#"{"load":{"late":3,"new":1},"newer":[]}"#).unwrap();
        assert_eq!((frame.load.late, frame.jobs), (3, 0));
    }
}
