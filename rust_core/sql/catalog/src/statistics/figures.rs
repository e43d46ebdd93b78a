//! Computes column statistics from a sample, as PostgreSQL's documentation of `pg_stats` defines
//! them.
//!
//! - The number of distinct values is estimated from those seen once (the estimator Duj1 of Haas
//!   and Stokes, "Estimating the Number of Classes in a Finite Population", 1998). Above a tenth of
//!   the rows, it is assumed to grow with the table.
//! - A value counts as common if all values do, or if its frequency exceeds that of the remaining
//!   values by more than the sampling error.
#![expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_wrap,
    reason = "row estimates need no more precision than a float has"
)]

use phantom_types::{Column, TypeId, ValueRef, format};

use crate::objects::{self, ColumnStatistics, KeyedValue};

/// The maximum number of common values, and of histogram buckets.
const TARGET: usize = 100;
/// Longer values are only counted, to keep the statistics small.
const BYTES_MAX: usize = 1024;

/// A run of equal values in the sorted sample.
#[derive(Clone, Copy)]
struct Run {
    /// The position of its first value in the sorted sample.
    first: usize,
    count: usize,
}

/// The values of one column in a sample.
struct ColumnSample {
    rows: usize,
    nulls: usize,
    /// Values that are too long to be kept.
    long: usize,
    bytes: usize,
    /// The sorted keys of the other values, each with its position among them and in the sample.
    found: Vec<(Vec<u8>, usize, usize)>,
}

impl ColumnSample {
    fn of(values: &Column) -> Self {
        let mut met = Self { rows: values.len(), nulls: 0, long: 0, bytes: 0, found: Vec::new() };
        for row in 0..values.len() {
            let value = values.value(row);
            if value.is_null() {
                met.nulls += 1;
                continue;
            }
            let bytes = stored_bytes(value);
            met.bytes += bytes;
            if bytes > BYTES_MAX {
                met.long += 1;
                continue;
            }
            let mut key = Vec::new();
            phantom_types::codec::key::encode_column(value, &mut key);
            met.found.push((key, met.found.len(), row));
        }
        met.found.sort_unstable();
        met
    }

    fn runs(&self) -> Vec<Run> {
        let (mut runs, mut first) = (Vec::new(), 0);
        for same in self.found.chunk_by(|a, b| a.0 == b.0) {
            runs.push(Run { first, count: same.len() });
            first += same.len();
        }
        runs
    }

    fn null_fraction(&self) -> f64 {
        self.nulls as f64 / self.rows as f64
    }

    /// Estimates the number of distinct values in a table of `rows` rows. A negative result is a
    /// fraction of the row count.
    fn distinct(&self, runs: &[Run], rows: f64) -> f64 {
        let repeated = runs.iter().filter(|run| run.count > 1).count();
        let distinct = if repeated == 0 {
            return -(1.0 - self.null_fraction());
        } else if self.long == 0 && repeated == runs.len() {
            repeated as f64
        } else {
            let once = (runs.len() - repeated + self.long) as f64;
            let (met, sampled) = (once + repeated as f64, (self.rows - self.nulls) as f64);
            let all = rows * (1.0 - self.null_fraction());
            let estimated = sampled * met / (sampled - once + once * sampled / all);
            // If the sample is the whole table, rounding may leave `all` below the number seen.
            estimated.min(all).max(met).round()
        };
        if distinct > 0.1 * rows { -(distinct / rows) } else { distinct }
    }

