//! Streams the files of a server's flight recordings unchanged.

use std::io::Read as _;

use bytes::Bytes;
use rebound_proto::v1;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_stream::wrappers::ReceiverStream;

use crate::backend::Host;
use crate::error::{ApiError, ErrorCode};
use crate::service::Service;

/// Size of the parts in which a recording is sent, in bytes.
const PART_BYTES: usize = 1024 * 1024;
/// Maximum number of a recording's parts that wait in memory for the caller.
const PARTS_AHEAD: usize = 2;
/// The error when too many backups and flights are being read at once.
const NO_ROOM: &str =
    "as many backups and flights are being read as may be at once; ask again when one has ended";

/// The stream of a server's flight recordings to their caller.
pub type FlightParts = ReceiverStream<Result<v1::FlightPart, ApiError>>;

pub(super) fn stream(service: &Service) -> Result<FlightParts, ApiError> {
    let (permit, host) = (service.download_permit(NO_ROOM)?, service.host.clone());
    let (parts, out) = mpsc::channel(PARTS_AHEAD);
    tokio::task::spawn_blocking(move || send(&*host, &parts, permit));
    Ok(ReceiverStream::new(out))
}

/// Sends all recording files, unless the caller disconnects or a file cannot be read.
fn send(
    host: &dyn Host,
    parts: &mpsc::Sender<Result<v1::FlightPart, ApiError>>,
    _permit: OwnedSemaphorePermit,
) {
    let unread = |error: std::io::Error| {
        ApiError::new(ErrorCode::DataLoss, format!("flights cannot be read: {error}"))
    };
    let all = match host.flights() {
        Ok(all) => all,
        Err(error) => return drop(parts.blocking_send(Err(unread(error)))),
    };
    for path in all {
        let name = path
            .file_name()
            .map_or_else(String::new, |name| name.to_string_lossy().into_owned());
        // Skip a file that the recorder has deleted meanwhile, because it was the oldest.
        let Ok(mut file) = std::fs::File::open(&path) else {
            continue;
        };
        loop {
            let mut bytes = Vec::with_capacity(PART_BYTES);
            let read = (&mut file).take(PART_BYTES as u64).read_to_end(&mut bytes);
            let part = match read {
                Ok(0) => break,
                Ok(_) => Ok(v1::FlightPart {
                    name: name.clone(),
                    bytes: Bytes::from(bytes),
                }),
                Err(error) => Err(unread(error)),
            };
            let failed = part.is_err();
            if parts.blocking_send(part).is_err() || failed {
                return;
            }
        }
    }
}
