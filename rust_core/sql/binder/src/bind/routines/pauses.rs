//! Prepares a query for the calls that pause the executor.
//!
//! The session normally answers built-in functions such as `set_config` and `nextval` before a query runs, or applies
//! them after it. Where that could change the result, each call becomes a statement of its own, run at its turn.

use phantom_base::{Result, Set};
use phantom_catalog::ChangedSettings;
use phantom_functions::catalog;
use phantom_ir::bound::{
    Command, Cte, Derived, Expr, ExprKind, FIRST_VOLATILE_CALL, JoinTree, Nested, Outer, Query,
    Rows, Target, call_number, call_position,
};
use phantom_optimizer::simplify::{outer_values, overuses_sequence};
use phantom_statement::SessionUse;
use phantom_statement::internal_requests::{RowReader, has_unknown_argument, needs_pauses};
use phantom_statement::routine::staged::Callable;
use phantom_types::signature::Volatility;
use phantom_types::{NO_TYPMOD, TypeId};

use super::inputs::try_operands;
use super::lazy_sets::{has_expr, is_falsely_stable};
use super::setting_changes::{SettingChanges, depends_on, has_stable_reader};
use super::staged::{CallList, value_part};
use super::{for_all_nodes, for_all_queries, policy_calls};
use crate::bind::access::is_step;
use crate::bind::dml::insert::queries_of;
use crate::bind::query::rows::column;
use crate::bind::rewrite::shared::all_columns;
use crate::bind::rewrite::{items, substituted, try_inside};
use crate::bind::routines::Routines;
use crate::bind::{BindContext, Binder, Extras, RangeTable};

fn reader_of(binder: &Binder<'_>) -> RowReader {
    if is_step(binder.resolver()) { RowReader::Step } else { binder.routines.reader }
}

/// Whether a built-in call has effects that neither the session nor a batch may have ahead of their turn.
fn has_late_effects(binder: &Binder<'_>, query: &mut Query) -> bool {
    needs_pauses(query, reader_of(binder)) || overuses_sequence(query)
}

/// The OID of `clock_timestamp()`.
const CLOCK_TIMESTAMP: u32 = 2649;

fn is_clock(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Call(CLOCK_TIMESTAMP, _))
}

/// Whether a client's cursor returns the time, which must be that of each row's fetch.
fn returns_fetch_time(extras: &Extras, query: &Query) -> bool {
    extras.declared.is_some()
        && !query.has_locks()
        && query.targets.iter().any(|target| target.expr.any(&mut is_clock))
}

/// Whether a query must pause for a built-in function.
pub(super) fn has_built_ins(binder: &Binder<'_>, query: &mut Query) -> bool {
    let mut uses_session = false;
    let mut has_computed_setting = false;
    for_all_nodes(query, &mut |expr| {
        let usage = SessionUse::of(expr);
        uses_session |= usage.is_some();
        has_computed_setting |=
            usage == Some(SessionUse::ReadSetting) && has_unknown_argument(expr);
    });
    has_computed_setting
        || returns_fetch_time(&binder.extras, query)
        || uses_session && has_late_effects(binder, query)
}

/// How freely stable calls may be reordered, given the settings that their statement may change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StableCalls {
    /// They may run ahead of the statement, or for whole batches.
    Free,
    /// They run row by row, but those on constants in conditions may still precede the statement.
    RowByRow,
    /// All run at their turn.
    InOrder,
}

/// Converts the built-in functions that need the session into calls that pause the executor.
pub(super) fn convert_built_ins(
    binder: &mut Binder<'_>,
    query: &mut Query,
    calls: &mut CallList,
    changes: &SettingChanges,
    has_triggers: bool,
) -> Result<StableCalls> {
    mark_falsely_stable(&binder.context, &binder.routines, query);
    let has_set_config =
        has_expr(query, &|expr| SessionUse::of(expr) == Some(SessionUse::SetSetting));
    let converts_clock = returns_fetch_time(&binder.extras, query);
    let has_volatile_call = converts_clock || query.has_volatile_call();
    let has_effects = has_triggers
        || has_volatile_call
        || has_set_config
        || has_late_effects(binder, query)
        || has_routed_effect(&binder.context, query);
    let stable_calls = if has_set_config
        || has_stable_reader(&binder.context, &binder.routines, &changes.by_calls)
    {
        StableCalls::InOrder
    } else if has_stable_reader(&binder.context, &binder.routines, &changes.all) {
        StableCalls::RowByRow
    } else {
        StableCalls::Free
    };
    let mut converter = Converter {
        binder,
        calls,
        changes,
        converted_calls: Vec::new(),
        has_effects,
        has_volatile_call,
        converts_clock,
        stable_calls,
    };
    converter.query(query).map(|()| converter.stable_calls)
}

