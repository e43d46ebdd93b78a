//! Resolves the names of collations.

use pg_query::protobuf::CollateClause;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::Collation;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::{Datum, FIRST_USER_OID, TypeId};

use crate::bind::names::qualified;
use crate::bind::view::Definition;
use crate::bind::{BindContext, Binder};

/// The collation of a name, which may be qualified.
///
/// # Errors
/// `42704` for an unknown name, `3F000` for an unknown schema, `0A000` for a collation that only PostgreSQL has.
pub fn named(binder: &mut Binder<'_>, words: &[&str]) -> Result<Collation> {
    if let Some(found) = find(binder, words)? {
        return Ok(found);
    }
    let (schema, name) = qualified(words, binder.context.database())?;
    schema.map_or(Ok(()), |schema| binder.context.check_schema(schema))?;
    if let Some(tag) = name.strip_suffix("-x-icu").filter(|tag| tag.starts_with(char::is_lowercase))
    {
        let hint = format!("Use CREATE COLLATION \"{name}\" (provider = icu, locale = '{tag}').");
        return Err(Error::unsupported(format!("collation \"{name}\"")).with_hint(hint));
    }
    let message = format!("collation \"{}\" for encoding \"UTF8\" does not exist", words.join("."));
    Err(Error::new(sqlstate::UNDEFINED_OBJECT, message))
}

/// Like `named`, for a collation that need not exist.
pub fn find(binder: &mut Binder<'_>, words: &[&str]) -> Result<Option<Collation>> {
    let (schema, name) = qualified(words, binder.context.database())?;
    let created =
        binder.context.catalog.database().collations.iter().map(|collation| &collation.collation);
    let all =
        Collation::built_in().iter().chain(created).filter(|collation| collation.name() == name);
    let inside = |schema: &str| all.clone().copied().find(|collation| collation.schema() == schema);
    let found = match schema {
        Some(schema) => inside(schema),
        None => {
            inside("pg_catalog").or_else(|| binder.resolver().path().into_iter().find_map(inside))
        }
    };
    if let Some(found @ Collation::Locale(_)) = found {
        binder.dependencies.follows_catalog |= found.oid() >= FIRST_USER_OID;
    }
    Ok(found.map(|collation| super::resolved(&binder.context, collation)))
}

/// Records the schema of a user's collation that COLLATE names without one, so that the stored query is
/// qualified.
pub(super) fn note_schema(
    context: &BindContext<'_>,
    definition: &mut Definition,
    clause: &CollateClause,
    collation: Collation,
) {
    if let ([_], Ok(start), FIRST_USER_OID..) =
        (&clause.collname[..], usize::try_from(clause.location), collation.oid())
        && let Some(rest) = context.text.get(start + "COLLATE".len()..)
    {
        definition
            .unqualified
            .push((context.text.len() - rest.trim_start().len(), collation.schema().to_owned()));
    }
}

/// Extends a call of `pg_collation_is_visible`, which knows only the built-in collations, to those of users.
pub(crate) fn visibility(binder: &mut Binder<'_>, call: Expr) -> Result<Expr> {
    let ExprKind::Call(_, arguments) = &call.kind else { return Ok(call) };
    binder.dependencies.follows_catalog = true;
    let mut whens = Vec::new();
    for created in
        binder.context.catalog.database().collations.iter().map(|collation| collation.collation)
    {
        let asked = binder.range_table.copy(&arguments[0])?;
        let oid = Expr::constant(Datum::Oid(created.oid()), TypeId::OID);
        let is_visible = find(binder, &[created.name()])? == Some(created);
        whens.push((binder.operator_by_name("=", asked, oid)?, Expr::truth(is_visible)));
    }
    if whens.is_empty() {
        return Ok(call);
    }
    Ok(Expr::condition(ExprKind::Case { whens, otherwise: Some(Box::new(call)) }))
}
