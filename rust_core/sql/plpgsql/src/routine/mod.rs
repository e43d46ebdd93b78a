//! The frame of a routine: takes on its role and settings, loads its code, and runs it.
//!
//! ```text
//! body       the instructions                  operands   the evaluation of their texts
//! code       the texts of each instruction     variables  values and assignments
//! loops      FOR loops                         result     the returned rows
//! errors     RAISE and handlers                cursors    OPEN, FETCH, MOVE and CLOSE
//! ```

mod body;
mod cursors;
mod domain_nulls;
mod errors;
mod loops;
mod operands;
mod result;
mod variables;

use body::Body;
pub(crate) use loops::Loop;
use phantom_base::sync::Arc;
use phantom_base::{Error, sqlstate};
use phantom_catalog::built_in_routines;
use phantom_settings::SavedSettings;
use phantom_statement::routine::{self, Binding, Bound, Callee};
use phantom_types::signature::Volatility;

use crate::built_in::BuiltInCall;
use crate::code::Code;
use crate::context::{BindingKey, Context, Invocation, Reply, Step, Stop};
use crate::host::Action;

/// A running call.
pub(crate) struct RoutineFrame {
    callee: Arc<Callee>,
    shares_view: bool,
    /// The call, until its code is loaded.
    invocation: Option<Invocation>,
    /// The binding key under which the code is loaded, once the settings are in place.
    binding_key: Option<BindingKey>,
    /// The caller's role and settings, if the routine replaces any.
    replaced: Option<SavedSettings>,
    body: Option<Body>,
    /// Takes the place of the body in a built-in function.
    built_in: Option<Box<BuiltInCall>>,
}

impl RoutineFrame {
    pub fn new(invocation: Invocation) -> Self {
        let callee = Arc::clone(&invocation.callee);
        Self {
            shares_view: callee.shares_view() && !crate::built_in::opens_for_writing(&invocation),
            callee,
            invocation: Some(invocation),
            binding_key: None,
            replaced: None,
            body: None,
            built_in: None,
        }
    }

    pub fn is_trigger(&self) -> bool {
        matches!(self.callee.code, routine::Code::Trigger(..) | routine::Code::Action(..))
    }

    /// Whether it runs the statement of a foreign key's action.
    pub fn is_action(&self) -> bool {
        matches!(self.callee.code, routine::Code::Action(..))
    }

    /// See `Callee::shares_view`.
    pub fn shares_view(&self) -> bool {
        self.shares_view
    }

    /// Whether a procedure that it calls may end the transaction, as far as this frame is concerned.
    pub fn lets_callee_commit(&self) -> bool {
        self.may_commit() && self.body.as_ref().is_none_or(Body::may_commit)
    }

    fn may_commit(&self) -> bool {
        self.callee.routine().is_none_or(|routine| routine.is_procedure) && self.replaced.is_none()
    }

    /// Whether it is inside a block with handlers.
    pub fn is_protected(&self) -> bool {
        self.body.as_ref().is_some_and(Body::is_protected)
    }

    /// Whether it has opened the cursor with this name.
    pub fn has_opened(&self, cursor: &str) -> bool {
        self.body.as_ref().is_some_and(|body| body.cursors.opened.contains(cursor))
    }

    /// See `Body::loops`.
    pub fn loops(&mut self) -> impl Iterator<Item = &mut Loop> {
        self.body.iter_mut().flat_map(Body::loops)
    }

    pub fn size_bytes(&self) -> usize {
        self.body.as_ref().map_or(0, Body::size_bytes)
    }

    /// Its lines in the call stack. With `is_waiting`, the statement that it runs has a line too.
    pub fn trace(&self, is_waiting: bool) -> Vec<String> {
        self.body.as_ref().map_or_else(Vec::new, |body| body.trace(is_waiting))
    }

    /// See `Operands::forget_plan`.
    pub fn forget_plan(&mut self, cx: &mut Context<'_>) -> bool {
        self.body.as_mut().is_some_and(|body| body.forget_plan(cx))
            || self.built_in.as_mut().is_some_and(|call| call.script.forget_plan(cx))
    }

    /// Rolls back its blocks with handlers until one matches the error, and returns whether one does.
    pub fn catch(&mut self, error: &Error, cx: &mut Context<'_>) -> bool {
        self.body.as_mut().is_some_and(|body| body.catch(error, cx))
            || self.built_in.as_mut().is_some_and(|call| call.catch(error))
    }

