//! All that the cluster and its cloud account hold.

use std::time::Duration;

use bytes::Bytes;
use rebound_proto::v1::InventoryRequest;

use crate::call::Idempotent;
use crate::fleet::fleet;
use crate::{Client, ClientError};

/// Time limit of an inventory. The leader waits up to 40 s for AWS.
const INVENTORY_TIMEOUT: Duration = Duration::from_secs(60);

impl Client {
    /// The inventory of a day (UTC) such as `2026-12-24` as JSON, or the present one if `day` is empty. For admins and
    /// monitors.
    pub async fn inventory(&self, day: &str) -> Result<Bytes, ClientError> {
        let make = |timeout_us| InventoryRequest {
            timeout_us,
            at: day.to_owned(),
        };
        // This quick call finds the leader, so that a cluster without one fails within the client's own time limit.
        self.members().await?;
        let reply = self.call(
            Idempotent::Yes,
            self.at_least(INVENTORY_TIMEOUT),
            make,
            |c, r| async { fleet(c).inventory(r).await },
        );
        reply.await?.json().ok_or_else(|| ClientError::Internal {
            message: "the inventory cannot be decompressed".to_owned(),
        })
    }
}
