//! A session's open transaction.
//!
//! The transaction's writes are buffered here. Leaders hold the row locks, and receive the buffered
//! writes with each statement. A leader may lose its state at any time; the commit then detects
//! whether the loss matters.
//!
//! ```text
//! writes  buffered writes by group, and savepoints     commit  COMMIT
//! exports snapshots that other sessions import         flush   a full buffer becomes intents
//! views   the states that running statements read
//! ```

mod commit;
mod exports;
mod flush;
mod views;
mod writes;

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Timestamp};
use phantom_query::bound::Command;
use phantom_query::catalog::{CatalogSnapshot, FIRST_DATABASE};
use phantom_sql::schema::SchemaChange;
use phantom_sql::schema::StepKind;
use phantom_sql::settings::Isolation;
use phantom_sql::statement::Planned;
use phantom_system::catalog_view;
use phantom_txn::catalog::OwnObjects;
use phantom_txn::gateway::{Input, Part, Spanned};
use phantom_txn::leader::work::{Kept, Level};
use phantom_types::CatalogView;
use phantom_wire::pg::Outcome;

pub(super) use self::exports::Exports;
pub use self::views::{Renewal, ViewRead, Views, has_stored_table};
pub use self::writes::{Snapshot, Transaction};
use super::decisions::schema::Change;
use super::state::Session;
use super::{SessionId, Sessions, TxnServices};

impl Sessions {
    /// The transaction of a session, which begins if there is none.
    pub(super) fn transaction(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) -> &mut Transaction {
        let session = self.live.get_mut(&id).expect("the session is live");
        session.transaction.get_or_insert_with(|| {
            let txn = services.gateway.next_txn(services.leaders);
            Box::new(Transaction::new(txn, services.gateway.memory().share()))
        })
    }

    /// Wraps an autocommit statement that writes to several groups in a transaction, which commits after it.
    pub(super) fn begin_implicit_transaction(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) {
        let session = self.live.get_mut(&id).expect("the session is live");
        let running = session.running.as_mut().expect("a statement is running");
        if !std::mem::replace(&mut running.is_part, true) {
            session.pg.begin_implicit_transaction();
            // It runs at READ COMMITTED: a statement that needs a higher level is a part already.
            self.transaction(services, id).has_begun = true;
        }
    }

    /// Whether the leader of `group`, or of any group if `None`, needs the transaction's state to run the
    /// statement.
    pub(super) fn needs_transaction(&self, id: SessionId, group: Option<GroupId>) -> bool {
        let session = self.live.get(&id).expect("the session is live");
        let running = session.running.as_ref().expect("a statement is running");
        // `nextval` may wait for a lock, and deadlocks are only found among the locks of transactions.
        let may_wait = |planned: &Planned| {
            planned.takes_locks() || !planned.sequences.is_empty() && session.transaction.is_some()
        };
        let takes_locks = running.query().is_none_or(|planned| may_wait(planned));
        let has_written = session.transaction.as_ref().is_some_and(|it| match group {
            Some(group) => {
                it.state.groups.get(&group).is_some_and(phantom_txn::gateway::Written::has_rows)
            }
            None => it.has_written(),
        });
        let is_committed = session.pg.settings().isolation().is_read_committed();
        running.is_part && (takes_locks || has_written || !is_committed || running.view.is_some())
    }

    /// Whether a session's statement reads at a snapshot that its transaction does not have yet.
    pub(super) fn wants_snapshot(&mut self, services: &mut TxnServices<'_>, id: SessionId) -> bool {
        self.needs_transaction(id, None)
            && matches!(self.isolation(services, id), (level, None) if level > Level::ReadCommitted)
    }

    /// The transaction's state for a request to a group. Begins the transaction if there is none.
    pub(super) fn whole_part(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        group: GroupId,
    ) -> Part {
        let (level, read_ts) = self.isolation(services, id);
        Part { level, read_ts, ..self.transaction(services, id).state.part(group) }
    }

    /// The isolation level and the snapshot of a session's statement, whose transaction begins if there is none.
    pub(super) fn isolation(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) -> (Level, Option<Timestamp>) {
        let session = self.live.get(&id).expect("the session is live");
        let running = session.running.as_ref().expect("a statement is running");
        let level = level_of(session.pg.settings().isolation());
        let settles =
            running.query().is_some_and(|it| matches!(it.query.command, Command::Settle(_)));
        let enforces = running.procedure.change().is_some_and(Change::enforces);
        // The change itself comes first and takes the snapshot, as any first statement does.
        let step = running.statement.as_ref().and_then(|it| it.step_kind());
        let is_step = running.query().is_some() && step.is_some_and(StepKind::covers_all_rows);
        let view_ts = running.view_snapshot().map(|snapshot| snapshot.reading.at());
        let transaction = self.transaction(services, id);
        if !std::mem::replace(&mut transaction.has_begun, true) {
            // SET TRANSACTION may follow a savepoint, but not a query, so the level is fixed only now.
            transaction.state.level = level;
        }
        if enforces || settles || is_step {
            // Constraints and rewrites cover all committed rows, also those that the snapshot lacks.
            return (Level::ReadCommitted, None);
        }
        (transaction.state.level, transaction.state.read_ts.or(view_ts))
    }

    /// Adds the writes that a leader has returned to the session's open transaction.
    pub(super) fn keep_writes(&mut self, id: SessionId, kept: Kept) -> Outcome {
        let running = self.live.get(&id).and_then(|session| session.running.as_ref());
        let group = running.expect("a statement is running").group;
        self.keep_spanned(id, Spanned { count: kept.count, kept: vec![(group, kept)] })
    }

