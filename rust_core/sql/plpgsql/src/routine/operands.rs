//! Evaluates the texts of one instruction: binds each when it first runs, and then runs it or computes it in place.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Error, sqlstate};
use phantom_statement::needs;
use phantom_statement::routine::{Binding, Bound, Environment, Fields, Shape, Source, Usage};
use phantom_statement::{Body, Prepared, Utility};
use phantom_types::Datum;

use super::variables::{Value, Variables};
use crate::code::{Code, OPEN, Operand};
use crate::context::{BindingKey, Context, Plan, Reply, Step, Stop};
use crate::host::Action;
use crate::rows::Rows;
use crate::shortcut::Shortcut;

/// The limit on how often one text is bound again after schema changes.
const REBOUND_MAX: u32 = 8;

/// The result of a statement.
#[derive(Debug)]
pub(super) struct Answer {
    pub plan: Arc<Plan>,
    pub rows: Rows,
}

/// The request that an operand waits for.
#[derive(Default)]
enum Waiting {
    #[default]
    Nothing,
    /// Its text is bound under this binding key.
    Binding(BindingKey),
    Running(Arc<Plan>),
}

/// The operands of the running instruction, and the plans of the routine's texts.
pub(super) struct Operands {
    /// The values of the expressions that are complete.
    pub values: Vec<Value>,
    /// The result of the instruction's statement.
    pub answer: Option<Answer>,
    /// The statements of an EXECUTE that are still to run, once its text is known.
    script: Option<VecDeque<Arc<str>>>,
    waiting: Waiting,
    rebound: u32,
    plans: Vec<Option<Arc<Plan>>>,
    /// The transition tables: name, columns, and packed rows.
    tables: Vec<(String, Fields, Datum)>,
}

impl Operands {
    pub fn new(code: &Code, tables: Vec<(String, Fields, Datum)>) -> Self {
        let (values, plans) = (Vec::new(), vec![None; code.count]);
        Self {
            values,
            answer: None,
            script: None,
            waiting: Waiting::Nothing,
            rebound: 0,
            plans,
            tables,
        }
    }

    /// Prepares for the next instruction.
    #[inline]
    pub fn clear(&mut self) {
        self.values.clear();
        (self.answer, self.script, self.waiting, self.rebound) = (None, None, Waiting::Nothing, 0);
    }

    /// The line of the call stack for the statement or expression that runs.
    pub fn running_line(&self, operands: &[Operand]) -> Option<String> {
        let Waiting::Running(plan) = &self.waiting else { return None };
        let is_statement = operands.get(self.values.len()).is_none_or(|operand| {
            matches!(operand.usage, Usage::Statement | Usage::FirstRow | Usage::Perform)
        });
        let text = &*plan.statement.text;
        if is_statement {
            return Some(format!("SQL statement \"{text}\""));
        }
        // Only a call of a routine keeps an expression waiting long enough to appear in a trace.
        matches!(plan.statement.body, Body::Staged(_))
            .then(|| format!("SQL expression \"{}\"", text.strip_prefix("SELECT ").unwrap_or(text)))
    }

    /// Forgets the plan of the statement that runs, because it is stale. Returns whether to try again.
    pub fn forget_plan(&mut self, cx: &mut Context<'_>) -> bool {
        let Waiting::Running(stale) = std::mem::take(&mut self.waiting) else { return false };
        self.plans
            .iter_mut()
            .for_each(|plan| drop(plan.take_if(|cached| Arc::ptr_eq(cached, &stale))));
        cx.cache.plans.retain(|_, plan| !Arc::ptr_eq(plan, &stale));
        self.rebound += 1;
        self.rebound <= REBOUND_MAX
    }

    /// The plan of an operand, if this call has used it and it is still valid.
    #[inline]
    pub fn plan(
        &self,
        operand: &Operand,
        variables: &Variables,
        cx: &Context<'_>,
    ) -> Option<&Plan> {
        let plan = self.plans[operand.number].as_deref()?;
        fits(plan, variables, cx).then_some(plan)
    }

