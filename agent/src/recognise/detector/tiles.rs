//! Cuts a photo into overlapping tiles, and moves boxes from a tile back to the photo. Start with [`tiles`].
//!
//! A model returns at most 100 or 300 boxes per picture, and its input has a low resolution. So a wide or dense shelf
//! needs several tiles.

use image::{RgbImage, imageops};
use rebound_agent_protocol::manifest::ObjectsSettings;

use super::export::Candidate;
use super::suppress::Detection;

/// Most tiles along one side of a photo.
pub const MAX_TILES: u32 = 32;

/// A part of a photo that goes through the model on its own, in pixels of the photo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tile {
    /// The tile's index in the list that [`tiles`] returns.
    pub number: usize,
    left: u32,
    top: u32,
    width: u32,
    height: u32,
    /// Width and height of the whole photo.
    photo: (u32, u32),
}

/// Divides a photo of this width and height into tiles, row by row. The photo's shorter side has `settings.tiles`
/// tiles. The number on the longer side is chosen so that tiles have nearly the aspect ratio of the model's input.
pub fn tiles(photo: (u32, u32), settings: &ObjectsSettings) -> Vec<Tile> {
    let (width, height) = photo;
    let shape = f64::from(width) / f64::from(height) * f64::from(settings.height) / f64::from(settings.width);
    let longer =
        |ratio: f64| ((f64::from(settings.tiles) * ratio).round() as u32).clamp(settings.tiles, MAX_TILES);
    let (columns, rows) = if shape >= 1.0 {
        (longer(shape), settings.tiles)
    } else {
        (settings.tiles, longer(1.0 / shape))
    };
    let columns = spans(width, columns, settings.tile_overlap);
    let rows = spans(height, rows, settings.tile_overlap);
    let places = rows
        .iter()
        .flat_map(|row| columns.iter().map(move |column| (*row, *column)));
    let tile = |(number, ((top, height), (left, width)))| Tile {
        number,
        left,
        top,
        width,
        height,
        photo,
    };
    places.enumerate().map(tile).collect()
}

/// Divides a side of the photo into `count` equally long, overlapping parts, and returns the start and length of each.
/// Neighbouring parts share the fraction `overlap` of their length.
fn spans(side: u32, count: u32, overlap: f32) -> Vec<(u32, u32)> {
    let (count, overlap) = (f64::from(count), f64::from(overlap));
    let length = f64::from(side) / (count - (count - 1.0) * overlap);
    let step = length * (1.0 - overlap);
    let span = |at: u32| {
        let start = f64::from(at) * step;
        let end = ((start + length).round() as u32).clamp(1, side);
        let start = (start.round() as u32).min(end - 1);
        (start, end - start)
    };
    (0..count as u32).map(span).collect()
}

impl Tile {
    /// The pixels of the tile.
    pub fn cut_out(&self, photo: &RgbImage) -> RgbImage {
        imageops::crop_imm(photo, self.left, self.top, self.width, self.height).to_image()
    }

    /// Converts a box from pixels of the model's input to pixels of the photo. `filled` says how many columns and rows
    /// of the input the tile covers. `None` if the box lies wholly outside the tile.
    pub fn place(&self, found: Candidate, filled: (u32, u32)) -> Option<Detection> {
        /// A box counts as touching the tile's border if it is closer to it than this fraction of the tile's side.
        const NEAR: f32 = 0.005;
        let Candidate {
            class,
            confidence,
            area,
        } = found;
        let inside = |value: f32, size: u32| (value / size as f32).clamp(0.0, 1.0);
        let (left, right) = (inside(area[0], filled.0), inside(area[2], filled.0));
        let (top, bottom) = (inside(area[1], filled.1), inside(area[3], filled.1));
        let (tile_right, tile_bottom) = (self.left + self.width, self.top + self.height);
        let is_cut = (left < NEAR && self.left > 0)
            || (top < NEAR && self.top > 0)
            || (right > 1.0 - NEAR && tile_right < self.photo.0)
            || (bottom > 1.0 - NEAR && tile_bottom < self.photo.1);
        let x = |part: f32| self.left as f32 + part * self.width as f32;
        let y = |part: f32| self.top as f32 + part * self.height as f32;
        // False for an empty box, and also if a coordinate is NaN.
        let is_there = left < right && top < bottom;
        let area = [x(left), y(top), x(right), y(bottom)];
        is_there.then_some(Detection {
            class,
            confidence,
            area,
            tile: self.number,
            is_cut,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rebound_agent_protocol::manifest::Export;

    fn settings(tiles: u32, tile_overlap: f32) -> ObjectsSettings {
        ObjectsSettings {
            export: Export::Yolov8,
            width: 640,
            height: 640,
            classes: vec!["product".into()],
            min_confidence: 0.5,
            tiles,
            tile_overlap,
            max_overlap: 0.5,
        }
    }

    #[test]
    fn wide_photos_get_more_tiles_along_their_longer_side() {
        let counts = |photo, tiles: u32| super::tiles(photo, &settings(tiles, 0.2)).len();
        assert_eq!((counts((1600, 1200), 1), counts((1600, 1200), 2)), (1, 2 * 3));
        assert_eq!((counts((6000, 1200), 1), counts((1200, 6000), 1)), (5, 5));
        assert_eq!(counts((30_000, 1), 1), 32);
    }

    #[test]
    fn tiles_overlap_and_cover_the_photo() {
        let tiles = tiles((2800, 1000), &settings(1, 0.1));
        // Three tiles of 1000 pixels share 100 pixels with each neighbour.
        let across: Vec<_> = tiles
            .iter()
            .map(|tile| (tile.left, tile.width, tile.top, tile.height))
            .collect();
        assert_eq!(
            across,
            [(0, 1000, 0, 1000), (900, 1000, 0, 1000), (1800, 1000, 0, 1000)]
        );
    }

    #[test]
    fn boxes_move_to_their_place_on_the_photo() {
        let tile = tiles((2800, 1000), &settings(1, 0.1))[1];
        let found = |area| Candidate {
            class: 0,
            confidence: 0.5,
            area,
        };
        let placed = tile
            .place(found([64.0, 128.0, 640.0, 320.0]), (640, 640))
            .unwrap();
        assert_eq!(
            (placed.area, placed.is_cut),
            ([1000.0, 200.0, 1900.0, 500.0], true)
        );
        for outside in [[700.0, 0.0, 800.0, 9.0], [f32::NAN; 4], [9.0, 9.0, 3.0, 3.0]] {
            assert_eq!(tile.place(found(outside), (640, 640)), None);
        }
    }
}
