//! Objects in S3. Agents download them through presigned URLs, so that the same HTTP code with the same limits serves
//! S3 and the web.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use aws_sdk_s3::Client;
use aws_sdk_s3::error::ProvideErrorMetadata as _;
use aws_sdk_s3::presigning::PresigningConfig;
use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::ChecksumMode;
use aws_smithy_checksums::ChecksumAlgorithm;
use aws_smithy_checksums::http::{CHECKSUM_ALGORITHMS_IN_PRIORITY_ORDER, HttpChecksum};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;

use crate::{Access, AwsError, chain};

mod account;
#[cfg(test)]
mod failure_tests;
mod objects;
mod small;
mod uploads;

pub use objects::Content;

/// How long a presigned URL is valid; the request must begin in this time.
const GOOD_FOR: Duration = Duration::from_secs(300);
/// Maximum number of S3 buckets whose region is cached.
const BUCKETS_MAX: usize = 1_024;
/// The response header in which S3 names a bucket's region when a request went to another region.
pub const REGION_HEADER: &str = "x-amz-bucket-region";

/// Splits `s3://bucket/key`. The key is taken literally, whatever characters it contains.
pub fn parse(uri: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = uri.split_at_checked(5)?;
    let (bucket, key) = rest.split_once('/')?;
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
    let is_bucket = !bucket.is_empty() && bucket.bytes().all(plain);
    (scheme.eq_ignore_ascii_case("s3://") && is_bucket).then_some((bucket, key))
}

/// Precedes the version id that may follow the key of an S3 object.
const VERSION: &str = "?versionId=";
/// Precedes the ETag that may follow an S3 object's key in place of a version id. The ETag is not sent to S3: it only
/// distinguishes the object from a later one with the same key.
const ETAG: &str = "?etag=";

/// Separates an S3 key from the version id that follows it, if there is one; drops an ETag.
pub fn key_and_version(named: &str) -> (&str, Option<&str>) {
    // A version id is opaque: it may contain `+`, `/` and `=`, for example.
    let plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'?');
    let behind = |mark: &str| {
        named
            .rsplit_once(mark)
            .filter(|(_, rest)| !rest.is_empty() && plain(rest))
    };
    match (behind(VERSION), behind(ETAG)) {
        (Some((key, version)), _) => (key, Some(version)),
        (None, Some((key, _))) => (key, None),
        (None, None) => (named, None),
    }
}

/// A presigned request: anyone who has it can download or store one S3 object for a while, without credentials.
#[derive(Clone, Debug)]
pub struct PresignedRequest {
    /// The object's presigned URL.
    pub url: String,
    /// Headers that must be sent with the request, because the signature covers them.
    pub headers: Vec<(String, String)>,
    /// The AWS region that the request goes to.
    pub region: String,
}

impl PresignedRequest {
    fn of(request: aws_sdk_s3::presigning::PresignedRequest, region: String) -> PresignedRequest {
        let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        PresignedRequest {
            url: request.uri().to_owned(),
            headers: request.headers().map(owned).collect(),
            region,
        }
    }
}

fn good_for() -> Result<PresigningConfig, AwsError> {
    PresigningConfig::expires_in(GOOD_FOR).map_err(|error| AwsError::Refused(error.to_string()))
}

/// Compares S3's checksum of an object with that of the received bytes.
pub struct ChecksumVerifier {
    expected: String,
    came: Box<dyn HttpChecksum>,
}

impl ChecksumVerifier {
    /// Chooses the checksum in the response headers that is fastest to compute. `None` if there is none, or if it is
    /// the checksum of a multipart upload, which is computed from the checksums of the parts.
    pub fn of<'a>(header: impl Fn(&str) -> Option<&'a str>) -> Option<ChecksumVerifier> {
        let mut known = CHECKSUM_ALGORITHMS_IN_PRIORITY_ORDER.iter();
        known.find_map(|name| {
            let expected = header(&format!("x-amz-checksum-{name}")).filter(|sum| !sum.contains('-'))?;
            let came = name.parse::<ChecksumAlgorithm>().ok()?.into_impl();
            let expected = expected.to_owned();
            Some(ChecksumVerifier { expected, came })
        })
    }

    /// Adds these bytes to the running checksum of the received data.
    pub fn add(&mut self, bytes: &[u8]) {
        self.came.update(bytes);
    }

    /// True if the checksum of the received bytes equals S3's checksum, so the object is intact.
    pub fn matches(self) -> bool {
        self.came.header_value() == self.expected.as_str()
    }
}

