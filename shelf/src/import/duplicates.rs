//! Rows that are about the same thing: they become one, or contradict each other. Start with [`unique`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use rebound_memory::checkpoint;
use rebound_text::error::FileError;

use super::BadRows;
use super::checks::{Warning, warning};
use super::lists::Source;
use super::vocabulary::words;
use super::words::Field;
use crate::catalogue::{
    Catalogue, DisplayRule, MustStock, Period, Place, PriceRule, Product, Scope, Store, Target,
};

/// An entry of a list, and where it comes from.
pub struct Listed<T> {
    pub item: T,
    /// An index into the list of [`Source`]s.
    pub table: usize,
    /// The item's line in its table; 0 if the item did not come from a table.
    pub line: u64,
    /// True if the row does not name the item's store itself, but its chain and group, for example.
    pub is_combined: bool,
}

/// What lists consist of.
pub trait Entry: Clone + Debug + Ord {
    type Key: Ord;
    /// Equal for entries about the same thing, whatever the case of their letters.
    fn key(&self) -> Self::Key;
    /// What the entry is about, for messages.
    fn label(&self) -> &str;
    /// Fills what this entry leaves empty from another one about the same thing.
    fn complete(&mut self, _other: &Self) {}
}

/// Sorts a list and merges its duplicates. Rows that contradict each other are all bad, because nothing says which is
/// right.
pub fn unique<T: Entry>(mut list: Vec<Listed<T>>, tables: &mut [Source], bad: &mut BadRows) -> Vec<T> {
    // The sort is stable, so an error about conflicting rows names the earliest rows.
    list.sort_by_cached_key(|row| {
        checkpoint();
        (row.item.key(), row.is_combined)
    });
    let mut items = Vec::with_capacity(list.len());
    for same in list.chunk_by(|one, other| one.item.key() == other.item.key()) {
        checkpoint();
        let (first, others) = (&same[0], same[1..].iter());
        let mut item = Some(first.item.clone());
        for other in others.take_while(|other| other.is_combined == first.is_combined) {
            let table = &tables[other.table];
            match merged(item.as_ref().unwrap_or(&first.item), &other.item).filter(|_| !table.may_hide_scope)
            {
                Some(merged) => {
                    item = item.map(|_| merged);
                    tables[other.table].merged += 1;
                }
                None => {
                    item = None;
                    bad.add(contradiction(first, other, tables));
                }
            }
        }
        items.extend(item);
    }
    items.sort_unstable();
    items
}

/// One entry that says what both say; `None` if they differ in more than case and empty fields.
fn merged<T: Entry>(one: &T, other: &T) -> Option<T> {
    let (mut one, mut other) = (one.clone(), other.clone());
    one.complete(&other);
    other.complete(&one);
    let in_lower_case = |entry: &T| format!("{entry:?}").to_lowercase();
    // Small letters sort last, so this prefers `Kefir` to `KEFIR`, in whichever order they come.
    (one == other || in_lower_case(&one) == in_lower_case(&other)).then(|| one.max(other))
}

fn contradiction<T: Entry>(first: &Listed<T>, second: &Listed<T>, tables: &[Source]) -> FileError {
    let table = &tables[second.table];
    let problem = format!(
        "`{}` is also in {}:{}, and only one of the rows can be right",
        first.item.label(),
        tables[first.table].name,
        first.line
    );
    let fix = match table.ignored.as_slice() {
        [] => "delete one of them".to_owned(),
        ignored => format!(
            "delete one of them; or if an ignored column tells them apart ({}), give it a known name",
            ignored.join(", ")
        ),
    };
    FileError::at(&table.name, second.line, "", problem, fix)
}

/// Makes one product of those that have the same barcode and do not contradict each other. It keeps the number that it
/// has in `old`, or else the first one.
pub fn merge_by_barcode(products: &mut Vec<Product>, old: &Catalogue) -> Option<Warning> {
    let mut by_barcode: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (at, product) in products
        .iter()
        .enumerate()
        .filter(|(_, one)| !one.gtin.is_empty())
    {
        by_barcode.entry(product.gtin.clone()).or_default().push(at);
    }
    let (mut gone, mut pairs) = (BTreeSet::new(), Vec::new());
    for mut same in by_barcode.into_values() {
        same.sort_by_key(|at| old.product(&products[*at].sku).is_none());
        for at in &same[1..] {
            let (other, kept) = (products[*at].clone(), &mut products[same[0]]);
            if is_same_product(kept, &other) {
                pairs.push(format!("{} = {}", other.sku, kept.sku));
                kept.complete(&other);
                kept.own |= other.own;
                kept.aliases.extend(other.aliases);
                kept.aliases.sort();
                kept.aliases.dedup();
                kept.other_skus.push(other.sku);
                kept.other_skus.sort();
                gone.insert(*at);
            }
        }
    }
    let all = std::mem::take(products).into_iter().enumerate();
    products.extend(
        all.filter(|(at, _)| !gone.contains(at))
            .map(|(_, product)| product),
    );
    let problem = "products have the same barcode as another one, and count as that product";
    warning(problem, pairs.iter().map(String::as_str))
}

