//! Which scenes and categories of its store a visit has photographed. Start with [`Sections::new`].
//!
//! Each report hands on what earlier visits saw of the rest. So the next one can tell a photo of a display from the
//! whole aisle, although the rep has named no scene.

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::language::Texts;
use crate::visit::SceneKind::{self, Cooler, Display, Main, Other};
use crate::visit::{Photo, Verdict, Visit};

use super::bays::{Bay, bays};
use super::extent::{Extent, Part};
use super::scene::{Pack, Scene};
use super::{Overlap, PhotoRequest, Report, Share, Subject, shares};

/// A section is forgotten after this many days without a photo: the store may have been rebuilt.
const KNOWN_DAYS_MAX: i32 = 62;
/// A smaller section may be a few stray or misnamed packs, and is not handed on.
const PLACES_LEAST: u32 = 6;
/// Most brands that a request for the rest of a shelf names.
const BRANDS_MAX: usize = 4;

/// One category in one scene.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Section {
    pub scene: SceneKind,
    pub category: String,
    /// When it was photographed.
    pub day: Date,
    /// The id of the visit that photographed it, once it is handed on.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub visit: String,
    /// Its facings, and as many as fit into its gaps.
    pub places: u32,
    /// The facings of each product, in a display or a cooler.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub facings: BTreeMap<String, u32>,
    /// Its shares, if it is a display or the visit has the category in several scenes. Otherwise they are those of the report.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub shares: Vec<Share>,
    /// The bays of a whole shelf.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub bays: Vec<Bay>,
    /// The id of the visit that last saw all of it.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub previous: String,
    /// Set if the photos show only a part of what that visit saw. The whole is then in [`Sections::left_out`].
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub part: Option<Part>,
    /// Rises by one if the photos show more bays than that visit saw, or others. Only equal series can be compared.
    #[serde(default)]
    pub series: u32,
}

impl Section {
    /// The scene in whose figures it counts. A part counts in none.
    pub fn stands_for(&self) -> SceneKind {
        if self.part.is_some() { Other } else { self.scene }
    }

    /// Compares it with the last `whole` shelf. `packs` are those of its bays. If it is a part, this asks for the rest.
    fn follow(
        &mut self,
        whole: &Section,
        packs: &[Vec<&Pack>],
        visit: &Visit,
        texts: &Texts,
    ) -> Option<PhotoRequest> {
        // An earlier version has no bays, and has counted in another way.
        let extent = if whole.bays.is_empty() {
            Extent::Different
        } else {
            Extent::of(packs, self.places, whole)
        };
        self.previous.clone_from(&whole.visit);
        self.series = whole
            .series
            .wrapping_add(matches!(extent, Extent::Different).into());
        let Extent::Part(part) = extent else { return None };
        let brands = BTreeSet::from_iter(
            part.missing
                .iter()
                .flat_map(|bay| &whole.bays[*bay as usize].brands),
        );
        let subject = Subject::Shelf {
            scene: self.scene,
            category: self.category.clone(),
            seen: part.seen,
            bays: part.bays,
            brands: brands.into_iter().take(BRANDS_MAX).cloned().collect(),
        };
        let request = PhotoRequest::new(subject, &visit.answers, texts);
        if request.verdict() != Some(Verdict::Wrong) {
            (self.part, self.bays) = (Some(part), Vec::new());
        }
        Some(request)
    }

    /// True if photos with these products show this cooler too: most of what stood only there, if anything did.
    fn is_among(&self, seen: &BTreeSet<&str>) -> bool {
        let found = self.facings.keys().filter(|sku| seen.contains(sku.as_str()));
        2 * found.count() > self.facings.len() || (self.facings.is_empty() && !seen.is_empty())
    }
}

/// The sections of a store.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Sections {
    pub photographed: Vec<Section>,
    /// Main shelves and coolers that only earlier visits have photographed.
    pub left_out: Vec<Section>,
}

fn find<'a>(all: &'a [Section], scene: SceneKind, category: &str) -> Option<&'a Section> {
    all.iter()
        .find(|one| one.scene == scene && one.category == category)
}

