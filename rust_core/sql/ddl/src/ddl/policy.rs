//! CREATE, ALTER, DROP and COMMENT ON POLICY.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ObjectType, RoleSpecType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::stored::constants::{keyword, with_keywords};
use phantom_binder::bind::stored::defaults::text_of;
use phantom_binder::bind::{Binder, node_of, objects, statement_of, stored};
use phantom_catalog::system::numbers::POLICIES;
use phantom_catalog::{Comment, Formula, PUBLIC_ROLE, Policy, PolicyCondition, Table};
use phantom_ir::bound::{Expr, ExprKind, shown};
use phantom_statement::Body;
use phantom_statement::schema::{Action, AlterTable, PolicyAction, SchemaChange};

use super::inherit::name_of;
use super::trigger;
use super::trigger::trigger_name;

/// The clauses that CREATE and ALTER share: the table, TO, USING and WITH CHECK.
type Clauses<'n> =
    (Option<&'n protobuf::RangeVar>, &'n [protobuf::Node], [Option<&'n protobuf::Node>; 2]);

fn existing_policy(table: &Table, name: &str) -> Result<Policy> {
    table.security.policies.iter().find(|policy| policy.name == name).cloned().ok_or_else(|| {
        Error::new(
            sqlstate::UNDEFINED_OBJECT,
            format!("policy \"{name}\" for table \"{}\" does not exist", table.name),
        )
    })
}

/// Binds a statement if it is about a policy.
pub(crate) fn policy_statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    let (table, action) = match node {
        Node::CreatePolicyStmt(create) => {
            let table = trigger::target_relation(binder.resolver(), create.table.as_ref())?;
            let command = Policy::COMMANDS
                .iter()
                .find(|(_, word)| word.eq_ignore_ascii_case(&create.cmd_name));
            let (name, command) = (
                create.policy_name.clone(),
                command.expect("a policy's command is known").0.to_owned(),
            );
            let policy =
                Policy { name, command, is_permissive: create.permissive, ..Policy::default() };
            let clauses = (
                create.table.as_ref(),
                &*create.roles,
                [create.qual.as_deref(), create.with_check.as_deref()],
            );
            let policy = bound_policy(binder, policy, &table, clauses)?;
            (table, Action::Policy(PolicyAction::Create(policy)))
        }
        Node::AlterPolicyStmt(alter) => {
            let table = trigger::target_relation(binder.resolver(), alter.table.as_ref())?;
            let clauses = (
                alter.table.as_ref(),
                &*alter.roles,
                [alter.qual.as_deref(), alter.with_check.as_deref()],
            );
            let existing = existing_policy(&table, &alter.policy_name)?;
            let policy = bound_policy(binder, existing, &table, clauses)?;
            (table, Action::Policy(PolicyAction::Alter(policy)))
        }
        Node::RenameStmt(rename) if rename.rename_type() == ObjectType::ObjectPolicy => {
            let table = trigger::target_relation(binder.resolver(), rename.relation.as_ref())?;
            let policy = Policy {
                name: rename.newname.clone(),
                ..existing_policy(&table, &rename.subname)?
            };
            if rename.newname == rename.subname {
                let message = format!(
                    "policy \"{}\" for table \"{}\" already exists",
                    rename.newname, table.name
                );
                return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
            }
            (table, Action::Policy(PolicyAction::Alter(Box::new(policy))))
        }
        Node::CommentStmt(comment) if comment.objtype() == ObjectType::ObjectPolicy => {
            let (words, name) = trigger_name(comment.object.as_deref());
            let table = objects::existing_relation(binder.resolver(), &words)?;
            let oid = existing_policy(&table, name)?.oid;
            let text = comment.comment.clone();
            (table, Action::Comment(Comment { class: POLICIES, oid, column: 0, text }))
        }
        Node::DropStmt(removal) if removal.remove_type() == ObjectType::ObjectPolicy => {
            let (mut words, name) = trigger_name(removal.objects.first());
            let table = words.pop().unwrap_or_default();
            let table = binder.resolver().qualified_name(words.pop().unwrap_or_default(), table);
            let bound = binder.context.catalog.table(&table.0, &table.1).cloned();
            let action = Action::Policy(PolicyAction::Drop(name.to_owned(), removal.missing_ok));
            let alter = AlterTable {
                if_exists: removal.missing_ok,
                ..AlterTable::only(vec![table], bound, action)
            };
            return Ok(Some(Body::Schema(SchemaChange::AlterTable(alter))));
        }
        _ => return Ok(None),
    };
    binder.dependencies.is_single_use = true;
    let names = vec![(table.schema.clone(), table.name.clone())];
    Ok(Some(Body::Schema(SchemaChange::AlterTable(AlterTable::only(names, Some(table), action)))))
}

/// A policy with the clauses that are given.
fn bound_policy(
    binder: &mut Binder<'_>,
    mut policy: Policy,
    table: &Arc<Table>,
    (range, roles, [using, check]): Clauses<'_>,
) -> Result<Box<Policy>> {
    let refusal = match (&*policy.command, using, check) {
        (Policy::INSERT, Some(_), _) => "only WITH CHECK expression allowed for INSERT",
        (Policy::SELECT | Policy::DELETE, _, Some(_)) if policy.oid == 0 => {
            "WITH CHECK cannot be applied to SELECT or DELETE"
        }
        (Policy::SELECT | Policy::DELETE, _, Some(_)) => {
            "only USING expression allowed for SELECT, DELETE"
        }
        _ => "",
    };
    if !refusal.is_empty() {
        return Err(Error::new(sqlstate::SYNTAX_ERROR, refusal));
    }
    if table.kind() != "table" {
        return Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            format!("\"{}\" is not a table", table.name),
        ));
    }
    policy.roles.retain(|_| roles.is_empty());
    for role in roles {
        let Some(Node::RoleSpec(role)) = node_of(Some(role)) else { continue };
        if role.roletype() == RoleSpecType::RolespecPublic {
            policy.roles = vec![PUBLIC_ROLE];
            break;
        }
        policy.roles.push(objects::existing_role(binder, role)?.oid);
    }
    binder.add_relation(table)?;
    binder.level.scope = binder.table_scope(table, range.expect("the grammar gives a table"))?.1;
    for (stored, node) in [(&mut policy.using, using), (&mut policy.check, check)] {
        if let Some(node) = node_of(node) {
            *stored = Some(
                policy_condition(binder, table, node).map_err(|error| error.with_position(0))?,
            );
        }
    }
    Ok(Box::new(policy))
}

fn policy_condition(
    binder: &mut Binder<'_>,
    table: &Table,
    node: &Node,
) -> Result<PolicyCondition> {
    let bound =
        with_keywords(binder, |binder| binder.condition(node, "POLICY", "policy expressions"))?;
    if binder.has_parameters() {
        return Err(Error::unsupported("a parameter in a policy"));
    }
    let names = |expr: &Expr| match expr.kind {
        ExprKind::Column { attnum, .. } => format!("${attnum}"),
        _ => keyword(expr),
    };
    let formula =
        Formula { text: shown(&bound, false, &names), shown: shown(&bound, true, &names) };
    let reread = stored::parsed(&formula.text(table, false)).and_then(|node| {
        with_keywords(binder, |binder| binder.condition(&node, "POLICY", "policy expressions"))
    });
    let is_exact = reread.is_ok() && !bound.has_subquery() && !binder.dependencies.asks_session;
    let text = format!("SELECT FROM {} WHERE {}", name_of(table), text_of(node)?);
    let (query, _) = super::view::stored_query(
        &mut Binder::new(&text, &[], *binder.context)?,
        &statement_of(&text)?,
    )?;
    Ok(PolicyCondition { query, shown: is_exact.then_some(formula) })
}
