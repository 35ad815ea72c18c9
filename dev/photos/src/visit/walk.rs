//! The sales rep's walk along a fixture (shelving unit): the position of the camera for each photo. Start with
//! [`Walk`].

use crate::camera::Camera;
use crate::canvas::Rect;
use crate::plan::POST_UNITS;
use crate::rng::Rng;

/// The photo height for which the lengths named `…_UNITS` are given, in pixels. A photo of any height shows all
/// shelves.
pub const UNIT_HEIGHT: f32 = 1200.0;
/// Height of the scene, in pixels at a photo height of 1200. No photo shows the scene's full height.
const SCENE_UNITS: f32 = 1400.0;
/// Least and greatest scale factor for the width and height of the area that a photo shows. It simulates the rep's
/// varying distance from the shelves.
const DISTANCE: (f32, f32) = (0.98, 1.08);
/// Least and greatest overlap of a photo with the previous one, as a fraction of its width. The tilt changes the
/// overlap a little.
const OVERLAP: (f32, f32) = (0.23, 0.37);
/// How far the camera's tilt may move a corner of the photo, and how much higher or lower the rep may hold the camera.
/// Both are in pixels at a photo height of 1200.
const TILT_UNITS: f32 = 26.0;
const LIFT_UNITS: f32 = 10.0;
/// Least width of the wall that the first and the last photo show beside the shelves, in pixels at a photo height of
/// 1200.
const WALL_UNITS: f32 = 20.0;

/// The photos of one fixture, from left to right.
pub struct Walk {
    pub cameras: Vec<Camera>,
    /// Width and height of the scene in pixels.
    pub scene: (usize, usize),
    /// The x coordinates of the left and right ends of the shelves in the scene, in pixels.
    pub sides: (f32, f32),
    /// How many pixels a unit has.
    pub unit: f32,
}

impl Walk {
    /// Plans a walk with this number of photos, each of this size in pixels. The fixture is made as wide as the photos
    /// can show together.
    pub fn new(rng: &mut Rng, photos: u32, (width, height): (u32, u32)) -> Walk {
        let unit = height as f32 / UNIT_HEIGHT;
        let (tilt, margin) = (TILT_UNITS * unit, (TILT_UNITS + WALL_UNITS + POST_UNITS) * unit);
        let mut cameras = Vec::new();
        let mut right = tilt;
        for photo in 0..photos {
            let distance = rng.real(DISTANCE.0, DISTANCE.1);
            let (wide, high) = (width as f32 * distance, height as f32 * distance);
            let overlap = if photo == 0 {
                0.0
            } else {
                rng.real(OVERLAP.0, OVERLAP.1)
            };
            let left = right - overlap * wide;
            let top = (SCENE_UNITS * unit - high) / 2.0 + rng.real(-LIFT_UNITS, LIFT_UNITS) * unit;
            right = left + wide;
            let frame = Rect::new(left, top, right, top + high);
            cameras.push(Camera::of_frame(rng, (width, height), frame, tilt));
        }
        let scene = [right + tilt, SCENE_UNITS * unit].map(|side| side.ceil() as usize);
        Walk {
            cameras,
            scene: scene.into(),
            sides: (tilt + margin, right - margin),
            unit,
        }
    }

    /// Width of the shelving unit without its two outer posts, in pixels at a photo height of 1200.
    pub fn width(&self) -> f32 {
        (self.sides.1 - self.sides.0) / self.unit
    }
}
