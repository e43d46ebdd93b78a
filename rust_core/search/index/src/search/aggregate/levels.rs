//! Passes the nested objects of a bucket's documents on to its aggregations, or the parents of a bucket's objects.
//!
//! The state is that of `buckets`, with the one key 0.

use phantom_base::{Result, Set};
use serde_json::{Value, json};

use super::{Block, Collector, ResourceUsage, collectors};
use crate::derived::Segment;
use crate::search::request::Agg;
use crate::search::text::{Compiler, TextBody};

/// The most documents in a block for the children.
const BLOCK_DOCS: usize = 2_048;
/// The memory of a pair in `Levels::seen`.
const SEEN_BYTES: usize = 16;

pub struct Levels {
    level: usize,
    /// From the inner level to the outer.
    between: Vec<usize>,
    is_upward: bool,
    /// The parents of this segment that have been passed on, each with its bucket.
    seen: Set<(u32, u32)>,
    counts: Vec<u64>,
    children: Vec<Box<dyn Collector>>,
}

impl Levels {
    pub fn new(agg: &Agg, compiler: Compiler<'_>) -> Result<Self> {
        let Compiler { mapping, level, .. } = compiler;
        let upward = mapping.levels_between(level, agg.level);
        Ok(Self {
            level: agg.level,
            is_upward: upward.is_ok(),
            between: upward.or_else(|_| mapping.levels_between(agg.level, level))?,
            seen: Set::new(),
            counts: Vec::new(),
            children: collectors(&agg.aggs, Compiler { level: agg.level, ..compiler })?,
        })
    }
}

impl Collector for Levels {
    fn begin_segment(&mut self, segment: &Segment<TextBody>) -> Result<()> {
        self.seen.clear();
        self.children.iter_mut().try_for_each(|child| child.begin_segment(segment))
    }

    fn collect(&mut self, block: Block<'_>, used: &mut ResourceUsage) -> Result<()> {
        let (mut docs, mut buckets) = (Vec::new(), Vec::new());
        for (at, (&doc, &bucket)) in block.docs.iter().zip(block.buckets).enumerate() {
            if self.is_upward {
                let parent = block.body.ancestor(&self.between, doc);
                if self.seen.insert((parent, bucket)) {
                    used.bytes += SEEN_BYTES;
                    docs.push(parent);
                }
            } else {
                docs.extend(block.body.descendants(&self.between, doc));
            }
            self.counts.resize(self.counts.len().max(bucket as usize + 1), 0);
            self.counts[bucket as usize] += (docs.len() - buckets.len()) as u64;
            buckets.resize(docs.len(), bucket);
            if docs.len() >= BLOCK_DOCS || at + 1 == block.docs.len() {
                let child_block =
                    Block { level: self.level, docs: &docs, buckets: &buckets, ..block };
                self.children.iter_mut().try_for_each(|child| child.collect(child_block, used))?;
                docs.clear();
                buckets.clear();
            }
        }
        used.check()
    }

    fn finish(&mut self, bucket: u32) -> Value {
        let count = self.counts.get(bucket as usize).copied().unwrap_or(0);
        let children: Value = self.children.iter_mut().map(|child| child.finish(bucket)).collect();
        let buckets = Vec::from_iter((count > 0).then(|| json!([0, count, children])));
        json!({"buckets": buckets, "other": 0, "cutoff": 0})
    }
}
