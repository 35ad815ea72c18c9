//! Takes the photo of a drawn scene: from a slight angle, in uneven light, with the sensor's noise.

use super::canvas::{Canvas, Rect};
use super::rng::Rng;
use super::truth::Corners;

/// How far the scene extends beyond each side of the photo, as a fraction of the photo's width.
pub const MARGIN_PART: f32 = 0.03;
/// How far the tilt may move a corner of the photo, as a fraction of the photo's width. It is less than
/// [`MARGIN_PART`], so that the photo never shows anything outside the scene.
pub const TILT_PART: f32 = 0.018;

/// A projective transformation of the plane.
#[derive(Debug, Clone, Copy)]
struct Homography([f64; 9]);

impl Homography {
    /// The transformation that maps the photo's corners (0,0), (w,0), (w,h), (0,h) to the four points in `to`. It uses
    /// Heckbert's closed-form solution.
    fn of_frame(width: f64, height: f64, to: [[f64; 2]; 4]) -> Homography {
        let [[x0, y0], [x1, y1], [x2, y2], [x3, y3]] = to;
        let (sx, sy) = (x0 - x1 + x2 - x3, y0 - y1 + y2 - y3);
        let (dx1, dy1, dx2, dy2) = (x1 - x2, y1 - y2, x3 - x2, y3 - y2);
        let det = dx1 * dy2 - dx2 * dy1;
        let (g, h) = ((sx * dy2 - sy * dx2) / det, (sy * dx1 - sx * dy1) / det);
        let unit = [
            x1 - x0 + g * x1,
            x3 - x0 + h * x3,
            x0,
            y1 - y0 + g * y1,
            y3 - y0 + h * y3,
            y0,
            g,
            h,
            1.0,
        ];
        let [a, b, c, d, e, f, g, h, i] = unit;
        Homography([
            a / width,
            b / height,
            c,
            d / width,
            e / height,
            f,
            g / width,
            h / height,
            i,
        ])
    }

    fn apply(&self, x: f64, y: f64) -> [f64; 2] {
        let [a, b, c, d, e, f, g, h, i] = self.0;
        let depth = g * x + h * y + i;
        [(a * x + b * y + c) / depth, (d * x + e * y + f) / depth]
    }

    /// The inverse transformation. It uses the adjugate, which differs from the inverse only by a factor that does not
    /// matter here.
    fn inverse(&self) -> Homography {
        let [a, b, c, d, e, f, g, h, i] = self.0;
        Homography([
            e * i - f * h,
            c * h - b * i,
            b * f - c * e,
            f * g - d * i,
            a * i - c * g,
            c * d - a * f,
            d * h - e * g,
            b * g - a * h,
            a * e - b * d,
        ])
    }
}

/// The camera's position and the light.
pub struct Camera {
    width: u32,
    height: u32,
    to_scene: Homography,
    to_photo: Homography,
    light: Light,
    /// Strength of the sensor noise: the factor by which `grain` scales its random numbers before they are added to a
    /// pixel's colour values.
    noise: f32,
}

/// How the light varies over the photo. Positions run from −0.5 to 0.5, from left to right and from top to bottom.
struct Light {
    across: f32,
    down: f32,
    corners: f32,
    tint: [f32; 3],
}

impl Light {
    fn at(&self, x: f32, y: f32) -> f32 {
        1.0 + self.across * x + self.down * y - self.corners * (x * x + y * y)
    }
}

impl Camera {
    /// A camera for photos of this size in pixels, with a random tilt and random light.
    pub fn new(rng: &mut Rng, width: u32, height: u32) -> Camera {
        let (w, h) = (f64::from(width), f64::from(height));
        let margin = f64::from(MARGIN_PART) * w;
        let max = TILT_PART * width as f32;
        let to = [[0.0, 0.0], [w, 0.0], [w, h], [0.0, h]]
            .map(|corner| corner.map(|at| at + margin + f64::from(rng.real(-max, max))));
        Camera::of_corners(rng, width, height, to)
    }

    /// A camera with random lighting and tilt, for photos of this size in pixels. They show the rectangle `frame` of
    /// the scene. The tilt moves each corner by at most `tilt` pixels of the scene in each direction.
    pub fn of_frame(rng: &mut Rng, (width, height): (u32, u32), frame: Rect, tilt: f32) -> Camera {
        let Rect { x0, y0, x1, y1 } = frame;
        let to = [[x0, y0], [x1, y0], [x1, y1], [x0, y1]]
            .map(|corner| corner.map(|at| f64::from(at + rng.real(-tilt, tilt))));
        Camera::of_corners(rng, width, height, to)
    }

