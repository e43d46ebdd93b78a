//! Schema changes: the control plane decides them, and the session writes them as rows of its transaction.
//! `change` has their stages.
//!
//! - A change starts with a barrier on the catalog's group, so that it never acts on a stale catalog.
//! - The control plane receives the named descriptors as the transaction sees them, and returns the new ones.
//! - A change that moves or drops a schema's contents locks the schema first, and only then lists them.
//!   Creating a table takes a shared lock on its schema until the transaction ends. The same holds between
//!   dropping a type and adding a column of that type, and between dropping a role and naming it in an object.
//! - New indexes and moved rows of large tables are filled first (`backfill`).
//! - The descriptors are written under locks, on the condition that the objects are unchanged. Otherwise the
//!   statement starts again.
//! - The client learns of the commit only after this node has applied the new catalog. Other nodes catch up
//!   when they meet a name that they do not know. For a routine, a trigger or a table with key prefixes, the
//!   control plane first waits for them too.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Result, Set, sqlstate};
use phantom_catalog::{CatalogSnapshot, ForeignKey, Index, Object, Table, Term};
use phantom_distsql::{Backfill, Request, Switch};
use phantom_groups::require_features;
use phantom_leader::catalog::{Catalog, OwnObjects};
use phantom_leader::work::{Call, Query, RowPut, Work};
use phantom_mvcc::key::group_of_set;
use phantom_statement::schema::message::encode_request;
use phantom_statement::schema::{SchemaChange, Step};
use phantom_statement::{Body, Planned, Prepared};

use super::super::catalogs::SessionCatalogs;
use super::super::plans::Awaited;
use super::super::progress::of_enforcement;
use super::super::roles::rights::role_of;
use super::super::slow::Wait;
use super::super::state::{PendingStatement, Procedure, Session, Stage};
use super::super::{SessionId, Sessions, TxnServices};
use super::Decision;
use super::backfill::{FillPolicy, changed_tables};
use super::change::{Change, ChangeStep, Enforcement};
use super::colocation::{ColocationGuard, first_lock};
use super::cursors::check_unused;
use super::rows::{locking_puts, puts, shard_puts, statistics_resets, table_locking};
use super::templates::accept_copy;
use super::validation::{self, Validation};
use crate::pg::Outcome;

impl Sessions {
    /// Starts a session's schema change by waiting for the newest catalog.
    pub(in crate::driver) fn begin_change(&mut self, services: &TxnServices<'_>, id: SessionId) {
        let session = &mut self.live[id];
        session.timing.wait(services.now, Some(Wait::Decision));
        self.wait_for_catalog(id, Awaited::Decision);
    }

