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
mod context;
mod current_of;
pub mod cursor;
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
mod parameters;
pub mod query;
pub mod range_table;
pub mod resolver;
pub mod rewrite;
pub mod routines;
mod row_types;
pub mod scope;

pub mod stored;
mod system_columns;
mod table_locks;
pub mod temporary;
pub mod typed;
mod user_types;
pub mod utility;
mod vacuum;
pub mod view;

use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_ir::bound::{CursorLocks, Query};
use phantom_memory::Meter;
use phantom_statement::cluster_calls::ClusterCall;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::Exemptions;
use phantom_statement::{Body, CursorDeclaration, LiteralReading, Prepared, ResultColumn, needs};
use phantom_types::{EvalContext, TypeId};

pub use context::{BindContext, SessionContext, SessionObjects};
use dml::copy;
pub use finish::prepare_partitions;
use parameters::Parameters;
use query::cluster_calls;
use query::level::{OuterLevels, QueryLevel};
use query::with::{self, CteScope};
use range_table::RangeTable;
use resolver::{Resolver, TextSource};
pub use routines::nested::bind_nested;
use routines::setting_changes::with_current_identity;

pub use stored::index_formulas;
use typed::{DeclaredType, TypedExpr, exprs_of};
pub use view::{grouping_keys, is_writable, system_query, used_columns};

