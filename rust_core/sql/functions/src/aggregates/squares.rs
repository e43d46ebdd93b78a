//! The state of variances and standard deviations: the exact sums of the values and of their squares.
//!
//! `n * sum(x^2) - sum(x)^2` cancels badly in floating point, so it is computed exactly too, and
//! rounded once. A float's square is the sum of two floats (Dekker, 1971).

use phantom_base::Result;
use phantom_base::bytes::Reader;
use phantom_types::{Datum, Numeric, TypeId, ValueRef};

use crate::aggregates::errors::{add_counts, corrupt, short};
use crate::aggregates::exact::ExactSum;
use crate::aggregates::registry::Spread;
use crate::aggregates::sums::{FloatSum, NumericSum, out_of_range};

/// The sums of a group: of its values, then of their squares.
#[derive(Clone, Debug)]
pub(crate) enum Squares {
    Numerics([NumericSum; 2]),
    Floats([FloatSum; 2]),
}

impl Squares {
    /// The sums of no values, for a result of this type.
    pub fn new(ty: TypeId) -> Self {
        if ty == TypeId::NUMERIC {
            Self::Numerics([(); 2].map(|()| NumericSum { count: 0, sum: Numeric::ZERO }))
        } else {
            Self::Floats(Default::default())
        }
    }

    /// Adds a value that is not NULL. Fails with 22003 if a sum overflows.
    pub fn add(&mut self, value: ValueRef<'_>) -> Result<()> {
        match (self, value.to_datum()) {
            (Self::Floats(sums), Datum::Float4(value)) => add_float(sums, value.into()),
            (Self::Floats(sums), Datum::Float8(value)) => add_float(sums, value),
            (Self::Numerics([values, squares]), value) => {
                let value = match value {
                    Datum::Numeric(value) => value,
                    integer => {
                        Numeric::from(integer.as_i64().expect("the other arguments are integers"))
                    }
                };
                values.add(&value)?;
                let square = value.multiply(&value)?;
                if square.scale() < 2 * value.scale() {
                    return Err(phantom_base::Error::unsupported(
                        "the variance of numbers with over 8191 decimals",
                    ));
                }
                squares.add(&square)?;
            }
            (Self::Floats(_), value) => panic!("expected a float, got {value:?}"),
        }
        Ok(())
    }

    /// Adds the sums of other values.
    pub fn merge(&mut self, other: &Self) -> Result<()> {
        match (self, other) {
            (Self::Numerics(own), Self::Numerics(other)) => {
                for (to, from) in own.iter_mut().zip(other) {
                    (to.count, to.sum) =
                        (add_counts(to.count, from.count)?, to.sum.add(&from.sum)?);
                }
            }
            (Self::Floats(own), Self::Floats(other)) => {
                for (to, from) in own.iter_mut().zip(other) {
                    to.count = add_counts(to.count, from.count)?;
                    to.sum.merge(&from.sum);
                }
            }
            _ => panic!("cannot merge states of different kinds"),
        }
        Ok(())
    }

    /// Bytes of memory beyond the struct.
    pub fn heap_bytes(&self) -> usize {
        match self {
            Self::Numerics(sums) => sums.iter().map(|total| total.sum.size_bytes()).sum(),
            Self::Floats(sums) => sums.iter().map(|total| total.sum.heap_bytes()).sum(),
        }
    }

    /// The result; NULL without values, or for a sample of one. Fails with 22003 if it overflows.
    pub fn finish(&self, Spread { is_sample, is_root }: Spread) -> Result<Datum> {
        let count = match self {
            Self::Numerics([values, _]) => values.count,
            Self::Floats([values, _]) => values.count,
        };
        let freedom = count - i64::from(is_sample);
        if freedom <= 0 {
            return Ok(Datum::Null);
        }
        match self {
            Self::Numerics([values, squares]) => {
                let variance = numeric_variance(values, &squares.sum, freedom)?;
                Ok(Datum::Numeric(if is_root { variance.sqrt_at_own_scale()? } else { variance }))
            }
            Self::Floats([values, squares]) => {
                let variance = float_variance(values, &squares.sum, freedom)?;
                Ok(Datum::Float8(if is_root { variance.sqrt() } else { variance }))
            }
        }
    }

