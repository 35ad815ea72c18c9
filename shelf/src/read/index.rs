//! A catalogue that finds products by the words on their packs. Start with [`Index::name`].
//!
//! A pack is named in two steps, because most words of a pack, such as `lemon`, are on the packs of many brands. First,
//! a phrase that identifies by itself must have been read: a brand, an alias, or the name of a product without a brand.
//! Then the other words decide between the products of the brand. Products without a brand whose names begin with the
//! same word are treated like one brand, but each is named only if all its words were read.

mod fit;
mod kin;
mod name;
mod siblings;

pub use name::Name;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::dictionary::{Dictionary, TermId};
use super::terms::{Term, terms};
use crate::catalogue::{Catalogue, PRODUCTS_MAX, Product};

/// Maximum number of words that are compared with the catalogue, per line of text and per pack.
const READ_MAX: usize = 64;
/// The first word of a name stands in for a brand only if it has this many letters. `The` and `Bio` do not.
const BRAND_LETTERS_LEAST: usize = 4;

/// A catalogue, indexed to find products by the words on their packs. It is slow to build, and quick to clone.
#[derive(Clone, Debug, Default)]
pub struct Index {
    catalogue: Arc<Catalogue>,
    dictionary: Arc<Dictionary>,
    marks: Arc<Vec<Mark>>,
    /// Sorted by mark, then by [`Title::words`].
    titles: Arc<Vec<Title>>,
    /// For each term: indexes of the identifying phrases (`marks`) in which it is the rarest term.
    marks_with: Arc<Lists>,
    /// For each term: indexes of the titles that contain it outside their identifying phrase (`Mark`).
    titles_with: Arc<Lists>,
    /// The numbers under the barcodes, each with its index into [`Catalogue::products`]. Sorted.
    barcodes: Arc<Vec<(u64, u32)>>,
    /// For each category: indexes into [`Catalogue::products`].
    categories: Arc<BTreeMap<String, Vec<u32>>>,
    /// How many products have a picture.
    pub(crate) pictured: usize,
    kin: Arc<kin::Kin>,
    siblings: siblings::Siblings,
}

/// A phrase that identifies products by itself: a brand, an alias, or the name of a product without a brand.
#[derive(Clone, Debug)]
struct Mark {
    terms: Vec<TermId>,
    is_brand: bool,
    /// Indexes of the titles with this mark.
    titles: Range<u32>,
}

/// One way in which a product may be printed on its pack.
#[derive(Clone, Copy, Debug)]
struct Title {
    /// An index into [`Catalogue::products`].
    product: u32,
    /// Number of words in the title, not counting its identifying phrase (`Mark`) or amounts such as `500 g`.
    words: u32,
}

/// A term that was read on a photo, and the catalogue's terms that it may stand for. There are none if no product has
/// such a word.
#[derive(Clone, Debug, PartialEq)]
pub struct Read {
    pub term: Term,
    ids: Vec<TermId>,
    is_exact: bool,
}

impl Index {
    /// Prepares a catalogue. Products beyond [`PRODUCTS_MAX`] are not found by their words.
    pub fn new(catalogue: Catalogue) -> Index {
        let mut dictionary = Dictionary::default();
        let mut drafts = Vec::new();
        let mut beginnings: BTreeMap<Term, u32> = BTreeMap::new();
        for first in catalogue.products.iter().filter_map(first_word) {
            *beginnings.entry(first).or_default() += 1;
        }
        for (number, product) in catalogue.products.iter().take(PRODUCTS_MAX).enumerate() {
            rebound_memory::checkpoint();
            let shared = first_word(product).filter(|first| beginnings[first] > 1);
            draft(product, number as u32, shared, &mut dictionary, &mut drafts);
        }
        dictionary.seal();
        drafts.sort_unstable();
        drafts.dedup();

        let (mut marks, mut titles, mut contained) = (Vec::new(), Vec::new(), Vec::new());
        for same in drafts.chunk_by(|one, other| one.mark == other.mark) {
            let from = titles.len() as u32;
            for draft in same {
                let title = titles.len() as u32;
                contained.extend(draft.rest.iter().map(|term| (*term, title)));
                titles.push(Title {
                    product: draft.product,
                    words: draft.words,
                });
            }
            marks.push(Mark {
                terms: same[0].mark.clone(),
                is_brand: same.iter().any(|draft| draft.is_brand),
                titles: from..titles.len() as u32,
            });
        }
        let titles_with = Lists::new(contained, dictionary.len());
        let marks_with = rarest(&marks, dictionary.len());
        let (mut barcodes, mut categories) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (number, product) in (0..).zip(&catalogue.products) {
            barcodes.extend(product.gtin.parse().ok().map(|gtin: u64| (gtin, number)));
            categories
                .entry(product.category.clone())
                .or_default()
                .push(number);
        }
        barcodes.sort_unstable();
        Index {
            kin: kin::Kin::of(&catalogue).into(),
            siblings: Default::default(),
            barcodes: barcodes.into(),
            categories: categories.into(),
            pictured: catalogue
                .products
                .iter()
                .filter(|one| !one.pictures.is_empty())
                .count(),
            catalogue: catalogue.into(),
            dictionary: dictionary.into(),
            marks: marks.into(),
            titles: titles.into(),
            marks_with: marks_with.into(),
            titles_with: titles_with.into(),
        }
    }

