//! Compares a pack's size with the packs around it. That tells one design in two sizes apart. Start with [`weigh`].

use super::belief::Belief;
use super::weights::{OTHER_SIZE, SIDE};
use crate::catalogue::Product;
use crate::read::{Index, amount_in};
use crate::shelf::Facing;

/// The usual error of a ratio of two heights on a photo, as its logarithm.
const ERROR: f64 = 0.12;
/// How many of the nearest packs a pack is compared with.
const NEIGHBOURS_MAX: usize = 12;
/// A product with less probability is neither a rival nor a measure for others.
const LIKELY: f64 = 0.1;
/// A photo's scale needs this many neighbours whose product is likelier than not, and has a size in the catalogue.
const MEASURES_LEAST: usize = 3;

/// Adds the evidence of the size of the pack `at`. `beliefs` has what each of the facings may be.
pub fn weigh(belief: &mut Belief<'_>, at: usize, facings: &[Facing], beliefs: &[Belief<'_>], index: &Index) {
    let pack = &facings[at];
    let Some((best, _)) = belief.best().filter(|_| !pack.is_cut) else {
        return;
    };
    let others = facings.iter().zip(beliefs).enumerate();
    let mut near: Vec<_> = others
        .filter(|(other, (it, _))| *other != at && !it.is_cut)
        .map(|(_, it)| it)
        .collect();
    near.sort_by_cached_key(|(other, _)| {
        let (ours, theirs) = (pack.area.centre(), other.area.centre());
        ours.0
            .abs_diff(theirs.0)
            .saturating_add(ours.1.abs_diff(theirs.1))
    });
    // Packs that seem to be the same product would only confirm it.
    let measures = near.iter().filter_map(|(other, theirs)| {
        let (product, probability) = theirs.best()?;
        (probability > 0.5 && product.sku != best.sku).then(|| scales(other, product))
    });
    let measures: Vec<_> = measures.take(NEIGHBOURS_MAX).collect();
    let usual = [0, 1].map(|side| {
        let mut all: Vec<f64> = measures.iter().filter_map(|scales| scales[side]).collect();
        all.sort_by(f64::total_cmp);
        (all.len() >= MEASURES_LEAST).then(|| all[all.len() / 2])
    });
    let errors = |product: &Product| {
        let sides = scales(pack, product).into_iter().zip(usual);
        sides.filter_map(|(own, usual)| Some((own? / usual?).ln() / ERROR))
    };
    if errors(best).next().is_some() {
        belief.weigh(|product| {
            errors(product)
                .map(|error| (SIDE.1 - error * error / 2.0).max(SIDE.0))
                .sum()
        });
    } else {
        compare_rivals(belief, &best.brand, pack, &near, index);
    }
}

/// Pixels for each mm of the width and of the height, if the pack is this product and the catalogue has that side.
fn scales(pack: &Facing, product: &Product) -> [Option<f64>; 2] {
    let sides = [
        (pack.area.width(), product.width_mm),
        (pack.area.height(), product.height_mm),
    ];
    sides.map(|(pixels, mm)| (mm > 0).then(|| f64::from(pixels.max(1)) / f64::from(mm)))
}

/// Without a scale: moves probability between the likely products of a brand, towards those that fit the pack's height.
fn compare_rivals(
    belief: &mut Belief<'_>,
    brand: &str,
    pack: &Facing,
    near: &[(&Facing, &Belief<'_>)],
    index: &Index,
) {
    let rivals: Vec<(&Product, f64)> = likely(belief).filter(|(other, _)| other.brand == brand).collect();
    if rivals.len() < 2 {
        return;
    }
    let height = |facing: &Facing| f64::from(facing.area.height().max(1));
    let mut fits = vec![0.0; rivals.len()];
    for (other, theirs) in near.iter().take(NEIGHBOURS_MAX) {
        let seen = height(pack) / height(other);
        for (measure, probability) in likely(theirs) {
            let ratios: Option<Vec<f64>> = rivals.iter().map(|(rival, _)| ratio(rival, measure)).collect();
            let taught = || {
                rivals
                    .iter()
                    .map(|(rival, _)| index.taught_ratio(rival, measure))
                    .collect()
            };
            for (fit, ratio) in fits.iter_mut().zip(ratios.or_else(taught).unwrap_or_default()) {
                *fit += probability * (-((seen / ratio).ln() / ERROR).powi(2) / 2.0).exp();
            }
        }
    }
    let best_fit = fits.iter().copied().fold(0.0, f64::max);
    if best_fit < LIKELY {
        return;
    }
    // The rivals keep their sum: the height says which of them it is, and not whether it is one of them.
    let factors: Vec<f64> = fits
        .iter()
        .map(|fit| (fit / best_fit).max(OTHER_SIZE.exp()))
        .collect();
    let before: f64 = rivals.iter().map(|(_, probability)| probability).sum();
    let after: f64 = rivals
        .iter()
        .zip(&factors)
        .map(|((_, probability), factor)| probability * factor)
        .sum();
    belief.weigh(|product| {
        let rival = rivals.iter().position(|(rival, _)| rival.sku == product.sku);
        rival.map_or(0.0, |rival| (factors[rival] * before / after).ln())
    });
}

fn likely<'a>(belief: &Belief<'a>) -> impl Iterator<Item = (&'a Product, f64)> {
    belief.iter().filter(|(_, probability)| *probability >= LIKELY)
}

/// How many times as high as `other` a product is. Without heights, packs of one brand are taken to have one shape, so
/// that the height grows with the cube root of the content.
fn ratio(product: &Product, other: &Product) -> Option<f64> {
    if product.height_mm > 0 && other.height_mm > 0 {
        return Some(f64::from(product.height_mm) / f64::from(other.height_mm));
    }
    let content = |product: &Product| amount_in(&product.size).or_else(|| amount_in(&product.name));
    let is_alike = product.brand == other.brand && product.category == other.category;
    let ((ours, unit), (theirs, other_unit)) = is_alike.then(|| content(product).zip(content(other)))??;
    (unit == other_unit && ours > 0.0 && theirs > 0.0).then(|| (ours / theirs).cbrt())
}
