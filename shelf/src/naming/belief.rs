//! What a pack may be, with probabilities. Start with [`Belief`].

use crate::catalogue::Product;

/// No picture is so clear that "none of these" has less than this probability.
const NONE_LEAST: f64 = 0.005;

/// Products with their probabilities, best first. What is left to 1 is the probability of "none of these".
#[derive(Clone, Debug, Default)]
pub struct Belief<'a>(Vec<(&'a Product, f64)>);

impl<'a> Belief<'a> {
    /// The belief with these probabilities. Those of one product add up.
    pub fn new(products: impl Iterator<Item = (&'a Product, f64)>) -> Belief<'a> {
        let mut belief = Belief::default();
        for (product, probability) in products.filter(|(_, probability)| *probability >= 0.0) {
            match belief
                .0
                .iter_mut()
                .find(|(known, _)| std::ptr::eq(*known, product))
            {
                Some((_, sum)) => *sum += probability.min(1.0),
                None => belief.0.push((product, probability.min(1.0))),
            }
        }
        belief.scale(belief.none());
        belief
    }

    /// The weighted mean of several beliefs.
    pub fn mean(beliefs: &[(&Belief<'a>, f64)]) -> Belief<'a> {
        let all: f64 = beliefs.iter().map(|(_, weight)| weight).sum();
        let parts = beliefs.iter().flat_map(|(belief, weight)| {
            belief
                .iter()
                .map(move |(product, probability)| (product, probability * weight / all))
        });
        Belief::new(parts)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&'a Product, f64)> {
        self.0.iter().copied()
    }

    pub fn best(&self) -> Option<(&'a Product, f64)> {
        self.0.first().copied()
    }

    /// The probability that the pack is a product for which `is` holds.
    pub fn probability(&self, is: impl Fn(&Product) -> bool) -> f64 {
        self.iter()
            .filter(|(product, _)| is(product))
            .map(|(_, probability)| probability)
            .sum()
    }

    pub fn of(&self, product: &Product) -> f64 {
        self.probability(|other| std::ptr::eq(other, product))
    }

    fn none(&self) -> f64 {
        (1.0 - self.probability(|_| true)).max(NONE_LEAST)
    }

    /// Gives a product at least these odds against "none of these".
    pub fn propose(&mut self, product: &'a Product, odds: f64) {
        let (none, known) = (self.none(), self.of(product));
        self.0.retain(|(other, _)| !std::ptr::eq(*other, product));
        self.0.push((product, known.max(odds * none)));
        self.scale(none);
    }

    /// Adds evidence: for each product, the logarithm of the factor by which its odds against "none of these" grow.
    pub fn weigh(&mut self, evidence: impl Fn(&'a Product) -> f64) {
        let none = self.none();
        for (product, probability) in &mut self.0 {
            *probability *= evidence(product).exp();
        }
        self.scale(none);
    }

    /// Raises all probabilities to a power. Above 1, the likeliest outcome gains.
    pub fn sharpen(&mut self, power: f64) {
        let none = self.none().powf(power);
        for (_, probability) in &mut self.0 {
            *probability = probability.powf(power);
        }
        self.scale(none);
    }

    /// Keeps the best `max` products.
    pub fn truncate(&mut self, max: usize) {
        self.0.truncate(max);
    }

    /// Scales the products and `none` so that they add up to 1, and sorts.
    fn scale(&mut self, none: f64) {
        let all = self.probability(|_| true) + none;
        self.0.iter_mut().for_each(|(_, probability)| *probability /= all);
        self.0.sort_by(|one, other| {
            other
                .1
                .total_cmp(&one.1)
                .then_with(|| one.0.sku.cmp(&other.0.sku))
        });
    }
}
