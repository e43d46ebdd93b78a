//! The stack of frames. It runs the top one, and passes results and errors down.

use phantom_base::sync::Arc;
use phantom_base::{Error, sqlstate};
use phantom_statement::routine::view::{CursorStep, OpenView, ViewUse, is_outdated, reuse_of};
use phantom_statement::routine::{Binding, Bound, Callee};
use phantom_statement::{Body, Footprint, Prepared, Utility};
use phantom_types::{Datum, RowEvent};

use crate::code::OPEN;
use crate::context::{Cache, Context, Reply, Stop};
use crate::early_effects::{early_fetch, uses_seed};
use crate::host::{Action, Finished, Host, Input};
use crate::locking_cursor::CursorFrame;
use crate::routine::{Loop, RoutineFrame};
use crate::rows::{Continuation, Rows};
use crate::settings_guard::TextSettings;
use crate::statement::{FrameView, StatementFrame, StatementShare, has_effects};

/// The limit on routines that run inside each other.
const DEPTH_MAX: usize = 1_000;
/// The limit on how often the client's statement is bound again after schema changes.
const RENEWALS_MAX: u32 = 8;

enum Frame {
    Statement(Box<StatementFrame>),
    Routine(Box<RoutineFrame>),
    Cursor(Box<CursorFrame>),
}

/// The request that the session is serving, as far as the machine handles the answer itself.
enum Waiting {
    Frame,
    Cast(Arc<Binding>),
    Renewal,
}

/// A COMMIT or ROLLBACK that waits for the last rows of a loop, because the loop outlasts the transaction.
struct PendingEnd {
    action: Action,
    /// The number of frames below that of the loop's query.
    frames: usize,
    /// The loop's position in `Machine::rows_of_loops`.
    position: usize,
}

/// Runs one staged statement.
pub struct Machine {
    /// The client's statement, with its parameters.
    statement: (Arc<Prepared>, Vec<Datum>),
    share: StatementShare,
    frames: Vec<Frame>,
    waiting: Waiting,
    /// Whether the statement stands alone, outside any transaction block.
    is_alone: bool,
    /// The number of statements with effects that have begun.
    effects: u64,
    renewals: u32,
    /// The number of routine frames.
    depth: usize,
    /// The memory of all frames but the top one, in bytes.
    bytes_below: Vec<usize>,
    /// The rows that the client has requested, if it may fetch the others later.
    wanted: Option<usize>,
    pending_end: Option<PendingEnd>,
    text_settings: TextSettings,
}

impl Machine {
    /// Creates a machine for a staged statement. `events` are those that earlier batches of a COPY have left.
    /// `view` is the number of the statement's view, which those batches share.
    pub fn new(
        statement: Arc<Prepared>,
        parameters: Vec<Datum>,
        (share, events): (StatementShare, Vec<RowEvent>),
        is_alone: bool,
        view: u64,
    ) -> Self {
        let frame = StatementFrame::new(
            &statement,
            parameters.clone(),
            (share, events),
            0,
            FrameView::Own(view),
        );
        Self {
            statement: (statement, parameters),
            share,
            frames: vec![Frame::Statement(Box::new(frame))],
            waiting: Waiting::Frame,
            is_alone,
            effects: 0,
            renewals: 0,
            depth: 0,
            bytes_below: Vec::new(),
            wanted: None,
            pending_end: None,
            text_settings: TextSettings::default(),
        }
    }

    /// Makes a new machine fail if a call changes a setting that the text of other rows depends on.
    pub fn guard_settings(&mut self, texts: TextSettings) {
        let [Frame::Statement(frame)] = self.frames.as_mut_slice() else {
            unreachable!("the machine has not begun")
        };
        frame.settings_guard.texts = texts.clone();
        self.text_settings = texts;
    }

