//! Delivery of a running statement's rows and outcome to its session.

use phantom_base::{Error, Severity, sqlstate};
use phantom_gateway::{Delivery, FlowEvent, Input, Owner, SpanResult};
use phantom_leader::catalog::damage::with_lost_tables;
use phantom_mvcc::ReadGuard;
use phantom_statement::schema::StepKind;

use super::{pauses, views};
use crate::driver::internal_requests::on_row_written;
use crate::driver::plans::Awaited;
use crate::driver::state::{Procedure, Running, Stage};
use crate::driver::transaction::{Snapshot, two_phase};
use crate::driver::{SessionId, Sessions, TxnServices, deferred_termination, sequences};
use crate::pg::Outcome;

impl Sessions {
    /// Handles a result that the gateway has received for a session's statement.
    #[expect(clippy::too_many_lines, reason = "one arm for each kind of event")]
    pub fn on_flow_event(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        statement: u64,
        event: FlowEvent,
    ) {
        // Ignore events of a statement that has ended.
        let Some(session) = self.live.get_mut(id) else { return };
        let awaits_event =
            |running: &&mut Running| running.number == statement && running.stage.has_request();
        let Some(running) = session.running.as_mut().filter(awaits_event) else { return };
        if let FlowEvent::Finished(_, commit) = &event {
            session.last_seen = session.last_seen.max(*commit);
        }

        // Continue the procedure that awaits the event, or record the statement's output.
        let is_internal = matches!(running.stage, Stage::InternalRequest);
        match event {
            event if running.procedure.is_two_phase() => {
                let refusal = if let FlowEvent::Failed(error) = event { Some(error) } else { None };
                return two_phase::on_held(self, services, id, refusal);
            }
            FlowEvent::Uncommitted(kept) if running.writes_system_row() => {
                return on_row_written(self, services, id, Some(*kept));
            }
            FlowEvent::Finished(..) if running.writes_system_row() => {
                return on_row_written(self, services, id, None);
            }
            FlowEvent::Uncommitted(kept) if is_internal => {
                return self.internal_request_done(services, id, *kept);
            }
            FlowEvent::Uncommitted(kept)
                if matches!(running.procedure, Procedure::IdempotencyKey(_)) =>
            {
                return self.key_taken(services, id, *kept);
            }
            FlowEvent::Uncommitted(kept) if matches!(running.procedure, Procedure::Flush(..)) => {
                return self.flushed(services, id, *kept);
            }
            FlowEvent::Uncommitted(kept)
                if matches!(running.procedure, Procedure::LockTables(_)) =>
            {
                let answers =
                    SpanResult { count: kept.count, accepted_writes: vec![(running.group, *kept)] };
                return self.on_table_lock(services, id, answers);
            }
            FlowEvent::Spanned(answers)
                if matches!(running.procedure, Procedure::LockTables(_)) =>
            {
                return self.on_table_lock(services, id, *answers);
            }
            FlowEvent::Failed(error) if error.severity == Severity::Fatal => {
                running.stage = Stage::Local;
                return self.cancel(services, id, error);
            }
            FlowEvent::Failed(_) if session.terminates_at.is_some() => {
                running.stage = Stage::Local;
                return deferred_termination::carry_out(self, services, id);
            }
            event if matches!(running.stage, Stage::SettingSequences(_)) => {
                return sequences::on_answer(self, services, id, event);
            }
            FlowEvent::Rows(rows) => running.output.batches.push_back(rows),
            FlowEvent::Queued(is_queued) => {
                return session.timing.note_queued(services.now, is_queued);
            }
            FlowEvent::RowsRead(count) => return session.timing.note_rows_read(count),
            FlowEvent::Filling(phase, fill) => {
                let before = running.progress.as_deref();
                let shown = crate::driver::progress::of_fill(phase, &fill, before, &self.catalog);
                running.progress = Some(Box::new(shown));
                return;
            }
            FlowEvent::Progress(counts) => {
                if let Some(progress) = &mut running.progress {
                    progress.set_rows(counts.group, counts.scanned, counts.written);
                }
                return;
            }
            FlowEvent::Sequences(mut effects) => {
                running.sets.clone_from(&effects.set);
                // The step that moves a sequence must not change `currval`.
                if running.statement.as_ref().and_then(|statement| statement.step_kind())
                    == Some(StepKind::Maintenance)
                {
                    effects.set.clear();
                }
                session.pg.note_sequences(&effects);
                return;
            }
            FlowEvent::Finished(count, _) => {
                running.stage = Stage::Local;
                if let Some(change) = running.procedure.change_mut() {
                    change.mark_committed();
                    return self.wait_for_catalog(id, Awaited::Commit);
                }
                running.stage = Stage::Ended(Outcome::Done { rows: count, notices: Vec::new() });
            }
            FlowEvent::Uncommitted(kept) => {
                running.stage = Stage::Local;
                let end = session.keep_writes(*kept);
                if let Some(transaction) = &mut session.transaction {
                    transaction.keep_versions(&self.horizon);
                }
                return self.part_ended(services, id, end);
            }
            FlowEvent::Spanned(spanned) => {
                running.stage = Stage::Local;
                let end = session.keep_spanned(*spanned);
                return self.part_ended(services, id, end);
            }
            FlowEvent::Paused(request, written) => {
                running.stage = Stage::Paused(request, None);
                if !written.accepted_writes.is_empty()
                    && let Outcome::Failed(error) = session.keep_spanned(*written)
                {
                    services.send(Input::Cancel(Owner::Session(id, statement)));
                    return self.fail_running(services, id, error);
                }
            }
            FlowEvent::Loaded(loaded) => return self.on_loaded(services, id, *loaded),
            FlowEvent::Snapshot(reading)
                if matches!(running.procedure, Procedure::ViewSnapshot(..)) =>
            {
                return views::on_snapshot(self, services, id, reading);
            }
            FlowEvent::Snapshot(_) if matches!(running.procedure, Procedure::ClockRound(_)) => {
                return super::order::on_round(self, services, id);
            }
            FlowEvent::Snapshot(reading) => return self.on_snapshot(services, id, reading),
            FlowEvent::Failed(error) => {
                if self.bind_again_for(services, id, &error)
                    || self.span_for(services, id, &error)
                    || views::renew_for(self, services, id, &error)
                {
                    return;
                }
                let session = &mut self.live[id];
                let running = session.running.as_mut().expect("a statement is running");
                running.stage = Stage::Ended(Outcome::Failed(running.failure(error)));
                if is_internal {
                    session.end_lock_owner_if_unused(services);
                }
            }
            FlowEvent::SystemRows(rows) if is_internal => {
                return self.locks_shown(services, id, rows.into_iter().flatten().collect());
            }
            FlowEvent::SystemRows(_) | FlowEvent::Shard(_) | FlowEvent::Fenced(_) => {
                running.stage =
                    Stage::Ended(Outcome::Failed(Error::internal("unexpected reply to a query")));
            }
        }
        self.hand_over(services, id);
    }

