//! A view of a statement's snapshot that shows only a task's share of the rows.
//!
//! A share of a distributed table is some of its shards, which its descriptor names
//! (`Table::narrowed`). A share of a local table is a range of keys. Two relations of one table may
//! show different rows, so a range belongs to a copy of the descriptor, recognised by its address.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Timestamp};
use phantom_catalog::Table;
use phantom_executor::{
    Exchange, Fetch, Gathered, KeySpan, Neighbours, PlanReport, RowSource, ScannedRow, SinceView,
    Storage, StoredRow, VectorSearch,
};
use phantom_ir::bound::LockStrength;
use phantom_optimizer::path::Place;
use phantom_types::TypeId;

use super::inbox::Inbox;
use crate::jobs::storage::ShardedStorage;

/// Keys from `start`, included, to `end`, not included; `None` is unbounded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRange {
    pub start: Option<Vec<u8>>,
    pub end: Option<Vec<u8>>,
}

/// A view of a statement's snapshot, restricted to one task's share of the rows.
pub struct TaskStorage {
    pub shards: Arc<ShardedStorage>,
    pub inbox: Arc<Inbox>,
    /// The task's fragment; `None` for the gateway's query.
    pub fragment: Option<usize>,
    /// The local tables of which only `range` is shown.
    pub ranged: Vec<Arc<Table>>,
    pub range: KeyRange,
}

impl TaskStorage {
    /// The part of a span that is shown; `None` if that is empty.
    fn clip<'a>(&'a self, table: &Table, (start, end): KeySpan<'a>) -> Option<KeySpan<'a>> {
        if !self.is_ranged(table) {
            return Some((start, end));
        }
        let start = start.max(self.range.start.as_deref());
        let end = [end, self.range.end.as_deref()].into_iter().flatten().min();
        end.is_none_or(|end| start < Some(end)).then_some((start, end))
    }

    fn is_ranged(&self, table: &Table) -> bool {
        self.ranged.iter().any(|ranged| std::ptr::eq(&raw const **ranged, table))
    }

    fn shows(&self, table: &Table, key: &[u8]) -> bool {
        if table.is_distributed() && !table.reads_set(table.set_of(key)) {
            return false;
        }
        let KeyRange { start, end } = &self.range;
        !self.is_ranged(table)
            || start.as_deref() <= Some(key) && end.as_deref().is_none_or(|end| key < end)
    }

    fn sets(table: &Table, (start, end): KeySpan<'_>) -> impl Iterator<Item = u32> {
        table.sets_of_span(start, end).filter(|set| table.reads_set(*set))
    }

    /// Opens a scan in the order of `open`, which merges shards, or in none if `is_ordered` is false.
    fn open(
        &self,
        (table, span): (&Table, KeySpan<'_>),
        is_ordered: bool,
        open: impl Fn(&dyn Storage, KeySpan<'_>) -> Result<Box<dyn RowSource>>,
    ) -> Result<Box<dyn RowSource>> {
        let Some(span) = self.clip(table, span) else { return Ok(Box::<Concatenated>::default()) };
        let sets: Vec<u32> = Self::sets(table, span).collect();
        match sets.as_slice() {
            [set] => open(self.shards.of_set(table, *set)?, span),
            [_, ..] if is_ordered => open(&*self.shards, span),
            _ => {
                let sources = sets.iter().map(|set| open(self.shards.of_set(table, *set)?, span));
                Ok(Box::new(Concatenated { sources: sources.collect::<Result<_>>()?, at: 0 }))
            }
        }
    }
}

impl Storage for TaskStorage {
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        if self.shows(table, key) { self.shards.get(table, key) } else { Ok(None) }
    }

    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch> {
        if self.shows(table, key) {
            self.shards.get_cached(table, key)
        } else {
            Ok(Fetch::Found(None))
        }
    }

    fn prefetch(&self, table: &Table, places: &[Place]) -> Result<()> {
        self.shards.prefetch(table, places)
    }

    fn newest(&self) -> Option<&dyn Storage> {
        self.shards.newest()
    }

    fn since_view(&self) -> Option<SinceView<'_>> {
        self.shards.since_view()
    }

