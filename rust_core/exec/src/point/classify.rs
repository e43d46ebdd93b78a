//! Decides which statements can run as point plans.

use phantom_base::sync::Arc;
use phantom_query::bound::{Command, Expr, ExprKind, JoinTree, Query, WhenTaken};
use phantom_query::catalog::{ForeignKey, Table, layout_of};
use phantom_types::codec::row::RowLayout;
use phantom_types::{TypeId, catalog};

use super::{KEYS_MAX, Parent, PointPlan, ROWS_MAX};
use crate::entries::Indexes;
use crate::foreign::{Concerns, ParentKey, is_deferred};

/// The point plan of a query over the tables of its range table; `None` if it is not one.
pub fn classify(query: &Arc<Query>, tables: &[Arc<Table>]) -> Option<PointPlan> {
    let plain = query.grouping.is_none()
        && !query.distinct
        && query.limit.is_none()
        && query.offset.is_none()
        && query.with.is_empty()
        && query.windows.is_empty()
        && query.analysis.is_none();
    // The expressions of a key are evaluated again in the filter, so they must not be volatile. The
    // rows of an INSERT are evaluated once.
    let is_insert = matches!(query.command, Command::Insert(_));
    if !plain || query.is_nested() || !(tables.is_empty() || is_insert) && query.draws() {
        return None;
    }
    // The foreign key checks for existing rows are unknown until those rows are read.
    let concerns = tables.first().map(|table| Concerns::of(table, &query.command));
    let concerns = concerns.unwrap_or_default();
    if concerns.children || concerns.parents && !is_insert {
        return None;
    }
    let parents = if is_insert { parents(query, tables)? } else { Vec::new() };
    let made = |table: Option<&Arc<Table>>, keys| PointPlan {
        parents: parents.clone(),
        query: query.clone(),
        table: table.cloned(),
        keys,
        indexes: table.map_or_else(Indexes::default, |table| written(query, table)),
        layout: table.map_or_else(|| RowLayout::new(&[]), |table| layout_of(table)),
    };
    match &query.command {
        Command::Insert(insert) => {
            let table = tables.first()?;
            let fits = insert.rows.len() <= ROWS_MAX
                && query.from.is_empty()
                && (insert.update.is_none()
                    || table.indexes.is_empty() && table.foreign_keys.is_empty());
            fits.then(|| made(Some(table), Vec::new()))
        }
        Command::Select if query.from.is_empty() => {
            query.sort.is_empty().then(|| made(None, Vec::new()))
        }
        Command::Enforce(_) | Command::Settle(_) | Command::Analyze(_) => None,
        Command::Select | Command::Update { .. } | Command::Delete => {
            let [JoinTree::Relation(0)] = query.from.as_slice() else { return None };
            let table = tables.first()?;
            // A changed key is a second key, which is unknown until the row is read.
            if let Command::Update { assignments } = &query.command
                && assignments.iter().any(|(attnum, _)| table.primary_key.contains(attnum))
            {
                return None;
            }
            if written(query, table).iter().any(|kept| kept.index.is_unique) {
                return None;
            }
            let keys = keys(table, query.filter.as_ref()?)?;
            // With several keys, only the rows that pass the filter may be locked. SKIP LOCKED
            // depends on the locks at run time.
            let is_plain = query.sort.is_empty() && query.locks.is_empty() || keys.len() == 1;
            let skips = query.locks.iter().any(|lock| lock.taken == WhenTaken::Skip);
            (is_plain && !skips).then(|| made(Some(table), keys))
        }
    }
}

/// Locates the parents of new rows; `None` if a table is missing, which the general executor
/// reports.
fn parents(query: &Query, tables: &[Arc<Table>]) -> Option<Vec<Parent>> {
    let keys = tables.first()?.foreign_keys.iter().enumerate();
    let parent = |(foreign_key, key): (usize, &ForeignKey)| {
        let table = tables.iter().find(|table| table.oid == key.parent)?.clone();
        let place = ParentKey::of(key, &table)?;
        let is_deferred = is_deferred(key, &query.switched);
        Some(Parent { foreign_key, table, place, is_deferred })
    };
    keys.map(parent).collect()
}

/// The indexes whose entries a statement may write.
fn written(query: &Query, table: &Table) -> Indexes {
    match &query.command {
        Command::Select => Indexes::default(),
        Command::Update { assignments } => Indexes::changed_by(table, &query.indexes, |attnum| {
            assignments.iter().any(|(assigned, _)| *assigned == attnum)
        }),
        Command::Insert(_)
        | Command::Delete
        | Command::Enforce(_)
        | Command::Settle(_)
        | Command::Analyze(_) => Indexes::of(table, &query.indexes, |_| true),
    }
}

/// The keys that a filter confines a table to.
fn keys(table: &Table, filter: &Expr) -> Option<Vec<Vec<Expr>>> {
    if table.primary_key.is_empty() {
        return None;
    }
    let conjuncts = match &filter.kind {
        ExprKind::And(of) => of.iter().collect(),
        _ => vec![filter],
    };
    if let [attnum] = table.primary_key.as_slice()
        && let Some(values) = conjuncts.iter().find_map(|conjunct| one_of(table, *attnum, conjunct))
    {
        return Some(values.into_iter().map(|value| vec![value]).collect());
    }
    let mut key = Vec::with_capacity(table.primary_key.len());
    for attnum in &table.primary_key {
        key.push(conjuncts.iter().find_map(|conjunct| equal_to(table, *attnum, conjunct))?);
    }
    Some(vec![key])
}

/// The value that `column = value` gives a column.
fn equal_to(table: &Table, attnum: u16, conjunct: &Expr) -> Option<Expr> {
    let ExprKind::Call(procedure, sides) = &conjunct.kind else { return None };
    let [left, right] = sides.as_slice() else { return None };
    if !is_equality(*procedure) {
        return None;
    }
    if is_column(left, attnum) {
        return key_value(table, attnum, right);
    }
    is_column(right, attnum).then(|| key_value(table, attnum, left))?
}

/// The values that `column IN (..)` gives a column.
fn one_of(table: &Table, attnum: u16, conjunct: &Expr) -> Option<Vec<Expr>> {
    let ExprKind::In { equal, needle, list } = &conjunct.kind else { return None };
    if !is_equality(*equal) || !is_column(needle, attnum) || list.len() > KEYS_MAX {
        return None;
    }
    list.iter().map(|value| key_value(table, attnum, value)).collect()
}

fn is_equality(procedure: u32) -> bool {
    catalog::operators_named("=").any(|operator| operator.procedure == procedure)
}

/// Whether an expression is this column of relation 0, ignoring casts that only relabel it.
fn is_column(expr: &Expr, wanted: u16) -> bool {
    match &expr.kind {
        ExprKind::Column { relation: 0, attnum } => *attnum == wanted,
        ExprKind::Relabel(of) => is_column(of, wanted),
        _ => false,
    }
}

/// A value that can be encoded as the column's key: known before any row is read, and of a type
/// whose keys are the column's.
fn key_value(table: &Table, attnum: u16, value: &Expr) -> Option<Expr> {
    let column = table.column(attnum)?.ty;
    let same = column == value.ty
        || (column.is_integer() && value.ty.is_integer())
        || (is_text(column) && is_text(value.ty));
    (same && !value.reads_columns()).then(|| value.clone())
}

fn is_text(ty: TypeId) -> bool {
    matches!(ty, TypeId::TEXT | TypeId::VARCHAR)
}
