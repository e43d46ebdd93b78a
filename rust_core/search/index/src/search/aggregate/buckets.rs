//! Aggregations that sort documents into buckets, and pass them on to their own aggregations.
//!
//! ```text
//! state  {"buckets": [[key, count, [state..]]..], "other": documents left out, "cutoff": the greatest count left out}
//! ```

use phantom_base::{NumberIndex, Result};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_128;

use super::dates::Intervals;
use super::{Block, Collector, ResourceUsage, Source, collectors};
use crate::derived::Segment;
use crate::search::bad_request;
use crate::search::mapping::Scalar;
use crate::search::request::{Agg, AggKind, TermOrder};
use crate::search::text::{Column, ColumnKind, Compiler, Plan, RowSet, TextBody, Values, float_of};

const UNKNOWN: u32 = u32::MAX;
/// The memory of a bucket, without the states of its aggregations.
const BUCKET_BYTES: usize = 64;
/// The cache of recent buckets has 2 to the power of this many entries.
const RECENT_BITS: u32 = 9;
/// The multiplier of Fibonacci hashing.
const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;

/// The keywords of all segments, numbered as they are met.
#[derive(Default)]
struct Keywords {
    all: Vec<Box<[u8]>>,
    /// Keyword numbers by the low half of the keyword's hash. After a collision, the high half is the step to
    /// the next slot.
    numbers: NumberIndex<u32>,
    /// The numbers of the current segment's ordinals.
    by_ordinal: Vec<u32>,
}

impl Keywords {
    fn number(&mut self, keyword: &[u8], used: &mut ResourceUsage) -> u32 {
        let hash = xxh3_128(keyword);
        let mut place = hash as u64;
        loop {
            let number = *self.numbers.entry(place).or_insert(self.all.len() as u32);
            match self.all.get(number as usize) {
                None => {
                    used.bytes += keyword.len() + BUCKET_BYTES;
                    self.all.push(keyword.into());
                    return number;
                }
                Some(known) if **known == *keyword => return number,
                Some(_) => place = place.wrapping_add((hash >> 64) as u64 | 1),
            }
        }
    }
}

/// How documents get the keys of their buckets.
enum Keys {
    /// The values of a numeric column.
    Numbers(Source),
    Keywords(Source, Keywords),
    /// With the interval and the offset.
    Histogram(Source, f64, f64),
    Dates(Source, Intervals),
    Ranges(Source, Vec<(f64, f64)>),
    /// With their matches in the current segment, and whether a last bucket takes all other documents.
    Filters(Vec<Plan>, Vec<RowSet>, bool),
}

impl Keys {
    fn new(agg: &Agg, compiler: Compiler<'_>) -> Result<Self> {
        if agg.kind == AggKind::Filters {
            let plans = agg.filters.iter().map(|query| compiler.plan(query, false));
            return Ok(Self::Filters(plans.collect::<Result<_>>()?, Vec::new(), agg.other));
        }
        let source = Source::new(agg, compiler.mapping)?;
        Ok(match agg.kind {
            AggKind::Histogram if agg.interval > 0.0 => {
                Self::Histogram(source, agg.interval, agg.offset)
            }
            AggKind::Histogram => {
                return Err(bad_request("the interval of a histogram must be positive"));
            }
            AggKind::Dates => Self::Dates(source, Intervals::new(agg)?),
            AggKind::Ranges => {
                let ends = |&(from, to): &(Option<f64>, Option<f64>)| {
                    (from.unwrap_or(f64::NEG_INFINITY), to.unwrap_or(f64::INFINITY))
                };
                Self::Ranges(source, agg.ranges.iter().map(ends).collect())
            }
            _ if source.kind == ColumnKind::Keyword => Self::Keywords(source, Keywords::default()),
            _ => Self::Numbers(source),
        })
    }

