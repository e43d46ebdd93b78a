//! Replaces the partitioned tables of a simplified query with their partitions. A table with children is replaced
//! with itself and its descendants in the same way.
//!
//! - Conditions on constants prune partitions here, and so does the selection of an execution (`selectors`). Other
//!   conditions become *gates*: conditions without columns, which the executor evaluates before it opens a partition.
//! - If one partition is left, it takes the table's place, so the statement can have a point plan.
//! - Otherwise a read becomes UNION ALL, and a write gets a copy for each partition in the statement's WITH
//!   (`Cte::FIRST_OF_PARTITIONS`).

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::{Column, Event, Table};
use phantom_functions::catalog::PARTITION_OF;
use phantom_ir::bound::{
    Checked, Command, Cte, Expr, ExprKind, Insert, JoinTree, Query, Relation, RowLock, Rows,
    SetOperation,
};
use phantom_ir::partition_map::PartitionMap;
use phantom_ir::partition_map::pruning::{KeyTest, Selector};
use phantom_optimizer::simplify::{fold, narrow};
use phantom_statement::partition_choice::{PartitionUse, Selection};
use phantom_types::Datum;

use super::bounds::columns_as;
use super::selectors::{has_row_triggers, route_of, routes_of, values_of};
use super::shared::share_subqueries;
use super::{
    conditions_on, derive_item, replace_item, select, substituted, tables_in_from, try_inside,
};
use crate::bind::expr::collation;
use crate::bind::routines::{for_all_nodes, for_all_queries};
use crate::bind::scope::RangeEntry;
use crate::bind::stored::{checks, generation};
use crate::bind::{Binder, constraints};

/// The most relations of a statement, each use of a partition included. Their numbers must stay below `DERIVED`.
const PARTITIONS_MAX: usize = 10_000;

/// A partition that stores rows, and its gates.
type Leaf = (Arc<Table>, Vec<Expr>);

/// The demands on the partitions of one relation.
struct PartitionSearch<'s> {
    /// The table and the relation whose columns the conditions read.
    row: (&'s Table, u16),
    conditions: Vec<Expr>,
    /// The relations whose rows change during a scan, unlike those of outer queries.
    joined: Set<u16>,
    selected: Option<&'s Set<u32>>,
}

/// The destinations of a write's rows.
#[derive(Default)]
struct Receivers {
    leaves: Vec<Leaf>,
    /// Whether each row is known to belong to one of them.
    take_all_rows: bool,
}

/// Replaces each `tableoid` of a partitioned table (`Item::table_oid`) with the partition of the row.
pub(crate) fn resolve_table_oids(binder: &mut Binder<'_>, query: &mut Query) -> Result<()> {
    let (catalog, mut result) = (binder.context.catalog, Ok(()));
    if !query
        .relations
        .iter()
        .filter_map(|relation| catalog.table_by_oid(relation.table))
        .any(|table| table.partitioning.is_some())
    {
        return result;
    }
    for_all_nodes(query, &mut |expr| {
        if let ExprKind::Call(PARTITION_OF, arguments) = &expr.kind
            && let [Expr { kind: ExprKind::Const(Datum::Oid(oid)), .. }, row @ ..] =
                arguments.as_slice()
            && let Some(table) = catalog.table_by_oid(*oid)
        {
            match binder.partition_route(table, table) {
                Ok(route) => *expr = substituted(route, &values_of(row)),
                Err(error) => result = Err(error),
            }
        }
    });
    result
}

/// Expands the partitioned tables of a statement.
pub(crate) fn expand(
    binder: &mut Binder<'_>,
    query: &mut Query,
    selection: &Selection,
) -> Result<()> {
    let mut tables = query
        .relations
        .iter()
        .filter_map(|relation| binder.context.catalog.table_by_oid(relation.table));
    if !tables.any(|table| table.partitioning.is_some() || table.has_children()) {
        return Ok(());
    }
    binder.range_table.tables = std::mem::take(&mut query.relations);
    let mut expander = Expander {
        binder,
        selection,
        has_triggers: has_row_triggers(query),
        partitions: Map::new(),
    };
    expander.reads(query, true)?;
    expander.move_locks(query);
    let mut copies = Vec::new();
    for cte in &mut query.with {
        copies.extend(expander.write(&mut cte.query)?);
    }
    copies.extend(expander.write(query)?);
    query.with.extend(copies);
    binder.add_foreign_key_tables(query);
    query.relations = std::mem::take(&mut binder.range_table.tables);
    collation::strip(query);
    Ok(())
}

