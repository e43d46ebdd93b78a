//! Binds UPDATE and DELETE, and the clauses that writes share: WHERE, SET, RETURNING.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{Column, ColumnDefault, Event, Identity, Referential, Table};
use phantom_executor::ForeignKeyChecks;
use phantom_ir::bound::{Command, Dependent, Expr, Query, Relation};
use phantom_parser::words;
use phantom_types::TypeId;

use super::insert::has_domain_of;
use crate::bind::expr::location_of;
use crate::bind::query::nested::BoundSelect;
use crate::bind::query::select::TargetList;
use crate::bind::routines::key_defaults::{declaring_table, is_computed};
use crate::bind::stored::{checks, defaults, formulas, generation};
use crate::bind::view::written::WriteTarget;
use crate::bind::{BindContext, Binder, DeclaredType, NO_LOCATION, constraints, node_of};

/// The new value of each assigned column.
type Assignments = Vec<(u16, Expr)>;

impl BindContext<'_> {
    /// The expression that one column gets in `SET (a, b) = (..)`.
    fn part_of_row<'n>(
        &self,
        part: &'n protobuf::MultiAssignRef,
        location: i32,
    ) -> Result<&'n Node> {
        let Some(Node::RowExpr(row)) = node_of(part.source.as_deref()) else {
            let message =
                "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression";
            let location = node_of(part.source.as_deref()).map_or(location, location_of);
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message));
        };
        let columns = usize::try_from(part.ncolumns).unwrap_or(0);
        let at = usize::try_from(part.colno - 1).unwrap_or(0);
        match row.args.get(at) {
            Some(value) if row.args.len() == columns => {
                Ok(node_of(Some(value)).expect("a row has values"))
            }
            _ => {
                let message = "number of columns does not match number of values";
                Err(self.error(sqlstate::SYNTAX_ERROR, row.location, message))
            }
        }
    }
}

