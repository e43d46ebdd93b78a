//! Grows a chosen table into a compaction: the tables that must go with it, and their output level.

use std::sync::Arc;

use phantom_base::mutant;

use super::choice::{Action, Choice, Claims, bounds_of};
use super::cuts::flushed_bytes_min;
use super::shape::{GROWTH_MAX, Shape};
use crate::EngineOptions;
use crate::table::Table;
use crate::version::{Bounds, LAST_LEVEL, Levels};

/// The most neighbours that join the merge of a table below level 0.
const NEIGHBOURS_MAX: usize = 64;

/// One keyspace, at the moment of a choice.
pub(crate) struct Layout<'a> {
    pub keyspace: usize,
    pub levels: &'a Levels,
    pub shape: Shape,
    pub options: &'a EngineOptions,
    pub claims: &'a Claims,
}

impl Layout<'_> {
    /// A compaction of neighbouring tables within their level.
    pub fn in_place(&self, level: usize, upper: Vec<Arc<Table>>, action: Action) -> Choice {
        Choice { keyspace: self.keyspace, from: level, to: level, upper, lower: Vec::new(), action }
    }

    /// A compaction that passes a table through the filter.
    pub fn rewrite(&self, level: usize, table: &Arc<Table>) -> Choice {
        match level {
            // File numbers order level 0, so none of its tables can be rewritten in place.
            0 => self.merge_down(0, self.with_older(table)),
            _ => self.in_place(level, vec![table.clone()], Action::Merge),
        }
    }

    /// Merges tables into the next level. Levels above the base level are skipped if they have
    /// nothing in the range.
    pub fn merge_down(&self, from: usize, upper: Vec<Arc<Table>>) -> Choice {
        let bounds = bounds_of(&upper);
        let is_in_the_way = |level: &usize| !self.levels.run(*level).overlapping(bounds).is_empty();
        let deepest = self.shape.base.max(from + 1);
        let to = (from + 1..deepest).find(is_in_the_way).unwrap_or(deepest);
        let run = self.levels.run(to);
        let lower = run.tables(run.overlapping(bounds)).cloned().collect();
        Choice { keyspace: self.keyspace, from, to, upper, lower, action: Action::Merge }
    }

    /// Moves a table down if nothing is in its way, and merges it otherwise. A table of level 0
    /// must be in the lowest sublevel.
    pub fn push_down(&self, from: usize, table: &Arc<Table>) -> Choice {
        let mut choice = self.merge_down(from, vec![table.clone()]);
        // Small flushed tables would pile up, and only a merge drops tombstones.
        let needs_merge =
            from == 0 && (table.may_have_deletes || table.size < flushed_bytes_min(self.options));
        if choice.lower.is_empty() && !needs_merge && !self.is_wide(choice.to, choice.bounds()) {
            choice.action = Action::Move;
        } else if from > 0 {
            return self.with_neighbours(&choice).unwrap_or(choice);
        }
        choice
    }

    /// Adds the tables of the upper level that lie within a merge's range. Each would otherwise
    /// rewrite the same lower table again.
    fn with_neighbours(&self, narrow: &Choice) -> Option<Choice> {
        let (first, last) = narrow.bounds();
        let run = self.levels.run(narrow.from);
        let mut upper = narrow.upper.clone();
        let mut room_bytes = self.options.table_bytes.saturating_mul(2);
        for table in run.tables(run.overlapping((first, last))).take(NEIGHBOURS_MAX) {
            let (from, to) = table.logical_bounds();
            let is_inside = first <= from && to <= last;
            if is_inside && table.size <= room_bytes && table.file != upper[0].file {
                room_bytes -= table.size;
                upper.push(table.clone());
            }
        }
        self.allowed(self.merge_down(narrow.from, upper))
    }

    /// The move of a table of level 0 that overlaps nothing, as those of appended keys do.
    pub fn move_from_level0(&self) -> Option<Choice> {
        let (lowest, newer) = self.levels.sublevels().split_first()?;
        lowest
            .iter()
            .filter(|table| {
                newer.iter().all(|run| run.overlapping(table.logical_bounds()).is_empty())
            })
            .map(|table| self.push_down(0, table))
            .find(|choice| choice.action == Action::Move && self.claims.allow(choice))
    }

    /// Whether a table with these bounds would make a later compaction from its level too large.
    pub fn is_wide(&self, level: usize, bounds: Bounds<'_>) -> bool {
        let limit = self.shape.table_bytes(level + 1, self.options).saturating_mul(GROWTH_MAX);
        level < LAST_LEVEL && self.levels.run(level + 1).overlap_totals(bounds).bytes > limit
    }

    /// A table of level 0, with the older tables that it overlaps directly or transitively. None of the older
    /// tables may stay above it.
    pub fn with_older(&self, table: &Arc<Table>) -> Vec<Arc<Table>> {
        let mut tables = vec![table.clone()];
        if mutant!("older_table_stays_in_level_0") {
            return tables;
        }
        let first = table.logical_bounds().0;
        let downward = self.levels.sublevels().iter().rev();
        let from_own = downward.skip_while(|run| {
            run.covering(first).is_none_or(|covering| covering.file != table.file)
        });
        for run in from_own.skip(1) {
            let overlapped = run.overlapping(bounds_of(&tables));
            tables.extend(run.tables(overlapped).cloned());
        }
        tables
    }

    /// The merge of all free tables of level 0 that lie within a range and above no table that stays.
    pub fn level0_within(&self, (first, last): Bounds<'_>) -> Option<Choice> {
        let mut taken = Vec::new();
        let mut staying: Vec<&Arc<Table>> = Vec::new();
        for run in self.levels.sublevels() {
            for table in run.tables(run.overlapping((first, last))) {
                let (from, to) = table.logical_bounds();
                let is_inside = first <= from && to <= last;
                let is_above_staying = staying.iter().any(|older| older.overlaps(from, to));
                if is_inside && !is_above_staying && self.claims.is_free(table) {
                    taken.push(table.clone());
                } else {
                    staying.push(table);
                }
            }
        }
        (!taken.is_empty()).then(|| self.merge_down(0, taken))
    }

    /// The merge of all of level 0, as far as it is free.
    pub fn all_of_level0(&self) -> Option<Choice> {
        self.levels.level0().next()?;
        self.level0_within(bounds_of(self.levels.level0()))
    }

    /// Returns the compaction if it may start now.
    pub fn allowed(&self, choice: Choice) -> Option<Choice> {
        self.claims.allow(&choice).then_some(choice)
    }
}
