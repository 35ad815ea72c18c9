//! One photo of a drawn scene: the picture and its ground truth. Start with [`truth`].

use image::codecs::jpeg::JpegEncoder;
use image::{ExtendedColorType, ImageResult};

use super::camera::Camera;
use super::canvas::{Canvas, Rect};
use super::product::Printed;
use super::rng::Rng;
use super::shelf::Drawn;
use super::truth::{Facing, Gap, Price, TRUTH_FORMAT, Truth, Word};

/// An object that the photo's edge cuts off counts as shown if at least this fraction of it is on the photo.
const LEAST_SHOWN: f32 = 0.5;
/// If the photo's edge cuts off a word, the ground truth lists the word only if at least this many of its letters are
/// visible.
const LEAST_LETTERS: usize = 2;

/// Takes a photo of `scene`, and encodes it as JPEG of this quality, 1 to 100.
pub fn take(rng: &mut Rng, camera: &Camera, scene: &Canvas, quality: u8) -> ImageResult<Vec<u8>> {
    let pixels = camera.take(rng, scene);
    let (width, height) = camera.size();
    let mut jpeg = Vec::with_capacity(pixels.len() / 4);
    JpegEncoder::new_with_quality(&mut jpeg, quality).encode(
        &pixels,
        width,
        height,
        ExtendedColorType::Rgb8,
    )?;
    Ok(jpeg)
}

/// True if the photo shows at least half of `area`.
pub fn shows(camera: &Camera, area: Rect) -> bool {
    camera.shown(area) >= LEAST_SHOWN
}

/// The ground truth of a photo: what it shows of a drawn scene. `photo` is the photo's file name, and `seed` is the
/// seed of the whole set of photos.
pub fn truth(photo: String, seed: u64, camera: &Camera, drawn: &Drawn) -> Truth {
    let (width, height) = camera.size();
    let facings = drawn.facings.iter().filter(|f| shows(camera, f.area));
    let facings: Vec<Facing> = facings
        .map(|f| Facing {
            brand: f.brand.to_owned(),
            variant: f.variant.map(str::to_owned),
            row: f.row,
            corners: camera.corners(f.area),
        })
        .collect();
    let prices = drawn.prices.iter().filter(|p| shows(camera, p.area));
    let gaps = drawn.gaps.iter().filter(|(_, area)| shows(camera, *area));
    Truth {
        format: TRUTH_FORMAT,
        photo,
        seed,
        width,
        height,
        share: Truth::share_of(&facings),
        facings,
        prices: prices
            .map(|p| Price {
                text: p.text.clone(),
                row: p.row,
                corners: camera.corners(p.area),
            })
            .collect(),
        gaps: gaps
            .map(|(row, area)| Gap {
                row: *row,
                corners: camera.corners(*area),
            })
            .collect(),
        words: drawn
            .words
            .iter()
            .filter_map(|printed| word(camera, printed))
            .collect(),
    }
}

/// The part of a printed word that is on the photo. `None` if the photo's edge cuts the word down to fewer than
/// [`LEAST_LETTERS`] letters.
fn word(camera: &Camera, printed: &Printed) -> Option<Word> {
    let Rect { x0, y0, x1, y1 } = printed.ink;
    let letters = printed.text.chars().count();
    let step = (x1 - x0) / letters as f32;
    let letter = |at: usize| Rect::new(x0 + step * at as f32, y0, x0 + step * (at + 1) as f32, y1);
    let shown: Vec<usize> = (0..letters).filter(|at| shows(camera, letter(*at))).collect();
    let (first, last) = (*shown.first()?, *shown.last()?);
    let (text, ink) = if shown.len() == letters {
        (printed.text.clone(), printed.ink)
    } else {
        let text = printed.text.chars().skip(first).take(shown.len()).collect();
        (text, Rect::new(letter(first).x0, y0, letter(last).x1, y1))
    };
    (shown.len() >= LEAST_LETTERS.min(letters)).then(|| Word {
        text,
        font: printed.face,
        kind: printed.kind,
        corners: camera.corners(ink),
    })
}
