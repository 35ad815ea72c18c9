//! The buckets of the whole account.

use std::collections::BTreeMap;

use aws_sdk_s3::error::ProvideErrorMetadata as _;

use super::Buckets;
use crate::AwsError;

/// Most buckets in one page. S3 names their regions only if the request has such a limit.
const PAGE: i32 = 1_000;

impl Buckets {
    /// The name of each bucket, with its region if S3 names one. Fails if there are more than `max`.
    pub async fn all(&self, max: usize) -> Result<Vec<(String, Option<String>)>, AwsError> {
        let request = self.client(&self.home).await.list_buckets();
        let (mut buckets, mut all) = (
            request.into_paginator().page_size(PAGE).items().send(),
            Vec::new(),
        );
        while let Some(bucket) = buckets.try_next().await? {
            if all.len() == max {
                return Err(AwsError::Refused(format!("there are more than {max}")));
            }
            let name = bucket.name.unwrap_or_default();
            if let Some(region) = &bucket.bucket_region {
                self.set_region(&name, region);
            }
            all.push((name, bucket.bucket_region));
        }
        Ok(all)
    }

    /// A bucket's tags, by name.
    pub async fn tags(&self, bucket: &str) -> Result<BTreeMap<String, String>, AwsError> {
        let found = self.send(bucket, |client| client.get_bucket_tagging().bucket(bucket).send());
        match found.await {
            Ok(found) => Ok(found
                .tag_set
                .into_iter()
                .map(|tag| (tag.key, tag.value))
                .collect()),
            Err(error) if error.code() == Some("NoSuchTagSet") => Ok(BTreeMap::new()),
            Err(error) => Err(error.into()),
        }
    }
}
