//! Splits a row into groups: equal packs beside each other, above their price tag. Start with [`groups`].
//!
//! Each way to split a row assumes some irregularities: misread words, overlooked price tags, sold-out products. Each
//! irregularity has a cost, its *surprise*, and the split with the lowest sum wins. So a pack whose variety was not
//! read joins the correct neighbours, and a tag is not assigned to the products of the next group.

use std::ops::Range;

use super::pack::Pack;

/// Maximum number of packs of a group.
const GROUP_MAX: usize = 24;
/// A group may begin with doubtful packs that do not match each other, if a reliably recognised pack follows. The
/// search for that pack gives up after this many packs from the start of the group.
const UNSURE_MAX: usize = 3;

// The constants below are the costs (surprises) of irregularities. An irregularity that costs 1 more than another is
// about three times as rare.
/// Cost of a pack with missing or misread words.
const MISREAD: f64 = 4.0;
/// Cost of a mismatching pack that the photo's edge cuts off. It is low because such a pack's words are unreliable.
const CUT: f64 = 0.5;
/// Cost of splitting adjacent equal packs into two groups.
const SPLIT: f64 = 3.0;
/// A group without a price tag.
const NO_TAG: f64 = 4.0;
/// Cost of a group without a price tag at the photo's edge, where the tag may be outside the photo.
const TAG_OUTSIDE: f64 = 1.0;
/// Cost of a price tag without packs: `SOLD_OUT` if the space above the tag is free, `STRAY_TAG` if not.
const SOLD_OUT: f64 = 3.5;
const STRAY_TAG: f64 = 8.0;
/// One more group.
const GROUP: f64 = 1.0;
/// Cost of a group whose words name no brand of the catalogue.
const UNKNOWN: f64 = 4.0;
/// Cost per pack width of distance between a tag and the middle of its group. `OFF_CENTRE_IF_CENTRED` applies instead
/// in shops that put tags in the middle.
const OFF_CENTRE: f64 = 1.0;
const OFF_CENTRE_IF_CENTRED: f64 = 3.0;
/// Extra cost of a tag that lies beyond the ends of its group, per pack width of distance.
const OUTSIDE: f64 = 5.0;

/// Equal packs beside each other.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Group {
    /// Indexes into the row's packs. Empty: no pack belongs to the tag.
    pub packs: Range<usize>,
    /// Index of the pack that gives the group its product: the first whole, reliably recognised one, else the first.
    pub leader: usize,
    /// An index into the row's tags.
    pub tag: Option<usize>,
}

/// One way to split the leftmost packs and tags of a row into groups: an entry of the dynamic programming table.
#[derive(Clone, Default)]
struct Split {
    surprise: f64,
    /// How many tags come before the last group.
    tags: usize,
    last: Group,
}

/// The price tags below a row.
#[derive(Clone, Copy, Debug)]
pub struct Tags<'a> {
    /// Where they are, from left to right.
    pub places: &'a [f64],
    /// True if the shop puts tags in the middle of their groups.
    pub are_centred: bool,
    /// The photo's left and right side.
    pub sides: (f64, f64),
}

