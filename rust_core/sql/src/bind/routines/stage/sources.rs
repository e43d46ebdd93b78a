//! Computes the items of WITH and FROM that have calls, and replaces them with their packed rows.

use phantom_base::{Error, Result};
use phantom_query::bound::{
    Command, Common, Derived, Expr, ExprKind, JoinKind, JoinTree, Nested, Query, Rows, SetCall,
};
use phantom_types::TypeId;

use super::emitter::{Emitter, column_at, misplaced, select};
use super::lift::{self, detached, evaluate, lift};
use super::rows::{self, Inputs, relations_of};
use super::{has_call, query_has_call, write};
use crate::bind::routines::for_all_queries;
use crate::routine::staged::{Buffer, Op};
use crate::simplify::{replace, replace_in};

fn tree_has_call(tree: &JoinTree) -> bool {
    query_has_call(&Query::select(vec![tree.clone()], Vec::new()))
}

/// Whether a FROM item reads the items before it.
fn is_lateral(tree: &JoinTree) -> bool {
    !tree.relations().1.is_empty()
}

/// Whether a query only filters the rows of one routine or of one subquery with calls. It then needs no part of
/// its own.
pub(super) fn is_streamed(query: &Query) -> bool {
    let [tree @ JoinTree::Derived(derived)] = query.from.as_slice() else { return false };
    let is_plain =
        query.command == Command::Select && query.grouping.is_none() && query.windows.is_empty();
    let is_source = match &derived.rows {
        Rows::Query(_) => true,
        Rows::Calls { of, counted } => !counted && routine_among(of),
        _ => false,
    };
    is_plain && is_source && query.locks.is_empty() && tree_has_call(tree)
}

fn routine_among(calls: &[SetCall]) -> bool {
    calls.iter().any(|call| call.procedure >= phantom_query::bound::FIRST_ROUTINE_CALL)
}

/// A buffer with the rows of a subquery, of VALUES, or of a routine.
pub(super) fn buffered(emitter: &mut Emitter<'_, '_>, derived: &Derived) -> Result<Buffer> {
    let into = emitter.buffer();
    match derived.rows.clone() {
        Rows::Query(nested) => rows::emit(emitter, detached(*nested), into)?,
        Rows::Values(all) => {
            all.into_iter().try_for_each(|row| rows::output(emitter, row, into))?;
        }
        Rows::Calls { of, .. } => {
            let Ok([call]) = <[SetCall; 1]>::try_from(of) else {
                return Err(Error::unsupported(
                    "combining a set-returning routine with another set-returning function",
                ));
            };
            let callee = emitter.callee(call.procedure).expect("the caller has found a routine");
            let arguments = lift::arguments(emitter, call.arguments)?;
            emitter.push(Op::Call { callee, arguments, into });
        }
        Rows::Set { .. } | Rows::Common(_) | Rows::Gathered(_) => return Err(misplaced()),
    }
    Ok(into)
}

/// A query of all columns of a relation with these rows.
fn all_of(emitter: &mut Emitter<'_, '_>, types: &[TypeId], rows: Rows) -> Query {
    let derived = emitter.derived(types, rows);
    let values =
        types.iter().enumerate().map(|(at, ty)| column_at(derived.relation, at, *ty)).collect();
    select(vec![JoinTree::Derived(Box::new(derived))], values)
}

/// Computes each query of WITH once, since several parts may read it.
pub(super) fn materialize_with(emitter: &mut Emitter<'_, '_>, query: &mut Query) -> Result<()> {
    materialize_while(emitter, query, &|_| true)
}

/// Computes the leading queries of WITH for which `is_due` holds.
pub(super) fn materialize_while(
    emitter: &mut Emitter<'_, '_>,
    query: &mut Query,
    is_due: &dyn Fn(&Common) -> bool,
) -> Result<()> {
    // The rows of WITH queries do not add to the statement's row count.
    let counts = std::mem::replace(&mut emitter.counts, false);
    while query.with.first().is_some_and(is_due) {
        let Common { number, query: own, recursion } = query.with.remove(0);
        let types: Vec<TypeId> = own.visible_targets().map(|it| it.expr.ty).collect();
        let into = emitter.buffer();
        if recursion.is_some() {
            let with = vec![Common { number, query: own, recursion }];
            let all = Query { with, ..all_of(emitter, &types, Rows::Common(number)) };
            emitter.run(all, into)?;
        } else {
            write::emit(emitter, own, into)?;
        }

        // Point each reference at the buffered rows.
        if crate::simplify::references(query, number) == 0 {
            continue;
        }
        let rows = emitter.pack(into, &types, false)?;
        for_all_queries(query, &mut |query| {
            let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
            while let Some(tree) = pending.pop() {
                match tree {
                    JoinTree::Derived(it) if it.rows == Rows::Common(number) => {
                        it.rows = rows.clone();
                    }
                    JoinTree::Join { left, right, .. } => pending.extend([left.as_mut(), right]),
                    _ => {}
                }
            }
        });
    }

    emitter.counts = counts;
    Ok(())
}

