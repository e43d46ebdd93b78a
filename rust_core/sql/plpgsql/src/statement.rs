//! The frame of a staged statement. It runs the stages in order, and makes the calls for which the query pauses.

use std::sync::Weak;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::Referential;
use phantom_executor::{CallResults, ForeignKeyChecks};
use phantom_ir::bound::{FIRST_VOLATILE_CALL, NEXT_FETCH, TRY_LOCKS, call_position};
use phantom_statement::routine::staged::{Callable, Event, Input, Staged, Verb};
use phantom_statement::routine::view::{OpenView, Suspension};
use phantom_statement::schema::SchemaChange;
use phantom_statement::{Body, Footprint, Prepared};
use phantom_types::{Datum, RowEvent};

use crate::actions::ActionQueue;
use crate::call::{RunningCall, rows_of};
use crate::context::{Context, Reply, Step, Stop};
use crate::early_effects::EarlyCalls;
use crate::host::PausedQuery;
use crate::rows::Rows;
use crate::settings_guard::SettingsGuard;
use crate::triggers::Queue;

/// The share of a client's statement that one run of a staged plan does. COPY runs an INSERT for each batch,
/// and the actions of foreign keys are batches too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatementShare {
    /// All of it.
    Whole,
    /// A batch, whose AFTER triggers are left for the end.
    Batch {
        /// Whether the BEFORE STATEMENT triggers are still to fire.
        is_first: bool,
    },
    /// The AFTER triggers of all batches.
    End {
        /// Whether there was no batch.
        is_first: bool,
    },
}

enum Phase {
    Start,
    Before(Queue),
    /// Computing the input at this position.
    Input(usize),
    Main,
    /// Making the calls of a pause. Holds the results so far.
    Paused(PausedQuery, CallResults),
    Actions(ActionQueue),
    After(Queue),
}

/// The view at which a frame reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameView {
    /// The frame has a view of its own, with this number.
    Own(u64),
    /// The frame runs in a stable routine, at the view of the calling statement.
    Shared,
    /// Nothing in the frame reads at a view.
    Unused,
}

/// A running staged statement.
pub(crate) struct StatementFrame {
    staged: Arc<Staged>,
    share: StatementShare,
    phase: Phase,
    /// The statement's parameters, followed by its inputs so far.
    values: Vec<Datum>,
    parameter_count: usize,
    call: Option<RunningCall>,
    rows: Rows,
    /// The number of rows after which a query may be abandoned, or a cursor is suspended.
    pub rows_max: usize,
    /// Set if it is a cursor (`Suspension::lease`).
    lease: Option<Arc<()>>,
    /// Whether its query has been suspended, so that it can no longer start again.
    is_continued: bool,
    /// Set if it is a cursor that may make volatile calls in order to lock its rows.
    early: Option<Box<EarlyCalls>>,
    /// The changed rows that were reported, and their size.
    events: Vec<RowEvent>,
    event_bytes: usize,
    /// The changes by foreign keys that have run as statements, and so fired their BEFORE STATEMENT triggers.
    begun_actions: Set<(u32, Event)>,
    /// The machine's count of effects when the frame began.
    effects: u64,
    view: FrameView,
    /// Whether a restart point precedes its BEFORE STATEMENT triggers (`Host::restart_point`).
    can_undo_triggers: bool,
    /// Whether one precedes its inputs.
    can_undo_calls: bool,
    pub settings_guard: SettingsGuard,
}

