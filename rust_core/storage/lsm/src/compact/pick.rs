//! Chooses the next compaction. It does no I/O.
//!
//! In order of priority:
//!
//! 1. Tables that hold only unwanted data, since dropping them takes no work and no free space.
//! 2. The tables of a purge, since a replica may be waiting for it.
//! 3. Levels over their target (`shape.rs`).
//! 4. Tables with much garbage (`reclaim.rs`), if their keyspace has no other compaction.
//!
//! In case 3, an overfull next level should drain first, so a level's score is divided by that level's score.
//! Level 0 gives its deepest stack of tables, and any other level the table with the least overlap below,
//! relative to its size.
//!
//! A search examines only a window of each level, and the next search continues behind it. So a
//! choice costs about the same for any number of tables, and garbage in a large level is found
//! within several calls.

use std::cmp::Reverse;
use std::sync::Arc;

use phantom_base::Map;

use super::choice::{Choice, Claims};
use super::filter::Garbage;
use super::inputs::Layout;
use super::reclaim::{Candidate, Reclaimer};
use super::shape::{FULL, Shape, level0_depth, level0_target, pressure};
use crate::EngineOptions;
use crate::table::Table;
use crate::version::{LAST_LEVEL, Levels, Run};

/// The most tables of a level that one search examines.
const WINDOW_TABLES: usize = 64;
/// From this pressure on, level 0 goes first even if the base level is overfull.
const URGENT_PRESSURE: u64 = 500;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Search {
    Unwanted,
    LeastOverlap,
    Garbage,
}

/// The positions at which searches continue.
#[derive(Default)]
pub(crate) struct Picker {
    /// By kind of search, keyspace and level.
    positions: Map<(Search, usize, usize), usize>,
    /// The tables in all windows so far.
    pub examined: u64,
}

