//! Transactions of several statements, as a leader knows them: who holds their locks, which snapshot
//! they read, what serializable ones have read.
//!
//! All of it may be lost with the leadership. Their gateways have what they wrote, each row with the
//! version that it was written over, and a commit compares those: a lock that was lost costs a
//! transaction at most its life (40001).
//!
//! - A transaction is known here from its first statement that locks anything or needs a snapshot, until
//!   its commit has ended, its gateway says so, or the link to that is gone.
//! - What a serializable transaction has read is compared, when it commits, with all that was proposed
//!   since its snapshot (`Recent`).

pub mod advisory;
pub mod commits;
pub mod intents;
pub mod locks;
pub mod outcomes;
mod reads;
mod recent;
pub mod schema;
pub mod snapshots;

use phantom_base::sync::Arc;
use phantom_base::{Error, NodeId, Set, Timestamp, mark, mutant};
use phantom_mvcc::{Mode, OWN, Overlay, Own, Owner, Reading, Reads};
use phantom_sql::execute::StoredRow;
use phantom_types::Share;

use super::active::Active;
use super::work::{Finish, FlowId, Fragment, Grant, Held, Level, Origin, Staleness, Visit};
use super::{Context, GroupLeader, RequestId, Shared};
use crate::replication::entry::TxnId;
use intents::key_of_intents;
pub(super) use reads::ReadSet;
pub(super) use recent::Recent;

/// Locks are owned under the number of a transaction's first request with this bit: a statement may read again
/// while it holds some.
pub(super) const OWNERS: Owner = 1 << 61;

/// A transaction that goes on.
pub(super) struct Transaction {
    owner: Owner,
    /// The pid of its session.
    pid: u32,
    gateway: NodeId,
    /// Its statements, and how much it had locked when each began. Of those that have locked nothing only the
    /// latest is here.
    marks: Vec<(FlowId, usize)>,
    /// Keeps the versions of its snapshot.
    snapshot: Option<Reading>,
    /// The timestamp of its snapshot, once it has one.
    read_ts: Option<Timestamp>,
    /// Whether what it has read must still stand when it commits.
    is_serializable: bool,
    pub(super) reads: ReadSet,
    /// What it has written that is too much for its gateway.
    intents: Set<Timestamp>,
    /// What else it has written, where its gateway is another node and need not send it again.
    written: Option<Arc<Overlay>>,
    memory: Share,
    /// For what it has locked.
    locked: Share,
    /// It has read at a leader of the past, and what is not known here.
    has_former_reads: bool,
    /// Its commit is under way, and ends it.
    is_ending: bool,
}

impl Transaction {
    /// One of a gateway, with locks under a number of its own.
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
            reads: ReadSet::default(),
            intents: Set::new(),
            written: None,
            memory: Share::default(),
            locked: Share::default(),
            has_former_reads,
            is_ending: false,
        }
    }
}

/// What a request is a part of.
pub(super) struct Scope {
    pub txn: TxnId,
    /// Who has its locks.
    pub owner: Owner,
    /// The pid of its session.
    pub pid: u32,
    pub level: Level,
    pub read_ts: Option<Timestamp>,
    /// What it has written that is too much for its gateway, sorted.
    pub intents: Arc<[u64]>,
    pub finish: Finish,
    /// Where the transaction has locked rows that it has not written.
    pub grant: Option<Grant>,
    /// The advisory locks of its session.
    pub held: Option<Held>,
    /// What its owner had locked before.
    pub mark: usize,
    /// How old what it reads may be, where this node does not lead the group.
    pub staleness: Option<Staleness>,
}

impl Scope {
    /// Whether the transaction goes on after it.
    pub fn keeps(&self) -> bool {
        self.finish == Finish::Keep
    }

    /// Whether all statements of the transaction see one snapshot.
    pub fn has_snapshot(&self) -> bool {
        self.level > Level::ReadCommitted
    }
}

impl GroupLeader {
    /// A request becomes a part of its transaction, which is known from now on if it outlives the request.
    /// A commit takes its transaction's locks with it: they go when it ends.
    pub(super) fn enter(
        &mut self,
        mut scope: Scope,
        origin: Origin,
        (commits, visit): (bool, Visit),
    ) -> Scope {
        if commits {
            if let Some(transaction) = self.transactions.get_mut(&scope.txn) {
                transaction.is_ending = true;
                scope.owner = transaction.owner;
            }
        } else if scope.keeps() {
            let new = || Transaction::new(&scope, origin.gateway, visit);
            let transaction = self.transactions.entry(scope.txn).or_insert_with(new);
            transaction.is_serializable |= scope.level == Level::Serializable;
            transaction.read_ts = transaction.read_ts.or(scope.read_ts);
            if transaction.is_serializable {
                self.recent.begin();
            }
            scope.owner = transaction.owner;
            scope.mark = self.admissions.mark(transaction.owner);
            let marks = &mut transaction.marks;
            marks.truncate(marks.partition_point(|(_, mark)| *mark < scope.mark));
            marks.push((origin.flow, scope.mark));
        }
        scope
    }

