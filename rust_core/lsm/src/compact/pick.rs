//! Which tables to compact next: a function from the shape of the levels to a choice.
//!
//! Leveled: level 0 is due by its number of tables, a deeper one by its bytes; the keyspace and level
//! with the highest score goes first. Of a level the table is chosen that drags the fewest bytes of
//! the next one along. A table that nobody wants goes before all that, for it takes no work and no room.
//!
//! When nothing is due by size, space is: a table that is a quarter garbage, unwanted or old by the collection
//! timestamps, and one whose old versions may hide a quarter of what lies under it. One compaction a keyspace at a
//! time.

use std::slice::from_ref;
use std::sync::Arc;

use phantom_base::Set;

use super::filter::{Garbage, GcRule};
use super::unwanted::Unwanted;
use crate::table::Table;
use crate::version::{LEVELS, Levels};

/// The inputs of a compaction and where its output goes.
#[derive(Clone)]
pub(crate) struct Choice {
    /// The keyspace's place in the options.
    pub keyspace: usize,
    pub from: usize,
    pub to: usize,
    /// Tables of `from`, then those of `to` that they overlap.
    pub upper: Vec<Arc<Table>>,
    pub lower: Vec<Arc<Table>>,
    /// Nobody wants what the tables have: they go unread.
    pub is_unwanted: bool,
}

/// The sizes that make a level due.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Targets {
    pub l0_tables: usize,
    /// Bytes of level 1; ten times as many for each level below.
    pub level_bytes: u64,
}

impl Choice {
    /// Whether the tables can go down as they are.
    pub fn is_trivial(&self) -> bool {
        !self.is_unwanted
            && self.from > 0
            && self.to > self.from
            && self.lower.is_empty()
            && self.upper.len() == 1
    }

    pub fn inputs(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.upper.iter().chain(&self.lower)
    }
}

/// Chooses; `busy` are keyspaces at work, `refused` tables that are damaged. `oldest` is the lowest
/// boundary (filter.rs), `garbage` what may go of a keyspace.
pub(crate) fn pick(
    levels: &[Levels],
    targets: Targets,
    busy: &Set<usize>,
    refused: &Set<u64>,
    oldest: u64,
    garbage: impl Fn(usize) -> Garbage,
) -> Option<Choice> {
    let mut due: Vec<(u64, usize, usize)> = Vec::new();
    for (keyspace, levels) in levels.iter().enumerate().filter(|(i, _)| !busy.contains(i)) {
        for level in 0..LEVELS - 1 {
            let score = score(levels, level, targets);
            if score >= 1_000 {
                due.push((score, keyspace, level));
            }
        }
    }
    due.sort_by_key(|(score, keyspace, level)| (std::cmp::Reverse(*score), *keyspace, *level));
    let by_size =
        due.iter().filter_map(|(_, keyspace, level)| choose(&levels[*keyspace], *keyspace, *level));
    let idle = || levels.iter().enumerate().filter(|(i, _)| !busy.contains(i));
    let unread = idle().filter_map(|(keyspace, levels)| {
        let Garbage { unwanted, expired, .. } = garbage(keyspace);
        let is_nobodys = |table: &Table| unwanted.has_all_of(table) || expired.has_all_of(table);
        let (level, table) = seen(levels, oldest).find(|(_, table)| is_nobodys(table))?;
        Some(alone(keyspace, level, table, true))
    });
    let by_garbage = idle().filter_map(|(keyspace, levels)| {
        let Garbage { rules, unwanted, expired, .. } = garbage(keyspace);
        let of = |gone| dropped(levels, keyspace, oldest, gone);
        of(&unwanted)
            .or_else(|| of(&expired))
            .or_else(|| superseded(levels, keyspace, oldest, &rules))
            .or_else(|| hiding(levels, keyspace, oldest, &rules))
    });
    let is_sound = |choice: &Choice| !choice.inputs().any(|t| refused.contains(&t.file));
    unread.chain(by_size).chain(by_garbage).find(is_sound)
}

/// How due a level is, in thousandths.
fn score(levels: &Levels, level: usize, targets: Targets) -> u64 {
    if level == 0 {
        return (levels.tables(0).len() * 1_000 / targets.l0_tables.max(1)) as u64;
    }
    let target = targets.level_bytes.saturating_mul(10u64.pow(level as u32 - 1)).max(1);
    levels.bytes(level).saturating_mul(1_000) / target
}

fn choose(levels: &Levels, keyspace: usize, from: usize) -> Option<Choice> {
    if from == 0 {
        return Some(down(levels, keyspace, 0, levels.tables(0)));
    }
    let cost = |table: &&Arc<Table>| {
        let dragged = overlapped(levels, from + 1, from_ref(table)).iter().map(|t| t.size);
        (dragged.sum::<u64>().saturating_mul(1_000) / table.size.max(1), table.file)
    };
    let table = levels.tables(from).iter().min_by_key(cost)?;
    Some(down(levels, keyspace, from, from_ref(table)))
}

