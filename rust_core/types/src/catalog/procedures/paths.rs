//! Procedures of `jsonpath`, and those that fill rows from JSON.

use super::{Procedure, immutable, loose};
use crate::TypeId as T;
use crate::catalog::Volatility::Stable;
use crate::functions::json::{path, records};

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    loose(3209, "jsonb_populate_record", (&[T::ANYELEMENT, T::JSONB], T::ANYELEMENT), (Stable, records::POPULATE_RECORD)),
    loose(3960, "json_populate_record", (&[T::ANYELEMENT, T::JSON, T::BOOL], T::ANYELEMENT), (Stable, records::POPULATE_RECORD)),
    immutable(4005, "jsonb_path_exists", &[T::JSONB, T::JSONPATH, T::JSONB, T::BOOL], T::BOOL, path::EXISTS),
    immutable(4007, "jsonb_path_query_array", &[T::JSONB, T::JSONPATH, T::JSONB, T::BOOL], T::JSONB, path::QUERY_ARRAY),
    immutable(4008, "jsonb_path_query_first", &[T::JSONB, T::JSONPATH, T::JSONB, T::BOOL], T::JSONB, path::QUERY_FIRST),
    immutable(4009, "jsonb_path_match", &[T::JSONB, T::JSONPATH, T::JSONB, T::BOOL], T::BOOL, path::MATCH),
    immutable(4010, "jsonb_path_exists_opr", &[T::JSONB, T::JSONPATH], T::BOOL, path::EXISTS),
    immutable(4011, "jsonb_path_match_opr", &[T::JSONB, T::JSONPATH], T::BOOL, path::MATCH),
];
