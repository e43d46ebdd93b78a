//! Short reads that a session thread answers by itself, under the lease of a leader on its node.
//!
//! The leader keeps a `Gate` (`phantom_base::read_gate`) by these rules, each of which has a mutant:
//!
//! - The gate opens only once the leader is ready, and so has restored its prepared parts. It stays
//!   open for less than the lease lasts.
//! - It closes before another node can learn of a step-down or of a change of members.
//! - A commit raises its keys before it is proposed, and lowers them once it is applied. A prepared
//!   part keeps them raised until it is resolved.
//! - It also raises the prefixes of their relations, on which scans depend.
//! - A commit of intents or of a schema change raises all keys of the group.
//!
//! A read that the gate does not admit goes to the leader, whose next barrier renews the gate. So
//! does a read that fails or needs the disk: only the leader reports errors and uses workers.

use phantom_base::panics::contain;
use phantom_base::read_gate::{Gate, KeyTable, Raised, Version};
use phantom_base::sync::{Arc, Ordering};
use phantom_base::{Clock, GroupId, Map, SecureRandom, Term, Timestamp, mark, mutant};
use phantom_catalog::Table;
use phantom_executor::{FragmentInput, StoredRow};
use phantom_lsm::{Cached, Engine};
use phantom_memory::{Meter, QueryMemory};
use phantom_mvcc::key::{RelationId, set_of_group};
use phantom_mvcc::{Horizon, Overlay, Reader, Row, View};
use phantom_statement::Planned;
use phantom_types::{Batch, Datum, EvalContext, VolatileState};

use super::leased_storage::LeasedStorage;
use super::rows::INLINE_BYTES_MAX;
use super::steps::short::{self, QueryCounts};
use super::storage::storage_key_of;
use super::transactions::repeated_reads::RepeatedReads;
use super::work::{Call, Fragment, Work};
use super::{GroupLeader, Shared};
use crate::catalog::Catalog;

/// The slots for the keys of commits in flight. A thousand such keys send one read in 16 to a leader.
pub const KEY_SLOTS: usize = 1 << 14;
/// Only every so many reads are counted, so that threads seldom write to a gate. It is prime, because clients often
/// visit shards in turn.
const READS_PER_COUNT: u64 = super::samples::REQUESTS_PER_SAMPLE;

impl GroupLeader {
    /// The gate, if this node has session threads and leads the group in `term`, ready for reads.
    pub fn read_gate(&self, term: Term) -> Option<&Arc<Gate>> {
        self.read_gate.as_ref().filter(|_| self.is_ready && self.term == Some(term))
    }

    /// Sends the reads of session threads to this leader, until the gate is opened again.
    pub fn close_read_gate(&self) {
        self.read_gate.iter().for_each(|gate| gate.close());
    }

    /// Raises the keys of a commit: marks them as in flight, so that session threads do not read them until
    /// the result is dropped. `covers_group` raises all keys of the group.
    pub(super) fn raise_keys<'k>(
        &self,
        keys: impl Iterator<Item = &'k Vec<u8>>,
        covers_group: bool,
    ) -> Option<Raised> {
        let mut last_prefix = None;
        let with_prefix = |key: &'k Vec<u8>| {
            let prefix = RelationId::parse(key).map(|(_, rest)| &key[..key.len() - rest.len()]);
            let is_new = std::mem::replace(&mut last_prefix, prefix) != prefix;
            prefix.filter(|_| is_new).into_iter().chain([key.as_slice()])
        };
        Some(self.read_gate.as_ref()?.raise(keys.flat_map(with_prefix), covers_group))
    }
}

/// The node's hybrid clock, on a session thread.
pub trait ReadClock {
    /// The newest timestamp that the node has issued or seen.
    fn last(&self) -> Timestamp;
    /// The current time; `None` while the clock cannot be trusted.
    fn present(&self) -> Option<Timestamp>;
    /// The agreed wall time in Unix milliseconds, given the cluster's time.
    fn wall_ms(&self, cluster_time: Timestamp) -> u64;
}

/// One session thread's access to the rows of the groups that its node leads.
pub struct LeaseReads {
    keys: Arc<KeyTable>,
    gates: Map<GroupId, Arc<Gate>>,
    engine: Arc<Engine>,
    horizon: Arc<Horizon>,
    catalog: Catalog,
    clock: Option<Arc<dyn Clock>>,
    random: SecureRandom,
    snapshot: Option<Snapshot>,
    reads: u64,
    samples: super::HashSamples,
    memory_bytes: usize,
    unwritten: Arc<Overlay>,
    /// How its queries have run.
    pub queries: QueryCounts,
}

