//! Downloads photos with `http://`, `https://` and `s3://` URIs into the agent's own files. S3 objects are requested
//! with URLs that are signed for a short time. [`Web::load`] downloads one photo.
//!
//! Security: whoever submits a job chooses the URLs, and the agent can reach services that this person cannot reach,
//! for example the machine's metadata service. Therefore only URLs below those of `--allow-url` are loaded, redirects
//! are not followed, and proxies from the environment are ignored. A URL's query may contain a signature, so no message
//! shows the query.

use std::future::{Future, ready};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use percent_encoding::percent_decode_str;
use rebound_aws::chain;
use rebound_aws::places::{self, Refusal};
use rebound_aws::s3::{self, Buckets};
use rebound_proto::v1::Cause;
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url, redirect};
use tempfile::{NamedTempFile, TempPath};
use thiserror::Error;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

use crate::machine::Failure;

/// Time limit for connecting to a server that has photos.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Longest wait for the next data of a photo's download; after it the download fails.
pub const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of URLs that `--allow-url` may name.
pub const MAX_ALLOWED: usize = 64;

/// Longest URL shown in an error message, in bytes; longer ones are truncated.
const SHOWN_BYTES: usize = 200;

/// Error text for a photo's URL that no `--allow-url` covers.
const ELSEWHERE: &str = "is not below a URL of this worker's --allow-url";

/// A semaphore limits the disk space of all downloads. One of its permits stands for this many bytes.
const ROOM_UNIT: u64 = 1024;

/// Why the download of photos cannot be set up.
#[derive(Debug, Error)]
pub enum WebError {
    /// The download folder cannot be used.
    #[error("the folder for loaded photos {path}: {error}")]
    Folder {
        /// Path of the download folder.
        path: PathBuf,
        /// The operating system's error.
        error: std::io::Error,
    },
    /// TLS cannot be set up.
    #[error("TLS cannot be set up to load photos over https: {0}")]
    Tls(String),
}

/// True if the URI starts with `http://`, `https://` or `s3://`.
pub fn is_web(uri: &str) -> bool {
    let begins = |scheme: &str| {
        uri.get(..scheme.len())
            .is_some_and(|s| s.eq_ignore_ascii_case(scheme))
    };
    begins("http://") || begins("https://") || begins("s3://")
}

/// Parses one URL of `--allow-url`. The error says what is wrong with it.
pub fn parse_allowed(text: &str) -> Result<Url, String> {
    let say = |why: &str| {
        format!("{text:?} {why}; give the beginning of URLs, for example https://photos.example/visits/")
    };
    let url = Url::parse(text).map_err(|error| say(&format!("is not a URL ({error})")))?;
    if !matches!(url.scheme(), "http" | "https" | "s3") || url.host().is_none() {
        return Err(say("does not begin with http://, https:// or s3:// and a name"));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(say("has a user name in it"));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(say("has a query or a fragment"));
    }
    if !url.path().ends_with('/') {
        return Err(say("does not end with /"));
    }
    Ok(url)
}

/// The URL as messages show it: without its query, and truncated.
pub fn shown(uri: &str) -> &str {
    let plain = uri.split(['?', '#']).next().unwrap_or_default();
    &plain[..plain.floor_char_boundary(SHOWN_BYTES)]
}

/// A downloaded photo. Its file is deleted when this is dropped.
#[derive(Debug)]
pub struct Loaded {
    path: TempPath,
    _room: OwnedSemaphorePermit,
}

