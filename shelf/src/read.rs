//! From recorded words and objects to facings, price tags, gaps and displays. Start with [`shelf`].
//!
//! 1. [`scene`] straightens the photo, and tells price tags from words on packs. The tags are on the edges of shelves.
//! 2. [`packs`] groups the words of a row into packs, and [`index`] finds out which product each pack is.
//! 3. [`row`] compares the packs of a row: equal ones are a group with one price tag, and a free place may be a gap.
//!
//! Where a detector has found a pack, its box takes the place of the groups of words.

mod dictionary;
mod edges;
mod faults;
mod groups;
mod holes;
mod index;
mod pack;
mod packs;
mod print;
mod row;
mod scene;
mod terms;
#[cfg(test)]
mod tests;
mod tilt;

pub use index::Index;

use holes::Hole;
use index::Read;
use pack::Pack;
use packs::Line;
use row::{Habits, Row};
use scene::{Label, Scene, Thing};
use tilt::Spot;

use crate::merge::merge;
use crate::report::Overlap;
use crate::seen::Seen;
use crate::shelf::{Candidate, Display, Facing, Gap, Part, Shelf, Tag};
use crate::visit::{Outcome, Photo, Visit};

/// Finds out what is on `photos`, the distinct photos of a visit, and how they overlap. Returns one shelf for each
/// photo, with its duplicates marked; `None` for a photo that was not read.
pub fn visit(_visit: &Visit, photos: &[&Photo], index: &Index) -> (Vec<Option<Shelf>>, Vec<Overlap>) {
    let read = |photo: &&Photo| match &photo.outcome {
        Outcome::Seen(seen) => Some(shelf(seen, index)),
        Outcome::Waiting | Outcome::Failed(_) => None,
    };
    let mut shelves: Vec<Option<Shelf>> = photos.iter().map(read).collect();
    let overlaps = merge(&mut shelves);
    (shelves, overlaps)
}

/// Finds out what is on a photo.
pub fn shelf(seen: &Seen, index: &Index) -> Shelf {
    let scene = Scene::of(seen);
    let rows = arranged(rows(&scene, index));
    let photo = seen.photo.unwrap_or_default();
    let mut shelf = Shelf {
        width: photo.width,
        height: photo.height,
        rows: rows.len() as u32,
        displays: scene.displays.iter().map(|thing| display(thing, index)).collect(),
        faults: faults::faults(seen.photo.as_ref(), &scene, &rows),
        ..Shelf::default()
    };
    for (number, row) in (0..).zip(&rows) {
        add(&mut shelf, number, row, &scene);
    }
    shelf
}

/// The rows of a photo from the top, each with what is in it.
fn rows<'a>(scene: &Scene<'_>, index: &'a Index) -> Vec<Row<'a>> {
    let edges = &scene.edges;
    let mut rows = vec![
        Row {
            sides: scene.sides,
            ..Row::default()
        };
        edges.most_rows()
    ];
    for tag in &scene.tags {
        rows[edges.row_of_tag(&tag.spot)].tags.push(*tag);
    }
    for thing in &scene.packs {
        rows[edges.row(&thing.spot)].packs.push(boxed(thing, index));
    }
    for thing in &scene.gaps {
        let Spot { left, right, .. } = thing.spot;
        rows[edges.row(&thing.spot)].holes.push(Hole {
            left,
            right,
            tag: None,
        });
    }
    let mut lines: Vec<Vec<Line>> = vec![Vec::new(); rows.len()];
    for text in &scene.texts {
        let words = index.read(text.text);
        lines[edges.row(&text.spot)].push(Line {
            words,
            spot: text.spot,
            is_cut: text.is_cut,
        });
    }
    for (row, lines) in rows.iter_mut().zip(lines) {
        let packs = packs::packs(lines, index);
        // Words on, above or below a pack that the detector has found belong to that pack, and make no new one.
        let is_new = |pack: &Pack<'_>| {
            row.packs
                .iter()
                .all(|other| !other.spot.shares_column(&pack.spot))
        };
        let new: Vec<Pack<'a>> = packs.into_iter().filter(is_new).collect();
        row.packs.extend(new);
        row.sort();
    }
    rows
}

