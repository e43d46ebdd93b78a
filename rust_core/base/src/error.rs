//! The error type that clients receive, with all of PostgreSQL's error fields.
//!
//! Crates below SQL have their own error enums with a `sqlstate()` method; the code that replies to
//! a client converts them to an `Error`. Messages match PostgreSQL's where it has the same error.

use std::borrow::Cow;
use std::fmt;
use std::panic::Location;

use minicbor::{Decode, Encode};

/// A five-character SQLSTATE.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SqlState(pub [u8; 5]);

impl SqlState {
    /// The code as text; a code is ASCII by construction.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("SQLSTATE codes are ASCII")
    }

    /// Parses a received code; `None` unless it is five digits or upper-case letters.
    pub fn parse(text: &str) -> Option<Self> {
        let code: [u8; 5] = text.as_bytes().try_into().ok()?;
        code.iter().all(|c| c.is_ascii_digit() || c.is_ascii_uppercase()).then_some(Self(code))
    }
}

impl fmt::Debug for SqlState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Display for SqlState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The SQLSTATE codes that we return, under PostgreSQL's names (appendix A of its manual).
pub mod sqlstate {
    use super::SqlState;

    /// `00000`
    pub const SUCCESSFUL_COMPLETION: SqlState = SqlState(*b"00000");
    /// `01000`
    pub const WARNING: SqlState = SqlState(*b"01000");
    /// `08006`
    pub const CONNECTION_FAILURE: SqlState = SqlState(*b"08006");
    /// `08P01`
    pub const PROTOCOL_VIOLATION: SqlState = SqlState(*b"08P01");
    /// `0A000`
    pub const FEATURE_NOT_SUPPORTED: SqlState = SqlState(*b"0A000");
    /// `21000`
    pub const CARDINALITY_VIOLATION: SqlState = SqlState(*b"21000");
    /// `22000`
    pub const DATA_EXCEPTION: SqlState = SqlState(*b"22000");
    /// `22001`
    pub const STRING_DATA_RIGHT_TRUNCATION: SqlState = SqlState(*b"22001");
    /// `22003`
    pub const NUMERIC_VALUE_OUT_OF_RANGE: SqlState = SqlState(*b"22003");
    /// `22004`
    pub const NULL_VALUE_NOT_ALLOWED: SqlState = SqlState(*b"22004");
    /// `22007`
    pub const INVALID_DATETIME_FORMAT: SqlState = SqlState(*b"22007");
    /// `22008`
    pub const DATETIME_FIELD_OVERFLOW: SqlState = SqlState(*b"22008");
    /// `22009`
    pub const INVALID_TIME_ZONE_DISPLACEMENT_VALUE: SqlState = SqlState(*b"22009");
    /// `22011`
    pub const SUBSTRING_ERROR: SqlState = SqlState(*b"22011");
    /// `22012`
    pub const DIVISION_BY_ZERO: SqlState = SqlState(*b"22012");
    /// `22015`
    pub const INTERVAL_FIELD_OVERFLOW: SqlState = SqlState(*b"22015");
    /// `2201B`
    pub const INVALID_REGULAR_EXPRESSION: SqlState = SqlState(*b"2201B");
    /// `2201E`
    pub const INVALID_ARGUMENT_FOR_LOGARITHM: SqlState = SqlState(*b"2201E");
    /// `2201F`
    pub const INVALID_ARGUMENT_FOR_POWER_FUNCTION: SqlState = SqlState(*b"2201F");
    /// `2202E`
    pub const ARRAY_SUBSCRIPT_ERROR: SqlState = SqlState(*b"2202E");
    /// `2201G`
    pub const INVALID_ARGUMENT_FOR_WIDTH_BUCKET_FUNCTION: SqlState = SqlState(*b"2201G");
    /// `2201W`
    pub const INVALID_ROW_COUNT_IN_LIMIT_CLAUSE: SqlState = SqlState(*b"2201W");
    /// `2201X`
    pub const INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE: SqlState = SqlState(*b"2201X");
    /// `22021`
    pub const CHARACTER_NOT_IN_REPERTOIRE: SqlState = SqlState(*b"22021");
    /// `2200H`
    pub const SEQUENCE_GENERATOR_LIMIT_EXCEEDED: SqlState = SqlState(*b"2200H");
    /// `22P04`
    pub const BAD_COPY_FILE_FORMAT: SqlState = SqlState(*b"22P04");
    /// `22023`
    pub const INVALID_PARAMETER_VALUE: SqlState = SqlState(*b"22023");
    /// `22025`
    pub const INVALID_ESCAPE_SEQUENCE: SqlState = SqlState(*b"22025");
    /// `22P02`
    pub const INVALID_TEXT_REPRESENTATION: SqlState = SqlState(*b"22P02");
    /// `22P03`
    pub const INVALID_BINARY_REPRESENTATION: SqlState = SqlState(*b"22P03");
    /// `22P05`
    pub const UNTRANSLATABLE_CHARACTER: SqlState = SqlState(*b"22P05");
    /// `23502`
    pub const NOT_NULL_VIOLATION: SqlState = SqlState(*b"23502");
    /// `23503`
    pub const FOREIGN_KEY_VIOLATION: SqlState = SqlState(*b"23503");
    /// `23505`
    pub const UNIQUE_VIOLATION: SqlState = SqlState(*b"23505");
    /// Two rows conflict under an EXCLUDE constraint.
    pub const EXCLUSION_VIOLATION: SqlState = SqlState(*b"23P01");
    /// `23514`
    pub const CHECK_VIOLATION: SqlState = SqlState(*b"23514");
    /// A row that is written through a view fails its WITH CHECK OPTION.
    pub const WITH_CHECK_OPTION_VIOLATION: SqlState = SqlState(*b"44000");
    /// `24000`
    pub const INVALID_CURSOR_STATE: SqlState = SqlState(*b"24000");
    /// `25001`
    pub const ACTIVE_SQL_TRANSACTION: SqlState = SqlState(*b"25001");
    /// `25006`
    pub const READ_ONLY_SQL_TRANSACTION: SqlState = SqlState(*b"25006");
    /// `25P01`
    pub const NO_ACTIVE_SQL_TRANSACTION: SqlState = SqlState(*b"25P01");
    /// `25P02`
    pub const IN_FAILED_SQL_TRANSACTION: SqlState = SqlState(*b"25P02");
    /// `25P03`: a client was idle for too long in a transaction block.
    pub const IDLE_IN_TRANSACTION_TIMEOUT: SqlState = SqlState(*b"25P03");
    /// `25P04`
    pub const TRANSACTION_TIMEOUT: SqlState = SqlState(*b"25P04");
    /// `3B001`: there is no savepoint of that name.
    pub const INVALID_SAVEPOINT_SPECIFICATION: SqlState = SqlState(*b"3B001");
    /// `26000`
    pub const INVALID_SQL_STATEMENT_NAME: SqlState = SqlState(*b"26000");
    /// `28000`
    pub const INVALID_AUTHORIZATION_SPECIFICATION: SqlState = SqlState(*b"28000");
    /// `28P01`
    pub const INVALID_PASSWORD: SqlState = SqlState(*b"28P01");
    /// `0LP01`
    pub const INVALID_GRANT_OPERATION: SqlState = SqlState(*b"0LP01");
    /// `34000`
    pub const INVALID_CURSOR_NAME: SqlState = SqlState(*b"34000");
    /// `3D000`
    pub const INVALID_CATALOG_NAME: SqlState = SqlState(*b"3D000");
    /// `3F000`
    pub const INVALID_SCHEMA_NAME: SqlState = SqlState(*b"3F000");
    /// `40001`
    pub const SERIALIZATION_FAILURE: SqlState = SqlState(*b"40001");
    /// `40003`
    pub const STATEMENT_COMPLETION_UNKNOWN: SqlState = SqlState(*b"40003");
    /// `40P01`
    pub const DEADLOCK_DETECTED: SqlState = SqlState(*b"40P01");
    /// `42601`
    pub const SYNTAX_ERROR: SqlState = SqlState(*b"42601");
    /// `42501`
    pub const INSUFFICIENT_PRIVILEGE: SqlState = SqlState(*b"42501");
    /// `42846`
    pub const CANNOT_COERCE: SqlState = SqlState(*b"42846");
    /// `42803`
    pub const GROUPING_ERROR: SqlState = SqlState(*b"42803");
    /// `42P20`
    pub const WINDOWING_ERROR: SqlState = SqlState(*b"42P20");
    /// `42602`
    pub const INVALID_NAME: SqlState = SqlState(*b"42602");
    /// `42622`
    pub const NAME_TOO_LONG: SqlState = SqlState(*b"42622");
    /// `2BP01`
    pub const DEPENDENT_OBJECTS_STILL_EXIST: SqlState = SqlState(*b"2BP01");
    /// `42939`
    pub const RESERVED_NAME: SqlState = SqlState(*b"42939");
    /// `42804`
    pub const DATATYPE_MISMATCH: SqlState = SqlState(*b"42804");
    /// `42P18`
    pub const INDETERMINATE_DATATYPE: SqlState = SqlState(*b"42P18");
    /// `42P21`
    pub const COLLATION_MISMATCH: SqlState = SqlState(*b"42P21");
    /// `42P22`
    pub const INDETERMINATE_COLLATION: SqlState = SqlState(*b"42P22");
    /// `428C9`
    pub const GENERATED_ALWAYS: SqlState = SqlState(*b"428C9");
    /// `42809`
    pub const WRONG_OBJECT_TYPE: SqlState = SqlState(*b"42809");
    /// `42703`
    pub const UNDEFINED_COLUMN: SqlState = SqlState(*b"42703");
    /// `42883`
    pub const UNDEFINED_FUNCTION: SqlState = SqlState(*b"42883");
    /// `42P01`
    pub const UNDEFINED_TABLE: SqlState = SqlState(*b"42P01");
    /// `42P02`
    pub const UNDEFINED_PARAMETER: SqlState = SqlState(*b"42P02");
    /// `42704`
    pub const UNDEFINED_OBJECT: SqlState = SqlState(*b"42704");
    /// `42701`
    pub const DUPLICATE_COLUMN: SqlState = SqlState(*b"42701");
    /// `42P03`
    pub const DUPLICATE_CURSOR: SqlState = SqlState(*b"42P03");
    /// `42P04`
    pub const DUPLICATE_DATABASE: SqlState = SqlState(*b"42P04");
    /// `42P05`
    pub const DUPLICATE_PREPARED_STATEMENT: SqlState = SqlState(*b"42P05");
    /// `42P07`
    pub const DUPLICATE_TABLE: SqlState = SqlState(*b"42P07");
    /// `42712`
    pub const DUPLICATE_ALIAS: SqlState = SqlState(*b"42712");
    /// `42830`
    pub const INVALID_FOREIGN_KEY: SqlState = SqlState(*b"42830");
    /// `42710`
    pub const DUPLICATE_OBJECT: SqlState = SqlState(*b"42710");
    /// `42702`
    pub const AMBIGUOUS_COLUMN: SqlState = SqlState(*b"42702");
    /// `42P08`
    pub const AMBIGUOUS_PARAMETER: SqlState = SqlState(*b"42P08");
    /// `42725`
    pub const AMBIGUOUS_FUNCTION: SqlState = SqlState(*b"42725");
    /// `42P10`
    pub const INVALID_COLUMN_REFERENCE: SqlState = SqlState(*b"42P10");
    /// `42P13`
    pub const INVALID_FUNCTION_DEFINITION: SqlState = SqlState(*b"42P13");
    /// `42P16`
    pub const INVALID_TABLE_DEFINITION: SqlState = SqlState(*b"42P16");
    /// `42P17`
    pub const INVALID_OBJECT_DEFINITION: SqlState = SqlState(*b"42P17");
    /// `53000`
    pub const INSUFFICIENT_RESOURCES: SqlState = SqlState(*b"53000");
    /// `53100`
    pub const DISK_FULL: SqlState = SqlState(*b"53100");
    /// `53200`
    pub const OUT_OF_MEMORY: SqlState = SqlState(*b"53200");
    /// `53300`
    pub const TOO_MANY_CONNECTIONS: SqlState = SqlState(*b"53300");
    /// `53400`
    pub const CONFIGURATION_LIMIT_EXCEEDED: SqlState = SqlState(*b"53400");
    /// `54000`
    pub const PROGRAM_LIMIT_EXCEEDED: SqlState = SqlState(*b"54000");
    /// `54001`
    pub const STATEMENT_TOO_COMPLEX: SqlState = SqlState(*b"54001");
    /// `54011`
    pub const TOO_MANY_COLUMNS: SqlState = SqlState(*b"54011");
    /// `54023`
    pub const TOO_MANY_ARGUMENTS: SqlState = SqlState(*b"54023");
    /// `55000`
    pub const OBJECT_NOT_IN_PREREQUISITE_STATE: SqlState = SqlState(*b"55000");
    /// `55006`
    pub const OBJECT_IN_USE: SqlState = SqlState(*b"55006");
    /// `55P02`
    pub const CANT_CHANGE_RUNTIME_PARAM: SqlState = SqlState(*b"55P02");
    /// `55P03`
    pub const LOCK_NOT_AVAILABLE: SqlState = SqlState(*b"55P03");
    /// `57014`
    pub const QUERY_CANCELED: SqlState = SqlState(*b"57014");
    /// `57P01`
    pub const ADMIN_SHUTDOWN: SqlState = SqlState(*b"57P01");
    /// `57P02`
    pub const CRASH_SHUTDOWN: SqlState = SqlState(*b"57P02");
    /// `57P03`
    pub const CANNOT_CONNECT_NOW: SqlState = SqlState(*b"57P03");
    /// `57P05`
    pub const IDLE_SESSION_TIMEOUT: SqlState = SqlState(*b"57P05");
    /// `58000`
    pub const SYSTEM_ERROR: SqlState = SqlState(*b"58000");
    /// `58030`
    pub const IO_ERROR: SqlState = SqlState(*b"58030");
    /// `72000`
    pub const SNAPSHOT_TOO_OLD: SqlState = SqlState(*b"72000");
    /// `F0000`
    pub const CONFIG_FILE_ERROR: SqlState = SqlState(*b"F0000");
    /// `PH010`, specific to PhantomDB: a transaction with this idempotency key has already
    /// committed.
    pub const ALREADY_COMMITTED: SqlState = SqlState(*b"PH010");
    /// `P0001`
    pub const RAISE_EXCEPTION: SqlState = SqlState(*b"P0001");
    /// `XX000`
    pub const INTERNAL_ERROR: SqlState = SqlState(*b"XX000");
    /// `XX001`
    pub const DATA_CORRUPTED: SqlState = SqlState(*b"XX001");
    /// `XX002`
    pub const INDEX_CORRUPTED: SqlState = SqlState(*b"XX002");
}

