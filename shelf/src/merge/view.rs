//! The form of a photo that the merge algorithm works on: facings, gaps and tags in rows. Start with [`View`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::geometry::{Area, Transform};
use crate::look::Look;
use crate::read::letters;
use crate::shelf::{Cut, Facing, Fault, Part, Shelf};

/// One photo. Lengths are in pixels.
#[derive(Debug)]
pub struct View {
    /// First the facings and gaps, then the tags; both sorted by row and from left to right.
    pub items: Vec<Item>,
    pub rows: Vec<Row>,
    /// Where each label is in `items`. [`Label::Unknown`] is left out.
    pub named: BTreeMap<Label, Vec<usize>>,
    /// Width and height.
    pub size: [f64; 2],
    /// The usual width of a facing.
    pub facing: f64,
    /// The slope of the shelf rows on the photo; positive if they descend to the right.
    pub slope: f64,
    /// The least distance from a row to the next. If there is one row only, the height of its tallest item.
    pub rise: f64,
    /// True if a detector has found packs on the photo.
    pub is_boxed: bool,
    /// True if a detector has read the photo, and no blur, darkness or glare hides packs from it.
    pub is_good: bool,
    /// The different looks of its packs.
    pub looks: Vec<SharedLook>,
    /// For each item the nearest others, the nearest first. Empty unless `is_boxed`.
    pub nearest: Vec<Vec<usize>>,
    /// The indexes of all items, from left to right.
    across: Vec<usize>,
}

/// A look that some packs on a photo have.
#[derive(Debug)]
pub struct SharedLook {
    pub look: Look,
    /// The fraction of the photo's packs that have it.
    pub share: f32,
    /// The index of the first look on the photo that has the same design.
    pub design: usize,
}

/// A facing, gap or tag.
#[derive(Clone, Copy, Debug)]
pub struct Item {
    pub kind: Kind,
    /// True for an item that the photo's edge cuts off ([`Shelf::cut`]). Such an item helps to align photos, but is
    /// neither counted nor marked as a duplicate.
    pub is_cut: bool,
    /// True for a facing that the photo's edge cuts off ([`Facing::is_cut`]). It counts, unless another photo shows it.
    pub is_part: bool,
    /// For x and y, the side of such a facing that is lost: -1 for left or top, 1 for right or bottom, or else 0.
    pub lost_side: [f64; 2],
    /// See [`Facing::is_weak`].
    pub is_weak: bool,
    /// An index into [`View::looks`].
    pub look: Option<usize>,
    /// The item's index in the list of facings, gaps or tags of its [`Shelf`] or [`Cut`].
    pub index: usize,
    pub row: u32,
    pub label: Label,
    /// How certain the label of a facing is, in percent.
    pub confidence: u8,
    /// How strongly it suggests that two photos overlap if this item matches an item with the same label on the other
    /// photo. The rarer the label, the higher the weight.
    pub weight: f64,
    pub centre: [f64; 2],
    /// Width and height.
    pub size: [f64; 2],
    /// Whether the item's left and right neighbours are the same product as the item.
    pub beside: [Neighbour; 2],
}

/// Which list of a [`Shelf`] an item is from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Facing,
    Gap,
    Tag,
}

/// What is known of an item. Products and brands are numbered, because numbers are quicker to compare than names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Label {
    /// A product, and its brand if it has one.
    Product(u32, Option<u32>),
    /// Only the brand is known, not the product.
    Brand(u32),
    Price(u32),
    Gap,
    Unknown,
}

/// An item's neighbour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Neighbour {
    /// The same product.
    Equal,
    Other,
    /// Not known, for example because the photo ends here.
    Unknown,
}

/// The facings and gaps of a row, or its tags.
#[derive(Clone, Debug)]
pub struct Row {
    /// Indexes into [`View::items`].
    pub items: Range<usize>,
    pub is_tags: bool,
    /// Where its items stand, on average.
    pub foot: [f64; 2],
}

/// A pack at the photo's edge may show only part of its brand's name. That part must have at least this many letters to
/// identify the brand.
const LEAST_LETTERS: usize = 3;
/// How many neighbours [`View::nearest`] has for each item.
const NEAREST: usize = 8;
/// An edge cuts off a facing if it is within this fraction of the facing's size.
const AT_EDGE: f64 = 0.1;

