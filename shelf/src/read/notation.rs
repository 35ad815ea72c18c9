//! Decides what bare digits on a price tag mean: `199` is 1.99 with raised cents, and 199 in yen. Start with
//! [`Notation::of`].

use super::median;
use super::print::Print;
use super::scene::Scene;
use crate::catalogue::{PriceRule, Scope, Store};
use crate::price::{Price, Reading};

/// How many rules of each scope of the price list are looked at.
const RULES_MAX: usize = 200;
/// Currencies whose prices have no cents.
const WHOLE_CURRENCIES: [&str; 8] = ["JPY", "KRW", "HUF", "ISK", "CLP", "VND", "IDR", "TWD"];
/// A price list without cents shows a currency without cents only if its prices are usually at least this.
const WHOLE_LEAST: Price = Price(2000);
/// Signs on tags that show a currency without cents, and signs that show one with cents.
const WHOLE_SIGNS: [char; 6] = ['¥', '￥', '円', '税', '₩', '฿'];
const CENT_SIGNS: [char; 3] = ['€', '$', '£'];
/// Tags show a notation if there is one sign of it for this many bare numbers.
const BARE_FOR_SIGN: usize = 8;
/// Whole prices need this many signs, and as many more for each sign of cents: a lost point also leaves bare digits.
const WHOLE_FOR_CENTS: usize = 3;

/// Bare digits give a price only if that is within these multiples of the usual one.
const BARE_RANGE: std::ops::Range<f64> = 0.2..5.0;

/// How a store writes prices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Notation {
    /// Prices have cents, and are usually about this high.
    Cents(Option<Price>),
    Whole,
    /// Bare digits are not taken as a price.
    #[default]
    Unknown,
}

impl Notation {
    /// The notation that the store's price list shows, or else the tags on the photos of the visit.
    pub fn of<'a>(
        list: &[PriceRule],
        store: &Store,
        scenes: impl Iterator<Item = &'a Scene<'a>>,
    ) -> Notation {
        Notation::of_list(list, store).unwrap_or_else(|| Notation::of_tags(scenes))
    }

    /// Only the narrowest scope with prices counts: a chain abroad has another currency than the other stores.
    fn of_list(list: &[PriceRule], store: &Store) -> Option<Notation> {
        let scopes = store.scopes();
        let of_scope = |scope: &Scope| -> Vec<&PriceRule> {
            let rules = list[list.partition_point(|rule| rule.scope < *scope)..].iter();
            rules
                .take(RULES_MAX)
                .take_while(|rule| rule.scope == *scope)
                .collect()
        };
        let rules = scopes.iter().map(of_scope).find(|rules| !rules.is_empty())?;
        let most =
            |is: fn(&PriceRule) -> bool| 2 * rules.iter().filter(|rule| is(rule)).count() > rules.len();
        let is_whole = most(|rule| WHOLE_CURRENCIES.contains(&rule.currency.to_uppercase().as_str()))
            || most(|rule| rule.price >= WHOLE_LEAST && rule.price.0.is_multiple_of(100));
        Some(if is_whole {
            Notation::Whole
        } else {
            Notation::cents(rules.iter().map(|rule| rule.price))
        })
    }

    fn cents(prices: impl Iterator<Item = Price>) -> Notation {
        Notation::Cents(median(prices.map(Price::number)).and_then(Price::from_number))
    }

    fn of_tags<'a>(scenes: impl Iterator<Item = &'a Scene<'a>>) -> Notation {
        let (mut cents, mut whole, mut bare) = (0, 0, 0);
        let mut prices = Vec::new();
        for scene in scenes {
            for print in scene.tags.iter().filter_map(|tag| tag.print) {
                if let Print::Price(price) | Print::Raised(price) = print {
                    prices.push(price);
                }
                match print {
                    Print::Price(price) => cents += usize::from(!price.0.is_multiple_of(100)),
                    Print::Raised(_) | Print::CentsUnread(_) => cents += 1,
                    Print::Whole(_) => whole += 1,
                    // Bare digits prove nothing: a reader of text often loses small cents.
                    Print::Digits(10..) => bare += 1,
                    Print::Digits(_) | Print::Offer | Print::Thousands(_) => {}
                }
            }
            for text in scene.tag_texts.iter().flatten().chain(&scene.texts) {
                whole += usize::from(text.text.contains(WHOLE_SIGNS));
                cents += usize::from(text.text.contains(CENT_SIGNS));
            }
        }
        let shows = |signs: usize| signs > 0 && signs * BARE_FOR_SIGN >= bare;
        if shows(whole) && whole >= WHOLE_FOR_CENTS * (cents + 1) {
            Notation::Whole
        } else if shows(cents) && cents >= whole {
            Notation::cents(prices.into_iter())
        } else {
            Notation::Unknown
        }
    }

    /// The price of one pack that a print gives.
    pub fn price(self, print: Option<Print>) -> Option<Reading> {
        match (print?, self) {
            (Print::Price(price), _) | (Print::Raised(price), Notation::Cents(_) | Notation::Unknown) => {
                Some(price.into())
            }
            (
                Print::Digits(whole @ 10..) | Print::Thousands(whole) | Print::Whole(whole),
                Notation::Whole,
            ) => Some(Price(100 * whole).into()),
            (Print::Whole(whole) | Print::CentsUnread(whole), _) => Some(Reading::of_whole(whole)),
            // `369` may be 3.69, or 36.90 without its last digit. `36` may be a whole part, or cents.
            (Print::Digits(digits @ 10..), Notation::Cents(usual)) => {
                let reading = if digits < 100 {
                    Reading::of_whole(digits)
                } else {
                    Price(digits).into()
                };
                let is_usual = |usual: Price| BARE_RANGE.contains(&(reading.number() / usual.number()));
                usual.map_or(digits >= 100, is_usual).then_some(reading)
            }
            _ => None,
        }
    }
}