    /// Gives a transaction its snapshot of all groups, and sends the work that has waited for it.
    fn on_snapshot(&mut self, services: &mut TxnServices<'_>, id: SessionId, reading: ReadGuard) {
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        let Stage::AwaitingSnapshot(waiting) = running.stage.take() else {
            unreachable!("a snapshot arrives only on request")
        };
        let ((work, catalog), group) = (*waiting, running.group);
        session.transaction(services).set_snapshot(Snapshot { reading, catalog });
        self.send_work(services, id, group, work);
    }

    /// Passes the next batch of rows, or the outcome, to a session that waits for it.
    pub(in crate::driver) fn hand_over(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let Some(session) = self.live.get_mut(id) else { return };
        let Some(running) = session.running.as_mut().filter(|running| running.output.is_wanted)
        else {
            return;
        };
        if !running.sets.is_empty() && matches!(running.stage, Stage::Ended(Outcome::Done { .. })) {
            return sequences::begin(self, services, id);
        }
        if running.holds_rows_back() {
            for rows in running.output.batches.iter_mut().filter(|delivery| delivery.credit > 0) {
                services.send(Input::Consumed(
                    Owner::Session(id, running.number),
                    std::mem::take(&mut rows.credit),
                ));
            }
            return;
        }

        if let Some(Delivery { batch, credit, memory, encoded }) =
            running.output.batches.pop_front()
        {
            running.output.is_wanted = false;
            running.output.memory = memory;
            if running.stage.has_request() {
                services.send(Input::Consumed(Owner::Session(id, running.number), credit));
            }
            session.pg.resume(match encoded {
                Some(rows) => Outcome::EncodedRows(crate::pg::Job::new(move || rows.decode())),
                None => Outcome::Rows(batch),
            });
        } else if matches!(running.stage, Stage::Paused(..))
            && let Stage::Paused(request, local) = running.stage.take()
        {
            if let Some(deadline) = running.deadline {
                self.deadlines.remove(&(deadline, id));
            }
            session.timing.wait(services.now, None);
            pauses::park(session, request, local);
        } else if matches!(running.stage, Stage::Ended(_))
            && let Stage::Ended(end) = running.stage.take()
        {
            let deadline = running.deadline;
            session.running = None;
            session.release_read_tables(services);
            session.transaction.iter().for_each(|transaction| transaction.publish_snapshot());
            let result = match &end {
                Outcome::Done { rows, .. } | Outcome::Loaded { rows, .. } => Ok(*rows),
                Outcome::Failed(error) => Err(error.sqlstate),
                other => unreachable!("unexpected statement result {other:?}"),
            };
            session.timing.end(services.now, result);
            let end = match end {
                Outcome::Failed(error) if error.sqlstate == sqlstate::DATA_CORRUPTED => {
                    Outcome::Failed(with_lost_tables(error, &self.catalogs.of(session)))
                }
                Outcome::Failed(error) => {
                    Outcome::Failed(session.without_hidden_values(&mut self.catalogs, error))
                }
                done => done,
            };
            session.pg.resume(end);
            if let Some(deadline) = deadline {
                self.deadlines.remove(&(deadline, id));
            }
        } else {
            return;
        }
        self.ready.insert(id);
    }

    pub(in crate::driver) fn end_running(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        end: Outcome,
    ) {
        if let Some(running) = self.live.running_mut(id) {
            running.stage = Stage::Ended(end);
            self.hand_over(services, id);
        }
    }

    pub(in crate::driver) fn fail_running(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        error: Error,
    ) {
        if let Some(running) = self.live.running_mut(id) {
            let end = Outcome::Failed(running.failure(error));
            self.end_running(services, id, end);
        }
    }
}
