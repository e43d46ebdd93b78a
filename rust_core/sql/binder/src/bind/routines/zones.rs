//! Chooses the time zone of an IMMUTABLE routine that depends on one in spite of its declaration.
//!
//! PostgreSQL runs such a routine in each session's zone, and so do queries, defaults and CHECK constraints here.
//! But all writers must compute the same index entries. An index or a generated column therefore stores the zone
//! of the session that defined it, and only queries in that zone use the index. No stored zone means UTC.
//! A write fails if its own session would give a generated column another value.

use phantom_base::sync::Arc;
use phantom_base::{Result, sqlstate};
use phantom_catalog::Language;
use phantom_functions::catalog::default_format;
use phantom_ir::bound::{Expr, ExprKind, Pure, PureOp};
use phantom_statement::routine::{Callee, Shape};
use phantom_types::signature::Volatility;
use phantom_types::{
    Datum, NO_TYPMOD, STORED_ROUTINE_SCHEMA, STORED_ZONE_PREFIX, SessionFormat, TimeZone, TypeId,
};

use crate::bind::expr::variable;
use crate::bind::{Binder, TypedExpr};

/// The longest name of a zone that fits in an identifier after `STORED_ZONE_PREFIX`.
const NAME_BYTES_MAX: usize = 60;
/// The OID of `texteq`.
const TEXT_EQUAL: u32 = 67;

/// Binds a call of an IMMUTABLE routine, if that is pure. `name` is the routine's name in the text.
pub(super) fn immutable_call(
    binder: &mut Binder<'_>,
    name: &[&str],
    callee: &Arc<Callee>,
    arguments: &[TypedExpr],
    is_stored: bool,
) -> Option<Expr> {
    let session = Arc::clone(binder.context.settings.format());
    let utc = TimeZone::utc();
    let follows_writer = binder.routines.follows_writer;
    let zone = match name {
        _ if follows_writer => session.time_zone.clone(),
        [STORED_ROUTINE_SCHEMA, _] if is_stored => utc.clone(),
        [STORED_ROUTINE_SCHEMA, _, zone] if is_stored && zone.starts_with(STORED_ZONE_PREFIX) => {
            TimeZone::from_setting(zone.strip_prefix(STORED_ZONE_PREFIX)?)?
        }
        _ => session.time_zone.clone(),
    };

    // A body that is the same in UTC records no zone, so that sessions of all zones find its index.
    let bodies = binder.routines.inlined;
    let in_utc = (zone != utc).then(|| binder.pure_call(callee, arguments, is_stored, &utc));
    binder.routines.inlined = bodies;
    let mut call = binder.pure_call(callee, arguments, is_stored, &zone)?;
    let differs = in_utc.is_some_and(|of_utc| of_utc.as_ref() != Some(&call));
    let ExprKind::Pure(pure, _) = &mut call.kind else { return Some(call) };
    let pure = Arc::make_mut(pure);
    binder.routines.compares_formats |= follows_writer && pure.ignores_session;
    binder.dependencies.follows_formats |= follows_writer
        || pure.ignores_session
            && !binder.level.is_table_expression()
            && !binder.level.is_default();

    let fits_name = zone.name().len() <= NAME_BYTES_MAX && !zone.name().contains(['"', '$']);
    let needs_session = follows_writer && !(fits_name && has_default_formats(&session));
    if needs_session
        || !is_stored && (binder.level.is_table_expression() || binder.level.is_default())
    {
        pure.ignores_session = false;
    } else if !is_stored && pure.ignores_session && !has_default_formats(&session) {
        return None;
    } else if differs || zone != utc && pure.ignores_session && handles_instants(pure) {
        if !fits_name {
            return None;
        }
        pure.zone = Some(zone);
    }
    Some(call)
}

