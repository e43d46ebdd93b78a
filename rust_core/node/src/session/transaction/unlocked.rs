//! The relations that a transaction has used without a lock, where PostgreSQL would hold one until its end.
//!
//! A transaction that writes must not combine their states from before and after an exclusive change. Descriptors show
//! a change such as TRUNCATE. Leaders detect the others at the commit (`UnlockedReads`).

use phantom_base::release::ReleaseLevel;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Result, Set, Timestamp};
use phantom_mvcc::key::{group_of_set, set_of_group};
use phantom_query::bound::{Expr, ExprKind, Query};
use phantom_query::catalog::{CatalogSnapshot, NO_COLOCATION, Table};
use phantom_sql::statement::Planned;
use phantom_txn::leader::{UnlockedReads, changed_since_use};
use phantom_types::is_temporary;

use crate::session::TxnServices;
use crate::session::catalogs::SessionCatalogs;
use crate::session::state::{PendingStatement, Session};

/// The reads that each group must check.
pub type ReadChecks = Map<GroupId, Arc<UnlockedReads>>;

/// The first use of each such relation, by OID.
#[derive(Default)]
pub struct UnlockedUses {
    uses: Map<u32, FirstUse>,
    /// The committed catalog at the first of them.
    first_catalog: Option<Arc<CatalogSnapshot>>,
    /// Set once a query has read a later state. The transaction can then commit no writes.
    conflict: Option<Error>,
}

struct FirstUse {
    /// The relation's committed descriptor at that time.
    relation: Arc<Table>,
    at: Timestamp,
    statement: u64,
    /// Whether it is a sequence from which a later statement has drawn too.
    is_drawn_again: bool,
}

/// Whether a schema change has given a relation other rows, or has taken it from its name or its parent.
fn is_replaced(former: &Table, catalog: &CatalogSnapshot) -> bool {
    catalog.table_by_oid(former.oid).is_none_or(|now| replaces(former, now))
}

fn replaces(former: &Table, now: &Table) -> bool {
    let parent = |it: &Table| it.partition.as_ref().map(|of| of.parent);
    now.has_replaced_contents(former)
        || (&now.schema, &now.name) != (&former.schema, &former.name)
        || parent(now) != parent(former)
        || now.inheritance.parents != former.inheritance.parents
}

/// Whether PostgreSQL takes ACCESS EXCLUSIVE for a change of a table. `now` is `None` if it is dropped.
pub(super) fn excludes_readers(former: &Table, now: Option<&Table>) -> bool {
    let constraints = |table: &Table| -> Set<u32> {
        let indexed = table.indexes.iter().filter(|it| it.is_constraint).map(|it| it.oid);
        indexed.chain(table.checks.iter().map(|it| it.oid)).collect()
    };
    // A weaker lock is enough to add these.
    let attached = |table: &Table| -> Set<u32> {
        let indexes = table.indexes.iter().map(|it| it.oid);
        let triggers = table.triggers.iter().map(|it| it.oid);
        indexes.chain(triggers).chain(table.foreign_keys.iter().map(|it| it.oid)).collect()
    };
    now.is_none_or(|now| {
        replaces(former, now)
            || now.columns != former.columns
            || now.primary_key != former.primary_key
            || now.partitioning != former.partitioning
            || now.security != former.security
            || now.access.owner != former.access.owner
            || constraints(now) != constraints(former)
            || !attached(now).is_superset(&attached(former))
    })
}

/// Whether a query may find other rows or values in a relation than it would under a former descriptor.
fn reads_otherwise(former: &Table, now: &Table, planned: &Planned) -> bool {
    let mut columns = former.columns.iter().zip(&now.columns);
    let is_added_or_renamed = |expr: &Expr| {
        let ExprKind::Column { relation, attnum } = expr.kind else { return false };
        planned.tables.get(usize::from(relation)).is_some_and(|it| it.oid == now.oid)
            && former.column(attnum).map(|it| &it.name) != now.column(attnum).map(|it| &it.name)
    };
    // The owner and the options of a view decide whose policies apply.
    let follows_owner = now.is_view() || now.security.is_enabled;
    now.view != former.view
        || now.security != former.security
        || follows_owner && now.access.owner != former.access.owner
        || now.is_view() && now.hints != former.hints
        || columns.any(|(then, now)| now.is_dropped && !then.is_dropped)
        || has_expr(&planned.query, &is_added_or_renamed)
}

