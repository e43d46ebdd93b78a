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

use super::domains::names_in_text;
use super::for_all_nodes;
use super::shared_state::{SharedState, for_other_sets, view_text};
use crate::bind::routines::Routines;
use crate::bind::{BindContext, node_of};

/// A volatile routine can change or lock something by itself only if its text has one of these words.
const EFFECT_WORDS: [&str; 18] = [
    "alter", "call", "comment", "create", "delete", "drop", "execute", "grant", "insert", "lock",
    "merge", "notify", "refresh", "revoke", "set", "share", "truncate", "update",
];

/// The built-in functions that return a new value in each call.
const VOLATILE_WORDS: [&str; 11] = [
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
pub(crate) fn check(
    context: &BindContext<'_>,
    routines: &mut Routines,
    statement: &mut Query,
) -> Result<()> {
    if routines.target_set_functions.is_empty() {
        return Ok(());
    }
    let written = statement.is_write().then(|| SharedState::of_write(context, routines, statement));
    let consumer = Consumer {
        may_stop: routines.reader == RowReader::Cursor,
        alternates: routines.cursor.is_some(),
        written: written.as_ref(),
    };
    let mut refused_name = None;
    find_refused_call(context, routines, statement, consumer, &mut refused_name);
    for_all_nodes(statement, &mut |expr| {
        if let ExprKind::Subquery(subquery) = &mut expr.kind
            && matches!(subquery.kind, SubqueryKind::Exists)
        {
            let consumer = Consumer { may_stop: true, ..Consumer::default() };
            find_refused_call(
                context,
                routines,
                &mut subquery.nested.query,
                consumer,
                &mut refused_name,
            );
        }
    });
    let interleaved = without_last_calls(statement);
    if let Some(name) =
        refused_name.take().or_else(|| find_sharing(context, routines, &interleaved, statement))
    {
        return Err(refusal(&name));
    }

    // Only Execute shows whether a client fetches the rows in parts.
    find_refused_call(
        context,
        routines,
        statement,
        Consumer { may_stop: true, ..consumer },
        &mut refused_name,
    );
    routines.fetch_refusal = refused_name.as_deref().map(refusal);
    Ok(())
}

fn refusal(name: &str) -> Error {
    let what = format!("running the effects of set-returning function {name} one row at a time");
    Error::unsupported(what).with_hint("Call the function in FROM, where it runs to its end.")
}

/// Looks for the name of a function to refuse.
fn find_refused_call(
    context: &BindContext<'_>,
    routines: &Routines,
    query: &mut Query,
    consumer: Consumer<'_>,
    refused_name: &mut Option<String>,
) {
    let has_limit =
        query.limit.as_ref().is_some_and(|limit| limit.kind != ExprKind::Const(Datum::Null));
    let reads_all_rows = query.grouping.is_some() || query.distinct && query.distinct_on.is_empty();
    let may_stop = (consumer.may_stop && !query.is_write() || has_limit) && !reads_all_rows;
    let has_effects = |expr: &Expr| expr.any(&mut |node| has_effect(context, routines, node));
    let has_listed_effect =
        query.grouping.is_none() && query.targets.iter().any(|target| has_effects(&target.expr));
    let alternates = consumer.alternates && !reads_all_rows || has_listed_effect;
    let written = consumer.written.filter(|_| !reads_all_rows);

    let calls = lazy_calls(context, routines, query);
    let with_effects = calls.iter().filter(|call| call.has_effects).count();
    for call in calls {
        let is_sorted = is_sorted_by(query, &call);
        let is_left_unread = may_stop && (call.has_effects || call.has_locks);
        let has_neighbour = has_listed_effect || with_effects > usize::from(call.has_effects);
        let meets_write = written.is_some_and(|state| state.overlaps(&call.state));
        let is_sensitive = call.has_effects || !call.state.is_empty();
        let is_unfinished =
            !is_sorted && (is_left_unread || meets_write || is_sensitive && alternates);
        if is_unfinished || is_sensitive && has_neighbour {
            *refused_name = Some(call.name);
        }
    }

    let consumer = Consumer {
        may_stop: may_stop && query.sort.is_empty(),
        alternates: alternates && query.sort.is_empty() || query.filter.iter().any(has_effects),
        written: written.filter(|_| query.sort.is_empty()),
    };
    query.for_each_query_mut(&mut |inside| {
        find_refused_call(context, routines, inside, consumer, refused_name);
    });
}

/// The name of a function in `query`, at any depth, that shares volatile state with another call of
/// `statement`. The position of the other call does not matter, because the plan decides when it runs.
fn find_sharing(
    context: &BindContext<'_>,
    routines: &Routines,
    statement: &Query,
    query: &Query,
) -> Option<String> {
    let shares = |call: &LazyCall| {
        // Only the calls of its own query precede a sort by its results.
        let scope = if is_sorted_by(query, call) { query } else { statement };
        let site = (call.relation, call.procedure);
        let mut has_writer = has_expr(scope, &|expr| has_effect(context, routines, expr));
        for_other_sets(routines, scope, site, &mut |routine| {
            has_writer |= writes(context, routine);
        });
        (call.has_effects || has_writer)
            && SharedState::of_other_calls(context, routines, scope, site).overlaps(&call.state)
            || call.changes_settings && has_expr(scope, &Expr::is_mutable_node)
    };
    let mut found =
        lazy_calls(context, routines, query).into_iter().find(shares).map(|call| call.name);
    query.for_each_query(&mut |inside| {
        found = found.take().or_else(|| find_sharing(context, routines, statement, inside));
    });
    found
}

/// A statement without a select list that runs only after all its input, because it aggregates that into one row.
fn without_last_calls(statement: &Query) -> Query {
    let mut rest = statement.clone();
    let has_subquery =
        |expr: &Expr| expr.any(&mut |node| matches!(node.kind, ExprKind::Subquery(_)));
    if rest.grouping.as_ref().is_some_and(|grouping| grouping.keys.is_empty()) {
        rest.targets.retain(|target| has_subquery(&target.expr));
    }
    rest
}

/// Whether a routine is declared STABLE, but may return a new value in each call, or write through a volatile one.
pub(super) fn is_falsely_stable(catalog: &CatalogSnapshot, routine: &Routine) -> bool {
    routine.volatility == Volatility::Stable
        && may_use(catalog, &routine.source, false, |text, may_write| {
            let words = names_in_text(text);
            let has_word = |any: &[&str]| any.iter().any(|word| words.contains(*word));
            let lower = text.to_ascii_lowercase();
            let is_called = |name: &&str| {
                lower.split(name).skip(1).any(|rest| rest.trim_start().starts_with('('))
            };
            VOLATILE_WORDS.iter().any(is_called)
                || may_write && has_word(&["insert", "update", "delete", "merge"])
        })
}

/// Whether a query sorts by the results of a call. Other sort keys are applied before the call.
fn is_sorted_by(query: &Query, call: &LazyCall) -> bool {
    query.sort.iter().any(|key| {
        query.targets[usize::from(key.target)].expr.any(&mut |node| {
            matches!(node.kind, ExprKind::Column { relation, .. } if relation == call.relation)
        })
    })
}

/// Whether a query has such an expression, at any depth.
pub(crate) fn has_expr(query: &Query, test: &dyn Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut |node| test(node)));
    query.for_each_query(&mut |inside| found = found || has_expr(inside, test));
    found
}

