//! Views of sessions and locks, and signals between sessions: `pg_stat_activity`, `pg_cancel_backend` and the
//! like.
//!
//! The sessions of all nodes are listed. A pid identifies its session's node, so a signal to a session of
//! another node is forwarded there.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set};
use phantom_catalog::system::{LOCKS, numbers};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_functions::catalog::built_in_view;
use phantom_leader::catalog::{name_key, number_key};
use phantom_leader::work::ListedLock;
use phantom_mvcc::Mode;
use phantom_mvcc::key::RelationId;
use phantom_pg_catalog::{self as system, LockedObject, ShownLock};
use phantom_statement::internal_requests::AdvisoryKey;
use phantom_statement::{Fact, Planned};
use phantom_types::{EvalContext, SignalTargets, VolatileState};

use crate::driver::cancel::cancel_for_user;
use crate::driver::decisions::replication::view_rows;
use crate::driver::session_poll::{CountedSession, PollScope, READ_ALL_STATS, SessionPoll};
use crate::driver::state::Session;
use crate::driver::{SessionId, Sessions, TxnServices, deferred_termination, progress};
use crate::health::time_of;

/// The OID of the role `pg_signal_backend`.
const SIGNAL_BACKEND: u32 = 4200;
/// Bits of a transaction number that distinguish one node's transactions within a millisecond.
const NUMBER_BITS: u32 = 16;
/// Bits of a transaction number that identify the node.
const NODE_BITS: u32 = 5;

/// PostgreSQL's names for locks, from the lowest mode to the highest.
const ADVISORY_MODES: [&str; 4] = ["ShareLock", "ShareLock", "ExclusiveLock", "ExclusiveLock"];
const RELATION_MODES: [&str; 4] =
    ["AccessShareLock", "RowExclusiveLock", "ShareRowExclusiveLock", "AccessExclusiveLock"];
const ROW_MODES: [&str; 4] =
    ["AccessShareLock", "RowShareLock", "ExclusiveLock", "AccessExclusiveLock"];

impl Session {
    /// The value of `phantom.activity_scope`.
    pub(in crate::driver) fn activity_scope(&self) -> PollScope {
        if self.pg.settings().lists_only_own_node() { PollScope::Node } else { PollScope::Cluster }
    }

    /// Whether its transaction has written, or a statement has asked for its number.
    pub(in crate::driver) fn has_transaction_number(&self) -> bool {
        self.transaction
            .as_ref()
            .is_some_and(|transaction| transaction.is_numbered || transaction.has_written())
    }

    /// A unique number for the statement's transaction, or for the statement itself in autocommit.
    pub(in crate::driver) fn transaction_number(
        &mut self,
        services: &mut TxnServices<'_>,
        is_part: bool,
    ) -> i64 {
        let txn = if is_part {
            let transaction = self.transaction(services);
            transaction.is_numbered = true;
            transaction.id()
        } else {
            services.gateway.next_txn(services.leaders)
        };
        let word = |bytes: &[u8]| bytes.iter().fold(0, |all, byte| all << 8 | u64::from(*byte));
        let (begin, rest) = txn.split_at(8);
        let (node, number) = rest.split_at(4);
        let ms = phantom_base::Timestamp(word(begin)).ms();
        let node = word(node) & ((1 << NODE_BITS) - 1);
        let number = word(number) & ((1 << NUMBER_BITS) - 1);
        (ms << (NODE_BITS + NUMBER_BITS) | node << NUMBER_BITS | number).cast_signed()
    }
}

