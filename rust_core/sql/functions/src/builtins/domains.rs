//! Checks a value against the constraints of a domain. The binder supplies their results.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::Datum;

use super::definition::{Function, function};
use super::lanes::{Bool, Kind, Text};
use crate::{Kernel, oids};

/// The arguments are the value, the domain's OID, its name in messages, its schema, its name, NOT NULL, and
/// then the name and the result of each CHECK constraint.
fn check(arguments: &[Datum]) -> Result<()> {
    let [value, _, shown, schema, name, not_null, checks @ ..] = arguments else {
        return Err(Error::internal("the check of a domain lacks arguments"));
    };
    let (shown, checks) = (Text::of(shown), checks.as_chunks().0);
    let error = match checks.iter().find(|[_, result]| result.as_bool() == Some(false)) {
        _ if value.is_null() && Bool::of(not_null) => {
            let message = format!("domain {shown} does not allow null values");
            Error::new(sqlstate::NOT_NULL_VIOLATION, message)
        }
        Some([constraint, _]) => {
            let constraint = Text::of(constraint);
            let message =
                format!("value for domain {shown} violates check constraint \"{constraint}\"");
            Error::new(sqlstate::CHECK_VIOLATION, message).with_constraint(constraint)
        }
        None => return Ok(()),
    };
    let mut fields = error.fields().clone();
    (fields.schema, fields.data_type) = (Text::of(schema).to_owned(), Text::of(name).to_owned());
    Err(Error::from_fields(fields))
}

/// Returns the value if it is valid.
pub(crate) const CAST: Kernel =
    Kernel::typed(|_, arguments, _| check(arguments).map(|()| arguments[0].clone()));
/// Returns true if the value is valid.
const TEST: Kernel = Kernel::scalar(|arguments, _| check(arguments).map(|()| Datum::Bool(true)));

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("(VARIADIC any) -> any nonstrict", CAST).oid(oids::DOMAIN_CAST),
    function("(VARIADIC any) -> bool nonstrict", TEST).oid(oids::DOMAIN_TEST),
];
