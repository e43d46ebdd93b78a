//! Splits the query of a cursor with a locking clause, so that rows are locked as they are fetched.
//!
//! Opening the cursor starts the query without locks, to list the primary keys of its rows. Each FETCH runs the query with
//! its locks for the next keys. As in PostgreSQL, the first snapshot thus decides the rows and their order, and
//! a row that another transaction has changed since is checked again.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, BoolExpr, BoolExprType, SelectStmt};
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_ir::bound::{CursorLocks, Expr, ExprKind, JoinKind, JoinTree, Query, WaitPolicy};
use phantom_statement::LockingCursor;
use phantom_statement::routine::{Binding, Bound, CursorPart, Environment, Shape, Usage};
use phantom_types::{TypeId, quoted};

use super::cursor::text_of;
use super::routines::CURRENT_SETTING;
use super::routines::nested::bind_text;
use super::{Binder, wrap_node};
use crate::bind::routines::Routines;
use crate::bind::stored::parsed;
use crate::bind::{BindContext, RangeTable};

/// Prepares the binder for a routine's text, which may be the query of a cursor or a part of one.
pub(super) fn enter(routines: &mut Routines, environment: &Environment) {
    (routines.cursor, routines.is_named_cursor) = match environment.cursor_part {
        Some(CursorPart::Listing) => (Some(CursorLocks::AtFetch), false),
        Some(CursorPart::Locking { has_keys }) => (None, has_keys),
        None => (environment.is_cursor.then_some(CursorLocks::AtStart), environment.is_cursor),
    };
}

/// Splits a bound query if it is that of such a cursor. One that cannot be split locks all rows at once.
/// A client's statement has no `environment`.
pub(super) fn split(
    binder: &mut Binder<'_>,
    statement: &Node,
    query: &Query,
    environment: Option<&Environment>,
) {
    let is_declared = binder.extras.declared.is_some() && environment.is_none();
    let statement = match statement {
        Node::DeclareCursorStmt(declare) => {
            declare.query.as_ref().and_then(|node| node.node.as_ref())
        }
        other => Some(other),
    };
    if let Some(Node::SelectStmt(select)) = statement
        && binder.routines.cursor == Some(CursorLocks::AtStart)
        && is_divisible(query)
        && !follows_session(&binder.range_table, query)
        && (is_declared || is_queue(&binder.context, &binder.range_table, query))
        && let Some(environment) = environment.cloned().or_else(|| of_parameters(binder))
    {
        binder.routines.locking = split_query(binder, select, query, environment);
    }
}

/// Whether a query gives the same rows in parts. Later parts would see later states of any rows that it does not lock.
fn is_divisible(query: &Query) -> bool {
    let mut has_subquery = false;
    query.for_each_query(&mut |_| has_subquery = true);
    let tables: usize = query.from.iter().map(|tree| tree.relations().0.len()).sum();
    !query.locks.is_empty()
        && query.locks.len() == tables
        && query.limit.is_none()
        && query.offset.is_none()
        && !query.may_be_volatile()
        && !has_subquery
}

/// Whether policies or settings decide the query's rows. Later fetches would see their later states.
fn follows_session(range_table: &RangeTable, query: &Query) -> bool {
    let mut is_setting =
        |expr: &Expr| matches!(&expr.kind, ExprKind::Call(oid, _) if CURRENT_SETTING.contains(oid));
    let mut reads_setting = false;
    query.for_each_expr(&mut |expr| reads_setting |= expr.any(&mut is_setting));
    reads_setting || tables_of(range_table).any(|table| table.security.is_enabled)
}

/// Whether the query skips locked rows, so that locking them all would hide them from other sessions. Each
/// fetch is checked as a statement that also reads the keys, so the privileges must be the session's own, and
/// cover whole tables.
fn is_queue(context: &BindContext<'_>, range_table: &RangeTable, query: &Query) -> bool {
    query.locks.iter().all(|lock| lock.wait_policy == WaitPolicy::Skip)
        && !context.settings.is_in_definer()
        && tables_of(range_table).all(|table| table.access.columns.is_none())
}

fn tables_of(range_table: &RangeTable) -> impl Iterator<Item = &Arc<Table>> {
    range_table.entries.values().filter_map(|entry| entry.table.as_ref())
}

/// The parameters of a client's statement, as variables.
fn of_parameters(binder: &mut Binder<'_>) -> Option<Environment> {
    let shapes: Vec<Shape> = binder.parameters.types().ok()?.into_iter().map(Shape::of).collect();
    Some(Environment {
        positional: shapes.len(),
        shapes,
        is_dynamic: true,
        literals: binder.literals.earlier_reading.clone(),
        ..Environment::default()
    })
}

