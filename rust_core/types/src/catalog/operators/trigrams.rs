//! The operators of `pg_trgm`. Each has the OID of its procedure.

use super::{Operator, infix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(9578, (T::TEXT, "%", T::TEXT, T::BOOL), 9578, (9578, 0)),
    infix(9579, (T::TEXT, "<%", T::TEXT, T::BOOL), 9579, (9580, 0)),
    infix(9580, (T::TEXT, "%>", T::TEXT, T::BOOL), 9580, (9579, 0)),
    infix(9581, (T::TEXT, "<<%", T::TEXT, T::BOOL), 9581, (9582, 0)),
    infix(9582, (T::TEXT, "%>>", T::TEXT, T::BOOL), 9582, (9581, 0)),
    infix(9583, (T::TEXT, "<->", T::TEXT, T::FLOAT4), 9583, (9583, 0)),
    infix(9584, (T::TEXT, "<<->", T::TEXT, T::FLOAT4), 9584, (9585, 0)),
    infix(9585, (T::TEXT, "<->>", T::TEXT, T::FLOAT4), 9585, (9584, 0)),
    infix(9586, (T::TEXT, "<<<->", T::TEXT, T::FLOAT4), 9586, (9587, 0)),
    infix(9587, (T::TEXT, "<->>>", T::TEXT, T::FLOAT4), 9587, (9586, 0)),
];
