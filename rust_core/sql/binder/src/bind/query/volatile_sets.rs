//! Repeats the volatile set-returning calls of a select list for each input row.
//!
//! The binder makes the calls a FROM item, which the executor repeats only if an argument reads a column. So a volatile call
//! without such an argument gets a neighbour that reads one, and returns no rows. So does a list whose WHERE is volatile,
//! because that must decide the input rows before the calls multiply them.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set};
use phantom_catalog::Table;
use phantom_ir::bound::{
    DERIVED, Derived, Expr, ExprKind, JoinKind, JoinTree, Query, Rows, SetCall, Target, Test,
    is_volatile_call,
};
use phantom_types::TypeId;

use super::rows::with_columns;
use crate::bind::RangeTable;
use crate::bind::expr::int4;
use crate::bind::rewrite::items;

/// The OID of `generate_series(int4, int4)`.
const SERIES: u32 = 1067;
/// The OID of `int4(bool)`.
const BOOL_TO_INT4: u32 = 2558;

/// Refuses the same volatile set-returning call twice. Here equal calls share their results, while PostgreSQL
/// runs both.
///
/// # Errors
/// `0A000`.
pub(super) fn check_repeats(listed: &Derived, targets: &[Target]) -> Result<()> {
    let Rows::Calls { of, .. } = &listed.rows else { return Ok(()) };
    let volatile: Vec<_> = with_columns(of).filter(|(call, _)| is_volatile(call)).collect();
    let mut is_volatile_call = |expr: &Expr| {
        matches!(expr.kind, ExprKind::Column { relation, attnum } if relation == listed.relation
            && volatile.iter().any(|(_, columns)| columns.contains(&usize::from(attnum))))
    };
    let shown = targets.iter().filter(|target| !target.hidden).map(|target| &target.expr);
    let volatile: Vec<&Expr> = shown.filter(|expr| expr.any(&mut is_volatile_call)).collect();
    if (1..volatile.len()).any(|at| volatile[..at].contains(&volatile[at])) {
        let error =
            Error::unsupported("the same volatile set-returning call twice in a select list");
        return Err(error.with_hint("Call the functions in ROWS FROM."));
    }
    Ok(())
}

/// Ties such calls to the input rows, at any depth. This must run after simplification, which could fold the
/// added call away.
///
/// # Errors
/// `0A000` if the input has no column.
pub(crate) fn tie_to_rows(
    range_table: &mut RangeTable,
    query: &mut Query,
    tables: &[Arc<Table>],
) -> Result<()> {
    let mut result = Ok(());
    query.for_each_query_mut(&mut |inside| {
        if result.is_ok() {
            result = tie_to_rows(range_table, inside, tables);
        }
    });
    result?;
    let lists = query.derived().filter(|derived| follows_rows(range_table, derived));
    let tied: Set<u16> = lists.map(|derived| derived.relation).collect();
    let is_filtered = tied.iter().any(|relation| range_table.filtered_lists.contains(relation));
    if is_filtered {
        add_input_row(range_table, query);
    }
    if tied.is_empty() {
        return Ok(());
    }

    // The calls must follow the joins that stand for conditions, unless those read their results.
    if let [tree] = query.from.as_mut_slice() {
        let mut rest = tree.clone();
        if let Some(list) = take_list(&tied, &mut rest)
            && rest.relations().1.is_disjoint(&list.relations().0)
        {
            query.from = vec![rest, list];
        }
    }
    let mut inputs = Vec::new();
    query.from.iter().for_each(|tree| add_inputs(&tied, tree, &mut inputs));
    if inputs.is_empty() {
        return Ok(());
    }
    let mut columns: Vec<Expr> =
        inputs.iter().filter_map(|tree| any_column(tree, tables)).collect();
    if columns.is_empty() || is_filtered && columns.len() < inputs.len() {
        return Err(without_columns());
    }
    if is_filtered {
        tie_conditions(query, &columns);
    } else {
        columns.truncate(1);
    }

    let from_relations: Vec<u16> = query.from.iter().flat_map(|tree| tree.relations().0).collect();
    for item in items(&mut query.from) {
        let is_lateral =
            item.relations().1.iter().any(|relation| from_relations.contains(relation));
        if let JoinTree::Derived(derived) = item
            && (is_filtered || !is_lateral)
            && tied.contains(&derived.relation)
            && let Rows::Calls { of, .. } = &mut derived.rows
        {
            of.push(no_rows(&columns));
            derived.types.push(TypeId::INT4);
        }
    }
    Ok(())
}

/// Makes the volatile conjuncts without columns read `columns`. Otherwise they would decide each row of the calls.
fn tie_conditions(query: &mut Query, columns: &[Expr]) {
    let tie = |conjunct: &Expr| {
        if conjunct.is_volatile() && !conjunct.reads_columns() {
            return conjunct.clone().only_if(always(columns));
        }
        conjunct.clone()
    };
    query.filter = Expr::all(query.filter.iter().flat_map(Expr::conjuncts).map(tie).collect());
}

