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
    infix(9470, (T::HALFVEC, "<->", T::HALFVEC, T::FLOAT8), 9470, (9470, 0)),
    infix(9471, (T::HALFVEC, "<#>", T::HALFVEC, T::FLOAT8), 9471, (9471, 0)),
    infix(9472, (T::HALFVEC, "<=>", T::HALFVEC, T::FLOAT8), 9472, (9472, 0)),
    infix(9473, (T::HALFVEC, "<+>", T::HALFVEC, T::FLOAT8), 9473, (9473, 0)),
    infix(9480, (T::HALFVEC, "+", T::HALFVEC, T::HALFVEC), 9480, (9480, 0)),
    infix(9481, (T::HALFVEC, "-", T::HALFVEC, T::HALFVEC), 9481, (0, 0)),
    infix(9482, (T::HALFVEC, "*", T::HALFVEC, T::HALFVEC), 9482, (9482, 0)),
    infix(9483, (T::HALFVEC, "||", T::HALFVEC, T::HALFVEC), 9483, (0, 0)),
    infix(9484, (T::HALFVEC, "=", T::HALFVEC, T::BOOL), 9484, (9484, 9485)),
    infix(9485, (T::HALFVEC, "<>", T::HALFVEC, T::BOOL), 9485, (9485, 9484)),
    infix(9486, (T::HALFVEC, "<", T::HALFVEC, T::BOOL), 9486, (9488, 9489)),
    infix(9487, (T::HALFVEC, "<=", T::HALFVEC, T::BOOL), 9487, (9489, 9488)),
    infix(9488, (T::HALFVEC, ">", T::HALFVEC, T::BOOL), 9488, (9486, 9487)),
    infix(9489, (T::HALFVEC, ">=", T::HALFVEC, T::BOOL), 9489, (9487, 9486)),
    infix(9510, (T::SPARSEVEC, "<->", T::SPARSEVEC, T::FLOAT8), 9510, (9510, 0)),
    infix(9511, (T::SPARSEVEC, "<#>", T::SPARSEVEC, T::FLOAT8), 9511, (9511, 0)),
    infix(9512, (T::SPARSEVEC, "<=>", T::SPARSEVEC, T::FLOAT8), 9512, (9512, 0)),
    infix(9513, (T::SPARSEVEC, "<+>", T::SPARSEVEC, T::FLOAT8), 9513, (9513, 0)),
    infix(9524, (T::SPARSEVEC, "=", T::SPARSEVEC, T::BOOL), 9524, (9524, 9525)),
    infix(9525, (T::SPARSEVEC, "<>", T::SPARSEVEC, T::BOOL), 9525, (9525, 9524)),
    infix(9526, (T::SPARSEVEC, "<", T::SPARSEVEC, T::BOOL), 9526, (9528, 9529)),
    infix(9527, (T::SPARSEVEC, "<=", T::SPARSEVEC, T::BOOL), 9527, (9529, 9528)),
    infix(9528, (T::SPARSEVEC, ">", T::SPARSEVEC, T::BOOL), 9528, (9526, 9527)),
    infix(9529, (T::SPARSEVEC, ">=", T::SPARSEVEC, T::BOOL), 9529, (9527, 9526)),
];