/// Makes the calls of STABLE routines that call volatile functions volatile too, so that rows do not share a result. Conditions stay as
/// they are, because PostgreSQL may evaluate those once too.
fn mark_falsely_stable(context: &BindContext<'_>, routines: &Routines, statement: &mut Query) {
    fn mark(expr: &mut Expr, positions: &Set<usize>) {
        expr.for_each_operand_mut(&mut |operand| mark(operand, positions));
        if let ExprKind::Call(number, _) = &mut expr.kind
            && call_position(*number).is_some_and(|position| positions.contains(&position))
        {
            *number |= FIRST_VOLATILE_CALL;
        }
    }

    let callees = &routines.callees;
    let is_volatile = |at: &usize| {
        callees[*at].routine().is_some_and(|routine| is_falsely_stable(context.catalog, routine))
    };
    let positions: Set<usize> = (0..callees.len()).filter(is_volatile).collect();
    if positions.is_empty() {
        return;
    }
    for_all_queries(statement, &mut |query| {
        let filter = query.filter.take();
        let mut from = std::mem::take(&mut query.from);
        query.for_each_expr_mut(&mut |expr| mark(expr, &positions));
        for item in items(&mut from) {
            if let JoinTree::Derived(derived) = item
                && let Rows::Values(rows) = &mut derived.rows
            {
                rows.iter_mut().flatten().for_each(|value| mark(value, &positions));
            }
        }
        query.filter = filter;
        query.from = from;
    });
}

struct Converter<'b, 'a> {
    binder: &'b mut Binder<'a>,
    calls: &'b mut CallList,
    changes: &'b SettingChanges,
    /// The converted calls, over their parameters, and their positions.
    converted_calls: Vec<(Expr, usize)>,
    /// Whether the order of the statement's effects can be observed.
    has_effects: bool,
    has_volatile_call: bool,
    converts_clock: bool,
    stable_calls: StableCalls,
}

impl Converter<'_, '_> {
    fn query(&mut self, query: &mut Query) -> Result<()> {
        let SettingChanges { by_calls, all, .. } = self.changes;
        self.changes.check_listed_sets(query)?;
        query.targets.iter_mut().try_for_each(|target| self.expr(&mut target.expr, all, true))?;

        // UPDATE and DELETE find their rows before the first trigger.
        let is_search = matches!(query.command, Command::Update { .. } | Command::Delete);
        let mut filter = query.filter.take();
        if let Some(filter) = &mut filter {
            let calls_before = policy_calls::count(filter);
            self.expr(filter, if is_search { by_calls } else { all }, false)?;
            if policy_calls::count(filter) > calls_before {
                policy_calls::guard_conditions(filter);
            }
        }

        // A table's own expressions are evaluated by its writer, which cannot pause.
        let constraints: Vec<_> = query.checks.extract_if(.., |check| check.is_plain()).collect();
        let generated = std::mem::take(&mut query.generated);
        let mut result = Ok(());
        query.for_each_expr_mut(&mut |expr| {
            if result.is_ok() {
                result = self.expr(expr, all, false);
            }
        });
        query.checks.extend(constraints);
        query.generated = generated;
        query.filter = filter;
        result.and_then(|()| try_inside(query, &mut |inside| self.query(inside)))
    }

