//! `function_score`: scores that are computed from the columns of a document.

use phantom_base::Result;
use serde::Deserialize;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Column, ColumnKind, Level, RowSet, TextBody, float_of};
use crate::derived::Segment;
use crate::search::bad_request;
use crate::search::geo::Point;
use crate::search::mapping::Mapping;
use crate::search::request::Combine;

/// Some functions, and how they change the score of a query.
#[derive(Clone, Debug, Deserialize)]
pub struct Functions {
    all: Vec<Function>,
    /// Combines the values of the functions.
    score_mode: Combine,
    max_boost: f64,
    /// Combines that result with the query's score, in this order.
    boost_mode: Combine,
    pub(super) min_score: Option<f32>,
}

#[derive(Clone, Debug, Deserialize)]
struct Function {
    weight: f64,
    field: Option<usize>,
    formula: Formula,
    /// Whether the field's column has floats.
    #[serde(skip)]
    has_floats: bool,
    #[serde(skip)]
    has_nanos: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Formula {
    One,
    /// From 0 to just below 1, by a hash of the field's value or else of `_id`.
    Random {
        seed: u64,
    },
    Factor {
        factor: f64,
        modifier: Modifier,
        missing: Option<f64>,
    },
    /// 1 within `offset` of the origin, and `decay` at `scale` beyond that.
    Decay {
        curve: Curve,
        origin: Origin,
        offset: f64,
        scale: f64,
        decay: f64,
        mode: Combine,
    },
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Modifier {
    None,
    Log,
    Log1p,
    Log2p,
    Ln,
    Ln1p,
    Ln2p,
    Square,
    Sqrt,
    Reciprocal,
}

impl Modifier {
    fn apply(self, value: f64) -> f64 {
        match self {
            Self::None => value,
            Self::Log => value.log10(),
            Self::Log1p => (value + 1.0).log10(),
            Self::Log2p => (value + 2.0).log10(),
            Self::Ln => value.ln(),
            Self::Ln1p => value.ln_1p(),
            Self::Ln2p => (value + 1.0).ln_1p(),
            Self::Square => value * value,
            Self::Sqrt => value.sqrt(),
            Self::Reciprocal => value.recip(),
        }
    }
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Curve {
    Gauss,
    Exp,
    Linear,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(untagged)]
enum Origin {
    Number(f64),
    Point(Point),
}

impl Function {
    fn evaluate(
        &self,
        doc: u32,
        column: Option<&Column>,
        segment: &Segment<TextBody>,
    ) -> Result<f64> {
        let kind = if self.has_floats { ColumnKind::Float } else { ColumnKind::Int };
        let values = column.into_iter().flat_map(|column| column.doc_values(doc));
        let values = values.map(|bits| if self.has_nanos { ColumnKind::in_ms(bits) } else { bits });
        Ok(match self.formula {
            Formula::One => 1.0,
            Formula::Random { seed } => {
                let hash = match (self.field, column.zip(values.min())) {
                    // A nested object has no `_id`, and takes that of some row.
                    (None, _) => {
                        xxh3_64_with_seed(segment.key(doc as usize % segment.row_count()), seed)
                    }
                    (_, Some((column, bits))) if column.keyword_count() > 0 => {
                        xxh3_64_with_seed(column.keyword(bits), seed)
                    }
                    (_, found) => {
                        xxh3_64_with_seed(&found.map_or(0, |(_, bits)| bits).to_le_bytes(), seed)
                    }
                };
                // The top 24 bits of the hash, as a fraction below 1.
                f64::from((hash >> 40) as u32) / f64::from(1 << 24)
            }
            Formula::Factor { factor, modifier, missing } => {
                let absent = || {
                    bad_request("a document has no value for [field_value_factor]; set [missing]")
                };
                let value = values.min().map(|bits| float_of(kind, bits)).or(missing);
                modifier.apply(factor * value.ok_or_else(absent)?)
            }
            Formula::Decay { curve, origin, offset, scale, decay, mode } => {
                let distance = |bits| match origin {
                    Origin::Number(origin) => (float_of(kind, bits) - origin).abs(),
                    Origin::Point(origin) => {
                        origin.distance_m(Point::decode(ColumnKind::int(bits)))
                    }
                };
                let beyond = values.map(|bits| ((distance(bits) - offset).max(0.0), 1.0));
                let scaled = mode.apply(beyond).unwrap_or(0.0) / scale;
                match curve {
                    Curve::Gauss => decay.powf(scaled * scaled),
                    Curve::Exp => decay.powf(scaled),
                    Curve::Linear => (1.0 - (1.0 - decay) * scaled).max(0.0),
                }
            }
        })
    }
}

impl Functions {
    /// A copy of the functions that knows the types of their fields.
    pub(super) fn bound(&self, mapping: &Mapping) -> Result<Self> {
        let mut bound = self.clone();
        for function in &mut bound.all {
            let field = function.field.map(|at| mapping.field(at)).transpose()?;
            function.has_nanos = field.is_some_and(|field| field.has_nanos);
            function.has_floats =
                field.is_some_and(|field| matches!(ColumnKind::of(field), Ok(ColumnKind::Float)));
        }
        Ok(bound)
    }

    /// Computes the scores of matches. `filters` has the documents that each function applies to.
    pub(super) fn apply(
        &self,
        matches: Vec<(u32, f32)>,
        filters: &[Option<RowSet>],
        segment: &Segment<TextBody>,
        level: &Level,
    ) -> Result<Vec<(u32, f32)>> {
        let columns =
            self.all.iter().map(|function| function.field.map_or(Ok(None), |at| level.column(at)));
        let columns = columns.collect::<Result<Vec<_>>>()?;

        let (mut scored, mut values) = (Vec::new(), Vec::new());
        for (doc, score) in matches {
            values.clear();
            for ((function, column), filter) in self.all.iter().zip(&columns).zip(filters) {
                if filter.as_ref().is_none_or(|set| set.contains(doc)) {
                    values.push((
                        function.evaluate(doc, *column, segment)? * function.weight,
                        function.weight,
                    ));
                }
            }

            // Combine the functions' values with each other, then with the query's score.
            let factor = self.score_mode.apply(values.iter().copied()).unwrap_or(1.0);
            let both = [(factor.min(self.max_boost), 1.0), (f64::from(score), 1.0)];
            let score = self.boost_mode.apply(both.into_iter()).unwrap_or(0.0) as f32;
            if factor.is_nan() || factor < 0.0 || !score.is_finite() {
                return Err(bad_request(format!(
                    "[function_score] gives the invalid score [{factor}]"
                )));
            }

            if self.min_score.is_none_or(|least| score >= least) {
                scored.push((doc, score));
            }
        }
        Ok(scored)
    }
}
