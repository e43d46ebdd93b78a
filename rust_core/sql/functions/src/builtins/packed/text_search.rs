//! The functions and operators of full-text search. The crate `text` does their work.
//!
//! Where the first argument may be a configuration, one kernel serves both forms.

use phantom_base::{Error, Result, Set, SqlState, sqlstate};
use phantom_text::config::Config;
use phantom_text::headline;
use phantom_text::query::{self, Operator, Query, Syntax};
use phantom_text::rank::{Ranking, WEIGHTS};
use phantom_text::vector::{self, Builder, Entry, Position, Vector, weight_of};
use phantom_types::json::{Json, Token, Tokens, View};
use phantom_types::packed::{bytes_of, query_of};
use phantom_types::{Array, Batch, Datum, EvalContext, TypeId, json};

use crate::Kernel;
use crate::builtins::arrays::{array_datum, strict_array};
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::json::reshape::{Strip, rewritten};
use crate::builtins::lanes::{Char, Int4, Kind, Text};
use crate::builtins::sets::{MaterializedRows, RowsFn};

/// `zero_length_character_string`
const EMPTY_STRING: SqlState = SqlState(*b"2200F");

/// The kinds of JSON values that `json_to_tsvector` can take.
const JSON_KINDS: [&str; 4] = ["key", "string", "numeric", "boolean"];

fn vector(value: &Datum) -> Vector<'_> {
    Vector::new(bytes_of(value))
}

fn query(value: &Datum) -> Query<'_> {
    query_of(bytes_of(value))
}

fn tsvector(packed: Result<Vec<u8>>) -> Result<Datum> {
    Ok(Datum::packed(TypeId::TSVECTOR, packed?))
}

fn tsquery(packed: Result<Vec<u8>>) -> Result<Datum> {
    Ok(Datum::packed(TypeId::TSQUERY, packed?))
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

fn has_null(what: &str) -> Error {
    Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, format!("{what} array may not contain nulls"))
}

fn elements(array: &Datum) -> impl Iterator<Item = Datum> {
    let array = strict_array(array);
    (0..array.len()).map(|at| array.elements().datum(at))
}

fn array_of(ty: TypeId, elements: impl Iterator<Item = Datum>) -> Datum {
    array_datum(Array::of(ty, &elements.collect::<Vec<_>>()))
}

fn lexeme(entry: Entry<'_>) -> Datum {
    Datum::text(&String::from_utf8_lossy(entry.lexeme))
}

/// The configuration of a call, and its other arguments.
pub(super) fn configured<'a>(
    arguments: &'a [Datum],
    cx: &EvalContext,
) -> Result<(&'static Config, &'a [Datum])> {
    let (oid, rest) = match arguments {
        [Datum::Registered(_, oid), rest @ ..] => (*oid, rest),
        _ => (cx.format.text.config, arguments),
    };
    let message = || format!("text search configuration with OID {oid} does not exist");
    Ok((Config::of(oid).ok_or_else(|| Error::new(sqlstate::UNDEFINED_OBJECT, message()))?, rest))
}

/// The kinds that the filter of `json_to_tsvector` names.
fn json_kinds(filter: &Datum) -> Result<Vec<&'static str>> {
    let Datum::Jsonb(filter) = filter else { panic!("expected jsonb, got {filter:?}") };
    let flags = match Json::new(filter).view() {
        View::Object(_) => {
            return Err(invalid("wrong flag type, only arrays and scalars are allowed"));
        }
        View::Array(flags) => flags.iter().map(Json::view).collect(),
        flag => vec![flag],
    };
    let mut kinds = Vec::new();
    for flag in flags {
        let View::String(flag) = flag else {
            return Err(invalid("flag array element is not a string"));
        };
        let is_named =
            |kind: &&str| ["all", kind].iter().any(|name| name.eq_ignore_ascii_case(flag));
        if !JSON_KINDS.iter().any(is_named) {
            return Err(invalid(format!("wrong flag in flag array: \"{flag}\"")));
        }
        kinds.extend(JSON_KINDS.into_iter().filter(is_named));
    }
    Ok(kinds)
}

