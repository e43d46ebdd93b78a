//! Binds the statements that change the catalog, and the expressions that tables store.

pub(super) mod alter;
pub(super) mod check;
pub(super) mod citus;
mod column;
mod comment;
mod database;
pub(super) mod default;
pub(super) mod enumeration;
pub(super) mod extension;
pub(super) mod generated;
mod grant;
mod hnsw;
mod identity;
pub(super) mod index;
mod into;
mod key;
mod labels;
mod like;
mod namespace;
mod retype;
mod rewrite;
mod role;
mod sequence;
mod table;
mod table_options;
pub(super) mod view;
