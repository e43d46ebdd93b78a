//! Procedures of OIDs, OID alias types and enums.

use super::{Procedure, immutable, loose, stable};
use crate::TypeId as T;
use crate::catalog::Volatility::Stable;
use crate::functions::{cast, compare, names, names::labels};

const LABELS: &[T] = &[T::ANYENUM, T::ANYENUM];

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(184, "oideq", &[T::OID, T::OID], T::BOOL, compare::OIDEQ),
    immutable(185, "oidne", &[T::OID, T::OID], T::BOOL, compare::OIDNE),
    immutable(716, "oidlt", &[T::OID, T::OID], T::BOOL, compare::OIDLT),
    immutable(717, "oidle", &[T::OID, T::OID], T::BOOL, compare::OIDLE),
    stable(1079, "regclass", &[T::TEXT], T::REGCLASS, names::TEXT_REGCLASS),
    loose(1081, "format_type", (&[T::OID, T::INT4], T::TEXT), (Stable, names::FORMAT_TYPE)),
    immutable(1287, "oid", &[T::INT8], T::OID, cast::I8TOOID),
    immutable(1288, "int8", &[T::OID], T::INT8, cast::OIDTOI8),
    immutable(1638, "oidgt", &[T::OID, T::OID], T::BOOL, compare::OIDGT),
    immutable(1639, "oidge", &[T::OID, T::OID], T::BOOL, compare::OIDGE),
    stable(3479, "to_regprocedure", &[T::TEXT], T::REGPROCEDURE, names::TO_REG),
    stable(3493, "to_regtype", &[T::TEXT], T::REGTYPE, names::TO_REG),
    stable(3494, "to_regproc", &[T::TEXT], T::REGPROC, names::TO_REG),
    stable(3495, "to_regclass", &[T::TEXT], T::REGCLASS, names::TO_REG),
    immutable(3508, "enum_eq", LABELS, T::BOOL, compare::OIDEQ),
    immutable(3509, "enum_ne", LABELS, T::BOOL, compare::OIDNE),
    immutable(3510, "enum_lt", LABELS, T::BOOL, compare::OIDLT),
    immutable(3511, "enum_gt", LABELS, T::BOOL, compare::OIDGT),
    immutable(3512, "enum_le", LABELS, T::BOOL, compare::OIDLE),
    immutable(3513, "enum_ge", LABELS, T::BOOL, compare::OIDGE),
    immutable(3514, "enum_cmp", LABELS, T::INT4, labels::ENUM_CMP),
    immutable(3524, "enum_smaller", LABELS, T::ANYENUM, labels::ENUM_SMALLER),
    immutable(3525, "enum_larger", LABELS, T::ANYENUM, labels::ENUM_LARGER),
    loose(3528, "enum_first", (&[T::ANYENUM], T::ANYENUM), (Stable, labels::ENUM_FIRST)),
    loose(3529, "enum_last", (&[T::ANYENUM], T::ANYENUM), (Stable, labels::ENUM_LAST)),
    loose(3530, "enum_range", (LABELS, T::ANYARRAY), (Stable, labels::ENUM_RANGE)),
    loose(3531, "enum_range", (&[T::ANYENUM], T::ANYARRAY), (Stable, labels::ENUM_RANGE)),
    stable(4086, "to_regnamespace", &[T::TEXT], T::REGNAMESPACE, names::TO_REG),
    stable(4093, "to_regrole", &[T::TEXT], T::REGROLE, names::TO_REG),
    immutable(9006, "", &[T::INT4], T::OID, cast::INT4_OID),
    immutable(9007, "", &[T::OID], T::INT4, cast::OID_INT4),
    immutable(9008, "", &[T::INT2], T::OID, cast::INT2_OID),
    immutable(9030, "", &[T::ANY], T::ANY, names::TO_REGISTERED),
    immutable(9031, "", &[T::ANY], T::OID, names::REGISTERED_OID),
    immutable(9032, "", &[T::ANY], T::INT4, names::REGISTERED_INT4),
    immutable(9033, "", &[T::ANY], T::INT8, names::REGISTERED_INT8),
];
