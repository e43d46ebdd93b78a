//! The errors with which a leader refuses to admit a request.

use phantom_base::{Error, sqlstate};

/// The error for a snapshot whose versions were garbage-collected after the leader that pinned them was lost.
pub fn snapshot_too_old() -> Error {
    let message = "could not serialize access: the transaction's snapshot is no longer available";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_detail("Its leader was lost, and row versions that it needs have been collected.")
        .with_hint("Nothing was done; the transaction might succeed if retried.")
}

pub(super) fn deadlock() -> Error {
    Error::new(sqlstate::DEADLOCK_DETECTED, "deadlock detected")
        .with_detail("The transaction would wait for one that directly or indirectly waits for it.")
        .with_hint("Nothing was committed; the transaction might succeed if retried.")
}

/// The error for a request with keys of another group.
pub(super) fn misrouted() -> Error {
    Error::internal("a request has reached a group that does not hold its rows")
}
