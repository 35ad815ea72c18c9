//! Finds the product, store, chain and so on that a text names. Start with [`Known`].

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::cells::{check_digit, has_check_digit, is_digits};
use super::columns::Columns;
use super::vocabulary::announces_stores;
use super::words::{Field, Kind};
use crate::catalogue::{Catalogue, Product, Scope, Store, loose};
use crate::changes::Filled;

/// A barcode has at least this many digits besides leading zeros, if its check digit is to be added or dropped.
const BARCODE_DIGITS_LEAST: usize = 7;
/// A name within a longer text has at least this many characters. `Week 12` does not name store 12.
const MENTION_LEAST: usize = 3;
/// Maximum number of words of a name within a longer text.
const MENTION_WORDS_MAX: usize = 4;
/// The fields that name several stores, in the order in which a name is looked up.
const SHARED: [Field; 4] = [
    Field::Chain,
    Field::StoreGroup,
    Field::Channel,
    Field::SalesRegion,
];

/// The products and stores that other lists refer to.
#[derive(Default)]
pub struct Known<'a> {
    products: Vec<&'a Product>,
    stores: Vec<&'a Store>,
    skus: Numbers<'a>,
    product_names: Lookup<'a>,
    store_numbers: Numbers<'a>,
    store_names: Lookup<'a>,
    /// The brands, categories, chains, channels, regions and groups.
    spellings: BTreeMap<Field, Spelling>,
    /// See [`Known::replacing`].
    old: Option<&'a Catalogue>,
    /// Earlier answers of [`Known::stores_in`].
    combined: RefCell<BTreeMap<Vec<Scope>, Vec<Scope>>>,
}

