//! Comparisons of row values.

use super::{Operator, infix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(2988, (T::RECORD, "=", T::RECORD, T::BOOL), 2981, (2988, 2989)),
    infix(2989, (T::RECORD, "<>", T::RECORD, T::BOOL), 2982, (2989, 2988)),
    infix(2990, (T::RECORD, "<", T::RECORD, T::BOOL), 2983, (2991, 2993)),
    infix(2991, (T::RECORD, ">", T::RECORD, T::BOOL), 2984, (2990, 2992)),
    infix(2992, (T::RECORD, "<=", T::RECORD, T::BOOL), 2985, (2993, 2991)),
    infix(2993, (T::RECORD, ">=", T::RECORD, T::BOOL), 2986, (2992, 2990)),
];
