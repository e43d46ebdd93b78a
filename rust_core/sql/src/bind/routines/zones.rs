//! Chooses the time zone of an IMMUTABLE routine that depends on one in spite of its declaration.
//!
//! PostgreSQL runs such a routine in each session's zone, and so do queries, defaults and CHECK constraints here.
//! But all writers must compute the same index entries. An index or a generated column therefore stores the zone
//! of the session that defined it, and only queries in that zone use the index. No stored zone means UTC.

use phantom_base::sync::Arc;
use phantom_query::bound::{Expr, ExprKind, Pure, PureOp};
use phantom_types::{KEPT_ROUTINES, KEPT_ZONE, SessionFormat, TimeZone};

use crate::bind::Binder;
use crate::routine::Callee;

/// The longest name of a zone that fits in an identifier after `KEPT_ZONE`.
const NAME_BYTES_MAX: usize = 60;

/// Binds a call of an IMMUTABLE routine, if that is pure. `name` is the routine's name in the text.
pub(super) fn immutable_call(
    binder: &mut Binder<'_>,
    name: &[&str],
    callee: &Arc<Callee>,
    arguments: &[Expr],
    is_stored: bool,
) -> Option<Expr> {
    let session = Arc::clone(&binder.context.eval.format);
    let utc = TimeZone::utc();
    let zone = match name {
        [KEPT_ROUTINES, _] if is_stored => utc.clone(),
        [KEPT_ROUTINES, _, zone] if is_stored && zone.starts_with(KEPT_ZONE) => {
            TimeZone::from_setting(zone.strip_prefix(KEPT_ZONE)?)?
        }
        _ => session.time_zone.clone(),
    };

    // A body that is the same in UTC records no zone, so that sessions of all zones find its index.
    let bodies = binder.routines.inlined;
    let in_utc = (zone != utc).then(|| binder.pure_call(callee, arguments, is_stored, &utc));
    binder.routines.inlined = bodies;
    let mut call = binder.pure_call(callee, arguments, is_stored, &zone)?;
    let differs = in_utc.is_some_and(|it| it.as_ref() != Some(&call));
    let ExprKind::Pure(pure, _) = &mut call.kind else { return Some(call) };
    let pure = Arc::make_mut(pure);

    if !is_stored && (binder.is_kept() || binder.is_default()) {
        pure.ignores_session = false;
    } else if !is_stored && pure.ignores_session && !has_default_formats(&session) {
        return None;
    } else if differs || zone != utc && pure.ignores_session && handles_instants(pure) {
        if zone.name().len() > NAME_BYTES_MAX || zone.name().contains(['"', '$']) {
            return None;
        }
        pure.zone = Some(zone);
    }
    Some(call)
}

/// Whether a session's formats, apart from its zone, are those that IMMUTABLE routines run under.
fn has_default_formats(format: &SessionFormat) -> bool {
    *format
        == SessionFormat {
            names: format.names.clone(),
            hnsw: format.hnsw,
            time_zone: format.time_zone.clone(),
            ..SessionFormat::default()
        }
}

/// Whether a body has a value that is, or may contain, a time with a time zone.
fn handles_instants(pure: &Pure) -> bool {
    let has_instant = |expr: &Expr| expr.any(&mut |it| it.ty.is_zoned() || it.ty.has_rows());
    pure.code.iter().any(|op| match op {
        PureOp::Set { value, .. }
        | PureOp::Branch { condition: value, .. }
        | PureOp::Return(value) => has_instant(value),
        _ => false,
    })
}

/// Removes the zones from an expression's calls, to compare it with one from another session.
pub(in crate::bind) fn erase_zones(expr: &mut Expr) {
    if let ExprKind::Pure(pure, _) = &mut expr.kind {
        Arc::make_mut(pure).zone = None;
    }
    expr.for_each_operand_mut(&mut |operand| erase_zones(operand));
}
