//! Queries: compiled once for a generation, then bound to each of its segments.
//!
//! Scored terms and phrases use tantivy's postings, with BM25 statistics summed over the generation. All other leaves
//! become a set of documents, from postings or from a column.

use std::ops::{Bound, RangeInclusive};

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_types::Datum;
use tantivy::query::{
    self as tantivy_query, AllQuery, BitSetDocSet, Bm25StatisticsProvider, BooleanQuery,
    BoostQuery, ConstScoreQuery, ConstScorer, DisjunctionMaxQuery, EmptyQuery, EnableScoring,
    Explanation, InvertedIndexRangeQuery, Occur, PhraseQuery, Scorer, TermQuery, TermSetQuery,
    Weight,
};
use tantivy::schema::IndexRecordOption;
use tantivy::{BitSet, COLLECT_BLOCK_BUFFER_LEN, DocSet, SegmentReader, TERMINATED, Term};

use super::{PRESENT, RowSet, TextBody, analyzers, failed, field_of};
use crate::derived::{Part, Segment};
use crate::search::bad_request;
use crate::search::mapping::{Analyzer, Field, FieldType, Mapping, Scalar};
use crate::search::request::{Bool, Match, Query, Range};

/// The limit on the terms of one text.
const TERMS_MAX: usize = 1_024;

type Boxed = Box<dyn tantivy_query::Query>;

/// A compiled query.
pub struct Plan(Node);

enum Node {
    /// The same for all segments that have the field, if it names one.
    Postings(Option<usize>, Boxed),
    /// The documents with a value in one of these sorted ranges.
    Column(usize, Vec<RangeInclusive<u64>>),
    Keys(Vec<Vec<u8>>),
    Bool(Vec<(Occur, Node)>, usize),
    Best(Vec<Node>, f32),
    Constant(Box<Node>, f32),
    Boost(Box<Node>, f32),
}

fn constant(query: impl tantivy_query::Query, field: Option<usize>) -> Node {
    Node::Constant(Box::new(Node::Postings(field, Box::new(query))), 1.0)
}

fn nothing() -> Node {
    Node::Postings(None, Box::new(EmptyQuery))
}

fn term_of(field: usize, text: &str) -> Term {
    Term::from_field_text(field_of(field), text)
}

fn presence(field: usize) -> Term {
    Term::from_field_text(PRESENT, &field.to_string())
}

fn is_textual(field: &Field) -> bool {
    matches!(field.ty, FieldType::Text | FieldType::Keyword)
}

struct Compiler<'a> {
    mapping: &'a Mapping,
    parts: &'a [Part<TextBody>],
}

