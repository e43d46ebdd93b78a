//! A statement with writes in its WITH.
//!
//! The writes run one after the other, each to its end, in `Query::write_order`. All read the same
//! snapshot. A later one knows of earlier ones only through `EarlierWrites`: it passes over rows that
//! they have changed, and finds keys as they have left them. Foreign keys are enforced on all writes
//! together, at the end.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set};
use phantom_types::Datum;

use crate::memory::Reservation;
use crate::op::{CteRows, Watch};
use crate::operator::{Operator, Progress, StepContext, TableKey, Writer};
use crate::statement_writes::EarlierWrites;
use crate::storage::RowWrite;

/// The memory overhead of a write: a node of the map, and a copy of the key.
const WRITE_BYTES: usize = 160;

/// A query of the statement.
pub(crate) enum StatementPart {
    /// A write of WITH, where its rows go, and its counter for EXPLAIN ANALYZE.
    Cte(Box<dyn Writer>, Arc<CteRows>, Option<Watch>),
    /// The statement's own write.
    Write(Box<dyn Writer>),
    /// The statement's own SELECT.
    Select(Box<dyn Operator>),
}

/// Runs the parts of a statement in order. Its rows and its count are those of the main query.
pub(crate) struct SeveralWrites {
    parts: VecDeque<StatementPart>,
    written: EarlierWrites,
    written_bytes: usize,
    count: u64,
    moved: Map<TableKey, Arc<[u8]>>,

    reservation: Reservation,
}

impl SeveralWrites {
    /// `parts` are in the order in which they run, and consult `written`.
    pub fn new(parts: Vec<StatementPart>, written: EarlierWrites) -> Self {
        Self {
            parts: parts.into(),
            written,
            written_bytes: 0,
            count: 0,
            moved: Map::new(),

            reservation: Reservation::new("Writes in WITH"),
        }
    }

    /// Takes over the writes of a part that has ended, and returns its count.
    fn adopt(&mut self, mut writer: Box<dyn Writer>, cx: &mut StepContext<'_>) -> Result<u64> {
        let (count, rows) = writer.finish();
        self.moved.append(&mut writer.moved());
        for write in rows {
            self.written_bytes += write.size_bytes() + WRITE_BYTES;

            self.written.add(write);
        }
        cx.memory.resize(&mut self.reservation, self.written_bytes)?;
        Ok(count)
    }
}

impl Operator for SeveralWrites {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        while let Some(part) = self.parts.front_mut() {
            cx.eval.meter.settle(metered_bytes);
            let progress = match part {
                StatementPart::Cte(writer, _, Some(watch)) => watch.step(&mut **writer, cx)?,
                StatementPart::Cte(writer, _, None) | StatementPart::Write(writer) => {
                    writer.step(cx)?
                }
                StatementPart::Select(select) => select.step(cx)?,
            };
            match (progress, part) {
                (Progress::Batch(batch), StatementPart::Cte(_, rows, _)) => rows.append(batch)?,
                (Progress::Batch(batch), _) => {
                    self.count += batch.rows() as u64;
                    return Ok(Progress::Batch(batch));
                }
                (Progress::Yield, _) => return Ok(Progress::Yield),
                (Progress::Done, _) => match self.parts.pop_front() {
                    Some(StatementPart::Write(writer)) => self.count = self.adopt(writer, cx)?,
                    Some(StatementPart::Cte(writer, ..)) => {
                        self.adopt(writer, cx)?;
                    }
                    Some(StatementPart::Select(_)) | None => {}
                },
            }
        }
        Ok(Progress::Done)
    }
}

impl Writer for SeveralWrites {
    fn written_bytes(&self) -> usize {
        self.written_bytes.max(self.written.write_bytes())
    }

    /// A later part may still write under the same key.
    fn take_writes(&mut self) -> Vec<RowWrite> {
        Vec::new()
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        (self.count, self.written.take())
    }

    fn moved(&mut self) -> Map<TableKey, Arc<[u8]>> {
        std::mem::take(&mut self.moved)
    }

    fn replaced(&mut self) -> Set<TableKey> {
        self.written.take_replaced()
    }

    fn departed(&mut self) -> Map<TableKey, Vec<Datum>> {
        self.written.take_departed()
    }
}
