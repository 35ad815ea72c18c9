//! Downloads photos with `http://`, `https://` and `s3://` URIs into the agent's own files. S3 objects are requested
//! with URLs that are signed for a short time. [`Downloader::download`] downloads one photo.
//!
//! Security: whoever submits a job chooses the URLs, and the agent can reach services that this person cannot reach,
//! for example the machine's metadata service. Therefore only URLs below those of `--allow-url` are loaded, redirects
//! are not followed, and only calls to S3 use the environment's proxy. A URL's query may contain a signature, so no
//! message shows the query.

use std::future::{Future, ready};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, SystemTime};

use percent_encoding::percent_decode_str;
use rebound_aws::allowlist::{self, Refusal};
use rebound_aws::s3::{self, Buckets};
use rebound_aws::{Proxy, chain};
use rebound_progress::Progress;
use rebound_proto::v1::Cause;
use reqwest::{Client, NoProxy, RequestBuilder, Response, StatusCode, Url, redirect};
use tempfile::TempDir;
use thiserror::Error;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};
use tracing::warn;

use super::fault::{Fault, Outlook};
use crate::machine::Failure;

/// Time limit for connecting to a server that has photos.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Longest wait for the next data of a photo's download; after it the download fails.
pub const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Longest URL shown in an error message, in bytes; longer ones are truncated.
const SHOWN_BYTES: usize = 200;

/// How much of an error's body is read for S3's code, in bytes.
const ERROR_BYTES: usize = 4096;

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

/// The URL as messages show it: without its signature, and truncated.
pub fn redacted(uri: &str) -> String {
    let plain = rebound_text::hide_signature(uri);
    plain[..plain.floor_char_boundary(SHOWN_BYTES)].to_owned()
}

/// A downloaded photo. Its file is deleted when this is dropped.
#[derive(Debug)]
pub struct Download {
    path: PathBuf,
    /// Each photo has a folder of its own, so that it keeps its name.
    _folder: TempDir,
    room: OwnedSemaphorePermit,
}

impl Download {
    /// Path of the downloaded file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Gives back the disk space that a photo of this size does not need.
    pub(super) fn shrink(&mut self, bytes: u64) {
        shrink(&mut self.room, bytes);
    }
}

/// A pending or granted request for disk space for one photo. The photo's size is not known yet, so the request is for
/// the largest size allowed.
pub struct SpaceRequest(Pin<Box<dyn Future<Output = Result<OwnedSemaphorePermit, AcquireError>> + Send>>);

/// The folder for downloaded photos, and the disk space that they may take. Clones share that space.
#[derive(Clone)]
pub struct Space {
    folder: PathBuf,
    pub(super) max_photo_bytes: u64,
    /// Free disk space in units of [`ROOM_UNIT`].
    room: Arc<Semaphore>,
}

impl Space {
    /// The photos in `folder` take at most `max_loaded_bytes` at a time, but one photo of `max_photo_bytes` always fits.
    pub fn new(folder: PathBuf, max_photo_bytes: u64, max_loaded_bytes: u64) -> Space {
        let units = units(max_loaded_bytes.max(max_photo_bytes)) as usize;
        Space {
            folder,
            max_photo_bytes,
            room: Arc::new(Semaphore::new(units.min(Semaphore::MAX_PERMITS))),
        }
    }

    /// The same space for photos of up to so many bytes, which must fit into it.
    pub(super) fn with_max(&self, max_photo_bytes: u64) -> Space {
        Space {
            max_photo_bytes,
            ..self.clone()
        }
    }

    /// Asks for disk space for one photo. Space is granted in the order of the requests.
    pub fn request(&self) -> SpaceRequest {
        let max = units(self.max_photo_bytes);
        let mut asked = Box::pin(self.room.clone().acquire_many_owned(max));
        // Poll once now, because only that puts the request into the semaphore's queue. A no-op waker is enough:
        // whoever awaits the future polls it again.
        let found = match asked.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(found) => Some(found),
            Poll::Pending => None,
        };
        SpaceRequest(match found {
            Some(found) => Box::pin(ready(found)),
            None => asked,
        })
    }

    /// Waits for the requested disk space. There is no timeout, because space becomes free only when recognisers finish
    /// earlier photos.
    pub async fn wait(&self, asked: SpaceRequest) -> Result<OwnedSemaphorePermit, Failure> {
        let room = asked.0.await;
        room.map_err(|_| Failure::new(Cause::Fetch, "the agent takes no more photos"))
    }

    /// A place for the photo with this URI in the disk space `room`.
    pub(super) fn file(&self, uri: &str, room: OwnedSemaphorePermit) -> Result<Download, Failure> {
        let folder = TempDir::with_prefix_in("photo-", &self.folder).map_err(disk)?;
        Ok(Download {
            path: folder.path().join(file_name(uri)),
            _folder: folder,
            room,
        })
    }
}

