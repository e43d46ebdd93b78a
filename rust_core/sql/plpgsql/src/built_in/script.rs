//! Runs the statements of a built-in routine.
//!
//! The routine starts again after each wait, and gets the recorded results of the statements that have run. So it must
//! request the same ones each time, and change nothing else before the last.

use phantom_base::sync::Arc;
use phantom_base::{Error, sqlstate};
use phantom_statement::Body;
use phantom_statement::needs;
use phantom_statement::routine::{Binding, Bound, Environment, Shape, Source, Usage};
use phantom_types::{Datum, TypeId};
use xxhash_rust::xxh3::xxh3_128;

use crate::context::{BindingKey, Context, Plan, Reply, Step, Stop};
use crate::host::Action;

/// The limit on how often statements are bound again after schema changes.
const REBOUND_MAX: u32 = 8;

/// The rows of a statement; `None` if its table does not exist, or if the text is not one statement.
pub(super) type Answer = Option<Arc<[Vec<Datum>]>>;

/// The statements of one call so far.
#[derive(Default)]
pub(crate) struct Script {
    answers: Vec<Answer>,
    next: usize,
    /// The key of the latest statement in the cache of plans.
    key: (BindingKey, u128, usize),
    is_binding: bool,
    /// Whether they contain a query of the caller, so that their own calls must be qualified.
    has_callers_text: bool,
    bound: Option<Arc<Plan>>,
    rebound: u32,
}

impl Script {
    /// Records a reply, and returns to the first statement.
    pub(super) fn restart(&mut self, reply: Reply, cx: &mut Context<'_>) {
        self.next = 0;
        self.is_binding = false;
        match reply {
            Reply::Rows(rows, _) => self.answers.push(Some(rows.into_vec().into())),
            Reply::Bound(Bound::Script(_)) => self.answers.push(None),
            Reply::Bound(Bound::Statement(statement)) => {
                let plan = Arc::new(Plan {
                    statement,
                    fields: Arc::default(),
                    binding_key: self.key.0,
                    assumed: Vec::new(),
                    is_inline: false,
                    shortcut: None,
                });
                if !plan.statement.is_single_use {
                    cx.cache.plans.insert(self.key, Arc::clone(&plan));
                }
                self.bound = Some(plan);
            }
            _ => {}
        }
    }

    /// Passes over the next statement if it has run, so that its parameters need not be computed again.
    pub(super) fn skip_completed(&mut self) -> bool {
        let has_run = self.next < self.answers.len();
        self.next += usize::from(has_run);
        has_run
    }

    /// Returns the result types of the next statement, which does not run; `None` unless it is one read-only query.
    pub(super) fn describe(&mut self, text: &str, cx: &Context<'_>) -> Step<Option<Vec<TypeId>>> {
        self.has_callers_text = true;
        if self.next == self.answers.len() {
            let statement = Arc::clone(&self.plan(text, &[], cx)?.statement);
            let is_query = statement.returns_rows() && !statement.is_write();
            let row =
                statement.columns.iter().map(|column| Datum::Int8(column.ty.0.into())).collect();
            self.answers.push(is_query.then(|| [row].into()));
        }
        let type_of = |oid: &Datum| Some(TypeId(oid.as_i64()?.try_into().ok()?));
        Ok(self.run(text, &[], cx)?.and_then(|rows| rows[0].iter().map(type_of).collect()))
    }

    /// Runs the next statement.
    pub(super) fn run(
        &mut self,
        text: &str,
        parameters: &[(TypeId, Datum)],
        cx: &Context<'_>,
    ) -> Step<Answer> {
        if let Some(answer) = self.answers.get(self.next) {
            self.next += 1;
            return Ok(answer.clone());
        }
        let plan = self.plan(text, parameters, cx)?;
        if matches!(plan.statement.body, Body::Staged(_)) {
            needs::check(&plan.statement.needs, &cx.eval.format.names)?;
        }
        let values =
            plan.statement.nested.iter().flat_map(|nested| &nested.sources).map(|source| {
                match source {
                    Source::Scalar(at) => parameters[*at].1.clone(),
                    _ => unreachable!("the parameters are scalars"),
                }
            });
        Err(Stop::Run(Arc::clone(&plan.statement), values.collect(), usize::MAX))
    }

    fn plan(
        &mut self,
        text: &str,
        parameters: &[(TypeId, Datum)],
        cx: &Context<'_>,
    ) -> Step<Arc<Plan>> {
        self.key = (cx.binding_key, xxh3_128(text.as_bytes()), parameters.len());
        let Some(plan) = self.bound.take().or_else(|| cx.cache.plans.get(&self.key).cloned())
        else {
            self.is_binding = true;
            let shapes = parameters.iter().map(|(ty, _)| Shape::of(*ty)).collect();
            // In a stored text, users' overloads cannot replace built-in functions.
            let environment = Environment {
                positional: parameters.len(),
                shapes,
                is_stored: !self.has_callers_text,
                ..Environment::default()
            };
            return Err(Stop::Ask(Action::Bind(Arc::new(Binding::Sql(
                text.into(),
                Usage::Statement,
                environment,
            )))));
        };
        Ok(plan)
    }

    /// Forgets the stale plan of the running statement. Returns whether to try again.
    pub fn forget_plan(&mut self, cx: &mut Context<'_>) -> bool {
        cx.cache.plans.remove(&self.key);
        self.rebound += 1;
        self.rebound <= REBOUND_MAX
    }

    /// Handles the error of a missing table. Returns whether `error` was that error.
    pub fn catch(&mut self, error: &Error) -> bool {
        let is_missing = self.is_binding
            && [sqlstate::UNDEFINED_TABLE, sqlstate::INVALID_SCHEMA_NAME].contains(&error.sqlstate);
        if is_missing {
            self.answers.push(None);
        }
        is_missing
    }
}
