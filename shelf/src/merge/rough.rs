//! Lays two photos of a real shelf over each other. Start with [`align`].
//!
//! In shops, a detector misses one pack in five and misnames others. Packs stand at different depths, and the rep turns
//! between photos, so no single map fits all of them. Here an overlap grows from one pair of equal products. Each pack
//! is expected where the pairs near it suggest, and a contradiction costs little.

use super::align::Alignment;
use super::compare::{Comparison, shows};
use super::view::{Item, Kind, Label, View};
use crate::geometry::Transform;

/// Maximum number of pairs of equal products that are rated as seeds, and of those that are grown.
const SEEDS_MAX: usize = 200;
const TRIES: usize = 6;
/// Two seeds agree if their shifts differ by less than the first number of facings, plus the second number times their
/// distance.
const AGREEMENT: (f64, f64) = (0.5, 0.15);
/// How far from its seed an overlap reaches in each round, in widths of a facing.
const REACHES: [f64; 5] = [3.0, 6.0, 12.0, f64::INFINITY, f64::INFINITY];
/// The `stiffness` for [`Transform::fit`], in widths of a facing.
const STIFFNESS: f64 = 1.5;
/// A pair corrects the map within about this many widths of a facing.
const LOCAL: f64 = 1.5;
/// Two items match only if they are at most this fraction of their width and height apart.
const APART_MOST: f64 = 0.55;
/// The usual distance between the two positions of an item, as a fraction of its size, and the usual logarithm of the
/// ratio of its two heights.
const USUAL_ERROR: f64 = 0.25;
/// An overlap needs this many pairs with equal names for each pair with different ones.
const AGREEING: usize = 2;

// Evidence for an overlap, as in `compare.rs`.
/// An item in exactly the right place, and the least for one that is off.
const IN_PLACE: (f64, f64) = (0.7, -1.0);
/// An item that the other photo should show and does not.
const MISSED: f64 = -0.4;
/// Two different names that are both certain.
const OTHER_NAME: f64 = -2.5;
/// A pack has a name on only one photo.
const ONE_NAME: f64 = -0.2;
/// A name that has matched before counts this fraction of its weight.
const REPEATED: f64 = 0.3;

/// Finds the best way to lay `second` over `first`; `None` if they have no product in common.
pub fn align(first: &View, second: &View) -> Option<Alignment> {
    let photos = Photos { first, second };
    let mut tried: Vec<(Comparison, Transform)> = Vec::new();
    for (seed, start) in photos.seeds() {
        if tried.len() < TRIES && !tried.iter().any(|(known, _)| known.has(seed)) {
            tried.push(photos.grow(seed, &start));
        }
    }
    tried.sort_by(|a, b| b.0.evidence.total_cmp(&a.0.evidence));
    let ((best, map), others) = tried.split_first()?;
    let rival = others.iter().find(|(other, _)| best.differs(other));
    Some(Alignment::new(
        first,
        second,
        best,
        rival.map(|(rival, _)| rival),
        *map,
    ))
}

struct Photos<'a> {
    first: &'a View,
    second: &'a View,
}

