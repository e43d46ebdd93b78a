//! The limit on the nesting depth of a bound query.
//!
//! Binding, encoding, decoding, compiling, evaluating, cloning and dropping a query all recurse,
//! and a stack overflow ends the node. The limit on the text (in `phantom_ddl`) suits only the parse
//! pool's large stacks. Other threads see at most `DEPTH_MAX` levels, enforced here for local
//! queries and in `codec` for those from peers.
//!
//! Long hand-written expressions stay shallow. AND, OR and IN are lists, and a left-nested chain
//! such as `a + b + c ..` becomes a list of steps (`ExprKind::Steps`) beyond `CHAIN_MIN`. Shorter
//! chains stay trees. AND and comparisons end a chain, so that planners can find them.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::TypeId;

use super::{Expr, ExprKind, JoinTree, Query, Rows};

/// The maximum depth of a query that leaves the parse pool. One level takes up to 1 KiB of stack in
/// a lightly optimised build, and a node's main thread usually has 8 MiB.
pub const DEPTH_MAX: usize = 1_000;

/// The stack size of a thread that walks bound queries. It is many times what `DEPTH_MAX` needs,
/// because join operators nest too.
pub const STACK_BYTES: usize = 16 << 20;

/// The longest chain that stays a tree.
const CHAIN_MIN: usize = 32;

/// The number of levels that a subquery counts as. Walking one takes several nested calls, and so
/// do its operators.
pub(crate) const QUERY_LEVELS: usize = 10;

/// Flattens long operator chains, and rejects a query that is still too deep. Its own recursion
/// obeys the same limit.
///
/// # Errors
/// `54001` past `DEPTH_MAX`.
pub fn bound(query: &mut Query) -> Result<()> {
    within(query, 0)
}

/// Like `bound`, for a single expression.
///
/// # Errors
/// As `bound`.
pub fn bound_alone(expr: &mut Expr) -> Result<()> {
    flatten(expr, 1, CHAIN_MIN)
}

fn within(query: &mut Query, depth: usize) -> Result<()> {
    check(depth)?;
    for tree in &mut query.from {
        join(tree, depth)?;
    }
    let mut result = Ok(());
    query.for_each_expr_mut(&mut |expr| {
        if result.is_ok() {
            result = flatten(expr, depth + 1, CHAIN_MIN);
        }
    });
    query.for_each_part_mut(&mut |part| {
        if result.is_ok() {
            result = within(part, depth + 1 + QUERY_LEVELS);
        }
    });
    result
}

/// Joins nest as deep as their conditions.
fn join(tree: &mut JoinTree, above: usize) -> Result<()> {
    let depth = above + 1;
    check(depth)?;
    match tree {
        JoinTree::Relation(_) => Ok(()),
        JoinTree::Derived(derived) => match &mut derived.rows {
            Rows::Query(nested) => within(&mut nested.query, depth + QUERY_LEVELS),
            _ => Ok(()),
        },
        JoinTree::Join { left, right, on, .. } => {
            join(left, depth)?;
            join(right, depth)?;
            on.iter_mut().try_for_each(|on| flatten(on, depth + 1, CHAIN_MIN))
        }
    }
}

fn check(depth: usize) -> Result<()> {
    if depth <= DEPTH_MAX {
        return Ok(());
    }
    Err(too_complex("The statement nests", DEPTH_MAX))
}

/// Flattens each chain of more than `chain_min` operators in an expression that is at `depth`.
pub fn flatten(expr: &mut Expr, depth: usize, chain_min: usize) -> Result<()> {
    check(depth)?;
    let mut length = 0;
    let mut end = &*expr;
    while let Some(of) = chained(end) {
        (length, end) = (length + 1, of);
    }
    if length > chain_min {
        take_apart(expr);
    }
    let mut result = match &mut expr.kind {
        ExprKind::Subquery(subquery) => within(&mut subquery.nested.query, depth + QUERY_LEVELS),
        _ => Ok(()),
    };
    expr.for_each_operand_mut(&mut |operand| {
        if result.is_ok() {
            result = flatten(operand, depth + 1, chain_min);
        }
    });
    result
}

/// Converts an operator chain into `ExprKind::Steps`.
fn take_apart(expr: &mut Expr) {
    let (ty, typmod) = (expr.ty, expr.typmod);
    let previous = |ty, typmod| Expr { kind: ExprKind::Previous, ty, typmod };
    let mut rest = std::mem::replace(expr, previous(ty, typmod));
    let mut steps = Vec::new();
    while let Some(of) = chained_mut(&mut rest) {
        let stand_in = previous(of.ty, of.typmod);
        let below = std::mem::replace(of, stand_in);
        steps.push(std::mem::replace(&mut rest, below));
    }
    steps.push(rest);
    steps.reverse();
    expr.kind = ExprKind::Steps(steps);
}

/// The operand through which an expression continues a chain, if it does.
fn chained(expr: &Expr) -> Option<&Expr> {
    let of = match &expr.kind {
        ExprKind::Call(..super::FIRST_SESSION_CALL, of) if expr.ty != TypeId::BOOL => of.first()?,
        ExprKind::CastByText(of)
        | ExprKind::Relabel(of)
        | ExprKind::Not(of)
        | ExprKind::Is(_, of) => of,
        _ => return None,
    };
    (of.kind != ExprKind::Previous).then_some(of)
}

fn chained_mut(expr: &mut Expr) -> Option<&mut Expr> {
    chained(expr)?;
    match &mut expr.kind {
        ExprKind::Call(_, of) => of.first_mut(),
        ExprKind::CastByText(of)
        | ExprKind::Relabel(of)
        | ExprKind::Not(of)
        | ExprKind::Is(_, of) => Some(of),
        _ => None,
    }
}

/// The error for nesting deeper than `levels`.
pub fn too_complex(what: &str, levels: usize) -> Error {
    Error::new(sqlstate::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
        .with_detail(format!("{what} deeper than {levels} levels."))
        .with_hint("Split the statement, or replace the nesting with a list (AND, OR, IN, VALUES).")
}
