//! Array functions: comparison, bounds and containment.
//!
//! Elements are compared with `ValueRef::compare`. NULL equals NULL in a search for an element, but
//! equals nothing in a containment test.

pub(crate) mod assign;
pub(crate) mod build;
pub(crate) mod percentile;
pub(crate) mod reorder;

use std::sync::Arc;

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;
use phantom_types::value::array::{Array, Dimension};
use phantom_types::{Column, Datum, EvalContext, TypeId, format};

use super::definition::{Function, function, set_function};
use crate::Kernel;
use crate::builtins::lanes::{Int4, Kind, Text};

/// An array argument; `None` for NULL.
pub(super) fn array(datum: &Datum) -> Option<&Arc<Array>> {
    match datum {
        Datum::Null => None,
        Datum::Array(array) => Some(array),
        _ => panic!("expected an array, got {datum:?}"),
    }
}

/// An array argument of a strict kernel, which cannot be NULL.
pub(crate) fn strict_array(datum: &Datum) -> &Arc<Array> {
    array(datum).expect("a strict kernel has no NULL")
}

pub(crate) fn array_datum(array: Array) -> Datum {
    Datum::Array(array.into())
}

/// An `integer`, or NULL for `None`.
fn number(value: Option<i32>) -> Datum {
    value.map_or(Datum::Null, Datum::Int4)
}

macro_rules! comparisons {
    ($($name:ident = $test:ident;)+) => { $(
        pub(crate) const $name: Kernel = Kernel::scalar(|arguments, _| {
            let order = strict_array(&arguments[0]).compare(strict_array(&arguments[1]));
            Ok(Datum::Bool(order.$test()))
        });
    )+ };
}

comparisons! {
    ARRAY_EQ = is_eq;
    ARRAY_NE = is_ne;
    ARRAY_LT = is_lt;
    ARRAY_LE = is_le;
    ARRAY_GT = is_gt;
    ARRAY_GE = is_ge;
}

/// The dimensions that functions report. An `int2vector` or `oidvector` has one even if it is empty.
fn shown_dimensions(datum: &Datum) -> &[Dimension] {
    match strict_array(datum).dimensions() {
        [] if strict_array(datum).ty().is_vector() => &[Dimension { length: 0, lower: 0 }],
        all => all,
    }
}

/// The dimension that the second argument selects, counted from 1.
fn dimension(arguments: &[Datum]) -> Option<Dimension> {
    let at = usize::try_from(Int4::of(&arguments[1])).ok()?.checked_sub(1)?;
    shown_dimensions(&arguments[0]).get(at).copied()
}

const ARRAY_LENGTH: Kernel =
    Kernel::scalar(|arguments, _| Ok(number(dimension(arguments).map(|one| one.length))));
const ARRAY_LOWER: Kernel =
    Kernel::scalar(|arguments, _| Ok(number(dimension(arguments).map(|one| one.lower))));
const ARRAY_UPPER: Kernel =
    Kernel::scalar(|arguments, _| Ok(number(dimension(arguments).map(Dimension::upper))));
const ARRAY_CARDINALITY: Kernel =
    Kernel::scalar(|arguments, _| Ok(Datum::Int4(strict_array(&arguments[0]).len() as i32)));
const ARRAY_NDIMS: Kernel = Kernel::scalar(|arguments, _| {
    let dimensions = shown_dimensions(&arguments[0]).len() as i32;
    Ok(number((dimensions > 0).then_some(dimensions)))
});
const ARRAY_DIMS: Kernel = Kernel::scalar(|arguments, _| {
    let dimensions = shown_dimensions(&arguments[0]);
    let shown = dimensions.iter().map(|one| format!("[{}:{}]", one.lower, one.upper()));
    let shown: String = shown.collect();
    Ok(if shown.is_empty() { Datum::Null } else { Datum::text(&shown) })
});

/// Whether some element equals the `wanted` element of another array. Charges one step per element.
fn has(elements: &Column, wanted: (&Column, usize), meter: &Meter) -> Result<bool> {
    meter.spend(elements.len())?;
    let (column, row) = wanted;
    Ok((0..elements.len())
        .any(|at| !elements.is_null(at) && elements.compare(at, column, row).is_eq()))
}

fn contains(whole: &Array, part: &Array, meter: &Meter) -> Result<bool> {
    for row in 0..part.len() {
        if part.elements().is_null(row) || !has(whole.elements(), (part.elements(), row), meter)? {
            return Ok(false);
        }
    }
    Ok(true)
}