    /// Finds the keys of a block's documents. A key may repeat for one document.
    fn find(
        &mut self,
        block: Block<'_>,
        keys: &mut Values,
        used: &mut ResourceUsage,
    ) -> Result<()> {
        match self {
            Self::Numbers(source) => map_values(source, block, keys, |_, value| value),
            Self::Histogram(source, interval, offset) => {
                map_values(source, block, keys, |kind, value| {
                    let start = ((float_of(kind, value) - *offset) / *interval).floor() * *interval
                        + *offset;
                    // Adding zero turns -0.0 into 0.0.
                    Scalar::Float(start + 0.0).bits().unwrap_or_default()
                })
            }
            Self::Dates(source, intervals) => map_values(source, block, keys, |kind, value| {
                let ms = if kind == ColumnKind::Int {
                    ColumnKind::int(value)
                } else {
                    float_of(kind, value) as i64
                };
                Scalar::Int(intervals.start(ms)).bits().unwrap_or_default()
            }),
            Self::Keywords(source, keywords) => {
                let column = source.read(block)?;
                std::mem::swap(keys, &mut source.read);
                keywords.by_ordinal.resize(column.map_or(0, Column::keyword_count) + 1, UNKNOWN);
                for value in &mut keys.values {
                    if keywords.by_ordinal[*value as usize] == UNKNOWN {
                        keywords.by_ordinal[*value as usize] =
                            keywords.number(source.keyword(column, *value), used);
                    }
                    *value = keywords.by_ordinal[*value as usize].into();
                }
                Ok(())
            }
            Self::Ranges(source, ranges) => {
                source.read(block)?;
                keys.clear();
                for (position, value) in source.read.positions.iter().zip(&source.read.values) {
                    let value = float_of(source.kind, *value);
                    let within = ranges
                        .iter()
                        .enumerate()
                        .filter(|(_, (from, to))| (*from..*to).contains(&value));
                    within.for_each(|(at, _)| keys.push(*position, at as u64));
                }
                Ok(())
            }
            Self::Filters(_, sets, has_other) => {
                keys.clear();
                for (position, doc) in (0..).zip(block.docs) {
                    let passed = sets.iter().enumerate().filter(|(_, set)| set.contains(*doc));
                    passed.for_each(|(at, _)| keys.push(position, at as u64));
                    if *has_other && keys.positions.last() != Some(&position) {
                        keys.push(position, sets.len() as u64);
                    }
                }
                Ok(())
            }
        }
    }

    /// Counts a block's documents for each filter or range, without a branch for each document. `None` for other
    /// keys, and if a range could count a document twice.
    fn count(&mut self, block: Block<'_>) -> Result<Option<Vec<usize>>> {
        Ok(match self {
            Self::Filters(_, sets, has_other) => {
                let docs = || block.docs.iter().copied();
                let passed = sets.iter().map(|set| docs().filter(|doc| set.contains(*doc)).count());
                let is_other = |doc: &u32| !sets.iter().any(|set| set.contains(*doc));
                Some(passed.chain(has_other.then(|| docs().filter(is_other).count())).collect())
            }
            Self::Ranges(source, ranges) if source.is_single_valued(block)? => {
                source.read(block)?;
                let kind = source.kind;
                let values: Vec<_> =
                    source.read.values.iter().map(|bits| float_of(kind, *bits)).collect();
                let within = |&(from, to): &(f64, f64)| {
                    values
                        .iter()
                        .filter(|value| u8::from(from <= **value) & u8::from(**value < to) == 1)
                        .count()
                };
                Some(ranges.iter().map(within).collect())
            }
            _ => None,
        })
    }

    /// Whether each document of a block gets at most one key.
    fn is_single_valued(&self, block: Block<'_>) -> Result<bool> {
        match self {
            Self::Numbers(source)
            | Self::Keywords(source, _)
            | Self::Histogram(source, ..)
            | Self::Dates(source, _) => source.is_single_valued(block),
            Self::Ranges(..) | Self::Filters(..) => Ok(false),
        }
    }

    /// Whether keys are small numbers.
    fn is_dense(&self) -> bool {
        matches!(self, Self::Keywords(..) | Self::Ranges(..) | Self::Filters(..))
    }

    fn compare(&self, left: u64, right: u64) -> std::cmp::Ordering {
        match self {
            Self::Keywords(_, keywords) => {
                keywords.all[left as usize].cmp(&keywords.all[right as usize])
            }
            _ => left.cmp(&right),
        }
    }

