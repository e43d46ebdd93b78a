//! One request over one generation, a segment at a time.
//!
//! ```text
//! reply  {"total": n, "max_score": score | null, "aggs": [state..], "skipped": 1 if no segment was searched, else 0,
//!         "hits": [[id, score | null, [sort value..], version, seq_no, source | null, inner?]..]}
//! inner  for each of the request's: [[[offset in each level from the outermost..], score]..]
//! ```

use std::collections::btree_map::Entry;

use phantom_base::sync::Arc;
use phantom_base::{Clock, Error, Map, Nanos, Result, sqlstate};
use phantom_mvcc::Reader;
use phantom_mvcc::key::RelationId;
use serde_json::{Value, json};

use super::aggregate::Aggregations;
use super::request::{Request, SortBy};
use super::sort::{Hit, Key, TopHits, compare};
use super::text::{Compiler, Documents, Plan, TextBody, text_of};
use crate::derived::{Generation, LiveSegment, Segment};

/// The limit on the documents of a reply, in bytes.
const REPLY_BYTES_MAX: usize = 32 << 20;

/// Finds the nested objects of hits that match a query.
struct InnerHits {
    plan: Plan,
    /// The levels from that of the objects up to the rows.
    levels: Vec<usize>,
    /// The matches in each segment that has had a hit.
    matches: Map<usize, Vec<(u32, f32)>>,
}

impl InnerHits {
    fn for_hit(&mut self, hit: &Hit, segment: &Segment<TextBody>) -> Result<Value> {
        if let Entry::Vacant(entry) = self.matches.entry(hit.part) {
            entry.insert(self.plan.list(segment, true)?);
        }
        let (body, matches) = (segment.body(), &self.matches[&hit.part]);
        let docs = body.descendants(&self.levels, hit.row as u32);
        let from_first = &matches[matches.partition_point(|(doc, _)| *doc < docs.start)..];
        let inner_hits =
            from_first.iter().take_while(|(doc, _)| *doc < docs.end).map(|&(mut doc, score)| {
                let mut offsets = Vec::new();
                for level in self.levels.iter().filter_map(|number| body.level(*number)) {
                    let parent = level.parent(doc);
                    offsets
                        .insert(0, std::mem::replace(&mut doc, parent) - level.first_child(parent));
                }
                json!([offsets, score])
            });
        Ok(inner_hits.collect())
    }
}

/// A search in progress.
pub struct Search {
    format: Arc<Documents>,
    generation: Arc<Generation<TextBody>>,
    /// Sees the rows of the generation.
    reader: Reader,
    relation: RelationId,
    request: Request,
    has_scores: bool,
    query: Plan,
    post_filter: Option<Plan>,
    inner: Vec<InnerHits>,
    keys: Vec<Key>,
    aggregations: Aggregations,
    next_part: usize,
    has_searched: bool,
    total: u64,
    max_score: Option<f32>,
    hits: Vec<Hit>,
}

impl Search {
    /// Compiles a request. `reader` must see the rows of `generation`, which are in `relation`.
    ///
    /// # Errors
    /// `22023` for a request that does not fit the mapping.
    pub fn new(
        format: Arc<Documents>,
        generation: Arc<Generation<TextBody>>,
        (reader, relation): (Reader, RelationId),
        request: Request,
    ) -> Result<Self> {
        let mapping = &format.mapping;
        let compiler = Compiler { mapping, parts: &generation.parts, level: 0 };

        // Compute scores only if the request uses them.
        let is_by_score = request.sort.iter().any(|sort| sort.by == SortBy::Score);
        let has_scores = request.size > 0 && (is_by_score || request.track_scores)
            || request.min_score.is_some();

        let post_filter = request.post_filter.as_ref().map(|filter| compiler.plan(filter, false));
        let inner = request.inner.iter().map(|(level, query)| {
            let plan = Compiler { level: *level, ..compiler }.plan(query, true)?;
            Ok(InnerHits { plan, levels: mapping.levels_between(*level, 0)?, matches: Map::new() })
        });
        Ok(Self {
            query: compiler.plan(&request.query, has_scores)?,
            inner: inner.collect::<Result<_>>()?,
            post_filter: post_filter.transpose()?,
            keys: Key::all(&request, compiler)?,
            aggregations: Aggregations::new(&request.aggs, compiler)?,
            format,
            generation,
            reader,
            relation,
            request,
            has_scores,
            next_part: 0,
            has_searched: false,
            total: 0,
            max_score: None,
            hits: Vec::new(),
        })
    }

    /// The reply of a shard without documents.
    pub fn empty_reply() -> Vec<u8> {
        json!({"total": 0, "max_score": null, "hits": [], "aggs": []}).to_string().into_bytes()
    }

    /// The error of a search whose time is up.
    pub fn timed_out() -> Error {
        Error::new(sqlstate::QUERY_CANCELED, "the search has timed out in a shard")
    }