/// The texts of the keys and scalars of these kinds in a `json` or a `jsonb`.
fn json_texts(document: &Datum, kinds: &[&str]) -> Result<Vec<String>> {
    let mut printed = String::new();
    let mut tokens = Tokens::new(match document {
        Datum::Json(text) => text,
        Datum::Jsonb(bytes) => {
            json::write_text(Json::new(bytes), &mut printed);
            &printed
        }
        _ => panic!("expected JSON, got {document:?}"),
    });
    let (mut texts, mut next) = (Vec::new(), tokens.next()?);
    loop {
        let (kind, text) = match std::mem::replace(&mut next, tokens.next()?) {
            Token::End => return Ok(texts),
            Token::String(text) if matches!(next, Token::Sign(':')) => {
                ("key", json::unquoted(text)?)
            }
            Token::String(text) => ("string", json::unquoted(text)?),
            Token::Number(text) => ("numeric", text.to_owned()),
            Token::True => ("boolean", "true".to_owned()),
            Token::False => ("boolean", "false".to_owned()),
            Token::Sign(_) | Token::Null => continue,
        };
        texts.extend(kinds.contains(&kind).then_some(text));
    }
}

fn to_tsvector(arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
    tsvector(match configured(arguments, cx)? {
        (config, [Datum::Text(text)]) => vector::of_texts(config, [text], false, &cx.meter),
        (config, [Datum::Array(texts)]) => {
            let texts: Vec<_> = (0..texts.len()).map(|at| texts.elements().datum(at)).collect();
            vector::of_texts(config, texts.iter().filter_map(Datum::as_str), false, &cx.meter)
        }
        (config, operands) => {
            let kinds = operands.get(1).map_or(Ok(vec!["string"]), json_kinds)?;
            vector::of_texts(config, json_texts(&operands[0], &kinds)?, true, &cx.meter)
        }
    })
}

fn to_tsquery(arguments: &[Datum], syntax: Syntax, cx: &EvalContext) -> Result<Datum> {
    let (config, operands) = configured(arguments, cx)?;
    tsquery(query::of_text(config, Text::of(&operands[0]), syntax, &cx.meter))
}

/// `document @@ query`. Either may be a text.
fn is_match(document: &Datum, wanted: &Datum, cx: &EvalContext) -> Result<Datum> {
    match (document, wanted) {
        (Datum::Text(_), _) => {
            is_match(&to_tsvector(std::slice::from_ref(document), cx)?, wanted, cx)
        }
        (_, Datum::Text(_)) => {
            is_match(document, &to_tsquery(std::slice::from_ref(wanted), Syntax::Plain, cx)?, cx)
        }
        _ => query(wanted).matches(vector(document), &cx.meter).map(Datum::Bool),
    }
}

fn weight(letter: &Datum) -> Result<u8> {
    let letter = char::from(Char::of(letter));
    weight_of(letter)
        .ok_or_else(|| invalid(format!("unrecognized weight: \"{}\"", letter.escape_debug())))
}

/// The lexemes that a text or an array of texts names.
fn named(lexemes: &Datum) -> Set<Vec<u8>> {
    let bytes = |lexeme: &Datum| lexeme.as_str().map(Vec::from);
    bytes(lexemes).map_or_else(
        || elements(lexemes).filter_map(|element| bytes(&element)).collect(),
        |one| [one].into(),
    )
}

fn set_weight(arguments: &[Datum]) -> Result<Datum> {
    let (weight, only) = (weight(&arguments[1])?, arguments.get(2).map(named));
    tsvector(vector(&arguments[0]).changed(|entry| {
        let is_meant = only.as_ref().is_none_or(|only| only.contains(entry.lexeme));
        Some(
            entry
                .positions()
                .map(|position| if is_meant { Position { weight, ..position } } else { position })
                .collect(),
        )
    }))
}

fn delete(arguments: &[Datum]) -> Result<Datum> {
    let deleted = named(&arguments[1]);
    tsvector(
        vector(&arguments[0]).changed(|entry| {
            (!deleted.contains(entry.lexeme)).then(|| entry.positions().collect())
        }),
    )
}

fn filter(arguments: &[Datum]) -> Result<Datum> {
    let weights = elements(&arguments[1])
        .map(|letter| if letter.is_null() { Err(has_null("weight")) } else { weight(&letter) });
    let weights = weights.collect::<Result<Set<u8>>>()?;
    tsvector(vector(&arguments[0]).changed(|entry| {
        let kept: Vec<Position> =
            entry.positions().filter(|position| weights.contains(&position.weight)).collect();
        (!kept.is_empty()).then_some(kept)
    }))
}

fn of_array(lexemes: &Datum) -> Result<Datum> {
    let mut builder = Builder::default();
    for lexeme in elements(lexemes) {
        let lexeme = lexeme.as_str().ok_or_else(|| has_null("lexeme"))?;
        if lexeme.is_empty() {
            let message = "lexeme array may not contain empty strings";
            return Err(Error::new(EMPTY_STRING, message));
        }
        builder.positions(lexeme.into());
    }
    tsvector(builder.pack())
}

