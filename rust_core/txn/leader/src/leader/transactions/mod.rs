//! The leader's state for transactions of several statements: locks, snapshots and serializable read sets.
//!
//! All of this state may be lost at a leader change. The gateway buffers each written row with the version
//! that it replaces, and the commit validates those versions. A lost lock therefore at worst aborts the
//! transaction (40001).
//!
//! - A transaction is registered by its first statement that takes a lock or needs a snapshot. It is removed
//!   when its commit ends, its gateway ends it, or the link to the gateway closes.
//! - At commit, a serializable transaction's reads are checked against all writes proposed since its snapshot
//!   (`RecentWrites`).

pub mod advisory;
pub mod commits;
pub mod exclusive;
pub mod gates;
pub mod intents;
pub mod listings;
pub mod locks;
pub mod outcomes;
mod recent;
pub mod repeated_reads;
pub mod schema;
pub mod snapshots;
pub(super) mod stored_writes;
pub mod watches;

use intents::key_of_intents;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, NodeId, Set, Term, Timestamp, mark, mutant};
use phantom_executor::StoredRow;
use phantom_groups::entry::TxnId;
use phantom_memory::Share;
use phantom_mvcc::key::set_of_group;
use phantom_mvcc::{
    BufferedRow, KeySpans, LockTable, Mode, OWN, Overlay, Owner, ReadGuard, Reads, RequestId,
};
pub(super) use recent::RecentWrites;

use super::active::Active;
use super::work::{Finish, FlowId, Fragment, Grant, Level, Origin, SessionLocks, Staleness, Visit};
use super::{Context, GroupLeader, Shared};
use crate::read_set::ReadSet;

/// Set in the id of a transaction's first request to form its lock owner. The two ids must differ because a
/// statement may read again while it holds locks.
pub(super) const OWNERS: Owner = 1 << 61;

/// When a transaction began, by its gateway's clock.
pub fn began(txn: TxnId) -> Timestamp {
    Timestamp(txn.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes)))
}

/// An open transaction.
struct Transaction {
    owner: Owner,
    /// The pid of its session.
    pid: u32,
    gateway: NodeId,
    /// Each statement's flow, with the number of locks held when it began. Of the statements that took no
    /// lock, only the latest is listed.
    marks: Vec<(FlowId, usize)>,
    /// Pins the versions of the snapshot against garbage collection.
    snapshot: Option<ReadGuard>,
    /// The timestamp of its snapshot, once it has one.
    read_ts: Option<Timestamp>,
    /// Whether the commit must validate the reads.
    is_serializable: bool,
    reads: Option<ReadSet>,
    /// The keys that its intents may have.
    intent_keys: KeySpans,
    /// The timestamps of its intents: writes too large to buffer at the gateway.
    intents: Set<Timestamp>,
    /// A copy of its buffered writes, so that a remote gateway need not send them again.
    written: Option<Arc<Overlay>>,
    memory: Share,
    /// Memory charged for its locks.
    locked: Share,
    /// Whether the transaction read under a former leader, so that its read set here is incomplete.
    has_former_reads: bool,
    /// Whether its commit is in progress. The commit then removes it.
    is_ending: bool,
}

impl Transaction {
    /// Creates a transaction whose locks belong to the scope's owner.
    fn new(scope: &Scope, gateway: NodeId, visit: Visit) -> Self {
        let (owner, level) = (scope.owner, scope.level);
        let has_former_reads =
            visit != Visit::First && scope.read_ts.is_some() || visit == Visit::Again;
        Self {
            owner,
            pid: scope.pid,
            gateway,
            marks: Vec::new(),
            snapshot: None,
            read_ts: None,
            is_serializable: level == Level::Serializable,
            reads: None,
            intent_keys: KeySpans::default(),
            intents: Set::new(),
            written: None,
            memory: Share::default(),
            locked: Share::default(),
            has_former_reads,
            is_ending: false,
        }
    }
}

/// The transaction context of a request.
pub(super) struct Scope {
    pub txn: TxnId,
    /// The owner of the request's locks.
    pub owner: Owner,
    /// The pid of its session.
    pub pid: u32,
    pub level: Level,
    pub read_ts: Option<Timestamp>,
    /// The sorted timestamps of the transaction's intents.
    pub intents: Arc<[u64]>,
    pub finish: Finish,
    /// The term and owner under which the transaction locked rows that it has not written.
    pub grant: Option<Grant>,
    /// The advisory locks of its session.
    pub session_locks: Option<SessionLocks>,
    /// The number of locks that the owner held before this request. It works as a savepoint: the later locks
    /// are the request's own.
    pub mark: usize,
    /// The staleness bound of a follower read. Set only if this node does not lead the group.
    pub staleness: Option<Staleness>,
}

