//! Delivery of a running statement's rows and outcome to its session.

use phantom_base::{Error, Severity};
use phantom_mvcc::Reading;
use phantom_txn::gateway::{Delivery, Input, News, Owner};
use phantom_wire::pg::Outcome;

use crate::session::state::Running;
use crate::session::transaction::Snapshot;
use crate::session::{Below, SessionId, Sessions};

impl Sessions {
    /// Handles a result that the gateway has received for a session's statement.
    pub fn news(&mut self, below: &mut Below<'_>, id: SessionId, statement: u64, news: News) {
        let Some(session) = self.live.get_mut(&id) else { return };
        let is_of = |running: &&mut Running| running.number == statement && running.is_given;
        let Some(running) = session.running.as_mut().filter(is_of) else { return };
        if let News::Finished(_, commit) = &news {
            session.last_seen = session.last_seen.max(*commit);
        }
        let is_internal = running.internal_requests.as_ref().is_some_and(|it| it.is_out);
        match news {
            News::Kept(kept) if is_internal => {
                return self.internal_request_done(below, id, *kept);
            }
            News::Kept(kept) if running.behind_key.is_some() => {
                return self.key_taken(below, id, *kept);
            }
            News::Kept(kept) if !running.table_locks.is_empty() => {
                return self.on_table_lock(below, id, *kept);
            }
            News::Failed(error) if error.severity == Severity::Fatal => {
                running.is_given = false;
                return self.cancel(below, id, error);
            }
            News::Rows(rows) => running.batches.push_back(rows),
            News::Sequences(news) => {
                session.pg.note_sequences(&news);
                running.sets = news.set;
                return;
            }
            News::Finished(..) if running.then.is_some() => {
                running.is_given = false;
                running.end = running.then.take();
            }
            News::Finished(count, _) => {
                running.is_given = false;
                if running.change.is_some() {
                    return self.change_is_committed(id);
                }
                running.end = Some(Outcome::Done { rows: count, notices: Vec::new() });
            }
            News::Kept(kept) => {
                running.is_given = false;
                let end = self.keep_writes(id, *kept);
                return self.part_ended(below, id, end);
            }
            News::Spanned(spanned) => {
                running.is_given = false;
                let end = self.keep_spanned(id, *spanned);
                return self.part_ended(below, id, end);
            }
            News::Snapshot(reading) => return self.on_snapshot(below, id, reading),
            News::Failed(error) => {
                if self.bind_again_for(below, id, &error) {
                    return;
                }
                let running = self.live.get_mut(&id).and_then(|it| it.running.as_mut());
                let running = running.expect("looked up above");
                running.is_given = false;
                running.end = Some(Outcome::Failed(running.failure(error)));
                if is_internal {
                    self.forget_no_locks(below, id);
                }
            }
            News::SystemRows(rows) if is_internal => {
                return self.locks_shown(below, id, rows.into_iter().flatten().collect());
            }
            News::SystemRows(_) | News::Shard(_) => {
                running.is_given = false;
                running.end = Some(Outcome::Failed(Error::internal("unexpected reply to a query")));
            }
        }
        self.hand_over(below, id);
    }

    /// Gives a transaction its snapshot of all groups, and sends the work that has waited for it.
    fn on_snapshot(&mut self, below: &mut Below<'_>, id: SessionId, reading: Reading) {
        let running = self.live.get_mut(&id).and_then(|session| session.running.as_mut());
        let running = running.expect("the caller looked it up");
        running.is_given = false;
        let (work, catalog) = *running.behind_snapshot.take().expect("it has asked for one");
        let group = running.group;
        self.transaction(below, id).set_snapshot(Snapshot { reading, catalog });
        self.give(below, id, group, work);
    }

    /// Ends a statement after one of its requests, unless it is a schema change with further
    /// phases.
    fn part_ended(&mut self, below: &mut Below<'_>, id: SessionId, end: Outcome) {
        if !self.has_taken_schemas(id, &end)
            && let Some(end) = self.enforce(below, id, end)
        {
            self.end_running(below, id, end);
        }
    }

    /// Passes the next batch of rows, or the outcome, to a session that waits for it.
    pub(in crate::session) fn hand_over(&mut self, below: &mut Below<'_>, id: SessionId) {
        let Some(session) = self.live.get_mut(&id) else { return };
        let Some(running) = session.running.as_mut().filter(|running| running.wanted) else {
            return;
        };
        if let Some(Delivery { batch, credit, memory }) = running.batches.pop_front() {
            running.wanted = false;
            running.in_hand = memory;
            if running.is_given {
                below.tell(Input::Taken(Owner::Session(id, running.number), credit));
            }
            session.pg.resume(Outcome::Rows(batch));
        } else if !running.sets.is_empty() && matches!(running.end, Some(Outcome::Done { .. })) {
            self.set_sequences(below, id);
            return;
        } else if let Some(end) = running.end.take() {
            let deadline = running.deadline;
            session.running = None;
            let how = match &end {
                Outcome::Done { rows, .. } => Ok(*rows),
                Outcome::Failed(error) => Err(error.sqlstate),
                other => unreachable!("no statement ends with {other:?}"),
            };
            session.timing.end(below.now, how);
            session.pg.resume(end);
            if let Some(deadline) = deadline {
                self.deadlines.remove(&(deadline, id));
            }
        } else {
            return;
        }
        self.ready.insert(id);
    }

    pub(in crate::session) fn end_running(
        &mut self,
        below: &mut Below<'_>,
        id: SessionId,
        end: Outcome,
    ) {
        if let Some(running) = self.live.get_mut(&id).and_then(|session| session.running.as_mut()) {
            running.end = Some(end);
            self.hand_over(below, id);
        }
    }

    pub(in crate::session) fn fail_running(
        &mut self,
        below: &mut Below<'_>,
        id: SessionId,
        error: Error,
    ) {
        if let Some(running) = self.live.get_mut(&id).and_then(|session| session.running.as_mut()) {
            let end = Outcome::Failed(running.failure(error));
            self.end_running(below, id, end);
        }
    }
}