fn join(arguments: &[Datum], operator: Operator) -> Result<Datum> {
    tsquery(query(&arguments[0]).join(operator, query(&arguments[1])).pack())
}

/// Whether a query has all lexemes of another.
fn contains(whole: &Datum, part: &Datum) -> Datum {
    let whole = query(whole);
    let lexemes: Set<&str> = whole.operands().into_iter().map(|operand| &*operand.lexeme).collect();
    Datum::Bool(query(part).operands().iter().all(|operand| lexemes.contains(&*operand.lexeme)))
}

fn query_tree(value: &Datum) -> Datum {
    let (is_empty, mut text) = (query(value).0.is_none(), String::new());
    query(value).indexable().write_text(&mut text);
    Datum::text(if text.is_empty() && !is_empty { "T" } else { &text })
}

/// The weights that an array gives. A negative one stands for the default.
fn weights(array: &Datum) -> Result<[f32; 4]> {
    let wrong = |code, what: &str| Err(Error::new(code, format!("array of weight {what}")));
    match strict_array(array) {
        array if array.dimensions().len() != 1 => {
            wrong(sqlstate::ARRAY_SUBSCRIPT_ERROR, "must be one-dimensional")
        }
        array if array.len() < WEIGHTS.len() => {
            wrong(sqlstate::ARRAY_SUBSCRIPT_ERROR, "is too short")
        }
        _ if elements(array).any(|element| element.is_null()) => {
            wrong(sqlstate::NULL_VALUE_NOT_ALLOWED, "must not contain nulls")
        }
        array => {
            let weights = std::array::from_fn(|at| match array.elements().datum(at) {
                Datum::Float4(weight) if weight >= 0.0 => weight,
                _ => WEIGHTS[at],
            });
            if weights.iter().any(|weight| *weight > 1.0) {
                Err(invalid("weight out of range"))
            } else {
                Ok(weights)
            }
        }
    }
}

fn rank(arguments: &[Datum], by_covers: bool, cx: &EvalContext) -> Result<Datum> {
    let (weights, operands) = match arguments {
        [array @ Datum::Array(_), rest @ ..] => (weights(array)?, rest),
        _ => (WEIGHTS, arguments),
    };
    let (query, flags) = (&query(&operands[1]), operands.get(2).map_or(0, Int4::of));
    let ranking =
        Ranking { vector: vector(&operands[0]), query, weights, flags, budget: &cx.meter };
    if by_covers { ranking.by_covers() } else { ranking.by_frequency() }.map(Datum::Float4)
}

fn to_headline(arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
    let (config, operands) = configured(arguments, cx)?;
    let wanted = query(&operands[1]);
    let options = operands.get(2).map_or("", Text::of);
    let marked = |text: &str| headline::of(config, (text, options), &wanted, &cx.meter);
    match &operands[0] {
        Datum::Text(text) => Ok(Datum::text(&marked(text)?)),
        document => rewritten(document, Strip::Nothing, cx, |text| marked(&text)),
    }
}

