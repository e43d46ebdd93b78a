//! A subquery whose single row has several columns, as in `(a, b) = (SELECT ..)`.

use pg_query::protobuf;
use phantom_base::{Result, sqlstate};
use phantom_catalog::Collation;
use phantom_functions::catalog;
use phantom_ir::bound::{
    Expr, ExprKind, JoinTree, Nested, Query, Rows, SubqueryKind, Target, Test,
};
use phantom_types::{NO_TYPMOD, TypeId};

use super::composites::unnamed_row;
use super::int4;
use crate::bind::query::nested::BoundSelect;
use crate::bind::stored::constants::allows_former_syntax;
use crate::bind::{BindContext, Binder, TypedExpr, node_of};

/// `(a, b) operator (SELECT ..)`.
pub(super) fn compare(
    binder: &mut Binder<'_>,
    operator: &str,
    (row, link): (Vec<TypedExpr>, &protobuf::SubLink),
    location: i32,
) -> Result<Expr> {
    let node = node_of(link.subselect.as_deref()).expect("the grammar gives a query");
    let selected = binder.inner_select(node, true)?;
    if let [column] = selected.columns.as_slice()
        && column.ty.is_row()
        && allows_former_syntax(binder.resolver())
        && !matches!(row.as_slice(), [field] if field.ty.is_row() || field.ty == TypeId::UNKNOWN)
    {
        // PostgreSQL refuses this, but earlier releases compared the two as records.
        let record = unnamed_row(row);
        let value = binder.scalar_subquery(selected.query, column);
        return Ok(binder.binary_operator(operator, record.into(), value, location)?.expr);
    }
    check_width(&binder.context, selected.columns.len(), row.len(), location)?;
    if row.is_empty() {
        let message = "cannot compare rows of zero length";
        return Err(binder.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message));
    }

    let is_volatile = selected.query.may_be_volatile();
    let collations: Vec<_> = selected.columns.iter().map(|column| column.collation).collect();
    let (packed, fields) = fields_of(binder, selected)?;
    let collated = |(field, of): (TypedExpr, _)| match of {
        Collation::Default => field,
        _ => field.map(|field| super::collation::implicit(field, of)),
    };
    let fields = fields.into_iter().zip(collations).map(collated).collect();
    let is_row_volatile = row.iter().any(|field| field.may_be_volatile());
    let comparison = binder.compare_rows(operator, row, fields, location)?;

    // The operands of AND would each run their copy of the query, unless it has run before them.
    // As in PostgreSQL, the left side is skipped only if a correlated query has no row.
    let is_correlated =
        matches!(&packed.kind, ExprKind::Subquery(subquery) if !subquery.nested.outer.is_empty());
    let has_row = super::not(packed.is(Test::Null));
    Ok(if is_correlated && (is_volatile || is_row_volatile) {
        comparison.only_if(has_row)
    } else if is_volatile {
        comparison.only_if(super::not(has_row.is(Test::Null)))
    } else {
        comparison
    })
}

/// Refuses a query that is not as wide as the row that it is compared with.
pub(super) fn check_width(
    context: &BindContext<'_>,
    columns: usize,
    wanted: usize,
    location: i32,
) -> Result<()> {
    if columns == wanted {
        return Ok(());
    }
    let what = if columns < wanted { "few" } else { "many" };
    let message = format!("subquery has too {what} columns");
    Err(context.error(sqlstate::SYNTAX_ERROR, location, message))
}

/// A query's single row as one value, and its columns.
pub(super) fn fields_of(
    binder: &mut Binder<'_>,
    BoundSelect { query, columns }: BoundSelect,
) -> Result<(Expr, Vec<TypedExpr>)> {
    // Wrap the query in a scalar subquery that packs its columns into one value.
    let derived = binder.derived("", Rows::Query(Box::new(Nested::of(query))), columns);
    let range = &binder.range_table.entries[&derived.relation];
    let values: Vec<Expr> =
        (1..).zip(&derived.types).map(|(at, _)| range.column(derived.relation, at)).collect();
    let types = derived.types.clone();
    let expr = Expr::call(catalog::PACK_ROW, values, TypeId::BYTEA);
    let target = Target::of(expr);
    let nested =
        Nested::of(Query::select(vec![JoinTree::Derived(Box::new(derived))], vec![target]));
    let row = binder.range_table.subquery(SubqueryKind::Scalar, nested, (TypeId::BYTEA, NO_TYPMOD));

    // Each column unpacks its own field.
    let value = |(at, ty)| {
        let arguments = vec![binder.range_table.copy(&row)?, int4(at)];
        Ok(Expr::call(catalog::UNPACK_ROW, arguments, ty).into())
    };
    let fields = (0..).zip(types).map(value).collect::<Result<_>>()?;
    Ok((row, fields))
}
