//! Operators of `jsonpath`.

use super::{Operator, infix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(4012, (T::JSONB, "@?", T::JSONPATH, T::BOOL), 4010, (0, 0)),
    infix(4013, (T::JSONB, "@@", T::JSONPATH, T::BOOL), 4011, (0, 0)),
];
