//! Compiles expressions to register programs over the columns of a batch.
//!
//! `Compiler` (compile.rs) emits straight-line code: each instruction reads columns, constants and
//! registers, and writes one register. There are no jumps and no recursion at run time.
//! Short-circuiting uses *selections*: each instruction names a slot with the rows to work on. Slot
//! 0 holds the caller's rows, and AND, OR, CASE, COALESCE and IN narrow it into further slots. An
//! error is thus raised only for a row that reaches it. Instructions with an empty slot are
//! skipped.
//!
//! A fragment is untrusted input. Compiling checks types, arities, functions and positions, and
//! anything that the binder would not produce is `XX000`. Results equal those of `scalar` for every
//! row.
//!
//! An operand's register is written and read under the same slot, and is then free for reuse.

mod compile;
mod later_error;
mod run;
mod shape;
#[cfg(test)]
mod tests;

pub use compile::Compiler;
pub use later_error::LaterError;
use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Error, Result};
use phantom_functions::catalog::Procedure;
use phantom_types::signature::Volatility;
use phantom_types::{Column, Datum, EvalContext, Selection, TypeId};
pub use shape::{Shape, Source};

use crate::bound::{Expr, Test};
use crate::key_table::KeyTable;

/// Where an operand's values are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operand {
    /// A column of the batch.
    Column(usize),
    /// The result of an instruction.
    Register(usize),
    /// The same value for every row.
    Constant(usize),
}

/// Which rows of its selection `Narrow` keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Keep {
    True,
    NotTrue,
    Null,
    NotNull,
}

#[derive(Debug)]
enum Op {
    Call {
        procedure: &'static Procedure,
        arguments: Vec<Operand>,
        ty: TypeId,
    },
    Pure {
        pure: phantom_base::sync::Arc<crate::bound::Pure>,
        arguments: Vec<Operand>,
        ty: TypeId,
    },
    CastByText {
        of: Operand,
        ty: TypeId,
    },
    Not(Operand),
    Is(Test, Operand),
    Distinct {
        equal: &'static Procedure,
        sides: [Operand; 2],
    },
    NullIf {
        equal: &'static Procedure,
        sides: [Operand; 2],
        ty: TypeId,
    },
    Extreme {
        greatest: bool,
        of: Vec<Operand>,
        ty: TypeId,
    },
    AnyOf {
        procedure: &'static Procedure,
        all: bool,
        sides: [Operand; 2],
    },
    /// Membership among constants.
    In {
        needle: Operand,
        set: usize,
    },
    /// The rows of `selection` that pass, into another slot.
    Narrow {
        of: Operand,
        keep: Keep,
        into: usize,
    },
    /// Marks every row of a connective as undecided.
    Begin {
        truth: usize,
        decides: bool,
    },
    /// Applies one operand of a connective, and puts the undecided rows into a slot.
    Decide {
        truth: usize,
        of: Operand,
        decides: bool,
        into: usize,
    },
    /// The value of a connective.
    Truth {
        truth: usize,
    },
    /// Raises the first subquery error among the selected rows.
    Raise {
        numbers: Operand,
        failures: Failures,
    },
    /// Takes each row from the piece whose slot contains it, or NULL if none does.
    Choose {
        pieces: Vec<(usize, Operand)>,
        ty: TypeId,
    },
}

#[derive(Debug)]
struct Instruction {
    op: Op,
    /// The slot of the rows that it works on.
    selection: usize,
    /// The register that it writes; `Narrow`, `Begin`, `Decide` and `Raise` write none.
    out: usize,
}

/// The constants of an IN list.
#[derive(Debug, Default)]
struct InSet {
    keys: KeyTable,
    has_null: bool,
    is_empty: bool,
}

/// Three-valued truth of a row while a connective is evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Truth {
    False,
    True,
    Unknown,
}

/// A compiled expression, and the memory in which it runs.
#[derive(Debug)]
pub struct Program {
    instructions: Vec<Instruction>,
    constants: Vec<Datum>,
    sets: Vec<InSet>,
    result: Operand,
    ty: TypeId,
    registers: Vec<Option<Column>>,
    /// The bytes that each register has charged to the meter.
    grown: Vec<usize>,
    /// Slots from 1; slot 0 is the caller's.
    selections: Vec<Vec<u32>>,
    truths: Vec<Vec<Truth>>,
    /// The expression and shape that the program was compiled from, if each execution of a kept writer must
    /// compile it again.
    origin: Option<Box<(Expr, Shape)>>,
}

impl Program {
    /// A program that returns a column of the batch.
    pub fn column(at: usize, ty: TypeId) -> Self {
        Self {
            instructions: Vec::new(),
            constants: Vec::new(),
            sets: Vec::new(),
            result: Operand::Column(at),
            ty,
            registers: Vec::new(),
            grown: Vec::new(),
            selections: Vec::new(),
            truths: Vec::new(),
            origin: None,
        }
    }

    /// Marks it as valid for one execution only.
    #[must_use]
    pub fn transient(self, expr: &Expr, shape: &Shape) -> Self {
        Self { origin: Some(Box::new((expr.clone(), shape.clone()))), ..self }
    }

    /// Frees the values that it has compiled in, if it is transient.
    pub fn expire(&mut self) {
        if self.origin.is_some() {
            self.constants.clear();
            self.sets.clear();
        }
    }

    /// Compiles it for another execution, if it is transient.
    pub fn renew(&mut self, compiler: Compiler<'_>) -> Result<()> {
        if let Some(origin) = self.origin.take() {
            let (expr, shape) = &*origin;
            *self = compiler.compile(expr, shape)?;
            self.origin = Some(origin);
        }
        Ok(())
    }

