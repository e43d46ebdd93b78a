//! Kernels of `numeric`: `phantom_numeric` under PostgreSQL's function names.

use std::cmp::Ordering;

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;
use phantom_types::{Datum, Numeric};

use super::definition::{Function, function};
use super::lanes::{Decimal, Float8, Int4, Int8, Kind, binary, by_row, unary};
use super::out_of_range;
use crate::Kernel;

binary! {
    NUMERIC_ADD(Decimal, Decimal) -> Decimal = |a, b| a.add(b);
    NUMERIC_SUB(Decimal, Decimal) -> Decimal = |a, b| a.subtract(b);
    NUMERIC_MUL(Decimal, Decimal) -> Decimal = |a, b, meter| a.multiply_within(b, meter);
    NUMERIC_DIV(Decimal, Decimal) -> Decimal = |a, b, meter| a.divide_within(b, meter);
    NUMERIC_MOD(Decimal, Decimal) -> Decimal = |a, b, meter| a.remainder_within(b, meter);
    NUMERIC_POWER(Decimal, Decimal) -> Decimal = |a, b, meter| a.power(b, meter);
    NUMERIC_ROUND(Decimal, Int4) -> Decimal = |a, scale| a.round(scale);
    NUMERIC_TRUNC(Decimal, Int4) -> Decimal = |a, scale| a.trunc(scale);
    // The cast that applies a modifier.
    NUMERIC(Decimal, Int4) -> Decimal = |a, typmod| a.fit(typmod);
}

unary! {
    NUMERIC_UMINUS(Decimal) -> Decimal = |a| Ok(a.negate());
    NUMERIC_UPLUS(Decimal) -> Decimal = |a| Ok(a.clone());
    NUMERIC_ABS(Decimal) -> Decimal = |a| Ok(a.abs());
    NUMERIC_SIGN(Decimal) -> Decimal = |a| Ok(a.sign());
    NUMERIC_CEIL(Decimal) -> Decimal = |a| a.ceil();
    NUMERIC_FLOOR(Decimal) -> Decimal = |a| a.floor();
    NUMERIC_SQRT(Decimal) -> Decimal = |a, meter| a.sqrt(meter);
    ROUND_TO_WHOLE(Decimal) -> Decimal = |a| a.round(0);
    TRUNC_TO_WHOLE(Decimal) -> Decimal = |a| a.trunc(0);
}

by_row! {
    NUMERIC_LN(Decimal) -> Decimal = |a; cx| a.ln(&cx.meter);
    NUMERIC_LOG10(Decimal) -> Decimal = |a; cx| a.log(&Numeric::from(10), &cx.meter);
    NUMERIC_LOG(Decimal, Decimal) -> Decimal = |base, a; cx| a.log(base, &cx.meter);
    NUMERIC_EXP(Decimal) -> Decimal = |a; cx| a.exp(&cx.meter);
    NUMERIC_DIV_TRUNC(Decimal, Decimal) -> Decimal = |a, b; cx| {
        whole_quotient(a, b, &cx.meter)
    };
    NUMERIC_SCALE(Decimal) -> Option<Int4> = |a| Ok(a.is_finite().then(|| a.scale() as i32));
    NUMERIC_TRIM_SCALE(Decimal) -> Decimal = |a| match a.min_scale() {
        Some(scale) => a.round(scale),
        None => Ok(a.clone()),
    };
    NUMERIC_FAC(Int8) -> Decimal = |n; cx| factorial(n, &cx.meter);
}

/// The scale without trailing zeros; NULL for NaN and the infinities.
const NUMERIC_MIN_SCALE: Kernel = Kernel::scalar(|arguments, _| {
    Ok(Decimal::of(&arguments[0]).min_scale().map_or(Datum::Null, Datum::Int4))
});

fn whole_quotient(a: &Numeric, b: &Numeric, meter: &Meter) -> Result<Numeric> {
    if !a.is_finite() {
        return a.divide_within(b, meter);
    }
    // Without the remainder the quotient is whole, so that rounding it loses nothing.
    a.subtract(&a.remainder_within(b, meter)?)?.divide_within(b, meter)?.round(0)
}

/// The largest number whose factorial a numeric holds.
const FACTORIAL_MAX: i64 = 32_177;

