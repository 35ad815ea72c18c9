//! Settings for the cloud where the cluster buys machines, and for the market data that a server loads at its start.

use std::net::SocketAddr;
use std::path::PathBuf;

use rebound_ec2::region::{self, Region};
use rebound_pricer::transfer::Nat;
use serde::{Deserialize, Serialize};

use super::{fault, loopback};

/// Default interval between requests for spot prices, in ms.
const PRICES_EVERY_MS: u64 = 60_000;
/// Highest speed of a simulated clock, as a multiple of real time.
pub const CLOCK_RATE_MAX: u64 = 3_600;
/// Maximum number of entries in `market.files`, and also in `market.pools`.
const FILES_MAX: usize = 64;
/// Longest cluster id in `machines_of`, in bytes.
const CLUSTER_TEXT_MAX: usize = 64;

/// Which cloud the cluster buys machines from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Driver {
    /// No cloud: the cluster buys no machines.
    #[default]
    None,
    /// A simulated cloud on this machine, at `address`; `rebound dev` runs one.
    Local,
    /// Amazon's EC2, in the regions of `[[cloud.region]]`.
    Ec2,
}

/// Settings of the cloud where the cluster buys machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CloudConfig {
    /// Which cloud the cluster buys machines from.
    pub driver: Driver,
    /// Address of the simulated cloud. With `ec2`: address of a local stand-in for Amazon's API, for tests.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub address: String,
    /// For a cluster restored from a backup: the id of the old cluster. Set it only if the old cluster is gone for
    /// good. The restored cluster then takes over the machines that are still tagged with the old id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machines_of: Option<String>,
    /// Interval between requests for spot prices, in ms.
    pub prices_every_ms: u64,
    /// PEM file with Amazon's RSA certificates for instance identity documents. If set, an agent may join only with a
    /// document signed by EC2 for a machine that this cluster bought, or with a certificate for a name such as
    /// `server-1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<PathBuf>,
    /// The id of this server's zone, such as `euw1-az1`. With it, the cost of transfer to other zones counts when pools
    /// are compared. That matters if uploads reach workers through a server, because `files.bucket` is not set.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub zone_id: String,
    /// The EC2 regions where machines may run, with the resources set up in each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub region: Vec<Region>,
}

impl Default for CloudConfig {
    fn default() -> Self {
        CloudConfig {
            driver: Driver::None,
            address: String::new(),
            machines_of: None,
            prices_every_ms: PRICES_EVERY_MS,
            identity: None,
            zone_id: String::new(),
            region: Vec::new(),
        }
    }
}

/// Market data that a server loads from files at start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MarketConfig {
    /// Lists of on-demand prices, of EC2's interruption rates and of its placement scores, in any format that
    /// `rebound-pricer` reads. The cluster never buys in a pool that has no on-demand price, here or fetched.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<PathBuf>,
    /// With EC2: fetch the regions' on-demand prices from AWS each day. Prices in `files` win.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fetch_prices: bool,
    /// Path of a CSV file with measured speeds, in lines of `instance_type,recogniser,photos_per_hour`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throughput: Option<PathBuf>,
    /// Path of a file with limits on which machines may be used, in the format of `rebound-pricer rank --limits`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<PathBuf>,
    /// Patterns of pools where machines may be bought, such as `c5.*@use1-*`; empty allows all pools.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<String>,
    /// Which photos pass a NAT gateway on their way to a machine, as in `rebound-pricer rank --nat`. "none": no photos,
    /// because agents have public addresses. "away": only photos from another region, because the private subnets have
    /// an S3 endpoint. "always": all photos, because the private subnets have no S3 endpoint. If a gateway's price is
    /// unknown, the cluster buys no machine whose photos would pass that gateway.
    pub nat: Nat,
}

/// A simulated wall clock with its own start time and speed, for a simulated market.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClockConfig {
    /// Speed of the simulated clock, as a multiple of real time.
    pub rate: u64,
    /// The real time at which the simulated clock shows `shows_us`, in µs since 1970.
    pub at_us: u64,
    /// The time that the simulated clock shows at `at_us`, in µs since 1970.
    pub shows_us: u64,
}

impl CloudConfig {
    /// The AWS region in which a bucket is looked for first.
    pub fn home(&self) -> &str {
        self.region.first().map_or("us-east-1", |region| &region.name)
    }

    /// The region of the servers and their files: the first in which they buy. Empty if they buy in none.
    pub fn store_region(&self) -> &str {
        self.region.first().map_or("", |region| &region.name)
    }

    /// The parsed [`CloudConfig::address`], if there is one.
    pub fn socket(&self) -> Option<SocketAddr> {
        self.address.parse().ok()
    }

    /// The id with which the machines of the cluster `own` are tagged.
    pub fn cluster_tag(&self, own: &str) -> String {
        self.machines_of.as_deref().unwrap_or(own).to_owned()
    }

    pub(super) fn check(&self) -> Result<(), (String, String)> {
        let fault = |field: &str, why: &str| Err((format!("cloud.{field}"), why.to_owned()));
        let listens = self.socket().is_some() && loopback(&self.address).is_ok();
        let is_amazon = self.driver == Driver::Ec2 && self.address.is_empty();
        if self.driver != Driver::None && !listens && !is_amazon {
            return fault(
                "address",
                "must be where the local cloud listens, on loopback, such as \"127.0.0.1:7400\"",
            );
        }
        if self.driver == Driver::None && !self.address.is_empty() {
            return fault("address", "has no driver: write driver = \"local\", or remove it");
        }
        let is_id = |id: &String| {
            let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
            (1..=CLUSTER_TEXT_MAX).contains(&id.len()) && id.bytes().all(plain)
        };
        if self.machines_of.as_ref().is_some_and(|id| !is_id(id)) {
            return fault(
                "machines_of",
                "must be a cluster's id, such as \"shelves-1a2b3c4d\"",
            );
        }
        let only_ec2 = "is for EC2 alone: write driver = \"ec2\", or remove it";
        match self.driver {
            Driver::Ec2 => region::check(&self.region)
                .map_err(|(at, field, why)| (format!("cloud.region[{at}].{field}"), why))?,
            _ if self.machines_of.is_some() => return fault("machines_of", only_ec2),
            _ if self.identity.is_some() => return fault("identity", only_ec2),
            _ if !self.region.is_empty() => return fault("region", only_ec2),
            _ => {}
        }
        if !(10..=3_600_000).contains(&self.prices_every_ms) {
            return fault("prices_every_ms", "must be 10 to 3600000");
        }
        Ok(())
    }
}

impl MarketConfig {
    pub(super) fn check(&self) -> Result<(), (String, String)> {
        if self.files.len().max(self.pools.len()) > FILES_MAX {
            let why = format!("must be at most {FILES_MAX}, and so must market.pools");
            return fault("market.files", &why);
        }
        Ok(())
    }
}

impl ClockConfig {
    pub(super) fn check(&self) -> Result<(), (String, String)> {
        if !(1..=CLOCK_RATE_MAX).contains(&self.rate) {
            let why = format!("must be 1 to {CLOCK_RATE_MAX}; leave [clock] out for the real time");
            return fault("clock.rate", &why);
        }
        Ok(())
    }
}
