//! A fixture (shelving unit) and the products on it. It is first filled to match its planogram, and then gets
//! deliberate problems such as sold-out products. Start with [`Fixture`].
//!
//! Lengths are in units: a unit is a pixel if photos are [`UNIT_HEIGHT`](super::walk::UNIT_HEIGHT) pixels high.

use rebound_shelf::catalogue::{Place, Planogram};
use rebound_shelf::price::Price;

use super::assortment::{Assortment, Chain, HIGH_UNITS, LOW_UNITS, Product, is_low};
use crate::catalogue::Shape;
use crate::plan::{BETWEEN_UNITS, EDGE_UNITS, POST_UNITS};
use crate::rng::Rng;

/// Usual width of a bay, which is 1 m.
const BAY_UNITS: f32 = 1250.0;
/// Number of shelves in a bay, which is one vertical section of a shelving unit. One shelf has room for low packs, the
/// others for high packs.
pub const SHELVES: u32 = 4;
/// Height of all shelves together.
pub const SHELVES_UNITS: f32 = LOW_UNITS + 3.0 * HIGH_UNITS + 4.0 * EDGE_UNITS;
/// Maximum number of varieties of one brand that are placed together as a block. By chance, two blocks of the same
/// brand may stand side by side.
const BLOCK_MAX: u32 = 3;

/// A department is a pair of pack shapes that fill a part of a fixture: the first shape on the high shelves, the second
/// on the low shelf.
pub const DEPARTMENTS: [[Shape; 2]; 4] = [
    [Shape::Bottle, Shape::Can],
    [Shape::Pouch, Shape::Can],
    [Shape::Box, Shape::Jar],
    [Shape::Gable, Shape::Jar],
];

/// A shelving unit of one or more bays (vertical sections). The shelves are at the same heights in all bays.
#[derive(Clone)]
pub struct Fixture<'a> {
    pub planogram: String,
    /// The store's chain, which determines the prices.
    pub chain: &'static Chain,
    /// Width of a bay without its uprights.
    pub bay_width: f32,
    /// The index of the row for low packs; 0 is the top row.
    pub low_row: u32,
    /// Sorted by bay and row.
    pub shelves: Vec<Shelf<'a>>,
    /// The planned places of the customer's products that are sold out by now.
    missing: Vec<Place>,
}

/// One shelf of one bay.
#[derive(Clone)]
pub struct Shelf<'a> {
    /// Counted from 0 from the left.
    pub bay: u32,
    /// Counted from 0 from the top.
    pub row: u32,
    /// From left to right.
    pub stands: Vec<Stand<'a>>,
}

/// A group of packs of one product that stand side by side above their price tag.
#[derive(Clone)]
pub struct Stand<'a> {
    pub product: &'a Product,
    /// The product's place in the planogram.
    pub planned: Place,
    /// One entry for each pack's place on the shelf: false if the place is empty.
    pub places: Vec<bool>,
    /// What the price tag says.
    pub price: Price,
    /// True if that price is too low by mistake. Its tag must not look like an offer's.
    pub is_too_cheap: bool,
    /// True if the product does not stand in its planned place.
    pub is_misplaced: bool,
    /// True if these packs have a deliberate problem, such as a wrong price. Later changes to the shelf then leave them
    /// alone.
    pub is_planted: bool,
}

impl Stand<'_> {
    pub fn width(&self) -> f32 {
        self.places.len() as f32 * self.step()
    }

    /// Width of one pack, plus the space to the next pack.
    pub fn step(&self) -> f32 {
        self.product.pack.width + BETWEEN_UNITS
    }

    /// How many products can be seen.
    pub fn facings(&self) -> u32 {
        self.places.iter().filter(|filled| **filled).count() as u32
    }
}

/// The products that have not been put on any shelf of the visit yet.
pub struct Stock<'a> {
    /// The products in the order in which shelves take them: in blocks of up to [`BLOCK_MAX`] varieties of a brand.
    products: Vec<&'a Product>,
}

impl<'a> Stock<'a> {
    pub fn new(rng: &mut Rng, assortment: &'a Assortment) -> Stock<'a> {
        let mut blocks: Vec<Vec<&Product>> = Vec::new();
        for brand in assortment
            .products
            .chunk_by(|one, next| one.brand.name == next.brand.name)
        {
            let mut varieties: Vec<&Product> = brand.iter().collect();
            rng.shuffle(&mut varieties);
            while !varieties.is_empty() {
                let rest = varieties.len() - varieties.len().min(rng.between(1, BLOCK_MAX) as usize);
                blocks.push(varieties.split_off(rest));
            }
        }
        rng.shuffle(&mut blocks);
        Stock {
            products: blocks.concat(),
        }
    }

    /// Takes the next product of this shape that fits into the free width `room`, in units.
    fn take(&mut self, shape: Shape, room: f32) -> Option<&'a Product> {
        let fits =
            |product: &&Product| product.brand.shape == shape && product.pack.width + BETWEEN_UNITS <= room;
        let at = self.products.iter().position(fits)?;
        Some(self.products.remove(at))
    }
}

