//! Finds out where facings stand in their planogram. Start with [`Fit`].

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat_n;
use std::ops::Range;

use crate::catalogue::{Catalogue, Place as Planned, Planogram};
use crate::geometry::Area;
use crate::shelf::ItemRef;

use super::Region;
use super::align::align;
use super::layout::{Layout, Row, Spot, Stand};

/// Most facings of one planned shelf that are compared.
const SHELF_MAX: usize = 1000;
/// A bay is compared only if at least one in `FITTING` of its planned facings stands in its place. Otherwise it was not
/// photographed, or is not filled by this planogram, and advice would be wrong.
const FITTING: u32 = 3;
/// A planogram is upside down only if this many rows fit it so. Two rows may just have been swapped in the store.
const TURNED_ROWS_LEAST: usize = 3;

/// How the photographed fixtures match one planogram.
pub struct Fit<'a> {
    pub planogram: &'a Planogram,
    /// The bays that are compared.
    pub bays: BTreeSet<u32>,
    /// The bays in which the catalogue lacks most of the planned facings. Too little can be recognised there to say that
    /// such a bay was not photographed.
    foreign_bays: BTreeSet<u32>,
    /// For each place of the planogram, how many facings stand there as planned.
    pub right: Vec<u32>,
    pub rows: Vec<Match>,
    /// For each product, the index of its first planned place in a bay that is compared with the photos. If the product
    /// is planned in no such bay, the index of its last place in the planogram.
    by_sku: BTreeMap<&'a str, usize>,
}

/// A photographed row, and the planned shelf that matches it best.
pub struct Match {
    /// The fixture and the row, as indexes into [`Layout::fixtures`].
    pub row: [usize; 2],
    /// The number of the planned shelf.
    pub shelf: u32,
    /// Places of the planogram and the facings that stand there as planned, as indexes and from left to right.
    pairs: Vec<(usize, usize)>,
}

/// Where a product is planned: the part of a row between the nearest facings that stand as planned.
#[derive(Clone, Debug)]
pub struct Span {
    row: [usize; 2],
    orders: Range<usize>,
    /// A photo's index, and the area on that photo that covers the facings at both ends of the span. If the photo shows
    /// only one of these facings, the area covers that one.
    pub area: (u32, Area),
    /// Where a pack goes that belongs into the span.
    pub slot: Region,
}

