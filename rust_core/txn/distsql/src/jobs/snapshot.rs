//! Opens a statement's snapshot of several groups.
//!
//! 1. A clock round gives the timestamp, unless the transaction has one and only reads.
//! 2. Each group's leader *fences* it: later commits get greater timestamps, and earlier ones are
//!    waited for. The leader answers with its applied index. The groups of one peer share a message, and
//!    the peers that run the statement's fragments are given the answers.
//! 3. Once the local replicas have applied those indexes, they are read. A group without a usable
//!    replica here is read from its leader.

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{
    Error, GroupId, LogIndex, Map, Nanos, Result, Set, Timestamp, mutant, sqlstate,
};
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_gateway::{LEADER_WAIT_NS, Written};
use phantom_groups::entry::BoundTable;
use phantom_ir::bound::{Command, WaitPolicy};
use phantom_ir::scalar::Scope;
use phantom_leader::catalog::bound_table;
use phantom_leader::read_set::ReadSet;
use phantom_leader::work::{Fence, KeyRange, Level, ShardWork, Work};
use phantom_leader::{GroupStorage, StorageCheck, TakenRows, WRITER, schema_key_in, stale_schema};
use phantom_memory::Meter;
use phantom_mvcc::key::{RelationId, group_of_set, set_of_group};
use phantom_mvcc::{Mode, ReadGuard, Reader, View};
use phantom_types::EvalContext;

use super::demand::Misses;
use super::fragments::{Bundles, TaskEvent};
use super::remote::{Fetcher, Pages, RemoteStorage};
use super::storage::{SetStorage, ShardedStorage};
use super::writes::tables_in;
use super::{Context, Flows, Query, Wait};

/// A shard is read from its leader if the local replica is still behind after this long.
const REPLICA_WAIT_NS: Nanos = 1_000_000_000;

/// An INSERT of this many rows does not look for its keys in remote shards, but leaves that to their leaders.
const BULK_ROWS: usize = 32;

/// The groups that a statement may read.
pub fn groups_of(query: &Query) -> Set<GroupId> {
    let stored = query.planned.tables.iter().filter(|table| table.colocation != NO_COLOCATION);
    let mut groups: Set<GroupId> =
        stored.flat_map(|table| table.read_sets()).map(group_of_set).collect();
    let is_analysis = matches!(query.planned.query.command, Command::Analyze(_));
    groups.extend(query.caller.held.map(|locks| locks.group));
    // That group has the statistics and the former descriptors.
    if is_analysis || !query.changed_tables.is_empty() {
        groups.insert(GroupId::ROWS);
    }
    groups
}

/// The storages of a statement's sets.
struct OpenSets {
    sets: Map<u32, SetStorage>,
    /// Empty unless the statement writes at an older snapshot.
    newest_sets: Map<u32, SetStorage>,
    check: Option<(StorageCheck, Reader)>,
}

/// The fences of one run of a statement.
pub struct Fences {
    /// The timestamp at which the newest rows are read.
    at: Timestamp,
    /// The groups that were fenced on demand; `None` if all were fenced at once.
    demanded: Option<Set<GroupId>>,
    /// Keeps the versions at `at` for the groups that are fenced later.
    reading: Option<ReadGuard>,
    /// The indexes that the local replicas have not applied yet.
    missing: Map<GroupId, LogIndex>,
    /// The leaders' answers.
    indexes: Vec<(GroupId, LogIndex)>,
    bundles: Bundles,
    taken: Map<GroupId, TakenRows>,
    /// The read set of a serializable statement, unless the leaders note whole tables.
    reads: Option<ReadSet>,
    /// When the last leader answered.
    answered: Nanos,
    /// Whether this node's replica of the local tables was damaged or emptied when the fences were sent.
    lacks_local_tables: bool,
}

impl Fences {
    /// Fences all groups of a statement at this node's clock.
    pub fn send(query: &Query, flows: &mut Flows<'_, '_>) -> Self {
        let mut fences = Self::none(flows.context);
        fences.add(groups_of(query), query, flows);
        fences
    }

