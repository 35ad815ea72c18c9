//! Compares the words that were read with one product. Start with [`Index::fit`].

use super::{Index, Read};
use crate::catalogue::Product;
use crate::read::terms::terms;

/// A number with fewer digits may be a price or an amount, and is not taken for a product's number.
const CODE_DIGITS_LEAST: usize = 5;
/// A word with fewer letters may be noise.
const LETTERS_LEAST: usize = 3;

/// How some words fit a product.
#[derive(Clone, Debug, Default)]
pub struct Fit {
    /// For each term of the product's name and size that was read, the fraction of all products that have it.
    pub shares: Vec<f64>,
    /// True if all words of the product's name were read, or all of an alias.
    pub is_whole: bool,
}

impl Index {
    /// Which terms of a product were read, besides those of its brand.
    pub(crate) fn fit(&self, product: &Product, words: &[Read]) -> Fit {
        let ids = |text: &str| -> Vec<_> {
            let terms = terms(text).into_iter();
            terms.filter_map(|term| self.dictionary.exact(&term)).collect()
        };
        let is_read = |id: &u32| words.iter().any(|word| word.ids.contains(id));
        let brand = ids(&product.brand);
        let mut own = [ids(&product.name), ids(&product.size)].concat();
        own.retain(|id| !brand.contains(id));
        own.sort_unstable();
        own.dedup();
        let is_long = |id: &&u32| {
            self.dictionary
                .term(**id)
                .is_some_and(|term| term.text.len() >= LETTERS_LEAST)
        };
        let share = |id: &u32| self.titles_with.of(*id).len().max(1) as f64 / self.titles.len().max(1) as f64;
        let is_alias =
            |alias: &String| Some(ids(alias)).is_some_and(|ids| !ids.is_empty() && ids.iter().all(is_read));
        Fit {
            shares: own
                .iter()
                .filter(is_long)
                .filter(|id| is_read(id))
                .map(share)
                .collect(),
            is_whole: own.iter().filter(|id| self.is_word(**id)).all(is_read)
                || product.aliases.iter().any(is_alias),
        }
    }

    /// The product whose number or barcode is among the words.
    pub(crate) fn coded(&self, words: &[Read]) -> Option<&Product> {
        let numbers = words.iter().filter(|word| word.term.is_amount);
        let codes = numbers.map(|word| word.term.text.as_str());
        codes
            .filter(|code| code.len() >= CODE_DIGITS_LEAST)
            .find_map(|code| {
                self.catalogue.product(code).or_else(|| {
                    let gtin: u64 = code.parse().ok()?;
                    let at = self
                        .barcodes
                        .binary_search_by_key(&gtin, |(gtin, _)| *gtin)
                        .ok()?;
                    self.catalogue.products.get(self.barcodes[at].1 as usize)
                })
            })
    }
}
