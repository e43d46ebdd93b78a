//! Where a query runs: at the leader of one group, or on this node over several groups.
//!
//! A statement whose rows of distributed tables all lie in one shard goes to that shard's leader. All other
//! statements *span*: they run on this node over several groups. Shard leaders know nothing of uncommitted
//! descriptors, or of the advisory locks, sequences, writes and serializable reads in other groups, so a
//! statement that needs any of those spans too.

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{GroupId, Set, mutant};
use phantom_catalog::{NO_COLOCATION, Table, only_home};
use phantom_distsql::{Caller, Plan, Pushdown, Request, locks_proxied_rows};
use phantom_gateway::{LARGE_BYTES, Owner, Transaction, Written};
use phantom_leader::catalog::Catalog;
use phantom_leader::work::{Call, Level, Query, Work};
use phantom_memory::Meter;
use phantom_mvcc::key::{group_of_set, set_of_group};
use phantom_statement::Planned;
use phantom_types::{Datum, EvalContext};

use super::pins;
use crate::driver::TxnServices;
use crate::driver::slow::Wait;
use crate::driver::state::{Session, Stage};
use crate::driver::transaction::Snapshot;

/// An older snapshot, in milliseconds, is read on this node: other nodes keep no versions for it.
const SNAPSHOT_YOUNG_MS: u64 = 20_000;
/// A statement with more bytes of values spans.
const PINNED_BYTES_MAX: usize = 1 << 20;

impl Session {
    /// The group whose leader runs a query that would go to `group` without shards; `None` if it spans.
    pub(super) fn place(
        &self,
        services: &TxnServices<'_>,
        catalog: &Catalog,
        group: GroupId,
        query: &Query,
    ) -> Option<GroupId> {
        // The leader that has the session's advisory locks must verify them.
        let has_locks = |group: &GroupId| {
            self.held().is_none_or(|locks| locks.group == *group)
                || mutant!("locks_in_another_group_unverified")
        };
        self.group_of_rows(services, catalog, group, query).filter(has_locks)
    }

    /// Like `place`, for a session without advisory locks.
    fn group_of_rows(
        &self,
        services: &TxnServices<'_>,
        catalog: &Catalog,
        group: GroupId,
        query: &Query,
    ) -> Option<GroupId> {
        let Call::Local { planned, parameters } = &query.call else { return Some(group) };
        let running = self.running.as_ref().expect("a statement is running");
        let transaction = self.transaction.as_deref();
        // A leader has only the transaction's newest writes, and would restart a write at a timestamp of its own.
        if planned.query.pauses()
            || running.hides_writes()
            || running.view.is_some() && planned.takes_locks()
        {
            return None;
        }
        if is_costly_to_send(query, planned, group, services) {
            return None;
        }
        // The planner does not find the shards that the checks of policies read.
        if planned.query.has_event_checks() && is_distributed(planned) {
            return None;
        }
        let snapshot = running.view_snapshot().or_else(|| transaction?.snapshot.as_ref());
        let is_old = snapshot.is_some_and(|snapshot| {
            services.leaders.hlc().ms() > snapshot.reading.at().ms() + SNAPSHOT_YOUNG_MS
        });

        // A statement on local tables normally runs at their leader, and one without tables at that of its sequences.
        let sequence_group = self.sequence_group(catalog, planned);
        if !is_distributed(planned) {
            if !planned.sequences.is_empty() && sequence_group != Some(group) {
                let needs_catalog = planned.asks.catalog
                    || transaction.is_some_and(|transaction| transaction.changes_catalog);
                return sequence_group.filter(|_| {
                    planned.tables.is_empty() && !(needs_catalog || running.spans || is_old)
                });
            }
            let spans =
                !planned.locks.is_empty() && locks_proxied_rows(planned, &catalog.snapshot());
            return (!spans && !is_old && running.plan.is_none()).then_some(group);
        }

        // A shard's leader takes only small statements that need no state from another group.
        let home = only_home(&planned.tables).map(group_of_set);
        let scans_references = || planned.scanned_references().next().is_some();
        let is_simple = transaction.is_none_or(|transaction| {
            // A leader that has all of the transaction's writes can tell when they must become intents.
            let is_small = transaction.state().size_bytes()
                <= services.spans.intents_from_bytes() / 2
                || transaction.state().groups.keys().all(|group| Some(*group) == home);
            let has_written =
                transaction.state().groups.get(&GroupId::ROWS).is_some_and(Written::has_rows);
            // Only locks protect the parents that a shard has read, and a rollback to a savepoint frees those.
            let may_unlock =
                transaction.state().level == Level::Serializable && transaction.has_savepoint();
            let needs_their_leader = (has_written || may_unlock)
                && planned.read_references().next().is_some()
                || transaction.state().level == Level::Serializable && scans_references();
            !transaction.changes_catalog
                && is_small
                && !needs_their_leader
                && changed_tables(planned, transaction.state(), snapshot).is_empty()
        });
        let is_small = query.call.size_bytes() <= PINNED_BYTES_MAX;
        let is_parallel = running.plan.is_some() && home.is_some();
        if running.spans || !is_small || !is_simple || is_old || is_parallel {
            return None;
        }

        // Find the one shard to which the keys or the conditions confine the statement.
        let is_by_key = query.is_point && !pins::has_parents_outside(planned);
        let set = if is_by_key && planned.sequences.is_empty() && !planned.query.may_be_volatile() {
            pins::set_of_keys(planned, parameters, &query.eval)
        } else {
            pins::set_of_pins(
                planned,
                running.plan.as_deref(),
                parameters,
                query,
                sequence_group.map(set_of_group),
            )
        };
        set.map(group_of_set)
    }