impl<'a> Known<'a> {
    pub fn new(
        products: impl IntoIterator<Item = &'a Product>,
        stores: impl IntoIterator<Item = &'a Store>,
    ) -> Known<'a> {
        let (products, stores) = (Vec::from_iter(products), Vec::from_iter(stores));
        let of_products = |name: fn(&Product) -> &String| Spelling::of(products.iter().map(|one| name(one)));
        let of_stores = |name: fn(&Store) -> &String| Spelling::of(stores.iter().map(|one| name(one)));
        Known {
            skus: Numbers::of_products(products.iter().copied()),
            product_names: Lookup::of(products.iter().map(|one| (&one.name, &one.sku))),
            store_numbers: Numbers::of(stores.iter().map(|one| (&one.store, &one.store))),
            store_names: Lookup::of(stores.iter().map(|one| (&one.name, &one.store))),
            spellings: BTreeMap::from([
                (Field::Brand, of_products(|one| &one.brand)),
                (Field::Category, of_products(|one| &one.category)),
                (Field::Chain, of_stores(|one| &one.chain)),
                (Field::Channel, of_stores(|one| &one.channel)),
                (Field::SalesRegion, of_stores(|one| &one.sales_region)),
                (Field::StoreGroup, of_stores(|one| &one.store_group)),
            ]),
            old: None,
            combined: RefCell::default(),
            products,
            stores,
        }
    }

    /// For new lists of products and stores, which refer to nothing.
    pub fn replacing(old: &'a Catalogue) -> Known<'a> {
        Known {
            old: Some(old),
            ..Known::default()
        }
    }

    /// True if the list that is being replaced has exactly this number. Pictures and past visits depend on it.
    pub fn is_in_use(&self, field: Field, number: &str) -> bool {
        self.old.is_some_and(|old| match field {
            Field::Sku => old.product(number).is_some(),
            Field::Store => old.store(number).is_some(),
            _ => false,
        })
    }

    /// The SKU of the product that a number, a barcode or a name stands for. `None` if it is unknown or ambiguous.
    pub fn product(&self, text: &str) -> Option<&'a str> {
        let found = self.skus.find(text);
        let found = found.or_else(|| self.skus.find(&as_whole_number(&rebound_text::narrow(text))?));
        found.or_else(|| self.product_names.find(text))
    }

    pub fn product_with_barcode(&self, gtin: &str) -> Option<&'a str> {
        self.skus.with_barcode(gtin)
    }

    /// How the lists spell a brand, category, chain, channel, region or group. `None` if they lack it.
    pub fn spelling(&self, field: Field, name: &str) -> Option<&str> {
        self.spellings.get(&field)?.find(name)
    }

    /// True if any store or product has a value for this field of [`Known::spelling`].
    pub fn has(&self, field: Field) -> bool {
        self.spellings
            .get(&field)
            .is_some_and(|names| !names.0.is_empty())
    }

    /// The stores that a cell names. It may name a chain although its column is for stores, and so on.
    pub fn scope(&self, field: Field, text: &str) -> Option<Scope> {
        let own = match field {
            Field::Store => self
                .store_numbers
                .find(text)
                .or_else(|| self.store_names.find(text)),
            _ => self.spelling(field, text),
        };
        own.map(|name| Scope::of(field, name))
            .or_else(|| self.shared(text))
    }

    fn shared(&self, text: &str) -> Option<Scope> {
        let scope = |field: &Field| Some(Scope::of(*field, self.spelling(*field, text)?));
        SHARED.iter().find_map(scope)
    }

    /// The stores that a whole text names, such as the name of a sheet.
    pub fn named_by(&self, text: &str) -> Option<Scope> {
        let store = |number: Option<&str>| number.map(|number| Scope::Store(number.to_owned()));
        let found = store(self.store_numbers.find(text)).or_else(|| self.shared(text));
        found.or_else(|| store(self.store_names.find(text)))
    }

    /// The stores that a text or a part of it names, such as `Prices Tesco` or `0101 Leeds`. The longest name wins, and
    /// then a store.
    pub fn mentioned_in(&self, text: &str) -> Option<Scope> {
        let is_announced = announces_stores(text);
        let is_telling =
            |name: &String| is_announced || name.chars().count() >= MENTION_LEAST && !is_year(name);
        let parts = text.split(|c: char| c.is_whitespace() || "_:;,()[]/".contains(c));
        let words: Vec<&str> = parts.filter(|word| !word.is_empty()).collect();
        let of_length = |words: &[&str], length| {
            let names = words
                .windows(length)
                .map(|name| name.join(" "))
                .filter(is_telling);
            let scopes = names.filter_map(|name| self.named_by(&name));
            scopes.min_by_key(|scope| !matches!(scope, Scope::Store(_)))
        };
        self.named_by(text)
            .or_else(|| {
                (1..=MENTION_WORDS_MAX)
                    .rev()
                    .find_map(|length| of_length(&words, length))
            })
            .or_else(|| {
                of_length(
                    &words.iter().flat_map(|word| word.split('-')).collect::<Vec<_>>(),
                    1,
                )
            })
    }

    /// Each store that is in all these scopes. `None` if no store is in one of them.
    pub fn stores_in(&self, scopes: &[Scope]) -> Option<Vec<Scope>> {
        for scope in scopes {
            self.spelling(scope.field()?, scope.name())?;
        }
        let mut combined = self.combined.borrow_mut();
        let stores = combined.entry(scopes.to_vec()).or_insert_with(|| {
            let is_in = |store: &Store, scope: &Scope| {
                let is_same = |own: &Scope| {
                    own.field() == scope.field() && own.name().to_lowercase() == scope.name().to_lowercase()
                };
                store.scopes().iter().any(is_same)
            };
            let stores = self
                .stores
                .iter()
                .filter(|store| scopes.iter().all(|scope| is_in(store, scope)));
            stores.map(|store| Scope::Store(store.store.clone())).collect()
        });
        Some(stores.clone())
    }

    /// How many products or stores there are.
    pub fn count(&self, kind: Kind) -> usize {
        if kind == Kind::Stores {
            self.stores.len()
        } else {
            self.products.len()
        }
    }

    /// True if most products or stores have a field that these columns of products or stores lack.
    pub fn is_richer_than(&self, columns: &Columns) -> bool {
        let filled: Vec<Field> = if columns.kind == Kind::Stores {
            self.stores.iter().flat_map(|store| store.filled()).collect()
        } else {
            self.products
                .iter()
                .flat_map(|product| product.filled())
                .collect()
        };
        let is_common =
            |field: &Field| 2 * filled.iter().filter(|one| *one == field).count() > self.count(columns.kind);
        let mut lacking = BTreeSet::from_iter(&filled)
            .into_iter()
            .filter(|field| !columns.has(&[**field]));
        lacking.any(is_common)
    }
}

/// One way to write each name.
pub struct Spelling(BTreeMap<String, String>);

