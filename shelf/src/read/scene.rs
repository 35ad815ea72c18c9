//! What was recorded on a photo, by kind, with its place on the straightened photo. Start with [`Scene::of`].

use super::edges::{Edges, median};
use super::label::{Label, SMALL_PRINT, forget_small_prints, prints};
use super::print::Print;
use super::rails::Rails;
use super::tilt::{Rect, Tilt};
use crate::geometry::Area;
use crate::seen::{Object, Recognised, Word};

/// Maximum number of words, and of objects, that are read on one photo. Agents record a few hundred.
const EACH_MAX: usize = 1000;
/// A number without a decimal separator is a price only if its height is at least this fraction of the median height of
/// the other prices.
const PRICE_HEIGHT: f64 = 0.75;
/// Bare numbers show where the edges of shelves are if there are at least this many, and more than other prices.
const BARE_LEAST: usize = 3;
/// Small print is on the tag of a price if at most this many heights of the price are free between them.
const ON_TAG: f64 = 1.5;
/// On a photo without price tags, a vertical gap between texts separates two rows of products if it is more than this
/// many times as high as the median line of text.
const BETWEEN_ROWS: f64 = 2.5;
/// The photo's edge cuts off a box that ends within this fraction of its own width or height from that edge.
const AT_EDGE: f64 = 0.03;
/// A pack contains a tag if it covers this fraction of it.
const CONTAINED: f64 = 0.9;
/// Two boxes show one tag if one covers this fraction of the other.
const SAME_TAG: f64 = 0.7;

/// A photo's words and objects.
#[derive(Clone, Debug, Default)]
pub struct Scene<'a> {
    pub tilt: Tilt,
    /// The photo's left and right side. The right one is infinite if the photo's width is not known.
    pub sides: (f64, f64),
    /// The edges that the words outside of boxes show.
    pub edges: Edges,
    /// First the tags that a detector has found.
    pub tags: Vec<Label>,
    /// The text on each tag that a detector has found.
    pub tag_texts: Vec<Vec<Text<'a>>>,
    /// Packs that a detector has found, and objects of unknown classes.
    pub packs: Vec<Thing<'a>>,
    pub gaps: Vec<Thing<'a>>,
    pub displays: Vec<Thing<'a>>,
    /// Words on packs that no detector has found.
    pub texts: Vec<Text<'a>>,
}

/// A line of text.
#[derive(Clone, Copy, Debug)]
pub struct Text<'a> {
    pub text: &'a str,
    pub spot: Rect,
    /// True if the photo's left or right side may cut the text off.
    pub is_cut: bool,
    pub area: Area,
    /// The reader's confidence, 0 to 1.
    pub confidence: f64,
}

/// An object that a detector has found, and the text in it.
#[derive(Clone, Debug)]
pub struct Thing<'a> {
    pub object: &'a Object,
    pub spot: Rect,
    pub texts: Vec<Text<'a>>,
    /// True if the box reaches an edge of the photo.
    pub is_cut: bool,
}

