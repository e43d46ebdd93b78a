//! Runs the instructions of a routine.
//!
//! An instruction first evaluates its operands, and then acts. Either phase may have to wait. The second changes
//! nothing before its last wait, so it is simply repeated.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, sqlstate};
use phantom_ir::bound;
use phantom_statement::routine::program::{Instruction, Op, Query, Raise, Target};
use phantom_statement::routine::{self, Shape};
use phantom_types::{Datum, TypeId};

use super::cursors::{self, Cursors};
use super::domain_nulls;
use super::errors::{self, matches};
use super::loops::{Loop, rows_of};
use super::operands::{Answer, Operands};
use super::result;
use super::variables::{Value, Variables};
use crate::code::{Code, query_of};
use crate::context::{Context, Invocation, Reply, Step, Stop};
use crate::host::{Action, OpenedCursor};
use crate::rows::Rows;
use crate::shortcut::{Shortcut, datum_of};

/// The number of shortcuts that take as long as one other instruction.
const SHORTCUTS_AN_OPERATION: usize = 8;

/// The state of one call of a loaded routine.
pub(super) struct Body {
    code: Arc<Code>,
    at: usize,
    variables: Variables,
    operands: Operands,
    loops: Map<usize, Loop>,
    pub cursors: Cursors,
    /// The positions of the `Try` instructions whose blocks are running, innermost last.
    blocks: Vec<usize>,
    /// The errors that handlers have caught, by the numbers of their blocks.
    caught: Map<usize, Error>,
    row_count: u64,
    result: Rows,
    /// Whether the running instruction has asked the session to end the transaction.
    is_ending: bool,
}

/// Splits a call's arguments among its input parameters.
fn arguments_of(invocation: &Invocation) -> impl Iterator<Item = Value> {
    let declared = invocation.callee.routine().into_iter().flat_map(|routine| &routine.parameters);
    let inputs = declared
        .zip(&invocation.callee.parameters)
        .filter(|(parameter, _)| parameter.mode.is_input());
    let mut values = invocation.arguments.iter().cloned();
    inputs.map(move |(_, shape)| match shape {
        Shape::Scalar(ty, _) => Value::Scalar(values.next().unwrap_or(Datum::Null), *ty),
        Shape::Row(fields) => {
            let is_present = values.next().is_some_and(|presence| !presence.is_null());
            let row = values.by_ref().take(fields.len()).collect();
            Value::Row(Arc::clone(fields), is_present.then_some(row))
        }
        Shape::Unassigned => Value::Unassigned,
    })
}

pub(super) fn has_null_argument(invocation: &Invocation) -> bool {
    arguments_of(invocation).any(|value| value.is_null())
}

impl Body {
    pub fn new(code: Arc<Code>, invocation: Invocation, cx: &mut Context<'_>) -> Step<Self> {
        let loaded = &code.loaded;
        let mut variables = Variables::new(Arc::clone(loaded));
        for (slot, value) in loaded.inputs.iter().zip(arguments_of(&invocation)) {
            variables.pass(*slot, value, cx)?;
        }
        code.found.into_iter().for_each(|slot| variables.set(slot, Datum::Bool(false)));

        // A trigger also gets its special variables, OLD, NEW and the transition tables.
        let mut tables = Vec::new();
        if let Some(trigger) = invocation.trigger {
            for (slot, value) in code.trigger_slots.iter().zip(trigger.variables.iter()) {
                if let Some(slot) = slot {
                    variables.set(*slot, value.clone());
                }
            }
            for (name, row) in [("old", trigger.old), ("new", trigger.new)] {
                if let Some(Value::Row(_, values)) =
                    loaded.program.special(name).map(|special| &mut variables.values[special])
                {
                    *values = row;
                }
            }
            tables = trigger.tables;
        }

        Ok(Self {
            operands: Operands::new(&code, tables),
            code,
            at: 0,
            variables,
            loops: Map::new(),
            cursors: Cursors::default(),
            blocks: Vec::new(),
            caught: Map::new(),
            row_count: 0,
            result: Rows::default(),
            is_ending: false,
        })
    }

    /// Whether a procedure that its current instruction calls may end the transaction.
    pub fn may_commit(&self) -> bool {
        let op = self.code.loaded.program.code.get(self.at).map(|instruction| &instruction.op);
        let is_dynamic = matches!(op, Some(Op::Run { query: Query::Dynamic { .. }, .. }));
        !self.code.loaded.is_sql && !is_dynamic
    }