    /// Checks privileges, then asks the control plane to decide a session's schema change.
    pub(in crate::driver) fn decide_change(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) {
        let session = &mut self.live[id];
        let catalog = self.catalogs.of(session);
        let Some(running) = session.running.as_mut() else { return };
        let Some(statement) = running.statement.clone() else { return };
        let Body::Schema(change) = &statement.body else { return };
        let role = role_of(&catalog, session.pg.settings().role());

        // First lock the schemas, types and roles whose dependents the change affects. Rewriting a key with
        // its own value waits for all its holders, and then locks it exclusively.
        let puts: Vec<RowPut> = change
            .objects_to_lock(&catalog)
            .iter()
            .flat_map(locking_puts)
            .chain(first_lock(change, &catalog))
            .collect();
        if !puts.is_empty() && running.procedure.change().is_none() {
            if let Err(error) = change.check_locking(&catalog, role) {
                return self.fail_running(services, id, error);
            }
            running.procedure = Procedure::SchemaChange(Box::new(Change::locking_schemas()));
            return self.send_work(services, id, self.catalog.group(), Work::WriteRows(puts));
        }

        // Bring the change up to date with the catalog.
        let session = &mut self.live[id];
        let (catalog, database) = self.catalogs.for_change(session, change);
        let resolved = match session.resolve_call(services, &self.catalogs, change, &catalog) {
            Ok(resolved) => resolved,
            Err(error) => return self.fail_running(services, id, error),
        };
        let change = resolved.as_ref().unwrap_or(change);
        let Some(running) = session.running.as_mut() else { return };
        if !change.is_current(&catalog) || has_other_partitions(&statement, change, &catalog) {
            // Another session has changed the table since it was bound.
            let (parameters, is_part) = (running.parameters.clone(), running.is_part);
            let rebound = running.rebound;
            let values = Vec::new();
            session.rebinding = Some(PendingStatement {
                rebound,
                values,
                ..PendingStatement::new(statement, parameters, is_part)
            });
            self.prepare_again(services, id);
            return;
        }
        let partition_steps_bound = statement.partition_steps.as_deref().unwrap_or_default();
        if !session.pg.replace_steps([change.steps(), partition_steps_bound].concat())
            && !partition_steps_bound.is_empty()
        {
            return self.fail_running(services, id, partitions_changed());
        }

        // Check privileges, and send the request.
        let permitted = change.check_rights(&catalog, role);
        let encoded =
            permitted.and_then(|()| encode_request(change, statement.step_kind(), &catalog));
        let body = match encoded {
            Ok(body) => body,
            Err(error) => return self.fail_running(services, id, error),
        };
        if change.new_schema(&catalog).is_some() {
            session.pg.use_temporary();
        }
        let mut deciding = Change::deciding(catalog, database);
        deciding.has_first_locks = running.procedure.change().is_some();
        if let SchemaChange::Distribution(call) = change {
            deciding.add_notices(&call.notices);
        }
        running.procedure = Procedure::SchemaChange(Box::new(deciding));
        let body = super::homes::request(body, session, &self.catalogs);
        self.ask(id, "schema", body);
    }

    /// Writes the descriptors that the control plane has returned.
    pub(in crate::driver) fn write_change(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        mut decision: Decision,
    ) {
        let accepted = match decision.template.take() {
            Some(template) => accept_copy(&mut self.live[id], services, &template, decision),
            None => self.live[id].accept_decision(services, &self.catalog, decision),
        };
        match accepted {
            Ok(Some(step)) => self.run_change_step(services, id, step),
            Ok(None) => {}
            Err(error) => self.fail_running(services, id, error),
        }
    }

    /// Ends a statement after one of its requests, unless it is a schema change with further steps.
    pub(in crate::driver) fn part_ended(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        end: Outcome,
    ) {
        match self.live.running_mut(id).and_then(|running| running.procedure.change_mut()) {
            Some(change) => {
                let step = change.advance(end);
                self.run_change_step(services, id, step);
            }
            None => self.end_running(services, id, end),
        }
    }

    fn run_change_step(&mut self, services: &mut TxnServices<'_>, id: SessionId, step: ChangeStep) {
        let session = &mut self.live[id];
        match step {
            ChangeStep::Decide => self.wait_for_catalog(id, Awaited::Decision),
            ChangeStep::Recheck => self.wait_for_catalog(id, Awaited::Recheck),
            ChangeStep::WriteDescriptors(puts) => {
                self.send_work(services, id, self.catalog.group(), Work::WriteRows(puts));
            }
            ChangeStep::WriteShardKeys(puts) => {
                let requests =
                    puts.into_iter().map(|(set, puts)| (group_of_set(set), Work::WriteRows(puts)));
                let job = Request::Each(session.caller(services), requests.collect());
                session.submit_job(services, job, Stage::Submitted);
            }
            ChangeStep::Enforce { table, rules } => {
                match session.enforcing_query(services, &mut self.catalogs, table, rules) {
                    Ok((group, work)) => self.send_work(services, id, group, work),
                    Err(error) => self.end_running(services, id, Outcome::Failed(error)),
                }
            }
            ChangeStep::End(end) => self.end_running(services, id, end),
        }
    }

    /// Reports a commit that this node has applied, unless the other nodes must apply it first.
    pub(in crate::driver) fn on_commit_applied(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) {
        let Some(session) = self.live.get_mut(id) else { return };
        if std::mem::take(&mut session.has_changed_prefixes) {
            self.ask(id, "prefixes", Vec::new());
        } else {
            self.report_commit(services, id);
        }
    }