impl Binder<'_> {
    /// Binds an INSERT, UPDATE or DELETE, which may stand in WITH.
    pub(crate) fn write(&mut self, node: &Node) -> Result<BoundSelect> {
        match node {
            Node::InsertStmt(insert) => self.insert_statement(insert),
            Node::UpdateStmt(update) => self.update_statement(update),
            Node::DeleteStmt(delete) => self.delete_statement(delete),
            other => Err(Error::unsupported(words::of(Some(other)))),
        }
    }

    fn update_statement(&mut self, update: &protobuf::UpdateStmt) -> Result<BoundSelect> {
        let range = update.relation.as_ref().expect("UPDATE names a table");
        let WriteTarget { table, target, scope, rows } =
            WriteTarget::of(self, range, Event::Update)?;
        let with = self.with_clause(update.with_clause.as_ref())?;
        let mut from = vec![rows];
        from.extend(self.bind_from(&update.from_clause)?);
        self.level.scope = scope.concat(std::mem::take(&mut self.level.scope))?;
        // PostgreSQL binds SET last, and binds all its values before coercing any to its column.
        let filter = self.write_filter(update.where_clause.as_deref())?;
        let TargetList { targets, declared } = self.returning(update.returning_clause.as_ref())?;
        let (assignments, unconverted) = self.set_clause(&update.target_list, &table)?;
        let command = Command::Update { assignments };
        let query = Query { command, target, with, filter, ..Query::select(from, targets) };
        self.write_query(&table, query, &declared, &unconverted)
    }

    /// Binds SET. Returns the new values of columns, and the columns whose values already have the column's
    /// domain type.
    pub(super) fn set_clause(
        &mut self,
        list: &[protobuf::Node],
        table: &Table,
    ) -> Result<(Assignments, Vec<u16>)> {
        // Bind the values. The subquery of `(a, b) = (SELECT ..)` is bound at its first column.
        let mut values = Vec::with_capacity(list.len());
        let mut row = Vec::new().into_iter();
        for item in list {
            let Some(Node::ResTarget(target)) = node_of(Some(item)) else {
                return Err(Error::unsupported(words::of(node_of(Some(item)))));
            };
            if let Some(Node::MultiAssignRef(part)) = node_of(target.val.as_deref())
                && let Some(Node::SubLink(link)) = node_of(part.source.as_deref())
                && link.sub_link_type() == protobuf::SubLinkType::ExprSublink
            {
                if part.colno == 1 {
                    self.level.no_aggregates_in = Some("UPDATE");
                    row = self.row_of_query(link, part.ncolumns)?.into_iter();
                    self.level.no_aggregates_in = None;
                }
                values.push((target, row.next()));
                continue;
            }
            let value = match node_of(target.val.as_deref()) {
                Some(Node::MultiAssignRef(part)) => {
                    Some(self.context.part_of_row(part, target.location)?)
                }
                other => other,
            };
            values.push((target, self.bind_column_value(value, "UPDATE")?));
        }

        // Resolve and validate the target columns.
        let mut assignments: Vec<(u16, Expr)> = Vec::with_capacity(values.len());
        let mut unconverted = Vec::new();
        let whole = values.iter().filter(|(target, _)| target.indirection.is_empty());
        let whole: Vec<&str> = whole.map(|(target, _)| target.name.as_str()).collect();
        for (target, mut value) in values {
            if !target.indirection.is_empty() {
                self.assign_part((target, value), (table, &whole), &mut assignments)?;
                continue;
            }
            let attnum = self.target_column(target, table)?;
            let column = table.column(attnum).expect("the column exists");
            if let (None, Some(written)) = (&value, self.level.written_view.clone())
                && let Some(view_attnum) = written.view.attnum(&target.name)
            {
                // Unlike INSERT, SET never reaches the defaults below the named view.
                value = Some((
                    defaults::column_default(self, &written.view, view_attnum)?.into(),
                    NO_LOCATION,
                ));
            }
            if value.is_some() {
                check_assignable(&self.context, column, &target.name)?;
            }
            if assignments.iter().any(|(assigned, _)| *assigned == attnum) {
                let message = format!("multiple assignments to same column \"{}\"", target.name);
                return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
            }
            unconverted.extend(
                value.iter().filter(|(value, _)| has_domain_of(value, column)).map(|_| attnum),
            );
            assignments.push((attnum, self.assignment(value, table, attnum)?));
        }

        self.seen
            .columns
            .updated
            .extend(assignments.iter().map(|(attnum, _)| (table.oid, *attnum)));

        // Generated columns change with the columns that they read.
        generation::add_affected(&mut assignments, table);
        Ok((assignments, unconverted))
    }

    fn delete_statement(&mut self, delete: &protobuf::DeleteStmt) -> Result<BoundSelect> {
        let range = delete.relation.as_ref().expect("DELETE names a table");
        let WriteTarget { table, target, scope, rows } =
            WriteTarget::of(self, range, Event::Delete)?;
        let with = self.with_clause(delete.with_clause.as_ref())?;
        let mut from = vec![rows];
        from.extend(self.bind_from(&delete.using_clause)?);
        self.level.scope = scope.concat(std::mem::take(&mut self.level.scope))?;
        let filter = self.write_filter(delete.where_clause.as_deref())?;
        let TargetList { targets, declared } = self.returning(delete.returning_clause.as_ref())?;
        let command = Command::Delete;
        let query = Query { command, target, with, filter, ..Query::select(from, targets) };
        self.write_query(&table, query, &declared, &[])
    }

    pub(super) fn write_filter(&mut self, node: Option<&protobuf::Node>) -> Result<Option<Expr>> {
        if let Some(Node::CurrentOfExpr(clause)) = node_of(node) {
            return crate::bind::current_of::condition(self, clause).map(Some);
        }
        match node_of(node) {
            None => Ok(None),
            Some(node) => self.condition(node, "WHERE", "WHERE").map(Some),
        }
    }

    pub(super) fn returning(
        &mut self,
        clause: Option<&protobuf::ReturningClause>,
    ) -> Result<TargetList> {
        let Some(clause) = clause else { return Ok(TargetList::default()) };
        if !clause.options.is_empty() {
            return Err(Error::unsupported("RETURNING WITH"));
        }
        self.level.no_aggregates_in = Some("RETURNING");
        self.level.has_new_rows = true;
        let list = self.target_list(&clause.exprs);
        self.level.no_aggregates_in = None;
        let mut list = list?;
        self.resolve_unknown_targets(&mut list.targets)?;
        Ok(list)
    }

    /// Adds the tables that foreign keys connect with the written ones: their parents and, if
    /// referenced rows change, every table that the change can cascade to.
    pub(crate) fn add_foreign_key_tables(&mut self, query: &Query) {
        let catalog = self.context.catalog;
        let target = |write: &Query| {
            let table = catalog
                .table_by_oid(self.range_table.tables.get(usize::from(write.target))?.table)?;
            Some((table, ForeignKeyChecks::of(table, &write.command)))
        };
        let targets: Vec<_> = query.writes().filter_map(target).collect();
        let mut connected_oids: Set<u32> = Set::new();
        for (table, _) in targets.iter().filter(|(_, concerns)| concerns.parents) {
            connected_oids.extend(table.foreign_keys.iter().map(|key| key.parent));
        }
        let has_children = targets.iter().any(|(_, concerns)| concerns.children);
        let mut pending: Vec<u32> =
            targets.iter().filter(|_| has_children).map(|target| target.0.oid).collect();
        let mut seen: Set<u32> = pending.iter().copied().collect();
        while let Some(table) = pending.pop().and_then(|oid| catalog.table_by_oid(oid)) {
            connected_oids.insert(table.oid);
            connected_oids.extend(table.foreign_keys.iter().map(|key| key.parent));
            pending.extend(table.referenced_by.iter().filter(|child| seen.insert(**child)));
        }
        for table in connected_oids.into_iter().filter_map(|oid| catalog.table_by_oid(oid)) {
            constraints::connect_table(&mut self.range_table, table);
        }
    }

    /// Binds the metadata of the tables whose rows a write can update through referential actions.
    pub(crate) fn dependents(&mut self, query: &Query) -> Result<Vec<Dependent>> {
        let catalog = self.context.catalog;
        let table = |relation: &Relation| catalog.table_by_oid(relation.table).cloned();
        let tables: Vec<Arc<Table>> = query.relations.iter().filter_map(table).collect();
        if !ForeignKeyChecks::of_statement(query, &tables).children {
            return Ok(Vec::new());
        }
        let sets = |how| matches!(how, Referential::SetNull | Referential::SetDefault);
        let keys = || tables.iter().flat_map(|table| &table.foreign_keys);
        // Deletes update other rows only through SET NULL and SET DEFAULT.
        let updates = query.writes().any(|write| write.command != Command::Delete)
            || keys().any(|key| sets(key.on_delete));
        let mut dependents = Vec::new();
        for table in &tables {
            let changes = table.foreign_keys.iter().filter(|key| {
                let is_updated = sets(key.on_update) || key.on_update == Referential::Cascade;
                sets(key.on_delete) || updates && is_updated
            });
            let is_default = |how| how == Referential::SetDefault;
            let (mut is_changed, mut columns) = (false, Set::new());
            for key in changes {
                is_changed = true;
                if is_default(key.on_delete) {
                    columns.extend(key.columns_set(true));
                }
                if is_default(key.on_update) {
                    columns.extend(key.columns_set(false));
                }
            }
            let mut dependent = Dependent { table: table.oid, ..Dependent::default() };
            if is_changed {
                dependent.checks = checks::checks_of(self, table)?;
                dependent.generated = generation::generated_of(self, table, None)?;
            }
            for column in columns {
                let (owner, owner_attnum) = declaring_table(catalog, table, column);
                self.dependencies.relations.push(Arc::clone(owner));
                let owner_column = &owner.columns[usize::from(owner_attnum) - 1];
                owner_column.domain.into_iter().for_each(|domain| {
                    self.dependencies.add_type(self.context.catalog, TypeId(domain));
                });
                if !is_computed(catalog, table, column) {
                    let value = defaults::column_default(self, owner, owner_attnum);
                    dependent
                        .defaults
                        .push((column, value.map_err(|error| error.with_position(0))?));
                } else if table.foreign_keys.iter().any(|key| query.watched.contains(&key.oid)) {
                    // The session computes this default. If the session performs no referential action, no
                    // row can need a default.
                    dependent.defaults.push((column, Expr::null(owner_column.ty)));
                }
            }
            for check in &mut dependent.checks {
                check.condition = formulas::normalized(self, check.condition.clone())?.0;
            }
            for (_, value) in dependent.defaults.iter_mut().chain(&mut dependent.generated) {
                *value = formulas::normalized(self, value.clone())?.0;
            }
            if dependent != (Dependent { table: table.oid, ..Dependent::default() }) {
                dependents.push(dependent);
            }
        }
        Ok(dependents)
    }

    /// Completes a write into a table. `returned` has the declared types of RETURNING. `unconverted` lists
    /// the columns whose values already have the column's domain type.
    pub(super) fn write_query(
        &mut self,
        table: &Arc<Table>,
        mut query: Query,
        returned: &[DeclaredType],
        unconverted: &[u16],
    ) -> Result<BoundSelect> {
        match &mut query.command {
            Command::Select
            | Command::Delete
            | Command::Enforce(_)
            | Command::Settle(_)
            | Command::Analyze(_) => {}
            Command::Insert(insert) => {
                self.collations().assign_each(insert.rows.iter_mut().flatten())?;
                if let Some(update) = &mut insert.update {
                    let values = update.assignments.iter_mut().map(|(_, value)| value);
                    self.collations().assign_each(values.chain(&mut update.filter))?;
                }
            }
            Command::Update { assignments } => {
                self.collations().assign_each(assignments.iter_mut().map(|(_, value)| value))?;
            }
        }
        if matches!(query.command, Command::Insert(_) | Command::Update { .. }) {
            query.checks = checks::checks_for_role(self, table, &query.command)?;
            checks::require_calls_of_write(
                &self.context,
                &mut self.seen,
                table,
                &query.command,
                unconverted,
            );
            checks::trust_domain_values(self, table, &mut query, unconverted);
            query.generated = generation::generated_of(self, table, Some(&query.command))?;
        }
        self.collations().assign_joins(&mut query.from)?;
        self.collations().assign_each(&mut query.filter)?;
        let collations =
            self.collations().assign_targets(&mut query.targets, (&[], false), &mut [])?;
        let columns = self.result_columns(&query.targets, returned, &collations);
        if let Some(view) = self.level.written_view.take() {
            view.apply(self, &mut query)?;
        }
        Ok(BoundSelect { query, columns })
    }
}

/// Refuses a value other than DEFAULT for a generated column, or for an identity that is GENERATED ALWAYS.
fn check_assignable(context: &BindContext<'_>, column: &Column, name: &str) -> Result<()> {
    let message = |name: &str| format!("column \"{name}\" can only be updated to DEFAULT");
    if column.generated.is_some() {
        return Err(generation::not_writable(message(&column.name), column));
    }
    if let Some(ColumnDefault::Sequence(_, Identity::Always)) = column.default
        && !context.settings.is_applying_changes()
    {
        let detail =
            format!("Column \"{name}\" is an identity column defined as GENERATED ALWAYS.");
        return Err(Error::new(sqlstate::GENERATED_ALWAYS, message(name)).with_detail(detail));
    }
    Ok(())
}
