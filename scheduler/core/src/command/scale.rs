//! The content of [`Command::Scale`](super::Command::Scale): which machines to buy, start, stop or end, and why. These
//! types are stored in the log and in the state, reasons included. So a variant stays even if no planner produces it.

use serde::{Deserialize, Serialize};

use crate::policy::Escape;
use crate::state::fleet::launches::LaunchSpec;
use crate::state::fleet::machines::EndReason;
use crate::types::{EnvId, Index, InstanceId, MicroUsd, Pool, SpecId, Time};

/// What should happen to the machines: which to buy, start, stop or end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scale {
    /// The applied index of the state that the plan was made from.
    pub at: Index,
    /// Launches, at most [`LAUNCHES_PER_PLAN_MAX`](crate::limits::LAUNCHES_PER_PLAN_MAX).
    pub buy: Vec<Buy>,
    /// Stopped machines to start.
    pub start: Vec<Start>,
    /// Machines to stop and keep for a sudden burst of photos.
    pub stop: Vec<StopSpare>,
    /// Machines to release; one with work drains first.
    pub release: Vec<Release>,
    /// Spot pools that become too expensive, or stop being so.
    pub overpriced: Vec<PriceFlip>,
    /// News about a shortage of machines. `Some(Some(_))`: photos will be late and nothing can be bought for them.
    /// `Some(None)`: the shortage is over. `None`: no news.
    pub shortage: Option<Option<Shortage>>,
}

impl Scale {
    /// True if the plan decides and reports nothing.
    pub fn is_empty(&self) -> bool {
        let none = self.buy.is_empty() && self.start.is_empty() && self.stop.is_empty();
        none && self.release.is_empty() && self.overpriced.is_empty() && self.shortage.is_none()
    }

    /// True if this plan comes from a scaling round (one run of the buying policy on the fleet). In any other plan,
    /// `at` is 0.
    pub fn has_round_changes(&self) -> bool {
        self.at > 0
    }
}

/// A launch of machines, with its reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Buy {
    /// The machines to request.
    pub wanted: LaunchSpec,
    /// Why this many machines are bought, and why in these pools.
    pub reason: Sizing,
}

/// A stopped machine to start, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// The stopped machine to start.
    pub machine: InstanceId,
    /// Why the machine is needed.
    pub reason: Sizing,
}

/// A machine to stop, so that it can be started again quickly for a sudden burst of photos.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopSpare {
    /// The machine to stop.
    pub machine: InstanceId,
    /// How long the machine has been idle, in µs.
    pub idle: u64,
}

/// The numbers that explain why machines are bought or started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sizing {
    /// The spec of the photos that need the machines; 0 if `ahead` is set, except for a probe.
    pub spec: SpecId,
    /// The environment of the photos or of the open visit; 0 for other reasons.
    pub env: EnvId,
    /// Photos of the spec that have not ended.
    pub photos: u64,
    /// Number of photos that the running and requested machines cannot finish in time. 0 if machines are bought only to
    /// finish photos sooner than their deadlines require.
    pub missing: u64,
    /// For a purchase: the deadline that needs the highest throughput, and so decided the number of machines. For
    /// starting a stopped machine: the earliest deadline that would be missed. If `ahead` is set: the time of the plan.
    /// The policy's own target time serves as the deadline of photos that are late, that have no deadline, or that the
    /// policy wants done sooner.
    pub due: Time,
    /// µs until the started machine, or one bought now in the best pool, is ready.
    pub ready_in: u64,
    /// Number of machines wanted before caps apply, summed over all launches for the same photos or the same floor (a
    /// minimum of machines). It is 1 when a stopped machine is started.
    pub machines: u32,
    /// Number of running and requested machines before this purchase. If the purchase is to reach a minimum of
    /// machines, this includes only machines that count towards that minimum.
    pub have: u32,
    /// The cap that made this launch smaller; `None` if no cap did.
    pub capped: Option<Capped>,
    /// What a thousand photos cost in the launch's first pool, in millionths of USD; 0 when a stopped machine is
    /// started.
    pub chosen: MicroUsd,
    /// A pool that was not chosen, for comparison: what a thousand photos cost there, and why it was not chosen.
    pub instead_of: Option<(Pool, MicroUsd, NotChosen)>,
    /// Why machines are bought that the present photos do not need; `None` if the present photos need them.
    pub ahead: Option<AheadReason>,
    /// How the launch's first pool differs from the best pool (in zone or size, for example). Set only if nothing could
    /// be bought in the best pool.
    pub escape: Option<Escape>,
    /// True if the machines are covered by a commitment, such as reserved instances, and so are paid for even if
    /// unused.
    pub committed: bool,
}

/// Why machines are bought that the present photos do not need.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AheadReason {
    /// An operator's schedule wants machines now, or will want them before a machine bought now is ready.
    Schedule { name: String },
    /// The forecast from past weeks: the 90th percentile of the rates at which photos had to be processed in this
    /// quarter hour of the week, in photos per 10^12 µs.
    Week { quarter: u16, rate: u64 },
    /// Machines kept for an unannounced burst of photos: `hot` is the number kept running, `stopped` the number
    /// stopped.
    Burst { hot: u32, stopped: u32 },
    /// The new machines replace more expensive ones. Of these, `machine` wasted the most: it has cost `extra`
    /// millionths of USD more than its replacement would have.
    Cheaper { machine: InstanceId, extra: u64 },
    /// The new machines replace `machine`, which is too large. `photos`: the most photos that there were to do in any
    /// minute of a recent period. `extra`: how much more `machine` cost in that period than its replacement would have,
    /// in millionths of USD.
    Smaller {
        machine: InstanceId,
        photos: u64,
        extra: u64,
    },
    /// A rep has opened a visit, so photos will come soon. From version [`WEB`](crate::version::WEB) on.
    Visit,
    /// A new generation of workers must show that its machines join. From version [`ROLLS`](crate::version::ROLLS) on.
    Canary,
    /// The machine tests a part of the cloud that is in doubt. From version [`HEALTH`](crate::version::HEALTH) on.
    Probe(crate::state::Part),
    /// The machine's family was never measured, and may be cheaper. From version [`REAL_WORK`](crate::version::REAL_WORK) on.
    Try,
}

