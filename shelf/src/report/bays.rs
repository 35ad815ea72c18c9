//! Describes a shelf bay by bay, so that the next visit can tell which bays it has seen. Start with [`bays`].
//!
//! Nothing finds a shelf's uprights. A bay here is a stretch of about the usual width.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::panorama::{PACK, Panoramas};
use super::scene::Pack;
use crate::geometry::Area;
use crate::look::Look;

/// A bay is about this many times as wide as its shelves are apart.
const BAY_RISES: f64 = 3.0;
/// How many packs of a panorama show how far its shelves are apart.
const MEASURED_MAX: usize = 40;
/// Most designs of a bay, and of a whole section. Each takes about 70 bytes of a stored report.
const DESIGNS_MAX: (usize, usize) = (8, 240);
/// How many brands name a bay.
const BRANDS_MAX: usize = 2;

/// A stretch of a shelf, with what stood there.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Bay {
    /// An index into the [panoramas](super::Report::panoramas) of the visit that photographed it, and its place there.
    pub panorama: u32,
    #[serde(rename = "box")]
    pub area: Area,
    /// The brands with most facings.
    pub brands: Vec<String>,
    /// The facings of each product.
    pub facings: BTreeMap<String, u32>,
    /// The designs with most facings, whether the catalogue has them or not.
    pub designs: Vec<Design>,
}

/// Packs of a bay that look the same.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Design {
    pub look: Look,
    pub facings: u32,
}

/// A pack with its place in its panorama.
type Located<'a> = (Area, &'a Pack<'a>);

/// Splits the packs of a section into bays. Each comes with its packs.
pub fn bays<'a>(packs: &[&'a Pack<'a>], panoramas: &Panoramas) -> Vec<(Bay, Vec<&'a Pack<'a>>)> {
    let mut located: BTreeMap<u32, Vec<Located>> = BTreeMap::new();
    for pack in packs.iter().filter(|pack| pack.facing.counts_in_shares()) {
        if let Some((panorama, area)) = panoramas.locate(pack.at.photo, pack.facing.area) {
            located.entry(panorama).or_default().push((area, pack));
        }
    }
    let mut bays = Vec::new();
    for (panorama, mut packs) in located {
        packs.sort_by_key(|(area, _)| area.centre());
        let x = |(area, _): &Located| f64::from(area.centre().0);
        let (left, width) = (x(&packs[0]), x(&packs[packs.len() - 1]) - x(&packs[0]) + 1.0);
        let count = (width / (BAY_RISES * rise(&packs))).round().max(1.0);
        let number = |pack: &Located| ((x(pack) - left) / width * count) as u32;
        for packs in packs.chunk_by(|pack, next| number(pack) == number(next)) {
            bays.push((
                Bay::of(panorama, packs),
                packs.iter().map(|(_, pack)| *pack).collect(),
            ));
        }
    }
    let designs = (DESIGNS_MAX.1 / bays.len().max(1)).clamp(1, DESIGNS_MAX.0);
    bays.iter_mut().for_each(|(bay, _)| bay.designs.truncate(designs));
    bays
}

/// The usual distance from a pack's foot to that of the pack below. Stacks have a small one, so this takes the upper third.
fn rise(packs: &[Located]) -> f64 {
    let to_next = |(area, _): &Located| {
        let below = packs
            .iter()
            .filter(|(other, _)| other.centre().1 > area.bottom && other.shared(*area)[0] > 0.0);
        below.map(|(other, _)| other.bottom.abs_diff(area.bottom)).min()
    };
    let mut rises = Vec::from_iter(
        packs
            .iter()
            .step_by(packs.len().div_ceil(MEASURED_MAX))
            .filter_map(to_next),
    );
    rises.sort_unstable();
    rises
        .get(2 * rises.len() / 3)
        .map_or(2.0 * f64::from(PACK), |rise| f64::from(*rise))
}

impl Bay {
    fn of(panorama: u32, packs: &[Located]) -> Bay {
        let mut bay = Bay {
            panorama,
            area: packs[0].0,
            ..Bay::default()
        };
        let mut brands: BTreeMap<&str, u32> = BTreeMap::new();
        for (area, Pack { facing, brand, .. }) in packs {
            bay.area = bay.area.union(*area);
            if let Some(brand) = brand {
                *brands.entry(brand).or_default() += 1;
            }
            if let Some(sku) = &facing.sku {
                *bay.facings.entry(sku.clone()).or_default() += 1;
            }
            if let Some(look) = facing
                .look
                .as_deref()
                .filter(|_| !facing.is_cut && !facing.is_weak)
            {
                match bay
                    .designs
                    .iter_mut()
                    .find(|design| design.look.likeness(look) >= Look::SAME)
                {
                    Some(design) => design.facings += 1,
                    None => bay.designs.push(Design {
                        look: look.clone(),
                        facings: 1,
                    }),
                }
            }
        }
        bay.designs.sort_by_key(|design| Reverse(design.facings));
        let mut brands = Vec::from_iter(brands);
        brands.sort_by_key(|(_, facings)| Reverse(*facings));
        bay.brands = brands
            .iter()
            .take(BRANDS_MAX)
            .map(|(brand, _)| (*brand).to_owned())
            .collect();
        bay
    }
}
