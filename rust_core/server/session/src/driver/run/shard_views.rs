//! Supplies Citus's live relations to a query that runs on this node.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_executor::FragmentInput;
use phantom_functions::catalog::built_in_view;
use phantom_leader::catalog::Catalog;
use phantom_pg_catalog::shards::{Cluster, is_live};
use phantom_statement::Planned;
use phantom_types::EncodedRows;

use crate::driver::{SessionId, Sessions, TxnServices};
use crate::health::Profile;

/// The cluster's state for one query. A worker builds the rows, since sizes may need the disk.
pub(super) struct ShardViews {
    tables: Arc<CatalogSnapshot>,
    sizes: Catalog,
    profile: Arc<Profile>,
    leaders: Map<u32, u32>,
    call_result: Vec<(u32, EncodedRows)>,
}

impl Sessions {
    /// Captures the cluster's state, or returns `None` if the query reads no such relation.
    pub(super) fn shard_views(
        &mut self,
        services: &TxnServices<'_>,
        id: SessionId,
        planned: &Planned,
    ) -> Option<ShardViews> {
        planned.tables.iter().find(|table| is_live(table.oid))?;
        let session = &mut self.live[id];
        let tables = self.catalogs.of(session);
        let leader = |set| Some((set, services.leaders.leader(self.catalog.group_of(set).ok()?).0));
        let sets: Set<u32> = tables.tables().flat_map(|table| table.sets()).collect();
        let leaders = sets.into_iter().filter_map(leader).collect();
        let call_result = session.running.as_ref()?.call_result.clone().unwrap_or_default();
        let (sizes, profile) = (self.catalog.clone(), Arc::clone(&self.profile));
        Some(ShardViews { tables, sizes, profile, leaders, call_result })
    }
}

impl ShardViews {
    /// Gives a query the rows of those relations that it reads.
    pub(super) fn supply(&self, input: &mut FragmentInput) -> Result<()> {
        let cluster = Cluster {
            catalog: &self.tables,
            nodes: &self.profile.members,
            shardless: &self.profile.shardless,
            copies: &self.profile.copies,
            leaders: &self.leaders,
            size_bytes: &|table: &Table, set| self.sizes.shard_bytes(table, set),
        };
        let names = &mut Arc::make_mut(&mut input.eval.format).names;
        for table in input.tables.iter().filter(|table| is_live(table.oid)) {
            let rows = match self.call_result.iter().find(|(oid, _)| *oid == table.oid) {
                Some((_, rows)) => Arc::clone(rows),
                None => cluster.rows(table.oid)?,
            };
            *names = std::mem::replace(names, built_in_view()).with_rows(table.oid, rows);
        }
        Ok(())
    }
}
