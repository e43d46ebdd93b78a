//! Refuses the calls of set-returning SQL functions whose effects would differ from PostgreSQL's.
//!
//! In a select list, PostgreSQL runs the last query of such a function one row at a time. Here it runs to its end first.
//! That shows if the query has effects or locks, and its rows are left unread or alternate with other effects.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{LimitOption, SelectStmt, a_const};
use phantom_base::{Error, Result, Set};
use phantom_catalog::{CatalogSnapshot, Language, NEXTVAL, Routine};
use phantom_functions::catalog::procedures_named;
use phantom_ir::bound::{Expr, ExprKind, Query, Rows, SubqueryKind};
use phantom_statement::SessionUse;
use phantom_statement::internal_requests::RowReader;
use phantom_types::signature::Volatility;
use phantom_types::{Datum, TypeId};

use super::for_all_nodes;
use super::shared_state::{SharedState, for_other_sets, view_text};
use crate::bind::expr::domains::names_in_text;
use crate::bind::{Binder, inner};

/// The words of which a volatile routine needs one to change or lock anything by itself.
const EFFECT_WORDS: [&str; 18] = [
    "alter", "call", "comment", "create", "delete", "drop", "execute", "grant", "insert", "lock",
    "merge", "notify", "refresh", "revoke", "set", "share", "truncate", "update",
];

/// The built-in functions that return a new value in each call.
const DRAWING_WORDS: [&str; 11] = [
    "gen_random_bytes",
    "gen_random_uuid",
    "gen_salt",
    "nextval",
    "random",
    "random_normal",
    "uuid_generate_v1",
    "uuid_generate_v1mc",
    "uuid_generate_v4",
    "uuidv4",
    "uuidv7",
];

/// The behaviour of whatever reads a query's rows.
#[derive(Clone, Copy, Default)]
struct Consumer<'s> {
    /// Whether it may leave rows unread.
    may_stop: bool,
    /// Whether it has effects between two rows, or reads those of sequences.
    alternates: bool,
    /// The state that it uses between two rows, if it writes them.
    written: Option<&'s SharedState>,
}

/// A call in a select list whose rows PostgreSQL computes one at a time.
struct LazyCall {
    relation: u16,
    /// Its function number.
    procedure: u32,
    name: String,
    has_effects: bool,
    changes_settings: bool,
    /// Whether it may lock several rows.
    has_locks: bool,
    state: SharedState,
}

/// Checks the set-returning calls in a statement's select lists, and prepares `Staged::fetch_refusal`.
///
/// # Errors
/// `0A000`.
pub(in crate::bind) fn check(binder: &mut Binder<'_>, statement: &mut Query) -> Result<()> {
    if binder.routines.listed.is_empty() {
        return Ok(());
    }
    let written = statement.is_write().then(|| SharedState::of_write(binder, statement));
    let consumer = Consumer {
        may_stop: binder.routines.reader == RowReader::Cursor,
        alternates: binder.routines.cursor.is_some(),
        written: written.as_ref(),
    };
    let mut found = None;
    find(binder, statement, consumer, &mut found);
    for_all_nodes(statement, &mut |expr| {
        if let ExprKind::Subquery(it) = &mut expr.kind
            && matches!(it.kind, SubqueryKind::Exists)
        {
            let consumer = Consumer { may_stop: true, ..Consumer::default() };
            find(binder, &mut it.nested.query, consumer, &mut found);
        }
    });
    let interleaved = without_last_calls(statement);
    if let Some(name) = found.take().or_else(|| find_sharing(binder, &interleaved, statement)) {
        return Err(refusal(&name));
    }

    // Only Execute shows whether a client fetches the rows in parts.
    find(binder, statement, Consumer { may_stop: true, ..consumer }, &mut found);
    binder.routines.fetch_refusal = found.as_deref().map(refusal);
    Ok(())
}

fn refusal(name: &str) -> Error {
    let what = format!("running the effects of set-returning function {name} one row at a time");
    Error::unsupported(what).with_hint("Call the function in FROM, where it runs to its end.")
}

