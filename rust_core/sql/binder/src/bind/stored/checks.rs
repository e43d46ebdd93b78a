//! The CHECK constraints of a table, bound from their stored text.

use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Result, sqlstate};
use phantom_catalog::{Check, Table};
use phantom_functions::catalog::DOMAIN_TEST;
use phantom_ir::bound::{Checked, Command, Expr, ExprKind, Query, Test};
use phantom_statement::needs::PrivilegeFacts;
use phantom_statement::schema::StepKind;
use phantom_types::{Right, TypeId, stored_calls};

use super::{domain_rules, row_scope};
use crate::bind::routines::index_domains::{conflict_checks, key_checks};
use crate::bind::stored::constants::bind_stored;
use crate::bind::{BindContext, Binder};

pub(crate) const WHERE: &str = "check constraints";

/// Binds the condition of a CHECK over a row of its table.
pub fn check_condition(binder: &mut Binder<'_>, table: &Arc<Table>, node: &Node) -> Result<Expr> {
    row_scope::over_table(binder, table, |binder| {
        let bound = binder.condition(node, "CHECK", WHERE)?;
        binder.collations().assign_each([&mut bound.clone()])?;
        Ok(bound)
    })
}

/// Binds the stored condition of a table's constraint.
pub fn bound_check(binder: &mut Binder<'_>, table: &Arc<Table>, check: &Check) -> Result<Expr> {
    bind_stored(binder, &check.text(table, false), |binder, node| {
        check_condition(binder, table, node)
    })
}

/// Binds a table's CHECK constraints, in the order in which PostgreSQL evaluates them.
pub(crate) fn checks_of(binder: &mut Binder<'_>, table: &Arc<Table>) -> Result<Vec<Checked>> {
    if binder.context.step_kind() == Some(StepKind::Copy) {
        return Ok(Vec::new());
    }
    let mut checks: Vec<&Check> = table.checks.iter().collect();
    checks.sort_by(|one, other| one.name.cmp(&other.name));
    let mut conditions = domain_rules::domain_checks(binder, table)?;
    for check in checks {
        let condition = bound_check(binder, table, check)?;
        conditions.push(Checked { name: check.name.clone(), condition });
    }
    conditions.extend(key_checks(binder, table)?);
    if !conditions.is_empty() {
        let exprs = conditions.iter_mut().map(|check| &mut check.condition);
        row_scope::over_table(binder, table, |binder| binder.collations().assign_each(exprs))?;
    }
    conditions.extend(
        binder.partition_bound(table)?.map(|condition| Checked { name: String::new(), condition }),
    );
    Ok(conditions)
}

/// Like `checks_of`, for a table that the current role writes. If the role may not execute a routine that they call,
/// the first row fails.
pub(crate) fn checks_for_role(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    command: &Command,
) -> Result<Vec<Checked>> {
    let mut checks = checks_of(binder, table)?;
    checks.extend(conflict_checks(binder, table, command)?);
    let catalog = binder.context.catalog;
    let role = catalog.role(binder.context.role).filter(|_| binder.context.step_kind().is_none());
    let Some(role) = role else { return Ok(checks) };

    let calls = table.checks.iter().flat_map(|check| stored_calls(&check.condition));
    for routine in calls.filter_map(|(_, oid)| catalog.routine(oid)) {
        binder.dependencies.follows_catalog = true;
        let execute = Right::Execute as u16;
        if catalog.rights_of(role.oid, &routine.granted_access(), execute) & execute == 0 {
            let message = format!("permission denied for function {}", routine.name);
            let failure =
                Expr::null(TypeId::BOOL).or_fail(sqlstate::INSUFFICIENT_PRIVILEGE, &message, None);
            // Without the test, it would count as the check of a policy.
            let condition = failure.is(Test::True);
            checks.insert(0, Checked { name: routine.name.clone(), condition });
            break;
        }
    }
    Ok(checks)
}

fn require_calls(seen: &mut PrivilegeFacts, checks: &[Check]) {
    seen.routines
        .extend(checks.iter().flat_map(|check| stored_calls(&check.condition)).map(|(_, oid)| oid));
}

/// Requires EXECUTE on the routines that the constraints of a domain call, and those of the domains under it.
pub(super) fn require_calls_of_domain(
    context: &BindContext<'_>,
    seen: &mut PrivilegeFacts,
    oid: u32,
) {
    let catalog = context.catalog;
    let named = |oid: u32| catalog.user_type_by_oid(TypeId(oid).user_type()?.0);
    for domain in std::iter::successors(named(oid), |user_type| named(user_type.base()?.domain?)) {
        require_calls(seen, &domain.checks);
    }
}

/// Requires EXECUTE on the routines that the domains of a write's assigned columns call. `unconverted` lists
/// the columns whose values already have the column's domain type.
pub(crate) fn require_calls_of_write(
    context: &BindContext<'_>,
    seen: &mut PrivilegeFacts,
    table: &Table,
    command: &Command,
    unconverted: &[u16],
) {
    if context.step_kind().is_some() {
        return;
    }
    for (attnum, domain) in
        (1..).zip(&table.columns).filter_map(|(attnum, column)| Some((attnum, column.domain?)))
    {
        let is_converted = |(at, _): &(u16, Expr)| *at == attnum && !unconverted.contains(at);
        if !matches!(command, Command::Update { assignments } if !assignments.iter().any(is_converted))
        {
            require_calls_of_domain(context, seen, domain);
        }
    }
}

/// Removes a write's checks of values that already have their column's domain. Such a value can violate it: an outer
/// join gives NULL, and a constraint can be NOT VALID.
pub(crate) fn trust_domain_values(
    binder: &Binder<'_>,
    table: &Table,
    write: &mut Query,
    unconverted: &[u16],
) {
    // A trigger can assign any column, and a schema change can give a column another domain.
    if !table.triggers.is_empty() && !table.is_view()
        || binder.context.step_kind().is_some_and(StepKind::covers_all_rows)
    {
        return;
    }

    let has_domain = |attnum: u16| {
        if table.column(attnum).is_none_or(|column| column.generated.is_some()) {
            return false;
        }
        match &write.command {
            Command::Update { assignments } => assignments.iter().all(|(at, _)| *at != attnum),
            Command::Insert(insert) if insert.update.is_none() => {
                // Routines do not check the fields of the rows that they return, nor polymorphic inputs.
                // A client's composite parameters are not checked either.
                unconverted.contains(&attnum)
                    && binder.dependencies.types.iter().all(|ty| !ty.ty().is_composite())
                    && !binder.routines.is_used
                    && !binder.routines.has_domain_variables()
            }
            _ => false,
        }
    };
    write.checks.retain(|check| {
        let ExprKind::Call(DOMAIN_TEST, arguments) = &check.condition.kind else { return true };
        !matches!(arguments[0].kind, ExprKind::Column { attnum, .. } if has_domain(attnum))
    });
}
