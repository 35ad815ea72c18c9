//! Finds the rows of a photo from a detector's boxes. Start with [`Rails::of`].
//!
//! Packs stand on the rail of their shelf, and its tags hang there. So neighbours whose feet are level form a *line*.
//! A line that rests on the packs below it is a layer of a stack. The other lines are rails, and rails side by side are
//! one row, also if their bays have shelves at different heights. Two lines above each other never share a row.

use super::edges::median;
use super::tilt::Rect;

/// Neighbours are in one line if their feet differ by at most this fraction of the smaller height.
const LEVEL: f64 = 0.2;
/// Neighbours are in one line if at most this many widths of the wider one are free between them.
const NEAR: f64 = 1.5;
/// A pack rests on the one below if the space between them is less than these fractions of the smaller height and of
/// the smaller width. A shelf needs more space.
const RESTS: (f64, f64) = (0.12, 0.15);
/// Two boxes stand side by side if they share this fraction of the smaller height, and else one is above the other.
const BESIDE: f64 = 0.35;
/// How much a pixel of distance along a shelf counts against a link, compared with a pixel between the feet.
const ALONG: f64 = 0.1;
/// A tag stands for a pack on its rail, of this fraction of the usual height of packs.
const ABOVE_TAG: f64 = 0.6;
/// Packs without a tag are strays if together they have less than this fraction of the width of the fullest row.
const STRAYS: f64 = 0.35;
/// A stray pack is *small* if it has less than this fraction of the height of a pack near it.
const SMALL: f64 = 0.6;
/// A tag belongs to the row of a pack if it hangs less than this fraction of that pack's height below it. No other
/// shelf fits in between.
const NO_ROOM: f64 = 0.65;
/// A small stray belongs to the row of a pack if its foot is within this fraction of that pack's height, above or
/// below.
const CLOSE: f64 = 0.4;

/// The rows of a photo, numbered from 0 at the top.
#[derive(Clone, Debug, Default)]
pub struct Rails {
    items: Vec<Item>,
    /// The row of each item.
    rows: Vec<usize>,
    /// For each row, the usual height of its items' feet.
    pub floors: Vec<f64>,
}

/// A pack or gap, or the place above a tag.
#[derive(Clone, Copy, Debug)]
struct Item {
    spot: Rect,
    is_tag: bool,
}

impl Rails {
    /// Puts things that stand on shelves (packs and gaps) and price tags into rows.
    pub fn of(things: &[Rect], tags: &[Rect]) -> Rails {
        let usual = median(things.iter().map(Rect::height)).unwrap_or(0.0);
        let standing = things.iter().map(|&rect| Item {
            spot: rect,
            is_tag: false,
        });
        let above_tags = tags.iter().map(|tag| Item {
            spot: Rect {
                top: tag.top - (ABOVE_TAG * usual).max(tag.height()),
                bottom: tag.top,
                ..*tag
            },
            is_tag: true,
        });
        let items: Vec<Item> = standing.chain(above_tags).collect();
        let links = links(&items);
        let mut sets = Sets::new(&items);
        for &[one, other] in links.iter().filter(|[a, b]| items[*a].is_in_line(&items[*b])) {
            sets.join_if_free(one, other);
        }
        let layers = layers(&items, &sets);
        let is_base = |at: usize| layers.iter().all(|layer| !layer.members.contains(&at));
        let mut is_base: Vec<bool> = (0..items.len()).map(is_base).collect();
        for layer in &layers {
            sets.join(layer.members[0], layer.support);
        }
        for &[one, other] in links.iter().filter(|[a, b]| is_base[*a] && is_base[*b]) {
            sets.join_if_free(one, other);
        }
        for (strays, pack) in strays(&items, &sets, usual) {
            strays.iter().for_each(|at| is_base[*at] = false);
            sets.join(pack, strays[0]);
        }
        let floor = |set: &[usize]| {
            let feet = set.iter().filter(|at| is_base[**at]);
            median(feet.map(|at| items[*at].spot.bottom)).unwrap_or(0.0)
        };
        let mut found: Vec<(f64, &[usize])> = sets.all().map(|set| (floor(set), set)).collect();
        found.sort_by(|one, other| one.0.total_cmp(&other.0));
        let mut rows = vec![0; items.len()];
        for (row, (_, set)) in found.iter().enumerate() {
            set.iter().for_each(|at| rows[*at] = row);
        }
        Rails {
            floors: found.iter().map(|(floor, _)| *floor).collect(),
            rows,
            items,
        }
    }