/// One of the caps on machines and money.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Capped {
    /// A schedule's limit on the number of machines.
    Schedule,
    /// The cap on the number of machines.
    Instances,
    /// The cap on vCPUs.
    Vcpus,
    /// The cap on money in an hour.
    Hour,
    /// The cap on money in a day.
    Day,
    /// The cap on machines with a new image version. It applies until the first such machine has joined the cluster.
    Canary,
    /// An environment's cap on money in a day.
    Environment,
    /// The account's quota of vCPUs. From version [`VCPU_QUOTAS`](crate::version::VCPU_QUOTAS) on.
    Quota,
    /// The rate at which the cloud starts machines. From version [`REAL_WORK`](crate::version::REAL_WORK) on.
    Rate,
}

impl Capped {
    /// All caps.
    pub const ALL: [Capped; 9] = [
        Capped::Schedule,
        Capped::Instances,
        Capped::Vcpus,
        Capped::Hour,
        Capped::Day,
        Capped::Canary,
        Capped::Environment,
        Capped::Quota,
        Capped::Rate,
    ];
}

/// Why a pool was not chosen for a purchase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NotChosen {
    /// Other pools cost less for a thousand photos, or the pool's spot price is above the on-demand price.
    Dearer,
    /// The spot pool is overpriced: by the policy's threshold, its price is or was too high.
    AboveThreshold,
    /// The pool is closed for a while, for example because a launch got too few machines there. Or one machine was
    /// requested there as a probe and has not joined yet.
    Closed,
    /// An operator has banned the pool.
    Banned,
    /// The policy does not buy the pool's market (spot or on demand).
    NotAllowed,
    /// It is a spot pool, and the spot prices are too old.
    PriceOld,
    /// The pool already has the largest share of the purchase that the policy allows. The planner never produces this
    /// value.
    Share,
    /// The environment's photos may not go to the pool's region.
    Region,
    /// It is unknown what it costs to transfer the photos to the pool's region.
    Way,
    /// The speed of the pool's instance type was never measured. Only decisions of earlier builds have this.
    Unmeasured,
    /// A schedule in force wants other instance types.
    Schedule,
    /// The remaining work needs less than one machine of the pool.
    TooLarge,
    /// The work would take more machines of the pool than the caps allow.
    TooSmall,
    /// The account's quota has no room for a machine of the pool. From version
    /// [`VCPU_QUOTAS`](crate::version::VCPU_QUOTAS) on.
    Quota,
    /// The pool lies in a part of the cloud that is in doubt. From version [`HEALTH`](crate::version::HEALTH) on.
    Avoided,
}

/// Photos will miss their deadlines, and nothing can be bought for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shortage {
    /// What prevents a purchase.
    pub why: ShortageCause,
    /// Number of photos for which machines are lacking.
    pub missing: u64,
    /// The earliest deadline of these photos, counted as in [`Sizing::due`].
    pub due: Time,
    /// The earliest time at which another machine could be ready; `None` if a person must decide, or if the time is
    /// unknown.
    pub not_before: Option<Time>,
}

/// What prevents a launch that is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ShortageCause {
    /// An operator has frozen all launches.
    Frozen,
    /// A brake stops all launches.
    Braked,
    /// No known pool can run the photos.
    NoPool,
    /// Pools could run the photos, but nothing may be bought in any of them now.
    AllClosed,
    /// A cap on machines or money is reached.
    Capped(Capped),
    /// A schedule in force wants other instance types than those available.
    Schedule,
}

/// A spot pool becomes too expensive, or stops being so.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PriceFlip {
    /// The spot pool that changes.
    pub pool: Pool,
    /// True if the pool becomes too expensive; false if it stops being so.
    pub overpriced: bool,
    /// The pool's spot price in millionths of USD an hour. This and `on_demand` are 0 if the pool changes only because
    /// the policy has no threshold any more.
    pub price: MicroUsd,
    /// The on-demand price of the same machine, in millionths of USD an hour.
    pub on_demand: MicroUsd,
}

/// A machine to release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// The machine to release.
    pub machine: InstanceId,
    /// Why the machine is released.
    pub why: EndReason,
    /// The numbers behind the release.
    pub grounds: ReleaseGrounds,
}

/// The numbers behind releasing a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReleaseGrounds {
    /// The reason for the release has no numbers attached.
    #[default]
    Plain,
    /// `idle`: how long the machine was idle, in µs. `keep`: the idle timeout, in µs. The timeout is a fraction of the
    /// time that a new machine takes to become ready. It is 0 if no photos have arrived for longer than a new machine
    /// takes.
    Idle { idle: u64, keep: u64 },
    /// The machines together exceed this cap.
    Cap(Capped),
    /// The machine's spot pool is overpriced.
    Threshold,
    /// Other machines do the machine's work, which saves this many millionths of USD an hour.
    Saves(u64),
    /// The large machine holds only this many photos, of which one has run for this many µs. They begin again on a small
    /// one. From version [`REAL_WORK`](crate::version::REAL_WORK) on.
    Stragglers { photos: u64, running: u64 },
}
