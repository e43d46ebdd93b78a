//! Reads the versions that were committed between two timestamps, one page at a time.
//!
//! A version counts at the time of its commit. That is its own timestamp, except for an intent,
//! whose record names a later one. Of one transaction's versions of a key only the last counts.
//!
//! A page is a packed batch: keys ascend, each key's versions come oldest first, and their
//! timestamps are those of the commits. The next page is named by a key and a timestamp, so any
//! replica can continue. Retention holds are never part of a page.

use minicbor::{Decode, Encode};
use phantom_base::Timestamp;
use phantom_base::cbor::{self, field, never_omitted};
use phantom_base::sync::Arc;
use phantom_lsm::{
    Batch, Engine, History, KeySpan, Keyspace, OpKind, Result, Snapshot, Visibility,
};

pub use crate::horizon::IntentCommits;
use crate::horizon::ReadGuard;
use crate::key::RelationId;

/// The keyspace that marks an operation as the row before a key's first change in a page.
pub const BEFORE: Keyspace = Keyspace(0);

/// A page ends after this many keys even if few have changed, so that its worker is soon free.
const KEYS_MAX: usize = 250_000;

/// The parameters of a read of changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeRead {
    /// The keys.
    pub range: KeySpan,
    /// Only later commits are read. Without it, the page has the rows that exist at `to`.
    pub from: Option<Timestamp>,
    /// The last commit that is read.
    pub to: Timestamp,
    /// Earlier pages have returned the commits of the range's first key up to this timestamp.
    pub resume: Timestamp,
    /// Whether each key's versions are preceded by the row that the key had before them, if it had one.
    pub with_before: bool,
    /// The page ends with the version that reaches this size.
    pub bytes: u32,
}

/// The result of a `ChangeRead`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ChangePage {
    /// The packed versions.
    #[cbor(n(0), with = "field")]
    pub ops: Vec<u8>,
    /// The first key and the `resume` of the next page; `None` after the last.
    #[cbor(n(1), with = "never_omitted", has_nil)]
    pub next: Option<(Vec<u8>, Timestamp)>,
}

cbor::record!(ChangePage, 2);

/// A version by its commit timestamp; `None` is a deletion.
type Committed = (u64, Option<Vec<u8>>);

/// A read that has pinned its versions, and may move to another thread.
pub struct ChangeScan {
    engine: Arc<Engine>,
    snapshot: Snapshot,
    read: ChangeRead,
    upper: ReadGuard,
    _lower: ReadGuard,
    commits: IntentCommits,
}

impl ChangeScan {
    /// `lower` and `commits` come from `Horizon::read_history`, and `upper` is a read at `to`. All
    /// commits at or below `to` must be applied.
    pub fn new(
        engine: Arc<Engine>,
        read: ChangeRead,
        (lower, commits): (ReadGuard, IntentCommits),
        upper: ReadGuard,
    ) -> Self {
        Self { snapshot: engine.snapshot(), engine, read, upper, _lower: lower, commits }
    }

    /// The client's error for a failure of `run`.
    pub fn client_error(&self, error: &phantom_lsm::Error) -> phantom_base::Error {
        crate::damage::read_error(self.engine.integrity(), error)
    }

    /// Reads the page, blocking on the disk if necessary.
    pub fn run(&self) -> Result<ChangePage> {
        let ChangeRead { range: (start, end), from, resume, bytes, .. } = &self.read;
        let above = from.map_or(0, |from| self.written_above(from.0));
        let mut history =
            self.engine.history(&self.snapshot, Keyspace::DATA, (start, end), above)?;
        let capacity = if from.is_none() { *bytes as usize + (16 << 10) } else { 0 };
        let (mut ops, mut key) = (Batch::behind(Vec::with_capacity(capacity)), Vec::new());
        let lower = from.map(|from| self.visibility_at(from.0));
        let (holds, mut keys, mut next) = (RelationId::HOLDS.prefix(), 0, None);

        while let Some(version) = history.current() {
            key.clear();
            key.extend_from_slice(version.key);
            keys += 1;

            // A full page ends before this key.
            if ops.buffer_bytes() >= *bytes as usize || keys > KEYS_MAX {
                next = Some((key, Timestamp::MIN));
                break;
            }

            // Emit the key's row, or its changes since `from`. The first key may have been cut by
            // the previous page.
            let cut = match &lower {
                _ if key.starts_with(&holds) => None,
                None => self.add_row(&mut history, &key, &mut ops).map(|()| None)?,
                Some(lower) if resume.0 > lower.at && key == *start => {
                    self.add_changes(&mut history, &key, &self.visibility_at(resume.0), &mut ops)?
                }
                Some(lower) => self.add_changes(&mut history, &key, lower, &mut ops)?,
            };

            // The page can also fill up between two versions of a key.
            if let Some(last) = cut {
                next = Some((key, Timestamp(last)));
                break;
            }
            history.skip_key(&key)?;
        }
        Ok(ChangePage { ops: ops.into_bytes(), next })
    }

