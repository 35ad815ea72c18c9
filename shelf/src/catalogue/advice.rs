//! Which must-stock products cannot be recognised or told apart, and what would help. Start with [`advise`].
//!
//! A report asks about such products, or leaves them unchecked. This module finds them before any photo is taken.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::catalogue::{Catalogue, Product};
use crate::read::{Term, terms};

/// Maximum number of other products that one piece of advice names.
const OTHERS_MAX: usize = 5;

/// Why reports can say little about a product. The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Problem {
    NotListed,
    NoBrand,
    Abbreviated,
    SameWords,
    SamePicture,
    OnlySizeDiffers,
    NoCategory,
    NoPicture,
}

impl Problem {
    /// What is wrong with the products, and what would help.
    pub fn texts(self) -> [&'static str; 2] {
        match self {
            Problem::NotListed => [
                "are not in the list of products",
                "add them, or correct their numbers",
            ],
            Problem::NoBrand => [
                "have neither a picture nor a brand, so words seldom identify their packs",
                "add a column `brand`, or pictures",
            ],
            Problem::Abbreviated => [
                "have no picture, and a name with abbreviations that no pack shows",
                "put the words on the pack into `name` or `aliases`, or add pictures",
            ],
            Problem::SameWords => [
                "cannot be told apart from another product: same words and size, and no picture",
                "add pictures or the variety's name; if it is one product, give both rows the same barcode",
            ],
            Problem::SamePicture => [
                "cannot be told apart from another product by their picture, which is the same",
                "give each its own picture",
            ],
            Problem::OnlySizeDiffers => [
                "differ from another product only in size, which is hard to read on a photo",
                "give both `height_mm` and a price, and remove sizes that are no longer sold",
            ],
            Problem::NoCategory => [
                "have no category, so a report may not know whether their shelf was photographed",
                "add a column `category`",
            ],
            Problem::NoPicture => [
                "have no picture, and in shops words alone identify few packs",
                "import pictures with `--pictures FOLDER`",
            ],
        }
    }
}

/// One problem of one must-stock product.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Advice {
    pub problem: Problem,
    pub sku: String,
    /// Empty if the list of products lacks it.
    pub name: String,
    /// The first products that it cannot be told apart from.
    pub others: Vec<String>,
    /// What would help.
    pub help: &'static str,
}

/// The problems of all products that any store must have, sorted by problem and product.
pub fn advise(catalogue: &Catalogue) -> Vec<Advice> {
    let mut by_words: BTreeMap<BTreeSet<Term>, Vec<&Product>> = BTreeMap::new();
    let mut by_picture: BTreeMap<&str, Vec<&Product>> = BTreeMap::new();
    for product in &catalogue.products {
        by_words.entry(printed(product).1).or_default().push(product);
        for picture in &product.pictures {
            by_picture.entry(picture).or_default().push(product);
        }
    }
    let skus: BTreeSet<&str> = catalogue
        .must_stock
        .iter()
        .map(|rule| rule.sku.as_str())
        .collect();
    let mut all = Vec::new();
    for sku in skus {
        let product = catalogue.product(sku);
        let mut add = |problem: Problem, others: Vec<String>| {
            all.push(Advice {
                problem,
                sku: sku.to_owned(),
                name: product.map(|product| product.name.clone()).unwrap_or_default(),
                others,
                help: problem.texts()[1],
            });
        };
        let Some(product) = product else {
            add(Problem::NotListed, Vec::new());
            continue;
        };
        let (needs_words, has_alias) = (product.pictures.is_empty(), !product.aliases.is_empty());
        for (problem, applies) in [
            (
                Problem::NoBrand,
                needs_words && !has_alias && product.brand.is_empty(),
            ),
            (
                Problem::Abbreviated,
                needs_words && !has_alias && is_abbreviated(product),
            ),
            (Problem::NoCategory, product.category.is_empty()),
            (Problem::NoPicture, needs_words),
        ] {
            if applies {
                add(problem, Vec::new());
            }
        }
        let (sizes, words) = printed(product);
        let alike = || by_words[&words].iter().copied();
        let same_words = alike().filter(|other| needs_words && !has_alias && printed(other).0 == sizes);
        let same_picture = product
            .pictures
            .iter()
            .flat_map(|picture| &by_picture[picture.as_str()]);
        for (problem, others) in [
            (Problem::SameWords, others(product, same_words)),
            (Problem::SamePicture, others(product, same_picture.copied())),
            (
                Problem::OnlySizeDiffers,
                others(product, alike().filter(|other| printed(other).0 != sizes)),
            ),
        ] {
            if !others.is_empty() {
                add(problem, others);
            }
        }
    }
    all.sort();
    all
}

fn others<'a>(product: &Product, alike: impl Iterator<Item = &'a Product>) -> Vec<String> {
    let others = alike.filter(|other| other.sku != product.sku).take(OTHERS_MAX);
    let skus: BTreeSet<&String> = others.map(|other| &other.sku).collect();
    skus.into_iter().cloned().collect()
}

/// The amounts and the words that the catalogue expects on a product's pack.
fn printed(product: &Product) -> (BTreeSet<Term>, BTreeSet<Term>) {
    let texts = [&product.brand, &product.name, &product.size];
    let all = texts.into_iter().flat_map(|text| terms(text));
    all.partition(|term| term.is_amount)
}

/// True for names from accounting systems, such as `FILUNA LMN 12X500ML`: in capitals, with a word without vowels.
fn is_abbreviated(product: &Product) -> bool {
    let (name, brand) = (&product.name, product.brand.to_uppercase());
    let is_short = |word: &str| {
        let is_consonant = |letter: char| letter.is_ascii_uppercase() && !"AEIOUY".contains(letter);
        word.len() >= 3 && word.chars().all(is_consonant) && !brand.contains(word)
    };
    !name.contains(char::is_lowercase) && name.split(|c: char| !c.is_alphanumeric()).any(is_short)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::{File, read};

    #[test]
    fn each_must_stock_product_gets_the_problems_that_it_has() {
        let products = "sku,name,brand,category,size\n\
            1,Kefir,Alm,Dairy,500 g\n2,Kefir,Alm,Dairy,1 kg\n3,Quark,Alm,Dairy,\n4,Alm quark,Alm,Dairy,\n\
            5,ALM STRWB 12X500G,Alm,Dairy,\n6,Tofu,,,\n7,Skyr,Alm,Dairy,\n8,Ayran,Alm,Dairy,\n9,Lassi,Alm,Dairy,\n";
        let rules = "sku,min_facings\n0,1\n1,1\n3,1\n5,1\n6,1\n7,1\n9,1\n";
        let files = [products, rules].map(|text| File {
            name: "a.csv".into(),
            bytes: text.into(),
        });
        let (mut catalogue, _) = Catalogue::default().with(read(&files).unwrap());
        for (at, picture) in [(0, "a"), (6, "b"), (7, "b"), (8, "c")] {
            catalogue.products[at].pictures.push(picture.into());
        }
        let all = advise(&catalogue);
        let found = all
            .iter()
            .map(|one| format!("{:?} {} {}", one.problem, one.sku, one.others.concat()));
        assert_eq!(
            found.collect::<Vec<_>>().join(", "),
            "NotListed 0 , NoBrand 6 , Abbreviated 5 , SameWords 3 4, SamePicture 7 8, OnlySizeDiffers 1 2, \
             NoCategory 6 , NoPicture 3 , NoPicture 5 , NoPicture 6 "
        );
    }
}
