//! Lays two photos of a real shelf over each other. Start with [`align`].
//!
//! In shops, a detector misses one pack in five. Packs stand at different depths, and the rep turns between photos, so
//! no single map fits all of them. Here an overlap grows from a seed: two packs that resemble each other, and whose
//! neighbours do too. Each pack is expected where the pairs near it suggest, and a contradiction costs little.

use super::align::Alignment;
use super::compare::{Comparison, shows};
use super::resemblance::Resemblance;
use super::view::{Item, Kind, View, squared_distance};
use crate::geometry::Transform;

/// For each seed that may be grown, this many are rated.
const RATED_PER_TRY: usize = 80;
/// How far from its seed an overlap reaches in each round, in widths of a facing.
const REACHES: [f64; 4] = [3.0, 7.0, f64::INFINITY, f64::INFINITY];
/// One photo may show a pack this many times as large as the other.
const ZOOM_MAX: f64 = 4.0;
/// The `stiffness` for [`Transform::fit`], in widths of a facing.
const STIFFNESS: f64 = 1.0;
/// Two items match only if they are at most this fraction of their width and height apart.
const APART_MOST: f64 = 0.55;
/// The usual distance between the two positions of an item, as a fraction of its size.
const USUAL_ERROR: f64 = 0.17;
/// An overlap needs this many pairs that resemble each other for each pair that clearly differs.
const AGREEING: usize = 2;

// Evidence for an overlap, as in `compare.rs`.
/// An item in exactly the right place.
const IN_PLACE: f64 = 1.2;
/// An item that the other photo should show and does not.
const MISSED: f64 = -0.25;
/// Two items clearly differ if their resemblance is below this.
const DIFFERENT: f64 = -1.0;
/// A design that has matched before counts this fraction of its resemblance.
const REPEATED: f64 = 0.6;
/// A pair is an anchor if it has more evidence than this.
const ANCHOR: f64 = -0.5;
/// Equal packs match in any two bays, and the more of them the better. So a lead over the next best alignment counts only
/// if it is this fraction of that one's evidence.
const MARGIN: f64 = 0.25;

/// Finds the best way to lay `second` over `first`, from at most `tries` seeds; `None` if no packs resemble each other.
pub fn align(first: &View, second: &View, resemblance: &Resemblance, tries: usize) -> Option<Alignment> {
    let photos = Photos {
        first,
        second,
        resemblance,
    };
    let mut tried: Vec<Grown> = Vec::new();
    let is_new = |seed, tried: &[Grown]| !tried.iter().any(|known| known.found.has(seed));
    for seed in photos.seeds(RATED_PER_TRY * tries) {
        if tried.len() < tries && is_new(seed, &tried) {
            tried.push(photos.grow(seed));
        }
    }
    let best_first = |a: &Grown, b: &Grown| b.found.evidence.total_cmp(&a.found.evidence);
    tried.sort_by(best_first);
    // In rows of equal packs, the closest rival is the same alignment, shifted by one pack.
    let [ours, theirs] = tried.first().filter(|best| best.found.evidence > 0.0)?.seed;
    for seed in [[ours, theirs.wrapping_sub(1)], [ours, theirs + 1]] {
        if seed[1] < second.items.len() && photos.is_seed(seed) && is_new(seed, &tried) {
            tried.push(photos.grow(seed));
        }
    }
    tried.sort_by(best_first);
    let (best, others) = tried.split_first()?;
    let rival = others
        .iter()
        .map(|other| &other.found)
        .find(|other| best.found.differs(other));
    let mut alignment = Alignment::new(first, second, &best.found, rival, best.map);
    if rival.is_some_and(|rival| alignment.lead < MARGIN * rival.evidence) {
        alignment.lead = 0.0;
    }
    Some(alignment)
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
        let (mut map, mut anchors, mut matches) = (start, Vec::new(), Vec::new());
        for (round, reach) in REACHES.into_iter().enumerate() {
            let reach = (reach * self.second.facing).powi(2);
            matches = self.matches(&map, &anchors, |item| {
                squared_distance(item.centre, from) <= reach
            });
            let is_anchor = |(pair, place): &&([usize; 2], f64)| {
                self.items(*pair)[0].kind != Kind::Gap && place + self.resemblance(*pair) > ANCHOR
            };
            anchors = Vec::from_iter(matches.iter().filter(is_anchor).map(|(pair, _)| *pair));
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
        let mut errors = vec![None; second.items.len()];
        for pair in anchors {
            errors[pair[1]] = Some(self.error(*pair, map));
        }
        let mut options = Vec::new();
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
        let mut taken = [first, second].map(|view| vec![false; view.items.len()]);
        options.retain(|&(_, [ours, theirs], _)| {
            let is_free = !taken[0][ours] && !taken[1][theirs];
            taken[0][ours] |= is_free;
            taken[1][theirs] |= is_free;
            is_free
        });
        options
            .into_iter()
            .map(|(_, pair, place)| (pair, place))
            .collect()
    }

    /// Adds up the evidence of the matches, and of the items that have none.
    fn judge(&self, matches: &[([usize; 2], f64)], map: &Transform) -> Comparison {
        let (mut found, mut designs) = (Comparison::default(), Vec::new());
        let Some(back) = map.inverse().filter(|_| !matches.is_empty()) else {
            return found;
        };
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
            found.evidence += MISSED * missed.count() as f64;
        }
        found.pairs.sort_unstable();
        found
    }
}
