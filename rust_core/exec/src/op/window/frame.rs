//! Finds the rows of a window frame. Positions refer to the sorted order.

use std::cmp::Ordering;
use std::ops::Range;

use phantom_base::{Error, Result, SqlState};
use phantom_query::bound::{Exclusion, FrameMode, SortKey};
use phantom_types::{Column, Datum, EvalContext, Interval, TypeId, ValueRef, catalog};

use crate::op::sort::compare;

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
#[derive(Clone, Default)]
pub(super) struct FrameRows {
    pub span: Range<usize>,
    /// The excluded rows before and after the current one. The second may include that row.
    pub excluded: [Range<usize>; 2],
}

impl FrameRows {
    /// The positions of its rows within `part` of its span.
    pub fn within(&self, part: &Range<usize>) -> impl DoubleEndedIterator<Item = usize> + use<> {
        let [first, second] = &self.excluded;
        let between = |start: usize, end: usize| start.max(part.start)..end.min(part.end);
        between(0, first.start)
            .chain(between(first.end, second.start))
            .chain(between(second.end, usize::MAX))
    }
}

/// The current row among the sorted rows.
pub(super) struct Position<'a> {
    pub columns: &'a [Column],
    pub order: &'a [u32],
    pub keys: &'a [SortKey],
    pub row: usize,
    pub partition: Range<usize>,
    pub peers: Range<usize>,
    /// The number of peer groups before the row's, in its partition.
    pub group: i64,
}

/// The place of an edge for the previous row. An edge never moves back within a partition.
#[derive(Clone, Copy, Default)]
pub(super) struct Cursor {
    at: usize,
    group: i64,
}

impl RowFrame {
    /// The frame of a row. The cursors start anew with each partition.
    pub(super) fn rows(
        &self,
        of: &Position<'_>,
        cursors: &mut [Cursor; 2],
        eval: &EvalContext,
    ) -> Result<FrameRows> {
        let start = self.place(false, of, &mut cursors[0], eval)?;
        let end = self.place(true, of, &mut cursors[1], eval)?;
        let excluded = match self.exclusion {
            Exclusion::Nothing => [0..0, 0..0],
            Exclusion::Row => [0..0, of.row..of.row + 1],
            Exclusion::Group => [0..0, of.peers.clone()],
            Exclusion::Ties if of.peers.len() == 1 => [0..0, 0..0],
            Exclusion::Ties => [of.peers.start..of.row, of.row + 1..of.peers.end],
        };
        Ok(FrameRows { span: start..end.max(start), excluded })
    }

    /// The first position in the frame, or with `is_end` the first one after it.
    fn place(
        &self,
        is_end: bool,
        of: &Position<'_>,
        cursor: &mut Cursor,
        eval: &EvalContext,
    ) -> Result<usize> {
        let Range { start, end } = of.partition;
        let side = |rows: &Range<usize>| if is_end { rows.end } else { rows.start };
        let row = |place: usize| of.order.get(place).map_or(0, |row| *row as usize);
        cursor.at = cursor.at.max(start);
        match if is_end { &self.end } else { &self.start } {
            Edge::Unbounded => return Ok(side(&of.partition)),
            Edge::Count(count) if self.mode == FrameMode::Rows => {
                let place = (of.row as i64 + i64::from(is_end)).saturating_add(*count);
                return Ok(usize::try_from(place).unwrap_or(0).clamp(start, end));
            }
            Edge::Count(0) => return Ok(side(&of.peers)),
            Edge::Count(count) => {
                let wanted = (of.group + i64::from(is_end)).saturating_add(*count);
                while cursor.at < end && cursor.group < wanted {
                    eval.meter.spend(1)?;
                    cursor.group += i64::from(
                        compare(of.columns, of.keys, row(cursor.at), row(cursor.at + 1)).is_ne(),
                    );
                    cursor.at += 1;
                }
            }
            Edge::Distance { offset, precedes } => {
                let key = of
                    .keys
                    .first()
                    .ok_or_else(|| Error::internal("a RANGE frame has no sort key"))?;
                let column =
                    of.columns.get(usize::from(key.target)).expect("sort keys are columns");
                let base = column.datum(row(of.row));
                if base.is_null() {
                    return Ok(side(&of.peers));
                }
                while cursor.at < end {
                    eval.meter.spend(1)?;
                    let order = match column.datum(row(cursor.at)) {
                        Datum::Null if key.nulls_first => Ordering::Less,
                        Datum::Null => Ordering::Greater,
                        value if key.descending => {
                            beside(&value, &base, offset, !precedes, eval)?.reverse()
                        }
                        value => beside(&value, &base, offset, *precedes, eval)?,
                    };
                    if order.is_gt() || order.is_eq() && !is_end {
                        break;
                    }
                    cursor.at += 1;
                }
            }
        }
        Ok(cursor.at)
    }
}

