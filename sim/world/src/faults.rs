//! What is drawn from a seed before its simulation begins: kinds of faults and their strength, load and limits.
//! `world/storm.rs` makes the faults happen.
//!
//! This is swarm testing: some simulations have a single strong kind of fault, some a few kinds, some nearly all. Each
//! kind has its own random generator, so switching some kinds off does not change what is drawn for the others.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use rebound_core::state::Settings;
use rebound_core::types::{MILLISECOND, SECOND};
use rebound_sim::rng::Rng;

use crate::net::Conditions;

pub mod cloud;
pub mod extremes;
pub mod features;
pub mod kind;
pub mod load;
pub mod tenants;
pub mod visits;

use cloud::Cloud;
use extremes::Extremes;
use features::Features;
pub use kind::{FaultKind, Strength};
use load::Load;
use visits::Visits;

/// Shortest time from the beginning of a burst of jobs to that of the next one, in µs, if the cluster keeps spare
/// machines.
const BURSTS_APART: u64 = 240 * SECOND;
/// Share of the simulations with a queue for photos in which this queue misbehaves, in ppm.
const WITH_TROUBLE: u64 = 750_000;
/// Number of applied log entries that a server with a short log keeps.
const SHORT_LOG: u64 = 40;

/// Which kinds of faults may occur. Set by a person, or by the shrinker while it searches for the kinds that are needed
/// to reproduce a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultFilter {
    /// Only these kinds of faults are allowed; `None`: all kinds.
    pub only: Option<BTreeSet<FaultKind>>,
    /// These kinds of faults are not allowed.
    pub without: BTreeSet<FaultKind>,
    /// True for the [liveness mode](crate::liveness), which has faults of its own.
    pub liveness: bool,
}

impl FaultFilter {
    fn allows(&self, kind: FaultKind) -> bool {
        self.only.as_ref().is_none_or(|only| only.contains(&kind)) && !self.without.contains(&kind)
    }
}

/// Everything that is drawn from a seed before its simulation begins.
#[derive(Clone, Debug)]
pub struct Faults {
    /// The size of the cluster, its work, and how long faults strike.
    pub load: Load,
    /// The kinds of faults that occur in the simulation, with their strength.
    pub kinds: BTreeMap<FaultKind, Strength>,
    /// Extreme values of limits; `None` without [`FaultKind::Limits`].
    pub extremes: Option<Extremes>,
    /// The cloud in which the cluster buys machines; `None` if it buys none.
    pub cloud: Option<Cloud>,
    /// The visits that a queue for photos announces; `None` if the simulation has no queue.
    pub visits: Option<Visits>,
    /// Which of uploads, rolls and working hours the simulation uses.
    pub features: Features,
}

impl Faults {
    /// Healthy servers without agents, clients or a storm.
    pub(crate) fn none(servers: u64) -> Faults {
        Faults {
            load: Load {
                servers,
                sync_max: 5 * MILLISECOND,
                plan_max: 3 * MILLISECOND,
                log_keep: 1_000,
                spool: 256,
                tenants: vec![tenants::Tenant {
                    name: "default",
                    quota: rebound_sim::model::PLAIN,
                }],
                ..Load::default()
            },
            kinds: BTreeMap::new(),
            extremes: None,
            cloud: None,
            visits: None,
            features: Features::default(),
        }
    }

    /// Draws a seed's faults, load and limits. `root` is the seed's random generator.
    pub fn of_seed(root: &Rng, filter: &FaultFilter) -> Faults {
        Faults::draw(&mut root.branch("faults"), filter)
    }