    /// Completes a session's schema change if it has committed. Returns whether it had.
    pub(in crate::driver) fn report_commit(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) -> bool {
        let Some(session) = self.live.get_mut(id) else { return false };
        let Some(end) = session.committed_change().map(Change::end) else { return false };
        session.asked = None;
        self.check_tables_exist(id);
        self.end_running(services, id, end);
        true
    }
}

impl Session {
    /// Checks the descriptors that the control plane has returned, and plans their write. Returns the first step,
    /// unless a job must lock the tables before it.
    fn accept_decision(
        &mut self,
        services: &mut TxnServices<'_>,
        applied: &Catalog,
        decision: Decision,
    ) -> Result<Option<ChangeStep>> {
        let Decision { objects, notices, steps, .. } = decision;
        let filling = FillPolicy::of(applied, services, self);
        let Some(running) = self.running.as_mut() else { return Ok(None) };
        let body = running.statement.as_ref().map(|statement| &statement.body);
        let empties = matches!(body, Some(Body::Schema(SchemaChange::Truncate(_))));
        let Some(change) = running.procedure.change_mut() else { return Ok(None) };
        let Some((catalog, database)) = change.basis() else { return Ok(None) };

        // Refuse a change that an open cursor or an older member forbids.
        if let Some(Body::Schema(bound)) = body {
            check_unused(&self.pg, bound, &catalog, &objects)?;
            super::collations::check(&catalog, &objects)?;
            super::key_types::check(&catalog, &objects, &self.pg.settings().format().names)?;
        }
        let statement_features =
            running.statement.as_ref().map_or(0, |statement| statement.additions);
        require(statement_features | required_features(&objects), services)?;
        change.add_notices(&notices);
        if !steps.is_empty()
            && !self.pg.replace_steps(with_bound_steps(running.statement.as_deref(), steps))
        {
            return Err(partitions_changed());
        }

        // Find the work that precedes and follows the write.
        self.has_changed_prefixes |= needs_barrier(&catalog, &objects);
        let bound = if let Some(Body::Schema(bound)) = body { Some(bound) } else { None };
        let (fills, is_online) =
            bound.map_or_default(|change| filling.fills(change, &catalog, &objects));
        let filled = fills.iter().flat_map(|fill| fill.indexes.iter().copied()).collect();
        let rebuilt = bound.map_or_default(SchemaChange::rebuilt_indexes);
        let rules = new_rules(&catalog, &objects, rebuilt, &filled);
        let validation = Validation::new(&catalog, database);
        if let Some(puts) = bound.and_then(|bound| validation.puts(bound, &objects)) {
            validation::check_leader(&puts, services.leaders)?;
            return Ok(Some(change.write(puts, Enforcement { rules, ..Enforcement::default() })));
        }
        self.new_indexes.extend(super::builds::new_indexes(&catalog, &objects));
        let guard = ColocationGuard::of(&catalog, &objects);
        let then = Enforcement { shard_puts: shard_puts(&catalog, &objects), rules, guard };
        let has_shards = !then.shard_puts.is_empty();

        // Check the new tables, and build the catalog rows.
        let role = role_of(&catalog, self.pg.settings().role());
        check_tables(&catalog, &objects, role)?;
        let statistics_puts =
            statistics_resets(&catalog, objects.iter().map(|(oid, _)| oid).filter(|_| empties));
        let locking = table_locking(&catalog, &objects, then.guard.as_ref());
        let tables = changed_tables(&catalog, &objects);
        let home_lock = super::homes::database_lock(&catalog, &objects);
        let mut puts = puts((&catalog, database), objects, role)?;
        puts.extend(then.guard.as_ref().and_then(|guard| guard.shared_lock(&catalog)));
        puts.extend(home_lock);
        validation.guard(&mut puts);
        validation::check_leader(&puts, services.leaders)?;
        if puts.is_empty() {
            return Ok(Some(ChangeStep::End(change.end())));
        }

        // A backfill takes the locks itself.
        if !fills.is_empty() {
            change.await_table_locks(puts, then);
            let switch = Switch::new(tables, locking, is_online);
            let job = Backfill::new(fills, switch, catalog, self.pg.eval());
            self.begin_implicit_transaction(services);
            let job = Request::Backfill(self.caller(services), Box::new(job));
            self.submit_job(services, job, Stage::Submitted);
            return Ok(None);
        }

        let step = change.write_unless(locking.is_some(), [puts, statistics_puts].concat(), then);
        if has_shards || self.held().is_some_and(|locks| locks.group != applied.group()) {
            self.begin_implicit_transaction(services);
        }
        if let Some(locking) = locking {
            self.lock_in_all_groups(services, locking);
        }
        Ok(step)
    }

