//! Calls of the `Recognisers` service: the versions of recognisers that live in the cluster.

use bytes::Bytes;
use rebound_proto::v1;
use rebound_proto::v1::recognisers_client::RecognisersClient;
use tonic::transport::Channel;

use crate::call::Idempotent;
use crate::files::{DIGESTS_MAX, messages};
use crate::limits::ANSWER_BYTES_MAX;
use crate::{Client, ClientError};

impl Client {
    /// Those of a version's files that must be sent with [`Client::put_version_file`].
    pub async fn missing_version_files(&self, digests: &[String]) -> Result<Vec<String>, ClientError> {
        let mut missing = Vec::new();
        for digests in digests.chunks(DIGESTS_MAX) {
            let make = |_| v1::MissingFilesRequest {
                digests: digests.to_vec(),
            };
            let reply = self.call(Idempotent::Yes, self.file_limits(), make, |c, r| async {
                recognisers(c).missing(r).await
            });
            missing.extend(reply.await?.digests);
        }
        Ok(missing)
    }

    /// Stores a file of a version. `digest` is its sha256 in hex.
    pub async fn put_version_file(&self, digest: &str, content: Bytes) -> Result<(), ClientError> {
        let make = |_| messages(digest, &content);
        let put = self.call(Idempotent::Yes, self.file_limits(), make, |c, r| async {
            recognisers(c).put(r).await
        });
        put.await.map(drop)
    }

    /// Records a version whose files are stored, and opens its trial.
    pub async fn push_version(&self, request: &v1::PushRequest) -> Result<v1::VersionReply, ClientError> {
        let make = |timeout_us| v1::PushRequest {
            timeout_us,
            ..request.clone()
        };
        self.call(Idempotent::Yes, self.file_limits(), make, |c, r| async {
            recognisers(c).push(r).await
        })
        .await
    }

    /// The versions with this name, or all if it is empty. The newest of each name comes first.
    pub async fn versions(&self, name: &str) -> Result<Vec<v1::RecogniserVersion>, ClientError> {
        let make = |timeout_us| v1::VersionsRequest {
            timeout_us,
            name: name.to_owned(),
        };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            recognisers(c).list(r).await
        });
        Ok(reply.await?.versions)
    }

    /// Makes a name mean the version `NAME@PREFIX`, or with `NAME` alone no version. An empty `environment` stands for all
    /// that have no choice of their own.
    pub async fn use_version(
        &self,
        recogniser: &str,
        environment: &str,
    ) -> Result<v1::VersionReply, ClientError> {
        let make = |timeout_us| v1::UseVersionRequest {
            timeout_us,
            recogniser: recogniser.to_owned(),
            environment: environment.to_owned(),
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            recognisers(c).r#use(r).await
        })
        .await
    }

    /// Deletes the version `NAME@PREFIX`. Not retried if the outcome is unknown.
    pub async fn delete_version(&self, recogniser: &str) -> Result<v1::VersionReply, ClientError> {
        let make = |timeout_us| v1::DeleteVersionRequest {
            timeout_us,
            recogniser: recogniser.to_owned(),
        };
        self.call(Idempotent::No, self.limits(), make, |c, r| async {
            recognisers(c).delete(r).await
        })
        .await
    }
}

fn recognisers(channel: Channel) -> RecognisersClient<Channel> {
    RecognisersClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}
