//! A bucket or a folder, with the same calls for both. Start with [`Place`].

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use tokio::time::{Instant, sleep};

use super::cipher::{Age, Cipher};
use super::storage::{Bucket, Storage};
use crate::config::PlaceConfig;
use crate::drivers::place_error::PlaceError;

/// How often a request is made before it counts as failed.
const ATTEMPTS: usize = 3;
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);
/// For how long a [patient](Place::patient) place repeats a request whose failure may pass.
const PATIENCE: Duration = Duration::from_secs(600);
/// Its pauses double, up to this.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// How many objects are deleted at once.
const DELETES_AT_ONCE: usize = 16;

/// A place for backups, or a folder in it. Paths are relative to it.
#[derive(Clone)]
pub struct Place {
    storage: Arc<dyn Storage>,
    pub(super) cipher: Arc<dyn Cipher>,
    /// Empty, or ends with `/`.
    prefix: String,
    /// It refuses to replace or delete objects.
    pub(super) is_write_once: bool,
    /// Set if the place is [patient](Place::patient).
    on_wait: Option<fn(&str)>,
}

impl Place {
    /// The place that is all of this storage.
    pub fn new(storage: impl Storage + 'static, cipher: impl Cipher + 'static) -> Place {
        Place {
            storage: Arc::new(storage),
            cipher: Arc::new(cipher),
            prefix: String::new(),
            is_write_once: false,
            on_wait: None,
        }
    }

    /// Makes no request yet.
    pub fn open(config: &PlaceConfig) -> Result<Place, PlaceError> {
        let Some((name, prefix)) = config.bucket() else {
            return Ok(Place::new(PathBuf::from(&config.url), Age));
        };
        let whole = Place::new(Bucket::new(config, name)?, Age);
        Ok(Place {
            prefix,
            is_write_once: config.write_once,
            ..whole
        })
    }

    /// Makes requests outlast faults that may pass, for work that would have to begin anew. `on_wait` gets a sentence
    /// before each pause.
    pub(super) fn patient(mut self, on_wait: fn(&str)) -> Place {
        self.on_wait = Some(on_wait);
        self
    }

    /// A folder in this place.
    pub fn folder(&self, name: &str) -> Place {
        Place {
            prefix: format!("{}{name}/", self.prefix),
            ..self.clone()
        }
    }

