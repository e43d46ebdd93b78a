//! Functions behind PostgreSQL's protocol, indexes and aggregates, which schemas also call by name.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Array, Datum, TypeId, format};

use super::definition::{Function, function, sql_function};
use super::lanes::{Float8, Kind};
use super::packed::{GE, GT, LARGER, LE, LT, SMALLER};
use crate::Kernel;

/// The state of an average of floats: the count, the sum, and the sum of squared deviations.
fn moments(state: &Datum) -> Result<[f64; 3]> {
    if let Datum::Array(array) = state
        && array.len() == 3
        && let [Datum::Float8(count), Datum::Float8(sum), Datum::Float8(squares)] =
            [0, 1, 2].map(|at| array.elements().datum(at))
    {
        return Ok([count, sum, squares]);
    }
    Err(Error::new(
        sqlstate::INVALID_PARAMETER_VALUE,
        "the state of an average must have three numbers",
    ))
}

/// Adds a value to such a state, by the update of Youngs and Cramer.
fn accumulate(state: &Datum, value: f64) -> Result<Datum> {
    let [old_count, old_sum, mut squares] = moments(state)?;
    let count = old_count + 1.0;
    let sum = old_sum + value;
    if !(value.is_finite() && old_sum.is_finite()) {
        squares = f64::NAN;
    } else if old_count > 0.0 {
        squares += (value * count - sum).powi(2) / (count * old_count);
        if sum.is_infinite() || squares.is_infinite() {
            return Err(Error::new(
                sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
                "value out of range: overflow",
            ));
        }
    }
    Ok(Datum::Array(
        Array::of(TypeId::FLOAT8_ARRAY, &[count, sum, squares].map(Datum::Float8)).into(),
    ))
}

kernels! {
    ACCUMULATE = |arguments, _| accumulate(&arguments[0], Float8::of(&arguments[1]));
    AVERAGE = |arguments, _| {
        let [count, sum, _] = moments(&arguments[0])?;
        Ok(if count == 0.0 { Datum::Null } else { Datum::Float8(sum / count) })
    };
    // The size in the binary format, plus four bytes of header for a type of variable length.
    COLUMN_SIZE = |arguments, _| {
        let has_length = match &arguments[0] {
            Datum::Packed(ty, _) => ty.length() < 0,
            Datum::Text(_) | Datum::Padded(_) | Datum::Bytes(_) | Datum::Numeric(_)
            | Datum::Array(_) | Datum::Json(_) | Datum::Jsonb(_) | Datum::Vector(_) => true,
            _ => false,
        };
        let mut out = Vec::new();
        format::write_binary(&arguments[0], &mut out);
        Ok(Datum::Int4(out.len() as i32 + 4 * i32::from(has_length)))
    };
    SEND = |arguments, _| {
        let mut out = Vec::new();
        format::write_binary(&arguments[0], &mut out);
        Ok(Datum::Bytes(out.into()))
    };
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("boolsend(bool)", SEND),
    function("byteasend(bytea)", SEND),
    function("date_send(date)", SEND),
    function("float4send(float4)", SEND),
    function("float8send(float8)", SEND),
    function("int2send(int2)", SEND),
    function("int4send(int4)", SEND),
    function("int8send(int8)", SEND),
    function("interval_send(interval)", SEND),
    function("numeric_send(numeric)", SEND),
    function("oidsend(oid)", SEND),
    function("textsend(text)", SEND),
    function("time_send(time)", SEND),
    function("timestamp_send(timestamp)", SEND),
    function("timestamptz_send(timestamptz)", SEND),
    function("uuid_send(uuid)", SEND),
    function("date_larger(date, date)", LARGER),
    function("float4larger(float4, float4)", LARGER),
    function("float8larger(float8, float8)", LARGER),
    function("int2larger(int2, int2)", LARGER),
    function("int4larger(int4, int4)", LARGER),
    function("int8larger(int8, int8)", LARGER),
    function("interval_larger(interval, interval)", LARGER),
    function("numeric_larger(numeric, numeric)", LARGER),
    function("oidlarger(oid, oid)", LARGER),
    function("time_larger(time, time)", LARGER),
    function("timestamp_larger(timestamp, timestamp)", LARGER),
    function("timestamptz_larger(timestamptz, timestamptz)", LARGER),
    function("date_smaller(date, date)", SMALLER),
    function("float4smaller(float4, float4)", SMALLER),
    function("float8smaller(float8, float8)", SMALLER),
    function("int2smaller(int2, int2)", SMALLER),
    function("int4smaller(int4, int4)", SMALLER),
    function("int8smaller(int8, int8)", SMALLER),
    function("interval_smaller(interval, interval)", SMALLER),
    function("numeric_smaller(numeric, numeric)", SMALLER),
    function("oidsmaller(oid, oid)", SMALLER),
    function("time_smaller(time, time)", SMALLER),
    function("timestamp_smaller(timestamp, timestamp)", SMALLER),
    function("timestamptz_smaller(timestamptz, timestamptz)", SMALLER),
    function("bpchar_pattern_lt(bpchar, bpchar)", LT),
    function("text_pattern_lt(text, text)", LT),
    function("bpchar_pattern_le(bpchar, bpchar)", LE),
    function("text_pattern_le(text, text)", LE),
    function("bpchar_pattern_gt(bpchar, bpchar)", GT),
    function("text_pattern_gt(text, text)", GT),
    function("bpchar_pattern_ge(bpchar, bpchar)", GE),
    function("text_pattern_ge(text, text)", GE),
    function("float8_accum(float8[], float8)", ACCUMULATE),
    function("float8_avg(float8[])", AVERAGE),
    function("pg_column_size(any)", COLUMN_SIZE),
    sql_function("int2_sum(int8, int2)", "coalesce($1 + $2, $1, $2)"),
    sql_function("int4_sum(int8, int4)", "coalesce($1 + $2, $1, $2)"),
    sql_function("int4inc(int4)", "$1 + 1"),
    sql_function("int8inc(int8)", "$1 + 1"),
    sql_function("numeric_inc(numeric)", "$1 + 1"),
    sql_function("booland_statefunc(bool, bool)", "$1 AND $2"),
    sql_function("boolor_statefunc(bool, bool)", "$1 OR $2"),
];
