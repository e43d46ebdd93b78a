//! Allocates the sequence values of an INSERT into a distributed table before it is routed, since they may
//! choose its shard.
//!
//! Statements with the same sequences have one request in flight, and those that arrive meanwhile share the
//! next. So values still rise in the order in which statements follow each other. `CACHE n` gives that up, as
//! in PostgreSQL: the node allocates `n` values at once, and keeps the rest for its later statements.
//!
//! A shared request belongs to no session, so it does not wait for a sequence that is being altered. Its
//! statements then run as spanning jobs, and each waits by itself.

use phantom_base::{Error, GroupId, Map, sqlstate};
use phantom_catalog::CatalogSnapshot;
use phantom_distsql::split_off;
use phantom_gateway::{FlowEvent, Input, Owner, Start};
use phantom_leader::catalog::Catalog;
use phantom_leader::work::{Call, Draw, Query, ShardReply, ShardWork, Work};
use phantom_mvcc::key::group_of_set;
use phantom_statement::Planned;
use phantom_types::SequenceValues;

use super::pins::{calls_nextval_exactly_once, home_of};
use super::placing::is_distributed;
use crate::driver::slow::Wait;
use crate::driver::state::{Session, Stage};
use crate::driver::{SessionId, Sessions, TxnServices};

/// The limit on the values of one sequence that a node keeps.
const CACHED_MAX: u64 = 1 << 16;
/// How long a shared request waits for a lock, in milliseconds.
const LOCK_TIMEOUT_MS: u32 = 1;

/// Sequences by OID, each with a number of values.
type Calls = Vec<(u32, u64)>;

/// A statement that waits for values.
struct Waiter {
    session: SessionId,
    statement: u64,
    calls: Calls,
}

/// The statements that take values from the same sequences.
struct Lane {
    sequences: Vec<u32>,
    sent: Vec<Waiter>,
    next: Vec<Waiter>,
}

/// The sequence values that a node's statements wait for, and those that it keeps.
#[derive(Default)]
pub struct SharedSequenceValues {
    /// The lanes that have a request in flight, by its number.
    lanes: Map<u64, Lane>,
    requests: u64,
    /// The values of sequences with CACHE, each with the storage id and version of its descriptor.
    cached: Map<u32, ((u32, u32), SequenceValues)>,
}

impl SharedSequenceValues {
    /// Drops the kept values of a sequence.
    pub fn forget(&mut self, sequence: u32) {
        self.cached.remove(&sequence);
    }

    /// Takes a statement's values from those that are kept, if all are there.
    fn take(&mut self, calls: &Calls, catalog: &CatalogSnapshot) -> Option<Vec<SequenceValues>> {
        let is_kept = |(sequence, count): &(u32, u64)| {
            let kept = self.cached.get(sequence).zip(catalog.table_by_oid(*sequence));
            kept.is_some_and(|((descriptor, values), table)| {
                *descriptor == (table.storage_id, table.version) && values.left >= *count
            })
        };
        if !calls.iter().all(is_kept) {
            return None;
        }
        let take = |(sequence, count): &(u32, u64)| {
            Some(split_off(&mut self.cached.get_mut(sequence)?.1, *count))
        };
        calls.iter().map(take).collect()
    }

    /// Sends the request of the statements that wait in a lane, if there are any.
    fn send(&mut self, services: &mut TxnServices<'_>, mut lane: Lane, catalog: &CatalogSnapshot) {
        lane.sent = std::mem::take(&mut lane.next);
        let mut counts: Map<u32, u64> = Map::new();
        for (sequence, count) in lane.sent.iter().flat_map(|waiter| &waiter.calls) {
            *counts.entry(*sequence).or_default() += count;
        }
        let calls = counts.into_iter().map(|(oid, count)| (oid, count.max(cache_of(catalog, oid))));
        // If a move has separated the sequences meanwhile, the statements get too few values, and span.
        let Some((group, draw)) = Draw::taking(catalog, calls).pop_first() else { return };
        let work = Work::Shard(ShardWork::Draw(Box::new(draw)));
        self.requests += 1;
        self.lanes.insert(self.requests, lane);
        let start = Start::new(Owner::Values(self.requests), group, work);
        services.send(Input::Start(Start { lock_timeout_ms: LOCK_TIMEOUT_MS, ..start }));
    }

    /// Keeps the values that are left of sequences with CACHE.
    fn keep(&mut self, left: Vec<SequenceValues>, catalog: &CatalogSnapshot) {
        for values in left.into_iter().filter(|values| cache_of(catalog, values.sequence) > 1) {
            let Some(table) = catalog.table_by_oid(values.sequence) else { continue };
            self.cached.insert(values.sequence, ((table.storage_id, table.version), values));
        }
        self.cached.retain(|sequence, _| catalog.table_by_oid(*sequence).is_some());
    }
}

/// The number of values of a sequence that are allocated at once.
fn cache_of(catalog: &CatalogSnapshot, sequence: u32) -> u64 {
    let sequence = catalog.table_by_oid(sequence).and_then(|table| table.sequence);
    sequence.map_or(1, |definition| definition.cache.unsigned_abs().min(CACHED_MAX))
}

