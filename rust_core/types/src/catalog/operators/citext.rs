//! Operators of `citext`.

use super::{Operator, infix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(9610, (T::CITEXT, "<>", T::CITEXT, T::BOOL), 9611, (9610, 9611)),
    infix(9611, (T::CITEXT, "=", T::CITEXT, T::BOOL), 9610, (9611, 9610)),
    infix(9612, (T::CITEXT, ">", T::CITEXT, T::BOOL), 9614, (9614, 9615)),
    infix(9613, (T::CITEXT, ">=", T::CITEXT, T::BOOL), 9615, (9615, 9614)),
    infix(9614, (T::CITEXT, "<", T::CITEXT, T::BOOL), 9612, (9612, 9613)),
    infix(9615, (T::CITEXT, "<=", T::CITEXT, T::BOOL), 9613, (9613, 9612)),
];
