//! Reads a photo whose recogniser has compared how packs look. Start with [`shelf`].
//!
//! Such a recogniser finds packs, tags and gaps itself. So its boxes are the items, and words add none.

use super::holes::without_packs;
use super::index::Index;
use super::notation::Notation;
use super::scene::{Scene, Text};
use crate::naming::{Clues, PackClues, TagClues};
use crate::shelf::{Facing, Gap, Shelf, Tag};

/// Two gaps are one if less than this fraction of the smaller width lies between them, and no pack.
const PIECES: f64 = 0.5;
/// A find of a pack is weak if the detector's confidence is below this. The agent's `shelf/doubts.rs` has the same
/// bound, so that SigLIP sees each pack that counts.
const WEAK_BELOW: f64 = 0.6;

/// Adds the scene's packs, tags and gaps to `shelf`, and returns what names the packs. The facings have no names and
/// no tags yet.
pub fn shelf<'a>(shelf: &mut Shelf, scene: &Scene<'a>, index: &Index, notation: Notation) -> Clues<'a> {
    let rails = scene.rails();
    let (packs, others) = rails.rows().split_at(scene.packs.len());
    let (gaps, tags) = others.split_at(scene.gaps.len());
    let words = |texts: &[Text<'_>]| texts.iter().flat_map(|text| index.read(text.text)).collect();
    let mut clues = Clues::default();
    shelf.rows = rails.floors.len() as u32;
    for (row, at) in in_order(packs, |at| scene.packs[at].spot.x()) {
        let pack = &scene.packs[at];
        shelf.facings.push(Facing {
            area: pack.object.area,
            row,
            is_cut: pack.is_cut,
            is_boxed: true,
            is_weak: pack.object.confidence < WEAK_BELOW,
            ..Facing::default()
        });
        clues.packs.push(PackClues {
            object: pack.object,
            words: words(&pack.texts),
        });
    }
    for (row, at) in in_order(tags, |at| scene.tags[at].spot.x()) {
        shelf.tags.push(Tag::new(
            notation.price(scene.tags[at].print),
            scene.tags[at].area,
            row,
        ));
        clues.tags.push(TagClues {
            words: scene
                .tag_texts
                .get(at)
                .map_or_else(Vec::new, |texts| words(texts)),
            is_faint: scene.tags[at].is_faint(),
        });
    }
    let gap = |(row, at): (u32, usize)| Gap {
        area: scene.gaps[at].object.area,
        row,
        tag: None,
        duplicate_of: None,
    };
    shelf.gaps = in_order(gaps, |at| scene.gaps[at].spot.x())
        .into_iter()
        .map(gap)
        .collect();
    // The detector finds a wide gap in pieces.
    shelf.gaps.dedup_by(|next, gap| {
        let both = gap.area.union(next.area);
        let is_near =
            -gap.area.shared(next.area)[0] < PIECES * f64::from(gap.area.width().min(next.area.width()));
        let is_one = gap.row == next.row && is_near && without_packs(both, &shelf.facings) == Some(both);
        if is_one {
            gap.area = both;
        }
        is_one
    });
    clues
}

/// The rows and indexes of items, sorted by row and then by `x`.
fn in_order(rows: &[usize], x: impl Fn(usize) -> f64) -> Vec<(u32, usize)> {
    let mut order: Vec<(u32, usize)> = rows.iter().map(|row| *row as u32).zip(0..).collect();
    order.sort_by(|one, other| one.0.cmp(&other.0).then(x(one.1).total_cmp(&x(other.1))));
    order
}
