//! Scores how much of the text on a rendered photo a recogniser has read. Start with [`score`].
//!
//! Each read word is compared with at most one printed word, chosen by position: the boxes with the largest overlap are
//! paired first, and no word is used twice. A correct word in the wrong place does not count. A recogniser may join
//! several words into one line without losing points: such a line is split at its spaces, and each word gets a part of
//! the box in proportion to its length.

use serde::{Deserialize, Serialize};

use super::truth::{Corners, Truth, WordKind};

/// Least overlap of the boxes of a read and a printed word for the two to be paired, as a fraction of the smaller box.
pub const LEAST_OVERLAP: f64 = 0.5;

/// A word or a line of words that a recogniser has read.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReadWord {
    pub text: String,
    /// The recogniser's confidence in the word, from 0 to 1. The score does not use it.
    pub confidence: f32,
    #[serde(rename = "box")]
    pub corners: Corners,
}

impl From<(String, f32, Corners)> for ReadWord {
    fn from((text, confidence, corners): (String, f32, Corners)) -> ReadWord {
        ReadWord {
            text,
            confidence,
            corners,
        }
    }
}

/// How many printed words of one kind a recogniser found.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WordCounts {
    pub printed: u64,
    /// Words read correctly, ignoring upper and lower case.
    pub exact: u64,
    /// Words read with at most one letter wrong, missing or added. Includes the exact ones.
    pub near: u64,
}

impl WordCounts {
    /// The fraction of the printed words that was read exactly, from 0 to 1; `None` if nothing was printed.
    pub fn exact_share(&self) -> Option<f64> {
        (self.printed > 0).then(|| self.exact as f64 / self.printed as f64)
    }

    /// The fraction of the printed words that was read with at most one wrong letter, from 0 to 1; `None` if nothing
    /// was printed.
    pub fn near_share(&self) -> Option<f64> {
        (self.printed > 0).then(|| self.near as f64 / self.printed as f64)
    }

    fn add(&mut self, other: WordCounts) {
        self.printed += other.printed;
        self.exact += other.exact;
        self.near += other.near;
    }
}

/// The score of one photo, or the sum over several.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Score {
    pub brands: WordCounts,
    pub variants: WordCounts,
    /// How many of the printed prices were found. A decimal comma that was read as a point counts as one wrong letter.
    pub prices: WordCounts,
    /// How many recognised words could not be paired with a printed word by position. A misread word in the right place
    /// does not count here.
    pub strangers: u64,
}

impl Score {
    /// Adds the score of another photo.
    pub fn add(&mut self, other: &Score) {
        self.brands.add(other.brands);
        self.variants.add(other.variants);
        self.prices.add(other.prices);
        self.strangers += other.strangers;
    }

    /// `None` for words that do not count.
    fn of(&mut self, kind: WordKind) -> Option<&mut WordCounts> {
        match kind {
            WordKind::Brand => Some(&mut self.brands),
            WordKind::Variant => Some(&mut self.variants),
            WordKind::Price => Some(&mut self.prices),
            WordKind::Aside => None,
        }
    }
}

/// Compares the read words with the printed ones. Words whose box is smaller than a pixel or not finite match none.
pub fn score(truth: &Truth, read: &[ReadWord]) -> Score {
    let read: Vec<ReadWord> = read.iter().flat_map(cut_at_spaces).collect();
    let mut pairs: Vec<(f64, usize, usize)> = Vec::new();
    for (printed_at, printed) in truth.words.iter().enumerate() {
        for (read_at, word) in read.iter().enumerate() {
            if let Some(overlap) = overlap(&printed.corners, &word.corners) {
                pairs.push((overlap, printed_at, read_at));
            }
        }
    }
    pairs.sort_by(|a, b| b.0.total_cmp(&a.0).then((a.1, a.2).cmp(&(b.1, b.2))));
    let mut reading_of: Vec<Option<&str>> = vec![None; truth.words.len()];
    let mut used = vec![false; read.len()];
    for (_, printed_at, read_at) in pairs {
        if reading_of[printed_at].is_none() && !used[read_at] {
            reading_of[printed_at] = Some(&read[read_at].text);
            used[read_at] = true;
        }
    }
    let mut score = Score {
        strangers: used.iter().filter(|used| !**used).count() as u64,
        ..Score::default()
    };
    for (printed, reading) in truth.words.iter().zip(reading_of) {
        let Some(found) = score.of(printed.kind) else {
            continue;
        };
        found.printed += 1;
        if let Some(reading) = reading {
            let off = edit_distance(&plain(&printed.text), &plain(reading));
            found.exact += u64::from(off == 0);
            found.near += u64::from(off <= 1);
        }
    }
    score
}

