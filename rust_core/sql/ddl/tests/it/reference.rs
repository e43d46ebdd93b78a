//! A reference implementation of SELECT: nested loops, one row at a time, using `scalar`.

use std::cmp::Ordering;

use phantom_base::Result;
use phantom_catalog::layout_of;
use phantom_functions::aggregates::{Groups, States};
use phantom_functions::catalog::default_format;
use phantom_ir::bound::{Aggregate, Expr, ExprKind, Grouping, JoinKind, JoinTree, Query, SortKey};
use phantom_ir::scalar::{Columns, Scope};
use phantom_statement::Planned;
use phantom_types::{Column, Datum, Selection};

use crate::{Database, eval};

/// A row of each relation that has been joined; a relation that a left join left out is `None`.
#[derive(Clone)]
struct Joined(Vec<Option<Vec<Datum>>>);

impl Columns for Joined {
    fn column(&self, relation: u16, attnum: u16) -> Result<Datum> {
        let row = self.0[usize::from(relation)].as_ref();
        Ok(row.map_or(Datum::Null, |row| row[usize::from(attnum) - 1].clone()))
    }
}

/// The visible columns of a SELECT.
pub(super) fn select(database: &Database, planned: &Planned) -> Result<Vec<Vec<Datum>>> {
    let (query, eval) = (&*planned.query, eval());
    let scope = Scope::new(&[], &eval);
    let mut rows = vec![Joined(vec![None; query.relations.len()])];
    for tree in &query.from {
        rows = join(database, planned, scope, tree, rows)?;
    }
    if let Some(filter) = &query.filter {
        rows = keep(scope, filter, rows)?;
    }
    let mut out = match &query.grouping {
        None => rows.iter().map(|row| targets(query, scope, row, &[])).collect::<Result<_>>()?,
        Some(grouping) => groups(query, scope, grouping, &rows)?,
    };
    let visible: Vec<usize> =
        (0..query.targets.len()).filter(|at| !query.targets[*at].hidden).collect();
    if query.distinct {
        let mut kept: Vec<Vec<Datum>> = Vec::new();
        for row in out {
            if !kept.iter().any(|other| visible.iter().all(|at| same(&row[*at], &other[*at]))) {
                kept.push(row);
            }
        }
        out = kept;
    }
    out.sort_by(|a, b| order(&query.sort, a, b));
    let offset = count(query.offset.as_ref(), scope)?.unwrap_or(0);
    let limit = count(query.limit.as_ref(), scope)?.unwrap_or(usize::MAX);
    let shown = |row: Vec<Datum>| visible.iter().map(|at| row[*at].clone()).collect();
    Ok(out.into_iter().skip(offset).take(limit).map(shown).collect())
}

fn same(a: &Datum, b: &Datum) -> bool {
    a.compare(b).is_eq()
}

fn count(expr: Option<&Expr>, scope: Scope<'_>) -> Result<Option<usize>> {
    let Some(expr) = expr else { return Ok(None) };
    let value = scope.value(expr, &Joined(Vec::new()))?;
    Ok(value.as_i64().map(|value| usize::try_from(value).unwrap()))
}

fn keep(scope: Scope<'_>, condition: &Expr, rows: Vec<Joined>) -> Result<Vec<Joined>> {
    let mut kept = Vec::new();
    for row in rows {
        if scope.is_true(condition, &row)? {
            kept.push(row);
        }
    }
    Ok(kept)
}

/// Joins each of `rows` with the rows of a join tree.
fn join(
    database: &Database,
    planned: &Planned,
    scope: Scope<'_>,
    tree: &JoinTree,
    rows: Vec<Joined>,
) -> Result<Vec<Joined>> {
    let mut out = Vec::new();
    match tree {
        JoinTree::Relation(relation) => {
            let table = &planned.tables[usize::from(*relation)];
            let layout = layout_of(table);
            for row in rows {
                for stored in database.rows[&table.oid].values() {
                    let mut joined = row.clone();
                    let values = layout.open(&stored.bytes)?.values(&[])?;
                    joined.0[usize::from(*relation)] = Some(values);
                    out.push(joined);
                }
            }
        }
        JoinTree::Derived(derived) => panic!("no statement here has {derived:?}"),
        JoinTree::Join { kind, left, right, on } => {
            for row in join(database, planned, scope, left, rows)? {
                let mut pairs = join(database, planned, scope, right, vec![row.clone()])?;
                if let Some(on) = on {
                    pairs = keep(scope, on, pairs)?;
                }
                match kind {
                    JoinKind::Left if pairs.is_empty() => pairs.push(row),
                    JoinKind::Inner | JoinKind::Left => {}
                    JoinKind::Semi | JoinKind::Anti => {
                        let is_kept = pairs.is_empty() == (*kind == JoinKind::Anti);
                        pairs = if is_kept { vec![row] } else { Vec::new() };
                    }
                    JoinKind::Full => panic!("no statement here has a full join"),
                }
                out.extend(pairs);
            }
        }
    }
    Ok(out)
}

