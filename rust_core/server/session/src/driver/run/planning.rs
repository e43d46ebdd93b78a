//! Obtains the distributed plan of a query, from the cache or from the control plane.
//!
//! The planner sees queries that only read stored rows, if they have a distributed table or a large
//! local one. A query of local tables uses its plan only to run on several workers, or on a follower. Of a query that writes
//! or locks rows of distributed tables, the planner only finds the shards, and cuts the source of an INSERT.
//!
//! The tables of a query that stays within one home count as local.

use phantom_base::GroupId;
use phantom_base::sync::Arc;
use phantom_catalog::{NO_COLOCATION, only_home};
use phantom_distsql::{Plan, encode_facts};
use phantom_mvcc::key::group_of_set;
use phantom_settings::Freshness;
use phantom_statement::Planned;

use super::pins::{has_scans_to_pin, home_of};
use super::placing::is_distributed;
use crate::driver::decisions::encode_query;
use crate::driver::decisions::routes::Route;
use crate::driver::slow::Wait;
use crate::driver::state::{Running, Session};
use crate::driver::{SessionId, Sessions, TxnServices};

/// Local tables with fewer rows are not worth several workers.
const PARALLEL_ROWS_MIN: u64 = 50_000;
/// Local tables with fewer rows are not worth a read barrier.
const REPLICA_ROWS_MIN: u64 = 100;
/// A query with a larger tree is not planned: that would hold up the control plane.
const TREE_BYTES_MAX: usize = 64 << 10;

/// The query of a statement that the planner may see: its own, or the one that it explains.
fn plannable(planned: &Arc<Planned>) -> Option<&Arc<Planned>> {
    let query = planned.explained.as_ref().unwrap_or(planned);
    let has_stored_rows = !query.asks.catalog
        && !query.signals_sessions
        && query.tables.iter().all(|table| table.colocation != NO_COLOCATION);
    if query.point.is_some()
        || query.tables.is_empty()
        || !has_stored_rows
        || home_of(query).is_some() && (query.takes_locks() || only_group(query).is_none())
    {
        return None;
    }
    let gains = if query.takes_locks() {
        planned.explained.is_none() && is_distributed(query) && has_scans_to_pin(query)
    } else {
        query.sequences.is_empty()
    };
    gains.then_some(query)
}

/// The group that holds all tables of a query whole: that of the local tables, or a home.
fn only_group(query: &Planned) -> Option<GroupId> {
    if is_distributed(query) {
        only_home(&query.tables).map(group_of_set)
    } else {
        Some(GroupId::ROWS)
    }
}

/// Whether this node has a copy of a group. All nodes store the local tables.
fn has_copy(services: &TxnServices<'_>, group: GroupId) -> bool {
    group == GroupId::ROWS || services.leaders.is_readable(group)
}

impl Session {
    /// False in a transaction with descriptors of its own, whose plans would displace those of other sessions.
    fn plans_are_shared(&self) -> bool {
        let transaction = self.transaction.as_ref();
        transaction.is_none_or(|transaction| !transaction.changes_catalog)
    }

    /// Whether the session's query of local tables may relieve their leader by running on this node's replica.
    fn may_use_replica(&self, services: &TxnServices<'_>, group: GroupId) -> bool {
        let settings = self.pg.settings();
        has_copy(services, group)
            && services.leaders.leader(group) != services.gateway.node()
            && !self.needs_transaction(Some(group))
            && self.held().is_none()
            && settings.freshness() == Freshness::Newest
            && settings.has_pushdown()
    }

    /// Whether the session's query of local tables may run on this node's workers instead of at the leader.
    fn may_use_workers(&self, services: &TxnServices<'_>, group: GroupId, workers: usize) -> bool {
        let settings = self.pg.settings();
        // Without shards, a transaction gets its snapshot from the leader that runs its first query.
        let has_timestamp =
            settings.isolation().is_read_committed() || services.leaders.has_shards();
        workers > 1
            && has_copy(services, group)
            && has_timestamp
            && settings.freshness() == Freshness::Newest
            && settings.has_pushdown()
            && settings.has_parallel_scans()
    }
}

impl Sessions {
    /// How many distributed plans were requested from the control plane.
    pub fn plan_requests(&self) -> u64 {
        self.routes.plan_requests()
    }

