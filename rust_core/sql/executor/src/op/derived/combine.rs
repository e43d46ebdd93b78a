//! INTERSECT and EXCEPT: filters left rows by how often they occur on the right.
//!
//! The right side is read first, into a count per distinct row. With ALL, each left row consumes
//! one equal right row. Without ALL, only the first of equal left rows is considered.
//!
//! Once the counts fill the memory, the rows with other keys are partitioned on both sides. Each pair of partitions is
//! then combined in the same way.

use phantom_base::Result;
use phantom_ir::bound::SetOperation;
use phantom_ir::key_table::{KeyTable, row_key};
use phantom_types::Batch;

use super::Append;
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};
use crate::spill::{Partition, Partitions};

/// The operator of INTERSECT and EXCEPT.
pub(crate) struct Combine {
    left: Box<dyn Operator>,
    right: Box<dyn Operator>,
    intersects: bool,
    all: bool,
    keys: KeyTable,
    /// How many rows of each key are left on the right.
    counts: Vec<u64>,
    is_right_exhausted: bool,
    overflow: Option<Sides<Partitions>>,
    /// The level at which the inputs would be partitioned.
    level: u32,
    pending: Vec<Sides<Partition>>,
    reservation: Reservation,
}

struct Sides<T> {
    left: T,
    right: T,
}

impl Combine {
    /// Both sides have columns of the same types.
    pub fn new(
        operation: SetOperation,
        all: bool,
        (left, right): (Box<dyn Operator>, Box<dyn Operator>),
    ) -> Self {
        assert!(operation != SetOperation::Union, "UNION must use Append");
        Self {
            left,
            right,
            intersects: operation == SetOperation::Intersect,
            all,
            keys: KeyTable::default(),
            counts: Vec::new(),
            is_right_exhausted: false,
            overflow: None,
            level: 0,
            pending: Vec::new(),
            reservation: Reservation::new("SetOperation"),
        }
    }

    fn size_bytes(&self) -> usize {
        self.keys.size_bytes() + size_of_val(self.counts.as_slice())
    }

    /// The number of a key, which is added if it is needed and may fit.
    fn number_of(&mut self, key: &[u8], bytes_max: usize) -> Option<usize> {
        // Of the left side, only EXCEPT without ALL must remember keys.
        if self.overflow.is_some() || self.is_right_exhausted && (self.all || self.intersects) {
            return self.keys.find(key).map(|number| number as usize);
        }
        let (number, _) = self.keys.insert(key);
        self.counts.resize(self.keys.len(), 0);
        if self.size_bytes() > bytes_max {
            self.overflow = Some(Sides {
                left: Partitions::new(self.level),
                right: Partitions::new(self.level),
            });
        }
        Some(number as usize)
    }

    /// Whether a row of the left side with the key of this number is kept.
    fn admit_left_row(&mut self, number: usize) -> bool {
        /// Without ALL: marks a key that was already seen on the left.
        const SEEN_ON_LEFT: u64 = u64::MAX;
        let count = &mut self.counts[number];
        let before = *count;
        *count = if self.all { before.saturating_sub(1) } else { SEEN_ON_LEFT };
        before != SEEN_ON_LEFT && (before > 0) == self.intersects
    }

    /// Counts a batch of the right side, or filters one of the left side. Returns the rows of the result.
    fn absorb(&mut self, batch: &Batch, cx: &mut StepContext<'_>) -> Result<Vec<u32>> {
        let bytes_max = cx.memory.bytes_before_spilling(&self.reservation);
        let mut key = Vec::new();
        let mut kept = Vec::new();
        let mut spilled = Vec::new();
        for row in 0..batch.rows() as u32 {
            row_key(batch.columns(), row as usize, &mut key);
            match self.number_of(&key, bytes_max) {
                Some(number) if self.is_right_exhausted => {
                    kept.extend(self.admit_left_row(number).then_some(row));
                }
                Some(number) => self.counts[number] += 1,
                None if self.overflow.is_some() => spilled.push(row),
                None => kept.extend((!self.intersects).then_some(row)),
            }
        }

        let bytes = self.size_bytes();
        cx.memory.resize(&mut self.reservation, bytes)?;
        if let Some(Sides { left, right }) = &mut self.overflow {
            let side = if self.is_right_exhausted { left } else { right };
            side.push((batch.columns(), batch.columns()), spilled, cx.memory)?;
        }
        Ok(kept)
    }

    /// Drops the counts, and makes the next pair of partitions the inputs; false if there is none.
    fn next_partition(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        if let Some(Sides { left, right }) = self.overflow.take() {
            let pairs = left.finish(cx.memory)?.into_iter().zip(right.finish(cx.memory)?);
            self.pending.extend(
                pairs
                    .filter(|(left, _)| left.run.is_some())
                    .map(|(left, right)| Sides { left, right }),
            );
        }
        self.keys = KeyTable::default();
        self.counts = Vec::new();
        cx.memory.resize(&mut self.reservation, 0)?;

        let Some(Sides { left, right }) = self.pending.pop() else { return Ok(false) };
        self.level = left.level;
        self.left = rows_of(left);
        self.right = rows_of(right);
        self.is_right_exhausted = false;
        Ok(true)
    }
}

fn rows_of(partition: Partition) -> Box<dyn Operator> {
    match partition.run {
        Some(run) => Box::new(run),
        None => Box::new(Append::new(Vec::new(), Vec::new())),
    }
}

impl Operator for Combine {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(metered_bytes);
            let input = if self.is_right_exhausted { &mut self.left } else { &mut self.right };
            match input.step(cx)? {
                Progress::Batch(mut batch) => {
                    let kept = self.absorb(&batch, cx)?;
                    if !kept.is_empty() {
                        batch.select(kept);
                        return Ok(Progress::Batch(batch.compact()));
                    }
                }
                Progress::Done if !self.is_right_exhausted => self.is_right_exhausted = true,
                Progress::Done if self.next_partition(cx)? => {}
                other => return Ok(other),
            }
        }
    }
}
