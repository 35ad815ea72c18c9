//! Downloads photos with `upload:///` URIs from the cluster's file store. The server gives a worker only those photos
//! with which its claim has to do, so they need no `--allow-url`.
//!
//! If the store is in S3, the server only signs an address. The photo then passes no server, and no border between
//! zones, which would cost more than a cheap recogniser does.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rebound_progress::{Progress, Silence};
use rebound_proto::v1::{Cause, PhotoUrlReply};
use tokio::time::Instant;
use tonic::{Code, Status};
use tracing::warn;

use super::signed::SignedUrls;
use super::web::{Download, Space, SpaceRequest, redacted};
use crate::crawl::unless_crawling;
use crate::machine::Failure;
use crate::remote::{FILE_SILENCE, Remote, cause_of, save};

/// How long photos come through a server after S3 has failed, or has turned out not to hold the store. A worker without
/// a way to S3 then waits for it only this rarely.
const WITHOUT_S3: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct Uploads {
    s3: SignedUrls,
    without_s3_until: Mutex<Option<Instant>>,
}

impl Uploads {
    /// Downloads one photo into the disk space that was asked for.
    pub async fn download(
        &self,
        space: &Space,
        asked: SpaceRequest,
        remote: &Remote,
        uri: &str,
    ) -> Result<Download, Failure> {
        let mut download = space.file(uri, space.wait(asked).await?)?;
        let loaded = self
            .load(remote, uri, download.path(), space.max_photo_bytes)
            .await;
        download.shrink(loaded.map_err(|status| failure(uri, &status))?);
        Ok(download)
    }

    /// Returns the photo's length.
    async fn load(&self, remote: &Remote, uri: &str, to: &Path, max_bytes: u64) -> Result<u64, Status> {
        let until = || {
            self.without_s3_until
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        };
        if until().is_some_and(|until| Instant::now() < until) {
            return remote.photo(uri, to, max_bytes).await;
        }
        let signed = match remote.photo_url(uri).await {
            Err(status) if status.code() == Code::Unimplemented => Default::default(),
            signed => signed?,
        };
        if !signed.url.is_empty() {
            match self.load_from_s3(&signed, to, max_bytes).await {
                Ok((bytes, digest)) if digest == signed.digest => return Ok(bytes),
                Err(why) if !matches!(why.code(), Code::NotFound | Code::OutOfRange) => {
                    warn!(
                        why = why.message(),
                        "S3 does not give an uploaded photo, so a server must"
                    );
                }
                // The fault is this file's. A server says why, and starts to mend a damaged one.
                _ => return remote.photo(uri, to, max_bytes).await,
            }
        }
        // If the server fails too, the store is down, and S3 will be worth a try when it is back.
        let bytes = remote.photo(uri, to, max_bytes).await?;
        *until() = Some(Instant::now() + WITHOUT_S3);
        Ok(bytes)
    }

    /// Returns the photo's length and digest.
    async fn load_from_s3(
        &self,
        signed: &PhotoUrlReply,
        to: &Path,
        max_bytes: u64,
    ) -> Result<(u64, String), Status> {
        let (progress, mut restarts) = (Progress::default(), 0);
        loop {
            let load = async {
                let parts = self.s3.get(&signed.url, signed.headers.clone()).await?;
                save(parts, to, max_bytes, &progress).await
            };
            let late = |silence: Silence| Err(Status::deadline_exceeded(silence.to_string()));
            match unless_crawling(restarts, &progress, progress.watch(FILE_SILENCE, load)).await {
                Some(loaded) => return loaded.unwrap_or_else(late),
                None => restarts += 1,
            }
        }
    }
}

fn failure(uri: &str, status: &Status) -> Failure {
    // No other try brings back a deleted photo, or makes one smaller.
    let cause = match status.code() {
        Code::NotFound | Code::OutOfRange => Cause::Input,
        _ => cause_of(status, Cause::Fetch),
    };
    Failure::new(
        cause,
        format!("{} cannot be loaded: {}", redacted(uri), status.message()),
    )
}
