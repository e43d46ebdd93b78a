//! The interfaces that simulation replaces: clock, randomness and threads. For files, see
//! `phantom_vfs`.

use std::fmt;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// Nanoseconds, since the Unix epoch for wall time, since an arbitrary start for monotonic time.
pub type Nanos = u64;

/// The machine's wall clock and monotonic clock.
pub trait Clock: Send + Sync {
    /// Wall time since the Unix epoch; may jump in both directions.
    fn wall_ns(&self) -> Nanos;
    /// Time since an arbitrary start; never goes back.
    fn monotonic_ns(&self) -> Nanos;
}

/// A source of random numbers.
pub trait Random: Send {
    /// The next 64 random bits.
    fn next_u64(&mut self) -> u64;

    /// A number in `0..bound`, almost uniform; `bound` is at least 1.
    fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "cannot draw from an empty range");
        // Lemire's multiply-shift; the bias is under bound / 2^64.
        ((u128::from(self.next_u64()) * u128::from(bound)) >> 64) as u64
    }

    /// True once in `n` calls on average.
    fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }
}

/// Starts threads. Only the threaded runtime has a real implementation.
pub trait Spawner: Send + Sync {
    /// Starts a named thread that runs `body` to its end; `stack_bytes` 0 is the platform's default.
    ///
    /// # Errors
    /// If the system refuses another thread.
    fn try_spawn(
        &self,
        name: &str,
        stack_bytes: usize,
        body: Box<dyn FnOnce() + Send>,
    ) -> std::io::Result<()>;

    /// Like `try_spawn`, for a thread without which the process cannot run.
    fn spawn(&self, name: &str, stack_bytes: usize, body: Box<dyn FnOnce() + Send>) {
        self.try_spawn(name, stack_bytes, body).expect("the system can start another thread");
    }
}

/// A reproducible random number generator: xoshiro256++ (Blackman, Vigna 2019), seeded through
/// splitmix64, as its authors advise. Its output reveals its state: secrets need [`SecureRandom`].
#[derive(Clone, Debug)]
pub struct SeededRandom {
    state: [u64; 4],
}

impl SeededRandom {
    /// Creates the generator for `seed`.
    pub fn new(seed: u64) -> Self {
        let mut mixed = seed;
        Self { state: std::array::from_fn(|_| splitmix64(&mut mixed)) }
    }

    /// Derives an independent generator from the current state and `label`, without advancing
    /// `self`.
    #[must_use]
    pub fn fork(&self, label: u64) -> Self {
        Self::new(
            self.state[0]
                ^ self.state[3].rotate_left(17)
                ^ label.wrapping_mul(0x9E37_79B9_7F4A_7C15),
        )
    }
}

fn splitmix64(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let mut z = *state;
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}

impl Random for SeededRandom {
    fn next_u64(&mut self) -> u64 {
        let s = &mut self.state;
        let result = s[0].wrapping_add(s[3]).rotate_left(23).wrapping_add(s[0]);
        let t = s[1] << 17;
        s[2] ^= s[0];
        s[3] ^= s[1];
        s[1] ^= s[2];
        s[0] ^= s[3];
        s[2] ^= t;
        s[3] = s[3].rotate_left(45);
        result
    }
}

/// A reproducible generator whose output does not reveal its other output: the `ChaCha20` keystream.
///
/// Salts, nonces, cancel keys and SQL's random functions use it.
#[derive(Clone)]
pub struct SecureRandom {
    key: [u8; 32],
    /// Created at the first use, because each statement gets a generator and few use it.
    stream: Option<Box<ChaCha20Rng>>,
}

impl SecureRandom {
    /// Creates the generator for `key`.
    pub fn new(key: [u8; 32]) -> Self {
        Self { key, stream: None }
    }

    /// Creates an independent generator, with a random key from `source`.
    pub fn seeded_from(source: &mut dyn Random) -> Self {
        let mut key = [0; 32];
        for part in key.as_chunks_mut::<8>().0 {
            part.copy_from_slice(&source.next_u64().to_le_bytes());
        }
        Self::new(key)
    }
}

impl Random for SecureRandom {
    fn next_u64(&mut self) -> u64 {
        self.stream.get_or_insert_with(|| Box::new(ChaCha20Rng::from_seed(self.key))).next_u64()
    }
}

impl fmt::Debug for SecureRandom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecureRandom").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_repeats_its_stream_and_forks_differ() {
        let draw = |mut r: SeededRandom| -> Vec<u64> { (0..8).map(|_| r.next_u64()).collect() };
        let root = SeededRandom::new(7);
        assert_eq!(draw(root.clone()), draw(SeededRandom::new(7)));
        assert_ne!(draw(root.fork(1)), draw(root.fork(2)));
        assert_ne!(draw(root.clone()), draw(root.fork(0)));
    }

    #[test]
    fn secure_numbers_are_the_keystream_of_rfc_8439() {
        // Appendix A.1, test vector 1.
        let mut random = SecureRandom::new([0; 32]);
        let first = [random.next_u64().swap_bytes(), random.next_u64().swap_bytes()];
        assert_eq!(first, [0x76b8_e0ad_a0f1_3d90, 0x405d_6ae5_5386_bd28]);
    }

    #[test]
    fn a_secure_copy_repeats_and_drawn_generators_differ() {
        let mut root = SecureRandom::new([7; 32]);
        let (mut one, mut other) =
            (SecureRandom::seeded_from(&mut root), SecureRandom::seeded_from(&mut root));
        assert_ne!(one.next_u64(), other.next_u64());
        assert_eq!(one.clone().next_u64(), one.next_u64());
        assert_eq!(format!("{root:?}"), "SecureRandom { .. }");
    }

    #[test]
    fn a_bounded_draw_stays_below_its_bound() {
        let mut random = SeededRandom::new(1);
        for bound in [1, 2, 3, 10, u64::MAX] {
            for _ in 0..100 {
                assert!(random.below(bound) < bound);
            }
        }
    }
}
