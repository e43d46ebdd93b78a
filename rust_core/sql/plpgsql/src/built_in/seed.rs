//! The values of `random()` after `setseed`, which equal PostgreSQL's.

use rand_xoshiro::Xoroshiro128StarStar;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// A session's generator.
#[derive(Clone, Debug)]
pub struct SeededRandom(Xoroshiro128StarStar);

impl SeededRandom {
    /// The generator for a seed between -1 and 1.
    pub fn new(seed: f64) -> Self {
        let scaled = seed * (f64::EPSILON.recip() - 1.0);
        Self(Xoroshiro128StarStar::seed_from_u64((scaled as i64).cast_unsigned()))
    }

    /// A number in 0..1 with 52 random bits.
    pub fn draw(&mut self) -> f64 {
        f64::from_bits(1.0_f64.to_bits() | self.0.next_u64() >> 12) - 1.0
    }
}
