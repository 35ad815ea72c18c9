//! Fetches photos to this machine: [`file`] checks local files and leaves them in place, [`web`] downloads to the
//! agent's own folder, [`retry`] waits for sources that have a passing fault, and `upload` gets uploaded photos from the
//! cluster. [`Fetcher`] chooses between them.

pub mod fault;
pub mod file;
mod folders;
pub mod retry;
pub(crate) mod signed;
mod stored;
mod upload;
pub mod web;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rebound_agent_protocol::manifest::MAX_PHOTO_BYTES;
use rebound_alarms::Alarms;
use rebound_aws::s3::Buckets;
use rebound_proto::UploadUri;
use rebound_proto::v1::Cause;

use crate::config::{Config, DEFAULT_PHOTO_MIB};
use crate::data_dir;
use crate::machine::Failure;
use crate::remote::Remote;
use file::{Files, Local};
use folders::Folders;
use retry::Sources;
use web::{Download, Downloader, Space, SpaceRequest, WebError};

/// One try to fetch a photo ends when it has made no progress for this long, in case a disk, a network or a server
/// hangs. The wait for disk space does not count.
pub const FETCH_TIMEOUT: Duration = Duration::from_secs(30);

/// Ends the message about a file that is too large.
const SIZE_SETTINGS: &str =
    "see `max_photo_bytes` under [limits] in the manifest, and the agent's --max-photo-mib";

/// A photo that can be opened. A downloaded file is deleted when this is dropped.
#[derive(Debug)]
pub enum Photo {
    /// The task has only a row.
    None,
    /// A file that the agent or its operator has chosen, used in place.
    Here(PathBuf),
    /// A local file that a job names, used in place.
    Local(Local),
    /// A photo in a downloaded file.
    Loaded(Download),
}

impl Photo {
    /// Path of the photo's file; empty if there is none.
    pub fn path(&self) -> &Path {
        match self {
            Photo::None => Path::new(""),
            Photo::Here(path) => path,
            Photo::Local(local) => local.path(),
            Photo::Loaded(loaded) => loaded.path(),
        }
    }

    /// Fails if the path no longer leads to the file that was checked.
    pub async fn check_unchanged(&self) -> Result<(), Failure> {
        match self {
            Photo::Local(local) => local.check_unchanged().await,
            Photo::None | Photo::Here(_) | Photo::Loaded(_) => Ok(()),
        }
    }
}

/// Fetches photos. Downloads wait in a queue until there is disk space for them. All clones share this queue.
#[derive(Clone)]
pub struct Fetcher {
    files: Arc<Files>,
    space: Space,
    sources: Option<Arc<Sources>>,
    uploads: Arc<upload::Uploads>,
    /// The same for recognisers whose manifest allows larger files, unless an operator has set the limit.
    large: Option<Arc<Fetcher>>,
}

impl Fetcher {
    /// Creates a fetcher that downloads into `folder`, which it empties first.
    pub fn open(
        folder: PathBuf,
        config: &Config,
        buckets: Arc<Buckets>,
        alarms: Alarms,
    ) -> Result<Fetcher, WebError> {
        // Recognisers have working directories of their own, so they need whole paths.
        let emptied = data_dir::empty(&folder).and_then(|()| std::path::absolute(&folder));
        let folder = emptied.map_err(|error| WebError::Folder { path: folder, error })?;
        let space = Space::new(folder.clone(), config.max_photo_bytes, config.max_loaded_bytes);
        let with_space = |space: Space, large| {
            let downloader = || Downloader::open(space.clone(), config.allow_url.clone(), buckets.clone());
            let downloader = (!config.allow_url.is_empty()).then(downloader).transpose()?;
            let sources =
                downloader.map(|web| Arc::new(Sources::new(web, config.retry_source_for, alarms.clone())));
            let files = Files {
                folders: Folders::of(config),
                max_photo_bytes: space.max_photo_bytes,
                links: folder.clone(),
            };
            Ok(Fetcher {
                uploads: Arc::default(),
                files: Arc::new(files),
                space,
                sources,
                large,
            })
        };
        let largest = MAX_PHOTO_BYTES.min(config.max_loaded_bytes);
        let is_usual = config.max_photo_bytes == DEFAULT_PHOTO_MIB << 20 && largest > config.max_photo_bytes;
        let large = is_usual.then(|| with_space(space.with_max(largest), None).map(Arc::new));
        with_space(space, large.transpose()?)
    }

    /// The fetcher for a recogniser that takes files of up to so many bytes, if this one would refuse some.
    pub fn larger(&self, max_bytes: u64) -> Option<&Fetcher> {
        self.large
            .as_deref()
            .filter(|_| max_bytes > self.space.max_photo_bytes)
    }

    /// Requests disk space for a photo that must be downloaded, and returns its place in the queue for that space.
    /// `None` for a local file, and for a URL if `--allow-url` is not set.
    pub fn request_space(&self, uri: &str) -> Option<SpaceRequest> {
        let is_loaded = uri.starts_with(UploadUri::PREFIX) || (self.sources.is_some() && web::is_web(uri));
        is_loaded.then(|| self.space.request())
    }

    /// Downloads a photo, or checks a local file. `asked` is the photo's place in the queue for disk space. Awaits
    /// `delayed` if the photo must wait for its source. A photo over the size limit fails with [`Cause::Input`].
    /// `remote` has the claim with which an uploaded photo is requested.
    pub async fn fetch(
        &self,
        uri: &str,
        asked: Option<SpaceRequest>,
        remote: &Remote,
        delayed: impl Future<Output = ()>,
    ) -> Result<Photo, Failure> {
        if uri.is_empty() {
            return Ok(Photo::None);
        }
        if uri.starts_with(UploadUri::PREFIX) {
            let asked = asked.unwrap_or_else(|| self.space.request());
            return self
                .uploads
                .download(&self.space, asked, remote, uri)
                .await
                .map(Photo::Loaded);
        }
        if !web::is_web(uri) {
            return self.files.clone().check_uri(uri).await.map(Photo::Local);
        }
        let (Some(sources), Some(asked)) = (&self.sources, asked) else {
            let why = "this worker loads no photos from http(s) or s3; start it with --allow-url";
            return Err(Failure::new(Cause::Fetch, why));
        };
        sources.load(uri, asked, delayed).await.map(Photo::Loaded)
    }
}
