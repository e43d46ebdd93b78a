//! The defaults and constraints of domains, as columns, casts and parameters apply them.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{CatalogSnapshot, Check, Column, Table, UserType};
use phantom_functions::catalog::{DOMAIN_CAST, DOMAIN_TEST};
use phantom_ir::bound::{Checked, Expr, ExprKind};
use phantom_optimizer::collation::is_collatable;
use phantom_statement::dependencies::Dependencies;
use phantom_types::postgres::CastContext;
use phantom_types::{Datum, TypeId, quoted};

use super::{nested_domains, row_scope};
use crate::bind::access::check_usage;
use crate::bind::expr::{collation, text, variable};
use crate::bind::names::qualified;
use crate::bind::query::rows::rewrite;
use crate::bind::scope::RangeEntry;
use crate::bind::stored::checks::WHERE;
use crate::bind::stored::constants::bind_stored;
use crate::bind::{
    BindContext, Binder, DeclaredType, NO_LOCATION, Resolver, TypedExpr, node_of, strings_of,
};

/// The value's name while a stored condition is bound. It is a Unicode noncharacter, so no variable has it.
const VALUE: &str = "\u{FDD1}";

/// The limit on constraints that cast to further domains. It ends a cycle of them.
const DEPTH_MAX: usize = 8;

/// A table whose only column stands for a domain's value.
pub fn table_of(base: &Column, name: &str) -> Arc<Table> {
    let columns = vec![Column { name: name.to_owned(), ..base.clone() }];
    Arc::new(Table { columns, ..Table::default() })
}

/// A column of the domain, or the array of a domain, that a type name means.
pub fn domain_named(binder: &mut Binder<'_>, name: &protobuf::TypeName) -> Option<Column> {
    let words = strings_of(&name.names);
    let (schema, word) = qualified(&words, binder.context.database()).ok()?;
    let is_built_in =
        schema.is_none_or(|schema| schema == "pg_catalog") && TypeId::from_name(word).is_some();
    if is_built_in || name.setof || !name.typmods.is_empty() {
        return None;
    }
    // The caller then resolves the name as another type's, and reports the missing privilege.
    schema.map_or(Ok(()), |schema| check_usage(binder.resolver(), schema)).ok()?;
    let ty = binder.type_of_user(schema, word, name.location).filter(|ty| ty.is_domain())?;
    binder.dependencies.add_type(binder.context.catalog, ty);
    let ty = if name.array_bounds.is_empty() { ty } else { ty.array()? };
    binder.context.catalog.domain_column(ty.0)
}

/// A column with its domain's default, if it has none of its own.
pub fn with_domain_default(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    column: &Column,
) -> Column {
    let domain = column.domain.and_then(|oid| context.catalog.user_type_by_oid(oid));
    column.domain.into_iter().for_each(|oid| dependencies.add_type(context.catalog, TypeId(oid)));
    let default = column.default.clone().or_else(|| domain?.base()?.default.clone());
    Column { default, ..column.clone() }
}

/// A domain, followed by the domains on which it is based.
fn lineage<'c>(catalog: &'c CatalogSnapshot, domain: &'c UserType) -> Vec<&'c UserType> {
    std::iter::successors(Some(domain), |user_type| {
        Some(&**catalog.user_type_by_oid(user_type.base()?.domain?)?)
    })
    .collect()
}

