//! The prepared parts of one group, in its leader's memory.
//!
//! A part counts as prepared from the proposal of its record until its resolution is applied. It
//! holds its locks for that long, and a serializable one also protects its read set.

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_mvcc::Owner;
use phantom_replication::entry::TxnId;

use crate::commit_records::{Part, Record};
use crate::leader::transactions::ReadSet;

/// One prepared part.
pub struct Prepared {
    /// The holder of its locks.
    pub owner: Owner,
    pub record: Arc<Record>,
    /// The part's read set; `None` after a change of leader, when it may have read anything.
    pub reads: Option<ReadSet>,
    /// Whether its record or its resolution is being logged.
    pub is_in_flight: bool,
}

impl Prepared {
    pub fn part(&self) -> &Part {
        self.record.part.as_ref().expect("the record of a prepared part has it")
    }
}

/// The prepared parts of one group, by transaction.
#[derive(Default)]
pub struct PreparedParts(Map<TxnId, Prepared>);

impl PreparedParts {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn insert(&mut self, txn: TxnId, prepared: Prepared) {
        assert!(self.0.insert(txn, prepared).is_none(), "a transaction is prepared once");
    }

    pub fn get_mut(&mut self, txn: TxnId) -> Option<&mut Prepared> {
        self.0.get_mut(&txn)
    }

    pub fn remove(&mut self, txn: TxnId) -> Option<Prepared> {
        self.0.remove(&txn)
    }

    /// The holders of their locks.
    pub fn owners(&self) -> impl Iterator<Item = Owner> {
        self.0.values().map(|prepared| prepared.owner)
    }

    /// Whether any prepared part writes into a read set. A part with intents may write any key.
    pub fn writes_into(&self, reads: &ReadSet) -> bool {
        self.0
            .values()
            .map(Prepared::part)
            .any(|part| !part.intents.is_empty() || part.rows.iter().any(|(key, _)| reads.has(key)))
    }

    /// Whether a serializable one has read one of these keys. A write with intents may have any key.
    pub fn has_reader_of<'a>(
        &self,
        keys: &(impl Iterator<Item = &'a Vec<u8>> + Clone),
        has_intents: bool,
    ) -> bool {
        let mut serializable = self.0.values().filter(|it| it.part().is_serializable);
        serializable.any(|prepared| match &prepared.reads {
            Some(reads) if reads.is_empty() => false,
            Some(reads) => has_intents || keys.clone().any(|key| reads.has(key)),
            None => has_intents || keys.clone().next().is_some(),
        })
    }
}