    fn expr(&mut self, expr: &mut Expr, changed: &ChangedSettings, is_target: bool) -> Result<()> {
        try_operands(expr, &mut |operand| self.expr(operand, changed, is_target))?;
        if depends_on(expr, changed) {
            self.stable_calls = StableCalls::InOrder;
            let is_volatile = matches!(&expr.kind, ExprKind::Pure(pure, _) if pure.volatility == Volatility::Volatile);
            return self.convert(expr, is_volatile);
        }

        // A select list also follows the changes that were not predicted. Conditions do not, so that they can name keys.
        let may_settings_change = is_target && self.has_volatile_call;
        match SessionUse::of(expr) {
            Some(SessionUse::ReadSetting) if may_settings_change || has_unknown_argument(expr) => {
                self.convert(expr, false)
            }
            Some(usage) if usage != SessionUse::ReadSetting && self.has_effects => {
                self.convert(expr, true)
            }
            None if self.converts_clock && is_clock(expr) => self.convert(expr, true),
            _ => Ok(()),
        }
    }

    fn convert(&mut self, expr: &mut Expr, is_volatile: bool) -> Result<()> {
        // A constant sequence stays in the call, where its privileges are derived from it.
        let mut call = expr.clone();
        let mut arguments = Vec::new();
        call.for_each_operand_mut(&mut |argument| {
            if argument.ty != TypeId::REGCLASS || !matches!(argument.kind, ExprKind::Const(_)) {
                arguments.push(argument.clone());
                argument.kind = ExprKind::Param(arguments.len() as u16 - 1);
            }
        });

        let position = if let Some((_, position)) =
            self.converted_calls.iter().find(|(known, _)| *known == call)
        {
            *position
        } else {
            let function = match call.kind {
                ExprKind::Call(oid, _) => catalog::procedure(oid),
                _ => None,
            };
            let types: Vec<_> = arguments.iter().map(|argument| argument.ty).collect();
            let part = value_part(
                self.binder,
                Query::select(Vec::new(), vec![Target::of(call.clone())]),
                &types,
            )?;
            let position = self
                .calls
                .add(function.map_or("", |function| function.name), Callable::BuiltIn(part));
            self.converted_calls.push((call, position));
            position
        };
        expr.kind = ExprKind::Call(call_number(position, is_volatile), arguments);
        Ok(())
    }
}

/// Makes the enclosing query compute each LIMIT and OFFSET that passes one of the enclosing query's columns
/// to a call.
pub(super) fn pass_counts_in(binder: &mut Binder<'_>, query: &mut Query) {
    let mut pass_in = |nested: &mut Nested| {
        let values = outer_values(nested);
        let counts = nested.query.offset.iter_mut().chain(&mut nested.query.limit);
        for count in counts.filter(|expr| expr.has_call() && expr.reads_columns()) {
            let relation = binder
                .derived("", Rows::Values(Vec::new()), vec![column("", count.ty, NO_TYPMOD)])
                .relation;
            let value = std::mem::replace(count, Expr::column(relation, 1, count.ty));
            nested.outer.push(Outer { relation, attnum: 1, value: substituted(value, &values) });
        }
    };
    for_all_nodes(query, &mut |expr| {
        if let ExprKind::Subquery(subquery) = &mut expr.kind {
            pass_in(&mut subquery.nested);
        }
    });
    for_all_queries(query, &mut |query| {
        for item in items(&mut query.from) {
            if let JoinTree::Derived(derived) = item
                && let Rows::Query(nested) = &mut derived.rows
            {
                pass_in(nested);
            }
        }
    });
}

