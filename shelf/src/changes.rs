//! What is different between two catalogues, so that people see what an import does. Start with [`between`].

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::catalogue::{
    Catalogue, DisplayRule, MustStock, Period, Planogram, PriceRule, Product, Scope, Store, Target,
};
use crate::import::{Field, Kind, Warning};

mod fields;

use fields::Compared;

/// Maximum number of examples in a [`Found`].
const EXAMPLES_MAX: usize = 5;

/// What is different in one list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    pub list: Kind,
    /// Number of items in the old list. All rules for one product or brand in the same stores count as one item, on
    /// whatever days they apply.
    pub before: usize,
    pub added: Found,
    pub removed: Found,
    pub changed: Found,
    /// For each field: how many of the changed items differ in it.
    pub changed_fields: BTreeMap<Field, usize>,
    /// For each field: the changed items that had a value in it, and have none now.
    pub emptied: BTreeMap<Field, Found>,
}

/// The number of added, removed or changed items, and the first few as examples.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Found {
    pub count: usize,
    pub examples: Vec<String>,
}

impl Change {
    /// True if the import removes more than half of the list. The file may then be incomplete or belong to another
    /// customer, so a person must confirm the import.
    pub fn drops_most(&self) -> bool {
        self.removed.count > self.before / 2
    }

    /// One warning for each field that items lose. The file may lack a column, or be another kind of list.
    pub fn losses(&self) -> impl Iterator<Item = Warning> {
        self.emptied.iter().map(|(field, found)| Warning {
            problem: format!("{} lose their `{}`", self.list.name(), field.name()),
            count: found.count,
            examples: found.examples.clone(),
        })
    }
}

/// An item of a list with fields that may be empty.
pub(crate) trait Filled {
    /// The optional fields that have a value.
    fn filled(&self) -> Vec<Field> {
        Vec::new()
    }
}

fn those(fields: impl IntoIterator<Item = (Field, bool)>) -> Vec<Field> {
    let filled = fields.into_iter().filter(|(_, is_filled)| *is_filled);
    filled.map(|(field, _)| field).collect()
}

fn days(period: Period) -> [(Field, bool); 2] {
    [
        (Field::From, period.from.is_some()),
        (Field::To, period.to.is_some()),
    ]
}

impl Filled for Product {
    fn filled(&self) -> Vec<Field> {
        those([
            (Field::Gtin, !self.gtin.is_empty()),
            (Field::Brand, !self.brand.is_empty()),
            (Field::Manufacturer, !self.manufacturer.is_empty()),
            (Field::Category, !self.category.is_empty()),
            (Field::Size, !self.size.is_empty()),
            (Field::Width, self.width_mm > 0),
            (Field::Height, self.height_mm > 0),
            // Without the column, each product is the customer's own.
            (Field::Own, !self.own),
            (Field::Aliases, !self.aliases.is_empty()),
            (Field::Family, !self.family.is_empty()),
        ])
    }
}

impl Filled for Store {
    fn filled(&self) -> Vec<Field> {
        those([
            (Field::Name, !self.name.is_empty()),
            (Field::Chain, !self.chain.is_empty()),
            (Field::Channel, !self.channel.is_empty()),
            (Field::SalesRegion, !self.sales_region.is_empty()),
            (Field::StoreGroup, !self.store_group.is_empty()),
            (Field::Rep, !self.rep.is_empty()),
            (Field::Address, !self.address.is_empty()),
            (Field::City, !self.city.is_empty()),
        ])
    }
}

impl Filled for MustStock {
    fn filled(&self) -> Vec<Field> {
        let own = [
            (Field::MinFacings, self.min_facings > 1),
            (Field::Priority, self.priority > 0),
        ];
        those([own, days(self.period)].concat())
    }
}

impl Filled for PriceRule {
    fn filled(&self) -> Vec<Field> {
        let own = [
            (Field::Tolerance, self.tolerance.0 > 0),
            (Field::Currency, !self.currency.is_empty()),
        ];
        those([own, days(self.period)].concat())
    }
}

impl Filled for DisplayRule {
    fn filled(&self) -> Vec<Field> {
        those(days(self.period))
    }
}

impl Filled for Target {
    fn filled(&self) -> Vec<Field> {
        those([(Field::Weight, self.weight > 1)])
    }
}

impl Filled for Planogram {}

/// Compares two catalogues list by list. Returns one change for each list that differs.
pub fn between(old: &Catalogue, new: &Catalogue) -> Vec<Change> {
    let changes = [
        compare(Kind::Products, &old.products, &new.products, |product| {
            (&product.sku, format!("{} {}", product.sku, product.name))
        }),
        compare(Kind::Stores, &old.stores, &new.stores, |store| {
            (&store.store, format!("{} {}", store.store, store.name))
        }),
        compare(Kind::MustStock, &old.must_stock, &new.must_stock, |rule| {
            ((&rule.scope, &rule.sku), rule_name(&rule.sku, &rule.scope))
        }),
        compare(Kind::Prices, &old.prices, &new.prices, |rule| {
            ((&rule.scope, &rule.sku), rule_name(&rule.sku, &rule.scope))
        }),
        compare(Kind::Planograms, &old.planograms, &new.planograms, |planogram| {
            (&planogram.name, planogram.name.clone())
        }),
        compare(Kind::Targets, &old.targets, &new.targets, |target| {
            (
                (&target.category, &target.brand),
                format!("{} in {}", target.brand, target.category),
            )
        }),
        compare(Kind::Displays, &old.displays, &new.displays, |rule| {
            let name = match rule.subject() {
                ("", "") => "displays",
                ("", name) | (name, _) => name,
            };
            ((&rule.scope, rule.subject()), rule_name(name, &rule.scope))
        }),
    ];
    changes.into_iter().flatten().collect()
}

