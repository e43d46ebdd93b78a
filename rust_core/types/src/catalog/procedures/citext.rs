//! Procedures of `citext`.

use super::{Procedure, immutable};
use crate::TypeId as T;
use crate::functions::extensions::citext;
use crate::functions::packed;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(9610, "citext_eq", &[T::CITEXT, T::CITEXT], T::BOOL, packed::EQ),
    immutable(9611, "citext_ne", &[T::CITEXT, T::CITEXT], T::BOOL, packed::NE),
    immutable(9612, "citext_lt", &[T::CITEXT, T::CITEXT], T::BOOL, packed::LT),
    immutable(9613, "citext_le", &[T::CITEXT, T::CITEXT], T::BOOL, packed::LE),
    immutable(9614, "citext_gt", &[T::CITEXT, T::CITEXT], T::BOOL, packed::GT),
    immutable(9615, "citext_ge", &[T::CITEXT, T::CITEXT], T::BOOL, packed::GE),
    immutable(9616, "citext_cmp", &[T::CITEXT, T::CITEXT], T::INT4, packed::CMP),
    immutable(9617, "strpos", &[T::CITEXT, T::CITEXT], T::INT4, citext::STRPOS),
    immutable(9618, "replace", &[T::CITEXT, T::CITEXT, T::CITEXT], T::TEXT, citext::REPLACE),
    immutable(9619, "split_part", &[T::CITEXT, T::CITEXT, T::INT4], T::TEXT, citext::SPLIT_PART),
    immutable(9620, "translate", &[T::CITEXT, T::CITEXT, T::TEXT], T::TEXT, citext::TRANSLATE),
    immutable(9621, "", &[T::TEXT], T::CITEXT, citext::OF_VALUE),
    immutable(9622, "", &[T::BPCHAR], T::CITEXT, citext::OF_VALUE),
    immutable(9623, "", &[T::BOOL], T::CITEXT, citext::OF_VALUE),
    immutable(9624, "", &[T::CITEXT], T::TEXT, citext::TO_TEXT),
];
