//! A PostgreSQL session, protocol 3.0, as a sans-IO state machine.
//!
//! `feed` takes the client's bytes and `step` processes them. Work that needs a parser, a plan or
//! rows goes to the driver as one `Request` at a time, and `resume` delivers the outcome.
//! `take_out` returns bytes for the client. Each of these rules has a test:
//!
//! - The same input gives the same output, however it is split and however often `step` is called.
//! - Each Query and each Sync gets one ReadyForQuery. After an error, messages are skipped until
//!   Sync.
//! - A Query, the messages up to a Sync, or a BEGIN block form one transaction. A lone statement
//!   autocommits, so the Execute of a write waits for Sync to learn whether it is alone.
//! - A statement's output is held until it ends, 64 KiB are buffered, or the client sends Flush. An
//!   error ends the statement, and is sent without waiting for Sync.
//! - No rows are encoded while over 256 KiB of output is pending, which bounds a slow reader's
//!   memory.
//! - Malformed input ends the session with FATAL `08P01`, and never panics.

mod activity;
mod buffers;
mod calls;
mod conversion;
mod copy;
mod deadline;
mod extended;
mod function_call;
mod message;
mod portals;
mod replication;
mod requests;
mod restart;
mod restricted;
mod routine_host;
mod rows;
mod savepoints;
mod session;
mod simple;
mod startup;
mod steps;
mod transaction;
mod two_phase;
mod utility;

pub use calls::cursor_step;
pub use conversion::Job;
pub use deadline::request_timeout_ms;
pub use message::{LoadEnd, Login, Outcome, Piece, Progress, Request};
pub use portals::{cursor_rows, named_statements, statement_rows, unfetched_cursor_with_calls};
pub use replication::{ReplicationMode, take_status_updates};
pub use session::{Identity, PgSession, has_unreported_success, note_cancel_request};
pub use startup::Admission;
pub use steps::{note_call, note_retry, runs_owners_maintenance, runs_steps};
pub use transaction::{
    has_deferred_check, owes_unique_check, tables_of_deferred_triggers, timed_transaction,
};
pub use two_phase::cannot_prepare;
pub use utility::{INBOX_BYTES_MAX, Notified, inbox_bytes};
