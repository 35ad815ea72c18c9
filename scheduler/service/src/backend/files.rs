//! The file store as the service sees it. Start with [`FileStore`] and [`Name`].

use std::collections::BTreeMap;
use std::str::FromStr;
use std::{fmt, io};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::BoxStream;
use percent_encoding::percent_decode_str;
use rebound_core::query::ListKeptUploads;
use rebound_core::reply::RequestError;
use rebound_core::state::uploads::{Fate, UploadId, UploadedFile};
use rebound_core::types::{Caller, ReplicaId, Time};
use rebound_proto::v1;
use rebound_text::{Keep, path_segment};
use ring::digest::{Context, SHA256};

use super::node::NodeError;
use crate::error::{ApiError, ErrorCode};

/// Largest file, in bytes.
pub const FILE_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// Maximum number of digests in one message.
pub const DIGESTS_MAX: usize = 1_000;
/// The folder with uploaded photos. No environment's folder has its name, and in S3 it sorts after them all.
pub const UPLOADS_FOLDER: &str = "~uploads";
/// Uploaded photos are spread evenly over this many subfolders, so that they can be listed in parts.
pub const SHARDS: u32 = 64;

/// The content of a file, part by part. The file is whole only if the stream ends without an error.
pub type Parts = BoxStream<'static, Result<Bytes, FileError>>;

/// Keeps pictures, galleries and other content that is too large for the log. It deletes a file that nothing has referred
/// to for some hours, so put files and ask for missing ones on the leader, and refer to them soon.
#[async_trait]
pub trait FileStore: Send + Sync {
    /// Stores a file, and returns when it would survive the loss of a server.
    async fn put(&self, name: &Name, parts: Parts) -> Result<(), FileError>;
    /// Like [`FileStore::put`], but leaves the last room to galleries.
    async fn put_for_client(&self, name: &Name, parts: Parts) -> Result<(), FileError>;
    /// A place on this server's disk for a photo that arrives. Fails if uploads have no room.
    async fn spool(&self, environment: &str) -> Result<Box<dyn Spool>, FileError>;
    /// Like [`FileStore::put`], for an uploaded photo and on any server. Leaves no file if it fails.
    async fn put_upload(&self, name: &Name, content: Bytes) -> Result<(), FileError>;
    /// Stores a lost file again, in the place of damaged copies. Returns when at least one holder has it.
    async fn put_back(&self, name: &Name, content: Bytes) -> Result<(), FileError>;
    /// True if a file would survive the loss of a server.
    async fn is_safe(&self, name: &Name) -> Result<bool, FileError>;
    /// Deletes uploaded photos of one environment now. The sweep deletes the copies that this call does not reach.
    async fn discard(&self, names: Vec<Name>);
    /// A file's content, from another server if this one lacks it.
    async fn get(&self, name: &Name) -> Result<Parts, FileError>;
    /// Where a worker can download a file without a server; `None` unless the store is in S3.
    async fn url(&self, name: &Name) -> Result<Option<v1::VersionFileUrlReply>, FileError>;
    /// Where a client can store a file without a server; `None` if it cannot. Before anything refers to the file, call
    /// [`FileStore::announce`].
    async fn put_url(&self, name: &Name) -> Result<Option<v1::VersionFileUrlReply>, FileError>;
    /// Those of the files that no server has.
    async fn missing(&self, environment: &str, digests: &[String]) -> Result<Vec<String>, FileError>;
    /// Those of the files that must be sent, because they are missing or would not survive the loss of a server.
    async fn unsafe_or_missing(
        &self,
        environment: &str,
        digests: &[String],
    ) -> Result<Vec<String>, FileError>;
    /// Tells the leader's backups of a new file, which may have been stored through another server.
    fn announce(&self, name: Name);
    /// Has a file deleted soon, unless something still refers to it.
    async fn retire(&self, name: Name);
    /// On the leader: how many files the state names and the store lacks, and a sentence for at most `max` of them.
    fn losses(&self, max: usize) -> (usize, Vec<String>);
    /// How many files were stored through this server since it started.
    fn puts(&self) -> u64;
    /// Passes a worker's question on to the leader, on the connection for files.
    async fn ask_leader(
        &self,
        leader: ReplicaId,
        request: v1::GalleryRequest,
    ) -> Result<v1::GalleryReply, ApiError>;
}

/// Holds a photo while it arrives, in memory or in a temporary file. Dropping it frees both.
#[async_trait]
pub trait Spool: Send {
    /// Appends a part. Fails if uploads have no room for it.
    async fn write(&mut self, part: Bytes) -> Result<(), FileError>;
    /// All that was written.
    async fn read(self: Box<Self>) -> Result<Vec<u8>, FileError>;
}