/// The numbers of products and brands.
type Names<'a> = BTreeMap<&'a str, u32>;

fn number<'a>(name: &'a str, names: &mut Names<'a>) -> u32 {
    let next = names.len() as u32;
    *names.entry(name).or_insert(next)
}

/// The brands of a visit's facings, except facings that a photo's edge cuts off. Maps each brand to its name as
/// normalised by [`letters`].
struct Brands<'a>(BTreeMap<&'a str, String>);

impl<'a> Brands<'a> {
    fn of(shelves: &[&'a Shelf]) -> Brands<'a> {
        let facings = shelves.iter().flat_map(|shelf| &shelf.facings);
        let brands: BTreeSet<&str> = facings.filter_map(|facing| facing.brand.as_deref()).collect();
        Brands(brands.into_iter().map(|brand| (brand, letters(brand))).collect())
    }

    /// The brand whose name contains one of the words; `None` if there is no such brand, or more than one.
    fn with_part(&self, words: &[String]) -> Option<&'a str> {
        let is_long = |word: &&String| word.chars().count() >= LEAST_LETTERS;
        let has_part = |letters: &String| {
            words
                .iter()
                .filter(is_long)
                .any(|word| letters.contains(word.as_str()))
        };
        let mut found = self.0.iter().filter(|(_, letters)| has_part(letters));
        let brand = found.next().map(|(brand, _)| *brand);
        brand.filter(|_| found.next().is_none())
    }
}

impl Label {
    fn of<'a>(facing: &'a Facing, names: &mut Names<'a>) -> Label {
        let mut number = |name: &'a str| number(name, names);
        match (&facing.sku, &facing.brand) {
            (Some(sku), brand) => Label::Product(number(sku), brand.as_deref().map(number)),
            (None, Some(brand)) => Label::Brand(number(brand)),
            (None, None) => Label::Unknown,
        }
    }

    /// The label of a pack that the photo's left or right edge cuts off. If the pack was not recognised, its visible
    /// letters may still identify the brand.
    fn of_part<'a>(part: &'a Part, brands: &Brands<'a>, names: &mut Names<'a>) -> Label {
        let label = Label::of(&part.facing, names);
        let brand = brands.with_part(&part.words).filter(|_| label == Label::Unknown);
        brand.map_or(label, |brand| Label::Brand(number(brand, names)))
    }

    /// The brand of a facing.
    pub fn brand(self) -> Option<u32> {
        match self {
            Label::Product(_, brand) => brand,
            Label::Brand(brand) => Some(brand),
            _ => None,
        }
    }

    /// Whether two items with these labels can be the same thing. `None`: too little is known.
    pub fn agrees(self, other: Label) -> Option<bool> {
        match (self, other) {
            (Label::Unknown, _) | (_, Label::Unknown) => None,
            (Label::Product(_, ours), Label::Brand(theirs))
            | (Label::Brand(theirs), Label::Product(_, ours)) => {
                ours.filter(|ours| *ours != theirs).map(|_| false)
            }
            _ => Some(self == other),
        }
    }
}

impl Item {
    fn new(kind: Kind, index: usize, row: u32, area: Area, label: Label) -> Item {
        let [left, top, right, bottom] = <[i32; 4]>::from(area).map(f64::from);
        Item {
            kind,
            is_cut: false,
            is_part: false,
            lost_side: [0.0; 2],
            is_weak: false,
            look: None,
            index,
            row,
            label,
            confidence: 0,
            weight: 0.0,
            centre: [f64::midpoint(left, right), f64::midpoint(top, bottom)],
            size: [(right - left).max(1.0), (bottom - top).max(1.0)],
            beside: [Neighbour::Unknown; 2],
        }
    }

    /// The middle of the lower side: where a facing stands.
    fn foot(&self) -> [f64; 2] {
        [self.centre[0], self.centre[1] + self.size[1] / 2.0]
    }

    /// The key that groups items into a [`Row`]: whether the item is a price tag, and its row number.
    fn line(&self) -> (bool, u32) {
        (self.kind == Kind::Tag, self.row)
    }
}

