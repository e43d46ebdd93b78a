//! The view that reads use: the memtables, and sorted runs of tables by keyspace and level.
//! Each change creates a new view, and readers keep the one that they loaded.
//!
//! A level below level 0 is one run. The tables of level 0 may overlap, and are stacked into
//! *sublevels*: each lies just above the older tables that it overlaps. A read thus consults one
//! table for each sublevel, however finely flushes are split.

mod aside;
mod run;

use std::sync::Arc;

pub(crate) use aside::{ASIDE, AsideTable};
pub(crate) use run::{Bounds, Run, Totals};

use crate::memtable::Memtable;
use crate::table::Table;

/// Level 0 and six below it. With the defaults, level 1 comes into use at 625 GiB.
pub(crate) const LEVELS: usize = 7;
pub(crate) const LAST_LEVEL: usize = LEVELS - 1;

/// The tables of one keyspace.
#[derive(Clone, Default)]
pub(crate) struct Levels {
    /// Level 0, oldest first.
    sublevels: Vec<Run>,
    /// The levels from 1 on.
    deeper: [Run; LAST_LEVEL],
    /// The tables that belong to no level, and so to none of the runs.
    pub aside: Vec<AsideTable>,
}

/// Tables that leave and enter a keyspace, with their levels.
#[derive(Default)]
pub(crate) struct LevelEdit {
    pub removed: Vec<(usize, Arc<Table>)>,
    pub added: Vec<(usize, Arc<Table>)>,
    pub set_aside: Vec<AsideTable>,
}

impl Levels {
    /// The sublevels of level 0, oldest first.
    pub fn sublevels(&self) -> &[Run] {
        &self.sublevels
    }

    pub fn level0(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.sublevels.iter().flat_map(Run::iter)
    }

    /// The tables of a level below level 0.
    pub fn run(&self, level: usize) -> &Run {
        &self.deeper[level - 1]
    }

    /// All runs that have tables, newest first, with their levels.
    pub fn runs(&self) -> impl Iterator<Item = (usize, &Run)> {
        let deeper = (1..LEVELS).zip(&self.deeper).filter(|(_, run)| !run.is_empty());
        self.sublevels.iter().rev().map(|run| (0, run)).chain(deeper)
    }

    pub fn totals(&self, level: usize) -> Totals {
        match level {
            0 => self.sublevels.iter().fold(Totals::NONE, |sum, run| sum + run.totals()),
            _ => self.run(level).totals(),
        }
    }

    pub fn apply(&mut self, edit: &LevelEdit) {
        let mut level0: Option<Vec<Arc<Table>>> = None;
        for (level, table) in &edit.removed {
            if *level == 0 {
                let tables = level0.get_or_insert_with(|| self.level0().cloned().collect());
                tables.retain(|other| other.file != table.file);
            } else if *level == ASIDE {
                self.aside.retain(|aside| aside.table.file != table.file);
            } else {
                self.deeper[level - 1].remove(table);
            }
        }
        for (level, table) in &edit.added {
            if *level == 0 {
                level0.get_or_insert_with(|| self.level0().cloned().collect()).push(table.clone());
            } else {
                self.deeper[level - 1].insert(table.clone());
            }
        }
        self.aside.extend_from_slice(&edit.set_aside);
        if let Some(tables) = level0 {
            self.sublevels = stack(tables);
        }
    }
}

/// Stacks the tables of one level into runs, oldest first.
pub(crate) fn stack(mut tables: Vec<Arc<Table>>) -> Vec<Run> {
    // Memtables are flushed in order, so a larger number is newer.
    tables.sort_by_key(|table| table.file);
    let mut runs: Vec<Run> = Vec::new();
    for table in tables {
        let under =
            runs.iter().rposition(|run| !run.overlapping(table.logical_bounds()).is_empty());
        let sublevel = under.map_or(0, |under| under + 1);
        if sublevel == runs.len() {
            runs.push(Run::default());
        }
        runs[sublevel].insert(table);
    }
    runs
}

/// The memtables and tables at one moment.
#[derive(Clone)]
pub(crate) struct View {
    pub active: Arc<Memtable>,
    /// The memtables that wait for a flush, newest first.
    pub frozen: Vec<Arc<Memtable>>,
    /// The tables of each keyspace, in the order of the options.
    pub levels: Arc<Vec<Levels>>,
}

impl View {
    /// Memtables, newest first.
    pub fn memtables(&self) -> impl Iterator<Item = &Arc<Memtable>> {
        std::iter::once(&self.active).chain(&self.frozen)
    }
}
