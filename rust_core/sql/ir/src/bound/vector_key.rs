//! The expressions that an `hnsw` index can have as its key.

use phantom_functions::catalog::cast;
use phantom_types::postgres::CastMethod;
use phantom_types::{Datum, TypeId};

use super::{Expr, ExprKind};

/// The OIDs of the cast from `vector` to `halfvec`, and of `binary_quantize` for both types.
const CONVERSIONS: [u32; 3] = [9496, 9542, 9543];

/// If an expression converts a vector to `halfvec(n)` or `bit(n)`, as `ty` says, its operand and `n`.
pub fn converted_vector(expr: &Expr, ty: TypeId) -> Option<(&Expr, i32)> {
    let ExprKind::Call(fit, arguments) = &expr.kind else { return None };
    let [value, length, ..] = arguments.as_slice() else { return None };
    let ExprKind::Call(conversion, operands) = &value.kind else { return None };
    let ExprKind::Const(Datum::Int4(length)) = &length.kind else { return None };
    let is_fit = matches!(cast(ty, ty)?.how, CastMethod::Function(oid) if oid == *fit);
    (is_fit && CONVERSIONS.contains(conversion)).then_some((operands.first()?, *length))
}
