//! `NodeCore`: a whole node as one object, without threads or sockets of its own.
//!
//! Only one thread calls it. `poll` drives all ready work and never blocks; bytes and commands are
//! fed in between polls. A turn runs replication, then the group leaders, then the front on
//! this thread, and repeats until nothing makes progress.
//!
//! - `commands`: input between two turns
//! - `groups`: commands that change replicas, and snapshots
//! - `integrity`: commands that find and repair damage
//! - `effects`: executes the effects of the gateway and the leaders
//! - `fronts`: messages to and from the fronts
//! - `threads`: the mailboxes of the session threads
//! - `barriers`: the core's own read barriers
//! - `cancels`: query cancellations between nodes
//! - `terminations`: waits for the end of another node's session
//! - `polls`: polls of the sessions of other nodes
//! - `collection`: garbage collection of old versions
//! - `departures`: planned transfers of leadership
//! - `pacing`: bulk writes yield to the log
//! - `replicas`: follower reads
//! - `counts`: metrics
//! - `status`: the status of the replicas
//! - `role_status`: the node's role status

mod barriers;
mod cancels;
mod close;
mod collection;
mod commands;
mod counts;
mod departures;
mod effects;
mod fronts;
mod groups;
mod integrity;
mod pacing;
mod replicas;
mod role_status;
mod session_polls;
mod spill;
mod status;
mod terminations;
mod threads;
mod unflushed;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use phantom_base::{Clock, Error, GroupId, Nanos, Random, SecureRandom, SeededRandom};
use phantom_distsql::ReferenceReads;
use phantom_gateway::Parts;
use phantom_groups::{Both, Observer, Replication};
use phantom_indexer::{Indexes, VectorIndexes};
use phantom_leader::admission::HeavyQueue;
use phantom_leader::catalog::Catalog;
use phantom_leader::commit_records::Records;
use phantom_leader::intent_records::RecordWatcher;
use phantom_leader::{Commits, Input, Shared, answers, intent_records};
use phantom_memory::{Account, QueryMemory};
use phantom_mvcc::Horizon;
use phantom_runtime::real::trim;
use phantom_runtime::{Mailbox, Pool, Runtime};
use phantom_session::{BuildWait, Directory};
use phantom_vfs::{Pending, Vfs, WatchedFs};

use self::barriers::{ASK_AGAIN_NS, BarrierPurpose, OwnBarriers};
use self::collection::Collection;
pub use self::counts::Metrics;
use self::fronts::Fronts;
use self::replicas::BarrierTimes;
pub use self::status::StatusBoard;
use crate::control::{CoreEvent, NodeSettings};
pub use crate::effects::Effects;
use crate::effects::{ROUNDS_MAX, WHOLE_TURN_NS};
use crate::front::{FrontState, Inbound, Outbound, ThreadFront};
use crate::leaders::Leaders;

/// The limit on the values that a query computes at once, and on the rows that it holds back.
const QUERY_VALUES_BYTES: usize = 256 << 20;
/// Freed statement memory is returned to the system only from this amount on, since that takes
/// milliseconds.
const TRIMMED_BYTES: usize = 64 << 20;
/// The resolution of a decided part waits for its group's next entry for this many lazy delays.
const RESOLVE_AFTER_DELAYS: u64 = 5;
/// The time budget of replication in one round of a turn.
const TURN_NS: Nanos = 2_000_000;