impl Sections {
    /// Also returns the requests for the rest of shelves.
    pub(super) fn new(
        scene: &Scene,
        photos: &[&Photo],
        overlaps: &[Overlap],
        visit: &Visit,
        texts: &Texts,
    ) -> (Sections, Vec<PhotoRequest>) {
        let mut left_out = visit.known_sections.clone();
        left_out.retain(|one| (visit.day - one.day).get_days() <= KNOWN_DAYS_MAX);
        let photo = |pack: &Pack| photos[pack.at.photo as usize];
        let mut all: BTreeMap<(&str, SceneKind), Vec<&Pack>> = BTreeMap::new();
        for pack in scene
            .counted()
            .filter(|pack| visit.scene_of(photo(pack)) != Other)
        {
            let key = (pack.category.unwrap_or_default(), visit.scene_of(photo(pack)));
            all.entry(key).or_default().push(pack);
        }
        let (mut photographed, mut requests) = (Vec::new(), Vec::new());
        for (&(category, kind), packs) in &all {
            let mut section = Section {
                scene: kind,
                category: category.to_owned(),
                day: visit.day,
                places: places(packs, scene),
                ..Section::default()
            };
            let mut is_rebuilt = false;
            if kind != Display {
                let by_bay: Vec<_>;
                (section.bays, by_bay) = bays(packs, scene.panoramas).into_iter().unzip();
                let request = find(&left_out, kind, category)
                    .and_then(|whole| section.follow(whole, &by_bay, visit, texts));
                is_rebuilt = request.is_some() && section.part.is_none();
                requests.extend(request);
            }
            // Photos on which no category is known may show any shelf.
            let may_be = |one: &&Section| one.category == category || (category.is_empty() && all.len() == 1);
            let is_larger = |one: &Section| one.scene == Main && one.places / 2 > section.places;
            let is_named = packs
                .iter()
                .any(|pack| visit.scenes.contains_key(&photo(pack).job));
            if visit.closed && !is_named && !is_rebuilt && left_out.iter().filter(may_be).any(is_larger) {
                section.scene = Other;
            }
            for sku in packs
                .iter()
                .filter(|_| kind != Main)
                .flat_map(|pack| &pack.facing.sku)
            {
                *section.facings.entry(sku.clone()).or_default() += 1;
            }
            if kind == Display || all.keys().any(|other| other.0 == category && other.1 != kind) {
                section.shares = shares::shares(scene, packs.iter().copied(), overlaps);
            }
            if section.scene == Main {
                let unnamed = packs
                    .iter()
                    .filter(|pack| !visit.scenes.contains_key(&photo(pack).job));
                let seen: BTreeSet<&str> = unnamed.filter_map(|pack| pack.facing.sku.as_deref()).collect();
                left_out
                    .retain(|one| !(one.scene == Cooler && one.category == category && one.is_among(&seen)));
            }
            photographed.push(section);
        }
        left_out.retain(|whole| {
            find(&photographed, whole.scene, &whole.category).is_none_or(|new| new.part.is_some())
        });
        (
            Sections {
                photographed,
                left_out,
            },
            requests,
        )
    }

    /// True if the photos show only a part of some shelf.
    pub fn has_part(&self) -> bool {
        self.photographed.iter().any(|section| section.part.is_some())
    }

    /// True if they show only a part of a shelf of this category.
    pub(super) fn is_part(&self, category: &str) -> bool {
        self.photographed
            .iter()
            .any(|section| section.part.is_some() && section.category == category)
    }

    /// True if the photos show packs, but neither a main shelf nor a cooler.
    fn are_aside(&self) -> bool {
        !self.photographed.is_empty()
            && self
                .photographed
                .iter()
                .all(|one| matches!(one.scene, Display | Other))
    }

