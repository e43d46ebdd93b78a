//! Finds the rows of a window frame. Positions refer to the sorted order.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::LazyLock;

use phantom_base::{Error, Result, SqlState};
use phantom_functions::catalog;
use phantom_ir::bound::{Exclusion, FrameMode};
use phantom_types::{Datum, EvalContext, Interval, TypeId, ValueRef};

use super::input::SortedInput;
use crate::operator::StepContext;

/// `22013`
pub(crate) const INVALID_OFFSET: SqlState = SqlState(*b"22013");

/// A frame clause whose offsets are evaluated.
pub(crate) struct RowFrame {
    pub mode: FrameMode,
    pub exclusion: Exclusion,
    pub start: Edge,
    pub end: Edge,
}

/// One end of a frame.
pub(crate) enum Edge {
    Unbounded,
    /// So many rows or groups after the current one.
    Count(i64),
    /// A difference in the value of the sort key.
    Distance {
        offset: Datum,
        precedes: bool,
    },
}

/// The frame of one row.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct FrameRows {
    pub span: Range<usize>,
    /// The excluded rows before and after the current one. The second may include that row.
    pub excluded: [Range<usize>; 2],
}

impl FrameRows {
    /// The positions of its rows within `part` of its span. Some of the ranges may be empty.
    pub fn parts(&self, part: &Range<usize>) -> [Range<usize>; 3] {
        let [first, second] = &self.excluded;
        let between = |start: usize, end: usize| start.max(part.start)..end.min(part.end);
        [between(0, first.start), between(first.end, second.start), between(second.end, usize::MAX)]
    }

    /// The positions of all its rows.
    pub fn positions(&self) -> impl DoubleEndedIterator<Item = usize> + use<> {
        let [first, second, third] = self.parts(&self.span);
        first.chain(second).chain(third)
    }
}

/// The current row among the sorted rows.
#[derive(Default)]
pub(super) struct Position {
    pub row: usize,
    pub partition: Range<usize>,
    pub peers: Range<usize>,
    /// The number of its peer group, as in `SortedInput::seek_group`.
    pub group: i64,
    /// The number of peer groups in earlier partitions.
    pub earlier_groups: i64,
}

impl RowFrame {
    /// The frame of a row; `None` if the step's budget is spent. `edges` are the start and end for the previous row.
    /// As in PostgreSQL, they never move back.
    pub(super) fn rows(
        &self,
        current: &Position,
        edges: &mut [usize; 2],
        input: &mut SortedInput,
        cx: &mut StepContext<'_>,
    ) -> Result<Option<FrameRows>> {
        for (is_end, edge) in [false, true].into_iter().zip(edges.iter_mut()) {
            if !self.move_edge(is_end, current, edge, input, cx)? {
                return Ok(None);
            }
        }
        let [start, end] = *edges;
        let excluded = match self.exclusion {
            Exclusion::Nothing => [0..0, 0..0],
            Exclusion::Row => [0..0, current.row..current.row + 1],
            Exclusion::Group => [0..0, current.peers.clone()],
            Exclusion::Ties if current.peers.len() == 1 => [0..0, 0..0],
            Exclusion::Ties => {
                [current.peers.start..current.row, current.row + 1..current.peers.end]
            }
        };
        Ok(Some(FrameRows { span: start..end.max(start), excluded }))
    }

    /// Moves to the first position in the frame, or with `is_end` to the first one after it. Returns whether it has arrived.
    fn move_edge(
        &self,
        is_end: bool,
        current: &Position,
        edge: &mut usize,
        input: &mut SortedInput,
        cx: &mut StepContext<'_>,
    ) -> Result<bool> {
        let Range { start, end } = current.partition;
        let side = |rows: &Range<usize>| if is_end { rows.end } else { rows.start };
        *edge = start.max(*edge);
        match if is_end { &self.end } else { &self.start } {
            Edge::Unbounded => *edge = side(&current.partition),
            Edge::Count(count) if self.mode == FrameMode::Rows => {
                let place = (current.row as i64 + i64::from(is_end)).saturating_add(*count);
                *edge = usize::try_from(place).unwrap_or(0).clamp(start, end);
            }
            Edge::Count(0) => *edge = side(&current.peers),
            Edge::Count(count) => {
                let group = (current.group + i64::from(is_end)).saturating_add(*count);
                return input.seek_group(group, edge, end, cx);
            }
            Edge::Distance { offset, precedes } => {
                let key = *input
                    .order
                    .first()
                    .ok_or_else(|| Error::internal("a RANGE frame has no sort key"))?;
                let base = input.rows.datum(key.target.into(), current.row)?;
                if base.is_null() {
                    *edge = side(&current.peers);
                    return Ok(true);
                }
                while *edge < end {
                    let order = match input.rows.datum(key.target.into(), *edge)? {
                        Datum::Null if key.nulls_first => Ordering::Less,
                        Datum::Null => Ordering::Greater,
                        value if key.descending => {
                            compare_with_offset(&value, &base, offset, !precedes, cx.eval)?
                                .reverse()
                        }
                        value => compare_with_offset(&value, &base, offset, *precedes, cx.eval)?,
                    };
                    if order.is_gt() || order.is_eq() && !is_end {
                        break;
                    }
                    if cx.take(1) == 0 {
                        return Ok(false);
                    }
                    *edge += 1;
                }
            }
        }
        Ok(true)
    }
}

