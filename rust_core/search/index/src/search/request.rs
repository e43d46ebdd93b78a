//! The request to one shard. Fields are named by their positions in the mapping, and values have
//! the field's type.

use phantom_base::Result;
use serde::Deserialize;
use serde_json::Value;

use super::bad_request;
use super::geo::{Area, Point};
use super::text::Functions;

/// The limit on `skip + size`.
const HITS_MAX: usize = 10_000;

/// A search in one shard.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {
    /// The time limit, from its arrival.
    pub timeout_ms: u64,
    /// Whether the replica may be read without a barrier.
    pub stale: bool,
    /// The point in time that it opens, uses or closes.
    pub pin: Option<Pin>,
    pub(super) query: Query,
    /// Restricts the hits, but not the aggregations.
    pub(super) post_filter: Option<Query>,
    pub(super) min_score: Option<f32>,
    pub(super) skip: usize,
    pub(super) size: usize,
    pub(super) sort: Vec<Sort>,
    /// Only hits that sort after these values are returned.
    pub(super) after: Option<Vec<Value>>,
    /// Whether hits come with their documents.
    pub(super) source: Option<bool>,
    pub(super) track_scores: bool,
    pub(super) aggs: Vec<Agg>,
    /// Nested levels, each with a query. Every hit lists its objects there that match.
    pub(super) inner: Vec<(usize, Query)>,
}

impl Request {
    /// Parses a request.
    ///
    /// # Errors
    /// `22023` for JSON that is not a valid request.
    pub fn parse(json: &[u8]) -> Result<Self> {
        let mut request: Self = serde_json::from_slice(json)
            .map_err(|error| bad_request(format!("invalid search request: {error}")))?;
        if request.sort.is_empty() {
            request.sort.push(Sort { by: SortBy::Score, desc: true, ..Sort::default() });
        }
        if request.skip.saturating_add(request.size) > HITS_MAX {
            return Err(bad_request(format!("a shard returns at most {HITS_MAX} hits")));
        }
        if request.after.as_ref().is_some_and(|after| after.len() != request.sort.len()) {
            return Err(bad_request("search_after needs one value for each sort key"));
        }
        Ok(request)
    }
}

/// The use of a point in time.
#[derive(Clone, Debug, Deserialize)]
pub struct Pin {
    /// Its name.
    pub id: String,
    /// The action to apply to the pin.
    pub action: PinAction,
    /// How long the point in time is kept from now on.
    #[serde(default)]
    pub keep_ms: u64,
}

/// See `Pin`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PinAction {
    /// Searches the newest state, and keeps it.
    Open,
    /// Searches the kept state.
    Use,
    /// Drops it, and returns an empty result.
    Close,
}

#[derive(Debug, Default, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Query {
    #[default]
    All,
    None,
    Ids {
        ids: Vec<String>,
    },
    /// Documents by id, each with its score.
    Scored {
        hits: Vec<(String, f32)>,
    },
    Exists {
        field: usize,
    },
    /// The documents with a value of a field that `ignore_malformed` has left out.
    Malformed {
        field: usize,
    },
    Prefix {
        field: usize,
        value: String,
    },
    /// The terms that a regular expression matches as a whole.
    Pattern {
        field: usize,
        pattern: String,
    },
    Term {
        field: usize,
        value: String,
    },
    Terms {
        field: usize,
        values: Vec<Value>,
    },
    Range(Range),
    Match(Match),
    /// A `Match` with `fuzziness`.
    Fuzzy(Match),
    /// A `Match` whose last word is a prefix.
    BoolPrefix(Match),
    Phrase(Match),
    PhrasePrefix(Match),
    Within {
        field: usize,
        area: Area,
    },
    Nearest(Nearest),
    /// The documents with a matching object in a level. Without a `mode`, they score 0.
    Nested {
        level: usize,
        query: Box<Query>,
        mode: Option<Combine>,
    },
    /// Each function applies to the documents that pass the filter at its position.
    Functions {
        query: Box<Query>,
        filters: Vec<Option<Query>>,
        functions: Functions,
    },
    Bool(Bool),
    /// The best score, plus `tie` times the others.
    Best {
        queries: Vec<Query>,
        #[serde(default)]
        tie: f32,
    },
    Constant {
        query: Box<Query>,
    },
    Boost {
        query: Box<Query>,
        boost: f32,
    },
}

