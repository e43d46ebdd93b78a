//! The plan of a statement that calls routines or fires triggers.
//!
//! A routine can run any statement, so only the session can run it. The binder therefore cuts the statement into
//! *parts*, ordinary statements without calls, and writes a short program that runs the parts and the calls in order.
//!
//! - Single values live in *slots*. The statement's parameters fill the first ones.
//! - Rows live in *buffers*, which are queues. Buffer 0 is the statement's result.

use phantom_base::sync::Arc;
use phantom_query::bound::SubqueryKind;
use phantom_query::catalog::{Table, Trigger};
use phantom_types::TypeId;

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
}

impl Staged {
    /// A plan that needs no slots, and no buffer but its result.
    pub(crate) fn of(verb: Verb, ops: Vec<Op>) -> Self {
        let (watched, actions, outputs) = Default::default();
        Self { verb, ops, slots: 0, buffers: 1, watched, actions, outputs }
    }

    /// The statements of its parts.
    pub fn parts(&self) -> impl Iterator<Item = &Arc<Prepared>> {
        self.ops.iter().filter_map(|op| match op {
            Op::Run { part, .. } | Op::Compute { part, .. } => Some(&part.statement),
            _ => None,
        })
    }
}

/// The kind of a staged statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// SELECT.
    Select,
    /// A statement that changes a table.
    Write(Event),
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
    /// Fails unless the last write has changed the row of `table` that is in the slots from `old` on. A routine
    /// may have changed it since it was read.
    Verify { table: Arc<Table>, old: Slot, event: Event },
}