    /// The catalogue itself.
    pub fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// The fraction of the catalogue's products that are in this category.
    pub(crate) fn share_of(&self, category: &str) -> f64 {
        let products = self.categories.get(category).map_or(0, Vec::len);
        products as f64 / self.catalogue.products.len().max(1) as f64
    }

    /// The products of these categories, in the catalogue's order.
    pub(crate) fn products_of<'a>(&self, categories: impl IntoIterator<Item = &'a str>) -> Vec<&Product> {
        let mut numbers = Vec::from_iter(
            categories
                .into_iter()
                .filter_map(|name| self.categories.get(name))
                .flatten(),
        );
        numbers.sort();
        numbers
            .into_iter()
            .map(|number| &self.catalogue.products[*number as usize])
            .collect()
    }

    /// Looks up the terms of a line of text.
    pub fn read(&self, text: &str) -> Vec<Read> {
        let look_up = |term: Term| match self.dictionary.exact(&term) {
            Some(id) => Read {
                term,
                ids: vec![id],
                is_exact: true,
            },
            None => Read {
                ids: self.dictionary.near(&term),
                term,
                is_exact: false,
            },
        };
        let parts = terms(text)
            .into_iter()
            .flat_map(|term| self.dictionary.parts(&term).unwrap_or_else(|| vec![term]));
        parts.take(READ_MAX).map(look_up).collect()
    }

    /// Which terms of a line name brands, from left to right.
    pub fn brands(&self, line: &[Read]) -> Vec<Range<usize>> {
        let mut found: Vec<Range<usize>> = Vec::new();
        for (at, read) in line.iter().enumerate() {
            for mark in read.ids.iter().flat_map(|id| self.marks_with.of(*id)) {
                let mark = &self.marks[*mark as usize];
                let place = mark.terms.iter().position(|term| read.ids.contains(term));
                let Some(from) = place.and_then(|place| at.checked_sub(place)) else {
                    continue;
                };
                let phrase = from..from + mark.terms.len();
                let is_there = line.get(phrase.clone()).is_some_and(|reads| {
                    let mut pairs = reads.iter().zip(&mark.terms);
                    pairs.all(|(read, term)| read.ids.contains(term))
                });
                if mark.is_brand && is_there {
                    found.push(phrase);
                }
            }
        }
        found.sort_by_key(|phrase| (phrase.start, std::cmp::Reverse(phrase.end)));
        let mut free_from = 0;
        found.retain(|phrase| {
            let is_free = phrase.start >= free_from;
            free_from = if is_free { phrase.end } else { free_from };
            is_free
        });
        found
    }

    fn is_word(&self, term: TermId) -> bool {
        self.dictionary.term(term).is_some_and(|term| !term.is_amount)
    }

    /// The weight of a term from a photo when a pack is identified. It is higher if the term was read exactly, and if
    /// few titles contain it outside their identifying phrase (`Mark`).
    fn weight(&self, read: &Read) -> u32 {
        let titles = read.ids.iter().map(|id| self.titles_with.of(*id).len());
        let share = self.titles.len() / titles.max().unwrap_or(0).max(1);
        let rarity = 1 + share.max(1).ilog2();
        if read.is_exact { 4 * rarity } else { 3 * rarity }
    }
}

/// One way in which a product may be printed, while the index is made.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Draft {
    mark: Vec<TermId>,
    words: u32,
    product: u32,
    is_brand: bool,
    /// The terms besides the mark, sorted.
    rest: Vec<TermId>,
}

/// The word that the name of a product without a brand begins with, if it is long enough to be a brand.
fn first_word(product: &Product) -> Option<Term> {
    let name = product.brand.is_empty().then_some(&product.name)?;
    let first = terms(name).into_iter().next();
    first.filter(|first| !first.is_amount && first.text.chars().count() >= BRAND_LETTERS_LEAST)
}

