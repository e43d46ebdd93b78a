//! Checks the NULLs that a polymorphic routine converts to the domain of its arguments, or to an array of it.
//!
//! A value that has the domain already may be NULL, as a subscript out of range or an outer join gives. PostgreSQL
//! checks only those whose expression has another type.

use phantom_base::Error;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_statement::routine::program::Target;
use phantom_statement::routine::{ARRAY_BIT, Fields, LoadedRoutine, UNKNOWN_DOMAIN};
use phantom_types::Datum;

use super::variables::Value;
use crate::context::{Context, Step, Stop};

/// Checks the value of an expression with these `fields`, which is assigned to a variable, or else to its element.
pub(super) fn check_expression(
    loaded: &LoadedRoutine,
    slot: usize,
    (fields, value): (Option<&Fields>, &Value),
    cx: &mut Context<'_>,
) -> Step {
    let (Some(domain), Some([field, ..])) =
        (target_domain(loaded, slot), fields.map(|columns| &**columns))
    else {
        return Ok(());
    };
    match value {
        Value::Scalar(..) => {
            let converted = value.to(loaded.domains[&slot].ty, cx)?;
            check(loaded, domain, field.domain, &converted, cx)
        }
        // The element comes before its subscripts.
        Value::Row(_, Some(parts)) if domain & ARRAY_BIT != 0 && !parts.is_empty() => {
            check(loaded, domain & !ARRAY_BIT, field.domain, &parts[0], cx)
        }
        _ => Ok(()),
    }
}

/// Checks a row that is assigned to a list of variables. Without a row, they get NULLs of no domain.
pub(super) fn check_row(
    loaded: &LoadedRoutine,
    targets: &[Target],
    (fields, row): (&Fields, Option<&[Datum]>),
    cx: &mut Context<'_>,
) -> Step {
    for (at, (target, field)) in targets.iter().zip(fields.iter()).enumerate() {
        if let Some(domain) = target_domain(loaded, target.slot).filter(|_| target.field.is_none())
        {
            let value = row.and_then(|row| row.get(at)).cloned().unwrap_or(Datum::Null);
            let converted =
                Value::Scalar(value, field.ty).to(loaded.domains[&target.slot].ty, cx)?;
            check(loaded, domain, row.and(field.domain), &converted, cx)?;
        }
    }
    Ok(())
}

/// Checks the rows that a routine returns.
pub(super) fn check_result<'r>(
    loaded: &LoadedRoutine,
    fields: &Fields,
    rows: impl Iterator<Item = &'r [Datum]>,
    cx: &mut Context<'_>,
) -> Step {
    if loaded.element_checks.is_empty() {
        return Ok(());
    }
    for row in rows {
        for (at, (field, value)) in fields.iter().zip(row).enumerate() {
            if let Some(domain) = loaded.result_domains.get(&at).and_then(domain_of_cast) {
                check(loaded, domain, field.domain, value, cx)?;
            }
        }
    }
    Ok(())
}

#[inline]
fn target_domain(loaded: &LoadedRoutine, slot: usize) -> Option<u32> {
    if loaded.element_checks.is_empty() {
        return None;
    }
    domain_of_cast(loaded.domains.get(&slot)?)
}

fn domain_of_cast(cast: &Expr) -> Option<u32> {
    let ExprKind::Call(_, arguments) = &cast.kind else { return None };
    if let ExprKind::Const(Datum::Oid(oid)) = arguments.get(1)?.kind { Some(oid) } else { None }
}

/// Checks a value with the domain `source` that is converted to a domain, or to an array of one.
fn check(
    loaded: &LoadedRoutine,
    domain: u32,
    source: Option<u32>,
    value: &Datum,
    cx: &mut Context<'_>,
) -> Step {
    let Some(cast) = loaded.element_checks.get(&(domain & !ARRAY_BIT)) else { return Ok(()) };
    let has_null = || match value {
        _ if domain & ARRAY_BIT == 0 => value.is_null(),
        Datum::Array(array) => (0..array.len()).any(|at| array.elements().is_null(at)),
        _ => false,
    };
    if source == Some(domain) || !has_null() {
        return Ok(());
    }
    match cx.cast(Datum::Null, cast) {
        Err(Stop::Fail(_)) if source == Some(UNKNOWN_DOMAIN) => {
            let what =
                "converting NULL of mixed types to a NOT NULL domain in a polymorphic routine";
            Err(Error::unsupported(what)
                .with_hint("Cast the argument to its base type first.")
                .into())
        }
        checked => checked.map(drop),
    }
}
