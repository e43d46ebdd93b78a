//! SELECT, and the parts of it that INSERT, UPDATE and DELETE share: target lists, WHERE.

use pg_query::protobuf::a_const::Val;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, LimitOption};
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::Collation;
use phantom_ir::bound::{
    Derived, Expr, ExprKind, Grouping, JoinTree, Query, SortKey, Target, Window,
};
use phantom_types::{TypeId, codec};

use super::counts;
use super::grouping::Keys;
use super::grouping_sets::{GroupBy, is_grouping_call, target_as_key};
use super::locking::refuse_locking;
use super::nested::Selected;
use super::order::order_of;
use super::postponed::postpone_values;
use super::rows::{arguments_mut, refuse_repeated_subqueries};
use super::set_ends::place_sets;
use crate::bind::expr::collation::clauses;
use crate::bind::expr::domains::domain_of;
use crate::bind::expr::fields::row_of;
use crate::bind::expr::location_of;
use crate::bind::names::{column_name, qualified};
use crate::bind::routines::{bound_names, stars};
use crate::bind::scope::Item;
use crate::bind::scope::{RangeColumn, Visible};
use crate::bind::{Binder, Bound, BoundStatement, inner, string_of, strings_of, words};
use phantom_statement::ResultColumn;

/// The maximum length of a target list, which is the row codec's column limit.
pub(super) const TARGETS_MAX: usize = codec::row::COLUMNS_MAX;
/// PostgreSQL's limit on targets and GROUP BY keys together.
pub(in crate::bind) const GROUPED_MAX: usize = 1_664;

