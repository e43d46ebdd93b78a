//! A sorted run: tables with disjoint key ranges, in key order.
//!
//! It is a persistent treap. A copy shares all nodes, and a change copies only one path, so a new
//! view costs O(log n) for each changed table. Each node holds the totals of its subtree, which
//! makes sums over a range and searches by timestamp logarithmic too. Priorities are hashes of
//! file numbers, so the shape needs no source of randomness.

use std::cmp::Ordering;
use std::ops::{Add, Range};
use std::sync::Arc;

use crate::table::Table;
use crate::{Span, key};

/// The first and the last logical key of a range, both included.
pub(crate) type Bounds<'a> = (&'a [u8], &'a [u8]);

/// The sums and extremes of some tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Totals {
    pub tables: usize,
    pub bytes: u64,
    pub entries: u64,
    /// The newest timestamp.
    pub newest: u64,
    /// The lowest `Table::epoch`.
    pub epoch: u64,
}

impl Totals {
    pub const NONE: Self = Self { tables: 0, bytes: 0, entries: 0, newest: 0, epoch: u64::MAX };

    fn of(table: &Table) -> Self {
        Self {
            tables: 1,
            bytes: table.size,
            entries: table.properties.entries,
            newest: table.properties.newest,
            epoch: table.epoch,
        }
    }
}

impl Add for Totals {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            tables: self.tables + other.tables,
            bytes: self.bytes + other.bytes,
            entries: self.entries + other.entries,
            newest: self.newest.max(other.newest),
            epoch: self.epoch.min(other.epoch),
        }
    }
}

/// Tables in key order. They are addressed by position, counted from 0.
#[derive(Clone, Default)]
pub(crate) struct Run(Option<Arc<Node>>);

#[derive(Clone)]
struct Node {
    table: Arc<Table>,
    left: Run,
    right: Run,
    totals: Totals,
}

impl Node {
    fn priority(&self) -> u64 {
        key::filter_hash(&self.table.file.to_le_bytes())
    }

    fn recount(&mut self) {
        self.totals = self.left.totals() + Totals::of(&self.table) + self.right.totals();
    }

    /// Translates positions in this subtree to positions in its right child.
    fn in_right(&self, range: &Range<usize>) -> Range<usize> {
        let skipped = self.left.len() + 1;
        range.start.saturating_sub(skipped)..range.end.saturating_sub(skipped)
    }
}

