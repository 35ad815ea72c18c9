//! The policy for buying machines, as an operator sets it and as the log stores it. [`crate::plan::capacity`] acts on
//! it. Units: shares are thousandths, times are µs, money is millionths of USD.
//!
//! Start with [`BuyingPolicy`].

pub(crate) mod bill;
mod check;
pub(crate) mod environment;
mod hours;
pub(crate) mod schedule;
mod stored;

use serde::{Deserialize, Serialize};

use crate::types::{Market, MicroUsd, Pool, SECOND, Time};

pub use bill::{HOUR, Step, Terms, bill, cost, volume_price};
pub use environment::{EnvRule, is_region};
pub use hours::Hours;
pub use schedule::{Schedule, zone_is_known};

const MINUTE: u64 = 60 * SECOND;
const DAY: u64 = 24 * 60 * MINUTE;
/// Upper limit, a million USD, for the hourly price of a machine's volume or address, and for the policy's `minute`.
pub(crate) const BESIDE_MAX: MicroUsd = MicroUsd(1_000_000_000_000);
/// With this worth of a minute, a job is done as soon as its environment allows.
pub const MINUTE_SOON: MicroUsd = BESIDE_MAX;
/// With this worth of a minute, a job gets the quickest plan that costs about the least.
pub const MINUTE_CHEAP: MicroUsd = MicroUsd(1);
/// One whole in thousandths, the unit of all shares in the policy.
pub const WHOLE: u32 = 1_000;

/// A share in thousandths as people write it: `5 %`, `99.9 %`.
fn percent(thousandths: u32) -> String {
    match thousandths % 10 {
        0 => format!("{} %", thousandths / 10),
        tenth => format!("{}.{tenth} %", thousandths / 10),
    }
}

/// Whether machines are bought.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// The policy neither buys nor releases machines, nor does it look at them. Earlier decisions are still carried
    /// out.
    #[default]
    Off,
    /// No machines are bought: the policy decides and explains everything, but changes nothing in the cloud.
    Observe,
    /// Machines are bought and released.
    Act,
}

/// When a spot pool becomes overpriced, and when it is no longer overpriced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Threshold {
    /// Spot is too expensive from this price on, in thousandths of the on-demand price.
    pub high: u32,
    /// µs for which the spot price must have been at or above `high` before the pool becomes overpriced. This time and
    /// `low_for` are capped at [`PRICES_KNOWN`](crate::plan::PRICES_KNOWN).
    pub high_for: u64,
    /// Spot is no longer too expensive at this price or less, in thousandths of the on-demand price; at most `high`.
    pub low: u32,
    /// µs for which the spot price must have been at or below `low` before the pool is no longer overpriced.
    pub low_for: u64,
    /// After a pool has become overpriced, or is no longer overpriced, it stays so for at least this many µs.
    pub hold: u64,
}

/// Hard limits on machines and money. They hold even if deadlines are missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caps {
    /// Maximum number of machines at once, including requested ones. Stopped machines do not count.
    pub instances: u32,
    /// Maximum number of vCPUs of the machines that count for `instances`.
    pub vcpus: u32,
    /// Maximum amount to spend in a clock hour, in millionths of USD. It includes what is reserved for running and
    /// requested machines.
    pub hour: u64,
    /// Maximum amount to spend in a day (UTC), in millionths of USD. It includes what is reserved for running and
    /// requested machines.
    pub day: u64,
    /// For each running or requested machine, the cost of this many µs is reserved and counts towards the spending
    /// caps. The reason is that a machine still costs money for a while after its release.
    pub committed: u64,
}

