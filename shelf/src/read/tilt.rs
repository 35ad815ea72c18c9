//! Estimates the slope of the shelves on a photo. Photos are taken at an angle, so shelves rise or fall, and not all to
//! the same degree. Start with [`Tilt::of`].
//!
//! All later steps of reading a shelf work on straightened positions ([`Rect`]), where shelves are level.

use crate::geometry::Area;
use crate::seen::{Object, Word};
use crate::shelf::Shelf;

/// The steepest slope that the fit may give at [`Tilt::centre`], as rise over run. It equals about 17 degrees.
const STEEPEST: f64 = 0.3;
/// The tilt is fitted in rounds, one for each tolerance. A round ignores directions whose slope differs from the
/// current fit by more than its tolerance.
const TOLERANCES: [f64; 3] = [0.2, 0.08, 0.04];

/// A direction on the photo that is level in the shop, such as that of a line of text.
#[derive(Clone, Copy, Debug)]
pub struct Direction {
    pub y: f64,
    /// Pixels down for each pixel to the right: positive if the line falls to the right.
    pub slope: f64,
    /// The direction's weight in the fit: the square of its length in pixels. Ends are off by a few pixels, so longer
    /// lines give more precise slopes.
    pub weight: f64,
}

/// The slope of shelves: `slope` at the height of `centre`, and `change` more for each pixel further down.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Tilt {
    centre: (f64, f64),
    slope: f64,
    change: f64,
}

/// An upright rectangle on the straightened photo, in pixels.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rect {
    pub left: f64,
    pub top: f64,
    pub right: f64,
    pub bottom: f64,
}

impl Tilt {
    /// The tilt of a photo, by its lines of text and by objects of one class that stand beside each other.
    pub fn of<'a>(words: &[Word], objects: impl Iterator<Item = (&'a str, Area)> + Clone) -> Tilt {
        let lines = words.iter().map(|word| {
            let [a, b, c, d] = word.corners.map(|corner| corner.map(f64::from));
            let middle = |one: [f64; 2], other: [f64; 2]| [0, 1].map(|axis| (one[axis] + other[axis]) / 2.0);
            (middle(a, d), middle(b, c))
        });
        let feet: Vec<(&str, [f64; 2], f64)> = objects
            .clone()
            .map(|(class, area)| {
                let foot = [
                    f64::from(area.left).midpoint(f64::from(area.right)),
                    f64::from(area.bottom),
                ];
                (class, foot, f64::from(area.height()))
            })
            .collect();
        let pairs = feet.iter().filter_map(|(class, foot, height)| {
            let beside = feet.iter().filter(|(other, at, _)| {
                other == class && at[0] > foot[0] && (at[1] - foot[1]).abs() < height / 2.0
            });
            let next = beside.min_by(|one, other| one.1[0].total_cmp(&other.1[0]))?;
            Some((*foot, next.1))
        });
        let directions = lines
            .chain(pairs)
            .filter(|(from, to)| to[0] > from[0])
            .map(|(from, to)| Direction {
                y: f64::midpoint(from[1], to[1]),
                slope: (to[1] - from[1]) / (to[0] - from[0]),
                weight: (to[0] - from[0]) * (to[0] - from[0]),
            });
        let places = words
            .iter()
            .map(|word| Area::around(&word.corners))
            .chain(objects.map(|(_, area)| area));
        let (x, y) = places.reduce(Area::union).unwrap_or_default().centre();
        Tilt::fit((f64::from(x), f64::from(y)), &directions.collect::<Vec<_>>())
    }

    /// The tilt by a shelf's whole packs and its tags.
    pub fn of_shelf(shelf: &Shelf) -> Tilt {
        let packs = shelf
            .facings
            .iter()
            .filter(|facing| !facing.is_cut)
            .map(|facing| (Object::PRODUCT, facing.area));
        Tilt::of(
            &[],
            packs.chain(shelf.tags.iter().map(|tag| (Object::TAG, tag.area))),
        )
    }

    /// The tilt that fits most of the directions. `centre` is the point that straightening does not move.
    pub fn fit(centre: (f64, f64), directions: &[Direction]) -> Tilt {
        let mut tilt = Tilt {
            centre,
            ..Tilt::default()
        };
        for tolerance in TOLERANCES {
            let fits = |one: &&Direction| (one.slope - tilt.slope_at(one.y)).abs() <= tolerance;
            let fitting: Vec<Direction> = directions.iter().filter(fits).copied().collect();
            tilt = tilt.least_squares(&fitting);
        }
        tilt
    }

    fn least_squares(self, directions: &[Direction]) -> Tilt {
        let sum =
            |of: &dyn Fn(&Direction) -> f64| directions.iter().map(|one| one.weight * of(one)).sum::<f64>();
        let all = sum(&|_| 1.0);
        if all <= 0.0 {
            return self;
        }
        let (y, slope) = (sum(&|one| one.y) / all, sum(&|one| one.slope) / all);
        let spread = sum(&|one| (one.y - y) * (one.y - y));
        let common = sum(&|one| (one.y - y) * (one.slope - slope));
        // If all directions are at one height, they do not show how the slope changes with height. Assume no change
        // then.
        let least_spread = all * 100.0 * 100.0;
        let change = common / spread.max(least_spread);
        Tilt {
            slope: (slope + change * (self.centre.1 - y)).clamp(-STEEPEST, STEEPEST),
            change,
            ..self
        }
    }

    fn slope_at(&self, y: f64) -> f64 {
        self.slope + self.change * (y - self.centre.1)
    }

    /// Where a point of the photo is on the straightened photo.
    pub fn straighten(&self, [x, y]: [f64; 2]) -> (f64, f64) {
        let (across, down) = (x - self.centre.0, y - self.centre.1);
        let stretch = (1.0 + self.change * across).max(0.2);
        (
            x + self.slope * down,
            self.centre.1 + (down - self.slope * across) / stretch,
        )
    }

    /// Where a point of the straightened photo is on the photo.
    fn tilted(&self, x: f64, y: f64) -> (f64, f64) {
        let x = x - self.slope * (y - self.centre.1);
        (x, y + self.slope_at(y) * (x - self.centre.0))
    }

    /// The straightened rectangle of an object with these corners, clockwise from the top left.
    pub fn spot(&self, corners: &[[i32; 2]; 4]) -> Rect {
        let [a, b, c, d] = corners.map(|[x, y]| self.straighten([f64::from(x), f64::from(y)]));
        Rect {
            left: (a.0 + d.0) / 2.0,
            top: (a.1 + b.1) / 2.0,
            right: (b.0 + c.0) / 2.0,
            bottom: (c.1 + d.1) / 2.0,
        }
    }

    /// The smallest upright rectangle of the photo that contains `rect`.
    pub fn area(&self, rect: Rect) -> Area {
        let corners = [
            (rect.left, rect.top),
            (rect.right, rect.top),
            (rect.right, rect.bottom),
            (rect.left, rect.bottom),
        ];
        Area::around(&corners.map(|(x, y)| {
            let (x, y) = self.tilted(x, y);
            [x.round() as i32, y.round() as i32]
        }))
    }
}

