//! Decides which statements can run as point plans.

use phantom_base::sync::Arc;
use phantom_catalog::equality::{has_several_keys, is_equality};
use phantom_catalog::{ForeignKey, Table, layout_of};
use phantom_functions::catalog::{LOCK_TOKEN, ROW_VERSION};
use phantom_ir::bound::{
    Command, Expr, ExprKind, IS_UPDATED, JoinTree, Query, ROW_KEY, WaitPolicy,
};
use phantom_types::TypeId;
use phantom_types::codec::row::RowLayout;

use super::{KEYS_MAX, Parent, PointPlan, ROWS_MAX};
use crate::entries::Indexes;
use crate::foreign::{ForeignKeyChecks, ParentKey, is_deferred};

/// Whether a query has none of the clauses and targets that need the executor.
fn is_plain(query: &Query, tables: &[Arc<Table>]) -> bool {
    query.grouping.is_none()
        && !query.distinct
        && (query.limit.is_none() || !query.from.is_empty() && !query.is_write())
        && query.offset.is_none()
        && query.with.is_empty()
        && query.windows.is_empty()
        && query.analysis.is_none()
        && !query.pauses()
        && !query.has_event_checks()
        && query.triggers.is_empty()
        && tables.first().is_none_or(|table| {
            table.partitioning.is_none() && !(table.is_view() && query.is_write())
        })
}

/// The point plan of a query over the tables of its range table; `None` if it is not one.
pub fn classify(query: &Arc<Query>, tables: &[Arc<Table>]) -> Option<PointPlan> {
    let plain = is_plain(query, tables) && !reads_system_columns(query);
    // The expressions of a key may be evaluated again in the filter, so they must not be volatile. The
    // rows of an INSERT are evaluated once.
    let is_insert = matches!(query.command, Command::Insert(_));
    if !plain || query.is_nested() || !(tables.is_empty() || is_insert) && query.may_be_volatile() {
        return None;
    }
    // The foreign key checks for existing rows are unknown until those rows are read.
    let checks = tables.first().map(|table| ForeignKeyChecks::of(table, &query.command));
    let checks = checks.unwrap_or_default();
    if checks.children || checks.duplicates || checks.parents && !is_insert {
        return None;
    }
    // The number of entries that a row has in an inverted index is unbounded.
    if tables.first().is_some_and(|table| writes_inverted_index(query, table)) {
        return None;
    }
    let parents = if is_insert { parents(query, tables)? } else { Vec::new() };
    let is_required = || calls(query, LOCK_TOKEN) || calls(query, ROW_VERSION);
    let make_plan = |table: Option<&Arc<Table>>, keys| PointPlan {
        parents: parents.clone(),
        query: query.clone(),
        table: table.cloned(),
        keys,
        is_exact: false,
        is_key_list: false,
        watches_locks: table.is_some() && watches_locks(query),
        is_required: is_required(),
        indexes: table.map_or_else(Indexes::default, |table| written_indexes(query, table)),
        layout: table.map_or_else(|| RowLayout::new(&[]), |table| layout_of(table)),
    };

    // Find the keys that the command touches.
    match &query.command {
        Command::Insert(insert) => {
            let table = tables.first()?;
            let fits = insert.rows.len() <= ROWS_MAX
                && query.from.is_empty()
                && insert.update.as_ref().is_none_or(|update| update.keeps_key(table))
                && (insert.update.is_none()
                    || table.indexes.is_empty() && table.foreign_keys.is_empty());
            fits.then(|| make_plan(Some(table), Vec::new()))
        }
        Command::Select if query.from.is_empty() => {
            query.sort.is_empty().then(|| make_plan(None, Vec::new()))
        }
        Command::Enforce(_) | Command::Settle(_) | Command::Analyze(_) => None,
        Command::Select | Command::Update { .. } | Command::Delete => {
            let [JoinTree::Relation(0)] = query.from.as_slice() else { return None };
            let table = tables.first()?;
            if changes_key(query, table) {
                return None;
            }
            let mut key_columns =
                table.primary_key.iter().filter_map(|attnum| table.column(*attnum));
            if key_columns.any(|column| has_several_keys(column.ty)) && !is_required() {
                return None;
            }
            let filter = query.filter.as_ref()?;
            let FilterKeys { keys, is_composite, is_whole_filter } = keys(table, filter)?;
            let is_exact = is_whole_filter && has_exact_keys(table);
            // With several keys, only the rows that pass the filter may be locked, so the keys must
            // decide that. SKIP LOCKED depends on the locks at run time.
            let is_plain = query.sort.is_empty() && query.locks.is_empty() || keys.len() == 1;
            let mut is_other = |expr: &Expr| matches!(expr.kind, ExprKind::Column { attnum, .. } if !table.primary_key.contains(&attnum));
            let is_listed = is_in_key_order(query, table, &keys)
                && (query.locks.is_empty() || !filter.any(&mut is_other));
            let skips = query.locks.iter().any(|lock| lock.wait_policy == WaitPolicy::Skip);
            let is_key_list = is_composite || !is_plain;
            let fits_limit = query.limit.is_none() || keys.len() == 1 && !query.with_ties;
            ((is_plain || is_listed) && !skips && fits_limit).then(|| PointPlan {
                is_exact,
                is_key_list,
                ..make_plan(Some(table), keys)
            })
        }
    }
}

