//! The optimizer: rewrites a bound query, and then chooses how to run it.
//!
//! - `simplify` folds constants and flattens subqueries. It runs once, when a statement is bound.
//! - `collation` rewrites an operator to follow the collation that the binder has derived.
//! - `plan` orders the joins, and `path` chooses the keys that each scan reads. They run where the
//!   rows are, with the statement's parameters.
//! - `estimate` predicts numbers of rows from statistics, and `implied` proves that conditions imply
//!   the predicate of a partial index.
//!
//! Python decides how a query is spread over shards (`phantomdb/control/planning`).

pub mod collation;
pub mod estimate;
pub mod implied;
pub mod path;
pub mod plan;
pub mod simplify;
