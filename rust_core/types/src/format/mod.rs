//! Conversion to and from PostgreSQL's text and binary formats. Session settings are passed as
//! arguments.

pub mod binary;
mod bytes;
mod float;
mod text;
mod zone;

pub use binary::{read_binary, receive, send, write_binary};
pub(crate) use bytes::{read_escaped, read_hex, write_hex};
pub use float::{parse_float, write_float};
pub(crate) use float::{parse_real, write_real, write_short_float};
pub(crate) use text::write_char;
pub use text::{read_literal, read_text, validate_utf8, write_text};
pub use zone::{LocalOffset, TimeZone};

use crate::Dictionary;
use crate::vector::SearchSettings;

/// Why writing to a `String` cannot fail.
pub(crate) const TO_STRING: &str = "a String takes all";

/// The session settings that affect the input and output of values.
#[derive(Clone, Debug, PartialEq)]
pub struct SessionFormat {
    /// First word of `DateStyle`.
    pub date_output: DateOutput,
    /// Second word of `DateStyle`.
    pub date_order: DateOrder,
    /// `TimeZone`
    pub time_zone: TimeZone,
    /// `extra_float_digits`, -15 to 3; above 0 is the shortest text that reads back equal.
    pub extra_float_digits: i32,
    /// `IntervalStyle`
    pub interval_output: IntervalOutput,
    /// `bytea_output`
    pub bytea_output: BytesOutput,
    /// The vector search settings. They are kept here so that they reach every node that runs the
    /// statement.
    pub hnsw: SearchSettings,
    /// The catalog view that resolves OIDs to names.
    pub names: Dictionary,
}

impl Default for SessionFormat {
    fn default() -> Self {
        Self {
            date_output: DateOutput::Iso,
            date_order: DateOrder::Mdy,
            time_zone: TimeZone::utc(),
            extra_float_digits: 1,
            interval_output: IntervalOutput::Postgres,
            bytea_output: BytesOutput::Hex,
            hnsw: SearchSettings::default(),
            names: Dictionary::default(),
        }
    }
}

/// How intervals are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntervalOutput {
    /// `1 year 2 days 03:04:05`
    Postgres,
    /// `@ 1 year 2 days 3 hours 4 mins 5 secs`
    PostgresVerbose,
    /// `1-2`, `3 4:05:06`
    SqlStandard,
    /// `P1Y2DT3H4M5S`
    Iso8601,
}

/// How bytes are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BytesOutput {
    /// `\\x00ff`
    Hex,
    /// Printable characters as they are, other bytes as `\\377`.
    Escape,
}

/// How dates are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOutput {
    /// `1997-12-17 07:37:16-08`
    Iso,
    /// `12/17/1997 07:37:16 PST`
    Sql,
    /// `Wed Dec 17 07:37:16 1997 PST`
    Postgres,
    /// `17.12.1997 07:37:16 PST`
    German,
}

/// The order of day, month and year in ambiguous input, and in the output styles that depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    /// Month, day, year.
    Mdy,
    /// Day, month, year.
    Dmy,
    /// Year, month, day.
    Ymd,
}

/// C's `isspace` in the `C` locale.
pub(crate) fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\u{b}' | '\u{c}' | '\r')
}
