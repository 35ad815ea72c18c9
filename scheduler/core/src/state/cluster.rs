//! The cluster itself: its servers, their builds, its environments (tenants), who may use it, the audit log, and the
//! settings.

pub mod access;
pub mod audit;
pub(crate) mod builds;
pub(crate) mod environments;
pub(crate) mod ids;
pub(crate) mod limit_use;
pub(crate) mod members;
pub(crate) mod outages;
pub(crate) mod places;
pub(crate) mod restore;
pub mod rolls;
pub(crate) mod settings;
pub(crate) mod shares;
pub(crate) mod sleep;
pub(crate) mod tenancy;
pub(crate) mod totals;