/// The last segment of a URI's path, as a name that a file can have.
fn file_name(uri: &str) -> String {
    /// Longest name of a file, in bytes.
    const NAME_BYTES: usize = 255;
    let last = |path: &str| path.rsplit('/').next().unwrap_or_default().to_owned();
    let name = match s3::parse(uri) {
        Some((_, key)) => last(s3::key_and_version(key).0),
        None => percent_decode_str(&last(uri.split(['?', '#']).next().unwrap_or_default()))
            .decode_utf8_lossy()
            .into_owned(),
    };
    // The end stays, because it has the extension.
    let name =
        name[name.ceil_char_boundary(name.len().saturating_sub(NAME_BYTES))..].replace(['/', '\0'], "_");
    if matches!(&*name, "" | "." | "..") {
        "photo".to_owned()
    } else {
        name
    }
}

/// The request for a photo, and for S3 the region that it is signed for.
type Request = (RequestBuilder, Option<String>);

/// Downloads photos into the agent's own folder.
pub struct Downloader {
    client: Client,
    s3_client: Client,
    buckets: Arc<Buckets>,
    allowed: Vec<Url>,
    pub space: Space,
}

impl Downloader {
    /// Creates a downloader for URLs below `allowed`.
    pub fn open(space: Space, allowed: Vec<Url>, buckets: Arc<Buckets>) -> Result<Downloader, WebError> {
        rebound_tls::install_crypto_provider();
        let client = client(None)?;
        let s3_client = match Proxy::from_env() {
            Some(proxy) => self::client(Some(&proxy))?,
            None => client.clone(),
        };
        Ok(Downloader {
            client,
            s3_client,
            buckets,
            allowed,
            space,
        })
    }

    /// Downloads one photo into the disk space reserved for it. The caller must watch its progress.
    pub async fn download(
        &self,
        uri: &str,
        mut room: OwnedSemaphorePermit,
        progress: &Progress,
    ) -> Result<Download, Fault> {
        let mut response = self.get(uri).await?;
        if let Some(bytes) = response.content_length() {
            self.check_size(uri, bytes)?;
            shrink(&mut room, bytes);
        }
        let mut sum = s3::parse(uri).and_then(|_| {
            let headers = response.headers();
            s3::ChecksumVerifier::of(|name| headers.get(name)?.to_str().ok())
        });
        let mut download = self.space.file(uri, room)?;
        let mut file = std::fs::File::create_new(download.path()).map_err(disk)?;
        let mut bytes = 0;
        while let Some(piece) = response.chunk().await.map_err(|error| broken(uri, error))? {
            progress.moved(piece.len());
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
            return Err(Failure::new(Cause::Input, format!("{} is empty", redacted(uri))).into());
        }
        if sum.is_some_and(|sum| !sum.matches()) {
            let why = "came damaged: its checksum is not the one that S3 has";
            return Err(Failure::new(Cause::Fetch, format!("{} {why}", redacted(uri))).into());
        }
        download.shrink(bytes);
        Ok(download)
    }

    /// Sends the request for a photo. Repeats it in the bucket's region, if S3 names another than it was signed for.
    async fn get(&self, uri: &str) -> Result<Response, Fault> {
        let mut may_repeat = true;
        loop {
            let (request, signed_for) = self.request(uri).await?;
            let response = request.send().await.map_err(|error| broken(uri, error))?;
            if response.status() == StatusCode::OK {
                return Ok(response);
            }
            let refused = Refused::read(response, signed_for.is_some()).await;
            match (s3::parse(uri), &refused.region) {
                (Some((bucket, _)), Some(region)) if may_repeat && refused.region != signed_for => {
                    self.buckets.set_region(bucket, region);
                    may_repeat = false;
                }
                _ => return Err(refused.fault(uri)),
            }
        }
    }

