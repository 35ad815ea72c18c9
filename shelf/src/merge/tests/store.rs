//! Generates fixtures and photos of them, with the ground truth of which facings are the same. Start with
//! [`Store::new`].

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng};

use crate::geometry::Area;
use crate::price::Price;
use crate::shelf::{Facing, Gap, Shelf, Tag};

/// Width and height of a photo in pixels.
const PHOTO: [f64; 2] = [1200.0, 1600.0];
/// Width and height of the wall that a photo shows, in cm.
pub const VIEW: [f64; 2] = [130.0, 173.0];
/// The camera's distance from the shelf in cm.
const DISTANCE: f64 = 140.0;

/// A fixture, and the random number generator for its photos.
pub struct Store {
    rng: SmallRng,
    products: u32,
    things: Vec<Thing>,
}

/// What a recogniser found on a photo. For each facing found, `truth` has the index of the real object on the fixture.
pub struct Photo {
    pub shelf: Shelf,
    pub truth: Vec<usize>,
}

/// Something on the fixture. Lengths are in cm, from the top left.
#[derive(Clone, Copy)]
struct Thing {
    what: ThingKind,
    row: u32,
    left: f64,
    top: f64,
    width: f64,
    height: f64,
}

#[derive(Clone, Copy)]
enum ThingKind {
    Pack(u32),
    Gap,
    Tag(u32),
}

/// Equal packs beside each other.
#[derive(Clone, Copy)]
struct Group {
    product: u32,
    count: u32,
    left: f64,
    /// Width of a place.
    step: f64,
}

impl Store {
    /// Generates a fixture. `width` is in cm, `products` is the number of different products, and `longest` is the
    /// maximum number of equal packs in a group.
    pub fn new(seed: u64, [longest, products]: [u32; 2], rows: u32, width: f64) -> Store {
        let mut store = Store {
            rng: SmallRng::seed_from_u64(seed),
            products,
            things: Vec::new(),
        };
        let (mut top, mut above) = (0.0, Vec::new());
        for row in 0..rows {
            let height = store.rng.random_range(20.0..32.0);
            above = store.groups(&above, longest, width);
            for group in &above {
                store.place(group, row, top, height);
            }
            top += height + 5.0;
        }
        store
    }

    /// Generates the groups of equal packs for one row. Some repeat the group above them, as on real shelves.
    fn groups(&mut self, above: &[Group], longest: u32, width: f64) -> Vec<Group> {
        let mut groups = Vec::new();
        let mut left = self.rng.random_range(0.0..4.0);
        while left < width {
            let upper = above.iter().find(|group| (group.left - left).abs() < 4.0);
            let group = match upper.filter(|_| self.rng.random_bool(0.2)) {
                Some(upper) => Group { left, ..*upper },
                None => Group {
                    product: self.rng.random_range(0..self.products),
                    count: self.rng.random_range(1..=longest),
                    left,
                    step: self.rng.random_range(5.5..13.0),
                },
            };
            left += group.step * f64::from(group.count) + self.rng.random_range(0.0..1.5);
            groups.push(group);
        }
        groups
    }

    /// Puts the packs of a group on their shelf, and the price tag below.
    fn place(&mut self, group: &Group, row: u32, top: f64, room: f64) {
        let height = room * (0.65 + 0.05 * f64::from(group.product % 7));
        let mut add = |what, left, top, width, height| {
            self.things.push(Thing {
                what,
                row,
                left,
                top,
                width,
                height,
            });
        };
        for place in 0..group.count {
            let what = if self.rng.random_bool(0.04) {
                ThingKind::Gap
            } else {
                ThingKind::Pack(group.product)
            };
            let left = group.left + group.step * f64::from(place);
            add(what, left, top + room - height, group.step * 0.96, height);
        }
        let middle = group.left + group.step * f64::from(group.count) / 2.0;
        add(
            ThingKind::Tag(group.product),
            middle - 3.0,
            top + room + 0.5,
            6.0,
            3.0,
        );
    }

    /// Takes photos from left to right. `overlap` is the fraction of each photo that the next one shows too.
    pub fn walk(&mut self, photos: u32, overlap: f64) -> Vec<Photo> {
        let place = |photo: u32| VIEW[0] * (0.5 + f64::from(photo) * (1.0 - overlap));
        (0..photos)
            .map(|photo| self.photo([place(photo), VIEW[1] / 2.0]))
            .collect()
    }

    /// Takes a photo centred near `middle`. The recogniser misses 8 % of all things, misnames 4 % of the packs, leaves
    /// 5 % of the packs unnamed, and cannot read 20 % of the prices.
    pub fn photo(&mut self, middle: [f64; 2]) -> Photo {
        self.photo_from(
            middle,
            Stance {
                distance: 1.0,
                turn: 0.0,
            },
        )
    }

    /// The product of an entry of [`Photo::truth`].
    pub fn product(&self, thing: usize) -> Option<u32> {
        match self.things[thing].what {
            ThingKind::Pack(product) => Some(product),
            ThingKind::Gap | ThingKind::Tag(_) => None,
        }
    }

