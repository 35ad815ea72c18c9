//! Calls of the `Recognisers` service: the versions of recognisers that live in the cluster.

use bytes::Bytes;
use rebound_proto::v1;
use rebound_proto::v1::recognisers_client::RecognisersClient;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::call::{Idempotent, Limits};
use crate::files::{DIGESTS_MAX, Upload};
use crate::limits::{ANSWER_BYTES_MAX, VERSION_PART_TIMEOUT};
use crate::{Client, ClientError};

impl Client {
    /// The most room, in bytes, on the disk of any worker that runs or can be bought. `None` if that is not known.
    pub async fn version_room(&self) -> Result<Option<u64>, ClientError> {
        let make = |timeout_us| v1::RoomRequest { timeout_us };
        let room = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            or_default(recognisers(c).room(r).await)
        });
        Ok(Some(room.await?.bytes).filter(|bytes| *bytes > 0))
    }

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
        let make = |_| Upload::new(digest, &content);
        let put = self.call(Idempotent::Yes, self.part_limits(), make, |c, r| async {
            recognisers(c).put(r).await
        });
        put.await.map(drop)
    }

    /// A signed address in S3 to which that file can be sent with HTTP's `PUT` instead. `None` if it must go through a
    /// server.
    pub async fn version_file_put_url(
        &self,
        digest: &str,
    ) -> Result<Option<v1::VersionFileUrlReply>, ClientError> {
        let make = |_| v1::PutUrlRequest {
            digest: digest.to_owned(),
        };
        let signed = self.call(Idempotent::Yes, self.part_limits(), make, |c, r| async {
            or_default(recognisers(c).put_url(r).await)
        });
        Ok(Some(signed.await?).filter(|signed| !signed.url.is_empty()))
    }

    fn part_limits(&self) -> Limits {
        Limits {
            call: VERSION_PART_TIMEOUT,
            ..self.file_limits()
        }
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

/// An empty answer from a server that is too old for the call.
pub(crate) fn or_default<A: Default>(answer: Result<Response<A>, Status>) -> Result<Response<A>, Status> {
    match answer {
        Err(status) if status.code() == Code::Unimplemented => Ok(Response::new(A::default())),
        answer => answer,
    }
}

fn recognisers(channel: Channel) -> RecognisersClient<Channel> {
    RecognisersClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}
