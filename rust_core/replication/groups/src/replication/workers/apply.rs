//! Applies committed entries to the engine, in order and without evaluating anything.
//!
//! The node's own thread applies small ranges that are in memory, which saves two thread wakeups.
//! The apply worker does the rest. Only one of the two holds entries of a given group at a time.
//!
//! A range is applied in chunks. Each chunk is one engine batch that includes the group's position
//! and its *running hash*: each entry's bytes hashed with the previous hash as the seed. Replicas
//! that applied the same entries have the same hash, so divergence shows at once. The hash is
//! stored under the group's id in `Keyspace::APPLIED`, and so is flushed together with its
//! position.
//!
//! Runs and large batches of intents are *bulk* entries. They have chunks of their own, which the
//! engine ingests. No read sees their rows before a later entry commits them, so it is harmless
//! that a crash may keep those rows without the position.

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use phantom_base::bytes::Reader;
use phantom_base::sync::{AtomicBool, Mutex, Ordering};
use phantom_base::{GroupId, LogIndex, Map, Term, Timestamp, mark};
use phantom_log::Stream;
use phantom_lsm::{Batch, Engine, Keyspace, Snapshot};
use phantom_raft::Committed;
use phantom_runtime::{Mailbox, Service, WorkerWaker};

use super::super::error::{Error, Result};
use super::super::snapshots;
use super::chunk::{Chunk, Logged, first_entries, is_bulk};
use super::values::Values;
use crate::entry::{BatchBody, involves_pieces};

/// How much of a range is applied in one engine batch, in bytes of entries.
const CHUNK_BYTES: usize = 1 << 20;

/// How much the node applies itself in one go, in bytes of entries: a tenth of a millisecond of work.
const AT_ONCE_BYTES: usize = 32 << 10;

/// The most small ranges that may overtake the first group in line before that group has its turn.
const PASSES_MAX: usize = 64;

/// The interval between checks while the engine holds large entries back.
const HELD_BACK_FOR: Duration = Duration::from_millis(2);

/// Receives every applied batch in order, on the applying thread, before its proposal is answered.
/// After a restart it receives the unflushed batches again.
pub trait Observer: Send {
    /// A batch is in the engine.
    fn applied(&mut self, batch: &Applied<'_>);

    /// A replica is about to be purged. No batch of it follows before `reload`.
    fn forget(&mut self, _gid: GroupId) {}

    /// The engine holds a replica's new state: a snapshot, or nothing after a drop.
    ///
    /// # Errors
    /// For a state that cannot be read, which ends the node.
    fn reload(&mut self, _replaced: &Replaced<'_>) -> phantom_base::Result<()> {
        Ok(())
    }
}

/// A replica whose state did not come from applied batches.
pub struct Replaced<'a> {
    /// The group.
    pub gid: GroupId,
    /// The engine that holds the state.
    pub engine: &'a Arc<Engine>,
    /// The state's mark.
    pub mark: Mark,
    /// No commit of the state is newer.
    pub floor: Timestamp,
}

/// A batch that was applied.
#[derive(Clone, Debug)]
pub struct Applied<'a> {
    /// The group.
    pub gid: GroupId,
    /// The entry.
    pub index: LogIndex,
    /// Its term.
    pub term: Term,
    /// The batch's writes. A large row of a table may be only a `pieces::reference`.
    pub batch: BatchBody<'a>,
    /// The timestamp from which reads see the writes; `None` if the batch makes none visible.
    pub seen_from: Option<Timestamp>,
}

/// Two observers, one after the other.
pub struct Both(pub Box<dyn Observer>, pub Box<dyn Observer>);

impl Observer for Both {
    fn applied(&mut self, batch: &Applied<'_>) {
        self.0.applied(batch);
        self.1.applied(batch);
    }

    fn forget(&mut self, gid: GroupId) {
        self.0.forget(gid);
        self.1.forget(gid);
    }

    fn reload(&mut self, replaced: &Replaced<'_>) -> phantom_base::Result<()> {
        self.0.reload(replaced)?;
        self.1.reload(replaced)
    }
}

/// An observer that does nothing.
pub struct NoObserver;

