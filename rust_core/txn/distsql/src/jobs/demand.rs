//! Fences the shards of a small statement only once it needs them.
//!
//! A run's storage lacks the shards that are not fenced, and notes each use of one. Such a run is discarded, whatever
//! its result. The next one also has those shards, at the same timestamp. A statement that needs too many rounds, or
//! turns out to be large, fences all its shards.

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Error, GroupId, Result, Set, mark, mutant};
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_ir::bound::Command;
use phantom_leader::work::Rows;
use phantom_leader::{CREDIT_BYTES, Progress};
use phantom_mvcc::key::{group_of_set, set_of_group};

use super::run::Run;
use super::snapshot::{Fences, groups_of};
use super::{Flows, Query};

/// Each round costs a round trip and a run. A statement that finds its row by a unique value, and changes
/// that value, takes three rounds.
const ROUNDS_MAX: u32 = 4;
/// A run that takes this many steps without a result is too long to be repeated for each shard.
pub(super) const YIELDS_MAX: u32 = 4;

/// The groups that a statement has needed so far.
pub(super) struct Demand {
    groups: Set<GroupId>,
    rounds: u32,
}

/// The uses of unfenced shards by one run.
pub(super) struct Misses {
    sets: Mutex<Set<u32>>,
    /// The sets in which the transaction has written.
    pub written: Set<u32>,
}

impl Misses {
    pub fn of(query: &Query) -> Arc<Self> {
        Arc::new(Self {
            sets: Mutex::default(),
            written: written_groups(query).map(set_of_group).collect(),
        })
    }

    /// Notes sets that the run needs and lacks, and stops the run if there are any.
    pub fn note(&self, sets: impl Iterator<Item = u32>) -> Result<()> {
        let mut missed = self.sets.lock();
        missed.extend(sets);
        if missed.is_empty() { Ok(()) } else { Err(Error::internal("a shard is not fenced yet")) }
    }
}

impl Demand {
    /// The groups that a statement certainly needs; `None` if it fences all at once.
    pub fn of(query: &Query) -> Option<Self> {
        let first_sets = query.first_sets.as_ref()?;
        // A rollback of locked reads notes their whole tables.
        if query.caller.transaction.as_ref().is_some_and(|transaction| transaction.has_locked_reads)
        {
            return None;
        }

        let pinned =
            stored_tables(query).filter(|table| table.read_sets().count() < table.sets().len());
        let sets = pinned.flat_map(|table| table.read_sets()).chain(first_sets.iter().copied());
        let mut groups: Set<GroupId> = sets.map(group_of_set).chain([GroupId::ROWS]).collect();
        groups.extend(query.caller.held.map(|locks| locks.group));
        if matches!(query.planned.query.command, Command::Settle(_)) {
            groups.extend(written_groups(query));
        }

        let all = groups_of(query);
        groups.retain(|group| all.contains(group));
        (groups.len() + 1 < all.len()).then_some(Self { groups, rounds: 0 })
    }

    /// Sends the first fences of a run.
    pub fn fence(demand: Option<&Self>, query: &Query, flows: &mut Flows<'_, '_>) -> Fences {
        let Some(demand) = demand else { return Fences::send(query, flows) };
        let mut fences = Fences::none(flows.context);
        fences.demand(demand.groups.clone(), query, flows);
        fences
    }

    /// Returns the further groups without which a step's result does not count, and adds them.
    pub fn grow(&mut self, query: &Query, run: &Run, result: &Result<Progress>) -> Set<GroupId> {
        let Some(misses) = run.storage.as_ref().and_then(|storage| storage.misses.as_ref()) else {
            return Set::new();
        };
        let mut needed: Set<GroupId> =
            misses.sets.lock().iter().copied().map(group_of_set).collect();
        let is_large = match result {
            Ok(Progress::Rows(rows)) => {
                let bytes = run.held_bytes + rows.iter().map(Rows::size_bytes).sum::<usize>();
                rows.is_empty() || bytes as u64 > CREDIT_BYTES.cast_unsigned()
            }
            Ok(Progress::Writes(_) | Progress::Paused(_) | Progress::Run(_)) => true,
            Ok(Progress::Done(_)) | Err(_) => {
                if needed.is_empty() && !mutant!("unread_table_unchecked") {
                    needed = self.for_unchecked_tables(query);
                }
                false
            }
        };

        self.rounds += u32::from(!needed.is_empty());
        if is_large || self.rounds > ROUNDS_MAX {
            mark!("a_small_statement_fences_all_shards");
            needed = &groups_of(query) - &self.groups;
        }
        self.groups.extend(&needed);
        needed
    }

    /// A group of each table that has no fenced one. Only a leader can tell that a table is unchanged and not locked.
    fn for_unchecked_tables(&self, query: &Query) -> Set<GroupId> {
        let is_checked =
            |table: &Table| self.groups.iter().any(|group| table.reads_set(set_of_group(*group)));
        stored_tables(query)
            .filter(|table| !is_checked(table))
            .filter_map(|table| table.read_sets().next())
            .map(group_of_set)
            .collect()
    }
}

fn stored_tables(query: &Query) -> impl Iterator<Item = &Arc<Table>> {
    query.planned.tables.iter().filter(|table| table.colocation != NO_COLOCATION)
}

fn written_groups(query: &Query) -> impl Iterator<Item = GroupId> {
    let parts = query.caller.transaction.iter().flat_map(|transaction| &transaction.groups);
    parts.filter(|(_, written)| written.has_rows()).map(|(group, _)| *group)
}
