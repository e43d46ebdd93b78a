//! INTERSECT and EXCEPT: filters left rows by how often they occur on the right.
//!
//! The right side is read first, into a count per distinct row. With ALL, each left row consumes
//! one equal right row. Without ALL, only the first of equal left rows is considered.

use phantom_base::Result;
use phantom_query::bound::SetOperation;

use crate::key_table::{KeyTable, row_key};
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};

/// The operator of INTERSECT and EXCEPT.
pub(crate) struct Combine {
    left: Box<dyn Operator>,
    right: Box<dyn Operator>,
    intersects: bool,
    all: bool,
    keys: KeyTable,
    /// How many rows of each key are left on the right.
    counts: Vec<u64>,
    is_read: bool,
    held: Reservation,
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
            is_read: false,
            held: Reservation::new("SetOperation"),
        }
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let counts = self.counts.capacity() * size_of::<u64>();
        cx.memory.resize(&mut self.held, self.keys.size_bytes() + counts)
    }

    /// Whether a row of the left side with this key is kept.
    fn keeps(&mut self, key: &[u8]) -> bool {
        /// Without ALL: marks a key that was already seen on the left.
        const MET: u64 = u64::MAX;
        let number = if self.all {
            self.keys.find(key)
        } else {
            let (number, is_new) = self.keys.insert(key);
            if is_new {
                self.counts.push(0);
            }
            Some(number)
        };
        let count = number.and_then(|number| self.counts.get_mut(number as usize));
        let Some(count) = count else { return !self.intersects };
        if !self.all {
            let before = std::mem::replace(count, MET);
            return before != MET && (before > 0) == self.intersects;
        }
        let is_there = *count > 0;
        *count = count.saturating_sub(1);
        is_there == self.intersects
    }
}

impl Operator for Combine {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let held = cx.eval.meter.held();
        let mut key = Vec::new();

        // Count the occurrences of each row of the right side.
        while !self.is_read {
            cx.eval.meter.settle(held);
            match self.right.step(cx)? {
                Progress::Batch(batch) => {
                    for row in 0..batch.rows() {
                        row_key(batch.columns(), row, &mut key);
                        let (number, is_new) = self.keys.insert(&key);
                        if is_new {
                            self.counts.push(0);
                        }
                        *self.counts.get_mut(number as usize).expect("each key has a count") += 1;
                    }
                    self.reserve(cx)?;
                }
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => self.is_read = true,
            }
        }

        // Stream the left side, and filter it by those counts.
        loop {
            cx.eval.meter.settle(held);
            let mut batch = match self.left.step(cx)? {
                Progress::Batch(batch) => batch,
                other => return Ok(other),
            };
            let mut kept = Vec::with_capacity(batch.rows());
            for row in 0..batch.rows() {
                row_key(batch.columns(), row, &mut key);
                if self.keeps(&key) {
                    kept.push(row as u32);
                }
            }
            self.reserve(cx)?;
            if !kept.is_empty() {
                batch.select(kept);
                return Ok(Progress::Batch(batch.compact()));
            }
        }
    }
}