impl Observer for NoObserver {
    fn applied(&mut self, _: &Applied<'_>) {}
}

/// A report from the apply worker.
#[derive(Debug)]
pub enum Report {
    /// A group is applied up to here.
    Applied { gid: GroupId, mark: Mark },
    /// The snapshot worker has ended a task.
    Snapshot(snapshots::worker::Report),
    /// The node must end.
    Failed(Error),
}

/// A group's applied position and running hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    /// Applied up to here.
    pub index: LogIndex,
    /// The running hash over entries 1 to `index`.
    pub hash: u64,
    /// The newest timestamp at which writes of these entries became visible; 0 if unknown.
    pub newest: Timestamp,
    /// The total bytes of these entries, not counting those that the first release applied.
    pub bytes: u64,
}

impl Mark {
    pub(in crate::replication) fn encode(&self) -> Vec<u8> {
        [self.index.0, self.hash, self.newest.0, self.bytes].map(u64::to_le_bytes).concat()
    }
}

/// The key of a group's mark.
pub fn mark_key(gid: GroupId) -> [u8; 8] {
    gid.0.to_be_bytes()
}

/// Reads a group's mark from the engine, whose position in the group is `index`.
pub fn read_mark(
    engine: &Engine,
    at: Option<&Snapshot>,
    gid: GroupId,
    index: LogIndex,
) -> Result<Mark> {
    let value = engine.get(at, Keyspace::APPLIED, &mark_key(gid))?;
    let mark = match &value {
        None => Mark::default(),
        Some(bytes) => {
            let mut r = Reader::new(bytes);
            let (index, hash) = (r.u64(), r.u64());
            let (Ok(index), Ok(hash)) = (index, hash) else {
                return Err(Error::Damaged(format!("invalid applied mark of {gid}")));
            };
            // The first release wrote neither `newest` nor `bytes`.
            let newest = r.u64().map_or(Timestamp::MIN, Timestamp);
            Mark { index: LogIndex(index), hash, newest, bytes: r.u64().unwrap_or(0) }
        }
    };
    if mark.index != index {
        let marked = mark.index;
        return Err(Error::Damaged(format!(
            "{gid}: tables are at {index}, but the mark at {marked}"
        )));
    }
    Ok(mark)
}

/// One group's entries that are waiting to be applied.
struct Queue {
    mark: Mark,
    ranges: VecDeque<Committed>,
}

/// A command to the applier.
enum Command {
    Apply(Committed),
    Add(GroupId, Mark),
}

struct ApplyState {
    queues: Map<GroupId, Queue>,
    values: Map<GroupId, Values>,
    /// Groups with pending ranges, served round-robin so that none starves.
    turns: VecDeque<GroupId>,
    /// How many small ranges have overtaken the line since the last regular turn.
    passes: usize,
    observer: Box<dyn Observer>,
    failed: bool,
}

impl ApplyState {
    fn run_commands(&mut self, commands: &Mutex<VecDeque<Command>>) {
        for command in std::mem::take(&mut *commands.lock()) {
            match command {
                Command::Apply(range) => {
                    // A group may have gone meanwhile.
                    let Some(queue) = self.queues.get_mut(&range.gid) else { continue };
                    if queue.ranges.is_empty() {
                        self.turns.push_back(range.gid);
                    }
                    queue.ranges.push_back(range);
                }
                Command::Add(gid, mark) => {
                    self.queues.insert(gid, Queue { mark, ranges: VecDeque::new() });
                }
            }
        }
    }

    /// The next range of each group, with its place in line.
    fn waiting(&self) -> impl Iterator<Item = (usize, Committed)> {
        let next_of = |gid| self.queues.get(gid)?.ranges.front().copied();
        self.turns.iter().enumerate().filter_map(move |(at, gid)| Some((at, next_of(gid)?)))
    }

    /// Decodes the next entries of a group, which begin at `first`.
    fn decode<'a>(
        &mut self,
        gid: GroupId,
        first: LogIndex,
        entries: &'a [Logged],
        expanded: &'a OnceCell<Batch>,
    ) -> Result<Chunk<'a>> {
        let mark = self.queues.get(&gid).expect("every group has a mark").mark;
        assert_eq!(mark.index.next(), first, "{gid}: entry applied out of order");
        Chunk::decode(gid, mark, self.values.entry(gid).or_default(), entries, expanded)
    }

    /// Records that a chunk is in the engine.
    fn applied(&mut self, chunk: &Chunk<'_>) -> Mark {
        phantom_base::panics::fail_point("apply");
        self.queues.get_mut(&chunk.gid).expect("the group has a queue").mark = chunk.mark;
        self.values.entry(chunk.gid).or_default().apply(chunk.gid, &chunk.pieces);
        for batch in &chunk.batches {
            self.observer.applied(batch);
        }
        chunk.mark
    }

    /// The group whose turn it is has applied up to `index`; the next one's turn begins.
    fn end_turn(&mut self, index: LogIndex) {
        let gid = self.turns.pop_front().expect("a turn is active");
        let queue = self.queues.get_mut(&gid).expect("the group has a queue");
        let range = queue.ranges.front_mut().expect("a range is being applied");
        if index == range.last {
            queue.ranges.pop_front();
        } else {
            range.first = index.next();
        }
        if !queue.ranges.is_empty() {
            self.turns.push_back(gid);
        }
    }
}

