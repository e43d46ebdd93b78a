//! Subqueries in expressions: scalar, EXISTS, IN, ANY, ALL and ARRAY.
//!
//! `a IN (query)` becomes a query that evaluates `a = column` for each row, with `a` as an outer
//! reference. An operand without columns is placed inside directly, and gets its type there.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SubLinkType};
use phantom_base::sync::Arc;
use phantom_base::{Result, sqlstate};
use phantom_ir::bound::{
    Expr, ExprKind, JoinTree, Nested, Query, Rows, Subquery, SubqueryKind, Target,
};
use phantom_types::{Array, Datum, NO_TYPMOD, TypeId};

use super::query_row;
use crate::bind::query::nested::BoundSelect;
use crate::bind::query::rows::column;
use crate::bind::query::set::locations_of;
use crate::bind::scope::RangeColumn;
use crate::bind::{Binder, RangeTable, TypedExpr, node_of, strings_of};

impl RangeTable {
    pub(crate) fn subquery(
        &mut self,
        kind: SubqueryKind,
        nested: Nested,
        (ty, typmod): (TypeId, i32),
    ) -> Expr {
        let number = self.next_subquery;
        self.next_subquery += 1;
        let subquery = Subquery { number, kind, nested };
        Expr { kind: ExprKind::Subquery(Box::new(subquery)), ty, typmod }
    }

    /// Passes a value into a subquery. Returns the expression to use inside and, if that is a
    /// placeholder column, its relation and value.
    pub(crate) fn pass_into_subquery(&mut self, value: Expr) -> (Expr, Option<(u16, Expr)>) {
        if value.ty == TypeId::UNKNOWN && matches!(value.kind, ExprKind::Collate(..))
            || matches!(
                value.kind,
                ExprKind::Const(_) | ExprKind::Param(_) | ExprKind::Column { .. }
            )
        {
            return (value, None);
        }
        let relation = self.add_derived("", vec![column("", value.ty, value.typmod)]);
        let inside = Expr { typmod: value.typmod, ..Expr::column(relation, 1, value.ty) };
        (inside, Some((relation, value)))
    }
}