    /// Lets a new machine end after `wanted` rows, and return the others as `Rows::rest`. With `rest`, it continues
    /// those of an earlier one.
    pub fn fetch(&mut self, wanted: usize, rest: Option<Continuation>) {
        let [Frame::Statement(frame)] = self.frames.as_mut_slice() else {
            unreachable!("the machine has not begun")
        };
        let (statement, parameters) = &self.statement;
        if let Some(rest) = rest {
            self.frames[0] = continued(rest, wanted);
        } else if let Some(cursor) = CursorFrame::new(statement, parameters, wanted) {
            self.frames[0] = Frame::Cursor(cursor);
        } else {
            frame.fetch(wanted);
        }
        self.wanted = Some(wanted);
    }

    /// Whether a routine is running, and not only the statement itself.
    pub fn is_in_routine(&self) -> bool {
        self.frames.iter().any(|frame| matches!(frame, Frame::Routine(_)))
    }

    /// The number of trigger functions that are running.
    pub fn trigger_depth(&self) -> usize {
        self.frames
            .iter()
            .filter(|frame| matches!(frame, Frame::Routine(routine) if routine.is_trigger()))
            .count()
    }

    /// The views of the running statements, outermost first.
    pub fn open_views(&self) -> impl Iterator<Item = OpenView> {
        self.frames.iter().filter_map(|frame| match frame {
            Frame::Statement(frame) => frame.open_view(),
            Frame::Routine(_) | Frame::Cursor(_) => None,
        })
    }

    /// The query of a locking cursor that is running, if any.
    pub fn cursor_step(&self) -> Option<CursorStep> {
        match self.frames.as_slice() {
            [.., Frame::Cursor(cursor)] | [.., Frame::Cursor(cursor), Frame::Statement(_)] => {
                cursor.step()
            }
            _ => None,
        }
    }

    /// Continues a locking cursor without a row that another transaction has replaced. Returns whether it has handled the error.
    fn skip_replaced(&mut self, error: &Error, cx: &mut Context<'_>) -> bool {
        let ([.., Frame::Cursor(cursor)] | [.., Frame::Cursor(cursor), Frame::Statement(_)]) =
            self.frames.as_mut_slice()
        else {
            return false;
        };
        let is_handled = reuse_of(error).is_some_and(|reuse| cursor.skip_replaced(reuse));
        if is_handled && matches!(self.frames.last(), Some(Frame::Statement(_))) {
            self.pop(cx);
        }
        is_handled
    }

    /// The relation of the top frame's next statement to the innermost view.
    fn view_use(&self) -> ViewUse {
        match self.frames.last() {
            Some(Frame::Routine(frame)) if frame.shares_view() => {}
            Some(Frame::Statement(frame)) if frame.reads_view() => {}
            Some(Frame::Statement(frame)) if frame.view() != FrameView::Unused => {
                return ViewUse::Newest;
            }
            _ => return ViewUse::Independent,
        }
        let owner = self.frames.iter().rev().find_map(|frame| match frame {
            Frame::Statement(frame) if frame.view() != FrameView::Shared => Some(frame),
            _ => None,
        });
        ViewUse::Reads {
            can_restart: owner.is_some_and(|frame| frame.can_rewind(self.effects)),
            is_select: owner.is_some_and(|frame| frame.is_select()),
        }
    }

    /// Starts the statement of the innermost view again. The locks that it has taken stay.
    fn restart(&mut self, cx: &mut Context<'_>) {
        loop {
            if let Some(Frame::Statement(frame)) = self.frames.last_mut()
                && frame.view() != FrameView::Shared
            {
                self.effects = frame.rewind(cx);
                return;
            }
            self.pop(cx);
        }
    }

    /// The memory that the frames hold, in bytes.
    pub fn size_bytes(&self) -> usize {
        let top = match self.frames.last() {
            Some(Frame::Statement(frame)) => frame.size_bytes(),
            Some(Frame::Routine(frame)) => frame.size_bytes(),
            Some(Frame::Cursor(frame)) => frame.size_bytes(),
            None => 0,
        };
        top + self.bytes_below.last().copied().unwrap_or(0)
    }

