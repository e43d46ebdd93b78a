//! Row security in bound queries: the marks on policies, and the conditions that may run before them.

use std::sync::LazyLock;

use phantom_base::{Set, SqlState};
use phantom_catalog::Event;
use phantom_functions::catalog;
use phantom_functions::catalog::{POLICY, REQUIRE};
use phantom_types::{Datum, TypeId};

use super::{Checked, Expr, ExprKind, Query};

/// Whether a function compares two scalars, and so never fails.
fn is_comparison(procedure: u32) -> bool {
    static ALL: LazyLock<Set<u32>> = LazyLock::new(|| {
        let all = ["=", "<>", "<", "<=", ">", ">="].into_iter().flat_map(catalog::operators_named);
        let is_safe = |left: TypeId, right: TypeId| {
            phantom_catalog::equality::same_keys(left, right)
                && (!right.is_pseudo() || right == TypeId::ANYENUM)
                && !right.is_row()
        };
        all.filter(|operator| operator.left.is_some_and(|left| is_safe(left, operator.right)))
            .map(|operator| operator.procedure)
            .collect()
    });
    ALL.contains(&procedure)
}

impl Expr {
    /// Whether it is the condition by which policies hide rows.
    pub fn is_policy(&self) -> bool {
        matches!(self.kind, ExprKind::Call(POLICY, _))
    }

    /// Whether it can neither fail nor have an effect in a way that depends on the values of columns.
    pub fn is_leakproof(&self) -> bool {
        !self.any(&mut |expr| match expr.kind {
            ExprKind::Call(oid, _)
            | ExprKind::Distinct(oid, ..)
            | ExprKind::NullIf(oid, ..)
            | ExprKind::In { equal: oid, .. }
            | ExprKind::AnyOf { procedure: oid, .. } => !is_comparison(oid) && expr.reads_columns(),
            ExprKind::Pure(..)
            | ExprKind::CastByText(_)
            | ExprKind::Subquery(_)
            | ExprKind::Steps(_)
            | ExprKind::Case { .. } => expr.reads_columns(),
            _ => false,
        })
    }

    /// A condition that fails with an error unless this one is true. It is evaluated for each value of `witness`.
    #[must_use]
    pub fn or_fail(self, code: SqlState, message: &str, witness: Option<Self>) -> Self {
        let texts = [&*String::from_utf8_lossy(&code.0), message]
            .map(|text| Self::constant(Datum::text(text), TypeId::TEXT));
        Self::call(REQUIRE, [self].into_iter().chain(texts).chain(witness).collect(), TypeId::BOOL)
    }
}

/// The names of the checks of policies that apply to only one kind of new row.
const EVENT_CHECKS: [(Event, &str); 2] =
    [(Event::Insert, "policy on insert"), (Event::Update, "policy on update")];

/// The name of the checks of views.
const CHECK_OPTION: &str = "check option";

impl Checked {
    /// A view's WITH CHECK OPTION, which applies to a row once it is written. It may have subqueries and calls.
    pub fn of_view(condition: Expr) -> Self {
        Self { name: CHECK_OPTION.to_owned(), condition }
    }

    /// Whether it comes from `of_view`.
    pub fn is_of_view(&self) -> bool {
        self.is_of_statement() && self.name == CHECK_OPTION
    }

    /// Whether the writer evaluates it, and not an operator before or after the writer.
    pub fn is_plain(&self) -> bool {
        self.event().is_none() && !self.is_of_view()
    }

    /// The check of a policy on inserted or on updated rows. Unlike other checks, it may have subqueries and calls.
    pub fn on_event(event: Event, condition: Expr) -> Self {
        let (_, name) =
            EVENT_CHECKS.into_iter().find(|(of, _)| *of == event).expect("the event writes a row");
        Self { name: name.to_owned(), condition }
    }

    /// The event of a check from `on_event`.
    pub fn event(&self) -> Option<Event> {
        let found =
            EVENT_CHECKS.into_iter().find(|(_, name)| self.is_of_statement() && *name == self.name);
        found.map(|(event, _)| event)
    }

    /// Whether the statement imposes it, for a policy or for MERGE. Such a check raises its own error.
    pub fn is_of_statement(&self) -> bool {
        matches!(self.condition.kind, ExprKind::Call(REQUIRE, _))
    }

    /// Whether it is the bound of a partition, which has no name.
    pub fn is_partition_bound(&self) -> bool {
        self.name.is_empty()
    }
}

impl Query {
    /// Whether one of its writes has a check from `Checked::on_event` or `Checked::of_view`.
    pub fn has_event_checks(&self) -> bool {
        self.writes().flat_map(|write| &write.checks).any(|check| !check.is_plain())
    }

    /// Whether only leakproof conditions may move into the query: if its view says so, or if its filter has a policy
    /// with a subquery or a volatile call, which a scan may not check first.
    pub fn is_security_barrier(&self) -> bool {
        self.is_barrier
            || self.filter.as_ref().is_some_and(|filter| {
                filter.any(&mut |expr| {
                    expr.is_policy() && (expr.has_subquery() || expr.may_be_volatile())
                })
            })
    }
}