impl<'a> Fixture<'a> {
    /// Creates a fixture of this width and fills it. `departments` has the pack shapes for its left part and for its
    /// right part.
    pub fn new(
        rng: &mut Rng,
        stock: &mut Stock<'a>,
        planogram: String,
        width: f32,
        departments: [[Shape; 2]; 2],
        chain: &'static Chain,
    ) -> Fixture<'a> {
        let bays = (width / BAY_UNITS).round().max(1.0);
        let bay_width = (width - (bays - 1.0) * POST_UNITS) / bays;
        let bays = bays as u32;
        let low_row = rng.below(SHELVES);
        let mut shelves = Vec::new();
        for bay in 0..bays {
            let [high, low] = departments[usize::from(bay * 2 >= bays)];
            for row in 0..SHELVES {
                let shape = if row == low_row { low } else { high };
                let mut shelf = Shelf {
                    bay,
                    row,
                    stands: Vec::new(),
                };
                shelf.fill(rng, stock, shape, bay_width, chain);
                shelves.push(shelf);
            }
        }
        Fixture {
            planogram,
            chain,
            bay_width,
            low_row,
            shelves,
            missing: Vec::new(),
        }
    }

    /// The planogram that matches what stands on the fixture. Call this before adding problems such as sold-out
    /// products.
    pub fn plan(&self) -> Planogram {
        Planogram {
            name: self.planogram.clone(),
            places: self.stands().map(|(_, stand)| stand.planned.clone()).collect(),
        }
    }

    /// Notes that the product planned at `place` is sold out. Returns false if its neighbour in the planogram is sold
    /// out, too: then nobody could tell to which of the two products an empty place belongs.
    pub fn miss(&mut self, place: Place) -> bool {
        let is_beside = |other: &Place| {
            (other.bay, other.shelf) == (place.bay, place.shelf)
                && other.position.abs_diff(place.position) == 1
        };
        let is_clear = !self.missing.iter().any(is_beside);
        self.missing.push(place);
        is_clear
    }

    /// All stands, with their shelves.
    pub fn stands(&self) -> impl Iterator<Item = (&Shelf<'a>, &Stand<'a>)> {
        self.shelves
            .iter()
            .flat_map(|shelf| shelf.stands.iter().map(move |stand| (shelf, stand)))
    }

    /// The height of a row without its board's edge.
    pub fn room(&self, row: u32) -> f32 {
        if row == self.low_row {
            LOW_UNITS
        } else {
            HIGH_UNITS
        }
    }

    /// True if the product may stand on this row: low products stand only on the low row, high products only on the
    /// other rows.
    pub fn has_room(&self, row: u32, product: &Product) -> bool {
        is_low(product.brand.shape) == (row == self.low_row)
    }
}

impl<'a> Shelf<'a> {
    /// Fills an empty shelf of this width with products of this shape.
    fn fill(&mut self, rng: &mut Rng, stock: &mut Stock<'a>, shape: Shape, width: f32, chain: &Chain) {
        let mut room = width - BETWEEN_UNITS;
        while let Some(product) = stock.take(shape, room) {
            let step = product.pack.width + BETWEEN_UNITS;
            let fits = (room / step) as u32;
            let wanted = if rng.chance(12) { 1 } else { rng.between(2, 5) };
            let facings = wanted.min(fits);
            room -= step * facings as f32;
            let planned = Place {
                bay: self.bay + 1,
                shelf: self.row + 1,
                position: self.stands.len() as u32 + 1,
                sku: product.sku.clone(),
                facings,
            };
            self.stands.push(Stand {
                product,
                planned,
                places: vec![true; facings as usize],
                price: product.price(chain),
                is_too_cheap: false,
                is_misplaced: false,
                is_planted: false,
            });
        }
    }

    /// Adds or removes facings so that the products fill a shelf of this width. If the shelf is too full, competitors'
    /// products lose facings; returns false if that is not enough. Free space then goes to the products nearest to the
    /// index `near` first.
    pub fn settle(&mut self, width: f32, near: usize) -> bool {
        let free = |stands: &[Stand]| width - BETWEEN_UNITS - stands.iter().map(Stand::width).sum::<f32>();
        while free(&self.stands) < 0.0 {
            let may_give =
                |stand: &&mut Stand| !stand.is_planted && !stand.product.is_own && stand.places.len() > 1;
            let Some(stand) = self
                .stands
                .iter_mut()
                .filter(may_give)
                .max_by_key(|stand| stand.places.len())
            else {
                return false;
            };
            stand.places.pop();
        }
        loop {
            let free = free(&self.stands);
            let may_grow = |at: &usize| !self.stands[*at].is_planted && self.stands[*at].step() <= free;
            // Prefer the nearest product. Of two equally near products, prefer the one with fewer facings.
            let rank = |at: &usize| ((2 * at + 1).abs_diff(2 * near), self.stands[*at].places.len());
            let Some(at) = (0..self.stands.len()).filter(may_grow).min_by_key(rank) else {
                return true;
            };
            self.stands[at].places.push(true);
        }
    }
}