impl Loaded {
    /// Path of the downloaded file.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// A pending or granted request for disk space for one photo. The photo's size is not known yet, so the request is for
/// the largest size allowed.
pub struct Room(Pin<Box<dyn Future<Output = Result<OwnedSemaphorePermit, AcquireError>> + Send>>);

/// Downloads photos into the agent's own folder.
pub struct Web {
    client: Client,
    buckets: Arc<Buckets>,
    allowed: Vec<Url>,
    folder: PathBuf,
    max_photo_bytes: u64,
    /// Free disk space in units of [`ROOM_UNIT`].
    room: Arc<Semaphore>,
}

impl Web {
    /// Creates a downloader for URLs below `allowed`. Creates `folder`, or deletes the files that a killed agent left
    /// there. The downloaded photos take at most `max_loaded_bytes` at a time, but one photo of `max_photo_bytes`
    /// always fits.
    pub fn open(
        folder: PathBuf,
        allowed: Vec<Url>,
        buckets: Arc<Buckets>,
        max_photo_bytes: u64,
        max_loaded_bytes: u64,
    ) -> Result<Web, WebError> {
        // Ignore the error: it means that a TLS provider is already installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        empty(&folder).map_err(|error| WebError::Folder {
            path: folder.clone(),
            error,
        })?;
        let client = Client::builder()
            .user_agent(concat!("rebound-agent/", env!("CARGO_PKG_VERSION")))
            .redirect(redirect::Policy::none())
            .no_proxy()
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT)
            .build()
            .map_err(|error| WebError::Tls(chain(&error)))?;
        let units = units(max_loaded_bytes.max(max_photo_bytes)) as usize;
        let room = Arc::new(Semaphore::new(units.min(Semaphore::MAX_PERMITS)));
        Ok(Web {
            client,
            buckets,
            allowed,
            folder,
            max_photo_bytes,
            room,
        })
    }

    /// Asks for disk space for one photo. Space is granted in the order of the requests.
    pub fn ask_for_room(&self) -> Room {
        let most = units(self.max_photo_bytes);
        let mut asked = Box::pin(self.room.clone().acquire_many_owned(most));
        // Poll once now, because only that puts the request into the semaphore's queue. A no-op waker is enough:
        // whoever awaits the future polls it again.
        let found = match asked.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(found) => Some(found),
            Poll::Pending => None,
        };
        Room(match found {
            Some(found) => Box::pin(ready(found)),
            None => asked,
        })
    }

    /// Waits for the requested disk space. There is no timeout, because space becomes free only when recognisers finish
    /// earlier photos.
    pub async fn room(&self, asked: Room) -> Result<OwnedSemaphorePermit, Failure> {
        let room = asked.0.await;
        room.map_err(|_| Failure::new(Cause::Fetch, "the agent takes no more photos"))
    }

    /// Downloads one photo into the disk space reserved for it. The caller must apply a timeout.
    pub async fn load(&self, uri: &str, mut room: OwnedSemaphorePermit) -> Result<Loaded, Failure> {
        let failed = |error: reqwest::Error| {
            let why = chain(&error.without_url());
            Failure::new(Cause::Fetch, format!("{} cannot be loaded: {why}", shown(uri)))
        };
        let ask = async || self.request(uri).await?.send().await.map_err(failed);
        let mut response = ask().await?;
        if self.is_elsewhere(uri, &response) {
            response = ask().await?;
        }
        // If the agent may not list the bucket, S3 answers "forbidden" for a missing object too. The object may be
        // uploaded later, so report a retryable failure.
        let denied = matches!(response.status(), StatusCode::BAD_REQUEST | StatusCode::FORBIDDEN);
        if denied && s3::parse(uri).is_some() {
            let why = format!(
                "{} answered {}: is it there, and may this worker read it?",
                shown(uri),
                response.status()
            );
            return Err(Failure::new(Cause::Fetch, why));
        }
        check_status(uri, response.status())?;
        if let Some(bytes) = response.content_length() {
            self.check_size(uri, bytes)?;
            shrink(&mut room, bytes);
        }
        let mut sum = s3::parse(uri).and_then(|_| {
            let headers = response.headers();
            s3::Sum::of(|name| headers.get(name)?.to_str().ok())
        });
        let mut file = NamedTempFile::with_prefix_in("photo-", &self.folder).map_err(disk)?;
        let mut bytes = 0;
        while let Some(piece) = response.chunk().await.map_err(failed)? {
            bytes += piece.len() as u64;
            self.check_size(uri, bytes)?;
            if let Some(sum) = &mut sum {
                sum.add(&piece);
            }
            // A blocking write is fine here: the chunk is small and goes to the page cache, so using another thread
            // would cost more.
            file.write_all(&piece).map_err(disk)?;
        }
        if bytes == 0 {
            return Err(Failure::new(Cause::Input, format!("{} is empty", shown(uri))));
        }
        if sum.is_some_and(|sum| !sum.is_right()) {
            let why = "came damaged: its checksum is not the one that S3 has";
            return Err(Failure::new(Cause::Fetch, format!("{} {why}", shown(uri))));
        }
        shrink(&mut room, bytes);
        Ok(Loaded {
            path: file.into_temp_path(),
            _room: room,
        })
    }

    /// True if S3's response says that the bucket is in another region than the agent assumed. Also stores that region,
    /// so that the next request goes there.
    fn is_elsewhere(&self, uri: &str, response: &Response) -> bool {
        let region = response.headers().get(s3::REGION_HEADER);
        let region = region.and_then(|region| region.to_str().ok());
        let bucket = s3::parse(uri).filter(|_| !response.status().is_success());
        bucket
            .zip(region)
            .is_some_and(|((bucket, _), region)| self.buckets.is_in(bucket, region))
    }

    /// A signed request for an S3 object, if its key starts with an allowed prefix. Keys are compared literally,
    /// because S3 has no folders.
    async fn signed(&self, uri: &str, bucket: &str, key: &str) -> Result<RequestBuilder, Failure> {
        // Refuse keys with the segments `.` or `..`: HTTP clients remove them, so the URL would name another object.
        if key.split('/').any(|part| matches!(part, "." | "..")) {
            let why = "has a path segment . or .., which a URL cannot contain";
            return Err(Failure::new(Cause::Input, format!("{} {why}", shown(uri))));
        }
        let begins = |place: &Url| {
            let path = place.path();
            let prefix = percent_decode_str(path.strip_prefix('/').unwrap_or(path)).decode_utf8_lossy();
            place.scheme() == "s3" && place.host_str() == Some(bucket) && key.starts_with(&*prefix)
        };
        if !self.allowed.iter().any(begins) {
            return Err(Failure::new(Cause::Fetch, format!("{} {ELSEWHERE}", shown(uri))));
        }
        let signed = self.buckets.url(bucket, key).await.map_err(|why| {
            Failure::new(
                Cause::Fetch,
                format!("no signed URL can be made for {}: {why}", shown(uri)),
            )
        })?;
        let request = self.client.get(signed.url);
        let headers = signed.headers.into_iter();
        Ok(headers.fold(request, |request, (name, value)| request.header(name, value)))
    }

    /// The request for a photo, if its URL is below an allowed one.
    async fn request(&self, uri: &str) -> Result<RequestBuilder, Failure> {
        if let Some((bucket, key)) = s3::parse(uri) {
            return self.signed(uri, bucket, key).await;
        }
        let url = Url::parse(uri)
            .map_err(|error| Failure::new(Cause::Input, format!("{:?} is not a URL: {error}", shown(uri))))?;
        places::check(&url, &self.allowed).map_err(|refusal| match refusal {
            // The user name in the URL may be a secret, so the message shows only the host.
            Refusal::UserName => {
                let host = url.host_str().unwrap_or_default();
                Failure::new(Cause::Input, format!("{host} {refusal}"))
            }
            Refusal::Dots => Failure::new(Cause::Input, format!("{} {refusal}", shown(uri))),
            Refusal::Elsewhere => Failure::new(Cause::Fetch, format!("{} {ELSEWHERE}", shown(uri))),
        })?;
        Ok(self.client.get(url))
    }

    fn check_size(&self, uri: &str, bytes: u64) -> Result<(), Failure> {
        match bytes > self.max_photo_bytes {
            false => Ok(()),
            true => {
                let why = format!(
                    "{} has {bytes} bytes or more; at most {} are taken",
                    shown(uri),
                    self.max_photo_bytes
                );
                Err(Failure::new(Cause::Input, why))
            }
        }
    }
}