    /// Adds a key's row at `to`, if it has one.
    fn add_row(&self, history: &mut History, key: &[u8], ops: &mut Batch) -> Result<()> {
        while let Some(version) = history.current().filter(|version| version.key == key) {
            if self.upper.visibility().sees(version.timestamp) {
                if let Some(value) = version.value {
                    ops.put_at(Keyspace::DATA, key, self.commit_of(version.timestamp), value);
                }
                break;
            }
            history.advance()?;
        }
        Ok(())
    }

    /// Adds the versions of a key that `lower` does not see. If only some fit in the page, returns the commit
    /// timestamp of the last one added.
    fn add_changes(
        &self,
        history: &mut History,
        key: &[u8],
        lower: &Visibility,
        ops: &mut Batch,
    ) -> Result<Option<u64>> {
        let (versions, is_cut) = match self.all_versions(history, key, lower.at)? {
            Some(versions) => (versions, false),
            None => self.oldest_versions(key, lower.at)?,
        };
        if self.read.with_before
            && !versions.is_empty()
            && let Some((at, row)) =
                self.engine.get_at(&self.snapshot, Keyspace::DATA, key, lower)?
        {
            ops.put_at(BEFORE, key, at, &row);
        }
        for (commit, value) in &versions {
            match value {
                Some(value) => ops.put_at(Keyspace::DATA, key, *commit, value),
                None => ops.delete_at(Keyspace::DATA, key, *commit),
            };
        }
        Ok(versions.last().filter(|_| is_cut).map(|(commit, _)| *commit))
    }

    /// A key's versions committed after `since`, oldest first; `None` if they exceed a page.
    fn all_versions(
        &self,
        history: &mut History,
        key: &[u8],
        since: u64,
    ) -> Result<Option<Vec<Committed>>> {
        let (mut versions, mut bytes) = (Vec::<Committed>::new(), 0);
        while let Some(version) = history.current().filter(|version| version.key == key) {
            let commit = self.commit_of(version.timestamp);
            if self.upper.visibility().sees(version.timestamp) {
                if commit <= since {
                    break;
                }
                if versions.last().is_none_or(|(last, _)| *last != commit) {
                    if bytes >= self.read.bytes as usize {
                        return Ok(None);
                    }
                    bytes += key.len() + version.value.map_or(0, <[u8]>::len);
                    versions.push((commit, version.value.map(<[u8]>::to_vec)));
                }
            }
            history.advance()?;
        }
        versions.reverse();
        Ok(Some(versions))
    }

    /// A page of a key's oldest versions committed after `since`, and whether it has more.
    fn oldest_versions(&self, key: &[u8], since: u64) -> Result<(Vec<Committed>, bool)> {
        // The engine appends inverted timestamps to keys, so this bound leaves out the older versions.
        let end = [key, &(!self.written_above(since)).to_be_bytes()].concat();
        let mut writes = self.engine.writes(&self.snapshot, Keyspace::DATA, (key, &end))?;
        let (mut versions, mut bytes) = (Vec::<Committed>::new(), 0);
        while let Some(op) = writes.next()?.filter(|op| op.timestamp() <= self.read.to.0) {
            let commit = self.commit_of(op.timestamp());
            if commit <= since || !self.upper.visibility().sees(op.timestamp()) {
                continue;
            }
            let is_rewritten = versions.pop_if(|(last, _)| *last == commit).is_some();
            if !is_rewritten && bytes >= self.read.bytes as usize {
                return Ok((versions, true));
            }
            bytes += key.len() + op.value.len();
            versions.push((commit, (op.kind == OpKind::Put).then(|| op.value.to_vec())));
        }
        Ok((versions, false))
    }

    fn commit_of(&self, version: u64) -> u64 {
        self.commits.get(&version).copied().unwrap_or(version)
    }

    /// The intents that were committed after `since`, oldest first.
    fn intents_after(&self, since: u64) -> impl Iterator<Item = u64> {
        self.commits.iter().filter(move |(_, commit)| **commit > since).map(|(at, _)| *at)
    }

    /// Every version that was committed after `since` has a timestamp above this one.
    fn written_above(&self, since: u64) -> u64 {
        self.intents_after(since).next().map_or(since, |first| since.min(first.saturating_sub(1)))
    }

    /// The visibility of a read at a timestamp between `from` and `to`.
    fn visibility_at(&self, at: u64) -> Visibility {
        let undecided = self.upper.visibility().hidden.iter().copied();
        let mut hidden: Vec<u64> = undecided.chain(self.intents_after(at)).collect();
        hidden.sort_unstable();
        Visibility { at, hidden: hidden.into(), own: Arc::default() }
    }
}

#[cfg(test)]
mod tests;
