//! The plan of a statement that calls routines or fires triggers.
//!
//! A routine can run any statement, so only the session can run it. The session runs such a plan in stages: BEFORE
//! STATEMENT triggers, inputs, the main statement, actions of foreign keys, and AFTER triggers. The main statement is
//! an ordinary query, which pauses for its calls.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Set};
pub use phantom_catalog::Event;
use phantom_catalog::built_in_routines::vector_columns;
use phantom_catalog::{Table, Timing, Trigger};
use phantom_types::{Datum, TypeId};

use super::program::{self, Program};
use super::{Callee, Fields};
use crate::prepared::{Planned, Prepared};

/// A statement with the work that its session does around it.
#[derive(Clone, Debug)]
pub struct Staged {
    /// The kind of statement.
    pub verb: Verb,
    /// The values that are computed first. Each is appended to the statement's parameters.
    pub inputs: Vec<Input>,
    /// Set if the statement only returns the rows of this call. `main` then does not run.
    pub only_call: Option<Input>,
    /// The statement itself; `None` for CALL, DO and SET CONSTRAINTS.
    pub main: Option<StagedPart>,
    /// The code of each call, by its position (`call_position`).
    pub callables: Vec<Callable>,
    /// The tables whose triggers it may fire.
    pub watched: Vec<WatchedTable>,
    /// The actions of foreign keys that the session performs after the main statement.
    pub actions: Vec<KeyAction>,
    /// The checks of foreign keys that may follow those actions. The executor requests one by an event whose table is
    /// this map's key, the `constraint_of` the foreign key.
    pub late_checks: Map<u32, Arc<Callee>>,
    /// For CALL: the position of each output among the arguments.
    pub outputs: Vec<Option<usize>>,
    /// For SET CONSTRAINTS: the OIDs of the triggers whose deferred firings it runs, and of the keys that it may check.
    pub deferred: Set<u32>,
    /// The queries that run instead if it is fetched in parts, so that only the fetched rows are locked.
    pub locking: Option<Arc<crate::prepared::LockingCursor>>,
    /// The call numbers of the set-returning routines in select lists.
    pub listed_sets: Set<u32>,
    /// The error for fetching it in parts, if the effects of such a routine would then run ahead of the fetches.
    pub fetch_refusal: Option<Error>,
    /// The settings that its query reads only at its start. The statement fails if a call changes one.
    pub fixed_settings: Set<String>,
    /// Whether it may change a value such as `current_user` that is bound into it as a constant.
    pub outdates_identity: bool,
}

/// A value that a statement needs at most once. Computing it first lets the statement run by key, without a pause.
#[derive(Clone, Debug)]
pub struct Input {
    /// The query of the arguments, if there are any. It returns no row if the statement does not reach the value.
    pub arguments: Option<StagedPart>,
    /// The position of the call; `None` if the value is the only argument.
    pub callable: Option<usize>,
}

/// The code behind a session's call.
#[derive(Clone, Debug)]
pub enum Callable {
    /// A routine.
    Routine(Arc<Callee>),
    /// A built-in function that uses the session, as a statement whose parameters are the arguments.
    BuiltIn(StagedPart),
    /// The BEFORE ROW triggers of `Staged::watched` at this position (`SessionCalls::before_rows`).
    BeforeRow(usize),
}

impl Staged {
    /// A plan that does nothing.
    pub fn new(verb: Verb) -> Self {
        Self {
            verb,
            inputs: Vec::new(),
            only_call: None,
            main: None,
            callables: Vec::new(),
            watched: Vec::new(),
            actions: Vec::new(),
            late_checks: Map::new(),
            outputs: Vec::new(),
            deferred: Set::new(),
            locking: None,
            listed_sets: Set::new(),
            fetch_refusal: None,
            fixed_settings: Set::new(),
            outdates_identity: false,
        }
    }

    /// The main statement, if it writes.
    pub fn main_write(&self) -> Option<&Prepared> {
        self.main.as_ref().map(|main| &*main.statement).filter(|statement| statement.is_write())
    }

    /// The main statement's query.
    pub fn main_query(&self) -> Option<&Arc<Planned>> {
        self.main.as_ref()?.statement.query()
    }