struct Expander<'b, 'a> {
    binder: &'b mut Binder<'a>,
    selection: &'b Selection,
    has_triggers: bool,
    /// The relations that have taken the place of each partitioned table.
    partitions: Map<u16, Vec<u16>>,
}

impl Expander<'_, '_> {
    fn partitioned(&self, relation: u16) -> Option<Arc<Table>> {
        Some(self.binder.table_of(relation)).filter(|table| {
            (table.partitioning.is_some() || table.has_children())
                && !self.binder.context.is_maintained(relation)
        })
    }

    /// Adds a partition of a relation to the statement, and returns its number. With `replaces`, it takes the
    /// relation's number. The partitioned table stays in the statement, whose leader checks its version.
    fn add(&mut self, leaf: &Arc<Table>, of: u16, replaces: bool) -> Result<u16> {
        if replaces && self.binder.table_of(of).oid == leaf.oid {
            return Ok(of);
        }
        let last = self.binder.range_table.tables.len();
        if last >= PARTITIONS_MAX {
            let message = format!("a query can use at most {PARTITIONS_MAX} tables and partitions");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.binder.range_table.tables.push(Relation { table: leaf.oid, version: leaf.version });
        let relation = if replaces { of } else { last as u16 };
        self.binder.range_table.tables.swap(relation.into(), last);
        self.binder
            .range_table
            .entries
            .insert(relation, RangeEntry::of_table(&leaf.name, Arc::clone(leaf)));
        self.partitions.entry(of).or_default().push(relation);
        Ok(relation)
    }

    /// The partitions in which a query may find the rows of one of its relations.
    fn scanned(&mut self, query: &Query, table: &Arc<Table>, relation: u16) -> Result<Vec<Leaf>> {
        if table.has_children() {
            let is_only = self.binder.range_table.named_with_only.contains(&relation)
                || matches!(query.command, Command::Insert(_)) && relation == query.target;
            let family = self.binder.context.catalog.family(table).into_iter();
            return Ok(family
                .filter(|other| !is_only || other.oid == table.oid)
                .map(|table| (Arc::clone(table), Vec::new()))
                .collect());
        }
        let joined =
            query.from.iter().flat_map(|tree| tree.relations().0).chain([relation]).collect();
        let selected = self.selection.get(&PartitionUse::Scan(relation));
        self.leaves(
            table,
            &PartitionSearch {
                row: (table, relation),
                conditions: conditions_on(query, relation),
                joined,
                selected,
            },
        )
    }

    /// The partitions under `table` that have rows and meet a search, in the order of their bounds.
    fn leaves(&mut self, table: &Arc<Table>, search: &PartitionSearch<'_>) -> Result<Vec<Leaf>> {
        let catalog = self.binder.context.catalog;
        let Some(map) = PartitionMap::of(catalog, table) else {
            return Ok(vec![(Arc::clone(table), Vec::new())]);
        };
        if search.conditions.contains(&Expr::truth(false)) {
            return Ok(Vec::new());
        }
        constraints::connect_table(&mut self.binder.range_table, table);

        // Constants prune now.
        let key = self.binder.partition_key(table, search.row)?.remove(0);
        let is_fixed = |value: &Expr| {
            let mut is_joined = |expr: &Expr| matches!(&expr.kind, ExprKind::Column { relation, .. } if search.joined.contains(relation));
            !(value.may_be_volatile() || value.has_subquery() || value.any(&mut is_joined))
        };
        let mut tests: Vec<_> = search
            .conditions
            .iter()
            .filter_map(|condition| map.test(condition, &key, &is_fixed))
            .collect();
        let passed = KeyTest::All(tests.clone()).partitions(&map, &|expr| self.constant(expr));
        let is_needed = |child: &&Arc<Table>| {
            child.oid != table.oid
                && passed.as_ref().is_none_or(|oids| oids.contains(&child.oid))
                && (child.partitioning.is_some()
                    || search.selected.is_none_or(|oids| oids.contains(&child.oid)))
        };

        // The undecided tests go with each leaf.
        tests.retain(KeyTest::has_variables);
        let mut matching_leaves = Vec::new();
        for (oid, edges) in map.edges() {
            let Some(child) = catalog.table_by_oid(oid).filter(is_needed) else { continue };
            for (leaf, mut gates) in self.leaves(child, search)? {
                gates.extend(tests.iter().map(|test| test.gate(&edges)));
                matching_leaves.push((leaf, gates));
            }
        }
        Ok(matching_leaves)
    }

    /// Narrows the scans of partitions, and makes the locks on partitioned tables name their partitions.
    fn move_locks(&self, statement: &mut Query) {
        // Each partition skips its locked rows itself, so it may get the query's limit.
        let mut set_aside = Map::new();
        for_all_queries(statement, &mut |query| {
            if query.locks.iter().any(|lock| self.partitions.contains_key(&lock.relation)) {
                query.number = set_aside.len() as u32 + 1;
                set_aside.insert(query.number, std::mem::take(&mut query.locks));
            }
        });
        // A cursor may read beyond its limit, to replace the rows that it skips.
        let mut limits = Map::new();
        if statement.cursor_locks().is_some() {
            for_all_queries(statement, &mut |query| {
                if set_aside.contains_key(&query.number) {
                    limits.insert(query.number, query.limit.take());
                }
            });
        }
        narrow(statement);

        let mut of_arms: Map<u16, RowLock> = Map::new();
        for_all_queries(statement, &mut |query| {
            if let Some(limit) = limits.remove(&query.number) {
                query.limit = limit;
            }
            query.locks.extend(query.only_table().and_then(|relation| of_arms.remove(&relation)));
            for lock in set_aside.get(&std::mem::take(&mut query.number)).into_iter().flatten() {
                let partitions = self.partitions.get(&lock.relation).into_iter().flatten();
                let first =
                    partitions.copied().find(|relation| !query.tables_behind(*relation).is_empty());
                let relation = first.unwrap_or(lock.relation);
                query.locks.push(RowLock { relation, ..*lock });
                if query.only_table().is_none() {
                    of_arms.extend(
                        query
                            .tables_behind(relation)
                            .into_iter()
                            .map(|relation| (relation, RowLock { relation, ..*lock })),
                    );
                }
            }
        });
    }

    fn reads(&mut self, query: &mut Query, is_outermost: bool) -> Result<()> {
        try_inside(query, &mut |inside| self.reads(inside, false))?;

        for relation in tables_in_from(query) {
            let is_target = query.command != Command::Select && relation == query.target;
            let Some(table) = self.partitioned(relation).filter(|_| !is_target) else { continue };
            let leaves = self.scanned(query, &table, relation)?;
            let (replaces, mut arms) = (is_outermost && leaves.len() == 1, Vec::new());
            for (leaf, gates) in leaves {
                let number = self.add(&leaf, relation, replaces)?;
                arms.push((
                    JoinTree::Relation(number),
                    columns_as((&table, relation), (&leaf, number)),
                    gates,
                ));
            }

            // Several partitions become a UNION ALL, and a single one replaces the table.
            if arms.len() > 1 {
                let range = RangeEntry::of_table(&table.name, Arc::clone(&table));
                derive_item(self.binder, query, (relation, &range), |read| {
                    let of = arms.into_iter().map(|(item, values, gates)| {
                        select(
                            item,
                            read.iter().map(|expr| substituted(expr.clone(), &values)),
                            Expr::all(gates),
                        )
                    });
                    Rows::Set { operation: SetOperation::Union, all: true, of: of.collect() }
                });
            } else if let Some((item, values, _)) = arms.pop() {
                replace_item(query, relation, item, &values);
            }
        }
        Ok(())
    }

    /// Directs a write to its only partition, or returns its copies for all.
    fn write(&mut self, write: &mut Query) -> Result<Vec<Cte>> {
        let is_write =
            matches!(write.command, Command::Insert(_) | Command::Update { .. } | Command::Delete);
        let Some(table) = is_write.then(|| self.partitioned(write.target)).flatten() else {
            return Ok(Vec::new());
        };
        write.checks.retain(Checked::is_of_statement);
        write.generated.clear();

        // Find the partitions whose rows may change, and those that may receive rows.
        let route = route_of(self.binder, &table, &write.command)?;
        let receivers = match &route {
            Some(route) => self.receivers(write, &table, route)?,
            None => Receivers::default(),
        };
        let inserts = matches!(write.command, Command::Insert(_));
        let changed = if inserts && route.is_some() {
            Vec::new()
        } else {
            self.scanned(write, &table, write.target)?
        };
        let only = match (changed.as_slice(), receivers.leaves.as_slice()) {
            ([(leaf, _)], _) if route.is_none() => Some(leaf),
            ([], [(leaf, _)]) if receivers.take_all_rows && inserts => Some(leaf),
            ([(from, _)], [(to, _)]) if receivers.take_all_rows && from.oid == to.oid => Some(to),
            _ => None,
        };
        if let Some(leaf) = only {
            return self.redirect(write, &table, leaf, true).map(|()| Vec::new());
        }

        // Copy the write for each changed partition, and add an INSERT for each receiving one.
        if changed.len() > 1 {
            share_subqueries(self.binder, write);
        }
        let changing = Query { with: Vec::new(), parameters: Vec::new(), ..write.clone() };
        let (inserting, mut copies) = (inserter(&changing, &table), Vec::new());
        for (pattern, leaves) in [(changing, changed), (inserting, receivers.leaves)] {
            for (leaf, gates) in leaves {
                let mut query = pattern.clone();
                query.filter = Expr::all([Expr::split_all(query.filter.take()), gates].concat());
                self.redirect(&mut query, &table, &leaf, false)?;
                copies.push(Cte::new(Cte::FIRST_OF_PARTITIONS + write.target, query));
            }
        }

        // The routing expression is stored as a check without a name.
        write.checks.extend(route.map(|condition| Checked { name: String::new(), condition }));
        Ok(copies)
    }

    /// The partitions that may receive the new or moved rows of a write.
    fn receivers(&mut self, write: &Query, table: &Arc<Table>, route: &Expr) -> Result<Receivers> {
        let selected =
            self.selection.get(&PartitionUse::Receive(write.target)).cloned().or_else(|| {
                Selector::Routed(routes_of(&write.command, route, self.has_triggers)?)
                    .select(&|expr| self.constant(expr))
            });
        let search = PartitionSearch {
            row: (table, write.target),
            conditions: Vec::new(),
            joined: Set::new(),
            selected: selected.as_ref(),
        };
        let leaves = self.leaves(table, &search)?;
        Ok(Receivers {
            take_all_rows: selected.is_some_and(|oids| oids.len() == leaves.len()),
            leaves,
        })
    }

    fn constant(&self, value: &Expr) -> Option<Datum> {
        let mut value = value.clone();
        fold::fold(&mut value, self.binder.context.eval).ok()?;
        if let ExprKind::Const(value) = value.kind { Some(value) } else { None }
    }

    /// Makes a partition the target of a write.
    fn redirect(
        &mut self,
        write: &mut Query,
        table: &Table,
        leaf: &Arc<Table>,
        replaces: bool,
    ) -> Result<()> {
        if write.is_merge() && extra_columns(leaf, table).next().is_some() {
            return Err(Error::unsupported(format!(
                "MERGE into \"{}\", whose child \"{}\" has further columns,",
                table.name, leaf.name
            )));
        }

        // A partition may order its columns differently, so map them by name.
        let (old, new) = (write.target, self.add(leaf, write.target, replaces)?);
        let mut values = columns_as((table, old), (leaf, new));
        let renumber = |assignments: &mut Vec<(u16, Expr)>| {
            assignments.retain_mut(|(attnum, _)| {
                leaf.column_like(table, *attnum).map(|own| *attnum = own).is_some()
            });
            generation::add_affected(assignments, leaf);
        };
        match &mut write.command {
            Command::Update { assignments } => {
                renumber(assignments);
                // A child's triggers may also change the columns that its parent lacks.
                if self.has_triggers && !leaf.triggers.is_empty() {
                    let own = extra_columns(leaf, table).filter(|(_, column)| column.is_writable());
                    assignments.extend(
                        own.map(|(attnum, column)| (attnum, Expr::column(new, attnum, column.ty))),
                    );
                    generation::add_affected(assignments, leaf);
                }
            }
            Command::Insert(insert) => {
                let places: Vec<_> = leaf
                    .columns
                    .iter()
                    .map(|column| (table.attnum(&column.name), column.ty))
                    .collect();
                for row in &mut insert.rows {
                    *row = places
                        .iter()
                        .map(|(at, ty)| {
                            at.map_or(Expr::null(*ty), |at| row[usize::from(at) - 1].clone())
                        })
                        .collect();
                }
                insert.arbiters = arbiters_of(&insert.arbiters, table, leaf)?;
                if let Some(update) = &mut insert.update {
                    renumber(&mut update.assignments);
                    values.extend(columns_as((table, update.excluded), (leaf, update.excluded)));
                }
            }
            _ => {}
        }

        replace_item(write, old, JoinTree::Relation(new), &values);
        write.target = new;
        for check in &mut write.checks {
            phantom_optimizer::simplify::replace(
                &mut check.condition,
                &columns_as((table, 0), (leaf, 0)),
            );
        }

        // Add the partition's own constraints and generated columns.
        if write.command != Command::Delete {
            for mut check in checks::checks_for_role(self.binder, leaf, &write.command)? {
                fold::fold(&mut check.condition, self.binder.context.eval)?;
                write.checks.push(check);
            }
            write.generated = generation::generated_of(self.binder, leaf, Some(&write.command))?;
        }
        Ok(())
    }
}

/// The columns of a child that its ancestor lacks.
fn extra_columns<'t>(
    child: &'t Table,
    ancestor: &'t Table,
) -> impl Iterator<Item = (u16, &'t Column)> {
    (1..)
        .zip(&child.columns)
        .filter(|(_, column)| !column.is_dropped && ancestor.attnum(&column.name).is_none())
}

