//! The values of the settings `DateStyle` and `IntervalStyle`.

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
