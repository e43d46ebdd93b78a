//! Random numbers in a range, or with a normal distribution.

use std::fmt::Write as _;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::lexical::TO_STRING;
use phantom_types::{EvalContext, Numeric};

use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Decimal, Float8, Int4, Int8, by_row};

/// A uniform number from 0 to `most`.
pub(super) fn up_to(most: u64, cx: &EvalContext) -> u64 {
    loop {
        let candidate = cx.volatile_state.next_u64().checked_shr(most.leading_zeros()).unwrap_or(0);
        if candidate <= most {
            return candidate;
        }
    }
}

fn reversed_bounds() -> Error {
    let message = "lower bound must be less than or equal to upper bound";
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

fn integer(least: i64, most: i64, cx: &EvalContext) -> Result<i64> {
    if least > most {
        return Err(reversed_bounds());
    }
    Ok(least.wrapping_add_unsigned(up_to(most.abs_diff(least), cx)))
}

fn decimal(least: &Numeric, most: &Numeric, cx: &EvalContext) -> Result<Numeric> {
    if let Some((side, bound)) =
        [("lower", least), ("upper", most)].iter().find(|(_, bound)| !bound.is_finite())
    {
        let kind = if bound.is_nan() { "NaN" } else { "infinity" };
        return Err(Error::new(
            sqlstate::INVALID_PARAMETER_VALUE,
            format!("{side} bound cannot be {kind}"),
        ));
    }
    let width = most.subtract(least)?;
    if width.signum() < 0 {
        return Err(reversed_bounds());
    }

    // Pick each digit at random. The first significant digit is bounded, so that over half of the candidates
    // are within the range.
    let limit = width.to_string();
    loop {
        cx.meter.spend(limit.len() * 50)?;
        let mut candidate = String::new();
        let mut is_leading = true;
        for letter in limit.chars() {
            let Some(digit) = letter.to_digit(10) else {
                candidate.push(letter);
                continue;
            };
            write!(candidate, "{}", up_to(if is_leading { digit.into() } else { 9 }, cx))
                .expect(TO_STRING);
            is_leading &= digit == 0;
        }
        if candidate <= limit {
            return least.add(&Numeric::parse(&candidate)?);
        }
    }
}

by_row! {
    INT4(Int4, Int4) -> Int4 = |least, most; cx| Ok(integer(least.into(), most.into(), cx)? as i32);
    INT8(Int8, Int8) -> Int8 = |least, most; cx| integer(least, most, cx);
    NUMERIC(Decimal, Decimal) -> Decimal = |least, most; cx| decimal(least, most, cx);
    // The Box-Muller transform.
    NORMAL(Float8, Float8) -> Float8 = |mean, deviation; cx| {
        let uniform = || (cx.volatile_state.next_u64() as f64 + 1.0) / u64::MAX as f64;
        let radius = (-2.0 * uniform().ln()).sqrt();
        Ok(mean + deviation * radius * (std::f64::consts::TAU * uniform()).sin())
    };
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("random(min int4, max int4) -> int4 volatile", INT4).oid(9243).yielding(),
    function("random(min int8, max int8) -> int8 volatile", INT8).oid(9244).yielding(),
    function("random(min numeric, max numeric) -> numeric volatile", NUMERIC).oid(9245).yielding(),
    function("random_normal(mean float8 = 0, stddev float8 = 1) -> float8 volatile", NORMAL).oid(9246).yielding(),
];
