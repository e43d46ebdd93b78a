//! Operators that build a nested query anew for each of its runs: LATERAL, WITH RECURSIVE, and
//! subqueries in expressions. They call the builder, so they cannot be part of `op`.

mod each;
mod invariant;
mod late;
mod recursive;
mod subquery;

pub(super) use each::{LateralCall, LateralJoin, LateralParts, LateralSource, SetFunction};
pub(super) use invariant::{Invariants, QueryLocation};
pub(super) use late::LateScan;
pub(super) use recursive::{Recursive, RecursiveParts};
pub(super) use subquery::{SubqueryColumn, SubqueryParts};
