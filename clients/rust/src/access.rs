//! Calls of the `Access` service: users, secrets and invitations.

use rebound_proto::v1;
use rebound_proto::v1::access_client::AccessClient;
use tonic::transport::Channel;

use crate::call::Idempotent;
use crate::limits::ANSWER_BYTES_MAX;
use crate::{Client, ClientError};

impl Client {
    /// Asks who the cluster takes this client for.
    pub async fn who_am_i(&self) -> Result<v1::WhoAmIReply, ClientError> {
        let make = |timeout_us| v1::WhoAmIRequest { timeout_us };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).who_am_i(r).await
        })
        .await
    }

    /// Creates a user or changes the user's role. Returns an invitation, which holds the servers' addresses and a
    /// secret. The secret is a login code, or a bearer token if the request asks for one.
    pub async fn set_user(&self, request: v1::SetUserRequest) -> Result<v1::Invitation, ClientError> {
        Ok(self.add_user(request).await?.invitation.unwrap_or_default())
    }

    /// Like [`Self::set_user`]. The reply also says whether the user's earlier access has ended.
    pub async fn add_user(&self, request: v1::SetUserRequest) -> Result<v1::SetUserReply, ClientError> {
        let make = |timeout_us| v1::SetUserRequest {
            timeout_us,
            ..request.clone()
        };
        // Safe to repeat: a second call creates another secret, and the first secret expires unused.
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).set_user(r).await
        });
        reply.await
    }

    /// Creates a link that signs a browser in once: `BASE_URL/signin#SECRET`.
    pub async fn create_link(&self, request: v1::CreateLinkRequest) -> Result<v1::LinkReply, ClientError> {
        let make = |timeout_us| v1::CreateLinkRequest {
            timeout_us,
            ..request.clone()
        };
        // Safe to repeat: the first link expires unused.
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).create_link(r).await
        })
        .await
    }

    /// Creates a link that opens one visit's report and photos for whoever has it: `BASE_URL/shared#SECRET`.
    pub async fn share_report(&self, request: v1::ShareReportRequest) -> Result<v1::LinkReply, ClientError> {
        let make = |timeout_us| v1::ShareReportRequest {
            timeout_us,
            ..request.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).share_report(r).await
        })
        .await
    }

    /// Ends a user's access.
    pub async fn revoke_user(&self, environment: &str, name: &str) -> Result<(), ClientError> {
        let make = |timeout_us| v1::RevokeUserRequest {
            timeout_us,
            environment: environment.to_owned(),
            name: name.to_owned(),
        };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).revoke_user(r).await
        });
        reply.await.map(|_| ())
    }

    /// Gives a user another name.
    pub async fn rename_user(&self, request: v1::RenameUserRequest) -> Result<v1::Holder, ClientError> {
        let make = |timeout_us| v1::RenameUserRequest {
            timeout_us,
            ..request.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).rename_user(r).await
        })
        .await
    }

    /// Revokes a user for good, and puts a pseudonym in the place of her name.
    pub async fn forget_user(&self, request: v1::ForgetUserRequest) -> Result<v1::Holder, ClientError> {
        let make = |timeout_us| v1::ForgetUserRequest {
            timeout_us,
            ..request.clone()
        };
        self.call(Idempotent::No, self.limits(), make, |c, r| async {
            access(c).forget_user(r).await
        })
        .await
    }

    /// Those of the names in a list of stores that match nobody with access.
    pub async fn unmatched(&self, names: &[String]) -> Result<Vec<String>, ClientError> {
        let make = |timeout_us| v1::Names {
            timeout_us,
            names: names.to_vec(),
        };
        Ok(self
            .call(Idempotent::Yes, self.limits(), make, |c, r| async {
                access(c).unmatched(r).await
            })
            .await?
            .names)
    }

    /// Ends a worker's certificates and its session.
    pub async fn revoke_worker(&self, name: &str) -> Result<(), ClientError> {
        let make = |timeout_us| v1::RevokeWorkerRequest {
            timeout_us,
            name: name.to_owned(),
        };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).revoke_worker(r).await
        });
        reply.await.map(|_| ())
    }

    /// Ends an invitation or a token, and says which it was. `token` is its id, its secret, or the whole invitation.
    pub async fn revoke_token(&self, token: &str) -> Result<v1::SecretInfo, ClientError> {
        let make = |timeout_us| v1::RevokeTokenRequest {
            timeout_us,
            token: token.to_owned(),
        };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).revoke_token(r).await
        });
        Ok(reply.await?.revoked.unwrap_or_default())
    }

    /// Creates an invitation with which workers or a server can join.
    pub async fn add_token(&self, request: v1::AddTokenRequest) -> Result<v1::Invitation, ClientError> {
        let make = |timeout_us| v1::AddTokenRequest {
            timeout_us,
            ..request
        };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).add_token(r).await
        });
        Ok(reply.await?.invitation.unwrap_or_default())
    }

    /// Lists all users, all workers that have certificates, and the secrets of these users and workers. Invitations for
    /// servers are not listed. The answer describes each secret but does not contain its value.
    pub async fn holders(&self) -> Result<v1::HoldersReply, ClientError> {
        let make = |timeout_us| v1::HoldersRequest { timeout_us };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).holders(r).await
        })
        .await
    }

    /// Reads audit records, oldest first, starting at record number `first`. Returns at most `limit` records; a limit
    /// of 0 means as many as fit into one answer.
    pub async fn audit(&self, first: u64, limit: u32) -> Result<v1::AuditReply, ClientError> {
        let make = |timeout_us| v1::AuditRequest {
            timeout_us,
            first,
            limit,
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).audit(r).await
        })
        .await
    }

    /// Sets how many days audit records are kept.
    pub async fn keep_audit(&self, days: u32) -> Result<(), ClientError> {
        let make = |timeout_us| v1::KeepAuditRequest { timeout_us, days };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            access(c).keep_audit(r).await
        });
        reply.await.map(|_| ())
    }
}

fn access(channel: Channel) -> AccessClient<Channel> {
    AccessClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}