/// Tells the file store which uploaded photos it must keep.
#[async_trait]
pub trait UploadFates: Send + Sync {
    /// The fate of each of these files.
    async fn of(&self, files: Vec<UploadId>) -> Result<Vec<Fate>, RequestError>;
    /// A number that grows whenever a photo is deleted; `None` while the cluster takes no uploads.
    async fn deletions(&self) -> Result<Option<u64>, RequestError>;
    /// One name for each deletion since that number was `count`; `None` if some are not known.
    async fn deleted_after(&self, count: u64) -> Result<Option<Vec<Name>>, RequestError>;
    /// A page of the files that the state keeps, and the query for the next page.
    async fn kept(&self, page: ListKeptUploads)
    -> Result<(Vec<Name>, Option<ListKeptUploads>), RequestError>;
}

/// Tells the file store and the backups which files they must keep.
#[async_trait]
pub trait FileUsage: UploadFates {
    /// The environments that may refer to files.
    async fn environments(&self) -> Result<Vec<String>, NodeError>;
    /// The files that an environment refers to, without uploaded photos.
    async fn used(&self, environment: &str) -> Result<UsedFiles, NodeError>;
}

/// For each file: what an alarm about its loss calls it, or `None` if nobody would miss it.
pub type UsedFiles = BTreeMap<Digest, Option<&'static str>>;

/// Why a call of the file store failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum FileError {
    /// The request breaks a rule.
    #[error("{0}")]
    Invalid(String),
    /// The environment has no such file.
    #[error("there is no file {0}")]
    Missing(Digest),
    /// The content is not the file's.
    #[error("content: its sha256 is not {0}")]
    Damaged(Digest),
    /// A quota or the disk has no room for the file.
    #[error("the file store is full: {0}")]
    Full(String),
    /// A disk, another server or S3 has failed. The call may succeed later.
    #[error("the file store is unavailable: {0}")]
    Unavailable(String),
}

impl From<io::Error> for FileError {
    fn from(error: io::Error) -> FileError {
        FileError::Unavailable(error.to_string())
    }
}

impl From<FileError> for ApiError {
    fn from(error: FileError) -> ApiError {
        use v1::refusal::Kind;
        let (code, kind) = match error {
            FileError::Invalid(_) | FileError::Damaged(_) => (ErrorCode::InvalidArgument, Kind::Rejected),
            FileError::Missing(_) => (ErrorCode::NotFound, Kind::NotFound),
            FileError::Full(_) => (ErrorCode::ResourceExhausted, Kind::Quota),
            FileError::Unavailable(_) => (ErrorCode::Unavailable, Kind::Unknown),
        };
        let refusal = v1::Refusal {
            kind: kind.into(),
            message: error.to_string(),
            ..Default::default()
        };
        ApiError::new(code, error.to_string()).with_details(refusal)
    }
}

/// The sha256 of a file's content. As text, it is 64 lower-case hex digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// The digest of this content.
    pub fn of(content: &[u8]) -> Digest {
        let mut hasher = Digest::hasher();
        hasher.update(content);
        hasher.into()
    }

    /// For content that comes in parts. Unlike `sha2`, `ring` uses vector instructions where a processor has none for SHA.
    pub fn hasher() -> Context {
        Context::new(&SHA256)
    }
}

impl From<Context> for Digest {
    fn from(hasher: Context) -> Digest {
        Digest(hasher.finish().as_ref().try_into().expect("sha256 has 32 bytes"))
    }
}

impl FromStr for Digest {
    type Err = FileError;

    fn from_str(text: &str) -> Result<Digest, FileError> {
        let mut bytes = [0; 32];
        if hex::decode_to_slice(text, &mut bytes).is_err()
            || text.bytes().any(|byte| byte.is_ascii_uppercase())
        {
            return Err(FileError::Invalid(
                "digest: must be a sha256 in 64 lower-case hex digits".to_owned(),
            ));
        }
        Ok(Digest(bytes))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// The name of a file: its environment and its digest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Name {
    pub environment: String,
    pub digest: Digest,
    /// Set for an uploaded photo. Its digest alone does not find it.
    pub upload: Option<UploadId>,
}

impl Name {
    /// Checks the environment's name.
    pub fn new(environment: &str, digest: Digest) -> Result<Name, FileError> {
        let caller = Caller {
            environment: environment.to_owned(),
            ..Caller::default()
        };
        rebound_core::validate::caller(&caller)
            .map_err(|rejected| FileError::Invalid(rejected.to_string()))?;
        Ok(Name {
            environment: caller.environment,
            digest,
            upload: None,
        })
    }

    /// The name of an uploaded photo.
    pub fn of_upload(environment: &str, file: UploadedFile) -> Result<Name, FileError> {
        let upload = Some(file.id);
        Name::new(environment, Digest(file.digest)).map(|name| Name { upload, ..name })
    }

