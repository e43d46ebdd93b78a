//! Session statistics since the node started, for `/metrics`.
//!
//! Totals are updated as events happen, so reading them costs the same for any number of sessions.

use phantom_base::{Histogram, Map, SqlState};
use phantom_pg_catalog::Usage;

use crate::pg::PgSession;

/// RAISE can make up SQLSTATEs. Once a front has counted this many, new ones count as its default, `P0001`.
const SQLSTATES_MAX: usize = 1_000;

/// Totals over all sessions, open and closed.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// How long statements took, from their message to the last byte of their answer.
    pub statements: Histogram,
    /// Committed transactions.
    pub commits: u64,
    /// Rolled-back transactions.
    pub rollbacks: u64,
    /// Errors sent to clients, by SQLSTATE.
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
            self.count_error(code);
        }
    }

    fn count_error(&mut self, mut code: SqlState) {
        if self.errors.len() >= SQLSTATES_MAX && !self.errors.contains_key(&code) {
            code = SqlState::parse("P0001").expect("the code is valid");
        }
        *self.errors.entry(code).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invented_sqlstates_are_counted_in_bounded_space() {
        let mut tally = Tally::default();
        for number in 10_000..15_000 {
            tally.count_error(SqlState::parse(&number.to_string()).unwrap());
        }
        assert_eq!((tally.errors.len(), tally.errors.values().sum()), (SQLSTATES_MAX + 1, 5_000));
    }
}