    /// The loops around its current instruction.
    pub fn loops(&mut self) -> impl Iterator<Item = &mut Loop> {
        // A handler, or an EXIT from an outer block, may have left a loop without ending it.
        let ended =
            self.code.loaded.program.code.iter().enumerate().filter_map(|(start, instruction)| {
                match instruction.op {
                    Op::LoopNext { number, exit, .. } if !(start..exit).contains(&self.at) => {
                        Some(number)
                    }
                    _ => None,
                }
            });
        for number in ended {
            self.loops.remove(&number);
        }
        self.loops.values_mut()
    }

    pub fn is_protected(&self) -> bool {
        !self.blocks.is_empty()
    }

    pub fn size_bytes(&self) -> usize {
        let variables = self.variables.values.iter().map(Value::size_bytes);
        let loops = self.loops.values().map(Loop::size_bytes);
        self.result.size_bytes() + variables.chain(loops).sum::<usize>()
    }

    pub fn trace(&self, is_waiting: bool) -> Vec<String> {
        let loaded = &self.code.loaded;
        let Some(instruction @ Instruction { line, .. }) = loaded.program.code.get(self.at) else {
            return Vec::new();
        };
        let (name, running) =
            (&loaded.name, self.operands.running_line(&self.code.operands[self.at]));
        if name.is_empty() {
            return Vec::new();
        }
        if loaded.is_sql {
            return vec![format!("SQL function \"{name}\" statement {line}")];
        }
        let own = instruction.context(name);
        running.filter(|_| is_waiting).into_iter().chain([own]).collect()
    }

    pub fn forget_plan(&mut self, cx: &mut Context<'_>) -> bool {
        self.operands.forget_plan(cx)
    }

    pub fn catch(&mut self, error: &Error, cx: &mut Context<'_>) -> bool {
        let code = Arc::clone(&self.code);
        while let Some(block) = self.blocks.pop() {
            self.cursors.end_instruction();
            cx.host.end_savepoint(false);
            cx.refresh();
            let Op::Try { error: number, sqlstate, sqlerrm, handlers } =
                &code.loaded.program.code[block].op
            else {
                unreachable!("only `Try` begins a block");
            };
            let Some(handler) = handlers.iter().find(|handler| {
                handler.conditions.iter().any(|condition| matches(condition, error))
            }) else {
                continue;
            };
            self.variables.set(*sqlstate, Datum::text(error.sqlstate.as_str()));
            self.variables.set(*sqlerrm, Datum::text(&error.message));
            self.caught.insert(*number, error.clone());
            (self.at, self.is_ending) = (handler.to, false);
            self.operands.clear();
            return true;
        }
        false
    }

    /// Releases the savepoint of the innermost block.
    fn leave_block(&mut self, cx: &mut Context<'_>) {
        if self.blocks.pop().is_some() {
            cx.host.end_savepoint(true);
        }
    }

    /// Releases the savepoints of the blocks that a RETURN has left.
    pub fn release(&mut self, cx: &mut Context<'_>) {
        self.blocks.drain(..).for_each(|_| cx.host.end_savepoint(true));
    }

    pub fn run(&mut self, mut reply: Reply, cx: &mut Context<'_>) -> Stop {
        let code = Arc::clone(&self.code);
        loop {
            match self.step(&code, &mut reply, cx) {
                Ok(jump) => self.at = jump.unwrap_or(self.at + 1),
                Err(Stop::Return(rows)) if !code.loaded.result_domains.is_empty() => {
                    // The routine's own handlers do not catch a violation.
                    self.release(cx);
                    return result::checked(&code.loaded, &self.variables, rows, cx)
                        .map_or_else(|stop| stop, Stop::Return);
                }
                Err(stop) => return stop,
            }
            self.operands.clear();
            cx.cache.large_casts.clear();
            if let Err(stop) = self.take_shortcuts(&code, cx) {
                return stop;
            }
        }
    }