/// Moves a volatile function from the FROM of a subquery into the statement's WITH, if its arguments read no row. As in
/// PostgreSQL, it then runs once however often the subquery does.
pub(super) fn share_function_rows(range_table: &mut RangeTable, statement: &mut Query) {
    if !statement.is_volatile() {
        return;
    }
    let mut shared = Vec::new();
    let mut share = |repeated: &mut Query| {
        for item in items(&mut repeated.from) {
            // The calls of a select list have no name.
            if let JoinTree::Derived(derived) = item
                && is_function(&derived.rows)
                && range_table
                    .entries
                    .get(&derived.relation)
                    .is_some_and(|entry| !entry.name.is_empty())
            {
                let Nested { query, outer } = Nested::of(all_columns(Derived::clone(derived)));
                if outer.is_empty() && query.is_volatile() {
                    derived.rows = Rows::Cte(range_table.next_cte);
                    shared.push(Cte::new(range_table.next_cte, query));
                    range_table.next_cte += 1;
                }
            }
        }
    };
    for_all_nodes(statement, &mut |expr| {
        if let ExprKind::Subquery(subquery) = &mut expr.kind
            && !subquery.nested.outer.is_empty()
        {
            share(&mut subquery.nested.query);
        }
    });
    for_all_queries(statement, &mut |query| {
        for recursion in query.with.iter_mut().filter_map(|cte| cte.recursion.as_mut()) {
            share(&mut recursion.query);
        }
        for item in items(&mut query.from) {
            if let JoinTree::Derived(derived) = item
                && let Rows::Query(lateral) = &mut derived.rows
                && !lateral.outer.is_empty()
            {
                share(&mut lateral.query);
            }
        }
    });
    statement.with.splice(..0, shared);
}

/// Whether a FROM item is a function without subqueries. A scalar one is a query of one unnamed value.
fn is_function(rows: &Rows) -> bool {
    match rows {
        Rows::Calls { of, .. } => {
            !of.iter().flat_map(|call| &call.arguments).any(Expr::has_subquery)
        }
        Rows::Query(nested) => {
            nested.query.from.is_empty()
                && !nested.query.is_nested()
                && matches!(&nested.query.targets[..], [only] if only.name.is_empty())
        }
        _ => false,
    }
}

/// Whether a write into partitions, which become several writes, has a built-in function with an effect.
pub(super) fn has_routed_effect(context: &BindContext<'_>, query: &mut Query) -> bool {
    let catalog = context.catalog;
    let mut has_effect = false;
    if query
        .target_tables()
        .filter_map(|oid| catalog.table_by_oid(oid))
        .any(|table| table.partitioning.is_some() || table.has_children())
    {
        for_all_nodes(query, &mut |expr| {
            has_effect |=
                matches!(SessionUse::of(expr), Some(SessionUse::Request | SessionUse::SetSetting));
        });
    }
    has_effect
}

/// Moves calls out of VALUES, which evaluates its rows without operators.
pub(super) fn place_calls(binder: &mut Binder<'_>, query: &mut Query) {
    for_all_queries(query, &mut |query| {
        if let Command::Insert(insert) = &mut query.command
            && query.from.is_empty()
            && insert.rows.iter().flatten().any(Expr::has_call)
        {
            query.from.push(as_source(binder, &mut insert.rows));
        }
        for item in items(&mut query.from) {
            if let JoinTree::Derived(derived) = item
                && let Rows::Values(rows) = &mut derived.rows
                && rows.iter().flatten().any(Expr::has_call)
            {
                derived.rows = queries_of(std::mem::take(rows));
            }
        }
    });
}

/// Moves the rows of an INSERT into a FROM item, and leaves one row that reads it. If all calls are the same in each
/// row, as those of defaults are, they stay in that row.
fn as_source(binder: &mut Binder<'_>, rows: &mut Vec<Vec<Expr>>) -> JoinTree {
    let mut values = std::mem::take(rows);
    let mut row = values[0].clone();
    let has_same_calls = |other: &Vec<Expr>| {
        other.iter().zip(&row).all(|(a, b)| a == b || !a.has_call() && !b.has_call())
    };
    let are_calls_shared = values.iter().all(has_same_calls);
    for value in values.iter_mut().flatten().filter(|value| are_calls_shared && value.has_call()) {
        *value = Expr::null(value.ty);
    }

    let columns = row.iter().map(|expr| column("", expr.ty, expr.typmod)).collect();
    let derived = binder.derived("", Rows::Values(values), columns);
    for (attnum, value) in
        (1..).zip(&mut row).filter(|(_, expr)| !are_calls_shared || !expr.has_call())
    {
        value.kind = ExprKind::Column { relation: derived.relation, attnum };
    }
    rows.push(row);
    JoinTree::Derived(Box::new(derived))
}
