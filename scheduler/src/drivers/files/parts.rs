//! A file's content as a stream, so that no file must fit into memory.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::StreamExt as _;
use futures_util::stream::try_unfold;
use ring::digest::Context;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use rebound_service::backend::{Digest, FILE_BYTES_MAX, FileError, Parts};

/// Length of the parts that this server sends, in bytes.
const PART_BYTES: usize = 256 * 1024;
/// A file of up to this many bytes, such as a usual photo, is read, written and copied in one piece.
pub(super) const WHOLE_BYTES_MAX: usize = 1024 * 1024;
/// Longest wait for the next part of a file.
const PART_TIMEOUT: Duration = Duration::from_secs(30);

/// Content that is in memory.
pub(super) fn of_bytes(content: bytes::Bytes) -> Parts {
    let parts = content.chunks(PART_BYTES).map(|part| Ok(content.slice_ref(part)));
    futures_util::stream::iter(Vec::from_iter(parts)).boxed()
}

/// Content that is read from a disk or from S3.
pub(super) fn of_reader(reader: impl AsyncRead + Send + Unpin + 'static) -> Parts {
    let next = |mut reader: Box<dyn AsyncRead + Send + Unpin>| async move {
        let mut part = BytesMut::with_capacity(PART_BYTES);
        while part.len() < PART_BYTES && reader.read_buf(&mut part).await? > 0 {}
        Ok::<_, io::Error>((!part.is_empty()).then(|| (part.freeze(), reader)))
    };
    let parts = try_unfold(Box::new(reader) as Box<dyn AsyncRead + Send + Unpin>, next);
    parts.map(|part| part.map_err(FileError::from)).boxed()
}

/// The same content. The stream ends with an error if it stalls, is too long, or does not have this digest.
pub(super) fn verified(digest: Digest, parts: Parts) -> Parts {
    let next = move |(mut parts, mut hash, bytes): (Parts, Context, u64)| async move {
        let part = tokio::time::timeout(PART_TIMEOUT, parts.next()).await;
        let stalled = |_| FileError::Unavailable(format!("no part of the file came for {PART_TIMEOUT:?}"));
        let Some(part) = part.map_err(stalled)?.transpose()? else {
            let is_right = Digest::from(hash) == digest;
            return if is_right {
                Ok(None)
            } else {
                Err(FileError::Damaged(digest))
            };
        };
        let bytes = bytes + part.len() as u64;
        if bytes > FILE_BYTES_MAX {
            return Err(FileError::Invalid(format!(
                "content: a file has at most {FILE_BYTES_MAX} bytes"
            )));
        }
        hash.update(&part);
        Ok(Some((part, (parts, hash, bytes))))
    };
    try_unfold((parts, Digest::hasher(), 0), next).boxed()
}