    /// Continues with the answer to the last action, until the next one.
    pub fn resume(&mut self, input: Input, host: &mut dyn Host, cache: &mut Cache) -> Action {
        let mut cx = Context::new(host, cache);

        // Turn the input into a reply for the top frame, or into a stop.
        let mut reply = match (std::mem::replace(&mut self.waiting, Waiting::Frame), input) {
            (_, Input::Failed(error)) => Err(Stop::Fail(error)),
            (Waiting::Cast(binding), Input::Bound(Bound::Cast(cast))) => {
                if let Binding::Cast(from, (ty, typmod)) = *binding {
                    cx.cache.casts.insert((from, ty, typmod), cast);
                }
                Ok(Reply::None)
            }
            (Waiting::Renewal, Input::Bound(Bound::Statement(statement))) => {
                self.statement.0 = Arc::clone(&statement);
                Err(Stop::Run(statement, self.statement.1.clone(), usize::MAX))
            }
            (_, Input::Paused(rows, query)) => Ok(Reply::Paused(rows, query)),
            (_, Input::Go) => Ok(Reply::None),
            (_, Input::Bound(bound)) => Ok(Reply::Bound(bound)),
            (_, Input::Compiled(program)) => Ok(Reply::Compiled(program)),
            (_, Input::Ran(rows, events)) => Ok(Reply::Rows(rows, events)),
        };

        // Run frames until one needs an action from the host.
        loop {
            let stop = match (reply, self.frames.last_mut()) {
                (Err(stop), _) => stop,
                (Ok(reply), Some(Frame::Statement(frame))) => frame.run(reply, &mut cx),
                (Ok(reply), Some(Frame::Cursor(frame))) => frame.run(reply),
                (Ok(reply), Some(Frame::Routine(_))) => self.run_routine(reply, &mut cx),
                (Ok(Reply::Rows(rows, events)), None) => {
                    cx.cache.large_casts.clear();
                    return Action::Done(Ok(Finished { rows, events }));
                }
                (Ok(_), None) => unreachable!("without frames, only a statement runs"),
            };
            reply = match self.handle(stop, &mut cx) {
                Ok(reply) => reply,
                Err(action @ (Action::Convert(_) | Action::Bind(_) | Action::Yield)) => {
                    return action;
                }
                Err(action) => {
                    cx.cache.large_casts.clear();
                    return action;
                }
            };
        }
    }

    fn run_routine(&mut self, reply: Reply, cx: &mut Context<'_>) -> Stop {
        let Some((Frame::Routine(frame), outer)) = self.frames.split_last_mut() else {
            unreachable!("the top frame is a routine");
        };
        // Any other frame ends this search at once, so its cost does not grow with the depth of a recursion.
        let calls = outer.iter().rev().take_while(|caller| match caller {
            Frame::Statement(statement) => statement.is_call(),
            Frame::Cursor(_) => false,
            Frame::Routine(routine) => routine.lets_callee_commit(),
        });
        cx.may_commit = self.is_alone && calls.count() == outer.len();
        cx.is_protected = cx.may_commit
            && outer
                .iter()
                .any(|caller| matches!(caller, Frame::Routine(routine) if routine.is_protected()));
        frame.run(reply, cx)
    }

