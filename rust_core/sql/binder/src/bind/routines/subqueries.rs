//! Inlines stable functions that are one query, also if they are SECURITY DEFINER, set their search path, or return sets.
//!
//! The body is bound by a binder of its own, with the function's role and path, and its tables are then read as those
//! of a view are. It stays a call if anything in it would depend on that role or path while it runs, or if the call
//! would fail for lack of a privilege, because the statement might never reach it.

use pg_query::protobuf::node::Node;
use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::NO_COLOCATION;
use phantom_functions::catalog::asks_catalog;
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows, SetCall, Target};
use phantom_optimizer::simplify::fold::{fold_query, is_repeatable};
use phantom_statement::needs::{self, Extent};
use phantom_statement::routine::program::{self, Op};
use phantom_statement::routine::{Callee, Shape};
use phantom_statement::{SessionUse, is_session_call};
use phantom_types::signature::Volatility;
use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId, is_temporary};

use super::inline::{SymbolicBody, expression_of, may_fail, strict, too_complex};
use super::{for_all_nodes, for_all_queries};
use crate::bind::rewrite::items;
use crate::bind::stored::constants::TextOrigin;
use crate::bind::{BindContext, Binder, SessionContext, TypedExpr};

/// The value of a call that a condition makes for each row, as an expression with subqueries.
pub(super) fn inlined_condition(
    binder: &mut Binder<'_>,
    callee: &Arc<Callee>,
    arguments: &[TypedExpr],
) -> Option<Expr> {
    let is_condition = matches!(
        binder.level.no_aggregates_in,
        Some("WHERE" | "JOIN conditions" | "policy expressions")
    );
    let ty = callee.columns.first()?.ty;
    if !is_condition
        || ty == TypeId::VOID
        || !arguments.iter().any(|argument| argument.reads_columns())
        || binder.definition.notes.is_some()
    {
        return None;
    }
    let mut query = inlined(binder, callee, arguments, |inner, body| {
        let value = match body.loaded.program.code.first().map(|instruction| &instruction.op) {
            _ if body.loaded.is_sql => inner.sql_body(body, ty)?,
            Some(Op::Return { value: Some(sql) }) => {
                let node = expression_of(&format!("SELECT {}", sql.text))?;
                inner.isolated(Some(body.variables(sql)), |inner| {
                    let value = inner.expr(&node)?;
                    inner.assigned_value(value.expr, ty, NO_TYPMOD)
                })?
            }
            _ => return Err(too_complex()),
        };
        // The label keeps EXISTS from becoming a join, in which the caller's conditions could meet the body's rows.
        let value = Expr { kind: ExprKind::Relabel(Box::new(value)), ty, typmod: NO_TYPMOD };
        Ok(Query::select(Vec::new(), vec![Target::of(value)]))
    })?;
    Some(strict(callee.routine()?, arguments, query.targets.remove(0).expr))
}

/// Replaces the calls of set-returning SQL functions with their queries, so that conditions and limits reach their scans.
pub(crate) fn inline_sets(binder: &mut Binder<'_>, statement: &mut Query) {
    if !binder.routines.callees.iter().any(|callee| callee.returns_set()) {
        return;
    }
    binder.range_table.tables = std::mem::take(&mut statement.relations);
    for_all_queries(statement, &mut |query| {
        for item in items(&mut query.from) {
            if let JoinTree::Derived(derived) = item
                && let Rows::Calls { of, counted: false } = &derived.rows
                && let [call] = of.as_slice()
                && let Some(query) = query_of_set(binder, call)
            {
                derived.rows = Rows::Query(Box::new(Nested::of(query)));
            }
        }
    });
    statement.relations = std::mem::take(&mut binder.range_table.tables);
}

fn query_of_set(binder: &mut Binder<'_>, call: &SetCall) -> Option<Query> {
    let callee = Arc::clone(
        binder
            .routines
            .callee(call.procedure)
            .filter(|callee| callee.returns_set() && !callee.marks_null)?,
    );
    let routine = callee.routine().filter(|routine| !routine.is_strict)?;
    let arguments: Vec<_> = call.arguments.iter().cloned().map(TypedExpr::from).collect();
    inlined(binder, &callee, &arguments, |inner, body| {
        let ([first, _], true) = (body.loaded.program.code.as_slice(), body.loaded.is_sql) else {
            return Err(too_complex());
        };
        let Op::ReturnQuery { query: program::Query::Static { sql } } = &first.op else {
            return Err(too_complex());
        };
        let Some(node @ Node::SelectStmt(_)) =
            phantom_parser::parse(&sql.text)?.pop().map(|statement| statement.node)
        else {
            return Err(too_complex());
        };
        let query = inner.isolated(Some(body.variables(sql)), |inner| {
            if callee.is_stored() {
                inner.source.origin = TextOrigin::Stored;
            }
            Ok(inner.inner_select(&node, true)?.query)
        })?;

        // The call would convert the columns to the declared types.
        let fits =
            query.visible_targets().map(|target| target.expr.ty).eq(call.types.iter().copied())
                && callee.columns.iter().zip(&query.targets).all(|(column, target)| {
                    column.typmod < 0 || column.typmod == target.expr.typmod
                });
        fits.then_some(Query { is_barrier: routine.is_security_definer, ..query })
            .ok_or_else(too_complex)
    })
}

