//! The node's counters and histograms, for `/metrics` and the control plane.

use phantom_base::cbor::{self, named};
use phantom_base::{Histogram, Map, Nanos, SqlState};
use phantom_groups::write_queue::WriteQueue;
use phantom_lsm::Stats;
use phantom_raft::ElectionCause;

use super::NodeCore;
use crate::front::Counts;

const MS: Nanos = 1_000_000;
/// The names of each level's two numbers.
const LEVEL_NAMES: [[&str; 2]; 7] = [
    ["level_files_0", "level_bytes_0"],
    ["level_files_1", "level_bytes_1"],
    ["level_files_2", "level_bytes_2"],
    ["level_files_3", "level_bytes_3"],
    ["level_files_4", "level_bytes_4"],
    ["level_files_5", "level_bytes_5"],
    ["level_files_6", "level_bytes_6"],
];

fn engine_numbers(engine: &Stats, writes: &WriteQueue) -> Vec<(&'static str, u64)> {
    let mut numbers = vec![
        ("table_bytes", engine.table_bytes),
        ("memtable_bytes", engine.memtable_bytes),
        ("frozen_memtables", engine.frozen as u64),
        ("cache_bytes", engine.cache_bytes),
        ("cache_hits", engine.cache_hits),
        ("cache_misses", engine.cache_misses),
        ("prefetched_blocks", engine.prefetches),
        ("keys_read", engine.keys_read),
        ("flushes", engine.flushes),
        ("compactions", engine.compactions),
        ("table_bytes_written", engine.table_bytes_written),
        ("ingested_bytes", engine.ingested_bytes),
        ("log_bytes", engine.log_bytes),
        ("cut_bytes", engine.cut_bytes),
        ("stalls", engine.stalls),
        ("flushed_bytes", engine.flushed_bytes),
        ("throttled_ms", (engine.throttled_ns + writes.waits().throttled_ns) / MS),
        ("apply_throttled_ms", engine.throttled_ns / MS),
        ("writes_delayed", writes.waits().delayed),
        ("writes_waiting", writes.waiting() as u64),
        ("compaction_debt_bytes", engine.debt_bytes),
        ("level0_sublevels", engine.sublevels as u64),
        ("tables_set_aside", engine.tables_set_aside as u64),
        ("read_amplification", engine.read_amplification as u64),
        ("open_table_files", engine.open_tables),
        ("table_metadata_bytes", engine.metadata_bytes),
        ("table_metadata_reads", engine.metadata_reads),
    ];
    for (names, (files, bytes)) in LEVEL_NAMES.into_iter().zip(&engine.levels) {
        numbers.extend(names.into_iter().zip([*files as u64, *bytes]));
    }
    numbers
}

/// The node's counters and histograms at one moment. Most are never read, so their readers encode them.
#[derive(Clone, Debug)]
pub struct Metrics {
    numbers: Vec<(&'static str, u64)>,
    statements: Histogram,
    syncs: Histogram,
    errors: Map<SqlState, u64>,
}

impl Metrics {
    /// Counters and sizes as CBOR.
    pub fn stats(&self) -> Vec<u8> {
        named::encode(&named::Pairs(&self.numbers))
    }

    /// Histograms and error counts as CBOR: [statement latency, log sync latency, {SQLSTATE:
    /// errors}]. A latency is [[[bound in ns or null, count at or below it]..], sum in ns].
    pub fn distributions(&self) -> Vec<u8> {
        let encodable =
            |histogram: &Histogram| (histogram.buckets().collect::<Vec<_>>(), histogram.sum_ns());
        let errors: Map<_, _> =
            self.errors.iter().map(|(code, count)| (code.as_str(), count)).collect();
        cbor::encode((encodable(&self.statements), encodable(&self.syncs), errors))
    }
}

impl NodeCore {
    /// Counters and sizes as CBOR.
    pub fn stats(&self) -> Vec<u8> {
        self.metrics().stats()
    }

