//! The clauses that PostgreSQL 18 has added to the constraints of tables.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ConstrType, Constraint};
use phantom_base::{Error, Result, sqlstate};

use phantom_binder::bind::{Binder, inner, strings_of};
use phantom_statement::schema::CreateTable;

/// Refuses those that are absent, in CREATE TABLE and ALTER TABLE.
pub(super) fn refuse_absent(binder: &Binder<'_>, node: &Node) -> Result<()> {
    let parts = match node {
        Node::CreateStmt(create) => &create.table_elts[..],
        Node::AlterTableStmt(alter) => &alter.cmds,
        Node::AlterTableCmd(command) => {
            command.def.as_deref().map_or(&[][..], std::slice::from_ref)
        }
        Node::AtalterConstraint(alter) if alter.alter_enforceability && !alter.is_enforced => {
            return Err(Error::unsupported("NOT ENFORCED"));
        }
        Node::Constraint(it) => {
            return absent_clause(it)
                .map_or(Ok(()), |what| Err(binder.unsupported(it.location, what)));
        }
        _ => return Ok(()),
    };
    parts.iter().filter_map(|it| inner(Some(it))).try_for_each(|it| refuse_absent(binder, it))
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
    let names = elements.iter().flat_map(|element| match inner(Some(element)) {
        Some(Node::Constraint(it)) if it.contype() == ConstrType::ConstrNotnull => {
            strings_of(&it.keys)
        }
        _ => Vec::new(),
    });
    for name in names {
        let Some(column) = table.columns.iter_mut().find(|it| it.name == name) else {
            let message =
                format!("column \"{name}\" of relation \"{}\" does not exist", table.name.1);
            return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message));
        };
        column.not_null = true;
    }
    Ok(())
}
