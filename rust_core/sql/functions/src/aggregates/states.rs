//! Aggregate states, one per group: accumulating, combining, serialising and finishing.

use phantom_base::Result;
use phantom_base::bytes::Reader;
use phantom_types::codec::row::RowLayout;
use phantom_types::{
    Column, Datum, Money, Numeric, Selection, SessionFormat, TypeId, ValueRef, Values,
};

use crate::Fold;
use crate::aggregates::errors::{add_counts, corrupt, short};
use crate::aggregates::folded::Folded;
use crate::aggregates::lists::List;
use crate::aggregates::pieces::Pieces;
use crate::aggregates::registry::{Aggregate, Function};
use crate::aggregates::regression::Pairs;
use crate::aggregates::rounded::Rounded;
use crate::aggregates::single::{add_bits, add_boolean, keep_extreme};
use crate::aggregates::squares::Squares;
use crate::aggregates::sums::{FloatSum, IntegerSum, IntervalSum, NumericSum};
use crate::aggregates::vectors::VectorSum;

/// The format version of serialized states, stored in their first byte.
pub const STATE_FORMAT: u8 = 1;

/// The group of each selected row.
#[derive(Clone, Copy, Debug)]
pub enum Groups<'a> {
    /// All rows belong to this group.
    One(u32),
    /// One entry per selected row, in order.
    Each(&'a [u32]),
}

/// The phase of an aggregation. The discriminants are those of the bound query's codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// From rows to values.
    Whole = 0,
    /// From rows to serialized states, as `bytea`.
    Partial = 1,
    /// From serialized states to values.
    Final = 2,
}

/// The states of all groups, in a `Vec` of the type that the aggregate needs.
#[derive(Clone, Debug)]
enum Vectors {
    Counts(Vec<i64>),
    Integers(Vec<IntegerSum>),
    Numerics(Vec<NumericSum>),
    Floats(Vec<FloatSum>),
    Lengths(Vec<IntervalSum>),
    Dimensions(Vec<VectorSum>),
    Squares(Vec<Squares>),
    Pairs(Vec<Pairs>),
    /// The empty state, which each new group copies, and the states of the groups.
    Rounded(Rounded, Vec<Rounded>),
    Extremes(Vec<Datum>),
    Booleans(Vec<Option<bool>>),
    Bits(Vec<Option<i64>>),
    Folded(Fold, Vec<Folded>),
    Lists(Vec<List>),
    Pieces(Vec<Pieces>),
}

/// The states of one aggregate, one per group.
#[derive(Clone, Debug)]
pub struct States {
    aggregate: &'static Aggregate,
    /// The aggregate's concrete result type.
    ty: TypeId,
    phase: Phase,
    vectors: Vectors,
    heap_bytes: usize,
}

impl States {
    /// Creates states without any group. `ty` is the result type, which a polymorphic aggregate does not fix.
    pub fn new(aggregate: &'static Aggregate, ty: TypeId, phase: Phase) -> Self {
        if phase == Phase::Whole
            && let Some(empty) = Rounded::new(aggregate.function, ty)
        {
            return Self {
                aggregate,
                ty,
                phase,
                vectors: Vectors::Rounded(empty, Vec::new()),
                heap_bytes: 0,
            };
        }
        let vectors = match aggregate.function {
            Function::CountRows | Function::Count => Vectors::Counts(Vec::new()),
            Function::SumIntegers | Function::AverageIntegers => Vectors::Integers(Vec::new()),
            Function::SumNumerics | Function::AverageNumerics => Vectors::Numerics(Vec::new()),
            Function::SumFloats | Function::AverageFloats => Vectors::Floats(Vec::new()),
            Function::SumLengths | Function::AverageLengths => Vectors::Lengths(Vec::new()),
            Function::SumVectors | Function::AverageVectors => Vectors::Dimensions(Vec::new()),
            Function::Spread(_) => Vectors::Squares(Vec::new()),
            Function::Regression(_) => Vectors::Pairs(Vec::new()),
            Function::Min | Function::Max | Function::First => Vectors::Extremes(Vec::new()),
            Function::All | Function::Any => Vectors::Booleans(Vec::new()),
            Function::BitAnd | Function::BitOr | Function::BitXor => Vectors::Bits(Vec::new()),
            Function::Fold(fold) => Vectors::Folded(fold, Vec::new()),
            Function::Elements | Function::Arrays => Vectors::Lists(Vec::new()),
            Function::Joined | Function::JsonArray | Function::JsonRows | Function::JsonObject => {
                Vectors::Pieces(Vec::new())
            }
        };
        Self { aggregate, ty, phase, vectors, heap_bytes: 0 }
    }

