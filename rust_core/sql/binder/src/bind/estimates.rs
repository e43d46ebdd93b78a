//! `UPDATE pg_class SET reltuples = .., relpages = ..`, by which a superuser overrides the planner's
//! statistics of one table.
//!
//! It runs as an ANALYZE that reads no rows. Any other write of a system catalog stays refused.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_catalog::equality::is_equality;
use phantom_catalog::system::numbers::CLASSES;
use phantom_ir::bound::{Command, Expr, ExprKind, Query, Survey};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_statement::is_session_call;
use phantom_types::{Datum, FIRST_USER_OID};

use super::{BindContext, Binder, Bound, BoundStatement, constraints};

/// The OIDs of `pg_relation_size` and `pg_table_size`.
const RELATION_SIZE: u32 = 2325;
const TABLE_SIZE: u32 = 2997;

/// Converts a bound write into such an ANALYZE, if the write has the form above.
pub(super) fn as_statistics_override(
    binder: &mut Binder<'_>,
    write: &Query,
) -> Result<Option<BoundStatement>> {
    let catalog = binder.context.catalog;
    let Command::Update { assignments, .. } = &write.command else { return Ok(None) };
    let classes = binder.table_of(write.target);
    let is_plain = classes.oid == CLASSES
        && write.from.len() == 1
        && write.targets.is_empty()
        && write.with.is_empty()
        && !binder.context.shows_plan;
    if !is_plain
        || !catalog.role(binder.context.role).is_some_and(|role| catalog.is_superuser(role.oid))
    {
        return Ok(None);
    }
    let Some(table) = chosen_table(&binder.context, &classes, write.filter.as_ref())? else {
        return Ok(None);
    };

    let mut rows = None;
    let mut pages = None;
    for (attnum, value) in assignments {
        match (name_of(&classes, *attnum), constant(&binder.context, value)?) {
            ("reltuples", Some(Datum::Float4(count))) if count.is_finite() && count >= 0.0 => {
                rows = Some(count);
            }
            ("relpages", Some(Datum::Int4(count @ 0..))) => pages = Some(count.unsigned_abs()),
            _ => return Ok(None),
        }
    }

    binder.dependencies.is_single_use = true;
    binder.range_table.tables.clear();
    constraints::connect_table(&mut binder.range_table, &table);
    let relations = std::mem::take(&mut binder.range_table.tables);
    let command = Command::Analyze(Survey::Given { rows, pages });
    let query = Query { command, relations, ..Query::select(Vec::new(), Vec::new()) };
    Ok(Some((Bound::Query(Box::new(query)), Vec::new())))
}

fn name_of(table: &Table, attnum: u16) -> &str {
    table.column(attnum).map_or("", |column| &column.name)
}

/// The value of an expression that depends on neither a row nor the execution.
fn constant(context: &BindContext<'_>, value: &Expr) -> Result<Option<Datum>> {
    let mut is_runtime_value = |expr: &Expr| match expr.kind {
        // A size is the only volatile value that is known without running the statement.
        ExprKind::Call(RELATION_SIZE | TABLE_SIZE, _)
        | ExprKind::Const(_)
        | ExprKind::Relabel(_)
        | ExprKind::CastByText(_) => false,
        ExprKind::Call(oid, _) => {
            is_session_call(expr) || Expr::call(oid, Vec::new(), expr.ty).may_be_volatile()
        }
        _ => true,
    };
    if value.any(&mut is_runtime_value) {
        return Ok(None);
    }
    Scope::new(&[], &context.eval_now()).value(value, &NoColumns).map(Some)
}

/// The only relation for which `oid = ..` or `relname = ..` holds, if it is a user's table with rows.
fn chosen_table(
    context: &BindContext<'_>,
    classes: &Table,
    filter: Option<&Expr>,
) -> Result<Option<Arc<Table>>> {
    let catalog = context.catalog;
    let Some(ExprKind::Call(operator, sides)) = filter.map(|filter| &filter.kind) else {
        return Ok(None);
    };
    let ([Expr { kind: ExprKind::Column { attnum, .. }, .. }, value], true) =
        (&sides[..], is_equality(*operator))
    else {
        return Ok(None);
    };
    let matching_table = match (name_of(classes, *attnum), constant(context, value)?) {
        ("oid", Some(Datum::Oid(oid) | Datum::Registered(_, oid))) => catalog.table_by_oid(oid),
        ("relname", Some(name)) => {
            let name = name.as_str().unwrap_or_default();
            let mut holders = catalog.tables().filter(|table| {
                table.name == name
                    || table.primary_key_name == name
                    || table.indexes.iter().any(|index| index.name == name)
            });
            holders.next().filter(|table| table.name == name && holders.next().is_none())
        }
        _ => None,
    };
    Ok(matching_table
        .filter(|table| {
            table.oid >= FIRST_USER_OID && table.kind() == "table" && table.partitioning.is_none()
        })
        .cloned())
}
