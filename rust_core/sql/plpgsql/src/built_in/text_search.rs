//! `ts_stat` and `ts_rewrite`. The caller's query becomes a part of one that computes the result.

use phantom_types::{Datum, TypeId};

use super::{Pass, invalid, text};
use crate::context::Step;

/// Checks that a text is a query with such columns, and returns it as a subquery.
fn subquery(pass: &mut Pass<'_, '_>, query: &str, types: &[TypeId], refusal: &str) -> Step<String> {
    if pass.script.describe(query, pass.cx)?.as_deref() != Some(types) {
        return Err(invalid(refusal.to_owned()).into());
    }
    Ok(format!("({}\n)", query.trim_end_matches(|c: char| c == ';' || c.is_ascii_whitespace())))
}

/// `ts_stat(query[, weights])`
pub(super) fn statistics(pass: &mut Pass<'_, '_>, arguments: &[Datum]) -> Step<Vec<Vec<Datum>>> {
    let [query, weights] =
        [0, 1].map(|at| arguments.get(at).and_then(Datum::as_str).unwrap_or_default());
    let documents = subquery(
        pass,
        query,
        &[TypeId::TSVECTOR],
        "ts_stat query must return one tsvector column",
    )?;
    let weights = weights.to_ascii_uppercase();
    let ignored: String = ('A'..='D').filter(|weight| !weights.contains(*weight)).collect();
    let entries = if ignored.len() == 4 {
        "coalesce(pg_catalog.cardinality(positions), 1)"
    } else {
        "pg_catalog.length(pg_catalog.translate(pg_catalog.array_to_string(weights, ''), $1, ''))"
    };
    let query = format!(
        "SELECT lexeme, pg_catalog.count(*)::int, pg_catalog.sum({entries})::int \
        FROM {documents} d (vector), pg_catalog.unnest(vector) \
        WHERE {entries} > 0 GROUP BY lexeme ORDER BY lexeme COLLATE \"C\" DESC"
    );
    Ok(pass.run(&query, &[text(&ignored)])?.unwrap_or_default().to_vec())
}

/// `ts_rewrite(query, rules)`. A last rule that changes no word puts the operands in order.
pub(super) fn rewrite(pass: &mut Pass<'_, '_>, query: &Datum, rules: &str) -> Step<Datum> {
    let rules = subquery(
        pass,
        rules,
        &[TypeId::TSQUERY; 2],
        "ts_rewrite query must return two tsquery columns",
    )?;
    let statement = format!(
        "WITH rules AS MATERIALIZED (SELECT pg_catalog.array_agg(a) AS targets, \
        pg_catalog.array_agg(b) AS substitutes FROM {rules} r (a, b)) \
        SELECT pg_catalog.ts_rewrite(query, '\\ ', '\\ ') FROM \
        (WITH RECURSIVE steps (n, query) AS (SELECT 1, $1 UNION ALL \
        SELECT n + 1, coalesce(pg_catalog.ts_rewrite(query, targets[n], substitutes[n]), query) \
        FROM steps, rules WHERE n <= pg_catalog.cardinality(targets)) \
        SELECT query FROM steps ORDER BY n DESC LIMIT 1) s"
    );
    pass.value(&statement, &[(TypeId::TSQUERY, query.clone())])
}
