//! The contents of the views of a transaction's running statements (`phantom_statement::routine::view`).
//!
//! A view keeps the write buffers as they were when its statement began. At READ COMMITTED it also gets a timestamp,
//! before the first of several queries; higher levels use the transaction's. A query that would write or lock a row
//! which has changed since that timestamp gives the view a new one.

use std::sync::Weak;

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Map, Set};
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_distsql::ViewWrites;
use phantom_gateway::Written;
use phantom_leader::work::{FlowId, UncommittedResult};
use phantom_mvcc::key::RelationId;
use phantom_statement::routine::view::{OpenView, Suspension, ViewUse};
use phantom_statement::{Planned, Prepared};

use super::Snapshot;

/// The work to repeat after a view has got a new timestamp.
pub enum Renewal {
    /// The running query, which was the first to read at the view.
    Query,
    /// The whole statement.
    Statement,
    /// The statement's effects rest on earlier reads and cannot be undone, so it fails.
    Refused,
}

/// The open views, outermost first.
#[derive(Default)]
pub struct Views {
    stack: Vec<View>,
    /// The views of cursors between their fetches, by number.
    suspended: Map<u64, View>,
    /// The running statement's relation to the innermost view.
    usage: ViewUse,
    /// The first flow of the last statement that has taken locks.
    pub locks_from: FlowId,
    /// Whether that statement has met an outdated view. Its locks stay for the next attempt.
    has_former_locks: bool,
}

struct View {
    open: OpenView,
    snapshot: Option<Snapshot>,
    /// The number of queries that have begun at that snapshot.
    reads: u64,
    renewals: u32,
    writes: ViewWrites,
    /// The OIDs of the tables that were written since the view began.
    written: Set<u32>,
    /// Whether that list may be incomplete, after a schema change or a suspension.
    has_unlisted_writes: bool,
    /// Lives while the view belongs to an open cursor.
    lease: Weak<()>,
}

/// The differences between a view and the newest state, as far as they concern one query.
pub struct ViewRead {
    pub snapshot: Option<Snapshot>,
    /// Set if the transaction has written a table that the query scans.
    pub writes: Option<ViewWrites>,
    /// See `span::Query::former_locks`.
    pub former_locks: Option<FlowId>,
    /// See `span::Query::renewals`.
    pub renewals: u32,
}

impl View {
    fn writes_for(&self, planned: &Planned, usage: ViewUse) -> ViewWrites {
        let mut writes = self.writes.clone();
        if matches!(usage, ViewUse::Reads { is_select: true, .. }) && !planned.query.is_write() {
            // FOR UPDATE leaves a changed row out, whatever has changed it.
            writes.written_by_routines.clear();
        }
        writes
    }

    fn lacks_snapshot(&self) -> bool {
        self.open.has_later_reads && self.snapshot.is_none()
    }
}

impl Views {
    /// Closes the views that are no longer `open`, and opens the new ones over the transaction's writes.
    pub fn update(&mut self, open: &[OpenView], usage: ViewUse, groups: &Map<GroupId, Written>) {
        self.usage = usage;
        self.close_from(open.len());
        for (at, open) in open.iter().copied().enumerate() {
            match self.stack.get_mut(at) {
                Some(view) if view.open.number == open.number => view.open = open,
                _ => {
                    self.close_from(at);
                    let view = self.suspended.remove(&open.number).unwrap_or_else(|| View {
                        open,
                        snapshot: None,
                        reads: 0,
                        renewals: 0,
                        writes: ViewWrites {
                            groups: groups.clone(),
                            written_by_routines: Set::new(),
                        },
                        written: Set::new(),
                        has_unlisted_writes: false,
                        lease: Weak::new(),
                    });
                    self.stack.push(view);
                }
            }
        }
    }

    /// Closes the views from a position on, but keeps those of open cursors.
    fn close_from(&mut self, at: usize) {
        for view in self
            .stack
            .drain(at.min(self.stack.len())..)
            .filter(|view| view.lease.strong_count() > 0)
        {
            self.suspended.insert(view.open.number, View { has_unlisted_writes: true, ..view });
        }
        self.suspended.retain(|_, view| view.lease.strong_count() > 0);
    }

    /// Closes the views of the client's statement, which has ended.
    pub fn close_all(&mut self) {
        self.close_from(0);
        *self = Self { suspended: std::mem::take(&mut self.suspended), ..Self::default() };
    }

    /// Makes the innermost view last as long as its cursor.
    pub fn lease(&mut self, suspension: &Suspension) {
        if let Some(view) =
            self.stack.last_mut().filter(|view| Some(view.open.number) == suspension.view)
        {
            view.lease = suspension.lease.clone();
        }
    }