#[derive(Debug, Deserialize)]
pub struct Range {
    pub field: usize,
    pub gte: Option<Value>,
    pub gt: Option<Value>,
    pub lte: Option<Value>,
    pub lt: Option<Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Match {
    pub field: usize,
    pub text: String,
    /// Whether all terms must match.
    pub all: bool,
    /// A count or a percentage of the terms; a negative value gives how many may be missing.
    pub minimum: Option<String>,
    pub slop: u32,
    /// A name or a definition.
    pub analyzer: Option<Value>,
    pub fuzziness: Option<Fuzziness>,
    /// The most terms that the prefix of a phrase stands for.
    pub expansions: usize,
    /// Whether the words of a synonym may be anywhere, rather than in a phrase.
    pub splits_synonyms: bool,
}

#[derive(Debug, Deserialize)]
pub struct Fuzziness {
    /// The fewest characters of a word with one edit, and with two.
    pub lengths: [usize; 2],
    pub prefix_length: usize,
    /// Whether swapping two neighbours is one edit.
    pub transposes: bool,
    /// The most terms that a word stands for.
    pub expansions: usize,
}

/// The `count` documents of a shard whose vectors are nearest, among those that pass `filter`.
#[derive(Debug, Deserialize)]
pub struct Nearest {
    pub field: usize,
    pub vector: Vec<f32>,
    pub count: usize,
    /// How many each graph is asked for.
    pub candidates: usize,
    pub filter: Option<Box<Query>>,
    pub min_score: Option<f32>,
}

/// How several scores become one.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Combine {
    Avg,
    Sum,
    Max,
    Min,
    Multiply,
    First,
}

impl Combine {
    /// Combines pairs of a score and its weight. Only `Avg` uses the weights: it divides by their sum.
    pub fn apply(self, scores: impl Iterator<Item = (f64, f64)>) -> Option<f64> {
        let combine = |left: f64, right: f64| match self {
            Self::Avg | Self::Sum => left + right,
            Self::Max => left.max(right),
            Self::Min => left.min(right),
            Self::Multiply => left * right,
            Self::First => left,
        };
        let (score, divisor) = scores.reduce(|(total, weights), (score, weight)| {
            (combine(total, score), weights + weight)
        })?;
        match self {
            Self::Avg => (divisor != 0.0).then(|| score / divisor),
            _ => Some(score),
        }
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Bool {
    pub must: Vec<Query>,
    pub filter: Vec<Query>,
    pub should: Vec<Query>,
    pub must_not: Vec<Query>,
    pub minimum: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SortBy {
    #[default]
    Score,
    Id,
    /// A sort with `nested` or `mode` is sent under the alias.
    #[serde(alias = "reduced_field")]
    Field,
    /// The distance of a field's points from `origin`.
    #[serde(alias = "reduced_distance")]
    Distance,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Sort {
    pub by: SortBy,
    pub field: Option<usize>,
    pub desc: bool,
    /// Whether the greatest of several values counts, rather than the least.
    pub max: bool,
    pub missing_first: bool,
    pub missing: Option<Value>,
    pub origin: Point,
    /// The unit of a distance.
    pub unit_m: f64,
    /// Replaces `max`.
    pub mode: Option<SortMode>,
    /// The levels down to the objects that have the values, each with a filter on its objects.
    pub nested: Vec<(usize, Option<Query>)>,
}

/// How several numbers become one sort value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SortMode {
    Sum,
    Avg,
    Median,
}

/// An aggregation. Options that its kind does not have are absent.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Agg {
    #[serde(rename = "type")]
    pub kind: AggKind,
    pub field: usize,
    pub missing: Option<Value>,
    pub aggs: Vec<Agg>,
    pub threshold: usize,
    pub order: TermOrder,
    pub size: Option<usize>,
    pub interval: f64,
    pub offset: f64,
    pub unit: Option<CalendarUnit>,
    pub fixed_ms: Option<i64>,
    pub zone: Option<String>,
    pub offset_ms: i64,
    pub ranges: Vec<(Option<f64>, Option<f64>)>,
    pub filters: Vec<Query>,
    pub other: bool,
    pub level: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AggKind {
    #[default]
    Count,
    Moments,
    Extended,
    Values,
    Distinct,
    Terms,
    Histogram,
    Dates,
    Ranges,
    Filters,
    /// One bucket of the documents of `level`, which lies above or below that of the parent.
    Level,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TermOrder {
    #[default]
    Count,
    KeyAsc,
    KeyDesc,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CalendarUnit {
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
}
