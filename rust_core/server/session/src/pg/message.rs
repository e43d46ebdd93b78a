//! The requests that a session sends to its driver, and their outcomes.

use phantom_base::Error;
use phantom_base::sync::Arc;
use phantom_executor::{CallResults, Chunk};
use phantom_plpgsql::PausedQuery;
use phantom_protocol::scram::{NONCE_BYTES, Verifier};
use phantom_statement::routine::view::Suspension;
use phantom_statement::routine::{Binding, Bound};
use phantom_statement::schema::Exemptions;
use phantom_statement::{Prepared, TwoPhaseVerb};
use phantom_types::{Batch, Datum};

use super::{Job, Notified};

/// Work that a session delegates to its driver. At most one request awaits an outcome; the variants
/// from `Stop` on have none.
#[derive(Clone, Debug)]
pub enum Request {
    /// Split a text into statements; answered with `Outcome::Text`.
    Split(Arc<str>),
    /// Parse and bind one statement; answered with `Outcome::Prepared`.
    Prepare {
        /// The statement.
        text: Arc<str>,
        /// Type OIDs that the client declared; 0 is "infer".
        parameter_types: Vec<u32>,
    },
    /// Like `Prepare`, for a step of a schema change that has exemptions.
    PrepareStep(Arc<str>, Arc<Exemptions>),
    /// Rebind a statement if it is no longer valid; answered with `Outcome::Prepared`, or with an
    /// error if its result columns would change.
    Renew(Arc<Prepared>),
    /// Bind a part of a routine; answered with `Outcome::Bound`.
    Bind(Arc<Binding>),
    /// Compile the body of a DO; answered with `Outcome::Compiled`.
    Compile(Arc<str>),
    /// Handle the messages of a replication client, each a type and a body; answered with `Outcome::Replicated`.
    Replicate(Vec<(u8, Vec<u8>)>),
    /// Run a statement; answered with `Outcome::Rows` or `Outcome::Done`.
    Run {
        /// The statement.
        statement: Arc<Prepared>,
        /// A value for each of its parameters.
        parameters: Vec<Datum>,
        /// Whether it joins the session's transaction, starting one if necessary. Otherwise it
        /// autocommits.
        is_part: bool,
    },
    /// Run one step of a bulk load in the session's transaction; answered with `Outcome::Loaded`.
    Load {
        /// An INSERT of one row, with a parameter for each value.
        insert: Arc<Prepared>,
        /// The rows to parse. The driver keeps them for the next step.
        chunks: Vec<Arc<dyn Chunk>>,
        /// Whether to write the rows of the previous step.
        writes: bool,
    },
    /// Continue the paused query with this number; answered like `Run`.
    Resume(u64, CallResults),
    /// Fetch more rows of the running statement; answered like `Run`.
    More,
    /// Commit the session's transaction; answered with `Outcome::Done`. The transaction ends even
    /// on failure.
    Commit,
    /// Prepare the session's transaction under a name, or end a prepared one; answered with `Outcome::Done`.
    TwoPhase(TwoPhaseVerb, String),
    /// Look up the role that a client logs in as; answered with `Outcome::Login`.
    Login {
        /// The role's name.
        role: String,
        /// The database to connect to.
        database: String,
        /// Whether password authentication is required.
        by_password: bool,
    },
    /// Count the sessions of an authenticated client's role; answered with `Outcome::Admitted`.
    Admit {
        /// The role's OID.
        role: u32,
        /// Its connection limit.
        limit: usize,
    },
    /// Abort the running statement.
    Stop,
    /// Run a job on a worker, and step the session afterwards.
    Convert(Job<()>),
    /// Abort the paused query with this number.
    Abandon(u64),
    /// Keep a cursor's paused query while other statements run.
    Suspend(Suspension),
    /// Roll back the session's transaction.
    Rollback,
    /// Create a savepoint, starting the transaction if necessary.
    Savepoint,
    /// Roll back to a savepoint and keep it. The outermost savepoint is 0.
    RollbackTo(usize),
    /// Release a savepoint and those nested in it.
    Release(usize),
    /// Make the innermost savepoint a restart point, a rollback to which releases no lock.
    RestartPoint,
    /// Drop the views of the statements that have ended.
    CloseViews,
    /// Release all session-level advisory locks.
    Unlock,
    /// The session has begun to listen on some channel, or listens on none any more.
    Listening(bool),
    /// Pass the notifications of a committed transaction to all other sessions of the cluster.
    Notify(Arc<Notified>),
    /// Report a failed password authentication for this role.
    WrongPassword(String),
    /// Cancel the running statement of another session. This session closes.
    Cancel {
        /// The session that BackendKeyData named.
        pid: u32,
        /// Its secret.
        secret: u32,
    },
}

