//! Which files are in use. The file store deletes all others.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use rebound_core::query::ListRevisions;
use rebound_core::reply::RequestError;
use rebound_core::state::visits::CATALOGUE;

use crate::backend::{Digest, FileUsage};
use crate::facts::Facts;
use crate::galleries::{Galleries, files_of};
use crate::inventory::Inventories;
use crate::reports::Reports;
use crate::reports::learnt::Crop;
use crate::service::Service;

/// Knows what refers to files. Whatever keeps a new kind of file must be added to [`Usage::used`].
struct Usage {
    reports: Reports,
    galleries: Galleries,
    facts: Facts,
    inventories: Inventories,
    /// The pictures of each kept revision of each environment's catalogue. Reading a catalogue takes long.
    catalogues: BTreeMap<String, BTreeMap<u64, Vec<Digest>>>,
}

impl Service {
    /// What the file store asks before it deletes files.
    pub fn file_usage(&self) -> Box<dyn FileUsage> {
        Box::new(Usage {
            reports: self.reports.clone(),
            galleries: self.galleries.clone(),
            facts: self.facts.clone(),
            inventories: self.inventories.clone(),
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
    async fn used(&mut self, environment: &str) -> Result<BTreeSet<Digest>, RequestError> {
        let learnt = self.reports.all_learnt(environment).await?.into_iter();
        let learnt = learnt.filter_map(|one| match one.crop {
            Crop::Stored(digest) => Some(digest),
            Crop::Uncut(_) | Crop::Failed(_) => None,
        });
        let galleries = self.galleries.list(environment).await?.into_iter();
        let others = learnt.chain(galleries.flat_map(|gallery| files_of(&gallery)));
        let mut used: BTreeSet<Digest> = others.filter_map(|digest| digest.parse().ok()).collect();
        used.extend(self.facts.used(environment).await?);
        used.extend(self.inventories.used(environment).await?);

        let name = CATALOGUE.to_owned();
        let kept = self.reports.read(environment, ListRevisions { name }).await?;
        let known = self.catalogues.entry(environment.to_owned()).or_default();
        known.retain(|known, _| kept.iter().any(|(_, revision, _)| revision == known));
        for (_, revision, _) in kept {
            if let Entry::Vacant(new) = known.entry(revision) {
                new.insert(pictures(&self.reports, environment, revision).await?);
            }
        }
        used.extend(known.values().flatten());
        Ok(used)
    }
}

/// The pictures of one revision of a catalogue. An unreadable catalogue is an error, so that its pictures stay.
async fn pictures(reports: &Reports, environment: &str, revision: u64) -> Result<Vec<Digest>, RequestError> {
    let found = reports
        .open(environment, CATALOGUE, revision)
        .await?
        .ok_or(RequestError::Unknown)?;
    let catalogue = tokio::task::spawn_blocking(move || rebound_shelf::pack::unpack(&found.content).ok());
    let catalogue = catalogue.await.ok().flatten().ok_or(RequestError::Unknown)?;
    let pictures = catalogue.products.iter().flat_map(|product| &product.pictures);
    Ok(pictures.filter_map(|digest| digest.parse().ok()).collect())
}
