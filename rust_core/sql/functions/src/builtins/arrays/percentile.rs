//! Percentiles of a sorted array without NULLs. The binder rewrites `percentile_cont` and `percentile_disc`
//! into calls of these functions. The first argument is a fraction, or an array of fractions.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Array, Column, Datum, TypeId};

use crate::Kernel;
use crate::builtins::definition::{Function, function};

/// Picks the value at a fraction of a sorted, non-empty column.
type Pick = fn(&Column, f64) -> Result<Datum>;

const CONTINUOUS: Kernel = Kernel::typed(|ty, arguments, _| percentiles(ty, arguments, continuous));
const DISCRETE: Kernel = Kernel::typed(|ty, arguments, _| percentiles(ty, arguments, discrete));

/// `mode()`: the first of the most frequent values.
const MODE: Kernel = Kernel::scalar(|arguments, _| {
    let Some(values) = super::array(&arguments[0]).map(|array| array.elements()) else {
        return Ok(Datum::Null);
    };
    let mut best = Datum::Null;
    let mut best_count = 0;
    let mut run = Datum::Null;
    let mut run_count = 0;
    for value in (0..values.len()).map(|at| values.datum(at)) {
        if run_count == 0 || run.compare(&value).is_ne() {
            run = value;
            run_count = 0;
        }
        run_count += 1;
        if run_count > best_count {
            best = run.clone();
            best_count = run_count;
        }
    }
    Ok(best)
});

fn percentiles(ty: TypeId, arguments: &[Datum], pick: Pick) -> Result<Datum> {
    let values =
        super::array(&arguments[1]).filter(|array| !array.is_empty()).map(|array| array.elements());
    let one = |fraction: &Datum| {
        let Datum::Float8(fraction) = *fraction else { return Ok(Datum::Null) };
        if !(0.0..=1.0).contains(&fraction) {
            let shown = if fraction.is_nan() { "nan".to_owned() } else { fraction.to_string() };
            let message = format!("percentile value {shown} is not between 0 and 1");
            return Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message));
        }
        values.map_or(Ok(Datum::Null), |values| pick(values, fraction))
    };
    let Datum::Array(fractions) = &arguments[0] else { return one(&arguments[0]) };
    let Some(element) = values.map(Column::ty) else { return Ok(Datum::Null) };
    let mut picked = Column::with_capacity(element, fractions.len());
    for at in 0..fractions.len() {
        picked.push(&one(&fractions.elements().datum(at))?);
    }
    Ok(Datum::Array(Array::new(ty, fractions.dimensions().to_vec(), picked)?.into()))
}

/// The first value whose position reaches the fraction.
#[expect(clippy::unnecessary_wraps, reason = "the signature is that of `Pick`")]
fn discrete(values: &Column, fraction: f64) -> Result<Datum> {
    let position = (fraction * values.len() as f64).ceil() as usize;
    Ok(values.datum(position.saturating_sub(1)))
}

/// Interpolates between the two nearest values.
fn continuous(values: &Column, fraction: f64) -> Result<Datum> {
    let position = fraction * (values.len() - 1) as f64;
    let (first, second, part) =
        (position.floor() as usize, position.ceil() as usize, position.fract());
    Ok(match (values.datum(first), values.datum(second)) {
        (only, _) if first == second => only,
        (Datum::Float8(low), Datum::Float8(high)) => Datum::Float8(low + part * (high - low)),
        (Datum::Interval(low), Datum::Interval(high)) => {
            Datum::Interval(high.subtract(low)?.scale(|field| field * part)?.add(low)?)
        }
        (other, _) => return Err(Error::internal(format!("{other:?} cannot be interpolated"))),
    })
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("percentile_cont of an array(float8, anyarray) -> anyelement nonstrict", CONTINUOUS).oid(9600),
    function("percentile_cont of an array(float8[], anyarray) -> anyarray nonstrict", CONTINUOUS).oid(9601),
    function("percentile_disc of an array(float8, anyarray) -> anyelement nonstrict", DISCRETE).oid(9602),
    function("percentile_disc of an array(float8[], anyarray) -> anyarray nonstrict", DISCRETE).oid(9603),
    function("mode of an array(anyarray) -> anyelement nonstrict", MODE).oid(9604),
];
