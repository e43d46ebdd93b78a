//! The aggregates, under PostgreSQL's OIDs.

use phantom_types::TypeId;

/// The computation of an aggregate, independent of its argument's width.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    /// Rows.
    CountRows,
    /// Values that are not NULL.
    Count,
    /// `sum` of integers.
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
    /// The array of all values.
    Elements,
    /// The array of all arrays.
    Arrays,
    /// `string_agg`: all texts or byte strings, with delimiters between them.
    Joined,
    /// The JSON array of all values.
    JsonArray,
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
    /// Whether the result depends on the order of the rows.
    pub fn shows_order(self) -> bool {
        matches!(
            self,
            Self::Elements | Self::Arrays | Self::Joined | Self::JsonArray | Self::JsonObject
        )
    }
}

/// A row of `pg_aggregate` and its `pg_proc`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aggregate {
    /// `oid`
    pub oid: u32,
    /// `proname`
    pub name: &'static str,
    /// `proargtypes`; `count(*)` has none.
    pub args: &'static [TypeId],
    /// `prorettype`
    pub ret: TypeId,
    /// Its computation.
    pub function: Function,
}

impl Aggregate {
    /// The type of the collected values, for a list aggregate whose result type is `ty`.
    pub(crate) fn element(&self, ty: TypeId) -> TypeId {
        if self.function == Function::Arrays { ty } else { ty.element().unwrap_or(ty) }
    }
}

const fn row(
    oid: u32,
    name: &'static str,
    args: &'static [TypeId],
    (ret, function): (TypeId, Function),
) -> Aggregate {
    Aggregate { oid, name, args, ret, function }
}

use Function as F;
use Regression as R;
use TypeId as T;

const VAR_SAMP: F = F::Spread(Spread { is_sample: true, is_root: false });
const VAR_POP: F = F::Spread(Spread { is_sample: false, is_root: false });
const STDDEV_SAMP: F = F::Spread(Spread { is_sample: true, is_root: true });
const STDDEV_POP: F = F::Spread(Spread { is_sample: false, is_root: true });

/// The dependent variable, and the independent one.
const PAIR: &[T] = &[T::FLOAT8, T::FLOAT8];

