//! Converts between the wire format and the domain types; no other module of this package does. This module checks the
//! form of incoming messages, and [`crate::validate`] checks their content.

pub mod agent;
pub mod audit;
pub mod client;
pub mod fleet;
pub mod health;
pub mod ledger;
pub mod policy;
pub mod pools;
pub mod recognisers;
pub mod settings;

use rebound_proto::v1;

use crate::event::Cause;
use crate::limits::{INPUT_ENDINGS_MAX, NAME_BYTES_MAX};
use crate::types::{Arch, Inputs, Market, Platform, Pool, Resources};
use crate::version::{Build, FIRST, Versions};

fn platform_in(wire: v1::Platform) -> Platform {
    let arch = match wire.arch() {
        v1::Arch::Unspecified => None,
        v1::Arch::X8664 => Some(Arch::X86),
        v1::Arch::Arm64 => Some(Arch::Arm),
    };
    Platform {
        arch,
        sandbox: wire.sandbox,
        disk_mib: wire.disk_mib,
        bulk: wire.bulk,
    }
}

fn platform_out(own: Platform) -> v1::Platform {
    let arch = match own.arch {
        None => v1::Arch::Unspecified,
        Some(Arch::X86) => v1::Arch::X8664,
        Some(Arch::Arm) => v1::Arch::Arm64,
    };
    v1::Platform {
        arch: arch.into(),
        sandbox: own.sandbox,
        disk_mib: own.disk_mib,
        bulk: own.bulk,
    }
}

/// Keeps as many endings as the cluster stores, and none that is longer than a name.
fn inputs_in(wire: Option<&v1::Inputs>) -> Inputs {
    let short = wire?
        .endings
        .iter()
        .filter(|ending| ending.len() <= NAME_BYTES_MAX);
    Some(short.take(INPUT_ENDINGS_MAX).cloned().collect())
}

/// The protobuf message of what a recogniser takes.
pub fn inputs_out(own: &Inputs) -> Option<v1::Inputs> {
    own.clone().map(|endings| v1::Inputs { endings })
}

/// Converts a machine's or a photo's resources from their protobuf message. A missing message stands for no resources.
pub fn resources_in(wire: Option<&v1::Resources>) -> Resources {
    let wire = wire.copied().unwrap_or_default();
    Resources {
        milli_cpu: wire.milli_cpu,
        memory_mib: wire.memory_mib,
        gpus: wire.gpus,
    }
}

/// Converts resources to their protobuf message.
pub fn resources_out(own: &Resources) -> v1::Resources {
    v1::Resources {
        milli_cpu: own.milli_cpu,
        memory_mib: own.memory_mib,
        gpus: own.gpus,
    }
}

/// Converts a capacity pool from its protobuf message. An unknown market becomes `Market::None`.
pub fn pool_in(wire: Option<&v1::Pool>) -> Pool {
    let wire = wire.cloned().unwrap_or_default();
    let market = match wire.market() {
        v1::Market::Unspecified => Market::None,
        v1::Market::Spot => Market::Spot,
        v1::Market::OnDemand => Market::OnDemand,
    };
    Pool {
        region: wire.region,
        zone_id: wire.zone_id,
        instance_type: wire.instance_type,
        market,
    }
}

/// Converts a capacity pool to its protobuf message.
pub fn pool_out(own: &Pool) -> v1::Pool {
    let market = match own.market {
        Market::None => v1::Market::Unspecified,
        Market::Spot => v1::Market::Spot,
        Market::OnDemand => v1::Market::OnDemand,
    };
    v1::Pool {
        region: own.region.clone(),
        zone_id: own.zone_id.clone(),
        instance_type: own.instance_type.clone(),
        market: market.into(),
    }
}

/// Converts the cause of a photo's failure from its protobuf number; `None` means success. A cause that this build does
/// not know counts as a failure of the recogniser.
pub fn cause_in(wire: i32) -> Option<Cause> {
    match v1::Cause::try_from(wire) {
        Ok(v1::Cause::Unspecified) => None,
        Ok(v1::Cause::Input) => Some(Cause::Input),
        Ok(v1::Cause::Fetch) => Some(Cause::Fetch),
        Ok(v1::Cause::Crashed) => Some(Cause::Crashed),
        Ok(v1::Cause::Timeout) => Some(Cause::Timeout),
        Ok(v1::Cause::Recogniser) | Err(_) => Some(Cause::Recogniser),
        Ok(v1::Cause::ResultTooLarge) => Some(Cause::ResultTooLarge),
        Ok(v1::Cause::Released) => Some(Cause::Released),
        Ok(v1::Cause::WorkerLost) => Some(Cause::WorkerLost),
        Ok(v1::Cause::Quarantined) => Some(Cause::Quarantined),
        Ok(v1::Cause::TakenBack) => Some(Cause::TakenBack),
        Ok(v1::Cause::Dropped) => Some(Cause::Dropped),
        Ok(v1::Cause::Store) => Some(Cause::Store),
        Ok(v1::Cause::Source) => Some(Cause::Source),
        Ok(v1::Cause::Denied) => Some(Cause::Denied),
        Ok(v1::Cause::Setup) => Some(Cause::Setup),
        Ok(v1::Cause::Memory) => Some(Cause::Memory),
    }
}

/// Converts the cause of a photo's failure to its protobuf number; `None` means success.
pub fn cause_out(own: Option<Cause>) -> v1::Cause {
    match own {
        None => v1::Cause::Unspecified,
        Some(Cause::Input) => v1::Cause::Input,
        Some(Cause::Fetch) => v1::Cause::Fetch,
        Some(Cause::Crashed) => v1::Cause::Crashed,
        Some(Cause::Timeout) => v1::Cause::Timeout,
        Some(Cause::Recogniser) => v1::Cause::Recogniser,
        Some(Cause::ResultTooLarge) => v1::Cause::ResultTooLarge,
        Some(Cause::Released) => v1::Cause::Released,
        Some(Cause::WorkerLost) => v1::Cause::WorkerLost,
        Some(Cause::Quarantined) => v1::Cause::Quarantined,
        Some(Cause::TakenBack) => v1::Cause::TakenBack,
        Some(Cause::Dropped) => v1::Cause::Dropped,
        Some(Cause::Store) => v1::Cause::Store,
        Some(Cause::Source) => v1::Cause::Source,
        Some(Cause::Denied) => v1::Cause::Denied,
        Some(Cause::Setup) => v1::Cause::Setup,
        Some(Cause::Memory) => v1::Cause::Memory,
    }
}

/// Describes the build that a server runs: its name, and the cluster versions that it can run. An old build sends no
/// versions (0): it can run only the first cluster version.
pub fn build(name: &str, oldest: u32, newest: u32) -> Build {
    let version = |said: u32| u16::try_from(said).unwrap_or(u16::MAX).max(FIRST);
    let versions = Versions {
        oldest: version(oldest),
        newest: version(newest),
    };
    Build::new(name, versions)
}
