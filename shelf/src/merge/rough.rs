//! Lays two photos of a real shelf over each other. Start with [`align`].
//!
//! In shops, a detector misses one pack in five. Packs stand at different depths, and the rep turns between photos, so
//! no single map fits all of them. Here an overlap grows from a seed: two packs that resemble each other, and whose
//! neighbours do too. Each pack is expected where the pairs near it suggest, and a contradiction costs little.

use std::cell::RefCell;

use super::align::Alignment;
use super::atlas::is_elsewhere;
use super::compare::{Comparison, shows};
use super::resemblance::Resemblance;
use super::view::{Item, Kind, View, squared_distance};
use crate::geometry::Transform;

/// For each seed that may be grown, this many are rated.
const RATED_PER_TRY: usize = 80;
/// How far from its seed an overlap reaches in each round, in widths of a facing.
const REACHES: [f64; 5] = [2.0, 4.0, 7.0, f64::INFINITY, f64::INFINITY];
/// One photo may show a pack this many times as large as the other.
const ZOOM_MAX: f64 = 4.0;
/// The `stiffness` for [`Transform::fit`], in widths of a facing.
const STIFFNESS: f64 = 0.5;
/// Two items match only if they are at most this fraction of their width and height apart.
const APART_MOST: f64 = 0.55;
/// The usual distance between the two positions of an item, as a fraction of its size.
const USUAL_ERROR: f64 = 0.17;
/// An overlap needs this many pairs that resemble each other for each pair that clearly differs.
const AGREEING: usize = 2;
/// Photos show twin bays if each has a gap where the other has a pack, and this many packs clash. A refill fills the gaps
/// of only one.
const TWINS_CLASH: usize = 3;

// Evidence for an overlap, as in `compare.rs`.
/// An item in exactly the right place.
const IN_PLACE: f64 = 1.2;
/// An item that the other photo should show and does not.
const MISSED: f64 = -0.25;
/// A sure pack where the other photo has a gap.
const CLASH: f64 = -3.0;
/// Two items clearly differ if their resemblance is below this.
const DIFFERENT: f64 = -1.0;
/// A design that has matched before counts this fraction of its resemblance.
const REPEATED: f64 = 0.6;
/// A pair is an anchor if it has more evidence than this.
const ANCHOR: f64 = -0.5;
/// Equal packs match in any two bays, and the more of them the better. So a lead over the next best alignment counts only
/// if it is this fraction of that one's evidence.
const MARGIN: f64 = 0.25;
/// An alignment that shares more than this fraction of the best one's pairs is a variant of it, and no rival.
const RIVAL_SHARES_MOST: f64 = 0.25;

/// Finds the best way to lay `second` over `first`, from at most `tries` seeds. If there are twin bays, a second way
/// follows. There is none if no packs resemble each other.
pub fn align(first: &View, second: &View, resemblance: &Resemblance, tries: usize) -> Vec<Alignment> {
    let photos = Photos {
        first,
        second,
        resemblance,
        buffers: RefCell::default(),
    };
    let mut tried: Vec<Grown> = Vec::new();
    for seed in photos.seeds(RATED_PER_TRY * tries) {
        if tried.len() < tries {
            photos.try_seed(seed, &mut tried);
        }
    }
    let Some(best) = tried.first() else {
        return Vec::new();
    };
    let map = best.map;
    let is_far = |other: &mut Grown| {
        resemblance.has_looks() && is_elsewhere(&other.found.pairs, &map, [first, second])
    };
    let mut far = Vec::from_iter(tried.extract_if(1.., is_far));
    let may_be_twin = far
        .first()
        .is_some_and(|other| Alignment::new(first, second, &other.found, None, other.map).is_flawless());
    let twin = may_be_twin
        .then(|| photos.best(&mut far))
        .flatten()
        .filter(Alignment::is_flawless);
    if twin.is_none() {
        tried.append(&mut far);
    }
    photos.best(&mut tried).into_iter().chain(twin).collect()
}

/// The overlap that has grown from a seed.
struct Grown {
    seed: [usize; 2],
    found: Comparison,
    map: Transform,
}

struct Photos<'a> {
    first: &'a View,
    second: &'a View,
    resemblance: &'a Resemblance,
    buffers: RefCell<Buffers>,
}

