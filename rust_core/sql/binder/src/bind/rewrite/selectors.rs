//! Derives the selectors of a statement whose partitions are chosen at run time (`PartitionChoice`).

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set};
use phantom_catalog::Table;
use phantom_functions::catalog::asks_catalog;
use phantom_ir::bound::{Command, Expr, ExprKind, Query, Relation};
use phantom_ir::partition_map::PartitionMap;
use phantom_ir::partition_map::pruning::{KeyTest, Selector};
use phantom_optimizer::simplify::Values;
use phantom_statement::internal_requests::is_internal_request;
use phantom_statement::partition_choice::{PartitionChoice, PartitionUse, QueryCounts};
use phantom_statement::{SessionUse, is_session_call};

use super::{conditions_on, substituted, tables_in_from, try_inside};
use crate::bind::Binder;
use crate::bind::routines::for_all_nodes;

/// The most rows of an INSERT that its session routes. The executor routes any number.
const ROUTED_ROWS_MAX: usize = 64;

/// The statement's choice, if its executions may need different partitions. All tables that they may use are then
/// added to its relations.
pub(crate) fn choice_of(
    binder: &mut Binder<'_>,
    query: &mut Query,
) -> Result<Option<PartitionChoice>> {
    let catalog = binder.context.catalog;
    let tables: Vec<_> = query
        .relations
        .iter()
        .map(|relation| {
            catalog.table_by_oid(relation.table).filter(|table| table.partitioning.is_some())
        })
        .collect();
    let mut all =
        query.relations.iter().filter_map(|relation| catalog.table_by_oid(relation.table));
    if tables.iter().all(Option::is_none)
        || all.any(|table| table.has_children())
        || binder.context.step_kind().is_some()
        || changes_settings(query)
    {
        return Ok(None);
    }

    let mut finder = Finder {
        binder,
        tables: &tables,
        has_triggers: has_row_triggers(query),
        selectors: Map::new(),
    };
    finder.query(query)?;
    let mut selectors = finder.selectors;
    selectors.retain(|_, of_use| of_use.iter().any(Selector::has_variables));
    if selectors.is_empty() {
        return Ok(None);
    }

    // Add the partitions and, for a write, the tables that their foreign keys reach.
    let counts = QueryCounts {
        relations: query.relations.len(),
        derived: binder.range_table.next_derived,
        ctes: binder.range_table.next_cte,
    };
    let mut pending: Vec<_> =
        tables.into_iter().flatten().flat_map(|table| catalog.partition_tree(table)).collect();
    let mut visited = Set::new();
    let mut parents = Set::new();
    while let Some(table) = pending.pop() {
        if visited.insert(table.oid) && query.is_write() {
            parents.extend(table.foreign_keys.iter().map(|key| key.parent));
            pending.extend(table.referenced_by.iter().filter_map(|oid| catalog.table_by_oid(*oid)));
        }
    }
    let added = visited.union(&parents).filter_map(|oid| catalog.table_by_oid(*oid));
    query
        .relations
        .extend(added.map(|table| Relation { table: table.oid, version: table.version }));
    Ok(Some(PartitionChoice::new(selectors, counts)))
}

/// Whether stable values may change between the choice and the run.
fn changes_settings(query: &mut Query) -> bool {
    let mut found = false;
    for_all_nodes(query, &mut |expr| found |= SessionUse::of(expr) == Some(SessionUse::SetSetting));
    found
}

/// Whether triggers may change the rows that a statement writes.
pub(super) fn has_row_triggers(statement: &Query) -> bool {
    !statement.triggers.is_empty()
        || statement.calls.as_ref().is_some_and(|calls| !calls.before_rows.is_empty())
}

/// Whether a value can be computed from the parameters alone, before the statement runs.
fn is_known_first(value: &Expr) -> bool {
    let mut needs_state = |expr: &Expr| {
        is_session_call(expr)
            || is_internal_request(expr)
            || matches!(expr.kind, ExprKind::Call(oid, _) if asks_catalog(oid))
    };
    !(value.reads_columns()
        || value.may_be_volatile()
        || value.has_subquery()
        || value.has_call()
        || value.any(&mut needs_state))
}