impl StatementFrame {
    pub fn new(
        statement: &Prepared,
        values: Vec<Datum>,
        (share, events): (StatementShare, Vec<RowEvent>),
        effects: u64,
        view: FrameView,
    ) -> Self {
        let Body::Staged(staged) = &statement.body else {
            unreachable!("the machine runs staged statements")
        };

        // Keep the view only if the statement or one of its routines may read through it.
        let reads_view = staged.main.as_ref().is_some_and(|main| main.reads_view)
            || staged.has_stable_routine()
            || staged
                .firings()
                .any(|firing| firing.callee.shares_view() || firing.condition.is_some());

        Self {
            staged: Arc::clone(staged),
            share,
            phase: Phase::Start,
            parameter_count: values.len(),
            values,
            call: None,
            rows: Rows::default(),
            rows_max: usize::MAX,
            lease: None,
            is_continued: false,
            early: None,
            event_bytes: events.iter().map(RowEvent::size_bytes).sum(),
            events,
            begun_actions: Set::new(),
            effects,
            view: if reads_view { view } else { FrameView::Unused },
            can_undo_triggers: false,
            can_undo_calls: false,
            settings_guard: SettingsGuard::default(),
        }
    }

    /// Makes it a cursor that stops after `wanted` rows, if its calls have effects. It must take any locks first,
    /// because it cannot start again once it has returned rows.
    pub fn fetch(&mut self, wanted: usize) {
        let is_lazy = self.staged.main_query().is_some_and(|planned| {
            (!planned.takes_locks()
                || planned.query.locks_before_calls()
                || planned.query.cursor_locks().is_some())
                && (planned.query.pauses_for_effects() || self.view == FrameView::Unused)
        });
        if is_lazy && self.is_select() {
            if self.lease.is_none() && self.has_early_calls() {
                self.early = Some(Box::default());
            }
            self.lease.get_or_insert_default();
            self.rows_max = wanted;
        }
    }

    fn has_early_calls(&self) -> bool {
        self.staged.main_query().is_some_and(|planned| {
            planned.takes_locks()
                && planned.query.has_volatile_call()
                && !planned.query.locks_before_calls()
        })
    }

    /// Stops a cursor that has its rows.
    fn suspend(&mut self, cx: &mut Context<'_>) -> Step {
        let Some(lease) = self.lease.as_ref().filter(|_| self.rows.len() >= self.rows_max) else {
            return Ok(());
        };
        let lease = Arc::downgrade(lease);
        if let Phase::Paused(paused, _) = &self.phase {
            let view = if let FrameView::Own(number) = self.view { Some(number) } else { None };
            cx.host.suspend(Suspension { query: paused.number, view, lease: lease.clone() });
        }
        if std::mem::take(&mut self.can_undo_calls) {
            cx.host.end_savepoint(true);
        }
        self.is_continued = true;
        self.settings_guard.end_fetch();
        self.note_fetch(Some(lease), cx)?;
        Err(Stop::Suspend(std::mem::take(&mut self.rows)))
    }

    /// See `EarlyCalls::note_fetch`.
    fn note_fetch(&mut self, lease: Option<Weak<()>>, cx: &mut Context<'_>) -> Result<()> {
        let Some(early) = &mut self.early else { return Ok(()) };
        let (cursors, depth) = cx.host.early_cursors();
        early.note_fetch(lease, cursors, depth)
    }

    /// See `EarlyCalls::footprint`.
    pub fn early_footprint(&mut self) -> Option<&mut Footprint> {
        self.early.as_mut().filter(|_| matches!(self.phase, Phase::Paused(..)))?.footprint()
    }

    pub fn view(&self) -> FrameView {
        self.view
    }

    /// The frame's own view, if it has one.
    pub fn open_view(&self) -> Option<OpenView> {
        let FrameView::Own(number) = self.view else { return None };
        let has_reads = self.staged.has_stable_routine()
            || self.staged.main.as_ref().is_some_and(|main| main.reads_view);
        let are_reads_ahead = match self.phase {
            Phase::Main => self.pauses() || matches!(self.share, StatementShare::Batch { .. }),
            Phase::Actions(_) | Phase::After(_) => false,
            _ => true,
        };
        let has_later_reads = has_reads && are_reads_ahead
            || self.staged.firings().any(|firing| firing.callee.shares_view());
        Some(OpenView { number, has_later_reads })
    }

