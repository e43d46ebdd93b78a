//! The search indexes of this node's replicas: one for each shard of a table with a search mapping.
//!
//! This module only schedules. `phantom_index` keeps an index equal to its rows and searches it, on workers. An index
//! is refreshed when a search needs that, and otherwise once a second.
//!
//! ```text
//! watcher  notes written keys as batches are applied     searches  requests of the control plane, points in time
//! vectors  the `hnsw` indexes, which are scheduled on their own
//! ```

mod predicate;
mod searches;
mod vectors;
mod watcher;

use std::path::{Path, PathBuf};

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Clock, Map, Nanos, Result, Set};
use phantom_catalog::{Table, Term, layout_of};
use phantom_groups::Replication;
use phantom_index::derived::{
    Checksums, Files, Findings, Generation, Index, Replacement, remove_files_except,
};
use phantom_index::search::{Documents, TextBody};
use phantom_lsm::Incidents;
use phantom_mvcc::key::{RelationId, group_of_set};
use phantom_mvcc::{Horizon, Reader};
use phantom_runtime::{Mailbox, Pool, Runtime};
use phantom_vfs::Vfs;

pub use self::predicate::formula_context;
use self::searches::{Searches, WaitingSearch};
pub use self::vectors::VectorIndexes;
pub use self::watcher::Watcher;

/// The folder of the segment files, in the data directory.
const FOLDER: &str = "indexes";
/// The interval between checks of all indexes.
const LOOK_EVERY_NS: Nanos = 200_000_000;
/// The time between two refreshes that no search has asked for.
const REFRESH_EVERY_NS: Nanos = 1_000_000_000;
/// A merge that has failed, as on a full disk, is not tried again for this long.
const RETRY_NS: Nanos = 30_000_000_000;

/// The result of a job. A job identifies its index by an `Arc`, so closing the index ends the job.
enum JobResult {
    Refresh(Arc<RelationId>, Reader, Result<Generation<TextBody>>),
    Maintenance(Arc<RelationId>, Result<Replacement<TextBody>>),
    Search(u64, Result<Vec<u8>>),
    /// A search has met a damaged segment, and waits for the next generation.
    SearchAgain(u64, Box<WaitingSearch>),
}

/// Group, table, is ready, documents, deleted documents, segments, bytes and bad documents.
pub type IndexStatus = (u64, u32, bool, usize, usize, usize, usize, u64);

/// The result of an audit, once it has ended.
pub type AuditState = Option<Result<Findings>>;

/// A table, and the format of its indexes.
type IndexedTable = (Arc<Table>, Arc<Documents>);

/// The index of one shard.
struct OpenIndex {
    relation: Arc<RelationId>,
    table: Arc<Table>,
    format: Arc<Documents>,
    index: Index<TextBody>,
    next_refresh: Nanos,
    next_maintenance: Nanos,
    /// The number of refreshes in a row that have failed.
    failures: u32,
}

/// The table descriptors that this node has applied.
pub trait AppliedCatalog: Send + Sync {
    /// The newest snapshot, across all databases.
    fn snapshot(&self) -> Arc<phantom_catalog::CatalogSnapshot>;

    /// The version of that snapshot.
    fn version(&self) -> u64;

    /// The version of a table's descriptor in one of its shards; `None` if the table is not there.
    fn committed_schema_version(&self, set: u32, table: u32) -> Option<u32>;
}

/// The resources of the node that indexes use.
#[derive(Clone)]
pub struct IndexResources {
    /// The disk.
    pub fs: Arc<dyn Vfs>,
    /// Keeps the versions that jobs read.
    pub horizon: Arc<Horizon>,
    /// The applied catalog.
    pub catalog: Arc<dyn AppliedCatalog>,
    /// The workers.
    pub runtime: Arc<Runtime>,
    /// The clock of deadlines.
    pub clock: Arc<dyn Clock>,
    /// The observer that was given to replication.
    pub watcher: Watcher,
    /// Receives damaged files and failed jobs.
    pub incidents: Arc<Incidents>,
}

