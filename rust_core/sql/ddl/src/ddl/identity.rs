//! ALTER COLUMN of an identity column: SET GENERATED, the options of its sequence, and DROP IDENTITY.

use pg_query::protobuf::node::Node;
use pg_query::{DeparseOptions, protobuf};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::{Binder, node_of};
use phantom_catalog::{ColumnDefault, Identity, Table};
use phantom_statement::schema::{Action, Step, TableName};

/// The sequence of an identity column.
pub(super) fn identity_sequence<'a>(
    binder: &Binder<'a>,
    table: &Table,
    column: &str,
) -> Option<&'a Arc<Table>> {
    match table.column(table.attnum(column)?)?.default {
        Some(ColumnDefault::Sequence(oid, how)) if how != Identity::Serial => {
            binder.context.catalog.table_by_oid(oid)
        }
        _ => None,
    }
}

/// SET GENERATED, RESTART and SET of a sequence option. The options become a step that alters the sequence.
/// `added` is the sequence's name if the same statement creates it.
pub(super) fn set_identity(
    binder: &Binder<'_>,
    command: &protobuf::AlterTableCmd,
    (schema, name): &TableName,
    added: Option<&String>,
    steps: &mut Vec<Step>,
) -> Result<Action> {
    let Some(Node::List(list)) = node_of(command.def.as_deref()) else {
        return Err(Error::internal("ALTER COLUMN has no options"));
    };

    // Separate GENERATED, which belongs to the column, from the sequence's options.
    let (mut identity, mut options) = (None, Vec::new());
    for item in &list.items {
        match node_of(Some(item)) {
            Some(Node::DefElem(option)) if option.defname == "generated" => {
                let always = Node::Integer(protobuf::Integer { ival: b'a'.into() });
                let is_always = node_of(option.arg.as_deref()) == Some(&always);
                if identity
                    .replace(if is_always { Identity::Always } else { Identity::ByDefault })
                    .is_some()
                {
                    return Err(Error::new(
                        sqlstate::SYNTAX_ERROR,
                        "conflicting or redundant options",
                    ));
                }
            }
            _ => options.push(item.clone()),
        }
    }

    // The sequence's options become an ALTER SEQUENCE statement.
    let table = binder.context.catalog.table(schema, name);
    let sequence = table.and_then(|table| identity_sequence(binder, table, &command.name));
    let sequence =
        added.map(|name| (schema, name)).or(sequence.map(|table| (&table.schema, &table.name)));
    if let Some((schema, name)) = sequence.filter(|_| !options.is_empty()) {
        let range = protobuf::RangeVar {
            schemaname: schema.clone(),
            relname: name.clone(),
            inh: true,
            ..protobuf::RangeVar::default()
        };
        let alter = protobuf::AlterSeqStmt { sequence: Some(range), options, ..Default::default() };
        let text = Node::AlterSeqStmt(alter).deparse(DeparseOptions::default());
        steps.push(Step::of(text.map_err(|error| {
            Error::internal(format!("cannot deparse ALTER SEQUENCE: {error}"))
        })?));
    }
    Ok(Action::SetIdentity(command.name.clone(), identity))
}
