//! What the words on a pack or on a price tag say about the product. Start with [`Words`].

use std::cell::RefCell;

use super::weights::{OTHER_BRAND, PART_OF_NAME, WHOLE_NAME, WORD, WORD_MOST, WORDS_MOST};
use crate::catalogue::Product;
use crate::read::{Index, Read};

/// The words on one pack or tag.
pub struct Words<'a> {
    index: &'a Index,
    read: &'a [Read],
    /// The brand that they name, with the confidence in percent.
    pub brand: Option<(&'a str, u8)>,
    /// The product that they name, and its odds against an unknown product.
    pub product: Option<(&'a Product, f64)>,
    /// The product whose number or barcode they contain.
    pub coded: Option<&'a Product>,
    /// The evidence for each product so far. Each view of a pack asks for the same few products.
    known: RefCell<Vec<(String, f64)>>,
}

impl<'a> Words<'a> {
    pub fn new(read: &'a [Read], index: &'a Index) -> Words<'a> {
        let (name, coded) = (index.name(read), index.coded(read));
        let odds = |product| {
            if index.fit(product, read).is_whole {
                WHOLE_NAME
            } else {
                PART_OF_NAME
            }
        };
        let named = name.product.map(|product| (product, odds(product)));
        Words {
            index,
            read,
            brand: name.brand.map(|brand| (brand, name.confidence)),
            product: coded.map(|product| (product, WHOLE_NAME)).or(named),
            coded,
            known: RefCell::default(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.read.is_empty()
    }

    /// The evidence for a product. Its own brand adds nothing: packs that the catalogue lacks have that brand too.
    pub fn evidence(&self, product: &Product) -> f64 {
        if self.is_empty() {
            return 0.0;
        }
        let mut known = self.known.borrow_mut();
        if let Some((_, evidence)) = known.iter().find(|(sku, _)| *sku == product.sku) {
            return *evidence;
        }
        let evidence = self.weigh(product);
        known.push((product.sku.clone(), evidence));
        evidence
    }

    /// The product that the words name, or else the only one of these of which they have a telling word.
    pub fn likeliest(&self, among: impl Iterator<Item = &'a Product>) -> Option<&'a Product> {
        let mut told = among
            .take_while(|_| !self.is_empty())
            .filter(|product| self.weigh(product) >= WORD_MOST);
        self.product
            .map(|(product, _)| product)
            .or_else(|| told.next().filter(|_| told.next().is_none()))
    }

    fn weigh(&self, product: &Product) -> f64 {
        let shares = self.index.fit(product, self.read).shares.into_iter();
        let words: f64 = shares.map(|share| (-WORD * share.ln()).min(WORD_MOST)).sum();
        let is_other =
            |(brand, _): (&str, u8)| !product.brand.is_empty() && !product.brand.eq_ignore_ascii_case(brand);
        if self.brand.is_some_and(is_other) {
            OTHER_BRAND
        } else {
            words.min(WORDS_MOST)
        }
    }
}