    /// Chooses the runs that count as common values.
    fn common(&self, runs: &[Run], (distinct, rows): (f64, f64)) -> Vec<Run> {
        let mut common: Vec<Run> = runs.iter().copied().filter(|run| run.count > 1).collect();
        common.sort_by_key(|run| std::cmp::Reverse(run.count));
        common.truncate(TARGET);
        let has_all = common.len() == runs.len() && self.long == 0 && distinct > 0.0;
        let sampled = self.rows as f64;
        if has_all || sampled >= rows {
            return common;
        }
        let distinct = if distinct < 0.0 { -distinct * rows } else { distinct };
        let mut before: f64 = common.iter().map(|run| run.count as f64).sum();
        while let Some(last) = common.last() {
            let count = last.count as f64;
            before -= count;
            let left = (1.0 - before / sampled - self.null_fraction()).clamp(0.0, 1.0);
            let others = (distinct - (common.len() - 1) as f64).max(1.0);
            // The variance of the value's count, for sampling without replacement.
            let of_all = rows * count / sampled;
            let variance = sampled * of_all * (rows - of_all) * (rows - sampled)
                / (rows * rows * (rows - 1.0));
            if count > left / others * sampled + 2.0 * variance.sqrt() + 0.5 {
                break;
            }
            common.pop();
        }
        common
    }

    /// The positions of the histogram bounds among the values that are not common.
    fn bounds(runs: &[Run], common: &[Run]) -> Vec<usize> {
        let count = (runs.len() - common.len()).min(TARGET + 1);
        if count < 2 {
            return Vec::new();
        }
        let is_common = |run: &Run| common.iter().any(|common_run| common_run.first == run.first);
        let others = runs.iter().filter(|run| !is_common(run));
        let others: Vec<usize> = others.flat_map(|run| run.first..run.first + run.count).collect();
        let place = |at: usize| others.get(at * (others.len() - 1) / (count - 1)).copied();
        (0..count).filter_map(place).collect()
    }

    /// The correlation of the order of values with that of rows.
    fn correlation(&self) -> Option<f32> {
        let count = self.found.len() as f64;
        if self.found.len() < 2 {
            return None;
        }
        let product =
            |(at, (_, place, _)): (usize, &(Vec<u8>, usize, usize))| at as f64 * *place as f64;
        let products: f64 = self.found.iter().enumerate().map(product).sum();
        let sum = (count - 1.0) * count / 2.0;
        let squares = (count - 1.0) * count * (2.0 * count - 1.0) / 6.0;
        Some(((count * products - sum * sum) / (count * squares - sum * sum)) as f32)
    }
}

/// Computes the statistics of a column from a non-empty sample. `rows` is the table's row count.
pub fn figures(
    (number, column): (u16, &objects::Column),
    values: &Column,
    rows: f64,
) -> ColumnStatistics {
    assert!(!values.is_empty(), "the sample is empty");
    let met = ColumnSample::of(values);
    let length = i32::from(column.ty.length());
    let there = met.rows - met.nulls;
    let width = if length > 0 { length } else { (met.bytes / there.max(1)) as i32 };
    let mut figures = ColumnStatistics {
        column: number,
        ty: (column.ty, column.typmod),
        nulls: met.null_fraction() as f32,
        width,
        distinct: 0.0,
        common: Vec::new(),
        bounds: Vec::new(),
        correlation: None,
    };
    if there == 0 || column.ty == TypeId::JSON {
        // `json` has no ordering.
        return figures;
    }
    let runs = met.runs();
    let distinct = met.distinct(&runs, rows);
    figures.distinct = distinct as f32;
    let value = |at: usize| {
        let (key, _, row) = met.found.get(at).expect("a run is not empty");
        KeyedValue { value: values.datum(*row), key: key.clone() }
    };
    let common = met.common(&runs, (distinct, rows));
    let frequency = |run: &Run| (run.count as f64 / met.rows as f64) as f32;
    figures.common = common.iter().map(|run| (value(run.first), frequency(run))).collect();
    figures.bounds = ColumnSample::bounds(&runs, &common).into_iter().map(value).collect();
    figures.correlation = met.correlation();
    figures
}