    /// The uploaded photo that this name stands for, if it is one.
    pub fn uploaded(&self) -> Option<UploadedFile> {
        let digest = self.digest.0;
        self.upload.map(|id| UploadedFile { id, digest })
    }

    /// What names the file in its environment: `DIGEST`, or `UPLOAD-DIGEST` for an uploaded photo.
    pub fn key(&self) -> String {
        match self.upload {
            Some(UploadId { at, nonce, bytes }) => {
                format!("{:016x}{nonce:08x}{bytes:08x}-{}", at.0, self.digest)
            }
            None => self.digest.to_string(),
        }
    }

    /// The file with this [`key`](Self::key). Calls that take a digest from a client must not use this.
    pub fn of_key(environment: &str, key: &str) -> Result<Name, FileError> {
        let Some((upload, digest)) = key.split_once('-') else {
            return Name::new(environment, key.parse()?);
        };
        let wrong = |_| FileError::Invalid("digest: names no uploaded photo".to_owned());
        let upload = u128::from_str_radix(upload, 16).map_err(wrong)?;
        let id = UploadId {
            at: Time((upload >> 64) as u64),
            nonce: (upload >> 32) as u32,
            bytes: upload as u32,
        };
        let Digest(digest) = digest.parse()?;
        Name::of_upload(environment, UploadedFile { id, digest })
    }

    /// The files of one environment with these [keys](Self::key).
    pub fn of_keys(environment: &str, keys: &[String]) -> Result<Vec<Name>, FileError> {
        keys.iter().map(|key| Name::of_key(environment, key)).collect()
    }

    /// The folder with the environments' folders, with `/` at its end: that of a shard of uploads, or else the top.
    pub fn folder(shard: Option<u32>) -> String {
        shard
            .map(|shard| format!("{UPLOADS_FOLDER}/{shard:02}/"))
            .unwrap_or_default()
    }

    /// The names of these files of one environment.
    pub fn all(environment: &str, digests: &[String]) -> Result<Vec<Name>, FileError> {
        digests
            .iter()
            .map(|digest| Name::new(environment, digest.parse()?))
            .collect()
    }

    /// The file's digest.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// The file's path in a server's folder, and its key after the prefix in S3: `ENVIRONMENT/DIGEST`, or
    /// `~uploads/SHARD/ENVIRONMENT/UPLOAD-DIGEST`.
    pub fn path(&self) -> String {
        let folder = Name::folder(self.upload.map(|id| id.nonce % SHARDS));
        let environment = path_segment(&self.environment, Keep::Plain);
        format!("{folder}{environment}/{}", self.key())
    }

    /// The file with this [`path`](Self::path); `None` if the store would not write such a path.
    pub fn at(path: &str) -> Option<Name> {
        let mut segments = path.rsplit('/');
        let (key, environment) = (segments.next()?, segments.next()?);
        let environment = percent_decode_str(environment).decode_utf8().ok()?;
        let name = Name::of_key(&environment, key).ok()?;
        (name.path() == path).then_some(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_environment_stays_in_a_folder_of_its_own() {
        let digest = Digest::of(b"");
        for (environment, folder) in [
            ("north-1", "north-1"),
            ("..", "%2E%2E"),
            ("a/b", "a%2Fb"),
            ("%", "%25"),
        ] {
            let name = Name::new(environment, digest).unwrap();
            assert_eq!(name.path(), format!("{folder}/{digest}"));
            assert_eq!(Name::at(&name.path()), Some(name));
        }
        assert!(Name::new("", digest).is_err());
    }

    #[test]
    fn no_digest_finds_an_uploaded_photo() {
        let (at, Digest(digest)) = (Time(1_800_000_000_000_000), Digest::of(b""));
        let id = UploadId {
            at,
            nonce: SHARDS + 5,
            bytes: 640_000,
        };
        let name = Name::of_upload("north", UploadedFile { id, digest }).unwrap();
        assert_eq!(name.path(), format!("~uploads/05/north/{}", name.key()));
        assert_eq!(Name::at(&name.path()), Some(name.clone()));
        assert_eq!(Name::at(&format!("north/{}", name.key())), None);
        assert!(Name::all("north", &[name.key()]).is_err());
    }

    #[test]
    fn other_paths_are_not_files_of_the_store() {
        let digest = Digest::of(b"").to_string();
        let upper = digest.to_uppercase();
        for path in [
            format!("a/b/{digest}"),
            format!("a.b/{digest}"),
            format!("a/{upper}"),
            "a/ab".into(),
            digest,
        ] {
            assert_eq!(Name::at(&path), None, "{path}");
        }
    }
}
