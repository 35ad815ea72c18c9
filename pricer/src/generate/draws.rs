//! A distribution stored as a short list of values.

use rand::Rng;
use serde::{Deserialize, Serialize};

/// Maximum number of values in the list that stores a distribution. More values would follow the tails better, but
/// would overfit: they would describe one recording rather than the market.
pub const VALUES_MAX: usize = 24;

/// A compact form of a sample's distribution. The sample is sorted and split into nearly equal parts, and only each
/// part's mean is kept. A draw returns one of these means, with a probability proportional to the part's size. This
/// preserves the sample's mean and its tails, except for the most extreme values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Distribution {
    /// Number of values in the original sample.
    of: u32,
    /// Mean of each part of the sample, in ascending order.
    means: Vec<u64>,
}

impl Distribution {
    /// Summarises a sample of values as a distribution.
    pub fn fit(mut sample: Vec<u64>) -> Self {
        sample.sort_unstable();
        Self {
            of: u32::try_from(sample.len()).unwrap_or(u32::MAX),
            means: parts(sample.len())
                .map(|part| mean_of(sample.get(part).unwrap_or_default()))
                .collect(),
        }
    }

    /// Scales the distribution to another mean.
    pub fn with_mean(&self, mean: u64) -> Self {
        let own = self.mean();
        if own == 0 {
            return Self {
                of: 1,
                means: vec![mean],
            };
        }
        let scaled = self
            .means
            .iter()
            .map(|value| crate::money::ratio(*value, mean, own));
        Self {
            of: self.of,
            means: scaled.collect(),
        }
    }

    /// The mean of the drawn values; 0 if there is nothing to draw.
    pub fn mean(&self) -> u64 {
        let sizes = parts(self.of as usize).map(|part| part.len() as u128);
        let sum: u128 = self
            .means
            .iter()
            .zip(sizes)
            .map(|(value, size)| u128::from(*value) * size)
            .sum();
        let of = u128::from(self.of.max(1));
        u64::try_from((sum + of / 2) / of).unwrap_or(u64::MAX)
    }

    /// True if nothing can be drawn: the sample was empty, or the length of `means` is wrong for the sample's size.
    pub fn is_empty(&self) -> bool {
        self.of == 0 || self.means.len() != parts(self.of as usize).count()
    }

    /// Draws a random value from the distribution; 0 if there is nothing to draw.
    pub fn draw(&self, rng: &mut dyn Rng) -> u64 {
        self.means.get(draw_part(self.of, rng)).copied().unwrap_or(0)
    }
}

/// Splits a sorted sample into at most [`VALUES_MAX`] nearly equal ranges.
pub(super) fn parts(len: usize) -> impl Iterator<Item = std::ops::Range<usize>> {
    let parts = len.min(VALUES_MAX);
    (0..parts).map(move |part| part * len / parts..(part + 1) * len / parts)
}

/// Picks a random position in a sample of size `of`, all equally likely, and returns the index of the [`parts`] range
/// that contains it.
pub(super) fn draw_part(of: u32, rng: &mut dyn Rng) -> usize {
    let at = u128::from(below(u64::from(of), rng)) + 1;
    let parts = u128::from(of.min(VALUES_MAX as u32));
    ((at * parts).saturating_sub(1) / u128::from(of.max(1))) as usize
}

pub(super) fn mean_of(values: &[u64]) -> u64 {
    let sum: u128 = values.iter().map(|value| u128::from(*value)).sum();
    let count = values.len().max(1) as u128;
    u64::try_from((sum + count / 2) / count).unwrap_or(u64::MAX)
}

/// A random number below `bound`, or 0 if `bound` is 0. It uses no library function, because a library update could
/// change the numbers that a seed produces.
pub fn below(bound: u64, rng: &mut dyn Rng) -> u64 {
    ((u128::from(rng.next_u64()) * u128::from(bound)) >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    proptest! {
        #[test]
        fn the_mean_is_kept_and_nothing_is_invented(sample in prop::collection::vec(0u64..100_000, 1..300), seed: u64) {
            let draws = Distribution::fit(sample.clone());
            let mean = mean_of(&sample);
            prop_assert!(draws.mean().abs_diff(mean) <= 1, "{} {}", draws.mean(), mean);
            let mut rng = SmallRng::seed_from_u64(seed);
            let (low, high) = (*sample.iter().min().unwrap(), *sample.iter().max().unwrap());
            for _ in 0..20 {
                prop_assert!((low..=high).contains(&draws.draw(&mut rng)));
            }
        }

        /// When a value of the sample is drawn, `draw_part` returns the part that contains this value.
        #[test]
        fn parts_are_as_likely_as_they_are_large(len in 1usize..200) {
            struct Step(u64);
            impl rand::TryRng for Step {
                type Error = !;
                fn try_next_u32(&mut self) -> Result<u32, Self::Error> { Ok(0) }
                fn try_next_u64(&mut self) -> Result<u64, Self::Error> { Ok(self.0) }
                fn try_fill_bytes(&mut self, _: &mut [u8]) -> Result<(), Self::Error> { Ok(()) }
            }
            for at in 0..len {
                // The smallest 64-bit random number that `below` maps to the position `at`.
                let word = ((at as u128) << 64).div_ceil(len as u128) as u64;
                let part = draw_part(len as u32, &mut Step(word));
                prop_assert!(parts(len).nth(part).unwrap().contains(&at));
            }
        }

        #[test]
        fn below_is_below(bound in 1u64.., seed: u64) {
            prop_assert!(below(bound, &mut SmallRng::seed_from_u64(seed)) < bound);
        }
    }

    #[test]
    fn nothing_fitted_draws_nothing() {
        let none = Distribution::fit(Vec::new());
        assert!(none.is_empty());
        assert_eq!(none.draw(&mut SmallRng::seed_from_u64(1)), 0);
        assert_eq!(none.with_mean(7).mean(), 7);
    }
}
