//! Point look-ups and scans. Only a scan over deleted keys takes a lock (`iter::empty`).
//!
//! A look-up loads the view first and the visible sequence number second. So the view either has
//! every write up to that number or is a consistent older state. Sources are searched from newest
//! to oldest: memtables, then one table of each sorted run. A plain look-up stops at the first
//! match. A versioned one skips each source whose newest timestamp cannot beat the best match so
//! far. Tables that are set aside come last, and win by their sequence numbers.
//!
//! Values are not copied: a `Slice` pins the block or memtable that holds them.

use std::ops::Range;
use std::sync::Arc;

use arc_swap::Guard;
use phantom_base::sync::Ordering;

use super::{Engine, Inner, PlannedRead, Snapshot};
use crate::brief;
use crate::iter::{
    EmptySpans, History, Iter, LevelCursor, Merge, Scope, Source, Tree, VersionIter, Writes,
};
use crate::key::{self, Target};
use crate::memtable::{MemCursor, Memtable, Position};
use crate::table::{Access, Block, Table, TableCursor, TableLookup, Version};
use crate::version::{AsideTable, Levels, Run, View};
use crate::{Direction, Error, FilterPrefix, Keyspace, Result, Span, Visibility};

/// The bytes of a value, pinned in a cached block or a memtable.
#[derive(Clone)]
pub struct Slice(Pinned);

#[derive(Clone)]
enum Pinned {
    Block(Arc<Block>, Range<usize>),
    Memtable(Arc<Memtable>, usize, Position),
}

impl std::ops::Deref for Slice {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.0 {
            Pinned::Block(block, range) => block.bytes(range.clone()),
            Pinned::Memtable(memtable, keyspace, at) => {
                let entry = memtable.lists[*keyspace].entry(*at);
                entry.expect("the slice is positioned on an entry").value
            }
        }
    }
}

impl std::fmt::Debug for Slice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", &**self)
    }
}

/// The result of a read that must not block on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cached<T> {
    /// The result was found in memory.
    Hit(T),
    /// A disk read is needed: retry on a thread that may block.
    Miss,
}

impl<T> Cached<T> {
    fn map<U>(self, f: impl FnOnce(T) -> U) -> Cached<U> {
        match self {
            Self::Hit(answer) => Cached::Hit(f(answer)),
            Self::Miss => Cached::Miss,
        }
    }

    /// Unwraps the result of a read that was allowed to block.
    fn hit(self) -> T {
        match self {
            Self::Hit(answer) => answer,
            Self::Miss => unreachable!("a blocking read cannot miss"),
        }
    }
}

/// A version found: timestamp, and value unless it is a tombstone.
type Newest = Option<(u64, Option<Slice>)>;

impl Engine {
    /// Reads a key of a plain keyspace, from the snapshot or else from the current state.
    pub fn get(&self, at: Option<&Snapshot>, k: Keyspace, key: &[u8]) -> Result<Option<Slice>> {
        self.inner.prepare_read(at, k)?;
        self.inner.get(at, k, key, Access::Fill).map(Cached::hit)
    }

    /// As `get`, without waiting for a disk.
    pub fn get_cached(
        &self,
        at: Option<&Snapshot>,
        k: Keyspace,
        key: &[u8],
    ) -> Result<Cached<Option<Slice>>> {
        self.inner.prepare_read(at, k)?;
        self.inner.get(at, k, key, Access::CachedOnly)
    }

    /// The newest version of a key that a read sees, with its timestamp; a tombstone is `None`.
    pub fn get_at(
        &self,
        at: &Snapshot,
        k: Keyspace,
        key: &[u8],
        visibility: &Visibility,
    ) -> Result<Option<(u64, Slice)>> {
        if brief::is_active() {
            let Cached::Hit(found) = self.get_at_cached(at, k, key, visibility)? else {
                return Err(brief::refuse());
            };
            return brief::spend(found.as_ref().map_or(0, |(_, value)| value.len()))
                .map(|()| found);
        }
        self.inner
            .newest_visible(at, k, key, visibility, Access::Fill)
            .map(|found| existing(found.hit()))
    }

