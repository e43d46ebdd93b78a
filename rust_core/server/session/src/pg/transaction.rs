//! A session's transaction state: where transactions begin and end, and which statements may run.
//!
//! ```text
//! None      each query string or Sync ends a transaction; a lone statement autocommits
//! Implicit  a query string of several statements, which PostgreSQL treats as a block
//! Open      after BEGIN
//! Failed    a statement in a block failed: nothing runs until a rollback
//! ```
//!
//! The driver holds the transaction's writes. It learns of a transaction with the first statement
//! that does not autocommit, and is notified of how it ends.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, SqlState, sqlstate};
use phantom_catalog::ForeignKey;
use phantom_ir::bound::Command;
use phantom_pg_catalog::Usage;
use phantom_plpgsql::{DeferredTriggers, Descriptors, EarlyCursors, LoopRows};
use phantom_protocol::pg::codec;
use phantom_settings::{Isolation, Settings};
use phantom_statement::{Body, Prepared, TransactionVerb, TwoPhaseVerb, Utility};
use phantom_types::Datum;

use super::activity::{Activity, After};
use super::buffers::Output;
use super::message::{Outcome, Request};
use super::restart::{self, LoneChange};
use super::savepoints::{Savepoint, Savepoints};
use super::session::PgSession;
use super::steps::SplitCall;
use super::two_phase;

/// The state of the transaction block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Block {
    #[default]
    None,
    Implicit,
    Open,
    Failed,
}

/// A session's transaction.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub(super) struct Transaction {
    pub block: Block,
    /// Whether the driver knows of it.
    pub is_known_to_driver: bool,
    /// Whether a new transaction with the same modes begins when this one ends (AND CHAIN).
    pub chains: bool,
    /// Whether the transaction was rolled back.
    is_undone: bool,
    /// The innermost is the last.
    pub savepoints: Vec<Savepoint>,
    /// The OIDs of the deferred foreign keys and indexes to check before commit.
    pub owed: Set<u32>,
    /// The foreign keys in `owed` that may have lost a parent.
    pub owed_by_parents: Set<u32>,
    pub deferred_triggers: DeferredTriggers,
    /// The open large objects.
    pub descriptors: Descriptors,
    pub loop_rows: LoopRows,
    pub early_cursors: EarlyCursors,
    /// Whether its commit is firing deferred triggers, which may defer further work.
    pub is_firing: bool,
    /// The number of rounds in which its commit has fired them.
    pub firing_rounds: u64,
    /// The statement that ends it in place of a commit, and the name in that statement.
    pub two_phase: Option<(TwoPhaseVerb, String)>,
    /// The names of the portals that were open when the block failed.
    pub failed_portals: Vec<String>,
    pub lone_change: Option<LoneChange>,
    pub split: Option<SplitCall>,
    /// The settings at the start of the transaction; `None` until it changes one.
    settings_before: Option<Box<Settings>>,
    /// The settings last reported to the client, if they may have changed since.
    reported: Option<Vec<(&'static str, String)>>,
}

/// The role of the session's node, and the role that its client is told.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Standby {
    /// Whether the node is a replica rather than the primary.
    pub is_replica: bool,
    /// The current value of `in_hot_standby`.
    pub is_shown: bool,
}

impl Transaction {
    /// How many savepoints there are.
    pub fn depth(&self) -> usize {
        self.savepoints.len()
    }

    /// The status byte for ReadyForQuery.
    pub fn status(&self) -> u8 {
        match self.block {
            Block::None | Block::Implicit => b'I',
            Block::Open => b'T',
            Block::Failed => b'E',
        }
    }

    pub fn is_in_block(&self) -> bool {
        matches!(self.block, Block::Open | Block::Failed)
    }

    /// Saves the settings for a rollback. Call before each change.
    pub fn save_settings(&mut self, settings: &Settings) {
        if self.settings_before.is_none() {
            self.settings_before = Some(Box::new(settings.clone()));
        }
        if let Some(savepoint) = self.savepoints.last_mut()
            && savepoint.settings.is_none()
        {
            savepoint.settings = Some(Box::new(settings.clone()));
        }
        if self.reported.is_none() {
            self.reported = Some(settings.reported());
        }
    }

