//! The protocol between a server and the program `rebound-ec2`: one JSON object a line, over the program's standard
//! input and output. The first line is a [`Setup`]. Each [`DriverRequest`] then gets one [`DriverReply`] with the same
//! id, in any order.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::plan::quota::VcpuQuota;
use rebound_core::types::Time;
use rebound_pricer::eligible::Limits;
use rebound_pricer::health::ReportedPrice;
use rebound_pricer::transfer::Nat;
use serde::{Deserialize, Serialize};

use crate::inventory::{Images, Listing};
use crate::plans::{Purchase, Quote, Receipt, Size};
use crate::region::Region;
use crate::roll::{RollCall, RollReply};

/// Name of the helper program; it must be in the same directory as the server's program.
pub const PROGRAM: &str = "rebound-ec2";
/// The version of this build. The server and the helper program must have the same one.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The server's first message: what the helper program needs to start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    /// The cluster's id, with which its machines are tagged.
    pub cluster: String,
    /// The regions that were set up for the cluster.
    pub regions: Vec<Region>,
    /// Address of a local stand-in for Amazon, if there is one.
    pub address: Option<SocketAddr>,
    /// The version of the server's build. If the helper program has another version, it stops, because it may not
    /// understand the server's questions.
    pub version: String,
    /// Filter for the program's log lines on standard error, in `tracing`'s syntax.
    pub log_filter: String,
    /// Write each log line as a JSON object instead of text.
    pub log_json: bool,
}

/// The server's question for the helper program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverRequest {
    /// The question's id; the reply has the same one.
    pub id: u64,
    /// What the server asks.
    pub ask: RequestBody,
}

/// The content of a [`DriverRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestBody {
    /// Make this call to the cloud.
    Call(CloudCall),
    /// Return spot prices that changed after `since`, and the prices in force at `since`.
    Prices { since: Time },
    /// Say whether a region would take a launch. Buys nothing.
    DryRun { region: String },
    /// Return the account's quotas of vCPUs.
    Quotas,
    /// Return what a machine has written to its console.
    Console { region: String, machine: String },
    /// List the whole account, and these images whoever owns them.
    Inventory(Images),
    /// Say which Savings Plans the account owns and can buy for these sizes.
    Quote(Vec<Size>),
    /// Buy a Savings Plan.
    Purchase(Purchase),
    /// Make this call for a roll of servers that run in the region `home`.
    Roll { home: String, call: RollCall },
    /// Check that regions have everything that launches need. Buys nothing.
    Check {
        /// Check only this region; `None` for all regions.
        region: Option<String>,
        /// What the cluster will need.
        needs: Needs,
    },
}

/// What the cluster will need of an account, as far as its configuration and its policy tell.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Needs {
    /// Patterns of the pools in which machines may be bought; empty: all pools.
    pub pools: Vec<String>,
    /// Which photos pass through a NAT gateway on their way to the machines.
    pub nat: Nat,
    /// Maximum number of vCPUs that the policy allows at the same time.
    pub vcpus: u32,
    /// True if burstable types other than T2 may be bought. Then the account must start them in credit mode `standard`,
    /// in which CPU time never costs extra.
    pub burstable: bool,
    /// Which machines may be bought at all.
    #[serde(default)]
    pub limits: Limits,
    /// The types that have an on-demand price, by region. No others are bought. A region that is missing is not checked.
    #[serde(default)]
    pub priced: BTreeMap<String, BTreeSet<String>>,
    /// The regions whose buckets workers read, as far as they are known.
    #[serde(default)]
    pub s3_regions: BTreeSet<String>,
    /// What workers need to join. `None` if the cluster does not use TLS, or if no server has supplied these details.
    #[serde(default)]
    pub joining: Option<Joining>,
}

/// What workers need to join a cluster with TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joining {
    /// The fingerprint of the cluster's certificate authority. Each invitation contains it.
    pub fingerprint: String,
    /// The addresses at which agents reach the servers.
    pub servers: Vec<String>,
    /// Whether servers can verify the documents with which EC2's machines prove who they are.
    pub knows_machines: bool,
    /// The object in S3 into which servers write the workers' invitation.
    #[serde(default)]
    pub published_at: Option<String>,
}

/// The answer to one [`DriverRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverReply {
    /// The id of the question that this answers.
    pub id: u64,
    /// The answer to the question.
    pub answer: ReplyBody,
}

/// The content of a [`DriverReply`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplyBody {
    /// The outcome of a call to the cloud.
    Done(CloudOutcome),
    /// The spot prices, or an error message that says why there are none.
    Prices(Result<Vec<ReportedPrice>, String>),
    /// Why no launch would be taken, if that is so.
    DryRun(Result<(), String>),
    /// The quotas that could be read, and why the others could not.
    Quotas(Vec<Result<VcpuQuota, String>>),
    /// The text of a console, or why there is none.
    Console(Result<String, String>),
    /// What the account holds.
    Inventory(Listing),
    /// The account's Savings Plans, or an error message that says why they are unknown.
    Quote(Box<Result<Quote, String>>),
    /// How a purchase ended.
    Receipt(Receipt),
    /// The answer to a call for a roll, or why it failed.
    Roll(Result<RollReply, String>),
    /// The findings of a check, one for each thing that was checked.
    Checked(Vec<Finding>),
}

/// The result of one single check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// Region of the check.
    pub region: String,
    /// What was checked, such as a permission or a quota.
    pub of: String,
    /// What was found, in words, or what is missing and how to fix it.
    pub says: Result<String, String>,
}