    /// Fences some of a statement's groups, at the same timestamp as the earlier ones. Only these can be read.
    pub fn demand(&mut self, groups: Set<GroupId>, query: &Query, flows: &mut Flows<'_, '_>) {
        self.reading =
            self.reading.take().or_else(|| flows.context.node.horizon.read_elsewhere(self.at));
        self.demanded.get_or_insert_default().extend(&groups);
        if mutant!("later_shard_unfenced") && !self.indexes.is_empty() {
            return;
        }
        self.add(groups, query, flows);
    }

    fn add(&mut self, groups: Set<GroupId>, query: &Query, flows: &mut Flows<'_, '_>) {
        let mut plain = Vec::new();
        let is_serializable = query.level() == Level::Serializable
            && !(mutant!("demanded_shards_not_read") && self.demanded.is_some());
        let checks_reads = is_serializable
            || query
                .caller
                .transaction
                .as_ref()
                .is_some_and(|transaction| transaction.has_locked_reads);
        let recording = query.caller.transaction.as_ref().filter(|_| is_serializable);
        self.reads = recording
            .map(|transaction| transaction.reads.clone())
            .or_else(|| query.pushdown.as_ref()?.reads());
        for group in groups {
            let mut fence = fence_of(query, set_of_group(group), self.at);
            fence.records_reads = recording.is_some();
            // A serializable transaction's commit checks that these tables are unchanged.
            if is_serializable || self.may_be_remote(group) {
                fence.tables = committed_tables(query, group, self.demanded.is_some());
            }
            let only_reads = fence.skips.is_empty();
            let work = ShardWork::Fence(Box::new(fence));
            let has_session_locks = query.caller.held.is_some_and(|locks| locks.group == group);
            // A leader needs the transaction only to note its reads, or to know its own locks.
            if checks_reads || has_session_locks || flows.has_visited(group) {
                flows.send_part(group, Work::Shard(work));
            } else if only_reads {
                plain.push((group, work));
            } else {
                flows.send(group, Work::Shard(work));
            }
        }

        // Fences that only read travel in bundles.
        self.bundles = Bundles::send(plain, flows);
    }

    /// The fences of a peer's fragment, if its gateway has sent the answers for all groups.
    pub fn of_gateway(query: &Query, context: &mut Context<'_>) -> Option<Self> {
        let answers: Map<_, _> = query.pushdown.as_ref()?.fenced()?.iter().copied().collect();
        let mut fences = Self { reads: query.pushdown.as_ref()?.reads(), ..Self::none(context) };
        for group in groups_of(query) {
            fences.note(group, *answers.get(&group)?, Vec::new(), context.now);
        }
        Some(fences)
    }

    /// Whether a peer has not answered for its groups yet.
    pub fn awaits_peers(&self) -> bool {
        !self.bundles.is_empty()
    }

    /// Takes an event of the peers. Returns whether one has answered.
    pub fn on_event(&mut self, event: TaskEvent, flows: &mut Flows<'_, '_>) -> bool {
        let answers = self.bundles.on_event(event, flows);
        for (group, index) in &answers {
            self.note(*group, *index, Vec::new(), flows.context.now);
        }
        !answers.is_empty()
    }

    /// The index that each leader has answered.
    pub fn indexes(&self) -> Vec<(GroupId, LogIndex)> {
        self.indexes.clone()
    }

    /// No fences: the replicas are read as they are, and the leaders compare the rows that were
    /// read.
    pub fn none(context: &mut Context<'_>) -> Self {
        let at = context.cluster.clock_now();
        let (indexes, bundles) = Default::default();
        Self {
            at,
            demanded: None,
            reading: None,
            missing: Map::new(),
            indexes,
            bundles,
            taken: Map::new(),
            answered: 0,
            reads: None,
            lacks_local_tables: !context.cluster.is_readable(GroupId::ROWS),
        }
    }

    /// Whether a group may be read from its leader, which then checks the schemas. A node reads the
    /// catalog's group itself if it can.
    fn may_be_remote(&self, group: GroupId) -> bool {
        group > GroupId::ROWS || self.lacks_local_tables
    }

