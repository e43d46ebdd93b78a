//! Schema changes: the control plane decides them, and the session writes them as rows of its transaction.
//!
//! - A change starts with a barrier on the catalog's group, so that it never acts on a stale catalog.
//! - The control plane receives the named descriptors as the transaction sees them, and returns the new ones.
//! - A change that moves or drops a schema's contents locks the schema first, and only then lists them.
//!   Creating a table takes a shared lock on its schema until the transaction ends. The same holds between
//!   dropping a type and adding a column of that type.
//! - New indexes and moved rows of large tables are filled first (`backfill`).
//! - The descriptors are written under locks, on the condition that the objects are unchanged. Otherwise the
//!   statement starts again.
//! - The client learns of the commit only after this node has applied the new catalog. Other nodes catch up
//!   when they meet a name that they do not know. For a routine, a trigger or a table with key prefixes, the
//!   control plane first waits for them too.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Set, sqlstate};
use phantom_mvcc::key::group_of_set;
use phantom_query::catalog::{
    CatalogSnapshot, Distribution, ForeignKey, Index, Object, Table, Term,
};
use phantom_replication::features::{
    CACHE, CONSTRAINTS, DATABASES, ENUMERATIONS, FORMULAS, LSNS, ROUTINES, SEARCH, SHARDS,
};
use phantom_replication::require_features;
use phantom_sql::schema::SchemaChange;
use phantom_sql::statement::{Body, Planned, Prepared};
use phantom_txn::catalog::OwnObjects;
use phantom_txn::leader::work::{Call, Query, RowPut, Work};
use phantom_txn::span::{Backfill, Request, Switch};
use phantom_types::TypeId;
use phantom_wire::pg::Outcome;

use super::super::census::Census;
use super::super::plans::Awaited;
use super::super::roles::rights::role_of;
use super::super::slow::Wait;
use super::super::state::{Again, Procedure, Stage};
use super::super::{SessionId, Sessions, TxnServices};
use super::backfill::{Filling, changed_tables};
use super::cursors::check_unused;
use super::request::encode;
use super::rows::{emptied, puts, schema_put, shard_puts, table_locking};

/// The state of a running schema change, or of the commit of a transaction that made some.
#[derive(Default)]
pub struct Change {
    /// The catalog that it was decided for, and the database that it is made in.
    catalog: Arc<CatalogSnapshot>,
    database: u32,
    /// Notices to send to the client on success.
    notices: Vec<Error>,
    /// Whether the change has committed, and the client has no reply yet.
    is_committed: bool,
    /// New indexes and foreign keys to enforce on existing rows, as OIDs by table OID.
    rules: Vec<(u32, Vec<u32>)>,
    /// Whether the descriptors are written, and a later phase is running.
    enforces: bool,
    /// Whether it waits for locks on the schemas and types whose dependents it changes.
    takes_schemas: bool,
    /// The catalog rows to write once its distributed tables are locked.
    puts: Vec<RowPut>,
    /// The schema keys to write in shards, by set, once the descriptors are written.
    shard_puts: Map<u32, Vec<RowPut>>,
}

impl Change {
    /// The successful outcome of the change, with its notices.
    pub fn end(&mut self) -> Outcome {
        Outcome::Done { rows: 0, notices: std::mem::take(&mut self.notices) }
    }

    /// Whether the descriptors are written, so that the statement can no longer start again.
    pub fn enforces(&self) -> bool {
        self.enforces
    }
}

impl Sessions {
    /// Starts a session's schema change by waiting for the newest catalog.
    pub(in crate::session) fn begin_change(&mut self, services: &TxnServices<'_>, id: SessionId) {
        let session = self.live.get_mut(&id).expect("it has just asked");
        session.timing.wait(services.now, Some(Wait::Decision));
        self.wait_for_catalog(id, Awaited::Decision);
    }