impl IndexResources {
    fn files(&self, dir: &Path, relation: RelationId) -> Files {
        Files::new(Arc::clone(&self.fs), dir, relation, Arc::clone(&self.incidents))
    }

    /// Has a worker remove the files of all indexes but these.
    fn sweep(&self, dir: &Path, kept: Set<RelationId>) {
        let fs = Arc::clone(&self.fs);
        let incidents = Arc::clone(&self.incidents);
        let dir = dir.to_owned();
        self.runtime.submit(
            Pool::Index,
            Box::new(move || remove_files_except(&*fs, &dir, &kept, &incidents)),
        );
    }
}

/// All indexes of a node.
pub struct Indexes {
    node: IndexResources,
    dir: PathBuf,
    open: Map<RelationId, OpenIndex>,
    /// The tables with a valid mapping by OID, as of a version of the catalog.
    tables: (u64, Map<u32, IndexedTable>),
    searches: Searches,
    done: Mailbox<JobResult>,
    next_look: Nanos,
    /// Whether files of indexes that no longer exist may be left.
    needs_sweep: bool,
}

fn format_of(table: &Table) -> Option<Result<Documents>> {
    let mapping = table.search_mapping.as_deref().filter(|_| table.is_distributed())?;
    Some(Documents::new(mapping, layout_of(table)))
}

impl Indexes {
    /// Creates the state with no open index. `dir` is the data directory.
    pub fn new(node: IndexResources, dir: &Path) -> Self {
        let needs_sweep =
            node.fs.list(dir).is_ok_and(|names| names.iter().any(|name| name == FOLDER));
        Self {
            done: node.runtime.mailbox(),
            node,
            dir: dir.join(FOLDER),
            open: Map::new(),
            tables: (0, Map::new()),
            searches: Searches::default(),
            next_look: 0,
            needs_sweep,
        }
    }

    /// Takes the workers' results and starts the jobs that are due. Searches that have ended are
    /// appended to `ended`.
    ///
    /// Only searches set a timer: replication polls a few times a second anyway.
    pub fn poll(
        &mut self,
        replication: &Replication,
        now: Nanos,
        ended: &mut Vec<(u64, Result<Vec<u8>>)>,
    ) {
        for done in self.done.take() {
            self.on_done(done, replication, now);
        }
        if now >= self.next_look {
            self.next_look = now + LOOK_EVERY_NS;
            self.follow_catalog(replication);
            self.searches.drop_expired_pins(now);
            for relation in self.open.keys().copied().collect::<Vec<_>>() {
                self.look_at(relation, replication, now);
            }
        }
        self.advance_searches(replication, now);
        ended.extend(self.searches.take_ended());
    }

