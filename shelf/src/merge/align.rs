//! Finds out how two photos of a shelf lie over each other. Start with [`align`].
//!
//! A pair of items that may be the same, one on each photo, suggests a shift between the photos. Pairs of rare products
//! and prices are preferred. In a group of equal facings, only the two outer facings are used, because an inner one
//! would match at many positions. The shifts that most of these pairs suggest are then tried. For each shift, all items
//! are compared, and an affine map is fitted to those that match.

use super::compare::{Comparison, compare};
use super::view::{Item, Kind, Label, Neighbour, View};
use crate::geometry::Transform;

/// Maximum number of hints. A hint is a pair of items, one on each photo, that suggests an offset between the photos.
const HINTS_MAX: usize = 64;
/// Maximum number of items per product and photo that are used to guess the offset between two photos.
const EQUAL_MAX: usize = 32;
/// Tolerance within which two hints (pairs of items that suggest a shift between the photos) agree on the shift. It is
/// the first number times a facing's width, plus the second number times the distance between the hints. It grows with
/// the distance because perspective shifts distant items differently.
const AGREEMENT: (f64, f64) = (0.25, 0.08);
/// How many candidate offsets between two photos are tried.
const TRIES: usize = 10;
/// Maximum number of comparisons of the photos for one shift. Between two comparisons, a map is fitted to the matches.
const ROUNDS: usize = 3;
/// An offset between two photos is not refined further if its evidence for an overlap is below this value.
const HOPELESS: f64 = -30.0;
/// The `stiffness` for [`Transform::fit`], in widths of a facing. The larger it is, the closer a fitted map stays to
/// its initial scale and rotation.
const STIFFNESS: f64 = 4.0;
/// The evidence to expect by chance: even if two photos do not overlap, the best of all shifts fits a little.
const CHANCE: f64 = 8.0;
/// The least [certainty](Alignment::certainty) with which photos are merged: by names, and by looks.
const CERTAIN: [f64; 2] = [6.0, 4.0];
/// A flawless overlap shows at least this many designs. Fewer may be a second place of the same products.
const DESIGNS_LEAST: usize = 3;

/// How two photos lie over each other.
#[derive(Clone, Debug)]
pub struct Alignment {
    /// The matching items, as in [`Comparison::pairs`], but only pairs in which neither item is cut off and both are of
    /// the same kind: two facings, for example, but not a facing and a gap.
    pub pairs: Vec<[usize; 2]>,
    /// From the second photo to the first.
    pub map: Transform,
    /// [`Comparison::evidence`] minus the evidence to expect by chance.
    pub evidence: f64,
    /// This alignment's evidence minus that of the next best alignment that pairs other items. The lead is small in a
    /// long group of equal facings, where a shift by one facing fits nearly as well.
    pub lead: f64,
    /// These three are as in [`Comparison`].
    pub clashes: usize,
    pub differing: usize,
    pub designs: usize,
}

impl Alignment {
    /// The alignment by the `best` comparison. `rival` is the next best one that pairs other items.
    pub fn new(
        first: &View,
        second: &View,
        best: &Comparison,
        rival: Option<&Comparison>,
        map: Transform,
    ) -> Alignment {
        let is_duplicate = |&[ours, theirs]: &[usize; 2]| {
            let (ours, theirs) = (&first.items[ours], &second.items[theirs]);
            ours.kind == theirs.kind && !ours.is_cut && !theirs.is_cut
        };
        Alignment {
            pairs: best.pairs.iter().copied().filter(is_duplicate).collect(),
            map,
            evidence: best.evidence - CHANCE,
            clashes: best.clashes,
            differing: best.differing,
            designs: best.designs,
            lead: best.evidence - rival.map_or(0.0, |rival| rival.evidence),
        }
    }

    pub fn certainty(&self) -> f64 {
        self.evidence.min(self.lead)
    }

    pub fn is_certain(&self) -> bool {
        self.certainty() >= CERTAIN[usize::from(self.designs > 0)]
    }

    /// True if it is certain, and nothing on the photos speaks against it.
    pub fn is_flawless(&self) -> bool {
        self.is_certain() && self.clashes + self.differing == 0 && self.designs >= DESIGNS_LEAST
    }
}

/// Two items that may be the same.
struct Hint {
    /// As in [`Comparison::pairs`].
    pair: [usize; 2],
    weight: f64,
    /// Where the item is on the first photo.
    at: [f64; 2],
    /// The vector from the item's position on the second photo to its position on the first.
    shift: [f64; 2],
}

/// Finds the best way to lay `second` over `first`; `None` if no product, brand or price suggests one.
pub fn align(first: &View, second: &View) -> Option<Alignment> {
    let pairs = candidates(first, second);
    let start = similarity(first, second, &pairs)?;
    let mut tried: Vec<Comparison> = Vec::new();
    for hint in by_support(hints(first, second, &pairs, &start), first.facing) {
        if tried.len() == TRIES {
            break;
        }
        if !tried.iter().any(|known| known.has(hint.pair)) {
            tried.push(settle(first, second, &start, hint.shift));
        }
    }
    let best = tried.iter().max_by(|a, b| a.evidence.total_cmp(&b.evidence))?;
    let map = fit_near(&start, first, second, &best.pairs);
    tried.extend([-1.0, 1.0].map(|side| compare(first, second, &map.shifted([side * first.facing, 0.0]))));
    tried.sort_by(|a, b| b.evidence.total_cmp(&a.evidence));
    let (best, others) = tried.split_first()?;
    let rival = others.iter().find(|other| best.differs(other));
    let map = fit_near(&start, first, second, &best.pairs);
    Some(Alignment::new(first, second, best, rival, map))
}

