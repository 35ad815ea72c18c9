//! Finds lines of text on a photo.
//!
//! The model returns a map of probabilities. Connected pixels above a threshold form a region. Each region is replaced
//! by its smallest enclosing rectangle, and dropped if the mean probability inside is too low. The rectangle is then
//! enlarged, because the model was trained on shrunken regions.

use image::{GrayImage, RgbImage};
use ort::environment::Environment;
use ort::session::Session;
use ort::value::TensorRef;
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::{DetectorSettings, Resize};

use super::geometry::Rectangle;
use super::{Stage, load_model};
use crate::recognise::regions::{Span, regions};
use crate::recognise::resize::resize;

/// The sides of the model's input must be multiples of this, in pixels.
const STEP: u32 = 32;

/// A region of text counts as noise if its shorter side is less than this, in pixels of the map of probabilities.
const MIN_REGION_SIDE: f32 = 3.0;

/// An enlarged region counts as noise if its shorter side is less than this, in pixels of the map of probabilities.
const MIN_GROWN_SIDE: f32 = 5.0;

/// Maximum number of regions of text examined in one map of probabilities.
const MAX_REGIONS: usize = 20_000;

/// A loaded detector of text lines.
pub struct Detector {
    settings: DetectorSettings,
    session: Session,
    input_name: String,
}

impl Detector {
    /// Loads the detector's model. The error message is for the operator.
    pub fn load(
        settings: &DetectorSettings,
        environment: &Environment,
        model: &[u8],
        threads: usize,
    ) -> Result<Self, String> {
        let session = load_model(environment, model, threads)
            .map_err(|error| format!("the detector cannot be loaded: {error}"))?;
        let input_name = session
            .inputs()
            .first()
            .ok_or("the detector has no input")?
            .name()
            .to_string();
        Ok(Self {
            settings: settings.clone(),
            session,
            input_name,
        })
    }

    /// The lines of text on the photo, in pixels of the photo, from top to bottom and left to right. Calls `done` after
    /// each stage.
    pub fn find(&mut self, photo: &RgbImage, done: &mut dyn FnMut(Stage)) -> Result<Vec<Rectangle>, Failure> {
        let (width, height) = model_size(photo.dimensions(), &self.settings);
        let input = bgr_planes(&resize(photo, width, height, Resize::Bilinear));
        done(Stage::Scale);
        let failed = |error: ort::Error| Failure::recogniser(format!("the detector failed: {error}"));
        let shape = [1, 3, height as usize, width as usize];
        let input = TensorRef::from_array_view((shape, input.as_slice())).map_err(failed)?;
        let outputs = self
            .session
            .run(ort::inputs![self.input_name.as_str() => input])
            .map_err(failed)?;
        let (_, map) = outputs[0].try_extract_tensor::<f32>().map_err(failed)?;
        done(Stage::Detect);
        if map.len() != width as usize * height as usize {
            let message = format!(
                "the detector gave {} values for {width} × {height} pixels",
                map.len()
            );
            return Err(Failure::recogniser(message));
        }
        let (x, y) = (
            photo.width() as f32 / width as f32,
            photo.height() as f32 / height as f32,
        );
        let found = boxes(map, width, &self.settings)
            .iter()
            .map(|found| found.scaled(x, y))
            .collect();
        let ordered = in_reading_order(found);
        done(Stage::Boxes);
        Ok(ordered)
    }
}

/// Width and height of the picture that the detector's model gets for a photo, in pixels.
fn model_size((width, height): (u32, u32), settings: &DetectorSettings) -> (u32, u32) {
    let (longer, shorter) = (width.max(height) as f32, width.min(height) as f32);
    let enlarge = (settings.shorter_side as f32 / shorter).max(1.0);
    let scale = enlarge.min(settings.longer_side as f32 / longer);
    let fitted = |side: u32| {
        let steps = (side as f32 * scale / STEP as f32).round();
        (steps as u32).clamp(1, settings.longer_side.div_ceil(STEP)) * STEP
    };
    (fitted(width), fitted(height))
}

