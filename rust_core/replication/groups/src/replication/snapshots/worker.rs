//! The worker that reads, purges and writes whole replicas, so that the node's thread never does.
//!
//! Tasks run in order. A purge and the flush of a snapshot wait for the engine's jobs, and are
//! polled meanwhile, so they hold up no other task.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use phantom_base::sync::Mutex;
use phantom_base::{GroupId, Map, mark, mutant};
use phantom_log::{Record, Stream};
use phantom_lsm::{Batch, Engine, Keyspace, Ops, Purge, Snapshot, Span, whole_ops_bytes};
use phantom_mvcc::ReadGuard;
use phantom_raft::Token;
use phantom_runtime::{Mailbox, Service, WorkerWaker};

use super::chunk::Header;
use super::source::Source;
use crate::replication::error::{Error, Result};
use crate::replication::groups::stored::{floor_key, members_key, no_pieces_key, spans};
use crate::replication::workers::EngineWorker;
use crate::replication::workers::apply::{self, Applier, Mark, mark_key};

/// Chunks are collected until they have this many times the engine's `ingest_bytes`, so that they
/// become tables of a useful size.
const BATCH_TABLES: usize = 8;
/// The interval between checks of the engine's jobs.
const POLL_EVERY: Duration = Duration::from_millis(5);

/// Work for the worker. An `attempt` names one purge of a group and the snapshot after it.
pub enum Task {
    /// Purges a replica's state; that of a dropped one includes its member list and entries.
    Clear { gid: GroupId, attempt: u64, is_dropped: bool },
    /// Writes a chunk's payload. The last one comes with the header.
    Write { gid: GroupId, attempt: u64, token: Token, payload: Vec<u8>, last: Option<Box<Header>> },
    /// Opens a snapshot to send. `history` keeps old versions until then.
    Open { name: u64, token: Token, at: Snapshot, header: Box<Header>, history: Option<ReadGuard> },
    /// Reads the next chunk of an open snapshot.
    Read { name: u64, token: Token },
    /// Closes an open snapshot.
    Close { name: u64 },
}

/// The end of a task.
#[derive(Debug)]
pub enum Report {
    Cleared {
        gid: GroupId,
        attempt: u64,
    },
    /// A chunk is accepted. After the last, the snapshot is durable and the observers know it.
    Written {
        gid: GroupId,
        attempt: u64,
        token: Token,
        outcome: Result<Option<Box<Header>>>,
    },
    /// A snapshot was opened. The outcome is its estimated size in bytes.
    Opened {
        name: u64,
        token: Token,
        outcome: Result<u64>,
    },
    /// A chunk was read. The outcome is the chunk, and whether it is the last.
    Read {
        name: u64,
        token: Token,
        outcome: Result<(Vec<u8>, bool)>,
    },
}

/// The operation that a group's task is waiting for.
enum Wait {
    Purge { attempt: u64, purge: Purge, is_dropped: bool },
    Flush { attempt: u64, token: Token, header: Box<Header> },
}

#[derive(Default)]
struct WorkerState {
    sources: Map<u64, Source>,
    /// Operations that have arrived and are not written yet.
    unwritten: Map<GroupId, Vec<u8>>,
    waits: Map<GroupId, Wait>,
}

/// The snapshot worker of a node.
pub struct Worker {
    engine: Arc<Engine>,
    flusher: Arc<EngineWorker>,
    applier: Arc<Applier>,
    mailbox: Mailbox<apply::Report>,
    chunk_bytes: usize,
    waker: WorkerWaker,
    tasks: Mutex<VecDeque<Task>>,
    state: Mutex<WorkerState>,
}

fn is_stall(error: &Error) -> bool {
    matches!(error, Error::Engine(phantom_lsm::Error::Stalled { .. }))
}

impl Worker {
    /// Reports go to the applier's `mailbox`, so that they follow the last applied range of a group.
    pub fn new(
        (engine, flusher): (Arc<Engine>, Arc<EngineWorker>),
        applier: Arc<Applier>,
        mailbox: Mailbox<apply::Report>,
        chunk_bytes: usize,
    ) -> Self {
        let (waker, tasks, state) = Default::default();
        Self { engine, flusher, applier, mailbox, chunk_bytes, waker, tasks, state }
    }

    pub fn submit(&self, task: Task) {
        self.tasks.lock().push_back(task);
        self.waker.ring();
    }

    /// Abandons all tasks; the next startup repeats the necessary ones.
    pub fn close(&self) {
        self.tasks.lock().clear();
        self.waker.close();
    }

    fn post(&self, report: Report) {
        self.mailbox.post(apply::Report::Snapshot(report));
    }

