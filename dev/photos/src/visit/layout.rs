//! Computes the pixel positions of a fixture (shelving unit) and its products, so that it can be drawn. Start with
//! [`plan`].

use super::fixture::{Fixture, SHELVES, SHELVES_UNITS, Stand};
use super::walk::Walk;
use crate::canvas::Rect;
use crate::dice::Dice;
use crate::fonts::Face;
use crate::plan::{BETWEEN_UNITS, EDGE_UNITS, Group, POST_UNITS, Place, Plan, Row, Tag, new_look, spread};

/// Height of the panel between the lowest board and the floor.
const PANEL_UNITS: f32 = 38.0;

/// How a store prints its prices.
pub struct Print {
    pub decimal: char,
    pub face: Face,
}

impl Print {
    pub fn new(dice: &mut Dice) -> Print {
        let faces = [Face::Sans, Face::Condensed, Face::Wide];
        Print {
            decimal: if dice.chance(50) { ',' } else { '.' },
            face: dice.pick(&faces).copied().unwrap_or(Face::Sans),
        }
    }

    fn price(&self, stand: &Stand) -> String {
        let cents = stand.price.0;
        format!("{}{}{:02}", cents / 100, self.decimal, cents % 100)
    }
}

/// Places a fixture in the middle of the scene that the rep photographs.
pub fn plan(dice: &mut Dice, fixture: &Fixture, walk: &Walk, print: &Print) -> Plan {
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
                groups.push(group(dice, stand, at, unit, print));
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
fn group(dice: &mut Dice, stand: &Stand, left: f32, unit: f32, print: &Print) -> Group {
    let step = stand.step() * unit;
    let place = |(index, filled): (usize, &bool)| Place {
        left: left + step * index as f32,
        back: dice.real(0.0, 5.0) * unit,
        filled: *filled,
    };
    let places = stand.places.iter().enumerate().map(place).collect();
    let pack = stand.product.pack;
    Group {
        brand: stand.product.brand,
        variant: stand.product.variant,
        cap: pack.cap * unit,
        width: pack.width * unit,
        height: pack.height * unit,
        places,
        tag: Tag {
            price: print.price(stand),
            face: print.face,
            look: new_look(dice),
        },
    }
}