/// All aggregates, by OID.
#[rustfmt::skip] // A line a row.
pub static AGGREGATES: &[Aggregate] = &[
    row(2050, "max", &[T::ANYARRAY], (T::ANYARRAY, F::Max)),
    row(2051, "min", &[T::ANYARRAY], (T::ANYARRAY, F::Min)),
    row(2100, "avg", &[T::INT8], (T::NUMERIC, F::AverageIntegers)),
    row(2101, "avg", &[T::INT4], (T::NUMERIC, F::AverageIntegers)),
    row(2102, "avg", &[T::INT2], (T::NUMERIC, F::AverageIntegers)),
    row(2103, "avg", &[T::NUMERIC], (T::NUMERIC, F::AverageNumerics)),
    row(2104, "avg", &[T::FLOAT4], (T::FLOAT8, F::AverageFloats)),
    row(2105, "avg", &[T::FLOAT8], (T::FLOAT8, F::AverageFloats)),
    row(2106, "avg", &[T::INTERVAL], (T::INTERVAL, F::AverageLengths)),
    row(2107, "sum", &[T::INT8], (T::NUMERIC, F::SumIntegers)),
    row(2108, "sum", &[T::INT4], (T::INT8, F::SumIntegers)),
    row(2109, "sum", &[T::INT2], (T::INT8, F::SumIntegers)),
    row(2110, "sum", &[T::FLOAT4], (T::FLOAT4, F::SumFloats)),
    row(2111, "sum", &[T::FLOAT8], (T::FLOAT8, F::SumFloats)),
    row(2113, "sum", &[T::INTERVAL], (T::INTERVAL, F::SumLengths)),
    row(2114, "sum", &[T::NUMERIC], (T::NUMERIC, F::SumNumerics)),
    row(2115, "max", &[T::INT8], (T::INT8, F::Max)),
    row(2116, "max", &[T::INT4], (T::INT4, F::Max)),
    row(2117, "max", &[T::INT2], (T::INT2, F::Max)),
    row(2118, "max", &[T::OID], (T::OID, F::Max)),
    row(2119, "max", &[T::FLOAT4], (T::FLOAT4, F::Max)),
    row(2120, "max", &[T::FLOAT8], (T::FLOAT8, F::Max)),
    row(2122, "max", &[T::DATE], (T::DATE, F::Max)),
    row(2123, "max", &[T::TIME], (T::TIME, F::Max)),
    row(2126, "max", &[T::TIMESTAMP], (T::TIMESTAMP, F::Max)),
    row(2127, "max", &[T::TIMESTAMPTZ], (T::TIMESTAMPTZ, F::Max)),
    row(2128, "max", &[T::INTERVAL], (T::INTERVAL, F::Max)),
    row(2129, "max", &[T::TEXT], (T::TEXT, F::Max)),
    row(2130, "max", &[T::NUMERIC], (T::NUMERIC, F::Max)),
    row(2131, "min", &[T::INT8], (T::INT8, F::Min)),
    row(2132, "min", &[T::INT4], (T::INT4, F::Min)),
    row(2133, "min", &[T::INT2], (T::INT2, F::Min)),
    row(2134, "min", &[T::OID], (T::OID, F::Min)),
    row(2135, "min", &[T::FLOAT4], (T::FLOAT4, F::Min)),
    row(2136, "min", &[T::FLOAT8], (T::FLOAT8, F::Min)),
    row(2138, "min", &[T::DATE], (T::DATE, F::Min)),
    row(2139, "min", &[T::TIME], (T::TIME, F::Min)),
    row(2142, "min", &[T::TIMESTAMP], (T::TIMESTAMP, F::Min)),
    row(2143, "min", &[T::TIMESTAMPTZ], (T::TIMESTAMPTZ, F::Min)),
    row(2144, "min", &[T::INTERVAL], (T::INTERVAL, F::Min)),
    row(2145, "min", &[T::TEXT], (T::TEXT, F::Min)),
    row(2146, "min", &[T::NUMERIC], (T::NUMERIC, F::Min)),
    row(2147, "count", &[T::ANY], (T::INT8, F::Count)),
    row(2148, "variance", &[T::INT8], (T::NUMERIC, VAR_SAMP)),
    row(2149, "variance", &[T::INT4], (T::NUMERIC, VAR_SAMP)),
    row(2150, "variance", &[T::INT2], (T::NUMERIC, VAR_SAMP)),
    row(2151, "variance", &[T::FLOAT4], (T::FLOAT8, VAR_SAMP)),
    row(2152, "variance", &[T::FLOAT8], (T::FLOAT8, VAR_SAMP)),
    row(2153, "variance", &[T::NUMERIC], (T::NUMERIC, VAR_SAMP)),
    row(2154, "stddev", &[T::INT8], (T::NUMERIC, STDDEV_SAMP)),
    row(2155, "stddev", &[T::INT4], (T::NUMERIC, STDDEV_SAMP)),
    row(2156, "stddev", &[T::INT2], (T::NUMERIC, STDDEV_SAMP)),
    row(2157, "stddev", &[T::FLOAT4], (T::FLOAT8, STDDEV_SAMP)),
    row(2158, "stddev", &[T::FLOAT8], (T::FLOAT8, STDDEV_SAMP)),
    row(2159, "stddev", &[T::NUMERIC], (T::NUMERIC, STDDEV_SAMP)),
    row(2236, "bit_and", &[T::INT2], (T::INT2, F::BitAnd)),
    row(2237, "bit_or", &[T::INT2], (T::INT2, F::BitOr)),
    row(2238, "bit_and", &[T::INT4], (T::INT4, F::BitAnd)),
    row(2239, "bit_or", &[T::INT4], (T::INT4, F::BitOr)),
    row(2240, "bit_and", &[T::INT8], (T::INT8, F::BitAnd)),
    row(2241, "bit_or", &[T::INT8], (T::INT8, F::BitOr)),
    row(2244, "max", &[T::BPCHAR], (T::BPCHAR, F::Max)),
    row(2245, "min", &[T::BPCHAR], (T::BPCHAR, F::Min)),
    row(2335, "array_agg", &[T::ANYNONARRAY], (T::ANYARRAY, F::Elements)),
    row(2517, "bool_and", &[T::BOOL], (T::BOOL, F::All)),
    row(2518, "bool_or", &[T::BOOL], (T::BOOL, F::Any)),
    row(2519, "every", &[T::BOOL], (T::BOOL, F::All)),
    row(2641, "var_samp", &[T::INT8], (T::NUMERIC, VAR_SAMP)),
    row(2642, "var_samp", &[T::INT4], (T::NUMERIC, VAR_SAMP)),
    row(2643, "var_samp", &[T::INT2], (T::NUMERIC, VAR_SAMP)),
    row(2644, "var_samp", &[T::FLOAT4], (T::FLOAT8, VAR_SAMP)),
    row(2645, "var_samp", &[T::FLOAT8], (T::FLOAT8, VAR_SAMP)),
    row(2646, "var_samp", &[T::NUMERIC], (T::NUMERIC, VAR_SAMP)),
    row(2712, "stddev_samp", &[T::INT8], (T::NUMERIC, STDDEV_SAMP)),
    row(2713, "stddev_samp", &[T::INT4], (T::NUMERIC, STDDEV_SAMP)),
    row(2714, "stddev_samp", &[T::INT2], (T::NUMERIC, STDDEV_SAMP)),
    row(2715, "stddev_samp", &[T::FLOAT4], (T::FLOAT8, STDDEV_SAMP)),
    row(2716, "stddev_samp", &[T::FLOAT8], (T::FLOAT8, STDDEV_SAMP)),
    row(2717, "stddev_samp", &[T::NUMERIC], (T::NUMERIC, STDDEV_SAMP)),
    row(2718, "var_pop", &[T::INT8], (T::NUMERIC, VAR_POP)),
    row(2719, "var_pop", &[T::INT4], (T::NUMERIC, VAR_POP)),
    row(2720, "var_pop", &[T::INT2], (T::NUMERIC, VAR_POP)),
    row(2721, "var_pop", &[T::FLOAT4], (T::FLOAT8, VAR_POP)),
    row(2722, "var_pop", &[T::FLOAT8], (T::FLOAT8, VAR_POP)),
    row(2723, "var_pop", &[T::NUMERIC], (T::NUMERIC, VAR_POP)),
    row(2724, "stddev_pop", &[T::INT8], (T::NUMERIC, STDDEV_POP)),
    row(2725, "stddev_pop", &[T::INT4], (T::NUMERIC, STDDEV_POP)),
    row(2726, "stddev_pop", &[T::INT2], (T::NUMERIC, STDDEV_POP)),
    row(2727, "stddev_pop", &[T::FLOAT4], (T::FLOAT8, STDDEV_POP)),
    row(2728, "stddev_pop", &[T::FLOAT8], (T::FLOAT8, STDDEV_POP)),
    row(2729, "stddev_pop", &[T::NUMERIC], (T::NUMERIC, STDDEV_POP)),
    row(2803, "count", &[], (T::INT8, F::CountRows)),
    row(2818, "regr_count", PAIR, (T::INT8, F::Regression(R::Count))),
    row(2819, "regr_sxx", PAIR, (T::FLOAT8, F::Regression(R::SquaresOfX))),
    row(2820, "regr_syy", PAIR, (T::FLOAT8, F::Regression(R::SquaresOfY))),
    row(2821, "regr_sxy", PAIR, (T::FLOAT8, F::Regression(R::Products))),
    row(2822, "regr_avgx", PAIR, (T::FLOAT8, F::Regression(R::AverageOfX))),
    row(2823, "regr_avgy", PAIR, (T::FLOAT8, F::Regression(R::AverageOfY))),
    row(2824, "regr_r2", PAIR, (T::FLOAT8, F::Regression(R::Determination))),
    row(2825, "regr_slope", PAIR, (T::FLOAT8, F::Regression(R::Slope))),
    row(2826, "regr_intercept", PAIR, (T::FLOAT8, F::Regression(R::Intercept))),
    row(2827, "covar_pop", PAIR, (T::FLOAT8, F::Regression(R::PopulationCovariance))),
    row(2828, "covar_samp", PAIR, (T::FLOAT8, F::Regression(R::SampleCovariance))),
    row(2829, "corr", PAIR, (T::FLOAT8, F::Regression(R::Correlation))),
    row(3175, "json_agg", &[T::ANYELEMENT], (T::JSON, F::JsonArray)),
    row(3197, "json_object_agg", &[T::ANY, T::ANY], (T::JSON, F::JsonObject)),
    row(3267, "jsonb_agg", &[T::ANYELEMENT], (T::JSONB, F::JsonArray)),
    row(3270, "jsonb_object_agg", &[T::ANY, T::ANY], (T::JSONB, F::JsonObject)),
    row(3526, "max", &[T::ANYENUM], (T::ANYENUM, F::Max)),
    row(3527, "min", &[T::ANYENUM], (T::ANYENUM, F::Min)),
    row(3538, "string_agg", &[T::TEXT, T::TEXT], (T::TEXT, F::Joined)),
    row(3545, "string_agg", &[T::BYTEA, T::BYTEA], (T::BYTEA, F::Joined)),
    row(3564, "max", &[T::INET], (T::INET, F::Max)),
    row(3565, "min", &[T::INET], (T::INET, F::Min)),
    row(4053, "array_agg", &[T::ANYARRAY], (T::ANYARRAY, F::Arrays)),
    row(4189, "max", &[T::PG_LSN], (T::PG_LSN, F::Max)),
    row(4190, "min", &[T::PG_LSN], (T::PG_LSN, F::Min)),
    row(6164, "bit_xor", &[T::INT2], (T::INT2, F::BitXor)),
    row(6165, "bit_xor", &[T::INT4], (T::INT4, F::BitXor)),
    row(6166, "bit_xor", &[T::INT8], (T::INT8, F::BitXor)),
    row(9440, "avg", &[T::VECTOR], (T::VECTOR, F::AverageVectors)),
    row(9441, "sum", &[T::VECTOR], (T::VECTOR, F::SumVectors)),
    row(9500, "avg", &[T::HALFVEC], (T::HALFVEC, F::AverageVectors)),
    row(9501, "sum", &[T::HALFVEC], (T::HALFVEC, F::SumVectors)),
    row(9625, "min", &[T::CITEXT], (T::CITEXT, F::Min)),
    row(9626, "max", &[T::CITEXT], (T::CITEXT, F::Max)),
];

/// The aggregate with this OID.
pub fn aggregate(oid: u32) -> Option<&'static Aggregate> {
    AGGREGATES.binary_search_by_key(&oid, |row| row.oid).ok().map(|at| &AGGREGATES[at])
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
        for row in AGGREGATES {
            assert_eq!(aggregate(row.oid), Some(row));
            assert!(aggregates_named(row.name).any(|named| named == row));
        }
        assert_eq!(aggregate(1), None);
    }
}