    /// Checks privileges, then asks the control plane to decide a session's schema change.
    pub(in crate::session) fn decide_change(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) {
        if self.take_schemas(services, id) {
            return;
        }
        let running = self.live.get(&id).and_then(|session| session.running.as_ref());
        let Some(statement) = running.and_then(|running| running.statement.clone()) else { return };
        let Body::Schema(change) = &statement.body else { return };
        let census = match change {
            SchemaChange::Database(it) if it.requires_no_sessions() => {
                self.census(id, Self::decide_change)
            }
            _ => Some(Census::default()),
        };
        let Some(census) = census else { return };
        let (catalog, database) = self.catalog_for(id, change);
        let resolved = match self.resolve_call(services, id, change, &catalog) {
            Ok(resolved) => resolved,
            Err(error) => return self.fail_running(services, id, error),
        };
        let change = resolved.as_ref().unwrap_or(change);
        let session = self.live.get_mut(&id).expect("the caller looked it up");
        let Some(running) = session.running.as_mut() else { return };
        if !change.is_current(&catalog) || has_other_partitions(&statement, change, &catalog) {
            // Another session has changed the table since it was bound.
            let (parameters, is_part) = (running.parameters.clone(), running.is_part);
            let rebound = running.rebound;
            let values = Vec::new();
            session.again = Some(Again { statement, parameters, is_part, rebound, values });
            self.prepare_again(services, id);
            return;
        }
        let of_partitions = statement.partition_steps.as_deref().unwrap_or_default();
        if !session.pg.replace_steps([change.steps(), of_partitions].concat())
            && !of_partitions.is_empty()
        {
            let message = "could not serialize access due to a concurrent change of partitions";
            return self.fail_running(
                services,
                id,
                Error::new(sqlstate::SERIALIZATION_FAILURE, message),
            );
        }
        let role = role_of(&catalog, session.pg.settings().role());
        let may =
            change.check_rights(&catalog, role).and_then(|()| census.check_empty(change, &catalog));
        let session = self.live.get_mut(&id).expect("the caller looked it up");
        let Some(running) = session.running.as_mut() else { return };
        let encoded = may.and_then(|()| encode(change, &catalog));
        let body = match encoded {
            Ok(body) => body,
            Err(error) => return self.fail_running(services, id, error),
        };
        if change.new_schema(&catalog).is_some() {
            session.pg.use_temporary();
        }
        running.procedure =
            Procedure::SchemaChange(Box::new(Change { catalog, database, ..Change::default() }));
        self.ask(id, "schema", body);
    }

    /// Locks the schemas and types whose dependents a change moves or drops. Returns whether the session must
    /// wait for the locks.
    fn take_schemas(&mut self, services: &mut TxnServices<'_>, id: SessionId) -> bool {
        let catalog = self.catalog_of(id);
        let session = self.live.get_mut(&id).expect("the caller looked it up");
        let Some(running) = session.running.as_mut() else { return false };
        let Some(Body::Schema(change)) = running.statement.as_ref().map(|it| &it.body) else {
            return false;
        };
        // Rewriting a key with its own value waits for all its holders, and then locks it exclusively.
        let puts: Vec<RowPut> = change.taken(&catalog).iter().map(schema_put).collect();
        if puts.is_empty() || running.procedure.change().is_some() {
            return false;
        }
        running.procedure =
            Procedure::SchemaChange(Box::new(Change { takes_schemas: true, ..Change::default() }));
        let group = self.catalog.group();
        self.send_work(services, id, group, Work::WriteRows(puts));
        true
    }

    /// Resumes a change that has locked its schemas. Returns whether `end` was the success of that step.
    pub(in crate::session) fn has_taken_schemas(&mut self, id: SessionId, end: &Outcome) -> bool {
        let running = self.live.get_mut(&id).and_then(|session| session.running.as_mut());
        let change = running.and_then(|running| running.procedure.change_mut());
        let is_first = change.is_some_and(|change| std::mem::take(&mut change.takes_schemas));
        let is_taken = is_first && matches!(end, Outcome::Done { .. });
        if is_taken {
            self.wait_for_catalog(id, Awaited::Decision);
        }
        is_taken
    }