impl Compiler<'_> {
    fn compile(&self, query: &Query, scores: bool) -> Result<Node> {
        Ok(match query {
            Query::All => constant(AllQuery, None),
            Query::None => nothing(),
            Query::Ids { ids } => Node::Keys(ids.iter().map(|id| key_of(id)).collect()),
            Query::Exists { field } if is_textual(self.mapping.field(*field)?) => {
                constant(TermQuery::new(presence(*field), IndexRecordOption::Basic), None)
            }
            Query::Exists { field } => Node::Column(*field, vec![0..=u64::MAX]),
            Query::Prefix { field, value } => {
                self.textual(*field)?;
                // No UTF-8 contains this byte.
                let end =
                    Term::from_field_bytes(field_of(*field), &[value.as_bytes(), &[0xFF]].concat());
                let start = Term::from_field_bytes(field_of(*field), value.as_bytes());
                constant(
                    InvertedIndexRangeQuery::new(Bound::Included(start), Bound::Excluded(end)),
                    Some(*field),
                )
            }
            Query::Term { field, value } => self.words(*field, &[(0, value.clone())], 0, scores)?,
            Query::Terms { field, values } => self.terms(*field, values)?,
            Query::Range(range) => self.range(range)?,
            Query::Match(text) => self.any_words(text, scores)?,
            Query::Phrase(text) => {
                self.words(text.field, &self.analyze(text)?, text.slop, scores)?
            }
            Query::Bool(clauses) => self.boolean(clauses, scores)?,
            Query::Best { queries, tie } => {
                let nodes = queries.iter().map(|query| self.compile(query, scores));
                Node::Best(nodes.collect::<Result<_>>()?, *tie)
            }
            Query::Constant { query } => Node::Constant(Box::new(self.compile(query, false)?), 1.0),
            Query::Boost { query, boost } => {
                Node::Boost(Box::new(self.compile(query, scores)?), *boost)
            }
        })
    }

    fn textual(&self, at: usize) -> Result<&Field> {
        let field = self.mapping.field(at)?;
        let refused = || {
            bad_request(format!(
                "the query needs a text or keyword field, which [{}] is not",
                field.path
            ))
        };
        is_textual(field).then_some(field).ok_or_else(refused)
    }

    fn analyze(&self, text: &Match) -> Result<Vec<(usize, String)>> {
        let field = self.textual(text.field)?;
        let own = if field.ty == FieldType::Text { field.analyzer } else { Analyzer::Keyword };
        let terms =
            analyzers::terms(text.analyzer.or(field.search_analyzer).unwrap_or(own), &text.text);
        if terms.len() > TERMS_MAX {
            return Err(bad_request(format!("the text of a query has over {TERMS_MAX} terms")));
        }
        Ok(terms)
    }

    /// A term or a phrase.
    fn words(
        &self,
        field: usize,
        words: &[(usize, String)],
        slop: u32,
        scores: bool,
    ) -> Result<Node> {
        let has_positions = self.textual(field)?.ty == FieldType::Text;
        let terms: Vec<_> = words.iter().map(|(at, word)| (*at, term_of(field, word))).collect();
        let statistics = scores.then(|| self.statistics(field, &terms)).transpose()?;
        let query: Boxed = match &terms[..] {
            [(_, term)] => Box::new(TermQuery::new(term.clone(), IndexRecordOption::WithFreqs)),
            [_, _, ..] if has_positions => {
                Box::new(PhraseQuery::new_with_offset_and_slop(terms, slop))
            }
            _ => return Ok(nothing()),
        };
        Ok(Node::Postings(Some(field), Box::new(Rescored { query: query.into(), statistics })))
    }

    fn statistics(&self, field: usize, terms: &[(usize, Term)]) -> Result<Statistics> {
        let mut sum = Statistics::default();
        sum.frequencies.extend(terms.iter().map(|(_, term)| (term.clone(), 0)));
        for body in self.parts.iter().map(|it| it.segment.body()).filter(|it| it.has_field(field)) {
            sum.documents += body.searcher.doc_freq(&presence(field)).map_err(failed)?;
            sum.tokens += body.searcher.total_num_tokens(field_of(field)).map_err(failed)?;
            for (term, frequency) in &mut sum.frequencies {
                *frequency += body.searcher.doc_freq(term).map_err(failed)?;
            }
        }
        Ok(sum)
    }

    fn any_words(&self, text: &Match, scores: bool) -> Result<Node> {
        let words = self.analyze(text)?;
        if words.len() < 2 {
            return self.words(text.field, &words, 0, scores);
        }
        let (occur, minimum) = match &text.minimum {
            _ if text.all => (Occur::Must, 0),
            Some(minimum) => (Occur::Should, minimum_of(minimum, words.len())?),
            None => (Occur::Should, 1),
        };
        let clause = |word| Ok((occur, self.words(text.field, word, 0, scores)?));
        Ok(Node::Bool(words.chunks(1).map(clause).collect::<Result<_>>()?, minimum))
    }

    fn terms(&self, at: usize, values: &[serde_json::Value]) -> Result<Node> {
        let (field, mut terms, mut numbers) = (self.mapping.field(at)?, Vec::new(), Vec::new());
        for value in values {
            match field.operand(value)? {
                Scalar::Text(text) => terms.push(term_of(at, &text)),
                number => numbers.extend(number.bits()),
            }
        }
        if !terms.is_empty() {
            return Ok(constant(TermSetQuery::new(terms), Some(at)));
        }
        numbers.sort_unstable();
        Ok(Node::Column(at, numbers.into_iter().map(|it| it..=it).collect()))
    }

    fn range(&self, range: &Range) -> Result<Node> {
        let field = self.mapping.field(range.field)?;
        let bound = |included: &'_ Option<_>,
                     excluded: &'_ Option<_>|
         -> Result<Bound<(Option<Term>, u64)>> {
            let Some(value) = excluded.as_ref().or(included.as_ref()) else {
                return Ok(Bound::Unbounded);
            };
            let value = match field.operand(value)? {
                Scalar::Text(text) => (Some(term_of(range.field, &text)), 0),
                number => (None, number.bits().unwrap_or_default()),
            };
            Ok(if excluded.is_some() { Bound::Excluded(value) } else { Bound::Included(value) })
        };
        let (low, high) = (bound(&range.gte, &range.gt)?, bound(&range.lte, &range.lt)?);
        if is_textual(field) {
            let term =
                |(term, _): (Option<Term>, u64)| term.expect("the operands of text are text");
            let low = if low == Bound::Unbounded {
                Bound::Included(term_of(range.field, ""))
            } else {
                low.map(term)
            };
            return Ok(constant(
                InvertedIndexRangeQuery::new(low, high.map(term)),
                Some(range.field),
            ));
        }
        let included = |bound, step, unbounded| match bound {
            Bound::Included((_, bits)) => Some(bits),
            Bound::Excluded((_, bits)) => u64::checked_add_signed(bits, step),
            Bound::Unbounded => Some(unbounded),
        };
        let ends = included(low, 1, 0).zip(included(high, -1, u64::MAX));
        Ok(Node::Column(range.field, ends.map(|(low, high)| low..=high).into_iter().collect()))
    }

    fn boolean(&self, query: &Bool, scores: bool) -> Result<Node> {
        let Bool { must, filter, should, must_not, minimum } = query;
        let mut clauses = Vec::new();
        for (occur, queries) in
            [(Occur::Must, must), (Occur::Should, should), (Occur::MustNot, must_not)]
        {
            for query in queries {
                clauses.push((occur, self.compile(query, scores && occur != Occur::MustNot)?));
            }
        }
        let is_negative = must.is_empty() && filter.is_empty() && should.is_empty();
        for query in filter.iter().chain(is_negative.then_some(&Query::All)) {
            clauses.push((Occur::Must, Node::Constant(Box::new(self.compile(query, false)?), 0.0)));
        }
        Ok(if *minimum > should.len() { nothing() } else { Node::Bool(clauses, *minimum) })
    }
}

