//! A statement's *view*: one snapshot, plus the writes that its transaction had made when the statement began.
//!
//! All parts of a staged statement, and the stable routines that it calls, read at its view. The interpreter names the
//! views with these types, and the session's transaction holds their contents.

use std::sync::Weak;

use phantom_base::{Error, sqlstate};

use crate::prepared::KeyReuse;

/// Marks the error that restarts a statement.
const OUTDATED: &str = "OutdatedView";

/// The view of a running statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenView {
    /// Identifies the view in its session.
    pub number: u64,
    /// Whether a query after the running one may read at the view. Only then must its timestamp be kept.
    pub has_later_reads: bool,
}

/// The relation of a nested statement to the innermost open view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ViewUse {
    /// The statement belongs to a volatile routine, and sees all earlier changes.
    #[default]
    Independent,
    /// The statement is a part of the view's statement that needs the newest rows.
    Newest,
    /// The statement reads at the view.
    Reads {
        /// Whether the view's statement can start again: it has a savepoint, or has had no effect yet.
        can_restart: bool,
        /// Whether the view's statement is a SELECT, which leaves out the rows that it cannot lock.
        is_select: bool,
    },
}

/// Turns a conflict into a request to start the statement of the innermost view again.
pub fn outdated(conflict: Error) -> Error {
    conflict.with_routine(OUTDATED)
}

/// Whether an error comes from `outdated`.
pub fn is_outdated(error: &Error) -> bool {
    error.place.routine == OUTDATED
}

/// A cursor's paused query and view, which its transaction keeps while other statements run.
#[derive(Clone, Debug)]
pub struct Suspension {
    /// The number of the query.
    pub query: u64,
    /// The number of the view, if the cursor has its own.
    pub view: Option<u64>,
    /// Lives as long as the cursor.
    pub lease: Weak<()>,
}

/// The query that a `LockingCursor` is running. The lease identifies the cursor, and lives as long.
#[derive(Clone, Debug)]
pub enum CursorStep {
    /// The cursor starts to list its keys, at the innermost view.
    Listing(Weak<()>),
    /// The cursor locks the rows of some listed keys.
    Locking(Weak<()>),
}

/// The messages by which a gateway recognises `replaced_row`.
const REPLACED: &str =
    "could not serialize access: another transaction has replaced a row of a locking cursor";
const MAYBE_REPLACED: &str =
    "could not serialize access: another transaction may have replaced a row of a locking cursor";

/// The error for locking a listed key whose row is no longer the listed one.
pub fn replaced_row(reuse: KeyReuse) -> Error {
    let message = if reuse == KeyReuse::Certain { REPLACED } else { MAYBE_REPLACED };
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_detail("The row has changed since the cursor was opened, and its primary key may have passed to another row.")
        .with_hint("Retry the transaction.")
}

/// The argument of `replaced_row`, if an error comes from it, here or at a peer.
pub fn reuse_of(error: &Error) -> Option<KeyReuse> {
    match &*error.message {
        _ if error.sqlstate != sqlstate::SERIALIZATION_FAILURE => None,
        REPLACED => Some(KeyReuse::Certain),
        MAYBE_REPLACED => Some(KeyReuse::Possible),
        _ => None,
    }
}