/// The arguments of the procedures that check a value against a domain.
fn domain_arguments(binder: &mut Binder<'_>, value: Expr, domain: &UserType) -> Result<Vec<Expr>> {
    let base = domain.base().expect("the caller found a domain");
    let lineage = lineage(binder.context.catalog, domain);
    let mut checks: Vec<&Check> = Vec::new();
    for ancestor in lineage.iter().rev() {
        let inherited = checks.len();
        checks.extend(&ancestor.checks);
        checks[inherited..].sort_by_key(|check| &check.name);
    }
    lineage[1..]
        .iter()
        .for_each(|user_type| binder.dependencies.add_type(binder.context.catalog, user_type.ty()));
    let is_not_null =
        lineage.iter().filter_map(|user_type| user_type.base()).any(|column| column.not_null);

    let mut arguments = vec![
        Expr::constant(Datum::Oid(domain.oid), TypeId::OID),
        text(&binder.type_name(domain.ty())),
        text(&domain.schema),
        text(&domain.name),
        Expr::truth(is_not_null),
    ];
    if binder.routines.domain_depth == DEPTH_MAX {
        let message = format!("constraints of domains can nest at most {DEPTH_MAX} deep");
        return Err(Error::new(phantom_base::sqlstate::STATEMENT_TOO_COMPLEX, message));
    }
    for check in checks {
        let stored = check.text_over(&quoted(VALUE), false);
        // The stored text is no part of the statement's, so its positions must not be recorded.
        let first_use = std::mem::take(&mut binder.range_table.first_use);
        let notes = binder.definition.notes.take();
        let unqualified_count = binder.definition.unqualified.len();
        binder.routines.domain_depth += 1;
        let bound = bind_stored(binder, &stored, |binder, node| {
            row_scope::over_table(binder, &table_of(base, VALUE), |binder| {
                binder.condition(node, "CHECK", WHERE)
            })
        });
        binder.routines.domain_depth -= 1;
        binder.range_table.first_use = first_use;
        binder.definition.notes = notes;
        binder.definition.unqualified.truncate(unqualified_count);
        let mut condition = bound?;
        for _ in check.condition.matches("$1") {
            binder.range_table.copy(&value)?;
        }
        // As in PostgreSQL, VALUE has the collation of the base type, whatever that of the domain or the column.
        let mut checked = value.clone();
        if value.ty != TypeId::NAME
            && is_collatable(value.ty)
            && !collation::common_collation(&mut binder.collations(), [&mut value.clone()])?
                .is_default()
        {
            checked = collation::implicit(
                checked,
                collation::new_column_collation(&binder.context, value.ty),
            );
        }
        rewrite(&mut condition, &|kind| {
            matches!(kind, ExprKind::Column { .. }).then(|| checked.kind.clone())
        });
        arguments.extend([text(&check.name), condition]);
    }
    arguments.insert(0, value);
    Ok(arguments)
}

/// The arguments of those procedures for a type that has no constraints of its own.
fn bare_arguments(resolver: Resolver<'_>, value: Expr, oid: u32) -> Vec<Expr> {
    let name = text(&resolver.type_name(TypeId(oid)));
    vec![
        value,
        Expr::constant(Datum::Oid(oid), TypeId::OID),
        name,
        text(""),
        text(""),
        Expr::truth(false),
    ]
}

/// A cast to a domain, or to a domain's array type, that checks nothing.
pub(crate) fn unchecked_cast(resolver: Resolver<'_>, value: Expr, oid: u32) -> Expr {
    Expr {
        ty: value.ty,
        typmod: value.typmod,
        kind: ExprKind::Call(DOMAIN_CAST, bare_arguments(resolver, value, oid)),
    }
}

/// The domain that an expression casts to, if it is such a cast.
pub(crate) fn cast_target(cast: &Expr) -> Option<u32> {
    let ExprKind::Call(DOMAIN_CAST, arguments) = &cast.kind else { return None };
    if let ExprKind::Const(Datum::Oid(domain)) = arguments.get(1)?.kind {
        Some(domain)
    } else {
        None
    }
}

/// Checks a value that has the base type of a domain, or of a domain's array type.
pub(super) fn checked(
    binder: &mut Binder<'_>,
    value: Expr,
    oid: u32,
    checks_parts: bool,
) -> Result<Expr> {
    let domain = binder.context.catalog.user_type_by_oid(oid);
    if checks_parts && value.may_be_volatile() && domain.is_some() {
        let value = nested_domains::checked_once(binder, value, oid)?;
        return Ok(unchecked_cast(binder.resolver(), value, oid));
    }

    let mut whole = value.clone();
    if checks_parts {
        whole = nested_domains::checked_parts(binder, whole, Some(oid))?;
    }
    let Some(domain) = domain else { return Ok(unchecked_cast(binder.resolver(), whole, oid)) };
    let mut arguments = domain_arguments(binder, value, domain)?;
    let (ty, typmod) = (whole.ty, whole.typmod);
    arguments[0] = whole;
    Ok(Expr { kind: ExprKind::Call(DOMAIN_CAST, arguments), ty, typmod })
}

