//! Lists every pack of a visit as its report counts it. Start with [`ListedPack`].

use crate::correction::{Place, last_about};
use crate::shelf::{Candidate, Facing, ItemRef, Shelf};
use crate::visit::{Photo, SceneKind, Visit};

use super::scene::{Pack, Scene};
use super::{SURE, Section, Sections, Share};

/// One pack on one photo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedPack {
    /// An index into [`Report::shelves`](super::Report::shelves).
    pub photo: u32,
    pub place: Place,
    /// The row on the photo: 0 is the top one.
    pub row: u32,
    /// The facing that counts for this pack. All photos of one pack agree in it.
    pub counted_as: ItemRef,
    /// False if the pack counts on another photo.
    pub is_counted: bool,
    /// True if it is one of the facings behind the shares of its category.
    pub in_shares: bool,
    /// Empty: not known.
    pub category: String,
    pub scene: SceneKind,
    /// What the report counts it as.
    pub name: PackName,
    /// What it was before all lessons, corrections and answers; `None`: somebody has added it.
    pub recognised: Option<PackName>,
    /// True if it has a product or a brand that is not sure.
    pub is_doubtful: bool,
    /// What recognition took it for, the likeliest first.
    pub candidates: Vec<Candidate>,
    /// Packs of one photo with the same number look the same.
    pub group: Option<u32>,
    /// The id of the last correction that names it.
    pub correction: Option<String>,
}

/// What a pack counts as.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PackName {
    pub sku: Option<String>,
    /// The brand in whose share it counts.
    pub brand: Option<String>,
    /// See [`Facing::confidence`].
    pub confidence: u8,
}

impl PackName {
    fn of(facing: &Facing) -> PackName {
        PackName {
            sku: facing.sku.clone(),
            brand: facing.counted_brand().map(|(brand, _)| brand.to_owned()),
            confidence: facing.confidence,
        }
    }
}

/// `recognised` has the shelves as they were before all lessons, corrections and answers.
pub(super) fn list(
    scene: &Scene,
    recognised: &[Option<Shelf>],
    photos: &[&Photo],
    visit: &Visit,
    sections: &Sections,
    shares: &[Share],
) -> Vec<ListedPack> {
    let listed = |pack: &Pack| {
        let (facing, photo) = (pack.facing, photos[pack.at.photo as usize]);
        let place = Place {
            job: photo.job,
            task: photo.task,
            area: facing.area,
        };
        let mut before = recognised[pack.at.photo as usize]
            .iter()
            .flat_map(|shelf| &shelf.facings);
        let before = before.find(|one| one.area == facing.area);
        let mut objects = photo.seen().into_iter().flat_map(|seen| &seen.objects);
        let (category, kind) = (pack.category.unwrap_or_default(), visit.scene_of(photo));
        let section = sections
            .photographed
            .iter()
            .find(|section| section.category == category && section.scene == kind);
        let shares = section
            .filter(|_| kind == SceneKind::Display)
            .map_or(shares, |section| &section.shares);
        let mut name = PackName::of(facing);
        name.brand = pack.brand.map(str::to_owned).or(name.brand);
        ListedPack {
            photo: pack.at.photo,
            place,
            row: facing.row,
            counted_as: facing.duplicate_of.unwrap_or(pack.at),
            is_counted: pack.counts(),
            in_shares: pack.counts()
                && kind != SceneKind::Other
                && facing.counts_in_shares()
                && shares.iter().any(|share| share.category == category),
            category: category.to_owned(),
            scene: section.map_or(SceneKind::Other, Section::stands_for),
            is_doubtful: (name.sku.is_some() || name.brand.is_some()) && name.confidence < SURE,
            name,
            recognised: before.map(PackName::of),
            candidates: before.map(|one| one.candidates.clone()).unwrap_or_default(),
            group: objects
                .find(|one| one.area == facing.area)
                .and_then(|one| one.group),
            correction: last_about(visit.corrections.iter(), place).map(|one| one.id.clone()),
        }
    };
    scene.packs.iter().flatten().map(listed).collect()
}
