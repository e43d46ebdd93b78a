//! The memtable: the newest writes of all keyspaces, one skiplist each, frozen and flushed together.
//!
//! A memtable also keeps the metadata for its flush: where its batches end in the log, the
//! positions at which its entries were applied, and how far the log must be durable before the
//! flush edit is written. Tables must never be ahead of the durable log.

mod arena;
mod heads;
mod skiplist;

use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Lsn, Map};

pub(crate) use skiplist::{Entry, Position, SkipList};

use crate::KeyspaceOptions;

pub(crate) struct Memtable {
    /// One list per keyspace, in the order of the options.
    pub lists: Vec<SkipList>,
    pub saved: Mutex<FlushMetadata>,
}

/// The metadata for a memtable's flush and its manifest edit.
#[derive(Clone, Debug, Default)]
pub(crate) struct FlushMetadata {
    /// The end of the log when the memtable was begun.
    pub log_start: Lsn,
    /// The end address of its last batch; 0 if it has none.
    pub batches_end: Lsn,
    /// The log must be durable to here before the flush edit is written.
    pub needs: Lsn,
    pub positions: Map<u64, u64>,
    pub last_seq: u64,
}

impl Memtable {
    pub fn new(keyspaces: &[KeyspaceOptions], size_bytes: usize, log_start: Lsn) -> Arc<Self> {
        let list = |keyspace: &KeyspaceOptions| {
            if keyspace.versioned { SkipList::versioned(size_bytes) } else { SkipList::new() }
        };
        Arc::new(Self {
            lists: keyspaces.iter().map(list).collect(),
            saved: Mutex::new(FlushMetadata { log_start, ..FlushMetadata::default() }),
        })
    }

    pub fn bytes(&self) -> usize {
        self.lists.iter().map(SkipList::bytes).sum()
    }

    /// Whether there is nothing to flush: no writes, positions or batches.
    pub fn is_empty(&self) -> bool {
        self.lists.iter().all(SkipList::is_empty) && {
            let saved = self.saved.lock();
            saved.positions.is_empty() && saved.batches_end == Lsn(0)
        }
    }
}

/// A cursor over one list of a memtable; keeps the memtable alive.
pub(crate) struct MemCursor {
    memtable: Arc<Memtable>,
    keyspace: usize,
    at: Position,
}

impl MemCursor {
    pub fn new(memtable: Arc<Memtable>, keyspace: usize) -> Self {
        let at = memtable.lists[keyspace].first();
        Self { memtable, keyspace, at }
    }

    fn list(&self) -> &SkipList {
        &self.memtable.lists[self.keyspace]
    }

    pub fn entry(&self) -> Option<Entry<'_>> {
        self.list().entry(self.at)
    }

    pub fn seek(&mut self, key: &[u8], tag: u64) {
        self.at = self.list().seek(key, tag);
    }

    pub fn seek_before(&mut self, key: &[u8], tag: u64) {
        self.at = self.list().seek_before(key, tag);
    }

    pub fn seek_last(&mut self) {
        self.at = self.list().last();
    }

    pub fn seek_first(&mut self) {
        self.at = self.list().first();
    }

    pub fn next(&mut self) {
        self.at = self.list().next(self.at);
    }

    pub fn prev(&mut self) {
        if let Some(entry) = self.entry() {
            self.at = self.list().seek_before(entry.key, entry.tag);
        }
    }
}
