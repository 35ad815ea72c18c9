//! What tells the packs of one brand apart, besides a word: a colour, a pattern and a picture. Start with
//! [`Design::of_brand`].

use super::canvas::{Canvas, Colour, Rect, colour, lit};
use super::catalogue::Shape;
use super::rng::Rng;

/// The colours of varieties. No two varieties of a brand share one.
const COLOURS: [u32; 12] = [
    0xD7263D, 0xF46A1F, 0xF7C31B, 0x9BC53D, 0x1E9E55, 0x18B3B0, 0x4DA8F0, 0x2447B8, 0x7D3CC8, 0xEE6FB0,
    0x8A5A33, 0x30343B,
];
const PATTERNS: [Pattern; 6] = [
    Pattern::Fade,
    Pattern::Stripes,
    Pattern::Dots,
    Pattern::Chevrons,
    Pattern::Diamonds,
    Pattern::Slope,
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Pattern {
    Fade,
    Stripes,
    Dots,
    Chevrons,
    Diamonds,
    Slope,
}

/// The look of one product among those of its brand.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Design {
    ground: Colour,
    figure: Colour,
    pattern: Pattern,
    /// How often the pattern repeats across the pack.
    repeats: f32,
    /// The seed of the things in the pack's picture.
    picture: u64,
}

impl Design {
    /// Designs for the products of one brand, each in another colour.
    pub fn of_brand(rng: &mut Rng) -> [Design; COLOURS.len()] {
        let mut colours = COLOURS.map(colour);
        rng.shuffle(&mut colours);
        colours.map(|ground| Design {
            ground,
            figure: match rng.below(3) {
                0 => lit(ground, 0.6),
                1 => ground.map(|part| part / 2 + 120),
                _ => rng.pick(&colours).copied().unwrap_or(ground),
            },
            pattern: rng.pick(&PATTERNS).copied().unwrap_or(Pattern::Fade),
            repeats: rng.real(2.0, 5.0),
            picture: rng.word(),
        })
    }

    /// True if the design covers a pack of this shape at the height `down` (0 is the top, 1 the bottom). It leaves room
    /// for the brand's name.
    pub fn covers(shape: Shape, down: f32) -> bool {
        let bands = match shape {
            Shape::Box => [0.0..0.07, 0.44..1.01],
            Shape::Bottle => [0.26..0.42, 0.69..0.88],
            Shape::Can => [0.07..0.21, 0.62..0.95],
            Shape::Gable => [0.05..0.16, 0.46..1.01],
            Shape::Jar => [0.0..0.17, 0.72..0.92],
            Shape::Pouch => [0.0..0.09, 0.41..0.94],
        };
        bands.iter().any(|band| band.contains(&down))
    }

    /// The colour at a point. `x` counts from the pack's middle and `y` from its top, both in widths of the pack.
    pub fn colour_at(&self, x: f32, y: f32) -> Colour {
        // The distance from the middle of the pattern's cell, 0 to 0.5.
        let off = |at: f32| ((at * self.repeats).rem_euclid(1.0) - 0.5).abs();
        let is_figure = match self.pattern {
            Pattern::Fade => return lit(self.ground, 1.1 - 0.5 * x.abs()),
            Pattern::Stripes => off(x + y) < 0.2,
            Pattern::Dots => off(x) * off(x) + off(y) * off(y) < 0.08,
            Pattern::Chevrons => off(y + off(x) / self.repeats) < 0.18,
            Pattern::Diamonds => off(x) + off(y) < 0.36,
            Pattern::Slope => x + 0.25 * (y - 1.0) > 0.1,
        };
        if is_figure { self.figure } else { self.ground }
    }

    /// Draws the pack's picture into `area`: a plate with a few round things on it.
    pub fn paint_picture(&self, canvas: &mut Canvas, area: Rect) {
        let mut rng = Rng::of_photo(self.picture, 0);
        canvas.ellipse(area, [244, 238, 224], 0.92);
        let food = rng.pick(&COLOURS).copied().map_or(self.ground, colour);
        for _ in 0..rng.between(3, 7) {
            let x = area.x0 + area.width() * rng.real(0.25, 0.75);
            let y = area.down(rng.real(0.3, 0.7));
            let [wide, high] = [(); 2].map(|()| area.width() * rng.real(0.08, 0.2));
            let thing = Rect::new(x - wide, y - high, x + wide, y + high);
            canvas.ellipse(thing, lit(food, rng.real(0.65, 1.15)), 0.95);
            let glint = Rect::new(x - wide * 0.6, y - high * 0.6, x - wide * 0.1, y - high * 0.1);
            canvas.ellipse(glint, [255, 255, 255], 0.35);
        }
    }
}