impl View {
    /// The views of all photos of a visit.
    pub fn all(shelves: &[&Shelf]) -> Vec<View> {
        let mut names = Names::new();
        let brands = Brands::of(shelves);
        let mut views: Vec<View> = shelves
            .iter()
            .map(|shelf| View::new(shelf, &brands, &mut names))
            .collect();
        let mut counts: BTreeMap<Label, usize> = BTreeMap::new();
        for (label, items) in views.iter().flat_map(|view| &view.named) {
            *counts.entry(*label).or_default() += items.len();
        }
        let all = counts.values().sum::<usize>() as f64;
        let mut brands: BTreeMap<Label, usize> = BTreeMap::new();
        for (label, count) in &counts {
            if let Some(brand) = label.brand() {
                *brands.entry(Label::Brand(brand)).or_default() += count;
            }
        }
        // A pack of which only the brand is known may be any pack of that brand. So compute its weight from the number
        // of all packs of that brand.
        counts.extend(brands);
        for item in views.iter_mut().flat_map(|view| &mut view.items) {
            item.weight = counts
                .get(&item.label)
                .map_or(0.0, |count| 1.0 + (all / *count as f64).ln());
        }
        views
    }

    fn new<'a>(shelf: &'a Shelf, brands: &Brands<'a>, names: &mut Names<'a>) -> View {
        let gaps = shelf.gaps.iter().enumerate();
        let gaps = gaps.map(|(at, it)| Item::new(Kind::Gap, at, it.row, it.area, Label::Gap));
        let mut items: Vec<Item> = gaps.collect();
        let Cut { facings, tags } = &shelf.cut;
        let pack = |at, it: &Facing, label| Item {
            confidence: it.confidence,
            is_part: it.is_cut && it.is_boxed,
            is_weak: it.is_weak,
            ..Item::new(Kind::Facing, at, it.row, it.area, label)
        };
        let whole = shelf.facings.iter().enumerate();
        items.extend(whole.map(|(at, it)| pack(at, it, Label::of(it, names))));
        items.extend(facings.iter().enumerate().map(|(at, part)| Item {
            is_cut: true,
            ..pack(at, &part.facing, Label::of_part(part, brands, names))
        }));
        for (tags, is_cut) in [(&shelf.tags, false), (tags, true)] {
            items.extend(tags.iter().enumerate().map(|(at, it)| {
                let label = it.price.map_or(Label::Unknown, |price| Label::Price(price.0));
                Item {
                    is_cut,
                    ..Item::new(Kind::Tag, at, it.row, it.area, label)
                }
            }));
        }
        items.sort_by(|a, b| a.line().cmp(&b.line()).then(a.centre[0].total_cmp(&b.centre[0])));
        note_neighbours(&mut items);
        let size = shelf.size();
        note_lost_sides(&mut items, size);
        complete_parts(&mut items);
        let is_boxed = shelf.facings.iter().any(|facing| facing.is_boxed);
        let mut across = Vec::from_iter(0..items.len());
        across.sort_by(|a, b| items[*a].centre[0].total_cmp(&items[*b].centre[0]));
        let mut named: BTreeMap<Label, Vec<usize>> = BTreeMap::new();
        let known = (0..).zip(&items).filter(|(_, item)| item.label != Label::Unknown);
        known.for_each(|(at, item)| named.entry(item.label).or_default().push(at));
        let nearest = if is_boxed { nearest(&items) } else { Vec::new() };
        let (rows, slope) = (
            rows(&items),
            median_slope(&items, &nearest).unwrap_or_else(|| slope(&items)),
        );
        View {
            rise: rise(&rows, slope).unwrap_or(tallest(&items)),
            rows,
            named,
            size,
            facing: facing(&items),
            slope,
            is_boxed,
            is_good: is_boxed && shelf.faults.iter().all(|fault| *fault == Fault::Cropped),
            looks: Vec::new(),
            nearest,
            across,
            items,
        }
    }

    /// Adds the looks of its shelf. Only the search for overlaps needs them.
    pub fn add_looks(&mut self, shelf: &Shelf) {
        self.looks = share_looks(&mut self.items, shelf);
    }

    /// The items whose centres are at most `reach` to the left or right of `x`.
    pub fn column(&self, x: f64, reach: f64) -> &[usize] {
        let left_of = |x: f64| self.across.partition_point(|at| self.items[*at].centre[0] < x);
        self.across
            .get(left_of(x - reach)..left_of(x + reach))
            .unwrap_or_default()
    }

    pub fn has_gap_at(&self, point: [f64; 2]) -> bool {
        let mut gaps = self
            .named
            .get(&Label::Gap)
            .into_iter()
            .flatten()
            .map(|at| &self.items[*at]);
        gaps.any(|gap| (0..2).all(|axis| (point[axis] - gap.centre[axis]).abs() < gap.size[axis] / 2.0))
    }

    /// Whether `map` puts the centre of another photo's item on this one, `margin` times its size away from the edges.
    pub fn contains(&self, map: &Transform, item: &Item, margin: f64) -> bool {
        let centre = map.apply(item.centre);
        let is_inside = |axis: usize| {
            let margin = margin * item.size[axis] * map.scale();
            (margin..=self.size[axis] - margin).contains(&centre[axis])
        };
        is_inside(0) && is_inside(1)
    }

    /// How well the photo shows an item: whether it is whole, how much is known of it, how certain that is, and how far
    /// the item is from the photo's left or right edge.
    pub fn quality(&self, item: usize) -> (bool, u8, u8, i64) {
        let item = &self.items[item];
        let known = match item.label {
            Label::Product(..) => 2,
            Label::Brand(_) | Label::Price(_) => 1,
            Label::Gap | Label::Unknown => 0,
        };
        let edge = item.centre[0].min(self.size[0] - item.centre[0]);
        (!item.is_part, known, item.confidence, edge as i64)
    }
}

