//! The clauses that PostgreSQL 18 has added to the constraints of tables.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ConstrType, Constraint};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::{BindContext, node_of, strings_of};
use phantom_statement::schema::CreateTable;

/// Refuses the clauses that PhantomDB does not support, in CREATE TABLE and ALTER TABLE.
pub(super) fn refuse_absent(context: &BindContext<'_>, node: &Node) -> Result<()> {
    let parts = match node {
        Node::CreateStmt(create) => &create.table_elts[..],
        Node::AlterTableStmt(alter) => &alter.cmds,
        Node::AlterTableCmd(command) => {
            command.def.as_deref().map_or(&[][..], std::slice::from_ref)
        }
        Node::AtalterConstraint(alter) if alter.alter_enforceability && !alter.is_enforced => {
            return Err(Error::unsupported("NOT ENFORCED"));
        }
        Node::Constraint(constraint) => {
            return absent_clause(constraint)
                .map_or(Ok(()), |what| Err(context.unsupported(constraint.location, what)));
        }
        _ => return Ok(()),
    };
    parts
        .iter()
        .filter_map(|node| node_of(Some(node)))
        .try_for_each(|node| refuse_absent(context, node))
}

fn absent_clause(constraint: &Constraint) -> Option<&'static str> {
    match constraint.contype() {
        ConstrType::ConstrCheck | ConstrType::ConstrForeign if !constraint.is_enforced => {
            Some("NOT ENFORCED")
        }
        ConstrType::ConstrForeign if constraint.fk_with_period || constraint.pk_with_period => {
            Some("PERIOD in a foreign key")
        }
        ConstrType::ConstrNotnull if constraint.is_no_inherit => Some("NOT NULL with NO INHERIT"),
        _ => None,
    }
}

/// Applies each `NOT NULL column` among the elements of a new table. `pg_dump` writes it for inherited columns.
pub(super) fn set_not_null(table: &mut CreateTable, elements: &[protobuf::Node]) -> Result<()> {
    let names = elements.iter().flat_map(|element| match node_of(Some(element)) {
        Some(Node::Constraint(constraint)) if constraint.contype() == ConstrType::ConstrNotnull => {
            strings_of(&constraint.keys)
        }
        _ => Vec::new(),
    });
    for name in names {
        let Some(column) = table.columns.iter_mut().find(|column| column.name == name) else {
            let message =
                format!("column \"{name}\" of relation \"{}\" does not exist", table.name.1);
            return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message));
        };
        column.not_null = true;
    }
    Ok(())
}