/// Removes all calls from the FROM of a query. Conditions of inner joins move to its filter.
pub(super) fn materialize_from(emitter: &mut Emitter<'_, '_>, query: &mut Query) -> Result<()> {
    query.from.iter_mut().try_for_each(|tree| materialize_tree(emitter, tree))?;
    while let Some(at) = query.from.iter().position(tree_has_call) {
        match query.from.remove(at) {
            JoinTree::Join { kind: JoinKind::Inner, left, right, on } => {
                query.from.splice(at..at, [*left, *right]);
                query.filter =
                    Expr::all([Expr::split_all(query.filter.take()), Expr::split_all(on)].concat());
            }
            JoinTree::Join { kind: JoinKind::Left, left, right, on } => {
                let mut before: Vec<JoinTree> = query.from.drain(..at).collect();
                before.push(*left);
                join_by_rows(emitter, query, before, (*right, on), true)?;
            }
            right @ JoinTree::Derived(_) if at > 0 => {
                let before = query.from.drain(..at).collect();
                join_by_rows(emitter, query, before, (right, None), false)?;
            }
            _ => return Err(misplaced()),
        }
    }
    Ok(())
}

/// Computes the items of a tree that have calls and are not lateral.
fn materialize_tree(emitter: &mut Emitter<'_, '_>, tree: &mut JoinTree) -> Result<()> {
    let is_due = matches!(tree, JoinTree::Derived(_)) && tree_has_call(tree) && !is_lateral(tree);
    let derived = match tree {
        JoinTree::Join { left, right, .. } => {
            materialize_tree(emitter, left)?;
            return materialize_tree(emitter, right);
        }
        JoinTree::Derived(derived) if is_due => derived,
        _ => return Ok(()),
    };

    // Buffer as little as possible: single arms of a set operation, or only a built-in's arguments.
    match &mut derived.rows {
        Rows::Set { of, .. } => {
            for side in of.iter_mut().filter(|side| query_has_call(side)) {
                let into = emitter.buffer();
                rows::emit(emitter, side.clone(), into)?;
                let rows = emitter.pack(into, &derived.types, false)?;
                *side = all_of(emitter, &derived.types, rows);
            }
        }
        Rows::Calls { of, .. } if !routine_among(of) => {
            of.iter_mut()
                .flat_map(|call| &mut call.arguments)
                .try_for_each(|it| lift(emitter, it))?;
        }
        rows => {
            let counted = matches!(rows, Rows::Calls { counted: true, .. });
            let from = buffered(emitter, derived)?;
            let width = derived.types.len() - usize::from(counted);
            derived.rows = emitter.pack(from, &derived.types[..width], counted)?;
        }
    }
    Ok(())
}

/// Joins the items `before` with an item that is computed for each of their rows. The result becomes
/// the first item of the query. With `is_outer`, rows without a match are kept.
fn join_by_rows(
    emitter: &mut Emitter<'_, '_>,
    query: &mut Query,
    before: Vec<JoinTree>,
    (right, on): (JoinTree, Option<Expr>),
    is_outer: bool,
) -> Result<()> {
    if query.command != Command::Select {
        return Err(misplaced());
    }
    let (own, others) = (relations_of(&before), right.relations().0);
    let is_early = |it: &Expr| {
        let mut is_other = |it: &Expr| matches!(it.kind, ExprKind::Column { relation, .. } if !own.contains(&relation));
        !has_call(it) && !it.any(&mut is_other)
    };
    let (early, late) = Expr::split_all(query.filter.take()).into_iter().partition(is_early);
    query.filter = Expr::all(late);
    let mut outputs = Inputs::new(emitter);
    outputs.take_columns(query, &(&own | &others));
    let of_right = |it: &Expr| match it.kind {
        ExprKind::Column { relation, attnum } if others.contains(&relation) => {
            Some(((relation, attnum), it.clone()))
        }
        _ => None,
    };
    let (names, mut columns): (Vec<_>, Vec<Expr>) =
        outputs.values.iter().filter_map(of_right).unzip();
    columns.extend(columns.is_empty().then(rows::placeholder));
    let types: Vec<TypeId> = columns.iter().map(|it| it.ty).collect();
    let matches = Query { filter: on, ..select(vec![right], columns) };
    // The columns of the left side that the right side or the result reads.
    let reader = Query {
        with: vec![Common { number: 0, query: matches.clone(), recursion: None }],
        ..select(Vec::new(), outputs.exprs())
    };
    let read = Nested::of(reader).outer;
    let locks = std::mem::take(&mut query.locks);
    let left = Query {
        filter: Expr::all(early),
        locks,
        ..select(before, read.iter().map(|it| it.value.clone()).collect())
    };
    let into = emitter.buffer();
    rows::for_each_row(emitter, left, &mut |emitter, values| {
        let mut row: crate::simplify::Values = read
            .iter()
            .map(|it| (it.relation, it.attnum))
            .zip(evaluate(emitter, values)?)
            .collect();
        let (mut matches, buffer) = (matches.clone(), emitter.buffer());
        replace_in(&mut matches, &row);
        rows::emit(emitter, matches, buffer)?;
        if is_outer {
            emitter.push(Op::Pad { buffer, width: types.len() });
        }
        emitter.for_each(buffer, &types, &mut |emitter, values| {
            row.extend(names.iter().copied().zip(values));
            let mut joined = outputs.exprs();
            for it in &mut joined {
                replace(it, &row);
            }
            rows::output(emitter, joined, into)
        })
    })?;
    query.from.insert(0, outputs.packed(emitter, into)?);
    Ok(())
}