    /// Whether the fences rely on a replica of the local tables that has become unusable since.
    pub fn is_outdated(&self, context: &Context<'_>) -> bool {
        !self.lacks_local_tables && !context.cluster.is_readable(GroupId::ROWS)
    }

    /// The timestamp that was fenced.
    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// Takes a leader's answer.
    pub fn note(
        &mut self,
        group: GroupId,
        index: LogIndex,
        taken: Vec<(Vec<u8>, Mode)>,
        now: Nanos,
    ) {
        if !mutant!("no_fence") {
            self.missing.insert(group, index);
        }
        self.indexes.push((group, index));
        self.taken.insert(group, taken.into_iter().collect());
        self.answered = now;
    }

    /// The groups in which another transaction keeps writers out of one of these tables.
    pub fn closed_groups(&self, tables: &[Arc<Table>]) -> Vec<GroupId> {
        let is_closed = |group: GroupId, taken: &TakenRows| {
            tables_in(tables, group).iter().any(|table| {
                let key = schema_key_in(set_of_group(group), table.oid);
                taken.get(&key).is_some_and(|lowest| *lowest <= WRITER)
            })
        };
        let taken = self.taken.iter().filter(|(_, taken)| !taken.is_empty());
        taken.filter(|(group, taken)| is_closed(**group, taken)).map(|(group, _)| *group).collect()
    }

    /// Returns the next wait for the local replicas to catch up; `None` once all replicas that will
    /// be read have caught up.
    ///
    /// # Errors
    /// `57P03` for a replica that stays behind, and cannot be replaced by its leader.
    pub fn catch_up(&mut self, context: &Context<'_>) -> Result<Option<Wait>> {
        let cluster = &*context.cluster;
        self.missing.retain(|group, index| cluster.applied_index(*group) < *index);
        for (group, index) in &self.missing {
            let may_be_remote = self.may_be_remote(*group);
            let patience = if may_be_remote { REPLICA_WAIT_NS } else { LEADER_WAIT_NS };
            // A replica without a vote is catching up, or about to be dropped.
            let route = cluster.routes().of(*group);
            let votes = route.is_none_or(|route| route.voters.contains(&cluster.node()));
            let is_current = votes && cluster.is_readable(*group);
            if context.now < self.answered + patience && (is_current || !may_be_remote) {
                return Ok(Some(Wait::Replica(*group, *index, self.answered + patience)));
            }
            if !may_be_remote {
                return Err(behind(*group));
            }
        }
        Ok(None)
    }

    /// Whether this node's replica of a group has all that the fence has waited for.
    fn is_local(&self, group: GroupId, context: &Context<'_>) -> bool {
        context.cluster.is_readable(group) && !self.missing.contains_key(&group)
    }

    /// Opens the groups: at the transaction's snapshot if `snapshot` names one, with the newest rows beside it
    /// for a write. Also returns the check that a worker must run first. `fetcher` is that of the scans that are open already.
    ///
    /// # Errors
    /// A stale schema, or `40001` if the versions were collected while this node was paused.
    pub fn open(
        &self,
        query: &Query,
        snapshot: Option<Timestamp>,
        mut fetcher: Option<Arc<Fetcher>>,
        context: &Context<'_>,
    ) -> Result<(ShardedStorage, Option<(StorageCheck, Reader)>)> {
        let mut open = |written| self.open_sets(query, snapshot, written, &mut fetcher, context);
        let current =
            open(query.caller.transaction.as_ref().map(|transaction| &transaction.groups))?;
        let earlier = query.view.as_ref().map(|view| open(Some(&view.groups))).transpose()?;

        let mut storage = ShardedStorage::new(current.sets, current.newest_sets, fetcher);
        storage.reads.clone_from(&self.reads);
        storage.sees_newer_parents = query.has_view_timestamp();
        if let Some((earlier, view)) = earlier.zip(query.view.as_ref()) {
            storage.show_view(earlier.sets, view.written_by_routines.clone());
        }
        if self.demanded.as_ref().is_some_and(|groups| groups.len() < groups_of(query).len()) {
            storage.note_misses_in(&Misses::of(query));
        }
        Ok((storage, current.check))
    }

