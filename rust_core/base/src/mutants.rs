//! Mutation testing: classic bugs that a test build can enable, one at a time, to prove that a test
//! catches each.
//!
//! `if mutant!("answer_before_sync") { .. }` is constantly false in the build that users install. In the
//! test build, which has debug assertions, an environment variable selects the active mutant:
//! `PHANTOM_MUTANT=answer_before_sync`. `ci/gates` has the complete list.

/// Whether the mutant `name` is active in this process.
#[cfg(debug_assertions)]
pub fn is_alive(name: &str) -> bool {
    use std::sync::OnceLock;
    static CHOSEN: OnceLock<String> = OnceLock::new();
    CHOSEN.get_or_init(|| std::env::var("PHANTOM_MUTANT").unwrap_or_default()) == name
}

/// Whether a mutant is active in this process: never, outside the test build.
#[cfg(not(debug_assertions))]
#[inline]
pub const fn is_alive(_name: &str) -> bool {
    false
}

/// Marks the place where a mutant of that name changes the behaviour.
#[macro_export]
macro_rules! mutant {
    ($name:literal) => {
        $crate::mutants::is_alive($name)
    };
}
