//! The requests that logical replication makes of the control plane: the messages of replication connections, and
//! the positions of slots for a query that shows them.

use phantom_base::Result;
use phantom_base::cbor::named::Bytes;
use phantom_base::sync::Arc;
use phantom_ir::bound::Command;
use phantom_pg_catalog::{self as system, SLOT_VIEWS, ShownReplica};
use phantom_settings::Isolation;
use phantom_statement::Prepared;
use phantom_statement::cluster_calls::rows_of_view;
use phantom_types::EncodedRows;

use super::RequestBody;
use super::calls::TextRows;
use crate::driver::catalogs::SessionCatalogs;
use crate::driver::slow::{Wait, loggable_prefix};
use crate::driver::state::{PendingStatement, Procedure, Running, Session};
use crate::driver::{SessionId, Sessions, TxnServices};
use crate::pg::{Outcome, ReplicationMode};

/// The state of logical slots, as of the start of a statement.
pub struct SlotPositions {
    /// The end of the journal, which is the position of the log while there are slots.
    pub end: Option<i64>,
    /// The distance of `end` from this node's Raft position. The positions of the other nodes are shifted by
    /// it, to show them on the same scale.
    shift: i64,
    /// The rows of `SLOT_VIEWS`, each after the name of its view.
    rows: TextRows,
}

/// Sends a replication client's messages to the control plane, after a description of its session.
pub fn relay(sessions: &mut Sessions, id: SessionId, messages: Vec<(u8, Vec<u8>)>) {
    let session = &mut sessions.live[id];
    let mut changes_slot = false;
    if let [(b'Q', text)] = messages.as_slice() {
        let text = String::from_utf8_lossy(text);
        changes_slot =
            ["CREATE_", "DROP_"].iter().any(|prefix| text.trim_start().starts_with(prefix));
        session.text = loggable_prefix(&text).into();
    }
    let pg = &session.pg;
    let settings = pg.settings();
    let may_import = settings.isolation() == Isolation::RepeatableRead
        && session
            .transaction
            .as_ref()
            .is_none_or(|transaction| transaction.state().read_ts.is_none());
    let request = RequestBody::Replication {
        pid: pg.identity().pid,
        role: settings.login_role(),
        database: pg.database(),
        is_in_block: pg.is_in_block(),
        may_import_snapshot: may_import,
        has_other_encoding: settings.client_encoding().is_converted(),
        messages: messages.into_iter().map(|(kind, body)| (kind, Bytes(body))).collect(),
    };
    let bytes = request.encode();
    sessions.senders.add(id);
    if changes_slot {
        sessions.senders.note_slot_change(id, sessions.next_event);
    }
    sessions.ask(id, "replication", bytes);
}

/// Resumes a replication connection, after giving its transaction the snapshot of a new slot.
pub fn on_relayed(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    outcome: Outcome,
    snapshot: Option<&str>,
) {
    let imported = snapshot.map(|name| {
        sessions.live[id].pg.begin_implicit_transaction();
        crate::driver::transaction::import_snapshot(sessions, services, id, name)
    });
    sessions.resume(id, imported.and_then(Result::err).map_or(outcome, Outcome::Failed));
    // A command's result is reported at once, so that no cancel request can replace it.
    if sessions.live[id].pg.replication != ReplicationMode::Streaming {
        sessions.advance(services, id);
    }
}

/// Whether a statement must wait for `SlotPositions`.
pub fn lacks_positions(begun: &PendingStatement) -> bool {
    let Some(planned) = begun.statement.query() else { return false };
    // A plan that chooses partitions lists them all, and a live view cannot be joined with them.
    let reads_slots = planned.choice.is_none()
        && planned.tables.iter().any(|table| SLOT_VIEWS.contains(&table.oid));
    (planned.asks.position || reads_slots) && !begun.has_positions && begun.resumes.is_none()
}

/// Requests the slots' positions, and tells the control plane whether the journal must first cover all
/// acknowledged commits.
pub fn await_positions(
    sessions: &mut Sessions,
    services: &TxnServices<'_>,
    id: SessionId,
    begun: PendingStatement,
) {
    let timing = &mut sessions.live[id].timing;
    timing.begin(services.now, &begun.statement.text);
    timing.wait(services.now, Some(Wait::Decision));
    let database = sessions.live[id].pg.settings().other_database();
    let has_publications =
        !sessions.catalog.of_database(database).database().publications.is_empty();
    let needs_end = begun.statement.query().is_some_and(|planned| planned.asks.position);
    let running = Running::new(None, Arc::from([]), begun.is_part);
    let procedure = Procedure::SlotPositions(Box::new(begun));
    sessions.run_next(services, id, Running { procedure, ..running });
    sessions.ask(id, "positions", RequestBody::Positions { needs_end, has_publications }.encode());
}

/// Starts the statement that has waited for the slots' positions.
pub fn on_positions(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    end: Option<i64>,
    rows: TextRows,
) {
    let session = &mut sessions.live[id];
    let procedure = session.running.as_mut().map(|running| running.procedure.take());
    let Some(Procedure::SlotPositions(begun)) = procedure else { return };
    let shift = end.map_or(0, |end| end - services.leaders.position().0.cast_signed());
    session.slot_positions = Some(Box::new(SlotPositions { end, shift, rows }));
    sessions.begin(services, id, PendingStatement { has_positions: true, ..*begun });
}

/// The rows of one of `SLOT_VIEWS`: those of the other nodes, and then those of logical slots.
///
/// As in PostgreSQL, `pg_stat_replication` only names each sender unless the reader `sees_details`.
pub fn view_rows(
    session: &Session,
    view: u32,
    others: &[ShownReplica],
    sees_details: bool,
) -> Result<EncodedRows> {
    /// A row's tag, `pid`, `usesysid`, `usename` and `application_name`.
    const NAMING_FIELDS: usize = 5;

    let positions = session.slot_positions.as_deref();
    let mut others = others.to_vec();
    for position in others.iter_mut().filter_map(|replica| replica.position.as_mut()) {
        *position = (*position + positions.map_or(0, |positions| positions.shift)).max(0);
    }
    let physical = match view {
        system::REPLICATION => system::replication(&others, sees_details)?,
        system::SLOTS => system::slots(&others)?,
        _ => EncodedRows::default(),
    };
    let mut rows = positions.map_or_default(|positions| positions.rows.clone());
    if view == system::REPLICATION && !sees_details {
        rows.iter_mut()
            .flat_map(|row| row.iter_mut().skip(NAMING_FIELDS))
            .for_each(|field| *field = None);
    }
    let logical = rows_of_view(view, &rows, &session.pg.eval())?;
    Ok(physical.iter().chain(logical.iter()).cloned().collect())
}

/// Refuses a published UPDATE or DELETE of a table without a replica identity.
pub fn check_identities(
    session: &mut Session,
    catalogs: &mut SessionCatalogs,
    statement: &Prepared,
) -> Result<()> {
    let Some(planned) = statement.query() else { return Ok(()) };
    if planned.tables.iter().all(|table| table.has_replica_identity())
        || statement.step_kind().is_some()
    {
        return Ok(());
    }
    for write in planned.query.writes() {
        let action = match &write.command {
            Command::Update { .. } => 'U',
            Command::Insert(insert) if insert.update.is_some() => 'U',
            Command::Delete => 'D',
            _ => continue,
        };
        if let Some(target) = planned.tables.get(usize::from(write.target)) {
            catalogs.of(session).check_replica_identity(target, &planned.tables, action)?;
        }
    }
    Ok(())
}