impl Scope {
    /// The scope of a gateway's request, before `Transactions::enter` attaches it to its transaction.
    pub fn of(fragment: &Fragment, owner: Owner, staleness: Option<Staleness>) -> Self {
        let Fragment { txn, pid, level, read_ts, finish, grant, session_locks: held, .. } =
            *fragment;
        let intents = Arc::clone(&fragment.intents);
        Self {
            txn,
            owner,
            pid,
            level,
            read_ts,
            intents,
            finish,
            grant,
            session_locks: held,
            mark: 0,
            staleness,
        }
    }

    /// Whether the transaction stays open after this request.
    pub fn stays_open(&self) -> bool {
        self.finish == Finish::Keep
    }

    /// Whether all statements of the transaction see one snapshot.
    pub fn has_snapshot(&self) -> bool {
        self.level > Level::ReadCommitted
    }
}

/// The transactions that are registered at a group's leader.
pub(super) struct Transactions {
    group: GroupId,
    open: Map<TxnId, Transaction>,
}

impl Transactions {
    pub(super) fn new(group: GroupId) -> Self {
        Self { group, open: Map::new() }
    }

    pub(super) fn contains(&self, txn: TxnId) -> bool {
        self.open.contains_key(&txn)
    }

    /// The owner of a transaction's locks, if it is registered.
    pub(super) fn owner_of(&self, txn: TxnId) -> Option<Owner> {
        self.open.get(&txn).map(|transaction| transaction.owner)
    }

    /// Attaches a request to its transaction, and registers the transaction if it outlives the request. A
    /// commit takes over the transaction's locks and releases them when it ends.
    pub(super) fn enter(
        &mut self,
        lock_table: &LockTable,
        recent: &mut RecentWrites,
        mut scope: Scope,
        origin: Origin,
        commits: bool,
        visit: Visit,
    ) -> Scope {
        if commits {
            if let Some(transaction) = self.open.get_mut(&scope.txn) {
                transaction.is_ending = true;
                scope.owner = transaction.owner;
            }
        } else if scope.stays_open() {
            let new = || Transaction::new(&scope, origin.gateway, visit);
            let transaction = self.open.entry(scope.txn).or_insert_with(new);
            transaction.is_serializable |= scope.level == Level::Serializable;
            // Gateways take some snapshots themselves, before a leader could begin its history.
            if transaction.is_serializable
                && transaction.marks.is_empty()
                && scope.read_ts.is_some()
            {
                recent.keep_always();
            }
            // At READ COMMITTED, a timestamp belongs to one statement's view.
            transaction.read_ts =
                transaction.read_ts.or(scope.read_ts.filter(|_| scope.has_snapshot()));
            if transaction.is_serializable {
                recent.begin();
            }
            scope.owner = transaction.owner;
            scope.mark = lock_table.mark(transaction.owner);
            let marks = &mut transaction.marks;
            marks.truncate(marks.partition_point(|(_, mark)| *mark < scope.mark));
            marks.push((origin.flow, scope.mark));
        }
        scope
    }

    /// Whether a request is still its transaction's current statement. A statement cancelled on a worker may
    /// return after the next has begun, and must then leave that statement's locks and waits alone.
    pub(super) fn is_latest(&self, active: &Active) -> bool {
        let transaction = self.open.get(&active.scope.txn).filter(|_| active.scope.stays_open());
        transaction.is_none_or(|transaction| {
            !transaction.is_ending
                && transaction.marks.last().is_some_and(|(flow, _)| *flow == active.origin.flow)
        })
    }

    /// Sets and pins the transaction's snapshot. Returns whether its versions are all still available.
    pub(super) fn take_snapshot(
        &mut self,
        context: &Context<'_>,
        active: &mut Active,
        at: Timestamp,
    ) -> bool {
        let group = self.group;
        let scope = &mut active.scope;
        scope.read_ts = Some(at);
        let txn = scope.txn;
        let Some(transaction) = self.open.get_mut(&txn) else { return false };
        transaction.read_ts = Some(at);
        if transaction.snapshot.is_none() {
            transaction.snapshot = context.shared.horizon.read(group, at, &Arc::default());
        }
        transaction.snapshot.is_some()
    }

