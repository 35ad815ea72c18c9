//! What monitoring asks of a cluster.

use rebound_proto::v1::{VitalsReply, VitalsRequest};

use crate::call::Idempotent;
use crate::{Client, ClientError, operator};

impl Client {
    /// The figures by which monitoring judges the whole cluster, from its leader. For admins and monitors.
    pub async fn vitals(&self) -> Result<VitalsReply, ClientError> {
        let make = |timeout_us| VitalsRequest { timeout_us };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).vitals(r).await
        })
        .await
    }
}
