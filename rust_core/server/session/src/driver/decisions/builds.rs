//! Delays the reply to a commit that created `hnsw` indexes, until this node's replicas have built them.
//!
//! The change has committed by then, so a cancellation or a timeout only ends the wait.

use phantom_catalog::CatalogSnapshot;
use phantom_leader::catalog::OwnObjects;

use super::super::progress::of_vector_build;
use super::super::{SessionId, Sessions, TxnServices};

/// A committed change that waits for indexes.
pub struct BuildWait {
    /// The session that waits.
    pub session: SessionId,
    /// The number of its running statement.
    number: u64,
    /// The storage ids of the indexes.
    pub indexes: Vec<u32>,
}

/// The storage ids of the `hnsw` indexes that a change creates or moves.
pub(super) fn new_indexes(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Vec<u32> {
    let mut new = Vec::new();
    for table in objects.iter().filter_map(|(_, object)| object.as_ref()?.table()) {
        let old = catalog
            .table_by_oid(table.oid)
            .filter(|old| old.shares_storage_with(table))
            .map_or(&[][..], |old| &old.indexes);
        let ids = table
            .indexes
            .iter()
            .filter(|index| index.method.hnsw().is_some())
            .map(|index| index.storage_id);
        new.extend(ids.filter(|id| old.iter().all(|old| old.storage_id != *id)));
    }
    new
}

impl Sessions {
    /// Completes a committed schema change that this node has applied, or has it wait for its indexes.
    pub(in crate::driver) fn end_commit(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let Some(session) = self.live.get_mut(id) else { return };
        let indexes = std::mem::take(&mut session.new_indexes);
        match session.running.as_mut().filter(|_| !indexes.is_empty()) {
            Some(running) => {
                running.progress =
                    of_vector_build(indexes[0], &self.catalog.snapshot()).map(Box::new);
                self.build_waits.push(BuildWait { session: id, number: running.number, indexes });
            }
            None => self.on_commit_applied(services, id),
        }
    }

    /// Takes the new waits. The caller passes each to `on_built` once its indexes are built.
    pub fn take_build_waits(&mut self) -> Vec<BuildWait> {
        std::mem::take(&mut self.build_waits)
    }

    /// Answers a session whose indexes are built, unless it has stopped waiting.
    pub fn on_built(&mut self, services: &mut TxnServices<'_>, wait: &BuildWait) {
        let running = self.live.running(wait.session);
        if running.is_some_and(|running| running.number == wait.number) {
            self.on_commit_applied(services, wait.session);
        }
    }
}