    /// The result columns of an operand that has been evaluated.
    pub fn fields(&self, operand: &Operand) -> Option<&Fields> {
        Some(&self.plans[operand.number].as_ref()?.fields)
    }

    /// The values of a plan's parameters.
    pub fn parameters(&self, plan: &Plan, variables: &Variables) -> Vec<Datum> {
        sources(&plan.statement)
            .iter()
            .map(|source| value_of(*source, &variables.values, &self.tables))
            .collect()
    }

    /// Evaluates one operand. `reply` is taken if the operand has waited for it.
    #[inline]
    pub fn evaluate(
        &mut self,
        (code, operand): (&Code, &Operand),
        variables: &Variables,
        reply: &mut Reply,
        cx: &mut Context<'_>,
    ) -> Step {
        // Take the awaited reply, or find a plan that fits the variables' current types.
        if !matches!(self.waiting, Waiting::Nothing) {
            match (std::mem::take(&mut self.waiting), std::mem::replace(reply, Reply::None)) {
                (Waiting::Running(plan), Reply::Rows(rows, _)) => {
                    return self.keep(operand, Answer { plan, rows });
                }
                (Waiting::Binding(binding_key), Reply::Bound(Bound::Statement(statement))) => {
                    let plan = new_plan(
                        statement,
                        binding_key,
                        assumed_shapes(code, operand, variables),
                        cx,
                    )?;
                    cx.cache.keep_plan(code, operand.number, &plan);
                    self.plans[operand.number] = Some(plan);
                }
                _ => {
                    return Err(Error::new(
                        sqlstate::SYNTAX_ERROR,
                        "a routine's text is not one statement",
                    )
                    .into());
                }
            }
        } else if !self.plans[operand.number].as_ref().is_some_and(|plan| fits(plan, variables, cx))
        {
            let cached =
                cx.cache.plans.get(&(cx.binding_key, code.loaded.callee.key, operand.number));
            let Some(plan) = cached.filter(|plan| fits(plan, variables, cx)) else {
                let literals = cx.cache.reading(&code.loaded.callee, operand.number).cloned();
                let environment =
                    Environment { literals, ..environment_of(code, operand, variables) };
                return Err(self.bind(&operand.text, operand.usage.clone(), environment, cx));
            };
            self.plans[operand.number] = Some(Arc::clone(plan));
        }

        // Pass the variables as parameters.
        let plan = self.plans[operand.number].as_ref().expect("the plan is cached");
        let mut parameters = std::mem::take(&mut cx.scratch);
        parameters.extend(
            sources(&plan.statement)
                .iter()
                .map(|source| value_of(*source, &variables.values, &self.tables)),
        );

        // Evaluate a simple expression here, and run anything else as a statement.
        if plan.is_inline && operand.usage == Usage::Expression && !yields_row(&plan.statement) {
            let mut value = Datum::Null;
            if cx
                .evaluate(&plan.statement, &parameters, &mut |computed| value = computed)?
                .is_some()
            {
                self.values.push(Value::Scalar(value, plan.fields[0].ty));
                parameters.clear();
                cx.scratch = parameters;
                return Ok(());
            }
        }
        let answer = self.run(Arc::clone(plan), parameters, operand.rows_max, cx)?;
        self.keep(operand, answer)
    }

    fn bind(
        &mut self,
        text: &Arc<str>,
        usage: Usage,
        environment: Environment,
        cx: &Context<'_>,
    ) -> Stop {
        self.waiting = Waiting::Binding(cx.binding_key);
        let tables = self
            .tables
            .iter()
            .map(|(name, fields, _)| (name.clone(), Arc::clone(fields)))
            .collect();
        let binding = Binding::Sql(Arc::clone(text), usage, Environment { tables, ..environment });
        Stop::Ask(Action::Bind(Arc::new(binding)))
    }

