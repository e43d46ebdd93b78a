//! The supported part of `pg_operator`. An operator of PostgreSQL exists once its function has a kernel.

use std::sync::LazyLock;

use phantom_types::postgres::Operator;
use phantom_types::{TypeId as T, postgres};

use super::procedure;

/// All operators, sorted by OID.
pub static OPERATORS: LazyLock<Vec<Operator>> = LazyLock::new(|| {
    let mut all = [postgres::OPERATORS.as_slice(), OF_EXTENSIONS].concat();
    all.retain(|row| procedure(row.procedure).is_some());
    all.sort_by_key(|row| row.oid);

    // Clear the commutators and negators that name absent operators. 0 means none, as in `pg_operator`.
    let oids: Vec<u32> = all.iter().map(|row| row.oid).collect();
    for link in all.iter_mut().flat_map(|row| [&mut row.commutator, &mut row.negator]) {
        if oids.binary_search(link).is_err() {
            *link = 0;
        }
    }
    all
});

/// The operators of extensions. A row has the operator's OID, its types and name, its procedure's OID, and
/// the OIDs of its commutator and negator (0 for none).
#[rustfmt::skip] // A line a row.
const OF_EXTENSIONS: &[Operator] = &[
    // ltree
    infix(9310, (T::LTREE, "=", T::LTREE, T::BOOL), 9310, (9310, 9311)),
    infix(9311, (T::LTREE, "<>", T::LTREE, T::BOOL), 9311, (9311, 9310)),
    infix(9312, (T::LTREE, "<", T::LTREE, T::BOOL), 9312, (9314, 9315)),
    infix(9313, (T::LTREE, "<=", T::LTREE, T::BOOL), 9313, (9315, 9314)),
    infix(9314, (T::LTREE, ">", T::LTREE, T::BOOL), 9314, (9312, 9313)),
    infix(9315, (T::LTREE, ">=", T::LTREE, T::BOOL), 9315, (9313, 9312)),
    infix(9316, (T::LTREE, "@>", T::LTREE, T::BOOL), 9316, (9317, 0)),
    infix(9317, (T::LTREE, "<@", T::LTREE, T::BOOL), 9317, (9316, 0)),
    infix(9318, (T::LTREE, "~", T::LQUERY, T::BOOL), 9318, (9319, 0)),
    infix(9319, (T::LQUERY, "~", T::LTREE, T::BOOL), 9319, (9318, 0)),
    infix(9320, (T::LTREE, "?", T::LQUERY_ARRAY, T::BOOL), 9320, (9321, 0)),
    infix(9321, (T::LQUERY_ARRAY, "?", T::LTREE, T::BOOL), 9321, (9320, 0)),
    infix(9322, (T::LTREE, "@", T::LTXTQUERY, T::BOOL), 9322, (9323, 0)),
    infix(9323, (T::LTXTQUERY, "@", T::LTREE, T::BOOL), 9323, (9322, 0)),
    infix(9324, (T::LTREE_ARRAY, "~", T::LQUERY, T::BOOL), 9324, (9325, 0)),
    infix(9325, (T::LQUERY, "~", T::LTREE_ARRAY, T::BOOL), 9325, (9324, 0)),
    infix(9326, (T::LTREE_ARRAY, "?", T::LQUERY_ARRAY, T::BOOL), 9326, (9327, 0)),
    infix(9327, (T::LQUERY_ARRAY, "?", T::LTREE_ARRAY, T::BOOL), 9327, (9326, 0)),
    infix(9328, (T::LTREE_ARRAY, "@", T::LTXTQUERY, T::BOOL), 9328, (9329, 0)),
    infix(9329, (T::LTXTQUERY, "@", T::LTREE_ARRAY, T::BOOL), 9329, (9328, 0)),
    infix(9330, (T::LTREE_ARRAY, "@>", T::LTREE, T::BOOL), 9330, (9331, 0)),
    infix(9331, (T::LTREE, "<@", T::LTREE_ARRAY, T::BOOL), 9331, (9330, 0)),
    infix(9332, (T::LTREE_ARRAY, "<@", T::LTREE, T::BOOL), 9332, (9333, 0)),
    infix(9333, (T::LTREE, "@>", T::LTREE_ARRAY, T::BOOL), 9333, (9332, 0)),
    infix(9334, (T::LTREE_ARRAY, "?@>", T::LTREE, T::LTREE), 9334, (0, 0)),
    infix(9335, (T::LTREE_ARRAY, "?<@", T::LTREE, T::LTREE), 9335, (0, 0)),
    infix(9336, (T::LTREE_ARRAY, "?~", T::LQUERY, T::LTREE), 9336, (0, 0)),
    infix(9337, (T::LTREE_ARRAY, "?@", T::LTXTQUERY, T::LTREE), 9337, (0, 0)),
    infix(9338, (T::LTREE, "||", T::LTREE, T::LTREE), 9338, (0, 0)),
    infix(9339, (T::LTREE, "||", T::TEXT, T::LTREE), 9339, (0, 0)),
    infix(9340, (T::TEXT, "||", T::LTREE, T::LTREE), 9340, (0, 0)),
    // pgvector
    infix(9410, (T::VECTOR, "<->", T::VECTOR, T::FLOAT8), 9410, (9410, 0)),
    infix(9411, (T::VECTOR, "<#>", T::VECTOR, T::FLOAT8), 9411, (9411, 0)),
    infix(9412, (T::VECTOR, "<=>", T::VECTOR, T::FLOAT8), 9412, (9412, 0)),
    infix(9413, (T::VECTOR, "<+>", T::VECTOR, T::FLOAT8), 9413, (9413, 0)),
    infix(9420, (T::VECTOR, "+", T::VECTOR, T::VECTOR), 9420, (9420, 0)),
    infix(9421, (T::VECTOR, "-", T::VECTOR, T::VECTOR), 9421, (0, 0)),
    infix(9422, (T::VECTOR, "*", T::VECTOR, T::VECTOR), 9422, (9422, 0)),
    infix(9423, (T::VECTOR, "||", T::VECTOR, T::VECTOR), 9423, (0, 0)),
    infix(9424, (T::VECTOR, "=", T::VECTOR, T::BOOL), 9424, (9424, 9425)),
    infix(9425, (T::VECTOR, "<>", T::VECTOR, T::BOOL), 9425, (9425, 9424)),
    infix(9426, (T::VECTOR, "<", T::VECTOR, T::BOOL), 9426, (9428, 9429)),
    infix(9427, (T::VECTOR, "<=", T::VECTOR, T::BOOL), 9427, (9429, 9428)),
    infix(9428, (T::VECTOR, ">", T::VECTOR, T::BOOL), 9428, (9426, 9427)),
    infix(9429, (T::VECTOR, ">=", T::VECTOR, T::BOOL), 9429, (9427, 9426)),
    infix(9470, (T::HALFVEC, "<->", T::HALFVEC, T::FLOAT8), 9470, (9470, 0)),
    infix(9471, (T::HALFVEC, "<#>", T::HALFVEC, T::FLOAT8), 9471, (9471, 0)),
    infix(9472, (T::HALFVEC, "<=>", T::HALFVEC, T::FLOAT8), 9472, (9472, 0)),
    infix(9473, (T::HALFVEC, "<+>", T::HALFVEC, T::FLOAT8), 9473, (9473, 0)),
    infix(9480, (T::HALFVEC, "+", T::HALFVEC, T::HALFVEC), 9480, (9480, 0)),
    infix(9481, (T::HALFVEC, "-", T::HALFVEC, T::HALFVEC), 9481, (0, 0)),
    infix(9482, (T::HALFVEC, "*", T::HALFVEC, T::HALFVEC), 9482, (9482, 0)),
    infix(9483, (T::HALFVEC, "||", T::HALFVEC, T::HALFVEC), 9483, (0, 0)),
    infix(9484, (T::HALFVEC, "=", T::HALFVEC, T::BOOL), 9484, (9484, 9485)),
    infix(9485, (T::HALFVEC, "<>", T::HALFVEC, T::BOOL), 9485, (9485, 9484)),
    infix(9486, (T::HALFVEC, "<", T::HALFVEC, T::BOOL), 9486, (9488, 9489)),
    infix(9487, (T::HALFVEC, "<=", T::HALFVEC, T::BOOL), 9487, (9489, 9488)),
    infix(9488, (T::HALFVEC, ">", T::HALFVEC, T::BOOL), 9488, (9486, 9487)),
    infix(9489, (T::HALFVEC, ">=", T::HALFVEC, T::BOOL), 9489, (9487, 9486)),
    infix(9510, (T::SPARSEVEC, "<->", T::SPARSEVEC, T::FLOAT8), 9510, (9510, 0)),
    infix(9511, (T::SPARSEVEC, "<#>", T::SPARSEVEC, T::FLOAT8), 9511, (9511, 0)),
    infix(9512, (T::SPARSEVEC, "<=>", T::SPARSEVEC, T::FLOAT8), 9512, (9512, 0)),
    infix(9513, (T::SPARSEVEC, "<+>", T::SPARSEVEC, T::FLOAT8), 9513, (9513, 0)),
    infix(9524, (T::SPARSEVEC, "=", T::SPARSEVEC, T::BOOL), 9524, (9524, 9525)),
    infix(9525, (T::SPARSEVEC, "<>", T::SPARSEVEC, T::BOOL), 9525, (9525, 9524)),
    infix(9526, (T::SPARSEVEC, "<", T::SPARSEVEC, T::BOOL), 9526, (9528, 9529)),
    infix(9527, (T::SPARSEVEC, "<=", T::SPARSEVEC, T::BOOL), 9527, (9529, 9528)),
    infix(9528, (T::SPARSEVEC, ">", T::SPARSEVEC, T::BOOL), 9528, (9526, 9527)),
    infix(9529, (T::SPARSEVEC, ">=", T::SPARSEVEC, T::BOOL), 9529, (9527, 9526)),
    infix(9540, (T::BIT, "<~>", T::BIT, T::FLOAT8), 9540, (9540, 0)),
    infix(9541, (T::BIT, "<%>", T::BIT, T::FLOAT8), 9541, (9541, 0)),
    // pg_trgm
    infix(9578, (T::TEXT, "%", T::TEXT, T::BOOL), 9578, (9578, 0)),
    infix(9579, (T::TEXT, "<%", T::TEXT, T::BOOL), 9579, (9580, 0)),
    infix(9580, (T::TEXT, "%>", T::TEXT, T::BOOL), 9580, (9579, 0)),
    infix(9581, (T::TEXT, "<<%", T::TEXT, T::BOOL), 9581, (9582, 0)),
    infix(9582, (T::TEXT, "%>>", T::TEXT, T::BOOL), 9582, (9581, 0)),
    infix(9583, (T::TEXT, "<->", T::TEXT, T::FLOAT4), 9583, (9583, 0)),
    infix(9584, (T::TEXT, "<<->", T::TEXT, T::FLOAT4), 9584, (9585, 0)),
    infix(9585, (T::TEXT, "<->>", T::TEXT, T::FLOAT4), 9585, (9584, 0)),
    infix(9586, (T::TEXT, "<<<->", T::TEXT, T::FLOAT4), 9586, (9587, 0)),
    infix(9587, (T::TEXT, "<->>>", T::TEXT, T::FLOAT4), 9587, (9586, 0)),
    // citext
    infix(9610, (T::CITEXT, "<>", T::CITEXT, T::BOOL), 9611, (9610, 9611)),
    infix(9611, (T::CITEXT, "=", T::CITEXT, T::BOOL), 9610, (9611, 9610)),
    infix(9612, (T::CITEXT, ">", T::CITEXT, T::BOOL), 9614, (9614, 9615)),
    infix(9613, (T::CITEXT, ">=", T::CITEXT, T::BOOL), 9615, (9615, 9614)),
    infix(9614, (T::CITEXT, "<", T::CITEXT, T::BOOL), 9612, (9612, 9613)),
    infix(9615, (T::CITEXT, "<=", T::CITEXT, T::BOOL), 9613, (9613, 9612)),
    // hstore
    infix(9630, (T::HSTORE, "->", T::TEXT, T::TEXT), 9630, (0, 0)),
    infix(9631, (T::HSTORE, "->", T::TEXT_ARRAY, T::TEXT_ARRAY), 9639, (0, 0)),
    infix(9632, (T::HSTORE, "?", T::TEXT, T::BOOL), 9632, (0, 0)),
    infix(9633, (T::HSTORE, "?|", T::TEXT_ARRAY, T::BOOL), 9633, (0, 0)),
    infix(9634, (T::HSTORE, "?&", T::TEXT_ARRAY, T::BOOL), 9634, (0, 0)),
    infix(9635, (T::HSTORE, "-", T::TEXT, T::HSTORE), 9645, (0, 0)),
    infix(9636, (T::HSTORE, "-", T::TEXT_ARRAY, T::HSTORE), 9646, (0, 0)),
    infix(9637, (T::HSTORE, "-", T::HSTORE, T::HSTORE), 9647, (0, 0)),
    infix(9638, (T::HSTORE, "||", T::HSTORE, T::HSTORE), 9648, (0, 0)),
    infix(9639, (T::HSTORE, "<@", T::HSTORE, T::BOOL), 9635, (9640, 0)),
    infix(9640, (T::HSTORE, "@>", T::HSTORE, T::BOOL), 9631, (9639, 0)),
    prefix(9641, ("%%", T::HSTORE, T::TEXT_ARRAY), 9654),
    prefix(9642, ("%#", T::HSTORE, T::TEXT_ARRAY), 9655),
    infix(9643, (T::ANYELEMENT, "#=", T::HSTORE, T::ANYELEMENT), 9641, (0, 0)),
    infix(9644, (T::HSTORE, "<>", T::HSTORE, T::BOOL), 9643, (9644, 9645)),
    infix(9645, (T::HSTORE, "=", T::HSTORE, T::BOOL), 9642, (9645, 9644)),
];

const fn infix(
    oid: u32,
    (left, name, right, ret): (T, &'static str, T, T),
    procedure: u32,
    (commutator, negator): (u32, u32),
) -> Operator {
    Operator { oid, name, left: Some(left), right, ret, procedure, commutator, negator }
}

const fn prefix(oid: u32, (name, right, ret): (&'static str, T, T), procedure: u32) -> Operator {
    Operator { oid, name, left: None, right, ret, procedure, commutator: 0, negator: 0 }
}
