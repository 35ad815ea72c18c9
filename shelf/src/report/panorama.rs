//! Lays the joined photos of a shelf out as one picture. Start with [`Panoramas::new`].
//!
//! The report has only the place of each photo. A browser puts the pixels together.

mod placement;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::geometry::{Area, pixel};
use crate::perspective::{CORNERS, Homography, Point};
use crate::shelf::Shelf;
use crate::visit::{Photo, SceneKind, Visit};

use placement::Tile;

/// The height of a usual pack in a panorama's units.
pub const PACK: i32 = 100;
/// A panorama is drawn from at most this many photos.
const SHOWN_MAX: usize = 60;
/// A missing piece is at least this wide and high, in [`PACK`]s. Smaller ones come from holding the camera unevenly.
const MISSING_LEAST: [i32; 2] = [3, 3];
/// Missing pieces are sought within this width and height, in [`PACK`]s.
const SEARCHED_MAX: [i32; 2] = [400, 30];

/// Photos that overlap, as one picture.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Panorama {
    pub scene: SceneKind,
    /// In units of which a usual pack is about 100 high.
    pub width: i32,
    pub height: i32,
    pub photos: Vec<PlacedPhoto>,
    /// The pieces within it that no photo shows.
    pub missing: Vec<Area>,
}

/// A photo in a panorama.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlacedPhoto {
    /// An index into [`Report::shelves`](super::Report::shelves).
    pub photo: u32,
    /// From fractions of the photo's width and height to the panorama's units.
    pub map: Homography,
    /// False if other photos show nearly all of it, so that a page need not load it.
    pub shown: bool,
}

/// The panoramas of a visit, in the order in which the rep began them.
pub struct Panoramas {
    pub all: Vec<Panorama>,
    /// For each photo: the index of its panorama, its map, and its width and height in pixels.
    places: Vec<Option<(u32, Homography, Point)>>,
}

impl Panoramas {
    pub fn new(photos: &[&Photo], shelves: &[Option<Shelf>], visit: &Visit) -> Panoramas {
        let mut panoramas = Panoramas {
            all: Vec::new(),
            places: vec![None; photos.len()],
        };
        let mut groups = placement::joined(shelves);
        groups.retain(|tiles| visit.scene_of(photos[tiles[0].photo]) != SceneKind::Other);
        let taken = |tile: &Tile| (photos[tile.photo].job, photos[tile.photo].task);
        groups.sort_by_cached_key(|tiles| tiles.iter().map(taken).min());
        for tiles in groups {
            panoramas.add(visit.scene_of(photos[tiles[0].photo]), &tiles);
        }
        panoramas
    }

    fn add(&mut self, scene: SceneKind, tiles: &[Tile]) {
        let content = |tile: &Tile| {
            // A display may have no packs, and its top has the advertisement.
            if scene == SceneKind::Display {
                return Some(Area::around(
                    &CORNERS.map(|corner| tile.map.apply(corner).map(pixel)),
                ));
            }
            let areas = tile.shelf.places().map(|(area, _)| area);
            let areas = areas.chain(tile.shelf.displays.iter().map(|display| display.area));
            areas
                .map(|area| mapped(area, &tile.map, tile.size))
                .reduce(Area::union)
        };
        let Some(bounds) = tiles.iter().filter_map(content).reduce(Area::union) else {
            return;
        };
        let margin = PACK / 4;
        let shift = [bounds.left, bounds.top].map(|side| f64::from(margin) - f64::from(side));
        let mut photos = Vec::new();
        for (tile, shown) in tiles.iter().zip(shown(tiles)) {
            let map = tile.map.moved(1.0, shift);
            self.places[tile.photo] = Some((self.all.len() as u32, map, tile.size));
            photos.push(PlacedPhoto {
                photo: tile.photo as u32,
                map,
                shown,
            });
        }
        let [width, height] = [bounds.width(), bounds.height()].map(|side| side.saturating_add(2 * margin));
        let can_lack = scene != SceneKind::Display && photos.len() > 1;
        let missing = if can_lack {
            missing(&photos, [width, height])
        } else {
            Vec::new()
        };
        self.all.push(Panorama {
            scene,
            width,
            height,
            photos,
            missing,
        });
    }

    /// The index of a photo's panorama, and where an area of that photo is in it.
    pub fn locate(&self, photo: u32, area: Area) -> Option<(u32, Area)> {
        let (panorama, map, size) = self.places[photo as usize].as_ref()?;
        Some((*panorama, mapped(area, map, *size)))
    }
}

/// A point of a photo in fractions of its size.
fn fraction((x, y): (i32, i32), size: Point) -> Point {
    [
        (f64::from(x) / size[0]).clamp(0.0, 1.0),
        (f64::from(y) / size[1]).clamp(0.0, 1.0),
    ]
}

/// The area around the mapped middles of an area's sides.
fn mapped(area: Area, map: &Homography, size: Point) -> Area {
    let (x, y) = area.centre();
    let middles = [(area.left, y), (x, area.top), (area.right, y), (x, area.bottom)];
    Area::around(&middles.map(|point| map.apply(fraction(point, size)).map(pixel)))
}

/// Chooses few photos that show nearly all packs: always the one that adds most.
fn shown(tiles: &[Tile]) -> Vec<bool> {
    let (mut shown, mut seen) = (vec![false; tiles.len()], BTreeSet::new());
    let mut unseen = Vec::from_iter(tiles.iter().map(|tile| Vec::from_iter(tile.whole_packs())));
    for round in 0..SHOWN_MAX {
        let best = (0..tiles.len()).max_by_key(|at| unseen[*at].len());
        let Some(best) = best.filter(|best| round == 0 || unseen[*best].len() > 1) else {
            break;
        };
        shown[best] = true;
        seen.extend(unseen[best].drain(..));
        unseen
            .iter_mut()
            .for_each(|packs| packs.retain(|pack| !seen.contains(pack)));
    }
    shown
}

/// The large rectangles that no photo covers, found on a grid of [`PACK`]s.
fn missing(photos: &[PlacedPhoto], size: [i32; 2]) -> Vec<Area> {
    let [columns, rows] = [0, 1].map(|axis| (size[axis] / PACK).min(SEARCHED_MAX[axis]));
    let mut pieces: Vec<Area> = Vec::new();
    for column in 0..columns {
        let is_bare = |row: &i32| {
            let middle = [column, *row].map(|cell| f64::from(cell * PACK + PACK / 2));
            !photos.iter().any(|photo| photo.map.covers(middle))
        };
        for run in Vec::from_iter((0..rows).filter(is_bare)).chunk_by(|upper, lower| upper + 1 == *lower) {
            let new = Area::from([column, run[0], column + 1, run[0] + run.len() as i32]);
            let goes_on =
                |piece: &&mut Area| piece.right == column && piece.shared(new)[1] >= MISSING_LEAST[1].into();
            match pieces.iter_mut().find(goes_on) {
                Some(piece) => {
                    *piece = Area::from([
                        piece.left,
                        piece.top.max(new.top),
                        new.right,
                        piece.bottom.min(new.bottom),
                    ]);
                }
                None => pieces.push(new),
            }
        }
    }
    pieces.retain(|piece| piece.width() >= MISSING_LEAST[0]);
    pieces
        .into_iter()
        .map(|piece| <[i32; 4]>::from(piece).map(|cell| cell * PACK).into())
        .collect()
}