/// One node.
pub struct NodeCore {
    replication: Replication,
    leaders: Leaders,
    /// The front on this thread.
    front: FrontState,
    directory: Arc<Directory>,
    threads: threads::SessionThreads,
    /// The fronts of the session threads, until the caller takes them.
    thread_fronts: Vec<ThreadFront>,
    /// A buffer for the threads' messages.
    from_threads: Vec<(usize, Outbound)>,
    /// Sessions that wait for vector indexes.
    build_waits: Vec<BuildWait>,
    references: ReferenceReads,
    indexes: Indexes,
    vectors: VectorIndexes,
    index_files: integrity::IndexFiles,
    announcements: effects::Announcements,
    relay: effects::Relay,
    polls: session_polls::PeerPolls,
    parts: Parts,
    catalog: Catalog,
    runtime: Arc<Runtime>,
    clock: Arc<dyn Clock>,
    barriers: OwnBarriers,
    departures: Vec<departures::Departure>,
    current: BarrierTimes,
    collection: Collection,
    status: status::StatusWriter,
    /// Results of the control plane's commands that ran on a worker: token and CBOR.
    rendered: Mailbox<(u64, Vec<u8>)>,
    /// The memory account of all statements on this node.
    memory: Arc<Account>,
    disk: Disk,
    pending: Effects,
    /// The version of the catalog that was last hurried to the other replicas.
    hurried_catalog: u64,
    opened_at: Nanos,
}

/// The data directory's disk.
struct Disk {
    dir: PathBuf,
    /// The file system of the log and the tables, and its calls that have not returned.
    watched: Arc<dyn Vfs>,
    pending: Arc<Pending>,
    /// The file system of spills and derived indexes, whose slow calls do not count as a stall.
    unwatched: Arc<dyn Vfs>,
    spills: spill::SpillDirectory,
    pacer: Arc<pacing::Pacer>,
}

impl Disk {
    fn new(fs: Arc<dyn Vfs>, dir: &Path, clock: &Arc<dyn Clock>, runtime: &Runtime) -> Self {
        let pacer = pacing::Pacer::new(Arc::clone(clock), !runtime.is_inline());
        let watched = WatchedFs::new(Arc::clone(&fs), Arc::clone(clock));
        let (pending, unwatched) = (watched.pending(), pacer.wrap(fs));
        let spills = spill::SpillDirectory::new(Arc::clone(&unwatched), dir);
        Self {
            dir: dir.to_owned(),
            watched: pacer.wrap(Arc::new(watched)),
            pending,
            unwatched,
            spills,
            pacer,
        }
    }
}

/// The state that follows the applied batches.
struct AppliedState {
    catalog: Catalog,
    horizon: Arc<Horizon>,
    commits: Arc<Commits>,
    parts: Records,
    watcher: phantom_indexer::Watcher,
}

impl AppliedState {
    /// The state before any batch, and the observer that keeps it up to date.
    fn new() -> (Self, Box<dyn Observer>) {
        let (catalog, horizon, commits, watcher) = Default::default();
        let parts = Records::new(Arc::clone(&horizon));
        let state = Self { catalog, horizon, commits, parts, watcher };
        let records = RecordWatcher(Arc::clone(&state.horizon), Arc::clone(&state.commits));
        // Indexes note keys before readers see them. A part stays prepared until all others have seen its rows.
        let first = Both(Box::new(state.watcher.clone()), state.catalog.watcher());
        let last = Both(Box::new(records), Box::new(state.parts.clone()));
        (state, Box::new(Both(Box::new(first), Box::new(last))))
    }
}

fn replication_settings(
    settings: &NodeSettings,
    observer: Box<dyn Observer>,
) -> phantom_groups::Settings {
    phantom_groups::Settings {
        memory_bytes: settings.memory_bytes,
        ingest_bytes: settings.intents_from_bytes / 8,
        cores: settings.cores,
        log_bytes_max: settings.log_bytes_max,
        open_tables_max: settings.open_tables_max,
        lazy_ns: settings.lazy_ns,
        small_part_bytes_max: settings.small_part_bytes_max,
        limits: phantom_raft::Limits::of(settings.network),
        observer,
        ..phantom_groups::Settings::default()
    }
}