/// Access to S3 buckets, whatever their region. Each request is safe to repeat, and is tried up to three times.
pub struct Buckets {
    access: Access,
    /// The AWS region that is assumed for a bucket until S3 names another one.
    home: String,
    clients: Mutex<BTreeMap<String, Client>>,
    /// Regions of the buckets that are not in `home`.
    regions: Mutex<BTreeMap<String, String>>,
}

impl Buckets {
    /// Creates access to S3. A bucket is assumed to be in the AWS region `home` until S3 names another one.
    pub fn new(home: &str, access: Access) -> Buckets {
        Buckets {
            access,
            home: home.to_owned(),
            clients: Mutex::default(),
            regions: Mutex::default(),
        }
    }

    /// Presigns a request for an object and its checksum. The key may end with `?versionId=…`. An `?etag=…` at its end
    /// is ignored.
    ///
    /// # Errors
    ///
    /// Why the request cannot be signed. Usually there are no credentials.
    pub async fn url(&self, bucket: &str, key: &str) -> Result<PresignedRequest, AwsError> {
        let region = self.region(bucket);
        let (key, version) = key_and_version(key);
        let request = self.client(&region).await.get_object().bucket(bucket).key(key);
        let request = request.set_version_id(version.map(str::to_owned));
        let request = request.checksum_mode(ChecksumMode::Enabled);
        Ok(PresignedRequest::of(
            request.presigned(good_for()?).await?,
            region,
        ))
    }

    /// Presigns a request that stores an object. S3 takes only the content that has this SHA-256.
    ///
    /// # Errors
    ///
    /// As for [`Buckets::url`].
    pub async fn put_url(
        &self,
        bucket: &str,
        key: &str,
        sha256: &[u8; 32],
    ) -> Result<PresignedRequest, AwsError> {
        let region = self.region(bucket);
        let request = self.client(&region).await.put_object().bucket(bucket).key(key);
        let request = request.checksum_sha256(BASE64_STANDARD.encode(sha256));
        Ok(PresignedRequest::of(
            request.presigned(good_for()?).await?,
            region,
        ))
    }