fn targets(
    query: &Query,
    scope: Scope<'_>,
    row: &Joined,
    group: &[Vec<Datum>],
) -> Result<Vec<Datum>> {
    let value = |expr: &Expr| scope.value(&over_group(expr, group), row);
    query.targets.iter().map(|target| value(&target.expr)).collect()
}

fn groups(
    query: &Query,
    scope: Scope<'_>,
    grouping: &Grouping,
    rows: &[Joined],
) -> Result<Vec<Vec<Datum>>> {
    let mut groups: Vec<(Vec<Datum>, Vec<Joined>)> = Vec::new();
    if grouping.keys.is_empty() {
        groups.push((Vec::new(), Vec::new()));
    }
    for row in rows {
        let key: Vec<Datum> =
            grouping.keys.iter().map(|key| scope.value(key, row)).collect::<Result<_>>()?;
        let is_same = |group: &&mut (Vec<Datum>, Vec<Joined>)| {
            group.0.iter().zip(&key).all(|(a, b)| same(a, b))
        };
        match groups.iter_mut().find(is_same) {
            Some(group) => group.1.push(row.clone()),
            None => groups.push((key, vec![row.clone()])),
        }
    }
    let (mut out, none) = (Vec::new(), Joined(Vec::new()));
    for (key, rows) in groups {
        let values = grouping.aggregates.iter().map(|of| aggregate(of, scope, &rows));
        let group = [key, values.collect::<Result<_>>()?];
        let is_kept = match &grouping.having {
            None => true,
            Some(having) => scope.is_true(&over_group(having, &group), &none)?,
        };
        if is_kept {
            out.push(targets(query, scope, &none, &group)?);
        }
    }
    Ok(out)
}

fn aggregate(aggregate: &Aggregate, scope: Scope<'_>, rows: &[Joined]) -> Result<Datum> {
    let row = phantom_functions::aggregates::aggregate(aggregate.procedure).unwrap();
    let mut states = States::new(row, aggregate.ty, phantom_functions::aggregates::Phase::Whole);
    states.grow(1);
    let mut seen: Vec<Vec<Datum>> = Vec::new();
    for row in rows {
        if let Some(filter) = &aggregate.filter
            && !scope.is_true(filter, row)?
        {
            continue;
        }
        let operands = aggregate.arguments.iter().chain(&aggregate.keys);
        let values = operands.map(|operand| scope.value(operand, row)).collect::<Result<_>>()?;
        let is_known = |other: &Vec<Datum>| other.iter().zip(&values).all(|(a, b)| same(a, b));
        if !aggregate.distinct || !seen.iter().any(is_known) {
            seen.push(values);
        }
    }
    seen.sort_by(|a, b| order(&aggregate.sort, a, b));
    let columns: Vec<Column> = (0..aggregate.arguments.len())
        .map(|at| {
            let ty = aggregate.arguments[at].ty;
            Column::from_datums(ty, seen.iter().map(|values| &values[at]))
        })
        .collect();
    let all = Selection::All(seen.len());
    states.accumulate(Groups::One(0), &columns, all, &default_format())?;
    states.finish(0)
}

/// The expression with a group's keys and aggregates as constants.
fn over_group(expr: &Expr, group: &[Vec<Datum>]) -> Expr {
    let mut over = expr.clone();
    match &expr.kind {
        ExprKind::GroupKey(at) => over.kind = ExprKind::Const(group[0][usize::from(*at)].clone()),
        ExprKind::AggregateRef(at) => {
            over.kind = ExprKind::Const(group[1][usize::from(*at)].clone());
        }
        ExprKind::Subquery(_) => panic!("no statement here has a query inside"),
        _ => over.for_each_operand_mut(&mut |operand| *operand = over_group(operand, group)),
    }
    over
}

fn order(sort: &[SortKey], a: &[Datum], b: &[Datum]) -> Ordering {
    for key in sort {
        let (a, b) = (&a[usize::from(key.target)], &b[usize::from(key.target)]);
        let order = match (a.is_null(), b.is_null()) {
            (false, false) if key.descending => b.compare(a),
            (false, false) => a.compare(b),
            (a, b) if key.nulls_first => b.cmp(&a),
            (a, b) => a.cmp(&b),
        };
        if order.is_ne() {
            return order;
        }
    }
    Ordering::Equal
}
