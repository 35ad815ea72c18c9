//! Finds the place of each photo among those that show the same packs. Start with [`joined`].
//!
//! Each photo is pulled towards where the others show its packs. It is also pulled, weakly, towards having level rows.
//! Without that, small errors would add up and bend a long aisle into an arc.

use super::{PACK, fraction, mapped};
use crate::geometry::Area;
use crate::perspective::{CORNERS, Homography, Point};
use crate::read::{Tilt, median};
use crate::shelf::Shelf;

/// How often each photo is fitted again after all have a place.
const ROUNDS: usize = 3;
/// Each corner of the levelled photo pulls as much as this fraction of the shared packs.
const LEVELLING: f64 = 0.02;
/// The weight of a pack that an edge cuts off. Its box has another centre on the next photo.
const CUT: f64 = 0.05;

/// A photo with its place.
pub struct Tile<'a> {
    pub photo: usize,
    pub shelf: &'a Shelf,
    /// Width and height in pixels.
    pub size: Point,
    pub map: Homography,
    /// Makes the rows level, at the panorama's scale.
    levelled: Homography,
    sightings: Vec<Sighting>,
}

/// A pack on one photo.
struct Sighting {
    /// The same number on all photos of the pack.
    pack: usize,
    area: Area,
    /// In fractions of the photo.
    centre: Point,
    weight: f64,
}

/// What the placed photos say about a pack.
#[derive(Clone, Copy, Default)]
struct Position {
    /// The weighted sum of its centres, and the sum of the weights.
    sum: Point,
    weight: f64,
    height: Option<f64>,
}

/// The groups of photos that share packs.
pub fn joined(shelves: &[Option<Shelf>]) -> Vec<Vec<Tile<'_>>> {
    let mut first_pack = vec![0];
    for (photo, shelf) in shelves.iter().enumerate() {
        first_pack.push(first_pack[photo] + shelf.as_ref().map_or(0, |shelf| shelf.facings.len()));
    }
    let read = shelves.iter().enumerate();
    let mut left = Vec::from_iter(
        read.filter_map(|(photo, shelf)| Some(Tile::new(photo, shelf.as_ref()?, &first_pack))),
    );
    let mut positions = vec![Position::default(); first_pack[shelves.len()]];
    let mut groups: Vec<Vec<Tile>> = Vec::new();
    // The next photo is the one that shares most packs with the placed ones.
    while let Some((shared, next)) = left
        .iter()
        .map(|tile| tile.shared(&positions).count())
        .zip(0..)
        .max()
    {
        let mut tile = left.remove(next);
        tile.scale(&mut positions);
        tile.place(&mut positions);
        match groups.last_mut().filter(|_| shared > 0) {
            Some(group) => group.push(tile),
            None => groups.push(vec![tile]),
        }
    }
    for _ in 0..ROUNDS {
        for tile in groups.iter_mut().flatten() {
            tile.vote(&mut positions, -1.0);
            tile.place(&mut positions);
        }
    }
    groups
}

impl<'a> Tile<'a> {
    fn new(photo: usize, shelf: &'a Shelf, first_pack: &[usize]) -> Tile<'a> {
        let size = shelf.size();
        let tilt = Tilt::of_shelf(shelf);
        let corners = CORNERS.map(|[x, y]| ([x, y], tilt.straighten([x * size[0], y * size[1]]).into(), 1.0));
        let levelled = Homography::fit(&corners).unwrap_or(Homography::scaling(size));
        let sightings = (first_pack[photo]..)
            .zip(&shelf.facings)
            .map(|(own, facing)| Sighting {
                pack: facing
                    .duplicate_of
                    .and_then(|at| Some(first_pack.get(at.photo as usize)? + at.index as usize))
                    .filter(|pack| Some(pack) < first_pack.last())
                    .unwrap_or(own),
                area: facing.area,
                centre: fraction(facing.area.centre(), size),
                weight: if facing.is_cut { CUT } else { 1.0 },
            });
        Tile {
            photo,
            shelf,
            size,
            map: levelled,
            levelled,
            sightings: sightings.collect(),
        }
    }

    /// The numbers of the packs that no edge cuts off.
    pub fn whole_packs(&self) -> impl Iterator<Item = usize> {
        self.sightings
            .iter()
            .filter(|seen| seen.weight > CUT)
            .map(|seen| seen.pack)
    }

    /// Its packs that have a position.
    fn shared(&self, positions: &[Position]) -> impl Iterator<Item = &Sighting> {
        self.sightings
            .iter()
            .filter(|seen| positions[seen.pack].weight > CUT / 2.0)
    }

    /// Makes its packs as high as on the placed photos, or else about [`PACK`] high.
    fn scale(&mut self, positions: &mut [Position]) {
        let height =
            |seen: &Sighting| f64::from(mapped(seen.area, &self.levelled, self.size).height().max(1));
        let whole = || self.sightings.iter().filter(|seen| seen.weight > CUT);
        let usual = f64::from(PACK) / median(self.sightings.iter().map(height)).unwrap_or(self.size[1] / 8.0);
        let known = median(whole().filter_map(|seen| Some(positions[seen.pack].height? / height(seen))));
        let scale = known.map_or(usual, |known| known.clamp(usual / 8.0, usual * 8.0));
        for seen in whole() {
            positions[seen.pack].height.get_or_insert(scale * height(seen));
        }
        self.levelled = self.levelled.moved(scale, [0.0; 2]);
    }

    fn place(&mut self, positions: &mut [Position]) {
        let mut pairs = Vec::from_iter(self.shared(positions).map(|seen| {
            let Position { sum, weight, .. } = positions[seen.pack];
            (seen.centre, sum.map(|sum| sum / weight), seen.weight.min(weight))
        }));
        let weights = pairs.iter().map(|pair| pair.2).sum::<f64>().max(CUT);
        let shift = [0, 1].map(|axis| {
            let pulls = pairs
                .iter()
                .map(|(from, to, weight)| weight * (to[axis] - self.levelled.apply(*from)[axis]));
            pulls.sum::<f64>() / weights
        });
        let levelled = self.levelled.moved(1.0, shift);
        pairs.extend(CORNERS.map(|corner| (corner, levelled.apply(corner), LEVELLING * weights)));
        self.map = Homography::fit(&pairs).unwrap_or(levelled);
        self.vote(positions, 1.0);
    }

    /// Adds where it shows its packs to their positions. A `sign` of -1 takes that back.
    fn vote(&self, positions: &mut [Position], sign: f64) {
        for seen in &self.sightings {
            let (position, weight, [x, y]) = (
                &mut positions[seen.pack],
                sign * seen.weight,
                self.map.apply(seen.centre),
            );
            position.sum = [position.sum[0] + weight * x, position.sum[1] + weight * y];
            position.weight += weight;
        }
    }
}