    /// Uploads an object with its checksum and returns `None`. If the key already exists, returns the existing object
    /// instead. That is this call's own object if the answer to its first try was lost.
    pub async fn put_once(&self, bucket: &str, key: &str, body: &[u8]) -> Result<Option<Bytes>, AwsError> {
        let put = |client: Client| {
            let request = client.put_object().bucket(bucket).key(key).if_none_match("*");
            request.body(ByteStream::from(body.to_vec())).send()
        };
        match self.send(bucket, put).await {
            Ok(_) => Ok(None),
            Err(error) if error.code() == Some("PreconditionFailed") => {
                let first = self.send(bucket, |client| {
                    client.get_object().bucket(bucket).key(key).send()
                });
                let first = first.await?.body.collect().await;
                Ok(Some(
                    first
                        .map_err(|error| AwsError::Unreachable(chain(&error)))?
                        .into_bytes(),
                ))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Writes an object, whether or not it exists.
    pub async fn replace(&self, bucket: &str, key: &str, body: &[u8]) -> Result<(), AwsError> {
        self.write(bucket, key, Bytes::copy_from_slice(body)).await
    }

    /// Stores the region that S3 named for a bucket, so that later requests go there.
    pub fn set_region(&self, bucket: &str, region: &str) {
        let mut regions = lock(&self.regions);
        if regions.len() >= BUCKETS_MAX && !regions.contains_key(bucket) {
            regions.pop_first();
        }
        regions.insert(bucket.to_owned(), region.to_owned());
    }

    fn region(&self, bucket: &str) -> String {
        lock(&self.regions).get(bucket).unwrap_or(&self.home).clone()
    }

    async fn client(&self, region: &str) -> Client {
        if let Some(known) = lock(&self.clients).get(region) {
            return known.clone();
        }
        let config = aws_sdk_s3::config::Builder::from(&self.access.load_with_retries(region).await);
        // A local stand-in for S3 has no host name per bucket, so put the bucket's name into the URL's path.
        let config = config.force_path_style(self.access.endpoint.is_some());
        let client = Client::from_conf(config.build());
        lock(&self.clients).insert(region.to_owned(), client.clone());
        client
    }
}

fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_taken_as_they_are() {
        assert_eq!(
            parse("s3://shelf/a b/ü+%20.jpg"),
            Some(("shelf", "a b/ü+%20.jpg"))
        );
        assert_eq!(parse("S3://shelf/"), Some(("shelf", "")));
        for none in [
            "s3://shelf",
            "s3:///a",
            "s3://a@b/c",
            "https://a/b",
            "s3",
            "ü3://a/b",
        ] {
            assert_eq!(parse(none), None, "{none}");
        }
    }

    #[test]
    fn versions_are_told_from_keys() {
        for (named, key, version) in [
            ("a?b.jpg", "a?b.jpg", None),
            ("a?b.jpg?etag=0a1b-2", "a?b.jpg", None),
            ("a?b.jpg?versionId=IY.v3_-", "a?b.jpg", Some("IY.v3_-")),
            ("a.jpg?versionId=3/L4+rmS=", "a.jpg", Some("3/L4+rmS=")),
            ("a?etag=b c", "a?etag=b c", None),
        ] {
            assert_eq!(key_and_version(named), (key, version));
        }
    }

    #[tokio::test]
    async fn buckets_elsewhere_are_signed_for_there() {
        let keys = Some(("id".to_owned(), "secret".to_owned()));
        let buckets = Buckets::new("eu-west-1", Access { endpoint: None, keys });
        let url = buckets.url("shelf", "a b.jpg").await.expect("it has keys").url;
        assert!(
            url.starts_with("https://shelf.s3.eu-west-1.amazonaws.com/a%20b.jpg?"),
            "{url}"
        );
        buckets.set_region("shelf", "us-east-1");
        let url = buckets.url("shelf", "a b.jpg").await.expect("it has keys").url;
        assert!(url.contains("us-east-1"), "{url}");
    }

    #[tokio::test]
    async fn an_address_for_storing_takes_only_one_content() {
        let keys = Some(("id".to_owned(), "secret".to_owned()));
        let buckets = Buckets::new("eu-west-1", Access { endpoint: None, keys });
        let signed = buckets
            .put_url("shelf", "a", &[0; 32])
            .await
            .expect("it has keys");
        let sum = ("x-amz-checksum-sha256".to_owned(), "A".repeat(43) + "=");
        assert_eq!(signed.headers, [sum]);
        assert!(
            signed.url.contains("SignedHeaders=host%3Bx-amz-checksum-sha256&"),
            "{}",
            signed.url
        );
    }

    #[test]
    fn what_came_damaged_is_told_from_what_came_whole() {
        // The checksum of "123456789", the usual test value for CRCs.
        let headers = [
            ("x-amz-checksum-sha256", "not looked at"),
            ("x-amz-checksum-crc32", "y/Q5Jg=="),
        ];
        let header = |asked: &str| {
            headers
                .iter()
                .find(|(name, _)| *name == asked)
                .map(|(_, verifier)| *verifier)
        };
        for (came, right) in [("123456789", true), ("123456780", false), ("", false)] {
            let mut verifier = ChecksumVerifier::of(header).expect("there is one");
            came.as_bytes().chunks(4).for_each(|part| verifier.add(part));
            assert_eq!(verifier.matches(), right, "{came}");
        }
        assert!(ChecksumVerifier::of(|_| None).is_none());
        assert!(
            ChecksumVerifier::of(|_| Some("y/Q5Jg==-2")).is_none(),
            "of two parts"
        );
    }
}
