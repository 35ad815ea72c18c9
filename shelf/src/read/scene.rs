//! What was recorded on a photo, by kind, with its place on the straightened photo. Start with [`Scene::of`].

use super::edges::{Edges, median};
use super::print::Print;
use super::tilt::{Direction, Spot, Tilt};
use crate::geometry::Area;
use crate::price::Price;
use crate::seen::{Object, Seen, Word};

/// Maximum number of words, and of objects, that are read on one photo. Agents record a few hundred.
const EACH_MAX: usize = 500;
/// A number without a decimal separator is a price only if its height is at least this fraction of the median height of
/// the other prices.
const PRICE_HEIGHT: f64 = 0.75;
/// On a photo without price tags, a vertical gap between texts separates two rows of products if it is more than this
/// many times as high as the median line of text.
const BETWEEN_ROWS: f64 = 2.5;

/// A photo's words and objects.
#[derive(Clone, Debug, Default)]
pub struct Scene<'a> {
    pub tilt: Tilt,
    /// The photo's left and right side. The right one is infinite if the photo's width is not known.
    pub sides: (f64, f64),
    pub edges: Edges,
    pub tags: Vec<Label>,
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
    pub spot: Spot,
    /// True if the photo's left or right side may cut the text off.
    pub is_cut: bool,
    area: Area,
}

/// A price tag.
#[derive(Clone, Copy, Debug)]
pub struct Label {
    pub price: Option<Price>,
    pub spot: Spot,
    pub area: Area,
}

/// An object that a detector has found, and the text in it.
#[derive(Clone, Debug)]
pub struct Thing<'a> {
    pub object: &'a Object,
    pub spot: Spot,
    pub texts: Vec<Text<'a>>,
}