    /// Runs a task, and returns it if the engine is stalled.
    fn run(&self, state: &mut WorkerState, task: Task) -> Result<Option<Task>> {
        match task {
            Task::Clear { gid, attempt, is_dropped } => {
                match self.clear(state, gid, attempt, is_dropped) {
                    Err(error) if is_stall(&error) => return Ok(Some(task)),
                    other => other?,
                }
            }
            Task::Write { gid, attempt, token, payload, last } => {
                let unwritten = state.unwritten.entry(gid).or_default();
                unwritten.extend_from_slice(&payload);
                match (self.write(gid, unwritten, last.as_deref()), last) {
                    (Err(error), last) if is_stall(&error) => {
                        let payload = Vec::new();
                        return Ok(Some(Task::Write { gid, attempt, token, payload, last }));
                    }
                    (Ok(()), Some(header)) => {
                        state.unwritten.remove(&gid);
                        state.waits.insert(gid, Wait::Flush { attempt, token, header });
                    }
                    (outcome, _) => {
                        let outcome = outcome.map(|()| None);
                        self.post(Report::Written { gid, attempt, token, outcome });
                    }
                }
            }
            Task::Open { name, token, at, header, history } => {
                let from = history.as_ref().map(ReadGuard::at);
                let source =
                    Source::open(&self.engine, &at, name, (*header, from), self.chunk_bytes);
                let keep = |source| state.sources.entry(name).or_insert(source).total_bytes;
                self.post(Report::Opened { name, token, outcome: source.map(keep) });
            }
            Task::Read { name, token } => {
                let source = state.sources.get_mut(&name);
                let outcome = source.map_or(Err(Error::BadSnapshot("has ended")), Source::read);
                if !matches!(outcome, Ok((_, false))) {
                    state.sources.remove(&name);
                }
                self.post(Report::Read { name, token, outcome });
            }
            Task::Close { name } => drop(state.sources.remove(&name)),
        }
        Ok(None)
    }

    fn clear(
        &self,
        state: &mut WorkerState,
        gid: GroupId,
        attempt: u64,
        is_dropped: bool,
    ) -> Result<()> {
        let (engine, log, spans) = (&self.engine, self.engine.log(), spans(gid));
        state.unwritten.remove(&gid);
        state.waits.remove(&gid);
        self.applier.forget(gid);
        // Turn collection off, or it could drop a version before the rest of its key's versions
        // arrive.
        let [.., (_, (start, end))] = &spans;
        let rows = Span { start: Some(start), end: Some(end) };
        engine.set_gc(Keyspace::DATA, rows, 0, Arc::default())?;
        let mut ops = Batch::new();
        ops.delete(Keyspace::APPLIED, &mark_key(gid)).delete(Keyspace::APPLIED, &floor_key(gid));
        ops.delete(Keyspace::APPLIED, &no_pieces_key(gid));
        if is_dropped {
            ops.delete(Keyspace::APPLIED, &members_key(gid));
            // The entries must not hold the log while the purge runs.
            let (stream, index) = (Stream(gid.0), log.bounds(Stream(gid.0)).last);
            if let Some(term) = log.term_at(stream, index) {
                log.push(&[Record::Release { stream, index, term }])?;
            }
        } else if self.is_untouched(gid) {
            mark!("purge_of_a_new_replica_spared");
            self.post(Report::Cleared { gid, attempt });
            return Ok(());
        }
        // The flush waits for the log, whose records mark this state as invalid.
        engine.apply(&[ops.bytes()], &[(gid.0, 0)], log.end())?;
        // A scan of the group may end at the next set's relation 0. No key lies before that, but a
        // damaged table that is set aside is only passed by if the purged span covers the scan.
        let mut spans = spans;
        let [.., (_, (_, end))] = &mut spans;
        end.extend(0_u32.to_be_bytes());
        let is_kept = mutant!("snapshot_without_a_purge") && !is_dropped;
        let purge = engine.purge(if is_kept { &[] } else { &spans })?;
        state.waits.insert(gid, Wait::Purge { attempt, purge, is_dropped });
        Ok(())
    }

    /// Whether the engine holds nothing of the group.
    fn is_untouched(&self, gid: GroupId) -> bool {
        let (engine, at) = (&self.engine, self.engine.complete_snapshot());
        let is_empty = |(keyspace, (start, end)): &(_, (Vec<u8>, Vec<u8>))| {
            let writes = engine.writes(&at, *keyspace, (start, end));
            writes.is_ok_and(|mut writes| matches!(writes.next(), Ok(None)))
        };
        let position = engine.position(gid.0).max(engine.flushed_position(gid.0));
        position == 0 && spans(gid).iter().all(is_empty)
    }