impl Binder<'_> {
    /// Binds a query in an expression.
    pub(crate) fn sublink(&mut self, link: &protobuf::SubLink) -> Result<TypedExpr> {
        if self.level.is_table_expression() {
            let clause = self.level.no_aggregates_in.unwrap_or_default().trim_end_matches('s');
            let message = format!("cannot use subquery in {clause}");
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, link.location, message));
        }
        self.outer.sublink_depths.push(self.outer.levels.len());
        let bound = self.not_recursive(("a subquery", true), |binder| binder.sublink_value(link));
        self.outer.sublink_depths.pop();
        let mut bound = bound?;
        self.outer.pass_aggregates(&mut bound.expr);
        Ok(bound)
    }

    fn sublink_value(&mut self, link: &protobuf::SubLink) -> Result<TypedExpr> {
        let node = node_of(link.subselect.as_deref()).expect("the grammar gives a query");
        match link.sub_link_type() {
            SubLinkType::ExistsSublink => {
                let BoundSelect { mut query, .. } = self.inner_select(node, true)?;
                forget_values(&mut query);
                let nested = Nested::of(query);
                Ok(self
                    .range_table
                    .subquery(SubqueryKind::Exists, nested, (TypeId::BOOL, NO_TYPMOD))
                    .into())
            }
            SubLinkType::ExprSublink => {
                let BoundSelect { query, columns } = self.inner_select(node, true)?;
                let [column] = columns.as_slice() else {
                    let message = "subquery must return only one column";
                    return Err(self.error(sqlstate::SYNTAX_ERROR, link.location, message));
                };
                Ok(self.scalar_subquery(query, column))
            }
            SubLinkType::AnySublink => {
                self.quantified(link, node, SubqueryKind::Any).map(TypedExpr::from)
            }
            SubLinkType::AllSublink => {
                self.quantified(link, node, SubqueryKind::All).map(TypedExpr::from)
            }
            SubLinkType::ArraySublink => self.array_of(link),
            _ => Err(self.unsupported(link.location, "a row that is compared with a query")),
        }
    }

    /// Binds `ARRAY(query)`: the values of its single column, in order. It becomes `array_agg`,
    /// except that no rows give an empty array instead of NULL.
    #[inline(never)]
    fn array_of(&mut self, link: &protobuf::SubLink) -> Result<TypedExpr> {
        const LISTED: &str =
            "SELECT pg_catalog.array_agg(array_element) FROM (SELECT) AS listed (array_element)";
        let mut listed = phantom_parser::parse(LISTED)?.remove(0).node;
        if let Node::SelectStmt(select) = &mut listed
            && let Some(Node::RangeSubselect(range)) =
                select.from_clause.first_mut().and_then(|item| item.node.as_mut())
        {
            range.subquery.clone_from(&link.subselect);
        }
        let BoundSelect { query, columns } = self.inner_select(&listed, true)?;
        let is_one = |tree: &JoinTree| matches!(tree, JoinTree::Derived(derived) if derived.types.len() == 1);
        let [column] = columns.as_slice() else {
            unreachable!("the wrapper query has a fixed form")
        };
        if !query.from.iter().all(is_one) {
            let message = "subquery must return only one column";
            return Err(self.error(sqlstate::SYNTAX_ERROR, link.location, message));
        }
        if let [JoinTree::Derived(derived)] = query.from.as_slice() {
            super::polymorphic::check_element(derived.types[0])?;
        }
        let (ty, typmod) = (column.ty, NO_TYPMOD);
        let empty = Expr::constant(Datum::Array(Arc::new(Array::empty(ty))), ty);
        let array = self.scalar_subquery(query, column);
        Ok(array.map(|array| Expr { kind: ExprKind::Coalesce(vec![array, empty]), ty, typmod }))
    }

    /// The value of a query's only column.
    pub(super) fn scalar_subquery(&mut self, query: Query, column: &RangeColumn) -> TypedExpr {
        let value = self.range_table.subquery(
            SubqueryKind::Scalar,
            Nested::of(query),
            (column.ty, column.typmod),
        );
        TypedExpr::new(
            super::collation::of_subquery(&self.context, value, column.collation),
            column.declared,
        )
    }

    /// Binds the query of `SET (a, b) = (SELECT ..)`, and returns a value and its position for each of `width` columns. They all
    /// read one subquery that packs its row, so the query runs once.
    pub(crate) fn row_of_query(
        &mut self,
        link: &protobuf::SubLink,
        width: i32,
    ) -> Result<Vec<(TypedExpr, i32)>> {
        let node = node_of(link.subselect.as_deref()).expect("the grammar gives a query");
        let selected = self.inner_select(node, true)?;
        if usize::try_from(width) != Ok(selected.columns.len()) {
            let message = "number of columns does not match number of values";
            return Err(self.error(sqlstate::SYNTAX_ERROR, link.location, message));
        }
        let (_, values) = query_row::fields_of(self, selected)?;
        let places = match node {
            Node::SelectStmt(select) if select.target_list.len() == values.len() => {
                locations_of(&select.target_list)
            }
            _ => vec![link.location; values.len()],
        };
        Ok(values.into_iter().zip(places).collect())
    }

    /// `value operator ANY (query)`, or ALL.
    #[inline(never)]
    fn quantified(
        &mut self,
        link: &protobuf::SubLink,
        node: &Node,
        kind: SubqueryKind,
    ) -> Result<Expr> {
        // Bind both sides, which must be equally wide.
        let BoundSelect { query, columns } = self.inner_select(node, true)?;
        let test = node_of(link.testexpr.as_deref()).expect("the subquery test has an operand");
        let names = strings_of(&link.oper_name);
        let operator = names.last().copied().unwrap_or("=").to_owned();
        let row = self.row_value(Some(test))?;
        let is_row = row.is_some();
        let values = row.map_or_else(|| Ok(vec![self.expr(test)?]), Ok)?;
        query_row::check_width(&self.context, columns.len(), values.len(), link.location)?;

        // Compare the left values with the columns of the query.
        let rows = Rows::Query(Box::new(Nested::of(query)));
        let derived = self.derived("", rows, columns);
        let member = &self.range_table.entries[&derived.relation];
        let members = (1..).zip(&values).map(|(at, _)| member.typed_column(derived.relation, at));
        let mut members: Vec<_> = members.collect();
        let (mut values, handed): (Vec<_>, Vec<_>) = values
            .into_iter()
            .map(|value| {
                let (inside, mut outside) = self.range_table.pass_into_subquery(value.expr);
                let inside = super::collation::inherit(
                    &mut self.collations(),
                    inside,
                    outside.iter_mut().map(|(_, value)| value),
                );
                (TypedExpr::new(inside, value.declared), outside)
            })
            .unzip();
        let condition = match (values.pop(), members.pop()) {
            (Some(value), Some(member)) if !is_row => {
                self.binary_operator(&operator, value, member, link.location)?.expr
            }
            (value, member) => {
                values.extend(value);
                members.extend(member);
                self.compare_rows(&operator, values, members, link.location)?
            }
        };
        if condition.ty != TypeId::BOOL {
            let message = "row comparison operator must yield type boolean, not type";
            let message = format!("{message} {}", self.type_name(condition.ty));
            return Err(self.error(sqlstate::DATATYPE_MISMATCH, link.location, message));
        }

        // The subquery returns that comparison for each row, with the left values as outer
        // references.
        let mut target = Target::of(condition);
        self.collations().assign_each([&mut target.expr])?;
        let query = Query::select(vec![JoinTree::Derived(Box::new(derived))], vec![target]);
        let mut nested = Nested::of(query);
        for (relation, value) in handed.into_iter().flatten() {
            for outer in nested.outer.iter_mut().filter(|outer| outer.relation == relation) {
                outer.value = value.clone();
            }
        }
        Ok(self.range_table.subquery(kind, nested, (TypeId::BOOL, NO_TYPMOD)))
    }
}

/// Drops the select list of an EXISTS query where it cannot affect the result.
fn forget_values(query: &mut Query) {
    if query.distinct || query.grouping.is_some() || !query.windows.is_empty() {
        return;
    }
    let is_cut = query.limit.is_some() || query.offset.is_some();
    if !is_cut {
        query.sort.clear();
        query.targets.clear();
    }
}