impl Sessions {
    /// The evaluation context of a query that runs on this node, with the rows of the live system views it
    /// reads. The poll has the sessions if the query has a `poll_scope`.
    ///
    /// # Errors
    /// `54000` for data that does not fit in a row.
    pub(in crate::driver) fn eval_here(
        &mut self,
        id: SessionId,
        planned: &Planned,
        poll: &SessionPoll,
    ) -> Result<EvalContext> {
        let targets = planned.signals_sessions.then(|| signal_targets(self, id, poll));
        let session = &mut self.live[id];
        let catalog = self.catalogs.of(session);
        let reader_role = || session.pg.settings().role_oid();
        let is_open = |other: &CountedSession| other.is_open_to(reader_role(), &catalog);

        // Supply the rows of the system views that show this node's live state.
        let mut eval = session.pg.eval();
        let format = Arc::make_mut(&mut eval.format);
        let mut names = std::mem::replace(&mut format.names, built_in_view())
            .with_sizes(Arc::clone(&self.sizes));
        let internal_requests =
            session.running.as_ref().and_then(|running| running.procedure.internal_requests());
        let locks = internal_requests
            .and_then(|internal_requests| internal_requests.lock_listing.as_deref())
            .unwrap_or_default();
        if planned.tables.iter().any(|table| table.oid == LOCKS) {
            let shown = shown_locks(&self.catalog.snapshot(), locks);
            names = names.with_rows(LOCKS, system::locks(&shown)?);
        }
        if planned.tables.iter().any(|table| table.oid == system::ACTIVITY) {
            let shown = poll.sessions.iter().map(|other| other.activity(is_open(other)));
            // The reader itself is running.
            let reader_pid = session.pg.identity().pid;
            let shown = shown.map(|row| system::Activity {
                waits: row.waits.filter(|_| row.pid != reader_pid),
                ..row
            });
            names = names.with_rows(system::ACTIVITY, system::activity(&catalog, shown)?);
        }
        let others = if self.is_standby { &[] } else { self.profile.others.as_slice() };
        for table in &planned.tables {
            let rows = match table.oid {
                view if system::SLOT_VIEWS.contains(&view) => view_rows(
                    session,
                    view,
                    others,
                    catalog.acts_for(reader_role(), READ_ALL_STATS),
                )?,
                system::DATABASES => system::databases(&catalog, &poll.usage(), self.started)?,
                system::GSSAPI => system::gssapi(
                    poll.sessions.iter().filter(|other| is_open(other)).map(|other| other.pid),
                )?,
                system::SSL => {
                    let open = poll.sessions.iter().filter(|other| is_open(other));
                    system::ssl(open.filter_map(CountedSession::encryption))?
                }
                system::NOTIFICATION_QUEUES => poll.notification_queues()?,
                system::CURSORS => crate::pg::cursor_rows(&session.pg)?,
                system::PREPARED_STATEMENTS => crate::pg::statement_rows(&session.pg)?,
                system::ARCHIVER | system::BACKGROUND_WRITER => {
                    system::idle_process(table.oid, self.started)?
                }
                view if system::progress::VIEWS.contains(&view) => {
                    let all = progress::operations(&poll.sessions, reader_role(), &catalog);
                    system::progress::rows(view, &catalog, &all)?
                }
                _ => continue,
            };
            names = names.with_rows(table.oid, rows);
        }
        format.names = names;

        let reach =
            targets.map(|targets| Arc::new(SignalTargets { blocking: blocking(locks), ..targets }));
        if let Some(running) = &mut session.running {
            running.signal_targets.clone_from(&reach);
        }
        let volatile_state =
            VolatileState::seeded_from(&mut self.random).with_cluster_time(self.clock_ms);
        eval.volatile_state =
            volatile_state.with_clock(self.clock.clone()).with_signal_targets(reach);
        Ok(eval)
    }

    /// The value of a fact about the session or node that a statement requests.
    pub(in crate::driver) fn fact(
        &self,
        services: &TxnServices<'_>,
        id: SessionId,
        fact: Fact,
    ) -> String {
        let session = &self.live[id];
        let client = || session.from.parse::<std::net::SocketAddr>().ok();
        let address = |endpoint: Option<std::net::SocketAddr>| {
            endpoint.map_or_default(|socket| socket.ip().to_canonical().to_string())
        };
        let port = |endpoint: Option<std::net::SocketAddr>| {
            endpoint.map_or_default(|socket| socket.port().to_string())
        };
        let number: i64 = match fact {
            Fact::Encoding => return session.pg.settings().client_encoding().name().to_owned(),
            Fact::Query => return session.pg.command.as_deref().unwrap_or_default().to_owned(),
            Fact::ClientAddress => return address(client()),
            Fact::ClientPort => return port(client()),
            Fact::ServerAddress => return address(session.transport.local_address),
            Fact::ServerPort => return port(session.transport.local_address),
            Fact::Pid => self.live.get(id).map_or(0, |session| session.pg.identity().pid.into()),
            Fact::TriggerDepth => self
                .live
                .get(id)
                .map_or(0, |session| session.pg.trigger_depth().cast_signed() as i64),
            Fact::Start => self.started.unwrap_or(services.wall_us),
            Fact::Token => self.live.get(id).map_or(0, |session| session.seen().0.cast_signed()),
            Fact::IsStandby => session.pg.settings().presents_standby(self.is_standby).into(),
            Fact::Position => {
                let journal_end =
                    self.live.get(id).and_then(|session| session.slot_positions.as_ref()?.end);
                journal_end.unwrap_or_else(|| services.leaders.position().0.cast_signed())
            }
            Fact::LastCommit => time_of(services.leaders.position().1).unwrap_or(0),
            Fact::Transaction | Fact::AssignedTransaction => {
                unreachable!("the transaction ID is handled earlier")
            }
        };
        number.to_string()
    }

