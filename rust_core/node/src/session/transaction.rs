//! The transaction that a session is in, for as long as it is not committed.
//!
//! Its writes are here: leaders have locked their rows, and are sent what was written with each statement.
//! What a leader has of it may be lost at any time; the commit says then whether it was needed.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Timestamp, sqlstate};
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{Mode, Overlay, Own};
use phantom_sql::bound::Command;
use phantom_sql::catalog::{CatalogSnapshot, FIRST_DATABASE, Table};
use phantom_sql::schema::SchemaChange;
use phantom_sql::settings::Isolation;
use phantom_sql::statement::Planned;
use phantom_types::{Dictionary, Relations, Share};
use phantom_wire::pg::Outcome;

use super::errands::locks::OwnLocks;
use super::state::{Running, Session};
use super::{Below, SessionId, Sessions};
use crate::catalog::{own_objects, own_statistics, seen_from};
use crate::gateway::{Input, Owner, Part, Start};
use crate::leader::ENTRY_BYTES_MAX;
use crate::leader::work::{Finish, FlowId, Grant, Kept, Level, Work};
use crate::replication::entry::{BoundTable, TxnId};

/// Keys of advisory locks, and the modes in which they are still held.
type Left = Vec<(Vec<u8>, Option<Mode>)>;

/// A transaction of several statements.
pub struct Transaction {
    txn: TxnId,
    /// As it was set before the first statement that a leader runs.
    level: Level,
    /// Its snapshot, if it has one.
    read_ts: Option<Timestamp>,
    /// Whose rows it has touched.
    group: Option<GroupId>,
    overlay: Arc<Overlay>,
    /// The timestamps of what else it has written, which was too much for this node; they ascend.
    intents: Vec<u64>,
    /// Where it has locked rows that it did not write, or has intents.
    grant: Option<Grant>,
    /// The tables that it has written.
    tables: Vec<BoundTable>,
    /// The advisory locks that it has.
    pub locks: OwnLocks,
    /// Whether it may have changed the catalog.
    changes_catalog: bool,
    /// The catalog as it sees it, made for this applied version and revision of what it has written.
    catalog: Option<((u64, u64), Arc<CatalogSnapshot>)>,
    /// The innermost is the last.
    savepoints: Vec<Savepoint>,
    /// For what was written, and for what savepoints bring back.
    memory: Share,
}

/// What stood in the overlay at a savepoint, under the keys that were written since, up to the next one.
struct Savepoint {
    before: Map<Vec<u8>, Option<Own>>,
    bytes: usize,
    /// How many tables were written then.
    tables: usize,
    /// How many intents there were.
    intents: usize,
    /// How many advisory locks it had.
    locks: usize,
    /// Flows from this one on came after it: their leader knows what they have locked.
    flow: FlowId,
}

impl Savepoint {
    fn of(transaction: &Transaction, flow: FlowId) -> Self {
        Self {
            before: Map::new(),
            bytes: 0,
            tables: transaction.tables.len(),
            intents: transaction.intents.len(),
            locks: transaction.locks.len(),
            flow,
        }
    }

    fn note(&mut self, key: &[u8], before: Option<Own>) {
        if !self.before.contains_key(key) {
            self.bytes += before.as_ref().map_or(key.len(), |own| own.size_bytes(key));
            self.before.insert(key.to_vec(), before);
        }
    }
}

impl Transaction {
    fn new(txn: TxnId, memory: Share) -> Self {
        Self {
            txn,
            level: Level::ReadCommitted,
            read_ts: None,
            group: None,
            overlay: Arc::default(),
            intents: Vec::new(),
            grant: None,
            tables: Vec::new(),
            locks: OwnLocks::default(),
            changes_catalog: false,
            catalog: None,
            savepoints: Vec::new(),
            memory,
        }
    }

    /// Its name.
    pub fn id(&self) -> TxnId {
        self.txn
    }

    /// What a leader must know of it, for a statement or for its end.
    ///
    /// # Errors
    /// `0A000` for a second group.
    fn part(&mut self, group: GroupId, finish: Finish) -> Result<Part, Error> {
        if *self.group.get_or_insert(group) != group {
            return Err(Error::unsupported("a transaction over several groups"));
        }
        let Self { txn, level, read_ts, grant, .. } = *self;
        let (overlay, intents) = (Arc::clone(&self.overlay), self.intents.as_slice().into());
        Ok(Part { txn, level, read_ts, intents, finish, overlay, grant })
    }

