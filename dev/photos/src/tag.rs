//! Price tags: how a store prints them, and how they are drawn. Start with [`Tag::draw`].
//!
//! Lengths named `…_UNITS` are in pixels at a photo width of 1600.

use super::canvas::{Canvas, Colour, Rect};
use super::fonts::{Face, Fonts};
use super::product::Printed;
use super::rng::Rng;
use super::truth::WordKind;

/// Largest width and height of a price tag.
const TAG_UNITS: (f32, f32) = (116.0, 48.0);
/// Largest width of a tag that has something beside its price.
const WIDE_TAG_UNITS: f32 = 150.0;
/// Largest height of the digits of a price.
const PRICE_CAP_UNITS: f32 = 25.0;
/// Height of raised cents, as a fraction of the digits before them.
const RAISED_PART: f32 = 0.56;
/// The fraction of a tag's width that an [`Aside`] takes, on the left.
const ASIDE_PART: f32 = 0.36;

/// The price tag below a group of products.
pub struct Tag {
    /// The price, such as `12,90`, `4.25` or `398`.
    pub price: String,
    pub face: Face,
    pub look: TagColour,
    pub style: Style,
    pub aside: Option<Aside>,
}

/// The colour of a tag. Yellow and red ones are for offers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TagColour {
    White,
    Yellow,
    Red,
}

/// What all tags of a store have in common. The default is a paper tag with digits of one size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Style {
    /// The cents are small and raised, without a decimal sign.
    pub raises_cents: bool,
    /// The tag is a small grey screen in a frame.
    pub is_electronic: bool,
}

/// Another amount beside the price, which a reader must not take for it.
pub enum Aside {
    /// The price of a kilogram or litre, below that unit.
    UnitPrice { unit: &'static str, price: String },
    /// The price before an offer, struck through.
    OldPrice(String),
}

impl TagColour {
    pub fn new(rng: &mut Rng) -> TagColour {
        match rng.below(10) {
            0 => TagColour::Red,
            1 | 2 => TagColour::Yellow,
            _ => TagColour::White,
        }
    }
}

/// Prints the words of one tag, and notes them.
struct Pen<'a> {
    canvas: &'a mut Canvas,
    fonts: &'a Fonts,
    face: Face,
    ink: Colour,
    words: &'a mut Vec<Printed>,
}

impl Tag {
    /// Draws the tag around the point (`x`, `y`), no wider than `room` pixels. Adds what it prints to `words`, and
    /// returns its area.
    pub fn draw(
        &self,
        canvas: &mut Canvas,
        fonts: &Fonts,
        (x, y): (f32, f32),
        (room, unit): (f32, f32),
        words: &mut Vec<Printed>,
    ) -> Rect {
        let widest = if self.aside.is_some() {
            WIDE_TAG_UNITS
        } else {
            TAG_UNITS.0
        };
        let half = widest.min(room / unit - 4.0) / 2.0 * unit;
        let high = TAG_UNITS.1 / 2.0 * unit;
        let tag = Rect::new(x - half, y - high, x + half, y + high);
        let ink = self.draw_blank(canvas, tag, unit);
        let mut pen = Pen {
            canvas,
            fonts,
            face: self.face,
            ink,
            words,
        };
        let (mut middle, mut width) = (x, tag.width() - 12.0 * unit);
        if let Some(aside) = &self.aside {
            let taken = tag.width() * ASIDE_PART;
            let left = Rect::new(tag.x0 + 5.0 * unit, tag.y0, tag.x0 + taken - 2.0 * unit, tag.y1);
            pen.aside(aside, left, unit);
            (middle, width) = (x + taken / 2.0, width - taken);
        }
        let (at, cap) = ((middle, tag.down(0.6)), PRICE_CAP_UNITS * unit);
        match self.price.split_once(['.', ',']) {
            Some(parts) if self.style.raises_cents => pen.raised(parts, at, cap, width),
            _ => _ = pen.word(WordKind::Price, &self.price, at, cap, width),
        }
        tag
    }

