//! Starts the disk reads of a batch of look-ups and scans together (`table/prefetch.rs`).
//!
//! A prefetch changes no result. Its errors are dropped, since the read itself reports them.

use super::read::candidates;
use super::{Engine, Inner};
use crate::table::{Access, Prefetch, Prefetched};
use crate::version::View;
use crate::{Direction, Keyspace, Result, Span, key};

/// A read that is about to happen.
#[derive(Clone, Copy, Debug)]
pub enum PlannedRead<'a> {
    /// A look-up of a logical key.
    Key(&'a [u8]),
    /// A scan, of which the first block in each level is fetched.
    Scan(Span<'a>, Direction),
}

impl Engine {
    /// Whether recent reads have waited for the disk. Otherwise `prefetch` does nothing.
    pub fn is_disk_bound(&self) -> bool {
        self.inner.store.misses.is_recent() && !crate::brief::is_active()
    }

    /// Has the disk fetch the blocks of these reads side by side. May block for filters and indexes.
    pub fn prefetch<'a>(&self, k: Keyspace, reads: impl IntoIterator<Item = PlannedRead<'a>>) {
        if !self.is_disk_bound() {
            return;
        }
        let Ok((keyspace, _)) = self.inner.keyspace(k) else { return };
        let view = self.inner.view.load_full();
        let mut reads: Vec<_> = reads.into_iter().collect();
        self.inner.store.misses.spend(reads.len() as u64);

        // The second pass handles the reads whose partitions the first pass had to request from the disk.
        let mut batch = Prefetch::default();
        for access in [Access::CachedOnly, Access::Fill] {
            reads.retain(|read| {
                self.inner.prefetch(&mut batch, &view, keyspace, *read, access).unwrap_or(false)
            });
        }
    }
}

impl Inner {
    /// Requests the blocks of one read. Returns whether a partition was not cached.
    fn prefetch(
        &self,
        batch: &mut Prefetch,
        view: &View,
        keyspace: usize,
        read: PlannedRead<'_>,
        access: Access,
    ) -> Result<bool> {
        let mut lacks_partition = false;
        match read {
            PlannedRead::Key(logical) => {
                let hash = Some(key::filter_hash(logical));
                for table in candidates(view, keyspace, logical) {
                    match batch.block_of(table, logical, hash, access)? {
                        Prefetched::Nothing => {}
                        Prefetched::Partition => lacks_partition = true,
                        // A look-up seldom needs an older table too.
                        Prefetched::Block => break,
                    }
                }
            }
            PlannedRead::Scan(span, direction) => {
                for (run, inside) in self.runs_within(&view.levels[keyspace], span, access) {
                    let table = |at| run.get(at).expect("the position is within the run");
                    let (table, from) = match direction {
                        Direction::Forward => (table(inside.start), span.start.unwrap_or_default()),
                        Direction::Backward => {
                            let table = table(inside.end - 1);
                            let last = table.logical_bounds().1;
                            (table, span.end.map_or(last, |end| end.min(last)))
                        }
                    };
                    lacks_partition |=
                        batch.block_of(table, from, None, access)? == Prefetched::Partition;
                }
            }
        }
        Ok(lacks_partition)
    }
}
