//! Finds products whose names in the catalogue abbreviate what their packs say. Start with [`is_printed`].
//!
//! Lists from accounting systems have names such as `FILUNA LMN 12X500ML`. Words cannot name such a pack, so it gets the
//! name of the brand's plainest product. The product itself must not be called missing then.

use crate::catalogue::Product;
use crate::geometry::Area;
use crate::read::letters;
use crate::visit::{Outcome, Photo};

use super::scene::{Pack, Scene};

/// An abbreviation has at least this many letters. Fewer are in too many words.
const LETTERS_LEAST: usize = 3;

/// True if a pack of the product's brand has a word that the product's name abbreviates, and the pack's own name lacks.
pub fn is_printed(product: &Product, scene: &Scene, photos: &[&Photo]) -> bool {
    let name = words(&product.name);
    let is_on = |pack: &Pack| {
        let Outcome::Seen(seen) = &photos[pack.at.photo as usize].outcome else {
            return false;
        };
        let named = pack.product.map(|other| words(&other.name)).unwrap_or_default();
        let Area {
            left,
            top,
            right,
            bottom,
        } = pack.facing.area;
        let lines = seen.words.iter().filter(|line| {
            let (x, y) = Area::around(&line.corners).centre();
            (left..=right).contains(&x) && (top..=bottom).contains(&y)
        });
        let mut printed = lines
            .flat_map(|line| words(&line.text))
            .filter(|word| !named.contains(word));
        printed.any(|word| {
            name.iter()
                .any(|short| !named.contains(short) && abbreviates(short, &word))
        })
    };
    scene
        .counted()
        .filter(|pack| pack.brand.unwrap_or_default() == product.brand)
        .any(is_on)
}

fn words(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    let words =
        words.filter(|word| word.chars().all(char::is_alphabetic) && word.chars().count() >= LETTERS_LEAST);
    words.map(letters).collect()
}

/// True if `short` is `word` with some letters left out, but not the first.
fn abbreviates(short: &str, word: &str) -> bool {
    let mut rest = word.chars();
    short.len() < word.len()
        && short.chars().next() == word.chars().next()
        && short.chars().all(|letter| rest.any(|other| other == letter))
}
