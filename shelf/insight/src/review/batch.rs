//! Draws at random. Start with [`Batch::new`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::report::{ListedPack, PackName, Presence, Report};
use rebound_shelf::shelf::Facing;
use rebound_shelf::visit::SceneKind;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::census::walk;
use super::sample::{Crop, Draw, DrawId, Label, Subject};
use crate::{Day, InsightError};

/// How many a day's first batch draws. A later one draws fewer, by its part of the day so far.
const DRAWS: [(Subject, u64); 2] = [(Subject::Facing, 200), (Subject::Finding, 50)];
/// Most packs that a finding shows: the surest ones.
const CROPS_MAX: usize = 3;
/// Most likely products that a draw keeps.
const CANDIDATES_MAX: usize = 5;

/// A hash of each visit that a day's batches have drawn from. So each visit has its chance once.
#[derive(Default, Serialize, Deserialize)]
pub struct Frame(BTreeSet<u64>);

/// Simple random samples of the facings and of the findings in some visits. Any first part of each is one too.
pub struct Batch(BTreeMap<String, Vec<Pick>>);

/// A draw of which only the facts were read.
struct Pick {
    id: DrawId,
    subject: Subject,
    drawn: u64,
    population: u64,
    /// Which of its visit's facings or findings it is.
    nth: usize,
}

impl Batch {
    /// Draws from the visits that the frame lacks, and adds them to it. `batch` counts the day's batches from 0.
    pub fn new(
        date: Date,
        day: &Day<'_>,
        frame: &mut Frame,
        batch: u32,
        seed: u64,
    ) -> Result<Batch, InsightError> {
        // Each new visit has the number of its first facing, and of its first finding.
        let (mut visits, mut new, mut all) = (Vec::new(), [0u64; 2], [0u64; 2]);
        walk(day, &mut Default::default(), |visit| {
            let is_new =
                visit.parts.iter().any(|part| part.size > 0) && frame.0.insert(xxh3_64(visit.id.as_bytes()));
            if is_new {
                visits.push((visit.id.to_owned(), new));
            }
            for part in visit.parts {
                all[part.subject as usize] += part.size;
                new[part.subject as usize] += part.size * u64::from(is_new);
            }
        })?;
        let (mut picks, mut number) = (BTreeMap::<String, Vec<Pick>>::new(), 0);
        for (at, (subject, most)) in DRAWS.into_iter().enumerate() {
            let (population, mut taken) = (new[at], BTreeSet::new());
            let drawn = (most * population).div_ceil(all[at].max(1)).min(population);
            let key = |throw: u64| xxh3_64_with_seed(format!("{date} {batch} {at} {throw}").as_bytes(), seed);
            let units = (0..)
                .map(|throw| key(throw) % population)
                .filter(|unit| taken.insert(*unit));
            for unit in units.take(drawn as usize) {
                let (visit, first) = &visits[visits.partition_point(|(_, first)| first[at] <= unit) - 1];
                let (id, nth) = (
                    DrawId {
                        day: date,
                        batch,
                        number,
                    },
                    (unit - first[at]) as usize,
                );
                picks.entry(visit.clone()).or_default().push(Pick {
                    id,
                    subject,
                    drawn,
                    population,
                    nth,
                });
                number += 1;
            }
        }
        Ok(Batch(picks))
    }

    /// The ids of the visits that have draws.
    pub fn visits(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    /// The draws of one of these visits. `uploads` is how the URI of an uploaded photo begins.
    pub fn draws(
        &self,
        report: &Report,
        packs: &[ListedPack],
        catalogue: &Catalogue,
        uploads: &str,
    ) -> Vec<Draw> {
        let crop = |pack: &ListedPack| {
            let uri = report
                .shelves
                .get(pack.photo as usize)
                .map(|photo| photo.uri.clone());
            Crop {
                uri: uri.filter(|uri| uri.starts_with(uploads)).unwrap_or_default(),
                job: pack.place.job,
                task: pack.place.task,
                area: pack.place.area,
                digest: None,
            }
        };
        let draw = |pick: &Pick| {
            let new = |counted: Label, crops: Vec<Crop>| Draw {
                id: pick.id,
                visit: report.visit.clone(),
                is_lost: crops.iter().any(|crop| crop.uri.is_empty()),
                crops,
                tries: 0,
                subject: pick.subject,
                drawn: pick.drawn,
                population: pick.population,
                scene: SceneKind::Main,
                counted,
                is_counted: true,
                recognised: None,
                confidence: None,
                candidates: Vec::new(),
                reply: None,
            };
            if pick.subject == Subject::Finding {
                let one = report
                    .assortment
                    .iter()
                    .filter(|one| one.must_stock && one.status == Presence::Present)
                    .nth(pick.nth)?;
                let mut shown = Vec::from_iter(
                    packs
                        .iter()
                        .filter(|pack| pack.name.sku.as_ref() == Some(&one.sku)),
                );
                shown.sort_by_key(|pack| Reverse((pack.is_counted, pack.name.confidence)));
                let counted = Label::new(&one.sku, &one.brand, &one.category, one.own, catalogue);
                return Some(new(
                    counted,
                    shown.into_iter().take(CROPS_MAX).map(crop).collect(),
                ));
            }
            let pack = packs
                .iter()
                .filter(|pack| pack.in_shares && pack.scene != SceneKind::Other)
                .nth(pick.nth)?;
            Some(Draw {
                scene: pack.scene,
                confidence: pack
                    .recognised
                    .as_ref()
                    .filter(|name| name.sku.is_some())
                    .map(|name| name.confidence),
                recognised: pack
                    .recognised
                    .as_ref()
                    .map(|name| Label::of(name, pack, report, catalogue)),
                candidates: pack
                    .candidates
                    .iter()
                    .take(CANDIDATES_MAX)
                    .map(|one| one.sku.clone())
                    .collect(),
                ..new(Label::of(&pack.name, pack, report, catalogue), vec![crop(pack)])
            })
        };
        self.0
            .get(&report.visit)
            .into_iter()
            .flatten()
            .filter_map(draw)
            .collect()
    }
}

/// Gives the packs of a `computed` report the names that the `stored` one has, and so the facts. They differ after a
/// lesson was undone or approved, and until a correction is stored.
pub fn restore_names(packs: &mut Vec<ListedPack>, computed: &Report, stored: &Report) {
    packs.retain_mut(|pack| {
        let Some(((_, now), (photo, then))) = find(computed, pack).zip(find(stored, pack)) else {
            return false;
        };
        pack.photo = photo;
        // A stored report lacks the likeliest brand of a pack without a name, so equal packs stay as they are.
        if (&now.sku, &now.brand) != (&then.sku, &then.brand) {
            let listing = stored
                .assortment
                .iter()
                .find(|one| then.sku.as_ref() == Some(&one.sku));
            pack.name = PackName {
                sku: then.sku.clone(),
                brand: then
                    .brand
                    .clone()
                    .or_else(|| listing.map(|one| one.brand.clone())),
                confidence: then.confidence,
            };
            pack.in_shares |= pack.is_counted && pack.name.brand.is_some();
        }
        true
    });
}

/// The index of a pack's photo in a report, and its facing there.
fn find<'a>(report: &'a Report, pack: &ListedPack) -> Option<(u32, &'a Facing)> {
    let place = pack.place;
    let at = report
        .shelves
        .iter()
        .position(|one| (one.job, one.task) == (place.job, place.task))?;
    let facings = &report.shelves[at].shelf.as_ref()?.facings;
    Some((at as u32, facings.iter().find(|one| one.area == place.area)?))
}