    /// Counts the last instruction, and runs the next ones for as long as they have shortcuts.
    fn take_shortcuts(&mut self, code: &Code, cx: &mut Context<'_>) -> Step {
        loop {
            cx.tick()?;
            for _ in 0..SHORTCUTS_AN_OPERATION {
                let Some(next) = self.shortcut(code, cx) else { return Ok(()) };
                self.at = next;
            }
        }
    }

    /// Runs an instruction that neither waits nor fails, and returns the next position. `None` has changed nothing.
    #[inline]
    fn shortcut(&mut self, code: &Code, cx: &mut Context<'_>) -> Option<usize> {
        let (loaded, variables, next) = (&*code.loaded, &mut self.variables, self.at + 1);

        // Jumps and integer loops have no expression to evaluate.
        let op = match &loaded.program.code.get(self.at)?.op {
            Op::Jump { to } => return Some(*to),
            Op::LoopNext { number, targets, .. } => {
                let count = self.loops.get_mut(number)?.count()?;
                variables.set(targets[0].slot, Datum::Int4(count));
                return Some(next);
            }
            op => op,
        };

        // Other instructions qualify only if the plan of their operand has a shortcut.
        let plan = self.operands.plan(code.operands[self.at].first()?, variables, cx)?;
        match (op, plan.shortcut.as_ref()?) {
            (Op::Branch { when, to, .. }, Shortcut::Arithmetic(term, TypeId::BOOL)) => {
                return Some(if (term.value(variables)? != 0) == *when { *to } else { next });
            }
            (
                Op::Assign { target: Target { slot, field: None, .. }, .. },
                Shortcut::Arithmetic(term, from),
            ) if !loaded.domains.contains_key(slot) => {
                let Some(Shape::Scalar(to, _)) = loaded.declared[*slot] else { return None };
                variables.set(*slot, datum_of(term.value(variables)?, *from, to)?);
            }
            (Op::Assign { target, .. }, Shortcut::Append(slot, element))
                if target.slot == *slot =>
            {
                let element = cx.try_value(element, &self.operands.parameters(plan, variables))?;
                let array = variables.array_mut(target)?;
                let [only] = *array.dimensions() else { return None };
                array.assign(&[Datum::Int4(only.upper() + 1)], &element, &|_| Ok(())).ok()?;
            }
            _ => return None,
        }
        Some(next)
    }

    /// Runs one instruction. Returns the target of a jump.
    #[inline]
    fn step(
        &mut self,
        code: &Code,
        reply: &mut Reply,
        cx: &mut Context<'_>,
    ) -> Step<Option<usize>> {
        let instruction = code.loaded.program.code.get(self.at);
        let op = &instruction.ok_or_else(|| Error::internal("a routine's program has no end"))?.op;

        if matches!(op, Op::Assert { .. }) && !cx.host.settings().checks_asserts() {
            return Ok(None);
        }

        // Evaluate the remaining operands. An ASSERT that holds skips its message.
        while let Some(operand) = code.operands[self.at].get(self.operands.values.len())
            && self.operands.answer.is_none()
        {
            if let (Op::Assert { .. }, [condition]) = (op, self.operands.values.as_slice())
                && condition.to(TypeId::BOOL, cx)?.as_bool() == Some(true)
            {
                return Ok(None);
            }
            self.operands.evaluate((code, operand), &self.variables, reply, cx)?;
        }

        if let Op::Assign { target: Target { slot, field: None, .. }, .. } | Op::Init { slot, .. } =
            op
            && let Some(value) = self.operands.values.first()
        {
            let fields = self.operands.fields(&code.operands[self.at][0]);
            domain_nulls::check_expression(&code.loaded, *slot, (fields, value), cx)?;
        }

        // Execute the instruction, and return the target of any jump.
        match op {
            Op::Assign { target, .. } => match &self.operands.values[0] {
                Value::Row(_, Some(parts)) if !target.subscripts.is_empty() => {
                    self.variables.assign_element(target, parts, cx)?;
                }
                value => self.variables.assign(target, value, cx)?,
            },
            Op::Jump { to } => return Ok(Some(*to)),
            Op::Branch { when, to, .. } => {
                let is_true = self.operands.values[0].to(TypeId::BOOL, cx)?.as_bool() == Some(true);
                return Ok((is_true == *when).then_some(*to));
            }
            Op::LoopNext { number, targets, exit } => {
                let running = self
                    .loops
                    .get_mut(number)
                    .ok_or_else(|| Error::internal("a loop has not begun"))?;
                running.fill(std::mem::replace(reply, Reply::None), cx)?;
                return Ok((!running.advance(targets, &mut self.variables, cx)?).then_some(*exit));
            }
            op => {
                if let Some((Query::Dynamic { .. }, rows_max)) = query_of(op, &code.loaded) {
                    self.operands.execute(&code.operands[self.at], rows_max, reply, cx)?;
                }
                self.act(op, std::mem::replace(reply, Reply::None), cx)?;
            }
        }
        Ok(None)
    }