fn factorial(n: i64, meter: &Meter) -> Result<Numeric> {
    if n < 0 {
        let message = "factorial of a negative number is undefined";
        return Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    if n > FACTORIAL_MAX {
        let message = "value overflows numeric format";
        return Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    let mut product = Numeric::from(1);
    for factor in 2..=n {
        product = product.multiply_within(&Numeric::from(factor), meter)?;
    }
    Ok(product)
}

fn no_bucket(message: &str) -> Error {
    Error::new(sqlstate::INVALID_ARGUMENT_FOR_WIDTH_BUCKET_FUNCTION, message)
}

/// `width_bucket(value, low, high, count)`
const WIDTH_BUCKET_NUMERIC: Kernel = Kernel::scalar(|arguments, cx| {
    let [value, low, high] = [0, 1, 2].map(|at: usize| Decimal::of(&arguments[at]));
    let count = Int4::of(&arguments[3]);
    if count <= 0 {
        return Err(no_bucket("count must be greater than zero"));
    }
    if [value, low, high].iter().any(|one| one.is_nan()) {
        return Err(no_bucket("operand, lower bound, and upper bound cannot be NaN"));
    }
    if !low.is_finite() || !high.is_finite() {
        return Err(no_bucket("lower and upper bounds must be finite"));
    }
    let is_rising = match low.compare(high) {
        Ordering::Equal => return Err(no_bucket("lower bound cannot equal upper bound")),
        order => order.is_lt(),
    };
    let before = |a: &Numeric, b: &Numeric| {
        a.compare(b) == if is_rising { Ordering::Less } else { Ordering::Greater }
    };
    if before(value, low) {
        return Ok(Datum::Int4(0));
    }
    if !before(value, high) {
        return count.checked_add(1).map(Datum::Int4).ok_or_else(|| out_of_range("integer"));
    }
    let part = value.subtract(low)?.multiply(&Numeric::from(i64::from(count)))?;
    let bucket = whole_quotient(&part, &high.subtract(low)?, &cx.meter)?;
    Ok(Datum::Int4(bucket.to_i64("integer")? as i32 + 1))
});

const WIDTH_BUCKET_FLOAT8: Kernel = Kernel::scalar(|arguments, _| {
    let [value, low, high] = [0, 1, 2].map(|at: usize| Float8::of(&arguments[at]));
    let count = Int4::of(&arguments[3]);
    if count <= 0 {
        return Err(no_bucket("count must be greater than zero"));
    }
    if value.is_nan() || low.is_nan() || high.is_nan() {
        return Err(no_bucket("operand, lower bound, and upper bound cannot be NaN"));
    }
    if low.is_infinite() || high.is_infinite() {
        return Err(no_bucket("lower and upper bounds must be finite"));
    }
    if low == high {
        return Err(no_bucket("lower bound cannot equal upper bound"));
    }
    let is_rising = low < high;
    if if is_rising { value < low } else { value > low } {
        return Ok(Datum::Int4(0));
    }
    if if is_rising { value >= high } else { value <= high } {
        return count.checked_add(1).map(Datum::Int4).ok_or_else(|| out_of_range("integer"));
    }
    let bucket = (f64::from(count) * ((value - low) / (high - low))) as i32;
    Ok(Datum::Int4(bucket.min(count - 1) + 1))
});

/// The greatest common divisor, at the greater of the two scales.
fn divisor(a: &Numeric, b: &Numeric, meter: &phantom_memory::Meter) -> Result<Numeric> {
    if !a.is_finite() || !b.is_finite() {
        return Ok(Numeric::NAN);
    }
    let mut kept = a.abs();
    let mut rest = b.abs();
    while rest.signum() != 0 {
        meter.spend(kept.size_bytes())?;
        let next = kept.remainder_within(&rest, meter)?;
        kept = std::mem::replace(&mut rest, next);
    }
    kept.add(&rest)
}

by_row! {
    GCD(Decimal, Decimal) -> Decimal = |a, b; cx| divisor(a, b, &cx.meter);
    LCM(Decimal, Decimal) -> Decimal = |a, b; cx| {
        let divisor = divisor(a, b, &cx.meter)?;
        if divisor.is_nan() || divisor.signum() == 0 {
            return Ok(divisor);
        }
        let factor = a.divide_within(&divisor, &cx.meter)?.trunc(0)?;
        factor.multiply_within(b, &cx.meter)?.abs().round(divisor.scale() as i32)
    };
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("width_bucket(float8, float8, float8, int4)", WIDTH_BUCKET_FLOAT8),
    function("factorial(int8)", NUMERIC_FAC),
    function("log10(numeric)", NUMERIC_LOG10),
    function("numeric(numeric, int4)", NUMERIC),
    function("numeric_abs(numeric)", NUMERIC_ABS),
    function("abs(numeric)", NUMERIC_ABS),
    function("sign(numeric)", NUMERIC_SIGN),
    function("round(numeric, int4)", NUMERIC_ROUND),
    function("round(numeric)", ROUND_TO_WHOLE),
    function("trunc(numeric, int4)", NUMERIC_TRUNC),
    function("trunc(numeric)", TRUNC_TO_WHOLE),
    function("ceil(numeric)", NUMERIC_CEIL),
    function("floor(numeric)", NUMERIC_FLOOR),
    function("numeric_add(numeric, numeric)", NUMERIC_ADD),
    function("numeric_sub(numeric, numeric)", NUMERIC_SUB),
    function("numeric_mul(numeric, numeric)", NUMERIC_MUL),
    function("numeric_div(numeric, numeric)", NUMERIC_DIV),
    function("mod(numeric, numeric)", NUMERIC_MOD),
    function("numeric_mod(numeric, numeric)", NUMERIC_MOD),
    function("sqrt(numeric)", NUMERIC_SQRT),
    function("numeric_sqrt(numeric)", NUMERIC_SQRT),
    function("exp(numeric)", NUMERIC_EXP),
    function("ln(numeric)", NUMERIC_LN),
    function("log(numeric, numeric)", NUMERIC_LOG),
    function("pow(numeric, numeric)", NUMERIC_POWER),
    function("numeric_power(numeric, numeric)", NUMERIC_POWER),
    function("log(numeric)", NUMERIC_LOG10),
    function("numeric_uminus(numeric)", NUMERIC_UMINUS),
    function("numeric_uplus(numeric)", NUMERIC_UPLUS),
    function("div(numeric, numeric)", NUMERIC_DIV_TRUNC),
    function("ceiling(numeric)", NUMERIC_CEIL),
    function("power(numeric, numeric)", NUMERIC_POWER),
    function("width_bucket(numeric, numeric, numeric, int4)", WIDTH_BUCKET_NUMERIC),
    function("scale(numeric)", NUMERIC_SCALE),
    function("min_scale(numeric)", NUMERIC_MIN_SCALE),
    function("trim_scale(numeric)", NUMERIC_TRIM_SCALE),
    function("gcd(numeric, numeric)", GCD),
    function("lcm(numeric, numeric)", LCM),
];