    /// Whether a view that later queries read has no timestamp.
    pub fn lacks_snapshot(&self) -> bool {
        self.stack.iter().any(View::lacks_snapshot)
    }

    /// The snapshot of the innermost view, if it has one of its own.
    pub(super) fn innermost_snapshot(&self) -> Option<&Snapshot> {
        self.stack.last()?.snapshot.as_ref()
    }

    /// Gives a snapshot to the views that lack one.
    pub fn set_snapshot(&mut self, snapshot: &Snapshot) {
        for view in self.stack.iter_mut().filter(|view| view.lacks_snapshot()) {
            view.snapshot = Some(snapshot.clone_pinned());
        }
    }

    /// Drops the innermost view's timestamp after a conflict, unless that would split the view.
    pub fn renew(&mut self, has_locked: bool) -> Renewal {
        let view = self.stack.last_mut().expect("a query has read at a view");
        let renewal = match self.usage {
            _ if view.reads <= 1 => Renewal::Query,
            ViewUse::Reads { can_restart: true, .. } => Renewal::Statement,
            _ => return Renewal::Refused,
        };
        view.snapshot = None;
        view.reads = 0;
        view.renewals += 1;
        self.has_former_locks |= has_locked;
        renewal
    }

    /// Starts a statement, whose flows begin with `next_flow`. Returns the state that it must read, or `None` if the
    /// newest one will do.
    pub fn begin_read(&mut self, statement: &Prepared, next_flow: FlowId) -> Option<Box<ViewRead>> {
        let mut former_locks = None;
        if statement
            .query()
            .is_none_or(|planned| planned.takes_locks() || planned.has_internal_requests)
        {
            former_locks = std::mem::take(&mut self.has_former_locks).then_some(self.locks_from);
            self.locks_from = former_locks.unwrap_or(next_flow);
        }

        let view = self.stack.last_mut().filter(|_| matches!(self.usage, ViewUse::Reads { .. }))?;
        let planned = statement.query().filter(|planned| has_stored_table(planned))?;
        view.reads += 1;
        let is_plain_values = view.has_unlisted_writes
            || planned.scanned_tables().any(|(_, table)| view.written.contains(&table.oid));
        let snapshot = view.snapshot.as_ref().map(Snapshot::clone_pinned);
        let writes = is_plain_values.then(|| view.writes_for(planned, self.usage));
        // Advisory locks precede the query, and must not be released with the former locks.
        let former_locks = former_locks.filter(|_| !planned.has_internal_requests);
        let is_needed = snapshot.is_some() || writes.is_some() || former_locks.is_some();
        is_needed
            .then(|| Box::new(ViewRead { snapshot, writes, former_locks, renewals: view.renewals }))
    }

    /// Takes back `begin_read` for a query that must be bound again, and so has read nothing.
    pub fn cancel_read(&mut self) {
        if let Some(view) = self.stack.last_mut() {
            view.reads = view.reads.saturating_sub(1);
        }
    }

    /// Continues a query whose calls have had effects. Returns the writes of its view, if it writes or locks.
    pub fn resume(&mut self, planned: &Planned, locks_from: FlowId) -> Option<ViewWrites> {
        self.locks_from = locks_from;
        let view = self.stack.last_mut()?;
        // The query can no longer be repeated by itself.
        view.reads += 1;
        planned.takes_locks().then(|| view.writes_for(planned, self.usage))
    }

    /// Records which of its tables the running statement has written.
    pub fn note_writes(&mut self, tables: &[Arc<Table>], kept: &UncommittedResult) {
        let Some(innermost) = self.stack.len().checked_sub(1) else { return };
        let relations = kept.writes.iter().filter_map(|(key, _)| RelationId::parse(key));
        let storages: Set<u32> = relations.map(|(relation, _)| relation.number).collect();
        // The keys of intents are not known here.
        let is_plain_values =
            |table: &&Arc<Table>| !kept.intents.is_empty() || storages.contains(&table.storage_id);
        let written = tables.iter().filter(is_plain_values).map(|table| table.oid);
        for (at, view) in self.stack.iter_mut().enumerate() {
            view.written.extend(written.clone());
            if at < innermost || self.usage == ViewUse::Independent {
                view.writes.written_by_routines.extend(written.clone());
            }
        }
    }

    /// Records that the running statement has changed a schema.
    pub fn note_schema_change(&mut self) {
        for view in &mut self.stack {
            view.has_unlisted_writes = true;
        }
    }
}

/// Whether a query uses a table other than the system relations.
pub fn has_stored_table(planned: &Planned) -> bool {
    planned.tables.iter().any(|table| table.colocation != NO_COLOCATION)
}