    /// Appends the two sums, the first with its length.
    pub fn write(&self, out: &mut Vec<u8>) {
        let mut parts = [Vec::new(), Vec::new()];
        for (at, part) in parts.iter_mut().enumerate() {
            match self {
                Self::Numerics(sums) => sums[at].write(part),
                Self::Floats(sums) => sums[at].write(part),
            }
        }
        out.extend_from_slice(&(parts[0].len() as u32).to_le_bytes());
        out.extend(parts.concat());
    }

    /// Deserializes the remaining bytes as sums of this state's kind.
    pub fn read(&mut self, reader: &mut Reader<'_>) -> Result<()> {
        let length = reader.u32().map_err(short)?;
        let first = &mut Reader::new(reader.take(length as usize).map_err(short)?);
        match self {
            Self::Numerics(sums) => *sums = [NumericSum::read(first)?, NumericSum::read(reader)?],
            Self::Floats(sums) => *sums = [FloatSum::read(first)?, FloatSum::read(reader)?],
        }
        if first.is_empty() { Ok(()) } else { Err(corrupt("is followed by more bytes")) }
    }
}

fn add_float([values, squares]: &mut [FloatSum; 2], value: f64) {
    values.add(value);
    add_product(&mut squares.sum, value, value);
}

/// Adds a product and its rounding error.
pub(crate) fn add_product(sum: &mut ExactSum, a: f64, b: f64) {
    let product = a * b;
    sum.add(product);
    sum.add(a.mul_add(b, -product));
}

/// Splits an exact sum into floats that add up to it exactly; `None` if it is not finite.
fn terms(sum: &ExactSum) -> Option<Vec<f64>> {
    let (mut rest, mut terms) = (sum.clone(), Vec::new());
    loop {
        let term = Some(rest.round()).filter(|term| term.is_finite())?;
        if term == 0.0 {
            return Some(terms);
        }
        terms.push(term);
        rest.add(-term);
    }
}

/// `n * sum(x * y) - sum(x) * sum(y)`, rounded once; NaN if a value is not finite.
pub(crate) fn scaled_comoment((x, y): (&FloatSum, &FloatSum), products: &ExactSum) -> Result<f64> {
    if !x.sum.is_finite() || !y.sum.is_finite() {
        return Ok(f64::NAN);
    }
    let overflow = || out_of_range("value out of range: overflow");
    let terms_of = |sum| terms(sum).ok_or_else(overflow);
    let mut numerator = ExactSum::default();
    for product in terms_of(products)? {
        add_product(&mut numerator, x.count as f64, product);
    }
    let y_terms = terms_of(&y.sum)?;
    for a in terms_of(&x.sum)? {
        for b in &y_terms {
            add_product(&mut numerator, -a, *b);
        }
    }
    Some(numerator.round() + 0.0).filter(|moment| moment.is_finite()).ok_or_else(overflow)
}

fn float_variance(values: &FloatSum, squares: &ExactSum, freedom: i64) -> Result<f64> {
    let numerator = scaled_comoment((values, values), squares)?;
    // Squares below the smallest float are not exact, and may leave a little less than 0.
    Ok(if numerator < 0.0 { 0.0 } else { numerator / (values.count as f64 * freedom as f64) })
}

fn numeric_variance(values: &NumericSum, squares: &Numeric, freedom: i64) -> Result<Numeric> {
    if !values.sum.is_finite() {
        return Ok(Numeric::NAN);
    }
    let count = Numeric::from(values.count);
    let numerator = count.multiply(squares)?.subtract(&values.sum.multiply(&values.sum)?)?;
    if numerator.signum() <= 0 {
        return Ok(Numeric::ZERO);
    }
    numerator.divide(&count.multiply(&Numeric::from(freedom))?)
}
