//! The aggregates, under PostgreSQL's OIDs.

use std::sync::{LazyLock, OnceLock};

use phantom_types::TypeId;
use phantom_types::signature::{Builtin, builtin, postgres_overloads};

use crate::Fold;
use crate::Implemented;

/// The computation of an aggregate, independent of its argument's width.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    /// Rows.
    CountRows,
    /// Values that are not NULL.
    Count,
    /// `sum` of integers or money.
    SumIntegers,
    /// `avg` of integers.
    AverageIntegers,
    /// `sum(numeric)`
    SumNumerics,
    /// `avg(numeric)`
    AverageNumerics,
    /// `sum` of floats.
    SumFloats,
    /// `avg` of floats.
    AverageFloats,
    /// `sum(interval)`
    SumLengths,
    /// `avg(interval)`
    AverageLengths,
    /// `sum` of `vector` or `halfvec`
    SumVectors,
    /// `avg` of `vector` or `halfvec`
    AverageVectors,
    /// A variance or a standard deviation.
    Spread(Spread),
    /// A statistic of pairs, such as their correlation.
    Regression(Regression),
    /// The least value.
    Min,
    /// The greatest value.
    Max,
    /// The first value that is not NULL.
    First,
    /// Whether all are true.
    All,
    /// Whether any is true.
    Any,
    /// The bitwise AND of integers.
    BitAnd,
    /// The bitwise OR of integers.
    BitOr,
    /// The bitwise XOR of integers.
    BitXor,
    /// An aggregate of ranges or bit strings.
    Fold(Fold),
    /// The array of all values.
    Elements,
    /// The array of all arrays.
    Arrays,
    /// `string_agg`: all texts or byte strings, with delimiters between them.
    Joined,
    /// The JSON array of all values.
    JsonArray,
    /// Like `JsonArray`, for objects that represent rows. Each object is printed on its own line.
    JsonRows,
    /// The JSON object of all names and values.
    JsonObject,
}

/// Which measure of spread is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spread {
    /// Whether the values are a sample, not the whole population.
    pub is_sample: bool,
    /// Whether it is the standard deviation, not the variance.
    pub is_root: bool,
}

/// A statistic of pairs (y, x).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Regression {
    /// `regr_count`
    Count,
    /// `regr_sxx`
    SquaresOfX,
    /// `regr_syy`
    SquaresOfY,
    /// `regr_sxy`
    Products,
    /// `regr_avgx`
    AverageOfX,
    /// `regr_avgy`
    AverageOfY,
    /// `regr_r2`
    Determination,
    /// `regr_slope`
    Slope,
    /// `regr_intercept`
    Intercept,
    /// `covar_pop`
    PopulationCovariance,
    /// `covar_samp`
    SampleCovariance,
    /// `corr`
    Correlation,
}

impl Function {
    /// The type of the collected values, for a list aggregate whose result type is `ty`.
    pub(crate) fn element(self, ty: TypeId) -> TypeId {
        if self == Self::Arrays { ty } else { ty.element().unwrap_or(ty) }
    }

    /// Whether the result depends on the order of the rows.
    pub fn shows_order(self) -> bool {
        matches!(
            self,
            Self::Elements
                | Self::Arrays
                | Self::Joined
                | Self::JsonArray
                | Self::JsonRows
                | Self::JsonObject
        )
    }
}

/// A row of `pg_aggregate` and its `pg_proc`.
pub type Aggregate = Implemented<Function>;

use Function as F;
use Regression as R;

const VAR_SAMP: F = F::Spread(Spread { is_sample: true, is_root: false });
const VAR_POP: F = F::Spread(Spread { is_sample: false, is_root: false });
const STDDEV_SAMP: F = F::Spread(Spread { is_sample: true, is_root: true });
const STDDEV_POP: F = F::Spread(Spread { is_sample: false, is_root: true });

/// All aggregates, sorted by OID.
pub static AGGREGATES: LazyLock<Vec<Aggregate>> = LazyLock::new(|| {
    let mut rows = Aggregate::table(DEFINITIONS);
    rows.extend(for_ordered_types("min", F::Min).chain(for_ordered_types("max", F::Max)));
    rows.sort_by_key(|row| row.oid);
    rows
});

