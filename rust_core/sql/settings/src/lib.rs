//! A session's settings. This crate knows the catalog's roles and databases, and nothing of SQL text.

mod settings;

pub use settings::*;
