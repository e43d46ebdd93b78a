//! Aggregations that compute one state from the values of a bucket.
//!
//! ```text
//! count        n
//! moments      [n, sum, min, max], extended by [.., sum of squares, sum of squared deviations]
//! percentiles  {"values": [..]} or {"buckets": [[midpoint, count]..], "min", "max"}, ascending
//! distinct     {"hashes": [..]} or {"registers": hex}
//! ```

use phantom_base::{NumberIndex, Result};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::{Block, Collector, ResourceUsage, Source};
use crate::search::mapping::Scalar;
use crate::search::text::{ColumnKind, float_of};

/// Percentiles are exact up to this many values.
const EXACT_VALUES_MAX: usize = 16_384;
/// Beyond that, values that differ only in this many low bits share a bucket, whose midpoint is within 0.2 % of them.
const IGNORED_BITS: u32 = 44;
/// `HyperLogLog` has 2 to the power of this many registers.
const REGISTER_BITS: u32 = 14;
/// The memory of an entry in a hash table.
const ENTRY_BYTES: usize = 32;

/// The state of one bucket.
pub trait MetricState: Clone + Send {
    /// Whether it takes hashes instead of the values of a column.
    const TAKES_HASHES: bool = false;

    /// Takes values, and returns by how many bytes it has grown.
    fn add(&mut self, kind: ColumnKind, values: &[u64]) -> usize;
    fn finish(self) -> Value;
}

/// A state for each of the parent's buckets.
pub struct Metric<S> {
    source: Source,
    empty: S,
    states: Vec<S>,
}

impl<S> Metric<S> {
    pub fn new(source: Source, empty: S) -> Self {
        Self { source, empty, states: Vec::new() }
    }
}

impl<S: MetricState> Collector for Metric<S> {
    fn collect(&mut self, block: Block<'_>, used: &mut ResourceUsage) -> Result<()> {
        let column = self.source.read(block)?;
        let mut read = std::mem::take(&mut self.source.read);
        if S::TAKES_HASHES {
            for value in &mut read.values {
                *value = match self.source.kind {
                    ColumnKind::Keyword => xxh3_64(self.source.keyword(column, *value)),
                    ColumnKind::Int | ColumnKind::Float => xxh3_64(&value.to_le_bytes()),
                };
            }
        }
        let (bucket_of, mut rest) =
            (|at: &u32| block.buckets[*at as usize] as usize, &read.values[..]);
        let mut positions = &read.positions[..];
        while let Some(first) = positions.first() {
            let bucket = bucket_of(first);
            let other = || positions.iter().position(|at| bucket_of(at) != bucket);
            let length = (!block.is_top).then(other).flatten().unwrap_or(positions.len());
            positions = &positions[length..];

            if bucket >= self.states.len() {
                used.bytes += (bucket + 1 - self.states.len()) * size_of::<S>();
                self.states.resize(bucket + 1, self.empty.clone());
            }
            let values = rest.split_off(..length).expect("each position has a value");
            used.bytes += self.states[bucket].add(self.source.kind, values);
        }
        self.source.read = read;
        used.check()
    }

    fn finish(&mut self, bucket: u32) -> Value {
        let mut state = self.empty.clone();
        if let Some(kept) = self.states.get_mut(bucket as usize) {
            std::mem::swap(kept, &mut state);
        }
        state.finish()
    }
}

#[derive(Clone, Default)]
pub struct Count(usize);

impl MetricState for Count {
    fn add(&mut self, _: ColumnKind, values: &[u64]) -> usize {
        self.0 += values.len();
        0
    }

    fn finish(self) -> Value {
        self.0.into()
    }
}

/// A sum that keeps its rounding errors (Knuth's two-sum).
#[derive(Clone, Copy, Default)]
struct Sum {
    rounded: f64,
    error: f64,
}

impl Sum {
    #[inline]
    fn add(&mut self, value: f64) {
        let sum = self.rounded + value;
        let added = sum - self.rounded;
        self.error += (self.rounded - (sum - added)) + (value - added);
        self.rounded = sum;
    }

    /// JSON has no infinity, so an overflow gives the greatest double.
    fn total(self) -> f64 {
        let total = if self.error.is_finite() { self.rounded + self.error } else { self.rounded };
        total.clamp(f64::MIN, f64::MAX)
    }
}

#[derive(Clone, Default)]
pub struct Moments<const IS_EXTENDED: bool> {
    count: u32,
    sum: Sum,
    min: f64,
    max: f64,
    squares: Sum,
    /// The first value. Differences from it keep the variance precise when the mean is far from 0.
    origin: f64,
    differences: Sum,
    squared_differences: Sum,
}

