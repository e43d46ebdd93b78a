//! The defaults and constraints of domains, as columns, casts and parameters apply them.

use pg_query::protobuf;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_query::bound::{Checked, Expr, ExprKind};
use phantom_query::catalog::CatalogSnapshot;
use phantom_query::catalog::{Check, Column, Table, UserType};
use phantom_types::catalog::{DOMAIN_CAST, DOMAIN_TEST};
use phantom_types::{Datum, NO_TYPMOD, TypeId, quoted};

use super::row_scope;
use crate::bind::access::check_usage;
use crate::bind::expr::coerce::Context;
use crate::bind::expr::collation;
use crate::bind::names::qualified;
use crate::bind::query::rows::rewrite;
use crate::bind::scope::Range;
use crate::bind::stored::checks::WHERE;
use crate::bind::stored::constants::bind_stored;
use crate::bind::{Binder, strings_of};

/// The value's name while a stored condition is bound. It is a Unicode noncharacter, so no variable has it.
const VALUE: &str = "\u{FDD1}";

/// A table whose only column stands for a domain's value.
pub fn table_of(base: &Column, name: &str) -> Arc<Table> {
    let columns = vec![Column { name: name.to_owned(), ..base.clone() }];
    Arc::new(Table { columns, ..Table::default() })
}

/// The domain that a type name means, if it means one.
pub fn domain_named(binder: &mut Binder<'_>, name: &protobuf::TypeName) -> Option<Arc<UserType>> {
    let words = strings_of(&name.names);
    let (schema, word) = qualified(&words, binder.database()).ok()?;
    let is_built_in =
        schema.is_none_or(|it| it == "pg_catalog") && TypeId::from_name(word).is_some();
    if is_built_in || name.setof || !name.array_bounds.is_empty() || !name.typmods.is_empty() {
        return None;
    }
    // The caller then resolves the name as another type's, and reports the missing privilege.
    schema.map_or(Ok(()), |it| check_usage(binder, it)).ok()?;
    let ty = binder.type_of_user(schema, word, name.location).filter(|ty| ty.is_domain())?;
    binder.rest_on(ty);
    binder.context.catalog.user_type_by_oid(ty.0).cloned()
}

/// A column with its domain's default, if it has none of its own.
pub fn with_domain_default(binder: &mut Binder<'_>, column: &Column) -> Column {
    let domain = column.domain.and_then(|oid| binder.context.catalog.user_type_by_oid(oid));
    column.domain.into_iter().for_each(|oid| binder.rest_on(TypeId(oid)));
    let default = column.default.clone().or_else(|| domain?.base()?.default.clone());
    Column { default, ..column.clone() }
}

/// A domain, followed by the domains on which it is based.
fn lineage<'c>(catalog: &'c CatalogSnapshot, domain: &'c UserType) -> Vec<&'c UserType> {
    std::iter::successors(Some(domain), |it| Some(&**catalog.user_type_by_oid(it.base()?.domain?)?))
        .collect()
}

/// The arguments of the procedures that check a value against a domain.
fn domain_arguments(binder: &mut Binder<'_>, value: Expr, domain: &UserType) -> Result<Vec<Expr>> {
    let base = domain.base().expect("the caller found a domain");
    let text = |text: &str| Expr::constant(Datum::text(text), TypeId::TEXT);
    let lineage = lineage(binder.context.catalog, domain);
    let mut checks: Vec<&Check> = Vec::new();
    for it in lineage.iter().rev() {
        let inherited = checks.len();
        checks.extend(&it.checks);
        checks[inherited..].sort_by_key(|check| &check.name);
    }
    lineage[1..].iter().for_each(|it| binder.rest_on(it.ty()));
    let is_not_null = lineage.iter().filter_map(|it| it.base()).any(|it| it.not_null);

    let mut arguments = vec![
        Expr::constant(Datum::Oid(domain.oid), TypeId::OID),
        text(&binder.type_name(domain.ty())),
        text(&domain.schema),
        text(&domain.name),
        Expr::constant(Datum::Bool(is_not_null), TypeId::BOOL),
    ];
    for check in checks {
        let stored = check.text_over(&quoted(VALUE), false);
        // The stored text is no part of the statement's, so its positions must not be recorded.
        let around =
            (std::mem::take(&mut binder.first_use), binder.notes.take(), binder.unqualified.len());
        let bound = bind_stored(binder, &stored, |binder, node| {
            row_scope::over_table(binder, &table_of(base, VALUE), |it| {
                it.condition(node, "CHECK", WHERE)
            })
        });
        (binder.first_use, binder.notes) = (around.0, around.1);
        binder.unqualified.truncate(around.2);
        let mut condition = bound?;
        for _ in check.condition.matches("$1") {
            binder.copy(&value)?;
        }
        // As in PostgreSQL, VALUE has the collation of the base type, whatever that of the domain or the column.
        let mut checked = value.clone();
        if value.ty != TypeId::NAME
            && collation::is_collatable(value.ty)
            && !collation::common(binder, [&mut value.clone()])?.is_default()
        {
            checked = collation::implicit(checked, collation::of_new_column(binder, value.ty));
        }
        rewrite(&mut condition, &|it| {
            matches!(it, ExprKind::Column { .. }).then(|| checked.kind.clone())
        });
        arguments.extend([text(&check.name), condition]);
    }
    arguments.insert(0, value);
    Ok(arguments)
}

