//! Procedures of arrays.

use super::{Procedure, immutable, loose, stable};
use crate::TypeId as T;
use crate::catalog::Volatility::{Immutable, Stable};
use crate::catalog::array_casts;
use crate::functions::arrays::{self, build, percentile};

const ARRAYS: &[T] = &[T::ANYARRAY, T::ANYARRAY];
const VECTORS: &[T] = &[T::OIDVECTOR, T::OIDVECTOR];

/// Makes the last argument of `procedure` variadic.
const fn variadic(procedure: Procedure, ty: T) -> Procedure {
    Procedure { variadic: Some(ty), ..procedure }
}

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    loose(376, "string_to_array", (&[T::TEXT, T::TEXT, T::TEXT], T::TEXT_ARRAY), (Immutable, arrays::TEXT_TO_ARRAY)),
    loose(crate::catalog::ARRAY_APPEND, "array_append", (&[T::ANYCOMPATIBLEARRAY, T::ANYCOMPATIBLE], T::ANYCOMPATIBLEARRAY), (Immutable, build::ARRAY_APPEND)),
    loose(379, "array_prepend", (&[T::ANYCOMPATIBLE, T::ANYCOMPATIBLEARRAY], T::ANYCOMPATIBLEARRAY), (Immutable, build::ARRAY_PREPEND)),
    loose(383, "array_cat", (&[T::ANYCOMPATIBLEARRAY, T::ANYCOMPATIBLEARRAY], T::ANYCOMPATIBLEARRAY), (Immutable, build::ARRAY_CAT)),
    loose(384, "array_to_string", (&[T::ANYARRAY, T::TEXT, T::TEXT], T::TEXT), (Stable, arrays::ARRAY_TO_TEXT)),
    immutable(390, "array_ne", ARRAYS, T::BOOL, arrays::ARRAY_NE),
    immutable(391, "array_lt", ARRAYS, T::BOOL, arrays::ARRAY_LT),
    immutable(392, "array_gt", ARRAYS, T::BOOL, arrays::ARRAY_GT),
    immutable(393, "array_le", ARRAYS, T::BOOL, arrays::ARRAY_LE),
    loose(394, "string_to_array", (&[T::TEXT, T::TEXT], T::TEXT_ARRAY), (Immutable, arrays::TEXT_TO_ARRAY)),
    stable(395, "array_to_string", &[T::ANYARRAY, T::TEXT], T::TEXT, arrays::ARRAY_TO_TEXT),
    immutable(396, "array_ge", ARRAYS, T::BOOL, arrays::ARRAY_GE),
    immutable(515, "array_larger", ARRAYS, T::ANYARRAY, arrays::ARRAY_LARGER),
    immutable(516, "array_smaller", ARRAYS, T::ANYARRAY, arrays::ARRAY_SMALLER),
    immutable(619, "oidvectorne", VECTORS, T::BOOL, arrays::ARRAY_NE),
    immutable(677, "oidvectorlt", VECTORS, T::BOOL, arrays::ARRAY_LT),
    immutable(678, "oidvectorle", VECTORS, T::BOOL, arrays::ARRAY_LE),
    immutable(679, "oidvectoreq", VECTORS, T::BOOL, arrays::ARRAY_EQ),
    immutable(680, "oidvectorge", VECTORS, T::BOOL, arrays::ARRAY_GE),
    immutable(681, "oidvectorgt", VECTORS, T::BOOL, arrays::ARRAY_GT),
    immutable(744, "array_eq", ARRAYS, T::BOOL, arrays::ARRAY_EQ),
    immutable(747, "array_dims", &[T::ANYARRAY], T::TEXT, arrays::ARRAY_DIMS),
    immutable(748, "array_ndims", &[T::ANYARRAY], T::INT4, arrays::ARRAY_NDIMS.in_constant_time()),
    loose(1193, "array_fill", (&[T::ANYELEMENT, T::INT4_ARRAY], T::ANYARRAY), (Immutable, build::ARRAY_FILL)),
    loose(1286, "array_fill", (&[T::ANYELEMENT, T::INT4_ARRAY, T::INT4_ARRAY], T::ANYARRAY), (Immutable, build::ARRAY_FILL)),
    immutable(2091, "array_lower", &[T::ANYARRAY, T::INT4], T::INT4, arrays::ARRAY_LOWER.in_constant_time()),
    immutable(2092, "array_upper", &[T::ANYARRAY, T::INT4], T::INT4, arrays::ARRAY_UPPER.in_constant_time()),
    immutable(2176, "array_length", &[T::ANYARRAY, T::INT4], T::INT4, arrays::ARRAY_LENGTH.in_constant_time()),
    immutable(2747, "arrayoverlap", ARRAYS, T::BOOL, arrays::ARRAYOVERLAP),
    immutable(2748, "arraycontains", ARRAYS, T::BOOL, arrays::ARRAYCONTAINS),
    immutable(2749, "arraycontained", ARRAYS, T::BOOL, arrays::ARRAYCONTAINED),
    loose(3167, "array_remove", (&[T::ANYCOMPATIBLEARRAY, T::ANYCOMPATIBLE], T::ANYCOMPATIBLEARRAY), (Immutable, build::ARRAY_REMOVE)),
    loose(3168, "array_replace", (&[T::ANYCOMPATIBLEARRAY, T::ANYCOMPATIBLE, T::ANYCOMPATIBLE], T::ANYCOMPATIBLEARRAY), (Immutable, build::ARRAY_REPLACE)),
    immutable(3179, "cardinality", &[T::ANYARRAY], T::INT4, arrays::ARRAY_CARDINALITY.in_constant_time()),
    immutable(3218, "width_bucket", &[T::ANYCOMPATIBLE, T::ANYCOMPATIBLEARRAY], T::INT4, arrays::WIDTH_BUCKET_ARRAY),
    loose(3277, "array_position", (&[T::ANYCOMPATIBLEARRAY, T::ANYCOMPATIBLE], T::INT4), (Immutable, arrays::ARRAY_POSITION)),
    loose(3278, "array_position", (&[T::ANYCOMPATIBLEARRAY, T::ANYCOMPATIBLE, T::INT4], T::INT4), (Immutable, arrays::ARRAY_POSITION)),
    loose(3279, "array_positions", (&[T::ANYCOMPATIBLEARRAY, T::ANYCOMPATIBLE], T::INT4_ARRAY), (Immutable, arrays::ARRAY_POSITIONS)),
    immutable(6172, "trim_array", &[T::ANYARRAY, T::INT4], T::ANYARRAY, build::TRIM_ARRAY),
    // Unnamed procedures for constructs that PostgreSQL handles in its grammar or its casts.
    variadic(loose(9020, "", (&[T::ANYNONARRAY], T::ANYARRAY), (Immutable, build::OF_ELEMENTS)), T::ANYNONARRAY),
    variadic(loose(9021, "", (&[T::ANYARRAY], T::ANYARRAY), (Immutable, build::OF_ARRAYS)), T::ANYARRAY),
    variadic(immutable(9022, "", &[T::ANYARRAY, T::INT4], T::ANYELEMENT, build::SUBSCRIPT.in_constant_time()), T::INT4),
    variadic(immutable(9023, "", &[T::ANYARRAY, T::INT4], T::ANYARRAY, build::SLICE), T::INT4),
    stable(9024, "", &[T::ANYARRAY], T::ANYCOMPATIBLEARRAY, array_casts::CAST),
    immutable(9025, "", &[T::ANYARRAY, T::INT4, T::BOOL], T::ANYARRAY, array_casts::LIMIT),
    loose(9600, "percentile_cont of an array", (&[T::FLOAT8, T::ANYARRAY], T::ANYELEMENT), (Immutable, percentile::CONTINUOUS)),
    loose(9601, "percentile_cont of an array", (&[T::FLOAT8_ARRAY, T::ANYARRAY], T::ANYARRAY), (Immutable, percentile::CONTINUOUS)),
    loose(9602, "percentile_disc of an array", (&[T::FLOAT8, T::ANYARRAY], T::ANYELEMENT), (Immutable, percentile::DISCRETE)),
    loose(9603, "percentile_disc of an array", (&[T::FLOAT8_ARRAY, T::ANYARRAY], T::ANYARRAY), (Immutable, percentile::DISCRETE)),
    loose(9604, "mode of an array", (&[T::ANYARRAY], T::ANYELEMENT), (Immutable, percentile::MODE)),
    variadic(loose(crate::catalog::ASSIGN_ELEMENT, "", (&[T::ANYARRAY, T::ANYELEMENT, T::INT4], T::ANYARRAY), (Immutable, arrays::assign::ELEMENT)), T::INT4),
    variadic(loose(crate::catalog::ASSIGN_SLICE, "", (&[T::ANYARRAY, T::ANYARRAY, T::INT4], T::ANYARRAY), (Immutable, arrays::assign::SLICE)), T::INT4),
];
