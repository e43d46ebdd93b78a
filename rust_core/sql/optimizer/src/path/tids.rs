//! Finds the rows that a condition on `ctid` names. A `ctid` holds its row's key.

use phantom_base::Set;
use phantom_functions::catalog::TID_OF_KEY;
use phantom_ir::bound::{Expr, ExprKind, ROW_KEY};
use phantom_types::codec::key::KEY_BYTES_MAX;
use phantom_types::{Datum, key_of_tid};

use super::{Access, Finder, Ranges};

/// The function of `=` over `tid`.
const EQUAL: u32 = 1292;

fn is_ctid(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Call(TID_OF_KEY, of) if matches!(of[..], [Expr { kind: ExprKind::Column { attnum: ROW_KEY, .. }, .. }, ..]))
}

/// The values or arrays to which a condition confines `ctid`, if they are the same for all rows.
pub(crate) fn named_tids(condition: &Expr) -> Option<&[Expr]> {
    let values = match &condition.kind {
        ExprKind::Call(EQUAL, sides) => match sides.as_slice() {
            [ctid, value] | [value, ctid] if is_ctid(ctid) => std::slice::from_ref(value),
            _ => return None,
        },
        ExprKind::In { needle, list, .. } if is_ctid(needle) => list,
        ExprKind::AnyOf { procedure: EQUAL, all: false, needle, array } if is_ctid(needle) => {
            std::slice::from_ref(&**array)
        }
        _ => return None,
    };
    values.iter().all(|value| !value.reads_columns()).then_some(values)
}

/// The look-ups for such a condition, which must still be checked. An arbitrary key stands for
/// those of subqueries.
pub(super) fn access(finder: &Finder<'_>) -> Option<Access> {
    let values = finder.conditions.iter().find_map(|condition| named_tids(condition))?;
    let mut keys = Set::new();
    let mut add = |tid: &Datum| {
        let key = key_of_tid(tid).filter(|key| (1..=KEY_BYTES_MAX).contains(&key.len()));
        keys.extend(key.map(<[u8]>::to_vec));
    };
    for value in values.iter().filter(|value| !value.has_subquery()) {
        match finder.estimator.compiler.constant(value)? {
            Datum::Array(all) => (0..all.len()).for_each(|at| add(&all.elements().datum(at))),
            tid => add(&tid),
        }
    }
    keys.extend(values.iter().any(Expr::has_subquery).then(|| vec![0]));
    Some(Access::only(Ranges::of_keys(finder.table, keys.into_iter().collect())))
}