/// Looks for the name of a function to refuse.
fn find(
    binder: &Binder<'_>,
    query: &mut Query,
    consumer: Consumer<'_>,
    found: &mut Option<String>,
) {
    let has_limit = query.limit.as_ref().is_some_and(|it| it.kind != ExprKind::Const(Datum::Null));
    let reads_all_rows = query.grouping.is_some() || query.distinct && query.distinct_on.is_empty();
    let may_stop = (consumer.may_stop && !query.is_write() || has_limit) && !reads_all_rows;
    let has_effects = |expr: &Expr| expr.any(&mut |it| has_effect(binder, it));
    let has_listed_effect =
        query.grouping.is_none() && query.targets.iter().any(|it| has_effects(&it.expr));
    let alternates = consumer.alternates && !reads_all_rows || has_listed_effect;
    let written = consumer.written.filter(|_| !reads_all_rows);

    let calls = lazy_calls(binder, query);
    let with_effects = calls.iter().filter(|it| it.has_effects).count();
    for call in calls {
        let is_sorted = is_sorted_by(query, &call);
        let is_left_unread = may_stop && (call.has_effects || call.has_locks);
        let has_neighbour = has_listed_effect || with_effects > usize::from(call.has_effects);
        let meets_write = written.is_some_and(|it| it.overlaps(&call.state));
        let is_sensitive = call.has_effects || !call.state.is_empty();
        let is_unfinished =
            !is_sorted && (is_left_unread || meets_write || is_sensitive && alternates);
        if is_unfinished || is_sensitive && has_neighbour {
            *found = Some(call.name);
        }
    }

    let consumer = Consumer {
        may_stop: may_stop && query.sort.is_empty(),
        alternates: alternates && query.sort.is_empty() || query.filter.iter().any(has_effects),
        written: written.filter(|_| query.sort.is_empty()),
    };
    query.for_each_query_mut(&mut |inside| find(binder, inside, consumer, found));
}

/// The name of a function in `query`, at any depth, that shares changing state with another call of `statement`. Where that
/// call stands does not matter, because the plan decides when it runs.
fn find_sharing(binder: &Binder<'_>, statement: &Query, query: &Query) -> Option<String> {
    let shares = |call: &LazyCall| {
        // Only the calls of its own query precede a sort by its results.
        let scope = if is_sorted_by(query, call) { query } else { statement };
        let site = (call.relation, call.procedure);
        let mut has_writer = has_expr(scope, &|it| has_effect(binder, it));
        for_other_sets(binder, scope, site, &mut |it| has_writer |= writes(binder, it));
        (call.has_effects || has_writer)
            && SharedState::of_other_calls(binder, scope, site).overlaps(&call.state)
            || call.changes_settings && has_expr(scope, &Expr::is_mutable_node)
    };
    let mut found = lazy_calls(binder, query).into_iter().find(shares).map(|it| it.name);
    query.for_each_query(&mut |inside| {
        found = found.take().or_else(|| find_sharing(binder, statement, inside));
    });
    found
}

/// A statement without a select list that runs only after all its input, because it aggregates that into one row.
fn without_last_calls(statement: &Query) -> Query {
    let mut rest = statement.clone();
    let has_subquery = |it: &Expr| it.any(&mut |it| matches!(it.kind, ExprKind::Subquery(_)));
    if rest.grouping.as_ref().is_some_and(|it| it.keys.is_empty()) {
        rest.targets.retain(|it| has_subquery(&it.expr));
    }
    rest
}

/// Whether a routine is declared STABLE, but may draw a new value in each call, or write through a volatile one.
pub(super) fn is_falsely_stable(catalog: &CatalogSnapshot, routine: &Routine) -> bool {
    routine.volatility == Volatility::Stable
        && may_use(catalog, &routine.source, false, |text, may_write| {
            let words = names_in_text(text);
            let has_word = |any: &[&str]| any.iter().any(|it| words.contains(*it));
            let lower = text.to_ascii_lowercase();
            let is_called =
                |name: &&str| lower.split(name).skip(1).any(|it| it.trim_start().starts_with('('));
            DRAWING_WORDS.iter().any(is_called)
                || may_write && has_word(&["insert", "update", "delete", "merge"])
        })
}

/// Whether a query sorts by the results of a call. Other sort keys are applied before the call.
fn is_sorted_by(query: &Query, call: &LazyCall) -> bool {
    query.sort.iter().any(|key| {
        query.targets[usize::from(key.target)].expr.any(&mut |it| {
            matches!(it.kind, ExprKind::Column { relation, .. } if relation == call.relation)
        })
    })
}

/// Whether a query has such an expression, at any depth.
pub(in crate::bind) fn has_expr(query: &Query, test: &dyn Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut |it| test(it)));
    query.for_each_query(&mut |inside| found = found || has_expr(inside, test));
    found
}

