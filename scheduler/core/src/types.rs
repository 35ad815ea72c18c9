//! Ids, time, money and machines: the basic types of all other modules. Integers only.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::records::Added;

/// Position of an entry in the replicated log. The first entry has index 1, and 0 means "before the first entry".
pub type Index = u64;
/// The id of a log entry as users see it; see [`State::id_of`](crate::state::State::id_of). Later entries have greater
/// ids. 0 means "before the first".
pub type EntryId = u64;
/// Raft term.
pub type Term = u64;

/// A duration in whole µs, the unit of the wire and of the cluster's clock. It saturates at `u64::MAX`.
pub fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

id!(
    /// An environment (tenant); 0 stands for none. In the state, the keys of its jobs and documents begin with this id.
    EnvId(u32)
);
id!(
    /// A job: the [`EntryId`] of the entry that opened it. Never repeats in a cluster.
    JobId(u64)
);
id!(
    /// A spec, which many jobs may share: the log index of the entry that opened the first of these jobs.
    SpecId(u64)
);
id!(
    /// A worker's session with this cluster: the [`EntryId`] of its `WorkerJoined`. A machine that joins again gets a
    /// new id, so an ended session is never mistaken for a live one.
    WorkerId(u64)
);
id!(
    /// The fence (fencing token) of an attempt: the log index of the entry that gave the task to a worker. Never
    /// repeats in a cluster.
    Fence(u64)
);
id!(
    /// A server's id in the member list. Never 0.
    ReplicaId(u64)
);
id!(
    /// A replica's order to look up past visits.
    LookupId(u64)
);
id!(
    /// Identifies an external request to one replica. The code that passes the request to the replica chooses the id,
    /// which must be unique among the unanswered requests.
    RequestId(u64)
);
id!(
    /// Identifies a write that a replica asks its disk store to make. Ids start at 1. The value 0 marks a write that
    /// the store does not confirm.
    PersistId(u64)
);
id!(
    /// Identifies a launch, which is a committed decision to start machines. The id never repeats in a cluster. It is
    /// [`LAUNCHES_PER_PLAN_MAX`](crate::limits::LAUNCHES_PER_PLAN_MAX) times the log index of the plan that contains
    /// the launch, plus the launch's position in that plan.
    LaunchId(u64)
);
id!(
    /// One call of the cloud's API, numbered by the leader that ordered it.
    CallId(u64)
);
id!(
    /// Microseconds since 1970-01-01 UTC, by the cluster's clock unless said otherwise.
    Time(u64)
);
id!(
    /// Microseconds of a monotonic clock. Its origin is arbitrary, so only differences mean something.
    Mono(u64)
);
id!(
    /// Money, in millionths of a US dollar. A price is per hour unless said otherwise.
    MicroUsd(u64)
);

/// A second, in the unit of [`Time`] and [`Mono`].
pub const SECOND: u64 = 1_000_000;
/// A millisecond, in the unit of [`Time`] and [`Mono`].
pub const MILLISECOND: u64 = 1_000;

/// What the clocks show now. The core reads no clock, so its caller passes this value into every call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// The monotonic clock, which never goes back. Ticks, leases and the time limits of requests use only this clock.
    pub mono: Mono,
    /// The wall clock, which may jump or be wrong. The leader slowly adjusts the cluster's clock towards it if the two
    /// differ a little. The cluster's clock jumps to it only after all servers were stopped, or if an operator accepts
    /// the wall clock's time.
    pub wall: Time,
}

/// Identifies a cluster for ever. Restoring a backup makes a new cluster with a new id.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClusterId(pub String);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Identifies a request: the caller's own id if it sent one, else a random one. Answers, log lines and events that
/// follow from the request name it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TraceId(pub [u8; 16]);

impl fmt::Display for TraceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// Who makes a request. For a call from outside, this is what the caller's certificate or token proves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// The name of the caller's environment; empty for the cluster's own commands and for the results of workers.
    pub environment: String,
    /// The name of the person or program that makes the request. If a leader acts on its own, this is a name such as
    /// `server 2`. If a worker reports results, this is the worker's name.
    pub actor: String,
    /// The IP address from which the request came, for the audit log; empty if it is not known. If an admin acts in
    /// another environment, the name of the admin's own environment follows after a space. From version
    /// [`AUDIT`](crate::version::AUDIT) on, the log stores this text after the encoded entry. That is a frozen
    /// format: new fields use [`Added`](crate::records::Added).
    #[serde(skip)]
    pub from: String,
}

/// What a photo needs while it is recognised, or what a machine has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Resources {
    /// Processors, in thousandths of one processor.
    pub milli_cpu: u32,
    /// Memory in MiB.
    pub memory_mib: u32,
    /// Number of whole GPUs.
    pub gpus: u32,
}

impl Resources {
    /// How many times `each` fits into `self`; `u32::MAX` when `each` needs nothing.
    pub fn fit_count(&self, each: &Resources) -> u32 {
        let by = |have: u32, need: u32| have.checked_div(need).unwrap_or(u32::MAX);
        by(self.milli_cpu, each.milli_cpu)
            .min(by(self.memory_mib, each.memory_mib))
            .min(by(self.gpus, each.gpus))
    }

