//! Evaluates window functions over rows sorted by partition and order.
//!
//! All rows are buffered and sorted, then processed one at a time. An aggregate continues from the
//! previous row's state if the frame has only grown, and restarts otherwise.

#![expect(
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    reason = "places are numbers of rows, which have 32 bits"
)]

pub(crate) mod frame;

use std::ops::Range;

use self::frame::{Cursor, FrameRows, Position, RowFrame};
use phantom_agg::{Groups, States};
use phantom_base::{Error, Result, SqlState};
use phantom_query::bound::SortKey;
use phantom_query::window_functions::WindowFunction as Function;
use phantom_types::{BATCH_ROWS, Batch, Column, Datum, EvalContext, Selection, TypeId};

use super::sort::compare;
use crate::memory::Reservation;
use crate::merge_sort::MergeSort;
use crate::operator::{Operator, Progress, StepContext};
use crate::program::Program;
use crate::row_store::RowStore;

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

/// The state of an aggregate, and the rows that it has accumulated.
#[derive(Default)]
struct Accumulator {
    states: Option<States>,
    rows: Range<usize>,
    excluded: [Range<usize>; 2],
    value: Option<Datum>,
}

/// The operator that evaluates one window. Positions refer to the sorted order.
pub(crate) struct WindowRows {
    parts: WindowParts,
    rows: RowStore,
    is_read: bool,
    sorting: Option<MergeSort>,
    order: Option<Vec<u32>>,
    /// The current row, and the ranges of its partition and its peers as far as they are known.
    row: usize,
    partition: Range<usize>,
    peers: Range<usize>,
    /// The number of the current peer group within the partition.
    rank: i64,
    cursors: [Cursor; 2],
    taken: Vec<Accumulator>,
    /// The computed values of the rows not yet returned, and the position of the first such row.
    made: Vec<Column>,
    emitted: usize,
    held: Reservation,
}

impl WindowRows {
    /// Creates the operator.
    pub fn new(parts: WindowParts) -> Self {
        let rows = RowStore::new(&parts.types);
        let made = parts.calls.iter().map(|call| Column::new(call.ty)).collect();
        let taken = parts.calls.iter().map(|_| Accumulator::default()).collect();
        Self {
            parts,
            rows,
            is_read: false,
            sorting: None,
            order: None,
            row: 0,
            partition: 0..0,
            peers: 0..0,
            rank: 0,
            cursors: Default::default(),
            taken,
            made,
            emitted: 0,
            held: Reservation::new("WindowAgg"),
        }
    }

    fn keep(&mut self, batch: Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let rows = batch.rows();
        let mut made = Vec::with_capacity(self.parts.programs.len());
        for program in &mut self.parts.programs {
            made.push(program.run(batch.columns(), batch.selection(), cx.eval)?);
        }
        let columns = batch.into_columns().into_iter().chain(made).collect();
        self.rows.push(&Batch::new(columns, rows));
        self.reserve(cx)
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let states = self.taken.iter().filter_map(|taken| taken.states.as_ref());
        let states: usize = states.map(States::size_bytes).sum();
        let made: usize = self.made.iter().map(Column::size_bytes).sum();
        let rows = self.rows.size_bytes() + self.rows.len() * MergeSort::BYTES;
        cx.memory.resize(&mut self.held, rows + states + made)
    }

    /// Continues reading and sorting, and returns whether the sort is complete.
    fn sort(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let held = cx.eval.meter.held();
        while !self.is_read {
            match self.parts.input.step(cx)? {
                Progress::Batch(batch) => self.keep(batch, cx)?,
                Progress::Yield => return Ok(false),
                Progress::Done => self.is_read = true,
            }
            cx.eval.meter.settle(held);
        }
        if self.order.is_none() {
            let sorting = self.sorting.get_or_insert_with(|| MergeSort::new(self.rows.len()));
            let (columns, parts) = (self.rows.columns(), &self.parts);
            let is_sorted = sorting.step(cx, |a, b| {
                let (a, b) = (a as usize, b as usize);
                let by_partition = compare(columns, &parts.partition, a, b);
                by_partition.then_with(|| compare(columns, &parts.order, a, b))
            });
            if !is_sorted {
                return Ok(false);
            }
            self.order = self.sorting.take().map(MergeSort::into_order);
        }
        Ok(true)
    }