    /// Drops all groups.
    pub fn clear(&mut self) {
        *self = Self::new(self.aggregate, self.ty, self.phase);
    }

    /// The aggregate.
    pub fn aggregate(&self) -> &'static Aggregate {
        self.aggregate
    }

    /// The type of the values that `finish` returns.
    pub fn ty(&self) -> TypeId {
        if self.phase == Phase::Partial { TypeId::BYTEA } else { self.ty }
    }

    /// The number of groups.
    pub fn groups(&self) -> usize {
        match &self.vectors {
            Vectors::Counts(states) => states.len(),
            Vectors::Integers(states) => states.len(),
            Vectors::Numerics(states) => states.len(),
            Vectors::Floats(states) => states.len(),
            Vectors::Lengths(states) => states.len(),
            Vectors::Dimensions(states) => states.len(),
            Vectors::Squares(states) => states.len(),
            Vectors::Pairs(states) => states.len(),
            Vectors::Rounded(_, states) => states.len(),
            Vectors::Extremes(states) => states.len(),
            Vectors::Booleans(states) => states.len(),
            Vectors::Bits(states) => states.len(),
            Vectors::Folded(_, states) => states.len(),
            Vectors::Lists(states) => states.len(),
            Vectors::Pieces(states) => states.len(),
        }
    }

    /// Extends the states to `groups` groups. New ones are empty.
    pub fn grow(&mut self, groups: usize) {
        assert!(groups >= self.groups(), "the group count must not shrink");
        match &mut self.vectors {
            Vectors::Counts(states) => states.resize(groups, 0),
            Vectors::Integers(states) => states.resize(groups, IntegerSum::default()),
            Vectors::Numerics(states) => {
                states.resize(groups, NumericSum { count: 0, sum: Numeric::ZERO });
            }
            Vectors::Floats(states) => states.resize(groups, FloatSum::default()),
            Vectors::Lengths(states) => states.resize(groups, IntervalSum::default()),
            Vectors::Dimensions(states) => states.resize(groups, VectorSum::default()),
            Vectors::Squares(states) => states.resize(groups, Squares::new(self.ty)),
            Vectors::Pairs(states) => states.resize(groups, Pairs::default()),
            Vectors::Rounded(empty, states) => states.resize(groups, empty.clone()),
            Vectors::Extremes(states) => states.resize(groups, Datum::Null),
            Vectors::Booleans(states) => states.resize(groups, None),
            Vectors::Bits(states) => states.resize(groups, None),
            Vectors::Folded(_, states) => states.resize(groups, Folded::default()),
            Vectors::Lists(states) => states.resize(groups, List::default()),
            Vectors::Pieces(states) => states.resize(groups, Pieces::default()),
        }
    }

    /// Accumulates the selected rows. `arguments` is empty only for `count(*)`. JSON aggregates
    /// print values in the session's `format`. Fails with 22003 if a numeric sum overflows, and
    /// with 22023 for an invalid object key.
    pub fn accumulate(
        &mut self,
        groups: Groups<'_>,
        arguments: &[Column],
        selection: Selection<'_>,
        format: &SessionFormat,
    ) -> Result<()> {
        if let Groups::Each(groups) = groups {
            assert_eq!(groups.len(), selection.len(), "each selected row needs a group");
        }
        let Some(column) = arguments.first() else {
            self.count_rows(groups, selection);
            return Ok(());
        };
        assert_eq!(column.len(), selection.of(), "the column must be as long as the batch");

        // Some aggregates need more than a plain loop over one column.
        if self.phase == Phase::Final {
            return self.combine_column(groups, column, selection);
        }
        let function = self.aggregate.function;
        if function.shows_order() {
            return self.list(groups, arguments, selection, format);
        }
        if let Vectors::Rounded(_, states) = &mut self.vectors {
            self.heap_bytes +=
                Rounded::accumulate(states, function, |at| groups.at(at), arguments, selection)?;
            return Ok(());
        }
        if let Vectors::Dimensions(states) = &mut self.vectors {
            for (at, row) in selection.iter().enumerate().filter(|(_, row)| !column.is_null(*row)) {
                self.heap_bytes += states[groups.at(at)]
                    .add(column.value(row), function == Function::AverageVectors)?;
            }
            return Ok(());
        }
        if let (Vectors::Pairs(states), [y, x]) = (&mut self.vectors, arguments) {
            for (at, row) in selection.iter().enumerate() {
                if let (Datum::Float8(y), Datum::Float8(x)) = (y.datum(row), x.datum(row)) {
                    self.heap_bytes += states[groups.at(at)].add(y, x);
                }
            }
            return Ok(());
        }
        if let Vectors::Folded(fold, states) = &mut self.vectors {
            return selection.iter().enumerate().try_for_each(|(at, row)| {
                states[groups.at(at)].add(*fold, self.ty, column.datum(row), &mut self.heap_bytes)
            });
        }
        if let Vectors::Squares(states) = &mut self.vectors {
            let mut rows = selection.iter().enumerate().filter(|(_, row)| !column.is_null(*row));
            return rows.try_for_each(|(at, row)| {
                update_squares(&mut states[groups.at(at)], &mut self.heap_bytes, |squares| {
                    squares.add(column.value(row))
                })
            });
        }
        self.add_column(groups, column, selection)
    }

    /// Accumulates the rows of an aggregate whose state is a single value or sum.
    fn add_column(
        &mut self,
        groups: Groups<'_>,
        column: &Column,
        selection: Selection<'_>,
    ) -> Result<()> {
        let function = self.aggregate.function;
        let is_and = function == Function::All;
        let heap_bytes = &mut self.heap_bytes;
        match (&mut self.vectors, column.values()) {
            (Vectors::Counts(states), _) => {
                each_row(groups, column, selection, |group, _| states[group] += 1);
            }
            (Vectors::Integers(states), Values::Int2(values)) => {
                each_row(groups, column, selection, |at, row| states[at].add(values[row].into()));
            }
            (Vectors::Integers(states), Values::Int4(values)) => {
                each_row(groups, column, selection, |at, row| states[at].add(values[row].into()));
            }
            (Vectors::Integers(states), Values::Int8(values)) => {
                each_row(groups, column, selection, |group, row| states[group].add(values[row]));
            }
            (Vectors::Integers(states), Values::Bytes(values)) => {
                each_row(groups, column, selection, |group, row| {
                    states[group].add(Money::of(&values[row]).cents);
                });
            }
            (Vectors::Floats(states), Values::Float8(values)) => {
                each_row(groups, column, selection, |group, row| {
                    *heap_bytes += states[group].add(values[row]);
                });
            }
            (Vectors::Floats(states), Values::Float4(values)) => {
                each_row(groups, column, selection, |group, row| {
                    *heap_bytes += states[group].add(values[row].into());
                });
            }
            (Vectors::Lengths(states), Values::Interval(values)) => {
                each_row(groups, column, selection, |group, row| states[group].add(values[row]));
            }
            (Vectors::Booleans(states), Values::Bool(values)) => {
                each_row(groups, column, selection, |group, row| {
                    add_boolean(&mut states[group], values[row], is_and);
                });
            }
            (Vectors::Numerics(states), Values::Numeric(values)) => {
                let mut result = Ok(());
                each_row(groups, column, selection, |group, row| {
                    if result.is_ok() {
                        result = states[group].add(&values[row]);
                    }
                });
                return result;
            }
            (Vectors::Extremes(states), _) => {
                each_row(groups, column, selection, |group, row| {
                    keep_extreme(&mut states[group], column.value(row), function, heap_bytes);
                });
            }
            (Vectors::Bits(states), _) => each_row(groups, column, selection, |group, row| {
                add_bits(&mut states[group], column.value(row).as_i64(), function);
            }),
            _ => panic!("{} cannot aggregate type {}", self.aggregate.name, column.ty()),
        }
        Ok(())
    }

    /// Accumulates the rows of an aggregate that lists them, NULLs too.
    fn list(
        &mut self,
        groups: Groups<'_>,
        arguments: &[Column],
        selection: Selection<'_>,
        format: &SessionFormat,
    ) -> Result<()> {
        let value =
            |at: usize, row| arguments.get(at).map_or(ValueRef::Null, |column| column.value(row));
        for (at, row) in selection.iter().enumerate() {
            let group = groups.at(at);
            self.heap_bytes += match &mut self.vectors {
                Vectors::Lists(states) => states[group].add(arguments[0].ty(), value(0, row)),
                Vectors::Pieces(states) => {
                    let values = (value(0, row), value(1, row));
                    states[group].add(self.aggregate.function, values, format)?
                }
                _ => unreachable!("order-sensitive aggregates keep a list"),
            };
        }
        Ok(())
    }

    /// Merges a group of `other`, which is of the same aggregate. Fails with 22003 on overflow.
    pub fn combine(&mut self, group: usize, other: &Self, other_group: usize) -> Result<()> {
        assert_eq!(self.aggregate, other.aggregate, "merged states of different aggregates");

        let is_and = self.aggregate.function == Function::All;
        match (&mut self.vectors, &other.vectors) {
            (Vectors::Counts(to), Vectors::Counts(from)) => {
                to[group] = add_counts(to[group], from[other_group])?;
            }
            (Vectors::Integers(to), Vectors::Integers(from)) => {
                let (to, from) = (&mut to[group], &from[other_group]);
                to.count = add_counts(to.count, from.count)?;
                to.sum = to.sum.checked_add(from.sum).ok_or_else(|| corrupt("is too large"))?;
            }
            (Vectors::Numerics(to), Vectors::Numerics(from)) => {
                let (to, from) = (&mut to[group], &from[other_group]);
                to.count = add_counts(to.count, from.count)?;
                to.sum = to.sum.add(&from.sum)?;
            }
            (Vectors::Floats(to), Vectors::Floats(from)) => {
                let before = to[group].sum.heap_bytes();
                to[group].count = add_counts(to[group].count, from[other_group].count)?;
                to[group].sum.merge(&from[other_group].sum);
                self.heap_bytes += to[group].sum.heap_bytes() - before;
            }
            (Vectors::Lengths(to), Vectors::Lengths(from)) => {
                let (to, from) = (&mut to[group], &from[other_group]);
                to.count = add_counts(to.count, from.count)?;
                let too_large = || corrupt("is too large");
                to.months = to.months.checked_add(from.months).ok_or_else(too_large)?;
                to.days = to.days.checked_add(from.days).ok_or_else(too_large)?;
                to.micros = to.micros.checked_add(from.micros).ok_or_else(too_large)?;
            }
            (Vectors::Dimensions(to), Vectors::Dimensions(from)) => {
                let is_average = self.aggregate.function == Function::AverageVectors;
                self.heap_bytes += to[group].merge(&from[other_group], is_average)?;
            }
            (Vectors::Pairs(to), Vectors::Pairs(from)) => {
                self.heap_bytes += to[group].merge(&from[other_group])?;
            }
            (Vectors::Squares(to), Vectors::Squares(from)) => {
                update_squares(&mut to[group], &mut self.heap_bytes, |squares| {
                    squares.merge(&from[other_group])
                })?;
            }
            (Vectors::Extremes(to), Vectors::Extremes(from)) => {
                let from = (&from[other_group]).into();
                keep_extreme(&mut to[group], from, self.aggregate.function, &mut self.heap_bytes);
            }
            (Vectors::Booleans(to), Vectors::Booleans(from)) => {
                if let Some(value) = from[other_group] {
                    add_boolean(&mut to[group], value, is_and);
                }
            }
            (Vectors::Bits(to), Vectors::Bits(from)) => {
                add_bits(&mut to[group], from[other_group], self.aggregate.function);
            }
            (Vectors::Folded(fold, to), Vectors::Folded(_, from)) => {
                let value = from[other_group].finish(*fold, self.ty)?;
                to[group].add(*fold, self.ty, value, &mut self.heap_bytes)?;
            }
            (Vectors::Lists(to), Vectors::Lists(from)) => {
                self.heap_bytes += to[group].append(&from[other_group]);
            }
            (Vectors::Pieces(to), Vectors::Pieces(from)) => {
                self.heap_bytes += to[group].append(&from[other_group]);
            }
            _ => panic!("cannot merge states of different kinds"),
        }
        Ok(())
    }

    /// Serializes a group's state in the format that the crate's docs describe. Fails with 54000
    /// for a text that is longer than a row.
    pub fn serialize(&self, group: usize, out: &mut Vec<u8>) -> Result<()> {
        out.push(STATE_FORMAT);
        match &self.vectors {
            Vectors::Counts(states) => out.extend_from_slice(&states[group].to_le_bytes()),
            Vectors::Integers(states) => {
                out.extend_from_slice(&states[group].count.to_le_bytes());
                out.extend_from_slice(&states[group].sum.to_le_bytes());
            }
            Vectors::Numerics(states) => states[group].write(out),
            Vectors::Squares(states) => states[group].write(out),
            Vectors::Rounded(..) => unreachable!("a whole aggregation exchanges no states"),
            Vectors::Pairs(states) => states[group].write(out),
            Vectors::Floats(states) => states[group].write(out),
            Vectors::Dimensions(states) => states[group].write(out),
            Vectors::Lengths(states) => {
                out.extend_from_slice(&states[group].count.to_le_bytes());
                out.extend_from_slice(&states[group].months.to_le_bytes());
                out.extend_from_slice(&states[group].days.to_le_bytes());
                out.extend_from_slice(&states[group].micros.to_le_bytes());
            }
            Vectors::Extremes(states) => {
                if !states[group].is_null() {
                    let layout = RowLayout::new(&[self.ty]);
                    layout.encode(std::slice::from_ref(&states[group]), out)?;
                }
            }
            Vectors::Booleans(states) => out.extend(states[group].map(u8::from)),
            Vectors::Bits(states) => {
                out.extend(states[group].iter().flat_map(|bits| bits.to_le_bytes()));
            }
            Vectors::Folded(fold, states) => states[group].write(*fold, self.ty, out)?,
            Vectors::Lists(states) => states[group].write(out)?,
            Vectors::Pieces(states) => states[group].write(out),
        }
        Ok(())
    }

    /// Merges a serialized state of the same aggregate into a group. Fails with XX001 for malformed
    /// bytes, and with 22003 on overflow.
    pub fn combine_bytes(&mut self, group: usize, bytes: &[u8]) -> Result<()> {
        let mut decoded = Self::new(self.aggregate, self.ty, Phase::Final);
        decoded.grow(1);
        decoded.read(bytes)?;
        self.combine(group, &decoded, 0)
    }

    /// Adds a column of serialized states.
    fn combine_column(
        &mut self,
        groups: Groups<'_>,
        states: &Column,
        selection: Selection<'_>,
    ) -> Result<()> {
        selection.iter().enumerate().try_for_each(|(at, row)| match states.value(row) {
            ValueRef::Bytes(state) => self.combine_bytes(groups.at(at), state),
            _ => Err(corrupt("is missing")),
        })
    }

    /// The value of a group. Fails with 22003 when it does not fit its type.
    pub fn finish(&self, group: usize) -> Result<Datum> {
        if self.phase == Phase::Partial {
            let mut state = Vec::with_capacity(32);
            self.serialize(group, &mut state)?;
            return Ok(Datum::Bytes(state.into()));
        }
        let is_average = matches!(
            self.aggregate.function,
            Function::AverageIntegers
                | Function::AverageNumerics
                | Function::AverageFloats
                | Function::AverageLengths
                | Function::AverageVectors
        );
        match &self.vectors {
            Vectors::Counts(states) => Ok(Datum::Int8(states[group])),
            Vectors::Integers(states) => states[group].finish(is_average, self.ty),
            Vectors::Numerics(states) => states[group].finish(is_average),
            Vectors::Floats(states) => states[group].finish(is_average, self.ty),
            Vectors::Lengths(states) => states[group].finish(is_average),
            Vectors::Dimensions(states) => states[group].finish(is_average, self.ty),
            Vectors::Rounded(_, states) => states[group].finish(self.aggregate.function, self.ty),
            Vectors::Pairs(states) => states[group].finish(self.aggregate.function),
            Vectors::Squares(states) => match self.aggregate.function {
                Function::Spread(spread) => states[group].finish(spread),
                other => unreachable!("{other:?} is not a variance aggregate"),
            },
            Vectors::Extremes(states) => Ok(states[group].clone()),
            Vectors::Booleans(states) => Ok(states[group].map_or(Datum::Null, Datum::Bool)),
            Vectors::Bits(states) => Ok(states[group].map_or(Datum::Null, |bits| match self.ty {
                TypeId::INT2 => Datum::Int2(bits as i16),
                TypeId::INT4 => Datum::Int4(bits as i32),
                _ => Datum::Int8(bits),
            })),
            Vectors::Folded(fold, states) => states[group].finish(*fold, self.ty),
            Vectors::Lists(states) => states[group].finish(self.ty),
            Vectors::Pieces(states) => states[group].finish(self.aggregate.function, self.ty),
        }
    }

    /// The size in bytes, for memory accounting.
    pub fn size_bytes(&self) -> usize {
        let state = match &self.vectors {
            Vectors::Counts(_) => size_of::<i64>(),
            Vectors::Integers(_) => size_of::<IntegerSum>(),
            Vectors::Numerics(_) => size_of::<NumericSum>(),
            Vectors::Floats(_) => size_of::<FloatSum>(),
            Vectors::Lengths(_) => size_of::<IntervalSum>(),
            Vectors::Dimensions(_) => size_of::<VectorSum>(),
            Vectors::Squares(_) => size_of::<Squares>(),
            Vectors::Rounded(empty, _) => size_of::<Rounded>() + empty.heap_bytes(),
            Vectors::Pairs(_) => size_of::<Pairs>(),
            Vectors::Extremes(_) => size_of::<Datum>(),
            Vectors::Booleans(_) => size_of::<Option<bool>>(),
            Vectors::Bits(_) => size_of::<Option<i64>>(),
            Vectors::Folded(..) => size_of::<Folded>(),
            Vectors::Lists(_) => size_of::<List>(),
            Vectors::Pieces(_) => size_of::<Pieces>(),
        };
        self.groups() * state + self.heap_bytes
    }

    fn count_rows(&mut self, groups: Groups<'_>, selection: Selection<'_>) {
        let Vectors::Counts(states) = &mut self.vectors else {
            panic!("{} needs an argument", self.aggregate.name)
        };
        match groups {
            Groups::One(group) => states[group as usize] += selection.len() as i64,
            Groups::Each(groups) => {
                for &group in groups {
                    states[group as usize] += 1;
                }
            }
        }
    }

    /// Reads the state of the only group.
    fn read(&mut self, bytes: &[u8]) -> Result<()> {
        let mut reader = Reader::new(bytes);
        let format = reader.u8().map_err(short)?;
        if format != STATE_FORMAT {
            return Err(corrupt(&format!("has format {format}")));
        }
        match &mut self.vectors {
            Vectors::Counts(states) => states[0] = reader.i64().map_err(short)?,
            Vectors::Integers(states) => {
                states[0].count = reader.i64().map_err(short)?;
                states[0].sum = i128::from_le_bytes(reader.array().map_err(short)?);
            }
            Vectors::Numerics(states) => states[0] = NumericSum::read(&mut reader)?,
            Vectors::Squares(states) => states[0].read(&mut reader)?,
            Vectors::Rounded(..) => unreachable!("a whole aggregation exchanges no states"),
            Vectors::Pairs(states) => states[0] = Pairs::read(&mut reader)?,
            Vectors::Floats(states) => states[0] = FloatSum::read(&mut reader)?,
            Vectors::Dimensions(states) => states[0] = VectorSum::read(&mut reader)?,
            Vectors::Lengths(states) => {
                states[0] = IntervalSum {
                    count: reader.i64().map_err(short)?,
                    months: reader.i64().map_err(short)?,
                    days: reader.i64().map_err(short)?,
                    micros: i128::from_le_bytes(reader.array().map_err(short)?),
                };
            }
            Vectors::Extremes(states) => {
                let row = reader.take(reader.rest().len()).map_err(short)?;
                if !row.is_empty() {
                    let layout = RowLayout::new(&[self.ty]);
                    let value = layout.open(row)?.column(0)?;
                    states[0] = value.ok_or_else(|| corrupt("has no value"))?;
                }
            }
            Vectors::Booleans(states) => {
                if !reader.is_empty() {
                    states[0] = Some(reader.u8().map_err(short)? != 0);
                }
            }
            Vectors::Bits(states) => {
                if !reader.is_empty() {
                    states[0] = Some(reader.i64().map_err(short)?);
                }
            }
            Vectors::Folded(_, states) => states[0] = Folded::read(self.ty, &mut reader)?,
            Vectors::Pieces(states) => states[0] = Pieces::read(&mut reader)?,
            Vectors::Lists(states) => {
                states[0] = List::read(self.aggregate.function.element(self.ty), &mut reader)?;
            }
        }
        if reader.is_empty() { Ok(()) } else { Err(corrupt("is followed by more bytes")) }
    }
}

