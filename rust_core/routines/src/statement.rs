//! The frame of a staged statement: fires its statement triggers, runs its operations, and fires its AFTER triggers.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_exec::{changed_by_routine, merged_twice};
use phantom_query::bound::SubqueryKind;
use phantom_query::catalog::Table;
use phantom_statements::routine::staged::{
    Event, Op, Part, RESULT, Reduction, Slot, Staged, Verb, Watched, When,
};
use phantom_statements::routine::view::OpenView;
use phantom_statements::statement::{Body, Prepared};
use phantom_types::{Datum, RowEvent, codec, pack_rows};

use crate::context::{Context, Invocation, Reply, Step, Stop, TriggerData};
use crate::replaced::ReplacedRows;
use crate::rows::Rows;
use crate::triggers::{Queue, has_passed, perform_action};

/// The share of a client's statement that one run of a staged plan does. COPY runs an INSERT for each batch.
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
    Before(Queue),
    Operations,
    /// The position of the next event, and the referenced values whose actions are done.
    Actions(usize, Set<Vec<u8>>),
    After(Queue),
}

/// The progress of an `Op::Before`.
#[derive(Default)]
struct RowTriggers {
    /// The number of triggers that have fired or were skipped.
    done: usize,
    /// Whether the next one waits for its WHEN, or for its function.
    is_testing: bool,
    is_running: bool,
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
    course: StatementShare,
    phase: Phase,
    at: usize,
    slots: Vec<Datum>,
    buffers: Vec<Rows>,
    /// The number of rows that its own write has changed.
    count: u64,
    /// The changed rows that its parts have reported, and their size.
    events: Vec<RowEvent>,
    event_bytes: usize,
    /// The row count of the last write, and the position of its first event.
    last_write: (u64, usize),
    row_triggers: RowTriggers,
    /// The keys that `When::Repeated` has seen, by operation.
    seen: Map<usize, Set<Vec<u8>>>,
    /// The machine's count of effects when the frame began.
    effects: u64,
    /// The rows that its earlier writes have replaced, by table.
    replaced: Map<u32, ReplacedRows>,
    view: FrameView,
    /// Whether the innermost savepoint is its own (`Host::restart_point`).
    has_savepoint: bool,
}

impl StatementFrame {
    pub fn new(
        statement: &Prepared,
        mut slots: Vec<Datum>,
        (course, events): (StatementShare, Vec<RowEvent>),
        effects: u64,
        view: FrameView,
    ) -> Self {
        let Body::Staged(staged) = &statement.body else {
            unreachable!("the machine runs staged statements")
        };
        slots.resize(staged.slots, Datum::Null);

        // When a statement runs in batches, only the first fires BEFORE STATEMENT triggers.
        let is_first = !matches!(
            course,
            StatementShare::Batch { is_first: false } | StatementShare::End { is_first: false }
        );

        // Keep the view only if the statement or one of its triggers may read through it.
        let mut firings = staged.watched.iter().flat_map(|it| &it.firings);
        let reads_view = staged.view_reads_end.is_some()
            || firings.any(|it| it.callee.shares_view() || it.condition.is_some());

        Self {
            staged: Arc::clone(staged),
            course,
            phase: Phase::Before(Queue::before(if is_first { &staged.watched } else { &[] })),
            at: if matches!(course, StatementShare::End { .. }) { staged.ops.len() } else { 0 },
            slots,
            buffers: std::iter::repeat_with(Rows::default).take(staged.buffers).collect(),
            count: 0,
            event_bytes: events.iter().map(RowEvent::size_bytes).sum(),
            events,
            last_write: (0, 0),
            row_triggers: RowTriggers::default(),
            seen: Map::new(),
            effects,
            replaced: Map::new(),
            has_savepoint: false,
            view: if reads_view { view } else { FrameView::Unused },
        }
    }

    pub fn view(&self) -> FrameView {
        self.view
    }

    /// The frame's own view, if it has one.
    pub fn open_view(&self) -> Option<OpenView> {
        let FrameView::Own(number) = self.view else { return None };
        let is_before_operations = matches!(self.phase, Phase::Before(_))
            || matches!(self.course, StatementShare::Batch { .. });
        let mut firings = self.staged.watched.iter().flat_map(|it| &it.firings);
        let has_later_reads =
            self.staged.view_reads_end.is_some_and(|end| is_before_operations || self.at < end)
                || firings.any(|it| it.callee.shares_view());
        Some(OpenView { number, has_later_reads })
    }