impl NodeCore {
    /// Opens a formed directory. Secrets derive from `random`, so it must be unpredictable.
    ///
    /// # Errors
    /// `55000` if it was never formed, `55006` if a process has it open, `XX001` if it is damaged.
    pub fn open(
        fs: Arc<dyn Vfs>,
        dir: &Path,
        settings: &NodeSettings,
        runtime: Arc<Runtime>,
        clock: Arc<dyn Clock>,
        mut random: Box<dyn Random>,
    ) -> Result<Self, Error> {
        let (disk, opened_at) = (Disk::new(fs, dir, &clock, &runtime), clock.monotonic_ns());
        let (AppliedState { catalog, horizon, commits, parts, watcher: written }, observer) =
            AppliedState::new();
        let elections = Box::new(SeededRandom::new(random.next_u64()));
        let group_settings = replication_settings(settings, observer);
        let (workers, time) = (Arc::clone(&runtime), Arc::clone(&clock));
        let files = Arc::clone(&disk.watched);
        let mut replication =
            Replication::open(files, dir, group_settings, workers, time, elections)
                .map_err(|error| to_client_error(&error))?;
        let node = replication.node();
        let engine = Arc::clone(replication.engine());
        catalog.place(groups::placement(&replication));
        catalog.load(&engine, |group| replication.voters(group) == [node])?;
        intent_records::begin(&replication, &horizon, &commits, &parts)?;
        let collection = Collection::new(settings.keep_versions_ns, &replication, &horizon);
        let spills = Box::new(disk.spills.clone());
        let memory = Account::with_spill_files(settings.sql_memory_bytes, Some(spills));
        let query_memory = QueryMemory::new(QUERY_VALUES_BYTES, Arc::clone(&memory));

        let mut shared = Shared::new(node, engine, catalog.clone(), horizon, query_memory.clone());
        shared.commits = commits;
        shared.records = parts;
        shared.random = SecureRandom::seeded_from(&mut *random);
        shared.intents_from_bytes = settings.intents_from_bytes;
        shared.pieces_from_bytes = settings.pieces_from_bytes;
        shared.resolve_after_ns = RESOLVE_AFTER_DELAYS * settings.lazy_ns;
        shared.announces_commits = settings.announces_commits;
        shared.clock = Some(Arc::clone(&clock));
        shared.indexes = written;
        shared.heavy = Some(HeavyQueue::new(&runtime, Arc::clone(&memory), Arc::clone(&clock)));
        let index_resources = shared.index_resources(Arc::clone(&disk.unwatched), &runtime, &clock);
        let (vectors, indexes) =
            (VectorIndexes::new(index_resources.clone(), dir), Indexes::new(index_resources, dir));
        let Fronts { directory, own, threads, of_threads } =
            Fronts::new(settings, (&mut replication, &catalog), &mut shared, (&runtime, &clock))?;
        Ok(Self {
            leaders: Leaders::new(shared, runtime.mailbox()),
            parts: Parts::new(query_memory.share()),
            front: own,
            directory,
            threads,
            thread_fronts: of_threads,
            from_threads: Vec::new(),
            build_waits: Vec::new(),
            references: ReferenceReads::default(),
            indexes,
            vectors,
            index_files: integrity::IndexFiles::new(),
            announcements: effects::Announcements::new(&runtime),
            relay: effects::Relay::default(),
            polls: session_polls::PeerPolls::default(),
            rendered: runtime.mailbox(),
            collection,
            status: status::StatusWriter::default(),
            replication,
            catalog,
            runtime,
            clock,
            barriers: OwnBarriers::new(),
            departures: Vec::new(),
            current: BarrierTimes::new(),
            memory,
            disk,
            pending: Effects::default(),
            hurried_catalog: 0,
            opened_at,
        })
    }

    /// Drives everything that is ready.
    ///
    /// # Errors
    /// A fatal error, such as a failed sync or corruption. The caller must end the process.
    pub fn poll(&mut self) -> Result<Effects, Error> {
        let now = self.clock.monotonic_ns();
        self.look_for_holds(now);
        let (moved, mut sleep_ns) = self.turn()?;
        if self.collection.is_due(now) {
            self.collect(now);
            // A collection may have given replication new work.
            sleep_ns = sleep_ns.min(self.replication.sleep_ns());
        }
        self.disk.pacer.set_log_sync(self.replication.recent_sync_ns());
        if self.memory.has_fallen_by(TRIMMED_BYTES) {
            self.runtime.submit(Pool::Sql, Box::new(trim));
        }
        let mut effects = Effects { moved, sleep_ns, ..std::mem::take(&mut self.pending) };
        self.front().report(&mut effects);
        // Statements may have queued more output since replication's turn.
        effects.out = self.replication.outgoing();
        if self.catalog.take_new_ranges() {
            effects.events.push(CoreEvent::ShardsAllocated.encode());
        }
        Ok(effects)
    }

