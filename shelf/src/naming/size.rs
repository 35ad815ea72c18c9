//! Tells one design in two sizes apart, by a pack's height against the packs around it. Start with [`weigh`].

use super::belief::Belief;
use super::weights::OTHER_SIZE;
use crate::catalogue::Product;
use crate::read::amount_in;
use crate::shelf::Facing;

/// The usual error of a ratio of two heights on a photo, as its logarithm.
const ERROR: f64 = 0.12;
/// How many of the nearest packs a pack is compared with.
const NEIGHBOURS_MAX: usize = 12;
/// A product with less probability is neither a rival nor a measure for others.
const LIKELY: f64 = 0.1;

/// Moves probability between the likely products of one brand, towards those that fit the height of the pack `at`.
/// `beliefs` has what each of the facings may be.
pub fn weigh(belief: &mut Belief<'_>, at: usize, facings: &[Facing], beliefs: &[Belief<'_>]) {
    let (Some((best, _)), pack) = (belief.best(), &facings[at]) else {
        return;
    };
    let rivals: Vec<(&Product, f64)> = likely(belief)
        .filter(|(other, _)| other.brand == best.brand)
        .collect();
    if pack.is_cut || rivals.len() < 2 {
        return;
    }
    let mut near: Vec<usize> = (0..facings.len())
        .filter(|other| *other != at && !facings[*other].is_cut)
        .collect();
    near.sort_by_key(|other| {
        let (ours, theirs) = (pack.area.centre(), facings[*other].area.centre());
        ours.0
            .abs_diff(theirs.0)
            .saturating_add(ours.1.abs_diff(theirs.1))
    });
    let height = |facing: &Facing| f64::from(facing.area.height().max(1));
    let mut fits = vec![0.0; rivals.len()];
    for other in near.into_iter().take(NEIGHBOURS_MAX) {
        let seen = height(pack) / height(&facings[other]);
        for (measure, probability) in likely(&beliefs[other]) {
            let ratios: Option<Vec<f64>> = rivals.iter().map(|(rival, _)| ratio(rival, measure)).collect();
            for (fit, ratio) in fits.iter_mut().zip(ratios.unwrap_or_default()) {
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
