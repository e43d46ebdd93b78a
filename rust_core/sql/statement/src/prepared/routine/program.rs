//! The instructions of a routine, as `phantomdb/control/routines` compiles them from PL/pgSQL.
//!
//! Expressions, statements and type names stay text, and are bound when they first run. A body in SQL and the WHEN
//! of a trigger become programs too. A stored program is untrusted: `Program::decode` checks its slots and jumps.

use phantom_base::{Error, Map, Result};
use serde::Deserialize;

use crate::prepared::Direction;

/// The newest format of programs.
const FORMAT: u32 = 1;

/// A routine's body.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Program {
    format: u32,
    /// The variables by slot. The parameters come first.
    pub variables: Vec<Variable>,
    /// The names of variables and blocks, as chains.
    pub names: Vec<Name>,
    /// The instructions.
    pub code: Vec<Instruction>,
    /// The meaning of a name that is both a variable and a column.
    pub conflict: Conflict,
}

/// `#variable_conflict`
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Conflict {
    /// The name is ambiguous.
    #[default]
    Error,
    /// An ambiguous name means the variable.
    UseVariable,
    /// An ambiguous name means the column.
    UseColumn,
}

/// A variable.
#[derive(Clone, Debug, Deserialize)]
pub struct Variable {
    /// Its name, for errors.
    pub name: String,
    /// NOT NULL.
    #[serde(default)]
    pub not_null: bool,
    /// The name after COLLATE, if it has that clause.
    #[serde(default)]
    pub collation: Vec<String>,
    /// Its declared type.
    #[serde(flatten)]
    pub kind: VariableKind,
}

/// The declaration of a variable's type.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum VariableKind {
    /// The parameter with the same position.
    Parameter,
    /// The name of a type or table.
    Type { text: String },
    /// `table.column%TYPE`
    ColumnType { names: Vec<String> },
    /// `table%ROWTYPE`
    RowType { names: Vec<String> },
    /// `variable%TYPE` or `variable.field%TYPE`
    VariableType { slot: usize, field: Option<String> },
    /// A row of any fields.
    Record,
    /// A value of any type.
    Inferred,
    /// A cursor.
    Cursor,
    /// A variable that the interpreter sets, such as `found` or `new`.
    Special,
}

/// A link in a chain of names.
#[derive(Clone, Debug, Deserialize)]
pub struct Name {
    /// The name that was declared before it.
    pub previous: Option<usize>,
    /// The name.
    pub name: String,
    /// Its variable; `None` for a label, which qualifies the names that are declared after it.
    pub slot: Option<usize>,
}

/// An expression or a statement.
#[derive(Clone, Debug, Deserialize)]
pub struct Sql {
    /// Its text.
    pub text: String,
    /// The innermost name that it can see.
    pub scope: Option<usize>,
}

/// The target of an assignment.
#[derive(Clone, Debug, Deserialize)]
pub struct Target {
    /// The variable.
    pub slot: usize,
    /// Its field.
    pub field: Option<String>,
    /// The subscripts of an element.
    #[serde(default)]
    pub subscripts: Vec<Sql>,
}

/// A statement, or the expressions from which EXECUTE makes one.
#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Query {
    /// A statement.
    Static { sql: Sql },
    /// `EXECUTE text USING using`
    Dynamic { text: Sql, using: Vec<Sql> },
}

/// The values of a loop.
#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Over {
    /// `[REVERSE] from .. to BY by`
    Range { from: Sql, to: Sql, by: Option<Sql>, reverse: bool },
    /// The rows of a query, which may be that of the bound cursor in a slot.
    Query { query: Query, cursor: Option<usize> },
    /// The elements of an array, or its slices of `slice` dimensions.
    Array { array: Sql, slice: usize },
}

/// An option of RAISE.
#[derive(Clone, Debug, Deserialize)]
pub struct RaiseOption {
    /// Its name in lower case.
    pub name: String,
    /// Its value.
    pub value: Sql,
}

