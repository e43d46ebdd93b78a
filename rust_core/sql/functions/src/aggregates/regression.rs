//! The state of `corr`, `covar_*` and `regr_*`: exact sums over the pairs that have no NULL.

use phantom_base::Result;
use phantom_base::bytes::Reader;
use phantom_types::Datum;

use crate::aggregates::errors::{add_counts, short};
use crate::aggregates::registry::{Function, Regression};
use crate::aggregates::squares::{add_product, scaled_comoment};
use crate::aggregates::sums::{FloatSum, out_of_range};

/// The sums of x, y, x*x, y*y and x*y.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pairs([FloatSum; 5]);

impl Pairs {
    /// Adds a pair, and returns the bytes that it allocated.
    pub fn add(&mut self, y: f64, x: f64) -> usize {
        let before = self.heap_bytes();
        let [sum_x, sum_y, xx, yy, xy] = &mut self.0;
        sum_x.add(x);
        sum_y.add(y);
        add_product(&mut xx.sum, x, x);
        add_product(&mut yy.sum, y, y);
        add_product(&mut xy.sum, x, y);
        self.heap_bytes().saturating_sub(before)
    }

    /// Adds the sums of other pairs, and returns the bytes that it allocated.
    pub fn merge(&mut self, other: &Self) -> Result<usize> {
        let before = self.heap_bytes();
        for (to, from) in self.0.iter_mut().zip(&other.0) {
            to.count = add_counts(to.count, from.count)?;
            to.sum.merge(&from.sum);
        }
        Ok(self.heap_bytes().saturating_sub(before))
    }

    /// Bytes of memory beyond the struct.
    fn heap_bytes(&self) -> usize {
        self.0.iter().map(|total| total.sum.heap_bytes()).sum()
    }

    /// The result; NULL where it is undefined. Fails with 22003 if it overflows.
    pub fn finish(&self, function: Function) -> Result<Datum> {
        let [x, y, xx, yy, xy] = &self.0;
        let n = x.count as f64;
        let sum = |total: &FloatSum| match total.sum.round() {
            sum if sum.is_infinite() && total.sum.is_finite() => {
                Err(out_of_range("value out of range: overflow"))
            }
            sum => Ok(sum + 0.0),
        };
        // Squares below the smallest float are not exact, and may leave a little less than 0.
        let squares = |total, squares: &FloatSum| {
            scaled_comoment((total, total), &squares.sum)
                .map(|moment| if moment < 0.0 { 0.0 } else { moment / n })
        };
        let moments = Moments {
            count: x.count,
            sums: [sum(x), sum(y)],
            squares: [squares(x, xx), squares(y, yy)],
            products: scaled_comoment((x, y), &xy.sum).map(|moment| moment / n),
        };
        Ok(match (moments.finish(function)?, function) {
            (Datum::Float8(correlation), Function::Regression(Regression::Correlation)) => {
                Datum::Float8(correlation.clamp(-1.0, 1.0))
            }
            (value, _) => value,
        })
    }

    /// Appends the sums, each with its length.
    pub fn write(&self, out: &mut Vec<u8>) {
        for sum in &self.0 {
            let mut bytes = Vec::new();
            sum.write(&mut bytes);
            out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
            out.extend(bytes);
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let mut pairs = Self::default();
        for sum in &mut pairs.0 {
            let length = reader.u32().map_err(short)?;
            *sum = FloatSum::read(&mut Reader::new(reader.take(length as usize).map_err(short)?))?;
        }
        Ok(pairs)
    }
}

/// The sums of x and y, and the sums of the squares and products of their deviations. Each array is `[x, y]`.
/// A sum that has overflowed fails only the results that need it.
pub(crate) struct Moments {
    pub count: i64,
    pub sums: [Result<f64>; 2],
    pub squares: [Result<f64>; 2],
    pub products: Result<f64>,
}

impl Moments {
    /// The result of an aggregate; NULL where it is undefined.
    pub fn finish(self, function: Function) -> Result<Datum> {
        let Function::Regression(statistic) = function else {
            unreachable!("{function:?} is not a regression aggregate")
        };
        let Self { count, sums: [sx, sy], squares: [sxx, syy], products: sxy } = self;
        let n = count as f64;
        Ok(Datum::Float8(match statistic {
            Regression::Count => return Ok(Datum::Int8(count)),
            _ if count == 0 => return Ok(Datum::Null),
            Regression::AverageOfX => sx? / n,
            Regression::AverageOfY => sy? / n,
            Regression::SquaresOfX => sxx?,
            Regression::SquaresOfY => syy?,
            Regression::Products => sxy?,
            Regression::PopulationCovariance => sxy? / n,
            Regression::SampleCovariance if count < 2 => return Ok(Datum::Null),
            Regression::SampleCovariance => sxy? / (n - 1.0),
            _ => {
                let (sxx, syy, sxy) = (sxx?, syy?, sxy?);
                match statistic {
                    _ if sxx == 0.0 => return Ok(Datum::Null),
                    Regression::Slope => sxy / sxx,
                    Regression::Intercept => (sy? - sx? * sxy / sxx) / n,
                    Regression::Determination if syy == 0.0 => 1.0,
                    Regression::Determination => sxy * sxy / (sxx * syy),
                    _ if syy == 0.0 => return Ok(Datum::Null),
                    _ => sxy / (sxx * syy).sqrt(),
                }
            }
        }))
    }
}