/// Applies all entries that follow `mark` in the log, committed or not, and returns the new mark.
pub fn apply_whole_log(engine: &Engine, gid: GroupId, mut mark: Mark) -> Result<Mark> {
    let (log, stream) = (engine.log(), Stream(gid.0));
    let mut values = Values::load(engine, gid)?;
    while mark.index.0 < log.bounds(stream).last {
        let entries = log.read(stream, mark.index.next().0, CHUNK_BYTES)?;
        let expanded = OnceCell::new();
        let chunk =
            Chunk::decode(gid, mark, &values, first_entries(engine, &entries.list), &expanded)?;
        chunk.write(engine, log.durable())?;
        values.apply(gid, &chunk.pieces);
        mark = chunk.mark;
        engine.run_jobs()?;
    }
    Ok(mark)
}

/// The apply state, shared between the worker and the node's thread.
pub struct Applier {
    engine: Arc<Engine>,
    mailbox: Mailbox<Report>,
    worker_waker: WorkerWaker,
    /// Locked while a chunk is applied. A node has only one apply worker.
    state: Mutex<ApplyState>,
    /// Pending commands, kept apart from `state` so that senders never wait for a chunk.
    commands: Mutex<VecDeque<Command>>,
    /// Whether the last step has found only ranges that must wait for compactions.
    is_held_back: AtomicBool,
}

impl Applier {
    /// A worker that starts from `marks`.
    pub fn new(
        engine: Arc<Engine>,
        mailbox: Mailbox<Report>,
        marks: Map<GroupId, Mark>,
        observer: Box<dyn Observer>,
    ) -> Result<Self> {
        let values = marks
            .keys()
            .map(|gid| Ok((*gid, Values::load(&engine, *gid)?)))
            .collect::<Result<_>>()?;
        let queue = |(gid, mark)| (gid, Queue { mark, ranges: VecDeque::new() });
        let queues = marks.into_iter().map(queue).collect();
        let state = ApplyState {
            queues,
            values,
            turns: VecDeque::new(),
            passes: 0,
            observer,
            failed: false,
        };
        let (state, commands) = (Mutex::new(state), Mutex::default());
        Ok(Self {
            engine,
            mailbox,
            worker_waker: WorkerWaker::default(),
            state,
            commands,
            is_held_back: AtomicBool::new(false),
        })
    }

    /// Hands a range to the worker; ranges of a group follow each other.
    pub fn submit(&self, range: Committed) {
        self.commands.lock().push_back(Command::Apply(range));
        self.worker_waker.ring();
    }

    /// Registers a new group that is applied up to `mark`.
    pub fn add(&self, gid: GroupId, mark: Mark) {
        self.commands.lock().push_back(Command::Add(gid, mark));
    }

    /// Removes a group, waiting for a chunk that is being applied. Its pending ranges are dropped.
    pub fn forget(&self, gid: GroupId) {
        let mut state = self.state.lock();
        state.run_commands(&self.commands);
        state.queues.remove(&gid);
        state.values.remove(&gid);
        state.turns.retain(|queued| *queued != gid);
        state.observer.forget(gid);
    }

    /// Has the observer read a replica's new state from the engine.
    pub fn reload(&self, gid: GroupId, mark: Mark, floor: Timestamp) -> Result<()> {
        let replaced = Replaced { gid, engine: &self.engine, mark, floor };
        let values = Values::load(&self.engine, gid)?;
        let mut state = self.state.lock();
        state.values.insert(gid, values);
        let reloaded = state.observer.reload(&replaced);
        reloaded.map_err(|error| Error::Damaged(format!("{gid}: {}", error.message)))
    }

