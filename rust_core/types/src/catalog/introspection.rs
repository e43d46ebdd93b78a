//! Kernels that describe the built-in procedures and operators.

use crate::functions::names::oid_of;
use crate::functions::names::system::known;
use crate::{Datum, Kernel};

pub(super) const FUNCTION_IS_VISIBLE: Kernel = Kernel::scalar(|arguments, _| {
    let oid = oid_of(&arguments[0])?;
    Ok(match super::set_procedure(oid) {
        Some(row) => Datum::Bool(row.schema() == "pg_catalog"),
        None => known(super::procedure(oid).is_some()),
    })
});

/// `pg_get_function_arguments(oid)`
pub(super) const FUNCTION_ARGUMENTS: Kernel = Kernel::scalar(|arguments, _| {
    let oid = oid_of(&arguments[0])?;
    if let Some(row) = super::set_procedure(oid) {
        let taken = row.args.iter().map(|ty| ty.sql_name().to_owned());
        let named = row.columns.iter().filter(|(name, _)| !name.is_empty());
        let made = named.map(|(name, ty)| format!("OUT {name} {}", ty.sql_name()));
        return Ok(Datum::text(&taken.chain(made).collect::<Vec<_>>().join(", ")));
    }
    let Some(row) = super::procedure(oid) else { return Ok(Datum::Null) };
    let last = row.args.len().saturating_sub(1);
    let shown = row.args.iter().enumerate().map(|(at, ty)| {
        let repeats = row.variadic.is_some() && at == last;
        format!("{}{}", if repeats { "VARIADIC " } else { "" }, ty.sql_name())
    });
    Ok(Datum::text(&shown.collect::<Vec<_>>().join(", ")))
});

/// `pg_get_function_result(oid)`
pub(super) const FUNCTION_RESULT: Kernel = Kernel::scalar(|arguments, _| {
    let oid = oid_of(&arguments[0])?;
    if let Some(row) = super::set_procedure(oid) {
        return Ok(Datum::text(&match row.columns {
            [(_, ty)] => format!("SETOF {}", ty.sql_name()),
            _ => "SETOF record".to_owned(),
        }));
    }
    Ok(super::procedure(oid).map_or(Datum::Null, |row| Datum::text(row.ret.sql_name())))
});

pub(super) const OPERATOR_IS_VISIBLE: Kernel =
    Kernel::scalar(|arguments, _| Ok(known(super::operator(oid_of(&arguments[0])?).is_some())));