/// The key of the row with an `_id`.
pub fn key_of(id: &str) -> Vec<u8> {
    let mut key = Vec::new();
    phantom_types::codec::key::encode_column(&Datum::text(id), &mut key);
    key
}

/// Resolves a `minimum_should_match` for this many terms.
fn minimum_of(text: &str, count: usize) -> Result<usize> {
    let (is_negative, rest) =
        text.trim().strip_prefix('-').map_or((false, text.trim()), |it| (true, it));
    let amount = match rest.strip_suffix('%') {
        Some(percent) => percent.parse::<u16>().map(|percent| count * usize::from(percent) / 100),
        None => rest.parse(),
    };
    let amount =
        amount.map_err(|_| bad_request(format!("invalid minimum_should_match [{text}]")))?;
    Ok(if is_negative { count.saturating_sub(amount) } else { amount }.max(1))
}

impl Node {
    fn bind(&self, segment: &Segment<TextBody>) -> Result<Boxed> {
        let set = |docs: &mut dyn Iterator<Item = u32>| {
            let mut set = BitSet::with_max_value(segment.row_count() as u32);
            docs.for_each(|doc| _ = set.insert(doc));
            Box::new(Fixed(Arc::new(set)))
        };
        Ok(match self {
            Self::Postings(Some(field), _) if !segment.body().has_field(*field) => {
                Box::new(EmptyQuery)
            }
            Self::Postings(_, query) => query.box_clone(),
            Self::Keys(keys) => {
                set(&mut keys.iter().filter_map(|it| Some(segment.find(it).ok()? as u32)))
            }
            Self::Column(field, ranges) => match (segment.body().column(*field)?, &ranges[..]) {
                (None, _) | (_, []) => Box::new(EmptyQuery),
                (Some(column), [range]) => set(&mut column.docs_in(range.clone()).into_iter()),
                (Some(column), _) => {
                    let is_listed =
                        |value| ranges.binary_search_by_key(&value, |it| *it.start()).is_ok();
                    set(&mut (0..segment.row_count() as u32)
                        .filter(|doc| column.of(*doc).any(is_listed)))
                }
            },
            Self::Bool(clauses, minimum) => {
                let bound = clauses.iter().map(|(occur, node)| Ok((*occur, node.bind(segment)?)));
                Box::new(BooleanQuery::with_minimum_required_clauses(
                    bound.collect::<Result<_>>()?,
                    *minimum,
                ))
            }
            Self::Best(nodes, tie) => {
                let bound = nodes.iter().map(|node| node.bind(segment)).collect::<Result<_>>()?;
                Box::new(DisjunctionMaxQuery::with_tie_breaker(bound, *tie))
            }
            Self::Constant(node, score) => {
                Box::new(ConstScoreQuery::new(node.bind(segment)?, *score))
            }
            Self::Boost(node, boost) => Box::new(BoostQuery::new(node.bind(segment)?, *boost)),
        })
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

    fn scorer(&self, segment: &Segment<TextBody>, scores: bool) -> Result<Box<dyn Scorer>> {
        let body = segment.body();
        let scoring = if scores {
            EnableScoring::enabled_from_searcher(&body.searcher)
        } else {
            EnableScoring::disabled_from_searcher(&body.searcher)
        };
        let weight = self.bind(segment)?.weight(scoring).map_err(failed)?;
        weight.scorer(body.reader(), 1.0).map_err(failed)
    }

    fn set(&self, segment: &Segment<TextBody>) -> Result<RowSet> {
        let row_count = segment.row_count();
        match self {
            Self::Constant(node, _) | Self::Boost(node, _) => node.set(segment),
            Self::Column(field, ranges) if ranges.len() == 1 => {
                Ok(match segment.body().column(*field)? {
                    Some(column) => column.set_in(ranges[0].clone(), row_count),
                    None => RowSet::new(row_count),
                })
            }
            // Beside a required clause, and without a minimum, optional clauses affect only scores.
            Self::Bool(clauses, _) if self.scans_a_column() => {
                let mut set = RowSet::of_words(vec![u64::MAX; row_count.div_ceil(64)]);
                for (occur, node) in clauses.iter().filter(|(occur, _)| *occur != Occur::Should) {
                    set.intersect(&node.set(segment)?, *occur == Occur::MustNot);
                }
                Ok(set)
            }
            _ => {
                let (mut set, mut docs) = (RowSet::new(row_count), Vec::new());
                let mut matches = Matches::Scorer(self.scorer(segment, false)?, false);
                while matches.next_block(&mut docs, &mut Vec::new()) {
                    set.insert_all(docs.iter().copied());
                }
                Ok(set)
            }
        }
    }
}

impl Plan {
    /// Compiles a query. Without `scores`, its matches must not be asked for theirs.
    pub fn new(
        query: &Query,
        mapping: &Mapping,
        parts: &[Part<TextBody>],
        scores: bool,
    ) -> Result<Self> {
        Compiler { mapping, parts }.compile(query, scores).map(Self)
    }

