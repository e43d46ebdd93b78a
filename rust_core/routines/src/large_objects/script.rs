//! Runs the statements of a built-in routine.
//!
//! The routine starts again after each wait, and gets the recorded results of the statements that have run. So it must
//! request the same ones each time, and change nothing else before the last.

use phantom_base::sync::Arc;
use phantom_base::{Error, sqlstate};
use phantom_statements::routine::{Binding, Bound, Environment, Shape, Source, Usage};
use phantom_types::{Datum, TypeId};
use xxhash_rust::xxh3::xxh3_128;

use crate::context::{Context, Plan, Reply, Stamp, Step, Stop};
use crate::host::Action;

/// The limit on how often statements are bound again after schema changes.
const REBOUND_MAX: u32 = 8;

/// The rows of a statement; `None` if its table does not exist.
pub(super) type Answer = Option<Arc<[Vec<Datum>]>>;

/// The statements of one call so far.
#[derive(Default)]
pub(crate) struct Script {
    answers: Vec<Answer>,
    next: usize,
    /// The key of the latest statement in the cache of plans.
    key: (Stamp, u128, usize),
    is_binding: bool,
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
            Reply::Bound(Bound::Statement(statement)) => {
                let plan = Arc::new(Plan {
                    statement,
                    fields: Arc::default(),
                    stamp: self.key.0,
                    assumed: Vec::new(),
                    is_inline: false,
                    shortcut: None,
                });
                cx.cache.plans.insert(self.key, Arc::clone(&plan));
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
        self.key = (cx.stamp, xxh3_128(text.as_bytes()), 0);
        let Some(plan) = self.bound.take().or_else(|| cx.cache.plans.get(&self.key).cloned())
        else {
            self.is_binding = true;
            let shapes = parameters.iter().map(|(ty, _)| Shape::of(*ty)).collect();
            let environment =
                Environment { positional: parameters.len(), shapes, ..Environment::default() };
            return Err(Stop::Ask(Action::Bind(Arc::new(Binding::Sql(
                text.into(),
                Usage::Statement,
                environment,
            )))));
        };
        let values =
            plan.statement.nested.iter().flat_map(|it| &it.sources).map(|source| match source {
                Source::Scalar(at) => parameters[*at].1.clone(),
                _ => unreachable!("the parameters are scalars"),
            });
        Err(Stop::Run(Arc::clone(&plan.statement), values.collect(), usize::MAX))
    }

    /// Forgets the stale plan of the running statement. Returns whether to try again.
    pub fn forget_plan(&mut self, cx: &mut Context<'_>) -> bool {
        cx.cache.plans.remove(&self.key);
        self.rebound += 1;
        self.rebound <= REBOUND_MAX
    }

    /// Handles the error of a missing table, and returns whether it was that.
    pub fn catch(&mut self, error: &Error) -> bool {
        let is_missing = self.is_binding
            && [sqlstate::UNDEFINED_TABLE, sqlstate::INVALID_SCHEMA_NAME].contains(&error.sqlstate);
        if is_missing {
            self.answers.push(None);
        }
        is_missing
    }
}
