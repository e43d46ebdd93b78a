//! What the sessions of a node have come to since its start, for `/metrics`.
//!
//! All is added as it happens, so that a look costs the same however many sessions there are.

use phantom_base::{Histogram, Map, SqlState};
use phantom_sql::system::Usage;
use phantom_wire::pg::PgSession;

/// Of all sessions, open and ended.
#[derive(Debug, Default)]
pub struct Tally {
    /// How long statements took, from their message to the last byte of their answer.
    pub statements: Histogram,
    /// Transactions that ended well.
    pub commits: u64,
    /// The others.
    pub rollbacks: u64,
    /// Errors that clients were told. No client chooses a code, so there are some hundred at most.
    pub errors: Map<SqlState, u64>,
}

impl Tally {
    /// Adds what a session has done since it had done what is `counted`.
    pub fn follow(&mut self, pg: &mut PgSession, counted: &mut Usage) {
        let usage = pg.usage();
        self.commits += usage.commits.abs_diff(counted.commits);
        self.rollbacks += usage.rollbacks.abs_diff(counted.rollbacks);
        *counted = usage;
        while let Some(code) = pg.take_error() {
            *self.errors.entry(code).or_default() += 1;
        }
    }
}