kernels! {
    TO_TSVECTOR = |arguments, cx| to_tsvector(arguments, cx);
    TO_TSQUERY = |arguments, cx| to_tsquery(arguments, Syntax::Operators, cx);
    PLAINTO_TSQUERY = |arguments, cx| to_tsquery(arguments, Syntax::Plain, cx);
    PHRASETO_TSQUERY = |arguments, cx| to_tsquery(arguments, Syntax::Phrase, cx);
    WEBSEARCH_TO_TSQUERY = |arguments, cx| to_tsquery(arguments, Syntax::Web, cx);
    GET_CURRENT_TS_CONFIG = |_, cx| Ok(Datum::Registered(TypeId::REGCONFIG, cx.format.text.config));
    TS_MATCH_VQ = |arguments, cx| is_match(&arguments[0], &arguments[1], cx);
    TS_MATCH_QV = |arguments, cx| is_match(&arguments[1], &arguments[0], cx);
    TSVECTOR_LENGTH = |arguments, _| Ok(Datum::Int4(vector(&arguments[0]).count() as i32));
    TSVECTOR_STRIP = |arguments, _| tsvector(vector(&arguments[0]).changed(|_| Some(Vec::new())));
    TSVECTOR_SETWEIGHT = |arguments, _| set_weight(arguments);
    TSVECTOR_CONCAT = |arguments, _| tsvector(vector(&arguments[0]).concat(vector(&arguments[1])));
    TSVECTOR_DELETE = |arguments, _| delete(arguments);
    TSVECTOR_FILTER = |arguments, _| filter(arguments);
    TSVECTOR_TO_ARRAY = |arguments, _| Ok(array_of(TypeId::TEXT_ARRAY, vector(&arguments[0]).entries().map(lexeme)));
    ARRAY_TO_TSVECTOR = |arguments, _| of_array(&arguments[0]);
    TSQUERY_AND = |arguments, _| join(arguments, Operator::And);
    TSQUERY_OR = |arguments, _| join(arguments, Operator::Or);
    TSQUERY_PHRASE = |arguments, _| join(arguments, Operator::followed_by(arguments.get(2).map_or(1, Int4::of).into())?);
    TSQUERY_NOT = |arguments, _| tsquery(query(&arguments[0]).negated().pack());
    TSQUERY_NUMNODE = |arguments, _| Ok(Datum::Int4(query(&arguments[0]).count() as i32));
    TSQUERYTREE = |arguments, _| Ok(query_tree(&arguments[0]));
    TSQ_MCONTAINS = |arguments, _| Ok(contains(&arguments[0], &arguments[1]));
    TSQ_MCONTAINED = |arguments, _| Ok(contains(&arguments[1], &arguments[0]));
    TS_RANK = |arguments, cx| rank(arguments, false, cx);
    TS_RANK_CD = |arguments, cx| rank(arguments, true, cx);
    TS_REWRITE = |arguments, cx| tsquery(query(&arguments[0]).rewritten(&query(&arguments[1]), &query(&arguments[2]), &cx.meter)?.pack());
    TS_HEADLINE = |arguments, cx| to_headline(arguments, cx);
}