    /// A camera with random lighting. `to` holds the scene coordinates of the photo's four corners.
    fn of_corners(rng: &mut Rng, width: u32, height: u32, to: [[f64; 2]; 4]) -> Camera {
        let to_scene = Homography::of_frame(f64::from(width), f64::from(height), to);
        let light = Light {
            across: rng.real(-0.16, 0.16),
            down: rng.real(-0.14, 0.06),
            corners: rng.real(0.05, 0.3),
            tint: [rng.real(0.95, 1.05), rng.real(0.97, 1.02), rng.real(0.92, 1.04)],
        };
        let noise = rng.real(0.007, 0.021);
        Camera {
            width,
            height,
            to_scene,
            to_photo: to_scene.inverse(),
            light,
            noise,
        }
    }

    /// Width and height of the photos in pixels.
    pub fn size(&self) -> (u32, u32) {
        (self.width, self.height)
    }

    /// The part of the scene that a photo of this size shows at every possible tilt.
    pub fn always_seen(width: u32, height: u32) -> Rect {
        let off = (MARGIN_PART + TILT_PART) * width as f32;
        let far = (MARGIN_PART - TILT_PART) * width as f32;
        Rect::new(off, off, width as f32 + far, height as f32 + far)
    }

    /// Width and height of the scene that a photo of this size needs, in pixels.
    pub fn scene_size(width: u32, height: u32) -> (usize, usize) {
        let margins = (2.0 * MARGIN_PART * width as f32).ceil() as usize;
        (width as usize + margins, height as usize + margins)
    }

    /// Where the corners of a rectangle of the scene are in the photo, to a tenth of a pixel. Corners outside the photo
    /// are moved to its edge.
    pub fn corners(&self, area: Rect) -> Corners {
        let points = [
            (area.x0, area.y0),
            (area.x1, area.y0),
            (area.x1, area.y1),
            (area.x0, area.y1),
        ];
        points.map(|(x, y)| {
            let [x, y] = self.to_photo.apply(f64::from(x), f64::from(y));
            let tenth = |at: f64, max: u32| ((at * 10.0).round() / 10.0).clamp(0.0, f64::from(max)) as f32;
            [tenth(x, self.width), tenth(y, self.height)]
        })
    }

    /// About how much of a rectangle of the scene is in the photo, from 0 to 1.
    pub fn shown(&self, area: Rect) -> f32 {
        let corners = [(area.x0, area.y0), (area.x1, area.y1)];
        let [[left, top], [right, bottom]] =
            corners.map(|(x, y)| self.to_photo.apply(f64::from(x), f64::from(y)));
        let part = |from: f64, to: f64, end: u32| {
            let inside = to.min(f64::from(end)) - from.max(0.0);
            (inside / (to - from)).clamp(0.0, 1.0)
        };
        (part(left, right, self.width) * part(top, bottom, self.height)) as f32
    }

    /// Takes the photo of `scene`. Returns the photo's rows from the top, three bytes per pixel.
    pub fn take(&self, rng: &mut Rng, scene: &Canvas) -> Vec<u8> {
        let (width, height) = (self.width as usize, self.height as usize);
        let mut photo = vec![0; width * height * 3];
        let (across, down) = (1.0 / width as f32, 1.0 / height as f32);
        let view = View::new(&self.to_scene, scene);
        for (y, row) in photo.chunks_exact_mut(width * 3).enumerate() {
            let y = y as f32 + 0.5;
            let mut x = 0.5;
            for pixel in row.as_chunks_mut::<3>().0 {
                let light = self.light.at(x * across - 0.5, y * down - 0.5);
                let seen = view.sample(x, y);
                let grain = self.grain(rng);
                let value = |part: usize| (seen[part] * (light * self.light.tint[part]) + grain[part]) as u8;
                pixel.copy_from_slice(&[value(0), value(1), value(2)]);
                x += 1.0;
            }
        }
        photo
    }

    /// The noise of one pixel: mostly in its brightness, a little in its colour. The brightness noise is the sum of
    /// four bytes of one random `u64`, which is close enough to a normal distribution.
    fn grain(&self, rng: &mut Rng) -> [f32; 3] {
        let word = rng.word();
        // The multiplication sums every second byte into the top 16 bits.
        let sum = (word & 0x00FF_00FF_00FF_00FF).wrapping_mul(0x0001_0001_0001_0001) >> 48;
        let common = sum as f32 - 637.5;
        let own = |byte: u32| (common + f32::from((word >> byte) as u8)) * self.noise;
        [own(8), own(24), own(40)]
    }
}