    /// Applies a range on the calling thread without blocking, and returns the new mark.
    ///
    /// Returns `None` if the range is large or not in memory, or if the worker or the engine is
    /// busy. The worker must already have reported all of the group's submitted ranges.
    pub fn try_apply(&self, range: Committed) -> Result<Option<Mark>> {
        let Some(mut state) = self.state.try_lock() else { return Ok(None) };
        state.run_commands(&self.commands);
        let Committed { gid, first, last } = range;
        let log = self.engine.log();
        let entries = log.recent(Stream(gid.0), first.0, last.0, AT_ONCE_BYTES);
        let Some(entries) = entries.filter(|_| !state.failed) else { return Ok(None) };
        if entries
            .list
            .iter()
            .any(|entry| is_bulk(&self.engine, entry) || involves_pieces(&entry.1))
        {
            return Ok(None);
        }
        let no_run = OnceCell::new();
        let chunk = state.decode(gid, first, &entries.list, &no_run)?;
        let positions = [(gid.0, chunk.mark.index.0)];
        if self.engine.try_apply(&chunk.ops(), &positions, log.durable())?.is_none() {
            mark!("left_to_the_apply_worker");
            return Ok(None);
        }
        Ok(Some(state.applied(&chunk)))
    }

    /// Signals that no more ranges will be submitted.
    pub fn close(&self) {
        self.worker_waker.close();
    }

    /// Chooses the next range. Small ranges go first, so that a commit waits for one bulk entry at most,
    /// rather than for one from each group.
    fn begin_turn(&self, state: &mut ApplyState) -> Option<Committed> {
        let small = (state.passes < PASSES_MAX).then(|| self.first_small(state)).flatten();
        let (at, range) = small.or_else(|| self.first_allowed(state))?;
        state.passes = if small.is_some() && at > 0 { state.passes + 1 } else { 0 };
        state.turns.remove(at);
        state.turns.push_front(range.gid);
        Some(range)
    }

    /// The first range that the node could have applied itself, with its place in line.
    fn first_small(&self, state: &ApplyState) -> Option<(usize, Committed)> {
        let bytes_max = AT_ONCE_BYTES.min(self.engine.large_write_bytes() as usize);
        state.waiting().find(|(_, range)| self.fits(*range, bytes_max))
    }

    /// The first range that the engine does not hold back, with its place in line. A wait inside the engine would
    /// delay all groups.
    fn first_allowed(&self, state: &ApplyState) -> Option<(usize, Committed)> {
        let only_small = self.engine.holds_back_large_entries();
        let small_bytes = self.engine.large_write_bytes() as usize;
        let may_pass = |candidate: &Committed| {
            !only_small || candidate.gid == GroupId::SYSTEM || self.fits(*candidate, small_bytes)
        };
        state.waiting().find_map(|(at, range)| {
            let first_entry = Committed { last: range.first, ..range };
            Some((at, [range, first_entry].into_iter().find(may_pass)?))
        })
    }

    fn fits(&self, range: Committed, bytes_max: usize) -> bool {
        self.engine.log().fits(Stream(range.gid.0), range.first.0, range.last.0, bytes_max)
    }

    fn apply_chunk(&self, state: &mut ApplyState, range: Committed) -> Result<LogIndex> {
        let Committed { gid, first, last } = range;
        // All of the range is durable, so no flush edit need wait for more of the log than this.
        let needs = self.engine.log().durable();
        let read = self.engine.log().read(Stream(gid.0), first.0, CHUNK_BYTES)?;
        let wanted = usize::try_from(last.0 - first.0 + 1).unwrap_or(usize::MAX);
        let entries = read.list.get(..wanted.min(read.list.len())).unwrap_or_default();
        let expanded = OnceCell::new();
        let chunk = state.decode(gid, first, first_entries(&self.engine, entries), &expanded)?;
        chunk.write(&self.engine, needs)?;
        let mark = state.applied(&chunk);
        self.mailbox.post(Report::Applied { gid, mark });
        Ok(mark.index)
    }
}

impl Service for Applier {
    fn step(&self) -> bool {
        let state = &mut *self.state.lock();
        state.run_commands(&self.commands);
        let next = self.begin_turn(state);
        self.is_held_back.store(next.is_none() && !state.turns.is_empty(), Ordering::Relaxed);
        let Some(range) = next.filter(|_| !state.failed) else { return false };
        match self.apply_chunk(state, range) {
            Ok(index) => state.end_turn(index),
            // Flushes are behind; the range stays where it is and is tried again.
            Err(Error::Engine(phantom_lsm::Error::Stalled { .. })) => return false,
            Err(error) => {
                state.failed = true;
                self.mailbox.post(Report::Failed(error));
            }
        }
        true
    }

