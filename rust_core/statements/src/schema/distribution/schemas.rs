//! Moves all tables of a schema into a home, or out of it.
//!
//! Tables may be created while the rows move. Writing the schema's descriptor waits for their transactions, and later
//! ones see the new home. So a last step makes the same call again, and finds all that are left.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::{CatalogSnapshot, Namespace, Term};
use phantom_types::{Datum, NO_TYPMOD, TypeId, format};

use super::request::Colocation;
use super::{CallContext, Changed, DistributionFunction, Target};
use crate::schema::Step;

/// The schema that a name or a `regnamespace` stands for.
pub(super) fn find(value: &Datum, context: CallContext<'_>) -> Result<Arc<Namespace>> {
    let value = match value.as_str() {
        Some(name) => format::read_text(TypeId::REGNAMESPACE, NO_TYPMOD, name, context.eval)?,
        None => value.clone(),
    };
    let Datum::Registered(_, oid) = value else {
        return Err(Error::internal("schema argument is not a regnamespace"));
    };
    let Some(name) = context.catalog.schema_name(oid) else {
        return Err(Error::new(
            sqlstate::INVALID_SCHEMA_NAME,
            format!("schema with OID {oid} does not exist"),
        ));
    };
    let schema =
        context.catalog.namespace(name).filter(|_| name != "public" && !name.starts_with("pg_"));
    schema
        .cloned()
        .ok_or_else(|| Error::unsupported(format!("distributing the built-in schema \"{name}\"")))
}

/// The schema's tables that are not yet where the call wants them. Distributed and reference tables stay.
pub(super) fn moved(
    schema: &Namespace,
    function: DistributionFunction,
    catalog: &CatalogSnapshot,
) -> Changed {
    let distributes = function == DistributionFunction::DistributeSchema;
    let home = if distributes { schema.home } else { catalog.database().home };
    let target = match home {
        Some(set) => Target::home(Colocation::At(set)),
        None if distributes => Target::home(Colocation::Home),
        None => Target::Local,
    };
    let tables = catalog.tables_with(Term::Schema(schema.name.clone())).filter(|it| {
        it.kind() == "table"
            && it.is_plain()
            && (it.home() != home || distributes && home.is_none())
    });
    (tables.map(|it| (Arc::clone(it), 0)).collect(), target)
}

/// The step that repeats the call, if that changes the schema's home.
pub(super) fn repetition(schema: &Namespace, function: DistributionFunction) -> Option<Step> {
    let changes = (function == DistributionFunction::DistributeSchema) == schema.home.is_none();
    let name = function.tag().trim_end_matches("()");
    changes.then(|| Step::of(format!("SELECT pg_catalog.{name}({})", schema.oid)))
}