fn writes_inverted_index(query: &Query, table: &Arc<Table>) -> bool {
    table.has_inverted()
        && written_indexes(query, table)
            .iter()
            .any(|maintained| !maintained.index.method.is_ordered())
}

/// Whether a statement may change a row's primary key, or its entry in a unique index or an exclusion constraint. That is
/// a second key, which is unknown until the row is read.
fn changes_key(query: &Query, table: &Arc<Table>) -> bool {
    matches!(&query.command, Command::Update { assignments }
        if assignments.iter().any(|(attnum, _)| table.primary_key.contains(attnum)))
        || written_indexes(query, table)
            .iter()
            .any(|maintained| maintained.index.is_unique || maintained.index.exclusion.is_some())
}

/// See `PointPlan::watches_locks`.
fn watches_locks(query: &Query) -> bool {
    matches!(query.command, Command::Select) && query.locks.is_empty() && calls(query, LOCK_TOKEN)
}

fn calls(query: &Query, procedure: u32) -> bool {
    let mut is_call = |expr: &Expr| matches!(expr.kind, ExprKind::Call(oid, _) if oid == procedure);
    let mut is_found = false;
    query.for_each_expr(&mut |expr| is_found = is_found || expr.any(&mut is_call));
    is_found
}

/// Locates the parents of new rows; `None` if a table is partitioned, or missing, which the general
/// executor reports.
fn parents(query: &Query, tables: &[Arc<Table>]) -> Option<Vec<Parent>> {
    let keys =
        tables.first()?.foreign_keys.iter().enumerate().filter(|(_, key)| key.checks_new_rows());
    let parent = |(foreign_key, key): (usize, &ForeignKey)| {
        let table = tables
            .iter()
            .find(|table| table.oid == key.parent && table.partitioning.is_none())?
            .clone();
        let place = ParentKey::of(key, &table).filter(|lookup| lookup.is_direct(&tables[0]))?;
        let is_deferred = is_deferred(key.oid, key.deferral, &query.switched);
        Some(Parent { foreign_key, table, lookup: place, is_deferred })
    };
    keys.map(parent).collect()
}

