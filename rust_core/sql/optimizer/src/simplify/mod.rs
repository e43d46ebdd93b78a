//! Flattens bound queries without changing their results. A subquery that becomes a join does not
//! run once per row, and its conditions reach the scans.
//!
//! - `unread`: columns that nothing reads are not computed.
//! - `pull_up`: a subquery of FROM that only filters and computes becomes part of the query around it.
//! - `text_queries`: a `tsquery` that is computed in FROM moves into the conditions that read it.
//! - `factor`: conditions that all arms of an OR share move out of it.
//! - `semi_join`: EXISTS and IN conditions of WHERE become semi joins, and NOT EXISTS becomes an
//!   anti join.
//! - `push_down`: conditions move into subqueries of FROM that lock rows, and into LATERAL items of outer joins.
//! - `with_queries`: a WITH query that is referenced once, in FROM, is inlined, unless it has effects.
//! - Last, `spread` repeats constants along equalities, and `narrow` moves conditions and limits into
//!   the remaining subqueries of FROM.
//!
//! `fold` computes constants, and runs before these.
//!
//! Relations have one number in the whole statement, so parts move without being renamed.

mod equal_values;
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
mod with_queries;

use phantom_base::Result;
use phantom_ir::bound::Query;

pub use limits::{overuses_sequence, rows_needed};
pub use narrow::narrow;
pub use parts::{Values, outer_values, replace, replace_in};
pub use unread::drop_unread_columns;
pub use with_queries::{references, remove_unreferenced};

use with_queries::Inlining;

/// Simplifies a query and its subqueries.
///
/// # Errors
/// `54001` if inlining would make it too large.
pub fn simplify(query: &mut Query) -> Result<()> {
    // Folding may have removed the last reader of a column.
    drop_unread_columns(query);
    let mut inlining = Inlining::of(query);
    flatten(query, &mut inlining)?;
    merged::compute_in_actions(query);
    narrow(query);
    Ok(())
}

fn flatten(query: &mut Query, inlining: &mut Inlining) -> Result<()> {
    inlining.inline(query)?;
    push_down::into_locking_subqueries(query);
    let mut flattened = Ok(());
    query.for_each_query_mut(&mut |inside| {
        if flattened.is_ok() {
            flattened = flatten(inside, inlining);
        }
    });
    flattened?;
    pull_up::pull_up(query);
    text_queries::copy_into_conditions(query);
    factor::factor(query);
    push_down::into_lateral_items(query);
    semi_join::semi_join(query);
    Ok(())
}
