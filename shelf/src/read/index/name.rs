//! Finds out which product a pack is. Start with [`Index::name`].

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{Index, Mark, READ_MAX, Read};
use crate::catalogue::Product;
use crate::read::dictionary::TermId;

/// Confidence in a product or brand whose words were all read, in percent.
const ALL_READ: u32 = 97;
/// Factor for the confidence if a word had a wrong letter, in percent.
const AFTER_WRONG_LETTER: u32 = 92;
/// Factor for the confidence, in percent. It applies if the product was identified although some words of its name were
/// not read.
const AFTER_UNREAD: u32 = 88;
/// Factor for the confidence, in percent. It applies if the product's whole name was read, but another product's longer
/// name contains the same words.
const AFTER_SHORTER_NAME: u32 = 80;
/// How clearly the best product must beat a rival. Take the read words that only the best product has, and those that
/// only the rival has. The first group must weigh more than this many times as much as the second.
const RIVAL: u32 = 2;

/// What a pack is. [`Name::default`] stands for an unknown pack.
#[derive(Clone, Copy, Debug, Default)]
pub struct Name<'a> {
    pub product: Option<&'a Product>,
    /// The pack's brand. It is also set when `product` is known, unless that product has no brand.
    pub brand: Option<&'a str>,
    /// In percent.
    pub confidence: u8,
}

impl Name<'_> {
    /// True if both name the same product, or both name no product and the same brand or none.
    pub fn is_same(&self, other: &Name<'_>) -> bool {
        match (self.product, other.product) {
            (Some(one), Some(other)) => one.sku == other.sku,
            (None, None) => self.brand == other.brand,
            _ => false,
        }
    }
}

/// A product that may be the pack.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    product: &'a Product,
    /// One bit for each read term that the product has.
    read: u64,
    /// How many words of the product's name were not read.
    unread: u32,
}

/// How the best candidate compares with the others.
#[derive(Clone, Copy, Default)]
struct Rivals {
    /// Another product fits as well.
    product: bool,
    /// A product of another brand fits as well.
    brand: bool,
    /// Other products have longer names with the same words.
    longer: bool,
}

impl Index {
    /// The name of the product with this number, as a detector found it; `None` if the catalogue lacks the product.
    /// `confidence` is the detector's, 0 to 1.
    pub fn numbered(&self, sku: &str, confidence: f64) -> Option<Name<'_>> {
        let product = self.catalogue.product(sku)?;
        Some(Name {
            product: Some(product),
            brand: brand(product),
            confidence: (confidence * 100.0).min(100.0) as u8,
        })
    }

    /// Finds out what a pack is by the terms on it: a product if only one fits, otherwise a brand if only one fits.
    pub fn name(&self, pack: &[Read]) -> Name<'_> {
        let pack = &pack[..pack.len().min(READ_MAX)];
        let weights: Vec<u32> = pack.iter().map(|read| self.weight(read)).collect();
        let weight = |bits: u64| -> u32 {
            let weights = weights.iter().enumerate();
            weights
                .filter(|(bit, _)| bits >> bit & 1 == 1)
                .map(|(_, weight)| weight)
                .sum()
        };
        let candidates = self.candidates(pack);
        let rank = |one: &Candidate<'_>| (Reverse(weight(one.read)), one.unread);
        let number = |one: &Candidate<'_>, other: &Candidate<'_>| one.product.sku.cmp(&other.product.sku);
        let best = candidates
            .iter()
            .min_by(|one, other| rank(one).cmp(&rank(other)).then(number(one, other)));
        let Some(best) = best else {
            return Name::default();
        };
        let mut rivals = Rivals::default();
        for other in candidates
            .iter()
            .filter(|other| other.product.sku != best.product.sku)
        {
            let (ours, theirs) = (weight(best.read & !other.read), weight(other.read & !best.read));
            if ours + theirs == 0 && best.unread == 0 && other.unread > 0 {
                rivals.longer = true;
            } else if ours <= RIVAL * theirs {
                rivals.product = true;
                rivals.brand |= other.product.brand != best.product.brand;
            }
        }
        let is_exact = (0..)
            .zip(pack)
            .all(|(bit, read)| best.read >> bit & 1 == 0 || read.is_exact);
        best.name(rivals, is_exact)
    }

    /// The products that the pack may be. Several products may match the same read words: an identifying phrase
    /// (`Mark`) and any other words. Of such a group, only the two with the fewest unread words are returned. More
    /// would not change the result of `Index::name`.
    fn candidates(&self, pack: &[Read]) -> Vec<Candidate<'_>> {
        let bits = (0..)
            .zip(pack)
            .flat_map(|(bit, read)| read.ids.iter().map(move |id| (*id, 1_u64 << bit)));
        // A term that was read twice counts once.
        let read: BTreeMap<TermId, u64> = bits.collect();
        let marks = read.keys().flat_map(|term| self.marks_with.of(*term));
        let mut found = Vec::new();
        for mark in marks.map(|mark| &self.marks[*mark as usize]) {
            let bits: Option<Vec<u64>> = mark.terms.iter().map(|term| read.get(term).copied()).collect();
            if let Some(bits) = bits {
                let marked = bits.into_iter().fold(0, |all, bit| all | bit);
                self.add_candidates(mark, marked, &read, &mut found);
            }
        }
        found
    }

    /// Adds the products of `mark`, an identifying phrase that was read on the pack. `marked` has one bit set for each
    /// term on the pack that belongs to this phrase.
    fn add_candidates<'a>(
        &'a self,
        mark: &Mark,
        marked: u64,
        read: &BTreeMap<TermId, u64>,
        found: &mut Vec<Candidate<'a>>,
    ) {
        // Always include the two shortest titles: they fit best if no word besides the brand or other mark was read.
        let mut titles: Vec<(u32, u64, u32)> =
            mark.titles.clone().take(2).map(|title| (title, 0, 0)).collect();
        for (term, bit) in read {
            let word = u32::from(self.is_word(*term));
            let with = self.titles_with.within(*term, &mark.titles).iter();
            titles.extend(with.map(|title| (*title, *bit, word)));
        }
        // These are a few sorted lists, one after the other, which a stable sort merges quickly.
        titles.sort();
        let mut same: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        for title in titles.chunk_by(|one, other| one.0 == other.0) {
            let read = title.iter().fold(marked, |all, (_, bit, _)| all | bit);
            let words: u32 = title.iter().map(|(_, _, word)| word).sum();
            let title = self.titles[title[0].0 as usize];
            let products = same.entry(read).or_default();
            if products.len() < 2 && !products.contains(&title.product) {
                products.push(title.product);
                let product = &self.catalogue.products[title.product as usize];
                found.push(Candidate {
                    product,
                    read,
                    unread: title.words.saturating_sub(words),
                });
            }
        }
    }
}

