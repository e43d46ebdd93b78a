//! Procedures of `hstore`.

use super::{Procedure, immutable, loose};
use crate::TypeId as T;
use crate::catalog::Volatility::Immutable;
use crate::functions::json::{self, hstore, records};
use crate::functions::packed;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(9630, "fetchval", &[T::HSTORE, T::TEXT], T::TEXT, json::JSONB_OBJECT_FIELD_TEXT),
    immutable(9631, "hs_contains", &[T::HSTORE, T::HSTORE], T::BOOL, json::JSONB_CONTAINS),
    immutable(9632, "exist", &[T::HSTORE, T::TEXT], T::BOOL, json::JSONB_EXISTS),
    immutable(9633, "exists_any", &[T::HSTORE, T::TEXT_ARRAY], T::BOOL, json::JSONB_EXISTS_ANY),
    immutable(9634, "exists_all", &[T::HSTORE, T::TEXT_ARRAY], T::BOOL, json::JSONB_EXISTS_ALL),
    immutable(9635, "hs_contained", &[T::HSTORE, T::HSTORE], T::BOOL, json::JSONB_CONTAINED),
    immutable(9636, "hstore", &[T::TEXT_ARRAY], T::HSTORE, hstore::FROM_ARRAY),
    immutable(9637, "hstore_to_json", &[T::HSTORE], T::JSON, json::JSONB_JSON),
    immutable(9638, "hstore_to_jsonb", &[T::HSTORE], T::JSONB, hstore::TO_JSONB),
    immutable(9639, "slice_array", &[T::HSTORE, T::TEXT_ARRAY], T::TEXT_ARRAY, hstore::SLICE_ARRAY),
    immutable(9640, "slice", &[T::HSTORE, T::TEXT_ARRAY], T::HSTORE, hstore::SLICE),
    loose(9641, "populate_record", (&[T::ANYELEMENT, T::HSTORE], T::ANYELEMENT), (Immutable, records::POPULATE_RECORD)),
    immutable(9642, "hstore_eq", &[T::HSTORE, T::HSTORE], T::BOOL, packed::EQ),
    immutable(9643, "hstore_ne", &[T::HSTORE, T::HSTORE], T::BOOL, packed::NE),
    immutable(9644, "defined", &[T::HSTORE, T::TEXT], T::BOOL, hstore::DEFINED),
    immutable(9645, "delete", &[T::HSTORE, T::TEXT], T::HSTORE, hstore::DELETE),
    immutable(9646, "delete", &[T::HSTORE, T::TEXT_ARRAY], T::HSTORE, hstore::DELETE_ARRAY),
    immutable(9647, "delete", &[T::HSTORE, T::HSTORE], T::HSTORE, hstore::DELETE_HSTORE),
    immutable(9648, "hs_concat", &[T::HSTORE, T::HSTORE], T::HSTORE, hstore::CONCAT),
    loose(9649, "hstore", (&[T::TEXT, T::TEXT], T::HSTORE), (Immutable, hstore::FROM_TEXT)),
    loose(9650, "hstore", (&[T::TEXT_ARRAY, T::TEXT_ARRAY], T::HSTORE), (Immutable, hstore::FROM_ARRAYS)),
    immutable(9651, "hstore", &[T::RECORD], T::HSTORE, hstore::FROM_RECORD),
    immutable(9652, "hstore_to_json_loose", &[T::HSTORE], T::JSON, hstore::TO_JSON_LOOSE),
    immutable(9653, "hstore_to_jsonb_loose", &[T::HSTORE], T::JSONB, hstore::TO_JSONB_LOOSE),
    immutable(9654, "hstore_to_array", &[T::HSTORE], T::TEXT_ARRAY, hstore::TO_ARRAY),
    immutable(9655, "hstore_to_matrix", &[T::HSTORE], T::TEXT_ARRAY, hstore::TO_MATRIX),
    immutable(9656, "akeys", &[T::HSTORE], T::TEXT_ARRAY, hstore::AKEYS),
    immutable(9657, "avals", &[T::HSTORE], T::TEXT_ARRAY, hstore::AVALS),
    loose(9660, "", (&[T::HSTORE, T::TEXT, T::TEXT], T::HSTORE), (Immutable, hstore::ASSIGN)),
];