impl<const IS_EXTENDED: bool> MetricState for Moments<IS_EXTENDED> {
    fn add(&mut self, kind: ColumnKind, values: &[u64]) -> usize {
        if let (0, Some(first)) = (self.count, values.first()) {
            self.origin = float_of(kind, *first);
            (self.min, self.max) = (self.origin, self.origin);
        }
        self.count += values.len() as u32;
        // A local copy stays in registers, and a column's values are ordered like the numbers.
        let (mut state, mut least, mut greatest) = (self.clone(), u64::MAX, u64::MIN);
        for bits in values {
            (least, greatest) = (least.min(*bits), greatest.max(*bits));
            let value = float_of(kind, *bits);
            state.sum.add(value);
            if IS_EXTENDED {
                let difference = value - state.origin;
                state.squares.add(value * value);
                state.differences.add(difference);
                state.squared_differences.add(difference * difference);
            }
        }
        if least <= greatest {
            state.min = state.min.min(float_of(kind, least));
            state.max = state.max.max(float_of(kind, greatest));
        }
        *self = state;
        0
    }

    fn finish(self) -> Value {
        let (min, max) = (self.count > 0).then_some((self.min, self.max)).unzip();
        if !IS_EXTENDED {
            return json!([self.count, self.sum.total(), min, max]);
        }
        let correction = self.differences.total().powi(2) / f64::from(self.count.max(1));
        let deviations = (self.squared_differences.total() - correction).max(0.0);
        json!([self.count, self.sum.total(), min, max, self.squares.total(), deviations])
    }
}

/// The values themselves, as in a column of floats, and later only their counts by bucket.
#[derive(Clone, Default)]
pub struct Percentiles {
    values: Vec<u64>,
    buckets: NumberIndex<u64>,
    extremes: Option<(u64, u64)>,
}

impl Percentiles {
    fn move_to_buckets(&mut self) {
        for value in self.values.drain(..) {
            *self.buckets.entry(value >> IGNORED_BITS).or_default() += 1;
            let (min, max) = self.extremes.unwrap_or((value, value));
            self.extremes = Some((min.min(value), max.max(value)));
        }
    }
}

impl MetricState for Percentiles {
    fn add(&mut self, kind: ColumnKind, values: &[u64]) -> usize {
        let size_bytes =
            |state: &Self| state.values.capacity() * 8 + state.buckets.len() * ENTRY_BYTES;
        let before = size_bytes(self);
        self.values
            .extend(values.iter().filter_map(|value| Scalar::Float(float_of(kind, *value)).bits()));
        if self.values.len() > EXACT_VALUES_MAX {
            self.move_to_buckets();
        }
        size_bytes(self) - before
    }

    fn finish(mut self) -> Value {
        let float = |bits| float_of(ColumnKind::Float, bits);
        if self.extremes.is_none() {
            self.values.sort_unstable();
            return Value::from_iter([(
                "values",
                self.values.into_iter().map(float).collect::<Value>(),
            )]);
        }
        self.move_to_buckets();
        let (min, max) = self.extremes.expect("the values are not empty");
        let mut buckets: Vec<_> = self.buckets.into_iter().collect();
        buckets.sort_unstable();
        let midpoint = |key: u64| {
            let middle = float((key << IGNORED_BITS | 1 << (IGNORED_BITS - 1)).clamp(min, max));
            if middle.is_subnormal() { 0.0 } else { middle }
        };
        let buckets: Vec<_> =
            buckets.into_iter().map(|(key, count)| (midpoint(key), count)).collect();
        json!({"buckets": buckets, "min": float(min), "max": float(max)})
    }
}

/// The hashes of the values, and beyond a threshold the registers of `HyperLogLog`.
#[derive(Clone)]
pub struct Distinct {
    threshold: usize,
    hashes: NumberIndex<bool>,
    registers: Vec<u8>,
}

impl Distinct {
    pub fn new(threshold: usize) -> Self {
        Self { threshold, hashes: NumberIndex::default(), registers: Vec::new() }
    }

    fn count(&mut self, hash: u64) {
        let rank = (hash << REGISTER_BITS | 1 << (REGISTER_BITS - 1)).leading_zeros() as u8 + 1;
        let register = &mut self.registers[(hash >> (u64::BITS - REGISTER_BITS)) as usize];
        *register = rank.max(*register);
    }
}

impl MetricState for Distinct {
    const TAKES_HASHES: bool = true;

    fn add(&mut self, _: ColumnKind, hashes: &[u64]) -> usize {
        if !self.registers.is_empty() {
            for hash in hashes {
                self.count(*hash);
            }
            return 0;
        }
        let before = self.hashes.len();
        self.hashes.extend(hashes.iter().map(|hash| (*hash, true)));
        let grown = (self.hashes.len() - before) * ENTRY_BYTES;
        if self.hashes.len() > self.threshold {
            self.registers = vec![0; 1 << REGISTER_BITS];
            for hash in std::mem::take(&mut self.hashes).into_keys() {
                self.count(hash);
            }
        }
        grown + self.registers.len()
    }

    fn finish(self) -> Value {
        if self.registers.is_empty() {
            let mut hashes: Vec<u64> = self.hashes.into_keys().collect();
            hashes.sort_unstable();
            return json!({"hashes": hashes});
        }
        let digits = self.registers.iter().flat_map(|register| [register >> 4, register & 15]);
        let hex: String =
            digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])).collect();
        json!({"registers": hex})
    }
}
