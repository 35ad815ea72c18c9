//! Puts boxes around packs, price tags and gaps. Start with [`Finder::find`].
//!
//! For each cell of 8 by 8 pixels the model gives a score for each class, and the distances from the cell's centre to
//! the four sides of its box. Many cells see the same thing, so their boxes are merged.

use image::RgbImage;
use ort::session::Session;
use ort::value::TensorRef;
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::{MAX_INPUT_SIDE, Resize, ShelfSettings};

use super::area::{Area, planes};
use crate::recognise::found::Object;
use crate::recognise::resize::resize;

/// The side of a cell in pixels of the model's input.
const CELL: usize = 8;
/// The sides of the model's input must be multiples of this, in pixels.
const STEP: f32 = 32.0;
/// Cells with a lower score have no say in where a box lies.
const VOTING_SCORE: f32 = 0.12;
/// Boxes of cells that overlap by more than this are averaged.
const VOTING_OVERLAP: f32 = 0.6;
/// A box is dropped if it overlaps a surer one of its class by more than this.
const MAX_OVERLAP: f32 = 0.4;
/// A box is dropped if a surer one of its class holds more than this share of it, or the other way round.
const MAX_INSIDE: f32 = 0.7;
/// Maximum number of boxes of one class on a photo. The surest stay.
const MAX_BOXES: usize = 600;

/// The model knows packs best whose mean side is in this range, in pixels of its input. If the usual pack on a photo is
/// smaller or larger, the model looks again at another scale.
const KNOWN_PACK_SIDES: std::ops::RangeInclusive<f32> = 40.0..=150.0;
/// The mean side of the usual pack at the second look, in pixels.
const BEST_PACK_SIDE: f32 = 80.0;
/// The second look enlarges the photo by at most this factor, which bounds its time.
const MAX_ZOOM: f32 = 1.6;

/// A small or narrow photo is mostly a part of a usual one. If it were enlarged to fill the input, the model would split
/// packs. So a photo counts as at least a square of this many pixels a side, and as at least this wide for its height.
const LEAST_SIDE: f32 = 640.0;
const NARROWEST: f32 = 9.0 / 16.0;

/// What the model tells apart, in its order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Pack,
    Tag,
    Gap,
}

const CLASSES: [Class; 3] = [Class::Pack, Class::Tag, Class::Gap];

/// One thing on a photo.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Detection {
    pub class: Class,
    /// 0 to 1.
    pub confidence: f32,
    pub area: Area,
}

impl Detection {
    /// The thing as a result lists it.
    pub fn object(&self) -> Object {
        let class = match self.class {
            Class::Pack => Object::PRODUCT,
            Class::Tag => Object::TAG,
            Class::Gap => Object::GAP,
        };
        Object {
            class: class.into(),
            confidence: (f64::from(self.confidence) * 100.0).round() / 100.0,
            area: self.area.0.map(|edge| edge.round() as i32),
            ..Object::default()
        }
    }
}

/// The loaded model.
pub struct Finder {
    session: Session,
    side: f32,
    min_confidence: [f32; 3],
}

impl Finder {
    pub fn new(session: Session, settings: &ShelfSettings) -> Self {
        Self {
            session,
            side: settings.side as f32,
            min_confidence: settings.min_confidence,
        }
    }

    /// What is on the photo: class by class, the surest first.
    pub fn find(&mut self, photo: &RgbImage) -> Result<Vec<Detection>, Failure> {
        let whole = Area::whole(photo);
        let scale = self.side
            / whole
                .size()
                .sqrt()
                .max(LEAST_SIDE)
                .max(NARROWEST.sqrt() * whole.height());
        let found = self.detect(photo, scale)?;
        match usual_pack_side(&found).map(|side| side * scale) {
            Some(side) if !KNOWN_PACK_SIDES.contains(&side) => {
                self.detect(photo, scale * (BEST_PACK_SIDE / side).min(MAX_ZOOM))
            }
            _ => Ok(found),
        }
    }