/// Compares `value` with `base + offset`, or with `base - offset`. An infinite distance from infinity reaches every number.
fn beside(
    value: &Datum,
    base: &Datum,
    offset: &Datum,
    subtracts: bool,
    eval: &EvalContext,
) -> Result<Ordering> {
    let order = |a: &Datum, b: &Datum| ValueRef::from(a).compare(b.into());
    let invalid =
        || Error::new(INVALID_OFFSET, "invalid preceding or following size in window function");
    let of_integers = |value: i64, base: i64, offset: i64| {
        let offset = i128::from(u64::try_from(offset).map_err(|_| invalid())?);
        Ok((i128::from(value) - i128::from(base)).cmp(&if subtracts { -offset } else { offset }))
    };
    let no_time = Datum::Interval(Interval::default());

    match (value, base, offset) {
        (Datum::Float4(value), Datum::Float4(base), _) => beside(
            &Datum::Float8((*value).into()),
            &Datum::Float8((*base).into()),
            offset,
            subtracts,
            eval,
        ),
        (_, _, Datum::Float8(offset)) if offset.is_nan() || *offset < 0.0 => Err(invalid()),
        (Datum::Float8(own), Datum::Float8(from), Datum::Float8(offset)) => {
            let bound = if subtracts { from - offset } else { from + offset };
            Ok(if own.is_nan() || from.is_nan() {
                order(value, base)
            } else {
                own.partial_cmp(&bound).unwrap_or(Ordering::Equal)
            })
        }
        (_, _, Datum::Numeric(offset)) if offset.is_nan() || offset.signum() < 0 => Err(invalid()),
        (Datum::Numeric(own), Datum::Numeric(from), _) if own.is_nan() || from.is_nan() => {
            Ok(order(value, base))
        }
        (Datum::Numeric(own), Datum::Numeric(from), Datum::Numeric(offset)) => {
            let bound = if subtracts { from.subtract(offset) } else { from.add(offset) }?;
            Ok(if bound.is_nan() { Ordering::Equal } else { own.compare(&bound) })
        }
        // A frame does not wrap around midnight.
        (Datum::Time(value), Datum::Time(base), Datum::Interval(offset)) => {
            of_integers(*value, *base, offset.micros)
        }
        (_, _, Datum::Interval(_)) if order(offset, &no_time).is_lt() => Err(invalid()),
        (_, _, Datum::Interval(_)) => {
            // Adding no time gives a date the type of the bound.
            let bound = shifted(base, if subtracts { "-" } else { "+" }, offset, eval)?;
            Ok(order(&shifted(value, "+", &no_time, eval)?, &bound))
        }
        _ => match [value, base, offset].map(Datum::as_i64) {
            [Some(value), Some(base), Some(offset)] => of_integers(value, base, offset),
            _ => Err(mismatch()),
        },
    }
}

fn shifted(time: &Datum, operator: &str, interval: &Datum, eval: &EvalContext) -> Result<Datum> {
    let ty = match time {
        Datum::Date(_) => TypeId::DATE,
        Datum::Timestamp(_) => TypeId::TIMESTAMP,
        Datum::TimestampTz(_) => TypeId::TIMESTAMPTZ,
        Datum::Interval(_) => TypeId::INTERVAL,
        _ => return Err(mismatch()),
    };
    let found = catalog::OPERATORS
        .iter()
        .find(|it| it.right == TypeId::INTERVAL && it.left == Some(ty) && it.name == operator);
    found
        .and_then(|it| catalog::procedure(it.procedure))
        .ok_or_else(mismatch)?
        .call(&[time.clone(), interval.clone()], eval)
}

fn mismatch() -> Error {
    Error::internal("the offset of a RANGE frame does not fit its sort key")
}
