//! Binds schema changes. The binder calls it through `SessionContext::ddl`.
//!
//! As the last crate of the front end, it also has the tests that go from SQL text to a plan.

mod ddl;
#[cfg(test)]
mod explain_tests;
#[cfg(test)]
mod hostile;
pub mod operator_classes;
#[cfg(test)]
mod tests;

pub use ddl::{bind_ddl, conflict_query_of, view_definition};
