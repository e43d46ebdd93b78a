//! The plan of a statement that calls routines or fires triggers.
//!
//! A routine can run any statement, so only the session can run it. The binder therefore cuts the statement into
//! *parts*, ordinary statements without calls, and writes a short program that runs the parts and the calls in order.
//!
//! - Single values live in *slots*. The statement's parameters fill the first ones.
//! - Rows live in *buffers*, which are queues. Buffer 0 is the statement's result.

use phantom_base::Set;
use phantom_base::sync::Arc;
use phantom_query::bound::SubqueryKind;
use phantom_query::catalog::{Table, Timing, Trigger};
use phantom_types::{Datum, TypeId};

use super::program::{self, Program};
use super::{Callee, Fields};
use crate::statement::Prepared;

/// The index of a slot.
pub type Slot = u16;
/// The index of a buffer.
pub type Buffer = usize;
/// The buffer of the statement's result.
pub const RESULT: Buffer = 0;

/// A statement as a program over its parts.
#[derive(Debug)]
pub struct Staged {
    /// The kind of statement.
    pub verb: Verb,
    /// The operations.
    pub ops: Vec<Op>,
    /// The number of slots.
    pub slots: usize,
    /// The number of buffers.
    pub buffers: usize,
    /// The tables whose triggers it may fire.
    pub watched: Vec<Watched>,
    /// The actions of foreign keys that the session performs after the parts have run.
    pub actions: Vec<KeyAction>,
    /// For CALL: the position of each output among the arguments.
    pub outputs: Vec<Option<usize>>,
    /// From this operation on, no further read at the statement's view can follow. `None` if no operation makes one.
    pub view_reads_end: Option<usize>,
    /// Whether a part locks rows of the view after other reads of it. A conflict must then undo the statement.
    pub locks_after_reads: bool,
}

impl Staged {
    /// A plan that needs no slots, and no buffer but its result.
    pub fn of(verb: Verb, ops: Vec<Op>) -> Self {
        let (watched, actions, outputs) = Default::default();
        let view_reads_end = view_reads_end(&ops);
        let locks_after_reads = locks_after_reads(&ops);
        Self {
            verb,
            ops,
            slots: 0,
            buffers: 1,
            watched,
            actions,
            outputs,
            view_reads_end,
            locks_after_reads,
        }
    }

    /// The statements of its parts.
    pub fn parts(&self) -> impl Iterator<Item = &Arc<Prepared>> {
        self.ops.iter().filter_map(|op| match op {
            Op::Run { part, .. } | Op::Compute { part, .. } => Some(&part.statement),
            _ => None,
        })
    }
}

fn reads_view(op: &Op) -> bool {
    match op {
        Op::Run { part, .. } | Op::Compute { part, .. } => part.reads_view,
        Op::Call { callee, .. } => callee.shares_view(),
        _ => false,
    }
}

/// The position of the last jump that leads back to the operation at `at`, if that is in a loop.
fn loop_end(ops: &[Op], at: usize) -> Option<usize> {
    let leads_back = |op: &Op| matches!(op, Op::Jump { to, .. } | Op::Next { to, .. } if *to <= at);
    ops.iter().rposition(leads_back).filter(|end| *end > at)
}

/// See `Staged::locks_after_reads`.
fn locks_after_reads(ops: &[Op]) -> bool {
    let last_lock = ops.iter().rposition(|op| match op {
        Op::Run { part, .. } | Op::Compute { part, .. } => {
            part.reads_view && part.statement.takes_locks()
        }
        _ => false,
    });
    last_lock.is_some_and(|at| ops[..at].iter().any(reads_view) || loop_end(ops, at).is_some())
}

/// See `Staged::view_reads_end`.
fn view_reads_end(ops: &[Op]) -> Option<usize> {
    let last = ops.iter().rposition(reads_view)?;
    // A part reads once, but a routine may read until it returns.
    let end = last + usize::from(matches!(ops[last], Op::Call { .. }));
    Some(loop_end(ops, last).unwrap_or(end))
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
            Self::Do => "DO".to_owned(),
        }
    }
}

/// A change that fires triggers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// INSERT.
    Insert,
    /// UPDATE.
    Update,
    /// DELETE.
    Delete,
    /// TRUNCATE.
    Truncate,
}

impl Event {
    /// The value of `TG_OP`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::Truncate => "TRUNCATE",
        }
    }
}

/// The triggers that one kind of change fires on a table.
#[derive(Debug)]
pub struct Watched {
    /// The table.
    pub table: Arc<Table>,
    /// The fields of its rows.
    pub fields: Fields,
    /// The kind of change.
    pub event: Event,
    /// Whether only the action of a foreign key makes the change.
    pub is_cascade: bool,
    /// The triggers in the order of their names, except those that the binder has inlined.
    pub firings: Vec<Firing>,
}

/// The actions of a foreign key on a table with BEFORE ROW triggers. A part reports each referencing row under the
/// key's OID, with the values that the action would give it.
#[derive(Debug)]
pub struct KeyAction {
    /// The foreign key's OID.
    pub key: u32,
    /// The referencing table.
    pub table: Arc<Table>,
    /// The referencing columns.
    pub columns: Vec<u16>,
    /// Deletes the rows that reference what `old` does.
    pub delete: Arc<Callee>,
    /// Makes those rows reference what `new` does.
    pub update: Arc<Callee>,
}

