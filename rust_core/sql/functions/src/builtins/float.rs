//! Float arithmetic. As in PostgreSQL, overflow and underflow raise 22003.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::Datum;

use super::definition::{Function, function};
use super::division_by_zero;
use super::lanes::{Float4, Float8, Kind, binary, by_row, unary};
use crate::Kernel;

/// Defines the four arithmetic operators of two float types, computed in the wider one. A result of
/// two float4 is rounded to float4 before the range check.
macro_rules! four {
    ($form:ident: $a:ident, $b:ident => $r:ident($native:ty), $plus:ident $minus:ident $times:ident $divided:ident) => {
        $form! {
            $plus($a, $b) -> $r = |a, b| {
                overflowing(<$native>::from(a) + <$native>::from(b), a.is_finite() && b.is_finite())
            };
            $minus($a, $b) -> $r = |a, b| {
                overflowing(<$native>::from(a) - <$native>::from(b), a.is_finite() && b.is_finite())
            };
            $times($a, $b) -> $r = |a, b| {
                let product = <$native>::from(a) * <$native>::from(b);
                let product = overflowing(product, !a.is_infinite() && !b.is_infinite())?;
                vanishing(product, a != 0.0 && b != 0.0)
            };
            $divided($a, $b) -> $r = |a, b| {
                if b == 0.0 && !a.is_nan() {
                    return Err(division_by_zero());
                }
                let quotient = <$native>::from(a) / <$native>::from(b);
                vanishing(overflowing(quotient, !a.is_infinite())?, a != 0.0 && !b.is_infinite())
            };
        }
    };
}

four!(binary: Float8, Float8 => Float8(f64), FLOAT8PL FLOAT8MI FLOAT8MUL FLOAT8DIV);
four!(by_row: Float4, Float4 => Float4(f32), FLOAT4PL FLOAT4MI FLOAT4MUL FLOAT4DIV);
four!(by_row: Float4, Float8 => Float8(f64), FLOAT48PL FLOAT48MI FLOAT48MUL FLOAT48DIV);
four!(by_row: Float8, Float4 => Float8(f64), FLOAT84PL FLOAT84MI FLOAT84MUL FLOAT84DIV);

binary! {
    DPOW(Float8, Float8) -> Float8 = |a, b| power(a, b);
}

unary! {
    FLOAT8UM(Float8) -> Float8 = |a| Ok(-a);
    FLOAT8UP(Float8) -> Float8 = |a| Ok(a);
    FLOAT8ABS(Float8) -> Float8 = |a| Ok(a.abs());
    DCEIL(Float8) -> Float8 = |a| Ok(a.ceil());
    DFLOOR(Float8) -> Float8 = |a| Ok(a.floor());
    // Half to even, as C's rint.
    DROUND(Float8) -> Float8 = |a| Ok(a.round_ties_even());
    DTRUNC(Float8) -> Float8 = |a| Ok(a.trunc());
    DSIGN(Float8) -> Float8 = |a| Ok(if a > 0.0 { 1.0 } else if a < 0.0 { -1.0 } else { 0.0 });
    DSQRT(Float8) -> Float8 = |a| {
        if a < 0.0 {
            return Err(invalid_power("cannot take square root of a negative number"));
        }
        Ok(a.sqrt())
    };
}

by_row! {
    FLOAT4UM(Float4) -> Float4 = |a| Ok(-a);
    FLOAT4UP(Float4) -> Float4 = |a| Ok(a);
    FLOAT4ABS(Float4) -> Float4 = |a| Ok(a.abs());
}

by_row! {
    DLOG1(Float8) -> Float8 = |a| logarithm(a).map(|()| a.ln());
    DLOG10(Float8) -> Float8 = |a| logarithm(a).map(|()| a.log10());
    DEXP(Float8) -> Float8 = |a| {
        vanishing(overflowing(a.exp(), a.is_finite())?, a.is_finite())
    };
    DCBRT(Float8) -> Float8 = |a| Ok(a.cbrt());
    DEGREES(Float8) -> Float8 = |a| overflowing(a / RADIANS_PER_DEGREE, a.is_finite());
    RADIANS(Float8) -> Float8 = |a| Ok(a * RADIANS_PER_DEGREE);
    DSIN(Float8) -> Float8 = |a| angle(a).map(f64::sin);
    DCOS(Float8) -> Float8 = |a| angle(a).map(f64::cos);
    DTAN(Float8) -> Float8 = |a| angle(a).map(f64::tan);
    DCOT(Float8) -> Float8 = |a| angle(a).map(|a| 1.0 / a.tan());
    DASIN(Float8) -> Float8 = |a| ratio(a).map(f64::asin);
    DACOS(Float8) -> Float8 = |a| ratio(a).map(f64::acos);
    DATAN(Float8) -> Float8 = |a| Ok(a.atan());
    DATAN2(Float8, Float8) -> Float8 = |a, b| Ok(a.atan2(b));
}

const DPI: Kernel = Kernel::scalar(|_, _| Ok(Datum::Float8(std::f64::consts::PI)));

