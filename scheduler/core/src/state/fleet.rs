//! The state of the machines that the cluster buys, and of their costs: launches, pools, prices, cost accounting and
//! brakes. Start with [`launches::Launch`] and [`machines::Machine`].

pub(crate) mod buying;
pub(crate) mod control;
pub(crate) mod decisions;
pub(crate) mod launches;
pub(crate) mod ledger;
pub(crate) mod machines;
pub(crate) mod measures;
pub(crate) mod policies;
pub(crate) mod pools;
pub(crate) mod prices;
pub(crate) mod profile;
pub(crate) mod ready;
pub(crate) mod sightings;
pub(crate) mod spares;
pub(crate) mod spend;
pub(crate) mod steering;
pub(crate) mod thrift;
