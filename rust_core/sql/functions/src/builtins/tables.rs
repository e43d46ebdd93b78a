//! The functions behind row security, partitions and publications.
//!
//! Partition bounds are spans of encoded keys (`codec::key`), so one binary search serves every type.

use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_types::context::catalog_view::read_checked;
use phantom_types::format::show_stored;
use phantom_types::{Batch, Column, Datum, Definition, EvalContext, TypeId, codec};

use super::definition::{Function, function, set_function};
use super::hashes::hash;
use super::names::oid_of;
use super::sets::{MaterializedRows, RowsFn};
use crate::{Kernel, oids};

/// The seed with which PostgreSQL hashes partition keys.
const SEED: u64 = 0x7A5B_2236_7996_DCFD;

/// Returns its first argument. See `catalog::POLICY`.
pub(crate) const POLICY: Kernel = Kernel::scalar(|arguments, _| Ok(arguments[0].clone()));

/// See `catalog::REQUIRE`.
pub(crate) const REQUIRE: Kernel = Kernel::scalar(|arguments, _| match arguments {
    [Datum::Bool(true), ..] => Ok(Datum::Bool(true)),
    [_, Datum::Text(code), Datum::Text(message), ..] => {
        let code = code.as_bytes().try_into().map_err(|_| malformed())?;
        let error = Error::new(SqlState(code), &**message);
        // The binder passes this SQLSTATE only where it cannot behave as PostgreSQL does.
        let is_refusal = error.sqlstate == phantom_base::sqlstate::FEATURE_NOT_SUPPORTED;
        Err(if is_refusal { error.into_refusal() } else { error })
    }
    _ => Err(malformed()),
});

fn malformed() -> Error {
    Error::new(
        phantom_base::sqlstate::INVALID_PARAMETER_VALUE,
        "invalid arguments of an internal function",
    )
}

