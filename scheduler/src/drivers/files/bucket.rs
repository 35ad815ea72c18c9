//! Copies of files in S3.

use std::fmt;
use std::sync::Arc;

use futures_util::stream::iter;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use rebound_aws::s3::{Buckets, PresignedRequest};
use rebound_aws::{Access, AwsError};
use rebound_proto::v1::VersionFileUrlReply;
use rebound_service::backend::{FileError, Name, Parts, UPLOADS_FOLDER};
use tokio::sync::OnceCell;

use super::folder::Folder;
use super::holder::Holder;
use super::parts;
use crate::config::{Config, parse_bucket};

/// How many requests to S3 are made at once for a list of files.
const S3_REQUESTS: usize = 32;

/// The object with which servers test the bucket. No file has such a name.
const TEST_OBJECT: &str = "~test";

/// A place in S3.
pub struct Bucket {
    buckets: Buckets,
    name: String,
    /// Empty, or ends with `/`.
    prefix: String,
    /// Where a file is verified before it is uploaded.
    folder: Arc<Folder>,
    /// Set once S3 has told the bucket's region, for which addresses must be signed.
    located: OnceCell<()>,
}

impl Bucket {
    /// The bucket that holds the files, if there is one.
    pub fn of(config: &Config, folder: &Arc<Folder>) -> Option<Bucket> {
        let (name, prefix) = parse_bucket(config.files.bucket.as_deref()?)?;
        Some(Bucket {
            buckets: Buckets::new(config.cloud.home(), Access::or_local(config.cloud.socket())),
            name,
            prefix,
            folder: folder.clone(),
            located: OnceCell::new(),
        })
    }

    /// Fails if the bucket takes no object.
    pub async fn test_writes(&self) -> Result<(), String> {
        let key = format!("{}{TEST_OBJECT}", self.prefix);
        let written = self
            .buckets
            .replace(&self.name, &key, b"servers test the bucket with this object\n")
            .await;
        written.map_err(|why| format!("S3: {why}"))
    }

    /// Fails if the bucket gives no object. One that is missing is an answer too.
    pub async fn test_reads(&self) -> Result<(), String> {
        let key = format!("{}{TEST_OBJECT}", self.prefix);
        let read = self.buckets.download(&self.name, &key).await;
        read.map(drop).map_err(|why| format!("S3: {why}"))
    }

    fn key(&self, name: &Name) -> String {
        format!("{}{}", self.prefix, name.path())
    }

    /// Runs `sign` once the bucket's region is known.
    async fn signed(
        &self,
        key: &str,
        sign: impl Future<Output = Result<PresignedRequest, AwsError>>,
    ) -> Result<Option<VersionFileUrlReply>, FileError> {
        let locate = async || s3(self.buckets.has(&self.name, key)).await.map(drop);
        self.located.get_or_try_init(locate).await?;
        let signed = s3(sign).await?;
        Ok(Some(VersionFileUrlReply {
            url: signed.url,
            headers: signed.headers.into_iter().collect(),
        }))
    }
}

#[tonic::async_trait]
impl Holder for Bucket {
    async fn put(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        let (received, key) = (
            self.folder.receive(name, parts).await?.written().await?,
            self.key(name),
        );
        s3(self.buckets.upload(&self.name, &key, &received.path)).await
    }

    async fn get(&self, name: &Name) -> Result<Option<Parts>, FileError> {
        let content = s3(self.buckets.download(&self.name, &self.key(name))).await?;
        Ok(content.map(parts::of_reader))
    }

    async fn url(&self, name: &Name) -> Result<Option<VersionFileUrlReply>, FileError> {
        let key = self.key(name);
        self.signed(&key, self.buckets.url(&self.name, &key)).await
    }

    async fn put_url(&self, name: &Name) -> Result<Option<VersionFileUrlReply>, FileError> {
        let key = self.key(name);
        self.signed(&key, self.buckets.put_url(&self.name, &key, &name.digest.0))
            .await
    }

    async fn missing(&self, names: Vec<Name>) -> Result<Vec<Name>, FileError> {
        let lacks = |name: Name| async move {
            let has = s3(self.buckets.has(&self.name, &self.key(&name))).await?;
            Ok::<_, FileError>((!has).then_some(name))
        };
        let lacking = iter(names).map(lacks).buffered(S3_REQUESTS);
        let lacking = lacking.try_collect::<Vec<_>>().boxed().await?;
        Ok(lacking.into_iter().flatten().collect())
    }

    async fn delete(&self, names: Vec<Name>) -> Result<(), FileError> {
        let delete = |name: Name| async move { s3(self.buckets.delete(&self.name, &self.key(&name))).await };
        let deleted = iter(names).map(delete).buffered(S3_REQUESTS);
        deleted.try_collect().boxed().await
    }

    async fn list(&self, shard: Option<u32>) -> Result<Vec<Name>, FileError> {
        let prefix = format!("{}{}", self.prefix, Name::folder(shard));
        let end = format!("{prefix}{UPLOADS_FOLDER}");
        let keys = s3(self.buckets.keys(&self.name, &prefix, &end)).await?;
        let name = |key: &String| Name::at(key.strip_prefix(&self.prefix)?);
        Ok(keys.iter().filter_map(name).collect())
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.name, self.prefix)
    }
}

/// Each request has a time limit of its own, also each page of a list.
async fn s3<T>(request: impl Future<Output = Result<T, AwsError>>) -> Result<T, FileError> {
    let answer = request.await;
    answer.map_err(|why| FileError::Unavailable(format!("S3: {why}")))
}