    /// Makes a request about a path, if need be several times. The request gets the whole key.
    async fn request<T, Answer>(&self, path: &str, send: impl Fn(String) -> Answer) -> Result<T, PlaceError>
    where
        Answer: Future<Output = Result<T, PlaceError>>,
    {
        let (begun, mut pause, mut failures) = (Instant::now(), PAUSE, Vec::new());
        loop {
            let key = format!("{}{path}", self.prefix);
            let error = match send(key).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error.reword(|why| format!("{self}{path}: {why}")),
            };
            if let Some(on_wait) = self.on_wait
                && error.may_pass()
                && begun.elapsed() < PATIENCE
            {
                let minutes = PATIENCE.saturating_sub(begun.elapsed()).as_secs().div_ceil(60);
                on_wait(&format!("{error}. Trying again for up to {minutes} min"));
                sleep(pause).await;
                pause = PAUSE_MAX.min(pause * 2);
                continue;
            }
            failures.push(error);
            if failures.len() == ATTEMPTS {
                // The SDK explains a bad profile only once.
                return Err(failures.swap_remove(0));
            }
            sleep(PAUSE).await;
        }
    }

    /// Writes an object in one step, and returns when it is durable. A write-once place keeps the one that it has.
    pub async fn put(&self, path: &str, content: Bytes) -> Result<(), PlaceError> {
        let send = |key| self.storage.put(key, content.clone());
        let written = self.request(path, send).await;
        if written.is_err() && self.is_write_once && self.has(path).await? {
            return Ok(());
        }
        written
    }

    /// Writes an object that S3 encrypts with a key of KMS, unless the object exists.
    pub async fn put_secret_once(&self, path: &str, content: Bytes, kms_key: &str) -> Result<(), PlaceError> {
        let send = |key| self.storage.put_secret_once(key, content.clone(), kms_key);
        self.request(path, send).await
    }

    /// An object's content; `None` if there is none.
    pub async fn get(&self, path: &str) -> Result<Option<Vec<u8>>, PlaceError> {
        let send = |key| self.storage.get(key);
        self.request(path, send).await
    }

    /// True if there is such an object.
    pub async fn has(&self, path: &str) -> Result<bool, PlaceError> {
        let send = |key| self.storage.has(key);
        self.request(path, send).await
    }

    /// The paths of all objects in a folder and below it. `folder` is empty, or ends with `/`.
    pub async fn list(&self, folder: &str) -> Result<Vec<String>, PlaceError> {
        let send = |key| self.storage.list(key);
        let keys = self.request(folder, send).await?;
        let paths = keys.iter().filter_map(|key| key.strip_prefix(&self.prefix));
        Ok(paths.map(str::to_owned).collect())
    }

    /// The names of the folders in this place.
    pub async fn folders(&self) -> Result<Vec<String>, PlaceError> {
        let send = |key| self.storage.folders(key);
        self.request("", send).await
    }

    /// Deletes what interrupted writes have left.
    pub async fn tidy(&self) -> Result<(), PlaceError> {
        let send = |key| self.storage.tidy(key);
        self.request("", send).await
    }

    /// True if this is a folder on the file system of that path.
    pub async fn shares_disk_with(&self, path: &Path) -> bool {
        self.storage.shares_disk_with(path).await
    }

    /// Deletes those of the objects that exist. A write-once place keeps those that are still locked.
    pub async fn delete(&self, paths: Vec<String>) -> Result<(), PlaceError> {
        let send = |key| self.storage.delete(key);
        let delete = |path: String| async move {
            if self.is_write_once {
                let key = format!("{}{path}", self.prefix);
                let _ = self.storage.delete(key).await;
                return Ok(());
            }
            self.request(&path, send).await
        };
        let deleted = stream::iter(paths).map(delete).buffer_unordered(DELETES_AT_ONCE);
        deleted.try_collect::<()>().boxed().await
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.storage.url(&self.prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(folder: &Path) -> Place {
        let config = PlaceConfig {
            url: folder.display().to_string(),
            ..PlaceConfig::default()
        };
        Place::open(&config).unwrap()
    }

    #[tokio::test]
    async fn a_folder_behaves_like_a_bucket() {
        let dir = tempfile::tempdir().unwrap();
        let top = open(dir.path());
        let place = top.folder("one");
        place.put("a/b/c", "text".into()).await.unwrap();
        assert_eq!(place.get("a/b/c").await.unwrap().unwrap(), b"text");
        assert_eq!(place.get("a/d").await.unwrap(), None);
        assert_eq!(place.list("a/").await.unwrap(), ["a/b/c"]);
        assert_eq!(top.folders().await.unwrap(), ["one"]);
        place.delete(vec!["a/b/c".into(), "a/d".into()]).await.unwrap();
        assert!(top.folders().await.unwrap().is_empty() && dir.path().exists());
    }

    #[tokio::test]
    async fn a_folder_that_is_not_there_is_neither_empty_nor_made() {
        let dir = tempfile::tempdir().unwrap();
        let place = open(&dir.path().join("unmounted"));
        let (listed, put) = tokio::join!(place.list(""), place.put("a", "text".into()));
        assert!(listed.is_err() && put.is_err());
    }

    /// A request that fails for so many seconds, with its age as the message. Also returns how long it took.
    async fn failing(
        place: &Place,
        seconds: u64,
        kind: fn(String) -> PlaceError,
    ) -> (Result<(), PlaceError>, Duration) {
        let begun = Instant::now();
        let send = |_| async move {
            let age = begun.elapsed().as_secs();
            if age < seconds {
                Err(kind(age.to_string()))
            } else {
                Ok(())
            }
        };
        (place.request("a", send).await, begun.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_patient_place_waits_for_minutes_but_not_for_ever() {
        let place = open(Path::new("/place"));
        assert!(failing(&place, 3, PlaceError::Unreachable).await.0.is_err());
        let place = place.patient(|_| {}).folder("history");
        assert_eq!(failing(&place, 500, PlaceError::Unreachable).await.0, Ok(()));
        let (outcome, took) = failing(&place, 3_600, PlaceError::Unreachable).await;
        assert!(outcome.unwrap_err().may_pass() && took >= PATIENCE);
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_ends_a_request_soon_with_its_first_reason() {
        let place = open(Path::new("/place")).patient(|_| {});
        let (outcome, _) = failing(&place, 3, PlaceError::Refused).await;
        assert_eq!(outcome, Err(PlaceError::Refused("/place/a: 0".into())));
    }
}
