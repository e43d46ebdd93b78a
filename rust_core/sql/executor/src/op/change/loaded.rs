//! The rows of a bulk load: an INSERT of one row, evaluated for each row of parameters in a chunk.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_ir::bound::Expr;
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_types::{BATCH_ROWS, Batch, Datum, EvalContext, TypeId};

use crate::operator::{Operator, Progress, StepContext};

/// Whole rows of a bulk load, still in the client's format.
pub trait Chunk: std::fmt::Debug + Send + Sync {
    /// The number of rows.
    fn rows(&self) -> usize;

    /// Its size, with an allowance for each row.
    fn size_bytes(&self) -> usize;

    /// Starts to parse the rows.
    fn open(&self) -> Box<dyn ChunkRows>;
}

/// The parser of a chunk.
pub trait ChunkRows: Send {
    /// Appends the values of the next row. Returns false after the last row.
    ///
    /// # Errors
    /// A malformed row or value.
    fn read(&mut self, eval: &EvalContext, values: &mut Vec<Datum>) -> Result<bool>;
}

/// The new rows of a table that a chunk yields.
pub(crate) struct LoadedRows {
    source: Box<dyn ChunkRows>,
    /// An expression for each column of the table.
    row: Vec<Expr>,
    /// The statement's parameters. The values of a row replace the first ones.
    parameters: Arc<[Datum]>,
    /// The parameters of the current row.
    current: Vec<Datum>,
}

impl LoadedRows {
    pub fn new(chunk: &dyn Chunk, row: Vec<Expr>, parameters: Arc<[Datum]>) -> Self {
        Self { source: chunk.open(), row, parameters, current: Vec::new() }
    }

    /// The next row, with a value for each column of the table.
    ///
    /// # Errors
    /// Errors from the chunk's parser, and from casts and defaults.
    pub fn next_row(&mut self, eval: &EvalContext) -> Result<Option<Vec<Datum>>> {
        let metered_bytes = eval.meter.held();
        self.current.clear();
        if !self.source.read(eval, &mut self.current)? {
            return Ok(None);
        }
        let others = self.parameters.get(self.current.len()..).unwrap_or_default();
        self.current.extend_from_slice(others);
        let scope = Scope::new(&self.current, eval);
        let mut values = Vec::with_capacity(self.row.len());
        for expr in &self.row {
            values.push(scope.value(expr, &NoColumns)?);
        }
        // The encoded row gets a reservation.
        eval.meter.settle(metered_bytes);
        Ok(Some(values))
    }
}

/// Yields loaded rows as batches with these types, for routing to partitions.
pub(crate) struct LoadedBatches(pub LoadedRows, pub Vec<TypeId>);

impl Operator for LoadedBatches {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let wanted = cx.take(BATCH_ROWS);
        if wanted == 0 {
            return Ok(Progress::Yield);
        }
        let mut batch = Batch::with_types(&self.1);
        while batch.rows() < wanted
            && let Some(row) = self.0.next_row(cx.eval)?
        {
            batch.push_row(&row);
        }
        Ok(if batch.rows() == 0 { Progress::Done } else { Progress::Batch(batch) })
    }
}
