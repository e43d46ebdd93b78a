//! Proposes compactions that free space, whether or not a level is too large.
//!
//! A table is rewritten if a quarter of it is unwanted or collectable, and merged down if its old
//! versions may shadow a quarter of the entries beneath it. Small neighbours, which ingestion
//! leaves behind, are joined.

use std::sync::Arc;

use super::choice::{Action, Choice, bounds_of};
use super::filter::Garbage;
use super::inputs::Layout;
use crate::table::{Access, Table};
use crate::version::{ASIDE, AsideTable, Bounds, LEVELS, Run};
use crate::{Keyspace, Span};

/// Small tables are joined once this many are neighbours.
const JOINED_MIN: usize = 8;
/// A level with more tables than this joins small tables without waiting for a load to end.
const TABLES_MANY: usize = 512;
/// The most tables that one edit deletes.
const DELETED_MAX: usize = 64;

/// A table that a search examines, and its place.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub level: usize,
    pub run: &'a Run,
    pub at: usize,
    pub table: &'a Arc<Table>,
}

/// One keyspace with its collection settings.
pub(super) struct Reclaimer<'a> {
    pub layout: &'a Layout<'a>,
    pub garbage: &'a Garbage,
    /// The sequence number of the oldest snapshot.
    pub oldest: u64,
}

