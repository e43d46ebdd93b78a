//! `setval`: new sequence positions are written after the statement has run and before its client gets
//! the result. As with `nextval`, the write is not part of any transaction.
//!
//! The write needs a shared lock on each sequence's schema key, or a move or a restart could leave it behind. The
//! session's transaction takes those locks first, since it may hold them already, and so that its deadlocks are found.

use phantom_base::{Error, GroupId, Map, Result, mutant, sqlstate};
use phantom_catalog::{CatalogSnapshot, Position};
use phantom_distsql::{Caller, Request};
use phantom_gateway::{FlowEvent, Transaction};
use phantom_leader::catalog::{number_key, schema_value};
use phantom_leader::is_stale_schema;
use phantom_leader::work::{Expected, Level, RowPut, Work};
use phantom_mvcc::key::{RelationId, group_of_set};

use super::decisions::rows::put;
use super::plans::Awaited;
use super::state::Stage;
use super::{SessionId, Sessions, TxnServices};
use crate::pg::Outcome;

/// The limit on how often the positions are sent again after schema changes.
const ATTEMPTS_MAX: u32 = 8;

/// The writes of a statement that has ended.
pub struct SetvalWrites {
    /// The statement's outcome.
    end: Outcome,
    /// The last value and `is_called` that each sequence was given, by OID.
    sets: Map<u32, (i64, bool)>,
    /// Whether the session's transaction holds the locks.
    is_locked: bool,
    attempts: u32,
}

/// Starts to write the positions of the sequences that a session's statement has set.
pub(super) fn begin(sessions: &mut Sessions, services: &mut TxnServices<'_>, id: SessionId) {
    let running = sessions.live.running_mut(id).expect("a statement is running");
    let Stage::Ended(end) = running.stage.take() else {
        unreachable!("sequences are set after their statement has ended")
    };
    let mut sets = Map::new();
    for (oid, value, is_called) in std::mem::take(&mut running.sets) {
        sessions.sequence_values.forget(oid);
        sets.insert(oid, (value, is_called));
    }
    send(sessions, services, id, SetvalWrites { end, sets, is_locked: false, attempts: 1 });
}

/// Takes the answer to the request for the locks, or to the write.
pub(super) fn on_answer(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    event: FlowEvent,
) {
    let running = sessions.live.running_mut(id).expect("a statement is running");
    let Stage::SettingSequences(mut setting) = running.stage.take() else {
        unreachable!("the caller matched the stage")
    };
    match event {
        FlowEvent::Spanned(_) => {
            send(sessions, services, id, SetvalWrites { is_locked: true, ..*setting });
        }
        FlowEvent::Failed(error) if is_stale_schema(&error) && setting.attempts < ATTEMPTS_MAX => {
            setting.attempts += 1;
            running.stage = Stage::FindingSequences(setting);
            sessions.wait_for_catalog(id, Awaited::Sequences);
        }
        FlowEvent::Failed(error) => sessions.fail_running(services, id, error),
        FlowEvent::Finished(..) => {
            running.stage = Stage::Ended(setting.end);
            sessions.hand_over(services, id);
        }
        _ => running.stage = Stage::SettingSequences(setting),
    }
}

/// Tries again with the newest catalog, unless the statement was cancelled meanwhile.
pub(super) fn on_catalog(sessions: &mut Sessions, services: &mut TxnServices<'_>, id: SessionId) {
    let running = sessions
        .live
        .running_mut(id)
        .filter(|running| matches!(running.stage, Stage::FindingSequences(_)));
    if let Some(Stage::FindingSequences(setting)) = running.map(|running| running.stage.take()) {
        send(sessions, services, id, *setting);
    }
}

fn send(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    setting: SetvalWrites,
) {
    let session = &mut sessions.live[id];
    let needs_locks = !setting.is_locked && !mutant!("setval_passes_a_move");
    let transaction = needs_locks.then(|| {
        session.begin_implicit_transaction(services);
        Transaction {
            level: Level::ReadCommitted,
            read_ts: None,
            ..session.transaction(services).state().clone()
        }
    });

    let groups = match puts(&sessions.catalogs.of(session), &setting) {
        Ok(groups) => groups,
        Err(error) => return sessions.fail_running(services, id, error),
    };
    let requests = groups.into_iter().map(|(group, Puts { locks, positions })| {
        (group, Work::WriteRows(if needs_locks { locks } else { positions }))
    });
    let requests = requests.collect();

    let lock_timeout_ms = session.pg.settings().lock_timeout_ms();
    let caller = Caller {
        transaction,
        pid: session.pg.identity().pid,
        held: session.held(),
        lock_timeout_ms,
    };
    session.submit_job(
        services,
        Request::Each(caller, requests),
        Stage::SettingSequences(Box::new(setting)),
    );
}

/// The puts for the sequences of one group.
#[derive(Default)]
struct Puts {
    locks: Vec<RowPut>,
    positions: Vec<RowPut>,
}

fn puts(catalog: &CatalogSnapshot, setting: &SetvalWrites) -> Result<Map<GroupId, Puts>> {
    let mut groups: Map<GroupId, Puts> = Map::new();
    for (&oid, &(value, is_called)) in &setting.sets {
        let Some(table) = catalog.table_by_oid(oid).filter(|table| table.sequence.is_some()) else {
            return Err(Error::new(
                sqlstate::UNDEFINED_TABLE,
                format!("could not open relation with OID {oid}"),
            ));
        };
        let position = if is_called { Position::After(value) } else { Position::Before(value) };

        let set = table.sets().first();
        let Puts { locks, positions } = groups.entry(group_of_set(set)).or_default();
        locks.push(put(
            RelationId::schema(set),
            number_key(oid),
            None,
            Expected::Held(schema_value(oid, table.version)),
        ));
        positions.push(put(
            RelationId::sequences(set),
            number_key(table.storage_id),
            Some(position.encode()),
            Expected::Anything,
        ));
    }
    Ok(groups)
}
