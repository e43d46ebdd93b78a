//! DEFAULT: the value of a column that a statement omits.
//!
//! A default is checked when it is defined, stored as text, and bound again by each statement that uses it.
//! Relations in it are stored by OID, as in `nextval('16390'::regclass)`, so renames and the search path do
//! not affect it. Defaults that earlier releases stored with a name are still resolved by that name.

use pg_query::protobuf::node::Node;
use pg_query::{DeparseOptions, protobuf};
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Column, ColumnDefault, Identity, Table};
use phantom_functions::catalog::MAKE_ROW;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::postgres::CastContext;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::constants::{bind_stored, stored_default};
use super::{domain_rules, type_usage};
use crate::bind::calls::builtin::call_by_name;
use crate::bind::expr::coerce::can_coerce;
use crate::bind::expr::location_of;
use crate::bind::{Binder, NO_LOCATION, Resolver, wrap_node};

/// The prefix that turns an expression into a statement.
pub(crate) const SELECT: &str = "SELECT ";

/// The value of a column when a statement supplies none.
pub(crate) fn column_default(binder: &mut Binder<'_>, table: &Table, attnum: u16) -> Result<Expr> {
    let column = table.column(attnum).expect("the column exists");
    let inherited = column.domain.map(|_| {
        domain_rules::with_domain_default(&binder.context, &mut binder.dependencies, column)
    });
    match &inherited.as_ref().unwrap_or(column).default {
        None => Ok(Expr::null(column.ty)),
        Some(ColumnDefault::Sequence(sequence, identity)) => {
            if matches!(identity, Identity::ByDefault | Identity::Always) {
                binder.lookups.identities.insert(*sequence);
            }
            binder.lookups.note_relation(*sequence, false);
            let sequence = Datum::Registered(TypeId::REGCLASS, *sequence);
            let sequence = Expr::constant(sequence, TypeId::REGCLASS);
            let next = call_by_name(binder, "nextval", vec![sequence], NO_LOCATION)?;
            binder.coerce(next, column.ty, column.typmod, CastContext::Assignment, NO_LOCATION)
        }
        Some(ColumnDefault::Expression(text)) => default_of_text(binder, text, column),
    }
}

/// Binds a stored DEFAULT.
pub fn default_of_text(binder: &mut Binder<'_>, text: &str, column: &Column) -> Result<Expr> {
    let mut value =
        bind_stored(binder, text, |binder, value| default_value(binder, value, column))?;
    binder.collations().settle_collations(&mut value)?;
    Ok(value)
}

/// Checks a column's DEFAULT, and returns its stored text; `None` for NULL.
///
/// # Errors
/// `0A000` for an expression that is unsupported in a default, `42804` for a value of the wrong
/// type.
pub fn default_text(
    binder: &mut Binder<'_>,
    value: &Node,
    column: &Column,
) -> Result<Option<String>> {
    let bound = binder.for_printing(|binder| default_value(binder, value, column))?;
    if matches!(bound.kind, ExprKind::Const(Datum::Null)) {
        // NULL overrides the default of a domain.
        return Ok(column.domain.map(|_| "NULL".to_owned()));
    }
    let bind = |binder: &mut Binder<'_>, value: &Node| {
        // The value is cast to the column's domain.
        column.domain.into_iter().for_each(|domain| type_usage::note(binder, TypeId(domain)));
        uncast_default(binder, value, column)
    };
    stored_default(binder, value, bind).map(Some)
}

/// Binds a default, with the cast to its column's type.
pub fn default_value(binder: &mut Binder<'_>, value: &Node, column: &Column) -> Result<Expr> {
    let bound = uncast_default(binder, value, column)?;
    binder.coerce(bound, column.ty, column.typmod, CastContext::Assignment, location_of(value))
}

/// Binds a default without the cast to its column's type, which is not stored.
fn uncast_default(binder: &mut Binder<'_>, value: &Node, column: &Column) -> Result<Expr> {
    let scope = std::mem::take(&mut binder.level.scope);
    let clause = binder.level.no_aggregates_in.replace("DEFAULT expressions");
    let sets = binder.level.no_set_functions_in.replace("DEFAULT expressions");
    let bound = binder.expr(value);
    (binder.level.scope, binder.level.no_aggregates_in, binder.level.no_set_functions_in) =
        (scope, clause, sets);
    let location = location_of(value);
    let refused = |what: &str| {
        let message = format!("cannot use {what} in DEFAULT expression");
        Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
    };
    let bound = match bound {
        Err(error)
            if [sqlstate::UNDEFINED_COLUMN, sqlstate::UNDEFINED_TABLE]
                .contains(&error.sqlstate) =>
        {
            return Err(refused("column reference").with_position(error.position));
        }
        bound => bound?.expr,
    };
    if bound.has_subquery() {
        return Err(binder.context.located(location, refused("subquery")));
    }
    if !can_coerce(bound.ty, column.ty, CastContext::Assignment) {
        return Err(wrong_default_type(binder.resolver(), column, bound.ty));
    }
    // An interval's modifier determines the unit of a bare number.
    let typmod = if column.ty == TypeId::INTERVAL { column.typmod } else { NO_TYPMOD };
    typed_default(binder, bound, (column.ty, typmod), location)
}

/// The error for a default or generation expression whose type does not fit its column.
pub fn wrong_default_type(resolver: Resolver<'_>, column: &Column, ty: TypeId) -> Error {
    let message = format!(
        "column \"{}\" is of type {} but default expression is of type {}",
        column.name,
        resolver.type_name(column.ty),
        resolver.type_name(ty)
    );
    Error::new(sqlstate::DATATYPE_MISMATCH, message)
        .with_hint("You will need to rewrite or cast the expression.")
}

/// Types the literals of a default that take their types from its column or parameter. Adds no outer cast.
pub fn typed_default(
    binder: &mut Binder<'_>,
    value: Expr,
    (ty, typmod): (TypeId, i32),
    location: i32,
) -> Result<Expr> {
    let is_row = value.ty == TypeId::RECORD
        && ty.is_composite()
        && matches!(value.kind, ExprKind::Call(MAKE_ROW, _));
    if value.ty != TypeId::UNKNOWN && !is_row {
        return Ok(value);
    }
    let typed = binder.coerce(value, ty, typmod, CastContext::Assignment, location)?;
    Ok(if is_row { Expr { ty: TypeId::RECORD, ..typed } } else { typed })
}

/// Deparses an expression.
///
/// # Errors
/// `XX000` if deparsing fails.
pub fn text_of(expression: &Node) -> Result<String> {
    let target = protobuf::ResTarget {
        val: Some(Box::new(wrap_node(expression.clone()))),
        ..protobuf::ResTarget::default()
    };
    let select = protobuf::SelectStmt {
        target_list: vec![wrap_node(Node::ResTarget(Box::new(target)))],
        limit_option: protobuf::LimitOption::Default as i32,
        op: protobuf::SetOperation::SetopNone as i32,
        ..protobuf::SelectStmt::default()
    };
    let text = Node::SelectStmt(Box::new(select)).deparse(DeparseOptions::default());
    let text =
        text.map_err(|error| Error::internal(format!("cannot deparse an expression: {error}")))?;
    Ok(text.strip_prefix(SELECT).unwrap_or(&text).to_owned())
}
