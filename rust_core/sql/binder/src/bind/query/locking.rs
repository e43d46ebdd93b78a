//! Locking clauses such as FOR UPDATE: resolves the tables whose rows a SELECT locks.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, LockClauseStrength, LockWaitPolicy};
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{JoinKind, JoinTree, LockStrength, Query, RowLock, Rows, WaitPolicy};
use phantom_parser::words;
use phantom_statement::needs::PrivilegeFacts;

use crate::bind::{Binder, node_of};

/// The lock strength and wait policy of one clause.
#[derive(Clone, Copy)]
struct LockRequest {
    strength: LockStrength,
    wait_policy: WaitPolicy,
}

impl LockRequest {
    fn of(clause: &protobuf::LockingClause) -> Self {
        let strength = match clause.strength() {
            LockClauseStrength::LcsForkeyshare => LockStrength::KeyShare,
            LockClauseStrength::LcsForshare => LockStrength::Share,
            LockClauseStrength::LcsFornokeyupdate => LockStrength::NoKeyUpdate,
            _ => LockStrength::Update,
        };
        let taken = match clause.wait_policy() {
            LockWaitPolicy::LockWaitSkip => WaitPolicy::Skip,
            LockWaitPolicy::LockWaitError => WaitPolicy::Fail,
            _ => WaitPolicy::Wait,
        };
        Self { strength, wait_policy: taken }
    }

    fn refused(self, why: &str) -> Error {
        Error::new(sqlstate::FEATURE_NOT_SUPPORTED, format!("{} {why}", self.strength))
    }
}

impl Binder<'_> {
    /// Records the row locks of a SELECT's locking clauses.
    ///
    /// # Errors
    /// `0A000` if result rows do not correspond to table rows, `42P01` for a name that is not in
    /// FROM.
    pub(super) fn locking_clauses(
        &mut self,
        clauses: &[protobuf::Node],
        query: &mut Query,
    ) -> Result<()> {
        for node in clauses {
            let Some(Node::LockingClause(clause)) = node_of(Some(node)) else {
                return Err(Error::unsupported(words::of(node_of(Some(node)))));
            };
            let request = LockRequest::of(clause);
            check_rows(query, request)?;
            if clause.locked_rels.is_empty() {
                lock_all(&mut query.from, &mut query.locks, request, &mut self.seen)?;
            }
            for named in &clause.locked_rels {
                let Some(Node::RangeVar(range)) = node_of(Some(named)) else {
                    return Err(Error::unsupported(words::of(node_of(Some(named)))));
                };
                self.lock_named(range, query, request)?;
            }
        }
        Ok(())
    }

    fn lock_named(
        &mut self,
        range: &protobuf::RangeVar,
        query: &mut Query,
        request: LockRequest,
    ) -> Result<()> {
        let (strength, name) = (request.strength, &range.relname);
        if !range.schemaname.is_empty() || !range.catalogname.is_empty() {
            let message = format!("{strength} must specify unqualified relation names");
            return Err(self.error(sqlstate::SYNTAX_ERROR, range.location, message));
        }

        // Lock each FROM item that has this name.
        let mut is_found = false;
        let Query { from, locks, .. } = query;
        each_item(from, &mut |item, may_lack| {
            let relation = match item {
                JoinTree::Relation(relation) => *relation,
                JoinTree::Derived(derived) => derived.relation,
                JoinTree::Join { .. } => return Ok(()),
            };
            if self.range_table.entries.get(&relation).is_none_or(|entry| entry.name != *name) {
                return Ok(());
            }
            is_found = true;
            let is_cte =
                matches!(item, JoinTree::Derived(entry) if matches!(entry.rows, Rows::Cte(_)));
            if is_cte {
                let error = request.refused("cannot be applied to a WITH query");
                return Err(self.context.located(range.location, error));
            }
            lock((item, may_lack), locks, request, &mut self.seen)
        })?;

        if is_found {
            return Ok(());
        }
        let message = format!("relation \"{name}\" in {strength} clause not found in FROM clause");
        Err(self.error(sqlstate::UNDEFINED_TABLE, range.location, message))
    }
}

