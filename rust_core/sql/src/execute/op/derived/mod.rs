//! Operators for nested queries: VALUES, set operations, WITH, and subqueries in expressions.

mod append;
mod combine;
mod each;
mod gathered;
mod member;
mod recursive;
mod shared_rows;
mod subquery;
mod supplied;
mod values;

pub(in crate::execute) use append::Append;
pub(in crate::execute) use combine::Combine;
pub(in crate::execute) use each::{Each, EachCall, EachParts, Maker};
pub(in crate::execute) use gathered::GatheredRows;
pub use gathered::{Exchange, Gathered};
pub(in crate::execute) use member::MemberColumn;
pub(in crate::execute) use recursive::{Recursive, RecursiveParts};
pub(in crate::execute) use shared_rows::{CommonReader, CommonRows};
pub(in crate::execute) use subquery::{Failures, SubqueryColumn, SubqueryParts};
pub(in crate::execute) use supplied::SubqueryValues;
pub(in crate::execute) use values::{ValueRows, values};
