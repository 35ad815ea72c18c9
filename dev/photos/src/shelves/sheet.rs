//! A contact sheet of the worst mistakes. Each tile shows the place on the photo with its box, and beside it the
//! pictures of the product that the report names (above) and of the true one (below). Start with [`write`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use image::imageops::{self, FilterType};
use image::{DynamicImage, ImageDecoder, ImageFormat, ImageReader, ImageResult, RgbImage};
use rebound_shelf::geometry::Area;

use super::figures::{Kind, Mistake};
use super::{Set, ShelvesError};
use crate::canvas::{Canvas, Colour, Rect};
use crate::fonts::{Face, Fonts};

const COLUMNS: u32 = 5;
/// The side of the square for the place on the photo, in pixels. Each picture of a product has half of it.
const SIDE: u32 = 240;
/// The size of a tile with its two lines of text, in pixels.
const TILE: (u32, u32) = (SIDE * 3 / 2 + 12, SIDE + 44);
const MARK: Colour = [255, 0, 200];

/// Writes the sheet as PNG. `mistakes` are sorted as in a score, and the kinds take turns until there are `count`.
/// `pictures` has a file for each product with a picture, by SKU.
pub fn write(
    path: &Path,
    set: &Set,
    mistakes: &[Mistake],
    count: usize,
    pictures: &BTreeMap<String, PathBuf>,
) -> Result<(), ShelvesError> {
    let kinds = mistakes.chunk_by(|one, next| one.kind == next.kind);
    let mut worst: Vec<(usize, &Mistake)> = kinds.flat_map(|kind| kind.iter().enumerate()).collect();
    worst.sort_by_key(|(rank, _)| *rank);
    worst.truncate(count);
    worst.sort_by_key(|(_, mistake)| mistake.kind);
    let rows = (worst.len() as u32).div_ceil(COLUMNS).max(1);
    let (width, height) = (COLUMNS * TILE.0, rows * TILE.1);
    let mut sheet = Canvas::new(width as usize, height as usize, [255; 3]);
    let fonts = Fonts::load()?;
    for (at, (_, mistake)) in (0..).zip(worst) {
        let (x, y) = (at % COLUMNS * TILE.0, at / COLUMNS * TILE.1);
        draw_place(
            &mut sheet,
            &open(&set.path(&mistake.photo))?,
            mistake.area,
            (x, y),
        );
        for (sku, y) in [(&mistake.said, y), (&mistake.truth, y + SIDE / 2)] {
            if let Some(picture) = pictures.get(sku) {
                paste(&mut sheet, &open(picture)?, (x + SIDE + 2, y), SIDE / 2);
            }
        }
        for (line, down) in [(caption(mistake), 12), (mistake.photo.clone(), 28)] {
            let cap = fonts.fit(Face::Condensed, &line, 11.0, TILE.0 as f32 - 16.0);
            let at = ((x + TILE.0 / 2) as f32, (y + SIDE + down) as f32);
            fonts.print(&mut sheet, (Face::Condensed, &line, cap), at, [0; 3]);
        }
    }
    let saved = image::save_buffer_with_format(
        path,
        sheet.pixels(),
        width,
        height,
        image::ColorType::Rgb8,
        ImageFormat::Png,
    );
    saved.map_err(|source| ShelvesError::Picture {
        path: path.to_owned(),
        source,
    })
}

fn caption(mistake: &Mistake) -> String {
    let Mistake {
        said,
        truth,
        confidence,
        ..
    } = mistake;
    match mistake.kind {
        Kind::FalseClaim => format!("{truth} is claimed missing"),
        Kind::WrongName if truth.is_empty() => format!("named {said} ({confidence} %), has no picture"),
        Kind::WrongName => format!("named {said} ({confidence} %), is {truth}"),
        Kind::WrongPrice => format!("read {said}, is {truth}"),
        Kind::FalseFind => format!("a {said} that the truth lacks"),
        Kind::NotFound => format!("a {truth} that was not found"),
        Kind::NoName => format!("not named, is {truth}"),
        Kind::NoPrice => format!("not read, is {truth}"),
    }
}

/// Reads a picture, and turns it upright.
fn open(path: &Path) -> Result<RgbImage, ShelvesError> {
    let decode = || -> ImageResult<RgbImage> {
        let mut decoder = ImageReader::open(path)?.with_guessed_format()?.into_decoder()?;
        let orientation = decoder.orientation()?;
        let mut picture = DynamicImage::from_decoder(decoder)?;
        picture.apply_orientation(orientation);
        Ok(picture.into_rgb8())
    };
    decode().map_err(|source| ShelvesError::Picture {
        path: path.to_owned(),
        source,
    })
}

/// Draws `area` of the photo with its surroundings and a frame, or without an area the whole photo.
fn draw_place(sheet: &mut Canvas, photo: &RgbImage, area: Option<Area>, (x, y): (u32, u32)) {
    let Some(area) = area else {
        paste(sheet, photo, (x, y), SIDE);
        return;
    };
    let margin = area.width().max(area.height()) / 4 + 8;
    let [left, top] = [area.left, area.top].map(|at| at.saturating_sub(margin).max(0) as u32);
    let [right, bottom] = [area.right, area.bottom].map(|at| at.saturating_add(margin).max(0) as u32);
    let crop = imageops::crop_imm(photo, left, top, right - left, bottom - top).to_image();
    let scale = paste(sheet, &crop, (x, y), SIDE);
    let place =
        |at: i32, from: u32, to: u32| to as f32 + ((at as f32 - from as f32) * scale).clamp(0.0, SIDE as f32);
    let (x0, x1) = (place(area.left, left, x), place(area.right, left, x));
    let (y0, y1) = (place(area.top, top, y), place(area.bottom, top, y));
    for [x0, y0, x1, y1] in [
        [x0, y0, x1, y0],
        [x0, y1, x1, y1],
        [x0, y0, x0, y1],
        [x1, y0, x1, y1],
    ] {
        sheet.fill_flat(Rect::new(x0 - 1.0, y0 - 1.0, x1 + 1.0, y1 + 1.0), MARK);
    }
}

/// Draws a picture so that its longer side has `side` pixels. Returns the factor by which it was scaled.
fn paste(sheet: &mut Canvas, picture: &RgbImage, (x, y): (u32, u32), side: u32) -> f32 {
    let scale = side as f32 / picture.width().max(picture.height()).max(1) as f32;
    let [width, height] = [picture.width(), picture.height()].map(|length| (length as f32 * scale) as u32);
    for (right, down, pixel) in
        imageops::resize(picture, width, height, FilterType::Triangle).enumerate_pixels()
    {
        sheet.mix((x + right) as i32, (y + down) as i32, pixel.0, 1.0);
    }
    scale
}
