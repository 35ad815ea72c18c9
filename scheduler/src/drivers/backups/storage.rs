//! Where a place's objects are: in a folder or in a bucket. Start with [`Storage`].

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use rebound_aws::Access;
use rebound_aws::s3::Buckets;
use tokio::io::AsyncReadExt as _;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::config::PlaceConfig;
use crate::drivers::files::absent;

/// Largest object that is read, in bytes: more than the largest file of the store.
pub(super) const OBJECT_BYTES_MAX: u64 = 320 * 1024 * 1024;

/// One attempt at each call of a [`Place`](super::Place), which says what they do. A call may hang.
#[tonic::async_trait]
pub trait Storage: Send + Sync {
    /// What people call this key.
    fn url(&self, key: &str) -> String;
    async fn put(&self, key: String, content: Bytes) -> Result<(), String>;
    async fn put_secret_once(&self, key: String, content: Bytes, kms_key: &str) -> Result<(), String>;
    async fn get(&self, key: String) -> Result<Option<Vec<u8>>, String>;
    async fn has(&self, key: String) -> Result<bool, String>;
    async fn list(&self, prefix: String) -> Result<Vec<String>, String>;
    async fn folders(&self, prefix: String) -> Result<Vec<String>, String>;
    async fn delete(&self, key: String) -> Result<(), String>;
}

pub(super) struct Bucket {
    s3: Buckets,
    name: String,
}

impl Bucket {
    pub fn new(config: &PlaceConfig, name: String) -> Result<Bucket, String> {
        let access = Access {
            endpoint: config.endpoint.clone(),
            keys: config.access_key_file.as_deref().map(access_key).transpose()?,
        };
        let s3 = Buckets::new(config.region.as_deref().unwrap_or("us-east-1"), access);
        Ok(Bucket { s3, name })
    }
}

#[tonic::async_trait]
impl Storage for Bucket {
    fn url(&self, key: &str) -> String {
        format!("s3://{}/{key}", self.name)
    }

    async fn put(&self, key: String, content: Bytes) -> Result<(), String> {
        self.s3.write(&self.name, &key, content).await
    }

    async fn put_secret_once(&self, key: String, content: Bytes, kms_key: &str) -> Result<(), String> {
        self.s3
            .write_secret_once(&self.name, &key, content, kms_key)
            .await
    }

    async fn get(&self, key: String) -> Result<Option<Vec<u8>>, String> {
        let Some(object) = self.s3.download(&self.name, &key).await? else {
            return Ok(None);
        };
        let mut content = Vec::new();
        let read = object.take(OBJECT_BYTES_MAX).read_to_end(&mut content).await;
        read.map(|_| Some(content)).map_err(|error| error.to_string())
    }

    async fn has(&self, key: String) -> Result<bool, String> {
        self.s3.has(&self.name, &key).await
    }

    async fn list(&self, prefix: String) -> Result<Vec<String>, String> {
        let end = format!("{prefix}{}", char::MAX);
        self.s3.keys(&self.name, &prefix, &end).await
    }

    async fn folders(&self, prefix: String) -> Result<Vec<String>, String> {
        self.s3.folders(&self.name, &prefix).await
    }

    async fn delete(&self, key: String) -> Result<(), String> {
        self.s3.delete(&self.name, &key).await
    }
}

#[tonic::async_trait]
impl Storage for PathBuf {
    fn url(&self, key: &str) -> String {
        self.join(key).display().to_string()
    }

    async fn put(&self, key: String, content: Bytes) -> Result<(), String> {
        on_disk(self, move |root| write(root, &key, &content)).await
    }

    async fn put_secret_once(&self, _: String, _: Bytes, _: &str) -> Result<(), String> {
        Err("a folder has no KMS".to_owned())
    }

    async fn get(&self, key: String) -> Result<Option<Vec<u8>>, String> {
        on_disk(self, move |root| absent(fs::read(root.join(key)))).await
    }

    async fn has(&self, key: String) -> Result<bool, String> {
        on_disk(self, move |root| root.join(key).try_exists()).await
    }

    async fn list(&self, prefix: String) -> Result<Vec<String>, String> {
        on_disk(self, move |root| walk(root, &prefix)).await
    }

    async fn folders(&self, prefix: String) -> Result<Vec<String>, String> {
        let all = on_disk(self, move |root| entries(&root.join(prefix))).await?;
        let folders = all.into_iter().filter(|(_, is_folder)| *is_folder);
        Ok(folders.map(|(name, _)| name).collect())
    }

    async fn delete(&self, key: String) -> Result<(), String> {
        on_disk(self, move |root| remove(root, &key)).await
    }
}

/// Runs work that blocks, or needs the processor for long. A runtime with one thread is that of a test, whose seed
/// must repeat, so it runs the work in place.
pub async fn blocking<T: Send + 'static, E: ToString + Send + 'static>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, String> {
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return work().map_err(|error| error.to_string());
    }
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| error.to_string())?
        .map_err(|error| error.to_string())
}

fn access_key(file: &Path) -> Result<(String, String), String> {
    let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    let key = text.trim().split_once(':');
    let (id, secret) = key.ok_or_else(|| format!("{}: write the access key as ID:SECRET", file.display()))?;
    Ok((id.to_owned(), secret.to_owned()))
}

/// Works in a folder, which must exist: a missing one may be a disk that is not mounted.
async fn on_disk<T: Send + 'static>(
    root: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let root = root.to_owned();
    blocking(move || fs::metadata(&root).and_then(|_| work(&root))).await
}

fn write(root: &Path, key: &str, content: &[u8]) -> io::Result<()> {
    let path = root.join(key);
    let folder = path.parent().unwrap_or(root);
    fs::create_dir_all(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    file.persist(&path)?;
    let mut folders = folder.ancestors().take_while(|one| one.starts_with(root));
    folders.try_for_each(|one| fs::File::open(one)?.sync_all())
}

/// Deletes a file, and the folders that are empty without it.
fn remove(root: &Path, key: &str) -> io::Result<()> {
    let path = root.join(key);
    absent(fs::remove_file(&path))?;
    for folder in path.ancestors().skip(1) {
        if folder == root || fs::remove_dir(folder).is_err() {
            break;
        }
    }
    Ok(())
}

/// The names in a folder, each with true if it is a folder.
fn entries(folder: &Path) -> io::Result<Vec<(String, bool)>> {
    let mut all = Vec::new();
    for entry in absent(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        if let Some(name) = entry.file_name().to_str() {
            all.push((name.to_owned(), entry.file_type()?.is_dir()));
        }
    }
    Ok(all)
}

fn walk(root: &Path, folder: &str) -> io::Result<Vec<String>> {
    let mut keys = Vec::new();
    for (name, is_folder) in entries(&root.join(folder))? {
        if is_folder {
            keys.extend(walk(root, &format!("{folder}{name}/"))?);
        } else {
            keys.push(format!("{folder}{name}"));
        }
    }
    Ok(keys)
}