    pub fn photo_from(&mut self, middle: [f64; 2], stance: Stance) -> Photo {
        let camera = Camera::new(&mut self.rng, middle, stance);
        let mut shelf = Shelf {
            width: PHOTO[0] as u32,
            height: PHOTO[1] as u32,
            ..Shelf::default()
        };
        let mut truth = Vec::new();
        for (id, thing) in self.things.iter().enumerate() {
            let area = camera.area(&mut self.rng, thing);
            let Some(area) = area.filter(|_| !self.rng.random_bool(0.08)) else {
                continue;
            };
            let row = thing.row;
            match thing.what {
                ThingKind::Pack(product) => {
                    let sku = match self.rng.random_range(0..100) {
                        0..4 => Some(self.rng.random_range(0..self.products)),
                        4..9 => None,
                        _ => Some(product),
                    };
                    let (sku, confidence) = (sku.map(|sku| sku.to_string()), self.rng.random_range(40..100));
                    shelf.facings.push(Facing {
                        sku,
                        confidence,
                        area,
                        row,
                        ..Facing::default()
                    });
                    truth.push(id);
                }
                ThingKind::Gap => shelf.gaps.push(Gap {
                    area,
                    row,
                    tag: None,
                    duplicate_of: None,
                }),
                ThingKind::Tag(product) => {
                    let price = self
                        .rng
                        .random_bool(0.8)
                        .then_some(Price(99 + product * 37 % 40 * 50));
                    shelf.tags.push(Tag {
                        price,
                        area,
                        row,
                        duplicate_of: None,
                        ..Tag::default()
                    });
                }
            }
        }
        number_rows(&mut shelf);
        Photo { shelf, truth }
    }
}

/// Renumbers the rows so that the topmost row on the photo is 0.
fn number_rows(shelf: &mut Shelf) {
    let facings = shelf.facings.iter_mut().map(|facing| &mut facing.row);
    let gaps = shelf.gaps.iter_mut().map(|gap| &mut gap.row);
    let mut rows: Vec<&mut u32> = facings
        .chain(gaps)
        .chain(shelf.tags.iter_mut().map(|tag| &mut tag.row))
        .collect();
    let first = rows.iter().map(|row| **row).min().unwrap_or(0);
    rows.iter_mut().for_each(|row| **row -= first);
    shelf.rows = rows.iter().map(|row| **row + 1).max().unwrap_or(0);
}

/// Where the rep stands.
#[derive(Clone, Copy)]
pub struct Stance {
    /// As a multiple of the usual distance.
    pub distance: f64,
    /// How far she looks to the right, in radians.
    pub turn: f64,
}

/// A camera that is held a little askew.
struct Camera {
    at: [f64; 3],
    /// The directions to the right, down and ahead.
    axes: [[f64; 3]; 3],
}

impl Camera {
    fn new(rng: &mut SmallRng, [x, y]: [f64; 2], Stance { distance, turn }: Stance) -> Camera {
        let mut about_zero = |max: f64| rng.random_range(-max..max);
        let at = [
            x + about_zero(2.0) - DISTANCE * distance * turn.tan(),
            y + about_zero(4.0),
            -DISTANCE * distance * (1.0 + about_zero(0.08)),
        ];
        // In radians: 0.07 is 4 degrees.
        let (yaw_sin, yaw_cos) = (turn + about_zero(0.07)).sin_cos();
        let (pitch_sin, pitch_cos) = about_zero(0.07).sin_cos();
        let (roll_sin, roll_cos) = about_zero(0.035).sin_cos();
        let (right, down) = (
            [yaw_cos, 0.0, -yaw_sin],
            [pitch_sin * yaw_sin, pitch_cos, pitch_sin * yaw_cos],
        );
        let turned = |a: f64, b: f64| [0, 1, 2].map(|axis| a * right[axis] + b * down[axis]);
        let ahead = [pitch_cos * yaw_sin, -pitch_sin, pitch_cos * yaw_cos];
        Camera {
            at,
            axes: [turned(roll_cos, roll_sin), turned(-roll_sin, roll_cos), ahead],
        }
    }

    /// Where a point of the shelf is on the photo.
    fn pixel(&self, x: f64, y: f64) -> [f64; 2] {
        let ray = [x - self.at[0], y - self.at[1], -self.at[2]];
        let [right, down, ahead] = self
            .axes
            .map(|axis| axis.iter().zip(ray).map(|(a, b)| a * b).sum::<f64>());
        let zoom = PHOTO[0] / VIEW[0] * DISTANCE / ahead;
        [PHOTO[0] / 2.0 + zoom * right, PHOTO[1] / 2.0 + zoom * down]
    }

    /// Where a recogniser finds a thing; `None` if the photo does not show most of it. Each side is off by up to 5 % of
    /// the thing's size.
    fn area(&self, rng: &mut SmallRng, thing: &Thing) -> Option<Area> {
        let (right, bottom) = (thing.left + thing.width, thing.top + thing.height);
        let corners = [
            (thing.left, thing.top),
            (right, thing.top),
            (right, bottom),
            (thing.left, bottom),
        ];
        let whole = Area::around(&corners.map(|(x, y)| self.pixel(x, y).map(|at| at as i32)));
        let mut side = |at: i32, size: i32, max: f64| {
            let error = f64::from(size) * rng.random_range(-0.05..0.05);
            (f64::from(at) + error).clamp(0.0, max) as i32
        };
        let area = Area {
            left: side(whole.left, whole.width(), PHOTO[0]),
            top: side(whole.top, whole.height(), PHOTO[1]),
            right: side(whole.right, whole.width(), PHOTO[0]),
            bottom: side(whole.bottom, whole.height(), PHOTO[1]),
        };
        let is_most = |part: i32, all: i32| f64::from(part) > 0.6 * f64::from(all);
        (is_most(area.width(), whole.width()) && is_most(area.height(), whole.height())).then_some(area)
    }
}