/// Guards against launches that go wrong. `canary` limits how many machines of a new image version are requested.
/// `photo_cost` and `bill_apart` stop all launches until a person allows them again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaunchBrakes {
    /// While no machine of a new image version has joined, at most this many machines of that version may be starting.
    pub canary: u32,
    /// After this many purchases in a row have not joined, a part of the cloud gets only probes.
    pub never_joined: u32,
    /// A machine whose agent has not joined this many µs after the machine began to run counts as one that never
    /// joined. The cluster also waits this long for an agent that was lost, and for a machine to stop.
    pub join_within: u64,
    /// After this many launches, the next wait until the hour is over. It begins with the first of them.
    pub launches: u32,
    /// Launches stop if the recent cost per photo exceeds that of the week before by more than this factor. Recent
    /// means in the current and the previous hour. The check is skipped if little was spent recently, or if few photos
    /// were done in that week. 0 means no limit.
    pub photo_cost: u32,
    /// Launches stop if the cloud's bill differs from the cost that the cluster recorded by more than this share of the
    /// larger amount, in thousandths. A difference of a few cents is always tolerated. 0 means no limit.
    pub bill_apart: u32,
}

/// When to avoid a spot pool for a while because the cloud takes its machines back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Breaker {
    /// A pool is avoided after the cloud took back this many of its machines within `within`; 0: never avoid a pool.
    pub taken: u32,
    /// A pool is avoided only if the cloud also took back at least this share of its machines, in thousandths.
    pub share: u32,
    /// Length of the time window in which machines count towards `taken`, in µs.
    pub within: u64,
    /// How long the cluster avoids the pool, in µs. After that, it first asks the pool for a single machine.
    pub rest: u64,
}

/// Whether past weeks' work is recorded, and whether machines are bought in advance for the work that it predicts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Foresight {
    /// Record nothing.
    Off,
    /// Record and forecast, and show how good the forecast was. Buy nothing for it.
    #[default]
    Watch,
    /// Record and forecast, and have machines ready for the work that is forecast.
    Act,
}

/// A kind of alternative pool, for times when nothing may be bought in the best pool. Each variant says how the
/// alternative differs from the best pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Escape {
    /// Buy in the other market: on-demand instead of spot, or the reverse.
    Market,
    /// Buy in another zone of the same region.
    Zone,
    /// Buy another family of instance types.
    Type,
    /// Buy another size of the same family.
    Size,
    /// Buy in another region.
    Region,
}

/// Machines that are paid for whether they run or not: reserved instances of a region, or a capacity reservation in a
/// zone. A capacity reservation can give machines even when its pool has none left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commitment {
    /// The region of these machines.
    pub region: String,
    /// Zone **id** of a capacity reservation. Empty for reserved instances, which hold in any zone of the region.
    pub zone_id: String,
    /// The instance type of the machines.
    pub instance_type: String,
    /// Number of machines that are paid for.
    pub machines: u32,
}

impl Commitment {
    /// True if the commitment pays for machines of this pool.
    pub fn covers(&self, pool: &Pool) -> bool {
        pool.market == Market::OnDemand
            && pool.region == self.region
            && (self.zone_id.is_empty() || pool.zone_id == self.zone_id)
            && pool.instance_type == self.instance_type
    }
}

/// Describes a burst of photos that may arrive without warning. The cluster keeps spare machines for it, in the
/// cheapest combination that meets the burst's deadline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spares {
    /// The recogniser for the burst's photos.
    pub recogniser: String,
    /// Number of photos in the burst.
    pub photos: u32,
    /// µs in which the photos must be done after they arrive.
    pub within: u64,
    /// Assumed time in µs from starting a stopped machine until it takes work. A measured time replaces this value.
    pub start: u64,
}