/// PostgreSQL's overloads of the aggregate `name`, for the types that have an operator class.
fn for_ordered_types(name: &'static str, function: Function) -> impl Iterator<Item = Aggregate> {
    let ordered = postgres_overloads(name)
        .iter()
        .filter(|signature| signature.ret.operator_class().is_some());
    ordered.map(move |signature| Aggregate { signature: *signature, function })
}

#[rustfmt::skip] // A line an aggregate.
const DEFINITIONS: &[Builtin<Function>] = &[
    builtin("avg(int8)", F::AverageIntegers),
    builtin("avg(int4)", F::AverageIntegers),
    builtin("avg(int2)", F::AverageIntegers),
    builtin("avg(numeric)", F::AverageNumerics),
    builtin("avg(float4)", F::AverageFloats),
    builtin("avg(float8)", F::AverageFloats),
    builtin("avg(interval)", F::AverageLengths),
    builtin("sum(int8)", F::SumIntegers),
    builtin("sum(int4)", F::SumIntegers),
    builtin("sum(int2)", F::SumIntegers),
    builtin("sum(float4)", F::SumFloats),
    builtin("sum(float8)", F::SumFloats),
    builtin("sum(interval)", F::SumLengths),
    builtin("sum(numeric)", F::SumNumerics),
    builtin("count(any)", F::Count),
    builtin("variance(int8)", VAR_SAMP),
    builtin("variance(int4)", VAR_SAMP),
    builtin("variance(int2)", VAR_SAMP),
    builtin("variance(float4)", VAR_SAMP),
    builtin("variance(float8)", VAR_SAMP),
    builtin("variance(numeric)", VAR_SAMP),
    builtin("stddev(int8)", STDDEV_SAMP),
    builtin("stddev(int4)", STDDEV_SAMP),
    builtin("stddev(int2)", STDDEV_SAMP),
    builtin("stddev(float4)", STDDEV_SAMP),
    builtin("stddev(float8)", STDDEV_SAMP),
    builtin("stddev(numeric)", STDDEV_SAMP),
    builtin("value of a group(anyelement) -> anyelement aggregate nonstrict", F::First).oid(9050),
    builtin("any_value(anyelement) -> anyelement aggregate nonstrict", F::First).oid(9229).yielding(),
    builtin("bit_and(int2)", F::BitAnd),
    builtin("bit_or(int2)", F::BitOr),
    builtin("bit_and(int4)", F::BitAnd),
    builtin("bit_or(int4)", F::BitOr),
    builtin("bit_and(int8)", F::BitAnd),
    builtin("bit_or(int8)", F::BitOr),
    builtin("array_agg(anynonarray)", F::Elements),
    builtin("bool_and(bool)", F::All),
    builtin("bool_or(bool)", F::Any),
    builtin("every(bool)", F::All),
    builtin("var_samp(int8)", VAR_SAMP),
    builtin("var_samp(int4)", VAR_SAMP),
    builtin("var_samp(int2)", VAR_SAMP),
    builtin("var_samp(float4)", VAR_SAMP),
    builtin("var_samp(float8)", VAR_SAMP),
    builtin("var_samp(numeric)", VAR_SAMP),
    builtin("stddev_samp(int8)", STDDEV_SAMP),
    builtin("stddev_samp(int4)", STDDEV_SAMP),
    builtin("stddev_samp(int2)", STDDEV_SAMP),
    builtin("stddev_samp(float4)", STDDEV_SAMP),
    builtin("stddev_samp(float8)", STDDEV_SAMP),
    builtin("stddev_samp(numeric)", STDDEV_SAMP),
    builtin("var_pop(int8)", VAR_POP),
    builtin("var_pop(int4)", VAR_POP),
    builtin("var_pop(int2)", VAR_POP),
    builtin("var_pop(float4)", VAR_POP),
    builtin("var_pop(float8)", VAR_POP),
    builtin("var_pop(numeric)", VAR_POP),
    builtin("stddev_pop(int8)", STDDEV_POP),
    builtin("stddev_pop(int4)", STDDEV_POP),
    builtin("stddev_pop(int2)", STDDEV_POP),
    builtin("stddev_pop(float4)", STDDEV_POP),
    builtin("stddev_pop(float8)", STDDEV_POP),
    builtin("stddev_pop(numeric)", STDDEV_POP),
    builtin("count()", F::CountRows),
    builtin("regr_count(float8, float8)", F::Regression(R::Count)),
    builtin("regr_sxx(float8, float8)", F::Regression(R::SquaresOfX)),
    builtin("regr_syy(float8, float8)", F::Regression(R::SquaresOfY)),
    builtin("regr_sxy(float8, float8)", F::Regression(R::Products)),
    builtin("regr_avgx(float8, float8)", F::Regression(R::AverageOfX)),
    builtin("regr_avgy(float8, float8)", F::Regression(R::AverageOfY)),
    builtin("regr_r2(float8, float8)", F::Regression(R::Determination)),
    builtin("regr_slope(float8, float8)", F::Regression(R::Slope)),
    builtin("regr_intercept(float8, float8)", F::Regression(R::Intercept)),
    builtin("covar_pop(float8, float8)", F::Regression(R::PopulationCovariance)),
    builtin("covar_samp(float8, float8)", F::Regression(R::SampleCovariance)),
    builtin("corr(float8, float8)", F::Regression(R::Correlation)),
    builtin("json_agg(anyelement)", F::JsonArray),
    builtin("json_object_agg(any, any)", F::JsonObject),
    builtin("jsonb_agg(anyelement)", F::JsonArray),
    builtin("jsonb_object_agg(any, any)", F::JsonObject),
    builtin("string_agg(text, text)", F::Joined),
    builtin("string_agg(bytea, bytea)", F::Joined),
    builtin("array_agg(anyarray)", F::Arrays),
    builtin("bit_xor(int2)", F::BitXor),
    builtin("bit_xor(int4)", F::BitXor),
    builtin("bit_xor(int8)", F::BitXor),
    builtin("bit_and(bit)", F::Fold(Fold::And)),
    builtin("bit_or(bit)", F::Fold(Fold::Or)),
    builtin("bit_xor(bit)", F::Fold(Fold::Xor)),
    builtin("range_agg(anyrange)", F::Fold(Fold::Union)),
    builtin("range_agg(anymultirange)", F::Fold(Fold::Union)),
    builtin("range_intersect_agg(anyrange)", F::Fold(Fold::Intersection)),
    builtin("range_intersect_agg(anymultirange)", F::Fold(Fold::Intersection)),
    builtin("sum(money)", F::SumIntegers),
    builtin("avg(vector) -> vector aggregate nonstrict", F::AverageVectors).extension_oid(9440),
    builtin("sum(vector) -> vector aggregate nonstrict", F::SumVectors).extension_oid(9441),
    builtin("avg(halfvec) -> halfvec aggregate nonstrict", F::AverageVectors).extension_oid(9500),
    builtin("sum(halfvec) -> halfvec aggregate nonstrict", F::SumVectors).extension_oid(9501),
    builtin("min(citext) -> citext aggregate nonstrict", F::Min).extension_oid(9625),
    builtin("max(citext) -> citext aggregate nonstrict", F::Max).extension_oid(9626),
];