    /// Opens and closes indexes to match the catalog and the local replicas.
    fn follow_catalog(&mut self, replication: &Replication) {
        let catalog = self.node.catalog.snapshot();
        if self.tables.0 != catalog.version() {
            let before = std::mem::take(&mut self.tables.1);
            let tables = catalog.tables_with(Term::NotLocal).filter_map(|table| {
                let unchanged =
                    before.get(&table.oid).filter(|(former, _)| former.version == table.version);
                let format = unchanged
                    .map(|indexed| indexed.1.clone())
                    .or_else(|| format_of(table)?.ok().map(Arc::new));
                Some((table.oid, (Arc::clone(table), format?)))
            });
            self.tables = (catalog.version(), tables.collect());
        }

        // Close the indexes whose table, mapping or local replica is gone.
        let (tables, watcher, count) = (&self.tables.1, &self.node.watcher, self.open.len());
        self.open.retain(|relation, open| {
            let same = tables.get(&open.table.oid).filter(|(table, format)| {
                table.storage_id == relation.number && format.extends(&open.format)
            });
            let is_here = watcher.is_watched(*relation)
                && replication.is_readable(group_of_set(relation.set));
            match same.filter(|_| is_here) {
                Some(newest) => (open.table, open.format) = newest.clone(),
                None => watcher.unwatch(*relation),
            }
            same.is_some() && is_here
        });
        self.needs_sweep |= self.open.len() < count;

        // Open an index for each readable shard that lacks one.
        for (table, format) in tables.values() {
            for set in table.sets().filter(|set| replication.is_readable(group_of_set(*set))) {
                let relation = RelationId { set, number: table.storage_id };
                self.open.entry(relation).or_insert_with(|| {
                    let applied = self.node.horizon.newest_applied(group_of_set(set));
                    let notes = watcher.watch(relation, applied.unwrap_or_default());
                    let files = self.node.files(&self.dir, relation);
                    let (table, format, index) =
                        (table.clone(), format.clone(), Index::new(files, notes));
                    OpenIndex {
                        relation: Arc::new(relation),
                        table,
                        format,
                        index,
                        next_refresh: 0,
                        next_maintenance: 0,
                        failures: 0,
                    }
                });
            }
        }

        // Delete the files of closed indexes in the background.
        if std::mem::take(&mut self.needs_sweep) {
            self.node.sweep(&self.dir, self.open.keys().copied().collect());
        }
    }

    /// A reader at the newest timestamp that an index of this relation can have.
    fn reader(&self, relation: RelationId, replication: &Replication) -> Reader {
        let reading = self.node.horizon.read_settled(group_of_set(relation.set));
        Reader::new(Arc::clone(replication.engine()), reading)
    }

    fn look_at(&mut self, relation: RelationId, replication: &Replication, now: Nanos) {
        let reader = self.reader(relation, replication);
        let Some(open) = self.open.get(&relation) else { return };
        if !open.index.wants_refresh(reader.visibility()) {
            if open.index.current(reader.visibility()).is_some() {
                self.maintain(relation, &reader, replication, now);
            }
        } else if now >= open.next_refresh || open.failures == 0 && open.index.is_refresh_urgent() {
            self.refresh(relation, reader, now);
        }
    }

    /// Starts a refresh, unless the shard has a newer mapping than this node's catalog.
    fn refresh(&mut self, relation: RelationId, reader: Reader, now: Nanos) {
        let Some(open) = self.open.get_mut(&relation) else { return };
        let in_shard = self.node.catalog.committed_schema_version(relation.set, open.table.oid);
        if in_shard > Some(open.table.version) {
            return;
        }
        open.next_refresh = now + REFRESH_EVERY_NS;
        let aborted = self.node.horizon.aborted(group_of_set(relation.set));
        let mut job = open.index.refresh(Arc::clone(&open.format), reader, &aborted);
        // A comparison of all rows may take long, so it runs on the index pool. Other refreshes use the SQL
        // pool, so that merges do not hold them up.
        let pool = if job.is_scan() { Pool::Index } else { Pool::Sql };
        let (index, done) = (Arc::downgrade(&open.relation), self.done.clone());
        self.node.runtime.submit_turns_to(
            pool,
            Box::new(move || {
                let Some(index) = index.upgrade() else { return false };
                let Some(result) = contain("index build", || job.step()).transpose() else {
                    return true;
                };
                done.post(JobResult::Refresh(index, job.reader().clone(), result));
                false
            }),
        );
    }

    /// Starts an audit or a merge if one is due. `reader` sees the rows of the newest generation.
    fn maintain(
        &mut self,
        relation: RelationId,
        reader: &Reader,
        replication: &Replication,
        now: Nanos,
    ) {
        let Some(open) = self.open.get_mut(&relation) else { return };
        if let Some(mut audit) = open.index.begin_audit(&open.format, reader) {
            self.node.runtime.submit_turns_to(Pool::Index, Box::new(move || audit.step()));
        }
        if now < open.next_maintenance || replication.disk().is_short() {
            return;
        }
        let Some(mut job) = open.index.maintain(&open.format, reader, now) else { return };
        let (index, done) = (Arc::downgrade(&open.relation), self.done.clone());
        self.node.runtime.submit_turns_to(
            Pool::Index,
            Box::new(move || {
                let Some(index) = index.upgrade() else { return false };
                let Some(result) = contain("index build", || job.step()).transpose() else {
                    return true;
                };
                done.post(JobResult::Maintenance(index, result));
                false
            }),
        );
    }

