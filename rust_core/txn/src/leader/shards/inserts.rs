//! Admits the new rows of a bulk load (`Apply::inserts`) under one latch, without a lock for each.
//!
//! The latch is taken in the same step as the view of the newest rows, and lasts until the request
//! ends. By then its intents are applied, and exclude other writers. A load never waits for one of its
//! keys: the verdict `Changed` makes the gateway insert those rows in the ordinary way.

use phantom_base::sync::Arc;
use phantom_base::{Timestamp, mark, mutant};
use phantom_mvcc::{SortedKeys, View};

use crate::leader::absence::AbsenceCheck;
use crate::leader::active::{Fetch, Task};
use crate::leader::admit::misrouted;
use crate::leader::rows::{Checks, Wanted};
use crate::leader::work::{SortedRows, Verdict};
use crate::leader::{Context, GroupLeader, RequestId};

impl GroupLeader {
    /// Latches new rows. A worker then checks that their keys are free, and looks up the locked `keys`.
    pub(in crate::leader) fn check_inserts(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        rows: Arc<SortedRows>,
        (view, open): (&View, Vec<Timestamp>),
        keys: Vec<Vec<u8>>,
    ) {
        let set = self.set().to_be_bytes();
        let is_here =
            |(first, last): &(&[u8], &[u8])| first.starts_with(&set) && last.starts_with(&set);
        let Some((first, last)) = rows.bounds().filter(is_here) else {
            return self.fail(context, request, misrouted());
        };
        let owner = self.get(request).scope.owner;
        if !self.admissions.latch_bulk(request, owner, rows.clone()) {
            mark!("a_load_meets_a_locked_key");
            return self.send_verdict(context, request, Verdict::Changed);
        }
        self.watches.note_writes(rows.iter().map(|new| new.key));
        let end = [last, &[0]].concat();
        let buffered = view.written(first, &end).filter(|_| !mutant!("load_ignores_buffered_rows"));
        let decided = self.shards.prepared.decided_keys();
        let decided = decided.filter(|_| !mutant!("load_ignores_decided_rows"));
        let unstored: Vec<Vec<u8>> =
            buffered.chain(decided).filter(|key| rows.contains(key)).cloned().collect();
        let view = self.shards.prepared.over(view, &[&keys[..], &unstored].concat()).into_owned();
        let checks = Checks { open, ..Checks::default() };
        let memory = context.shared.memory.share();
        let fetch = Fetch { view, keys, checks, wanted: Wanted::Versions, memory };
        let task = Task::Absence(Box::new((AbsenceCheck::new(rows, unstored), fetch)));
        self.give_to_worker(context, request, task);
    }
}