    /// Runs the session's query on this node, over all groups of its tables.
    pub(super) fn span(&mut self, services: &mut TxnServices<'_>, catalog: &Catalog, query: Query) {
        let Call::Local { planned, parameters } = query.call else {
            unreachable!("a session's calls are always local")
        };
        let running = self.running.as_ref().expect("a statement is running");
        let defers = running.is_part;
        let is_prunable = !planned.takes_locks() || !running.spans && pins::may_narrow(&planned);
        // A write that pauses changes its storage as it goes, and tasks could not follow.
        let may_cut =
            !planned.takes_locks() || !planned.query.pauses() && planned.query.analysis.is_none();
        let plan = running
            .plan
            .clone()
            .filter(|plan| if plan.has_fragments() { may_cut } else { is_prunable });
        if planned.takes_locks() {
            self.begin_implicit_transaction(services);
        }

        // Find the tables that have changed since the statement's snapshot.
        let caller = self.caller(services);
        let running = self.running.as_ref().expect("a statement is running");
        let snapshot =
            running.view_snapshot().or_else(|| self.transaction.as_ref()?.snapshot.as_ref());
        let view = running.view.as_ref().and_then(|view| view.writes.clone());
        let changed = caller
            .transaction
            .as_ref()
            .map(|transaction| changed_tables(&planned, transaction, snapshot));
        // Storage that the applied catalog does not name is the transaction's own, and complete.
        let applied = catalog.snapshot();
        let committed = changed.into_iter().flatten().filter_map(|bound| {
            applied
                .table_by_oid(bound.oid)
                .filter(|table| table.storage_id == bound.storage_id)
                .cloned()
        });
        let changed_tables = committed.collect();

        // Prune the shards that the parameters rule out.
        let (eval, values) = (query.eval, query.values);
        // Leaders cannot check the tables that the transaction has changed.
        let first_sets = (is_distributed(&planned)
            && self.transaction.as_ref().is_none_or(|transaction| !transaction.changes_catalog))
        .then(|| pins::first_sets(&planned, running.plan.as_deref(), &parameters, &eval))
        .flatten();
        let narrowed = match &plan {
            Some(plan) => Some(plan.bind(&planned, &parameters, &eval)),
            None => pruned_by_keys(&planned, &parameters, &eval),
        };
        // The storage of a plan hides the rows of other shards. A write must fail if it needs those rows, so
        // a write whose plan has fragments is not pinned to shards.
        let plan = plan.or_else(|| narrowed.is_some().then(|| Arc::new(Plan::spanning(""))));
        let plan = plan.filter(|plan| !planned.takes_locks() || plan.has_fragments());
        let (planned, pushdown) = (narrowed.map_or(planned, Arc::new), plan.map(Pushdown::new));

        let query = phantom_distsql::Query {
            caller,
            planned,
            parameters,
            eval,
            defers,
            changed_tables,
            repeated_reads: query.repeated_reads,
            pushdown,
            values,
            view,
            first_sets,
            former_locks: running.view.as_ref().and_then(|view| view.former_locks),
            renewals: running.view.as_ref().map_or(0, |view| view.renewals),
        };
        self.submit_job(services, Request::Query(Box::new(query)), Stage::Submitted);
    }