impl<'a> Candidate<'a> {
    fn name(&self, rivals: Rivals, is_exact: bool) -> Name<'a> {
        let less = |percent: u32, when: bool| if when { percent } else { 100 };
        let sure = ALL_READ * less(AFTER_WRONG_LETTER, !is_exact) / 100;
        let of_product = less(AFTER_UNREAD, self.unread > 0) * less(AFTER_SHORTER_NAME, rivals.longer);
        let brand = brand(self.product).filter(|_| !rivals.brand);
        // Without a brand, only the whole name identifies a product.
        let is_open = rivals.product || self.product.brand.is_empty() && self.unread > 0;
        match (is_open, brand) {
            (false, _) => Name {
                product: Some(self.product),
                brand,
                confidence: (sure * of_product / 10_000) as u8,
            },
            (true, Some(_)) => Name {
                product: None,
                brand,
                confidence: sure as u8,
            },
            (true, None) => Name::default(),
        }
    }
}

fn brand(product: &Product) -> Option<&str> {
    Some(product.brand.as_str()).filter(|brand| !brand.is_empty())
}

#[cfg(test)]
mod tests {
    use super::super::tests::index;
    use super::*;

    /// The product's number or else the brand, and the certainty.
    fn name(index: &Index, pack: &str) -> (String, u8) {
        let name = index.name(&index.read(pack));
        let text = name.product.map(|product| product.sku.as_str()).or(name.brand);
        (text.unwrap_or("?").to_owned(), name.confidence)
    }

    #[test]
    fn a_product_is_named_if_only_one_fits_and_else_the_brand() {
        let index = index(&[
            "Korvin / Korvin Lemon / 1 l",
            "Korvin / Korvin Lemon / 0,5 l",
            "Korvin / Korvin Orange / 1 l",
            "Coca-Cola / Zero Sugar / 1 l",
            "Veldra / Veldra",
            "Veldra / Veldra Light",
        ]);
        for (pack, wanted) in [
            ("KORVIN ORANGE", "2"),
            ("KORVIN LEMON 500 ml", "1"),
            ("KORVIN LEMON", "Korvin"),
            ("KORVIN", "Korvin"),
            ("KORVIM ORANGE fresh taste", "2"),
            ("COCACOLA", "3"),
            ("Coca Cola", "3"),
            ("VELDRA", "4"),
            ("VELDRA LIGHT", "5"),
            // A product is not named without its brand.
            ("ORANGE 1 l", "?"),
            ("ZORBAX ORANGE", "?"),
            ("", "?"),
        ] {
            assert_eq!(name(&index, pack).0, wanted, "{pack}");
        }
        let certainty = |pack| name(&index, pack).1;
        assert!(
            certainty("VELDRA") < certainty("VELDRA LIGHT"),
            "`light` may just not have been read"
        );
        assert!(certainty("KORVIM ORANGE") < certainty("KORVIN ORANGE"));
    }

    #[test]
    fn without_brands_all_words_of_a_name_identify_a_product() {
        let index = index(&["/ Korvin Lemon 1 l", "/ Korvin Blood Orange 1 l", "/ Milk 1 l"]);
        for (pack, wanted) in [
            ("KORVIN LEMON", "0"),
            ("KORVIN BLOOD ORANGE", "1"),
            ("KORVIN ORANGE", "?"),
            ("KORVIN", "?"),
            ("MILK", "?"),
            ("MILK 1 l", "2"),
        ] {
            assert_eq!(name(&index, pack).0, wanted, "{pack}");
        }
    }

    #[test]
    fn an_alias_names_a_product_by_itself() {
        let index = index(&["Korvin / Lemonade / 1 l / Sunny Days / Summer", "Korvin / Cola"]);
        assert_eq!(name(&index, "SUNNY DAYS").0, "0");
        assert_eq!(name(&index, "SUNNY").0, "?");
        assert_eq!(name(&index, "summer").0, "0");
    }

    #[test]
    fn any_catalogue_and_any_text_is_accepted() {
        let long = "word ".repeat(1000);
        let index = index(&[
            "",
            "/ Only a name",
            "Only a brand",
            &long,
            &format!("{long} / {long} / {long} / {long}"),
        ]);
        assert_eq!(name(&index, "only a name").0, "1");
        assert_eq!(name(&index, "only a brand").0, "2");
        let letters: String = ('!'..'\u{3000}').collect();
        for text in [long.as_str(), "0 0 0", &letters] {
            name(&index, text);
            index.brands(&index.read(text));
        }
        assert_eq!(name(&Index::default(), "KORVIN").0, "?");
    }
}