/// Refuses locking clauses on a query whose rows do not come from tables.
///
/// # Errors
/// `0A000`.
pub(super) fn refuse_locking(clauses: &[protobuf::Node], why: &str) -> Result<()> {
    match clauses.first().and_then(|node| node_of(Some(node))) {
        Some(Node::LockingClause(clause)) => Err(LockRequest::of(clause).refused(why)),
        _ => Ok(()),
    }
}

fn lock_all(
    from: &mut [JoinTree],
    locks: &mut Vec<RowLock>,
    request: LockRequest,
    seen: &mut PrivilegeFacts,
) -> Result<()> {
    each_item(from, &mut |item, may_lack| lock((item, may_lack), locks, request, seen))
}

/// Locks the rows of an item of FROM; of a subquery, those of all its tables.
fn lock(
    (item, may_lack): (&mut JoinTree, bool),
    locks: &mut Vec<RowLock>,
    request: LockRequest,
    seen: &mut PrivilegeFacts,
) -> Result<()> {
    let nullable_side_error =
        || request.refused("cannot be applied to the nullable side of an outer join");
    match item {
        JoinTree::Join { .. } => Ok(()),
        JoinTree::Relation(_) if may_lack => Err(nullable_side_error()),
        JoinTree::Relation(relation) => {
            let LockRequest { strength, wait_policy: taken } = request;
            match locks.iter_mut().find(|lock| lock.relation == *relation) {
                Some(lock) => {
                    lock.strength = lock.strength.max(strength);
                    lock.wait_policy = lock.wait_policy.max(taken);
                }
                None => locks.push(RowLock { relation: *relation, strength, wait_policy: taken }),
            }
            Ok(())
        }
        JoinTree::Derived(derived) => match &mut derived.rows {
            Rows::Query(_) if may_lack => Err(nullable_side_error()),
            Rows::Query(nested) => {
                check_rows(&nested.query, request)?;
                seen.lock_view(derived.relation);
                let Query { from, locks: subquery_locks, limit, offset, .. } = &mut nested.query;
                // The outer query takes the locks, so that only the rows it returns are locked. A subquery
                // with LIMIT or OFFSET takes them itself, because SKIP LOCKED decides which rows it counts.
                // A subquery with its own locks does too, so that the stricter wait policy applies.
                let locks_inside =
                    limit.is_some() || offset.is_some() || !subquery_locks.is_empty();
                lock_all(from, if locks_inside { subquery_locks } else { locks }, request, seen)
            }
            Rows::Set { .. } => Err(request.refused("is not allowed with UNION/INTERSECT/EXCEPT")),
            Rows::Values(_) | Rows::Cte(_) | Rows::Gathered(_) | Rows::Calls { .. } => Ok(()),
        },
    }
}

/// Visits each FROM item, with whether it is on the nullable side of an outer join.
fn each_item(
    from: &mut [JoinTree],
    visit: &mut dyn FnMut(&mut JoinTree, bool) -> Result<()>,
) -> Result<()> {
    let mut pending: Vec<(&mut JoinTree, bool)> =
        from.iter_mut().map(|item| (item, false)).collect();
    pending.reverse();
    while let Some((tree, may_lack)) = pending.pop() {
        if let JoinTree::Join { kind, left, right, .. } = tree {
            let is_full = *kind == JoinKind::Full;
            pending.push((right, may_lack || *kind != JoinKind::Inner));
            pending.push((left, may_lack || is_full));
        } else {
            visit(tree, may_lack)?;
        }
    }
    Ok(())
}

/// Refuses a query whose rows combine several table rows.
fn check_rows(query: &Query, request: LockRequest) -> Result<()> {
    let clause = match &query.grouping {
        _ if query.distinct => "DISTINCT clause",
        None if !query.windows.is_empty() => "window functions",
        None => return Ok(()),
        Some(grouping) if !grouping.keys.is_empty() => "GROUP BY clause",
        Some(grouping) if grouping.having.is_some() => "HAVING clause",
        Some(_) => "aggregate functions",
    };
    Err(request.refused(&format!("is not allowed with {clause}")))
}
