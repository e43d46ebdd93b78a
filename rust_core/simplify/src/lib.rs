//! Flattens bound queries without changing their results. A subquery that becomes a join does not
//! run once per row, and its conditions reach the scans.
//!
//! - `pull_up`: a subquery of FROM that only filters and computes becomes part of the query around it.
//! - `text_queries`: a `tsquery` that is computed in FROM moves into the conditions that read it.
//! - `factor`: conditions that all arms of an OR share move out of it.
//! - `semi_join`: EXISTS and IN conditions of WHERE become semi joins, and NOT EXISTS becomes an
//!   anti join.
//! - `push_down`: conditions move into subqueries of FROM that lock rows, and into LATERAL items of outer joins.
//! - A WITH query that is referenced once, in FROM, is inlined, unless it locks or writes rows.
//! - Last, `spread` repeats constants along equalities, and `narrow` moves conditions and limits into
//!   the remaining subqueries of FROM.
//!
//! `fold` computes constants, and runs before these.
//!
//! Relations have one number in the whole statement, so parts move without being renamed.

mod factor;
pub mod fold;
mod limits;
mod merged;
mod narrow;
mod parts;
mod pull_up;
mod push_down;
mod semi_join;
mod spread;
mod text_queries;
mod unread;

use phantom_query::bound::{JoinTree, Nested, Query, Rows};

pub use limits::{draws_ahead_of_a_limit, rows_needed};
pub use narrow::narrow;
pub use parts::{Values, handed, replace, replace_in};

/// Simplifies a query and its subqueries.
pub fn simplify(query: &mut Query) {
    flatten(query);
    merged::compute_in_actions(query);
    narrow(query);
    if query.pauses() {
        unread::drop_unread_calls(query);
    }
}

fn flatten(query: &mut Query) {
    place_common(query);
    push_down::into_locking_subqueries(query);
    query.for_each_query_mut(&mut flatten);
    pull_up::pull_up(query);
    text_queries::copy_into_conditions(query);
    factor::factor(query);
    push_down::into_lateral_items(query);
    semi_join::semi_join(query);
}

/// Removes the WITH queries that are never referenced, unless they write.
pub fn forget_unnamed(query: &mut Query) {
    for at in (0..query.with.len()).rev() {
        let common = query.with.remove(at);
        if common.query.is_write()
            || common.query.is_merge()
            || references(query, common.number) > 0
        {
            query.with.insert(at, common);
        }
    }
    query.for_each_query_mut(&mut forget_unnamed);
}

/// Inlines the WITH queries that are referenced exactly once, in FROM.
fn place_common(query: &mut Query) {
    for at in (0..query.with.len()).rev() {
        let common = query.with.remove(at);
        let is_movable = references(query, common.number) == 1
            && common.recursion.is_none()
            && !common.query.is_write()
            && !common.query.is_volatile()
            && !common.query.has_locks();
        let place = if is_movable { place_of(query, common.number) } else { None };
        match place {
            Some(rows) => *rows = Rows::Query(Box::new(Nested::of(common.query))),
            None => query.with.insert(at, common),
        }
    }
}

/// The number of references to a WITH query, at any depth.
pub fn references(query: &Query, number: u16) -> usize {
    let mut count = query.derived().filter(|derived| derived.rows == Rows::Common(number)).count();
    query.for_each_query(&mut |inside| count += references(inside, number));
    count
}

/// Finds the reference to a WITH query in the FROM of a query or of one of its WITH queries.
fn place_of(query: &mut Query, number: u16) -> Option<&mut Rows> {
    let of_common = query.with.iter_mut().flat_map(|common| &mut common.query.from);
    let mut pending: Vec<&mut JoinTree> = of_common.chain(&mut query.from).collect();
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Relation(_) => {}
            JoinTree::Join { left, right, .. } => pending.extend([left.as_mut(), right.as_mut()]),
            JoinTree::Derived(derived) => {
                if derived.rows == Rows::Common(number) {
                    return Some(&mut derived.rows);
                }
            }
        }
    }
    None
}
