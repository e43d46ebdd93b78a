//! Refuses the calls of set-returning SQL functions whose effects would differ from PostgreSQL's.
//!
//! In a select list, PostgreSQL runs the last query of such a function one row at a time. Here it runs to its end first.
//! That shows if the query has effects, and its rows are left unread or alternate with other effects.

use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, Set};
use phantom_query::bound::{Expr, ExprKind, JoinTree, Query, Rows, SubqueryKind};
use phantom_query::catalog::{CatalogSnapshot, Language, NEXTVAL, Routine, Volatility};
use phantom_types::catalog::procedures_named;
use phantom_types::{Datum, TypeId};

use super::for_all_nodes;
use crate::bind::expr::domains::names_in_text;
use crate::bind::rewrite::items;
use crate::bind::{Binder, inner};
use crate::parse;
use crate::statement::SessionUse;
use crate::statement::internal_requests::RowReader;

/// The words of which a volatile routine needs one to change or lock anything by itself.
const EFFECT_WORDS: [&str; 18] = [
    "alter", "call", "comment", "create", "delete", "drop", "execute", "grant", "insert", "lock",
    "merge", "notify", "refresh", "revoke", "set", "share", "truncate", "update",
];

/// The behaviour of whatever reads a query's rows.
#[derive(Clone, Copy)]
struct Consumer {
    /// Whether it may leave rows unread.
    may_stop: bool,
    /// Whether it has effects between two rows, or reads those of sequences.
    alternates: bool,
}

/// Checks the set-returning calls in a statement's select lists.
///
/// # Errors
/// `0A000`.
pub(in crate::bind) fn check(binder: &Binder<'_>, statement: &mut Query) -> Result<()> {
    if binder.routines.listed.is_empty() {
        return Ok(());
    }
    let mut found = None;
    let may_stop = binder.routines.reader == RowReader::Cursor;
    find(binder, statement, Consumer { may_stop, alternates: false }, &mut found);
    for_all_nodes(statement, &mut |expr| {
        if let ExprKind::Subquery(it) = &mut expr.kind
            && matches!(it.kind, SubqueryKind::Exists)
        {
            let consumer = Consumer { may_stop: true, alternates: false };
            find(binder, &mut it.nested.query, consumer, &mut found);
        }
    });

    found.map_or(Ok(()), |name| {
        let what =
            format!("running the effects of set-returning function {name} one row at a time");
        Err(Error::unsupported(what)
            .with_hint("Call the function in FROM, where it runs to its end."))
    })
}

/// Looks for the name of a function to refuse.
fn find(binder: &Binder<'_>, query: &mut Query, consumer: Consumer, found: &mut Option<String>) {
    let has_limit = query.limit.as_ref().is_some_and(|it| it.kind != ExprKind::Const(Datum::Null));
    let reads_all_rows = query.grouping.is_some() || query.distinct && query.distinct_on.is_empty();
    let may_stop = (consumer.may_stop && !query.is_write() || has_limit) && !reads_all_rows;
    let has_effects = |expr: &Expr| expr.any(&mut |it| has_effect(binder, it));
    let alternates = consumer.alternates && !reads_all_rows
        || query.grouping.is_none() && query.targets.iter().any(|it| has_effects(&it.expr));

    let calls = lazy_calls(binder, query);
    let has_several = calls.len() > 1;
    for (relation, name) in calls {
        // Other sort keys are applied before the call.
        let is_sorted = query.sort.iter().any(|key| {
            query.targets[usize::from(key.target)].expr.any(&mut |it| {
                matches!(it.kind, ExprKind::Column { relation: of, .. } if of == relation)
            })
        });
        if may_stop && !is_sorted || alternates || has_several {
            *found = Some(name);
        }
    }

    let consumer = Consumer {
        may_stop: may_stop && query.sort.is_empty(),
        alternates: alternates && query.sort.is_empty() || query.filter.iter().any(has_effects),
    };
    query.for_each_query_mut(&mut |inside| find(binder, inside, consumer, found));
}

/// The relation and the name of each function in a query's select list whose rows have effects.
fn lazy_calls(binder: &Binder<'_>, query: &mut Query) -> Vec<(u16, String)> {
    let mut all = Vec::new();
    for item in items(&mut query.from) {
        if let JoinTree::Derived(derived) = item
            && let Rows::Calls { of, .. } = &derived.rows
        {
            let listed = of.iter().filter(|it| binder.routines.listed.contains(&it.procedure));
            let routines = listed.filter_map(|it| binder.routines.callee(it.procedure)?.routine());
            let lazy = routines.filter(|it| has_effects_by_row(binder.context.catalog, it));
            all.extend(lazy.map(|it| (derived.relation, it.name.clone())));
        }
    }
    all
}

/// Whether a routine in SQL ends with a query that only calls may give effects, and may have such a call.
fn has_effects_by_row(catalog: &CatalogSnapshot, routine: &Routine) -> bool {
    let statements = (routine.language == Language::Sql).then(|| parse::parse(&routine.source));
    let Some(last) = statements.and_then(|it| it.ok()?.pop()) else { return false };
    let Node::SelectStmt(select) = &last.node else { return false };
    let mut commons = select.with_clause.iter().flat_map(|it| &it.ctes);
    let writes = commons.any(|common| {
        matches!(inner(Some(common)), Some(Node::CommonTableExpr(it))
            if !matches!(inner(it.ctequery.as_deref()), Some(Node::SelectStmt(_))))
    });
    !writes && may_have_effects(catalog, &routine.source[last.start..][..last.length], false)
}

/// Whether a call itself may have an effect or show one, apart from its arguments.
fn has_effect(binder: &Binder<'_>, expr: &Expr) -> bool {
    let ExprKind::Call(oid, _) = expr.kind else { return false };
    let routine = binder.routines.callee(oid).and_then(|it| it.routine());
    routine.map_or_else(
        || is_built_in_effect(oid) || SessionUse::of(expr) == Some(SessionUse::Sequence),
        |it| may_have_effects(binder.context.catalog, &it.source, is_volatile(it)),
    )
}

fn is_volatile(routine: &Routine) -> bool {
    routine.volatility == Volatility::Volatile
}

fn is_built_in_effect(oid: u32) -> bool {
    let call = Expr { kind: ExprKind::Call(oid, Vec::new()), ..Expr::null(TypeId::VOID) };
    oid == NEXTVAL
        || matches!(
            SessionUse::of(&call),
            Some(SessionUse::SetSetting | SessionUse::Request | SessionUse::Reported)
        )
}

/// Whether a text, or a routine or a view that it may use, names a function with an effect or, if it `may_write`, such a command.
fn may_have_effects(catalog: &CatalogSnapshot, text: &str, may_write: bool) -> bool {
    let mut pending = vec![(text, may_write)];
    let mut seen = Set::new();
    while let Some((text, may_write)) = pending.pop() {
        for word in names_in_text(text) {
            if may_write && EFFECT_WORDS.contains(&word.as_str())
                || procedures_named(&word).any(|it| is_built_in_effect(it.oid))
            {
                return true;
            }
            // A standard body names its routines by OID.
            let named = catalog.find_name(&word).chain(word.parse::<u32>().ok());
            for oid in named.filter(|oid| seen.insert(*oid)) {
                let view = catalog.table_by_oid(oid).and_then(|it| it.view.as_ref());
                pending.extend(view.map(|it| (it.text.as_str(), false)));
                pending
                    .extend(catalog.routine(oid).map(|it| (it.source.as_str(), is_volatile(it))));
            }
        }
    }
    false
}
