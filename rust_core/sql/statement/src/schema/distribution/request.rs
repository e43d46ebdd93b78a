//! The request for shard groups, which `phantomdb/control/sharding/colocation.py` answers.

use phantom_base::Set;
use phantom_base::cbor::named::{Bytes, encode};
use phantom_catalog::{CatalogSnapshot, Sharding, Table, Term};
use phantom_types::TypeId;
use serde::Serialize;

/// Stands for the type of the distribution column in a home, which has none.
pub(super) const NO_COLUMN: TypeId = TypeId(0);

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Colocation {
    /// With other tables of the same shard count and column type.
    Default,
    /// The same, but shards that were split from that count qualify too.
    #[serde(rename = "default")]
    DefaultOrSplit,
    /// With no other table.
    #[serde(rename = "none")]
    Alone,
    /// In a group of its own, or else with the fewest other schemas and databases.
    Home,
    /// In the shards that begin at this set.
    #[serde(untagged)]
    At(u32),
    /// In the split shards of the table with this OID.
    #[serde(skip, untagged)]
    Beside(u32),
}

impl Colocation {
    /// The shards of a distributed table.
    pub fn of(table: &Table) -> Self {
        if table.is_split() { Self::Beside(table.oid) } else { Self::At(table.sets().first()) }
    }
}

type SplitFields = Vec<(u32, u32, Vec<u32>)>;

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct ShardRequest {
    count: u32,
    type_oid: u32,
    colocate_with: Colocation,
    in_use: Set<ColocationMessage>,
    /// The set of each schema and database with a home.
    homes: Vec<u32>,
    copies: u32,
    /// The splits of the shards that `colocate_with` names.
    splits: SplitFields,
    /// The split colocations that a default may choose.
    joinable: Set<ColocationMessage>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct ColocationMessage {
    first_set: u32,
    count: u32,
    type_oid: u32,
    splits: SplitFields,
}

impl ShardRequest {
    /// `cluster` is the catalog of all databases, which share the shard groups.
    pub fn new(
        count: u32,
        ty: TypeId,
        colocate_with: Colocation,
        copies: u32,
        cluster: &CatalogSnapshot,
    ) -> Self {
        let homes = cluster.homes_in_use().into_iter().map(|(_, set)| set).collect();
        let in_use = colocations(cluster).collect();
        Self {
            count,
            type_oid: ty.0,
            colocate_with,
            in_use,
            homes,
            copies,
            splits: Vec::new(),
            joinable: Set::new(),
        }
    }

    /// Adds the split shards that the request may mean. A split concerns only one database, whose catalog this is.
    pub fn with_splits(self, catalog: &CatalogSnapshot) -> Self {
        match self.colocate_with {
            Colocation::DefaultOrSplit => Self {
                joinable: colocations(catalog)
                    .filter(|colocation| !colocation.splits.is_empty())
                    .collect(),
                ..self
            },
            Colocation::Beside(oid) => {
                let other = catalog
                    .table_by_oid(oid)
                    .and_then(|table| colocation_of(table))
                    .expect("the call has found a distributed table");
                Self {
                    count: other.count,
                    colocate_with: Colocation::At(other.first_set),
                    splits: other.splits,
                    ..self
                }
            }
            _ => self,
        }
    }
}

fn colocations(catalog: &CatalogSnapshot) -> impl Iterator<Item = ColocationMessage> {
    catalog.tables_with(Term::NotLocal).filter_map(|table| colocation_of(table))
}

fn colocation_of(table: &Table) -> Option<ColocationMessage> {
    let sharding = table.sharding()?;
    let sets = sharding.map.initial_sets();
    Some(ColocationMessage {
        first_set: sets.start,
        count: sets.end - sets.start,
        type_oid: column_type(table, sharding).0,
        splits: sharding.map.split_fields(),
    })
}

/// Wraps the encoded creation of a schema or a database, so that the new object gets a home.
pub fn with_home(
    creation: Vec<u8>,
    copies: u32,
    is_optional: bool,
    cluster: &CatalogSnapshot,
) -> Vec<u8> {
    #[derive(Serialize)]
    struct Message {
        home: ShardRequest,
        creation: Bytes,
        is_optional: bool,
    }

    encode(&Message {
        home: ShardRequest::new(1, NO_COLUMN, Colocation::Home, copies, cluster),
        creation: Bytes(creation),
        is_optional,
    })
}

pub(super) fn column_type(table: &Table, sharding: &Sharding) -> TypeId {
    table.column(sharding.column).map_or(NO_COLUMN, |column| column.ty)
}
