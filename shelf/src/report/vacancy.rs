//! Finds the empty places of missing products. Start with [`find`].

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::catalogue::Product;
use crate::geometry::Area;
use crate::price::Price;
use crate::shelf::Shelf;

use super::actions::Draft;
use super::layout::Spot;
use super::planogram::Span;
use super::rules::Rules;
use super::scene::{Pack, Scene};
use super::{Region, Task};

/// A must-stock product that was not seen.
pub struct Missing<'a> {
    pub product: &'a Product,
    /// Where planograms want it.
    pub spans: Vec<Span>,
}

/// The empty place that was found for a product.
#[derive(Clone, Copy)]
pub struct Vacant {
    photo: u32,
    area: Area,
    /// False if only a price tag without packs was found.
    pub is_gap: bool,
    /// True if a planogram, or both price and brand, say that the place is this product's. That is evidence for its
    /// absence. Less only says where to put it.
    pub is_its_own: bool,
}

impl Vacant {
    /// A gap of which the rep has said whose it is.
    pub fn confirmed(Region { photo, area }: Region) -> Vacant {
        Vacant {
            photo,
            area,
            is_gap: true,
            is_its_own: true,
        }
    }
}

/// The empty place of a product: a gap, or only its price tag.
struct Vacancy<'a> {
    photo: u32,
    area: Area,
    is_gap: bool,
    /// The price on the tag.
    price: Option<Price>,
    /// The facings to the left and right.
    beside: [Option<&'a Pack<'a>>; 2],
    /// The empty place's position on the shelving unit, derived once from its left and once from its right neighbour.
    spots: [Option<Spot>; 2],
}

/// Finds the empty place of each product, if there is one. The clearest evidence decides first, and no place is used
/// twice.
pub fn find(missing: &[Missing], scene: &Scene, rules: &Rules) -> Vec<Option<Vacant>> {
    let vacancies = vacancies(scene, rules);
    let mut matches = Vec::new();
    for (product, missing) in missing.iter().enumerate() {
        for (place, vacancy) in vacancies.iter().enumerate() {
            if let Some(evidence) = missing.evidence(vacancy, rules) {
                matches.push((Reverse(evidence), product, place));
            }
        }
    }
    matches.sort_unstable();
    let mut filled = vec![None; missing.len()];
    let mut used = vec![false; vacancies.len()];
    for (Reverse(evidence), product, place) in matches {
        if filled[product].is_none() && !used[place] {
            let vacancy = &vacancies[place];
            filled[product] = Some(Vacant {
                photo: vacancy.photo,
                area: vacancy.area,
                is_gap: vacancy.is_gap,
                is_its_own: evidence >= Evidence::PriceAndBrand,
            });
            used[place] = true;
        }
    }
    filled
}

/// The evidence that an empty place belongs to a product, from the weakest to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    /// Products of its brand stand beside the place.
    Brand,
    /// The tag shows the product's price, and the place has a neighbour of the product's category or no neighbours.
    Price,
    PriceAndBrand,
    /// A planogram wants the product there.
    Plan,
    PlanAndPrice,
}

impl Missing<'_> {
    /// The action that puts the product on the shelf.
    pub fn draft(&self, vacant: Option<&Vacant>) -> Draft {
        Draft {
            sku: self.product.sku.clone(),
            task: vacant.map_or(Task::Place, |_| Task::Refill),
            spot: match vacant {
                Some(vacant) => Some((vacant.photo, vacant.area)),
                None => self.spans.first().map(|span| span.area),
            },
            to: None,
        }
    }

    fn evidence(&self, vacancy: &Vacancy, rules: &Rules) -> Option<Evidence> {
        let price = vacancy
            .price
            .and_then(|price| rules.agrees(&self.product.sku, price));
        if price == Some(false) {
            return None;
        }
        let alone = vacancy.beside.iter().all(Option::is_none);
        if !self.spans.is_empty() && !alone {
            let planned = |span: &Span| vacancy.spots.iter().flatten().any(|spot| span.contains(*spot));
            let evidence = price.map_or(Evidence::Plan, |_| Evidence::PlanAndPrice);
            return self.spans.iter().any(planned).then_some(evidence);
        }
        let beside = || vacancy.beside.iter().flatten();
        let brand = beside().any(|pack| pack.brand == Some(&self.product.brand));
        let category = beside().any(|pack| pack.category == Some(&self.product.category));
        match price {
            Some(_) if brand => Some(Evidence::PriceAndBrand),
            Some(_) if category || alone => Some(Evidence::Price),
            None if brand => Some(Evidence::Brand),
            _ => None,
        }
    }
}

