//! A cache of table sizes for the choice of plans. Measuring a table searches every memtable and
//! level once for each shard, which costs more than a short statement.

use phantom_base::Map;
use phantom_base::sync::{Arc, Mutex};

/// A size is stale after one write for this many of its bytes: a few percent of typical rows.
const BYTES_PER_WRITE: u64 = 2 << 10;
/// It is also stale after this many uses, since compactions change sizes without a write.
const USES_MAX: u32 = 64;
/// The cache is emptied at this many tables, so that dropped ones do not pile up.
const TABLES_MAX: usize = 16 << 10;

struct Measured {
    bytes: u64,
    writes: u64,
    uses: u32,
}

/// Recent sizes by storage id.
#[derive(Clone, Default)]
pub(super) struct SizeCache(Arc<Mutex<Map<u32, Measured>>>);

impl SizeCache {
    /// The size of a table whose write counter is now `writes`.
    pub fn get(&self, storage_id: u32, writes: u64, measure: impl FnOnce() -> u64) -> u64 {
        if let Some(size) = self.0.lock().get_mut(&storage_id)
            && size.uses < USES_MAX
            && size.writes.abs_diff(writes) <= size.bytes / BYTES_PER_WRITE
        {
            size.uses += 1;
            return size.bytes;
        }
        let bytes = measure();
        let mut sizes = self.0.lock();
        if sizes.len() >= TABLES_MAX {
            sizes.clear();
        }
        sizes.insert(storage_id, Measured { bytes, writes, uses: 1 });
        bytes
    }

    /// Forgets all sizes.
    pub fn clear(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_measured_again_after_many_writes_or_uses() {
        let (cache, size) = (SizeCache::default(), 100 * BYTES_PER_WRITE);
        assert_eq!(cache.get(1, 0, || 0), 0);
        assert_eq!(cache.get(1, 1, || size), size);
        assert_eq!(cache.get(1, 101, || 7), size);
        assert_eq!(cache.get(1, 102, || 7), 7);
        assert!((1..USES_MAX).all(|_| cache.get(1, 102, || 8) == 7));
        assert_eq!(cache.get(1, 102, || 8), 8);
    }
}