/// Gives one input row to calls that are a query's only source, so that a volatile condition decides before they run.
fn add_input_row(range_table: &mut RangeTable, query: &mut Query) {
    let [tree] = query.from.as_mut_slice() else { return };
    let source = only_source(tree);
    if !matches!(source, JoinTree::Derived(_)) {
        return;
    }

    let relation = DERIVED + range_table.next_derived;
    range_table.next_derived += 1;
    let rows = Rows::Values(vec![vec![Expr::null(TypeId::BOOL)]]);
    let row = JoinTree::Derived(Box::new(Derived { relation, types: vec![TypeId::BOOL], rows }));
    let (left, right) = (Box::new(row), Box::new(source.clone()));
    *source = JoinTree::Join { kind: JoinKind::Inner, left, right, on: None };
}

/// A tree without the joins that stand for conditions.
fn only_source(tree: &mut JoinTree) -> &mut JoinTree {
    match tree {
        JoinTree::Join { kind: JoinKind::Semi | JoinKind::Anti, left, .. } => only_source(left),
        _ => tree,
    }
}

/// Whether a FROM item consists of calls without ordinality, of which one is volatile.
pub(super) fn has_volatile_call(derived: &Derived) -> bool {
    matches!(&derived.rows, Rows::Calls { of, counted: false } if of.iter().any(is_volatile))
}

fn is_volatile(call: &SetCall) -> bool {
    is_volatile_call(call.procedure)
        || call.is_end_row()
        || call.arguments.iter().any(Expr::is_volatile)
}

/// Whether a FROM item has the calls of a select list, which have no name, and one of them or its WHERE is volatile.
fn follows_rows(range_table: &RangeTable, derived: &Derived) -> bool {
    range_table.filtered_lists.contains(&derived.relation)
        || has_volatile_call(derived)
            && range_table.entries.get(&derived.relation).is_some_and(|entry| entry.name.is_empty())
}

/// Removes the `tied` calls from the left side of a join.
fn take_list(tied: &Set<u16>, tree: &mut JoinTree) -> Option<JoinTree> {
    let JoinTree::Join { kind, left, right, on } = tree else { return None };
    let is_list =
        matches!(right.as_ref(), JoinTree::Derived(derived) if tied.contains(&derived.relation));
    match kind {
        JoinKind::Inner if is_list && on.is_none() => {
            let (rest, list) = (JoinTree::clone(left), JoinTree::clone(right));
            *tree = rest;
            Some(list)
        }
        JoinKind::Full => None,
        _ => take_list(tied, left),
    }
}

/// Lists the FROM items whose columns the `tied` calls can read.
fn add_inputs<'q>(tied: &Set<u16>, tree: &'q JoinTree, inputs: &mut Vec<&'q JoinTree>) {
    match tree {
        JoinTree::Join { kind, left, right, .. } => {
            add_inputs(tied, left, inputs);
            if !matches!(kind, JoinKind::Semi | JoinKind::Anti) {
                add_inputs(tied, right, inputs);
            }
        }
        JoinTree::Derived(derived) if tied.contains(&derived.relation) => {}
        _ => inputs.push(tree),
    }
}

fn any_column(item: &JoinTree, tables: &[Arc<Table>]) -> Option<Expr> {
    match item {
        JoinTree::Relation(relation) => {
            let mut columns = (1..).zip(&tables.get(usize::from(*relation))?.columns);
            let (attnum, column) = columns.find(|(_, column)| !column.is_dropped)?;
            Some(Expr::column(*relation, attnum, column.ty))
        }
        JoinTree::Derived(derived) => {
            Some(Expr::column(derived.relation, 1, *derived.types.first()?))
        }
        JoinTree::Join { .. } => None,
    }
}

/// A true condition that reads some columns: `(a IS NULL AND b IS NULL) IS NULL IS FALSE`.
fn always(columns: &[Expr]) -> Expr {
    let tests = columns.iter().map(|expr| expr.clone().is(Test::Null)).collect();
    Expr::all(tests).expect("there is a column").is(Test::Null).is(Test::False)
}

/// `generate_series(2, true::int)`, where that truth reads some columns.
fn no_rows(columns: &[Expr]) -> SetCall {
    let start = int4(2);
    let stop = Expr::call(BOOL_TO_INT4, vec![always(columns)], TypeId::INT4);
    SetCall { procedure: SERIES, arguments: vec![start, stop], types: vec![TypeId::INT4] }
}

fn without_columns() -> Error {
    Error::unsupported(
        "a volatile set-returning function, or one beside a volatile condition, over rows without columns",
    )
}