/// The indexes whose entries a statement may write.
pub(super) fn written_indexes(query: &Query, table: &Table) -> Indexes {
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

/// Whether ascending keys have the order that a query asks for.
fn is_in_key_order(query: &Query, table: &Table, keys: &[Vec<Expr>]) -> bool {
    let varies = |at: &usize| {
        keys.iter().any(|key| key.get(*at) != keys.first().and_then(|first| first.get(*at)))
    };
    let mut columns =
        (0..table.primary_key.len()).filter(varies).filter_map(|at| table.primary_key.get(at));
    query.sort.iter().all(|key| {
        let sorted = query.targets.get(usize::from(key.target)).zip(columns.next());
        !key.descending && sorted.is_some_and(|(target, attnum)| is_column(&target.expr, *attnum))
    })
}

/// The keys that a filter confines a table to.
struct FilterKeys {
    keys: Vec<Vec<Expr>>,
    /// Whether they come from more than equalities or IN on a key of one column.
    is_composite: bool,
    /// Whether the filter has no conditions besides those that name the keys.
    is_whole_filter: bool,
}

fn keys(table: &Table, filter: &Expr) -> Option<FilterKeys> {
    // A condition names at most one column, so a key leaves none unused if there are as many as it has columns.
    let (columns, all) = (table.primary_key.as_slice(), filter.conjuncts());
    let is_whole_filter = all.len() == columns.len();
    if let [attnum] = columns
        && let Some(values) = all.iter().find_map(|conjunct| one_of(table, *attnum, conjunct))
    {
        let keys = values.into_iter().map(|value| vec![value]).collect();
        return Some(FilterKeys { keys, is_composite: false, is_whole_filter });
    }

    // Equalities may give a value to every column of the key.
    let value_in = |conjuncts: &[Expr], attnum: u16| {
        conjuncts.iter().find_map(|conjunct| equal_to(table, attnum, conjunct))
    };
    let fixed: Vec<Option<Expr>> = columns.iter().map(|attnum| value_in(all, *attnum)).collect();
    let key = |missing: &dyn Fn(u16) -> Option<Expr>| {
        let values = columns.iter().zip(&fixed);
        values
            .map(|(attnum, value)| value.clone().or_else(|| missing(*attnum)))
            .collect::<Option<Vec<_>>>()
    };
    if let Some(key) = key(&|_| None) {
        return (!key.is_empty()).then(|| FilterKeys {
            keys: vec![key],
            is_composite: false,
            is_whole_filter,
        });
    }

    // Otherwise one OR or IN must name the other columns.
    all.iter().find_map(|conjunct| match &conjunct.kind {
        ExprKind::Or(arms) if arms.len() <= KEYS_MAX => {
            let of_arm = |arm: &Expr| key(&|attnum| value_in(arm.conjuncts(), attnum));
            let keys = arms.iter().map(of_arm).collect::<Option<_>>()?;
            let is_whole_filter =
                arms.iter().all(|arm| all.len() - 1 + arm.conjuncts().len() == columns.len());
            Some(FilterKeys { keys, is_composite: true, is_whole_filter })
        }
        _ => columns.iter().find_map(|listed| {
            let key = |value: Expr| key(&|attnum| (attnum == *listed).then(|| value.clone()));
            let values = one_of(table, *listed, conjunct)?;
            let keys = values.into_iter().map(key).collect::<Option<_>>()?;
            Some(FilterKeys { keys, is_composite: true, is_whole_filter })
        }),
    })
}

/// Whether equal primary keys imply equal values. Keys of other types may be equal where the values are not.
fn has_exact_keys(table: &Table) -> bool {
    let is_exact = |ty: TypeId| ty.is_integer() || is_text(ty) || ty == TypeId::UUID;
    table
        .primary_key
        .iter()
        .all(|attnum| table.column(*attnum).is_some_and(|column| is_exact(column.ty)))
}

/// The value that `column = value` gives a column.
pub(super) fn equal_to(table: &Table, attnum: u16, conjunct: &Expr) -> Option<Expr> {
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

/// Whether an expression is this column of relation 0, ignoring casts that only relabel it.
fn is_column(expr: &Expr, wanted: u16) -> bool {
    match &expr.kind {
        ExprKind::Column { relation: 0, attnum } => *attnum == wanted,
        ExprKind::Relabel(operand) => is_column(operand, wanted),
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

/// Whether a query reads `ctid` or `xmax`, which a decoded row lacks.
fn reads_system_columns(query: &Query) -> bool {
    let mut is_read = false;
    query.for_each_expr(&mut |expr| {
        is_read |= expr.any(&mut |node| {
            matches!(node.kind, ExprKind::Column { attnum: ROW_KEY | IS_UPDATED, .. })
        });
    });
    is_read
}