/// The scene's pixels, and the transformation from the photo to the scene.
struct View<'a> {
    map: [f32; 9],
    pixels: &'a [u8],
    width: usize,
    /// The last column and row of the scene whose pixels still have a right and a lower neighbour.
    last: (f32, f32),
}

impl View<'_> {
    fn new<'a>(to_scene: &Homography, scene: &'a Canvas) -> View<'a> {
        let last = (
            scene.width().saturating_sub(2) as f32,
            scene.height().saturating_sub(2) as f32,
        );
        View {
            map: to_scene.0.map(|part| part as f32),
            pixels: scene.pixels(),
            width: scene.width(),
            last,
        }
    }

    /// The scene's colour at a point of the photo, interpolated from the four nearest pixels.
    #[inline(always)]
    fn sample(&self, x: f32, y: f32) -> [f32; 3] {
        let [a, b, c, d, e, f, g, h, i] = self.map;
        let depth = 1.0 / (g * x + h * y + i);
        let sx = ((a * x + b * y + c) * depth - 0.5).clamp(0.0, self.last.0);
        let sy = ((d * x + e * y + f) * depth - 0.5).clamp(0.0, self.last.1);
        let (left, top) = (sx as u32, sy as u32);
        let (right, down) = (sx - left as f32, sy - top as f32);
        let upper = (top as usize * self.width + left as usize) * 3;
        let lower = upper + self.width * 3;
        let (Some(one), Some(two)) = (self.pair(upper), self.pair(lower)) else {
            return [0.0; 3];
        };
        // Unrolled by hand: a loop over the three colour channels takes twice as long here.
        [
            between(one[0], one[3], two[0], two[3], right, down),
            between(one[1], one[4], two[1], two[4], right, down),
            between(one[2], one[5], two[2], two[5], right, down),
        ]
    }

    /// The RGB bytes of two neighbouring pixels in a row, starting at the byte offset `at`.
    #[inline(always)]
    fn pair(&self, at: usize) -> Option<&[u8; 6]> {
        self.pixels.get(at..)?.first_chunk()
    }
}

#[inline(always)]
fn between(one: u8, right_one: u8, two: u8, right_two: u8, right: f32, down: f32) -> f32 {
    let (one, two) = (f32::from(one), f32::from(two));
    let above = one + (f32::from(right_one) - one) * right;
    let below = two + (f32::from(right_two) - two) * right;
    above + (below - above) * down
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_in_the_scene_is_where_its_box_says() {
        for seed in 0..8 {
            let mut rng = Rng::of_photo(seed, 1);
            let (width, height) = (800, 600);
            let camera = Camera::new(&mut rng, width, height);
            let (sw, sh) = Camera::scene_size(width, height);
            let mut scene = Canvas::new(sw, sh, [0, 0, 0]);
            let mark = Rect::new(300.0, 400.0, 360.0, 430.0);
            scene.fill_flat(mark, [255, 255, 255]);
            let photo = camera.take(&mut rng, &scene);
            let bright: Vec<(f32, f32)> = (0..height as usize)
                .flat_map(|y| (0..width as usize).map(move |x| (x, y)))
                .filter(|(x, y)| photo[(y * width as usize + x) * 3 + 1] > 110)
                .map(|(x, y)| (x as f32 + 0.5, y as f32 + 0.5))
                .collect();
            let count = bright.len() as f32;
            let mean = |of: fn(&(f32, f32)) -> f32| bright.iter().map(of).sum::<f32>() / count;
            let corners = camera.corners(mark);
            let middle = |axis: usize| corners.iter().map(|c| c[axis]).sum::<f32>() / 4.0;
            assert!((mean(|p| p.0) - middle(0)).abs() < 0.6, "seed {seed}: x");
            assert!((mean(|p| p.1) - middle(1)).abs() < 0.6, "seed {seed}: y");
            assert!(
                (1500.0..2100.0).contains(&count),
                "seed {seed}: {count} bright pixels"
            );
        }
    }

    #[test]
    fn what_is_always_seen_is_in_the_photo() {
        for seed in 0..200 {
            let camera = Camera::new(&mut Rng::of_photo(seed, 1), 1600, 1200);
            let seen = Camera::always_seen(1600, 1200);
            for (x, y) in [
                (seen.x0, seen.y0),
                (seen.x1, seen.y0),
                (seen.x1, seen.y1),
                (seen.x0, seen.y1),
            ] {
                let [px, py] = camera.to_photo.apply(f64::from(x), f64::from(y));
                assert!(
                    (0.0..=1600.0).contains(&px) && (0.0..=1200.0).contains(&py),
                    "seed {seed}: {px},{py}"
                );
            }
        }
    }
}