    /// Reads all counters and histograms.
    pub fn metrics(&self) -> Metrics {
        let engine = self.replication.engine().stats();
        let (requests, repeats) = self.leaders.counts();
        let mut fronts = self.front_counts();
        *fronts.get_mut("statement_repeats") += repeats;
        let queries = self.leaders.query_counts();
        *fronts.get_mut("worker_queries") += queries.on_workers;
        *fronts.get_mut("short_queries") += queries.short;
        *fronts.get_mut("kept_plan_queries") += queries.by_kept_plans;
        let by_lease =
            self.replication.barriers().by_lease + *fronts.get_mut("session_thread_reads");
        let (disk, elections) = (self.replication.disk(), self.replication.elections());
        let held_intents = self.front.commits.records().held_intents();
        let open_intents = self.leaders.horizon().pending_count().saturating_sub(held_intents);
        let (prepared, outcomes) = self.front.commits.records().counts();
        let incidents = self.replication.engine().incidents().counts();
        let numbers = [
            ("damaged_files_found", incidents.damaged_files),
            ("background_errors", incidents.failed_jobs),
            ("replayed_bytes", engine.replayed_bytes + self.replication.replayed_bytes()),
            ("disk_free_bytes", disk.free),
            ("disk_total_bytes", disk.total),
            ("disk_reserve_bytes", disk.reserve),
            ("disk_short", u64::from(disk.is_short())),
            ("elections_by_silence", elections.by(ElectionCause::Silence)),
            ("elections_by_support_withdrawn", elections.by(ElectionCause::SupportWithdrawn)),
            ("elections_by_handover", elections.by(ElectionCause::Handover)),
            ("elections_by_farewell", elections.by(ElectionCause::Resignation)),
            ("elections_by_alone", elections.by(ElectionCause::Alone)),
            ("support_withdrawn", self.replication.withdrawals()),
            ("heartbeat_ms", self.replication.network().heartbeat_ns() / MS),
            ("support_ms", self.replication.network().support_ns() / MS),
            ("barriers_by_lease", by_lease),
            ("barriers_by_round", self.replication.barriers().by_round),
            ("requests", requests as u64),
            ("open_intents", open_intents as u64),
            ("hold_age_ms", self.catalog.holds().age_ms(self.replication.hlc())),
            ("shard_deadlocks", self.leaders.deadlocks()),
            ("peer_requests", self.parts.requests()),
            ("prepared_parts", prepared as u64),
            ("commit_outcomes", outcomes as u64),
            ("sessions", self.directory.clients() as u64),
            ("session_threads", self.threads.len() as u64),
            ("contained_panics", phantom_base::panics::count()),
            ("uptime_ms", self.clock.monotonic_ns().saturating_sub(self.opened_at) / MS),
            ("clock_ms", self.replication.hlc().ms()),
            ("agreed_wall_ms", self.replication.wall_ms(self.replication.hlc())),
            ("clock_bound_ms", self.replication.uncertainty_ms()),
            ("wall_clock_ms", self.clock.wall_ns() / MS),
            ("descriptors_visited", phantom_catalog::descriptors_visited()),
            ("catalog_version", self.catalog.snapshot().version()),
        ];
        let test_counters =
            phantom_runtime::counting::allocations().map(|count| ("allocations", count));
        let storage = engine_numbers(&engine, self.leaders.writes());
        Metrics {
            numbers: [
                &storage[..],
                &numbers,
                &fronts.numbers,
                &self.resource_stats(),
                test_counters.as_slice(),
            ]
            .concat(),
            statements: fronts.tally.statements,
            syncs: self.replication.engine().log().syncs(),
            errors: fronts.tally.errors,
        }
    }

    fn front_counts(&self) -> Counts {
        let mut counts = Counts::of(&self.front);
        self.threads.add_counts(&mut counts);
        counts
    }

    /// How often the Raft state or the leader state of a group has been looked up or iterated over.
    pub fn group_visits(&self) -> u64 {
        self.replication.group_visits() + self.leaders.group_visits()
    }

    /// The counters of the memory, workers and disk that statements share.
    fn resource_stats(&self) -> [(&'static str, u64); 12] {
        let [admitted, queued, waits] = self.front.resources.heavy.counts();
        [
            ("sql_memory_bytes", self.memory.held() as u64),
            ("sql_memory_limit_bytes", self.memory.limit() as u64),
            ("sql_memory_refused", self.memory.refused()),
            ("heavy_statements_admitted", admitted),
            ("heavy_statements_queued", queued),
            ("heavy_statement_waits", waits),
            ("spill_bytes", self.disk.spills.held_bytes()),
            ("spill_bytes_written", self.disk.spills.written_bytes()),
            ("disk_pending_ms", self.disk.pending.oldest() / MS),
            ("bulk_unsynced_bytes", self.disk.pacer.unsynced_bytes()),
            ("bulk_pause_ms", self.disk.pacer.pause_ns() / MS),
            ("bulk_pauses", self.disk.pacer.pauses()),
        ]
    }
}
