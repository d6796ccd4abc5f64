//! Seeded random choices.

use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};

pub struct Random(ChaCha8Rng);

impl Random {
    /// Runs a check with each of `count` seeds. The output of a failed test ends with its seed.
    pub fn for_seeds(count: u64, mut check: impl FnMut(&mut Random)) {
        for seed in 0..count {
            println!("seed {seed}");
            check(&mut Random(ChaCha8Rng::seed_from_u64(seed)));
        }
    }

    /// Returns a number in `low..high`.
    pub fn range(&mut self, low: usize, high: usize) -> usize {
        low + (self.0.next_u64() % (high - low) as u64) as usize
    }

    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.range(0, choices.len())]
    }
}
