//! Opens a statement's snapshot of several groups on this node's replicas.
//!
//! 1. A clock round gives the timestamp, unless the transaction has one and only reads.
//! 2. Each group's leader *fences* it: later commits get greater timestamps, and earlier ones are
//!    waited for. The leader answers with its applied index.
//! 3. Once the local replicas have applied those indexes, they are read.

use phantom_base::sync::Arc;
use phantom_base::{
    Error, GroupId, LogIndex, Map, Nanos, Result, Set, Timestamp, mutant, sqlstate,
};
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{Mode, Reader, View};
use phantom_sql::bound::{Command, WhenTaken};
use phantom_sql::catalog::Table;
use phantom_sql::statement::Planned;
use phantom_sql::system::NOBODYS;

use super::storage::ShardedStorage;
use super::writes::tables_in;
use super::{Context, Flows, Query, Wait};
use crate::catalog::{group_of_set, set_of_group};
use crate::gateway::LEADER_WAIT_NS;
use crate::leader::work::{Fence, KeyRange, Level, ShardWork, Work};
use crate::leader::{GroupStorage, StorageCheck, TakenRows, WRITER, schema_key_in, stale_schema};

/// The groups that a statement may read.
pub fn groups_of(query: &Query) -> Set<GroupId> {
    let stored = query.planned.tables.iter().filter(|table| table.colocation != NOBODYS);
    let mut groups: Set<GroupId> =
        stored.flat_map(|table| table.sets()).map(group_of_set).collect();
    let is_analysis = matches!(query.planned.query.command, Command::Analyze(_));
    // That group has the statistics, the session's advisory locks and the former descriptors.
    if is_analysis || query.caller.held.is_some() || !query.changed_tables.is_empty() {
        groups.insert(GroupId::ROWS);
    }
    groups
}

/// The fences of one run of a statement.
pub struct Fences {
    /// The timestamp at which the newest rows are read.
    at: Timestamp,
    /// The indexes that the local replicas have not applied yet.
    missing: Map<GroupId, LogIndex>,
    taken: Map<GroupId, TakenRows>,
    give_up: Nanos,
}

impl Fences {
    /// Fences all groups of a statement at this node's clock.
    pub fn send(query: &Query, flows: &mut Flows<'_, '_>) -> Self {
        let fences = Self::none(flows.context);
        let is_serializable = query.level() == Level::Serializable;
        for group in groups_of(query) {
            let fence = fence_of(&query.planned, set_of_group(group), fences.at);
            let work = Work::Shard(ShardWork::Fence(Box::new(fence)));
            let has_session_locks = group == GroupId::ROWS && query.caller.held.is_some();
            // A leader needs the transaction only to note its reads, or to know its own locks.
            if is_serializable || has_session_locks || flows.has_visited(group) {
                flows.send_part(group, work);
            } else {
                flows.send(group, work);
            }
        }
        fences
    }

