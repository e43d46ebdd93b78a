//! Checks the domains inside a value: those of an array's elements and of a row's fields.
//!
//! Each check is a pure routine that returns its argument, so it runs wherever its query does.

use std::sync::Arc;

use phantom_base::Result;
use phantom_ir::bound::{Expr, ExprKind, Pure, PureOp, depth};
use phantom_statement::dependencies::Dependencies;
use phantom_types::signature::Volatility;
use phantom_types::{Datum, TypeId};

use super::constants::is_stored;
use super::{checks, domain_rules, generation};
use crate::bind::expr::{collation, is_null_test, variable};
use crate::bind::routines::pure::unnamed;
use crate::bind::{BindContext, Binder};

/// The variables of a check.
const WHOLE: u16 = 0;
const PART: u16 = 1;
const POSITION: u16 = 2;

/// Whether the binder may add checks that the text does not ask for. The text of a definition cannot express them,
/// and the entries of an index must not change with a domain.
pub(crate) fn may_add_checks(binder: &Binder<'_>) -> bool {
    let is_plain_values = is_stored(&binder.source)
        && matches!(binder.level.no_aggregates_in, Some(checks::WHERE | generation::CLAUSE));
    !binder.routines.is_printed && (is_plain_values || !binder.level.is_table_expression())
}

/// Whether a domain constrains any part of a type's values. The statement then depends on the types of all parts.
pub(crate) fn is_constrained(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    ty: TypeId,
    domain: Option<u32>,
) -> bool {
    if domain.is_none() && (!ty.has_rows() || !context.catalog.has_domains()) {
        return false;
    }
    let parts = context.catalog.types_within(domain.map_or(ty, TypeId));
    for part in &parts {
        dependencies.add_type(context.catalog, part.ty());
    }
    parts.iter().any(|user_type| {
        !user_type.checks.is_empty() || user_type.base().is_some_and(|base| base.not_null)
    })
}

/// Checks the fields of a row, or of an array of rows, that an expression has just made.
#[inline(never)]
pub(crate) fn checked_fields(binder: &mut Binder<'_>, value: Expr) -> Result<Expr> {
    if value.ty.has_rows() && may_add_checks(binder) {
        checked_parts(binder, value, None)
    } else {
        Ok(value)
    }
}

/// Checks the elements or fields of a value. The constraints of `domain` itself are left to the caller.
pub(crate) fn checked_parts(
    binder: &mut Binder<'_>,
    value: Expr,
    domain: Option<u32>,
) -> Result<Expr> {
    if value.kind == ExprKind::Const(Datum::Null) {
        return Ok(value);
    }
    if value.ty.is_array() {
        let of_elements = domain.and_then(|domain| binder.context.catalog.element_domain(domain));
        return checked_elements(binder, value, of_elements, true);
    }
    if !is_constrained(&binder.context, &mut binder.dependencies, value.ty, None) {
        return Ok(value);
    }

    let mut code = Vec::new();
    for field in binder.fields_of_value(&variable(WHOLE, value.ty))?.unwrap_or_default() {
        let domain = field.value.declared.domain();
        if is_constrained(&binder.context, &mut binder.dependencies, field.value.ty, domain) {
            code.push(check_of(binder, field.value.expr, domain)?);
        }
    }
    Ok(call(code, value, true))
}

/// Checks each element of an array, whose domain is `domain`. NULL elements are checked only if
/// `checks_nulls`.
pub(crate) fn checked_elements(
    binder: &mut Binder<'_>,
    array: Expr,
    domain: Option<u32>,
    checks_nulls: bool,
) -> Result<Expr> {
    // Jump targets in `code`: the instruction that fetches the next element, and the one after the loop.
    const NEXT: u32 = 1;
    const END: u32 = 6;
    let element = variable(PART, array.ty.element().expect("an array has an element type"));
    if !is_constrained(&binder.context, &mut binder.dependencies, element.ty, domain) {
        return Ok(array);
    }

    let number = |value| Expr::constant(Datum::Int8(value), TypeId::INT8);
    let following = binder.operator_by_name("+", variable(POSITION, TypeId::INT8), number(1))?;
    let is_skipped = if checks_nulls { Expr::truth(false) } else { is_null_test(element.clone()) };
    let code = vec![
        PureOp::Set { slot: POSITION, value: number(0) },
        PureOp::Element { array: WHOLE, index: POSITION, slot: PART, to: END },
        PureOp::Set { slot: POSITION, value: following },
        PureOp::Branch { condition: is_skipped, when: true, to: NEXT },
        check_of(binder, element, domain)?,
        PureOp::Branch { condition: Expr::truth(true), when: true, to: NEXT },
    ];
    Ok(call(code, array, true))
}

/// Checks a value against a domain, and evaluates it only once.
pub(super) fn checked_once(binder: &mut Binder<'_>, value: Expr, domain: u32) -> Result<Expr> {
    let check = check_of(binder, variable(WHOLE, value.ty), Some(domain))?;
    Ok(call(vec![check], value, false))
}

/// The instruction that checks a part, and all that is inside it.
fn check_of(binder: &mut Binder<'_>, part: Expr, domain: Option<u32>) -> Result<PureOp> {
    let value = match domain {
        Some(domain) => domain_rules::checked(binder, part, domain, true)?,
        None => checked_parts(binder, part, None)?,
    };
    Ok(PureOp::Set { slot: PART, value: ready_to_run(binder, value)? })
}

/// Makes an expression over parameters ready to run outside a query.
pub(super) fn ready_to_run(binder: &mut Binder<'_>, mut value: Expr) -> Result<Expr> {
    binder.collations().assign_each([&mut value])?;
    collation::strip_from(&mut value);
    depth::bound_alone(&mut value)?;
    Ok(value)
}

/// A call that runs `code` on a value, and returns that value.
fn call(mut code: Vec<PureOp>, value: Expr, is_strict: bool) -> Expr {
    code.push(PureOp::Return(variable(WHOLE, value.ty)));
    // As in PostgreSQL, the constraints of a domain count as immutable.
    let pure = Pure { is_strict, ..unnamed(Volatility::Immutable, POSITION + 1, code) };
    Expr { ty: value.ty, typmod: value.typmod, kind: ExprKind::Pure(Arc::new(pure), vec![value]) }
}
