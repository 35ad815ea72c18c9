//! The customer's rules that apply to one store on one day. Start with [`Rules`].

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;

use crate::catalogue::{Catalogue, DisplayRule, MustStock, Period, PriceRule, Scope, Store};
use crate::price::{Price, Reading};
use crate::shelf::Display;

/// What must be in the store, what it should cost, and how many displays were agreed. If several rules apply to a
/// product or brand, the rule with the narrowest scope wins. If the scopes are equal, the rule that began last wins.
pub struct Rules<'a> {
    /// By the product's number.
    pub must_stock: BTreeMap<&'a str, &'a MustStock>,
    /// The price rules, by SKU. Only must-stock products and products seen on the photos have an entry.
    prices: BTreeMap<&'a str, &'a PriceRule>,
    /// True if a price is agreed for any product.
    has_prices: bool,
    /// The displays that were agreed, by their [subject](DisplayRule::subject). Rules for 0 displays are left out.
    pub displays: BTreeMap<(&'a str, &'a str), &'a DisplayRule>,
}

impl<'a> Rules<'a> {
    /// Selects the rules that apply to a store on a day. Keeps price rules only for must-stock products and for the
    /// SKUs in `seen`.
    pub fn new(
        catalogue: &'a Catalogue,
        store: &Store,
        day: Date,
        seen: impl Iterator<Item = &'a str>,
    ) -> Rules<'a> {
        let must_stock = Applying::new(
            &catalogue.must_stock,
            |rule| (&rule.scope, &rule.sku, &rule.period),
            store,
            day,
        );
        let prices = Applying::new(
            &catalogue.prices,
            |rule| (&rule.scope, &rule.sku, &rule.period),
            store,
            day,
        );
        let displays = Applying::new(
            &catalogue.displays,
            |rule| (&rule.scope, &rule.brand, &rule.period),
            store,
            day,
        );
        let must_stock = must_stock.all();
        let mut valid = Vec::from_iter(
            (0..)
                .zip(displays.scopes.iter().rev())
                .flat_map(|(rank, rules)| rules.iter().map(move |rule| (rank, rule))),
        );
        valid.retain(|(_, rule)| rule.period.contains(day));
        valid.sort_by_key(|(rank, rule)| (*rank, rule.period.from));
        let mut displays = BTreeMap::new();
        displays.extend(valid.into_iter().map(|(_, rule)| (rule.subject(), rule)));
        displays.retain(|_, rule| rule.displays > 0);
        let mut all_prices = prices.scopes.iter().copied().flatten();
        let has_prices = all_prices.any(|rule| rule.period.contains(day));
        let skus = must_stock.keys().copied().chain(seen);
        let prices = skus.filter_map(|sku| Some((sku, prices.of(sku)?))).collect();
        Rules {
            must_stock,
            prices,
            has_prices,
            displays,
        }
    }

    /// True if nothing is agreed for this store and day.
    pub fn are_none(&self) -> bool {
        self.must_stock.is_empty() && self.displays.is_empty() && !self.has_prices
    }

    /// The agreement for which a display counts.
    pub fn display_rule(&self, display: &Display) -> Option<&'a DisplayRule> {
        let find = |subject| {
            self.displays
                .values()
                .copied()
                .find(|rule| rule.subject() == subject)
        };
        match &display.material {
            Some(material) => find((material.as_str(), "")),
            None => find(("", display.brand.as_deref().unwrap_or_default())).or_else(|| find(("", ""))),
        }
    }

    /// The agreed price of a product.
    pub fn price(&self, sku: &str) -> Option<Price> {
        Some(self.prices.get(sku)?.price)
    }

    /// The currency of a product's agreed price, if that names one.
    pub fn currency(&self, sku: &str) -> Option<&'a str> {
        Some(self.prices.get(sku)?.currency.as_str()).filter(|currency| !currency.is_empty())
    }

    /// The SKUs of the products for which this is the agreed price.
    pub fn costing(&self, price: Price) -> impl Iterator<Item = &'a str> {
        let skus = self.prices.keys().copied();
        skus.filter(move |sku| self.agrees(sku, price) == Some(true))
    }

    /// Whether a price can be the agreed one, within its tolerance; `None`: no price was agreed.
    pub fn agrees(&self, sku: &str, read: impl Into<Reading>) -> Option<bool> {
        let rule = self.prices.get(sku)?;
        Some(read.into().distance(rule.price) <= rule.tolerance)
    }
}

/// The fields that all kinds of rules share: scope, subject (a SKU or a brand) and period of validity.
type Parts<'r> = (&'r Scope, &'r str, &'r Period);

/// The rules of one kind for a store and a day.
struct Applying<'a, R> {
    /// The rules of each scope that covers the store, the narrowest scope first. Each list is sorted by SKU or brand.
    scopes: [&'a [R]; 6],
    parts: fn(&R) -> Parts<'_>,
    day: Date,
}

impl<'a, R> Applying<'a, R> {
    /// `rules` must be sorted by scope and then by SKU or brand, as in a catalogue.
    fn new(rules: &'a [R], parts: fn(&R) -> Parts<'_>, store: &Store, day: Date) -> Applying<'a, R> {
        let scopes = store.scopes().map(|scope| {
            let from = &rules[rules.partition_point(|rule| *parts(rule).0 < scope)..];
            &from[..from.partition_point(|rule| *parts(rule).0 == scope)]
        });
        Applying { scopes, parts, day }
    }

    /// The rule that counts for each product or brand.
    fn all(&self) -> BTreeMap<&'a str, &'a R> {
        let names = self
            .scopes
            .iter()
            .flat_map(|rules| rules.iter().map(|rule| (self.parts)(rule).1));
        let names: BTreeSet<&str> = names.collect();
        names
            .into_iter()
            .filter_map(|name| Some((name, self.of(name)?)))
            .collect()
    }

    /// The rule that counts for a product or brand.
    fn of(&self, name: &str) -> Option<&'a R> {
        let period = |rule: &&'a R| (self.parts)(rule).2;
        self.scopes.iter().find_map(|rules| {
            let first = rules.partition_point(|rule| (self.parts)(rule).1 < name);
            rules[first..]
                .iter()
                .take_while(|rule| (self.parts)(rule).1 == name)
                .filter(|rule| period(rule).contains(self.day))
                .max_by_key(|rule| period(rule).from)
        })
    }
}