fn lazy_calls(context: &BindContext<'_>, routines: &Routines, query: &Query) -> Vec<LazyCall> {
    let mut all = Vec::new();
    for derived in query.derived() {
        if let Rows::Calls { of, .. } = &derived.rows {
            let listed =
                of.iter().filter(|call| routines.target_set_functions.contains(&call.procedure));
            all.extend(
                listed.filter_map(|call| {
                    lazy_call(context, routines, derived.relation, call.procedure)
                }),
            );
        }
    }
    all
}

/// Describes the call of a routine, if that is in SQL and ends with a query that writes nothing by itself.
fn lazy_call(
    context: &BindContext<'_>,
    routines: &Routines,
    relation: u16,
    procedure: u32,
) -> Option<LazyCall> {
    let (catalog, routine) = (context.catalog, routines.callee(procedure)?.routine()?);
    let statements =
        (routine.language == Language::Sql).then(|| phantom_parser::parse(&routine.source));
    let last = statements?.ok()?.pop()?;
    let Node::SelectStmt(select) = &last.node else { return None };
    let mut ctes = select.with_clause.iter().flat_map(|with| &with.ctes);
    let has_write = ctes.any(|cte| {
        matches!(node_of(Some(cte)), Some(Node::CommonTableExpr(cte))
            if !matches!(node_of(cte.ctequery.as_deref()), Some(Node::SelectStmt(_))))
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
        .split(|text: char| !text.is_alphanumeric() && text != '_')
        .filter(|word| !word.is_empty())
        .collect();
    words.windows(2).any(|pair| matches!(pair, ["for" | "key", "update" | "share"]))
}

/// Whether a query has `LIMIT 1`.
fn has_one_row(select: &SelectStmt) -> bool {
    let Some(Node::AConst(limit)) = node_of(select.limit_count.as_deref()) else { return false };
    select.limit_option() != LimitOption::WithTies
        && matches!(&limit.val, Some(a_const::Val::Ival(count)) if count.ival == 1)
}

/// Whether a call itself may have an effect or show one, apart from its arguments.
pub(crate) fn has_effect(context: &BindContext<'_>, routines: &Routines, expr: &Expr) -> bool {
    let ExprKind::Call(oid, _) = expr.kind else { return false };
    let routine = routines.callee(oid).and_then(|callee| callee.routine());
    routine.map_or_else(
        || is_built_in_effect(oid) || SessionUse::of(expr) == Some(SessionUse::Sequence),
        |routine| writes(context, routine),
    )
}

/// Whether a routine may have an effect.
fn writes(context: &BindContext<'_>, routine: &Routine) -> bool {
    may_have_effects(context.catalog, &routine.source, is_volatile(routine))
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
                || procedures_named(word).any(|signature| is_built_in_effect(signature.oid))
        })
    })
}

/// Whether `is_match` holds for a text, or for a routine or a view that the text may use. `is_match` also
/// receives whether the text that it tests may write.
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
                let view = catalog.table_by_oid(oid).and_then(|table| view_text(table));
                pending.extend(view.map(|text| (text, false)));
                pending.extend(
                    catalog
                        .routine(oid)
                        .map(|routine| (routine.source.as_str(), is_volatile(routine))),
                );
            }
        }
    }
    false
}
