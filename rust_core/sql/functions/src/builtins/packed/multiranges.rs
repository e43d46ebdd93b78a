//! The functions of multiranges. Those that depend only on the outermost bounds are in `ranges`.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::format::multirange::{Spans, pack, spans_of};
use phantom_types::format::range::Cut;
use phantom_types::format::{multirange, range};
use phantom_types::packed::bytes_of;
use phantom_types::{Column, Datum, TypeId};

use super::ranges::{self, point};
use crate::Kernel;
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::sets::{MaterializedRows, RowsFn};

/// The intersection of two sorted lists of spans.
fn shared(mut left: &[[Cut; 2]], mut right: &[[Cut; 2]]) -> Spans {
    let mut spans = Vec::new();
    while let (Some([a, b]), Some([c, d])) = (left.first(), right.first()) {
        if c.max(a) < b.min(d) {
            spans.push([c.max(a).clone(), b.min(d).clone()]);
        }
        if b < d {
            left = &left[1..];
        } else {
            right = &right[1..];
        }
    }
    spans
}

/// The gaps of a range or a multirange. The first and the last one may be empty.
fn gaps(value: &Datum) -> Spans {
    let [mut start, end] = point(&Datum::Null);
    let mut gaps = Vec::new();
    for [lower, upper] in spans_of(value) {
        gaps.push([start, lower]);
        start = upper;
    }
    gaps.push([start, end]);
    gaps
}

fn contains(outer: &Datum, inner: &[[Cut; 2]]) -> Datum {
    let member = if let Datum::Packed(ty, _) = outer { ty.member_range() } else { None };
    let (Some(member), [[lower, upper]]) = (member, inner) else {
        return Datum::Bool(shared(inner, &gaps(outer)).is_empty());
    };

    // Only the first range that reaches the span's end can contain it, so few are decoded.
    let ranges = multirange::ranges(bytes_of(outer));
    let at = ranges
        .partition_point(|bytes| range::unpack(member, bytes).is_some_and(|[_, end]| end < *upper));
    let candidate = ranges.get(at).and_then(|bytes| range::unpack(member, bytes));
    Datum::Bool(candidate.is_some_and(|[start, _]| start <= *lower))
}

/// The union of ranges and multiranges.
pub(super) fn union(ty: TypeId, values: &[Datum]) -> Result<Datum> {
    pack(ty, values.iter().flat_map(spans_of).collect())
}

/// The intersection of two ranges, or of two multiranges.
pub(super) fn intersection(ty: TypeId, pair: &[Datum]) -> Result<Datum> {
    let mut spans = shared(&spans_of(&pair[0]), &spans_of(&pair[1]));
    if ty.is_range() { range::pack(ty, spans.pop()) } else { pack(ty, spans) }
}

kernels! {
    OVERLAPS = |arguments, _| Ok(Datum::Bool(!shared(&spans_of(&arguments[0]), &spans_of(&arguments[1])).is_empty()));
    CONTAINS = |arguments, _| Ok(contains(&arguments[0], &spans_of(&arguments[1])));
    CONTAINED_BY = |arguments, _| Ok(contains(&arguments[1], &spans_of(&arguments[0])));
    CONTAINS_ELEM = |arguments, _| Ok(contains(&arguments[0], &[point(&arguments[1])]));
    ELEM_CONTAINED_BY = |arguments, _| Ok(contains(&arguments[1], &[point(&arguments[0])]));
}

const UNION: Kernel = Kernel::typed(|ty, arguments, _| union(ty, arguments));
const INTERSECT: Kernel = Kernel::typed(|ty, arguments, _| intersection(ty, arguments));
const MINUS: Kernel = Kernel::typed(|ty, arguments, _| {
    pack(ty, shared(&spans_of(&arguments[0]), &gaps(&arguments[1])))
});
const MERGE: Kernel =
    Kernel::typed(|ty, arguments, _| range::pack(ty, ranges::bounds(&arguments[0])));

const CONSTRUCTOR: Kernel = Kernel::typed(|ty, arguments, _| {
    let [Datum::Array(array)] = arguments else { return union(ty, arguments) };
    if array.dimensions().len() > 1 {
        let message = "multiranges cannot be constructed from multidimensional arrays";
        return Err(Error::new(sqlstate::CARDINALITY_VIOLATION, message));
    }
    if array.elements().nulls().any() {
        let message = "multirange values cannot contain null members";
        return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message));
    }
    pack(ty, (0..array.len()).flat_map(|at| spans_of(&array.elements().datum(at))).collect())
});

