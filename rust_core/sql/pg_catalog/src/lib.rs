//! The rows of `pg_catalog` and `information_schema`, and the catalog as SQL functions see it.

mod relations;

pub use relations::*;
