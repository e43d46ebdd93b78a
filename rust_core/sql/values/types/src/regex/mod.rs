//! The parser of regular expressions. `functions::regex` matches them.

pub(crate) mod ctype;
pub mod syntax;
pub mod tree;
