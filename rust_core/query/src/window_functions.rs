//! Window-only functions, under PostgreSQL's OIDs. Aggregates are in `phantom_agg`.

use phantom_types::TypeId;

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
#[derive(Debug)]
pub struct WindowRow {
    /// The OID.
    pub oid: u32,
    /// The name in SQL.
    pub name: &'static str,
    /// The argument types.
    pub args: &'static [TypeId],
    /// The result type.
    pub ret: TypeId,
    /// The computation.
    pub function: WindowFunction,
}

const fn row(
    oid: u32,
    name: &'static str,
    args: &'static [TypeId],
    (ret, function): (TypeId, WindowFunction),
) -> WindowRow {
    WindowRow { oid, name, args, ret, function }
}

use TypeId as T;
use WindowFunction as F;

const VALUE: &[T] = &[T::ANYELEMENT];
const BESIDE: &[T] = &[T::ANYELEMENT, T::INT4];
const OR_ELSE: &[T] = &[T::ANYCOMPATIBLE, T::INT4, T::ANYCOMPATIBLE];

/// All window functions, sorted by OID.
#[rustfmt::skip] // A line a row.
pub static WINDOW_FUNCTIONS: &[WindowRow] = &[
    row(3100, "row_number", &[], (T::INT8, F::RowNumber)),
    row(3101, "rank", &[], (T::INT8, F::Rank)),
    row(3102, "dense_rank", &[], (T::INT8, F::DenseRank)),
    row(3103, "percent_rank", &[], (T::FLOAT8, F::PercentRank)),
    row(3104, "cume_dist", &[], (T::FLOAT8, F::CumeDist)),
    row(3105, "ntile", &[T::INT4], (T::INT4, F::Ntile)),
    row(3106, "lag", VALUE, (T::ANYELEMENT, F::Lag)),
    row(3107, "lag", BESIDE, (T::ANYELEMENT, F::Lag)),
    row(3108, "lag", OR_ELSE, (T::ANYCOMPATIBLE, F::Lag)),
    row(3109, "lead", VALUE, (T::ANYELEMENT, F::Lead)),
    row(3110, "lead", BESIDE, (T::ANYELEMENT, F::Lead)),
    row(3111, "lead", OR_ELSE, (T::ANYCOMPATIBLE, F::Lead)),
    row(3112, "first_value", VALUE, (T::ANYELEMENT, F::FirstValue)),
    row(3113, "last_value", VALUE, (T::ANYELEMENT, F::LastValue)),
    row(3114, "nth_value", BESIDE, (T::ANYELEMENT, F::NthValue)),
];

/// The functions of a name.
pub fn named(name: &str) -> impl Iterator<Item = &'static WindowRow> {
    WINDOW_FUNCTIONS.iter().filter(move |row| row.name == name)
}
