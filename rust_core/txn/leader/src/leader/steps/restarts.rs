//! The bookkeeping that ends the restarts of a statement, at a leader or at a gateway.
//!
//! A statement keeps its row locks when it runs again, so it usually succeeds the second time. But each
//! attempt may pick other rows. After a limited number of attempts the statement locks its tables, and then
//! no row can change.

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_executor::{RowWrite, Seen};
use phantom_mvcc::Mode;

use super::write_modes;
use crate::leader::storage::storage_key;

/// The limit on attempts that find a changed row.
const CONFLICTS_MAX: u32 = 50;
/// The limit on such attempts that have written intents, and so were expensive.
const LARGE_CONFLICTS_MAX: u32 = 3;
/// The limit on consecutive attempts that find further parents to lock.
const SEARCHES_MAX: u32 = 16;

/// The discarded attempts of one statement.
#[derive(Default)]
pub struct Restarts {
    conflicts: u32,
    large_conflicts: u32,
    searches: u32,
    /// The locks on parents that were held before the current attempt began.
    parents: Map<Vec<u8>, Mode>,
}

impl Restarts {
    /// Counts an attempt that has found a changed row.
    pub fn note_conflict(&mut self, has_intents: bool) {
        self.conflicts += 1;
        self.large_conflicts += u32::from(has_intents);
        self.searches = 0;
        self.forget_parents();
    }

    /// Whether a statement must lock its tables after this many conflicts in runs like the present one.
    pub fn is_limit(conflicts: u32, has_intents: bool) -> bool {
        conflicts >= if has_intents { LARGE_CONFLICTS_MAX } else { CONFLICTS_MAX }
    }

    /// Records the locks on parents that a run needs. Returns whether any is new: the statement must then take them,
    /// and run again.
    pub fn add_parents(&mut self, locks: impl Iterator<Item = (Vec<u8>, Mode)>) -> bool {
        let mut has_new = false;
        for (key, mode) in locks {
            if self.parents.get(&key).is_none_or(|held| *held < mode) {
                self.parents.insert(key, mode);
                has_new = true;
            }
        }
        self.searches += u32::from(has_new);
        has_new
    }

    /// Takes note that locks of earlier runs may have been released.
    pub fn forget_parents(&mut self) {
        self.parents.clear();
    }

    /// Whether the statement must lock its tables in order to finish.
    pub fn needs_tables(&self) -> bool {
        self.conflicts >= CONFLICTS_MAX
            || self.large_conflicts >= LARGE_CONFLICTS_MAX
            || self.searches >= SEARCHES_MAX
    }
}

/// The locks of the writes that may remove a parent's key. New keys are left out: they have no children, and
/// row IDs and random keys differ in each attempt.
pub fn removal_locks<'a>(
    tables: &'a [Arc<Table>],
    writes: &'a [RowWrite],
) -> impl Iterator<Item = (Vec<u8>, Mode)> + 'a {
    let removals =
        writes.iter().zip(write_modes(tables, writes)).filter(|(write, _)| match write.seen {
            Seen::Version(_) => true,
            Seen::Nothing => write.row.is_none(),
            Seen::Covered => false,
        });
    removals.map(|(write, mode)| (storage_key(write), mode))
}
