//! A tree of random generators. Each part of a simulation draws from its own branch, so that an additional draw in one
//! place does not change the results elsewhere.

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A branch of the tree of random generators.
#[derive(Clone, Debug)]
pub struct Rng {
    seed: u64,
    own: SmallRng,
}

impl Rng {
    /// Creates the root of a tree of random generators.
    pub fn new(seed: u64) -> Rng {
        Rng {
            seed,
            own: SmallRng::seed_from_u64(seed),
        }
    }

    /// The branch with this name. It depends only on the seed and the name, not on earlier draws.
    pub fn branch(&self, name: &str) -> Rng {
        Rng::new(xxh3_64_with_seed(name.as_bytes(), self.seed))
    }

    /// A random number in `from..=to`.
    pub fn within(&mut self, from: u64, to: u64) -> u64 {
        self.own.random_range(from..=to)
    }

    /// A random number in `from..=to`. Its order of magnitude, a power of two, is drawn first, so that small numbers
    /// come up as often as large ones. `from` must be at least 1.
    pub fn scaled(&mut self, from: u64, to: u64) -> u64 {
        let doublings = (to / from.max(1)).max(1).ilog2();
        let low = from << self.within(0, u64::from(doublings));
        self.within(low, to.min(low.saturating_mul(2)))
    }

    /// True with a probability of `ppm` in a million.
    pub fn chance(&mut self, ppm: u64) -> bool {
        self.within(0, 999_999) < ppm
    }

    /// A random 64-bit number.
    pub fn any(&mut self) -> u64 {
        self.own.random()
    }

    /// The underlying generator, for code that draws from it directly.
    pub fn draws(&mut self) -> &mut SmallRng {
        &mut self.own
    }

    /// A random element of `among`; `None` if it has none.
    pub fn pick<'a, T>(&mut self, among: &'a [T]) -> Option<&'a T> {
        let last = among.len().checked_sub(1)?;
        among.get(self.within(0, last as u64) as usize)
    }
}