    /// Draws faults, load and limits. `rng` is the random generator that was derived from the seed for this purpose.
    fn draw(rng: &mut Rng, filter: &FaultFilter) -> Faults {
        let style = rng.within(0, 99);
        // Leave out `FaultKind::Queue`, the faults of the queue that announces photos. Whether they occur is drawn
        // below, together with whether the simulation has such a queue.
        let all = FaultKind::ALL.iter().map(|(kind, ..)| *kind);
        let all: Vec<FaultKind> = all.filter(|kind| *kind != FaultKind::Queue).collect();
        let mut chosen = BTreeSet::new();
        match style {
            0..20 => chosen.extend(rng.pick(&all)),
            20..50 => chosen.extend((0..3).filter_map(|_| rng.pick(&all).copied())),
            50..85 => chosen.extend(all.into_iter().filter(|_| rng.chance(400_000))),
            _ => chosen.extend(all.into_iter().filter(|_| rng.chance(800_000))),
        }
        let strong = style < 20;
        // If the simulation has a single kind of fault and this kind needs a cloud, the simulation gets a cloud.
        let needed = strong && chosen.iter().any(|kind| kind.is_of_cloud());
        let mut cloud = Cloud::draw(&mut rng.branch("cloud"), needed);
        let mut load = Load::draw(&mut rng.branch("load"));
        if let Some(cloud) = &cloud {
            // Start with one agent of one slot, so that the cluster must buy machines. If the cluster keeps spare
            // machines for bursts of photos, submit fewer jobs, so that it is sometimes idle.
            (load.agents, load.slots) = (1, 1);
            load.jobs = match cloud.spares {
                None => load.jobs * 3,
                Some(_) => load.jobs.div_ceil(4),
            };
            // Put the bursts of jobs so far apart that idle machines can be stopped as spares between them.
            if cloud.spares.is_some() {
                (load.bursts, load.storm) = (2, load.storm.max(BURSTS_APART * 2));
            }
        }
        let mut own = rng.branch("queue");
        let alone = filter
            .only
            .as_ref()
            .is_some_and(|only| only.contains(&FaultKind::Queue));
        let visits = Visits::draw(&mut own, alone);
        if visits.is_some() && (alone || own.chance(WITH_TROUBLE)) {
            chosen.insert(FaultKind::Queue);
        }
        let strength = |kind: FaultKind| (kind, kind.strength(&mut rng.branch(kind.name()), strong));
        let can = |kind: &FaultKind| cloud.is_some() || !kind.is_of_cloud();
        let allowed = chosen.into_iter().filter(can).filter(|kind| filter.allows(*kind));
        let kinds: BTreeMap<FaultKind, Strength> = allowed.map(strength).collect();
        if let Some(cloud) = cloud.as_mut().filter(|_| !kinds.contains_key(&FaultKind::Dry)) {
            cloud.has_plenty();
        }
        let extremes = kinds
            .contains_key(&FaultKind::Limits)
            .then(|| Extremes::draw(&mut rng.branch("extremes")));
        let has_spares = cloud.as_ref().is_some_and(|cloud| cloud.spares.is_some());
        let mut features = Features::draw(&mut rng.branch("features"), &load.tenants, has_spares);
        // Only the few seeds in which jobs expire archive visits, so these get uploads too.
        features.uploads |= !has_spares
            && extremes
                .as_ref()
                .is_some_and(|one| one.settings.retention < load.storm);
        Faults {
            features,
            load,
            kinds,
            extremes,
            cloud,
            visits,
        }
    }

    /// The strength of this kind of fault; `None` if the kind does not occur in the simulation.
    pub fn of(&self, kind: FaultKind) -> Option<Strength> {
        self.kinds.get(&kind).copied()
    }

    /// The strength of this kind of fault in parts per million, such as the share of messages that it affects. Returns
    /// 0 if the kind does not occur.
    pub fn ppm(&self, kind: FaultKind) -> u64 {
        self.of(kind).map_or(0, |strength| strength.ppm)
    }

    /// The factor by which photos take longer during the storm (the time in which faults occur). It is 1 if the
    /// simulation has no cloud.
    pub fn photo_times(&self) -> u64 {
        self.cloud.as_ref().map_or(1, |cloud| cloud.photo_times)
    }

    /// How bad the network is during the storm, which is the time in which faults occur.
    pub fn network_conditions(&self) -> Conditions {
        let long = |kind| self.of(kind).map_or(0, |strength| strength.long);
        Conditions {
            loss_ppm: self.ppm(FaultKind::Loss),
            copy_ppm: self.ppm(FaultKind::Copies),
            copy_late: long(FaultKind::Copies),
            delay_min: MILLISECOND / 5,
            delay_max: MILLISECOND + long(FaultKind::Delay),
        }
    }

    /// The limits that are part of the cluster's replicated state. They change the outcomes of commands, so all servers
    /// must use the same values.
    pub fn settings(&self) -> Settings {
        let extremes = self.extremes.as_ref();
        let plain = extremes
            .map(|extremes| extremes.settings.clone())
            .unwrap_or_default();
        match self.of(FaultKind::Overload) {
            None => plain,
            // The largest job still fits into these limits.
            Some(strength) => Settings {
                photos_waiting_max: 60,
                open_bytes_max: 16 * 1024,
                shed_after: strength.long,
                ..plain
            },
        }
    }

    /// Number of applied log entries that a server keeps. Only if this is small can a follower fall so far behind that
    /// it needs a snapshot.
    pub fn log_keep(&self) -> u64 {
        let ends = || {
            [FaultKind::Crash, FaultKind::Rot, FaultKind::LostDisk]
                .iter()
                .any(|kind| self.of(*kind).is_some())
        };
        match self.of(FaultKind::Lag) {
            Some(lag) => self.load.log_keep.min(20 + lag.ppm % 200),
            None if self.load.short_log && ends() => self.load.log_keep.min(SHORT_LOG),
            None => self.load.log_keep,
        }
    }
}

/// Prints a line for the load and for each kind of fault, and for the limits, the cloud and the queue if there are any.
impl fmt::Display for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.load)?;
        for (kind, strength) in &self.kinds {
            write!(f, "\n  {:<12} {}", kind.name(), kind.describe(strength))?;
        }
        if let Some(extremes) = &self.extremes {
            write!(f, "\n  {:<12} {extremes}", "")?;
        }
        if let Some(cloud) = &self.cloud {
            write!(f, "\n  {:<12} {cloud}", "cloud")?;
        }
        if let Some(visits) = &self.visits {
            write!(f, "\n  {:<12} {visits}", "queue")?;
        }
        write!(f, "\n  {:<12} {:?}", "uses", self.features)
    }
}

/// Writes a time in µs as seconds with thousandths, for people.
pub(crate) fn seconds(us: u64) -> String {
    format!("{}.{:03} s", us / SECOND, us % SECOND / MILLISECOND)
}