    /// As `get_at`, without waiting for a disk.
    pub fn get_at_cached(
        &self,
        at: &Snapshot,
        k: Keyspace,
        key: &[u8],
        visibility: &Visibility,
    ) -> Result<Cached<Option<(u64, Slice)>>> {
        let misses = self.inner.injected_misses.load(Ordering::Relaxed);
        if misses != 0 {
            self.inject_misses(misses.rotate_right(1));
            if misses & 1 == 1 {
                return Ok(Cached::Miss);
            }
        }
        self.inner
            .newest_visible(at, k, key, visibility, Access::CachedOnly)
            .map(|found| found.map(existing))
    }

    /// For simulations, whose rows all fit in memory: calls of `get_at_cached` cycle through the
    /// bits of `pattern`, lowest first, and miss where a bit is set.
    pub fn inject_misses(&self, pattern: u64) {
        self.inner.injected_misses.store(pattern, Ordering::Relaxed);
    }

    /// The timestamp of a key's newest version up to `upto`, tombstones included; for write conflict checks.
    pub fn newest(&self, at: &Snapshot, k: Keyspace, key: &[u8], upto: u64) -> Result<Option<u64>> {
        let found = self.inner.version(at, k, key, upto, Access::Fill)?.hit();
        Ok(found.map(|(ts, _)| ts))
    }

    /// As `newest` of all versions, without waiting for a disk.
    pub fn newest_cached(
        &self,
        at: &Snapshot,
        k: Keyspace,
        key: &[u8],
    ) -> Result<Cached<Option<u64>>> {
        let found = self.inner.version(at, k, key, u64::MAX, Access::CachedOnly)?;
        Ok(found.map(|found| found.map(|(ts, _)| ts)))
    }

    /// Scans a plain keyspace.
    pub fn scan(&self, at: &Snapshot, k: Keyspace, span: Span<'_>, d: Direction) -> Result<Iter> {
        self.inner.prepare_read(Some(at), k)?;
        let (keyspace, options) = self.inner.keyspace(k)?;
        if options.versioned {
            return Err(Error::InvalidArgument { what: format!("{k:?} needs a read timestamp") });
        }
        let (merge, view) = self.inner.open(at.seq().0, keyspace, span, d);
        Iter::new(merge, at.seq().0, span, d, view)
    }

    /// Scans a versioned keyspace, returning each key's newest visible version. With `since`,
    /// returns only keys whose version is newer than that, tombstones included.
    pub fn scan_at(
        &self,
        at: &Snapshot,
        k: Keyspace,
        span: Span<'_>,
        visibility: Visibility,
        since: Option<u64>,
        direction: Direction,
    ) -> Result<VersionIter> {
        let keyspace = self.inner.versioned(k)?;
        let has_several_runs = || {
            let view = self.inner.view.load();
            self.inner
                .runs_within(&view.levels[keyspace], span, Access::CachedOnly)
                .nth(1)
                .is_some()
        };
        if self.is_disk_bound() && has_several_runs() {
            self.prefetch(k, [PlannedRead::Scan(span, direction)]);
        }
        let (tree, seq) = (self.inner.clone(), at.seq().0);
        let (start, end) = (span.start.map(<[u8]>::to_vec), span.end.map(<[u8]>::to_vec));
        VersionIter::new(Scope { tree, keyspace, seq, visibility, direction, start, end }, since)
    }

    /// Scans all versions and tombstones in `start..end`, past the block cache. The snapshot may be
    /// dropped as soon as this returns.
    pub fn writes(&self, at: &Snapshot, k: Keyspace, span: (&[u8], &[u8])) -> Result<Writes> {
        self.inner.prepare_read(Some(at), k)?;
        let (keyspace, _) = self.inner.keyspace(k)?;
        let sources = self.uncached_sources(at, keyspace, span, None);
        Writes::new(Merge::new(sources, Direction::Backward), k, at.seq().0, span)
    }

    /// Scans the versions and tombstones in `start..end` forward, bypassing the block cache.
    /// Versions and tombstones with timestamps at or below `above` may be left out.
    pub fn history(
        &self,
        at: &Snapshot,
        k: Keyspace,
        span: (&[u8], &[u8]),
        above: u64,
    ) -> Result<History> {
        let sources = self.uncached_sources(at, self.inner.versioned(k)?, span, Some(above));
        History::new(Merge::new(sources, Direction::Forward), at.seq().0, span)
    }

