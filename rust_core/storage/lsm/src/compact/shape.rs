//! The target sizes of a keyspace's levels, and how far it is from them.
//!
//! Targets are derived from the size of the data, from the last level upward. So most data is in
//! the last level at any size, and no more levels are used than necessary. The highest level in use
//! is the *base level*, into which level 0 is compacted. Scores are in thousandths of a target.

use crate::EngineOptions;
use crate::version::{LAST_LEVEL, LEVELS, Levels, Run};

/// The score of a level that has reached its target.
pub(crate) const FULL: u64 = 1_000;
/// The largest ratio between the targets of two adjacent levels.
pub(crate) const GROWTH_MAX: u64 = 10;
/// This many tables in level 0 count as one sublevel, even if they do not overlap.
const TABLES_PER_SUBLEVEL: usize = 32;

/// The depth of level 0 for scores and limits: its sublevels, or more if it has very many tables or
/// the bytes of more flushes. That bounds the level even if its tables do not overlap.
pub(crate) fn level0_depth(levels: &Levels, options: &EngineOptions) -> usize {
    let totals = levels.totals(0);
    let flush_bytes = options.memtable_log_bytes.min(options.memtable_bytes as u64);
    let by_bytes = (totals.bytes / flush_bytes.max(options.table_bytes)) as usize;
    levels.sublevels().len().max(totals.tables / TABLES_PER_SUBLEVEL).max(by_bytes)
}

/// The depth up to which writes run freely.
fn free_depth(options: &EngineOptions) -> usize {
    (2 * options.l0_compact).min(options.l0_max - 1)
}

/// The depth at which level 0 is compacted.
///
/// Each compaction of overlapping flushes rewrites the base level, so half as many write far less.
/// Only scans pay much for the greater depth, since look-ups have filters.
pub(crate) fn level0_target(levels: &Levels, options: &EngineOptions) -> usize {
    let deep = levels.sublevels().get(options.l0_compact - 1..).unwrap_or_default();
    let bytes_beneath = || (1..LEVELS).map(|level| levels.totals(level).bytes).sum::<u64>();
    let can_wait = !deep.is_empty()
        && bytes_beneath() >= options.level_bytes / 2
        && levels.totals(0).bytes / 4 < options.level_bytes
        && !deep.iter().flat_map(Run::iter).any(|table| table.is_often_scanned());
    if can_wait { free_depth(options).max(options.l0_compact) } else { options.l0_compact }
}

/// The backlog of level 0 in thousandths: 0 up to twice `l0_compact`, and `FULL` at `l0_max`.
pub(crate) fn pressure(levels: &Levels, options: &EngineOptions) -> u64 {
    let free = free_depth(options);
    let excess = level0_depth(levels, options).saturating_sub(free) as u64;
    (excess * FULL / (options.l0_max - free) as u64).min(FULL)
}

pub(crate) struct Shape {
    pub base: usize,
    /// The ratio between the targets of adjacent levels.
    growth: u64,
    /// The target of each level in bytes; 0 above the base level.
    targets: [u64; LEVELS],
}

impl Shape {
    pub fn of(levels: &Levels, options: &EngineOptions) -> Self {
        Self::for_size(
            (1..LEVELS).map(|level| levels.totals(level).bytes).sum(),
            options.level_bytes,
        )
    }

    fn for_size(bytes: u64, base_bytes: u64) -> Self {
        // Use as few levels as possible, and then the smallest growth that spans them.
        let fits = |growth: u64, base: usize| {
            base_bytes.saturating_mul(growth.pow((LAST_LEVEL - base) as u32)) >= bytes
        };
        let base = (1..LEVELS).rev().find(|base| fits(GROWTH_MAX, *base)).unwrap_or(1);
        let growth = (2..GROWTH_MAX).find(|growth| fits(*growth, base)).unwrap_or(GROWTH_MAX);

        let mut targets = [0; LEVELS];
        let mut target = bytes - bytes / growth;
        for level in (base..LEVELS).rev() {
            targets[level] = target.max(base_bytes);
            target /= growth;
        }
        Self { base, growth, targets }
    }

    /// The score of a level below level 0 that holds `bytes`. The last level is never too large. A level
    /// above the base level, which ingestion may fill, has the base level's target.
    pub fn score(&self, level: usize, bytes: u64) -> u64 {
        if level == LAST_LEVEL {
            return 0;
        }
        bytes.saturating_mul(FULL) / self.targets[level.max(self.base)].max(1)
    }

    /// The size of a full table in a level: half of `table_bytes` down to the base level, where
    /// small tables keep compactions short, and up to twice `table_bytes` below.
    pub fn table_bytes(&self, level: usize, options: &EngineOptions) -> u64 {
        options.table_bytes.div_ceil(2).saturating_mul(1 << level.saturating_sub(self.base).min(2))
    }

    /// Estimates the bytes that compactions must write until no level is over its target.
    pub fn debt_bytes(&self, levels: &Levels, options: &EngineOptions) -> u64 {
        let bytes = |level| levels.totals(level).bytes;
        let is_due = |level: &usize| match level {
            0 => level0_depth(levels, options) >= level0_target(levels, options),
            _ => self.score(*level, bytes(*level)) >= FULL,
        };
        let mut arriving: u64 = (0..self.base).filter(is_due).map(bytes).sum();
        let mut debt = if arriving > 0 { arriving + bytes(self.base) } else { 0 };
        for level in self.base..LAST_LEVEL {
            arriving = (bytes(level) + arriving).saturating_sub(self.targets[level]);
            debt += arriving + (arriving * self.growth).min(bytes(level + 1));
        }
        debt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_come_into_use_from_the_last_one_upward() {
        assert_eq!(Shape::for_size(0, 64).targets, [0, 0, 0, 0, 0, 0, 64]);
        assert_eq!(Shape::for_size(640, 64).targets, [0, 0, 0, 0, 0, 64, 576]);
        assert_eq!(Shape::for_size(1_600, 64).targets, [0, 0, 0, 0, 64, 256, 1_280]);
        let beyond = Shape::for_size(100_000_000, 64);
        assert_eq!((beyond.base, beyond.targets[1]), (1, 900));
    }
}
