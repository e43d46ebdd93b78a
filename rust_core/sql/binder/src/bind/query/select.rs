//! SELECT, and the parts of it that INSERT, UPDATE and DELETE share: target lists, WHERE.

use pg_query::protobuf::a_const::Val;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, LimitOption};
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::Collation;
use phantom_ir::bound::{
    Derived, Expr, ExprKind, Grouping, JoinTree, Query, SortKey, Target, Window,
};
use phantom_parser::words;
use phantom_statement::ResultColumn;
use phantom_statement::routine::UNKNOWN_DOMAIN;
use phantom_types::{TypeId, codec};

use super::counts;
use super::grouping::GroupKeys;
use super::grouping_sets::{GroupBy, is_grouping_call, target_as_key};
use super::locking::refuse_locking;
use super::nested::BoundSelect;
use super::order::sorted_at;
use super::postponed::postpone_values;
use super::rows::{arguments_mut, refuse_repeated_subqueries};
use super::set_ends::place_sets;
use crate::bind::expr::collation::clauses;
use crate::bind::expr::fields::row_of;
use crate::bind::expr::location_of;
use crate::bind::names::{column_name, qualified};
use crate::bind::routines::{bound_names, stars};
use crate::bind::scope::{FromItem, NamedValue, RangeColumn};
use crate::bind::{
    BindContext, Binder, Bound, BoundStatement, DeclaredType, NO_LOCATION, RangeTable, node_of,
    string_of, strings_of,
};

/// The maximum length of a target list, which is the row codec's column limit.
pub(super) const TARGETS_MAX: usize = codec::row::COLUMNS_MAX;
/// PostgreSQL's limit on targets and GROUP BY keys together.
pub(crate) const GROUPED_MAX: usize = 1_664;

/// A select list or RETURNING.
#[derive(Default)]
pub(crate) struct TargetList {
    pub targets: Vec<Target>,
    /// The declared type of each visible target.
    pub declared: Vec<DeclaredType>,
}

impl RangeTable {
    #[inline(never)]
    fn add_target(&self, list: &mut TargetList, NamedValue { name, value }: NamedValue) {
        list.declared.push(value.declared);
        list.targets.push(Target {
            origin: self.origin(&value),
            expr: value.expr,
            name,
            hidden: false,
        });
    }

    fn origin(&self, expr: &Expr) -> (u32, u16) {
        match expr.kind {
            ExprKind::Column { relation, attnum } => {
                self.column(relation, attnum).map_or((0, 0), |column| column.origin)
            }
            _ => (0, 0),
        }
    }
}

impl BindContext<'_> {
    pub(super) fn output_position(
        &self,
        node: &Node,
        clause: &str,
        targets: &[Target],
    ) -> Result<Option<usize>> {
        let Node::AConst(constant) = node else { return Ok(None) };
        let position = match &constant.val {
            Some(Val::Ival(value)) => i64::from(value.ival),
            None if !constant.isnull => 0,
            _ => {
                let message = format!("non-integer constant in {clause}");
                return Err(self.error(sqlstate::SYNTAX_ERROR, constant.location, message));
            }
        };
        let visible = targets.iter().filter(|target| !target.hidden).count();
        let at = usize::try_from(position - 1).ok().filter(|at| *at < visible);
        at.map(Some).ok_or_else(|| {
            let message = format!("{clause} position {position} is not in select list");
            self.error(sqlstate::INVALID_COLUMN_REFERENCE, constant.location, message)
        })
    }

    /// Refuses types that cannot be compared: `json`, where different texts can mean the same
    /// value, and `void`.
    pub(crate) fn check_comparable(&self, ty: TypeId, what: &str, location: i32) -> Result<()> {
        if ty.has_order() || what == "equality" && ty.has_equality() {
            return Ok(());
        }
        let message = format!("could not identify an {what} operator for type {}", ty.sql_name());
        let error = self.error(sqlstate::UNDEFINED_FUNCTION, location, message);
        Err(match what {
            "ordering" => error.with_hint("Use an explicit ordering operator or modify the query."),
            _ => error,
        })
    }
}

