//! Aggregations of one shard, as states that can be merged with those of other shards.
//!
//! A collector takes a block of documents, each with the number of its bucket in the parent aggregation, and keeps a
//! state for every such bucket. So collectors nest, and each reads its column once for a block.
//!
//! ```text
//! metrics  counts, moments, percentiles and cardinality     buckets  terms, histograms, ranges and filters
//! dates    the intervals of a date histogram                  levels   nested objects, and their parents
//! ```

mod buckets;
mod dates;
mod levels;
mod metrics;

use phantom_base::{Error, Result, sqlstate};
use serde_json::Value;

use self::buckets::Buckets;
use self::levels::Levels;
use self::metrics::{Count, Distinct, Metric, Moments, Percentiles};
use super::bad_request;
use super::mapping::{Mapping, Scalar};
use super::request::{Agg, AggKind};
use super::text::{Column, ColumnKind, Compiler, TextBody, Values};
use crate::derived::Segment;

/// Limits on the buckets and the memory of one request in one shard.
const BUCKETS_MAX: usize = 1_000_000;
const MEMORY_BYTES_MAX: usize = 256 << 20;

/// The resources that a request's collectors have used.
#[derive(Default)]
struct ResourceUsage {
    buckets: usize,
    bytes: usize,
}

impl ResourceUsage {
    fn check(&self) -> Result<()> {
        if self.buckets > BUCKETS_MAX {
            let message = format!("the aggregations have over {BUCKETS_MAX} buckets in one shard");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        if self.bytes > MEMORY_BYTES_MAX {
            let message =
                format!("the aggregations need over {MEMORY_BYTES_MAX} bytes in one shard");
            return Err(Error::new(sqlstate::OUT_OF_MEMORY, message));
        }
        Ok(())
    }
}

/// Documents in ascending order, each with its parent's bucket. A document may repeat with other buckets.
#[derive(Clone, Copy)]
struct Block<'a> {
    body: &'a TextBody,
    level: usize,
    docs: &'a [u32],
    buckets: &'a [u32],
    /// Whether all buckets are 0, as at the top level.
    is_top: bool,
}

trait Collector: Send {
    /// Prepares for the documents of another segment.
    fn begin_segment(&mut self, _segment: &Segment<TextBody>) -> Result<()> {
        Ok(())
    }

    fn collect(&mut self, block: Block<'_>, used: &mut ResourceUsage) -> Result<()>;

    /// Takes the state of one of the parent's buckets.
    fn finish(&mut self, bucket: u32) -> Value;
}

/// The field of an aggregation, and its values for the current block.
struct Source {
    field: usize,
    kind: ColumnKind,
    has_nanos: bool,
    /// The value for documents without one. A missing keyword is the ordinal after the last.
    missing_number: Option<u64>,
    missing_keyword: Option<String>,
    read: Values,
}

impl Source {
    fn new(agg: &Agg, mapping: &Mapping) -> Result<Self> {
        let field = mapping.field(agg.field)?;
        let kind = ColumnKind::of(field)?;
        if kind == ColumnKind::Keyword
            && !matches!(agg.kind, AggKind::Count | AggKind::Distinct | AggKind::Terms)
        {
            return Err(bad_request(format!(
                "the aggregation needs a numeric field, which [{}] is not",
                field.path
            )));
        }
        let (missing_number, missing_keyword) =
            match agg.missing.as_ref().map(|missing| field.operand(missing)).transpose()? {
                Some(Scalar::Text(text)) => (None, Some(text.into_owned())),
                number => (number.and_then(|scalar| scalar.bits()), None),
            };
        Ok(Self {
            field: agg.field,
            kind,
            has_nanos: field.has_nanos,
            missing_number,
            missing_keyword,
            read: Values::default(),
        })
    }

    /// Whether no document of a block's segment has several values.
    fn is_single_valued(&self, block: Block<'_>) -> Result<bool> {
        Ok(block.body.column(block.level, self.field)?.is_none_or(Column::is_single_valued))
    }

    fn read<'a>(&mut self, block: Block<'a>) -> Result<Option<&'a Column>> {
        let column = block.body.column(block.level, self.field)?;
        let after_last = column.map_or(0, Column::keyword_count) as u64;
        let missing = self.missing_number.or(self.missing_keyword.as_ref().map(|_| after_last));
        self.read.read(column, block.docs, missing);
        if self.has_nanos {
            for value in &mut self.read.values {
                *value = ColumnKind::in_ms(*value);
            }
        }
        Ok(column)
    }

    fn keyword<'a>(&'a self, column: Option<&'a Column>, ordinal: u64) -> &'a [u8] {
        match column.filter(|column| ordinal < column.keyword_count() as u64) {
            Some(column) => column.keyword(ordinal),
            None => self.missing_keyword.as_deref().unwrap_or_default().as_bytes(),
        }
    }
}

fn collectors(aggs: &[Agg], compiler: Compiler<'_>) -> Result<Vec<Box<dyn Collector>>> {
    let collector = |agg: &Agg| -> Result<Box<dyn Collector>> {
        let source = || Source::new(agg, compiler.mapping);
        Ok(match agg.kind {
            AggKind::Count => Box::new(Metric::new(source()?, Count::default())),
            AggKind::Moments => Box::new(Metric::new(source()?, Moments::<false>::default())),
            AggKind::Extended => Box::new(Metric::new(source()?, Moments::<true>::default())),
            AggKind::Values => Box::new(Metric::new(source()?, Percentiles::default())),
            AggKind::Distinct => Box::new(Metric::new(source()?, Distinct::new(agg.threshold))),
            AggKind::Level => Box::new(Levels::new(agg, compiler)?),
            _ => Box::new(Buckets::new(agg, compiler)?),
        })
    };
    aggs.iter().map(collector).collect()
}

/// All aggregations of a request.
pub struct Aggregations {
    collectors: Vec<Box<dyn Collector>>,
    used: ResourceUsage,
    /// The one bucket of the top level, for each document of a block.
    zeros: Vec<u32>,
}

impl Aggregations {
    pub fn new(aggs: &[Agg], compiler: Compiler<'_>) -> Result<Self> {
        Ok(Self {
            collectors: collectors(aggs, compiler)?,
            used: ResourceUsage::default(),
            zeros: Vec::new(),
        })
    }

    pub fn begin_segment(&mut self, segment: &Segment<TextBody>) -> Result<()> {
        self.collectors.iter_mut().try_for_each(|collector| collector.begin_segment(segment))
    }

    /// Takes a block of matches.
    pub fn collect(&mut self, body: &TextBody, docs: &[u32]) -> Result<()> {
        self.zeros.resize(docs.len(), 0);
        let block = Block { body, level: 0, docs, buckets: &self.zeros, is_top: true };
        self.collectors
            .iter_mut()
            .try_for_each(|collector| collector.collect(block, &mut self.used))
    }

    /// The states, in the order of the request.
    pub fn finish(&mut self) -> Value {
        self.collectors.iter_mut().map(|collector| collector.finish(0)).collect()
    }
}
