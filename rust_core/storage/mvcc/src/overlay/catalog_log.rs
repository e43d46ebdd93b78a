//! The order in which a transaction has written rows of the catalog.
//!
//! Gateways and leaders derive a catalog from these rows for each statement. With the log they decode
//! only the rows that are new, so a migration's cost is linear in its length.

use std::any::Any;

use phantom_base::sync::{Arc, Mutex};
use rpds::ListSync;

/// The keys that were written, newest first. A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub struct CatalogWrites(ListSync<Vec<u8>>);

impl CatalogWrites {
    /// Whether both are clones of one list.
    pub fn is_same(&self, other: &Self) -> bool {
        self.0.first().map(std::ptr::from_ref) == other.0.first().map(std::ptr::from_ref)
    }

    /// The keys that were added to `earlier`; `None` if this list does not continue it.
    pub fn since(&self, earlier: &Self) -> Option<impl Iterator<Item = &Vec<u8>> + use<'_>> {
        let added = self.0.len().checked_sub(earlier.0.len())?;
        let continues = std::ptr::eq(self.0.iter().nth(added)?, earlier.0.first()?);
        continues.then(|| self.0.iter().take(added))
    }
}

/// The catalog writes of a buffer since the last one that was undone.
#[derive(Clone, Default)]
pub struct CatalogLog {
    /// The keys of the writes.
    pub keys: CatalogWrites,
    /// State that a higher layer has derived from the rows. All clones of the buffer share it, so it
    /// must record the `keys` that it covers.
    pub cache: Arc<Mutex<Option<Box<dyn Any + Send>>>>,
}

impl CatalogLog {
    /// Records a write. The log starts anew once it is longer than `limit`.
    pub(super) fn push(&mut self, key: &[u8], limit: usize) {
        if self.keys.0.len() > limit {
            *self = Self::default();
        }
        self.keys.0.push_front_mut(key.to_vec());
    }
}

impl std::fmt::Debug for CatalogLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.keys.fmt(f)
    }
}
