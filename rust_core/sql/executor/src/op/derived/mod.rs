//! Operators for nested queries: VALUES, set operations, WITH, and subqueries in expressions.

mod append;
mod combine;
mod gathered;
mod member;
mod merge_append;
mod shared_rows;
mod supplied;
mod values;

pub(crate) use append::Append;
pub(crate) use combine::Combine;
pub(crate) use gathered::GatheredRows;
pub(crate) use member::{MemberColumn, MemberSet};
pub(crate) use merge_append::MergeAppend;
pub(crate) use shared_rows::{CteReader, CteRows};
pub(crate) use supplied::SubqueryValues;
pub(crate) use values::{ValueRows, values};
