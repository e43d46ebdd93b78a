//! The inputs of binding, which never change while a statement is bound.

use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, SqlState};
use phantom_catalog::CatalogSnapshot;
use phantom_settings::Settings;
use phantom_statement::Prepared;
use phantom_statement::schema::{Exemptions, StepKind};
use phantom_types::EvalContext;

use super::{Binder, BoundStatement};

/// A statement's text, its purpose, and the session that binds it.
#[derive(Clone, Copy)]
pub struct BindContext<'a> {
    /// The statement's text.
    pub text: &'a str,
    pub(super) session_context: SessionContext<'a>,
    /// Set for a step of a schema change. See `Prepared::exemptions`.
    pub(super) exemptions: Option<&'a Arc<Exemptions>>,
    /// Whether the statement is bound for EXPLAIN, whose plan must list the partitions.
    pub(super) shows_plan: bool,
}

/// The inputs that are the same for all statements of a session.
#[derive(Clone, Copy)]
pub struct SessionContext<'a> {
    /// The catalog.
    pub catalog: &'a CatalogSnapshot,
    /// The session's settings.
    pub settings: &'a Settings,
    /// The role that the session runs as.
    pub role: &'a str,
    /// The time of the statement and the formats of the session, for literals.
    pub eval: &'a EvalContext,
    /// `None` for a text that no session has sent.
    pub session: Option<&'a SessionObjects>,
    /// Binds a statement if it changes the catalog.
    pub ddl: fn(&mut Binder<'_>, &Node) -> Result<Option<BoundStatement>>,
}

/// The objects outside the database's catalog that a statement may need. A plan that uses them is never
/// cached.
pub struct SessionObjects {
    /// The named prepared statements.
    pub prepared: Arc<Map<String, Arc<Prepared>>>,
    /// The catalog of all databases.
    pub cluster: Arc<CatalogSnapshot>,
}

impl SessionContext<'_> {
    /// The context for a value that must be computed now. The meter of `eval` is only for folding,
    /// which may give up.
    pub fn eval_now(&self) -> EvalContext {
        self.eval.bounded()
    }
}

impl<'a> std::ops::Deref for BindContext<'a> {
    type Target = SessionContext<'a>;

    fn deref(&self) -> &Self::Target {
        &self.session_context
    }
}

impl<'a> BindContext<'a> {
    /// The context of an ordinary statement.
    pub(super) fn new(text: &'a str, of_session: SessionContext<'a>) -> Self {
        Self { text, session_context: of_session, exemptions: None, shows_plan: false }
    }

    /// The name of the database that the session is in.
    pub fn database(&self) -> &'a str {
        &self.catalog.database().name
    }

    /// The statement's purpose, if it is a step with exemptions.
    pub fn step_kind(&self) -> Option<StepKind> {
        self.exemptions.map(|exemptions| exemptions.kind)
    }

    /// Sets the error's position (field P) from a byte offset in the text, unless it has one.
    pub fn at<T>(&self, location: i32, result: Result<T>) -> Result<T> {
        result.map_err(|error| self.located(location, error))
    }

    /// Like `at`, for an error.
    pub fn located(&self, location: i32, error: Error) -> Error {
        if error.position != 0 {
            return error;
        }
        error.with_position(phantom_parser::position_of(self.text, location))
    }

    /// An error at a byte offset in the text.
    #[track_caller]
    pub fn error(&self, code: SqlState, location: i32, message: impl Into<String>) -> Error {
        self.located(location, Error::new(code, message))
    }

    /// The error for an unsupported feature at a byte offset in the text.
    #[track_caller]
    pub fn unsupported(&self, location: i32, what: impl Into<String>) -> Error {
        self.located(location, Error::unsupported(what))
    }
}