    /// True if the product's place is in a scene or a bay that the visit has left out. Its absence then says nothing.
    pub(super) fn leave_out(&self, sku: &str, category: &str) -> bool {
        let [here, before] =
            [&self.photographed, &self.left_out].map(|all| move |scene| find(all, scene, category));
        if before(Cooler).is_some_and(|cooler| cooler.facings.contains_key(sku)) {
            return true;
        }
        match (here(Main), here(Cooler)) {
            (Some(main), _) => main.part.as_ref().zip(before(Main)).is_some_and(|(part, whole)| {
                // If no bay is missing, rows are, and the product may stand in any.
                let mut bays = (0..)
                    .zip(&whole.bays)
                    .filter(|(at, _)| part.missing.is_empty() || part.missing.contains(at));
                bays.any(|(_, bay)| bay.facings.contains_key(sku))
            }),
            (None, Some(_)) => before(Main).is_some(),
            (None, None) => here(Display).or(here(Other)).is_some() || self.are_aside(),
        }
    }
}

/// Gaps count, so that a shelf that is sold out is not taken for a small one.
fn places(packs: &[&Pack], scene: &Scene) -> u32 {
    let photos = BTreeSet::from_iter(packs.iter().map(|pack| pack.at.photo as usize));
    let gaps = photos
        .iter()
        .flat_map(|photo| &scene.shelves[*photo])
        .flat_map(|shelf| &shelf.gaps);
    let empty: f64 = gaps
        .filter(|gap| gap.duplicate_of.is_none())
        .map(|gap| f64::from(gap.area.width()))
        .sum();
    // The categories on these photos share the gaps by their facings.
    let beside = photos
        .iter()
        .flat_map(|photo| &scene.packs[*photo])
        .filter(|pack| pack.counts());
    let full: f64 = beside.map(|pack| f64::from(pack.facing.area.width())).sum();
    (packs.len() as f64 * (1.0 + empty / full.max(1.0))).round() as u32
}

impl Report {
    /// True if the visit does not stand for the whole store, so that an earlier score stays. None stays while requests
    /// without an answer leave a main shelf or a cooler without a score.
    pub fn is_spot_check(&self) -> bool {
        let sections = &self.sections;
        let is_open = !sections.photographed.is_empty()
            && self.figures.perfect_store.is_none()
            && self.unanswered() > 0;
        sections.are_aside() || sections.has_part() || !(sections.left_out.is_empty() || is_open)
    }

    /// The shares of each section. `None` stands for the main shelf of a report from before sections.
    pub fn shares_by_section(&self) -> Vec<(Option<&Section>, &[Share])> {
        let sections = &self.sections.photographed;
        let with_own = sections.iter().filter(|section| !section.shares.is_empty());
        let mut all = Vec::from_iter(with_own.map(|section| (Some(section), &section.shares[..])));
        for shares in self
            .shares
            .chunk_by(|share, next| share.category == next.category)
        {
            let mut same = sections
                .iter()
                .filter(|section| section.category == shares[0].category);
            if let (only, None) = (same.next(), same.next()) {
                all.push((only, shares));
            }
        }
        all
    }

    /// The store's main shelves and coolers, for [`Visit::known_sections`].
    pub fn known_sections(&self) -> Vec<Section> {
        let mut all = self.sections.photographed.clone();
        if all.is_empty() {
            all.extend(
                self.shares
                    .chunk_by(|one, next| one.category == next.category)
                    .map(|shares| Section {
                        category: shares[0].category.clone(),
                        day: self.day,
                        places: shares[0].facings.of,
                        ..Section::default()
                    }),
            );
        }
        // Packs without a category are a section only if the catalogue has no categories.
        let has_categories = self.assortment.iter().any(|one| !one.category.is_empty());
        all.retain(|one| matches!(one.stands_for(), Main | Cooler) && one.places >= PLACES_LEAST);
        all.retain(|one| !(has_categories && one.category.is_empty()));
        for section in &mut all {
            section.visit.clone_from(&self.visit);
            section.shares.clear();
            // What also stands elsewhere can be missed without a photo of the cooler.
            section.facings.retain(|sku, facings| {
                self.assortment
                    .iter()
                    .any(|one| one.sku == *sku && one.facings <= *facings)
            });
        }
        all.extend_from_slice(&self.sections.left_out);
        all
    }
}