/// Changes the sums of a group, and adds their growth to `heap_bytes`.
fn update_squares(
    state: &mut Squares,
    heap_bytes: &mut usize,
    change: impl FnOnce(&mut Squares) -> Result<()>,
) -> Result<()> {
    let before = state.heap_bytes();
    change(state)?;
    *heap_bytes += state.heap_bytes().saturating_sub(before);
    Ok(())
}

impl Groups<'_> {
    /// The group of the selected row at position `place`.
    pub(crate) fn at(self, place: usize) -> usize {
        match self {
            Self::One(group) => group as usize,
            Self::Each(groups) => groups[place] as usize,
        }
    }
}

/// Calls `f(group, row)` for each selected row that is not NULL.
fn each_row(
    groups: Groups<'_>,
    column: &Column,
    selection: Selection<'_>,
    mut f: impl FnMut(usize, usize),
) {
    let has_nulls = column.nulls().any();
    match (groups, selection) {
        (Groups::One(group), Selection::All(rows)) if !has_nulls => {
            for row in 0..rows {
                f(group as usize, row);
            }
        }
        (Groups::Each(groups), Selection::All(_)) if !has_nulls => {
            for (row, &group) in groups.iter().enumerate() {
                f(group as usize, row);
            }
        }
        _ => {
            for (at, row) in selection.iter().enumerate() {
                if !column.is_null(row) {
                    f(groups.at(at), row);
                }
            }
        }
    }
}
