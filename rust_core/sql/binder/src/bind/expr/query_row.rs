//! A subquery whose single row has several columns, as in `(a, b) = (SELECT ..)`.

use pg_query::protobuf;
use phantom_base::{Result, sqlstate};
use phantom_catalog::Collation;
use phantom_functions::catalog;
use phantom_ir::bound::{
    Expr, ExprKind, JoinTree, Nested, Query, Rows, SubqueryKind, Target, Test,
};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::composites::made_row;
use crate::bind::query::nested::Selected;
use crate::bind::stored::constants::allows_former_syntax;
use crate::bind::{Binder, inner};

/// `(a, b) operator (SELECT ..)`.
pub(super) fn compare(
    binder: &mut Binder<'_>,
    operator: &str,
    (row, link): (Vec<Expr>, &protobuf::SubLink),
    location: i32,
) -> Result<Expr> {
    let node = inner(link.subselect.as_deref()).expect("the grammar gives a query");
    let selected = binder.inner_select(node, true)?;
    if let [column] = selected.columns.as_slice()
        && column.ty.is_row()
        && allows_former_syntax(binder)
        && !matches!(row.as_slice(), [field] if field.ty.is_row() || field.ty == TypeId::UNKNOWN)
    {
        // PostgreSQL refuses this, but earlier releases compared the two as records.
        let record = made_row(TypeId::RECORD, Expr::null(TypeId::TEXT_ARRAY), row);
        let ty = (column.ty, column.typmod);
        let value = binder.subquery(SubqueryKind::Scalar, Nested::of(selected.query), ty);
        return binder.binary_operator(operator, record, value, location);
    }
    check_width(binder, selected.columns.len(), row.len(), location)?;
    if row.is_empty() {
        let message = "cannot compare rows of zero length";
        return Err(binder.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message));
    }

    let draws = selected.query.may_be_volatile();
    let collations: Vec<_> = selected.columns.iter().map(|it| it.collation).collect();
    let (packed, fields) = fields_of(binder, selected)?;
    let collated = |(field, of)| match of {
        Collation::Default => field,
        _ => super::collation::implicit(field, of),
    };
    let fields = fields.into_iter().zip(collations).map(collated).collect();
    let row_draws = row.iter().any(Expr::may_be_volatile);
    let comparison = binder.compare_rows(operator, row, fields, location)?;

    // The operands of AND would each run their copy of the query, unless it has run before them.
    // As in PostgreSQL, the left side is skipped only if a correlated query has no row.
    let is_correlated =
        matches!(&packed.kind, ExprKind::Subquery(it) if !it.nested.outer.is_empty());
    let has_row = super::not(packed.is(Test::Null));
    Ok(if is_correlated && (draws || row_draws) {
        comparison.only_if(has_row)
    } else if draws {
        comparison.only_if(super::not(has_row.is(Test::Null)))
    } else {
        comparison
    })
}

/// Refuses a query that is not as wide as the row that it is compared with.
pub(super) fn check_width(
    binder: &Binder<'_>,
    columns: usize,
    wanted: usize,
    location: i32,
) -> Result<()> {
    if columns == wanted {
        return Ok(());
    }
    let what = if columns < wanted { "few" } else { "many" };
    let message = format!("subquery has too {what} columns");
    Err(binder.error(sqlstate::SYNTAX_ERROR, location, message))
}

/// A query's single row as one value, and its columns.
pub(super) fn fields_of(
    binder: &mut Binder<'_>,
    Selected { query, columns }: Selected,
) -> Result<(Expr, Vec<Expr>)> {
    // Wrap the query in a scalar subquery that packs its columns into one value.
    let derived = binder.derived("", Rows::Query(Box::new(Nested::of(query))), columns);
    let range = binder.ranges.get(&derived.relation).expect("the relation is in scope");
    let values: Vec<Expr> =
        (1..).zip(&derived.types).map(|(at, _)| range.column(derived.relation, at)).collect();
    let types = derived.types.clone();
    let expr = Expr {
        kind: ExprKind::Call(catalog::PACK_ROW, values),
        ty: TypeId::BYTEA,
        typmod: NO_TYPMOD,
    };
    let target = Target { expr, name: String::new(), hidden: false, origin: (0, 0) };
    let nested =
        Nested::of(Query::select(vec![JoinTree::Derived(Box::new(derived))], vec![target]));
    let row = binder.subquery(SubqueryKind::Scalar, nested, (TypeId::BYTEA, NO_TYPMOD));

    // Each column unpacks its own field.
    let value = |(at, ty)| {
        let arguments = vec![binder.copy(&row)?, Expr::constant(Datum::Int4(at), TypeId::INT4)];
        Ok(Expr { kind: ExprKind::Call(catalog::UNPACK_ROW, arguments), ty, typmod: NO_TYPMOD })
    };
    let fields = (0..).zip(types).map(value).collect::<Result<_>>()?;
    Ok((row, fields))
}
