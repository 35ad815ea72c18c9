//! The interface between a server and its cloud: calls for machines, spot prices, and the bill.

use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::plan::quota::VcpuQuota;
use rebound_core::types::Time;
use rebound_ec2::inventory::{Images, Listing};
use rebound_ec2::roll::{RollCall, RollReply};
use rebound_pricer::health::ReportedPrice;

pub mod ec2;
pub mod local;

/// A provider of machines. It must support several calls at once. [`CloudOutcome`] defines what each outcome promises:
/// an implementation that cannot prove that nothing happened must return [`CloudOutcome::Failed`], or
/// [`CloudOutcome::Unknown`] if it has no error.
#[tonic::async_trait]
pub trait Cloud: Send + Sync + 'static {
    /// Makes this call to the cloud and returns its outcome. The implementation must limit how long it waits.
    async fn call(&self, call: &CloudCall) -> CloudOutcome;

    /// Makes a call for a roll of servers that run in the region `home`. The error says why it failed.
    async fn roll(&self, _home: &str, _call: RollCall) -> Result<RollReply, String> {
        Err("only servers on EC2 can be rolled".to_owned())
    }

    /// Spot prices that changed after `since`, and the prices in force at `since`.
    ///
    /// # Errors
    ///
    /// An error message that says why prices are unavailable.
    async fn prices(&self, since: Time) -> Result<Vec<ReportedPrice>, String>;

    /// Fails if the cloud would take no launch of this server in a region. Starts nothing.
    ///
    /// # Errors
    ///
    /// The cloud's words, or why it gave none.
    async fn dry_run(&self, _region: &str) -> Result<(), String> {
        Ok(())
    }

    /// The account's quotas that could be read, and why the others could not. Empty if the cloud has no account.
    async fn quotas(&self) -> Vec<Result<VcpuQuota, String>> {
        Vec::new()
    }

    /// What the account holds in all its regions, and these images whoever owns them. Empty if the cloud has no account.
    ///
    /// # Errors
    ///
    /// An error message that says why no region could be asked.
    async fn inventory(&self, _images: Images) -> Result<Listing, String> {
        Ok(Listing::default())
    }

    /// What the cloud billed for recent complete hours, as pairs of hour (since 1970) and millionths of USD. Empty if
    /// the cloud has no hourly bill.
    ///
    /// # Errors
    ///
    /// An error message that says why the bill is unavailable.
    async fn bill(&self) -> Result<Vec<(u64, u64)>, String> {
        Ok(Vec::new())
    }
}

/// The cloud of a server whose configuration names none: it refuses every call, with the reason.
#[derive(Clone, Copy, Debug)]
pub struct NoCloud;

/// The reason that every refusal states.
const NO_CLOUD: &str = "this server's configuration names no cloud: give it a [cloud] section";

#[tonic::async_trait]
impl Cloud for NoCloud {
    async fn call(&self, _: &CloudCall) -> CloudOutcome {
        CloudOutcome::Refused {
            why: NO_CLOUD.to_owned(),
        }
    }

    async fn prices(&self, _: Time) -> Result<Vec<ReportedPrice>, String> {
        Err(NO_CLOUD.to_owned())
    }
}

/// Why a driver got no answer.
enum CallError {
    /// The request was never sent.
    Unsent(String),
    /// The request may have been carried out, so the outcome is unknown.
    Unknown(String),
}
