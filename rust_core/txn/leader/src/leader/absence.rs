//! Checks on a worker that no row exists under the keys of a bulk load.
//!
//! Loads mostly fill spans that are empty or nearly so, which one scan proves. Where stored keys far
//! outnumber the new ones, the check looks the new keys up instead, in runs of growing length.

use phantom_base::sync::Arc;
use phantom_base::{Result, Timestamp, mutant};
use phantom_lsm::PlannedRead;
use phantom_mvcc::{SortedKeys, View};

use super::work::SortedRows;

/// The stored keys that a scan may visit for each new key that it passes. A lookup costs about as much.
const SCANNED_PER_KEY: usize = 4;
/// The stored keys that a scan may visit before it passes any, and between two new keys at most.
const SCANNED_MIN: usize = 16;
const SCANNED_MAX: usize = 256;
/// The shortest and the longest run of lookups between two scans.
const LOOKUPS_MIN: usize = 16;
const LOOKUPS_MAX: usize = 8_192;

/// The result of one step of the check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// All keys are free.
    Proven,
    /// A key has a row, or an intent of another transaction.
    Refuted,
    /// Keys are left for another step.
    Unfinished,
}

/// The progress of a check.
pub struct AbsenceCheck {
    rows: Arc<SortedRows>,
    /// The keys that have writes in memory, which a scan of storage would miss.
    unstored: Vec<Vec<u8>>,
    /// The transaction's snapshot, if the keys must be free there too (`ReuseCheck`).
    snapshot: Option<View>,
    /// The position of the first key that is not checked yet.
    next: usize,
    lookups: usize,
}

impl AbsenceCheck {
    pub fn new(rows: Arc<SortedRows>, unstored: Vec<Vec<u8>>, snapshot: Option<View>) -> Self {
        Self { rows, unstored, snapshot, next: 0, lookups: LOOKUPS_MIN }
    }

    /// Runs one scan and one run of lookups. `open` lists the intents of other transactions.
    ///
    /// # Errors
    /// Any error from storage.
    pub fn step(&mut self, view: &View, open: &[Timestamp]) -> Result<Absence> {
        let open = if mutant!("load_overwrites_intents") { &[] } else { open };
        let snapshot = self.snapshot.clone();
        let is_taken = |key: &[u8]| -> Result<bool> {
            let has_intent =
                !open.is_empty() && view.intents_over(&[key.to_vec()], open)?.is_some();
            let former = snapshot.as_ref().map(|view| view.get(key)).transpose()?.flatten();
            Ok(has_intent || former.is_some() || view.get(key)?.is_some())
        };
        for key in std::mem::take(&mut self.unstored) {
            if is_taken(&key)? {
                return Ok(Absence::Refuted);
            }
        }
        if self.scan(view, &is_taken)? {
            return Ok(Absence::Refuted);
        }
        let end = self.rows.count().min(self.next + self.lookups);
        let unique =
            (self.next..end).filter_map(|at| self.rows.get(at)).filter(|new| new.is_unique);
        view.stored().prefetch(unique.clone().map(|new| PlannedRead::Key(new.key)));
        for new in unique {
            if !mutant!("load_skips_lookups") && is_taken(new.key)? {
                return Ok(Absence::Refuted);
            }
        }
        (self.next, self.lookups) = (end, LOOKUPS_MAX.min(2 * self.lookups));
        Ok(if end == self.rows.count() { Absence::Proven } else { Absence::Unfinished })
    }

    /// Checks new keys by one scan of the stored keys, for as long as few stored keys lie between them.
    /// Returns whether a new key is taken.
    fn scan(&mut self, view: &View, is_taken: &dyn Fn(&[u8]) -> Result<bool>) -> Result<bool> {
        let rows = &*self.rows;
        while rows.get(self.next).is_some_and(|new| !new.is_unique) {
            self.next += 1;
        }
        let Some((first, (_, last))) = rows.get(self.next).zip(rows.bounds()) else {
            return Ok(false);
        };
        let end = [last, &[0]].concat();
        let (mut stored, mut credit) = (view.stored().written_keys(first.key, &end)?, SCANNED_MIN);
        while credit > 0 && self.next < rows.count() {
            let Some(key) = stored.next()? else {
                self.next = rows.count();
                break;
            };
            while let Some(new) = rows.get(self.next).filter(|new| new.key <= key) {
                if new.is_unique && new.key == key && is_taken(key)? {
                    return Ok(true);
                }
                self.next += 1;
                credit = SCANNED_MAX.min(credit + SCANNED_PER_KEY);
            }
            credit -= 1;
        }
        Ok(false)
    }
}
