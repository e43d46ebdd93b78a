//! Compiled queries, and their matches in a segment.
//!
//! Terms, exact phrases and their combinations are tantivy's queries. Every other node is evaluated as a whole, to a
//! set of documents or to a list with scores.

use std::ops::RangeInclusive;

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use tantivy::query::{
    BooleanQuery, BoostQuery, ConstScoreQuery, DisjunctionMaxQuery, EmptyQuery, EnableScoring,
    Occur, Query, Scorer,
};
use tantivy::{BitSet, COLLECT_BLOCK_BUFFER_LEN, DocSet, TERMINATED};

use super::functions::Functions;
use super::phrases::{Phrase, Rarity};
use super::sets::{Fixed, Scored};
use super::{ColumnKind, Level, RowSet, TextBody, failed};
use crate::derived::{LiveSegment, Segment};
use crate::search::geo::{Area, Point};
use crate::search::request::Combine;

pub(super) type Boxed = Box<dyn Query>;

/// A compiled query.
pub struct Plan {
    pub(super) node: Node,
    pub(super) level: usize,
}

pub(super) enum Node {
    /// The same for all segments that have the field, if it names one.
    Postings(Option<usize>, Boxed),
    Phrase(usize, Box<Phrase>, Rarity),
    /// The documents with a value in one of these sorted ranges.
    Column(usize, Vec<RangeInclusive<u64>>),
    Within(usize, Area),
    Keys(Vec<Vec<u8>>),
    /// The matches of each segment, by its `identity`.
    Found(Map<usize, Scored>),
    Bool(Vec<(Occur, Node)>, usize),
    Best(Vec<Node>, f32),
    Constant(Box<Node>, f32),
    Boost(Box<Node>, f32),
    /// The documents with a matching object over some `Mapping::levels_between`, and how to combine their scores.
    Nested(Box<Plan>, Vec<usize>, Option<Combine>),
    Functions(Box<Rescoring>),
}

/// A query, and functions that change its scores.
pub(super) struct Rescoring {
    pub plan: Plan,
    pub functions: Functions,
    pub filters: Vec<Option<Plan>>,
    /// The generation, and the levels from that of the query up to its rows.
    pub parts: Vec<LiveSegment<TextBody>>,
    pub levels: Vec<usize>,
}

impl Rescoring {
    fn matches(&self, segment: &Segment<TextBody>, level: &Level) -> Result<Scored> {
        let sets = self
            .filters
            .iter()
            .map(|filter| filter.as_ref().map(|plan| plan.set(segment)).transpose());
        let (sets, mut matches) =
            (sets.collect::<Result<Vec<_>>>()?, self.plan.list(segment, true)?);
        // The values of a deleted document must not fail the search.
        if let Some(part) =
            self.parts.iter().find(|part| identity(&part.segment) == identity(segment))
        {
            matches.retain(|(doc, _)| {
                part.is_live(segment.body().ancestor(&self.levels, *doc) as usize)
            });
        }
        self.functions.apply(matches, &sets, segment, level).map(Scored::new)
    }
}

/// Tells the segments of a generation apart.
pub(super) fn identity(segment: &Segment<TextBody>) -> usize {
    std::ptr::from_ref(segment).addr()
}

impl Node {
    pub fn nothing() -> Self {
        Self::Postings(None, Box::new(EmptyQuery))
    }

    /// Any of some nodes, with the sum of their scores.
    pub fn either(nodes: impl Iterator<Item = Result<Self>>) -> Result<Self> {
        let mut clauses =
            nodes.map(|node| Ok((Occur::Should, node?))).collect::<Result<Vec<_>>>()?;
        if clauses.len() > 1 {
            return Ok(Self::Bool(clauses, 1));
        }
        Ok(clauses.pop().map_or_else(Self::nothing, |(_, node)| node))
    }

