//! Evaluates window functions over rows sorted by partition and order.
//!
//! The rows are sorted, and then processed one at a time, once their partition is complete. Both the sort and the
//! partition may spill.

#![expect(
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    reason = "places are numbers of rows, far below 2^53"
)]

mod aggregate;
pub(crate) mod frame;
mod input;

use std::ops::Range;

use phantom_base::{Error, Result, SqlState};
use phantom_functions::aggregates::States;
use phantom_ir::bound::SortKey;
use phantom_ir::program::Program;
use phantom_ir::window_functions::WindowFunction as Function;
use phantom_types::{BATCH_ROWS, Batch, Column, Datum, TypeId};

use self::aggregate::Accumulator;
use self::frame::{FrameRows, Position, RowFrame};
use self::input::{SortedInput, WithOperands};
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};
use crate::spill::Spool;

/// The size of computed values from which they are returned, in bytes.
const COMPUTED_BYTES: usize = 1 << 20;

/// `22014`
const INVALID_ARGUMENT_FOR_NTILE: SqlState = SqlState(*b"22014");
/// `22016`
const INVALID_ARGUMENT_FOR_NTH_VALUE: SqlState = SqlState(*b"22016");

/// The configuration of a `WindowRows`.
pub(crate) struct WindowParts {
    pub input: Box<dyn Operator>,
    /// The number of input columns. The values of the programs follow them.
    pub width: usize,
    pub programs: Vec<Program>,
    /// The types of all these columns.
    pub types: Vec<TypeId>,
    /// The partition keys and the sort keys, over those columns.
    pub partition: Vec<SortKey>,
    pub order: Vec<SortKey>,
    pub frame: RowFrame,
    pub calls: Vec<WindowComputation>,
}

/// A call of a window function.
pub(crate) struct WindowComputation {
    pub over: Over,
    /// The columns of its arguments.
    pub arguments: Range<usize>,
    /// The column of its FILTER.
    pub filter: Option<usize>,
    pub ty: TypeId,
}

/// The computation of a call.
pub(crate) enum Over {
    /// An aggregate over the frame, in its initial state.
    Rows(States),
    /// A function of the row's position, or of another row's value.
    Place(Function),
}

impl Over {
    fn reads_frame(&self) -> bool {
        matches!(
            self,
            Self::Rows(_)
                | Self::Place(Function::FirstValue | Function::LastValue | Function::NthValue)
        )
    }
}

/// The operator that evaluates one window. Positions refer to the sorted order.
pub(crate) struct WindowRows {
    input: SortedInput,
    width: usize,
    /// `None` if no call reads it.
    frame: Option<RowFrame>,
    calls: Vec<WindowComputation>,
    /// The current row. The end of its peers may not be known yet.
    position: Position,
    edges: [usize; 2],
    accumulators: Vec<Option<Accumulator>>,
    /// The computed values of the rows not yet returned, and the position of the first such row.
    computed: Vec<Column>,
    computed_bytes: usize,
    emitted: usize,
    reservation: Reservation,
}

impl WindowRows {
    /// Creates the operator.
    pub fn new(parts: WindowParts) -> Self {
        let WindowParts { input, width, programs, types, partition, order, frame, calls } = parts;
        Self {
            input: SortedInput::new(WithOperands { input, programs }, &types, partition, order),
            width,
            frame: calls.iter().any(|call| call.over.reads_frame()).then_some(frame),
            position: Position::default(),
            edges: [0, 0],
            accumulators: calls.iter().map(|_| None).collect(),
            computed: calls.iter().map(|call| Column::new(call.ty)).collect(),
            computed_bytes: 0,
            calls,
            emitted: 0,
            reservation: Reservation::new("WindowAgg"),
        }
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let states: usize = self.accumulators.iter().flatten().map(Accumulator::size_bytes).sum();
        cx.memory.resize(&mut self.reservation, states + self.computed_bytes)
    }

    /// Enters the next partition and peer group where they begin. Returns false if no complete partition is left.
    fn enter_row(&mut self) -> bool {
        let at = &mut self.position;
        if at.row == at.partition.end {
            let Some(end) = self.input.partition_ends.pop_front() else { return false };
            at.partition = at.row..end;
            at.earlier_groups = at.group;
            self.accumulators.fill_with(|| None);
        }
        if at.row == at.peers.end {
            at.peers = at.row..at.row + 1;
            at.group += 1;
        }
        true
    }

    /// Computes the remaining values of the current row. Returns false if the step's budget is spent.
    fn compute_row(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let at = &mut self.position;
        if at.row == at.peers.start
            && !self.input.seek_group(at.group + 1, &mut at.peers.end, at.partition.end, cx)?
        {
            return Ok(false);
        }
        let frame = match &self.frame {
            Some(frame) => frame.rows(at, &mut self.edges, &mut self.input, cx)?,
            None => Some(FrameRows::default()),
        };
        let Some(frame) = frame else { return Ok(false) };

        let rows = &mut self.input.rows;
        for ((call, accumulator), computed) in
            self.calls.iter().zip(&mut self.accumulators).zip(&mut self.computed)
        {
            if self.emitted + computed.len() > at.row {
                continue;
            }
            let value = match &call.over {
                Over::Place(function) => {
                    Some(value_of(*function, &call.arguments, at, &frame, rows)?)
                }
                Over::Rows(empty) => accumulator
                    .get_or_insert_with(|| Accumulator::new(empty, &frame))
                    .value(call, empty, &frame, rows, cx)?,
            };
            let Some(value) = value else { return Ok(false) };
            self.computed_bytes += value.heap_bytes();
            computed.push(&value);
        }
        Ok(true)
    }

