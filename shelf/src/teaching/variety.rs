//! Chooses the crops that teach most: whole and large packs that look unlike each other. Start with [`varied`].

use crate::geometry::Area;
use crate::look::Look;
use crate::seen::Recognised;
use serde::{Deserialize, Serialize};

/// How many crops of a product recognition uses, and how many a group shows.
pub const CROPS_MAX: usize = 5;
/// A pack with the area of a square of this side shows all that a recogniser can use, in pixels.
const LARGE: f32 = 250.0;
/// A pack counts as cut off if it is closer to the photo's edge than this part of its own side.
const AT_EDGE: f32 = 0.03;
/// What a crop without a look adds to others: as much as a fair crop of a known design.
const GAIN_WITHOUT_LOOK: f32 = 50.0 * (1.0 - Look::SAME);

/// How a pack appears on its photo.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appearance {
    pub look: Option<Look>,
    /// 100 for a whole and large pack.
    pub quality: u8,
    /// True if the photo's edge is known to cut it off.
    #[serde(default)]
    pub is_cut: bool,
}

impl Appearance {
    pub fn of(seen: &Recognised, area: Area) -> Appearance {
        let [left, top, right, bottom] = <[i32; 4]>::from(area).map(|side| side as f32);
        let reaches = |from: f32, to: f32, side: u32| from.min(side as f32 - to) <= AT_EDGE * (to - from);
        let is_cut = seen
            .photo
            .is_some_and(|photo| reaches(left, right, photo.width) || reaches(top, bottom, photo.height));
        let size = (((right - left) * (bottom - top)).max(0.0).sqrt() / LARGE).min(1.0);
        Appearance {
            look: seen.look_of(area).cloned(),
            is_cut,
            quality: (size * if is_cut { 30.0 } else { 100.0 }) as u8,
        }
    }

    /// See [`Look::likeness`]; 0 unless both have a look.
    pub fn likeness(&self, other: &Appearance) -> f32 {
        match (&self.look, &other.look) {
            (Some(own), Some(other)) => own.likeness(other),
            _ => 0.0,
        }
    }
}

/// The positions of up to [`CROPS_MAX`] crops: the best of those that may be `first`, and then always the one that adds
/// most to the chosen ones. Of equal crops, the earlier one wins.
pub fn varied(all: &[&Appearance], first: impl Fn(usize) -> bool) -> Vec<usize> {
    let mut chosen: Vec<usize> = Vec::new();
    for _ in 0..CROPS_MAX {
        let gain = |at: usize| {
            if all[at].look.is_none() {
                return GAIN_WITHOUT_LOOK;
            }
            let known = chosen.iter().map(|other| all[at].likeness(all[*other]));
            f32::from(all[at].quality) * (1.0 - known.fold(0.0, f32::max))
        };
        let left = (0..all.len()).rev().filter(|at| !chosen.contains(at));
        let best = left.max_by_key(|at| (chosen.is_empty() && first(*at), (gain(*at) * 1000.0) as u32));
        chosen.extend(best);
    }
    chosen
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Designs below 64 are unrelated. Each step of `shift` takes 1/256 from the likeness within a design.
    pub fn appearance(design: usize, shift: usize, quality: u8) -> Appearance {
        let byte = |at: usize| (255 * ((at & design).count_ones() % 2) as u8) ^ u8::from(at < shift);
        let look = Some(Look::new(1, std::array::from_fn(byte)));
        Appearance {
            look,
            quality,
            is_cut: false,
        }
    }

    #[test]
    fn other_designs_and_good_crops_go_before_twins_and_poor_ones() {
        let all = [
            (1, 0, 90),
            (1, 1, 100),
            (2, 0, 20),
            (2, 0, 80),
            (1, 30, 90),
            (3, 0, 40),
            (4, 0, 1),
        ];
        let all = all.map(|(design, shift, quality)| appearance(design, shift, quality));
        assert_eq!(varied(&all.each_ref(), |at| at == 6), [6, 1, 3, 5, 4]);
    }

    #[test]
    fn a_small_pack_and_one_at_the_edge_are_poor() {
        let seen = Recognised::parse(br#"{"objects":[],"photo":{"width":1000,"height":800}}"#).unwrap();
        let boxes = [[100, 100, 400, 400], [100, 100, 225, 225], [100, 498, 400, 798]];
        assert_eq!(
            boxes.map(|area| Appearance::of(&seen, area.into()).quality),
            [100, 50, 30]
        );
    }
}
