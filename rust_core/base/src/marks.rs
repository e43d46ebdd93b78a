//! Coverage marks: `mark!("stale_ack_dropped")` records that a rare branch ran, so that a test
//! can assert that it reached that branch (after rust-analyzer's `cov-mark`).
//!
//! Marks are counted per thread. The simulated runtime is single-threaded, so tests that run in
//! parallel do not see each other's marks.

use std::cell::RefCell;

use crate::Map;

thread_local! {
    static HITS: RefCell<Map<&'static str, u64>> = const { RefCell::new(Map::new()) };
}

/// Counts one hit of `name` on this thread. Called by `mark!`.
pub fn hit(name: &'static str) {
    HITS.with_borrow_mut(|hits| *hits.entry(name).or_default() += 1);
}

/// How often `name` was hit on this thread since the last `reset`.
pub fn count(name: &str) -> u64 {
    HITS.with_borrow(|hits| hits.get(name).copied().unwrap_or(0))
}

/// Clears the counts of this thread.
pub fn reset() {
    HITS.with_borrow_mut(Map::clear);
}

/// Records that a rare branch ran. It is compiled in wherever asserts are and costs one map
/// look-up, so use it on rare branches only.
#[macro_export]
macro_rules! mark {
    ($name:literal) => {
        $crate::marks::hit($name)
    };
}
