//! Reads a photo by its words, and by the boxes of a detector that does not compare packs. Start with [`shelf`].
//!
//! 1. [`packs`] groups the words of a row into packs, and the [`Index`] finds out which product each pack is.
//! 2. [`Row`] compares the packs of a row: equal ones are a group with one price tag, and a free place may be a gap.

use super::holes::{self, Hole};
use super::index::{Index, Read};
use super::label::Label;
use super::notation::Notation;
use super::pack::Pack;
use super::packs::{self, Line};
use super::row::{Row, RowStyle};
use super::scene::{Scene, Thing};
use super::tilt::Rect;
use crate::shelf::{Candidate, Facing, Gap, Part, Shelf, Tag};

/// Adds the scene's rows to `shelf`.
pub fn shelf(shelf: &mut Shelf, scene: &Scene<'_>, index: &Index, notation: Notation) {
    // Where a detector has missed a pack, only the reader can tell that the place is not free.
    let has_words = !scene.texts.is_empty() || scene.packs.iter().any(|pack| !pack.texts.is_empty());
    let rows = arranged(rows(scene, index), has_words);
    shelf.rows = rows.len() as u32;
    for (number, row) in (0..).zip(&rows) {
        add(shelf, number, row, scene, notation);
    }
}

/// The words in a detector's box.
pub fn on(thing: &Thing<'_>, index: &Index) -> Vec<Read> {
    thing
        .texts
        .iter()
        .flat_map(|text| index.read(text.text))
        .collect()
}

/// The rows of a photo from the top, each with what is in it.
fn rows<'a>(scene: &Scene<'_>, index: &'a Index) -> Vec<Row<'a>> {
    let row = |(ceiling, floor)| Row {
        sides: scene.sides,
        ceiling,
        floor,
        ..Row::default()
    };
    let (edges, rails) = (&scene.edges, (!scene.packs.is_empty()).then(|| scene.rails()));
    let (mut rows, places): (Vec<Row<'a>>, Vec<usize>) = if let Some(rails) = &rails {
        let rows = rails.floors.iter().map(|floor| row((None, Some(*floor))));
        (rows.collect(), rails.rows().to_vec())
    } else {
        let rows = (0..edges.most_rows()).map(|at| row(edges.around(at)));
        let gaps = scene.gaps.iter().map(|gap| edges.row(&gap.spot));
        let tags = scene.tags.iter().map(|tag| edges.row_of_tag(&tag.spot));
        (rows.collect(), gaps.chain(tags).collect())
    };
    let mut places = places.into_iter();
    for (thing, row) in scene.packs.iter().zip(&mut places) {
        rows[row].packs.push(boxed(thing, index));
    }
    for (thing, row) in scene.gaps.iter().zip(&mut places) {
        rows[row].holes.push(Hole {
            left: thing.spot.left,
            right: thing.spot.right,
            tag: None,
            boxed: Some(thing.object.area),
        });
    }
    for (tag, row) in scene.tags.iter().zip(places) {
        rows[row].tags.push(*tag);
    }
    let mut lines: Vec<Vec<Line>> = vec![Vec::new(); rows.len()];
    for text in &scene.texts {
        let row = match &rails {
            Some(rails) => rails.row_of_text(&text.spot),
            None => Some(edges.row(&text.spot)),
        };
        if let Some(row) = row {
            lines[row].push(Line {
                words: index.read(text.text),
                spot: text.spot,
                is_cut: text.is_cut,
            });
        }
    }
    for (row, lines) in rows.iter_mut().zip(lines) {
        // Words on, above or below a pack that the detector has found belong to that pack. Other words are a pack that
        // the detector has missed only if they name a brand or product: shops are full of signs.
        let is_new = |pack: &Pack<'_>| {
            let is_named = pack.name.brand.is_some() || pack.name.product.is_some();
            let is_free = row
                .packs
                .iter()
                .all(|other| !other.spot.shares_column(&pack.spot));
            is_free && (is_named || rails.is_none())
        };
        let new: Vec<Pack<'a>> = packs::packs(lines, index).into_iter().filter(is_new).collect();
        row.packs.extend(new);
        row.sort();
    }
    rows
}

/// A pack that a detector has found. If the detector does not know the product, the words on the pack name it.
fn boxed<'a>(thing: &Thing<'_>, index: &'a Index) -> Pack<'a> {
    let words = on(thing, index);
    let name = index
        .numbered(&thing.object.class, thing.object.confidence)
        .unwrap_or_else(|| index.name(&words));
    Pack {
        spot: thing.spot,
        boxed: Some((thing.object.area, thing.is_cut)),
        is_cut: false,
        name,
        words,
        tag: None,
    }
}

/// Groups the equal packs of each row, gives each group its price tag, and finds gaps if words were read. Sets aside
/// packs that the photo's sides cut off, and sorts each row from left to right. Drops empty rows at the bottom.
fn arranged(mut rows: Vec<Row<'_>>, has_words: bool) -> Vec<Row<'_>> {
    let style = RowStyle::of(&rows);
    for row in &mut rows {
        row.group(style);
    }
    let missed = holes::missed(&rows);
    for row in &mut rows {
        if has_words {
            row.find_holes(style, missed);
        }
        row.leave_out_cut();
        row.sort();
    }
    while rows.pop_if(|row| row.is_empty()).is_some() {}
    rows
}

/// Adds a row to the shelf.
fn add(shelf: &mut Shelf, number: u32, row: &Row<'_>, scene: &Scene<'_>, notation: Notation) {
    let first = shelf.tags.len();
    let tag = |tag: Option<usize>| tag.map(|tag| (first + tag) as u32);
    let whole = |pack: &Pack<'_>| pack.whole(row.ceiling, row.floor);
    let facing = |pack: &Pack<'_>| {
        let (area, is_cut) = pack
            .boxed
            .unwrap_or_else(|| (scene.tilt.area(whole(pack)), pack.is_cut));
        Facing {
            sku: pack.name.product.map(|product| product.sku.clone()),
            brand: pack.name.brand.map(str::to_owned),
            confidence: pack.name.confidence,
            area,
            row: number,
            candidates: Vec::from_iter(pack.name.product.map(|product| Candidate {
                sku: product.sku.clone(),
                percent: pack.name.confidence,
            })),
            is_cut,
            is_boxed: pack.is_boxed(),
            ..Facing::default()
        }
    };
    let label = |label: &Label| Tag::new(notation.price(label.print), label.area, number);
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
    // A gap without a box reaches from the top of its row's highest pack to the bottom of the lowest.
    let packs = row
        .packs
        .iter()
        .map(whole)
        .reduce(Rect::union)
        .unwrap_or_default();
    shelf.gaps.extend(row.holes.iter().map(|hole| Gap {
        area: hole.boxed.unwrap_or_else(|| {
            scene.tilt.area(Rect {
                left: hole.left,
                right: hole.right,
                ..packs
            })
        }),
        row: number,
        tag: tag(hole.tag),
        duplicate_of: None,
    }));
}