impl Binder<'_> {
    pub(crate) fn select_statement(
        &mut self,
        select: &protobuf::SelectStmt,
    ) -> Result<BoundStatement> {
        let selected = self.select(select, true)?;
        Ok(self.outermost(selected))
    }

    /// Completes a query as the top level of the statement.
    pub(crate) fn outermost(
        &mut self,
        BoundSelect { mut query, columns }: BoundSelect,
    ) -> BoundStatement {
        self.add_foreign_key_tables(&query);
        query.relations = std::mem::take(&mut self.range_table.tables);
        (Bound::Query(Box::new(query)), columns.into_iter().map(result_column).collect())
    }

    /// Binds a SELECT at any level. With `resolves_unknowns`, its untyped literals become text.
    pub(crate) fn select(
        &mut self,
        select: &protobuf::SelectStmt,
        resolves_unknowns: bool,
    ) -> Result<BoundSelect> {
        refuse_absent_clauses(select)?;
        let with = self.with_clause(select.with_clause.as_ref())?;
        let is_set = words::set_operation(select.op()).is_some();
        let selected = if is_set || !select.values_lists.is_empty() {
            self.select_rows(select, is_set)
        } else {
            self.plain_select(select, resolves_unknowns)
        };
        let BoundSelect { query, columns } = selected?;
        let mut query = counts::compute_outside(self, query, &columns)?;
        query.with = with;
        Ok(BoundSelect { query, columns })
    }

    /// Binds a set operation or VALUES, with its ORDER BY, LIMIT and OFFSET.
    #[inline(never)]
    fn select_rows(&mut self, select: &protobuf::SelectStmt, is_set: bool) -> Result<BoundSelect> {
        let why = if is_set {
            "is not allowed with UNION/INTERSECT/EXCEPT"
        } else {
            "cannot be applied to VALUES"
        };
        refuse_locking(&select.locking_clause, why)?;
        let selected = if is_set { self.set_query(select)? } else { self.values_query(select)? };
        self.apply_order_and_limit(select, selected, is_set)
    }

    /// Applies ORDER BY, LIMIT and OFFSET to a set operation or VALUES.
    pub(super) fn apply_order_and_limit(
        &mut self,
        select: &protobuf::SelectStmt,
        selected: BoundSelect,
        is_set: bool,
    ) -> Result<BoundSelect> {
        let BoundSelect { mut query, columns } = selected;
        for item in &select.sort_clause {
            let before = query.targets.len();
            let item = std::slice::from_ref(item);
            self.sort_clause(item, false, &mut query.targets, &mut query.sort)?;
            if is_set && query.targets.len() > before {
                let message = "invalid UNION/INTERSECT/EXCEPT ORDER BY clause";
                let location = sorted_at(node_of(item.first()));
                return Err(self
                    .error(sqlstate::FEATURE_NOT_SUPPORTED, location, message)
                    .with_detail("Only result column names can be used, not expressions or functions.")
                    .with_hint("Add the expression/function to every SELECT, or move the UNION into a FROM clause."));
            }
        }
        query.offset = self.limit(select.limit_offset.as_deref(), "OFFSET")?;
        (query.limit, query.with_ties) = self.limit_clause(select)?;
        let collations =
            self.collations().assign_targets(&mut query.targets, (&query.sort, false), &mut [])?;
        clauses::adapt_order(&self.context, &mut self.range_table, &mut query, &collations)?;
        self.collations().assign_each(query.offset.iter_mut().chain(&mut query.limit))?;
        Ok(BoundSelect { query, columns })
    }

    fn plain_select(
        &mut self,
        select: &protobuf::SelectStmt,
        resolves_unknowns: bool,
    ) -> Result<BoundSelect> {
        // Bind the clauses in PostgreSQL's order, which determines the types of parameters.
        let mut from = self.bind_from(&select.from_clause)?;
        self.level.no_set_functions_in = None;
        self.window_clause(&select.window_clause)?;
        let TargetList { mut targets, declared } = self.target_list(&select.target_list)?;
        let filter = node_of(select.where_clause.as_deref());
        let mut filter = filter.map(|node| self.condition(node, "WHERE", "WHERE")).transpose()?;
        let having = node_of(select.having_clause.as_deref());
        let mut having = having.map(|node| self.condition(node, "HAVING", "")).transpose()?;
        let distinct = !select.distinct_clause.is_empty();
        let is_on = select.distinct_clause.iter().any(|node| node.node.is_some());
        let mut sort = Vec::new();
        self.sort_clause(&select.sort_clause, distinct && !is_on, &mut targets, &mut sort)?;
        let mut group = self.group_clause(select, &mut targets)?;
        let distinct_on = self.distinct_clause(select, &sort, &mut targets)?;
        self.level.no_set_functions_in = Some("this clause");
        let mut listed = self.take_target_set_calls();
        if listed.is_some() && !self.level.windows.is_empty() {
            return Err(Error::unsupported(
                "combining a set-returning function with a window function",
            ));
        }
        listed
            .iter()
            .try_for_each(|derived| super::volatile_sets::check_repeats(derived, &targets))?;
        let mut offset = self.limit(select.limit_offset.as_deref(), "OFFSET")?;
        let (mut limit, with_ties) = self.limit_clause(select)?;

        // Type the remaining untyped targets, and resolve grouping sets.
        if resolves_unknowns {
            self.resolve_unknown_targets(&mut targets)?;
        }
        let exprs = targets.iter_mut().map(|target| &mut target.expr).chain(&mut having);
        self.resolve_sets(&mut group, exprs.chain(listed.iter_mut().flat_map(arguments_mut)))?;

        // Assign collations.
        let key = |target: &u16| SortKey { target: *target, descending: false, nulls_first: false };
        let compared: Vec<SortKey> =
            sort.iter().copied().chain(distinct_on.iter().map(key)).collect();
        let mut pass = self.collations();
        let collations =
            pass.assign_targets(&mut targets, (&compared, distinct && !is_on), &mut group.keys)?;
        pass.assign_joins(&mut from)?;
        let mut windows = std::mem::take(&mut self.level.windows);
        self.collations().assign_each(windows.iter_mut().flat_map(Window::operands_mut))?;
        let conditions = filter.iter_mut().chain(&mut having);
        self.collations().assign_each(conditions.chain(&mut offset).chain(&mut limit))?;

        let columns = self.result_columns(&targets, &declared, &collations);
        let mut query = Query {
            filter,
            windows,
            distinct,
            distinct_on,
            sort,
            limit,
            offset,
            with_ties,
            ..Query::select(from, targets)
        };
        let as_keys =
            clauses::adapt_order(&self.context, &mut self.range_table, &mut query, &collations)?;

        let query = self.grouped(select, query, (group, having), listed)?;
        Ok(BoundSelect { query: postpone_values(self, query, &as_keys)?, columns })
    }

    /// Adds the grouping, the locking clauses and the `listed` set-returning calls to a query.
    #[inline(never)]
    fn grouped(
        &mut self,
        select: &protobuf::SelectStmt,
        mut query: Query,
        (group, having): (GroupBy, Option<Expr>),
        listed: Option<Derived>,
    ) -> Result<Query> {
        // Without grouping, the set-returning calls of the select list become a FROM item.
        let calls = if !group.is_present && self.level.aggregates.is_empty() && having.is_none() {
            let calls = listed.as_ref().map(|derived| derived.relation);
            query.from.extend(listed.map(|listed| JoinTree::Derived(Box::new(listed))));
            self.locking_clauses(&select.locking_clause, &mut query)?;
            calls
        } else {
            let per_group = self.group(&mut query, (&group, having), listed.as_ref())?;
            let calls = per_group.as_ref().map(|derived| derived.relation);
            self.locking_clauses(&select.locking_clause, &mut query)?;
            let is_plain = calls.is_none() && group.keys_of_all_sets().count() == group.keys.len();
            clauses::adapt_groups(&mut self.collations(), &mut query, is_plain)?;
            query = self.above_groups(query, group, per_group)?;
            calls
        };
        self.range_table
            .filtered_lists
            .extend(calls.filter(|_| query.filter.iter().any(Expr::is_volatile)));
        place_sets(self, query, calls)
    }

    /// Binds a select list or RETURNING, expanding stars and naming the columns. A later clause may still
    /// type an untyped target, so the caller must call `resolve_unknown_targets`.
    pub(crate) fn target_list(&mut self, items: &[protobuf::Node]) -> Result<TargetList> {
        let mut list = TargetList {
            targets: Vec::with_capacity(items.len()),
            declared: Vec::with_capacity(items.len()),
        };
        for item in items {
            let Some(Node::ResTarget(item)) = node_of(Some(item)) else {
                return Err(Error::unsupported(words::of(node_of(Some(item)))));
            };
            let value = node_of(item.val.as_deref()).expect("a target has a value");

            // The forms of `*` expand to several targets.
            if let Some(fields) = self.expanded_star(value)? {
                let first = list.targets.len();
                for field in fields {
                    self.range_table.add_target(&mut list, field);
                }
                stars::note(self, item.location, &list.targets[first..]);
                continue;
            }

            // Any other item is one target, named after its expression unless it has an alias.
            let bound = self.expr(value)?;
            let name = if item.name.is_empty() { column_name(value) } else { item.name.clone() };
            if item.name.is_empty() {
                self.note_for_printing(|notes| {
                    notes.unnamed_targets.push((item.location, name.clone()));
                });
            }
            self.range_table.add_target(&mut list, NamedValue { name, value: bound });
        }

        if list.targets.len() > TARGETS_MAX {
            return Err(too_many_targets(TARGETS_MAX));
        }
        Ok(list)
    }

    /// The values of `*`, `table.*` or `(row).*`; `None` for any other target.
    #[inline(never)]
    fn expanded_star(&mut self, value: &Node) -> Result<Option<Vec<NamedValue>>> {
        if let Node::ColumnRef(column) = value
            && matches!(node_of(column.fields.last()), Some(Node::AStar(_)))
        {
            return self.star(column).map(Some);
        }
        let Some(references) = self.expanded_row(value) else { return self.starred_fields(value) };
        let field = |node| Ok(NamedValue { value: self.expr(node)?, name: column_name(node) });
        references
            .iter()
            .filter_map(|node| node_of(Some(node)))
            .map(field)
            .collect::<Result<_>>()
            .map(Some)
    }

    /// Coerces the targets that are still untyped to text.
    ///
    /// # Errors
    /// `42P08` for a parameter that has got another type since it was bound.
    pub(crate) fn resolve_unknown_targets(&mut self, targets: &mut [Target]) -> Result<()> {
        targets.iter_mut().try_for_each(|target| self.resolve_unknown_target(target))
    }

    pub(super) fn resolve_unknown_target(&mut self, target: &mut Target) -> Result<()> {
        if target.expr.ty == TypeId::UNKNOWN {
            target.expr = self.resolve_unknown(target.expr.clone(), NO_LOCATION)?;
        }
        Ok(())
    }

    /// `*` and `table.*`.
    fn star(&mut self, column: &protobuf::ColumnRef) -> Result<Vec<NamedValue>> {
        let qualifier = strings_of(&column.fields);
        let mut columns = if qualifier.is_empty() {
            if self.level.scope.items.is_empty() {
                let message = "SELECT * with no tables specified is not valid";
                return Err(self.error(sqlstate::SYNTAX_ERROR, column.location, message));
            }
            self.level.scope.visible.clone()
        } else {
            let item = qualified(&qualifier, self.context.database())
                .and_then(|(schema, table)| self.qualified_item(schema, table));
            self.at(column.location, item)?.columns.clone()
        };
        columns.retain(|column| !self.ctes.unstarred.contains(&column.value.expr));
        self.note_star(column, &columns);
        for NamedValue { name, value: expr } in &columns {
            let is_its_function = |item: &FromItem| {
                item.is_scalar && item.columns.iter().any(|column| column.value.expr == expr.expr)
            };
            if expr.ty == TypeId::RECORD
                && self.scopes().flat_map(|scope| &scope.items).any(is_its_function)
            {
                return Err(
                    self.unsupported(column.location, "expanding a function's anonymous records")
                );
            }
            if row_of(name).is_some() {
                return Err(self.unsupported(column.location, "a row value"));
            }
            self.note_use(expr, column.location);
        }
        Ok(columns)
    }

    /// The result columns of the visible targets, with these declared types and collations.
    pub(crate) fn result_columns(
        &self,
        targets: &[Target],
        declared: &[DeclaredType],
        collations: &[Collation],
    ) -> Vec<RangeColumn> {
        let visible = targets.iter().zip(collations).zip(declared);
        let column =
            |((target, collation), declared): ((&Target, &Collation), &DeclaredType)| RangeColumn {
                name: target.name.clone(),
                ty: target.expr.ty,
                typmod: target.expr.typmod,
                collation: clauses::field_collation(&self.context, &self.range_table, &target.expr)
                    .filter(|_| {
                        target.expr.ty.element().unwrap_or(target.expr.ty) == TypeId::RECORD
                    })
                    .unwrap_or(*collation),
                origin: target.origin,
                declared: *declared,
            };
        visible.map(column).collect()
    }

    pub(super) fn output_name(
        &self,
        node: &Node,
        clause: &str,
        targets: &[Target],
    ) -> Result<Option<usize>> {
        let Node::ColumnRef(column) = node else { return Ok(None) };
        let [field] = column.fields.as_slice() else { return Ok(None) };
        let Some(name) = string_of(field) else { return Ok(None) };
        let mut position: Option<usize> = None;
        for (at, target) in targets.iter().enumerate() {
            if target.hidden || target.name != name {
                continue;
            }
            let differs = position
                .and_then(|first| targets.get(first))
                .is_some_and(|first| first.expr != target.expr);
            if differs {
                let message = format!("{clause} \"{name}\" is ambiguous");
                return Err(self.error(sqlstate::AMBIGUOUS_COLUMN, column.location, message));
            }
            position = position.or(Some(at));
        }
        self.note_for_printing(|notes| {
            notes.outputs.extend(position.map(|at| (column.location, (at, clause == "GROUP BY"))));
        });
        Ok(position)
    }

    /// Binds an expression of GROUP BY.
    pub(super) fn group_item(&mut self, node: &Node, targets: &mut [Target]) -> Result<Expr> {
        let key = self.group_key(node, targets)?;
        self.context.check_comparable(key.ty, "equality", location_of(node))?;
        let mut is_window = |expr: &Expr| match expr.kind {
            ExprKind::Column { relation, .. } => {
                self.level.windows.iter().any(|window| window.relation == relation)
            }
            _ => false,
        };
        let (code, what) = if self.level.has_aggregate(&key) {
            (sqlstate::GROUPING_ERROR, "aggregate functions")
        } else if key.any(&mut is_grouping_call) {
            (sqlstate::GROUPING_ERROR, "grouping operations")
        } else if key.any(&mut is_window) {
            (sqlstate::WINDOWING_ERROR, "window functions")
        } else {
            return Ok(key);
        };
        Err(self.error(code, location_of(node), format!("{what} are not allowed in GROUP BY")))
    }

    /// Resolves a GROUP BY item, in this order: a column of FROM, an output name, a position, an
    /// expression.
    fn group_key(&mut self, node: &Node, targets: &mut [Target]) -> Result<Expr> {
        let is_input = match node {
            Node::ColumnRef(column) => match strings_of(&column.fields).as_slice() {
                [name] => {
                    let is_column = self.level.scope.unqualified_column(name)?.is_some();
                    if !is_column {
                        bound_names::reserve(self, &self.level.scope, None, name);
                    }
                    is_column
                }
                _ => true,
            },
            _ => false,
        };
        let output = match self.context.output_position(node, "GROUP BY", targets) {
            Ok(Some(at)) => Some(at),
            Ok(None) if !is_input => self.output_name(node, "GROUP BY", targets)?,
            Ok(None) => None,
            Err(error) => return Err(error),
        };
        if let Some(at) = output {
            return target_as_key(self, targets, at);
        }
        let bound = self.expr(node)?.expr;
        if let Some(at) = targets.iter().position(|target| is_same(&target.expr, &bound)) {
            return target_as_key(self, targets, at);
        }
        self.resolve_unknown(bound, location_of(node))
    }

    /// Adds the grouping to a query, and rewrites its targets as expressions over groups.
    ///
    /// Also returns those of the `listed` set-returning functions that are not grouping keys: they run once
    /// per group.
    fn group(
        &mut self,
        query: &mut Query,
        (group, having): (&GroupBy, Option<Expr>),
        listed: Option<&Derived>,
    ) -> Result<Option<Derived>> {
        let Query { targets, windows, .. } = query;
        let mut keys: GroupKeys = self.grouping_keys(group);

        // Targets, windows and HAVING are evaluated after grouping.
        for target in targets.iter_mut() {
            let over_rows = target.expr.clone();
            target.expr = self.as_key(over_rows, &mut keys)?;
        }
        for operand in windows.iter_mut().flat_map(Window::operands_mut) {
            let over_rows = operand.clone();
            *operand = self.over_groups(over_rows, &mut keys)?;
        }
        let having = match having {
            None => None,
            Some(having) => Some(self.over_groups(having, &mut keys)?),
        };

        // Set-returning calls in the targets run after grouping, and those in the keys before it.
        let exprs = targets.iter_mut().map(|target| &mut target.expr);
        let mut per_group = listed.and_then(|all| self.used_calls(all, exprs));
        for argument in per_group.iter_mut().flat_map(arguments_mut) {
            *argument = self.over_groups(argument.clone(), &mut keys)?;
        }
        let per_row = listed.and_then(|all| self.used_calls(all, keys.exprs.iter_mut()));
        refuse_repeated_subqueries(per_row.as_ref(), per_group.as_ref())?;
        let is_filtered = query.filter.iter().any(Expr::is_volatile);
        self.range_table
            .filtered_lists
            .extend(per_row.iter().filter(|_| is_filtered).map(|derived| derived.relation));
        query.from.extend(per_row.map(|calls| JoinTree::Derived(Box::new(calls))));

        let aggregates = std::mem::take(&mut self.level.aggregates);
        query.grouping = Some(Grouping { keys: keys.exprs, aggregates, having });
        Ok(per_group)
    }

    /// LIMIT or FETCH FIRST, and whether it is WITH TIES.
    fn limit_clause(&mut self, select: &protobuf::SelectStmt) -> Result<(Option<Expr>, bool)> {
        let limit = self.limit(select.limit_count.as_deref(), "LIMIT")?;
        let with_ties = select.limit_option() == LimitOption::WithTies;
        if with_ties && limit.is_none() {
            let message = "row count cannot be null in FETCH FIRST ... WITH TIES clause";
            return Err(Error::new(sqlstate::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE, message));
        }
        Ok((limit, with_ties))
    }

    fn limit(
        &mut self,
        node: Option<&protobuf::Node>,
        clause: &'static str,
    ) -> Result<Option<Expr>> {
        let Some(node) = node_of(node) else { return Ok(None) };
        if matches!(node, Node::AConst(constant) if constant.isnull) {
            return Ok(None);
        }
        self.level.no_aggregates_in = Some(clause);
        let bound = self.expr(node);
        self.level.no_aggregates_in = None;
        let mut bound = bound?.expr;
        self.routines.make_distinct(&mut bound);
        let mut is_local_column = |expr: &Expr| match expr.kind {
            ExprKind::Column { relation, .. } => self.level.scope.relations.contains(&relation),
            _ => false,
        };
        if bound.any(&mut is_local_column) {
            let message = format!("argument of {clause} must not contain variables");
            return Err(self.error(sqlstate::INVALID_COLUMN_REFERENCE, location_of(node), message));
        }
        self.row_count(bound, clause, location_of(node)).map(Some)
    }
}

