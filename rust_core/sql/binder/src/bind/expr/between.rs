//! BETWEEN, which PostgreSQL expands into two comparisons, or four with SYMMETRIC.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AExpr, AExprKind};
use phantom_base::Result;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_parser::words;

use crate::bind::{Binder, TypedExpr, node_of};

/// An operand of BETWEEN.
struct Operand<'n> {
    written: Option<&'n protobuf::Node>,
    is_repeated: bool,
    /// The operand as bound for its first comparison, if it appears in several.
    bound: Option<TypedExpr>,
}

impl<'n> Operand<'n> {
    fn new(written: Option<&'n protobuf::Node>, is_repeated: bool) -> Self {
        Self { written, is_repeated, bound: None }
    }

    /// Binds the operand for one more comparison.
    fn next_use(&mut self, binder: &mut Binder<'_>) -> Result<TypedExpr> {
        let Some(bound) = &self.bound else {
            let bound = binder.bind_operand(self.written)?;
            self.bound =
                self.is_repeated.then(|| binder.range_table.copy_typed(&bound)).transpose()?;
            return Ok(bound);
        };

        // A copy would not count as another reference to a WITH query, which decides whether that is inlined.
        let copy = binder.rebind_copy(bound)?;
        let reads_cte = copy.any(
            &mut |node| matches!(&node.kind, ExprKind::Subquery(subquery) if subquery.nested.query.reads_cte()),
        );
        if reads_cte { binder.bind_operand(self.written) } else { Ok(copy) }
    }
}

/// Binds any form of BETWEEN.
pub(super) fn between(binder: &mut Binder<'_>, expr: &AExpr) -> Result<Expr> {
    let Some(Node::List(bounds)) = node_of(expr.rexpr.as_deref()) else {
        return Err(binder.unsupported(expr.location, words::of(node_of(expr.rexpr.as_deref()))));
    };
    let [low, high] = bounds.items.as_slice() else {
        unreachable!("BETWEEN has two bounds");
    };
    let negated = matches!(expr.kind(), AExprKind::AexprNotBetween | AExprKind::AexprNotBetweenSym);
    let symmetric =
        matches!(expr.kind(), AExprKind::AexprBetweenSym | AExprKind::AexprNotBetweenSym);

    let mut value = Operand::new(expr.lexpr.as_deref(), true);
    let [mut low, mut high] = [low, high].map(|node| Operand::new(Some(node), symmetric));
    let mut compare = |name, bound: &mut Operand<'_>| {
        if matches!(node_of(value.written), Some(Node::RowExpr(_))) {
            return compare_row(binder, name, expr, bound.written);
        }
        let (left, right) = (value.next_use(binder)?, bound.next_use(binder)?);
        Ok(binder.binary_operator(name, left, right, expr.location)?.expr)
    };
    let mut within = |low: &mut Operand<'_>, high: &mut Operand<'_>| -> Result<Expr> {
        Ok(Expr::condition(if negated {
            ExprKind::Or(vec![compare("<", low)?, compare(">", high)?])
        } else {
            ExprKind::And(vec![compare(">=", low)?, compare("<=", high)?])
        }))
    };

    let straight = within(&mut low, &mut high)?;
    if !symmetric {
        return Ok(straight);
    }
    let both = vec![straight, within(&mut high, &mut low)?];
    Ok(Expr::condition(if negated { ExprKind::And(both) } else { ExprKind::Or(both) }))
}

/// Compares a row constructor with one bound field by field, as if the operator were written.
fn compare_row(
    binder: &mut Binder<'_>,
    name: &str,
    between: &AExpr,
    bound: Option<&protobuf::Node>,
) -> Result<Expr> {
    let comparison = AExpr {
        kind: AExprKind::AexprOp.into(),
        lexpr: between.lexpr.clone(),
        rexpr: bound.cloned().map(Box::new),
        location: between.location,
        ..AExpr::default()
    };
    let compared = binder.named_operator(name, &comparison)?;
    // The row is bound for each comparison, so it counts against the limit on copies.
    binder.range_table.copy(&compared)
}
