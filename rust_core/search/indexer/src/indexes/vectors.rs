//! The `hnsw` indexes of this node's replicas: one for each shard of each such index.
//!
//! This module schedules refreshes and merges, and publishes each generation for statements. A statement never waits
//! for an index: it adds the keys that differ between its snapshot and the generation, or else reads the table.

use std::path::{Path, PathBuf};

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Map, Nanos, Result};
use phantom_catalog::{Table, Term, layout_of};
use phantom_executor::{Neighbours, VectorSearch};
use phantom_groups::Replication;
use phantom_index::derived::{
    Checksums, Format, Generation, Index, LiveSegment, Notes, Replacement,
};
use phantom_index::vectors::{Build, Options, Query, VectorBody, Vectors};
use phantom_lsm::Visibility;
use phantom_mvcc::key::{RelationId, group_of_set};
use phantom_mvcc::{Reader, View};
use phantom_runtime::{Mailbox, Pool, Runtime};

use super::predicate::StoredPredicate;
use super::{AuditState, IndexResources, LOOK_EVERY_NS, RETRY_NS};

/// The folder of the segment files, in the data directory.
const FOLDER: &str = "vectors";
/// A statement with more changed keys than this reads the table.
const CHANGED_MAX: usize = 16_384;
/// SQL workers help to build a graph with at least this many vectors.
const HELPED_VECTORS_MIN: usize = 8_192;

/// The relation of a table's shard, and the storage id of an index of it.
type IndexId = (RelationId, u32);

/// A generation that statements can search.
pub(crate) struct Published {
    generation: Arc<Generation<VectorBody>>,
    visibility: Visibility,
    options: Options,
}

impl Published {
    pub(crate) fn nearest(
        &self,
        notes: &Notes,
        (relation, view): (RelationId, &View),
        search: VectorSearch<'_>,
    ) -> Option<Neighbours> {
        let query = Query::new(&self.options, search.vector)?;
        let mut changed =
            notes.between(&self.visibility, view.stored().visibility(), CHANGED_MAX)?;
        let written = view.written(&relation.prefix(), &relation.end());
        changed.extend(written.filter_map(|key| Some(RelationId::parse(key)?.1.to_vec())));
        changed.sort_unstable();
        changed.dedup();
        let nearest = || Ok(query.nearest(&self.generation, search.count, search.among));
        // The statement reads the table while a damaged segment is built again.
        let mut ranked = self.generation.verified(contain("search", nearest)).ok()?;
        let has_more = ranked.len() == search.count;
        ranked.retain(|(_, key)| changed.binary_search(key).is_err());
        let rows = self.generation.parts.iter().map(LiveSegment::live_count).sum();
        Some(Neighbours { ranked, changed, has_more, rows })
    }
}

/// The result of a job. A job identifies its index by an `Arc`, so closing the index ends the job.
#[expect(clippy::large_enum_variant, reason = "a job returns one, and none is stored")]
enum JobResult {
    Refresh(Arc<IndexId>, Reader, Result<Generation<VectorBody>>),
    Maintenance(Arc<IndexId>, Result<Replacement<VectorBody>>),
}

/// The index of one shard.
struct OpenIndex {
    id: Arc<IndexId>,
    table: Arc<Table>,
    format: Arc<Vectors>,
    index: Index<VectorBody>,
    /// The intents that its generation does not see.
    hidden: Arc<[u64]>,
    /// Whether a refresh is running.
    is_refreshing: bool,
    next_refresh: Nanos,
    next_maintenance: Nanos,
    /// The most merges that its first build still takes; `None` before its first generation.
    merges_left: Option<usize>,
    is_built: bool,
}

/// All vector indexes of a node.
pub struct VectorIndexes {
    node: IndexResources,
    dir: PathBuf,
    open: Map<IndexId, OpenIndex>,
    /// The tables with such indexes, as of a version of the catalog.
    tables: (u64, Vec<Arc<Table>>),
    done: Mailbox<JobResult>,
    next_look: Nanos,
    /// Whether files of indexes that no longer exist may be left.
    needs_sweep: bool,
}

fn format_of(
    table: &Arc<Table>,
    index: &phantom_catalog::Index,
    node: &IndexResources,
) -> Option<Vectors> {
    let (hnsw, attnum) = (index.method.hnsw()?, index.columns().next()?);
    let options = Options {
        column: usize::from(attnum).checked_sub(1)?,
        dimensions: table.column(attnum)?.typmod.try_into().ok()?,
        conversion: hnsw.is_converted.then_some(hnsw.ty),
        metric: hnsw.metric,
        links: hnsw.links().into(),
        build_candidates: hnsw.build_candidates().into(),
    };
    let format = Vectors::new(options, layout_of(table));
    if index.condition.is_none() {
        return Some(format);
    }
    let predicate = StoredPredicate::new(node.catalog.snapshot(), Arc::clone(table), index.oid);
    Some(format.with_predicate(Box::new(predicate)))
}