pub(super) fn result_column(column: RangeColumn) -> ResultColumn {
    ResultColumn {
        collation: column.collation,
        domain: column
            .declared
            .domain()
            .or((column.declared == DeclaredType::Mixed).then_some(UNKNOWN_DOMAIN)),
        row_type: column.declared.table(),
        described: None,
        name: column.name,
        table: column.origin.0,
        attnum: column.origin.1,
        ty: column.ty,
        typmod: column.typmod,
    }
}

pub(crate) fn too_many_targets(entries_max: usize) -> Error {
    let message = format!("target lists can have at most {entries_max} entries");
    Error::new(sqlstate::TOO_MANY_COLUMNS, message)
}

/// Whether two expressions are equal, ignoring the text position that untyped ones keep in
/// `typmod`.
pub(super) fn is_same(a: &Expr, b: &Expr) -> bool {
    let are_unknown = a.ty == TypeId::UNKNOWN && b.ty == TypeId::UNKNOWN;
    match (&a.kind, &b.kind) {
        (ExprKind::Collate(a, of_a), ExprKind::Collate(b, of_b)) => a == b && is_same(of_a, of_b),
        _ => a == b || (are_unknown && a.kind == b.kind),
    }
}

pub(super) fn refuse_absent_clauses(select: &protobuf::SelectStmt) -> Result<()> {
    if select.into_clause.is_some() { Err(Error::unsupported("SELECT INTO")) } else { Ok(()) }
}