/// Parses and binds one statement.
///
/// `parameter_types` are the types that the client declared for `$1`, `$2`, ..; 0 is "infer".
///
/// # Errors
/// The errors of PostgreSQL's parser and analyzer; `42601` for several statements.
pub fn prepare(
    text: &str,
    parameter_types: &[u32],
    context: SessionContext<'_>,
) -> Result<Prepared> {
    let mut statements = phantom_parser::parse(text)?.into_iter();
    let Some(statement) = statements.next() else {
        let parameters = Binder::new(text, parameter_types, context)?.parameters.types()?;
        return Ok(Prepared::new(text, Body::Empty, parameters, Vec::new()));
    };
    if statements.next().is_some() {
        return Err(Error::new(
            sqlstate::SYNTAX_ERROR,
            "cannot insert multiple commands into a prepared statement",
        ));
    }
    let eval = EvalContext { meter: Meter::folding(), ..context.eval.clone() };
    let context = SessionContext { eval: &eval, ..context };
    if !matches!(statement.node, Node::ExecuteStmt(_))
        && let Some(expanded) = execute::expand(text, &statement.node, context)?
    {
        let prepared = prepare(&expanded.text, parameter_types, context)
            .map_err(|error| error.with_position(0))?;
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
    context: SessionContext<'_>,
) -> Result<Prepared> {
    let eval = EvalContext { meter: Meter::folding(), ..context.eval.clone() };
    with_current_identity(|calls_identity| {
        let context = BindContext::new(text, SessionContext { eval: &eval, ..context });
        let mut binder =
            Binder::in_context(BindContext { exemptions: Some(exemptions), ..context }, &[])?;
        binder.routines.calls_identity = calls_identity;

        binder.dependencies.is_single_use = true;
        let bound = binder.statement(&statement_of(text)?)?;
        Ok(binder.finish(bound)?.0)
    })
}

/// Binds a statement again. Its literals keep their earlier values if those are still current.
///
/// # Errors
/// As `prepare`.
pub fn prepare_again(
    old: &Prepared,
    parameter_types: &[u32],
    context: SessionContext<'_>,
) -> Result<Prepared> {
    let earlier_reading = old
        .literals
        .as_ref()
        .filter(|reading| reading.is_current(context.catalog, context.settings));
    let has_keys = !old.cursor_tables.is_empty() && !matches!(old.body, Body::Declare(_));
    if old.cursor.is_none() && !has_keys && (earlier_reading.is_none() || old.explains) {
        return prepare(&old.text, parameter_types, context);
    }
    prepare_query(&old.text, parameter_types, old.cursor, has_keys, earlier_reading, context)
}

/// Parses and binds a query. `locks` is set for the query of a cursor with a locking clause, which the plan
/// cache never keeps.
fn prepare_query(
    text: &str,
    parameter_types: &[u32],
    locks: Option<CursorLocks>,
    has_keys: bool,
    earlier_reading: Option<&Arc<LiteralReading>>,
    context: SessionContext<'_>,
) -> Result<Prepared> {
    let eval = EvalContext { meter: Meter::folding(), ..context.eval.clone() };
    with_current_identity(|calls_identity| {
        let mut binder =
            Binder::new(text, parameter_types, SessionContext { eval: &eval, ..context })?;
        binder.routines.calls_identity = calls_identity;
        binder.routines.cursor = locks;
        if locks.is_some() {
            binder.routines.reader = phantom_statement::internal_requests::RowReader::Cursor;
        }
        binder.dependencies.is_single_use = locks.is_some() || has_keys;
        binder.routines.is_named_cursor = has_keys;
        binder.literals.earlier_reading = earlier_reading.cloned();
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

/// The location of a value that has no position in the statement's text, as in PostgreSQL's syntax trees.
const NO_LOCATION: i32 = -1;

/// A statement and the columns of its result.
pub type BoundStatement = (Bound, Vec<ResultColumn>);

/// The state of binding one statement.
///
/// A function takes the whole of it only if it may bind an expression or a query, or needs most parts. Any other
/// takes its parts, or a `Resolver` to look up names.
pub struct Binder<'a> {
    /// The statement's text, the catalog and the session.
    pub context: BindContext<'a>,
    /// The stored text that is being bound in place of the statement's own, if any.
    pub source: TextSource,
    /// The query that is being bound.
    pub level: QueryLevel,
    outer: OuterLevels,
    ctes: CteScope,
    /// The relations of all its queries.
    pub range_table: RangeTable,
    parameters: Parameters,
    literals: literals::SessionLiterals,
    /// The routines that the statement calls, and the variables in scope.
    pub routines: routines::Routines,

    /// The facts that the plan relies on.
    pub dependencies: Dependencies,
    /// The statement's accesses to tables, for privilege checks.
    seen: needs::PrivilegeFacts,
    /// The statement's name lookups that need USAGE on a schema.
    pub lookups: access::Lookups,
    /// The names in a definition that will be stored or printed.
    pub definition: view::Definition,
    /// The statement's work that is done outside the executor.
    pub extras: Extras,
}

/// The parts of a prepared statement that only some statements have.
#[derive(Default)]
pub struct Extras {
    /// The cursor that is declared for the query.
    declared: Option<CursorDeclaration>,
    /// The call of a function that the control plane runs.
    cluster_call: Option<Arc<ClusterCall>>,
    /// See `Prepared::partition_steps`.
    pub partition_steps: Option<Vec<phantom_statement::schema::Step>>,
}

impl<'a> Binder<'a> {
    /// Starts a statement whose parameters have the `declared` types.
    pub fn new(text: &'a str, declared: &[u32], context: SessionContext<'a>) -> Result<Self> {
        Self::in_context(BindContext::new(text, context), declared)
    }

    fn in_context(context: BindContext<'a>, declared: &[u32]) -> Result<Self> {
        Ok(Self {
            context,
            source: TextSource::default(),
            level: QueryLevel::default(),
            outer: OuterLevels::default(),
            ctes: CteScope::default(),
            range_table: RangeTable::default(),
            parameters: Parameters::declared(declared, context.catalog)?,
            literals: literals::SessionLiterals::default(),
            routines: routines::Routines::default(),
            dependencies: Dependencies::default(),
            seen: needs::PrivilegeFacts::default(),
            lookups: access::Lookups::default(),
            definition: view::Definition::default(),
            extras: Extras::default(),
        })
    }

    /// The parts that look up names.
    pub fn resolver(&self) -> Resolver<'_> {
        let Self { context, source, dependencies, lookups, .. } = self;
        Resolver {
            context,
            source,
            dependencies,
            lookups,
            is_in_routine: self.routines.has_variables(),
        }
    }

    /// Short for `Resolver::type_name`.
    pub fn type_name(&self, ty: TypeId) -> String {
        self.resolver().type_name(ty)
    }

    /// Short for `BindContext::at`.
    pub fn at<T>(&self, location: i32, result: Result<T>) -> Result<T> {
        self.context.at(location, result)
    }

    /// Short for `BindContext::error`.
    #[track_caller]
    pub fn error(&self, code: SqlState, location: i32, message: impl Into<String>) -> Error {
        self.context.error(code, location, message)
    }

    /// Short for `BindContext::unsupported`.
    #[track_caller]
    pub fn unsupported(&self, location: i32, what: impl Into<String>) -> Error {
        self.context.unsupported(location, what)
    }

    /// Whether the statement has any parameter so far.
    pub fn has_parameters(&self) -> bool {
        !self.parameters.0.is_empty()
    }

    /// Binds a statement of any kind.
    pub fn statement(&mut self, node: &Node) -> Result<BoundStatement> {
        self.ctes.write_refusal = with::refusal_of_writes(node);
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
                let estimates = estimates::as_statistics_override(self, &write.query)?;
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
                return (self.context.ddl)(self, other)?.map_or_else(
                    || utility::utility_statement(&self.context, &mut self.dependencies, other),
                    Ok,
                );
            }
        };
        Ok((Bound::Other(Box::new(body)), Vec::new()))
    }
}

/// The node inside a boxed child of the tree.
pub fn node_of(node: Option<&pg_query::protobuf::Node>) -> Option<&Node> {
    node.and_then(|node| node.node.as_ref())
}

/// A node as the child of another.
fn wrap_node(node: Node) -> pg_query::protobuf::Node {
    pg_query::protobuf::Node { node: Some(node) }
}

/// A String node.
fn word(text: &str) -> pg_query::protobuf::Node {
    wrap_node(Node::String(pg_query::protobuf::String { sval: text.to_owned() }))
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
        .map(|statement| statement.node)
        .ok_or_else(|| Error::internal("a step is empty"))
}