/// Binds the value of a generated column, so that it fails for a row to which the writer's zone and formats would
/// give another value.
pub(crate) fn checked_against_writer(
    binder: &mut Binder<'_>,
    column: &str,
    bind: impl Fn(&mut Binder<'_>) -> Result<Expr>,
) -> Result<Expr> {
    let bodies = binder.routines.inlined;
    let stored = bind(binder)?;
    if !stored.any(&mut |node| matches!(node.kind, ExprKind::Pure(..))) {
        return Ok(stored);
    }

    binder.routines.inlined = bodies;
    binder.routines.follows_writer = true;
    let of_writer = bind(binder);
    binder.routines.follows_writer = false;
    let of_writer = of_writer?;
    if of_writer == stored {
        return Ok(stored);
    }

    let (ty, typmod) = (stored.ty, stored.typmod);
    let kind = ExprKind::Pure(Arc::new(first_if_same(column, &stored)), vec![stored, of_writer]);
    Ok(Expr { kind, ty, typmod })
}

/// The condition that two values have different texts.
pub(super) fn texts_differ(one: Expr, other: Expr) -> Expr {
    let text_of = |value| {
        let kind = ExprKind::CastByText(Box::new(value));
        Box::new(Expr { kind, ty: TypeId::TEXT, typmod: NO_TYPMOD })
    };
    Expr::condition(ExprKind::Distinct(TEXT_EQUAL, text_of(one), text_of(other)))
}

/// A routine that returns the first of two values, and fails if the second has another text.
fn first_if_same(column: &str, stored: &Expr) -> Pure {
    let ty = stored.ty;
    let argument = |slot| variable(slot, ty);
    let differs = texts_differ(argument(0), argument(1));

    let message = format!(
        "a value of generated column \"{column}\" that depends on the session is not supported"
    );
    let detail = "It calls an IMMUTABLE function whose result depends on the time zone, a format or the text search configuration.";
    let hint = format!(
        "Name that setting's value in the function, or write with the default settings in time zone {}.",
        zone_of(stored).name()
    );
    let texts = [message.as_str(), detail, &hint]
        .map(|text| Expr::constant(Datum::text(text), TypeId::TEXT));
    Pure {
        routine: 0,
        is_variadic: false,
        volatility: Volatility::Immutable,
        is_strict: false,
        // The default formats print every digit.
        ignores_session: true,
        zone: None,
        slots: 2,
        code: vec![
            PureOp::Branch { condition: differs, when: true, to: 2 },
            PureOp::Return(argument(0)),
            PureOp::Raise(sqlstate::FEATURE_NOT_SUPPORTED, Box::new(texts)),
        ],
    }
}

/// The zone that the calls in a stored expression run in.
fn zone_of(stored: &Expr) -> TimeZone {
    let mut zone = None;
    stored.any(&mut |node| {
        if let ExprKind::Pure(pure, _) = &node.kind {
            zone.clone_from(&pure.zone);
        }
        zone.is_some()
    });
    zone.unwrap_or_else(TimeZone::utc)
}

/// Whether a session's formats, apart from its zone, are those that IMMUTABLE routines run under.
fn has_default_formats(format: &SessionFormat) -> bool {
    *format
        == SessionFormat {
            names: format.names.clone(),
            hnsw: format.hnsw,
            time_zone: format.time_zone.clone(),
            ..default_format()
        }
}

/// Whether a body has a value that is, or may contain, a time with a time zone.
fn handles_instants(pure: &Pure) -> bool {
    let has_instant = |expr: &Expr| expr.any(&mut |node| node.ty.is_zoned() || node.ty.has_rows());
    pure.code.iter().any(|op| match op {
        PureOp::Set { value, .. }
        | PureOp::Branch { condition: value, .. }
        | PureOp::Return(value) => has_instant(value),
        _ => false,
    })
}

/// Removes the zones from an expression's calls, to compare it with one from another session.
pub(crate) fn erase_zones(expr: &mut Expr) {
    if let ExprKind::Pure(pure, _) = &mut expr.kind {
        Arc::make_mut(pure).zone = None;
    }
    expr.for_each_operand_mut(&mut |operand| erase_zones(operand));
}

/// The call of an SQL function that is not declared IMMUTABLE, if its body is one immutable expression. PostgreSQL
/// inlines such a function before it judges an index.
pub(super) fn immutable_by_body(
    binder: &mut Binder<'_>,
    callee: &Arc<Callee>,
    arguments: &[TypedExpr],
) -> Option<Expr> {
    callee.routine().filter(|routine| {
        routine.language == Language::Sql
            && !routine.is_security_definer
            && routine.settings.is_empty()
    })?;
    callee.parameters.iter().all(|shape| matches!(shape, Shape::Scalar(..))).then_some(())?;
    let call = binder.pure_call(callee, arguments, true, &TimeZone::utc())?;
    let ExprKind::Pure(pure, _) = &call.kind else { return None };
    if pure.volatility != Volatility::Immutable || handles_instants(pure) {
        return None;
    }
    Some(call)
}
