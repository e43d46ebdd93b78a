//! Vector fields, and the search for a shard's nearest documents. `crate::vectors` has the graphs.

use phantom_base::{Map, Result};
use phantom_types::vector::distance::{Metric, inner_product};
use serde::Deserialize;
use serde_json::Value;

use super::plan::identity;
use super::sets::Scored;
use super::{Compiler, RowSet};
use crate::search::bad_request;
use crate::search::request::Nearest;
use crate::vectors::{Options, Query};

/// The limits on a vector's dimensions, and on the candidates of a search.
const DIMENSIONS_MAX: usize = 4_096;
const CANDIDATES_MAX: usize = 10_000;
/// How far the squared length of a vector for `DotProduct` may be from 1.
const UNIT_TOLERANCE: f32 = 1e-3;

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Similarity {
    L2Norm,
    Cosine,
    /// The cosine, for vectors that have length 1 already.
    DotProduct,
    MaxInnerProduct,
}

/// The options of a vector field.
#[derive(Clone, Copy, Deserialize)]
pub struct VectorField {
    dimensions: usize,
    similarity: Similarity,
    m: usize,
    ef_construction: usize,
}

impl VectorField {
    pub(super) fn options(self) -> Result<Options> {
        let Self { dimensions, m: links, ef_construction: build_candidates, .. } = self;
        let is_valid = (1..=DIMENSIONS_MAX).contains(&dimensions)
            && (2..=100).contains(&links)
            && (1..=CANDIDATES_MAX).contains(&build_candidates);
        let metric = match self.similarity {
            Similarity::L2Norm => Metric::L2,
            Similarity::Cosine => Metric::Cosine,
            Similarity::DotProduct | Similarity::MaxInnerProduct => Metric::InnerProduct,
        };
        let options =
            Options { column: 0, dimensions, conversion: None, metric, links, build_candidates };
        is_valid.then_some(options).ok_or_else(|| bad_request("invalid options of a vector field"))
    }

    fn accepts(self, vector: &[f32]) -> bool {
        let squared = inner_product(vector, vector);
        let has_length = match self.similarity {
            Similarity::Cosine => squared > 0.0,
            Similarity::DotProduct => (squared - 1.0).abs() <= UNIT_TOLERANCE,
            Similarity::L2Norm | Similarity::MaxInnerProduct => true,
        };
        vector.len() == self.dimensions && squared.is_finite() && has_length
    }

    /// Converts the value of a document.
    pub fn read(self, array: &[Value]) -> Option<Vec<f32>> {
        let vector: Option<Vec<_>> =
            array.iter().map(|element| Some(element.as_f64()? as f32)).collect();
        vector.filter(|elements| self.accepts(elements))
    }

    /// The end of the message for a vector that it does not accept.
    pub fn expected(self) -> String {
        let length = match self.similarity {
            Similarity::Cosine => ", not all zero",
            Similarity::DotProduct => ", and length 1",
            Similarity::L2Norm | Similarity::MaxInnerProduct => "",
        };
        format!(": a vector must have {} finite numbers{length}", self.dimensions)
    }

    /// Elasticsearch's score for the measure of a graph.
    fn score(self, measure: f32) -> f32 {
        match self.similarity {
            Similarity::Cosine | Similarity::DotProduct => ((1.0 - measure) / 2.0).max(0.0),
            Similarity::MaxInnerProduct if measure <= 0.0 => (1.0 - measure).min(f32::MAX),
            Similarity::L2Norm | Similarity::MaxInnerProduct => 1.0 / (1.0 + measure),
        }
    }
}

/// The nearest documents, by the `identity` of their segments.
pub(super) fn find(compiler: &Compiler<'_>, wanted: &Nearest) -> Result<Map<usize, Scored>> {
    let field = compiler.mapping.field(wanted.field)?;
    let refused = |why: &str| bad_request(format!("cannot search the field [{}]{why}", field.path));
    let vector_field = field.vector.ok_or_else(|| refused(": it has no vectors"))?;
    let query = Query::new(&vector_field.options()?, &wanted.vector)
        .filter(|_| vector_field.accepts(&wanted.vector));
    let query = query.ok_or_else(|| refused(&vector_field.expected()))?;
    let filter = wanted
        .filter
        .as_ref()
        .map(|filter_query| compiler.plan(filter_query, false))
        .transpose()?;
    let candidates = wanted.candidates.max(wanted.count).clamp(1, CANDIDATES_MAX);
    // Each candidate is its measure, its key, the identity of its segment, and its row.
    let mut best: Vec<(f32, &[u8], usize, usize)> = Vec::new();
    for part in compiler.parts {
        let segment = &*part.segment;
        let Some(body) = segment.body().vectors.get(&wanted.field) else { continue };
        let passes = filter.as_ref().map(|plan| plan.set(segment)).transpose()?;
        let is_wanted =
            |row| part.is_live(row) && passes.as_ref().is_none_or(|set| set.contains(row as u32));
        let count = passes.as_ref().map_or(usize::MAX, RowSet::len).min(part.live_count());
        let found = query.nearest_wanted(body, candidates, (count, segment.row_count()), is_wanted);
        best.extend(
            found.map(|(measure, row)| (measure, segment.key(row), identity(segment), row)),
        );
        if best.len() > wanted.count {
            // Ties go by `_id`, so that all replicas agree.
            best.select_nth_unstable_by(wanted.count, |a, b| {
                a.0.total_cmp(&b.0).then(a.1.cmp(b.1))
            });
            best.truncate(wanted.count);
        }
    }
    best.sort_unstable_by_key(|(.., row)| *row);
    let mut found = Map::<usize, Vec<_>>::new();
    for (measure, _, segment, row) in best {
        let score = vector_field.score(measure);
        if wanted.min_score.is_none_or(|least| score >= least) {
            found.entry(segment).or_default().push((row as u32, score));
        }
    }
    Ok(found.into_iter().map(|(segment, matches)| (segment, Scored::new(matches))).collect())
}