const UNNEST: RowsFn = |types, arguments, _| {
    let mut rows = Column::new(types[0]);
    for range in multirange::ranges(bytes_of(&arguments[0])) {
        rows.push(&Datum::packed(types[0], range));
    }
    Ok(MaterializedRows::of(vec![rows]))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("datemultirange()", CONSTRUCTOR),
    function("datemultirange(daterange)", CONSTRUCTOR),
    function("datemultirange(daterange[])", CONSTRUCTOR),
    function("int4multirange()", CONSTRUCTOR),
    function("int4multirange(int4range)", CONSTRUCTOR),
    function("int4multirange(int4range[])", CONSTRUCTOR),
    function("int8multirange()", CONSTRUCTOR),
    function("int8multirange(int8range)", CONSTRUCTOR),
    function("int8multirange(int8range[])", CONSTRUCTOR),
    function("multirange(anyrange)", CONSTRUCTOR),
    function("nummultirange()", CONSTRUCTOR),
    function("nummultirange(numrange)", CONSTRUCTOR),
    function("nummultirange(numrange[])", CONSTRUCTOR),
    function("tsmultirange()", CONSTRUCTOR),
    function("tsmultirange(tsrange)", CONSTRUCTOR),
    function("tsmultirange(tsrange[])", CONSTRUCTOR),
    function("tstzmultirange()", CONSTRUCTOR),
    function("tstzmultirange(tstzrange)", CONSTRUCTOR),
    function("tstzmultirange(tstzrange[])", CONSTRUCTOR),
    function("multirange_eq(anymultirange, anymultirange)", super::EQ),
    function("multirange_ne(anymultirange, anymultirange)", super::NE),
    function("multirange_lt(anymultirange, anymultirange)", super::LT),
    function("multirange_le(anymultirange, anymultirange)", super::LE),
    function("multirange_gt(anymultirange, anymultirange)", super::GT),
    function("multirange_ge(anymultirange, anymultirange)", super::GE),
    function("multirange_cmp(anymultirange, anymultirange)", super::CMP),
    function("lower(anymultirange)", ranges::LOWER),
    function("upper(anymultirange)", ranges::UPPER),
    function("isempty(anymultirange)", ranges::EMPTY),
    function("lower_inc(anymultirange)", ranges::LOWER_INC),
    function("upper_inc(anymultirange)", ranges::UPPER_INC),
    function("lower_inf(anymultirange)", ranges::LOWER_INF),
    function("upper_inf(anymultirange)", ranges::UPPER_INF),
    function("multirange_adjacent_multirange(anymultirange, anymultirange)", ranges::ADJACENT),
    function("multirange_adjacent_range(anymultirange, anyrange)", ranges::ADJACENT),
    function("range_adjacent_multirange(anyrange, anymultirange)", ranges::ADJACENT),
    function("multirange_before_multirange(anymultirange, anymultirange)", ranges::BEFORE),
    function("multirange_before_range(anymultirange, anyrange)", ranges::BEFORE),
    function("range_before_multirange(anyrange, anymultirange)", ranges::BEFORE),
    function("multirange_after_multirange(anymultirange, anymultirange)", ranges::AFTER),
    function("multirange_after_range(anymultirange, anyrange)", ranges::AFTER),
    function("range_after_multirange(anyrange, anymultirange)", ranges::AFTER),
    function("multirange_overleft_multirange(anymultirange, anymultirange)", ranges::OVERLEFT),
    function("multirange_overleft_range(anymultirange, anyrange)", ranges::OVERLEFT),
    function("range_overleft_multirange(anyrange, anymultirange)", ranges::OVERLEFT),
    function("multirange_overright_multirange(anymultirange, anymultirange)", ranges::OVERRIGHT),
    function("multirange_overright_range(anymultirange, anyrange)", ranges::OVERRIGHT),
    function("range_overright_multirange(anyrange, anymultirange)", ranges::OVERRIGHT),
    function("multirange_overlaps_multirange(anymultirange, anymultirange)", OVERLAPS),
    function("multirange_overlaps_range(anymultirange, anyrange)", OVERLAPS),
    function("range_overlaps_multirange(anyrange, anymultirange)", OVERLAPS),
    function("multirange_contains_multirange(anymultirange, anymultirange)", CONTAINS),
    function("multirange_contains_range(anymultirange, anyrange)", CONTAINS),
    function("range_contains_multirange(anyrange, anymultirange)", CONTAINS),
    function("multirange_contained_by_multirange(anymultirange, anymultirange)", CONTAINED_BY),
    function("multirange_contained_by_range(anymultirange, anyrange)", CONTAINED_BY),
    function("range_contained_by_multirange(anyrange, anymultirange)", CONTAINED_BY),
    function("multirange_contains_elem(anymultirange, anyelement)", CONTAINS_ELEM),
    function("elem_contained_by_multirange(anyelement, anymultirange)", ELEM_CONTAINED_BY),
    function("multirange_union(anymultirange, anymultirange)", UNION),
    function("multirange_intersect(anymultirange, anymultirange)", INTERSECT),
    function("multirange_minus(anymultirange, anymultirange)", MINUS),
    function("range_merge(anymultirange)", MERGE),
    set_function("unnest(anymultirange)", UNNEST),
];
