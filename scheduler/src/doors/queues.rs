//! Reads the SQS queues that announce new photos. Only the leader reads. `scheduler/intake/src/batcher.rs` decides
//! which job each photo joins.

use std::sync::Arc;

use rebound_aws::Access;
use rebound_core::reply::RequestError;
use rebound_ec2::driver::Finding;
use rebound_intake::batcher::{JobReply, JobRequest};
use rebound_intake::machine::Machine;
use rebound_intake::notice::Reserved;
use rebound_service::{CallContext, Service};
use rebound_sqs::queue::Queue;
use rebound_sqs::reader::{Cluster, Counter, Reader};

use crate::config::{Config, QueueConfig};
use crate::node::{Handle, leads};
use crate::telemetry;

/// Reads one queue whenever this server leads, until the server stops.
pub async fn read(config: QueueConfig, cluster_id: String, service: Arc<Service>, handle: Handle) {
    let access = Access::or_local(config.address);
    let dead = Some(config.dead.as_str()).filter(|dead| !dead.is_empty());
    let reserved = Reserved {
        marker: Some(config.marker.clone()).filter(|marker| !marker.is_empty()),
        cluster: Some(cluster_id),
    };
    if config.folders.is_empty() {
        tracing::info!(
            queue = config.url,
            "the queue has no setting `folders`, so its photos give no visits and no reports"
        );
    }
    let queue = Queue::new(&config.url, dead, &config.region, &access).await;
    let cluster = LocalIntake {
        call: CallContext::on_behalf_of(config.caller()),
        service,
    };
    let mut standing = handle.watch();
    while standing.wait_for(leads).await.is_ok() {
        tracing::info!(queue = config.url, "this server leads, and reads the queue");
        let machine = Machine::new(config.rules(), reserved.clone());
        let reader = Reader::new(&queue, &cluster, machine);
        tokio::select! {
            () = reader.run() => {}
            // An error means that this server has stopped; its last published status may still say that it leads.
            heard = standing.wait_for(|now| !leads(now)) => if heard.is_err() { return },
        }
    }
}

/// Checks that the configured queues can be reached, in one region or in all. Takes no messages from them.
pub async fn check(config: &Config, only: Option<&str>) -> Vec<Finding> {
    let cloud = Access::or_local(config.cloud.socket());
    let regions = config.cloud.region.iter();
    let notices = regions.filter(|one| !one.notices.is_empty());
    let notices = notices.map(|one| (&one.name, &one.notices, cloud.clone()));
    let photos = config.queue.iter();
    let photos = photos.map(|one| (&one.region, &one.url, Access::or_local(one.address)));
    let mut found = Vec::new();
    for (region, url, access) in notices.chain(photos) {
        if only.is_none_or(|only| only == region) {
            let says = Queue::new(url, None, region, &access).await.describe().await;
            found.push(Finding {
                region: region.clone(),
                of: format!("queue {}", url.rsplit('/').next().unwrap_or_default()),
                says,
            });
        }
    }
    found
}

/// Submits the jobs that are made from one SQS queue to this server's own service.
struct LocalIntake {
    call: CallContext,
    service: Arc<Service>,
}

#[tonic::async_trait]
impl Cluster for LocalIntake {
    async fn ask(&self, request: JobRequest) -> Result<JobReply, RequestError> {
        self.service.intake(&self.call, request).await
    }

    fn count(&self, counter: Counter, times: usize) {
        telemetry::queue(counter, times);
    }
}