    /// The memtables and tables that may have entries in a span, with timestamps above `above`.
    pub(super) fn uncached_sources(
        &self,
        at: &Snapshot,
        keyspace: usize,
        span: (&[u8], &[u8]),
        above: Option<u64>,
    ) -> Vec<Source> {
        let view = self.inner.view_at(at.seq().0);
        let is_new = |newest: u64| above.is_none_or(|above| newest > above);
        let memtables = view.memtables().filter(|memtable| !memtable.lists[keyspace].is_empty());
        let memtables = memtables.filter(|memtable| is_new(memtable.lists[keyspace].newest()));
        let mut sources: Vec<_> = memtables
            .map(|memtable| Source::Mem(MemCursor::new(memtable.clone(), keyspace)))
            .collect();
        let runs = view.levels[keyspace].runs().map(move |(_, run)| run.slice(span));
        let span = Span { start: Some(span.0), end: Some(span.1) };
        for run in runs {
            sources.push(Source::Level(LevelCursor::uncached(run, above).for_span(span)));
        }
        add_aside(&mut sources, view.levels[keyspace].aside.iter(), span, |run| {
            LevelCursor::uncached(run, above)
        });
        sources
    }
}

/// Adds cursors over the tables that are set aside, except for their purged spans.
fn add_aside<'a>(
    sources: &mut Vec<Source>,
    tables: impl Iterator<Item = &'a AsideTable>,
    span: Span<'_>,
    open: impl Fn(Run) -> LevelCursor,
) {
    for aside in tables {
        let cursors =
            aside.gaps_within(span).map(|gap| open(aside.run()).for_span(span).limited_to(gap));
        sources.extend(cursors.map(Source::Level));
    }
}

/// The filter hash of the prefix that all keys of a span share, if there is one.
fn prefix_hash(prefix_of: Option<FilterPrefix>, span: Span<'_>) -> Option<u64> {
    let prefix = prefix_of?(span.start.unwrap_or_default())?;
    key::ends_under(prefix, span.end?).then(|| key::filter_hash(prefix))
}

/// The tables that a look-up consults, each with whether it is set aside.
fn tables_to_consult<'a>(
    view: &'a View,
    keyspace: usize,
    logical: &'a [u8],
) -> impl Iterator<Item = (&'a Arc<Table>, bool)> {
    let aside = view.levels[keyspace].aside.iter().filter(|aside| aside.covers(logical));
    candidates(view, keyspace, logical)
        .map(|table| (table, false))
        .chain(aside.map(|aside| (&aside.table, true)))
}

fn existing(found: Newest) -> Option<(u64, Slice)> {
    found.and_then(|(ts, value)| Some((ts, value?)))
}

/// The tables whose ranges include a logical key, newest first.
pub(super) fn candidates<'a>(
    view: &'a View,
    keyspace: usize,
    logical: &'a [u8],
) -> impl Iterator<Item = &'a Arc<Table>> {
    view.levels[keyspace].runs().filter_map(|(_, run)| run.covering(logical))
}

impl Inner {
    /// The index of a versioned keyspace; an error for a plain one.
    pub(super) fn versioned(&self, k: Keyspace) -> Result<usize> {
        let (keyspace, options) = self.keyspace(k)?;
        if !options.versioned {
            return Err(Error::InvalidArgument { what: format!("{k:?} has no versions") });
        }
        Ok(keyspace)
    }

