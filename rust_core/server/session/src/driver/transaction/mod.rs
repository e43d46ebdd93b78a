//! A session's open transaction.
//!
//! The transaction's writes are buffered here. Leaders hold the row locks, and receive the buffered
//! writes with each statement. A leader may lose its state at any time; the commit then detects
//! whether the loss matters.
//!
//! ```text
//! writes  buffered writes by group, and savepoints     commit  COMMIT
//! exports snapshots that other sessions import         flush   a full buffer becomes intents
//! views   the states that running statements read      two_phase  PREPARE TRANSACTION
//! unlocked  the relations that it has used without a lock
//! holders  the marks that its exclusive locks leave for such users
//! key_changes  the changed and reused primary keys that locking cursors must learn of
//! ```

mod commit;
mod exports;
mod flush;
mod holders;
pub(super) mod key_changes;
mod repeated_locks;
pub(super) mod two_phase;
mod unlocked;
mod views;
mod writes;

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Timestamp};
use phantom_functions::catalog::view_of;
use phantom_gateway::{Input, SpanResult, TransactionPart};
use phantom_ir::bound::Command;
use phantom_leader::UnlockedReads;
use phantom_leader::catalog::Catalog;
use phantom_leader::work::{Level, UncommittedResult};
use phantom_settings::Isolation;
use phantom_statement::Planned;
use phantom_statement::schema::StepKind;

pub(super) use self::exports::{Exports, IMPORT_CHECK, import_snapshot};
pub(super) use self::unlocked::close_altered_tables;
pub use self::unlocked::{UnlockedUses, sets_with_readers};
pub use self::views::{Renewal, ViewRead, has_stored_table};
pub use self::writes::{Snapshot, Transaction};
use super::TxnServices;
use super::decisions::change::Change;
use super::state::Session;
use crate::pg::Outcome;

impl Session {
    /// The session's transaction, which begins if there is none.
    pub(super) fn transaction(&mut self, services: &mut TxnServices<'_>) -> &mut Transaction {
        self.transaction.get_or_insert_with(|| {
            let txn = services.gateway.next_txn(services.leaders);
            Box::new(Transaction::new(txn, services.gateway.memory().share()))
        })
    }

    /// Wraps an autocommit statement that writes to several groups in a transaction, which commits after it.
    pub(super) fn begin_implicit_transaction(&mut self, services: &mut TxnServices<'_>) {
        let running = self.running.as_mut().expect("a statement is running");
        if !std::mem::replace(&mut running.is_part, true) {
            self.pg.begin_implicit_transaction();
            // It runs at READ COMMITTED: a statement that needs a higher level is a part already.
            self.transaction(services).has_begun = true;
        }
    }

    /// Whether the leader of `group`, or of any group if `None`, needs the transaction's state to run the
    /// statement.
    pub(super) fn needs_transaction(&self, group: Option<GroupId>) -> bool {
        let running = self.running.as_ref().expect("a statement is running");
        // `nextval` may wait for a lock, and deadlocks are only found among the locks of transactions.
        let may_wait = |planned: &Planned| {
            planned.takes_locks() || !planned.sequences.is_empty() && self.transaction.is_some()
        };
        let takes_locks =
            running.query().is_none_or(|planned| may_wait(planned)) || running.writes_system_row();
        let has_written = self.transaction.as_ref().is_some_and(|transaction| match group {
            Some(group) => {
                transaction.state.groups.get(&group).is_some_and(phantom_gateway::Written::has_rows)
            }
            None => transaction.has_written(),
        });
        let is_read_committed = self.pg.settings().isolation().is_read_committed();
        running.is_part
            && (takes_locks || has_written || !is_read_committed || running.view.is_some())
    }

    /// Whether the session's statement reads at a snapshot that its transaction does not have yet.
    pub(super) fn wants_snapshot(&mut self, services: &mut TxnServices<'_>) -> bool {
        self.needs_transaction(None)
            && matches!(self.isolation(services, ), (level, None) if level > Level::ReadCommitted)
    }

    /// The transaction's state for a request to a group. Begins the transaction if there is none.
    pub(super) fn whole_part(
        &mut self,
        services: &mut TxnServices<'_>,
        group: GroupId,
    ) -> TransactionPart {
        let (level, read_ts) = self.isolation(services);
        let unlocked_reads = self.listed_at().map(UnlockedReads::of_listing);
        TransactionPart {
            level,
            read_ts,
            unlocked_reads,
            ..self.transaction(services).state.part(group)
        }
    }