impl Request {
    /// Whether it carries a statement, whose names may refer to temporary tables.
    pub fn has_names(&self) -> bool {
        matches!(
            self,
            Self::Split(_)
                | Self::Prepare { .. }
                | Self::PrepareStep(..)
                | Self::Renew(_)
                | Self::Bind(_)
                | Self::Run { .. }
                | Self::Load { .. }
        )
    }
}

/// The answer to a request.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// To `Split`.
    Text(Vec<Piece>),
    /// To `Prepare` and `Renew`: the statement, and the catalog version that it is valid for.
    Prepared(Arc<Prepared>, u64),
    /// To `Bind`.
    Bound(Bound),
    /// To `Compile`: the program.
    Compiled(String),
    /// To `Replicate`.
    Replicated {
        /// Whole messages for the client.
        output: Vec<u8>,
        /// Whether the command goes on.
        is_streaming: bool,
    },
    /// To `Run`: the statement is staged, perhaps since it was bound again. The session must run it itself.
    Staged(Arc<Prepared>, Vec<Datum>),
    /// To `Login`.
    Login(Box<Login>),
    /// Whether the client's role is below its connection limit.
    Admitted(bool),
    /// Rows of the statement that runs; there may be more.
    Rows(Batch),
    /// Like `Rows`, for large rows that are still to be decoded.
    EncodedRows(Job<Result<Batch, Error>>),
    /// The query waits for calls. The session may run other statements until it resumes or abandons this one.
    Paused(PausedQuery),
    /// The statement succeeded.
    Done {
        /// Rows returned by a SELECT, else rows written.
        rows: u64,
        /// Notices to send before the command tag.
        notices: Vec<Error>,
    },
    /// To `Load`.
    Loaded {
        /// The rows written.
        rows: u64,
        /// How far the step has come.
        end: LoadEnd,
    },
    /// The request failed.
    Failed(Error),
}

/// The end of a step of a bulk load. The driver keeps rows only after `Parsed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadEnd {
    /// The earlier rows are written, and the chunks are parsed. The next chunks should have this size in all.
    Parsed(usize),
    /// The earlier rows are written. One of the chunks has failed, or there were none.
    Unparsed,
    /// The earlier rows conflict with others or with a constraint, and none is written.
    Refused,
    /// Nothing was done, because an ordinary statement must run first.
    Postponed,
    /// Nothing was done, because the INSERT or the cluster does not allow a bulk load.
    Unsupported,
}

/// The login information for a role.
#[derive(Clone, Debug)]
pub struct Login {
    /// The role's OID. It means nothing if the login is refused.
    pub role: u32,
    /// The role's password verifier, or a mock one if it has none.
    pub verifier: Verifier,
    /// Random bytes for the server's SCRAM nonce.
    pub nonce: [u8; NONCE_BYTES],
    /// Why the role may not log in. This is revealed only after authentication.
    pub refusal: Option<Error>,
    /// The role's default settings, which the client's parameters override.
    pub settings: Vec<(String, String)>,
    /// The OID of the requested database; `None` if it does not exist.
    pub database: Option<u32>,
    /// Whether the role may open replication connections.
    pub may_replicate: bool,
    /// The most sessions that the role may have in the cluster.
    pub connection_limit: Option<usize>,
    /// Whether the client came through the listener for readers, which acts as a standby.
    pub is_read_only: bool,
}

/// A statement of a text that holds several.
#[derive(Clone, Debug)]
pub struct Piece {
    /// Its text.
    pub text: Arc<str>,
    /// Its offset in the whole text, in characters.
    pub offset: u32,
    /// Whether it changes rows or the catalog.
    pub is_write: bool,
    /// The prepared statement, if the driver already has it.
    pub prepared: Option<Arc<Prepared>>,
    /// The literals extracted from the text, if `prepared` is shared with texts that differ in
    /// them.
    pub values: Vec<Datum>,
}

/// The reason why `step` returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Nothing to do until more input comes.
    Idle,
    /// The budget is used up; step again.
    More,
    /// A request is queued, and the session has more work to do while it runs; step again next
    /// turn.
    Meanwhile,
    /// A request is out; resume when it is answered.
    Waiting,
    /// The client reads too slowly; step again when output has been taken.
    Flooded,
    /// The session is over: send the remaining output and close the connection.
    Closing,
}
