//! PostgreSQL's text search, over plain strings and bytes.
//!
//! ```text
//! characters  case and classes of characters     tokens    splits a text into words, numbers, URLs..
//! config      turns tokens into lexemes          vector    `tsvector`
//! query       `tsquery`, its parsers, matching   rank      `ts_rank` and `ts_rank_cd`
//! headline    `ts_headline`                      trigram   `pg_trgm`
//! unicode     the tables behind `characters`
//! ```
//!
//! Rows and indexes store lexemes and trigrams, and a delete computes them again. So `characters`,
//! `tokens`, `config` and `trigram` are a stored format, which `tests/sql/test_text_search.py` pins.
//!
//! Nothing here knows SQL's values or sessions.

#![allow(
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    reason = "counts are small, and ranks are rounded as PostgreSQL rounds them"
)]

pub mod characters;
pub mod collator;
pub mod config;
pub mod headline;
mod literal;
pub mod query;
pub mod rank;
pub mod tokens;
pub mod trigram;
pub mod unicode;
pub mod vector;

use phantom_base::Result;

/// The limits of the statement that a function works for.
pub trait Budget {
    /// Counts work. Fails once the statement is cancelled or has done too much.
    fn spend(&self, steps: usize) -> Result<()>;

    /// Fails unless the statement may use `bytes` more bytes of memory.
    fn afford(&self, bytes: usize) -> Result<()>;
}

impl Budget for phantom_memory::Meter {
    fn spend(&self, steps: usize) -> Result<()> {
        Self::spend(self, steps)
    }

    fn afford(&self, bytes: usize) -> Result<()> {
        Self::afford(self, bytes)
    }
}
