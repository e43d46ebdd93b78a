//! An aggregate over the frames of successive rows.
//!
//! A state continues while the frame only grows at its end. If the start moves, it begins again. For a wide frame and
//! states that combine exactly, it then begins at the frame's end, and the rows before are summarized as *suffixes*:
//! one state from every `CHUNK_ROWS`-th row up to there. A row's cost thus does not grow with its frame.

use std::ops::Range;

use phantom_base::Result;
use phantom_functions::aggregates::{Function, Groups, States};
use phantom_types::{Column, Datum, Selection, TypeId};

use super::WindowComputation;
use super::frame::FrameRows;
use crate::operator::StepContext;
use crate::spill::Spool;

const CHUNK_ROWS: usize = 64;

/// The states of one call in one partition.
pub(super) struct Accumulator {
    states: States,
    /// The rows in `states`.
    rows: Range<usize>,
    /// The longest suffix is last.
    suffixes: Vec<States>,
    suffix_bytes: usize,
    /// The latest frame, and its value once that is known.
    frame: FrameRows,
    value: Option<Datum>,
}

impl Accumulator {
    /// No rows yet, for a frame and those that follow it.
    pub fn new(empty: &States, frame: &FrameRows) -> Self {
        Self {
            states: one_group(empty),
            rows: frame.span.start..frame.span.start,
            suffixes: Vec::new(),
            suffix_bytes: 0,
            frame: frame.clone(),
            value: None,
        }
    }

    pub fn size_bytes(&self) -> usize {
        self.states.size_bytes() + self.suffix_bytes + size_of_val(self.suffixes.as_slice())
    }

    /// The first row of the longest suffix.
    fn first_row(&self) -> usize {
        self.rows.start - self.suffixes.len() * CHUNK_ROWS
    }

    /// Drops the states that include rows outside the next frame.
    fn move_to(&mut self, frame: &FrameRows, empty: &States) {
        let Range { start, end } = frame.span;
        if self.frame.excluded != frame.excluded || start > self.rows.start || end < self.rows.end {
            *self = Self::new(empty, frame);
            if end - start > 4 * CHUNK_ROWS
                && frame.excluded.iter().all(Range::is_empty)
                && combines_exactly(empty)
            {
                self.rows = end..end;
            }
        }
        while self.first_row() < start
            && let Some(suffix) = self.suffixes.pop()
        {
            self.suffix_bytes -= suffix.size_bytes();
        }
        self.frame.clone_from(frame);
        self.value = None;
    }

    /// The value over a frame; `None` if the step's budget is spent.
    pub fn value(
        &mut self,
        call: &WindowComputation,
        empty: &States,
        frame: &FrameRows,
        spool: &mut Spool,
        cx: &mut StepContext<'_>,
    ) -> Result<Option<Datum>> {
        if self.frame != *frame {
            self.move_to(frame, empty);
        }
        if self.value.is_some() {
            return Ok(self.value.clone());
        }
        let mut add = |states: &mut States, rows: Range<usize>, cx: &StepContext<'_>| {
            frame
                .parts(&rows)
                .into_iter()
                .try_for_each(|part| accumulate(states, call, spool, part, cx))
        };

        // Add the rows at the frame's end.
        while self.rows.end < frame.span.end {
            let count = cx.take(frame.span.end - self.rows.end);
            if count == 0 {
                return Ok(None);
            }
            add(&mut self.states, self.rows.end..self.rows.end + count, cx)?;
            self.rows.end += count;
        }
        if self.rows.start == frame.span.start {
            self.value = Some(self.states.finish(0)?);
            return Ok(self.value.clone());
        }

        // Extend the suffixes back to its start. The last piece is shorter than a chunk, and is not kept.
        while cx.take(CHUNK_ROWS) > 0 {
            let end = self.first_row();
            let count = CHUNK_ROWS.min(end - frame.span.start);
            let mut suffix = one_group(empty);
            add(&mut suffix, end - count..end, cx)?;
            if let Some(shorter) = self.suffixes.last() {
                suffix.combine(0, shorter, 0)?;
            }
            if count < CHUNK_ROWS {
                suffix.combine(0, &self.states, 0)?;
                self.value = Some(suffix.finish(0)?);
                break;
            }
            self.suffix_bytes += suffix.size_bytes();
            self.suffixes.push(suffix);
        }
        Ok(self.value.clone())
    }
}

fn one_group(empty: &States) -> States {
    let mut states = empty.clone();
    states.grow(1);
    states
}

/// Whether states are small, and combine to the value that their rows give one by one.
fn combines_exactly(states: &States) -> bool {
    let function = states.aggregate().function;
    matches!(function, Function::Spread(_)) && states.ty() == TypeId::NUMERIC
        || matches!(
            function,
            Function::CountRows
                | Function::Count
                | Function::SumIntegers
                | Function::AverageIntegers
                | Function::SumNumerics
                | Function::AverageNumerics
                | Function::SumLengths
                | Function::AverageLengths
                | Function::Min
                | Function::Max
                | Function::All
                | Function::Any
        )
}

/// Accumulates the rows at some positions that pass the call's filter.
fn accumulate(
    states: &mut States,
    call: &WindowComputation,
    spool: &mut Spool,
    mut positions: Range<usize>,
    cx: &StepContext<'_>,
) -> Result<()> {
    while !positions.is_empty() {
        let (columns, rows) = spool.read(positions.clone())?;
        positions.start += rows.len();
        let column = |at: usize| columns[at].slice(rows.clone());
        let arguments: Vec<Column> = call.arguments.clone().map(column).collect();
        let all = Selection::All(rows.len());
        let kept = call.filter.map(|filter| column(filter).true_rows(all));
        let selection =
            kept.as_ref().map_or(all, |kept| Selection::Rows { rows: kept, of: rows.len() });
        states.accumulate(Groups::One(0), &arguments, selection, &cx.eval.format)?;
    }
    Ok(())
}
