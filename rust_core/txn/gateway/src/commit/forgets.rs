//! Requests to forget an outcome, and their repetition.
//!
//! A Forget has no reply, and a leader keeps it in memory until an entry takes it along. A change of
//! leader or a broken link loses it, and recovery would drop the outcome only after a minute. So the
//! gateway checks each Forget a second later, and repeats it if the group's term has changed or the
//! local replica still has the record. A repetition is safe, since a ledger's permission is final.

use std::collections::VecDeque;

use phantom_base::{GroupId, Nanos, Term, mark};
use phantom_groups::entry::TxnId;
use phantom_leader::commit_records::Records;

use crate::gateway::{Context, Gateway, Input};

/// A Forget is checked after this long. Without faults, its entry is applied well before.
const CHECK_AFTER_NS: Nanos = 1_000_000_000;
/// A Forget is sent at most this often. Then its outcome is left to recovery.
const ATTEMPTS_MAX: u8 = 30;

/// A Forget that has not been checked yet.
struct Sent {
    group: GroupId,
    txn: TxnId,
    /// The term of the leader that it was sent to; `None` if no leader could be reached.
    term: Option<Term>,
    attempts: u8,
    check_at: Nanos,
}

/// The Forgets that may have been lost, oldest first.
#[derive(Default)]
pub struct Forgets(VecDeque<Sent>);

impl Forgets {
    /// Whether no Forget waits for its check.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Asks a group's leader to delete the outcome of a transaction.
    pub fn send(&mut self, name: (GroupId, TxnId), gateway: &mut Gateway, context: Context<'_>) {
        self.attempt(name, 1, gateway, context);
    }

    /// Checks the Forgets that are due, and repeats those that may have been lost.
    pub fn check(&mut self, records: &Records, gateway: &mut Gateway, context: Context<'_>) {
        while self.0.front().is_some_and(|first| first.check_at <= context.now) {
            let Sent { group, txn, term, attempts, .. } =
                self.0.pop_front().expect("an entry is due");
            let may_be_lost =
                term != Some(context.leaders.term(group)) || records.get(group, txn).is_some();
            if may_be_lost && attempts < ATTEMPTS_MAX {
                mark!("a_forget_is_repeated");
                self.attempt((group, txn), attempts + 1, gateway, context);
            }
        }
    }

    fn attempt(
        &mut self,
        (group, txn): (GroupId, TxnId),
        attempts: u8,
        gateway: &mut Gateway,
        context: Context<'_>,
    ) {
        let leader = context.leaders.leader(group);
        let is_reached = leader == gateway.node() || context.leaders.is_connected(leader);
        let term = is_reached.then(|| context.leaders.term(group));
        gateway.step(Input::Forget(group, txn), context);
        let check_at = context.now + CHECK_AFTER_NS;
        self.0.push_back(Sent { group, txn, term, attempts, check_at });
    }
}