    /// Draws the tag without its amounts. Returns the colour of its print.
    fn draw_blank(&self, canvas: &mut Canvas, tag: Rect, unit: f32) -> Colour {
        let (paper, ink): (Colour, Colour) = match self.look {
            TagColour::White if self.style.is_electronic => ([200, 204, 198], [34, 36, 40]),
            TagColour::White => ([250, 250, 247], [22, 22, 24]),
            TagColour::Yellow => ([255, 221, 51], [20, 18, 10]),
            TagColour::Red => ([200, 22, 30], [255, 255, 255]),
        };
        let shadow = Rect::new(
            tag.x0 + unit,
            tag.y0 + 2.0 * unit,
            tag.x1 + 2.0 * unit,
            tag.y1 + 2.0 * unit,
        );
        canvas.darken(shadow, |_| 0.6);
        if self.style.is_electronic {
            let frame = 3.0 * unit;
            canvas.fill_flat(tag, [242, 242, 240]);
            let screen = Rect::new(tag.x0 + frame, tag.y0 + frame, tag.x1 - frame, tag.y1 - frame);
            canvas.fill(
                screen,
                1.0,
                |down| if down < 0.03 { [110, 112, 110] } else { paper },
            );
        } else {
            canvas.fill_flat(tag, paper);
        }
        draw_small_print(canvas, tag, ink, unit);
        ink
    }
}

impl Pen<'_> {
    /// Prints `text` around a point, at most `cap` pixels high and `width` pixels wide. Returns what its letters fill.
    fn word(&mut self, kind: WordKind, text: &str, at: (f32, f32), cap: f32, width: f32) -> Option<Rect> {
        let face = self.face;
        let cap = self.fonts.fit(face, text, cap, width);
        let ink = self.fonts.print(self.canvas, (face, text, cap), at, self.ink)?;
        let text = text.to_owned();
        self.words.push(Printed {
            kind,
            text,
            face,
            ink,
        });
        Some(ink)
    }

    /// Prints a price with small cents whose top is level with that of the whole amount.
    fn raised(&mut self, (whole, cents): (&str, &str), (x, y): (f32, f32), cap: f32, width: f32) {
        let wide = |text, part| self.fonts.width(self.face, text, cap * part);
        let (large, small, between) = (wide(whole, 1.0), wide(cents, RAISED_PART), cap * 0.12);
        let all = large + between + small;
        let scale = (width / all).min(1.0);
        let cap = cap * scale;
        let left = (x - (all - large) * scale / 2.0, y);
        let right = (
            x + (all - small) * scale / 2.0,
            y - cap * (1.0 - RAISED_PART) / 2.0,
        );
        self.word(WordKind::Price, whole, left, cap, width);
        self.word(WordKind::Price, cents, right, cap * RAISED_PART, width);
    }

    fn aside(&mut self, aside: &Aside, area: Rect, unit: f32) {
        let (at, width) = (|down| (area.centre_x(), area.down(down)), area.width());
        match aside {
            Aside::UnitPrice { unit: of, price } => {
                self.word(WordKind::Aside, of, at(0.44), 7.5 * unit, width);
                self.word(WordKind::Aside, price, at(0.74), 9.5 * unit, width);
            }
            Aside::OldPrice(price) => {
                if let Some(ink) = self.word(WordKind::Aside, price, at(0.62), 13.0 * unit, width) {
                    let y = ink.down(0.5);
                    let line = Rect::new(ink.x0 - unit, y - 0.7 * unit, ink.x1 + unit, y + 0.7 * unit);
                    self.canvas.fill_flat(line, self.ink);
                }
            }
        }
    }
}

/// Draws the product's name on a tag, too small to read.
fn draw_small_print(canvas: &mut Canvas, tag: Rect, ink: Colour, unit: f32) {
    let mut x = tag.x0 + 6.0 * unit;
    for (index, word) in [22.0_f32, 13.0, 29.0, 9.0].into_iter().enumerate() {
        let end = (x + word * unit).min(tag.x1 - 6.0 * unit);
        let y = tag.y0 + 5.0 * unit;
        canvas.fill(
            Rect::new(x, y, end, y + 3.0 * unit),
            0.35 + 0.05 * index as f32,
            |_| ink,
        );
        x = end + 4.0 * unit;
    }
}
