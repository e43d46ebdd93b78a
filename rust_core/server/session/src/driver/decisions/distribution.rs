//! Resolves a call of `create_distributed_table` or a sibling just before it is decided, with the newest catalog.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::CatalogSnapshot;
use phantom_mvcc::key::RelationId;
use phantom_statement::schema::{CallContext, SchemaChange};

use super::backfill::FillPolicy;
use super::colocation::splits_name;
use crate::driver::TxnServices;
use crate::driver::catalogs::SessionCatalogs;
use crate::driver::state::Session;
use crate::pg::note_call;

impl Session {
    /// Resolves the session's change if it is such a call, and gives the session the call's steps.
    ///
    /// # Errors
    /// For bad arguments.
    pub(super) fn resolve_call(
        &mut self,
        services: &TxnServices<'_>,
        catalogs: &SessionCatalogs,
        change: &SchemaChange,
        catalog: &CatalogSnapshot,
    ) -> Result<Option<SchemaChange>> {
        let SchemaChange::Distribution(call) = change else { return Ok(None) };
        if change.is_split() {
            check_first_write(self, change, catalog)?;
        }
        let cluster = catalogs.of_cluster(self);
        let filling = FillPolicy::of(&catalogs.applied, services, self);
        let running = self.running.as_ref().expect("a statement is running");
        let resolved = call.resolve(CallContext {
            parameters: &running.parameters,
            eval: &self.pg.eval(),
            shard_count: self.pg.settings().shard_count(),
            shard_copies: self.pg.settings().shard_copies(),
            catalog,
            cluster: &cluster,
            moves_online: &|tables| filling.moves_online(change, tables),
        })?;
        note_call(&mut self.pg, &resolved)?;
        Ok(Some(SchemaChange::Distribution(Box::new(resolved))))
    }
}

/// Refuses a split after other writes of its transaction. The split would not copy them, and change feeds
/// skip its commit.
fn check_first_write(
    session: &Session,
    change: &SchemaChange,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    let lock = RelationId::NAMES.key(&splits_name(catalog));
    let is_harmless = |key: &[u8]| key == lock || RelationId::is_outcome(key);
    if session
        .transaction
        .as_ref()
        .is_none_or(|transaction| transaction.has_written_only(is_harmless))
    {
        return Ok(());
    }
    if session.running.as_ref().is_some_and(|running| running.rebound > 0) {
        // The writes are the copies of its own earlier attempt, which only a rollback removes.
        return Err(phantom_executor::concurrent_update());
    }
    let message = format!("{} cannot run after a write in the same transaction", change.tag());
    Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message))
}
