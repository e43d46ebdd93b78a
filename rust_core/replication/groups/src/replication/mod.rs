//! Replication of one node: all its groups over one log, one engine and one clock.
//!
//! `Replication` only connects its parts. `phantom_raft` decides what is logged, sent and applied;
//! the log makes it durable; the apply worker writes committed entries to `phantom_lsm`; and the
//! clock timestamps frames and stays monotonic across restarts. The layers above use it as follows:
//!
//! - Call `form` once per directory, then `open`, then `poll` repeatedly: when the runtime's
//!   `wakefd` is readable, after `feed` or a command, and after `Effects::sleep_ns` at the latest.
//!   `poll` never waits for the disk. An error from it ends the process, because a failed sync is
//!   never retried.
//! - `propose` an entry where this node leads. Its token returns in `Effects::done`, as `Committed`
//!   only once the entry is applied here.
//! - Request a `barrier` in any group, on any node. A leader with a lease answers at once;
//!   otherwise the token returns in `Effects::barriers` once this node has applied enough.
//! - `Effects::out` lists streams with bytes for `take_out`. A peer's bytes go into `feed`, which
//!   may consume fewer than it is given. Report every link with `connected` and `disconnected`.
//! - `send` carries requests, replies and control messages, which arrive in the peer's
//!   `Effects::received`. Links keep order, and lose messages only by breaking.
//! - `Settings::observer` receives every applied batch. Batches flushed before a restart are not
//!   repeated: read their state from the engine between `open` and the first `poll`.
//! - Output for which nobody waits is delayed briefly (`lazy`). Call `hurry` before waiting for it.
//! - Delay new writes according to `write_pressure`, so that applying them need not wait.
//! - On a full disk (`free_space`), proposals are refused and leadership is transferred.
//! - Replicas are made, changed and dropped by the commands in `groups`, and brought up to date by
//!   those in `snapshots`. Those in `repair` replace damaged ones.
//! - `tick_hlc` issues timestamps. `None` means that the clock's bound is not durable yet: retry
//!   after `poll`.
//!
//! Invariants:
//!
//! - No entry above the engine's durable position is released.
//! - After a restart, votes, acknowledgements and reads wait until the clock has passed its stored
//!   bound.
//! - No frame carries a timestamp above the durable bound; heartbeats and their answers can be sent
//!   without one.
//! - A read-index round gets its timestamp before its frames get theirs.

mod ceiling;
mod clock;
mod commands;
mod drive;
mod error;
mod formation;
mod free_space;
mod frontiers;
mod groups;
mod lazy;
mod log_view;
mod peers;
mod pressure;
mod repair;
mod restore;
mod routes;
mod shared;
mod snapshots;
mod survivor;
mod syncs;
mod workers;

use std::path::Path;
use std::sync::Arc;

use phantom_base::bytes::Reader;
use phantom_base::{Clock, GroupId, Lsn, Map, Nanos, NodeId, Random, Set, Timestamp};
use phantom_log::{Level, Log, Record};
use phantom_lsm::{Engine, EngineOptions};
use phantom_raft::{
    BarrierAnswer, Done, Event, GroupStatus, Identity, Limits, Machine, Network, Token,
};
use phantom_runtime::{Mailbox, Runtime};
use phantom_vfs::Vfs;

pub use clock::{ClockEvent, SharedClock};
pub use error::{Error, Refused, Result};
pub use formation::{Formation, FormedMember, form, form_with_peers};
pub use free_space::DiskReport;
pub use groups::stored::records_span;
pub use lazy::LAZY_NS;
pub use peers::{Peer, Peers, Received, Traffic, require_features};
pub use repair::{Repair, groups_in, is_replaceable, purged_groups};
pub use restore::{RestoredRow, Restorer};
pub use routes::{Route, Routes};
pub use shared::SharedMark;
pub use snapshots::{Progress, SnapshotReply, SnapshotRequest};
pub use survivor::{SurvivingReplica, Survivor};
pub use workers::apply::{Applied, Both, Mark, NoObserver, Observer, Replaced};

use ceiling::Ceiling;
use clock::{NodeClock, read_support};
use formation::{node_slot, read_bound, read_formation, renew_formation};
use free_space::SpaceWatch;
use frontiers::Frontiers;
use groups::stored::{self, Dropped, StoredReplicas};
use lazy::Lazy;
use peers::{Features, read_features};
use pressure::Pressures;
use snapshots::Snapshots;
use snapshots::worker::Worker;
use syncs::SyncWatch;
use workers::apply::{Applier, Report};
use workers::{EngineWorker, LogWorker};

use crate::entry::NewEntry;
use crate::link::{Link, SMALL_PART_BYTES_MAX};