    /// Finds the current row's partition and peers. Returns false if the step's budget is spent.
    fn find_place(&mut self, cx: &mut StepContext<'_>) -> bool {
        if self.row == self.partition.end {
            self.partition = self.row..self.row + 1;
            self.peers = self.row..self.row;
            self.rank = 0;
            self.cursors = Default::default();
            self.taken.iter_mut().for_each(|taken| *taken = Accumulator::default());
        }
        let order = self.order.as_deref().unwrap_or_default();
        let (columns, parts) = (self.rows.columns(), &self.parts);
        if !reach(columns, order, &parts.partition, (&mut self.partition, order.len()), cx) {
            return false;
        }
        if self.row == self.peers.end {
            self.peers = self.row..self.row + 1;
            self.rank += 1;
        }
        reach(columns, order, &parts.order, (&mut self.peers, self.partition.end), cx)
    }

    /// The frame of the current row.
    fn frame(&mut self, eval: &EvalContext) -> Result<FrameRows> {
        let position = Position {
            columns: self.rows.columns(),
            order: self.order.as_deref().unwrap_or_default(),
            keys: &self.parts.order,
            row: self.row,
            partition: self.partition.clone(),
            peers: self.peers.clone(),
            group: self.rank - 1,
        };
        self.parts.frame.rows(&position, &mut self.cursors, eval)
    }

    /// Computes the remaining values of the current row. Returns false if the step's budget is
    /// spent.
    fn make(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let wanted = self.row + 1 - self.emitted;
        let frame = self.frame(cx.eval)?;
        for at in 0..self.parts.calls.len() {
            if self.made.get(at).is_some_and(|made| made.len() == wanted) {
                continue;
            }
            let call = self.parts.calls.get(at).expect("the call exists");
            let value = match &call.over {
                Over::Place(function) => Some(self.value(*function, &call.arguments, &frame)?),
                Over::Rows(_) => self.aggregated(at, &frame, cx)?,
            };
            let Some(value) = value else { return Ok(false) };
            self.made.get_mut(at).expect("each call has a slot").push(&value);
        }
        Ok(true)
    }

    /// The value of an aggregate over a frame; `None` if the step's budget is spent.
    fn aggregated(
        &mut self,
        at: usize,
        frame: &FrameRows,
        cx: &mut StepContext<'_>,
    ) -> Result<Option<Datum>> {
        let call = self.parts.calls.get(at).expect("the call exists");
        let taken = self.taken.get_mut(at).expect("each call has a slot");
        let Over::Rows(fresh) = &call.over else { unreachable!("the call is an aggregate") };

        // Reuse the state if the frame has only grown at its end.
        let goes_on = taken.excluded == frame.excluded
            && taken.rows.start == frame.span.start
            && taken.rows.end <= frame.span.end;
        let states = match &mut taken.states {
            Some(states) if goes_on => states,
            states => {
                (taken.rows, taken.value) = (frame.span.start..frame.span.start, None);
                taken.excluded.clone_from(&frame.excluded);
                let states = states.insert(fresh.clone());
                states.grow(1);
                states
            }
        };

        // Accumulate the rows that the state lacks.
        while taken.rows.end < frame.span.end {
            let rows = cx.take((frame.span.end - taken.rows.end).min(BATCH_ROWS));
            if rows == 0 {
                return Ok(None);
            }
            let order = self.order.as_deref().unwrap_or_default();
            let places = frame.within(&(taken.rows.end..taken.rows.end + rows));
            let next: Vec<u32> = places.filter_map(|it| order.get(it).copied()).collect();
            take_rows(states, call, (self.rows.columns(), &next), cx.eval)?;
            (taken.rows.end, taken.value) = (taken.rows.end + rows, None);
        }

        // Cache the value for later rows with the same frame.
        if taken.value.is_none() {
            taken.value = Some(states.finish(0)?);
        }
        Ok(taken.value.clone())
    }

    /// The value of an argument at a position.
    fn argument(&self, column: usize, place: usize) -> Datum {
        let order = self.order.as_deref().unwrap_or_default();
        let row = order.get(place).expect("the row position is in range");
        self.rows.columns().get(column).expect("arguments are columns").datum(*row as usize)
    }

