//! Chooses the packs for which more work can change the answer. Start with [`for_siglip`] and [`contested`].
//!
//! SigLIP takes most of a photo's time. So `shelf-large` is as fast as these choices.

use super::area::Area;
use super::finder::Detection;
use crate::recognise::found::Candidate;

/// From this score on, SigLIP hardly changes the answer.
const SURE: f64 = 0.8;
/// The same for a product that has a crop. SigLIP helps most where a pack shot and the shelf differ.
const SURE_IF_TAUGHT: f64 = 0.6;
/// A find with less confidence and without an equal is seldom a whole pack. From here on it counts in the shares, so it needs
/// a brand. Keep it equal to `WEAK_BELOW` in `shelf/src/read/boxes.rs`.
const WEAK_BELOW: f32 = 0.6;
/// The photo's edge cuts off a pack that comes this near to it, in pixels.
const AT_EDGE: f32 = 3.0;
/// SigLIP describes at most this many packs of a photo. This bounds a photo's time.
const OPINIONS_MAX: usize = 200;

/// When a pack's words are worth reading.
pub struct Contest {
    /// The least score of its second candidate.
    rival: f64,
    /// The least score of its best two candidates together.
    both: f64,
}

impl Contest {
    /// Often one word is all that tells siblings apart.
    pub const ANY: Contest = Contest {
        rival: 0.07,
        both: 0.0,
    };
    /// SigLIP has read the pack already, so words decide only between two likely products.
    pub const CLOSE: Contest = Contest {
        rival: 0.15,
        both: 0.6,
    };
}

/// The groups that SigLIP should see, the largest first. `is_taught` says whether an SKU has a crop.
pub fn for_siglip<'a>(
    groups: &'a [Vec<usize>],
    packs: &[Detection],
    candidates: &[Vec<Candidate>],
    photo: Area,
    is_taught: impl Fn(&str) -> bool,
) -> Vec<&'a [usize]> {
    let is_sure = |pack: &usize| {
        let best = candidates[*pack].first();
        best.is_some_and(|best| {
            best.score
                >= if is_taught(&best.sku) {
                    SURE_IF_TAUGHT
                } else {
                    SURE
                }
        })
    };
    let is_whole = |pack: Detection| {
        pack.confidence >= WEAK_BELOW && pack.area.within(photo.grown(-AT_EDGE)) == pack.area
    };
    let groups = groups.iter().map(Vec::as_slice);
    let mut doubtful = Vec::from_iter(groups.filter(|group| !group.iter().any(is_sure)));
    doubtful.retain(|group| group.len() > 1 || is_whole(packs[group[0]]));
    doubtful.sort_by_key(|group| std::cmp::Reverse(group.len()));
    doubtful.truncate(OPINIONS_MAX);
    doubtful
}

/// One pack of each group that has such a contest. Its words count for the whole group.
pub fn contested(
    groups: &[Vec<usize>],
    packs: &[Detection],
    candidates: &[Vec<Candidate>],
    Contest { rival, both }: Contest,
) -> Vec<Area> {
    let is_contested = |pack: &&usize| matches!(&candidates[**pack][..], [best, next, ..] if next.score >= rival && best.score + next.score >= both);
    let firsts = groups.iter().filter_map(|group| group.iter().find(is_contested));
    firsts.map(|pack| packs[*pack].area).collect()
}

#[cfg(test)]
mod tests {
    use super::super::finder::Class;
    use super::*;

    const PHOTO: Area = Area([0.0, 0.0, 1000.0, 1000.0]);

    fn pack(left: f32, confidence: f32) -> Detection {
        Detection {
            class: Class::Pack,
            confidence,
            area: Area([left, 100.0, left + 50.0, 200.0]),
        }
    }

    fn scores(all: &[(&str, f64)]) -> Vec<Candidate> {
        let candidate = |&(sku, score): &(&str, f64)| Candidate {
            sku: sku.into(),
            score,
        };
        all.iter().map(candidate).collect()
    }

    #[test]
    fn a_fair_match_needs_no_second_opinion_once_its_product_is_taught() {
        let candidates =
            [("taught", 0.7), ("new", 0.7), ("new", 0.9), ("taught", 0.3)].map(|best| scores(&[best]));
        let groups = [0, 1, 2, 3].map(|pack| vec![pack]);
        let asked = for_siglip(&groups, &[pack(100.0, 0.9); 4], &candidates, PHOTO, |sku| {
            sku == "taught"
        });
        assert_eq!(asked, [[1], [3]]);
    }

    #[test]
    fn a_weak_or_cut_find_is_asked_about_only_with_an_equal() {
        let (weak, cut) = (pack(100.0, 0.5), pack(950.0, 0.9));
        let groups = [vec![0], vec![1], vec![2], vec![3, 4]];
        let packs = [weak, cut, pack(100.0, 0.9), weak, cut];
        let asked = for_siglip(&groups, &packs, &vec![Vec::new(); 5], PHOTO, |_| false);
        assert_eq!(asked, [&[3, 4][..], &[2]]);
    }

    #[test]
    fn after_siglip_only_two_likely_products_are_a_contest() {
        let candidates = [(0.5, 0.4), (0.8, 0.1), (0.2, 0.2), (0.99, 0.01)]
            .map(|(best, next)| scores(&[("mild", best), ("hot", next)]));
        let (groups, packs) = (
            [0, 1, 2, 3].map(|at| vec![at]),
            [0.0, 1.0, 2.0, 3.0].map(|left| pack(left, 0.9)),
        );
        let lefts = |contest| {
            Vec::from_iter(
                contested(&groups, &packs, &candidates, contest)
                    .iter()
                    .map(|area| area.0[0]),
            )
        };
        assert_eq!(lefts(Contest::ANY), [0.0, 1.0, 2.0]);
        assert_eq!(lefts(Contest::CLOSE), [0.0]);
    }
}