/// The settings with which replication is opened.
pub struct Settings {
    /// The cluster that the directory must belong to; `None` takes any.
    pub cluster: Option<u64>,
    /// Durations and bounds of Raft.
    pub limits: Limits,
    /// All memory of the engine, in bytes.
    pub memory_bytes: usize,
    /// Size of a memtable in bytes; 0 follows from `memory_bytes`.
    pub memtable_bytes: usize,
    /// The size of a full table file in bytes. The base level holds four times as much.
    pub table_bytes: u64,
    /// The most table files that the engine keeps open.
    pub open_tables_max: usize,
    /// The size in bytes from which intents and the rows of snapshots are written straight to tables.
    pub ingest_bytes: usize,
    /// Size of a log segment in bytes, a multiple of 32 KiB.
    pub segment_bytes: u32,
    /// The log size in bytes beyond which entries are released even though a member lacks them.
    pub log_bytes_max: u64,
    /// The free space in bytes below which writes are refused; `None` means 2% of the disk, from
    /// 256 MiB to 4 GiB.
    pub disk_reserve: Option<u64>,
    /// A group's entries are released in batches of this many, or when that frees a segment,
    /// because each release costs a log record.
    pub release_entries: u64,
    /// The limit in bytes of each send queue, and of received messages that were not taken yet.
    pub queue_bytes_max: usize,
    /// The size of a snapshot's chunks in bytes.
    pub chunk_bytes: usize,
    /// The number of cores, which determines the number of flush and compaction workers.
    pub cores: usize,
    /// The longest delay of output for which nobody waits.
    pub lazy_ns: Nanos,
    /// A larger part of a request or reply takes the bulk stream.
    pub small_part_bytes_max: usize,
    /// Receives every applied batch.
    pub observer: Box<dyn Observer>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            cluster: None,
            limits: Limits::default(),
            memory_bytes: 256 << 20,
            memtable_bytes: 0,
            table_bytes: 16 << 20,
            open_tables_max: 128,
            ingest_bytes: 256 << 10,
            segment_bytes: 4 << 20,
            log_bytes_max: 1 << 30,
            disk_reserve: None,
            release_entries: 1_024,
            queue_bytes_max: 32 << 20,
            chunk_bytes: 512 << 10,
            cores: 2,
            lazy_ns: LAZY_NS,
            small_part_bytes_max: SMALL_PART_BYTES_MAX,
            observer: Box::new(NoObserver),
        }
    }
}

/// The output of `poll`.
#[derive(Debug, Default)]
pub struct Effects {
    /// Peers and streams with bytes for `take_out`.
    pub out: Vec<(NodeId, u8)>,
    /// Proposals that ended; a committed one is applied.
    pub done: Vec<Done>,
    /// Barriers that ended.
    pub barriers: Vec<BarrierAnswer>,
    /// Requests, replies and control messages of peers, in order per link.
    pub received: Vec<Received>,
    /// Snapshot commands that ended. An error here is not fatal.
    pub snapshots: Vec<(Token, Result<SnapshotReply>)>,
    /// Raft events.
    pub events: Vec<Event>,
    /// The disk's state, if its free space level changed.
    pub disk: Option<DiskReport>,
    /// Clock events.
    pub clock: Vec<ClockEvent>,
    /// Whether anything was done.
    pub moved: bool,
    /// The longest time to wait before calling `poll` again; 0 while there is more to do.
    pub sleep_ns: Nanos,
}

impl Effects {
    fn has_any(&self) -> bool {
        let Self { done, barriers, received, snapshots, events, disk, clock, .. } = self;
        let has_reports =
            disk.is_some() || !(events.is_empty() && clock.is_empty() && snapshots.is_empty());
        has_reports || !(done.is_empty() && barriers.is_empty() && received.is_empty())
    }
}

/// A group's state, with the running hash of the applied entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Term, leader, indexes, members.
    pub group: GroupStatus,
    /// The applied index and the hash of the entries up to it. Replicas at the same index have the same hash.
    pub mark: Mark,
    /// How much of a snapshot this replica has installed.
    pub installed: Progress,
    /// How much of their snapshots other nodes were sent from here.
    pub sent: Vec<(NodeId, Progress)>,
}

