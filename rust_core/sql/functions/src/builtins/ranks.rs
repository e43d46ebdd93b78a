//! The last step of the hypothetical-set aggregates, such as `rank(..) WITHIN GROUP`.
//!
//! The arguments are the number of rows before the hypothetical one, the number of all rows, and the
//! hypothetical row. That row is passed only so that the binder checks it against GROUP BY.

use phantom_types::Datum;

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int8, Kind};

fn count(value: &Datum) -> f64 {
    value.as_i64().unwrap_or(0) as f64
}

kernels! {
    RANK = |arguments, _| Ok(Int8::datum(arguments[0].as_i64().unwrap_or(0).saturating_add(1)));
    PERCENT_RANK = |arguments, _| Ok(Datum::Float8(count(&arguments[0]) / count(&arguments[1]).max(1.0)));
    CUME_DIST = |arguments, _| Ok(Datum::Float8((count(&arguments[0]) + 1.0) / (count(&arguments[1]) + 1.0)));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("rank of counts(int8, int8, VARIADIC any) -> int8 nonstrict", RANK).oid(9225),
    function("dense_rank of counts(int8, int8, VARIADIC any) -> int8 nonstrict", RANK).oid(9226),
    function("percent_rank of counts(int8, int8, VARIADIC any) -> float8 nonstrict", PERCENT_RANK).oid(9227),
    function("cume_dist of counts(int8, int8, VARIADIC any) -> float8 nonstrict", CUME_DIST).oid(9228),
];
