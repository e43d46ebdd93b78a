//! The binder of queries, expressions and utility statements.
//!
//! The crate `ddl` binds DDL with the public parts of this one, and passes that step in as `SessionContext::ddl`.

pub mod bind;
