//! Where a place's objects are: in a folder or in a bucket. Start with [`Storage`].

use std::fs;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use rebound_aws::Access;
use rebound_aws::s3::Buckets;
use tokio::io::AsyncReadExt as _;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::config::PlaceConfig;
use crate::drivers::place_error::PlaceError;

/// Largest object that is read, in bytes: more than the largest file of the store.
pub(super) const OBJECT_BYTES_MAX: u64 = 320 * 1024 * 1024;
/// A call fails when it has made no progress for this long.
pub(super) const STALL: Duration = Duration::from_secs(20);

/// One attempt at each call of a [`Place`](super::Place), which says what they do. A call that hangs fails after a
/// time that follows its size or its progress.
#[tonic::async_trait]
pub trait Storage: Send + Sync {
    /// What people call this key.
    fn url(&self, key: &str) -> String;
    async fn put(&self, key: String, content: Bytes) -> Result<(), PlaceError>;
    async fn put_secret_once(&self, key: String, content: Bytes, kms_key: &str) -> Result<(), PlaceError>;
    async fn get(&self, key: String) -> Result<Option<Vec<u8>>, PlaceError>;
    async fn has(&self, key: String) -> Result<bool, PlaceError>;
    async fn list(&self, prefix: String) -> Result<Vec<String>, PlaceError>;
    async fn folders(&self, prefix: String) -> Result<Vec<String>, PlaceError>;
    async fn delete(&self, key: String) -> Result<(), PlaceError>;
    /// Deletes what interrupted writes have left.
    async fn tidy(&self, _prefix: String) -> Result<(), PlaceError> {
        Ok(())
    }
    /// True if the objects are known to be on the file system of this path.
    async fn shares_disk_with(&self, _path: &Path) -> bool {
        false
    }
}

pub(super) struct Bucket {
    s3: Buckets,
    name: String,
}

impl Bucket {
    pub fn new(config: &PlaceConfig, name: String) -> Result<Bucket, PlaceError> {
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

    async fn put(&self, key: String, content: Bytes) -> Result<(), PlaceError> {
        Ok(self.s3.write(&self.name, &key, content).await?)
    }

    async fn put_secret_once(&self, key: String, content: Bytes, kms_key: &str) -> Result<(), PlaceError> {
        Ok(self
            .s3
            .write_secret_once(&self.name, &key, content, kms_key)
            .await?)
    }

    async fn get(&self, key: String) -> Result<Option<Vec<u8>>, PlaceError> {
        let Some(object) = self.s3.download(&self.name, &key).await? else {
            return Ok(None);
        };
        let (mut object, mut content) = (object.take(OBJECT_BYTES_MAX), Vec::<u8>::new());
        loop {
            let read = tokio::time::timeout(STALL, object.read_buf(&mut content)).await;
            let read = read.map_err(|_| PlaceError::Unreachable(format!("no progress for {STALL:?}")))?;
            if read.map_err(|error| PlaceError::Unreachable(error.to_string()))? == 0 {
                return Ok(Some(content));
            }
        }
    }

    async fn has(&self, key: String) -> Result<bool, PlaceError> {
        Ok(self.s3.has(&self.name, &key).await?)
    }

    async fn list(&self, prefix: String) -> Result<Vec<String>, PlaceError> {
        let end = format!("{prefix}{}", char::MAX);
        Ok(self.s3.keys(&self.name, &prefix, &end).await?)
    }

    async fn folders(&self, prefix: String) -> Result<Vec<String>, PlaceError> {
        Ok(self.s3.folders(&self.name, &prefix).await?)
    }

    async fn delete(&self, key: String) -> Result<(), PlaceError> {
        Ok(self.s3.delete(&self.name, &key).await?)
    }
}

/// Runs work that blocks, or needs the processor for long. A runtime with one thread is that of a test, whose seed
/// must repeat, so it runs the work in place.
pub async fn blocking<T: Send + 'static, E: ToString + Send + 'static>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, PlaceError> {
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return work().map_err(|error| error.to_string().into());
    }
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| error.to_string())?
        .map_err(|error| error.to_string().into())
}

fn access_key(file: &Path) -> Result<(String, String), PlaceError> {
    let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    let key = text.trim().split_once(':');
    let (id, secret) = key.ok_or_else(|| format!("{}: write the access key as ID:SECRET", file.display()))?;
    Ok((id.to_owned(), secret.to_owned()))
}
