//! The privileges that are checked while binding: USAGE on schemas, and those of statements whose work the binder
//! does itself. `needs` has those that are checked each time a statement runs.

use std::cell::RefCell;

use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::Table;
use phantom_statement::needs::{self, Need, SchemaUsage};
use phantom_statement::schema::{Action, SchemaChange};
use phantom_statement::{Body, Utility};
use phantom_types::{Right, is_temporary};

use super::stored::constants::is_stored;
use super::{BindContext, Binder, Resolver};

/// The role `pg_checkpoint`.
const CHECKPOINTER: u32 = 4544;

/// The name lookups of a statement that depend on USAGE on schemas.
#[derive(Default)]
pub struct Lookups {
    pub(super) schemas: RefCell<SchemaUsage>,
    /// The sequences of the identity columns that the statement fills. They need no privilege.
    pub(super) identities: Set<u32>,
    /// The types that the expression names, if it will be stored.
    pub(super) named_types: Option<Set<u32>>,
    /// For each relation, whether the user named it. False if only a stored text or a step of a schema change
    /// did.
    relations: Map<u32, bool>,
}

impl Lookups {
    pub(super) fn note_relation(&mut self, relation: u32, is_named: bool) {
        *self.relations.entry(relation).or_default() |= is_named;
    }

    /// Marks the privilege checks of relations that the user has not named, so that they skip USAGE on the
    /// schema.
    pub(super) fn waive_schema_usage(&self, mut needs: Vec<Need>) -> Vec<Need> {
        for need in &mut needs {
            need.is_named = self.relations.get(&need.object) != Some(&false);
        }
        needs
    }
}

/// Records a relation in FROM, or the target of a write.
pub(super) fn note_relation(binder: &mut Binder<'_>, oid: u32) {
    // The names in a view are checked for its owner when it is read.
    let is_named = !binder.source.views.is_empty()
        || !(is_stored(&binder.source) || is_maintenance(binder.resolver()));
    binder.lookups.note_relation(oid, is_named);
}

/// Checks USAGE on the schemas of the tables that a definition names.
pub fn check_named_tables(binder: &Binder<'_>) -> Result<()> {
    for read in &binder.definition.tables {
        // Entries for literals and for the rows of functions have a marker instead of a schema.
        if binder
            .context
            .catalog
            .table_by_oid(read.oid)
            .is_some_and(|table| table.schema == read.schema)
        {
            check_usage(binder.resolver(), &read.schema)?;
        }
    }
    Ok(())
}

/// Checks and records the relation of a `regclass` literal.
pub(super) fn check_literal(binder: &mut Binder<'_>, text: &str, oid: u32) -> Result<()> {
    if text.parse::<u32>().is_err()
        && let Some(table) = binder.context.catalog.table_by_oid(oid)
    {
        check_usage(binder.resolver(), &table.schema)?;
    }
    if binder.context.catalog.table_by_oid(oid).is_some_and(|table| table.sequence.is_some()) {
        binder.lookups.note_relation(oid, false);
    }
    Ok(())
}

/// The OID of the current role. If the role has been dropped, an OID that matches no role.
fn role(context: &BindContext<'_>) -> u32 {
    context.catalog.role(context.role).map_or(u32::MAX, |role| role.oid)
}

fn require(is_allowed: bool, message: impl FnOnce() -> String) -> Result<()> {
    if is_allowed { Ok(()) } else { Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message())) }
}

/// Whether the role may look up names in a schema. The search path skips schemas for which this is false.
pub(super) fn may_use(resolver: Resolver<'_>, schema: &str) -> bool {
    let catalog = resolver.context.catalog;
    // The names in a stored text were checked for its author.
    if resolver.context.role.is_empty()
        || is_stored(resolver.source)
        || is_temporary(schema)
        || !catalog.has_schema(schema)
    {
        return true;
    }
    resolver.lookups.schemas.borrow_mut().ask(catalog, resolver.context.role, schema)
}

/// Whether the statement is an internal step of a schema change. Its names were checked with the schema
/// change.
pub(super) fn is_step(resolver: Resolver<'_>) -> bool {
    resolver.context.exemptions.is_some() && !resolver.is_in_routine
}

