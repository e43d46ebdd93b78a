//! The binder: turns PostgreSQL's syntax tree into a bound query, by PostgreSQL's rules.
//!
//! - Names are resolved in one catalog snapshot. The OIDs and descriptor versions are recorded as
//!   the plan's dependencies.
//! - Overloads, implicit casts, unknown literals and parameter types are resolved as in PostgreSQL
//!   (its chapter "Type Conversion"), with the same error texts, codes and positions.
//! - Unsupported syntax is `0A000`, and the error names the construct.
//! - Binding is a pure function of text, snapshot and settings. It recurses, so it runs on the
//!   parse pool.

pub mod access;
mod calls;
mod constraints;
mod current_of;
pub mod cursor;
mod described;
mod dml;
mod estimates;
mod execute;
mod explain;
pub mod expr;
mod finish;
pub mod large_objects;
mod literals;
mod locking_cursor;
mod money;
pub mod names;
mod newer_columns;
pub mod objects;
pub mod query;
mod relations;
pub mod rewrite;
pub mod routines;
pub mod scope;
mod shape;
pub mod stored;
mod system_columns;
mod table_locks;
pub mod temporary;
mod user_types;
pub mod utility;
mod vacuum;
pub mod view;

use std::cell::RefCell;

use dml::copy;
pub use finish::prepare_partitions;
pub use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::{CatalogSnapshot, Table, ViewTable};
use phantom_ir::bound::{CursorLocks, Expr, ExprKind, Query, Relation};
use phantom_memory::Meter;
pub use phantom_parser::{Piece, Splitter, split, unsupported, words};
use phantom_settings::Settings;
use phantom_statement::cluster_calls::ClusterCall;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::described::ParameterDomain;
use phantom_statement::schema::{Exemptions, TableName};
use phantom_statement::{Body, Declared, LiteralReading, Prepared, ResultColumn, needs};
use phantom_types::{EvalContext, TypeId};
use query::cluster_calls;
use query::level::QueryLevel;
use query::with::{self, Named};
pub use routines::nested::bind_nested;
use routines::setting_changes::with_current_identity;
use scope::Range;
pub use shape::prepare_shape;
use stored::constants::Origin;
pub use stored::index_formulas;
pub use view::{grouping_keys, is_writable, system_query, used_columns, view_definition};

/// The maximum number of expression nodes that one statement may copy. IN, BETWEEN and CASE repeat
/// operands, so nesting them could expand a short text exponentially.
const COPIES_MAX: usize = 1 << 18;

/// The inputs of binding besides the statement's text.
#[derive(Clone, Copy)]
pub struct Context<'a> {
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

/// The objects outside its database's catalog that a session's statement may need. Such a plan is never cached.
pub struct SessionObjects {
    /// The named prepared statements.
    pub prepared: Arc<Map<String, Arc<Prepared>>>,
    /// The catalog of all databases.
    pub cluster: Arc<CatalogSnapshot>,
}

impl Context<'_> {
    /// The context for a value that must be computed now. The meter of `eval` is only for folding,
    /// which may give up.
    pub fn eval_now(&self) -> EvalContext {
        self.eval.bounded()
    }
}

/// Parses and binds one statement.
///
/// `parameter_types` are the types that the client declared for `$1`, `$2`, ..; 0 is "infer".
///
/// # Errors
/// The errors of PostgreSQL's parser and analyzer; `42601` for several statements.
pub fn prepare(text: &str, parameter_types: &[u32], context: Context<'_>) -> Result<Prepared> {
    let mut statements = phantom_parser::parse(text)?.into_iter();
    let Some(statement) = statements.next() else {
        let parameters = Binder::new(text, parameter_types, context)?.finish_parameters()?;
        return Ok(Prepared::new(text, Body::Empty, parameters, Vec::new()));
    };
    if statements.next().is_some() {
        return Err(Error::new(
            sqlstate::SYNTAX_ERROR,
            "cannot insert multiple commands into a prepared statement",
        ));
    }
    let eval = EvalContext { meter: Meter::folding(), ..context.eval.clone() };
    let context = Context { eval: &eval, ..context };
    if !matches!(statement.node, Node::ExecuteStmt(_))
        && let Some(expanded) = execute::expand(text, &statement.node, context)?
    {
        let prepared =
            prepare(&expanded.text, parameter_types, context).map_err(|it| it.with_position(0))?;
        return Ok(Prepared { text: text.into(), is_single_use: true, ..prepared });
    }
    if let Node::ExplainStmt(explain) = &statement.node {
        return explain::explain(text, explain, parameter_types, context);
    }
    with_current_identity(|calls_identity| {
        let mut binder = Binder::new(text, parameter_types, context)?;
        binder.routines.calls_identity = calls_identity;
        let bound = binder.statement(&statement.node)?;
        Ok(binder.finish(bound)?.0)
    })
}