impl<'a> Scene<'a> {
    pub fn of(seen: &'a Seen) -> Scene<'a> {
        let words = &seen.words[..seen.words.len().min(EACH_MAX)];
        let objects = &seen.objects[..seen.objects.len().min(EACH_MAX)];
        let tilt = tilt(words, objects);
        let width = seen.photo.map_or(f64::INFINITY, |photo| f64::from(photo.width));
        let mut scene = Scene {
            tilt,
            sides: (0.0, width),
            ..Scene::default()
        };
        let mut things: Vec<Thing<'a>> = objects.iter().map(|object| Thing::new(object, &tilt)).collect();
        for word in words {
            let area = Area::around(&word.corners);
            let spot = tilt.spot(&word.corners);
            let text = Text {
                text: &word.text,
                spot,
                is_cut: is_cut(area, seen),
                area,
            };
            let around = things.iter_mut().filter(|thing| thing.spot.contains(&text.spot));
            match around.min_by(|one, other| one.spot.size().total_cmp(&other.spot.size())) {
                Some(thing) => thing.texts.push(text),
                None => scene.texts.push(text),
            }
        }
        for thing in things {
            match thing.object.class.as_str() {
                Object::TAG => scene.tags.push(thing.label()),
                Object::GAP => scene.gaps.push(thing),
                Object::DISPLAY => scene.displays.push(thing),
                _ => scene.packs.push(thing),
            }
        }
        scene.find_tags();
        scene
    }

    /// Moves the prices from `texts` to `tags` and finds the edges of shelves. Drops all other text on these edges.
    fn find_tags(&mut self) {
        let mut others = Vec::new();
        for text in std::mem::take(&mut self.texts) {
            match Print::of(text.text) {
                Some(Print::Price(price)) => self.tags.push(text.label(Some(price))),
                Some(Print::Offer) => self.tags.push(text.label(None)),
                Some(Print::Digits(price)) => others.push((text, Some(price))),
                None => others.push((text, None)),
            }
        }
        let spots: Vec<Spot> = self.tags.iter().map(|tag| tag.spot).collect();
        self.edges = Edges::of_tags(&spots);
        let least_height = PRICE_HEIGHT * median(spots.iter().map(Spot::height)).unwrap_or(0.0);
        for (text, price) in others {
            match price.filter(|_| text.spot.height() >= least_height) {
                _ if !self.edges.has(&text.spot) => self.texts.push(text),
                Some(price) => self.tags.push(text.label(Some(price))),
                None => {}
            }
        }
        self.keep_largest_prints();
        if self.tags.is_empty() {
            self.edges = self.rows_without_tags();
        }
        let things = self
            .packs
            .iter()
            .map(|pack| pack.spot)
            .chain(self.texts.iter().map(|text| text.spot));
        self.edges.add_missing(&things.collect::<Vec<_>>());
    }

    /// Drops prices that are not on the edge of a shelf. If a tag shows several prices, such as an old and a new one,
    /// keeps only the price in the largest print.
    fn keep_largest_prints(&mut self) {
        let mut tags = std::mem::take(&mut self.tags);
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

    /// The boundaries between rows on a photo without price tags.
    fn rows_without_tags(&self) -> Edges {
        if !self.packs.is_empty() {
            let packs: Vec<Spot> = self.packs.iter().map(|pack| pack.spot).collect();
            return Edges::between(&packs, 0.0);
        }
        let texts: Vec<Spot> = self.texts.iter().map(|text| text.spot).collect();
        let height = median(texts.iter().map(Spot::height)).unwrap_or(0.0);
        Edges::between(&texts, BETWEEN_ROWS * height)
    }
}

impl<'a> Thing<'a> {
    fn new(object: &'a Object, tilt: &Tilt) -> Thing<'a> {
        let Area {
            left,
            top,
            right,
            bottom,
        } = object.area;
        let corners = [[left, top], [right, top], [right, bottom], [left, bottom]];
        Thing {
            object,
            spot: tilt.spot(&corners),
            texts: Vec::new(),
        }
    }

    /// Reads this object as a price tag. If it shows several prices, takes the one in the largest print.
    fn label(&self) -> Label {
        let prices =
            self.texts
                .iter()
                .filter(|text| !text.is_cut)
                .filter_map(|text| match Print::of(text.text)? {
                    Print::Price(price) | Print::Digits(price) => Some((text.spot.height(), price)),
                    Print::Offer => None,
                });
        let price = prices.max_by(|one, other| one.0.total_cmp(&other.0));
        Label {
            price: price.map(|(_, price)| price),
            spot: self.spot,
            area: self.object.area,
        }
    }
}

impl Text<'_> {
    fn label(&self, price: Option<Price>) -> Label {
        // Ignore a price that the photo's edge may cut off: `2,90` may be what is left of `12,90`.
        let price = price.filter(|_| !self.is_cut);
        Label {
            price,
            spot: self.spot,
            area: self.area,
        }
    }
}

/// True if a text is so close to a side of the photo that another letter may be outside.
fn is_cut(text: Area, seen: &Seen) -> bool {
    let letter = text.height() / 2;
    let width = seen
        .photo
        .map_or(i32::MAX, |photo| i32::try_from(photo.width).unwrap_or(i32::MAX));
    text.left <= letter || text.right >= width.saturating_sub(letter)
}

/// The tilt of a photo, by its lines of text and by objects that stand beside each other.
fn tilt(words: &[Word], objects: &[Object]) -> Tilt {
    let lines = words.iter().map(|word| {
        let [a, b, c, d] = word.corners.map(|corner| corner.map(f64::from));
        let middle = |one: [f64; 2], other: [f64; 2]| [0, 1].map(|axis| (one[axis] + other[axis]) / 2.0);
        (middle(a, d), middle(b, c))
    });
    let feet: Vec<(&str, [f64; 2], f64)> = objects
        .iter()
        .map(|object| {
            let area = object.area;
            let foot = [
                f64::from(area.left).midpoint(f64::from(area.right)),
                f64::from(area.bottom),
            ];
            (object.class.as_str(), foot, f64::from(area.height()))
        })
        .collect();
    let pairs = feet.iter().filter_map(|(class, foot, height)| {
        let beside = feet.iter().filter(|(other, at, _)| {
            other == class && at[0] > foot[0] && (at[1] - foot[1]).abs() < height / 2.0
        });
        let next = beside.min_by(|one, other| one.1[0].total_cmp(&other.1[0]))?;
        Some((*foot, next.1))
    });
    let directions = lines
        .chain(pairs)
        .filter(|(from, to)| to[0] > from[0])
        .map(|(from, to)| Direction {
            y: f64::midpoint(from[1], to[1]),
            slope: (to[1] - from[1]) / (to[0] - from[0]),
            weight: (to[0] - from[0]) * (to[0] - from[0]),
        });
    let places = words
        .iter()
        .map(|word| Area::around(&word.corners))
        .chain(objects.iter().map(|object| object.area));
    let (x, y) = places.reduce(Area::union).unwrap_or_default().centre();
    Tilt::fit((f64::from(x), f64::from(y)), &directions.collect::<Vec<_>>())
}
