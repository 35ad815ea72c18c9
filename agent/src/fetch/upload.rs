//! Downloads photos with `upload:///` URIs from the cluster's file store. The server gives a worker only those photos
//! with which its claim has to do, so they need no `--allow-url`.

use rebound_proto::v1::Cause;
use tonic::{Code, Status};

use super::web::{Download, Space, SpaceRequest, redacted};
use crate::machine::Failure;
use crate::remote::Remote;

/// Downloads one photo into the disk space that was asked for.
pub(super) async fn download(
    space: &Space,
    asked: SpaceRequest,
    remote: &Remote,
    uri: &str,
) -> Result<Download, Failure> {
    let mut download = space.file(uri, space.wait(asked).await?)?;
    let loaded = remote.photo(uri, download.path(), space.max_photo_bytes).await;
    download.shrink(loaded.map_err(|status| failure(uri, &status))?);
    Ok(download)
}

fn failure(uri: &str, status: &Status) -> Failure {
    // No other try brings back a deleted photo, or makes one smaller.
    let cause = match status.code() {
        Code::NotFound | Code::OutOfRange => Cause::Input,
        _ => Cause::Fetch,
    };
    Failure::new(
        cause,
        format!("{} cannot be loaded: {}", redacted(uri), status.message()),
    )
}
