//! `OVERLAPS`. A period is given by its two ends in any order, or by one end and a length.

use crate::builtins::definition::{Function, sql_function};

/// Periods overlap if one starts inside the other, or both start together. If an end is NULL, the
/// other end counts as the start, and only the first of these cases can be decided.
pub(crate) const ENDS: &str = "CASE
    WHEN least($3, $4) < least($1, $2) AND least($1, $2) < greatest($3, $4) THEN true
    WHEN least($1, $2) < least($3, $4) AND least($3, $4) < greatest($1, $2) THEN true
    WHEN num_nulls($1, $2, $3, $4) = 0 THEN least($1, $2) = least($3, $4)
END";
const LEFT_LENGTH: &str = "($1, $1 + $2) OVERLAPS ($3, $4)";
const RIGHT_LENGTH: &str = "($1, $2) OVERLAPS ($3, $3 + $4)";
const LENGTHS: &str = "($1, $1 + $2) OVERLAPS ($3, $3 + $4)";

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    sql_function("overlaps(time, time, time, time)", ENDS),
    sql_function("overlaps(time, interval, time, time)", LEFT_LENGTH),
    sql_function("overlaps(time, time, time, interval)", RIGHT_LENGTH),
    sql_function("overlaps(time, interval, time, interval)", LENGTHS),
    sql_function("overlaps(timestamp, timestamp, timestamp, timestamp)", ENDS),
    sql_function("overlaps(timestamp, interval, timestamp, timestamp)", LEFT_LENGTH),
    sql_function("overlaps(timestamp, timestamp, timestamp, interval)", RIGHT_LENGTH),
    sql_function("overlaps(timestamp, interval, timestamp, interval)", LENGTHS),
    sql_function("overlaps(timestamptz, timestamptz, timestamptz, timestamptz)", ENDS),
    sql_function("overlaps(timestamptz, interval, timestamptz, timestamptz)", LEFT_LENGTH),
    sql_function("overlaps(timestamptz, timestamptz, timestamptz, interval)", RIGHT_LENGTH),
    sql_function("overlaps(timestamptz, interval, timestamptz, interval)", LENGTHS),
];
