//! Which uploaded photos the file store must keep.

use async_trait::async_trait;
use rebound_core::query::{CountDeletions, GetDeletedUploads, GetFates};
use rebound_core::reply::RequestError;
use rebound_core::state::uploads::{Fate, UploadId};
use rebound_service::DEFAULT_ENVIRONMENT;
use rebound_service::backend::{Consistency, Name, Node, Origin, UploadFates};

use crate::service::ShelfService;

struct Fates {
    node: std::sync::Arc<dyn Node>,
}

impl ShelfService {
    /// What the file store asks before it deletes or copies uploaded photos.
    pub fn upload_fates(&self) -> Box<dyn UploadFates> {
        Box::new(Fates {
            node: self.node.clone(),
        })
    }
}

fn origin() -> Origin {
    Origin::internal(DEFAULT_ENVIRONMENT, "sweep")
}

#[async_trait]
impl UploadFates for Fates {
    async fn of(&self, files: Vec<UploadId>) -> Result<Vec<Fate>, RequestError> {
        Ok(self
            .node
            .read(origin(), Consistency::Current, GetFates(files))
            .await?
            .0)
    }

    async fn deletions(&self) -> Result<Option<u64>, RequestError> {
        // A stale read sends no message, so an idle cluster stays idle.
        Ok(self
            .node
            .read(origin(), Consistency::Stale, CountDeletions)
            .await?
            .0)
    }

    async fn deleted_after(&self, count: u64) -> Result<Option<Vec<Name>>, RequestError> {
        let query = GetDeletedUploads(count);
        let (Some(files), _) = self.node.read(origin(), Consistency::Stale, query).await? else {
            return Ok(None);
        };
        Ok(files
            .iter()
            .map(|(environment, file)| Name::of_upload(environment, *file).ok())
            .collect())
    }
}