    /// Whether it may call a routine that reads at the statement's view.
    pub fn has_stable_routine(&self) -> bool {
        self.callables
            .iter()
            .any(|callable| matches!(callable, Callable::Routine(callee) if callee.shares_view()))
    }

    /// All triggers that it may fire.
    pub fn firings(&self) -> impl Iterator<Item = &Firing> {
        self.watched.iter().flat_map(|watched| &watched.firings)
    }
}

/// The kind of a staged statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// SELECT.
    Select,
    /// A statement that changes a table.
    Write(Event),
    /// MERGE.
    Merge,
    /// CALL.
    Call,
    /// DO.
    Do,
    /// A change of a large object, with its tag.
    OnLargeObject(&'static str),
    /// The part of SET CONSTRAINTS or COMMIT that fires deferred triggers.
    SetConstraints,
}

impl Verb {
    /// The command tag.
    pub fn tag(self, rows: u64) -> String {
        match self {
            Self::Select => format!("SELECT {rows}"),
            Self::Write(Event::Insert) => format!("INSERT 0 {rows}"),
            Self::Write(Event::Truncate) => "TRUNCATE TABLE".to_owned(),
            Self::Write(event) => format!("{} {rows}", event.name()),
            Self::Merge => format!("MERGE {rows}"),
            Self::Call => "CALL".to_owned(),
            Self::OnLargeObject(tag) => tag.to_owned(),
            Self::Do => "DO".to_owned(),
            Self::SetConstraints => "SET CONSTRAINTS".to_owned(),
        }
    }
}

/// The triggers that one kind of change fires on a table.
#[derive(Clone, Debug)]
pub struct WatchedTable {
    /// The table.
    pub table: Arc<Table>,
    /// The partitions whose changed rows count as its own.
    pub partitions: Map<u32, Arc<Table>>,
    /// Whether it is an UPDATE that may move rows between those partitions.
    pub has_moved_rows: bool,
    /// The fields of its rows.
    pub fields: Fields,
    /// The kind of change.
    pub event: Event,
    /// Whether only the action of a foreign key makes the change.
    pub is_cascade: bool,
    /// The triggers in the order of their names, except those that the binder has inlined.
    pub firings: Vec<Firing>,
}

/// The actions of a foreign key that fire BEFORE ROW triggers, compute a default, or may move a row to another partition.
/// The executor reports each referencing row under the key's OID, with the values that the action would give it.
#[derive(Clone, Debug)]
pub struct KeyAction {
    /// The foreign key's OID.
    pub key: u32,
    /// The OID of the key on the table that the action writes. It differs from `key` if that table is partitioned.
    pub root_key: u32,
    /// The referencing table.
    pub table: Arc<Table>,
    /// The referencing columns.
    pub columns: Vec<u16>,
    /// Deletes the rows that reference the key in `old`.
    pub delete: Arc<Callee>,
    /// Makes the rows that reference the key in `old` reference the key in `new`.
    pub update: Arc<Callee>,
    /// Like `update`, but each gives some columns their defaults. The first whose columns are all NULL in `new` applies.
    pub resets: Vec<(Arc<Callee>, Vec<u16>)>,
}

/// A trigger with its code.
#[derive(Clone, Debug)]
pub struct Firing {
    /// The trigger.
    pub trigger: Trigger,
    /// Its function.
    pub callee: Arc<Callee>,
    /// Its WHEN.
    pub condition: Option<Arc<Callee>>,
    /// The cached result of `variables`.
    pub variables: std::sync::OnceLock<Arc<[Datum]>>,
}

/// An ordinary statement that a staged plan runs.
#[derive(Clone, Debug)]
pub struct StagedPart {
    /// The statement.
    pub statement: Arc<Prepared>,
    /// The position of each of its parameters among those of the plan.
    pub inputs: Vec<u16>,
    /// See `Prepared::is_inline`.
    pub is_inline: bool,
    /// Whether it reads tables at the statement's view.
    pub reads_view: bool,
}

impl StagedPart {
    /// Wraps a statement that is marked as nested.
    pub fn new(statement: Prepared, inputs: Vec<u16>) -> Self {
        let query = statement.query().map(|planned| &planned.query);
        let reads_view = query
            .is_some_and(|query| !query.scanned().is_empty() || query.pauses() && query.is_write());
        Self {
            is_inline: statement.is_inline(),
            statement: Arc::new(statement),
            inputs,
            reads_view,
        }
    }
}

