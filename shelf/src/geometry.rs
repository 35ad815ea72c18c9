//! Positions on photos.

use serde::{Deserialize, Deserializer, Serialize};

/// An axis-aligned rectangle, in pixels. (0, 0) is the top left corner of the photo after it was turned upright. In
/// JSON the rectangle is `[left, top, right, bottom]`. Fractions of pixels are rounded when it is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(into = "[i32; 4]")]
pub struct Area {
    pub left: i32,
    pub top: i32,
    pub right: i32,
    pub bottom: i32,
}

impl<'de> Deserialize<'de> for Area {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Area, D::Error> {
        if from.is_human_readable() {
            <[f64; 4]>::deserialize(from).map(|sides| Area::from(sides.map(pixel)))
        } else {
            <[i32; 4]>::deserialize(from).map(Area::from)
        }
    }
}

/// The nearest whole pixel.
pub(crate) fn pixel(position: f64) -> i32 {
    position.round() as i32
}

impl From<[i32; 4]> for Area {
    fn from([left, top, right, bottom]: [i32; 4]) -> Area {
        Area {
            left,
            top,
            right,
            bottom,
        }
    }
}

impl From<Area> for [i32; 4] {
    fn from(area: Area) -> [i32; 4] {
        [area.left, area.top, area.right, area.bottom]
    }
}

impl Area {
    /// The smallest upright rectangle around four corners.
    pub fn around(corners: &[[i32; 2]; 4]) -> Area {
        let [x, y] = [0, 1].map(|axis| corners.map(|corner| corner[axis]));
        let (min, max) = (
            |of: [i32; 4]| of.into_iter().fold(i32::MAX, i32::min),
            |of: [i32; 4]| of.into_iter().fold(i32::MIN, i32::max),
        );
        Area {
            left: min(x),
            top: min(y),
            right: max(x),
            bottom: max(y),
        }
    }

    pub fn width(self) -> i32 {
        self.right.saturating_sub(self.left)
    }

    pub fn height(self) -> i32 {
        self.bottom.saturating_sub(self.top)
    }

    /// The centre, rounded towards (0, 0).
    pub fn centre(self) -> (i32, i32) {
        (self.left.midpoint(self.right), self.top.midpoint(self.bottom))
    }

    /// The width and height that both rectangles share. Each is negative if there is that much space between them.
    pub fn shared(self, other: Area) -> [f64; 2] {
        [
            f64::from(self.right.min(other.right)) - f64::from(self.left.max(other.left)),
            f64::from(self.bottom.min(other.bottom)) - f64::from(self.top.max(other.top)),
        ]
    }

    /// The fraction of this rectangle that `other` covers, 0 to 1.
    pub fn covered_by(self, other: Area) -> f64 {
        let [width, height] = self.shared(other).map(|side| side.max(0.0));
        width * height / (f64::from(self.width()) * f64::from(self.height())).max(1.0)
    }

    /// How far the middles of the two lower sides are apart, across plus down.
    pub fn distance(self, other: Area) -> u32 {
        self.centre()
            .0
            .abs_diff(other.centre().0)
            .saturating_add(self.bottom.abs_diff(other.bottom))
    }

    /// The smallest rectangle that contains both.
    #[must_use]
    pub fn union(self, other: Area) -> Area {
        Area {
            left: self.left.min(other.left),
            top: self.top.min(other.top),
            right: self.right.max(other.right),
            bottom: self.bottom.max(other.bottom),
        }
    }
}

/// An affine map between positions on two photos of the same flat thing.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Transform {
    /// The linear part, a 2×2 matrix. Its columns are the images of the unit vectors to the right and down.
    linear: [[f64; 2]; 2],
    /// What (0, 0) becomes.
    shift: [f64; 2],
}

impl Transform {
    /// A map that scales by `scale`, and rotates so that a horizontal line falls by `slope` for each pixel to the
    /// right.
    pub fn similarity(scale: f64, slope: f64) -> Transform {
        Transform {
            linear: [[scale, -scale * slope], [scale * slope, scale]],
            shift: [0.0; 2],
        }
    }

    /// The same map, and then a shift.
    #[must_use]
    pub fn shifted(&self, by: [f64; 2]) -> Transform {
        Transform {
            linear: self.linear,
            shift: [self.shift[0] + by[0], self.shift[1] + by[1]],
        }
    }

