//! Streams a backup of this server, in the same format as a snapshot for a follower.

use std::time::Duration;

use bytes::Bytes;
use rebound_core::command::AuditedCall;
use rebound_core::state::audit::BACKUP_SENT;
use rebound_proto::v1;
use rebound_proto::v1::snapshot_frame::Body;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_stream::wrappers::ReceiverStream;

use crate::context::CallContext;
use crate::error::ApiError;
use crate::service::{Service, audited};

/// The error for a caller who asks for a backup while too many downloads are under way.
const NO_ROOM: &str = "2 backups are under way, and no more are made at once; ask again when one has ended";
/// A backup is aborted when its caller reads nothing for this long.
const STALL: Duration = Duration::from_secs(120);
/// Maximum number of a backup's frames that wait in memory for the caller.
const FRAMES_AHEAD: usize = 2;

/// The stream of a backup's frames to its caller.
pub type BackupFrames = ReceiverStream<Result<v1::SnapshotFrame, ApiError>>;

pub(super) async fn stream(service: &Service, call: &CallContext) -> Result<BackupFrames, ApiError> {
    let permit = service.download_permit(NO_ROOM)?;
    let Some((head, chunks)) = service.node.backup().await else {
        return Err(ApiError::unavailable(
            "this server has nothing to back up yet, or is stopping",
        ));
    };
    let (frames, out) = mpsc::channel(FRAMES_AHEAD);
    let audit = service.audit_queue().clone();
    let sent = AuditedCall {
        call: BACKUP_SENT.to_owned(),
        ..audited(call, "", "")
    };
    tokio::spawn(async move {
        // The cluster takes the time of its last backup from this note, so one that broke off must not count.
        if forward(head, chunks, frames, permit).await {
            audit.call(sent);
        }
    });
    Ok(ReceiverStream::new(out))
}

/// Sends the backup until the caller has everything, disconnects or stalls. Dropping `chunks` then releases the pinned
/// view of the disk. Returns true if the last chunk was sent.
async fn forward(
    head: Bytes,
    mut chunks: mpsc::Receiver<v1::SnapshotChunk>,
    frames: mpsc::Sender<Result<v1::SnapshotFrame, ApiError>>,
    _permit: OwnedSemaphorePermit,
) -> bool {
    let mut is_whole = false;
    let mut next = Some(Body::Head(v1::SnapshotHead {
        message: head,
        unconfirmed: false,
    }));
    while let Some(body) = next {
        is_whole = matches!(&body, Body::Chunk(chunk) if chunk.last);
        let frame = v1::SnapshotFrame { body: Some(body) };
        if frames.send_timeout(Ok(frame), STALL).await.is_err() {
            tracing::warn!("a backup was aborted: its caller stopped reading");
            return false;
        }
        next = chunks.recv().await.map(Body::Chunk);
    }
    is_whole
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::DOWNLOADS_MAX;

    #[test]
    fn the_limit_is_named() {
        assert!(NO_ROOM.starts_with(&format!("{DOWNLOADS_MAX} backups ")));
    }
}