    /// Whether the statement that it waits for reads at its view.
    pub fn reads_view(&self) -> bool {
        matches!(self.phase, Phase::Main)
            && self.staged.main.as_ref().is_some_and(|main| main.reads_view)
    }

    fn pauses(&self) -> bool {
        self.staged.main_query().is_some_and(|planned| planned.query.pauses())
    }

    /// Whether the main statement has not ended, and all effects since its inputs can be undone. `effects` is the
    /// machine's count.
    pub fn can_rewind(&self, effects: u64) -> bool {
        !self.is_continued
            && (self.can_undo_calls || self.effects == effects)
            && matches!(self.phase, Phase::Input(_) | Phase::Main | Phase::Paused(..))
    }

    /// Undoes those effects, and returns to the first input. Returns the machine's count of effects at that point.
    pub fn rewind(&mut self, cx: &mut Context<'_>) -> u64 {
        self.enter(Phase::Input(0), cx);
        if std::mem::take(&mut self.can_undo_calls) {
            cx.host.prepare_restart();
            cx.host.end_savepoint(false);
            cx.refresh();
        }
        self.values.truncate(self.parameter_count);
        self.call = None;
        self.early = self.early.as_ref().map(|_| Box::default());
        self.rows.clear();
        self.settings_guard.forget_rows();
        // The effects of BEFORE STATEMENT triggers stay.
        self.effects + u64::from(self.can_undo_triggers)
    }

    /// Undoes the whole statement, so that it can be bound again. Returns false if that is impossible.
    pub fn undo(&mut self, effects: u64, cx: &mut Context<'_>) -> bool {
        let main = self.staged.main.as_ref().filter(|_| matches!(self.phase, Phase::Main));
        let failed_effects = u64::from(main.is_some_and(|part| has_effects(&part.statement)));
        if self.is_continued
            || !(self.can_undo_triggers
                || self.can_undo_calls
                || self.effects + failed_effects == effects)
        {
            return false;
        }
        self.rewind(cx);
        if std::mem::take(&mut self.can_undo_triggers) {
            cx.host.prepare_restart();
            cx.host.end_savepoint(false);
            cx.refresh();
        }
        true
    }

    /// Abandons its paused query and releases its savepoints, if it has any.
    pub fn release(&mut self, cx: &mut Context<'_>) {
        self.enter(Phase::Actions(ActionQueue::default()), cx);
        for is_set in [&mut self.can_undo_calls, &mut self.can_undo_triggers] {
            if std::mem::take(is_set) {
                cx.host.end_savepoint(true);
            }
        }
    }

    fn enter(&mut self, phase: Phase, cx: &mut Context<'_>) {
        if let Phase::Paused(paused, _) = std::mem::replace(&mut self.phase, phase)
            && !self.is_continued
        {
            cx.host.abandon(paused.number);
        }
    }

    pub fn is_select(&self) -> bool {
        self.staged.verb == Verb::Select
    }

    /// Whether it is a CALL or a DO, whose routine may end the transaction.
    pub fn is_call(&self) -> bool {
        matches!(self.staged.verb, Verb::Call | Verb::Do | Verb::OnLargeObject(_))
    }

    /// Refuses a routine's change of a table that this statement is using.
    pub fn check_unused(&self, change: &SchemaChange) -> Result<()> {
        let Some(planned) = self.staged.main_query() else { return Ok(()) };
        if !change.is_index_build()
            && !matches!(
                change,
                SchemaChange::AlterTable(_) | SchemaChange::Truncate(_) | SchemaChange::Drop(_)
            )
        {
            return Ok(());
        }
        let names = change.names();
        // A paused query still needs the tables of its foreign keys.
        let connected = planned.tables.iter().filter(|_| matches!(self.phase, Phase::Paused(..)));
        let mut used = planned
            .scanned_tables()
            .map(|(_, table)| table)
            .chain(planned.written_tables())
            .chain(connected);
        let Some(table) = used.find(|candidate| {
            names
                .iter()
                .any(|(schema, name)| candidate.schema == *schema && candidate.name == *name)
        }) else {
            return Ok(());
        };
        let command =
            if matches!(change, SchemaChange::Truncate(_)) { "TRUNCATE" } else { change.tag() };
        let message = format!(
            "cannot {command} \"{}\" because it is being used by active queries in this session",
            table.name
        );
        Err(Error::new(sqlstate::OBJECT_IN_USE, message))
    }