fn split_query(
    binder: &Binder<'_>,
    select: &SelectStmt,
    query: &Query,
    mut environment: Environment,
) -> Option<LockingCursor> {
    let (keys, arrays): (Vec<String>, Vec<TypeId>) =
        keys_of_rows(&binder.range_table, query)?.into_iter().unzip();
    let bind = |text: &str, environment: &Environment| match bind_text(
        text,
        &Usage::Statement,
        environment,
        *binder.context,
    ) {
        Ok(Bound::Statement(statement)) => Some(statement),
        _ => None,
    };
    environment.is_cursor = false;
    environment.cursor_part = Some(CursorPart::Listing);
    let select = with_keys(select, &keys)?;
    let listing_text = text_of(&Node::SelectStmt(Box::new(select.clone()))).ok()?;
    let listing =
        bind(&listing_text, &environment).filter(|statement| statement.cursor.is_some())?;

    // The arrays of keys are further variables.
    let first_array = environment.shapes.len();
    let names: Vec<String> = (0..keys.len()).map(|at| format!("?keys {at}?")).collect();
    environment.names.extend(names.iter().cloned().zip((first_array..).map(Some)));
    environment.shapes.extend(arrays.iter().copied().map(Shape::of));
    environment.cursor_part =
        Some(CursorPart::Locking { has_keys: binder.routines.is_named_cursor });
    let text = locking_text(&select, &keys, &names)?;
    let locking = bind(&text, &environment)?;
    let binding = Arc::new(Binding::Sql(text.into(), Usage::Statement, environment));
    Some(LockingCursor { listing, locking, binding, first_array, arrays })
}

/// The query with its keys as last columns.
fn with_keys(select: &SelectStmt, keys: &[String]) -> Option<SelectStmt> {
    let mut listing = select.clone();
    for key in keys {
        let val = Some(Box::new(wrap_node(parsed(key).ok()?)));
        let target = protobuf::ResTarget { name: "?key?".to_owned(), val, ..Default::default() };
        listing.target_list.push(wrap_node(Node::ResTarget(Box::new(target))));
    }
    Some(listing)
}

/// The query for only the keys in the named arrays.
fn locking_text(select: &SelectStmt, keys: &[String], arrays: &[String]) -> Option<String> {
    let mut conditions: Vec<String> = keys
        .iter()
        .zip(arrays)
        .map(|(key, array)| format!("{key} = ANY ({})", quoted(array)))
        .collect();
    if keys.len() > 1 {
        let unnested: Vec<String> =
            arrays.iter().map(|array| format!("pg_catalog.unnest({})", quoted(array))).collect();
        conditions.push(format!("({}) IN (SELECT {})", keys.join(", "), unnested.join(", ")));
    }
    let mut filter = wrap_node(parsed(&conditions.join(" AND ")).ok()?);
    if let Some(user_filter) = select.where_clause.as_deref() {
        let args = vec![user_filter.clone(), filter];
        filter = wrap_node(Node::BoolExpr(Box::new(BoolExpr {
            boolop: BoolExprType::AndExpr.into(),
            args,
            ..Default::default()
        })));
    }
    let locking = SelectStmt { where_clause: Some(Box::new(filter)), ..select.clone() };
    text_of(&Node::SelectStmt(Box::new(locking))).ok()
}

/// The qualified key columns that identify the query's rows, each with its array type.
fn keys_of_rows(range_table: &RangeTable, query: &Query) -> Option<Vec<(String, TypeId)>> {
    let (mut pending, mut keys): (Vec<&JoinTree>, _) = (query.from.iter().collect(), Vec::new());
    while let Some(tree) = pending.pop() {
        let range = match tree {
            JoinTree::Relation(relation) => range_table.entries.get(relation)?,
            JoinTree::Join { kind: JoinKind::Inner, left, right, .. } => {
                pending.extend([&**left, &**right]);
                continue;
            }
            _ => return None,
        };
        for attnum in &range
            .table
            .as_ref()
            .filter(|table| !table.primary_key.is_empty() && !table.has_children())?
            .primary_key
        {
            let column = range
                .columns
                .get(usize::from(*attnum) - 1)
                .filter(|column| !column.ty.is_array())?;
            keys.push((
                format!("{}.{}", quoted(&range.name), quoted(&column.name)),
                column.ty.array()?,
            ));
        }
    }
    Some(keys)
}
