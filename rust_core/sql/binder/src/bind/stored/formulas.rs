//! The expressions and predicates of indexes, bound from their stored text.

use pg_query::protobuf::node::Node;
use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::{Collation, Formula, Index, Table};
use phantom_ir::bound::{Expr, IndexFormulas, Relation, depth};
use phantom_optimizer::implied::bare;
use phantom_optimizer::simplify::fold;

use super::row_scope;
use crate::bind::Binder;
use crate::bind::stored::constants::bind_stored;

/// The clause names that PostgreSQL uses in errors, for index expressions and predicates.
pub const EXPRESSIONS: &str = "index expressions";

/// See `EXPRESSIONS`.
pub const PREDICATES: &str = "index predicates";

/// The same for the keys of CREATE STATISTICS.
pub const STATISTICS: &str = "statistics expressions";

/// Binds an index expression or predicate, with only the current columns in scope.
pub fn over_row(binder: &mut Binder<'_>, node: &Node, clause: &'static str) -> Result<Expr> {
    if clause == PREDICATES {
        return binder.condition(node, "WHERE", clause);
    }
    let outer_clauses =
        (binder.level.no_aggregates_in.replace(clause), binder.level.no_windows_in.replace(clause));
    let bound = binder.forbidding_set_functions(clause, |binder| binder.expr(node));
    (binder.level.no_aggregates_in, binder.level.no_windows_in) = outer_clauses;
    Ok(bound?.expr)
}

/// Normalizes an expression over relation 0 for comparison with others, and returns it with its
/// collation.
pub fn normalized(binder: &mut Binder<'_>, mut expr: Expr) -> Result<(Expr, Collation)> {
    let collation = binder.collations().settle_collations(&mut expr)?;
    fold::fold(&mut expr, binder.context.eval)?;
    depth::bound_alone(&mut expr)?;
    Ok((bare(&expr, 0), collation))
}

/// Binds a stored expression or predicate over relation 0.
pub fn bound_formula(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    formula: &Formula,
    clause: &'static str,
) -> Result<Expr> {
    let text = formula.text(table, false);
    // A later overload must not change the entries of the index.
    let pinned = (!binder.routines.follows_writer).then(|| formula.indirect_calls().collect());
    let outer_pinned = std::mem::replace(&mut binder.routines.pinned, pinned);
    let bound = row_scope::over_table(binder, table, |binder| {
        let bound = bind_stored(binder, &text, |binder, node| over_row(binder, node, clause))?;
        normalized(binder, bound)
    });
    binder.routines.pinned = outer_pinned;
    // Positions in the stored text mean nothing in this statement.
    bound.map(|(expr, _)| expr).map_err(|error| error.with_position(0))
}

/// Binds the stored expressions and predicate of an index.
pub fn formulas_of(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    index: &Index,
) -> Result<IndexFormulas> {
    let mut expressions = Vec::with_capacity(index.expressions.len());
    for expression in &index.expressions {
        expressions.push(bound_formula(binder, table, &expression.formula, EXPRESSIONS)?);
    }
    let condition = index.condition.as_ref();
    let condition = condition.map(|formula| bound_formula(binder, table, formula, PREDICATES));
    Ok(IndexFormulas { index: index.oid, expressions, condition: condition.transpose()? })
}

/// Binds the expressions and predicates of all indexes of these relations.
pub(crate) fn index_formulas(
    binder: &mut Binder<'_>,
    relations: &[Relation],
) -> Result<Vec<IndexFormulas>> {
    let mut all: Vec<IndexFormulas> = Vec::new();
    for relation in relations {
        let table = binder.context.catalog.table_by_oid(relation.table);
        let Some(table) = table.filter(|table| table.has_formulas()).cloned() else { continue };
        for index in table.indexes.iter().filter(|index| !index.is_plain()) {
            if all.iter().all(|known| known.index != index.oid) {
                all.push(formulas_of(binder, &table, index)?);
            }
        }
    }
    Ok(all)
}
