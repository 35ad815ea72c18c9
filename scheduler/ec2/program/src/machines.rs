//! Lists, stops, starts and terminates machines.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_sdk_ec2::primitives::DateTime;
use aws_sdk_ec2::types::{Filter, Instance, InstanceLifecycleType, InstanceStateName};
use rebound_core::cloud::{CloudOutcome, ListedMachine};
use rebound_core::state::Started;
use rebound_core::types::{InstanceId, LaunchId, Market, Pool, Time};
use rebound_ec2::{CLUSTER_TAG, LAUNCH_TAG};
use rebound_pricer::feed::parse_time;
use tokio::time::timeout;

use crate::errors::ErrorClass;
use crate::{RegionClient, RequestFailure};

/// Maximum number of machines that one request stops or terminates.
const PART: usize = 100;
/// When EC2 refuses a batch of machines, the batch is split in halves and each half is tried. Splitting stops after
/// this many refusals in a row; errors that blame a single machine do not count. The limit is enough to find one faulty
/// machine among [`PART`].
const REFUSED_MAX: usize = 7;
/// Maximum number of machines in one page of a list.
const PAGE: i32 = 1_000;
/// Time limit for describing the known machines of one zone, so that a disrupted zone leaves time for the others.
const ZONE_TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum number of machines in a listing. No cluster can have more.
const LISTED_MAX: usize = 100_000;
/// EC2's state reasons for a machine that it took back or could not start. Such a machine counts as taken back, not as
/// a fault of the machine image.
const TAKEN_BACK: [&str; 4] = [
    "Server.SpotInstanceTermination",
    "Server.SpotInstanceShutdown",
    "Server.InsufficientInstanceCapacity",
    "Server.InternalError",
];
/// EC2's state reason for a machine that a call has stopped or terminated.
const ASKED_FOR: &str = "Client.UserInitiatedShutdown";

/// A change that one request applies to several machines.
#[derive(Clone, Copy)]
enum Change {
    End,
    Stop,
}

impl RegionClient {
    pub(super) async fn terminate(&self, machines: &[InstanceId]) -> Result<CloudOutcome, RequestFailure> {
        self.change(Change::End, machines).await?;
        Ok(CloudOutcome::Terminating)
    }

    pub(super) async fn stop(&self, machines: &[InstanceId]) -> Result<CloudOutcome, RequestFailure> {
        self.change(Change::Stop, machines).await?;
        Ok(CloudOutcome::Accepted)
    }

    /// Stops or terminates machines in batches. If EC2 does not know one machine of a batch, or refuses to change it,
    /// the whole batch stays unchanged. The batch is then split in halves, and each half is tried; [`REFUSED_MAX`]
    /// limits the splitting. Returns the last failure. Returns at once if a call is throttled or has an unknown
    /// outcome.
    async fn change(&self, change: Change, machines: &[InstanceId]) -> Result<(), RequestFailure> {
        let mut parts: Vec<&[InstanceId]> = machines.chunks(PART).collect();
        let (mut last, mut refused) = (Ok(()), 0);
        while let Some(part) = parts.pop() {
            let ids = part.iter().map(|id| id.0.clone()).collect();
            let Err(failed) = self.request_change(change, ids).await else {
                refused = 0;
                continue;
            };
            refused += usize::from(failed.meaning != ErrorClass::OfOne);
            match failed.meaning {
                ErrorClass::OfOne | ErrorClass::Refused | ErrorClass::Later
                    if part.len() > 1 && refused <= REFUSED_MAX =>
                {
                    let (left, right) = part.split_at(part.len() / 2);
                    parts.extend([left, right]);
                }
                ErrorClass::OfOne | ErrorClass::Refused | ErrorClass::Later => last = Err(failed),
                _ => return Err(failed),
            }
        }
        last.map_err(|mut failed| {
            // Only a person can lift a machine's protection, and she needs EC2's words for that.
            if failed.why.starts_with("OperationNotPermitted") {
                failed.meaning = ErrorClass::Refused;
            }
            failed
        })
    }

    async fn request_change(&self, change: Change, ids: Vec<String>) -> Result<(), RequestFailure> {
        match change {
            Change::End => {
                let request = self.client.terminate_instances().set_instance_ids(Some(ids));
                request.send().await.map_err(|error| RequestFailure::of(&error))?;
            }
            Change::Stop => {
                let request = self.client.stop_instances().set_instance_ids(Some(ids));
                request.send().await.map_err(|error| RequestFailure::of(&error))?;
            }
        }
        Ok(())
    }

    pub(super) async fn start(&self, machine: &InstanceId) -> Result<CloudOutcome, RequestFailure> {
        let request = self.client.start_instances().instance_ids(&machine.0);
        match request.send().await.map_err(|error| RequestFailure::of(&error)) {
            Ok(_) => Ok(CloudOutcome::Accepted),
            Err(failed) if matches!(failed.meaning, ErrorClass::Lacks(_)) => Ok(CloudOutcome::Lacked),
            Err(failed) => Err(failed),
        }
    }