    fn may_be_removed(&self, table: &Table, key: &[u8]) -> bool {
        self.shards.may_be_removed(table, key)
    }

    fn is_taken(&self, table: &Table, key: &[u8], strength: LockStrength) -> bool {
        self.shards.is_taken(table, key, strength)
    }

    fn written(&self, table: &Table) -> Option<Vec<Vec<u8>>> {
        self.shards.written(table)
    }

    fn before(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        self.shards.before(table, key)
    }

    fn is_own(&self, version: Timestamp) -> bool {
        self.shards.is_own(version)
    }

    fn records_reads(&self) -> bool {
        self.shards.records_reads()
    }

    fn is_as_new_as(&self, table: &Table) -> Result<bool> {
        self.shards.is_as_new_as(table)
    }

    fn nearest(&self, table: &Table, search: VectorSearch<'_>) -> Option<Neighbours> {
        // `get` hides the candidates outside a range, as a condition would.
        self.shards.nearest(table, search)
    }

    fn size_bytes(&self, table: &Table, span: KeySpan<'_>) -> Result<u64> {
        let Some(span) = self.clip(table, span) else { return Ok(0) };
        let sets = Self::sets(table, span);
        sets.map(|set| self.shards.of_set(table, set)?.size_bytes(table, span)).sum()
    }

    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.open((table, (start, end)), true, |storage, (start, end)| {
            storage.scan(table, start, end)
        })
    }

    fn scan_unordered(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        // The gateway keeps key order, so that a query without fragments lists rows like a local one.
        let is_ordered = self.fragment.is_none();
        self.open((table, (start, end)), is_ordered, |storage, (start, end)| {
            storage.scan(table, start, end)
        })
    }

    fn scan_some(&self, table: &Table, span: KeySpan<'_>) -> Result<Box<dyn RowSource>> {
        self.open((table, span), true, |storage, span| storage.scan_some(table, span))
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.open((table, (start, end)), true, |storage, (start, end)| {
            storage.scan_back(table, start, end)
        })
    }

    fn exchange(&self) -> Option<&dyn Exchange> {
        Some(self)
    }
}

impl Exchange for TaskStorage {
    fn take(&self, fragment: u16, types: &[TypeId]) -> Result<Gathered> {
        if self.fragment.is_some() {
            return Err(Error::internal("fragments cannot be nested"));
        }
        self.inbox.take(fragment.into(), types)
    }

    fn is_starved(&self) -> bool {
        self.fragment.is_none() && self.inbox.is_starved()
    }

    fn report(&self) -> PlanReport {
        self.inbox.report.lock().clone()
    }

    fn keep_task_plan(&self, lines: Vec<String>) {
        if let Some(fragment) = self.fragment {
            super::report::keep_task_plan(&mut self.inbox.report.lock(), fragment, lines);
        }
    }
}

/// The rows of several scans, one scan after the other.
#[derive(Default)]
struct Concatenated {
    sources: Vec<Box<dyn RowSource>>,
    at: usize,
}

impl RowSource for Concatenated {
    fn skipped(&self) -> u64 {
        self.sources.iter().map(|source| source.skipped()).sum()
    }

    fn next(&mut self) -> Result<Option<ScannedRow<'_>>> {
        for source in self.sources.iter_mut().skip(self.at) {
            if let Some(row) = source.next()? {
                return Ok(Some(row));
            }
            self.at += 1;
        }
        Ok(None)
    }

    fn visit(&mut self, take: &mut dyn FnMut(&ScannedRow<'_>) -> bool) -> Result<bool> {
        for source in self.sources.iter_mut().skip(self.at) {
            if !source.visit(take)? {
                return Ok(false);
            }
            self.at += 1;
        }
        Ok(true)
    }
}
