//! Procedures of ranges.

use super::{Procedure, immutable, loose};
use crate::TypeId as T;
use crate::catalog::Volatility::Immutable;
use crate::functions::packed::{self, ranges};

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    loose(3840, "int4range", (&[T::INT4, T::INT4], T::INT4RANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3841, "int4range", (&[T::INT4, T::INT4, T::TEXT], T::INT4RANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3844, "numrange", (&[T::NUMERIC, T::NUMERIC], T::NUMRANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3845, "numrange", (&[T::NUMERIC, T::NUMERIC, T::TEXT], T::NUMRANGE), (Immutable, ranges::CONSTRUCTOR)),
    immutable(3848, "lower", &[T::ANYRANGE], T::ANYELEMENT, ranges::LOWER),
    immutable(3849, "upper", &[T::ANYRANGE], T::ANYELEMENT, ranges::UPPER),
    immutable(3850, "isempty", &[T::ANYRANGE], T::BOOL, ranges::EMPTY),
    immutable(3851, "lower_inc", &[T::ANYRANGE], T::BOOL, ranges::LOWER_INC),
    immutable(3852, "upper_inc", &[T::ANYRANGE], T::BOOL, ranges::UPPER_INC),
    immutable(3853, "lower_inf", &[T::ANYRANGE], T::BOOL, ranges::LOWER_INF),
    immutable(3854, "upper_inf", &[T::ANYRANGE], T::BOOL, ranges::UPPER_INF),
    immutable(3855, "range_eq", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, packed::EQ),
    immutable(3856, "range_ne", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, packed::NE),
    immutable(3857, "range_overlaps", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, ranges::OVERLAPS),
    immutable(3858, "range_contains_elem", &[T::ANYRANGE, T::ANYELEMENT], T::BOOL, ranges::CONTAINS_ELEM),
    immutable(3859, "range_contains", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, ranges::CONTAINS),
    immutable(3860, "elem_contained_by_range", &[T::ANYELEMENT, T::ANYRANGE], T::BOOL, ranges::ELEM_CONTAINED_BY_RANGE),
    immutable(3861, "range_contained_by", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, ranges::CONTAINED_BY),
    immutable(3862, "range_adjacent", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, ranges::ADJACENT),
    immutable(3863, "range_before", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, ranges::BEFORE),
    immutable(3864, "range_after", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, ranges::AFTER),
    immutable(3865, "range_overleft", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, ranges::OVERLEFT),
    immutable(3866, "range_overright", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, ranges::OVERRIGHT),
    immutable(3867, "range_union", &[T::ANYRANGE, T::ANYRANGE], T::ANYRANGE, ranges::UNION),
    immutable(3868, "range_intersect", &[T::ANYRANGE, T::ANYRANGE], T::ANYRANGE, ranges::INTERSECT),
    immutable(3869, "range_minus", &[T::ANYRANGE, T::ANYRANGE], T::ANYRANGE, ranges::MINUS),
    immutable(3870, "range_cmp", &[T::ANYRANGE, T::ANYRANGE], T::INT4, packed::CMP),
    immutable(3871, "range_lt", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, packed::LT),
    immutable(3872, "range_le", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, packed::LE),
    immutable(3873, "range_ge", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, packed::GE),
    immutable(3874, "range_gt", &[T::ANYRANGE, T::ANYRANGE], T::BOOL, packed::GT),
    loose(3933, "tsrange", (&[T::TIMESTAMP, T::TIMESTAMP], T::TSRANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3934, "tsrange", (&[T::TIMESTAMP, T::TIMESTAMP, T::TEXT], T::TSRANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3937, "tstzrange", (&[T::TIMESTAMPTZ, T::TIMESTAMPTZ], T::TSTZRANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3938, "tstzrange", (&[T::TIMESTAMPTZ, T::TIMESTAMPTZ, T::TEXT], T::TSTZRANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3941, "daterange", (&[T::DATE, T::DATE], T::DATERANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3942, "daterange", (&[T::DATE, T::DATE, T::TEXT], T::DATERANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3945, "int8range", (&[T::INT8, T::INT8], T::INT8RANGE), (Immutable, ranges::CONSTRUCTOR)),
    loose(3946, "int8range", (&[T::INT8, T::INT8, T::TEXT], T::INT8RANGE), (Immutable, ranges::CONSTRUCTOR)),
    immutable(4057, "range_merge", &[T::ANYRANGE, T::ANYRANGE], T::ANYRANGE, ranges::MERGE),
];
