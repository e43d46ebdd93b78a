//! Aggregates of floats that round after each row, and so give PostgreSQL's digits for the same order of rows.
//!
//! They serve an aggregation that sees all of its rows. Merging such states would make a result depend on which shard
//! answers first, so the other phases use exact sums. Co-moments follow Youngs and Cramer (1971).

use phantom_base::Result;
use phantom_types::vector::{self, half};
use phantom_types::{Column, Datum, Selection, TypeId, ValueRef};

use crate::aggregates::registry::{Function, Regression, Spread};
use crate::aggregates::regression::Moments;
use crate::aggregates::sums::out_of_range;

/// The state of one group.
#[derive(Clone, Debug)]
pub(crate) enum Rounded {
    /// The sum, which is `None` before the first value.
    Sum(Option<f64>),
    Series(Series),
    /// The series of x and of y, and the sum of the products of their deviations.
    Pairs(Box<([Series; 2], f64)>),
    /// The number of vectors, and a sum for each dimension.
    Vectors(f64, Box<[f64]>),
}

/// The number of some values, their sum, and the sum of their squared deviations.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Series {
    count: f64,
    sum: f64,
    squares: f64,
}

/// Fails with 22003 if finite operands have given an infinite result.
fn check_overflow(result: f64, operands: &[f64]) -> Result<f64> {
    if result.is_infinite() && operands.iter().all(|operand| operand.is_finite()) {
        return Err(out_of_range("value out of range: overflow"));
    }
    Ok(result)
}

/// Adds a term to a co-moment, which is NaN once one of the `sums` of its values is not finite.
fn add_term(moment: &mut f64, term: f64, sums: &[f64]) -> Result<()> {
    let sum = check_overflow(*moment + term, sums)?;
    *moment = if sums.iter().all(|total| total.is_finite()) { sum } else { f64::NAN };
    Ok(())
}

impl Series {
    /// Counts and sums a value, and returns its deviation from the new mean times the count.
    fn advance(&mut self, value: f64) -> Result<f64> {
        self.count += 1.0;
        self.sum = check_overflow(self.sum + value, &[self.sum, value])?;
        Ok(value * self.count - self.sum)
    }

    /// The divisor of the newest term of a co-moment. For the first value the term is 0, so the divisor only
    /// has to be nonzero.
    fn divisor(&self) -> f64 {
        (self.count * (self.count - 1.0)).max(1.0)
    }

    fn spread(&self, Spread { is_sample, is_root }: Spread) -> Datum {
        let degrees_of_freedom = self.count - f64::from(u8::from(is_sample));
        if degrees_of_freedom <= 0.0 {
            return Datum::Null;
        }
        let variance = self.squares / degrees_of_freedom;
        Datum::Float8(if is_root { variance.sqrt() } else { variance })
    }
}

impl Rounded {
    /// The state of no rows, for a result of type `ty`. `None` if the aggregate adds no floats.
    pub fn new(function: Function, ty: TypeId) -> Option<Self> {
        Some(match function {
            Function::SumFloats => Self::Sum(None),
            Function::AverageFloats | Function::Spread(_) if ty == TypeId::FLOAT8 => {
                Self::Series(Series::default())
            }
            Function::Regression(statistic) if statistic != Regression::Count => {
                Self::Pairs(Box::default())
            }
            Function::SumVectors | Function::AverageVectors => Self::Vectors(0.0, Box::default()),
            _ => return None,
        })
    }

    /// Bytes of memory beyond the enum.
    pub fn heap_bytes(&self) -> usize {
        match self {
            Self::Sum(_) | Self::Series(_) => 0,
            Self::Pairs(pairs) => size_of_val(&**pairs),
            Self::Vectors(_, sums) => size_of_val(&**sums),
        }
    }

    /// Adds the selected rows that have no NULL, and returns the bytes that it allocated.
    pub fn accumulate(
        states: &mut [Self],
        function: Function,
        group_at: impl Fn(usize) -> usize,
        arguments: &[Column],
        selection: Selection<'_>,
    ) -> Result<usize> {
        let mut allocated = 0;
        for (at, row) in selection.iter().enumerate() {
            if arguments.iter().any(|column| column.is_null(row)) {
                continue;
            }
            let value = arguments[0].value(row);
            match &mut states[group_at(at)] {
                Self::Sum(sum) => *sum = Some(sum_of(*sum, value)?),
                Self::Series(series) => {
                    let deviation = series.advance(float_of(value))?;
                    let term = deviation * deviation / series.divisor();
                    add_term(&mut series.squares, term, &[series.sum])?;
                }
                Self::Pairs(pairs) => {
                    add_pair(pairs, float_of(arguments[1].value(row)), float_of(value))?;
                }
                Self::Vectors(count, sums) => {
                    let before = size_of_val(&**sums);
                    add_vector(sums, value, function == Function::AverageVectors)?;
                    allocated += size_of_val(&**sums) - before;
                    *count += 1.0;
                }
            }
        }
        Ok(allocated)
    }