impl<'a> Fit<'a> {
    /// Compares the photographed fixtures with a planogram. Returns `None` if the photos match no bay of the planogram
    /// well enough for a comparison.
    pub fn new(planogram: &'a Planogram, layout: &Layout, catalogue: &Catalogue) -> Option<Fit<'a>> {
        let places = &planogram.places;
        let rows = matches(places, layout, catalogue);
        let mut right = vec![0; places.len()];
        for (place, _) in rows.iter().flat_map(|row| &row.pairs) {
            right[*place] = places[*place].facings.min(right[*place] + 1);
        }
        let bays = fitting_bays(places, &right, catalogue);
        let mut by_sku = BTreeMap::new();
        for (index, place) in places.iter().enumerate().rev() {
            if bays.contains(&place.bay) || !by_sku.contains_key(place.sku.as_str()) {
                by_sku.insert(place.sku.as_str(), index);
            }
        }
        (!bays.is_empty()).then_some(Fit {
            planogram,
            bays,
            foreign_bays: foreign_bays(places, catalogue),
            right,
            rows,
            by_sku,
        })
    }

    /// The facings that stand as planned, with the numbers of their products.
    pub fn in_place(&self, layout: &Layout) -> Vec<(ItemRef, &'a str)> {
        let mut in_place = Vec::new();
        for Match { row, pairs, .. } in &self.rows {
            let row = layout.row(*row);
            let pairs = pairs
                .iter()
                .map(|(place, facing)| (row[*facing].place, &self.planogram.places[*place]));
            let compared = pairs.filter(|(_, place)| self.bays.contains(&place.bay));
            in_place.extend(compared.map(|(facing, place)| (facing, place.sku.as_str())));
        }
        in_place
    }

    /// The place where a product is planned, as an index.
    pub fn place_of(&self, sku: &str) -> Option<usize> {
        self.by_sku.get(sku).copied()
    }

    /// True if the bay of a place is compared.
    pub fn compares(&self, place: usize) -> bool {
        self.bays.contains(&self.planogram.places[place].bay)
    }

    /// Whether the bay of a product is on the photos; `None` if the planogram cannot tell.
    pub fn shows(&self, sku: &str) -> Option<bool> {
        let place = self.place_of(sku)?;
        let is_compared = self.compares(place);
        (is_compared || !self.foreign_bays.contains(&self.planogram.places[place].bay)).then_some(is_compared)
    }

    /// Finds a planned place on the photographed fixtures. Returns several spans if overlapping photos show the place
    /// and were not merged.
    pub fn spans(&self, place: usize, layout: &Layout) -> Vec<Span> {
        let shelf = self.planogram.places[place].shelf;
        let rows = self.rows.iter().filter(|row| row.shelf == shelf);
        let spans: Vec<(usize, Span)> = rows.filter_map(|row| row.span(place, layout)).collect();
        // Keep only the spans whose ends are nearest to the place in the plan. Other rows show another part of the
        // shelf.
        let nearest = spans.iter().map(|(distance, _)| *distance).min();
        let near = spans
            .into_iter()
            .filter(|(distance, _)| Some(*distance) == nearest);
        near.map(|(_, span)| span).collect()
    }
}

impl Match {
    /// The part of this row where the planned `place` should be: between the nearest correctly placed facings on either
    /// side. Also returns the sum of their distances from `place`, counted in places of the planogram.
    fn span(&self, place: usize, layout: &Layout) -> Option<(usize, Span)> {
        let left = self.pairs.iter().rev().find(|(other, _)| *other < place);
        let right = self.pairs.iter().find(|(other, _)| *other > place);
        let distance =
            |end: Option<&(usize, usize)>| end.map_or(SHELF_MAX, |(other, _)| other.abs_diff(place));
        let order = |(_, facing): &(usize, usize)| Spot::of(self.row, *facing).order;
        let shown = [left, right].into_iter().flatten().map(|(_, facing)| {
            let stand = layout.row(self.row)[*facing];
            (stand.place.photo, stand.area)
        });
        let stand = |(_, facing): &(usize, usize)| layout.row(self.row)[*facing];
        let span = Span {
            slot: slot(left.map(stand), right.map(stand))?,
            row: self.row,
            orders: left.map_or(0, |left| order(left) + 1)..right.map_or(usize::MAX, order),
            // If the two ends of the span are on different photos, use only the left end.
            area: shown.reduce(|one, other| {
                if one.0 == other.0 {
                    (one.0, one.1.union(other.1))
                } else {
                    one
                }
            })?,
        };
        Some((distance(left) + distance(right), span))
    }
}

/// The place between two facings, of which one may be missing. If they touch, it is a strip where they meet. If one
/// photo does not show both, it is as wide as a pack, and beside the first.
fn slot(left: Option<Stand>, right: Option<Stand>) -> Option<Region> {
    let first = left.or(right)?;
    let (mut area, width) = (first.area, first.area.width());
    let right = right.filter(|right| right.place.photo == first.place.photo);
    (area.left, area.right) = match (left, right) {
        (Some(_), Some(right)) => {
            let middle = area.right.midpoint(right.area.left);
            (
                area.right.min(middle.saturating_sub(width / 8)),
                right.area.left.max(middle.saturating_add(width / 8)),
            )
        }
        (Some(_), None) => (area.right, area.right.saturating_add(width)),
        (None, _) => (area.left.saturating_sub(width).max(0), area.left.max(width / 4)),
    };
    let photo = first.place.photo;
    Some(Region { photo, area })
}

impl Span {
    pub fn contains(&self, spot: Spot) -> bool {
        spot.row == self.row && self.orders.contains(&spot.order)
    }
}

/// True if a planogram fits the photos at least twice as well with its shelves in reverse order. Planning programs
/// often count shelves from the bottom.
pub fn is_upside_down(planogram: &Planogram, layout: &Layout, catalogue: &Catalogue) -> bool {
    let mut turned = planogram.places.clone();
    turned
        .iter_mut()
        .for_each(|place| place.shelf = u32::MAX - place.shelf);
    let [upright, turned] = [&planogram.places, &turned].map(|places| matches(places, layout, catalogue));
    let facings = |rows: &[Match]| rows.iter().map(|row| row.pairs.len()).sum::<usize>();
    turned.len() >= TURNED_ROWS_LEAST && facings(&turned) >= 2 * facings(&upright)
}

/// Finds the planned shelf of each row, and in it the place of each facing. If only the brand of a facing is known, it
/// may stand for any product of that brand.
fn matches(places: &[Planned], layout: &Layout, catalogue: &Catalogue) -> Vec<Match> {
    let skus: Vec<Option<u32>> = places.iter().map(|place| layout.name(&place.sku)).collect();
    if skus.iter().all(Option::is_none) {
        return Vec::new();
    }
    let brand = |place: &Planned| layout.name(&catalogue.product(&place.sku)?.brand);
    let brands: Vec<Option<u32>> = places.iter().map(brand).collect();
    let worth = |place: usize, stand: &Stand| match stand.sku {
        Some(_) => 2 * u32::from(stand.sku == skus[place]),
        None => u32::from(stand.brand.is_some() && stand.brand == brands[place]),
    };
    let compare = |row: &Row, planned: &[usize]| {
        let worth = |place: usize, facing: usize| worth(planned[place], &row[facing]);
        align(planned.len(), row.len(), worth)
    };
    let shelves = shelves(places);
    let mut matches = Vec::new();
    for (fixture, rows) in layout.fixtures.iter().enumerate() {
        let same = |row: usize, shelf: usize| compare(&rows[row], &shelves[shelf].1).0;
        for (row, shelf) in align(rows.len(), shelves.len(), same).1 {
            let (shelf, planned) = &shelves[shelf];
            let pairs = compare(&rows[row], planned).1.into_iter();
            matches.push(Match {
                row: [fixture, row],
                shelf: *shelf,
                pairs: pairs.map(|(place, facing)| (planned[place], facing)).collect(),
            });
        }
    }
    matches
}

/// The planned shelves from the top. Each has its number and one entry for each facing: the index of its place. Places
/// with the same shelf number are on one shelf, also if they are in different bays.
fn shelves(places: &[Planned]) -> Vec<(u32, Vec<usize>)> {
    let mut shelves: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for (index, place) in places.iter().enumerate() {
        let shelf = shelves.entry(place.shelf).or_default();
        let room = SHELF_MAX - shelf.len();
        shelf.extend(repeat_n(index, room.min(place.facings as usize)));
    }
    shelves.into_iter().collect()
}

/// The bays in which enough facings stand as planned. Products that the catalogue lacks cannot be recognised, and do
/// not count.
fn fitting_bays(places: &[Planned], right: &[u32], catalogue: &Catalogue) -> BTreeSet<u32> {
    let mut bays: BTreeMap<u32, [u64; 2]> = BTreeMap::new();
    let places = places.iter().zip(right);
    for (place, right) in places.filter(|(place, _)| catalogue.product(&place.sku).is_some()) {
        let [sum, planned] = bays.entry(place.bay).or_default();
        *sum += u64::from(*right);
        *planned += u64::from(place.facings);
    }
    bays.retain(|_, [right, planned]| *right > 0 && *right * u64::from(FITTING) >= *planned);
    bays.into_keys().collect()
}

fn foreign_bays(places: &[Planned], catalogue: &Catalogue) -> BTreeSet<u32> {
    let mut surplus: BTreeMap<u32, i64> = BTreeMap::new();
    for place in places {
        let sign = if catalogue.product(&place.sku).is_some() {
            -1
        } else {
            1
        };
        *surplus.entry(place.bay).or_default() += sign * i64::from(place.facings);
    }
    surplus.retain(|_, foreign| *foreign > 0);
    surplus.into_keys().collect()
}