    /// Computes a statement in place, or has it run.
    fn run(
        &mut self,
        plan: Arc<Plan>,
        parameters: Vec<Datum>,
        rows_max: usize,
        cx: &mut Context<'_>,
    ) -> Step<Answer> {
        let mut row = Vec::new();
        if plan.is_inline
            && let Some(is_found) =
                cx.evaluate(&plan.statement, &parameters, &mut |value| row.push(value))?
        {
            return Ok(Answer {
                plan,
                rows: if is_found { Rows::of(row) } else { Rows::default() },
            });
        }
        let statement = Arc::clone(&plan.statement);
        self.waiting = Waiting::Running(plan);
        Err(Stop::Run(statement, parameters, rows_max))
    }

    /// Keeps the result of an operand.
    fn keep(&mut self, operand: &Operand, mut answer: Answer) -> Step {
        if matches!(operand.usage, Usage::Statement | Usage::FirstRow | Usage::Perform) {
            self.answer = Some(answer);
            return Ok(());
        }
        if answer.rows.len() > 1 {
            return Err(Error::new(
                sqlstate::CARDINALITY_VIOLATION,
                "query returned more than one row",
            )
            .into());
        }
        let (row, fields) = (answer.rows.pop(), &answer.plan.fields);
        self.values.push(match row {
            row if yields_row(&answer.plan.statement) => Value::Row(Arc::clone(fields), row),
            row => Value::Scalar(
                row.and_then(|mut values| values.pop()).unwrap_or(Datum::Null),
                fields[0].ty,
            ),
        });
        Ok(())
    }

    /// Runs the statements of an EXECUTE. The first value is their text, and the others are their parameters.
    pub fn execute(
        &mut self,
        operands: &[Operand],
        rows_max: usize,
        reply: &mut Reply,
        cx: &mut Context<'_>,
    ) -> Step {
        if self.script.is_none() {
            let text = self.values[0].shown(cx).ok_or_else(|| {
                Error::new(
                    sqlstate::NULL_VALUE_NOT_ALLOWED,
                    "query string argument of EXECUTE is null",
                )
            })?;
            self.script = Some([text.into()].into());
        }

        // Bind and run each statement. After a wait, the call resumes here with the reply.
        loop {
            let answer =
                match (std::mem::take(&mut self.waiting), std::mem::replace(reply, Reply::None)) {
                    (Waiting::Binding(binding_key), Reply::Bound(Bound::Statement(statement))) => {
                        let using =
                            |source: &Source| value_of(*source, &self.values[1..], &self.tables);
                        let parameters = sources(&statement).iter().map(using).collect();
                        self.run(
                            new_plan(described(statement, cx)?, binding_key, Vec::new(), cx)?,
                            parameters,
                            rows_max,
                            cx,
                        )?
                    }
                    (Waiting::Binding(_), Reply::Bound(Bound::Script(texts))) => {
                        // The text has several statements, which replace it in the script.
                        let script = self.script.as_mut().expect("a script is running");
                        script.pop_front();
                        texts.into_iter().rev().for_each(|text| script.push_front(text));
                        continue;
                    }
                    (Waiting::Running(plan), Reply::Rows(rows, _)) => Answer { plan, rows },
                    _ => {
                        let Some(text) =
                            self.script.as_ref().and_then(|remaining| remaining.front()).cloned()
                        else {
                            return Ok(());
                        };
                        let shapes: Vec<Shape> =
                            self.values[1..].iter().map(Value::shape).collect();
                        let environment = Environment {
                            positional: shapes.len(),
                            using_domains: operands
                                .iter()
                                .skip(1)
                                .map(|operand| self.fields(operand)?.first()?.domain)
                                .collect(),
                            is_cursor: rows_max == OPEN,
                            is_dynamic: true,
                            shapes,
                            ..Environment::default()
                        };
                        return Err(self.bind(&text, Usage::Statement, environment, cx));
                    }
                };

            // Only the last statement's result is kept.
            self.answer = Some(answer);
            self.script.as_mut().and_then(VecDeque::pop_front);
        }
    }
}