#[inline]
pub fn squared_distance(from: [f64; 2], to: [f64; 2]) -> f64 {
    (from[0] - to[0]).powi(2) + (from[1] - to[1]).powi(2)
}

fn nearest(items: &[Item]) -> Vec<Vec<usize>> {
    let of = |at: usize| {
        let mut nearest: Vec<(f64, usize)> = Vec::with_capacity(NEAREST + 1);
        for (other, item) in items.iter().enumerate() {
            let distance = squared_distance(items[at].centre, item.centre);
            if other != at && nearest.get(NEAREST - 1).is_none_or(|last| distance < last.0) {
                nearest.insert(
                    nearest.partition_point(|known| known.0 <= distance),
                    (distance, other),
                );
                nearest.truncate(NEAREST);
            }
        }
        nearest.into_iter().map(|(_, other)| other).collect()
    };
    (0..items.len()).map(of).collect()
}

/// Lists each look of the photo once, and gives the packs their indexes into that list.
fn share_looks(items: &mut [Item], shelf: &Shelf) -> Vec<SharedLook> {
    let mut looks: Vec<SharedLook> = Vec::new();
    for item in items
        .iter_mut()
        .filter(|item| item.kind == Kind::Facing && !item.is_cut)
    {
        let Some(look) = shelf.facings[item.index].look.as_deref() else {
            continue;
        };
        let at = looks
            .iter()
            .position(|known| known.look == *look)
            .unwrap_or(looks.len());
        if at == looks.len() {
            let same = looks
                .iter()
                .position(|known| known.look.likeness(look) >= Look::SAME);
            looks.push(SharedLook {
                look: look.clone(),
                share: 0.0,
                design: same.unwrap_or(at),
            });
        }
        looks[at].share += 1.0 / shelf.facings.len() as f32;
        item.look = Some(at);
    }
    looks
}

fn note_lost_sides(items: &mut [Item], photo: [f64; 2]) {
    for item in items.iter_mut().filter(|item| item.is_part) {
        item.lost_side = [0, 1].map(|axis| {
            let from_middle = item.centre[axis] - photo[axis] / 2.0;
            let is_lost = from_middle.abs() + (0.5 + AT_EDGE) * item.size[axis] >= photo[axis] / 2.0;
            if is_lost { from_middle.signum() } else { 0.0 }
        });
    }
}