impl Binder<'_> {
    pub(in crate::bind) fn select_statement(
        &mut self,
        select: &protobuf::SelectStmt,
    ) -> Result<BoundStatement> {
        let selected = self.select(select, true)?;
        Ok(self.outermost(selected))
    }

    /// Completes a query as the top level of the statement.
    pub(in crate::bind) fn outermost(
        &mut self,
        Selected { mut query, columns }: Selected,
    ) -> BoundStatement {
        self.connect(&query);
        query.relations = std::mem::take(&mut self.relations);
        (Bound::Query(Box::new(query)), columns.into_iter().map(result_column).collect())
    }

    /// Binds a SELECT at any level. With `settles`, its untyped literals become text.
    pub(in crate::bind) fn select(
        &mut self,
        select: &protobuf::SelectStmt,
        settles: bool,
    ) -> Result<Selected> {
        refuse_absent_clauses(select)?;
        let with = self.with_clause(select.with_clause.as_ref())?;
        let is_set = words::set_operation(select.op()).is_some();
        let selected = if is_set || !select.values_lists.is_empty() {
            self.select_rows(select, is_set)
        } else {
            self.plain_select(select, settles)
        };
        let Selected { query, columns } = selected?;
        let mut query = counts::compute_outside(self, query, &columns)?;
        query.with = with;
        Ok(Selected { query, columns })
    }

    /// Binds a set operation or VALUES, with its ORDER BY, LIMIT and OFFSET.
    fn select_rows(&mut self, select: &protobuf::SelectStmt, is_set: bool) -> Result<Selected> {
        let why = if is_set {
            "is not allowed with UNION/INTERSECT/EXCEPT"
        } else {
            "cannot be applied to VALUES"
        };
        refuse_locking(&select.locking_clause, why)?;
        let selected = if is_set { self.set_query(select)? } else { self.values_query(select)? };
        self.arranged(select, selected, is_set)
    }

    /// Applies ORDER BY, LIMIT and OFFSET to a set operation or VALUES.
    pub(super) fn arranged(
        &mut self,
        select: &protobuf::SelectStmt,
        selected: Selected,
        is_set: bool,
    ) -> Result<Selected> {
        let Selected { mut query, columns } = selected;
        for item in &select.sort_clause {
            let before = query.targets.len();
            let item = std::slice::from_ref(item);
            self.sort_clause(item, false, &mut query.targets, &mut query.sort)?;
            if is_set && query.targets.len() > before {
                let message = "invalid UNION/INTERSECT/EXCEPT ORDER BY clause";
                let location = sorted_at(inner(item.first()));
                return Err(self
                    .error(sqlstate::FEATURE_NOT_SUPPORTED, location, message)
                    .with_detail("Only result column names can be used, not expressions or functions.")
                    .with_hint("Add the expression/function to every SELECT, or move the UNION into a FROM clause."));
            }
        }
        query.offset = self.limit(select.limit_offset.as_deref(), "OFFSET")?;
        (query.limit, query.with_ties) = self.limit_clause(select)?;
        let collations = self.assign_targets(&mut query.targets, (&query.sort, false), &mut [])?;
        clauses::adapt_order(self, &mut query, &collations)?;
        self.assign_each(query.offset.iter_mut().chain(&mut query.limit))?;
        Ok(Selected { query, columns })
    }

    fn plain_select(&mut self, select: &protobuf::SelectStmt, settles: bool) -> Result<Selected> {
        // Bind the clauses in PostgreSQL's order, which determines the types of parameters.
        let mut from = self.bind_from(&select.from_clause)?;
        self.level.no_sets_in = None;
        self.window_clause(&select.window_clause)?;
        let mut targets = self.target_list(&select.target_list)?;
        let filter = inner(select.where_clause.as_deref());
        let mut filter = filter.map(|it| self.condition(it, "WHERE", "WHERE")).transpose()?;
        let having = inner(select.having_clause.as_deref());
        let mut having = having.map(|it| self.condition(it, "HAVING", "")).transpose()?;
        let distinct = !select.distinct_clause.is_empty();
        let is_on = select.distinct_clause.iter().any(|node| node.node.is_some());
        let mut sort = Vec::new();
        self.sort_clause(&select.sort_clause, distinct && !is_on, &mut targets, &mut sort)?;
        let mut group = self.group_clause(select, &mut targets)?;
        let distinct_on = self.distinct_clause(select, &sort, &mut targets)?;
        self.level.no_sets_in = Some("this clause");
        let mut listed = self.take_listed();
        if listed.is_some() && !self.level.windows.is_empty() {
            return Err(Error::unsupported(
                "combining a set-returning function with a window function",
            ));
        }
        listed.iter().try_for_each(|it| super::volatile_sets::check_repeats(it, &targets))?;
        let mut offset = self.limit(select.limit_offset.as_deref(), "OFFSET")?;
        let (mut limit, with_ties) = self.limit_clause(select)?;

        // Type the remaining untyped targets, and resolve grouping sets.
        if settles {
            self.settle_targets(&mut targets)?;
        }
        let exprs = targets.iter_mut().map(|target| &mut target.expr).chain(&mut having);
        self.resolve_sets(&mut group, exprs.chain(listed.iter_mut().flat_map(arguments_mut)))?;

        // Assign collations.
        let key = |target: &u16| SortKey { target: *target, descending: false, nulls_first: false };
        let compared: Vec<SortKey> =
            sort.iter().copied().chain(distinct_on.iter().map(key)).collect();
        let collations =
            self.assign_targets(&mut targets, (&compared, distinct && !is_on), &mut group.keys)?;
        self.assign_joins(&mut from)?;
        let mut windows = std::mem::take(&mut self.level.windows);
        self.assign_each(windows.iter_mut().flat_map(Window::operands_mut))?;
        let conditions = filter.iter_mut().chain(&mut having);
        self.assign_each(conditions.chain(&mut offset).chain(&mut limit))?;

        let columns = self.shown_columns(&targets, &collations);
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
        let as_keys = clauses::adapt_order(self, &mut query, &collations)?;

        // Without grouping, the set-returning calls of the select list become a FROM item.
        let calls = if !group.is_present && self.level.aggregates.is_empty() && having.is_none() {
            let calls = listed.as_ref().map(|it| it.relation);
            query.from.extend(listed.map(|listed| JoinTree::Derived(Box::new(listed))));
            self.locking_clauses(&select.locking_clause, &mut query)?;
            calls
        } else {
            let per_group = self.group(&mut query, (&group, having), listed.as_ref())?;
            let calls = per_group.as_ref().map(|it| it.relation);
            self.locking_clauses(&select.locking_clause, &mut query)?;
            let is_plain = calls.is_none() && group.keys_of_all_sets().count() == group.keys.len();
            clauses::adapt_groups(self, &mut query, is_plain)?;
            query = self.above_groups(query, group, per_group)?;
            calls
        };
        self.filtered_lists.extend(calls.filter(|_| query.filter.iter().any(Expr::is_volatile)));
        let query = place_sets(self, query, calls)?;
        Ok(Selected { query: postpone_values(self, query, &as_keys)?, columns })
    }

    /// Binds a select list or RETURNING, expanding stars and naming the columns. A later clause may
    /// still type an untyped target, so the caller must call `settle_targets`.
    pub(in crate::bind) fn target_list(&mut self, list: &[protobuf::Node]) -> Result<Vec<Target>> {
        let mut targets = Vec::with_capacity(list.len());
        for item in list {
            let Some(Node::ResTarget(item)) = inner(Some(item)) else {
                return Err(Error::unsupported(words::of(inner(Some(item)))));
            };
            let value = inner(item.val.as_deref()).expect("a target has a value");

            // The forms of `*` expand to several targets.
            let first = targets.len();
            if let Node::ColumnRef(column) = value
                && matches!(
                    column.fields.last().and_then(|f| f.node.as_ref()),
                    Some(Node::AStar(_))
                )
            {
                self.star(column, &mut targets)?;
                stars::note(self, item.location, &targets[first..]);
                continue;
            }
            if let Some(fields) = self.expanded_row(value) {
                for field in fields.iter().filter_map(|field| inner(Some(field))) {
                    let (expr, name) = (self.expr(field)?, column_name(field));
                    targets.push(Target { origin: self.origin(&expr), expr, name, hidden: false });
                }
                stars::note(self, item.location, &targets[first..]);
                continue;
            }
            if let Some(fields) = self.starred_fields(value)? {
                targets.extend(fields.into_iter().map(|Visible { name, value }| Target {
                    origin: self.origin(&value),
                    expr: value,
                    name,
                    hidden: false,
                }));
                stars::note(self, item.location, &targets[first..]);
                continue;
            }

            // Any other item is one target, named after its expression unless it has an alias.
            let bound = self.expr(value)?;
            let name = if item.name.is_empty() { column_name(value) } else { item.name.clone() };
            if item.name.is_empty() {
                self.note(|notes| notes.unnamed_targets.push((item.location, name.clone())));
            }
            let origin = self.origin(&bound);
            targets.push(Target { expr: bound, name, hidden: false, origin });
        }

        if targets.len() > TARGETS_MAX {
            return Err(too_many_targets(TARGETS_MAX));
        }
        Ok(targets)
    }

    /// Coerces the targets that are still untyped to text.
    ///
    /// # Errors
    /// `42P08` for a parameter that has got another type since it was bound.
    pub(in crate::bind) fn settle_targets(&mut self, targets: &mut [Target]) -> Result<()> {
        targets.iter_mut().try_for_each(|target| self.settle_target(target))
    }

    pub(super) fn settle_target(&mut self, target: &mut Target) -> Result<()> {
        if target.expr.ty == TypeId::UNKNOWN {
            target.expr = self.settle(target.expr.clone(), -1)?;
        }
        Ok(())
    }

    fn origin(&self, expr: &Expr) -> (u32, u16) {
        match expr.kind {
            ExprKind::Column { relation, attnum } => {
                let columns = self.ranges.get(&relation).map(|range| &range.columns);
                let column = columns.and_then(|columns| columns.get(usize::from(attnum) - 1));
                column.map_or((0, 0), |column| column.origin)
            }
            _ => (0, 0),
        }
    }

    /// `*` and `table.*`.
    fn star(&mut self, column: &protobuf::ColumnRef, targets: &mut Vec<Target>) -> Result<()> {
        let qualifier = strings_of(&column.fields);
        let mut columns = if qualifier.is_empty() {
            if self.level.scope.items.is_empty() {
                let message = "SELECT * with no tables specified is not valid";
                return Err(self.error(sqlstate::SYNTAX_ERROR, column.location, message));
            }
            self.level.scope.visible.clone()
        } else {
            let item = qualified(&qualifier, self.database())
                .and_then(|(schema, table)| self.qualified_item(schema, table));
            self.at(column.location, item)?.columns.clone()
        };
        columns.retain(|it| !self.unstarred.contains(&it.value));
        self.note_star(column, &columns);
        for Visible { name, value: expr } in columns {
            let is_its_function =
                |it: &Item| it.is_scalar && it.columns.iter().any(|it| it.value == expr);
            if expr.ty == TypeId::RECORD
                && self.scopes().flat_map(|it| &it.items).any(is_its_function)
            {
                return Err(
                    self.unsupported(column.location, "expanding a function's anonymous records")
                );
            }
            if row_of(&name).is_some() {
                return Err(self.unsupported(column.location, "a row value"));
            }
            self.note_use(&expr, column.location);
            let origin = self.origin(&expr);
            targets.push(Target { expr, name, hidden: false, origin });
        }
        Ok(())
    }

    /// The result columns of the visible targets, with these collations.
    pub(in crate::bind) fn shown_columns(
        &self,
        targets: &[Target],
        collations: &[Collation],
    ) -> Vec<RangeColumn> {
        let visible = targets.iter().zip(collations).filter(|(target, _)| !target.hidden);
        let column = |(target, collation): (&Target, &Collation)| RangeColumn {
            name: target.name.clone(),
            ty: target.expr.ty,
            typmod: target.expr.typmod,
            collation: clauses::of_fields(self, &target.expr)
                .filter(|_| target.expr.ty.element().unwrap_or(target.expr.ty) == TypeId::RECORD)
                .unwrap_or(*collation),
            origin: target.origin,
            domain: domain_of(self, &target.expr),
            row_type: crate::bind::described::row_type_of(self, &target.expr),
        };
        visible.map(column).collect()
    }

    fn sort_clause(
        &mut self,
        clause: &[protobuf::Node],
        distinct: bool,
        targets: &mut Vec<Target>,
        sort: &mut Vec<SortKey>,
    ) -> Result<()> {
        for item in clause {
            let Some(Node::SortBy(by)) = inner(Some(item)) else {
                return Err(Error::unsupported(words::of(inner(Some(item)))));
            };
            let node = inner(by.node.as_deref()).expect("ORDER BY has an expression");
            let at = self.sort_target(node, ("ORDER BY", distinct), targets)?;
            let ty = targets.get(at).map_or(TypeId::TEXT, |target| target.expr.ty);
            self.comparable(ty, "ordering", location_of(node))?;
            let key = order_of(by, u16::try_from(at).expect("TARGETS_MAX fits"));
            let key = self.at(by.location, key)?;
            if !sort.iter().any(|known| known.target == key.target) {
                sort.push(key);
            }
        }
        Ok(())
    }

    /// The target that an item of ORDER BY or DISTINCT ON means: an output name, a position, or an
    /// expression that is added as a hidden target where no target equals it.
    pub(super) fn sort_target(
        &mut self,
        node: &Node,
        (clause, distinct): (&str, bool),
        targets: &mut Vec<Target>,
    ) -> Result<usize> {
        // Look for an existing target by name, then by position, then by expression.
        let mut found = self.output_name(node, clause, targets)?;
        if found.is_none() {
            found = self.output_position(node, clause, targets)?;
        }
        let mut bound = None;
        if found.is_none() {
            self.level.may_repeat_target = true;
            let expr = self.expr(node);
            self.level.may_repeat_target = false;
            let expr = expr?;
            found = targets.iter().position(|target| is_same(&target.expr, &expr));
            bound = Some(expr);
        }
        if let Some(at) = found {
            self.settle_target(targets.get_mut(at).expect("the target exists"))?;
            return Ok(at);
        }

        // Add a hidden target. DISTINCT cannot have one, since it would change the duplicates.
        let bound = bound.expect("a new target has been bound");
        let bound = self.settle(bound, location_of(node))?;
        if distinct {
            return Err(self.error(
                sqlstate::INVALID_COLUMN_REFERENCE,
                location_of(node),
                "for SELECT DISTINCT, ORDER BY expressions must appear in select list",
            ));
        }
        if targets.len() >= TARGETS_MAX {
            return Err(too_many_targets(TARGETS_MAX));
        }
        targets.push(Target { expr: bound, name: String::new(), hidden: true, origin: (0, 0) });
        Ok(targets.len() - 1)
    }

    fn output_name(&self, node: &Node, clause: &str, targets: &[Target]) -> Result<Option<usize>> {
        let Node::ColumnRef(column) = node else { return Ok(None) };
        let [field] = column.fields.as_slice() else { return Ok(None) };
        let Some(name) = string_of(field) else { return Ok(None) };
        let mut found: Option<usize> = None;
        for (at, target) in targets.iter().enumerate() {
            if target.hidden || target.name != name {
                continue;
            }
            let differs = found
                .and_then(|first| targets.get(first))
                .is_some_and(|first| first.expr != target.expr);
            if differs {
                let message = format!("{clause} \"{name}\" is ambiguous");
                return Err(self.error(sqlstate::AMBIGUOUS_COLUMN, column.location, message));
            }
            found = found.or(Some(at));
        }
        self.note(|notes| {
            notes.outputs.extend(found.map(|at| (column.location, (at, clause == "GROUP BY"))));
        });
        Ok(found)
    }

    fn output_position(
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

    /// Binds an expression of GROUP BY.
    pub(super) fn group_item(&mut self, node: &Node, targets: &mut [Target]) -> Result<Expr> {
        let key = self.group_key(node, targets)?;
        self.comparable(key.ty, "equality", location_of(node))?;
        let mut is_window = |expr: &Expr| match expr.kind {
            ExprKind::Column { relation, .. } => {
                self.level.windows.iter().any(|window| window.relation == relation)
            }
            _ => false,
        };
        let (code, what) = if self.has_aggregate(&key) {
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
                    let is_column = self.level.scope.bare(name)?.is_some();
                    if !is_column {
                        bound_names::reserve(self, &self.level.scope, None, name);
                    }
                    is_column
                }
                _ => true,
            },
            _ => false,
        };
        let output = match self.output_position(node, "GROUP BY", targets) {
            Ok(Some(at)) => Some(at),
            Ok(None) if !is_input => self.output_name(node, "GROUP BY", targets)?,
            Ok(None) => None,
            Err(error) => return Err(error),
        };
        if let Some(at) = output {
            return target_as_key(self, targets, at);
        }
        let bound = self.expr(node)?;
        if let Some(at) = targets.iter().position(|target| is_same(&target.expr, &bound)) {
            return target_as_key(self, targets, at);
        }
        self.settle(bound, location_of(node))
    }

    /// Refuses types that cannot be compared: `json`, where different texts can mean the same
    /// value, and `void`.
    pub(in crate::bind) fn comparable(&self, ty: TypeId, what: &str, location: i32) -> Result<()> {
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
        let mut keys: Keys = self.grouping_keys(group);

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
        self.filtered_lists.extend(per_row.iter().filter(|_| is_filtered).map(|it| it.relation));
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
        let Some(node) = inner(node) else { return Ok(None) };
        if matches!(node, Node::AConst(constant) if constant.isnull) {
            return Ok(None);
        }
        self.level.no_aggregates_in = Some(clause);
        let bound = self.expr(node);
        self.level.no_aggregates_in = None;
        let mut bound = bound?;
        self.routines.make_distinct(&mut bound);
        let mut is_own = |it: &Expr| match it.kind {
            ExprKind::Column { relation, .. } => self.level.scope.relations.contains(&relation),
            _ => false,
        };
        if bound.any(&mut is_own) {
            let message = format!("argument of {clause} must not contain variables");
            return Err(self.error(sqlstate::INVALID_COLUMN_REFERENCE, location_of(node), message));
        }
        self.row_count(bound, clause, location_of(node)).map(Some)
    }
}

