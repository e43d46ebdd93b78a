//! `pg_export_snapshot()` and SET TRANSACTION SNAPSHOT, with which `pg_dump -j` reads one state through several
//! sessions. A snapshot can be imported on the exporter's node, while the exporting transaction is open.
//! The snapshot of a new replication slot is kept by a retention hold, so any node can import it.

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Error, Map, Result, Timestamp, sqlstate};
use phantom_settings::Isolation;

use super::{Snapshot, Transaction};
use crate::driver::state::Session;
use crate::driver::{SessionId, Sessions, TxnServices};

/// Marks the error for an unknown snapshot. This node may not have applied the snapshot's retention hold yet.
pub const IMPORT_CHECK: &str = "ImportSnapshot";

/// By identifier, the exported snapshots of all fronts' transactions, each with its read timestamp. A
/// snapshot is listed once its transaction has acquired it.
pub type Exports = Arc<Mutex<Map<String, (Timestamp, Option<Snapshot>)>>>;

/// A transaction's entry in `Exports`, which ends with it.
pub struct Export {
    name: String,
    all: Exports,
}

impl Drop for Export {
    fn drop(&mut self) {
        self.all.lock().remove(&self.name);
    }
}

impl Transaction {
    /// Lets other sessions import the snapshot, if the transaction has exported and acquired it. Call after
    /// each statement.
    pub fn publish_snapshot(&self) {
        if let (Some(Export { name, all }), Some(read_ts)) = (&self.exported, self.state.read_ts) {
            let shared = || (read_ts, self.snapshot.as_ref().map(Snapshot::clone_pinned));
            all.lock().entry(name.clone()).or_insert_with(shared);
        }
    }
}

impl Snapshot {
    /// A copy that pins the snapshot's versions by itself.
    pub(super) fn clone_pinned(&self) -> Self {
        Self { reading: self.reading.clone_guard(), catalog: Arc::clone(&self.catalog) }
    }
}

impl Session {
    /// Returns the identifier of the session's snapshot. The calling statement takes the snapshot, if none has.
    ///
    /// # Errors
    /// `0A000` unless the transaction keeps one snapshot.
    pub(in crate::driver) fn export_snapshot(
        &mut self,
        services: &mut TxnServices<'_>,
        exports: &Exports,
    ) -> Result<String> {
        if !self.pg.is_in_block() || self.pg.settings().isolation().is_read_committed() {
            return Err(Error::unsupported(
                "pg_export_snapshot() at READ COMMITTED, or outside a transaction block,",
            )
            .with_hint("Use BEGIN ISOLATION LEVEL REPEATABLE READ."));
        }
        let is_part = true;
        let name = format!("{:016X}-1", self.transaction_number(services, is_part));
        let all = Arc::clone(exports);
        self.transaction(services)
            .exported
            .get_or_insert_with(|| Export { name: name.clone(), all });
        Ok(name)
    }

    /// Whether the session has exported a snapshot that its transaction has yet to take.
    pub(in crate::driver) fn lacks_exported_snapshot(&self) -> bool {
        let transaction = self.transaction.as_deref();
        transaction.is_some_and(|transaction| {
            transaction.exported.is_some() && transaction.state.read_ts.is_none()
        })
    }
}

/// Gives a session's transaction the snapshot of an identifier.
///
/// # Errors
/// `0A000` at other levels than REPEATABLE READ, `25001` after a query, `22023` for an unknown identifier.
pub fn import_snapshot(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    name: &str,
) -> Result<String> {
    let session = &mut sessions.live[id];
    match session.pg.settings().isolation() {
        Isolation::RepeatableRead => {}
        Isolation::Serializable => {
            return Err(Error::unsupported("SET TRANSACTION SNAPSHOT at SERIALIZABLE"));
        }
        Isolation::ReadCommitted => {
            let message = "a snapshot-importing transaction must have isolation level \
                               SERIALIZABLE or REPEATABLE READ";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
    }
    if session.transaction(services).state.read_ts.is_some() {
        let message = "SET TRANSACTION SNAPSHOT must be called before any query";
        return Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message));
    }

    // Share the exporter's read timestamp and snapshot.
    let share = |(at, snapshot): &(_, Option<Snapshot>)| {
        (*at, snapshot.as_ref().map(Snapshot::clone_pinned))
    };
    let exported = sessions.directory.exports.lock().get(name).map(share);
    let slot_snapshot = || {
        let at = sessions.catalog.holds().named(&format!("snapshot {name}"))?;
        // The catalog at that timestamp is unknown. With an empty one, every table counts as changed, so each
        // is compared with its descriptor in the snapshot.
        let pin_reading = sessions.horizon.read_elsewhere(at)?;
        Some((at, Some(Snapshot { reading: pin_reading, catalog: Arc::default() })))
    };
    let Some((read_ts, snapshot)) = exported.or_else(slot_snapshot) else {
        let message = format!("invalid snapshot identifier: \"{name}\"");
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
            .with_hint("The exporting transaction must be open, on the same node.")
            .with_routine(IMPORT_CHECK));
    };
    let transaction = session.transaction(services);
    (transaction.state.read_ts, transaction.snapshot) = (Some(read_ts), snapshot);
    Ok(name.to_owned())
}