/// The INSERT by which a partition receives the new or moved rows of a write. Its own row is a placeholder.
fn inserter(write: &Query, table: &Table) -> Query {
    let rows = vec![table.columns.iter().map(|column| Expr::null(column.ty)).collect()];
    let (insert, targets) = match &write.command {
        Command::Insert(insert) => (Insert { rows, ..insert.clone() }, write.targets.clone()),
        _ => {
            (Insert { rows, skip_conflicts: false, arbiters: Vec::new(), update: None }, Vec::new())
        }
    };
    let watched = write.watched.clone();
    let mut checks = write.checks.clone();
    if matches!(write.command, Command::Update { .. }) {
        // A moved row must satisfy the policies of UPDATE. Its updater checks it against views.
        checks.retain(|check| !check.is_of_view());
        for check in checks.iter_mut().filter(|check| check.event().is_some()) {
            *check = Checked::on_event(Event::Insert, check.condition.clone());
        }
    }
    Query {
        command: Command::Insert(insert),
        target: write.target,
        checks,
        watched,
        ..Query::select(Vec::new(), targets)
    }
}

/// The indexes of a partition that correspond to a conflict target.
fn arbiters_of(arbiters: &[u32], table: &Table, leaf: &Table) -> Result<Vec<u32>> {
    let partition_index = |oid: &u32| match table.indexes.iter().find(|index| index.oid == *oid) {
        Some(index) => leaf.index_like(table, index).map(|index| index.oid),
        None => leaf.has_key_like(table).then_some(0),
    };
    arbiters.iter().map(partition_index).collect::<Option<_>>().ok_or_else(|| {
        let message =
            "there is no unique or exclusion constraint matching the ON CONFLICT specification";
        Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message)
    })
}
