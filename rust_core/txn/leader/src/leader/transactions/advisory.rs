//! Advisory locks: locks on keys of a relation that has no rows. The application defines their meaning.
//!
//! - Transaction-level locks end with their transaction. Session-level locks belong to a separate
//!   transaction, which is registered like any other and is ended by its gateway or by the loss of the link.
//! - A holder relies on mutual exclusion, but a leader change or a broken link drops its locks, and others
//!   may then take them. Every statement of such a session therefore names its locks (`Held`) and is refused
//!   if they are gone. Entries proposed in the lock's term precede everything that the next holder sees.
//! - A lock is reported as granted only after a barrier, so a deposed leader grants none.
//! - A database's locks are in the home that it was created with, or else beside the catalog.
//! - A key ends with its database. A gateway of 0.3.0 omits that until every member has announced its level, and
//!   then locks the number in all databases. The two forms of one number are never in use together.

use phantom_base::{Error, Map, Severity, Term, sqlstate};
use phantom_groups::entry::TxnId;
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{LockTable, Mode, RequestId};

use super::Transactions;
use crate::leader::active::{Active, Answer, Job, Stage};
use crate::leader::requests::Requests;
use crate::leader::transactions::locks::LOCK_BYTES;
use crate::leader::work::{Advisory, AdvisoryAsk, ListedLock, SessionLocks};
use crate::leader::{Context, GroupLeader};

/// The limit on the number of locks in one listing.
const SHOWN_MAX: usize = 10_000;

/// The length of a lock's number within its key.
const NUMBER_BYTES: usize = 10;

/// A lock's key without its database; `None` for the key of a table lock.
fn in_all_databases(key: &[u8]) -> Option<&[u8]> {
    let (_, columns) = RelationId::parse(key)
        .filter(|(relation, _)| *relation == RelationId::advisory(relation.set))?;
    Some(&key[..key.len() - columns.len().saturating_sub(NUMBER_BYTES)])
}

/// Gives the key of a request the form in which its number is already locked.
///
/// # Errors
/// `40001` if that form needs the database, which a gateway omits until it has learnt the cluster's level.
fn match_form(key: &mut Vec<u8>, lock_table: &LockTable) -> Result<(), Error> {
    let Some(short) = in_all_databases(key) else { return Ok(()) };
    let (first, end) = ([short, &[0]].concat(), [short, &[u8::MAX; 5]].concat());
    if !lock_table.is_free(short, &first) {
        key.truncate(short.len());
    } else if short.len() == key.len() && !lock_table.is_free(&first, &end) {
        let message = "could not take an advisory lock because the cluster is being upgraded";
        return Err(Error::new(sqlstate::SERIALIZATION_FAILURE, message));
    }
    Ok(())
}

/// Gives the keys of some locks the form in which their owner holds them.
fn as_held(
    locks: &[(Vec<u8>, Option<Mode>)],
    owner: u64,
    lock_table: &LockTable,
) -> Vec<(Vec<u8>, Option<Mode>)> {
    if locks.iter().all(|(key, _)| lock_table.holds(owner, key, Mode::Share)) {
        return locks.to_vec();
    }
    let held = lock_table.held_by(owner);
    let forms: Map<_, _> =
        held.iter().filter_map(|(key, _)| Some((in_all_databases(key)?, key))).collect();
    let form_of = |key| in_all_databases(key).and_then(|number| forms.get(number).copied());
    locks
        .iter()
        .map(|(key, remaining_mode)| (form_of(key).unwrap_or(key).clone(), *remaining_mode))
        .collect()
}

impl Transactions {
    /// Whether this leader still has the advisory locks that a session claims to hold.
    pub(in crate::leader) fn has_locks_of(
        &self,
        term: Option<Term>,
        held: Option<SessionLocks>,
    ) -> bool {
        held.is_none_or(|SessionLocks { txn, grant, .. }| {
            let transaction = self.open.get(&txn);
            let has_owner = transaction.is_some_and(|transaction| transaction.owner == grant.owner);
            term == Some(grant.term) && has_owner
        })
    }

    /// Links a request's lock owner to its session's other owner, so that the session cannot block itself.
    /// Returns whether the request is for advisory locks.
    pub(in crate::leader) fn attach_session_locks(
        &self,
        active: &Active,
        lock_table: &mut LockTable,
    ) -> bool {
        let (owner, held) = (active.scope.owner, active.scope.session_locks);
        let advisory =
            if let Job::Advisory(advisory) = &active.job { Some(advisory) } else { None };
        let is_advisory = advisory.is_some();
        let beside =
            advisory.and_then(|advisory| advisory.sibling_txn).or(held.map(|held| held.txn));
        let other = beside.and_then(|txn| self.open.get(&txn)).map(|other| other.owner);
        if let Some(other) = other.filter(|other| *other != owner) {
            lock_table.attach(owner, other);
        }
        is_advisory
    }