    /// Builds the query that enforces new indexes and foreign keys on a table's rows, and shows its progress.
    fn enforcing_query(
        &mut self,
        services: &TxnServices<'_>,
        catalogs: &mut SessionCatalogs,
        oid: u32,
        rules: Vec<u32>,
    ) -> Result<(GroupId, Work)> {
        let eval = self.pg.eval();
        let catalog = catalogs.of(self);
        let running = self.running.as_mut().expect("a statement is running");
        let table = catalog.table_by_oid(oid).expect("the table's descriptor is written").clone();
        let formulas = match running.statement.as_ref().map(|statement| &statement.body) {
            Some(Body::Schema(change)) => change.index_formulas(&table, &rules),
            _ => Vec::new(),
        };

        // The query reads the table, the parents of its foreign keys, and the detached partitions among the rules.
        let group = catalogs.applied.group_of(table.colocation)?;
        let is_detach = rules.iter().any(|oid| catalog.table_by_oid(*oid).is_some());
        let parents = table
            .foreign_keys
            .iter()
            .filter(|key| rules.contains(&key.oid) && !(is_detach && key.branch.is_some()));
        let parents: Set<u32> =
            parents.map(|key| key.parent).chain(rules.iter().copied()).collect();
        let parents = parents.into_iter().filter(|oid| *oid != table.oid);
        let parents = parents.filter_map(|oid| catalog.table_by_oid(oid).cloned());
        let tables = [Arc::clone(&table)].into_iter().chain(parents).collect();
        let planned = Arc::new(Planned::enforcing(tables, rules, formulas));
        require(planned.additions, services)?;

        let before = running.progress.as_deref();
        running.progress = of_enforcement(&planned, before, &catalogs.applied).map(Box::new);
        let call = Call::Local { planned, parameters: Arc::from([]) };
        let query = Query::new(call, eval, false);
        Ok((group, Work::Query(Box::new(query))))
    }

    /// The running schema change, if it has committed and the client has no reply yet.
    pub(in crate::driver) fn committed_change(&mut self) -> Option<&mut Change> {
        self.running.as_mut()?.procedure.change_mut().filter(|change| change.is_committed())
    }
}

/// Checks the index methods and the key prefixes of changed tables, and USAGE on the types of all objects.
fn check_tables(catalog: &CatalogSnapshot, objects: &OwnObjects, role: u32) -> Result<()> {
    for table in objects.iter().filter_map(|(_, object)| object.as_ref()?.table()) {
        table.check_methods()?;
        catalog.check_prefixes(table, role, catalog.database().oid)?;
    }
    super::privileges::check_types(catalog, objects, role)
}

/// Refuses a change unless all members have announced a feature word.
fn require(needed: u64, services: &TxnServices<'_>) -> Result<()> {
    require_features(needed, services.leaders.common_features())
        .map_err(|refused| refused.to_client_error())
}

fn partitions_changed() -> Error {
    let message = "could not serialize access due to a concurrent change of partitions";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
}

/// The steps that the binder has written for a change, and then those of the control plane.
fn with_bound_steps(statement: Option<&Prepared>, decided: Vec<String>) -> Vec<Step> {
    let mut steps = Vec::new();
    if let Some(Prepared { body: Body::Schema(change), partition_steps, .. }) = statement {
        steps.extend(change.steps().iter().chain(partition_steps.iter().flatten()).cloned());
    }
    steps.extend(decided.into_iter().map(Step::of));
    steps
}