    /// The part that the current operation runs, if any.
    pub fn part(&self) -> Option<&Part> {
        match self.staged.ops.get(self.at) {
            Some(Op::Run { part, .. } | Op::Compute { part, .. }) => Some(part),
            _ => None,
        }
    }

    /// Whether the operations are running, and all their effects can be undone. `effects` is the machine's count.
    pub fn can_rewind(&self, effects: u64) -> bool {
        (self.has_savepoint || self.effects == effects) && matches!(self.phase, Phase::Operations)
    }

    /// Undoes the operations, and returns to the first. Returns the machine's count of effects at that point.
    pub fn rewind(&mut self, cx: &mut Context<'_>) -> u64 {
        if std::mem::take(&mut self.has_savepoint) {
            cx.host.end_savepoint(false);
            cx.refresh();
        }
        self.at = 0;
        self.count = 0;
        self.events.clear();
        self.event_bytes = 0;
        self.replaced.clear();
        self.buffers.iter_mut().for_each(Rows::clear);
        self.seen.clear();
        self.row_triggers = RowTriggers::default();
        // The effects of BEFORE STATEMENT triggers stay.
        let mut firings = self.staged.watched.iter().flat_map(|it| &it.firings);
        self.effects + u64::from(firings.any(|it| !it.trigger.is_for_each_row))
    }

