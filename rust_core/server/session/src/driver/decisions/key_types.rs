//! Refuses new keys whose stored form would disagree with the operators of their type (`codec::comparison`).

use phantom_base::{Error, Result};
use phantom_catalog::{CatalogSnapshot, Strategy, Table};
use phantom_leader::catalog::OwnObjects;
use phantom_types::CatalogView;
use phantom_types::codec::comparison::KeySupport;

/// Checks the descriptors that a change would write. A table that has such a key from an earlier release can still
/// be altered, and gain partitions.
///
/// # Errors
/// `0A000` for a key over `tsquery`, and for range partitions over `hstore`.
pub(super) fn check(
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
    types: &CatalogView,
) -> Result<()> {
    let mut new = objects.iter().filter_map(|(_, object)| object.as_ref()?.table());
    let parents = new.clone().filter_map(|table| Some(table.partition.as_ref()?.parent));
    let mut old = objects
        .iter()
        .map(|(oid, _)| *oid)
        .chain(parents)
        .filter_map(|oid| catalog.table_by_oid(oid));
    match new.find_map(|table| unsupported_key(table, types)) {
        Some(key) if old.all(|table| unsupported_key(table, types).is_none()) => {
            Err(Error::unsupported(key).with_hint("Use the value's text as the key."))
        }
        _ => Ok(()),
    }
}

fn unsupported_key(table: &Table, types: &CatalogView) -> Option<&'static str> {
    let unique = table.indexes.iter().filter(|index| index.is_unique || index.is_constraint);
    let partition_keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    let columns = (unique.clone().flat_map(phantom_catalog::Index::columns))
        .chain(table.primary_key.iter().copied())
        .chain(table.hashing().map(|hashing| hashing.column));
    let expressions = unique.flat_map(|index| &index.expressions).chain(partition_keys.clone());
    let mut compared = columns
        .filter_map(|column| Some(table.column(column)?.ty))
        .chain(expressions.map(|expression| expression.ty));
    if compared.any(|ty| KeySupport::of(ty, types) < KeySupport::Equality) {
        return Some("type tsquery in a unique, partition or distribution key");
    }

    let has_ranges = table
        .partitioning
        .as_ref()
        .is_some_and(|partitioning| partitioning.strategy == Strategy::Range);
    (has_ranges
        && partition_keys
            .map(|key| KeySupport::of(key.ty, types))
            .any(|support| support < KeySupport::Order))
    .then_some("type hstore in the key of range partitions")
}