    /// `self` minus `times` × `each`, never below zero.
    pub fn less(&self, each: &Resources, times: u32) -> Resources {
        Resources {
            milli_cpu: self
                .milli_cpu
                .saturating_sub(each.milli_cpu.saturating_mul(times)),
            memory_mib: self
                .memory_mib
                .saturating_sub(each.memory_mib.saturating_mul(times)),
            gpus: self.gpus.saturating_sub(each.gpus.saturating_mul(times)),
        }
    }

    /// `self`, with the values of `defaults` in place of zeros.
    pub fn or(&self, defaults: &Resources) -> Resources {
        let or = |own: u32, default: u32| if own == 0 { default } else { own };
        Resources {
            milli_cpu: or(self.milli_cpu, defaults.milli_cpu),
            memory_mib: or(self.memory_mib, defaults.memory_mib),
            gpus: or(self.gpus, defaults.gpus),
        }
    }

    /// `self` plus `other`.
    pub fn plus(&self, other: &Resources) -> Resources {
        Resources {
            milli_cpu: self.milli_cpu.saturating_add(other.milli_cpu),
            memory_mib: self.memory_mib.saturating_add(other.memory_mib),
            gpus: self.gpus.saturating_add(other.gpus),
        }
    }

    /// `self` × `times`.
    pub fn times(&self, times: u32) -> Resources {
        Resources {
            milli_cpu: self.milli_cpu.saturating_mul(times),
            memory_mib: self.memory_mib.saturating_mul(times),
            gpus: self.gpus.saturating_mul(times),
        }
    }
}

/// How EC2 sells a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Market {
    /// Unknown: the machine does not come from EC2.
    #[default]
    None,
    /// EC2 may take the machine back at two minutes' notice.
    Spot,
    /// The machine runs until it is terminated.
    OnDemand,
}

/// A capacity pool, as EC2 calls it: the machines of one type in one zone that are sold in one way.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pool {
    /// Region, such as `eu-west-1`.
    pub region: String,
    /// Zone **id**, such as `euw1-az2`. Unlike a zone's name, it means the same zone in every account.
    pub zone_id: String,
    /// Instance type, such as `c7g.xlarge`.
    pub instance_type: String,
    /// How the machines are sold: spot or on-demand.
    pub market: Market,
}

/// A machine's id in its cloud, such as `i-0123456789abcdef0`: at most [`INSTANCE_BYTES_MAX`] letters, digits, `-`,
/// `_`, `.`. Its agent joins under this name.
///
/// [`INSTANCE_BYTES_MAX`]: crate::limits::INSTANCE_BYTES_MAX
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InstanceId(pub String);

impl InstanceId {
    /// True if this text is valid as a machine's id. Only valid ids are used as keys of records.
    pub fn is_valid(&self) -> bool {
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        (1..=crate::limits::INSTANCE_BYTES_MAX).contains(&self.0.len()) && self.0.bytes().all(plain)
    }
}

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A recogniser installed on a worker.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Recogniser {
    /// The recogniser's name.
    pub name: String,
    /// sha256 of the recogniser's manifest; empty for built-in recognisers.
    pub digest: Vec<u8>,
    /// What its manifest says that one process needs.
    #[serde(with = "Added::<16, 1>")]
    pub resources: Resources,
    /// How many photos one process takes at a time; 0 means 1.
    #[serde(with = "Added::<16, 2>")]
    pub concurrency: u32,
    /// What its manifest says that it takes.
    #[serde(with = "Added::<19, 1>")]
    pub inputs: Inputs,
}

/// The endings of the files that a recogniser takes; `None`: its manifest does not say.
pub type Inputs = Option<Vec<String>>;

/// An architecture of processors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Arch {
    /// Intel's and AMD's.
    X86,
    /// Such as Graviton.
    Arm,
}

/// What a worker offers to pushed versions of recognisers, or what such a version needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Platform {
    /// For a version, `None` means any.
    pub arch: Option<Arch>,
    /// The worker can run programs in a sandbox, or the version has a program.
    pub sandbox: bool,
    /// The free space of a worker's disk when its agent started, in MiB; 0: unknown. Always 0 for a version.
    #[serde(default, with = "Added::<17, 1>")]
    pub disk_mib: u32,
    /// The worker knows rows, other files than photos, and tasks of over an hour. Or the version needs one of these.
    #[serde(default, with = "Added::<19, 2>")]
    pub bulk: bool,
}

impl Platform {
    /// True if a worker that offers this can run a version with these needs.
    pub fn serves(self, needs: Platform) -> bool {
        (self.sandbox || !needs.sandbox)
            && (self.bulk || !needs.bulk)
            && (needs.arch.is_none() || needs.arch == self.arch)
    }
}

/// Formats a duration in µs for people: `850ms`, `4.2s`, `3m 5s`, `2h 7m`.
pub fn duration(us: u64) -> String {
    let ms = us / 1_000;
    match ms {
        0..1_000 => format!("{ms}ms"),
        1_000..60_000 => format!("{}.{}s", ms / 1_000, ms % 1_000 / 100),
        60_000..3_600_000 => format!("{}m {}s", ms / 60_000, ms % 60_000 / 1_000),
        _ => format!("{}h {}m", ms / 3_600_000, ms % 3_600_000 / 60_000),
    }
}

/// A number with its noun: `1 photo`, `2 photos`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
