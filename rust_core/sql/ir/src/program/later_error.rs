//! Raises the error of a row only after the rows before it have been returned.
//!
//! PostgreSQL computes one row at a time, so a row that `LIMIT` or `EXISTS` never requests cannot fail. A batch
//! that fails is therefore bisected to find its first failing row. Volatile programs cannot run twice, and fail at once.

use std::ops::Range;

use phantom_base::{Error, Result};
use phantom_types::{Column, EvalContext, Selection};

use super::{Program, can_defer, narrow};

/// The error that ends an operator's rows, once the batch before it has been returned.
#[derive(Default)]
pub struct LaterError(Option<Error>);

/// The columns of a batch, and its number of rows.
type Rows<'a> = (&'a [Column], usize);

impl LaterError {
    /// Fails if the next row has an error.
    pub fn raise(&mut self) -> Result<()> {
        self.0.take().map_or(Ok(()), Err)
    }

    /// As `narrow`, but drops all rows from the first one that fails.
    pub fn narrow(
        &mut self,
        conditions: &mut [Program],
        batch: Rows<'_>,
        eval: &EvalContext,
    ) -> Result<Option<Vec<u32>>> {
        let (kept, rows) =
            self.until_failure(conditions, batch, eval, |conditions, (columns, rows)| {
                narrow(conditions, columns, rows, eval)
            })?;
        Ok(kept.or_else(|| (rows < batch.1).then(|| (0..rows as u32).collect())))
    }

    /// A column for each program, and their length. They end before the first row that fails.
    pub fn project(
        &mut self,
        programs: &mut [Program],
        batch: Rows<'_>,
        eval: &EvalContext,
    ) -> Result<(Vec<Column>, usize)> {
        self.until_failure(programs, batch, eval, |programs, (columns, rows)| {
            programs
                .iter_mut()
                .map(|program| program.run(columns, Selection::All(rows), eval))
                .collect()
        })
    }

    /// Evaluates the rows before the first one that fails. Returns the result and their number.
    fn until_failure<T>(
        &mut self,
        programs: &mut [Program],
        (columns, rows): Rows<'_>,
        eval: &EvalContext,
        evaluate: impl Fn(&mut [Program], Rows<'_>) -> Result<T>,
    ) -> Result<(T, usize)> {
        let held = eval.meter.held();
        let mut error = match evaluate(programs, (columns, rows)) {
            Ok(result) => return Ok((result, rows)),
            Err(error) if can_defer(&error) && !programs.iter().any(Program::is_volatile) => error,
            Err(error) => return Err(error),
        };

        let mut evaluate_part = |part: Range<usize>| {
            eval.meter.settle(held);
            let columns: Vec<_> = columns.iter().map(|column| column.slice(part.clone())).collect();
            evaluate(programs, (&columns, part.len()))
        };

        // All rows before `suspects` pass, and `error` belongs to one of the suspects.
        let mut suspects = 0..rows;
        while suspects.len() > 1 {
            let middle = suspects.start.midpoint(suspects.end);
            match evaluate_part(suspects.start..middle) {
                Ok(_) => suspects.start = middle,
                Err(earlier) if can_defer(&earlier) => (error, suspects.end) = (earlier, middle),
                Err(fatal) => return Err(fatal),
            }
        }

        self.0 = Some(error);
        Ok((evaluate_part(0..suspects.start)?, suspects.start))
    }
}