pub(super) fn result_column(column: RangeColumn) -> ResultColumn {
    ResultColumn {
        collation: column.collation,
        domain: column.domain,
        row_type: column.row_type,
        described: None,
        name: column.name,
        table: column.origin.0,
        attnum: column.origin.1,
        ty: column.ty,
        typmod: column.typmod,
    }
}

/// The position of an ORDER BY item in the text.
pub(super) fn sorted_at(node: Option<&Node>) -> i32 {
    match node {
        Some(Node::SortBy(by)) => inner(by.node.as_deref()).map_or(-1, location_of),
        _ => -1,
    }
}

pub(in crate::bind) fn too_many_targets(entries_max: usize) -> Error {
    let message = format!("target lists can have at most {entries_max} entries");
    Error::new(sqlstate::TOO_MANY_COLUMNS, message)
}

/// Whether two expressions are equal, ignoring the text position that untyped ones keep in
/// `typmod`.
fn is_same(a: &Expr, b: &Expr) -> bool {
    let are_unknown = a.ty == TypeId::UNKNOWN && b.ty == TypeId::UNKNOWN;
    match (&a.kind, &b.kind) {
        (ExprKind::Collate(a, of_a), ExprKind::Collate(b, of_b)) => a == b && is_same(of_a, of_b),
        _ => a == b || (are_unknown && a.kind == b.kind),
    }
}

pub(super) fn refuse_absent_clauses(select: &protobuf::SelectStmt) -> Result<()> {
    if select.into_clause.is_some() { Err(Error::unsupported("SELECT INTO")) } else { Ok(()) }
}
