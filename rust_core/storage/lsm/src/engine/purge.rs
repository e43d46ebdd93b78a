//! Purges: the removal of every write in some spans, as if they had never been made.
//!
//! A purge first waits until the memtables of its moment are flushed. It detaches all older snapshots,
//! so that no running read loses data. Jobs then delete or rewrite each table that overlaps a span.
//! The table format knows nothing of it.
//!
//! Purges are not durable. After a crash any part of a span may be left, and the caller purges again.

use std::sync::Arc;

use phantom_base::sync::Ordering;

use super::{Engine, Inner};
use crate::compact::unwanted::Purged;
use crate::{KeySpan, Keyspace, Result};

/// A running purge. Until it is dropped, the caller must neither write into its spans nor begin
/// reads of them.
pub struct Purge {
    inner: Arc<Inner>,
    /// A sequence number without a write. It identifies the purge and separates the snapshots that
    /// it detaches from later ones.
    seq: u64,
    /// By keyspace index.
    spans: Vec<(usize, KeySpan)>,
    /// Whether jobs have been notified of the spans.
    has_begun: bool,
}

impl Engine {
    /// Starts to remove all writes in the spans. Jobs do the work; the caller polls `Purge::advance`.
    pub fn purge(&self, spans: &[(Keyspace, KeySpan)]) -> Result<Purge> {
        let inner = Arc::clone(&self.inner);
        let placed = |(k, span): &(Keyspace, KeySpan)| Ok((inner.keyspace(*k)?.0, span.clone()));
        let spans = spans.iter().map(placed).collect::<Result<_>>()?;
        let mut commit = self.inner.commit.lock();
        inner.rotate(&mut commit);
        let seq = commit.next_seq;
        commit.next_seq += 1;
        inner.visible.store(seq, Ordering::Release);
        Ok(Purge { inner, seq, spans, has_begun: false })
    }
}

impl Purge {
    /// Makes jobs due once the purge may begin, and returns whether its spans are durably empty.
    pub fn advance(&mut self) -> bool {
        if !self.has_begun && !self.begin() {
            return false;
        }
        let tree = self.inner.tree.lock();
        let view = self.inner.view.load();
        tree.garbage.iter().all(|(keyspace, garbage)| {
            let mut purged_spans = garbage.purged.iter().filter(|purged| purged.seq == self.seq);
            purged_spans.all(|purged| {
                let levels = &view.levels[*keyspace];

                levels.runs().all(|(_, run)| purged.tables_of(run).next().is_none())
                    && !levels.aside.iter().any(|aside| aside.awaits_purge(&purged.span))
            })
        })
    }

    fn begin(&mut self) -> bool {
        let view = self.inner.view.load_full();
        let is_flushed =
            view.frozen.iter().all(|memtable| memtable.saved.lock().last_seq > self.seq);
        if !is_flushed {
            return false;
        }
        self.inner.detach_below(self.seq);
        let mut tree = self.inner.tree.lock();
        for (keyspace, span) in &self.spans {
            self.inner.empty[*keyspace].forget(&span.0, &span.1);
            let garbage = tree.garbage.entry(*keyspace).or_default();
            garbage.epoch += 1;
            garbage.purged.push(Purged { seq: self.seq, span: span.clone(), epoch: garbage.epoch });
        }
        self.inner.progress.notify_all();
        self.has_begun = true;
        true
    }
}

impl Drop for Purge {
    fn drop(&mut self) {
        for garbage in self.inner.tree.lock().garbage.values_mut() {
            garbage.purged.retain(|purged| purged.seq != self.seq);
        }
    }
}