    /// A transaction has gone back to a savepoint: the locks and intents of its statements from one on go.
    pub(super) fn undo(&mut self, txn: TxnId, from: FlowId) {
        let transaction = self.transactions.get_mut(&txn).filter(|it| !it.is_ending);
        let Some(Transaction { owner, marks, intents, .. }) = transaction else { return };
        let undone = marks.split_off(marks.partition_point(|(flow, _)| *flow < from));
        let Some((_, mark)) = undone.first() else { return };
        self.freed.extend(self.admissions.finish_since(*owner, *mark));
        let is_held =
            |at: &Timestamp| self.admissions.holds(*owner, &key_of_intents(*at), Mode::Update);
        let given_up;
        (*intents, given_up) = intents.iter().copied().partition(is_held);
        self.give_up_intents(given_up);
    }

    /// Whether a request's transaction has not gone on without it, as it does when a statement is cancelled
    /// while a worker has it. What is locked and waited for then is another's.
    pub(super) fn is_latest(&self, active: &Active) -> bool {
        let transaction = self.transactions.get(&active.scope.txn).filter(|_| active.scope.keeps());
        transaction.is_none_or(|it| {
            !it.is_ending && it.marks.last().is_some_and(|(flow, _)| *flow == active.origin.flow)
        })
    }

    /// A transaction reads this snapshot from now on; whether its versions are all there.
    pub(super) fn take_snapshot(
        &mut self,
        context: &Context<'_>,
        request: RequestId,
        at: Timestamp,
    ) -> bool {
        let group = self.group;
        let scope = &mut self.get(request).scope;
        scope.read_ts = Some(at);
        let txn = scope.txn;
        let Some(transaction) = self.transactions.get_mut(&txn) else { return false };
        transaction.read_ts = Some(at);
        if transaction.snapshot.is_none() {
            transaction.snapshot = context.shared.horizon.read(group, at, &Arc::default());
        }
        transaction.snapshot.is_some()
    }