/// Removes the privilege checks that a step of a schema change skips. An owner who has revoked its own
/// privileges can still move, rewrite and refresh a relation.
pub(super) fn waive_for_owner(resolver: Resolver<'_>, needs: &mut Vec<Need>) {
    if !is_step(resolver) {
        return;
    }
    let catalog = resolver.context.catalog;
    let writes = Right::Insert as u16 | Right::Delete as u16;
    let filled: Set<u32> =
        needs.iter().filter(|need| need.rights & writes != 0).map(|need| need.object).collect();
    needs.retain(|need| {
        let table = catalog.table_by_oid(need.object);
        let is_owned =
            table.is_some_and(|table| catalog.acts_for(role(resolver.context), table.access.owner));
        // Only the user's expressions call the functions of sequences that accept any of several privileges.
        let is_internal = !need.any && (is_maintenance(resolver) || filled.contains(&need.object));
        !(is_owned && is_internal && need.by.is_none())
    });
}

fn is_maintenance(resolver: Resolver<'_>) -> bool {
    is_step(resolver)
        && resolver
            .context
            .exemptions
            .as_ref()
            .is_some_and(|exemptions| exemptions.kind.covers_all_rows())
}

/// Checks USAGE on the schema of a qualified name.
pub fn check_usage(resolver: Resolver<'_>, schema: &str) -> Result<()> {
    require(is_step(resolver) || may_use(resolver, schema), || {
        format!("permission denied for schema {schema}")
    })
}

/// Checks that the role has the privileges of an object's owner.
pub fn check_owner(context: &BindContext<'_>, owner: u32, kind: &str, name: &str) -> Result<()> {
    require(context.catalog.acts_for(role(context), owner), || {
        format!("must be owner of {kind} {name}")
    })
}

/// Checks that the role owns a table or has MAINTAIN on it.
pub fn check_maintainer(
    context: &BindContext<'_>,
    table: &Table,
    kind: &str,
    name: &str,
) -> Result<()> {
    require(context.catalog.may_maintain(role(context), table), || {
        format!("must be owner of {kind} {name}")
    })
}

pub(super) fn check_checkpoint(context: &BindContext<'_>) -> Result<()> {
    require(context.catalog.acts_for(role(context), CHECKPOINTER), || {
        "must be superuser or have privileges of pg_checkpoint to do CHECKPOINT".to_owned()
    })
}

/// Checks a statement other than a query: the schemas of the relations that it changes, and the routines that it runs.
pub(super) fn check_command(binder: &Binder<'_>, body: &Body) -> Result<()> {
    if let Body::Schema(change) = body {
        // Count the leading names that refer to existing relations; any further names are new. TRUNCATE and
        // REINDEX check their names themselves, because they also list descendants.
        let existing = match change {
            _ if change.reindex().is_some() => 0,
            SchemaChange::Drop(_) | SchemaChange::Delegated(_) => usize::MAX,
            SchemaChange::AlterTable(_)
            | SchemaChange::AlterSequence(_)
            | SchemaChange::CreateIndex(_)
            | SchemaChange::RenameIndex { .. }
            | SchemaChange::Trigger(_) => 1,
            _ => 0,
        };
        change
            .names()
            .iter()
            .take(existing)
            .try_for_each(|(schema, _)| check_usage(binder.resolver(), schema))?;
    }

    let runs_calls = match body {
        Body::Schema(SchemaChange::AlterTable(alter)) => {
            alter.actions.iter().any(|action| matches!(action, Action::AddColumn { .. }))
        }
        Body::Schema(SchemaChange::CreateIndex(_)) | Body::Utility(Utility::Execute { .. }) => true,
        _ => false,
    };
    if !runs_calls || is_step(binder.resolver()) {
        return Ok(());
    }
    let called = binder.routines.called.iter().chain(&binder.seen.routines);
    needs::check(
        &called.copied().map(Need::execute).collect::<Vec<_>>(),
        &binder.context.eval.format.names,
    )
}