    fn json(&self, key: u64) -> Value {
        match self {
            Self::Numbers(source) => source.kind.json(key),
            Self::Keywords(_, keywords) => {
                String::from_utf8_lossy(&keywords.all[key as usize]).into()
            }
            Self::Histogram(..) => ColumnKind::Float.json(key),
            Self::Dates(..) => ColumnKind::Int.json(key),
            Self::Ranges(..) | Self::Filters(..) => key.into(),
        }
    }
}

/// Gives each value of a block one key.
fn map_values(
    source: &mut Source,
    block: Block<'_>,
    keys: &mut Values,
    mut key_of: impl FnMut(ColumnKind, u64) -> u64,
) -> Result<()> {
    source.read(block)?;
    std::mem::swap(keys, &mut source.read);
    keys.values.iter_mut().for_each(|value| *value = key_of(source.kind, *value));
    Ok(())
}

struct Bucket {
    key: u64,
    count: u32,
    /// The last document that it has counted, as a position in all blocks so far.
    last_position: u64,
}

/// The buckets of one aggregation, under all of its parent's buckets.
pub struct Buckets {
    keys: Keys,
    order: TermOrder,
    size: usize,
    children: Vec<Box<dyn Collector>>,
    all: Vec<Bucket>,
    /// The bucket of each key, for each of the parent's buckets.
    numbers: Vec<NumberIndex<u32>>,
    /// A faster copy of the first of those, if keys are small.
    dense: Vec<u32>,
    /// A direct-mapped cache of `numbers`: a key, the parent's bucket, and the bucket.
    recent: Box<[(u64, u32, u32); 1 << RECENT_BITS]>,
    /// How many documents all blocks so far have had.
    offset: u64,
    block_keys: Values,
    /// The block for the children.
    docs: Vec<u32>,
    chosen: Vec<u32>,
}

impl Buckets {
    pub fn new(agg: &Agg, compiler: Compiler<'_>) -> Result<Self> {
        Ok(Self {
            keys: Keys::new(agg, compiler)?,
            order: if agg.kind == AggKind::Terms { agg.order } else { TermOrder::KeyAsc },
            size: agg.size.unwrap_or(usize::MAX),
            children: collectors(&agg.aggs, compiler)?,
            all: Vec::new(),
            numbers: Vec::new(),
            dense: Vec::new(),
            recent: Box::new([(0, UNKNOWN, UNKNOWN); 1 << RECENT_BITS]),
            offset: 0,
            block_keys: Values::default(),
            docs: Vec::new(),
            chosen: Vec::new(),
        })
    }

    /// Counts a block of the top level, for buckets without aggregations. False if the keys do not allow that.
    fn count_alone(&mut self, block: Block<'_>, used: &mut ResourceUsage) -> Result<bool> {
        if let Some(counts) = self.keys.count(block)? {
            for (key, count) in (0..).zip(counts).filter(|(_, count)| *count > 0) {
                let number = self.cached_bucket(0, key, used);
                self.all[number as usize].count += count as u32;
            }
            return Ok(true);
        }
        if !self.keys.is_single_valued(block)? {
            return Ok(false);
        }
        let mut block_keys = std::mem::take(&mut self.block_keys);
        self.keys.find(block, &mut block_keys, used)?;
        for key in &block_keys.values {
            let number = self.cached_bucket(0, *key, used);
            self.all[number as usize].count += 1;
        }
        self.block_keys = block_keys;
        Ok(true)
    }

    #[inline]
    fn cached_bucket(&mut self, parent: usize, key: u64, used: &mut ResourceUsage) -> u32 {
        match self.dense.get(key as usize) {
            Some(number) if parent == 0 && *number != UNKNOWN => return *number,
            _ => {}
        }
        let slot =
            ((key ^ parent as u64).wrapping_mul(SPREAD) >> (u64::BITS - RECENT_BITS)) as usize;
        let (cached_key, cached_parent, _) = self.recent[slot];
        if cached_key != key || cached_parent != parent as u32 {
            self.recent[slot] = (key, parent as u32, self.bucket(parent, key, used));
        }
        self.recent[slot].2
    }