    /// The index that a job has worked for, unless it was closed meanwhile.
    fn index_of(&mut self, job: &Arc<RelationId>) -> Option<&mut OpenIndex> {
        let open = self.open.get_mut(job).filter(|open| Arc::ptr_eq(&open.relation, job));
        self.needs_sweep |= open.is_none();
        open.filter(|_| self.node.watcher.is_watched(**job))
    }

    /// The relations that have an open index.
    pub fn relations(&self) -> impl Iterator<Item = RelationId> {
        self.open.keys().copied()
    }

    /// Calls `Index::poll_audit`; `None` if the relation has no index here.
    pub fn poll_audit(&mut self, relation: RelationId, is_new: bool) -> Option<AuditState> {
        Some(self.open.get_mut(&relation)?.index.poll_audit(is_new))
    }

    /// The checksums of all segments.
    pub fn checksums(&self) -> impl Iterator<Item = &Arc<Checksums>> {
        self.open
            .values()
            .filter_map(|open| open.index.generation())
            .flat_map(|generation| generation.checksums())
    }

    fn on_done(&mut self, done: JobResult, replication: &Replication, now: Nanos) {
        if let JobResult::Refresh(.., Err(error)) | JobResult::Maintenance(_, Err(error)) = &done {
            self.node.incidents.report_failure("build of a search index", error);
        }
        match done {
            JobResult::SearchAgain(token, waiting) => self.searches.wait(token, *waiting),
            JobResult::Search(token, result) => self.searches.end(token, result),
            JobResult::Refresh(relation, reader, result) => {
                let Some(open) = self.index_of(&relation) else { return };
                let error = result.as_ref().err().cloned();
                open.index.finish_refresh(result.ok(), now);
                open.failures = error.as_ref().map_or(0, |_| open.failures.saturating_add(1));
                if let Some(error) = error {
                    // The next refresh scans all rows, and may fail at the same one.
                    open.next_refresh =
                        now + RETRY_NS.min(REFRESH_EVERY_NS << open.failures.min(8));
                    return self.searches.fail_all(*relation, &error);
                }
                self.start_searches(*relation, &reader, now);
                self.maintain(*relation, &reader, replication, now);
            }
            JobResult::Maintenance(relation, result) => {
                let Some(open) = self.index_of(&relation) else { return };
                open.next_maintenance = if result.is_ok() { now } else { now + RETRY_NS };
                open.index.finish_maintenance(result.ok());
                self.look_at(*relation, replication, now);
            }
        }
    }

    /// The state of all indexes, one for each shard.
    pub fn status(&mut self, replication: &Replication) -> Vec<IndexStatus> {
        self.follow_catalog(replication);
        let rows = self.open.iter().map(|(relation, open)| {
            let generation = open.index.generation();
            let parts = generation.map_or(&[][..], |generation| &generation.parts);
            let live: usize =
                parts.iter().map(phantom_index::derived::LiveSegment::live_count).sum();
            let segments = parts.iter().map(|part| &part.segment);
            let deleted = segments.clone().map(|segment| segment.row_count()).sum::<usize>() - live;
            let bytes: usize = segments.clone().map(|segment| segment.size_bytes()).sum();
            let bad: u64 = segments.map(|segment| segment.body().bad_documents()).sum();
            let group = group_of_set(relation.set).0;
            (group, open.table.oid, generation.is_some(), live, deleted, parts.len(), bytes, bad)
        });
        rows.collect()
    }
}