    /// The share of this statement that the statement of a foreign key's action does.
    pub fn begin_action(&mut self, action: &Staged) -> StatementShare {
        let mut changes = action
            .watched
            .iter()
            .filter(|watched| !watched.is_cascade)
            .map(|watched| (watched.table.oid, watched.event));
        let is_own = |change| {
            self.staged
                .watched
                .iter()
                .any(|watched| !watched.is_cascade && (watched.table.oid, watched.event) == change)
        };
        let count_before = self.begun_actions.len();
        self.begun_actions.extend(changes.clone());
        StatementShare::Batch {
            is_first: self.begun_actions.len() > count_before && !changes.all(is_own),
        }
    }

    pub fn add_events(&mut self, events: Vec<RowEvent>) {
        self.event_bytes += events.iter().map(RowEvent::size_bytes).sum::<usize>();
        self.events.extend(events);
    }

    pub fn size_bytes(&self) -> usize {
        self.event_bytes + self.rows.size_bytes()
    }

    /// The events whose triggers have not fired.
    pub fn into_events(self) -> Vec<RowEvent> {
        if matches!(self.share, StatementShare::Batch { .. }) { self.events } else { Vec::new() }
    }

    /// Continues until it must wait, or has ended.
    pub fn run(&mut self, reply: Reply, cx: &mut Context<'_>) -> Stop {
        if let Err(stop) = self.advance(reply, cx) {
            return stop;
        }
        if let Err(error) = self.note_fetch(None, cx) {
            return Stop::Fail(error);
        }
        self.delay_keys(cx);
        let mut rows = std::mem::take(&mut self.rows);
        if self.is_call() && self.staged.outputs.is_empty() {
            rows.clear();
        }
        if !matches!(self.staged.verb, Verb::Write(_) | Verb::Merge) {
            rows.count = rows.len() as u64;
        }
        Stop::Return(rows)
    }

    /// Puts the checks of its deferred keys behind the firings that may precede its last row.
    fn delay_keys(&self, cx: &mut Context<'_>) {
        let next = cx.host.deferred_triggers().next_number();
        let Some(main) = self.staged.main.as_ref().filter(|_| next > 0) else { return };
        let turn = match &self.phase {
            Phase::After(queue) => queue.after_keys.filter(|_| self.has_all_events()),
            _ => None,
        };
        cx.host.delay_keys(&main.statement, turn.unwrap_or(next));
    }

    /// Whether it is certain that each changed row has an event.
    fn has_all_events(&self) -> bool {
        let Some(planned) = self.staged.main_query() else { return false };
        let keys = planned.tables.iter().flat_map(|table| &table.foreign_keys);
        let mut actions = keys.flat_map(|key| [key.on_delete, key.on_update]);
        let may_cascade = (ForeignKeyChecks::of_statement(&planned.query, &planned.tables)
            .children
            || planned.written_tables().any(|table| table.partitioning.is_some()))
            && actions
                .any(|action| !matches!(action, Referential::NoAction | Referential::Restrict));
        !may_cascade
            && planned.query.with.iter().all(|cte| !cte.query.is_write())
            && self.rows.count == self.events.len() as u64
            && self.events.iter().all(|event| event.table == self.events[0].table)
    }