/// Compares `value` with `base + offset`, or with `base - offset`. An infinite distance from infinity reaches every number.
fn compare_with_offset(
    value: &Datum,
    base: &Datum,
    offset: &Datum,
    subtracts: bool,
    eval: &EvalContext,
) -> Result<Ordering> {
    let order = |a: &Datum, b: &Datum| ValueRef::from(a).compare(b.into());
    let invalid =
        || Error::new(INVALID_OFFSET, "invalid preceding or following size in window function");
    let compare_integers = |value: i64, base: i64, offset: i64| {
        let offset = i128::from(u64::try_from(offset).map_err(|_| invalid())?);
        Ok((i128::from(value) - i128::from(base)).cmp(&if subtracts { -offset } else { offset }))
    };
    let no_time = Datum::Interval(Interval::default());

    match (value, base, offset) {
        (Datum::Float4(value), Datum::Float4(base), _) => compare_with_offset(
            &Datum::Float8((*value).into()),
            &Datum::Float8((*base).into()),
            offset,
            subtracts,
            eval,
        ),
        (_, _, Datum::Float8(offset)) if offset.is_nan() || *offset < 0.0 => Err(invalid()),
        (Datum::Float8(number), Datum::Float8(from), Datum::Float8(offset)) => {
            let bound = if subtracts { from - offset } else { from + offset };
            Ok(if number.is_nan() || from.is_nan() {
                order(value, base)
            } else {
                number.partial_cmp(&bound).unwrap_or(Ordering::Equal)
            })
        }
        (_, _, Datum::Numeric(offset)) if offset.is_nan() || offset.signum() < 0 => Err(invalid()),
        (Datum::Numeric(number), Datum::Numeric(from), _) if number.is_nan() || from.is_nan() => {
            Ok(order(value, base))
        }
        (Datum::Numeric(number), Datum::Numeric(from), Datum::Numeric(offset)) => {
            let bound = if subtracts { from.subtract(offset) } else { from.add(offset) }?;
            Ok(if bound.is_nan() { Ordering::Equal } else { number.compare(&bound) })
        }
        // A frame does not wrap around midnight.
        (Datum::Time(value), Datum::Time(base), Datum::Interval(offset)) => {
            compare_integers(*value, *base, offset.micros)
        }
        // A packed `timetz` is its time in UTC, followed by the zone that breaks ties.
        (Datum::Packed(TypeId::TIMETZ, value), Datum::Packed(_, base), Datum::Interval(offset)) => {
            let ((value, zone), (base, base_zone)) =
                value.split_first_chunk().zip(base.split_first_chunk()).ok_or_else(mismatch)?;
            let [value, base] = [value, base].map(|bytes| i64::from_be_bytes(*bytes) ^ i64::MIN);
            Ok(compare_integers(value, base, offset.micros)?.then(zone.cmp(base_zone)))
        }
        (_, _, Datum::Interval(_)) if order(offset, &no_time).is_lt() => Err(invalid()),
        (_, _, Datum::Interval(_)) => {
            // Adding no time gives a date the type of the bound.
            let bound = shifted(base, if subtracts { "-" } else { "+" }, offset, eval)?;
            Ok(order(&shifted(value, "+", &no_time, eval)?, &bound))
        }
        _ => match [value, base, offset].map(Datum::as_i64) {
            [Some(value), Some(base), Some(offset)] => compare_integers(value, base, offset),
            _ => Err(mismatch()),
        },
    }
}

fn shifted(time: &Datum, operator: &str, interval: &Datum, eval: &EvalContext) -> Result<Datum> {
    static SHIFTS: LazyLock<Vec<&phantom_types::postgres::Operator>> = LazyLock::new(|| {
        catalog::OPERATORS
            .iter()
            .filter(|candidate| {
                candidate.right == TypeId::INTERVAL && matches!(candidate.name, "+" | "-")
            })
            .collect()
    });
    let ty = match time {
        Datum::Date(_) => TypeId::DATE,
        Datum::Timestamp(_) => TypeId::TIMESTAMP,
        Datum::TimestampTz(_) => TypeId::TIMESTAMPTZ,
        Datum::Interval(_) => TypeId::INTERVAL,
        _ => return Err(mismatch()),
    };
    let found =
        SHIFTS.iter().find(|candidate| candidate.left == Some(ty) && candidate.name == operator);
    found
        .and_then(|shift| catalog::procedure(shift.procedure))
        .ok_or_else(mismatch)?
        .call(&[time.clone(), interval.clone()], eval)
}

fn mismatch() -> Error {
    Error::internal("the offset of a RANGE frame does not fit its sort key")
}