    /// The isolation level and the snapshot of the session's statement, whose transaction begins if there is none.
    pub(super) fn isolation(
        &mut self,
        services: &mut TxnServices<'_>,
    ) -> (Level, Option<Timestamp>) {
        let running = self.running.as_ref().expect("a statement is running");
        let level = level_of(self.pg.settings().isolation());
        let settles = running
            .query()
            .is_some_and(|planned| matches!(planned.query.command, Command::Settle(_)));
        let enforces = running.procedure.change().is_some_and(Change::is_enforcing);
        // The change itself comes first and takes the snapshot, as any first statement does.
        let step = running.statement.as_ref().and_then(|statement| statement.step_kind());
        let is_step = running.query().is_some()
            && (step.is_some_and(StepKind::covers_all_rows)
                || crate::pg::runs_owners_maintenance(&self.pg));
        let view_ts = running.view_snapshot().map(|snapshot| snapshot.reading.at());
        let transaction = self.transaction(services);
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
    pub(super) fn keep_writes(&mut self, kept: UncommittedResult) -> Outcome {
        let running = self.running.as_ref();
        let group = running.expect("a statement is running").group;
        self.keep_spanned(SpanResult { count: kept.count, accepted_writes: vec![(group, kept)] })
    }

    /// Like `keep_writes`, for a statement that any number of leaders took part in.
    pub(super) fn keep_spanned(
        &mut self,
        SpanResult { count, accepted_writes: kept }: SpanResult,
    ) -> Outcome {
        let Session { transaction, running, .. } = self;
        let running = running.as_mut().expect("a statement is running");
        let transaction = transaction.as_mut().expect("a transaction is open");
        let tables = running.query().map_or(&[][..], |planned| &planned.tables);
        let is_analysis =
            running.statement.as_ref().is_some_and(|statement| statement.is_analysis());
        let is_step =
            running.statement.as_ref().is_some_and(|statement| statement.step_kind().is_some());
        let has_rows =
            kept.iter().any(|(_, result)| !result.writes.is_empty() || !result.intents.is_empty());
        if let Some(planned) = running.query().filter(|_| has_rows && !is_analysis) {
            let changed = tables.iter().filter(|table| planned.may_change(table));
            if is_step || running.procedure.change().is_some() {
                let views = changed.filter(|table| table.is_materialized());
                transaction.refreshed.extend(views.map(|view| view.oid));
            } else {
                transaction.modified.extend(changed.map(|table| table.oid));
                transaction.key_changes.note_writes(planned, &kept);
            }
        }
        if kept.iter().any(|(_, result)| !result.intents.is_empty()) {
            transaction.note_intents(count);
        }
        let kept: Result<(), Error> = kept
            .into_iter()
            .try_for_each(|(group, kept)| transaction.keep(group, tables, kept).map(drop));
        match (kept.map(|()| count), running.procedure.change()) {
            (Err(error), _) => Outcome::Failed(error),
            (Ok(rows), None) => {
                transaction.changes_catalog |= is_analysis;
                Outcome::Done { rows, notices: Vec::new() }
            }
            (Ok(_), Some(_)) => {
                transaction.changes_catalog = true;
                transaction.views.note_schema_change();
                Outcome::Done { rows: 0, notices: Vec::new() }
            }
        }
    }

    /// Removes the session's transaction, and resets its view to the applied catalog.
    fn take_transaction(&mut self, applied: &Catalog) -> Option<Box<Transaction>> {
        self.unlocked = UnlockedUses::default();
        let transaction = self.transaction.take()?;
        if transaction.changes_catalog {
            let database = self.pg.settings().other_database();
            self.pg.set_catalog_view(view_of(Arc::new(applied.in_database(database))));
        }
        Some(transaction)
    }

    /// Ends a committing transaction in the groups that take no part. Those that hold tables for it wait for the outcome.
    fn end_outside(
        &mut self,
        services: &mut TxnServices<'_>,
        transaction: &Transaction,
        participants: &[GroupId],
    ) {
        let txn = transaction.id();
        services.send(Input::EndExcept(txn, [participants, &transaction.checked_groups].concat()));
        self.committing = (!transaction.checked_groups.is_empty())
            .then(|| Box::new((txn, participants.to_vec())));
    }

    /// Releases the tables that `end_outside` has kept.
    pub(super) fn release_read_tables(&mut self, services: &mut TxnServices<'_>) {
        if let Some((txn, participants)) = self.committing.take().map(|committing| *committing) {
            services.send(Input::EndExcept(txn, participants));
        }
    }

    /// Rolls back the session's transaction, and releases its locks at the leaders.
    pub(super) fn roll_back(&mut self, services: &mut TxnServices<'_>, applied: &Catalog) {
        self.paused.clear(services, self.id);
        self.release_read_tables(services);
        if let Some(transaction) = self.take_transaction(applied) {
            services.send(Input::End(transaction.id()));
        }
    }

    pub(super) fn savepoint(&mut self, services: &mut TxnServices<'_>) {
        self.transaction(services).save(services.gateway.next_flow());
    }

    pub(super) fn roll_back_to(
        &mut self,
        services: &mut TxnServices<'_>,
        catalog: &Catalog,
        savepoint: usize,
    ) {
        self.unlocked.roll_back_to(savepoint);
        let transaction = self.transaction.as_mut().expect("a transaction is open");
        for table in std::mem::take(&mut transaction.locked_reads).values() {
            transaction.state.reads.add_table(table);
        }
        let group = catalog.lock_group(self.pg.settings().other_database());
        let Some((mut left, from)) = transaction.roll_back_to(savepoint, group) else { return };
        services.send(Input::Undo(transaction.id(), from));
        if !left.is_empty() {
            let (txn, suffix) = (transaction.id(), self.key_suffix());
            for (key, _) in &mut left {
                key.extend(&suffix);
            }
            services.send(Input::Leave(group, txn, left));
        }
    }

    pub(super) fn release_savepoint(&mut self, savepoint: usize) {
        let transaction = self.transaction.as_mut().expect("a transaction is open");
        transaction.release(savepoint);
        self.unlocked.release(savepoint);
    }
}

pub(super) fn level_of(isolation: Isolation) -> Level {
    match isolation {
        Isolation::ReadCommitted => Level::ReadCommitted,
        Isolation::RepeatableRead => Level::RepeatableRead,
        Isolation::Serializable => Level::Serializable,
    }
}
