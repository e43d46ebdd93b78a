//! UNION, INTERSECT and EXCEPT, and VALUES as a query.

use std::borrow::Cow;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SetOperation as Operation};
use phantom_base::{Result, sqlstate};
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows, SetOperation};
use phantom_parser::words;
use phantom_types::{NO_TYPMOD, TypeId};

use super::nested::BoundSelect;
use crate::bind::dml::insert::queries_of;
use crate::bind::expr::collation::clauses;
use crate::bind::expr::domain_arrays::{DomainArray, convert_alternatives};
use crate::bind::expr::{collation, location_of};
use crate::bind::scope::RangeColumn;
use crate::bind::typed::has_records;
use crate::bind::{Binder, DeclaredType, NO_LOCATION, TypedExpr, node_of};

/// One side of a set operation.
pub(crate) struct Arm {
    /// The query.
    pub selected: BoundSelect,
    /// The position of each column in the text.
    pub locations: Vec<i32>,
}

impl Arm {
    /// Whether a column ends in COLLATE.
    fn has_collate(&self, at: usize) -> bool {
        matches!(&self.selected.query.targets[at].expr.kind, ExprKind::Collate(collate, _) if collate.location.is_some())
    }
}

impl Binder<'_> {
    /// Binds a set operation, as a query that selects from it.
    pub(super) fn set_query(&mut self, select: &protobuf::SelectStmt) -> Result<BoundSelect> {
        self.set_operation(select).map(|arm| arm.selected)
    }

    fn set_operation(&mut self, select: &protobuf::SelectStmt) -> Result<Arm> {
        let places = match (select.op(), select.all) {
            (Operation::SetopIntersect, true) => [Some("INTERSECT"), Some("INTERSECT")],
            (Operation::SetopExcept, all) => [all.then_some("EXCEPT"), Some("EXCEPT")],
            _ => [None, None],
        };
        let [left, right] = places;
        let left = self.counted_arm(select.larg.as_deref(), left)?;
        let right = self.counted_arm(select.rarg.as_deref(), right)?;
        self.combine_arms(select, left, right)
    }

    /// Binds one side. `counts` names the set operation if it counts that side's rows, which
    /// forbids recursive references.
    fn counted_arm(
        &mut self,
        select: Option<&protobuf::SelectStmt>,
        counts: Option<&'static str>,
    ) -> Result<Arm> {
        match counts {
            None => self.arm(select),
            Some(place) => self.not_recursive((place, true), |binder| binder.arm(select)),
        }
    }

    /// Combines the two sides of a set operation.
    pub(crate) fn combine_arms(
        &mut self,
        select: &protobuf::SelectStmt,
        mut left: Arm,
        mut right: Arm,
    ) -> Result<Arm> {
        let (name, operation) = match select.op() {
            Operation::SetopIntersect => ("INTERSECT", SetOperation::Intersect),
            Operation::SetopExcept => ("EXCEPT", SetOperation::Except),
            _ => ("UNION", SetOperation::Union),
        };
        let columns = self.common_columns(name, &mut left, &mut right)?;
        if !select.all || operation != SetOperation::Union {
            clauses::check_compared(name, &columns)?;
        }
        let of = match flatten_set_operation(left.selected.query, operation, select.all) {
            Ok(mut of) => {
                of.push(right.selected.query);
                of
            }
            Err(left) => vec![*left, right.selected.query],
        };
        let rows = Rows::Set { operation, all: select.all, of };
        let selected = self.select_from(rows, columns);
        Ok(Arm { selected, locations: left.locations })
    }

    /// Coerces both sides of a set operation to common types, and returns the result columns.
    pub(super) fn common_columns(
        &mut self,
        name: &str,
        left: &mut Arm,
        right: &mut Arm,
    ) -> Result<Vec<RangeColumn>> {
        let width = left.selected.columns.len();
        if width != right.selected.columns.len() {
            let message = format!("each {name} query must have the same number of columns");
            let location =
                right.locations.iter().copied().find(|at| *at >= 0).unwrap_or(NO_LOCATION);
            return Err(self.error(sqlstate::SYNTAX_ERROR, location, message));
        }

        for at in 0..width {
            let shape = |arm: &Arm| {
                let column = arm.selected.columns.get(at).expect("the arms are equally wide");
                let value = Expr { typmod: column.typmod, ..Expr::null(column.ty) };
                (
                    TypedExpr::new(value, column.declared),
                    arm.locations.get(at).copied().unwrap_or(NO_LOCATION),
                )
            };
            let (of_left, of_right) = (shape(left), shape(right));

            let ty = self
                .resolver()
                .common_type(&[(&of_left.0, of_left.1), (&of_right.0, of_right.1)], name)?;
            let first = if of_left.0.ty == ty { &of_left.0 } else { &of_right.0 };
            let array =
                DomainArray::in_statement(self, first.declared).filter(|array| array.ty == ty);
            self.coerce_column(left, at, ty, array)?;
            self.coerce_column(right, at, ty, array)?;
            // An untyped NULL takes the row type of the other side.
            if of_left.0.ty == TypeId::UNKNOWN && has_records(ty) {
                left.selected.columns[at].declared = of_right.0.declared;
            } else if of_right.0.ty == TypeId::UNKNOWN && has_records(ty) {
                right.selected.columns[at].declared = of_left.0.declared;
            }
        }

        // A domain or modifier survives only if both sides share it.
        let mut columns = left.selected.columns.clone();
        for (at, (column, other)) in columns.iter_mut().zip(&right.selected.columns).enumerate() {
            column.origin = (0, 0);
            column.declared = column.declared.or(other.declared, self.context.catalog);
            if column.typmod != other.typmod {
                column.typmod = NO_TYPMOD;
            }
            column.collation = match (left.has_collate(at), right.has_collate(at)) {
                (true, false) => column.collation,
                (false, true) => other.collation,
                _ => clauses::set_column_collation(column.collation, other.collation)?,
            };
        }
        Ok(columns)
    }

    /// A side of a set operation.
    pub(super) fn arm(&mut self, select: Option<&protobuf::SelectStmt>) -> Result<Arm> {
        let select = select.expect("a set operation has two sides");
        let is_plain = select.sort_clause.is_empty()
            && select.limit_count.is_none()
            && select.limit_offset.is_none()
            && select.locking_clause.is_empty()
            && select.with_clause.is_none();
        if is_plain && words::set_operation(select.op()).is_some() {
            // The result columns of this side are not in scope for the next one.
            let scope = self.level.scope.clone();
            let arm = self.set_operation(select);
            self.level.scope = scope;
            return arm;
        }
        let selected = self.in_subquery(|binder| binder.select(select, false))?;
        let width = selected.columns.len();
        let mut locations: Vec<i32> =
            match select.values_lists.first().and_then(|n| node_of(Some(n))) {
                Some(Node::List(row)) => locations_of(&row.items),
                _ => locations_of(&select.target_list),
            };
        if locations.len() != width {
            // A star expands to several columns.
            let first = locations.first().copied().unwrap_or(NO_LOCATION);
            locations = vec![first; width];
        }
        Ok(Arm { selected, locations })
    }

    /// Coerces one column of a side to a type.
    fn coerce_column(
        &mut self,
        arm: &mut Arm,
        at: usize,
        ty: TypeId,
        array: Option<DomainArray<'_>>,
    ) -> Result<()> {
        let column = arm.selected.columns.get_mut(at).expect("the column is in range");
        let array = array.filter(|array| column.declared != array.declared());
        if column.ty == ty && array.is_none() {
            return Ok(());
        }
        let query = &arm.selected.query;
        let compares = query.distinct || !query.sort.is_empty();
        if compares && column.ty != TypeId::UNKNOWN {
            // Wrap the query, so that it still sorts and compares in the original type.
            let columns = std::mem::take(&mut arm.selected.columns);
            let inner = std::mem::replace(&mut arm.selected.query, Query::select(vec![], vec![]));
            let rows = Rows::Query(Box::new(Nested::of(inner)));
            arm.selected = self.select_from(rows, columns);
        }
        let target = arm.selected.query.targets.get_mut(at).expect("a target for each column");
        let value = std::mem::replace(&mut target.expr, Expr::null(ty));
        let location = arm.locations.get(at).copied().unwrap_or(NO_LOCATION);
        target.expr = match array {
            Some(array) => array.cast(self, value, true)?.expr,
            None => self.cast_implicitly(value, ty, location)?,
        };
        let column = arm.selected.columns.get_mut(at).expect("the column exists");
        (column.ty, column.typmod) = (ty, target.expr.typmod);
        column.declared = array.map_or(column.declared, DomainArray::declared);
        Ok(())
    }

    /// VALUES as a query of its own.
    pub(super) fn values_query(&mut self, select: &protobuf::SelectStmt) -> Result<BoundSelect> {
        // Bind all rows first: a column's type depends on every row.
        let mut rows: Vec<Vec<(TypedExpr, i32)>> = Vec::with_capacity(select.values_lists.len());
        for list in &select.values_lists {
            let Some(Node::List(list)) = node_of(Some(list)) else {
                return Err(self.unsupported(NO_LOCATION, words::of(node_of(Some(list)))));
            };
            let mut row = Vec::with_capacity(list.items.len());
            self.level.no_aggregates_in = Some("VALUES");
            for item in expanded_values(self, list)?.iter() {
                let node = node_of(Some(item)).expect("a list of values has values");
                row.push((self.expr(node)?, location_of(node)));
            }
            self.level.no_aggregates_in = None;
            if rows.first().is_some_and(|first| first.len() != row.len()) {
                let location = row.first().map_or(NO_LOCATION, |(_, location)| *location);
                let message = "VALUES lists must all be the same length";
                return Err(self.error(sqlstate::SYNTAX_ERROR, location, message));
            }
            rows.push(row);
        }

        // Coerce each column to its common type.
        let width = rows.first().map_or(0, Vec::len);
        let mut columns = Vec::with_capacity(width);
        for at in 0..width {
            let of_column: Vec<(&TypedExpr, i32)> =
                rows.iter().filter_map(|row| row.get(at)).map(|(value, at)| (value, *at)).collect();
            let ty = self.resolver().common_type(&of_column, "VALUES")?;
            convert_alternatives(self, ty, rows.iter_mut().map(|row| &mut row[at].0))?;

            let mut typmod = None;
            for row in &mut rows {
                let (value, location) = row.get_mut(at).expect("rows are equally long");
                let given = std::mem::replace(value, Expr::null(ty).into());
                *value = self.coerce_operand(given, ty, *location)?;
                let same = typmod.is_none_or(|typmod| typmod == value.typmod);
                typmod = Some(if same { value.typmod } else { NO_TYPMOD });
            }
            columns.push(RangeColumn {
                name: format!("column{}", at + 1),
                ty,
                typmod: typmod.unwrap_or(NO_TYPMOD),
                collation: collation::common_collation(
                    &mut self.collations(),
                    rows.iter_mut().map(|row| &mut row[at].0.expr),
                )?,
                origin: (0, 0),
                declared: DeclaredType::common(
                    self.context.catalog,
                    rows.iter().map(|row| &row[at].0),
                ),
            });
        }

        // Rows with subqueries must run as queries.
        let rows: Vec<Vec<Expr>> = rows
            .into_iter()
            .map(|row| row.into_iter().map(|(value, _)| value.expr).collect())
            .collect();

        let has_queries = rows.iter().flatten().any(Expr::has_subquery);
        let rows = if has_queries { queries_of(rows) } else { Rows::Values(rows) };
        Ok(self.select_from(rows, columns))
    }
}