    /// Writes the complete operations at the front of `unwritten`. After the last chunk, also writes the
    /// header's mark, member list and floor.
    fn write(&self, gid: GroupId, unwritten: &mut Vec<u8>, last: Option<&Header>) -> Result<()> {
        if last.is_none() && unwritten.len() < self.batch_bytes() {
            return Ok(());
        }
        let mut written = 0;
        let outcome = self.write_ops(gid, unwritten, &mut written);
        unwritten.drain(..written);
        outcome?;
        let Some(header) = last else { return Ok(()) };
        if !unwritten.is_empty() {
            return Err(Error::BadSnapshot("ends inside an operation"));
        }
        let mut ops = Batch::new();
        ops.put(Keyspace::APPLIED, &mark_key(gid), &header.mark.encode());
        ops.put(Keyspace::APPLIED, &members_key(gid), &header.members.encode());
        ops.put(Keyspace::APPLIED, &floor_key(gid), &header.floor.0.to_le_bytes());
        let positions = [(gid.0, header.mark.index.0)];
        self.engine.apply(&[ops.bytes()], &positions, self.engine.log().end())?;
        self.engine.freeze();
        Ok(())
    }

    fn batch_bytes(&self) -> usize {
        BATCH_TABLES * self.engine.ingest_bytes().max(1)
    }

    fn write_ops(&self, gid: GroupId, ops: &[u8], written: &mut usize) -> Result<()> {
        let (spans, needs) = (spans(gid), self.engine.log().end());
        let is_in_group = |op: phantom_lsm::Op<'_>| {
            let contains_key =
                |(start, end): &(Vec<u8>, Vec<u8>)| **start <= *op.key && *op.key < **end;
            spans.iter().any(|(keyspace, span)| *keyspace == op.keyspace && contains_key(span))
        };
        loop {
            let rest = ops.get(*written..).unwrap_or_default();
            let (batch, _) = rest.split_at(whole_ops_bytes(rest, 2 * self.batch_bytes())?);
            if batch.is_empty() {
                return Ok(());
            }
            if !Ops::new(batch).all(|op| op.is_ok_and(is_in_group)) {
                return Err(Error::BadSnapshot("writes outside its group"));
            }
            self.engine.ingest(Keyspace::DATA, &[batch], &[], needs)?;
            *written += batch.len();
            if self.engine.has_frozen() {
                self.flusher.ring();
            }
        }
    }

    /// Completes one purge or flush that has finished; returns whether there was one.
    fn complete_one_wait(&self, state: &mut WorkerState) -> Result<bool> {
        let is_over = |(gid, wait): (&GroupId, &mut Wait)| {
            let is_over = match wait {
                Wait::Purge { purge, .. } => purge.advance(),
                Wait::Flush { header, .. } => {
                    self.engine.flushed_position(gid.0) == header.mark.index.0
                }
            };
            is_over.then_some(*gid)
        };

        let over = state.waits.iter_mut().find_map(is_over);
        match over.and_then(|gid| state.waits.remove_entry(&gid)) {
            Some((gid, Wait::Purge { attempt, purge, is_dropped })) => {
                drop(purge);
                if is_dropped {
                    self.applier.reload(gid, Mark::default(), phantom_base::Timestamp::MIN)?;
                }
                self.post(Report::Cleared { gid, attempt });
            }
            Some((gid, Wait::Flush { attempt, token, header })) => {
                self.applier.reload(gid, header.mark, header.floor.max(header.mark.newest))?;
                self.post(Report::Written { gid, attempt, token, outcome: Ok(Some(header)) });
            }
            None => {
                // No wait has ended, so wake the flusher.
                if !state.waits.is_empty() {
                    self.flusher.ring();
                }
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn work(&self, state: &mut WorkerState) -> Result<bool> {
        let has_ended = self.complete_one_wait(state)?;
        let Some(task) = self.tasks.lock().pop_front() else { return Ok(has_ended) };
        let Some(stalled) = self.run(state, task)? else { return Ok(true) };
        self.tasks.lock().push_front(stalled);
        Ok(has_ended)
    }
}

impl Service for Worker {
    fn step(&self) -> bool {
        self.work(&mut self.state.lock()).unwrap_or_else(|error| {
            self.mailbox.post(apply::Report::Failed(error));
            false
        })
    }

    fn wait(&self, timeout: Duration) -> bool {
        let is_polling = !self.state.lock().waits.is_empty();
        self.waker.wait(if is_polling { timeout.min(POLL_EVERY) } else { timeout })
    }
}
