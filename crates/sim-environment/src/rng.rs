//! Seeded random numbers in independent streams, so that a new draw in one stream changes no other.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng};

/// One stream of random numbers.
#[derive(Clone, Debug)]
pub struct Rng {
    generator: ChaCha8Rng,
}

impl Rng {
    /// The generator of `entity`, which is below 2⁵⁶, in `stream`.
    pub fn new(seed: u64, stream: impl Into<u8>, entity: u64) -> Self {
        let mut key = [0; 32];
        key[..8].copy_from_slice(&seed.to_be_bytes());
        key[8..24].copy_from_slice(b"vivarium-sim-v01");
        let mut generator = ChaCha8Rng::from_seed(key);
        generator.set_stream(u64::from(stream.into()) << 56 | entity);
        Rng { generator }
    }

    /// The next 64 bits.
    pub fn next_u64(&mut self) -> u64 {
        self.generator.next_u64()
    }

    /// A number below `bound`, which is not 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "the bound is positive");
        let wide = u128::from(self.next_u64()) * u128::from(bound);
        u64::try_from(wide >> 64).expect("the high half of a product of 64-bit numbers")
    }

    /// An index below `length`, which is not 0.
    pub fn index(&mut self, length: usize) -> usize {
        let length = u64::try_from(length).expect("a length fits 64 bits");
        usize::try_from(self.below(length)).expect("an index below a length")
    }

    /// A number from `low` to `high`, both included.
    pub fn range(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// True with a probability of `per_million` in a million.
    pub fn chance(&mut self, per_million: u32) -> bool {
        per_million > 0 && self.below(1_000_000) < u64::from(per_million)
    }

    /// True with a probability of `percent` in a hundred.
    pub fn percent(&mut self, percent: u32) -> bool {
        self.chance(percent * 10_000)
    }

    /// One of `choices`, which must not be empty.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.index(choices.len())]
    }

    /// A number from `low`, which is not 0, to `high`. Each power of two is equally likely.
    pub fn log_uniform(&mut self, low: u64, high: u64) -> u64 {
        let count = u64::from((high / low).ilog2()) + 1;
        let from = low << self.below(count);
        self.range(from, high.min(from * 2 - 1).max(from))
    }

    /// Fills `bytes`.
    pub fn fill(&mut self, bytes: &mut [u8]) {
        self.generator.fill_bytes(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_are_equal_for_equal_names_and_differ_otherwise() {
        let draw = |seed, stream: u8, entity| {
            let mut rng = Rng::new(seed, stream, entity);
            [rng.next_u64(), rng.next_u64(), rng.next_u64()]
        };
        assert_eq!(draw(1, 9, 2), draw(1, 9, 2));
        assert_ne!(draw(1, 9, 2), draw(1, 9, 3));
        assert_ne!(draw(1, 9, 2), draw(1, 8, 2));
        assert_ne!(draw(1, 9, 2), draw(2, 9, 2));
    }

    #[test]
    fn draws_stay_within_their_bounds() {
        let mut rng = Rng::new(3, 1, 0);
        for _ in 0..1_000 {
            assert!((5..=9).contains(&rng.range(5, 9)));
            assert!((3..=1_000).contains(&rng.log_uniform(3, 1_000)));
            assert!((7..=7).contains(&rng.log_uniform(7, 7)));
            assert!(!rng.chance(0));
            assert!(rng.percent(100));
        }
    }
}