/// Binds a cast if its type is a domain.
pub(in crate::bind) fn domain_cast(
    binder: &mut Binder<'_>,
    cast: &protobuf::TypeCast,
) -> Result<Option<Expr>> {
    let domain = cast.type_name.as_ref().and_then(|name| domain_named(binder, name));
    let Some((domain, base)) = domain.as_ref().and_then(|it| Some((it, it.base()?))) else {
        return Ok(None);
    };
    let (value, ty, typmod) = (binder.child(cast.arg.as_deref())?, base.ty, base.typmod);
    let value = binder.coerce(value, ty, typmod, Context::Explicit, cast.location)?;
    if value.draws()
        && lineage(binder.context.catalog, domain).iter().any(|it| !it.checks.is_empty())
    {
        let what = "a cast of a volatile value to a domain with a CHECK constraint";
        return Err(binder.unsupported(cast.location, what).with_hint("Cast to the base type."));
    }
    let kind = ExprKind::Call(DOMAIN_CAST, domain_arguments(binder, value, domain)?);
    Ok(Some(Expr { kind, ty, typmod }))
}

/// Converts a literal to a domain, or without one, the first parameter of its base type.
pub(in crate::bind) fn as_domain(
    binder: &mut Binder<'_>,
    literal: Option<Expr>,
    oid: u32,
) -> Result<Expr> {
    let found = binder.context.catalog.user_type_by_oid(oid).and_then(|it| Some((it, it.base()?)));
    let (domain, &Column { ty, typmod, .. }) =
        found.ok_or_else(|| Error::internal(format!("domain {oid} does not exist")))?;
    let value = literal.unwrap_or(Expr { kind: ExprKind::Param(0), ty, typmod: NO_TYPMOD });
    let value = binder.coerce(value, ty, typmod, Context::Assignment, -1)?;
    Ok(Expr {
        kind: ExprKind::Call(DOMAIN_CAST, domain_arguments(binder, value, domain)?),
        ty,
        typmod,
    })
}

/// The cast of the first parameter from a domain's base type to the domain, ready to run.
pub(in crate::bind) fn parameter_as_domain(binder: &mut Binder<'_>, oid: u32) -> Result<Expr> {
    let mut cast = as_domain(binder, None, oid)?;
    binder.assign_each([&mut cast])?;
    collation::strip_from(&mut cast);
    phantom_query::bound::depth::bound_alone(&mut cast)?;
    Ok(cast)
}

/// The conditions that check a table's columns against their domains.
pub(in crate::bind) fn domain_checks(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
) -> Result<Vec<Checked>> {
    let mut checks = Vec::new();
    for (attnum, column) in (1..).zip(&table.columns).filter(|(_, it)| !it.is_dropped) {
        let domain = column.domain.and_then(|oid| binder.context.catalog.user_type_by_oid(oid));
        let Some(domain) = domain else { continue };
        binder.rest_on(domain.ty());
        if !domain.checks.is_empty()
            || domain.base().is_some_and(|it| it.not_null || it.domain.is_some())
        {
            let value = Range::of_table("", Arc::clone(table)).column(0, attnum);
            let kind = ExprKind::Call(DOMAIN_TEST, domain_arguments(binder, value, domain)?);
            checks.push(Checked { name: domain.name.clone(), condition: Expr::condition(kind) });
        }
    }
    Ok(checks)
}