/// The partition of a written row, if the command inserts rows or may move them.
pub(super) fn route_of(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    command: &Command,
) -> Result<Option<Expr>> {
    if table.partitioning.is_none()
        || !matches!(command, Command::Insert(_) | Command::Update { .. })
    {
        return Ok(None);
    }
    let route = binder.partition_route(table, table)?;
    if let Command::Update { assignments } = command {
        let is_assigned = |attnum| assignments.iter().any(|(assigned, _)| *assigned == attnum);
        if !route.any(
            &mut |node| matches!(node.kind, ExprKind::Column { attnum, .. } if is_assigned(attnum)),
        ) {
            return Ok(None);
        }
    }
    Ok(Some(binder.partition_bound(table)?.into_iter().fold(route, Expr::only_if)))
}

/// The partition of each row that a command writes, if all are known before it runs.
pub(super) fn routes_of(command: &Command, route: &Expr, has_triggers: bool) -> Option<Vec<Expr>> {
    let route_with =
        |values: Values| Some(substituted(route.clone(), &values)).filter(is_known_first);
    match command {
        Command::Insert(insert) => {
            insert.rows.iter().map(|row| route_with(values_of(row))).collect()
        }
        // Only an updated row is routed after its triggers.
        Command::Update { assignments } if !has_triggers => {
            let values = assignments.iter().map(|(attnum, value)| ((0, *attnum), value.clone()));
            Some(vec![route_with(values.collect())?])
        }
        _ => None,
    }
}

/// A row's values as the columns of relation 0.
pub(super) fn values_of(row: &[Expr]) -> Values {
    (1..).map(|attnum| (0, attnum)).zip(row.iter().cloned()).collect()
}

struct Finder<'b, 'a> {
    binder: &'b mut Binder<'a>,
    /// The table of each relation, if it is partitioned.
    tables: &'b [Option<&'a Arc<Table>>],
    has_triggers: bool,
    selectors: Map<PartitionUse, Vec<Selector>>,
}

impl Finder<'_, '_> {
    fn query(&mut self, query: &mut Query) -> Result<()> {
        try_inside(query, &mut |inside| self.query(inside))?;

        for relation in tables_in_from(query) {
            let Some(table) = self.tables[usize::from(relation)] else { continue };
            let selector =
                self.selector(table, (table, relation), &conditions_on(query, relation))?;
            self.selectors.entry(PartitionUse::Scan(relation)).or_default().push(selector);
        }

        let is_large = matches!(&query.command, Command::Insert(insert) if insert.rows.len() > ROUTED_ROWS_MAX);
        if let Some(table) = self.tables[usize::from(query.target)].filter(|_| !is_large)
            && let Some(route) = route_of(self.binder, table, &query.command)?
            && let Some(routes) = routes_of(&query.command, &route, self.has_triggers)
        {
            self.selectors
                .entry(PartitionUse::Receive(query.target))
                .or_default()
                .push(Selector::Routed(routes));
        }
        Ok(())
    }

    /// Selects the partitions under `table` that may hold rows which satisfy conditions over `row`.
    fn selector(
        &mut self,
        table: &Arc<Table>,
        row: (&Table, u16),
        conditions: &[Expr],
    ) -> Result<Selector> {
        let catalog = self.binder.context.catalog;
        let Some(map) = PartitionMap::of(catalog, table) else {
            return Ok(Selector::Leaf(table.oid));
        };
        let key = self.binder.partition_key(table, row)?.remove(0);
        let test = KeyTest::All(
            conditions
                .iter()
                .filter_map(|condition| map.test(condition, &key, &is_known_first))
                .collect(),
        );

        let mut children = Map::new();
        for child in catalog.partitions(table) {
            children.insert(child.oid, self.selector(child, row, conditions)?);
        }
        Ok(Selector::Tested { map, test, children })
    }
}
