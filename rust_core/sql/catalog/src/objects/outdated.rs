//! Tells which indexes may await their rebuild after an upgrade, so that no query reads them.
//!
//! An earlier release may have left wrong entries in an index with an expression or a predicate, or in one of a partition.
//! Such an index is safe if it has the mark of a later build, or if the control plane has cleared it. The control plane
//! decides that from the index's definition, and rebuilds the others.

use phantom_base::Set;
use phantom_base::sync::Arc;

use super::{Hint, Index, Table};

/// The control plane's verdict on the indexes of earlier releases.
#[derive(Clone, Debug, Default)]
pub enum ClearedIndexes {
    /// No index awaits a rebuild.
    #[default]
    All,
    /// The OIDs of the unmarked indexes that are known to need none.
    Only(Arc<Set<u32>>),
}

impl ClearedIndexes {
    /// The OIDs of a table's indexes that queries must not read.
    pub fn outdated(&self, table: &Table) -> Vec<u32> {
        let Self::Only(cleared) = self else { return Vec::new() };
        let unsafe_indexes = table.indexes.iter().filter(|index| table.may_be_outdated(index));
        unsafe_indexes.map(|index| index.oid).filter(|oid| !cleared.contains(oid)).collect()
    }
}

impl Table {
    /// Whether an earlier release may have left wrong entries in one of its indexes.
    pub fn may_be_outdated(&self, index: &Index) -> bool {
        (self.partition.is_some() || !index.is_plain())
            && self.hint((index.oid, 0), Hint::LEVEL).is_none()
    }
}