    /// No fences: the replicas are read as they are, and the leaders compare what that shows.
    pub fn none(context: &mut Context<'_>) -> Self {
        let at = context.replication.clock_now();
        Self { at, missing: Map::new(), taken: Map::new(), give_up: 0 }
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
        self.taken.insert(group, taken.into_iter().collect());
        self.give_up = now + LEADER_WAIT_NS;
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

    /// What to wait for until the local replicas have caught up; `None` once they have.
    ///
    /// # Errors
    /// `57P03` for a replica that stays behind.
    pub fn catch_up(&mut self, context: &Context<'_>) -> Result<Option<Wait>> {
        self.missing.retain(|group, index| context.replication.applied_index(*group) < *index);
        match self.missing.first_key_value() {
            Some((group, _)) if context.now >= self.give_up => {
                let message = format!("this node's replica of group {} is behind", group.0);
                Err(Error::new(sqlstate::CANNOT_CONNECT_NOW, message)
                    .with_hint("Nothing was done. Use another node, or see `phantomdb status`."))
            }
            behind => Ok(behind.map(|(group, index)| Wait::Replica(*group, *index, self.give_up))),
        }
    }

    /// Opens the replicas: at the transaction's snapshot if `snapshot` names one, with the newest
    /// rows beside it for a write. Also returns the check that a worker must run first.
    ///
    /// # Errors
    /// A stale schema, or `40001` if the versions were collected while this node was paused.
    pub fn open(
        mut self,
        query: &Query,
        snapshot: Option<Timestamp>,
        context: &Context<'_>,
    ) -> Result<(ShardedStorage, Option<(StorageCheck, Reader)>)> {
        let (mut sets, mut check) = (Map::new(), None);
        for group in groups_of(query) {
            let (overlay, intents) = query.written_in(group);
            let view = |at| {
                let reading = context.node.horizon.read_replica(group, at, &intents);
                let reader =
                    Reader::new(Arc::clone(&context.node.engine), reading.ok_or_else(late)?);
                Ok::<_, Error>(View::new(reader, &overlay))
            };
            let seen = view(snapshot.unwrap_or(self.at))?;
            let has_newest = snapshot.is_some() && query.planned.query.is_write();
            let newest = has_newest.then(|| view(self.at)).transpose()?;
            if group == GroupId::ROWS && snapshot.is_some() && !query.changed_tables.is_empty() {
                let tables = StorageCheck::of(query.changed_tables.clone());
                check = Some((tables, seen.stored().clone()));
            }
            let (set, taken) = (set_of_group(group), self.taken.remove(&group).unwrap_or_default());
            let views = (seen, newest);
            sets.insert(
                set,
                GroupStorage::over(set, views, taken, intents, (snapshot.is_some(), None)),
            );
        }
        Ok((ShardedStorage::new(sets), check))
    }
}

/// Checks that the fenced replicas have the tables that a statement was bound to. One commit
/// changes a table in all of its shards, so the first one speaks for all.
///
/// # Errors
/// A stale schema: the session binds the statement again.
pub fn check_schemas(query: &Query, context: &Context<'_>) -> Result<()> {
    for table in query.planned.tables.iter().filter(|table| table.colocation != NOBODYS) {
        let set = table.sets().start;
        let (overlay, _) = query.written_in(group_of_set(set));
        if context.node.catalog.schema_version(set, table.oid, &overlay) != Some(table.version) {
            return Err(stale_schema());
        }
    }
    Ok(())
}

fn fence_of(planned: &Planned, set: u32, at: Timestamp) -> Fence {
    let range = |relation: RelationId| (relation.prefix().to_vec(), relation.end().to_vec());
    let rows_of = |table: &Arc<Table>| {
        let is_here = table.colocation != NOBODYS && table.sets().contains(&set);
        is_here.then(|| range(RelationId { set, number: table.storage_id }))
    };
    let mut reads: Set<KeyRange> = planned.tables.iter().filter_map(rows_of).collect();
    // A commit may have only such an index entry here, and its row in another shard.
    for table in planned.tables.iter().filter(|table| table.sets().contains(&set)) {
        let global = table.indexes.iter().filter(|index| index.is_global(table));
        reads.extend(global.map(|index| range(RelationId { set, number: index.storage_id })));
    }
    let skipped = planned.locks.iter().filter(|lock| lock.taken == WhenTaken::Skip);
    let skipped = skipped.filter_map(|lock| planned.tables.get(usize::from(lock.relation)));
    let mut skips: Vec<KeyRange> = skipped.filter_map(rows_of).collect();
    if planned.takes_locks() {
        skips.push(range(RelationId::schema(set)));
    }
    Fence { at, reads: reads.into_iter().collect(), skips }
}

fn late() -> Error {
    let message = "could not serialize access: the statement's snapshot is too old";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message).with_hint("Nothing was done; try again.")
}
