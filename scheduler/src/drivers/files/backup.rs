//! The file store as backups use it: they list it, follow what is put into it, and fill it after a restore.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use rebound_service::backend::{FileError, FileUsage, Name, NodeError, Parts};
use tokio::sync::broadcast;

use super::bucket::Bucket;
use super::folder::Folder;
use super::holder::Holder;
use super::{Files, parts, uploads};
use crate::config::Config;

impl Files {
    /// The uploaded photos in this shard; without one, all other files.
    pub async fn list(&self, shard: Option<u32>) -> Result<BTreeSet<Name>, FileError> {
        let holders = self.holders();
        let (mut names, mut errors) = (BTreeSet::new(), Vec::new());
        for list in join_all(holders.iter().map(|holder| holder.list(shard))).await {
            match list {
                Ok(list) => names.extend(list),
                Err(error) => errors.push(error),
            }
        }
        self.heard_enough(errors).map(|()| names)
    }

    /// Like [`Self::list`] without a shard, but asks no other server.
    pub async fn list_own(&self) -> Result<BTreeSet<Name>, FileError> {
        let own = self.holders().remove(0);
        Ok(own.list(None).await?.into_iter().collect())
    }

    /// A file's content; `None` if the store lacks it.
    pub async fn content(&self, name: &Name) -> Result<Option<Parts>, FileError> {
        match self.find(name).await {
            Err(FileError::Missing(_)) => Ok(None),
            found => found.map(Some),
        }
    }

    /// The files that are stored through this server or announced to it from now on, without new uploads.
    pub fn watch_puts(&self) -> broadcast::Receiver<Name> {
        self.0.stored.subscribe()
    }
}

/// Those of the files that the state names, whether or not the store has them. `in_doubt` decides where a damaged
/// document hides that.
pub async fn in_use(
    names: BTreeSet<Name>,
    usage: &dyn FileUsage,
    in_doubt: impl Fn(&&Name) -> bool,
) -> Result<BTreeSet<Name>, NodeError> {
    let others = Vec::from_iter(names.iter().filter(|name| name.upload.is_none()).cloned());
    let mut named = uploads::sort(names, usage).await?.keep;
    let environments = Vec::from_iter(others.chunk_by(|a, b| a.environment == b.environment));
    for names in environments {
        match usage.used(&names[0].environment).await {
            Ok(used) => named.extend(
                names
                    .iter()
                    .filter(|name| used.contains_key(&name.digest))
                    .cloned(),
            ),
            Err(NodeError::Unreadable(_)) => named.extend(names.iter().filter(&in_doubt).cloned()),
            Err(why) => return Err(why),
        }
    }
    Ok(named)
}

/// The file store of a server that does not run yet: its bucket, or else its own folder.
pub struct OfflineFiles(Box<dyn Holder>);

impl OfflineFiles {
    /// Opens the store. Blocks. No quota holds: a restore to an earlier time brings later files too, until the sweep.
    pub fn open(config: &Config) -> Result<OfflineFiles, FileError> {
        let folder = Arc::new(Folder::open(&config.data_dir, &config.files.without_quotas())?);
        Ok(OfflineFiles(match Bucket::of(config, &folder) {
            Some(bucket) => Box::new(bucket),
            None => Box::new(folder),
        }))
    }

    /// Like [`Files::list`].
    pub async fn list(&self, shard: Option<u32>) -> Result<BTreeSet<Name>, FileError> {
        Ok(self.0.list(shard).await?.into_iter().collect())
    }

    /// Stores a file.
    pub async fn put(&self, name: &Name, content: Bytes) -> Result<(), FileError> {
        self.0.put(name, parts::of_bytes(content)).await
    }
}
