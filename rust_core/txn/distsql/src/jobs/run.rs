//! One run of a spanning statement: its input, its storage, and the rows and writes that it has produced.

use phantom_base::sync::{Arc, AtomicBool};
use phantom_base::{Error, GroupId, Map, Result, Set, Timestamp, sqlstate};
use phantom_catalog::Index;
use phantom_executor::{
    CallRequest, ChangedRow, Finished, FragmentInput, LockedRow, RowWrite, Seen, concurrent_update,
};
use phantom_gateway::{Delivery, EncodedBatch, FlowEvent};
use phantom_ir::bound::{Command, TRY_LOCKS};
use phantom_leader::work::{Apply, ApplyAction, Level, Rows, UncommittedResult, Verdict};
use phantom_leader::{Running, changed_reads, too_much_returned};
use phantom_memory::{Meter, Share};
use phantom_mvcc::key::group_of_set;
use phantom_types::{Batch, Datum, EvalContext, SequenceValues, VolatileState};

use super::fragments::Gather;
use super::parents::lock_proxies;
use super::snapshot::{Fences, groups_of};
use super::storage::ShardedStorage;
use super::writes::{empty, split};
use super::{Flows, Query};

/// One execution of a statement.
#[derive(Default)]
pub(super) struct Run {
    pub storage: Option<Arc<ShardedStorage>>,
    pub parked: Option<Box<Running>>,
    /// The tasks of its fragments.
    pub gather: Option<Box<Gather>>,
    /// Result rows that are held back until the run is final.
    pub held: Vec<Delivery>,
    pub held_bytes: usize,
    /// The writes that the leaders have accepted.
    pub kept: Vec<(GroupId, UncommittedResult)>,
    pub has_intents: bool,
    /// Whether its timestamp has come from a clock round, and the leaders have not confirmed it.
    pub has_round: bool,
    /// The fences of a run that may have to open its storage again.
    pub fences: Option<Fences>,
    /// The calls that follow the writes in flight.
    pub request: Option<CallRequest>,
    /// The memory of the writes in flight.
    pub writing: Share,
}

impl Run {
    /// A constraint violation becomes `40001` where a serializable transaction or a view could not see its cause.
    pub fn conflict_or(&self, query: &Query, error: Error) -> Error {
        let violations = [sqlstate::UNIQUE_VIOLATION, sqlstate::FOREIGN_KEY_VIOLATION];
        let is_conflict = violations.contains(&error.sqlstate)
            && self.storage.as_ref().is_some_and(|storage| storage.has_met_newer_row());
        match query.level() {
            Level::Serializable if is_conflict => changed_reads(),
            Level::ReadCommitted if is_conflict => concurrent_update(),
            _ => error,
        }
    }

    /// Whether writes stay in the transaction's buffer, or become intents.
    pub fn action_for(
        &self,
        query: &Query,
        writes: &[RowWrite],
        flows: &Flows<'_, '_>,
    ) -> ApplyAction {
        let bytes = writes.iter().map(RowWrite::size_bytes).sum::<usize>();
        let is_large = query.written_bytes() + bytes > flows.context.node.intents_from_bytes;
        if is_large || self.has_intents { ApplyAction::WriteIntents } else { ApplyAction::Keep }
    }

    /// Refuses to overwrite a row that is newer than the transaction's snapshot, as a cascade could.
    pub fn check_snapshot(&self, query: &Query, writes: &[RowWrite]) -> Result<()> {
        let storage = self.storage.as_ref().filter(|_| query.read_ts().is_some());
        let Some(storage) = storage else { return Ok(()) };
        let is_newer = |write: &RowWrite| match write.seen {
            Seen::Version(version) => !storage.sees(&write.table, &write.key, version),
            Seen::Nothing | Seen::Covered => false,
        };
        if writes.iter().any(is_newer) { Err(concurrent_update()) } else { Ok(()) }
    }

    /// Adds the writes and locks that leaders have accepted.
    pub fn keep(&mut self, kept: Vec<(GroupId, UncommittedResult)>) {
        self.has_intents |= kept.iter().any(|(_, kept)| !kept.intents.is_empty());
        self.kept.extend(kept);
    }