/// Parses and binds a step of a schema change that has exemptions.
///
/// # Errors
/// As `prepare`.
pub fn prepare_step(
    text: &str,
    exemptions: &Arc<Exemptions>,
    context: Context<'_>,
) -> Result<Prepared> {
    let eval = EvalContext { meter: Meter::folding(), ..context.eval.clone() };
    with_current_identity(|calls_identity| {
        let mut binder = Binder::new(text, &[], Context { eval: &eval, ..context })?;
        binder.routines.calls_identity = calls_identity;
        binder.exemptions = Some(Arc::clone(exemptions));
        binder.dependencies.is_single_use = true;
        let bound = binder.statement(&statement_of(text)?)?;
        Ok(binder.finish(bound)?.0)
    })
}

/// Binds a statement again, with the values of its literals if they last.
///
/// # Errors
/// As `prepare`.
pub fn prepare_again(
    old: &Prepared,
    parameter_types: &[u32],
    context: Context<'_>,
) -> Result<Prepared> {
    let kept = old.literals.as_ref().filter(|it| it.is_current(context.catalog, context.settings));
    let has_keys = !old.cursor_tables.is_empty() && !matches!(old.body, Body::Declare(_));
    if old.cursor.is_none() && !has_keys && (kept.is_none() || old.explains) {
        return prepare(&old.text, parameter_types, context);
    }
    prepare_query(&old.text, parameter_types, old.cursor, has_keys, kept, context)
}

/// Parses and binds a query. `locks` is set for that of a cursor with a locking clause, which the plan cache never keeps.
fn prepare_query(
    text: &str,
    parameter_types: &[u32],
    locks: Option<CursorLocks>,
    has_keys: bool,
    kept: Option<&Arc<LiteralReading>>,
    context: Context<'_>,
) -> Result<Prepared> {
    let eval = EvalContext { meter: Meter::folding(), ..context.eval.clone() };
    with_current_identity(|calls_identity| {
        let mut binder = Binder::new(text, parameter_types, Context { eval: &eval, ..context })?;
        binder.routines.calls_identity = calls_identity;
        binder.routines.cursor = locks;
        if locks.is_some() {
            binder.routines.reader = phantom_statement::internal_requests::RowReader::Cursor;
        }
        binder.dependencies.is_single_use = locks.is_some() || has_keys;
        binder.routines.is_named_cursor = has_keys;
        binder.literals.kept = kept.cloned();
        let node = statement_of(text)?;
        let bound = binder.statement(&node)?;
        if let (Node::SelectStmt(_), Bound::Query(query)) = (&node, &bound.0) {
            locking_cursor::split(&mut binder, &node, query, None);
        }
        Ok(binder.finish(bound)?.0)
    })
}

/// A bound statement whose parameter types may still be open.
pub enum Bound {
    /// A query.
    Query(Box<Query>),
    /// Anything else.
    Other(Box<Body>),
}

/// A statement and the columns of its result.
pub type BoundStatement = (Bound, Vec<ResultColumn>);

