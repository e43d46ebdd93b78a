//! Operators of OIDs, OID alias types and enums.

use super::{Operator, infix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(607, (T::OID, "=", T::OID, T::BOOL), 184, (607, 608)),
    infix(608, (T::OID, "<>", T::OID, T::BOOL), 185, (608, 607)),
    infix(609, (T::OID, "<", T::OID, T::BOOL), 716, (610, 612)),
    infix(610, (T::OID, ">", T::OID, T::BOOL), 1638, (609, 611)),
    infix(611, (T::OID, "<=", T::OID, T::BOOL), 717, (612, 610)),
    infix(612, (T::OID, ">=", T::OID, T::BOOL), 1639, (611, 609)),
    infix(3516, (T::ANYENUM, "=", T::ANYENUM, T::BOOL), 3508, (3516, 3517)),
    infix(3517, (T::ANYENUM, "<>", T::ANYENUM, T::BOOL), 3509, (3517, 3516)),
    infix(3518, (T::ANYENUM, "<", T::ANYENUM, T::BOOL), 3510, (3519, 3521)),
    infix(3519, (T::ANYENUM, ">", T::ANYENUM, T::BOOL), 3511, (3518, 3520)),
    infix(3520, (T::ANYENUM, "<=", T::ANYENUM, T::BOOL), 3512, (3521, 3519)),
    infix(3521, (T::ANYENUM, ">=", T::ANYENUM, T::BOOL), 3513, (3520, 3518)),
];