/// `unnest(tsvector)`: each lexeme with its positions and their weights.
pub(crate) const UNNEST: RowsFn = |types, arguments, _| {
    let mut rows = Batch::with_types(types);
    for entry in vector(&arguments[0]).entries() {
        let each = |ty, of: fn(Position) -> Datum| {
            if entry.is_stripped() { Datum::Null } else { array_of(ty, entry.positions().map(of)) }
        };
        let positions = each(TypeId::INT2_ARRAY, |position| Datum::Int2(position.at as i16));
        let weights =
            each(TypeId::TEXT_ARRAY, |position| Datum::text(&position.letter().to_string()));
        rows.push_row(&[lexeme(entry), positions, weights]);
    }
    Ok(MaterializedRows::of(rows.into_columns()))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("phantom.texts_to_tsvector(regconfig, text[]) -> tsvector", Kernel::scalar(to_tsvector)).oid(9791),
    function("ts_filter(tsvector, char[])", TSVECTOR_FILTER),
    function("setweight(tsvector, char, text[])", TSVECTOR_SETWEIGHT),
    function("ts_delete(tsvector, text)", TSVECTOR_DELETE),
    set_function("unnest(tsvector)", UNNEST),
    function("ts_delete(tsvector, text[])", TSVECTOR_DELETE),
    function("tsvector_to_array(tsvector)", TSVECTOR_TO_ARRAY),
    function("array_to_tsvector(text[])", ARRAY_TO_TSVECTOR),
    function("tsvector_lt(tsvector, tsvector)", super::LT),
    function("tsvector_le(tsvector, tsvector)", super::LE),
    function("tsvector_eq(tsvector, tsvector)", super::EQ),
    function("tsvector_ne(tsvector, tsvector)", super::NE),
    function("tsvector_ge(tsvector, tsvector)", super::GE),
    function("tsvector_gt(tsvector, tsvector)", super::GT),
    function("tsvector_cmp(tsvector, tsvector)", super::CMP),
    function("strip(tsvector)", TSVECTOR_STRIP),
    function("setweight(tsvector, char)", TSVECTOR_SETWEIGHT),
    function("tsvector_concat(tsvector, tsvector)", TSVECTOR_CONCAT),
    function("ts_match_vq(tsvector, tsquery)", TS_MATCH_VQ),
    function("ts_match_qv(tsquery, tsvector)", TS_MATCH_QV),
    function("tsquery_lt(tsquery, tsquery)", super::LT),
    function("tsquery_le(tsquery, tsquery)", super::LE),
    function("tsquery_eq(tsquery, tsquery)", super::EQ),
    function("tsquery_ne(tsquery, tsquery)", super::NE),
    function("tsquery_ge(tsquery, tsquery)", super::GE),
    function("tsquery_gt(tsquery, tsquery)", super::GT),
    function("tsquery_cmp(tsquery, tsquery)", super::CMP),
    function("tsquery_and(tsquery, tsquery)", TSQUERY_AND),
    function("tsquery_or(tsquery, tsquery)", TSQUERY_OR),
    function("tsquery_not(tsquery)", TSQUERY_NOT),
    function("numnode(tsquery)", TSQUERY_NUMNODE),
    function("querytree(tsquery)", TSQUERYTREE),
    function("tsq_mcontains(tsquery, tsquery)", TSQ_MCONTAINS),
    function("tsq_mcontained(tsquery, tsquery)", TSQ_MCONTAINED),
    function("ts_rank(float4[], tsvector, tsquery, int4)", TS_RANK),
    function("ts_rank(float4[], tsvector, tsquery)", TS_RANK),
    function("ts_rank(tsvector, tsquery, int4)", TS_RANK),
    function("ts_rank(tsvector, tsquery)", TS_RANK),
    function("ts_rank_cd(float4[], tsvector, tsquery, int4)", TS_RANK_CD),
    function("ts_rank_cd(float4[], tsvector, tsquery)", TS_RANK_CD),
    function("ts_rank_cd(tsvector, tsquery, int4)", TS_RANK_CD),
    function("ts_rank_cd(tsvector, tsquery)", TS_RANK_CD),
    function("length(tsvector)", TSVECTOR_LENGTH),
    function("ts_headline(regconfig, text, tsquery, text)", TS_HEADLINE),
    function("ts_headline(regconfig, text, tsquery)", TS_HEADLINE),
    function("to_tsvector(regconfig, text)", TO_TSVECTOR),
    function("to_tsquery(regconfig, text)", TO_TSQUERY),
    function("plainto_tsquery(regconfig, text)", PLAINTO_TSQUERY),
    function("to_tsvector(text)", TO_TSVECTOR),
    function("to_tsquery(text)", TO_TSQUERY),
    function("plainto_tsquery(text)", PLAINTO_TSQUERY),
    function("ts_headline(text, tsquery, text)", TS_HEADLINE),
    function("ts_headline(text, tsquery)", TS_HEADLINE),
    function("get_current_ts_config()", GET_CURRENT_TS_CONFIG),
    function("ts_match_tt(text, text)", TS_MATCH_VQ),
    function("ts_match_tq(text, tsquery)", TS_MATCH_VQ),
    function("to_tsvector(jsonb)", TO_TSVECTOR),
    function("to_tsvector(json)", TO_TSVECTOR),
    function("to_tsvector(regconfig, jsonb)", TO_TSVECTOR),
    function("to_tsvector(regconfig, json)", TO_TSVECTOR),
    function("jsonb_to_tsvector(jsonb, jsonb)", TO_TSVECTOR),
    function("jsonb_to_tsvector(regconfig, jsonb, jsonb)", TO_TSVECTOR),
    function("json_to_tsvector(json, jsonb)", TO_TSVECTOR),
    function("json_to_tsvector(regconfig, json, jsonb)", TO_TSVECTOR),
    function("phraseto_tsquery(text)", PHRASETO_TSQUERY),
    function("tsquery_phrase(tsquery, tsquery)", TSQUERY_PHRASE),
    function("tsquery_phrase(tsquery, tsquery, int4)", TSQUERY_PHRASE),
    function("phraseto_tsquery(regconfig, text)", PHRASETO_TSQUERY),
    function("websearch_to_tsquery(regconfig, text)", WEBSEARCH_TO_TSQUERY),
    function("websearch_to_tsquery(text)", WEBSEARCH_TO_TSQUERY),
    function("ts_headline(regconfig, jsonb, tsquery, text)", TS_HEADLINE),
    function("ts_headline(regconfig, jsonb, tsquery)", TS_HEADLINE),
    function("ts_headline(jsonb, tsquery, text)", TS_HEADLINE),
    function("ts_headline(jsonb, tsquery)", TS_HEADLINE),
    function("ts_headline(regconfig, json, tsquery, text)", TS_HEADLINE),
    function("ts_headline(regconfig, json, tsquery)", TS_HEADLINE),
    function("ts_headline(json, tsquery, text)", TS_HEADLINE),
    function("ts_headline(json, tsquery)", TS_HEADLINE),
    function("ts_rewrite(tsquery, tsquery, tsquery)", TS_REWRITE),
];
