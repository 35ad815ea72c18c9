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

use crate::backend::{Consistency, Load, Node, Origin, Revision};

/// zstd's level for documents: they are small, and speed counts.
pub const LEVEL: i32 = 3;

/// The documents of all environments. Reads and writes succeed only while this server leads.
#[derive(Clone)]
pub struct DocumentStore {
    node: Arc<dyn Node>,
    server: ReplicaId,
}

impl DocumentStore {
    pub fn new(node: Arc<dyn Node>, server: ReplicaId) -> DocumentStore {
        DocumentStore { node, server }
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
    ) -> Result<Option<Revision>, RequestError> {
        let query = GetDocument {
            name: name.to_owned(),
            revision,
            part: None,
        };
        match self.load(environment, query).await {
            Ok(found) if found.content.len() as u64 == found.document.bytes => Ok(Some(found)),
            // The revision was deleted while it was read. If it was the newest, another may have taken its place.
            Ok(_) if revision == 0 => Err(RequestError::Unknown),
            Ok(_) => Ok(None),
            Err(RequestError::Rejected(CommandError::Missing { .. })) => Ok(None),
            Err(refused) => Err(refused),
        }
    }

    /// Passes on what was decoded from a revision. If that has failed, logs why.
    pub fn intact<T>(
        &self,
        environment: &str,
        name: &str,
        revision: u64,
        decoded: Result<T, impl Display>,
    ) -> Result<T, RequestError> {
        decoded.map_err(|why| {
            tracing::error!(environment, name, revision, %why, "a document cannot be read");
            RequestError::Unknown
        })
    }

    /// Like [`Self::open`], for a document in JSON. Returns the revision's number and its content, or else 0 and the
    /// default.
    pub async fn json<T: DeserializeOwned + Default>(
        &self,
        environment: &str,
        name: &str,
        revision: u64,
    ) -> Result<(u64, T), RequestError> {
        let Some(found) = self.open(environment, name, revision).await? else {
            return Ok((0, T::default()));
        };
        let read = serde_json::from_slice::<T>(&found.content).map(|content| (found.revision, content));
        self.intact(environment, name, found.revision, read)
    }

    /// The numbers of a document's kept revisions, the oldest first.
    pub async fn kept(&self, environment: &str, name: &str) -> Result<Vec<u64>, RequestError> {
        let name = name.to_owned();
        let all = self.read(environment, ListRevisions { name }).await?;
        Ok(all.into_iter().map(|(_, revision, _)| revision).collect())
    }

    /// The number of a document's newest revision; 0: there is none.
    pub async fn newest(&self, environment: &str, name: &str) -> Result<u64, RequestError> {
        Ok(self.kept(environment, name).await?.pop().unwrap_or(0))
    }

    /// All documents whose names begin with `prefix`, in the form of [`ListDocuments`].
    pub async fn list(
        &self,
        environment: &str,
        prefix: &str,
    ) -> Result<Vec<(String, u64, Document)>, RequestError> {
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
    ) -> Result<u64, RequestError> {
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
    ) -> Result<u64, RequestError> {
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
    pub async fn write<W: Write>(&self, environment: &str, write: W) -> Result<W::Output, RequestError> {
        Ok(self.node.write(self.origin(environment), write).await?)
    }

    /// Reads the cluster's state in an environment.
    pub async fn read<Q: Query>(&self, environment: &str, query: Q) -> Result<Q::Output, RequestError> {
        let origin = self.origin(environment);
        Ok(self.node.read(origin, Consistency::Current, query).await?.0)
    }

    /// Like [`Self::read`], for records that are only on disk.
    pub async fn load<Q: Query<Output: Load>>(
        &self,
        environment: &str,
        query: Q,
    ) -> Result<<Q::Output as Load>::Loaded, RequestError> {
        let origin = self.origin(environment);
        Ok(self.node.load(origin, Consistency::Current, query).await?.0)
    }
}

/// The error which says that there is no `what`.
pub fn missing(what: String) -> RequestError {
    RequestError::Rejected(CommandError::Missing { what })
}