    /// Whether the end of a query string or a Sync leaves something to be committed.
    pub(super) fn has_to_commit(&self) -> bool {
        self.is_known_to_driver && !self.is_in_block()
    }

    /// Whether a statement must wait for the next message: it autocommits only if Sync follows, and
    /// for this statement that matters.
    pub(super) fn waits_for_sync(&self, settings: &Settings, statement: &Prepared) -> bool {
        // COPY answers before any Sync, and always runs as a transaction.
        let is_alone = !self.is_known_to_driver
            && !self.is_in_block()
            && !matches!(statement.body, Body::Copy(_));
        let is_query = matches!(statement.body, Body::Query(_));
        let has_snapshot = !settings.isolation().is_read_committed();
        is_alone && (statement.is_write() || statement.takes_locks() || is_query && has_snapshot)
    }

    /// The error for a statement in a failed block, unless the statement ends the failure.
    /// `statement` is `None` if it could not be bound.
    pub(super) fn refusal_of_failed(&self, statement: Option<&Prepared>) -> Option<Error> {
        use TransactionVerb as Verb;
        let ends = statement.is_some_and(|statement| match &statement.body {
            Body::Empty => true,
            Body::Utility(Utility::Transaction(verb)) => {
                matches!(
                    verb,
                    Verb::Commit { .. }
                        | Verb::Rollback { .. }
                        | Verb::RollbackTo(_)
                        | Verb::TwoPhase(TwoPhaseVerb::Prepare, _)
                )
            }
            _ => false,
        });
        (self.block == Block::Failed && !ends).then(|| {
            let message = "current transaction is aborted, \
                           commands ignored until end of transaction block";
            Error::new(sqlstate::IN_FAILED_SQL_TRANSACTION, message)
        })
    }

    /// The error to report for a bind failure. In a failed block, only syntax errors keep their own
    /// message.
    pub(super) fn failure_to_bind(&self, error: Error) -> Error {
        let is_syntax = error.sqlstate == sqlstate::SYNTAX_ERROR;
        self.refusal_of_failed(None).filter(|_| !is_syntax).unwrap_or(error)
    }

    /// Sends a `ParameterStatus` for each reported setting that has changed.
    pub(super) fn report_changed_settings(&mut self, settings: &Settings, out: &mut Output) {
        let Some(reported) = self.reported.take() else { return };
        for (old, new) in reported.into_iter().zip(settings.reported()) {
            if old != new {
                out.parameter_status(settings, new.0, &new.1);
            }
        }
    }

    /// Whether a failed transaction block forbids describing the statement's rows.
    pub(super) fn hides_rows_of(&self, statement: &Prepared) -> bool {
        statement.returns_rows() && self.refusal_of_failed(Some(statement)).is_some()
    }
}

