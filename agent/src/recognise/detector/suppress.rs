//! Keeps one box for each object on a photo (non-maximum suppression). See [`suppress`].

use crate::recognise::found::Object;

/// Maximum number of boxes compared for one photo. If there are more, the least certain ones are dropped.
const MAX_SIGHTINGS: usize = 10_000;

/// Something that the model saw on one tile.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Detection {
    /// Index of the model's class.
    pub class: usize,
    /// The model's confidence, 0 to 1.
    pub confidence: f32,
    /// Left, top, right and bottom in pixels of the photo.
    pub area: [f32; 4],
    /// Number of the tile.
    pub tile: usize,
    /// True if the box touches a border between tiles, so that it may show only a part of the object.
    pub is_cut: bool,
}

/// Removes each box that overlaps a better one by more than `max_overlap`. A box that touches no border between tiles
/// is better than one that does; otherwise the higher confidence wins. Returns the remaining boxes, the most certain
/// first. `classes` has the names of the model's classes.
///
/// Two products in one place are duplicates (one facing), even if the model gives them different classes. A price tag
/// on a product is not a duplicate of the product.
pub fn suppress(mut found: Vec<Detection>, classes: &[String], max_overlap: f32) -> Vec<Detection> {
    found.sort_by(|a, b| b.confidence.total_cmp(&a.confidence));
    found.truncate(MAX_SIGHTINGS);
    found.sort_by_key(|sighting| sighting.is_cut);
    let mut kept: Vec<Detection> = Vec::new();
    for next in found {
        let again = |other: &Detection| {
            sort_of(&classes[other.class]) == sort_of(&classes[next.class])
                && overlap(other, &next) > max_overlap
        };
        if !kept.iter().any(again) {
            kept.push(next);
        }
    }
    kept.sort_by(|a, b| b.confidence.total_cmp(&a.confidence));
    kept
}

/// All products are of one sort.
fn sort_of(class: &str) -> &str {
    match class {
        Object::TAG | Object::GAP | Object::DISPLAY => class,
        _ => Object::PRODUCT,
    }
}

/// How much two boxes overlap, 0 to 1. For boxes from the same tile, this is intersection over union. For boxes from
/// different tiles, it is the intersection divided by the area of the smaller box, because one tile may show only a
/// part of the object.
fn overlap(a: &Detection, b: &Detection) -> f32 {
    let size = |[left, top, right, bottom]: [f32; 4]| (right - left).max(0.0) * (bottom - top).max(0.0);
    let [p, q] = [a.area, b.area];
    let common = size([p[0].max(q[0]), p[1].max(q[1]), p[2].min(q[2]), p[3].min(q[3])]);
    let whole = if a.tile == b.tile {
        size(p) + size(q) - common
    } else {
        size(p).min(size(q))
    };
    if whole > 0.0 { common / whole } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILK: usize = 0;
    const JUICE: usize = 1;
    const PRICE: usize = 2;

    fn kept(found: &[Detection]) -> Vec<(usize, f32)> {
        let classes = ["4711", "4712", Object::TAG].map(String::from);
        let kept = suppress(found.to_vec(), &classes, 0.5);
        kept.iter()
            .map(|sighting| (sighting.class, sighting.confidence))
            .collect()
    }

    fn seen(class: usize, confidence: f32, left: f32, right: f32) -> Detection {
        Detection {
            class,
            confidence,
            area: [left, 0.0, right, 100.0],
            tile: 0,
            is_cut: false,
        }
    }

    #[test]
    fn one_facing_has_one_product_but_may_carry_a_tag() {
        let found = [
            seen(MILK, 0.6, 0.0, 50.0),
            seen(JUICE, 0.8, 5.0, 55.0),
            seen(PRICE, 0.7, 0.0, 50.0),
        ];
        assert_eq!(kept(&found), [(JUICE, 0.8), (PRICE, 0.7)]);
    }

    #[test]
    fn neighbours_stay() {
        assert_eq!(
            kept(&[seen(MILK, 0.6, 0.0, 50.0), seen(MILK, 0.8, 40.0, 90.0)]).len(),
            2
        );
    }

    #[test]
    fn a_whole_box_replaces_the_part_on_the_next_tile() {
        let part = Detection {
            tile: 1,
            is_cut: true,
            ..seen(MILK, 0.9, 35.0, 50.0)
        };
        assert_eq!(kept(&[part, seen(MILK, 0.6, 0.0, 50.0)]), [(MILK, 0.6)]);
    }
}