impl Picker {
    /// Chooses a compaction that may run beside those of `claims`. `oldest` is the lowest boundary
    /// (`filter.rs`), and `garbage` has the collection settings by keyspace.
    pub fn pick(
        &mut self,
        levels: &[Levels],
        options: &EngineOptions,
        claims: &Claims,
        garbage: &Map<usize, Garbage>,
        oldest: u64,
    ) -> Option<Choice> {
        let layout = |(keyspace, levels)| Layout {
            keyspace,
            levels,
            shape: Shape::of(levels, options),
            options,
            claims,
        };
        let layouts: Vec<_> = levels.iter().enumerate().map(layout).collect();
        let no_garbage = Garbage::default();
        let reclaimers = || {
            layouts.iter().map(|layout| {
                let garbage = garbage.get(&layout.keyspace).unwrap_or(&no_garbage);
                Reclaimer { layout, garbage, oldest }
            })
        };

        reclaimers()
            .find_map(|reclaimer| {
                self.sweep(Search::Unwanted, reclaimer.layout, |table| reclaimer.unwanted(table))
            })
            .or_else(|| {
                reclaimers().find_map(|reclaimer| reclaimer.aside().or_else(|| reclaimer.purge()))
            })
            .or_else(|| self.by_size(&layouts))
            .or_else(|| {
                let is_idle = |reclaimer: &Reclaimer<'_>| {
                    claims.running(reclaimer.layout.keyspace).count() == 0
                };
                reclaimers().filter(is_idle).find_map(|reclaimer| {
                    let of_table = |table: Candidate<'_>| reclaimer.wasteful(table);
                    reclaimer
                        .old_level0()
                        .or_else(|| self.sweep(Search::Garbage, reclaimer.layout, of_table))
                })
            })
    }

    /// The next window of a run. Level 0 is bounded, and is examined whole.
    fn window<'a>(
        &mut self,
        search: Search,
        keyspace: usize,
        level: usize,
        run: &'a Run,
    ) -> impl Iterator<Item = Candidate<'a>> + use<'a> {
        let mut window = 0..run.len();
        if level > 0 && run.len() > WINDOW_TABLES {
            let position = self.positions.entry((search, keyspace, level)).or_default();
            window = *position..*position + WINDOW_TABLES;
            *position = window.end % run.len();
        }
        self.examined += window.len() as u64;
        let positions = window.map(|at| at % run.len());
        positions.filter_map(move |at| Some(Candidate { level, run, at, table: run.get(at)? }))
    }

    /// The first compaction that `choose` proposes for a table in the next windows.
    fn sweep(
        &mut self,
        search: Search,
        layout: &Layout<'_>,
        choose: impl Fn(Candidate<'_>) -> Option<Choice>,
    ) -> Option<Choice> {
        layout.levels.runs().find_map(|(level, run)| {
            let mut window = self.window(search, layout.keyspace, level, run);
            let (at, choice) = window
                .find_map(|candidate| Some((candidate.at, layout.allowed(choose(candidate)?)?)))?;
            // Tables with garbage tend to be adjacent, so the next search starts here.
            self.positions.insert((search, layout.keyspace, level), at);
            Some(choice)
        })
    }

    fn by_size(&mut self, layouts: &[Layout<'_>]) -> Option<Choice> {
        let mut due = Vec::new();
        for layout in layouts {
            for level in (0..LAST_LEVEL).filter(|level| score(layout, *level) >= FULL) {
                due.push((layout, level));
            }
        }
        due.sort_by_cached_key(|(layout, level)| Reverse(priority(layout, *level)));
        due.into_iter().find_map(|(layout, level)| match level {
            0 => from_level0(layout),
            _ => self.least_overlap(layout, level),
        })
    }

    fn least_overlap(&mut self, layout: &Layout<'_>, level: usize) -> Option<Choice> {
        let run = layout.levels.run(level);
        let next = layout.levels.run(layout.shape.base.max(level + 1));
        let window = self.window(Search::LeastOverlap, layout.keyspace, level, run);
        let mut tables: Vec<_> = window.map(|candidate| candidate.table).collect();
        tables.sort_by_cached_key(|table| {
            let overlap = next.overlap_totals(table.logical_bounds()).bytes;
            (overlap.saturating_mul(FULL) / table.size.max(1), table.file)
        });
        tables.into_iter().find_map(|table| layout.allowed(layout.push_down(level, table)))
    }
}

/// A level's size relative to its target. Below level 0, tables on their way down do not count.
fn score(layout: &Layout<'_>, level: usize) -> u64 {
    if level == 0 {
        return level0_depth(layout.levels, layout.options) as u64 * FULL
            / level0_target(layout.levels, layout.options) as u64;
    }
    let running = layout.claims.running(layout.keyspace);
    let downward = running.filter(|choice| choice.from == level && choice.to > level);
    let leaving: u64 = downward.flat_map(|choice| &choice.upper).map(|table| table.size).sum();
    layout.shape.score(level, layout.levels.totals(level).bytes.saturating_sub(leaving))
}

fn priority(layout: &Layout<'_>, level: usize) -> u64 {
    if level == 0 && pressure(layout.levels, layout.options) >= URGENT_PRESSURE {
        return u64::MAX / 2 + score(layout, 0);
    }
    let next = score(layout, layout.shape.base.max(level + 1));
    score(layout, level).saturating_mul(FULL) / next.max(FULL)
}

fn from_level0(layout: &Layout<'_>) -> Option<Choice> {
    if let Some(moved) = layout.move_from_level0() {
        return Some(moved);
    }

    // Without a deep stack, the level is due because of its many tables or bytes.
    let sublevels = layout.levels.sublevels();
    if sublevels.len() < layout.options.l0_compact {
        return layout.allowed(layout.all_of_level0()?);
    }

    let deep = sublevels.iter().skip(layout.options.l0_compact - 1).rev();
    let tops = deep.flat_map(Run::iter).filter(|table| layout.claims.is_free(table));
    tops.take(WINDOW_TABLES).find_map(|top| stack_under(layout, top))
}

/// The merge of a table of level 0 with all beneath it, and with the other tables of that range,
/// since their part of the output level is rewritten anyway.
fn stack_under(layout: &Layout<'_>, top: &Arc<Table>) -> Option<Choice> {
    let narrow = layout.allowed(layout.rewrite(0, top))?;
    let wide = layout.level0_within(narrow.bounds()).filter(|wide| wide.to == narrow.to);
    wide.and_then(|wide| layout.allowed(wide)).or(Some(narrow))
}
