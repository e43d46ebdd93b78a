//! Admits the new rows of a bulk load (`Apply::inserts`) under one latch, without a lock for each.
//!
//! The latch is taken in the same step as the view of the newest rows, and lasts until the request
//! ends. By then its intents are applied, and exclude other writers. A load never waits for one of its
//! keys: the verdict `Changed` makes the gateway insert those rows in the ordinary way.

use phantom_base::sync::Arc;
use phantom_base::{Result, Timestamp, mark, mutant};
use phantom_memory::QueryMemory;
use phantom_mvcc::{LockTable, Owner, RequestId, SortedKeys, View};

use super::PreparedParts;
use crate::leader::absence::AbsenceCheck;
use crate::leader::active::{Fetch, Task};
use crate::leader::refusals::misrouted;
use crate::leader::rows::{Checks, LookupData};
use crate::leader::transactions::watches::Watches;
use crate::leader::work::SortedRows;

/// The admission of one request's new rows, with the state of the leader that it needs.
pub struct BulkAdmission<'a> {
    pub request: RequestId,
    pub owner: Owner,
    pub set: u32,
    pub lock_table: &'a mut LockTable,
    pub watches: &'a mut Watches,
    pub prepared: &'a PreparedParts,
    pub memory: &'a QueryMemory,
    /// See `AbsenceCheck::snapshot`.
    pub snapshot: Option<View>,
}

impl BulkAdmission<'_> {
    /// Latches new rows, or returns `None` if one of their keys is locked. The task checks that the keys are free,
    /// and looks up the locked `keys`. `open` has the intents of other transactions.
    pub fn admit(
        self,
        rows: Arc<SortedRows>,
        view: &View,
        open: Vec<Timestamp>,
        keys: Vec<Vec<u8>>,
    ) -> Result<Option<Task>> {
        let set = self.set.to_be_bytes();
        let is_in_shard =
            |(first, last): &(&[u8], &[u8])| first.starts_with(&set) && last.starts_with(&set);
        let (first, last) = rows.bounds().filter(is_in_shard).ok_or_else(misrouted)?;
        if !self.lock_table.latch_bulk(self.request, self.owner, rows.clone()) {
            mark!("a_load_meets_a_locked_key");
            return Ok(None);
        }
        self.watches.note_writes(rows.iter().map(|new| new.key));

        // Rows of the transaction's buffer and of decided parts are not in storage yet.
        let end = [last, &[0]].concat();
        let buffered = view.written(first, &end).filter(|_| !mutant!("load_ignores_buffered_rows"));
        let decided = self.prepared.decided_keys();
        let decided = decided.filter(|_| !mutant!("load_ignores_decided_rows"));
        let unstored: Vec<Vec<u8>> =
            buffered.chain(decided).filter(|key| rows.contains(key)).cloned().collect();
        let view =
            self.prepared.with_decided_rows(view, &[&keys[..], &unstored].concat()).into_owned();
        let checks = Checks { open_intents: open, ..Checks::default() };
        let memory = self.memory.share();
        let fetch = Fetch { view, keys, checks, wanted: LookupData::Versions, memory };
        let task =
            Task::Absence(Box::new((AbsenceCheck::new(rows, unstored, self.snapshot), fetch)));
        Ok(Some(task))
    }
}
