//! Notices damaged copies. Start with [`Verified`].

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::{StreamExt as _, TryStreamExt as _};
use rebound_service::backend::{FileError, Name, Parts, SHARDS};

use super::holder::Holder;
use super::{damage, parts};
use crate::telemetry;

/// A holder that verifies what it gives. A copy that was read wrongly twice counts as missing, until a good one takes its
/// place or it reads well again. It is never deleted for that: it may be the last, and the fault may be the reader's.
#[derive(Clone)]
pub struct Verified {
    holder: Arc<dyn Holder>,
    damaged: Arc<Mutex<BTreeSet<Name>>>,
}

impl Verified {
    pub fn of(holder: impl Holder + 'static) -> Arc<dyn Holder> {
        let (holder, damaged) = (Arc::new(holder), Arc::default());
        Arc::new(Verified { holder, damaged })
    }

    fn marks(&self) -> MutexGuard<'_, BTreeSet<Name>> {
        self.damaged.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads a copy to its end, and notes whether it is damaged.
    async fn examine(&self, name: &Name) -> Result<(), FileError> {
        if let Some(parts) = self.holder.get(name).await? {
            let read = parts::verified(name.digest, parts).try_for_each(|_| std::future::ready(Ok(())));
            match read.await {
                Err(FileError::Damaged(_)) => {
                    let is_news = self.marks().insert(name.clone());
                    if is_news {
                        tracing::error!(holder = %self, file = name.path(), "a copy of a file is damaged");
                        damage::leave_note(&*self.holder, name).await;
                    }
                    return Ok(());
                }
                read => read?,
            }
        }
        self.marks().remove(name);
        Ok(())
    }

    /// Examines again the damaged copies that a call is about, and returns those that still are. Another server may have
    /// mended one in a bucket.
    async fn still_damaged(&self, is_meant: impl Fn(&&Name) -> bool) -> BTreeSet<Name> {
        let meant = || BTreeSet::from_iter(self.marks().iter().filter(&is_meant).cloned());
        for name in meant() {
            // One that cannot be read at all stays damaged.
            let _ = self.examine(&name).await;
        }
        meant()
    }
}

#[tonic::async_trait]
impl Holder for Verified {
    async fn put(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        if self.marks().contains(name) {
            self.holder.replace(name, parts).await
        } else {
            self.holder.put(name, parts).await
        }
    }

    async fn url(&self, name: &Name) -> Result<Option<rebound_proto::v1::VersionFileUrlReply>, FileError> {
        self.holder.url(name).await
    }

    async fn put_url(
        &self,
        name: &Name,
    ) -> Result<Option<rebound_proto::v1::VersionFileUrlReply>, FileError> {
        self.holder.put_url(name).await
    }

    async fn replace(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        self.holder.replace(name, parts).await
    }

    async fn get(&self, name: &Name) -> Result<Option<Parts>, FileError> {
        if !self.still_damaged(|one| *one == name).await.is_empty() {
            return Ok(None);
        }
        let (this, own) = (self.clone(), name.clone());
        let look_again = move |error| {
            let (this, name) = (this.clone(), own.clone());
            async move {
                let FileError::Damaged(digest) = error else {
                    return Err(error);
                };
                telemetry::file_failure("damaged");
                this.examine(&name).await?;
                Err(FileError::Unavailable(format!("file {digest} came damaged")))
            }
        };
        let found = self.holder.get(name).await?;
        Ok(found.map(|parts| parts::verified(name.digest, parts).or_else(look_again).boxed()))
    }

    async fn missing(&self, names: Vec<Name>) -> Result<Vec<Name>, FileError> {
        let mut lacking = self.still_damaged(|one| names.contains(one)).await;
        lacking.extend(self.holder.missing(names).await?);
        Ok(lacking.into_iter().collect())
    }

    async fn delete(&self, names: Vec<Name>) -> Result<(), FileError> {
        self.holder.delete(names.clone()).await?;
        self.marks().retain(|name| !names.contains(name));
        Ok(())
    }

    async fn list(&self, shard: Option<u32>) -> Result<Vec<Name>, FileError> {
        let is_in_shard = |one: &&Name| one.upload.map(|id| id.nonce % SHARDS) == shard;
        let damaged = self.still_damaged(is_in_shard).await;
        let mut names = self.holder.list(shard).await?;
        names.retain(|name| !damaged.contains(name));
        Ok(names)
    }

    fn damaged(&self) -> Vec<Name> {
        self.marks().iter().cloned().collect()
    }
}

impl fmt::Display for Verified {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.holder.fmt(f)
    }
}
