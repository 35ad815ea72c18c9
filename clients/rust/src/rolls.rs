//! Calls about rolls, which replace the servers' machines one by one.

use rebound_proto::v1::{RollRequest, RollsReply, RollsRequest};

use crate::call::Idempotent;
use crate::fleet::fleet;
use crate::{Client, ClientError};

impl Client {
    /// Begins a roll or turns one back, and returns at once. Safe to repeat.
    pub async fn roll(&self, request: RollRequest) -> Result<RollsReply, ClientError> {
        let make = |timeout_us| RollRequest {
            timeout_us,
            ..request
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            fleet(c).roll(r).await
        })
        .await
    }

    /// The last rolls with their steps, and the generations of workers.
    pub async fn rolls(&self) -> Result<RollsReply, ClientError> {
        let make = |timeout_us| RollsRequest { timeout_us };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            fleet(c).rolls(r).await
        })
        .await
    }
}