/// True if the brands and sizes agree, and one name has all words of the other.
fn is_same_product(one: &Product, other: &Product) -> bool {
    let agree = |a: &str, b: &str| {
        a.is_empty() || b.is_empty() || words(a).collect::<String>() == words(b).collect::<String>()
    };
    let [a, b] = [one, other].map(|product| words(&product.name).collect::<BTreeSet<String>>());
    agree(&one.brand, &other.brand) && agree(&one.size, &other.size) && (a.is_subset(&b) || b.is_subset(&a))
}

fn fill<T: Clone + Default + PartialEq>(own: &mut T, other: &T) {
    if *own == T::default() {
        own.clone_from(other);
    }
}

impl Entry for Product {
    type Key = String;
    fn key(&self) -> String {
        self.sku.to_lowercase()
    }
    fn label(&self) -> &str {
        &self.sku
    }
    fn complete(&mut self, other: &Product) {
        fill(&mut self.gtin, &other.gtin);
        fill(&mut self.brand, &other.brand);
        fill(&mut self.manufacturer, &other.manufacturer);
        fill(&mut self.category, &other.category);
        fill(&mut self.size, &other.size);
        fill(&mut self.width_mm, &other.width_mm);
        fill(&mut self.height_mm, &other.height_mm);
        fill(&mut self.aliases, &other.aliases);
        fill(&mut self.family, &other.family);
    }
}

impl Entry for Store {
    type Key = String;
    fn key(&self) -> String {
        self.store.to_lowercase()
    }
    fn label(&self) -> &str {
        &self.store
    }
    fn complete(&mut self, other: &Store) {
        fill(&mut self.name, &other.name);
        fill(&mut self.chain, &other.chain);
        fill(&mut self.channel, &other.channel);
        fill(&mut self.sales_region, &other.sales_region);
        fill(&mut self.store_group, &other.store_group);
        fill(&mut self.rep, &other.rep);
        fill(&mut self.address, &other.address);
        fill(&mut self.city, &other.city);
    }
}

type RuleKey = (Option<Field>, String, String, Period);

fn rule_key(scope: &Scope, subject: &str, period: Period) -> RuleKey {
    (
        scope.field(),
        scope.name().to_lowercase(),
        subject.to_lowercase(),
        period,
    )
}

impl Entry for MustStock {
    type Key = RuleKey;
    fn key(&self) -> RuleKey {
        rule_key(&self.scope, &self.sku, self.period)
    }
    fn label(&self) -> &str {
        &self.sku
    }
}

impl Entry for PriceRule {
    type Key = RuleKey;
    fn key(&self) -> RuleKey {
        rule_key(&self.scope, &self.sku, self.period)
    }
    fn label(&self) -> &str {
        &self.sku
    }
}

impl Entry for DisplayRule {
    type Key = RuleKey;
    fn key(&self) -> RuleKey {
        let subject = if self.material.is_empty() {
            self.brand.clone()
        } else {
            self.picture_key()
        };
        rule_key(&self.scope, &subject, self.period)
    }
    fn label(&self) -> &str {
        let names = [&self.material, &self.brand, self.scope.name()];
        names
            .into_iter()
            .find(|name| !name.is_empty())
            .unwrap_or("all stores")
    }
}

impl Entry for Target {
    type Key = (String, String);
    fn key(&self) -> (String, String) {
        (self.category.to_lowercase(), self.brand.to_lowercase())
    }
    fn label(&self) -> &str {
        &self.brand
    }
}

/// A place with the name of its planogram.
impl Entry for (String, Place) {
    type Key = (String, [u32; 3]);
    fn key(&self) -> (String, [u32; 3]) {
        let (name, place) = self;
        (name.to_lowercase(), [place.bay, place.shelf, place.position])
    }
    fn label(&self) -> &str {
        &self.1.sku
    }
}