    /// Cancels the statement of this front's session with that pid, or terminates the session if `ends`.
    pub(in crate::driver) fn signal(
        &mut self,
        services: &mut TxnServices<'_>,
        pid: u32,
        ends: bool,
    ) {
        let Some(id) = self.live.id_of_pid(pid) else { return };
        if ends {
            deferred_termination::request(self, services, id);
        } else {
            cancel_for_user(self, services, id);
        }
    }
}

/// The sessions that a session may signal, without their lock waits.
///
/// Unless the poll is complete, any pid of another node counts as a session. Only a superuser may signal a
/// session that the poll lacks.
pub(in crate::driver) fn signal_targets(
    sessions: &mut Sessions,
    id: SessionId,
    poll: &SessionPoll,
) -> SignalTargets {
    let session = &mut sessions.live[id];
    let catalog = sessions.catalogs.of(session);
    let role = session.pg.settings().role_oid();
    let mut roles: Map<u32, Option<u32>> =
        sessions.directory.by_pid.lock().iter().map(|(pid, entry)| (*pid, entry.role)).collect();
    roles.extend(poll.sessions.iter().map(|other| (other.pid, Some(other.role))));
    let mut targets = SignalTargets {
        local_pids: if poll.is_complete() { 0..u32::MAX } else { sessions.signals.own_pids() },
        live: roles.keys().copied().collect(),
        ..SignalTargets::default()
    };
    if catalog.is_superuser(role) {
        return targets;
    }

    let signals_others = catalog.acts_for(role, SIGNAL_BACKEND);
    let permitted = targets.permitted.insert(Set::new());
    for (pid, other) in roles.into_iter().filter_map(|(pid, role)| Some((pid, role?))) {
        if catalog.is_superuser(other) {
            targets.superusers.insert(pid);
        } else if signals_others || catalog.acts_for(role, other) {
            permitted.insert(pid);
        }
    }
    targets
}

/// For each waiting pid, the pids that block it: those that hold the lock, or are queued ahead for it, in a
/// conflicting mode.
fn blocking(locks: &[(Vec<u8>, u64)]) -> Map<u32, Vec<u32>> {
    let mut blockers: Map<u32, Vec<u32>> = Map::new();
    for (at, (key, number)) in locks.iter().enumerate() {
        let waiting = ListedLock::from(*number);
        if waiting.is_held {
            continue;
        }
        let before = locks.iter().take(at).rev().take_while(|(other, _)| other == key);
        let before = before.map(|(_, number)| ListedLock::from(*number));
        let pids = blockers.entry(waiting.pid).or_default();
        for other in
            before.filter(|lock| lock.pid != waiting.pid && lock.mode.conflicts(waiting.mode))
        {
            if !pids.contains(&other.pid) {
                pids.push(other.pid);
            }
        }
    }
    blockers
}

/// The sessions that a query needs for its views and its signals, if any.
pub(in crate::driver) fn poll_scope(session: &Session, planned: &Planned) -> Option<PollScope> {
    let reads = |views: &[u32]| planned.tables.iter().any(|table| views.contains(&table.oid));
    if planned.signals_sessions
        || reads(&[system::ACTIVITY, system::GSSAPI, system::SSL])
        || reads(&system::progress::VIEWS)
    {
        return Some(session.activity_scope());
    }
    reads(&[system::DATABASES, system::NOTIFICATION_QUEUES]).then_some(PollScope::Node)
}