    pub(super) async fn list(&self, cluster: &str) -> Result<CloudOutcome, RequestFailure> {
        let of_cluster = Filter::builder()
            .name(format!("tag:{CLUSTER_TAG}"))
            .values(cluster)
            .build();
        let (mut all, mut next) = (Vec::new(), None);
        loop {
            let request = self.client.describe_instances().filters(of_cluster.clone());
            let page = request.max_results(PAGE).set_next_token(next).send().await;
            let page = page.map_err(|error| RequestFailure::of(&error))?;
            let instances = page.reservations().iter().flat_map(|one| one.instances());
            for one in instances {
                match self.found(one) {
                    Some(found) => all.push(found),
                    None => tracing::warn!(
                        id = one.instance_id(),
                        "ignored a machine with this cluster's tag, because its other tags or its subnet do not fit: check them"
                    ),
                }
            }
            if all.len() > LISTED_MAX {
                return Err(RequestFailure {
                    meaning: ErrorClass::Refused,
                    why: format!("there are more than {LISTED_MAX} machines with this cluster's tag"),
                });
            }
            next = page
                .next_token()
                .filter(|next| !next.is_empty())
                .map(str::to_owned);
            if next.is_none() {
                return Ok(CloudOutcome::Listed(all));
            }
        }
    }

    /// Describes the machines in `known` zone by zone, and leaves out those about which EC2 does not answer.
    /// `None` if that leaves none.
    pub(super) async fn list_known(&self, known: &BTreeMap<String, Vec<InstanceId>>) -> Option<CloudOutcome> {
        let mut all = Vec::new();
        for (zone, machines) in known {
            let why = match timeout(ZONE_TIMEOUT, self.describe(machines, &mut all)).await {
                Ok(Ok(())) => continue,
                Ok(Err(failed)) => failed.why,
                Err(_) => "no answer in time".to_owned(),
            };
            tracing::warn!(zone, why, "the machines of a zone cannot be listed");
        }
        (!all.is_empty()).then_some(CloudOutcome::PartlyListed(all))
    }

    async fn describe(
        &self,
        machines: &[InstanceId],
        all: &mut Vec<ListedMachine>,
    ) -> Result<(), RequestFailure> {
        for part in machines.chunks(PART) {
            let ids = part.iter().map(|id| id.0.clone()).collect();
            let answer = self
                .client
                .describe_instances()
                .set_instance_ids(Some(ids))
                .send()
                .await;
            let answer = answer.map_err(|error| RequestFailure::of(&error))?;
            let instances = answer.reservations().iter().flat_map(|one| one.instances());
            all.extend(instances.filter_map(|one| self.found(one)));
        }
        Ok(())
    }

    fn found(&self, one: &Instance) -> Option<ListedMachine> {
        let tag = |key: &str| one.tags().iter().find(|tag| tag.key() == Some(key))?.value();
        let launch = LaunchId(tag(LAUNCH_TAG)?.parse().ok()?);
        // A terminated machine no longer has a subnet.
        let zone = one.subnet_id().and_then(|subnet| self.region.zone_of(subnet));
        let zone_id = zone
            .or_else(|| one.placement()?.availability_zone_id())?
            .to_owned();
        let instance_type = one.instance_type()?.as_str().to_owned();
        let market = match one.instance_lifecycle() {
            Some(InstanceLifecycleType::Spot) => Market::Spot,
            _ => Market::OnDemand,
        };
        let since = one.launch_time().and_then(micros);
        // If EC2 does not say when the machine's state changed, assume that it changed just now.
        let changed = one.state_transition_reason().and_then(changed_at).or_else(now);
        let state = one.state().and_then(|state| state.name())?;
        let reason = one.state_reason().and_then(|reason| reason.code());
        let words = one
            .state_reason()
            .and_then(|reason| reason.message().or(reason.code()));
        let ended = matches!(
            state,
            InstanceStateName::ShuttingDown | InstanceStateName::Terminated
        );
        Some(ListedMachine {
            pool: Pool {
                region: self.region.name.clone(),
                zone_id: zone_id.clone(),
                instance_type: instance_type.clone(),
                market,
            },
            started: Started {
                id: InstanceId(one.instance_id()?.to_owned()),
                zone_id,
                instance_type,
            },
            launch,
            reason: words
                .filter(|_| reason != Some(ASKED_FOR))
                .unwrap_or_default()
                .to_owned(),
            running: since.filter(|_| *state == InstanceStateName::Running),
            stopped: changed.filter(|_| *state == InstanceStateName::Stopped),
            ended: changed
                .filter(|_| ended)
                .map(|at| (at, reason.is_some_and(|code| TAKEN_BACK.contains(&code)))),
        })
    }
}

/// Converts a time to µs since 1970.
pub(super) fn micros(at: &DateTime) -> Option<Time> {
    u64::try_from(at.as_nanos() / 1_000).ok().map(Time)
}

fn now() -> Option<Time> {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
    u64::try_from(since.as_micros()).ok().map(Time)
}

/// The time when a machine entered its state. EC2 gives it only as text: `User initiated (2026-02-03 04:05:06 GMT)`.
fn changed_at(reason: &str) -> Option<Time> {
    let (_, rest) = reason.rsplit_once('(')?;
    let (at, _) = rest.split_once(" GMT)")?;
    parse_time(&format!("{}Z", at.replacen(' ', "T", 1))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_change_is_read_from_its_reason() {
        let at = changed_at("User initiated (2026-02-03 00:00:01 GMT)");
        assert_eq!(at, Some(Time(1_770_076_801_000_000)));
        for none in [
            "",
            "User initiated",
            "Server.SpotInstanceTermination",
            "a (b GMT)",
        ] {
            assert_eq!(changed_at(none), None, "{none}");
        }
    }
}
