//! Amazon's EC2 as the cloud of a cluster; start with [`Ec2::call`]. A launch or a start becomes one request; other
//! calls may need several. The SDK never repeats a request: the core decides what to repeat and when, because it knows
//! what was committed.
//!
//! The program `rebound-ec2` serves this over pipes ([`serve`]). Only that program and `rebound-pricer` link Amazon's
//! SDK for EC2, whose million lines take minutes and gigabytes of memory to compile.

use std::collections::BTreeMap;
use std::sync::Mutex;

use aws_sdk_ec2::Client;
use aws_sdk_ec2::config::http::HttpResponse;
use aws_sdk_ec2::error::{ProvideErrorMetadata, SdkError};
use rebound_aws::{Access, SdkConfig, chain};
use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::types::{Pool, SECOND, Time};
use rebound_ec2::region::Region;
use rebound_pricer::catalogue::Catalogue;
use rebound_pricer::error::FileError;

use errors::{ErrorClass, classify};
use prices::History;

mod autoscaling;
pub mod check;
mod console;
mod dry_run;
mod errors;
mod inventory;
mod joining;
mod keys;
mod launch;
mod machines;
mod plans;
pub mod prices;
mod quotas;
mod roll;
mod routes;
pub mod scores;
pub mod serve;

/// Shortest wait before a throttled request is repeated, in µs.
const THROTTLED_FOR: u64 = SECOND;

/// The EC2 regions of one cluster; see the module.
pub struct Ec2 {
    cluster: String,
    catalogue: Catalogue,
    regions: BTreeMap<String, RegionClient>,
}

/// One of the cluster's EC2 regions, with its clients.
struct RegionClient {
    region: Region,
    client: Client,
    /// The SDK's configuration, for creating clients of other AWS services.
    config: SdkConfig,
    history: History,
    /// After a failed request for spot prices: the beginning of the period whose prices are missing. The next request
    /// begins there.
    owed: Mutex<Option<Time>>,
}

/// Why a request to EC2 failed.
struct RequestFailure {
    meaning: ErrorClass,
    /// The error message. It consists of EC2's error code and message, if EC2 gave any.
    why: String,
}

impl RequestFailure {
    fn of<E>(error: &SdkError<E, HttpResponse>) -> RequestFailure
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
    {
        let status = error.raw_response().map_or(0, |answer| answer.status().as_u16());
        match error {
            SdkError::ServiceError(said) => {
                let code = said.err().code().unwrap_or_default();
                let words = said.err().message().unwrap_or_default();
                RequestFailure {
                    meaning: classify(code, words, status),
                    why: match code {
                        "" => format!("an answer that is not EC2's, with HTTP status {status}"),
                        _ => format!("{code}: {words}"),
                    },
                }
            }
            // The SDK could not build the request, so it was never sent.
            SdkError::ConstructionFailure(_) => RequestFailure {
                meaning: ErrorClass::Refused,
                why: chain(error),
            },
            _ => RequestFailure {
                meaning: ErrorClass::Unknown,
                why: chain(error),
            },
        }
    }

    fn outcome(self) -> CloudOutcome {
        match self.meaning {
            ErrorClass::Throttled => CloudOutcome::Retry { after: THROTTLED_FOR },
            ErrorClass::Later | ErrorClass::OfOne => CloudOutcome::Retry { after: 0 },
            ErrorClass::Refused => CloudOutcome::Refused { why: self.why },
            // The outcome for missing capacity must name the requested machines, which only the caller knows. So the
            // caller must handle `Lacks` itself; here it counts as an unknown outcome.
            ErrorClass::Lacks(_) | ErrorClass::Unknown => CloudOutcome::Failed { why: self.why },
        }
    }
}

impl Ec2 {
    /// Creates the clients for a cluster's regions.
    ///
    /// # Errors
    ///
    /// When the built-in table of instance types is damaged.
    pub async fn new(cluster: &str, regions: &[Region], access: &Access) -> Result<Ec2, FileError> {
        let mut all = BTreeMap::new();
        for region in regions {
            let config = access.load(&region.name).await;
            let client = Client::new(&config);
            let own = RegionClient {
                region: region.clone(),
                history: History::of(client.clone()),
                config,
                client,
                owed: Mutex::default(),
            };
            all.insert(region.name.clone(), own);
        }
        Ok(Ec2 {
            cluster: cluster.to_owned(),
            catalogue: Catalogue::built_in()?,
            regions: all,
        })
    }

    /// True if the region's configuration allows machines of this pool.
    fn supports(&self, client: &RegionClient, pool: &Pool) -> bool {
        let facts = self.catalogue.spec(&pool.instance_type);
        let has_image = facts.is_some_and(|facts| client.region.archs().any(|arch| arch == facts.arch));
        has_image && client.region.subnets.contains_key(&pool.zone_id)
    }

    /// Makes one call to the cloud and returns its outcome.
    pub async fn call(&self, call: &CloudCall) -> CloudOutcome {
        let region = match call {
            CloudCall::Launch { wanted, .. } => &wanted.region,
            CloudCall::Terminate { region, .. }
            | CloudCall::Stop { region, .. }
            | CloudCall::Start { region, .. }
            | CloudCall::List { region, .. } => region,
        };
        let Some(own) = self.regions.get(region) else {
            let why = format!(
                "{region} is not a region of this server's configuration: add it to [[cloud.region]]"
            );
            tracing::warn!(why, "a call was not made");
            return match call {
                // An earlier leader may have had this region in its configuration, and may already have made this
                // launch. So the outcome is unknown.
                CloudCall::Launch { .. } => CloudOutcome::Failed { why },
                _ => CloudOutcome::Refused { why },
            };
        };
        let done = match call {
            CloudCall::Launch {
                launch,
                token,
                wanted,
                labels,
                source,
                ..
            } => {
                self.launch(own, *launch, token, wanted, labels, source.as_deref())
                    .await
            }
            CloudCall::Terminate { machines, .. } => own.terminate(machines).await,
            CloudCall::Stop { machines, .. } => own.stop(machines).await,
            CloudCall::Start { machine, .. } => own.start(machine).await,
            CloudCall::List { known, .. } => match own.list(&self.cluster).await {
                Err(failed) if failed.meaning == ErrorClass::Unknown && !known.is_empty() => {
                    tracing::warn!(
                        region,
                        why = failed.why,
                        "EC2 gave no list; asking for known machines zone by zone"
                    );
                    own.list_known(known).await.ok_or(failed)
                }
                listed => listed,
            },
        };
        done.unwrap_or_else(|failed| {
            tracing::warn!(
                region,
                why = failed.why,
                meaning = failed.meaning.as_str(),
                "EC2 refused a call, or did not answer"
            );
            failed.outcome()
        })
    }
}
