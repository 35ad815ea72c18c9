//! Gathers the packs of recent visits for [teaching](rebound_shelf::teaching). Reports say which are in doubt, and results
//! have their looks. Start with [`Doubts::recent`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use rebound_core::query::{GetVisitPhotos, ListReports, WrittenReport};
use rebound_core::types::Time;
use rebound_proto::v1;
use rebound_service::backend::NodeError;
use rebound_service::documents::DocumentStore;
use rebound_shelf::report::{PhotoShelf, Report, SURE};
use rebound_shelf::shelf::Facing;
use rebound_shelf::teaching::Sighting;
use rebound_turns::Turns;

use crate::results::seen;
use crate::revisions::Revisions;

pub mod marks;

/// Maximum number of visits whose packs are grouped, the last reported first.
const VISITS_MAX: usize = 200;
/// Maximum number of sightings that are grouped. At worst, each is compared with all others.
const SIGHTINGS_MAX: usize = 10_000;
/// No further photo of a visit is read once it has this many sightings.
const OF_VISIT_MAX: usize = 2_000;
/// The cache is emptied when it has this many sightings and visits. Each takes about 1 KB.
const CACHED_MAX: usize = 5 * SIGHTINGS_MAX;

/// The packs of some visits.
#[derive(Clone, Default)]
pub struct Packs {
    pub sightings: Vec<Arc<(Sighting, v1::UnknownPack)>>,
    /// How many unknown or doubtful ones are on photos that are not in the file store.
    pub without_photo: u32,
}

/// An environment, a visit, when its report was written, and how many of its photos are kept.
type Key = (String, String, Time, usize);

/// The packs of the reports that were read lately.
pub struct Doubts {
    documents: DocumentStore,
    revisions: Revisions,
    cache: Mutex<BTreeMap<Key, Packs>>,
    /// Held while packs are grouped, so that this takes at most one processor from reports.
    pub turn: Turns,
}

impl Doubts {
    pub fn new(documents: &DocumentStore, revisions: &Revisions) -> Doubts {
        Doubts {
            documents: documents.clone(),
            revisions: revisions.clone(),
            cache: Mutex::default(),
            turn: Turns::new(1),
        }
    }

    /// The packs of an environment's latest visits.
    pub async fn recent(&self, environment: &str) -> Result<Packs, NodeError> {
        let (mut next, mut written, mut all) = (Some(Time(u64::MAX)), Vec::new(), Packs::default());
        // A page has all revisions of each report, so it may have few visits.
        while let Some(at) = next.filter(|_| written.len() < VISITS_MAX) {
            let query = ListReports::Before { at, limit: 0 };
            let page = self.documents.read(environment, query).await?;
            next = page.reports.last().filter(|_| page.more).map(|last| last.at);
            written.extend(page.reports.into_iter().filter(|one| one.is_newest));
        }
        for one in written.into_iter().take(VISITS_MAX) {
            let packs = match self.of_visit(environment, one).await {
                // The visit has expired since it was listed.
                Err(why) if why.rejection().is_some() => continue,
                packs => packs?,
            };
            all.without_photo += packs.without_photo;
            all.sightings.extend(packs.sightings);
            if all.sightings.len() >= SIGHTINGS_MAX {
                all.sightings.truncate(SIGHTINGS_MAX);
                break;
            }
        }
        Ok(all)
    }

    async fn of_visit(&self, environment: &str, written: WrittenReport) -> Result<Packs, NodeError> {
        let cache = || self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = kept_photos(&self.documents, environment, &written.visit).await?;
        let key = (
            environment.to_owned(),
            written.visit.clone(),
            written.at,
            kept.len(),
        );
        if let Some(packs) = cache().get(&key) {
            return Ok(packs.clone());
        }
        let report = self.revisions.report(environment, &written.visit, 0).await?;
        let mut packs = Packs::default();
        for photo in &report.shelves {
            let facings = photo.shelf.iter().flat_map(|shelf| &shelf.facings);
            let doubtful = Vec::from_iter(facings.filter(|one| one.sku.is_none() || one.confidence < SURE));
            if !kept.contains(&photo.job) {
                packs.without_photo += doubtful.into_iter().map(count).sum::<u32>();
            } else if photo.shelf.is_some() && packs.sightings.len() < OF_VISIT_MAX {
                let seen = seen(&self.documents, environment, photo.job, photo.task).await?;
                for (sighting, facings) in Sighting::on(photo, &seen) {
                    packs
                        .sightings
                        .push(Arc::new((sighting, listed(&report, photo, facings[0]))));
                }
            }
        }
        let mut cache = cache();
        if cache.values().map(|one| 1 + one.sightings.len()).sum::<usize>() >= CACHED_MAX {
            cache.clear();
        }
        cache.insert(key, packs.clone());
        Ok(packs)
    }
}

/// The jobs of those photos of a visit that are in the file store, so that people can see them and workers can cut them.
pub async fn kept_photos(
    documents: &DocumentStore,
    environment: &str,
    visit: &str,
) -> Result<BTreeSet<u64>, NodeError> {
    let visit = visit.to_owned();
    let photos = documents.read(environment, GetVisitPhotos { visit }).await?;
    let kept = photos.iter().filter(|one| one.photo.file().is_some());
    Ok(kept.map(|one| one.photo.reader().0).collect())
}

/// A pack on two photos counts on one of them.
fn count(facing: &Facing) -> u32 {
    facing.duplicate_of.is_none().into()
}

/// A facing as lists show it.
pub fn listed(report: &Report, photo: &PhotoShelf, facing: &Facing) -> v1::UnknownPack {
    let (width, height) = photo
        .shelf
        .as_ref()
        .map_or((0, 0), |shelf| (shelf.width, shelf.height));
    v1::UnknownPack {
        place: Some(v1::PackPlace {
            visit: report.visit.clone(),
            job: photo.job,
            task: photo.task,
            sides: <[i32; 4]>::from(facing.area).into(),
        }),
        store: report.store.store.clone(),
        date: report.day.to_string(),
        photo: photo.uri.clone(),
        width,
        height,
        brand: facing.brand.clone().unwrap_or_default(),
    }
}
