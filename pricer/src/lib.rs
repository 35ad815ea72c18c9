//! Prices, risk and ranking of EC2's capacity pools: which pool processes a photo for the least money.
//!
//! The library reads no clock and has no randomness of its own: callers pass in the time and the random generator. Only
//! the module `file` reads files. Money and rates are integers. Servers, simulators and command-line programs share the
//! library.
//!
//! - [`tracker::MarketTracker`]: combines prices, risk and speed into the market view that the buying policy reads.
//!   Start here.
//! - [`book::PriceBook`]: price history of each pool, bounded in memory, and which pools may be bought at all.
//! - [`health`]: whether a price feed can be trusted, and which price replaces it if not.
//! - [`risk`]: rates of interruptions and failed launches, from the cluster's own counts (with a half-life) and a
//!   prior.
//! - [`rank`]: dollars for a thousand photos, with each part of the cost.
//! - [`feed`]: parsers for recorded files; [`generate`]: synthetic price series; [`stats`]: figures to compare the two.

pub mod advisor;
pub mod bill;
pub mod book;
pub mod catalogue;
pub mod decay;
pub mod eligible;
pub mod experience;
pub mod feed;
pub mod file;
pub mod generate;
pub mod health;
pub mod limits;
pub mod money;
pub mod on_demand;
pub mod pool;
pub mod priors;
pub mod rank;
pub mod risk;
pub mod series;
pub mod stats;
pub mod throughput;
pub mod tracker;
pub mod transfer;
pub mod usage;
pub mod zones;

pub use rebound_text::error;