/// Gives back the reserved disk space that a photo of this size does not need.
fn shrink(room: &mut OwnedSemaphorePermit, bytes: u64) {
    let more = room.num_permits().saturating_sub(units(bytes) as usize);
    drop(room.split(more));
}

fn units(bytes: u64) -> u32 {
    u32::try_from(bytes.div_ceil(ROOM_UNIT))
        .unwrap_or(u32::MAX)
        .max(1)
}

/// Turns an HTTP status other than 200 into a failure. A status that may be temporary counts as a fetch error, which is
/// retried. Any other status counts as bad input.
fn check_status(uri: &str, status: StatusCode) -> Result<(), Failure> {
    if status == StatusCode::OK {
        return Ok(());
    }
    let later = status.is_server_error()
        || matches!(
            status,
            StatusCode::NOT_FOUND
                | StatusCode::REQUEST_TIMEOUT
                | StatusCode::TOO_EARLY
                | StatusCode::TOO_MANY_REQUESTS
        );
    let cause = if later { Cause::Fetch } else { Cause::Input };
    let hint = if status.is_redirection() {
        "; redirects are not followed"
    } else {
        ""
    };
    Err(Failure::new(
        cause,
        format!("{} answered {status}{hint}", shown(uri)),
    ))
}

fn disk(error: std::io::Error) -> Failure {
    Failure::new(
        Cause::Fetch,
        format!("the photo cannot be written to this worker's disk: {error}"),
    )
}

fn empty(folder: &Path) -> std::io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    match std::fs::remove_dir_all(folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)
}

#[cfg(test)]
#[path = "web_tests.rs"]
mod tests;
