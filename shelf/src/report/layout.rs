//! Where facings stand on whole fixtures, which several photos may show in parts. Start with [`Layout`].

use std::collections::BTreeMap;

use crate::geometry::Area;
use crate::merge;
use crate::shelf::{Facing, ItemRef, Shelf};

/// The facings that count, by fixture and row.
pub struct Layout<'a> {
    /// The fixtures, each as its rows from the top.
    pub fixtures: Vec<Vec<Row>>,
    spots: BTreeMap<ItemRef, Spot>,
    /// Numbers for the products and brands on the photos, since numbers are compared faster than texts.
    names: BTreeMap<&'a str, u32>,
}

/// The facings of a row, from left to right.
pub type Row = Vec<Stand>;

/// A facing in its row.
#[derive(Clone, Copy, Debug)]
pub struct Stand {
    pub place: ItemRef,
    pub area: Area,
    /// The number of the facing's product, as [`Layout::name`] gives it. If the product is not known, `brand` has the
    /// number of the brand.
    pub sku: Option<u32>,
    pub brand: Option<u32>,
}

/// A position on a fixture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spot {
    /// The fixture and the row, as indexes.
    pub row: [usize; 2],
    /// Position in the row, from the left. Facings have the odd numbers, and the spaces between them the even ones.
    pub order: usize,
}

impl Spot {
    /// The spot of a facing, by its index in a row.
    pub fn of(row: [usize; 2], index: usize) -> Spot {
        Spot {
            row,
            order: 2 * index + 1,
        }
    }
}

impl<'a> Layout<'a> {
    pub fn new(shelves: &'a [Option<Shelf>]) -> Layout<'a> {
        let mut layout = Layout {
            fixtures: Vec::new(),
            spots: BTreeMap::new(),
            names: BTreeMap::new(),
        };
        let fixtures = merge::fixtures(shelves).into_iter();
        for (fixture, rows) in fixtures.map(|fixture| fixture.rows).enumerate() {
            let mut stands = Vec::new();
            for (row, places) in rows.into_iter().enumerate() {
                let facing = |place: ItemRef| Some((place, facing(shelves, place)?));
                let facings = places.into_iter().filter_map(facing).enumerate();
                stands.push(
                    facings
                        .map(|(index, (place, facing))| {
                            layout.spots.insert(place, Spot::of([fixture, row], index));
                            layout.stand(place, facing)
                        })
                        .collect(),
                );
            }
            layout.fixtures.push(stands);
        }
        layout
    }

    fn stand(&mut self, place: ItemRef, facing: &'a Facing) -> Stand {
        let mut number = |name: &'a String| {
            let next = self.names.len() as u32;
            *self.names.entry(name).or_insert(next)
        };
        let sku = facing.sku.as_ref().map(&mut number);
        let brand = facing.brand.as_ref().filter(|_| sku.is_none()).map(number);
        Stand {
            place,
            area: facing.area,
            sku,
            brand,
        }
    }

    /// The number that stands for this product or brand. A product has a number if a facing shows it. A brand has one
    /// if a facing of an unknown product shows it. Returns `None` for all other names.
    pub fn name(&self, name: &str) -> Option<u32> {
        self.names.get(name).copied()
    }

    pub fn row(&self, [fixture, row]: [usize; 2]) -> &Row {
        &self.fixtures[fixture][row]
    }

    /// Where a facing stands. A duplicate has the spot of the facing that counts.
    pub fn spot(&self, place: ItemRef, facing: &Facing) -> Option<Spot> {
        self.spots.get(&facing.duplicate_of.unwrap_or(place)).copied()
    }
}

fn facing(shelves: &[Option<Shelf>], place: ItemRef) -> Option<&Facing> {
    let shelf = shelves.get(place.photo as usize)?.as_ref()?;
    shelf.facings.get(place.index as usize)
}