/// Adds the ways in which a product may be printed: with its brand, name and size, and with each alias alone. `shared`
/// stands in for the brand of a product that has none.
fn draft(
    product: &Product,
    number: u32,
    shared: Option<Term>,
    dictionary: &mut Dictionary,
    drafts: &mut Vec<Draft>,
) {
    let shared = shared.map(|term| vec![dictionary.add(term)]);
    let mut ids =
        |text: &str| -> Vec<TermId> { terms(text).into_iter().map(|term| dictionary.add(term)).collect() };
    let (brand, name) = (shared.unwrap_or_else(|| ids(&product.brand)), ids(&product.name));
    let is_brand = !brand.is_empty();
    let mark = if is_brand { brand } else { name.clone() };
    let mut rest = [name, ids(&product.size)].concat();
    rest.retain(|term| !mark.contains(term));
    rest.sort_unstable();
    rest.dedup();
    let is_word = |term: &&TermId| dictionary.term(**term).is_some_and(|term| !term.is_amount);
    let words = rest.iter().filter(is_word).count() as u32;
    let own = Draft {
        mark,
        words,
        product: number,
        is_brand,
        rest,
    };
    let aliases = product.aliases.iter().map(|alias| Draft {
        mark: terms(alias)
            .into_iter()
            .map(|term| dictionary.add(term))
            .collect(),
        words: 0,
        product: number,
        is_brand: false,
        rest: Vec::new(),
    });
    let all = std::iter::once(own).chain(aliases);
    drafts.extend(all.filter(|draft| !draft.mark.is_empty()));
}

/// Indexes each identifying phrase in `marks` under its rarest term.
fn rarest(marks: &[Mark], terms: usize) -> Lists {
    let mut counts = vec![0_u32; terms];
    for term in marks.iter().flat_map(|mark| &mark.terms) {
        counts[*term as usize] += 1;
    }
    let rarest = (0..).zip(marks).filter_map(|(number, mark)| {
        let term = mark
            .terms
            .iter()
            .min_by_key(|term| (counts[**term as usize], **term));
        term.map(|term| (*term, number))
    });
    Lists::new(rarest.collect(), terms)
}

/// A sorted list of numbers for each term.
#[derive(Clone, Debug, Default)]
struct Lists {
    /// Where the list of each term begins in `numbers`, and finally where the last list ends.
    starts: Vec<u32>,
    numbers: Vec<u32>,
}

impl Lists {
    fn new(mut pairs: Vec<(TermId, u32)>, terms: usize) -> Lists {
        pairs.sort_unstable();
        let start = |term: usize| pairs.partition_point(|(of, _)| (*of as usize) < term) as u32;
        Lists {
            starts: (0..=terms).map(start).collect(),
            numbers: pairs.iter().map(|(_, number)| *number).collect(),
        }
    }

    fn of(&self, term: TermId) -> &[u32] {
        let at = term as usize;
        match self.starts.get(at..at + 2) {
            Some([from, to]) => &self.numbers[*from as usize..*to as usize],
            _ => &[],
        }
    }

    /// The numbers of `term` that are in `range`.
    fn within(&self, term: TermId, range: &Range<u32>) -> &[u32] {
        let all = self.of(term);
        let from = all.partition_point(|number| *number < range.start);
        let to = all.partition_point(|number| *number < range.end);
        &all[from..to]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds an index from products written as `brand / name / size / aliases`. Their SKUs are 0, 1, and so on.
    pub fn index(products: &[&str]) -> Index {
        let product = |(number, text): (usize, &&str)| {
            let mut parts = text.split('/').map(|part| part.trim().to_owned());
            let mut part = || parts.next().unwrap_or_default();
            Product {
                sku: number.to_string(),
                brand: part(),
                name: part(),
                size: part(),
                aliases: parts.collect(),
                ..Product::default()
            }
        };
        let products = products.iter().enumerate().map(product).collect();
        Index::new(Catalogue {
            products,
            ..Catalogue::default()
        })
    }

    #[test]
    fn brands_are_found_within_a_line() {
        let index = index(&["Korvin / Lemon", "Gut und Fein / Milk", "Gut / Bread"]);
        let brands = |line| -> Vec<(usize, usize)> {
            let found = index.brands(&index.read(line));
            found.into_iter().map(|brand| (brand.start, brand.end)).collect()
        };
        assert_eq!(brands("KORVIN LEMON KORVIN"), [(0, 1), (2, 3)]);
        assert_eq!(brands("the GUT UND FEIN milk"), [(1, 4)]);
        assert_eq!(brands("gut und"), [(0, 1)]);
        assert_eq!(brands("LEMON"), []);
    }
}
