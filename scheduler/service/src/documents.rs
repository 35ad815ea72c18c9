//! How a server reads and writes documents, and the state around them, in its own name. Start with
//! [`DocumentStore::open`] and [`DocumentStore::put`].

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use rebound_core::command::{Finish, Part};
use rebound_core::limits::LIST_MAX;
use rebound_core::query::{GetDocument, ListDocuments, ListRevisions, Query};
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::Document;
use rebound_core::types::{Caller, ReplicaId};
use rebound_core::write::Write;
use serde::de::DeserializeOwned;

use crate::backend::{Consistency, Load, Node, NodeError, Origin, Revision};

mod damage;

pub use damage::unless_damaged;

/// zstd's level for documents: they are small, and speed counts.
pub const LEVEL: i32 = 3;

/// The documents of all environments. Reads and writes succeed only while this server leads.
#[derive(Clone)]
pub struct DocumentStore {
    node: Arc<dyn Node>,
    server: ReplicaId,
    damage: Arc<damage::Damage>,
}

impl DocumentStore {
    pub fn new(node: Arc<dyn Node>, server: ReplicaId) -> DocumentStore {
        let damage = Arc::default();
        DocumentStore { node, server, damage }
    }

    /// The origin of this server's own requests.
    pub fn origin(&self, environment: &str) -> Origin {
        Origin::internal(environment, &format!("server {}", self.server))
    }

    /// Reads one revision of the stored document `name`; revision 0 means the newest. Returns `None` if that revision
    /// does not exist.
    pub async fn open(
        &self,
        environment: &str,
        name: &str,
        revision: u64,
    ) -> Result<Option<Revision>, NodeError> {
        let query = || GetDocument {
            name: name.to_owned(),
            revision,
            part: None,
        };
        let mut found = self.load(environment, query()).await;
        // Callers replace a damaged document, so one failed read must not decide.
        if matches!(found, Err(NodeError::Unreadable(_))) {
            found = self.load(environment, query()).await;
        }
        let found = match found {
            Err(why) if matches!(why.rejection(), Some(CommandError::Missing { .. })) => return Ok(None),
            found => found?,
        };
        if found.content.len() as u64 == found.document.bytes {
            return Ok(Some(found));
        }
        if self.kept(environment, name).await?.contains(&found.revision) {
            return self.intact(environment, name, found.revision, Err("a part of it is lost"));
        }
        // The revision was deleted while it was read. If it was the newest, another may have taken its place.
        match revision {
            0 => Err(RequestError::Unknown.into()),
            _ => Ok(None),
        }
    }

    /// Passes on what was decoded from a revision. If that has failed, the revision is damaged: raises its alarm.
    pub fn intact<T>(
        &self,
        environment: &str,
        name: &str,
        revision: u64,
        decoded: Result<T, impl Display>,
    ) -> Result<T, NodeError> {
        decoded.map_err(|why| self.damage.raise(environment, name, revision, &why))
    }

    /// Like [`Self::open`], for a document in JSON. Returns the revision's number and its content, or else 0 and the
    /// default.
    pub async fn json<T: DeserializeOwned + Default>(
        &self,
        environment: &str,
        name: &str,
        revision: u64,
    ) -> Result<(u64, T), NodeError> {
        let Some(found) = self.open(environment, name, revision).await? else {
            return Ok((0, T::default()));
        };
        let read = serde_json::from_slice::<T>(&found.content).map(|content| (found.revision, content));
        self.intact(environment, name, found.revision, read)
    }

    /// The numbers of a document's kept revisions, the oldest first.
    pub async fn kept(&self, environment: &str, name: &str) -> Result<Vec<u64>, NodeError> {
        let name = name.to_owned();
        let all = self.read(environment, ListRevisions { name }).await?;
        Ok(all.into_iter().map(|(_, revision, _)| revision).collect())
    }

    /// The number of a document's newest revision; 0: there is none.
    pub async fn newest(&self, environment: &str, name: &str) -> Result<u64, NodeError> {
        Ok(self.kept(environment, name).await?.pop().unwrap_or(0))
    }

    /// All documents whose names begin with `prefix`, in the form of [`ListDocuments`].
    pub async fn list(
        &self,
        environment: &str,
        prefix: &str,
    ) -> Result<Vec<(String, u64, Document)>, NodeError> {
        let mut all: Vec<(String, u64, Document)> = Vec::new();
        loop {
            let query = ListDocuments {
                prefix: prefix.to_owned(),
                after: all.last().map(|(name, ..)| name.clone()).unwrap_or_default(),
                limit: LIST_MAX,
                unsent: false,
            };
            let page = self.read(environment, query).await?;
            let is_last = page.len() < LIST_MAX as usize;
            all.extend(page);
            if is_last {
                return Ok(all);
            }
        }
    }

    /// Writes a document, in as many parts as it needs. Returns the number of the new revision.
    pub async fn put(
        &self,
        environment: &str,
        name: &str,
        after: u64,
        content: Vec<u8>,
        finish: Finish,
    ) -> Result<u64, NodeError> {
        let by = self.origin(environment).by;
        self.put_for(&by, name, after, content, finish).await
    }

    /// Like [`Self::put`], for a caller whose address the audit log must have.
    pub async fn put_for(
        &self,
        by: &Caller,
        name: &str,
        after: u64,
        content: Vec<u8>,
        finish: Finish,
    ) -> Result<u64, NodeError> {
        let mut origin = Origin::internal(&by.environment, &by.actor);
        origin.by.from.clone_from(&by.from);
        let (mut upload, mut revision, mut finish) = (0, 0, Some(finish));
        for (number, content, is_last) in Part::split(&Bytes::from(content)) {
            let part = Part {
                name: name.to_owned(),
                after,
                upload,
                number,
                content,
                finish: if is_last { finish.take() } else { None },
            };
            let written = self.node.write(origin.clone(), part).await?;
            (upload, revision) = (written.upload, written.revision);
        }
        Ok(revision)
    }

    /// Has a change committed and applied.
    pub async fn write<W: Write>(&self, environment: &str, write: W) -> Result<W::Output, NodeError> {
        self.node.write(self.origin(environment), write).await
    }

    /// Reads the cluster's state in an environment.
    pub async fn read<Q: Query>(&self, environment: &str, query: Q) -> Result<Q::Output, NodeError> {
        let origin = self.origin(environment);
        Ok(self.node.read(origin, Consistency::Current, query).await?.0)
    }

    /// Like [`Self::read`], for records that are only on disk.
    pub async fn load<Q: Query<Output: Load>>(
        &self,
        environment: &str,
        query: Q,
    ) -> Result<<Q::Output as Load>::Loaded, NodeError> {
        let origin = self.origin(environment);
        Ok(self.node.load(origin, Consistency::Current, query).await?.0)
    }
}

/// The error which says that there is no `what`.
pub fn missing(what: String) -> NodeError {
    CommandError::Missing { what }.into()
}