/// PostgreSQL's constant, digit for digit.
const RADIANS_PER_DEGREE: f64 = 0.017_453_292_519_943_295;

fn logarithm(value: f64) -> Result<()> {
    let what = match value {
        0.0 => "zero",
        _ if value < 0.0 => "a negative number",
        _ => return Ok(()),
    };
    let message = format!("cannot take logarithm of {what}");
    Err(Error::new(sqlstate::INVALID_ARGUMENT_FOR_LOGARITHM, message))
}

fn input_out_of_range() -> Error {
    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, "input is out of range")
}

fn angle(value: f64) -> Result<f64> {
    if value.is_infinite() { Err(input_out_of_range()) } else { Ok(value) }
}

fn ratio(value: f64) -> Result<f64> {
    if value.abs() > 1.0 { Err(input_out_of_range()) } else { Ok(value) }
}

/// Fails if finite operands gave an infinite result.
fn overflowing<T: Into<f64> + Copy>(result: T, operands_finite: bool) -> Result<T> {
    if result.into().is_infinite() && operands_finite {
        return Err(Error::new(
            sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
            "value out of range: overflow",
        ));
    }
    Ok(result)
}

/// Fails if the result underflowed to zero.
fn vanishing<T: Into<f64> + Copy>(result: T, operands_nonzero: bool) -> Result<T> {
    if result.into() == 0.0 && operands_nonzero {
        return Err(Error::new(
            sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
            "value out of range: underflow",
        ));
    }
    Ok(result)
}

pub(crate) fn invalid_power(message: &str) -> Error {
    Error::new(sqlstate::INVALID_ARGUMENT_FOR_POWER_FUNCTION, message)
}

/// POSIX pow(3), which Rust's `powf` follows for NaN and the infinities, with SQL's errors.
fn power(base: f64, exponent: f64) -> Result<f64> {
    if base.is_nan() || exponent.is_nan() {
        return Ok(base.powf(exponent));
    }
    if base == 0.0 && exponent < 0.0 {
        return Err(invalid_power("zero raised to a negative power is undefined"));
    }
    if base < 0.0 && exponent.floor() != exponent {
        return Err(invalid_power(
            "a negative number raised to a non-integer power yields a complex result",
        ));
    }
    let result = base.powf(exponent);
    if base.is_infinite() || exponent.is_infinite() {
        return Ok(result);
    }
    vanishing(overflowing(result, true)?, base != 0.0)
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("float4mul(float4, float4)", FLOAT4MUL),
    function("float4div(float4, float4)", FLOAT4DIV),
    function("float4pl(float4, float4)", FLOAT4PL),
    function("float4mi(float4, float4)", FLOAT4MI),
    function("float4um(float4)", FLOAT4UM),
    function("float4abs(float4)", FLOAT4ABS),
    function("float8mul(float8, float8)", FLOAT8MUL),
    function("float8div(float8, float8)", FLOAT8DIV),
    function("float8pl(float8, float8)", FLOAT8PL),
    function("float8mi(float8, float8)", FLOAT8MI),
    function("float8um(float8)", FLOAT8UM),
    function("float8abs(float8)", FLOAT8ABS),
    function("dround(float8)", DROUND),
    function("dtrunc(float8)", DTRUNC),
    function("dsqrt(float8)", DSQRT),
    function("dpow(float8, float8)", DPOW),
    function("float48mul(float4, float8)", FLOAT48MUL),
    function("float48div(float4, float8)", FLOAT48DIV),
    function("float48pl(float4, float8)", FLOAT48PL),
    function("float48mi(float4, float8)", FLOAT48MI),
    function("float84mul(float8, float4)", FLOAT84MUL),
    function("float84div(float8, float4)", FLOAT84DIV),
    function("float84pl(float8, float4)", FLOAT84PL),
    function("float84mi(float8, float4)", FLOAT84MI),
    function("log10(float8)", DLOG10),
    function("log(float8)", DLOG10),
    function("ln(float8)", DLOG1),
    function("round(float8)", DROUND),
    function("trunc(float8)", DTRUNC),
    function("sqrt(float8)", DSQRT),
    function("cbrt(float8)", DCBRT),
    function("pow(float8, float8)", DPOW),
    function("exp(float8)", DEXP),
    function("power(float8, float8)", DPOW),
    function("abs(float4)", FLOAT4ABS),
    function("abs(float8)", FLOAT8ABS),
    function("asin(float8)", DASIN),
    function("acos(float8)", DACOS),
    function("atan(float8)", DATAN),
    function("atan2(float8, float8)", DATAN2),
    function("sin(float8)", DSIN),
    function("cos(float8)", DCOS),
    function("tan(float8)", DTAN),
    function("cot(float8)", DCOT),
    function("degrees(float8)", DEGREES),
    function("radians(float8)", RADIANS),
    function("pi()", DPI),
    function("float4up(float4)", FLOAT4UP),
    function("float8up(float8)", FLOAT8UP),
    function("ceil(float8)", DCEIL),
    function("floor(float8)", DFLOOR),
    function("sign(float8)", DSIGN),
    function("ceiling(float8)", DCEIL),
    function("dcbrt(float8)", DCBRT),
];
