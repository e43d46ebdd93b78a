//! The values of the settings `DateStyle` and `IntervalStyle`.

use minicbor::{Decode, Encode};

/// How intervals are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum IntervalOutput {
    /// `1 year 2 days 03:04:05`
    #[n(0)]
    Postgres,
    /// `@ 1 year 2 days 3 hours 4 mins 5 secs`
    #[n(1)]
    PostgresVerbose,
    /// `1-2`, `3 4:05:06`
    #[n(2)]
    SqlStandard,
    /// `P1Y2DT3H4M5S`
    #[n(3)]
    Iso8601,
}

/// How dates are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum DateOutput {
    /// `1997-12-17 07:37:16-08`
    #[n(0)]
    Iso,
    /// `12/17/1997 07:37:16 PST`
    #[n(1)]
    Sql,
    /// `Wed Dec 17 07:37:16 1997 PST`
    #[n(2)]
    Postgres,
    /// `17.12.1997 07:37:16 PST`
    #[n(3)]
    German,
}

/// The order of day, month and year in ambiguous input, and in the output styles that depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum DateOrder {
    /// Month, day, year.
    #[n(0)]
    Mdy,
    /// Day, month, year.
    #[n(1)]
    Dmy,
    /// Year, month, day.
    #[n(2)]
    Ymd,
}
