//! Doubts prices that are far from all others. They have mostly lost a digit, or are a price by weight. Start with
//! [`doubt`].

use std::collections::BTreeMap;

use super::median;
use crate::price::Price;
use crate::report::rules::Rules;
use crate::shelf::Shelf;

/// Two prices are far apart if one is over this many times the other.
const FAR: f64 = 2.5;
/// A price that is this many times above or below the median of its photo needs others near it.
const FAR_FROM_MEDIAN: f64 = 5.0;
/// A low price that was read whole is believed if the other prices differ by over this factor.
const MIXED: f64 = 2.0;
/// The median needs this many prices.
const PRICES_LEAST: usize = 4;
/// One price in this many may be misread in the same way.
const MISREAD_AMONG: usize = 5;

fn factor(one: f64, other: f64) -> f64 {
    one.max(other) / one.min(other)
}

/// `usual` has each product's price in other stores, one for each currency. An agreed price has its own check.
pub fn doubt(shelf: &mut Shelf, rules: &Rules, usual: &BTreeMap<String, Vec<Price>>) {
    let read = Vec::from_iter(
        (0..)
            .zip(&shelf.tags)
            .filter_map(|(at, tag)| Some((at, tag.reading()?.number()))),
    );
    let middle = median(read.iter().map(|(_, price)| *price)).filter(|_| read.len() >= PRICES_LEAST);
    let skus = |tag: u32| {
        shelf
            .facings
            .iter()
            .filter(move |pack| pack.tag == Some(tag))
            .flat_map(|pack| &pack.sku)
    };
    let is_unusual = Vec::from_iter(read.iter().map(|(tag, price)| {
        let known = skus(*tag).filter_map(|sku| usual.get(sku)).flatten();
        known.map(|known| factor(*price, known.number()) > FAR).min()
    }));
    // If most prices are unusual, the store has another currency.
    let [unusual, confirmed] =
        [true, false].map(|wanted| is_unusual.iter().filter(|is| **is == Some(wanted)).count());
    let is_comparable = unusual <= confirmed.max(1);
    for (&(at, price), is_unusual) in read.iter().zip(is_unusual) {
        let (near, far): (Vec<f64>, Vec<f64>) = read
            .iter()
            .map(|(_, other)| *other)
            .partition(|other| factor(price, *other) <= FAR);
        // A shelf with many different prices has cheap goods too.
        let may_be_cheap = shelf.tags[at as usize].price.is_some()
            && Some(price) < middle
            && far.iter().any(|low| far.iter().any(|high| high / low > MIXED));
        let is_alone = !may_be_cheap
            && near.len() <= read.len().div_ceil(MISREAD_AMONG)
            && middle.is_some_and(|middle| factor(price, middle) > FAR_FROM_MEDIAN);
        if is_unusual.filter(|_| is_comparable).unwrap_or(is_alone)
            && skus(at).all(|sku| rules.price(sku).is_none())
        {
            let tag = &mut shelf.tags[at as usize];
            (tag.doubted, tag.price, tag.whole) = (tag.reading().map(|read| read.price), None, None);
        }
    }
}
