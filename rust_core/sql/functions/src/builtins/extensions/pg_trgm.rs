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
    let shown = trigrams(text, cx)?.into_iter().map(|gram| Datum::text(&trigram::shown(gram)));
    Ok(Datum::Array(Array::of(TypeId::TEXT_ARRAY, &shown.collect::<Vec<_>>()).into()))
}

kernels! {
    SIMILARITY = |arguments, cx| Measure::Whole.of(&arguments[0], &arguments[1], cx).map(Datum::Float4);
    WORD_SIMILARITY = |arguments, cx| Measure::Word.of(&arguments[0], &arguments[1], cx).map(Datum::Float4);
    STRICT_SIMILARITY = |arguments, cx| Measure::StrictWord.of(&arguments[0], &arguments[1], cx).map(Datum::Float4);
    SIMILARITY_OP = |arguments, cx| Measure::Whole.is_reached(&arguments[0], &arguments[1], cx);
    WORD_OP = |arguments, cx| Measure::Word.is_reached(&arguments[0], &arguments[1], cx);
    WORD_COMMUTATOR_OP = |arguments, cx| Measure::Word.is_reached(&arguments[1], &arguments[0], cx);
    STRICT_OP = |arguments, cx| Measure::StrictWord.is_reached(&arguments[0], &arguments[1], cx);
    STRICT_COMMUTATOR_OP = |arguments, cx| Measure::StrictWord.is_reached(&arguments[1], &arguments[0], cx);
    SIMILARITY_DIST = |arguments, cx| Measure::Whole.distance(&arguments[0], &arguments[1], cx);
    WORD_DIST_OP = |arguments, cx| Measure::Word.distance(&arguments[0], &arguments[1], cx);
    WORD_DIST_COMMUTATOR_OP = |arguments, cx| Measure::Word.distance(&arguments[1], &arguments[0], cx);
    STRICT_DIST_OP = |arguments, cx| Measure::StrictWord.distance(&arguments[0], &arguments[1], cx);
    STRICT_DIST_COMMUTATOR_OP = |arguments, cx| Measure::StrictWord.distance(&arguments[1], &arguments[0], cx);
    SHOW_TRGM = |arguments, cx| show(&arguments[0], cx);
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
