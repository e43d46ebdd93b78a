//! Asks the system to read blocks into its page cache, so that the disk serves many at once.
//!
//! A prefetch repeats the search of the read that follows it. So it is done only while reads miss
//! the page cache: each miss enables it for a number of keys.

use phantom_base::Set;
use phantom_base::sync::{AtomicU64, Ordering};
use phantom_vfs::Advice;

use super::index::BlockAt;
use super::partition::Partition;
use super::{Access, Table, bloom};
use crate::Result;

/// The keys that are prefetched after the last miss of the page cache.
const KEYS_PER_MISS: u64 = 4_096;

/// Tracks whether recent reads have waited for the disk.
#[derive(Default)]
pub(crate) struct DiskMisses {
    keys_left: AtomicU64,
}

impl DiskMisses {
    pub fn record(&self) {
        self.keys_left.store(KEYS_PER_MISS, Ordering::Relaxed);
    }

    pub fn is_recent(&self) -> bool {
        self.keys_left.load(Ordering::Relaxed) > 0
    }

    /// Counts prefetched keys. An update that is lost to another thread is harmless.
    pub fn spend(&self, keys: u64) {
        let left = self.keys_left.load(Ordering::Relaxed);
        self.keys_left.store(left.saturating_sub(keys), Ordering::Relaxed);
    }
}

/// The result of a prefetch in one table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prefetched {
    /// The table lacks the key.
    Nothing,
    /// The key's block is cached or on its way.
    Block,
    /// The partition that locates the block is on its way.
    Partition,
}

/// The requests for one batch of keys.
#[derive(Default)]
pub(crate) struct Prefetch {
    /// By file and offset.
    requested: Set<(u64, u64)>,
    has_missed: bool,
}

impl Prefetch {
    /// Requests the block of the first entry from `key` on, unless the filter excludes `hash`.
    pub fn block_of(
        &mut self,
        table: &Table,
        key: &[u8],
        hash: Option<u64>,
        access: Access,
    ) -> Result<Prefetched> {
        let find = |Partition { filter, index }: &Partition| {
            hash.is_none_or(|hash| bloom::may_contain(filter, hash))
                .then(|| index.block(index.seek(key, u64::MAX)))?
        };
        Ok(match table.with_partition(key, u64::MAX, access, find)? {
            Some(None) => Prefetched::Nothing,
            Some(Some(at)) => {
                if table.store.blocks.peek(&(table.file, at.offset)).is_none() {
                    self.request(table, at)?;
                }
                Prefetched::Block
            }
            None => {
                let directory = table.directory(Access::Fill)?.expect("only CachedOnly may miss");
                self.request(table, directory.places[directory.seek(key, u64::MAX)].extent())?;
                Prefetched::Partition
            }
        })
    }

    fn request(&mut self, table: &Table, at: BlockAt) -> Result<()> {
        if !self.requested.insert((table.file, at.offset)) {
            return Ok(());
        }
        let file = table.store.open(table.file, table.size)?;

        // The reads after a prefetch do not miss, so the prefetch itself must notice a cold file.
        if !self.has_missed {
            if file.read_cached_at(&mut [0], at.end().saturating_sub(1)) > 0 {
                return Ok(());
            }
            self.has_missed = true;
            table.store.misses.record();
        }
        file.advise(Advice::WillNeed, at.offset, at.len.into());
        table.store.counters.prefetches.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}