/// The query that `bind` makes of a callee's body, if it can take the call's place.
fn inlined(
    binder: &mut Binder<'_>,
    callee: &Arc<Callee>,
    arguments: &[TypedExpr],
    bind: impl FnOnce(&mut Binder<'_>, &SymbolicBody<'_>) -> Result<Query>,
) -> Option<Query> {
    let routine = callee.routine()?;
    let is_simple = routine.volatility != Volatility::Volatile
        && routine.settings.iter().all(|(name, _)| name.eq_ignore_ascii_case("search_path"))
        && callee.parameters.iter().all(|shape| matches!(shape, Shape::Scalar(..)))
        && arguments.iter().all(|value| is_repeatable(value) && !may_fail(value));
    // A plan would show the sizes of a definer's tables.
    if !is_simple
        || binder.context.step_kind().is_some()
        || routine.is_security_definer && binder.context.shows_plan
    {
        return None;
    }

    // Take on the function's role and path.
    let catalog = binder.context.catalog;
    let definer = routine.is_security_definer.then_some(routine.access.owner);
    let role = definer
        .map_or_else(|| catalog.role(binder.context.role), |oid| catalog.role_by_oid(oid))?;
    let mut settings = binder.context.settings.clone();
    settings.enter_routine(definer.map(|_| role.name.as_str()), &routine.settings).ok()?;
    let eval = EvalContext { format: Arc::clone(settings.format()), ..binder.context.eval.clone() };
    let of_session = SessionContext {
        settings: &settings,
        role: &role.name,
        eval: &eval,
        ddl: |_, _| Ok(None),
        ..*binder.context
    };
    let mut inner = Binder::in_context(
        BindContext { session_context: of_session, exemptions: None, ..binder.context },
        &[],
    )
    .ok()?;
    inner.routines.calls_identity = binder.routines.calls_identity;
    inner.routines.definer = definer.map(|_| routine.oid);

    let first = binder.range_table.tables.len();
    swap_numbering(binder, &mut inner);
    let query = inner.try_inlining(callee, |inner, loaded| {
        let mut query = bind(inner, &SymbolicBody::called_with(loaded, arguments.iter().cloned()))?;
        let is_allowed = fold_query(&mut query.clone(), &eval).is_ok()
            && is_self_contained(&mut query)
            && may_read(inner, first, role.oid);
        is_allowed.then_some(query).ok_or_else(too_complex)
    });
    swap_numbering(binder, &mut inner);
    let query = query?;

    // Privileges were checked just now, so any change of the catalog must bind the statement again.
    binder.dependencies.follows_catalog = true;
    binder.dependencies.is_single_use |= inner.dependencies.is_single_use;
    binder.dependencies.asks_session |= inner.dependencies.asks_session;
    binder.dependencies.asks_path |= inner.dependencies.asks_path;
    binder.dependencies.follows_formats |=
        inner.dependencies.follows_formats || inner.literals.has_inlined;
    binder.dependencies.additions |= inner.dependencies.additions;
    for relation in (first..binder.range_table.tables.len()).map(|at| at as u16) {
        let reader = inner.seen.owners.get(&relation).copied().or(definer);
        binder.seen.owners.extend(reader.map(|reader| (relation, reader)));
    }

    Some(query)
}

/// Hands a statement's relations and counters to another binder, or back.
fn swap_numbering(one: &mut Binder<'_>, other: &mut Binder<'_>) {
    use std::mem::swap;
    swap(&mut one.range_table, &mut other.range_table);
    swap(&mut one.routines.inlining, &mut other.routines.inlining);
    swap(&mut one.routines.inlined, &mut other.routines.inlined);
}

/// Whether a query has no effect, and gives the same rows whichever role and path it runs with.
fn is_self_contained(query: &mut Query) -> bool {
    let mut is_dependent = query.may_be_volatile() || query.has_call() || query.has_locks();
    for_all_nodes(query, &mut |expr| {
        let is_custom_setting = SessionUse::of(expr) == Some(SessionUse::ReadSetting)
            && matches!(&expr.operands()[0].kind, ExprKind::Const(Datum::Text(name)) if name.contains('.'));
        is_dependent |= (is_session_call(expr) || SessionUse::of(expr).is_some())
            && !is_custom_setting
            || expr.ty.element().unwrap_or(expr.ty).is_registered()
            || matches!(expr.kind, ExprKind::Pure(..))
            || matches!(expr.kind, ExprKind::Call(oid, _) if asks_catalog(oid));
    });
    !is_dependent
}

/// Whether `role` may use all that a body has named, and see all rows of its tables, the relations from `first` on.
fn may_read(inner: &Binder<'_>, first: usize, role: u32) -> bool {
    let SessionContext { catalog, eval, .. } = *inner.context;
    let mut needed: Vec<_> =
        inner.seen.routines.iter().copied().map(needs::Need::execute).collect();
    needed.extend(inner.seen.views.iter().chain(&inner.seen.others).copied());
    for relation in (first..inner.range_table.tables.len()).map(|at| at as u16) {
        let table = inner.table_of(relation);
        let by = inner.seen.owners.get(&relation).copied();
        if table.colocation == NO_COLOCATION
            || table.is_populated == Some(false)
            || is_temporary(&table.schema)
            || catalog.is_restricted(&table, by.unwrap_or(role))
        {
            return false;
        }
        needed.push(needs::Need {
            object: table.oid,
            rights: phantom_types::Right::Select as u16,
            any: false,
            by,
            is_named: true,
            extent: Extent::Whole,
        });
    }
    for need in &mut needed {
        need.by.get_or_insert(role);
    }
    inner.extras.cluster_call.is_none() && needs::check(&needed, &eval.format.names).is_ok()
}