    /// Takes the rows whose values are computed. They lie in one page.
    fn emit(&mut self) -> Result<Batch> {
        let (columns, rows) = self.input.rows.read(self.emitted..self.position.row)?;
        let mut columns: Vec<Column> =
            columns[..self.width].iter().map(|column| column.slice(rows.clone())).collect();
        for computed in &mut self.computed {
            let empty = Column::new(computed.ty());
            columns.push(std::mem::replace(computed, empty));
        }
        self.computed_bytes = 0;
        self.emitted = self.position.row;
        self.input.rows.forget_before(self.position.partition.start);
        Ok(Batch::new(columns, rows.len()))
    }
}

/// The value of a function that is no aggregate.
fn value_of(
    function: Function,
    arguments: &Range<usize>,
    at: &Position,
    frame: &FrameRows,
    rows: &mut Spool,
) -> Result<Datum> {
    let Range { start, end } = at.partition;
    let count = end - start;
    let mut argument = |number: usize, position: Option<usize>| {
        position.map_or(Ok(Datum::Null), |row| rows.datum(arguments.start + number, row))
    };
    Ok(match function {
        Function::RowNumber => Datum::Int8((at.row - start + 1) as i64),
        Function::Rank => Datum::Int8((at.peers.start - start + 1) as i64),
        Function::DenseRank => Datum::Int8(at.group - at.earlier_groups),
        Function::PercentRank if count < 2 => Datum::Float8(0.0),
        Function::PercentRank => {
            Datum::Float8((at.peers.start - start) as f64 / (count - 1) as f64)
        }
        Function::CumeDist => Datum::Float8((at.peers.end - start) as f64 / count as f64),
        Function::Ntile => match argument(0, Some(start))?.as_i64() {
            None => Datum::Null,
            Some(buckets) => bucket(at.row - start, count, buckets)?,
        },
        Function::Lag | Function::Lead => {
            let offset =
                if arguments.len() > 1 { argument(1, Some(at.row))?.as_i64() } else { Some(1) };
            let Some(offset) = offset else { return Ok(Datum::Null) };
            let offset = if function == Function::Lag { -offset } else { offset };
            let place = usize::try_from(at.row as i64 + offset).ok();
            match place.filter(|place| at.partition.contains(place)) {
                None if arguments.len() > 2 => argument(2, Some(at.row))?,
                place => argument(0, place)?,
            }
        }
        Function::FirstValue => argument(0, frame.positions().next())?,
        Function::LastValue => argument(0, frame.positions().next_back())?,
        Function::NthValue => match argument(1, Some(at.row))?.as_i64() {
            None => Datum::Null,
            Some(..1) => {
                let message = "argument of nth_value must be greater than zero";
                return Err(Error::new(INVALID_ARGUMENT_FOR_NTH_VALUE, message));
            }
            Some(number) => argument(
                0,
                frame.positions().nth(usize::try_from(number - 1).unwrap_or(usize::MAX)),
            )?,
        },
    })
}

/// The bucket of a row for `ntile`. If the buckets cannot be equal, the first ones have one more
/// row.
fn bucket(row: usize, count: usize, buckets: i64) -> Result<Datum> {
    let buckets =
        usize::try_from(buckets).ok().filter(|buckets| *buckets > 0).ok_or_else(|| {
            let message = "argument of ntile must be greater than zero";
            Error::new(INVALID_ARGUMENT_FOR_NTILE, message)
        })?;
    let (size, larger) = (count / buckets, count % buckets);
    let in_larger = larger * (size + 1);
    let at = if row < in_larger { row / (size + 1) } else { larger + (row - in_larger) / size };
    Ok(Datum::Int4(i32::try_from(at + 1).unwrap_or(i32::MAX)))
}

impl Operator for WindowRows {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if self.position.row == self.position.partition.end {
            self.input.rows.forget_before(self.emitted);
            if !self.input.read_partition(cx)? {
                return Ok(Progress::Yield);
            }
        }
        if !self.enter_row() {
            self.input.rows.release(cx.memory)?;
            return Ok(Progress::Done);
        }
        if cx.rows == 0 {
            return Ok(Progress::Yield);
        }

        let (_, in_page) = self.input.rows.read(self.emitted..self.emitted + BATCH_ROWS)?;
        loop {
            if !self.compute_row(cx)? {
                self.reserve(cx)?;
                return Ok(Progress::Yield);
            }
            self.position.row += 1;
            let is_full = self.position.row == self.emitted + in_page.len()
                || self.computed_bytes >= COMPUTED_BYTES;
            // Each row uses budget, even if no call reads other rows.
            if cx.take(1) == 0 || is_full || !self.enter_row() {
                self.reserve(cx)?;
                return self.emit().map(Progress::Batch);
            }
        }
    }
}
