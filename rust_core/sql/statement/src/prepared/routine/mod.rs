//! The data that the binder produces for routines, and that a session's interpreter runs.
//!
//! - `program` has the instructions of a routine's body, with its SQL still as text.
//! - `staged` has the plan of a statement that calls routines or fires triggers.
//! - `view` describes the state of the database that such a statement reads.
//! - The interpreter cannot bind, so it sends a `Binding` to the parse pool and receives a `Bound`.

pub mod program;
pub mod staged;
pub mod view;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, sqlstate};
use phantom_catalog::{Collation, Routine, Table};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::signature::Volatility;
use phantom_types::{Datum, NO_TYPMOD, TypeId};
use program::{Conflict, Program};

use crate::prepared::{Prepared, ResultColumn};

/// Begins the source of a routine whose standard body was bound at its creation.
pub const BOUND_BODY: &str = "/* bound */ ";

/// Stands for the domain of a value that may have one, or may be an array of one.
pub const UNKNOWN_DOMAIN: u32 = u32::MAX;
/// Set in the OID of a domain's array type, and in `UNKNOWN_DOMAIN`.
pub const ARRAY_BIT: u32 = 1;

/// The fields of a row.
pub type Fields = Arc<[ResultColumn]>;

/// A field that is no column of a table.
pub fn field(name: &str, ty: TypeId, typmod: i32) -> ResultColumn {
    ResultColumn {
        name: name.to_owned(),
        table: 0,
        attnum: 0,
        ty,
        typmod,
        collation: Collation::Default,
        domain: None,
        row_type: None,
        described: None,
    }
}

/// The fields of a table's row type: its columns, except dropped ones.
pub fn fields_of(table: &Table) -> Fields {
    let columns = (1..).zip(&table.columns).filter(|(_, column)| !column.is_dropped);
    let of_column = |(attnum, column): (u16, &phantom_catalog::Column)| ResultColumn {
        collation: column.collation,
        domain: column.domain,
        table: table.oid,
        attnum,
        ..field(&column.name, column.ty, column.typmod)
    };
    columns.map(of_column).collect()
}

/// The type of a variable's current value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A value of a type, with a modifier.
    Scalar(TypeId, i32),
    /// A row, which may be NULL as a whole.
    Row(Fields),
    /// A record that has no fields yet.
    Unassigned,
}

impl Shape {
    /// A value of a type without a modifier.
    pub fn of(ty: TypeId) -> Self {
        Self::Scalar(ty, NO_TYPMOD)
    }
}

/// The code that a call runs.
#[derive(Clone, Debug, PartialEq)]
pub enum Code {
    /// A function or procedure.
    Routine(Arc<Routine>),
    /// The body of a DO.
    Block(Arc<str>),
    /// A trigger function, for the rows of a table.
    Trigger(Arc<Routine>, Arc<Table>),
    /// The WHEN of a trigger, for the rows of a table.
    Condition(Arc<str>, Arc<Table>),
    /// The statement of a foreign key's action on a table, which runs as the table's owner.
    Action(Arc<str>, Arc<Table>),
}

/// A routine with the types that one call gives to its polymorphic parameters and its result.
#[derive(Clone, Debug)]
pub struct Callee {
    /// The code to run.
    pub code: Code,
    /// All parameters in order, outputs too. A call passes the inputs. It passes a row as a value that is NULL
    /// if the row is, followed by the fields.
    pub parameters: Vec<Shape>,
    /// The columns of its result.
    pub columns: Fields,
    /// Whether it returns rows rather than single values.
    pub is_row: bool,
    /// Whether its result distinguishes NULL from a row of NULLs. A set then has an extra last column, which
    /// is true, unlike the NULLs that pad it beside a longer set. Other routines return no row for NULL.
    pub marks_null: bool,
    /// The domains that the call gives to polymorphic parameters or to their elements, by position.
    pub domains: Map<usize, u32>,
    /// The collation of the call's arguments.
    pub collation: Collation,
    /// Identifies all of the above within one version of the catalog.
    pub key: u128,
    /// The role that calls it, if that is not the current one.
    pub caller: Option<u32>,
}

impl Callee {
    /// Creates a callee, and computes its key.
    pub fn new(code: Code, parameters: Vec<Shape>, columns: Fields, is_row: bool) -> Self {
        let identity = match &code {
            Code::Routine(routine) => format!("routine {} {}", routine.oid, routine.version),
            Code::Block(source) => format!("block {source}"),
            Code::Trigger(routine, table) => format!("trigger {} {}", routine.oid, table.oid),
            Code::Condition(text, table) | Code::Action(text, table) => {
                format!("text {} {text}", table.oid)
            }
        };
        let described = format!("{parameters:?} {columns:?} {identity}");
        let key = xxhash_rust::xxh3::xxh3_128(described.as_bytes());
        Self {
            code,
            parameters,
            columns,
            is_row,
            marks_null: false,
            domains: Map::new(),
            collation: Collation::Default,
            key,
            caller: None,
        }
    }