/// The rules for buying machines, as an operator sets them. Shares are thousandths, times are µs, money is millionths
/// of USD.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct BuyingPolicy {
    /// Whether machines are bought.
    pub mode: Mode,
    /// Version of the machine image. When the version is new, the cluster buys only a few machines at first.
    pub template: u32,
    /// Spot machines may be bought.
    pub spot: bool,
    /// On-demand machines may be bought.
    pub on_demand: bool,
    /// Target time for finishing photos that have no deadline, in µs. It is measured from the time of each plan, so the
    /// target moves forward with every plan.
    pub within: u64,
    /// Target time for finishing photos that have already missed their deadline, in µs. It also applies to photos that
    /// no machine bought now could finish in time. For those, it is measured from when such a machine would be ready.
    pub late_within: u64,
    /// µs from a launch until the machine takes work, until a machine has been measured.
    pub ready: u64,
    /// Extra machines to buy beyond what is needed, in thousandths of what is needed.
    pub spare: u32,
    /// The share of a purchase that one pool gets at most, in thousandths. A pool gets more if too few others cost
    /// about the same, or if only a few machines are bought.
    pub share: u32,
    /// While the cluster has machines, it buys more only if the throughput that it lacks is at least this share of its
    /// machines' throughput, in thousandths. `is_time` in `plan/capacity/shortfall.rs` lists the exceptions.
    pub grown: u32,
    /// A wait in µs. Once this time has passed since the last launch, the cluster buys below the threshold `grown` if
    /// no work has arrived for this long.
    pub again: u64,
    /// When a spot pool is too expensive; `None`: never.
    pub threshold: Option<Threshold>,
    /// How long a pool stays closed after it had no machine to give, in µs. After that, the cluster asks the pool for
    /// one machine, if it needs one.
    pub probe_first: u64,
    /// Each refusal in a row doubles the wait `probe_first`, up to this many µs.
    pub probe_max: u64,
    /// Minimum time for which an idle machine is kept, in thousandths of the time that a new machine needs to become
    /// ready. The machine is released sooner if caps or prices require that, or if no photo has arrived for longer than
    /// a new machine needs to become ready.
    pub keep: u32,
    /// If the price feed has failed for longer than this, in µs, only on-demand machines are bought.
    pub stale_after: u64,
    /// Hard limits on machines and money.
    pub caps: Caps,
    /// Guards against launches that go wrong.
    pub brakes: LaunchBrakes,
    /// Limits that close a spot pool for a while because the cloud takes its machines back.
    pub breaker: Breaker,
    /// Time windows in which a minimum or maximum number of machines applies, or in which other instance types are
    /// used.
    pub schedules: Vec<Schedule>,
    /// Whether past weeks' work is recorded, and whether machines are bought in advance for the work that it predicts.
    pub foresight: Foresight,
    /// The time zone that defines the week of `foresight`.
    pub week_zone: String,
    /// Mean size of a photo in kB, to estimate transfer costs.
    pub photo_kb: u32,
    /// A pool outside the photos' region is preferred to one inside only if it saves at least this much, in
    /// thousandths.
    pub away_saving: u32,
    /// The order in which other pools are tried if nothing may be bought in the best pool now. Each entry says how a
    /// pool differs from the best one. Pools whose kind of difference is not listed come last. If the list is empty,
    /// only cost decides the order.
    pub escape: Vec<Escape>,
    /// Machines that are paid for whether they run or not.
    pub commitments: Vec<Commitment>,
    /// Rules for single environments, sorted by name.
    pub environments: Vec<EnvRule>,
    /// The burst of photos for which the cluster keeps spare machines; `None` if it keeps no spares.
    pub spares: Option<Spares>,
    /// How machines are billed, and what they cost beyond their own price.
    pub billing: Terms,
    /// What it is worth to finish a thousand photos one minute sooner, in millionths of USD. With 0, only deadlines
    /// count. `None` means 15 % of what the machines cost for these photos. An environment's rule or a job can set its
    /// own value.
    pub minute: Option<MicroUsd>,
    /// Patterns of old or small instance types that may be bought too, such as `m4.*`.
    #[serde(default)]
    pub allow_types: Vec<String>,
    /// See [`BuyingPolicy::visit_wait`].
    #[serde(default)]
    pub visit_wait: Option<u64>,
    /// See [`BuyingPolicy::try_share`].
    #[serde(default)]
    pub try_share: Option<u32>,
    /// See [`BuyingPolicy::download_mb`].
    #[serde(default)]
    pub download_mb: Option<u32>,
    /// True if uploads may be read outside the region of the file store.
    #[serde(default)]
    pub uploads_may_leave: bool,
}

