//! Kernels that cast arrays, by applying the cast of their element type.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::postgres::CastMethod;
use phantom_types::value::array::Array;
use phantom_types::{Column, Datum, EvalContext, NO_TYPMOD, Selection, TypeId, format};

use crate::builtins::arrays::build::element_of;
use crate::builtins::arrays::{array_datum, strict_array};
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Bool, Int4, Kind};
use crate::{Argument, Kernel};

/// `array_cast(array)`: applies an explicit cast to each element.
pub(super) const CAST: Kernel = Kernel::typed(|ty, arguments, cx| {
    let whole = strict_array(&arguments[0]);
    if ty.is_vector() { to_vector(ty, whole, cx) } else { cast(ty, whole, cx) }
});

/// Casts to `oidvector` or `int2vector`, which have one dimension from 0, and no NULLs.
fn to_vector(ty: TypeId, source: &Array, cx: &EvalContext) -> Result<Datum> {
    if source.dimensions().len() > 1 || (0..source.len()).any(|at| source.elements().is_null(at)) {
        let message = format!("array is not a valid {}", ty.name());
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let array = element_of(ty).array().expect("oid and int2 have arrays");
    Ok(array_datum(Array::list(ty, strict_array(&cast(array, source, cx)?).elements().clone())))
}

fn cast(ty: TypeId, source: &Array, cx: &EvalContext) -> Result<Datum> {
    let (from, to) = (source.elements().ty(), element_of(ty));
    if from == to {
        return Ok(array_datum(source.relabel(ty)));
    }
    let elements = match super::cast(from, to).map(|cast| cast.how) {
        Some(CastMethod::Binary) => return Ok(array_datum(source.relabel(ty))),
        Some(CastMethod::Function(oid)) => converted(oid, source.elements(), to, &[], cx)?,
        None => {
            let mut elements = Column::with_capacity(to, source.len());
            let mut text = String::new();
            for row in 0..source.len() {
                let value = source.elements().value(row);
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
    Array::new(ty, source.dimensions().to_vec(), elements.relabel(to)).map(array_datum)
}

/// `array_cast(array, typmod, explicit)`: applies the type modifier to each element.
pub(super) const LIMIT: Kernel = Kernel::typed(|ty, arguments, cx| {
    let whole = strict_array(&arguments[0]);
    let element = element_of(ty);
    let Some(CastMethod::Function(oid)) = super::cast(element, element).map(|cast| cast.how) else {
        return Ok(arguments[0].clone());
    };
    let (typmod, explicit) = (Int4::of(&arguments[1]), Bool::of(&arguments[2]));
    let options = [Datum::Int4(typmod), Datum::Bool(explicit)];
    let elements = converted(oid, whole.elements(), element, &options, cx)?;
    Array::new(ty, whole.dimensions().to_vec(), elements.relabel(element)).map(array_datum)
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