    /// The row of each of the things and then of each of the tags that [`Rails::of`] was given.
    pub fn rows(&self) -> &[usize] {
        &self.rows
    }

    /// The row in which a line of text stands; `None` if it is above, below or between the rows.
    pub fn row_of_text(&self, text: &Rect) -> Option<usize> {
        let distance = |item: &Item| {
            let outside = (item.spot.top - text.y()).max(text.y() - item.spot.bottom);
            let is_near = text.y() <= item.spot.bottom && outside <= item.spot.height();
            is_near.then(|| outside.max(0.0) + ALONG * item.spot.space_to(text).max(0.0))
        };
        let near = self.items.iter().zip(&self.rows);
        let near = near.filter_map(|(item, row)| Some((distance(item)?, *row)));
        near.min_by(|one, other| one.0.total_cmp(&other.0))
            .map(|(_, row)| row)
    }
}

impl Item {
    fn is_beside(&self, other: &Item) -> bool {
        let (one, other) = (self.spot, other.spot);
        one.bottom.min(other.bottom) - one.top.max(other.top) > BESIDE * one.height().min(other.height())
    }

    fn is_in_line(&self, other: &Item) -> bool {
        let (one, other) = (self.spot, other.spot);
        (one.bottom - other.bottom).abs() <= LEVEL * one.height().min(other.height())
            && one.space_to(&other) <= NEAR * one.width().max(other.width())
    }

    /// True if this is above `other`. The height of the place above a tag is a guess, so only its foot counts. A
    /// tag may hang well below its packs, so no pack is above a tag.
    fn is_above(&self, other: &Item) -> bool {
        let is_apart = if self.is_tag && !other.is_tag {
            self.spot.bottom < other.spot.y()
        } else {
            self.is_tag == other.is_tag && self.spot.bottom < other.spot.bottom && !self.is_beside(other)
        };
        is_apart && self.spot.shares_column(&other.spot)
    }

    /// How far this stray is from a pack; `None` if it may be on another shelf. `usual` is the usual height of packs.
    fn distance(&self, pack: &Item, usual: f64) -> Option<f64> {
        let (stray, spot) = (self.spot, pack.spot);
        let (space, is_near) = if self.is_tag {
            let below = stray.bottom - spot.bottom;
            (
                below.abs(),
                stray.bottom > spot.y() && below < NO_ROOM * spot.height().max(usual),
            )
        } else {
            let space = (stray.top - spot.bottom).max(spot.top - stray.bottom);
            let off = (stray.bottom - spot.bottom).max(spot.top - stray.bottom);
            let is_small = stray.height() < SMALL * spot.height();
            (
                space,
                self.is_beside(pack) || (is_small && off < CLOSE * spot.height()),
            )
        };
        is_near.then(|| space + ALONG * (stray.x() - spot.x()).abs())
    }

    fn rests_on(&self, other: &Item) -> bool {
        let (upper, lower) = (self.spot, other.spot);
        let max = f64::min(
            RESTS.0 * upper.height().min(lower.height()),
            RESTS.1 * upper.width().min(lower.width()),
        );
        !other.is_tag && self.is_above(other) && lower.top - upper.bottom < max
    }
}

/// The pairs of items that stand side by side. The nearest and most level pair is first.
fn links(items: &[Item]) -> Vec<[usize; 2]> {
    let pairs = (0..items.len()).flat_map(|other| (0..other).map(move |one| [one, other]));
    let cost = |pair: [usize; 2]| {
        let [one, other] = pair.map(|at| items[at].spot);
        (one.bottom - other.bottom).abs() + ALONG * (one.x() - other.x()).abs()
    };
    let beside = pairs.filter(|[one, other]| items[*one].is_beside(&items[*other]));
    let mut links: Vec<(f64, [usize; 2])> = beside.map(|pair| (cost(pair), pair)).collect();
    links.sort_by(|one, other| one.0.total_cmp(&other.0));
    links.into_iter().map(|(_, pair)| pair).collect()
}

