//! The states of a session: its phase, its pending work, and how it continues
//! afterwards.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_protocol::pg::codec::Frontend;
use phantom_statement::Prepared;

use super::copy::Outgoing;
use super::function_call::FunctionCall;
use super::message::Piece;
use super::portals::{Fetch, SuspendedWork};

/// The phase of a session's life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Waits for the startup packet.
    Startup,
    /// Authenticates the client.
    Entering,
    /// Processes messages.
    Ready,
    /// Sends the remaining output, then ends.
    Closing,
}

/// The work that waits for the outcome of a request.
#[derive(Debug, Default)]
pub enum Activity {
    /// Nothing.
    #[default]
    None,
    /// A role is looked up.
    Entering,
    /// A simple query that is split into statements.
    Splitting,
    /// A statement of a simple query that is bound.
    Preparing {
        /// The statements after it.
        rest: VecDeque<Piece>,
    },
    /// A statement of a simple query that runs.
    Running {
        /// The statement.
        statement: Arc<Prepared>,
        /// The statements after it.
        rest: VecDeque<Piece>,
    },
    /// A Parse message.
    Parsing {
        /// The name that the statement will have.
        name: String,
    },
    /// A statement that is revalidated before it is used.
    Renewing {
        /// Its name.
        name: String,
        /// The work that uses it.
        then: SuspendedWork,
    },
    /// The first Execute of a portal whose query is being bound as a cursor.
    Opening(Fetch),
    /// A `FunctionCall` message, whose statement is bound or runs.
    FunctionCall(Box<FunctionCall>),
    /// A PREPARE.
    Naming {
        /// The name that the statement will have.
        name: String,
        /// How the session continues.
        after: After,
    },
    /// A follow-up statement of a schema change.
    Stepping,
    /// A statement of a routine.
    Calling,
    /// Any other request of a routine.
    Resuming,
    /// A portal whose rows are being fetched.
    Executing(Fetch),
    /// A portal whose rows are being buffered.
    Keeping {
        /// Its name.
        portal: String,
        /// The work to resume afterwards.
        then: SuspendedWork,
    },
    /// Rows that a COPY has read are inserted.
    CopyingIn,
    /// The query of a COPY runs.
    CopyingOut(Outgoing),
    /// A replication command, or a piece of its stream.
    Replicating {
        /// Whether the client has left.
        is_last: bool,
    },
    /// The steps before a commit: deferred foreign keys and ON COMMIT actions.
    PreCommit {
        /// The command tag to send afterwards; may be empty.
        tag: String,
        /// How the session continues.
        after: After,
    },
    /// A transaction that commits.
    Committing {
        /// The command tag to send afterwards; may be empty.
        tag: String,
        /// How the session continues.
        after: After,
    },
}

/// The work that follows the end of a transaction.
#[derive(Debug)]
pub enum After {
    /// The rest of a query string.
    Pieces(VecDeque<Piece>),
    /// The next message.
    Message,
    /// ReadyForQuery, for a Sync.
    Sync,
    /// The procedure that has ended it.
    Procedure,
}

/// An Execute of a write that waits to learn whether it is the last before its Sync.
#[derive(Debug)]
pub struct DeferredWrite {
    pub portal: String,
    pub rows_max: u32,
    pub held: VecDeque<Frontend>,
}