impl Default for BuyingPolicy {
    fn default() -> Self {
        BuyingPolicy {
            mode: Mode::Off,
            template: 1,
            spot: true,
            on_demand: true,
            within: 15 * MINUTE,
            late_within: 3 * MINUTE,
            ready: 90 * SECOND,
            spare: 50,
            share: 250,
            grown: 1_500,
            again: SECOND,
            threshold: None,
            probe_first: 30 * SECOND,
            probe_max: 15 * MINUTE,
            keep: WHOLE / 4,
            stale_after: 15 * MINUTE,
            caps: Caps {
                instances: 1_000,
                vcpus: 2_000,
                hour: 20_000_000,
                day: 100_000_000,
                committed: 5 * MINUTE,
            },
            brakes: LaunchBrakes {
                canary: 2,
                never_joined: 3,
                join_within: 15 * MINUTE,
                launches: 600,
                photo_cost: 5,
                bill_apart: 50,
            },
            breaker: Breaker {
                taken: 3,
                share: 250,
                within: 30 * MINUTE,
                rest: 30 * MINUTE,
            },
            schedules: Vec::new(),
            foresight: Foresight::default(),
            week_zone: "UTC".to_owned(),
            photo_kb: 3_000,
            away_saving: 100,
            escape: Vec::new(),
            commitments: Vec::new(),
            environments: Vec::new(),
            spares: None,
            billing: bill::EC2,
            minute: None,
            allow_types: Vec::new(),
            visit_wait: None,
            try_share: None,
            download_mb: None,
            uploads_may_leave: false,
        }
    }
}

impl BuyingPolicy {
    /// True if spot prices that were last `heard` at this time are older than `stale_after`.
    pub fn is_stale(&self, heard: Time, now: Time) -> bool {
        now.0.saturating_sub(heard.0) > self.stale_after
    }

    /// The time in µs from a visit's last photo to its last result that 95 of 100 visits should not exceed.
    pub fn visit_wait(&self) -> u64 {
        self.visit_wait.unwrap_or(30 * SECOND)
    }

    /// The share of a day's money that may go to machines which try other families, in thousandths.
    pub fn try_share(&self) -> u32 {
        self.try_share.unwrap_or(50)
    }

    /// The MB that a new worker downloads from the file store's region, without pushed versions.
    pub fn download_mb(&self) -> u32 {
        self.download_mb.unwrap_or(60)
    }

    /// An amount plus the share that the policy wants in reserve (`spare`).
    pub fn with_spare(&self, much: u128) -> u128 {
        much * u128::from(WHOLE + self.spare) / u128::from(WHOLE)
    }

    /// True if the policy sets `minute` (what it is worth to finish photos sooner), for all photos or for those of an
    /// environment.
    pub fn has_minutes(&self) -> bool {
        self.minute.is_some() || self.environments.iter().any(|rule| rule.minute.is_some())
    }

    /// The instance types and patterns that the policy names anywhere. These may be bought even if they are old or small.
    pub fn named_types(&self) -> impl Iterator<Item = &String> {
        let scheduled = self.schedules.iter().flat_map(|one| &one.types);
        let paid = self.commitments.iter().map(|one| &one.instance_type);
        self.allow_types.iter().chain(scheduled).chain(paid)
    }

    /// Time in µs from starting a stopped machine until it takes work: `measured` if known, else the configured time.
    pub fn restart(&self, measured: Option<u64>) -> u64 {
        let said = self.spares.as_ref().map_or(self.ready, |spares| spares.start);
        measured.unwrap_or(said)
    }

    /// The rule for an environment of this name, if there is one.
    pub fn rule(&self, environment: &str) -> Option<&EnvRule> {
        let rules = &self.environments;
        let at = rules.binary_search_by(|rule| rule.name.as_str().cmp(environment));
        at.ok().map(|at| &rules[at])
    }
}