impl Run {
    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |node| node.totals.tables)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub fn totals(&self) -> Totals {
        self.0.as_ref().map_or(Totals::NONE, |node| node.totals)
    }

    /// The totals of the tables at some positions.
    pub fn totals_of(&self, range: Range<usize>) -> Totals {
        let Some(node) = self.root_if_within(&range) else { return Totals::NONE };
        if range.start == 0 && range.end >= self.len() {
            return node.totals;
        }
        let is_included = range.contains(&node.left.len());
        let root_totals = if is_included { Totals::of(&node.table) } else { Totals::NONE };
        root_totals + node.right.totals_of(node.in_right(&range)) + node.left.totals_of(range)
    }

    /// The first position in `range` whose table matches. `matches` must hold for the totals of
    /// any set that includes such a table, since other subtrees are skipped.
    pub fn position(
        &self,
        range: Range<usize>,
        matches: &impl Fn(&Totals) -> bool,
    ) -> Option<usize> {
        let node = self.root_if_within(&range).filter(|node| matches(&node.totals))?;
        let root_position = node.left.len();
        node.left
            .position(range.clone(), matches)
            .or_else(|| {
                (range.contains(&root_position) && matches(&Totals::of(&node.table)))
                    .then_some(root_position)
            })
            .or_else(|| {
                Some(root_position + 1 + node.right.position(node.in_right(&range), matches)?)
            })
    }

    fn root_if_within(&self, range: &Range<usize>) -> Option<&Node> {
        self.0.as_deref().filter(|node| range.start < range.end.min(node.totals.tables))
    }

    pub fn get(&self, mut at: usize) -> Option<&Arc<Table>> {
        let mut node = self.0.as_ref()?;
        loop {
            node = match at.cmp(&node.left.len()) {
                Ordering::Equal => return Some(&node.table),
                Ordering::Less => node.left.0.as_ref()?,
                Ordering::Greater => {
                    at -= node.left.len() + 1;
                    node.right.0.as_ref()?
                }
            };
        }
    }

    /// The tables at some positions; the range may reach past the end.
    pub fn tables(&self, range: Range<usize>) -> impl Iterator<Item = &Arc<Table>> {
        range.map_while(|at| self.get(at))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.tables(0..self.len())
    }

    /// The number of leading tables for which `is_before` holds.
    pub fn partition_point(&self, is_before: impl Fn(&Table) -> bool) -> usize {
        let mut count = 0;
        let mut run = self;
        while let Some(node) = &run.0 {
            if is_before(&node.table) {
                count += node.left.len() + 1;
                run = &node.right;
            } else {
                run = &node.left;
            }
        }
        count
    }

    /// The table whose range includes a logical key.
    pub fn covering(&self, logical: &[u8]) -> Option<&Arc<Table>> {
        let mut node = self.0.as_ref()?;
        loop {
            let (first, last) = node.table.logical_bounds();
            node = if key::order(last, logical).is_lt() {
                node.right.0.as_ref()?
            } else if key::order(logical, first).is_lt() {
                node.left.0.as_ref()?
            } else {
                return Some(&node.table);
            };
        }
    }

    /// The number of tables that end before a logical key.
    pub fn count_before(&self, logical: &[u8]) -> usize {
        self.partition_point(|table| key::order(table.logical_bounds().1, logical).is_lt())
    }

    /// The positions of the tables that overlap a range.
    pub fn overlapping(&self, (first, last): Bounds<'_>) -> Range<usize> {
        let start = self.count_before(first);
        start..self.partition_point(|table| table.logical_bounds().0 <= last).max(start)
    }

    /// The totals of the tables that overlap a range.
    pub fn overlap_totals(&self, bounds: Bounds<'_>) -> Totals {
        self.totals_of(self.overlapping(bounds))
    }

    /// The positions of the tables that overlap a span.
    pub fn overlapping_span(&self, span: Span<'_>) -> Range<usize> {
        let start = span.start.map_or(0, |start| self.count_before(start));
        let begun =
            |end| self.partition_point(|table| key::order(table.logical_bounds().0, end).is_lt());
        start..span.end.map_or(self.len(), begun).max(start)
    }

    /// A run of only the tables that overlap a range, which keeps no other file alive.
    pub fn slice(&self, bounds: Bounds<'_>) -> Self {
        let range = self.overlapping(bounds);
        self.clone().split(range.end).0.split(range.start).1
    }

    /// Adds a table, which must overlap no other.
    pub fn insert(&mut self, table: Arc<Table>) {
        let place = self.overlapping(table.logical_bounds());
        assert!(place.is_empty(), "table {} overlaps another of its level", table.file);
        let (before, after) = std::mem::take(self).split(place.start);
        let totals = Totals::of(&table);
        let node = Node { table, left: Self(None), right: Self(None), totals };
        *self = before.join(Self(Some(Arc::new(node)))).join(after);
    }

    /// Removes a table, which must be present.
    pub fn remove(&mut self, table: &Table) {
        let at = self.count_before(table.logical_bounds().0);
        assert_eq!(
            self.get(at).map(|stored| stored.file),
            Some(table.file),
            "a removed table is absent"
        );
        let (before, rest) = std::mem::take(self).split(at);
        *self = before.join(rest.split(1).1);
    }

    /// Splits into the first `count` tables and the rest.
    fn split(self, count: usize) -> (Self, Self) {
        let Some(mut root) = self.0 else { return (Self(None), Self(None)) };
        let node = Arc::make_mut(&mut root);
        if let Some(count) = count.checked_sub(node.left.len() + 1) {
            let (kept, rest) = std::mem::take(&mut node.right).split(count);
            node.right = kept;
            node.recount();
            (Self(Some(root)), rest)
        } else {
            let (first, kept) = std::mem::take(&mut node.left).split(count);
            node.left = kept;
            node.recount();
            (first, Self(Some(root)))
        }
    }

    /// Appends a run of larger keys.
    fn join(self, after: Self) -> Self {
        match (self.0, after.0) {
            (None, root) | (root, None) => Self(root),
            (Some(mut root), Some(after)) if root.priority() >= after.priority() => {
                let node = Arc::make_mut(&mut root);
                node.right = std::mem::take(&mut node.right).join(Self(Some(after)));
                node.recount();
                Self(Some(root))
            }
            (before, Some(mut root)) => {
                let node = Arc::make_mut(&mut root);
                node.left = Self(before).join(std::mem::take(&mut node.left));
                node.recount();
                Self(Some(root))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Map, Random, SeededRandom};

    use super::*;
    use crate::table::TableStore;

    #[test]
    fn a_run_answers_as_a_sorted_list_and_its_copies_do_not_change() {
        let store = TableStore::simulated();
        let mut random = SeededRandom::new(1);
        let mut run = Run::default();
        let mut model: Map<u64, Arc<Table>> = Map::new();
        for file in 0..2_000 {
            let (copy, totals) = (run.clone(), run.totals());
            let first = random.below(100) * 10;
            if let Some(table) = model.remove(&first) {
                run.remove(&table);
            } else {
                let table = Table::without_file(&store, file, first..=first + 5, file);
                model.insert(first, table.clone());
                run.insert(table);
            }
            assert_eq!(
                copy.iter().fold(Totals::NONE, |sum, table| sum + Totals::of(table)),
                totals
            );

            let low = random.below(1_000);
            let keys = [low, low + random.below(300)].map(u64::to_be_bytes);
            let bounds = (&keys[0][..], &keys[1][..]);
            let wanted = || model.values().filter(|table| table.overlaps(bounds.0, bounds.1));
            assert!(
                run.slice(bounds)
                    .iter()
                    .map(|table| table.file)
                    .eq(wanted().map(|table| table.file))
            );
            let sum = wanted().fold(Totals::NONE, |sum, table| sum + Totals::of(table));
            assert_eq!(run.overlap_totals(bounds), sum);

            let file_of = |table: Option<&Arc<Table>>| table.map(|table| table.file);
            let covering = wanted().find(|table| table.overlaps(bounds.0, bounds.0));
            assert_eq!(file_of(run.covering(bounds.0)), file_of(covering));
            let recent = run.position(run.overlapping(bounds), &|table| table.newest + 30 > file);
            let first_recent = wanted().find(|table| table.properties.newest + 30 > file);
            assert_eq!(file_of(recent.and_then(|at| run.get(at))), file_of(first_recent));
        }
    }

    #[test]
    fn a_run_is_shallow_and_a_change_copies_only_a_path() {
        fn depth(run: &Run) -> usize {
            run.0.as_ref().map_or(0, |node| 1 + depth(&node.left).max(depth(&node.right)))
        }
        fn unshared(run: &Run) -> usize {
            let node = run.0.as_ref().filter(|node| Arc::strong_count(node) == 1);
            node.map_or(0, |node| 1 + unshared(&node.left) + unshared(&node.right))
        }
        let store = TableStore::simulated();
        let mut run = Run::default();
        for file in 0..1 << 14 {
            run.insert(Table::without_file(&store, file, file..=file, 1));
        }
        let mut changed = run.clone();
        changed.remove(run.get(5_000).unwrap());
        assert!(depth(&run) <= 3 * 14, "{}", depth(&run));
        assert!(unshared(&changed) <= 3 * 14, "{}", unshared(&changed));
    }
}
