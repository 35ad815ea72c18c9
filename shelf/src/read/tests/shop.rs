//! Makes up shops: a catalogue, and photos of shelves with the truth about them. Start with [`Shop::photo`].
//!
//! A photo is what a text recogniser would record: words with their places, some of them missed or misread.

use crate::catalogue::{Catalogue, Product};
use crate::geometry::Area;
use crate::price::Price;
use crate::seen::{Object, Photo, Recognised, Word};

const WIDTH: f64 = 1600.0;
const HEIGHT: f64 = 1200.0;
const ROWS: usize = 4;
/// Height of a shelf's front edge in pixels.
const EDGE: f64 = 56.0;

/// Random numbers that depend only on the seed (SplitMix64).
pub struct Rng(pub u64);

impl Rng {
    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((z ^ (z >> 31)) % end.max(1) as u64) as usize
    }

    pub fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    pub fn real(&mut self, least: f64, end: f64) -> f64 {
        least + (end - least) * self.below(1 << 20) as f64 / f64::from(1 << 20)
    }

    fn pick<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        &all[self.below(all.len())]
    }
}

/// What the recogniser gets wrong, in percent of all words, and how the camera is tilted.
#[derive(Clone, Copy, Debug)]
pub struct Noise {
    pub missed: usize,
    pub misread: usize,
    /// How many pixels boxes are off at most.
    pub off: f64,
    /// The camera's maximum rotation around its line of sight (`roll`) and to the left or right (`turn`). Both are
    /// slopes, not angles.
    pub roll: f64,
    pub turn: f64,
}

/// A shop with a catalogue.
pub struct Shop {
    pub catalogue: Catalogue,
}

/// What is on a photo. Positions are on the photo.
#[derive(Default)]
pub struct Truth {
    pub packs: Vec<TruePack>,
    /// Row and place of each price tag.
    pub tags: Vec<(u32, Area)>,
    /// Row and centre of each place where a product is missing.
    pub gaps: Vec<(u32, i32)>,
    empty: Vec<Area>,
}

pub struct TruePack {
    pub sku: String,
    pub row: u32,
    pub area: Area,
    pub price: Price,
}

/// How the packs of a group look. `brand` and `size` are distances of these texts from the pack's top, and `variety` is
/// the distance from the brand, all as fractions of the pack's height. `text` is the fraction of the pack's width that
/// the brand fills.
struct PackDesign {
    brand: f64,
    variety: f64,
    size: Option<f64>,
    text: f64,
}

impl Shop {
    /// A shop whose catalogue has this many brands with one to six products each.
    pub fn new(seed: u64, brands: usize) -> Shop {
        const STARTS: [&str; 16] = [
            "HOL", "GRE", "FRU", "BOL", "CRE", "YAR", "DEL", "HAR", "QUAR", "PEL", "SUN", "KOR", "VEL",
            "DRU", "ZU", "MIL",
        ];
        const MIDDLES: [&str; 12] = [
            "MA", "NI", "MEN", "VE", "MU", "RO", "FA", "DI", "PO", "SHE", "TU", "GA",
        ];
        const ENDS: [&str; 12] = [
            "RA", "VA", "TA", "RDE", "DON", "LIX", "NOK", "NA", "DEN", "MO", "CUS", "BEL",
        ];
        const VARIETIES: [&str; 12] = [
            "Classic", "Crunchy", "Cocoa", "Honey", "Lemon", "Orange", "Grape", "Light", "Vanilla", "Ginger",
            "Paprika", "Zero",
        ];
        let mut rng = Rng(seed);
        let mut products = Vec::new();
        for number in 0..brands {
            let part = |every: usize| (number / every) % 12;
            let more = if number >= 16 * 144 {
                MIDDLES[part(16 * 144)]
            } else {
                ""
            };
            let brand = format!(
                "{}{}{more}{}",
                STARTS[number % 16],
                MIDDLES[part(16)],
                ENDS[(part(16 * 12) + number) % 12]
            );
            let first = rng.below(12);
            for (at, size) in
                (0..1 + rng.below(6)).zip(["500 g", "250 g", "1 kg", "330 ml", "0.5 l", "1.5 l"])
            {
                let variety = VARIETIES[(first + at) % 12];
                let name = if at == 0 && rng.chance(25) {
                    brand.clone()
                } else {
                    format!("{brand} {variety}")
                };
                products.push(Product {
                    sku: format!("{number:05}{at}"),
                    name,
                    brand: brand.clone(),
                    size: size.into(),
                    category: "food".into(),
                    ..Product::default()
                });
            }
        }
        Shop {
            catalogue: Catalogue {
                products,
                ..Catalogue::default()
            },
        }
    }