    /// A callee that runs an internal statement, which may read `old` and `new` of a table.
    pub fn action(table: &Arc<Table>, text: String) -> Arc<Self> {
        let code = Code::Action(text.into(), Arc::clone(table));
        Arc::new(Self::new(code, Vec::new(), Arc::default(), true))
    }

    /// The same callee with `domains`.
    #[must_use]
    pub fn with_domains(self, domains: Map<usize, u32>) -> Self {
        if domains.is_empty() {
            return self;
        }
        let key = xxhash_rust::xxh3::xxh3_128(format!("{} {domains:?}", self.key).as_bytes());
        Self { domains, key, ..self }
    }

    /// The same callee with `collation`.
    #[must_use]
    pub fn with_collation(self, collation: Collation) -> Self {
        if collation.is_default() {
            return self;
        }
        let key =
            xxhash_rust::xxh3::xxh3_128(format!("{} {}", self.key, collation.oid()).as_bytes());
        Self { collation, key, ..self }
    }

    /// The same callee with `marks_null`.
    #[must_use]
    pub fn marking_null(&self) -> Self {
        let key = xxhash_rust::xxh3::xxh3_128(&self.key.to_le_bytes());
        Self { marks_null: true, key, ..self.clone() }
    }

    /// The stored routine, if the code is one.
    pub fn routine(&self) -> Option<&Arc<Routine>> {
        match &self.code {
            Code::Routine(routine) | Code::Trigger(routine, _) => Some(routine),
            Code::Block(_) | Code::Condition(..) | Code::Action(..) => None,
        }
    }

    /// Whether its queries read at the view of the calling statement. Otherwise each takes a new view.
    pub fn shares_view(&self) -> bool {
        self.is_stable()
            || self
                .routine()
                .is_some_and(|routine| phantom_catalog::built_in_routines::reads_at_view(routine))
    }

    /// Whether equal calls of one statement may share a result.
    pub fn is_stable(&self) -> bool {
        matches!(self.code, Code::Condition(..))
            || self.routine().is_some_and(|routine| routine.volatility != Volatility::Volatile)
    }

    /// Its owner, if it is an aggregate. That role, and not the caller, needs EXECUTE on the support functions.
    pub fn aggregate_owner(&self) -> Option<u32> {
        self.routine()
            .filter(|routine| routine.aggregate.is_some())
            .map(|routine| routine.access.owner)
    }

    /// Whether its text was bound when it was stored, as that of a trigger's WHEN is.
    pub fn is_stored(&self) -> bool {
        let is_bound = |routine: &Arc<Routine>| {
            routine.standard_body.is_some() && routine.source.starts_with(BOUND_BODY)
        };
        matches!(self.code, Code::Condition(..)) || self.routine().is_some_and(is_bound)
    }

    /// Whether it returns any number of rows.
    pub fn returns_set(&self) -> bool {
        self.routine().is_some_and(|routine| routine.returns_set)
    }
}

/// A routine that is ready to run: its instructions, and the types of its variables.
#[derive(Debug)]
pub struct LoadedRoutine {
    /// The callee that was loaded.
    pub callee: Arc<Callee>,
    /// Its instructions.
    pub program: Program,
    /// The declared type of each variable; `None` if it takes the type of each value.
    pub declared: Vec<Option<Shape>>,
    /// For the variables of a domain, by slot: the cast of the first parameter to that domain.
    pub domains: Map<usize, Expr>,
    /// Like `domains`, for the columns of its result by position.
    pub result_domains: Map<usize, Expr>,
    /// Like `domains`, for each of `Callee::domains` by its OID. The cast to an array of one lets NULL elements pass.
    pub element_checks: Map<u32, Expr>,
    /// Like `domains`, for the fields of row variables by slot and position.
    pub field_checks: Map<(usize, usize), Expr>,
    /// The collations of variables by slot, unless they are the default.
    pub collations: Map<usize, Collation>,
    /// The slots of the input parameters, in the order of a call's arguments.
    pub inputs: Vec<usize>,
    /// The slots of the output parameters.
    pub outputs: Vec<usize>,
    /// The number of leading slots that `$1`, `$2`, .. refer to.
    pub positional: usize,
    /// Its name in the context of errors.
    pub name: String,
    /// Whether the program was made from a body in SQL.
    pub is_sql: bool,
}

impl LoadedRoutine {
    /// Whether a slot is that of a polymorphic parameter whose argument has a domain already.
    pub fn is_given_domain(&self, slot: usize) -> bool {
        let all = self.callee.routine().into_iter().flat_map(|routine| &routine.parameters);
        let parameter = all
            .enumerate()
            .filter(|(_, parameter)| !self.is_sql || parameter.mode.is_input())
            .nth(slot);
        parameter.is_some_and(|(place, _)| self.callee.domains.contains_key(&place))
    }

    /// Whether a cast is to a domain that the call gives to its polymorphic parameters.
    pub fn is_polymorphic_domain(&self, cast: &Expr) -> bool {
        let ExprKind::Call(_, arguments) = &cast.kind else { return false };
        self.callee
            .domains
            .values()
            .any(|domain| arguments[1].kind == ExprKind::Const(Datum::Oid(*domain)))
    }

