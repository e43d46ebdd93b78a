//! Window-only functions, under PostgreSQL's OIDs. Aggregates are in `phantom_functions`.

use std::sync::LazyLock;

use phantom_functions::Implemented;
use phantom_types::signature::{Builtin, builtin};

/// The computation of a window function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WindowFunction {
    /// `row_number`
    RowNumber,
    /// `rank`
    Rank,
    /// `dense_rank`
    DenseRank,
    /// `percent_rank`
    PercentRank,
    /// `cume_dist`
    CumeDist,
    /// `ntile`
    Ntile,
    /// `lag`
    Lag,
    /// `lead`
    Lead,
    /// `first_value`
    FirstValue,
    /// `last_value`
    LastValue,
    /// `nth_value`
    NthValue,
}

/// A row of `pg_proc`.
pub type WindowRow = Implemented<WindowFunction>;

/// All window functions, sorted by OID.
pub static WINDOW_FUNCTIONS: LazyLock<Vec<WindowRow>> =
    LazyLock::new(|| WindowRow::table(DEFINITIONS));

const DEFINITIONS: &[Builtin<WindowFunction>] = &[
    builtin("row_number()", WindowFunction::RowNumber),
    builtin("rank()", WindowFunction::Rank),
    builtin("dense_rank()", WindowFunction::DenseRank),
    builtin("percent_rank()", WindowFunction::PercentRank),
    builtin("cume_dist()", WindowFunction::CumeDist),
    builtin("ntile(int4)", WindowFunction::Ntile),
    builtin("lag(anyelement)", WindowFunction::Lag),
    builtin("lag(anyelement, int4)", WindowFunction::Lag),
    builtin("lag(anycompatible, int4, anycompatible)", WindowFunction::Lag),
    builtin("lead(anyelement)", WindowFunction::Lead),
    builtin("lead(anyelement, int4)", WindowFunction::Lead),
    builtin("lead(anycompatible, int4, anycompatible)", WindowFunction::Lead),
    builtin("first_value(anyelement)", WindowFunction::FirstValue),
    builtin("last_value(anyelement)", WindowFunction::LastValue),
    builtin("nth_value(anyelement, int4)", WindowFunction::NthValue),
];

/// The functions of a name.
pub fn named(name: &str) -> impl Iterator<Item = &'static WindowRow> {
    WINDOW_FUNCTIONS.iter().filter(move |row| row.name == name)
}