    /// Takes the request of a pause that has tried its locks in vain, and writes that outcome into it. A changed
    /// row is an error instead, since its new version may or may not belong to the result.
    pub fn take_failed_attempt(&mut self, verdict: Verdict) -> Option<CallRequest> {
        let has_failed = verdict == Verdict::Skipped;
        let request = self.request.take_if(|request| has_failed && request.number == TRY_LOCKS)?;
        Some(CallRequest { arguments: vec![vec![Datum::Bool(false)]], ..request })
    }

    pub fn reserve(&mut self, applies: &Map<GroupId, Apply>, flows: &Flows<'_, '_>) -> Result<()> {
        self.writing = flows.context.node.memory.share();
        self.writing.resize(applies.values().map(Apply::size_bytes).sum())
    }

    /// Continues a paused run over the transaction's present writes. Its scans stay at the statement's view.
    pub fn reopen(&mut self, query: &Query, fences: Fences, flows: &Flows<'_, '_>) -> Result<()> {
        let fetcher = self.storage.as_ref().and_then(|storage| storage.fetcher.clone());
        let storage = Arc::new(fences.open(query, query.read_ts(), fetcher, flows.context)?.0);
        self.parked.as_mut().expect("a paused run is parked").set_storage(storage.clone());
        self.storage = Some(storage);
        self.fences = Some(fences);
        Ok(())
    }

    /// Whether a node that ran a fragment was lost, and another can take its place.
    pub fn may_gather_again(&self, query: &mut Query) -> bool {
        let both = self.gather.as_ref().zip(query.pushdown.as_mut());
        both.is_some_and(|(gather, pushdown)| gather.prepare_retry(pushdown))
    }

    /// Holds result rows back, up to `limit` bytes.
    pub fn hold(&mut self, rows: Delivery, limit: usize) -> Result<()> {
        self.held_bytes += rows.credit;
        self.held.push(rows);
        if self.held_bytes > limit { Err(too_much_returned(limit)) } else { Ok(()) }
    }

    /// Passes the rows that were held back to the session.
    pub fn release_rows(&mut self, flows: &mut Flows<'_, '_>) {
        self.held.drain(..).for_each(|rows| flows.notify(FlowEvent::Rows(rows)));
    }

    /// The lock grants of a discarded run, without its writes.
    pub fn into_grants(self) -> impl Iterator<Item = (GroupId, UncommittedResult)> {
        let with_grant = self.kept.into_iter().filter(|(_, kept)| kept.grant.is_some());
        with_grant.map(|(group, UncommittedResult { grant, .. })| {
            let (writes, intents) = (Vec::new(), Vec::new());
            (group, UncommittedResult { count: 0, read_ts: Timestamp::MIN, writes, grant, intents })
        })
    }
}

/// The outcome of a run with effects, while further runs enforce its foreign keys.
pub(super) struct UncheckedRun {
    pub changes: Arc<[ChangedRow]>,
    pub finished: Finished,
    pub held: Vec<Delivery>,
}

impl UncheckedRun {
    /// The statement's rows and outcome, given that of the run which has enforced its keys.
    pub fn completed_by(self, last: Finished) -> (Vec<Delivery>, Finished) {
        let side_effects = self.finished.side_effects.then(last.side_effects);
        (self.held, Finished { count: self.finished.count, side_effects, ..last })
    }
}

/// The executor's input for a run.
pub(super) fn input_of(
    query: &Query,
    row_ids: Vec<[u8; 12]>,
    values: Vec<SequenceValues>,
    is_cancelled: &Arc<AtomicBool>,
    flows: &mut Flows<'_, '_>,
) -> FragmentInput {
    let Query { planned, parameters, eval, defers, .. } = query;
    let cluster_time = flows.context.cluster.clock_now();
    let clock_ms = flows.context.cluster.wall_ms(cluster_time);
    let node = &mut *flows.context.node;
    let volatile_state = VolatileState::seeded_from(&mut node.random)
        .with_cluster_time(clock_ms)
        .with_clock(Some(Arc::clone(&node.clock)));
    volatile_state.add(values);
    let memory = node.memory.for_fragments();
    let meter = Meter::of_query(&memory, Arc::clone(is_cancelled));
    let has_choice = planned.needs_statistics();
    let (overlay, _) = query.written_in(GroupId::ROWS);
    FragmentInput {
        query: Arc::clone(&planned.query),
        tables: planned.tables.clone(),
        parameters: Arc::clone(parameters),
        eval: EvalContext { meter, volatile_state, ..eval.clone() },
        hidden_keys: row_ids,
        memory,
        defers: *defers,
        clock: Some(Arc::clone(&node.clock)),
        known: if has_choice {
            node.catalog.planner_statistics(&planned.tables, &overlay)
        } else {
            vec![]
        },
    }
}

