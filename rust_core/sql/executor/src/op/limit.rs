//! LIMIT, OFFSET and WITH TIES. It stops pulling as soon as it has enough.

use phantom_base::Result;
use phantom_ir::bound::SortKey;
use phantom_types::{Batch, Column};

use crate::operator::{Operator, Progress, RewoundSource, StepContext};
use crate::row_store::compare_across;

/// The rows after the first `skip`, at most `left` of them.
pub(crate) struct Limit {
    input: Box<dyn Operator>,
    offset: u64,
    count: Option<u64>,
    skip: u64,
    left: Option<u64>,
    /// With WITH TIES, the keys that the input is sorted by.
    ties: Vec<SortKey>,
    /// The last row within the limit, until one follows that is no tie.
    last: Option<Vec<Column>>,
}

impl Limit {
    /// `limit` `None` is no limit. Rows that equal the last one in `ties` are returned too.
    pub fn new(
        input: Box<dyn Operator>,
        offset: u64,
        limit: Option<u64>,
        ties: Vec<SortKey>,
    ) -> Self {
        Self { input, offset, count: limit, skip: offset, left: limit, ties, last: None }
    }

    /// The end of the rows to return, given that those from `start` to `end` are within the limit.
    fn end_of_ties(&mut self, batch: &Batch, start: usize, mut end: usize) -> usize {
        if end > start {
            self.last =
                Some(batch.columns().iter().map(|column| column.slice(end - 1..end)).collect());
        }
        let Some(last) = &self.last else { return end };
        let is_tie = |row| compare_across(&self.ties, (batch.columns(), row), (last, 0)).is_eq();
        while end < batch.rows() && is_tie(end) {
            end += 1;
        }
        if end < batch.rows() {
            self.last = None;
        }
        end
    }
}

impl Operator for Limit {
    fn rewind(&mut self) -> Option<&mut dyn RewoundSource> {
        self.skip = self.offset;
        self.left = self.count;
        self.last = None;
        self.input.rewind()
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(metered_bytes);
            if self.left == Some(0) && self.last.is_none() {
                return Ok(Progress::Done);
            }
            let mut batch = match self.input.step(cx)? {
                Progress::Batch(batch) => batch,
                other => return Ok(other),
            };
            let rows = batch.rows() as u64;
            let start = self.skip.min(rows);
            self.skip -= start;
            let mut end = self.left.map_or(rows, |left| rows.min(start.saturating_add(left)));
            if let Some(left) = &mut self.left {
                *left -= end - start;
            }
            if self.left == Some(0) && !self.ties.is_empty() {
                end = self.end_of_ties(&batch, start as usize, end as usize) as u64;
            }
            if start == end {
                continue;
            }
            if end - start < rows {
                // A batch numbers its rows in 32 bits.
                batch.select((start as u32..end as u32).collect());
                batch = batch.compact();
            }
            return Ok(Progress::Batch(batch));
        }
    }
}