/// All empty places that belong to no product beside them.
fn vacancies<'a>(scene: &'a Scene<'a>, rules: &Rules) -> Vec<Vacancy<'a>> {
    let photos = (0..).zip(scene.shelves);
    photos
        .filter(|(photo, _)| !scene.recognition.is_poor(*photo))
        .filter_map(|(photo, shelf)| Some(on_photo(photo, shelf.as_ref()?, scene, rules)))
        .flatten()
        .collect()
}

fn on_photo<'a>(photo: u32, shelf: &Shelf, scene: &'a Scene<'a>, rules: &Rules) -> Vec<Vacancy<'a>> {
    let packs = &scene.packs[photo as usize];
    let mut claimed: BTreeSet<u32> = packs.iter().filter_map(|pack| pack.facing.tag).collect();
    let vacancy = |row, area: Area, tag: Option<u32>, is_gap| {
        let beside = beside(packs, row, area);
        let [left, right] = beside.map(|pack| scene.layout.spot(pack?.at, pack?.facing));
        let step = |spot: Spot, order| Spot { order, ..spot };
        Vacancy {
            photo,
            area,
            is_gap,
            price: tag.and_then(|tag| shelf.tags.get(tag as usize)?.price),
            beside,
            spots: [
                left.map(|left| step(left, left.order + 1)),
                right.map(|right| step(right, right.order - 1)),
            ],
        }
    };
    let mut found = Vec::new();
    for gap in shelf.gaps.iter().filter(|gap| gap.duplicate_of.is_none()) {
        let is_place = match gap.tag {
            // Several gaps above one tag are one place.
            Some(tag) => claimed.insert(tag),
            // In a row that has price tags, free space without a tag is not reserved for any product.
            None => shelf.tags.iter().all(|tag| tag.row != gap.row),
        };
        if is_place {
            found.push(vacancy(gap.row, gap.area, gap.tag, true));
        }
    }
    for (index, tag) in (0..).zip(&shelf.tags) {
        if tag.duplicate_of.is_none() && !claimed.contains(&index) {
            found.push(vacancy(tag.row, tag.area, Some(index), false));
        }
    }
    found.retain(|vacancy| !vacancy.belongs_to_neighbour(scene, rules));
    found
}

impl Vacancy<'_> {
    /// True if the empty place belongs to a neighbouring product that has too few facings. If no price was read at the
    /// place, both neighbours must be the same product. Otherwise the price must be the agreed price of a neighbour
    /// that has no tag of its own.
    fn belongs_to_neighbour(&self, scene: &Scene, rules: &Rules) -> bool {
        let [left, right] = self.beside.map(|pack| pack?.sku);
        let Some(price) = self.price else {
            return left.is_some() && left == right;
        };
        let mut beside = self.beside.iter().flatten();
        beside.any(|pack| {
            // The neighbour's tag may be outside this photo. If the neighbour is counted on another photo that also
            // shows it, look for its tag there too.
            let counted = pack.facing.duplicate_of.and_then(|place| scene.pack(place));
            let has_tag = pack
                .facing
                .tag
                .or(counted.and_then(|pack| pack.facing.tag))
                .is_some();
            !has_tag && pack.sku.is_some_and(|sku| rules.agrees(sku, price) == Some(true))
        })
    }
}

/// The facings to the left and right of a place on a row.
pub fn beside<'a>(packs: &'a [Pack<'a>], row: u32, area: Area) -> [Option<&'a Pack<'a>>; 2] {
    let x = |pack: &&Pack| pack.facing.area.centre().0;
    let row = packs.iter().filter(|pack| pack.facing.row == row);
    let (left, right): (Vec<_>, Vec<_>) = row.partition(|pack| x(pack) < area.centre().0);
    [left.into_iter().max_by_key(x), right.into_iter().min_by_key(x)]
}