/// A RAISE with a message or a condition.
#[derive(Clone, Debug, Deserialize)]
pub struct Raise {
    /// The level in lower case.
    pub level: String,
    /// The SQLSTATE, if the statement gives a literal one.
    pub sqlstate: Option<String>,
    /// The condition as it was written.
    pub condition: Option<String>,
    /// The format, cut at each placeholder.
    pub pieces: Option<Vec<String>>,
    /// The values of the placeholders.
    pub arguments: Vec<Sql>,
    /// USING.
    pub options: Vec<RaiseOption>,
}

/// A WHEN of an EXCEPTION section.
#[derive(Clone, Debug, Deserialize)]
pub struct Handler {
    /// SQLSTATEs, classes that end with 000, or `others`.
    pub conditions: Vec<String>,
    /// Its first instruction.
    pub to: usize,
}

/// An operation, and its place in the source.
#[derive(Clone, Debug, Deserialize)]
pub struct Instruction {
    /// The line in the body, or the number of a statement in SQL.
    pub line: u32,
    /// The kind of statement, for the context of errors.
    pub what: String,
    /// The operation.
    #[serde(flatten)]
    pub op: Op,
}

impl Instruction {
    /// Its line in the context of an error, in the PL/pgSQL routine of this name.
    pub fn context(&self, name: &str) -> String {
        let Self { line, what, op } = self;
        match op {
            Op::NoReturn => format!("PL/pgSQL function {name}"),
            Op::Init { .. } => format!(
                "PL/pgSQL function {name} line {line} during statement block local variable initialization"
            ),
            _ => format!("PL/pgSQL function {name} line {line} at {what}"),
        }
    }
}

/// The operations.
#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "op", rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Op {
    /// Gives a variable its default, or NULL.
    Init { slot: usize, value: Option<Sql> },
    /// `target := value`
    Assign { target: Target, value: Sql },
    /// Continues at `to`.
    Jump { to: usize },
    /// Continues at `to` if `condition IS TRUE` equals `when`.
    Branch { condition: Sql, when: bool, to: usize },
    /// Begins the FOR loop with this number.
    LoopStart {
        #[serde(rename = "loop")]
        number: usize,
        over: Over,
    },
    /// Assigns the loop's next value, or continues at `exit`.
    LoopNext {
        #[serde(rename = "loop")]
        number: usize,
        targets: Vec<Target>,
        exit: usize,
    },
    /// Ends the loop, and sets `found`.
    LoopEnd {
        #[serde(rename = "loop")]
        number: usize,
    },
    /// Runs a statement. `discards` is PERFORM. `outputs` and `named_outputs` have the variables
    /// among the arguments of a CALL.
    Run {
        query: Query,
        into: Option<Vec<Target>>,
        strict: bool,
        discards: bool,
        outputs: Vec<Option<Target>>,
        named_outputs: Map<String, Target>,
    },
    /// RETURN.
    Return { value: Option<Sql> },
    /// RETURN NEXT.
    ReturnNext { value: Option<Sql> },
    /// RETURN QUERY.
    ReturnQuery { query: Query },
    /// Fails, because the body has ended without RETURN.
    NoReturn,
    /// RAISE.
    Raise(Raise),
    /// Raises the error that the block with this number has caught.
    Reraise { error: Option<usize> },
    /// ASSERT.
    Assert { condition: Sql, message: Option<Sql> },
    /// Begins a block with handlers. They find the error under the number `error`, and in two variables.
    Try { error: usize, sqlstate: usize, sqlerrm: usize, handlers: Vec<Handler> },
    /// Ends the innermost such block without an error.
    EndTry,
    /// GET DIAGNOSTICS of one item; with `error`, GET STACKED DIAGNOSTICS.
    Diagnostics { target: Target, item: String, error: Option<usize> },
    /// OPEN. `scroll` is true for SCROLL, and false for NO SCROLL.
    Open { slot: usize, query: Query, scroll: Option<bool> },
    /// FETCH, or MOVE without targets.
    Fetch { slot: usize, targets: Vec<Target>, direction: Direction, count: Option<Sql> },
    /// CLOSE.
    Close { slot: usize },
    /// COMMIT or ROLLBACK, with or without AND CHAIN.
    EndTransaction { commits: bool, chain: bool },
}