    /// Takes what a statement has written.
    ///
    /// # Errors
    /// `54000` for more than one entry holds, `53200` where the node has no room for it, `XX000` for what
    /// no leader writes.
    pub fn keep(&mut self, tables: &[Arc<Table>], kept: Kept) -> Result<u64, Error> {
        // What enforces a rule has read no snapshot.
        if self.level > Level::ReadCommitted && kept.read_ts > Timestamp::MIN {
            self.read_ts = Some(kept.read_ts);
        }
        // One that is given anew says that the first was lost, and so does the commit.
        self.grant = self.grant.or(kept.grant);
        if kept.writes.is_empty() && kept.intents.is_empty() {
            return Ok(kept.count);
        }
        self.intents.extend(kept.intents.iter().map(|at| at.0));
        let overlay = Arc::make_mut(&mut self.overlay);
        for (key, own) in kept.writes {
            if !overlay.allows(&key, own.seen) {
                return Err(Error::internal("a leader has written over what was never there"));
            }
            if let Some(savepoint) = self.savepoints.last_mut() {
                savepoint.note(&key, overlay.get(&key).cloned());
            }
            overlay.write(key, own.row, own.seen);
        }
        let bytes = overlay.size_bytes();
        if bytes > ENTRY_BYTES_MAX {
            let message = format!(
                "the transaction writes {bytes} bytes; one can write at most {ENTRY_BYTES_MAX}"
            );
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
                .with_hint("Split it into several transactions."));
        }
        let undo: usize = self.savepoints.iter().map(|savepoint| savepoint.bytes).sum();
        self.memory.resize(2 * bytes + undo)?;
        for table in tables {
            let bound = BoundTable { oid: table.oid, version: table.version };
            if !self.tables.contains(&bound) {
                self.tables.push(bound);
            }
        }
        Ok(kept.count)
    }

    /// Takes back what was written since a savepoint, which stays; returns what is left of the advisory
    /// locks that were taken since, and the first flow since.
    fn roll_back_to(&mut self, savepoint: usize) -> (Left, FlowId) {
        let (mut has_locked, mut from) = (self.locks.len(), FlowId::MAX);
        for Savepoint { before, tables, intents, locks, flow, .. } in
            self.savepoints.drain(savepoint..).rev()
        {
            (has_locked, from) = (locks, flow);
            // Some may have been made since, and were never there.
            self.tables.truncate(tables);
            self.intents.truncate(intents);
            let overlay = Arc::make_mut(&mut self.overlay);
            for (key, before) in before {
                overlay.put_back(key, before);
            }
        }
        let left = self.locks.go_back(has_locked);
        self.savepoints.push(Savepoint::of(self, from));
        (left, from)
    }

    /// Whether it has written a row under a whole key.
    pub fn has_written_at(&self, key: &[u8]) -> bool {
        self.overlay.get(key).is_some()
    }

    /// Takes its idempotency keys back if it has written nothing else.
    fn leave_unused_keys(&mut self) {
        let is_key = |key: &Vec<u8>| key.starts_with(&RelationId::OUTCOMES.prefix());
        if self.intents.is_empty() && self.overlay.iter().all(|(key, _)| is_key(key)) {
            let keys: Vec<Vec<u8>> = self.overlay.iter().map(|(key, _)| key.clone()).collect();
            for key in keys {
                Arc::make_mut(&mut self.overlay).put_back(key, None);
            }
        }
    }

    fn has_written(&self) -> bool {
        !self.overlay.is_empty() || !self.intents.is_empty()
    }

    /// Forgets a savepoint and those within it; the one around it brings back what they would have.
    fn release(&mut self, savepoint: usize) {
        let released = self.savepoints.split_off(savepoint);
        let Some(around) = self.savepoints.last_mut() else { return };
        for (key, before) in released.into_iter().flat_map(|savepoint| savepoint.before) {
            around.note(&key, before);
        }
    }
}

impl Sessions {
    /// The transaction of a session, which begins if there is none.
    pub(super) fn transaction(&mut self, below: &mut Below<'_>, id: SessionId) -> &mut Transaction {
        let session = self.live.get_mut(&id).expect("it has just asked");
        session.transaction.get_or_insert_with(|| {
            let txn = below.gateway.next_txn(below.leaders);
            Box::new(Transaction::new(txn, below.gateway.memory().share()))
        })
    }