impl WatchedTable {
    /// Its BEFORE ROW triggers, or the INSTEAD OF triggers of a view.
    pub fn before_rows(&self) -> impl Iterator<Item = &Firing> {
        self.firings.iter().filter(|firing| {
            firing.trigger.is_for_each_row && firing.trigger.timing != Timing::After
        })
    }

    /// Whether the session needs the changed rows.
    pub fn needs_events(&self) -> bool {
        let needs = |trigger: &Trigger| {
            trigger.timing == Timing::After
                && (trigger.is_for_each_row
                    || trigger.old_table.is_some()
                    || trigger.new_table.is_some())
        };
        self.is_cascade || self.firings.iter().any(|firing| needs(&firing.trigger))
    }

    /// The columns that its BEFORE ROW triggers may change.
    pub fn assignable(&self) -> Set<u16> {
        let all = || self.fields.iter().map(|field| field.attnum);
        let mut columns = Set::new();
        let vectors = self.before_rows().filter_map(|firing| vector_columns(&firing.trigger));
        columns.extend(vectors.filter_map(|(name, _)| self.table.attnum(name)));
        for routine in self.before_rows().filter_map(|firing| firing.callee.routine()) {
            let Some(Ok(program)) = routine.program.as_deref().map(Program::decode) else {
                continue;
            };
            let rows = [program.special("new"), program.special("old")];
            for instruction in &program.code {
                if let program::Op::Return { value: Some(value) } = &instruction.op
                    && !["new", "old", "null"]
                        .contains(&value.text.trim().to_ascii_lowercase().as_str())
                {
                    columns.extend(all());
                }
                for target in instruction
                    .op
                    .targets()
                    .iter()
                    .filter(|target| rows.contains(&Some(target.slot)))
                {
                    match &target.field {
                        Some(name) => columns.extend(self.table.attnum(name)),
                        None => columns.extend(all()),
                    }
                }
            }
        }
        columns.retain(|attnum| {
            self.table.column(*attnum).is_some_and(|column| column.generated.is_none())
        });
        columns
    }
}

impl Firing {
    /// The variables that describe a firing to its function.
    pub const VARIABLES: [&str; 10] = [
        "tg_name",
        "tg_when",
        "tg_level",
        "tg_op",
        "tg_relid",
        "tg_relname",
        "tg_table_name",
        "tg_table_schema",
        "tg_nargs",
        "tg_argv",
    ];

    /// The values of `VARIABLES`, which all rows share. `watched` is the change that has this firing.
    pub fn variables(&self, watched: &WatchedTable) -> Arc<[Datum]> {
        let value = |name| self.variable(name, watched).unwrap_or(Datum::Null);
        Arc::clone(self.variables.get_or_init(|| Self::VARIABLES.map(value).into()))
    }

    /// The value of a variable such as `tg_op`.
    pub fn variable(&self, name: &str, watched: &WatchedTable) -> Option<Datum> {
        let Self { trigger, .. } = self;
        Some(match name {
            "tg_name" => Datum::text(&trigger.name),
            "tg_when" => Datum::text(trigger.timing.name()),
            "tg_level" => Datum::text(if trigger.is_for_each_row { "ROW" } else { "STATEMENT" }),
            "tg_op" => Datum::text(watched.event.name()),
            "tg_relid" => Datum::Oid(watched.table.oid),
            "tg_relname" | "tg_table_name" => Datum::text(&watched.table.name),
            "tg_table_schema" => Datum::text(&watched.table.schema),
            "tg_nargs" => Datum::Int4(i32::try_from(trigger.arguments.len()).ok()?),
            "tg_argv" if !trigger.arguments.is_empty() => {
                let texts: Vec<Datum> =
                    trigger.arguments.iter().map(|argument| Datum::text(argument)).collect();
                let dimension =
                    phantom_types::Dimension { length: i32::try_from(texts.len()).ok()?, lower: 0 };
                let elements = phantom_types::Column::from_datums(TypeId::TEXT, &texts);
                Datum::Array(
                    phantom_types::Array::new(TypeId::TEXT_ARRAY, vec![dimension], elements)
                        .ok()?
                        .into(),
                )
            }
            _ => return None,
        })
    }
}
