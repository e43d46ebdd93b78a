//! Checks that the keys which a cursor locks still belong to the rows that it has listed.
//!
//! PostgreSQL follows a row through its updates, but not to another row that has taken its key. So a row that has changed
//! since the listing is searched for a deletion in between. One transaction that deletes and inserts a key leaves only
//! the new version, so it also deletes the key's *reuse mark*.
//!
//! A reuse mark never has a row. The row's lock orders its writers, and its tombstone is collected like any old version.

use phantom_base::sync::Arc;
use phantom_base::{Result, Set, Timestamp};
use phantom_lsm::{Cached, Engine, Keyspace, Snapshot};
use phantom_mvcc::damage::read_error;
use phantom_mvcc::key::{RelationId, group_of_set};
use phantom_mvcc::{OWN, ReadGuard, View, ViewRow};
use phantom_statement::KeyReuse;
use phantom_statement::routine::view::replaced_row;

use super::exclusive::{key_changes_mark, mark_key};
use crate::leader::active::Active;
use crate::leader::refusals::snapshot_too_old;
use crate::leader::shards::PreparedParts;
use crate::leader::shared::Shared;

fn set_of(key: &[u8]) -> u32 {
    RelationId::parse(key).expect("a row's key begins with its relation").0.set
}

/// The storage key of a row's reuse mark. No encoded idempotency key begins with these bytes.
pub fn reuse_mark(key: &[u8], reuse: KeyReuse) -> Vec<u8> {
    let kind = match reuse {
        KeyReuse::Certain => 2,
        KeyReuse::Possible => 3,
    };
    let hash = xxhash_rust::xxh3::xxh3_128(key).to_be_bytes();
    RelationId::outcomes(set_of(key)).key(&[&[0xFF, kind], &hash[..]].concat())
}

/// Whether a key has a row that another transaction has written since the listing.
fn is_newer(row: Option<&ViewRow<'_>>, listing: &ReadGuard) -> bool {
    row.is_some_and(|row| row.version() != OWN && !listing.visibility().sees(row.version().0))
}

/// A search for replaced rows among the latched keys of a request.
pub struct ListingCheck {
    engine: Arc<Engine>,
    stored: Snapshot,
    listing: ReadGuard,
    newest: View,
    /// The keys whose rows may have changed.
    keys: Vec<Vec<u8>>,
    /// The keys of the marks that changes of primary keys leave in the request's tables.
    key_changes: Vec<Vec<u8>>,
    /// The keys and reuse marks whose deletions are committed, but not stored yet.
    decided: Set<Vec<u8>>,
}

impl ListingCheck {
    /// The check for a request that locks listed keys, unless cached rows show that none has changed.
    ///
    /// # Errors
    /// `40001` if versions since the listing may have been collected.
    pub(in crate::leader) fn begin(
        shared: &Shared,
        prepared: &PreparedParts,
        active: &Active,
        newest: &View,
        keys: &[Vec<u8>],
    ) -> Result<Option<Box<Self>>> {
        let listed_at = active.unlocked_reads.as_ref().and_then(|reads| reads.listed_at);
        let Some((at, first)) = listed_at.map(Timestamp).zip(keys.first()) else { return Ok(None) };
        let set = set_of(first);
        let group = group_of_set(set);
        let listing = shared.horizon.read(group, at, &active.scope.intents);
        let listing = listing.filter(|_| shared.horizon.history_floor(group) <= at);
        let listing = listing.ok_or_else(snapshot_too_old)?;

        let tables = active.job.bound_tables();
        let key_changes: Vec<Vec<u8>> =
            tables.iter().map(|table| mark_key(set, key_changes_mark(table.oid))).collect();
        let newest = if prepared.is_empty() {
            newest.clone()
        } else {
            prepared.with_decided_rows(newest, &[keys, &key_changes].concat()).into_owned()
        };
        let is_unchanged = |key: &[u8]| matches!(newest.get_cached(key), Ok(Cached::Hit(row)) if !is_newer(row.as_ref(), &listing));
        let keys: Vec<Vec<u8>> = keys.iter().filter(|key| !is_unchanged(key)).cloned().collect();
        if keys.is_empty() {
            return Ok(None);
        }

        let with_marks = keys.iter().flat_map(|key| {
            [key.clone(), reuse_mark(key, KeyReuse::Certain), reuse_mark(key, KeyReuse::Possible)]
        });
        let decided = with_marks.filter(|key| prepared.has_deletion_after(key, at)).collect();
        let engine = Arc::clone(&shared.engine);
        let stored = engine.snapshot();
        Ok(Some(Box::new(Self { engine, stored, listing, newest, keys, key_changes, decided })))
    }

    /// Blocks on the disk.
    ///
    /// # Errors
    /// `replaced_row` if a key has passed to another row, or may have.
    pub fn run(&self) -> Result<()> {
        for key in &self.keys {
            if self.has_newer_row(key)?
                && let Some(reuse) = self.reuse_of(key)?
            {
                return Err(replaced_row(reuse));
            }
        }
        Ok(())
    }

    fn has_newer_row(&self, key: &[u8]) -> Result<bool> {
        Ok(is_newer(self.newest.get(key)?.as_ref(), &self.listing))
    }

    /// The evidence that a changed row is not the listed one.
    fn reuse_of(&self, key: &[u8]) -> Result<Option<KeyReuse>> {
        // Rows may have swapped keys without a deletion, or the listed row may have left its key and returned.
        for mark in &self.key_changes {
            if self.has_newer_row(mark)? {
                return Ok(Some(KeyReuse::Possible));
            }
        }
        let was_deleted = |key: &[u8]| {
            self.finds_a_deletion(key).map_err(|error| read_error(self.engine.integrity(), &error))
        };
        if was_deleted(key)? || was_deleted(&reuse_mark(key, KeyReuse::Certain))? {
            return Ok(Some(KeyReuse::Certain));
        }
        Ok(was_deleted(&reuse_mark(key, KeyReuse::Possible))?.then_some(KeyReuse::Possible))
    }

    /// Whether a key has a committed tombstone that the listing has not seen.
    fn finds_a_deletion(&self, key: &[u8]) -> phantom_lsm::Result<bool> {
        if self.decided.contains(key) {
            return Ok(true);
        }
        // Intents that were written before the listing may have been committed after it.
        let (then, now) = (self.listing.visibility(), self.newest.stored().visibility());
        let above = then.hidden.iter().fold(then.at, |above, at| above.min(at.saturating_sub(1)));
        let end = [key, &[0]].concat();
        let mut history = self.engine.history(&self.stored, Keyspace::DATA, (key, &end), above)?;
        while let Some(version) = history.current().filter(|version| version.timestamp > above) {
            if version.value.is_none()
                && now.sees(version.timestamp)
                && !then.sees(version.timestamp)
            {
                return Ok(true);
            }
            history.advance()?;
        }
        Ok(false)
    }
}