/// A node's replicas. One per node, used by one thread.
pub struct Replication {
    formation: Formation,
    peers: Peers,
    incarnation: u32,
    runtime: Arc<Runtime>,
    clock: Arc<dyn Clock>,
    engine: Arc<Engine>,
    log: Arc<Log>,
    machine: Machine,
    node_clock: NodeClock,
    ceiling: Ceiling,
    frontiers: Frontiers,
    links: Map<NodeId, Link>,
    small_part_bytes_max: usize,
    lazy: Lazy,
    traffic: Traffic,
    features: Features,
    barriers: Barriers,
    applier: Arc<Applier>,
    engine_worker: Arc<EngineWorker>,
    /// Only a waker: the durable position is read from the log itself.
    log_moved: Mailbox<()>,
    reports: Mailbox<Report>,
    /// The mark of each readable replica: how far it has applied its log.
    marks: Map<GroupId, Mark>,
    /// The marks that other threads follow.
    shared_marks: Map<GroupId, Arc<SharedMark>>,
    /// The floor of each readable replica: the oldest timestamp at which it may be read.
    floors: Map<GroupId, Timestamp>,
    /// The groups for `take_replaced`.
    replaced: Set<GroupId>,
    /// See `Repair::quarantine`.
    quarantined: Set<GroupId>,
    dropped: Dropped,
    snapshots: Snapshots,
    routes: Routes,
    pending: Effects,
    received_bytes: usize,
    log_bytes_max: u64,
    release_entries: u64,
    /// The log address that must be durable before segments can be reclaimed.
    reclaim_at: Option<Lsn>,
    queue_bytes_max: usize,
    next_release: Nanos,
    /// When each connected peer is due its next clock report.
    reports_due: Map<NodeId, Nanos>,
    /// The interval between clock reports.
    report_every: Nanos,
    syncs: SyncWatch,
    pressures: Pressures,
    /// Bytes of entries that this start applies again: tables did not hold them.
    replayed_bytes: u64,
    space_watch: SpaceWatch,
    /// The last turn ran out of its time budget.
    has_more: bool,
    /// Why the node must end.
    failed: Option<Error>,
}

impl Replication {
    /// Opens a formed directory: replays the log, durably increments the incarnation and starts the
    /// workers. `random` spreads election timeouts.
    pub fn open(
        fs: Arc<dyn Vfs>,
        dir: &Path,
        mut settings: Settings,
        runtime: Arc<Runtime>,
        clock: Arc<dyn Clock>,
        random: Box<dyn Random>,
    ) -> Result<Self> {
        let engine = open_engine(Arc::clone(&fs), dir, &settings, &runtime, &clock)?;
        let watch = SpaceWatch::open(fs, settings.disk_reserve, &runtime)?;
        let log = Arc::clone(engine.log());
        let formation = own_formation(&log, settings.cluster)?;
        let incarnation = increment_incarnation(&log)?;
        let mut node_clock = NodeClock::restore(read_bound(&log)?, &*clock);
        node_clock.set_network(settings.limits.network);

        let identity = Identity { node: formation.node, incarnation };
        let noop = NewEntry::noop().bytes;
        let support = read_support(&log)?;
        let features = read_features(&log)?;
        let mut machine = Machine::new(identity, settings.limits, &support, noop, random);
        let StoredReplicas { marks, floors, dropped, unpurged, replayed_bytes } =
            stored::restore(&mut machine, &engine, formation.node, clock.monotonic_ns())?;

        let (log_moved, reports) = (runtime.mailbox(), runtime.mailbox());
        let observer = std::mem::replace(&mut settings.observer, Box::new(NoObserver));
        let applier = Applier::new(engine.clone(), reports.clone(), marks.clone(), observer)?;
        let peers = Peers::read(&log, &formation)?;
        let ceiling = Ceiling::read(&log)?;
        let frontiers = Frontiers::read(&log)?;

        // Nothing may fail from here on, since only `drop` stops the services.
        runtime.serve("log", 1, Arc::new(LogWorker::new(Arc::clone(&log), log_moved.clone())));
        let workers = start_workers(&runtime, &settings, &engine, applier, &reports);

        let mut opened = Self {
            peers,
            ceiling,
            frontiers,
            formation,
            incarnation,
            runtime,
            clock,
            engine,
            log,
            machine,
            node_clock,
            links: Map::new(),
            small_part_bytes_max: settings.small_part_bytes_max,
            lazy: Lazy::new(settings.lazy_ns),
            traffic: Traffic::default(),
            features,
            barriers: Barriers::default(),
            applier: workers.applier,
            engine_worker: workers.engine,
            log_moved,
            reports,
            marks,
            shared_marks: Map::new(),
            floors,
            replaced: Set::new(),
            quarantined: Set::new(),
            dropped,
            snapshots: workers.snapshots,
            routes: Routes::default(),
            pending: Effects::default(),
            received_bytes: 0,
            log_bytes_max: settings.log_bytes_max,
            release_entries: settings.release_entries,
            reclaim_at: None,
            queue_bytes_max: settings.queue_bytes_max,
            next_release: 0,
            reports_due: Map::new(),
            // Even on a WAN, because clock estimates loosen with age.
            report_every: Network::Lan.heartbeat_ns(),
            syncs: SyncWatch::default(),
            pressures: Pressures::default(),
            replayed_bytes,
            space_watch: watch,
            has_more: false,
            failed: None,
        };
        opened.resume(&unpurged);
        Ok(opened)
    }

