//! COMMIT: finds the groups that must take part, and commits with one entry or across groups.

use phantom_base::cbor;
use phantom_base::sync::Arc;
use phantom_base::{GroupId, Result, Set, Timestamp};
use phantom_catalog::CatalogSnapshot;
use phantom_gateway::commit::Commit;
use phantom_gateway::{Gateway, Input, Owner, Start};
use phantom_groups::entry::BoundTable;
use phantom_leader::lost_registration;
use phantom_leader::work::{Level, Prepare, SessionLocks, ShardWork, Work};
use phantom_mvcc::key::RelationId;

use super::Transaction;
use crate::driver::catalogs::SessionCatalogs;
use crate::driver::decisions::change::Change;
use crate::driver::internal_requests::messages;
use crate::driver::slow::Wait;
use crate::driver::state::{AfterFlush, Procedure, Running, Session, Stage};
use crate::driver::{SessionId, Sessions, TxnServices};
use crate::pg::Outcome;

impl Transaction {
    /// The groups where the transaction has written or locked. If there are any, also the groups
    /// that must check its serializable reads or its session's advisory locks.
    pub(super) fn participants(
        &self,
        gateway: &Gateway,
        held: Option<SessionLocks>,
    ) -> Vec<GroupId> {
        let groups = self.state.groups.iter();
        let locked = groups.filter(|(_, written)| written.has_rows() || written.grant.is_some());
        let mut all: Set<GroupId> = locked.map(|(group, _)| *group).collect();
        if !all.is_empty() && self.state.level == Level::Serializable {
            all.extend(gateway.registered_groups(self.id()));
        }
        if !all.is_empty() {
            all.extend(held.map(|locks| locks.group));
        }
        all.into_iter().collect()
    }

    /// A group that needs a flush before it can prepare: one with a very large row, or one that must verify the
    /// session's advisory locks but has not registered the transaction.
    pub(super) fn group_to_flush(
        &self,
        gateway: &Gateway,
        held: Option<SessionLocks>,
    ) -> Option<GroupId> {
        let unvisited =
            held.map(|locks| locks.group).filter(|group| !gateway.has_visited(self.id(), *group));
        self.group_with_large_row().or(unvisited)
    }

    /// Adds the row from which the decoder of publications learns that a rewrite has changed no values.
    fn list_modified_tables(&mut self, catalog: &CatalogSnapshot) {
        let database = catalog.database();
        let (name, columns) = messages::key_of(self.id());
        let written =
            self.state.groups.get_mut(&GroupId::ROWS).filter(|written| written.has_rows());
        if let Some(written) = written.filter(|_| !database.publications.is_empty()) {
            let oids: Vec<u32> = self.modified.iter().copied().collect();
            let mut row = Vec::new();
            cbor::append((name, database.oid, oids), &mut row);
            // No other transaction has this key, so it needs no lock.
            let key = messages::RELATION.key(&columns);
            Arc::make_mut(&mut written.overlay).write(key, Some(row.into()), Timestamp::MIN);
        }
    }

    /// The request that ends the transaction in a group.
    fn last_request(&self, session: &Session, group: GroupId, work: Work) -> Start {
        let mut part = self.state.last_part(group);
        part.unlocked_reads = self.read_checks.get(&group).cloned();
        Start { part: Some(part), ..session.request(group, work) }
    }

    /// Adds the marks by which overlapping readers notice its exclusive locks.
    pub(super) fn add_marks(&mut self, committed: &CatalogSnapshot) {
        if !self.has_written() {
            return;
        }
        super::key_changes::add_marks(self);
        super::holders::add_marks(self, committed);
    }

    /// A Prepare request for each participant; `None` if one of them has not registered the transaction.
    pub(super) fn prepares(
        &self,
        session: &Session,
        gateway: &Gateway,
        participants: &[GroupId],
        is_held: bool,
    ) -> Option<Vec<Start>> {
        let request = |group: &GroupId| {
            let prepare = Prepare {
                tables: self.tables_in(*group),
                participants: participants.to_vec(),
                receipt: gateway.receipt(self.id(), *group)?,
                is_held,
            };
            let work = Work::Shard(ShardWork::Prepare(Box::new(prepare)));
            Some(self.last_request(session, *group, work))
        };
        participants.iter().map(request).collect()
    }

    fn tables_in(&self, group: GroupId) -> Vec<BoundTable> {
        self.tables
            .iter()
            .filter(|(table_group, _)| *table_group == group)
            .map(|(_, table)| *table)
            .collect()
    }
}

/// Refuses the commit of writes that publications cannot send because of its schema changes.
fn check_published_writes(catalogs: &mut SessionCatalogs, session: &mut Session) -> Result<()> {
    if session
        .transaction
        .as_ref()
        .is_none_or(|transaction| !transaction.changes_catalog || transaction.modified.is_empty())
    {
        return Ok(());
    }
    let committed = catalogs.applied.of_database(session.pg.settings().other_database());
    let with_changes = catalogs.of(session);
    let oids = session.transaction.iter().flat_map(|transaction| &transaction.modified);
    oids.filter_map(|oid| committed.table_by_oid(*oid))
        .try_for_each(|table| with_changes.check_published_writes(table))
}

