//! Chooses the next compaction, as a pure function of the levels.
//!
//! Compaction is leveled. Level 0 is scored by its number of tables and deeper levels by their
//! size; the keyspace and level with the highest score go first. Within a level, the table with the
//! least overlap in the next level, relative to its size, is chosen. A table that holds only
//! unwanted data precedes all of these, because dropping it takes no work and no free space. The
//! tables of a purge come next, since a replica may be waiting for it.
//!
//! When no level is too large, compaction reclaims space. It picks a table of which a quarter is
//! unwanted or collectable, or one whose old versions may shadow a quarter of the entries beneath
//! it. Last, it joins small neighbours, which ingestion leaves behind. Each keyspace runs one
//! compaction at a time.

use std::slice::from_ref;
use std::sync::Arc;

use phantom_base::{Map, Set};

use super::filter::{Garbage, GcRule};
use super::unwanted::{DroppableSpans, Purged};
use crate::table::Table;
use crate::version::{LEVELS, Levels};

/// Small tables are joined once this many are neighbours.
const JOINED_MIN: usize = 8;
/// A keyspace with more tables than this joins small ones during a load already, since each is an open file.
const TABLES_MANY: usize = 512;

/// The inputs and the output level of a compaction.
#[derive(Clone)]
pub(crate) struct Choice {
    /// The keyspace's index in the options.
    pub keyspace: usize,
    pub from: usize,
    pub to: usize,
    /// Tables of `from`, then those of `to` that they overlap.
    pub upper: Vec<Arc<Table>>,
    pub lower: Vec<Arc<Table>>,
    /// Whether the tables hold only unwanted data, so that they are deleted without being read.
    pub is_unwanted: bool,
}

/// The thresholds at which a level needs compaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Targets {
    pub l0_tables: usize,
    /// Bytes of level 1; ten times as many for each level below.
    pub level_bytes: u64,
    /// Bytes of a full table.
    pub table_bytes: u64,
}

impl Choice {
    /// Whether this is a trivial move: the table goes down a level without being rewritten.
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

    /// Whether its output may overlap a range of logical keys in a level.
    pub fn may_write(&self, level: usize, (first, last): (&[u8], &[u8])) -> bool {
        let is_near = |(smallest, largest): (&[u8], &[u8])| smallest <= last && first <= largest;
        self.to == level && bounds_of(self.inputs()).is_some_and(is_near)
    }
}

/// Chooses a compaction, skipping `busy` keyspaces and `refused` (corrupt) tables. `oldest` is the
/// lowest boundary (`filter.rs`); `garbage` returns a keyspace's collection settings.
pub(crate) fn pick(
    levels: &[Levels],
    targets: Targets,
    busy: &Map<usize, Choice>,
    refused: &Set<u64>,
    oldest: u64,
    garbage: impl Fn(usize) -> Garbage,
) -> Option<Choice> {
    // Levels that have reached their target, highest score first.
    let mut due: Vec<(u64, usize, usize)> = Vec::new();
    for (keyspace, levels) in levels.iter().enumerate().filter(|(i, _)| !busy.contains_key(i)) {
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

    // Tables that hold only garbage, which can be dropped without being read.
    let idle = || levels.iter().enumerate().filter(|(i, _)| !busy.contains_key(i));
    let unread = idle().filter_map(|(keyspace, levels)| {
        let Garbage { unwanted, expired, .. } = garbage(keyspace);
        let is_nobodys = |table: &Table| unwanted.has_all_of(table) || expired.has_all_of(table);
        let (level, table) = seen(levels, oldest).find(|(_, table)| is_nobodys(table))?;
        Some(alone(keyspace, level, table, true))
    });

    // Tables that hold some garbage, or are small enough to merge.
    let of_purges = idle()
        .filter_map(|(keyspace, levels)| purging(levels, keyspace, &garbage(keyspace).purged));
    let of_aborts =
        idle().filter_map(|(keyspace, levels)| voided(levels, keyspace, &garbage(keyspace)));
    let by_garbage = idle().filter_map(|(keyspace, levels)| {
        let Garbage { rules, unwanted, expired, .. } = garbage(keyspace);
        let of = |gone| dropped(levels, keyspace, oldest, gone);
        of(&unwanted)
            .or_else(|| of(&expired))
            .or_else(|| superseded(levels, keyspace, oldest, &rules))
            .or_else(|| hiding(levels, keyspace, oldest, &rules))
            .or_else(|| small_neighbours(levels, keyspace, targets.table_bytes, &rules))
    });

    // The iterators are lazy, and the order of this chain is their priority.
    let is_sound = |choice: &Choice| !choice.inputs().any(|t| refused.contains(&t.file));
    unread.chain(of_purges).chain(by_size).chain(of_aborts).chain(by_garbage).find(is_sound)
}

/// A level's size relative to its threshold, in thousandths.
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
        let dragged = overlapped(levels, from + 1, table.logical_bounds()).iter().map(|t| t.size);
        (dragged.sum::<u64>().saturating_mul(1_000) / table.size.max(1), table.file)
    };
    let table = levels.tables(from).iter().min_by_key(cost)?;
    Some(down(levels, keyspace, from, from_ref(table)))
}

/// Picks small neighbours below level 0, to join them. While there are few tables it waits until
/// they are old, so that it does not slow their load down.
fn small_neighbours(
    levels: &Levels,
    keyspace: usize,
    table_bytes: u64,
    rules: &[GcRule],
) -> Option<Choice> {
    let are_many = (1..LEVELS).map(|level| levels.tables(level).len()).sum::<usize>() > TABLES_MANY;
    let is_due = |table: &Arc<Table>| {
        table.size < table_bytes / 4
            && (are_many || is_collected(rules, table, table.properties.newest))
    };
    (1..LEVELS).find_map(|level| {
        let mut stretches = levels.tables(level).split(|table| !is_due(table));
        let upper = stretches.find_map(|it| it.get(..JOINED_MIN))?.to_vec();
        let lower = Vec::new();
        Some(Choice { keyspace, from: level, to: level, upper, lower, is_unwanted: false })
    })
}

