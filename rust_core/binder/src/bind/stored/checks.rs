//! The CHECK constraints of a table, bound from their stored text.

use pg_query::protobuf::node::Node;
use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_query::bound::{Checked, Expr};
use phantom_query::catalog::{Check, Table};

use super::{domain_rules, row_scope};
use crate::bind::Binder;
use crate::bind::stored::constants::bind_stored;
use crate::schema::StepKind;

pub(in crate::bind) const WHERE: &str = "check constraints";

/// Binds the condition of a CHECK over a row of its table.
pub fn check_condition(binder: &mut Binder<'_>, table: &Arc<Table>, node: &Node) -> Result<Expr> {
    row_scope::over_table(binder, table, |binder| {
        let bound = binder.condition(node, "CHECK", WHERE)?;
        binder.assign_each([&mut bound.clone()])?;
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
pub(in crate::bind) fn checks_of(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
) -> Result<Vec<Checked>> {
    if binder.step_kind() == Some(StepKind::Copy) {
        return Ok(Vec::new());
    }
    let mut checks: Vec<&Check> = table.checks.iter().collect();
    checks.sort_by(|one, other| one.name.cmp(&other.name));
    let mut conditions = domain_rules::domain_checks(binder, table)?;
    for check in checks {
        let condition = bound_check(binder, table, check)?;
        conditions.push(Checked { name: check.name.clone(), condition });
    }
    if !conditions.is_empty() {
        let exprs = conditions.iter_mut().map(|check| &mut check.condition);
        row_scope::over_table(binder, table, |binder| binder.assign_each(exprs))?;
    }
    conditions.extend(
        binder.partition_bound(table)?.map(|condition| Checked { name: String::new(), condition }),
    );
    Ok(conditions)
}