fn lazy_calls(binder: &Binder<'_>, query: &Query) -> Vec<LazyCall> {
    let mut all = Vec::new();
    for derived in query.derived() {
        if let Rows::Calls { of, .. } = &derived.rows {
            let listed = of.iter().filter(|it| binder.routines.listed.contains(&it.procedure));
            all.extend(listed.filter_map(|it| lazy_call(binder, derived.relation, it.procedure)));
        }
    }
    all
}

/// Describes the call of a routine, if that is in SQL and ends with a query that writes nothing by itself.
fn lazy_call(binder: &Binder<'_>, relation: u16, procedure: u32) -> Option<LazyCall> {
    let (catalog, routine) =
        (binder.context.catalog, binder.routines.callee(procedure)?.routine()?);
    let statements =
        (routine.language == Language::Sql).then(|| phantom_parser::parse(&routine.source));
    let last = statements?.ok()?.pop()?;
    let Node::SelectStmt(select) = &last.node else { return None };
    let mut commons = select.with_clause.iter().flat_map(|it| &it.ctes);
    let has_write = commons.any(|common| {
        matches!(inner(Some(common)), Some(Node::CommonTableExpr(it))
            if !matches!(inner(it.ctequery.as_deref()), Some(Node::SelectStmt(_))))
    });
    let text = &routine.source[last.start..][..last.length];
    (!has_write).then(|| LazyCall {
        relation,
        procedure,
        name: routine.name.clone(),
        has_effects: may_have_effects(catalog, text, false),
        changes_settings: may_use(catalog, text, false, |text, _| {
            names_in_text(text).contains("set_config")
        }),
        has_locks: may_use(catalog, text, false, |text, _| has_locking_clause(text))
            && !has_one_row(select),
        state: SharedState::of_text(catalog, text),
    })
}

fn has_locking_clause(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let words: Vec<&str> = text
        .split(|it: char| !it.is_alphanumeric() && it != '_')
        .filter(|it| !it.is_empty())
        .collect();
    words.windows(2).any(|it| matches!(it, ["for" | "key", "update" | "share"]))
}

/// Whether a query has `LIMIT 1`.
fn has_one_row(select: &SelectStmt) -> bool {
    let Some(Node::AConst(limit)) = inner(select.limit_count.as_deref()) else { return false };
    select.limit_option() != LimitOption::WithTies
        && matches!(&limit.val, Some(a_const::Val::Ival(count)) if count.ival == 1)
}

/// Whether a call itself may have an effect or show one, apart from its arguments.
pub(in crate::bind) fn has_effect(binder: &Binder<'_>, expr: &Expr) -> bool {
    let ExprKind::Call(oid, _) = expr.kind else { return false };
    let routine = binder.routines.callee(oid).and_then(|it| it.routine());
    routine.map_or_else(
        || is_built_in_effect(oid) || SessionUse::of(expr) == Some(SessionUse::Sequence),
        |it| writes(binder, it),
    )
}

/// Whether a routine may have an effect.
fn writes(binder: &Binder<'_>, routine: &Routine) -> bool {
    may_have_effects(binder.context.catalog, &routine.source, is_volatile(routine))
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
    may_use(catalog, text, may_write, |text, may_write| {
        names_in_text(text).iter().any(|word| {
            may_write && EFFECT_WORDS.contains(&word.as_str())
                || procedures_named(word).any(|it| is_built_in_effect(it.oid))
        })
    })
}

/// Whether a test holds for a text, or for a routine or a view that it may use. It also gets whether that may write.
pub(super) fn may_use(
    catalog: &CatalogSnapshot,
    text: &str,
    may_write: bool,
    is_match: impl Fn(&str, bool) -> bool,
) -> bool {
    let mut pending = vec![(text, may_write)];
    let mut seen = Set::new();
    while let Some((text, may_write)) = pending.pop() {
        if is_match(text, may_write) {
            return true;
        }
        for word in names_in_text(text) {
            // A standard body names its routines by OID.
            let named = catalog.find_name(&word).chain(word.parse::<u32>().ok());
            for oid in named.filter(|oid| seen.insert(*oid)) {
                let view = catalog.table_by_oid(oid).and_then(|it| view_text(it));
                pending.extend(view.map(|it| (it, false)));
                pending
                    .extend(catalog.routine(oid).map(|it| (it.source.as_str(), is_volatile(it))));
            }
        }
    }
    false
}