    /// Writes the descriptors that the control plane has returned.
    pub(in crate::session) fn write_change(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        objects: OwnObjects,
        notices: Vec<Error>,
    ) {
        let session = self.live.get_mut(&id).expect("the caller looked it up");
        let filling = Filling::of(&self.catalog, services, session);
        let Some(running) = session.running.as_mut() else { return };
        let body = running.statement.as_ref().map(|statement| &statement.body);
        let empties = matches!(body, Some(Body::Schema(SchemaChange::Truncate(_))));
        let Some(change) = running.procedure.change_mut() else { return };
        if let Some(Body::Schema(bound)) = body
            && let Err(error) = check_unused(&session.pg, bound, &change.catalog, &objects)
        {
            return self.fail_running(services, id, error);
        }
        let needed = needs(&objects)
            | super::key_casts::needs(&change.catalog, &objects)
            | super::stored_texts::needs(&change.catalog, &objects);
        if let Err(refused) = require_features(needed, services.leaders.common_features()) {
            return self.fail_running(services, id, refused.to_client_error());
        }
        change.notices = notices;
        session.has_changed_prefixes |= needs_barrier(&change.catalog, &objects);
        let (fills, is_online) = match body {
            Some(Body::Schema(bound)) => filling.fills(bound, &change.catalog, &objects),
            _ => (Vec::new(), false),
        };
        let filled = fills.iter().flat_map(|fill| fill.indexes.iter().copied()).collect();
        change.rules = new_rules(&change.catalog, &objects, &filled);
        session.new_indexes.extend(super::builds::new_indexes(&change.catalog, &objects));
        change.shard_puts = shard_puts(&change.catalog, &objects);
        let has_shards = !change.shard_puts.is_empty();
        let role = role_of(&change.catalog, session.pg.settings().role());
        let mut tables = objects.iter().filter_map(|(_, object)| object.as_ref()?.table());
        let database = change.catalog.database().oid;
        if let Err(error) = tables.try_for_each(|it| {
            it.check_methods().and_then(|()| change.catalog.check_prefixes(it, role, database))
        }) {
            return self.fail_running(services, id, error);
        }
        let known = if empties {
            emptied(&change.catalog, objects.iter().map(|(oid, _)| oid))
        } else {
            Vec::new()
        };
        let locking = table_locking(&change.catalog, &objects, services.leaders.common_features());
        let tables = changed_tables(&change.catalog, &objects);
        match puts((&change.catalog, change.database), objects, role) {
            Ok(puts) if puts.is_empty() => {
                let end = change.end();
                self.end_running(services, id, end);
            }
            Ok(puts) if !fills.is_empty() => {
                change.puts = puts;
                let (catalog, eval) = (Arc::clone(&change.catalog), session.pg.eval());
                let job =
                    Backfill::new(fills, Switch::new(tables, locking, is_online), catalog, eval);
                self.begin_implicit_transaction(services, id);
                let job = Request::Backfill(self.caller(services, id), Box::new(job));
                self.submit_job(services, id, job, Stage::Submitted);
            }
            Ok(puts) => {
                change.puts = [puts, known].concat();
                if has_shards {
                    self.begin_implicit_transaction(services, id);
                }
                match locking {
                    Some(locking) => self.lock_in_all_groups(services, id, locking),
                    None => self.write_puts(services, id),
                }
            }
            Err(error) => self.fail_running(services, id, error),
        }
    }

    /// Sends the catalog rows of a session's change to their leader.
    fn write_puts(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let running = self.live.get_mut(&id).and_then(|session| session.running.as_mut());
        let change = running.and_then(|running| running.procedure.change_mut());
        let puts = std::mem::take(&mut change.expect("the caller looked it up").puts);
        let group = self.catalog.group();
        self.send_work(services, id, group, Work::WriteRows(puts));
    }

