//! The functions of `ltree`. A *query* is an `lquery`, an `ltxtquery`, or a path, which matches its descendants.

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;
use phantom_types::packed::ltree::pattern::Pattern;
use phantom_types::packed::ltree::search::Search;
use phantom_types::packed::ltree::{check_length, is_ancestor, labels, read_text};
use phantom_types::packed::text_of;
use phantom_types::{Datum, TypeId};

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::packed;

fn path(labels: &[&str]) -> Datum {
    Datum::packed(TypeId::LTREE, labels.join(".").into_bytes())
}

/// The elements of an array, or else the value itself.
fn listed(value: &Datum) -> Result<Vec<Datum>> {
    let Datum::Array(array) = value else { return Ok(vec![value.clone()]) };
    if array.dimensions().len() > 1 {
        return Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, "array must be one-dimensional"));
    }
    if array.elements().nulls().any() {
        return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls"));
    }
    Ok((0..array.len()).map(|at| array.elements().datum(at)).collect())
}

/// The first of some paths that matches one of some queries, and that query.
fn first_match(paths: &Datum, queries: &Datum, meter: &Meter) -> Result<Option<[Datum; 2]>> {
    let queries = listed(queries)?;
    for path in listed(paths)? {
        let labels = labels(text_of(&path));
        for query in &queries {
            let text = text_of(query);
            meter.spend(10 * (text.len() + 1))?;
            let is_match = match query {
                Datum::Packed(TypeId::LQUERY, _) => {
                    Pattern::parse(text)?.matches(&labels, meter)?
                }
                Datum::Packed(TypeId::LTXTQUERY, _) => {
                    Search::parse(text)?.matches(&labels, meter)?
                }
                _ => is_ancestor(text, text_of(&path)),
            };
            if is_match {
                return Ok(Some([path, query.clone()]));
            }
        }
    }
    Ok(None)
}

fn concat(parts: &[Datum]) -> Result<Datum> {
    let mut all = Vec::new();
    for part in parts {
        all.extend(labels(match part.as_str() {
            Some(text) => read_text(TypeId::LTREE, text).map(|_| text)?,
            None => text_of(part),
        }));
    }
    check_length("ltree levels", all.len()).map(|()| path(&all))
}

fn number(arguments: &[Datum], at: usize) -> i64 {
    arguments.get(at).and_then(Datum::as_i64).unwrap_or(0)
}

fn slice(labels: &[&str], start: i64, end: i64) -> Result<Datum> {
    if !(0..labels.len() as i64).contains(&start) || end < start {
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, "invalid positions"));
    }
    Ok(path(&labels[start as usize..labels.len().min(end as usize)]))
}

/// `subpath(path, offset[, length])`
fn subpath(arguments: &[Datum]) -> Result<Datum> {
    let labels = labels(text_of(&arguments[0]));
    let count = labels.len() as i64;
    // PostgreSQL 15 wraps a negative offset around twice.
    let wrapped = |offset| if offset < 0 { offset + count } else { offset };
    let start = wrapped(wrapped(number(arguments, 1)));
    let length = number(arguments, 2);
    slice(&labels, start, length + if length < 0 || arguments.len() == 2 { count } else { start })
}

/// `index(path, part[, offset])`
fn index(arguments: &[Datum]) -> Option<usize> {
    let labels = labels(text_of(&arguments[0]));
    let offset = number(arguments, 2);
    let start = if offset < 0 { (offset + labels.len() as i64).max(0) } else { offset } as usize;
    let rest = format!(".{}.", labels.get(start..)?.join("."));
    let part = Some(text_of(&arguments[1])).filter(|text| !text.is_empty())?;
    Some(start + rest[..rest.find(&format!(".{part}."))?].matches('.').count())
}

/// The longest path that is a proper ancestor of all.
fn common_ancestor(paths: &[Datum]) -> Option<Datum> {
    let mut common = labels(text_of(paths.first()?));
    for other in paths {
        let mut parent = labels(text_of(other));
        parent.pop()?;
        common.truncate(common.iter().zip(&parent).take_while(|(a, b)| a == b).count());
    }
    Some(path(&common))
}

