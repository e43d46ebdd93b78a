//! The commands with which the control plane replaces damaged replicas.
//!
//! 1. `quarantine` sends this node's reads of some groups to other replicas.
//! 2. `empty` logs that a replica is installing a snapshot. It keeps its term, vote and log.
//! 3. `discard` deletes a damaged table, once every replica within its bounds has been emptied.
//!    Until then the purges of those replicas cannot end, because they cannot rewrite the table.
//!
//! The snapshots then arrive as for any replica that is too far behind.
//!
//! If one of a table's groups has no other copy, `set_aside` takes the place of step 3. The table
//! then stays for that group, and the purges of the others pass it.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use phantom_base::{GroupId, Set, mark};
use phantom_log::Level;
use phantom_lsm::{Engine, Keyspace, StoredTable};
use phantom_mvcc::key::group_of_set;
use phantom_runtime::Pool;

use super::Replication;
use super::error::{Refused, Result};
use super::groups::Answer;

fn group_of(keyspace: Keyspace, key: &[u8]) -> Option<GroupId> {
    match keyspace {
        Keyspace::DATA => key.first_chunk().map(|set| group_of_set(u32::from_be_bytes(*set))),
        _ => key.first_chunk().map(|group| GroupId(u64::from_be_bytes(*group))),
    }
}

/// The groups within the bounds of a table.
pub fn groups_in(table: &StoredTable) -> RangeInclusive<GroupId> {
    let [first, last] = table.bounds().map(|key| group_of(table.keyspace(), key));
    first.unwrap_or(GroupId(0))..=last.unwrap_or(GroupId(u64::MAX))
}

/// The groups that no longer read any part of a table which is set aside.
pub fn purged_groups(table: &StoredTable) -> impl Iterator<Item = Range<GroupId>> {
    let keyspace = table.keyspace();
    table.purged.iter().filter_map(move |(start, end)| {
        // The span of a dropped relation begins inside its group.
        let is_partial = keyspace == Keyspace::DATA && start.len() > size_of::<u32>();
        let first = GroupId(group_of(keyspace, start)?.0 + u64::from(is_partial));
        Some(first..group_of(keyspace, end)?).filter(|groups| !groups.is_empty())
    })
}

/// Whether snapshots can replace a table. A replica keeps its member list while it installs one, so
/// the tables with those lists are as irreplaceable as the log.
pub fn is_replaceable(table: &StoredTable) -> bool {
    table.keyspace() != Keyspace::APPLIED
}

/// Verifies the tables that snapshots cannot replace, which are small.
pub(super) fn verify_irreplaceable(engine: &Engine) -> Result<()> {
    for table in engine.integrity().tables().iter().filter(|table| !is_replaceable(table)) {
        engine.integrity().verify_table(table.file)?;
    }
    Ok(())
}

/// The repair commands of one node.
pub struct Repair<'a>(pub &'a mut Replication);

impl Repair<'_> {
    /// Sets the groups whose local replicas only a leader reads.
    pub fn quarantine(self, groups: Set<GroupId>) {
        for (gid, shared) in &self.0.shared_marks {
            shared.set_quarantined(groups.contains(gid));
        }
        self.0.quarantined = groups;
    }

    /// Logs the start of a snapshot installation in a follower, whatever entries it has. The caller continues
    /// with `prepare_install`.
    ///
    /// # Errors
    /// The outer error is fatal; the inner one is a refusal.
    pub fn empty(self, gid: GroupId) -> Answer<()> {
        self.0.begin_install(gid, phantom_raft::Machine::begin_repair)
    }

    /// Starts to set a table aside. The caller repeats this until the table is set aside.
    pub fn set_aside(self, file: u64) {
        let engine = Arc::clone(&self.0.engine);
        let job = move || {
            if let Some(job) = engine.integrity().set_aside(file) {
                engine.incidents().ok("setting a table aside", job.run());
            }
        };
        self.0.runtime.submit(Pool::Background, Box::new(job));
    }

    /// Starts to delete a damaged table. The caller repeats this until the table is gone.
    pub fn discard(self, file: u64) -> std::result::Result<(), Refused> {
        let node = self.0;
        let damaged = node.engine.integrity().damaged();
        let Some((table, _)) = damaged.iter().find(|(table, _)| table.file == file) else {
            return Ok(());
        };
        let reads_table = |gid: &GroupId| {
            groups_in(table).contains(gid)
                && !purged_groups(table).any(|groups| groups.contains(gid))
        };
        let has_rows = |gid| node.is_readable(gid) || node.snapshots.is_receiving(gid);
        if !is_replaceable(table) || node.groups().filter(reads_table).any(has_rows) {
            return Err(Refused::TableInUse(file));
        }

        mark!("damaged_table_discarded");
        let engine = Arc::clone(&node.engine);
        let job = move || _ = engine.incidents().ok("removal of a table", discard(&engine, file));
        node.runtime.submit(Pool::Background, Box::new(job));
        Ok(())
    }
}

fn discard(engine: &Engine, file: u64) -> phantom_lsm::Result<()> {
    // A crash must not forget the installations and keep the deletion.
    engine.log().commit(engine.log().end(), Level::Durable)?;
    engine.integrity().discard(file).map_or(Ok(()), phantom_lsm::Job::run)
}
