//! The relations that a transaction has used without a lock, where PostgreSQL would hold one until its end.
//!
//! A transaction must not combine their states from before and after an exclusive change. Descriptors show a change such
//! as TRUNCATE. Leaders detect the others, at a later read (`RepeatedReads`) and at a writer's commit (`UnlockedReads`).

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Result, Set, Timestamp};
use phantom_catalog::{CatalogSnapshot, Hint, NO_COLOCATION, Sequence, Table};
use phantom_ir::bound::{Command, Expr, ExprKind, Query};
use phantom_leader::{RepeatedReads, UnlockedReads, changed_since_use};
use phantom_mvcc::key::{group_of_set, set_of_group};
use phantom_statement::Planned;
use phantom_types::is_temporary;

use super::holders::marked_for_writes;
use crate::driver::TxnServices;
use crate::driver::catalogs::SessionCatalogs;
use crate::driver::state::{PendingStatement, Session};

/// The reads that each group must check.
pub type ReadChecks = Map<GroupId, Arc<UnlockedReads>>;

/// The limit on `UnlockedUses::later_queries`.
const LATER_QUERIES_MAX: usize = 32;

/// The most tables of earlier statements that a request lists.
const EARLIER_TABLES_MAX: usize = 1_024;

/// The first use of each such relation, by OID.
#[derive(Default)]
pub struct UnlockedUses {
    uses: Map<u32, FirstUse>,
    /// The version of the committed catalog at the first of them.
    first_version: u64,
    /// The OIDs of the tables that are replaced in the catalog of `compared_version`.
    replaced: Vec<u32>,
    compared_version: u64,
    /// The other queries that have read these tables, with their statements. A full list stands for queries of all columns.
    later_queries: Vec<(u64, Arc<Planned>)>,
    /// Set once a query with a snapshot has read a later state. The transaction can then commit no writes.
    conflict: Option<Error>,
}

struct FirstUse {
    /// The committed catalog at that time.
    catalog: Arc<CatalogSnapshot>,
    /// The relation's descriptor in that catalog.
    relation: Arc<Table>,
    query: Arc<Planned>,
    at: Timestamp,
    statement: u64,
    /// The number of savepoints to which a rollback would release PostgreSQL's lock.
    depth: usize,
    /// Whether the relation is a sequence on which a later statement has called `nextval` too.
    is_called_again: bool,
}

impl FirstUse {
    /// Whether the relation was a partition or a child of `table`, and no longer is.
    fn has_left(&self, table: &Table, catalog: &CatalogSnapshot) -> bool {
        let oid = self.relation.oid;
        catalog.table_by_oid(oid).is_none_or(|now| has_other_parents(&self.relation, now))
            && !self.is_detached_concurrently(catalog)
            && self.catalog.table_by_oid(table.oid).is_some_and(|former| {
                self.catalog.family(former).iter().any(|member| member.oid == oid)
            })
    }

    /// Whether the relation has left its parent by DETACH CONCURRENTLY, which PostgreSQL's readers see at once too.
    fn is_detached_concurrently(&self, catalog: &CatalogSnapshot) -> bool {
        let is_last_in = |catalog: &CatalogSnapshot| {
            let parent = self
                .relation
                .partition
                .as_ref()
                .and_then(|partition| catalog.table_by_oid(partition.parent));
            let last = parent.and_then(|parent| parent.hint((Hint::TABLE, 0), Hint::DETACHED));
            last.is_some_and(|oid| oid.parse() == Ok(self.relation.oid))
        };
        is_last_in(catalog) && !is_last_in(&self.catalog)
    }

    /// Whether a sequence has taken the name of the relation, or is the relation in an altered form.
    fn is_superseded_by(&self, sequence: &Table) -> bool {
        let former = &self.relation;
        if former.oid == sequence.oid {
            return is_altered_sequence(former, sequence);
        }
        (&former.schema, &former.name) == (&sequence.schema, &sequence.name)
    }
}

fn conflict_over(relation: &Table) -> Error {
    changed_since_use(&format!("{} \"{}\"", relation.kind(), relation.name))
}

/// Whether a schema change has given a relation other rows, or has taken it from its name or its parent.
fn is_replaced(former: &Table, catalog: &CatalogSnapshot) -> bool {
    catalog.table_by_oid(former.oid).is_none_or(|now| replaces(former, now))
}