/// A pack that a detector has found. If the detector does not know the product, the words on the pack name it.
fn boxed<'a>(thing: &Thing<'_>, index: &'a Index) -> Pack<'a> {
    let words = words(thing, index);
    let name = index
        .numbered(&thing.object.class, thing.object.confidence)
        .unwrap_or_else(|| index.name(&words));
    Pack {
        spot: thing.spot,
        is_boxed: true,
        is_cut: false,
        name,
        words,
        tag: None,
    }
}

/// Normalises a text for comparison. Removes spaces, and differences in case, accents, punctuation and letters that
/// text recognition mixes up.
pub fn letters(text: &str) -> String {
    terms::terms(text).into_iter().map(|term| term.text).collect()
}

fn display(thing: &Thing<'_>, index: &Index) -> Display {
    let brand = index.name(&words(thing, index)).brand;
    Display {
        brand: brand.map(str::to_owned),
        area: thing.object.area,
        ..Display::default()
    }
}

fn words(thing: &Thing<'_>, index: &Index) -> Vec<Read> {
    thing
        .texts
        .iter()
        .flat_map(|text| index.read(text.text))
        .collect()
}

/// Groups the equal packs of each row, gives each group its price tag, and finds gaps. Sets aside packs that the
/// photo's sides cut off, and sorts each row from left to right. Drops empty rows at the bottom.
fn arranged(mut rows: Vec<Row<'_>>) -> Vec<Row<'_>> {
    let habits = Habits::of(&rows);
    for row in &mut rows {
        row.group(habits);
    }
    let missed = holes::missed(&rows);
    for row in &mut rows {
        row.find_holes(habits, missed);
        row.leave_out_cut();
        row.sort();
    }
    while rows.pop_if(|row| row.is_empty()).is_some() {}
    rows
}

/// Adds a row to the shelf.
fn add(shelf: &mut Shelf, number: u32, row: &Row<'_>, scene: &Scene<'_>) {
    let first = shelf.tags.len();
    let tag = |tag: Option<usize>| tag.map(|tag| (first + tag) as u32);
    let (ceiling, floor) = scene.edges.around(number as usize);
    let facing = |pack: &Pack<'_>| Facing {
        sku: pack.name.product.map(|product| product.sku.clone()),
        brand: pack.name.brand.map(str::to_owned),
        confidence: pack.name.confidence,
        area: scene.tilt.area(pack.whole(ceiling, floor)),
        row: number,
        tag: None,
        duplicate_of: None,
        candidates: Vec::from_iter(pack.name.product.map(|product| Candidate {
            sku: product.sku.clone(),
            percent: pack.name.confidence,
        })),
        is_cut: pack.is_cut,
    };
    let label = |label: &Label| Tag {
        price: label.price,
        area: label.area,
        row: number,
        duplicate_of: None,
    };
    shelf.cut.facings.extend(row.cut_packs.iter().map(|pack| Part {
        facing: facing(pack),
        words: pack.words.iter().map(|word| word.term.text.clone()).collect(),
    }));
    shelf.cut.tags.extend(row.cut_tags.iter().map(label));
    shelf.tags.extend(row.tags.iter().map(label));
    shelf.facings.extend(row.packs.iter().map(|pack| Facing {
        tag: tag(pack.tag),
        ..facing(pack)
    }));
    // Each gap reaches from the top of its row's highest pack to the bottom of the lowest.
    let packs = row.packs.iter().map(|pack| pack.whole(ceiling, floor));
    let packs = packs.reduce(Spot::union).unwrap_or_default();
    shelf.gaps.extend(row.holes.iter().map(|hole| Gap {
        area: scene.tilt.area(Spot {
            left: hole.left,
            right: hole.right,
            ..packs
        }),
        row: number,
        tag: tag(hole.tag),
        duplicate_of: None,
    }));
}