    /// Runs the phases in order. Each may stop, and resumes with the next reply.
    fn advance(&mut self, mut next_reply: Reply, cx: &mut Context<'_>) -> Step {
        let staged = Arc::clone(&self.staged);
        loop {
            let reply = std::mem::replace(&mut next_reply, Reply::None);
            match &mut self.phase {
                Phase::Start => {
                    // A cursor that has no snapshot to take does nothing before its first fetch.
                    if self.view == FrameView::Unused
                        && cx.host.settings().isolation().is_read_committed()
                    {
                        self.suspend(cx)?;
                    }
                    self.start(cx)?;
                }
                Phase::Before(queue) => {
                    queue.fire(&reply, &staged.watched, &[], cx)?;
                    match self.share {
                        StatementShare::End { .. } => self.release(cx),
                        _ => self.phase = Phase::Input(0),
                    }
                }
                &mut Phase::Input(at) => self.next_input(&staged, at, reply, cx)?,
                Phase::Main => self.run_main(&staged, reply, cx)?,
                Phase::Paused(..) => self.serve_pause(&staged, reply, cx)?,
                Phase::Actions(_) if matches!(self.share, StatementShare::Batch { .. }) => {
                    return Ok(());
                }
                Phase::Actions(queue) => {
                    queue.perform(&staged, &self.events, cx.host.settings().constraints())?;
                    self.phase =
                        Phase::After(Queue::after(&staged, &self.events, &self.begun_actions));
                }
                Phase::After(queue) => {
                    queue.check_keys(&staged, cx)?;
                    return queue.fire(&reply, &staged.watched, &self.events, cx);
                }
            }
        }
    }

    fn start(&mut self, cx: &mut Context<'_>) -> Result<()> {
        if self.staged.verb == Verb::SetConstraints {
            let firings = cx.host.deferred_triggers().take(&self.staged.deferred);
            self.phase = Phase::After(Queue::deferred(&self.staged.watched, &firings));
            self.add_events(firings.into_iter().map(|firing| firing.event).collect());
            return Ok(());
        }

        // When a statement runs in batches, only the first fires BEFORE STATEMENT triggers.
        let queue = match self.share {
            StatementShare::Batch { is_first: false } | StatementShare::End { is_first: false } => {
                Queue::default()
            }
            _ => Queue::before(&self.staged.watched),
        };
        if !queue.is_empty() {
            cx.host.restart_point()?;
            self.can_undo_triggers = true;
        }
        self.phase = Phase::Before(queue);
        Ok(())
    }

    /// Computes the input at a position, or goes on to the main statement after the last.
    fn next_input(
        &mut self,
        staged: &Staged,
        at: usize,
        reply: Reply,
        cx: &mut Context<'_>,
    ) -> Step {
        // A statement that locks rows may meet a newer row or schema after its calls have had effects.
        let takes_locks = || staged.main_query().is_some_and(|planned| planned.takes_locks());
        if at == 0
            && !self.can_undo_calls
            && (self.pauses() || !staged.inputs.is_empty())
            && takes_locks()
        {
            cx.host.restart_point()?;
            self.can_undo_calls = true;
        }

        let Some(input) = staged.inputs.get(at) else {
            self.phase = Phase::Main;
            return Ok(());
        };
        let row = self.rows_of_input(staged, input, reply, cx)?.pop();
        self.phase = Phase::Input(at + 1);
        match (row, input.callable.map(|callable| &staged.callables[callable])) {
            // A trigger has skipped the statement's only row.
            (None, Some(Callable::BeforeRow(_))) => self.release(cx),
            (None, _) => self.values.push(Datum::Null),
            (Some(row), _) => self.values.extend(row),
        }
        Ok(())
    }

    fn rows_of_input(
        &mut self,
        staged: &Staged,
        input: &Input,
        mut reply: Reply,
        cx: &mut Context<'_>,
    ) -> Step<Rows> {
        if self.call.is_none() {
            let mut arguments = match &input.arguments {
                Some(part) => {
                    rows_of(part, &self.values, std::mem::replace(&mut reply, Reply::None), cx)?
                }
                None => Rows::of(Vec::new()),
            };
            let call = input
                .callable
                .and_then(|callable| Some(RunningCall::new(callable, arguments.pop()?)));
            let Some(call) = call else { return Ok(arguments) };
            self.begin_call(call, cx);
        }
        let rows = self.call.as_mut().expect("a call has begun").advance(staged, reply, cx)?;
        self.end_call(cx)?;
        Ok(rows)
    }