pub(super) fn replaces(former: &Table, now: &Table) -> bool {
    now.has_replaced_contents(former)
        // REFRESH keeps the storage only with CONCURRENTLY.
        || now.is_materialized() && now.storage_id != former.storage_id
        || (&now.schema, &now.name) != (&former.schema, &former.name)
        || has_other_parents(former, now)
}

fn has_other_parents(former: &Table, now: &Table) -> bool {
    let parent = |table: &Table| table.partition.as_ref().map(|partition| partition.parent);
    parent(now) != parent(former) || now.inheritance.parents != former.inheritance.parents
}

/// Whether a sequence was restarted, or has other options than its owning column.
pub(super) fn is_altered_sequence(former: &Table, now: &Table) -> bool {
    let options =
        |table: &Table| table.sequence.map(|sequence| Sequence { owner: None, ..sequence });
    options(now) != options(former)
        || now.storage_id != former.storage_id && now.home() == former.home()
}

/// Whether PostgreSQL takes ACCESS EXCLUSIVE for a change of a table. `now` is `None` if it is dropped.
pub(super) fn excludes_readers(former: &Table, now: Option<&Table>) -> bool {
    now.is_none_or(|now| {
        now.partitioning != former.partitioning || excludes_readers_of_rows(former, now)
    })
}

/// Like `excludes_readers`, but ignores a change of the table's partitions, which concerns only the readers
/// of those.
pub(super) fn excludes_readers_of_rows(former: &Table, now: &Table) -> bool {
    let constraints = |table: &Table| -> Set<u32> {
        let indexed =
            table.indexes.iter().filter(|index| index.is_constraint).map(|index| index.oid);
        indexed.chain(table.checks.iter().map(|check| check.oid)).collect()
    };
    // A weaker lock is enough to add these.
    let attached = |table: &Table| -> Set<u32> {
        let indexes = table.indexes.iter().map(|index| index.oid);
        let triggers = table.triggers.iter().map(|trigger| trigger.oid);
        indexes.chain(triggers).chain(table.foreign_keys.iter().map(|key| key.oid)).collect()
    };
    replaces(former, now)
        || now.columns != former.columns
        || now.primary_key != former.primary_key
        || now.security != former.security
        || now.access.owner != former.access.owner
        || constraints(now) != constraints(former)
        || !attached(now).is_superset(&attached(former))
}

/// Whether a query may find other rows or values in a relation than it would under a former descriptor.
fn reads_otherwise(former: &Table, now: &Table, planned: &Planned) -> bool {
    let is_redefined = |attnum| {
        let [then, now] = [former, now].map(|table| table.column(attnum));
        then.zip(now).is_some_and(|(then, now)| {
            (&then.name, then.ty, then.collation) != (&now.name, now.ty, now.collation)
        })
    };
    // The owner and the options of a view decide whose policies apply.
    let follows_owner = now.is_view() || now.security.is_enabled;
    now.view != former.view
        || now.security != former.security
        || follows_owner && now.access.owner != former.access.owner
        || now.is_view() && now.hints != former.hints
        || reads_column(planned, now.oid, &is_redefined)
}

/// Whether a query reads a column of a table whose number passes a test.
fn reads_column(planned: &Planned, table: u32, test: &dyn Fn(u16) -> bool) -> bool {
    has_expr(&planned.query, &|expr| {
        let ExprKind::Column { relation, attnum } = expr.kind else { return false };
        planned.tables.get(usize::from(relation)).is_some_and(|read| read.oid == table)
            && test(attnum)
    })
}

/// Whether a query adds rows to a table, and its result depends on none of the present ones.
fn only_inserts_into(planned: &Planned, table: &Table) -> bool {
    matches!(&planned.query.command, Command::Insert(insert) if !insert.skip_conflicts && insert.update.is_none())
        && planned.query.with.is_empty()
        && planned.may_change(table)
        && planned.scanned_tables().all(|(_, scanned)| !planned.may_change(scanned))
}

/// The OIDs of the sequences on which a query calls `nextval`.
fn called_sequences(planned: &Planned) -> impl Iterator<Item = u32> {
    planned.sequences.iter().filter(|(_, calls)| *calls > 0).map(|(oid, _)| *oid)
}