    /// Whether somebody else has written one of these rows since the snapshot of a request's transaction, if it
    /// has one. Their versions alone do not tell: a large transaction writes before it commits.
    pub(super) fn is_beyond_snapshot<'a>(
        &self,
        request: RequestId,
        mut rows: impl Iterator<Item = &'a StoredRow>,
    ) -> bool {
        let scope = &self.active.get(&request).expect("a request in hand is active").scope;
        let transaction = self.transactions.get(&scope.txn);
        let Some(snapshot) = transaction.and_then(|it| it.snapshot.as_ref()) else { return false };
        let is_own = |at: Timestamp| at == OWN || scope.intents.binary_search(&at.0).is_ok();
        rows.any(|row| !is_own(row.version) && !snapshot.sight().sees(row.version.0))
    }

    /// Notes what a request reads, if its transaction must find it unchanged at its end.
    pub(super) fn note_reads(&mut self, request: RequestId, reads: &Reads) {
        let Scope { txn, level, .. } = self.get(request).scope;
        // Rewrites and constraint checks run at a lower level: locks protect their reads.
        let is_checked = |it: &&mut Transaction| it.is_serializable && level == Level::Serializable;
        if let Some(transaction) = self.transactions.get_mut(&txn).filter(is_checked) {
            transaction.reads.add(reads);
        }
    }

    /// Whether a request outlived what its transaction had here, as one does that a worker has while
    /// leadership goes and comes back. Nobody would let go what it locked now.
    pub(super) fn has_lost_its_transaction(&mut self, request: RequestId) -> bool {
        let scope = &self.get(request).scope;
        let (txn, owner, keeps) = (scope.txn, scope.owner, scope.keeps());
        keeps && self.transactions.get(&txn).is_none_or(|transaction| transaction.owner != owner)
    }

    /// What the transaction of a request has written before it; `None` if that did not come along and is
    /// not here.
    pub(super) fn written_before(&self, fragment: &Fragment) -> Option<Arc<Overlay>> {
        let Some(revision) = fragment.known else { return Some(Arc::clone(&fragment.overlay)) };
        let transaction = self.transactions.get(&fragment.txn)?;
        transaction.written.clone().filter(|written| written.revision() == revision)
    }

    /// A request has ended whose transaction goes on: keeps what that has written, if it would have to
    /// travel and there is room.
    pub(super) fn keep_written(
        &mut self,
        shared: &Shared,
        active: Active,
        writes: &[(Vec<u8>, Own)],
    ) {
        let Active { origin, scope, mut overlay, .. } = active;
        let is_away = !shared.is_here(origin.gateway);
        let transaction = self.transactions.get_mut(&scope.txn).filter(|_| is_away);
        let Some(transaction) = transaction else { return };
        transaction.written = None;
        let written = Arc::make_mut(&mut overlay);
        for (key, own) in writes {
            written.write(key.clone(), own.row.clone(), own.seen);
        }
        if !transaction.memory.is_counted() {
            transaction.memory = shared.memory.share();
        }
        let has_room = transaction.memory.resize(overlay.size_bytes()).is_ok();
        transaction.written = has_room.then_some(overlay);
    }

    /// A request has locked rows that it did not write, for its transaction that goes on: where they are
    /// locked. Their memory is counted, for they are; whoever asked for them had room.
    pub(super) fn grant(&mut self, shared: &Shared, request: RequestId) -> Option<Grant> {
        let active = self.active.get(&request)?;
        let (owner, term) = (active.scope.owner, active.latched_in?);
        let transaction = self.transactions.get_mut(&active.scope.txn)?;
        if !transaction.locked.is_counted() {
            transaction.locked = shared.memory.share();
        }
        transaction.locked.count(self.admissions.mark(owner) * locks::LOCK_BYTES);
        Some(Grant { term, owner })
    }

    /// Whether what a transaction has read still stands, if it has to.
    ///
    /// # Errors
    /// `40001` if it does not, or if nobody can tell any more.
    pub(super) fn check_reads(&mut self, request: RequestId) -> Result<(), Error> {
        let scope = &self.get(request).scope;
        let (txn, Level::Serializable) = (scope.txn, scope.level) else { return Ok(()) };
        // One that is not known here has read at a leader of the past.
        let transaction = self.transactions.get(&txn);
        let stands = transaction.is_some_and(|transaction| {
            let reads = &transaction.reads;
            let leaves =
                |at| self.recent.leaves(reads, at) && !self.shards.prepared.writes_into(reads);
            !transaction.has_former_reads
                && (reads.is_empty() || transaction.read_ts.is_some_and(leaves))
        });
        if stands || mutant!("reads_not_compared") {
            return Ok(());
        }
        mark!("a_serializable_transaction_has_read_what_was_changed");
        Err(snapshots::changed_reads())
    }

    /// A transaction has ended; a commit that is under way ends it by itself.
    pub(super) fn end_transaction(&mut self, txn: TxnId) {
        if self.transactions.get(&txn).is_some_and(|transaction| !transaction.is_ending) {
            let transaction = self.transactions.remove(&txn).expect("just seen");
            self.give_up_intents(transaction.intents);
            self.let_go(transaction.owner);
        }
    }

    /// The transactions of a gateway whose link is gone, or all: their locks go.
    pub(super) fn end_transactions(&mut self, of: Option<NodeId>) {
        let is_of = |transaction: &Transaction| of.is_none_or(|of| transaction.gateway == of);
        let ended = self.transactions.iter().filter(|(_, transaction)| is_of(transaction));
        for txn in ended.map(|(txn, _)| *txn).collect::<Vec<_>>() {
            self.end_transaction(txn);
        }
    }

    /// Whether a gateway has an open transaction here.
    pub fn has_transaction_of(&self, gateway: NodeId) -> bool {
        self.transactions.values().any(|transaction| transaction.gateway == gateway)
    }

    /// Releases all locks of an owner, unless it is a prepared part.
    pub(super) fn let_go(&mut self, owner: Owner) {
        if self.admissions.is_writing(owner) && self.shards.prepared.owners().all(|it| it != owner)
        {
            self.freed.extend(self.admissions.finish(owner));
        }
        if self.recent.is_kept_for_transactions() {
            self.recent.forget(self.oldest_serializable());
        }
    }

    /// The oldest snapshot of the serializable transactions that are known here.
    pub(super) fn oldest_serializable(&self) -> Option<Timestamp> {
        let live = self.transactions.values().filter(|it| it.is_serializable);
        live.map(|it| it.read_ts.unwrap_or(Timestamp::MIN)).min()
    }

    /// The receipt of a transaction that is known here, and whose commit has not begun.
    pub(super) fn receipt_of(&self, txn: TxnId) -> Option<Grant> {
        let transaction = self.transactions.get(&txn).filter(|it| !it.is_ending)?;
        Some(Grant { term: self.term?, owner: transaction.owner })
    }

    /// Whether a transaction's commit or Prepare is under way.
    pub(super) fn is_ending(&self, txn: TxnId) -> bool {
        self.transactions.get(&txn).is_some_and(|it| it.is_ending)
    }

    /// A commit has come to its end, whatever that was.
    pub(super) fn commit_ended(&mut self, txn: TxnId) {
        self.transactions.remove(&txn);
    }

    /// Lets a request's locks go: all of them if its transaction ends with it, else those that it has
    /// taken itself.
    pub(super) fn release(&mut self, request: RequestId) {
        let active = self.active.get(&request).expect("a request in hand is active");
        let Scope { owner, mark, .. } = active.scope;
        if !active.scope.keeps() {
            self.let_go(owner);
        } else if self.is_latest(active) {
            self.freed.extend(self.admissions.finish_since(owner, mark));
        }
    }
}
