//! How right reports are about products, families and brands, and about the leading brand's share. Start with [`Levels`].

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rebound_shelf::read::Index;
use rebound_shelf::shelf::Facing;
use serde::Serialize;

use crate::boxes::Label;

/// The figures over all packs whose truth has an SKU. If the catalogue lacks that, whatever is said of the pack is wrong.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Levels {
    pub labelled: u64,
    pub product: Level,
    pub family: Level,
    pub brand: Level,
    /// By how many points the share of a photo's leading brand is off, in the mean.
    pub leading_share_error: Option<f64>,
    #[serde(skip)]
    share_errors: Vec<f64>,
}

/// The figures of products, of families or of brands. A pack with a product also has a family and a brand.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Level {
    /// The packs for which the report names one, and how many of these are right.
    pub named: u64,
    pub right: u64,
    /// The packs whose likeliest one is right, down to the least probability at which nine in ten still are. That
    /// threshold is chosen on the scored photos, so this flatters a little.
    pub right_at_nine_in_ten: u64,
    /// For each pack: the probability of its likeliest one in percent, and whether that is right.
    #[serde(skip)]
    guesses: Vec<(u8, bool)>,
}

impl Level {
    fn add(&mut self, truth: Option<&str>, named: Option<&str>, likeliest: Option<(&str, u8)>) {
        self.named += u64::from(named.is_some());
        self.right += u64::from(named.is_some() && named == truth);
        self.guesses
            .extend(likeliest.map(|(name, percent)| (percent, Some(name) == truth)));
    }

    fn finish(&mut self) {
        self.guesses.sort_by_key(|(percent, _)| Reverse(*percent));
        let (mut right, mut all) = (0, 0);
        for equal in self.guesses.chunk_by(|one, next| one.0 == next.0) {
            right += equal.iter().filter(|(_, is_right)| *is_right).count() as u64;
            all += equal.len() as u64;
            if 10 * right >= 9 * all {
                self.right_at_nine_in_ten = right;
            }
        }
    }
}

/// A pack's likeliest product, and its probability in percent.
pub fn likeliest(facing: &Facing) -> Option<(&str, u8)> {
    let best = facing
        .candidates
        .first()
        .map(|best| (best.sku.as_str(), best.percent));
    best.or(facing.sku.as_deref().zip(Some(facing.confidence)))
}

impl Levels {
    /// Adds the true packs of one photo, each with its find. `strangers` are the false finds, which count in shares.
    pub fn add(&mut self, packs: &[(&Label, Option<&Facing>)], strangers: &[&Facing], index: &Index) {
        let (mut brands, mut counted, before) = (BTreeMap::new(), strangers.to_vec(), self.labelled);
        for (label, facing) in packs {
            let Some(Some(sku)) = &label.sku else { continue };
            let brand = index
                .catalogue()
                .product(sku)
                .map(|product| product.brand.as_str());
            self.labelled += 1;
            *brands.entry(brand.unwrap_or_default()).or_insert(0) += 1;
            let Some(facing) = facing else { continue };
            counted.push(facing);
            self.product
                .add(Some(sku), facing.sku.as_deref(), likeliest(facing));
            let named = facing
                .family
                .as_deref()
                .or_else(|| index.family(facing.sku.as_ref()?));
            let best = facing
                .likeliest_family(index)
                .and_then(|best| Some((index.family(&best.sku)?, best.percent)));
            self.family.add(
                index.family(sku),
                named,
                best.or(named.zip(Some(facing.confidence))),
            );
            self.brand
                .add(brand, facing.brand.as_deref(), facing.counted_brand());
        }
        brands.remove("");
        counted.retain(|facing| facing.counts_in_shares());
        if let Some((leading, count)) = brands.into_iter().max_by_key(|(_, count)| *count) {
            let said = counted
                .iter()
                .filter_map(|one| one.counted_brand())
                .filter(|(brand, _)| *brand == leading);
            let said = said.count() as f64 / counted.len().max(1) as f64;
            self.share_errors
                .push(100.0 * (said - f64::from(count) / (self.labelled - before) as f64).abs());
        }
    }

    pub fn finish(&mut self) {
        [&mut self.product, &mut self.family, &mut self.brand]
            .into_iter()
            .for_each(Level::finish);
        let errors = &self.share_errors;
        self.leading_share_error =
            (!errors.is_empty()).then(|| errors.iter().sum::<f64>() / errors.len() as f64);
    }
}

#[cfg(test)]
mod tests {
    use rebound_shelf::catalogue::{Catalogue, Product};

    use super::*;

    #[test]
    fn missed_and_foreign_packs_count_against_brands_and_shares() {
        let product = Product {
            sku: "oat".into(),
            brand: "Holmara".into(),
            ..Product::default()
        };
        let index = Index::new(Catalogue {
            products: vec![product],
            ..Catalogue::default()
        });
        let [oat, foreign] = ["oat", "foreign"].map(|sku| Label {
            sku: Some(Some(sku.into())),
            ..Label::default()
        });
        let [sure, unsure] = [95, 65].map(|confidence| Facing {
            brand: Some("Holmara".into()),
            confidence,
            ..Facing::default()
        });
        let packs = [
            (&oat, Some(&sure)),
            (&oat, Some(&unsure)),
            (&oat, None),
            (&foreign, Some(&unsure)),
        ];
        let mut levels = Levels::default();
        levels.add(&packs, &[&Facing::default(); 3], &index);
        levels.finish();
        let brand = &levels.brand;
        assert_eq!(
            [
                levels.labelled,
                brand.named,
                brand.right,
                brand.right_at_nine_in_ten
            ],
            [4, 3, 2, 1]
        );
        assert_eq!(
            (levels.product.named, levels.leading_share_error),
            (0, Some(25.0))
        );
    }
}
