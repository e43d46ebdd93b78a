//! Functions that reorder the *items* of an array: the slices along its first dimension.

use std::cmp::Ordering;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Array, Datum, Dimension, EvalContext};

use super::strict_array;
use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Bool, Int4, Kind};
use crate::builtins::random::up_to;

fn items(array: &Array) -> Vec<usize> {
    (0..array.dimensions().first().map_or(0, |dimension| dimension.length as usize)).collect()
}

/// The positions of an item's elements.
fn elements_of(array: &Array, item: usize) -> std::ops::Range<usize> {
    let width = array.len() / array.dimensions()[0].length as usize;
    item * width..(item + 1) * width
}

/// The array of some items. Its lower bound is `lower`, or else unchanged.
fn picked(array: &Array, items: &[usize], lower: Option<i32>) -> Result<Datum> {
    if items.is_empty() {
        return Ok(Datum::Array(Array::empty(array.ty()).into()));
    }
    let rows: Vec<u32> =
        items.iter().flat_map(|item| elements_of(array, *item)).map(|row| row as u32).collect();
    let mut dimensions = array.dimensions().to_vec();
    dimensions[0] =
        Dimension { length: items.len() as i32, lower: lower.unwrap_or(dimensions[0].lower) };
    Ok(Datum::Array(Array::new(array.ty(), dimensions, array.elements().gather(&rows))?.into()))
}

fn shuffled(array: &Array, cx: &EvalContext) -> Vec<usize> {
    let mut items = items(array);
    for at in 1..items.len() {
        items.swap(at, up_to(at as u64, cx) as usize);
    }
    items
}

fn sample(array: &Array, count: i32, cx: &EvalContext) -> Result<Datum> {
    let items = shuffled(array, cx);
    let Some(sample) = usize::try_from(count).ok().and_then(|length| items.get(..length)) else {
        let message = format!("sample size must be between 0 and {}", items.len());
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
    };
    picked(array, sample, Some(1))
}

/// `array_sort(array[, descending[, nulls_first]])`
fn sorted(arguments: &[Datum]) -> Result<Datum> {
    let array = strict_array(&arguments[0]);
    let values = array.elements();
    let is_descending = arguments.get(1).is_some_and(Bool::of);
    let has_nulls_first = arguments.get(2).map_or(is_descending, Bool::of);
    let mut items = items(array);
    if items.len() > 1 && !values.ty().has_order() {
        let message =
            format!("could not identify a comparison function for type {}", values.ty().sql_name());
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }

    items.sort_by(|a, b| {
        let pairs = elements_of(array, *a).zip(elements_of(array, *b));
        let difference =
            pairs.map(|(a, b)| values.compare(a, values, b)).find(|order| order.is_ne());
        let order = difference.unwrap_or(Ordering::Equal);
        let has_null = array.dimensions().len() == 1 && (values.is_null(*a) || values.is_null(*b));
        let is_reversed = if has_null { has_nulls_first } else { is_descending };
        if is_reversed { order.reverse() } else { order }
    });
    picked(array, &items, None)
}

kernels! {
    REVERSE = |arguments, _| {
        let mut items = items(strict_array(&arguments[0]));
        items.reverse();
        picked(strict_array(&arguments[0]), &items, None)
    };
    SHUFFLE = |arguments, cx| picked(strict_array(&arguments[0]), &shuffled(strict_array(&arguments[0]), cx), None);
    SAMPLE = |arguments, cx| sample(strict_array(&arguments[0]), Int4::of(&arguments[1]), cx);
    SORT = |arguments, _| sorted(arguments);
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("array_reverse(anyarray) -> anyarray", REVERSE).oid(9247).yielding(),
    function("array_shuffle(anyarray) -> anyarray volatile", SHUFFLE).oid(9248).yielding(),
    function("array_sample(anyarray, int4) -> anyarray volatile", SAMPLE).oid(9249).yielding(),
    function("array_sort(anyarray) -> anyarray", SORT).oid(9250).yielding().collated("string comparison"),
    function("array_sort(array anyarray, descending bool) -> anyarray", SORT).oid(9251).yielding().collated("string comparison"),
    function("array_sort(array anyarray, descending bool, nulls_first bool) -> anyarray", SORT).oid(9252).yielding().collated("string comparison"),
];
