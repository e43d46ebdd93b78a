//! The commits of clients' prepared transactions (`leader::shards::held`), each in two separate rounds.
//!
//! The first round only collects the replies to the Prepare requests. It has no coordinator, whose status queries
//! would commit the transaction. The second is a recovery that the control plane starts once it has stored its
//! decision.

use phantom_base::{GroupId, Nanos, sqlstate};
use phantom_groups::entry::TxnId;
use phantom_leader::work::{PartState, ShardReply};

use super::ledger::Ledger;
use super::{Client, Commits, OpenCommit, never_prepared};
use crate::gateway::{Context, FlowEvent, Gateway, Owner};

impl Commits {
    /// Takes a reply of the first round, which ends with the last reply or the first failure.
    pub(super) fn on_hold_reply(
        &mut self,
        number: u64,
        result: FlowEvent,
        gateway: &mut Gateway,
        context: Context<'_>,
    ) {
        let Some(open) = self.open.get_mut(&number) else { return };
        open.refusal = match result {
            FlowEvent::Shard(ShardReply::Part(PartState::Held)) => None,
            FlowEvent::Failed(error)
                if error.sqlstate != sqlstate::STATEMENT_COMPLETION_UNKNOWN =>
            {
                Some(error)
            }
            // The part may be held, but the control plane discards it.
            _ => Some(never_prepared()),
        };
        if open.refusal.is_some() || open.in_flight.is_empty() {
            self.close(number, gateway, context);
        }
    }

    /// Starts the second round. `client` receives the commit timestamp, or `MIN` if no part remains and no
    /// participant knows of a commit.
    pub fn commit_held(&mut self, client: Owner, txn: TxnId, participants: &[GroupId], now: Nanos) {
        let recovery = OpenCommit::new(txn, Ledger::new(participants, None), "prepared", now);
        let mut open =
            OpenCommit { client: Some(Client::new(client)), is_strict: true, ..recovery };
        self.events.push(open.report(self.next));
        self.add(open);
    }
}