/// A line that is a layer of a stack, and a pack on which it rests.
struct Layer {
    members: Vec<usize>,
    support: usize,
}

/// The lines without tags in which most packs rest on other packs.
fn layers(items: &[Item], lines: &Sets) -> Vec<Layer> {
    let support = |at: &usize| items.iter().position(|other| items[*at].rests_on(other));
    let layer = |line: &[usize]| {
        let supports: Vec<usize> = line.iter().filter_map(support).collect();
        (2 * supports.len() > line.len()).then(|| Layer {
            members: line.to_vec(),
            support: supports[supports.len() / 2],
        })
    };
    let without_tags = lines
        .all()
        .filter(|line| line.iter().all(|at| !items[*at].is_tag));
    without_tags.filter_map(layer).collect()
}

/// Sets that are no row, each with a pack of the row that it belongs to: tags that hang low, and a few packs without a
/// tag that lie on top, stand behind or are mistakes.
fn strays(items: &[Item], sets: &Sets, usual: f64) -> Vec<(Vec<usize>, usize)> {
    let packs =
        |set: &[usize]| -> Vec<usize> { set.iter().copied().filter(|at| !items[*at].is_tag).collect() };
    let width = |set: &[usize]| packs(set).iter().map(|at| items[*at].spot.width()).sum::<f64>();
    let fullest = sets.all().map(width).fold(0.0, f64::max);
    let (strays, rows): (Vec<_>, Vec<_>) = sets.all().partition(|set| {
        let count = packs(set).len();
        count == 0 || (count == set.len() && width(set) < STRAYS * fullest)
    });
    let in_rows = packs(&rows.concat());
    let nearest = |set: &[usize]| {
        let pairs = set
            .iter()
            .flat_map(|stray| in_rows.iter().map(move |pack| (*stray, *pack)));
        let near =
            pairs.filter_map(|(stray, pack)| Some((items[stray].distance(&items[pack], usual)?, pack)));
        let (_, pack) = near.min_by(|one, other| one.0.total_cmp(&other.0))?;
        Some((set.to_vec(), pack))
    };
    strays.into_iter().filter_map(nearest).collect()
}

/// Disjoint sets of items, which know whether one has an item above an item of another.
struct Sets {
    /// The set of each item.
    of: Vec<usize>,
    members: Vec<Vec<usize>>,
    clashes: Vec<Vec<bool>>,
}

impl Sets {
    fn new(items: &[Item]) -> Sets {
        let clashes = |one: &Item| {
            let clash = |other: &Item| one.is_above(other) || other.is_above(one);
            items.iter().map(clash).collect()
        };
        Sets {
            of: (0..items.len()).collect(),
            members: (0..items.len()).map(|at| vec![at]).collect(),
            clashes: items.iter().map(clashes).collect(),
        }
    }

    fn all(&self) -> impl Iterator<Item = &[usize]> {
        self.members
            .iter()
            .map(Vec::as_slice)
            .filter(|set| !set.is_empty())
    }

    fn join_if_free(&mut self, one: usize, other: usize) {
        if !self.clashes[self.of[one]][self.of[other]] {
            self.join(one, other);
        }
    }

    fn join(&mut self, one: usize, other: usize) {
        let (kept, gone) = (self.of[one], self.of[other]);
        if kept == gone {
            return;
        }
        let moved = std::mem::take(&mut self.members[gone]);
        moved.iter().for_each(|at| self.of[*at] = kept);
        self.members[kept].extend(moved);
        for set in 0..self.of.len() {
            let clash = self.clashes[kept][set] || self.clashes[gone][set];
            (self.clashes[kept][set], self.clashes[set][kept]) = (clash, clash);
        }
    }
}