impl Photos<'_> {
    fn items(&self, [ours, theirs]: [usize; 2]) -> [&Item; 2] {
        [&self.first.items[ours], &self.second.items[theirs]]
    }

    /// Pairs of equal products, each with a map that lays one on the other. The pair that most others agree with is
    /// first.
    fn seeds(&self) -> Vec<([usize; 2], Transform)> {
        let mut pairs = Vec::new();
        let products = self
            .first
            .named
            .iter()
            .filter(|(label, _)| matches!(label, Label::Product(..)));
        let mut common: Vec<_> = products
            .filter_map(|(label, ours)| Some((ours, self.second.named.get(label)?)))
            .collect();
        common.sort_by_key(|(ours, theirs)| ours.len() * theirs.len());
        for (ours, theirs) in common {
            let all = ours
                .iter()
                .flat_map(|ours| theirs.iter().map(|theirs| [*ours, *theirs]));
            pairs.extend(all.take(SEEDS_MAX - pairs.len()));
        }
        let scale = |pair: &[usize; 2]| self.items(*pair).map(|item| item.size[1]);
        let mut scales: Vec<f64> = pairs
            .iter()
            .map(scale)
            .map(|[ours, theirs]| ours / theirs)
            .collect();
        scales.sort_by(f64::total_cmp);
        let scale = scales
            .get(scales.len() / 2)
            .map_or(1.0, |scale| scale.clamp(0.4, 2.5));
        let turned = Transform::similarity(scale, self.first.slope - self.second.slope);
        let shifts: Vec<[f64; 2]> = pairs.iter().map(|pair| self.error(*pair, &turned)).collect();
        let support = |one: usize| {
            let at = self.items(pairs[one])[0].centre;
            let agreeing = pairs.iter().zip(&shifts).filter_map(|(pair, shift)| {
                let [ours, _] = self.items(*pair);
                let max = AGREEMENT.0 * self.first.facing + AGREEMENT.1 * distance(at, ours.centre);
                (distance(shifts[one], *shift) < max).then_some(ours.weight)
            });
            agreeing.sum::<f64>()
        };
        let mut rated: Vec<(f64, usize)> = (0..pairs.len()).map(|at| (support(at), at)).collect();
        rated.sort_by(|a, b| b.0.total_cmp(&a.0));
        rated
            .iter()
            .map(|&(_, at)| (pairs[at], turned.shifted(shifts[at])))
            .collect()
    }

    /// From where the map puts a pair's second item to where its first item is.
    fn error(&self, pair: [usize; 2], map: &Transform) -> [f64; 2] {
        let [ours, theirs] = self.items(pair);
        let mapped = map.apply(theirs.centre);
        [ours.centre[0] - mapped[0], ours.centre[1] - mapped[1]]
    }

    /// Matches items further and further from the seed, and fits the map to those with equal names after each round.
    fn grow(&self, seed: [usize; 2], start: &Transform) -> (Comparison, Transform) {
        let (mut map, mut anchors, mut found) = (*start, Vec::new(), Comparison::default());
        let from = self.items(seed)[1].centre;
        for (round, reach) in REACHES.into_iter().enumerate() {
            found = self.compare(&map, &anchors, |item| {
                distance(item.centre, from) <= reach * self.second.facing
            });
            anchors.clone_from(&found.pairs);
            anchors.retain(|pair| {
                let [ours, theirs] = self.items(*pair);
                ours.kind != Kind::Gap && ours.label.agrees(theirs.label) == Some(true)
            });
            // Most seeds are chance, and no second pair joins them.
            if anchors.len() <= round.min(1) {
                return (Comparison::default(), map);
            }
            let centres = anchors
                .iter()
                .map(|pair| self.items(*pair))
                .map(|[to, from]| [from.centre, to.centre]);
            map = start.fit(centres, STIFFNESS * self.first.facing);
        }
        // Rare products in a few matching places must not outweigh a shelf that differs everywhere else.
        let items = found.pairs.iter().map(|pair| self.items(*pair));
        let differing = items.filter(|[ours, theirs]| ours.label.agrees(theirs.label) == Some(false));
        if anchors.len() < AGREEING * differing.count() {
            return (Comparison::default(), map);
        }
        (found, map)
    }

    /// Where an item of the second photo should be on the first: by the map, and by its errors at the anchors nearby.
    fn expected(&self, item: usize, map: &Transform, anchors: &[[usize; 2]]) -> [f64; 2] {
        let centre = self.second.items[item].centre;
        let (mut sum, mut weights) = ([0.0; 2], 0.5);
        for &pair in anchors.iter().filter(|[_, theirs]| *theirs != item) {
            let far = distance(self.items(pair)[1].centre, centre) / (LOCAL * self.second.facing);
            let (weight, error) = (1.0 / (1.0 + far.powi(4)), self.error(pair, map));
            sum = [sum[0] + weight * error[0], sum[1] + weight * error[1]];
            weights += weight;
        }
        map.shifted(sum.map(|sum| sum / weights)).apply(centre)
    }

    /// Matches the items of the second photo that `is_in_reach` with those of the first, the best fitting pairs first.
    fn compare(
        &self,
        map: &Transform,
        anchors: &[[usize; 2]],
        is_in_reach: impl Fn(&Item) -> bool,
    ) -> Comparison {
        let (first, second) = (self.first, self.second);
        let mut options = Vec::new();
        for (at, theirs) in second
            .items
            .iter()
            .enumerate()
            .filter(|(_, item)| is_in_reach(item))
        {
            let expected = self.expected(at, map, anchors);
            for (other, ours) in first
                .items
                .iter()
                .enumerate()
                .filter(|(_, ours)| ours.kind == theirs.kind)
            {
                let off = |axis: usize| {
                    let size = ours.size[axis].max(theirs.size[axis] * map.scale());
                    let least = if ours.kind == Kind::Tag { first.facing } else { 0.0 };
                    (ours.centre[axis] - expected[axis]).abs() / size.max(least)
                };
                if off(0) < APART_MOST && off(1) < APART_MOST {
                    let higher = (ours.size[1] / (theirs.size[1] * map.scale())).ln();
                    let error =
                        (off(0).powi(2) + off(1).powi(2) + higher.powi(2) / 2.0) / USUAL_ERROR.powi(2);
                    let place = (IN_PLACE.0 - error / 2.0).max(IN_PLACE.1);
                    options.push((place + names(ours, theirs).clamp(-1.0, 1.0), place, [other, at]));
                }
            }
        }
        options.sort_by(|a, b| b.0.total_cmp(&a.0));
        let mut found = Comparison::default();
        let (mut ours_free, mut theirs_free) =
            (vec![true; first.items.len()], vec![true; second.items.len()]);
        let mut matched = Vec::new();
        for (_, place, pair @ [ours, theirs]) in options {
            if ours_free[ours] && theirs_free[theirs] {
                (ours_free[ours], theirs_free[theirs]) = (false, false);
                let [ours, theirs] = self.items(pair);
                let names = names(ours, theirs);
                let is_repeated = names > 0.0 && matched.contains(&ours.label);
                matched.extend((names > 0.0 && !is_repeated).then_some(ours.label));
                found.evidence += place + if is_repeated { REPEATED * names } else { names };
                found.pairs.push(pair);
            }
        }
        let missed = |items: &[Item], free: &[bool], on: &View, map: &Transform| {
            items
                .iter()
                .zip(free)
                .filter(|(item, free)| **free && shows(on, map, item))
                .count()
        };
        let back = map.inverse().map_or(first.items.len(), |back| {
            missed(&first.items, &ours_free, second, &back)
        });
        found.evidence += MISSED * (back + missed(&second.items, &theirs_free, first, map)) as f64;
        found.pairs.sort_unstable();
        found
    }
}

/// The evidence from the labels of two items in the same place.
fn names(ours: &Item, theirs: &Item) -> f64 {
    let sure = |item: &Item| {
        if item.kind == Kind::Facing {
            f64::from(item.confidence) / 100.0
        } else {
            1.0
        }
    };
    match ours.label.agrees(theirs.label) {
        Some(true) => ours.weight,
        Some(false) => OTHER_NAME * sure(ours) * sure(theirs),
        None if ours.kind == Kind::Facing && ours.label.brand() != theirs.label.brand() => ONE_NAME,
        None => 0.0,
    }
}

fn distance(one: [f64; 2], other: [f64; 2]) -> f64 {
    ((one[0] - other[0]).powi(2) + (one[1] - other[1]).powi(2)).sqrt()
}
