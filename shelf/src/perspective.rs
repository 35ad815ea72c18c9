//! Maps between two views of a flat thing, with perspective. Start with [`Homography::fit`].

use serde::{Deserialize, Serialize};

/// The corners of a photo in fractions of its width and height, clockwise from the top left.
pub const CORNERS: [Point; 4] = [[0.0, 0.0], [1.0, 0.0], [1.0, 1.0], [0.0, 1.0]];
/// One corner of a photo is at most this many times as far from the camera as another.
const DEPTHS_MAX: f64 = 3.0;

pub type Point = [f64; 2];

/// With the numbers `a` to `h`, the point (x, y) becomes (ax + by + c, dx + ey + f) / (gx + hy + 1).
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Homography([f32; 8]);

impl Homography {
    pub fn scaling([across, down]: Point) -> Homography {
        Homography([across as f32, 0.0, 0.0, 0.0, down as f32, 0.0, 0.0, 0.0])
    }

    pub fn apply(&self, [x, y]: Point) -> Point {
        let [a, b, c, d, e, f, g, h] = self.0;
        let line = |a: f32, b: f32, c: f32| f64::from(a) * x + f64::from(b) * y + f64::from(c);
        let depth = line(g, h, 1.0);
        [line(a, b, c) / depth, line(d, e, f) / depth]
    }

    /// The same map, and then a scaling and a shift.
    #[must_use]
    pub fn moved(&self, scale: f64, [x, y]: Point) -> Homography {
        let [a, b, c, d, e, f, g, h] = self.0;
        let [s, x, y] = [scale as f32, x as f32, y as f32];
        Homography([
            s * a + x * g,
            s * b + x * h,
            s * c + x,
            s * d + y * g,
            s * e + y * h,
            s * f + y,
            g,
            h,
        ])
    }

    /// True if the point lies within the mapped [`CORNERS`].
    pub fn covers(&self, [x, y]: Point) -> bool {
        (0..4).all(|at| {
            let [from, to] = [self.apply(CORNERS[at]), self.apply(CORNERS[(at + 1) % 4])];
            (to[0] - from[0]) * (y - from[1]) >= (to[1] - from[1]) * (x - from[0])
        })
    }

    /// Fits a map by least squares. Each pair has a point within [`CORNERS`], where it should go, and its weight.
    /// Returns `None` if no camera could have that view.
    pub fn fit(pairs: &[(Point, Point, f64)]) -> Option<Homography> {
        // Small numbers keep the equations precise.
        let origin = pairs.first()?.1;
        let mut equations = [[0.0; 9]; 8];
        for &([x, y], to, weight) in pairs {
            let [u, v] = [to[0] - origin[0], to[1] - origin[1]];
            let across = [x, y, 1.0, 0.0, 0.0, 0.0, -x * u, -y * u, u];
            let down = [0.0, 0.0, 0.0, x, y, 1.0, -x * v, -y * v, v];
            for (row, sums) in equations.iter_mut().enumerate() {
                for (column, sum) in sums.iter_mut().enumerate() {
                    *sum += weight * (across[row] * across[column] + down[row] * down[column]);
                }
            }
        }
        let numbers @ [.., g, h] = solve(equations);
        let depths = CORNERS.map(|[x, y]| g * x + h * y + 1.0);
        let is_flat = depths
            .iter()
            .all(|far| depths.iter().all(|near| *far < DEPTHS_MAX * near));
        let map = Homography(numbers.map(|number| number as f32)).moved(1.0, origin);
        (is_flat && map.covers(map.apply([0.5; 2]))).then_some(map)
    }
}

/// Gaussian elimination. Normal equations are positive definite, so they need no pivoting.
fn solve(mut equations: [[f64; 9]; 8]) -> [f64; 8] {
    for at in 0..equations.len() {
        let pivot = equations[at].map(|number| number / equations[at][at]);
        for row in &mut equations {
            *row = std::array::from_fn(|column| row[column] - row[at] * pivot[column]);
        }
        equations[at] = pivot;
    }
    equations.map(|[.., solution]| solution)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn onto(corners: [Point; 4]) -> Option<Homography> {
        Homography::fit(&[0, 1, 2, 3].map(|at| (CORNERS[at], corners[at], 1.0)))
    }

    #[test]
    fn the_middle_of_a_slanted_view_is_where_its_diagonals_cross() {
        let map = onto([[1000.0, 0.0], [1300.0, 100.0], [1300.0, 300.0], [1000.0, 400.0]]).unwrap();
        assert_eq!(map.apply([0.5; 2]).map(f64::round), [1200.0, 200.0]);
        assert!(map.covers([1010.0, 50.0]) && !map.covers([1290.0, 50.0]));
    }

    #[test]
    fn a_mirror_and_a_point_are_no_views() {
        assert_eq!(onto(CORNERS.map(|[x, y]| [-x, y])), None);
        assert_eq!(onto([[5.0; 2]; 4]), None);
    }
}