    /// Opens the groups with these uncommitted writes on top. Creates `fetcher` if a shard is remote.
    fn open_sets(
        &self,
        query: &Query,
        snapshot: Option<Timestamp>,
        written: Option<&Map<GroupId, Written>>,
        fetcher: &mut Option<Arc<Fetcher>>,
        context: &Context<'_>,
    ) -> Result<OpenSets> {
        let (mut sets, mut newest_sets, mut check) = (Map::new(), Map::new(), None);
        let at = snapshot.unwrap_or(self.at);
        let is_of_transaction = snapshot.is_some() && !query.has_view_timestamp();
        let has_newest = snapshot.is_some() && query.planned.query.is_write();
        let is_bulk = matches!(&query.planned.query.command, Command::Insert(insert) if insert.rows.len() >= BULK_ROWS);

        // Read each group from the local replica if possible, and otherwise from its leader.
        for group in self.demanded.clone().unwrap_or_else(|| groups_of(query)) {
            let Written { overlay, intents, .. } =
                written.and_then(|all| all.get(&group)).cloned().unwrap_or_default();
            let is_fenced = self.taken.contains_key(&group);
            let (set, taken) =
                (set_of_group(group), self.taken.get(&group).cloned().unwrap_or_default());
            let view = |at| {
                let reading = context.node.horizon.read_replica(group, at, &intents)?;
                Some(View::new(Reader::new(Arc::clone(&context.node.engine), reading), &overlay))
            };
            let is_local = self.is_local(group, context);
            let needs_check =
                group == GroupId::ROWS && snapshot.is_some() && !query.changed_tables.is_empty();
            if let Some(seen) = is_local.then(|| view(at)).flatten() {
                let newest =
                    has_newest.then(|| view(self.at).ok_or_else(too_old_error)).transpose()?;
                if needs_check {
                    let tables = StorageCheck::of(
                        query.changed_tables.clone(),
                        context.node.catalog.snapshot(),
                    );
                    check = Some((tables, seen.stored().clone()));
                }
                let level = (is_of_transaction, None);
                let local = GroupStorage::over(set, (seen, newest), taken, intents, level)
                    .searching(&context.node.indexes)
                    .counting(context.node.key_counts.of(group))
                    .recording(self.reads.clone());
                newest_sets
                    .extend(local.shared_newest().map(|storage| (set, SetStorage::Local(storage))));
                sets.insert(set, SetStorage::Local(local.into()));
                continue;
            }
            if !self.may_be_remote(group) {
                return Err(if is_local { too_old_error() } else { behind(group) });
            }
            if needs_check {
                // Only a local replica can show the descriptors of an older snapshot.
                return Err(too_old_error());
            }
            phantom_base::mark!("a_shard_is_read_from_its_leader");
            if fetcher.is_none() {
                // Peers keep their versions for the reads that this node has registered.
                let reading = context.node.horizon.read_elsewhere(at);
                *fetcher = Some(context.node.fetchers.create(reading.ok_or_else(too_old_error)?));
            }
            let pages =
                Pages::new(fetcher.clone().expect("the fetcher exists"), group, at, intents);
            let mut remote = RemoteStorage::new(
                set,
                pages,
                overlay,
                taken,
                is_of_transaction,
                self.reads.clone(),
            );
            if let Some(target) = query.planned.tables.first().filter(|_| !is_fenced && is_bulk) {
                remote.assume_empty(target);
            }
            if has_newest {
                newest_sets.insert(set, SetStorage::Remote(remote.newest_at(self.at)));
            }
            sets.insert(set, SetStorage::Remote(remote));
        }
        Ok(OpenSets { sets, newest_sets, check })
    }
}