    /// Acts on the reason why the top frame has stopped. Returns the next reply or stop, or an action.
    fn handle(&mut self, stop: Stop, cx: &mut Context<'_>) -> Result<Result<Reply, Stop>, Action> {
        Ok(Ok(match stop {
            Stop::Ask(action @ Action::EndTransaction { .. }) => {
                return self.end_transaction(action, cx).map(Err);
            }
            Stop::Ask(Action::Fetch(fetch)) if self.is_early_fetch(Some(&fetch.cursor)) => {
                return Ok(Err(Stop::Fail(early_fetch())));
            }
            Stop::Ask(action) => {
                if let Action::Bind(binding) = &action
                    && matches!(**binding, Binding::Cast(..))
                {
                    self.waiting = Waiting::Cast(Arc::clone(binding));
                }

                return Err(action);
            }
            Stop::Call(_) if self.depth >= DEPTH_MAX => {
                return Ok(Err(Stop::Fail(too_deep())));
            }
            Stop::Call(invocation) => {
                self.count_seeded_random(&invocation.callee, cx);
                self.depth += 1;
                self.push(Frame::Routine(Box::new(RoutineFrame::new(*invocation))));
                Reply::None
            }
            Stop::Run(ref statement, parameters, rows_max)
                if matches!(statement.body, Body::Staged(_)) =>
            {
                self.begin_statement(statement, parameters, rows_max, cx);
                Reply::None
            }
            Stop::Fetch(rest, wanted) => {
                self.push(continued(rest, wanted));
                Reply::None
            }
            Stop::Suspend(mut rows) => {
                let frame = self.frames.pop().expect("a frame has stopped");
                self.bytes_below.pop();
                rows.rest = Some(Continuation(Box::new(frame)));
                Reply::Rows(rows, Vec::new())
            }
            Stop::Resume(query, results) => {
                return Err(Action::Resume { query, results, view: self.view_use() });
            }
            Stop::Run(statement, parameters, rows_max) => {
                if let Err(error) = self.check_statement(&statement) {
                    return Ok(Err(Stop::Fail(error)));
                }
                let view = self.view_use();
                self.count_effects(&statement, &parameters);
                let rows_max = if rows_max == OPEN { usize::MAX } else { rows_max };
                return Err(Action::Run { statement, parameters, rows_max, view });
            }
            Stop::CountEffect => {
                self.effects += 1;
                Reply::None
            }
            Stop::Trace => Reply::Trace(self.trace(false)),
            Stop::Return(rows) => return Ok(self.returned(rows, cx)),
            Stop::Fail(error) if is_outdated(&error) => {
                self.restart(cx);
                Reply::None
            }
            Stop::Fail(error) if phantom_statement::routine::is_stale(&error) => {
                return self.bind_again(error, cx);
            }
            Stop::Fail(error) if self.skip_replaced(&error, cx) => Reply::None,
            Stop::Fail(error) => return Ok(Err(Stop::Reraise(self.with_trace(error)))),
            Stop::Reraise(error) => return self.unwind(error, cx),
        }))
    }

    /// Records the effects of a statement that is about to run.
    fn count_effects(&mut self, statement: &Prepared, parameters: &[Datum]) {
        self.effects += u64::from(has_effects(statement));
        self.early_footprints()
            .for_each(|footprint| footprint.add_statement(statement, parameters));
    }

    /// Records a call that is about to run, if it uses the state of `random()`.
    fn count_seeded_random(&mut self, callee: &Callee, cx: &mut Context<'_>) {
        if callee.routine().is_some_and(|routine| uses_seed(routine)) {
            self.early_footprints().for_each(Footprint::add_seeded_random);
            cx.host.early_cursors().0.note_statement(Footprint::add_seeded_random);
        }
    }

    /// Checks that a statement may run in the present frames.
    fn check_statement(&mut self, statement: &Prepared) -> Result<(), Error> {
        if matches!(statement.body, Body::Utility(Utility::Fetch(_))) && self.is_early_fetch(None) {
            return Err(early_fetch());
        }
        self.check_unused(statement)
    }

    /// The footprints of the locking cursors for which the running routine is an early call.
    fn early_footprints(&mut self) -> impl Iterator<Item = &mut Footprint> {
        self.frames.iter_mut().filter_map(|frame| match frame {
            Frame::Statement(frame) => frame.early_footprint(),
            _ => None,
        })
    }

    /// Whether a fetch would move a cursor that the running routine has not opened, in such a call.
    fn is_early_fetch(&mut self, cursor: Option<&str>) -> bool {
        let is_own = matches!((self.frames.last(), cursor),
            (Some(Frame::Routine(routine)), Some(name)) if routine.has_opened(name));
        !is_own && self.early_footprints().next().is_some()
    }