/// Whether a change concerns partitions, and a table that it was bound to has appeared or changed.
fn has_other_partitions(
    statement: &Prepared,
    change: &SchemaChange,
    catalog: &CatalogSnapshot,
) -> bool {
    let is_in_tree = |(schema, name): &(String, String)| {
        catalog
            .holder(schema, name)
            .is_some_and(|table| table.is_in_partition_tree() || table.has_inheritance())
    };
    match statement.partition_steps {
        Some(_) => statement.view_dependencies.iter().any(|table| !catalog.holds(table)),
        None => {
            !matches!(change, SchemaChange::Distribution(_) | SchemaChange::Truncate(_))
                && change.names().iter().any(is_in_tree)
        }
    }
}

/// The feature word that all members need before they can read these objects.
fn required_features(objects: &OwnObjects) -> u64 {
    let needs = |object: &Object| match object {
        Object::Table(table) => table.additions(),
        Object::UserType(user_type) => {
            user_type.columns.iter().fold(0, |bits, column| bits | column.ty.required_features())
        }
        Object::Routine(routine) => routine.additions(),
        _ => 0,
    };
    objects
        .iter()
        .filter_map(|(_, object)| object.as_ref())
        .fold(0, |all, object| all | needs(object))
}

/// Whether all nodes must apply a change before it returns, because no leader would notice a plan that lacks it.
fn needs_barrier(catalog: &CatalogSnapshot, objects: &OwnObjects) -> bool {
    objects.iter().any(|(oid, object)| {
        let (old, new) = (catalog.table_by_oid(*oid), object.as_ref().and_then(Object::table));
        let has_any = |table: &Table| {
            !table.prefixes.is_empty()
                || !table.triggers.is_empty()
                || table.security.is_used()
                || table.is_in_partition_tree()
                || table.is_materialized()
        };
        old.is_some_and(|table| has_any(table))
            || new.is_some_and(has_any)
            || catalog.routine(*oid).is_some()
            || catalog.role_by_oid(*oid).is_some()
                && catalog.find(Term::RowSecurity).next().is_some()
            || matches!(object, Some(Object::Database(database)) if database.has_defaults() || database.has_options() || database.has_collations() || !database.publications.is_empty())
            || matches!(object, Some(Object::Routine(_)))
    })
}

/// The new foreign keys, and the new or `rebuilt` indexes that are not `filled`, by table OID. They must be enforced on
/// existing rows. So must a foreign key that has lost partitions, which then follow it in the list.
fn new_rules(
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
    rebuilt: &[u32],
    filled: &Set<u32>,
) -> Vec<(u32, Vec<u32>)> {
    let rules_of_table = |(oid, object): &(u32, Option<Object>)| {
        let (old, new) = (catalog.table_by_oid(*oid)?, object.as_ref()?.table()?);
        let is_new = |index: &&Index| {
            rebuilt.contains(&index.oid) || old.indexes.iter().all(|old| old.oid != index.oid)
        };
        let indexes = new
            .indexes
            .iter()
            .filter(|index| index.method.has_entries() && !filled.contains(&index.oid))
            .filter(is_new)
            .map(|index| index.oid);
        let was_valid = |key: &ForeignKey| {
            old.foreign_keys.iter().any(|old| old.oid == key.oid && !old.is_not_valid)
        };
        let is_new = |key: &&ForeignKey| !key.is_not_valid && !was_valid(key);
        let keys = new.declared_keys().filter(is_new).map(|key| key.oid);

        let kept: Set<u32> =
            new.foreign_keys.iter().map(|key| key.branch.unwrap_or(key.oid)).collect();
        let lost = old.foreign_keys.iter().filter(|key| {
            kept.contains(&key.oid) && key.branch.is_some_and(|branch| !kept.contains(&branch))
        });
        let detached: Set<u32> = lost.flat_map(|key| [key.oid, key.parent]).collect();
        let rules: Vec<u32> = indexes.chain(keys).chain(detached).collect();
        (!rules.is_empty()).then_some((*oid, rules))
    };
    objects.iter().filter_map(rules_of_table).collect()
}
