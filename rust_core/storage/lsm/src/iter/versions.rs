//! Scans a versioned keyspace: each logical key's newest visible version.
//!
//! Logical keys are prefix-free (mvcc ensures this). So full keys sort in the order of their
//! logical keys, and the versions of one key are adjacent, newest first.

use std::sync::Arc;

use phantom_base::mutant;

use super::Merge;
use super::deleted::{DeletedRun, Scope};
use crate::version::View;
use crate::{Direction, Result, key};

/// How many old versions of a key the scan steps over before it seeks past the rest.
const STEPS_BEFORE_SEEK: u32 = 8;

/// One version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version<'a> {
    /// The key without its timestamp.
    pub key: &'a [u8],
    /// The version's timestamp.
    pub timestamp: u64,
    /// Its value; `None` is a tombstone (only shown by scans with `since`).
    pub value: Option<&'a [u8]>,
}

/// A scan of a versioned keyspace that returns one version per key.
pub struct VersionIter {
    merge: Merge,
    scope: Scope,
    since: Option<u64>,
    /// Forward: whether entries before the start may still come.
    is_before_start: bool,
    key: Vec<u8>,
    value: Vec<u8>,
    /// Whether a version of `key` has been returned or skipped.
    is_key_done: bool,
    /// Forward: whether the merge is still on the entry that was returned last.
    is_on_returned: bool,
    deleted: DeletedRun,
    /// The entries that were visited, and those of them that were returned.
    visited: u64,
    returned: u64,
    _pin: Arc<View>,
}

impl VersionIter {
    pub(crate) fn new(scope: Scope, since: Option<u64>) -> Result<Self> {
        let (mut merge, pin) = scope.open();
        let from = match scope.direction {
            Direction::Forward => scope.start.as_deref(),
            Direction::Backward => scope.end.as_deref(),
        };
        merge.seek(from.map(|key| (key, u64::MAX)))?;
        Ok(Self {
            merge,
            is_before_start: scope.start.is_some(),
            scope,
            since,
            key: Vec::new(),
            value: Vec::new(),
            is_key_done: false,
            is_on_returned: false,
            deleted: DeletedRun::default(),
            visited: 0,
            returned: 0,
            _pin: pin,
        })
    }

    /// Lets the scan record long runs of deleted keys, which later scans then seek past. The scan's
    /// visibility must hide all undecided writes of other transactions, and its snapshot must outlive it.
    pub fn record_deleted_runs(&mut self) {
        self.deleted.may_record =
            self.scope.visibility.own.is_empty() || mutant!("own_tombstone_recorded");
    }

    /// The entries that were visited but not returned: tombstones and other versions.
    pub fn skipped(&self) -> u64 {
        self.visited + self.deleted.visited - self.returned
    }

    /// The next key, in its newest visible version.
    #[inline]
    #[expect(clippy::should_implement_trait, reason = "the result borrows from the iterator")]
    pub fn next(&mut self) -> Result<Option<Version<'_>>> {
        match self.scope.direction {
            Direction::Forward => self.forward(),
            Direction::Backward => self.backward(),
        }
    }

    fn forward(&mut self) -> Result<Option<Version<'_>>> {
        if std::mem::take(&mut self.is_on_returned) {
            self.merge.step()?;
        }
        let mut steps = 0;
        loop {
            let Some((storage_key, tag, _)) = self.merge.entry() else { return Ok(None) };
            let (logical, timestamp) = key::split(storage_key);
            if self.scope.is_past(logical) {
                return Ok(None);
            }
            self.visited += 1;

            // Skip the older versions of the last key. After a few steps, a seek is cheaper.
            if self.is_key_done && key::is_same(logical, &self.key) {
                steps += 1;
                if steps > STEPS_BEFORE_SEEK {
                    steps = 0;
                    self.value.clear();
                    self.value.extend_from_slice(logical);
                    self.value.extend_from_slice(&[0xFF; key::TIMESTAMP_BYTES]);
                    self.merge.seek(Some((&self.value, 0)))?;
                } else {
                    self.merge.step()?;
                }
                continue;
            }

            // Skip keys before the span, and versions that the reader cannot see.
            self.is_before_start = self.is_before_start
                && self.scope.start.as_deref().is_some_and(|start| logical < start);
            if self.is_before_start || !self.scope.sees(timestamp, tag) {
                self.merge.step()?;
                continue;
            }

            // This is the key's newest visible version. With `since`, it counts only if it is
            // newer; without, only if it is not a tombstone.
            self.key.clear();
            self.key.extend_from_slice(logical);
            (self.is_key_done, steps) = (true, 0);
            if self.since.map_or(key::is_delete(tag), |since| timestamp <= since) {
                self.merge.step()?;
                self.pass_deleted()?;
                continue;
            }

            self.is_on_returned = true;
            self.returned += 1;
            self.deleted.end();
            let entry = self.merge.entry().map(|(_, _, value)| value);
            let value = entry.filter(|_| !key::is_delete(tag));
            return Ok(Some(Version { key: &self.key, timestamp, value }));
        }
    }

    /// Backward, a key's older versions come first, so the last visible one wins.
    fn backward(&mut self) -> Result<Option<Version<'_>>> {
        loop {
            let Some((storage_key, _, _)) = self.merge.entry() else { return Ok(None) };
            let logical = key::split(storage_key).0;
            if self.scope.is_past(logical) {
                return Ok(None);
            }
            let outside = self.scope.end.as_deref().is_some_and(|end| logical >= end);

            // Step through all versions of this key.
            self.key.clear();
            self.key.extend_from_slice(logical);
            let mut newest = None;
            while let Some((storage_key, tag, value)) = self.merge.entry() {
                let (logical, timestamp) = key::split(storage_key);
                if logical != self.key {
                    break;
                }
                if self.scope.sees(timestamp, tag) {
                    newest = Some((timestamp, key::is_delete(tag)));
                    self.value.clear();
                    self.value.extend_from_slice(value);
                }
                self.visited += 1;
                self.merge.step()?;
            }

            // With `since`, skip a key that has not changed; without, skip a deleted one.
            let Some((timestamp, is_delete)) = newest.filter(|_| !outside) else { continue };
            if self.since.map_or(is_delete, |since| timestamp <= since) {
                self.pass_deleted()?;
                continue;
            }

            self.returned += 1;
            self.deleted.end();
            let value = (!is_delete).then_some(self.value.as_slice());
            return Ok(Some(Version { key: &self.key, timestamp, value }));
        }
    }

    /// Seeks past the deleted keys after the current one, if they are known. A scan with `since`
    /// must show their tombstones.
    #[cold]
    fn pass_deleted(&mut self) -> Result<()> {
        if self.since.is_none()
            && let Some(bound) = self.deleted.add(&self.key, &self.scope)?
        {
            self.merge.seek(Some((&bound, u64::MAX)))?;
        }
        Ok(())
    }
}

impl Drop for VersionIter {
    fn drop(&mut self) {
        self.scope.tree.count_keys(self.visited + self.deleted.visited);
    }
}