/// The picture in the models' input format: planes of blue, green and red, with values from −1 to 1.
pub(super) fn bgr_planes(picture: &RgbImage) -> Vec<f32> {
    let count = picture.len() / 3;
    let mut planes = vec![0.0; 3 * count];
    let (blue, others) = planes.split_at_mut(count);
    let (green, red) = others.split_at_mut(count);
    let values: [f32; 256] = std::array::from_fn(|value| value as f32 / 127.5 - 1.0);
    for at in 0..count {
        let pixel = &picture.as_raw()[3 * at..3 * at + 3];
        blue[at] = values[usize::from(pixel[2])];
        green[at] = values[usize::from(pixel[1])];
        red[at] = values[usize::from(pixel[0])];
    }
    planes
}

/// Marks the pixels that belong to text. Each region is extended by one pixel to the right and down, so that regions
/// that are one pixel apart merge.
fn mask(map: &[f32], width: u32, threshold: f32) -> GrayImage {
    let mut grown = GrayImage::new(width, map.len() as u32 / width);
    let (mask, width): (&mut [u8], usize) = (&mut grown, width as usize);
    for at in 0..map.len() {
        if map[at] > threshold {
            let right = at + usize::from((at + 1) % width != 0);
            mask[at..=right].fill(255);
            if let Some(below) = mask.get_mut(at + width..=right + width) {
                below.fill(255);
            }
        }
    }
    grown
}

/// The text boxes in a map of probabilities, in pixels of the map, most certain first.
fn boxes(map: &[f32], width: u32, settings: &DetectorSettings) -> Vec<Rectangle> {
    let mask = mask(map, width, settings.threshold);
    // Leave out a region whose top touches the left edge, where text may be cut off.
    let regions = regions(mask).into_iter().filter(|region| {
        let top = region.iter().find(|span| span.right - span.left < width);
        top.is_some_and(|span| span.left > 0)
    });
    let ends = |span: &Span| [span.left, span.right - 1].map(|x| (x as i32, span.y as i32));
    let mut found: Vec<(f32, Rectangle)> = Vec::new();
    for region in regions.take(MAX_REGIONS) {
        let points: Vec<(i32, i32)> = region.iter().flat_map(ends).collect();
        let Some(rectangle) = Rectangle::round(&points) else {
            continue;
        };
        if rectangle.shorter_side() < MIN_REGION_SIDE {
            continue;
        }
        let score = rectangle.mean(map, width as usize);
        let grown = rectangle.grown(settings.unclip);
        if score >= settings.box_threshold && grown.shorter_side() >= MIN_GROWN_SIDE {
            found.push((score, grown));
        }
    }
    found.sort_by(|a, b| b.0.total_cmp(&a.0));
    found.truncate(settings.max_boxes);
    found.into_iter().map(|(_, rectangle)| rectangle).collect()
}