/// A group whose checks need a request before the commit, because it takes no part in the commit or must wait
/// for a lock.
pub(super) fn group_to_check(
    sessions: &mut Sessions,
    services: &TxnServices<'_>,
    id: SessionId,
) -> Result<Option<GroupId>> {
    let session = &mut sessions.live[id];
    let held = session.held();
    let with_changes = session
        .transaction
        .as_ref()
        .is_some_and(|transaction| transaction.changes_catalog)
        .then(|| sessions.catalogs.of(session));
    let committed = sessions.catalogs.committed(session);
    let Some(transaction) = &mut session.transaction else { return Ok(None) };
    let uses = std::mem::take(&mut session.unlocked);
    if !uses.is_empty() && !transaction.has_written_only(RelationId::is_outcome) {
        let participants = transaction.participants(services.gateway, held);
        transaction.read_checks =
            uses.into_checks(&participants, &committed, with_changes.as_deref())?;
    }
    super::key_changes::add_checks(transaction, &committed);
    super::holders::add_locks(transaction, &committed, with_changes.as_deref());
    if transaction.read_checks.is_empty() {
        return Ok(None);
    }

    let participants = transaction.participants(services.gateway, held);
    let early = transaction
        .read_checks
        .iter()
        .find(|(group, checks)| !participants.contains(group) || !checks.closed.is_empty());
    Ok(early.map(|(group, _)| *group))
}

impl Sessions {
    /// Commits a session's transaction. A transaction that has written and locked nothing just
    /// ends.
    pub(in crate::driver) fn commit(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let done = Outcome::Done { rows: 0, notices: Vec::new() };
        self.live[id].paused.clear(services, id);
        match group_to_check(self, services, id) {
            Ok(None) => {}
            Ok(Some(group)) => return self.flush(services, id, group, AfterFlush::Commit),
            Err(error) => return self.resume(id, Outcome::Failed(error)),
        }
        let session = &mut self.live[id];
        if let Some(transaction) = &session.transaction
            && let Some(group) = transaction.group_to_flush(services.gateway, session.held())
            && transaction.participants(services.gateway, session.held()).len() > 1
        {
            return self.flush(services, id, group, AfterFlush::Commit);
        }
        let publishable = check_published_writes(&mut self.catalogs, session);
        let Some(mut transaction) = session.take_transaction(&self.catalog) else {
            return self.resume(id, done);
        };
        transaction.leave_unused_keys();
        let committed = self.catalogs.committed(session);
        transaction.add_marks(&committed);
        if transaction.changes_catalog {
            transaction.list_modified_tables(&committed);
        }

        // Find the participants, and end the transaction in all other groups.
        let (txn, held) = (transaction.id(), session.held());
        let participants = transaction.participants(services.gateway, held);
        session.end_outside(services, &transaction, &participants);
        if participants.is_empty() {
            // A check has run as a statement.
            if !transaction.checked_groups.is_empty() {
                return self.end_running(services, id, done);
            }
            return self.resume(id, done);
        }

        // The commit runs as the session's next statement.
        if self.metrics.is_tracked(session) {
            session.timing.track_commit();
        }
        let procedure = if transaction.changes_catalog {
            Procedure::SchemaChange(Box::new(Change::committing()))
        } else {
            Procedure::Plain
        };
        let running = Running {
            stage: Stage::Submitted,
            procedure,
            ..Running::new(None, Arc::from([]), true)
        };
        let owner = Owner::Session(id, self.run_next(services, id, running));
        if let Err(error) = publishable {
            services.send(Input::End(txn));
            return self.fail_running(services, id, error);
        }
        let memory = std::mem::take(&mut transaction.memory);
        let session = &mut self.live[id];
        session.timing.wait(services.now, Some(Wait::Leader));

        // A single participant commits in one phase.
        if let [group] = participants[..] {
            let running = session.running.as_mut();
            running.expect("a statement is running").output.memory = memory;
            let work = Work::Commit(transaction.tables_in(group));
            return services.send(Input::Start(transaction.last_request(session, group, work)));
        }

        // Several participants each get a Prepare request.
        let Some(prepares) = transaction.prepares(session, services.gateway, &participants, false)
        else {
            services.send(Input::End(txn));
            return self.fail_running(services, id, lost_registration());
        };
        // The session's next transaction must not find its own advisory locks in a prepared part.
        let is_strict = transaction.changes_catalog || held.is_some();
        let context = phantom_gateway::Context { leaders: services.leaders, now: services.now };
        let commit = Commit { client: owner, txn, prepares, is_strict, memory };
        services.commits.begin(commit, services.gateway, context);
    }
}
