//! System views of live state. The component that owns the state supplies their rows for each
//! statement.

pub mod databases;
pub(crate) mod labels;
pub mod progress;
pub mod replicas;
pub mod shards;
pub mod transport;

use phantom_base::Result;
use phantom_catalog::system::rows::Rows;
use phantom_catalog::system::{LOCKS, relation};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_types::EncodedRows;

use phantom_statement::internal_requests::AdvisoryKey;

/// The OID of `pg_stat_activity`.
pub const ACTIVITY: u32 = 12_222;
/// The OID of `pg_stat_gssapi`.
pub const GSSAPI: u32 = 12_253;
/// The OID of `phantom_notification_queues`.
pub const NOTIFICATION_QUEUES: u32 = 9_308;
/// The OID of `pg_cursors`.
pub const CURSORS: u32 = 12_077;
/// The OID of `pg_prepared_statements`.
pub const PREPARED_STATEMENTS: u32 = 12_095;

/// A lock that is held or awaited.
pub struct ShownLock {
    /// The locked object.
    pub on: LockedObject,
    /// The OID of its database, unless it holds in all.
    pub database: Option<u32>,
    /// The pid of its session, if it has one.
    pub pid: Option<u32>,
    /// The lock mode.
    pub mode: &'static str,
    /// Whether it is held.
    pub is_held: bool,
}

/// A lockable object.
pub enum LockedObject {
    /// An advisory lock's key.
    Advisory(AdvisoryKey),
    /// A table or an index.
    Relation(u32),
    /// A row of a table.
    Row(u32),
}

/// The rows of `pg_locks`.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn locks(locks: &[ShownLock]) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(LOCKS).expect("the relation is listed"));
    for lock in locks {
        let mut row = vec![
            ("pid", lock.pid.and_then(|pid| i32::try_from(pid).ok()).into()),
            ("database", lock.database.into()),
            ("mode", lock.mode.into()),
            ("granted", lock.is_held.into()),
        ];
        match lock.on {
            LockedObject::Advisory(AdvisoryKey { class, object, kind }) => row.extend([
                ("locktype", "advisory".into()),
                ("classid", class.into()),
                ("objid", object.into()),
                ("objsubid", kind.into()),
            ]),
            LockedObject::Relation(oid) => {
                row.extend([("locktype", "relation".into()), ("relation", oid.into())]);
            }
            LockedObject::Row(oid) => {
                row.extend([("locktype", "tuple".into()), ("relation", oid.into())]);
            }
        }
        rows.add(&row)?;
    }
    Ok(rows.finish())
}

/// A session's row in `pg_stat_activity`. Times are microseconds since 2000-01-01 UTC.
#[derive(Default)]
pub struct Activity<'a> {
    /// Its pid.
    pub pid: u32,
    /// The OID of the database that it is in.
    pub database: u32,
    /// The OID of the role that it has logged in as.
    pub role: u32,
    /// The client's `application_name`.
    pub application: &'a str,
    /// The client's address; `None` for a Unix socket.
    pub address: Option<&'a str>,
    /// The client's port; -1 on a Unix socket, and `None` for the node's own sessions.
    pub port: Option<i32>,
    /// When it was connected.
    pub began: Option<i64>,
    /// When its transaction began.
    pub transaction: Option<i64>,
    /// When its last message came.
    pub statement: Option<i64>,
    /// Its state; `None` if the reader may not see its details.
    pub state: Option<&'a str>,
    /// Its wait event: type and name.
    pub waits: Option<(&'a str, &'a str)>,
    /// Its last statement.
    pub query: &'a str,
}

/// Whether a relation shows live state.
pub fn is_live(table: &Table) -> bool {
    [ACTIVITY, CURSORS, GSSAPI, LOCKS, PREPARED_STATEMENTS, transport::SSL, databases::DATABASES]
        .contains(&table.oid)
        || replicas::SLOT_VIEWS.contains(&table.oid)
        || [databases::ARCHIVER, databases::BACKGROUND_WRITER, NOTIFICATION_QUEUES]
            .contains(&table.oid)
        || progress::VIEWS.contains(&table.oid)
        || shards::is_live(table.oid)
}

/// The rows of `pg_stat_activity`.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn activity<'a>(
    catalog: &CatalogSnapshot,
    sessions: impl Iterator<Item = Activity<'a>>,
) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(ACTIVITY).expect("the relation is listed"));
    for session in sessions {
        rows.add(&[
            ("datid", session.database.into()),
            (
                "datname",
                catalog
                    .database_by_oid(session.database)
                    .map(|database| database.name.as_str())
                    .into(),
            ),
            ("pid", i32::try_from(session.pid).unwrap_or_default().into()),
            ("usesysid", session.role.into()),
            ("usename", catalog.role_by_oid(session.role).map(|role| role.name.as_str()).into()),
            ("application_name", session.application.into()),
            ("client_addr", session.address.into()),
            ("client_port", session.port.into()),
            ("backend_start", session.began.into()),
            ("xact_start", session.transaction.into()),
            ("query_start", session.statement.into()),
            ("wait_event_type", session.waits.map(|(kind, _)| kind).into()),
            ("wait_event", session.waits.map(|(_, name)| name).into()),
            ("state", session.state.into()),
            ("query", session.query.into()),
            ("backend_type", session.state.map(|_| "client backend").into()),
        ])?;
    }
    Ok(rows.finish())
}

/// The rows of `pg_stat_gssapi`. No session uses GSSAPI.
pub fn gssapi(pids: impl Iterator<Item = u32>) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(GSSAPI).expect("the relation is listed"));
    for pid in pids {
        rows.add(&[("pid", pid.cast_signed().into())])?;
    }
    Ok(rows.finish())
}

/// The rows of `phantom_notification_queues`, from each session's pid and the size of its queue.
pub fn notification_queues(
    queues: impl Iterator<Item = (u32, usize)>,
    bytes_max: usize,
) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(NOTIFICATION_QUEUES).expect("the relation is listed"));
    for (pid, bytes) in queues.filter(|(_, bytes)| *bytes > 0) {
        rows.add(&[
            ("pid", pid.cast_signed().into()),
            ("queued_bytes", bytes.into()),
            ("max_bytes", bytes_max.into()),
        ])?;
    }
    Ok(rows.finish())
}
