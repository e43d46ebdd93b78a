//! Direct references from a table to its cached directory and partitions.
//!
//! A look-up consults a table in every level, and a filter rejects most of them. Two searches of the
//! metadata cache for each would cost several times as much as the filter.
//!
//! The cache still decides which parts stay in memory. An entry that leaves it removes its shortcut.
//! A shortcut is valid for one *generation* of the cache (`store.rs`), so the cache keeps seeing
//! the uses of a partition as long as others compete for its place.

use std::sync::Arc;

use phantom_base::sync::RwLock;

use super::partition::{Directory, Partition};
use super::store::MetadataPart;

/// The memory of a partition's place in the shortcuts.
pub(super) const SHORTCUT_BYTES: usize = size_of::<Option<Shortcut>>();

/// The shortcuts of one table. An eviction takes this lock, so its holder must not use the cache.
#[derive(Default)]
pub(super) struct Shortcuts(RwLock<Option<Targets>>);

struct Targets {
    directory: Arc<Directory>,
    partitions: Box<[Option<Shortcut>]>,
}

struct Shortcut {
    partition: Arc<Partition>,
    generation: u64,
}

impl Shortcuts {
    /// Calls `read` with the partition of an internal key, if that has a valid shortcut.
    pub fn follow<T>(
        &self,
        key: &[u8],
        tag: u64,
        generation: u64,
        read: impl FnOnce(&Partition) -> T,
    ) -> Option<T> {
        let targets = self.0.read();
        let Targets { directory, partitions } = targets.as_ref()?;
        let shortcut = partitions[directory.seek(key, tag)].as_ref()?;
        (shortcut.generation == generation).then(|| read(&shortcut.partition))
    }

    /// Adds a shortcut. The caller holds the cache's entries of both parts, which remove it later.
    pub fn add(
        &self,
        directory: &Arc<Directory>,
        at: usize,
        partition: &Arc<Partition>,
        generation: u64,
    ) {
        let mut targets = self.0.write();
        let targets = targets.get_or_insert_with(|| Targets {
            directory: directory.clone(),
            partitions: directory.places.iter().map(|_| None).collect(),
        });
        targets.partitions[at] = Some(Shortcut { partition: partition.clone(), generation });
    }

    pub fn remove(&self, part: MetadataPart) {
        let mut targets = self.0.write();
        match (part, targets.as_mut()) {
            (MetadataPart::Partition(at), Some(targets)) => targets.partitions[at] = None,
            _ => *targets = None,
        }
    }
}

#[cfg(test)]
mod tests {
    use phantom_vfs::SimFs;

    use super::*;
    use crate::key::{self, OpKind};
    use crate::table::{Access, Table, TableBuilder, TableStore};

    const KEYS: u64 = 2_000;

    /// A table with more partitions than fit into the cache.
    fn table() -> Table {
        let store = TableStore::new(Arc::new(SimFs::new(1)), "/".into(), 80_000, 0, 1);
        let mut builder =
            TableBuilder::create(&*store.fs, &store.path(1), 1, (1, false), 100).unwrap();
        for n in 0..KEYS {
            builder.add(&n.to_be_bytes(), key::tag(0, OpKind::Put), &[0; 100]).unwrap();
        }
        Table::from_file(&store, 1, builder.finish().unwrap().size).unwrap()
    }

    fn look_up(table: &Table, n: u64, access: Access) -> Option<()> {
        table.with_partition(&n.to_be_bytes(), u64::MAX, access, |_| ()).unwrap()
    }

    #[test]
    fn a_repeated_look_up_needs_no_search_of_the_cache() {
        let table = table();
        (0..2).for_each(|_| look_up(&table, 0, Access::Fill).unwrap());
        let follow = || table.shortcuts.follow(&[0; 8], u64::MAX, table.store.generation(), |_| ());
        assert!(follow().is_some());
        table.store.remove(1);
        assert!(table.shortcuts.0.read().is_none());
    }

    #[test]
    fn a_partition_in_use_stays_cached_and_an_evicted_one_is_freed() {
        let table = table();
        look_up(&table, 0, Access::Fill);
        for n in 0..3 * KEYS {
            look_up(&table, n % KEYS, Access::Fill);
            assert!(look_up(&table, 0, Access::CachedOnly).is_some());
        }
        let has_shortcut: Vec<_> = {
            let targets = table.shortcuts.0.read();
            targets.as_ref().unwrap().partitions.iter().map(Option::is_some).collect()
        };
        let is_cached = |at| table.store.metadata.peek(&(1, MetadataPart::Partition(at))).is_some();
        assert_eq!(has_shortcut, (0..has_shortcut.len()).map(is_cached).collect::<Vec<_>>());
        assert!(has_shortcut.contains(&false));
    }
}
