//! Row comparisons: `(a, b) < (1, 2)`, `(a, b) IN (..)`. These expand into conditions on the
//! fields, which indexes can serve.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AExpr};
use phantom_base::{Result, sqlstate};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_parser::words;

use super::whole_rows::use_columns;
use super::{is_null_test, not, query_row};
use crate::bind::routines::once::with_subjects_once;
use crate::bind::{BindContext, Binder, NO_LOCATION, TypedExpr, exprs_of, node_of};

/// The fields of a row constructor.
fn fields_of(node: Option<&Node>) -> Option<&[protobuf::Node]> {
    match node {
        Some(Node::RowExpr(row)) => Some(&row.args),
        _ => None,
    }
}

impl BindContext<'_> {
    /// # Errors
    /// `42601` for rows of different lengths.
    pub(super) fn check_row_widths(
        &self,
        left: &[TypedExpr],
        right: &[TypedExpr],
        location: i32,
    ) -> Result<()> {
        if left.len() == right.len() {
            return Ok(());
        }
        let message = "unequal number of entries in row expressions";
        Err(self.error(sqlstate::SYNTAX_ERROR, location, message))
    }
}

impl Binder<'_> {
    /// Binds the fields of a row constructor; `None` for other expressions.
    pub(crate) fn row_value(&mut self, node: Option<&Node>) -> Result<Option<Vec<TypedExpr>>> {
        let Some(fields) = fields_of(node) else { return Ok(None) };
        let mut values = Vec::with_capacity(fields.len());
        for field in fields {
            // `ROW(t.*)` has the columns of `t`.
            let star = node_of(Some(field))
                .filter(|node| matches!(node, Node::ColumnRef(column) if column.fields.len() > 1));
            match self.whole_row(star).map(|item| item.columns.clone()) {
                Some(columns) => {
                    let columns =
                        use_columns(self, &columns, star.map_or(NO_LOCATION, super::location_of))?;
                    values.extend(columns.into_iter().map(|column| column.value));
                }
                None => values.push(self.bind_operand(Some(field))?),
            }
        }
        Ok(Some(values))
    }

    /// Binds a comparison of two rows; `None` if the operands are not rows.
    #[inline(never)]
    pub(super) fn row_comparison(&mut self, name: &str, expr: &AExpr) -> Result<Option<Expr>> {
        let sides = [expr.lexpr.as_deref(), expr.rexpr.as_deref()].map(node_of);
        if let [left, Some(Node::SubLink(link))] = sides
            && link.sub_link_type() == protobuf::SubLinkType::ExprSublink
            && expr.kind() == protobuf::AExprKind::AexprOp
            && let Some(row) = self.row_value(left)?
        {
            return query_row::compare(self, name, (row, link), expr.location).map(Some);
        }
        if sides.iter().any(|side| fields_of(*side).is_none()) {
            return self.compare_whole_rows(name, expr);
        }
        let [left, right] = sides;
        let left = self.row_value(left)?.unwrap_or_default();
        let right = self.row_value(right)?.unwrap_or_default();
        if left.is_empty() && right.is_empty() && expr.kind() == protobuf::AExprKind::AexprOp {
            return Err(self.error(
                sqlstate::FEATURE_NOT_SUPPORTED,
                expr.location,
                "cannot compare rows of zero length",
            ));
        }
        self.compare_rows(name, left, right, expr.location).map(Some)
    }

    /// `row IN (row, ..)`.
    pub(super) fn row_in_list(
        &mut self,
        row: &[TypedExpr],
        items: &[protobuf::Node],
        (negated, location): (bool, i32),
    ) -> Result<Expr> {
        let mut conditions = Vec::with_capacity(items.len());
        for item in items {
            let Some(other) = self.row_value(node_of(Some(item)))? else {
                let what = words::of(node_of(Some(item)));
                return Err(
                    self.unsupported(location, format!("a row that is compared with {what}"))
                );
            };
            let row = row.iter().map(|field| self.rebind_copy(field)).collect::<Result<_>>()?;
            let name = if negated { "<>" } else { "=" };
            conditions.push(self.compare_rows(name, row, other, location)?);
        }
        let all = if negated { ExprKind::And(conditions) } else { ExprKind::Or(conditions) };
        Ok(Expr::condition(all))
    }

    /// Compares two bound rows with the named operator.
    ///
    /// # Errors
    /// `42601` for rows of different lengths, and any error from resolving the operator for two
    /// fields.
    pub(super) fn compare_rows(
        &mut self,
        name: &str,
        left: Vec<TypedExpr>,
        right: Vec<TypedExpr>,
        location: i32,
    ) -> Result<Expr> {
        self.context.check_row_widths(&left, &right, location)?;
        if !matches!(name, "=" | "<>" | "<" | "<=" | ">" | ">=") {
            return Err(self.unsupported(location, format!("operator {name} of rows")));
        }
        let mut pairs = left.into_iter().zip(right);
        if matches!(name, "=" | "<>") {
            let compared = pairs.map(|(a, b)| Ok(self.binary_operator(name, a, b, location)?.expr));
            let compared = compared.collect::<Result<_>>()?;
            let all = if name == "=" { ExprKind::And(compared) } else { ExprKind::Or(compared) };
            return Ok(Expr::condition(all));
        }
        // The last pair decides if all earlier ones are equal.
        let Some((a, b)) = pairs.next_back() else {
            return Err(self.unsupported(location, "a comparison of rows without fields"));
        };
        let mut condition = self.binary_operator(name, a, b, location)?.expr;
        let strictly = name.trim_end_matches('=');
        let mut first = None;
        for (a, b) in pairs.rev() {
            let volatile: Vec<_> = [&a, &b]
                .into_iter()
                .filter(|field| field.is_volatile())
                .map(|field| field.expr.clone())
                .collect();
            first = volatile.is_empty().then_some((self.rebind_copy(&a)?, self.rebind_copy(&b)?));
            let again = (self.rebind_copy(&a)?, self.rebind_copy(&b)?);
            let differs = self.binary_operator(strictly, a, b, location)?.expr;
            let equal = self.binary_operator("=", again.0, again.1, location)?.expr;
            if !volatile.is_empty() {
                let case = ExprKind::Case {
                    whens: vec![(equal, condition)],
                    otherwise: Some(Box::new(differs)),
                };
                condition = with_subjects_once(self, volatile, Expr::condition(case), true)?;
                continue;
            }
            let further = Expr::condition(ExprKind::And(vec![equal, condition]));
            condition = Expr::condition(ExprKind::Or(vec![differs, further]));
        }
        // This condition is redundant, but gives a range for a key that starts with the first
        // field.
        if let Some((a, b)) = first {
            let bound = self.binary_operator(&format!("{strictly}="), a, b, location)?.expr;
            condition = Expr::condition(ExprKind::And(vec![bound, condition]));
        }
        Ok(condition)
    }

    /// `row IS [NOT] NULL`: whether all its fields are, or none is.
    pub(super) fn row_null_test(
        &mut self,
        node: Option<&Node>,
        is_not: bool,
    ) -> Result<Option<Expr>> {
        let fields = self.row_value(node)?;
        let fields = if fields.is_some() { fields } else { self.values_of_row(node)? };
        let Some(fields) = fields else { return Ok(None) };
        let test = |field| if is_not { not(is_null_test(field)) } else { is_null_test(field) };
        Ok(Some(Expr::condition(ExprKind::And(exprs_of(fields).into_iter().map(test).collect()))))
    }
}