    /// Whether it only returns the column at this position.
    pub fn is_column(&self, at: usize) -> bool {
        self.only_column() == Some(at)
    }

    /// The column that it returns, if it does nothing else. Reading a subquery's column also raises its error.
    fn only_column(&self) -> Option<usize> {
        match self.result {
            Operand::Column(at) if self.instructions.is_empty() => Some(at),
            _ => None,
        }
    }

    /// Whether a second run may have another result, or repeat an effect.
    fn is_volatile(&self) -> bool {
        self.instructions.iter().any(|instruction| match &instruction.op {
            Op::Call { procedure, .. } => procedure.volatility == Volatility::Volatile,
            Op::Pure { pure, .. } => pure.volatility == Volatility::Volatile,
            _ => false,
        })
    }

    /// The type of its value.
    pub fn ty(&self) -> TypeId {
        self.ty
    }

    /// Its value, where that is the same for every row and cannot fail.
    pub fn constant(&self) -> Option<&Datum> {
        match self.result {
            Operand::Constant(at) => self.constants.get(at),
            _ => None,
        }
    }

    /// Evaluates it for the rows of `selection`. Other rows are unspecified. The result's bytes
    /// stay charged to the meter.
    ///
    /// # Errors
    /// Errors from its functions for a selected row; `53200` if its values exceed the meter.
    pub fn run(
        &mut self,
        columns: &[Column],
        selection: Selection<'_>,
        eval: &EvalContext,
    ) -> Result<Column> {
        let rows = selection.of();
        if selection.is_empty() {
            return Ok(Column::constant(self.ty, &Datum::Null, rows));
        }
        let held = eval.meter.held();
        let executed = self.execute(columns, selection, eval);
        let column = executed.and_then(|()| match self.result {
            Operand::Column(at) => {
                let column = column_at(columns, at);
                eval.meter.keep(held, column.heap_bytes())?;
                Ok(column.clone())
            }
            Operand::Constant(at) => self.constant_column(at, rows, held, eval),
            Operand::Register(at) => Ok(self.take_register(at, held, eval)),
        });
        // Drop the intermediate values, and reset their charges.
        self.registers.fill(None);
        self.grown.fill(0);
        let column = column?;
        assert_eq!(column.len(), rows, "a value for each row of the batch");
        Ok(if column.ty() == self.ty { column } else { column.relabel(self.ty) })
    }

    /// The rows of `selection` for which the condition is true.
    ///
    /// # Errors
    /// As `run`.
    pub fn true_rows(
        &mut self,
        columns: &[Column],
        selection: Selection<'_>,
        eval: &EvalContext,
    ) -> Result<Vec<u32>> {
        if selection.is_empty() {
            return Ok(Vec::new());
        }
        if let Some(value) = self.constant() {
            let keeps = value.as_bool() == Some(true);
            return Ok(if keeps { rows_of(selection) } else { Vec::new() });
        }
        if let Some(at) = self.only_column() {
            return Ok(column_at(columns, at).true_rows(selection));
        }
        let held = eval.meter.held();
        let kept = self.run(columns, selection, eval)?.true_rows(selection);
        eval.meter.settle(held);
        Ok(kept)
    }

    fn constant_column(
        &self,
        at: usize,
        rows: usize,
        held: usize,
        eval: &EvalContext,
    ) -> Result<Column> {
        let value = self.constants.get(at).expect("the compiler made its constants");
        eval.meter.keep(held, value.heap_bytes().saturating_mul(rows))?;
        Ok(Column::constant(self.ty, value, rows))
    }

    fn take_register(&mut self, at: usize, held: usize, eval: &EvalContext) -> Column {
        let register = self.registers.get_mut(at).and_then(Option::take);
        eval.meter.settle(held + self.grown.get(at).expect("each register has a charge"));
        register.expect("the last instruction wrote the result")
    }
}

/// Keeps the rows for which all conditions are true, one after the other.
///
/// # Errors
/// As `Program::run`.
pub fn narrow(
    conditions: &mut [Program],
    columns: &[Column],
    rows: usize,
    eval: &EvalContext,
) -> Result<Option<Vec<u32>>> {
    let mut kept: Option<Vec<u32>> = None;
    for condition in conditions {
        let selection = match &kept {
            None => Selection::All(rows),
            Some(kept) => Selection::Rows { rows: kept, of: rows },
        };
        let passed = condition.true_rows(columns, selection, eval)?;
        if passed.len() < selection.len() {
            kept = Some(passed);
        }
    }
    Ok(kept)
}

fn rows_of(selection: Selection<'_>) -> Vec<u32> {
    selection.iter().map(|row| row as u32).collect()
}

fn column_at(columns: &[Column], at: usize) -> &Column {
    columns.get(at).expect("the compiler checked the columns against the shape")
}

/// The errors of a statement's subqueries, indexed by the numbers in their error columns.
pub type Failures = Arc<JobMutex<Vec<Error>>>;

/// Whether an error concerns only the rows that are being computed. Memory, cancellation, I/O and internal errors
/// concern the whole statement.
pub fn can_defer(error: &Error) -> bool {
    !["53", "57", "58", "XX"].iter().any(|class| error.sqlstate.as_str().starts_with(class))
}

/// Keeps a subquery's error until an expression reads its value, and returns its number.
///
/// # Errors
/// The error itself if it cannot be deferred.
pub fn defer(failures: &Failures, error: Error) -> Result<i32> {
    if !can_defer(&error) {
        return Err(error);
    }
    let mut failures = failures.lock();
    failures.push(error);
    Ok(i32::try_from(failures.len() - 1).expect("the memory limit bounds the count"))
}
