//! Folders and a bucket in memory, below the real file store.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use rebound_core::types::{ReplicaId, SECOND};
use rebound_proto::v1;
use rebound_scheduler::drivers::files::{Holder, Holders};
use rebound_service::backend::{ApiError, Digest, FileError, Name, Parts, Spool};
use tokio::sync::watch;

use crate::cluster::Machines;
use crate::device::{Device, Objects, keys};
use crate::process::Process;
use crate::world::{note, wait};

const TIME_LIMIT: u64 = 5 * SECOND;

pub fn parts(content: Bytes) -> Parts {
    stream::iter([Ok(content)]).boxed()
}

pub async fn whole(parts: Parts) -> Result<Bytes, FileError> {
    Ok(parts.try_collect::<Vec<_>>().await?.concat().into())
}

/// A server's own folder, or the bucket.
pub struct Own {
    pub process: Arc<Process>,
    pub device: Arc<Device>,
    pub is_bucket: bool,
}

impl Own {
    async fn call<T>(&self, effect: impl FnOnce(&mut Objects) -> T) -> Result<T, FileError> {
        let done = self.device.call(&self.process, TIME_LIMIT, effect).await;
        done.map_err(FileError::Unavailable)
    }
}

#[async_trait]
impl Holder for Own {
    async fn put(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        if !self.is_bucket && self.call(|all| all.contains_key(&name.path())).await? {
            return Ok(());
        }
        self.replace(name, parts).await
    }

    async fn replace(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        let content = whole(parts).await?;
        if Digest::of(&content) != name.digest {
            return Err(FileError::Damaged(name.digest));
        }
        self.call(|all| all.insert(name.path(), content)).await?;
        note("a copy is stored", name.path());
        let what = name.upload.map_or("store a file", |_| "store a photo");
        self.process.step(what).await;
        Ok(())
    }

    async fn get(&self, name: &Name) -> Result<Option<Parts>, FileError> {
        let found = self.call(|all| all.get(&name.path()).cloned()).await?;
        self.device.gives(&name.path()).map_err(FileError::Unavailable)?;
        Ok(found.map(|content| parts(self.device.as_read(content))))
    }

    async fn missing(&self, mut names: Vec<Name>) -> Result<Vec<Name>, FileError> {
        self.call(|all| names.retain(|name| !all.contains_key(&name.path())))
            .await?;
        Ok(names)
    }

    async fn delete(&self, names: Vec<Name>) -> Result<(), FileError> {
        self.call(|all| {
            for name in names.iter().filter(|name| all.remove(&name.path()).is_some()) {
                let event = name
                    .upload
                    .map_or("an unused file is deleted", |_| "a photo's copy is deleted");
                note(event, name.path());
            }
        })
        .await
    }

    async fn list(&self, shard: Option<u32>) -> Result<Vec<Name>, FileError> {
        let paths = self.call(|all| keys(all, &Name::folder(shard))).await?;
        let meant = paths
            .iter()
            .filter(|path| path.starts_with('~') == shard.is_some());
        Ok(meant.filter_map(|path| Name::at(path)).collect())
    }
}

impl fmt::Display for Own {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_bucket {
            "the bucket"
        } else {
            "this server"
        })
    }
}

/// Another server's folder.
pub struct Peer {
    pub process: Arc<Process>,
    pub machines: Machines,
    pub id: ReplicaId,
}

impl Peer {
    /// Like the real connection, it bounds the time of a call.
    async fn call<T, Answer>(&self, call: impl FnOnce(Arc<dyn Holder>) -> Answer) -> Result<T, FileError>
    where
        Answer: Future<Output = Result<T, FileError>>,
    {
        self.process.runs().await;
        let silent = || FileError::Unavailable(format!("{self} does not answer"));
        let server = self.machines.reach(&self.process, self.id).ok_or_else(silent)?;
        tokio::select! {
            biased;
            answer = call(server.holder.clone()) => answer,
            () = wait(TIME_LIMIT) => Err(silent()),
        }
    }
}

#[async_trait]
impl Holder for Peer {
    async fn put(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        self.call(|other| async move { other.put(name, parts).await })
            .await?;
        self.process.step("copy to another server").await;
        Ok(())
    }

    async fn get(&self, name: &Name) -> Result<Option<Parts>, FileError> {
        let Some(parts) = self.call(|other| async move { other.get(name).await }).await? else {
            return Ok(None);
        };
        Ok(Some(stream::iter([self.call(|_| whole(parts)).await]).boxed()))
    }

    async fn missing(&self, names: Vec<Name>) -> Result<Vec<Name>, FileError> {
        self.call(|other| async move { other.missing(names).await }).await
    }

    async fn delete(&self, names: Vec<Name>) -> Result<(), FileError> {
        self.call(|other| async move { other.delete(names).await }).await
    }

    async fn list(&self, shard: Option<u32>) -> Result<Vec<Name>, FileError> {
        self.call(|other| async move { other.list(shard).await }).await
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "server {}", self.id)
    }
}

/// Holders that never come or go, and always have room.
pub struct Fixed {
    pub all: Vec<Arc<dyn Holder>>,
    pub is_bucket: bool,
    pub changes: watch::Sender<u64>,
}

#[async_trait]
impl Holders for Fixed {
    fn all(&self) -> Vec<Arc<dyn Holder>> {
        self.all.clone()
    }

    fn copies_needed(&self) -> usize {
        self.all.len().min(2)
    }

    fn is_bucket(&self) -> bool {
        self.is_bucket
    }

    fn watch(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn has_room_for_clients(&self, _: &Name) -> Result<(), FileError> {
        Ok(())
    }

    async fn spool(&self, _: &Name) -> Result<Box<dyn Spool>, FileError> {
        Ok(Box::new(Arriving(Vec::new())))
    }

    async fn ask_leader(&self, _: ReplicaId, _: v1::GalleryRequest) -> Result<v1::GalleryReply, ApiError> {
        Err(ApiError::unavailable("the worker must ask the leader itself"))
    }
}

struct Arriving(Vec<u8>);

#[async_trait]
impl Spool for Arriving {
    async fn write(&mut self, part: Bytes) -> Result<(), FileError> {
        self.0.extend(part);
        Ok(())
    }

    async fn read(self: Box<Self>) -> Result<Vec<u8>, FileError> {
        Ok(self.0)
    }
}