impl Spelling {
    /// Picks the most frequent spelling of each name; on a tie, the first in the alphabet.
    pub fn of<'a>(names: impl Iterator<Item = &'a String>) -> Spelling {
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        let names = names.filter(|name| !name.is_empty());
        names.for_each(|name| *counts.entry(name).or_default() += 1);
        let mut best: BTreeMap<String, (u32, &str)> = BTreeMap::new();
        for (name, count) in counts {
            let entry = best.entry(name.to_lowercase()).or_default();
            if count > entry.0 {
                *entry = (count, name);
            }
        }
        Spelling(
            best.into_iter()
                .map(|(key, (_, name))| (key, name.to_owned()))
                .collect(),
        )
    }

    fn find(&self, name: &str) -> Option<&str> {
        self.0.get(&name.to_lowercase()).map(String::as_str)
    }

    pub fn correct(&self, name: &mut String) {
        if let Some(best) = self.find(name) {
            best.clone_into(name);
        }
    }
}

/// Finds the customer's number of a product or store from another spelling of the number, or from a barcode.
#[derive(Default)]
pub struct Numbers<'a> {
    exact: BTreeMap<&'a str, &'a str>,
    loose: Lookup<'a>,
    barcodes: Lookup<'a>,
}

impl<'a> Numbers<'a> {
    /// Takes pairs of a number that files may use, and the number that it stands for.
    fn of(pairs: impl Iterator<Item = (&'a String, &'a String)> + Clone) -> Numbers<'a> {
        Numbers {
            exact: pairs
                .clone()
                .map(|(key, number)| (key.as_str(), number.as_str()))
                .collect(),
            loose: Lookup::of(pairs),
            barcodes: Lookup::default(),
        }
    }

    pub fn of_products(products: impl Iterator<Item = &'a Product> + Clone) -> Numbers<'a> {
        let skus = |one: &'a Product| one.other_skus.iter().chain([&one.sku]).map(|sku| (sku, &one.sku));
        Numbers {
            barcodes: Lookup::of(products.clone().map(|one| (&one.gtin, &one.sku))),
            ..Numbers::of(products.flat_map(skus))
        }
    }

    /// The customer's number that `text` stands for. `None` if `text` is unknown or ambiguous.
    pub fn find(&self, text: &str) -> Option<&'a str> {
        let number = || self.loose.0.get(&loose(text)).copied();
        match self.exact.get(text) {
            Some(exact) => Some(exact),
            None => number().unwrap_or_else(|| self.with_barcode(text)),
        }
    }

    /// The product with this barcode, also if the text or the list of products leaves out the check digit.
    fn with_barcode(&self, text: &str) -> Option<&'a str> {
        let digits = text.trim_start_matches('0');
        let other_form = || {
            let last = check_digit(digits).filter(|_| digits.len() >= BARCODE_DIGITS_LEAST)?;
            let shorter = &digits[..digits.len() - 1];
            let is_cut = has_check_digit(digits) && !has_check_digit(shorter);
            let found = self.barcodes.find(&format!("{digits}{last}"));
            found.or_else(|| self.barcodes.find(shorter).filter(|_| is_cut))
        };
        self.barcodes.find(digits).or_else(other_form)
    }
}

/// Numbers by a [`loose`] key. `None`: the key stands for several.
#[derive(Default)]
struct Lookup<'a>(BTreeMap<String, Option<&'a str>>);

impl<'a> Lookup<'a> {
    fn of(pairs: impl Iterator<Item = (&'a String, &'a String)>) -> Lookup<'a> {
        let mut found: BTreeMap<String, Option<&str>> = BTreeMap::new();
        for (key, number) in pairs {
            rebound_memory::checkpoint();
            let entry = found.entry(loose(key)).or_insert(Some(number));
            *entry = entry.filter(|other| other == number);
        }
        found.remove("");
        Lookup(found)
    }

    fn find(&self, text: &str) -> Option<&'a str> {
        *self.0.get(&loose(text))?
    }
}

/// True for a name such as `2027`, which is more likely a year than the number of a store.
pub fn is_year(name: &str) -> bool {
    name.len() == 4 && name.starts_with("20")
}

/// The digits of a number that was formatted as an amount, such as `4711.0` or `4,711`.
pub fn as_whole_number(text: &str) -> Option<String> {
    let whole = text.strip_suffix(".0").unwrap_or(text);
    let groups: Vec<&str> = whole.split([',', '.', ' ']).collect();
    let is_grouped = groups[1..].iter().all(|group| group.len() == 3);
    Some(groups.concat()).filter(|digits| is_grouped && is_digits(digits))
}
