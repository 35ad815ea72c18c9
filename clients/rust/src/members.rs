//! Calls that add and remove servers, and change their addresses.

use rebound_proto::v1::{
    AddMemberReply, AddMemberRequest, MoveMemberRequest, RemoveMemberReply, RemoveMemberRequest,
};

use crate::call::Idempotent;
use crate::{Client, ClientError, operator};

impl Client {
    /// Starts to add a server. Safe to repeat.
    pub async fn add_member(&self, request: AddMemberRequest) -> Result<AddMemberReply, ClientError> {
        self.call(
            Idempotent::Yes,
            self.limits(),
            |timeout_us| AddMemberRequest {
                timeout_us,
                ..request.clone()
            },
            |c, r| async { operator(c).add_member(r).await },
        )
        .await
    }

    /// Starts to remove a server. Removing a server that is already gone succeeds.
    pub async fn remove_member(&self, server: u64) -> Result<RemoveMemberReply, ClientError> {
        let make = |timeout_us| RemoveMemberRequest { timeout_us, server };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).remove_member(r).await
        })
        .await
    }

    /// Changes the addresses at which others reach a server. Safe to repeat.
    pub async fn move_member(&self, server: u64, peer: &str, client: &str) -> Result<(), ClientError> {
        let make = |timeout_us| MoveMemberRequest {
            timeout_us,
            server,
            peer_address: peer.to_owned(),
            client_address: client.to_owned(),
        };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).move_member(r).await
        });
        reply.await.map(|_| ())
    }
}
