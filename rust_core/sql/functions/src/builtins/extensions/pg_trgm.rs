//! The functions and operators of `pg_trgm`.

use phantom_base::{Error, Result};
use phantom_text::trigram::{self, Trigram};
use phantom_types::{Array, Datum, EvalContext, TypeId};

use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Kind, Text};
use crate::builtins::text::lower;
use crate::{Kernel, oids};

/// The three measures of similarity, in the order of `TextSettings::thresholds`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Measure {
    Whole,
    Word,
    StrictWord,
}

impl Measure {
    /// The least similarity for which its operator is true.
    pub fn threshold(self, cx: &EvalContext) -> f64 {
        cx.format.text.thresholds[self as usize]
    }

    fn of(self, part: &Datum, whole: &Datum, cx: &EvalContext) -> Result<f32> {
        let wanted = trigrams(part, cx)?;
        if self == Self::Whole {
            return Ok(trigram::similarity(&wanted, &trigrams(whole, cx)?));
        }
        let is_strict = self == Self::StrictWord;
        trigram::word_similarity(&wanted, &lower(Text::of(whole)), is_strict, &cx.meter)
    }

    fn is_reached(self, part: &Datum, whole: &Datum, cx: &EvalContext) -> Result<Datum> {
        Ok(Datum::Bool(f64::from(self.of(part, whole, cx)?) >= self.threshold(cx)))
    }

    fn distance(self, part: &Datum, whole: &Datum, cx: &EvalContext) -> Result<Datum> {
        Ok(Datum::Float4(1.0 - self.of(part, whole, cx)?))
    }
}

/// The distinct trigrams of a text, sorted.
pub(crate) fn trigrams(text: &Datum, cx: &EvalContext) -> Result<Vec<Trigram>> {
    trigram::of_text(&lower(Text::of(text)), &cx.meter)
}

fn show(text: &Datum, cx: &EvalContext) -> Result<Datum> {
    let shown = trigrams(text, cx)?.into_iter().map(|it| Datum::text(&trigram::shown(it)));
    Ok(Datum::Array(Array::of(TypeId::TEXT_ARRAY, &shown.collect::<Vec<_>>()).into()))
}

kernels! {
    SIMILARITY = |it, cx| Measure::Whole.of(&it[0], &it[1], cx).map(Datum::Float4);
    WORD_SIMILARITY = |it, cx| Measure::Word.of(&it[0], &it[1], cx).map(Datum::Float4);
    STRICT_SIMILARITY = |it, cx| Measure::StrictWord.of(&it[0], &it[1], cx).map(Datum::Float4);
    SIMILARITY_OP = |it, cx| Measure::Whole.is_reached(&it[0], &it[1], cx);
    WORD_OP = |it, cx| Measure::Word.is_reached(&it[0], &it[1], cx);
    WORD_COMMUTATOR_OP = |it, cx| Measure::Word.is_reached(&it[1], &it[0], cx);
    STRICT_OP = |it, cx| Measure::StrictWord.is_reached(&it[0], &it[1], cx);
    STRICT_COMMUTATOR_OP = |it, cx| Measure::StrictWord.is_reached(&it[1], &it[0], cx);
    SIMILARITY_DIST = |it, cx| Measure::Whole.distance(&it[0], &it[1], cx);
    WORD_DIST_OP = |it, cx| Measure::Word.distance(&it[0], &it[1], cx);
    WORD_DIST_COMMUTATOR_OP = |it, cx| Measure::Word.distance(&it[1], &it[0], cx);
    STRICT_DIST_OP = |it, cx| Measure::StrictWord.distance(&it[0], &it[1], cx);
    STRICT_DIST_COMMUTATOR_OP = |it, cx| Measure::StrictWord.distance(&it[1], &it[0], cx);
    SHOW_TRGM = |it, cx| show(&it[0], cx);
    SHOW_LIMIT = |_, cx| Ok(Datum::Float4(Measure::Whole.threshold(cx) as f32));
    // The session replaces the call before the statement runs, unless it is in a stored expression.
    SET_LIMIT = |_, _| Err(Error::unsupported("set_limit in a stored expression"));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("similarity(text, text) -> float4", SIMILARITY).extension_oid(9575),
    function("word_similarity(text, text) -> float4", WORD_SIMILARITY).extension_oid(9576),
    function("strict_word_similarity(text, text) -> float4", STRICT_SIMILARITY).extension_oid(9577),
    function("similarity_op(text, text) -> bool stable", SIMILARITY_OP).extension_oid(9578),
    function("word_similarity_op(text, text) -> bool stable", WORD_OP).extension_oid(9579),
    function("word_similarity_commutator_op(text, text) -> bool stable", WORD_COMMUTATOR_OP).extension_oid(9580),
    function("strict_word_similarity_op(text, text) -> bool stable", STRICT_OP).extension_oid(9581),
    function("strict_word_similarity_commutator_op(text, text) -> bool stable", STRICT_COMMUTATOR_OP).extension_oid(9582),
    function("similarity_dist(text, text) -> float4", SIMILARITY_DIST).extension_oid(9583),
    function("word_similarity_dist_op(text, text) -> float4", WORD_DIST_OP).extension_oid(9584),
    function("word_similarity_dist_commutator_op(text, text) -> float4", WORD_DIST_COMMUTATOR_OP).extension_oid(9585),
    function("strict_word_similarity_dist_op(text, text) -> float4", STRICT_DIST_OP).extension_oid(9586),
    function("strict_word_similarity_dist_commutator_op(text, text) -> float4", STRICT_DIST_COMMUTATOR_OP).extension_oid(9587),
    function("show_trgm(text) -> text[]", SHOW_TRGM).extension_oid(9588),
    function("show_limit() -> float4 stable", SHOW_LIMIT).extension_oid(9589),
    function("set_limit(float4) -> float4 volatile", SET_LIMIT).extension_oid(oids::SET_LIMIT),
];