    /// Whether another transaction has written one of these rows since the request's snapshot, if it has one.
    /// Comparing timestamps is not enough, because a large transaction writes before it commits.
    pub(super) fn is_beyond_snapshot<'a>(
        &self,
        active: &Active,
        mut rows: impl Iterator<Item = &'a StoredRow>,
    ) -> bool {
        let scope = &active.scope;
        let transaction = self.open.get(&scope.txn);
        let Some(snapshot) = transaction.and_then(|transaction| transaction.snapshot.as_ref())
        else {
            return false;
        };
        let is_own = |at: Timestamp| at == OWN || scope.intents.binary_search(&at.0).is_ok();
        rows.any(|row| !is_own(row.version) && !snapshot.visibility().sees(row.version.0))
    }

    /// The read set that must record a request's reads, if any. Rewrites and constraint checks run at a lower level,
    /// because locks protect their reads.
    pub(super) fn read_set(&mut self, scope: &Scope) -> Option<&ReadSet> {
        (scope.level == Level::Serializable).then_some(())?;
        Some(self.open.get_mut(&scope.txn)?.reads.get_or_insert_default())
    }

    /// Adds to the read set of a serializable transaction, for validation at commit. That includes the schema keys of
    /// the request's tables: after a schema change, their rows may be written under other keys.
    pub(super) fn note_reads(&mut self, active: &Active, reads: &Reads) {
        let set = set_of_group(self.group);
        let Some(noted) = self.read_set(&active.scope) else { return };
        match reads {
            _ if active.job.records_reads() => {}
            Reads::Keys(keys) => keys.iter().for_each(|key| noted.add_key(key)),
            Reads::Span(start, end) => noted.add([(start.clone(), end.clone())]),
        }
        for table in active.job.bound_tables() {
            noted.add_key(&schema::schema_key_in(set, table.oid));
        }
    }

    /// Whether a request has outlived its transaction's state, as when leadership is lost and regained while
    /// a worker runs it. Locks that it took now would never be released.
    pub(super) fn is_lost(&self, active: &Active) -> bool {
        let scope = &active.scope;
        scope.stays_open() && self.owner_of(scope.txn) != Some(scope.owner)
    }

    /// The transaction's earlier writes. Returns `None` if the gateway omitted them and no matching copy is
    /// cached here.
    pub(super) fn written_before(&self, fragment: &Fragment) -> Option<Arc<Overlay>> {
        let Some(revision) = fragment.overlay_revision else {
            return Some(Arc::clone(&fragment.overlay));
        };
        let transaction = self.open.get(&fragment.txn)?;
        transaction.written.clone().filter(|written| written.revision() == revision)
    }

    /// Caches an open transaction's writes after a request, if the gateway is remote and memory allows, so
    /// that the gateway need not send them again.
    pub(super) fn keep_written(
        &mut self,
        shared: &Shared,
        active: Active,
        writes: &[(Vec<u8>, BufferedRow)],
    ) {
        let Active { origin, scope, mut overlay, .. } = active;
        let is_remote = !shared.is_here(origin.gateway);
        let transaction = self.open.get_mut(&scope.txn).filter(|_| is_remote);
        let Some(transaction) = transaction else { return };
        transaction.written = None;
        let written = Arc::make_mut(&mut overlay);
        for (key, write) in writes {
            written.write(key.clone(), write.row.clone(), write.seen);
        }
        if !transaction.memory.is_counted() {
            transaction.memory = shared.memory.share();
        }
        let has_space = transaction.memory.resize(overlay.size_bytes()).is_ok();
        transaction.written = has_space.then_some(overlay);
    }

    /// Returns the grant for the row locks that a request leaves to its open transaction. Their memory is
    /// counted without a limit check: the locks exist already, and the request had reserved it.
    pub(super) fn grant(
        &mut self,
        shared: &Shared,
        active: &Active,
        lock_table: &LockTable,
    ) -> Option<Grant> {
        let (owner, term) = (active.scope.owner, active.latched_in?);
        let transaction = self.open.get_mut(&active.scope.txn)?;
        if !transaction.locked.is_counted() {
            transaction.locked = shared.memory.share();
        }
        transaction.locked.count(lock_table.mark(owner) * locks::LOCK_BYTES);
        Some(Grant { term, owner })
    }

    /// The oldest snapshot of the serializable transactions that are known here.
    pub(super) fn oldest_serializable(&self) -> Option<Timestamp> {
        let live = self.open.values().filter(|transaction| transaction.is_serializable);
        live.map(|transaction| transaction.read_ts.unwrap_or(Timestamp::MIN)).min()
    }

    /// The receipt of a transaction that is known here, and whose commit has not begun.
    pub(super) fn receipt_of(&self, term: Option<Term>, txn: TxnId) -> Option<Grant> {
        let transaction = self.open.get(&txn).filter(|transaction| !transaction.is_ending)?;
        Some(Grant { term: term?, owner: transaction.owner })
    }

    /// Whether a transaction's commit or Prepare is in progress.
    pub(super) fn is_ending(&self, txn: TxnId) -> bool {
        self.open.get(&txn).is_some_and(|transaction| transaction.is_ending)
    }

    /// Removes a transaction whose commit has ended, whatever the outcome.
    pub(super) fn commit_ended(&mut self, txn: TxnId) {
        self.open.remove(&txn);
    }

    /// The keys that a transaction has read.
    pub(super) fn reads_of(&self, txn: TxnId) -> KeySpans {
        self.open
            .get(&txn)
            .and_then(|transaction| Some(transaction.reads.as_ref()?.all(&[])))
            .unwrap_or_default()
    }
}

