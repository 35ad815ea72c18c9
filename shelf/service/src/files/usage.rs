//! Which files are in use. The file store deletes all others.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use rebound_core::reply::RequestError;
use rebound_core::state::visits::CATALOGUE;
use rebound_service::backend::{Digest, FileUsage, NodeError};

use crate::galleries::files_of;
use crate::service::ShelfService;

/// Knows what refers to files. Whatever keeps a new kind of file must be added to [`Usage::used`].
struct Usage {
    service: Arc<ShelfService>,
    /// The pictures of each kept revision of each environment's catalogue. Reading a catalogue takes long.
    catalogues: BTreeMap<String, BTreeMap<u64, Vec<Digest>>>,
}

impl ShelfService {
    /// What the file store asks before it deletes files.
    pub fn file_usage(self: Arc<Self>) -> Box<dyn FileUsage> {
        Box::new(Usage {
            service: self,
            catalogues: BTreeMap::new(),
        })
    }
}

#[async_trait]
impl FileUsage for Usage {
    fn retain(&mut self, environments: &BTreeSet<String>) {
        self.catalogues
            .retain(|environment, _| environments.contains(environment));
    }

    /// The files that an environment refers to: the pictures of all kept catalogues, learnt pictures, galleries, facts
    /// and inventories.
    async fn used(&mut self, environment: &str) -> Result<BTreeSet<Digest>, NodeError> {
        let service = &self.service;
        let learnt = service.pictures.all_learnt(environment).await?.into_iter();
        let learnt = learnt.filter_map(|one| one.crop.digest());
        let galleries = service.galleries.list(environment).await?.into_iter();
        let others = learnt.chain(galleries.flat_map(|gallery| files_of(&gallery)));
        let mut used: BTreeSet<Digest> = others.filter_map(|digest| digest.parse().ok()).collect();
        used.extend(service.facts.used(environment).await?);
        used.extend(service.inventories.used(environment).await?);

        let kept = service.documents.kept(environment, CATALOGUE).await?;
        let known = self.catalogues.entry(environment.to_owned()).or_default();
        known.retain(|known, _| kept.contains(known));
        for revision in kept {
            if let Entry::Vacant(new) = known.entry(revision) {
                new.insert(pictures(service, environment, revision).await?);
            }
        }
        used.extend(known.values().flatten());
        Ok(used)
    }
}

/// The pictures of one revision of a catalogue. An unreadable catalogue is an error, so that its pictures stay.
async fn pictures(
    service: &ShelfService,
    environment: &str,
    revision: u64,
) -> Result<Vec<Digest>, NodeError> {
    let found = service.catalogues.open(environment, revision).await?;
    let catalogue = found.ok_or(RequestError::Unknown)?;
    let pictures = catalogue.products.iter().flat_map(|product| &product.pictures);
    Ok(pictures.filter_map(|digest| digest.parse().ok()).collect())
}
