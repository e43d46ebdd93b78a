//! Delays the reply to a commit that created `hnsw` indexes, until this node's replicas have built them.
//!
//! The change has committed by then, so a cancellation or a timeout only ends the wait.

use phantom_query::catalog::CatalogSnapshot;
use phantom_txn::catalog::OwnObjects;

use super::super::progress::of_vector_build;
use super::super::{SessionId, Sessions, TxnServices};

/// A committed change that waits for indexes.
pub struct BuildWait {
    session: SessionId,
    /// The number of its running statement.
    number: u64,
    /// The storage ids of the indexes.
    indexes: Vec<u32>,
}

/// The storage ids of the `hnsw` indexes that a change creates or moves.
pub(super) fn new_indexes(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Vec<u32> {
    let mut new = Vec::new();
    for table in objects.iter().filter_map(|(_, object)| object.as_ref()?.table()) {
        let old = catalog.table_by_oid(table.oid).map_or(&[][..], |old| &old.indexes);
        let ids =
            table.indexes.iter().filter(|it| it.method.hnsw().is_some()).map(|it| it.storage_id);
        new.extend(ids.filter(|id| old.iter().all(|old| old.storage_id != *id)));
    }
    new
}

impl Sessions {
    /// Completes a committed schema change that this node has applied, or has it wait for its indexes.
    pub(in crate::session) fn end_commit(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let Some(session) = self.live.get_mut(&id) else { return };
        let indexes = std::mem::take(&mut session.new_indexes);
        match session.running.as_mut().filter(|_| !indexes.is_empty()) {
            Some(running) => {
                running.progress =
                    of_vector_build(indexes[0], &self.catalog.snapshot()).map(Box::new);
                self.build_waits.push(BuildWait { session: id, number: running.number, indexes });
            }
            None => self.end_build(services, id),
        }
    }

    /// Whether any session waits for an index.
    pub fn awaits_builds(&self) -> bool {
        !self.build_waits.is_empty()
    }

    /// Takes the sessions whose indexes are built. The caller passes each to `end_build`.
    pub fn take_built(&mut self, is_built: impl Fn(u32) -> bool) -> Vec<SessionId> {
        let mut built = Vec::new();
        self.build_waits.retain(|wait| {
            let running = self.live.get(&wait.session).and_then(|session| session.running.as_ref());
            let is_waiting = running.is_some_and(|running| running.number == wait.number);
            let is_done = is_waiting && wait.indexes.iter().all(|index| is_built(*index));
            built.extend(is_done.then_some(wait.session));
            is_waiting && !is_done
        });
        built
    }

    /// Answers a session whose schema change has committed.
    pub fn end_build(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        self.on_commit_applied(services, id);
    }
}
