//! The seeded random source of a run.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::boxed::Box;

#[derive(Clone, Debug)]
pub(super) struct Random(Option<Box<ChaCha8Rng>>);

impl Random {
    /// Leaves nothing to chance: every number is 0, and nothing rare happens.
    pub(super) const NONE: Random = Random(None);

    pub(super) fn new(seed: u64) -> Self {
        Random(Some(Box::new(ChaCha8Rng::seed_from_u64(seed))))
    }

    pub(super) fn is_none(&self) -> bool {
        self.0.is_none()
    }

    fn next(&mut self) -> u64 {
        self.0.as_mut().map_or(0, |rng| rng.next_u64())
    }

    pub(super) fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % u64::try_from(bound).unwrap()).unwrap()
    }

    pub(super) fn one_in(&mut self, n: usize) -> bool {
        self.below(n) == n - 1
    }

    pub(super) fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    pub(super) fn fork(&mut self) -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64(self.next())
    }
}