/// Sorts boxes into rows from top to bottom, and each row from left to right. A box belongs to a row if its vertical
/// distance from the row's first box is less than half a box's height.
fn in_reading_order(mut boxes: Vec<Rectangle>) -> Vec<Rectangle> {
    boxes.sort_by(|a, b| a.centre().1.total_cmp(&b.centre().1));
    let mut ordered: Vec<Rectangle> = Vec::with_capacity(boxes.len());
    let mut row_start = 0;
    for next in boxes {
        let same_row = ordered.get(row_start).is_some_and(|first| {
            next.centre().1 - first.centre().1 < first.height().min(next.height()) / 2.0
        });
        if !same_row {
            row_start = ordered.len();
        }
        let place = ordered[row_start..]
            .iter()
            .position(|other| other.centre().0 > next.centre().0);
        ordered.insert(place.map_or(ordered.len(), |place| row_start + place), next);
    }
    ordered
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: DetectorSettings = DetectorSettings {
        longer_side: 960,
        shorter_side: 480,
        threshold: 0.3,
        box_threshold: 0.5,
        unclip: 1.5,
        max_boxes: 10,
    };

    fn map_with(regions: &[(std::ops::Range<usize>, std::ops::Range<usize>, f32)]) -> Vec<f32> {
        let mut map = vec![0.01; 100 * 60];
        for (columns, rows, value) in regions {
            for row in rows.clone() {
                map[row * 100 + columns.start..row * 100 + columns.end].fill(*value);
            }
        }
        map
    }

    #[test]
    fn sizes_are_bounded_multiples_of_the_step() {
        assert_eq!(model_size((2000, 1500), &SETTINGS), (960, 736));
        assert_eq!(model_size((700, 500), &SETTINGS), (704, 512));
        assert_eq!(model_size((348, 348), &SETTINGS), (480, 480));
        assert_eq!(model_size((8192, 1), &SETTINGS), (960, 32));
        assert_eq!(model_size((1, 1), &SETTINGS), (480, 480));
        let odd = DetectorSettings {
            longer_side: 1000,
            ..SETTINGS
        };
        assert_eq!(model_size((4000, 10), &odd), (992, 32));
    }

    #[test]
    fn planes_are_blue_first_and_centred() {
        let picture = RgbImage::from_pixel(1, 1, image::Rgb([255, 0, 127]));
        let planes = bgr_planes(&picture);
        assert!((planes[0] + 0.004).abs() < 0.001, "{planes:?}");
        assert_eq!(planes[1..], [-1.0, 1.0]);
    }

    #[test]
    fn a_region_becomes_a_grown_box_the_surest_first() {
        let map = map_with(&[(10..41, 10..19, 0.6), (60..91, 30..39, 0.9)]);
        let found = boxes(&map, 100, &SETTINGS);
        assert_eq!(found.len(), 2);
        // The region has 31 × 9 pixels, and the mask extends it to 32 × 10. Corners lie at the centres of the outermost
        // pixels, so the rectangle measures 31 × 9. It is then enlarged by 5.2 pixels on each side.
        let corners = found[0].corners();
        let by = 31.0 * 9.0 * 1.5 / 80.0;
        assert!(
            (corners[0].0 - (60.0 - by)).abs() < 0.01 && (corners[0].1 - (30.0 - by)).abs() < 0.01,
            "{corners:?}"
        );
        assert!(
            (corners[2].0 - (91.0 + by)).abs() < 0.01 && (corners[2].1 - (39.0 + by)).abs() < 0.01,
            "{corners:?}"
        );
    }

    #[test]
    fn faint_and_tiny_regions_are_dropped_and_holes_are_not_boxes() {
        let faint = (10..41, 10..19, 0.4);
        let tiny = (60..62, 30..32, 0.9);
        assert!(boxes(&map_with(&[faint, tiny]), 100, &SETTINGS).is_empty());
        let ring = [(10..61, 10..41, 0.9), (15..56, 15..36, 0.29)];
        let loose = DetectorSettings {
            box_threshold: 0.3,
            ..SETTINGS
        };
        assert_eq!(boxes(&map_with(&ring), 100, &loose).len(), 1);
    }

    #[test]
    fn at_most_so_many_boxes_come_back() {
        let regions: Vec<_> = (0..8).map(|i| (i * 12..i * 12 + 9, 10..19, 0.9)).collect();
        let few = DetectorSettings {
            max_boxes: 3,
            ..SETTINGS
        };
        assert_eq!(boxes(&map_with(&regions), 100, &few).len(), 3);
    }

    #[test]
    fn boxes_come_in_reading_order() {
        let at =
            |x: i32, y: i32| Rectangle::round(&[(x, y), (x + 20, y), (x + 20, y + 10), (x, y + 10)]).unwrap();
        let ordered = in_reading_order(vec![at(50, 40), at(60, 3), at(0, 4), at(0, 42), at(30, 0)]);
        let centres: Vec<_> = ordered.iter().map(|found| found.centre().0 as i32 - 10).collect();
        assert_eq!(centres, [0, 30, 60, 0, 50]);
    }
}
