//! Selects a simulation's seeds, and reports a failing one.
//!
//! `PHANTOM_SEEDS` is the number of seeds, starting at `PHANTOM_FIRST_SEED`; `PHANTOM_SEED` runs
//! only one.

use std::panic::{RefUnwindSafe, catch_unwind};

use phantom_base::{Random, SeededRandom};

/// Returns true with a chance of one in `one_in`; 0 is never.
pub fn sometimes(random: &mut SeededRandom, one_in: u64) -> bool {
    one_in > 0 && random.one_in(one_in)
}

/// Runs every seed, `usual` of them by default. Returns their number, and the sums of the runs'
/// counts. A failure prints the command that replays it, from the test's `package` and `name`.
pub fn run_all<const N: usize>(
    package: &str,
    name: &str,
    usual: u64,
    run: impl Fn(u64) -> [u64; N] + RefUnwindSafe,
) -> (u64, [u64; N]) {
    let number = |name: &str| std::env::var(name).ok().map(|n| n.parse::<u64>().expect(name));
    let first = number("PHANTOM_FIRST_SEED").unwrap_or(0);
    let count = number("PHANTOM_SEEDS").unwrap_or(usual);
    let seeds = number("PHANTOM_SEED").map_or(first..first + count, |seed| seed..seed + 1);
    let mut total = [0; N];
    for seed in seeds.clone() {
        let Ok(counts) = catch_unwind(|| run(seed)) else {
            let command = format!("cargo test -p {package} --test it {name} -- --include-ignored");
            panic!("replay: PHANTOM_SEED={seed} {command}");
        };
        total = std::array::from_fn(|i| total[i] + counts[i]);
    }
    (seeds.end - seeds.start, total)
}