/// The positions of a list's items in the text.
pub(crate) fn locations_of(nodes: &[protobuf::Node]) -> Vec<i32> {
    let place = |node: &protobuf::Node| match node_of(Some(node)) {
        Some(Node::ResTarget(target)) => {
            node_of(target.val.as_deref()).map_or(NO_LOCATION, location_of)
        }
        Some(node) => location_of(node),
        None => NO_LOCATION,
    };
    nodes.iter().map(place).collect()
}

/// Flattens a set operation of the wanted kind into its operands. Otherwise returns the query as
/// `Err`.
fn flatten_set_operation(
    mut query: Query,
    wanted: SetOperation,
    wants_all: bool,
) -> std::result::Result<Vec<Query>, Box<Query>> {
    let is_bare = query.sort.is_empty()
        && query.limit.is_none()
        && query.offset.is_none()
        && query.with.is_empty()
        && query.windows.is_empty()
        && !query.distinct;
    if is_bare
        && let [JoinTree::Derived(derived)] = query.from.as_mut_slice()
        && let Rows::Set { operation, all, of } = &mut derived.rows
        && (*operation, *all) == (wanted, wants_all)
        && (1..).zip(&query.targets).all(|(wanted, target)| {
            target.expr.kind == ExprKind::Column { relation: derived.relation, attnum: wanted }
        })
    {
        return Ok(std::mem::take(of));
    }
    Err(Box::new(query))
}

/// The values of a row, with each `t.*` expanded to its columns. In views from earlier releases, `t.*` stays
/// one value.
fn expanded_values<'l>(
    binder: &Binder<'_>,
    list: &'l protobuf::List,
) -> Result<Cow<'l, [protobuf::Node]>> {
    let columns = |item: &protobuf::Node| binder.expanded_row(item.node.as_ref()?);
    if !binder.source.views.is_empty() || list.items.iter().all(|node| columns(node).is_none()) {
        return Ok(Cow::Borrowed(&list.items));
    }
    if binder.routines.is_printed {
        return Err(binder
            .unsupported(NO_LOCATION, "a star in the VALUES of a stored query")
            .with_hint("List the columns."));
    }
    Ok(list
        .items
        .iter()
        .flat_map(|node| columns(node).unwrap_or_else(|| vec![node.clone()]))
        .collect())
}