    /// Releases its savepoint, if it has one.
    pub fn release(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.has_savepoint) {
            cx.host.end_savepoint(true);
        }
    }

    pub fn is_select(&self) -> bool {
        self.staged.verb == Verb::Select
    }

    /// Whether it is a CALL or a DO, whose routine may end the transaction.
    pub fn is_call(&self) -> bool {
        matches!(self.staged.verb, Verb::Call | Verb::Do)
    }

    /// Whether nothing has taken effect before the part that has just failed. `effects` is the machine's count.
    pub fn can_restart(&self, effects: u64) -> bool {
        let failed = self.part().is_some_and(|part| has_effects(&part.statement));
        self.effects + u64::from(failed) == effects
    }

    pub fn size_bytes(&self) -> usize {
        self.event_bytes + self.buffers.iter().map(Rows::size_bytes).sum::<usize>()
    }

    /// The events whose triggers have not fired.
    pub fn into_events(self) -> Vec<RowEvent> {
        if matches!(self.course, StatementShare::Batch { .. }) { self.events } else { Vec::new() }
    }

    /// Continues until it must wait, or has ended.
    pub fn run(&mut self, reply: Reply, cx: &mut Context<'_>) -> Stop {
        match self.advance(reply, cx) {
            Ok(()) => {
                let mut rows = std::mem::take(&mut self.buffers[RESULT]);
                if self.is_call() && self.staged.outputs.is_empty() {
                    rows.clear();
                }
                let is_write = matches!(self.staged.verb, Verb::Write(_) | Verb::Merge);
                rows.count = if is_write { self.count } else { rows.len() as u64 };
                Stop::Return(rows)
            }
            Err(stop) => stop,
        }
    }

    fn advance(&mut self, mut reply: Reply, cx: &mut Context<'_>) -> Step {
        let staged = Arc::clone(&self.staged);

        // Fire BEFORE STATEMENT triggers. Each phase may stop, and resumes at the next call.
        if let Phase::Before(queue) = &mut self.phase {
            queue.fire(&reply, &staged.watched, &[])?;
            (self.phase, reply) = (Phase::Operations, Reply::None);
        }

        // Run the statement's own operations.
        if let Phase::Operations = self.phase {
            if staged.locks_after_reads
                && !self.has_savepoint
                && cx.host.settings().isolation().is_read_committed()
            {
                cx.host.restart_point()?;
                self.has_savepoint = true;
            }
            while let Some(op) = staged.ops.get(self.at) {
                let reply = std::mem::replace(&mut reply, Reply::None);
                if matches!(reply, Reply::None) {
                    cx.tick()?;
                }
                self.at = self.operate(op, reply, cx)?.unwrap_or(self.at + 1);
            }
            self.release(cx);
            if matches!(self.course, StatementShare::Batch { .. })
                || staged.watched.is_empty() && staged.actions.is_empty()
            {
                return Ok(());
            }
            self.phase = Phase::Actions(0, Set::new());
        }

        // Run the actions of foreign keys.
        if let Phase::Actions(next, done) = &mut self.phase {
            perform_action(&staged.actions, &self.events, (next, done))?;
            (self.phase, reply) =
                (Phase::After(Queue::after(&staged.watched, &self.events)), Reply::None);
        }

        // Fire AFTER triggers.
        let Phase::After(queue) = &mut self.phase else {
            unreachable!("only the AFTER phase remains")
        };
        queue.fire(&reply, &staged.watched, &self.events)
    }

    /// Runs an operation, or completes it with the reply that it has waited for. Returns the target of a jump.
    fn operate(&mut self, op: &Op, reply: Reply, cx: &mut Context<'_>) -> Step<Option<usize>> {
        match op {
            Op::Run { part, into, counts } => {
                let rows = self.rows_of(part, reply, cx)?;
                self.count += if *counts { rows.count } else { 0 };
                self.buffers[*into].append(rows);
            }
            Op::Compute { part, first } => {
                let row = self.rows_of(part, reply, cx)?.pop();
                self.store(
                    *first,
                    row.ok_or_else(|| Error::internal("an expression has no value"))?,
                );
            }
            Op::Call { callee, arguments, into } => {
                let Reply::Rows(rows, _) = reply else {
                    let (callee, arguments) = (Arc::clone(callee), self.values(arguments));
                    return Err(Stop::Call(Box::new(Invocation {
                        callee,
                        arguments,
                        trigger: None,
                    })));
                };
                self.buffers[*into].append(rows);
            }
            Op::Reduce { from, how, slot } => {
                self.slots[usize::from(*slot)] = reduced(&self.buffers[*from], how)?;
                self.buffers[*from].clear();
            }
            Op::Clear(buffer) => self.buffers[*buffer].clear(),
            Op::Pad { buffer, width } if self.buffers[*buffer].is_empty() => {
                self.buffers[*buffer].push(vec![Datum::Null; *width]);
            }
            Op::Pad { .. } => {}
            Op::Next { from, first, to } => match self.buffers[*from].pop() {
                Some(row) => self.store(*first, row),
                None => return Ok(Some(*to)),
            },
            Op::Jump { when, to } => return Ok(self.holds(when).then_some(*to)),
            Op::Before { watched, old, new, to } => {
                let staged = Arc::clone(&self.staged);
                let is_kept = self.fire_before(&staged.watched[*watched], (*old, *new), reply)?;
                self.row_triggers = RowTriggers::default();
                return Ok((!is_kept).then_some(*to));
            }
            Op::Verify { tables, old, event } => self.verify(tables, *old, *event)?,
            Op::WrittenOnce(key) => self.check_written_once(key)?,
        }
        Ok(None)
    }

    fn values(&self, slots: &[Slot]) -> Vec<Datum> {
        slots.iter().map(|slot| self.slots[usize::from(*slot)].clone()).collect()
    }

    fn store(&mut self, first: Slot, row: Vec<Datum>) {
        self.slots[usize::from(first)..]
            .iter_mut()
            .zip(row)
            .for_each(|(slot, value)| *slot = value);
    }

    /// The rows of a part: those of the reply, or else computed here if that is possible.
    fn rows_of(&mut self, part: &Part, reply: Reply, cx: &mut Context<'_>) -> Step<Rows> {
        if let Reply::Rows(rows, events) = reply {
            if part.statement.is_write() {
                self.last_write = (rows.count, self.events.len());
                self.event_bytes += events.iter().map(RowEvent::size_bytes).sum::<usize>();
                self.events.extend(events);
            }
            return Ok(rows);
        }
        let (parameters, mut row) = (self.values(&part.inputs), Vec::new());
        if part.is_inline
            && let Some(is_found) =
                cx.evaluate(&part.statement, &parameters, &mut |value| row.push(value))?
        {
            return Ok(if is_found { Rows::of(row) } else { Rows::default() });
        }
        Err(Stop::Run(Arc::clone(&part.statement), parameters, usize::MAX))
    }

    fn holds(&mut self, when: &When) -> bool {
        let value = |slot: &Slot| &self.slots[usize::from(*slot)];
        match when {
            When::Always => true,
            When::Is(slot, truth) => value(slot).as_bool() == Some(*truth),
            When::NotTrue(slot) => value(slot).as_bool() != Some(true),
            When::NotNull(slot) => !value(slot).is_null(),
            When::Wrote => self.last_write.0 > 0,
            When::Full(buffer, slot) => value(slot).as_i64().is_some_and(|limit| {
                usize::try_from(limit).unwrap_or(0) <= self.buffers[*buffer].len()
            }),
            When::Repeated(slots) => self.repeats(slots),
        }
    }

    /// Records the values of some slots, and returns whether the current operation has recorded them before.
    fn repeats(&mut self, slots: &[Slot]) -> bool {
        let mut key = Vec::new();
        for slot in slots {
            codec::key::encode_column(&self.slots[usize::from(*slot)], &mut key);
        }
        !self.seen.entry(self.at).or_default().insert(key)
    }

    /// See `Op::WrittenOnce`.
    fn check_written_once(&mut self, key: &[Slot]) -> Result<()> {
        let has_null = self.values(key).iter().any(Datum::is_null);
        if self.last_write.0 == 0 || has_null || !self.repeats(key) {
            return Ok(());
        }
        let message = "ON CONFLICT DO UPDATE command cannot affect row a second time";
        Err(Error::new(sqlstate::CARDINALITY_VIOLATION, message).with_hint(
            "Ensure that no rows proposed for insertion within the same command have duplicate constrained values.",
        ))
    }

    /// Fires the next BEFORE ROW trigger. Once all have fired, returns whether the row is to be written.
    fn fire_before(
        &mut self,
        watched: &Watched,
        (old, new): (Option<Slot>, Option<Slot>),
        reply: Reply,
    ) -> Step<bool> {
        let places =
            |first: Slot| watched.fields.iter().map(move |it| usize::from(first + it.attnum - 1));

        // The reply comes from a WHEN condition or from a trigger. A trigger's row replaces NEW,
        // and NULL skips the write.
        let is_tested = std::mem::take(&mut self.row_triggers.is_testing) && has_passed(&reply);
        let was_called = matches!(reply, Reply::Rows(..)) && !is_tested;
        if let Reply::Rows(mut rows, _) = reply
            && std::mem::take(&mut self.row_triggers.is_running)
        {
            let Some(row) = rows.pop() else { return Ok(false) };
            new.into_iter()
                .flat_map(places)
                .zip(row)
                .for_each(|(at, value)| self.slots[at] = value);
        }
        self.row_triggers.done += usize::from(was_called);

        // Call the next trigger, or its WHEN condition if that is still untested.
        let Some(firing) = watched.before_rows().nth(self.row_triggers.done) else {
            return Ok(true);
        };
        let row = |first: Slot| places(first).map(|at| self.slots[at].clone()).collect();
        let data = TriggerData::of(firing, watched, old.map(row), new.map(row));
        let condition = firing.condition.as_ref().filter(|_| !is_tested);
        (self.row_triggers.is_testing, self.row_triggers.is_running) =
            (condition.is_some(), condition.is_none());
        Err(data.call(condition.unwrap_or(&firing.callee)))
    }

    /// See `Op::Verify`.
    fn verify(&mut self, tables: &[Arc<Table>], old: Slot, event: Event) -> Result<()> {
        let table = &tables[0];
        let row = &self.slots[usize::from(old)..][..table.columns.len()];
        let (earlier, last) = self.events.split_at(self.last_write.1);
        if ReplacedRows::default().contains(last, tables, row)? {
            return Ok(());
        }
        if self.replaced.entry(table.oid).or_default().contains(earlier, tables, row)? {
            // The action of a foreign key may change a later row of its statement, and that is no error.
            if !table.referenced_by.is_empty() && !table.foreign_keys.is_empty() {
                return Ok(());
            }
            if self.staged.verb == Verb::Merge {
                return Err(merged_twice());
            }
        }
        Err(changed_by_routine(event == Event::Delete))
    }
}

