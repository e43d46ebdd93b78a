//! A merging cursor over memtables and sorted runs of tables.
//!
//! A merge has one direction, fixed when it is created. Its sources are sorted by their current
//! entries. After a step only the source that moved is repositioned, which costs one comparison as
//! long as that source stays first.

#![expect(
    clippy::inline_always,
    reason = "unless inlined, they decode the value even if only the key is used"
)]

mod deleted;
mod empty;
mod history;
mod level;
mod plain;
mod versions;
mod writes;

use std::cmp::Ordering;

use crate::memtable::MemCursor;
use crate::{Direction, Result, key};

pub(crate) use deleted::{Scope, Tree};
pub(crate) use empty::EmptySpans;
pub use history::History;
pub(crate) use level::LevelCursor;
pub use plain::Iter;
pub use versions::{Version, VersionIter};
pub use writes::Writes;

#[expect(clippy::large_enum_variant, reason = "a box would cost each scan an allocation per level")]
pub(crate) enum Source {
    Mem(MemCursor),
    Level(LevelCursor),
}

impl Source {
    #[inline(always)]
    fn entry(&self) -> Option<(&[u8], u64, &[u8])> {
        match self {
            Self::Mem(cursor) => cursor.entry().map(|e| (e.key, e.tag, e.value)),
            Self::Level(cursor) => cursor.entry(),
        }
    }

    fn step(&mut self, direction: Direction) -> Result<()> {
        match (self, direction) {
            (Self::Mem(cursor), Direction::Forward) => cursor.next(),
            (Self::Mem(cursor), Direction::Backward) => cursor.prev(),
            (Self::Level(cursor), Direction::Forward) => cursor.next()?,
            (Self::Level(cursor), Direction::Backward) => cursor.prev()?,
        }
        Ok(())
    }

    /// Seeks forward to the first entry at or after an internal key, or backward to the last before
    /// it.
    fn seek(&mut self, target: &[u8], tag: u64, direction: Direction) -> Result<()> {
        match (self, direction) {
            (Self::Mem(cursor), Direction::Forward) => cursor.seek(target, tag),
            (Self::Mem(cursor), Direction::Backward) => cursor.seek_before(target, tag),
            (Self::Level(cursor), Direction::Forward) => cursor.seek(target, tag)?,
            (Self::Level(cursor), Direction::Backward) => cursor.seek_before(target, tag)?,
        }
        Ok(())
    }

    fn seek_edge(&mut self, direction: Direction) -> Result<()> {
        match (self, direction) {
            (Self::Mem(cursor), Direction::Forward) => cursor.seek_first(),
            (Self::Mem(cursor), Direction::Backward) => cursor.seek_last(),
            (Self::Level(cursor), Direction::Forward) => cursor.seek_first()?,
            (Self::Level(cursor), Direction::Backward) => cursor.seek_last()?,
        }
        Ok(())
    }
}

pub(crate) struct Merge {
    sources: Vec<Source>,
    /// The sources that have a current entry, next one last, so that a step changes only the tail.
    order: Vec<usize>,
    direction: Direction,
    /// Whether its moves count towards the budget of a `brief` read.
    is_brief: bool,
}

impl Merge {
    pub fn new(sources: Vec<Source>, direction: Direction) -> Self {
        Self {
            order: Vec::with_capacity(sources.len()),
            sources,
            direction,
            is_brief: crate::brief::is_active(),
        }
    }

    /// Seeks forward to the first entry at or after an internal key, or backward to the last before
    /// it. Without a key, seeks to the first entry in the merge's direction.
    pub fn seek(&mut self, target: Option<(&[u8], u64)>) -> Result<()> {
        self.order.clear();
        for i in 0..self.sources.len() {
            let source = &mut self.sources[i];
            match target {
                Some((target, tag)) => source.seek(target, tag, self.direction)?,
                None => source.seek_edge(self.direction)?,
            }
            self.insert_in_order(i);
        }
        self.charge()
    }

    /// The current entry: key, tag and value.
    #[inline(always)]
    pub fn entry(&self) -> Option<(&[u8], u64, &[u8])> {
        self.sources[*self.order.last()?].entry()
    }

    pub fn step(&mut self) -> Result<()> {
        let i = *self.order.last().expect("step needs a positioned merge");
        self.sources[i].step(self.direction)?;
        let others = self.order.len() - 1;
        // Usually the same source stays first.
        if !self.comes_first(i, others) {
            self.order.truncate(others);
            self.insert_in_order(i);
        }
        self.charge()
    }

    #[inline(always)]
    fn charge(&self) -> Result<()> {
        if self.is_brief {
            crate::brief::spend(self.entry().map_or(0, |(_, _, value)| value.len()))
        } else {
            Ok(())
        }
    }

    /// Whether the entry of source `i` precedes those of the first `others` sources in `order`.
    fn comes_first(&self, i: usize, others: usize) -> bool {
        let Some((key, tag, _)) = self.sources[i].entry() else { return false };
        others.checked_sub(1).is_none_or(|last| self.comes_before((key, tag), self.order[last]))
    }

    #[inline(always)]
    fn comes_before(&self, entry: (&[u8], u64), other: usize) -> bool {
        let (key, tag, _) = self.sources[other].entry().expect("the source has an entry");
        let order = key::compare(entry, (key, tag));
        match self.direction {
            Direction::Forward => order == Ordering::Less,
            Direction::Backward => order == Ordering::Greater,
        }
    }

    fn insert_in_order(&mut self, i: usize) {
        let Some((key, tag, _)) = self.sources[i].entry() else { return };
        let mut place = self.order.len();
        while place > 0 && !self.comes_before((key, tag), self.order[place - 1]) {
            place -= 1;
        }
        self.order.insert(place, i);
    }
}
