//! The renderer's own random numbers. They use SplitMix64, so that a seed gives the same pictures on every machine,
//! whatever the versions of libraries.

/// A stream of random numbers that depends only on its seed.
#[derive(Debug, Clone)]
pub struct Rng {
    state: u64,
}

impl Rng {
    /// The random numbers for one photo or visit. `seed` is the seed of the whole set. `photo` is the number of the
    /// photo or visit in that set, from 1.
    pub fn of_photo(seed: u64, photo: u32) -> Rng {
        let mut mixed = Rng { state: seed };
        let start = mixed.word() ^ (u64::from(photo) << 20);
        let mut rng = Rng { state: start };
        rng.state = rng.word();
        rng
    }

    /// Splits off an independent stream. Drawing from the new stream does not change the numbers that `self` gives
    /// later.
    pub fn split(&mut self) -> Rng {
        Rng { state: self.word() }
    }

    /// The next 64 random bits.
    pub fn word(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.state;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    /// A random whole number below `end`; 0 if `end` is 0.
    pub fn below(&mut self, end: u32) -> u32 {
        (((self.word() >> 32) * u64::from(end)) >> 32) as u32
    }

    /// A random whole number from `least` to `max`, inclusive.
    pub fn between(&mut self, least: u32, max: u32) -> u32 {
        least + self.below(max.saturating_sub(least) + 1)
    }

    /// A random number from `least` up to, but not including, `end`. It uses 24 random bits, which `f32` can represent
    /// exactly.
    pub fn real(&mut self, least: f32, end: f32) -> f32 {
        least + (end - least) * ((self.word() >> 40) as f32 / 16_777_216.0)
    }

    /// Returns true in `percent` of 100 cases, at random.
    pub fn chance(&mut self, percent: u32) -> bool {
        self.below(100) < percent
    }

    /// A random element of `choices`; `None` if there are none.
    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> Option<&'a T> {
        choices.get(self.below(choices.len() as u32) as usize)
    }

    /// Shuffles `things` at random.
    pub fn shuffle<T>(&mut self, things: &mut [T]) {
        for last in (1..things.len()).rev() {
            things.swap(last, self.below(last as u32 + 1) as usize);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_repeat_and_differ() {
        let take = |seed, photo| {
            let mut rng = Rng::of_photo(seed, photo);
            [rng.word(), rng.word(), rng.word()]
        };
        assert_eq!(take(7, 1), take(7, 1));
        assert_ne!(take(7, 1), take(7, 2));
        assert_ne!(take(7, 1), take(8, 1));
    }

    #[test]
    fn numbers_stay_within_their_bounds() {
        let mut rng = Rng::of_photo(1, 1);
        let mut seen = [false; 5];
        for _ in 0..1000 {
            seen[(rng.between(3, 7) - 3) as usize] = true;
            let real = rng.real(-1.0, 2.0);
            assert!((-1.0..2.0).contains(&real));
        }
        assert_eq!(seen, [true; 5], "every value turns up");
        assert_eq!(rng.pick::<u8>(&[]), None);
    }
}