/// The state of binding one statement.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Binder<'a> {
    /// The statement's text.
    pub text: &'a str,
    /// The catalog and the session.
    pub context: Context<'a>,
    /// The types of the parameters that were seen or declared; `None` is not yet known.
    pub parameters: Vec<Option<TypeId>>,
    /// See `Prepared::parameter_domains`.
    parameter_domains: Map<usize, ParameterDomain>,
    /// The whole rows that were bound, each with the OID of its table.
    whole_rows: Vec<(Expr, u32)>,
    /// The `RangeColumn::row_type` of each scalar subquery, by its number.
    subquery_row_types: Map<u16, Option<u32>>,
    /// The tables of the statement.
    pub relations: Vec<Relation>,
    /// All relations of the statement, by their numbers.
    pub ranges: Map<u16, Range>,
    /// The number of derived relations, which are not tables.
    next_derived: u16,
    /// The relations of the set-returning calls in those select lists whose WHERE is volatile.
    filtered_lists: phantom_base::Set<u16>,
    /// The number of subqueries in expressions.
    next_subquery: u16,
    /// The collations of the scalar ones, by their numbers.
    subquery_collations: Map<u16, phantom_catalog::Collation>,
    /// The visible WITH queries, innermost last, and the count of all so far.
    common: Vec<Named>,
    next_common: u16,
    /// The error for a write in the next WITH; `None` for the first WITH of a statement that may have one.
    no_writes_in_with: Option<&'static str>,
    /// The arguments of GROUPING, each with its position in the text.
    grouping_arguments: Vec<(Expr, i32)>,
    /// The working tables of recursive queries, as referenced inside them.
    working: Set<u16>,
    /// Their columns from SEARCH and CYCLE, which `*` leaves out.
    unstarred: Vec<Expr>,
    /// The enclosing query levels, innermost last.
    outer: Vec<QueryLevel>,
    /// The query that is being bound.
    pub level: QueryLevel,
    /// The byte offset of each column's first reference, inside and outside aggregates, for errors
    /// that are found later.
    pub first_use: Map<(bool, u16, u16), i32>,
    /// The names in the current and enclosing FROM clauses that their subqueries cannot see.
    beside: Vec<String>,
    /// The names of WITH queries that are defined later in their list.
    later: Vec<String>,
    /// The source of the text that is being bound.
    origin: Origin,
    /// For CREATE VIEW: the tables that the statement names directly, and the byte offsets and
    /// schemas of its unqualified table names.
    pub read: Vec<ViewTable>,
    /// See `read`.
    pub unqualified: Vec<(usize, String)>,
    /// The views being expanded, innermost last.
    views: Vec<Arc<Table>>,
    /// The facts that the plan relies on.
    pub dependencies: Dependencies,
    literals: literals::SessionLiterals,
    /// The cursor that is declared for the query, if one is.
    declared: Option<Declared>,
    /// The statement's call of a function that the control plane runs.
    cluster_call: Option<Arc<ClusterCall>>,
    /// The number of expression nodes copied so far.
    copied: usize,
    /// The statement's accesses to tables, for privilege checks.
    seen: needs::Seen,
    /// How the names in a view resolve, if it is bound in order to print it.
    notes: Option<RefCell<view::Notes>>,
    /// Whether the statement is CREATE VIEW.
    pub defines_view: bool,
    /// The table that CREATE TABLE defines.
    pub creating: Option<TableName>,
    /// Aggregates that subqueries have moved to outer queries, by placeholder relation: the depth
    /// of that query, and the value there.
    outer_aggregates: Map<u16, (usize, Expr)>,
    /// The depths of the outer queries that are binding a subquery in an expression.
    sublink_depths: Vec<usize>,
    lookups: access::Lookups,
    /// The relations that are named with ONLY.
    named_with_only: Set<u16>,
    /// See `Prepared::partition_steps`.
    pub partition_steps: Option<Vec<phantom_statement::schema::Step>>,
    /// See `Prepared::exemptions`.
    exemptions: Option<Arc<Exemptions>>,
    /// Whether `current_user` and its like are bound as placeholders, in order to print them.
    keeps_keywords: bool,
    /// Whether any value can have a domain.
    tracks_domains: bool,
    /// The aggregates that return arrays, each with its `domain_of`.
    array_aggregates: Vec<(Expr, Option<u32>)>,
    /// Whether EXPLAIN shows the plan, which must then have its partitions.
    shows_plan: bool,
    /// The routines that the statement calls, and the variables in scope.
    pub routines: routines::Routines,
}