impl GroupLeader {
    /// Rolls back to a savepoint: releases the locks and intents of flow `from` and all later flows.
    pub(super) fn undo(&mut self, txn: TxnId, from: FlowId) {
        let transaction =
            self.transactions.open.get_mut(&txn).filter(|transaction| !transaction.is_ending);
        let Some(Transaction { owner, marks, intents, .. }) = transaction else { return };
        let undone = marks.split_off(marks.partition_point(|(flow, _)| *flow < from));
        let Some((_, mark)) = undone.first() else { return };
        self.resumable.extend(self.lock_table.finish_since(*owner, *mark));
        let is_held =
            |at: &Timestamp| self.lock_table.holds(*owner, &key_of_intents(*at), Mode::Update);
        let given_up;
        (*intents, given_up) = intents.iter().copied().partition(is_held);
        self.give_up_intents(given_up);
    }

    /// Validates the reads of a serializable transaction.
    ///
    /// # Errors
    /// `40001` if the data that it read has changed, or if that can no longer be determined.
    pub(super) fn check_reads(&mut self, request: RequestId) -> Result<(), Error> {
        let Active { scope, reads_checked_upto, .. } = &self.active[request];
        let (txn, Level::Serializable) = (scope.txn, scope.level) else { return Ok(()) };
        // An unregistered transaction has read under a former leader.
        let transaction = self.transactions.open.get(&txn);
        let are_reads_valid = transaction.is_some_and(|transaction| {
            let reads = &self.transactions.reads_of(txn);
            let is_unchanged_since = |at| {
                self.recent.are_reads_unchanged(reads, (*reads_checked_upto).max(at))
                    && !self.shards.prepared.writes_into(reads)
            };
            !transaction.has_former_reads
                && (reads.is_empty()
                    || transaction.read_ts.or(scope.read_ts).is_some_and(is_unchanged_since))
        });
        if are_reads_valid || mutant!("reads_not_compared") {
            return Ok(());
        }
        mark!("a_serializable_transaction_has_read_what_was_changed");
        Err(snapshots::changed_reads())
    }

    /// Ends a transaction and releases its locks and intents, unless its commit is in progress.
    pub(super) fn end_transaction(&mut self, txn: TxnId) {
        if self.transactions.open.get(&txn).is_some_and(|transaction| !transaction.is_ending) {
            let transaction = self.transactions.open.remove(&txn).expect("the transaction exists");
            self.give_up_intents(transaction.intents);
            self.release_locks(transaction.owner);
        }
    }

    /// Ends the transactions of one gateway, or all transactions if `gateway` is `None`.
    pub(super) fn end_transactions(&mut self, gateway: Option<NodeId>) {
        let is_affected = |transaction: &Transaction| {
            gateway.is_none_or(|gateway| transaction.gateway == gateway)
        };
        let ended =
            self.transactions.open.iter().filter(|(_, transaction)| is_affected(transaction));
        for txn in ended.map(|(txn, _)| *txn).collect::<Vec<_>>() {
            self.end_transaction(txn);
        }
    }

    /// Whether a gateway has an open transaction here.
    pub fn has_transaction_of(&self, gateway: NodeId) -> bool {
        self.transactions.open.values().any(|transaction| transaction.gateway == gateway)
    }

    /// When the oldest transaction that is open here began.
    pub fn oldest_transaction(&self) -> Option<Timestamp> {
        self.transactions.open.keys().next().copied().map(began)
    }

    /// Releases all locks of an owner, unless it is a prepared part.
    pub(super) fn release_locks(&mut self, owner: Owner) {
        if self.lock_table.is_writing(owner) && !self.shards.prepared.has_owner(owner) {
            self.resumable.extend(self.lock_table.finish(owner));
        }
        if self.recent.is_kept_for_transactions() {
            self.recent.forget(self.transactions.oldest_serializable());
        }
    }

    /// Releases a request's locks: all of the transaction's if it ends with the request, otherwise only those
    /// that the request took.
    pub(super) fn release(&mut self, request: RequestId) {
        let active = &self.active[request];
        let Scope { owner, mark, .. } = active.scope;
        if !active.scope.stays_open() {
            self.release_locks(owner);
        } else if self.transactions.is_latest(active) {
            self.resumable.extend(self.lock_table.finish_since(owner, mark));
        }
    }
}