/// The aggregate with this OID.
pub fn aggregate(oid: u32) -> Option<&'static Aggregate> {
    AGGREGATES.binary_search_by_key(&oid, |row| row.oid).ok().map(|at| &AGGREGATES[at])
}

/// The type modifier of an argument of `json_agg` that is a row converted to `json`. Packing row values
/// instead is much slower.
pub const JSON_ROW_TYPMOD: i32 = 0;

/// The aggregate with this OID, for a `json` argument with this type modifier.
pub fn aggregate_for_typmod(oid: u32, typmod: i32) -> Option<&'static Aggregate> {
    static OF_ROWS: OnceLock<Aggregate> = OnceLock::new();
    let row = aggregate(oid)?;
    if typmod == JSON_ROW_TYPMOD && row.name == "json_agg" {
        return Some(
            OF_ROWS.get_or_init(|| Aggregate { signature: row.signature, function: F::JsonRows }),
        );
    }
    Some(row)
}

/// The aggregates of this name.
pub fn aggregates_named(name: &str) -> impl Iterator<Item = &'static Aggregate> {
    AGGREGATES.iter().filter(move |row| row.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_oid_is_found_once() {
        assert!(AGGREGATES.is_sorted_by(|a, b| a.oid < b.oid));
        for row in AGGREGATES.iter() {
            assert_eq!(aggregate(row.oid), Some(row));
            assert!(aggregates_named(row.name).any(|named| named == row));
        }
        assert_eq!(aggregate(1), None);
    }
}