/// The variables that an operand's text can read, and the use of its value.
fn environment_of(code: &Code, operand: &Operand, variables: &Variables) -> Environment {
    let loaded = &code.loaded;
    Environment {
        names: loaded.program.visible(operand.scope),
        shapes: variables.shapes(),
        domains: loaded.domains.clone(),
        collations: loaded.collations.clone(),
        positional: loaded.positional,
        conflict: loaded.program.conflict,
        is_stored: loaded.callee.is_stored(),
        is_action: matches!(loaded.callee.code, phantom_statement::routine::Code::Action(..)),
        aggregate_owner: loaded.callee.aggregate_owner(),
        is_cursor: operand.rows_max == OPEN,
        target: operand.target,
        ..Environment::default()
    }
}

/// Gives a FETCH the columns of its cursor.
fn described(statement: Arc<Prepared>, cx: &Context<'_>) -> Step<Arc<Prepared>> {
    match &statement.body {
        Body::Utility(Utility::Fetch(fetch)) if !fetch.is_move => {
            let columns = cx.host.cursor_fields(&fetch.cursor)?.to_vec();
            Ok(Arc::new(Prepared { columns, ..Prepared::clone(&statement) }))
        }
        _ => Ok(statement),
    }
}

fn sources(statement: &Prepared) -> &[Source] {
    statement.nested.as_ref().map_or(&[], |nested| &nested.sources)
}

fn yields_row(statement: &Prepared) -> bool {
    statement.nested.as_ref().is_some_and(|nested| nested.yields_row)
}

#[inline]
fn value_of(source: Source, values: &[Value], tables: &[(String, Fields, Datum)]) -> Datum {
    match source {
        Source::Table(at) => tables[at].2.clone(),
        Source::Presence(slot) if !values[slot].is_null() => Datum::Bool(true),
        Source::Scalar(slot) | Source::Field(slot, _) | Source::Presence(slot) => {
            match (&values[slot], source) {
                (Value::Scalar(value, _), _) => value.clone(),
                (Value::Row(_, Some(values)), Source::Field(_, at)) => values[at].clone(),
                _ => Datum::Null,
            }
        }
    }
}

/// Checks the privileges for a statement that has just been bound, and makes its plan.
fn new_plan(
    statement: Arc<Prepared>,
    binding_key: BindingKey,
    assumed: Vec<(usize, Shape)>,
    cx: &Context<'_>,
) -> Step<Arc<Plan>> {
    // The session checks the privileges for the statements that it runs. The binding key changes with any
    // privilege.
    if statement.is_inline() || matches!(statement.body, Body::Staged(_)) {
        needs::check(&statement.needs, &cx.host.settings().format().names)?;
    }
    let (fields, is_inline) = (statement.columns.as_slice().into(), statement.is_inline());
    let shortcut = is_inline.then(|| Shortcut::of(&statement)).flatten();
    Ok(Arc::new(Plan { statement, fields, binding_key, assumed, is_inline, shortcut }))
}

/// The shapes of the variables without a declared type that a text may read.
fn assumed_shapes(code: &Code, operand: &Operand, variables: &Variables) -> Vec<(usize, Shape)> {
    let (loaded, text) = (&code.loaded, operand.text.to_lowercase());
    let visible = loaded.program.visible(operand.scope).into_iter();
    let named = visible
        .filter(|(name, _)| text.contains(&name.to_lowercase()))
        .filter_map(|(_, slot)| slot);
    let own = if let Usage::Element(slot, _) = operand.usage { Some(slot) } else { None };
    let is_open = |slot: &usize| loaded.declared[*slot].is_none();
    named.chain(own).filter(is_open).map(|slot| (slot, variables.values[slot].shape())).collect()
}

/// Whether a plan is valid for the current settings, catalog and variables.
#[inline]
fn fits(plan: &Plan, variables: &Variables, cx: &Context<'_>) -> bool {
    let has_shape = |(slot, shape): &(usize, Shape)| match (&variables.values[*slot], shape) {
        (Value::Row(fields, _), Shape::Row(assumed)) => {
            Arc::ptr_eq(fields, assumed) || fields == assumed
        }
        (value, shape) => value.shape() == *shape,
    };
    plan.binding_key == cx.binding_key
        && (plan.assumed.is_empty() || plan.assumed.iter().all(has_shape))
}