    /// Searches the next segment that may have a match. After the last one, returns the reply.
    ///
    /// # Errors
    /// `57014` after the deadline, and `54000` or `53200` for a result that is too large.
    pub fn step(&mut self, clock: &dyn Clock, deadline: Nanos) -> Result<Option<Vec<u8>>> {
        let generation = Arc::clone(&self.generation);
        while let Some(part) = generation.parts.get(self.next_part)
            && self.query.misses(&part.segment)?
        {
            self.next_part += 1;
        }
        if let Some(part) = generation.parts.get(self.next_part) {
            self.has_searched = true;
            self.search(part, || clock.monotonic_ns() >= deadline)?;
            self.next_part += 1;
        }
        (self.next_part == generation.parts.len()).then(|| self.reply()).transpose()
    }

    fn search(&mut self, part: &LiveSegment<TextBody>, is_late: impl Fn() -> bool) -> Result<()> {
        let (segment, request) = (&*part.segment, &self.request);
        let mut matches = self.query.matches(segment, self.has_scores)?;
        let passes = self.post_filter.as_ref().map(|filter| filter.set(segment)).transpose()?;
        let limit = request.skip + request.size;
        let best = (request.size > 0)
            .then(|| TopHits::new(&self.keys, request.after.is_some(), limit, segment));
        let mut best = best.transpose()?;
        self.aggregations.begin_segment(segment)?;

        let (mut docs, mut scores) = (Vec::new(), Vec::new());
        while matches.next_block(&mut docs, &mut scores) {
            if is_late() {
                return Err(Self::timed_out());
            }

            // Drop deleted documents, and those below the minimum score.
            if part.live_count() < segment.row_count() || request.min_score.is_some() {
                let least = request.min_score.unwrap_or(f32::NEG_INFINITY);
                retain(&mut docs, &mut scores, |doc, score| {
                    part.is_live(doc as usize) && score >= least
                });
            }

            // Aggregations see the matches before the post filter, and hits see them after it.
            self.aggregations.collect(segment.body(), &docs)?;
            if let Some(passes) = &passes {
                retain(&mut docs, &mut scores, |doc, _| passes.contains(doc));
            }
            self.total += docs.len() as u64;
            if let Some(best) = &mut best {
                self.max_score = scores.iter().copied().chain(self.max_score).reduce(f32::max);
                scores.resize(docs.len(), 0.0);
                docs.iter().zip(&scores).for_each(|(doc, score)| best.offer(*doc, *score));
            }
        }

        // Merge with the hits of earlier segments. Keys break ties.
        self.hits.extend(best.into_iter().flat_map(|best| best.into_hits(self.next_part)));
        let key = |hit: &Hit| self.generation.parts[hit.part].segment.key(hit.row);
        self.hits.sort_by(|left, right| {
            compare(&self.keys, left, right).then_with(|| key(left).cmp(key(right)))
        });
        self.hits.truncate(limit);
        Ok(())
    }

    fn reply(&mut self) -> Result<Vec<u8>> {
        let (mut hits, mut bytes) = (Vec::new(), 0);
        for hit in self.hits.iter().skip(self.request.skip) {
            // Fetch the document from the table, in the version that was indexed.
            let segment = &self.generation.parts[hit.part].segment;
            let row = self.reader.get(&self.relation.key(segment.key(hit.row)))?;
            let lost = || Error::internal("a document of a search index is not in its table");
            let row = row.filter(|row| row.version == segment.version(hit.row)).ok_or_else(lost)?;
            let stored = self.format.decode(row.bytes())?;
            let id = text_of(&stored.id).unwrap_or_default();
            let source = text_of(&stored.source).filter(|_| self.request.source != Some(false));

            // Bound the size of the reply.
            bytes += source.map_or(0, str::len);
            if bytes > REPLY_BYTES_MAX {
                let message = format!(
                    "the hits of one shard take over {REPLY_BYTES_MAX} bytes; ask for fewer"
                );
                return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
            }

            // A hit is a positional array, with any inner hits last.
            let values =
                self.keys.iter().zip(&hit.values).map(|(key, value)| key.json(value.as_ref(), id));
            let score = self.has_scores.then_some(hit.score);
            let mut hit_json = json!([
                id,
                score,
                values.collect::<Value>(),
                stored.version,
                stored.seq_no,
                source
            ]);
            if let Some(parts) = hit_json.as_array_mut().filter(|_| !self.inner.is_empty()) {
                parts.push(
                    self.inner
                        .iter_mut()
                        .map(|inner| inner.for_hit(hit, segment))
                        .collect::<Result<_>>()?,
                );
            }
            hits.push(hit_json);
        }

        let skipped = u8::from(!self.has_searched);
        let mut reply =
            json!({"total": self.total, "max_score": self.max_score, "skipped": skipped});
        (reply["hits"], reply["aggs"]) = (hits.into(), self.aggregations.finish());
        Ok(serde_json::to_vec(&reply).expect("the value is serializable"))
    }
}

/// Keeps some documents of a block, and their scores if it has any.
fn retain(docs: &mut Vec<u32>, scores: &mut Vec<f32>, should_keep: impl Fn(u32, f32) -> bool) {
    let mut kept = 0;
    for at in 0..docs.len() {
        let score = scores.get(at).copied();
        if should_keep(docs[at], score.unwrap_or(0.0)) {
            docs[kept] = docs[at];
            if let Some(score) = score {
                scores[kept] = score;
            }
            kept += 1;
        }
    }
    docs.truncate(kept);
    scores.truncate(kept);
}
