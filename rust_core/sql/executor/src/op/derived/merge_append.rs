//! UNION ALL of sorted inputs, in their common order.

use phantom_base::Result;
use phantom_ir::bound::SortKey;
use phantom_types::{BATCH_ROWS, Batch, Column, TypeId};

use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};
use crate::row_store::compare_across;

/// Merges its inputs. It reads an input's next batch only when another row is requested.
pub(crate) struct MergeAppend {
    inputs: Vec<Box<dyn Operator>>,
    keys: Vec<SortKey>,
    types: Vec<TypeId>,
    /// The positions of the inputs whose next batch is needed.
    drained: Vec<usize>,
    /// The batches of the other inputs; the one with the next row is last.
    heads: Vec<Head>,
    bytes: usize,
    reservation: Reservation,
}

struct Head {
    input: usize,
    batch: Batch,
    row: usize,
}

impl MergeAppend {
    pub fn new(inputs: Vec<Box<dyn Operator>>, keys: Vec<SortKey>, types: Vec<TypeId>) -> Self {
        let drained = (0..inputs.len()).rev().collect();
        Self {
            inputs,
            keys,
            types,
            drained,
            heads: Vec::new(),
            bytes: 0,
            reservation: Reservation::new("Merge Append"),
        }
    }

    fn insert_head(&mut self, head: Head) {
        let comes_later = |other: &Head| {
            let order = compare_across(
                &self.keys,
                (other.batch.columns(), other.row),
                (head.batch.columns(), head.row),
            );
            order.then(other.input.cmp(&head.input)).is_gt()
        };
        self.heads.insert(self.heads.partition_point(comes_later), head);
    }
}

impl Operator for MergeAppend {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        while let Some(&input) = self.drained.last() {
            match self.inputs.get_mut(input).expect("the input exists").step(cx)? {
                Progress::Batch(batch) => {
                    self.bytes += batch.size_bytes();
                    cx.memory.resize(&mut self.reservation, self.bytes)?;
                    self.insert_head(Head { input, batch, row: 0 });
                }
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => {}
            }
            self.drained.pop();
        }

        // Take rows until one of the batches ends.
        let mut columns: Vec<_> =
            self.types.iter().map(|ty| Column::with_capacity(*ty, 0)).collect();
        let mut rows = 0;
        while rows < BATCH_ROWS
            && self.drained.is_empty()
            && let Some(mut head) = self.heads.pop()
        {
            for (to, from) in columns.iter_mut().zip(head.batch.columns()) {
                to.push_from(from, head.row);
            }
            rows += 1;
            head.row += 1;
            if head.row < head.batch.rows() {
                self.insert_head(head);
            } else {
                self.bytes -= head.batch.size_bytes();
                self.drained.push(head.input);
            }
        }
        Ok(if rows == 0 { Progress::Done } else { Progress::Batch(Batch::new(columns, rows)) })
    }
}
