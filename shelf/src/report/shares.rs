//! How much of each category's shelf belongs to whom, and whether brands reach their targets. Start with [`shares`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::catalogue::Target;

use super::figures::rounded;
use super::scene::{Pack, Scene};
use super::unknown::SURE;
use super::{Overlap, Ratio, Share, ShareKind};
use crate::naming::verdict::NEAR;

/// A category's shares are uncertain if more than this percentage of its facings is doubtful.
const DOUBTFUL_MOST: u32 = 20;

/// Part of a category's shelf.
#[derive(Clone, Copy)]
struct Part {
    facings: u32,
    doubtful: u32,
    /// The summed widths of the facings. `None`: the width of one is not known.
    mm: Option<u64>,
}

/// Facing counts and widths of one category: in total, and for each brand, each manufacturer and unrecognised packs.
struct Category<'a> {
    all: Part,
    owners: BTreeMap<(ShareKind, &'a str), Part>,
}

impl Part {
    const EMPTY: Part = Part {
        facings: 0,
        doubtful: 0,
        mm: Some(0),
    };

    fn add(&mut self, mm: Option<u64>, is_doubtful: bool) {
        self.doubtful += u32::from(is_doubtful);
        self.facings += 1;
        self.mm = self.mm.zip(mm).map(|(sum, mm)| sum.saturating_add(mm));
    }

    /// This part's width divided by that of `all`.
    fn linear(self, all: Part) -> Option<f64> {
        let (part, all) = self.mm.zip(all.mm).filter(|(_, all)| *all > 0)?;
        Some(rounded(part as f64 / all as f64))
    }
}

/// The shelf shares in each category of these packs. A category lists brands, then manufacturers, then
/// unrecognised packs. Brands and manufacturers are sorted by facings, most first. A brand with a target is listed even
/// if it has no facing. A category has no shares if it is on a photo on which too few packs were recognised.
pub fn shares<'a>(
    scene: &Scene<'a>,
    packs: impl Iterator<Item = &'a Pack<'a>>,
    overlaps: &[Overlap],
) -> Vec<Share> {
    let mut categories = count(scene, packs);
    for pack in scene
        .recognition
        .poor
        .iter()
        .flat_map(|photo| &scene.packs[*photo as usize])
    {
        categories.remove(pack.category.unwrap_or_default());
    }
    let mut agreed = BTreeMap::new();
    for target in &scene.catalogue.targets {
        if let Some(category) = categories.get_mut(target.category.as_str()) {
            let owner = (ShareKind::Brand, target.brand.as_str());
            category.owners.entry(owner).or_insert(Part::EMPTY);
            agreed.insert((target.category.as_str(), owner), target.facing_share);
        }
    }
    let uncertain = uncertain(scene, overlaps);
    let mut shares = Vec::new();
    for (name, category) in categories {
        let mut owners: Vec<_> = category.owners.into_iter().collect();
        owners.sort_by_key(|((kind, _), part)| (*kind, Reverse(part.facings)));
        shares.extend(owners.into_iter().map(|(owner, part)| Share {
            category: name.to_owned(),
            kind: owner.0,
            name: owner.1.to_owned(),
            facings: Ratio::new(part.facings, category.all.facings),
            doubtful: part.doubtful,
            linear: part.linear(category.all),
            target: agreed.get(&(name, owner)).map(|share| f64::from(*share) / 1000.0),
            uncertain: uncertain.contains(name)
                || 100 * category.all.doubtful > DOUBTFUL_MOST * category.all.facings,
        }));
    }
    shares
}

