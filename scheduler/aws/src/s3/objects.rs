//! Uploads, downloads, lists and deletes objects that need not fit into memory.

use std::ops::ControlFlow;

use std::path::Path;
use std::pin::Pin;

use aws_sdk_s3::Client;
use aws_sdk_s3::error::SdkError;
use aws_sdk_s3::primitives::ByteStream;
use tokio::io::AsyncRead;

use super::uploads::Upload;
use super::{Buckets, REGION_HEADER};
use crate::AwsError;

/// The content of an object, which arrives as it is read.
pub type Content = Pin<Box<dyn AsyncRead + Send>>;

impl Buckets {
    /// Uploads a file. It replaces an object with the same key.
    pub async fn upload(&self, bucket: &str, key: &str, path: &Path) -> Result<(), AwsError> {
        let upload = &Upload::default();
        let request = |client: Client| async move {
            let body = ByteStream::from_path(path)
                .await
                .map_err(SdkError::construction_failure)?;
            client
                .put_object()
                .bucket(bucket)
                .key(key)
                .body(body)
                .customize()
                .config_override(upload.config())
                .send()
                .await
        };
        upload.watch(self.send(bucket, request)).await
    }

    /// The content of an object; `None` if there is none with this key.
    pub async fn download(&self, bucket: &str, key: &str) -> Result<Option<Content>, AwsError> {
        match self
            .send(bucket, |client| {
                client.get_object().bucket(bucket).key(key).send()
            })
            .await
        {
            Ok(object) => Ok(Some(Box::pin(object.body.into_async_read()))),
            Err(error)
                if error
                    .as_service_error()
                    .is_some_and(|error| error.is_no_such_key()) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// True if there is an object with this key.
    pub async fn has(&self, bucket: &str, key: &str) -> Result<bool, AwsError> {
        match self
            .send(bucket, |client| {
                client.head_object().bucket(bucket).key(key).send()
            })
            .await
        {
            Ok(_) => Ok(true),
            Err(error) if error.as_service_error().is_some_and(|error| error.is_not_found()) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Deletes an object, if there is one with this key.
    pub async fn delete(&self, bucket: &str, key: &str) -> Result<(), AwsError> {
        let deleted = self.send(bucket, |client| {
            client.delete_object().bucket(bucket).key(key).send()
        });
        deleted.await.map(drop).map_err(AwsError::from)
    }

    /// All keys that begin with `prefix`, and sort before `end`. Later ones are not even requested.
    pub async fn keys(&self, bucket: &str, prefix: &str, end: &str) -> Result<Vec<String>, AwsError> {
        let mut keys: Vec<String> = Vec::new();
        let take = |page| {
            keys.extend(page);
            match keys.last() {
                Some(last) if last.as_str() >= end => ControlFlow::Break(()),
                _ => ControlFlow::Continue(()),
            }
        };
        self.each_page(bucket, prefix, take).await?;
        keys.retain(|key| key.as_str() < end);
        Ok(keys)
    }

    /// Gives the keys that begin with `prefix` to `take`, in order and up to 1 000 at a time, until it has enough.
    pub async fn each_page(
        &self,
        bucket: &str,
        prefix: &str,
        mut take: impl FnMut(Vec<String>) -> ControlFlow<()>,
    ) -> Result<(), AwsError> {
        let mut next = None;
        loop {
            let request = |client: Client| {
                let request = client.list_objects_v2().bucket(bucket).prefix(prefix);
                request.set_continuation_token(next.clone()).send()
            };
            let page = self.send(bucket, request).await?;
            let keys = page
                .contents
                .into_iter()
                .flatten()
                .filter_map(|object| object.key);
            next = page.next_continuation_token;
            if take(keys.collect()).is_break() || next.is_none() {
                return Ok(());
            }
        }
    }

    /// Sends a request. If S3 answers that the bucket is in another region, sends it again there.
    #[expect(clippy::result_large_err, reason = "callers match on the SDK's own error")]
    pub(super) async fn send<A, E, Sent>(
        &self,
        bucket: &str,
        request: impl Fn(Client) -> Sent,
    ) -> Result<A, SdkError<E>>
    where
        Sent: Future<Output = Result<A, SdkError<E>>>,
    {
        let region = self.region(bucket);
        let answer = request(self.client(&region).await).await;
        let refusal = answer.as_ref().err().and_then(SdkError::raw_response);
        let named = refusal.and_then(|refusal| refusal.headers().get(REGION_HEADER));
        let Some(elsewhere) = named.filter(|named| *named != region).map(str::to_owned) else {
            return answer;
        };
        drop(answer);
        self.set_region(bucket, &elsewhere);
        request(self.client(&elsewhere).await).await
    }
}