impl Reclaimer<'_> {
    /// Deletes the tables from this one on that hold only unwanted or expired data.
    pub fn unwanted(&self, first: Candidate<'_>) -> Option<Choice> {
        self.delete(first, |table| self.is_unwanted(table))
    }

    fn is_unwanted(&self, table: &Table) -> bool {
        let Garbage { unwanted, expired, .. } = self.garbage;
        self.is_visible_to_all_snapshots(table)
            && (unwanted.has_all_of(table) || expired.has_all_of(table))
    }

    /// Purges spans of a table that is set aside, or deletes such a table if none of its data is needed.
    pub fn aside(&self) -> Option<Choice> {
        self.layout.levels.aside.iter().find_map(|aside| {
            let action = self.action_for(aside)?;
            self.layout.allowed(self.layout.in_place(ASIDE, vec![aside.table.clone()], action))
        })
    }

    fn action_for(&self, aside: &AsideTable) -> Option<Action> {
        if self.is_unwanted(&aside.table) || aside.gaps_within(Span::default()).next().is_none() {
            return Some(Action::Delete);
        }
        let dropped = self
            .garbage
            .unwanted
            .settled_in(&aside.table)
            .filter(|_| self.is_visible_to_all_snapshots(&aside.table));
        let spans = self.garbage.purged.iter().map(|purged| &purged.span).chain(dropped);
        let mut spans = spans.filter(|span| aside.awaits_purge(span)).peekable();
        spans.peek()?;
        Some(Action::SetAside(aside.without(spans).purged))
    }

    /// Deletes tables that lie within a purged span, or else rewrites one that reaches into it.
    pub fn purge(&self) -> Option<Choice> {
        let layout = self.layout;
        let mut rewrite = None;
        for purged in &self.garbage.purged {
            for (level, run) in layout.levels.runs() {
                for (at, table) in purged.tables_of(run) {
                    let first = Candidate { level, run, at, table };
                    let delete = self.delete(first, |table| purged.has_all_of(table));
                    if let Some(choice) = delete.and_then(|choice| layout.allowed(choice)) {
                        return Some(choice);
                    }
                    rewrite = rewrite.or_else(|| layout.allowed(layout.rewrite(level, table)));
                }
            }
        }
        rewrite
    }

    /// Merges level 0 down if its old entries are a quarter as many as those they may shadow.
    ///
    /// This counts entries, not bytes, because tombstones are too small to fill a level.
    pub fn old_level0(&self) -> Option<Choice> {
        let levels = self.layout.levels;
        let old_tables = levels
            .level0()
            .filter(|table| self.is_visible_to_all_snapshots(table) && self.is_old(table));
        let old: u64 = old_tables.map(|table| table.properties.entries).sum();
        if old == 0 {
            return None;
        }
        let beneath = self.entries_beneath(0, bounds_of(levels.level0()));
        if old * 4 < levels.totals(0).entries - old + beneath {
            return None;
        }
        self.layout.move_from_level0().or_else(|| self.layout.allowed(self.layout.all_of_level0()?))
    }

    /// Proposes a compaction of a table that wastes space.
    pub fn wasteful(&self, candidate: Candidate<'_>) -> Option<Choice> {
        let Candidate { level, table, .. } = candidate;
        // After a cancelled bulk write, nothing else would touch a table that is not written again.
        if self.garbage.has_voided(table) {
            return Some(self.layout.rewrite(level, table));
        }
        let of_garbage =
            || self.partly_unwanted(level, table).or_else(|| self.shadowing(level, table));
        self.is_visible_to_all_snapshots(table)
            .then(of_garbage)
            .flatten()
            .or_else(|| self.small_neighbours(candidate))
    }

    fn partly_unwanted(&self, level: usize, table: &Arc<Table>) -> Option<Choice> {
        let Garbage { unwanted, expired, .. } = self.garbage;
        let spans = unwanted.settled_in(table).chain(expired.settled_in(table));
        let spans: Vec<_> = spans.cloned().collect();
        match table.whole_blocks_within(&spans, Access::CachedOnly) {
            Ok(Some(bytes)) => (bytes * 4 >= table.size).then(|| self.layout.rewrite(level, table)),
            _ => Some(self.layout.in_place(level, vec![table.clone()], Action::Measure(spans))),
        }
    }

    /// Compacts a table below level 0 whose versions shadow many entries in the same table, or many beneath
    /// it. Data only moves down, so this terminates.
    fn shadowing(&self, level: usize, table: &Arc<Table>) -> Option<Choice> {
        let properties = &table.properties;
        if level == 0 {
            return None;
        }
        if properties.superseded * 4 >= properties.entries
            && self.is_collected(table, properties.superseded_by)
        {
            return Some(self.layout.rewrite(level, table));
        }
        let beneath = self.entries_beneath(level, table.logical_bounds());
        let is_due = (1..=properties.entries * 4).contains(&beneath) && self.is_old(table);
        is_due.then(|| self.layout.push_down(level, table))
    }

    /// Joins small tables below level 0. While there are few tables it waits until they are old, so
    /// that it does not slow their load down.
    fn small_neighbours(&self, first: Candidate<'_>) -> Option<Choice> {
        let upper = self.consecutive_tables(first, JOINED_MIN, |table| {
            first.level > 0
                && table.size < self.layout.options.table_bytes / 4
                && (first.run.len() > TABLES_MANY || self.is_old(table))
        });
        let is_due =
            upper.len() == JOINED_MIN && !self.layout.is_wide(first.level, bounds_of(&upper));
        is_due.then(|| self.layout.in_place(first.level, upper, Action::Merge))
    }

    fn delete(&self, first: Candidate<'_>, is_garbage: impl Fn(&Table) -> bool) -> Option<Choice> {
        let upper = self.consecutive_tables(first, DELETED_MAX, is_garbage);
        (!upper.is_empty()).then(|| self.layout.in_place(first.level, upper, Action::Delete))
    }

    /// Up to `most` consecutive tables that match, and that no compaction has taken.
    fn consecutive_tables(
        &self,
        first: Candidate<'_>,
        most: usize,
        matches: impl Fn(&Table) -> bool,
    ) -> Vec<Arc<Table>> {
        let tables = first.run.tables(first.at..first.at + most);
        tables
            .take_while(|table| matches(table) && !self.layout.claims.is_busy(table))
            .cloned()
            .collect()
    }

    fn entries_beneath(&self, level: usize, bounds: Bounds<'_>) -> u64 {
        (level + 1..LEVELS)
            .map(|lower| self.layout.levels.run(lower).overlap_totals(bounds).entries)
            .sum()
    }

    /// Whether all snapshots see a table's writes. If they do not, compacting the table for its garbage could
    /// rewrite it repeatedly without freeing anything.
    fn is_visible_to_all_snapshots(&self, table: &Table) -> bool {
        table.max_seq() <= self.oldest
    }

    fn is_old(&self, table: &Table) -> bool {
        let is_of_pieces =
            self.layout.options.keyspaces[self.layout.keyspace].id == Keyspace::PIECES;
        is_of_pieces && table.may_have_deletes || self.is_collected(table, table.properties.newest)
    }

    /// Whether one rule, or several adjacent ones, collect a table's whole key range up to `up_to`.
    fn is_collected(&self, table: &Table, up_to: u64) -> bool {
        let (mut from, last) = table.logical_bounds();
        // The rules are sorted, so one pass finds a chain of them.
        for rule in self.garbage.rules.iter().filter(|rule| rule.below >= up_to) {
            match rule.end.as_deref() {
                _ if !rule.covers(from) => {}
                Some(end) if end <= last => from = end,
                _ => return true,
            }
        }
        false
    }
}