    /// Completes an instruction that does not jump.
    fn act(&mut self, op: &Op, reply: Reply, cx: &mut Context<'_>) -> Step {
        let values = &self.operands.values;
        match op {
            Op::Init { slot, .. } => self.variables.initialize(*slot, values.first(), cx)?,
            Op::LoopStart { number, over } => {
                self.loops.insert(*number, Loop::new(over, values, &mut self.operands.answer, cx)?);
            }
            Op::LoopEnd { number } => {
                let has_run = self.loops.remove(number).is_some_and(|ended| ended.has_run);
                self.set_found(has_run);
            }
            Op::Run { .. } => self.complete_statement(op, cx)?,
            Op::Return { .. } | Op::ReturnNext { .. } | Op::ReturnQuery { .. } => {
                self.give_result(op, cx)?;
            }
            Op::NoReturn => {
                let is_trigger = matches!(self.code.loaded.callee.code, routine::Code::Trigger(..));
                let what = if is_trigger { "trigger procedure" } else { "function" };
                return Err(Error::new(
                    errors::NO_RETURN,
                    format!("control reached end of {what} without RETURN"),
                )
                .into());
            }
            Op::Raise(raise) => self.raise(raise, reply, cx)?,
            Op::Reraise { error } => {
                let message =
                    "RAISE without parameters cannot be used outside an exception handler";
                let caught = error.and_then(|block| self.caught.get(&block)).cloned();
                return Err(caught.map_or_else(
                    || Error::new(errors::NO_ACTIVE_HANDLER, message).into(),
                    Stop::Reraise,
                ));
            }
            Op::Assert { .. } if values[0].to(TypeId::BOOL, cx)?.as_bool() != Some(true) => {
                let message = values.get(1).and_then(|text| text.shown(cx));
                return Err(Error::new(
                    errors::ASSERT_FAILURE,
                    message.as_deref().unwrap_or("assertion failed"),
                )
                .into());
            }
            Op::Try { .. } => {
                cx.host.savepoint()?;
                self.blocks.push(self.at);
            }
            Op::EndTry => self.leave_block(cx),
            Op::Diagnostics { target, item, error } => {
                let value = match (error.and_then(|block| self.caught.get(&block)), reply) {
                    (Some(error), _) => Value::text(errors::stacked(item, error)),
                    _ if item == "row_count" => {
                        Value::Scalar(Datum::Int8(self.row_count.cast_signed()), TypeId::INT8)
                    }
                    (_, Reply::Trace(trace)) => Value::text(&trace),
                    _ => return Err(Stop::Trace),
                };
                self.variables.assign(target, &value, cx)?;
            }
            Op::Open { .. } | Op::Fetch { .. } | Op::Close { .. } => {
                self.use_cursor(op, reply, cx)?;
            }
            Op::EndTransaction { commits, chain } => self.end_transaction(*commits, *chain, cx)?,
            Op::Assert { .. }
            | Op::Assign { .. }
            | Op::Jump { .. }
            | Op::Branch { .. }
            | Op::LoopNext { .. } => {}
        }
        Ok(())
    }

    fn set_found(&mut self, is_found: bool) {
        self.code
            .found
            .into_iter()
            .for_each(|slot| self.variables.set(slot, Datum::Bool(is_found)));
    }

    fn raise(&self, raise: &Raise, reply: Reply, cx: &mut Context<'_>) -> Step {
        let texts = self.operands.values.iter().map(|value| value.shown(cx)).collect();
        match errors::raised(raise, texts)? {
            Some(error) if raise.level == "exception" => return Err(error.into()),
            Some(notice) => {
                let Reply::Trace(trace) = reply else { return Err(Stop::Trace) };
                cx.host.notice(notice.with_context(trace));
            }
            None => {}
        }
        Ok(())
    }

