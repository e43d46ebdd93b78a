//! One call of a staged statement: a routine, a built-in function, or the BEFORE ROW triggers of a row.

use phantom_base::sync::Arc;
use phantom_statement::routine::staged::{Callable, Event, Staged, StagedPart, WatchedTable};
use phantom_types::Datum;

use crate::context::{Context, Invocation, Reply, Step, Stop, TriggerData};
use crate::rows::Rows;
use crate::triggers::has_passed;

/// A call that has begun.
pub(crate) struct RunningCall {
    /// Its position in `Staged::callables`.
    callable: usize,
    arguments: Vec<Datum>,
    /// The number of BEFORE ROW triggers that have fired or were skipped.
    fired: usize,
    /// Whether the next trigger waits for its WHEN.
    is_testing: bool,
}

impl RunningCall {
    pub fn new(callable: usize, arguments: Vec<Datum>) -> Self {
        Self { callable, arguments, fired: 0, is_testing: false }
    }

    /// Starts the call, or continues it with the reply that it has waited for.
    pub fn advance(&mut self, staged: &Staged, reply: Reply, cx: &mut Context<'_>) -> Step<Rows> {
        match (&staged.callables[self.callable], reply) {
            (Callable::BeforeRow(at), reply) => self.fire(&staged.watched[*at], reply),
            (Callable::BuiltIn(part), reply) => rows_of(part, &self.arguments, reply, cx),
            (Callable::Routine(_), Reply::Rows(rows, _)) => Ok(rows),
            (Callable::Routine(callee), _) => {
                let arguments = std::mem::take(&mut self.arguments);
                Err(Stop::Call(Box::new(Invocation {
                    callee: Arc::clone(callee),
                    arguments,
                    trigger: None,
                })))
            }
        }
    }

    /// Fires the next trigger. After the last, returns the row to write, or none if a trigger has skipped it.
    fn fire(&mut self, watched: &WatchedTable, reply: Reply) -> Step<Rows> {
        let old_width =
            if watched.event == Event::Insert { 0 } else { watched.table.columns.len() };
        let (old, new) = self.arguments.split_at_mut(old_width);
        let positions = || watched.fields.iter().map(|field| usize::from(field.attnum) - 1);

        // The reply comes from a WHEN condition, or from a trigger whose row replaces NEW.
        let was_testing = std::mem::take(&mut self.is_testing);
        let is_due = was_testing && has_passed(&reply);
        if let Reply::Rows(mut rows, _) = reply
            && !is_due
        {
            self.fired += 1;
            match rows.pop() {
                _ if was_testing => {}
                None => return Ok(rows),
                Some(_) if watched.event == Event::Delete => {}
                Some(row) => positions().zip(row).for_each(|(at, value)| new[at] = value),
            }
        }

        // Call the next trigger, or its condition if that is still untested.
        let Some(firing) = watched.before_rows().nth(self.fired) else {
            return Ok(Rows::of(new.to_vec()));
        };
        let fields = |row: &[Datum]| positions().map(|at| row[at].clone()).collect();
        let old = (watched.event != Event::Insert).then(|| fields(old));
        let new = (watched.event != Event::Delete).then(|| fields(new));
        let condition = firing.condition.as_ref().filter(|_| !is_due);
        self.is_testing = condition.is_some();
        Err(TriggerData::of(firing, watched, old, new).call(condition.unwrap_or(&firing.callee)))
    }
}

/// The rows of a part: those of the reply, or else computed here if that is possible.
pub(crate) fn rows_of(
    part: &StagedPart,
    values: &[Datum],
    reply: Reply,
    cx: &mut Context<'_>,
) -> Step<Rows> {
    if let Reply::Rows(rows, _) = reply {
        return Ok(rows);
    }
    let parameters: Vec<Datum> =
        part.inputs.iter().map(|at| values[usize::from(*at)].clone()).collect();
    let mut row = Vec::new();
    if part.is_inline
        && let Some(is_found) =
            cx.evaluate(&part.statement, &parameters, &mut |value| row.push(value))?
    {
        return Ok(if is_found { Rows::of(row) } else { Rows::default() });
    }
    Err(Stop::Run(Arc::clone(&part.statement), parameters, usize::MAX))
}
