//! Computes the pixel positions of a fixture (shelving unit) and its products, so that it can be drawn. Start with
//! [`plan`].

use super::assortment::Chain;
use super::fixture::{Fixture, SHELVES, SHELVES_UNITS, Stand};
use super::walk::Walk;
use crate::canvas::Rect;
use crate::fonts::Face;
use crate::plan::{BETWEEN_UNITS, EDGE_UNITS, Group, POST_UNITS, Plan, Row, Slot, spread};
use crate::rng::Rng;
use crate::tag::{Aside, Style, Tag, TagColour};

/// Height of the panel between the lowest board and the floor.
const PANEL_UNITS: f32 = 38.0;

/// How a store prints its price tags.
pub struct Print {
    decimal: char,
    face: Face,
    style: Style,
    /// True if prices have no cents.
    is_whole: bool,
    has_unit_prices: bool,
    /// True if offers show the price before the offer.
    has_old_prices: bool,
}

impl Print {
    pub fn new(rng: &mut Rng, chain: &Chain) -> Print {
        let faces = [Face::Sans, Face::Condensed, Face::Wide];
        let mut habits = rng.clone().split();
        Print {
            decimal: if rng.chance(50) { ',' } else { '.' },
            face: rng.pick(&faces).copied().unwrap_or(Face::Sans),
            style: Style {
                raises_cents: habits.chance(50),
                is_electronic: habits.chance(40),
            },
            is_whole: chain.coin == 100,
            has_unit_prices: habits.chance(50),
            has_old_prices: habits.chance(50),
        }
    }

    /// The text of an amount that is given in hundredths.
    fn amount(&self, hundredths: u32) -> String {
        let (whole, cents) = (hundredths / 100, hundredths % 100);
        if self.is_whole {
            whole.to_string()
        } else {
            format!("{whole}{}{cents:02}", self.decimal)
        }
    }

    fn tag(&self, stand: &Stand, look: TagColour) -> Tag {
        let price = stand.price.0;
        let look = if stand.is_too_cheap {
            TagColour::White
        } else {
            look
        };
        let aside = if self.has_old_prices && look != TagColour::White {
            Some(Aside::OldPrice(self.amount(price + price / 4)))
        } else {
            let (unit, thousandths) = stand.product.content();
            let price = self.amount(price * 1000 / thousandths);
            self.has_unit_prices.then_some(Aside::UnitPrice { unit, price })
        };
        Tag {
            price: self.amount(price),
            face: self.face,
            look,
            style: self.style,
            aside,
        }
    }
}

/// Places a fixture in the middle of the scene that the rep photographs.
pub fn plan(rng: &mut Rng, fixture: &Fixture, walk: &Walk, print: &Print) -> Plan {
    let (unit, (left, right)) = (walk.unit, walk.sides);
    let mut top = (walk.scene.1 as f32 - SHELVES_UNITS * unit) / 2.0;
    let inside = Rect::new(left, top, right, top + SHELVES_UNITS * unit);
    let step = (fixture.bay_width + POST_UNITS) * unit;
    let mut rows = Vec::new();
    for row in 0..SHELVES {
        let floor = top + fixture.room(row) * unit;
        let mut groups = Vec::new();
        for shelf in fixture.shelves.iter().filter(|shelf| shelf.row == row) {
            let mut at = left + step * shelf.bay as f32;
            let end = at + fixture.bay_width * unit;
            let first = groups.len();
            at += BETWEEN_UNITS * unit;
            for stand in &shelf.stands {
                groups.push(group(rng, stand, at, unit, print));
                at += stand.width() * unit;
            }
            spread(&mut groups[first..], end - at);
        }
        let bottom = floor + EDGE_UNITS * unit;
        rows.push(Row {
            top,
            floor,
            bottom,
            groups,
        });
        top = bottom;
    }
    let bays = fixture.shelves.last().map_or(0, |shelf| shelf.bay + 1);
    let posts = (0..=bays).map(|bay| left - POST_UNITS * unit + step * bay as f32);
    Plan {
        unit,
        inside,
        rows,
        posts: posts.collect(),
        ground: Some(inside.y1 + PANEL_UNITS * unit),
    }
}

/// Lays out the packs of one product side by side, starting at the x coordinate `left`.
fn group(rng: &mut Rng, stand: &Stand, left: f32, unit: f32, print: &Print) -> Group {
    let step = stand.step() * unit;
    let place = |(index, filled): (usize, &bool)| Slot {
        left: left + step * index as f32,
        back: rng.real(0.0, 5.0) * unit,
        filled: *filled,
    };
    let places = stand.places.iter().enumerate().map(place).collect();
    let pack = stand.product.pack;
    Group {
        brand: stand.product.brand,
        variant: stand.product.variant,
        design: Some(stand.product.design),
        cap: pack.cap * unit,
        width: pack.width * unit,
        height: pack.height * unit,
        places,
        tag: print.tag(stand, TagColour::new(rng)),
    }
}