const ARRAYCONTAINS: Kernel = Kernel::scalar(|arguments, cx| {
    contains(strict_array(&arguments[0]), strict_array(&arguments[1]), &cx.meter).map(Datum::Bool)
});
const ARRAYCONTAINED: Kernel = Kernel::scalar(|arguments, cx| {
    contains(strict_array(&arguments[1]), strict_array(&arguments[0]), &cx.meter).map(Datum::Bool)
});
const ARRAYOVERLAP: Kernel = Kernel::scalar(|arguments, cx| {
    let (a, b) = (strict_array(&arguments[0]), strict_array(&arguments[1]));
    for row in 0..b.len() {
        if !b.elements().is_null(row) && has(a.elements(), (b.elements(), row), &cx.meter)? {
            return Ok(Datum::Bool(true));
        }
    }
    Ok(Datum::Bool(false))
});

const ARRAY_LARGER: Kernel = Kernel::scalar(|arguments, _| {
    let is_larger = strict_array(&arguments[0]).compare(strict_array(&arguments[1])).is_ge();
    Ok(arguments[usize::from(!is_larger)].clone())
});
const ARRAY_SMALLER: Kernel = Kernel::scalar(|arguments, _| {
    let is_smaller = strict_array(&arguments[0]).compare(strict_array(&arguments[1])).is_le();
    Ok(arguments[usize::from(!is_smaller)].clone())
});

/// `array_position(array, element[, first])`.
const ARRAY_POSITION: Kernel = Kernel::scalar(|arguments, _| {
    let Some(whole) = array(&arguments[0]) else { return Ok(Datum::Null) };
    let first = match arguments.get(2) {
        None => i32::MIN,
        Some(Datum::Null) => {
            let message = "initial position must not be null";
            return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message));
        }
        Some(first) => Int4::of(first),
    };
    let found = matching_subscripts(whole, &arguments[1])?.find(|at| *at >= first);
    Ok(number(found))
});

const ARRAY_POSITIONS: Kernel = Kernel::scalar(|arguments, _| {
    let Some(whole) = array(&arguments[0]) else { return Ok(Datum::Null) };
    let found: Vec<Datum> = matching_subscripts(whole, &arguments[1])?.map(Datum::Int4).collect();
    Ok(array_datum(Array::of(TypeId::INT4_ARRAY, &found)))
});

/// The subscripts of elements that are not distinct from a value.
fn matching_subscripts<'a>(
    whole: &'a Array,
    wanted: &'a Datum,
) -> Result<impl Iterator<Item = i32> + 'a> {
    if whole.dimensions().len() > 1 {
        let message = "searching for elements in multidimensional arrays is not supported";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let lower = whole.dimensions().first().map_or(1, |dimension| dimension.lower);
    let places = (lower..=i32::MAX).zip(0..whole.len());
    Ok(places.filter(|(_, row)| is_same(whole.elements(), *row, wanted)).map(|(at, _)| at))
}

/// Whether an element is not distinct from a value.
pub(super) fn is_same(elements: &Column, row: usize, wanted: &Datum) -> bool {
    elements.value(row).compare(wanted.into()).is_eq()
}

/// `width_bucket(value, thresholds)`: the number of sorted thresholds that the value has reached.
const WIDTH_BUCKET_ARRAY: Kernel = Kernel::scalar(|arguments, _| {
    let thresholds = strict_array(&arguments[1]);
    if thresholds.dimensions().len() > 1 {
        let message = "thresholds must be one-dimensional array";
        return Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message));
    }
    if thresholds.elements().nulls().any() {
        let message = "thresholds array must not contain NULLs";
        return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message));
    }
    let (mut from, mut to) = (0, thresholds.len());
    while from < to {
        let middle = usize::midpoint(from, to);
        let order = thresholds.elements().value(middle).compare((&arguments[0]).into());
        if order.is_gt() { to = middle } else { from = middle + 1 }
    }
    Ok(Datum::Int4(from as i32))
});

/// `array_to_string(array, separator[, null])`.
const ARRAY_TO_TEXT: Kernel = Kernel::scalar(|arguments, cx| {
    let (Some(whole), false) = (array(&arguments[0]), arguments[1].is_null()) else {
        return Ok(Datum::Null);
    };
    let null = arguments.get(2).filter(|null| !null.is_null());
    joined(whole, Text::of(&arguments[1]), null.map(Text::of), cx)
});