fn count<'a>(
    scene: &Scene<'a>,
    packs: impl Iterator<Item = &'a Pack<'a>>,
) -> BTreeMap<&'a str, Category<'a>> {
    let scales: Vec<Option<Scale>> = scene.packs.iter().map(|photo| Scale::of(photo)).collect();
    let mut categories: BTreeMap<&str, Category> = BTreeMap::new();
    for pack in packs {
        let mm = width(pack).or_else(|| Some(scales[pack.at.photo as usize]?.mm(pack)));
        let category = categories
            .entry(pack.category.unwrap_or_default())
            .or_insert_with(|| Category {
                all: Part::EMPTY,
                owners: BTreeMap::new(),
            });
        if !pack.facing.counts_in_shares() {
            // A weak find may be a pack that the catalogue lacks, so it counts towards `DOUBTFUL_MOST`.
            category.all.doubtful += 1;
            continue;
        }
        let likeliest = pack.facing.counted_brand();
        let brand = pack.brand.or(likeliest.map(|(brand, _)| brand));
        let is_doubtful = match likeliest {
            Some((_, percent)) => percent < SURE && !pack.facing.candidates.is_empty(),
            None => pack.sku.is_none() && pack.facing.candidates.iter().any(|one| one.percent >= NEAR),
        };
        category.all.add(mm, is_doubtful);
        let owners = [
            brand.map(|name| (ShareKind::Brand, name)),
            pack.manufacturer.map(|name| (ShareKind::Manufacturer, name)),
            (pack.product.is_none() && brand.is_none()).then_some((ShareKind::Unknown, "")),
        ];
        for owner in owners.into_iter().flatten() {
            category
                .owners
                .entry(owner)
                .or_insert(Part::EMPTY)
                .add(mm, is_doubtful);
        }
    }
    categories.retain(|_, category| category.all.facings > 0);
    categories
}

/// The categories whose facings may be miscounted. Such a category appears on two photos that seem to overlap but
/// were not merged, or that may show twin bays.
fn uncertain<'a>(scene: &Scene<'a>, overlaps: &[Overlap]) -> BTreeSet<&'a str> {
    let categories = |photo: u32| -> BTreeSet<&'a str> {
        let packs = scene.packs.get(photo as usize).into_iter().flatten();
        packs.map(|pack| pack.category.unwrap_or_default()).collect()
    };
    let pairs = overlaps
        .iter()
        .filter(|overlap| !overlap.merged || overlap.ambiguous);
    let shared = pairs.flat_map(|overlap| {
        let [one, other] = overlap.photos.map(categories);
        &one & &other
    });
    shared.collect()
}

/// The width of a facing's product, if the catalogue has it.
fn width(pack: &Pack) -> Option<u64> {
    let mm = pack.product?.width_mm;
    (mm > 0).then_some(u64::from(mm))
}

/// The scale of a photo: a length in mm and the same length in pixels. It is used to estimate the width of facings
/// whose width is not in the catalogue.
#[derive(Clone, Copy)]
struct Scale {
    mm: u64,
    pixels: u64,
}

impl Scale {
    /// The mean scale of all facings whose width is known.
    fn of(photo: &[Pack]) -> Option<Scale> {
        let mut scale = Scale { mm: 0, pixels: 0 };
        for pack in photo {
            if let Some(mm) = width(pack) {
                scale.mm += mm;
                scale.pixels += pixels(pack);
            }
        }
        (scale.pixels > 0).then_some(scale)
    }

    fn mm(self, pack: &Pack) -> u64 {
        pixels(pack).saturating_mul(self.mm) / self.pixels
    }
}

fn pixels(pack: &Pack) -> u64 {
    u64::try_from(pack.facing.area.width()).unwrap_or(0)
}

/// How many targets were reached, of those whose category was photographed: as a ratio of counts, and as a weighted
/// share from 0 to 1. `None` if there is no such target.
pub fn targets_reached(shares: &[Share], targets: &[Target]) -> Option<(Ratio, f64)> {
    let brands: BTreeMap<(&str, &str), Ratio> = shares
        .iter()
        .filter(|share| share.target.is_some())
        .map(|share| ((share.category.as_str(), share.name.as_str()), share.facings))
        .collect();
    let (mut reached, mut all) = ((0, 0), (0, 0));
    for target in targets {
        let Some(share) = brands.get(&(target.category.as_str(), target.brand.as_str())) else {
            continue;
        };
        let weight = u64::from(target.weight.max(1));
        all = (all.0 + 1, all.1 + weight);
        if u64::from(share.count) * 1000 >= u64::from(share.of) * u64::from(target.facing_share) {
            reached = (reached.0 + 1, reached.1 + weight);
        }
    }
    (all.0 > 0).then(|| (Ratio::new(reached.0, all.0), reached.1 as f64 / all.1 as f64))
}