    /// Whether a variable or the result has a domain. Only the interpreter checks those.
    pub fn has_domains(&self) -> bool {
        !self.domains.is_empty() || !self.result_domains.is_empty()
    }
}

/// The variables that a statement of a routine can read.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Environment {
    /// The visible names, innermost first, each with its slot. A name without a slot is a label, which
    /// qualifies the names between it and the label before it.
    pub names: Vec<(String, Option<usize>)>,
    /// The type of each slot.
    pub shapes: Vec<Shape>,
    /// `ResultColumn::domain` for each value after the USING of an EXECUTE.
    pub using_domains: Vec<Option<u32>>,
    /// See `Loaded::collations`.
    pub collations: Map<usize, Collation>,
    /// See `Loaded::domains`.
    pub domains: Map<usize, Expr>,
    /// The number of leading slots that `$1`, `$2`, .. refer to.
    pub positional: usize,
    /// The meaning of a name that is both a variable and a column.
    pub conflict: Conflict,
    /// The transition tables of a trigger.
    pub tables: Vec<(String, Fields)>,
    /// See `Callee::is_stored`.
    pub is_stored: bool,
    /// Whether the text is that of a `Code::Action`, which no client can write.
    pub is_action: bool,
    /// See `Callee::aggregate_owner`.
    pub aggregate_owner: Option<u32>,
    /// Whether the text is that of PL/pgSQL's EXECUTE, whose plan is not kept.
    pub is_dynamic: bool,
    /// Whether the text is the query of a cursor or a loop.
    pub is_cursor: bool,
    /// Set if the text is one of the queries of a `LockingCursor`.
    pub cursor_part: Option<CursorPart>,
    /// The session's earlier reading of the text's literals.
    pub literals: Option<Arc<super::LiteralReading>>,
    /// The type and modifier of the variable to which the text is assigned, if its literals depend on the session.
    pub target: Option<(TypeId, i32)>,
}

/// One of the queries of a `LockingCursor`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CursorPart {
    /// `LockingCursor::listing`
    Listing,
    /// `LockingCursor::locking`
    Locking {
        /// Whether its rows end with the keys for WHERE CURRENT OF.
        has_keys: bool,
    },
}

/// The origin of a nested statement's parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The variable in a slot.
    Scalar(usize),
    /// A field of the row in a slot.
    Field(usize, usize),
    /// True, or NULL if the row in a slot is NULL.
    Presence(usize),
    /// The packed rows of a transition table.
    Table(usize),
}

/// Marks a statement that a routine or a staged plan runs. Its text cannot be bound alone.
#[derive(Debug, Default)]
pub struct NestedUse {
    /// The origin of each parameter. Empty for a part of a staged plan.
    pub sources: Vec<Source>,
    /// Whether it is an expression whose value is a row. It then returns the fields, or no row for NULL.
    pub yields_row: bool,
    /// For CREATE TABLE AS: the variables that its steps can read. The statement has a parameter for each.
    pub environment: Option<Environment>,
}

/// The role of a text in a routine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Usage {
    /// A statement.
    Statement,
    /// A statement of which only the first row is used, so that a query locks no other.
    FirstRow,
    /// A query whose result is discarded.
    Perform,
    /// An expression.
    Expression,
    /// `target[..] = value`, which yields the new value of the variable in a slot, or of its field. For an
    /// element of an array, it yields a row of the element and its subscripts.
    Element(usize, Option<String>),
}

/// A request of the interpreter to the binder.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "it is always behind an Arc")]
pub enum Binding {
    /// Loads a routine. A DO comes with its compiled body.
    Routine(Arc<Callee>, Option<String>),
    /// Binds a text.
    Sql(Arc<str>, Usage, Environment),
    /// Finds the conversion of a value that is assigned to a type with a modifier.
    Cast(TypeId, (TypeId, i32)),
}

/// The binder's answer to a `Binding`.
#[derive(Clone, Debug)]
pub enum Bound {
    /// A loaded routine.
    Routine(Arc<LoadedRoutine>),
    /// A statement.
    Statement(Arc<Prepared>),
    /// The statements of a text that has several. Each must be bound after the one before has run.
    Script(Vec<Arc<str>>),
    /// A conversion of the first parameter.
    Cast(Arc<Expr>),
}

/// The mark of `stale()`.
const STALE: &str = "StaleNestedStatement";

/// The error of a nested statement whose tables have changed. The interpreter binds it again if it can.
pub fn stale() -> Error {
    let message = "could not run the statement because of a concurrent schema change";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_hint("Run the transaction again.")
        .with_routine(STALE)
}

/// Whether an error is `stale()`.
pub fn is_stale(error: &Error) -> bool {
    error.place.routine == STALE
}

/// The error for a field of a record that has no fields yet.
pub fn not_assigned(record: &str) -> Error {
    let message = format!("record \"{record}\" is not assigned yet");
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .with_detail("The tuple structure of a not-yet-assigned record is indeterminate.")
}

/// The error for a field that a record lacks.
pub fn no_field(record: &str, field: &str) -> Error {
    let message = format!("record \"{record}\" has no field \"{field}\"");
    Error::new(sqlstate::UNDEFINED_COLUMN, message)
}
