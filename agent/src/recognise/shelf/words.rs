//! Reads the words on price tags and packs.
//!
//! The print on a tag is too small for the text detector at the scale of a whole photo. So the tags are cut out of the
//! full photo, enlarged, and laid side by side on sheets, which the detector reads at once. A sheet with a few packs also
//! takes less time than the photo.

use image::{Rgb, RgbImage, imageops};
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::Resize;

use super::area::Area;
use crate::recognise::found::Word;
use crate::recognise::shelf_text::ShelfText;
use crate::recognise::shelf_text::geometry::Rectangle;

/// The width and the greatest height of a sheet, in pixels. The detector takes such a sheet without scaling it.
const SHEET_SIDE: u32 = 1280;
/// The space around each cut, in pixels.
const SPACE: u32 = 8;
/// A tag is cut out with a margin of this share of its height, because its box may cut a digit.
const MARGIN: f32 = 0.08;
const TAGS: Layout = Layout {
    row_height: 96,
    cuts_max: 120,
    lines: 3,
};
const PACKS: Layout = Layout {
    row_height: 224,
    cuts_max: 16,
    lines: 4,
};
/// Nobody can read a line that is lower than this, in pixels of the photo.
const MIN_LINE_HEIGHT: f32 = 7.0;

/// How one kind of thing is read.
#[derive(Clone, Copy)]
struct Layout {
    /// In pixels.
    row_height: u32,
    /// How many of them are read on one photo at most.
    cuts_max: usize,
    /// How many lines are read on each, the tallest first.
    lines: usize,
}

/// A cut on a sheet.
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

/// Lays cuts out in rows on as many sheets as they need.
fn laid_out(cuts: impl Iterator<Item = Area>, row_height: u32) -> Vec<Vec<Placed>> {
    let mut sheets: Vec<Vec<Placed>> = Vec::new();
    let (mut x, mut y) = (SHEET_SIDE, SHEET_SIDE);
    let height = row_height - 2 * SPACE;
    for on_photo in cuts {
        let width = ((height as f32 * on_photo.width() / on_photo.height()) as u32).clamp(1, SHEET_SIDE / 2);
        if x + width + 2 * SPACE > SHEET_SIDE {
            (x, y) = (0, y + row_height);
        }
        if y + row_height > SHEET_SIDE {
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
    let tags = tags.iter().filter(|tag| tag.height() >= MIN_LINE_HEIGHT);
    on_sheets(
        text,
        photo,
        tags.map(|tag| tag.grown(tag.height() * MARGIN)),
        TAGS,
    )
}

/// The largest words on these packs, in pixels of the photo.
pub fn on_packs(text: &mut ShelfText, photo: &RgbImage, packs: &[Area]) -> Result<Vec<Word>, Failure> {
    on_sheets(text, photo, packs.iter().copied(), PACKS)
}

fn on_sheets(
    text: &mut ShelfText,
    photo: &RgbImage,
    cuts: impl Iterator<Item = Area>,
    layout: Layout,
) -> Result<Vec<Word>, Failure> {
    let cuts = cuts.take(layout.cuts_max).map(|cut| cut.snapped(photo));
    let mut words = Vec::new();
    for placed in laid_out(cuts, layout.row_height) {
        let bottom = placed.last().map_or(0, |cut| cut.on_sheet.0[3] as u32);
        let mut sheet = RgbImage::from_pixel(SHEET_SIDE, bottom + SPACE, Rgb([128; 3]));
        for Placed { on_photo, on_sheet } in &placed {
            let cut = on_photo.cut(
                photo,
                on_sheet.width() as u32,
                on_sheet.height() as u32,
                Resize::Bicubic,
            );
            imageops::replace(&mut sheet, &cut, on_sheet.0[0] as i64, on_sheet.0[1] as i64);
        }
        let lines = tallest_first(text.lines(&sheet)?);
        for cut in &placed {
            let least = MIN_LINE_HEIGHT * cut.on_sheet.height() / cut.on_photo.height();
            let own = lines
                .iter()
                .filter(|line| cut.on_sheet.contains(line.centre()) && line.height() >= least);
            for mut word in text.read(&sheet, own.take(layout.lines).copied(), None)? {
                word.corners = word.corners.map(|corner| cut.back(corner));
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
        let tags = (0..TAGS.cuts_max).map(|at| Area([100.0, 50.0, 101.0 + (at * at % 400) as f32, 70.0]));
        let sheets = laid_out(tags, TAGS.row_height);
        assert_eq!(sheets.iter().map(Vec::len).sum::<usize>(), TAGS.cuts_max);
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