fn reduced(rows: &Rows, how: &Reduction) -> Result<Datum> {
    let values = || rows.iter().map(|row| row.first().unwrap_or(&Datum::Null));
    let quantified = |decides: bool| match values().any(|it| it.as_bool() == Some(decides)) {
        false if values().any(Datum::is_null) => Datum::Null,
        is_decided => Datum::Bool(is_decided == decides),
    };
    Ok(match how {
        Reduction::Packed(types) => pack_rows(types, rows.iter())?,
        Reduction::Subquery(SubqueryKind::Exists) => Datum::Bool(!rows.is_empty()),
        Reduction::Subquery(SubqueryKind::Any) => quantified(true),
        Reduction::Subquery(SubqueryKind::All) => quantified(false),
        Reduction::Subquery(SubqueryKind::Scalar) if rows.len() > 1 => {
            let message = "more than one row returned by a subquery used as an expression";
            return Err(Error::new(sqlstate::CARDINALITY_VIOLATION, message));
        }
        Reduction::Subquery(SubqueryKind::Scalar) => {
            values().next().cloned().unwrap_or(Datum::Null)
        }
    })
}

/// Whether a statement changes anything that running it again would change twice.
pub(crate) fn has_effects(statement: &Prepared) -> bool {
    statement.query().is_none_or(|planned| {
        planned.query.is_write()
            || planned.has_internal_requests
            || planned.sequences.is_empty() && planned.query.draws()
    })
}
