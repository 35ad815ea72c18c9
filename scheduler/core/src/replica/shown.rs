//! The views of machines, workers and money that people see. [`super::views`], [`super::pools`] and [`super::look`]
//! fill them.

use std::collections::BTreeMap;

use crate::cloud::Met;
use crate::leader::trial::TrialBook;
use crate::leader::would::WouldBook;
use crate::plan::capacity::{Lifted, Mix, NotChosen};
use crate::plan::market::{Quote, Speed};
use crate::policy::Foresight;
use crate::replica::io::Heard;
use crate::state::Worker;
use crate::state::fleet::buying::Committed;
use crate::state::fleet::control::{Control, Trial};
use crate::state::fleet::decisions::Decision;
use crate::state::fleet::launches::{Lack, Launch};
use crate::state::fleet::ledger::Books;
use crate::state::fleet::machines::Machine;
use crate::state::fleet::policies::PolicyRecord;
use crate::state::fleet::pools::PoolRecord;
use crate::state::fleet::profile::QuarterRecord;
use crate::types::{ClusterId, Index, InstanceId, JobId, LaunchId, MicroUsd, Pool, Time, WorkerId};

/// The recorded load of past weeks, from which forecasts are made.
#[derive(Clone, Debug)]
pub struct ForecastView {
    /// One record for each quarter hour of the week and recogniser: the quarter hour, the recogniser, and its load.
    pub quarters: Vec<(u16, String, QuarterRecord)>,
    /// What the policy does with the forecast.
    pub foresight: Foresight,
    /// The time zone that defines the week.
    pub week_zone: String,
}

/// What hindered a launch.
#[derive(Clone, Debug, Default)]
pub struct Hindrance {
    /// Pools that were closed because of the cloud's answer to the launch, each with the reason.
    pub lacked: Vec<(Pool, Lack)>,
    /// Number of failed calls so far, and what hindered the last one. Only the leader knows this, and only until the
    /// result of the launch is recorded.
    pub tried: Option<(u32, Met)>,
}

/// The machines that the cluster has bought, and the limits on buying more.
#[derive(Clone, Debug)]
pub struct FleetView {
    /// The buying policy in force, and what stops launches: an operator's freeze or a brake.
    pub control: Control,
    /// Machines and money that count against the caps.
    pub committed: Committed,
    /// Millionths of USD spent in the current hour and the current day.
    pub spent: (u64, u64),
    /// The bought machines that have not ended.
    pub machines: Vec<(InstanceId, Machine)>,
    /// Launches of machines, newest first, at most [`LAUNCHES_SHOWN`](crate::limits::LAUNCHES_SHOWN).
    pub launches: Vec<(LaunchId, Launch)>,
    /// What hindered each launch; launches that nothing hindered are not in it.
    pub hindrances: BTreeMap<LaunchId, Hindrance>,
    /// The time by the cluster's clock.
    pub now: Time,
    /// Machines that the policy wants to keep for a burst; `None` if it wants none or if this server does not lead.
    pub spares: Option<Mix>,
    /// What the buying policy would have done; `None` unless it is in `observe` mode and this server leads.
    pub would: Option<WouldBook>,
    /// What the policy would buy without caps; `None` if no cap makes photos late, or if this server does not lead.
    pub lifted: Option<Lifted>,
}

/// A capacity pool. Only a leader knows prices and speeds.
#[derive(Clone, Debug)]
pub struct PoolView {
    /// The pool's region, zone, market and instance type.
    pub pool: Pool,
    /// What the state remembers of the pool.
    pub record: PoolRecord,
    /// The pool's price; `None` if the market has none or if this server does not lead.
    pub quote: Option<Quote>,
    /// For each recogniser: its name, its speed and cost in the pool, and why no machine of the pool may be bought for
    /// it. The reason is `None` if a machine may be bought, or if the buying policy is off.
    pub speeds: Vec<(String, Speed, Option<NotChosen>)>,
    /// How many machines of the pool the cluster has now, stopped ones included.
    pub machines: u32,
}

/// All capacity pools.
#[derive(Clone, Debug)]
pub struct PoolsView {
    /// All known pools, sorted by region, zone, instance type and market.
    pub pools: Vec<PoolView>,
    /// The time by the cluster's clock.
    pub now: Time,
    /// The last time at which the spot prices could be relied on; `Time(0)` if this server does not lead.
    pub heard: Time,
    /// What it costs to transfer photos; see [`MarketView::ways`](crate::plan::market::MarketView::ways).
    pub ways: BTreeMap<(String, String), MicroUsd>,
}

/// What machines cost, and what was done for the money.
#[derive(Clone, Debug)]
pub struct CostView {
    /// The cluster's id, with which its machines are tagged.
    pub cluster: ClusterId,
    /// The cluster's accounts. Running machines are included.
    pub books: Books,
    /// The most expensive jobs of the caller's environment, the dearest first.
    pub jobs: Vec<JobCost>,
    /// The time by the cluster's clock.
    pub now: Time,
}

/// What one job cost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobCost {
    /// The job's id.
    pub job: JobId,
    /// The name that the client gave the job.
    pub name: String,
    /// Number of the job's photos that succeeded.
    pub photos: u64,
    /// What the job cost, in millionths of USD.
    pub cost: u64,
}

/// What was decided about machines.
#[derive(Clone, Debug)]
pub struct DecisionsView {
    /// Decisions about machines, newest first, at most [`DECISIONS_SHOWN`](crate::limits::DECISIONS_SHOWN).
    pub decisions: Vec<(Index, Decision)>,
    /// The time by the cluster's clock.
    pub now: Time,
}

/// Buying policies that were in force, and the one on trial.
#[derive(Clone, Debug)]
pub struct PoliciesView {
    /// Buying policies, newest first: the first one is in force.
    pub policies: Vec<(Index, PolicyRecord)>,
    /// The policy on trial; `None` if there is none.
    pub trial: Option<Trial>,
    /// What the policy on trial would have done, as this leader counted.
    pub book: TrialBook,
}

/// A worker, with what the caller may see of it.
#[derive(Clone, Debug)]
pub struct WorkerView {
    /// The worker's id.
    pub id: WorkerId,
    /// The worker's record in the state.
    pub worker: Worker,
    /// What the worker last said to this leader; `None` if it has said nothing, if its session has ended, or if this
    /// server does not lead.
    pub heard: Option<Heard>,
    /// How many photos the worker has. If the caller sees only its own environment, only photos of that environment
    /// count.
    pub given: u64,
}