    /// The runs that may have keys in a span, each with the positions of those tables.
    pub(super) fn runs_within<'a>(
        &self,
        levels: &'a Levels,
        span: Span<'a>,
        access: Access,
    ) -> impl Iterator<Item = (&'a Run, Range<usize>)> {
        let start = span.start.unwrap_or_default();
        let hash = prefix_hash(self.options.filter_prefix, span);
        levels.runs().map(move |(_, run)| (run, run.overlapping_span(span))).filter(
            move |(run, inside)| match hash {
                Some(hash) if inside.len() == 1 => run
                    .get(inside.start)
                    .is_some_and(|table| table.may_have_prefix(start, hash, access)),
                _ => !inside.is_empty(),
            },
        )
    }

    /// Ensures that a read of a deferred keyspace misses no write.
    fn prepare_read(&self, at: Option<&Snapshot>, k: Keyspace) -> Result<()> {
        if !self.options.deferred.contains(&k) || at.is_some_and(|at| at.is_complete) {
            return Ok(());
        }
        if at.is_some() {
            return Err(Error::InvalidArgument {
                what: format!("{k:?} needs a complete snapshot"),
            });
        }
        self.write_back(&mut self.commit.lock());
        Ok(())
    }

    /// Whether a memtable or table may have a value of the key. Does not read the disk.
    pub(super) fn may_have(&self, k: Keyspace, key: &[u8]) -> bool {
        !phantom_base::mutant!("deferred_delete_without_a_tombstone")
            && !matches!(self.get(None, k, key, Access::CachedOnly), Ok(Cached::Hit(None)))
    }

    fn get(
        &self,
        at: Option<&Snapshot>,
        k: Keyspace,
        key: &[u8],
        access: Access,
    ) -> Result<Cached<Option<Slice>>> {
        let (keyspace, options) = self.keyspace(k)?;
        if options.versioned {
            return Err(Error::InvalidArgument { what: format!("{k:?} needs a read timestamp") });
        }

        let view = self.view_at(at.map_or(u64::MAX, |at| at.seq().0));
        let seq = at.map_or_else(|| self.visible.load(Ordering::Acquire), |at| at.seq().0);
        let tag = key::read_tag(seq);

        // Search from newest to oldest. The first entry decides, even if it is a tombstone.
        for memtable in view.memtables() {
            let list = &memtable.lists[keyspace];
            let position = list.seek(key, tag);
            if let Some(entry) = list.entry(position).filter(|entry| entry.key == key) {
                let pinned = || Pinned::Memtable(memtable.clone(), keyspace, position);
                return Ok(Cached::Hit((!key::is_delete(entry.tag)).then(|| Slice(pinned()))));
            }
        }

        let hash = key::filter_hash(key);
        let mut best: Option<Version> = None;
        for (table, is_aside) in tables_to_consult(&view, keyspace, key) {
            if best
                .as_ref()
                .is_some_and(|entry| !is_aside || key::seq_of(entry.tag) >= table.max_seq())
            {
                continue;
            }
            match table.get((key, tag), hash, access)? {
                TableLookup::Miss => return Ok(Cached::Miss),
                TableLookup::Entry(found)
                    if best.as_ref().is_none_or(|entry| entry.tag < found.tag) =>
                {
                    best = Some(found);
                }
                TableLookup::Entry(_) | TableLookup::Absent => {}
            }
        }
        let live = best.filter(|entry| !key::is_delete(entry.tag));
        Ok(Cached::Hit(live.map(|entry| Slice(Pinned::Block(entry.block, entry.value)))))
    }

    /// The newest version in the snapshot that a read sees.
    fn newest_visible(
        &self,
        at: &Snapshot,
        k: Keyspace,
        logical: &[u8],
        visibility: &Visibility,
        access: Access,
    ) -> Result<Cached<Newest>> {
        self.count_keys(1);
        let mut below = visibility.newest();
        loop {
            let found = self.version(at, k, logical, below, access)?;
            let Cached::Hit(Some((timestamp, _))) = &found else { return Ok(found) };
            if visibility.sees(*timestamp) {
                return Ok(found);
            }
            let Some(next) = timestamp.checked_sub(1) else { return Ok(Cached::Hit(None)) };
            below = next;
        }
    }

    /// The newest version at or below `ts` in the snapshot.
    fn version(
        &self,
        at: &Snapshot,
        k: Keyspace,
        logical: &[u8],
        ts: u64,
        access: Access,
    ) -> Result<Cached<Newest>> {
        let keyspace = self.versioned(k)?;
        let seq = at.seq().0;
        let view = self.view_at(seq);
        let target = Target::versioned(logical, ts);
        let target = (target.as_bytes(), key::read_tag(seq));
        let (mut best, hash): (Newest, u64) = (None, key::filter_hash(logical));
        let beaten =
            |best: &Newest, newest: u64| best.as_ref().is_some_and(|(ts, _)| *ts >= newest);
        for memtable in view.memtables() {
            if beaten(&best, memtable.lists[keyspace].newest()) {
                continue;
            }
            let found = version_in_memory(memtable, keyspace, target, (logical, hash), seq);
            if let Some((ts, value)) = found
                && !beaten(&best, ts)
            {
                best = Some((ts, value));
            }
        }

        // A version may have been written twice. A write in memory is the later one.
        let mut best_seq = u64::MAX;
        for (table, is_aside) in tables_to_consult(&view, keyspace, logical) {
            let wins = |ts: u64, seq: u64| {
                best.as_ref()
                    .is_none_or(|best| ts > best.0 || (is_aside && ts == best.0 && seq > best_seq))
            };
            if !wins(table.properties.newest, table.max_seq()) {
                continue;
            }
            let found = match table.get(target, hash, access)? {
                TableLookup::Absent => None,
                TableLookup::Miss => return Ok(Cached::Miss),
                TableLookup::Entry(found) if key::seq_of(found.tag) <= seq => Some(found),
                // The newest version here is newer than the snapshot: walk on to one that is not.
                TableLookup::Entry(_) if access == Access::CachedOnly => return Ok(Cached::Miss),
                TableLookup::Entry(_) => Self::older_version(table, target, logical, seq)?,
            };
            if let Some(found) = found
                && wins(found.ts, key::seq_of(found.tag))
            {
                best_seq = key::seq_of(found.tag);
                let slice = Slice(Pinned::Block(found.block, found.value));
                best = Some((found.ts, (!key::is_delete(found.tag)).then_some(slice)));
            }
        }
        Ok(Cached::Hit(best))
    }

    fn older_version(
        table: &Arc<Table>,
        target: (&[u8], u64),
        logical: &[u8],
        seq: u64,
    ) -> Result<Option<Version>> {
        let mut cursor = TableCursor::open(table.clone(), Access::Fill)?;
        cursor.seek(target.0, target.1)?;
        while let Some((key, tag, _)) = cursor.entry() {
            let (entry_key, ts) = key::split(key);
            if entry_key != logical {
                break;
            }
            if key::seq_of(tag) <= seq {
                return Ok(cursor.pin().map(|(block, value)| Version { tag, ts, block, value }));
            }
            cursor.next()?;
        }
        Ok(None)
    }
}

