//! Reads of a sequence's state: a sequence in FROM, and the last values in `pg_sequences`.

use pg_query::protobuf;
use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::{Collation, STATE, Table, rights_to};
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows, Target};
use phantom_types::{Datum, NO_TYPMOD, Right, TypeId, is_temporary};

use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{Binder, DeclaredType, view};

/// Binds a sequence in FROM, as one row with its current state.
pub(crate) fn range_sequence(
    binder: &mut Binder<'_>,
    range: &protobuf::RangeVar,
) -> Result<Option<(JoinTree, Scope)>> {
    let sequence = binder.resolver().relation(&range.schemaname, &range.relname);
    let Some(sequence) = sequence.filter(|table| table.sequence.is_some()) else { return Ok(None) };
    view::record_read(binder, range, &sequence);
    let oid = Expr::constant(Datum::Registered(TypeId::REGCLASS, sequence.oid), TypeId::REGCLASS);
    let [last_value, is_called] = STATE.map(|call| ExprKind::Call(call, vec![oid.clone()]));
    let expr_of = |kind, ty| Expr { kind, ty, typmod: NO_TYPMOD };
    let values = [
        ("last_value", expr_of(last_value, TypeId::INT8)),
        // Leaders reserve values, and a sequence has no log to count them in.
        ("log_cnt", Expr::constant(Datum::Int8(0), TypeId::INT8)),
        ("is_called", expr_of(is_called, TypeId::BOOL)),
    ];
    let (mut columns, mut targets) = (Vec::new(), Vec::new());
    for (attnum, (name, expr)) in (1..).zip(values) {
        let origin = (sequence.oid, attnum);
        columns.push(RangeColumn {
            name: name.to_owned(),
            ty: expr.ty,
            typmod: NO_TYPMOD,
            collation: Collation::Default,
            origin,
            declared: DeclaredType::Base,
        });
        targets.push(Target { expr, name: name.to_owned(), hidden: false, origin });
    }
    let rows = Rows::Query(Box::new(Nested::of(Query::select(Vec::new(), targets))));
    let alias = range.alias.clone().unwrap_or_else(|| protobuf::Alias {
        aliasname: range.relname.clone(),
        colnames: Vec::new(),
    });
    binder.range_of(rows, columns, Some(&alias)).map(Some)
}

/// Supplies `pg_sequences.last_value`, if `scope` is that view's. The catalog does not store
/// sequence positions, so a statement that uses the column fetches each one that its role may
/// see.
pub(crate) fn show_last_values(binder: &mut Binder<'_>, scope: &mut Scope) -> Result<()> {
    let is_pg_sequences =
        |table: &Table| table.schema == "pg_catalog" && table.name == "pg_sequences";
    let Some(item) =
        scope.items.first_mut().filter(|item| item.table.as_deref().is_some_and(is_pg_sequences))
    else {
        return Ok(());
    };
    let [schema, name, .., last] = item.columns.as_mut_slice() else { return Ok(()) };
    (binder.dependencies.is_single_use, binder.dependencies.follows_catalog) = (true, true);

    // Inside a view, the privileges of its owner apply.
    let catalog = binder.context.catalog;
    let role = binder
        .source
        .views
        .last()
        .map(|view| view.access.owner)
        .or(catalog.role(binder.context.role).map(|role| role.oid));
    let may_see = |table: &&Arc<Table>| {
        let rights = |role| catalog.rights_of(role, &catalog.access_of(table), rights_to(table));
        table.sequence.is_some()
            && !is_temporary(&table.schema)
            && role.is_some_and(|role| rights(role) & Right::Select as u16 != 0)
    };

    // Build a CASE with one arm per visible sequence. An unused sequence stays NULL.
    let expr_of = |kind, ty| Expr { kind, ty, typmod: NO_TYPMOD };
    let mut whens = Vec::new();
    for sequence in catalog.tables().filter(may_see) {
        let mut conditions = Vec::new();
        for (column, text) in [(&*name, &sequence.name), (&*schema, &sequence.schema)] {
            let text = Expr::constant(Datum::text(text), TypeId::NAME);
            conditions.push(binder.operator_by_name("=", column.value.expr.clone(), text)?);
        }
        let oid =
            Expr::constant(Datum::Registered(TypeId::REGCLASS, sequence.oid), TypeId::REGCLASS);
        let [last_value, is_called] = STATE.map(|call| ExprKind::Call(call, vec![oid.clone()]));
        conditions.push(Expr::condition(is_called));
        whens.push((Expr::condition(ExprKind::And(conditions)), expr_of(last_value, TypeId::INT8)));
    }

    if !whens.is_empty() {
        last.value = expr_of(
            ExprKind::Case { whens, otherwise: Some(Box::new(last.value.expr.clone())) },
            TypeId::INT8,
        )
        .into();
        scope.visible.clone_from(&item.columns);
    }
    Ok(())
}