    fn bind(&self, segment: &Segment<TextBody>, level: &Level) -> Result<Boxed> {
        let all = 0..level.doc_count() as u32;
        let set = |docs: &mut dyn Iterator<Item = u32>| {
            let mut set = BitSet::with_max_value(level.doc_count() as u32);
            docs.for_each(|doc| _ = set.insert(doc));
            Box::new(Fixed(Arc::new(set)))
        };
        let bind = |node: &Self| node.bind(segment, level);
        Ok(match self {
            Self::Postings(Some(field), _) | Self::Phrase(field, ..)
                if !level.has_field(*field) =>
            {
                Box::new(EmptyQuery)
            }
            Self::Postings(_, query) => query.box_clone(),
            Self::Phrase(field, phrase, rarity) => Box::new(phrase.search(level, *field, *rarity)?),
            Self::Keys(keys) => {
                set(&mut keys.iter().filter_map(|key| Some(segment.find(key).ok()? as u32)))
            }
            Self::Found(found) => {
                Box::new(found.get(&identity(segment)).cloned().unwrap_or_default())
            }
            Self::Column(field, ranges) => match (level.column(*field)?, &ranges[..]) {
                (None, _) | (_, []) => Box::new(EmptyQuery),
                (Some(column), [range]) => set(&mut column.docs_in(range.clone()).into_iter()),
                (Some(column), _) => {
                    let is_listed =
                        |value| ranges.binary_search_by_key(&value, |range| *range.start()).is_ok();
                    set(&mut all.filter(|doc| column.doc_values(*doc).any(is_listed)))
                }
            },
            Self::Within(field, area) => {
                let column = level.column(*field)?;
                let is_within = |bits| area.contains(Point::decode(ColumnKind::int(bits)));
                set(&mut all.filter(|doc| {
                    column.is_some_and(|column| column.doc_values(*doc).any(is_within))
                }))
            }
            Self::Bool(clauses, minimum) => {
                let bound = clauses.iter().map(|(occur, node)| Ok((*occur, bind(node)?)));
                Box::new(BooleanQuery::with_minimum_required_clauses(
                    bound.collect::<Result<_>>()?,
                    *minimum,
                ))
            }
            Self::Best(nodes, tie) => {
                let bound = nodes.iter().map(bind).collect::<Result<_>>()?;
                Box::new(DisjunctionMaxQuery::with_tie_breaker(bound, *tie))
            }
            Self::Constant(node, score) => Box::new(ConstScoreQuery::new(bind(node)?, *score)),
            Self::Boost(node, boost) => Box::new(BoostQuery::new(bind(node)?, *boost)),
            Self::Nested(plan, levels, mode) => {
                let mut objects = plan.list(segment, mode.is_some())?;
                for (doc, _) in &mut objects {
                    *doc = segment.body().ancestor(levels, *doc);
                }
                let joined = objects.chunk_by(|left, right| left.0 == right.0).map(|siblings| {
                    let scores = siblings.iter().map(|(_, score)| (f64::from(*score), 1.0));
                    (siblings[0].0, mode.and_then(|mode| mode.apply(scores)).unwrap_or(0.0) as f32)
                });
                Box::new(Scored::new(joined.collect()))
            }
            Self::Functions(rescoring) => Box::new(rescoring.matches(segment, level)?),
        })
    }