impl Session {
    /// Whether a query gets its sequence values before it is routed, and has none yet.
    pub(super) fn lacks_values(&self, catalog: &Catalog, query: &Query) -> bool {
        let Call::Local { planned, .. } = &query.call else { return false };
        if planned.sequences.is_empty() || !query.values.is_empty() || !is_distributed(planned) {
            return false;
        }
        self.running.as_ref().is_some_and(|running| !running.spans)
            && self.transaction.as_ref().is_none_or(|transaction| !transaction.changes_catalog)
            && calls_nextval_exactly_once(planned)
            && self
                .sequence_group(catalog, planned)
                .is_some_and(|group| Some(group) != home_of(planned).map(group_of_set))
    }

    /// The group that stores all sequences of a query, if it has any and they are together.
    pub(super) fn sequence_group(&self, catalog: &Catalog, planned: &Planned) -> Option<GroupId> {
        let ((first, _), others) = planned.sequences.split_first()?;
        let catalog = catalog.with_written(
            self.transaction.as_ref().and_then(|transaction| transaction.catalog_rows()),
        );
        let group = Draw::group_of(&catalog, *first);
        others.iter().all(|(oid, _)| Draw::group_of(&catalog, *oid) == group).then_some(group)
    }
}

impl Sessions {
    /// Gives a query its values and sends it, at once if this node keeps enough of them.
    pub(super) fn await_values(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        query: Box<Query>,
    ) {
        let Call::Local { planned, .. } = &query.call else { unreachable!("the call is local") };
        let calls = planned.sequences.iter().map(|(oid, count)| (*oid, u64::from(*count)));
        let (calls, catalog): (Calls, _) = (calls.collect(), self.snapshot());
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        running.stage = Stage::AwaitingValues(query);
        let waiter = Waiter { session: id, statement: running.number, calls };
        if let Some(values) = self.sequence_values.take(&waiter.calls, &catalog) {
            return self.resume_with(services, &waiter, Ok(values));
        }
        session.timing.wait(services.now, Some(Wait::Leader));
        let sequences: Vec<u32> = waiter.calls.iter().map(|(oid, _)| *oid).collect();
        if let Some(lane) =
            self.sequence_values.lanes.values_mut().find(|lane| lane.sequences == sequences)
        {
            lane.next.push(waiter);
        } else {
            let lane = Lane { sequences, sent: Vec::new(), next: vec![waiter] };
            self.sequence_values.send(services, lane, &catalog);
        }
    }

    /// Takes the end of a shared request for values.
    pub fn on_values(&mut self, services: &mut TxnServices<'_>, number: u64, event: FlowEvent) {
        let Some(mut lane) = self.sequence_values.lanes.remove(&number) else { return };
        let mut allocated = match event {
            FlowEvent::Shard(ShardReply::Values(values)) => Ok(values),
            FlowEvent::Failed(error) => Err(error),
            _ => Err(Error::internal("unexpected reply to a request for sequence values")),
        };
        for waiter in std::mem::take(&mut lane.sent) {
            let values = allocated.as_mut().map_err(|error| error.clone()).map(|ranges| {
                let shares = waiter.calls.iter().filter_map(|(sequence, count)| {
                    Some(split_off(
                        ranges.iter_mut().find(|range| range.sequence == *sequence)?,
                        *count,
                    ))
                });
                shares.collect()
            });
            self.resume_with(services, &waiter, values);
        }
        let catalog = self.snapshot();
        self.sequence_values.keep(allocated.unwrap_or_default(), &catalog);
        for waiter in std::mem::take(&mut lane.next) {
            match self.sequence_values.take(&waiter.calls, &catalog) {
                Some(values) => self.resume_with(services, &waiter, Ok(values)),
                None => lane.next.push(waiter),
            }
        }
        self.sequence_values.send(services, lane, &catalog);
    }

    /// Sends the query of a waiter, unless its statement has ended meanwhile.
    fn resume_with(
        &mut self,
        services: &mut TxnServices<'_>,
        waiter: &Waiter,
        values: Result<Vec<SequenceValues>, Error>,
    ) {
        let running = self.live.running_mut(waiter.session);
        let waits = running.filter(|running| {
            running.number == waiter.statement && matches!(running.stage, Stage::AwaitingValues(_))
        });
        let Some(running) = waits else { return };
        let Stage::AwaitingValues(mut query) = running.stage.take() else {
            unreachable!("the query awaits values")
        };
        let may_retry = [sqlstate::LOCK_NOT_AVAILABLE, sqlstate::SERIALIZATION_FAILURE];
        query.values = match values {
            Ok(values) => values,
            Err(error) if may_retry.contains(&error.sqlstate) => Vec::new(),
            Err(error) => return self.fail_running(services, waiter.session, error),
        };
        // A sequence that ends or cycles gives fewer values. A statement that runs as a spanning job can
        // allocate more.
        let counts = waiter.calls.iter().map(|(_, count)| *count);
        running.spans = !query.values.iter().map(|values| values.left).eq(counts);
        running.values.clone_from(&query.values);
        self.send_work(services, waiter.session, GroupId::ROWS, Work::Query(query));
    }
}