fn has_expr(query: &Query, test: &dyn Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut |it| test(it)));
    query.for_each_query(&mut |inside| found = found || has_expr(inside, test));
    found
}

/// The sets in which commits may check their reads of a relation.
pub fn sets_with_readers(relation: &Table) -> Set<u32> {
    let is_shared = relation.colocation != NO_COLOCATION && !is_temporary(&relation.schema);
    relation.sets().chain([relation.colocation]).filter(|_| is_shared).collect()
}

pub(super) fn checks_of(checks: &mut ReadChecks, group: GroupId) -> &mut UnlockedReads {
    let empty = || Arc::new(UnlockedReads { set: set_of_group(group), ..UnlockedReads::default() });
    Arc::make_mut(checks.entry(group).or_insert_with(empty))
}

/// Closes the tables that a transaction has altered to their readers, if a statement is about to write their rows. Until
/// then the readers see the same values as afterwards. Returns the next group whose flush must take such locks.
pub(in crate::session) fn close_altered_tables(
    session: &mut Session,
    catalogs: &SessionCatalogs,
    services: &TxnServices<'_>,
    begun: &PendingStatement,
) -> Option<GroupId> {
    let is_needed = session.transaction.as_ref()?.changes_catalog
        && begun.is_part
        && begun.resumes.is_none()
        && begun.statement.step_kind().is_none()
        && ReleaseLevel::of(services.leaders.common_features()) >= ReleaseLevel(1);
    let planned = begun.statement.query().filter(|_| is_needed)?;
    let committed = catalogs.committed(session);
    let transaction = session.transaction.as_mut()?;

    for table in planned.tables.iter().filter(|it| planned.may_change(it)) {
        if !transaction.exclusive.contains(&table.oid)
            && let Some(former) =
                committed.table_by_oid(table.oid).filter(|it| it.version < table.version)
            && excludes_readers(former, Some(table))
        {
            transaction.exclusive.push(table.oid);
            for set in sets_with_readers(former) {
                checks_of(&mut transaction.read_checks, group_of_set(set)).closed.push(table.oid);
            }
        }
    }
    transaction.read_checks.keys().next().copied()
}

impl UnlockedUses {
    /// Checks and records a query that begins `at` a time. `catalog` is the committed one.
    ///
    /// # Errors
    /// `40001` if it writes, and the transaction would combine states from before and after a schema change.
    pub fn add(
        &mut self,
        planned: &Planned,
        catalog: &Arc<CatalogSnapshot>,
        statement: u64,
        at: Timestamp,
    ) -> Result<()> {
        if let Some(table) = self.newer_table(planned, catalog) {
            self.conflict =
                Some(changed_since_use(&format!("{} \"{}\"", table.kind(), table.name)));
        }
        if let Some(error) = self.conflict.as_ref().filter(|_| planned.query.is_write()) {
            return Err(error.clone());
        }

        // A write locks its tables only in the groups where it has rows.
        let is_unlocked = |table: &Table| {
            !planned.takes_locks()
                || planned.tables.iter().any(|it| it.distribution != table.distribution)
                    && !planned.may_change(table)
                    && planned.scanned_tables().any(|(_, it)| it.oid == table.oid)
        };
        let read = planned.tables.iter().filter(|it| {
            is_unlocked(it)
                && it.colocation != NO_COLOCATION
                && it.sequence.is_none()
                && !it.is_materialized()
        });
        let drawn = planned.sequences.iter().filter(|(_, calls)| *calls > 0).map(|(oid, _)| *oid);
        let used = read.map(|it| it.oid).chain(drawn).filter_map(|it| catalog.table_by_oid(it));
        for relation in used.filter(|it| !is_temporary(&it.schema)) {
            self.first_catalog.get_or_insert_with(|| Arc::clone(catalog));
            let first = self.uses.entry(relation.oid).or_insert_with(|| FirstUse {
                relation: Arc::clone(relation),
                at,
                statement,
                is_drawn_again: false,
            });
            first.is_drawn_again |= relation.sequence.is_some() && first.statement != statement;
        }
        Ok(())
    }