/// Splits the packs of a row into groups, from left to right.
pub fn groups(packs: &[Pack<'_>], tags: Tags<'_>) -> Vec<Group> {
    let count = tags.places.len();
    // `ways[p][t]` is the cheapest way to split the first `p` packs and the first `t` tags into groups.
    let mut ways: Vec<Vec<Option<Split>>> = vec![vec![None; count + 1]; packs.len() + 1];
    ways[0][0] = Some(Split::default());
    for from in 0..=packs.len() {
        let members = members(packs, from);
        for used in 0..=count {
            let Some(before) = ways[from][used].as_ref().map(|way| way.surprise) else {
                continue;
            };
            for (last, surprise) in tags.next_groups(packs, from, used, &members) {
                let way = &mut ways[last.packs.end][used + usize::from(last.tag.is_some())];
                let surprise = before + surprise;
                if way.as_ref().is_none_or(|way| surprise < way.surprise) {
                    *way = Some(Split {
                        surprise,
                        tags: used,
                        last,
                    });
                }
            }
        }
    }
    let mut groups = Vec::new();
    let mut end = (packs.len(), count);
    while let Some(way) = ways[end.0][end.1].take().filter(|_| end != (0, 0)) {
        end = (way.last.packs.start, way.tags);
        groups.push(way.last);
    }
    groups.reverse();
    groups
}

impl Tags<'_> {
    /// Lists the candidates for the next group, given that the first `from` packs and the first `used` tags are already
    /// in groups. Each candidate comes with its cost (surprise). One candidate is the next tag alone, without packs.
    /// The others are the groups in `members`, each once without a tag and once with the next tag.
    fn next_groups(
        &self,
        packs: &[Pack<'_>],
        from: usize,
        used: usize,
        members: &[(Group, f64)],
    ) -> Vec<(Group, f64)> {
        let mut groups = Vec::with_capacity(1 + 2 * members.len());
        let tag = self.places.get(used).copied();
        if let Some(place) = tag {
            let sold_out = Group {
                packs: from..from,
                leader: from,
                tag: Some(used),
            };
            groups.push((
                sold_out,
                if is_free(packs, from, place) {
                    SOLD_OUT
                } else {
                    STRAY_TAG
                },
            ));
        }
        for (group, misread) in members {
            let packs = &packs[group.packs.clone()];
            let no_tag = if is_at_side(packs, self.sides) {
                TAG_OUTSIDE
            } else {
                NO_TAG
            };
            groups.push((group.clone(), misread + GROUP + no_tag));
            if let Some(place) = tag {
                let with_tag = Group {
                    tag: Some(used),
                    ..group.clone()
                };
                groups.push((with_tag, misread + GROUP + self.distance(packs, place)));
            }
        }
        groups
    }

    /// The cost of assigning the price tag at x position `tag` to these packs. It grows with the tag's distance.
    fn distance(&self, packs: &[Pack<'_>], tag: f64) -> f64 {
        let (Some(first), Some(last)) = (packs.first(), packs.last()) else {
            return f64::INFINITY;
        };
        let (left, right) = (first.spot.left, last.spot.right);
        let off_centre = if self.are_centred {
            OFF_CENTRE_IF_CENTRED
        } else {
            OFF_CENTRE
        };
        let off = (f64::midpoint(left, right) - tag).abs() * off_centre;
        let outside = (left - tag).max(tag - right).max(0.0) * OUTSIDE;
        (off + outside) / first.spot.width().max(1.0)
    }
}

/// The groups that can begin with the pack at index `from`, each with the cost of the irregularities in its words.
fn members(packs: &[Pack<'_>], from: usize) -> Vec<(Group, f64)> {
    let mut groups = Vec::new();
    for to in from + 1..=packs.len().min(from + GROUP_MAX) {
        let sure = (from..to).find(|at| !packs[*at].is_doubtful() && !packs[*at].is_cut);
        let leader = sure.unwrap_or(from);
        let surprises = packs[from..to].iter().map(|pack| misread(pack, &packs[leader]));
        let is_split = from > 0 && packs[from - 1].equals(&packs[leader]);
        match surprises.sum::<Option<f64>>() {
            Some(misread) => {
                let is_unknown = packs[leader].is_misread();
                let surprises = [(is_split, SPLIT), (is_unknown, UNKNOWN)];
                let misread = surprises
                    .iter()
                    .filter(|one| one.0)
                    .fold(misread, |sum, one| sum + one.1);
                groups.push((
                    Group {
                        packs: from..to,
                        leader,
                        tag: None,
                    },
                    misread,
                ));
            }
            None if sure.is_some() || to - from >= UNSURE_MAX => break,
            None => {}
        }
    }
    groups
}

/// The cost of assuming that `pack` is the same product as `leader`, judged by its words; `None` if it cannot be.
fn misread(pack: &Pack<'_>, leader: &Pack<'_>) -> Option<f64> {
    if pack.equals(leader) {
        return Some(0.0);
    }
    let may_be = pack.is_doubtful() && pack.may_be(leader);
    may_be.then_some(if pack.is_cut { CUT } else { MISREAD })
}

/// True if a group may go on outside the photo, because there is no room for half a pack between it and the photo's
/// side.
fn is_at_side(packs: &[Pack<'_>], (left, right): (f64, f64)) -> bool {
    let mut ends = packs.first().into_iter().chain(packs.last());
    ends.any(|pack| (pack.spot.left - left).min(right - pack.spot.right) < pack.spot.width() / 2.0)
}

/// True if the position `tag` is in the free space between the pack at index `next` and the previous pack.
fn is_free(packs: &[Pack<'_>], next: usize, tag: f64) -> bool {
    let left = next.checked_sub(1).map_or(f64::MIN, |at| packs[at].spot.right);
    let right = packs.get(next).map_or(f64::MAX, |pack| pack.spot.left);
    (left..right).contains(&tag)
}