    /// See `Plan::misses`.
    fn misses(&self, level: &Level) -> Result<bool> {
        match self {
            Self::Column(field, ranges) => Ok(level
                .column(*field)?
                .is_none_or(|column| ranges.iter().all(|range| column.misses(range)))),
            Self::Constant(node, _) | Self::Boost(node, _) => node.misses(level),
            Self::Bool(clauses, _) => {
                for (occur, node) in clauses {
                    if *occur == Occur::Must && node.misses(level)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            _ => Ok(false),
        }
    }

    /// Whether every match must lie in a range of a column, so that the whole column is read anyway.
    fn scans_a_column(&self) -> bool {
        match self {
            Self::Column(_, ranges) => ranges.len() == 1,
            Self::Constant(node, _) | Self::Boost(node, _) => node.scans_a_column(),
            Self::Bool(clauses, 0) => {
                clauses.iter().any(|(occur, node)| *occur == Occur::Must && node.scans_a_column())
            }
            _ => false,
        }
    }

    fn scorer(&self, segment: &Segment<TextBody>, level: &Level, scores: bool) -> Result<Matches> {
        let scoring = if scores {
            EnableScoring::enabled_from_searcher(&level.searcher)
        } else {
            EnableScoring::disabled_from_searcher(&level.searcher)
        };
        let weight = self.bind(segment, level)?.weight(scoring).map_err(failed)?;
        Ok(Matches::Scorer(weight.scorer(level.reader(), 1.0).map_err(failed)?, scores))
    }

    fn set(&self, segment: &Segment<TextBody>, level: &Level) -> Result<RowSet> {
        let row_count = level.doc_count();
        match self {
            Self::Constant(node, _) | Self::Boost(node, _) => node.set(segment, level),
            Self::Column(field, ranges) if ranges.len() == 1 => Ok(match level.column(*field)? {
                Some(column) => column.set_in(ranges[0].clone(), row_count),
                None => RowSet::new(row_count),
            }),
            // Beside a required clause, and without a minimum, optional clauses affect only scores.
            Self::Bool(clauses, _) if self.scans_a_column() => {
                let mut set = RowSet::of_words(vec![u64::MAX; row_count.div_ceil(64)]);
                for (occur, node) in clauses.iter().filter(|(occur, _)| *occur != Occur::Should) {
                    set.intersect(&node.set(segment, level)?, *occur == Occur::MustNot);
                }
                Ok(set)
            }
            _ => {
                let (mut set, mut docs) = (RowSet::new(row_count), Vec::new());
                let mut matches = self.scorer(segment, level, false)?;
                while matches.next_block(&mut docs, &mut Vec::new()) {
                    set.insert_all(docs.iter().copied());
                }
                Ok(set)
            }
        }
    }
}

impl Plan {
    /// Whether the least and greatest values of a segment's columns rule out any match.
    pub fn misses(&self, segment: &Segment<TextBody>) -> Result<bool> {
        segment.body().level(self.level).map_or(Ok(true), |level| self.node.misses(level))
    }

    /// The matching documents of its level in a segment, live or not. `scores` requires a plan with scores.
    pub fn matches(&self, segment: &Segment<TextBody>, scores: bool) -> Result<Matches> {
        match segment.body().level(self.level) {
            Some(level) if scores || !self.node.scans_a_column() => {
                self.node.scorer(segment, level, scores)
            }
            _ => Ok(Matches::Set(self.set(segment)?, 0)),
        }
    }

    /// The matches in a segment, as a set.
    pub fn set(&self, segment: &Segment<TextBody>) -> Result<RowSet> {
        let level = segment.body().level(self.level);
        level.map_or_else(|| Ok(RowSet::new(0)), |level| self.node.set(segment, level))
    }

    /// The matches in a segment, each with its score or else with 0.
    pub fn list(&self, segment: &Segment<TextBody>, has_scores: bool) -> Result<Vec<(u32, f32)>> {
        let mut matches = self.matches(segment, has_scores)?;
        let (mut all, mut docs, mut scores) = (Vec::new(), Vec::new(), Vec::new());
        while matches.next_block(&mut docs, &mut scores) {
            scores.resize(docs.len(), 0.0);
            all.extend(docs.iter().copied().zip(scores.iter().copied()));
        }
        Ok(all)
    }
}

/// The matches of a query in one segment, in order.
pub enum Matches {
    /// The flag is true if scores are required.
    Scorer(Box<dyn Scorer>, bool),
    /// With the position to read from.
    Set(RowSet, usize),
}

impl Matches {
    /// A block has about this many documents.
    const BLOCK: usize = 2_048;

    /// Replaces `docs` with the next matches, and `scores` with their scores if those were asked for. False at the end.
    pub fn next_block(&mut self, docs: &mut Vec<u32>, scores: &mut Vec<f32>) -> bool {
        docs.clear();
        scores.clear();
        let (cursor, has_scores) = match self {
            Self::Scorer(cursor, has_scores) => (cursor, *has_scores),
            Self::Set(set, next) => {
                *next = set.read(*next, Self::BLOCK, docs);
                return !docs.is_empty();
            }
        };
        let mut buffer = [0; COLLECT_BLOCK_BUFFER_LEN];
        while docs.len() < Self::BLOCK && cursor.doc() != TERMINATED {
            if has_scores {
                docs.push(cursor.doc());
                scores.push(cursor.score());
                cursor.advance();
            } else {
                let count = cursor.fill_buffer(&mut buffer);
                docs.extend_from_slice(&buffer[..count]);
            }
        }
        !docs.is_empty()
    }
}