    /// The matching documents of a segment, live or not.
    pub fn matches(&self, segment: &Segment<TextBody>, scores: bool) -> Result<Matches> {
        if !scores && self.0.scans_a_column() {
            return Ok(Matches::Set(self.0.set(segment)?, 0));
        }
        Ok(Matches::Scorer(self.0.scorer(segment, scores)?, scores))
    }

    /// The matches in a segment, as a set.
    pub fn set(&self, segment: &Segment<TextBody>) -> Result<RowSet> {
        self.0.set(segment)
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

/// BM25's statistics for one field of a generation. As in Lucene, they include dead documents.
#[derive(Clone, Debug, Default)]
struct Statistics {
    documents: u64,
    tokens: u64,
    frequencies: Map<Term, u64>,
}

impl Bm25StatisticsProvider for Statistics {
    fn total_num_tokens(&self, _: tantivy::schema::Field) -> tantivy::Result<u64> {
        Ok(self.tokens.max(1))
    }

    fn total_num_docs(&self) -> tantivy::Result<u64> {
        Ok(self.documents.max(1))
    }

    fn doc_freq(&self, term: &Term) -> tantivy::Result<u64> {
        Ok(self.frequencies.get(term).copied().unwrap_or(0))
    }
}

/// A query that is scored with given statistics, or not at all.
#[derive(Clone, Debug)]
struct Rescored {
    query: Arc<dyn tantivy_query::Query>,
    statistics: Option<Statistics>,
}

impl tantivy_query::Query for Rescored {
    fn weight(&self, scoring: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        self.query.weight(match (scoring, &self.statistics) {
            (EnableScoring::Enabled { searcher, .. }, Some(statistics)) => {
                EnableScoring::enabled_from_statistics_provider(statistics, searcher)
            }
            (EnableScoring::Enabled { searcher, .. }, None) => {
                EnableScoring::disabled_from_searcher(searcher)
            }
            (disabled, _) => disabled,
        })
    }
}

/// A query for given documents of one segment, with a score of 1.
#[derive(Clone)]
struct Fixed(Arc<BitSet>);

impl std::fmt::Debug for Fixed {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{} documents", self.0.len())
    }
}

impl tantivy_query::Query for Fixed {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for Fixed {
    fn scorer(&self, _: &SegmentReader, boost: f32) -> tantivy::Result<Box<dyn Scorer>> {
        Ok(Box::new(ConstScorer::new(BitSetDocSet::from(BitSet::clone(&self.0)), boost)))
    }

    fn explain(&self, _: &SegmentReader, _: u32) -> tantivy::Result<Explanation> {
        Ok(Explanation::new("a set of documents", 1.0))
    }
}
