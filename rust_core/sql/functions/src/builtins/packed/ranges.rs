//! The functions of ranges.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::Datum;
use phantom_types::format::range::{Bounds, Cut, pack, unpack};

use crate::Kernel;
use crate::builtins::definition::{Function, function};

/// The bounds of a range, or the outermost ones of a multirange.
pub(super) fn bounds(range: &Datum) -> Bounds {
    let Datum::Packed(ty, bytes) = range else { panic!("expected a range, got {range:?}") };
    let Some(member) = ty.member_range() else { return unpack(*ty, bytes) };
    let ranges = phantom_types::format::multirange::ranges(bytes);
    let [lower, _] = unpack(member, ranges.first()?)?;
    let [_, upper] = unpack(member, ranges.last()?)?;
    Some([lower, upper])
}

/// A test that is false for an empty range.
fn one(range: &Datum, test: impl FnOnce([Cut; 2]) -> bool) -> Datum {
    Datum::Bool(bounds(range).is_some_and(test))
}

/// A test that is false if either range is empty.
fn both(ranges: &[Datum], test: fn([Cut; 2], [Cut; 2]) -> bool) -> Datum {
    one(&ranges[0], |a| bounds(&ranges[1]).is_some_and(|b| test(a, b)))
}

fn contains(outer: &Datum, inner: Bounds) -> Datum {
    inner.map_or(Datum::Bool(true), |b| one(outer, |a| a[0] <= b[0] && b[1] <= a[1]))
}

pub(super) fn point(value: &Datum) -> [Cut; 2] {
    [false, true].map(|is_after| Cut { value: value.clone(), is_after })
}

fn not_contiguous(operation: &str) -> Error {
    Error::new(
        sqlstate::DATA_EXCEPTION,
        format!("result of range {operation} would not be contiguous"),
    )
}

fn merged(ranges: &[Datum], fills_gap: bool) -> Result<Bounds> {
    Ok(match (bounds(&ranges[0]), bounds(&ranges[1])) {
        (Some(a), Some(b)) if !fills_gap && (a[1] < b[0] || b[1] < a[0]) => {
            return Err(not_contiguous("union"));
        }
        (Some([a, b]), Some([c, d])) => Some([c.min(a), b.max(d)]),
        (a, b) => a.or(b),
    })
}

kernels! {
    LOWER = |arguments, _| Ok(bounds(&arguments[0]).map_or(Datum::Null, |[lower, _]| lower.value));
    UPPER = |arguments, _| Ok(bounds(&arguments[0]).map_or(Datum::Null, |[_, upper]| upper.value));
    EMPTY = |arguments, _| Ok(Datum::Bool(bounds(&arguments[0]).is_none()));
    LOWER_INC = |arguments, _| Ok(one(&arguments[0], |a| a[0].is_inclusive(false)));
    UPPER_INC = |arguments, _| Ok(one(&arguments[0], |a| a[1].is_inclusive(true)));
    LOWER_INF = |arguments, _| Ok(one(&arguments[0], |a| a[0].value.is_null()));
    UPPER_INF = |arguments, _| Ok(one(&arguments[0], |a| a[1].value.is_null()));
    OVERLAPS = |arguments, _| Ok(both(arguments, |a, b| a[0] < b[1] && b[0] < a[1]));
    ADJACENT = |arguments, _| Ok(both(arguments, |a, b| a[1] == b[0] || b[1] == a[0]));
    BEFORE = |arguments, _| Ok(both(arguments, |a, b| a[1] <= b[0]));
    AFTER = |arguments, _| Ok(both(arguments, |a, b| b[1] <= a[0]));
    OVERLEFT = |arguments, _| Ok(both(arguments, |a, b| a[1] <= b[1]));
    OVERRIGHT = |arguments, _| Ok(both(arguments, |a, b| a[0] >= b[0]));
    CONTAINS = |arguments, _| Ok(contains(&arguments[0], bounds(&arguments[1])));
    CONTAINED_BY = |arguments, _| Ok(contains(&arguments[1], bounds(&arguments[0])));
    CONTAINS_ELEM = |arguments, _| Ok(contains(&arguments[0], Some(point(&arguments[1]))));
    ELEM_CONTAINED_BY_RANGE = |arguments, _| Ok(contains(&arguments[1], Some(point(&arguments[0]))));
}

const UNION: Kernel = Kernel::typed(|ty, arguments, _| pack(ty, merged(arguments, false)?));
pub(crate) const MERGE: Kernel =
    Kernel::typed(|ty, arguments, _| pack(ty, merged(arguments, true)?));

