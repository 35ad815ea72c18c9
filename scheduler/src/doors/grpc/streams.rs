//! Translates streams between gRPC and the service.

use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{BoxStream, once};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use rebound_proto::v1;
use rebound_service::ApiError;
use rebound_service::backend::{FileError, Parts};
use rebound_shelf_service::files::Upload;
use rebound_shelf_service::uploads::Incoming;
use tonic::{Status, Streaming};

use crate::drivers::status::{from_status, to_status};

/// Longest wait for a stream's first message.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// A stream of messages to a caller.
pub(super) type Replies<M> = BoxStream<'static, Result<M, Status>>;

/// Waits for the first message of a stream; an error if none comes in time.
pub(super) async fn first_message<M, S>(incoming: &mut S) -> Result<M, Status>
where
    S: Stream<Item = Result<M, Status>> + Unpin,
{
    let first = tokio::time::timeout(FIRST_MESSAGE_TIMEOUT, incoming.next()).await;
    let first = first.map_err(|_| Status::deadline_exceeded("hello: the agent said nothing"))?;
    first.unwrap_or_else(|| Err(Status::invalid_argument("hello: must be the first message")))
}

/// The file that a client or a worker puts.
pub(super) async fn upload(mut messages: Streaming<v1::PutFileRequest>) -> Result<Upload, Status> {
    let first: v1::PutFileRequest = first_message(&mut messages).await?;
    Ok(Upload {
        digest: first.digest,
        claim: first.claim,
        content: content(first.content, messages.map_ok(|message| message.content)),
    })
}

/// The messages with which a client sends a photo.
pub(super) fn incoming(messages: Streaming<v1::StoreUploadRequest>) -> Incoming {
    messages.map_err(from_status).boxed()
}

/// The content of an upload: that of its first message, then that of the others.
pub(super) fn content(
    first: Bytes,
    others: impl Stream<Item = Result<Bytes, Status>> + Send + 'static,
) -> Parts {
    let broke =
        |status: Status| FileError::Unavailable(format!("the upload broke off: {}", status.message()));
    once(std::future::ready(Ok(first)))
        .chain(others.map_err(broke))
        .boxed()
}

/// The answer to a call that gets a file.
pub(super) fn download(parts: Parts) -> Replies<v1::FilePart> {
    parts
        .map_ok(|content| v1::FilePart { content })
        .map_err(to_status)
        .boxed()
}

/// The answer to a call that gets a stream of messages.
pub(super) fn replies<M: 'static>(
    messages: impl Stream<Item = Result<M, ApiError>> + Send + 'static,
) -> Replies<M> {
    messages.map_err(to_status).boxed()
}
