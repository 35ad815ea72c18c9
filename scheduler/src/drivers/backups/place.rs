//! A bucket or a folder, with the same calls for both. Start with [`Place`].

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};

use super::cipher::{Age, Cipher};
use super::storage::{Bucket, Storage};
use crate::config::PlaceConfig;

/// How often a request is made before it counts as failed.
const ATTEMPTS: u32 = 3;
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);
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
}

impl Place {
    /// The place that is all of this storage.
    pub fn new(storage: impl Storage + 'static, cipher: impl Cipher + 'static) -> Place {
        Place {
            storage: Arc::new(storage),
            cipher: Arc::new(cipher),
            prefix: String::new(),
            is_write_once: false,
        }
    }

    /// Makes no request yet.
    pub fn open(config: &PlaceConfig) -> Result<Place, String> {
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

    /// A folder in this place.
    pub fn folder(&self, name: &str) -> Place {
        Place {
            prefix: format!("{}{name}/", self.prefix),
            ..self.clone()
        }
    }

    /// Makes a request about a path, if need be several times. The request gets the whole key.
    async fn request<T, Answer>(&self, path: &str, send: impl Fn(String) -> Answer) -> Result<T, String>
    where
        Answer: Future<Output = Result<T, String>>,
    {
        let mut attempts = 1;
        loop {
            let key = format!("{}{path}", self.prefix);
            match send(key).await {
                Ok(answer) => return Ok(answer),
                Err(why) if attempts == ATTEMPTS => return Err(format!("{self}{path}: {why}")),
                Err(_) => attempts += 1,
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Writes an object in one step, and returns when it is durable. A write-once place keeps the one that it has.
    pub async fn put(&self, path: &str, content: Bytes) -> Result<(), String> {
        let send = |key| self.storage.put(key, content.clone());
        let written = self.request(path, send).await;
        if written.is_err() && self.is_write_once && self.has(path).await? {
            return Ok(());
        }
        written
    }

    /// Writes an object that S3 encrypts with a key of KMS, unless the object exists.
    pub async fn put_secret_once(&self, path: &str, content: Bytes, kms_key: &str) -> Result<(), String> {
        let send = |key| self.storage.put_secret_once(key, content.clone(), kms_key);
        self.request(path, send).await
    }

    /// An object's content; `None` if there is none.
    pub async fn get(&self, path: &str) -> Result<Option<Vec<u8>>, String> {
        let send = |key| self.storage.get(key);
        self.request(path, send).await
    }

    /// True if there is such an object.
    pub async fn has(&self, path: &str) -> Result<bool, String> {
        let send = |key| self.storage.has(key);
        self.request(path, send).await
    }

    /// The paths of all objects in a folder and below it. `folder` is empty, or ends with `/`.
    pub async fn list(&self, folder: &str) -> Result<Vec<String>, String> {
        let send = |key| self.storage.list(key);
        let keys = self.request(folder, send).await?;
        let paths = keys.iter().filter_map(|key| key.strip_prefix(&self.prefix));
        Ok(paths.map(str::to_owned).collect())
    }

    /// The names of the folders in this place.
    pub async fn folders(&self) -> Result<Vec<String>, String> {
        let send = |key| self.storage.folders(key);
        self.request("", send).await
    }

    /// Deletes what interrupted writes have left.
    pub async fn tidy(&self) -> Result<(), String> {
        let send = |key| self.storage.tidy(key);
        self.request("", send).await
    }

    /// True if this is a folder on the file system of that path.
    pub async fn shares_disk_with(&self, path: &Path) -> bool {
        self.storage.shares_disk_with(path).await
    }

    /// Deletes those of the objects that exist. A write-once place keeps those that are still locked.
    pub async fn delete(&self, paths: Vec<String>) -> Result<(), String> {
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
}
