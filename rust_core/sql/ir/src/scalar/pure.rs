//! Runs a pure routine. Each instruction charges the meter, so a loop can be cancelled.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_functions::catalog::default_format;
use phantom_types::{Datum, EvalContext, SessionFormat, TimeZone, VolatileState};

use super::{NoColumns, Scope};
use crate::bound::{Expr, Pure, PureOp, PureTrigger};

/// The cost of an instruction, in steps of the meter.
const INSTRUCTION_STEPS: usize = 50;

/// The PostgreSQL routine that the errors of RAISE name.
pub const RAISE_ROUTINE: &str = "exec_stmt_raise";

/// Whether an error is a serialization failure that PostgreSQL does not have.
fn is_own_conflict(error: &Error) -> bool {
    let in_postgresql = ["concurrent update", "concurrent delete", "read/write dependencies"];
    let cause = error.message.strip_prefix("could not serialize access due to ");
    error.sqlstate == sqlstate::SERIALIZATION_FAILURE
        && !error.message.starts_with("tuple to be locked")
        && !cause.is_some_and(|cause| in_postgresql.iter().any(|prefix| cause.starts_with(prefix)))
}

/// Whether the state of the cluster has caused an error, where PostgreSQL would have a result.
fn is_caused_by_cluster(error: &Error) -> bool {
    // Lost links, unknown outcomes, lack of resources, absent leaders, failed disks, collected snapshots, and bugs or damage.
    const CODES: [&str; 7] = ["08", "40003", "53", "57", "58", "72", "XX"];
    let code = error.sqlstate.as_str();
    error.place.routine != RAISE_ROUTINE
        && (is_own_conflict(error) || CODES.iter().any(|start| code.starts_with(start)))
}

/// Whether an error reports a limit that PostgreSQL lacks. The error of a limit that PostgreSQL shares names
/// the PostgreSQL routine.
fn is_own_limit(error: &Error) -> bool {
    matches!(error.sqlstate.as_str(), "54000" | "54001") && error.place.routine.is_empty()
}

/// Whether the condition of a handler matches an error: a SQLSTATE, a class that ends with 000, or `others`.
///
/// `others` skips the errors that PostgreSQL would not raise, since its author did not mean to discard that work.
pub fn catches(condition: &str, error: &Error) -> bool {
    let code = error.sqlstate.as_str();
    if condition == "others" {
        // PostgreSQL's own exceptions are `assert_failure` and `query_canceled`.
        return !error.is_refusal
            && !is_own_limit(error)
            && !is_caused_by_cluster(error)
            && !matches!(code, "P0004" | "57014");
    }
    // Only `feature_not_supported` and the limits ask for refusals. Under another code, one would pass for a different error.
    if error.is_refusal && !code.starts_with("0A") && !code.starts_with("54") {
        return false;
    }
    condition.strip_suffix("000").map_or(code == condition, |class| code.starts_with(class))
}

/// Calls a pure routine.
///
/// # Errors
/// Any error in the body that no handler catches.
pub fn call_pure(pure: &Pure, mut arguments: Vec<Datum>, eval: &EvalContext) -> Result<Datum> {
    if pure.is_strict && arguments.iter().any(Datum::is_null) {
        return Ok(Datum::Null);
    }
    arguments.resize(usize::from(pure.slots), Datum::Null);
    let mut call =
        Call { pure, slots: arguments, contexts: &[], blocks: Vec::new(), caught: Map::new() };
    if !pure.ignores_session {
        return call.run(eval);
    }
    let fixed = EvalContext {
        transaction_time: 0,
        statement_time: 0,
        format: Arc::new(SessionFormat {
            names: eval.format.names.clone(),
            time_zone: pure.zone.clone().unwrap_or_else(TimeZone::utc),
            ..default_format()
        }),
        database: Arc::clone(&eval.database),
        server_version: Arc::clone(&eval.server_version),
        meter: eval.meter.clone(),
        volatile_state: VolatileState::default(),
    };
    let value = call.run(&fixed);
    if fixed.meter.ran_out() {
        // The caller's own meter must know, so that a brief evaluation is repeated elsewhere.
        drop(eval.meter.afford(usize::MAX));
    }
    value
}

/// Fires a trigger for the columns of OLD and NEW in `row`, which it may change. Returns false if it skips the row.
///
/// # Errors
/// Any error in the body that no handler catches.
pub fn fire_pure(trigger: &PureTrigger, row: &mut [Datum], eval: &EvalContext) -> Result<bool> {
    let PureTrigger { body, first_slot, contexts, .. } = trigger;
    let slots = vec![Datum::Null; usize::from(body.slots)];
    let mut call = Call { pure: body, slots, contexts, blocks: Vec::new(), caught: Map::new() };
    let columns = usize::from(*first_slot)..usize::from(*first_slot) + row.len();
    call.slots.get_mut(columns.clone()).ok_or_else(malformed)?.swap_with_slice(row);
    let is_kept = !call.run(eval)?.is_null();
    call.slots[columns].swap_with_slice(row);
    Ok(is_kept)
}

