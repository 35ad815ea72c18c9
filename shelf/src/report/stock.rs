//! Which must-stock products are missing or have too few facings. Start with [`check`].

use super::actions::Draft;
use super::coverage::Coverage;
use super::planogram::Fit;
use super::rules::Rules;
use super::scene::Scene;
use super::unknown::Unknown;
use super::vacancy::{Missing, fill};
use super::{NotChecked, Task, WhyNotChecked};

/// What was found out about the must-stock products.
#[derive(Default)]
pub struct Stock {
    /// Number of must-stock products that were seen. A product counts only if the photos cover enough of the shelves to
    /// tell whether it is missing. The same condition applies to `missing`.
    pub seen: u32,
    pub missing: u32,
    pub not_checked: Vec<NotChecked>,
    pub drafts: Vec<Draft>,
}

/// Finds must-stock products that are missing or have too few facings. Reports neither problem if unrecognised facings
/// could be the ones that are lacking.
pub fn check<'a>(
    scene: &Scene<'a>,
    rules: &Rules<'a>,
    fits: &[Fit],
    coverage: &Coverage,
    unknown: &[Unknown],
) -> Stock {
    let mut stock = Stock::default();
    let mut missing = Vec::new();
    for (sku, rule) in &rules.must_stock {
        let Some(product) = scene.catalogue.product(sku) else {
            let why = WhyNotChecked::UnknownProduct;
            stock.not_checked.push(NotChecked::new(sku, "", why));
            continue;
        };
        let facings = scene.facings(sku);
        match (facings.first(), coverage.why_not(product)) {
            (Some(first), None) => {
                stock.seen += 1;
                let (have, want) = (facings.len() as u32, rule.min_facings);
                let lacking = want.saturating_sub(have) as usize;
                let perhaps = unknown.iter().filter(|facing| facing.may_be(product, &[], rules));
                if lacking > 0 && perhaps.take(lacking).count() < lacking {
                    let task = Task::MoreFacings { have, want };
                    stock.drafts.push(Draft::at(*first, task, sku, scene));
                }
            }
            (Some(_), Some(_)) => {}
            (None, Some(why)) => stock.not_checked.push(NotChecked::new(sku, &product.name, why)),
            (None, None) => {
                let planned = fits
                    .iter()
                    .filter_map(|fit| Some(fit.spans(fit.place_of(sku)?, &scene.layout)));
                let spans: Vec<_> = planned.flatten().collect();
                if unknown.iter().any(|facing| facing.may_be(product, &spans, rules)) {
                    let why = WhyNotChecked::NotRecognised;
                    stock.not_checked.push(NotChecked::new(sku, &product.name, why));
                } else {
                    missing.push(Missing { product, spans });
                }
            }
        }
    }
    stock.missing = missing.len() as u32;
    stock.drafts.extend(fill(missing, scene, rules));
    stock
}