fn joined(whole: &Array, separator: &str, null: Option<&str>, cx: &EvalContext) -> Result<Datum> {
    let mut out = String::new();
    let mut is_first = true;
    for row in 0..whole.len() {
        let value = whole.elements().value(row);
        if value.is_null() && null.is_none() {
            continue;
        }
        if !std::mem::take(&mut is_first) {
            out.push_str(separator);
        }
        match null {
            Some(null) if value.is_null() => out.push_str(null),
            _ => format::write_text(value, &cx.format, &mut out),
        }
        cx.meter.afford(out.len())?;
    }
    Ok(Datum::text(&out))
}

/// `string_to_array(text, separator[, null])`: without a separator, character by character.
const TEXT_TO_ARRAY: Kernel = Kernel::scalar(|arguments, _| {
    if arguments[0].is_null() {
        return Ok(Datum::Null);
    }
    let text = Text::of(&arguments[0]);
    let null = arguments.get(2).filter(|null| !null.is_null()).map(Text::of);
    let mut elements = Column::new(TypeId::TEXT);
    let mut push = |part: &str| {
        if null == Some(part) { elements.push_null() } else { elements.push_str(part) }
    };
    match arguments[1].as_str() {
        _ if text.is_empty() => {}
        None => text.chars().for_each(|c| push(c.encode_utf8(&mut [0; 4]))),
        Some("") => push(text),
        Some(separator) => text.split(separator).for_each(push),
    }
    Ok(array_datum(Array::list(TypeId::TEXT_ARRAY, elements)))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("string_to_array(text, text, text)", TEXT_TO_ARRAY),
    function("array_to_string(anyarray, text, text)", ARRAY_TO_TEXT),
    function("array_ne(anyarray, anyarray)", ARRAY_NE),
    function("array_lt(anyarray, anyarray)", ARRAY_LT),
    function("array_gt(anyarray, anyarray)", ARRAY_GT),
    function("array_le(anyarray, anyarray)", ARRAY_LE),
    function("string_to_array(text, text)", TEXT_TO_ARRAY),
    function("array_to_string(anyarray, text)", ARRAY_TO_TEXT),
    function("array_ge(anyarray, anyarray)", ARRAY_GE),
    function("array_larger(anyarray, anyarray)", ARRAY_LARGER),
    function("array_smaller(anyarray, anyarray)", ARRAY_SMALLER),
    function("oidvectorne(oidvector, oidvector)", ARRAY_NE),
    function("oidvectorlt(oidvector, oidvector)", ARRAY_LT),
    function("oidvectorle(oidvector, oidvector)", ARRAY_LE),
    function("oidvectoreq(oidvector, oidvector)", ARRAY_EQ),
    function("oidvectorge(oidvector, oidvector)", ARRAY_GE),
    function("oidvectorgt(oidvector, oidvector)", ARRAY_GT),
    function("array_eq(anyarray, anyarray)", ARRAY_EQ),
    function("array_dims(anyarray)", ARRAY_DIMS),
    function("array_ndims(anyarray)", ARRAY_NDIMS.in_constant_time()),
    function("array_lower(anyarray, int4)", ARRAY_LOWER.in_constant_time()),
    function("array_upper(anyarray, int4)", ARRAY_UPPER.in_constant_time()),
    function("array_length(anyarray, int4)", ARRAY_LENGTH.in_constant_time()),
    function("arrayoverlap(anyarray, anyarray)", ARRAYOVERLAP),
    function("arraycontains(anyarray, anyarray)", ARRAYCONTAINS),
    function("arraycontained(anyarray, anyarray)", ARRAYCONTAINED),
    function("cardinality(anyarray)", ARRAY_CARDINALITY.in_constant_time()),
    function("width_bucket(anycompatible, anycompatiblearray)", WIDTH_BUCKET_ARRAY),
    function("array_position(anycompatiblearray, anycompatible)", ARRAY_POSITION),
    function("array_position(anycompatiblearray, anycompatible, int4)", ARRAY_POSITION),
    function("array_positions(anycompatiblearray, anycompatible)", ARRAY_POSITIONS),
    set_function("string_to_table(text, text)", |types, of, cx| super::sets::elements(TEXT_TO_ARRAY, types, of, cx)),
    set_function("string_to_table(text, text, text)", |types, of, cx| super::sets::elements(TEXT_TO_ARRAY, types, of, cx)),
];