kernels! {
    MATCHES = |arguments, cx| Ok(Datum::Bool(first_match(&arguments[0], &arguments[1], &cx.meter)?.is_some()));
    IS_MATCHED = |arguments, cx| Ok(Datum::Bool(first_match(&arguments[1], &arguments[0], &cx.meter)?.is_some()));
    FIRST_MATCH = |arguments, cx| Ok(first_match(&arguments[0], &arguments[1], &cx.meter)?.map_or(Datum::Null, |[path, _]| path));
    FIRST_ANCESTOR = |arguments, cx| Ok(first_match(&arguments[1], &arguments[0], &cx.meter)?.map_or(Datum::Null, |[_, query]| query));
    CONCAT = |arguments, _| concat(arguments);
    NLEVEL = |arguments, _| Ok(Datum::Int4(labels(text_of(&arguments[0])).len() as i32));
    SUBLTREE = |arguments, _| slice(&labels(text_of(&arguments[0])), number(arguments, 1), number(arguments, 2));
    SUBPATH = |arguments, _| subpath(arguments);
    INDEX = |arguments, _| Ok(Datum::Int4(index(arguments).map_or(-1, |at| at as i32)));
    LCA = |arguments, _| Ok(common_ancestor(&[&listed(&arguments[0])?, &arguments[1..]].concat()).unwrap_or(Datum::Null));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("ltree_eq(ltree, ltree) -> bool", packed::EQ).extension_oid(9310).yielding(),
    function("ltree_ne(ltree, ltree) -> bool", packed::NE).extension_oid(9311).yielding(),
    function("ltree_lt(ltree, ltree) -> bool", packed::LT).extension_oid(9312).yielding(),
    function("ltree_le(ltree, ltree) -> bool", packed::LE).extension_oid(9313).yielding(),
    function("ltree_gt(ltree, ltree) -> bool", packed::GT).extension_oid(9314).yielding(),
    function("ltree_ge(ltree, ltree) -> bool", packed::GE).extension_oid(9315).yielding(),
    function("ltree_isparent(ltree, ltree) -> bool", IS_MATCHED).extension_oid(9316).yielding(),
    function("ltree_risparent(ltree, ltree) -> bool", MATCHES).extension_oid(9317).yielding(),
    function("ltq_regex(ltree, lquery) -> bool", MATCHES).extension_oid(9318).yielding(),
    function("ltq_rregex(lquery, ltree) -> bool", IS_MATCHED).extension_oid(9319).yielding(),
    function("lt_q_regex(ltree, lquery[]) -> bool", MATCHES).extension_oid(9320).yielding(),
    function("lt_q_rregex(lquery[], ltree) -> bool", IS_MATCHED).extension_oid(9321).yielding(),
    function("ltxtq_exec(ltree, ltxtquery) -> bool", MATCHES).extension_oid(9322).yielding(),
    function("ltxtq_rexec(ltxtquery, ltree) -> bool", IS_MATCHED).extension_oid(9323).yielding(),
    function("_ltq_regex(ltree[], lquery) -> bool", MATCHES).extension_oid(9324).yielding(),
    function("_ltq_rregex(lquery, ltree[]) -> bool", IS_MATCHED).extension_oid(9325).yielding(),
    function("_lt_q_regex(ltree[], lquery[]) -> bool", MATCHES).extension_oid(9326).yielding(),
    function("_lt_q_rregex(lquery[], ltree[]) -> bool", IS_MATCHED).extension_oid(9327).yielding(),
    function("_ltxtq_exec(ltree[], ltxtquery) -> bool", MATCHES).extension_oid(9328).yielding(),
    function("_ltxtq_rexec(ltxtquery, ltree[]) -> bool", IS_MATCHED).extension_oid(9329).yielding(),
    function("_ltree_isparent(ltree[], ltree) -> bool", IS_MATCHED).extension_oid(9330).yielding(),
    function("_ltree_r_isparent(ltree, ltree[]) -> bool", MATCHES).extension_oid(9331).yielding(),
    function("_ltree_risparent(ltree[], ltree) -> bool", MATCHES).extension_oid(9332).yielding(),
    function("_ltree_r_risparent(ltree, ltree[]) -> bool", IS_MATCHED).extension_oid(9333).yielding(),
    function("_ltree_extract_isparent(ltree[], ltree) -> ltree", FIRST_ANCESTOR).extension_oid(9334).yielding(),
    function("_ltree_extract_risparent(ltree[], ltree) -> ltree", FIRST_MATCH).extension_oid(9335).yielding(),
    function("_ltq_extract_regex(ltree[], lquery) -> ltree", FIRST_MATCH).extension_oid(9336).yielding(),
    function("_ltxtq_extract_exec(ltree[], ltxtquery) -> ltree", FIRST_MATCH).extension_oid(9337).yielding(),
    function("ltree_addltree(ltree, ltree) -> ltree", CONCAT).extension_oid(9338).yielding(),
    function("ltree_addtext(ltree, text) -> ltree", CONCAT).extension_oid(9339).yielding(),
    function("ltree_textadd(text, ltree) -> ltree", CONCAT).extension_oid(9340).yielding(),
    function("text2ltree(text) -> ltree", CONCAT).extension_oid(9341).yielding(),
    function("ltree2text(ltree) -> text", super::citext::TO_TEXT).extension_oid(9342).yielding(),
    function("nlevel(ltree) -> int4", NLEVEL).extension_oid(9343).yielding(),
    function("subltree(ltree, int4, int4) -> ltree", SUBLTREE).extension_oid(9344).yielding(),
    function("subpath(ltree, int4) -> ltree", SUBPATH).extension_oid(9345).yielding(),
    function("subpath(ltree, int4, int4) -> ltree", SUBPATH).extension_oid(9346).yielding(),
    function("index(ltree, ltree) -> int4", INDEX).extension_oid(9347).yielding(),
    function("index(ltree, ltree, int4) -> int4", INDEX).extension_oid(9348).yielding(),
    function("lca(ltree[]) -> ltree", LCA).extension_oid(9349).yielding(),
    function("lca(ltree, ltree) -> ltree", LCA).extension_oid(9350).yielding(),
    function("lca(ltree, ltree, ltree) -> ltree", LCA).extension_oid(9351).yielding(),
    function("lca(ltree, ltree, ltree, ltree) -> ltree", LCA).extension_oid(9352).yielding(),
    function("lca(ltree, ltree, ltree, ltree, ltree) -> ltree", LCA).extension_oid(9353).yielding(),
    function("lca(ltree, ltree, ltree, ltree, ltree, ltree) -> ltree", LCA).extension_oid(9354).yielding(),
    function("lca(ltree, ltree, ltree, ltree, ltree, ltree, ltree) -> ltree", LCA).extension_oid(9355).yielding(),
    function("lca(ltree, ltree, ltree, ltree, ltree, ltree, ltree, ltree) -> ltree", LCA).extension_oid(9356).yielding(),
];
