//! Finds probable mistakes in a catalogue, such as rules for products that it does not have. Start with [`check`].

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use super::cells::has_check_digit;
use super::duplicates::Entry;
use super::pictures::Named;
use crate::catalogue::{Catalogue, Scope, Store};

/// Maximum number of examples in a warning.
const EXAMPLES_MAX: usize = 5;

/// Something in the catalogue that is probably a mistake. The rest of the catalogue can be used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Warning {
    /// What is wrong, such as `rules are for a store that is not in the list of stores`.
    pub problem: String,
    pub count: usize,
    /// The first few names that have the problem, in alphabetical order and without duplicates. None if `problem`
    /// says it all.
    pub examples: Vec<String>,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.examples.is_empty() {
            return f.write_str(&self.problem);
        }
        write!(
            f,
            "{}: {}, for example {}",
            self.problem,
            self.count,
            self.examples.join(", ")
        )
    }
}

/// Checks a catalogue.
pub fn check(catalogue: &Catalogue) -> Vec<Warning> {
    let Catalogue {
        language: _,
        products,
        stores,
        must_stock,
        prices,
        planograms,
        targets,
        displays,
        material_pictures: _,
        alike: _,
    } = catalogue;
    let is_missing = |sku: &&str| catalogue.product(sku).is_none();
    let listed: BTreeSet<Scope> = stores.iter().flat_map(Store::scopes).collect();
    let mut barcodes: Vec<&str> = products.iter().map(|product| product.gtin.as_str()).collect();
    barcodes.retain(|gtin| !gtin.is_empty());
    barcodes.sort_unstable();
    let scopes = || {
        must_stock
            .iter()
            .map(|rule| &rule.scope)
            .chain(prices.iter().map(|rule| &rule.scope))
            .chain(displays.iter().map(|rule| &rule.scope))
            .filter(|scope| !listed.contains(scope))
    };
    let categories: BTreeSet<&str> = products.iter().map(|product| product.category.as_str()).collect();
    let brands: BTreeSet<&str> = products.iter().map(|product| product.brand.as_str()).collect();
    let used: BTreeSet<&str> = stores
        .iter()
        .flat_map(|store| &store.planograms)
        .map(String::as_str)
        .collect();
    let places = planograms.iter().flat_map(|planogram| &planogram.places);

    let warnings = [
        warning(
            "families have many differing names; if they are categories, rename the column `family`",
            catalogue.broad_families().into_iter(),
        ),
        warning(
            "must-stock rules name a product that is not in the list of products",
            must_stock.iter().map(|rule| rule.sku.as_str()).filter(is_missing),
        ),
        warning(
            "prices are for a product that is not in the list of products",
            prices.iter().map(|rule| rule.sku.as_str()).filter(is_missing),
        ),
        warning(
            "places in planograms are for a product that is not in the list of products",
            places.map(|place| place.sku.as_str()).filter(is_missing),
        ),
        warning(
            "rules are for a store that is not in the list of stores",
            scopes()
                .filter(|scope| matches!(scope, Scope::Store(_)))
                .map(Scope::name),
        ),
        warning(
            "rules are for a chain or channel that no store has",
            scopes()
                .filter(|scope| matches!(scope, Scope::Chain(_) | Scope::Channel(_)))
                .map(Scope::name),
        ),
        warning(
            "rules are for a group or region that no store has; add a column `store_group` or `sales_region` to the \
             list of stores",
            scopes()
                .filter(|scope| matches!(scope, Scope::Group(_) | Scope::Region(_)))
                .map(Scope::name),
        ),
        warning(
            "rules contradict another one for the same product, stores and days; import their list again",
            contradicting(must_stock).chain(contradicting(prices)),
        ),
        warning(
            "prices have a tolerance as large as the price; if it is a percentage, write the sign %",
            prices
                .iter()
                .filter(|rule| rule.tolerance >= rule.price && rule.tolerance.0 > 0)
                .map(|rule| rule.sku.as_str()),
        ),
        warning(
            "targets are for a category that no product has",
            targets
                .iter()
                .map(|target| target.category.as_str())
                .filter(|name| !categories.contains(name)),
        ),
        warning(
            "targets are for a brand that no product has",
            targets
                .iter()
                .map(|target| target.brand.as_str())
                .filter(|name| !brands.contains(name)),
        ),
        warning(
            "displays are for a brand that no product has",
            displays
                .iter()
                .map(|rule| rule.brand.as_str())
                .filter(|name| !name.is_empty() && !brands.contains(name)),
        ),
        warning(
            "planograms are used by stores and are not in the list of planograms",
            used.iter()
                .copied()
                .filter(|name| catalogue.planogram(name).is_none()),
        ),
        warning(
            "planograms are used by no store, so no shelf is compared with them; add a column `planogram` to the list \
             of stores",
            planograms
                .iter()
                .map(|planogram| planogram.name.as_str())
                .filter(|name| !used.contains(name)),
        ),
        warning(
            "products have a barcode number with a wrong last digit, so a spreadsheet may have changed it",
            barcodes.iter().copied().filter(|gtin| !has_check_digit(gtin)),
        ),
        warning(
            "products have the same barcode as another one, but another name, brand or size; one of them is wrong",
            barcodes
                .windows(2)
                .filter(|pair| pair[0] == pair[1])
                .map(|pair| pair[0]),
        ),
    ];
    warnings.into_iter().flatten().collect()
}

/// Warns of products that have nothing to recognise them by. `coming` has the pictures that are yet to be added.
pub fn thin_products(catalogue: &Catalogue, coming: &[Named]) -> Option<Warning> {
    let shown: BTreeSet<&String> = coming.iter().map(|named| &named.sku).collect();
    let thin = catalogue.products.iter().filter(|product| {
        product.brand.is_empty()
            && product.aliases.is_empty()
            && product.pictures.is_empty()
            && !shown.contains(&product.sku)
    });
    let problem =
        "products have no brand, so without pictures their packs may not be recognised; add a column `brand`";
    warning(problem, thin.map(|product| product.sku.as_str()))
}

/// Builds a warning that counts the names in `found` and lists a few as examples. `None` if `found` is empty.
pub fn warning<'a>(problem: &str, found: impl Iterator<Item = &'a str>) -> Option<Warning> {
    let mut count = 0;
    let mut examples = BTreeSet::new();
    for name in found {
        count += 1;
        examples.insert(name);
        if examples.len() > EXAMPLES_MAX {
            examples.pop_last();
        }
    }
    (count > 0).then(|| Warning {
        problem: problem.to_owned(),
        count,
        examples: examples.into_iter().map(str::to_owned).collect(),
    })
}

/// The products of rules that say something else than the rule before them. A new list of products can lead to that, if
/// it shows that two numbers mean one product.
fn contradicting<R: Entry>(rules: &[R]) -> impl Iterator<Item = &str> {
    let pairs = rules.windows(2).filter(|pair| pair[0].label() == pair[1].label());
    pairs
        .filter(|pair| pair[0].key() == pair[1].key())
        .map(|pair| pair[0].label())
}
