//! Where rows are: set `n` is Raft group `n + 1`, and a node has replicas of any subset of the groups.
//!
//! Sets 0 and 1 exist from the start. The control plane allocates further ones for shards, records them in
//! `SHARD_RANGES`, and decides which nodes hold them (`phantomdb/control/sharding`).

use phantom_base::cbor::{self, field};
use phantom_base::sync::{Arc, Ordering};
use phantom_base::{Error, GroupId, Map, NodeId, Result, Set, mutant};
use phantom_catalog::{FIRST_DATABASE, FIRST_SHARD_SET, Table, Term};
use phantom_mvcc::key::{FIRST_SET, RelationId, group_of_set, set_of_group};

use super::Catalog;

/// The set of system rows, which belong to no table descriptor.
pub const SYSTEM_SET: u32 = 0;
/// The ranges of sets that are allocated for shards, by their first set.
pub(super) const SHARD_RANGES: RelationId = RelationId { set: SYSTEM_SET, number: 21 };
/// The row that is written with every change of the shards' desired placements.
pub(super) const REBALANCING: RelationId = RelationId { set: SYSTEM_SET, number: 23 };
/// The most shard groups of a cluster.
const SHARDS_MAX: u32 = 1_024;

/// The bytes of relations, by set and relation.
pub type ShardSizes = Map<u32, Map<u32, u64>>;

/// The sets of this node's readable replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    sets: Set<u32>,
    members: Vec<NodeId>,
}

impl Placement {
    /// The placement of a node that has these groups.
    pub fn of(groups: impl Iterator<Item = GroupId>, members: &[NodeId]) -> Self {
        Self { sets: groups.map(set_of_group).collect(), members: members.to_vec() }
    }

    /// The sets, in ascending order.
    pub fn sets(&self) -> impl Iterator<Item = u32> {
        self.sets.iter().copied()
    }

    /// Writes [[set, [[group, [founder..]]]]..], always with the two sets that every node gets.
    pub fn encode(&self) -> Vec<u8> {
        let nodes: Vec<u32> = self.members.iter().map(|node| node.0).collect();
        let sets: Set<u32> = self.sets().chain([SYSTEM_SET, FIRST_SET]).collect();
        let sets = sets.into_iter().map(|set| (set, [(set + 1, &nodes)]));
        cbor::encode(sets.collect::<Vec<_>>())
    }
}

impl Catalog {
    /// The group that holds the rows of a set. This node may not have added it yet.
    ///
    /// # Errors
    /// `XX000` for a set that no cluster has.
    #[inline]
    pub fn group_of(&self, set: u32) -> Result<GroupId> {
        let group = (set < FIRST_SHARD_SET + SHARDS_MAX).then(|| GroupId(u64::from(set) + 1));
        group.ok_or_else(|| Error::internal(format!("set {set} is in no group")))
    }

    /// The group that has the advisory locks and idempotency keys of a database, or else of the first one.
    pub fn lock_group(&self, database: Option<u32>) -> GroupId {
        let home = database.and_then(|oid| {
            let database = Arc::clone(self.snapshot().database_by_oid(oid)?);
            if mutant!("locks_follow_the_tables") { database.home } else { database.first_home }
        });
        home.map_or(GroupId::ROWS, group_of_set)
    }

    /// Whether a row of `SHARD_RANGES` was applied since the last call.
    pub fn take_new_ranges(&self) -> bool {
        self.has_new_ranges.swap(false, Ordering::Relaxed)
    }

    /// About how many bytes a table or one of its indexes takes here, in all shards.
    pub(super) fn stored_bytes(&self, table: &Table, storage_id: u32) -> u64 {
        table.sets().map(|set| self.bytes_of(set, storage_id)).sum()
    }

    /// About how many bytes a table and its indexes take here in one set.
    pub fn shard_bytes(&self, table: &Table, set: u32) -> u64 {
        let indexes = table.indexes.iter().map(|index| index.storage_id);
        indexes.chain([table.storage_id]).map(|number| self.bytes_of(set, number)).sum()
    }

    /// Measures the distributed tables and their indexes in some local sets. May block on the disk.
    pub fn measure(&self, sets: &Set<u32>) -> ShardSizes {
        let mut sizes: ShardSizes = sets.iter().map(|set| (*set, Map::new())).collect();
        for table in
            self.snapshot().tables_with(Term::NotLocal).filter(|table| table.is_distributed())
        {
            for set in table.sets() {
                let Some(relations) = sizes.get_mut(&set) else { continue };
                let numbers =
                    table.indexes.iter().map(|index| index.storage_id).chain([table.storage_id]);
                relations.extend(numbers.map(|number| (number, self.local_bytes_of(set, number))));
            }
        }
        sizes
    }

    /// Takes the sizes that a peer has measured.
    pub fn note_remote_sizes(&self, sizes: ShardSizes) {
        self.remote_sizes.lock().extend(sizes);
        self.sizes.clear();
    }

    /// Writes [[table's OID, set, bytes]..] for all shards of the distributed tables of all databases.
    pub fn encode_shard_sizes(&self) -> Vec<u8> {
        let mut sizes = Vec::new();
        for table in
            self.snapshot().tables_with(Term::NotLocal).filter(|table| table.is_distributed())
        {
            sizes.extend(table.sets().map(|set| (table.oid, set, self.shard_bytes(table, set))));
        }
        // A home is in use even without tables.
        sizes.extend(self.snapshot().homes_in_use().into_iter().map(|(oid, set)| (oid, set, 0)));
        cbor::encode(sizes)
    }

    /// Writes [[database, descriptor, is sequence]..] of all distributed and reference tables, and sequences in homes.
    pub fn encode_distributed(&self) -> Vec<u8> {
        let mut descriptors = Vec::new();
        for database in self.snapshot().databases() {
            let database_catalog =
                self.of_database(Some(database.oid).filter(|oid| *oid != FIRST_DATABASE));
            let tables = database_catalog
                .tables_with(Term::NotLocal)
                .chain(database_catalog.tables_with(Term::HomeSequence));
            descriptors
                .extend(tables.map(|table| {
                    (database.name.clone(), table.encode(), table.sequence.is_some())
                }));
        }
        cbor::encode(field::Of(&descriptors))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_follow_the_groups_that_are_added() {
        let catalog = Catalog::default();
        let groups = [GroupId::SYSTEM, GroupId::ROWS];
        catalog.place(Placement::of(groups.into_iter(), &[1, 2, 3].map(NodeId)));
        let bytes = b"\x82\x82\x00\x81\x82\x01\x83\x01\x02\x03\x82\x01\x81\x82\x02\x83\x01\x02\x03";
        assert_eq!(catalog.encode_placement(), bytes);
        assert_eq!(catalog.group_of(SYSTEM_SET), Ok(GroupId::SYSTEM));
        assert_eq!(catalog.group_of(40), Ok(GroupId(41)));
        assert_eq!(catalog.sets(), [0, 1]);
        catalog.place(Placement::of([2, 9, 4].map(GroupId).into_iter(), &[]));
        assert_eq!(catalog.sets(), [1, 3, 8]);
        assert!(catalog.group_of(FIRST_SHARD_SET + SHARDS_MAX).is_err());
    }
}