    /// The session's state that a spanning job needs.
    pub(in crate::driver) fn caller(&mut self, services: &mut TxnServices<'_>) -> Caller {
        let transaction = self.needs_transaction(None).then(|| {
            let (level, read_ts) = self.isolation(services);
            let listed_at = self.listed_at();
            let transaction = self.transaction(services);
            let has_locked_reads = !transaction.locked_reads.is_empty();
            Transaction {
                level,
                read_ts,
                has_locked_reads,
                listed_at,
                ..transaction.state().clone()
            }
        });
        let lock_timeout_ms = self.pg.settings().lock_timeout_ms();
        Caller { transaction, pid: self.pg.identity().pid, held: self.held(), lock_timeout_ms }
    }

    /// Submits a spanning job for the session's statement, which waits for it in `stage`.
    pub(in crate::driver) fn submit_job(
        &mut self,
        services: &mut TxnServices<'_>,
        job: Request,
        stage: Stage,
    ) {
        let running = self.running.as_mut().expect("a statement is running");
        debug_assert!(stage.has_request(), "the result of the job would be dropped");
        running.stage = stage;
        self.timing.wait(services.now, Some(Wait::Leader));
        services.spans.submit(Owner::Session(self.id, running.number), job, services.gateway);
    }

    /// Whether work must wait for a snapshot of all groups, which a leader's clock alone cannot give.
    pub(super) fn lacks_snapshot(
        &mut self,
        services: &mut TxnServices<'_>,
        catalog: &Catalog,
        group: GroupId,
        work: &Work,
    ) -> bool {
        let has_shards = match work {
            Work::Query(query) => match &query.call {
                Call::Local { planned, .. } => {
                    (services.leaders.has_shards() || is_distributed(planned))
                        && !mutant!("snapshot_from_one_leader")
                }
                Call::Remote { .. } => false,
            },
            Work::WriteRows(_) => services.leaders.has_shards(),
            _ => false,
        };
        let Work::Query(query) = work else { return has_shards && self.wants_snapshot(services) };
        // Without shards a leader chooses the snapshot, but a spanning query meets none. And the gateway
        // learns that choice only on success, while a savepoint lets the transaction outlive a failure.
        self.wants_snapshot(services)
            && (has_shards
                || self.transaction(services).has_savepoint()
                || self.place(services, catalog, group, query).is_none())
    }
}

/// Whether large values would be encoded here and decoded at the leader, both on event loops. Rows are only copied.
fn is_costly_to_send(
    query: &Query,
    planned: &Planned,
    group: GroupId,
    services: &TxnServices<'_>,
) -> bool {
    query.call.size_bytes() >= LARGE_BYTES
        && services.leaders.leader(group) != services.gateway.node()
        && !planned.point.as_ref().is_some_and(|point| point.is_required)
}