impl Tree for Inner {
    fn empty_spans(&self, keyspace: usize) -> &EmptySpans {
        &self.empty[keyspace]
    }

    fn count_keys(&self, keys: u64) {
        self.counters.keys_read.fetch_add(keys, Ordering::Relaxed);
        crate::stats::KEYS_READ.with(|count| count.set(count.get() + keys));
    }

    fn is_detached(&self, seq: u64) -> bool {
        Self::is_detached(self, seq)
    }

    fn open(
        &self,
        seq: u64,
        keyspace: usize,
        span: Span<'_>,
        direction: Direction,
    ) -> (Merge, Arc<View>) {
        let (view, mut sources) = (Guard::into_inner(self.view_at(seq)), Vec::new());
        for memtable in view.memtables() {
            if !memtable.lists[keyspace].is_empty() {
                sources.push(Source::Mem(MemCursor::new(memtable.clone(), keyspace)));
            }
        }

        for (run, inside) in self.runs_within(&view.levels[keyspace], span, Access::Fill) {
            sources.push(Source::Level(LevelCursor::cached(run.clone(), inside).for_span(span)));
        }
        let start = span.start.unwrap_or_default();
        let aside = view.levels[keyspace].aside.iter().filter(|aside| {
            let passes = |hash| aside.table.may_have_prefix(start, hash, Access::Fill);
            aside.gaps_within(span).next().is_some()
                && prefix_hash(self.options.filter_prefix, span).is_none_or(passes)
        });
        add_aside(&mut sources, aside, span, |run| LevelCursor::cached(run, 0..1));
        (Merge::new(sources, direction), view)
    }
}

fn version_in_memory(
    memtable: &Arc<Memtable>,
    keyspace: usize,
    target: (&[u8], u64),
    (logical, hash): (&[u8], u64),
    seq: u64,
) -> Newest {
    let list = &memtable.lists[keyspace];
    let mut position = list.seek_version(target.0, target.1, hash);
    while let Some(entry) = list.entry(position) {
        let (entry_key, ts) = key::split(entry.key);
        if entry_key != logical {
            return None;
        }
        if key::seq_of(entry.tag) <= seq {
            let pinned = || Pinned::Memtable(memtable.clone(), keyspace, position);
            return Some((ts, (!key::is_delete(entry.tag)).then(|| Slice(pinned()))));
        }
        position = list.next(position);
    }
    None
}
