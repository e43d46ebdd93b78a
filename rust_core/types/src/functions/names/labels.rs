//! Enum functions: listing and comparing labels.

use phantom_base::{Error, sqlstate};

use crate::functions::lanes::{Kind, Oid};
use crate::{Array, Datum, EvalContext, Kernel, NO_TYPMOD, TypeId};

pub(crate) const ENUM_CMP: Kernel =
    Kernel::scalar(|arguments, _| Ok(Datum::Int4(arguments[0].compare(&arguments[1]) as i32)));
pub(crate) const ENUM_LARGER: Kernel = Kernel::scalar(|arguments, _| {
    let is_larger = arguments[0].compare(&arguments[1]).is_ge();
    Ok(arguments[usize::from(!is_larger)].clone())
});
pub(crate) const ENUM_SMALLER: Kernel = Kernel::scalar(|arguments, _| {
    let is_smaller = arguments[0].compare(&arguments[1]).is_le();
    Ok(arguments[usize::from(!is_smaller)].clone())
});

/// All labels of a type, in their order.
fn labels(ty: TypeId, cx: &EvalContext) -> Vec<Datum> {
    let labels = cx.format.names.labels(ty);
    labels.iter().map(|label| Datum::Registered(ty, label.position)).collect()
}

/// `enum_first(anyenum)`
pub(crate) const ENUM_FIRST: Kernel =
    Kernel::typed(|ty, _, cx| labels(ty, cx).first().cloned().ok_or_else(|| has_none(ty, cx)));
/// `enum_last(anyenum)`
pub(crate) const ENUM_LAST: Kernel =
    Kernel::typed(|ty, _, cx| labels(ty, cx).last().cloned().ok_or_else(|| has_none(ty, cx)));

fn has_none(ty: TypeId, cx: &EvalContext) -> Error {
    let name = cx.format.names.type_name(ty, NO_TYPMOD).unwrap_or_default();
    let message = format!("enum {name} contains no values");
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// `enum_range(anyenum[, anyenum])`: with two arguments, the labels between them. NULL means
/// unbounded.
pub(crate) const ENUM_RANGE: Kernel =
    Kernel::typed(|ty, arguments, cx| Ok(range(ty, arguments, cx)));

fn range(ty: TypeId, arguments: &[Datum], cx: &EvalContext) -> Datum {
    let mut found = labels(ty.enumeration().unwrap_or(ty), cx);
    if let [first, last] = arguments {
        let bound = |of: &Datum, unbound| if of.is_null() { unbound } else { Oid::of(of) };
        let within = bound(first, 0)..=bound(last, u32::MAX);
        found.retain(|label| within.contains(&Oid::of(label)));
    }
    let array = if found.is_empty() { Array::empty(ty) } else { Array::of(ty, &found) };
    Datum::Array(array.into())
}
