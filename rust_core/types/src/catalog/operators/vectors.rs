//! pgvector's operators. Each has the OID of its procedure.

use super::{Operator, infix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(9410, (T::VECTOR, "<->", T::VECTOR, T::FLOAT8), 9410, (9410, 0)),
    infix(9411, (T::VECTOR, "<#>", T::VECTOR, T::FLOAT8), 9411, (9411, 0)),
    infix(9412, (T::VECTOR, "<=>", T::VECTOR, T::FLOAT8), 9412, (9412, 0)),
    infix(9413, (T::VECTOR, "<+>", T::VECTOR, T::FLOAT8), 9413, (9413, 0)),
    infix(9420, (T::VECTOR, "+", T::VECTOR, T::VECTOR), 9420, (9420, 0)),
    infix(9421, (T::VECTOR, "-", T::VECTOR, T::VECTOR), 9421, (0, 0)),
    infix(9422, (T::VECTOR, "*", T::VECTOR, T::VECTOR), 9422, (9422, 0)),
    infix(9423, (T::VECTOR, "||", T::VECTOR, T::VECTOR), 9423, (0, 0)),
    infix(9424, (T::VECTOR, "=", T::VECTOR, T::BOOL), 9424, (9424, 9425)),
    infix(9425, (T::VECTOR, "<>", T::VECTOR, T::BOOL), 9425, (9425, 9424)),
    infix(9426, (T::VECTOR, "<", T::VECTOR, T::BOOL), 9426, (9428, 9429)),
    infix(9427, (T::VECTOR, "<=", T::VECTOR, T::BOOL), 9427, (9429, 9428)),
    infix(9428, (T::VECTOR, ">", T::VECTOR, T::BOOL), 9428, (9426, 9427)),
    infix(9429, (T::VECTOR, ">=", T::VECTOR, T::BOOL), 9429, (9427, 9426)),
];
