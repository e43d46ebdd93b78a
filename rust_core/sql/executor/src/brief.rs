//! Brief steps: short steps that a paused query takes on its session's thread, to reach its next call without
//! a switch to a worker.
//!
//! A step cannot be repeated elsewhere once it has turned out to be slow. So a brief one only passes on rows that are
//! in memory, through expressions of bounded cost. Scans and sorts yield in it, and a worker then takes over.

use phantom_base::Result;
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Query, Rows, SubqueryKind};
use phantom_types::TypeId;

use crate::operator::{Operator, Progress, StepContext};

/// The most nodes of a query that takes brief steps.
const NODES_MAX: usize = 200;

/// Whether a query with lowered calls can take brief steps.
pub(crate) fn allows_brief_steps(query: &Query) -> bool {
    let is_plain = !query.is_write()
        && query.locks.is_empty()
        && query.with.is_empty()
        && query.grouping.is_none()
        && query.windows.is_empty()
        && !query.distinct
        && query.analysis.is_none()
        && query.size() <= NODES_MAX;
    let mut conditions = query.filter.iter().flat_map(Expr::conjuncts);
    is_plain
        && query.targets.iter().all(|target| is_cheap(&target.expr))
        && match query.from.as_slice() {
            // The scan checks the conditions without calls.
            [JoinTree::Relation(_)] => {
                conditions.all(|condition| !condition.has_subquery() || is_cheap(condition))
            }
            [JoinTree::Derived(derived)] => {
                conditions.all(is_cheap)
                    && matches!(&derived.rows, Rows::Query(nested) if allows_brief_steps(&nested.query))
            }
            _ => false,
        }
}

fn is_cheap(expr: &Expr) -> bool {
    let is_word =
        |ty| [TypeId::BOOL, TypeId::INT2, TypeId::INT4, TypeId::INT8, TypeId::FLOAT8].contains(&ty);
    !expr.any(&mut |node| match &node.kind {
        ExprKind::Subquery(subquery) => !matches!(subquery.kind, SubqueryKind::Call(_)),
        ExprKind::Call(oid, arguments) => {
            let is_immutable = || Expr::call(*oid, Vec::new(), node.ty).is_immutable();
            !(node.is_policy()
                || is_word(node.ty)
                    && arguments.iter().all(|argument| is_word(argument.ty))
                    && is_immutable())
        }
        ExprKind::Const(_)
        | ExprKind::Param(_)
        | ExprKind::Column { .. }
        | ExprKind::Relabel(_)
        | ExprKind::And(_)
        | ExprKind::Or(_)
        | ExprKind::Not(_)
        | ExprKind::Is(..)
        | ExprKind::Case { .. }
        | ExprKind::Coalesce(_) => false,
        _ => true,
    })
}

/// Keeps an operator that may read the disk out of brief steps.
pub(crate) struct OnWorker(pub Box<dyn Operator>);

impl Operator for OnWorker {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if cx.is_brief { Ok(Progress::Yield) } else { self.0.step(cx) }
    }
}