    /// A photo of a shelf, as a recogniser records it, and the truth about it.
    pub fn photo(&self, seed: u64, noise: Noise) -> (Recognised, Truth) {
        let mut rng = Rng(seed.wrapping_mul(0x1234_5678_9ABC_DEF1));
        let camera = Camera {
            roll: rng.real(-noise.roll, noise.roll),
            turn: rng.real(-noise.turn, noise.turn),
            lean: rng.real(-0.02, 0.02),
        };
        let mut shot = Shot {
            camera,
            noise,
            dice: rng,
            seen: Recognised::default(),
            truth: Truth::default(),
        };
        shot.seen.photo = Some(Photo {
            width: WIDTH as u32,
            height: HEIGHT as u32,
            sharpness: 0.8,
            brightness: 0.5,
            glare: 0.0,
        });
        let step = (HEIGHT - 80.0) / ROWS as f64;
        for row in 0..ROWS {
            let top = 40.0 + step * row as f64;
            let mut at = 55.0;
            while let Some(end) = self.group(&mut shot, row, (top, top + step - EDGE), at) {
                at = end;
            }
        }
        (shot.seen, shot.truth)
    }

    /// Adds a group of equal products from `left` on, and returns where the next group begins; `None` if the row is
    /// full.
    fn group(&self, shot: &mut Shot, row: usize, (top, floor): (f64, f64), left: f64) -> Option<f64> {
        let dice = &mut shot.dice;
        let product = dice.pick(&self.catalogue.products);
        let letters = product.brand.chars().count() as f64;
        // Letters of a brand's name are 26 to 44 pixels high and some 0.6 times as wide.
        let cap = dice.real(26.0, 44.0);
        let design = PackDesign {
            brand: dice.real(0.2, 0.55),
            variety: dice.real(0.16, 0.24),
            size: dice.chance(50).then_some(0.9),
            text: dice.real(0.55, 0.88),
        };
        let width = (letters * cap * 0.6 / design.text).clamp(92.0, 260.0);
        let cap = cap.min(width * 0.88 / letters / 0.6);
        let height = (floor - top - 20.0) * dice.real(0.8, 1.0);
        let step = width + 4.0;
        let fits = ((WIDTH - 55.0 - left) / step) as usize;
        if fits == 0 {
            return None;
        }
        let count = if dice.chance(12) { 1 } else { 2 + dice.below(4) }.min(fits);
        let price =
            Price((dice.below(30) * 100 + *dice.pick(&[90, 99, 50, 25, 75, 49, 95, 19, 79, 35])) as u32);
        let sold_out = dice.chance(3);
        for place in 0..count {
            let x = left + step * place as f64 + width / 2.0;
            let bottom = floor - shot.dice.real(0.0, 5.0);
            let down = |part: f64| bottom - height * (1.0 - part);
            let area = shot
                .camera
                .area((x - width / 2.0, down(0.0)), (x + width / 2.0, bottom));
            if sold_out || shot.dice.chance(5) {
                shot.truth.gaps.push((row as u32, area.centre().0));
                shot.truth.empty.push(area);
                continue;
            }
            shot.truth.packs.push(TruePack {
                sku: product.sku.clone(),
                row: row as u32,
                area,
                price,
            });
            shot.print(&product.brand, (x, down(design.brand)), cap);
            let variety = product.name[product.brand.len()..].trim().to_uppercase();
            shot.print(&variety, (x, down(design.brand + design.variety)), 16.0);
            if let Some(size) = design.size {
                shot.print(&product.size, (x, down(size)), 13.0);
            }
        }
        let middle = left + step * count as f64 / 2.0;
        let half = 58.0_f64.min(step / 2.0 - 4.0);
        let tag = shot
            .camera
            .area((middle - half, floor + 4.0), (middle + half, floor + EDGE - 4.0));
        shot.truth.tags.push((row as u32, tag));
        let text = price
            .to_string()
            .replace('.', if shot.camera.roll > 0.0 { "," } else { "." });
        shot.print(
            &text,
            (middle, floor + EDGE / 2.0 + 5.0),
            25.0_f64.min(step / 4.0),
        );
        Some(left + step * count as f64 + shot.dice.real(0.0, 25.0))
    }
}

