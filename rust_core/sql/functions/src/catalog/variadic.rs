//! Calls such as `concat(VARIADIC array)`, which pass an array's elements to a `VARIADIC "any"` parameter.

use phantom_base::{Error, Result};
use phantom_types::{Datum, EvalContext, TypeId};

use crate::builtins::definition::{Function, function};
use crate::{Kernel, oids};

#[rustfmt::skip] // A line a function.
pub(super) const FUNCTIONS: &[Function] = &[
    function("(oid, VARIADIC any) -> any nonstrict", Kernel::typed(spread)).oid(oids::SPREAD_IMMUTABLE),
    function("(oid, VARIADIC any) -> any stable nonstrict", Kernel::typed(spread)).oid(oids::SPREAD_STABLE),
];

fn spread(returns: TypeId, arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
    let invalid = || Error::internal("invalid call with a VARIADIC array");
    let [Datum::Oid(oid), fixed @ .., array] = arguments else { return Err(invalid()) };
    let procedure = super::procedure(*oid)
        .filter(|candidate| {
            candidate.repeats_last()
                && candidate.args.len() == fixed.len() + 1
                && candidate.ret == returns
        })
        .ok_or_else(invalid)?;

    let mut values = fixed.to_vec();
    match array {
        Datum::Array(array) => {
            cx.meter.afford(array.len().saturating_mul(size_of::<Datum>()))?;
            values.extend((0..array.len()).map(|at| array.elements().datum(at)));
        }
        Datum::Null if procedure.properties.ignores_null_array => {}
        Datum::Null => return Ok(Datum::Null),
        _ => return Err(invalid()),
    }
    procedure.call(&values, cx)
}