/// The lists of [`Photos::matches`], which runs dozens of times for a pair of photos.
#[derive(Default)]
struct Buffers {
    errors: Vec<Option<[f64; 2]>>,
    options: Vec<(f64, [usize; 2], f64)>,
    taken: [Vec<bool>; 2],
}

/// The same point of an item on both photos. That is its centre, unless an edge cuts the item off on one of them.
#[inline]
fn points(ours: &Item, theirs: &Item) -> [[f64; 2]; 2] {
    let side = |axis: usize| (ours.lost_side[axis] + theirs.lost_side[axis]).clamp(-1.0, 1.0) / 2.0;
    let point = |item: &Item| {
        [
            item.centre[0] - side(0) * item.size[0],
            item.centre[1] - side(1) * item.size[1],
        ]
    };
    [point(ours), point(theirs)]
}

/// How many times larger an item is on the first photo. Heights change least when the rep turns.
#[inline]
fn zoom(ours: &Item, theirs: &Item) -> f64 {
    let axis = usize::from(ours.lost_side[1] == 0.0 && theirs.lost_side[1] == 0.0);
    ours.size[axis] / theirs.size[axis]
}

impl Photos<'_> {
    /// Grows a seed that no overlap has yet. `tried` is then sorted, the best first.
    fn try_seed(&self, seed: [usize; 2], tried: &mut Vec<Grown>) {
        if seed[1] < self.second.items.len()
            && self.is_seed(seed)
            && !tried.iter().any(|known| known.found.has(seed))
        {
            tried.push(self.grow(seed));
        }
        tried.sort_by(|a, b| b.found.evidence.total_cmp(&a.found.evidence));
    }

    /// The best of these overlaps, with its lead over the others.
    fn best(&self, tried: &mut Vec<Grown>) -> Option<Alignment> {
        // In rows of equal packs, the closest rival is the same alignment, shifted by one pack.
        // If that is better, the next shift may be better still.
        loop {
            let seed @ [ours, theirs] = tried.first().filter(|best| best.found.evidence > 0.0)?.seed;
            self.try_seed([ours, theirs.wrapping_sub(1)], tried);
            self.try_seed([ours, theirs + 1], tried);
            if tried[0].seed == seed {
                break;
            }
        }
        let (best, others) = tried.split_first()?;
        let rival = others
            .iter()
            .map(|other| &other.found)
            .find(|other| best.found.shared(other) <= RIVAL_SHARES_MOST);
        let mut alignment = Alignment::new(self.first, self.second, &best.found, rival, best.map);
        if rival.is_some_and(|rival| alignment.lead < MARGIN * rival.evidence) {
            alignment.lead = 0.0;
        }
        Some(alignment)
    }

    #[inline]
    fn items(&self, [ours, theirs]: [usize; 2]) -> [&Item; 2] {
        [&self.first.items[ours], &self.second.items[theirs]]
    }

    #[inline]
    fn resemblance(&self, pair: [usize; 2]) -> f64 {
        let [ours, theirs] = self.items(pair);
        self.resemblance.of(ours, theirs)
    }

    /// True for two packs that resemble each other. Looks have no evidence if all packs are equal, and still make seeds.
    #[inline]
    fn is_seed(&self, pair: [usize; 2]) -> bool {
        let [ours, theirs] = self.items(pair);
        let least = if self.resemblance.has_looks() {
            0.0
        } else {
            f64::EPSILON
        };
        (ours.kind, theirs.kind) == (Kind::Facing, Kind::Facing)
            && self.resemblance(pair) >= least
            && (1.0 / ZOOM_MAX..ZOOM_MAX).contains(&zoom(ours, theirs))
    }

    /// At most `max` seeds. The one whose neighbours match best is first.
    fn seeds(&self, max: usize) -> Vec<[usize; 2]> {
        let mut seeds = Vec::new();
        for ours in 0..self.first.items.len() {
            for theirs in 0..self.second.items.len() {
                if self.is_seed([ours, theirs]) {
                    seeds.push((self.resemblance([ours, theirs]), [ours, theirs]));
                }
            }
        }
        let best_first =
            |a: &(f64, [usize; 2]), b: &(f64, [usize; 2])| b.0.total_cmp(&a.0).then_with(|| a.1.cmp(&b.1));
        if seeds.len() > max {
            seeds.select_nth_unstable_by(max, best_first);
            seeds.truncate(max);
        }
        for (rating, seed) in &mut seeds {
            *rating += self.support(*seed);
        }
        seeds.sort_unstable_by(best_first);
        seeds.into_iter().map(|(_, seed)| seed).collect()
    }

    /// The evidence from the seed's neighbours.
    fn support(&self, seed: [usize; 2]) -> f64 {
        let (map, mut sum) = (self.start(seed), 0.0);
        for &theirs in &self.second.nearest[seed[1]] {
            let (expected, mut best) = (map.apply(self.second.items[theirs].centre), 0.0_f64);
            for &ours in &self.first.nearest[seed[0]] {
                if let Some(place) = self.place([ours, theirs], expected, map.scales()) {
                    best = best.max(IN_PLACE + place / 2.0 + self.resemblance([ours, theirs]));
                }
            }
            sum += best;
        }
        sum
    }

    /// A map that lays the seed's second pack on its first.
    fn start(&self, seed: [usize; 2]) -> Transform {
        let [ours, theirs] = self.items(seed);
        let turned = Transform::similarity(zoom(ours, theirs), self.first.slope - self.second.slope);
        turned.shifted(self.error(seed, &turned))
    }

    /// From where the map puts a pair's second item to where its first item is.
    fn error(&self, pair: [usize; 2], map: &Transform) -> [f64; 2] {
        let [ours, theirs] = self.items(pair);
        let [to, from] = points(ours, theirs);
        let mapped = map.apply(from);
        [to[0] - mapped[0], to[1] - mapped[1]]
    }

    /// The evidence from a pair's places and sizes, if its second item's centre is `expected` on the first photo. `None`:
    /// they are too far apart.
    #[inline]
    fn place(&self, pair: [usize; 2], expected: [f64; 2], scales: [f64; 2]) -> Option<f64> {
        let [ours, theirs] = self.items(pair);
        let least = if ours.kind == Kind::Tag {
            self.first.facing
        } else {
            0.0
        };
        let mut error = 0.0;
        for axis in [1, 0] {
            let (own, other) = (ours.size[axis], theirs.size[axis] * scales[axis]);
            let side = (ours.lost_side[axis] + theirs.lost_side[axis]).clamp(-1.0, 1.0);
            let off = ours.centre[axis] - expected[axis] - side * (own - other) / 2.0;
            let size = own.max(other).max(least);
            if off.abs() >= APART_MOST * size || ours.kind != theirs.kind {
                return None;
            }
            let larger = if side == 0.0 { (own - other) / 2.0 } else { 0.0 };
            error += (off * off + larger * larger) / (size * size);
        }
        Some(IN_PLACE - (error / (USUAL_ERROR * USUAL_ERROR)).ln_1p())
    }

    /// Matches items further and further from the seed. After each round it fits the map to the anchors, which are the
    /// pairs that speak for the overlap.
    fn grow(&self, seed: [usize; 2]) -> Grown {
        let (start, from) = (self.start(seed), self.items(seed)[1].centre);
        let (mut map, mut anchors, mut matches) =
            (start, Vec::with_capacity(self.second.items.len()), Vec::new());
        for (round, reach) in REACHES.into_iter().enumerate() {
            let reach = (reach * self.second.facing).powi(2);
            matches = self.matches(&map, &anchors, |item| {
                squared_distance(item.centre, from) <= reach
            });
            let is_anchor = |(pair, place): &&([usize; 2], f64)| {
                self.items(*pair)[0].kind != Kind::Gap && place + self.resemblance(*pair) > ANCHOR
            };
            anchors.clear();
            anchors.extend(matches.iter().filter(is_anchor).map(|(pair, _)| *pair));
            // Most seeds are chance. And a few matching places must not outweigh a shelf that differs everywhere else.
            let differing = matches
                .iter()
                .filter(|(pair, _)| self.resemblance(*pair) < DIFFERENT);
            if anchors.len() <= round.min(1) || (round > 0 && anchors.len() < AGREEING * differing.count()) {
                matches.clear();
                break;
            }
            let both = anchors.iter().map(|pair| self.items(*pair));
            map = start.fit(
                both.map(|[to, from]| points(from, to)),
                STIFFNESS * self.second.facing,
            );
        }
        let found = self.judge(&matches, &map);
        Grown { seed, found, map }
    }

    /// Matches the items of the second photo that `is_in_reach` with those of the first, the best fitting pairs first.
    /// Each pair comes with the evidence from its place.
    fn matches(
        &self,
        map: &Transform,
        anchors: &[[usize; 2]],
        is_in_reach: impl Fn(&Item) -> bool,
    ) -> Vec<([usize; 2], f64)> {
        let (first, second, scales) = (self.first, self.second, map.scales());
        let Buffers {
            errors,
            options,
            taken,
        } = &mut *self.buffers.borrow_mut();
        errors.clear();
        errors.resize(second.items.len(), None);
        for pair in anchors {
            errors[pair[1]] = Some(self.error(*pair, map));
        }
        for (at, theirs) in second
            .items
            .iter()
            .enumerate()
            .filter(|(_, item)| is_in_reach(item))
        {
            // The map errs here about as it does at the anchors nearby.
            let (mut sum, mut weights) = ([0.0; 2], 0.3);
            for (rank, near) in (1..).zip(&second.nearest[at]) {
                if let Some([x, y]) = errors[*near] {
                    let weight = 1.0 / f64::from(rank);
                    (sum, weights) = ([sum[0] + weight * x, sum[1] + weight * y], weights + weight);
                }
            }
            let expected = map
                .shifted([sum[0] / weights, sum[1] / weights])
                .apply(theirs.centre);
            for &ours in first.column(expected[0], (theirs.size[0] * scales[0]).max(first.facing)) {
                if let Some(place) = self.place([ours, at], expected, scales) {
                    options.push((
                        place + self.resemblance([ours, at]).clamp(-1.0, 1.0),
                        [ours, at],
                        place,
                    ));
                }
            }
        }
        options.sort_by(|a, b| b.0.total_cmp(&a.0));
        for (taken, view) in taken.iter_mut().zip([first, second]) {
            taken.clear();
            taken.resize(view.items.len(), false);
        }
        options.retain(|&(_, [ours, theirs], _)| {
            let is_free = !taken[0][ours] && !taken[1][theirs];
            taken[0][ours] |= is_free;
            taken[1][theirs] |= is_free;
            is_free
        });
        options.drain(..).map(|(_, pair, place)| (pair, place)).collect()
    }

    /// Adds up the evidence of the matches, and of the items that have none.
    fn judge(&self, matches: &[([usize; 2], f64)], map: &Transform) -> Comparison {
        let (mut found, mut designs) = (Comparison::default(), Vec::new());
        let Some(back) = map.inverse().filter(|_| !matches.is_empty()) else {
            return found;
        };
        found.pairs.reserve(matches.len());
        for &(pair, place) in matches {
            let mut resemblance = self.resemblance(pair);
            let design = self.resemblance.design(self.first, self.items(pair)[0]);
            if resemblance > 0.0 && designs.contains(&design) {
                resemblance *= REPEATED;
            } else if resemblance > 0.0 {
                designs.push(design);
            }
            found.evidence += place + resemblance;
            found.pairs.push(pair);
        }
        if self.resemblance.has_looks() {
            let differs = |pair: &&[usize; 2]| {
                self.items(**pair)[0].kind == Kind::Facing && self.resemblance(**pair) < DIFFERENT
            };
            (found.differing, found.designs) = (found.pairs.iter().filter(differs).count(), designs.len());
        }
        let mut clashes = [0; 2];
        for (side, own, other, map) in [
            (0, self.first, self.second, &back),
            (1, self.second, self.first, map),
        ] {
            let mut is_free = vec![true; own.items.len()];
            found.pairs.iter().for_each(|pair| is_free[pair[side]] = false);
            let missed = own
                .items
                .iter()
                .zip(is_free)
                .filter(|(item, is_free)| *is_free && !item.is_weak && shows(other, map, item));
            for (item, _) in missed {
                let is_clash =
                    item.kind == Kind::Facing && !item.is_part && other.has_gap_at(map.apply(item.centre));
                clashes[side] += usize::from(is_clash);
                found.evidence += if is_clash { CLASH } else { MISSED };
            }
        }
        found.clashes = clashes.iter().sum();
        if !clashes.contains(&0) && found.clashes >= TWINS_CLASH {
            found.evidence = found.evidence.min(0.0);
        }
        found.pairs.sort_unstable();
        found
    }
}
