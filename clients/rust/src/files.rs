//! Calls of the `Files` service: the environment's files, such as pictures of products. A file is named by its digest.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use rebound_proto::v1;
use rebound_proto::v1::files_client::FilesClient;
use sha2::{Digest as _, Sha256};
use tonic::codegen::tokio_stream;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::call::{Idempotent, Limits, Payload};
use crate::limits::{ANSWER_BYTES_MAX, FILE_TIME_MAX, FILE_TIMEOUT};
use crate::{Client, ClientError};

/// Length of the parts in which a file is sent, in bytes.
const PART_BYTES: usize = 64 * 1024;
/// Maximum number of digests in one request.
pub(crate) const DIGESTS_MAX: usize = 1_000;

/// The name of a file with this content: its sha256 in lower-case hex.
pub fn file_digest(content: &[u8]) -> String {
    hex::encode(Sha256::digest(content))
}

impl Client {
    /// Stores a file of at most 256 MiB, and returns its digest when it would survive the loss of a server. The cluster
    /// deletes a file to which nothing, such as a catalogue, has referred for six hours.
    pub async fn put_file(&self, content: Bytes) -> Result<String, ClientError> {
        let digest = file_digest(&content);
        let make = |_| Upload::new(&digest, &content);
        let put = self.call(Idempotent::Yes, self.file_limits(), make, |c, r| async {
            files(c).put(r).await
        });
        put.await?;
        Ok(digest)
    }

    /// The content of a file. [`ClientError::NotFound`] if the environment has none with this digest.
    pub async fn file(&self, digest: &str) -> Result<Bytes, ClientError> {
        let make = |_| v1::GetFileRequest {
            digest: digest.to_owned(),
            claim: None,
        };
        self.call(Idempotent::Yes, self.file_limits(), make, download)
            .await
    }

    /// Those of these files that must be sent with [`Client::put_file`]. The others are kept for at least six hours.
    pub async fn missing_files(&self, digests: &[String]) -> Result<Vec<String>, ClientError> {
        let mut missing = Vec::new();
        for digests in digests.chunks(DIGESTS_MAX) {
            let make = |_| v1::MissingFilesRequest {
                digests: digests.to_vec(),
            };
            let reply = self.call(Idempotent::Yes, self.file_limits(), make, |c, r| async {
                files(c).missing(r).await
            });
            missing.extend(reply.await?.digests);
        }
        Ok(missing)
    }

    /// The environment's galleries, one for each version of a recogniser, the newest first. Each names the pictures
    /// that it lacks.
    pub async fn galleries(&self) -> Result<Vec<v1::Gallery>, ClientError> {
        let make = |_| v1::GalleriesRequest {};
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            files(c).galleries(r).await
        });
        Ok(reply.await?.galleries)
    }

    /// A file may take longer than other answers, so a try has its own time limit, and the call has room for two.
    pub(crate) fn file_limits(&self) -> Limits {
        Limits {
            call: self.timeout.max(2 * FILE_TIMEOUT),
            attempt: self.timeout.max(FILE_TIMEOUT),
            longest: FILE_TIME_MAX,
            ..self.limits()
        }
    }
}

/// The messages that send a file.
pub(crate) struct Upload {
    /// Goes into the first message.
    digest: Option<String>,
    rest: Bytes,
}

impl Upload {
    pub fn new(digest: &str, content: &Bytes) -> Upload {
        Upload {
            digest: Some(digest.to_owned()),
            rest: content.clone(),
        }
    }
}

impl Payload for Upload {
    fn bytes(&self) -> usize {
        self.rest.len()
    }
}

impl tokio_stream::Stream for Upload {
    type Item = v1::PutFileRequest;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<v1::PutFileRequest>> {
        let mut message = v1::PutFileRequest::default();
        match (self.digest.take(), self.rest.len().min(PART_BYTES)) {
            (Some(digest), _) => message.digest = digest,
            (None, 0) => return Poll::Ready(None),
            (None, length) => message.content = self.rest.split_to(length),
        }
        Poll::Ready(Some(message))
    }
}

async fn download(channel: Channel, request: Request<v1::GetFileRequest>) -> Result<Response<Bytes>, Status> {
    let digest = request.get_ref().digest.clone();
    let mut parts = files(channel).get(request).await?.into_inner();
    let mut content = Vec::new();
    while let Some(part) = parts.message().await? {
        content.extend_from_slice(&part.content);
    }
    if file_digest(&content) != digest {
        return Err(Status::unavailable(format!("file {digest} arrived damaged")));
    }
    Ok(Response::new(content.into()))
}

fn files(channel: Channel) -> FilesClient<Channel> {
    FilesClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}