impl<'a> Binder<'a> {
    /// Starts a statement whose parameters have the `declared` types.
    pub fn new(text: &'a str, declared: &[u32], context: Context<'a>) -> Result<Self> {
        let mut parameters = Vec::with_capacity(declared.len());
        let mut parameter_domains = Map::new();
        for (at, &oid) in declared.iter().enumerate() {
            if let Some(column) = context.catalog.domain_column(oid) {
                parameter_domains.insert(at, ParameterDomain { oid, is_declared: true });
                parameters.push(Some(column.ty));
            } else {
                parameters.push(declared_type(oid, context.catalog)?);
            }
        }
        Ok(Self {
            text,
            context,
            parameters,
            parameter_domains,
            whole_rows: Vec::new(),
            subquery_row_types: Map::new(),
            relations: Vec::new(),
            ranges: Map::new(),
            next_derived: 0,
            filtered_lists: phantom_base::Set::new(),
            next_subquery: 0,
            subquery_collations: Map::new(),
            common: Vec::new(),
            next_common: 0,
            no_writes_in_with: Some(with::NOT_AT_TOP),
            grouping_arguments: Vec::new(),
            working: Set::new(),
            unstarred: Vec::new(),
            outer: Vec::new(),
            level: QueryLevel::default(),
            first_use: Map::new(),
            beside: Vec::new(),
            later: Vec::new(),
            origin: Origin::Session,
            read: Vec::new(),
            unqualified: Vec::new(),
            views: Vec::new(),
            dependencies: Dependencies::default(),
            literals: literals::SessionLiterals::default(),
            declared: None,
            cluster_call: None,
            copied: 0,
            seen: needs::Seen::default(),
            notes: None,
            defines_view: false,
            creating: None,
            outer_aggregates: Map::new(),
            sublink_depths: Vec::new(),
            lookups: access::Lookups::default(),
            named_with_only: Set::new(),
            partition_steps: None,
            exemptions: None,
            keeps_keywords: false,
            tracks_domains: context.catalog.has_domains(),
            array_aggregates: Vec::new(),
            shows_plan: false,
            routines: routines::Routines::default(),
        })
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
    pub fn error(
        &self,
        code: phantom_base::SqlState,
        location: i32,
        message: impl Into<String>,
    ) -> Error {
        self.located(location, Error::new(code, message))
    }

    /// The error for an absent feature at a byte offset in the text.
    #[track_caller]
    pub fn unsupported(&self, location: i32, what: impl Into<String>) -> Error {
        self.located(location, Error::unsupported(what))
    }

    /// Copies an operand, counting it against `COPIES_MAX`.
    ///
    /// # Errors
    /// `54001` past `COPIES_MAX`.
    fn copy(&mut self, expr: &Expr) -> Result<Expr> {
        self.copied = self.copied.saturating_add(expr.size());
        if self.copied <= COPIES_MAX {
            return Ok(expr.clone());
        }
        let message = "the statement is too complex";
        Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
            .with_detail("Nested IN, BETWEEN and CASE expressions copy their operands too often.")
            .with_hint("Compare columns instead of such expressions."))
    }

    /// Binds a statement of any kind.
    pub fn statement(&mut self, node: &Node) -> Result<BoundStatement> {
        self.no_writes_in_with = with::refusal_of_writes(node);
        if let Some(bound) = cluster_calls::subscription_statement(self, node) {
            return Ok(bound);
        }
        let body = match node {
            Node::SelectStmt(select) if select.into_clause.is_none() => {
                let call = (self.context.ddl)(self, node)?;
                let moved = cluster_calls::moved_to_from(select);
                let select = moved.as_ref().unwrap_or(select);
                return call.map_or_else(|| self.select_statement(select), Ok);
            }
            Node::AlterSystemStmt(alter) => return self.alter_system(alter),
            Node::InsertStmt(_) | Node::UpdateStmt(_) | Node::DeleteStmt(_) => {
                let write = self.write(node)?;
                let estimates = estimates::overriding(self, &write.query)?;
                return Ok(estimates.unwrap_or_else(|| self.outermost(write)));
            }
            Node::MergeStmt(merge) => return dml::merge::merge_statement(self, merge),
            Node::CallStmt(call) => {
                return (self.context.ddl)(self, node)?
                    .map_or_else(|| self.call_statement(call), Ok);
            }
            _ if large_objects::are_changed_by(node) => return large_objects::change(self, node),
            Node::DoStmt(block) => return Self::do_statement(block),
            Node::DeclareCursorStmt(declare) => return cursor::declare_cursor(self, declare),
            Node::PrepareStmt(prepare) => Body::Utility(cursor::prepare_statement(self, prepare)?),
            Node::ExecuteStmt(execute) => Body::Utility(cursor::execute_statement(self, execute)?),
            Node::ConstraintsSetStmt(set) => return constraints::set_constraints(self, set),
            Node::VacuumStmt(vacuum) => return vacuum::vacuum(self, vacuum),
            Node::LockStmt(lock) => Body::Lock(table_locks::bind(self, lock)?),
            Node::CopyStmt(copy) => copy::copy_statement(self, copy)?,
            other => {
                return (self.context.ddl)(self, other)?
                    .map_or_else(|| utility::utility_statement(self, other), Ok);
            }
        };
        Ok((Bound::Other(Box::new(body)), Vec::new()))
    }