    /// The pids of the sessions that hold or request locks, by owner.
    pub(in crate::leader) fn pids(&self, requests: &Requests) -> Map<u64, u32> {
        let active = requests.values().map(|active| (active.scope.owner, active.scope.pid));
        active
            .chain(self.open.values().map(|transaction| (transaction.owner, transaction.pid)))
            .collect()
    }

    /// Lists all advisory locks, the locks on schema keys and names, and the row locks that have waiters.
    pub(in crate::leader) fn shown_locks(
        &self,
        requests: &Requests,
        lock_table: &LockTable,
    ) -> Vec<(Vec<u8>, u64)> {
        let pids = self.pids(requests);
        let is_wanted = |key: &[u8]| {
            let relation = RelationId::parse(key).map(|(relation, _)| relation);
            relation.is_some_and(|relation| {
                [
                    RelationId::advisory(relation.set),
                    RelationId::NAMES,
                    RelationId::schema(relation.set),
                ]
                .contains(&relation)
            })
        };
        let shown = lock_table.list_locks(is_wanted).into_iter().take(SHOWN_MAX);
        let shown = shown.map(|(key, owner, mode, is_held)| {
            let pid = pids.get(&owner).copied().unwrap_or_default();
            (key.to_vec(), ListedLock { pid, mode, is_held }.into())
        });
        shown.collect()
    }
}

impl GroupLeader {
    /// Takes or releases advisory locks as a request specifies.
    pub(in crate::leader) fn run_advisory_request(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
    ) {
        let term = self.term;
        let active = &mut self.active[request];
        active.latched_in = term;
        let owner = active.scope.owner;
        let Job::Advisory(Advisory { ask, .. }) = &mut active.job else {
            unreachable!("the caller matched the job")
        };
        if let AdvisoryAsk::Take { key, .. } = ask
            && let Err(error) = match_form(key, &self.lock_table)
        {
            return self.fail(context, request, error);
        }

        match ask.clone() {
            AdvisoryAsk::Take { key, mode, waits: false }
                if self.lock_table.is_taken(owner, &key, mode) =>
            {
                self.answer_advisory_request(context, request, false);
            }
            AdvisoryAsk::Take { .. } => self.lock(context, request),
            AdvisoryAsk::Leave(locks) => {
                self.downgrade_locks(owner, &locks);
                self.answer_advisory_request(context, request, true);
            }
            AdvisoryAsk::Tables(locks) => self.lock_tables(context, request, &locks),
        }
    }

    /// Replies to an advisory lock request, after a barrier has confirmed that this node leads.
    pub(in crate::leader) fn answer_advisory_request(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        is_done: bool,
    ) {
        self.end_table_step(request);
        let scope = &self.active[request].scope;
        let (txn, owner) = (scope.txn, scope.owner);
        let lock_count = self.lock_table.mark(owner);
        let Some(transaction) = self.transactions.open.get_mut(&txn) else {
            return self.retry_after_lost_term(context, request);
        };
        if !transaction.locked.is_counted() {
            transaction.locked = context.shared.memory.share();
        }
        if let Err(error) = transaction.locked.resize(lock_count * LOCK_BYTES) {
            self.fail(context, request, error);
            return;
        }
        let answer =
            Answer { count: u64::from(is_done), locks_rows: lock_count > 0, ..Answer::default() };
        self.ask_barrier(context, request, Stage::Confirm(Ok(answer)));
    }

    /// The advisory locks of a session.
    pub(in crate::leader) fn advisory_locks_of(
        &self,
        held: Option<SessionLocks>,
    ) -> Vec<(Vec<u8>, Mode)> {
        held.map_or_default(|held| self.lock_table.held_by(held.grant.owner))
    }

    /// Releases or downgrades advisory locks of an open transaction.
    pub(in crate::leader) fn release_advisory_locks(
        &mut self,
        txn: TxnId,
        locks: &[(Vec<u8>, Option<Mode>)],
    ) {
        if let Some(owner) = self.transactions.owner_of(txn) {
            self.downgrade_locks(owner, locks);
        }
    }

    fn downgrade_locks(&mut self, owner: u64, locks: &[(Vec<u8>, Option<Mode>)]) {
        let locks = as_held(locks, owner, &self.lock_table);
        for (key, left) in locks.iter().filter(|(_, left)| left.is_some()) {
            self.resumable.extend(self.lock_table.downgrade(owner, key, *left));
        }
        let gone = locks.iter().filter(|(_, left)| left.is_none());
        let mut gone: Vec<_> = gone.map(|(key, _)| key.clone()).collect();
        gone.sort_unstable();
        self.resumable.extend(self.lock_table.release(owner, 0, &gone));
    }
}

/// The fatal error for a session whose advisory locks were lost with their leader or the link to it. The
/// session ends, as it would if a single server had failed.
pub fn lost_advisory_locks() -> Error {
    let message = "terminating connection because its advisory locks were lost";
    Error::new(sqlstate::ADMIN_SHUTDOWN, message)
        .with_severity(Severity::Fatal)
        .with_detail(
            "Their leader changed or became unreachable; other sessions may hold them now.",
        )
        .with_hint("The statement was not run. Reconnect and take the locks again.")
}