    /// Runs one turn; returns whether it made progress, and how long the node may sleep.
    fn turn(&mut self) -> Result<(bool, Nanos), Error> {
        let start = self.clock.monotonic_ns();
        let mut moved = false;
        for _ in 0..ROUNDS_MAX {
            let effects =
                self.replication.turn(TURN_NS).map_err(|error| to_client_error(&error))?;
            let mut has_moved = effects.moved;
            self.follow_replicas();
            self.on_snapshot_replies(effects.snapshots);
            for event in effects.events {
                match &event {
                    phantom_raft::Event::ElectionDue(groups) => {
                        self.pending.elections.extend(groups);
                    }
                    event => self.pending.events.push(CoreEvent::of_raft(event).encode()),
                }
                self.status.note(&event);
                self.on_event(&event);
                self.perform_effects(start);
            }
            let clock = effects.clock.into_iter().map(|event| CoreEvent::of_clock(event).encode());
            self.pending.events.extend(clock);
            if let Some(disk) = effects.disk {
                self.pending.events.push(CoreEvent::of_disk(&disk).encode());
            }
            for received in effects.received {
                self.receive(received);
            }
            for barrier in effects.barriers {
                if OwnBarriers::owns(barrier.token) {
                    self.barriers.answered(&barrier);
                    self.report_barriers();
                } else {
                    self.barrier_ended(barrier.gid, barrier.token, barrier.outcome);
                }
                self.perform_effects(start);
            }
            for done in effects.done {
                self.proposal_ended(&done);
                self.perform_effects(start);
            }
            has_moved |= self.take_worker_results();
            let (now, went_on, wake) = self.run_leaders_and_front();
            has_moved |= went_on;
            moved |= has_moved;
            let (node, state) =
                ((&mut self.replication, &self.clock), (has_moved, self.front.is_standby));
            let wake = wake.into_iter().chain(self.threads.post(node, state, now)).min();
            // Statements may just have given replication new work.
            let sleep_ns = self.replication.sleep_ns();
            if sleep_ns > 0 && !self.has_more() && !self.runtime.has_rung() {
                let wake_ns = wake.map_or(Nanos::MAX, |wake| wake.saturating_sub(now));
                return Ok((moved, sleep_ns.min(wake_ns)));
            }
            if now >= start + WHOLE_TURN_NS {
                break;
            }
        }
        // More is ready; others have their turn first.
        Ok((moved, 0))
    }

    /// Whether a layer above replication has work ready.
    fn has_more(&self) -> bool {
        self.leaders.has_effects() || self.front.has_work()
    }

    /// Runs the leaders and the front on this thread. Returns the time, whether they made
    /// progress, and their next deadline.
    fn run_leaders_and_front(&mut self) -> (Nanos, bool, Option<Nanos>) {
        // Advance the timers, and perform the effects that are due.
        let now = self.clock.monotonic_ns();
        self.front().send(now, phantom_gateway::Input::Time);
        self.leaders.look_at_time(&mut self.replication, now);
        self.poll_admissions(now);
        self.poll_shard_work(now);
        let mut moved = self.perform_effects(now);

        // Run the sessions, and send their output.
        moved |= self.take_from_threads(now);
        moved |= self.front().run_sessions(now);
        self.empty_outbox(now);
        self.send_notifications(now);
        session_polls::report(self, now);
        self.barriers.ask_again(&mut self.replication, now);
        self.report_barriers();

        // The sessions may have caused further effects.
        moved |= self.perform_effects(now);
        self.poll_shard_work(now);
        self.report_shard_work(now);
        let mut searches = Vec::new();
        self.indexes.poll(&self.replication, now, &mut searches);
        self.pending.rows.extend(searches.into_iter().map(|(token, result)| match result {
            Ok(hits) => (token, answers::encode_bytes(&hits)),
            Err(error) => (token, answers::encode_failed(&error)),
        }));
        moved |= self.poll_vectors(now);
        self.hurry_catalog();
        let pause_ends = self.poll_departures(now);

        // Flush, and find the earliest deadline.
        let parts_wait = self.flush();
        // A link drains its share of a large message quickly.
        let pause = if self.parts.has_large() { ASK_AGAIN_NS / 20 } else { ASK_AGAIN_NS };
        let retry = (parts_wait || self.barriers.has_waiting()).then_some(now + pause);
        let wake = [
            self.front.next_deadline(),
            self.leaders.next_deadline(),
            self.front.resources.heavy.next_deadline(),
            self.references.next_deadline(),
            self.indexes.next_deadline(),
            pause_ends,
            retry,
        ];
        (now, moved, wake.into_iter().flatten().min())
    }