    /// Checks that no use of a parameter is still untyped. A later use can infer the type after an
    /// earlier one accepted any (`$1 IS NULL`).
    fn check_parameters(&self, query: &Query) -> Result<()> {
        let Some((index, location)) = untyped_parameter(query, &self.parameters) else {
            return Ok(());
        };
        let message = format!("could not determine data type of parameter ${}", index + 1);
        Err(self.error(sqlstate::AMBIGUOUS_PARAMETER, location, message))
    }

    /// The types of all parameters, once the statement is bound.
    fn finish_parameters(&mut self) -> Result<Vec<TypeId>> {
        let mut types = Vec::with_capacity(self.parameters.len());
        for (at, ty) in self.parameters.iter().enumerate() {
            types.push(ty.ok_or_else(|| {
                Error::new(
                    sqlstate::INDETERMINATE_DATATYPE,
                    format!("could not determine data type of parameter ${}", at + 1),
                )
            })?);
        }
        Ok(types)
    }
}

/// Finds an untyped use of a parameter that has a type in `types`, and its position. A parameter
/// with no type at all is a different error.
fn untyped_parameter(query: &Query, types: &[Option<TypeId>]) -> Option<(u16, i32)> {
    let mut untyped = None;
    query.for_each_expr(&mut |expr| {
        expr.any(&mut |expr| {
            if let ExprKind::Param(index) = expr.kind
                && expr.ty == TypeId::UNKNOWN
                && types.get(usize::from(index)).is_some_and(Option::is_some)
            {
                untyped = untyped.or(Some((index, expr.typmod)));
            }
            untyped.is_some()
        });
    });
    query.for_each_query(&mut |inside| {
        untyped = untyped.or_else(|| untyped_parameter(inside, types));
    });
    untyped
}

/// The type that a client declared for a parameter; `None` means that it is inferred.
fn declared_type(oid: u32, catalog: &CatalogSnapshot) -> Result<Option<TypeId>> {
    match TypeId::from_oid(oid).filter(|ty| catalog.has_type(*ty)) {
        Some(TypeId::UNKNOWN) => Ok(None),
        Some(ty) if ty.is_pseudo() => {
            let message = format!("cannot accept a value of type {}", ty.name());
            Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
        }
        Some(ty) => Ok(Some(ty)),
        None if oid == 0 => Ok(None),
        None => Err(Error::unsupported(match unsupported::type_of_oid(oid) {
            Some(name) => format!("type {name}"),
            None => format!("type with OID {oid}"),
        })),
    }
}

/// The node inside a boxed child of the tree.
pub fn inner(node: Option<&pg_query::protobuf::Node>) -> Option<&Node> {
    node.and_then(|node| node.node.as_ref())
}

/// The text of a String node.
pub fn string_of(node: &pg_query::protobuf::Node) -> Option<&str> {
    match node.node.as_ref()? {
        Node::String(text) => Some(&text.sval),
        _ => None,
    }
}

/// The texts of a list of String nodes; others are left out.
pub fn strings_of(nodes: &[pg_query::protobuf::Node]) -> Vec<&str> {
    nodes.iter().filter_map(string_of).collect()
}

/// Parses a statement that the binder has written.
pub fn statement_of(text: &str) -> Result<Node> {
    phantom_parser::parse(text)?
        .pop()
        .map(|it| it.node)
        .ok_or_else(|| Error::internal("a step is empty"))
}