/// The result of a read.
pub struct LeaseResult {
    /// The returned rows.
    pub batches: Vec<Batch>,
    /// Their number.
    pub count: u64,
    /// The rows that a query has scanned.
    pub rows_read: u64,
}

/// The rows as of one moment. Reads share it, so that they seldom take the node's locks.
struct Snapshot {
    version: Version,
    at: Timestamp,
    /// A reader for each table that was found current, by group, OID and version.
    readers: Vec<((GroupId, u32, u32), Reader)>,
}

impl LeaseReads {
    /// Starts without gates; `None` on a node without session threads.
    pub fn new(leaders: &mut Shared) -> Option<Self> {
        Some(Self {
            keys: leaders.keys_in_flight.clone()?,
            gates: Map::new(),
            engine: Arc::clone(&leaders.engine),
            horizon: Arc::clone(&leaders.horizon),
            catalog: leaders.catalog.clone(),
            clock: leaders.clock.clone(),
            random: SecureRandom::seeded_from(&mut leaders.random),
            snapshot: None,
            reads: 0,
            samples: leaders.samples.clone(),
            unwritten: Arc::default(),
            memory_bytes: leaders.memory.bytes,
            queries: QueryCounts::default(),
        })
    }

    /// Takes the gate of a group's leader, in place of any earlier one.
    pub fn add_gate(&mut self, group: GroupId, gate: Arc<Gate>) {
        self.gates.insert(group, gate);
    }

    /// Drops the snapshot. Keeping it is safe, but it holds back collection and serves ever fewer keys.
    pub fn release(&mut self) {
        self.snapshot = None;
    }

    /// The newest row under a storage key, if that is known without the leader and without the disk. `now`
    /// must be from after the read's arrival. All rows that are found between two calls of `release` belong
    /// to one snapshot.
    pub fn get(
        &mut self,
        (group, table): (GroupId, &Table),
        key: &[u8],
        (hlc, now): (&dyn ReadClock, Timestamp),
    ) -> Cached<Option<Row>> {
        let reader = self.reader((group, table), key, (hlc, now));
        reader.and_then(|reader| reader.get_cached(key).ok()).unwrap_or(Cached::Miss)
    }

    fn reader(
        &mut self,
        (group, table): (GroupId, &Table),
        key: &[u8],
        (hlc, now): (&dyn ReadClock, Timestamp),
    ) -> Option<&Reader> {
        let gate = self.gates.get(&group)?;
        let Snapshot { version, at, readers } = self.snapshot.get_or_insert_with(|| {
            // The clock has passed all commits that were lowered up to the version.
            let version = self.keys.version();
            Snapshot { version, at: hlc.last(), readers: Vec::new() }
        });
        if !self.keys.is_current(key, *version) || !gate.admits(now, *version) {
            mark!("a_gate_refuses_a_read");
            return None;
        }
        self.reads += 1;
        if self.reads.is_multiple_of(READS_PER_COUNT) {
            gate.reads.fetch_add(READS_PER_COUNT, Ordering::Relaxed);
            self.samples
                .add(table, RelationId::parse(key).and_then(|(_, key)| table.bits_of_key(key)));
        }
        let name = (group, table.oid, table.version);
        let cached_position = readers.iter().position(|(reader_name, _)| *reader_name == name);
        if let Some(position) = cached_position {
            return Some(&readers[position].1);
        }
        let stored =
            self.catalog.schema_version(set_of_group(group), table.oid, &Overlay::default());
        if stored != Some(table.version) && !mutant!("gate_read_of_a_former_schema") {
            return None;
        }
        let of_intents =
            if mutant!("gate_read_sees_open_intents") { GroupId::SYSTEM } else { group };
        let register = || self.horizon.read(of_intents, *at, &Arc::default());
        let reader = Reader::registered_after(Arc::clone(&self.engine), register)?;
        // The schema and the intents were read after the first check.
        gate.admits(now, *version).then(|| readers.push((name, reader)))?;
        readers.last().map(|(_, reader)| reader)
    }

    /// The rows of a request if it is a plain read that needs no leader.
    pub fn answer(&mut self, fragment: &mut Fragment, hlc: &dyn ReadClock) -> Option<LeaseResult> {
        let is_plain = fragment.is_autocommit() && fragment.session_locks.is_none();
        let Work::Query(query) = &mut fragment.work else { return None };
        let Call::Local { planned, parameters } = &query.call else { return None };
        if !is_plain || planned.takes_locks() || !planned.sequences.is_empty() {
            return None;
        }
        let now = hlc.present()?;
        if self.gates.get(&fragment.group)?.until() == Timestamp::MIN {
            return None;
        }
        let eval = &mut query.eval;
        eval.volatile_state = VolatileState::seeded_from(&mut self.random)
            .with_cluster_time(hlc.wall_ms(now))
            .with_clock(self.clock.clone());
        if !query.is_point {
            let at = (fragment.group, (hlc, now));
            let answer = self.run_short(at, planned, parameters, eval, &mut query.needs_worker);
            return answer.filter(|_| self.is_unmarked(fragment.group, &query.repeated_reads));
        }
        let meter = std::mem::replace(&mut eval.meter, Meter::brief());
        let answer = self.evaluate((fragment.group, (hlc, now)), planned, parameters, eval);
        let is_whole = !eval.meter.ran_out() && eval.volatile_state.side_effects().is_empty();
        eval.meter = meter;
        answer
            .filter(|_| is_whole && self.is_unmarked(fragment.group, &query.repeated_reads))
            .inspect(|_| mark!("a_front_reads_under_a_lease"))
    }

