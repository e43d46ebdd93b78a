//! What a session asks its driver for, and what it is told.

use phantom_base::Error;
use phantom_base::sync::Arc;
use phantom_sql::statement::Prepared;
use phantom_types::{Batch, Datum};

use crate::scram::{NONCE_BYTES, Verifier};

/// Something that a session cannot do by itself. At most one is unanswered, but for those from `Stop`
/// on, which have no answer.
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
    /// Bind a statement anew if its tables are no longer those that it was bound to; answered with
    /// `Outcome::Prepared`, or with an error if its result would look otherwise.
    Renew(Arc<Prepared>),
    /// Run a statement; answered with `Outcome::Rows` or `Outcome::Done`.
    Run {
        /// The statement.
        statement: Arc<Prepared>,
        /// A value for each of its parameters.
        parameters: Vec<Datum>,
        /// Whether it is a part of the session's transaction, which begins with the first such; else it
        /// is one by itself.
        is_part: bool,
    },
    /// More rows of the statement that runs; answered as `Run` is.
    More,
    /// Commit the session's transaction; answered with `Outcome::Done`. It is over in any case.
    Commit,
    /// What is known of the role that a client wants to be; answered with `Outcome::Login`.
    Login {
        /// Its name.
        role: String,
        /// The database that it wants to be in.
        database: String,
        /// Whether its password is asked for.
        by_password: bool,
    },
    /// Give up the statement that runs.
    Stop,
    /// Nothing of the session's transaction has happened; it is over.
    Rollback,
    /// A savepoint within those that there are; the transaction begins with it if need be.
    Savepoint,
    /// Nothing since that savepoint has happened, counted from the outermost, which is 0. It stays.
    RollbackTo(usize),
    /// That savepoint is forgotten, and those within it.
    Release(usize),
    /// Let all advisory locks go that outlast transactions.
    Unlock,
    /// The client did not know the password of the role that it wants to be.
    WrongPassword(String),
    /// End the running statement of another session; this one closes.
    Cancel {
        /// The session that BackendKeyData named.
        pid: u32,
        /// Its secret.
        secret: u32,
    },
}

/// The answer to a request.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// To `Split`.
    Text(Vec<Piece>),
    /// To `Prepare` and `Renew`: the statement, and the version of the catalog that it is good for.
    Prepared(Arc<Prepared>, u64),
    /// To `Login`.
    Login(Box<Login>),
    /// Rows of the statement that runs; there may be more.
    Rows(Batch),
    /// The statement ended well.
    Done {
        /// Rows returned by a SELECT, else rows written.
        rows: u64,
        /// Remarks, to be sent before the end.
        notices: Vec<Error>,
    },
    /// It failed.
    Failed(Error),
}

/// What is known of a role that a client wants to be.
#[derive(Clone, Debug)]
pub struct Login {
    /// That of its password, or of nobody's.
    pub verifier: Verifier,
    /// Random bytes.
    pub nonce: [u8; NONCE_BYTES],
    /// Why it may begin no session: told to whom may be it, and to nobody else.
    pub refusal: Option<Error>,
    /// What it wants settings to be, unless the client says otherwise.
    pub settings: Vec<(String, String)>,
    /// The OID of the database that it wants to be in; `None` if there is none.
    pub database: Option<u32>,
}

/// A statement of a text that holds several.
#[derive(Clone, Debug)]
pub struct Piece {
    /// Its text.
    pub text: Arc<str>,
    /// How many characters of the whole text stand before it.
    pub offset: u32,
    /// Whether it changes rows or the catalog.
    pub is_write: bool,
    /// The statement, where the driver has it at hand.
    pub prepared: Option<Arc<Prepared>>,
    /// Values of its parameters, where it stands for texts with other values too.
    pub values: Vec<Datum>,
}

/// How far a step came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Nothing to do until more input comes.
    Idle,
    /// The budget is used up; step again.
    More,
    /// It has asked for something, and has work for while that runs: in its next turn.
    Meanwhile,
    /// A request is out; resume when it is answered.
    Waiting,
    /// The client reads too slowly; step again when output has been taken.
    Flooded,
    /// The session is over: send what is left and close the connection.
    Closing,
}