    /// A signed request for an S3 object, if its key starts with an allowed prefix. Keys are compared literally,
    /// because S3 has no folders.
    async fn signed(&self, uri: &str, bucket: &str, key: &str) -> Result<Request, Failure> {
        // Refuse keys with the segments `.` or `..`: HTTP clients remove them, so the URL would name another object.
        if key.split('/').any(|part| matches!(part, "." | "..")) {
            let why = "has a path segment . or .., which a URL cannot contain";
            return Err(Failure::new(Cause::Input, format!("{} {why}", redacted(uri))));
        }
        let begins = |place: &Url| {
            let path = place.path();
            let prefix = percent_decode_str(path.strip_prefix('/').unwrap_or(path)).decode_utf8_lossy();
            place.scheme() == "s3"
                && [Some(bucket), Some("*")].contains(&place.host_str())
                && key.starts_with(&*prefix)
        };
        if !self.allowed.iter().any(begins) {
            return Err(Failure::new(
                Cause::Fetch,
                format!("{} {ELSEWHERE}", redacted(uri)),
            ));
        }
        let signed = self.buckets.url(bucket, key).await.map_err(|why| {
            Failure::new(
                Cause::Setup,
                format!("no signed URL can be made for {}: {why}", redacted(uri)),
            )
        })?;
        let request = self.s3_client.get(signed.url);
        let headers = signed.headers.into_iter();
        let request = headers.fold(request, |request, (name, value)| request.header(name, value));
        Ok((request, Some(signed.region)))
    }

    /// The request for a photo, if its URL is below an allowed one.
    async fn request(&self, uri: &str) -> Result<Request, Failure> {
        if let Some((bucket, key)) = s3::parse(uri) {
            return self.signed(uri, bucket, key).await;
        }
        let url = Url::parse(uri).map_err(|error| {
            Failure::new(
                Cause::Input,
                format!("\"{}\" is not a URL: {error}", redacted(uri)),
            )
        })?;
        allowlist::check(&url, &self.allowed).map_err(|refusal| match refusal {
            // The user name in the URL may be a secret, so the message shows only the host.
            Refusal::UserName => {
                let host = url.host_str().unwrap_or_default();
                Failure::new(Cause::Input, format!("{host} {refusal}"))
            }
            Refusal::Dots => Failure::new(Cause::Input, format!("{} {refusal}", redacted(uri))),
            Refusal::Elsewhere => Failure::new(Cause::Fetch, format!("{} {ELSEWHERE}", redacted(uri))),
        })?;
        Ok((self.client.get(url), None))
    }

