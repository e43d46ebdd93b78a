//! The request for shard groups, which `phantomdb/control/sharding/colocation.py` answers.

use phantom_base::Set;
use phantom_query::catalog::{CatalogSnapshot, Sharding, Table, Term};
use phantom_types::TypeId;
use serde::Serialize;

use crate::schema::message::{Bytes, encode};

/// Stands for the type of the distribution column in a home, which has none.
pub(super) const NO_COLUMN: TypeId = TypeId(0);

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Colocation {
    /// With other tables of the same shard count and column type.
    Default,
    /// With no other table.
    #[serde(rename = "none")]
    Alone,
    /// In a group of its own, or else with the fewest other schemas and databases.
    Home,
    /// In the shards that begin at this set.
    #[serde(untagged)]
    At(u32),
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct ShardRequest {
    count: u32,
    type_oid: u32,
    colocate_with: Colocation,
    in_use: Set<ColocationMessage>,
    /// The set of each schema and database with a home.
    homes: Vec<u32>,
    copies: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct ColocationMessage {
    first_set: u32,
    count: u32,
    type_oid: u32,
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
        let in_use = cluster.tables_with(Term::NotLocal).filter_map(|table| {
            let sharding = table.sharding()?;
            Some(ColocationMessage {
                first_set: sharding.first_set,
                count: sharding.count,
                type_oid: column_type(table, sharding).0,
            })
        });
        let homes = cluster.homes().map(|(_, set)| set).collect();
        Self { count, type_oid: ty.0, colocate_with, in_use: in_use.collect(), homes, copies }
    }
}

/// Wraps the encoded creation of a schema or a database, so that the new object gets a home.
pub fn with_home(creation: Vec<u8>, copies: u32, cluster: &CatalogSnapshot) -> Vec<u8> {
    #[derive(Serialize)]
    struct Message {
        home: ShardRequest,
        creation: Bytes,
    }

    encode(&Message {
        home: ShardRequest::new(1, NO_COLUMN, Colocation::Home, copies, cluster),
        creation: Bytes(creation),
    })
}

pub(super) fn column_type(table: &Table, sharding: &Sharding) -> TypeId {
    table.column(sharding.column).map_or(NO_COLUMN, |it| it.ty)
}