/// The number of leading elements of a sorted `bytea` column that satisfy `is_before`.
fn count_before(edges: &Column, is_before: impl Fn(&[u8]) -> bool) -> usize {
    let (mut low, mut high) = (0, edges.len());
    while low < high {
        let middle = low.midpoint(high);
        if matches!(edges.datum(middle), Datum::Bytes(edge) if is_before(&edge)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

/// See `catalog::PARTITION_OF`.
pub(crate) const PARTITION_OF: Kernel = Kernel::scalar(|arguments, _| {
    let [Datum::Array(starts), Datum::Array(owners), values @ ..] = arguments else {
        return Err(malformed());
    };
    let mut key = Vec::new();
    for value in values {
        codec::key::encode_column(value, &mut key);
    }
    let at = count_before(starts.elements(), |start| start <= key.as_slice()).checked_sub(1);
    at.filter(|at| *at < owners.len()).map(|at| owners.elements().datum(at)).ok_or_else(malformed)
});

/// The encoded keys whose first column compares with a value as `operator` says: the first of them,
/// and the first key after them.
pub fn partition_span(operator: &str, value: &Datum) -> (Vec<u8>, Vec<u8>) {
    let mut first = Vec::new();
    codec::key::encode_column(value, &mut first);
    let after = [first.as_slice(), &[0xFF]].concat();
    let is_out_of_order = || {
        let mut compared = Vec::new();
        codec::comparison::encode_column(value, &mut compared);
        compared != first
    };
    match operator {
        "<" | "<=" | ">" | ">=" if is_out_of_order() => (Vec::new(), vec![0xFF]),
        "<" => (Vec::new(), first),
        "<=" => (Vec::new(), after),
        ">" => (after, vec![0xFF]),
        ">=" => (first, vec![0xFF]),
        _ => (first, after),
    }
}

/// See `catalog::PARTITION_MATCHES`.
pub(crate) const PARTITION_MATCHES: Kernel = Kernel::scalar(|arguments, _| {
    let [Datum::Array(edges), Datum::Text(operator), value] = arguments else {
        return Err(malformed());
    };
    let matches = |value: &Datum| {
        let (from, to) = partition_span(operator, value);
        let before = count_before(edges.elements(), |edge| edge <= from.as_slice());
        before % 2 == 1 || before < count_before(edges.elements(), |edge| edge < to.as_slice())
    };
    Ok(Datum::Bool(match value {
        Datum::Array(list) if &**operator == "any" => {
            (0..list.len()).any(|at| matches(&list.elements().datum(at)))
        }
        value => matches(value),
    }))
});

/// See `catalog::PARTITION_HASH`.
pub(crate) const PARTITION_HASH: Kernel = Kernel::scalar(|arguments, _| {
    let [Datum::Int8(modulus @ 1..), values @ ..] = arguments else { return Err(malformed()) };
    partition_hash(modulus.cast_unsigned(), values)
});

/// The remainder of a key's hash.
///
/// # Errors
/// `42883` or `0A000` for a type that has no hash.
pub fn partition_hash(modulus: u64, values: &[Datum]) -> Result<Datum> {
    let mut combined = 0_u64;
    for value in values.iter().filter(|value| !value.is_null()) {
        combined ^= hash(value, SEED)?
            .wrapping_add(0x49A0_F4DD_15E5_A8E3)
            .wrapping_add(combined << 54)
            .wrapping_add(combined >> 7);
    }
    Ok(Datum::Int8((combined % modulus).cast_signed()))
}

/// `row_security_active`, by OID or name.
const ROW_SECURITY_ACTIVE: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = match &arguments[0] {
        Datum::Text(name) => read_checked(TypeId::REGCLASS, name, &cx.format.names)?,
        oid => oid_of(oid)?,
    };
    Ok(Datum::Bool(cx.format.names.table_facts(oid).is_restricted))
});

fn defined(cx: &EvalContext, of: Definition) -> Datum {
    cx.format
        .names
        .definition(of)
        .map_or(Datum::Null, |text| Datum::text(&show_stored(&text, &cx.format)))
}

/// `pg_get_partkeydef(oid)`
const KEY_DEFINITION: Kernel = Kernel::scalar(|arguments, cx| {
    Ok(defined(cx, Definition::PartitionKey(oid_of(&arguments[0])?)))
});

/// `pg_get_partition_constraintdef(oid)`
pub(crate) const CONSTRAINT_DEFINITION: Kernel = Kernel::scalar(|arguments, cx| {
    Ok(defined(cx, Definition::PartitionConstraint(oid_of(&arguments[0])?)))
});

fn regclass(oid: Option<u32>) -> Datum {
    oid.map_or(Datum::Null, |oid| Datum::Registered(TypeId::REGCLASS, oid))
}

/// A table and its ancestors; empty unless it is partitioned or a partition.
fn ancestors(table: &Datum, cx: &EvalContext) -> Result<Vec<u32>> {
    let facts = |oid: &u32| cx.format.names.table_facts(*oid);
    let first = Some(oid_of(table)?)
        .filter(|oid| facts(oid).parent.is_some() || facts(oid).partitions.is_some());
    Ok(std::iter::successors(first, |oid| facts(oid).parent).collect())
}

/// `pg_partition_root(regclass)`
const ROOT: Kernel =
    Kernel::scalar(|arguments, cx| Ok(regclass(ancestors(&arguments[0], cx)?.pop())));

/// `pg_partition_ancestors(regclass)`
const ANCESTORS: RowsFn = |types, arguments, cx| {
    let mut rows = Batch::with_types(types);
    for oid in ancestors(&arguments[0], cx)? {
        rows.push_row(&[regclass(Some(oid))]);
    }
    Ok(MaterializedRows::of(rows.into_columns()))
};

/// `pg_partition_tree(regclass)`
const TREE: RowsFn = |types, arguments, cx| {
    let mut rows = Batch::with_types(types);
    let first = ancestors(&arguments[0], cx)?.first().map(|oid| (*oid, 0));
    let mut pending: std::collections::VecDeque<(u32, i32)> = first.into_iter().collect();
    while let Some((oid, level)) = pending.pop_front() {
        let facts = cx.format.names.table_facts(oid);
        let is_leaf = Datum::Bool(facts.partitions.is_none());
        rows.push_row(&[regclass(Some(oid)), regclass(facts.parent), is_leaf, Datum::Int4(level)]);
        pending
            .extend(facts.partitions.into_iter().flatten().map(|partition| (partition, level + 1)));
    }
    Ok(MaterializedRows::of(rows.into_columns()))
};

/// `pg_get_replica_identity_index(regclass)`
const IDENTITY_INDEX: Kernel = Kernel::scalar(|arguments, cx| {
    Ok(regclass(cx.format.names.table_facts(oid_of(&arguments[0])?).identity_index))
});

/// `pg_get_publication_tables(text)`. No table has a column list or a row filter.
const PUBLISHED: RowsFn = |types, arguments, cx| {
    let name = arguments[0].as_str().unwrap_or_default();
    let tables = cx.format.names.published_tables(name).ok_or_else(|| {
        Error::new(sqlstate::UNDEFINED_OBJECT, format!("publication \"{name}\" does not exist"))
    })?;
    let mut rows = Batch::with_types(types);
    for oid in tables {
        rows.push_row(&[Datum::Oid(oid), Datum::Null, Datum::Null]);
    }
    Ok(MaterializedRows::of(rows.into_columns()))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("row_security_active(oid)", ROW_SECURITY_ACTIVE).reads_catalog(),
    function("row_security_active(text)", ROW_SECURITY_ACTIVE).reads_catalog(),
    function("pg_get_partkeydef(oid)", KEY_DEFINITION).reads_catalog(),
    function("pg_get_partition_constraintdef(oid)", CONSTRAINT_DEFINITION).reads_catalog(),
    set_function("pg_partition_tree(regclass)", TREE),
    // Immutable in PostgreSQL, but it must not be folded without the catalog.
    function("pg_partition_root(regclass) -> regclass stable", ROOT).oid(3424).reads_catalog(),
    set_function("pg_partition_ancestors(regclass)", ANCESTORS),
    function("pg_get_replica_identity_index(regclass)", IDENTITY_INDEX).reads_catalog(),
    set_function("pg_get_publication_tables(text)", PUBLISHED),
    function("row policy(bool, VARIADIC any) -> bool stable nonstrict", POLICY).oid(oids::POLICY),
    function("row must satisfy(bool, VARIADIC any) -> bool stable nonstrict", REQUIRE).oid(oids::REQUIRE),
    function("partition of(bytea[], oid[], VARIADIC any) -> oid nonstrict", PARTITION_OF).oid(oids::PARTITION_OF),
    function("partition matches(VARIADIC any) -> bool nonstrict", PARTITION_MATCHES).oid(oids::PARTITION_MATCHES),
    function("partition hash(VARIADIC any) -> int8 nonstrict", PARTITION_HASH).oid(oids::PARTITION_HASH),
];