    /// Checks that a query of a transaction with a snapshot would repeat its earlier reads. `catalog` is the committed one.
    ///
    /// # Errors
    /// `40001` if another transaction has redefined a relation since then. In PostgreSQL it would have waited.
    pub fn check_repeatable(&self, planned: &Planned, catalog: &CatalogSnapshot) -> Result<()> {
        let is_redefined = |table: &&Arc<Table>| {
            let both = self.uses.get(&table.oid).zip(catalog.table_by_oid(table.oid));
            both.is_some_and(|(first, now)| {
                now.version != first.relation.version
                    && reads_otherwise(&first.relation, now, planned)
            })
        };
        match planned.tables.iter().find(is_redefined) {
            Some(table) => Err(changed_since_use(&format!("{} \"{}\"", table.kind(), table.name))),
            None => Ok(()),
        }
    }

    /// If a table has been replaced since it was read: a table of the query that may be a result of that change.
    fn newer_table<'p>(
        &self,
        planned: &'p Planned,
        catalog: &CatalogSnapshot,
    ) -> Option<&'p Arc<Table>> {
        let first = self.first_catalog.as_ref().filter(|it| it.version() != catalog.version())?;
        let mut committed =
            planned.tables.iter().filter(|it| catalog.table_by_oid(it.oid).is_some());
        let newer = committed.find(|it| {
            first.table_by_oid(it.oid).is_none_or(|former| is_replaced(former, catalog))
        })?;
        let mut read = self.uses.values().filter(|it| it.relation.sequence.is_none());
        read.any(|it| is_replaced(&it.relation, catalog)).then_some(newer)
    }

    /// Forgets a statement that starts again.
    pub fn remove(&mut self, statement: u64) {
        self.uses.retain(|_, first| first.statement != statement);
    }

    /// Assigns each use to a group of its relation, if possible to a participant of the commit.
    ///
    /// # Errors
    /// `40001` if a query has read a later state, or the transaction itself has replaced one. `own` is its catalog.
    pub(super) fn into_checks(
        self,
        participants: &[GroupId],
        committed: &CatalogSnapshot,
        own: Option<&CatalogSnapshot>,
    ) -> Result<ReadChecks> {
        self.conflict.map_or(Ok(()), Err)?;
        let mut checks = ReadChecks::new();
        for (oid, first) in self.uses {
            if first.relation.sequence.is_some() && !first.is_drawn_again {
                continue;
            }
            let now = committed.table_by_oid(oid);
            if now.zip(own).is_some_and(|(now, own)| is_replaced(now, own))
                && is_replaced(&first.relation, committed)
            {
                return Err(changed_since_use(&format!(
                    "{} \"{}\"",
                    first.relation.kind(),
                    first.relation.name
                )));
            }

            // Shards that are newer than the read lack the marks, and the former ones may be gone.
            let now = now.filter(|it| it.sets().eq(first.relation.sets()));
            let of_descriptor = group_of_set(first.relation.colocation);
            let groups = || {
                now.into_iter().flat_map(|it| it.sets()).map(group_of_set).chain([of_descriptor])
            };
            let group = groups().find(|it| participants.contains(it) || checks.contains_key(it));
            let group = group.or_else(|| groups().next()).unwrap_or(of_descriptor);
            checks_of(&mut checks, group).read.push((oid, first.at.0));
        }
        Ok(checks)
    }

    /// Whether no use is recorded.
    pub(super) fn is_empty(&self) -> bool {
        self.uses.is_empty()
    }
}