fn rule_name(what: &str, scope: &Scope) -> String {
    match scope {
        Scope::AllStores => format!("{what} in all stores"),
        Scope::Store(number) => format!("{what} in store {number}"),
        _ => format!("{what} in {}", scope.name()),
    }
}

/// Compares the old and the new version of one list; `None` if they are equal. `name` returns an item's key, and its
/// name for people.
fn compare<'a, T: PartialEq + Filled + Compared, K: Ord>(
    list: Kind,
    old: &'a [T],
    new: &'a [T],
    name: impl Fn(&'a T) -> (K, String),
) -> Option<Change> {
    if old == new {
        return None;
    }
    let [old, new] = [old, new].map(|items| {
        let mut keyed = Vec::from_iter(items.iter().map(|item| (name(item).0, item)));
        keyed.sort_by(|one, other| one.0.cmp(&other.0));
        keyed
    });
    rebound_memory::checkpoint();
    let with_key = |all: &[(K, &'a T)], key: &K| -> Vec<&'a T> {
        let rest = all[all.partition_point(|one| one.0 < *key)..].iter();
        rest.take_while(|one| one.0 == *key).map(|one| one.1).collect()
    };
    let note = |found: &mut Found, item: &'a T| {
        found.count += 1;
        if found.examples.len() < EXAMPLES_MAX {
            found.examples.push(name(item).1);
        }
    };
    let filled = |items: &[&T]| -> BTreeSet<Field> { items.iter().flat_map(|item| item.filled()).collect() };
    let mut change = Change {
        list,
        before: 0,
        added: Found::default(),
        removed: Found::default(),
        changed: Found::default(),
        changed_fields: BTreeMap::new(),
        emptied: BTreeMap::new(),
    };
    for same in old.chunk_by(|one, other| one.0 == other.0) {
        change.before += 1;
        let (before, after) = (
            Vec::from_iter(same.iter().map(|one| one.1)),
            with_key(&new, &same[0].0),
        );
        if after.is_empty() {
            note(&mut change.removed, before[0]);
        } else if before != after {
            note(&mut change.changed, after[0]);
            for field in T::differences(&before, &after) {
                *change.changed_fields.entry(field).or_default() += 1;
            }
            for field in filled(&before).difference(&filled(&after)) {
                note(change.emptied.entry(*field).or_default(), after[0]);
            }
        }
    }
    for same in new.chunk_by(|one, other| one.0 == other.0) {
        if with_key(&old, &same[0].0).is_empty() {
            note(&mut change.added, same[0].1);
        }
    }
    let count = change.added.count + change.removed.count + change.changed.count;
    (count > 0).then_some(change)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn product(sku: &str, name: &str) -> Product {
        Product {
            sku: sku.into(),
            name: name.into(),
            ..Product::default()
        }
    }

    fn found(examples: &[&str]) -> Found {
        Found {
            count: examples.len(),
            examples: examples.iter().map(|name| (*name).to_owned()).collect(),
        }
    }

    #[test]
    fn a_list_that_loses_more_than_half_must_be_confirmed() {
        let old = Catalogue {
            products: vec![
                product("1", "Kefir"),
                product("2", "Quark"),
                product("3", "Milk"),
                product("4", "Tofu"),
            ],
            ..Catalogue::default()
        };
        let mut new = old.clone();
        assert_eq!(between(&old, &new), []);
        new.products = vec![
            product("1", "Kefir 500 g"),
            product("2", "Quark"),
            product("5", "Skyr"),
        ];
        let change = Change {
            list: Kind::Products,
            before: 4,
            added: found(&["5 Skyr"]),
            removed: found(&["3 Milk", "4 Tofu"]),
            changed: found(&["1 Kefir 500 g"]),
            changed_fields: BTreeMap::from([(Field::Name, 1)]),
            emptied: BTreeMap::new(),
        };
        assert!(!change.drops_most());
        assert_eq!(between(&old, &new), [change]);
        new.products.remove(1);
        assert!(between(&old, &new)[0].drops_most());
    }

    #[test]
    fn rules_that_only_apply_on_other_days_are_changed_and_not_gone() {
        let rule = |to| MustStock {
            scope: Scope::Store("7".into()),
            sku: "1".into(),
            min_facings: 2,
            priority: 1,
            period: Period {
                from: None,
                to: Some(to),
            },
        };
        let [old, new] =
            [jiff::civil::date(2026, 6, 30), jiff::civil::date(2026, 12, 31)].map(|to| Catalogue {
                must_stock: vec![rule(to)],
                ..Catalogue::default()
            });
        let changes = between(&old, &new);
        assert_eq!(changes[0].changed_fields, BTreeMap::from([(Field::To, 1)]));
        assert_eq!(
            (&changes[0].changed, &changes[0].removed),
            (&found(&["1 in store 7"]), &found(&[]))
        );
    }
}