    /// Handles the result of a statement: INTO, the outputs of a CALL, `found` and the row count.
    fn complete_statement(&mut self, op: &Op, cx: &mut Context<'_>) -> Step {
        let Op::Run { query, into, strict, discards, outputs, named_outputs } = op else {
            unreachable!("the instruction runs SQL");
        };
        let is_static = matches!(query, Query::Static { .. });
        let Some(Answer { plan, rows }) = &self.operands.answer else { return Ok(()) };
        let (statement, count) = (&plan.statement, rows.count);
        let call = match &statement.body {
            phantom_statement::Body::Staged(staged)
                if staged.verb == routine::staged::Verb::Call =>
            {
                Some(staged)
            }
            _ => None,
        };

        // Assign the result to the INTO targets, or to the output arguments of a CALL.
        let refused = |message: &str| Error::new(sqlstate::SYNTAX_ERROR, message);
        match (into, call) {
            (Some(_), _) if !statement.returns_rows() => {
                return Err(refused("INTO used with a command that cannot return data").into());
            }
            (Some(targets), _) => {
                check_one_row(rows.len(), *strict, is_static && is_write_command(statement))?;
                self.variables.assign_row(targets, (&plan.fields, rows.get(0)), cx)?;
            }
            (None, Some(call)) if is_static => {
                let target = |(field, at): (&phantom_statement::ResultColumn, &Option<usize>)| {
                    let target =
                        named_outputs.get(&field.name).or_else(|| outputs.get((*at)?)?.as_ref());
                    let what = "is an output parameter but corresponding argument is not writable";
                    target.cloned().ok_or_else(|| {
                        refused(&format!("procedure parameter \"{}\" {what}", field.name))
                    })
                };
                let targets: Vec<Target> =
                    plan.fields.iter().zip(&call.outputs).map(target).collect::<Result<_, _>>()?;
                self.variables.assign_row(&targets, (&plan.fields, rows.get(0)), cx)?;
            }
            _ if is_static && !discards && statement.returns_rows() => {
                let hint = "If you want to discard the results of a SELECT, use PERFORM instead.";
                let error = refused("query has no destination for result data");
                return Err(if statement.is_write() { error } else { error.with_hint(hint) }.into());
            }
            _ => {}
        }

        // Update ROW_COUNT and FOUND.
        let is_query = call.is_none()
            && (statement.query().is_some()
                || statement.returns_rows()
                || is_write_command(statement));
        self.row_count = match into {
            _ if call.is_some() => 0,
            Some(_) if is_static && !is_write_command(statement) => count.min(1),
            _ => count,
        };
        if is_static && is_query {
            self.set_found(count > 0);
        }
        Ok(())
    }

    /// Runs RETURN, RETURN NEXT or RETURN QUERY.
    fn give_result(&mut self, op: &Op, cx: &mut Context<'_>) -> Step {
        let loaded = Arc::clone(&self.code.loaded);
        let is_set = loaded.callee.returns_set();
        if let Op::ReturnQuery { .. } = op {
            let mut answer = rows_of(&mut self.operands.answer)?;
            let count = answer.rows.count;
            let returned = if is_set { answer.rows.len() } else { 1 };
            let rows = || (0..returned).filter_map(|at| answer.rows.get(at));
            domain_nulls::check_result(&loaded, &answer.plan.fields, rows(), cx)?;
            self.variables.note_result(&answer.plan.fields, rows());
            let appended = result::append(&loaded, &mut answer, &mut self.result, cx);
            self.operands.answer = Some(answer);
            appended?;
            self.row_count = count;
            self.set_found(count > 0);
            return Ok(());
        }
        let is_next = matches!(op, Op::ReturnNext { .. });
        if is_set && !is_next {
            let rows = std::mem::take(&mut self.result);
            return Err(Stop::Return(result::finished_set(&loaded.callee, rows)));
        }
        if !is_next {
            // The routine's own handlers do not catch a failed conversion of its result.
            self.release(cx);
        }
        // A body in SQL has left the rows of its last statement.
        let row = match loaded.is_sql.then(|| self.result.pop()).flatten() {
            Some(first) => Some(first),
            None => {
                result::row_of(&loaded, self.operands.values.first(), &self.variables.values, cx)?
            }
        };
        if let Some(fields) =
            self.code.operands[self.at].first().and_then(|operand| self.operands.fields(operand))
        {
            domain_nulls::check_result(&loaded, fields, row.as_deref().into_iter(), cx)?;
            self.variables.note_result(fields, row.as_deref().into_iter());
        }
        if is_next {
            self.result.push(row.unwrap_or_else(|| vec![Datum::Null; loaded.callee.columns.len()]));
            return Ok(());
        }
        Err(Stop::Return(row.map_or_else(|| result::null_row(&loaded), Rows::of)))
    }