/// Fits a map from positions on the second photo to positions on the first. Each pair has the indexes of one item on
/// the first and on the second photo.
pub fn fit(first: &View, second: &View, pairs: &[[usize; 2]]) -> Option<Transform> {
    let start = similarity(first, second, pairs)?;
    Some(fit_near(&start, first, second, pairs))
}

fn fit_near(start: &Transform, first: &View, second: &View, pairs: &[[usize; 2]]) -> Transform {
    // Leave out empty spaces on the shelf. A photo's edge may cut off a part of such a space, so its centre may differ
    // between the two photos.
    let is_gap = |&[ours, theirs]: &[usize; 2]| {
        first.items[ours].kind == Kind::Gap || second.items[theirs].kind == Kind::Gap
    };
    let centres = pairs
        .iter()
        .filter(|pair| !is_gap(pair))
        .map(|&[ours, theirs]| [second.items[theirs].centre, first.items[ours].centre]);
    start.fit(centres, STIFFNESS * first.facing)
}

/// Pairs of items that may be the same, the rarest first.
fn candidates(first: &View, second: &View) -> Vec<[usize; 2]> {
    let mut pairs = Vec::new();
    for (label, ours) in &first.named {
        for &theirs in second.named.get(label).into_iter().flatten().take(EQUAL_MAX) {
            let ours = ours.iter().take(EQUAL_MAX).copied();
            let equal = ours.filter(|ours| is_same_end(&first.items[*ours], &second.items[theirs]));
            pairs.extend(equal.map(|ours| [ours, theirs]));
        }
    }
    let weight = |pair: &[usize; 2]| first.items[pair[0]].weight;
    pairs.sort_by(|a, b| weight(b).total_cmp(&weight(a)).then(a.cmp(b)));
    pairs.truncate(HINTS_MAX);
    pairs
}

/// Whether two equal items can both be the left end, or both the right end, of a group of equal facings. Always true
/// for price tags, which form no groups.
fn is_same_end(ours: &Item, theirs: &Item) -> bool {
    let sides = [0, 1].map(|side| [ours.beside[side], theirs.beside[side]]);
    let is_end = sides.iter().any(|side| side.contains(&Neighbour::Other));
    let clash = sides
        .iter()
        .any(|side| side.contains(&Neighbour::Other) && side.contains(&Neighbour::Equal));
    match ours.label {
        Label::Price(_) => true,
        Label::Gap => false,
        _ => is_end && !clash,
    }
}

/// Estimates the scale and the rotation of the first photo relative to the second.
fn similarity(first: &View, second: &View, pairs: &[[usize; 2]]) -> Option<Transform> {
    let scale = |&[ours, theirs]: &[usize; 2]| first.items[ours].size[0] / second.items[theirs].size[0];
    let mut scales: Vec<f64> = pairs.iter().map(scale).collect();
    scales.sort_by(f64::total_cmp);
    let scale = scales.get(scales.len() / 2)?.clamp(0.4, 2.5);
    Some(Transform::similarity(scale, first.slope - second.slope))
}

fn hints(first: &View, second: &View, pairs: &[[usize; 2]], start: &Transform) -> Vec<Hint> {
    let hint = |&pair: &[usize; 2]| {
        let (ours, theirs) = (&first.items[pair[0]], &second.items[pair[1]]);
        let (at, from) = (ours.centre, start.apply(theirs.centre));
        Hint {
            pair,
            weight: ours.weight,
            at,
            shift: [at[0] - from[0], at[1] - from[1]],
        }
    };
    pairs.iter().map(hint).collect()
}

/// Sorts hints by support, highest first. A hint's support is the total weight of the hints that agree with it.
/// `facing` is the width of a facing.
fn by_support(hints: Vec<Hint>, facing: f64) -> Vec<Hint> {
    let agree = |one: &Hint, other: &Hint| {
        let distance = (one.at[0] - other.at[0]).abs() + (one.at[1] - other.at[1]).abs();
        let max = AGREEMENT.0 * facing + AGREEMENT.1 * distance;
        (one.shift[0] - other.shift[0]).abs() < max && (one.shift[1] - other.shift[1]).abs() < max
    };
    let support = |one: &Hint| {
        hints
            .iter()
            .filter(|other| agree(one, other))
            .map(|other| other.weight)
            .sum::<f64>()
    };
    let supports: Vec<f64> = hints.iter().map(support).collect();
    let mut sorted: Vec<(f64, Hint)> = supports.into_iter().zip(hints).collect();
    // The sort is stable: among hints with equal support, the hint from the rarest items comes first.
    sorted.sort_by(|a, b| b.0.total_cmp(&a.0));
    sorted.into_iter().map(|(_, hint)| hint).collect()
}

/// Compares the photos after a shift, then refits the map between them to the matching items and compares again.
fn settle(first: &View, second: &View, start: &Transform, shift: [f64; 2]) -> Comparison {
    let mut found = compare(first, second, &start.shifted(shift));
    for _ in 1..ROUNDS {
        if found.evidence < HOPELESS || found.pairs.is_empty() {
            break;
        }
        let next = compare(first, second, &fit_near(start, first, second, &found.pairs));
        let is_settled = next.pairs == found.pairs;
        found = next;
        if is_settled {
            break;
        }
    }
    found
}