    /// The same map, and then `next`.
    #[must_use]
    pub fn then(&self, next: &Transform) -> Transform {
        let [[a, b], [c, d]] = self.linear;
        Transform {
            linear: next.linear.map(|[x, y]| [x * a + y * c, x * b + y * d]),
            shift: next.apply(self.shift),
        }
    }

    pub fn apply(&self, [x, y]: [f64; 2]) -> [f64; 2] {
        let [[a, b], [c, d]] = self.linear;
        [a * x + b * y + self.shift[0], c * x + d * y + self.shift[1]]
    }

    /// The factor by which this map scales the width of a horizontal line.
    pub fn scale(&self) -> f64 {
        self.linear[0][0]
    }

    /// The factors by which this map scales widths and heights.
    #[inline]
    pub fn scales(&self) -> [f64; 2] {
        [self.linear[0][0], self.linear[1][1]]
    }

    /// The inverse map; `None` if this map mirrors, or shrinks areas to less than a hundredth.
    pub fn inverse(&self) -> Option<Transform> {
        let [[a, b], [c, d]] = self.linear;
        let area = a * d - b * c;
        let back = Transform {
            linear: [[d / area, -b / area], [-c / area, a / area]],
            shift: [0.0; 2],
        };
        let start = back.apply(self.shift);
        (area > 0.01).then(|| back.shifted([-start[0], -start[1]]))
    }

    /// Fits a map that brings the first point of each pair nearest to the second one, by least squares. Two imaginary
    /// points regularise the fit towards the linear part of `self`: one lies `stiffness` pixels to the right of the
    /// centre of the real points, and the other as far below it.
    #[must_use]
    pub fn fit(&self, pairs: impl Iterator<Item = [[f64; 2]; 2]> + Clone, stiffness: f64) -> Transform {
        let (mut count, mut from, mut to) = (0.0, [0.0; 2], [0.0; 2]);
        for [a, b] in pairs.clone() {
            count += 1.0;
            from = [from[0] + a[0], from[1] + a[1]];
            to = [to[0] + b[0], to[1] + b[1]];
        }
        let (from, to) = (
            from.map(|sum| sum / f64::max(count, 1.0)),
            to.map(|sum| sum / f64::max(count, 1.0)),
        );
        let (mut xx, mut xy, mut yy) = (stiffness * stiffness, 0.0, stiffness * stiffness);
        let mut errors = [[0.0; 2]; 2];
        for [a, b] in pairs {
            let [x, y] = [a[0] - from[0], a[1] - from[1]];
            xx += x * x;
            xy += x * y;
            yy += y * y;
            for (axis, error) in errors.iter_mut().enumerate() {
                let off = b[axis] - to[axis] - self.linear[axis][0] * x - self.linear[axis][1] * y;
                *error = [error[0] + off * x, error[1] + off * y];
            }
        }
        let area = xx * yy - xy * xy;
        let mut linear = self.linear;
        for (row, [x, y]) in linear.iter_mut().zip(errors) {
            row[0] += (x * yy - y * xy) / area;
            row[1] += (y * xx - x * xy) / area;
        }
        let fitted = Transform {
            linear,
            shift: [0.0; 2],
        };
        let middle = fitted.apply(from);
        fitted.shifted([to[0] - middle[0], to[1] - middle[1]])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POINTS: [[f64; 2]; 4] = [[10.0, 20.0], [900.0, 30.0], [880.0, 700.0], [20.0, 650.0]];

    #[test]
    fn a_map_is_found_from_the_points_that_it_moved() {
        let turned = Transform::similarity(1.25, 0.1).shifted([300.0, -40.0]);
        let pairs = POINTS.map(|point| [point, turned.apply(point)]);
        let found = Transform::similarity(1.0, 0.0).fit(pairs.into_iter(), 0.001);
        let back = found.inverse().unwrap();
        for [from, to] in pairs {
            for (found, expected) in [
                (found.apply(from), to),
                (back.apply(to), from),
                (found.then(&back).apply(to), to),
            ] {
                assert!(
                    (0..2).all(|axis| (found[axis] - expected[axis]).abs() < 0.01),
                    "{found:?} {expected:?}"
                );
            }
        }
    }

    #[test]
    fn a_single_point_moves_a_map_and_keeps_its_shape() {
        let start = Transform::similarity(2.0, 0.0);
        let found = start.fit([[[10.0, 10.0], [50.0, 60.0]]].into_iter(), 1.0);
        assert_eq!(found, start.shifted([30.0, 40.0]));
    }
}