    /// Like `keep_writes`, for a statement that any number of leaders took part in.
    pub(super) fn keep_spanned(
        &mut self,
        id: SessionId,
        Spanned { count, kept }: Spanned,
    ) -> Outcome {
        let Session { transaction, running, .. } =
            &mut **self.live.get_mut(&id).expect("the session is live");
        let running = running.as_mut().expect("a statement is running");
        let transaction = transaction.as_mut().expect("a transaction is open");
        let tables = running.query().map_or(&[][..], |planned| &planned.tables);
        let is_analysis = running.statement.as_ref().is_some_and(|it| it.is_analysis());
        if kept.iter().any(|(_, it)| !it.intents.is_empty()) {
            transaction.note_intents(count);
        }
        let kept: Result<(), Error> = kept
            .into_iter()
            .try_for_each(|(group, kept)| transaction.keep(group, tables, kept).map(drop));
        match (kept.map(|()| count), running.procedure.change_mut()) {
            (Err(error), _) => Outcome::Failed(error),
            (Ok(rows), None) => {
                transaction.changes_catalog |= is_analysis;
                Outcome::Done { rows, notices: Vec::new() }
            }
            (Ok(_), Some(change)) => {
                transaction.changes_catalog = true;
                transaction.views.note_schema_change();
                change.end()
            }
        }
    }

    /// The version of the catalog as a session sees it.
    pub(super) fn catalog_version(&mut self, id: SessionId) -> u64 {
        let transaction = self.live.get(&id).and_then(|session| session.transaction.as_ref());
        if transaction.is_some_and(|transaction| transaction.changes_catalog) {
            self.catalog_of(id).version()
        } else {
            self.catalog.version()
        }
    }

    /// The catalog as a session sees it: the applied catalog with its transaction's changes on top.
    pub(super) fn catalog_of(&mut self, id: SessionId) -> Arc<CatalogSnapshot> {
        let session = self.live.get_mut(&id).map(|session| &mut **session);
        let database = session.as_ref().and_then(|it| it.pg.settings().other_database());
        let applied = self.catalog.of_database(database);
        let Some(Session { transaction: Some(transaction), pg, .. }) = session else {
            return applied;
        };
        let Some(rows) = transaction.catalog_rows().filter(|_| transaction.changes_catalog) else {
            return applied;
        };
        let basis = (applied.version(), rows.revision());
        match &transaction.catalog {
            Some((of, catalog)) if *of == basis => return Arc::clone(catalog),
            _ => {}
        }
        let own = self
            .catalog
            .seen_by(rows, database)
            .expect("descriptors are checked before they are written");
        // Cached plans are valid for one version, so this catalog needs one that no other has.
        let catalog =
            Arc::new(own.with(self.front.take(&mut self.own_catalogs), OwnObjects::new()));
        transaction.catalog = Some((basis, Arc::clone(&catalog)));
        pg.see(catalog_view(Arc::clone(&catalog)));
        catalog
    }

    /// The catalog against which a schema change is decided, and its database. Cluster-wide changes use the
    /// catalog of all databases.
    pub(super) fn catalog_for(
        &mut self,
        id: SessionId,
        change: &SchemaChange,
    ) -> (Arc<CatalogSnapshot>, u32) {
        let session = self.live.get(&id).expect("the session is live");
        let database = session.pg.settings().other_database().unwrap_or(FIRST_DATABASE);
        if !change.is_of_cluster() {
            return (self.catalog_of(id), database);
        }
        (self.catalog_of_cluster(id), FIRST_DATABASE)
    }

    /// The catalog of all databases, as a session's transaction sees it.
    pub(super) fn catalog_of_cluster(&self, id: SessionId) -> Arc<CatalogSnapshot> {
        let session = self.live.get(&id).expect("the session is live");
        let own = session.transaction.as_ref().and_then(|transaction| transaction.catalog_rows());
        let seen = own.map(|own| self.catalog.all_seen_by(own));
        let seen = seen.transpose().expect("written descriptors were validated");
        seen.unwrap_or_else(|| self.snapshot())
    }

    /// Removes a session's transaction, and resets its view to the applied catalog.
    fn take_transaction(&mut self, id: SessionId) -> Option<Box<Transaction>> {
        let session = self.live.get_mut(&id)?;
        let transaction = session.transaction.take()?;
        if transaction.changes_catalog {
            let database = session.pg.settings().other_database();
            session.pg.see(CatalogView::of(Arc::new(self.catalog.in_database(database))));
        }
        Some(transaction)
    }

    /// Rolls back a session's transaction, and releases its locks at the leaders.
    pub(super) fn roll_back(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        if let Some(transaction) = self.take_transaction(id) {
            services.send(Input::End(transaction.id()));
        }
    }

    pub(super) fn savepoint(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        self.transaction(services, id).save(services.gateway.next_flow());
    }

    pub(super) fn roll_back_to(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        savepoint: usize,
    ) {
        let session = self.live.get_mut(&id).expect("the session is live");
        let transaction = session.transaction.as_mut().expect("a transaction is open");
        let Some((left, from)) = transaction.roll_back_to(savepoint) else { return };
        services.send(Input::Undo(transaction.id(), from));
        if !left.is_empty() {
            services.send(Input::Leave(GroupId::ROWS, transaction.id(), left));
        }
    }

    pub(super) fn release_savepoint(&mut self, id: SessionId, savepoint: usize) {
        let session = self.live.get_mut(&id).expect("the session is live");
        let transaction = session.transaction.as_mut().expect("a transaction is open");
        transaction.release(savepoint);
    }
}

fn level_of(isolation: Isolation) -> Level {
    match isolation {
        Isolation::ReadCommitted => Level::ReadCommitted,
        Isolation::RepeatableRead => Level::RepeatableRead,
        Isolation::Serializable => Level::Serializable,
    }
}
