//! The parser of regular expressions. `functions::regex` matches them.

pub(crate) mod ctype;
pub(crate) mod syntax;
pub(crate) mod tree;
