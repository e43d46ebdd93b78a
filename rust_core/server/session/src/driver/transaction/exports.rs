//! `pg_export_snapshot()` and SET TRANSACTION SNAPSHOT, with which `pg_dump -j` reads one state through several
//! sessions. A snapshot can be imported on the exporter's node, while the exporting transaction is open.
//! That of a new replication slot is a retention hold, so any node can import it.

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Error, Map, Result, Timestamp, sqlstate};
use phantom_settings::Isolation;

use super::{Snapshot, Transaction};
use crate::driver::state::Session;
use crate::driver::{SessionId, Sessions, TxnServices};

/// Marks the error for an unknown snapshot, whose hold this node may have yet to apply.
pub const IMPORT_CHECK: &str = "ImportSnapshot";

/// The snapshots that the transactions of all fronts have exported and taken, by identifier.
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
    /// Lets other sessions import the snapshot, if it is exported and taken. Call after each statement.
    pub fn publish_snapshot(&self) {
        if let (Some(Export { name, all }), Some(read_ts)) = (&self.exported, self.state.read_ts) {
            let shared = || (read_ts, self.snapshot.as_ref().map(Snapshot::again));
            all.lock().entry(name.clone()).or_insert_with(shared);
        }
    }
}

impl Snapshot {
    pub(super) fn again(&self) -> Self {
        Self { reading: self.reading.again(), catalog: Arc::clone(&self.catalog) }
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
        let name = format!("{:016X}-1", self.transaction_number(services, true));
        let all = Arc::clone(exports);
        self.transaction(services)
            .exported
            .get_or_insert_with(|| Export { name: name.clone(), all });
        Ok(name)
    }

    /// Whether the session has exported a snapshot that its transaction has yet to take.
    pub(in crate::driver) fn lacks_exported_snapshot(&self) -> bool {
        let transaction = self.transaction.as_deref();
        transaction.is_some_and(|it| it.exported.is_some() && it.state.read_ts.is_none())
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
    let share =
        |(at, snapshot): &(_, Option<Snapshot>)| (*at, snapshot.as_ref().map(Snapshot::again));
    let exported = sessions.directory.exports.lock().get(name).map(share);
    let of_slot = || {
        let at = sessions.catalog.holds().named(&format!("snapshot {name}"))?;
        // With an empty catalog, each table is compared with its descriptor in the snapshot.
        let reading = sessions.horizon.read_elsewhere(at)?;
        Some((at, Some(Snapshot { reading, catalog: Arc::default() })))
    };
    let Some((read_ts, snapshot)) = exported.or_else(of_slot) else {
        let message = format!("invalid snapshot identifier: \"{name}\"");
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
            .with_hint("The exporting transaction must be open, on the same node.")
            .with_routine(IMPORT_CHECK));
    };
    let transaction = session.transaction(services);
    (transaction.state.read_ts, transaction.snapshot) = (Some(read_ts), snapshot);
    Ok(name.to_owned())
}