/// The rows of `pg_locks` for a leader's locks. Two kinds of lock protect an index, and are listed for it: a shared
/// lock on its table keeps it from being changed, and a transaction that drops or renames it locks its name.
fn shown_locks(catalog: &CatalogSnapshot, locks: &[(Vec<u8>, u64)]) -> Vec<ShownLock> {
    let mut shown = Vec::new();
    let mut indexes_by_name = Map::new();
    let mut listed = Set::new();
    // LOCK TABLE holds a second key in EXCLUSIVE mode.
    let exclusive: Set<_> = locks
        .iter()
        .filter_map(|(key, number)| {
            let ListedLock { pid, mode, is_held } = ListedLock::from(*number);
            Some((key.strip_suffix(&[0]).filter(|_| is_held && mode == Mode::Update)?, pid))
        })
        .collect();
    for lock in locks {
        let Some(mut row) = shown_lock(catalog, lock) else { continue };
        if let LockedObject::Relation(oid) = row.on
            && let Some(table) = catalog.table_by_oid(oid)
        {
            // A schema change locks a table both in its home and beside its descriptor.
            if !listed.insert((oid, lock.1)) {
                continue;
            }
            let ListedLock { pid, mode, .. } = ListedLock::from(lock.1);
            if mode == Mode::NoKeyUpdate && exclusive.contains(&(&lock.0[..], pid)) {
                row.mode = "ExclusiveLock";
            }
            let is_shared = row.is_held && mode <= Mode::Share;
            // A primary key has no name to lock, so its table's name stands in.
            let primary =
                (!table.primary_key.is_empty()).then(|| (numbers::index_of(oid), &table.name));
            for (index, name) in primary
                .into_iter()
                .chain(table.indexes.iter().map(|index| (index.oid, &index.name)))
            {
                shown.extend(
                    is_shared.then_some(ShownLock { on: LockedObject::Relation(index), ..row }),
                );
                indexes_by_name.insert(
                    RelationId::NAMES.key(&name_key(&table.schema, name)),
                    (index, row.database),
                );
            }
        }
        shown.push(row);
    }

    shown.extend(locks.iter().filter_map(|(key, number)| {
        let (index, database) = *indexes_by_name.get(key)?;
        shown_on(LockedObject::Relation(index), database, RELATION_MODES, *number)
    }));
    shown
}

/// Converts a lock to its `pg_locks` form. Returns `None` for a name, and if its object no longer exists.
fn shown_lock(catalog: &CatalogSnapshot, (key, number): &(Vec<u8>, u64)) -> Option<ShownLock> {
    let (relation, columns) = RelationId::parse(key).filter(|(id, _)| *id != RelationId::NAMES)?;
    let (on, database, modes) = if relation == RelationId::advisory(relation.set) {
        let (class, rest) = columns.split_first_chunk()?;
        let (object, rest) = rest.split_first_chunk()?;
        let (kind, database) = rest.split_first_chunk()?;
        let (class, object) = (u32::from_be_bytes(*class), u32::from_be_bytes(*object));
        let kind = u16::from_be_bytes(*kind);
        let database = database.try_into().ok().map(u32::from_be_bytes);
        (LockedObject::Advisory(AdvisoryKey { class, object, kind }), database, ADVISORY_MODES)
    } else if relation == RelationId::schema(relation.set) {
        let table = catalog.tables().find(|table| number_key(table.oid) == columns)?;
        // The locks in the shards of a table are not listed.
        if relation.set != table.colocation && table.home().is_none() {
            return None;
        }
        (LockedObject::Relation(table.oid), Some(catalog.database_of(table)), RELATION_MODES)
    } else {
        let stores_relation = |table: &&Arc<Table>| {
            (table.home().unwrap_or(table.colocation), table.storage_id)
                == (relation.set, relation.number)
        };
        let table = catalog.tables().find(stores_relation)?;
        (LockedObject::Row(table.oid), Some(catalog.database_of(table)), ROW_MODES)
    };
    shown_on(on, database, modes, *number)
}

/// The row for a holder or a waiter, which `number` encodes.
fn shown_on(
    on: LockedObject,
    database: Option<u32>,
    modes: [&'static str; 4],
    number: u64,
) -> Option<ShownLock> {
    let ListedLock { pid, mode, is_held } = ListedLock::from(number);
    let mode = modes.get(mode as usize).copied()?;
    Some(ShownLock { on, database, pid: Some(pid).filter(|pid| *pid > 0), mode, is_held })
}