/// Picks a table below level 0 in which a quarter of the entries are collectable.
fn superseded(levels: &Levels, keyspace: usize, oldest: u64, rules: &[GcRule]) -> Option<Choice> {
    let (level, table) = seen(levels, oldest).find(|(level, table)| {
        let properties = &table.properties;
        *level > 0
            && properties.superseded * 4 >= properties.entries
            && is_collected(rules, table, properties.superseded_by)
    })?;
    Some(alone(keyspace, level, table, false))
}

/// Picks tables of old versions with at least a quarter as many entries as lie beneath them, to
/// merge them with the versions that they may shadow.
///
/// Counts entries, not bytes, because tombstones are too small to fill a level. Data only moves
/// down, so this terminates.
fn hiding(levels: &Levels, keyspace: usize, oldest: u64, rules: &[GcRule]) -> Option<Choice> {
    let entries = |tables: &[Arc<Table>]| tables.iter().map(|t| t.properties.entries).sum::<u64>();
    let under = |level: usize, upper: &[Arc<Table>]| -> u64 {
        (level + 1..LEVELS).map(|lower| entries(beneath(levels, lower, upper))).sum()
    };
    let old = || seen(levels, oldest).filter(|(_, t)| is_collected(rules, t, t.properties.newest));
    // Tables of level 0 overlap, so they are compacted together.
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

/// Picks a table that a purge deletes unread, or else one that it must rewrite.
fn purging(levels: &Levels, keyspace: usize, purged: &[Purged]) -> Option<Choice> {
    let find = |has: fn(&Purged, &Table) -> bool| {
        purged.iter().find_map(|purged| levels.all().find(|(_, table)| has(purged, table)))
    };
    if let Some((level, table)) = find(Purged::has_all_of) {
        return Some(alone(keyspace, level, table, true));
    }
    match find(Purged::may_be_in)? {
        // File numbers order level 0, so none of its tables can be rewritten in place.
        (0, _) => choose(levels, keyspace, 0),
        (level, table) => Some(alone(keyspace, level, table, false)),
    }
}

/// Picks a table whose newest versions are void, as after a cancelled bulk write. Nothing else would
/// reclaim their space in a table that is not written again.
fn voided(levels: &Levels, keyspace: usize, garbage: &Garbage) -> Option<Choice> {
    match levels.all().find(|(_, table)| garbage.has_voided(table))? {
        (0, _) => choose(levels, keyspace, 0),
        (level, table) => Some(alone(keyspace, level, table, false)),
    }
}

/// Picks all of level 0, or one deeper table, if a quarter of it is unwanted.
fn dropped(
    levels: &Levels,
    keyspace: usize,
    oldest: u64,
    unwanted: &DroppableSpans,
) -> Option<Choice> {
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

/// The tables whose writes all snapshots see, with their levels. Compacting other tables for
/// garbage could rewrite them repeatedly without freeing anything.
fn seen(levels: &Levels, oldest: u64) -> impl Iterator<Item = (usize, &Arc<Table>)> {
    levels.all().filter(move |(_, table)| table.properties.max_seq <= oldest)
}

/// Whether one rule, or several adjacent ones, collect a table's whole key range up to `up_to`.
fn is_collected(rules: &[GcRule], table: &Table, up_to: u64) -> bool {
    let (mut from, last) = table.logical_bounds();
    // The rules are sorted, so one pass finds a chain of them.
    for rule in rules.iter().filter(|rule| rule.below >= up_to) {
        match rule.end.as_deref() {
            _ if !rule.covers(from) => {}
            Some(end) if end <= last => from = end,
            _ => return true,
        }
    }
    false
}

/// The smallest and the largest logical key of some tables.
fn bounds_of<'a>(tables: impl Iterator<Item = &'a Arc<Table>>) -> Option<(&'a [u8], &'a [u8])> {
    tables.map(|it| it.logical_bounds()).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
}

/// The tables of a level (not 0) that overlap the key range of `upper`.
fn beneath<'a>(levels: &'a Levels, level: usize, upper: &[Arc<Table>]) -> &'a [Arc<Table>] {
    bounds_of(upper.iter()).map_or(&[], |bounds| overlapped(levels, level, bounds))
}

/// The tables of a level (not 0) that overlap a range of logical keys, both bounds included.
pub(crate) fn overlapped<'a>(
    levels: &'a Levels,
    level: usize,
    (smallest, largest): (&[u8], &[u8]),
) -> &'a [Arc<Table>] {
    let tables = levels.tables(level);
    let start = tables.partition_point(|t| t.logical_bounds().1 < smallest);
    &tables[start..tables.partition_point(|t| t.logical_bounds().0 <= largest)]
}

/// A compaction that merges `upper` into the next level.
fn down(levels: &Levels, keyspace: usize, from: usize, upper: &[Arc<Table>]) -> Choice {
    let lower = beneath(levels, from + 1, upper).to_vec();
    Choice { keyspace, from, to: from + 1, upper: upper.to_vec(), lower, is_unwanted: false }
}

/// A compaction of one table within its level.
fn alone(keyspace: usize, level: usize, table: &Arc<Table>, is_unwanted: bool) -> Choice {
    let upper = vec![Arc::clone(table)];
    Choice { keyspace, from: level, to: level, upper, lower: Vec::new(), is_unwanted }
}
