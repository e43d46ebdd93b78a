//! A session's advisory locks, and how often it has taken each.
//!
//! - Session-level locks belong to a separate transaction at the leader. The leader knows which
//!   owner holds a lock; only the session counts repeated acquisitions.
//! - Transaction-level locks are released when the transaction ends, or rolls back to an earlier savepoint.

use phantom_base::{Error, GroupId, Map};
use phantom_catalog::FIRST_DATABASE;
use phantom_distsql::{Caller, Request};
use phantom_gateway::{Input, Start, TransactionPart};
use phantom_groups::entry::TxnId;
use phantom_leader::catalog::Catalog;
use phantom_leader::work::{
    Advisory, AdvisoryAsk, Finish, Grant, Level, SessionLocks, UncommittedResult, Work,
};
use phantom_mvcc::Mode;
use phantom_mvcc::key::{RelationId, set_of_group};
use phantom_statement::internal_requests::{AdvisoryKey, InternalRequest};
use phantom_types::Datum;

use crate::driver::TxnServices;
use crate::driver::slow::Wait;
use crate::driver::state::{Session, Stage};

/// The session-level advisory locks of a session.
pub struct Locks {
    /// The group that has them.
    group: GroupId,
    /// The transaction that owns the locks.
    txn: TxnId,
    /// The leader's grant, once any lock is held.
    grant: Option<Grant>,
    /// The hold counts of each lock.
    counts: Map<AdvisoryKey, LockCounts>,
}

/// How often a lock was taken.
#[derive(Clone, Copy, Default)]
struct LockCounts {
    shared: u32,
    exclusive: u32,
}

impl LockCounts {
    fn count(&mut self, is_shared: bool) -> &mut u32 {
        if is_shared { &mut self.shared } else { &mut self.exclusive }
    }

    fn mode(self) -> Option<Mode> {
        match self {
            Self { exclusive: 1.., .. } => Some(Mode::Update),
            Self { shared: 1.., .. } => Some(Mode::Share),
            Self { .. } => None,
        }
    }
}

/// The effect of one unlock call.
enum Unlock {
    /// The lock was not held.
    Missing,
    /// The lock is still held in the same mode.
    Unchanged,
    /// The lock is released or downgraded, so the leader must be notified.
    Lowered(Option<Mode>),
}

impl Locks {
    fn unlock(&mut self, key: AdvisoryKey, is_shared: bool) -> Unlock {
        let Some(taken) = self.counts.get_mut(&key) else { return Unlock::Missing };
        let before = taken.mode();
        let count = taken.count(is_shared);
        let Some(left) = count.checked_sub(1) else { return Unlock::Missing };
        *count = left;
        let mode = taken.mode();
        if mode.is_none() {
            self.counts.remove(&key);
        }
        if mode == before { Unlock::Unchanged } else { Unlock::Lowered(mode) }
    }
}

/// Releases a session-level lock once, unless an undone attempt of the statement has done that.
fn unlock(session: &mut Session, key: AdvisoryKey, is_shared: bool) -> Unlock {
    let mut repeated =
        session.transaction.as_mut().map(|transaction| &mut transaction.repeated_locks);
    let effect = if repeated.as_mut().is_some_and(|locks| locks.take_release((key, is_shared))) {
        Unlock::Unchanged
    } else {
        session.locks.as_mut().map_or(Unlock::Missing, |locks| locks.unlock(key, is_shared))
    };
    if let Some(repeated) = repeated.filter(|_| !matches!(effect, Unlock::Missing)) {
        repeated.unlock((key, is_shared));
    }
    effect
}

/// The key of an advisory lock without its database, which suffices to release it.
fn short_key(group: GroupId, key: AdvisoryKey) -> Vec<u8> {
    let AdvisoryKey { class, object, kind } = key;
    let parts = [&class.to_be_bytes()[..], &object.to_be_bytes(), &kind.to_be_bytes()];
    RelationId::advisory(set_of_group(group)).key(&parts.concat())
}

fn mode_of(is_shared: bool) -> Mode {
    if is_shared { Mode::Share } else { Mode::Update }
}

/// The advisory locks of a transaction, in the order in which it took them.
#[derive(Default)]
pub struct TransactionLocks(Vec<(AdvisoryKey, Mode)>);

