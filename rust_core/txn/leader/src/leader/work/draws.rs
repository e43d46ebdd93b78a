//! Requests for the values of sequences, each to the group that stores their positions.

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Map};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_mvcc::key::group_of_set;
use phantom_types::SequenceValues;

/// Takes values of sequences, after returning unused ones.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Draw {
    /// The OID of each sequence, and the number of its values.
    pub calls: Vec<(u32, u64)>,
    /// The values that a statement has left over.
    pub unused: Vec<SequenceValues>,
    /// In a home, the descriptors of `calls`. Its leader's catalog may lag, and lacks uncommitted ones.
    pub sequences: Vec<Arc<Table>>,
}

impl Draw {
    /// The group that stores a sequence. An OID that names no sequence goes to the catalog's group, which
    /// reports the error.
    pub fn group_of(catalog: &CatalogSnapshot, oid: u32) -> GroupId {
        let sequence = catalog.table_by_oid(oid).filter(|table| table.sequence.is_some());
        sequence.and_then(|sequence| sequence.home()).map_or(GroupId::ROWS, group_of_set)
    }

    /// The requests that take values.
    pub fn taking(
        catalog: &CatalogSnapshot,
        calls: impl IntoIterator<Item = (u32, u64)>,
    ) -> Map<GroupId, Self> {
        let mut requests: Map<GroupId, Self> = Map::new();
        for (oid, count) in calls {
            let group = Self::group_of(catalog, oid);
            let draw = requests.entry(group).or_default();
            draw.calls.push((oid, count));
            draw.sequences
                .extend(catalog.table_by_oid(oid).filter(|_| group != GroupId::ROWS).cloned());
        }
        requests
    }

    /// The requests that return values.
    pub fn returning(catalog: &CatalogSnapshot, unused: Vec<SequenceValues>) -> Map<GroupId, Self> {
        let mut requests: Map<GroupId, Self> = Map::new();
        for values in unused {
            requests
                .entry(Self::group_of(catalog, values.sequence))
                .or_default()
                .unused
                .push(values);
        }
        requests
    }
}
