//! Reads storage parameters and column hints from the statements that carry them. The control plane checks
//! their names and values (`phantomdb/control/catalog/parameters.py`).

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AlterTableCmd, AlterTableType};
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::{Hint, Table};

use super::table_options::is_own;
use crate::bind::{Binder, inner, strings_of};
use crate::schema::{Action, HintTarget};

fn word_of(value: Option<&protobuf::Node>) -> Option<String> {
    Some(match inner(value)? {
        Node::String(text) => text.sval.clone(),
        Node::Integer(number) => number.ival.to_string(),
        Node::Float(number) => number.fval.clone(),
        Node::Boolean(flag) => flag.boolval.to_string(),
        Node::TypeName(word) => strings_of(&word.names).join("."),
        _ => return None,
    })
}

/// The names and values in `WITH (..)` or `SET (..)` if it `has_values`, and else in `RESET (..)`. A name
/// begins with its namespace and a dot, if it has one.
pub(super) fn parameters<'a>(
    options: impl IntoIterator<Item = &'a protobuf::Node>,
    has_values: bool,
) -> Result<Vec<(String, String)>> {
    let mut all = Vec::new();
    for option in options {
        let Some(Node::DefElem(option)) = &option.node else { continue };
        if !has_values && option.arg.is_some() {
            let message = "RESET must not include values for parameters";
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
        if has_values && (option.defname.contains('.') || option.defname == Hint::UNLOGGED) {
            let message = format!("unrecognized parameter \"{}\"", option.defname);
            return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
        }
        let name = match option.defnamespace.as_str() {
            "" => option.defname.clone(),
            namespace => format!("{namespace}.{}", option.defname),
        };
        all.push((name, word_of(option.arg.as_deref()).unwrap_or_else(|| "true".to_owned())));
    }
    Ok(all)
}

/// Parameters as the hints of a table or an index.
pub(super) fn on(of: u32, parameters: Vec<(String, String)>) -> impl Iterator<Item = Hint> {
    parameters.into_iter().map(move |(name, value)| Hint { of, column: 0, name, value })
}

/// The storage parameters of a new table.
pub(super) fn of_new_table(options: &[protobuf::Node]) -> Result<Vec<Hint>> {
    Ok(on(Hint::TABLE, parameters(options.iter().filter(|it| !is_own(it)), true)?).collect())
}

/// Adds the hint of CREATE UNLOGGED TABLE, if the new table's name has that word.
pub(super) fn with_persistence(mut hints: Vec<Hint>, range: &protobuf::RangeVar) -> Vec<Hint> {
    if range.relpersistence == "u" {
        hints.extend(on(Hint::TABLE, vec![(Hint::UNLOGGED.to_owned(), String::new())]));
    }
    hints
}

/// Binds SET LOGGED or SET UNLOGGED, which change only tables that store rows.
pub(super) fn persistence(binder: &Binder<'_>, table: &Table, is_unlogged: bool) -> Vec<Action> {
    let catalog = binder.context.catalog;
    let stores_rows = catalog
        .table(&table.schema, &table.name)
        .is_some_and(|it| it.view.is_none() && it.sequence.is_none() && it.partitioning.is_none());
    let hint = Action::SetHint(
        HintTarget::Table,
        Hint::UNLOGGED.to_owned(),
        is_unlogged.then(String::new),
    );
    stores_rows.then_some(hint).into_iter().collect()
}

/// The action of `SET (..)` if it `has_values`, and of `RESET (..)` otherwise; none without options.
pub(super) fn actions<'a>(
    on: HintTarget,
    options: impl IntoIterator<Item = &'a protobuf::Node>,
    has_values: bool,
) -> Result<Vec<Action>> {
    let parameters = parameters(options, has_values)?;
    if parameters.is_empty() {
        return Ok(Vec::new());
    }
    Ok(vec![Action::SetParameters { on, parameters, resets: !has_values }])
}

/// SET STATISTICS, SET STORAGE or SET COMPRESSION of a column.
pub(super) fn of_column(binder: &Binder<'_>, command: &AlterTableCmd, table: &Table) -> Action {
    let ty = table.attnum(&command.name).and_then(|attnum| table.column(attnum)).map(|it| it.ty);
    Action::SetColumnHint {
        column: command.name.clone(),
        name: match command.subtype() {
            AlterTableType::AtSetStorage => Hint::STORAGE,
            AlterTableType::AtSetCompression => Hint::COMPRESSION,
            _ => Hint::STATISTICS,
        },
        word: word_of(command.def.as_deref()).unwrap_or_else(|| "default".to_owned()),
        fixed_type: ty.filter(|ty| ty.length() != -1).map(|ty| binder.type_name(ty)),
    }
}

/// Binds REPLICA IDENTITY.
pub(super) fn replica_identity(command: &AlterTableCmd) -> Action {
    let Some(Node::ReplicaIdentityStmt(identity)) = inner(command.def.as_deref()) else {
        unreachable!("REPLICA IDENTITY has its clause")
    };
    let on = match identity.name.as_str() {
        "" => HintTarget::Table,
        index => HintTarget::Index(index.to_owned()),
    };
    Action::SetHint(on, Hint::REPLICA_IDENTITY.to_owned(), Some(identity.identity_type.clone()))
}
