//! Inputs for the fuzz tests of parsers: valid samples with random mutations.
//!
//! The inputs follow from the seeds, so a failure repeats. `PHANTOM_SEEDS` sets their number, as for
//! the simulations.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::{Random, SeededRandom};

const INPUTS_PER_SEED: u64 = 500;

/// Separators, and numbers at the limits of their types.
#[rustfmt::skip]
const TOKENS: &[&[u8]] = &[
    b"\0", b"\r", b"\n", b"\r\n", b"\t", b" ", b"\\", b"\"", b"'", b",", b":", b".", b"-", b"+", b"{", b"}",
    b"[", b"]", b"%", b"e", b"0", b"-1", b"99", b"32768", b"2147483647", b"2147483648", b"-2147483648",
    b"4294967296", b"9223372036854775807", b"-9223372036854775808", b"18446744073709551616", b"\xff",
    b"\xff\xff\xff\xff", b"\x7f\xff\xff\xff", b"\x80\0\0\0", "\u{e9}".as_bytes(), "\u{10ffff}".as_bytes(),
];

/// Calls `check` with mutations of `samples`, and names the input if it panics.
pub fn run(samples: &[&[u8]], mut check: impl FnMut(&[u8])) {
    let seeds =
        std::env::var("PHANTOM_SEEDS").ok().and_then(|count| count.parse().ok()).unwrap_or(10);
    for seed in 0..seeds {
        let mut random = SeededRandom::new(seed);
        for _ in 0..INPUTS_PER_SEED {
            let mut input = pick(samples, &mut random).to_vec();
            for _ in 0..=random.below(3) {
                mutate(&mut input, samples, &mut random);
            }
            let checked = catch_unwind(AssertUnwindSafe(|| check(&input)));
            assert!(checked.is_ok(), "seed {seed}, input b\"{}\"", input.escape_ascii());
        }
    }
}

fn pick<'a>(all: &[&'a [u8]], random: &mut SeededRandom) -> &'a [u8] {
    all[random.below(all.len() as u64) as usize]
}

fn range_in(bytes: &[u8], random: &mut SeededRandom) -> std::ops::Range<usize> {
    let start = random.below(bytes.len() as u64 + 1) as usize;
    start..bytes.len().min(start + random.below(6) as usize)
}

/// Replaces a short range of the input.
fn mutate(input: &mut Vec<u8>, samples: &[&[u8]], random: &mut SeededRandom) {
    let mut range = range_in(input, random);
    let new = match random.below(7) {
        0 => Vec::new(),
        1 => input[range.clone()].iter().map(|_| random.next_u64() as u8).collect(),
        2 => input[range.clone()].repeat(2 + random.below(40) as usize),
        3 => {
            let other = pick(samples, random);
            other[range_in(other, random)].to_vec()
        }
        4 => {
            // Keeps the offsets of a binary format.
            let token = pick(TOKENS, random);
            range.end = input.len().min(range.start + token.len());
            token.to_vec()
        }
        _ => pick(TOKENS, random).to_vec(),
    };
    input.splice(range, new);
}