/// The state of one call.
struct Call<'p> {
    pure: &'p Pure,
    slots: Vec<Datum>,
    /// See `PureTrigger::contexts`.
    contexts: &'p [(u32, String)],
    /// The `Try` instructions whose blocks are running, innermost last.
    blocks: Vec<&'p PureOp>,
    /// The errors that handlers have caught, by the slot of their SQLSTATE.
    caught: Map<u16, Error>,
}

enum Next {
    At(usize),
    Return(Datum),
}

fn malformed() -> Error {
    Error::internal("a pure routine is malformed")
}

impl<'p> Call<'p> {
    fn run(&mut self, eval: &EvalContext) -> Result<Datum> {
        let (mut at, held) = (0, eval.meter.held());
        loop {
            eval.meter.spend(INSTRUCTION_STEPS)?;
            eval.meter.keep(held, self.slots.iter().map(Datum::heap_bytes).sum())?;
            at = match self.step(self.pure.code.get(at).ok_or_else(malformed)?, at, eval) {
                Ok(Next::At(next)) => next,
                Ok(Next::Return(value)) => return Ok(value),
                // The result must not depend on the budget of one evaluation.
                Err(error) if eval.meter.ran_out() || eval.meter.spend(0).is_err() => {
                    return Err(error);
                }
                Err(error) if error.sqlstate == sqlstate::INTERNAL_ERROR => return Err(error),
                Err(error) => self.catch(self.with_context(error, at))?,
            };
        }
    }

    /// Adds the place of the instruction at `at` to an error, unless it is raised again.
    fn with_context(&self, error: Error, at: usize) -> Error {
        match self.contexts.iter().rfind(|(first, _)| *first as usize <= at) {
            Some((_, context)) if error.context.is_empty() => error.with_context(context.clone()),
            _ => error,
        }
    }

    fn set(&mut self, slot: u16, value: Datum) -> Result<()> {
        *self.slots.get_mut(usize::from(slot)).ok_or_else(malformed)? = value;
        Ok(())
    }

    fn step(&mut self, op: &'p PureOp, at: usize, eval: &EvalContext) -> Result<Next> {
        let value = |expr: &Expr| Scope::new(&self.slots, eval).value(expr, &NoColumns);
        match op {
            PureOp::Set { slot, value: new } => self.set(*slot, value(new)?)?,
            PureOp::Branch { condition, when, to }
                if (value(condition)?.as_bool() == Some(true)) == *when =>
            {
                return Ok(Next::At(*to as usize));
            }
            PureOp::Branch { .. } => {}
            PureOp::Element { array, index, slot, to } => {
                let [array, index] = [array, index].map(|slot| self.slots.get(usize::from(*slot)));
                let index =
                    index.and_then(Datum::as_i64).and_then(|number| usize::try_from(number).ok());
                let (Some(Datum::Array(array)), Some(index)) = (array, index) else {
                    return Err(malformed());
                };
                if index >= array.len() {
                    return Ok(Next::At(*to as usize));
                }
                self.set(*slot, array.elements().datum(index))?;
            }
            PureOp::Return(result) => return value(result).map(Next::Return),
            PureOp::Raise(code, texts) => {
                let text = |at: usize| match value(&texts[at])? {
                    Datum::Text(text) => Ok(text.to_string()),
                    _ => Err(Error::new(
                        sqlstate::NULL_VALUE_NOT_ALLOWED,
                        "RAISE statement option cannot be null",
                    )),
                };
                let error = Error::new(*code, text(0)?).with_detail(text(1)?).with_hint(text(2)?);
                // A body that the binder has written raises this code only where it cannot follow PostgreSQL.
                if self.pure.routine == 0 && *code == sqlstate::FEATURE_NOT_SUPPORTED {
                    return Err(error.into_refusal());
                }
                return Err(error.with_routine(RAISE_ROUTINE));
            }
            PureOp::Try { .. } => self.blocks.push(op),
            PureOp::EndTry => drop(self.blocks.pop()),
            PureOp::Reraise(slot) => {
                return Err(self.caught.get(slot).cloned().ok_or_else(malformed)?);
            }
        }
        Ok(Next::At(at + 1))
    }

    /// Leaves blocks until one has a handler for the error. Returns the position of that handler.
    fn catch(&mut self, error: Error) -> Result<usize> {
        while let Some(PureOp::Try { sqlstate, sqlerrm, handlers }) = self.blocks.pop() {
            if let Some((_, to)) =
                handlers.iter().find(|(conditions, _)| catches(conditions, &error))
            {
                self.set(*sqlstate, Datum::text(error.sqlstate.as_str()))?;
                self.set(*sqlerrm, Datum::text(&error.message))?;
                self.caught.insert(*sqlstate, error);
                return Ok(*to as usize);
            }
        }
        Err(error)
    }
}
