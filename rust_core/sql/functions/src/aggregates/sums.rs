//! Sums that stay exact until they are finished, with the counts that averages need.

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Datum, Interval, Money, Numeric, TypeId};

use crate::aggregates::errors::{corrupt, short};
use crate::aggregates::exact::ExactSum;

#[derive(Clone, Debug, Default)]
pub(crate) struct IntegerSum {
    pub count: i64,
    pub sum: i128,
}

#[derive(Clone, Debug)]
pub(crate) struct NumericSum {
    pub count: i64,
    pub sum: Numeric,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct FloatSum {
    pub count: i64,
    pub sum: ExactSum,
}

/// A sum of intervals: months, days and microseconds, each exact.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct IntervalSum {
    pub count: i64,
    pub months: i64,
    pub days: i64,
    pub micros: i128,
}

impl IntegerSum {
    #[inline]
    pub fn add(&mut self, value: i64) {
        self.count += 1;
        // 2^63 values of 2^63 fit an i128.
        self.sum += i128::from(value);
    }

    pub fn finish(&self, is_average: bool, result_type: TypeId) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        if result_type == TypeId::MONEY {
            return Money::new(self.sum).map(Money::pack);
        }
        let sum = Numeric::from_i128(self.sum, 0);
        if is_average {
            return Ok(Datum::Numeric(sum.divide(&Numeric::from(self.count))?));
        }
        if result_type == TypeId::NUMERIC {
            return Ok(Datum::Numeric(sum));
        }
        i64::try_from(self.sum).map(Datum::Int8).map_err(|_| out_of_range("bigint out of range"))
    }
}

impl NumericSum {
    #[inline]
    pub fn add(&mut self, value: &Numeric) -> Result<()> {
        self.count += 1;
        self.sum = self.sum.add(value)?;
        Ok(())
    }

    pub fn finish(&self, is_average: bool) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        let value = if is_average {
            self.sum.divide(&Numeric::from(self.count))?
        } else {
            self.sum.clone()
        };
        Ok(Datum::Numeric(value))
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.count.to_le_bytes());
        self.sum.write_stored(out);
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let count = reader.i64().map_err(short)?;
        let sum = Numeric::read_stored(reader.take(reader.rest().len()).map_err(short)?);
        Ok(Self { count, sum: sum.ok_or_else(|| corrupt("has an invalid sum"))? })
    }
}

impl FloatSum {
    /// Adds a value, and returns the bytes that it allocated.
    pub fn add(&mut self, value: f64) -> usize {
        let before = self.sum.heap_bytes();
        self.count += 1;
        self.sum.add(value);
        self.sum.heap_bytes() - before
    }

    pub fn finish(&self, is_average: bool, result_type: TypeId) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        let sum = self.sum.round();
        let is_single = result_type == TypeId::FLOAT4;
        if (sum.is_infinite() || is_single && (sum as f32).is_infinite()) && self.sum.is_finite() {
            return Err(out_of_range("value out of range: overflow"));
        }
        if is_single {
            return Ok(Datum::Float4(sum as f32));
        }
        // PostgreSQL's average starts from 0, so adding -0 never gives -0.
        Ok(Datum::Float8(if is_average { (sum + 0.0) / self.count as f64 } else { sum }))
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let (first, limbs) = self.sum.parts();
        out.extend_from_slice(&self.count.to_le_bytes());
        out.push(self.sum.flags);
        out.push(first);
        for limb in limbs {
            out.extend_from_slice(&limb.to_le_bytes());
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let count = reader.i64().map_err(short)?;
        let flags = reader.u8().map_err(short)?;
        let first = reader.u8().map_err(short)?;
        let mut limbs = Vec::new();
        while !reader.is_empty() {
            limbs.push(reader.i64().map_err(short)?);
        }
        let mut sum =
            ExactSum::from_parts(first, limbs).ok_or_else(|| corrupt("has an invalid sum"))?;
        sum.flags = flags;
        Ok(Self { count, sum })
    }
}

impl IntervalSum {
    pub fn add(&mut self, value: Interval) {
        self.count += 1;
        self.months += i64::from(value.months);
        self.days += i64::from(value.days);
        self.micros += i128::from(value.micros);
    }

    pub fn finish(&self, is_average: bool) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        let too_long = || Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "interval out of range");
        let sum = Interval {
            months: self.months.try_into().map_err(|_| too_long())?,
            days: self.days.try_into().map_err(|_| too_long())?,
            micros: self.micros.try_into().map_err(|_| too_long())?,
        };
        let value = if is_average { sum.divide(self.count as f64)? } else { sum };
        Ok(Datum::Interval(value))
    }
}

pub(crate) fn out_of_range(message: &str) -> Error {
    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)
}