/// The size of a variable-length value as PostgreSQL stores it. Short values have a one-byte
/// header.
fn stored_bytes(value: ValueRef<'_>) -> usize {
    let sent = |value: ValueRef<'_>| {
        let mut bytes = Vec::new();
        format::write_binary(value, &mut bytes);
        bytes.len()
    };
    let bytes = match value {
        ValueRef::Text(text) | ValueRef::Padded(text) | ValueRef::Json(text) => text.len(),
        ValueRef::Bytes(bytes) => bytes.len(),
        // The wire format has six more bytes before the digits.
        ValueRef::Numeric(_) => sent(value).saturating_sub(6),
        // The wire format has a length before each element.
        ValueRef::Array(array) => sent(value).saturating_sub(4 * array.len()),
        _ => sent(value),
    };
    bytes + if bytes < 127 { 1 } else { 4 }
}

#[cfg(test)]
mod tests {
    use phantom_types::Datum;

    use super::*;

    fn of(values: impl IntoIterator<Item = Option<i32>>, rows: f64) -> ColumnStatistics {
        let values = values.into_iter().map(|value| value.map_or(Datum::Null, Datum::Int4));
        let values: Vec<Datum> = values.collect();
        let column = objects::Column::new("a", TypeId::INT4);
        figures((1, &column), &Column::from_datums(TypeId::INT4, &values), rows)
    }

    fn numbers(of: &[KeyedValue]) -> Vec<i64> {
        of.iter().filter_map(|valued| valued.value.as_i64()).collect()
    }

    #[test]
    fn statistics_of_a_whole_table_are_exact() {
        let found = of((0..1_000).map(|n| (n % 4 > 0).then_some(n % 4)), 1_000.0);
        assert_eq!((found.nulls, found.distinct, found.width), (0.25, 3.0, 4));
        let frequencies: Vec<_> = found.common.iter().map(|(_, frequency)| *frequency).collect();
        assert_eq!((frequencies, found.bounds.len()), (vec![0.25; 3], 0));
        let unique = of((0..1_000).map(Some), 1_000.0);
        assert_eq!((unique.distinct, unique.common.len()), (-1.0, 0));
        assert_eq!(unique.correlation, Some(1.0));
        let bounds = numbers(&unique.bounds);
        assert_eq!((bounds.len(), bounds[0], bounds[50], bounds[100]), (101, 0, 499, 999));
    }

    #[test]
    fn a_sample_estimates_common_values_and_the_distinct_count() {
        // One value has a half of the rows, 10,000 others the rest, each a hundred times.
        let row = |n: i32| Some(if n % 2 == 0 { -1 } else { n.wrapping_mul(7_919) % 10_000 });
        let found = of((0..20_000).map(row), 2_000_000.0);
        assert_eq!(
            found.common.first().map(|(of, part)| (of.value.as_i64(), *part)),
            Some((Some(-1), 0.5))
        );
        assert!(found.common.len() < 20, "{} common values", found.common.len());
        assert_eq!(found.bounds.len(), 101);
        let unique = of((0..20_000).map(Some), 2_000_000.0);
        assert_eq!(Some(unique.distinct), Some(-1.0));
        // Out of 100,000 values, only a few are sampled twice.
        let mut random = phantom_base::SeededRandom::new(3);
        let mut draw = |_| Some(phantom_base::Random::below(&mut random, 100_000) as i32);
        let found = of((0..20_000).map(&mut draw), 2_000_000.0);
        assert!((80_000.0..120_000.0).contains(&found.distinct), "{}", found.distinct);
    }

    #[test]
    fn all_null_columns_and_long_values_get_statistics() {
        let found = of([None, None], 2.0);
        assert_eq!((found.nulls, found.distinct, found.width), (1.0, 0.0, 4));
        let long = [Datum::text(&"x".repeat(2_000)), Datum::text("y"), Datum::text("y")];
        let column = objects::Column::new("a", TypeId::TEXT);
        let found = figures((1, &column), &Column::from_datums(TypeId::TEXT, &long), 3.0);
        assert_eq!((found.width, found.common.len(), found.bounds.len()), (669, 1, 0));
    }
}
