//! Advisory locks: keys of a relation without rows, locked by whoever means something by them.
//!
//! - Those of a transaction go with it. Those of a session belong to one of their own, which is known here
//!   like any other: its gateway ends it, or the end of the link to that.
//! - Who holds a lock counts on being alone. So each statement of a session that has some says where they
//!   are (`Held`), and does not run where they are not: they went with a leader or a link, and others may
//!   have them by now. What was proposed in the term of the lock stands before whatever the next holder sees.
//! - A lock is only told to be held after a barrier: a deposed leader gives none.

use phantom_base::{Error, Map, Severity, sqlstate};
use phantom_mvcc::Mode;
use phantom_mvcc::key::RelationId;

use crate::leader::active::{Answer, Job, Stage};
use crate::leader::transactions::locks::LOCK_BYTES;
use crate::leader::work::{Advisory, AdvisoryAsk, Held, Shown};
use crate::leader::{Context, GroupLeader, RequestId};
use crate::replication::entry::TxnId;

/// So many locks are shown at once.
const SHOWN_MAX: usize = 10_000;

impl GroupLeader {
    /// Whether a session has the advisory locks here that it counts on.
    pub(in crate::leader) fn has_locks_of(&self, held: Option<Held>) -> bool {
        held.is_none_or(|Held { txn, grant }| {
            let transaction = self.transactions.get(&txn);
            let has_owner = transaction.is_some_and(|transaction| transaction.owner == grant.owner);
            self.term == Some(grant.term) && has_owner
        })
    }

    /// Lets what a session has locked be in no way of what it wants to lock now; whether that is an advisory lock.
    pub(in crate::leader) fn accompany(&mut self, request: RequestId) -> bool {
        let active = self.get(request);
        let (owner, held) = (active.scope.owner, active.scope.held);
        let advisory =
            if let Job::Advisory(advisory) = &active.job { Some(advisory) } else { None };
        let is_advisory = advisory.is_some();
        let beside = advisory.and_then(|advisory| advisory.beside).or(held.map(|held| held.txn));
        let other = beside.and_then(|txn| self.transactions.get(&txn)).map(|other| other.owner);
        if let Some(other) = other.filter(|other| *other != owner) {
            self.admissions.accompany(owner, other);
        }
        is_advisory
    }

    /// Does what is asked about advisory locks.
    pub(in crate::leader) fn advise(&mut self, context: &mut Context<'_>, request: RequestId) {
        let term = self.term;
        let active = self.get(request);
        active.latched_in = term;
        let owner = active.scope.owner;
        let Job::Advisory(Advisory { ask, .. }) = &active.job else {
            unreachable!("the caller matched the job")
        };
        match ask.clone() {
            AdvisoryAsk::Take { key, mode, waits: false }
                if self.admissions.is_taken(owner, &key, mode) =>
            {
                self.advised(context, request, false);
            }
            AdvisoryAsk::Take { .. } => self.lock(context, request),
            AdvisoryAsk::Leave(locks) => {
                self.lower(owner, &locks);
                self.advised(context, request, true);
            }
        }
    }

    /// Tells a session what has come of it, once it is certain that this node leads.
    pub(in crate::leader) fn advised(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        is_done: bool,
    ) {
        let scope = &self.get(request).scope;
        let (txn, owner) = (scope.txn, scope.owner);
        let held = self.admissions.mark(owner);
        let Some(transaction) = self.transactions.get_mut(&txn) else {
            return self.outlived(context, request);
        };
        if !transaction.locked.is_counted() {
            transaction.locked = context.shared.memory.share();
        }
        if let Err(error) = transaction.locked.resize(held * LOCK_BYTES) {
            self.fail(context, request, error);
            return;
        }
        let answer =
            Answer { count: u64::from(is_done), locks_rows: held > 0, ..Answer::default() };
        self.ask_barrier(context, request, Stage::Confirm(Ok(answer)));
    }

    /// The advisory locks of a session.
    pub(in crate::leader) fn advisory_locks_of(&self, held: Option<Held>) -> Vec<(Vec<u8>, Mode)> {
        held.map(|held| self.admissions.held_by(held.grant.owner)).unwrap_or_default()
    }

    /// The pids of the sessions that hold or want locks, by owner.
    pub(in crate::leader) fn pids(&self) -> Map<u64, u32> {
        let active = self.active.values().map(|active| (active.scope.owner, active.scope.pid));
        active.chain(self.transactions.values().map(|it| (it.owner, it.pid))).collect()
    }

    /// All advisory locks, those on schemas, and those on rows for which somebody waits.
    pub(in crate::leader) fn shown_locks(&self) -> Vec<(Vec<u8>, u64)> {
        let schemas = RelationId::schema(RelationId::ADVISORY.set);
        let pids = self.pids();
        let is_wanted = |key: &[u8]| {
            let relation = RelationId::parse(key).map(|(relation, _)| relation);
            relation.is_some_and(|it| it == RelationId::ADVISORY || it == schemas)
        };
        let shown = self.admissions.shown(is_wanted).into_iter().take(SHOWN_MAX);
        let shown = shown.map(|(key, owner, mode, is_held)| {
            let pid = pids.get(&owner).copied().unwrap_or_default();
            (key.to_vec(), Shown { pid, mode, is_held }.into())
        });
        shown.collect()
    }

    /// A transaction that goes on gives locks back.
    pub(in crate::leader) fn leave_locks(&mut self, txn: TxnId, locks: &[(Vec<u8>, Option<Mode>)]) {
        if let Some(owner) = self.transactions.get(&txn).map(|transaction| transaction.owner) {
            self.lower(owner, locks);
        }
    }

    fn lower(&mut self, owner: u64, locks: &[(Vec<u8>, Option<Mode>)]) {
        for (key, left) in locks.iter().filter(|(_, left)| left.is_some()) {
            self.freed.extend(self.admissions.lower(owner, key, *left));
        }
        let gone = locks.iter().filter(|(_, left)| left.is_none());
        let mut gone: Vec<_> = gone.map(|(key, _)| key.clone()).collect();
        gone.sort_unstable();
        self.freed.extend(self.admissions.release(owner, 0, &gone));
    }
}

/// A session's advisory locks have gone with their leader or with the way to it: so does the session, as it
/// would if its server had failed.
pub fn lost_advisory_locks() -> Error {
    let message = "terminating connection because its advisory locks were lost";
    Error::new(sqlstate::ADMIN_SHUTDOWN, message)
        .with_severity(Severity::Fatal)
        .with_detail(
            "The leader that had them changed, or the way to it was cut; others may hold them now.",
        )
        .with_hint("The statement was not run. Connect again and take the locks anew.")
}
