//! Keeps a policy ahead of its query's conditions once a built-in function in it has become a call of the session.
//!
//! A scan cannot check such a policy, but would still check the other conditions. Their errors could reveal hidden rows.

use phantom_ir::bound::{Expr, ExprKind};

use crate::bind::rewrite::policies::reads;

/// The number of policies in a filter that have calls.
pub(super) fn count(filter: &Expr) -> usize {
    filter.conjuncts().iter().filter(|expr| expr.is_policy() && expr.has_call()).count()
}

/// Makes each condition that could reveal a row check the earlier policies with calls again.
pub(super) fn guard_conditions(filter: &mut Expr) {
    let mut conditions = Expr::split_all(Some(filter.clone()));
    conditions.sort_by_key(|condition| !condition.is_policy());
    let mut policies: Vec<Expr> = Vec::new();
    for condition in &mut conditions {
        let is_policy = condition.is_policy();
        let policy_with_call = (is_policy && condition.has_call()).then(|| condition.clone());

        // A policy's mark stays outermost.
        let guarded = match condition {
            Expr { kind: ExprKind::Call(_, operands), .. } if is_policy => &mut operands[0],
            other => other,
        };
        for policy in policies.iter().rev() {
            if !guarded.is_leakproof()
                && reads(guarded, |relation| reads(policy, |read| read == relation))
            {
                *guarded = guarded.clone().only_if(policy.clone());
            }
        }
        policies.extend(policy_with_call);
    }
    *filter = Expr::all(conditions).expect("the filter has a policy");
}