    #[inline(never)]
    fn bucket(&mut self, parent: usize, key: u64, used: &mut ResourceUsage) -> u32 {
        if parent >= self.numbers.len() {
            self.numbers.resize_with(parent + 1, NumberIndex::default);
        }
        // The bits of floats differ only at their high end, which the table's hash would not spread.
        let spread = key ^ key >> 32;
        let number = *self.numbers[parent].entry(spread ^ spread >> 16).or_insert_with(|| {
            (used.buckets, used.bytes) = (used.buckets + 1, used.bytes + BUCKET_BYTES);
            self.all.push(Bucket { key, count: 0, last_position: u64::MAX });
            self.all.len() as u32 - 1
        });
        if parent == 0 && self.keys.is_dense() {
            self.dense.resize(self.dense.len().max(key as usize + 1), UNKNOWN);
            self.dense[key as usize] = number;
        }
        number
    }
}

impl Collector for Buckets {
    fn begin_segment(&mut self, segment: &Segment<TextBody>) -> Result<()> {
        match &mut self.keys {
            Keys::Keywords(_, keywords) => keywords.by_ordinal.clear(),
            Keys::Filters(plans, sets, _) => {
                *sets = plans.iter().map(|plan| plan.set(segment)).collect::<Result<_>>()?;
            }
            _ => {}
        }
        self.children.iter_mut().try_for_each(|child| child.begin_segment(segment))
    }

    fn collect(&mut self, block: Block<'_>, used: &mut ResourceUsage) -> Result<()> {
        if block.is_top && self.children.is_empty() && self.count_alone(block, used)? {
            return used.check();
        }
        let mut block_keys = std::mem::take(&mut self.block_keys);
        self.keys.find(block, &mut block_keys, used)?;
        self.docs.clear();
        self.chosen.clear();
        for (position, key) in block_keys.positions.iter().zip(&block_keys.values) {
            let parent = block.buckets[*position as usize] as usize;
            let number = self.cached_bucket(parent, *key, used);
            let (bucket, overall) =
                (&mut self.all[number as usize], self.offset + u64::from(*position));
            if std::mem::replace(&mut bucket.last_position, overall) != overall {
                bucket.count += 1;
                if !self.children.is_empty() {
                    self.docs.push(block.docs[*position as usize]);
                    self.chosen.push(number);
                }
            }
        }
        (self.block_keys, self.offset) = (block_keys, self.offset + block.docs.len() as u64);
        used.check()?;
        // Overlapping buckets multiply the documents, so the block is split again.
        for (docs, buckets) in self
            .docs
            .chunks(block.docs.len().max(1))
            .zip(self.chosen.chunks(block.docs.len().max(1)))
        {
            let block = Block { docs, buckets, is_top: false, ..block };
            self.children.iter_mut().try_for_each(|child| child.collect(block, used))?;
        }
        Ok(())
    }

    fn finish(&mut self, parent: u32) -> Value {
        let numbers = self.numbers.get_mut(parent as usize).map_or_default(std::mem::take);
        let mut numbers: Vec<u32> = numbers.into_values().collect();
        let bucket = |number: &u32| &self.all[*number as usize];
        let compare = |left: &u32, right: &u32| {
            let by_key = || self.keys.compare(bucket(left).key, bucket(right).key);
            match self.order {
                TermOrder::Count => bucket(right).count.cmp(&bucket(left).count).then_with(by_key),
                TermOrder::KeyAsc => by_key(),
                TermOrder::KeyDesc => by_key().reverse(),
            }
        };

        // Select the top buckets first, so that only those are sorted.
        if self.size < numbers.len() {
            numbers.select_nth_unstable_by(self.size, compare);
        }
        let left_out = numbers.split_off(self.size.min(numbers.len()));
        numbers.sort_unstable_by(compare);

        // Report the total and the largest count of the omitted buckets.
        let counts = left_out.iter().map(|number| u64::from(bucket(number).count));
        let mut state =
            json!({"other": counts.clone().sum::<u64>(), "cutoff": counts.max().unwrap_or(0)});

        let top_buckets = numbers.iter().map(|number| {
            let children = self.children.iter_mut().map(|child| child.finish(*number)).collect();
            Value::Array(vec![
                self.keys.json(bucket(number).key),
                bucket(number).count.into(),
                children,
            ])
        });
        state["buckets"] = top_buckets.collect();
        state
    }
}
