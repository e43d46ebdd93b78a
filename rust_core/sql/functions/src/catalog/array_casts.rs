//! Kernels that cast arrays, by applying the cast of their element type.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::postgres::CastHow;
use phantom_types::value::array::Array;
use phantom_types::{Column, Datum, EvalContext, NO_TYPMOD, Selection, TypeId, format};

use crate::builtins::arrays::build::element_of;
use crate::builtins::arrays::{given, made};
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Bool, Int4, Kind};
use crate::{Argument, Kernel};

/// `array_cast(array)`: applies an explicit cast to each element.
pub(super) const CAST: Kernel = Kernel::typed(|ty, arguments, cx| {
    let whole = given(&arguments[0]);
    if ty.is_vector() { to_vector(ty, whole, cx) } else { cast(ty, whole, cx) }
});

/// Casts to `oidvector` or `int2vector`, which have one dimension from 0, and no NULLs.
fn to_vector(ty: TypeId, whole: &Array, cx: &EvalContext) -> Result<Datum> {
    if whole.dimensions().len() > 1 || (0..whole.len()).any(|at| whole.elements().is_null(at)) {
        let message = format!("array is not a valid {}", ty.name());
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let array = element_of(ty).array().expect("oid and int2 have arrays");
    Ok(made(Array::list(ty, given(&cast(array, whole, cx)?).elements().clone())))
}

fn cast(ty: TypeId, whole: &Array, cx: &EvalContext) -> Result<Datum> {
    let (from, to) = (whole.elements().ty(), element_of(ty));
    if from == to {
        return Ok(made(whole.relabel(ty)));
    }
    let elements = match super::cast(from, to).map(|cast| cast.how) {
        Some(CastHow::Binary) => return Ok(made(whole.relabel(ty))),
        Some(CastHow::Function(oid)) => converted(oid, whole.elements(), to, &[], cx)?,
        None => {
            let mut elements = Column::with_capacity(to, whole.len());
            let mut text = String::new();
            for row in 0..whole.len() {
                let value = whole.elements().value(row);
                if value.is_null() {
                    elements.push_null();
                    continue;
                }
                text.clear();
                format::write_text(value, &cx.format, &mut text);
                elements.push(&format::read_text(to, NO_TYPMOD, &text, cx)?);
            }
            elements
        }
    };
    Array::new(ty, whole.dimensions().to_vec(), elements.relabel(to)).map(made)
}

/// `array_cast(array, typmod, explicit)`: applies the type modifier to each element.
pub(super) const LIMIT: Kernel = Kernel::typed(|ty, arguments, cx| {
    let whole = given(&arguments[0]);
    let element = element_of(ty);
    let Some(CastHow::Function(oid)) = super::cast(element, element).map(|cast| cast.how) else {
        return Ok(arguments[0].clone());
    };
    let (typmod, explicit) = (Int4::of(&arguments[1]), Bool::of(&arguments[2]));
    let options = [Datum::Int4(typmod), Datum::Bool(explicit)];
    let elements = converted(oid, whole.elements(), element, &options, cx)?;
    Array::new(ty, whole.dimensions().to_vec(), elements.relabel(element)).map(made)
});

/// Applies a cast's procedure to each element, with as many of the options as it takes. Some
/// procedures serve several target types, so the target is passed too.
fn converted(
    oid: u32,
    elements: &Column,
    to: TypeId,
    options: &[Datum],
    cx: &EvalContext,
) -> Result<Column> {
    let procedure = super::procedure(oid).expect("the cast's function exists");
    let options = options.iter().take(procedure.args.len() - 1).map(Argument::Constant);
    let arguments: Vec<Argument<'_>> =
        std::iter::once(Argument::Column(elements)).chain(options).collect();
    let returns = if to.is_registered() { to } else { procedure.ret };
    procedure.evaluate_as(returns, &arguments, Selection::All(elements.len()), cx)
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("(anyarray) -> anycompatiblearray stable", CAST).oid(9024),
    function("(anyarray, int4, bool) -> anyarray", LIMIT).oid(9025),
];