    fn check_size(&self, uri: &str, bytes: u64) -> Result<(), Failure> {
        if bytes > self.space.max_photo_bytes {
            let why = format!(
                "{} has {bytes} bytes or more; at most {} are taken; {}",
                redacted(uri),
                self.space.max_photo_bytes,
                super::SIZE_SETTINGS
            );
            Err(Failure::new(Cause::Input, why))
        } else {
            Ok(())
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

/// The fault of a request or a download that broke off.
fn broken(uri: &str, error: reqwest::Error) -> Fault {
    let outlook = if error.is_timeout() {
        Outlook::Hanging
    } else if error.is_builder() || is_of_tls(&error) {
        Outlook::Lasting
    } else {
        Outlook::Passing(Duration::ZERO)
    };
    let why = format!(
        "{} cannot be loaded: {}",
        redacted(uri),
        chain(&error.without_url())
    );
    let failure = Failure::new(Cause::Fetch, why);
    Fault { failure, outlook }
}

/// True if TLS itself has failed, for example because the server's certificate is not accepted.
fn is_of_tls(error: &(dyn std::error::Error + 'static)) -> bool {
    // An I/O error does not name the error that it wraps as its source.
    let inner = match error.downcast_ref::<std::io::Error>() {
        Some(error) => error
            .get_ref()
            .map(|inner| inner as &(dyn std::error::Error + 'static)),
        None => error.source(),
    };
    error.is::<rustls::Error>() || inner.is_some_and(is_of_tls)
}

/// An answer other than 200.
struct Refused {
    status: StatusCode,
    retry_after: Duration,
    /// S3's name for the error, such as `NoSuchKey`.
    code: Option<String>,
    /// The bucket's region, if S3 names it.
    region: Option<String>,
}

impl Refused {
    async fn read(mut response: Response, is_s3: bool) -> Refused {
        let header = |name: &str| Some(response.headers().get(name)?.to_str().ok()?.to_owned());
        let (retry_after, region) = (header("retry-after"), header(s3::REGION_HEADER));
        let mut body = Vec::new();
        while is_s3
            && body.len() < ERROR_BYTES
            && let Ok(Some(piece)) = response.chunk().await
        {
            body.extend_from_slice(&piece);
        }
        let body = String::from_utf8_lossy(&body);
        let element = |tag: &str| Some(body.split_once(tag)?.1.split_once('<')?.0.to_owned());
        let is_word = |text: &String| {
            (1..=64).contains(&text.len())
                && text
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || ".-".contains(c))
        };
        Refused {
            status: response.status(),
            retry_after: retry_after
                .and_then(|header| rebound_text::retry_after(&header, SystemTime::now()))
                .unwrap_or_default(),
            code: element("<Code>").filter(is_word),
            region: region.or_else(|| element("<Region>")).filter(is_word),
        }
    }

    fn fault(self, uri: &str) -> Fault {
        let (is_s3, passing) = (s3::parse(uri).is_some(), Outlook::Passing(self.retry_after));
        let is_slow = self.code.as_deref() == Some("RequestTimeout");
        let (cause, outlook, hint) = match self.status.as_u16() {
            501 | 505 => (Cause::Fetch, Outlook::Lasting, ""),
            408 | 425 | 429 | 500..=599 => (Cause::Fetch, passing, ""),
            400 if is_slow => (Cause::Fetch, passing, ""),
            // S3 redirects for a while after a bucket was made.
            300..=399 if is_s3 => (Cause::Fetch, passing, ""),
            300..=399 => (Cause::Input, Outlook::Lasting, "; redirects are not followed"),
            // If the agent may not list the bucket, S3 answers "forbidden" for a missing object too. A missing photo
            // may be uploaded before its next attempt.
            400 | 403 if is_s3 => (
                Cause::Denied,
                Outlook::Lasting,
                ": is it there, and may this worker read it?",
            ),
            404 => (Cause::Fetch, Outlook::Lasting, ""),
            _ => (Cause::Input, Outlook::Lasting, ""),
        };
        let code = self.code.map(|code| format!(" ({code})")).unwrap_or_default();
        let failure = Failure::new(
            cause,
            format!("{} answered {}{code}{hint}", redacted(uri), self.status),
        );
        Fault { failure, outlook }
    }
}

/// A client for signed addresses in S3.
pub fn s3_client() -> Result<Client, WebError> {
    rebound_tls::install_crypto_provider();
    client(Proxy::from_env().as_ref())
}

/// A client for photos. It still loads from `http://` if the system has no certificates of authorities.
fn client(proxy: Option<&Proxy>) -> Result<Client, WebError> {
    let builder = || {
        let builder = Client::builder()
            .user_agent(concat!("rebound-agent/", env!("CARGO_PKG_VERSION")))
            .redirect(redirect::Policy::none())
            .no_proxy()
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT);
        match proxy.and_then(|proxy| Some((reqwest::Proxy::https(&proxy.url).ok()?, &proxy.except))) {
            Some((proxy, except)) => builder.proxy(proxy.no_proxy(NoProxy::from_string(except))),
            None => builder,
        }
    };
    let built = builder().build().or_else(|error| {
        let cause = chain(&error);
        warn!(
            cause,
            "no photo can be loaded over https; install the package ca-certificates"
        );
        builder().tls_certs_only([]).build()
    });
    built.map_err(|error| WebError::Tls(chain(&error)))
}

fn disk(error: std::io::Error) -> Failure {
    Failure::new(
        Cause::Setup,
        format!("the photo cannot be written to this worker's disk: {error}"),
    )
}

#[cfg(test)]
#[path = "web_tests.rs"]
mod tests;