/// Lends half of the SQL workers to a large build. Its steps take turns with those of queries.
fn help(runtime: &Runtime, build: &Arc<Build>) {
    for _ in (0..runtime.sql_workers() / 2).filter(|_| build.vector_count() >= HELPED_VECTORS_MIN) {
        let build = Arc::downgrade(build);
        runtime.submit_turns(Box::new(move || {
            let Some(build) = build.upgrade() else { return false };
            contain("index build", || Ok(build.step())).inspect_err(|_| build.fail()) == Ok(true)
        }));
    }
}

impl VectorIndexes {
    /// Creates the state with no open index. `dir` is the data directory.
    pub fn new(node: IndexResources, dir: &Path) -> Self {
        let needs_sweep =
            node.fs.list(dir).is_ok_and(|names| names.iter().any(|name| name == FOLDER));
        let (done, dir) = (node.runtime.mailbox(), dir.join(FOLDER));
        Self {
            node,
            dir,
            open: Map::new(),
            tables: (0, Vec::new()),
            done,
            next_look: 0,
            needs_sweep,
        }
    }

    /// Takes the workers' results and starts the jobs that are due. With `is_awaited`, a new
    /// catalog is followed at once.
    pub fn poll(&mut self, replication: &Replication, now: Nanos, is_awaited: bool) {
        for done in self.done.take() {
            self.on_done(done, replication, now);
        }
        if now >= self.next_look || is_awaited && self.tables.0 != self.node.catalog.version() {
            self.next_look = now + LOOK_EVERY_NS;
            self.follow_catalog(replication);
            for id in self.open.keys().copied().collect::<Vec<_>>() {
                self.look_at(id, replication, now);
            }
        }
    }

    /// Whether the first build of an index has ended, or failed, in all replicas of this node.
    pub fn is_built(&self, storage_id: u32) -> bool {
        self.open.iter().all(|(id, open)| id.1 != storage_id || open.is_built)
    }

    /// Opens and closes indexes to match the catalog and the local replicas.
    fn follow_catalog(&mut self, replication: &Replication) {
        let IndexResources { catalog, watcher, .. } = &self.node;
        if self.tables.0 != catalog.version() {
            let catalog = catalog.snapshot();
            self.tables =
                (catalog.version(), catalog.tables_with(Term::VectorIndex).cloned().collect());
        }

        // Keep an open index, unless its options have changed or it is no longer watched.
        let mut before = std::mem::take(&mut self.open);
        for table in &self.tables.1 {
            for index in table.indexes.iter().filter(|index| index.method.hnsw().is_some()) {
                for set in table.sets().filter(|set| replication.is_readable(group_of_set(*set))) {
                    let id = (RelationId { set, number: table.storage_id }, index.storage_id);
                    let mut existing = before.remove(&id).filter(|_| watcher.watches_vectors(id));
                    if existing.as_ref().is_none_or(|open| open.table.version != table.version) {
                        let Some(format) = format_of(table, index, &self.node).map(Arc::new) else {
                            continue;
                        };
                        existing = Some(
                            match existing.filter(|open| open.format.options() == format.options())
                            {
                                Some(open) => {
                                    OpenIndex { table: Arc::clone(table), format, ..open }
                                }
                                None => self.opened(id, table, format),
                            },
                        );
                    }
                    self.open.extend(existing.map(|open| (id, open)));
                }
            }
        }

        // Close the remaining ones, and remove their files on a worker.
        for id in before.keys() {
            watcher.unwatch_vectors(*id);
        }
        if std::mem::take(&mut self.needs_sweep) || !before.is_empty() {
            let named = |(table, number): &IndexId| RelationId { set: table.set, number: *number };
            self.node.sweep(&self.dir, self.open.keys().map(named).collect());
        }
    }

    fn opened(&self, id: IndexId, table: &Arc<Table>, format: Arc<Vectors>) -> OpenIndex {
        let applied = self.node.horizon.newest_applied(group_of_set(id.0.set));
        let notes = self.node.watcher.watch_vectors(id, applied.unwrap_or_default());
        let files = self.node.files(&self.dir, id.0).numbered(id.1);
        OpenIndex {
            id: Arc::new(id),
            table: Arc::clone(table),
            format,
            index: Index::new(files, notes),
            hidden: Arc::default(),
            is_refreshing: false,
            next_refresh: 0,
            next_maintenance: 0,
            merges_left: None,
            is_built: false,
        }
    }

    fn look_at(&mut self, id: IndexId, replication: &Replication, now: Nanos) {
        let Some(open) = self.open.get(&id).filter(|open| !open.is_refreshing) else { return };
        let reading = self.node.horizon.read_settled(group_of_set(id.0.set));
        let reader = Reader::new(Arc::clone(replication.engine()), reading);
        // Statements compare their hidden intents with the generation's, so those must not stay behind either.
        if open.index.wants_refresh(reader.visibility())
            || open.hidden != reader.visibility().hidden
        {
            self.refresh(id, reader, now);
        } else {
            self.maintain(id, &reader, replication, now);
        }
    }