impl TransactionLocks {
    /// The number of locks, which a savepoint records.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    fn mode(&self, key: AdvisoryKey) -> Option<Mode> {
        self.0.iter().filter(|(held, _)| *held == key).map(|(_, mode)| *mode).max()
    }

    fn add(&mut self, key: AdvisoryKey, mode: Mode) {
        if self.mode(key).is_none_or(|held| held < mode) {
            self.0.push((key, mode));
        }
    }

    /// Drops the locks taken since a savepoint. Returns their keys for the leader, each with the mode still
    /// held.
    pub fn roll_back_to(
        &mut self,
        group: GroupId,
        savepoint: usize,
    ) -> Vec<(Vec<u8>, Option<Mode>)> {
        let gone = self.0.split_off(savepoint.min(self.0.len()));
        gone.into_iter().map(|(key, _)| (short_key(group, key), self.mode(key))).collect()
    }
}

impl Session {
    /// Identifies the session-level advisory locks at their leader, if there are any.
    pub fn held(&self) -> Option<SessionLocks> {
        let Locks { group, txn, grant, .. } = self.locks.as_deref()?;
        grant.map(|grant| SessionLocks { group: *group, txn: *txn, grant })
    }

    /// The suffix of the keys of the session's advisory locks: the OID of its database.
    pub(in crate::driver) fn key_suffix(&self) -> [u8; 4] {
        self.pg.settings().other_database().unwrap_or(FIRST_DATABASE).to_be_bytes()
    }

    /// Starts an internal request. Returns its result if no leader is needed.
    pub(super) fn run_internal_request(
        &mut self,
        services: &mut TxnServices<'_>,
        catalog: &Catalog,
        internal_request: &InternalRequest,
    ) -> Option<Datum> {
        let suffix = self.key_suffix();
        let group = catalog.lock_group(self.pg.settings().other_database());
        let key_in_database = |key| [&short_key(group, key)[..], &suffix].concat();

        let ask = match *internal_request {
            InternalRequest::Lock { key, is_shared, waits, .. } => {
                let key = key_in_database(key);
                AdvisoryAsk::Take { key, mode: mode_of(is_shared), waits }
            }
            InternalRequest::Unlock { key, is_shared } => match unlock(self, key, is_shared) {
                Unlock::Lowered(mode) => AdvisoryAsk::Leave(vec![(key_in_database(key), mode)]),
                Unlock::Unchanged => return Some(internal_request.value(true)),
                Unlock::Missing => {
                    let mode = if is_shared { "ShareLock" } else { "ExclusiveLock" };
                    self.warn(format!("you don't own a lock of type {mode}"));
                    return Some(internal_request.value(false));
                }
            },
            InternalRequest::Sleep(_)
            | InternalRequest::Emit(_)
            | InternalRequest::HoldRole(_)
            | InternalRequest::Terminate { .. } => {
                return Some(internal_request.value(true));
            }
            InternalRequest::UnlockAll => {
                let locks = self.locks.as_mut();
                let Some(locks) = locks else { return Some(internal_request.value(true)) };
                let all = std::mem::take(&mut locks.counts).into_keys();
                AdvisoryAsk::Leave(all.map(|key| (short_key(group, key), None)).collect())
            }
        };
        let is_transactions =
            matches!(internal_request, InternalRequest::Lock { is_transaction_level: true, .. });
        self.send_advisory(services, catalog, ask, is_transactions);
        None
    }

    /// Asks the leader whether the session still holds its locks.
    pub(super) fn ask_for_locks(&mut self, services: &mut TxnServices<'_>, catalog: &Catalog) {
        self.send_advisory(services, catalog, AdvisoryAsk::Leave(Vec::new()), false);
    }

    /// Requests a listing of locks from all leaders.
    pub(super) fn request_lock_listing(&mut self, services: &mut TxnServices<'_>) {
        let requests = services.leaders.led_groups().into_iter().map(|group| (group, Work::Locks));
        self.submit_job(
            services,
            Request::Each(Caller::default(), requests.collect()),
            Stage::InternalRequest,
        );
    }

