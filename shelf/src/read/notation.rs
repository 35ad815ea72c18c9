//! Decides what bare digits on a price tag mean: `199` is 1.99 with raised cents, and 199 in yen. Start with
//! [`Notation::of`].

use super::print::Print;
use super::scene::Scene;
use crate::catalogue::{PriceRule, Scope, Store};
use crate::price::Price;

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

/// How a store writes prices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Notation {
    /// The last two digits are cents.
    Cents,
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
            Notation::Cents
        })
    }

    fn of_tags<'a>(scenes: impl Iterator<Item = &'a Scene<'a>>) -> Notation {
        let (mut cents, mut whole, mut bare) = (0, 0, 0);
        for scene in scenes {
            for print in scene.tags.iter().filter_map(|tag| tag.print) {
                match print {
                    Print::Price(price) => cents += usize::from(!price.0.is_multiple_of(100)),
                    Print::Raised(_) => cents += 1,
                    // Whole numbers have two digits more often than a reader loses all but the cents.
                    Print::Digits(10..100) => (whole, bare) = (whole + 1, bare + 1),
                    Print::Digits(100..) => {
                        (whole, bare) = (whole + usize::from(scene.parts_cents), bare + 1)
                    }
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
            Notation::Cents
        } else {
            Notation::Unknown
        }
    }

    /// The price of one pack that a print gives.
    pub fn price(self, print: Option<Print>) -> Option<Price> {
        match (print?, self) {
            (Print::Price(price), _) | (Print::Raised(price), Notation::Cents | Notation::Unknown) => {
                Some(price)
            }
            (Print::Digits(digits @ 100..), Notation::Cents) => Some(Price(digits)),
            (Print::Digits(digits @ 10..) | Print::Thousands(digits), Notation::Whole) => {
                Some(Price(100 * digits))
            }
            _ => None,
        }
    }
}
