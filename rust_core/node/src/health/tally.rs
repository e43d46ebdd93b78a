//! Session statistics since the node started, for `/metrics`.
//!
//! Totals are updated as events happen, so reading them costs the same for any number of sessions.

use phantom_base::{Histogram, Map, SqlState};
use phantom_system::Usage;
use phantom_wire::pg::PgSession;

/// Totals over all sessions, open and closed.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// How long statements took, from their message to the last byte of their answer.
    pub statements: Histogram,
    /// Committed transactions.
    pub commits: u64,
    /// Rolled-back transactions.
    pub rollbacks: u64,
    /// Errors sent to clients, by SQLSTATE. Clients cannot choose codes, so there are a few
    /// hundred keys at most.
    pub errors: Map<SqlState, u64>,
}

impl Tally {
    /// Adds the totals of another front.
    pub fn merge(&mut self, other: &Self) {
        self.statements.merge(&other.statements);
        self.commits += other.commits;
        self.rollbacks += other.rollbacks;
        for (code, count) in &other.errors {
            *self.errors.entry(*code).or_default() += count;
        }
    }

    /// Adds a session's activity since `counted`, and updates `counted`.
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