    fn send_advisory(
        &mut self,
        services: &mut TxnServices<'_>,
        catalog: &Catalog,
        ask: AdvisoryAsk,
        is_transactions: bool,
    ) {
        // That group normally has the database's tables too, so their statements reach the leader that verifies the locks.
        let group = catalog.lock_group(self.pg.settings().other_database());
        let catalog_version = catalog.snapshot().version();
        let part = if is_transactions {
            self.whole_part(services, group)
        } else {
            self.part_of_locks(services, group)
        };
        let other = if is_transactions {
            self.locks.as_ref().map(|locks| locks.txn)
        } else {
            self.transaction.as_ref().map(|transaction| transaction.id())
        };
        let running = self.running.as_mut().expect("a statement is running");
        running.stage = Stage::InternalRequest;
        running.group = group;
        self.timing.wait(services.now, Some(Wait::Leader));
        let work = Work::Advisory(Advisory { sibling_txn: other, ask });
        let start = Start { catalog_version, part: Some(part), ..self.request(group, work) };
        services.send(Input::Start(start));
    }

    /// The state of the transaction that owns the session-level locks, which is created if necessary.
    fn part_of_locks(&mut self, services: &mut TxnServices<'_>, group: GroupId) -> TransactionPart {
        let locks = self.locks.get_or_insert_with(|| {
            let txn = services.gateway.next_txn(services.leaders);
            Box::new(Locks { group, txn, grant: None, counts: Map::new() })
        });
        TransactionPart {
            txn: locks.txn,
            level: Level::ReadCommitted,
            read_ts: None,
            intents: [].into(),
            finish: Finish::Keep,
            overlay: phantom_base::sync::Arc::default(),
            grant: locks.grant,
            reads: Vec::new(),
            unlocked_reads: None,
        }
    }

    /// Updates the session's locks from the leader's reply.
    ///
    /// # Errors
    /// `54000` and similar errors, if the transaction cannot continue.
    pub(super) fn note_locks(
        &mut self,
        services: &mut TxnServices<'_>,
        internal_request: Option<&InternalRequest>,
        result: UncommittedResult,
    ) -> Result<(), Error> {
        let is_done = result.count > 0;
        if let Some(&InternalRequest::Lock { key, is_shared, is_transaction_level: true, .. }) =
            internal_request
        {
            let group = self.running.as_ref().expect("a statement is running").group;
            let transaction = self.transaction.as_mut().expect("a transaction is open");
            if is_done {
                transaction.locks.add(key, mode_of(is_shared));
            }
            return transaction.keep(group, &[], result).map(|_| ());
        }
        let locks = self.locks.as_mut().expect("the session has lock state");
        locks.grant = result.grant;
        if let Some(&InternalRequest::Lock { key, is_shared, .. }) = internal_request
            && is_done
        {
            let is_repeated = self
                .transaction
                .as_mut()
                .is_some_and(|transaction| transaction.repeated_locks.lock((key, is_shared)));
            let count = locks.counts.entry(key).or_default().count(is_shared);
            *count += u32::from(!is_repeated || *count == 0);
        }
        if let Some(locks) = self.locks.take_if(|locks| locks.counts.is_empty()) {
            services.send(Input::EndUnlocked(locks.txn));
        }
        Ok(())
    }

    /// Ends the transaction that owns the session-level locks, if it holds none.
    pub(in crate::driver) fn end_lock_owner_if_unused(&mut self, services: &mut TxnServices<'_>) {
        if self.locks.as_ref().is_some_and(|locks| locks.counts.is_empty()) {
            self.leave_locks(services);
        }
    }

    /// Releases all session-level locks.
    pub(in crate::driver) fn leave_locks(&mut self, services: &mut TxnServices<'_>) {
        let locks = self.locks.take();
        if let Some(locks) = locks {
            services.send(Input::End(locks.txn));
        }
    }

    /// Releases the session-level locks at the leader, because the outcome of a lock request will never be
    /// known. If the session held any, its next statement terminates it.
    pub(in crate::driver) fn discard_unknown_locks(&mut self, services: &mut TxnServices<'_>) {
        let locks = self.locks.as_ref();
        if let Some(txn) = locks.map(|locks| locks.txn) {
            services.send(Input::End(txn));
        }
        self.end_lock_owner_if_unused(services);
    }
}