    /// Starts the next phase of a schema change: catalog rows, schema keys in shards, then new indexes and foreign keys on
    /// existing rows. Returns the statement's outcome if no phase is left.
    pub(in crate::session) fn enforce(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        end: Outcome,
    ) -> Option<Outcome> {
        let session = self.live.get_mut(&id).expect("the caller looked it up");
        let running = session.running.as_mut();
        let statement = running.as_ref().and_then(|running| running.statement.clone());
        let change = running.and_then(|running| running.procedure.change_mut());
        let (Some(change), Outcome::Done { notices, .. }) = (change, &end) else {
            return Some(end);
        };
        if !change.puts.is_empty() {
            change.notices.clone_from(notices);
            self.write_puts(services, id);
            return None;
        }
        if !change.shard_puts.is_empty() {
            let puts = std::mem::take(&mut change.shard_puts).into_iter();
            let requests =
                puts.map(|(set, puts)| (group_of_set(set), Work::WriteRows(puts))).collect();
            change.notices.clone_from(notices);
            change.enforces = true;
            let caller = self.caller(services, id);
            self.submit_job(services, id, Request::Each(caller, requests), Stage::Submitted);
            return None;
        }
        let Some((oid, rules)) = change.rules.pop() else { return Some(end) };
        let formulas = match statement.as_ref().map(|statement| &statement.body) {
            Some(Body::Schema(change)) => {
                rules.first().and_then(|rule| change.index_formulas(*rule))
            }
            _ => None,
        };
        change.notices.clone_from(notices);
        change.enforces = true;
        let eval = session.pg.eval();
        let catalog = self.catalog_of(id);
        let table = catalog.table_by_oid(oid).expect("its transaction has just written it").clone();
        let group = match self.catalog.group_of(table.colocation) {
            Ok(group) => group,
            Err(error) => return Some(Outcome::Failed(error)),
        };
        let parents = table.foreign_keys.iter().filter(|key| rules.contains(&key.oid));
        let parents: Set<u32> = parents.map(|key| key.parent).collect();
        let parents = parents.into_iter().filter(|oid| *oid != table.oid);
        let parents = parents.filter_map(|oid| catalog.table_by_oid(oid).cloned());
        let tables = [Arc::clone(&table)].into_iter().chain(parents).collect();
        let planned = Arc::new(Planned::enforcing(tables, rules, formulas.into_iter().collect()));
        let needed = planned.additions;
        if let Err(refused) = require_features(needed, services.leaders.common_features()) {
            return Some(Outcome::Failed(refused.to_client_error()));
        }
        self.show_enforcement(id, &planned);
        let call = Call::Local { planned, parameters: Arc::from([]) };
        let query = Query::new(call, eval, false);
        self.send_work(services, id, group, Work::Query(Box::new(query)));
        None
    }

    /// Marks a schema change as committed, and delays the reply until this node has applied it.
    pub(in crate::session) fn change_is_committed(&mut self, id: SessionId) {
        let session = self.live.get_mut(&id).expect("the caller looked it up");
        let running = session.running.as_mut().expect("the caller looked it up");
        running.procedure.change_mut().expect("the caller looked it up").is_committed = true;
        self.wait_for_catalog(id, Awaited::Commit);
    }

    /// Reports a commit that this node has applied, unless the other nodes must apply it first.
    pub(in crate::session) fn on_commit_applied(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) {
        let Some(session) = self.live.get_mut(&id) else { return };
        if std::mem::take(&mut session.has_changed_prefixes) {
            self.ask(id, "prefixes", Vec::new());
        } else {
            self.report_commit(services, id);
        }
    }

    /// Reports that commit, with warnings about nodes that have not confirmed it. Returns false if the session
    /// waits for no such answer.
    pub(in crate::session) fn on_prefixes_applied(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        warnings: &[Error],
    ) -> bool {
        let running = self.live.get_mut(&id).and_then(|session| session.running.as_mut());
        let change = running.and_then(|running| running.procedure.change_mut());
        let Some(change) = change.filter(|change| change.is_committed) else { return false };
        change.notices.extend_from_slice(warnings);
        self.report_commit(services, id)
    }

    /// Completes a session's schema change if it has committed. Returns whether it had.
    pub(in crate::session) fn report_commit(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) -> bool {
        let running = self.live.get_mut(&id).and_then(|session| session.running.as_mut());
        let change = running.and_then(|running| running.procedure.change_mut());
        let Some(change) = change.filter(|change| change.is_committed) else { return false };
        change.is_committed = false;
        let end = change.end();
        self.live.get_mut(&id).expect("looked up above").asked = None;
        self.keeps_tables(id);
        self.end_running(services, id, end);
        true
    }
}