    /// Ends the top frame, and passes its rows to the frame or the commit that waits for them.
    fn returned(&mut self, rows: Rows, cx: &mut Context<'_>) -> Result<Reply, Stop> {
        let mut events = self.pop(cx);
        if let Some(end) = self.pending_end.take_if(|pending| pending.frames == self.frames.len()) {
            self.rows_of_loops().nth(end.position).expect("the loop is running").append(rows);
            return Err(Stop::Ask(end.action));
        }
        if let Some(cause) = self.cause_of_action() {
            cause.add_events(std::mem::take(&mut events));
        }
        Ok(Reply::Rows(rows, events))
    }

    /// Returns the action that ends the transaction, unless a loop must fetch its last rows first.
    fn end_transaction(&mut self, action: Action, cx: &Context<'_>) -> Result<Stop, Action> {
        if let Err(error) = self.loops().try_for_each(|running| running.hold(cx)) {
            return Ok(Stop::Fail(error));
        }
        let unread = self
            .rows_of_loops()
            .enumerate()
            .find_map(|(position, rows)| Some((position, rows.rest.take()?)));
        let Some((position, rest)) = unread else {
            self.effects += 1;
            return Err(action);
        };
        self.pending_end = Some(PendingEnd { action, frames: self.frames.len(), position });
        Ok(Stop::Fetch(rest, usize::MAX))
    }

    fn rows_of_loops(&mut self) -> impl Iterator<Item = &mut Rows> {
        self.loops().filter_map(Loop::rows)
    }

    fn loops(&mut self) -> impl Iterator<Item = &mut Loop> {
        let routines = self.frames.iter_mut().filter_map(|frame| {
            if let Frame::Routine(routine) = frame { Some(routine) } else { None }
        });
        routines.flat_map(|routine| routine.loops())
    }

    /// Pushes the frame of a staged statement.
    fn begin_statement(
        &mut self,
        statement: &Prepared,
        parameters: Vec<Datum>,
        rows_max: usize,
        cx: &mut Context<'_>,
    ) {
        let Body::Staged(staged) = &statement.body else { unreachable!("the statement is staged") };
        let (share, wanted) = if self.frames.is_empty() {
            (self.share, self.wanted)
        } else {
            (
                self.cause_of_action()
                    .map_or(StatementShare::Whole, |cause| cause.begin_action(staged)),
                (rows_max == OPEN).then_some(0),
            )
        };
        if let Some(cursor) = wanted.and_then(|rows| CursorFrame::new(statement, &parameters, rows))
        {
            return self.push(Frame::Cursor(cursor));
        }
        let view = match self.frames.last() {
            Some(Frame::Routine(caller)) if caller.shares_view() => FrameView::Shared,
            _ => FrameView::Own(cx.host.next_view()),
        };

        let mut frame =
            StatementFrame::new(statement, parameters, (share, Vec::new()), self.effects, view);
        if self.frames.is_empty() {
            frame.settings_guard.texts = self.text_settings.clone();
        }
        match wanted {
            Some(wanted) => frame.fetch(wanted),
            None => frame.rows_max = rows_max,
        }
        self.push(Frame::Statement(Box::new(frame)));
    }

    /// If the top frame is the action of a foreign key: the statement that has caused it.
    fn cause_of_action(&mut self) -> Option<&mut StatementFrame> {
        match self.frames.as_mut_slice() {
            [.., Frame::Statement(cause), Frame::Routine(top)] if top.is_action() => Some(cause),
            _ => None,
        }
    }

    /// Refuses to change the schema of a table that a running statement uses.
    fn check_unused(&self, statement: &Prepared) -> Result<(), Error> {
        let Body::Schema(change) = &statement.body else { return Ok(()) };
        self.frames.iter().try_for_each(|frame| match frame {
            Frame::Statement(frame) => frame.check_unused(change),
            Frame::Routine(_) | Frame::Cursor(_) => Ok(()),
        })
    }