impl Op {
    /// The variables and fields that it assigns.
    pub fn targets(&self) -> Vec<&Target> {
        match self {
            Self::Assign { target, .. } | Self::Diagnostics { target, .. } => vec![target],
            Self::LoopNext { targets, .. } | Self::Fetch { targets, .. } => {
                targets.iter().collect()
            }
            Self::Run { into, outputs, named_outputs, .. } => {
                let outputs = outputs.iter().flatten().chain(named_outputs.values());
                into.iter().flatten().chain(outputs).collect()
            }
            _ => Vec::new(),
        }
    }

    fn slots(&self) -> Vec<usize> {
        let own = match self {
            Self::Init { slot, .. }
            | Self::Open { slot, .. }
            | Self::Fetch { slot, .. }
            | Self::Close { slot } => vec![*slot],
            Self::Try { sqlstate, sqlerrm, .. } => vec![*sqlstate, *sqlerrm],
            _ => Vec::new(),
        };
        own.into_iter().chain(self.targets().iter().map(|target| target.slot)).collect()
    }

    fn jumps(&self) -> Vec<usize> {
        match self {
            Self::Jump { to } | Self::Branch { to, .. } | Self::LoopNext { exit: to, .. } => {
                vec![*to]
            }
            Self::Try { handlers, .. } => handlers.iter().map(|handler| handler.to).collect(),
            _ => Vec::new(),
        }
    }
}

impl Program {
    /// Decodes a compiled program.
    ///
    /// # Errors
    /// `XX000` if it is malformed, or of a newer format.
    pub fn decode(json: &str) -> Result<Self> {
        let malformed =
            |why: &str| Error::internal(format!("a routine's program is invalid: {why}"));
        let program: Self =
            serde_json::from_str(json).map_err(|error| malformed(&error.to_string()))?;
        let (slots, end) = (program.variables.len(), program.code.len());
        let is_link = |(at, name): (usize, &Name)| {
            name.previous.is_none_or(|previous| previous < at)
                && name.slot.is_none_or(|slot| slot < slots)
        };
        let is_within = |instruction: &Instruction| {
            instruction.op.slots().iter().all(|slot| *slot < slots)
                && instruction.op.jumps().iter().all(|to| *to < end)
        };
        if program.format > FORMAT {
            return Err(malformed("its format is newer than this release"));
        }
        if !program.names.iter().enumerate().all(is_link) || !program.code.iter().all(is_within) {
            return Err(malformed("a slot or a jump is out of range"));
        }
        Ok(program)
    }

    /// Adds a variable that all instructions can see.
    pub fn declare(&mut self, name: &str, kind: VariableKind) {
        self.add_name(name, Some(self.variables.len()));
        self.variables.push(Variable {
            name: name.to_owned(),
            not_null: false,
            collation: Vec::new(),
            kind,
        });
    }

    /// Appends a name to the only chain.
    pub fn add_name(&mut self, name: &str, slot: Option<usize>) {
        let previous = self.names.len().checked_sub(1);
        self.names.push(Name { previous, name: name.to_owned(), slot });
    }

    /// A text that sees all names added so far.
    pub fn sql(&self, text: &str) -> Sql {
        Sql { text: text.to_owned(), scope: self.names.len().checked_sub(1) }
    }

    /// The names that are visible in a scope, innermost first. See `Environment::names`.
    pub fn visible(&self, scope: Option<usize>) -> Vec<(String, Option<usize>)> {
        let link = |at: Option<usize>| self.names.get(at?);
        let chain = std::iter::successors(link(scope), |name| link(name.previous));
        chain.map(|name| (name.name.clone(), name.slot)).collect()
    }

    /// The slot of a variable that the interpreter sets, if the program has it.
    pub fn special(&self, name: &str) -> Option<usize> {
        self.variables
            .iter()
            .position(|variable| variable.kind == VariableKind::Special && variable.name == name)
    }
}