/// Checks that the fenced replicas have the tables that a statement was bound to. One commit
/// changes a table in all of its shards, so checking the first shard that is read suffices.
///
/// # Errors
/// A stale schema: the session binds the statement again.
pub fn check_schemas(query: &Query, fences: &Fences, context: &Context<'_>) -> Result<()> {
    for table in query.planned.tables.iter().filter(|table| table.colocation != NO_COLOCATION) {
        let Some(set) = table.read_sets().next() else { continue };
        let (overlay, _) = query.written_in(group_of_set(set));
        let is_own = overlay.get(&schema_key_in(set, table.oid)).is_some();
        if !is_own && fences.may_be_remote(group_of_set(set)) {
            continue; // The leader has checked it.
        }
        if context.node.catalog.schema_version(set, table.oid, &overlay) != Some(table.version) {
            return Err(context.node.catalog.loss_of(set).unwrap_or_else(stale_schema));
        }
    }
    Ok(())
}

/// The tables of which this group may be the first group read, except those that the transaction has changed.
fn committed_tables(query: &Query, group: GroupId, is_on_demand: bool) -> Vec<BoundTable> {
    let (set, (overlay, _)) = (set_of_group(group), query.written_in(group));
    let tables = query.planned.tables.iter().filter(|table| {
        table.colocation != NO_COLOCATION
            && (table.read_sets().next() == Some(set)
                || is_on_demand
                    && table.reads_set(set)
                    && !mutant!("schema_checked_in_the_first_shard"))
            && overlay.get(&schema_key_in(set, table.oid)).is_none()
    });
    tables.map(|table| bound_table(table)).collect()
}

pub fn behind(group: GroupId) -> Error {
    let message = format!("this node's replica of group {} is behind", group.0);
    Error::new(sqlstate::CANNOT_CONNECT_NOW, message)
        .with_hint("Nothing was done. Use another node, or see `phantomdb status`.")
}

/// The keys to which the filter confines the only table of a query that pauses. Without its calls, a leader would
/// run it, and a serializable transaction would conflict only with writes of these keys.
fn confined_keys(query: &Query) -> Option<KeyRange> {
    let prefixes = query.planned.prefixes.as_ref().filter(|_| query.planned.query.pauses())?;
    let eval = EvalContext { meter: Meter::brief(), ..query.eval.clone() };
    contain("computation of keys", || Ok(prefixes.range(&Scope::new(&query.parameters, &eval))))
        .ok()?
}

fn fence_of(query: &Query, set: u32, at: Timestamp) -> Fence {
    let planned = &query.planned;
    let range = |relation: RelationId| (relation.prefix().to_vec(), relation.end().to_vec());
    let rows_of = |table: &Arc<Table>| {
        let is_here = table.colocation != NO_COLOCATION && table.reads_set(set);
        is_here.then(|| range(RelationId { set, number: table.storage_id }))
    };
    let mut reads: Set<KeyRange> = planned.tables.iter().filter_map(rows_of).collect();
    if let (Some((start, end)), Some(table)) = (confined_keys(query), planned.tables.first()) {
        let relation = RelationId { set, number: table.storage_id };
        if reads.remove(&range(relation)) {
            reads.insert((relation.key(&start), relation.key(&end)));
        }
    }
    // A commit may have only such an index entry here, and its row in another shard.
    for table in planned.tables.iter().filter(|table| table.sets().contains(&set)) {
        let global = table.indexes.iter().filter(|index| index.is_global(table));
        reads.extend(global.map(|index| range(RelationId { set, number: index.storage_id })));
    }
    let skipped = planned.locks.iter().filter(|lock| lock.wait_policy == WaitPolicy::Skip);
    let skipped = skipped.filter_map(|lock| planned.tables.get(usize::from(lock.relation)));
    let mut skips: Vec<KeyRange> = skipped.filter_map(rows_of).collect();
    if planned.takes_locks() {
        skips.push(range(RelationId::schema(set)));
    }
    let conflicts = planned.awaited_conflicts().collect();
    let is_here = |oid| planned.tables.iter().any(|table| table.oid == oid && table.reads_set(set));
    let mut repeated_reads = query.repeated_reads.clone();
    repeated_reads.reused.retain(|(oid, _)| is_here(*oid));
    Fence {
        at,
        reads: reads.into_iter().collect(),
        skips,
        conflicts,
        tables: Vec::new(),
        records_reads: false,
        repeated_reads,
    }
}

fn too_old_error() -> Error {
    let message = "could not serialize access: the statement's snapshot is too old";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message).with_hint("Nothing was done; try again.")
}