/// Splits writes and locks by group, and adds the proxies of removed parents.
pub(super) fn applies_of(
    query: &Query,
    rows: (&[RowWrite], &[LockedRow]),
    (then, needs_locks): (ApplyAction, bool),
    flows: &Flows<'_, '_>,
) -> Map<GroupId, Apply> {
    let tables = &query.planned.tables;
    let mut applies = split(tables, rows, then, needs_locks);
    lock_proxies(&mut applies, (tables, &flows.context.node.catalog.snapshot()), rows, then);
    applies
}

/// Whether a statement is an INSERT that needs no snapshot, because the leaders validate its reads.
pub(super) fn is_plain_insert(query: &Query) -> bool {
    let bound = &query.planned.query;
    let Command::Insert(insert) = &bound.command else { return false };
    let has_conflict_clause = insert.skip_conflicts || insert.update.is_some();
    let reads_rows =
        !bound.from.is_empty() || !bound.with.is_empty() || bound.is_nested() || bound.pauses();
    // Parents must exist in the snapshot, and belong to a serializable transaction's reads.
    let has_parents = query.planned.tables.iter().any(|table| !table.foreign_keys.is_empty());
    let needs_snapshot = (has_conflict_clause
        || has_parents && query.level() > Level::ReadCommitted)
        && query.read_ts().is_some();
    // A session's advisory locks are checked by a fence.
    !reads_rows && !needs_snapshot && bound.analysis.is_none() && query.caller.held.is_none()
}

/// Requests that keep the written tables' schemas from changing. A lock in one of a table's groups suffices.
pub(super) fn schema_locks(query: &Query, then: ApplyAction) -> Map<GroupId, Apply> {
    let sets = query.planned.written_tables().filter_map(|table| table.read_sets().next());
    let groups: Set<_> = sets.map(group_of_set).collect();
    let lock =
        |group| (group, Apply { needs_locks: true, ..empty(&query.planned.tables, group, then) });
    groups.into_iter().map(lock).collect()
}

/// Requests that keep other writers out of a statement's tables.
pub(super) fn table_locks(query: &Query) -> Map<GroupId, Apply> {
    let lock = |group| {
        let apply = empty(&query.planned.tables, group, ApplyAction::HoldTables);
        (group, Apply { needs_locks: true, ..apply })
    };
    groups_of(query).into_iter().map(lock).collect()
}

/// The size at which a run hands over its writes. An incremental one limits them by pausing instead.
pub(super) fn part_bytes_of(is_incremental: bool, flows: &Flows<'_, '_>) -> usize {
    if is_incremental { usize::MAX } else { flows.context.node.intents_from_bytes }
}

/// Result rows with their memory reserved.
pub(super) fn delivery_of(rows: Rows, flows: &Flows<'_, '_>) -> Result<Delivery> {
    let credit = rows.size_bytes();
    let (batch, encoded) = match rows {
        Rows::Local(batch) => (batch, None),
        Rows::Remote { count, bytes } => {
            (Batch::default(), Some(Box::new(EncodedBatch { types: Vec::new(), count, bytes })))
        }
    };
    let mut memory = flows.context.node.memory.share();
    memory.resize(credit)?;
    Ok(Delivery { batch, credit, memory, encoded })
}

/// Whether a statement may give a row a primary or unique key that another row has.
pub(super) fn takes_keys(query: &Query) -> bool {
    query.planned.query.writes().zip(query.planned.written_tables()).any(|(write, table)| {
        let unique = table.indexes.iter().filter(|index| index.is_unique).flat_map(Index::reads);
        let mut columns = table.primary_key.iter().copied().chain(unique);
        match &write.command {
            Command::Insert(_) => columns.next().is_some(),
            Command::Update { assignments } => {
                columns.any(|column| assignments.iter().any(|(assigned, _)| *assigned == column))
            }
            _ => false,
        }
    })
}