    /// Runs a query by its distributed plan, or requests that. False if it runs without one.
    pub(super) fn begin_planned(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        planned: &Arc<Planned>,
    ) -> bool {
        let Some(query) = plannable(planned) else { return false };

        // A query on local tables needs a plan only to run in parallel, or on a follower.
        let session = &mut self.live[id];
        let group = only_group(query);
        let is_too_large = query.encoded.len() > TREE_BYTES_MAX;
        let may_use_replica = group.is_some_and(|group| session.may_use_replica(services, group));
        let may_gain = may_use_replica
            || group.is_some_and(|group| {
                session.may_use_workers(services, group, self.runtime.sql_workers())
            });
        if group.is_some() && (is_too_large || !may_gain) {
            return false;
        }

        let reason = if session.pg.settings().has_pushdown() {
            is_too_large.then_some("the statement is too large to plan")
        } else {
            Some("phantom.pushdown is off")
        };
        if let Some(reason) = reason {
            return self.run_plan(services, id, query, Arc::new(Plan::spanning(reason)));
        }

        // Reuse a cached plan.
        let catalog = self.catalogs.of(session);
        let rows = || self.catalog.estimated_rows(&query.tables);
        let cached = session
            .plans_are_shared()
            .then(|| self.routes.plan(query, &catalog, services.now, rows));
        if let Some(plan) =
            cached.flatten().filter(|plan| plan.reads_many_rows.is_some() || !may_use_replica)
        {
            return self.run_plan(services, id, query, plan);
        }

        self.routes.sweep_if_due(&self.catalog.snapshot());

        // Small local tables gain nothing. Cache that decision too.
        let rows = rows();
        let rows_min = if may_use_replica { REPLICA_ROWS_MIN } else { PARALLEL_ROWS_MIN };
        if group.is_some() && rows.iter().all(|rows| *rows < rows_min) {
            if session.plans_are_shared() {
                let mut plan = Plan::spanning("");
                plan.reads_many_rows = may_use_replica.then_some(false);
                self.routes.keep_plan(query, &catalog, services.now, rows, (Arc::new(plan), 0));
            }
            return false;
        }

        // Request a plan from the control plane.
        session.timing.wait(services.now, Some(Wait::Decision));
        self.routes.count_request();
        self.ask(
            id,
            "plan",
            encode_query(query, catalog.version(), Some(&encode_facts(query, &rows))),
        );
        true
    }

    /// Takes the planner's answer, and runs the query.
    pub(super) fn on_plan(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        route: Route,
        encoded: &[u8],
    ) {
        let running = self.live.running(id);
        let Some(planned) = running.and_then(Running::query).cloned() else { return };
        let query = planned.explained.as_ref().unwrap_or(&planned);

        // An invalid answer does not fail the query, which then runs without pushdown.
        let plan = Arc::new(Plan::decode(encoded, &query.query).unwrap_or_else(|error| {
            Plan::spanning(&format!("the planner's answer is invalid: {error}"))
        }));
        if self.live[id].plans_are_shared() {
            let catalog = self.catalog.snapshot();
            let rows = self.catalog.estimated_rows(&query.tables);
            self.routes.keep_plan(
                query,
                &catalog,
                services.now,
                rows,
                (Arc::clone(&plan), encoded.len()),
            );
            self.routes.keep(query, &catalog, route);
        }

        if !self.run_plan(services, id, query, plan) {
            let group = route.group.filter(|_| planned.explained.is_none());
            self.follow(services, id, Route { group });
        }
    }

    /// Runs a query by a plan; false for a query of local tables that gains nothing by it.
    fn run_plan(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        query: &Planned,
        plan: Arc<Plan>,
    ) -> bool {
        let session = &mut self.live[id];
        let group = only_group(query);
        let is_used = group.is_none_or(|group| {
            plan.has_fragments()
                && session.may_use_workers(services, group, self.runtime.sql_workers())
        });
        let may_use_replica = group.is_some_and(|group| session.may_use_replica(services, group));
        let running = session.running.as_mut().expect("a statement is running");
        if !is_used {
            running.prefers_replica = may_use_replica && plan.reads_many_rows == Some(true);
            return false;
        }
        running.plan = Some(plan);
        self.start_flow(services, id, self.catalog.group(), false);
        true
    }
}