    /// Runs OPEN, FETCH, MOVE or CLOSE.
    fn use_cursor(&mut self, op: &Op, reply: Reply, cx: &mut Context<'_>) -> Step {
        let (Op::Open { slot, .. } | Op::Fetch { slot, .. } | Op::Close { slot }) = op else {
            unreachable!("the caller matched the variant");
        };
        let name = cursors::name_in(&self.variables, *slot, cx)?;
        let is_private = !self.code.shared_cursors.contains(slot);
        match (op, name) {
            (&Op::Open { scroll, .. }, name) => {
                let is_private = is_private && name.is_none();
                self.cursors.count_effect(!is_private)?;
                let Answer { plan, rows } = rows_of(&mut self.operands.answer)?;
                let statement = Arc::clone(&plan.statement);
                let name = self.cursors.open(
                    OpenedCursor { name, statement, rows, scroll },
                    is_private,
                    cx,
                )?;
                self.variables.set(*slot, Datum::packed(TypeId::REFCURSOR, name.as_bytes()));
            }
            (_, None) => {
                let message = format!("cursor variable \"{}\" is null", self.variables.name(*slot));
                return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message).into());
            }
            (Op::Fetch { targets, direction, .. }, Some(cursor)) => {
                let fields = cx.host.cursor_fields(&cursor)?;
                let count = cursors::count_of(self.operands.values.first(), cx)?;
                let fetch = phantom_statement::FetchRows {
                    cursor,
                    direction: *direction,
                    count,
                    is_move: targets.is_empty(),
                };
                let rows = self.cursors.fetch(fetch, reply)?;
                self.variables.assign_row(targets, (&fields, rows.get(0)), cx)?;
                self.row_count = rows.count;
                self.set_found(self.row_count > 0);
            }
            (_, Some(name)) => self.cursors.close(&name, cx)?,
        }
        self.cursors.end_instruction();
        Ok(())
    }

    fn end_transaction(&mut self, commits: bool, chain: bool, cx: &Context<'_>) -> Step {
        if std::mem::take(&mut self.is_ending) {
            return Ok(());
        }
        let message = if !cx.may_commit {
            "invalid transaction termination".to_owned()
        } else if cx.is_protected || self.is_protected() {
            format!(
                "cannot {} while a subtransaction is active",
                if commits { "commit" } else { "roll back" }
            )
        } else {
            self.is_ending = true;
            return Err(Stop::Ask(Action::EndTransaction { commits, chain }));
        };
        Err(Error::new(errors::INVALID_TRANSACTION_TERMINATION, message).into())
    }
}

/// Whether the statement itself is an INSERT, UPDATE, DELETE or MERGE, whatever its WITH does.
fn is_write_command(statement: &phantom_statement::Prepared) -> bool {
    use routine::staged::{Event, Verb};
    let is_write =
        |query: &bound::Query| query.command != bound::Command::Select || query.is_merge();
    statement.query().is_some_and(|planned| is_write(&planned.query))
        || matches!(&statement.body, phantom_statement::Body::Staged(staged) if matches!(staged.verb, Verb::Merge | Verb::Write(Event::Insert | Event::Update | Event::Delete)))
}

/// Checks the number of rows for INTO. A write must not return several, even without STRICT.
fn check_one_row(rows: usize, is_strict: bool, is_write: bool) -> Result<(), Error> {
    if rows == 0 && is_strict {
        return Err(Error::new(errors::NO_DATA_FOUND, "query returned no rows"));
    }
    if rows > 1 && (is_strict || is_write) {
        return Err(Error::new(errors::TOO_MANY_ROWS, "query returned more than one row")
            .with_hint("Make sure the query returns a single row, or use LIMIT 1."));
    }
    Ok(())
}
