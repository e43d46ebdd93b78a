//! Subqueries in expressions: scalar, EXISTS, IN, ANY, ALL and ARRAY.
//!
//! `a IN (query)` becomes a query that evaluates `a = column` for each row, with `a` as an outer
//! reference. An operand without columns is placed inside directly, and gets its type there.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SubLinkType};
use phantom_base::sync::Arc;
use phantom_base::{Result, sqlstate};
use phantom_catalog::Collation;
use phantom_ir::bound::{
    DERIVED, Expr, ExprKind, JoinTree, Nested, Query, Rows, Subquery, SubqueryKind, Target,
};
use phantom_types::{Array, Datum, NO_TYPMOD, TypeId};

use super::query_row;
use crate::bind::query::nested::Selected;
use crate::bind::query::set::places;
use crate::bind::scope::{Range, RangeColumn};
use crate::bind::{Binder, inner, strings_of};

impl Binder<'_> {
    /// A query in an expression.
    pub(in crate::bind) fn sublink(&mut self, link: &protobuf::SubLink) -> Result<Expr> {
        let node = inner(link.subselect.as_deref()).expect("the grammar gives a query");
        match link.sub_link_type() {
            SubLinkType::ExistsSublink => {
                let Selected { mut query, .. } = self.inner_select(node, true)?;
                forget_values(&mut query);
                let nested = Nested::of(query);
                Ok(self.subquery(SubqueryKind::Exists, nested, (TypeId::BOOL, NO_TYPMOD)))
            }
            SubLinkType::ExprSublink => {
                let Selected { query, columns } = self.inner_select(node, true)?;
                let [column] = columns.as_slice() else {
                    let message = "subquery must return only one column";
                    return Err(self.error(sqlstate::SYNTAX_ERROR, link.location, message));
                };
                let nested = Nested::of(query);
                self.subquery_collations.insert(self.next_subquery, column.collation);
                self.subquery_row_types.insert(self.next_subquery, column.row_type);
                Ok(self.subquery(SubqueryKind::Scalar, nested, (column.ty, column.typmod)))
            }
            SubLinkType::AnySublink => self.quantified(link, node, SubqueryKind::Any),
            SubLinkType::AllSublink => self.quantified(link, node, SubqueryKind::All),
            SubLinkType::ArraySublink => self.array_of(link),
            _ => Err(self.unsupported(link.location, "a row that is compared with a query")),
        }
    }

    /// Binds `ARRAY(query)`: the values of its single column, in order. It becomes `array_agg`,
    /// except that no rows give an empty array instead of NULL.
    fn array_of(&mut self, link: &protobuf::SubLink) -> Result<Expr> {
        const LISTED: &str =
            "SELECT pg_catalog.array_agg(array_element) FROM (SELECT) AS listed (array_element)";
        let mut listed = phantom_parser::parse(LISTED)?.remove(0).node;
        if let Node::SelectStmt(select) = &mut listed
            && let Some(Node::RangeSubselect(range)) =
                select.from_clause.first_mut().and_then(|item| item.node.as_mut())
        {
            range.subquery.clone_from(&link.subselect);
        }
        let Selected { query, columns } = self.inner_select(&listed, true)?;
        let is_one = |tree: &JoinTree| matches!(tree, JoinTree::Derived(of) if of.types.len() == 1);
        let [column] = columns.as_slice() else {
            unreachable!("the wrapper query has a fixed form")
        };
        if !query.from.iter().all(is_one) {
            let message = "subquery must return only one column";
            return Err(self.error(sqlstate::SYNTAX_ERROR, link.location, message));
        }
        if let [JoinTree::Derived(of)] = query.from.as_slice() {
            super::polymorphic::check_element(of.types[0])?;
        }
        let (ty, typmod) = (column.ty, NO_TYPMOD);
        self.subquery_collations.insert(self.next_subquery, column.collation);
        self.subquery_row_types.insert(self.next_subquery, column.row_type);
        let array = self.subquery(SubqueryKind::Scalar, Nested::of(query), (ty, typmod));
        let empty = Expr::constant(Datum::Array(Arc::new(Array::empty(ty))), ty);
        Ok(Expr { kind: ExprKind::Coalesce(vec![array, empty]), ty, typmod })
    }

    /// Binds the query of `SET (a, b) = (SELECT ..)`, and returns a value and its position for each of `width` columns. They all
    /// read one subquery that packs its row, so the query runs once.
    pub(in crate::bind) fn row_of_query(
        &mut self,
        link: &protobuf::SubLink,
        width: i32,
    ) -> Result<Vec<(Expr, i32)>> {
        let node = inner(link.subselect.as_deref()).expect("the grammar gives a query");
        let selected = self.inner_select(node, true)?;
        if usize::try_from(width) != Ok(selected.columns.len()) {
            let message = "number of columns does not match number of values";
            return Err(self.error(sqlstate::SYNTAX_ERROR, link.location, message));
        }
        let (_, values) = query_row::fields_of(self, selected)?;
        let places = match node {
            Node::SelectStmt(it) if it.target_list.len() == values.len() => places(&it.target_list),
            _ => vec![link.location; values.len()],
        };
        Ok(values.into_iter().zip(places).collect())
    }

    pub(super) fn subquery(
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

    /// `value operator ANY (query)`, or ALL.
    fn quantified(
        &mut self,
        link: &protobuf::SubLink,
        node: &Node,
        kind: SubqueryKind,
    ) -> Result<Expr> {
        // Bind both sides, which must be equally wide.
        let Selected { query, columns } = self.inner_select(node, true)?;
        let test = inner(link.testexpr.as_deref()).expect("the subquery test has an operand");
        let names = strings_of(&link.oper_name);
        let operator = names.last().copied().unwrap_or("=").to_owned();
        let row = self.row_value(Some(test))?;
        let is_row = row.is_some();
        let values = row.map_or_else(|| Ok(vec![self.expr(test)?]), Ok)?;
        query_row::check_width(self, columns.len(), values.len(), link.location)?;

        // Compare the left values with the columns of the query.
        let rows = Rows::Query(Box::new(Nested::of(query)));
        let derived = self.derived("", rows, columns);
        let member = self.ranges.get(&derived.relation).expect("the relation is in scope");
        let members = (1..).zip(&values).map(|(at, _)| member.column(derived.relation, at));
        let mut members: Vec<Expr> = members.collect();
        let (mut values, handed): (Vec<Expr>, Vec<_>) = values
            .into_iter()
            .map(|value| {
                let (inside, mut outside) = self.handed_in(value);
                (
                    super::collation::inherit(self, inside, outside.iter_mut().map(|it| &mut it.1)),
                    outside,
                )
            })
            .unzip();
        let condition = match (values.pop(), members.pop()) {
            (Some(value), Some(member)) if !is_row => {
                self.binary_operator(&operator, value, member, link.location)?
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
        let mut target =
            Target { expr: condition, name: String::new(), hidden: false, origin: (0, 0) };
        self.assign_each([&mut target.expr])?;
        let query = Query::select(vec![JoinTree::Derived(Box::new(derived))], vec![target]);
        let mut nested = Nested::of(query);
        for (relation, value) in handed.into_iter().flatten() {
            for outer in nested.outer.iter_mut().filter(|outer| outer.relation == relation) {
                outer.value = value.clone();
            }
        }
        Ok(self.subquery(kind, nested, (TypeId::BOOL, NO_TYPMOD)))
    }

    /// Passes a value into a subquery. Returns the expression to use inside and, if that is a
    /// placeholder column, its relation and value.
    pub(in crate::bind) fn handed_in(&mut self, value: Expr) -> (Expr, Option<(u16, Expr)>) {
        if value.ty == TypeId::UNKNOWN && matches!(value.kind, ExprKind::Collate(..))
            || matches!(
                value.kind,
                ExprKind::Const(_) | ExprKind::Param(_) | ExprKind::Column { .. }
            )
        {
            return (value, None);
        }
        let relation = DERIVED + self.next_derived;
        self.next_derived += 1;
        let column = RangeColumn {
            name: String::new(),
            ty: value.ty,
            typmod: value.typmod,
            collation: Collation::Default,
            origin: (0, 0),
            domain: None,
            row_type: None,
        };
        let range = Range { name: String::new(), table: None, columns: vec![column] };
        let inside = range.column(relation, 1);
        self.ranges.insert(relation, range);
        (inside, Some((relation, value)))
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
