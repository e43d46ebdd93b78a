//! Hyperbolic functions, trigonometry in degrees, and the error and gamma functions.
//!
//! Results in degrees are scaled by those of known angles, so that `sind(30)` is exactly 0.5.

use std::f64::consts::LN_2;

use phantom_base::{Error, Result, sqlstate};

use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Float8, by_row};

/// Above this, adding 1 to a square changes nothing.
const LARGE: f64 = (1 << 28) as f64;

fn out_of_range(message: &str) -> Error {
    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)
}

/// Checks an argument. NaN passes.
fn within(x: f64, least: f64, most: f64) -> Result<f64> {
    if x < least || x > most { Err(out_of_range("input is out of range")) } else { Ok(x) }
}

/// Reflects an angle into the first quadrant, and restores the signs afterwards.
fn sine_and_cosine(degrees: f64) -> Result<(f64, f64)> {
    let sine = |x: f64| x.to_radians().sin() / 30_f64.to_radians().sin() / 2.0;
    let versine = |x: f64| 1.0 - x.to_radians().cos();
    let cosine = |x: f64| 1.0 - versine(x) / versine(60.0) / 2.0;

    let turn = within(degrees, f64::MIN, f64::MAX)? % 360.0;
    let half = if turn.abs() > 180.0 { 360.0 - turn.abs() } else { turn.abs() };
    let acute = if half > 90.0 { 180.0 - half } else { half };
    let y = if acute <= 30.0 { sine(acute) } else { cosine(90.0 - acute) };
    let x = if acute <= 60.0 { cosine(acute) } else { sine(90.0 - acute) };
    let is_below = turn.is_sign_negative() != (turn.abs() > 180.0);
    Ok((if is_below { -y } else { y }, if half > 90.0 { -x } else { x }))
}

fn arccosine(x: f64) -> f64 {
    if x > 0.5 { x.acos() / 0.5_f64.acos() * 60.0 } else { 90.0 - arcsine(x) }
}

fn arcsine(x: f64) -> f64 {
    if x.abs() > 0.5 {
        (90.0 - arccosine(x.abs())).copysign(x)
    } else {
        x.asin() / 0.5_f64.asin() * 30.0
    }
}

fn in_degrees(radians: f64) -> f64 {
    radians / 1_f64.atan() * 45.0
}

/// Checks a result of the gamma function or of its logarithm.
fn without_overflow(x: f64, result: f64) -> Result<f64> {
    let overflows = !x.is_nan() && result.is_nan() || x.is_finite() && result.is_infinite();
    if overflows { Err(out_of_range("value out of range: overflow")) } else { Ok(result) }
}

by_row! {
    SINH(Float8) -> Float8 = |x| Ok(x.sinh());
    COSH(Float8) -> Float8 = |x| Ok(x.cosh());
    TANH(Float8) -> Float8 = |x| Ok(x.tanh());
    // Rust's own inverses round differently from those of the C library.
    ASINH(Float8) -> Float8 = |x| Ok(match x.abs() {
        a if a > LARGE => a.ln() + LN_2,
        a if a > 2.0 => (2.0 * a + 1.0 / ((a * a + 1.0).sqrt() + a)).ln(),
        a => (a + a * a / (1.0 + (1.0 + a * a).sqrt())).ln_1p(),
    }.copysign(x));
    ACOSH(Float8) -> Float8 = |x| Ok(match within(x, 1.0, f64::INFINITY)? - 1.0 {
        _ if x >= LARGE => x.ln() + LN_2,
        _ if x > 2.0 => (2.0 * x - 1.0 / (x + (x * x - 1.0).sqrt())).ln(),
        excess => (excess + (2.0 * excess + excess * excess).sqrt()).ln_1p(),
    });
    ATANH(Float8) -> Float8 = |x| {
        let a = within(x, -1.0, 1.0)?.abs();
        let ratio = if a < 0.5 { a + a * a / (1.0 - a) } else { a / (1.0 - a) };
        Ok(((2.0 * ratio).ln_1p() / 2.0).copysign(x))
    };

    SIND(Float8) -> Float8 = |angle| sine_and_cosine(angle).map(|(y, _)| y);
    COSD(Float8) -> Float8 = |angle| sine_and_cosine(angle).map(|(_, x)| x);
    // Adding zero removes the sign of a zero.
    TAND(Float8) -> Float8 = |angle| sine_and_cosine(angle).map(|(y, x)| y / x + 0.0);
    COTD(Float8) -> Float8 = |angle| sine_and_cosine(angle).map(|(y, x)| x / y + 0.0);
    ASIND(Float8) -> Float8 = |x| within(x, -1.0, 1.0).map(arcsine);
    ACOSD(Float8) -> Float8 = |x| within(x, -1.0, 1.0).map(arccosine);
    ATAND(Float8) -> Float8 = |x| Ok(in_degrees(x.atan()));
    ATAN2D(Float8, Float8) -> Float8 = |y, x| Ok(in_degrees(y.atan2(x)));

    ERF(Float8) -> Float8 = |x| Ok(libm::erf(x));
    ERFC(Float8) -> Float8 = |x| Ok(libm::erfc(x));
    GAMMA(Float8) -> Float8 = |x| match without_overflow(x, libm::tgamma(x))? {
        0.0 => Err(out_of_range("value out of range: underflow")),
        result => Ok(result),
    };
    LGAMMA(Float8) -> Float8 = |x| without_overflow(x, libm::lgamma(x));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("sinh(float8)", SINH),
    function("cosh(float8)", COSH),
    function("tanh(float8)", TANH),
    function("asinh(float8)", ASINH),
    function("acosh(float8)", ACOSH),
    function("atanh(float8)", ATANH),
    function("sind(float8)", SIND),
    function("cosd(float8)", COSD),
    function("tand(float8)", TAND),
    function("cotd(float8)", COTD),
    function("asind(float8)", ASIND),
    function("acosd(float8)", ACOSD),
    function("atand(float8)", ATAND),
    function("atan2d(float8, float8)", ATAN2D),
    function("erf(float8) -> float8", ERF).oid(9230).yielding(),
    function("erfc(float8) -> float8", ERFC).oid(9231).yielding(),
    function("gamma(float8) -> float8", GAMMA).oid(9232).yielding(),
    function("lgamma(float8) -> float8", LGAMMA).oid(9233).yielding(),
];
