//! Resolves a call of `create_distributed_table` or a sibling just before it is decided, with the newest catalog.

use phantom_base::Result;
use phantom_query::catalog::CatalogSnapshot;
use phantom_replication::features::SHARDS;
use phantom_replication::require_features;
use phantom_sql::schema::{CallContext, SchemaChange};

use super::backfill::Filling;
use crate::session::{SessionId, Sessions, TxnServices};

impl Sessions {
    /// Resolves a session's change if it is such a call, and gives the session the call's steps.
    ///
    /// # Errors
    /// For bad arguments, and while some member's release does not support shards.
    pub(super) fn resolve_call(
        &mut self,
        services: &TxnServices<'_>,
        id: SessionId,
        change: &SchemaChange,
        catalog: &CatalogSnapshot,
    ) -> Result<Option<SchemaChange>> {
        let SchemaChange::Distribution(call) = change else { return Ok(None) };
        // The control plane allocates shard groups before any descriptor is written.
        require_features(SHARDS, services.leaders.common_features())
            .map_err(|refused| refused.to_client_error())?;
        let cluster = self.catalog_of_cluster(id);
        let session = self.live.get_mut(&id).expect("the session is live");
        let filling = Filling::of(&self.catalog, services, session);
        let running = session.running.as_ref().expect("a statement is running");
        let resolved = call.resolve(CallContext {
            parameters: &running.parameters,
            eval: &session.pg.eval(),
            shard_count: session.pg.settings().shard_count(),
            shard_copies: session.pg.settings().shard_copies(),
            catalog,
            cluster: &cluster,
            moves_online: &|tables| filling.moves_online(change, tables),
        })?;
        Ok(Some(SchemaChange::Distribution(Box::new(resolved))))
    }
}
