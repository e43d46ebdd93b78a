//! Enum functions: listing and comparing labels.

use phantom_base::{Error, sqlstate};
use phantom_types::{Array, Datum, EvalContext, NO_TYPMOD, TypeId};

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Kind, Oid};

const ENUM_CMP: Kernel =
    Kernel::scalar(|arguments, _| Ok(Datum::Int4(arguments[0].compare(&arguments[1]) as i32)));
const ENUM_LARGER: Kernel = Kernel::scalar(|arguments, _| {
    let is_larger = arguments[0].compare(&arguments[1]).is_ge();
    Ok(arguments[usize::from(!is_larger)].clone())
});
const ENUM_SMALLER: Kernel = Kernel::scalar(|arguments, _| {
    let is_smaller = arguments[0].compare(&arguments[1]).is_le();
    Ok(arguments[usize::from(!is_smaller)].clone())
});

/// All labels of a type, in their order.
fn labels(ty: TypeId, cx: &EvalContext) -> Vec<Datum> {
    let labels = cx.format.names.labels(ty);
    labels.iter().map(|label| Datum::Registered(ty, label.position)).collect()
}

/// `enum_first(anyenum)`
const ENUM_FIRST: Kernel = Kernel::typed(|ty, _, cx| {
    labels(ty, cx).first().cloned().ok_or_else(|| empty_enum_error(ty, cx))
});
/// `enum_last(anyenum)`
const ENUM_LAST: Kernel = Kernel::typed(|ty, _, cx| {
    labels(ty, cx).last().cloned().ok_or_else(|| empty_enum_error(ty, cx))
});

fn empty_enum_error(ty: TypeId, cx: &EvalContext) -> Error {
    let name = cx.format.names.type_name(ty, NO_TYPMOD).unwrap_or_default();
    let message = format!("enum {name} contains no values");
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// `enum_range(anyenum[, anyenum])`: with two arguments, the labels between them. NULL means
/// unbounded.
const ENUM_RANGE: Kernel = Kernel::typed(|ty, arguments, cx| Ok(range(ty, arguments, cx)));

fn range(ty: TypeId, arguments: &[Datum], cx: &EvalContext) -> Datum {
    let mut in_range = labels(ty.user_type().unwrap_or(ty), cx);
    if let [first, last] = arguments {
        let bound = |label_datum: &Datum, unbound| {
            if label_datum.is_null() { unbound } else { Oid::of(label_datum) }
        };
        let within = bound(first, 0)..=bound(last, u32::MAX);
        in_range.retain(|label| within.contains(&Oid::of(label)));
    }
    let array = if in_range.is_empty() { Array::empty(ty) } else { Array::of(ty, &in_range) };
    Datum::Array(array.into())
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("enum_cmp(anyenum, anyenum)", ENUM_CMP),
    function("enum_smaller(anyenum, anyenum)", ENUM_SMALLER),
    function("enum_larger(anyenum, anyenum)", ENUM_LARGER),
    function("enum_first(anyenum)", ENUM_FIRST).reads_catalog(),
    function("enum_last(anyenum)", ENUM_LAST).reads_catalog(),
    function("enum_range(anyenum, anyenum)", ENUM_RANGE).reads_catalog(),
    function("enum_range(anyenum)", ENUM_RANGE).reads_catalog(),
];