fn note_neighbours(items: &mut [Item]) {
    for at in 1..items.len() {
        let (left, right) = (items[at - 1], items[at]);
        if left.line() == right.line() {
            let beside = match left.label.agrees(right.label) {
                Some(true) => Neighbour::Equal,
                Some(false) => Neighbour::Other,
                None => Neighbour::Unknown,
            };
            items[at - 1].beside[1] = beside;
            items[at].beside[0] = beside;
        }
    }
}

/// Widens the packs that the photo's sides cut off to the width of the nearest whole pack in their row, so that their
/// centres are where the next photo shows them.
fn complete_parts(items: &mut [Item]) {
    for row in items.chunk_by_mut(|a, b| a.line() == b.line()) {
        let mut whole = row
            .iter()
            .filter(|item| item.kind == Kind::Facing && !item.is_part);
        let (Some(first), last) = (whole.next().copied(), whole.next_back().copied()) else {
            continue;
        };
        for item in row.iter_mut().filter(|item| item.lost_side[0] != 0.0) {
            let side = item.lost_side[0];
            let whole = last.filter(|_| side > 0.0).unwrap_or(first);
            let lost = (whole.size[0] - item.size[0]).max(0.0);
            item.centre[0] += side * lost / 2.0;
            item.size[0] += lost;
        }
    }
}

fn rows(items: &[Item]) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for row in items.chunk_by(|a, b| a.line() == b.line()) {
        let start = rows.last().map_or(0, |last| last.items.end);
        let mean = |axis: usize| row.iter().map(|item| item.foot()[axis]).sum::<f64>() / row.len() as f64;
        rows.push(Row {
            items: start..start + row.len(),
            is_tags: row[0].kind == Kind::Tag,
            foot: [mean(0), mean(1)],
        });
    }
    rows
}

/// The median width of facings and gaps.
fn facing(items: &[Item]) -> f64 {
    let facings = items.iter().filter(|item| item.kind != Kind::Tag);
    let mut widths: Vec<f64> = facings.map(|item| item.size[0]).collect();
    widths.sort_by(f64::total_cmp);
    widths.get(widths.len() / 2).copied().unwrap_or(100.0)
}

/// The median slope between items of about one height that stand side by side. Stacks and wrong rows do not mislead it.
fn median_slope(items: &[Item], nearest: &[Vec<usize>]) -> Option<f64> {
    let to_next = |(item, others): (&Item, &Vec<usize>)| {
        others.iter().map(|other| &items[*other]).find_map(|other| {
            let [x, y] = [0, 1].map(|axis| other.foot()[axis] - item.foot()[axis]);
            let is_beside = 2.0 * y.abs() < x && (0.8..1.25).contains(&(item.size[1] / other.size[1]));
            (is_beside && item.lost_side[1] <= 0.0).then(|| y / x)
        })
    };
    let mut slopes = Vec::from_iter(items.iter().zip(nearest).filter_map(to_next));
    slopes.sort_by(f64::total_cmp);
    slopes.get(slopes.len() / 2).copied()
}

/// The slope of the rows: a least-squares fit to the offsets between neighbouring items in all rows.
fn slope(items: &[Item]) -> f64 {
    let (mut down, mut across) = (0.0, 0.0);
    for pair in items.windows(2).filter(|pair| pair[0].line() == pair[1].line()) {
        let [left, right] = [pair[0].foot(), pair[1].foot()];
        let (x, y) = (right[0] - left[0], right[1] - left[1]);
        down += x * y;
        across += x * x;
    }
    if across > 0.0 {
        (down / across).clamp(-0.3, 0.3)
    } else {
        0.0
    }
}

/// The least distance from a row to the next.
fn rise(rows: &[Row], slope: f64) -> Option<f64> {
    let neighbours = rows.windows(2).filter(|pair| pair[0].is_tags == pair[1].is_tags);
    let rises = neighbours.map(|pair| {
        let [upper, lower] = [pair[0].foot, pair[1].foot];
        lower[1] - upper[1] - slope * (lower[0] - upper[0])
    });
    rises.min_by(f64::total_cmp)
}

fn tallest(items: &[Item]) -> f64 {
    items.iter().map(|item| item.size[1]).fold(0.0, f64::max)
}