    /// Maintains the vector indexes, and answers the sessions that wait for one. Returns whether any was answered.
    fn poll_vectors(&mut self, now: Nanos) -> bool {
        self.vectors.poll(&self.replication, now, !self.build_waits.is_empty());
        let is_built =
            |wait: &mut BuildWait| wait.indexes.iter().all(|index| self.vectors.is_built(*index));
        let built: Vec<_> = self.build_waits.extract_if(.., is_built).collect();
        let has_any = !built.is_empty();
        for wait in built {
            self.send_to_front(now, wait.session, Inbound::Built(wait));
        }
        has_any
    }

    fn ask_catalog_barrier(&mut self, now: Nanos, purpose: BarrierPurpose) {
        self.ask_barrier(self.catalog.group(), now, purpose);
    }

    fn ask_barrier(&mut self, group: GroupId, now: Nanos, purpose: BarrierPurpose) {
        self.barriers.ask(&mut self.replication, group, now, purpose);
        self.report_barriers();
    }

    fn report_barriers(&mut self) {
        while let Some((purpose, result)) = self.barriers.next_ended() {
            match purpose {
                BarrierPurpose::Control(token) => {
                    let outcome = match result {
                        Ok(()) => answers::encode_ok(true),
                        Err(error) => answers::encode_failed(&error),
                    };
                    self.pending.rows.push((token, outcome));
                }
                BarrierPurpose::Holds => self.collection.holds_are_current(result.is_ok()),
                BarrierPurpose::Search(token, group) => {
                    self.hurry_prepared_parts(group);
                    self.indexes.barrier_ended(token, result);
                }
                BarrierPurpose::Catalog(wait) => {
                    // The statement may show the leaders of shards.
                    self.threads.outdate_view();
                    let (session, outcome) = (wait.session, Box::new((wait, result)));
                    self.send_to_front(
                        self.clock.monotonic_ns(),
                        session,
                        Inbound::CatalogIsNew(outcome),
                    );
                }
                BarrierPurpose::Replica(group, request, asked) => {
                    self.replica_is_current((group, request, asked), result.is_ok());
                }
                BarrierPurpose::Request(group, request) => {
                    let input = Input::CatalogIsNew(request, result);
                    self.leaders.step(&mut self.replication, group, input);
                }
            }
        }
    }

    /// Steps down in all groups, syncs the log and stops the workers. Waits at most `patience` for
    /// both; a hung call or a long job then ends with the process.
    ///
    /// # Errors
    /// `40003` if the last sync fails, `58030` if it times out. Acknowledged writes are durable
    /// either way.
    pub fn close(mut self, patience: Duration) -> Result<(), Error> {
        self.replication.stop().map_err(|error| to_client_error(&error))?;
        let Self { replication, runtime, .. } = self;
        close::sync_and_stop(patience, &runtime, move || {
            replication.close().map_err(|error| to_client_error(&error))
        })
    }
}

#[track_caller]
fn to_client_error(error: &phantom_groups::Error) -> Error {
    Error::new(error.sqlstate(), error.to_string())
}
