//! The statements that affect only the session.

use phantom_base::Error;
use phantom_types::TypeId;

use crate::schema::Step;

/// A value of an EXECUTE. Its parameter may have another type at each run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecutedValue {
    /// `None` for NULL.
    pub text: Option<String>,
    /// `unknown` for a quoted literal.
    pub ty: TypeId,
    /// Its position in the statement.
    pub position: u32,
}

/// A statement that affects only the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Utility {
    /// SET TRANSACTION SNAPSHOT, with the identifier that `pg_export_snapshot()` has returned.
    ImportSnapshot(String),

    /// SET; `None` is DEFAULT.
    Set {
        /// The setting.
        name: String,
        /// Its new value.
        value: Option<String>,
        /// SET LOCAL: it ends with the transaction, and warns outside a transaction block.
        local: bool,
    },
    /// SET TRANSACTION, or SET SESSION CHARACTERISTICS for all later transactions.
    SetModes {
        /// True for SET SESSION CHARACTERISTICS.
        session: bool,
        /// Settings of a transaction (`transaction_..`) and their values.
        modes: Vec<(String, String)>,
    },
    /// SHOW of one setting, or of ALL.
    Show(Option<String>),
    /// RESET of one setting, or of ALL.
    Reset(Option<String>),
    /// DISCARD ALL, PLANS, SEQUENCES or TEMP.
    Discard(Discard),
    /// DEALLOCATE of one statement, or of ALL.
    Deallocate(Option<String>),
    /// PREPARE of a statement.
    Prepare {
        /// The statement's name.
        name: String,
        /// Its text.
        text: String,
        /// The types of its parameters; 0 is to be inferred.
        types: Vec<u32>,
    },
    /// EXECUTE of a statement that was prepared.
    Execute {
        /// Its name.
        name: String,
        /// The values for its parameters.
        values: Vec<ExecutedValue>,
    },
    /// FETCH and MOVE.
    Fetch(FetchRows),
    /// CLOSE of one cursor, or of ALL.
    Close(Option<String>),
    /// The beginning, the end or a savepoint of a transaction block.
    Transaction(TransactionVerb),
    /// SET CONSTRAINTS.
    Constraints {
        /// The constraints by OID; `None` is ALL.
        named: Option<Vec<u32>>,
        /// Whether they are checked when the transaction commits.
        deferred: bool,
    },
    /// LISTEN on a channel.
    Listen(String),
    /// UNLISTEN of one channel, or of all.
    Unlisten(Option<String>),
    /// NOTIFY: the channel and the payload.
    Notify(String, String),
    /// CHECKPOINT. Nodes do this work automatically.
    Maintain(&'static str),
    /// VACUUM, which nodes do automatically, or ANALYZE, or both.
    Vacuum {
        /// Its tag.
        tag: &'static str,
        /// The notices to send first: about skipped tables and, with VERBOSE, about the others.
        notices: Vec<Error>,
        /// The steps that compute each table's statistics.
        steps: Vec<Step>,
    },
}

/// A FETCH or MOVE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchRows {
    /// The cursor's name.
    pub cursor: String,
    /// The meaning of `count`.
    pub direction: Direction,
    /// A number of rows or a position. ALL is the greatest number.
    pub count: i64,
    /// True for MOVE, which discards the rows.
    pub is_move: bool,
}

/// The direction of a FETCH or MOVE. A negative count reverses it.
#[derive(Clone, Copy, Debug, serde::Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The next rows.
    Forward,
    /// The previous rows, nearest first.
    Backward,
    /// One row, counted from the start.
    Absolute,
    /// One row, counted from the current one.
    Relative,
}

/// A transaction control command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionVerb {
    /// BEGIN, or START TRANSACTION.
    Begin {
        /// True for START TRANSACTION.
        is_start: bool,
        /// Settings of the transaction (`transaction_..`) and their values.
        modes: Vec<(String, String)>,
    },
    /// COMMIT or END.
    Commit {
        /// AND CHAIN: the next one begins at once, with the same modes.
        chain: bool,
    },
    /// ROLLBACK or ABORT.
    Rollback {
        /// AND CHAIN.
        chain: bool,
    },
    /// SAVEPOINT.
    Savepoint(String),
    /// RELEASE SAVEPOINT.
    Release(String),
    /// ROLLBACK TO SAVEPOINT.
    RollbackTo(String),
    /// A statement of two-phase commit, with the transaction's name.
    TwoPhase(TwoPhaseVerb, String),
}

/// A statement of two-phase commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TwoPhaseVerb {
    /// PREPARE TRANSACTION.
    Prepare,
    /// COMMIT PREPARED.
    Commit,
    /// ROLLBACK PREPARED.
    Rollback,
}

impl TwoPhaseVerb {
    /// The command tag.
    pub fn tag(self) -> &'static str {
        match self {
            Self::Prepare => "PREPARE TRANSACTION",
            Self::Commit => "COMMIT PREPARED",
            Self::Rollback => "ROLLBACK PREPARED",
        }
    }
}

/// The target of DISCARD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discard {
    /// Statements, portals and settings.
    All,
    /// Plans. They belong to the node, so this has no visible effect.
    Plans,
    /// Cached sequence values; there are none.
    Sequences,
    /// Temporary tables, in a session that has none. Otherwise DISCARD TEMP is a schema change.
    Temp,
}

impl Utility {
    /// The command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            Self::Set { .. } | Self::SetModes { .. } | Self::ImportSnapshot(_) => "SET",

            Self::Show(_) => "SHOW",
            Self::Reset(_) => "RESET",
            Self::Discard(Discard::All) => "DISCARD ALL",
            Self::Discard(Discard::Plans) => "DISCARD PLANS",
            Self::Discard(Discard::Sequences) => "DISCARD SEQUENCES",
            Self::Discard(Discard::Temp) => "DISCARD TEMP",
            Self::Deallocate(None) => "DEALLOCATE ALL",
            Self::Deallocate(Some(_)) => "DEALLOCATE",
            Self::Prepare { .. } => "PREPARE",
            Self::Execute { .. } => "EXECUTE",
            Self::Fetch(FetchRows { is_move: false, .. }) => "FETCH",
            Self::Fetch(_) => "MOVE",
            Self::Close(None) => "CLOSE CURSOR ALL",
            Self::Close(Some(_)) => "CLOSE CURSOR",
            Self::Transaction(verb) => verb.tag(),
            Self::Constraints { .. } => "SET CONSTRAINTS",
            Self::Listen(_) => "LISTEN",
            Self::Unlisten(_) => "UNLISTEN",
            Self::Notify(..) => "NOTIFY",
            Self::Maintain(tag) | Self::Vacuum { tag, .. } => tag,
        }
    }
}

impl TransactionVerb {
    /// The command tag, if the command has the effect that it names.
    fn tag(&self) -> &'static str {
        match self {
            Self::Begin { is_start: false, .. } => "BEGIN",
            Self::Begin { is_start: true, .. } => "START TRANSACTION",
            Self::Commit { .. } => "COMMIT",
            Self::Rollback { .. } | Self::RollbackTo(_) => "ROLLBACK",
            Self::Savepoint(_) => "SAVEPOINT",
            Self::Release(_) => "RELEASE",
            Self::TwoPhase(verb, _) => verb.tag(),
        }
    }
}
