//! The front edges of shelves, where the price tags are. They divide a photo into rows. Start with [`Edges::of_tags`].

use super::tilt::Rect;

/// A tag is on the same edge as the next tag above it if it is at most this many tag heights lower.
const WITHIN_EDGE: f64 = 1.5;
/// Minimum distance between two edges, as a fraction of the median distance. If two edges are closer, the edge with
/// fewer tags is dropped: its tags may be texts on packs that look like prices.
const LEAST_DISTANCE: f64 = 0.6;
/// Text within this many tag heights of an edge is on the edge and not on a pack.
const STRIP: f64 = 1.2;

/// Maximum height that the contents of one row span, as a fraction of the median distance between edges. A taller row
/// may contain an edge that was missed.
const HIGH_ROW: f64 = 1.0;
/// Minimum free space between two rows, as a fraction of the median distance between edges.
const BETWEEN_ROWS: f64 = 0.3;

/// The boundaries between the rows of a photo. Row 0 is above the first one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Edges {
    /// The y coordinate of each shelf edge on the straightened photo, from top to bottom.
    levels: Vec<f64>,
    /// How far above and below its middle an edge reaches.
    reach: f64,
}

impl Edges {
    /// The edges on which price tags are.
    pub fn of_tags(tags: &[Rect]) -> Edges {
        let height = median(tags.iter().map(Rect::height)).unwrap_or(0.0);
        let mut levels: Vec<f64> = tags.iter().map(Rect::y).collect();
        levels.sort_by(f64::total_cmp);
        let mut edges: Vec<(usize, f64)> = levels
            .chunk_by(|one, next| next - one <= WITHIN_EDGE * height)
            .map(|edge| (edge.len(), edge.iter().sum::<f64>() / edge.len() as f64))
            .collect();
        let usual = usual_distance(&edges.iter().map(|edge| edge.1).collect::<Vec<_>>()).unwrap_or(0.0);
        // Sort by number of tags, most first: if two edges are too close, the one with more tags is kept.
        edges.sort_by(|one, other| other.0.cmp(&one.0).then(one.1.total_cmp(&other.1)));
        let mut levels: Vec<f64> = Vec::new();
        for (_, level) in edges {
            if levels
                .iter()
                .all(|other| (other - level).abs() >= LEAST_DISTANCE * usual)
            {
                levels.push(level);
            }
        }
        levels.sort_by(f64::total_cmp);
        Edges {
            levels,
            reach: STRIP * height,
        }
    }

    /// Finds the boundaries between rows without using price tags. A boundary lies in the middle of each empty
    /// horizontal strip that is more than `least` pixels tall.
    pub fn between(things: &[Rect], least: f64) -> Edges {
        let mut spans: Vec<(f64, f64)> = things.iter().map(|thing| (thing.top, thing.bottom)).collect();
        spans.sort_by(|one, other| one.0.total_cmp(&other.0));
        let mut levels = Vec::new();
        let mut bottom = spans.first().map_or(0.0, |first| first.1);
        for (top, end) in spans {
            if top - bottom > least {
                levels.push((top + bottom) / 2.0);
            }
            bottom = bottom.max(end);
        }
        Edges { levels, reach: 0.0 }
    }

    /// Adds edges on which no tag was read: splits each row that is too tall at the empty strips between its contents.
    pub fn add_missing(&mut self, things: &[Rect]) {
        let Some(usual) = usual_distance(&self.levels) else {
            return;
        };
        let missing = |row: usize| {
            let here: Vec<Rect> = things
                .iter()
                .filter(|thing| self.row(thing) == row)
                .copied()
                .collect();
            let all = here.iter().copied().reduce(Rect::union).unwrap_or_default();
            if all.height() > HIGH_ROW * usual {
                Edges::between(&here, BETWEEN_ROWS * usual).levels
            } else {
                Vec::new()
            }
        };
        let missing: Vec<f64> = (0..self.most_rows()).flat_map(missing).collect();
        self.levels.extend(missing);
        self.levels.sort_by(f64::total_cmp);
    }

    /// The heights of the edges from the top.
    pub fn levels(&self) -> &[f64] {
        &self.levels
    }

    /// The maximum number of rows: one above each shelf edge, and one below the last.
    pub fn most_rows(&self) -> usize {
        self.levels.len() + 1
    }

    /// The row of a thing that stands between two edges.
    pub fn row(&self, thing: &Rect) -> usize {
        self.levels.partition_point(|level| *level < thing.y())
    }

    /// The row whose products a price tag is for: the one above the tag's edge.
    pub fn row_of_tag(&self, tag: &Rect) -> usize {
        self.levels.partition_point(|level| *level + self.reach < tag.y())
    }

    /// True if `thing` is on an edge.
    pub fn has(&self, thing: &Rect) -> bool {
        self.levels
            .iter()
            .any(|level| (level - thing.y()).abs() <= self.reach)
    }

    /// True if two things are on the same edge.
    pub fn are_on_one(&self, one: &Rect, other: &Rect) -> bool {
        let is_on = |level: &f64, thing: &Rect| (level - thing.y()).abs() <= self.reach;
        self.levels
            .iter()
            .any(|level| is_on(level, one) && is_on(level, other))
    }

    /// The top and the bottom of the space between a row's edges. Each is `None` if the photo does not show that edge.
    pub fn around(&self, row: usize) -> (Option<f64>, Option<f64>) {
        let above = row.checked_sub(1).and_then(|row| self.levels.get(row));
        let below = self.levels.get(row);
        (
            above.map(|level| level + self.reach),
            below.map(|level| level - self.reach),
        )
    }
}

/// The median distance between neighbouring edges. Of two middle values, it is the smaller.
fn usual_distance(levels: &[f64]) -> Option<f64> {
    median(levels.windows(2).map(|pair| pair[0] - pair[1])).map(|distance| -distance)
}

/// The median; `None` if there are no numbers. Of two middle values, it is the larger.
pub fn median(numbers: impl Iterator<Item = f64>) -> Option<f64> {
    let mut numbers: Vec<f64> = numbers.collect();
    numbers.sort_by(f64::total_cmp);
    numbers.get(numbers.len() / 2).copied()
}