    /// The result, of type `ty`.
    pub fn finish(&self, function: Function, ty: TypeId) -> Result<Datum> {
        Ok(match (self, function) {
            (
                Self::Sum(None) | Self::Vectors(0.0, _) | Self::Series(Series { count: 0.0, .. }),
                _,
            ) => Datum::Null,
            (Self::Sum(Some(sum)), _) if ty == TypeId::FLOAT4 => Datum::Float4(*sum as f32),
            (Self::Sum(Some(sum)), _) => Datum::Float8(*sum),
            (Self::Series(series), Function::Spread(spread)) => series.spread(spread),
            (Self::Series(series), _) => Datum::Float8(series.sum / series.count),
            (Self::Pairs(pairs), _) => {
                let ([x, y], products) = **pairs;
                let moments = Moments {
                    count: x.count as i64,
                    sums: [Ok(x.sum), Ok(y.sum)],
                    squares: [Ok(x.squares), Ok(y.squares)],
                    products: Ok(products),
                };
                moments.finish(function)?
            }
            (Self::Vectors(count, sums), _) => {
                let divisor = if function == Function::AverageVectors { *count } else { 1.0 };
                let elements = vector::computed(sums.iter().map(|sum| (sum / divisor) as f32))?;
                if ty == TypeId::HALFVEC {
                    half::computed(&elements)?
                } else {
                    Datum::Vector(elements)
                }
            }
        })
    }
}

fn float_of(value: ValueRef<'_>) -> f64 {
    match value {
        ValueRef::Float4(value) => value.into(),
        ValueRef::Float8(value) => value,
        other => panic!("expected a float, got {other:?}"),
    }
}

/// Adds a value in its own precision.
fn sum_of(sum: Option<f64>, value: ValueRef<'_>) -> Result<f64> {
    let Some(sum) = sum else { return Ok(float_of(value)) };
    let result = match value {
        ValueRef::Float4(value) => (sum as f32 + value).into(),
        _ => sum + float_of(value),
    };
    check_overflow(result, &[sum, float_of(value)])
}

fn add_pair(
    ([series_x, series_y], products): &mut ([Series; 2], f64),
    x: f64,
    y: f64,
) -> Result<()> {
    let (x, y) = (series_x.advance(x)?, series_y.advance(y)?);
    // Pairs multiply by the reciprocal, whereas a single series divides. The two round differently.
    let scale = series_x.divisor().recip();
    add_term(&mut series_x.squares, x * x * scale, &[series_x.sum])?;
    add_term(&mut series_y.squares, y * y * scale, &[series_y.sum])?;
    add_term(products, x * y * scale, &[series_x.sum, series_y.sum])
}

/// Adds a vector. pgvector sums in the precision of the type, and averages in double precision.
fn add_vector(sums: &mut Box<[f64]>, value: ValueRef<'_>, is_average: bool) -> Result<()> {
    let unpacked;
    let elements: &[f32] = match value {
        ValueRef::Vector(elements) => elements,
        ValueRef::Packed(_, packed) => {
            unpacked = half::unpack(packed);
            &unpacked
        }
        other => panic!("expected a vector, got {other:?}"),
    };
    if sums.is_empty() {
        *sums = elements.iter().copied().map(f64::from).collect();
        return Ok(());
    }
    if is_average {
        vector::check_typmod(elements.len(), sums.len() as i32)?;
        sums.iter_mut().zip(elements).for_each(|(sum, element)| *sum += f64::from(*element));
        return Ok(());
    }

    vector::check_same(sums.len(), elements.len())?;
    let mut added =
        vector::computed(sums.iter().zip(elements).map(|(sum, element)| *sum as f32 + element))?;
    if matches!(value, ValueRef::Packed(..))
        && let ValueRef::Packed(_, packed) = ValueRef::from(&half::computed(&added)?)
    {
        added = half::unpack(packed);
    }
    sums.iter_mut().zip(added.iter()).for_each(|(sum, element)| *sum = f64::from(*element));
    Ok(())
}
