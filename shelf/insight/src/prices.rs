//! How often each group has each price. Medians do not add up, but these counts do.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use crate::groups::{CodeHasher, Groups};

/// Most counts in the map. Small groups seldom repeat a price, and a list holds those in less memory.
pub(crate) const COUNTS_MAX: usize = 400_000;

/// Where a group's sums begin, a price, and how often it was read.
pub(crate) type Count = (u32, u32, u32);

/// Tenants choose prices, so the hash begins with a number that they do not know.
struct Seed(u64);

impl Default for Seed {
    fn default() -> Seed {
        Seed(RandomState::new().hash_one(0))
    }
}

impl BuildHasher for Seed {
    type Hasher = CodeHasher;

    fn build_hasher(&self) -> CodeHasher {
        CodeHasher(self.0)
    }
}

#[derive(Default)]
pub(crate) struct Prices {
    /// The key has the group in its upper half, and the price in the lower.
    recent: HashMap<u64, u32, Seed>,
    earlier: Vec<Count>,
}

impl Prices {
    #[inline]
    pub fn add(&mut self, at: usize, price: u32, times: u32) {
        let count = self
            .recent
            .entry((at as u64) << 32 | u64::from(price))
            .or_default();
        *count = count.saturating_add(times);
        if self.recent.len() > COUNTS_MAX {
            self.flush();
        }
    }

    pub fn len(&self) -> usize {
        self.recent.len() + self.earlier.len()
    }

    fn flush(&mut self) {
        let counts = self.recent.drain();
        self.earlier
            .extend(counts.map(|(key, times)| ((key >> 32) as u32, key as u32, times)));
    }

    /// Removes all counts, and returns them by group and price.
    pub fn take(&mut self) -> Vec<Count> {
        self.flush();
        self.earlier
            .sort_unstable_by_key(|(at, price, _)| u64::from(*at) << 32 | u64::from(*price));
        std::mem::take(&mut self.earlier)
    }

    /// Turns the counts into each group's median, lowest and highest price.
    pub fn settle(&mut self, groups: &mut Groups) {
        for counts in self.take().chunk_by(|one, other| one.0 == other.0) {
            let all: u64 = counts.iter().map(|(.., times)| u64::from(*times)).sum();
            let price = |rank: u64| {
                let mut passed = 0;
                let found = counts.iter().find(|(.., times)| {
                    passed += u64::from(*times);
                    passed > rank
                });
                found.map_or(0, |(_, price, _)| u64::from(*price))
            };
            let twice = [
                price((all - 1) / 2) + price(all / 2),
                2 * price(0),
                2 * price(all - 1),
            ];
            for (figure, twice) in twice.into_iter().enumerate() {
                groups.sums[counts[0].0 as usize + figure] = [twice, all];
            }
        }
    }
}