fn plain(text: &str) -> String {
    text.trim().to_uppercase()
}

/// Splits a read line into its words, each with its part of the line's box.
fn cut_at_spaces(line: &ReadWord) -> Vec<ReadWord> {
    let letters: Vec<char> = line.text.trim().chars().collect();
    let all = letters.len().max(1) as f32;
    let [a, b, c, d] = line.corners;
    let along = |from: [f32; 2], to: [f32; 2], part: f32| {
        [0, 1].map(|axis| from[axis] + (to[axis] - from[axis]) * part)
    };
    let mut at = 0;
    let mut words = Vec::new();
    for word in letters.split(|letter| letter.is_whitespace()) {
        let (start, end) = (at as f32 / all, (at + word.len()) as f32 / all);
        at += word.len() + 1;
        if !word.is_empty() {
            let corners = [
                along(a, b, start),
                along(a, b, end),
                along(d, c, end),
                along(d, c, start),
            ];
            words.push(ReadWord {
                text: word.iter().collect(),
                confidence: line.confidence,
                corners,
            });
        }
    }
    words
}

/// The intersection of two boxes as a fraction of their union. `None` if the intersection covers less than
/// [`LEAST_OVERLAP`] of the smaller box.
fn overlap(one: &Corners, other: &Corners) -> Option<f64> {
    let one = polygon(one)?;
    let other = polygon(other)?;
    let common = area(&clip(&one, &other)).abs();
    let (size_one, size_other) = (area(&one), area(&other));
    (common >= LEAST_OVERLAP * size_one.min(size_other)).then(|| common / (size_one + size_other - common))
}

/// The corners of a box in the order that makes the area positive; `None` if the box is smaller than a pixel.
fn polygon(corners: &Corners) -> Option<Vec<[f64; 2]>> {
    let mut points: Vec<[f64; 2]> = corners.iter().map(|c| c.map(f64::from)).collect();
    let size = area(&points);
    if size < 0.0 {
        points.reverse();
    }
    (size.is_finite() && size.abs() >= 1.0).then_some(points)
}

/// The area of a polygon. It is positive if the points run clockwise on the screen.
fn area(points: &[[f64; 2]]) -> f64 {
    let next = points.iter().cycle().skip(1);
    points
        .iter()
        .zip(next)
        .map(|(p, q)| p[0] * q[1] - q[0] * p[1])
        .sum::<f64>()
        / 2.0
}

/// The part of `shape` inside the convex polygon `window` (the Sutherland–Hodgman algorithm).
fn clip(shape: &[[f64; 2]], window: &[[f64; 2]]) -> Vec<[f64; 2]> {
    let mut left = shape.to_vec();
    for (from, to) in window.iter().zip(window.iter().cycle().skip(1)) {
        let side = |p: &[f64; 2]| (to[0] - from[0]) * (p[1] - from[1]) - (to[1] - from[1]) * (p[0] - from[0]);
        let before = std::mem::take(&mut left);
        for (p, q) in before.iter().zip(before.iter().cycle().skip(1)) {
            let (at_p, at_q) = (side(p), side(q));
            if at_p >= 0.0 {
                left.push(*p);
            }
            if (at_p >= 0.0) != (at_q >= 0.0) {
                let part = at_p / (at_p - at_q);
                left.push([p[0] + (q[0] - p[0]) * part, p[1] + (q[1] - p[1]) * part]);
            }
        }
    }
    left
}

/// The Levenshtein distance: how many letters must be changed, added or removed to turn one word into the other.
pub fn edit_distance(one: &str, other: &str) -> usize {
    let other: Vec<char> = other.chars().collect();
    let mut row: Vec<usize> = (0..=other.len()).collect();
    for (at, letter) in one.chars().enumerate() {
        let mut diagonal = at;
        let mut left = at + 1;
        for (cell, against) in row.iter_mut().skip(1).zip(&other) {
            let changed = diagonal + usize::from(letter != *against);
            diagonal = *cell;
            left = changed.min(diagonal + 1).min(left + 1);
            *cell = left;
        }
        if let Some(first) = row.first_mut() {
            *first = at + 1;
        }
    }
    row.last().copied().unwrap_or(0)
}

#[cfg(test)]
mod tests;
