//! Cuts a statement that calls routines or fires triggers into a `Staged` plan.
//!
//! The rule is always the same: a query without calls fetches the inputs of the calls, the session runs the calls
//! for each row, and a further query continues over the results if anything is left to do.
//!
//! ```text
//! emitter  slots, buffers, jumps and parts       rows     queries
//! lift     calls in one row's expressions        sources  the items of FROM and WITH
//! write    INSERT, UPDATE and DELETE
//! ```

mod emitter;
mod lift;
mod rows;
mod sources;
mod write;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set};
use phantom_query::bound::{Command, Expr, ExprKind, FIRST_ROUTINE_CALL, Query, Rows};

use super::for_all_queries;
use crate::bind::Binder;
use crate::bind::expr::collation;
use crate::bind::rewrite::policies::is_session_check;
use crate::routine::staged::{Event, Op, Part, RESULT, Staged, Verb, Watched};
use crate::schema::{SchemaChange, Truncate};
use crate::statement::{Body, Prepared};
use emitter::Emitter;

/// Whether an expression has a call that the session runs, also in its subqueries.
pub(in crate::bind) fn has_call(expr: &Expr) -> bool {
    expr.any(&mut |it| match &it.kind {
        ExprKind::Call(number, _) => *number >= FIRST_ROUTINE_CALL,
        ExprKind::Subquery(subquery) => query_has_call(&subquery.nested.query),
        _ => false,
    })
}

/// Whether a query has such a call anywhere.
fn query_has_call(query: &Query) -> bool {
    let mut found = query.derived().any(|it| match &it.rows {
        Rows::Query(nested) => query_has_call(&nested.query),
        Rows::Calls { of, .. } => of.iter().any(|call| call.procedure >= FIRST_ROUTINE_CALL),
        _ => false,
    });
    query.for_each_expr(&mut |expr| found = found || has_call(expr));
    query.for_each_part(&mut |part| found = found || query_has_call(part));
    found
}

/// Calls `visit` for each node of each expression in a query, at any depth.
pub(in crate::bind) fn for_all_nodes(query: &mut Query, visit: &mut dyn FnMut(&mut Expr)) {
    fn walk(expr: &mut Expr, visit: &mut dyn FnMut(&mut Expr)) {
        visit(expr);
        expr.for_each_operand_mut(&mut |operand| walk(operand, visit));
    }
    for_all_queries(query, &mut |query| query.for_each_expr_mut(&mut |expr| walk(expr, visit)));
}

/// Numbers the parameters that a query reads from 0 on, and returns their former numbers.
pub(super) fn compact_parameters(query: &mut Query) -> Vec<u16> {
    let (mut used, mut numbers) = (Vec::new(), Map::new());
    for_all_nodes(query, &mut |expr| {
        if let ExprKind::Param(number) = &mut expr.kind {
            let former = *number;
            *number = *numbers.entry(former).or_insert_with(|| {
                used.push(former);
                (used.len() - 1) as u16
            });
        }
    });
    used
}

impl Binder<'_> {
    /// The body of a bound query: a staged plan if it calls routines or fires triggers in the session. Also
    /// returns the error of constant folding.
    pub(in crate::bind) fn query_body(
        &mut self,
        mut query: Query,
    ) -> Result<(Body, Option<Error>)> {
        let (mut watched, mut actions) = self.triggers_of(&mut query);
        if self.routines.is_used {
            collation::strip(&mut query);
        }

        // Plain EXPLAIN ignores the triggers and checks that the session would run.
        if self.routines.is_explained {
            watched.clear();
            actions.clear();
            for_all_queries(&mut query, &mut |it| it.checks.retain(|it| !is_session_check(it)));
        }

        // If nothing must run in the session, an ordinary plan is enough.
        let has_checks = query.writes().any(|it| it.checks.iter().any(is_session_check));
        let has_calls = !self.routines.callees.is_empty() && query_has_call(&query);
        if watched.is_empty() && actions.is_empty() && !has_calls && !has_checks {
            let (planned, error) = self.planned(query)?;
            return Ok((Body::Query(Arc::new(planned)), error));
        }
        if self.cluster_call.is_some() {
            return Err(Error::unsupported(
                "combining a cluster function with a user-defined routine",
            ));
        }

        // Otherwise emit the operations of a staged plan.
        let outputs = self.routines.outputs.take();
        let verb = match query.command {
            Command::Insert(_) => Verb::Write(Event::Insert),
            Command::Update { .. } => Verb::Write(Event::Update),
            Command::Delete => Verb::Write(Event::Delete),
            _ if query.is_merge() => Verb::Merge,
            _ if outputs.is_some() => Verb::Call,
            _ => Verb::Select,
        };
        let mut emitter = Emitter::new(self, &mut query, watched);
        emitter.counts = true;
        emitter.reported.extend(actions.iter().map(|it| it.key));
        write::emit(&mut emitter, query, RESULT)?;
        let staged =
            Staged { actions, outputs: outputs.unwrap_or_default(), ..emitter.finish(verb) };
        Ok((Body::Staged(Arc::new(staged)), None))
    }

    /// Wraps a TRUNCATE in a staged plan if it fires triggers.
    pub(in crate::bind) fn with_truncate_triggers(&mut self, body: Body) -> Body {
        let Body::Schema(SchemaChange::Truncate(Truncate { names, cascades, .. })) = &body else {
            return body;
        };
        let catalog = self.context.catalog;
        let mut tables: Vec<_> = names
            .iter()
            .filter_map(|(schema, name)| catalog.table(schema, name))
            .flat_map(|it| catalog.partition_tree(it))
            .collect();
        let (mut seen, mut next) = (tables.iter().map(|it| it.oid).collect::<Set<u32>>(), 0);
        while let Some(table) = tables.get(next).copied().filter(|_| *cascades) {
            let children = table.referenced_by.iter().filter(|it| seen.insert(**it));
            tables.extend(children.filter_map(|it| catalog.table_by_oid(*it)));
            next += 1;
        }
        // A trigger that is created meanwhile must be seen.
        self.dependencies.relations.extend(tables.iter().copied().cloned());
        let mut watched: Vec<Watched> =
            tables.into_iter().map(|it| self.truncate_triggers(it)).collect();
        watched.retain(|it| !it.firings.is_empty());
        if watched.is_empty() {
            return body;
        }
        self.routines.is_used = true;
        let statement = Prepared {
            nested: Some(Arc::default()),
            ..Prepared::new(self.text, body, Vec::new(), Vec::new())
        };
        let part = Part {
            statement: Arc::new(statement),
            inputs: Vec::new(),
            is_inline: false,
            reads_view: false,
        };
        let ops = vec![Op::Run { part, into: RESULT, counts: false }];
        Body::Staged(Arc::new(Staged { watched, ..Staged::of(Verb::Write(Event::Truncate), ops) }))
    }
}