    fn detect(&mut self, photo: &RgbImage, scale: f32) -> Result<Vec<Detection>, Failure> {
        let fitted = |side: u32| {
            let steps = (side as f32 * scale / STEP).round().max(1.0);
            ((steps * STEP) as u32).min(MAX_INPUT_SIDE)
        };
        let (width, height) = (fitted(photo.width()), fitted(photo.height()));
        let input = planes(&resize(photo, width, height, Resize::Bicubic));
        let failed = |error: ort::Error| Failure::recogniser(format!("the finder failed: {error}"));
        let shape = [1, 3, height as usize, width as usize];
        let input = TensorRef::from_array_view((shape, input.as_slice())).map_err(failed)?;
        let outputs = self.session.run(ort::inputs![input]).map_err(failed)?;
        let (_, values) = outputs[0].try_extract_tensor::<f32>().map_err(failed)?;
        let (columns, rows) = (width as usize / CELL, height as usize / CELL);
        let count = columns * rows;
        if values.len() != (CLASSES.len() + 4) * count {
            let message = format!("the finder gave {} values for {count} cells", values.len());
            return Err(Failure::recogniser(message));
        }
        let (scores, distances) = values.split_at(CLASSES.len() * count);
        let whole = Area::whole(photo);
        let (across, down) = (whole.width() / width as f32, whole.height() / height as f32);
        let area = |cell: usize| {
            let [x, y] = [cell % columns, cell / columns].map(|at| (at * CELL + CELL / 2) as f32);
            let [left, top, right, bottom] = [0, 1, 2, 3].map(|side| distances[side * count + cell]);
            let edges = [
                (x - left) * across,
                (y - top) * down,
                (x + right) * across,
                (y + bottom) * down,
            ];
            Area(edges).within(whole)
        };
        let mut found = Vec::new();
        for (class, scores) in CLASSES.into_iter().zip(scores.chunks_exact(count)) {
            let cells = (0..count).filter(|cell| scores[*cell] >= VOTING_SCORE);
            let votes = cells.map(|cell| Detection {
                class,
                confidence: scores[cell],
                area: area(cell),
            });
            found.extend(merged(votes.collect(), self.min_confidence[class as usize]));
        }
        Ok(found)
    }
}

/// One box for each thing that the cells saw, the surest first.
fn merged(mut votes: Vec<Detection>, min_confidence: f32) -> Vec<Detection> {
    votes.retain(|vote| vote.area.width() >= 1.0 && vote.area.height() >= 1.0);
    votes.sort_by(|a, b| b.confidence.total_cmp(&a.confidence));
    let mut kept: Vec<Detection> = Vec::new();
    for best in votes.iter().take_while(|vote| vote.confidence >= min_confidence) {
        let is_taken = |other: &Detection| {
            let smaller = other.area.size().min(best.area.size());
            other.area.overlap(best.area) > MAX_OVERLAP
                || other.area.within(best.area).size() > MAX_INSIDE * smaller
        };
        if kept.len() == MAX_BOXES || kept.iter().any(is_taken) {
            continue;
        }
        let (mut sums, mut total) = ([0.0; 4], 0.0);
        for vote in votes
            .iter()
            .filter(|vote| vote.area.overlap(best.area) > VOTING_OVERLAP)
        {
            let weight = vote.confidence.powi(2);
            sums = std::array::from_fn(|side| sums[side] + weight * vote.area.0[side]);
            total += weight;
        }
        kept.push(Detection {
            area: Area(sums.map(|sum| sum / total)),
            ..*best
        });
    }
    kept
}

/// The median of the packs' mean sides, in pixels of the photo.
fn usual_pack_side(found: &[Detection]) -> Option<f32> {
    let packs = found.iter().filter(|each| each.class == Class::Pack);
    let mut sides: Vec<f32> = packs.map(|pack| pack.area.size().sqrt()).collect();
    sides.sort_by(f32::total_cmp);
    sides.get(sides.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vote(confidence: f32, left: f32, right: f32) -> Detection {
        Detection {
            class: Class::Pack,
            confidence,
            area: Area([left, 0.0, right, 100.0]),
        }
    }

    fn boxes(votes: &[Detection]) -> Vec<[i32; 4]> {
        let kept = merged(votes.to_vec(), 0.4);
        kept.iter().map(|found| found.object().area).collect()
    }

    #[test]
    fn cells_that_see_one_pack_give_one_box_between_theirs() {
        let votes = [
            vote(0.5, 0.0, 50.0),
            vote(0.5, 4.0, 54.0),
            vote(0.45, 50.0, 100.0),
        ];
        assert_eq!(boxes(&votes), [[2, 0, 52, 100], [50, 0, 100, 100]]);
    }

    #[test]
    fn a_part_of_a_pack_is_no_pack_and_neither_is_a_pair() {
        let votes = [vote(0.8, 0.0, 50.0), vote(0.6, 10.0, 25.0), vote(0.5, 0.0, 150.0)];
        assert_eq!(boxes(&votes), [[0, 0, 50, 100]]);
    }

    #[test]
    fn unsure_and_empty_boxes_are_dropped() {
        assert!(boxes(&[vote(0.3, 0.0, 50.0), vote(0.9, 70.0, 70.0)]).is_empty());
    }
}
