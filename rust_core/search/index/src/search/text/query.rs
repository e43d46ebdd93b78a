//! Compiles a query once for a generation. The result is then bound to each of its segments.

use std::ops::Bound;

use phantom_base::Result;
use phantom_types::Datum;
use tantivy::Term;
use tantivy::query::{
    self as tantivy_query, AllQuery, InvertedIndexRangeQuery, Occur, RegexQuery, TermQuery,
    TermSetQuery,
};
use tantivy::schema::IndexRecordOption;

use super::plan::{Node, Plan, Rescoring, identity};
use super::sets::Scored;
use super::terms::regex_of;
use super::words::{Words, slots_of, wordings_of};
use super::{Functions, PRESENT, TextBody, field_of, malformed_term, nearest};
use crate::derived::LiveSegment;
use crate::search::bad_request;
use crate::search::mapping::{FieldType, Mapping, Scalar};
use crate::search::request::{Bool, Match, Query, Range};

fn constant(query: impl tantivy_query::Query, field: Option<usize>) -> Node {
    Node::Constant(Box::new(Node::Postings(field, Box::new(query))), 1.0)
}

pub(super) fn term_of(field: usize, text: &str) -> Term {
    Term::from_field_text(field_of(field), text)
}

pub(super) fn presence(field: usize) -> Term {
    Term::from_field_text(PRESENT, &field.to_string())
}

/// The terms that begin with a prefix.
pub(super) fn prefixed(field: usize, prefix: &str) -> Node {
    // No UTF-8 contains this byte.
    let end = Term::from_field_bytes(field_of(field), &[prefix.as_bytes(), &[0xFF]].concat());
    let start = Term::from_field_bytes(field_of(field), prefix.as_bytes());
    constant(
        InvertedIndexRangeQuery::new(Bound::Included(start), Bound::Excluded(end)),
        Some(field),
    )
}

/// Compiles queries for the documents of one level.
#[derive(Clone, Copy)]
pub struct Compiler<'a> {
    pub mapping: &'a Mapping,
    pub parts: &'a [LiveSegment<TextBody>],
    pub level: usize,
}

impl<'a> Compiler<'a> {
    /// Compiles a query. If `scores` is false, the plan's matches must not be asked for their scores.
    pub fn plan(&self, query: &Query, scores: bool) -> Result<Plan> {
        Ok(Plan { node: self.compile(query, scores)?, level: self.level })
    }

    fn compile(&self, query: &Query, scores: bool) -> Result<Node> {
        Ok(match query {
            Query::All => constant(AllQuery, None),
            Query::Ids { .. } | Query::Scored { .. } | Query::Nearest(_) if self.level > 0 => {
                return Err(bad_request(
                    "ids and vectors cannot be searched within a nested object",
                ));
            }
            Query::None => Node::nothing(),
            Query::Ids { ids } => Node::Keys(ids.iter().map(|id| key_of(id)).collect()),
            Query::Scored { hits } => self.scored(hits),
            Query::Exists { field } => match self.mapping.field(*field)?.ty {
                FieldType::Text | FieldType::Keyword | FieldType::Vector => {
                    constant(TermQuery::new(presence(*field), IndexRecordOption::Basic), None)
                }
                #[expect(clippy::single_range_in_vec_init, reason = "it is a list of ranges")]
                _ => Node::Column(*field, vec![0..=u64::MAX]),
            },
            Query::Malformed { field } => {
                let term = Term::from_field_text(PRESENT, &malformed_term(*field));
                constant(TermQuery::new(term, IndexRecordOption::Basic), None)
            }
            Query::Prefix { field, value } => prefixed(self.words(*field, false)?.at, value),
            Query::Pattern { field, pattern } => {
                let tantivy_field = field_of(self.words(*field, false)?.at);
                constant(RegexQuery::from_regex(regex_of(pattern)?, tantivy_field), Some(*field))
            }
            Query::Term { field, value } => self.words(*field, scores)?.term(value)?,
            Query::Terms { field, values } => self.terms(*field, values)?,
            Query::Range(range) => self.range(range)?,
            Query::Match(text) | Query::Fuzzy(text) | Query::BoolPrefix(text) => {
                let (words, slots) =
                    (self.words(text.field, scores)?, slots_of(text, self.mapping)?);
                words.any(text, &slots, matches!(query, Query::BoolPrefix(_)))?
            }
            Query::Phrase(text) => self.phrase(text, None, scores)?,
            Query::PhrasePrefix(text) => self.phrase(text, Some(text.expansions), scores)?,
            Query::Within { field, area } => Node::Within(*field, *area),
            Query::Nearest(wanted) => Node::Found(nearest::find(self, wanted)?),
            Query::Bool(clauses) => self.boolean(clauses, scores)?,
            Query::Best { queries, tie } => {
                let nodes = queries.iter().map(|query| self.compile(query, scores));
                Node::Best(nodes.collect::<Result<_>>()?, *tie)
            }
            Query::Constant { query } => Node::Constant(Box::new(self.compile(query, false)?), 1.0),
            Query::Boost { query, boost } => {
                Node::Boost(Box::new(self.compile(query, scores)?), *boost)
            }
            Query::Nested { level, query, mode } => {
                let (levels, mode) =
                    (self.mapping.levels_between(*level, self.level)?, mode.filter(|_| scores));
                let plan = Self { level: *level, ..*self }.plan(query, mode.is_some())?;
                Node::Nested(Box::new(plan), levels, mode)
            }
            Query::Functions { query, filters, functions } => {
                self.functions(query, filters, functions, scores)?
            }
        })
    }