/// A table below level 0 of which a quarter can go.
fn superseded(levels: &Levels, keyspace: usize, oldest: u64, rules: &[GcRule]) -> Option<Choice> {
    let (level, table) = seen(levels, oldest).find(|(level, table)| {
        let properties = &table.properties;
        *level > 0
            && properties.superseded * 4 >= properties.entries
            && is_collected(rules, table, properties.superseded_by)
    })?;
    Some(alone(keyspace, level, table, false))
}

/// Tables of old versions, a quarter as many as lie under them: they go down to what they may hide. Entries are
/// counted and not bytes, for tombstones are too small to fill a level. Nothing comes up again, so this ends.
fn hiding(levels: &Levels, keyspace: usize, oldest: u64, rules: &[GcRule]) -> Option<Choice> {
    let entries = |tables: &[Arc<Table>]| tables.iter().map(|t| t.properties.entries).sum::<u64>();
    let under = |level: usize, upper: &[Arc<Table>]| -> u64 {
        (level + 1..LEVELS).map(|lower| entries(overlapped(levels, lower, upper))).sum()
    };
    let old = || seen(levels, oldest).filter(|(_, t)| is_collected(rules, t, t.properties.newest));
    // Tables of level 0 lie under each other, and go down together.
    let newest = levels.tables(0);
    let of_newest = old().take_while(|(level, _)| *level == 0).map(|(_, t)| t.properties.entries);
    let of_newest: u64 = of_newest.sum();
    if of_newest > 0 && of_newest * 4 >= entries(newest) - of_newest + under(0, newest) {
        return Some(down(levels, keyspace, 0, newest));
    }
    let (level, table) = old().find(|(level, table)| {
        *level > 0 && (1..=table.properties.entries * 4).contains(&under(*level, from_ref(table)))
    })?;
    Some(down(levels, keyspace, level, from_ref(table)))
}

/// A table below level 0, or all of that, of which nobody wants a quarter.
fn dropped(levels: &Levels, keyspace: usize, oldest: u64, unwanted: &Unwanted) -> Option<Choice> {
    let newest = seen(levels, oldest).filter(|(level, _)| *level == 0);
    let of_newest: u64 = newest.map(|(_, table)| unwanted.bytes_of(table)).sum();
    if of_newest > 0 && of_newest * 4 >= levels.bytes(0) {
        return choose(levels, keyspace, 0);
    }
    let is_quarter = |table: &Table| unwanted.bytes_of(table) * 4 >= table.size;
    let (level, table) =
        seen(levels, oldest).find(|(level, table)| *level > 0 && is_quarter(table))?;
    Some(alone(keyspace, level, table, false))
}

/// The tables of which every read sees all, with their levels. Others would be rewritten for nothing, again and
/// again.
fn seen(levels: &Levels, oldest: u64) -> impl Iterator<Item = (usize, &Arc<Table>)> {
    levels.all().filter(move |(_, table)| table.properties.max_seq <= oldest)
}

/// Whether all keys of a table are collected up to a timestamp, by one rule or by several that touch.
fn is_collected(rules: &[GcRule], table: &Table, up_to: u64) -> bool {
    let (mut from, last) = table.logical_bounds();
    while let Some(rule) = rules.iter().find(|rule| rule.below >= up_to && rule.covers(from)) {
        match rule.end.as_deref() {
            Some(end) if end <= last => from = end,
            _ => return true,
        }
    }
    false
}

/// The tables of a level below 0 that have keys between the first and the last of others.
fn overlapped<'a>(levels: &'a Levels, level: usize, upper: &[Arc<Table>]) -> &'a [Arc<Table>] {
    let smallest = upper.iter().map(|t| t.logical_bounds().0).min();
    let largest = upper.iter().map(|t| t.logical_bounds().1).max();
    let Some((smallest, largest)) = smallest.zip(largest) else { return &[] };
    let tables = levels.tables(level);
    let start = tables.partition_point(|t| t.logical_bounds().1 < smallest);
    &tables[start..tables.partition_point(|t| t.logical_bounds().0 <= largest)]
}

/// Tables that are merged into the next level.
fn down(levels: &Levels, keyspace: usize, from: usize, upper: &[Arc<Table>]) -> Choice {
    let lower = overlapped(levels, from + 1, upper).to_vec();
    Choice { keyspace, from, to: from + 1, upper: upper.to_vec(), lower, is_unwanted: false }
}

/// A table that stays on its level.
fn alone(keyspace: usize, level: usize, table: &Arc<Table>, is_unwanted: bool) -> Choice {
    let upper = vec![Arc::clone(table)];
    Choice { keyspace, from: level, to: level, upper, lower: Vec::new(), is_unwanted }
}
