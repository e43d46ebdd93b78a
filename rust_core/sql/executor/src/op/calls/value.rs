//! Adds the result of a session's call to each row.
//!
//! A stable function is called once for each distinct list of arguments, and all calls of a batch share one pause.

use std::fmt::Write;

use phantom_base::{Map, Result};
use phantom_ir::bound::{EVALUATE_ONCE, FIRST_VOLATILE_CALL};
use phantom_ir::program::Program;
use phantom_types::{Batch, Column, Datum, SessionFormat, TypeId, format};

use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};
use crate::pause::{CallQueue, PendingCalls};

/// Appends two columns to its input, as a subquery does: the value, and NULL for its error.
pub(crate) struct CallColumn {
    input: Box<dyn Operator>,
    queue: CallQueue,
    number: u32,
    arguments: Vec<Program>,
    ty: TypeId,
    waiting: Option<WaitingBatch>,
    reservation: Reservation,
}

struct WaitingBatch {
    batch: Batch,
    /// The value of each row, or else the position of its call in the request.
    values: Vec<std::result::Result<Datum, usize>>,
    /// The positions of stable calls, by their keys.
    positions: Map<String, usize>,
    /// `None` if all values are known.
    pending: Option<PendingCalls>,
}

impl CallColumn {
    pub fn new(
        input: Box<dyn Operator>,
        queue: CallQueue,
        number: u32,
        arguments: Vec<Program>,
        ty: TypeId,
    ) -> Self {
        Self {
            input,
            queue,
            number,
            arguments,
            ty,
            waiting: None,
            reservation: Reservation::new("Function call"),
        }
    }

    /// Evaluates the arguments, and posts the calls whose results are unknown.
    fn begin(&mut self, batch: Batch, cx: &mut StepContext<'_>) -> Result<WaitingBatch> {
        let run =
            |argument: &mut Program| argument.run(batch.columns(), batch.selection(), cx.eval);
        let arguments =
            Batch::new(self.arguments.iter_mut().map(run).collect::<Result<_>>()?, batch.rows());
        cx.memory.resize(&mut self.reservation, batch.size_bytes() + arguments.size_bytes())?;

        let exact = SessionFormat::new(cx.eval.format.names.clone());
        let mut calls = Vec::new();
        let mut positions = Map::new();
        let mut request = |arguments| {
            calls.push(arguments);
            calls.len() - 1
        };
        let value = |mut arguments: Vec<Datum>| match self.number {
            EVALUATE_ONCE => Ok(arguments.remove(0)),
            FIRST_VOLATILE_CALL.. => Err(request(arguments)),
            _ => {
                let key = memo_key(self.number, &arguments, &exact);
                self.queue
                    .recall(&key)
                    .ok_or_else(|| *positions.entry(key).or_insert_with(|| request(arguments)))
            }
        };
        let values = (0..batch.rows()).map(|row| arguments.row(row)).map(value).collect();

        let pending = (!calls.is_empty()).then(|| self.queue.post(self.number, calls));
        Ok(WaitingBatch { batch, values, positions, pending })
    }
}

/// Identifies a call by the text of its arguments, because a function can tell equal values apart, such as 1.0 and 1.00.
fn memo_key(number: u32, arguments: &[Datum], exact: &SessionFormat) -> String {
    let mut key = number.to_string();
    for argument in arguments {
        key.push(',');
        if !argument.is_null() {
            let start = key.len();
            format::write_text(argument, exact, &mut key);
            write!(key, ":{start}").expect("a string accepts any text");
        }
    }
    key
}

impl Operator for CallColumn {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let waiting = match self.waiting.take() {
            Some(waiting) => waiting,
            None => match self.input.step(cx)? {
                Progress::Batch(batch) => self.begin(batch, cx)?,
                other => return Ok(other),
            },
        };
        let Some(results) =
            waiting.pending.as_ref().map_or(Some(Vec::new()), |pending| pending.poll(cx))
        else {
            self.waiting = Some(waiting);
            return Ok(Progress::Yield);
        };

        let result = |at: usize| {
            results.get(at).and_then(|rows| rows.first()?.first().cloned()).unwrap_or(Datum::Null)
        };
        for (key, at) in waiting.positions {
            self.queue.remember(key, result(at));
        }
        let values: Vec<Datum> =
            waiting.values.into_iter().map(|value| value.unwrap_or_else(result)).collect();
        let mut columns = waiting.batch.into_columns();
        columns.push(Column::from_datums(self.ty, &values));
        columns.push(Column::constant(TypeId::INT4, &Datum::Null, values.len()));
        Ok(Progress::Batch(Batch::new(columns, values.len())))
    }
}