    fn begin_call(&mut self, call: RunningCall, cx: &Context<'_>) {
        // PostgreSQL also prints the rows of RETURNING only at the end.
        let has_rows = self.is_select() && !self.rows.is_empty();
        self.settings_guard.begin_call(&self.staged.fixed_settings, has_rows, cx.host.settings());
        self.call = Some(call);
    }

    fn end_call(&mut self, cx: &Context<'_>) -> Result<()> {
        self.call = None;
        self.settings_guard.end_call(&self.staged.fixed_settings, cx.host.settings())
    }

    fn run_main(&mut self, staged: &Staged, reply: Reply, cx: &mut Context<'_>) -> Step {
        let rows = match (&staged.only_call, reply) {
            (Some(call), reply) => self.rows_of_input(staged, call, reply, cx)?,
            (None, Reply::Paused(rows, paused)) => {
                self.rows.append(rows);
                // A cursor stops only once it has its locks, which stable calls may precede.
                let locks_first = || {
                    staged.main_query().is_some_and(|planned| {
                        !planned.takes_locks() || planned.query.locks_before_calls()
                    })
                };
                let may_suspend = self.lease.is_some()
                    && (paused.request.number == NEXT_FETCH
                        || paused.request.number >= FIRST_VOLATILE_CALL && locks_first());
                if let Some(early) = &mut self.early {
                    early.note_pause(&paused.request, staged);
                }
                self.phase = Phase::Paused(paused, Vec::new());
                if may_suspend {
                    self.suspend(cx)?;
                }
                if self.rows.len() >= self.rows_max && !self.can_undo_calls && self.lease.is_none()
                {
                    self.release(cx);
                }
                return Ok(());
            }
            (None, Reply::Rows(rows, events)) => {
                self.add_events(events);
                rows
            }
            (None, reply) => rows_of(
                staged.main.as_ref().expect("a plan has a statement or a call"),
                &self.values,
                reply,
                cx,
            )?,
        };
        self.rows.count = rows.count;
        self.rows.append(rows);
        self.release(cx);
        Ok(())
    }

    /// Makes the next call of a pause, or resumes the query after the last.
    fn serve_pause(&mut self, staged: &Staged, reply: Reply, cx: &mut Context<'_>) -> Step {
        let Phase::Paused(PausedQuery { number, request }, results) = &mut self.phase else {
            unreachable!("the query is paused")
        };
        if let Some(call) = &mut self.call {
            results.push(call.advance(staged, reply, cx)?.into_vec());
            self.end_call(cx)?;
        } else if request.number == NEXT_FETCH && results.is_empty() {
            let wanted = self
                .lease
                .as_ref()
                .and_then(|_| i64::try_from(self.rows_max.saturating_sub(self.rows.len())).ok());
            results.push(vec![vec![wanted.map_or(Datum::Null, Datum::Int8)]]);
        } else if request.number == TRY_LOCKS && results.is_empty() {
            results.push(request.arguments.clone());
        } else if let Some(arguments) = request.arguments.get_mut(results.len()) {
            cx.tick()?;
            let callable =
                call_position(request.number).expect("the query asks for a session's call");
            let call = RunningCall::new(callable, std::mem::take(arguments));
            self.begin_call(call, cx);
        } else {
            let resume = Stop::Resume(*number, std::mem::take(results));
            self.phase = Phase::Main;
            return Err(resume);
        }
        Ok(())
    }
}

/// Whether a statement changes anything that running it again would change twice. Its calls count by themselves.
pub(crate) fn has_effects(statement: &Prepared) -> bool {
    statement.query().is_none_or(|planned| {
        planned.query.is_write()
            || planned.has_internal_requests
            || planned.sequences.is_empty()
                && !planned.query.pauses()
                && planned.query.may_be_volatile()
    })
}
