//! A cursor over the tables of a sorted run, as if they were one table. It opens a table only when
//! it reaches it.

use std::ops::Range;

use crate::table::{Access, Sections, TableCursor};
use crate::version::Run;
use crate::{Result, Span, key};

pub(crate) struct LevelCursor {
    run: Run,
    /// The positions of the tables that the cursor may open.
    range: Range<usize>,
    /// Going forward, tables without a timestamp above this one are skipped.
    above: Option<u64>,
    access: Access,
    open: Option<(usize, TableCursor)>,
    limits: Option<Box<Limits>>,
    sections: Sections,
}

/// The span that a cursor stays in.
struct Limits {
    start: Vec<u8>,
    end: Option<Vec<u8>>,
}

impl Limits {
    fn has(&self, key: &[u8]) -> bool {
        *self.start <= *key && self.end.as_deref().is_none_or(|end| key < end)
    }
}

impl LevelCursor {
    /// A cursor over some tables of a run, which fills the caches.
    pub fn cached(run: Run, range: Range<usize>) -> Self {
        Self {
            run,
            range,
            above: None,
            access: Access::Fill,
            open: None,
            limits: None,
            sections: Sections::ALL,
        }
    }

    /// A cursor over a whole run, which leaves the caches unchanged.
    pub fn uncached(run: Run, above: Option<u64>) -> Self {
        Self {
            range: 0..run.len(),
            run,
            above,
            access: Access::Pass,
            open: None,
            limits: None,
            sections: Sections::ALL,
        }
    }

    /// Lets the cursor end at the blocks of sections outside a span. It hides no other entries.
    pub fn for_span(mut self, span: Span<'_>) -> Self {
        self.sections = self.sections.within(span);
        self
    }

    /// Hides all entries outside a span, and reads no block that the index places outside it.
    pub fn limited_to(self, span: Span<'_>) -> Self {
        let start = span.start.unwrap_or_default().to_vec();
        let end = span.end.map(<[u8]>::to_vec);
        Self { limits: Some(Box::new(Limits { start, end })), ..self.for_span(span) }
    }

    #[inline]
    fn stop_at_limits(&mut self) {
        if let Some(limits) = &self.limits
            && self.entry().is_some_and(|(key, ..)| !limits.has(key))
        {
            self.open = None;
        }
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
                let mut cursor = TableCursor::open(table.clone(), self.access)?;
                cursor.set_sections(self.sections)?;
                if let Some(limits) = &self.limits {
                    cursor.set_floor(&limits.start);
                }
                self.open = Some((at, cursor));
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
        if self.limits.is_some() {
            return self.seek(&[], u64::MAX);
        }
        self.open_from(0)?.map_or(Ok(()), TableCursor::seek_first)
    }

    pub fn seek_last(&mut self) -> Result<()> {
        if let Some(end) = self.limits.as_ref().and_then(|limits| limits.end.clone()) {
            return self.seek_before(&end, u64::MAX);
        }
        self.open_before(usize::MAX)?.map_or(Ok(()), TableCursor::seek_last)?;
        self.stop_at_limits();
        Ok(())
    }

    pub fn seek(&mut self, target: &[u8], tag: u64) -> Result<()> {
        if let Some(limits) = &self.limits
            && *target < *limits.start
        {
            return self.seek(&limits.start.clone(), u64::MAX);
        }
        if self.limits.as_ref().is_some_and(|limits| !limits.has(target)) {
            self.open = None;
            return Ok(());
        }
        // Comparing user keys is enough: among equal ones, the table's last has the smallest tag.
        let at =
            self.run.partition_point(|table| key::order(&table.properties.largest, target).is_lt());
        if let Some(cursor) = self.open_from(at)? {
            cursor.seek(target, tag)?;
        }
        self.skip_forward()?;
        self.stop_at_limits();
        Ok(())
    }

    pub fn seek_before(&mut self, target: &[u8], tag: u64) -> Result<()> {
        let end = self.limits.as_ref().and_then(|limits| limits.end.as_ref());
        if let Some(end) = end.filter(|end| key::compare((end, u64::MAX), (target, tag)).is_lt()) {
            return self.seek_before(&end.clone(), u64::MAX);
        }
        if let Some(limits) = &self.limits
            && key::compare((target, tag), (&limits.start, u64::MAX)).is_le()
        {
            self.open = None;
            return Ok(());
        }
        let at = self.run.partition_point(|table| {
            key::compare((&table.properties.smallest, u64::MAX), (target, tag)).is_lt()
        });
        if let Some(cursor) = self.open_before(at)? {
            cursor.seek_before(target, tag)?;
        }
        self.skip_backward()?;
        self.stop_at_limits();
        Ok(())
    }

    #[inline]
    pub fn next(&mut self) -> Result<()> {
        let (_, cursor) = self.open.as_mut().expect("next needs a positioned cursor");
        cursor.next()?;
        if cursor.entry().is_none() {
            self.skip_forward()?;
        }
        self.stop_at_limits();
        Ok(())
    }

    pub fn prev(&mut self) -> Result<()> {
        let (_, cursor) = self.open.as_mut().expect("prev needs a positioned cursor");
        cursor.prev()?;
        self.skip_backward()?;
        self.stop_at_limits();
        Ok(())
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
