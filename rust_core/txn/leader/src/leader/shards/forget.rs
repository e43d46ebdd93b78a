//! Deletes the outcomes of commits across groups, once no participant can ask for them.
//!
//! A deletion normally travels with the group's next resolution, and so costs no log entry of its own.

use phantom_base::{GroupId, Timestamp};
use phantom_groups::entry::{NewEntry, TxnId};
use phantom_lsm::Batch;
use phantom_mvcc::intents;

use crate::commit_records::Record;
use crate::leader::{Context, Effect, FORGETS};

/// One entry deletes at most this many outcomes.
const FORGETS_MAX: usize = 512;

/// The outcomes that the next entries delete.
#[derive(Default)]
pub struct ForgetQueue {
    outcomes: Vec<TxnId>,
}

impl ForgetQueue {
    pub fn is_empty(&self) -> bool {
        self.outcomes.is_empty()
    }

    /// Queues the deletion of a transaction's outcome.
    pub(in crate::leader) fn push(&mut self, context: &Context<'_>, group: GroupId, txn: TxnId) {
        let record = context.shared.records.get(group, txn);
        if record.is_some_and(|record| record.part.is_none()) {
            self.outcomes.push(txn);
        }
    }

    /// Deletes the outcomes that no other entry has taken along. If that fails, their gateways ask again.
    pub(super) fn propose_all(&mut self, context: &mut Context<'_>, group: GroupId) {
        while !self.is_empty() {
            let forgotten = self.take(context, group);
            let mut entry =
                NewEntry::vote(TxnId::default(), &[], |ops| forgotten.write(group, ops));
            (entry.is_removal, entry.is_lazy) = (true, true);
            context.effects.push_back(Effect::Propose(group, FORGETS, entry));
        }
    }

    /// Takes the outcomes that fit one entry.
    pub(super) fn take_outcomes(&mut self) -> Forgotten {
        let outcomes = self.outcomes.split_off(self.outcomes.len().saturating_sub(FORGETS_MAX));
        Forgotten { outcomes, ..Forgotten::default() }
    }

    /// Like `take_outcomes`, and adds the records of settled intents.
    pub(super) fn take(&mut self, context: &Context<'_>, group: GroupId) -> Forgotten {
        let horizon = &context.shared.horizon;
        let intents = horizon.take_settled(group);
        Forgotten { intents, intents_upto: horizon.forgotten_upto(group), ..self.take_outcomes() }
    }
}

/// Records of outcomes and intents that can be deleted.
#[derive(Default)]
pub(super) struct Forgotten {
    outcomes: Vec<TxnId>,
    intents: Vec<Timestamp>,
    intents_upto: Timestamp,
}

impl Forgotten {
    pub fn write(&self, group: GroupId, ops: &mut Batch) {
        self.outcomes.iter().for_each(|txn| Record::delete(group, *txn, ops));
        intents::forget_committed(group, &self.intents, self.intents_upto, ops);
    }
}