const INTERSECT: Kernel = Kernel::typed(|ty, arguments, _| {
    let shared = bounds(&arguments[0])
        .zip(bounds(&arguments[1]))
        .map(|([a, b], [c, d])| [c.max(a), b.min(d)]);
    pack(ty, shared.filter(|[lower, upper]| lower < upper))
});

const MINUS: Kernel = Kernel::typed(|ty, arguments, _| {
    let Some(([a, b], [c, d])) = bounds(&arguments[0]).zip(bounds(&arguments[1])) else {
        return Ok(arguments[0].clone());
    };
    match (a < c, d < b) {
        (true, true) => Err(not_contiguous("difference")),
        (true, false) => pack(ty, Some([a, b.min(c)])),
        (false, true) => pack(ty, Some([d.max(a), b])),
        (false, false) => pack(ty, None),
    }
});

const CONSTRUCTOR: Kernel = Kernel::typed(|ty, arguments, _| {
    let message = "range constructor flags argument must not be null";
    let flags = arguments
        .get(2)
        .map_or(Some("[)"), Datum::as_str)
        .ok_or_else(|| Error::new(sqlstate::DATA_EXCEPTION, message))?;
    let &[open @ (b'[' | b'('), close @ (b']' | b')')] = flags.as_bytes() else {
        return Err(Error::new(sqlstate::SYNTAX_ERROR, "invalid range bound flags")
            .with_hint("Valid values are \"[]\", \"[)\", \"(]\", and \"()\"."));
    };
    pack(
        ty,
        Some([
            Cut::new(arguments[0].clone(), false, open == b'['),
            Cut::new(arguments[1].clone(), true, close == b']'),
        ]),
    )
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("int4range(int4, int4)", CONSTRUCTOR),
    function("int4range(int4, int4, text)", CONSTRUCTOR),
    function("numrange(numeric, numeric)", CONSTRUCTOR),
    function("numrange(numeric, numeric, text)", CONSTRUCTOR),
    function("lower(anyrange)", LOWER),
    function("upper(anyrange)", UPPER),
    function("isempty(anyrange)", EMPTY),
    function("lower_inc(anyrange)", LOWER_INC),
    function("upper_inc(anyrange)", UPPER_INC),
    function("lower_inf(anyrange)", LOWER_INF),
    function("upper_inf(anyrange)", UPPER_INF),
    function("range_eq(anyrange, anyrange)", super::EQ),
    function("range_ne(anyrange, anyrange)", super::NE),
    function("range_overlaps(anyrange, anyrange)", OVERLAPS),
    function("range_contains_elem(anyrange, anyelement)", CONTAINS_ELEM),
    function("range_contains(anyrange, anyrange)", CONTAINS),
    function("elem_contained_by_range(anyelement, anyrange)", ELEM_CONTAINED_BY_RANGE),
    function("range_contained_by(anyrange, anyrange)", CONTAINED_BY),
    function("range_adjacent(anyrange, anyrange)", ADJACENT),
    function("range_before(anyrange, anyrange)", BEFORE),
    function("range_after(anyrange, anyrange)", AFTER),
    function("range_overleft(anyrange, anyrange)", OVERLEFT),
    function("range_overright(anyrange, anyrange)", OVERRIGHT),
    function("range_union(anyrange, anyrange)", UNION),
    function("range_intersect(anyrange, anyrange)", INTERSECT),
    function("range_minus(anyrange, anyrange)", MINUS),
    function("range_cmp(anyrange, anyrange)", super::CMP),
    function("range_lt(anyrange, anyrange)", super::LT),
    function("range_le(anyrange, anyrange)", super::LE),
    function("range_ge(anyrange, anyrange)", super::GE),
    function("range_gt(anyrange, anyrange)", super::GT),
    function("tsrange(timestamp, timestamp)", CONSTRUCTOR),
    function("tsrange(timestamp, timestamp, text)", CONSTRUCTOR),
    function("tstzrange(timestamptz, timestamptz)", CONSTRUCTOR),
    function("tstzrange(timestamptz, timestamptz, text)", CONSTRUCTOR),
    function("daterange(date, date)", CONSTRUCTOR),
    function("daterange(date, date, text)", CONSTRUCTOR),
    function("int8range(int8, int8)", CONSTRUCTOR),
    function("int8range(int8, int8, text)", CONSTRUCTOR),
    function("range_merge(anyrange, anyrange)", MERGE),
];
