//! Tells the shelf in front from the next aisle, the floor and the ceiling. Start with [`mark`].
//!
//! A photo has no depth. But what stands far behind is much smaller than the packs in its middle, and is seen only above
//! or beside them.

use crate::geometry::Area;
use crate::shelf::{Facing, Shelf};

// Lengths are in sides of the usual pack in front. The side of a box is the root of its area.
/// A pack in front is seldom smaller than this.
const SMALL: f64 = 0.5;
/// Nor is a price tag in front smaller than this.
const SMALL_TAG: f64 = 0.22;
/// A tag is at most this far beside and below its packs.
const TAG_REACH: [f64; 2] = [2.0, 1.0];
/// A weak find stands alone if no pack in front is this near.
const ALONE: f64 = 0.25;

fn side(area: Area) -> f64 {
    (f64::from(area.width()) * f64::from(area.height())).sqrt()
}

/// Sets [`Facing::is_behind`], and removes the gaps among such packs.
pub fn mark(shelf: &mut Shelf) {
    let size = shelf.size();
    let Some(usual) = usual_side(&shelf.facings, size) else {
        return;
    };
    let is_large = |facing: &Facing| {
        // If an edge cuts a pack off, only its other side tells its size.
        let Area { left, right, .. } = facing.area;
        let is_at_side = f64::from(left).min(size[0] - f64::from(right)) < 0.05 * usual;
        let whole = if is_at_side {
            facing.area.height()
        } else {
            facing.area.width()
        };
        side(facing.area) >= SMALL * usual || (facing.is_cut && f64::from(whole) >= SMALL * usual)
    };
    let front = shelf
        .facings
        .iter()
        .filter(|facing| is_large(facing) && !facing.is_weak);
    let front = Vec::from_iter(front.map(|facing| facing.area));
    let large = Vec::from_iter(
        shelf
            .facings
            .iter()
            .filter(|facing| is_large(facing))
            .map(|facing| facing.area),
    );
    for facing in &mut shelf.facings {
        let (area, (x, y)) = (facing.area, facing.area.centre());
        let is_near = |other: &Area, reach: [f64; 2]| {
            (0..2).all(|axis| -area.shared(*other)[axis] < reach[axis] * usual)
        };
        let beside = || {
            front
                .iter()
                .filter(|other| (other.top..other.bottom).contains(&y))
        };
        let is_alone = || {
            beside().next().is_none()
                && !large
                    .iter()
                    .any(|other| *other != area && is_near(other, [ALONE; 2]))
        };
        let is_enclosed = || {
            // A single box above may be a sign.
            let above = front
                .iter()
                .filter(|other| other.top < y && is_near(other, [ALONE, f64::INFINITY]));
            above.count() > 1
                || (beside().any(|other| other.centre().0 < x) && beside().any(|other| other.centre().0 > x))
        };
        let has_tag = || {
            shelf.tags.iter().any(|tag| {
                tag.area.top > y && side(tag.area) >= SMALL_TAG * usual && is_near(&tag.area, TAG_REACH)
            })
        };
        facing.is_behind =
            ((facing.is_weak && is_alone()) || !(is_large(facing) || is_enclosed())) && !has_tag();
    }
    shelf.gaps.retain(|gap| {
        let distance = |facing: &&Facing| gap.area.distance(facing.area);
        side(gap.area) >= usual
            || shelf
                .facings
                .iter()
                .min_by_key(distance)
                .is_none_or(|nearest| !nearest.is_behind)
    });
}

/// The median side of the packs. A pack counts more the larger it is, and the nearer to the photo's middle.
fn usual_side(facings: &[Facing], [width, height]: [f64; 2]) -> Option<f64> {
    let mut sides = Vec::from_iter(facings.iter().map(|facing| {
        let (side, [x, y]) = (
            side(facing.area),
            <[i32; 2]>::from(facing.area.centre()).map(f64::from),
        );
        (side, side * side * x.min(width - x) * y.min(height - y))
    }));
    sides.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut left = sides.iter().map(|(_, weight)| weight).sum::<f64>() / 2.0;
    let middle = sides.iter().position(|(_, weight)| {
        left -= weight;
        left <= 0.0
    });
    // One or two huge boxes are signs, and no shelf.
    Some(sides[middle?.min(sides.len().checked_sub(3)?)].0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shelf::Tag;

    /// Whether a find beside a stand of four by four packs is taken for the background.
    fn is_behind(find: [i32; 4], is_weak: bool, tag: Option<[i32; 4]>) -> bool {
        let stand = (0..16).map(|at| (300 + at % 4 * 100, 200 + at / 4 * 150));
        let stand = stand.map(|(x, y)| ([x, y, x + 95, y + 120], false));
        let facing = |(area, is_weak): ([i32; 4], bool)| Facing {
            area: area.into(),
            is_weak,
            ..Facing::default()
        };
        let mut shelf = Shelf {
            width: 1000,
            height: 1100,
            facings: stand.chain([(find, is_weak)]).map(facing).collect(),
            tags: Vec::from_iter(tag.map(|area| Tag {
                area: area.into(),
                ..Tag::default()
            })),
            ..Shelf::default()
        };
        mark(&mut shelf);
        assert!(shelf.facings[..16].iter().all(|facing| !facing.is_behind));
        shelf.facings[16].is_behind
    }

    #[test]
    fn the_next_aisle_and_the_floor_are_behind() {
        assert!(is_behind([400, 100, 415, 150], false, None), "above");
        assert!(
            is_behind([800, 400, 815, 450], false, Some([800, 455, 815, 460])),
            "beside, with a tiny tag"
        );
        assert!(is_behind([400, 950, 500, 1050], true, None), "a tile");
    }

    #[test]
    fn small_packs_on_the_shelf_are_in_front() {
        assert!(
            !is_behind([400, 110, 430, 160], false, Some([380, 165, 440, 190])),
            "on top, with a tag"
        );
        assert!(!is_behind([400, 850, 430, 900], false, None), "at the bottom");
    }
}
