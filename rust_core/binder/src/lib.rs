//! The binder of queries, expressions and utility statements.
//!
//! The crate `sql` binds DDL with the public parts of this one, and passes that step in as `Context::ddl`.

pub mod bind;

use phantom_parser as parse;
use phantom_simplify as simplify;
use phantom_statements::{copy, needs, routine, schema, settings, statement};