/// Records a serializable query's reads of tables that its transaction has rewritten. A rollback to a savepoint would
/// bring their former storage back, in which others then write.
pub(super) fn note_rewritten_reads(
    session: &mut Session,
    services: &mut TxnServices<'_>,
    applied: &Catalog,
) {
    let is_needed = session
        .transaction
        .as_ref()
        .is_some_and(|transaction| transaction.changes_catalog && transaction.has_savepoint())
        && session.isolation(services).0 == Level::Serializable;
    let planned =
        session.running.as_ref().and_then(|running| running.query()).filter(|_| is_needed);
    let Some((planned, transaction)) = planned.zip(session.transaction.as_ref()) else { return };
    let applied = applied.snapshot();
    let is_plain_insert = matches!(&planned.query.command, phantom_ir::bound::Command::Insert(insert) if !insert.skip_conflicts && insert.update.is_none());
    let is_read = |(at, _): &(u16, _)| !is_plain_insert || *at != planned.query.target;
    for (_, table) in (0..).zip(&planned.tables).filter(is_read) {
        if let Some(former) = applied
            .table_by_oid(table.oid)
            .filter(|committed| committed.storage_id != table.storage_id)
        {
            transaction.state().reads.add_table(former);
        }
    }
}

/// Remembers the tables of a serializable transaction's query that runs at a lower level, under a savepoint.
pub(super) fn note_locked_reads(
    session: &mut Session,
    services: &mut TxnServices<'_>,
    applied: &Catalog,
    work: &Work,
) {
    let Work::Query(query) = work else { return };
    let Call::Local { planned, .. } = &query.call else { return };
    let may_unlock = session.transaction.as_ref().is_some_and(|transaction| {
        transaction.state().level == Level::Serializable && transaction.has_savepoint()
    });
    if may_unlock && session.isolation(services).0 != Level::Serializable {
        let applied = applied.snapshot();
        let tables = planned
            .tables
            .iter()
            .filter_map(|table| Some((table.oid, Arc::clone(applied.table_by_oid(table.oid)?))));
        session.transaction(services).locked_reads.extend(tables);
    }
}

/// Whether a query has a distributed table.
pub(super) fn is_distributed(planned: &Planned) -> bool {
    planned.tables.iter().any(|table| table.is_distributed())
}

/// The tables of a query whose descriptors may be newer than its transaction's snapshot.
fn changed_tables<'p>(
    planned: &'p Planned,
    transaction: &Transaction,
    snapshot: Option<&Snapshot>,
) -> Vec<&'p Arc<Table>> {
    let is_unchanged = |table: &Table| {
        let at_snapshot = snapshot.and_then(|snapshot| snapshot.catalog.table_by_oid(table.oid));
        table.colocation == NO_COLOCATION
            || at_snapshot.is_some_and(|at_snapshot| at_snapshot.version == table.version)
    };
    let tables =
        planned.tables.iter().filter(|_| transaction.read_ts.is_some() || snapshot.is_some());
    tables.filter(|table| !is_unchanged(table)).collect()
}

/// A read by key with its table narrowed to the shards of its keys, so that no others are fenced.
fn pruned_by_keys(planned: &Planned, parameters: &[Datum], eval: &EvalContext) -> Option<Planned> {
    let point = planned.point.as_ref().filter(|_| !planned.takes_locks())?;
    let [table] = planned.tables.as_slice() else { return None };
    if !table.is_distributed() || !planned.sequences.is_empty() || planned.query.may_be_volatile() {
        return None;
    }
    let eval = EvalContext { meter: Meter::brief(), ..eval.clone() };
    let touched = contain("routing", || point.run(parameters, &eval).touches(&[], false)).ok()?;
    let places = point.places(&touched);
    let sets =
        places.map(|(key_table, key, _)| (key_table.oid == table.oid).then(|| table.set_of(key)));
    let sets = sets.collect::<Option<Set<u32>>>().filter(|sets| !sets.is_empty())?;
    let tables = vec![Arc::new(table.narrowed(|set| sets.contains(&set)))];
    (!eval.meter.ran_out()).then(|| Planned { tables, ..planned.clone() })
}
