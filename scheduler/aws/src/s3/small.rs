//! Requests for objects that fit into memory, and for the folders of a bucket.

use aws_sdk_s3::Client;
use aws_sdk_s3::error::ProvideErrorMetadata as _;
use aws_sdk_s3::types::ServerSideEncryption;
use bytes::Bytes;

use super::Buckets;
use super::uploads::Upload;
use crate::AwsError;

impl Buckets {
    /// Like [`Buckets::replace`], without a copy of the content.
    pub async fn write(&self, bucket: &str, key: &str, content: Bytes) -> Result<(), AwsError> {
        let upload = Upload::default();
        let put = |client: Client| {
            let request = client.put_object().bucket(bucket).key(key);
            let request = request.body(content.clone().into()).customize();
            request.config_override(upload.config()).send()
        };
        upload.watch(self.send(bucket, put)).await
    }

    /// Writes an object that S3 encrypts with a key of KMS, unless the object exists.
    pub async fn write_secret_once(
        &self,
        bucket: &str,
        key: &str,
        content: Bytes,
        kms_key: &str,
    ) -> Result<(), AwsError> {
        let put = |client: Client| {
            let request = client.put_object().bucket(bucket).key(key).if_none_match("*");
            let request = request.server_side_encryption(ServerSideEncryption::AwsKms);
            request.ssekms_key_id(kms_key).body(content.clone().into()).send()
        };
        match self.send(bucket, put).await {
            Ok(answer) if answer.server_side_encryption == Some(ServerSideEncryption::AwsKms) => Ok(()),
            Ok(_) => {
                self.delete(bucket, key).await?;
                Err(AwsError::Refused(
                    "this S3 server does not encrypt with KMS".to_owned(),
                ))
            }
            Err(error) if error.code() == Some("PreconditionFailed") => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The names of the folders right below `prefix`, which is empty or ends with `/`.
    pub async fn folders(&self, bucket: &str, prefix: &str) -> Result<Vec<String>, AwsError> {
        let (mut names, mut next) = (Vec::new(), None);
        loop {
            let request = |client: Client| {
                let request = client.list_objects_v2().bucket(bucket).prefix(prefix);
                request.delimiter("/").set_continuation_token(next.clone()).send()
            };
            let page = self.send(bucket, request).await?;
            let found = page
                .common_prefixes()
                .iter()
                .filter_map(|one| Some(one.prefix()?.strip_prefix(prefix)?.strip_suffix('/')?.to_owned()));
            names.extend(found);
            next = page.next_continuation_token;
            if next.is_none() {
                return Ok(names);
            }
        }
    }
}