/// The severity of an error or notice, with PostgreSQL's levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Severity {
    /// Information that the client requested; always sent.
    #[n(4)]
    Info,
    /// A notice; the statement continues.
    #[n(0)]
    Notice,
    /// A warning about a likely problem; the statement continues.
    #[n(1)]
    Warning,
    /// The statement failed; the session continues.
    #[n(2)]
    Error,
    /// The session ends.
    #[n(3)]
    Fatal,
}

impl Severity {
    /// The text that is sent in fields S and V.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Info => "INFO",
            Self::Notice => "NOTICE",
            Self::Warning => "WARNING",
            Self::Error => "ERROR",
            Self::Fatal => "FATAL",
        }
    }
}

/// An error or notice for a client, in PostgreSQL's fields. Built with `Error::new` and the `with_`
/// methods.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(Box<Fields>);

/// The fields of an `Error`; empty text means that the field is absent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fields {
    /// The severity (fields S and V).
    pub severity: Severity,
    /// The SQLSTATE code (field C).
    pub sqlstate: SqlState,
    /// The primary message (field M): what failed, on which object, with which value.
    pub message: String,
    /// Further detail (field D).
    pub detail: String,
    /// A hint at what to do (field H).
    pub hint: String,
    /// The context (field W): where in its data the statement failed. The session adds it; it is
    /// not sent between nodes.
    pub context: String,
    /// The position in the statement (field P), in characters from 1; 0 if absent.
    pub position: u32,
    /// The schema name (field s).
    pub schema: String,
    /// The table name (field t).
    pub table: String,
    /// The column name (field c).
    pub column: String,
    /// The data type name (field d).
    pub data_type: String,
    /// The constraint name (field n).
    pub constraint: String,
    /// The source location (fields F, L and R).
    pub place: SourceLocation,
    /// Whether the error refuses something that PostgreSQL would do. The exception handlers of users'
    /// routines were not written for such an error.
    pub is_refusal: bool,
}