    fn wait(&self, timeout: Duration) -> bool {
        if self.is_held_back.load(Ordering::Relaxed) {
            return self
                .engine
                .count_throttled(|| self.worker_waker.wait(timeout.min(HELD_BACK_FOR)));
        }
        self.worker_waker.wait(timeout)
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::Lsn;
    use phantom_log::{Entry, Record};
    use phantom_lsm::EngineOptions;
    use phantom_runtime::Runtime;
    use phantom_runtime::real::{RealClock, RealSpawner};
    use phantom_vfs::SimFs;

    use super::*;
    use crate::entry::NewEntry;

    const LARGE_BYTES: usize = 64 << 10;

    fn empty_engine() -> Engine {
        let options = EngineOptions {
            writers_work: false,
            stall_max: Duration::ZERO,
            ..EngineOptions::new([1; 16], Arc::new(RealClock::new()))
        };
        Engine::open(Arc::new(SimFs::new(1)), "/db".as_ref(), options).unwrap()
    }

    /// An engine whose compactions have fallen so far behind that large entries must wait.
    fn overloaded() -> Arc<Engine> {
        let engine = empty_engine();
        for at in 1..=25 {
            let mut batch = Batch::new();
            batch.put_at(Keyspace::DATA, b"a long key", at, &vec![0; LARGE_BYTES]);
            engine.apply(&[batch.bytes()], &[], Lsn(0)).unwrap();
            engine.flush().unwrap();
            if at == 4 {
                engine.next_job().unwrap().run().unwrap();
            }
        }
        assert!(engine.holds_back_large_entries());
        Arc::new(engine)
    }

    /// An applier that has one group for each size, with a waiting entry of that size.
    fn applier_of(engine: &Arc<Engine>, sizes: &[usize]) -> Applier {
        let applier = Applier::new(
            engine.clone(),
            Runtime::inline(Arc::new(RealSpawner), phantom_base::SeededRandom::new(1)).mailbox(),
            Map::new(),
            Box::new(NoObserver),
        )
        .unwrap();
        for (gid, bytes) in (2..).map(GroupId).zip(sizes) {
            let entry = NewEntry::batch([0; 16], &[], |ops| {
                ops.put_at(Keyspace::DATA, &gid.0.to_be_bytes(), 99, &vec![0; *bytes]);
            });
            let entries = &[Entry::shared(1, &entry.bytes)];
            engine
                .log()
                .push(&[Record::Append { stream: Stream(gid.0), first: 1, entries }])
                .unwrap();
            applier.add(gid, Mark::default());
            applier.submit(Committed { gid, first: LogIndex(1), last: LogIndex(1) });
        }
        applier
    }

    /// The position of each group after at most so many steps.
    fn positions_after(applier: &Applier, steps: usize) -> Vec<u64> {
        (0..steps).take_while(|_| applier.step()).for_each(drop);
        applier.state.lock().queues.values().map(|queue| queue.mark.index.0).collect()
    }

    #[test]
    fn small_entries_pass_the_large_ones_that_a_slow_replica_holds_back() {
        let engine = overloaded();
        let applier = applier_of(&engine, &[LARGE_BYTES, 1]);

        let throttled_ns = engine.stats().throttled_ns;
        assert_eq!(positions_after(&applier, 9), [0, 1]);
        assert_eq!(engine.stats().throttled_ns, throttled_ns);
        engine.run_jobs().unwrap();
        assert_eq!(positions_after(&applier, 9), [1, 1]);
    }

    #[test]
    fn a_small_entry_does_not_wait_for_the_large_ones_of_other_groups() {
        let applier = applier_of(&Arc::new(empty_engine()), &[LARGE_BYTES, LARGE_BYTES, 1]);
        assert_eq!(positions_after(&applier, 1), [0, 0, 1]);
        assert_eq!(positions_after(&applier, 1), [1, 0, 1]);
    }

    #[test]
    fn small_entries_do_not_starve_a_large_one() {
        let sizes = [vec![LARGE_BYTES], vec![1; 2 * PASSES_MAX]].concat();
        let applier = applier_of(&Arc::new(empty_engine()), &sizes);
        assert_eq!(positions_after(&applier, PASSES_MAX)[0], 0);
        assert_eq!(positions_after(&applier, 1)[0], 1);
    }
}