    /// What the leader of a group must know of a session's transaction to run its statement; `None` for a
    /// statement that is one by itself, and for one that would not see a difference.
    pub(super) fn part(
        &mut self,
        below: &mut Below<'_>,
        id: SessionId,
        group: GroupId,
    ) -> Result<Option<Part>, Error> {
        let session = self.live.get(&id).expect("its statement runs");
        let running = session.running.as_ref().expect("its statement runs");
        // `nextval` may wait for a lock, and deadlocks are only found among the locks of transactions.
        let may_wait = |planned: &Planned| {
            planned.takes_locks() || !planned.sequences.is_empty() && session.transaction.is_some()
        };
        let takes_locks = running.query().is_none_or(|planned| may_wait(planned));
        let has_written = session.transaction.as_ref().is_some_and(|it| it.has_written());
        let is_committed = session.pg.settings().isolation().is_read_committed();
        if !running.is_part || is_committed && !takes_locks && !has_written {
            return Ok(None);
        }
        self.whole_part(below, id, group).map(Some)
    }

    /// What the leader of a group must know of a session's transaction, which begins if there is none.
    ///
    /// # Errors
    /// `0A000` for a second group.
    pub(super) fn whole_part(
        &mut self,
        below: &mut Below<'_>,
        id: SessionId,
        group: GroupId,
    ) -> Result<Part, Error> {
        let session = self.live.get(&id).expect("its statement runs");
        let running = session.running.as_ref().expect("its statement runs");
        let level = level_of(session.pg.settings().isolation());
        let settles =
            running.query().is_some_and(|it| matches!(it.query.command, Command::Settle(_)));
        let enforces = running.change.as_ref().is_some_and(|change| change.enforces());
        // The change itself comes first and takes the snapshot, as any first statement does.
        let is_step = running.query().is_some() && session.pg.reads_newest_rows();
        let transaction = self.transaction(below, id);
        if transaction.group.is_none() {
            // A savepoint may have come before SET TRANSACTION, a query has not.
            transaction.level = level;
        }
        let mut part = transaction.part(group, Finish::Keep)?;
        if enforces || settles || is_step {
            // Constraints and rewrites cover all committed rows, also those that the snapshot lacks.
            (part.level, part.read_ts) = (Level::ReadCommitted, None);
        }
        Ok(part)
    }