/// The source location at which an error was raised.
///
/// Some drivers act on the routine: on `RevalidateCachedQuery` they prepare the statement again.
/// The location is ignored when errors are compared.
#[derive(Clone, Debug, Default)]
pub struct SourceLocation {
    /// The source file (field F); empty if unknown.
    pub file: Cow<'static, str>,
    /// The line number (field L).
    pub line: u32,
    /// The name of PostgreSQL's routine, for errors that clients recognise by it; otherwise empty.
    pub routine: Cow<'static, str>,
}

impl SourceLocation {
    fn of(location: &'static Location<'static>) -> Self {
        Self { file: location.file().into(), line: location.line(), routine: "".into() }
    }

    /// The value of field R: PostgreSQL's routine if one is set, otherwise our module path, because
    /// function names are not available at run time.
    pub fn shown_routine(&self) -> String {
        if !self.routine.is_empty() {
            return self.routine.clone().into_owned();
        }
        let path = self.file.strip_prefix("rust_core/").unwrap_or(&self.file);
        let path = path.strip_suffix(".rs").unwrap_or(path);
        path.replace("/src/", "/").replace('/', "::")
    }
}

impl PartialEq for SourceLocation {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for SourceLocation {}

/// The result of an operation that can fail with an `Error`.
pub type Result<T> = std::result::Result<T, Error>;

impl std::ops::Deref for Error {
    type Target = Fields;