/// A trigger with its code.
#[derive(Debug)]
pub struct Firing {
    /// The trigger.
    pub trigger: Trigger,
    /// Its function.
    pub callee: Arc<Callee>,
    /// Its WHEN.
    pub condition: Option<Arc<Callee>>,
}

/// An ordinary statement, and the slots that hold its parameters.
#[derive(Debug)]
pub struct Part {
    /// The statement.
    pub statement: Arc<Prepared>,
    /// The slot of each parameter.
    pub inputs: Vec<Slot>,
    /// See `Prepared::is_inline`.
    pub is_inline: bool,
    /// Whether it scans tables at the statement's view. Otherwise it scans none, or needs the newest rows.
    pub reads_view: bool,
}

/// The reduction of a buffer's rows to a value.
#[derive(Debug)]
pub enum Reduction {
    /// As a subquery in an expression does.
    Subquery(SubqueryKind),
    /// To packed rows, whose columns have these types.
    Packed(Vec<TypeId>),
}

/// The condition of a jump.
#[derive(Clone, Debug)]
pub enum When {
    /// None.
    Always,
    /// The slot has this truth value.
    Is(Slot, bool),
    /// The slot is false or NULL.
    NotTrue(Slot),
    /// The slot is not NULL.
    NotNull(Slot),
    /// The last part that writes has written a row.
    Wrote,
    /// The buffer has as many rows as the slot says.
    Full(Buffer, Slot),
    /// These slots have had the same values before, at this operation.
    Repeated(Vec<Slot>),
}

/// The operations. Those with `to` may continue at that position.
#[derive(Debug)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Op {
    /// Runs a part, and appends its rows to a buffer. With `counts`, its row count adds to the statement's.
    Run { part: Part, into: Buffer, counts: bool },
    /// Runs a part that returns one row, and stores its values from slot `first` on.
    Compute { part: Part, first: Slot },
    /// Calls a routine, and appends its rows to a buffer.
    Call { callee: Arc<Callee>, arguments: Vec<Slot>, into: Buffer },
    /// Empties a buffer into a slot.
    Reduce { from: Buffer, how: Reduction, slot: Slot },
    /// Empties a buffer.
    Clear(Buffer),
    /// Appends a row of `width` NULLs to a buffer that is empty.
    Pad { buffer: Buffer, width: usize },
    /// Moves a buffer's first row to the slots from `first` on. Jumps if there is none.
    Next { from: Buffer, first: Slot, to: usize },
    /// Jumps.
    Jump { when: When, to: usize },
    /// Fires the BEFORE ROW triggers of `Staged::watched[watched]`. The rows have a slot for each column, from
    /// `old` and `new` on. Jumps if a trigger skips the row.
    Before { watched: usize, old: Option<Slot>, new: Option<Slot>, to: usize },
    /// Fails unless the last write has changed the row that is in the slots from `old` on. A routine may have changed
    /// it since the view. `tables` holds the row's table, and then its partitions.
    Verify { tables: Vec<Arc<Table>>, old: Slot, event: Event },
    /// Fails if the last write of an upsert has changed a row whose key, in these slots, it has written before.
    WrittenOnce(Vec<Slot>),
}

impl Watched {
    /// Its BEFORE ROW triggers.
    pub fn before_rows(&self) -> impl Iterator<Item = &Firing> {
        self.firings
            .iter()
            .filter(|it| it.trigger.is_for_each_row && it.trigger.timing == Timing::Before)
    }

    /// Whether the session needs the changed rows.
    pub fn needs_events(&self) -> bool {
        let needs = |it: &Trigger| {
            it.timing == Timing::After
                && (it.is_for_each_row || it.old_table.is_some() || it.new_table.is_some())
        };
        self.is_cascade || self.firings.iter().any(|it| needs(&it.trigger))
    }

    /// The columns that its BEFORE ROW triggers may change.
    pub fn assignable(&self) -> Set<u16> {
        let all = || self.fields.iter().map(|it| it.attnum);
        let mut columns = Set::new();
        for routine in self.before_rows().filter_map(|it| it.callee.routine()) {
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
                for target in
                    instruction.op.targets().iter().filter(|it| rows.contains(&Some(it.slot)))
                {
                    match &target.field {
                        Some(name) => columns.extend(self.table.attnum(name)),
                        None => columns.extend(all()),
                    }
                }
            }
        }
        columns
    }
}

impl Firing {
    /// The value of a variable such as `tg_op`.
    pub fn variable(&self, name: &str, watched: &Watched) -> Option<Datum> {
        let Self { trigger, .. } = self;
        Some(match name {
            "tg_name" => Datum::text(&trigger.name),
            "tg_when" => {
                Datum::text(if trigger.timing == Timing::Before { "BEFORE" } else { "AFTER" })
            }
            "tg_level" => Datum::text(if trigger.is_for_each_row { "ROW" } else { "STATEMENT" }),
            "tg_op" => Datum::text(watched.event.name()),
            "tg_relid" => Datum::Oid(watched.table.oid),
            "tg_relname" | "tg_table_name" => Datum::text(&watched.table.name),
            "tg_table_schema" => Datum::text(&watched.table.schema),
            "tg_nargs" => Datum::Int4(i32::try_from(trigger.arguments.len()).ok()?),
            "tg_argv" if !trigger.arguments.is_empty() => {
                let texts: Vec<Datum> =
                    trigger.arguments.iter().map(|it| Datum::text(it)).collect();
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