    /// A leader has run a statement of a session's transaction, which goes on.
    pub(super) fn keep_writes(&mut self, id: SessionId, kept: Kept) -> Outcome {
        let Session { transaction, running, .. } =
            &mut **self.live.get_mut(&id).expect("the caller looked it up");
        let running = running.as_mut().expect("the caller looked it up");
        let transaction = transaction.as_mut().expect("a statement is a part of it");
        let tables = running.query().map_or(&[][..], |planned| &planned.tables);
        let is_analysis = running.statement.as_ref().is_some_and(|it| it.is_analysis());
        match (transaction.keep(tables, kept), &mut running.change) {
            (Err(error), _) => Outcome::Failed(error),
            (Ok(rows), None) => {
                transaction.changes_catalog |= is_analysis;
                Outcome::Done { rows, notices: Vec::new() }
            }
            (Ok(_), Some(change)) => {
                transaction.changes_catalog = true;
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

    /// The catalog as a session sees it: what is applied, under what its transaction has changed.
    pub(super) fn catalog_of(&mut self, id: SessionId) -> Arc<CatalogSnapshot> {
        let session = self.live.get_mut(&id).map(|session| &mut **session);
        let database = session.as_ref().and_then(|it| it.pg.settings().other_database());
        let applied = self.catalog.of_database(database);
        let Some(Session { transaction: Some(transaction), pg, .. }) = session else {
            return applied;
        };
        if !transaction.changes_catalog {
            return applied;
        }
        let basis = (applied.version(), transaction.overlay.revision());
        match &transaction.catalog {
            Some((of, catalog)) if *of == basis => return Arc::clone(catalog),
            _ => {}
        }
        let own =
            own_objects(&transaction.overlay).expect("what was decoded before it was written");
        let own = seen_from(database.unwrap_or(FIRST_DATABASE), &own);
        self.own_catalogs += 1;
        let catalog = applied.with(self.own_catalogs, own);
        let catalog = Arc::new(catalog.with_statistics(own_statistics(&transaction.overlay)));
        transaction.catalog = Some((basis, Arc::clone(&catalog)));
        pg.see(Dictionary::of(Arc::clone(&catalog) as Arc<dyn Relations>));
        catalog
    }

    /// What a session's change of the catalog is decided by, and the database that it is made in; what is of the
    /// whole cluster is decided by all that there is.
    pub(super) fn catalog_for(
        &mut self,
        id: SessionId,
        change: &SchemaChange,
    ) -> (Arc<CatalogSnapshot>, u32) {
        let session = self.live.get(&id).expect("the caller looked it up");
        let database = session.pg.settings().other_database().unwrap_or(FIRST_DATABASE);
        if !change.is_of_cluster() {
            return (self.catalog_of(id), database);
        }
        (self.catalog_of_cluster(id), FIRST_DATABASE)
    }

    /// The catalog of all databases, as a session's transaction sees it.
    pub(super) fn catalog_of_cluster(&self, id: SessionId) -> Arc<CatalogSnapshot> {
        let session = self.live.get(&id).expect("the caller looked it up");
        let own = session.transaction.as_ref().map(|transaction| &*transaction.overlay);
        let seen = own.map(|own| self.catalog.all_seen_by(own));
        let seen = seen.transpose().expect("what was decoded before it was written");
        seen.unwrap_or_else(|| self.snapshot())
    }

    /// Takes a session's transaction, which is over for it: it sees the applied catalog again.
    fn take_transaction(&mut self, id: SessionId) -> Option<Box<Transaction>> {
        let session = self.live.get_mut(&id)?;
        let transaction = session.transaction.take()?;
        if transaction.changes_catalog {
            let database = session.pg.settings().other_database();
            session.pg.see(Dictionary::of(Arc::new(self.catalog.in_database(database))));
        }
        Some(transaction)
    }

    /// Commits a session's transaction: by one entry of its group, or by nothing if it has written and locked
    /// nothing.
    pub(super) fn commit(&mut self, below: &mut Below<'_>, id: SessionId) {
        let transaction = self.take_transaction(id).map(|mut transaction| {
            transaction.leave_unused_keys();
            transaction
        });
        let transaction = transaction.filter(|transaction| {
            let has_locked = transaction.has_written() || transaction.grant.is_some();
            if !has_locked {
                end(below, transaction);
            }
            has_locked
        });
        let Some(mut transaction) = transaction else {
            self.resume(id, Outcome::Done { rows: 0, notices: Vec::new() });
            return;
        };
        let group = transaction.group.expect("its rows are in one");
        let part = transaction.part(group, Finish::Commit).expect("it is its group");
        let work = Work::Commit(std::mem::take(&mut transaction.tables));
        let running = Running::new(None, Arc::from([]), true);
        let change = transaction.changes_catalog.then(Box::default);
        let running = Running { is_given: true, in_hand: transaction.memory, change, ..running };
        let number = self.run_next(below, id, running);
        let catalog_version = self.snapshot().version();
        let owner = Owner::Session(id, number);
        let part = Some(part);
        let lock_timeout_ms = 0;
        let session = self.live.get(&id).expect("it commits");
        let (pid, held) = (session.pg.identity().pid, session.held());
        let start = Start {
            owner,
            group,
            catalog_version,
            work,
            part,
            pid,
            held,
            lock_timeout_ms,
            staleness: None,
        };
        below.tell(Input::Start(start));
    }

    /// Nothing of a session's transaction has happened.
    pub(super) fn roll_back(&mut self, below: &mut Below<'_>, id: SessionId) {
        if let Some(transaction) = self.take_transaction(id) {
            end(below, &transaction);
        }
    }

    pub(super) fn savepoint(&mut self, below: &mut Below<'_>, id: SessionId) {
        let transaction = self.transaction(below, id);
        let savepoint = Savepoint::of(transaction, below.gateway.next_flow());
        transaction.savepoints.push(savepoint);
    }

    pub(super) fn roll_back_to(&mut self, below: &mut Below<'_>, id: SessionId, savepoint: usize) {
        let session = self.live.get_mut(&id).expect("it has just asked");
        let transaction = session.transaction.as_mut().expect("it has savepoints");
        let (left, from) = transaction.roll_back_to(savepoint);
        let Some(group) = transaction.group else { return };
        below.tell(Input::Undo(group, transaction.txn, from));
        if !left.is_empty() {
            below.tell(Input::Leave(group, transaction.txn, left));
        }
    }

    pub(super) fn release_savepoint(&mut self, id: SessionId, savepoint: usize) {
        let session = self.live.get_mut(&id).expect("it has just asked");
        let transaction = session.transaction.as_mut().expect("it has savepoints");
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

/// Lets leaders forget what they have locked for a transaction.
fn end(below: &mut Below<'_>, transaction: &Transaction) {
    if let Some(group) = transaction.group {
        below.tell(Input::End(group, transaction.txn));
    }
}
