//! Says of a pack only what is sure: its product, else its family, else its brand, else nothing. Start with [`write`].

use super::belief::Belief;
use crate::catalogue::Product;
use crate::read::Index;
use crate::shelf::{Candidate, Facing};

/// The least confidence of a product or a family in a report, in percent.
pub const NAMED: u8 = 70;
/// The least confidence of what is likelier than not. It is enough to align photos and to find a pack's tag.
pub const LIKELY: u8 = 51;
/// The least confidence of a brand.
const BRANDED: u8 = 60;
/// A pack comes near a product from this probability on, in percent.
pub const NEAR: u8 = 5;

/// Writes what a pack is. A product or family needs the confidence `least`, after its probability was multiplied by its
/// `ceiling`. The pack must have its likeliest brand already.
pub fn write(
    facing: &mut Facing,
    belief: &Belief<'_>,
    least: u8,
    ceiling: impl Fn(&Product) -> f64,
    index: &Index,
) {
    let candidate = |(product, probability): (&Product, f64)| Candidate {
        sku: product.sku.clone(),
        percent: percent(probability * ceiling(product)),
    };
    facing.candidates = belief.iter().map(candidate).collect();
    facing
        .candidates
        .sort_by_key(|one| std::cmp::Reverse(one.percent));
    match facing
        .candidates
        .first()
        .filter(|best| best.percent >= least)
        .cloned()
    {
        Some(best) => facing.name(&best.sku, best.percent, index),
        None => facing.unname(least, index),
    }
}

impl Facing {
    /// Gives the pack this product and its brand.
    pub(crate) fn name(&mut self, sku: &str, confidence: u8, index: &Index) {
        let brand = index
            .catalogue()
            .product(sku)
            .map(|product| product.brand.clone());
        self.brand = brand.filter(|brand| !brand.is_empty());
        (self.sku, self.family, self.confidence) = (Some(sku.to_owned()), None, confidence);
    }

    /// Leaves the pack without a product. It gets its family if that has the confidence `least`, or else a sure brand.
    pub(crate) fn unname(&mut self, least: u8, index: &Index) {
        let is_sure = |best: &Candidate| best.percent >= least && index.relatives(&best.sku).nth(1).is_some();
        if let Some(best) = self.likeliest_family(index).filter(is_sure) {
            self.name(&best.sku, best.percent, index);
            self.family = index.family(&best.sku).map(str::to_owned);
        } else {
            let (brand, confidence) = self
                .likeliest_brand
                .clone()
                .filter(|(_, it)| *it >= BRANDED)
                .unzip();
            (self.family, self.brand, self.confidence) = (None, brand, confidence.unwrap_or(0));
        }
        self.sku = None;
    }

    /// The likeliest product of the likeliest family, with the probability of that whole family.
    pub fn likeliest_family(&self, index: &Index) -> Option<Candidate> {
        let all: Vec<_> = self
            .candidates
            .iter()
            .map(|one| (one, index.family(&one.sku)))
            .collect();
        let sums = all.iter().map(|(one, family)| {
            let members = all.iter().filter(|(_, other)| other == family);
            (
                one,
                members.fold(0, |sum, (it, _)| it.percent.saturating_add(sum)),
            )
        });
        let (best, percent) = sums.rev().max_by_key(|(_, sum)| *sum)?;
        Some(Candidate {
            sku: best.sku.clone(),
            percent: percent.min(99),
        })
    }
}

/// The likeliest brand and its probability in percent, unless a brand that the catalogue lacks is likelier. `strangers` is
/// [`Strangers::likelihood`](super::strangers::Strangers::likelihood).
pub fn likeliest_brand<'a>(belief: &Belief<'a>, strangers: f64) -> Option<(&'a str, u8)> {
    let brands = belief.iter().filter(|(it, _)| !it.brand.is_empty());
    let brands = brands.map(|(it, _)| {
        (
            it.brand.as_str(),
            belief.probability(|other| other.brand == it.brand),
        )
    });
    let (brand, own) = brands.max_by(|one, other| one.1.total_cmp(&other.1))?;
    // A pack that is none of its candidates is often another product of their brands: the oftener, the likelier they are.
    let none = 1.0 - belief.probability(|_| true);
    let probability = own * (1.0 + none * (1.0 - strangers));
    (probability > none * (none + (1.0 - none) * strangers)).then(|| (brand, percent(probability)))
}

/// No evidence makes a name certain.
fn percent(probability: f64) -> u8 {
    (100.0 * probability).round().min(99.0) as u8
}
