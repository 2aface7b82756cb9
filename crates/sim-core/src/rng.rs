//! Draws from a seed, before and while a world runs: sizes, faults, operations. The draws are written down as data, and
//! a run of a script needs none of them; see `noise.rs` for the remaining chances.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// The decisions of one entity, in order.
#[derive(Clone, Debug)]
pub struct Dice {
    generator: ChaCha8Rng,
}

impl Dice {
    /// The stream of `entity`; entities count up to 2⁵⁶.
    pub fn new(seed: u64, stream: impl Into<u8>, entity: u64) -> Self {
        let mut key = [0; 32];
        key[..8].copy_from_slice(&seed.to_be_bytes());
        key[8..24].copy_from_slice(b"vivarium-sim-v01");
        let mut generator = ChaCha8Rng::from_seed(key);
        generator.set_stream(u64::from(stream.into()) << 56 | entity);
        Dice { generator }
    }

    /// The next decision, as 64 bits.
    pub fn next(&mut self) -> u64 {
        self.generator.next_u64()
    }

    /// A number below `bound`, which is not 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "there is a number below the bound");
        let wide = u128::from(self.next()) * u128::from(bound);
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

    /// True this many times in a million.
    pub fn chance(&mut self, per_million: u32) -> bool {
        per_million > 0 && self.below(1_000_000) < u64::from(per_million)
    }

    /// True this many times in a hundred.
    pub fn percent(&mut self, percent: u32) -> bool {
        self.chance(percent * 10_000)
    }

    /// One of `choices`, which must not be empty.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.index(choices.len())]
    }

    /// A number from `low` to `high`, every octave alike; `low` is not 0.
    pub fn octaves(&mut self, low: u64, high: u64) -> u64 {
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
            let mut dice = Dice::new(seed, stream, entity);
            [dice.next(), dice.next(), dice.next()]
        };
        assert_eq!(draw(1, 9, 2), draw(1, 9, 2));
        assert_ne!(draw(1, 9, 2), draw(1, 9, 3));
        assert_ne!(draw(1, 9, 2), draw(1, 8, 2));
        assert_ne!(draw(1, 9, 2), draw(2, 9, 2));
    }

    #[test]
    fn draws_stay_within_their_bounds() {
        let mut dice = Dice::new(3, 1, 0);
        for _ in 0..1_000 {
            assert!((5..=9).contains(&dice.range(5, 9)));
            assert!((3..=1_000).contains(&dice.octaves(3, 1_000)));
            assert!((7..=7).contains(&dice.octaves(7, 7)));
            assert!(!dice.chance(0));
            assert!(dice.percent(100));
        }
    }
}