    fn words(&self, at: usize, has_scores: bool) -> Result<Words<'a>> {
        let field = self.mapping.field(at)?;
        if !field.is_textual() {
            return Err(bad_request(format!(
                "the query needs a text or keyword field, which [{}] is not",
                field.path
            )));
        }
        let levels = self.parts.iter().filter_map(|part| part.segment.body().level(self.level));
        Ok(Words {
            at,
            field,
            levels: levels.filter(|level| level.has_field(at)).collect(),
            has_scores,
        })
    }

    /// With `expansions`, the last word is a prefix of at most that many terms.
    fn phrase(&self, text: &Match, expansions: Option<usize>, scores: bool) -> Result<Node> {
        let words = self.words(text.field, scores)?;
        let wordings = wordings_of(&slots_of(text, self.mapping)?)?.into_iter();
        Node::either(wordings.map(|wording| match expansions {
            Some(count) => words.phrase_prefix(wording, text.slop, count),
            None => words.phrase(wording, text.slop),
        }))
    }

    fn scored(&self, hits: &[(String, f32)]) -> Node {
        let mut hits: Vec<_> = hits.iter().map(|(id, score)| (key_of(id), *score)).collect();
        hits.sort_by(|left, right| left.0.cmp(&right.0));
        hits.dedup_by(|left, right| left.0 == right.0);
        let found = self.parts.iter().map(|LiveSegment { segment, .. }| {
            let matches = hits
                .iter()
                .filter_map(|(key, score)| Some((segment.find(key).ok()? as u32, *score)));
            (identity(segment), Scored::new(matches.collect()))
        });
        Node::Found(found.collect())
    }

    fn functions(
        &self,
        query: &Query,
        filters: &[Option<Query>],
        functions: &Functions,
        scores: bool,
    ) -> Result<Node> {
        if !scores && functions.min_score.is_none() {
            return self.compile(query, false);
        }
        let filters = filters.iter().map(|filter| {
            filter.as_ref().map(|filter_query| self.plan(filter_query, false)).transpose()
        });
        Ok(Node::Functions(Box::new(Rescoring {
            plan: self.plan(query, true)?,
            functions: functions.bound(self.mapping)?,
            filters: filters.collect::<Result<_>>()?,
            parts: self.parts.to_vec(),
            levels: self.mapping.levels_between(self.level, 0)?,
        })))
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
        Ok(Node::Column(at, numbers.into_iter().map(|number| number..=number).collect()))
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

        // Text is searched as a range of terms.
        if field.is_textual() {
            let term = |(term, _): (Option<Term>, u64)| term.expect("a text field has text bounds");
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

        // Numbers are searched in their column, with both bounds made inclusive.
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
        Ok(if *minimum > should.len() { Node::nothing() } else { Node::Bool(clauses, *minimum) })
    }
}

/// The key of the row with an `_id`.
pub fn key_of(id: &str) -> Vec<u8> {
    let mut key = Vec::new();
    phantom_types::codec::key::encode_column(&Datum::text(id), &mut key);
    key
}
