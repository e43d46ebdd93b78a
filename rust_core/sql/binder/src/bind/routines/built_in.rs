//! Binds calls of the built-in functions that are routines.

use pg_query::protobuf::FuncCall;
use phantom_base::sync::Arc;
use phantom_catalog::Routine;
use phantom_catalog::built_in_routines::{self, DESCRIPTIONS, RANDOM};
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_statement::routine::{Callee, Code, Shape, field};
use phantom_types::{NO_TYPMOD, TypeId};

use crate::bind::routines::Routines;
use crate::bind::{Binder, large_objects, strings_of};

/// The built-in routines that a call names, ahead of the users' ones, as `pg_catalog` is on the search path.
pub(super) fn with_built_in(routines: Vec<Arc<Routine>>, call: &FuncCall) -> Vec<Arc<Routine>> {
    let has_kernel = |name| {
        catalog::procedures_named(name).any(|signature| signature.args.len() == call.args.len())
    };
    match strings_of(&call.funcname)[..] {
        [name] | ["pg_catalog", name] if !has_kernel(name) => {
            [built_in_routines::named(name), routines].concat()
        }
        _ => routines,
    }
}

/// Returns whether a called routine is built in. Stored texts keep the name of such a routine.
pub fn note_call(routines: &mut Routines, routine: &Routine) -> bool {
    let is_built_in = built_in_routines::contains(routine);
    if is_built_in {
        routines.sets_seed |= routine.name == "setseed";
    }
    is_built_in
}

/// A call of a routine that has no name in SQL.
pub(crate) fn call(routines: &mut Routines, oid: u32, arguments: Vec<Expr>, ty: TypeId) -> Expr {
    let routine = built_in_routines::by_oid(oid).expect("the routine is built in");
    let shapes = arguments.iter().map(|argument| Shape::of(argument.ty)).collect();
    let callee = Callee::new(
        Code::Routine(Arc::clone(routine)),
        shapes,
        Arc::new([field("", ty, NO_TYPMOD)]),
        false,
    );
    routines.is_used = true;
    Expr::call(routines.number(Arc::new(callee)), arguments, ty)
}

/// Replaces the call of a kernel that lacks some state with that of its routine.
pub(crate) fn or_routine(binder: &mut Binder<'_>, expr: Expr) -> Expr {
    let ExprKind::Call(oid, arguments) = &expr.kind else { return expr };
    let is_other_catalog = |expr: &Expr| matches!(&expr.kind, ExprKind::Const(name) if name.as_str() != Some("pg_largeobject"));
    let is_replaced = if *oid == RANDOM {
        binder.routines.sets_seed || binder.context.settings.is_seeded()
    } else {
        DESCRIPTIONS.contains(oid)
            && !arguments.get(1).is_some_and(is_other_catalog)
            && large_objects::has_comments(binder.resolver())
    };
    if !is_replaced
        || binder.routines.is_printed
        || binder.level.is_table_expression()
        || binder.context.session.is_none()
    {
        return expr;
    }
    call(&mut binder.routines, *oid, arguments.clone(), expr.ty)
}

/// The call that stands for `current_user` or a similar keyword, unless the value can be a constant.
pub(crate) fn identity_call(
    binder: &mut Binder<'_>,
    oid: u32,
    arguments: Vec<Expr>,
    ty: TypeId,
) -> Option<Expr> {
    let is_called = binder.routines.calls_identity
        && !binder.routines.is_printed
        && !binder.level.is_table_expression();
    is_called.then(|| call(&mut binder.routines, oid, arguments, ty))
}