/// The result of a transaction command: its tag, and whether the driver must commit first.
pub(super) type CommandResult = (&'static str, bool);

impl PgSession {
    /// Sets whether the node is a replica. The client sees the change with its next transaction.
    pub fn set_replica(&mut self, is_replica: bool) {
        self.standby.is_replica = is_replica;
    }

    /// Begins the next transaction, if none is in progress.
    pub(super) fn begin_transaction(&mut self) {
        if self.times.transaction.is_none() {
            self.times.transaction = Some(self.times.now);
            self.follow_node();
            self.settings.begin_transaction();
        }
    }

    /// At the start of a transaction, updates `in_hot_standby` and
    /// reports the change to the client.
    fn follow_node(&mut self) {
        if self.standby.is_shown != self.settings.presents_standby(self.standby.is_replica) {
            self.standby.is_shown = !self.standby.is_shown;
            self.transaction.reported.get_or_insert_with(|| self.settings.reported());
            self.settings.stand_by(self.standby.is_shown);
        }
    }

    /// Counts an open transaction as rolled back, after the connection was lost.
    pub fn give_up(&mut self) {
        self.usage.rollbacks += i64::from(self.times.transaction.take().is_some());
    }

    /// The session's activity counters.
    pub fn usage(&self) -> Usage {
        Usage { sessions: 1, open: 1, ..self.usage }
    }

    /// Whether the session is in a block that its client has begun.
    pub fn is_in_block(&self) -> bool {
        self.transaction.is_in_block()
    }

    /// When its transaction began and its last message came, in microseconds since 2000-01-01 UTC.
    pub fn times(&self) -> (Option<i64>, Option<i64>) {
        let message = Some(self.times.statement).filter(|time| *time != 0);
        (self.times.transaction.filter(|_| message.is_some()), message)
    }

    /// The session's state, as `pg_stat_activity` shows it.
    pub fn state(&self) -> &'static str {
        match self.transaction.block {
            _ if !self.is_idle() => "active",
            Block::Open => "idle in transaction",
            Block::Failed => "idle in transaction (aborted)",
            Block::None | Block::Implicit => "idle",
        }
    }

    /// Makes the running statement a part of an implicit transaction, which commits after it: it
    /// has turned out to write in several groups.
    pub fn begin_implicit_transaction(&mut self) {
        self.transaction.is_known_to_driver = true;
    }

    /// Builds the `Run` request for a statement; `is_last` if nothing follows it in its
    /// transaction.
    pub(super) fn run_request(
        &mut self,
        statement: Arc<Prepared>,
        parameters: Vec<Datum>,
        is_last: bool,
    ) -> Request {
        restart::note_statement(self, &statement, &parameters, is_last);

        // Note the work that must follow the statement.
        let has_steps = self.note_steps(&statement, &parameters);
        let has_on_commit_action = self.on_commit.note_statement(&self.settings, &statement);

        self.transaction.early_cursors.note_statement(|footprint| {
            footprint.add_environment();
            footprint.add_statement(&statement, &parameters);
        });
        let is_write = statement.is_write();
        if is_write {
            self.portals.note_write();
        }
        if let Some(planned) = statement.query().filter(|_| is_write) {
            self.portals
                .current_rows()
                .chain(self.transaction.loop_rows.all())
                .for_each(|row| row.note_writes(planned));
        }

        // A write's idempotency key commits together with the write.
        let has_key = is_write && self.settings.idempotency_key().is_some();
        // A returned row that the client's encoding cannot hold must undo the write.
        let may_fail_late =
            is_write && statement.returns_rows() && self.settings.client_encoding().is_converted();
        // Only a part of a transaction can leave foreign keys unchecked.
        let is_unchecked = self.settings.skip_checks_of(statement.target_tables().next().is_some());
        let has_sequel =
            is_unchecked || has_steps || has_on_commit_action || has_key || may_fail_late;

        // A statement commits by itself only if nothing else belongs to its transaction.
        let is_alone = is_last
            && !statement.has_parts()
            && !has_sequel
            && !needs_snapshot(&statement, self.settings.isolation());
        let is_part = self.transaction.is_known_to_driver || self.is_in_block() || !is_alone;
        self.transaction.is_known_to_driver |= is_part;
        if is_part {
            self.transaction.note_due(&self.settings, &statement);
        }
        self.settings.begin_query(is_write);
        Request::Run { statement, parameters, is_part }
    }

    /// The error for a statement that the transaction's state forbids, if any.
    pub(super) fn refusal(&self, statement: &Prepared) -> Option<Error> {
        if let Some(error) = self.transaction.refusal_of_failed(Some(statement)) {
            return Some(error);
        }
        if let Some(error) = super::steps::refusal_of_check(statement) {
            return Some(error);
        }
        if self.transaction.split.is_some() {
            // Feeds skip the commit of a split, so it must have no other writes.
            let message = "no statement can follow the split of a shard in its transaction";
            return Some(
                Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message)
                    .with_hint("End the pipeline after the call."),
            );
        }
        if let Body::Query(_) = statement.body
            && let Err(error) = self.notifications.check_size()
        {
            return Some(error);
        }
        if self.settings.is_read_only()
            && let Some(name) = statement.name_of_write()
        {
            let message = format!("cannot execute {name} in a read-only transaction");
            return Some(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        if self.settings.refuses_writes()
            && let Some(name) = statement.name_on_standby()
        {
            let message = format!("cannot execute {name} during recovery");
            let error = Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message);
            return Some(error.with_hint(phantom_settings::READ_LISTENER_HINT));
        }
        if matches!(statement.body, Body::Lock(_)) && self.transaction.block == Block::None {
            return Some(outside_block("LOCK TABLE"));
        }
        let name = lone_command(statement).filter(|_| self.transaction.block != Block::None)?;
        let message = format!("{name} cannot run inside a transaction block");
        Some(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message))
    }

    /// Carries a transaction command out.
    pub(super) fn transaction_command(&mut self, verb: &TransactionVerb, after: After) {
        match self.run_transaction(verb) {
            Ok((tag, false)) => self.go_on(tag, after),
            Ok((tag, true)) => self.commit(tag.to_owned(), after),
            Err(error) => self.fail(&error, &after),
        }
    }

    pub(super) fn commit_outcome(&mut self, tag: &str, after: After, outcome: Outcome) {
        // Whatever the outcome, the transaction is over.
        self.transaction.is_known_to_driver = false;
        self.transaction.savepoints.clear();
        match outcome {
            Outcome::Done { .. } => {
                self.on_commit.forget_dropped(&self.settings);
                self.end_transaction();
                self.go_on(tag, after);
            }
            Outcome::Failed(error) => {
                // A failure may precede the commit itself.
                self.requests.send(Request::Rollback);
                self.portals.close_with_transaction(&mut self.requests);
                self.transaction.two_phase = None;
                self.transaction.block = Block::None;
                self.fail(&error, &after);
            }
            outcome => panic!("COMMIT was answered with {outcome:?}"),
        }
    }

    /// Completes a command that did not change the transaction's state.
    pub(super) fn command_done(&mut self, tag: String, after: After) {
        match after {
            After::Pieces(rest) => self.piece_done(tag, rest),
            After::Message | After::Sync | After::Procedure => self.out.command_tag(&tag),
        }
    }

    fn go_on(&mut self, tag: &str, after: After) {
        if !tag.is_empty() {
            self.out.command_tag(tag);
        }
        match after {
            After::Pieces(rest) => self.next_piece(rest),
            After::Message => {}
            After::Sync => self.ready(),
            After::Procedure => self.continue_procedure(None),
        }
    }

    pub(super) fn fail(&mut self, error: &Error, after: &After) {
        match after {
            After::Pieces(_) => self.fail_simple(error, 0),
            After::Message => self.fail_extended(error),
            After::Procedure => self.continue_procedure(Some(error)),
            After::Sync => {
                self.fail_extended(error);
                self.ready();
            }
        }
    }

    /// Reports an error, and skips messages until Sync. The error is flushed at once, because some
    /// clients send Sync only after seeing it.
    pub(super) fn fail_extended(&mut self, error: &Error) {
        self.fail_transaction();
        self.write_error(error);
        self.out.flush();
        self.skipping = true;
    }

    pub(super) fn write_error(&mut self, error: &Error) {
        self.errors.push(error.sqlstate);
        codec::write_error(&mut self.out.bytes, error, self.settings.client_encoding());
    }

    /// Takes the SQLSTATE of one error sent to the client; each is returned once.
    pub fn take_error(&mut self) -> Option<SqlState> {
        self.errors.pop()
    }

    /// # Errors
    /// `25P01` outside a block, `3B001` for an unknown savepoint.
    fn run_transaction(&mut self, verb: &TransactionVerb) -> Result<CommandResult> {
        use TransactionVerb as Verb;
        match verb {
            Verb::Begin { is_start, modes } => {
                if self.is_in_block() {
                    let message = "there is already a transaction in progress";
                    self.out.warn(&self.settings, sqlstate::ACTIVE_SQL_TRANSACTION, message);
                }
                self.transaction.block = Block::Open;
                if !modes.is_empty() {
                    self.set_modes(false, modes)?;
                }
                Ok((if *is_start { "START TRANSACTION" } else { "BEGIN" }, false))
            }
            Verb::Commit { chain } | Verb::Rollback { chain } => {
                let is_commit = matches!(verb, Verb::Commit { .. });
                let name = if is_commit { "COMMIT" } else { "ROLLBACK" };
                if !self.is_in_block() {
                    if *chain {
                        return Err(outside_block(&format!("{name} AND CHAIN")));
                    }
                    let message = "there is no transaction in progress";
                    self.out.warn(&self.settings, sqlstate::NO_ACTIVE_SQL_TRANSACTION, message);
                }
                self.transaction.chains = *chain;
                if is_commit && self.transaction.block != Block::Failed {
                    if self.transaction.is_known_to_driver {
                        return Ok(("COMMIT", true));
                    }
                    self.end_transaction();
                    return Ok(("COMMIT", false));
                }
                self.roll_back();
                self.end_transaction();
                Ok(("ROLLBACK", false))
            }
            Verb::TwoPhase(verb, name) => two_phase::begin(self, *verb, name),
            Verb::Savepoint(name) => self.savepoints().declare(name).map(|()| ("SAVEPOINT", false)),
            Verb::Release(name) => {
                let at = self.transaction.find_savepoint(name, "RELEASE SAVEPOINT")?;
                self.savepoints().release(at);
                Ok(("RELEASE", false))
            }
            Verb::RollbackTo(name) => {
                let at = self.transaction.find_savepoint(name, "ROLLBACK TO SAVEPOINT")?;
                self.transaction.block = Block::Open;
                self.savepoints().roll_back_to(at);
                Ok(("ROLLBACK", false))
            }
        }
    }

    /// Handles a failed statement: rolls back to the last savepoint, or else the whole transaction.
    pub(super) fn fail_transaction(&mut self) {
        match self.transaction.block {
            Block::Failed => {}
            Block::Open => {
                self.transaction.block = Block::Failed;
                self.transaction.failed_portals =
                    self.portals.iter().map(|(name, _)| name.to_owned()).collect();
                match self.transaction.savepoints.len().checked_sub(1) {
                    // A running portal that outlives the savepoint must be buffered first, which ROLLBACK TO does.
                    Some(innermost)
                        if self
                            .portals
                            .values()
                            .any(|portal| portal.is_running() && portal.depth <= innermost) => {}
                    Some(innermost) => self.savepoints().roll_back_to(innermost),
                    None => self.roll_back(),
                }
            }
            Block::None | Block::Implicit => self.roll_back(),
        }
    }

    /// Rolls back the transaction's writes and settings.
    pub(super) fn roll_back(&mut self) {
        self.transaction.is_undone = true;
        self.notifications.roll_back_to(0);
        if std::mem::take(&mut self.transaction.is_known_to_driver) {
            self.portals.close_with_transaction(&mut self.requests);
            self.requests.send(Request::Rollback);
        }
        if let Some(before) = self.transaction.settings_before.take() {
            let before = before.with_modes_of(&self.settings);
            self.settings.go_back(before);
        }
    }

    /// Ends the transaction, and discards its local settings. The next statement starts a new one.
    pub(super) fn end_transaction(&mut self) {
        self.portals.keep_cursors();
        self.portals.close_with_transaction(&mut self.requests);
        self.on_commit.end_transaction();
        self.commit_notifications();
        let Transaction { chains, is_undone, reported, settings_before, .. } =
            std::mem::take(&mut self.transaction);
        self.transaction.reported = reported;
        if settings_before.is_some() {
            self.settings.end_transaction();
        }
        if self.times.transaction.take().is_some() {
            self.usage.rollbacks += i64::from(is_undone);
            self.usage.commits += i64::from(!is_undone);
        }
        if chains {
            self.transaction.block = Block::Open;
            self.times.transaction = Some(self.times.now);
            self.settings.chain_transaction();
        }
    }

    /// Ends the transaction unless a block is open, and sends ReadyForQuery.
    pub(super) fn ready(&mut self) {
        self.skipping = false;
        self.command = None;
        if !self.is_in_block() {
            self.end_transaction();
            self.notifications.write(&self.settings, &mut self.out);
        }
        self.transaction.report_changed_settings(&self.settings, &mut self.out);
        let status = self.transaction.status();
        codec::write_message(&mut self.out.bytes, b'Z', |out| out.push(status));
        self.out.flush();
    }

    /// Handles a Sync.
    pub(super) fn sync(&mut self) {
        if self.transaction.has_to_commit() {
            self.commit(String::new(), After::Sync);
        } else {
            self.ready();
        }
    }

    /// Warns if a statement that needs a transaction block runs outside one.
    pub(super) fn warn_outside_block(&mut self, statement: &str) {
        if self.transaction.block == Block::None && !self.calls.is_running() {
            let message = format!("{statement} can only be used in transaction blocks");
            self.out.warn(&self.settings, sqlstate::NO_ACTIVE_SQL_TRANSACTION, &message);
        }
    }

    /// Changes settings, saving the old ones for a rollback.
    pub(super) fn change_settings(
        &mut self,
        change: impl FnOnce(&mut Settings) -> Result<()>,
    ) -> Result<()> {
        self.transaction.save_settings(&self.settings);
        change(&mut self.settings)
    }

    fn savepoints(&mut self) -> Savepoints<'_> {
        let Self { transaction, settings, notifications, portals, requests, .. } = self;
        Savepoints { transaction, settings, notifications, portals, requests }
    }
}

