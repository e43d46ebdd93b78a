//! A cursor over the tables of a sorted run, as if they were one table. It opens a table only when
//! it reaches it.

use std::ops::Range;

use crate::table::{Access, TableCursor};
use crate::version::Run;
use crate::{Result, key};

pub(crate) struct LevelCursor {
    run: Run,
    /// The positions of the tables that the cursor may open.
    range: Range<usize>,
    /// Going forward, tables without a timestamp above this one are skipped.
    above: Option<u64>,
    access: Access,
    open: Option<(usize, TableCursor)>,
}

impl LevelCursor {
    /// A cursor over some tables of a run, which fills the caches.
    pub fn cached(run: Run, range: Range<usize>) -> Self {
        Self { run, range, above: None, access: Access::Fill, open: None }
    }

    /// A cursor over a whole run, which leaves the caches unchanged.
    pub fn uncached(run: Run, above: Option<u64>) -> Self {
        Self { range: 0..run.len(), run, above, access: Access::Pass, open: None }
    }

    #[inline]
    pub fn entry(&self) -> Option<(&[u8], u64, &[u8])> {
        self.open.as_ref()?.1.entry()
    }

    /// Moves to the table at a position, or past the edge for `None`.
    fn open(&mut self, at: Option<usize>) -> Result<Option<&mut TableCursor>> {
        if self.open.as_ref().map(|(open, _)| *open) != at {
            self.open = None;
            if let Some(at) = at {
                let table = self.run.get(at).expect("the position is within the run");
                self.open = Some((at, TableCursor::open(table.clone(), self.access)?));
            }
        }
        Ok(self.open.as_mut().map(|(_, cursor)| cursor))
    }

    /// Moves to the first table at or after a position.
    fn open_from(&mut self, at: usize) -> Result<Option<&mut TableCursor>> {
        let mut rest = at.max(self.range.start)..self.range.end;
        self.open(match self.above {
            Some(above) => self.run.position(rest, &|totals| totals.newest > above),
            None => rest.next(),
        })
    }

    /// Moves to the last table before a position.
    fn open_before(&mut self, at: usize) -> Result<Option<&mut TableCursor>> {
        self.open((self.range.start..at.min(self.range.end)).next_back())
    }

    pub fn seek_first(&mut self) -> Result<()> {
        self.open_from(0)?.map_or(Ok(()), TableCursor::seek_first)
    }

    pub fn seek_last(&mut self) -> Result<()> {
        self.open_before(usize::MAX)?.map_or(Ok(()), TableCursor::seek_last)
    }

    pub fn seek(&mut self, target: &[u8], tag: u64) -> Result<()> {
        // Comparing user keys is enough: among equal ones, the table's last has the smallest tag.
        let at = self.run.partition_point(|it| key::order(&it.properties.largest, target).is_lt());
        if let Some(cursor) = self.open_from(at)? {
            cursor.seek(target, tag)?;
        }
        self.skip_forward()
    }

    pub fn seek_before(&mut self, target: &[u8], tag: u64) -> Result<()> {
        let at = self.run.partition_point(|table| {
            key::compare((&table.properties.smallest, u64::MAX), (target, tag)).is_lt()
        });
        if let Some(cursor) = self.open_before(at)? {
            cursor.seek_before(target, tag)?;
        }
        self.skip_backward()
    }

    #[inline]
    pub fn next(&mut self) -> Result<()> {
        let (_, cursor) = self.open.as_mut().expect("next needs a positioned cursor");
        cursor.next()?;
        if cursor.entry().is_some() { Ok(()) } else { self.skip_forward() }
    }

    pub fn prev(&mut self) -> Result<()> {
        let (_, cursor) = self.open.as_mut().expect("prev needs a positioned cursor");
        cursor.prev()?;
        self.skip_backward()
    }

    /// The position of the open table, if its cursor has left it.
    fn exhausted(&self) -> Option<usize> {
        self.open.as_ref().filter(|(_, cursor)| cursor.entry().is_none()).map(|(at, _)| *at)
    }

    fn skip_forward(&mut self) -> Result<()> {
        let Some(at) = self.exhausted() else { return Ok(()) };
        self.open_from(at + 1)?.map_or(Ok(()), TableCursor::seek_first)
    }

    fn skip_backward(&mut self) -> Result<()> {
        let Some(at) = self.exhausted() else { return Ok(()) };
        self.open_before(at)?.map_or(Ok(()), TableCursor::seek_last)
    }
}
