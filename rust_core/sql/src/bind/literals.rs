//! Chooses the time and the formats in which a literal such as `'2024-01-02 12:00'` is read.
//!
//! A statement that is bound again keeps its earlier reading. But PostgreSQL parses a body in SQL for each
//! execution if it has a subquery, or else for each plan, and it plans a statement with parameters repeatedly.

use phantom_base::sync::Arc;
use phantom_query::catalog::Language;
use phantom_types::{EvalContext, TypeId, format};

use super::{Binder, Context};
use crate::statement::LiteralReading;

/// The state of a statement's literals that depend on the session.
#[derive(Default)]
pub(super) struct SessionLiterals {
    /// The earlier reading, if the statement is bound again.
    pub kept: Option<Arc<LiteralReading>>,
    /// Whether there is such a literal.
    has_any: bool,
    /// Whether one stands in a routine's body in SQL.
    pub has_inlined: bool,
}

/// Records a literal of a type, and returns the context for reading it.
pub(super) fn note(binder: &mut Binder<'_>, ty: TypeId) -> EvalContext {
    let mut eval = binder.context.eval_now();
    if !format::depends_on_session(ty) || ty.is_registered() {
        return eval;
    }
    binder.literals.has_any = true;

    let routine =
        binder.routines.inlining.last().and_then(|it| binder.context.catalog.routine(*it));
    if routine.is_some_and(|it| it.language == Language::Sql) {
        binder.literals.has_inlined = true;
        // The body itself is one level.
        if binder.outer.len() > 1 || !binder.parameters.is_empty() {
            binder.dependencies.follows_formats = true;
            return eval;
        }
    }
    if let Some(kept) = &binder.literals.kept {
        kept.restore(&mut eval);
    }
    eval
}

/// The value of `Prepared::literals`.
pub(super) fn reading(binder: &Binder<'_>) -> Option<Arc<LiteralReading>> {
    if binder.literals.kept.is_some() || !binder.literals.has_any {
        return binder.literals.kept.clone();
    }
    let Context { catalog, settings, eval, .. } = binder.context;
    let tables = binder.ranges.values().filter_map(|it| it.table.as_ref());
    let relations = tables
        .chain(&binder.dependencies.relations)
        .filter_map(|it| catalog.table_by_oid(it.oid))
        .cloned()
        .collect();
    let routines =
        binder.routines.called.iter().filter_map(|it| catalog.routine(*it)).cloned().collect();
    Some(Arc::new(LiteralReading::new(relations, routines, catalog, settings, eval)))
}