    /// Acts on the stored state, once everything is open.
    fn resume(&mut self, unpurged: &[GroupId]) {
        self.add_links();
        self.follow_voters();
        self.sideline();
        self.replaced.extend(self.machine.groups());
        for gid in unpurged {
            self.clear(*gid, None);
        }
        if self.disk().is_short() {
            self.space_changed();
        }
    }
}

/// How many compactions run at once. With two, a long one does not keep level 0 waiting.
fn compactions_max(settings: &Settings) -> usize {
    (settings.cores / 2).clamp(2, 4)
}

/// The workers that write to the engine.
struct Workers {
    applier: Arc<Applier>,
    engine: Arc<EngineWorker>,
    snapshots: Snapshots,
}

/// Starts the workers that write to the engine.
fn start_workers(
    runtime: &Runtime,
    settings: &Settings,
    engine: &Arc<Engine>,
    applier: Applier,
    reports: &Mailbox<Report>,
) -> Workers {
    let applier = Arc::new(applier);
    let engine_worker = Arc::new(EngineWorker::new(Arc::clone(engine)));
    runtime.serve("apply", 1, Arc::clone(&applier) as _);
    // One thread is always free for a flush.
    let engine_threads = 1 + compactions_max(settings);
    runtime.serve("flush", engine_threads, Arc::clone(&engine_worker) as _);
    let storage = (Arc::clone(engine), Arc::clone(&engine_worker));
    let worker = Worker::new(storage, Arc::clone(&applier), reports.clone(), settings.chunk_bytes);
    let worker = Arc::new(worker);
    runtime.serve("snapshots", 1, Arc::clone(&worker) as _);
    Workers { applier, engine: engine_worker, snapshots: Snapshots::new(worker) }
}

/// Opens the engine of a formed directory; never creates a database.
fn open_engine(
    fs: Arc<dyn Vfs>,
    dir: &Path,
    settings: &Settings,
    runtime: &Runtime,
    clock: &Arc<dyn Clock>,
) -> Result<Arc<Engine>> {
    let names = fs.list(dir).map_err(|_| Error::NotFormed)?;
    if !names.iter().any(|name| name == "CURRENT") {
        return Err(Error::NotFormed);
    }
    let mut options = EngineOptions::new([0; 16], Arc::clone(clock));
    // Each apply replaces its group's mark, and a commit record lives for milliseconds.
    options.deferred = vec![phantom_lsm::Keyspace::APPLIED, phantom_lsm::Keyspace::PREPARED];
    options.filter_prefix = Some(phantom_mvcc::key::filter_prefix);
    options.has_sections = true;
    options.memory_bytes = settings.memory_bytes;
    options.memtable_bytes = settings.memtable_bytes;
    options.table_bytes = settings.table_bytes;
    options.level_bytes = 4 * settings.table_bytes;
    options.ingest_bytes = settings.ingest_bytes;
    options.segment_bytes = settings.segment_bytes;
    options.disk_reserve = settings.disk_reserve;
    options.compactions_max = compactions_max(settings);
    if runtime.is_inline() {
        // One thread does everything: waiting for a flush would wait for itself.
        options.stall_max = std::time::Duration::ZERO;
    } else {
        // One thread applies the entries of all groups, so it must not run compactions.
        options.writers_work = false;
        options.open_tables_max = settings.open_tables_max;
    }
    let engine = Engine::open(fs, dir, options)?;
    repair::verify_irreplaceable(&engine)?;
    Ok(Arc::new(engine))
}

/// How many read barriers were asked for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Barriers {
    /// Opened at once, by a lease.
    pub by_lease: u64,
    /// Needed a round, or a request to the leader.
    pub by_round: u64,
}

/// Reads and checks the directory's formation, upgrading it to this release's version.
fn own_formation(log: &Log, cluster: Option<u64>) -> Result<Formation> {
    let formation = read_formation(log)?;
    if let Some(expected) = cluster.filter(|cluster| *cluster != formation.cluster) {
        return Err(Error::ForeignDirectory { expected, found: formation.cluster });
    }
    renew_formation(log, &formation)?;
    Ok(formation)
}

/// Counts this start, durably.
fn increment_incarnation(log: &Log) -> Result<u32> {
    let before = match log.node_state(node_slot::INCARNATION) {
        Some(bytes) => {
            Reader::new(&bytes).u32().map_err(|_| Error::Damaged("invalid start count".into()))?
        }
        None => 0,
    };
    let incarnation = before + 1;
    let bytes = incarnation.to_le_bytes();
    let end = log.push(&[Record::Node { slot: node_slot::INCARNATION, bytes: &bytes }])?;
    // No statement has an outcome yet that could be unknown.
    log.commit(end, Level::Durable).map_err(|error| match error {
        phantom_log::Error::UnknownOutcome { cause } => phantom_log::Error::Poisoned { cause },
        other => other,
    })?;
    Ok(incarnation)
}