    fn deref(&self) -> &Fields {
        &self.0
    }
}

impl fmt::Display for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.sqlstate, self.message)
    }
}

impl Error {
    /// Creates an ERROR with a code, a message and the caller's source location. The other fields
    /// are absent.
    #[track_caller]
    pub fn new(sqlstate: SqlState, message: impl Into<String>) -> Self {
        Self(Box::new(Fields {
            severity: Severity::Error,
            sqlstate,
            message: message.into(),
            detail: String::new(),
            hint: String::new(),
            context: String::new(),
            position: 0,
            schema: String::new(),
            table: String::new(),
            column: String::new(),
            data_type: String::new(),
            constraint: String::new(),
            place: SourceLocation::of(Location::caller()),
            is_refusal: false,
        }))
    }

    /// Creates the `0A000` refusal of a feature that PostgreSQL has and we do not implement.
    #[track_caller]
    pub fn unsupported(what: impl Into<String>) -> Self {
        Self::new(sqlstate::FEATURE_NOT_SUPPORTED, format!("{} is not supported", what.into()))
            .into_refusal()
    }

    /// Creates an `XX000` error for a bug of ours that was detected before it did harm.
    #[track_caller]
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(sqlstate::INTERNAL_ERROR, message)
    }

    /// The fields, for sending to a client or a peer.
    pub fn fields(&self) -> &Fields {
        &self.0
    }

    /// Rebuilds an error from received fields.
    pub fn from_fields(fields: Fields) -> Self {
        Self(Box::new(fields))
    }

    /// Marks it as an error that PostgreSQL would not raise. See `Fields::is_refusal`.
    #[must_use]
    pub fn into_refusal(mut self) -> Self {
        self.0.is_refusal = true;
        self
    }

    /// Sets the severity.
    #[must_use]
    pub fn with_severity(mut self, severity: Severity) -> Self {
        self.0.severity = severity;
        self
    }

    /// Sets the detail (field D).
    #[must_use]
    pub fn with_detail(mut self, detail: impl Into<String>) -> Self {
        self.0.detail = detail.into();
        self
    }

    /// Sets the hint (field H).
    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = hint.into();
        self
    }

    /// Sets the context (field W).
    #[must_use]
    pub fn with_context(mut self, context: impl Into<String>) -> Self {
        self.0.context = context.into();
        self
    }

    /// Sets the position (field P), in characters from 1; 0 means absent.
    #[must_use]
    pub fn with_position(mut self, position: u32) -> Self {
        self.0.position = position;
        self
    }

    /// Sets the schema and table names (fields s and t).
    #[must_use]
    pub fn with_table(mut self, schema: impl Into<String>, table: impl Into<String>) -> Self {
        self.0.schema = schema.into();
        self.0.table = table.into();
        self
    }

    /// Sets the column name (field c).
    #[must_use]
    pub fn with_column(mut self, column: impl Into<String>) -> Self {
        self.0.column = column.into();
        self
    }

    /// Sets the name of the PostgreSQL routine that raises this error (field R).
    #[must_use]
    pub fn with_routine(mut self, routine: &'static str) -> Self {
        self.0.place.routine = Cow::Borrowed(routine);
        self
    }

    /// Sets the constraint name (field n).
    #[must_use]
    pub fn with_constraint(mut self, constraint: impl Into<String>) -> Self {
        self.0.constraint = constraint.into();
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_parsed_strictly() {
        assert_eq!(SqlState::parse("22P02"), Some(sqlstate::INVALID_TEXT_REPRESENTATION));
        for bad in ["", "22P0", "22P022", "22p02", "22P0\u{e9}"] {
            assert_eq!(SqlState::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn an_error_records_its_source_location() {
        let errors = [Error::unsupported("it"), Error::internal("it")];
        for error in errors.into_iter().chain([Error::new(sqlstate::WARNING, "it")]) {
            assert!(error.place.file.ends_with("base/src/error.rs"), "{error:?}");
            assert!(error.place.line > 300, "{error:?}");
            assert!(error.place.shown_routine().ends_with("base::error"), "{error:?}");
            let named = error.clone().with_routine("RevalidateCachedQuery");
            assert_eq!(named.place.shown_routine(), "RevalidateCachedQuery");
            assert_eq!(named, error, "the same error from elsewhere");
        }
    }

    #[test]
    fn an_error_shows_its_code_and_message() {
        let error = Error::new(sqlstate::DIVISION_BY_ZERO, "division by zero");
        assert_eq!(error.to_string(), "22012: division by zero");
    }
}