    /// Starts a refresh, unless the shard's rows may have columns that this node's catalog lacks.
    fn refresh(&mut self, id: IndexId, reader: Reader, now: Nanos) {
        let Some(open) = self.open.get_mut(&id).filter(|open| now >= open.next_refresh) else {
            return;
        };
        let in_shard = self.node.catalog.committed_schema_version(id.0.set, open.table.oid);
        if in_shard > Some(open.table.version) {
            return;
        }
        open.is_refreshing = true;
        let aborted = self.node.horizon.aborted(group_of_set(id.0.set));
        let mut job = open.index.refresh(Arc::clone(&open.format), reader, &aborted);
        let pool = if job.is_scan() { Pool::Index } else { Pool::Sql };
        let (index, done) = (Arc::downgrade(&open.id), self.done.clone());
        let step = move || {
            let Some(index) = index.upgrade() else { return false };
            let Some(result) = contain("index build", || job.step()).transpose() else {
                return true;
            };
            done.post(JobResult::Refresh(index, job.reader().clone(), result));
            false
        };
        self.node.runtime.submit_turns_to(pool, Box::new(step));
    }

    /// Starts an audit or a merge if one is due. `reader` sees the rows of the newest generation.
    fn maintain(&mut self, id: IndexId, reader: &Reader, replication: &Replication, now: Nanos) {
        let Some(open) = self.open.get_mut(&id) else { return };
        if let Some(mut audit) = open.index.begin_audit(&open.format, reader) {
            self.node.runtime.submit_turns_to(Pool::Index, Box::new(move || audit.step()));
        }
        if now < open.next_maintenance || replication.disk().is_short() {
            open.is_built = true;
            return;
        }
        let Some(mut job) = open.index.maintain(&open.format, reader, now) else { return };
        let (index, done) = (Arc::downgrade(&open.id), self.done.clone());
        let (format, runtime) = (Arc::clone(&open.format), Arc::downgrade(&self.node.runtime));
        let step = move || {
            let Some(index) = index.upgrade() else { return false };
            if let Some(build) = format.take_build()
                && let Some(runtime) = runtime.upgrade()
            {
                help(&runtime, &build);
            }
            let Some(result) = contain("index build", || job.step()).transpose() else {
                return true;
            };
            done.post(JobResult::Maintenance(index, result));
            false
        };
        self.node.runtime.submit_turns_to(Pool::Index, Box::new(step));
    }

    /// The index that a job has worked for, unless it was closed meanwhile.
    fn index_of(&mut self, job: &Arc<IndexId>) -> Option<&mut OpenIndex> {
        let open = self.open.get_mut(&**job).filter(|open| Arc::ptr_eq(&open.id, job));
        self.needs_sweep |= open.is_none();
        open.filter(|_| self.node.watcher.watches_vectors(**job))
    }

    /// The open indexes, each with its name.
    pub fn names(&self) -> impl Iterator<Item = (IndexId, &str)> {
        self.open.iter().filter_map(|(id, open)| {
            Some((
                *id,
                open.table.indexes.iter().find(|index| index.storage_id == id.1)?.name.as_str(),
            ))
        })
    }

    /// Calls `Index::poll_audit`; `None` if there is no such index here.
    pub fn poll_audit(&mut self, id: IndexId, is_new: bool) -> Option<AuditState> {
        Some(self.open.get_mut(&id)?.index.poll_audit(is_new))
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
            self.node.incidents.report_failure("build of a vector index", error);
        }
        match done {
            JobResult::Refresh(id, reader, result) => {
                let Some(open) = self.index_of(&id) else { return };
                if let Some(published) = open.finish_refresh(reader.visibility(), result.ok(), now)
                {
                    self.node.watcher.publish(*id, published);
                    self.maintain(*id, &reader, replication, now);
                }
            }
            JobResult::Maintenance(id, result) => {
                let Some(open) = self.index_of(&id) else { return };
                open.next_maintenance = if result.is_ok() { now } else { now + RETRY_NS };
                open.merges_left = open.merges_left.map(|left| left.saturating_sub(1));
                open.index.finish_maintenance(result.ok());
                self.look_at(*id, replication, now);
            }
        }
    }
}

impl OpenIndex {
    /// Takes the result of a refresh, and returns the data to publish.
    fn finish_refresh(
        &mut self,
        visibility: &Visibility,
        result: Option<Generation<VectorBody>>,
        now: Nanos,
    ) -> Option<Published> {
        let has_failed = result.is_none();
        self.is_refreshing = false;
        self.index.finish_refresh(result, now);
        if has_failed {
            (self.is_built, self.next_refresh) = (true, now + RETRY_NS);
            return None;
        }
        let generation = Arc::clone(self.index.generation()?);
        // Under steady writes a graph may always be due, so the first build is bounded by its first segments.
        let merges_left = *self.merges_left.get_or_insert(generation.parts.len());
        self.is_built |= merges_left == 0 || self.format.overdue(&generation.parts).is_none();
        self.hidden = Arc::clone(&visibility.hidden);
        Some(Published {
            generation,
            visibility: visibility.clone(),
            options: *self.format.options(),
        })
    }
}