fn has_expr(query: &Query, test: &dyn Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut |operand| test(operand)));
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
pub(in crate::driver) fn close_altered_tables(
    session: &mut Session,
    catalogs: &SessionCatalogs,
    pending: &PendingStatement,
) -> Option<GroupId> {
    let is_needed = session.transaction.as_ref()?.changes_catalog
        && pending.is_part
        && pending.resumes.is_none()
        && pending.statement.step_kind().is_none();
    let planned = pending.statement.query().filter(|_| is_needed)?;
    let committed = catalogs.committed(session);
    let transaction = session.transaction.as_mut()?;

    for table in planned.tables.iter().filter(|table| planned.may_change(table)) {
        if !transaction.exclusive.contains(&table.oid)
            && let Some(former) =
                committed.table_by_oid(table.oid).filter(|former| former.version < table.version)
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

impl Session {
    /// Checks and records the running query, which is a part of a transaction. `catalog` is the committed one.
    ///
    /// # Errors
    /// `40001` if the transaction would combine states from before and after a schema change. In PostgreSQL the change
    /// would have waited.
    pub(in crate::driver) fn note_unlocked_uses(
        &mut self,
        services: &TxnServices<'_>,
        planned: &Arc<Planned>,
        catalog: &Arc<CatalogSnapshot>,
    ) -> Result<()> {
        let has_snapshot = !self.pg.settings().isolation().is_read_committed();
        self.unlocked.check(planned, catalog, has_snapshot)?;

        let statement = self.running.as_ref().expect("a statement is running").number;
        let depth = self.transaction.as_ref().map_or(0, |transaction| transaction.depth());
        self.unlocked.add(planned, catalog, statement, depth, services.leaders.hlc());
        Ok(())
    }

    /// The relations whose marks the leaders of the running query must check.
    pub(in crate::driver) fn repeated_reads(&self) -> RepeatedReads {
        let running = self.running.as_ref().expect("a statement is running");
        let mut reads = RepeatedReads::default();
        let Some(planned) = running.query().filter(|_| !self.unlocked.is_empty()) else {
            return reads;
        };

        // A snapshot hides the writes of later holders.
        let is_read_committed = self.pg.settings().isolation().is_read_committed();
        let view_ts = running.view_snapshot().map(|snapshot| snapshot.reading.at());
        let is_earlier = |first: &&FirstUse| {
            first.statement != running.number
                && (first.relation.sequence.is_some()
                    || is_read_committed && view_ts.is_none_or(|at| at > first.at))
        };
        let listed = |first: &FirstUse| (first.relation.oid, first.at.0);

        // The commit will check writes that no savepoint can undo. No holder can lock a materialized view.
        let transaction =
            self.transaction.as_ref().filter(|transaction| !transaction.has_savepoint());
        if !transaction.is_some_and(|transaction| {
            !transaction.modified.is_empty() && transaction.has_written()
        }) {
            let used = planned
                .tables
                .iter()
                .filter(|table| table.sequence.is_none())
                .map(|table| table.oid);
            reads.reused = used
                .chain(called_sequences(planned))
                .filter_map(|oid| self.unlocked.uses.get(&oid))
                .filter(|first| is_earlier(first) && !first.relation.is_materialized())
                .map(listed)
                .collect();
        }

        let tables = self.unlocked.uses.values().filter(|first| first.relation.sequence.is_none());
        reads.earlier = tables.filter(is_earlier).map(listed).collect();
        if reads.earlier.len() > EARLIER_TABLES_MAX {
            let since = reads.earlier.iter().map(|(_, since)| *since).min();
            reads.earlier =
                since.map(|oldest| (RepeatedReads::ANY_TABLE, oldest)).into_iter().collect();
        }
        if !reads.earlier.is_empty() {
            let stored = planned.tables.iter().filter(|table| table.colocation != NO_COLOCATION);
            let stored = stored.filter(|table| !only_inserts_into(planned, table));
            reads.tables = stored.map(|table| marked_for_writes(table)).collect();
            reads.tables.sort_unstable();
            reads.tables.dedup();
        }
        reads
    }
}

impl UnlockedUses {
    /// Compares the descriptors of a query's relations with those of the earlier uses.
    fn check(
        &mut self,
        planned: &Planned,
        catalog: &CatalogSnapshot,
        has_snapshot: bool,
    ) -> Result<()> {
        if !self.is_empty() && self.first_version != catalog.version() {
            self.find_replaced(catalog);
            match self.newer_table(planned, catalog) {
                // The snapshot's own check protects a reader.
                Some(table) if has_snapshot => self.conflict = Some(conflict_over(table)),
                Some(table) => return Err(conflict_over(table)),
                None => {}
            }
            if let Some(relation) = self.redefined_relation(planned, catalog) {
                return Err(conflict_over(relation));
            }
        }
        self.conflict.as_ref().filter(|_| planned.query.is_write()).cloned().map_or(Ok(()), Err)
    }

    /// Records a query that begins `at` a time, within `depth` savepoints.
    fn add(
        &mut self,
        planned: &Arc<Planned>,
        catalog: &Arc<CatalogSnapshot>,
        statement: u64,
        depth: usize,
        at: Timestamp,
    ) {
        if self.is_empty() {
            self.first_version = catalog.version();
        }

        // A write locks its tables only in the groups where it has rows.
        let is_unlocked = |table: &Table| {
            !planned.takes_locks()
                || planned.tables.iter().any(|other| other.distribution != table.distribution)
                    && !planned.may_change(table)
                    && planned.scanned_tables().any(|(_, scanned)| scanned.oid == table.oid)
        };
        let read = planned.tables.iter().filter(|table| {
            is_unlocked(table) && table.colocation != NO_COLOCATION && table.sequence.is_none()
        });
        let used = read.map(|table| table.oid).chain(called_sequences(planned));
        let used = used.filter_map(|oid| catalog.table_by_oid(oid));
        let mut is_later = false;
        for relation in used.filter(|table| !is_temporary(&table.schema)) {
            let is_sequence = relation.sequence.is_some();
            let first = self.uses.entry(relation.oid).or_insert_with(|| FirstUse {
                catalog: Arc::clone(catalog),
                relation: Arc::clone(relation),
                query: Arc::clone(planned),
                at,
                statement,
                // The lock on a sequence belongs to the whole transaction.
                depth: if is_sequence { 0 } else { depth },
                is_called_again: false,
            });
            first.is_called_again |= is_sequence && first.statement != statement;
            is_later |= !is_sequence && first.query.hash != planned.hash;
        }

        if is_later
            && self.later_queries.len() < LATER_QUERIES_MAX
            && self.later_queries.iter().all(|(_, query)| query.hash != planned.hash)
        {
            self.later_queries.push((statement, Arc::clone(planned)));
        }
    }

    /// A relation of a query that has got another definition since its first use, if that may alter a result.
    fn redefined_relation<'c>(
        &self,
        planned: &Planned,
        catalog: &'c CatalogSnapshot,
    ) -> Option<&'c Arc<Table>> {
        let is_redefined = |now: &&Arc<Table>| {
            let first =
                self.uses.get(&now.oid).filter(|first| first.relation.version != now.version);
            first.is_some_and(|first| {
                reads_otherwise(&first.relation, now, planned)
                    || self.has_lost_column(first, now)
                    || self.has_missed_column(first, now, planned)
            })
        };
        let is_altered =
            |now: &&Arc<Table>| self.uses.values().any(|first| first.is_superseded_by(now));

        let mut tables = planned.tables.iter().filter_map(|table| catalog.table_by_oid(table.oid));
        let mut sequences = called_sequences(planned).filter_map(|oid| catalog.table_by_oid(oid));
        tables.find(is_redefined).or_else(|| sequences.find(is_altered))
    }

    /// Whether a column that the transaction has read is dropped. The drop of another could have preceded it.
    fn has_lost_column(&self, first: &FirstUse, now: &Table) -> bool {
        let columns = (1..).zip(first.relation.columns.iter().zip(&now.columns));
        let dropped = columns.filter(|(_, (then, now))| now.is_dropped && !then.is_dropped);
        let dropped: Set<u16> = dropped.map(|(attnum, _)| attnum).collect();
        !dropped.is_empty()
            && self.has_query(first, &|query| {
                reads_column(query, now.oid, &|attnum| dropped.contains(&attnum))
            })
    }

    /// Whether a query reads a new column that an earlier one would have read too. Otherwise the addition could have
    /// preceded both.
    fn has_missed_column(&self, first: &FirstUse, now: &Table, planned: &Planned) -> bool {
        // The join of MERGE has all columns of its target.
        if planned.query.merge_join().is_some() && planned.may_change(now) {
            return false;
        }
        let former = &first.relation;
        let may_have_star = |earlier: &Planned| {
            let mut columns = (1..).zip(&former.columns).filter(|(_, column)| !column.is_dropped);
            columns.all(|(attnum, _)| reads_column(earlier, now.oid, &|read| read == attnum))
        };
        // NATURAL JOIN, or a name in a subquery, would have found the new column.
        let has_namesake = |earlier: &Planned, name: &str| {
            earlier.tables.iter().any(|table| table.oid != now.oid && table.attnum(name).is_some())
        };
        (1..).zip(&now.columns).skip(former.columns.len()).any(|(attnum, column)| {
            reads_column(planned, now.oid, &|read| read == attnum)
                && self.has_query(first, &|earlier| {
                    earlier.tables.iter().any(|table| table.oid == now.oid)
                        && (may_have_star(earlier) || has_namesake(earlier, &column.name))
                })
        })
    }

    /// Whether a query that may have read a relation passes a test.
    fn has_query(&self, first: &FirstUse, test: &dyn Fn(&Planned) -> bool) -> bool {
        self.later_queries.len() == LATER_QUERIES_MAX
            || test(&first.query)
            || self.later_queries.iter().any(|(_, query)| test(query))
    }

    /// Compares all read tables with a catalog, but only once: a dump reads thousands in one transaction.
    fn find_replaced(&mut self, catalog: &CatalogSnapshot) {
        if self.compared_version != catalog.version() {
            let read = self
                .uses
                .values()
                .map(|first| &first.relation)
                .filter(|relation| relation.sequence.is_none());
            self.replaced = read
                .filter(|relation| is_replaced(relation, catalog))
                .map(|relation| relation.oid)
                .collect();
            self.compared_version = catalog.version();
        }
    }

    /// If a table has been replaced since it was read: a table of the query that may be a result of that change.
    fn newer_table<'p>(
        &self,
        planned: &'p Planned,
        catalog: &CatalogSnapshot,
    ) -> Option<&'p Arc<Table>> {
        // A table may have been forgotten, and read anew.
        let read = self.replaced.iter().filter_map(|oid| self.uses.get(oid));
        read.filter(|first| is_replaced(&first.relation, catalog)).find_map(|first| {
            let mut committed =
                planned.tables.iter().filter(|table| catalog.table_by_oid(table.oid).is_some());
            committed.find(|table| {
                let former = first.catalog.table_by_oid(table.oid);
                former.is_none_or(|former| is_replaced(former, catalog))
                    || first.has_left(table, catalog)
            })
        })
    }

    /// Forgets a statement that starts again.
    pub fn remove(&mut self, statement: u64) {
        self.uses.retain(|_, first| first.statement != statement);
        self.later_queries.retain(|(number, _)| *number != statement);
    }

    /// Forgets the reads since the savepoint at this position.
    pub(super) fn roll_back_to(&mut self, savepoint: usize) {
        self.uses.retain(|_, first| first.depth <= savepoint);
    }

    /// Passes the reads since the savepoint at this position to the enclosing one.
    pub(super) fn release(&mut self, savepoint: usize) {
        for first in self.uses.values_mut() {
            first.depth = first.depth.min(savepoint);
        }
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
            let is_called_once = first.relation.sequence.is_some() && !first.is_called_again;
            if is_called_once || first.relation.is_materialized() {
                continue;
            }
            let now = committed.table_by_oid(oid);
            if now.zip(own).is_some_and(|(now, own)| is_replaced(now, own))
                && is_replaced(&first.relation, committed)
            {
                return Err(conflict_over(&first.relation));
            }

            // Shards that are newer than the read lack the marks, and the former ones may be gone.
            let now = now.filter(|table| table.sets().eq(first.relation.sets()));
            let descriptor_group = group_of_set(first.relation.colocation);
            let groups = || {
                now.into_iter()
                    .flat_map(|table| table.sets())
                    .map(group_of_set)
                    .chain([descriptor_group])
            };
            let group =
                groups().find(|group| participants.contains(group) || checks.contains_key(group));
            let group = group.or_else(|| groups().next()).unwrap_or(descriptor_group);
            checks_of(&mut checks, group).read.push((oid, first.at.0));
        }
        Ok(checks)
    }

    /// Whether no use is recorded.
    pub(super) fn is_empty(&self) -> bool {
        self.uses.is_empty()
    }
}