    /// Releases its savepoints, and restores the caller's role and settings.
    pub fn leave(self, cx: &mut Context<'_>) {
        if let Some(mut body) = self.body {
            body.release(cx);
            body.cursors.leave(cx);
        }
        if let Some(replaced) = self.replaced {
            cx.host.leave(replaced);
            cx.refresh();
        }
    }

    /// Continues until it must wait, or has ended.
    pub fn run(&mut self, mut reply: Reply, cx: &mut Context<'_>) -> Stop {
        if self.invocation.is_some()
            && let Err(stop) = self.begin(std::mem::replace(&mut reply, Reply::None), cx)
        {
            return stop;
        }
        if let Some(call) = &mut self.built_in {
            return call.run(reply, cx);
        }
        cx.may_commit &= self.may_commit();
        match self.body.as_mut().expect("the body has begun").run(reply, cx) {
            Stop::Run(statement, ..) if self.forbids(&statement) => {
                let verb = statement.name_of_write().unwrap_or_else(|| statement.tag(0));
                let message = format!("{verb} is not allowed in a non-volatile function");
                Stop::Fail(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
            }
            stop => stop,
        }
    }

    /// Whether the routine is declared not to change anything, and the statement does.
    fn forbids(&self, statement: &phantom_statement::Prepared) -> bool {
        let is_volatile =
            self.callee.routine().is_none_or(|routine| routine.volatility == Volatility::Volatile);
        !is_volatile && (statement.is_write() || statement.takes_locks())
    }

    fn begin(&mut self, reply: Reply, cx: &mut Context<'_>) -> Step {
        let callee = &self.callee;
        let invocation = self.invocation.as_ref().expect("the call has not begun");

        // On the first attempt, apply STRICT, SECURITY DEFINER and the SET clauses.
        if self.binding_key.is_none() {
            if callee.routine().is_some_and(|declared| declared.is_strict)
                && body::has_null_argument(invocation)
            {
                return Err(Stop::Return(null_result(callee)));
            }
            if let Some(routine) =
                callee.routine().filter(|declared| built_in_routines::contains(declared))
            {
                self.built_in = Some(Box::new(BuiltInCall::new(routine, invocation, cx)));
            }
            let (owner, clauses) = match (&callee.code, callee.routine()) {
                (routine::Code::Action(_, table), _) => (Some(table.access.owner), &[][..]),
                (_, Some(declared)) => {
                    let definer = declared.is_security_definer.then_some(declared.access.owner);
                    (definer.or(callee.caller), declared.settings.as_slice())
                }
                _ => (callee.caller, &[][..]),
            };
            if owner.is_some() || !clauses.is_empty() {
                let names = &cx.host.settings().format().names;
                let owner = owner.map(|role| names.role_name(role).unwrap_or_default());
                self.replaced = Some(cx.host.enter(owner.as_deref(), clauses)?);
                cx.refresh();
            }
            self.binding_key = Some(cx.binding_key);
        }
        if self.built_in.is_some() {
            self.invocation = None;
            return Ok(());
        }

        // Take the code from the reply or the cache, or else request it.
        let key = (self.binding_key.unwrap_or_default(), callee.key);
        let load = |compiled| {
            Stop::Ask(Action::Bind(Arc::new(Binding::Routine(Arc::clone(callee), compiled))))
        };
        let code = match (reply, cx.cache.routines.get(&key), &callee.code) {
            (Reply::Bound(Bound::Routine(loaded)), ..) => Arc::new(Code::new(loaded)),
            (Reply::Compiled(program), ..) => return Err(load(Some(program))),
            (_, Some(code), _) => Arc::clone(code),
            (_, _, routine::Code::Block(source)) => {
                return Err(Stop::Ask(Action::Compile(Arc::clone(source))));
            }
            _ => return Err(load(None)),
        };
        cx.cache.routines.entry(key).or_insert_with(|| Arc::clone(&code));
        self.body =
            self.invocation.take().map(|invocation| Body::new(code, invocation, cx)).transpose()?;
        Ok(())
    }
}

/// The result of a STRICT routine for a NULL argument.
fn null_result(callee: &Callee) -> crate::rows::Rows {
    if callee.returns_set() || callee.marks_null {
        return crate::rows::Rows::default();
    }
    crate::rows::Rows::of(vec![phantom_types::Datum::Null; callee.columns.len()])
}