impl Truth {
    /// What a detector would record, with boxes that are off by some pixels. It knows the product's number on `known`
    /// percent of the packs, and misses as many things as the noise says.
    pub fn objects(&self, seed: u64, noise: Noise, known: usize) -> Vec<Object> {
        let mut rng = Rng(seed);
        let mut objects = Vec::new();
        let mut push = |class: &str, area: Area, rng: &mut Rng| {
            let sides =
                <[i32; 4]>::from(area).map(|side| side + rng.real(-noise.off, noise.off).round() as i32);
            if !rng.chance(noise.missed) {
                objects.push(Object {
                    class: class.into(),
                    confidence: 0.9,
                    area: sides.into(),
                    ..Object::default()
                });
            }
        };
        for pack in &self.packs {
            let class = if rng.chance(known) {
                &pack.sku
            } else {
                Object::PRODUCT
            };
            push(class, pack.area, &mut rng);
        }
        self.tags
            .iter()
            .for_each(|(_, area)| push(Object::TAG, *area, &mut rng));
        self.empty
            .iter()
            .for_each(|area| push(Object::GAP, *area, &mut rng));
        objects
    }
}

struct Shot {
    camera: Camera,
    noise: Noise,
    dice: Rng,
    seen: Recognised,
    truth: Truth,
}

impl Shot {
    /// Prints a text around a point, with capitals of the height `cap`.
    fn print(&mut self, text: &str, (x, y): (f64, f64), cap: f64) {
        if text.is_empty() || self.dice.chance(self.noise.missed) {
            return;
        }
        let mut letters: Vec<char> = text.chars().collect();
        if self.dice.chance(self.noise.misread) {
            let at = self.dice.below(letters.len());
            letters[at] = if letters[at].is_ascii_digit() { '8' } else { 'W' };
        }
        let half = letters.len() as f64 * cap * 0.3;
        let corners = [
            (x - half, y - cap / 2.0),
            (x + half, y - cap / 2.0),
            (x + half, y + cap / 2.0),
            (x - half, y + cap / 2.0),
        ];
        let corners = corners.map(|(x, y)| {
            let (x, y) = self.camera.see(x, y);
            let off = self.noise.off;
            [x, y].map(|at| (at + self.dice.real(-off, off)).round() as i32)
        });
        self.seen.words.push(Word {
            text: letters.into_iter().collect(),
            confidence: 0.95,
            corners,
        });
    }
}

/// How the camera is tilted.
struct Camera {
    roll: f64,
    turn: f64,
    lean: f64,
}

impl Camera {
    /// The upright rectangle around a part of the shelf.
    fn area(&self, (left, top): (f64, f64), (right, bottom): (f64, f64)) -> Area {
        let corners = [(left, top), (right, top), (right, bottom), (left, bottom)];
        Area::around(&corners.map(|(x, y)| {
            let (x, y) = self.see(x, y);
            [x.round() as i32, y.round() as i32]
        }))
    }

    /// Where a point of the shelf is on the photo.
    fn see(&self, x: f64, y: f64) -> (f64, f64) {
        let (x, y) = (x - WIDTH / 2.0, y - HEIGHT / 2.0);
        let depth = 1.0 + self.turn * x / WIDTH + self.lean * y / HEIGHT;
        (
            (x - self.roll * y) / depth + WIDTH / 2.0,
            (y + self.roll * x) / depth + HEIGHT / 2.0,
        )
    }
}