    fn value(
        &self,
        function: Function,
        arguments: &Range<usize>,
        frame: &FrameRows,
    ) -> Result<Datum> {
        let Range { start, end } = self.partition;
        let count = end - start;
        let at = |place| self.argument(arguments.start, place);
        let second = || self.argument(arguments.start + 1, self.row);
        Ok(match function {
            Function::RowNumber => Datum::Int8((self.row - start + 1) as i64),
            Function::Rank => Datum::Int8((self.peers.start - start + 1) as i64),
            Function::DenseRank => Datum::Int8(self.rank),
            Function::PercentRank if count < 2 => Datum::Float8(0.0),
            Function::PercentRank => {
                Datum::Float8((self.peers.start - start) as f64 / (count - 1) as f64)
            }
            Function::CumeDist => Datum::Float8((self.peers.end - start) as f64 / count as f64),
            Function::Ntile => match at(start).as_i64() {
                None => Datum::Null,
                Some(buckets) => bucket(self.row - start, count, buckets)?,
            },
            Function::Lag | Function::Lead => {
                let offset = if arguments.len() > 1 { second().as_i64() } else { Some(1) };
                let Some(offset) = offset else { return Ok(Datum::Null) };
                let offset = if function == Function::Lag { -offset } else { offset };
                let place = usize::try_from(self.row as i64 + offset).ok();
                match place.filter(|place| self.partition.contains(place)) {
                    Some(place) => at(place),
                    None if arguments.len() > 2 => self.argument(arguments.start + 2, self.row),
                    None => Datum::Null,
                }
            }
            Function::FirstValue => frame.within(&frame.span).next().map_or(Datum::Null, at),
            Function::LastValue => frame.within(&frame.span).next_back().map_or(Datum::Null, at),
            Function::NthValue => match second().as_i64() {
                None => Datum::Null,
                Some(number) if number < 1 => {
                    let message = "argument of nth_value must be greater than zero";
                    return Err(Error::new(INVALID_ARGUMENT_FOR_NTH_VALUE, message));
                }
                Some(number) => frame
                    .within(&frame.span)
                    .nth(usize::try_from(number - 1).unwrap_or(usize::MAX))
                    .map_or(Datum::Null, at),
            },
        })
    }

    /// Takes the rows whose values are computed.
    fn emit(&mut self) -> Option<Batch> {
        let order = self.order.as_deref().unwrap_or_default();
        let rows = order.get(self.emitted..self.row).filter(|rows| !rows.is_empty())?;
        let input = self.rows.columns().iter().take(self.parts.width);
        let mut columns: Vec<Column> = input.map(|column| column.gather(rows)).collect();
        for made in &mut self.made {
            let empty = Column::new(made.ty());
            columns.push(std::mem::replace(made, empty));
        }
        self.emitted = self.row;
        Some(Batch::new(columns, rows.len()))
    }
}

/// Extends a range over all following rows with equal keys. Returns false if the step's budget is
/// spent.
fn reach(
    columns: &[Column],
    order: &[u32],
    keys: &[SortKey],
    (range, end): (&mut Range<usize>, usize),
    cx: &mut StepContext<'_>,
) -> bool {
    let row = |place: usize| order.get(place).map_or(0, |row| *row as usize);
    while range.end < end && compare(columns, keys, row(range.start), row(range.end)).is_eq() {
        if cx.take(1) == 0 {
            return false;
        }
        range.end += 1;
    }
    true
}

/// Accumulates the rows that pass the call's filter.
fn take_rows(
    states: &mut States,
    call: &WindowComputation,
    (columns, rows): (&[Column], &[u32]),
    eval: &EvalContext,
) -> Result<()> {
    let column = |at: usize| columns.get(at).expect("operands are columns").gather(rows);
    let arguments: Vec<Column> = call.arguments.clone().map(column).collect();
    let all = Selection::All(rows.len());
    let kept = call.filter.map(|filter| column(filter).true_rows(all));
    let selection = match &kept {
        Some(kept) => Selection::Rows { rows: kept, of: rows.len() },
        None => all,
    };
    states.accumulate(Groups::One(0), &arguments, selection, &eval.format)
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
        if !self.sort(cx)? {
            return Ok(Progress::Yield);
        }
        let count = self.order.as_ref().map_or(0, Vec::len);
        while self.row < count && self.row - self.emitted < BATCH_ROWS {
            if !self.find_place(cx) || !self.make(cx)? {
                self.reserve(cx)?;
                return Ok(Progress::Yield);
            }
            // Each row uses budget, even if no call reads other rows.
            self.row += 1;
            if cx.take(1) == 0 {
                break;
            }
        }
        self.reserve(cx)?;
        Ok(self.emit().map_or(Progress::Done, Progress::Batch))
    }
}