/// Whether a change concerns partitions, and a table that it was bound to has appeared or changed.
fn has_other_partitions(
    statement: &Prepared,
    change: &SchemaChange,
    catalog: &CatalogSnapshot,
) -> bool {
    let is_in_tree = |(schema, name): &(String, String)| {
        catalog.holder(schema, name).is_some_and(|it| it.is_in_partition_tree())
    };
    match statement.partition_steps {
        Some(_) => statement.view_dependencies.iter().any(|it| !catalog.holds(it)),
        None => {
            !matches!(change, SchemaChange::Distribution(_) | SchemaChange::Truncate(_))
                && change.names().iter().any(is_in_tree)
        }
    }
}

/// `SEARCH_TYPES`, if a table's mapping or indexes need it. The mapping's format is its first member.
fn search_types(table: &phantom_query::catalog::Table) -> u64 {
    let has_new = table.search_mapping.as_ref().is_some_and(|it| it.starts_with(r#"{"format":"#))
        || table.indexes.iter().any(|index| index.method.hnsw().is_some_and(|it| !it.is_plain()));
    if has_new { phantom_replication::features::SEARCH_TYPES } else { 0 }
}

/// The features that every member must support before these objects are written. An older release would
/// misread a new kind of index and skip its entries, fail to read a catalog with enum types, or apply a
/// foreign key's new options wrongly.
fn needs(objects: &OwnObjects) -> u64 {
    let needs = |object: &Object| match object {
        Object::Table(table) => {
            let is_plain = table.foreign_keys.iter().all(ForeignKey::is_plain)
                && table.checks.iter().all(|check| !check.is_not_valid);
            let of_indexes = if table.has_formulas() { FORMULAS } else { 0 };
            let is_lsn = |ty| [TypeId::PG_LSN, TypeId::PG_LSN_ARRAY].contains(&ty);
            let of_types = if table.columns.iter().any(|it| is_lsn(it.ty)) { LSNS } else { 0 };
            let of_shards = if table.distribution == Distribution::Local { 0 } else { SHARDS };
            let of_keys = if table.prefixes.is_empty() { 0 } else { CACHE };
            let of_search = if table.search_mapping.is_some() { SEARCH } else { 0 };
            let has_vectors = table.columns.iter().any(|it| it.ty.has_vectors());
            let of_vectors = if has_vectors { phantom_replication::features::VECTORS } else { 0 };
            let includes = table.indexes.iter().any(|index| !index.included.is_empty());
            let of_options = if includes || table.has_generated() || !table.hints.is_empty() {
                phantom_replication::features::APPLICATION_SQL
            } else {
                0
            };
            of_search
                | search_types(table)
                | table.additions()
                | of_vectors
                | of_keys
                | of_options
                | of_shards
                | of_types
                | of_indexes
                | if is_plain { 0 } else { CONSTRAINTS }
        }
        // A column of an enum type implies that the type exists, so tables need no such check.
        Object::UserType(of) if of.ty().is_enum() => ENUMERATIONS,
        Object::UserType(of) => of
            .columns
            .iter()
            .filter_map(|it| it.ty.addition())
            .fold(phantom_replication::features::USER_TYPES, |bits, it| bits | it.bit()),
        Object::Database(it) if it.has_defaults() => {
            DATABASES | phantom_replication::features::DATABASE_DEFAULTS
        }
        Object::Database(_) => DATABASES,
        // Likewise, a trigger or a stored call implies that its routine exists.
        Object::Routine(routine) => ROUTINES | routine.additions(),
        _ => 0,
    };
    objects.iter().filter_map(|(_, object)| object.as_ref()).fold(0, |all, it| all | needs(it))
}

/// Whether all nodes must apply a change before it returns, because no leader would notice a plan that lacks it.
fn needs_barrier(catalog: &CatalogSnapshot, objects: &OwnObjects) -> bool {
    objects.iter().any(|(oid, object)| {
        let (old, new) = (catalog.table_by_oid(*oid), object.as_ref().and_then(Object::table));
        let has_any = |it: &Table| {
            !it.prefixes.is_empty()
                || !it.triggers.is_empty()
                || it.security.is_used()
                || it.is_in_partition_tree()
                || it.is_materialized()
        };
        old.is_some_and(|it| has_any(it))
            || new.is_some_and(has_any)
            || catalog.routine(*oid).is_some()
            || catalog.role_by_oid(*oid).is_some()
                && catalog.find(Term::RowSecurity).next().is_some()
            || matches!(object, Some(Object::Database(it)) if it.has_defaults())
            || matches!(object, Some(Object::Routine(_)))
    })
}

/// The new foreign keys, and the new indexes that are not `filled`, by table OID. They must be enforced on
/// existing rows.
fn new_rules(
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
    filled: &Set<u32>,
) -> Vec<(u32, Vec<u32>)> {
    let of_table = |(oid, object): &(u32, Option<Object>)| {
        let (old, new) = (catalog.table_by_oid(*oid)?, object.as_ref()?.table()?);
        let is_new = |index: &&Index| old.indexes.iter().all(|old| old.oid != index.oid);
        let indexes = new
            .indexes
            .iter()
            .filter(|it| it.method.has_entries() && !filled.contains(&it.oid))
            .filter(is_new)
            .map(|index| index.oid);
        let held = |key: &ForeignKey| {
            old.foreign_keys.iter().any(|old| old.oid == key.oid && !old.is_not_valid)
        };
        let is_new = |key: &&ForeignKey| !key.is_not_valid && !held(key);
        let keys = new.foreign_keys.iter().filter(is_new).map(|key| key.oid);
        let rules: Vec<u32> = indexes.chain(keys).collect();
        (!rules.is_empty()).then_some((*oid, rules))
    };
    objects.iter().filter_map(of_table).collect()
}

#[cfg(test)]
mod tests {
    use phantom_query::catalog::{Deferral, Formula, Referential, UserType};

    use super::*;

    #[test]
    fn changes_that_older_releases_would_misread_wait_for_all_members() {
        let condition = Some(Formula { text: "($1 > 0)".into(), shown: "$1 > 0".into() });
        let partial = Index { condition, ..Index::default() };
        let table = |index| Table { indexes: vec![index], ..Table::default() }.into();
        let (plain, partial): (Object, Object) = (table(Index::default()), table(partial));
        let mood = UserType {
            oid: 20_002,
            version: 1,
            schema: "public".to_owned(),
            name: "mood".to_owned(),
            labels: Arc::default(),
            comment: None,
            ..UserType::default()
        };
        assert_eq!(needs(&vec![(1, None), (2, Some(plain.clone()))]), 0);
        assert_eq!(needs(&vec![(1, Some(partial)), (2, Some(plain))]), FORMULAS);
        let reference = Table { distribution: Distribution::Reference, ..Table::default() };
        assert_eq!(needs(&vec![(1, Some(reference.into()))]), SHARDS);
        assert_eq!(needs(&vec![(20_002, Some(mood.into()))]), ENUMERATIONS);
        let key = ForeignKey::default();
        for (key, needed) in [
            (ForeignKey { on_update: Referential::Cascade, ..key.clone() }, 0),
            (ForeignKey { on_update: Referential::SetDefault, ..key.clone() }, CONSTRAINTS),
            (ForeignKey { set_columns: vec![1], ..key.clone() }, CONSTRAINTS),
            (ForeignKey { deferral: Deferral::Possible, ..key.clone() }, CONSTRAINTS),
            (ForeignKey { is_full: true, ..key.clone() }, CONSTRAINTS),
            (ForeignKey { is_not_valid: true, ..key }, CONSTRAINTS),
        ] {
            let child = Table { foreign_keys: vec![key], ..Table::default() };
            assert_eq!(needs(&vec![(3, Some(child.into()))]), needed);
        }
    }
}
