//! Fetches photos to this machine: [`file`] checks local files and leaves them in place, [`web`] downloads to the
//! agent's own folder. [`Fetcher`] chooses between them.

pub mod file;
pub mod web;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rebound_aws::s3::Buckets;
use rebound_proto::v1::Cause;
use reqwest::Url;

use crate::machine::Failure;
use web::{Loaded, Room, Web, WebError};

/// Time limit for fetching one photo, in case a disk, a network or a server hangs. It starts after any wait for disk
/// space.
pub const FETCH_TIMEOUT: Duration = Duration::from_secs(30);

/// A photo that can be opened. A downloaded file is deleted when this is dropped.
#[derive(Debug)]
pub enum Photo {
    /// A photo in a local file, used in place.
    Here(PathBuf),
    /// A photo in a downloaded file.
    Loaded(Loaded),
}

impl Photo {
    /// Path of the photo's file.
    pub fn path(&self) -> &Path {
        match self {
            Photo::Here(path) => path,
            Photo::Loaded(loaded) => loaded.path(),
        }
    }

    /// Returns the photo of a task that starts although its photo was not fetched. A local file is used in place; a
    /// photo that needs a download is an error.
    pub fn unfetched(uri: &str) -> Result<Photo, Failure> {
        match web::is_web(uri) {
            true => Err(Failure::new(
                Cause::Fetch,
                "the photo was not fetched before its task started",
            )),
            false => file::path_of(uri).map(Photo::Here),
        }
    }
}

/// Fetches photos. Downloads wait in a queue until there is disk space for them. All clones share this queue.
#[derive(Clone)]
pub struct Fetcher {
    max_photo_bytes: u64,
    web: Option<Arc<Web>>,
}

impl Fetcher {
    /// Creates a fetcher that downloads into `folder`. It accepts only URLs that lie under one of the `allowed` URLs.
    /// Empties `folder` first, unless `allowed` is empty.
    pub fn open(
        folder: PathBuf,
        allowed: Vec<Url>,
        buckets: Arc<Buckets>,
        max_photo_bytes: u64,
        max_loaded_bytes: u64,
    ) -> Result<Fetcher, WebError> {
        let web = match allowed.is_empty() {
            true => None,
            false => Some(Arc::new(Web::open(
                folder,
                allowed,
                buckets,
                max_photo_bytes,
                max_loaded_bytes,
            )?)),
        };
        Ok(Fetcher { max_photo_bytes, web })
    }

    /// Requests disk space for a photo that must be downloaded, and returns its place in the queue for that space.
    /// `None` for a local file, or if `--allow-url` is not set.
    pub fn ask(&self, uri: &str) -> Option<Room> {
        self.web
            .as_ref()
            .filter(|_| web::is_web(uri))
            .map(|web| web.ask_for_room())
    }

    /// Downloads a photo, or checks a local file. `asked` is the photo's place in the queue for disk space. A photo
    /// over the size limit fails with [`Cause::Input`].
    pub async fn fetch(&self, uri: &str, asked: Option<Room>) -> Result<Photo, Failure> {
        if !web::is_web(uri) {
            return file::look(uri, self.max_photo_bytes).await.map(Photo::Here);
        }
        let (Some(web), Some(asked)) = (&self.web, asked) else {
            let why = "this worker loads no photos from http(s) or s3; start it with --allow-url";
            return Err(Failure::new(Cause::Fetch, why));
        };
        // Waiting for disk space does not count towards `FETCH_TIMEOUT`: the space is freed by recognisers that finish
        // other photos.
        let room = web.room(asked).await?;
        match tokio::time::timeout(FETCH_TIMEOUT, web.load(uri, room)).await {
            Ok(loaded) => loaded.map(Photo::Loaded),
            Err(_) => Err(Failure::new(
                Cause::Fetch,
                format!("{} was not loaded within {FETCH_TIMEOUT:?}", web::shown(uri)),
            )),
        }
    }
}