    /// Whether cached rows of the snapshot that a query has just read show no mark that would fail it.
    fn is_unmarked(&self, group: GroupId, reads: &RepeatedReads) -> bool {
        let mut readers = self.snapshot.iter().flat_map(|snapshot| &snapshot.readers);
        reads.is_empty()
            || readers.find(|((reader_group, ..), _)| *reader_group == group).is_some_and(
                |(_, reader)| reads.pass_cached(group, &View::new(reader.clone(), &self.unwritten)),
            )
    }

    fn evaluate(
        &mut self,
        (group, time): (GroupId, (&dyn ReadClock, Timestamp)),
        planned: &Planned,
        parameters: &[Datum],
        eval: &EvalContext,
    ) -> Option<LeaseResult> {
        let point = planned.point.as_ref().filter(|plan| !plan.watches_locks)?;
        let [table] = planned.tables.as_slice() else { return None };
        let run = point.run(parameters, eval);
        let touched = contain("computation of keys", || run.touches(&[], false)).ok()?;
        let (set, mut size_bytes) = (set_of_group(group).to_be_bytes(), 0);
        let mut found = Vec::with_capacity(touched.keys().len());
        for (key_table, key, _) in point.places(&touched) {
            let key = Some(storage_key_of(key_table, key)).filter(|key| key.starts_with(&set))?;
            let Cached::Hit(row) = self.get((group, table), &key, time) else { return None };
            size_bytes += row.as_ref().map_or(0, |row| row.bytes().len());
            if size_bytes > INLINE_BYTES_MAX {
                return None;
            }
            found.push(
                row.map(|row| StoredRow { bytes: row.bytes().to_vec(), version: row.version }),
            );
        }
        // Without keys nothing has checked the lease or the schema.
        if found.is_empty() {
            return None;
        }
        let effect = contain("point plan", || run.effect(&touched, &found)).ok()?;
        Some(LeaseResult { batches: vec![effect.rows], count: effect.count, rows_read: 0 })
    }

    /// Runs a query that is not by key, if it is short and no commit in flight touches its keys or scanned relations.
    /// Sets `needs_worker` if an attempt of the leader would end in the same way.
    fn run_short(
        &mut self,
        (group, time): (GroupId, (&dyn ReadClock, Timestamp)),
        planned: &Planned,
        parameters: &Arc<[Datum]>,
        eval: &EvalContext,
        needs_worker: &mut bool,
    ) -> Option<LeaseResult> {
        let set = set_of_group(group);
        let is_here = |table: &Arc<Table>| table.sets().contains(&set) && !table.has_global_index();
        if !short::is_promising(planned, parameters) || !planned.tables.iter().all(is_here) {
            return None;
        }

        // Check the lease and each table's schema. All readers then show the same rows of current keys.
        let mut reader = None;
        for table in &planned.tables {
            reader = Some(self.reader((group, table), &[], time)?.clone());
        }
        let view = View::new(reader?, &self.unwritten);
        let storage = LeasedStorage::new(set, view, &self.keys, self.snapshot.as_ref()?.version);

        let input = FragmentInput {
            query: Arc::clone(&planned.query),
            tables: planned.tables.clone(),
            parameters: Arc::clone(parameters),
            eval: eval.clone(),
            hidden_keys: Vec::new(),
            memory: QueryMemory::alone(self.memory_bytes),
            defers: false,
            clock: None,
            known: Vec::new(),
        };
        let result = short::attempt(planned, input, &storage, &self.catalog, &self.unwritten);
        if result.is_none() && !storage.has_refused() {
            planned.short_runs.note_attempt(false);
            *needs_worker = true;
        }
        let result = result.filter(|result| result.finished.side_effects.is_empty())?;
        mark!("a_front_runs_a_short_query");
        planned.short_runs.note_attempt(true);
        self.queries.add_short(&result);
        Some(LeaseResult {
            batches: result.batches,
            count: result.finished.count,
            rows_read: result.rows_read,
        })
    }
}
