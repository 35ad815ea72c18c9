//! A file on its way to the file store: [`Upload`].

use std::future::ready;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::once;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use rebound_proto::v1;

use crate::backend::{FileError, Parts};
use crate::error::{ApiError, ErrorCode};
use crate::messages::{Decode, File, Many, Messages};

/// Longest wait for an upload's first message. On a slow line it waits behind other uploads.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// A file that a client or a worker sends.
pub struct Upload {
    /// The sha256 of the content.
    pub digest: String,
    /// The photos that a worker holds. They say to which environment the file belongs.
    pub claim: Option<v1::Claim>,
    pub content: Parts,
}

impl Decode<File> for Upload {
    async fn decode(messages: Messages) -> Result<Upload, ApiError> {
        let mut messages = <Messages<v1::PutFileRequest> as Decode<Many>>::decode(messages).await?;
        let Ok(first) = tokio::time::timeout(FIRST_MESSAGE_TIMEOUT, messages.try_next()).await else {
            let why = format!("the upload did not begin within {FIRST_MESSAGE_TIMEOUT:?}");
            return Err(ApiError::new(ErrorCode::DeadlineExceeded, why));
        };
        let first = first?.ok_or_else(|| ApiError::new(ErrorCode::InvalidArgument, "the upload is empty"))?;
        Ok(Upload {
            digest: first.digest,
            claim: first.claim,
            content: content(first.content, messages.map_ok(|message| message.content)),
        })
    }
}

/// The content of an upload: that of its first message, then that of the others.
pub fn content(first: Bytes, others: impl Stream<Item = Result<Bytes, ApiError>> + Send + 'static) -> Parts {
    let broke = |error: ApiError| FileError::Unavailable(format!("the upload broke off: {error}"));
    once(ready(Ok(first))).chain(others.map_err(broke)).boxed()
}
