//! What the file store stands on: places that hold copies of files. Start with [`Holders`].

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use rebound_core::types::ReplicaId;
use rebound_proto::v1;
use rebound_service::backend::{ApiError, FileError, Name, Parts, Spool};
use tokio::sync::watch;

/// Longest silence while a file is sent to another server, and the time limit for listing all its files.
pub(super) const COPY_TIMEOUT: Duration = Duration::from_secs(120);

/// A place with copies of files: a server's folder, or a bucket. Each call ends in bounded time.
#[tonic::async_trait]
pub trait Holder: Display + Send + Sync {
    /// Verifies and stores a file, and returns when it is safe here. May do nothing if the holder has the file.
    async fn put(&self, name: &Name, parts: Parts) -> Result<(), FileError>;
    /// Like [`Holder::put`], but takes the place of a copy that the holder has.
    async fn replace(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        self.put(name, parts).await
    }
    /// A file's content; `None` if the holder lacks it.
    async fn get(&self, name: &Name) -> Result<Option<Parts>, FileError>;
    /// A signed address at which anybody can download the file for a while, if the holder has such addresses.
    async fn url(&self, _name: &Name) -> Result<Option<v1::VersionFileUrlReply>, FileError> {
        Ok(None)
    }
    /// Like [`Holder::url`], for storing the file. The address takes no other content.
    async fn put_url(&self, _name: &Name) -> Result<Option<v1::VersionFileUrlReply>, FileError> {
        Ok(None)
    }
    /// Those of one environment's files that the holder lacks.
    async fn missing(&self, names: Vec<Name>) -> Result<Vec<Name>, FileError>;
    /// Deletes files of one environment.
    async fn delete(&self, names: Vec<Name>) -> Result<(), FileError>;
    /// The uploaded photos that the holder has in this shard; without one, all its other files.
    async fn list(&self, shard: Option<u32>) -> Result<Vec<Name>, FileError>;
    /// The copies that this server has found damaged there. All other calls take them for missing.
    fn damaged(&self) -> Vec<Name> {
        Vec::new()
    }
}

/// The holders that one server reaches, and its own disk.
#[tonic::async_trait]
pub trait Holders: Send + Sync {
    /// At least one. The first is asked first. Each verifies what it gives.
    fn all(&self) -> Vec<Arc<dyn Holder>>;
    /// How many of them must have a file before it counts as stored.
    fn copies_needed(&self) -> usize;
    /// True if the only holder is a bucket, which bills each list.
    fn is_bucket(&self) -> bool;
    /// Changes when holders come or go.
    fn watch(&self) -> watch::Receiver<u64>;
    /// Fails if the room that is left is needed for galleries: without them, no photo is read.
    fn has_room_for_clients(&self, name: &Name) -> Result<(), FileError>;
    /// An empty temporary file for a photo of the environment of `name`.
    async fn spool(&self, name: &Name) -> Result<Box<dyn Spool>, FileError>;
    /// Passes a worker's question on to the leader, on the connection for files.
    async fn ask_leader(
        &self,
        leader: ReplicaId,
        request: v1::GalleryRequest,
    ) -> Result<v1::GalleryReply, ApiError>;
}