impl Rect {
    pub fn width(&self) -> f64 {
        self.right - self.left
    }

    pub fn height(&self) -> f64 {
        self.bottom - self.top
    }

    /// The centre, from the left.
    pub fn x(&self) -> f64 {
        (self.left + self.right) / 2.0
    }

    /// The centre, from the top.
    pub fn y(&self) -> f64 {
        (self.top + self.bottom) / 2.0
    }

    /// The rectangle's size in square pixels.
    pub fn size(&self) -> f64 {
        self.width() * self.height()
    }

    /// True if the centre of `other` is in this rectangle.
    pub fn contains(&self, other: &Rect) -> bool {
        (self.left..=self.right).contains(&other.x()) && (self.top..=self.bottom).contains(&other.y())
    }

    /// True if the two rectangles overlap horizontally by at least half of the smaller width, at whatever heights.
    pub fn shares_column(&self, other: &Rect) -> bool {
        let both = -self.space_to(other);
        both > 0.0 && both >= self.width().min(other.width()) / 2.0
    }

    /// The horizontal space between two rectangles; negative if they overlap.
    pub fn space_to(&self, other: &Rect) -> f64 {
        self.left.max(other.left) - self.right.min(other.right)
    }

    #[must_use]
    pub fn union(self, other: Rect) -> Rect {
        Rect {
            left: self.left.min(other.left),
            top: self.top.min(other.top),
            right: self.right.max(other.right),
            bottom: self.bottom.max(other.bottom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_photo_taken_at_an_angle_is_straightened() {
        // Shelves rise by 5 % at the top of the photo and fall by 15 % at its bottom.
        let slope = |y: f64| -0.05 + 0.2 * y / 1200.0;
        let lines = (0..13).map(|at| f64::from(at) * 100.0);
        let mut directions: Vec<Direction> = lines
            .map(|y| Direction {
                y,
                slope: slope(y),
                weight: 100.0,
            })
            .collect();
        // A word that is printed across the pack.
        directions.push(Direction {
            y: 300.0,
            slope: 0.8,
            weight: 500.0,
        });
        let tilt = Tilt::fit((800.0, 600.0), &directions);
        for level in [50.0, 400.0, 1100.0] {
            for x in [0.0, 300.0, 1600.0] {
                let (_, y) = tilt.straighten([x, level + slope(level) * (x - 800.0)]);
                assert!((y - level).abs() < 0.01, "{level} became {y} at {x}");
            }
        }
        let area = Area::from([700, 500, 800, 700]);
        let spot = tilt.spot(&[[700, 500], [800, 500], [800, 700], [700, 700]]);
        let back = tilt.area(spot);
        assert!(
            (back.left - area.left).abs() <= 12 && (back.bottom - area.bottom).abs() <= 12,
            "{back:?}"
        );
    }

    #[test]
    fn without_directions_a_photo_is_taken_as_level() {
        let tilt = Tilt::fit((0.0, 0.0), &[]);
        let corners = [[7, 8], [9, 8], [9, 10], [7, 10]];
        assert_eq!(tilt.area(tilt.spot(&corners)), Area::around(&corners));
        assert_eq!(tilt.straighten([3.0, 4.0]), (3.0, 4.0));
    }
}
