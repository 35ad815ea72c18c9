//! Finds the packs in a row by the words on them. Start with [`packs`].
//!
//! Each pack shows a brand name, with its other words above and below that name. So all brand names in one column count
//! as one pack, and the other words in that column belong to it. Words that are left over are on packs whose brand is
//! not known or was not read.

use super::index::{Index, Name, Read};
use super::pack::Pack;
use super::tilt::Rect;

/// Words join a brand's pack if their centre is at most this far from the brand's centre, in widths of the printed
/// brand. A brand fills 40 to 90 % of its pack's width, so the words of the next pack are further away.
const REACH: f64 = 0.8;
/// A pack needs a word of at least this many letters. Shorter words may be noise.
const LEAST_LETTERS: usize = 3;

/// A line of text on a pack.
#[derive(Clone, Debug)]
pub struct Line {
    pub words: Vec<Read>,
    pub spot: Rect,
    pub is_cut: bool,
}

/// The packs of a row, from left to right.
pub fn packs<'a>(lines: Vec<Line>, index: &'a Index) -> Vec<Pack<'a>> {
    let parts = lines.into_iter().flat_map(|line| line.cut(index));
    let (mut brands, mut others): (Vec<Line>, Vec<Line>) =
        parts.partition(|part| !index.brands(&part.words).is_empty());
    // Sort each list by text height, largest first. That way, large texts create the packs and small texts join them.
    let size = |one: &Line, other: &Line| {
        let (one, other) = (one.spot, other.spot);
        other
            .height()
            .total_cmp(&one.height())
            .then(one.left.total_cmp(&other.left))
    };
    brands.sort_by(size);
    others.sort_by(size);
    let (mut packs, mut strangers) = (Vec::new(), Vec::new());
    for brand in brands {
        join(&mut packs, brand);
    }
    for line in others {
        let nearest = packs
            .iter_mut()
            .min_by(|one, other| line.distance(&one[0]).total_cmp(&line.distance(&other[0])));
        match nearest {
            Some(pack) if line.distance(&pack[0]) <= REACH => pack.push(line),
            _ => join(&mut strangers, line),
        }
    }
    packs.append(&mut strangers);
    let mut packs: Vec<Pack<'a>> = packs.into_iter().filter_map(pack).collect();
    packs.sort_by(|one, other| one.spot.x().total_cmp(&other.spot.x()));
    for at in 0..packs.len() {
        // Most packs have the same words as their neighbour.
        let same = at
            .checked_sub(1)
            .filter(|before| packs[*before].words == packs[at].words);
        packs[at].name = match same {
            Some(before) => packs[before].name,
            None => index.name(&packs[at].words),
        };
    }
    packs
}

/// Adds `line` to the first pack that is in the same column as the line. Creates a new pack if there is none.
fn join(packs: &mut Vec<Vec<Line>>, line: Line) {
    match packs
        .iter_mut()
        .find(|pack| pack[0].spot.shares_column(&line.spot))
    {
        Some(pack) => pack.push(line),
        None => packs.push(vec![line]),
    }
}

/// Builds a pack from these lines of text, without identifying its product; `None` if the text may be noise.
fn pack<'a>(lines: Vec<Line>) -> Option<Pack<'a>> {
    let spot = lines.iter().map(|line| line.spot).reduce(Rect::union)?;
    let is_cut = lines.iter().any(|line| line.is_cut);
    let words: Vec<Read> = lines.into_iter().flat_map(|line| line.words).collect();
    let is_word = |word: &Read| !word.term.is_amount && word.term.text.chars().count() >= LEAST_LETTERS;
    let name = Name::default();
    words.iter().any(is_word).then_some(Pack {
        spot,
        boxed: None,
        is_cut,
        words,
        name,
        tag: None,
    })
}

impl Line {
    /// Horizontal distance between the centres of this line and a printed brand name, divided by that name's width.
    fn distance(&self, brand: &Line) -> f64 {
        // If this line is cut off by the photo's edge and lies entirely left or right of the brand name, it belongs to
        // the neighbouring pack, however near it is.
        let is_outside =
            self.is_cut && (self.spot.left > brand.spot.right || self.spot.right < brand.spot.left);
        if is_outside {
            f64::INFINITY
        } else {
            (brand.spot.x() - self.spot.x()).abs() / brand.spot.width().max(1.0)
        }
    }

    /// Splits a line of text that spans several packs into one part per pack. Splits before each brand name except the
    /// first. If there are fewer than two brand names, splits where the same sequence of words repeats.
    fn cut(self, index: &Index) -> Vec<Line> {
        let words = &self.words;
        let mut cuts: Vec<usize> = index
            .brands(words)
            .iter()
            .skip(1)
            .map(|brand| brand.start)
            .collect();
        if cuts.is_empty() {
            let same = |one: usize, other: usize| words[one].term == words[other].term;
            let repeats = |part: &usize| {
                words.len().is_multiple_of(*part) && (*part..words.len()).all(|at| same(at, at - part))
            };
            cuts.extend(
                (1..words.len())
                    .find(repeats)
                    .into_iter()
                    .flat_map(|part| (part..words.len()).step_by(part)),
            );
        }
        cuts.insert(0, 0);
        cuts.push(words.len());
        // Divide the line's width among the parts in proportion to their numbers of letters.
        let letters = |words: &[Read]| {
            words
                .iter()
                .map(|word| word.term.text.chars().count() + 1)
                .sum::<usize>() as f64
        };
        let all = letters(words).max(1.0);
        let x = |at: usize| self.spot.left + self.spot.width() * letters(&words[..at]) / all;
        let part = |ends: &[usize]| Line {
            spot: Rect {
                left: x(ends[0]),
                right: x(ends[1]),
                ..self.spot
            },
            words: words[ends[0]..ends[1]].to_vec(),
            is_cut: self.is_cut && (ends[0] == 0 || ends[1] == words.len()),
        };
        cuts.windows(2).map(part).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::{Catalogue, Product};

    /// A line of text with its left end and width.
    fn line(index: &Index, text: &str, left: f64, width: f64, top: f64) -> Line {
        let rect = Rect {
            left,
            right: left + width,
            top,
            bottom: top + 20.0,
        };
        Line {
            words: index.read(text),
            spot: rect,
            is_cut: false,
        }
    }

    #[test]
    fn each_brand_is_a_pack_with_the_words_in_its_column() {
        let product = |brand: &str| Product {
            brand: brand.into(),
            ..Product::default()
        };
        let products = vec![product("Korvin"), product("Veldra")];
        let index = Index::new(Catalogue {
            products,
            ..Catalogue::default()
        });
        let lines = vec![
            line(&index, "KORVIN KORVIN", 0.0, 190.0, 0.0),
            line(&index, "VELDRA", 200.0, 90.0, 0.0),
            line(&index, "lemon", 20.0, 50.0, 50.0),
            line(&index, "500 g", 60.0, 40.0, 80.0),
            line(&index, "orange orange", 120.0, 150.0, 50.0),
            line(&index, "ZORBAX", 310.0, 80.0, 0.0),
            line(&index, "cocoa", 320.0, 50.0, 50.0),
            line(&index, "10", 450.0, 20.0, 0.0),
        ];
        let packs: Vec<String> = packs(lines, &index)
            .iter()
            .map(|pack| {
                pack.words
                    .iter()
                    .map(|word| word.term.text.as_str())
                    .collect::<Vec<_>>()
                    .join(" ")
            })
            .collect();
        assert_eq!(
            packs,
            [
                "korvin iemon 500000g",
                "korvin orange",
                "veidra orange",
                "zorbax cocoa"
            ]
        );
    }
}
