//! Which files are in use. The file store deletes all others.

use std::collections::BTreeMap;

use async_trait::async_trait;
use rebound_core::reply::RequestError;
use rebound_core::state::visits::CATALOGUE;
use rebound_service::backend::{Digest, FileUsage, NodeError, UsedFiles};
use rebound_service::documents::unless_damaged;
use rebound_service::recognisers;

use crate::galleries::files_of;
use crate::service::ShelfService;

#[async_trait]
impl FileUsage for ShelfService {
    async fn environments(&self) -> Result<Vec<String>, NodeError> {
        let mut all = self.facts.environments().await?.unwrap_or_default().1;
        all.push(recognisers::ENVIRONMENT.to_owned());
        Ok(all)
    }

    /// Whatever keeps a new kind of file must be added here.
    async fn used(&self, environment: &str) -> Result<UsedFiles, NodeError> {
        let mut used = UsedFiles::new();
        let mut add = |what: Option<&'static str>, digests: Vec<Digest>| {
            for digest in digests {
                let known = used.entry(digest).or_default();
                *known = known.or(what);
            }
        };
        if environment == recognisers::ENVIRONMENT {
            add(Some("a file of a pushed recogniser"), self.version_files().await?);
            return Ok(used);
        }
        add(
            Some("a recogniser's answer"),
            super::answers::used(self, environment).await?,
        );
        let learnt = self.pictures.all_learnt(environment).await?.into_iter();
        let learnt = learnt.filter_map(|one| one.crop.digest()?.parse().ok());
        add(Some("a learnt picture"), learnt.collect());
        // Workers build a lost gallery again.
        let galleries = self.galleries.list(environment).await?;
        let files = galleries.iter().flat_map(files_of);
        add(None, files.filter_map(|digest| digest.parse().ok()).collect());
        let [facts, others] = self.facts.used(environment).await?;
        add(Some("a file of facts"), facts);
        // The leader makes lost sums again, and a review goes on without a crop.
        add(None, others);
        add(None, self.inventories.used(environment).await?);
        add(None, self.worker_logs.used(environment).await?);

        let kept = self.documents.kept(environment, CATALOGUE).await?;
        let known = self.pack_shots.get(environment, 0).unwrap_or_default();
        let (mut all, mut bytes) = (BTreeMap::new(), 0);
        for revision in kept.iter().rev() {
            let is_newest = Some(revision) == kept.last();
            let digests = match known.get(revision) {
                Some(digests) => digests.clone(),
                // The pictures of a damaged catalogue stay until it is replaced. Nobody can go back to it then.
                None if is_newest => pictures(self, environment, *revision).await?,
                None => unless_damaged(pictures(self, environment, *revision).await)?,
            };
            bytes += size_of_val(digests.as_slice());
            all.insert(*revision, digests.clone());
            add(is_newest.then_some("a pack shot"), digests);
        }
        self.pack_shots.replace(environment, 0, all, bytes);
        Ok(used)
    }
}

/// The pictures of one revision of a catalogue.
async fn pictures(
    service: &ShelfService,
    environment: &str,
    revision: u64,
) -> Result<Vec<Digest>, NodeError> {
    let found = service.catalogues.open(environment, revision).await?;
    let catalogue = found.ok_or(RequestError::Unknown)?;
    let pictures = catalogue.pictures().flat_map(|(_, pictures)| pictures);
    Ok(pictures.filter_map(|digest| digest.parse().ok()).collect())
}