/// Binds a cast if its type is a domain or an array of one.
pub(crate) fn domain_cast(
    binder: &mut Binder<'_>,
    cast: &protobuf::TypeCast,
) -> Result<Option<TypedExpr>> {
    let named = cast.type_name.as_ref().and_then(|name| domain_named(binder, name));
    let Some(Column { domain: Some(oid), ty, typmod, .. }) = named else { return Ok(None) };
    let value = match node_of(cast.arg.as_deref()) {
        Some(Node::AArrayExpr(array)) if ty.is_array() => {
            binder.array(array, Some((ty, typmod)))?
        }
        _ => binder.bind_operand(cast.arg.as_deref())?,
    };

    binder.parameters.infer_domain(&value, Some(oid));

    // The elements of a literal are read by the domain's input function, which does not truncate.
    let is_input =
        value.ty == TypeId::UNKNOWN && binder.context.catalog.element_domain(oid).is_some();
    let context = if is_input { CastContext::Assignment } else { CastContext::Explicit };
    let value = binder.coerce(value.expr, ty, typmod, context, cast.location)?;
    if !binder.level.is_table_expression() {
        super::checks::require_calls_of_domain(&binder.context, &mut binder.seen, oid);
    }
    let value = checked(binder, value, oid, nested_domains::may_add_checks(binder))?;
    Ok(Some(TypedExpr::new(value, DeclaredType::Domain(oid))))
}

/// Converts a value to a domain or an array of one. Without a value, converts the first parameter, of the base type.
pub(crate) fn as_domain(
    binder: &mut Binder<'_>,
    value: Option<Expr>,
    oid: u32,
) -> Result<TypedExpr> {
    let base_column = binder.context.catalog.domain_column(oid);
    let Column { ty, typmod, .. } =
        base_column.ok_or_else(|| Error::internal(format!("domain {oid} does not exist")))?;
    binder.dependencies.add_type(binder.context.catalog, TypeId(oid));
    let value = value.unwrap_or(variable(0, ty));
    binder.parameters.infer_domain(&value, Some(oid));
    let value = binder.coerce(value, ty, typmod, CastContext::Assignment, NO_LOCATION)?;
    let value = checked(binder, value, oid, nested_domains::may_add_checks(binder))?;
    Ok(TypedExpr::new(value, DeclaredType::Domain(oid)))
}

/// Checks a value that comes from a client, JSON or text against the domains of its type.
pub(crate) fn checked_input(binder: &mut Binder<'_>, value: TypedExpr) -> Result<TypedExpr> {
    match value.declared.domain() {
        Some(oid) => as_domain(binder, Some(value.expr), oid),
        None => {
            Ok(TypedExpr::new(nested_domains::checked_fields(binder, value.expr)?, value.declared))
        }
    }
}

/// The cast of the first parameter from a domain's base type to the domain, ready to run.
pub(crate) fn parameter_as_domain(binder: &mut Binder<'_>, oid: u32) -> Result<Expr> {
    let cast = as_domain(binder, None, oid)?;
    nested_domains::ready_to_run(binder, cast.expr)
}

/// The check of the first parameter against the domains in a type, ready to run; `None` if they have no constraints.
pub(crate) fn parameter_check(
    binder: &mut Binder<'_>,
    ty: TypeId,
    domain: Option<u32>,
) -> Result<Option<Expr>> {
    if !nested_domains::is_constrained(&binder.context, &mut binder.dependencies, ty, domain) {
        return Ok(None);
    }
    let value = variable(0, ty);
    let check = checked_input(binder, TypedExpr::new(value, DeclaredType::of_domain(domain)))?;
    nested_domains::ready_to_run(binder, check.expr).map(Some)
}

/// The conditions that check a table's columns against their domains, and those inside them.
pub(crate) fn domain_checks(binder: &mut Binder<'_>, table: &Arc<Table>) -> Result<Vec<Checked>> {
    let mut checks = Vec::new();
    for (attnum, column) in (1..).zip(&table.columns).filter(|(_, column)| !column.is_dropped) {
        if !nested_domains::is_constrained(
            &binder.context,
            &mut binder.dependencies,
            column.ty,
            column.domain,
        ) {
            continue;
        }
        let value = RangeEntry::of_table("", Arc::clone(table)).column(0, attnum);
        let parts = nested_domains::checked_parts(binder, value.clone(), column.domain)?;
        let has_parts = parts != value;
        let ty = column.declared_type();
        let mut arguments = match column
            .domain
            .and_then(|domain| binder.context.catalog.user_type_by_oid(domain))
        {
            Some(domain) => domain_arguments(binder, value, domain)?,
            None => bare_arguments(binder.resolver(), value, ty.0),
        };
        if has_parts {
            // This stands for one more constraint. It is never false, but raises its own errors.
            arguments.extend([Expr::null(TypeId::TEXT), parts]);
        }
        let condition = Expr::condition(ExprKind::Call(DOMAIN_TEST, arguments));
        checks.push(Checked { name: binder.type_name(ty), condition });
    }
    Ok(checks)
}
