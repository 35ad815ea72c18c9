//! Reads the words on price tags and packs.
//!
//! The print on a tag is too small for the text detector at the scale of a whole photo. So the tags are cut out of the
//! full photo, enlarged, and laid side by side on sheets, which the detector reads at once.

use image::{Rgb, RgbImage, imageops};
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::Resize;

use super::area::Area;
use crate::recognise::found::Word;
use crate::recognise::shelf_text::ShelfText;
use crate::recognise::shelf_text::geometry::Rectangle;

/// The width and the greatest height of a sheet, in pixels. The detector takes such a sheet without scaling it.
const SHEET_SIDE: u32 = 1280;
/// The height of a row of tags on a sheet, and the space around each tag, in pixels.
const ROW_HEIGHT: u32 = 96;
const SPACE: u32 = 8;
/// A tag is cut out with a margin of this share of its height, because its box may cut a digit.
const MARGIN: f32 = 0.08;
/// Maximum number of tags that are read on one photo. The surest come first.
const MAX_TAGS: usize = 120;
/// Maximum number of lines to read on each tag, the tallest first.
const LINES_OF_TAG: usize = 3;
/// Nobody can read a line that is lower than this, in pixels of the photo.
const MIN_LINE_HEIGHT: f32 = 7.0;

/// A tag on a sheet.
#[derive(Clone, Copy, Debug)]
struct Placed {
    on_photo: Area,
    on_sheet: Area,
}

impl Placed {
    /// Where a point of the sheet is on the photo.
    fn back(&self, [x, y]: [i32; 2]) -> [i32; 2] {
        let (from, to) = (self.on_sheet, self.on_photo);
        let x = to.0[0] + (x as f32 - from.0[0]) * to.width() / from.width();
        let y = to.0[1] + (y as f32 - from.0[1]) * to.height() / from.height();
        [x.round() as i32, y.round() as i32]
    }
}

/// Lays tags out in rows on as many sheets as they need.
fn laid_out(tags: impl Iterator<Item = Area>) -> Vec<Vec<Placed>> {
    let mut sheets: Vec<Vec<Placed>> = Vec::new();
    let (mut x, mut y) = (SHEET_SIDE, SHEET_SIDE);
    let height = ROW_HEIGHT - 2 * SPACE;
    for on_photo in tags {
        let width = ((height as f32 * on_photo.width() / on_photo.height()) as u32).clamp(1, SHEET_SIDE / 2);
        if x + width + 2 * SPACE > SHEET_SIDE {
            (x, y) = (0, y + ROW_HEIGHT);
        }
        if y + ROW_HEIGHT > SHEET_SIDE {
            sheets.push(Vec::new());
            y = 0;
        }
        let edges = [x + SPACE, y + SPACE, x + SPACE + width, y + SPACE + height];
        let on_sheet = Area(edges.map(|edge| edge as f32));
        if let Some(sheet) = sheets.last_mut() {
            sheet.push(Placed { on_photo, on_sheet });
        }
        x += width + 4 * SPACE;
    }
    sheets
}

/// The largest words on each tag, in pixels of the photo.
pub fn on_tags(text: &mut ShelfText, photo: &RgbImage, tags: &[Area]) -> Result<Vec<Word>, Failure> {
    let tags = tags
        .iter()
        .filter(|tag| tag.height() >= MIN_LINE_HEIGHT)
        .take(MAX_TAGS);
    let mut words = Vec::new();
    for placed in laid_out(tags.map(|tag| tag.grown(tag.height() * MARGIN).snapped(photo))) {
        let bottom = placed.last().map_or(0, |tag| tag.on_sheet.0[3] as u32);
        let mut sheet = RgbImage::from_pixel(SHEET_SIDE, bottom + SPACE, Rgb([128; 3]));
        for Placed { on_photo, on_sheet } in &placed {
            let tag = on_photo.cut(
                photo,
                on_sheet.width() as u32,
                on_sheet.height() as u32,
                Resize::Bicubic,
            );
            imageops::replace(&mut sheet, &tag, on_sheet.0[0] as i64, on_sheet.0[1] as i64);
        }
        let lines = tallest_first(text.lines(&sheet)?);
        for tag in &placed {
            let least = MIN_LINE_HEIGHT * tag.on_sheet.height() / tag.on_photo.height();
            let own = lines
                .iter()
                .filter(|line| tag.on_sheet.contains(line.centre()) && line.height() >= least);
            for mut word in text.read(&sheet, own.take(LINES_OF_TAG).copied(), None)? {
                word.corners = word.corners.map(|corner| tag.back(corner));
                words.push(word);
            }
        }
    }
    Ok(words)
}

/// The words outside the `skipped` areas. With a `budget`, reading stops after about that many letters. Lines on the
/// `contested` packs come first, and then the tallest.
pub fn elsewhere(
    text: &mut ShelfText,
    photo: &RgbImage,
    skipped: &[Area],
    contested: &[Area],
    budget: Option<u32>,
) -> Result<Vec<Word>, Failure> {
    if budget == Some(0) {
        return Ok(Vec::new());
    }
    let is_on = |areas: &[Area], line: &Rectangle| areas.iter().any(|area| area.contains(line.centre()));
    let (first, mut others): (Vec<_>, Vec<_>) = tallest_first(text.lines(photo)?)
        .into_iter()
        .partition(|line| is_on(contested, line));
    others.retain(|line| !is_on(skipped, line));
    text.read(photo, [first, others].concat(), budget)
}

fn tallest_first(mut lines: Vec<Rectangle>) -> Vec<Rectangle> {
    lines.sort_by(|a, b| b.shorter_side().total_cmp(&a.shorter_side()));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_of_any_shape_lie_apart_on_their_sheets_and_lead_back_to_the_photo() {
        let tags = (0..MAX_TAGS).map(|at| Area([100.0, 50.0, 101.0 + (at * at % 400) as f32, 70.0]));
        let sheets = laid_out(tags);
        assert_eq!(sheets.iter().map(Vec::len).sum::<usize>(), MAX_TAGS);
        assert!(sheets.len() > 1);
        let whole = Area([0.0, 0.0, SHEET_SIDE as f32, SHEET_SIDE as f32]);
        for sheet in sheets {
            for (at, tag) in sheet.iter().enumerate() {
                assert_eq!(tag.on_sheet.within(whole), tag.on_sheet);
                assert!(
                    sheet[..at]
                        .iter()
                        .all(|other| other.on_sheet.overlap(tag.on_sheet) == 0.0)
                );
                let [left, top, right, bottom] = tag.on_sheet.0.map(|edge| edge as i32);
                assert_eq!(tag.back([left, top]), [100, 50]);
                assert_eq!(tag.back([right, bottom]), [tag.on_photo.0[2] as i32, 70]);
            }
        }
    }
}