    fn push(&mut self, frame: Frame) {
        if !self.frames.is_empty() {
            self.bytes_below.push(self.size_bytes());
        }
        self.frames.push(frame);
    }

    /// Removes the top frame. Returns the events that it leaves.
    fn pop(&mut self, cx: &mut Context<'_>) -> Vec<RowEvent> {
        self.bytes_below.pop();
        match self.frames.pop().expect("a frame has ended") {
            Frame::Statement(mut frame) => {
                frame.release(cx);
                frame.into_events()
            }
            Frame::Routine(frame) => {
                self.depth -= 1;
                frame.leave(cx);
                Vec::new()
            }
            Frame::Cursor(_) => Vec::new(),
        }
    }

    /// Binds a statement again whose tables have changed, unless it has effects that cannot be undone.
    fn bind_again(
        &mut self,
        error: Error,
        cx: &mut Context<'_>,
    ) -> Result<Result<Reply, Stop>, Action> {
        let is_fresh = match self.frames.last_mut() {
            Some(Frame::Statement(frame)) => frame.undo(self.effects, cx),
            _ => true,
        };
        if is_fresh && matches!(self.frames.last(), Some(Frame::Statement(_))) {
            self.pop(cx);
        }
        if let Some(Frame::Cursor(frame)) = self.frames.last_mut() {
            if let Some(action) = frame.rebind() {
                return Err(action);
            }
            if !frame.has_started() {
                self.pop(cx);
            }
        }
        if let Some(Frame::Routine(frame)) = self.frames.last_mut()
            && frame.forget_plan(cx)
        {
            return Ok(Ok(Reply::None));
        }
        if self.frames.is_empty() && self.renewals < RENEWALS_MAX {
            self.renewals += 1;
            self.waiting = Waiting::Renewal;
            return Err(Action::Renew(Arc::clone(&self.statement.0)));
        }
        Ok(Err(Stop::Reraise(self.with_trace(error.with_routine("")))))
    }

    /// The lines of the call stack, innermost first.
    fn trace(&self, has_failed: bool) -> String {
        let last = self.frames.len().saturating_sub(1);
        let lines = self.frames.iter().enumerate().rev().flat_map(|(at, frame)| match frame {
            Frame::Routine(frame) => frame.trace(has_failed || at < last),
            Frame::Statement(_) | Frame::Cursor(_) => Vec::new(),
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    fn with_trace(&self, error: Error) -> Error {
        let trace = self.trace(true);
        let lines: Vec<&str> =
            [error.context.as_str(), &trace].into_iter().filter(|line| !line.is_empty()).collect();
        let context = lines.join("\n");
        error.with_position(0).with_context(context)
    }

    /// Removes frames until one catches the error.
    fn unwind(
        &mut self,
        error: Error,
        cx: &mut Context<'_>,
    ) -> Result<Result<Reply, Stop>, Action> {
        while let Some(frame) = self.frames.last_mut() {
            if let Frame::Routine(frame) = frame
                && frame.catch(&error, cx)
            {
                return Ok(Ok(Reply::None));
            }
            self.pop(cx);
        }
        Err(Action::Done(Err(error)))
    }
}

/// A suspended frame, ready to fetch `wanted` rows.
fn continued(rest: Continuation, wanted: usize) -> Frame {
    let mut frame: Frame = *rest.0.downcast().expect("a continuation holds a frame");
    match &mut frame {
        Frame::Statement(frame) => frame.fetch(wanted),
        Frame::Cursor(frame) => frame.wanted = wanted,
        Frame::Routine(_) => unreachable!("a routine is never suspended"),
    }
    frame
}

fn too_deep() -> Error {
    Error::new(sqlstate::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
        .with_routine("check_stack_depth")
        .with_hint(format!("Routine calls can be nested at most {DEPTH_MAX} deep."))
}