impl<'a> Scene<'a> {
    pub fn of(seen: &'a Recognised) -> Scene<'a> {
        let words = &seen.words[..seen.words.len().min(EACH_MAX)];
        let objects = &seen.objects[..seen.objects.len().min(EACH_MAX)];
        let tilt = Tilt::of(
            words,
            objects.iter().map(|object| (object.class.as_str(), object.area)),
        );
        let width = seen.photo.map_or(f64::INFINITY, |photo| f64::from(photo.width));
        let mut scene = Scene {
            tilt,
            sides: (0.0, width),
            ..Scene::default()
        };
        // Sort, so that the order in which things were recorded decides nothing.
        let mut things: Vec<Thing<'a>> = objects
            .iter()
            .map(|object| Thing::new(object, &tilt, seen))
            .collect();
        things.sort_by_key(|thing| thing.object.area);
        things.retain(|thing| !objects.iter().any(|other| repeats_tag(thing.object, other)));
        let mut words: Vec<&Word> = words.iter().collect();
        words.sort_by_key(|word| word.corners);
        for word in words {
            let area = Area::around(&word.corners);
            let spot = tilt.spot(&word.corners);
            let text = Text {
                text: &word.text,
                spot,
                is_cut: is_cut(area, seen),
                area,
                confidence: word.confidence,
            };
            let around = things.iter_mut().filter(|thing| thing.spot.contains(&text.spot));
            match around.min_by(|one, other| one.spot.size().total_cmp(&other.spot.size())) {
                Some(thing) => thing.texts.push(text),
                None => scene.texts.push(text),
            }
        }
        let mut tags = Vec::new();
        for thing in things {
            match thing.object.class.as_str() {
                Object::TAG => tags.push(thing),
                Object::GAP => scene.gaps.push(thing),
                Object::DISPLAY => scene.displays.push(thing),
                _ => scene.packs.push(thing),
            }
        }
        tags.retain(|tag| !scene.packs.iter().any(|pack| tag.is_printed_on(pack)));
        scene.tags = tags.iter().map(Label::in_box).collect();
        forget_small_prints(&mut scene.tags);
        scene.tag_texts = tags.into_iter().map(|tag| tag.texts).collect();
        if seen.compares_packs() {
            scene.texts.clear();
            scene.drop_lone_tags();
        }
        scene.find_tags();
        scene
    }

    /// The rows that the boxes show. [`Rails::rows`] has those of the packs, then of the gaps, then of the tags.
    pub fn rails(&self) -> Rails {
        let things: Vec<Rect> = self
            .packs
            .iter()
            .chain(&self.gaps)
            .map(|thing| thing.spot)
            .collect();
        let tags: Vec<Rect> = self.tags.iter().map(|tag| tag.spot).collect();
        Rails::of(&things, &tags)
    }

    /// Drops tags without a price that are alone in their row. They are mistakes, and would shift the rows' numbers.
    fn drop_lone_tags(&mut self) {
        let rails = self.rails();
        let is_alone = |row: &usize| rails.rows().iter().filter(|other| *other == row).count() == 1;
        let rows = &rails.rows()[self.packs.len() + self.gaps.len()..];
        for (at, row) in rows.iter().enumerate().rev() {
            if self.tags[at].print.is_none() && is_alone(row) {
                self.tags.remove(at);
                self.tag_texts.remove(at);
            }
        }
    }

    /// Moves the prices from `texts` to `tags` and finds the edges of shelves. Drops all other text on these edges.
    fn find_tags(&mut self) {
        let (numbers, mut others) = prints(std::mem::take(&mut self.texts));
        let is_bare = |print: &Print| matches!(print, Print::Digits(_) | Print::Thousands(_));
        let (mut bare, mut prices): (Vec<_>, Vec<_>) =
            numbers.into_iter().partition(|(print, _)| is_bare(print));
        prices.retain(|(_, small)| {
            !bare
                .iter()
                .any(|(_, large)| is_small_print(&small.spot, &large.spot))
        });
        let is_long = |(print, _): &(Print, Text<'_>)| !matches!(print, Print::Digits(..100));
        let long = bare.iter().filter(|number| is_long(number)).count();
        if long >= BARE_LEAST && long > prices.len() + self.tags.len() {
            prices.extend(bare.extract_if(.., |number| is_long(number)));
        }
        let mut found: Vec<Label> = prices
            .iter()
            .map(|(print, text)| Label::around(*print, text))
            .collect();
        let all: Vec<Rect> = found.iter().map(|tag| tag.spot).collect();
        found.retain(|small| !all.iter().any(|large| is_small_print(&small.spot, large)));
        // Small print may be all that the photo shows of a tag at its side.
        let usual = median(found.iter().map(|tag| tag.spot.height())).unwrap_or(0.0);
        found.retain(|tag| tag.spot.height() >= SMALL_PRINT * usual);
        let spots: Vec<Rect> = self.tags.iter().chain(&found).map(|tag| tag.spot).collect();
        self.edges = Edges::of_tags(&spots);
        let least_height = PRICE_HEIGHT * median(spots.iter().map(Rect::height)).unwrap_or(0.0);
        for (print, text) in bare {
            if self.edges.has(&text.spot) && text.spot.height() >= least_height {
                found.push(Label::around(print, &text));
            } else {
                others.push(text);
            }
        }
        others.retain(|text| !self.edges.has(&text.spot));
        self.texts = others;
        self.add_largest_prints(found);
        let texts: Vec<Rect> = self.texts.iter().map(|text| text.spot).collect();
        if self.tags.is_empty() {
            let height = median(texts.iter().map(Rect::height)).unwrap_or(0.0);
            self.edges = Edges::between(&texts, BETWEEN_ROWS * height);
        }
        self.edges.add_missing(&texts);
    }

    /// Adds the tags that are on the edge of a shelf. If a tag shows several prices, such as an old and a new one, adds
    /// only the price in the largest print.
    fn add_largest_prints(&mut self, mut tags: Vec<Label>) {
        tags.sort_by(|one, other| {
            let by_height = other.spot.height().total_cmp(&one.spot.height());
            by_height.then(one.spot.y().total_cmp(&other.spot.y()))
        });
        for tag in tags.into_iter().filter(|tag| self.edges.has(&tag.spot)) {
            let is_same = |other: &Label| {
                self.edges.are_on_one(&other.spot, &tag.spot) && other.spot.shares_column(&tag.spot)
            };
            if !self.tags.iter().any(is_same) {
                self.tags.push(tag);
            }
        }
    }
}

/// True if both are boxes of one tag, such as the whole and its lower half, and the detector is surer of `other`.
fn repeats_tag(tag: &Object, other: &Object) -> bool {
    tag.class == Object::TAG
        && other.class == Object::TAG
        && (tag.confidence, tag.area) < (other.confidence, other.area)
        && tag
            .area
            .covered_by(other.area)
            .max(other.area.covered_by(tag.area))
            >= SAME_TAG
}

/// True if `small` is a smaller print on the tag of `large`, such as an old price or a unit price.
fn is_small_print(small: &Rect, large: &Rect) -> bool {
    small.height() < SMALL_PRINT * large.height()
        && small.space_to(large) < ON_TAG * large.height()
        && (small.y() - large.y()).abs() < large.height()
}

impl<'a> Thing<'a> {
    fn new(object: &'a Object, tilt: &Tilt, recognised: &Recognised) -> Thing<'a> {
        let Area {
            left,
            top,
            right,
            bottom,
        } = object.area;
        let corners = [[left, top], [right, top], [right, bottom], [left, bottom]];
        let reaches = |from: i32, to: i32, side: u32| {
            let (from, to) = (f64::from(from), f64::from(to));
            side > 0 && from.min(f64::from(side) - to) <= AT_EDGE * (to - from)
        };
        let photo = recognised.photo.unwrap_or_default();
        Thing {
            object,
            spot: tilt.spot(&corners),
            texts: Vec::new(),
            is_cut: reaches(left, right, photo.width) || reaches(top, bottom, photo.height),
        }
    }

    /// True if this tag is a part of the pack's design. A real tag may hide a pack's foot, but not its upper half.
    fn is_printed_on(&self, pack: &Thing<'_>) -> bool {
        self.object.area.covered_by(pack.object.area) >= CONTAINED && self.spot.y() < pack.spot.y()
    }
}

impl Text<'_> {
    /// This text, with the place of both.
    pub fn with(&self, other: &Text<'_>) -> Self {
        Text {
            text: self.text,
            spot: self.spot.union(other.spot),
            is_cut: self.is_cut || other.is_cut,
            area: self.area.union(other.area),
            confidence: self.confidence.min(other.confidence),
        }
    }
}

/// True if a text is so close to a side of the photo that another letter may be outside.
fn is_cut(text: Area, recognised: &Recognised) -> bool {
    let letter = text.height() / 2;
    let width = recognised
        .photo
        .map_or(i32::MAX, |photo| i32::try_from(photo.width).unwrap_or(i32::MAX));
    text.left <= letter || text.right >= width.saturating_sub(letter)
}