/// Whether a lone statement needs a transaction to obey its isolation level. Without one, it
/// restarts on a conflict, and nothing validates its reads.
fn needs_snapshot(statement: &Prepared, level: Isolation) -> bool {
    let Body::Query(planned) = &statement.body else { return false };
    // A plain read sees one snapshot at every level.
    if level.is_read_committed() || !planned.takes_locks() {
        return false;
    }
    match &planned.query.command {
        Command::Analyze(_) => false,
        // A blind insert reads no snapshot. A serializable one must still yield to the reads of
        // prepared transactions.
        Command::Insert(insert) if level == Isolation::RepeatableRead => {
            let reads_rows = planned.point.is_none() || planned.tables.len() > 1;
            reads_rows || insert.skip_conflicts || insert.update.is_some()
        }
        _ => true,
    }
}

pub(super) fn outside_block(command: &str) -> Error {
    let message = format!("{command} can only be used in transaction blocks");
    Error::new(sqlstate::NO_ACTIVE_SQL_TRANSACTION, message)
}

/// The OIDs of the tables whose triggers wait for a session's commit.
pub fn tables_of_deferred_triggers(session: &PgSession) -> Set<u32> {
    session.transaction.deferred_triggers.tables()
}

/// Whether a session's transaction may have left the check of a deleted parent to its commit.
pub fn has_deferred_check(session: &PgSession, key: &ForeignKey) -> bool {
    session.transaction.owed_by_parents.contains(&key.oid)
        && session.settings.constraints().defers(key)
}

/// Whether a session's transaction may have left the check of a unique key to its commit.
pub fn owes_unique_check(session: &PgSession, index: u32) -> bool {
    session.transaction.owed.contains(&index)
}

/// The name of a change that no rollback can undo, and that must therefore run alone.
pub(super) fn lone_command(statement: &Prepared) -> Option<String> {
    if let Body::Schema(change) = &statement.body {
        return change
            .forbids_transaction_block()
            .then(|| change.command_name())
            .or_else(|| Some(change.reindex()?.of_partitioned?.to_owned()));
    }
    let call = statement.cluster_call.as_ref()?;
    call.function.name.ends_with(" SUBSCRIPTION").then(|| call.function.shown())
}

/// The number of a session's open transaction, unless `transaction_timeout` must not interrupt it.
pub fn timed_transaction(session: &PgSession) -> Option<i64> {
    let is_exempt = matches!(session.activity, Activity::Committing { .. })
        || session.replication == super::replication::ReplicationMode::Streaming
        || session.transaction.is_undone;
    let is_timed = session.times.transaction.is_some() && !is_exempt;
    is_timed.then_some(session.usage.commits + session.usage.rollbacks)
}
